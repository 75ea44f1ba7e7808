//! Opens users' input files and creates their output files, so that no output replaces an input.
//!
//! A front end holds a [`Protection`] while it runs a command. During that time, every file that is opened through this
//! crate is remembered, and an output that is one of these files is refused. Files are compared by device and inode, so
//! links, `..` and other spellings of a path make no difference.
//!
//! - `inputs`: remembers the files that were read.
//! - `outputs`: checks the paths of outputs, and writes a file as a whole or not at all.
//!
//! The test in `tests/bypasses.rs` fails if a program opens or creates a file in another way.

mod inputs;
mod outputs;

pub use inputs::{Protection, forget_input, note_input, open, read, read_to_string};
pub use outputs::{OutputFile, append, check_output, check_outputs, keep_mode, probe_output};
