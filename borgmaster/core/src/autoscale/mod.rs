//! Lets the number of a job's tasks (`count`) and their limits (`limits`) follow the load.
//!
//! The crate `autoscaler` has the rules; this round feeds them what machines report. Past proposals and past use
//! live with the leader. Its successor begins with what the job has, and so takes nothing away for a while.

mod count;
mod limits;

use std::collections::BTreeMap;

use cell::JobId;
use cell::borglet::{ExitCause, Usage};
use cell::live::view::{Measure, WhyScale};
use cell::live::{Event, JobRecord, Place, Rejected, State, TaskStep, Timestamp, What};
use cell::spec::SpecError;

use self::count::Count;
use self::limits::Limits;
use crate::reclaim::Estimates;
use crate::{Core, Output};

/// Time between two looks at the tasks, in milliseconds.
const EVERY_MS: u64 = 1_000;

/// Memory of the jobs that are scaled, by their numbers.
#[derive(Debug, Default)]
pub(crate) struct Autoscale {
    looked_at: Timestamp,
    counts: BTreeMap<u64, Count>,
    limits: BTreeMap<u64, Limits>,
}

/// A decision as it is told to users.
#[derive(Clone, Debug)]
struct Told {
    at: Timestamp,
    measures: Vec<Measure>,
    decision: String,
}

/// A look at one job.
struct Look<'a> {
    state: &'a State,
    estimates: &'a Estimates,
    now: Timestamp,
    slot: JobId,
    job: &'a JobRecord,
}

impl Look<'_> {
    /// Returns what a task uses; `None`: it has not been sampled yet, or its machine is silent.
    fn used(&self, place: &Place) -> Option<Usage> {
        let is_heard = !self.state.machine_at(place.machine).is_down();
        self.estimates.used(place.incarnation).filter(|used| is_heard && *used != Usage::default())
    }
}

fn cpu_text(milli: u64) -> String {
    format!("{milli}m")
}

fn ram_text(bytes: u64) -> String {
    format!("{}MiB", bytes.div_ceil(1 << 20))
}

impl Autoscale {
    /// Notes the tasks that ran out of memory.
    pub(crate) fn follow(&mut self, events: &[Event]) {
        for event in events {
            if let What::Task {
                task,
                incarnation,
                step: TaskStep::Exited(ExitCause::OutOfMemory),
                ..
            } = event.what
                && let Some(limits) = self.limits.get_mut(&task.job)
            {
                limits.starved.extend(incarnation);
            }
        }
    }
}

impl Core {
    pub(crate) fn autoscale_round(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        if now.since_ms(leader.autoscale.looked_at) < EVERY_MS {
            return;
        }
        // Only the jobs that are still scaled are carried over.
        let mut before = std::mem::take(&mut leader.autoscale);
        leader.autoscale.looked_at = now;
        let mut ops = Vec::new();
        for (slot, job) in
            self.state.jobs().filter(|(_, job)| job.ended.is_none() && !job.is_killed)
        {
            let look = Look { state: &self.state, estimates: &leader.estimates, now, slot, job };
            if let Some(scale) = &job.spec.scale {
                let mut count = before.counts.remove(&job.uid).unwrap_or_else(|| Count::new(&look));
                ops.extend(count.step(&look, scale));
                leader.autoscale.counts.insert(job.uid, count);
            }
            if let Some(auto) = job.spec.auto {
                let mut limits =
                    before.limits.remove(&job.uid).unwrap_or_else(|| Limits::new(&look));
                ops.extend(limits.step(&look, auto));
                leader.autoscale.limits.insert(job.uid, limits);
            }
        }
        ops.into_iter().for_each(|op| self.propose(now, op, out));
    }

    /// Says why a job has its number of tasks and its limits. Only the leader has made decisions.
    ///
    /// # Errors
    /// If there is no such job, or it is not scaled.
    pub fn why_scale(&self, name: &str) -> Result<WhyScale, Rejected> {
        let job = self.state.job_at(self.state.slot_named(name)?);
        if job.ended.is_some() {
            return Err(Rejected::Ended(name.to_owned()));
        }
        if job.spec.scale.is_none() && job.spec.auto.is_none() {
            return Err(
                SpecError::new("job", format!("{name:?} has neither `scale` nor `auto`")).into()
            );
        }
        let memory = self.leader.as_ref().map(|leader| &leader.autoscale);
        let count = memory.and_then(|it| it.counts.get(&job.uid)?.told.clone());
        let limits = memory.and_then(|it| it.limits.get(&job.uid)?.told.clone());
        let mut why = WhyScale { count: job.spec.count, ..WhyScale::default() };
        for Told { at, measures, decision } in count.into_iter().chain(limits) {
            why.at = why.at.max(Some(at));
            why.measures.extend(measures);
            why.decisions.push(decision);
        }
        Ok(why)
    }
}
