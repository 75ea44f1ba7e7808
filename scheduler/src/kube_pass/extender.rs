//! A custom score and the stage `Victims` as an extender of kube-scheduler's model.

use std::sync::Arc;

use cell::TaskId;

use crate::kube::cluster::{Cluster, NodeIndex};
use crate::kube::default_preemption::Candidate;
use crate::kube::scheduler::Extender;
use crate::random::mix;
use crate::score::columns::Machines;
use crate::score::judge::{Fitting, Judge, Scene, Wanted};
use crate::score::{Ask, HostView};
use crate::stage::{Costs, Victims};
use crate::state::snapshot::{Demand, Snapshot};

/// The stages that a policy has beside the model.
#[derive(Default)]
pub(crate) struct Extensions {
    /// With the columns that it sees, which are current for the machines that it is asked about.
    judge: Option<(Arc<dyn Judge>, Machines)>,
    victims: Option<Arc<dyn Victims>>,
    /// Tasks that wait because all their victims were spared.
    pub(super) spared_for: Vec<TaskId>,
}

impl Extensions {
    pub(crate) fn new(
        snapshot: &Snapshot<'_>,
        judge: Option<Arc<dyn Judge>>,
        victims: Option<Arc<dyn Victims>>,
    ) -> Self {
        Self {
            judge: judge.map(|it| (it, Machines::of(snapshot))),
            victims,
            spared_for: Vec::new(),
        }
    }
}

/// Those stages in the attempt to place one task.
pub(super) struct Attempt<'a> {
    pub stages: &'a mut Extensions,
    pub snapshot: &'a Snapshot<'a>,
    pub task_of: &'a [TaskId],
    pub task: TaskId,
}

pub(super) struct ScoredNode {
    pub node: NodeIndex,
    pub score: f64,
}

impl Attempt<'_> {
    /// Returns the custom score of each node, or else the total of the plugins' scores.
    pub(super) fn scored(
        &mut self,
        cluster: &Cluster,
        mut totals: Vec<(NodeIndex, i64)>,
    ) -> Vec<ScoredNode> {
        let (snapshot, id) = (self.snapshot, self.task);
        let Some((judge, machines)) = self.stages.judge.as_mut().filter(|_| !totals.is_empty())
        else {
            return totals
                .into_iter()
                .map(|(node, total)| ScoredNode { node, score: total as f64 })
                .collect();
        };
        totals.sort_unstable_by_key(|&(node, _)| cluster.source(node));
        let (nodes, base): (Vec<NodeIndex>, Vec<f64>) =
            totals.into_iter().map(|(node, total)| (node, total as f64)).unzip();
        let mut rows = Vec::with_capacity(nodes.len());
        for row in nodes.iter().map(|&node| cluster.source(node)) {
            let host = &snapshot.hosts[row];
            machines.set(row, &HostView::of(&snapshot.hosts, row), host.tasks.len());
            rows.push(u32::try_from(row).expect("fewer than 2^32 machines"));
        }
        let ask = Ask::of(&Demand { prod_limit: None, ..snapshot.demand(id) });
        let task = Wanted { id, job: snapshot.cell.job(id.job), task: snapshot.cell.task(id), ask };
        let fitting = Fitting { task_count: 1, rows: &|_| rows.clone() };
        let scene = Scene { machines, snapshot, fitting };
        let scores = if judge.reads_base() {
            judge.rescore(task, &rows, &base, scene)
        } else {
            judge.score(task, &rows, scene)
        };
        let scored = scores.expect("hooks end a run by a panic").into_iter().zip(nodes);
        scored.map(|(score, node)| ScoredNode { node, score }).collect()
    }
}

impl Extender for Attempt<'_> {
    fn scores(&self) -> bool {
        self.stages.judge.is_some()
    }

    fn choose(&mut self, cluster: &Cluster, totals: Vec<(NodeIndex, i64)>, draw: u64) -> NodeIndex {
        let scored = self.scored(cluster, totals).into_iter();
        let tie = |node: NodeIndex| mix(draw ^ node as u64);
        let best = scored.max_by(|a, b| {
            (a.score + 0.0).total_cmp(&(b.score + 0.0)).then(tie(a.node).cmp(&tie(b.node)))
        });
        best.expect("a node is feasible").node
    }

    fn narrows(&self) -> bool {
        self.stages.victims.is_some()
    }

    /// Keeps the candidates whose victims cost least, unless one of these is spared.
    fn narrow(&mut self, candidates: &[&Candidate]) -> Option<Vec<bool>> {
        let stage = self.stages.victims.as_deref()?;
        let tasks = |it: &&Candidate| it.victims.iter().map(|&pod| self.task_of[pod]).collect();
        let victims: Vec<Vec<TaskId>> = candidates.iter().map(tasks).collect();
        let all = victims.iter().flatten().copied();
        let costs = Costs::of(Some(stage), self.snapshot, self.task, all);
        let keys: Vec<f64> = victims.iter().map(|it| costs.sum(it)).collect();
        let least = Some(keys.iter().copied().reduce(f64::min)?).filter(|it| it.is_finite());
        self.stages.spared_for.extend(least.is_none().then_some(self.task));
        Some(keys.into_iter().map(|key| Some(key) == least).collect())
    }
}
