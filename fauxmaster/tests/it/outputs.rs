//! The files of a replay are whole although it was broken off and resumed.

#![cfg(target_os = "linux")]

use std::fs;
use std::io::Read;

use flate2::read::MultiGzDecoder;

use crate::tables::Site;

const HOURS: &str = "part:20:google-2011-4h";

fn outputs(name: &str) -> String {
    let export =
        if cfg!(feature = "parquet") { format!("--export {name}-export") } else { String::new() };
    format!("--events {name} {export} --jobs {name}-jobs.csv --tasks {name}-tasks.csv")
}

/// Replays up to the end, where it fails: the checkpoint is that of the first pause, and the files have more.
fn break_off(site: &Site, options: &str) {
    let line =
        format!("replay --warm-up 0s {options} --checkpoint state --metrics /dev/full --trace");
    let said = String::from_utf8(site.run(&line).stderr).unwrap();
    assert!(said.contains("cannot write `/dev/full`"), "{said}");
}

fn text(site: &Site, name: &str) -> String {
    let (bytes, mut text) = (fs::read(site.folder.path().join(name)).unwrap(), String::new());
    match name.ends_with(".gz") {
        true => MultiGzDecoder::new(&bytes[..]).read_to_string(&mut text),
        false => (&bytes[..]).read_to_string(&mut text),
    }
    .unwrap();
    text
}

#[test]
fn a_resumed_replay_writes_the_same_rows() {
    let synthetic = format!("synthetic:0.3,from={HOURS}");
    for (trace, options) in [
        (HOURS, "--machines-fail 20x"),
        (&synthetic, ""),
        (HOURS, "--auto-limits --scale --until 2h"),
    ] {
        let site = Site::new(trace);
        let whole = site.replay(&format!("{options} {}", outputs("a")));
        let options = format!("{options} {}", outputs("b"));
        break_off(&site, &options);
        assert!(!site.folder.path().join("b-jobs.csv").exists());
        assert_eq!(site.replay(&format!("{options} --checkpoint state")), whole, "{options}");
        let tables =
            ["machine", "task", "job"].map(|it| format!("/{it}_events/part-00000-of-00001.csv.gz"));
        for file in tables.iter().map(String::as_str).chain(["-jobs.csv", "-tasks.csv"]) {
            let [first, second] = ["a", "b"].map(|name| text(&site, &format!("{name}{file}")));
            assert!(first == second && !first.is_empty(), "{options}: {file}");
        }
        if cfg!(feature = "parquet") {
            let [first, second] = ["a", "b"].map(|name| {
                let folder = site.folder.path().join(format!("{name}-export"));
                Site::new(&format!("google-2019:{}", folder.display())).replay("--recorded")
            });
            assert_eq!(
                (&first["metrics"], &first["tasks"]),
                (&second["metrics"], &second["tasks"])
            );
        }
        let names = fs::read_dir(&site.folder).unwrap().map(|it| it.unwrap().path());
        assert_eq!(names.filter(|it| it.extension().is_some_and(|it| it == "draft")).count(), 0);
    }
}

#[test]
fn a_file_that_would_lack_rows_is_refused() {
    let site = Site::swf(2, [(0, 9, 1), (9000, 9, 1)]);
    break_off(&site, "--jobs jobs.csv");
    let refuses = |options: &str, expected: &str| {
        let output = site.run(&format!("replay --warm-up 0s --checkpoint state {options} --trace"));
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && said.contains(expected), "{options}: {said}");
    };
    refuses("", "of a replay with --jobs");
    refuses("--jobs jobs.csv --events events", "of a replay without --events");
    refuses("--jobs other.csv", "give the same path as then");
    refuses("--jobs ./state", "named twice");
    // The checks change no result, so they may begin with the resumed replay.
    site.replay("--checkpoint state --jobs jobs.csv --check-invariants");
}

#[test]
fn the_events_of_an_autoscaled_replay_have_the_new_limits() {
    let site = Site::new(HOURS);
    site.replay("--auto-limits --until 2h --events events");
    let rows = text(&site, "events/task_events/part-00000-of-00001.csv.gz");
    let (mut limits, mut lowered_count) = (std::collections::BTreeMap::new(), 0);
    for row in rows.lines().map(|it| it.split(',').collect::<Vec<_>>()) {
        let cpu: f64 = row[9].parse().unwrap_or(0.0);
        let before = limits.insert((row[2], row[3]), cpu);
        // Kind 8 is the update of a running task.
        lowered_count += usize::from(row[5] == "8" && before.is_some_and(|it| cpu < it));
    }
    assert!(lowered_count > 50, "{lowered_count}");
}
