//! Chooses which waiting tasks a scheduler looks at next.
//!
//! A task that found no place will not find one until more room appears. Until then a scheduler
//! looks only at new tasks. Once a second it scans the queue as well, because some changes that
//! help are not reported: a disruption limit that no longer binds, or a place that a job's own rule
//! had kept from its other tasks. When room appears, it scans the whole queue, in parts if the
//! queue is longer than a pass.
//!
//! Source: Borg (EuroSys '15) §3.2 (the queue) and §3.4 (how a scheduler avoids looking again at
//! what has not changed).

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;
use cell::borglet::TaskKey;
use cell::live::{Phase, QueuePlace, State, Timestamp};

/// Longest time between two scans of a queue that still has waiting tasks, in milliseconds. For a
/// queue longer than a pass: between two parts of it.
pub(crate) const AGAIN_MS: u64 = 1_000;

/// Waiting tasks from the point of view of one scheduler.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// Time of the last scan of the queue, and `news_count` at that time; `None` before the first
    /// scan.
    looked: Option<(Timestamp, u64)>,
    /// Queue places of tasks to look at without waiting for a scan.
    fresh: BTreeSet<QueuePlace>,
    /// Tasks that back off, by the time at which they become fresh.
    backing_off: BTreeSet<(Timestamp, TaskKey)>,
    /// Tasks whose assignment was refused in the last second; `true`: more than once. Only the
    /// first refusal makes a task fresh at once. Otherwise a task on which scheduler and state
    /// disagree would be planned without end.
    refused: BTreeMap<TaskKey, bool>,
    /// Start of the second that `refused` covers.
    refused_since: Timestamp,
    /// Place where the last scan of a long queue stopped; `None` if it reached the end.
    after: Option<QueuePlace>,
    /// Number of queue places still to scan soon, because there may be room for their tasks.
    left: usize,
}

/// Result of scanning one part of the queue.
#[derive(Debug, Default)]
struct Part {
    wanted: Vec<QueuePlace>,
    seen_count: usize,
    /// Last place scanned; `None` if the scan reached the end of the queue.
    last: Option<QueuePlace>,
}

impl Part {
    /// Scans up to `most_seen` queue places; keeps the first `most_wanted` that pass `is_wanted`.
    fn of(
        queue: impl Iterator<Item = QueuePlace>,
        most_seen: usize,
        most_wanted: usize,
        is_wanted: impl Fn(TaskKey) -> bool,
    ) -> Self {
        let mut part = Self::default();
        for place in queue {
            if part.seen_count == most_seen || part.wanted.len() == most_wanted {
                return part;
            }
            part.seen_count += 1;
            part.last = Some(place);
            part.wanted.extend(Some(place).filter(|place| is_wanted(place.task)));
        }
        Self { last: None, ..part }
    }
}

impl Backlog {
    /// Adds a task that began to wait, or whose back-off was shortened.
    pub(crate) fn add(&mut self, state: &State, id: TaskId) {
        if self.note(state, id) {
            self.fresh.insert(state.queue_place(id));
        }
    }

    /// Notes that the assignment of a task was refused or lost.
    pub(crate) fn refuse(&mut self, state: &State, id: TaskId) {
        match self.refused.entry(state.key(id)) {
            Entry::Vacant(entry) => {
                entry.insert(false);
                self.add(state, id);
            }
            Entry::Occupied(mut entry) => drop(entry.insert(true)),
        }
    }

    /// Forgets all tasks, because none is waiting.
    pub(crate) fn clear(&mut self) {
        self.fresh.clear();
        self.backing_off.clear();
        self.refused.clear();
    }

    /// Chooses the tasks for the next pass: up to `most` fresh ones, and up to `most` from the
    /// queue if room may have appeared or a second has passed.
    ///
    /// Takes only tasks that pass `is_wanted`, and calls it for at most `2 * most` places of the
    /// queue. `news_count` counts the changes that may have made room.
    pub(crate) fn take(
        &mut self,
        state: &State,
        now: Timestamp,
        news_count: u64,
        most: usize,
        is_wanted: impl Fn(TaskKey) -> bool,
    ) -> BTreeSet<TaskKey> {
        if self.looked.is_none() && state.waiting_count() > most {
            // Finds tasks that began to back off before this replica led. A shorter queue needs no
            // such search, because it is always scanned as a whole.
            for id in state.waiting().filter_map(|task| state.task_id(task)) {
                self.note(state, id);
            }
        }
        self.freshen(state, now);
        let mut taken = Vec::new();
        let is_news = self.looked.is_none_or(|(_, seen)| seen != news_count);
        let is_again = self.looked.is_none_or(|(at, _)| now.since_ms(at) >= AGAIN_MS);
        if is_news || is_again || self.left > 0 {
            self.looked = Some((now, news_count));
            for place in self.take_queue(state, is_news, most, &is_wanted) {
                self.fresh.remove(&place);
                taken.push(place.task);
            }
        }
        // During a scan in parts, fresh tasks behind the current part wait for the scan to reach
        // them, after more important ones. Those that it misses are still fresh at the end.
        let later = self.after.filter(|_| self.left > 0);
        let mut later = later.map(|after| self.fresh.split_off(&after)).unwrap_or_default();
        let rest = self.fresh.iter().nth(most).copied();
        let rest = rest.map(|first| self.fresh.split_off(&first)).unwrap_or_default();
        let fresh = std::mem::replace(&mut self.fresh, rest);
        self.fresh.append(&mut later);
        taken.extend(fresh.into_iter().map(|place| place.task).filter(|&task| is_wanted(task)));
        // A set that is built at once from keys that are nearly in order costs a fraction of single insertions.
        taken.into_iter().collect()
    }

    /// Makes tasks fresh whose back-off has ended, and once a second those that were refused
    /// repeatedly.
    fn freshen(&mut self, state: &State, now: Timestamp) {
        let mut tasks = Vec::new();
        while let Some(&(at, task)) = self.backing_off.first().filter(|(at, _)| *at <= now) {
            self.backing_off.remove(&(at, task));
            tasks.push(task);
        }
        if now.since_ms(self.refused_since) >= AGAIN_MS {
            self.refused_since = now;
            let refused = std::mem::take(&mut self.refused);
            tasks.extend(
                refused.into_iter().filter_map(|(task, is_again)| is_again.then_some(task)),
            );
        }
        let places = tasks.into_iter().filter_map(|task| state.task_id(task));
        self.fresh.extend(places.map(|id| state.queue_place(id)));
    }

    /// Notes the end of a task's back-off, if any. Returns whether the task is waiting and does not
    /// back off.
    fn note(&mut self, state: &State, id: TaskId) -> bool {
        match state.record(id).phase {
            Phase::Waiting { .. } if state.record(id).is_unadmitted() => false,
            Phase::Waiting { not_before, .. } if not_before > state.now() => {
                self.backing_off.insert((not_before, state.key(id)));
                false
            }
            Phase::Waiting { .. } => true,
            Phase::Assigned(_)
            | Phase::Running { .. }
            | Phase::Stopping { .. }
            | Phase::Dead { .. } => false,
        }
    }

    /// Scans the whole queue if it is at most `most` long. Otherwise scans its head, for the most
    /// important tasks, and then goes on from where the last scan stopped.
    fn take_queue(
        &mut self,
        state: &State,
        is_news: bool,
        most: usize,
        is_wanted: impl Fn(TaskKey) -> bool,
    ) -> Vec<QueuePlace> {
        let count = state.waiting_count();
        if count <= most {
            (self.after, self.left) = (None, 0);
            let queue = state.queue_after(None);
            return queue.filter(|place| is_wanted(place.task)).collect();
        }
        let head = Part::of(state.queue_after(None), most, most / 2, &is_wanted);
        if is_news {
            self.left = count - head.seen_count;
        }
        let rest = state.queue_after(self.after.max(head.last));
        let part = Part::of(rest, most, most - head.wanted.len(), &is_wanted);
        self.left = self.left.saturating_sub(part.seen_count);
        self.after = part.last;
        [head.wanted, part.wanted].concat()
    }
}

#[cfg(test)]
mod tests {
    use cell::live::{Command, Op, Settings};

    use super::*;

    fn state(jobs: &[(&str, u16, u32)]) -> State {
        let mut state = State::new(Settings { needs_quota: false, ..Settings::default() });
        jobs.iter().for_each(|job| submit(&mut state, *job));
        state
    }

    fn submit(state: &mut State, (name, priority, count): (&str, u16, u32)) {
        let text = format!(
            r#"{{"name": "{name}", "user": "ann", "priority": {priority}, "count": {count},
                "limit": {{"cpu": 1, "ram": 1}}}}"#
        );
        let spec = Box::new(serde_json::from_str(&text).expect("a job"));
        let commands =
            vec![Command { request: None, op: Op::Submit { spec, is_alloc_set: false } }];
        state.apply(state.index() + 1, &cell::live::Entry { at: Timestamp(1), commands });
    }

    fn id(state: &State, name: &str) -> TaskId {
        state.cell().find_task(name).expect("it is there")
    }

    /// Takes at most three tasks, and names them in the order of the queue.
    fn take(backlog: &mut Backlog, state: &State, now: u64, news_count: u64, but: &str) -> String {
        let name = |key| state.task_name(state.task_id(key).expect("it waits"));
        let is_wanted = |key| but.is_empty() || !name(key).starts_with(but);
        let taken = backlog.take(state, Timestamp(now), news_count, 3, is_wanted);
        let in_order = state.waiting().filter(|key| taken.contains(key)).map(name);
        in_order.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn all_have_their_turn_the_most_important_first() {
        let state = state(&[("a", 10, 2), ("b", 90, 2), ("c", 10, 2)]);
        let mut backlog = Backlog::default();
        assert_eq!(take(&mut backlog, &state, 1, 1, ""), "b/0 b/1 a/0");
        assert_eq!(take(&mut backlog, &state, 2, 1, ""), "b/0 a/1 c/0");
        assert_eq!(take(&mut backlog, &state, 3, 1, ""), "b/0 c/1");
        assert_eq!(take(&mut backlog, &state, 4, 1, ""), "", "no room has appeared");
        assert_eq!(take(&mut backlog, &state, 1_003, 1, ""), "b/0 b/1 a/0", "from the head again");
        assert_eq!(take(&mut backlog, &state, 1_004, 1, ""), "");
        assert_eq!(
            take(&mut backlog, &state, 1_005, 2, ""),
            "b/0 a/1 c/0",
            "from where it stopped"
        );
        assert_eq!(take(&mut backlog, &state, 1_006, 2, ""), "b/0 c/1");
        assert_eq!(take(&mut backlog, &state, 1_007, 2, ""), "b/0 b/1 a/0");
        assert_eq!(take(&mut backlog, &state, 1_008, 2, ""), "");
    }

    #[test]
    fn unwanted_tasks_take_no_turn_from_others() {
        let state = state(&[("a", 90, 2), ("b", 50, 1), ("c", 10, 3)]);
        let mut backlog = Backlog::default();
        assert_eq!(take(&mut backlog, &state, 1, 1, "a/"), "b/0 c/0 c/1");
        assert_eq!(take(&mut backlog, &state, 2, 1, "a/"), "b/0 c/2");
        assert_eq!(take(&mut backlog, &state, 3, 1, "a/"), "");
    }

    #[test]
    fn new_tasks_wait_for_their_turn_during_a_scan_of_the_queue() {
        let mut state = state(&[("a", 10, 7)]);
        let mut backlog = Backlog::default();
        assert_eq!(take(&mut backlog, &state, 1, 1, ""), "a/0 a/1 a/2");
        submit(&mut state, ("late", 10, 2));
        submit(&mut state, ("urgent", 90, 1));
        for name in ["late/0", "late/1", "urgent/0"] {
            backlog.add(&state, id(&state, name));
        }
        assert_eq!(take(&mut backlog, &state, 2, 1, ""), "urgent/0 a/3 a/4");
        assert_eq!(take(&mut backlog, &state, 3, 1, ""), "urgent/0 a/5 a/6 late/0 late/1");
        assert_eq!(take(&mut backlog, &state, 5, 1, ""), "");
        backlog.add(&state, id(&state, "late/1"));
        assert_eq!(take(&mut backlog, &state, 6, 1, ""), "late/1", "new tasks are looked at alone");
        assert_eq!(take(&mut backlog, &state, 7, 1, ""), "");
    }

    #[test]
    fn tasks_that_arrive_during_a_scan_from_the_middle_get_a_turn() {
        let mut state = state(&[("a", 10, 7)]);
        let mut backlog = Backlog::default();
        assert_eq!(take(&mut backlog, &state, 1, 1, ""), "a/0 a/1 a/2");
        assert_eq!(take(&mut backlog, &state, 2, 1, ""), "a/0 a/3 a/4");
        assert_eq!(take(&mut backlog, &state, 3, 2, ""), "a/0 a/5 a/6");
        submit(&mut state, ("late", 10, 1));
        backlog.add(&state, id(&state, "late/0"));
        assert_eq!(take(&mut backlog, &state, 4, 2, ""), "a/0 a/1 a/2");
        assert_eq!(take(&mut backlog, &state, 5, 2, ""), "a/0 a/3 a/4 late/0");
        assert_eq!(take(&mut backlog, &state, 6, 2, ""), "");
    }

    #[test]
    fn new_tasks_come_by_importance_and_none_is_lost() {
        let mut state = state(&[]);
        let mut backlog = Backlog::default();
        assert_eq!(take(&mut backlog, &state, 1, 1, ""), "");
        for job in [("a", 10, 4), ("b", 90, 1)] {
            submit(&mut state, job);
        }
        for name in ["a/0", "a/1", "a/2", "a/3", "b/0"] {
            backlog.add(&state, id(&state, name));
        }
        assert_eq!(take(&mut backlog, &state, 2, 1, ""), "b/0 a/0 a/1");
        assert_eq!(take(&mut backlog, &state, 3, 1, ""), "a/2 a/3");
    }

    #[test]
    fn a_task_refused_twice_waits_for_the_next_scan() {
        let state = state(&[("a", 10, 2)]);
        let mut backlog = Backlog::default();
        assert_eq!(take(&mut backlog, &state, 1, 1, ""), "a/0 a/1");
        backlog.refuse(&state, id(&state, "a/0"));
        assert_eq!(take(&mut backlog, &state, 2, 1, ""), "a/0");
        backlog.refuse(&state, id(&state, "a/0"));
        assert_eq!(take(&mut backlog, &state, 3, 1, ""), "");
        assert_eq!(take(&mut backlog, &state, 1_001, 1, ""), "a/0 a/1");
        backlog.refuse(&state, id(&state, "a/0"));
        assert_eq!(take(&mut backlog, &state, 1_002, 1, ""), "a/0");
    }

    #[test]
    fn a_task_refused_repeatedly_is_retried_about_once_a_second() {
        let state = state(&[("a", 10, 20)]);
        let mut backlog = Backlog::default();
        while backlog.left > 0 || backlog.looked.is_none() {
            take(&mut backlog, &state, 5_000, 1, "");
        }
        let mut looked_at = Vec::new();
        for now in (5_000..9_000).step_by(50) {
            backlog.refuse(&state, id(&state, "a/19"));
            if take(&mut backlog, &state, now, 1, "").contains("a/19") {
                looked_at.push(now);
            }
        }
        assert_eq!(looked_at, [5_000, 6_000, 6_050, 7_000, 7_050, 8_000, 8_050]);
    }
}
