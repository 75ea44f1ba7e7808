//! The options of the experiment, and the schedulers that they name.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use cell::queue::QueueSettings;
use clap::builder::PossibleValuesParser;
use clap::{Arg, value_parser};
use fauxmaster::reading::WindowArgs;
use fauxmaster::run::choices::RulesName;
use fauxmaster::run::values::TimeArg;
use fauxmaster::run::{Run, RunConfig};
use scheduler::Policy;
use scheduler::queue::DISCIPLINES;
use warnings::problem;

/// The value of `--queue` for a cell without a discipline.
pub(super) const NO_DISCIPLINE: &str = "policy";

/// The options of `experiments fidelity`.
#[derive(Clone, Debug, clap::Args)]
#[command(about = None, long_about = None, mut_args(needing_trace))]
pub struct FidelityArgs {
    /// Trace to run, as a path or FORMAT:PATH
    #[arg(long, value_name = "TRACE")]
    pub(crate) trace: Option<String>,
    #[command(flatten)]
    pub(super) reading: WindowArgs,
    /// Skip and count invalid trace rows instead of failing
    #[arg(long)]
    lenient: bool,
    /// Run the trace this many times faster than real time
    ///
    /// By default, the factor is chosen so that the trace would take one minute if no task waited.
    #[arg(long, value_name = "FACTOR", value_parser = speed_up)]
    pub(super) speed_up: Option<f64>,
    /// Placement policies to compare
    ///
    /// The default is the policy of the --cell or of an exported trace, and otherwise that of a new cell.
    #[arg(long, alias = "policy", value_name = "NAMES", value_delimiter = ',')]
    pub(super) policies: Vec<String>,
    /// Queue disciplines to compare
    ///
    /// The value `policy` means no discipline. The default is the discipline of the --cell or of an exported trace,
    /// and otherwise none.
    #[arg(long, value_name = "NAMES", value_delimiter = ',',
        value_parser = PossibleValuesParser::new(DISCIPLINES.iter().map(|it| it.name).chain([NO_DISCIPLINE])))]
    queue: Vec<String>,
    /// User weights for the queue discipline, as in `fauxmaster replay`
    #[arg(long, value_name = "USER=N", value_delimiter = ',', conflicts_with = "cell")]
    weights: Vec<String>,
    /// Half-life of past usage under fair-share, in trace time
    ///
    /// A live cell's minimum half-life is one second of real time.
    #[arg(long, value_name = "TIME", conflicts_with = "cell")]
    half_life: Option<TimeArg>,
    /// GPU times at which Tiresias demotes a job, in trace time
    ///
    /// A live cell's minimum threshold is one second of real time.
    #[arg(long, value_name = "TIME", value_delimiter = ',', conflicts_with = "cell")]
    thresholds: Vec<TimeArg>,
    /// Real time that a task takes to exit when told to stop (at most 5s)
    #[arg(long, value_name = "TIME", default_value = "0s")]
    pub(super) grace_period: TimeArg,
    /// Task start-up time that the prediction assumes, in real time [default: 100ms]
    #[arg(long, value_name = "TIME")]
    start_delay: Option<TimeArg>,
    /// Number of replays per prediction
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u16).range(1..=1000))]
    pub(super) seeds: u16,
    /// Use this existing cell instead of starting a local one
    ///
    /// The tasks run on the cell's machines at the lowest priorities.
    #[arg(long, value_name = "HOST:PORT,…", conflicts_with = "port")]
    pub(super) cell: Option<String>,
    /// User to act as in the cell given by --cell
    ///
    /// The user needs the `read-all` permission. The default user is chosen as in borgcfg.
    #[arg(long, value_name = "NAME", requires = "cell")]
    pub(super) user: Option<String>,
    /// Output folder: new, empty, or from an earlier fidelity experiment
    #[arg(long, value_name = "DIR", default_value = "out/fidelity")]
    pub(super) out: PathBuf,
    /// Number of runs on the live cell
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u16).range(1..=100))]
    pub(crate) runs: u16,
    /// Random seed for the simulation
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// First port of the local cell
    #[arg(long, value_name = "PORT", default_value_t = 7600, value_parser = value_parser!(u16).range(1024..=60000))]
    pub(crate) port: u16,
}

fn needing_trace(arg: Arg) -> Arg {
    match arg.get_id().as_str() {
        "trace" | "runs" | "seed" | "port" => arg,
        _ => arg.requires("trace"),
    }
}

fn speed_up(text: &str) -> Result<f64, &'static str> {
    let factor = text.trim_end_matches('x').parse().ok();
    factor
        .filter(|it| (0.001..=1e9).contains(it))
        .ok_or("write a factor from 0.001 to 1e9, such as 60")
}

/// A policy with a discipline: a row of the table.
#[derive(Clone, Debug)]
pub(super) struct Variant {
    pub name: String,
    pub policy: String,
    /// Whether the host serves the policy from outside of the master.
    pub is_served: bool,
    pub queue: QueueSettings,
}

impl FidelityArgs {
    /// Returns the replay that reads the trace, with the settings of the queue on its clock.
    pub(super) fn of_trace(&self, reading: WindowArgs) -> anyhow::Result<Run> {
        let config = RunConfig {
            trace: self
                .trace
                .clone()
                .ok_or_else(|| problem!(MissingOption, "{--trace} is missing"))?,
            reading,
            lenient: self.lenient,
            rules: Some(RulesName::Master6),
            queue: (!self.queue.is_empty()).then(|| self.queue.join(",")),
            weights: self.weights.clone(),
            half_life: self.half_life,
            thresholds: self.thresholds.clone(),
            ..RunConfig::default()
        };
        let mut config = config.with_trace_settings()?;
        config.policy.get_or_insert_with(|| cell::live::Settings::default().policy);
        let queues: Vec<String> =
            config.queue.iter().flat_map(|it| it.split(',')).map(str::to_owned).collect();
        config.queue = queues.first().cloned();
        config.resolve_among(&queues)
    }

    /// Returns the replay that predicts, without a policy and a queue.
    pub(super) fn of_prediction(&self) -> anyhow::Result<Run> {
        ensure!(
            self.grace_period.0 <= Duration::from_secs(5),
            problem!(BadValue, "{--grace-period} is at most 5s")
        );
        let config = RunConfig {
            rules: Some(RulesName::Master6),
            accounting: Some(fauxmaster::args::AccountingName::Limits),
            grace_period: Some(self.grace_period),
            start_delay: self.start_delay,
            warm_up: Some(TimeArg(Duration::ZERO)),
            drain: Some(true),
            ..RunConfig::default()
        };
        config.resolve()
    }

    /// Returns each policy under each discipline. `policy` and `queue` are the defaults.
    pub(super) fn variants(
        &self,
        (policy, queue): (&str, &QueueSettings),
        is_served: impl Fn(&str) -> bool,
    ) -> anyhow::Result<Vec<Variant>> {
        let or = |given: &[String], default: &str| {
            if given.is_empty() { vec![default.to_owned()] } else { given.to_vec() }
        };
        let policies = or(&self.policies, policy);
        let disciplines = or(&self.queue, queue.discipline.as_deref().unwrap_or(NO_DISCIPLINE));
        let mut all: Vec<Variant> = Vec::new();
        for policy in &policies {
            let is_served = is_served(policy);
            ensure!(
                is_served || Policy::by_name(policy).is_ok_and(|it| !it.is_own()),
                problem!(
                    BadValue,
                    "{--policies}: a live cell has no policy {policy:#?}; `fauxmaster policies` lists its own, and the \
                 `experiments` of the Python package takes FILE.py:NAME",
                    policy
                )
            );
            for discipline in &disciplines {
                let mut queue = queue.clone();
                queue.discipline = Some(discipline.clone()).filter(|it| it != NO_DISCIPLINE);
                let name = match &queue.discipline {
                    None => policy.clone(),
                    Some(name) if policies.len() == 1 => name.clone(),
                    Some(name) => format!("{policy}/{name}"),
                };
                ensure!(all.iter().all(|it| it.name != name), "{name} is named twice");
                all.push(Variant { name, policy: policy.clone(), is_served, queue });
            }
        }
        Ok(all)
    }
}
