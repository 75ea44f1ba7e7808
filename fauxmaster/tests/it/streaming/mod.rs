//! A trace that is streamed in short stretches gives the results of the same trace in memory.

mod drawn;
mod hooked;
mod paged_usage;
mod program;

use std::path::Path;

use clap::FromArgMatches;
use fauxmaster::measure::Command;
use fauxmaster::run::{Run, RunConfig};
use fauxmaster::work::Work;
use proptest::prelude::*;
use replay::demand::PlainDemand;
use replay::records::{AttemptRecord, JobRecord, TaskRecord};
use replay::{Paused, Watch, offered_load};
use traces::history::History;
use traces::stream::Sizes;

use self::drawn::Dice;

/// All records of a replay, and its pauses.
#[derive(Default)]
struct Log {
    lines: Vec<String>,
    /// Each with the number of lines before it.
    pauses: Vec<(usize, String)>,
    most_tasks: usize,
}

impl Watch for Log {
    fn begins(&mut self, history: &History) {
        self.most_tasks = self.most_tasks.max(history.lives.len());
    }

    fn paused(&mut self, paused: &Paused) {
        self.pauses.push((self.lines.len(), serde_json::to_string(paused).unwrap()));
    }

    fn wants_records(&self) -> bool {
        true
    }

    fn wants_attempts_and_rentals(&self) -> bool {
        true
    }

    fn task_ended(&mut self, record: TaskRecord) {
        self.lines.push(format!("{record:?}"));
    }

    fn job_ended(&mut self, record: JobRecord) {
        self.lines.push(format!("{record:?}"));
    }

    fn attempt_ended(&mut self, record: AttemptRecord) {
        self.lines.push(format!("{record:?}"));
    }
}

fn resolve(options: &str) -> anyhow::Result<Run> {
    let matches = Command::Replay.parser().try_get_matches_from(options.split_whitespace());
    RunConfig::from_arg_matches(&matches.unwrap_or_else(|error| panic!("{options}: {error}")))?
        .resolve()
}

/// Replays work. The last lines of the log are the report and the notes about the trace.
fn replay(
    run: &Run,
    mut work: Work,
    resample: Option<u64>,
    hooks: Option<u64>,
    paused: Option<&str>,
) -> anyhow::Result<Log> {
    resample.map(|seed| work.draw_jobs(seed)).transpose()?;
    let memory = hooked::Memory::default();
    let custom = hooks.map(|seed| hooked::policy(seed, &memory));
    let options = run.prepare(&mut work, run.options(custom)?)?;
    if !work.recording.gangs {
        let by_replay =
            offered_load::measure(work.stretches(false, None).as_mut(), &options, &mut ())?;
        if !run.trace.contains("jobs:") {
            assert_eq!(work.offered_load(&options)?, by_replay);
        } else if !work.is_streamed()
            && let Some(mut demand) = PlainDemand::new(&work.recording, &options)
        {
            // A table reports this load only if its arrivals cannot be scaled. Otherwise it has that of a job log.
            demand.add_whole(&work.recording);
            assert_eq!(demand.offered_load().unwrap_or(by_replay), by_replay);
        }
    }
    let (mut log, paused) =
        (Log::default(), paused.map(|text| serde_json::from_str(text).unwrap()));
    let report = work.replay(&options, &mut log, false, paused)?;
    log.lines.splice(..0, memory.calls());
    log.lines.extend(serde_json::to_string_pretty(&report)?.lines().map(str::to_owned));
    log.lines.push(format!("{:?} {:?}", work.recording.doctor, work.recording.cell.users));
    Ok(log)
}

#[track_caller]
fn assert_same(ours: &[String], theirs: &[String], case: &str) {
    if let Some(line) = ours.iter().zip(theirs).position(|(ours, theirs)| ours != theirs) {
        let before = theirs[line.saturating_sub(3)..line].join("\n");
        panic!("{case}\n{before}\nstreamed: {}\nin memory: {}", ours[line], theirs[line]);
    }
    assert_eq!(ours.len(), theirs.len(), "{case}");
}

/// Draws traces and options until the options go together, and compares the replays.
fn check(seed: u64, draw: fn(&mut Dice, &Path) -> String) {
    let mut dice = Dice(seed);
    for _ in 0..100 {
        let folder = tempfile::tempdir().unwrap();
        let options = draw(&mut dice, folder.path());
        let Ok(run) = resolve(&options) else { continue };
        let resample =
            Some(dice.below(300)).filter(|&seed| seed < 100 && !options.contains("--recorded"));
        let sizes =
            Sizes { whole_task_count: 0, whole_us: 0, piece_task_count: 1 + dice.below(12) };
        let hooks = Some(dice.below(1 << 20))
            .filter(|&hooks| hooks < 1 << 18 && !options.contains("--recorded"));
        let case =
            format!("seed {seed}, resample {resample:?}, hooks {hooks:?}, {sizes:?}: {options}");

        let whole = run.read().and_then(|work| replay(&run, work, resample, hooks, None));
        let streamed = |paused| {
            run.read_streamed(sizes).and_then(|work| replay(&run, work, resample, hooks, paused))
        };
        let (whole, log) = match (whole, streamed(None)) {
            (Ok(whole), Ok(log)) => (whole, log),
            (whole, log) => {
                let [whole, log] =
                    [whole, log].map(|result| result.err().map(|error| format!("{error:#}")));
                assert_eq!(log, whole, "{case}");
                continue;
            }
        };
        assert_same(&log.lines, &whole.lines, &case);
        // The state of hooks is in no checkpoint.
        if hooks.is_some() && !log.pauses.is_empty() {
            return;
        }
        let Some((line_count, paused)) = log.pauses.get(log.pauses.len() / 2) else { continue };
        return assert_same(
            &streamed(Some(paused)).unwrap().lines,
            &whole.lines[*line_count..],
            &format!("resumed, {case}"),
        );
    }
    panic!("seed {seed}: no options gave a replay in stretches");
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        cases: std::env::var("PROPTEST_CASES").map_or(40, |count| count.parse().unwrap()),
        max_shrink_iters: 0,
        failure_persistence: None,
        ..Default::default()
    })]

    #[test]
    fn stretches_change_no_result_of_a_job_table(seed: u64) {
        check(seed, drawn::job_table);
    }

    #[test]
    fn stretches_change_no_result_of_plain_jobs(seed: u64) {
        check(seed, drawn::plain_table);
    }

    #[test]
    fn stretches_change_no_result_of_alibabas_tables_of_2017(seed: u64) {
        check(seed, drawn::alibaba_2017_tables);
    }

    #[test]
    fn stretches_change_no_result_of_an_swf_log(seed: u64) {
        check(seed, drawn::swf_log);
    }

    #[test]
    fn stretches_change_no_result_of_googles_tables_of_2019(seed: u64) {
        check(seed, drawn::google_2019_tables);
    }

    #[test]
    fn stretches_change_no_result_of_googles_tables_of_2011(seed: u64) {
        check(seed, drawn::google_tables);
    }
}

#[test]
fn a_replay_holds_only_the_tasks_of_its_present() {
    let folder = tempfile::tempdir().unwrap();
    let rows = (0..700).fold("id,submit,duration,cpu,tasks\n".to_owned(), |rows, job| {
        rows + &format!("j{job},{},60,1,100\n", 100 * job)
    });
    std::fs::write(folder.path().join("jobs.csv"), rows).unwrap();
    let run = resolve(&format!(
        "--trace jobs:{}/jobs.csv --cluster 2:cpu=96 --policy best-fit",
        folder.path().display()
    ))
    .unwrap();
    let mut work = run.read_streamed(Sizes::USUAL).unwrap();
    assert!(work.is_streamed() && work.recording.lives.len() < 10);

    let options = run.prepare(&mut work, run.options(None).unwrap()).unwrap();
    let mut log = Log::default();
    let report = work.replay(&options, &mut log, false, None).unwrap();
    assert_eq!(report.tasks.begun, 70_000);
    assert!(log.most_tasks < 9000, "{}", log.most_tasks);
}
