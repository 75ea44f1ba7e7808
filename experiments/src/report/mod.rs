//! The one layout and the one verification of all reports: studies, benchmarks, `compare`, `gpu` and `replay`.
//!
//! A report gets its page by returning a [`Page`], and its verification by returning a [`Repetition`].
//!
//! - `page`: the layout. `provenance`: its section on repeating the report. `template`: its engine and style.
//! - `verification`: compares a folder with a repetition of its runs. `sentences`: the words that it skips.
//!
//! `compare`, `gpu` and `replay` run on one trace, and also share the rest:
//!
//! - `contents`: the data, charts and tables that they return. `writer`: writes those, the page and the manifest.
//! - `note_codes`: adds the codes of the reader's notes to their results.
//! - `repeatable`: makes the contents again from a manifest. `stored`: allows for the results of earlier versions.
//!
//! A new experiment is a [study](crate::study), which has a page and a verification already. If the experiment needs
//! files or a page of its own, follow `study::benchmark`: add its files in `Files::of`, and its template in
//! `study::page::content`.

mod contents;
mod note_codes;
mod page;
mod provenance;
mod repeatable;
mod sentences;
mod stored;
pub(crate) mod template;
mod verification;
mod writer;

pub(crate) use self::contents::{Contents, NamedTable};
pub(crate) use self::note_codes::with_note_codes;
pub(crate) use self::page::{LINES_MAX, MissingRun, Page, ShownFigure, ShownPolicy};
pub(crate) use self::provenance::{Fact, Provenance, ShownInput, ShownTrace};
pub(crate) use self::repeatable::{Repeatable, STORED_FLAGS, repeat};
pub(crate) use self::sentences::same_apart_from_sentences;
pub(crate) use self::stored::StoredResults;
pub(crate) use self::verification::{Check, Repetition, note_other_commit, verify};
pub(crate) use self::writer::{Report, Writer};
