//! The life of a task: arriving, waiting, running, being stopped, ending, coming back, being killed.

use cell::{Band, MachineId, TaskId};
use serde::{Deserialize, Serialize};
use traces::events::TaskEventKind;
use traces::history::{Act, ActEnd, TaskNumber};
use traces::internal::RunEnd;

use super::Kernel;
use super::ledger::TaskLog;
use super::starts::Awaited;
use crate::kernel::agenda::{EventKind, ExpectedEvent};
use crate::metrics::event::TaskEvent;
use crate::options::{AfterEviction, NeverRan};
use crate::progress::Progress;
use crate::records::{EndCause, FinalState};
use crate::scenario::Start;
use crate::tally::Load;

/// A task's situation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    /// The task has not arrived.
    Absent,
    /// The task waits and is not offered to the policy.
    Held,
    Waiting {
        since: u64,
    },
    /// The task has a place, and still waits for its start.
    Starting {
        since: u64,
        placed_us: u64,
        on: MachineId,
        awaits: Awaited,
    },
    Running {
        since: u64,
        on: MachineId,
    },
    /// The task waits for its own machine to come back.
    Stranded {
        on: MachineId,
    },
    /// The task has ended and will come back.
    Between,
    Gone,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Task {
    pub(super) phase: Phase,
    /// The version of the task that is in force. Updates change it, and with it limits and priority.
    pub(super) version: TaskNumber,
    /// The machine to which the task is tied.
    pub(super) home: Option<MachineId>,
    pub(super) progress: Progress,
    /// Changes whenever foreseen events of the task become void.
    #[serde(alias = "stamp")]
    pub(super) generation: u32,
    /// Whether the policy chose the machine.
    pub(super) is_placed: bool,
    pub(super) band: Band,
    pub(super) load: Load,
    /// Time of the first submission.
    pub(super) arrived_us: u64,
    /// Whether the task got other limits or another priority since it last waited.
    pub(super) is_changed: bool,
    /// Whether scaling took the task away: it is [`Phase::Between`] until it is needed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_spare: bool,
    /// Number of failures in a row.
    pub(super) failure_count: u32,
    /// CPU and memory that are reserved for the running task, if reservations follow usage.
    pub(super) reserved: [u64; 2],
    /// Position of its last start among all starts.
    #[serde(default)]
    pub(super) start_index: u64,
    /// Its position in the order of submission, from 1, by which it waits under the master's rules.
    #[serde(default)]
    pub(super) turn: u64,
    /// Whether it waits for its decision time, and so is not yet in the policy's queue.
    #[serde(default)]
    pub(super) is_undecided: bool,
    /// The machine that boots for it alone. It counts as undecided meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) bound_to: Option<MachineId>,
    /// Whether it has not arrived only because jobs before it have not ended.
    #[serde(default)]
    pub(super) is_blocked: bool,
    #[serde(default)]
    pub(super) log: TaskLog,
}

impl Task {
    /// Returns the running time up to now, in all runs.
    pub(super) fn ran_in_all_us(&self, now_us: u64) -> u64 {
        let before_us = self.progress.ran_in_all_us;
        let Phase::Running { since, .. } = self.phase else { return before_us };
        before_us + now_us - since
    }
}

/// Tasks that a running task submits, by the running time at which it does so.
#[derive(Debug, Default)]
pub(super) struct Children {
    pub(super) sorted: Vec<(u64, TaskNumber)>,
    pub(super) submitted_count: usize,
}

impl Kernel<'_, '_> {
    /// Lets a task wait for a place.
    pub(super) fn submit(&mut self, number: TaskNumber) {
        self.record.begun_count += self.weight(number);
        self.count(number, TaskEventKind::Submit, None);
        if std::mem::take(&mut self.tasks[number as usize].is_changed) {
            self.count(number, TaskEventKind::UpdatePending, None);
        }
        let is_held = self.is_held(number);
        let is_initial = !self.has_begun && self.setup.scenario.start == Start::Empty;
        if self.tasks[number as usize].phase == Phase::Absent {
            self.log_arrival(number);
            self.want_tick();
        }
        let task = &mut self.tasks[number as usize];
        let tally = &mut self.record.tallies[task.band];
        if let Some(on) = task.home {
            task.phase = Phase::Stranded { on };
            tally.held += task.load;
            if self.is_up[on.index()] {
                self.bring_home(number, on);
            } else {
                self.stranded.entry(on).or_default().push(number);
            }
            return;
        }
        if is_held {
            task.phase = Phase::Held;
            tally.held += task.load;
            return;
        }
        task.phase = Phase::Waiting { since: self.now_us };
        tally.waiting += task.load;
        tally.initial_waiting += u64::from(is_initial) * task.load.count;
        self.note_task(number, TaskEvent::Submitted);
        self.offer(number);
    }

    /// Evicts a task outside of a pass, and lets it wait again.
    pub(super) fn evict(&mut self, number: TaskNumber, why: EndCause) {
        if self.requeue_unstarted(number) {
            return;
        }
        let on = self.stop(number, why, 0);
        self.session.remove(self.id(number));
        self.count(number, TaskEventKind::Evict, Some(on));
        self.submit(number);
    }

    /// Lets a task run on the machine to which it is tied.
    pub(super) fn bring_home(&mut self, number: TaskNumber, on: MachineId) {
        let task = &self.tasks[number as usize];
        self.record.tallies[task.band].held -= task.load;
        self.session.put(self.id(number), on.index(), None, self.now_ms());
        self.note_task(number, TaskEvent::Assigned { machine: on, is_given: true });
        self.count(number, TaskEventKind::Schedule, Some(on));
        self.runs(number, on);
    }

    /// Returns whether a task is not offered to the policy.
    pub(super) fn is_held(&self, number: TaskNumber) -> bool {
        (self.setup.options.never_ran == NeverRan::Hold || self.setup.history.holds_never_ran)
            && !self.setup.history.lives[number as usize].has_run
            && self.tasks[number as usize].home.is_none()
    }

    /// Returns the id of a task's version in force.
    pub(super) fn id(&self, number: TaskNumber) -> TaskId {
        self.ids[self.tasks[number as usize].version as usize]
    }

    /// Returns the GPU devices of a running task, if it has any.
    pub(super) fn devices_of(&self, id: TaskId) -> Option<u16> {
        let placement = self.session.snapshot().placement(id)?;
        Some(placement.gpu_devices).filter(|&devices| devices != 0)
    }

    /// Returns the number of a task.
    pub(super) fn number(&self, id: TaskId) -> TaskNumber {
        self.first_of[self.setup.history.number(id) as usize]
    }

    /// Lets a task run that has a place.
    pub(super) fn runs(&mut self, number: TaskNumber, on: MachineId) {
        self.log_start(number, on);
        self.adopt(number, self.now_us);
        self.record.start_count += 1;
        self.session.started(on.index());
        let task = &mut self.tasks[number as usize];
        task.start_index = self.record.start_count;
        task.phase = Phase::Running { since: self.now_us, on };
        task.reserved = [task.load.milli_cpu, task.load.bytes];
        let tally = &mut self.record.tallies[task.band];
        tally.running += task.load;
        if task.is_placed {
            tally.placed += task.load;
        }
        task.log.work_before_us = task.progress.work_done_us();
        self.note_task(number, TaskEvent::Started);
        self.charge(number, 1);
        if self.pacing.is_some() {
            self.begin_pace(number, on);
        }
        self.foresee(number);
    }

    /// Foresees the end of a running task's act, and its next submissions.
    pub(super) fn foresee(&mut self, number: TaskNumber) {
        let (task, life) =
            (&self.tasks[number as usize], &self.setup.history.lives[number as usize]);
        let stops_us = self
            .setup
            .time_limit_us(number)
            .map(|us| us.saturating_add(self.setup.scenario.grace_us));
        let left_us = task.progress.left_within(life, &self.setup.history.acts, stops_us);
        if let (Phase::Running { since, .. }, Some(left_us)) = (task.phase, left_us) {
            let time_us = since + left_us;
            self.agenda.expect(ExpectedEvent {
                time_us,
                kind: EventKind::End,
                task: number,
                generation: task.generation,
            });
        }
        self.foresee_submissions(number);
        self.show(number);
    }

    /// Adds running time to a task that stays where it is.
    pub(super) fn delay(&mut self, number: TaskNumber, us: u64) {
        self.start_now(number);
        self.count_work(number);
        let task = &mut self.tasks[number as usize];
        task.progress.add_pause(us, task.ran_in_all_us(self.now_us) - task.progress.ran_in_all_us);
        task.log.lost_us += us;
        task.generation += 1;
        self.note_task(number, TaskEvent::Paused(us));
        self.note_task(number, TaskEvent::LostWork(us));
        self.foresee(number);
    }

    /// Foresees when a running task submits others next.
    pub(super) fn foresee_submissions(&mut self, number: TaskNumber) {
        let Some(children) = self.children.get(&number) else { return };
        let Some(&(after_us, _)) = children.sorted.get(children.submitted_count) else { return };
        let task = &self.tasks[number as usize];
        let Phase::Running { since, .. } = task.phase else { return };
        let time_us = (since + after_us).saturating_sub(task.progress.ran_in_all_us);
        let time_us = time_us.max(self.now_us);
        self.agenda.expect(ExpectedEvent {
            time_us,
            kind: EventKind::Submits,
            task: number,
            generation: task.generation,
        });
    }

    /// Submits the tasks that a task submits within this running time.
    pub(super) fn submit_children(&mut self, number: TaskNumber, ran_us: u64) {
        while let Some(children) = self.children.get_mut(&number)
            && let Some(&(after_us, child)) = children.sorted.get(children.submitted_count)
            && after_us <= ran_us
        {
            children.submitted_count += 1;
            self.arrive(child);
        }
    }

    /// Takes a running task off its machine, except in the scheduler's view.
    pub(super) fn stop(&mut self, number: TaskNumber, why: EndCause, pause_us: u64) -> MachineId {
        self.hide(number);
        self.charge(number, -1);
        let task = &mut self.tasks[number as usize];
        let Phase::Running { since, on } = task.phase else {
            unreachable!("only running tasks are stopped");
        };
        task.progress.run(self.now_us - since);
        task.generation += 1;
        let tally = &mut self.record.tallies[task.band];
        tally.running -= task.load;
        if task.is_placed {
            tally.placed -= task.load;
        }
        task.is_placed = false;
        task.log.evictions += u32::from(why.is_eviction());
        task.log.preemptions += u32::from(why.is_preemption());
        let key = self.setup.history.lives[number as usize].key;
        let resumes = self.setup.options.after_eviction == AfterEviction::Continue
            || self.setup.scenario.checkpoint_every_us.is_some();
        let is_rented = self.record.renting.fleet.leases.contains_key(&on.index());
        let cost_us = match () {
            _ if why.is_eviction() && self.setup.scenario.is_recorded => {
                self.setup.history.log.lost_us(self.now_us, key).unwrap_or(0)
            }
            _ if resumes && (why.is_preemption() || why.is_loss_of_machine() && is_rented) => {
                self.setup.scenario.queueing.preemption_us
            }
            _ => pause_us,
        };
        let lost_us = self.end_pace(number, on, why) + cost_us;
        let task = &mut self.tasks[number as usize];
        task.progress.add_pause(cost_us, 0);
        let has_kept_work = task.progress.work_done_us() > task.log.work_before_us;
        task.log.lost_us += lost_us;
        let ran_us = task.progress.ran_in_all_us;
        let stop = crate::watchdog::Stop { task: number, cause: why };
        self.watchdog.attempt_ended(stop);
        if self.now_us > self.setup.history.end_us && self.setup.is_finite(number) {
            self.watchdog.attempt_ended_in_drain(stop, has_kept_work, self.now_us);
        }
        self.note_task(number, TaskEvent::Stopped { cause: why, machine: on, pause_us: cost_us });
        if lost_us > 0 {
            self.note_task(number, TaskEvent::LostWork(lost_us));
            self.watch.run_ends(key, RunEnd::Lost(lost_us));
        }
        self.log_stop(number, on);
        match why.is_preemption() {
            true => self.give_notice(number, on),
            false => self.vacated(on),
        }
        self.submit_children(number, ran_us);
        on
    }

    pub(super) fn end_act(&mut self, number: TaskNumber) {
        let (progress, life) =
            (self.tasks[number as usize].progress, &self.setup.history.lives[number as usize]);
        let left_us = |limit_us| progress.left_within(life, &self.setup.history.acts, limit_us);
        if let Some(limit_us) =
            self.setup.time_limit_us(number).filter(|&it| left_us(Some(it)) != left_us(None))
        {
            self.note_task(
                number,
                TaskEvent::SegmentEnded { end: None, work_us: limit_us, active_us: limit_us },
            );
            self.watch.run_ends(life.key, RunEnd::TimeLimit);
            self.take_away(number, EndCause::Timeout);
            return self.is_gone(number, FinalState::Timeout);
        }
        let end = progress.act(life, &self.setup.history.acts).expect("an act ends").end;
        let on = self.stop(number, end.into(), 0);
        self.session.remove(self.id(number));
        self.frees_room();
        let task = &mut self.tasks[number as usize];
        let active_us = task.progress.active_us();
        let act = task
            .progress
            .end_act(&self.setup.history.lives[number as usize], &self.setup.history.acts);
        self.note_task(
            number,
            TaskEvent::SegmentEnded { end: Some(act.end), work_us: act.work_us, active_us },
        );
        let kind = match act.end {
            ActEnd::Finish => TaskEventKind::Finish,
            ActEnd::Fail => TaskEventKind::Fail,
            ActEnd::Restart => TaskEventKind::Kill,
            ActEnd::Lost => TaskEventKind::Lost,
        };
        self.count(number, kind, Some(on));
        // A fast parent ends before the running time at which it submitted its last children.
        if act.back_after_us.is_none() && self.pacing.is_some() {
            self.submit_children(number, life.duration_us(&self.setup.history.acts).unwrap_or(0));
        }
        match act.back_after_us {
            Some(after_us) => {
                let after_us = after_us.max(self.pause_us(number, act));
                let task = &mut self.tasks[number as usize];
                task.phase = Phase::Between;
                let time_us = self.now_us + after_us;
                let generation = task.generation;
                self.agenda.expect(ExpectedEvent {
                    time_us,
                    kind: EventKind::Return,
                    task: number,
                    generation,
                });
            }
            None if act.end == ActEnd::Finish => self.is_gone(number, FinalState::Finished),
            None => self.is_gone(number, FinalState::Failed),
        }
    }

    /// Returns how long a task waits after an act before it may be placed again.
    pub(super) fn pause_us(&mut self, number: TaskNumber, act: Act) -> u64 {
        let Some(back_off) = self.setup.options.back_off else { return 0 };
        let task = &mut self.tasks[number as usize];
        if act.end == ActEnd::Finish {
            task.failure_count = 0;
            return 0;
        }
        let is_in_a_row = act.work_us <= back_off.max_us;
        task.failure_count = if is_in_a_row { task.failure_count.saturating_add(1) } else { 1 };
        back_off.after(task.failure_count)
    }

    /// Follows up the end of a task that does not come back.
    pub(super) fn is_gone(&mut self, number: TaskNumber, state: FinalState) {
        self.close_task(number, state);
        if !self.is_timer_off() {
            self.drain.futile_tick_count = 0;
        }
        let task = &mut self.tasks[number as usize];
        task.phase = Phase::Gone;
        task.generation += 1;
        self.session.forget_turn(self.id(number));
        self.release_dependents(number);
        self.end_elastic_job(number, state);
        self.want_tick();
        let Some(family) = self.setup.history.lives[number as usize].parent_in else { return };
        let left = &mut self.parents_left[family as usize];
        *left = left.saturating_sub(1);
        if *left == 0 {
            for &(lag_us, child) in &self.setup.history.families[family as usize].kills {
                let time_us = self.now_us + lag_us;
                self.agenda.expect(ExpectedEvent {
                    time_us,
                    kind: EventKind::Kill,
                    task: child,
                    generation: 0,
                });
            }
        }
    }

    pub(super) fn kill(&mut self, number: TaskNumber) {
        if self.tasks[number as usize].phase != Phase::Gone {
            self.take_away(number, EndCause::Killed);
            self.is_gone(number, FinalState::Killed);
        }
    }

    /// Ends a task's run or wait as a kill does. The caller gives it its next phase.
    pub(super) fn take_away(&mut self, number: TaskNumber, why: EndCause) {
        self.requeue_unstarted(number);
        let id = self.id(number);
        let task = self.tasks[number as usize];
        let tally = &mut self.record.tallies[task.band];
        let mut machine = None;
        match task.phase {
            // A task that was killed before it came never comes.
            Phase::Absent | Phase::Between => {}
            Phase::Gone => return,
            Phase::Held => tally.held -= task.load,
            Phase::Stranded { on } => {
                tally.held -= task.load;
                self.stranded.entry(on).or_default().retain(|&other| other != number);
            }
            Phase::Waiting { since } | Phase::Starting { since, .. } => {
                tally.waiting -= task.load;
                self.note_task(number, TaskEvent::KilledWaiting);
                self.log_wait(number, since, false);
                self.hide(number);
                self.tasks[number as usize].bound_to = None;
                if !std::mem::take(&mut self.tasks[number as usize].is_undecided) {
                    self.session.withdraw(id);
                }
                // It may have blocked its queue.
                if self.setup.scenario.has_master_rules {
                    self.frees_room();
                }
            }
            Phase::Running { .. } => {
                machine = Some(self.stop(number, why, 0));
                self.session.remove(id);
                self.frees_room();
            }
        }
        if !matches!(task.phase, Phase::Absent | Phase::Between) {
            self.count(number, TaskEventKind::Kill, machine);
        }
    }

    /// Gives a task other limits or another priority: those of its version `to`.
    pub(super) fn update(&mut self, number: TaskNumber, to: TaskNumber) {
        self.requeue_unstarted(number);
        let old = self.id(number);
        self.hide(number);
        self.charge(number, -1);
        self.note_task(number, TaskEvent::Updated { version: to });
        let Task { band, load, .. } = self.tasks[to as usize];
        let task = &mut self.tasks[number as usize];
        let was = *task;
        (task.version, task.band, task.load) = (to, band, load);
        let new = self.ids[to as usize];
        let kind = match was.phase {
            Phase::Absent | Phase::Gone => return,
            Phase::Between => {
                task.is_changed = true;
                return;
            }
            Phase::Held | Phase::Stranded { .. } => {
                self.record.tallies[was.band].held -= was.load;
                self.record.tallies[band].held += load;
                TaskEventKind::UpdatePending
            }
            Phase::Waiting { .. } | Phase::Starting { .. } => {
                if self.waits_initially(number) {
                    self.record.tallies[was.band].initial_waiting -= 1;
                    self.record.tallies[band].initial_waiting += 1;
                }
                self.record.tallies[was.band].waiting -= was.load;
                self.record.tallies[band].waiting += load;
                if was.is_undecided {
                    self.show(number);
                } else {
                    self.session.withdraw(old);
                    self.hand_over(number, self.now_us);
                    self.want_pass();
                }
                TaskEventKind::UpdatePending
            }
            Phase::Running { on, since } => {
                self.record.tallies[was.band].running -= was.load;
                self.record.tallies[band].running += load;
                if was.is_placed {
                    self.record.tallies[was.band].placed -= was.load;
                    self.record.tallies[band].placed += load;
                }
                let devices = self.devices_of(old);
                self.session.remove(old);
                self.session.put(new, on.index(), devices, self.now_ms());
                self.adopt(number, since);
                self.show(number);
                self.tasks[number as usize].reserved = [load.milli_cpu, load.bytes];
                self.charge(number, 1);
                self.gauge.changed(on.index());
                self.outdate_speeds(Some(on));
                self.frees_room();
                TaskEventKind::UpdateRunning
            }
        };
        self.count(number, kind, None);
    }
}
