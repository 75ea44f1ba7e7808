//! Items that the programs of a live cell share. They may change in any release.

pub use crate::ending::{CellFault, EndCause, EndFacts, ExtendedReport};
pub use crate::host_list::{HostListError, expand_host_list};
pub use crate::kube::eviction::{DrainedNode, Eviction, JobRetries};
pub use crate::kube::recording::{
    BudgetRule, PodCount, RecordedBudget, RecordedNode, RecordedSpec, Recording,
};
pub use crate::kube::service::{ReplicatedService, RollingUpdate, RolloutPace};
pub use crate::live::closure::{Closure, ClosureChange, ClosureReason};
pub use crate::live::cordon::CordonStatus;
pub use crate::live::gpu_only::{GPU_ONLY_ATTRIBUTE, NAME_ATTRIBUTE};
pub use crate::live::past::{LastRun, Start};
pub use crate::live::script::{NODES_VARIABLE, ScriptRun, StepEndpoint, TIME_LIMIT_VARIABLE};
pub use crate::live::view::cause::Cause;
pub use crate::live::view::describe::ExtendedEvent;
pub use crate::live::view::extended::{
    ExtendedAnswer, ExtendedJobStatus, ExtendedTaskStatus, LastRunStatus,
};
pub use crate::live::view::script::{
    ARRAY_IDS_VARIABLE, ArrayIds, NO_ARRAY_ID, OutputFiles, RunNames, fill_file_pattern,
};
pub use crate::spec::script::{ScriptOn, ScriptSpec, has_step_nodes};

/// Returns whether a path lies in a folder of which every task has its own, so that a task cannot see the machine's files there.
#[must_use]
pub fn is_hidden_from_tasks(path: &std::path::Path) -> bool {
    ["/tmp", "/var/tmp", "/dev/shm"].iter().any(|private| path.starts_with(private))
}
