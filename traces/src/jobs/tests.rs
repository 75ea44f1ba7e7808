use traces_model::history::{History, What};

use crate::testing::{LENIENT, STRICT, history_of, notes};

const CLUSTER: &str = "--cluster 2:cpu=8,ram=64Gi,gpu=4";

fn read(options: &str, table: &str) -> Result<History, String> {
    history_of(format!("jobs:DIR/j {options}").trim_end(), &[("j", table)], STRICT)
}

/// Returns for each task its arrival and run time in seconds, its milli-CPU, GiB and GPUs.
fn tasks(history: &History) -> Vec<[u64; 5]> {
    let of = |((number, life), (.., task)): (
        (u32, &traces_model::history::Life),
        (_, _, &cell::Task),
    )| {
        let at_us = history
            .outside
            .iter()
            .find(|it| it.what == What::Submit(number))
            .map_or(0, |it| it.time_us);
        let run_us = life.duration_us(&history.acts).unwrap_or(0);
        [
            at_us / 1_000_000,
            run_us / 1_000_000,
            task.limit.cpu.0,
            task.limit.ram.0 >> 30,
            task.limit.gpu.count.into(),
        ]
    };
    (0..).zip(&history.lives).zip(history.cell.tasks()).map(of).collect()
}

#[test]
fn a_table_is_the_same_however_it_was_saved() {
    let expected = [[32_400, 5400, 500, 16, 1], [118_800, 60, 2000, 2, 0]];
    for table in [
        "id,submit,duration,cpu,memory,gpu\na,2025-03-13 09:00:00,5400,500m,16Gi,1\nb,2025-03-14T09:00Z,60,2,2 GiB,\n",
        "\u{feff}sep=;\r\nGPU jobs;;\r\nJob ID;Submit Time;Duration (min);CPUs;Memory (GiB);GPUs;\r\n\
         \"a\r\nb\";13.03.2025 09:00;90;0,5;16;1;\r\nb;14.03.2025 09:00;1;2;2;#N/A;\r\n;;;;;;\r\n",
        ",submitted,run_time,cores,mem_mib,num_gpus\n0,3/13/2025 9:00,0 days 01:30:00,0.5,16384.0,1.0\n\
         1,3/14/2025 9:00,0 days 00:01:00,2.0,2048.0,nan\n",
        "start\tend\tcpu_milli\tram_bytes\tgpus\n1741856400\t1741861800.0\t500\t17179869184\t1\n\
         1741942800\t1741942860\t2000\t2147483648\t0\n",
        "{\"submit_ms\": \"1741856400000\", \"runtime\": \"1h30m\", \"cpu\": 0.5, \"ram\": \"16Gi\", \"gpu\": 1}\n\n\
         {\"cpu\": 2, \"ram\": \"2Gi\", \"submit_ms\": 1741942800000, \"runtime\": 60}\n",
    ] {
        assert_eq!(tasks(&read(CLUSTER, table).unwrap()), expected, "{table}");
    }
}

#[test]
fn what_is_ambiguous_gets_a_message_that_helps() {
    for (table, advice, option) in [
        (
            "submit,duration\n1/3/2025 9:00,5\n",
            "j:2: field `submit`: \"1/3/2025 9:00\" is ambiguous",
            "submit=submit:dmy",
        ),
        (
            "submit,duration\n1700000000000,5\n",
            "is too large for seconds: add --columns submit=submit:ms",
            "submit=submit:ms,duration=duration:ms",
        ),
        ("submit,duration,mem\n0,5,16\n", "j:2: field `mem`: \"16\" has no unit", "ram=mem:GiB"),
        (
            "when,duration,cpu\n0,5,1\n",
            "among \"when\", \"duration\", \"cpu\"; name it",
            "submit=when",
        ),
        ("submit,duration,priority\n0,5,9000\n", "is neither 0 to 450 nor a band", "priority=-"),
        ("submit,duration\n0,1:30\n", "is no duration", "duration=90:min"),
    ] {
        let error = read(CLUSTER, table).unwrap_err();
        assert!(error.contains(advice), "{error}");
        read(&format!("{CLUSTER} --columns {option}"), table).unwrap();
    }
}

#[test]
fn wrong_input_is_refused_before_tasks_are_made() {
    let table = "submit,duration\n0,5\n";
    for (options, table, said) in [
        ("", table, "it has no machines"),
        ("--cluster 2:ram=64", table, "64 needs a unit"),
        ("--cluster 2000000:cpu=1", table, "more than 1000000 machines"),
        ("--cluster 1:cpu=1 --columns size=x", table, "the fields are id, submit"),
        ("--cluster 1:cpu=1 --columns machine.cpu=x", table, "there is no table of machines"),
        (
            CLUSTER,
            "submit,duration,tasks\n0,5,4000000000\n",
            "j:2: field `tasks`: more than 50000000",
        ),
        (CLUSTER, "submit,duration,cpu\n0,5,4000000000\n", "more than 50000000"),
        (
            CLUSTER,
            "id,submit,duration,after\na,0,5,b\nb,0,5,a\n",
            "j:2: field `after`: the job waits for a cycle",
        ),
        (CLUSTER, "submit,duration\n0,5\n,5\n", "j:3: field `submit`: is empty"),
        (CLUSTER, "submit,start,end\n0,9,5\n", "j:2: field `end`: \"5\" is before the start"),
    ] {
        let error = read(options, table).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
    let lenient = history_of(
        &format!("jobs:DIR/j {CLUSTER}"),
        &[("j", "submit,duration\n0,5\n1,x\n2,\n")],
        LENIENT,
    );
    // A missing run time is that of others, and not 0.
    assert_eq!(tasks(&lenient.unwrap()), [[0, 5, 1000, 0, 0], [2, 5, 1000, 0, 0]]);
}

#[test]
fn a_large_job_spans_nodes_as_a_gang_beside_independent_tasks() {
    let history =
        read(CLUSTER, "submit,duration,gpu,tasks,gang\n0,5,6,1,\n0,5,1,2,\n0,5,1,2,true\n")
            .unwrap();
    assert_eq!(tasks(&history).iter().map(|it| it[4]).collect::<Vec<_>>(), [4, 2, 1, 1, 1, 1]);
    assert_eq!(
        history.cell.jobs.iter().map(|job| job.tasks.len()).collect::<Vec<_>>(),
        [2, 1, 1, 2]
    );
    let lines = history.doctor.lines(|_| true).join("\n");
    assert!(
        history.gangs
            && lines.contains("columns submit=submit,duration=duration,gpu=gpu,tasks=tasks"),
        "{lines}"
    );
}

#[test]
fn a_window_has_the_rest_of_what_ran_before_it() {
    let table =
        "id,submit,duration,after\na,100,50,\nb,100,3600,\nc,110,60,b\nd,3000,10,\ne,9000,10,\n";
    let history = read(&format!("{CLUSTER} --from begin+10m --for 1h"), table).unwrap();
    assert_eq!((history.begin_us, history.end_us), (700_000_000, 4_300_000_000));
    let times: Vec<_> = tasks(&history).iter().map(|it| [it[0], it[1]]).collect();
    assert_eq!(times, [[0, 3000], [700, 60], [3000, 10], [0, 10]]);
    assert!(read(&format!("{CLUSTER} --from 1s"), table).unwrap_err().contains("is not within"));
    let running = |at| {
        crate::moment(read(CLUSTER, table).unwrap(), at, Default::default())
            .unwrap()
            .cell
            .jobs
            .iter()
            .map(|it| it.name.clone())
            .collect::<String>()
    };
    assert_eq!(["peak", "3005s", "3700s"].map(running), ["ab", "bd", "c"]);
}

#[test]
fn a_path_is_recognised_or_the_candidates_are_named() {
    let error = |text| history_of("DIR/x", &[("x", text)], STRICT).unwrap_err();
    assert!(
        error("a,b\n1,2\n").contains(
            "name one of `kube-history:FILE`, `swf:FILE`, `jobs:[MACHINES,]JOBS`, `sacct:"
        )
    );
    assert!(
        error("vmid,at,lt,vc,gpu_num,submit_time\n")
            .contains("any of `helios:[VCS,]JOBS`, `huawei:")
    );
}

#[test]
fn the_order_of_dates_is_settled_whatever_else_is_wrong() {
    let table = "submit,duration\nx,5\n3/1/2025,5\n3/14/2025,5\n";
    let history = history_of(&format!("jobs:DIR/j {CLUSTER}"), &[("j", table)], LENIENT).unwrap();
    assert_eq!(tasks(&history).iter().map(|it| it[0]).collect::<Vec<_>>(), [0, 13 * 86_400]);
    for (options, table, said) in [
        ("", "submit,duration\n3/1/2025,5\n3/14/2025,x\n3/15/2025,5\n", "j:3: field `duration`"),
        // A wrong row settles nothing.
        ("", "submit,duration\n3/1/2025,5\n3/14/2025,x\n", "j:2: field `submit`"),
        ("", "submit,duration\n25-03-01,5\n25-03-02,5\n", "if the year comes last"),
        (" --columns submit=submit:ms", "submit,duration\n5,5\n", "other times are not in seconds"),
    ] {
        let error = read(&format!("{CLUSTER}{options}"), table).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn dependencies_reach_past_the_last_row_and_past_the_end() {
    let table = "id,submit,duration,after\njob a,500,1000,\nb,0,1000,job a\nc,0,1,\n";
    assert_eq!(read(CLUSTER, table).unwrap().end_us, 2_500_000_000);
    let early = crate::testing::history_until(
        100_000_000,
        &format!("jobs:DIR/j {CLUSTER}"),
        &[("j", table)],
        STRICT,
    );
    assert_eq!(early.unwrap().cell.jobs.iter().map(|it| &*it.name).collect::<Vec<_>>(), ["c"]);
}

#[test]
fn a_service_stays_independent_beside_a_gang() {
    let table = "submit,duration,cpu,service\n0,5,8,web\n0,5,8,web\n0,5,16,\n";
    let sizes: Vec<_> =
        read(CLUSTER, table).unwrap().cell.jobs.iter().map(|job| job.tasks.len()).collect();
    assert_eq!(sizes, [1, 1, 2]);
    assert!(
        read(&format!("{CLUSTER} --columns per-machine=1"), table)
            .unwrap_err()
            .contains("gang=false")
    );
}

#[test]
fn what_is_not_read_or_hardly_meant_is_said() {
    let day = |n: u64| format!("{},86400\n", n * 86_400);
    let lead_in = format!("submit,duration\n0,900000\n{}", (10..15).map(day).collect::<String>());
    for (table, said) in [
        ("submit,duration,gpus_given\n0,5,1\n", "unread columns: gpus_given"),
        ("submit,duration,gpus_given\n0,5,1\n", "no job asks for one"),
        ("submit,duration,gpu\n0,5,2.5\n", "1 jobs with a fraction beyond one GPU"),
        ("submit,duration,gpu\n0,5,1\n0,5,\n", "1 jobs with an empty field of GPUs"),
        (
            "submit,duration,time_limit\n0,3600,120\n0,3600,90\n",
            "--columns requested=time_limit:min",
        ),
        (
            "submit,start,end,duration\n0,50,60,60\n",
            "has 60 s instead of 10 s, so it includes the wait",
        ),
        ("id,submit,duration\na,0,5\nb,0,5\na,0,5\n", "1 rows with the same id"),
        ("created,duration\n45729.33,5\n45730.5,5\n", "--columns submit=created:serial"),
        ("submit;duration;ram_gib\n0;5;1.024\n", "may mark thousands"),
        (&lead_in, "--warm-up 250h"),
    ] {
        let notes = notes(&read(CLUSTER, table).unwrap());
        assert!(notes.contains(said), "{said}:\n{notes}");
    }
    let sound =
        read(CLUSTER, "id,submit,start,end,duration,cpu,gpu,time_limit\na,0,5,65,60,1,0.5,60\n")
            .unwrap();
    assert_eq!(sound.doctor.findings.len(), 2, "the format and the columns:\n{}", notes(&sound));
}

#[test]
fn a_spreadsheets_days_and_thousands_have_their_values() {
    let table = "submit;duration;cpu;ram_gib\n45729,375;1.200;0,5;16\n45730;60;1;1\n";
    let history = read(&format!("{CLUSTER} --columns submit=submit:serial"), table).unwrap();
    assert_eq!(tasks(&history), [[32_400, 1200, 500, 16, 0], [86_400, 60, 1000, 1, 0]]);
    assert!(notes(&history).contains("begins at 2025-03-13"));
}

#[test]
fn a_zero_among_dates_is_no_time() {
    let table = "submit,start,end\n1740819600,1740819600,1740819660\n1740819600,0,1740819660\n\
        0,1740819600,1740819630\n0,0,0\n";
    let history = read(CLUSTER, table).unwrap();
    assert!(history.lives.iter().map(|it| it.has_run).eq([true, false, true]));
    assert_eq!(tasks(&history)[2][..2], [32_400, 30]);
}

#[test]
fn a_later_header_decides_the_order_or_is_refused_even_by_a_lenient_reader() {
    let history =
        read(CLUSTER, "submit,duration,cpu\n0,5,1\nCPU,Submit,Duration\n2,1,6\n").unwrap();
    assert_eq!(tasks(&history), [[0, 5, 1000, 0, 0], [1, 6, 2000, 0, 0]]);
    let other = [("j", "submit,duration,cpu\n0,5,1\nduration,submit,gpu\n6,1,2\n")];
    let error = history_of(&format!("jobs:DIR/j {CLUSTER}"), &other, LENIENT).unwrap_err();
    assert!(error.contains("line 3 is a header with other columns"), "{error}");
}

#[test]
fn the_files_of_a_folder_are_one_table() {
    let mut files = vec![
        ("t/1.csv", "submit,duration\n0,5\n"),
        ("t/2.csv", "duration,submit\n6,1\n"),
        ("t/_SUCCESS", ""),
    ];
    let history = history_of(&format!("DIR/t {CLUSTER}"), &files, STRICT).unwrap();
    assert_eq!(tasks(&history), [[0, 5, 1000, 0, 0], [1, 6, 1000, 0, 0]]);
    files.push(("t/3.csv", "submit,duration,tasks\n0,5,4000000000\n"));
    let error = history_of(&format!("DIR/t {CLUSTER}"), &files, STRICT).unwrap_err();
    assert!(error.starts_with("t/3.csv:2: field `tasks`"), "{error}");
}

#[test]
fn without_names_of_nodes_the_peak_gives_the_cluster() {
    let table = "submit,duration,cpu,gpu\n0,9,32,16\n1,9,4,1\n20,9,24,4\n";
    assert!(
        notes(&read("--cluster infer", table).unwrap())
            .contains("for lack of starts: 3:cpu=24,gpu=8")
    );
}

#[test]
fn a_chain_ends_at_the_same_time_in_any_order_of_rows() {
    let row = |n: u64| {
        format!("{n},0,1,{}\n", n.checked_sub(1).map_or(String::new(), |it| it.to_string()))
    };
    let end =
        |rows: String| read(CLUSTER, &format!("id,submit,duration,after\n{rows}")).unwrap().end_us;
    assert_eq!(
        [end((0..50).map(row).collect()), end((0..50).rev().map(row).collect())],
        [50_000_000; 2]
    );
}

/// Reads two jobs, submitted at 0 and 10 seconds, with one more column.
fn read_with_column(options: &str, column: &str, values: [&str; 2]) -> Result<History, String> {
    let [first, second] = values;
    let table = format!("id,submit,duration,cpu,{column}\na,0,5,1,{first}\nb,10,5,1,{second}\n");
    read(&format!("{CLUSTER} {options}"), &table)
}

fn arrivals(history: &History) -> Vec<u64> {
    tasks(history).into_iter().map(|[arrival, ..]| arrival).collect()
}

#[test]
fn eligible_without_times_is_a_warning_unless_the_user_chose_the_column() {
    for (values, expected, note) in [
        (["3", "20"], [3, 20], "were not eligible at once"),
        (["yes", "no"], [0, 10], "`eligible` is not a time"),
        (["soon", "20"], [0, 20], "`eligible` is not a time"),
        (["1", "0"], [0, 10], "`eligible` holds only 0 and 1"),
    ] {
        let history = read_with_column("", "eligible", values).unwrap();
        assert_eq!(arrivals(&history), expected, "{values:?}");
        assert!(notes(&history).contains(note), "{}", notes(&history));
    }
    let batch = read(CLUSTER, "submit,duration,cpu,eligible\n0,5,1,1\n0,5,1,0\n").unwrap();
    assert_eq!(arrivals(&batch), [0, 0]);
    let error = read_with_column("--columns eligible=ready", "ready", ["yes", "no"]).unwrap_err();
    assert!(error.contains("`ready`") && error.contains("neither a number nor a date"), "{error}");
}

/// A field that is added to the list joins this test by itself.
#[test]
fn a_column_that_version_0_3_ignored_may_hold_anything() {
    let newer_fields = &crate::job_fields::FIELDS[crate::job_fields::ELIGIBLE..];
    let names = newer_fields.iter().flat_map(|field| field.usual.split_whitespace());
    for column in names.chain(["parents", "jobstate"]) {
        for values in [["yes", "no"], ["1", "0"], ["-1.5", ""], ["x[", "(y*2"]] {
            let history = read_with_column("", column, values)
                .unwrap_or_else(|error| panic!("{column} with {values:?}: {error}"));
            assert_eq!(arrivals(&history), [0, 10], "{column} with {values:?}");
        }
    }
}
