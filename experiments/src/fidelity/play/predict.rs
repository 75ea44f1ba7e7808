//! Replays the played workload by the master's rules.
//!
//! A live cell sees each arrival and each end at its next tick, so close events may swap. Each seed therefore moves them
//! within a tick, beside breaking ties in its own way.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use cell::queue::QueueSettings;
use cell::spec::CellBuilder;
use fauxmaster::run::Run;
use replay::{Watch, Whole, replay_in_stretches};
use scheduler::{Policy, mix};
use traces::events::{Happened, TaskEventKind, TaskKey};
use traces::history::{Act, ActEnd, Arrival, History, JobTerms, Life, Outside, What};

use super::args::Variant;
use super::outcome::{Log, Outcome, Step};
use super::workload::{TICK_MS, Workload};
use crate::study::Host;

const TICK_US: u64 = TICK_MS * 1000;

pub(super) struct Predictor<'a> {
    run: Run,
    /// A history without machines and tasks.
    empty: History,
    host: &'a dyn Host,
}

impl Watch for Log {
    fn happened(&mut self, event: Happened, _: &History) {
        let step = match event.kind {
            TaskEventKind::Schedule => Step::Started,
            TaskEventKind::Evict => Step::Preempted,
            TaskEventKind::Finish
            | TaskEventKind::Kill
            | TaskEventKind::Fail
            | TaskEventKind::Lost => Step::Ended,
            TaskEventKind::Submit | TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning => {
                return;
            }
        };
        self.note(
            (event.id.job.index(), event.id.position as usize),
            step,
            event.time_us as f64 / 1e6,
        );
    }
}

impl<'a> Predictor<'a> {
    pub(super) fn new(run: Run, mut empty: History, host: &'a dyn Host) -> Self {
        let it = &mut empty;
        (it.cell, it.lives, it.acts, it.outside, it.families, it.absent) = Default::default();
        (it.kinship, it.decisions, it.log, it.dependencies, it.begin_us, it.end_us) =
            Default::default();
        empty.renumber();
        Self { run, empty, host }
    }

    /// Returns the options of the replays, as a command line has them.
    pub(super) fn settings(&self) -> String {
        self.run.changes().trim().to_owned()
    }

    /// Says for each job whether it ever ends.
    pub(super) fn placeable(&self, workload: &Workload) -> anyhow::Result<Vec<bool>> {
        let log = self.replay(workload, &self.run, None, &QueueSettings::default())?;
        Ok(log.jobs().map(|it| it.is_some()).collect())
    }

    pub(super) fn predict(
        &self,
        workload: &Workload,
        variant: &Variant,
        seed: u64,
    ) -> anyhow::Result<Outcome> {
        ensure!(!self.host.is_stopped(), "interrupted");
        let (run, mut outcome) = (self.run.with_policy(&variant.policy).with_seed(seed), None);
        // A policy that asks for more than a packing has cannot be served.
        self.host.with_policy(&variant.policy, false, &mut |custom, _| {
            if let Some(place) = custom.as_ref().and_then(|it| it.hooks()?.needs_replay()) {
                bail!("{place} needs a replay: a live cell asks order, score, plan and victims");
            }
            outcome = self.replay(workload, &run, custom, &variant.queue)?.jobs().collect();
            Ok(Default::default())
        })?;
        outcome.context("some job never ends in the replay")
    }

    fn replay(
        &self,
        workload: &Workload,
        run: &Run,
        custom: Option<Policy>,
        queue: &QueueSettings,
    ) -> anyhow::Result<Log> {
        let (mut log, mut scenario) = (Log::new(workload), run.scenario()?);
        scenario.queueing.settings = queue.clone();
        let history = self.history(workload, run.seed, &mut log)?;
        let whole = &mut Whole { history: &history, pause_every_us: None };
        replay_in_stretches(whole, &run.options(custom)?, &scenario, &mut log, None)?;
        Ok(log)
    }

    fn history(&self, workload: &Workload, seed: u64, log: &mut Log) -> anyhow::Result<History> {
        let (mut history, mut cell) = (self.empty.clone(), CellBuilder::default());
        workload.machines.iter().try_for_each(|it| cell.add_machine(it))?;
        let (mut terms, mut requested_us) = (BTreeMap::new(), BTreeMap::new());
        let jitter_us = |stream: u64, salt: u64| mix(mix(mix(seed) ^ stream) ^ salt) % TICK_US;
        for (at, job) in workload.jobs.iter().enumerate() {
            let (key, run) = (at as u64, &job.spec.run);
            cell.add_job(&workload.spec(at, "")).with_context(|| format!("job {}", job.id))?;
            // Jobs keep their order, and those of one instant stay together.
            let time_us = history.end_us.max(job.at_ms * 1000 + jitter_us(0, job.at_ms));
            (history.end_us, log.submitted_s[at]) = (time_us, time_us as f64 / 1e6);
            for (index, run_ms) in (0..).zip(&job.runs_ms) {
                let task = u32::try_from(history.lives.len())?;
                let work_us = (run_ms * 1000 + jitter_us(1, key)).saturating_sub(TICK_US / 2);
                history.acts.push(Act { work_us, end: ActEnd::Finish, back_after_us: None });
                history.outside.push(Outside { time_us, what: What::Submit(task) });
                history.lives.push(Life {
                    key: TaskKey { job: key, index },
                    arrival: Arrival::FromOutside,
                    acts: task..task + 1,
                    repeated_count: 0,
                    has_run: true,
                    parent_in: None,
                });
            }
            let own: &mut JobTerms = terms.entry(key).or_default();
            (own.is_gang, own.gang_min, own.gang_rack) = (run.gang, run.gang_min, run.gang_rack);
            requested_us.extend(run.time_limit_seconds.map(|it| (key, u64::from(it) * 1_000_000)));
            history.dependencies.extend(
                (!job.after.is_empty())
                    .then(|| (key, job.after.iter().map(|&it| it as u64).collect())),
            );
        }
        (history.cell, history.gangs) = (cell.finish(), terms.values().any(|it| it.is_gang));
        (history.log.terms, history.requested_us) = (terms.into(), requested_us.into());
        history.renumber();
        Ok(history)
    }
}
