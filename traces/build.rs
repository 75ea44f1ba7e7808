//! Passes a hash of all that decides how a trace is parsed to the compiler, for the keys of the cache.
//!
//! It leaves out the scheduler and the programs, so that whoever changes a policy keeps the cache.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::{fs, io};

const SOURCES: &[&str] = &[
    "src",
    "kube/src",
    "model/src",
    "tables/src",
    "data",
    "../cell/src",
    "../cell/jobfile/src",
    "../fauxmaster/warnings/src",
    "../Cargo.lock",
];

fn main() -> io::Result<()> {
    let mut hasher = DefaultHasher::new();
    SOURCES.iter().try_for_each(|path| add(Path::new(path), &mut hasher))?;
    println!("cargo::rustc-env=READERS_HASH={:016x}", hasher.finish());
    Ok(())
}

fn add(path: &Path, hasher: &mut DefaultHasher) -> io::Result<()> {
    if path.is_dir() {
        let paths = fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
        let mut paths = paths.collect::<io::Result<Vec<_>>>()?;
        paths.sort();
        return paths.iter().try_for_each(|path| add(path, hasher));
    }
    let is_source = path.extension().is_some_and(|it| it == "rs" || it == "gz" || it == "lock");
    if is_source && path.is_file() && !path.ends_with("tests.rs") {
        // A new file counts only once a known one names it.
        println!("cargo::rerun-if-changed={}", path.display());
        (path, fs::read(path)?).hash(hasher);
    }
    Ok(())
}
