//! No program opens or creates a user's file without this crate, so a new option cannot forget the check.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The crates that get files from users. The daemons write only to their data folders.
const CRATES: [&str; 7] = [
    "borgcfg",
    "cell/jobfile",
    "experiments",
    "fauxmaster",
    "optimizer",
    "python/native",
    "traces",
];

const WRITES: &[&str] = &[
    "File::create",
    "File::options",
    "OpenOptions",
    "fs::write",
    "fs::copy",
    "fs::rename",
    ".persist(",
    "Writer::from_path",
];
const READS: &[&str] = &["File::open", "fs::read(", "fs::read_to_string", "Reader::from_path"];

/// Source files that write by themselves.
const WRITERS: &[&str] = &[
    // These call `check_output` first.
    "experiments/src/fidelity/play/report.rs",
    "experiments/src/folder.rs",
    "experiments/src/study/inputs.rs",
    "experiments/src/study/report.rs",
    "fauxmaster/src/checkpoint.rs",
    "fauxmaster/src/records.rs",
    // These refuse a file that exists, or a folder that has files.
    "fauxmaster/src/kube/record/file.rs",
    "traces/src/export/parquet.rs",
    "traces/src/export/settings.rs",
    "traces/src/export/tables_2011.rs",
    // These write to a folder that the program has made for itself.
    "borgcfg/src/command/dev.rs",
    "fauxmaster/src/kube/real/binary/process.rs",
    "fauxmaster/src/kube/real/binary/program.rs",
    "fauxmaster/src/kube/real/binary/running.rs",
    "traces/src/cache/folder.rs",
];

/// Source files that read by themselves.
const READERS: &[&str] = &[
    // These call `note_input`, or read a file that has been noted.
    "experiments/src/study/inputs.rs",
    "fauxmaster/src/reading.rs",
    "traces/tables/src/input/file.rs",
    "traces/tables/src/input/long_text.rs",
    "traces/tables/src/input/watch.rs",
    "traces/src/google_2011/workload_file.rs",
    // These read earlier outputs, which may be replaced.
    "borgcfg/src/command/import.rs",
    "experiments/src/stored.rs",
    "experiments/src/study/plan.rs",
    "experiments/src/study/report.rs",
    "experiments/src/study/store.rs",
    "experiments/src/study/verify.rs",
    "experiments/src/study/why/pages.rs",
    "experiments/src/verify.rs",
    "fauxmaster/src/checkpoint.rs",
    "fauxmaster/src/program/mistaken_output.rs",
    "fauxmaster/src/records.rs",
    "traces/src/export/parquet.rs",
    // These only find out what a file is.
    "experiments/src/public_traces.rs",
    "traces/tables/src/input/listing.rs",
    // These read files of the system or of the program itself.
    "borgcfg/src/command/dev.rs",
    "borgcfg/src/command/export.rs",
    "experiments/src/borgcfg.rs",
    "experiments/src/host.rs",
    "experiments/src/program/study.rs",
    "fauxmaster/src/kube/real/binary/process.rs",
    "fauxmaster/src/measure/mod.rs",
    "fauxmaster/src/pack.rs",
    "traces/src/cache/folder.rs",
    "traces/src/memory.rs",
    // `borgcfg login` writes only to its configuration folder.
    "borgcfg/src/command/members.rs",
];

fn add_sources(path: &Path, sources: &mut Vec<PathBuf>) {
    let name = path.file_name().unwrap().to_str().unwrap();
    if ["tests", "tests.rs", "testing.rs", "fixtures.rs", "build.rs", "target"].contains(&name) {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            add_sources(&entry.unwrap().path(), sources);
        }
    } else if name.ends_with(".rs") {
        sources.push(path.to_owned());
    }
}

/// Returns the source files that contain one of the calls outside their unit tests.
fn files_with(calls: &[&str]) -> BTreeSet<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut sources = Vec::new();
    for folder in CRATES {
        add_sources(&root.join(folder), &mut sources);
    }

    sources.retain(|path| {
        let text = fs::read_to_string(path).unwrap();
        let code = text.split("mod tests {").next().unwrap();
        let is_call = |call: &str| {
            // `CsvFile::create` is no call of `File::create`.
            code.match_indices(call).any(|(start, _)| {
                call.starts_with('.') || !code[..start].ends_with(char::is_alphanumeric)
            })
        };
        calls.iter().copied().any(is_call)
    });
    sources.iter().map(|path| path.strip_prefix(&root).unwrap().display().to_string()).collect()
}

#[track_caller]
fn check(calls: &[&str], exceptions: &[&str], remedy: &str) {
    let found = files_with(calls);
    let listed: BTreeSet<String> = exceptions.iter().map(|&path| path.to_owned()).collect();
    let unlisted: Vec<_> = found.difference(&listed).collect();
    assert!(unlisted.is_empty(), "{unlisted:?}: use {remedy}, or list the file here with a reason");
    let outdated: Vec<_> = listed.difference(&found).collect();
    assert!(outdated.is_empty(), "{outdated:?}: remove these files from the list");
}

#[test]
fn every_output_is_checked() {
    check(WRITES, WRITERS, "`user_files::OutputFile`");
}

#[test]
fn every_input_is_noted() {
    check(READS, READERS, "`user_files::open`");
}
