//! The layout and the verification of the reports of studies and benchmarks.
//!
//! A report gets its page by returning a [`Page`], and its verification by returning a [`Repetition`].
//!
//! - `page`: the layout. `provenance`: its section on repeating the report. `template`: its engine and style.
//! - `verification`: compares a folder with a repetition of its runs.

mod page;
mod provenance;
pub(crate) mod template;
mod verification;

pub(crate) use self::page::{LINES_MAX, MissingRun, Page, ShownFigure};
pub(crate) use self::provenance::{Fact, Provenance, ShownInput, ShownTrace};
pub(crate) use self::verification::{Check, Repetition, Verification, note_other_commit, verify};
