//! Ablation of the scheduler's speed-ups: a cell is packed from scratch with all of them, without
//! each of them, and without any.
//!
//! In: a trace and a policy that scores hosts one by one. Out: an [`AblationReport`]. Equivalence
//! classes, score cache and index change only how long a pass takes, so all rows that look at the
//! same hosts have to give the same plan; sampling changes the plan, too. The rows take turns, so
//! that other load on the machine affects all of them alike.
//!
//! Source: Borg (EuroSys '15) §3.4: packing a cell from scratch "typically took a few hundred
//! seconds, but did not finish after more than 3 days when the above techniques were disabled". Its
//! techniques are score caching, equivalence classes and relaxed randomization; the index is this
//! scheduler's own.

use std::num::NonZeroUsize;

use fauxmaster::{PackOptions, nearest_rank, pack};
use scheduler::{Examine, Policy, Speed};
use serde::Serialize;
use traces::Trace;
use warnings::Problem;

use crate::progress::Progress;

/// Options of an ablation.
#[derive(Clone, Debug)]
pub struct AblationOptions {
    /// Policy to pack by; it has to look at all hosts.
    pub policy: Policy,
    /// Number of feasible machines at which sampling ends.
    pub sample: NonZeroUsize,
    /// Number of runs of each row.
    pub runs: NonZeroUsize,
    /// Seed of ties and samples.
    pub seed: u64,
}

/// Reason why there is no report.
#[derive(Debug, thiserror::Error)]
pub enum AblationError {
    /// The policy has none of the speed-ups.
    #[error(
        "{0} has none of the speed-ups, as it does not score hosts one by one; choose one of Borg's policies"
    )]
    Policy(String),
    /// A row gives another plan than the first row that looks at the same hosts.
    #[error(
        "with {row} switched off the plan is {found} instead of {wanted}; this is a bug in the scheduler"
    )]
    OtherPlan {
        /// Name of the row.
        row: &'static str,
        /// Hash of the row's assignments.
        found: String,
        /// Hash of the first row's assignments.
        wanted: String,
    },
    /// The cell cannot be packed.
    #[error(transparent)]
    Pack(#[from] Problem),
}

/// Report of an ablation.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AblationReport {
    /// Trace as the user gave it.
    pub trace: String,
    /// SHA-256 of the trace.
    pub trace_sha256: String,
    /// Name of the policy.
    pub policy: String,
    /// Number of feasible machines at which sampling ends.
    pub sample: usize,
    /// Number of runs of each row.
    pub runs: usize,
    /// Seed of ties and samples.
    pub seed: u64,
    /// Number of machines.
    pub machine_count: usize,
    /// Number of tasks to place.
    pub task_count: usize,
    /// Rows of the table: one with everything on, then those with something off.
    pub rows: Vec<AblationRow>,
}

/// Row of an ablation.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AblationRow {
    /// Speed-up that is switched off.
    pub off: &'static str,
    /// Seconds of each packing, in the order of the runs.
    pub seconds: Vec<f64>,
    /// Median of the seconds (nearest rank).
    pub seconds_median: f64,
    /// Median, as a multiple of the median with everything on.
    pub slower: f64,
    /// Number of tasks placed.
    pub placed_count: usize,
    /// Hash of the assignments.
    pub assignment_hash: String,
}

const ON: Speed = Speed { equivalence: true, cache: true, index: true };

/// Name of what is off, the switches, and whether hosts are sampled.
const ROWS: [(&str, Speed, bool); 6] = [
    ("nothing", ON, true),
    ("equivalence classes", Speed { equivalence: false, ..ON }, true),
    ("score cache", Speed { cache: false, ..ON }, true),
    ("index", Speed { index: false, ..ON }, true),
    ("sampling", ON, false),
    ("all four", Speed { equivalence: false, cache: false, index: false }, false),
];

/// Packs the trace's cell once for each row and run.
///
/// # Errors
/// If the policy has none of the speed-ups, or if two plans differ that have to be the same.
pub fn ablation(
    trace: &Trace,
    options: &AblationOptions,
    progress: &dyn Fn(Progress<'_>),
) -> Result<AblationReport, AblationError> {
    let policy = &options.policy;
    if !policy.abilities().has_speed_ups {
        return Err(AblationError::Policy(policy.name().to_owned()));
    }
    let runs = options.runs.get();
    let mut rows: Vec<AblationRow> = Vec::new();
    let (mut machine_count, mut task_count) = (0, 0);
    for run in 0..runs {
        for (index, (off, speed, is_sampled)) in ROWS.into_iter().enumerate() {
            progress(Progress {
                done: run * ROWS.len() + index,
                total: runs * ROWS.len(),
                row: off,
            });
            let mut policy = policy.clone();
            if is_sampled {
                policy.examine = Examine::Relaxed { enough: options.sample.get() };
            }
            let report =
                pack(trace, &PackOptions { speed, ..PackOptions::new(policy, options.seed) })?;
            let report = report.report;
            (machine_count, task_count) = (report.machine_count, report.task_count);
            let alike = ROWS.iter().position(|&(_, _, sampled)| sampled == is_sampled);
            if let Some(first) = alike.and_then(|first| rows.get(first))
                && first.assignment_hash != report.assignment_hash
            {
                return Err(AblationError::OtherPlan {
                    row: off,
                    found: report.assignment_hash,
                    wanted: first.assignment_hash.clone(),
                });
            }
            if run == 0 {
                rows.push(AblationRow {
                    off,
                    seconds: Vec::new(),
                    seconds_median: 0.0,
                    slower: 0.0,
                    placed_count: report.placed_count,
                    assignment_hash: report.assignment_hash,
                });
            }
            rows[index].seconds.push(report.seconds);
        }
    }
    for row in &mut rows {
        let mut sorted = row.seconds.clone();
        sorted.sort_by(f64::total_cmp);
        let ranks: Vec<usize> = (0..sorted.len()).collect();
        row.seconds_median = sorted[nearest_rank(&ranks, 50)];
    }
    let all_on = rows[0].seconds_median;
    for row in &mut rows {
        row.slower = row.seconds_median / all_on;
    }
    Ok(AblationReport {
        trace: trace.source.clone(),
        trace_sha256: trace.sha256.clone(),
        policy: policy.name().to_owned(),
        sample: options.sample.get(),
        runs,
        seed: options.seed,
        machine_count,
        task_count,
        rows,
    })
}

impl AblationReport {
    /// Draws the table for people.
    #[must_use]
    pub fn table(&self) -> String {
        let mut table = terminal::table([
            "switched off",
            "seconds (median)",
            "fastest to slowest",
            "slower",
            "tasks placed",
        ]);
        for row in &self.rows {
            let least = row.seconds.iter().copied().fold(f64::INFINITY, f64::min);
            let most = row.seconds.iter().copied().fold(0.0, f64::max);
            table.add_row([
                row.off.to_owned(),
                format!("{:.3}", row.seconds_median),
                format!("{least:.3} to {most:.3}"),
                format!("{:.2} x", row.slower),
                terminal::grouped(row.placed_count),
            ]);
        }
        format!(
            "{policy}: {tasks} tasks on {machines} machines, {runs} runs, sampling until {sample} \
             machines are feasible\n{table}",
            policy = self.policy,
            tasks = terminal::grouped(self.task_count),
            machines = terminal::grouped(self.machine_count),
            runs = self.runs,
            sample = self.sample,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use traces::{ReadOptions, load};

    fn check(policy: &str) -> Result<AblationReport, AblationError> {
        let folder = concat!("cell:", env!("CARGO_MANIFEST_DIR"), "/../examples/constraints");
        let trace = load(folder, ReadOptions::default()).unwrap();
        let options = AblationOptions {
            policy: Policy::by_name(policy).unwrap(),
            sample: NonZeroUsize::new(2).unwrap(),
            runs: NonZeroUsize::new(2).unwrap(),
            seed: 1,
        };
        ablation(&trace, &options, &|_| {})
    }

    #[test]
    fn every_row_that_looks_at_the_same_hosts_gives_the_same_plan() {
        let report = check("borg-hybrid").unwrap();
        let hashes: Vec<&str> =
            report.rows.iter().map(|row| row.assignment_hash.as_str()).collect();
        assert_eq!(hashes[..4], [hashes[0]; 4]);
        assert_eq!(hashes[4..], [hashes[4]; 2]);
        assert!(report.rows.iter().all(|row| row.seconds.len() == 2));
    }

    #[test]
    fn policies_without_scores_of_single_hosts_are_refused() {
        for policy in ["kube-default", "nomad-binpack"] {
            let error = check(policy).unwrap_err().to_string();
            assert!(error.starts_with(policy), "{error}");
        }
    }
}
