//! Repeats a run for an observer of its tasks and machines. A search for the fewest machines becomes one of its steps.

use anyhow::{Context, ensure};
use cell::TaskId;
use replay::Watch;
use replay::both::Both;
use scheduler::{Plan, Policy, Snapshot, pass};
use warnings::problem;

use super::{
    Input, Measured, Read, Setup, Shape, measure_replay, options_for_demand, resample, values,
};
use crate::compact::rules::spread;
use crate::kube::real::{self, RealScheduler};
use crate::transform::Transform;
use crate::{CompactOptions, Compaction, PackOptions, pack};

/// An observer of a replay or a packing.
pub trait Observer: Watch {
    /// Is called first, with a policy that can tell why a task does not fit.
    fn policy_is(&mut self, policy: &Policy);

    /// Is called before a replay in which an autoscaler or a hook rents the machines.
    fn machines_are_rented(&mut self);

    /// Is called with the result of a packing, and the tasks that were to be placed.
    fn packed(&mut self, plan: &Plan<'_>, tasks: &[TaskId]);
}

/// The part of a run that is observed.
#[derive(Clone, Copy, Debug)]
pub struct Stage<'a> {
    /// The seed of the run.
    pub seed: u64,
    /// The number of machines, which only a search needs.
    pub machine_count: Option<usize>,
    /// The trial of a compaction.
    pub trial: u64,
    /// The recorded decisions of a real kube-scheduler.
    pub decisions: Option<&'a str>,
}

impl Setup {
    /// Returns the number of trials of a compaction, and 1 for other commands.
    #[must_use]
    pub fn trial_count(&self) -> u64 {
        match &self.shape {
            Shape::Compact(shape, _) => shape.trials as u64,
            Shape::Replay(_) | Shape::Pack(_) | Shape::Inflate(_) => 1,
        }
    }

    /// Repeats a run for an observer. `custom` and `watch` are as in [`Setup::run`].
    pub fn observe(
        &self,
        input: &Input,
        stage: Stage<'_>,
        custom: Option<Policy>,
        watch: &mut dyn Watch,
        observer: &mut dyn Observer,
    ) -> anyhow::Result<Measured> {
        let Stage { seed, machine_count, trial, decisions } = stage;
        let machine_count =
            || machine_count.context("only one of the two runs searches for the fewest machines");
        let real =
            decisions.map(|record| RealScheduler::following(self.policy(), record)).transpose()?;
        let custom = real.as_ref().map(RealScheduler::policy).or(custom);

        let measured = match (&self.shape, &input.0) {
            (Shape::Replay(run), Read::History(work)) => {
                let run = run.with_seed(seed);
                let mut work = self.drawn(work, seed)?;
                let mut options = run.options(custom)?;
                if let Some(share) = run.fewest_machines {
                    options = run.prepare_for(&mut work, options)?;
                    let probe = work.measure_demand(&options_for_demand(&run, &options)?, share)?;
                    work = work.on_machines(machine_count()?, probe.to_the_end(), seed);
                } else {
                    options = run.prepare(&mut work, options)?;
                }
                observer.policy_is(&explaining(&options.policy));
                if work.rents(&options) {
                    observer.machines_are_rented();
                }
                let watch = &mut Both::new(observer, watch);
                let report = work.replay(&options, watch, false, None)?;
                measure_replay(&report, &work, &options, watch)
            }
            (Shape::Inflate(_), _) => anyhow::bail!("an inflation has no single packing to show"),
            (Shape::Pack(shape), Read::Moment(trace)) => {
                let options = PackOptions { seed, ..shape.options(custom)? };
                let drawn = self.resamples.then(|| resample(trace, seed));
                let packing = pack(drawn.as_ref().unwrap_or(trace), &options)?;
                observer.policy_is(&explaining(&options.policy));
                observer.packed(&packing.plan, &packing.tasks);
                values::of_packing(&packing)
            }
            (Shape::Compact(shape, changes), Read::Moment(trace)) => {
                ensure!(
                    changes.transform == Transform::None,
                    problem!(
                        Conflict,
                        "a compaction with {--transform} has no single packing to show"
                    )
                );
                let options = CompactOptions { seed, ..shape.options(custom)? };
                let drawn = self.resamples.then(|| resample(trace, seed));
                let compaction =
                    Compaction::new(drawn.as_ref().unwrap_or(trace), &options, changes.rules)?;

                let count = machine_count()?;
                let clones =
                    count.div_ceil(trace.cell.machines.len()).max(options.clones.unwrap_or(1));
                let empty = Snapshot::empty(
                    compaction.cell(),
                    &compaction.order(clones, trial)[..count],
                    options.accounting,
                );
                let of_pass = compaction.pass_options(trial, None);
                observer.policy_is(&of_pass.policy);
                let plan = pass(&empty, compaction.tasks(), &of_pass);
                observer.packed(&plan, compaction.tasks());

                // A stored run has this number for its first trial, so it shows whether the packing is the same.
                let mut measured = Measured::default();
                if let Some(spread) =
                    spread(&plan.end, compaction.tasks()).filter(|_| options.trials == 1)
                {
                    measured.add("spread", spread);
                }
                measured
            }
            _ => panic!("the trace was read for another command"),
        };
        real.as_ref().map(RealScheduler::finish).transpose()?;
        Ok(measured)
    }
}

/// Returns the policy itself, or the model in place of a real kube-scheduler, whose record answers no other questions.
fn explaining(policy: &Policy) -> Policy {
    if real::is_named(policy.name()) {
        return Policy::kubernetes(policy.name().to_owned(), scheduler::kube::Profile::v1_36());
    }
    policy.clone()
}
