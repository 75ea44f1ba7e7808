//! Makes a history of Google's events and usage: in memory, or for a long trace on disk.

use std::sync::Arc;

use traces_model::error::TraceError;
use traces_model::events::{MachineEvent, TaskEvent};
use traces_model::history::History;
use traces_model::keys::TaskKey;
use traces_model::kinship::Kinship;
use traces_model::usage::{Usage, UsageRow};

use super::history::Builder;
use super::long::Dealer;
use crate::memory::{Held, Need};
use crate::stream::{Holding, USAGE_ROWS_A_TASK, Writer};

/// The events and the usage so far.
pub(crate) struct Assembly {
    /// The name of the trace in messages.
    source: String,
    held: Held<'static>,
    place: Place,
}

enum Place {
    Memory { builder: Box<Builder>, usage: Vec<(u64, TaskKey, [u32; 2])> },
    Disk(Box<Dealer>),
}

/// A history, and the stream that has its jobs if it has none itself.
pub(crate) struct Assembled {
    pub(crate) history: History,
    pub(crate) stream: Option<Writer>,
}

impl Assembly {
    /// Begins on disk if there is a `writer`. Each pair in `followers` is a job and one that it waits for.
    pub(crate) fn new(
        source: &str,
        holding: Holding,
        writer: Option<Writer>,
        kinship: Kinship,
        followers: impl Iterator<Item = [u64; 2]>,
    ) -> Self {
        let place = match writer {
            Some(writer) => Place::Disk(Box::new(Dealer::new(source, writer, kinship, followers))),
            None => Place::Memory { builder: Box::new(Builder::new(kinship)), usage: Vec::new() },
        };
        Self { source: source.to_owned(), held: holding.held(), place }
    }

    pub(crate) fn machine(&mut self, event: MachineEvent) {
        match &mut self.place {
            Place::Memory { builder, .. } => builder.machine(event),
            Place::Disk(dealer) => dealer.machine(event),
        }
    }

    /// Adds an event. If it is an eviction, `lost_us` of the task's running time, past or to come, may be its cost.
    pub(crate) fn task(
        &mut self,
        event: TaskEvent,
        lost_us: Option<u64>,
    ) -> Result<(), TraceError> {
        match &mut self.place {
            Place::Memory { builder, .. } => {
                builder.task(&event);
                lost_us.into_iter().for_each(|us| builder.lose(event.task, us));
                builder.check_memory(&self.source, self.held)
            }
            Place::Disk(dealer) => dealer.task(event, lost_us),
        }
    }

    pub(crate) fn usage(&mut self, window: u64, (task, used): UsageRow) -> Result<(), TraceError> {
        match &mut self.place {
            Place::Memory { usage, .. } => {
                if usage.len() == usage.capacity() {
                    Need::of_new(usage.len() as u64 / USAGE_ROWS_A_TASK, self.held)
                        .check(&self.source)?;
                }
                usage.push((window, task, used));
                Ok(())
            }
            Place::Disk(dealer) => dealer.usage(window, (task, used)),
        }
    }

    /// Lets `complete` finish the builder of the whole history. On disk, it gets that of each piece, and at last one
    /// that has only the machines.
    pub(crate) fn finish(
        self,
        has_usage: bool,
        complete: &mut dyn FnMut(Builder) -> History,
    ) -> Result<Assembled, TraceError> {
        let (mut history, stream, usage) = match self.place {
            Place::Memory { builder, usage } => (complete(*builder), None, usage),
            Place::Disk(dealer) => {
                let (writer, history) = dealer.finish(complete)?;
                (history, Some(writer), Vec::new())
            }
        };
        history.usage = has_usage.then(|| Arc::new(Usage::of_parts(usage.into_iter())));
        Ok(Assembled { history, stream })
    }
}
