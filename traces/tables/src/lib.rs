//! Reads users' files and tables, however a program or a spreadsheet saved them.
//!
//! The crate knows no trace format. Only the readers in the crate `traces` use it.
//! Each module builds on the ones before it:
//!
//! - [`rows`]: values, names and limits that all tables share.
//! - [`progress`]: how far long work has come.
//! - [`input`]: finds, reads, unpacks and hashes files.
//! - [`table`]: reads CSV files.
//! - [`records`]: reads rows with named columns from CSV, JSON or Parquet.
//! - [`mapped`]: opens a table whose columns the user may name, and finds its fields and units.

#![expect(
    missing_debug_implementations,
    reason = "tables hold whole files, closures and trait objects"
)]

pub mod input;
pub mod mapped;
pub mod progress;
pub mod records;
pub mod rows;
pub mod table;
#[cfg(test)]
mod testing;
