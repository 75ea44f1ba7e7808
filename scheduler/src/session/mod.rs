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
use crate::stage::{Assignment, Event, Place, Planner, Preemption, Step};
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

    /// Adds the stages that the options of a run ask for, after the batch queue if there is to be one. This is unstable.
    pub fn add_stages(&mut self, additions: Additions) {
        self.stages.add(additions, self.placer.snapshot());
        self.jobs.iter_mut().for_each(|jobs| jobs.migrates = additions.migrates);
        if additions.takes_turns {
            if let Some(settings) = self.placer.kube_settings() {
                settings.take_turns();
            }
            self.jobs.iter_mut().for_each(|jobs| jobs.takes_turns = true);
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

    /// Makes a pass without the stages that admit and improve. This is unstable.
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

#[cfg(test)]
mod tests {
    use cell::spec::{CellBuilder, JobSpec, MachineSpec};
    use cell::{Cell, TaskId};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::own::Hooks;
    use crate::{Accounting, Policy, QueueOrder, Slot, Speed, pass_on};

    /// Something that happens between two passes.
    #[derive(Clone, Copy, Debug)]
    enum Change {
        /// A task that neither waits nor runs is submitted.
        Submit(usize),
        /// A task that runs ends, or one that waits gives up.
        End(usize),
        /// A machine opens or closes.
        Turn(usize),
        /// A running task is charged this many quarters of its limit.
        Reserve(usize, u64),
        Pass,
    }

    fn change() -> impl Strategy<Value = Change> {
        prop_oneof![
            4 => (0..100_usize).prop_map(Change::Submit),
            3 => (0..100_usize).prop_map(Change::End),
            1 => (0..100_usize).prop_map(Change::Turn),
            1 => (0..100_usize, 0..5_u64).prop_map(|(task, quarters)| Change::Reserve(task, quarters)),
            3 => Just(Change::Pass),
        ]
    }

    fn cell(machines: &[u32], jobs: &[(u16, u32, u32, bool, bool)]) -> Cell {
        let mut builder = CellBuilder::default();
        for (number, size) in machines.iter().enumerate() {
            let text = format!(r#"{{"name": "m{number}", "cpu": {size}, "ram": {size}}}"#);
            let machine: MachineSpec = serde_json::from_str(&text).unwrap();
            builder.add_machine(&machine).unwrap();
        }
        for (number, (priority, size, count, is_limited, is_spread)) in jobs.iter().enumerate() {
            let limited = if *is_limited { r#", "max_disrupted": 1"# } else { "" };
            let text = format!(
                r#"{{"name": "j{number}", "user": "u{}", "priority": {priority}, "count": {count},
                    "limit": {{"cpu": {size}, "ram": {size}}}, "different_machines": {is_spread}{limited}}}"#,
                number % 2
            );
            let job: JobSpec = serde_json::from_str(&text).unwrap();
            builder.add_job(&job).unwrap();
        }
        builder.finish()
    }

    #[test]
    fn a_gang_gets_all_its_places_or_none() {
        let check = |policy: &str| {
            // Room for two tasks of the first job, which has three, and then for the second job.
            let cell = cell(&[2, 2], &[(100, 2, 3, false, false), (100, 1, 2, false, false)]);
            let options = PassOptions {
                queue: QueueOrder::Fifo,
                policy: Policy::by_name(policy).unwrap(),
                seed: 1,
                speed: Speed::default(),
                pending_limit: None,
            };
            let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
            let mut session = Session::new(empty, &options);
            session.place_gangs();
            let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
            tasks.iter().for_each(|&task| session.submit(task, 0));
            let mut placed: Vec<TaskId> = Vec::new();
            for now_ms in [0, 1000] {
                placed.extend(session.pass(now_ms).into_iter().map(|step| match step {
                    Step::Placed { task, .. } => task,
                    Step::Evicted { .. } => panic!("a gang evicts nobody"),
                }));
                // The parts of the first gang are out of the way, and it no longer wants a place.
                tasks[..3].iter().filter(|_| now_ms == 0).for_each(|&task| session.withdraw(task));
            }
            assert_eq!(placed, tasks[3..], "{policy}");
        };
        check("best-fit");
        check("kube-default");
    }

    #[test]
    fn many_gangs_never_keep_room_from_each_other() {
        let check = |policy: &str| {
            let jobs: Vec<_> = (0..12).map(|job| (100, 1, 2 + job % 5, false, false)).collect();
            let cell = cell(&[3, 3, 2], &jobs);
            let options = PassOptions {
                queue: QueueOrder::RoundRobin,
                policy: Policy::by_name(policy).unwrap(),
                seed: 1,
                speed: Speed::default(),
                pending_limit: None,
            };
            let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
            let mut session = Session::new(empty, &options);
            session.place_gangs();
            let mut left: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
            left.iter().for_each(|&task| session.submit(task, 0));
            let mut now_ms = 0;
            while !left.is_empty() {
                let steps = session.pass(now_ms);
                assert!(!steps.is_empty(), "{policy}: {} tasks wait on an empty cell", left.len());
                for step in steps {
                    let Step::Placed { task, .. } = step else { panic!("a gang evicts nobody") };
                    session.remove(task);
                    left.retain(|&other| other != task);
                }
                now_ms += 1000;
            }
        };
        check("borg-hybrid");
        check("kube-default");
    }

    /// Hooks whose answers depend on the queue and on the cell, one for each bit of `which`.
    fn hooks(which: u8) -> Hooks {
        let mut hooks = Hooks::default();
        if which & 1 > 0 {
            hooks = hooks.order(|_, tasks| {
                let of_job = |task: &TaskId| tasks.iter().filter(|it| it.job == task.job).count();
                tasks.iter().map(|it| (of_job(it) + it.position as usize % 2) as f64).collect()
            });
        }
        if which & 2 > 0 {
            hooks = hooks.score(|cell, _, rows| rows.iter().map(|&it| cell.free(it)[0]).collect());
        }
        if which & 4 > 0 {
            hooks = hooks.victims(|_, by, tasks| {
                let is_spared = |it: &TaskId| (it.position + by.position).is_multiple_of(3);
                tasks.iter().map(|it| if is_spared(it) { f64::INFINITY } else { 1.0 }).collect()
            });
        }
        hooks
    }

    #[test]
    fn hooks_are_asked_only_when_a_task_may_start() {
        use std::sync::{Arc, Mutex};

        let asked = Arc::new(Mutex::new(Vec::new()));
        let (of_order, of_score) = (Arc::clone(&asked), Arc::clone(&asked));
        let hooks = Hooks::default()
            .order(move |_, tasks| {
                of_order.lock().unwrap().push(("order", tasks.len()));
                tasks.iter().map(|it| -f64::from(it.position)).collect()
            })
            .score(move |_, _, rows| {
                of_score.lock().unwrap().push(("score", rows.len()));
                vec![0.0; rows.len()]
            });
        // One large task fits, and one small one beside it.
        let cell = cell(&[4], &[(100, 3, 50, false, false), (200, 1, 1, false, false)]);
        let options = PassOptions {
            queue: QueueOrder::Fifo,
            policy: Policy::by_name("best-fit").unwrap().with_hooks("mine", hooks).unwrap(),
            seed: 1,
            speed: Speed::default(),
            pending_limit: None,
        };
        let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
        let mut session = Session::new(empty, &options);
        let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
        let check = |steps: Vec<Step>, placed: &[usize], expected: &[(&str, usize)]| {
            let placed = placed.iter().map(|&at| Step::Placed { task: tasks[at], row: 0 });
            assert_eq!(steps, Vec::from_iter(placed));
            assert_eq!(std::mem::take(&mut *asked.lock().unwrap()), expected);
        };
        tasks[1..].iter().for_each(|&task| session.submit(task, 0));
        check(session.pass(0), &[50, 49], &[("score", 1), ("order", 49), ("score", 1)]);
        session.submit(tasks[0], 0);
        session.remove(tasks[50]);
        check(session.pass(0), &[], &[]);
        session.remove(tasks[49]);
        check(session.pass(0), &[48], &[("order", 49), ("score", 1)]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn each_pass_decides_as_a_fresh_one(
            machines in prop::collection::vec(2..9_u32, 1..6),
            jobs in prop::collection::vec(
                (prop::sample::select(vec![0_u16, 100, 200]), 1..4_u32, 1..5_u32, prop::bool::weighted(0.1), any::<bool>()),
                1..8,
            ),
            changes in prop::collection::vec(change(), 1..60),
            policy in prop::sample::select(vec!["borg-hybrid", "best-fit", "e-pvm"]),
            accounting in prop::sample::select(vec![Accounting::Limits, Accounting::Recorded]),
            queue in prop::sample::select(vec![QueueOrder::RoundRobin, QueueOrder::Fifo]),
            which in prop::option::of(1..8_u8),
        ) {
            let cell = cell(&machines, &jobs);
            let with = |policy: Policy, which| policy.with_hooks("mine", hooks(which)).unwrap();
            let policy = which.into_iter().fold(Policy::by_name(policy).unwrap(), with);
            let options = PassOptions {
                queue,
                policy,
                seed: 7,
                speed: Speed::default(),
                pending_limit: None,
            };
            let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
            let empty = Snapshot::empty(&cell, &Slot::all(&cell), accounting);
            let mut session = Session::new(empty, &options);
            let mut waiting: Vec<TaskId> = Vec::new();
            for change in changes {
                match change {
                    Change::Submit(number) => {
                        let task = tasks[number % tasks.len()];
                        let is_new = session.snapshot().placement(task).is_none();
                        if is_new && !waiting.contains(&task) {
                            session.submit(task, 0);
                            waiting.push(task);
                        }
                    }
                    Change::End(number) => {
                        let task = tasks[number % tasks.len()];
                        if session.snapshot().placement(task).is_some() {
                            session.remove(task);
                        } else if let Some(at) = waiting.iter().position(|&other| other == task) {
                            session.withdraw(task);
                            waiting.remove(at);
                        }
                    }
                    Change::Turn(number) => {
                        let row = number % machines.len();
                        let is_open = session.snapshot().is_closed(row);
                        session.set_open(row, is_open, 0);
                    }
                    Change::Reserve(number, quarters) => {
                        let task = tasks[number % tasks.len()];
                        if session.snapshot().placement(task).is_some() {
                            let limit = cell.task(task).limit;
                            let (cpu, ram) = (limit.cpu.0 * quarters / 4, limit.ram.0 * quarters / 4);
                            session.reserve(task, MilliCpu(cpu), Bytes(ram));
                        }
                    }
                    Change::Pass => {
                        let plan = pass_on(session.snapshot().clone(), &waiting, &options);
                        let mut expected = Vec::new();
                        for assignment in &plan.assignments {
                            let by = assignment.task;
                            for &task in &assignment.victims {
                                expected.push(Step::Evicted { task, by });
                                waiting.push(task);
                            }
                            waiting.retain(|&other| other != by);
                            expected.push(Step::Placed { task: by, row: assignment.row });
                        }
                        prop_assert_eq!(session.pass(0), expected);
                        let placed = |&task: &TaskId| session.snapshot().placement(task);
                        prop_assert!(tasks.iter().map(placed).eq(
                            tasks.iter().map(|&task| plan.end.placement(task))
                        ));
                    }
                }
            }
        }
    }
}
