//! The tables as one stream of events in the order of time.
//!
//! In: the parts of the tables. Out: each event, audited. Machine events are read first; task events
//! are read part by part, so that memory does not grow with their number. A task event that comes a
//! little late in its table is put in its place; one that comes later than the buffer reaches is
//! delivered at once.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use traces_model::error::TraceError;
use traces_model::events::{Event, MachineEvent, TaskEvent};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::keys::TimeUs;
use traces_tables::input::InputHash;
use traces_tables::progress::Step;

use super::audit::Audit;
use super::event;
use super::moment::Moment;
use super::tables::Tables;
use crate::memory::{Held, Need};

/// Number of task events that are held back to be put in order. Our guess: Google's tables need
/// none, and joined or merged ones mix up neighbours.
const HELD_BACK_COUNT: usize = 4096;

/// Time that stands for "after the end of the trace".
const AFTER_THE_END: TimeUs = i64::MAX.unsigned_abs();

/// A function that receives events and says whether it wants more.
pub(super) type Each<'a> =
    dyn FnMut(Event, &mut Examiner) -> Result<ControlFlow<()>, TraceError> + 'a;

/// Passes all events to `each`, until it wants no more. Machine events later than the last task
/// event are left out. Returns the time of the last task event.
pub(super) fn follow(
    tables: &Tables,
    examiner: &mut Examiner,
    hash: &mut InputHash,
    each: &mut Each<'_>,
) -> Result<TimeUs, TraceError> {
    let mut machine_events = Vec::new();
    for part in &tables.machine_events {
        let file = part.read(hash)?;
        examiner.open(&file.label);
        let mut events = event::machine_events(&file)?;
        for event in &mut events {
            machine_events.extend(examiner.admit(event)?);
        }
        events.report(examiner);
    }
    let audit = Audit::new(&machine_events, examiner);
    machine_events.sort_by_key(|event| event.time); // stable
    let mut stream = Stream {
        label: &tables.label,
        machine_events: machine_events.into(),
        audit,
        moment: Moment::default(),
        last_time: 0,
        each,
    };
    let mut held_back: VecDeque<TaskEvent> = VecDeque::new();
    let mut row_above: TimeUs = 0;
    for part in Step::through("reading task_events", tables.task_events.iter()) {
        let file = part.read(hash)?;
        examiner.open(&file.label);
        let mut events = event::task_events(&file)?;
        for event in &mut events {
            let Some(event) = examiner.admit(event)? else { continue };
            if event.time >= AFTER_THE_END {
                examiner.note(FindingKind::AfterTheEnd, &event.place, || {
                    format!("task {}/{}", event.task.job, event.task.index)
                });
                continue;
            }
            if event.time < row_above {
                examiner.note(FindingKind::TimeReversal, &event.place, || {
                    format!("time {} after {row_above}", event.time)
                });
            }
            row_above = event.time;
            let at = held_back.iter().rposition(|held| held.time <= event.time);
            held_back.insert(at.map_or(0, |at| at + 1), event);
            if held_back.len() > HELD_BACK_COUNT
                && let Some(event) = held_back.pop_front()
                && stream.add(event, examiner)?.is_break()
            {
                return Ok(stream.last_time);
            }
        }
        events.report(examiner);
    }
    for event in held_back {
        if stream.add(event, examiner)?.is_break() {
            return Ok(stream.last_time);
        }
    }
    let _ = stream.end_moment(examiner)?;
    Ok(stream.last_time)
}

/// The stream behind the buffer.
struct Stream<'a, 'b> {
    label: &'a str,
    machine_events: VecDeque<MachineEvent>,
    audit: Audit,
    moment: Moment,
    last_time: TimeUs,
    each: &'a mut Each<'b>,
}

impl Stream<'_, '_> {
    fn add(
        &mut self,
        event: TaskEvent,
        examiner: &mut Examiner,
    ) -> Result<ControlFlow<()>, TraceError> {
        let flow = match self.moment.is_over(event.time) {
            true => self.end_moment(examiner)?,
            false => ControlFlow::Continue(()),
        };
        self.moment.add(event);
        // All tasks of time 0 wait here at once.
        if self.moment.len().is_power_of_two() && self.moment.len() > HELD_BACK_COUNT {
            let need = Need::of_new(self.moment.len() as u64 / 2, Held::Whole(None));
            Need { bytes_a_task: 2 * need.bytes_a_task, ..need }.check(self.label)?;
        }
        Ok(flow)
    }

    /// Delivers the events of the present moment: those of machines, then those of tasks.
    fn end_moment(&mut self, examiner: &mut Examiner) -> Result<ControlFlow<()>, TraceError> {
        let Self { machine_events, audit, moment, last_time, each, .. } = self;
        let events = moment.take(|task| audit.phase(task));
        let now = events.as_slice().first().map_or(0, |event| event.time);
        while let Some(event) = machine_events.pop_front_if(|event| event.time <= now) {
            audit.apply_machine(&event);
            if each(Event::Machine(event), examiner)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        for event in events {
            audit.check_task(&event, examiner);
            *last_time = event.time;
            if each(Event::Task(event), examiner)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
