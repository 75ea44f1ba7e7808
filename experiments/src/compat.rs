//! Released descriptions of the replay experiment. Each is an adapter to [`ReplayDesign`], and gains no option.

use clap::ValueEnum;
use fauxmaster::args::{AccountingName, QueueName, RatioArg};
use fauxmaster::replay::ReplayArgs;
use fauxmaster::run::RunConfig;
use fauxmaster::scenario::ScenarioArgs;
use fauxmaster::work::Work;
use replay::Scenario;
use scheduler::UsageRatio;
use serde::{Deserialize, Serialize};
use traces::ReadOptions;

use crate::manifest::Manifest;
use crate::plan::Ratio;
use crate::plot::Figure;
use crate::program::{ReportArgs, run_replays};
use crate::replay::design::ReplayDesign;
use crate::replay::page::content;
use crate::replay::results::ReplayResults;
use crate::replay::{ReplayError, ReplayPlan};
use crate::report::Provenance;

/// Flags that decide the results. `verify` reads them back from the manifest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, clap::Args)]
pub struct ReplayFlags {
    /// Trace to replay: a path, or FORMAT:PATH; --help lists the formats
    #[arg(long, value_name = "TRACE", default_value = "google-2011-4h", long_help = traces::Format::help())]
    pub trace: String,
    /// Policies to compare; the first is the baseline
    ///
    /// NAME+optimizer improves the placements of policy NAME with the optimizer. For Google's trace, the original
    /// schedule is always shown as `recorded`.
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        default_value = "borg-hybrid,kube-default,best-fit"
    )]
    pub policies: Vec<String>,
    /// Number of bootstrap resamples of the jobs, for confidence intervals
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub seeds: usize,
    /// Random seed, from which each resample's seed is derived
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// How tasks count against a machine's capacity
    #[arg(long, value_enum, default_value_t = AccountingName::Reclaimed)]
    pub accounting: AccountingName,
    /// Fraction of its limit that each task reserves
    #[arg(long, value_name = "cpu=R,ram=R", default_value_t = Ratio::from(UsageRatio::GOOGLE_2011_SAMPLE))]
    pub usage_ratio: Ratio,
    /// Skip and count invalid trace rows instead of failing
    #[arg(long)]
    pub lenient: bool,
    #[command(flatten)]
    #[serde(flatten)]
    pub replay: ReplayArgs,
}

/// All that decides the results. A manifest that lacks a setting means its default.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, clap::Args)]
#[command(mut_arg("queue", fauxmaster::scenario::DisciplineArg::extend))]
pub struct ReplaySettings {
    /// How the replays begin and end.
    #[command(flatten)]
    #[serde(flatten)]
    pub scenario: ScenarioArgs,
    /// Trace, policies and seeds.
    #[command(flatten)]
    #[serde(flatten)]
    pub flags: ReplayFlags,
    /// Order of the queue within a priority, for all policies [default: policy]
    #[arg(long, value_enum)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueName>,
    /// Also write explore.html, an interactive view of two policies
    ///
    /// The page has a time slider, and shows each policy's machines, queue and preemptions side by side.
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub explore: bool,
}

impl From<ReplayFlags> for ReplaySettings {
    fn from(flags: ReplayFlags) -> Self {
        Self { scenario: ScenarioArgs::default(), flags, queue: None, explore: false }
    }
}

impl ReplaySettings {
    /// Fills in the defaults of a command line that depend on the trace.
    ///
    /// # Errors
    /// As [`ScenarioArgs::resolve`].
    pub fn resolved(mut self) -> anyhow::Result<Self> {
        let ReplayFlags { trace, policies, replay, accounting, usage_ratio, .. } = &mut self.flags;
        self.scenario.name_trace(
            trace,
            replay,
            policies.iter().any(|it| it == Scenario::RECORDED),
        )?;
        self.scenario.resolve(trace, policies, replay, (accounting, usage_ratio.get()))?;
        Ok(self)
    }
}

impl From<ReplaySettings> for ReplayDesign {
    fn from(ReplaySettings { scenario, flags, queue, explore }: ReplaySettings) -> Self {
        let queue = queue.unwrap_or(QueueName::Policy).to_possible_value();
        let config = scenario.over(RunConfig {
            trace: flags.trace,
            lenient: flags.lenient,
            seed: flags.seed,
            accounting: Some(flags.accounting),
            usage_ratio: Some(RatioArg(flags.usage_ratio.get())),
            queue: queue.map(|it| it.get_name().to_owned()),
            ..(&flags.replay).into()
        });
        Self {
            policies: flags.policies,
            seeds: flags.seeds,
            explore,
            config,
            queues: Vec::new(),
            follows_workload: true,
        }
    }
}

/// Released results hold these flags.
impl From<&ReplayDesign> for ReplayFlags {
    fn from(ReplayDesign { policies, seeds, config, .. }: &ReplayDesign) -> Self {
        let run = config.clone().unchecked(policies);
        Self {
            trace: run.trace.clone(),
            policies: policies.clone(),
            seeds: *seeds,
            seed: run.seed,
            accounting: run.accounting_name(),
            usage_ratio: run.ratio().into(),
            lenient: run.lenient,
            replay: config.into(),
        }
    }
}

impl ReplayPlan {
    pub fn new(flags: ReplayFlags) -> Result<Self, ReplayError> {
        Self::of(flags.into())
    }

    pub fn of(settings: ReplaySettings) -> Result<Self, ReplayError> {
        let flags = settings.flags.clone();
        let mut plan = Self::of_design(settings.into())?;
        plan.flags = flags;
        Ok(plan)
    }
}

pub fn load(flags: &ReplayFlags) -> anyhow::Result<Work> {
    flags.replay.read(&flags.trace, ReadOptions { lenient: flags.lenient })
}

#[must_use]
pub fn page(
    results: &ReplayResults,
    figures: &[Figure],
    manifest: &Manifest<ReplayFlags>,
    folder: &str,
) -> String {
    let design = ReplaySettings::from(manifest.flags.clone()).into();
    content(results, &design).html(figures, &Provenance::of(manifest, folder))
}

pub fn replay(flags: ReplayFlags, report: &ReportArgs) -> anyhow::Result<()> {
    replay_with(flags.into(), report)
}

pub fn replay_with(settings: ReplaySettings, report: &ReportArgs) -> anyhow::Result<()> {
    run_replays(
        &ReplayPlan::of(settings)?,
        report,
        &Default::default(),
        fauxmaster::detail::Detail::Piped,
    )
}

/// Replays a trace under each policy and writes a report, as `experiments replay` does. Progress and results are printed.
///
/// # Errors
/// If an option is wrong, the trace cannot be read, or the report cannot be written.
pub fn replay_design(
    design: crate::replay::design::ReplayDesign,
    report: &crate::program::ReportArgs,
    detail: fauxmaster::detail::DetailArgs,
) -> anyhow::Result<()> {
    crate::program::run_replays(
        &crate::replay::ReplayPlan::of_design(design.resolved()?)?,
        report,
        &Default::default(),
        detail.detail(report.json),
    )
}

/// Verifies the comparison in `folder` as `experiments verify` does, and returns the outcome of each file by its name.
///
/// # Errors
/// If the folder holds no comparison, the trace has changed, or a flag is not known any more.
pub fn verify_comparison(
    folder: &std::path::Path,
    threads: Option<std::num::NonZeroUsize>,
    progress: &(dyn Fn(crate::run::Progress<'_>) + Sync),
    note: &dyn Fn(&str),
) -> anyhow::Result<Vec<(String, crate::verify::Outcome)>> {
    let repetition = crate::report::repeat::<crate::compare::Laboratory<traces::Trace>>(
        folder, threads, progress, note,
    )?;
    let verification = crate::report::verify(folder, repetition);
    Ok(verification.checks().map(|check| (check.name.clone(), check.outcome)).collect())
}
