//! All options that decide the result of one replay.

use clap::Args;
use replay::{Options, Scenario};
use scheduler::Policy;
use traces::ReadOptions;

use super::ScenarioArgs;
use crate::args::PolicyArgs;
use crate::replay::ReplayArgs;
use crate::work::Work;

/// The options of one replay, for the command line, studies and Python. It has to be the first field of a
/// command: see [`Given`](super::Given).
#[derive(Args, Clone, Debug)]
#[command(mut_arg("queue", super::DisciplineArg::extend))]
#[non_exhaustive]
pub struct ReplayShape {
    /// How the replay begins and ends.
    #[command(flatten)]
    pub scenario: ScenarioArgs,
    /// The trace: a path, or FORMAT:PATH; --help lists the formats.
    #[arg(long, value_name = "TRACE", default_value = "google-2011-4h", long_help = traces::Format::help())]
    pub trace: String,
    /// Skip and count wrong rows instead of stopping at the first.
    #[arg(long)]
    pub lenient: bool,
    /// How tasks are placed.
    #[command(flatten)]
    pub policy: PolicyArgs,
    /// What is replayed.
    #[command(flatten)]
    pub replay: ReplayArgs,
    /// Take the placements and evictions of the trace's own scheduler instead of a policy's.
    #[arg(long, conflicts_with_all = ["policy", "preset"])]
    pub recorded: bool,
    /// Whether a job log is read as one pool of processors.
    #[arg(skip)]
    pub(crate) pools: bool,
}

/// Options that are about the single processors or nodes of a job log.
const NEED_TASKS: [&str; 18] = [
    "policy",
    "recorded",
    "sample",
    "accounting",
    "usage_ratio",
    "band_ratio",
    "preset",
    "spread",
    "decision_time",
    "schedulers",
    "reclaim",
    "scale",
    "auto_limits",
    "cells",
    "tasks",
    "events",
    "export",
    "checkpoint",
];

impl ReplayShape {
    /// Fills in the defaults that depend on the trace.
    ///
    /// # Errors
    /// As [`ScenarioArgs::resolve`].
    pub fn resolve(&mut self) -> anyhow::Result<()> {
        let Self { scenario, trace, policy, replay, recorded, .. } = self;
        scenario.name_trace(trace, replay, *recorded || policy.policy == Scenario::RECORDED)?;
        let accounting = (&mut policy.accounting, policy.usage_ratio.0);
        scenario.resolve(trace, std::slice::from_ref(&policy.policy), replay, accounting)?;
        if *recorded {
            Scenario::RECORDED.clone_into(&mut policy.policy);
        }
        Ok(())
    }

    /// Lets an SWF log be read as [one pool](traces::pooled_history), unless an option needs its single processors.
    pub(crate) fn allow_pool(&mut self) {
        self.pools = self.trace.starts_with("swf:")
            && self.scenario.batch.gang_rack.is_none()
            && !NEED_TASKS.iter().any(|id| self.scenario.given.has(id));
    }

    /// Returns the options of the named policy, or of a custom one in its place.
    ///
    /// # Errors
    /// As [`ScenarioArgs::options_of`].
    pub fn options(&self, custom: Option<Policy>) -> anyhow::Result<Options> {
        match custom {
            None => self.scenario.options_of(&self.trace, &self.replay, &self.policy),
            Some(policy) => {
                // It would be asked by two replays in turn, and its clock follows only one.
                anyhow::ensure!(
                    self.replay.autoscaling().is_none(),
                    "--scale and --auto-limits need a built-in policy"
                );
                self.replay.options(policy, self.policy.accounting())
            }
        }
    }

    /// Reads the trace.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn read(&self) -> anyhow::Result<Work> {
        let options = ReadOptions { lenient: self.lenient };
        if !self.pools {
            return self.replay.read_unchecked(&self.trace, options);
        }
        Ok(Work::new(
            traces::pooled_history(&self.trace, options, self.replay.history_options())?,
            None,
        ))
    }

    /// Does the same as [`ScenarioArgs::prepare_one`].
    ///
    /// # Errors
    /// As that does.
    pub fn prepare(&self, work: &mut Work, options: Options) -> anyhow::Result<Options> {
        self.scenario.prepare_one(work, &self.replay, &self.policy, options)
    }
}
