//! The stage that looks after running tasks. The owner of the cell checks its answers and carries them out.
//!
//! - `autoscale`: the autoscaler as such a stage. `count` and `limits` feed its rules, as `borgmaster-core` does in a
//!   live cell.

mod autoscale;
mod count;
mod limits;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use cell::TaskId;

pub(crate) use self::autoscale::Autoscaler;
pub use self::autoscale::{JobKey, JobKind, JobUse, Rules, Size, TaskUse};
pub use self::count::CountRule;
pub use self::limits::LimitRule;
use crate::stage::{Move, Rental, Resize};
use crate::state::snapshot::Snapshot;

/// The stage.
pub(crate) trait Maintain: Debug + Send + Sync {
    /// Returns the milli-cores and bytes that running tasks reserve. The owner's estimator decides about the rest.
    fn reservations(&self, _snapshot: &Snapshot<'_>) -> BTreeMap<TaskId, [Option<u64>; 2]> {
        BTreeMap::new()
    }

    /// Returns the period of [`Maintain::moves`] and the cost of a migration; `None` if no task moves.
    fn timing(&self) -> Option<(Duration, Duration)> {
        None
    }

    /// Returns moves, each of another running task.
    fn moves(&self, _snapshot: &Snapshot<'_>) -> Vec<Move> {
        Vec::new()
    }

    /// Returns new sizes within their bounds, each of another running job, the smaller ones first.
    fn resizes(&self, _snapshot: &Snapshot<'_>) -> Vec<Resize> {
        Vec::new()
    }

    /// Returns the machines to ask for and to return.
    fn rentals(&self, _snapshot: &Snapshot<'_>) -> Vec<Rental> {
        Vec::new()
    }

    /// Is told what all jobs have used in a window of five minutes, and returns the size that each should have.
    fn sizes(
        &mut self,
        _snapshot: &Snapshot<'_>,
        _jobs: &BTreeMap<JobKey, JobUse>,
        _now_ms: u64,
    ) -> Vec<(JobKey, Size)> {
        Vec::new()
    }

    /// Returns its state, if it is the autoscaler. That of hooks cannot be saved.
    fn autoscaler(&self) -> Option<&Autoscaler> {
        None
    }
}
