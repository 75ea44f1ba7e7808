//! Tells a study which files its readers use, and lets the study substitute stored copies for them.
//!
//! Every path that a user writes goes through [`path`]. Readers work on the caller's thread, and so does a scope.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Returns the file or folder to read instead of a path as the user wrote it, if there is one.
pub type Substitute = Arc<dyn Fn(&Path) -> Option<PathBuf> + Send + Sync>;

struct Scope {
    substitute: Substitute,
    aliases: Vec<Alias>,
    /// The files that were read, by the paths that the user wrote.
    files: BTreeSet<PathBuf>,
}

/// A path that is read from another place than its text says.
#[derive(PartialEq)]
struct Alias {
    written: PathBuf,
    actual: PathBuf,
}

thread_local! {
    static SCOPE: RefCell<Option<Scope>> = const { RefCell::new(None) };
}

/// Restores the enclosing scope, also after a panic.
struct Enclosing(Option<Scope>);

impl Drop for Enclosing {
    fn drop(&mut self) {
        SCOPE.set(self.0.take());
    }
}

/// Calls `read` with the substitutes in effect, and adds the input files that it has used to `files`.
pub fn with_inputs<T>(
    substitute: &Substitute,
    files: &mut BTreeSet<PathBuf>,
    read: impl FnOnce() -> T,
) -> T {
    let scope =
        Scope { substitute: Arc::clone(substitute), aliases: Vec::new(), files: BTreeSet::new() };
    let _enclosing = Enclosing(SCOPE.replace(Some(scope)));
    let result = read();
    files.extend(SCOPE.take().into_iter().flat_map(|scope| scope.files));
    result
}

/// Returns the file or folder to read for a path as a user wrote it.
///
/// A leading `~/` is the home folder. Shells expand it only at the beginning of a word, not after `cell:` or a comma.
#[must_use]
pub fn path(text: &str) -> PathBuf {
    let written = PathBuf::from(text);
    let below_home = if text == "~" { Some("") } else { text.strip_prefix("~/") };
    let expanded = below_home.and_then(|below| Some(std::env::home_dir()?.join(below)));

    SCOPE.with_borrow_mut(|scope| {
        let Some(scope) = scope else { return expanded.unwrap_or(written) };
        let Some(actual) = (scope.substitute)(&written).or(expanded) else { return written };
        let alias = Alias { written, actual: actual.clone() };
        if !scope.aliases.contains(&alias) {
            scope.aliases.push(alias);
        }
        actual
    })
}

/// Notes that the content of a file is used, so that no output replaces the file.
///
/// A study is not told of streams, because they cannot be read again.
pub fn note_input(file: &Path) {
    user_files::note_input(file);
    SCOPE.with_borrow_mut(|scope| {
        if let Some(scope) = scope.as_mut().filter(|_| file.is_file()) {
            let as_written = scope.aliases.iter().find_map(|alias| {
                let below = file.strip_prefix(&alias.actual).ok()?;
                Some(alias.written.iter().chain(below).collect())
            });
            scope.files.insert(as_written.unwrap_or_else(|| file.to_owned()));
        }
    });
}
