//! The warnings and errors of packings and replays, and the notes of the trace readers.
//!
//! A [`Warning`] is a value with a stable code and named fields. Code that depends on a warning matches its variant, and
//! never its sentence, so a sentence can be reworded at any time. Users get the codes in JSON.
//!
//! - `warning`: the variants. `sentences`: the sentence of each variant.
//! - `note`: the same for a [`Note`], which says how a file was read.
//! - `problem`: the same for an error, a [`Problem`], whose sentence stands where the error arises.
//! - `refusal`: the notes and warnings that end a run, as errors.
//! - `words`: fills a sentence in, with options spelled for a front end.
//! - `merged`: says each warning of several runs once.
//! - [`stored`]: recognises the sentences that earlier versions stored without codes.

mod merged;
mod note;
mod problem;
mod refusal;
mod sentences;
pub mod stored;
mod warning;
mod words;

pub use merged::MergedWarnings;
pub use note::{Counted, GpuColumn, MachineSource, Note, UnmodelledCause};
pub use problem::{Code, Field, Problem, ToField, names_only};
pub use warning::Warning;
pub use words::{Spelling, one_line, quoted, texts};
