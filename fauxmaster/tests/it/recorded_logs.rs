//! The recorded starts of job logs, and the widths of their jobs.

use fauxmaster::focus::metrics_for;
use fauxmaster::measure::{Command, Input, Measured, Setup};
use serde_json::{Value, json};
use test_support::outside_trace;

use crate::disciplines::{list, table};
use crate::program::is_refused;
use crate::tables::{Site, assert_near};

/// Returns the same three jobs as a table and as SWF. They waited for 0 s, two days and 480 s, and could all have started at once.
fn logs(processors: u32) -> [Site; 2] {
    let jobs = [(0, 0), (10, 172_800), (20, 480)];
    let rows = jobs.map(|(at, waited)| format!("{at},{},100,12", at + waited));
    let swf = Site::new("swf:@/log.swf");
    let lines = (1..).zip(jobs).map(|(id, (at, waited)): (u32, _)| {
        format!("{id} {at} {waited} 100 12 -1 -1 12 500 -1 1 1 -1 -1 -1 -1 -1 -1")
    });
    swf.write("log.swf", [format!("; MaxProcs: {processors}")].into_iter().chain(lines));
    [
        table(
            &format!("cpu {processors}"),
            &format!("submit,start,duration,cpu {}", rows.join(" ")),
        ),
        swf,
    ]
}

#[test]
fn the_recorded_schedule_has_the_starts_of_the_log() {
    for site in logs(36) {
        site.replay("--recorded --drain --jobs out.csv");
        assert_eq!(site.column("out.csv", "waiting_time"), "0.0 172800.0 480.0");
        let wait = &site.replay("--recorded")["metrics"]["wait_s"];
        assert_eq!(
            (&wait["mean"], &wait["by_width"]["10-99"]["count"]),
            (&json!(57_760.0), &json!(3))
        );
    }
    let without = table("cpu 4", "submit,duration 0,5").run("replay --recorded --trace");
    assert!(String::from_utf8_lossy(&without.stderr).contains("the recorded schedule is unknown"));
}

#[test]
fn a_replay_is_held_against_the_record_while_the_arrivals_are_its_own() {
    for site in logs(12) {
        assert_eq!(list(&site, "--queue fcfs", "waiting_time"), [0.0, 90.0, 180.0]);
        let metrics = &site.replay("--queue fcfs --drain")["metrics"];
        assert_near(&metrics["wait_over_recorded"]["value"], 90.0 / 57_760.0, 1e-9);
        assert_near(&metrics["wait_rank_correlation"]["value"], 0.5, 1e-9);
        let doubled = site.replay("--queue fcfs --drain --load 2");
        assert!(doubled["metrics"]["wait_over_recorded"]["value"].is_null());
    }
}

/// Returns a replay as a study sets it up, with its trace.
pub(crate) fn set_up(trace: &str, options: &str) -> (Setup, Input) {
    let words = ["--trace", trace].into_iter().chain(options.split_whitespace());
    let matches = Command::Replay.parser().try_get_matches_from(words).unwrap();
    let setup = Setup::new(Command::Replay, &matches, false, Default::default()).unwrap();
    let input = setup.read().unwrap();
    (setup, input)
}

pub(crate) fn number(measured: &Measured, name: &str) -> Option<f64> {
    measured.numbers.iter().find(|number| number.name == name).map(|number| number.value)
}

#[test]
fn a_study_of_a_log_shows_how_its_waits_compare_with_the_record() {
    for site in logs(12) {
        let (setup, input) =
            set_up(&site.trace, "--queue fcfs --drain --warm-up 0s --pass-every 0s");
        let measured = setup.run(&input, 1, None, &mut ()).unwrap();
        for (name, expected) in [
            ("recorded_wait_s", 57_760.0),
            ("wait_over_recorded", 90.0 / 57_760.0),
            ("wait_rank_correlation", 0.5),
        ] {
            assert_near(&json!(number(&measured, name)), expected, 1e-9);
            let is_shown = |resamples| metrics_for(&input, resamples).iter().any(|it| it == name);
            assert!(is_shown(false) && !is_shown(true), "{name}");
        }
        assert_eq!(number(&measured, "nodes_after_drain"), None);
    }
}

#[test]
fn the_record_is_as_itself_with_dependencies_and_when_it_is_cut_off() {
    let site = table(
        "cpu 4",
        "id,submit,start,end,cpu,after 1,0,0,1000,4, 2,0,1100,2000,4,1 3,5,2000,2100,4,",
    );
    for options in ["", "--children open", "--until 1500s"] {
        let metrics = &site.replay(&format!("--recorded {options}"))["metrics"];
        assert_eq!(
            metrics["wait_over_recorded"],
            json!({ "value": 1.0, "lower_bound": false }),
            "{options}"
        );
    }
}

#[test]
fn width_is_gpus_in_a_gpu_cluster_and_json_has_the_notes() {
    let report = table("cpu,gpu 64,8", "submit,duration,cpu,gpu,colour 0,5,40,0,red 0,5,20,4,red")
        .replay("");
    let widths = report["metrics"]["wait_s"]["by_width"].as_object().unwrap();
    assert!(widths.keys().eq(["0", "2-9"]));
    assert!(report["notes"].to_string().contains("unread columns: colour"));
    let codes = report["note_codes"].as_array().unwrap();
    assert!(codes.iter().any(|note| note["code"] == "unread_columns"), "{codes:?}");
    assert_eq!(codes.len(), report["notes"].as_array().unwrap().len());
}

#[test]
fn a_replay_and_a_description_have_the_values_of_the_notes() {
    let site = table("cpu,count 64,3", "submit,duration,cpu,colour,size 0,5,40,red,L 9,5,20,red,M");
    let described: Value =
        serde_json::from_slice(&site.run("describe --json --trace").stdout).unwrap();

    for report in [site.replay(""), described] {
        let codes = report["note_codes"].as_array().unwrap();
        let note = |code: &str| codes.iter().find(|note| note["code"] == code).unwrap();
        assert_eq!(note("unread_columns")["columns"], json!(["colour", "size"]));
        assert_eq!(note("machine_totals")["machine_count"], 3);
        assert_eq!(note("machine_totals")["cores"], 192.0);
        assert!(note("machine_totals")["file"].as_str().unwrap().ends_with("machines.csv"));
    }
}

#[test]
fn a_workload_is_drawn_from_a_file_whose_name_looks_like_options() {
    for name in ["week --at work.csv", "week --for work.csv", "week --from work.csv"] {
        for format in ["jobs", "part:2:jobs"] {
            let site = Site::new(&format!("synthetic:0.01,from={format}:{name}"));
            site.write(name, ["submit,duration,cpu", "0,500,1", "0,900,1", "600,500,1"]);
            let report = site.replay("--cluster 2:cpu=4 --until 10m");
            assert!(report["trace"].as_str().unwrap().contains("work.csv"), "{format}:{name}");
        }
    }

    let missing = "synthetic:0.01,from=gone --at work.csv";
    is_refused(
        &["replay", "--trace", missing, "--cluster", "2:cpu=4"],
        &["gone --at work.csv: cannot read"],
    );
}

#[test]
fn a_dump_alone_gives_the_waits_of_its_cluster() {
    let Some(folder) = outside_trace("slurm-sacct") else { return };
    let site = Site::new(folder.join("phillips.txt.gz").to_str().unwrap());
    let metrics = &site.replay("--cluster infer --queue easy")["metrics"];
    assert_near(&metrics["wait_over_recorded"]["value"], 1.0, 0.1);
}
