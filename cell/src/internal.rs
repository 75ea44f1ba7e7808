//! Items that the programs of a live cell share. They may change in any release.

pub use crate::ending::{CellFault, EndCause, EndFacts, ExtendedReport};
pub use crate::live::closure::{Closure, ClosureChange, ClosureReason};
pub use crate::live::past::{LastRun, Start};
pub use crate::live::view::describe::ExtendedEvent;
pub use crate::live::view::extended::{ExtendedAnswer, ExtendedTaskStatus, LastRunStatus};
pub use crate::live::view::script::{
    ARRAY_IDS_VARIABLE, ArrayIds, OutputFiles, RunNames, SCRIPT_ERROR_VARIABLE,
    SCRIPT_OUTPUT_VARIABLE,
};
