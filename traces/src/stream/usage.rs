//! The windows of a trace's own usage table, on disk.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use traces_model::error::TraceError;
use traces_model::keys::TaskKey;
use traces_model::usage::UsageRow;

use crate::cache::{Block, Files};

/// Where the windows are.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct UsageIndex {
    windows: BTreeMap<u64, Window>,
    /// The number of tasks that have rows.
    pub(super) task_count: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Window {
    row_count: u64,
    block: Block,
}

impl UsageIndex {
    pub(super) fn add(
        &mut self,
        files: &mut Files,
        window: u64,
        rows: &[UsageRow],
    ) -> Result<(), TraceError> {
        let block = files.add_block(&postcard::to_vec(rows).expect("rows can be encoded"))?;
        self.windows.insert(window, Window { row_count: rows.len() as u64, block });
        Ok(())
    }
}

/// A usage table, which the streams that are made of one trace share.
#[derive(Debug)]
pub(super) struct StoredUsage {
    pub(super) files: Arc<Files>,
    pub(super) index: UsageIndex,
}

impl StoredUsage {
    /// Returns the window up to which so many rows reach from a first one; `None` if fewer are left.
    pub(super) fn window_after(&self, first: u64, row_count: u64) -> Option<u64> {
        let mut sum = 0;
        let mut windows = self.index.windows.range(first..);
        let is_reached = |(_, window): &(&u64, &Window)| {
            sum += window.row_count;
            sum >= row_count
        };
        windows.find(is_reached).map(|(&number, _)| number)
    }

    pub(super) fn row_count(&self) -> u64 {
        self.index.windows.values().map(|window| window.row_count).sum()
    }

    /// Returns the rows that some tasks have in some windows.
    pub(super) fn read(
        &self,
        windows: Range<u64>,
        is_wanted: &dyn Fn(TaskKey) -> bool,
    ) -> Result<BTreeMap<u64, Vec<UsageRow>>, TraceError> {
        let read = |(&number, window): (&u64, &Window)| {
            let bytes = self.files.read_block(&window.block)?;
            let mut rows: Vec<UsageRow> =
                postcard::from_bytes(&bytes).expect("these readers have written the block");
            rows.retain(|&(task, _)| is_wanted(task));
            rows.shrink_to_fit();
            Ok((number, rows))
        };
        self.index.windows.range(windows.start.min(windows.end)..windows.end).map(read).collect()
    }
}
