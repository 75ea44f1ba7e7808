//! Small tables in the publisher's schema.

use traces_model::history::{ActEnd, History, HistoryOptions};

use crate::testing::{LENIENT, STRICT, folder_with, gzip, history_of, notes, tar};

const MACHINES: &str = "m1,CPU,96,512,0\nm2,T4,96,512,2\nm3,V100,96,384,8\nm4,V100M32,96,384,8\n";

const JOBS: &str = "\
    single,id1,ann,Terminated,1000.0,1100.0\n\
    trained,id2,bob,Failed,2000.0,2500.0\n";

const ROLES: &str = "\
    trained,worker,3.0,Failed,2010.0,2400.0,400.0,29.296875,100.0,V100\n\
    single,tensorflow,1.0,Terminated,1020.0,1100.0,600.0,2.0,25.0,T4\n\
    trained,ps,2.0,Running,2005.0,,50.0,1.0,,\n";

const TAGS: &str = "id1,ann,,g1,\nid2,bob,V100,g2,bert\n";

/// Reads the tables above, with these in their place or beside them.
fn read(source: &str, tables: &[(&str, &str)]) -> Result<History, String> {
    let usual = [
        ("pai_machine_spec.csv", MACHINES),
        ("pai_job_table.csv", JOBS),
        ("pai_task_table.csv", ROLES),
    ];
    history_of(source, &[&usual, tables].concat(), STRICT)
}

fn run_times_s(history: &History) -> Vec<u64> {
    history.acts.iter().map(|act| act.work_us / 1_000_000).collect()
}

#[track_caller]
fn assert_notes(history: &History, expected: &[&str]) {
    let notes = notes(history);
    for note in expected {
        assert!(notes.contains(note), "{note:?} is not in\n{notes}");
    }
}

#[test]
fn the_published_archives_are_recognised_and_each_job_is_one_gang() {
    let archive = |text| gzip(&tar(&[("table.csv", text)]));
    let folder = folder_with(&[
        ("pai_machine_spec.tar.gz", &archive(MACHINES)),
        ("pai_job_table.tar.gz", &archive(JOBS)),
        ("pai_job_table.header", b"job_name,inst_id,user,status,start_time,end_time\n"),
        ("pai_task_table.tar.gz", &archive(ROLES)),
    ]);
    let path = folder.path().to_str().unwrap();
    let history = crate::history(path, STRICT, HistoryOptions::default()).unwrap();

    assert!(history.source.starts_with("alibaba-2020:") && history.gangs);
    let cell = &history.cell;
    let jobs = cell.jobs.iter().map(|job| (&*job.name, &*cell.users[job.user.0 as usize]));
    assert_eq!(jobs.collect::<Vec<_>>(), [("single", "ann"), ("trained", "bob")]);
    let limits = cell.tasks().map(|(.., task)| task.limit);
    let requests = limits.map(|limit| (limit.cpu.0, limit.ram.0 >> 20, limit.gpu.total().0));
    let (ps, worker) = ((500, 1024, 0), (4000, 30_000, 1000));
    assert_eq!(requests.collect::<Vec<_>>(), [(6000, 2048, 250), ps, ps, worker, worker, worker]);

    let arrivals_s = history.outside.iter().map(|event| event.time_us / 1_000_000);
    assert_eq!(arrivals_s.collect::<Vec<_>>(), [1000, 2000, 2000, 2000, 2000, 2000]);
    // The parameter servers end with their job.
    assert_eq!(run_times_s(&history), [80, 495, 390]);
    assert_eq!(history.acts[2].end, ActEnd::Fail);
    assert_notes(&history, &["1 roles without an end time", "table of tags", "table of instances"]);
}

#[test]
fn only_a_requested_gpu_type_constrains_a_job() {
    let history = read("DIR", &[("pai_group_tag_table.csv", TAGS)]).unwrap();
    let machines_of = |job: usize| {
        let rules = &history.cell.jobs[job].constraints;
        let machines = history.cell.machines.iter();
        let usable =
            machines.filter(|machine| rules.iter().all(|rule| rule.holds(&machine.attributes)));
        usable.map(|machine| &*machine.name).collect::<Vec<_>>()
    };
    assert_eq!(machines_of(0), ["m1", "m2", "m3", "m4"]);
    // The parameter servers may use the machine without GPUs.
    assert_eq!(machines_of(1), ["m1", "m3"]);
}

#[test]
fn columns_can_only_switch_off_the_gpu_types() {
    let history = read("DIR --columns gpu-type=-", &[("pai_group_tag_table.csv", TAGS)]).unwrap();
    assert!(history.cell.jobs.iter().all(|job| job.constraints.is_empty()));
    let error = read("DIR --columns cpu=plan_gpu", &[]).unwrap_err();
    assert!(error.ends_with("--columns takes only gpu-type=-"), "{error}");
}

#[test]
fn a_gang_keeps_its_instances_on_few_machines_of_its_type() {
    let source = "DIR --cluster 1:cpu=4,ram=1Ti,gpu=8,gpu-type=V100 --cluster 1:cpu=9,ram=1Gi";
    let history = read(source, &[("pai_group_tag_table.csv", TAGS)]).unwrap();
    let cores = history.cell.jobs[1].tasks.iter().map(|task| task.limit.cpu.0);
    assert_eq!(cores.collect::<Vec<_>>(), [500, 500, 4000, 4000, 4000]);
}

#[test]
fn the_wait_of_instances_is_no_run_time() {
    let instances = "\
        trained,worker,i1,w1,id2,Failed,2150.0,2400.0,m3\n\
        trained,worker,i2,w2,id2,Failed,2100.0,2390.0,m3\n\
        trained,worker,i3,w3,id2,Waiting,0.0,,\n\
        trained,ps,i4,w4,id2,Terminated,2050.0,2450.0,m1\n\
        other,ps,i5,w5,id9,Terminated,2050.0,2450.0,m1\n";
    let history = read("DIR", &[("pai_instance_table.csv", instances)]).unwrap();
    assert_eq!(run_times_s(&history), [80, 400, 300]);
    assert_notes(
        &history,
        &["1 roles without a started instance", "1 instances of an unknown role"],
    );
}

#[test]
fn incomplete_rows_are_counted() {
    let jobs = "\
        whole,a,u,Terminated,10.0,30.0\n\
        whole,b,u,Terminated,11.0,30.0\n\
        endless,c,u,Running,10.0,\n\
        waiting,d,u,Waiting,10.0,\n\
        unplanned,e,u,Failed,10.0,20.0\n\
        unsubmitted,f,u,Terminated,,50.0\n\
        timeless,g,u,Waiting,,\n\
        reversed,h,u,Failed,10.0,20.0\n";
    let roles = "\
        whole,worker,1.0,Terminated,10.0,30.0,100.0,1.0,,\n\
        whole,worker,1.0,Terminated,10.0,30.0,100.0,1.0,,\n\
        whole,evaluator,1.0,Waiting,,,100.0,1.0,,\n\
        endless,worker,1.0,Running,10.0,,100.0,1.0,,\n\
        waiting,worker,1.0,Waiting,0.0,,100.0,1.0,,\n\
        unplanned,worker,1.0,Failed,10.0,20.0,,,,\n\
        unsubmitted,worker,1.0,Terminated,30.0,50.0,100.0,1.0,,\n\
        timeless,worker,1.0,Waiting,,,100.0,1.0,,\n\
        reversed,worker,1.0,Failed,25.0,20.0,100.0,1.0,,\n\
        unknown,worker,1.0,Terminated,10.0,30.0,100.0,1.0,,\n";
    let history =
        read("DIR", &[("pai_job_table.csv", jobs), ("pai_task_table.csv", roles)]).unwrap();

    let names: Vec<&str> = history.cell.jobs.iter().map(|job| &*job.name).collect();
    assert_eq!(names, ["whole", "endless", "waiting", "unsubmitted", "reversed"]);
    let has_run: Vec<bool> = history.lives.iter().map(|life| life.has_run).collect();
    assert_eq!(has_run, [true, true, false, true, true]);
    assert_notes(
        &history,
        &[
            "1 rows of a job that has an earlier row",
            "1 rows of a role that has an earlier row",
            "1 roles that never started although their job did",
            "2 jobs without a run time",
            "1 roles without instances, or without a request",
            "1 jobs without a usable role",
            "1 jobs without a submission time",
            "1 jobs without any start time",
            "1 roles that end before they start",
            "1 roles of an unknown job",
        ],
    );
}

#[test]
fn a_wrong_field_is_an_error_with_its_place() {
    for (file, text, expected) in [
        ("pai_task_table.csv", ROLES.replace("600.0", "six"), ":2: field `plan_cpu`"),
        ("pai_task_table.csv", ROLES.replace("25.0", "-25.0"), ":2: field `plan_gpu`"),
        ("pai_task_table.csv", ROLES.replace("3.0", "2.5"), ":1: field `inst_num`"),
        ("pai_job_table.csv", JOBS.replace("2000.0", "noon"), ":2: field `start_time`"),
        ("pai_machine_spec.csv", MACHINES.replace("m4", "m1"), ":4: field `machine`"),
        ("pai_machine_spec.csv", MACHINES.replace("512,2", "512,"), ":2: field `cap_gpu`"),
    ] {
        let error = read("DIR", &[(file, &text)]).unwrap_err();
        assert!(error.starts_with(file) && error.contains(expected), "{error}");
    }
}

#[test]
fn lenient_reading_skips_a_wrong_role() {
    let roles = ROLES.replace("600.0", "six");
    let tables = [("pai_job_table.csv", JOBS), ("pai_task_table.csv", &roles)];
    let history = history_of("DIR --cluster 1:cpu=96,ram=1Ti,gpu=8", &tables, LENIENT).unwrap();
    assert_eq!(history.cell.jobs.len(), 1);
}

#[test]
fn a_missing_table_is_named() {
    let tables = [("pai_job_table.csv", JOBS), ("pai_task_table.csv", ROLES)];
    let error = history_of("DIR", &tables, STRICT).unwrap_err();
    assert!(error.contains("no pai_machine_spec.tar.gz"), "{error}");
    let error = history_of("alibaba-2020:DIR --cluster 1:cpu=1", &tables[..1], STRICT).unwrap_err();
    assert!(error.contains("no pai_task_table.tar.gz"), "{error}");
}
