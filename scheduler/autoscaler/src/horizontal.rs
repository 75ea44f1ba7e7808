//! Decides how many tasks a job should have, and remembers past proposals and changes for the next decision.

use crate::pace::{Aged, Bounds, Held, Pace, Window, limit, steady};
use crate::proposal::of_all;

/// Rules for the number of a job's tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Behaviour {
    /// Fewest and most tasks.
    pub bounds: Bounds,
    /// Times for which earlier proposals hold the number back.
    pub window: Window,
    /// Rules for more tasks.
    pub up: Pace,
    /// Rules for fewer tasks.
    pub down: Pace,
}

impl Behaviour {
    /// Returns the rules that Kubernetes has unless told otherwise.
    #[must_use]
    pub fn usual(bounds: Bounds) -> Self {
        Self { bounds, window: Window::default(), up: Pace::up(), down: Pace::down() }
    }
}

/// The rule that had the last word on a number of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The job has no tasks, which switches scaling off.
    Paused,
    /// A measurement is missing, and no other asks for more tasks.
    Unmeasured,
    /// An earlier proposal within the window disagrees.
    Window,
    /// The greatest proposal holds, as far as bounds and pace allow.
    Proposal(Held),
}

/// Memory of one job's proposals and changes, each with its time in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Scaler {
    proposed: Vec<(u64, u32)>,
    added: Vec<(u64, u32)>,
    removed: Vec<(u64, u32)>,
}

impl Scaler {
    /// Begins with the present number as its first proposal, so that no task goes before a whole window was seen.
    #[must_use]
    pub fn new(now_ms: u64, count: u32) -> Self {
        Self { proposed: vec![(now_ms, count)], added: Vec::new(), removed: Vec::new() }
    }

    /// Returns how many tasks a job with `count` should have. `proposals` has an entry for each target: `None` if
    /// nothing was measured. Whoever acts on the answer calls [`Self::changed`].
    pub fn decide(
        &mut self,
        rules: &Behaviour,
        now_ms: u64,
        count: u32,
        proposals: &[Option<u32>],
    ) -> (u32, Verdict) {
        let Behaviour { bounds, window, up, down } = rules;
        // As in Kubernetes, a missing metric voids only a proposal for fewer tasks.
        let counts =
            proposals.iter().flatten().any(|&it| it >= count) || !proposals.contains(&None);
        let proposed = match of_all(count, proposals) {
            _ if count == 0 => return (0, Verdict::Paused),
            _ if count > bounds.most => return (bounds.most, Verdict::Proposal(Held::Most)),
            _ if count < bounds.least => return (bounds.least, Verdict::Proposal(Held::Least)),
            Some(proposed) if counts => proposed,
            Some(_) | None => return (count, Verdict::Unmeasured),
        };
        let recent = |all: &mut Vec<(u64, u32)>, within_ms: u64| -> Vec<Aged> {
            all.retain(|&(at, _)| now_ms.saturating_sub(at) < within_ms);
            all.iter()
                .map(|&(at, count)| Aged { age_ms: now_ms.saturating_sub(at), count })
                .collect()
        };
        let earlier = recent(&mut self.proposed, window.up_ms.max(window.down_ms));
        self.proposed.push((now_ms, proposed));
        let wanted = steady(count, proposed, *window, &earlier);
        let period_ms =
            up.rules.iter().chain(&down.rules).map(|it| it.period_ms).max().unwrap_or(0);
        let (added, removed) =
            (recent(&mut self.added, period_ms), recent(&mut self.removed, period_ms));
        match limit(count, wanted, *bounds, (up, down), (&added, &removed)) {
            (next, Held::Free) if wanted != proposed => (next, Verdict::Window),
            (next, held) => (next, Verdict::Proposal(held)),
        }
    }

    /// Notes that the job's number of tasks was changed.
    pub fn changed(&mut self, now_ms: u64, from: u32, to: u32) {
        let changes = if to > from { &mut self.added } else { &mut self.removed };
        changes.push((now_ms, from.abs_diff(to)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up_to(most: u32) -> Behaviour {
        Behaviour::usual(Bounds { least: 1, most })
    }

    #[test]
    fn a_paused_job_stays_so_and_one_beyond_its_bounds_goes_to_them() {
        let decide =
            |count, proposal| Scaler::new(0, count).decide(&up_to(10), 0, count, &[proposal]);
        assert_eq!(decide(0, Some(3)), (0, Verdict::Paused));
        assert_eq!(decide(12, None), (10, Verdict::Proposal(Held::Most)));
        assert_eq!(decide(5, None), (5, Verdict::Unmeasured));
    }

    #[test]
    fn a_new_scaler_keeps_the_tasks_for_five_minutes_although_the_load_is_gone() {
        let mut scaler = Scaler::new(0, 20);
        for now_ms in (0..300_000).step_by(15_000) {
            assert_eq!(scaler.decide(&up_to(30), now_ms, 20, &[Some(0)]), (20, Verdict::Window));
        }
        assert_eq!(
            scaler.decide(&up_to(30), 300_000, 20, &[Some(0)]),
            (1, Verdict::Proposal(Held::Least))
        );
    }

    #[test]
    fn a_proposal_for_as_many_tasks_is_remembered_while_another_metric_is_missing() {
        for (measured, after) in [(5, 5), (4, 1)] {
            let mut scaler = Scaler::new(0, 5);
            scaler.decide(&up_to(9), 600_000, 5, &[Some(measured), None]);
            assert_eq!(scaler.decide(&up_to(9), 615_000, 5, &[Some(1), Some(1)]).0, after);
        }
    }

    #[test]
    fn tasks_that_were_added_count_against_the_pace() {
        let (mut scaler, held) = (Scaler::new(0, 2), Verdict::Proposal(Held::Up));
        assert_eq!(scaler.decide(&up_to(99), 0, 2, &[Some(50)]), (6, held));
        scaler.changed(0, 2, 6);
        assert_eq!(scaler.decide(&up_to(99), 5_000, 6, &[Some(50)]), (6, held));
        assert_eq!(scaler.decide(&up_to(99), 15_000, 6, &[Some(50)]), (12, held));
    }
}
