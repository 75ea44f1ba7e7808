//! The model of a workload, which readers make and the simulation replays.
//!
//! The crate knows no file format and opens no file. The crate `traces` re-exports its main types.
//!
//! - [`history`]: a cell over time. [`submissions`] builds one from jobs whose tasks each run once.
//! - [`keys`], [`kinship`], [`order`]: the identities of tasks, and how jobs are related.
//! - [`usage`], [`speeds`], [`extra_columns`]: what tasks use, how fast they run, and what else their table says.
//! - [`catalogue`]: the machine types that can be rented.
//! - [`events`], [`scale`]: events in the form and the units of Google's trace of 2011.
//! - [`recorded`], [`sample`]: the state of a cell after such events, in a few figures.
//! - [`doctor`], [`finding`]: describe what is odd about a trace, which the [`examiner`] collects.
//! - [`error`], [`place`]: errors that name the file, the line and the field.

pub mod catalogue;
pub mod doctor;
pub mod error;
pub mod events;
pub mod examiner;
pub mod extra_columns;
pub mod finding;
pub mod history;
pub mod keys;
pub mod kinship;
pub mod order;
pub mod place;
pub mod recorded;
pub mod sample;
pub mod scale;
pub mod speeds;
pub mod submissions;
pub mod usage;
