//! Measures replays without reading their traces: a contended cell, and a log of a batch system.

use std::fmt::Write as _;
use std::path::Path;

use criterion::{Criterion, criterion_group, criterion_main};
use fauxmaster::measure::{Command, Setup};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const JOB_COUNT: u32 = 30_000;
const PROCESSOR_COUNT: u32 = 128;

/// Measures a replay in which tasks really wait.
fn measure(criterion: &mut Criterion, name: &str, trace: &str, options: &str) {
    let words = ["--trace", trace].into_iter().chain(options.split(' '));
    let matches = Command::Replay.parser().get_matches_from(words);
    let setup = Setup::new(Command::Replay, &matches, false, Default::default())
        .expect("the options go together");
    let input = setup.read().expect("the trace is sound");
    let replay = || setup.run(&input, 1, None, &mut ()).expect("the replay ends");
    let numbers = replay().numbers;
    assert!(numbers.iter().any(|it| it.name == "cpu_waiting" && it.value > 0.0), "nothing waits");

    let mut group = criterion.benchmark_group("replay");
    group.sample_size(10);
    group.bench_function(name, |bencher| bencher.iter(replay));
    group.finish();
}

fn contended(criterion: &mut Criterion) {
    for policy in ["borg-hybrid", "kube-default"] {
        let options = format!("--accounting limits --load 1.5 --policy {policy}");
        measure(criterion, &format!("contended/{policy}"), "part:1000:google-2011-4h", &options);
    }
}

/// Writes a log in the Standard Workload Format with an offered load of about 0.8. Real logs may not be redistributed.
fn write_log(path: &Path) {
    let mut random = StdRng::seed_from_u64(1);
    let (mut log, mut submit_s) = (format!("; MaxProcs: {PROCESSOR_COUNT}\n"), 0);
    for job in 1..=JOB_COUNT {
        submit_s += random.random_range(0..640);
        let (size, run_s) = (1 << random.random_range(0..7), random.random_range(1..3600));
        let asked_s = run_s * random.random_range(1..5);
        let _ = writeln!(
            log,
            "{job} {submit_s} 0 {run_s} {size} -1 -1 {size} {asked_s} -1 1 1 1 1 1 1 -1 -1"
        );
    }
    std::fs::write(path, log).expect("cargo has made the folder");
}

fn batch_log(criterion: &mut Criterion) {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("batch.swf");
    write_log(&path);
    for queue in ["easy", "conservative"] {
        let trace = format!("swf:{}", path.display());
        measure(criterion, &format!("batch/{queue}"), &trace, &format!("--queue {queue}"));
    }
}

criterion_group!(benches, contended, batch_log);
criterion_main!(benches);
