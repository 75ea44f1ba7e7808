//! Each layout, unit and subject of usage, and what is said about doubtful ones.

use std::ops::RangeInclusive;

use traces::name::TraceName;
use traces::stream::Sizes;
use traces::usage::table::read_usage;
use traces_model::history::{History, HistoryOptions};
use warnings::Note;

use crate::testing::{STRICT, folder_with, message, notes};

const JOBS: &str =
    "id,submit,duration,cpu,ram\nshop,2025-03-13 00:00,1h,2,4Gi\nmail,2025-03-13 00:00,1h,4,8Gi";

/// Files, each with its name and its text.
type Files<'a> = &'a [(&'a str, &'a str)];

/// The Unix time at which those jobs begin.
const BEGIN_S: u64 = 1_741_824_000;

/// Reads a trace and its usage. All files but the one named `trace` are in one folder, or are the only file of usage.
/// Usage that stays on disk has to give the same result.
fn read_as(
    source: &str,
    trace: &str,
    files: &[(&str, &str)],
    columns: &str,
) -> Result<History, String> {
    let of_usage =
        folder_with(&Vec::from_iter(files.iter().map(|(name, text)| (*name, text.as_bytes()))));
    let of_trace = folder_with(&[("trace", trace.as_bytes())]);
    let mut source = source.replace("TRACE", of_trace.path().join("trace").to_str().unwrap());
    source.extend(columns.split_terminator(',').flat_map(|choice| [" --columns ", choice]));
    let path = match files {
        [(only, _)] => of_usage.path().join(only),
        _ => of_usage.path().to_owned(),
    };

    let without_usage = traces::history(&source, STRICT, HistoryOptions::default()).unwrap();
    let options = TraceName::new(&source).table_options(STRICT);
    let [in_memory, on_disk] = [Sizes::USUAL.whole_task_count, 0].map(|whole_task_count| {
        let mut history = without_usage.clone();
        let sizes = Sizes { whole_task_count, ..Sizes::USUAL };
        read_usage(&[path.to_str().unwrap().to_owned()], &mut history, None, &options, sizes)
            .map_err(|error| message(&error, of_usage.path()))?;
        Ok::<_, String>(history)
    });
    let outcome = |history: &History| (history.usage.clone(), format!("{:?}", history.doctor));
    assert_eq!(on_disk.as_ref().map(outcome), in_memory.as_ref().map(outcome));
    in_memory
}

fn read_with(jobs: &str, files: &[(&str, &str)], columns: &str) -> Result<History, String> {
    read_as("jobs:TRACE --cluster 4:cpu=8,ram=16Gi", jobs, files, columns)
}

fn read(files: &[(&str, &str)], columns: &str) -> Result<History, String> {
    read_with(JOBS, files, columns)
}

/// Returns each task's steps as `SECONDS:MILLICORES/MEBIBYTES`.
fn curves(history: &History) -> Vec<String> {
    let usage = history.usage.as_ref().unwrap();
    let curve = |key| {
        let steps = usage.curve(key).steps();
        let written = steps.iter().map(|step| {
            format!("{}:{}/{}", step.time_us / 1_000_000, step.milli_cpu, step.bytes >> 20)
        });
        written.collect::<Vec<_>>().join(" ")
    };
    history.lives.iter().map(|life| curve(life.key)).collect()
}

fn told(history: &History) -> Vec<Note> {
    history.doctor.findings.iter().filter_map(|finding| finding.note().cloned()).collect()
}

fn doubts(history: &History) -> Vec<String> {
    told(history).iter().filter(|note| note.is_doubt()).map(Note::code).collect()
}

/// Returns the first `--columns` that a message advises.
fn advice(message: &str) -> &str {
    let (_, rest) =
        message.split_once("--columns ").unwrap_or_else(|| panic!("no advice in {message}"));
    rest.split(' ').next().unwrap().trim_end_matches([';', ','])
}

fn prometheus(series: &[(&str, &[(u64, &str)])]) -> String {
    let one = |(labels, points): &(&str, &[(u64, &str)])| {
        let points =
            points.iter().map(|(after_s, value)| format!(r#"[{},"{value}"]"#, BEGIN_S + after_s));
        format!(r#"{{"metric":{{{labels}}},"values":[{}]}}"#, points.collect::<Vec<_>>().join(","))
    };
    let result = series.iter().map(one).collect::<Vec<_>>().join(",");
    format!(r#"{{"status":"success","data":{{"resultType":"matrix","result":[{result}]}}}}"#)
}

#[test]
fn every_layout_gives_the_same_curves() {
    let cpu_json = prometheus(&[
        (r#""pod":"shop","job":"kubelet","cpu":"total""#, &[(0, "1"), (1800, "0.5")]),
        (r#""pod":"mail","job":"kubelet","cpu":"total""#, &[(0, "2")]),
    ]);
    let named = |pod| format!(r#""__name__":"container_memory_working_set_bytes","pod":"{pod}""#);
    let memory_json = prometheus(&[
        (&named("shop"), &[(0, "1073741824")]),
        (&named("mail"), &[(0, "2147483648")]),
    ]);
    let virtual_machine = "Timestamp [ms];\tCPU cores;\tCPU usage [MHZ];\tCPU usage [%];\tMemory capacity provisioned [KB];\tMemory usage [KB]";
    let shop = format!(
        "{virtual_machine}\n1741824000;\t2;\t9;\t50;\t1;\t1048576\n1741825800;\t2;\t9;\t25;\t1;\t1048576"
    );
    let mail = format!("{virtual_machine}\n1741824000;\t8;\t9;\t25;\t1;\t2097152");

    let layouts: [(Files<'_>, &str); 12] = [
        (&[("u.csv", "id,time,cpu,ram\nshop,0,1,1Gi\nshop,1800,0.5,\nmail,0,2,2Gi")], ""),
        (
            &[(
                "u.csv",
                "Pod,ts,CPU (millicores),Memory usage (MiB)\nshop,0,1000,1024\nshop,1800,500,1024\nmail,0,2000,2048",
            )],
            "",
        ),
        (
            &[(
                "u.csv",
                "name,time,cpu_nanocores,mem\nshop,0,1e9,1Gi\nshop,1800,500000000n,1Gi\nmail,0,2000000u,2Gi",
            )],
            "",
        ),
        (
            &[(
                "u.txt",
                "NAME  TIME  CPU(cores)  MEMORY(bytes)\nshop  0  1000m  1Gi\nshop  1800  500m  1Gi\nmail  0  2  2Gi",
            )],
            "",
        ),
        (
            &[(
                "u.csv",
                "Name,time,CPUPerc,MemUsage\nshop,0,100%,1GiB / 9GiB\nshop,1800,50.00%,1GiB / 9GiB\nmail,0,200%,2GiB / 9GiB",
            )],
            "",
        ),
        (
            &[("u.csv", "id,time,a,b\nshop,0,50,0.25\nshop,1,25%,0.25\nmail,0,50,0.25")],
            "usage.cpu=a:percent-of-request,usage.ram=b:share-of-request,usage.step=30min",
        ),
        (
            &[(
                "u.csv",
                "pod,metric,time,value\nshop,cpu,0,1\nshop,memory,0,1Gi\nshop,cpu,1800,0.5\nmail,cpu,0,2\nmail,memory,0,2Gi\nmail,disk,0,7",
            )],
            "",
        ),
        (
            &[(
                "u.csv",
                "id,container,time,cpu,ram\nshop,app,0,0.75,512Mi\nshop,proxy,0,0.25,512Mi\nshop,app,1800,0.25,\nmail,app,0,2,2Gi",
            )],
            "",
        ),
        (&[("cpu.json", &cpu_json), ("other.json", &memory_json)], ""),
        (
            &[
                (
                    "CPU Usage-data.csv",
                    "\"Time\",\"shop\",\"mail\",\"db-m\"\n2025-03-13 00:00:00,1,2,3\n2025-03-13 00:30:00,0.5,undefined,null",
                ),
                (
                    "panel.csv",
                    "Time,\"used_memory_bytes{pod=\"\"shop\"\"}\",\"used_memory_bytes{job=\"\"x\"\", pod=\"\"mail\"\"}\"\n0,1073741824,2147483648",
                ),
            ],
            "",
        ),
        (&[("shop.csv", &shop), ("mail.csv", &mail)], ""),
        (
            &[("shop", "50 25\n25 25\n"), ("mail", "50,25\n")],
            "usage.cpu=column1:percent-of-request,usage.ram=column2:percent-of-request,usage.step=1800",
        ),
    ];
    for (files, columns) in layouts {
        let history = read(files, columns).unwrap_or_else(|error| panic!("{files:?}: {error}"));
        assert_eq!(curves(&history), ["0:1000/1024 1800:500/1024", "0:2000/2048"], "{files:?}");
    }
}

#[test]
fn a_resource_without_samples_counts_as_each_tasks_request() {
    let jobs = "id,service,submit,duration,cpu,ram\na,web,0,1h,2,1Gi\nb,web,0,1h,2,3Gi";
    let history = read_with(jobs, &[("u.csv", "service,time,cpu\nweb,0,1")], "").unwrap();

    assert_eq!(curves(&history), ["0:1000/1024", "0:1000/3072"]);
    assert!(told(&history).contains(&Note::UnmeasuredResource { resource: "memory".to_owned() }));
}

#[test]
fn the_last_row_before_the_clock_begins_holds_at_its_beginning() {
    let rows = "id,time,cpu,ram\nshop,2025-03-12 23:50,2,1Gi\nshop,2025-03-12 23:55,1,1Gi\nshop,2025-03-13 00:05,0.5,1Gi";
    let history = read(&[("u.csv", rows)], "").unwrap();

    assert_eq!(curves(&history)[0], "0:1000/1024 300:500/1024");
    assert!(notes(&history).contains("2 rows of usage before"), "{}", notes(&history));
}

#[test]
fn containers_are_counted_once_and_only_while_they_run() {
    let every_minute = |value| [0, 60, 120, 180, 240].map(|after_s| (after_s, value));
    let answer = prometheus(&[
        (r#""pod":"shop","container":"app""#, &every_minute("1")),
        (r#""pod":"shop","container":"init""#, &[(0, "0.5")]),
        (r#""pod":"mail","container":"app""#, &every_minute("1")),
        (r#""pod":"mail""#, &every_minute("1.25")),
        (r#""id":"/system.slice""#, &every_minute("7")),
    ]);
    let history = read(&[("cpu.json", &answer)], "").unwrap();

    assert_eq!(
        curves(&history),
        ["0:1500/4096 60:1000/4096 240:1000/4096", "0:1250/8192 60:1250/8192 240:1250/8192"]
    );

    let attempts = "id,container,time,cpu,ram\nshop,first,0,1,1Gi\nshop,second,600,2,1Gi";
    assert_eq!(curves(&read(&[("u.csv", attempts)], "").unwrap())[0], "0:1000/1024 600:2000/1024");
}

/// A series of cAdvisor about the pod `shop`, with one value in each of its minutes.
struct CadvisorSeries {
    container: &'static str,
    id: &'static str,
    name: &'static str,
    minutes: RangeInclusive<u64>,
    value: &'static str,
}

/// Returns the series as Prometheus' JSON, with a row per sample, and with a column per series.
fn in_each_layout(all: &[CadvisorSeries]) -> [String; 3] {
    let mut answers = Vec::new();
    let mut rows = "pod,container,id,name,time,value".to_owned();
    let mut columns = "Time".to_owned();
    for CadvisorSeries { container, id, name, minutes, value } in all {
        let times_s = || minutes.clone().map(|minute| 60 * minute);
        let points = Vec::from_iter(times_s().map(|time_s| format!(r#"[{time_s},"{value}"]"#)));
        answers.push(format!(
            r#"{{"metric":{{"pod":"shop","container":"{container}","id":"{id}","name":"{name}"}},"values":[{}]}}"#,
            points.join(",")
        ));
        rows.extend(
            times_s().map(|time_s| format!("\nshop,{container},{id},{name},{time_s},{value}")),
        );
        columns += &format!(
            r#","{{pod=""shop"", container=""{container}"", id=""{id}"", name=""{name}""}}""#
        );
    }
    for minute in 0..60 {
        columns += &format!("\n{}", 60 * minute);
        for series in all {
            columns += ",";
            columns += if series.minutes.contains(&minute) { series.value } else { "" };
        }
    }
    [format!("[{}]", answers.join(",")), rows, columns]
}

/// Returns the millicores of `shop` in the middle of each of the first minutes.
fn millicores_by_minute(history: &History, minute_count: u64) -> Vec<u64> {
    let steps = history.usage.as_ref().unwrap().curve(history.lives[0].key).steps();
    let at =
        |minute: u64| steps.iter().rfind(|step| step.time_us <= (60 * minute + 30) * 1_000_000);
    (0..minute_count).map(|minute| at(minute).unwrap().milli_cpu).collect()
}

#[test]
fn a_restarted_container_counts_once_while_its_old_series_goes_on() {
    let series = |container, id, name, minutes, value| CadvisorSeries {
        container,
        id,
        name,
        minutes,
        value,
    };
    let mut all = vec![
        series("app", "/pod/z", "z", 0..=1, "9"),
        series("app", "/pod/y", "y", 0..=4, "1"),
        series("app", "/pod/x", "x", 2..=5, "2"),
        series("app", "/pod/w", "w", 4..=5, "3"),
        series("", "/pod/sandbox", "sandbox", 0..=5, "0.001"),
    ];
    for text in in_each_layout(&all) {
        let history = read(&[("cpu", &text)], "").unwrap();
        assert_eq!(
            millicores_by_minute(&history, 6),
            [1001, 1001, 2001, 2001, 3001, 3001],
            "{text}"
        );
        assert!(notes(&history).contains("7 samples in the old series"), "{}", notes(&history));
    }

    // Neither the sandbox nor the pod's own cgroup has a label `container`.
    all.push(series("", "/pod", "", 0..=5, "1.5"));
    for text in in_each_layout(&all) {
        assert_eq!(
            millicores_by_minute(&read(&[("cpu", &text)], "").unwrap(), 6),
            [1500; 6],
            "{text}"
        );
    }
}

#[test]
fn two_series_of_one_container_that_are_no_restart_contradict_each_other() {
    let series =
        |id, minutes, value| CadvisorSeries { container: "app", id, name: "c", minutes, value };
    for (first, second) in [(0..=5, 0..=5), (0..=9, 2..=5), (0..=40, 20..=50)] {
        for text in in_each_layout(&[series("/a", first, "1"), series("/b", second, "2")]) {
            let error = read(&[("cpu", &text)], "").unwrap_err();
            assert!(error.contains("has another usage at the same time"), "{error}");
        }
    }
}

#[test]
fn an_answer_of_prometheus_may_have_other_keys_or_lack_its_envelope() {
    let result = r#""result":[{"metric":{"pod":"shop"},"values":[[0,"1"]]}]"#;
    for answer in [
        format!(
            r#"{{"status":"success","isPartial":false,"data":{{"resultType":"matrix",{result}}}}}"#
        ),
        format!(r#"{{"resultType":"matrix",{result}}}"#),
        format!(r#"{{{result},"resultType":"matrix"}}"#),
    ] {
        assert_eq!(
            curves(&read(&[("cpu.json", &answer)], "").unwrap())[0],
            "0:1000/4096",
            "{answer}"
        );
    }
}

#[test]
fn the_parts_of_a_divided_task_share_its_usage_as_they_share_its_request() {
    let jobs = "id,submit,duration,tasks,nodes,cpu,ram\nwide,0,1h,1,,16,8Gi\nuneven,0,1h,1,2,3,0\ntwins,0,1h,2,1,4,4Gi";
    let rows = "id,time,cpu,ram\nwide,0,12,6Gi\nuneven,0,1.5,3Gi\ntwins,0,3,1Gi";
    let history = read_with(jobs, &[("u.csv", rows)], "").unwrap();

    let expected =
        ["0:6000/3072", "0:6000/3072", "0:1000/2048", "0:500/1024", "0:3000/1024", "0:3000/1024"];
    assert_eq!(curves(&history), expected);
}

#[test]
fn pods_of_a_recording_are_found_by_namespace_and_name() {
    let line = |minute: u32, kind: &str, object: &str| {
        format!(r#"{{"time":"2025-03-13T00:{minute:02}:00Z","type":"{kind}"{object}}}"#)
    };
    let pod = |namespace: &str, name: &str, status: &str| {
        format!(
            r#","object":{{"apiVersion":"v1","kind":"Pod","metadata":{{"name":"{name}","namespace":"{namespace}","uid":"{namespace}-{name}",
            "ownerReferences":[{{"kind":"ReplicaSet","name":"web","uid":"{namespace}","controller":true}}]}},
            "spec":{{"nodeName":"n","containers":[{{"name":"c","resources":{{"requests":{{"cpu":"1","memory":"1Gi"}}}}}}]}},
            "status":{{"phase":"Running"{status}}}}}"#
        )
        .replace('\n', "")
    };
    let node = r#","object":{"apiVersion":"v1","kind":"Node","metadata":{"name":"n"},"status":{"allocatable":{"cpu":"8","memory":"16Gi","pods":"9"}}}"#;
    let preempted = r#","conditions":[{"type":"DisruptionTarget","status":"True","reason":"PreemptionByScheduler"}]"#;
    let recording = [
        line(0, "RECORDING", r#","version":1"#),
        line(0, "ADDED", node),
        line(0, "ADDED", &pod("shop", "web-a", "")),
        line(0, "ADDED", &pod("test", "web-a", "")),
        line(0, "LISTED", ""),
        line(10, "MODIFIED", &pod("shop", "web-a", preempted)),
        line(10, "DELETED", &pod("shop", "web-a", preempted)),
        line(11, "ADDED", &pod("shop", "web-b", "")),
        line(30, "MODIFIED", node),
    ]
    .join("\n");
    let read = |rows: &str| read_as("kube-history:TRACE", &recording, &[("cpu.csv", rows)], "");
    let expected = ["0:1000/1024 660:3000/1024", "0:2000/1024"];

    let by_columns =
        "time,namespace,pod,cpu\n0,shop,web-a,1\n0,test,web-a,2\n660,shop,web-b,3\n0,other,web-a,9";
    assert_eq!(curves(&read(by_columns).unwrap()), expected);
    assert_eq!(
        curves(&read("Time,shop/web-a,test/web-a,web-b\n0,1,2,\n660,,,3").unwrap()),
        expected
    );
    for header in [
        "time,k8s_namespace_name,k8s_pod_name,cpu,x,y",
        "time,exported_namespace,exported_pod,cpu,namespace,pod",
    ] {
        let rows = by_columns.lines().skip(1).map(|row| format!("\n{row},monitoring,exporter"));
        assert_eq!(
            curves(&read(&(header.to_owned() + &rows.collect::<String>())).unwrap()),
            expected,
            "{header}"
        );
    }
    assert!(read("time,pod,cpu\n0,web-a,1").unwrap_err().contains("in several namespaces"));
    assert!(read("time,pod,cpu\n0,db,1").unwrap_err().ends_with(r#"such as "shop/web-a""#));
}

#[test]
fn the_totals_weigh_each_task_by_its_request_and_its_covered_time() {
    // `shop` has samples for its first half hour, and `mail` a constant.
    let rows = "id,time,cpu,ram\nshop,0,1,1Gi\nshop,450,1,1Gi\nshop,900,2,1Gi\nshop,1350,2,1Gi\nmail,0,1,2Gi";
    let history = read(&[("u.csv", rows)], "").unwrap();

    // CPU: (0.25 × 1 + 0.25 × 2 + 1 × 1) / (0.5 × 2 + 1 × 4) core-hours.
    let totals =
        Note::UsageTotals { cpu_share: Some(0.35), memory_share: Some(0.25), covered_share: 0.75 };
    assert!(told(&history).contains(&totals), "{}", notes(&history));
    assert!(doubts(&history).is_empty(), "{}", notes(&history));
}

#[test]
fn usage_is_compared_with_the_recorded_run_of_a_job() {
    let jobs = "id,submit,start,duration,cpu,ram\na,0,7200,1h,4,4Gi";
    let history = read_with(jobs, &[("u.csv", "id,time,cpu\na,7200,1\na,9000,1")], "").unwrap();

    let totals =
        Note::UsageTotals { cpu_share: Some(0.25), memory_share: None, covered_share: 1.0 };
    assert!(told(&history).contains(&totals), "{}", notes(&history));
}

#[test]
fn implausible_usage_is_doubted() {
    for (rows, expected) in [
        ("id,time,cpu|shop,0,500|mail,0,500", "implausible_usage"),
        ("id,time,ram_b|shop,0,900|mail,0,900", "implausible_usage"),
        ("id,time,cpu|shop,0,1|shop,3500,9|mail,0,1", "usage_above_machines"),
        ("id,time,CPU (%)|shop,0,50|mail,0,50", "percent_of_core"),
        ("id,time,cpu|shop,0,1|shop,1,1|shop,2,1|mail,0,1|mail,1,1", "usage_misses_jobs"),
        ("id,time,cpu|shop,2025-03-12 16:00,1|shop,2025-03-12 17:00,1", "usage_misses_jobs"),
        ("id,time,cpu,cpu_usage|shop,0,2,1|mail,0,4,1", "rival_column"),
    ] {
        let history = read(&[("u.csv", &rows.replace('|', "\n"))], "").unwrap();
        assert_eq!(doubts(&history), [expected], "{rows}");
    }
}

#[test]
fn a_long_gap_in_a_regular_series_is_not_covered() {
    let rows =
        [0, 60, 120, 180, 240, 3480, 3540].map(|time_s| format!("shop,{time_s},1")).join("\n");
    let history = read_with(
        "id,submit,duration,cpu\nshop,0,1h,2",
        &[("u.csv", &format!("id,time,cpu\n{rows}"))],
        "",
    )
    .unwrap();

    assert!(
        notes(&history)
            .contains("covers only 11.7 % of the running time: its samples are from 0 s to 3540 s"),
        "{}",
        notes(&history)
    );
}

#[test]
fn an_unknown_unit_is_an_error_until_the_user_states_one() {
    let whole = "id,time,CPU (MHz),ram\nshop,0,2,1Gi";
    for rows in [whole, "id,time,CPU (MHz)\nshop,0,2"] {
        let error = read(&[("u.csv", rows)], "usage.cpu=CPU_MHz").unwrap_err();
        assert!(
            error.contains(r#"the unit "MHz" of the column "CPU (MHz)" is not understood"#),
            "{error}"
        );
    }

    let history = read(&[("u.csv", whole)], "usage.cpu=CPU_MHz:cores").unwrap();
    assert_eq!(curves(&history)[0], "0:2000/1024");
}

#[test]
fn one_error_has_all_the_advice_that_a_file_needs() {
    for (name, rows, expected) in [
        (
            "u.csv",
            "Workload name,Sampled time,cpu_util_percent,rss|shop,1741824000000,50,1073741824",
            "0:1000/1024",
        ),
        ("u.csv", "id,time,cpu,mem|shop,1741824000000,1,1024", "0:1000/1024"),
        ("panel.csv", "Time,shop|0,1", "0:1000/4096"),
        ("memory.csv", "Time,shop|0,1073741824", "0:2000/1024"),
        (
            "shop.csv",
            "Timestamp [ms];CPU cores;CPU usage [%];Memory capacity provisioned [KB]|1741824000000;2;50;1",
            "0:1000/4096",
        ),
        ("shop", "50|25", "0:1000/4096 300:500/4096"),
    ] {
        let rows = rows.replace('|', "\n");
        let error = read(&[(name, &rows)], "").unwrap_err();
        let history =
            read(&[(name, &rows)], advice(&error)).unwrap_or_else(|next| panic!("{error}\n{next}"));
        assert_eq!(curves(&history)[0], expected, "{error}");
    }
}

#[test]
fn wrong_files_are_refused_with_their_cause() {
    let counter = prometheus(&[(
        r#""__name__":"container_cpu_usage_seconds_total","pod":"shop""#,
        &[(0, "9")],
    )]);
    let failed = r#"{"status":"error","errorType":"bad_data","error":"too many points"}"#;
    let cases: [(Files<'_>, &str, &str); 8] = [
        (
            &[("cpu.csv", "Time,shop,shop\n0,1,2")],
            "",
            "cpu.csv:2: field `shop`: has another usage at the same time in a second column",
        ),
        (&[("cpu.json", &counter)], "", "is a counter"),
        (&[("cpu.json", failed)], "", "Prometheus answered with an error: too many points"),
        (&[("cpu.json", &prometheus(&[]))], "", "Prometheus found no samples"),
        (
            &[("cpu.json", &prometheus(&[(r#""pod":"shop""#, &[(0, "many")])]))],
            "",
            r#""many" is not a number"#,
        ),
        (
            &[("a.csv", "id,time,cpu\nshop,0,1"), ("b.csv", "id,time,cpu\nmail,0,1\nshop,0,2")],
            "",
            r#"b.csv:3: field `time`: "shop" has another usage at the same time, in line 2 of a.csv"#,
        ),
        (
            &[("a.csv", "id,time,cpu\nshop,0,1"), ("b.csv", "id,time,cpu\nmail,0,1")],
            "usage.ram=typo",
            "a.csv:1: field `typo`: there is no such column",
        ),
        (&[("u.csv", "id:time:cpu:ram\nshop:0:1:1Gi")], "", "the header is one column"),
    ];
    for (files, columns, words) in cases {
        let error = read(files, columns).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_folder_is_reported_like_one_table_and_a_first_line_of_0_is_a_sample() {
    let files = [("shop", "0\n50"), ("mail", "25\n50"), ("old", "1\n2"), ("older", "3")];
    let history = read(&files, "usage.cpu=column1:percent-of-request,usage.step=30min").unwrap();

    assert_eq!(curves(&history), ["0:0/4096 1800:1000/4096", "0:1000/8192 1800:2000/8192"]);
    let said = notes(&history);
    assert_eq!(said.matches("columns usage.").count(), 1, "{said}");
    assert!(said.contains("3 rows of usage for jobs that are not replayed"), "{said}");
}

#[test]
fn the_name_of_a_metric_gives_its_resource_and_its_unit() {
    let curve = |name, rows: &str, columns| {
        let history =
            read(&[(name, &format!("id,time,metric,value|{rows}").replace('|', "\n"))], columns);
        history.map(|history| curves(&history).swap_remove(0))
    };
    let mixed = "shop,0,cpu,1|shop,0,memory,1073741824";
    let error = curve("u.csv", mixed, "").unwrap_err();
    for (name, rows, columns) in [
        ("u.csv", mixed, advice(&error)),
        (
            "u.csv",
            "shop,0,cpu_millicores,1000|shop,0,memory_bytes,1073741824|shop,9,cpu_limit,4",
            "",
        ),
        ("u.csv", "shop,0,cpu,1", "usage.cpu=value,usage.ram=1Gi"),
        ("cpu.csv", "shop,0,load,1", "usage.ram=1Gi"),
    ] {
        assert_eq!(curve(name, rows, columns).unwrap(), "0:1000/1024", "{rows}");
    }
    assert!(
        curve("u.csv", "shop,0,cpu_percent,3", "").unwrap_err().contains("of what it is a share")
    );
    assert!(
        curve("u.csv", "shop,0,cpu_user,1|shop,9,cpu_system,1", "")
            .unwrap_err()
            .contains("several metrics of CPU")
    );
}

#[test]
fn the_unit_of_values_may_be_in_a_metric_a_column_or_the_name_of_the_file() {
    let curve = |name, rows: &str| {
        let history = read(&[(name, &rows.replace('|', "\n"))], "");
        history.map(|history| curves(&history).swap_remove(0))
    };
    for (name, rows, expected) in [
        ("CPU usage (millicores)-data-2025-03-13 10_00_00.csv", "Time,shop|0,3", "0:3/4096"),
        ("cpu_millicores.csv", "id,time,value|shop,0,3", "0:3/4096"),
        ("cpu2.csv", "Time,shop|0,3", "0:3000/4096"),
        ("memory [MiB].csv", "Time,shop|0,3", "0:2000/3"),
        ("CPU (per pod) (1) m.csv", "Time,shop|0,3", "0:3000/4096"),
        ("u.csv", "id,time,metric,value|shop,0,cpu_milli_cores,3", "0:3/4096"),
        ("u.csv", "id,time,metric,value,unit|shop,0,cpu,3,millicores|shop,0,memory,5,MiB", "0:3/5"),
    ] {
        assert_eq!(curve(name, rows).unwrap(), expected, "{name} {rows}");
    }
    for (name, rows, words) in [
        ("CPU (%).csv", "Time,shop|0,3", "of what it is a share"),
        ("cpu-MHz.csv", "Time,shop|0,3", r#""MHz" in the file's name is not understood"#),
        ("u.csv", "id,time,metric,value|shop,0,Percentage CPU,3", "of what it is a share"),
        ("u.csv", "id,time,metric,value|shop,0,CPUUtilization,3", "of what it is a share"),
        ("memory/web-gb.csv", "id,time,value|shop,0,3", "has no unit"),
        ("u.csv", "id,time,metric,value|shop,0,cpu_mhz,3", r#""mhz" in the metric"#),
        ("u.csv", "id,time,metric,value,Unit|shop,0,cpu,3,Percent", "of what it is a share"),
        ("cpu.csv", "id,time,value,unit|shop,0,3,m|shop,9,1,cores", "different units"),
    ] {
        let error = curve(name, rows).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn requests_and_limits_are_never_taken_for_usage() {
    let named =
        |metric| prometheus(&[(&format!(r#""__name__":"{metric}","pod":"shop""#), &[(0, "2")])]);
    for text in [
        named("kube_pod_container_resource_requests"),
        named("container_cpu_cfs_throttled_periods_total"),
        "id,time,metric,value\nshop,0,cpu_request,2\nshop,0,cpu_limit,4".to_owned(),
        "Time,\"cpu_limit{pod=\"\"shop\"\"}\"\n0,2".to_owned(),
    ] {
        let error = read(&[("cpu", &text)], "").unwrap_err();
        assert!(error.contains("the file has no usage, but only"), "{error}");
    }

    let mixed = "Time,\"cpu_usage{pod=\"\"shop\"\"}\",\"cpu_limit{pod=\"\"shop\"\"}\"\n0,1,2";
    let history = read(&[("u.csv", mixed)], "").unwrap();
    assert_eq!(curves(&history)[0], "0:1000/4096");
    assert!(
        notes(&history).contains("1 columns of metrics that are no usage"),
        "{}",
        notes(&history)
    );
}

#[test]
fn rows_without_times_keep_their_round_when_pods_come_and_go() {
    let log = |rows: &str| {
        let text = rows.replace('H', "NAME CPU(cores)").replace('|', "\n");
        read(&[("top.log", &text)], "usage.step=1min,usage.time=2025-03-13T00:10:00")
            .map(|history| curves(&history))
    };
    assert_eq!(
        log("H|shop 1|H|shop 2|H|shop 1|mail 3|H|mail 4").unwrap(),
        ["600:1000/4096 660:2000/4096 720:1000/4096", "720:3000/8192 780:4000/8192"]
    );
    // Each job has a block of its own.
    for blocks in ["H|shop 1|shop 2|shop 1|mail 3|mail 4", "H|shop 1|shop 2|shop 1|H|mail 3|mail 4"]
    {
        assert_eq!(log(blocks).unwrap()[1], "600:3000/8192 660:4000/8192");
    }
    let error = log("H|shop 1|shop 2|shop 1|mail 3|shop 1|mail 4").unwrap_err();
    assert!(error.starts_with(r#"top.log:7: field `NAME`: "mail" has fewer rows"#), "{error}");

    let by_metric = "id,metric,value\nshop,cpu,1\nshop,memory,1Gi\nshop,cpu,2\nshop,memory,2Gi";
    let history = read(&[("u.csv", by_metric)], "usage.step=1min").unwrap();
    assert_eq!(curves(&history)[0], "0:1000/1024 60:2000/2048");
}

#[test]
fn one_error_asks_for_the_units_of_all_files() {
    let cpu = format!("Time,shop,mail\n{BEGIN_S}000,1,1");
    let memory = format!("Time,shop,mail\n{BEGIN_S}000,1073741824,1073741824");
    let both: Files<'_> = &[("cpu.csv", &cpu), ("memory.csv", &memory)];
    for (files, expected) in [(both, "0:1000/1024"), (&both[1..], "0:2000/1024")] {
        let error = read(files, "").unwrap_err();
        assert_eq!(advice(&error), "usage.time=Time:ms,usage.ram=value:B");
        assert_eq!(curves(&read(files, advice(&error)).unwrap())[0], expected);
    }
}

#[test]
fn a_job_that_lacks_a_resource_which_others_have_is_named() {
    let files = [("cpu.csv", "Time,shop\n0,1"), ("memory.csv", "Time,shop,mail\n0,1Gi,1Gi")];
    let said = notes(&read(&files, "").unwrap());
    assert!(said.contains("1 jobs or pods with samples of only CPU or only memory"), "{said}");
}

#[test]
fn the_outputs_of_docker_and_kubectl_need_only_a_time() {
    for rows in [
        "NAME,CPU %,MEM USAGE / LIMIT,MEM %\nshop,100%,1GiB / 4GiB,25%",
        "POD  NAME  CPU(cores)  MEMORY(bytes)\nshop  app  500m  512Mi\nshop  proxy  500m  512Mi",
    ] {
        assert_eq!(
            curves(&read(&[("u", rows)], "usage.time=0").unwrap())[0],
            "0:1000/1024",
            "{rows}"
        );
    }
}

#[test]
fn a_column_of_cpu_is_never_dropped_for_its_unit_or_its_values() {
    for (rows, words) in [
        ("id,time,CPU (MHz),ram\nshop,0,1,1Gi", r#"the unit "MHz""#),
        ("id,time,CPU (millicores),ram\nshop,0,about 5,1Gi", "is not a number"),
    ] {
        assert!(read(&[("u.csv", rows)], "").unwrap_err().contains(words), "{rows}");
    }
    let next_to_size = "id,time,CPU cores,CPU usage [MHz],ram\nshop,0,2,900,1Gi\nmail,0,2,900,1Gi";
    assert_eq!(doubts(&read(&[("u.csv", next_to_size)], "").unwrap()), ["rival_column"]);
}

#[test]
fn each_of_several_files_is_judged_on_its_own() {
    let short = "id,time,cpu\nshop,0,1\nshop,60,1\nmail,0,1\nmail,60,1";
    let history =
        read(&[("a.csv", short), ("b.csv", "id,time,ram\nshop,0,1Gi\nmail,0,1Gi")], "").unwrap();
    assert!(notes(&history).contains("the usage of CPU covers only 3.3 %"), "{}", notes(&history));

    let files = [
        ("cpu/shop.csv", "time,value\n0,1"),
        ("memory/shop.csv", "time,value\n0,1Gi"),
        ("cpu-old.csv", "Time,gone\n0,1"),
    ];
    assert_eq!(curves(&read(&files, "").unwrap()), ["0:1000/1024", ""]);
}

#[test]
fn a_container_uses_nothing_while_only_the_others_have_samples() {
    let app = (0..8).map(|minute| format!("shop,app,{},1\n", 60 * minute)).collect::<String>();
    let rows =
        format!("id,container,time,cpu\n{app}shop,cron,0,1\nshop,cron,120,1\nshop,cron,420,1");
    let history = read(&[("u.csv", &rows)], "").unwrap();

    assert_eq!(curves(&history)[0], "0:2000/4096 60:2000/4096 180:1000/4096 420:2000/4096");
    let of_shares = read(&[("u.csv", &rows)], "usage.cpu=cpu:share-of-request").unwrap_err();
    assert!(of_shares.contains("cannot be added up"), "{of_shares}");
}

#[test]
fn the_hash_has_a_files_name_only_if_the_name_is_read() {
    let hash = |name, rows| read(&[(name, rows)], "").unwrap().sha256;
    let with_ids = "id,time,cpu,ram\nshop,0,1,1Gi";
    assert_eq!(hash("shop.csv", with_ids), hash("mail.csv", with_ids));
    assert_ne!(hash("shop.csv", "time,cpu\n0,1"), hash("mail.csv", "time,cpu\n0,1"));
}

#[test]
fn a_log_with_dates_between_its_tables_loses_no_table() {
    let table = |minute| {
        format!(
            "Tue Mar 25 09:{minute}:00 UTC 2025\nNAME  CPU(cores)  MEMORY(bytes)\nshop  1  1Gi\n"
        )
    };
    let error = read(&[("top.log", &(table(10) + &table(40)))], "usage.step=30min").unwrap_err();
    assert!(error.starts_with("top.log:4: the row has 6 fields instead of 3"), "{error}");
}

#[test]
fn one_error_asks_for_the_resource_and_the_unit_of_the_times() {
    let text = format!("Time,shop\n{BEGIN_S}000,1\n");
    let error = read(&[("export.csv", &text)], "").unwrap_err();
    assert_eq!(advice(&error), "usage.cpu=value,usage.time=Time:ms");
    assert!(curves(&read(&[("export.csv", &text)], advice(&error)).unwrap())[0].contains(":1000/"));
}

#[test]
fn columns_of_unknown_pods_are_refused_with_a_known_name() {
    let error = read(&[("cpu.csv", "Time,Shop,Mail\n0,1,2\n")], "").unwrap_err();
    assert!(error.contains("it needs that name from the trace, such as \"mail\""), "{error}");
}

#[test]
fn the_usage_of_a_pod_counts_from_the_placement_that_did_its_work() {
    let line = |minute: u32, kind: &str, object: &str| {
        format!(r#"{{"time":"2025-03-13T00:{minute:02}:00Z","type":"{kind}"{object}}}"#)
    };
    let pod = |node: &str, phase: &str| {
        format!(
            r#","object":{{"apiVersion":"v1","kind":"Pod","metadata":{{"name":"sum-a","namespace":"lab","uid":"a",
            "ownerReferences":[{{"kind":"Job","name":"sum","uid":"sum","controller":true}}]}},
            "spec":{{{node}"containers":[{{"name":"c","resources":{{"requests":{{"cpu":"1"}}}}}}]}},
            "status":{{"phase":"{phase}"}}}}"#
        )
        .replace('\n', "")
    };
    let node = r#","object":{"apiVersion":"v1","kind":"Node","metadata":{"name":"n"},"status":{"allocatable":{"cpu":"8","memory":"16Gi","pods":"9"}}}"#;
    let recording = [
        line(0, "RECORDING", r#","version":1"#),
        line(0, "ADDED", node),
        line(0, "LISTED", ""),
        line(1, "ADDED", &pod("", "Pending")),
        line(20, "MODIFIED", &pod(r#""nodeName":"n","#, "Running")),
        line(40, "MODIFIED", &pod(r#""nodeName":"n","#, "Succeeded")),
        line(50, "MODIFIED", node),
    ]
    .join("\n");

    // The window skips the four minutes that the pod would have run without its wait.
    for (window, start_minute) in [("", 20), (" --from 5m", 24)] {
        let source = format!("kube-history:TRACE{window}");
        let rows = "pod,time,cpu\nsum-a,1200,1\nsum-a,1800,0.5";
        let history = read_as(&source, &recording, &[("cpu.csv", rows)], "").unwrap();
        let start_us = history.usage.as_ref().unwrap().recorded_start_us(history.lives[0].key);
        assert_eq!(start_us, Some(start_minute * 60_000_000), "{window}");
        assert_eq!(doubts(&history), [""; 0]);
    }

    let preempted = r#"Running","conditions":[{"type":"DisruptionTarget","status":"True","reason":"PreemptionByScheduler"}],"reason":""#;
    let victim = |phase| {
        pod(r#""nodeName":"n","#, phase)
            .replace("sum-a", "sum-v")
            .replace(r#""uid":"a""#, r#""uid":"v""#)
    };
    let with_victim = [
        line(0, "RECORDING", r#","version":1"#),
        line(0, "ADDED", node),
        line(0, "LISTED", ""),
        line(1, "ADDED", &victim("Running")),
        line(15, "MODIFIED", &victim(preempted)),
        line(15, "DELETED", &victim(preempted)),
        line(20, "ADDED", &pod(r#""nodeName":"n","#, "Running")),
        line(40, "MODIFIED", &pod(r#""nodeName":"n","#, "Succeeded")),
        line(50, "MODIFIED", node),
    ]
    .join("\n");
    let rows = "pod,time,cpu\nsum-v,60,1\nsum-a,1200,1\nsum-a,1800,2";
    let history = read_as("kube-history:TRACE", &with_victim, &[("cpu.csv", rows)], "").unwrap();
    let [life] = &history.lives[..] else { panic!("the victim and its replacement are one task") };
    assert_eq!(history.usage.as_ref().unwrap().recorded_start_us(life.key), Some(1_200_000_000));
    assert!(
        notes(&history).contains("tasks use 150.0 % of their requested CPU"),
        "{}",
        notes(&history)
    );
}
