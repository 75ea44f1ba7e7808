//! `experiments fidelity --trace` on real cells. Dependencies fix the order of events, and no time is compared.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::{has_real_cells, interrupted};

/// A folder with a table of jobs.
struct Workplace(TempDir);

impl Workplace {
    fn new(jobs: &str) -> Self {
        let place = Self(tempfile::tempdir().unwrap());
        place.write_jobs(jobs);
        place
    }

    fn write_jobs(&self, jobs: &str) {
        let text = format!("id,submit,duration,cpus,nodes,priority,time_limit,after {jobs} ");
        fs::write(self.0.path().join("jobs.csv"), text.replace(' ', "\n")).unwrap();
    }

    fn run(&self, line: &str) -> Output {
        let mut words = line.split(' ');
        let program =
            Path::new(env!("CARGO_BIN_EXE_experiments")).with_file_name(words.next().unwrap());
        Command::new(program).args(words).current_dir(self.0.path()).output().unwrap()
    }

    fn json(&self, line: &str) -> Value {
        let output = self.run(&format!("{line} --json"));
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice(&output.stdout).unwrap()
    }

    fn assert_refuses(&self, options: &str, problem: &str) {
        let output = self.run(&format!("experiments fidelity {options}"));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(problem), "{options}: {said}");
        assert!(!self.0.path().join("out").exists());
    }

    fn rows(&self, file: &str) -> Vec<BTreeMap<String, String>> {
        let reader = csv::Reader::from_path(self.0.path().join(file)).unwrap();
        reader.into_deserialize().map(Result::unwrap).collect()
    }

    /// Checks the jobs of both sides in the order of their ends, each with its preemptions.
    fn assert_ends(&self, expected: &str) {
        let mut rows = self.rows("out/fidelity/jobs.csv");
        rows.sort_by_key(|it| it["ended_s"].parse::<f64>().unwrap().to_bits());
        for side in ["simulated", "measured"] {
            let ends = rows
                .iter()
                .filter(|it| it["side"] == side)
                .map(|it| format!("{}:{}", it["job_id"], it["preemptions"]));
            assert_eq!(ends.collect::<Vec<_>>().join(" "), expected, "{side}");
        }
    }
}

/// Removes the cell of a workplace.
struct Down<'a>(&'a Workplace);

impl Drop for Down<'_> {
    fn drop(&mut self) {
        self.0.run("borgcfg dev down --folder cell");
    }
}

const PLAY: &str = "experiments fidelity --trace jobs.csv --speed-up 100 --runs 1 --seeds 1";

#[test]
fn a_local_cell_ends_and_preempts_jobs_as_predicted() {
    if !has_real_cells() {
        return;
    }
    // The gang preempts `low` when `first` has ended. `low` keeps its place ahead of `next`, and `huge` fits nowhere.
    let place = Workplace::new(
        "low,0,800,3,1,0,, first,0,200,2,1,200,, next,0,1,3,1,0,, gang,0,50,4,2,200,,first huge,0,1,9,3,0,,",
    );
    let port = test_support::reserve_ports();
    let options = format!(
        "--cluster 1:cpu=3 --cluster 1:cpu=2 --policies best-fit --grace-period 100ms --port {port}"
    );
    // A run that fails leaves the earlier report whole, and the next run replaces that report.
    let out = place.0.path().join("out/fidelity");
    fs::create_dir_all(&out).unwrap();
    for name in ["prediction.json", "results.json"] {
        fs::write(out.join(name), "earlier").unwrap();
    }
    let taken = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
    assert!(!place.run(&format!("{PLAY} {options}")).status.success());
    drop(taken);
    assert!(out.join("next-prediction.json").exists());
    for name in ["prediction.json", "results.json"] {
        assert_eq!(fs::read_to_string(out.join(name)).unwrap(), "earlier");
    }

    let report = place.json(&format!("{PLAY} {options}"));
    assert!(!out.join("next-prediction.json").exists());
    place.assert_ends("first:0 gang:0 low:1 next:0");
    assert!(report["notes"].to_string().contains("such as huge"), "{report}");
    let read =
        |name: &str| fs::read_to_string(place.0.path().join("out/fidelity").join(name)).unwrap();
    let prediction: Value = serde_json::from_str(&read("prediction.json")).unwrap();
    assert_eq!(prediction["rows"][0]["simulated"], report["rows"][0]["simulated"]);
    assert_eq!(prediction["rows"][0]["measured"], json!({}));
    assert_eq!(read("scatter.csv").matches(",job,").count(), 4);
}

#[test]
fn the_users_cell_keeps_its_jobs_and_its_settings_and_exports_the_workload() {
    if !has_real_cells() {
        return;
    }
    let (place, port) = (
        Workplace::new("long,0,20000,1,1,0,, urgent,0,20000,2,1,200,,"),
        test_support::reserve_ports().to_string(),
    );
    let (cell, _down) = (format!("--cell 127.0.0.1:{port} --user admin"), Down(&place));
    let borgcfg = |line: &str| place.json(&format!("borgcfg {cell} {line}"));
    borgcfg(&format!(
        "dev up --folder cell --port {port} --prefix own{port} --masters 1 --borglets 2 --cpu 3 --ram 1GiB"
    ));
    borgcfg(&format!("settings {}", test_support::NO_MACHINE_TIMEOUT));
    let job = "{name: other, priority: 1, count: 2, different_machines: true, limit: {cpu: 1, ram: 32MiB}, \
               run: {command: [sleep, '600'], restart: always}}";
    fs::write(place.0.path().join("other.yaml"), job).unwrap();
    borgcfg("submit other.yaml --wait");
    let (play, settings) = (format!("{PLAY} {cell}"), borgcfg("settings"));
    let count = |what: &str| {
        let events =
            String::from_utf8(place.run(&format!("borgcfg {cell} events --json")).stdout).unwrap();
        events.matches(what).count()
    };
    place.assert_refuses(&format!("--trace jobs.csv {cell} --queue easy"), "its job \"other\"");
    let (words, before): (Vec<&str>, _) = (play.split(' ').skip(1).collect(), count("\"other\""));
    assert_eq!(interrupted(place.0.path(), &words, |_| count("\"started\"") >= 4), Some(130));
    assert_eq!((count("job-killed"), count("\"other\"")), (2, before));

    fs::remove_dir_all(place.0.path().join("out")).unwrap();
    place.write_jobs("a,0,1,1,1,0,, b,0,1,1,1,1,, c,0,1,1,1,2,,");
    place.assert_refuses(&format!("--trace jobs.csv {cell}"), "might preempt");
    borgcfg("kill other --wait");
    // Without `fcfs`, `small` would overtake the gang.
    place.write_jobs(
        "slow,0,9000,3,1,0,100, gang,0,10,6,2,0,, small,0,10,1,1,0,, last,0,10,1,1,0,,small",
    );
    place.json(&format!("{play} --queue fcfs --columns requested=time_limit:s"));
    place.assert_ends("slow:0 gang:0 small:0 last:0");
    assert_eq!(borgcfg("settings"), settings);

    borgcfg("export trace --out trace");
    let source = format!("google-2019:{}/trace", place.0.path().display());
    let history = traces::history(&source, Default::default(), Default::default()).unwrap();
    let (other, id) = (&history.cell.jobs[0], cell::JobId::from_index);
    assert!(
        other.different_machines
            && other.tasks.len() == 2
            && history.terms(id(0)).unwrap().is_service
    );
    assert_eq!(Vec::from_iter((0..7).filter(|&at| history.is_gang(id(at)))), [4]);
    assert_eq!((history.dependencies.len(), history.requested_us.len()), (1, 1));
    for (options, queue, state) in
        [("--quiet", "fcfs", "timeout"), ("--recorded", "recorded", "failed")]
    {
        let report =
            place.json(&format!("fauxmaster replay --trace trace --jobs again.csv {options}"));
        let jobs = place.rows("again.csv").split_off(3);
        let order: String = jobs.iter().filter_map(|it| it["job_id"].chars().last()).collect();
        assert_eq!(
            (&report["queue"], &*order, &*jobs[0]["final_state"]),
            (&json!(queue), "0123", state)
        );
        assert_eq!(jobs[0]["preemptions"], "0");
    }
}

#[test]
fn what_cannot_be_played_is_refused_before_anything_is_written() {
    let place = Workplace::new("a,0,100000,1,1,0,,");
    place.assert_refuses("--queue easy", "--trace");
    for (options, problem) in [
        ("65:cpu=1", "a local cell at most 64"),
        ("1:cpu=1 --policies best-fit+optimizer", "a live cell has no policy"),
        ("1:cpu=1 --queue easy,easy", "named twice"),
        ("1:cpu=1 --half-life 1h", "needs --queue fair-share"),
        ("1:cpu=1 --speed-up 1", "more than a day"),
        ("1:cpu=1 --start-up-ms 5", "cannot be used with"),
        ("1:cpu=1 --out .", "no empty folder"),
    ] {
        place.assert_refuses(&format!("--trace jobs.csv --cluster {options}"), problem);
    }
}
