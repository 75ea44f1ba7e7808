//! Takes those nodes of a Kubernetes cluster out of a plan that the next rollouts of its Deployments need.

use std::collections::BTreeMap;

use cell::Cell;
use fauxmaster::kube::aftermath::{Aftermath, Need, Testbed};
use fauxmaster::kube::trial::ClusterSchedulerArgs;
use optimizer_search::repack::board::Board;
use optimizer_search::repack::empty::{self, Group, candidates, replay};
use optimizer_search::repack::{Goal, Scope, blocked};

use super::{RepackOptions, Start};

/// Returns the testbed for plans that can be carried out as a drain, and `None` for all others.
pub(super) fn testbed(cell: &Cell, options: &RepackOptions) -> anyhow::Result<Option<Testbed>> {
    if cell.kube.is_none() || options.goal != Goal::Machines || options.start != Start::Recorded {
        return Ok(None);
    }
    let scheduler = ClusterSchedulerArgs::default().policy(cell, &options.pack.policy)?;
    Ok(Some(Testbed::new(cell, &scheduler, &[], options.pack.seed)))
}

pub(super) struct Sparing<'t> {
    aftermath: Option<Aftermath<'t>>,
    /// The rows that the user asked to empty.
    asked: Vec<usize>,
    /// The rows that the chosen plan does not empty after all, each with the reason.
    pub spared: BTreeMap<usize, String>,
}

pub(super) struct Chosen {
    pub groups: Vec<Group>,
    /// The number of machines that greedy's plan frees.
    pub greedy_count: usize,
}

impl<'t> Sparing<'t> {
    pub(super) fn new(testbed: Option<&'t Testbed>, scope: &Scope) -> Self {
        let asked = scope.only.iter().copied().collect();
        Self { aftermath: testbed.map(Aftermath::new), asked, spared: BTreeMap::new() }
    }

    /// Spares the needed nodes in both plans, and leaves the board with the better one. The board begins with `searched`.
    pub(super) fn choose(
        &mut self,
        board: &mut Board<'_>,
        greedy: Vec<Group>,
        searched: Vec<Group>,
    ) -> Chosen {
        if self.aftermath.is_none() {
            return Chosen { groups: searched, greedy_count: greedy.len() };
        }
        let greedy = self.spare(board, &greedy);
        let spared_by_greedy = std::mem::take(&mut self.spared);
        let mut groups = self.spare(board, &searched);
        if groups.len() < greedy.len() {
            groups = replay(board, &greedy, &[]);
            self.spared = spared_by_greedy;
        }
        Chosen { groups, greedy_count: greedy.len() }
    }

    fn spare(&mut self, board: &mut Board<'_>, plan: &[Group]) -> Vec<Group> {
        let mut groups = replay(board, plan, &[]);
        while let Some(Need { rows, shortage }) = self.check(board, &groups) {
            let back = (0..groups.len()).filter(|&position| rows.contains(&groups[position].row));
            groups = replay(board, &groups, &Vec::from_iter(back));
            self.spared.extend(rows.into_iter().map(|row| (row, shortage.reason())));
        }
        if self.spared.is_empty() {
            return groups;
        }

        // Other nodes may now go in the place of the spared ones.
        for candidate @ (_, row) in candidates(board) {
            if self.spared.contains_key(&row) {
                continue;
            }
            let Some(group) = empty::greedy(board, &[candidate]).pop() else { continue };
            groups.push(group);
            if let Some(need) = self.check(board, &groups) {
                groups = replay(board, &groups, &[groups.len() - 1]);
                self.spared.insert(row, need.shortage.reason());
            }
        }
        groups
    }

    /// Checks the cluster without the nodes that a plan empties, and without the asked nodes that were empty already.
    fn check(&mut self, board: &Board<'_>, groups: &[Group]) -> Option<Need> {
        let emptied = Vec::from_iter(groups.iter().map(|group| group.row));
        let mut drained = self.asked.clone();
        drained.retain(|row| {
            !board.is_in_use(*row) && !self.spared.contains_key(row) && !emptied.contains(row)
        });
        drained.extend(emptied);
        self.aftermath.as_mut()?.check_plan(board.snapshot(), &drained)
    }

    /// Counts what the plan has not reached, by the constraint in its way.
    pub(super) fn blocked(
        &self,
        board: &mut Board<'_>,
        goal: Goal,
    ) -> BTreeMap<&'static str, usize> {
        if self.spared.is_empty() {
            return blocked::blocked(board, goal);
        }
        let known = self.spared.keys().map(|&row| (row, "room for the next rollout"));
        blocked::blocked_machines(board, &known.collect())
    }
}
