//! Tests of [`load`] that concern all formats: sources, and files that were changed at random.

use proptest::prelude::*;
use traces::{Reading, follow, load, recognise};
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::history::{History, HistoryOptions};

use crate::testing::{LENIENT, STRICT, folder_with, gzip, message};

#[test]
fn the_error_for_a_wrong_source_says_what_to_write() {
    let check = |source: &str, expected: &str| {
        let error = load(source, STRICT).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{source}: {error}");
    };
    check("", r#"unknown trace format in ""; known are `google-2011-t0`, `google-2011`, "#);
    check("azure:x", r#"unknown trace format in "azure:x"; known are "#);
    check("a\nb", "a b: cannot read: No such file");
    check("jbos.csv --cluster 1:cpu=4", "jbos.csv: cannot read: No such file");
    check("part:3:logs/12:00.csv", "logs/12:00.csv: cannot read: No such file");
    check(
        "huawei-east-1",
        r#"trace "huawei-east-1": this public trace is not bundled; `experiments traces --download"#,
    );
    check("cell", r#"trace "cell": write `cell:DIR`"#);
    check("google-2011", r#"trace "google-2011": write `google-2011:DIR`"#);
    check("google-2011-t0:", r#"trace "google-2011-t0:": write `google-2011-t0:DIR`"#);
    check("openb:a", r#"trace "openb:a": write `openb:NODES,PODS`"#);
    check("openb:,b", r#"trace "openb:,b": write `openb:NODES,PODS`"#);
    check("cell:/no/such/folder", "/no/such/folder: cannot read: ");
    check("swf:x", r#"trace "swf:x": its jobs come one after another"#);
}

#[test]
fn a_file_whose_name_looks_like_options_is_read() {
    let jobs = b"id,submit,duration,cpu\na,0,60,1\nb,30,60,1\n";
    let machines = b"name,cpu\nm1,4\nm2,4\nm3,4\n";
    let types = b"type,cpu,max\nsmall,4,5\n";
    let folder = folder_with(&[
        ("week --at work.csv", jobs),
        ("racks --for", machines),
        ("types --from aws.csv", types),
    ]);
    let in_folder = |source: &str| source.replace("DIR", folder.path().to_str().unwrap());
    let check = |source: &str, machine_count: usize| {
        let history =
            traces::history(&in_folder(source), STRICT, HistoryOptions::default()).unwrap();
        assert_eq!(
            (history.cell.machines.len(), history.lives.len()),
            (machine_count, 2),
            "{source}"
        );
        // Reports store this name, so it must not need the files to be split correctly.
        assert_eq!(Reading::split(&history.source).1.at, None, "{}", history.source);
        assert_eq!(recognise(&history.source).unwrap(), history.source);
    };

    check("DIR/week --at work.csv --cluster 2:cpu=4", 2);
    check("jobs:DIR/week --at work.csv --cluster 2:cpu=4", 2);
    check(r"jobs:DIR/week \--at work.csv --cluster 2:cpu=4", 2);
    check("jobs:DIR/racks --for,DIR/week --at work.csv", 3);
    check("part:4:DIR/week --at work.csv --cluster 4:cpu=4", 4);
    let reading =
        Reading { catalogue: Some(in_folder("DIR/types --from aws.csv")), ..Reading::default() };
    check(&reading.join("DIR/week --at work.csv"), 5);

    let moment = in_folder("scaled:2:DIR/week --at work.csv --cluster 1:cpu=4 --at 10s");
    assert_eq!(load(&moment, STRICT).unwrap().cell.jobs.len(), 2);
}

#[test]
fn a_missing_file_is_reported_although_its_name_looks_like_an_option() {
    let missing_file = |source: &str| match load(source, STRICT) {
        Err(TraceError::Unreadable { file, .. }) => file,
        other => panic!("{source}: {:?}", other.err()),
    };

    assert_eq!(missing_file("gone --at work.csv"), "gone --at work.csv");
    assert_eq!(missing_file("gone --at work.csv --cluster 1:cpu=4 --for 1h"), "gone --at work.csv");
    assert_eq!(missing_file("gone.csv --at peak"), "gone.csv");
}

#[test]
fn options_stay_options_if_the_shorter_path_exists() {
    let jobs = b"id,submit,duration,cpu\na,0,60,1\nb,30,60,1\n";
    let folder = folder_with(&[("log", jobs), ("log --at peak", b"something else")]);
    let source = format!("jobs:{}/log --at peak --cluster 1:cpu=4", folder.path().display());

    assert_eq!(load(&source, STRICT).unwrap().cell.jobs.len(), 2);
}

#[test]
fn the_error_for_a_trace_without_times_names_those_with_times() {
    let check = |source: &str, expected: &str| {
        let error =
            traces::history(source, STRICT, HistoryOptions::default()).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{source}: {error}");
    };
    check("google-2011-t0", r#"trace "google-2011-t0": it does not say when its tasks came; "#);
    check("cell:x", r#"trace "cell:x": it does not say when its tasks came; "#);
    check("azure:x", r#"unknown trace format in "azure:x"; known are "#);
    check("swf:", r#"trace "swf:": write `swf:FILE`"#);
    check("alibaba-2017", r#"trace "alibaba-2017": write `alibaba-2017:DIR`"#);
    check("openb:a", r#"trace "openb:a": write `openb:NODES,PODS`"#);
    let error = follow("swf:x", STRICT, u64::MAX, &mut |_| ()).unwrap_err();
    assert!(error.to_string().contains("does not say where its tasks ran"), "{error}");
}

#[test]
fn the_same_files_in_another_folder_have_the_same_hash() {
    let text = b"version: 1\nmachines: [{name: m, cpu: 1, ram: 1}]\n\
        jobs: [{name: j, user: u, priority: 1, limit: {cpu: 1}}]\n";
    let hash = |name: &str| {
        let folder = folder_with(&[(name, text)]);
        load(&format!("cell:{}", folder.path().display()), STRICT).unwrap().sha256
    };
    assert_eq!(hash("a.yaml"), hash("a.yaml"));
    assert_ne!(hash("a.yaml"), hash("b.yaml"));
}

#[test]
fn the_examples_load_without_a_finding() {
    let examples = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples");
    let mut count = 0;
    for entry in std::fs::read_dir(examples).unwrap() {
        let path = entry.unwrap().path();
        // The tests of `manifests` read that example, which has findings. The others are not
        // cells, and neither is a policy of one's own, which is a crate.
        let others = [
            "manifests",
            "kube-history",
            "kube-scheduler",
            "cell-file",
            "master",
            "table",
            "cost",
            "fidelity",
            "manual",
            "speeds",
        ];
        let is_cell =
            !others.iter().any(|other| path.ends_with(other)) && !path.join("Cargo.toml").exists();
        if path.is_dir() && is_cell {
            let trace = load(&format!("cell:{}", path.display()), STRICT).unwrap();
            assert_eq!(trace.doctor.findings, [], "{}", path.display());
            count += 1;
        }
    }
    assert!(count >= 10, "{count}");
}

/// A valid set of files for each format: the pattern of the source, where `DIR` stands for the
/// folder, and the files.
const VALID: &[(&str, &[(&str, &str)])] = &[
    (
        "cell:DIR",
        &[(
            "a.yaml",
            "version: 1\nmachines:\n- {name: m, count: 3, cpu: 4, ram: 4GiB, attributes: {a: 1}}\n\
             alloc_sets:\n- {name: s, user: u, priority: 200, limit: {cpu: 1, ram: 1}}\n\
             jobs:\n- name: j\n  user: u\n  priority: 200\n  count: 2\n  limit: {cpu: 500m, ram: 1.5e3}\n  \
             constraints: [{attribute: a, op: in, values: [1, x]}]\n  spread: [{domain: rack}]\n  \
             tasks: [{index: 1, machine: m-2}]\n- {name: k, user: v, priority: 1, limit: {cpu: 1}, \
             alloc_set: s, tasks: [{index: 0, alloc: 0}]}\n",
        )],
    ),
    (
        "google-2011:DIR",
        &[
            (
                "machine_events/part-0.csv",
                "0,5,0,h,0.5,0.25\n0,6,0,i,1,1\n7,6,1,i,1,1\n8,6,2,i,,\n",
            ),
            (
                "task_events/part-0.csv",
                "0,2,10,0,5,0,ann,3,9,,,,\n0,,10,0,5,1,ann,3,9,0.1,1e-3,0,1\n0,,11,3,,0,bob,0,11,1,1,1,0\n\
                 9,,11,3,6,1,bob,0,11,1,1,1,0\n10,,11,3,6,2,bob,0,11,1,1,1,0\n",
            ),
        ],
    ),
    (
        "google-2011-t0:DIR",
        &[
            (
                "cell_t0_machines.csv",
                "machine_id,platform,cpu_capacity,memory_capacity\n5,B,0.5,0.25\n6,A,1,1\n",
            ),
            (
                "cell_t0_tasks.csv",
                "job_id,task_index,machine_id,state,priority,scheduling_class,user_no,cpu_request,\
                 memory_request,disk_request,different_machines\n10,0,5,running,9,3,1,0.1,0.2,0,0\n\
                 10,1,,pending,1,3,1,,1e-3,0,1\n",
            ),
        ],
    ),
    (
        "openb:DIR/n.csv,DIR/p.csv",
        &[
            ("n.csv", "sn,cpu_milli,memory_mib,gpu,model\nn0,32000,1024,0,\nn1,8000,2048,2,T4\n"),
            (
                "p.csv",
                "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos\np0,1000,512,0,0,,LS\n\
                 p1,6000,12288,1,460,V100M16|T4,BE\n",
            ),
        ],
    ),
    (
        "manifests:DIR",
        &[
            ("nodes.yaml", include_str!("../../../examples/manifests/nodes.yaml")),
            ("shop.yaml", include_str!("../../../examples/manifests/shop.yaml")),
            ("system.yaml", include_str!("../../../examples/manifests/system.yaml")),
            ("live/pods.yaml", include_str!("../../../examples/manifests/live/pods.yaml")),
        ],
    ),
];

/// Like [`VALID`], for formats that can be replayed.
const VALID_HISTORIES: &[(&str, &[(&str, &str)])] = &[
    (
        "openb:DIR/n.csv,DIR/p.csv",
        &[
            ("n.csv", "sn,cpu_milli,memory_mib,gpu,model\nn0,32000,1024,0,\nn1,8000,2048,2,T4\n"),
            (
                "p.csv",
                "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,creation_time,\
                 deletion_time,scheduled_time\np0,1000,512,0,0,,LS,Running,0,90,1\n\
                 p1,6000,12288,1,460,V100M16|T4,BE,Failed,5,60,7\np2,1,1,0,0,,LS,Pending,9,20,\n",
            ),
        ],
    ),
    (
        "swf:DIR/a.swf",
        &[(
            "a.swf",
            "; MaxNodes: 2\n; MaxProcs: 8\n  1 0 5 60 2 59.5 -1 2 100 -1 1 7 1 -1 -1 -1 -1 -1\n\
             2 9 0 -1 1 -1 -1 4 -1 -1 5 7 1 -1 -1 -1 -1 -1\n\
             3 70 0 9 4 -1 -1 4 -1 -1 0 8 1 -1 -1 -1 1 0\n",
        )],
    ),
    (
        "alibaba-2017:DIR",
        &[
            ("server_event.csv", "0,5,add,,64,0.5,0.5\n0,6,add,,64,1,1\n7,5,softerror,x,0,0,0\n"),
            (
                "batch_task.csv",
                "-5,70,3,4,2,Terminated,50,0.25\n10,30,3,5,1,Failed,100,0.5\n9,9,3,6,3,Waiting,,\n",
            ),
        ],
    ),
];

/// Loads mutated files strictly and leniently, and checks that an error is one line.
fn load_both(
    pattern: &str,
    files: &[(&str, &[u8])],
) -> [Result<traces::trace::Trace, TraceError>; 2] {
    read_both(pattern, files, load)
}

/// Like [`load_both`], for a history.
fn history_both(pattern: &str, files: &[(&str, &[u8])]) -> [Result<History, TraceError>; 2] {
    read_both(pattern, files, |source, options| {
        traces::history(source, options, HistoryOptions::default())
    })
}

fn read_both<T>(
    pattern: &str,
    files: &[(&str, &[u8])],
    read: impl Fn(&str, ReadOptions) -> Result<T, TraceError>,
) -> [Result<T, TraceError>; 2] {
    let folder = folder_with(files);
    let source = pattern.replace("DIR", folder.path().to_str().unwrap());
    [STRICT, LENIENT].map(|options| {
        let read = read(&source, options);
        if let Err(error) = &read {
            message(error, folder.path());
        }
        read
    })
}

#[test]
fn the_valid_files_are_valid() {
    for (pattern, files) in VALID {
        let files: Vec<(&str, &[u8])> = files.iter().map(|(n, t)| (*n, t.as_bytes())).collect();
        for loaded in load_both(pattern, &files) {
            loaded.unwrap();
        }
    }
    for (pattern, files) in VALID_HISTORIES {
        let files: Vec<(&str, &[u8])> = files.iter().map(|(n, t)| (*n, t.as_bytes())).collect();
        for history in history_both(pattern, &files) {
            history.unwrap();
        }
    }
}

/// A change to a file: a position, the number of bytes removed there, and the bytes inserted.
type Edit = (prop::sample::Index, usize, Vec<u8>);

/// Texts that are likely to hit corner cases of a parser.
const PIECES: &[&str] = &[
    "-",
    "-1",
    "0",
    "1",
    "9",
    "99999999999999999999",
    "1e400",
    "1e-400",
    "nan",
    "inf",
    ".nan",
    "\"",
    "'",
    ",",
    ",,",
    ":",
    ": ",
    "\n",
    "\r\n",
    "\r",
    "\t",
    " ",
    "{",
    "}",
    "[",
    "]",
    "&a ",
    "*a",
    "<<: ",
    "|",
    ">",
    "#",
    "!!",
    "!!binary ",
    "~",
    "---\n",
    "\u{feff}",
    "\u{2028}",
    "ä",
    "\0",
    "e",
    "E",
    "_",
    "+",
    "0x",
    "- ",
    "null",
    "kind: List\n",
    "List",
    "items: ",
    "name: web",
    "Exists",
    "100%",
    "9Ei",
];

fn piece() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        4 => prop::sample::select(PIECES).prop_map(|text| text.as_bytes().to_vec()),
        1 => prop::collection::vec(any::<u8>(), 0..8),
    ]
}

/// Generates a value to replace another one in YAML.
fn value() -> impl Strategy<Value = String> {
    const VALUES: &[&str] = &[
        "0",
        "-1",
        "1",
        "2147483647",
        "2147483648",
        "-2147483649",
        "9223372036854775807",
        "1.5",
        ".nan",
        "1e300",
        "\"\"",
        "\"7\"",
        "null",
        "true",
        "[]",
        "{}",
        "[{}]",
        "[null]",
        "{a: b}",
        "[a, 5, {}]",
        "100m",
        "8Ei",
        "9Pi",
        "-5Gi",
        "200%",
        "web",
        "shop",
        "db",
        "Deployment",
        "ReplicaSet",
        "DaemonSet",
        "Job",
        "Node",
        "Pod",
        "List",
        "PodList",
        "Exists",
        "NotIn",
        "Gt",
        "Never",
        "worker-a0",
        "kubernetes.io/hostname",
        "2026-01-01T00:00:00Z",
        "not a label!",
        "../../x",
        "customer-facing",
        "system-node-critical",
        "{matchLabels: {app: web}}",
    ];
    prop::sample::select(VALUES).prop_map(str::to_owned)
}

fn edited(text: &str, edits: &[Edit]) -> Vec<u8> {
    let mut bytes = text.as_bytes().to_vec();
    for (at, cut, put) in edits {
        let at = at.index(bytes.len() + 1);
        let end = (at + cut).min(bytes.len());
        bytes.splice(at..end, put.iter().copied());
    }
    bytes
}

fn edits() -> impl Strategy<Value = Vec<Edit>> {
    prop::collection::vec((any::<prop::sample::Index>(), 0_usize..12, piece()), 1..5)
}

/// Returns the files, one of them edited.
fn mutated<'a>(files: &[(&'a str, &str)], which: usize, edits: &[Edit]) -> Vec<(&'a str, Vec<u8>)> {
    let files = files.iter().enumerate().map(|(index, (name, text))| {
        let is_hit = index == which % files.len();
        (*name, if is_hit { edited(text, edits) } else { text.as_bytes().to_vec() })
    });
    files.collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn mutated_histories_never_panic(
        format in 0..VALID_HISTORIES.len(),
        which in 0_usize..2,
        edits in edits(),
    ) {
        let (pattern, files) = VALID_HISTORIES[format];
        let mutated = mutated(files, which, &edits);
        let mutated: Vec<(&str, &[u8])> = mutated.iter().map(|(n, b)| (*n, &b[..])).collect();
        let [strict, lenient] = history_both(pattern, &mutated);
        if let Ok(strict) = strict {
            let lenient = lenient.unwrap();
            prop_assert_eq!(&strict.outside, &lenient.outside);
            prop_assert!(strict.begin_us <= strict.end_us);
            prop_assert!(strict.outside.iter().all(|event| event.time_us >= strict.begin_us));
            prop_assert_eq!(strict.lives.len(), strict.cell.tasks().count());
            prop_assert!(!strict.lives.is_empty());
        }
    }

    #[test]
    fn mutated_files_never_panic(format in 0..VALID.len(), which in 0_usize..4, edits in edits()) {
        let (pattern, files) = VALID[format];
        let mutated = mutated(files, which, &edits);
        let mutated: Vec<(&str, &[u8])> = mutated.iter().map(|(n, b)| (*n, &b[..])).collect();
        let [strict, lenient] = load_both(pattern, &mutated);
        // Files that load strictly also load leniently, with the same result.
        if let Ok(strict) = strict {
            let lenient = lenient.unwrap();
            prop_assert_eq!(strict.cell, lenient.cell);
            prop_assert_eq!(strict.doctor, lenient.doctor);
        }
    }

    /// Checks what `fuzz/fuzz_targets/manifests.rs` checks for any bytes, on the example files with
    /// some values replaced.
    #[test]
    fn manifests_with_other_values_never_panic(
        edits in prop::collection::vec((any::<prop::sample::Index>(), value()), 1..4),
    ) {
        let (_, files) = VALID[VALID.len() - 1];
        let text = files.iter().map(|(_, text)| *text).collect::<Vec<_>>().join("\n---\n");
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        for (at, value) in edits {
            let line = at.get_mut(&mut lines);
            if let Some((key, _)) = line.clone().split_once(": ") {
                *line = format!("{key}: {value}");
            }
        }
        let bytes = lines.join("\n");
        let [strict, lenient] =
            [STRICT, LENIENT].map(|options| traces::load_manifest("f.yaml", bytes.as_bytes(), options));
        for error in [&strict, &lenient].into_iter().filter_map(|loaded| loaded.as_ref().err()) {
            let message = error.to_string();
            prop_assert!(message.contains("f.yaml") && !message.contains(char::is_control), "{}", message);
        }
        if let Ok(strict) = strict {
            prop_assert_eq!(strict.cell, lenient.unwrap().cell);
        }
    }

    #[test]
    fn random_bytes_never_panic(
        format in 0..VALID.len(),
        bytes in prop::collection::vec(any::<u8>(), 0..300),
        zipped in any::<bool>(),
    ) {
        let (pattern, files) = VALID[format];
        let bytes = if zipped { gzip(&bytes) } else { bytes };
        let files: Vec<(&str, &[u8])> = files.iter().map(|(name, _)| (*name, &bytes[..])).collect();
        let _ = load_both(pattern, &files);
    }

    #[test]
    fn damaged_gzip_never_panics(edits in edits(), cut in any::<prop::sample::Index>()) {
        let (pattern, files) = VALID[3];
        let mut zipped = gzip(files[1].1.as_bytes());
        zipped.truncate(cut.index(zipped.len()) + 1);
        for (at, _, put) in &edits {
            let at = at.index(zipped.len());
            zipped[at] ^= put.first().copied().unwrap_or(1);
        }
        let _ = load_both(pattern, &[(files[0].0, files[0].1.as_bytes()), (files[1].0, &zipped)]);
    }
}
