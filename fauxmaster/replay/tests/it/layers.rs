//! The structure of the engine: who imports whom, and who may change what.

use std::fs;
use std::path::Path;

/// Returns the source files that have one of these texts in their code, without comments, white space and unit tests.
fn files_with(texts: &[&str]) -> Vec<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut unread = vec![root.clone()];
    let mut found = Vec::new();
    while let Some(path) = unread.pop() {
        if path.is_dir() {
            unread.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let source = fs::read_to_string(&path).unwrap();
        let lines = source.lines().take_while(|line| *line != "mod tests {");
        let code: String = lines
            .filter(|line| !line.trim_start().starts_with("//"))
            .flat_map(str::split_whitespace)
            .collect();
        let is_test =
            ["tests.rs", "testing.rs", "fixtures.rs"].iter().any(|name| path.ends_with(name));
        if !is_test && texts.iter().any(|text| code.contains(text)) {
            found.push(path.strip_prefix(&root).unwrap().display().to_string());
        }
    }
    assert!(!found.is_empty(), "no file has any of {texts:?}, so the rule checks nothing");
    found
}

#[track_caller]
fn assert_only_in(places: &[&str], texts: &[&str]) {
    let mut files = files_with(texts);
    files.retain(|file| !places.iter().any(|place| file.starts_with(place)));
    assert!(files.is_empty(), "{texts:?} belongs in {places:?}, and is also in {files:?}");
}

#[test]
fn the_kernel_imports_no_controller_and_the_invariants_import_no_kernel() {
    assert_only_in(&["lib.rs", "engine/"], &["engine::"]);
    assert_only_in(&["engine/"], &["controllers::"]);
    // One event has the log of a job.
    assert_only_in(&["engine/", "controllers/", "kernel/", "metrics/event.rs"], &["kernel::"]);
}

#[test]
fn only_the_kernel_changes_the_cell() {
    assert_only_in(&["engine/mod.rs"], &["implEngine", "'w>Engine<"]);
    assert_only_in(&["engine/mod.rs"], &["kernel.apply("]);
    assert_only_in(&["kernel/"], &["implKernel", "'a>Kernel<", "'w>Kernel<"]);
    // The description of a trace has phases of its own.
    assert_only_in(&["kernel/tasks.rs", "describe/"], &[".phase="]);
    assert_only_in(&["kernel/transitions/"], &[".set_phase(", ".set_up(", ".set_open("]);
    assert_only_in(&["kernel/transitions/", "kernel/pause.rs"], &[".put(", ".rearrange("]);
}

#[test]
fn the_state_of_the_kernel_does_not_depend_on_the_kernel() {
    let users = files_with(&["Kernel<"]);
    for state in [
        "setup",
        "agenda",
        "tasks",
        "machines",
        "handover",
        "relations",
        "work",
        "timeline",
        "session",
    ] {
        assert!(!users.contains(&format!("kernel/{state}.rs")), "{state}");
    }
}
