//! kube-scheduler as it runs beside a changing cluster, for [`crate::Session`].

use std::collections::BTreeMap;

use cell::TaskId;

use super::extender::{Attempt, Extensions, ScoredNode};
use super::saved::Gone;
use super::{Model, Tried, World};
use crate::kube::cluster::{PodIndex, PodState};
use crate::kube::queue::Event;
use crate::random::mix;
use crate::speed::Speed;
use crate::stage::{
    Advice, Advising, Assignment, Filters, KubeSettings, Place, Plan, Planner, Queue, QueueOrder,
    RecordedCluster, Renamed, Rota, SavedPlace, ScoredRow, Settings, Step, Turns,
};
use crate::state::snapshot::{Placement, Snapshot};

/// A scheduler with its cluster and its queue.
pub(crate) struct Standing<'a, 'c> {
    options: Settings<'a>,
    world: World<'c>,
    /// Nodes that pods have left since the last pass, with the pods' templates. The queue hears of
    /// them together, because it would release the same pods for each of them.
    gone: Gone,
    /// The order of the pods that are ready, if it is not that of `PrioritySort`.
    sorts: Option<QueueOrder>,
    /// The tasks for which the last pass found neither room nor victims.
    refused: Vec<TaskId>,
    /// Under the master's rules, the turn of each task.
    turns: BTreeMap<TaskId, u64>,
    /// `None` unless users take turns from one pass to the next.
    rota: Option<Rota>,
}

impl<'a, 'c> Standing<'a, 'c> {
    pub(crate) fn new(
        model: Model<'_>,
        snapshot: Snapshot<'c>,
        options: Settings<'a>,
        extensions: Extensions,
    ) -> Self {
        let world =
            World { extensions, ..World::new(model, snapshot, options.seed, options.speed) };
        Self {
            options,
            world,
            gone: Gone::new(),
            sorts: None,
            refused: Vec::new(),
            turns: BTreeMap::new(),
            rota: None,
        }
    }

    /// Orders the pods as a `QueueSort` plugin would. It has to see all that an event may help.
    fn sort_by(&mut self, order: QueueOrder) {
        self.sorts = Some(order);
        self.world.scheduler.release_together(self.options.is_by_submission);
    }

    fn try_to_place(&mut self, pod: PodIndex, now_ms: u64, steps: &mut Vec<Step>) {
        let by = self.world.task_of[pod];
        match self.world.try_to_place(pod, now_ms) {
            Tried::Placed(row) => {
                if let Some(rota) = &mut self.rota {
                    rota.serve(self.world.snapshot.cell.job(by.job));
                }
                steps.push(Step::Placed { task: by, row });
            }
            Tried::Preempted(victims) => {
                steps.extend(victims.into_iter().map(|task| Step::Evicted { task, by }));
                // A nomination protects only its node. A victim that moved to another node of the zone while the pod backs off
                // would be preempted again and again in this instant.
                if self.world.snapshot.cell.kube_recording().is_some() {
                    self.world.scheduler.take_out(pod);
                    self.try_to_place(pod, now_ms, steps);
                }
            }
            Tried::Rejected => self.refused.push(by),
        }
    }
}

impl<'c> Place<'c> for Standing<'_, 'c> {
    fn run(self: Box<Self>, tasks: &[TaskId]) -> Plan<'c> {
        super::run(self.world, tasks, &self.options)
    }

    fn refused(&self) -> Vec<TaskId> {
        let mut tasks = self.refused.clone();
        tasks.retain(|&task| self.world.snapshot.placement(task).is_none());
        tasks.sort_unstable();
        tasks.dedup();
        tasks
    }

    fn keep_victims_out(&mut self) -> bool {
        self.world.requeues = false;
        true
    }

    fn filters(&self) -> &dyn Filters {
        &self.world
    }

    fn remember_turns(&mut self) {
        self.rota = (self.options.queue == QueueOrder::RoundRobin).then(Rota::default);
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
        self.world.unbind(task)
    }

    fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        self.world.set_open(row, is_open, now_ms);
    }

    fn save(&self) -> SavedPlace {
        let (start, decision_count) = self.world.scheduler.position();
        let kube = self.world.save(&self.gone);
        let waiting: Vec<TaskId> = kube.queue.iter().map(|it| kube.tasks[it.pod]).collect();
        let turns = waiting.iter().filter_map(|it| Some((*it, *self.turns.get(it)?))).collect();
        let (kube, rota) = (Some(kube), self.rota.clone());
        SavedPlace { waiting, turns, start, decision_count, pass: None, kube, rota }
    }

    fn restore(&mut self, saved: SavedPlace, renamed: Renamed<'_>, now_ms: u64) {
        self.world.scheduler.set_position((saved.start, saved.decision_count));
        self.turns = saved.turns.iter().filter_map(|it| Some((renamed(it.0)?, it.1))).collect();
        if let Some((rota, saved)) = self.rota.as_mut().zip(saved.rota) {
            *rota = saved;
        }
        match saved.kube {
            Some(kube) => self.gone = self.world.restore(kube, renamed),
            None => {
                saved.waiting.into_iter().filter_map(renamed).for_each(|it| self.submit(it, now_ms))
            }
        }
    }

    fn wakes_at_ms(&self) -> Option<u64> {
        self.world.scheduler.queue().wakes_at_ms()
    }

    fn pass(&mut self, now_ms: u64) -> Vec<Step> {
        for (node, template) in std::mem::take(&mut self.gone) {
            self.world.scheduler.react(Event::PodDeleted, template, Some(node), now_ms);
        }
        let mut steps = Vec::new();
        self.refused.clear();
        while let Some(pod) = self.world.scheduler.pop(now_ms) {
            let Some(order) = self.sorts else {
                self.try_to_place(pod, now_ms, &mut steps);
                continue;
            };
            let World { scheduler, task_of, snapshot, .. } = &mut self.world;
            let mut ready: Vec<PodIndex> =
                std::iter::successors(Some(pod), |_| scheduler.pop(now_ms)).collect();
            if self.options.is_by_submission {
                ready.sort_unstable_by_key(|&pod| {
                    (self.turns.get(&task_of[pod]), scheduler.queue().turn(pod))
                });
            }
            let mut tasks: Vec<TaskId> = ready.into_iter().map(|pod| task_of[pod]).collect();
            if let Some(rota) = self.rota.as_ref().filter(|_| order == QueueOrder::RoundRobin) {
                rota.sort(snapshot.cell, &mut tasks);
            }
            let mut queue = Queue::new(snapshot.cell, &tasks, order);
            while let Some(task) = queue.next(self.options.order.as_deref(), &self.world.snapshot) {
                let pod = self.world.pod(task);
                self.try_to_place(pod, now_ms, &mut steps);
                // The room that a preemption has made is for the preemptor, before the next pod has its turn.
                let is_nominated = self.world.scheduler.cluster().pod(pod).nominated.is_some();
                if self.options.is_by_submission && is_nominated {
                    self.world.scheduler.take_out(pod);
                    self.try_to_place(pod, now_ms, &mut steps);
                }
            }
        }
        // No event says when a hook stops sparing a victim, so these pods try again after their back-off.
        for task in std::mem::take(&mut self.world.extensions.spared_for) {
            let pod = self.world.pod(task);
            self.world.scheduler.release(pod, now_ms);
        }
        steps
    }

    fn planner(&mut self) -> Option<&mut dyn Planner<'c>> {
        Some(self)
    }

    fn advising(&mut self) -> Option<&mut dyn Advising> {
        Some(self)
    }

    fn turns(&mut self) -> Option<&mut dyn Turns> {
        Some(self)
    }

    fn recorded_cluster(&mut self) -> Option<&mut dyn RecordedCluster> {
        Some(self)
    }

    fn kube_settings(&mut self) -> Option<&mut dyn KubeSettings> {
        Some(self)
    }
}

impl<'c> Planner<'c> for Standing<'_, 'c> {
    fn plan(&mut self, tasks: &[TaskId]) -> Vec<Assignment> {
        let order = self.sorts.unwrap_or(QueueOrder::Fifo);
        let (mut queue, mut plan) = (Queue::new(self.snapshot().cell, tasks, order), Vec::new());
        while let Some(task) = queue.next(self.options.order.as_deref(), &self.world.snapshot) {
            let row = self.place_one(task, false, 0, &mut Vec::new());
            plan.extend(row.map(|row| self.world.assignment(task, row, Vec::new())));
        }
        plan.iter().rev().for_each(|it| drop(self.world.unbind(it.task)));
        plan
    }

    fn admits(&mut self, task: TaskId, Placement { row, gpu_devices }: Placement) -> bool {
        let (pod, snapshot) = (self.world.pod(task), &self.world.snapshot);
        snapshot.gpus(row).fits_on(gpu_devices, snapshot.demand(task).gpu)
            && self.world.scheduler.fits(pod, self.world.node(row))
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
            let outcome = world.attempt(pod, std::mem::take(&mut preempts));
            match world.carry_out(pod, outcome, now_ms) {
                Tried::Placed(row) => return Some(row),
                Tried::Preempted(tasks) => victims.extend(tasks),
                Tried::Rejected => {
                    world.extensions.spared_for.clear();
                    return None;
                }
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

    fn speed(&self) -> Speed {
        self.options.speed
    }
}

impl Advising for Standing<'_, '_> {
    fn advise(&mut self, task: TaskId, is_offered: &[bool]) -> Advice {
        let pod = self.world.pod(task);
        let World { scheduler, extensions: stages, snapshot, task_of, .. } = &mut self.world;
        let mut totals = scheduler.totals(pod);
        let feasible_count = totals.len();
        let cluster = scheduler.cluster();
        totals.retain(|&(node, _)| is_offered[cluster.source(node)]);

        let scored = Attempt { stages, snapshot, task_of, task }.scored(cluster, totals);
        let scores = scored
            .into_iter()
            .map(|ScoredNode { node, score }| ScoredRow { row: cluster.source(node), score });
        let (_, decision_count) = scheduler.position();
        let draw = mix(mix(self.options.seed) ^ decision_count);
        Advice::of(scores.collect(), feasible_count, |row| mix(draw ^ row as u64))
    }
}

impl Turns for Standing<'_, '_> {
    fn follow_master(&mut self) {
        (self.world.requeues, self.options.is_by_submission) = (false, true);
        self.sort_by(self.options.queue);
    }

    fn submit_in_turn(&mut self, task: TaskId, turn: u64, now_ms: u64) {
        self.turns.insert(task, turn);
        self.submit(task, now_ms);
    }
}

impl RecordedCluster for Standing<'_, '_> {
    fn set_present(&mut self, row: usize, is_present: bool, now_ms: u64) {
        self.world.snapshot.set_present(row, is_present);
        self.world.scheduler.set_present(self.world.node(row), is_present, now_ms);
    }

    fn set_disruptions_allowed(&mut self, allowed: Vec<i64>) {
        self.world.snapshot.set_disruptions_allowed(allowed);
    }
}

impl KubeSettings for Standing<'_, '_> {
    fn stay(&mut self) {
        self.world.is_standing = true;
        self.world.scheduler.stay();
        if self.options.order.is_some() || self.options.is_by_submission {
            self.sort_by(QueueOrder::Fifo);
        }
    }

    fn take_turns(&mut self) {
        self.sort_by(QueueOrder::RoundRobin);
    }

    fn lift_pod_limit(&mut self) {
        self.world.scheduler.lift_pod_limit();
    }

    fn prepare(&mut self, saved: &SavedPlace, renamed: Renamed<'_>) {
        saved.kube.iter().for_each(|kube| drop(self.world.pods_of(kube, renamed)));
    }
}
