//! Studies on a real Slurm.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

#[path = "slurm_cluster.rs"]
mod cluster;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use self::cluster::Cluster;
use crate::site::{Site, wait_until};

/// Jobs end at once, and a small limit makes a study need several arrays.
const SETTINGS: &str = "KillWait=1\nMaxArraySize=3";

impl Cluster {
    fn site(&self, study: &str) -> Site {
        Site {
            environment: vec![("SLURM_CONF", self.folder.path().join("slurm.conf"))],
            ..Site::new(study)
        }
    }
}

/// Returns the ids of the processes that do bundles of this site.
fn workers(site: &Site) -> Vec<String> {
    let program = site.path("out/work/programs");
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let own = processes.filter(|it| {
        fs::read_link(it.path().join("exe")).is_ok_and(|exe| exe.starts_with(&program))
    });
    own.map(|it| it.file_name().into_string().unwrap()).collect()
}

#[test]
fn killed_runs_and_tasks_are_repeated_while_the_user_is_away_and_give_the_local_bytes() {
    let Some(cluster) = Cluster::start(4, SETTINGS) else { return };
    let mut site = cluster.site(
        "run: replay
options: { trace: 'swf:log.swf', warm-up: 0s, drain: true }
vary: { policy: [best-fit, random-fit], offered-load: [0.7, 0.9] }
resample: true
seeds: 3",
    );
    let cache = site.path("cache");
    site.environment.push(("FAUXMASTER_CACHE", cache.clone()));
    // A run that parses replaces its entry by a new file.
    let entries = || fs::read_dir(&cache).unwrap().map(|it| it.unwrap().metadata().unwrap().ino());
    site.run("run study.yaml --out local");
    let submit =
        "run study.yaml --out out --on slurm --bundle 3 --detach -- --hold --job-name=mine";
    let (said, noted) = site.ends(0, submit);
    assert!(said.contains("12 of 12 runs wait or run on Slurm"), "{said}");
    assert!(
        noted.contains("job 1: 9 runs in 3 tasks") && noted.contains(": 3 runs in 1 task\n"),
        "{noted}"
    );
    assert_eq!(cluster.call("squeue -h -r -o %j"), "mine\n".repeat(4));
    assert!(
        !site.ends(0, submit).1.contains("submitted"),
        "runs that Slurm has are not submitted twice"
    );

    // A pipe in the place of the trace holds each task in its first run.
    fs::rename(site.path("log.swf"), site.path("saved.swf")).unwrap();
    assert!(Command::new("mkfifo").arg(site.path("log.swf")).status().unwrap().success());
    let pipe = fs::File::options().read(true).write(true).open(site.path("log.swf")).unwrap();
    cluster.call("scontrol release Name=mine");
    let reads_pipe = |id: &String| {
        let mut open = fs::read_dir(format!("/proc/{id}/fd")).into_iter().flatten().flatten();
        open.any(|it| fs::read_link(it.path()).is_ok_and(|path| path == site.path("log.swf")))
    };
    wait_until("all tasks read the pipe", || {
        workers(&site).into_iter().filter(reads_pipe).count() == 4
    });
    fs::rename(site.path("saved.swf"), site.path("log.swf")).unwrap();
    fs::remove_dir_all(&cache).unwrap();
    cluster.call("scancel 1_0");
    wait_until("that task is gone", || workers(&site).len() == 3);
    cluster.call(&format!("kill -9 {}", workers(&site).join(" ")));
    drop(pipe);
    cluster.drain();
    assert_eq!(site.files("out/runs").len(), 9, "tasks repeat a killed run by themselves");
    let parsed: Vec<u64> = entries().collect();
    assert!(!parsed.is_empty(), "tasks share the user's cache");

    let (said, noted) = site.ends(1, "gather out --no-wait");
    assert!(said.contains("3 of 12 runs") && noted.contains("3 runs in 1 task"), "{said}{noted}");
    cluster.call("scontrol release Name=mine");
    site.run("gather out");
    assert_eq!(Vec::from_iter(entries()), parsed, "later tasks parse nothing");
    assert_eq!(site.read("out/results.csv"), site.read("local/results.csv"));
    assert!(site.run("verify out --sample 2").contains("all the same"));
}

#[test]
fn a_run_that_always_fails_is_tried_a_bounded_number_of_times() {
    let Some(cluster) = Cluster::start(4, SETTINGS) else { return };
    let site = cluster.site("run: compact\noptions: { trace: 'cell:cell.yaml', trials: 1 }\nvary: { clone: [1, 2] }\nseeds: 1");
    site.write("cell.yaml", &crate::site::CELL.replace("count: 60", "count: 200"));
    assert!(
        site.ends(2, "run study.yaml --out out --on slurm -- --partition=none")
            .1
            .contains("invalid partition")
    );
    site.run("run study.yaml --out out --print-commands");
    assert!(!site.ends(1, "gather out").1.contains("sbatch"), "the runs are another engine's now");
    let (said, noted) = site.ends(1, "run study.yaml --out out --on slurm --retries 1");
    assert_eq!(noted.matches("FAILED clone=1 seed=1: more than 0.2% of").count(), 1, "{noted}");
    assert!(said.contains("1 MISSING") && noted.matches("submitted").count() == 1, "{said}{noted}");
    let mut attempts: Vec<_> = site
        .files("out/work/attempts")
        .keys()
        .map(|id| site.read(&format!("out/work/attempts/{id}")))
        .collect();
    attempts.sort();
    assert_eq!(attempts, ["1", "2"]);
}
