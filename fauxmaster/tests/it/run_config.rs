//! The one description of a run: only values count, and what is written about a replay does not change it.

use std::fs::File;
use std::io::Write;

use clap::FromArgMatches;
use fauxmaster::measure::{Command, Setup};
use fauxmaster::run::{Edition, Run, RunConfig};
use flate2::Compression;
use flate2::write::GzEncoder;
use replay::{Paused, Watch};
use serde_json::{Value, json};

use crate::options::sites;
use crate::tables::{Site, assert_near};

/// Options beside which every default is written.
const CONTEXTS: [&str; 9] = [
    "",
    "--queue=easy",
    "--queue=tiresias --policy=kube-default",
    "--queue=fair-share --after-eviction=restart",
    "--schedulers=2",
    "--policy=best-fit+optimizer",
    "--policy=kube-record:none.json",
    "--reclaim=medium",
    "--policy=recorded",
];

fn resolve(line: &[String]) -> anyhow::Result<Run> {
    RunConfig::from_arg_matches(&Command::Replay.parser().try_get_matches_from(line)?)?.resolve()
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

/// Returns `--name=value` for each option whose help states a default.
fn defaults(command: Command) -> Vec<String> {
    let parser = command.parser();
    let default_of = |arg: &clap::Arg| {
        let help = arg.get_help()?.to_string();
        let in_help =
            help.rsplit_once("[default: ").map(|it| it.1.trim_end_matches(']').to_owned());
        let own = arg.get_default_values().first().map(|it| it.to_str().unwrap().to_owned());
        Some(format!("--{}={}", arg.get_long()?, own.or(in_help)?))
    };
    let all = parser.get_arguments().filter_map(default_of);
    all.filter(|it| !it.starts_with("--trace=")).collect()
}

/// Returns the defaults of the help that no option of a context changes.
fn defaults_beside(context: &str) -> Vec<String> {
    let holds = |option: &String| match option.split('=').next().unwrap() {
        name if context.contains(&format!("{name}=")) => false,
        // The help says that these follow other options.
        "--accounting" | "--usage-ratio" | "--after-eviction" => false,
        // These wait for the content of the trace.
        "--average-until" | "--usage-clock" => false,
        _ => true,
    };
    defaults(Command::Replay).into_iter().filter(holds).collect()
}

#[test]
fn writing_any_default_gives_the_same_run() {
    assert!(defaults(Command::Replay).len() >= 17, "{:?}", defaults(Command::Replay));
    for trace in ["google-2011-4h", "swf:log.swf", "openb:nodes.csv,pods.csv", "jobs:jobs.csv"] {
        for context in CONTEXTS.iter().filter(|it| !it.ends_with("recorded")) {
            let key = |more: &str| {
                let line = format!("--trace={trace} {context} {more}");
                resolve(&words(&line))
                    .unwrap_or_else(|error| panic!("{line}: {error}"))
                    .key()
                    .unwrap()
            };
            for option in defaults_beside(context) {
                assert_eq!(key(&option), key(""), "{trace} {context} {option}");
            }
        }
    }
    for command in [Command::Pack, Command::Compact] {
        let key = |line: &[String]| {
            let matches = command.parser().get_matches_from(line);
            Setup::new(command, &matches, false, Default::default()).unwrap().fingerprint().unwrap()
        };
        assert!(defaults(command).len() >= 6);
        assert_eq!(key(&defaults(command)), key(&[]));
    }
}

#[test]
fn reclaim_refuses_another_accounting_on_any_trace() {
    for trace in ["google-2011-4h", "swf:log.swf"] {
        let line = format!("--trace={trace} --reclaim=medium --accounting=limits");
        assert!(resolve(&words(&line)).unwrap_err().to_string().starts_with("--reclaim takes"));
    }
}

#[test]
fn writing_all_defaults_gives_the_same_report() {
    for site in sites() {
        for context in ["--warm-up=0s", "--warm-up=0s --queue=easy --drain"] {
            let report = |more: &str| {
                let output = site.run(&format!("replay --json {context} {more} --trace"));
                assert!(output.status.success(), "{output:?}");
                String::from_utf8(output.stdout).unwrap()
            };
            assert_eq!(report(&defaults_beside(context).join(" ")), report(""));
        }
    }
}

#[test]
fn a_run_is_written_as_the_options_that_give_it_again() {
    let more = [
        "--preset=google-2011",
        "--rules=master --after-eviction=continue --pass-every=1s --grace-period=0s",
        "--queue=tiresias --thresholds=1h,2h --for=2h",
        "--queue=drf --weights=ann=2,ben=3 --scheduling-interval=0s",
        "--scale --usage-ratio=cpu=0.5,ram=0.5",
    ];
    for trace in ["google-2011-4h", "swf:log.swf", "jobs:jobs.csv"] {
        for context in CONTEXTS.iter().filter(|it| !it.ends_with("recorded")).chain(&more) {
            let run = resolve(&words(&format!("--trace={trace} {context}"))).unwrap();
            let written = [vec![format!("--trace={}", run.trace)], run.settings()].concat();
            assert_eq!(resolve(&written).unwrap(), run, "{trace} {context}");
            let stored: RunConfig = serde_json::from_value(run.to_json().into()).unwrap();
            assert_eq!(stored.resolve().unwrap(), run, "{trace} {context}");
        }
    }
}

#[test]
fn the_engine_gets_the_defaults_of_a_run() {
    let site = Site::swf(2, [(0, 9, 1), (9000, 9, 1)]);
    let run = resolve(&[format!("--trace={}", site.trace)]).unwrap();
    let mut work = run.read().unwrap();
    let options = run.prepare(&mut work, run.options(None).unwrap()).unwrap();
    let expected = replay::Options {
        pass_every_us: 0,
        after_eviction: replay::AfterEviction::Restart,
        warm_up_us: 0,
        ..replay::Options::new(options.policy.clone(), scheduler::Accounting::Limits)
    };
    assert_eq!(options.name(), "least-loss");
    assert_eq!(format!("{options:?}"), format!("{expected:?}"));
    assert!(work.scenario.drains && !work.scenario.is_of_0_6);
    assert_eq!(run.budget, replay::Options::SEARCH_STEPS);
}

/// Returns a log of seven hours on four nodes of four processors.
fn job_log() -> Site {
    let mut site = Site::swf(
        16,
        (0..60_u32)
            .map(|at| (400 * u64::from(at), 900 + 70 * u64::from(at * 7 % 30), 1 + at * 5 % 7)),
    );
    let text = std::fs::read_to_string(site.folder.path().join("log.swf")).unwrap();
    site.write("log.swf", ["; MaxNodes: 4", text.trim_end()]);
    // Each job ends at its time limit.
    site.trace += " --columns requested=9:s";
    site
}

#[test]
fn records_and_checkpoints_leave_a_job_log_on_its_pool() {
    let site = job_log();
    let pooled = site.replay("--drain --jobs jobs.csv");
    assert_eq!(site.replay("--drain --tasks tasks.csv"), pooled);
    assert_eq!(site.replay("--drain --checkpoint state")["metrics"], pooled["metrics"]);
    let placed = site.replay("--drain --per-processor --tasks placed.csv");
    assert_ne!(placed["metrics"]["empty_machines"], pooled["metrics"]["empty_machines"]);
    assert_eq!(site.replay("--drain --events events")["metrics"], placed["metrics"]);

    // A pool has the rows of single processors, on the nodes that its jobs name.
    let [mut ours, mut theirs] = ["tasks.csv", "placed.csv"].map(|file| site.rows(file));
    for job in site.rows("jobs.csv") {
        let of_job = ours.iter().filter(|it| it["job_id"] == job["job_id"]);
        let mut nodes: Vec<u32> =
            of_job.map(|it| it["machine"]["node-".len()..].parse().unwrap()).collect();
        nodes.dedup();
        let ranges = job["allocated_resources"].split(' ').flat_map(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            first.parse::<u32>().unwrap()..=last.parse().unwrap()
        });
        assert_eq!(nodes, ranges.collect::<Vec<_>>(), "{job:?}");
    }
    for rows in [&mut ours, &mut theirs] {
        rows.iter_mut().for_each(|row| drop(row.remove("machine")));
        rows.sort();
    }
    assert_eq!(ours, theirs);
}

/// Keeps the state after the first hour.
#[test]
fn a_checkpoint_changes_no_result_on_a_full_cell_or_under_a_discipline() {
    let (log, mut google) = (job_log(), job_log());
    google.trace = "part:40:google-2011-4h".to_owned();
    let tight = "--start empty --offered-load 1.05 --accounting limits --until 150m --policy";
    for (site, options) in [
        (&log, "--drain --queue conservative".to_owned()),
        (&google, format!("{tight} borg-hybrid")),
        (&google, format!("{tight} kube-default")),
    ] {
        let whole = site.replay(&options);
        assert_eq!(site.replay(&format!("{options} --checkpoint state")), whole, "{options}");
    }
}

#[derive(Default)]
struct FirstPause(Option<String>);

impl Watch for FirstPause {
    fn paused(&mut self, paused: &Paused) {
        self.0.get_or_insert_with(|| serde_json::to_string(paused).unwrap());
    }
}

#[test]
fn a_checkpoint_of_an_earlier_release_resumes_with_the_command_that_wrote_it() {
    let site = job_log();
    let line =
        format!("--trace={} --warm-up=0s --accounting=reclaimed --per-processor", site.trace);
    let matches = Command::Replay.parser().get_matches_from(words(&line));
    let config = RunConfig::from_arg_matches(&matches).unwrap();
    let run = RunConfig { edition: Edition::V0_6, ..config }.resolve().unwrap();
    let mut work = run.read().unwrap();
    let options = run.prepare(&mut work, run.options(None).unwrap()).unwrap();
    let mut first = FirstPause::default();
    work.replay(&options, &mut first, true, None).unwrap();
    // The header as `b6ab818` wrote it for `--warm-up 0s`.
    let header = json!({ "version": 1, "options": {
        "trace": site.trace, "trace_sha256": work.recording.sha256, "policy": "borg-hybrid", "policy_file": null,
        "accounting": "Reclaimed(UsageRatio { cpu_permille: 270, ram_permille: 790 })", "queue": "RoundRobin",
        "seed": 1, "sample": null,
        "options": {
            "until": null, "after_eviction": "continue", "never_ran": "hold", "children": "follow", "back_off": false,
            "load": null, "cells": null, "machines_fail": null, "pass_every": "1s", "master_away": null,
            "warm_up": "0s", "sample_every": "1h",
        },
    }});
    let mut file = GzEncoder::new(
        File::create(site.folder.path().join("state")).unwrap(),
        Compression::fast(),
    );
    // Releases saved no scheduler.
    let mut state = first.0.unwrap();
    state.drain(state.find(r#""scheduler":"#).unwrap()..state.rfind(r#""devices":"#).unwrap());
    write!(file, "{header}\n{state}").unwrap();
    file.finish().unwrap();
    let resume = |more: &str| {
        let output =
            site.run(&format!("replay --warm-up 0s --json --checkpoint state {more} --trace"));
        (
            String::from_utf8(output.stderr).unwrap(),
            serde_json::from_slice::<Value>(&output.stdout).ok(),
        )
    };
    for (option, difference) in [
        ("--seed 2", "seed 1 instead of 2"),
        ("--accounting limits", r#"accounting "reclaimed" instead of "limits""#),
        ("--queue fifo", r#"queue "round-robin" instead of "fifo""#),
        ("--spread", "spread false instead of true"),
    ] {
        let (said, _) = resume(option);
        assert!(said.contains(difference), "{option}: {said}");
    }
    let (said, report) = resume("--lenient");
    assert!(said.contains("goes on from 1.00 h"), "{said}");
    // Release 0.6 gives these results without a checkpoint. It does not drain, and ignores the time limits.
    let report = report.unwrap();
    assert_eq!(report["policy"], "borg-hybrid");
    assert_eq!(report["end_s"], 26_110.0);
    assert_eq!(
        report["tasks"],
        json!({ "begun": 237, "ended": 197, "running": 14, "waiting": 26, "held": 0 })
    );
    assert_near(&report["metrics"]["wait_s"]["mean"], 135_290.0 / 60.0, 1e-9);
    assert_near(&report["metrics"]["cpu_allocation"]["value"], 0.914_711_796_246, 1e-9);
}
