//! A job from its submission to its end, and what an operator does meanwhile.

use crate::cell::{Cell, example, until};

#[test]
fn a_job_is_submitted_runs_is_explained_and_killed() {
    let cell = Cell::alone().with_machines(2);
    let said = cell.borgcfg(&["submit", &example("master/hello.yaml"), "--wait=60s"]);
    assert!(said.err.contains("3 of 3 tasks run"), "{said:?}");
    let out = said.out();
    assert!(out.starts_with("hello: submitted as job ") && out.ends_with(", 3 tasks\n"), "{out}");

    let table = cell.borgcfg(&["status"]).out();
    assert!(table.is_ascii(), "a pipe gets plain text: {table}");
    let line = table.lines().find(|line| line.starts_with("hello ")).unwrap();
    assert!(line.contains("ann") && line.contains("50 free") && line.contains("running"), "{line}");

    assert!(table.contains("\nsince replica 1 leads (term "), "{table}");
    assert!(table.contains("; assignments 3, of them refused 0 (0.0 % wasted work)"), "{table}");
    let planning = cell.borgcfg(&["status", "--json"]).json()["cell"]["planning"].clone();
    assert_eq!((&planning["replica"], &planning["placed_count"]), (&1.into(), &3.into()));
    assert!(planning["pass_count"].as_u64() > Some(0), "{planning}");

    let report = cell.borgcfg(&["status", "hello", "--json"]).json();
    assert_eq!(report["job"]["counts"]["running"], 3);
    let tasks = report["tasks"].as_array().unwrap();
    assert!(tasks.iter().all(|task| task["machine"].as_str().unwrap().starts_with("m-")));
    let machine = tasks[0]["machine"].as_str().unwrap();
    let here = cell.borgcfg(&["status", "hello", "--machine", machine, "--json"]).json();
    assert_eq!(here["tasks"][0]["name"], "hello/0");

    let why = cell.borgcfg(&["why", "hello/0"]).out();
    assert!(why.contains("hello/0 is running") && why.contains(machine), "{why}");

    cell.borgcfg(&["kill", "hello"]).out();
    until("it is killed", || {
        let report = cell.borgcfg(&["status", "hello", "--json"]).json();
        (report["job"]["ended"]["how"] == "killed").then_some(())
    });
    let events = cell.borgcfg(&["events", "--json"]).out();
    let seen: Vec<serde_json::Value> =
        events.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for what in ["machine-up", "submitted", "scheduled", "started", "died", "job-killed"] {
        assert!(seen.iter().any(|event| event["what"] == what), "{what}: {events}");
    }
    let started = seen.iter().find(|event| event["what"] == "started").unwrap();
    assert_eq!(started["job"], "hello");
    assert!(started["machine"].as_str().unwrap().starts_with("m-"), "{started}");
}

#[test]
fn waiting_ends_when_an_earlier_job_of_the_chain_cannot_finish() {
    let cell = Cell::alone();
    for (name, after) in [("first", ""), ("second", "first"), ("third", "second")] {
        let run = format!("{{command: [go], start_after: [{after}]}}");
        let job = format!("name: {name}\npriority: 50\nlimit: {{cpu: 1}}\nrun: {run}\n");
        cell.borgcfg(&["submit", &cell.file("job.yaml", &job)]).out();
    }
    cell.borgcfg(&["kill", "first"]).out();
    for goal in ["running", "finished"] {
        let said = cell.borgcfg(&["wait", "third", "--for", goal]).failure(1);
        assert!(
            said.contains("third never starts: it comes after first, which was killed"),
            "{said}"
        );
    }
}

#[test]
fn a_name_that_stays_with_an_ended_job_gets_advice_that_another_user_can_follow() {
    let cell = Cell::alone();
    let submit = |user, name: &str, after: &str| {
        let run = format!("{{command: [go], start_after: [{after}]}}");
        let job = format!("name: {name}\npriority: 50\nlimit: {{cpu: 1}}\nrun: {run}\n");
        cell.borgcfg(&["submit", &cell.file("job.yaml", &job), "--user", user])
    };
    submit("ann", "first", "").out();
    submit("ann", "second", "first").out();
    cell.borgcfg(&["kill", "first", "--user", "ann"]).out();
    let said = submit("bob", "first", "").failure(1);
    assert!(said.contains("an ended job of ann") && said.contains("choose another name"), "{said}");
}

#[test]
fn an_update_is_rolled_out_and_undone() {
    let cell = Cell::alone().with_machines(1);
    cell.borgcfg(&["submit", &example("master/hello.yaml"), "--wait=60s"]).out();
    // `update` takes what `status --spec` prints.
    let spec = cell.borgcfg(&["status", "hello", "--spec"]).out();
    let file = cell.file("hello.yaml", &spec.replace("count: 3", "count: 4"));
    let updated = cell.borgcfg(&["update", &file, "--wait=60s", "--json"]).json();
    assert_eq!(updated[0]["version"], 2);
    let alive = || {
        let report = cell.borgcfg(&["status", "hello", "--json"]).json();
        report["job"]["counts"]["running"].as_u64().unwrap()
    };
    assert_eq!(alive(), 4);
    let undone = cell.borgcfg(&["update", "--undo", "hello", "--wait=60s"]).out();
    assert_eq!(undone, "hello: updated to version 3\n");
    assert_eq!(alive(), 3);
    cell.borgcfg(&["kill", "hello/1"]).out();
    until("one task is gone", || (alive() == 2).then_some(()));
}

#[test]
fn a_task_without_a_place_is_explained() {
    let cell = Cell::alone().with_machines(2);
    let huge = "name: huge\npriority: 50\nlimit: {cpu: 1000, ram: 1GiB}\nrun: {command: [serve]}\n";
    let file = cell.file("huge.yaml", huge);
    let late = cell.borgcfg(&["submit", &file, "--wait=1s"]).err;
    assert!(late.contains("`borgcfg why huge/0`"), "{late}");
    let why = cell.borgcfg(&["why", "huge/0", "--json"]).json();
    assert_eq!((&why["phase"], &why["host_count"]), (&"pending".into(), &2.into()));
    let why = cell.borgcfg(&["why", "huge/0"]).out();
    assert_eq!(why.matches("less CPU").count(), 1, "{why}");
    let pending = cell.borgcfg(&["status", "--phase", "pending"]).out();
    assert!(pending.contains("huge"), "{pending}");
}

#[test]
fn production_takes_quota_which_an_administrator_grants() {
    let cell = Cell::alone().with_machines(1);
    let spec = "name: web\nuser: bob\npriority: 200\nlimit: {cpu: 2, ram: 1GiB}\nrun: {command: [serve]}\n";
    let file = cell.file("web.yaml", spec);
    let submit = ["submit", file.as_str(), "--user", "bob"];
    let refused = cell.borgcfg(&submit).failure(1);
    assert!(refused.contains("2 cores") && refused.contains("borgcfg quota set bob"), "{refused}");
    let grant = ["quota", "set", "bob", "production", "--cpu", "4", "--ram", "8GiB"];
    let forbidden = cell.borgcfg(&[&grant[..], &["--user", "bob"]].concat()).failure(1);
    assert!(forbidden.contains("capability"), "{forbidden}");
    let granted = cell.borgcfg(&grant).out();
    assert_eq!(granted, "bob: 4 cores, 8 GiB ram in the production band\n");
    cell.borgcfg(&submit).out();
    let list = cell.borgcfg(&["quota", "--owner", "bob", "--json"]).json();
    assert_eq!(list[0]["used"]["cpu_milli"], 2000);
    assert_eq!(list[0]["granted"]["ram_bytes"], 8_u64 << 30);
}

#[test]
fn a_new_cell_waits_five_minutes_for_batch_tasks_until_an_operator_chooses_a_silence() {
    let batch_silence_after = |cell: &Cell, changes: &[&str]| {
        cell.borgcfg(&[&["settings", "--json"], changes].concat()).json()["batch_silent_after_ms"]
            .clone()
    };
    let cell = Cell::three();
    assert_eq!(batch_silence_after(&cell, &[]), 300_000);
    assert_eq!(batch_silence_after(&cell, &["silent_after_ms=20000"]), 20_000);
    assert_eq!(
        batch_silence_after(&cell, &["silent_after_ms=5000", "batch_silent_after_ms=20000"]),
        20_000
    );
    assert_eq!(batch_silence_after(&cell, &["batch_silent_after_ms=0"]), 5_000);
}

#[test]
fn machines_are_drained_and_opened_and_settings_changed() {
    let cell = Cell::alone().with_machines(2);
    cell.borgcfg(&["submit", &example("master/hello.yaml"), "--wait=60s"]).out();
    cell.borgcfg(&["machines", "drain", "m-0"]).out();
    until("its tasks are elsewhere", || {
        let list = cell.borgcfg(&["machines", "--json"]).json();
        let [m0, m1] = [0, 1].map(|position| &list["machines"][position]);
        // A task on its way from one machine to the other is on neither.
        (m0["is_drained"] == true && m0["task_count"] == 0 && m1["task_count"] == 3).then_some(())
    });
    let in_use = cell.borgcfg(&["machines", "remove", "m-1"]).failure(1);
    assert!(in_use.contains("machines drain"), "{in_use}");
    cell.borgcfg(&["machines", "open", "m-0"]).out();
    let unknown = cell.borgcfg(&["machines", "open", "m_0"]).failure(1);
    assert!(unknown.contains("did you mean \"m-0\"?"), "{unknown}");

    cell.borgcfg(&["settings", "poll_interval_ms=750"]).out();
    assert_eq!(cell.borgcfg(&["settings", "--json"]).json()["poll_interval_ms"], 750);
    let given = cell.borgcfg(&["capabilities", "bob", "machines"]).out();
    assert_eq!(given, "bob: machines\n");
    cell.borgcfg(&["machines", "drain", "m-1", "--user", "bob"]).out();
}

#[test]
fn a_checkpoint_of_a_young_cell_is_reported_under_the_cell_s_name() {
    let cell = Cell::three().with_machines(1);
    let file = cell.file("young.cell", "");
    let report = cell.borgcfg(&["checkpoint", "--out", &file, "--json"]).json();
    assert_eq!(report["cell"], "three", "{report}");
}

#[test]
fn a_checkpoint_brings_a_killed_job_back() {
    let cell = Cell::alone().with_machines(1);
    cell.borgcfg(&["submit", &example("master/hello.yaml"), "--wait=60s"]).out();
    let file = cell.file("today.cell", "what was there before");
    let report = cell.borgcfg(&["checkpoint", "--out", &file, "--json"]).json();
    let last = report["last_index"].as_u64().unwrap();
    assert!(last > 0 && report["first_index"].as_u64().unwrap() <= last, "{report}");
    cell.borgcfg(&["kill", "hello"]).out();
    let state = || cell.borgcfg(&["status", "hello", "--json"]).json()["job"]["ended"].clone();
    until("it is killed", || (!state().is_null()).then_some(()));
    let restored = cell.borgcfg(&["restore", &file, "--yes", "--json"]).json();
    assert!(restored["restored_index"].as_u64().unwrap() > last, "{restored}");
    assert!(state().is_null(), "it is back");
    until("it runs again", || {
        let report = cell.borgcfg(&["status", "hello", "--json"]).json();
        (report["job"]["counts"]["running"] == 3).then_some(())
    });
}

#[test]
fn more_tasks_are_counted_for_a_job_and_for_a_file() {
    let cell = Cell::alone().with_machines(2);
    cell.borgcfg(&["submit", &example("master/hello.yaml"), "--wait=60s"]).out();
    // Two machines of 32 cores, of which 1.5 are taken.
    let count = |what: &str| cell.borgcfg(&["fits", what, "--json"]).json()["count"].clone();
    assert_eq!(count("hello"), 125);
    let file = cell.file(
        "large.yaml",
        "name: large\npriority: 50\nlimit: {cpu: 10, ram: 1GiB}\nrun: {command: [serve]}\n",
    );
    assert_eq!(count(&file), 6);
}

#[test]
fn an_export_follows_the_cell_and_has_no_commands() {
    let cell = Cell::alone().with_machines(1);
    let job = |name: &str| {
        let text = format!(
            "name: {name}\npriority: 50\ncount: 2\nlimit: {{cpu: 1, ram: 1GiB}}\nrun: {{command: [s3cret]}}\n"
        );
        cell.borgcfg(&["submit", &cell.file("job.yaml", &text), "--wait=60s"]).out();
    };
    job("early");
    let [once, followed] = ["once", "followed"]
        .map(|name| cell.file("file", "").replace("/file", &format!("/{name}")));
    // Two tasks are submitted, enabled and scheduled.
    assert_eq!(
        cell.borgcfg(&["export", "trace", "--out", &once, "--json"]).json()["instance_events"],
        6
    );
    let mut export = crate::cell::command(
        &cell.at,
        &["export", "trace", "--out", &followed, "--follow", "--every", "1s"],
    )
    .spawn()
    .unwrap();
    let jobs = |wanted: &[&str], end_count: usize| {
        let history = traces::history(
            &format!("google-2019:{followed}"),
            Default::default(),
            Default::default(),
        )
        .ok()?;
        let ends = history
            .outside
            .iter()
            .filter(|it| matches!(it.what, traces::history::What::Kill(_)))
            .count();
        (history.cell.jobs.iter().map(|job| &job.name).eq(wanted) && ends == end_count)
            .then_some(())
    };
    until("the past is there", || jobs(&["early"], 0));
    job("late");
    cell.borgcfg(&["kill", "early"]).out();
    until("the news is there", || jobs(&["early", "late"], 2));
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&export),
        rustix::process::Signal::TERM,
    )
    .unwrap();
    assert!(export.wait().unwrap().success());
    for file in std::fs::read_dir(&followed).unwrap().map(|it| it.unwrap().path()) {
        let bytes = std::fs::read(&file).unwrap();
        assert!(
            (bytes.ends_with(b"PAR1") || file.ends_with("settings.json"))
                && !bytes.windows(6).any(|it| it == b"s3cret"),
            "{file:?}"
        );
    }
}
