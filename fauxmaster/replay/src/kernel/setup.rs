//! The facts of a replay that do not change during a stretch, and the questions that they answer.

use std::sync::Arc;

use cell::queue::Rack;
use cell::{JobId, TaskId};
use scheduler::own::Hooks;
use scheduler::queue::{Gang, Named, discipline_of};
use traces_model::history::{History, Life, TaskNumber};
use traces_model::usage::Usage;

use crate::options::Options;
use crate::scenario::Scenario;
use crate::speeds::classes::Classes;
use crate::tally::CpuAndMemory;
use crate::what_if::original_job;

/// The input of a stretch.
pub(crate) struct Setup<'a> {
    /// The history with the limits that are in force.
    pub history: &'a History,
    /// The history with the limits as submitted. It differs only under autoscaling.
    pub submitted: &'a History,
    pub options: &'a Options,
    /// The scenario, without the settings that need a policy if the replay has none.
    pub scenario: Scenario,
    /// The hooks of the policy, unless there is always room.
    pub hooks: Option<&'a Hooks>,
    /// The discipline of the batch queue; the default one if none was chosen.
    pub discipline: &'static Named,
    /// The speed of each task on each machine type, if the replay has speeds, CPU contention or checkpoints of tasks.
    pub speed_classes: Option<Arc<Classes>>,
    /// Whether tasks are on the machines that were chosen for them. The recorded schedule of a part of a cell lacks those.
    pub knows_machines: bool,
}

impl<'a> Setup<'a> {
    pub(crate) fn new(
        history: &'a History,
        submitted: &'a History,
        options: &'a Options,
        scenario: &Scenario,
    ) -> Self {
        let has_policy = !options.is_unlimited && !scenario.is_recorded;
        let mut scenario = scenario.clone();
        scenario.has_master_rules &= !scenario.is_recorded;
        if !has_policy {
            scenario.grace_us = 0;
            scenario.start_delay_us = 0;
            scenario.autoscaler = None;
        }
        if scenario.is_recorded {
            scenario.migration = None;
        }

        let counts_work = scenario.speeds.is_some()
            || scenario.has_cpu_contention
            || scenario.checkpoint_every_us.is_some();
        let speed_classes = (has_policy && counts_work)
            .then(|| Arc::new(Classes::new(submitted, scenario.speeds.as_deref())));
        Self {
            history,
            submitted,
            options,
            hooks: options.policy.hooks().filter(|_| !options.is_unlimited),
            discipline: discipline_of(&scenario.queueing.settings)
                .expect("the scenario names a discipline that exists"),
            speed_classes,
            knows_machines: !scenario.is_recorded || history.totals().has_recorded_machines(),
            scenario,
        }
    }

    pub(crate) fn life(&self, number: TaskNumber) -> &'a Life {
        &self.history.lives[number as usize]
    }

    /// Whether a policy places the tasks. If not, the trace does, or there is always room.
    pub(crate) fn has_policy(&self) -> bool {
        !self.options.is_unlimited && !self.scenario.is_recorded
    }

    /// Whether the scheduler reads the past of tasks.
    pub(crate) fn keeps_timeline(&self) -> bool {
        self.hooks.is_some()
            || self.has_policy() && self.options.policy.preemption().reads_timeline()
    }

    /// Whether a discipline is chosen, or a hook acts as one.
    pub(crate) fn has_discipline(&self) -> bool {
        self.scenario.queueing.settings.discipline.is_some()
            || self.options.policy.hooks().is_some_and(Hooks::schedules)
    }

    /// Whether a task is ended when it has run for its requested time.
    pub(crate) fn has_time_limits(&self) -> bool {
        self.scenario.has_time_limits || self.scenario.has_master_rules || self.has_discipline()
    }

    /// Whether each task stands for one processor of a job, as in an SWF log. Such a task is not a pod.
    pub(crate) fn has_processor_tasks(&self) -> bool {
        let history = self.submitted;
        let has_only_single_cores =
            || history.cell.tasks().all(|(_, _, task)| task.limit.cpu.0 == 1000);
        history.gangs
            && !self.scenario.is_job_table
            && (!history.nodes.is_empty() || has_only_single_cores())
    }

    /// Returns the name and the source location of the first of these hooks that the policy has.
    pub(crate) fn hook(&self, names: &[&str]) -> Option<&'a str> {
        self.hooks?.first_of(names)
    }

    /// Returns the run time that the user of a task asked for.
    pub(crate) fn requested_us(&self, number: TaskNumber) -> Option<u64> {
        let job = original_job(self.life(number).key.job);
        self.history.requested_us.get(&job).copied().filter(|&us| us > 0)
    }

    /// Returns the time limit of each segment of a task.
    pub(crate) fn time_limit_us(&self, number: TaskNumber) -> Option<u64> {
        if self.has_time_limits() { self.requested_us(number) } else { None }
    }

    /// Returns the time from a task's arrival to its end if it never waits; `None` if the task is endless.
    pub(crate) fn duration_us(&self, number: TaskNumber) -> Option<u64> {
        let life = self.life(number);
        let limit_us = self.time_limit_us(number).filter(|_| life.acts.len() < 2);
        life.duration_us(&self.history.acts).into_iter().chain(limit_us).min()
    }

    pub(crate) fn is_finite(&self, number: TaskNumber) -> bool {
        self.duration_us(number).is_some()
    }

    /// Returns the limits that the trace has for a task.
    pub(crate) fn submitted_limit(&self, task: TaskId) -> CpuAndMemory {
        self.submitted.cell.task(task).limit.into()
    }

    /// Whether a model supplies the usage that no table has.
    pub(crate) const fn models_usage(&self) -> bool {
        self.options.reclaim.is_some() || self.scenario.models_usage
    }

    /// Returns the measured usage, if the replay has any.
    pub(crate) fn measured_usage(&self) -> Option<&Arc<Usage>> {
        self.history.usage.as_ref().or(self.scenario.usage_for_metrics.as_ref())
    }

    /// Returns the usage that the kernel adds up. Autoscaling moves load between tasks, and reclamation completes a trace's
    /// own table with a model, so these two measure the machines themselves.
    pub(crate) fn metered_usage(&self) -> Option<&Arc<Usage>> {
        let usage = self.measured_usage()?;
        let is_left_to_controller =
            self.options.autoscaling.is_some() || self.models_usage() && !usage.has_curves();
        (self.knows_machines && !self.options.is_unlimited && !is_left_to_controller)
            .then_some(usage)
    }

    /// Returns the rules of a task's gang, if its job is one.
    pub(crate) fn gang(&self, task: TaskId) -> Option<Gang> {
        if !self.history.is_gang(task.job) {
            return None;
        }

        let terms = self.history.terms(task.job).copied().unwrap_or_default();
        let mut gang = Gang::default();
        gang.min = terms.gang_min;
        gang.rack = self.scenario.queueing.rack.or(terms.gang_rack);
        if self.speed_classes.as_ref().is_some_and(|classes| classes.of(task, None).needs_rack()) {
            gang.rack = Some(Rack::Required);
        }
        Some(gang)
    }

    /// Whether a hook can change the number of a job's tasks.
    pub(crate) fn is_elastic(&self, job: JobId) -> bool {
        self.speed_classes
            .as_ref()
            .is_some_and(|classes| classes.profile(job).task_counts.is_some())
    }
}
