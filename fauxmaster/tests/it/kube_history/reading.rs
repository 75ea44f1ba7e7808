//! What the reader finds in recordings, and what a recorder may leave out.

use std::io::{Read, Write};

use serde_json::{Value, json};
use traces::history::{ActEnd, Arrival, DecisionKind, History};
use traces::kube::{RECORDED_KINDS, Redaction};

use super::rules::random_script;
use super::{File, POLICIES, Script, on, patched, pod, replay};
use crate::program::is_refused;

fn shared_text() -> Option<String> {
    let file = std::fs::File::open(test_support::shared("reference/kube-history/events.jsonl.gz")?)
        .unwrap();
    let mut text = String::new();
    flate2::read::GzDecoder::new(file).read_to_string(&mut text).unwrap();
    Some(text)
}

fn read(bytes: &[u8]) -> Result<History, String> {
    let file = File::of("");
    std::fs::write(file.path(), bytes).unwrap();
    traces::history(
        &format!("kube-history:{}", file.path()),
        Default::default(),
        Default::default(),
    )
    .map_err(|error| error.to_string())
}

fn rewritten(text: &str, change: impl Fn(Value) -> Value) -> String {
    text.lines().map(|line| format!("{}\n", change(serde_json::from_str(line).unwrap()))).collect()
}

#[track_caller]
fn assert_same_replays(one: &str, other: &str) {
    for options in
        ["--recorded", "--policy kube-1.34", "--policy shape-fit-2 --autoscaler karpenter-style"]
    {
        let metrics = |text| {
            let outcome = replay(File::of(text).path(), options);
            let starts: Vec<f64> = outcome.attempts.iter().map(|attempt| attempt.start).collect();
            (
                ["nodes", "nodes_in_use", "cpu_waiting", "stranded_cpu", "preemptions"]
                    .map(|key| outcome.metric(key)),
                starts,
            )
        };
        assert_eq!(metrics(one), metrics(other), "{options}");
    }
}

#[test]
fn the_facts_of_a_real_recording_are_found() {
    let Some(text) = shared_text() else { return };
    let history = read(text.as_bytes()).unwrap();
    assert!(
        history
            .doctor
            .lines(|_| true)
            .concat()
            .contains("nodes: 6; pods: 45; pods that only replace victims: 5")
    );
    let arriving = |arrival| history.lives.iter().filter(|life| life.arrival == arrival).count();
    assert_eq!(
        [Arrival::AtBeginning, Arrival::FromOutside, Arrival::ByUpdate].map(arriving),
        [14, 31 - 5, 0]
    );
    assert_eq!(
        [ActEnd::Finish, ActEnd::Fail].map(|end| history
            .acts
            .iter()
            .filter(|act| act.end == end)
            .count()),
        [17, 1]
    );
    let decided = |kind| history.decisions.iter().filter(|decision| decision.kind == kind).count();
    assert_eq!([DecisionKind::Preempt, DecisionKind::MachineLeft].map(decided), [2, 3]);

    let file = File::of(&text);
    let recorded = replay(file.path(), "--recorded");
    assert_eq!(
        json!([recorded.report["tasks"]["running"], recorded.report["tasks"]["waiting"]]),
        json!([13, 0])
    );
    assert_eq!(recorded.metric("preemptions"), 2.0);
    assert_eq!(recorded.starts("train"), "10@g1 11@g1 23@g1");
    assert_eq!(recorded.starts("db"), "8@a1 8@b1 143@b3");
    for policy in POLICIES {
        let outcome = replay(file.path(), &format!("--policy {policy}"));
        assert_eq!(outcome.report["tasks"]["running"], 13, "{policy}");
        // The disk of db-1 keeps it in its zone after the drain.
        assert!(
            outcome.starts("db").starts_with("8@a1 8@b1 140@b"),
            "{policy}: {}",
            outcome.starts("db")
        );
    }
}

#[test]
fn the_lines_of_kube_scheduler_simulator_give_the_same_replays() {
    let Some(text) = shared_text() else { return };
    let converted = rewritten(&text, |mut line| {
        let mut resource = line["object"].take();
        let event = match line["type"].as_str().unwrap() {
            "ADDED" => "Add",
            "MODIFIED" => "Update",
            _ => "Delete",
        };
        if event == "Delete" {
            let metadata = &resource["metadata"];
            let names = json!({"name": metadata["name"], "namespace": metadata["namespace"].as_str().unwrap_or("")});
            resource = json!({"apiVersion": resource["apiVersion"], "kind": resource["kind"], "metadata": names});
        }
        json!({"time": line["time"].as_str().unwrap().replace('Z', "000000+09:00"), "event": event, "resource": resource})
    });
    assert_same_replays(
        &text,
        &converted.replace("\"time\":\"2026-12-31T12", "\"time\":\"2026-12-31T21"),
    );
}

#[test]
fn the_stored_fields_give_the_same_replays_also_when_hashed() {
    for text in shared_text().into_iter().chain([random_script(1).text()]) {
        for salt in [None, Some([7; 32])] {
            let stored = rewritten(&text, |mut line| {
                let object = line["object"].take();
                let Some(kind) = RECORDED_KINDS.iter().find(|kind| object["kind"] == kind.name)
                else {
                    return json!({"time": line["time"], "type": "BOOKMARK"});
                };
                line["object"] = Redaction { salt }.stored(kind, &object);
                // The recorder marks the end of the first lists instead.
                line["object"]["metadata"]["creationTimestamp"] =
                    object["metadata"]["creationTimestamp"].clone();
                line
            });
            assert_same_replays(&text, &stored);
            assert_eq!(
                ["agent", "shop", "\"app", "\"a1\""].iter().any(|name| stored.contains(name)),
                salt.is_none()
            );
        }
    }
}

#[test]
fn a_victim_and_its_replacement_are_one_task_with_the_work_of_the_last_run() {
    let mut script = Script::with_nodes("a1");
    let preempted =
        json!([{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]);
    let [first, second] = ["Job/work-0", "Job/work-1"].map(|name| pod(name, 1.0, &on("a1")));
    script.set(10, first.clone());
    script
        .set(50, patched(first, &json!({"status": {"phase": "Failed", "conditions": preempted}})));
    script.set(70, second.clone());
    script.set(430, patched(second, &json!({"status": {"phase": "Succeeded"}})));
    assert_eq!(script.replay("--recorded").starts("work"), "10@a1 70@a1");
    let spared = script.replay("");
    assert_eq!(spared.starts("work"), "10@a1");
    assert_eq!((spared.metric("nodes_in_use") * 3600.0).round(), 360.0);
}

#[test]
fn a_file_opens_wherever_it_is_cut_but_not_if_it_is_damaged() {
    let text = random_script(1).text();
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(text.as_bytes()).unwrap();
    let mut packed = encoder.finish().unwrap();
    for whole in [text.as_bytes(), &packed] {
        for missing in (2..400).step_by(7) {
            let cut = &whole[..whole.len() - missing];
            let notes = read(cut).unwrap().doctor.lines(|_| true).concat();
            assert!(
                notes.contains("break off") || whole[cut.len() - 1..=cut.len()].contains(&b'\n'),
                "{notes}"
            );
        }
    }
    *packed.iter_mut().nth_back(5).unwrap() ^= 1;
    assert!(read(&packed).unwrap_err().contains("damaged"));
}

#[test]
fn a_wrong_line_is_named_with_its_field() {
    let mut script = Script::with_nodes("a1");
    script.set(1, pod("Job/work-0", 1.0, &on("a1")));
    for (right, wrong, message) in [
        ("\"cpu\":1.0", "\"cpu\":\"x\"", "spec.containers[0].resources.requests.cpu"),
        ("\"nodeName\":\"a1\"", "\"nodeName\":1", "spec.nodeName"),
        ("1970-01-01T00:00:01Z", "soon", "`time`"),
        ("1970-01-01T00:00:01Z", "2970-01-01T00:00:01Z", "ten years"),
        ("\"kind\":\"Pod\"", "\"kind\"", "not a JSON object"),
    ] {
        let error = read(script.text().replace(right, wrong).as_bytes()).unwrap_err();
        assert!(error.contains(":2: ") && error.contains(message), "{error}");
    }
}

#[test]
fn what_would_lose_the_rules_of_the_cluster_is_refused() {
    let file = File::of(&random_script(1).text());
    let trace = format!("kube-history:{}", file.path());
    let folder = tempfile::tempdir().unwrap();
    for option in [
        "--spread",
        "--migrate=1m",
        "--autoscaler=per-task",
        "--machines-fail=2",
        &format!("--events={}/out", folder.path().display()),
    ] {
        is_refused(
            &["replay", "--trace", &trace, option],
            &["a Kubernetes recording does not go with"],
        );
    }
    is_refused(&["replay", "--trace", &format!("part:2:{trace}")], &["cannot be divided"]);
    is_refused(&["pack", "--trace", &trace, "--at", "peak"], &["--manifests"]);
}

#[test]
fn only_the_known_part_of_a_key_stays_readable() {
    let key = "startup-taint.cluster-autoscaler.kubernetes.io/payroll";
    let node = json!({"spec": {"taints": [{"key": key}]}});
    let stored = |salt| Redaction { salt }.stored(&RECORDED_KINDS[0], &node).to_string();
    assert!(stored(None).contains(key));
    assert!(stored(Some([7; 32])).contains("-taint.cluster-autoscaler.kubernetes.io/h"));
    assert!(!stored(Some([7; 32])).contains("payroll"));
}

#[test]
fn a_last_gap_is_replayed_as_far_as_pods_were_recorded() {
    let mut script = Script::with_nodes("a1");
    script.set(0, pod("Job/work-0", 1.0, &on("a1")));
    script.0.insert(70, vec![json!({"type": "GAP", "since": "1970-01-01T00:01:00Z"})]);
    let end_second = |script: &Script| read(script.text().as_bytes()).unwrap().end_us / 1_000_000;
    assert_eq!(end_second(&script), 60);
    script.set(500, pod("Job/work-1", 1.0, &on("a1")));
    assert_eq!(end_second(&script), 500);
}
