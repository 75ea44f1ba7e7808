//! Files as people save them, and the bound on what an import may make of them.
//!
//! In: a path. Out: text whose lines end in `\n`, from UTF-8 or from UTF-16 with a byte order mark.

use std::cell::Cell;
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};

use crate::Error;
use crate::tree::Node;

/// Longest file in MiB. Our own limit: room for 1,000 services of a hundred lines.
const FILE_MIB_MAX: u64 = 4;

/// Most that an import may read and copy, in MiB. Our own limit.
const BUDGET_MIB: usize = 64;

/// Least that a file counts in the budget, so that small files cannot be opened without end.
const FILE_BYTES_MIN: usize = 4096;

/// Deepest nesting of YAML, of variables, of `extends` and of `include`. Our own limit, which keeps
/// recursion on the stack; the deepest field of Compose is at level 9.
pub(crate) const DEPTH_MAX: usize = 32;

/// Bytes that an import may still make. Aliases, variables, `extends` and `include` multiply each
/// other, so they share one bound.
pub(crate) struct Budget(Cell<usize>);

impl Budget {
    pub(crate) fn new() -> Self {
        Self(Cell::new(BUDGET_MIB << 20))
    }

    pub(crate) fn spend(&self, bytes: usize) -> Result<(), String> {
        let left = self.0.get().checked_sub(bytes);
        self.0
            .set(left.ok_or_else(|| format!("the project expands to more than {BUDGET_MIB} MiB"))?);
        Ok(())
    }
}

/// Reads a file. If it cannot be opened, the error is at the field `named_by`.
pub(crate) fn read(budget: &Budget, path: &Path, named_by: Option<&Node>) -> Result<String, Error> {
    let file = path.display().to_string();
    let error = |problem: String| match named_by {
        Some(node) => node.error(format!("{file}: {problem}")),
        None => Error::about(&file, problem),
    };
    let bytes = user_files::open(path).and_then(|it| jobfile::read_up_to(it, FILE_MIB_MAX));
    let bytes = bytes.map_err(|problem| error(problem.to_string()))?;
    budget.spend(bytes.len().max(FILE_BYTES_MIN)).map_err(error)?;
    let encoding = Encoding::for_bom(&bytes).map_or(UTF_8, |(encoding, _)| encoding);
    let (text, is_malformed) = encoding.decode_with_bom_removal(&bytes);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    if let Some(at) = text.find(|c| c == '\0' || (is_malformed && c == '\u{fffd}')) {
        let line = text[..at].matches('\n').count() as u64 + 1;
        return Err(Error::at(&file, line, "", "neither UTF-8 nor UTF-16 with a byte order mark"));
    }
    Ok(text)
}
