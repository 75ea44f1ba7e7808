//! The events of instances and their usage, which go to disk when they are many.
//!
//! The files have the events in any order. They are first dealt to buckets by task, because all that decides the order of one
//! task's events is in these. Then they are dealt again by time.

use std::collections::BTreeMap;

use traces_model::error::TraceError;
use traces_model::keys::TaskKey;
use traces_model::usage::{UsageRow, parts_of};
use traces_tables::progress::Step;

use super::rows::{Instance, Rows};
use super::{order, runs};
use crate::cache::Buckets;
use crate::stream::{Sizes, USAGE_ROWS_A_TASK};

/// A task has about so many events.
pub(super) const EVENTS_A_TASK: u64 = 4;

/// The bytes of a trace's files for each task of a piece. With the usual pieces, a bucket stands for 8 MiB.
const FILE_BYTES_A_TASK: u64 = 1024;

/// The work that evictions cost, by their times and tasks.
pub(super) type Losses = BTreeMap<(u64, TaskKey), u64>;

/// What has been taken out of the [`Rows`].
pub(super) struct Spilled {
    bucket_count: u64,
    by_task: Buckets<Instance>,
    last_us: u64,
    by_time: Buckets<Instance>,
    /// By window.
    usage: Buckets<UsageRow>,
}

impl Spilled {
    /// Begins to spill if the rows are those of a long trace, whose files have so many bytes.
    pub(super) fn if_long(rows: &Rows, sizes: Sizes, file_bytes: u64) -> Option<Self> {
        is_long(rows, sizes).then(|| Self {
            bucket_count: 1 + file_bytes / (FILE_BYTES_A_TASK * sizes.piece_task_count),
            by_task: Buckets::new(),
            last_us: 0,
            by_time: Buckets::new(),
            usage: Buckets::new(),
        })
    }

    /// Takes the events and the usage out of the rows.
    pub(super) fn take(&mut self, rows: &mut Rows) -> Result<(), TraceError> {
        for event in rows.instances.drain(..) {
            self.last_us = self.last_us.max(event.time);
            let hash = xxhash_rust::xxh3::xxh3_64_with_seed(
                &event.task.job.to_le_bytes(),
                event.task.index.into(),
            );
            self.by_task.add(hash % self.bucket_count, &event)?;
        }
        rows.usage
            .drain(..)
            .try_for_each(|(window, task, used)| self.usage.add(window, &(task, parts_of(used))))
    }

    /// Does to the events what [`prepared`] does.
    pub(super) fn prepare(&mut self, rows: &Rows) -> Result<Losses, TraceError> {
        let (by_task, mut losses) =
            (std::mem::replace(&mut self.by_task, Buckets::new()), Losses::new());
        let bucket_us = self.last_us / self.bucket_count + 1;
        for bucket in Step::through("ordering the events", by_task.numbers().into_iter()) {
            let events = prepared(by_task.all_of(bucket)?, rows, &mut losses);
            events.iter().try_for_each(|event| self.by_time.add(event.time / bucket_us, event))?;
        }
        Ok(losses)
    }

    /// Visits the prepared events in the order of time.
    pub(super) fn each_event(
        &self,
        visit: &mut dyn FnMut(&Instance) -> Result<(), TraceError>,
    ) -> Result<(), TraceError> {
        for bucket in Step::through("merging the events", self.by_time.numbers().into_iter()) {
            let mut events = self.by_time.all_of(bucket)?;
            events.sort_by_key(|event| (event.time, event.task));
            events.iter().try_for_each(&mut *visit)?;
        }
        Ok(())
    }

    pub(super) fn each_usage(
        &self,
        visit: &mut dyn FnMut(u64, UsageRow) -> Result<(), TraceError>,
    ) -> Result<(), TraceError> {
        self.usage
            .numbers()
            .into_iter()
            .try_for_each(|window| self.usage.read(window, |row| visit(window, row)))
    }
}

pub(super) fn is_long(rows: &Rows, sizes: Sizes) -> bool {
    rows.instances.len() as u64 / EVENTS_A_TASK + rows.usage.len() as u64 / USAGE_ROWS_A_TASK
        > sizes.whole_task_count
}

/// Takes all events of some tasks, and returns those that a replay needs, by time and task. Adds what their evictions cost.
pub(super) fn prepared(
    mut events: Vec<Instance>,
    rows: &Rows,
    losses: &mut Losses,
) -> Vec<Instance> {
    if !rows.dedicated.is_empty() {
        // The submission of a task that ran only on dedicated machines would be work that never ran.
        let placed: foldhash::HashSet<TaskKey> =
            events.iter().filter_map(|event| event.machine.and(Some(event.task))).collect();
        events
            .retain(|event| !rows.dedicated.contains(&event.task) || placed.contains(&event.task));
    }
    losses.extend(runs::separate_work(&mut events, &rows.endings));
    order::in_order(events)
}
