//! What all reports share, whether of a study, a benchmark, `compare`, `gpu` or `replay`.
//!
//! - `page`: the one layout, into which an experiment puts its findings, tables and figures.
//!   `provenance`: what the layout says about repeating the report. `template`: the template engine and the style.
//! - `contents`: the data, charts and tables that `compare`, `gpu` and `replay` return. `writer`: their folder.

mod contents;
mod page;
mod provenance;
pub(crate) mod template;
mod writer;

pub(crate) use self::contents::{Contents, NamedTable};
pub(crate) use self::page::{LINES_MAX, MissingRun, Page, ShownFigure, ShownPolicy};
pub(crate) use self::provenance::{Fact, Provenance, ShownInput, ShownTrace};
pub(crate) use self::writer::{Report, Writer};
