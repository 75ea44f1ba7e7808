//! Earlier home of what the crate `terminal` does now.

pub use terminal::{complain, json, run, say};
