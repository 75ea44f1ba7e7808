//! The warnings of packings and replays.
//!
//! A [`Warning`] is a value with a stable code and named fields. Code that depends on a warning matches its variant, and
//! never its sentence, so a sentence can be reworded at any time. The crate is unstable: users get the codes in JSON.
//!
//! - `warning`: the variants. `sentences`: the sentence of each variant.
//! - `words`: fills a sentence in, with options spelled for a front end.
//! - `merged`: says each warning of several runs once.
//! - [`released`]: recognises the sentences that earlier versions stored without codes.

mod merged;
pub mod released;
mod sentences;
mod warning;
mod words;

pub use merged::MergedWarnings;
pub use warning::Warning;
pub use words::{Spelling, texts};
