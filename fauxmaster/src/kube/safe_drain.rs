//! Which nodes of a plan a plain `kubectl drain` can free, when kube-scheduler places the replacements.
//!
//! A trial cordons the nodes, evicts their pods, and lets the model of the cluster's scheduler place the replacements in some
//! order. If a replacement stays pending, its node is given up and the trials begin again. That is evidence and no proof: an
//! order that fails may be too rare to be drawn. Each trial ends with the checks of `aftermath`.

use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use scheduler::state::rule_summary::{Coupling, PodFilters};
use scheduler::{Session, Snapshot};
use serde::Serialize;
use terminal::{counted, grouped};

use super::aftermath::{Aftermath, Need, ROUND_COUNT, Shortage};
use super::eviction::{Consent, movers};
use super::headroom::{Headroom, TRIALS_PER_SESSION};
use super::trial::{ClusterSchedulerArgs, lift, place_all, replace, trial_count};
use super::weak_spots::WeakSpots;
use super::{drain_commands, shown_name};
use crate::interrupt::is_interrupted;
use crate::workload::{Purpose, generator};

/// A failure in a random order shows that the drain is close to the limit, where each further failure takes many trials to
/// find. The first such failures therefore cost one more node for every so many planned ones. Our own choices.
const MARGIN_COUNT_MAX: usize = 3;
const NODES_PER_MARGIN_NODE: usize = 100;

/// The first trials sort the replacements, by CPU and by memory.
const SORTED_TRIAL_COUNT: usize = 2;

/// The options of commands that plan drains.
#[derive(clap::Args, Clone, Debug)]
pub struct DrainArgs {
    /// The policy of the trials.
    #[command(flatten)]
    pub scheduler: ClusterSchedulerArgs,
    /// The losses that the user accepts.
    #[command(flatten)]
    pub consent: Consent,
}

/// The part of a plan that holds without steering.
#[derive(Clone, Debug, Serialize)]
pub struct SafeDrain {
    /// The nodes, in the order of their drains.
    safe_to_drain: Vec<String>,
    drain_commands: Vec<String>,
    drain_script: String,
    /// The policy under which the drain was tried.
    cluster_scheduler: String,
    /// The number of orders in which all replacements found a node.
    trial_count: usize,
    headroom: Vec<Headroom>,
    /// The weak spots of all these trials.
    after_drain: WeakSpots,
    /// The plan's other nodes.
    needs_steering: Vec<SteeredNode>,
}

/// A node that failed a trial, or whose trials were interrupted.
#[derive(Clone, Debug, Default, Serialize)]
struct SteeredNode {
    node: String,
    /// A pod whose replacement stayed pending in a trial with this node.
    stranded_pod: Option<String>,
    /// Whether that pod is pending in the dump, so that the plan has no room for it either.
    was_pending: bool,
    /// A Deployment whose next rollout hung in such a trial.
    hanging_rollout: Option<String>,
    /// The node or zone after whose loss the pod stayed pending.
    after_loss_of: Option<String>,
}

impl SafeDrain {
    /// Finds the nodes among the `planned` ones whose drain held in every trial. The plan has checked that their pods may be evicted.
    #[must_use]
    pub fn of(aftermath: Aftermath<'_>, planned: &[String]) -> Self {
        let testbed = aftermath.testbed;
        let (cell, recorded) = (&testbed.cell, aftermath.recorded.clone());
        let row_of: BTreeMap<&String, usize> =
            cell.machines.iter().map(|machine| &machine.name).zip(0..).collect();
        let planned: Vec<usize> = planned.iter().map(|name| row_of[name]).collect();
        let start = aftermath.start.clone();
        let mut blocked = aftermath.unplaced.clone();
        blocked.retain(|&task| PodFilters(&start, task).coupling() != Coupling::None);
        let random = generator(testbed.seed, Purpose::Arrivals, 0);
        let mut trials = Trials { aftermath, start, blocked, random };
        let given_up = trials.nodes_to_give_up(&planned);
        let (safe, steered): (Vec<usize>, Vec<usize>) =
            planned.iter().partition(|row| !given_up.contains_key(row) && !is_interrupted());

        let name = |&row: &usize| cell.machines[row].name.clone();
        let describe = |row| {
            let node = SteeredNode { node: name(row), ..SteeredNode::default() };
            match given_up.get(row).cloned() {
                None => node,
                Some(Cause::Stranded(task)) => SteeredNode {
                    stranded_pod: Some(shown_name(cell, task)),
                    was_pending: recorded.placement(task).is_none(),
                    ..node
                },
                Some(Cause::Short(Shortage::Rollout { deployment })) => {
                    SteeredNode { hanging_rollout: Some(deployment), ..node }
                }
                Some(Cause::Short(Shortage::Headroom { pod, lost })) => {
                    SteeredNode { stranded_pod: Some(pod), after_loss_of: Some(lost), ..node }
                }
            }
        };
        let commands = drain_commands::plain(&recorded, &safe);
        Self {
            safe_to_drain: safe.iter().map(name).collect(),
            drain_commands: commands.commands,
            drain_script: commands.script,
            cluster_scheduler: testbed.options.policy.name().to_owned(),
            trial_count: trials.count_for(&safe),
            headroom: testbed.headroom.clone(),
            after_drain: if safe.is_empty() {
                WeakSpots::default()
            } else {
                trials.aftermath.weak_spots
            },
            needs_steering: steered.iter().map(describe).collect(),
        }
    }

    /// Returns the nodes that are safe to drain.
    #[must_use]
    pub fn nodes(&self) -> &[String] {
        &self.safe_to_drain
    }

    /// Describes the drain for a cluster of `node_count` nodes.
    #[must_use]
    pub fn text(&self, node_count: usize) -> String {
        let mut text = format!(
            "safe to drain: {} of {}",
            grouped(self.safe_to_drain.len()),
            counted(node_count, "node")
        );
        if self.trial_count > 0 {
            text += &format!(
                "; {} placed every evicted pod in all {} trials",
                self.cluster_scheduler, self.trial_count
            );
        }
        if !self.safe_to_drain.is_empty() {
            text += &format!("\n    {}", self.safe_to_drain.join(" "));
            text += &self.after_drain.assurances(&self.headroom);
        }
        text += &self.after_drain.text("may end", &self.headroom);
        let (for_pending, steered): (Vec<_>, Vec<_>) =
            self.needs_steering.iter().partition(|node| node.was_pending);
        for (nodes, heading) in [
            (steered, "could go only if pods were steered as in the plan below"),
            (for_pending, "in the plan below may be needed by pending pods"),
        ] {
            if !nodes.is_empty() {
                text += &format!("\n{} {heading}", counted(nodes.len(), "more node"));
            }
            for node in nodes {
                text += &format!("\n    {}: {}", node.node, node.reason(&self.cluster_scheduler));
            }
        }
        if !self.drain_script.is_empty() {
            text += "\n\nTo drain the safe nodes, paste this into a shell. It waits for each replacement, and uncordons the nodes if one is not ready in time:\n";
            text += &self.drain_script;
        }
        text
    }
}

impl SteeredNode {
    fn reason(&self, scheduler: &str) -> String {
        if let Some(deployment) = &self.hanging_rollout {
            return format!("{scheduler} may leave no room for the next rollout of {deployment}");
        }
        match (&self.stranded_pod, &self.after_loss_of) {
            (Some(pod), Some(lost)) => {
                format!("{scheduler} may leave {pod} pending after the loss of {lost}")
            }
            (Some(pod), None) if self.was_pending => format!("the pending pod {pod} may need it"),
            (Some(pod), None) => format!("{scheduler} may leave the replacement of {pod} pending"),
            (None, _) => "its trials were interrupted".to_owned(),
        }
    }
}

/// Why a node is given up.
#[derive(Clone)]
enum Cause {
    /// This pod's replacement stayed pending.
    Stranded(TaskId),
    Short(Shortage),
}

/// How a trial failed.
enum Failure {
    /// The replacements of these pods stayed pending.
    Stranded(Vec<TaskId>),
    /// All pods run, but the cluster lacks room for something else.
    Needs(Need),
}

struct Trials<'a> {
    /// Between trials, its session is in the state `start`.
    aftermath: Aftermath<'a>,
    start: Snapshot<'a>,
    /// Pending pods that fit nowhere now, but for which the eviction of another pod may change that.
    blocked: Vec<TaskId>,
    random: ChaCha8Rng,
}

impl Trials<'_> {
    /// Returns the rows without which the drain holds.
    fn nodes_to_give_up(&mut self, planned: &[usize]) -> BTreeMap<usize, Cause> {
        let mut given_up = BTreeMap::new();
        let without = |given_up: &BTreeMap<usize, Cause>| {
            Vec::from_iter(planned.iter().copied().filter(|row| !given_up.contains_key(row)))
        };
        let (margin, mut margin_count) = (planned.len() / NODES_PER_MARGIN_NODE, 0);
        while let Some((number, failure)) = self.first_failure(&without(&given_up)) {
            let stranded = match failure {
                Failure::Stranded(stranded) => stranded,
                Failure::Needs(Need { rows, shortage }) => {
                    given_up
                        .extend(rows.into_iter().map(|row| (row, Cause::Short(shortage.clone()))));
                    continue;
                }
            };
            // Each node that stays also makes room for the pods of others, so only a part of them is given up at once.
            let mut homes = BTreeSet::new();
            let mut blamed =
                Vec::from_iter(stranded.into_iter().filter(|&task| homes.insert(self.home(task))));
            blamed.truncate(blamed.len().div_ceil(4).max(1 + margin));
            given_up.extend(blamed.iter().map(|&task| (self.home(task), Cause::Stranded(task))));
            if number >= SORTED_TRIAL_COUNT && margin_count < MARGIN_COUNT_MAX {
                margin_count += 1;
                let last_rows = without(&given_up).into_iter().rev().take(margin);
                given_up.extend(last_rows.map(|row| (row, Cause::Stranded(blamed[0]))));
            }
        }

        given_up
    }

    fn home(&self, task: TaskId) -> usize {
        self.start.placement(task).expect("only running pods are evicted").row
    }

    fn count_for(&self, rows: &[usize]) -> usize {
        trial_count(rows.iter().map(|&row| movers(&self.start, row).len()).sum())
    }

    /// Tries to drain some nodes in many orders, and returns the first trial that fails, after its number.
    fn first_failure(&mut self, rows: &[usize]) -> Option<(usize, Failure)> {
        self.aftermath.enter(&self.start, rows);
        let waves = Vec::from_iter(rows.iter().map(|&row| movers(&self.start, row)));
        // Even empty nodes may be needed afterwards.
        let count = self.count_for(rows).max(ROUND_COUNT);
        (0..count).take_while(|_| !is_interrupted()).find_map(|number| {
            let testbed = self.aftermath.testbed;
            if !testbed.headroom.is_empty() && number.is_multiple_of(TRIALS_PER_SESSION) {
                let state = self.aftermath.session.snapshot().clone();
                self.aftermath.session = Session::new(state, &testbed.options);
            }
            Some((number, self.trial(rows, waves.clone(), number)?))
        })
    }

    /// Drains cordoned nodes once, checks the cluster, and undoes the drain. `waves` has the pods to evict from each node.
    fn trial(
        &mut self,
        rows: &[usize],
        mut waves: Vec<Vec<TaskId>>,
        number: usize,
    ) -> Option<Failure> {
        let all = waves.concat();
        // A slow controller may create a replacement while the next node is drained already.
        if number % 4 == 3 {
            waves = waves.chunks(2).map(<[_]>::concat).collect();
        }
        let (mut pending, mut intruders) = (Vec::new(), Vec::new());
        for mut wave in waves {
            wave.shuffle(&mut self.random);
            // Large pods fit worst when they come last.
            if number < SORTED_TRIAL_COUNT {
                wave.sort_by_cached_key(|&task| self.start.charged(task)[number]);
            }
            // For affinity and spread, it matters whether the node's other pods have gone when a replacement is placed.
            if number.is_multiple_of(3) {
                wave.iter().for_each(|&task| lift(&mut self.aftermath.session, task));
                intruders.extend(self.place_unblocked());
            }
            place_all(&mut self.aftermath.session, &mut wave);
            pending.extend(wave);
        }
        let failure = match pending.is_empty() {
            true => self.aftermath.check(rows, number).map(Failure::Needs),
            false => Some(Failure::Stranded(pending)),
        };

        all.iter().chain(&intruders).for_each(|&task| lift(&mut self.aftermath.session, task));
        for task in all {
            let home = self.start.placement(task).expect("only running pods are evicted");
            self.aftermath.session.put(task, home.row, Some(home.gpu_devices), 0);
        }
        failure
    }

    /// Lets blocked pods take the room that they now find, and returns those that did.
    fn place_unblocked(&mut self) -> Vec<TaskId> {
        let mut placed = Vec::new();
        let mut refused_jobs = BTreeSet::new();
        for task in self.blocked.clone() {
            if refused_jobs.contains(&task.job)
                || self.aftermath.session.snapshot().placement(task).is_some()
            {
                continue;
            }
            if replace(&mut self.aftermath.session, task) {
                placed.push(task);
            } else {
                refused_jobs.insert(task.job);
            }
        }
        placed
    }
}
