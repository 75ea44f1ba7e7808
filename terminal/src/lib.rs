//! What programs at a terminal have in common.
//!
//! - [`command_line`]: reading the command line; man pages and shell completions made from it.
//! - [`output`]: answers, notes, errors and exit codes.
//! - [`mod@table`] and [`number`]: tables and numbers as people read them.

pub mod command_line;
pub mod number;
pub mod output;
pub mod table;

use workspace_hack as _;

pub use command_line::{Group, Layout, parse, try_parse};
pub use number::{bytes, counted, grouped, percent};
pub use output::{complain, json, note, run, run_with, say, usage_line};
pub use table::{Column, Table, list, table};
