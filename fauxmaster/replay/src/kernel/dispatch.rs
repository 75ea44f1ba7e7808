//! Offers waiting tasks to the stage that takes decision time, and follows up what that does.

use std::ops::ControlFlow;

use scheduler::internal::{self, Additions, Arrival, Dispatched};
use traces::history::{History, TaskNumber};

use super::Kernel;
use super::view::Notice;
use crate::Autoscaling;
use crate::metrics::event::Event;
use crate::options::Options;
use crate::scenario::{Commit, Conflicts, DecisionTime, Scenario};

/// Returns the stages that a replay adds to those of its policy.
pub(super) fn additions(history: &History, options: &Options, scenario: &Scenario) -> Additions {
    let time = |DecisionTime { job_us, task_us }| internal::DecisionTime { job_us, task_us };
    let schedulers = scenario.schedulers.map(|it| internal::Schedulers {
        batch_count: it.batch_count,
        times: [None, it.service_time].map(|own| time(own.unwrap_or(scenario.decision_time))),
        is_coarse: it.conflicts == Conflicts::Coarse,
        is_all_or_nothing: it.commit == Commit::AllOrNothing,
        has_gangs: history.gangs,
        rack: scenario.queueing.rack,
        takes_turns: scenario.queueing.takes_turns,
        seed: options.seed,
    });
    let autoscaling = options.autoscaling.map(Autoscaling::rules);
    Additions {
        decision_time: time(scenario.decision_time),
        schedulers,
        autoscaling,
        migrates: scenario.migration.is_some(),
        takes_turns: scenario.queueing.takes_turns,
    }
}

impl Kernel<'_, '_> {
    /// Offers a waiting task to the policy, at once or after its decision time.
    pub(super) fn offer(&mut self, number: TaskNumber) {
        let log = self.tasks[number].log;
        let arrival = Arrival {
            number,
            task: self.tasks.id(number),
            job: self.setup.history.lives[number as usize].key.job,
            is_new: !log.is_initial && log.started_us.is_none(),
        };
        if self.has_begun && self.session.dispatch(arrival, self.now_us) {
            self.tasks[number].is_undecided = true;
            self.show(number);
        } else {
            self.enqueue(number, self.now_us);
            self.request_pass();
        }
    }

    pub(super) fn next_decision(&self) -> u64 {
        match self.session.decides_at_us() {
            Some(at_us) if self.setup.scenario.schedulers.is_some() => {
                self.setup.options.commit_at(self.record.began_us, at_us)
            }
            at_us => at_us.unwrap_or(u64::MAX),
        }
    }

    /// Ends the decisions that are due, and begins the next.
    pub(crate) fn decide(&mut self) -> ControlFlow<()> {
        let done = self.session.conclude(self.now_us, &|task| self.tasks.id_if_undecided(task));
        self.follow_up(done);
        if self.setup.scenario.schedulers.is_some() {
            // A custom policy reads the time of its passes.
            self.watch.passes(self.now_us);
            self.notify(Notice::PassEnded);
        }
        let done = self.session.commence(self.now_us, &|task| self.tasks.id_if_undecided(task));
        self.follow_up(done);
        if self.setup.scenario.schedulers.is_some() && self.watch.is_over() {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    pub(super) fn follow_up(&mut self, done: Vec<Dispatched>) {
        for done in done {
            match done {
                Dispatched::Released(number) => {
                    // A task may have been killed meanwhile.
                    if std::mem::take(&mut self.tasks[number].is_undecided) {
                        self.enqueue(number, self.now_us);
                        self.request_pass();
                    }
                }
                Dispatched::Placed(number, row) => {
                    self.tasks[number].is_undecided = false;
                    self.assign(number, cell::MachineId::from_index(row));
                }
                Dispatched::Worked(class, work) => self.emit(Event::Scheduler(class, work)),
            }
        }
    }
}
