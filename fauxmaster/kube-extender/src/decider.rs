//! Answers kube-scheduler's calls, and in shadow mode compares each binding with the policy's choice.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use cell::TaskId;
use scheduler::advisor::Advisor;
use scheduler::stage::Advice;
use traces_kube::recording::mirror::News;

use crate::Options;
use crate::decision::{Decision, Outcome, Report};
use crate::model::Model;
use crate::status::{NOT_WATCHING, Status};
use crate::steering::Steering;
use crate::wire::{Offer, Question, Victims};

/// kube-scheduler looks for at least this many feasible nodes, even if it samples.
const SAMPLE_SIZE_MIN: usize = 100;

/// The answer to a call.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// The nodes that are left to kube-scheduler; `None` for all.
    pub kept: Option<Vec<String>>,
    /// `None` if there was nothing to decide, as for the pod of a DaemonSet.
    pub decision: Option<Decision>,
}

impl Verdict {
    pub(crate) fn without_choice(decision: Decision) -> Self {
        Self { kept: None, decision: Some(decision) }
    }
}

pub(crate) struct Decider {
    pub model: Model,
    options: Options,
    status: Arc<Status>,
    steering: Option<Steering>,
    /// In shadow mode, the nodes on which the policy would let each waiting pod preempt.
    preemption_nodes: BTreeMap<String, Vec<String>>,
    has_warned_of_sampling: bool,
}

impl Decider {
    pub(crate) fn new(advisor: Advisor, options: Options, status: Arc<Status>) -> Self {
        Self {
            model: Model::new(advisor),
            options,
            status,
            steering: None,
            preemption_nodes: BTreeMap::new(),
            has_warned_of_sampling: false,
        }
    }

    /// Is told that the mirror has the whole cluster.
    pub(crate) fn begin(&mut self) {
        self.model.renew_cell();
        if let Some(plan) = self.options.plan.take() {
            self.steering = Some(Steering::new(plan, &self.model, Arc::clone(&self.status)));
        }
    }

    /// Follows the changes of the mirror. Unless `is_watching`, they may be incomplete or out of order.
    pub(crate) fn follow_news(&mut self, is_watching: bool) {
        for news in self.model.mirror.take_news() {
            match news {
                News::Cluster => self.model.is_stale = true,
                News::Unreadable(problem) => {
                    self.status.report(Report::Problem(format!("left out {problem}")))
                }
                News::Pod(uid) => self.follow_pod(&uid, is_watching),
            }
        }
    }

    fn follow_pod(&mut self, uid: &str, is_watching: bool) {
        if self.model.is_waiting(uid)
            && let Some(pod) = self.model.pod(uid)
            && let Some(node) = pod.node.clone()
        {
            let path = pod.path.clone();
            if let Some(steering) = &mut self.steering {
                steering.follow_binding(&self.model, uid, &node);
            }
            if self.options.is_shadow {
                let decision = if is_watching {
                    self.compare(uid, &path, &node)
                } else {
                    Decision::because(&path, Outcome::Unsure, NOT_WATCHING)
                };
                self.status.decided(Decision { bound_node: Some(node), ..decision });
            }
        }
        self.model.follow_pod(uid);
        if !self.model.is_waiting(uid) {
            self.preemption_nodes.remove(uid);
        }
    }

    /// Compares the binding of a pod, which the model still has as waiting, with the policy's choice.
    fn compare(&mut self, uid: &str, path: &str, bound_node: &String) -> Decision {
        if let Some(nodes) =
            self.preemption_nodes.get(uid).filter(|nodes| !nodes.contains(bound_node))
        {
            return Decision {
                node: nodes.first().cloned(),
                ..Decision::new(path, Outcome::Differed)
            };
        }
        self.model.prepare(uid);
        let advice = match self.model.advise(uid, None) {
            Ok(advice) => advice,
            Err(panic) => return self.failure(path, &*panic),
        };
        let bound_score = self.model.row(bound_node).and_then(|row| advice.score_of(row));
        if bound_score.is_none() {
            return Decision::because(
                path,
                Outcome::Unsure,
                format!("in the extender's view, the pod does not fit on {bound_node}"),
            );
        }
        let choice = self.choice(path, &advice);
        Decision {
            outcome: if bound_score >= choice.score { Outcome::Agreed } else { Outcome::Differed },
            bound_score,
            ..choice
        }
    }

    pub(crate) fn knows_all_nodes(&self, question: &Question) -> bool {
        let Offer::Nodes(nodes) = &question.offer else { return true };
        nodes
            .iter()
            .all(|node| self.model.row(node).is_some() || self.model.mirror.has_seen_node(node))
    }

    pub(crate) fn decide(&mut self, question: &Question) -> Verdict {
        if self.model.pod(&question.uid).is_none() {
            return Verdict::without_choice(Decision::because(
                &question.path,
                Outcome::Unsure,
                "the pod is deleted or unreadable",
            ));
        }
        if !self.model.is_waiting(&question.uid) {
            return Verdict::default();
        }
        self.model.prepare(&question.uid);
        match &question.offer {
            Offer::Nodes(nodes) => self.choose_node(question, nodes),
            Offer::Preemptions(_) if !self.model.advisor.ranks_victims() => Verdict::default(),
            Offer::Preemptions(candidates) => self.choose_victims(question, candidates),
        }
    }

    /// Is told that kube-scheduler has got a verdict.
    pub(crate) fn commit(&mut self, question: &Question, verdict: Verdict) {
        let Some(decision) = verdict.decision else { return };
        if let Some(node) = &decision.node {
            self.model.assume(&question.uid, node);
        }
        self.status.decided(decision);
    }

    fn choose_node(
        &mut self,
        Question { uid, path, .. }: &Question,
        offered: &[String],
    ) -> Verdict {
        let mut narrowed = None;
        if let Some(steering) = &mut self.steering {
            if let Some(node) = steering.claim(&self.model, uid, offered) {
                let decision =
                    Decision { node: Some(node.clone()), ..Decision::new(path, Outcome::Steered) };
                return Verdict { kept: Some(vec![node]), decision: Some(decision) };
            }
            narrowed = steering.harmless_nodes(&self.model, uid, offered);
        }
        if self.options.policy.is_none() {
            return Verdict { kept: narrowed, decision: None };
        }

        let decision = match self.model.advise(uid, Some(narrowed.as_deref().unwrap_or(offered))) {
            Ok(advice) => {
                self.warn_of_sampling(offered.len(), advice.feasible_count);
                self.choice(path, &advice)
            }
            Err(panic) => self.failure(path, &*panic),
        };
        Verdict {
            kept: decision.node.clone().map(|node| vec![node]).or(narrowed),
            decision: Some(decision),
        }
    }

    fn choice(&self, path: &str, advice: &Advice) -> Decision {
        match advice.row {
            Some(row) => Decision {
                node: Some(self.model.node(row).to_owned()),
                score: advice.score_of(row),
                ..Decision::new(path, Outcome::Placed)
            },
            None => Decision::because(
                path,
                Outcome::Unsure,
                "in the extender's view, the pod fits on none of the offered nodes",
            ),
        }
    }

    fn warn_of_sampling(&mut self, offered_count: usize, feasible_count: usize) {
        if (SAMPLE_SIZE_MIN..feasible_count * 9 / 10).contains(&offered_count)
            && !std::mem::replace(&mut self.has_warned_of_sampling, true)
        {
            self.status.tell(format!(
                "kube-scheduler has offered {offered_count} of the {feasible_count} nodes on which a pod seems to fit: check that \
                 its configuration has `percentageOfNodesToScore: 100`"
            ));
        }
    }

    /// Keeps the nodes without spared victims that violate the fewest disruption budgets, and of these the cheapest.
    fn choose_victims(
        &mut self,
        Question { uid, path, .. }: &Question,
        candidates: &BTreeMap<String, Victims>,
    ) -> Verdict {
        let model = &mut self.model;
        let Some(task) = model.task(uid) else { return Verdict::default() };
        // A victim that has gone in the meantime costs nothing.
        let tasks_of = |victims: &Victims| {
            victims.pods.iter().filter_map(|pod| model.task(&pod.uid)).collect()
        };
        let sets: Vec<Vec<TaskId>> = candidates.values().map(tasks_of).collect();
        let costs = match model.advisor.costs(model.cell.cell(), task, &sets) {
            Ok(costs) => costs,
            Err(panic) => return Verdict::without_choice(self.failure(path, &*panic)),
        };

        let mut nodes_by_harm: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for ((node, victims), cost) in
            candidates.iter().zip(costs).filter(|(_, cost)| cost.is_finite())
        {
            // No cost is negative, so costs are in the order of their bits.
            nodes_by_harm
                .entry((victims.budget_violation_count, cost.to_bits()))
                .or_default()
                .push(node.clone());
        }
        let kept = nodes_by_harm.into_values().next().unwrap_or_default();
        if self.options.is_shadow {
            self.preemption_nodes.insert(uid.clone(), kept);
            return Verdict::default();
        }
        let decision = if kept.is_empty() {
            Decision::because(path, Outcome::Spared, "the policy spares a victim on every node")
        } else {
            Decision::new(path, Outcome::Preempted)
        };
        Verdict { kept: Some(kept), decision: Some(decision) }
    }

    fn failure(&self, path: &str, panic: &(dyn Any + Send)) -> Decision {
        let foreign = self.options.take_failure.as_ref().and_then(|take| take());
        let message = foreign
            .as_ref()
            .or(panic.downcast_ref())
            .map(String::as_str)
            .or(panic.downcast_ref().copied());
        Decision::because(
            path,
            Outcome::Failed,
            format!("the policy has failed: {}", message.unwrap_or("it panicked")),
        )
    }
}
