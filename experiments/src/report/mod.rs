//! What all reports share, whether of a study, a benchmark, `compare`, `gpu` or `replay`.
//!
//! - `page`: the one layout, into which an experiment puts its findings, tables and figures.
//!   `provenance`: what the layout says about repeating the report. `template`: the template engine and the style.

mod page;
mod provenance;
pub(crate) mod template;

pub(crate) use self::page::{LINES_MAX, MissingRun, Page, ShownFigure, ShownPolicy};
pub(crate) use self::provenance::{Fact, Provenance, ShownInput, ShownTrace};
