//! kube-scheduler as it runs beside a changing cluster, for [`crate::Session`].

use cell::TaskId;

use super::saved::Gone;
use super::{Model, Tried, World};
use crate::kube::cluster::PodState;
use crate::kube::queue::Event;
use crate::stage::{Place, Plan, Renamed, SavedPlace, Settings, Step};
use crate::state::snapshot::Snapshot;

/// A scheduler with its cluster and its queue.
pub(crate) struct Standing<'a, 'c> {
    options: Settings<'a>,
    world: World<'c>,
    /// Nodes that pods have left since the last pass, with the pods' templates. The queue hears of
    /// them together, because it would release the same pods for each of them.
    gone: Gone,
}

impl<'a, 'c> Standing<'a, 'c> {
    pub(crate) fn new(model: Model<'_>, snapshot: Snapshot<'c>, options: Settings<'a>) -> Self {
        let world = World::new(model, snapshot, options.seed, options.speed);
        Self { options, world, gone: Gone::new() }
    }
}

impl<'c> Place<'c> for Standing<'_, 'c> {
    fn run(self: Box<Self>, tasks: &[TaskId]) -> Plan<'c> {
        super::run(self.world, tasks, &self.options)
    }

    fn stay(&mut self) {
        self.world.is_standing = true;
        self.world.scheduler.stay();
    }

    fn keep_victims_out(&mut self) -> bool {
        self.world.requeues = false;
        true
    }

    fn lift_pod_limit(&mut self) {
        self.world.scheduler.lift_pod_limit();
    }

    fn snapshot(&self) -> &Snapshot<'c> {
        &self.world.snapshot
    }

    fn submit(&mut self, task: TaskId, now_ms: u64) {
        self.world.enqueue(task, now_ms);
    }

    fn withdraw(&mut self, task: TaskId) {
        let pod = self.world.pod(task);
        self.world.scheduler.withdraw(pod);
        self.world.no_longer_waits(pod);
    }

    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64) {
        self.world.put(task, row, devices);
        let template = self.world.pod(task);
        let template = self.world.scheduler.cluster().pod(template).template;
        self.world.scheduler.react(Event::PodBound, template, None, now_ms);
    }

    fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        let pod = self.world.pod(task);
        let &PodState { node, template, .. } = self.world.scheduler.cluster().pod(pod);
        self.gone.extend(node.map(|node| (node, template)));
        self.world.scheduler.cluster_mut().unbind(pod);
        self.world.snapshot.remove(task)
    }

    fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        self.world.set_open(row, is_open, now_ms);
    }

    fn save(&self) -> SavedPlace {
        let (start, decision_count) = self.world.scheduler.position();
        let kube = self.world.save(&self.gone);
        let waiting = kube.queue.iter().map(|it| kube.tasks[it.pod]).collect();
        SavedPlace { waiting, start, decision_count, pass: None, kube: Some(kube) }
    }

    fn prepare(&mut self, saved: &SavedPlace, renamed: Renamed<'_>) {
        saved.kube.iter().for_each(|kube| drop(self.world.pods_of(kube, renamed)));
    }

    fn restore(&mut self, saved: SavedPlace, renamed: Renamed<'_>, now_ms: u64) {
        self.world.scheduler.set_position((saved.start, saved.decision_count));
        match saved.kube {
            Some(kube) => self.gone = self.world.restore(kube, renamed),
            None => {
                saved.waiting.into_iter().filter_map(renamed).for_each(|it| self.submit(it, now_ms))
            }
        }
    }

    /// The queue hears of a running pod that was resized as of one that has left.
    fn resized(&mut self, task: TaskId, now_ms: u64) {
        let pod = self.world.pod(task);
        let &PodState { node, template, .. } = self.world.scheduler.cluster().pod(pod);
        self.gone.extend(node.map(|node| (node, template)));
        self.world.scheduler.release(pod, now_ms);
    }

    fn wakes_at_ms(&self) -> Option<u64> {
        self.world.scheduler.queue().wakes_at_ms()
    }

    fn pass(&mut self, now_ms: u64) -> Vec<Step> {
        for (node, template) in std::mem::take(&mut self.gone) {
            self.world.scheduler.react(Event::PodDeleted, template, Some(node), now_ms);
        }
        let mut steps = Vec::new();
        while let Some(pod) = self.world.scheduler.pop(now_ms) {
            let by = self.world.task_of[pod];
            match self.world.try_to_place(pod, now_ms) {
                Tried::Placed(row) => steps.push(Step::Placed { task: by, row }),
                Tried::Preempted(victims) => {
                    steps.extend(victims.into_iter().map(|task| Step::Evicted { task, by }));
                }
                Tried::Rejected => {}
            }
        }
        steps
    }

    /// Places one pod past kube-scheduler's queue, as the coscheduling plugin and Kueue do, and returns its row.
    fn place_one(
        &mut self,
        task: TaskId,
        preempts: bool,
        now_ms: u64,
        victims: &mut Vec<TaskId>,
    ) -> Option<usize> {
        let (world, mut preempts) = (&mut self.world, preempts);
        let pod = world.pod(task);
        loop {
            let outcome = match std::mem::take(&mut preempts) {
                true => world.scheduler.attempt(pod),
                false => world.scheduler.attempt_without_victims(pod),
            };
            match world.carry_out(pod, outcome, now_ms) {
                Tried::Placed(row) => return Some(row),
                Tried::Preempted(tasks) => victims.extend(tasks),
                Tried::Rejected => return None,
            }
        }
    }
}
