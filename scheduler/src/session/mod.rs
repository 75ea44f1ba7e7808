//! A scheduler that stays while its cell changes.
//!
//! The owner reports what happens: tasks that want a place or no longer want one, tasks that end,
//! machines that open and close. Now and then it asks for a pass. The session keeps the queue, and
//! everything that the scheduler computed and that still holds. Its passes decide as [`crate::pass()`]
//! would for the same queue on the same hosts, with two differences: random draws go on from pass to
//! pass, and machines keep the packages of tasks that have ended. Under a Kubernetes policy a session
//! decides as kube-scheduler would, with its own queue and back-off; there, a cell has no allocs.
//!
//! With a [`JobQueue`], tasks that come with a [`Ticket`] wait there instead. A pass places the others first.

mod admission;
mod cluster;
mod dispatch;
mod events;
mod improve;
mod maintenance;
mod master;
mod provisioning;
mod saved;
mod unlimited;

use cell::{Bytes, MilliCpu, TaskId};

use self::admission::{Admission, Held};
pub use self::improve::{Correction, Improve, SavedSearch};
use self::master::MasterRules;
pub use self::saved::Saved;
use self::unlimited::Unlimited;
use crate::policy::{Additions, PassOptions, Stages};
use crate::provision::NeedCache;
use crate::queue::{DISCIPLINES, Forecast, Gang, JobQueue, QueueSettings, Ticket};
use crate::stage::{Assignment, Event, Place, Planner, Preemption, Rota, Step};
use crate::state::snapshot::{Placement, Snapshot};
use crate::state::view::View;

/// A scheduler with its queue and its view of the cell.
pub struct Session<'a, 'c> {
    placer: Box<dyn Place<'c> + 'a>,
    reclaims: bool,
    stages: Stages,
    improve: Option<Box<dyn Improve<'c> + 'a>>,
    jobs: Option<Box<JobQueue>>,
    /// Number of submissions so far, if every job is a gang.
    gang_turn: Option<u64>,
    admission: Admission,
    master: Option<MasterRules>,
    need_cache: NeedCache,
    /// When to look again at the tasks that have waited rather than move others since the last pass.
    review_moves_at_ms: Option<u64>,
    /// Events of which the stages have not heard yet.
    events: Vec<Event>,
    now_ms: u64,
}

impl std::fmt::Debug for Session<'_, '_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}

impl<'a, 'c: 'a> Session<'a, 'c> {
    /// Begins a session with an empty queue. Tasks that have a place in the snapshot keep it.
    ///
    /// `options.pending_limit` has no effect.
    #[must_use]
    pub fn new(snapshot: Snapshot<'c>, options: &'a PassOptions<'a>) -> Self {
        let (mut placer, stages) = options.begin(snapshot);
        if let Some(settings) = placer.kube_settings() {
            settings.stay();
        }
        Self::of(placer, stages)
    }

    fn of(mut placer: Box<dyn Place<'c> + 'a>, stages: Stages) -> Self {
        Self {
            reclaims: placer.reclaiming().is_some(),
            placer,
            stages,
            events: Vec::new(),
            now_ms: 0,
            improve: None,
            jobs: None,
            gang_turn: None,
            admission: Admission::default(),
            master: None,
            need_cache: NeedCache::default(),
            review_moves_at_ms: None,
        }
    }

    /// Begins a session for which there is always room: every task gets a place in the next pass,
    /// whether or not it fits.
    #[must_use]
    pub fn unlimited(snapshot: Snapshot<'c>) -> Self {
        Self::of(Box::new(Unlimited::new(snapshot)), Stages::default())
    }

    /// Adds the stages that the options of a run ask for, after the batch queue if there is to be one.
    pub fn add_stages(&mut self, additions: Additions) {
        self.stages.add(additions, self.placer.snapshot());
        self.jobs.iter_mut().for_each(|jobs| jobs.migrates = additions.migrates);
        if additions.takes_turns {
            if let Some(settings) = self.placer.kube_settings() {
                settings.take_turns();
            }
            self.jobs.iter_mut().for_each(|jobs| jobs.takes_turns = true);
        }
        if additions.remembers_turns {
            self.placer.remember_turns();
            if let Some(jobs) = self.jobs.as_mut().filter(|jobs| jobs.takes_turns) {
                jobs.rota = Some(Rota::default());
            }
        }
    }

    /// Makes the session give all waiting tasks of a job their places at once, or none: jobs of
    /// parallel processes need that. Such jobs evict nobody.
    pub fn place_gangs(&mut self) {
        let settings = QueueSettings::default();
        let mut queue = JobQueue::new((DISCIPLINES[0].make)(&settings), settings);
        (queue.preempts, self.gang_turn) = (false, Some(0));
        self.lift_pod_limit();
        self.set_job_queue(queue);
        for task in self.waiting() {
            self.placer.withdraw(task);
            self.submit(task, 0);
        }
    }

    /// Lets the nodes of a Kubernetes policy hold any number of pods, for tasks that stand for processors.
    pub fn lift_pod_limit(&mut self) {
        if let Some(settings) = self.placer.kube_settings() {
            settings.lift_pod_limit();
        }
    }

    /// Gives the session a batch queue, whose running tasks must be in the snapshot. If there is always room, nothing
    /// queues.
    pub fn set_job_queue(&mut self, mut queue: JobQueue) {
        queue.preempts &= self.stages.preemption != Preemption::Never;
        queue.jobs_changed(self.snapshot().cell);
        queue.schedule.clone_from(&self.stages.schedule);
        queue.victims = self.stages.victims.clone().filter(|stage| stage.serves_gangs());
        queue.objective = self.stages.objective;
        self.jobs = self.placer.keep_victims_out().then(|| Box::new(queue));
    }

    /// Returns the batch queue.
    #[must_use]
    pub fn job_queue(&self) -> Option<&JobQueue> {
        self.jobs.as_deref()
    }

    /// Ends the session, and returns its batch queue for the next one.
    #[must_use]
    pub fn into_job_queue(self) -> Option<JobQueue> {
        self.jobs.map(|it| *it)
    }

    /// Ends the session, and says for each job in its batch queue why it waits, in the order of the queues.
    #[must_use]
    pub fn forecast(mut self) -> Vec<Forecast> {
        self.jobs
            .zip(self.placer.planner())
            .map_or(Vec::new(), |(jobs, planner)| jobs.forecast(planner))
    }

    /// Tells the batch queue the time of the changes that follow.
    pub fn advance(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
        self.jobs.iter_mut().for_each(|jobs| jobs.advance(now_ms));
    }

    /// Adds a task to the batch queue: one that waits, or one that has had its place since a time. Without such a
    /// queue, the first is [submitted](Self::submit).
    pub fn enqueue(&mut self, task: TaskId, ticket: Ticket, since_ms: u64) {
        if self.snapshot().placement(task).is_none() {
            self.placer.learn(task);
        }
        if self.needs_admission(task) {
            return self.admission.hold(task, Some(ticket));
        }
        let snapshot = self.placer.snapshot();
        match (&mut self.jobs, snapshot.placement(task)) {
            (Some(jobs), Some(_)) => jobs.adopt(snapshot, task, ticket, since_ms),
            (Some(jobs), None) => jobs.enqueue(task, ticket),
            (None, Some(_)) => {}
            (None, None) => self.placer.submit(task, since_ms),
        }
    }

    /// Makes the random order in which a policy visits machines independent of earlier attempts, so
    /// that hopeless ones can be skipped. With a long queue that is many times as fast, but the same
    /// seed gives other, equally random choices. Has to be called before the first pass.
    pub fn shuffle_independently(&mut self) {
        if let Some(planner) = self.placer.planner() {
            planner.shuffle_independently();
        }
    }

    /// Returns the hosts and what is on them.
    #[must_use]
    pub fn snapshot(&self) -> &Snapshot<'c> {
        self.placer.snapshot()
    }

    /// Returns the queue, oldest first. Empty under a Kubernetes policy, and if there is always room.
    #[must_use]
    pub fn waiting(&self) -> Vec<TaskId> {
        self.placer.waiting()
    }

    /// Adds a task without a place to the queue.
    pub fn submit(&mut self, task: TaskId, now_ms: u64) {
        let Some(turn) = &mut self.gang_turn else {
            self.placer.learn(task);
            return match self.needs_admission(task) {
                true => self.admission.hold(task, None),
                false => self.join_queue(task, now_ms),
            };
        };
        *turn += 1;
        let ticket = Ticket { submitted: *turn, gang: Some(Gang::default()), ..Ticket::default() };
        self.enqueue(task, ticket, now_ms);
    }

    fn needs_admission(&self, task: TaskId) -> bool {
        self.stages.admit.is_some()
            && self.snapshot().placement(task).is_none()
            && !View::of(self.snapshot()).past(task).has_run
    }

    /// Takes a task out of the queue.
    ///
    /// # Panics
    /// If the task is not in the queue.
    pub fn withdraw(&mut self, task: TaskId) {
        let was_stopping = self.master.as_mut().is_some_and(|it| it.withdraw(task));
        if !self.admission.withdraw(task)
            && self.jobs.as_mut().and_then(|jobs| jobs.forget(task)).is_none()
            && !was_stopping
        {
            self.placer.withdraw(task);
        }
    }

    /// Places a task that is not in the queue, whether or not it fits. `devices` are its GPU devices,
    /// one bit each; with `None` they are chosen.
    ///
    /// # Panics
    /// If the task has a place already.
    pub fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64) {
        self.placer.put(task, row, devices, now_ms);
        self.changed(task);
    }

    /// Removes a task that has ended from its host; with an alloc, also all tasks inside it. Returns
    /// all removed tasks.
    ///
    /// # Panics
    /// If the task has no place.
    pub fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        if let Some(jobs) = &mut self.jobs
            && jobs.forget(task).is_none()
        {
            jobs.room_appeared();
        }
        let removed = self.placer.remove(task);
        removed.iter().for_each(|&task| self.changed(task));
        removed
    }

    /// Returns whether tasks can be charged what they are expected to use. Kubernetes does not do so:
    /// requests stay as they are.
    #[must_use]
    pub fn reclaims(&self) -> bool {
        self.reclaims
    }

    /// Charges a placed task as much as it is expected to use, if the session
    /// [reclaims](Self::reclaims) the rest.
    ///
    /// # Panics
    /// If the task has no place.
    pub fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        if let Some(reclaiming) = self.placer.reclaiming() {
            reclaiming.reserve(task, cpu, ram);
            self.jobs.iter_mut().for_each(|jobs| jobs.refresh(self.placer.snapshot(), task));
            self.changed(task);
        }
    }

    /// Opens a machine to new tasks, or closes it. Its tasks stay.
    ///
    /// # Panics
    /// If there is no such row.
    pub fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        self.placer.set_open(row, is_open, now_ms);
        if let Some(jobs) = &mut self.jobs {
            jobs.machines_changed();
            let snapshot = self.placer.snapshot();
            for &task in snapshot.tasks_on(row) {
                jobs.refresh(snapshot, task);
            }
        }
        self.improve.iter_mut().for_each(|it| it.set_open(row, is_open));
    }

    /// Returns the next time at which a pass may place a task although nothing has happened: when a
    /// pause of kube-scheduler ends, the discipline has something to do, or a task that was held back is due.
    #[must_use]
    pub fn wakes_at_ms(&self) -> Option<u64> {
        self.placer
            .wakes_at_ms()
            .into_iter()
            .chain(self.job_queue().and_then(JobQueue::wakes_at_ms))
            .chain(self.admission.wakes_at_ms())
            .chain(self.review_moves_at_ms)
            .chain(self.master.as_ref().and_then(MasterRules::wakes_at_ms))
            .min()
    }

    /// Returns where the policy would place tasks that are not in the queue, without preemption. The
    /// cell stays as it is.
    ///
    /// # Panics
    /// Under a real kube-scheduler, and if there is always room.
    pub fn plan(&mut self, tasks: &[TaskId]) -> Vec<Assignment> {
        self.planner().plan(tasks)
    }

    /// Returns whether a task without a place could have this one now, by room and all hard rules.
    ///
    /// # Panics
    /// As [`Session::plan`].
    pub fn admits(&mut self, task: TaskId, at: Placement) -> bool {
        self.planner().admits(task, at)
    }

    fn planner(&mut self) -> &mut dyn Planner<'c> {
        self.placer.planner().expect("this session plans only in its passes")
    }

    /// Tries to place the tasks in the queue. Those that find no place stay in it.
    pub fn pass(&mut self, now_ms: u64) -> Vec<Step> {
        self.flush_events();
        self.review_moves_at_ms = None;
        self.requeue_stopped(now_ms);
        if let Some(admit) = &self.stages.admit {
            for Held { task, ticket, .. } in
                self.admission.release(&**admit, self.placer.snapshot(), now_ms)
            {
                match self.jobs.as_mut().zip(ticket) {
                    Some((jobs, ticket)) => jobs.enqueue(task, ticket),
                    None => self.join_queue(task, now_ms),
                }
            }
        }
        let mut improve = self.improve.take();
        if let Some(jobs) = &mut self.jobs {
            jobs.notes_all_failures = improve.is_some();
        }
        let steps = match &mut improve {
            Some(stage) => stage.pass(self, now_ms),
            None => self.place_admitted(now_ms),
        };
        self.improve = improve;
        self.admission.pass_over(self.placer.take_held_back(), now_ms);
        if !steps.is_empty() {
            self.admission.tasks_started(now_ms);
        }
        steps
    }

    /// Returns the number of tasks that [`Hooks::admit`](crate::own::Hooks::admit) holds back.
    #[must_use]
    pub fn unadmitted_count(&self) -> usize {
        self.admission.len() + self.stages.dispatch.as_ref().map_or(0, |it| it.unadmitted_count())
    }

    /// Makes a pass without the stages that admit and improve.
    pub fn place_admitted(&mut self, now_ms: u64) -> Vec<Step> {
        if self.jobs.is_none() && self.master.is_none() {
            return self.placer.pass(now_ms);
        }
        self.jobs.iter_mut().for_each(|jobs| jobs.begin_pass(now_ms));
        let (mut steps, mut known) = (self.placer.pass(now_ms), 0);
        while known < steps.len() {
            let mut waits = false;
            for step in &steps[std::mem::replace(&mut known, steps.len())..] {
                if let Step::Evicted { task, .. } = *step
                    && !self.jobs.as_mut().is_some_and(|jobs| jobs.preempted(task))
                {
                    self.placer.submit(task, now_ms);
                    waits = self.master.is_none();
                }
            }
            steps.extend(waits.then(|| self.placer.pass(now_ms)).into_iter().flatten());
        }
        if let Some((jobs, planner)) = self.jobs.as_mut().zip(self.placer.planner()) {
            jobs.pass(planner, &mut steps);
        }
        steps
    }

    /// Returns the single tasks of the batch queue, and of kube-scheduler's, whose turn it was in the last pass, and that found no room.
    #[must_use]
    pub fn refused(&self) -> Vec<TaskId> {
        self.jobs.iter().flat_map(|jobs| jobs.refused()).chain(self.placer.refused()).collect()
    }

    /// Whether [`Session::rearrange`] may put a task on a row: nothing is reserved there, and its rack does not matter.
    #[must_use]
    pub fn leaves_open(&self, task: TaskId, row: usize) -> bool {
        self.job_queue().is_none_or(|jobs| jobs.leaves_open(task, row))
    }

    /// Gives tasks other places than the last pass did, or places although it found none.
    pub fn rearrange(&mut self, places: &[(TaskId, Placement)], now_ms: u64) {
        for &(task, _) in places {
            if self.snapshot().placement(task).is_some() {
                self.placer.remove(task);
            } else if self.job_queue().is_none_or(|jobs| jobs.ticket(task).is_none()) {
                self.placer.withdraw(task);
            }
        }
        for &(task, at) in places {
            self.placer.put(task, at.row, Some(at.gpu_devices), now_ms);
        }
        // A gang starts with the first of its tasks, so all have their places by then.
        for &(task, _) in places {
            self.jobs.iter_mut().for_each(|jobs| jobs.follow(self.placer.snapshot(), task));
            self.changed(task);
        }
    }
}
