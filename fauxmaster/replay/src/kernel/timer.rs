//! The timer of a policy: checks its migrations and evictions, and carries them out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cell::{JobId, TaskId};
use scheduler::Placement;

use super::Kernel;
use crate::records::EndCause;

impl Kernel<'_, '_> {
    /// Returns the period of the timer and the cost of a migration.
    pub(super) fn timing_us(&self) -> Option<[u64; 2]> {
        let times: [Duration; 2] = self.session.timing()?.into();
        Some(times.map(|it| u64::try_from(it.as_micros()).expect("at most a year")))
    }

    pub(super) fn next_tick(&self) -> u64 {
        self.timing_us()
            .filter(|_| !self.disruptions_are_off())
            .map_or(u64::MAX, |[every_us, _]| (self.now_us / every_us + 1) * every_us)
    }

    pub(super) fn tick(&mut self) {
        let mut disrupted = BTreeMap::new();
        let moves = self.session.moves();
        if !moves.is_empty() {
            self.count_disruption_round();
        }
        let before: Vec<_> =
            moves.iter().map(|it| self.session.snapshot().placement(it.0)).collect();
        for &(task, to) in &moves {
            if let Err(reason) = self.carry_out(task, to, &mut disrupted) {
                self.refuse(task, reason);
            }
        }
        if self.setup.history.gangs {
            let place = |task| self.session.snapshot().placement(task);
            let moved = moves
                .iter()
                .zip(before)
                .filter(|(it, at)| place(it.0).is_some() && place(it.0) != *at);
            self.stall_gangs(&moved.map(|(it, _)| it.0).collect());
        }
        if let Some(cost) = self.setup.hooks.and_then(|it| it.resize_cost()) {
            let (sizes, cost_us) =
                (self.session.resizes(), u64::try_from(cost.as_micros()).expect("at most a year"));
            if !sizes.is_empty() {
                self.count_disruption_round();
            }
            for (task, count) in sizes {
                self.resize_job(task.job, count, cost_us)
                    .unwrap_or_else(|reason| self.refuse(task, reason));
            }
        }
        self.record.is_tick_wanted = false;
        // The policy may also have changed its mind about tasks that it holds back.
        self.retry_waiting();
    }

    fn refuse(&mut self, task: TaskId, reason: &str) {
        let first =
            || (0, format!("{}, because {reason}", self.setup.history.cell.task_name(task)));
        self.record.refused_moves.get_or_insert_with(first).0 += 1;
    }

    /// Notes that a task has arrived or ended.
    pub(super) fn want_tick(&mut self) {
        self.record.is_tick_wanted = self.setup.hooks.is_some_and(|it| it.is_timed_by_events())
            && self.timing_us().is_some();
    }

    /// Lets the other tasks of each gang wait for as long as its migrations take.
    fn stall_gangs(&mut self, moved: &BTreeSet<TaskId>) {
        let [_, cost_us] = self.timing_us().unwrap_or_default();
        for job in moved
            .iter()
            .map(|task| task.job)
            .filter(|&it| self.setup.history.is_gang(it))
            .collect::<BTreeSet<_>>()
        {
            for position in (0..).take(self.setup.history.cell.job(job).tasks.len()) {
                let task = TaskId { job, position };
                if !moved.contains(&task) && self.session.snapshot().placement(task).is_some() {
                    self.pause_task(self.tasks.number(task), cost_us);
                }
            }
        }
    }

    fn carry_out(
        &mut self,
        task: TaskId,
        to: Option<usize>,
        disrupted: &mut BTreeMap<JobId, usize>,
    ) -> Result<(), &'static str> {
        let (number, cell, snapshot) =
            (self.tasks.number(task), &self.setup.history.cell, self.session.snapshot());
        let (job, count) = (
            cell.job(task.job),
            disrupted.entry(task.job).or_insert_with(|| self.tasks.disrupted_count(task.job)),
        );
        let size = if self.setup.history.is_gang(task.job) { job.tasks.len() } else { 1 };
        match to {
            _ if to == snapshot.placement(task).map(|at| at.row) => return Ok(()),
            _ if job.tied_to_machines => return Err("it is pinned"),
            _ if job.max_disrupted.is_some_and(|most| *count + size > most as usize) => {
                return Err("its disruption budget is used up");
            }
            None if job.priority.band().is_prod() => return Err("production is never evicted"),
            None => self.evict(number, EndCause::Evicted),
            Some(row) => {
                let is_open = !snapshot.is_closed(row) && self.session.leaves_open(task, row);
                let at = snapshot
                    .gpus(row)
                    .choose(cell.task(task).limit.gpu)
                    .map(|gpu_devices| Placement { row, gpu_devices });
                let at = at.filter(|&at| is_open && self.session.admits(task, at));
                let [_, cost_us] = self.timing_us().unwrap_or_default();
                self.migrate(
                    super::command::Place { task: number, at: at.ok_or("it does not fit there")? },
                    cost_us,
                );
            }
        }
        *count += size;
        Ok(())
    }
}
