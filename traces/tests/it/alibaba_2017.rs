//! Tests of the reader: what each column does, and the real tables.

use cell::{Bytes, MilliCpu};
use traces_model::finding::FindingKind;
use traces_model::history::{Act, ActEnd, History, HistoryOptions, Outside, What};

use crate::testing::{LENIENT, STRICT, history_of, work_us};

const SERVERS: &str = "0,5,add,,64,0.5,0.5\n0,6,add,,64,1,1\n";
const SECOND: u64 = 1_000_000;

fn read_both(servers: &str, tasks: &str, lenient: bool) -> Result<History, String> {
    let files = [("server_event.csv", servers), ("batch_task.csv", tasks)];
    history_of("alibaba-2017:DIR", &files, if lenient { LENIENT } else { STRICT })
}

fn read(tasks: &str) -> History {
    read_both(SERVERS, tasks, false).unwrap()
}

fn findings(history: &History) -> Vec<(FindingKind, u64)> {
    let findings = history.doctor.findings.iter();
    // The folder of the real tables has other files too.
    let findings = findings.filter(|finding| finding.kind != FindingKind::UnreadFile);
    findings.map(|finding| (finding.kind, finding.count)).collect()
}

#[test]
fn each_instance_is_a_task_that_runs_as_long_as_its_batch_task() {
    let history = read("10,70,3,4,2,Terminated,50,0.25\n10,30,3,5,1,Failed,100,0.5\n");
    assert!(!history.gangs);
    let [small, large] = &history.cell.machines[..] else { panic!("two machines") };
    assert_eq!((small.capacity.cpu, small.capacity.ram), (MilliCpu(64_000), Bytes(64 << 30)));
    assert_eq!(large.capacity.ram, Bytes(128 << 30));
    let jobs: Vec<_> = history.cell.jobs.iter().map(|job| (&*job.name, job.tasks.len())).collect();
    assert_eq!(jobs, [("3.4", 2), ("3.5", 1)]);
    let limit = history.cell.jobs[0].tasks[0].limit;
    assert_eq!((limit.cpu, limit.ram), (MilliCpu(500), Bytes(32 << 30)));
    let keys: Vec<_> = history.lives.iter().map(|life| (life.key.job, life.key.index)).collect();
    assert_eq!(keys, [(3, 0), (3, 1), (3, 2)]);
    let act = |s: u64, end| Act { work_us: s * SECOND, end, back_after_us: None };
    assert_eq!(history.acts, [act(60, ActEnd::Finish), act(20, ActEnd::Fail)]);
    assert_eq!((history.begin_us, history.end_us), (10 * SECOND, 70 * SECOND));
    assert_eq!(findings(&history), []);
}

#[test]
fn a_batch_task_that_still_runs_ended_with_its_job() {
    let ends = |row: &str| {
        let history = read(&format!("10,70,1,1,1,Terminated,50,0.25\n{row}\n"));
        let life = &history.lives[1];
        let act = history.acts[life.acts.start as usize];
        (life.has_run, act.work_us / SECOND, act.end, findings(&history))
    };
    assert_eq!(ends("10,25,3,4,1,Running,50,0.1"), (true, 15, ActEnd::Fail, vec![]));
    // Without an end it runs for as long as others.
    let expected = vec![(FindingKind::TimeReversal, 1)];
    assert_eq!(ends("10,0,3,4,1,Running,50,0.1"), (true, 60, ActEnd::Finish, expected));
    let expected = vec![(FindingKind::MissingValue, 1)];
    assert_eq!(ends("10,12,3,4,1,Waiting,,"), (false, 60, ActEnd::Finish, expected));
    let expected = vec![(FindingKind::TimeReversal, 1)];
    assert_eq!(ends("10,9,3,4,1,Terminated,50,0.1"), (true, 0, ActEnd::Finish, expected));
}

#[test]
fn instances_that_had_no_room_at_once_ran_one_after_another() {
    // 512 instances of half a core need twice the 128 cores.
    let history = read("0,60,1,1,512,Terminated,50,0\n");
    assert_eq!(history.acts[0].work_us, 30 * SECOND);
    assert_eq!(findings(&history), [(FindingKind::ImputedValue, 1)]);
}

#[test]
fn only_the_part_of_a_run_inside_the_trace_counts() {
    let history = read("-60,-55,1,1,1,Terminated,50,0.1\n-60,40,1,2,1,Terminated,50,0.1\n");
    assert_eq!(findings(&history), [(FindingKind::BeforeTheBeginning, 1)]);
    assert_eq!(history.outside, [Outside { time_us: 0, what: What::Submit(0) }]);
    assert_eq!(work_us(&history), 40 * SECOND);
}

#[test]
fn errors_of_machines_are_counted_and_late_machines_join() {
    let servers =
        format!("{SERVERS}7,5,softerror,agent_check,0,0,0\n9,5,add,,64,1,1\n20,7,add,,64,1,1\n");
    let history = read_both(&servers, "10,70,3,4,1,Terminated,50,0.25\n", false).unwrap();
    let expected = [(FindingKind::OrphanMachineEvent, 1), (FindingKind::MachineError, 1)];
    assert_eq!(findings(&history), expected);
    let late = cell::MachineId(2);
    assert_eq!(history.absent, [late]);
    assert_eq!(history.outside[1], Outside { time_us: 20 * SECOND, what: What::Join(late) });
}

#[test]
fn each_wrong_row_is_named_or_skipped() {
    let check = |row: &str, expected: &str| {
        let tasks = format!("10,70,1,1,1,Terminated,50,0.25\n{row}\n");
        let error = read_both(SERVERS, &tasks, false).unwrap_err();
        assert_eq!(error, format!("batch_task.csv:2: {expected}"), "{row}");
        let lenient = read_both(SERVERS, &tasks, true).unwrap();
        assert_eq!(findings(&lenient), [(FindingKind::SkippedRow, 1)], "{row}");
    };
    check("10,70,1,1,1,Terminated,50,0.25", "field `task_id`: task 1 of job 1 is there twice");
    check("10,70,1,2,0,Terminated,50,0.25", "field `number_of_instances`: 0 is not in 1..=1000000");
    check("10,,1,2,1,Terminated,50,0.25", "field `end_time`: is empty");
    // Perhaps 6457, with a point between thousands.
    let expected = r#"field `create_time`: "6.457" is not a whole number of seconds"#;
    check("6.457,70,1,2,1,Failed,50,0.25", expected);
    check(
        "10,70,1,2,1,Done,50,0.25",
        r#"field `status`: "Done" is not the status of a batch task, such as Terminated"#,
    );
    check("10,70,1,2,1,Failed,-5,0.25", r#"field `cpu_per_instance`: "-5" is negative"#);
    check(
        "10,70,1,2,1,Failed,5",
        "field `memory_per_instance`: missing: the row has 7 of 8 fields",
    );
    let error = read_both("0,5,remove,,64,0.5,0.5\n", "", false).unwrap_err();
    let expected = r#"field `event`: "remove" is not add, softerror or harderror"#;
    assert_eq!(error, format!("server_event.csv:1: {expected}"));
}

#[test]
fn tables_without_rows_or_files_are_errors() {
    let error = read_both(SERVERS, "", false).unwrap_err();
    assert!(error.ends_with("is empty: it has no job"), "{error}");
    let error = read_both("", "10,70,1,1,1,Terminated,50,0.25\n", false).unwrap_err();
    assert!(error.ends_with("is empty: it has no machine"), "{error}");
    let of = |name| history_of("alibaba-2017:DIR", &[(name, "")], STRICT).unwrap_err();
    let error = of("server_event.csv");
    assert!(
        error.ends_with("contains neither `batch_task.csv` nor `batch_task.csv.gz`"),
        "{error}"
    );
    assert!(of("machine_meta.csv").contains("cluster-trace-v2018"));
}

#[test]
fn the_tables_have_the_numbers_that_awk_counts() {
    let Some(folder) = test_support::outside_trace("alibaba-2017") else { return };
    let source = format!("alibaba-2017:{}", folder.display());
    // The whole trace has 11,840,766 tasks, too many for a test. Those of the first hour:
    // awk -F, '$1 <= 3600 && !($2 <= 0 && /Terminated|Failed/) { jobs++; tasks += $5 }'
    let of = HistoryOptions { until_us: 3600 * SECOND, ..HistoryOptions::default() };
    let history = traces::history(&source, STRICT, of).unwrap();
    assert_eq!(history.cell.machines.len(), 1313);
    assert_eq!((history.cell.jobs.len(), history.lives.len()), (4505, 710_794));
    // A script with fractions gave this sum for the instances whose end is known. The other 3188 run
    // for the median of those that finished.
    assert_eq!(work_us(&history), 289_717_769_530_074 + 3188 * 35 * SECOND);
    let expected = [
        (FindingKind::TimeReversal, 17),
        (FindingKind::MissingValue, 223),
        (FindingKind::ImputedValue, 2606),
        (FindingKind::RepeatedHeader, 1),
        (FindingKind::BeforeTheBeginning, 117),
        (FindingKind::MachineError, 39),
    ];
    assert_eq!(findings(&history), expected);
}
