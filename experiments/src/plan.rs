//! Plan of a comparison: the user's flags, and the rows of the tables that follow from them.
//!
//! In: [`CompareFlags`], from the command line or from a manifest. Out: a [`Plan`] with a row for
//! each policy and accounting, or the first [`PlanError`]. Nothing is run here.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use fauxmaster::PENDING_ALLOWANCE;
use fauxmaster::args::RatioArg;
use fauxmaster::kube::config::find_policy;
use scheduler::{Accounting, Policy, UnknownPolicy, UsageRatio};
use serde::{Deserialize, Serialize};

/// Maximum number of trials in a comparison. A limit of this program: a hundred times the paper's
/// 11. Beyond it an interval narrows by less than a machine.
pub const TRIALS_MAX: usize = 1100;

/// Number of trials in Borg (EuroSys '15) §5.1.
pub const TRIALS_OF_THE_PAPER: usize = 11;

/// Number of steps that the sweep takes from the usage ratio to 1. Four steps give five points, a
/// choice of this program.
pub const SWEEP_STEPS: u32 = 4;

/// Flags that decide the results. `verify` reads them back from the manifest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, clap::Args)]
pub struct CompareFlags {
    /// Trace to pack: a bundled name (google-2011-t0) or FORMAT:PATH
    #[arg(long, value_name = "TRACE")]
    pub trace: String,
    /// Placement policies to compare under equal conditions
    ///
    /// Every policy gets the same round-robin queue, and tasks count with their full limits.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', required = true)]
    pub policies: Vec<String>,
    /// Policies to compare with their own queue order and accounting [default: --policies]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub systems: Option<Vec<String>>,
    /// Number of compaction trials per result (the Borg paper uses 11)
    #[arg(long, default_value_t = TRIALS_OF_THE_PAPER)]
    pub trials: usize,
    /// Random seed, from which each trial's seed is derived
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Fraction of its limit that each task reserves
    #[arg(long, value_name = "cpu=R,ram=R", default_value_t = Ratio::from(UsageRatio::GOOGLE_2011_SAMPLE))]
    pub usage_ratio: Ratio,
    /// Also compare --systems at four more usage ratios
    ///
    /// The ratios rise in equal steps from --usage-ratio to 1.
    #[arg(long)]
    pub sweep: bool,
    /// Fraction of tasks that may stay pending in a compacted cell
    #[arg(long, value_name = "SHARE", default_value_t = PENDING_ALLOWANCE, value_parser = fauxmaster::args::share)]
    pub pending_allowance: f64,
    /// Skip and count invalid trace rows instead of failing
    #[arg(long)]
    pub lenient: bool,
    /// Include `fauxmaster kube-check` results for these cases (repeatable)
    #[arg(long, value_name = "DIR")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kube_cases: Vec<String>,
    /// Include `fauxmaster kube-decisions` results for this run (repeatable)
    #[arg(long, value_name = "DIR")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kube_decisions: Vec<String>,
}

/// Usage ratio, written in flags and files as [`RatioArg`] reads it: `cpu=0.27,ram=0.79`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Ratio(UsageRatio);

impl Ratio {
    /// Returns the ratio.
    #[must_use]
    pub const fn get(self) -> UsageRatio {
        self.0
    }

    /// Returns the ratio of CPU, 0.001..=1.
    #[must_use]
    pub fn cpu(self) -> f64 {
        f64::from(self.0.cpu_permille) / 1000.0
    }

    /// Returns the ratio of RAM, 0.001..=1.
    #[must_use]
    pub fn ram(self) -> f64 {
        f64::from(self.0.ram_permille) / 1000.0
    }

    /// Returns the points of a sweep: [`SWEEP_STEPS`] equal steps from this ratio to 1, where a
    /// reservation is the limit and nothing is reclaimed. CPU and RAM move together. Equal points
    /// are given once.
    #[must_use]
    pub fn sweep(self) -> Vec<Self> {
        let step = |from: u32, k: u32| from + (k * (1000 - from) + SWEEP_STEPS / 2) / SWEEP_STEPS;
        let mut points: Vec<Self> = (0..=SWEEP_STEPS)
            .map(|k| {
                Self(UsageRatio {
                    cpu_permille: step(self.0.cpu_permille, k),
                    ram_permille: step(self.0.ram_permille, k),
                })
            })
            .collect();
        points.dedup();
        points
    }
}

impl From<UsageRatio> for Ratio {
    fn from(ratio: UsageRatio) -> Self {
        Self(ratio)
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        RatioArg(self.0).fmt(f)
    }
}

impl From<Ratio> for String {
    fn from(ratio: Ratio) -> Self {
        ratio.to_string()
    }
}

impl TryFrom<String> for Ratio {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map_err(|error| format!("{error:#}"))
    }
}

impl FromStr for Ratio {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        Ok(Self(text.parse::<RatioArg>()?.0))
    }
}

/// Kind of table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TableKind {
    /// Every policy by limits, with the same queue: a comparison of scores alone.
    Limits,
    /// Every policy by the rules of its system, with the system's own queue.
    Reclaimed,
}

impl TableKind {
    /// Returns the table's name in files: `limits` or `reclaimed`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Limits => "limits",
            Self::Reclaimed => "reclaimed",
        }
    }
}

/// System that a policy belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum System {
    /// Borg.
    Borg,
    /// Kubernetes.
    Kubernetes,
    /// Another system or a paper. Its policies pack by requests, as Kubernetes' do.
    Peer,
    /// The user's own policy, which reclaims as Borg does.
    Own,
}

impl System {
    fn of(policy: &Policy) -> Self {
        use scheduler::policy::System;
        match policy.abilities().system {
            System::Borg => Self::Borg,
            System::Kubernetes => Self::Kubernetes,
            System::Peer => Self::Peer,
            System::Own => Self::Own,
        }
    }
}

/// Order in which tasks are packed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Queue {
    /// By priority, and round-robin over users within a priority: the same for all policies.
    RoundRobin,
    /// The order that the policy's own system has.
    Own,
}

/// Row of a table: a policy under an accounting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Name of the policy.
    pub policy: String,
    /// System that the policy belongs to.
    pub system: System,
    /// Accounting: what a task is charged for.
    pub accounting: Accounting,
    /// Order in which tasks are packed.
    pub queue: Queue,
}

impl Row {
    /// Returns the row's name in files, unique in a table: `kube-default/right-sized`.
    #[must_use]
    pub fn id(&self) -> String {
        format!("{}/{}", self.policy, self.accounting.name())
    }
}

/// Table to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TablePlan {
    /// Kind of the table.
    pub kind: TableKind,
    /// Rows of the table, in the order of the flags.
    pub rows: Vec<Row>,
}

/// Point of the sweep to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SweepPlan {
    /// Usage ratio at this point.
    pub ratio: Ratio,
    /// Rows that depend on the usage ratio.
    pub rows: Vec<Row>,
}

/// Everything that a comparison runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Flags that the plan follows from.
    pub flags: CompareFlags,
    /// Tables: by limits, and by the rules of each system.
    pub tables: [TablePlan; 2],
    /// Points of the sweep after the first, which is the second table; empty without `--sweep`.
    pub sweep: Vec<SweepPlan>,
}

/// Reason why the flags give no plan.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum PlanError {
    /// The number of trials is 0 or too large.
    #[error("--trials {0} is not in 1..={TRIALS_MAX}")]
    Trials(usize),
    /// The allowance is not a share.
    #[error("--pending-allowance {0} is not in 0..1")]
    PendingAllowance(f64),
    /// A list names no policy.
    #[error("{flag} names no policy")]
    NoPolicy {
        /// Flag with the list.
        flag: &'static str,
    },
    /// A policy does not exist.
    #[error("{flag}")]
    UnknownPolicy {
        /// Flag with the list.
        flag: &'static str,
        /// Error with the unknown name and the known ones.
        source: UnknownPolicy,
    },
    /// A list names a policy twice.
    #[error("{flag} names {policy} twice")]
    Twice {
        /// Flag with the list.
        flag: &'static str,
        /// Name of the policy.
        policy: String,
    },
}

impl Plan {
    /// Derives the plan from the flags.
    ///
    /// # Errors
    /// If a flag is out of range, or a policy is unknown or named twice.
    pub fn new(flags: CompareFlags) -> Result<Self, PlanError> {
        if !(1..=TRIALS_MAX).contains(&flags.trials) {
            return Err(PlanError::Trials(flags.trials));
        }
        if !(0.0..1.0).contains(&flags.pending_allowance) {
            return Err(PlanError::PendingAllowance(flags.pending_allowance));
        }
        let policies = find_policies("--policies", &flags.policies)?;
        let systems = match &flags.systems {
            Some(names) => find_policies("--systems", names)?,
            None => policies.clone(),
        };
        let limits = policies
            .into_iter()
            .map(|(policy, system)| Row {
                policy,
                system,
                accounting: Accounting::Limits,
                queue: Queue::RoundRobin,
            })
            .collect();
        let limits = TablePlan { kind: TableKind::Limits, rows: limits };
        let reclaimed = TablePlan {
            kind: TableKind::Reclaimed,
            rows: system_rows(&systems, flags.usage_ratio, true),
        };
        let points = if flags.sweep { flags.usage_ratio.sweep() } else { Vec::new() };
        let sweep = points
            .into_iter()
            .skip(1) // the first point is the table itself
            .map(|ratio| SweepPlan { ratio, rows: system_rows(&systems, ratio, false) })
            .collect();
        Ok(Self { flags, tables: [limits, reclaimed], sweep })
    }

    /// Returns the number of rows to compact, in the tables and in the sweep.
    #[must_use]
    pub fn row_count(&self) -> usize {
        self.tables.iter().map(|table| table.rows.len()).sum::<usize>()
            + self.sweep.iter().map(|point| point.rows.len()).sum::<usize>()
    }
}

/// Makes the rows of the table of systems. Borg reclaims. Kubernetes and peers pack by right-sized
/// requests and, with `with_limits`, also by requests equal to limits.
fn system_rows(systems: &[(String, System)], ratio: Ratio, with_limits: bool) -> Vec<Row> {
    let mut rows = Vec::new();
    for (policy, system) in systems {
        let accountings = match system {
            System::Borg | System::Own => vec![Accounting::Reclaimed(ratio.get())],
            System::Kubernetes | System::Peer if with_limits => {
                vec![Accounting::Limits, Accounting::RightSized(ratio.get())]
            }
            System::Kubernetes | System::Peer => vec![Accounting::RightSized(ratio.get())],
        };
        rows.extend(accountings.into_iter().map(|accounting| Row {
            policy: policy.clone(),
            system: *system,
            accounting,
            queue: Queue::Own,
        }));
    }
    rows
}

fn find_policies(flag: &'static str, names: &[String]) -> Result<Vec<(String, System)>, PlanError> {
    if names.is_empty() {
        return Err(PlanError::NoPolicy { flag });
    }
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    for name in names {
        let policy =
            find_policy(name).map_err(|source| PlanError::UnknownPolicy { flag, source })?;
        let system = System::of(&policy);
        if !seen.insert(policy.name().to_owned()) {
            return Err(PlanError::Twice { flag, policy: name.clone() });
        }
        found.push((policy.name().to_owned(), system));
    }
    Ok(found)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn flags() -> CompareFlags {
        CompareFlags {
            trace: "google-2011-t0".to_owned(),
            policies: vec!["borg-hybrid".to_owned(), "kube-default".to_owned()],
            systems: None,
            trials: 5,
            seed: 1,
            usage_ratio: Ratio(UsageRatio::GOOGLE_2011_SAMPLE),
            sweep: true,
            pending_allowance: 0.002,
            lenient: false,
            kube_cases: Vec::new(),
            kube_decisions: Vec::new(),
        }
    }

    #[test]
    fn a_ratio_is_written_as_it_is_read() {
        let ratio: Ratio = "cpu=0.27,ram=0.79".parse().unwrap();
        assert_eq!(ratio.get(), UsageRatio::GOOGLE_2011_SAMPLE);
        let json = serde_json::to_string(&ratio).unwrap();
        assert_eq!(json, "\"cpu=0.27,ram=0.79\"");
        assert_eq!(serde_json::from_str::<Ratio>(&json).unwrap(), ratio);
        assert!(serde_json::from_str::<Ratio>("\"cpu=2,ram=0.79\"").is_err());
    }

    #[test]
    fn the_sweep_goes_in_equal_steps_to_the_limit() {
        let ratio: Ratio = "cpu=0.27,ram=0.79".parse().unwrap();
        let points: Vec<String> = ratio.sweep().iter().map(Ratio::to_string).collect();
        // 0.27 + k · 0.1825 and 0.79 + k · 0.0525, to the nearest thousandth, halves up.
        let expected = [
            "cpu=0.27,ram=0.79",
            "cpu=0.453,ram=0.843",
            "cpu=0.635,ram=0.895",
            "cpu=0.818,ram=0.948",
            "cpu=1,ram=1",
        ];
        assert_eq!(points, expected);
        assert_eq!("cpu=1,ram=1".parse::<Ratio>().unwrap().sweep().len(), 1);
    }

    #[test]
    fn kubernetes_has_two_rows_among_the_systems_and_one_in_the_sweep() {
        let plan = Plan::new(flags()).unwrap();
        let ids = |rows: &[Row]| rows.iter().map(Row::id).collect::<Vec<_>>();
        assert_eq!(ids(&plan.tables[0].rows), ["borg-hybrid/limits", "kube-default/limits"]);
        assert_eq!(
            ids(&plan.tables[1].rows),
            ["borg-hybrid/reclaimed", "kube-default/limits", "kube-default/right-sized"]
        );
        assert_eq!(plan.sweep.len(), 4);
        assert_eq!(ids(&plan.sweep[0].rows), ["borg-hybrid/reclaimed", "kube-default/right-sized"]);
        assert!(plan.tables[0].rows.iter().all(|row| row.queue == Queue::RoundRobin));
        assert_eq!(plan.row_count(), 2 + 3 + 4 * 2);
    }

    #[test]
    fn a_peer_packs_by_requests() {
        let mut flags = flags();
        flags.policies = vec!["nomad-binpack".to_owned()];
        let plan = Plan::new(flags).unwrap();
        let ids: Vec<String> = plan.tables[1].rows.iter().map(Row::id).collect();
        assert_eq!(ids, ["nomad-binpack/limits", "nomad-binpack/right-sized"]);
        assert!(plan.tables[1].rows.iter().all(|row| row.system == System::Peer));
    }

    #[test]
    fn bad_flags_are_named() {
        let check = |change: fn(&mut CompareFlags), part: &str| {
            let mut flags = flags();
            change(&mut flags);
            let error = Plan::new(flags).unwrap_err();
            assert!(error.to_string().contains(part), "{error}");
        };
        check(|flags| flags.trials = 0, "--trials 0");
        check(|flags| flags.trials = TRIALS_MAX + 1, "--trials");
        check(|flags| flags.pending_allowance = 1.0, "--pending-allowance 1");
        check(|flags| flags.pending_allowance = f64::NAN, "--pending-allowance NaN");
        check(|flags| flags.policies.clear(), "--policies");
        check(|flags| flags.policies.push("kube-default".to_owned()), "twice");
        check(|flags| flags.systems = Some(vec!["no-such".to_owned()]), "--systems");
    }
}
