//! Tests of the reader: what each field of a line does, and the real logs.

use cell::{Band, MilliCpu};
use traces_model::finding::FindingKind;
use traces_model::history::{Act, ActEnd, Arrival, History, HistoryOptions, Outside, What};

use crate::testing::{LENIENT, STRICT, history_of, history_until, work_us};

const HEADER: &str = "; Version: 2.2\n; MaxNodes: 4\n; MaxProcs: 8\n;\n";
const SECOND: u64 = 1_000_000;

fn read(lines: &str) -> Result<History, String> {
    history_of("swf:DIR/a.swf", &[("a.swf", &format!("{HEADER}{lines}"))], STRICT)
}

/// Returns the only kind of finding, with its count.
fn finding(history: &History) -> Option<(FindingKind, u64)> {
    let findings: Vec<_> = history.doctor.findings.iter().filter(|it| it.is_count()).collect();
    assert!(findings.len() <= 1, "{findings:?}");
    findings.first().map(|finding| (finding.kind, finding.count))
}

#[test]
fn each_processor_of_a_job_is_a_task_and_all_start_at_once() {
    let history = read(
        "  1  10  5  60  2 -1 -1  2 100 -1  1 7 1 -1 -1 -1 -1 -1\n\
           2  12 -1  30  1 -1 -1 -1  -1 -1  0 7 1 -1 -1 -1 -1 -1\n",
    )
    .unwrap();
    assert!(history.gangs);
    assert_eq!(history.cell.machines.len(), 4);
    assert!(history.cell.machines.iter().all(|machine| machine.capacity.cpu == MilliCpu(2000)));
    assert_eq!((history.begin_us, history.end_us), (10 * SECOND, 75 * SECOND));
    let submit = |s: u64, task| Outside { time_us: s * SECOND, what: What::Submit(task) };
    assert_eq!(history.outside, [submit(10, 0), submit(10, 1), submit(12, 2)]);
    let act = |s: u64, end| Act { work_us: s * SECOND, end, back_after_us: None };
    assert_eq!(history.acts, [act(60, ActEnd::Finish), act(30, ActEnd::Fail)]);
    let of_each: Vec<_> =
        history.lives.iter().map(|life| (life.key.job, life.acts.clone())).collect();
    assert_eq!(of_each, [(1, 0..1), (1, 0..1), (2, 1..2)]);
    let job = &history.cell.jobs[0];
    assert_eq!((job.name.as_str(), job.priority.band()), ("1", Band::Production));
    assert_eq!(history.cell.users[..], ["7".to_owned()]);
    assert_eq!(finding(&history), None);
}

#[test]
fn negative_numbers_are_unknown() {
    let check = |line: &str, task_count: usize, work_s: u64, kind: Option<FindingKind>| {
        let history = read(line).unwrap();
        assert_eq!(history.lives.len(), task_count, "{line}");
        assert_eq!(work_us(&history), work_s * SECOND, "{line}");
        assert_eq!(finding(&history), kind.map(|kind| (kind, 1)), "{line}");
    };
    // The processors are allocated, else requested, else one.
    check("1 0 -1 5 2 -1 -1 3 -1 -1 1 1 -1 -1 -1 -1 -1 -1\n", 2, 10, None);
    check("1 0 -1 5 -1 -1 -1 3 -1 -1 1 1 -1 -1 -1 -1 -1 -1\n", 3, 15, None);
    let imputed = Some(FindingKind::ImputedValue);
    check("1 0 -1 5 -1 -1 -1 -1 -1 -1 1 1 -1 -1 -1 -1 -1 -1\n", 1, 5, imputed);
    // The CPU time stands for the run time.
    check("1 0 5 -1 2 8 -1 2 9 -1 -1 1 -1 -1 -1 -1 -1 -1\n", 2, 16, imputed);
    check("1 0 5 -1 2 -1 -1 2 9 -1 -1 1 -1 -1 -1 -1 -1 -1\n", 2, 0, imputed);
    let unlikely = Some(FindingKind::UnlikelyAmount);
    check("1 0 5 0 2 -1 -1 2 9 -1 1 1 -1 -1 -1 -1 -1 -1\n", 2, 0, unlikely);
    // More processors than there are.
    check("1 0 5 1 9 -1 -1 9 9 -1 1 1 -1 -1 -1 -1 -1 -1\n", 9, 9, unlikely);
}

#[test]
fn a_job_of_unknown_length_runs_as_long_as_others() {
    let history = read(
        "1 0 0 50 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n2 0 0 70 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n\
         3 0 0 90 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n4 0 0 -1 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n",
    )
    .unwrap();
    let life = &history.lives[3];
    assert!(life.has_run);
    assert_eq!(history.acts[life.acts.start as usize].work_us, 70 * SECOND);
}

#[test]
fn a_job_that_was_cancelled_while_it_waited_never_ran() {
    let history = read(
        "1 0 9 0 0 -1 -1 2 -1 -1 5 1 1 -1 -1 -1 -1 -1\n2 0 9 3 1 -1 -1 2 -1 -1 5 1 1 -1 -1 -1 -1 -1\n",
    )
    .unwrap();
    let has_run: Vec<bool> = history.lives.iter().map(|life| life.has_run).collect();
    assert_eq!(has_run, [false, false, true]);
    let kill = |task| Outside { time_us: 9 * SECOND, what: What::Kill(task) };
    assert_eq!(history.outside[3..], [kill(0), kill(1)]);
    assert_eq!(finding(&history), Some((FindingKind::MissingValue, 1)));
}

#[test]
fn a_job_follows_another_one_unless_somebody_thinks_in_between() {
    let read = |think: &str, preceding: u32, follows_parents| {
        let lines = format!(
            "{HEADER}1 0 0 50 2 -1 -1 2 -1 -1 1 1 1 -1 -1 -1 -1 -1\n\
             2 70 0 9 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 {preceding} {think}\n"
        );
        let folder = crate::testing::folder_with(&[("a.swf", lines.as_bytes())]);
        let source = format!("swf:{}/a.swf", folder.path().display());
        let of = HistoryOptions { follows_parents, ..HistoryOptions::default() };
        let history = traces::history(&source, STRICT, of).unwrap();
        (history.lives[2].arrival, finding(&history))
    };
    let follows = Arrival::FromParent { parent: 0, after_us: 50 * SECOND };
    assert_eq!(read("0", 1, true), (follows, None));
    assert_eq!(read("-1", 1, true), (follows, None));
    let recorded = Some((FindingKind::RecordedArrival, 1));
    assert_eq!(read("20", 1, true), (Arrival::FromOutside, recorded));
    assert_eq!(read("0", 9, true), (Arrival::FromOutside, recorded));
    assert_eq!(read("20", 1, false), (Arrival::FromOutside, None));
    assert_eq!(read("0", 0, true), (Arrival::FromOutside, None)); // there is no job 0
}

#[test]
fn parts_of_a_suspended_job_do_not_count() {
    let history = read(
        "1 0 0 50 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n1 -1 0 20 1 -1 -1 1 -1 -1 2 1 1 -1 -1 -1 -1 -1\n\
         1 -1 9 30 1 -1 -1 1 -1 -1 3 1 1 -1 -1 -1 -1 -1\n",
    )
    .unwrap();
    assert_eq!(work_us(&history), 50 * SECOND);
    assert_eq!(finding(&history), Some((FindingKind::PartOfRun, 2)));
}

#[test]
fn each_wrong_line_is_named_or_skipped() {
    let check = |line: &str, expected: &str| {
        let good = "1 0 0 50 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1";
        let text = format!("{HEADER}{good}\n{line}\n");
        let read = |options| history_of("swf:DIR/a.swf", &[("a.swf", &text)], options);
        assert_eq!(read(STRICT).unwrap_err(), format!("a.swf:6: {expected}"), "{line}");
        let lenient = read(LENIENT).unwrap();
        assert_eq!(finding(&lenient), Some((FindingKind::SkippedRow, 1)), "{line}");
        assert_eq!(lenient.lives.len(), 1, "{line}");
    };
    let rest = "-1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1";
    check(&format!("2 -1 0 5 1 {rest}"), "field `submit_time`: is unknown");
    check(&format!("1 0 0 5 1 {rest}"), "field `job_number`: 1 is there twice");
    check(&format!("2 x 0 5 1 {rest}"), r#"field `submit_time`: "x" is not a number of seconds"#);
    check(&format!("2 0 0 1e3 1 {rest}"), r#"field `run_time`: "1e3" is not a number of seconds"#);
    check(
        &format!("2 0 0 5 1.5 {rest}"),
        r#"field `allocated_processors`: "1.5" is not a whole number"#,
    );
    check(&format!("2 0 0 5 2000000 {rest}"), "field `allocated_processors`: more than 1000000");
    check("2 0 0 5 1 -1", "field `used_memory`: missing: the row has 6 of 18 fields");
}

#[test]
fn a_log_without_jobs_or_processors_is_an_error() {
    let line = "7 100 0 50 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n";
    let error = read("").unwrap_err();
    assert!(error.ends_with("is empty: it has no job"), "{error}");
    let error = history_of("swf:DIR/a.swf", &[("a.swf", "\n")], LENIENT).unwrap_err();
    assert!(error.ends_with("is empty: it has no job"), "{error}");
    let error = history_of("swf:DIR/a.swf", &[("a.swf", line)], LENIENT).unwrap_err();
    assert!(error.contains("add a line such as `; MaxProcs: 128` at the top"), "{error}");
    let files = [("a.swf", &*format!("{HEADER}{line}"))];
    let error = history_until(99 * SECOND, "swf:DIR/a.swf", &files, STRICT).unwrap_err();
    assert!(error.ends_with("no job arrives within 99 s; the first comes at 100 s"), "{error}");
    let history = history_until(120 * SECOND, "swf:DIR/a.swf", &files, STRICT).unwrap();
    assert_eq!((history.begin_us, history.end_us), (100 * SECOND, 120 * SECOND));
}

#[test]
fn a_log_is_the_same_however_it_was_saved() {
    let plain = "1 0 0 50 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n2 9 0 5.5 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n";
    let expected = read(plain).unwrap();
    let check = |text: &str, kind: Option<FindingKind>| {
        let history = history_of("swf:DIR/a.swf", &[("a.swf", text)], STRICT).unwrap();
        assert_eq!(history.cell, expected.cell, "{text}");
        assert_eq!(history.acts, expected.acts, "{text}");
        assert_eq!(finding(&history).map(|(kind, _)| kind), kind, "{text}");
    };
    let log = format!("{HEADER}{plain}");
    check(&log.replace('\n', "\r\n"), None);
    check(&log.replace('\n', "\r"), None);
    check(&log.replace("\n1", "\n   1").replace(" -1", "     -1  "), None);
    let tail = |text: &str| text.replace(' ', "\t");
    check(&format!("{HEADER}{}", tail(plain)), None);
    // As spreadsheets write it.
    check(&format!("\"; MaxNodes: 4\"\n\"; MaxProcs: 8\"\n{}", plain.replace(' ', ",")), None);
    let missing = plain.replace(" -1", " ").replace(' ', "\t");
    check(&format!("{HEADER}{missing}"), None);
    let decimal_commas = plain.replace(' ', ";").replace("5.5", "5,5");
    check(&format!("{HEADER}{decimal_commas}"), None);
    let named = format!("{HEADER}job submit wait run\n{plain}");
    check(&named, Some(FindingKind::RepeatedHeader));
    let longer = format!("{HEADER}{}", plain.replace(" -1\n", " -1 3 4\n"));
    check(&longer, Some(FindingKind::ExtraField));
}

#[test]
fn the_logs_have_the_numbers_that_awk_counts() {
    // awk '!/^;/ { r = $4 < 0 ? $6 : $4; jobs++; tasks += $5; work += r * $5 }
    //      { e = $2 + ($3 > 0 ? $3 : 0) + ($4 > 0 ? $4 : 0); if (e > last) last = e }'
    let Some(folder) = test_support::outside_trace("swf") else { return };
    let read = |name: &str| {
        let source = format!("swf:{}/{name}.swf.gz", folder.display());
        traces::history(&source, STRICT, HistoryOptions::default()).unwrap()
    };
    let figures = |history: &History| {
        let tasks = history.lives.len();
        (history.cell.jobs.len(), tasks, work_us(history) / SECOND, history.end_us / SECOND)
    };
    let hpc2n = read("HPC2N-2002-first3170");
    assert_eq!(figures(&hpc2n), (3170, 63_965, 519_744_425, 5_283_491));
    assert_eq!((hpc2n.cell.machines.len(), hpc2n.cell.users.len()), (240, 17));
    assert_eq!(finding(&hpc2n), Some((FindingKind::ImputedValue, 25)));
    let nasa = read("NASA-iPSC-1993-3.1-cln");
    assert_eq!(figures(&nasa), (18_239, 309_953, 474_238_015, 7_949_022));
    assert_eq!((nasa.cell.machines.len(), nasa.cell.users.len()), (128, 69));
    assert_eq!(finding(&nasa), Some((FindingKind::UnlikelyAmount, 173)));
}
