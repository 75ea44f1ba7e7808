//! The Python interpreter, if this program runs within one.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::Context;

use crate::fidelity::play::Served;
use crate::study::Host;

/// Runs the user's code for the commands of this program.
pub trait Interpreter: Host {
    /// Takes over the code that a folder or a bundle stores. For a folder, it tells the user that this code will run, and
    /// it may change the working directory.
    ///
    /// # Errors
    /// If the stored code is incomplete.
    fn restore(&self, path: &Path) -> anyhow::Result<()>;

    /// Lets a policy place the tasks of a live cell.
    ///
    /// # Errors
    /// If the policy or the cell fails.
    fn serve(&self, served: Served<'_>) -> anyhow::Result<()>;
}

static INTERPRETER: OnceLock<&'static dyn Interpreter> = OnceLock::new();

/// Sets the interpreter of this process, before the program begins.
pub fn set_interpreter(interpreter: &'static dyn Interpreter) {
    INTERPRETER.get_or_init(|| interpreter);
}

pub(super) fn interpreter() -> Option<&'static dyn Interpreter> {
    INTERPRETER.get().copied()
}

/// Lets the interpreter take over stored code, and returns a path that still leads to the folder or the bundle.
pub(super) fn restore(path: &Path) -> anyhow::Result<PathBuf> {
    let Some(interpreter) = interpreter() else { return Ok(path.to_owned()) };
    let directory = std::env::current_dir()?;
    interpreter
        .restore(path)
        .with_context(|| format!("cannot use the code in `{}`", path.display()))?;
    Ok(if std::env::current_dir()? == directory { path.to_owned() } else { directory.join(path) })
}
