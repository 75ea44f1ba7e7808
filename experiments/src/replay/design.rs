//! What the replay experiment runs: the description of a run, with several policies, queues and loads.

use std::ffi::OsStr;

use anyhow::{bail, ensure};
use clap::builder::{PossibleValue, TypedValueParser};
use clap::{Arg, Command};
use fauxmaster::run::{RunConfig, queues};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// All that decides the results. `verify` reads it back from the manifest.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
#[command(
    about = None,
    mut_arg("policy", |arg| arg.hide(true)),
    mut_arg("recorded", |arg| arg.hide(true)),
    mut_arg("fewest_machines", |arg| arg.hide(true)),
    mut_arg("seed", |arg| arg.help("Random seed, from which each resample's seed is derived")),
    mut_arg("queue", |arg| arg.value_name("NAMES").value_parser(Queues).help("Queue disciplines to compare, such as fcfs,easy; the first is the baseline [default: policy]")),
    mut_arg("sample_every", |arg| arg.default_value("5m"))
)]
pub struct ReplayDesign {
    /// Policies to compare; the first is the baseline [default: borg-hybrid,kube-default,best-fit]
    ///
    /// If --queue lists several disciplines, the default is borg-hybrid alone. For a Kubernetes recording, it is
    /// kube-1.34,kube-1.34-most-allocated,shape-fit-2.
    ///
    /// `kube:PATH` reads a profile from a KubeSchedulerConfiguration file. NAME+optimizer improves the placements of
    /// policy NAME with the optimizer. If the trace records its original schedule, the report shows that schedule as
    /// `recorded`.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub policies: Vec<String>,
    /// Number of bootstrap resamples of the jobs, for confidence intervals
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub seeds: usize,
    /// Also write explore.html, an interactive view of two policies
    ///
    /// The page has a time slider, and shows each policy's machines, queue and preemptions side by side. Implies
    /// --per-processor.
    #[arg(long)]
    pub explore: bool,
    /// What all policies share.
    #[command(flatten)]
    pub config: RunConfig,
    /// The values of `--queue`, if there are several.
    #[arg(skip)]
    pub queues: Vec<String>,
    /// Whether the report follows the kind of its workload, and shows the recorded starts of a log. Earlier ones did not.
    #[arg(skip = true)]
    pub follows_workload: bool,
}

const POLICIES: [&str; 3] = ["borg-hybrid", "kube-default", "best-fit"];

const POLICIES_FOR_CLUSTERS: [&str; 3] = ["kube-1.34", "kube-1.34-most-allocated", "shape-fit-2"];

/// Parses values of `--queue` with commas between them.
#[derive(Clone, Copy, Debug)]
struct Queues;

impl TypedValueParser for Queues {
    type Value = String;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<String, clap::Error> {
        let text = value.to_string_lossy();
        let names = text.split(',').map(|it| queues().parse_ref(command, arg, it.as_ref()));
        Ok(names.collect::<Result<Vec<_>, _>>()?.join(","))
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(Vec::from_iter(queues().possible_values()?).into_iter()))
    }
}

impl ReplayDesign {
    /// Resolves the options for all policies together.
    pub(crate) fn resolved(mut self) -> anyhow::Result<Self> {
        ensure!(
            self.config.policy.is_none() && !self.config.recorded,
            "--policy and --recorded are for one replay: write --policies"
        );
        ensure!(
            self.config.fewest_machines.is_none(),
            "--fewest-machines: all policies have the same machines here; use `experiments benchmark`, or a study"
        );
        // The page has a map of the machines.
        self.config.per_processor |= self.explore;
        self.config = self.config.with_trace_settings(&self.policies)?;
        let mut queues: Vec<String> = self.config.queue().split(',').map(str::to_owned).collect();
        if let Some(at) = (0..queues.len()).find(|&at| queues[..at].contains(&queues[at])) {
            bail!("--queue names {} twice", queues[at]);
        }
        if self.policies.is_empty()
            && queues.len() == 1
            && traces::traits(&self.config.trace).is_kube_recording
        {
            self.policies = POLICIES_FOR_CLUSTERS.map(str::to_owned).into();
        } else if self.policies.is_empty() {
            let count = if queues.len() > 1 { 1 } else { POLICIES.len() };
            let first = self.config.policy_name();
            let all = [first].into_iter().chain(POLICIES.into_iter().filter(|&it| it != first));
            self.policies = all.take(count).map(str::to_owned).collect();
        }
        self.config.queue = Some(queues[0].clone());
        let run = self.config.resolve_among(&self.policies, &queues)?;
        queues.truncate(if queues.len() > 1 { queues.len() } else { 0 });
        Ok(Self { config: RunConfig { policy: None, ..RunConfig::clone(&run) }, queues, ..self })
    }

    /// Returns the options of a command that gives the same results, without `--`, each with its value unless it is a flag.
    pub(crate) fn arguments(&self) -> Vec<(String, Option<String>)> {
        // The default of --sample-every is not that of a single replay.
        let own = [
            ("policies", self.policies.join(",")),
            ("seeds", self.seeds.to_string()),
            ("sample-every", self.config.sample_every.to_string()),
        ];
        let queue = if self.queues.is_empty() {
            self.config.queue.clone()
        } else {
            Some(self.queues.join(","))
        };
        let shared = RunConfig { queue, ..self.config.clone() }
            .arguments()
            .into_iter()
            .filter(|it| it.0 != "sample-every");
        let own = own.map(|(name, value)| (name.to_owned(), Some(value)));
        shared.chain(own).chain(self.explore.then(|| ("explore".to_owned(), None))).collect()
    }
}

/// A manifest has all options in one object, and a discipline beside the order of the queue.
impl Serialize for ReplayDesign {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut all = self.config.to_json();
        if let Some(name) = self.config.discipline() {
            all.extend([
                ("queue".to_owned(), "fifo".into()),
                ("discipline".to_owned(), name.into()),
            ]);
        }
        all.insert("policies".to_owned(), self.policies.clone().into());
        all.insert("seeds".to_owned(), self.seeds.into());
        all.insert("explore".to_owned(), self.explore.into());
        all.extend(
            (!self.queues.is_empty()).then(|| ("queues".to_owned(), self.queues.clone().into())),
        );
        all.extend(self.follows_workload.then(|| ("follows_workload".to_owned(), true.into())));
        all.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ReplayDesign {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut all = Map::deserialize(deserializer)?;
        if let Some(discipline) = all.remove("discipline") {
            all.insert("queue".to_owned(), discipline);
        }
        // Before this option, no comparison read a job log as a pool.
        all.entry("per_processor").or_insert(true.into());
        let explore = all.remove("explore") == Some(true.into());
        let follows_workload = all.remove("follows_workload") == Some(true.into());
        let queues = all.remove("queues").unwrap_or(Value::Array(Vec::new()));
        let mut take = |name| all.remove(name).ok_or(D::Error::missing_field(name));
        let (policies, seeds) = (take("policies")?, take("seeds")?);
        let read = || {
            Ok::<_, serde_json::Error>(Self {
                policies: Deserialize::deserialize(policies)?,
                seeds: Deserialize::deserialize(seeds)?,
                explore,
                queues: Deserialize::deserialize(queues)?,
                follows_workload,
                config: Deserialize::deserialize(Value::Object(all))?,
            })
        };
        read().map_err(D::Error::custom)
    }
}
