//! kube-scheduler as it runs beside a changing cluster, for [`crate::Session`].

use std::collections::BTreeSet;

use cell::TaskId;

use super::{Tried, World};
use crate::kube::cluster::{NodeIndex, PodState, TemplateIndex};
use crate::kube::profile::Profile;
use crate::kube::queue::Event;
use crate::pass::PassOptions;
use crate::session::Step;
use crate::state::snapshot::Snapshot;

/// A scheduler with its cluster and its queue.
pub(crate) struct Standing<'c> {
    world: World<'c>,
    /// Nodes that pods have left since the last pass, with the pods' templates. The queue hears of
    /// them together, because it would release the same pods for each of them.
    gone: BTreeSet<(NodeIndex, TemplateIndex)>,
}

impl<'c> Standing<'c> {
    pub(crate) fn new(
        profile: &Profile,
        snapshot: Snapshot<'c>,
        options: &PassOptions<'_>,
    ) -> Self {
        let mut world = World::new(profile, snapshot, options);
        world.is_standing = true;
        world.scheduler.stay();
        Self { world, gone: BTreeSet::new() }
    }

    pub(crate) fn keep_victims_out(&mut self) {
        self.world.requeues = false;
    }

    pub(crate) fn lift_pod_limit(&mut self) {
        self.world.scheduler.lift_pod_limit();
    }

    pub(crate) fn snapshot(&self) -> &Snapshot<'c> {
        &self.world.snapshot
    }

    pub(crate) fn submit(&mut self, task: TaskId, now_ms: u64) {
        self.world.enqueue(task, now_ms);
    }

    pub(crate) fn withdraw(&mut self, task: TaskId) {
        let pod = self.world.pod(task);
        self.world.scheduler.withdraw(pod);
        self.world.no_longer_waits(pod);
    }

    pub(crate) fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64) {
        self.world.put(task, row, devices);
        let template = self.world.pod(task);
        let template = self.world.scheduler.cluster().pod(template).template;
        self.world.scheduler.react(Event::PodBound, template, None, now_ms);
    }

    pub(crate) fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        let pod = self.world.pod(task);
        let &PodState { node, template, .. } = self.world.scheduler.cluster().pod(pod);
        self.gone.extend(node.map(|node| (node, template)));
        self.world.scheduler.cluster_mut().unbind(pod);
        self.world.snapshot.remove(task)
    }

    pub(crate) fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        self.world.set_open(row, is_open, now_ms);
    }

    pub(crate) fn wakes_at_ms(&self) -> Option<u64> {
        self.world.scheduler.queue().wakes_at_ms()
    }

    pub(crate) fn pass(&mut self, now_ms: u64) -> Vec<Step> {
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
    pub(crate) fn place_one(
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
