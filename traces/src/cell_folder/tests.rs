//! Tests of cell files: which files are read, and what the errors say.

use traces_model::doctor::ReadOptions;
use traces_model::finding::FindingKind;

use crate::load;
use crate::testing::{LENIENT, STRICT, folder_with, gzip, message, utf_16};
use crate::trace::Trace;

const MACHINES: &str = "version: 1\nmachines:\n- {name: m, cpu: 4, ram: 4GiB, gpus: 1}\n";
const JOBS: &str = "version: 1\njobs:\n\
    - {name: j, user: u, priority: 200, limit: {cpu: 1, ram: 1GiB}}\n";

fn load_files(files: &[(&str, &str)], options: ReadOptions) -> Result<Trace, String> {
    let files: Vec<(&str, &[u8])> = files.iter().map(|(n, t)| (*n, t.as_bytes())).collect();
    let folder = folder_with(&files);
    load(&format!("cell:{}", folder.path().display()), options).map_err(|error| {
        message(&error, folder.path()).replace(folder.path().to_str().unwrap(), "DIR")
    })
}

#[test]
fn files_are_read_in_the_order_of_their_names_and_machines_come_first() {
    let trace = load_files(
        &[
            ("b.yml", "version: 1\nmachines:\n- {name: late, cpu: 1, ram: 1GiB}\n"),
            ("a.yaml", JOBS),
            ("c.json", "{\"version\": 1,\n\t\"machines\": [{\"name\": \"last\", \"cpu\": 0.5, \"ram\": \"1GiB\"}]}"),
            ("0.yaml", "version: 1\njobs:\n- {name: k, user: u, priority: 1, alloc_set: set, limit: {cpu: 1, ram: 1GiB}}\n"),
            ("z.yaml", "version: 1\nalloc_sets:\n- {name: set, user: u, priority: 1, limit: {cpu: 1, ram: 1GiB}}\n"),
            (".hidden.yaml", "not read"),
        ],
        STRICT,
    )
    .unwrap();
    let machines: Vec<&str> = trace.cell.machines.iter().map(|m| m.name.as_str()).collect();
    assert_eq!(machines, ["late", "last"]);
    let jobs: Vec<&str> = trace.cell.jobs.iter().map(|job| job.name.as_str()).collect();
    assert_eq!(jobs, ["set", "k", "j"]);
    assert_eq!(trace.workload, crate::trace::Workload::All);
    assert_eq!(trace.doctor.row_count(), 5);
    assert_eq!(trace.doctor.findings, []);
}

#[test]
fn a_bad_file_is_one_line_that_names_file_line_and_field() {
    let check = |text: &str, expected: &str| {
        let files = [("a.yaml", MACHINES), ("b.yaml", text)];
        assert_eq!(load_files(&files, STRICT).unwrap_err(), expected, "{text}");
        // A file that does not parse is an error in lenient reading, too.
        assert_eq!(load_files(&files, LENIENT).unwrap_err(), expected, "{text}");
    };
    check("", "b.yaml:1: the file is empty");
    check("version: 2\n", "b.yaml:1: field `version`: version 2 is not supported, only 1");
    check("version: x\n", "b.yaml:1: field `version`: expected a whole number");
    check(
        "version: 1\nversion: 1\n",
        "b.yaml:2: duplicate mapping key `version` is not allowed here",
    );
    check(
        "version: 1\nmachines: 5\n",
        "b.yaml:2: field `machines`: expected a list, such as `[a, b]`",
    );
    check("version: 1\nmachines: [\n", "b.yaml:2: field `machines`: unclosed bracket '['");
    check(
        "version: 1\nmachine: 5\n",
        "b.yaml:2: field `machine`: unknown field `machine`, expected one of `version`, `machines`, `alloc_sets`, `jobs`",
    );
    let machine = |fields: &str| format!("version: 1\nmachines:\n- name: n\n  {fields}\n");
    check(&machine("cpu: -1"), r#"b.yaml:4: field `machines[0].cpu`: "-1" is negative"#);
    check(&machine("cpu:\n    -1"), r#"b.yaml:5: field `machines[0].cpu`: "-1" is negative"#);
    check(
        &machine("cpu: .nan"),
        "b.yaml:4: field `machines[0].cpu`: value `.nan` is not a finite number",
    );
    check(
        &machine("cpu: [1]"),
        r#"b.yaml:4: field `machines[0].cpu`: invalid type: sequence, expected cores (0.5) or milli-cores ("500m")"#,
    );
    check(&machine("ram: 5"), "b.yaml:3: field `machines[0]`: missing field `cpu`");
    check(
        &machine("cpu: 1\n  cpu: 1"),
        "b.yaml:5: field `machines[0]`: duplicate mapping key `cpu` is not allowed here",
    );
    check(
        &machine("cpu: 1\n  ram: 5 apples"),
        r#"b.yaml:5: field `machines[0].ram`: "5 apples" has an unknown unit; known are k, M, G, T, Ki, Mi, Gi, Ti, each with or without B"#,
    );
    check(
        "{\"version\": 1,\n\t\"machines\": [{\"name\": \"n\", \"cpu\": 1, \"ram\": -5}]}",
        r#"b.yaml:2: field `machines[0].ram`: "-5" is negative"#,
    );
}

#[test]
fn a_bad_entry_names_its_line_and_itself_or_is_skipped() {
    let check = |text: &str, expected: &str| {
        let text = format!("{JOBS}{text}\n");
        let files = [("a.yaml", MACHINES), ("b.yaml", text.as_str())];
        assert_eq!(load_files(&files, STRICT).unwrap_err(), expected, "{text}");
        let trace = load_files(&files, LENIENT).unwrap();
        assert_eq!(trace.doctor.count(FindingKind::SkippedRow), 1);
        assert_eq!(trace.doctor.findings[0].example.line, 4);
        assert_eq!(trace.cell.jobs.len(), 1);
    };
    let job =
        |fields: &str| format!("- {{name: k, user: u, priority: 1, limit: {{cpu: 1}}, {fields}}}");
    check(&job("count: 0"), "b.yaml:4: job k: field `count`: 0 is not in 1..=1000000");
    check(
        &job("alloc_set: x"),
        r#"b.yaml:4: job k: field `alloc_set`: no alloc set is called "x""#,
    );
    check(
        &job("tasks: [{index: 0, machine: x}]"),
        r#"b.yaml:4: job k: field `tasks[0].machine`: no machine is called "x""#,
    );
    check(
        "- {name: j, user: u, priority: 1, limit: {cpu: 1}}",
        r#"b.yaml:4: job j: field `name`: job "j" is there twice"#,
    );
}

#[test]
fn a_bad_field_is_named_with_its_own_line() {
    let job = "name: k\npriority: 1\nlimit: {cpu: 1}\ncount: 0\n";
    let error = load_files(&[("a.yaml", MACHINES), ("b.yaml", job)], STRICT).unwrap_err();
    assert_eq!(error, "b.yaml:4: job k: field `count`: 0 is not in 1..=1000000");
}

#[test]
fn a_skipped_machine_leaves_nothing_behind() {
    let more = "version: 1\nmachines:\n- {name: n-1, cpu: 1, ram: 1}\n\
        - {name: n, count: 3, cpu: 2, ram: 2}\n- {name: m, cpu: 9, ram: 9}\n- {name: o, cpu: 1, ram: 1}\n";
    let on_m = "version: 1\njobs:\n- {name: j, user: u, priority: 1, limit: {cpu: 1}, \
        tasks: [{index: 0, machine: m}]}\n";
    let files = [("a.yaml", MACHINES), ("b.yaml", more), ("c.yaml", on_m)];
    assert_eq!(
        load_files(&files, STRICT).unwrap_err(),
        r#"b.yaml:4: machine n: field `name`: machine "n-1" is there twice"#
    );
    let trace = load_files(&files, LENIENT).unwrap();
    let names: Vec<&str> = trace.cell.machines.iter().map(|m| m.name.as_str()).collect();
    assert_eq!(names, ["m", "n-1", "o"]);
    let on = Some(cell::Host::Machine(cell::MachineId(0)));
    assert_eq!(trace.cell.jobs[0].tasks[0].state, cell::TaskState::Running { on });
    assert_eq!(trace.doctor.count(FindingKind::SkippedRow), 2);
}

#[test]
fn a_blank_from_a_web_page_is_named() {
    let text = MACHINES.replacen("version: 1", "version:\u{a0}1", 1);
    let error = load_files(&[("a.yaml", &text)], STRICT).unwrap_err();
    assert!(error.starts_with("a.yaml:1: "), "{error}");
    assert!(error.contains("; line 1 has a no-break space (U+00A0)"), "{error}");
}

#[test]
fn an_empty_cell_is_an_error() {
    let check = |files: &[(&str, &str)], expected: &str| {
        assert_eq!(load_files(files, STRICT).unwrap_err(), expected);
        assert_eq!(load_files(files, LENIENT).unwrap_err(), expected);
    };
    check(&[], r#"trace "cell:DIR" is empty: it has no machine"#);
    check(&[("a.yaml", JOBS)], r#"trace "cell:DIR" is empty: it has no machine"#);
    check(&[("a.yaml", MACHINES)], r#"trace "cell:DIR" is empty: it has no job"#);
    let set = "version: 1\nalloc_sets:\n- {name: s, user: u, priority: 1, limit: {cpu: 1}}\n";
    let files = [("a.yaml", MACHINES), ("b.yaml", set)];
    check(&files, r#"trace "cell:DIR" is empty: it has no job"#);
}

#[test]
fn counts_that_would_fill_the_memory_are_refused() {
    let huge = "version: 1\nmachines:\n- {name: n, count: 4000000000, cpu: 1, ram: 1}\n";
    let error = load_files(&[("a.yaml", huge)], STRICT).unwrap_err();
    assert_eq!(error, "a.yaml:3: machine n: field `count`: above 1000000 machines in all");
}

#[test]
fn an_alias_bomb_is_refused() {
    let mut text =
        "version: 1\nmachines:\n- &m0 {name: m, cpu: 1, ram: 1, attributes: &a0 {a: b}}\n"
            .to_owned();
    text.push_str("jobs: [");
    for depth in 1..30 {
        let last = depth - 1;
        let anchor = format!("&b{depth} [*b{last}, *b{last}],");
        text.push_str(&if depth == 1 { "&b1 [1, 1],".to_owned() } else { anchor });
    }
    text.push(']');
    assert!(load_files(&[("a.yaml", &text)], STRICT).is_err());
}

#[test]
fn a_cell_of_fifty_thousand_entries_is_read() {
    let mut text =
        "version: 1\nmachines:\n- {name: m, count: 10, cpu: 4, ram: 4GiB}\njobs:\n".to_owned();
    for job in 0..50_000 {
        text.push_str(&format!(
            "- {{name: j{job}, user: u{}, priority: 200, limit: {{cpu: 1, ram: 1GiB}}, \
             tasks: [{{index: 0, machine: m-{}}}]}}\n",
            job % 100,
            job % 10
        ));
    }
    let trace = load_files(&[("a.yaml", &text)], STRICT).unwrap();
    assert_eq!(trace.cell.jobs.len(), 50_000);
    assert_eq!(trace.cell.users.len(), 100);
    assert!(trace.cell.tasks().all(|(_, _, task)| task.is_running()));
}

#[test]
fn a_cell_is_the_same_however_its_files_were_saved() {
    let load_bytes = |files: &[(&str, &[u8])], path: &str| {
        let folder = folder_with(files);
        load(&format!("cell:{}/{path}", folder.path().display()), STRICT).unwrap()
    };
    let plain = load_bytes(&[("a.yaml", MACHINES.as_bytes()), ("b.yaml", JOBS.as_bytes())], "");
    let saved: &[&[(&str, &[u8])]] = &[
        &[("a.YAML", MACHINES.as_bytes()), ("b.yaml.gz", &gzip(JOBS.as_bytes()))],
        &[("a.Yml", &utf_16(MACHINES, u16::to_le_bytes)), ("b.json", JOBS.as_bytes())],
    ];
    for files in saved {
        assert_eq!(load_bytes(files, "").cell, plain.cell);
    }
    let whole = format!("{MACHINES}{}", JOBS.strip_prefix("version: 1\n").unwrap());
    let one = load_bytes(&[("cell.txt", whole.as_bytes())], "cell.txt");
    assert_eq!(one.cell, plain.cell);
    assert_eq!(one.doctor.findings, []);
}

#[test]
fn unread_files_are_named() {
    let files = [("a.yaml", MACHINES), ("b.yaml", JOBS), ("c.yaml.txt", JOBS), ("d/e.yaml", JOBS)];
    let trace = load_files(&files, STRICT).unwrap();
    let [first, second] = &trace.doctor.unread_files[..] else { panic!("two") };
    assert!(first.ends_with("/c.yaml.txt"), "{first}");
    assert!(second.ends_with("/d (a folder; its files are not read)"), "{second}");
}

#[test]
fn a_folder_without_a_cell_says_what_is_there_instead() {
    let error = load_files(&[("cell.zip", "PK\x03\x04")], STRICT).unwrap_err();
    assert!(error.contains("it has no machine; these files were found but not read: "), "{error}");
    assert!(error.contains("cell.zip (a zip archive"), "{error}");
}

#[test]
fn an_attribute_is_what_was_typed() {
    let text = "version: 1\nmachines:\n- {name: m, cpu: 1_6, ram: 64GiB, \
        attributes: {country: NO, door: on, code: 007, size: 1_000, cores: 16, ssd: true}}\n\
        jobs:\n- {name: j, user: u, priority: 1, limit: {cpu: 1}, different_machines: yes}\n";
    let trace = load_files(&[("a.yaml", text)], STRICT).unwrap();
    let attributes: Vec<&str> =
        trace.cell.machines[0].attributes.values().map(String::as_str).collect();
    assert_eq!(attributes, ["007", "16", "NO", "on", "1_000", "true"]); // by name
    assert_eq!(trace.cell.machines[0].capacity.cpu, cell::MilliCpu(16_000));
    assert!(trace.cell.jobs[0].different_machines);
}

#[test]
fn amounts_without_their_unit_are_named_and_read_as_written() {
    let job = JOBS.replace("1GiB", "16384");
    let trace = load_files(&[("a.yaml", MACHINES), ("b.yaml", &job)], STRICT).unwrap();
    assert_eq!(trace.cell.jobs[0].tasks[0].limit.ram, cell::Bytes(16_384));
    let said = trace.doctor.lines(|_| true);
    assert!(
        said[0].contains("b.yaml:3: job j: 16384 is 16 KiB of RAM; write 16384MiB"),
        "{said:?}"
    );
}
