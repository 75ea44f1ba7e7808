//! The agenda: all events and timers of a replay, in the order in which they happen.
//!
//! Within one instant, all events come before all timers. Events that free room come before events that ask for room, so an
//! end and a start in one instant never overlap. [`Rank`] and [`Turn`] give the exact order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use serde::{Deserialize, Serialize};
use traces_model::history::{Outside, TaskNumber, What};

/// The agenda drops its void events when it has at least this many events, and twice as many as after the last time.
const PRUNED_FROM: usize = 64;

/// An event that the kernel expects for a task. The event is void if the task's generation changes before it happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ExpectedEvent {
    pub time_us: u64,
    #[serde(alias = "what")]
    pub kind: EventKind,
    pub task: TaskNumber,
    #[serde(alias = "stamp")]
    pub generation: u32,
}

/// The kind of an [`ExpectedEvent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum EventKind {
    /// The task has done the work of its segment, or has reached its time limit.
    End,
    /// The task is killed because its parent has ended. This event is never void.
    Kill,
    /// The task has run long enough to submit other tasks.
    Submits,
    /// The task is submitted again after a segment has ended.
    Return,
    /// A victim has left the room that the task waits for.
    Vacated,
    /// The start delay of the task is over.
    Start,
}

/// The order of the events of one instant. The number of the task or the machine breaks ties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    End(TaskNumber),
    Kill(TaskNumber),
    MachineLeaves(u32),
    MachineJoins(u32),
    Update(TaskNumber),
    Submission(TaskNumber),
    Start(TaskNumber),
}

impl Rank {
    const fn of_expected(event: &ExpectedEvent) -> Self {
        match event.kind {
            EventKind::End => Self::End(event.task),
            EventKind::Kill => Self::Kill(event.task),
            EventKind::Submits | EventKind::Return => Self::Submission(event.task),
            EventKind::Vacated | EventKind::Start => Self::Start(event.task),
        }
    }

    const fn of_trace(what: What) -> Self {
        match what {
            What::Kill(task) => Self::Kill(task),
            What::Leave(machine) => Self::MachineLeaves(machine.0),
            What::Join(machine) | What::Resize(machine, _) => Self::MachineJoins(machine.0),
            What::Update(task, _) => Self::Update(task),
            What::Submit(task) => Self::Submission(task),
        }
    }
}

/// The order of the timers of one instant. Controllers with the same turn act in the order of their list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Turn {
    First,
    Decision,
    BeforePass,
    Pass,
    AfterPass,
    Sample,
    Last,
}

/// When a timer is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment {
    pub time_us: u64,
    pub turn: Turn,
}

/// A timer. Each timer is due at one moment at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// The decision time of a scheduler is over.
    Decision,
    /// A scheduling pass, or the next decision of a recorded schedule.
    Pass,
    Sample,
    /// The controller at this position of the engine's list acts.
    Controller(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SetTimer {
    due: Moment,
    timer: Timer,
}

/// Something that is going to happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Item {
    Trace(What),
    Expected(ExpectedEvent),
    Timer(Timer),
}

impl Item {
    /// Returns the kind of item, for a message.
    pub(super) const fn describe(self) -> &'static str {
        match self {
            Self::Trace(_) | Self::Expected(_) => "an event of a task",
            Self::Timer(Timer::Decision) => "a decision of a scheduler",
            Self::Timer(Timer::Pass) => "a scheduling pass",
            Self::Timer(_) => "the timer of an autoscaler or a hook",
        }
    }
}

/// An item with its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub time_us: u64,
    pub item: Item,
}

#[derive(Debug)]
pub(crate) struct Agenda<'a> {
    /// The events of the trace that have not happened yet.
    trace: &'a [Outside],
    expected: BinaryHeap<Reverse<ExpectedEvent>>,
    /// The number of expected events at which the void ones are dropped next.
    pruned_from: usize,
    /// The earliest first.
    timers: Vec<SetTimer>,
}

impl<'a> Agenda<'a> {
    pub(super) fn new(trace: &'a [Outside], expected: Vec<ExpectedEvent>) -> Self {
        let expected = expected.into_iter().map(Reverse).collect();
        Self { trace, expected, pruned_from: PRUNED_FROM, timers: Vec::new() }
    }

    /// Returns what happens next.
    pub(crate) fn first(&self) -> Option<Entry> {
        let event = self.first_event();
        match self.timers.first() {
            Some(first) if event.is_none_or(|event| first.due.time_us < event.time_us) => {
                Some(Entry { time_us: first.due.time_us, item: Item::Timer(first.timer) })
            }
            _ => event,
        }
    }

    fn first_event(&self) -> Option<Entry> {
        let expected = self.first_expected();
        let comes_first = |trace: &&Outside| {
            expected.is_none_or(|other| {
                (trace.time_us, Rank::of_trace(trace.what))
                    <= (other.time_us, Rank::of_expected(other))
            })
        };
        match self.trace.first().filter(comes_first) {
            Some(event) => Some(Entry { time_us: event.time_us, item: Item::Trace(event.what) }),
            None => {
                expected.map(|&event| Entry { time_us: event.time_us, item: Item::Expected(event) })
            }
        }
    }

    /// Removes the entry that [`Agenda::first`] has just returned.
    pub(super) fn remove_first(&mut self, first: &Entry) {
        match first.item {
            Item::Trace(_) => self.trace = &self.trace[1..],
            Item::Expected(_) => _ = self.expected.pop(),
            Item::Timer(timer) => self.set_timer(timer, None),
        }
    }

    pub(super) fn expect(&mut self, event: ExpectedEvent) {
        self.expected.push(Reverse(event));
    }

    /// Drops the void events if there may be many, so that the agenda's size follows the number of tasks.
    pub(super) fn prune(&mut self, is_valid: impl Fn(&ExpectedEvent) -> bool) {
        if self.expected.len() >= self.pruned_from {
            self.expected.retain(|Reverse(event)| is_valid(event));
            self.pruned_from = PRUNED_FROM.max(2 * self.expected.len());
        }
    }

    /// Sets a timer in the place of its earlier setting, or stops it.
    pub(super) fn set_timer(&mut self, timer: Timer, due: Option<Moment>) {
        if self.timer(timer) != due {
            self.timers.retain(|set| set.timer != timer);
            self.timers.extend(due.map(|due| SetTimer { due, timer }));
            self.timers.sort_unstable();
        }
    }

    /// Returns when a timer is due, if it is set.
    pub(crate) fn timer(&self, timer: Timer) -> Option<Moment> {
        self.timers.iter().find(|set| set.timer == timer).map(|set| set.due)
    }

    /// Returns the time of the next scheduling pass, if one is wanted.
    pub(crate) fn next_pass_us(&self) -> Option<u64> {
        self.timer(Timer::Pass).map(|due| due.time_us)
    }

    pub(super) fn set_next_sample(&mut self, time_us: u64) {
        self.set_timer(Timer::Sample, Some(Moment { time_us, turn: Turn::Sample }));
    }

    /// Makes sure that there is a scheduling pass at this time or earlier.
    pub(super) fn request_pass(&mut self, time_us: u64) {
        if time_us < self.next_pass_us().unwrap_or(u64::MAX) {
            self.set_timer(Timer::Pass, Some(Moment { time_us, turn: Turn::Pass }));
        }
    }

    /// Returns the events of the trace that have not happened yet.
    pub(crate) fn rest_of_trace(&self) -> &'a [Outside] {
        self.trace
    }

    pub(crate) fn first_expected(&self) -> Option<&ExpectedEvent> {
        self.expected.peek().map(|Reverse(event)| event)
    }

    /// Iterates over the expected events in any order. Some of them may be void.
    pub(crate) fn expected(&self) -> impl Iterator<Item = &ExpectedEvent> {
        self.expected.iter().map(|Reverse(event)| event)
    }
}

/// Returns the first multiple of a period that is later than `now_us`.
pub(crate) const fn next_multiple(now_us: u64, period_us: u64) -> u64 {
    (now_us / period_us + 1) * period_us
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn within_an_instant_ends_precede_submissions_and_timers_come_last_by_their_turns() {
        let trace = [5, 6].map(|time_us| Outside { time_us, what: What::Submit(0) });
        let end = ExpectedEvent { time_us: 5, kind: EventKind::End, task: 9, generation: 0 };
        let mut agenda = Agenda::new(&trace, vec![end]);
        agenda.request_pass(5);
        agenda.request_pass(7);
        for (position, turn) in [Turn::AfterPass, Turn::BeforePass].into_iter().enumerate() {
            agenda.set_timer(Timer::Controller(position), Some(Moment { time_us: 5, turn }));
        }

        let mut items = Vec::new();
        while let Some(first) = agenda.first() {
            agenda.remove_first(&first);
            items.push(first.item);
        }
        let expected = [
            Item::Expected(end),
            Item::Trace(What::Submit(0)),
            Item::Timer(Timer::Controller(1)),
            Item::Timer(Timer::Pass),
            Item::Timer(Timer::Controller(0)),
            Item::Trace(What::Submit(0)),
        ];
        assert_eq!(items, expected);
    }

    #[test]
    fn void_events_do_not_pile_up() {
        let mut agenda = Agenda::new(&[], Vec::new());
        for generation in 0..1000 {
            agenda.expect(ExpectedEvent { time_us: 5, kind: EventKind::End, task: 0, generation });
            agenda.prune(|event| event.generation == generation);
        }
        assert!(agenda.expected().count() < PRUNED_FROM);
        assert!(agenda.expected().any(|event| event.generation == 999));
    }
}
