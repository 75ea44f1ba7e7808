//! The commands of the program that do more than call one search.

pub(crate) mod cheapest;
pub(crate) mod repack;
