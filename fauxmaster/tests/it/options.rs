//! Every option of a replay changes the result or is refused, in every policy family and format.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::tables::{Job, Site};

const POLICIES: [&str; 4] = ["borg-hybrid", "kube-default", "random-fit", "best-fit+optimizer"];

/// Each option with the policies and formats where the right result is the same as without it.
const OPTIONS: [(&str, &[&str]); 31] = [
    ("--machine-mtbf 1h --repair-time 5m", &[]),
    ("--racks 2 --rack-mtbf 20m", &[]),
    ("--accounting right-sized", &[]),
    ("--reclaim medium", &[]),
    ("--preset google-2011", &[]),
    ("--decision-time job=3s", &[]),
    ("--rules master", &[]),
    ("--start-delay 2s", &[]),
    ("--pass-every 7s", &[]),
    ("--master-away 2m/5m", &[]),
    ("--offered-load 0.5", &[]),
    ("--load 1.5", &[]),
    ("--cells 2", &[]),
    ("--until 9h", &[]),
    ("--sample-every 10m", &[]),
    ("--seed 2", &[]),
    ("--sample 1", &[]),
    // Equal tasks leave nothing to improve.
    ("--budget 0", &["swf"]),
    ("--scale", &[]),
    ("--auto-limits", &[]),
    // All jobs are production, whose limits have to fit anyway.
    ("--usage-ratio cpu=0.5,ram=0.5", &["swf"]),
    ("--band-ratio production:cpu=0.5,ram=0.5", &["swf"]),
    // It is the default of these formats.
    ("--drain", &["swf", "openb", "alibaba-2017"]),
    ("--drain=false", &["google-2011"]),
    ("--queue fifo", &["google-2011", "openb", "alibaba-2017"]),
    // There is one user.
    ("--queue round-robin", &["openb", "alibaba-2017"]),
    // Jobs have one task, or machines one processor.
    ("--spread", &["openb", "swf"]),
    // These formats have no initial tasks, no second priority and no machine failures.
    ("--start recorded", &["swf", "openb", "alibaba-2017"]),
    ("--after-eviction continue", &["swf", "openb", "alibaba-2017"]),
    ("--grace-period 20s", &["swf", "openb", "alibaba-2017"]),
    ("--machines-fail 3x", &["swf", "openb", "alibaba-2017"]),
];

/// Options that say what is read or written, that must not change the result, or that the tests of
/// `replay` try on the traces that they need.
const ELSEWHERE: &str = "--trace --lenient --quiet --brief --full --policy --recorded --events --checkpoint --jobs \
    --tasks --metrics --json --warm-up --no-equivalence --no-cache --no-index --never-ran --children --back-off \
    --schedulers --service-decision-time --conflicts --commit --cluster --columns --from --for --export --hash-names \
    --oracle --preemption-cost --weights --half-life --thresholds --gang-rack --per-processor \
    --migrate --migration-budget --fewest-machines --slurm-conf --ignore-settings --speeds --cpu-contention --checkpoint-interval \
    --catalogue --autoscaler --rent-after --spot-rate --spot-series --power-model --carbon --series-start --speeds-relative-to --check-invariants --attempts --rentals \
--usage --right-size --max-cpu-unserved --max-memory-shortage --redeploy --spread-services --taint-gpu-nodes --whole-gpus \
--preemption --draw-priorities --average-until --usage-clock";

pub(crate) fn sites() -> [Site; 4] {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let mut draw =
        |at: u64| (600 + 20 * at, random.random_range(200..900), random.random_range(1..7));
    let work: Vec<(u64, u64, u32)> = (0..80).map(&mut draw).collect();
    let jobs = work.iter().enumerate().map(|(id, &(at_s, runs_s, cores))| Job {
        user: ["ann", "ben", "cid"][id % 3],
        priority: [0, 9][id % 2],
        count: 3,
        gib: 9.0,
        ..Job::new(if id < 2 { 0 } else { at_s }, runs_s, cores.into())
    });
    let google = Site::google(&[(8.0, 32.0); 16], &jobs.collect::<Vec<_>>());
    google.write("machine_events/part-1.csv", ["1200000000,3,1,,,"]);
    let alibaba = Site::new("alibaba-2017:@");
    alibaba.write("server_event.csv", (1..9).map(|id| format!("0,{id},add,,16,0.5,0.5")));
    let tasks = work
        .iter()
        .map(|(at, runs, cores)| format!("{at},{},{at},1,3,Terminated,{cores}00,0.07", at + runs));
    alibaba.write("batch_task.csv", tasks);
    [google, Site::swf(32, work.clone()), Site::openb(8, work), alibaba]
}

/// Returns what a replay computed, without what merely repeats its options; `None` if it is refused.
fn outcome(site: &Site, options: &str) -> Option<impl PartialEq + use<>> {
    // In the pool of a job log, the policy has nothing to choose.
    let output = site.run(&format!(
        "replay --warm-up 0s --quiet --json --per-processor --tasks t.csv {options} --trace"
    ));
    let said = String::from_utf8(output.stderr).unwrap();
    if !output.status.success() {
        assert_eq!((output.status.code(), said.lines().count()), (Some(2), 1), "{options}: {said}");
        return None;
    }
    let mut report: Value = serde_json::from_slice(&output.stdout).unwrap();
    Some((site.rows("t.csv"), ["metrics", "samples", "autoscaling"].map(|key| report[key].take())))
}

#[test]
fn each_option_is_honoured_or_refused() {
    let (mut ignored, mut honoured) = (Vec::new(), Vec::new());
    for site in sites() {
        let format = site.trace.split(':').next().unwrap();
        for policy in POLICIES {
            let plain = outcome(&site, &format!("--policy {policy}")).unwrap();
            for (option, same_in) in OPTIONS {
                match outcome(&site, &format!("--policy {policy} {option}")) {
                    Some(changed) if changed != plain => honoured.push(option),
                    Some(_) if !same_in.contains(&format) && !same_in.contains(&policy) => {
                        ignored.push(format!("{format} {policy} {option}"));
                    }
                    Some(_) | None => {}
                }
            }
        }
    }
    assert!(ignored.is_empty(), "{ignored:#?}");
    OPTIONS.iter().for_each(|(it, _)| assert!(honoured.contains(it), "{it} never has an effect"));
}

#[test]
fn no_option_is_missing_from_the_list() {
    let help = String::from_utf8(Site::new("--help").run("replay").stdout).unwrap();
    let listed = OPTIONS.iter().flat_map(|it| it.0.split(' ')).chain(ELSEWHERE.split(' '));
    let listed: Vec<&str> = listed.collect();
    let lines: Vec<&str> = help.lines().filter(|line| line.starts_with("      --")).collect();
    assert!(lines.len() > OPTIONS.len());
    for line in lines {
        assert!(listed.contains(&line.trim_start().split([' ', '[']).next().unwrap()), "{line}");
    }
}
