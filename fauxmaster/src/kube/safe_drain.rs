//! Which nodes of a plan a plain `kubectl drain` can free, when kube-scheduler places the replacements.
//!
//! A trial cordons the nodes, evicts their pods, and lets the model of the cluster's scheduler place the replacements in some
//! order. If a replacement stays pending, its node is given up and the trials begin again. That is evidence and no proof: an
//! order that fails may be too rare to be drawn.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, TaskId};
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use scheduler::internal::{Coupling, PodFilters};
use scheduler::{Accounting, Policy, Session, Slot, Snapshot};
use serde::Serialize;
use terminal::{counted, grouped};

use super::eviction::{Consent, movers};
use super::move_limits::for_draining;
use super::trial::{ClusterSchedulerArgs, lift, place_all, replace, trial_count};
use super::{drain_commands, shown_name};
use crate::PackOptions;
use crate::internal::interrupt::is_interrupted;
use crate::workload::{Purpose, generator, waiting};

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
    /// The policy under which the drain was tried.
    cluster_scheduler: String,
    /// The number of orders in which all replacements found a node.
    trial_count: usize,
    /// The plan's other nodes.
    needs_steering: Vec<SteeredNode>,
}

#[derive(Clone, Debug, Serialize)]
struct SteeredNode {
    node: String,
    /// A pod whose replacement stayed pending in a trial with this node; `None` if the trials were interrupted.
    stranded_pod: Option<String>,
    /// Whether that pod is pending in the dump, so that the plan has no room for it either.
    was_pending: bool,
}

impl SafeDrain {
    /// Finds the nodes among the `planned` ones whose drain held in every trial. The plan has checked that their pods may be evicted.
    #[must_use]
    pub fn of(cell: &Cell, planned: &[String], scheduler: &Policy, seed: u64) -> Self {
        let cell = &for_draining(cell);
        let start = Snapshot::recorded(cell, &Slot::all(cell), Accounting::Limits);
        let row_of: BTreeMap<&String, usize> =
            cell.machines.iter().map(|machine| &machine.name).zip(0..).collect();
        let planned: Vec<usize> = planned.iter().map(|name| row_of[name]).collect();
        let options = PackOptions::new(scheduler.clone(), seed).pass(seed);
        // Pending pods that fit now will soon run, and then need a node like all others.
        let mut session = Session::new(start.clone(), &options);
        let mut blocked = waiting(&start);
        for placed in session.plan(&blocked) {
            session.put(placed.task, placed.row, Some(placed.gpu_devices), 0);
        }
        let settled = session.snapshot().clone();
        blocked.retain(|&task| {
            settled.placement(task).is_none()
                && PodFilters(&settled, task).coupling() != Coupling::None
        });
        let mut trials = Trials {
            session,
            start: settled,
            blocked,
            random: generator(seed, Purpose::Arrivals, 0),
        };
        let given_up = trials.nodes_to_give_up(&planned);
        let (safe, steered): (Vec<usize>, Vec<usize>) =
            planned.iter().partition(|row| !given_up.contains_key(row) && !is_interrupted());

        let name = |&row: &usize| cell.machines[row].name.clone();
        let describe = |row| SteeredNode {
            node: name(row),
            stranded_pod: given_up.get(row).map(|&task| shown_name(cell, task)),
            was_pending: given_up.get(row).is_some_and(|&task| start.placement(task).is_none()),
        };
        Self {
            safe_to_drain: safe.iter().map(name).collect(),
            drain_commands: drain_commands::plain(&start, &safe),
            cluster_scheduler: scheduler.name().to_owned(),
            trial_count: trials.count_for(&safe),
            needs_steering: steered.iter().map(describe).collect(),
        }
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
        text.extend(self.drain_commands.iter().flat_map(|command| ["\n    ", command]));
        let (for_pending, steered): (Vec<_>, Vec<_>) =
            self.needs_steering.iter().partition(|node| node.was_pending);
        for (nodes, heading) in [
            (steered, "could go only if pods were steered as in the plan below"),
            (for_pending, "in the plan below may be needed by pending pods"),
        ] {
            if !nodes.is_empty() {
                text += &format!("\n{} {heading}", counted(nodes.len(), "more node"));
            }
            for SteeredNode { node, stranded_pod, was_pending } in nodes {
                text += &match stranded_pod {
                    Some(pod) if *was_pending => {
                        format!("\n    {node}: the pending pod {pod} may need it")
                    }
                    Some(pod) => format!(
                        "\n    {node}: {} may leave the replacement of {pod} pending",
                        self.cluster_scheduler
                    ),
                    None => format!("\n    {node}: its trials were interrupted"),
                };
            }
        }
        text
    }
}

struct Failure {
    /// The number of the trial, from 0.
    number: usize,
    stranded: Vec<TaskId>,
}

struct Trials<'a> {
    /// Between trials, this is in the state `start`.
    session: Session<'a, 'a>,
    start: Snapshot<'a>,
    /// Pending pods that fit nowhere now, but for which the eviction of another pod may change that.
    blocked: Vec<TaskId>,
    random: ChaCha8Rng,
}

impl Trials<'_> {
    /// Returns the rows without which the drain holds, each with a pod that was stranded.
    fn nodes_to_give_up(&mut self, planned: &[usize]) -> BTreeMap<usize, TaskId> {
        let mut given_up = BTreeMap::new();
        let without = |given_up: &BTreeMap<usize, TaskId>| {
            Vec::from_iter(planned.iter().copied().filter(|row| !given_up.contains_key(row)))
        };
        let (margin, mut margin_count) = (planned.len() / NODES_PER_MARGIN_NODE, 0);
        while let Some(Failure { number, stranded }) = self.first_failure(&without(&given_up)) {
            // Each node that stays also makes room for the pods of others, so only a part of them is given up at once.
            let mut homes = BTreeSet::new();
            let mut blamed =
                Vec::from_iter(stranded.into_iter().filter(|&task| homes.insert(self.home(task))));
            blamed.truncate(blamed.len().div_ceil(4).max(1 + margin));
            given_up.extend(blamed.iter().map(|&task| (self.home(task), task)));
            if number >= SORTED_TRIAL_COUNT && margin_count < MARGIN_COUNT_MAX {
                margin_count += 1;
                let last_rows = without(&given_up).into_iter().rev().take(margin);
                given_up.extend(last_rows.map(|row| (row, blamed[0])));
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

    /// Tries to drain some nodes in many orders, and returns the first trial that strands pods.
    fn first_failure(&mut self, rows: &[usize]) -> Option<Failure> {
        rows.iter().for_each(|&row| self.session.set_open(row, false, 0));
        let numbers = (0..self.count_for(rows)).take_while(|_| !is_interrupted());
        let failure = numbers
            .map(|number| Failure { number, stranded: self.trial(rows, number) })
            .find(|trial| !trial.stranded.is_empty());
        rows.iter().for_each(|&row| self.session.set_open(row, true, 0));
        failure
    }

    /// Drains cordoned nodes once, undoes that, and returns the pods whose replacements found no node.
    fn trial(&mut self, rows: &[usize], number: usize) -> Vec<TaskId> {
        let mut waves = Vec::from_iter(rows.iter().map(|&row| movers(&self.start, row)));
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
                wave.iter().for_each(|&task| lift(&mut self.session, task));
                intruders.extend(self.place_unblocked());
            }
            place_all(&mut self.session, &mut wave);
            pending.extend(wave);
        }

        all.iter().chain(&intruders).for_each(|&task| lift(&mut self.session, task));
        for task in all {
            let home = self.start.placement(task).expect("only running pods are evicted");
            self.session.put(task, home.row, Some(home.gpu_devices), 0);
        }
        pending
    }

    /// Lets blocked pods take the room that they now find, and returns those that did.
    fn place_unblocked(&mut self) -> Vec<TaskId> {
        let mut placed = Vec::new();
        let mut refused_jobs = BTreeSet::new();
        for task in self.blocked.clone() {
            if refused_jobs.contains(&task.job) || self.session.snapshot().placement(task).is_some()
            {
                continue;
            }
            if replace(&mut self.session, task) {
                placed.push(task);
            } else {
                refused_jobs.insert(task.job);
            }
        }
        placed
    }
}
