//! An export is the workload, and brings its settings.

use std::fs;

use crate::tables::Site;

/// Gangs and single tasks of two priorities, some with GPUs, too short a time limit, or a job before them.
fn busy() -> Site {
    let site = Site::new("jobs:@/jobs.csv --cluster 3:cpu=4,gpu=2");
    let job = |id: usize| {
        let (nodes, runs) = (1 + id % 4 / 3, 90 + id * 397 % 200);
        let after = if id % 7 == 6 { format!("j{}", id - 2) } else { String::new() };
        let (user, priority, limit) =
            (["ann", "bob"][id % 2], [0, 100][id % 3 / 2], runs + id % 6 * 40 - 20);
        let [cpus, gpus] = [1 + id * 7 % 4, id % 5 / 4].map(|it| it * nodes);
        format!(
            "j{id},{user},{},{runs},{cpus},{gpus},{nodes},{priority},{limit},{after}",
            600 + id * 25
        )
    };
    let head = "id,user,submit,duration,cpus,gpus,nodes,priority,time_limit,after".to_owned();
    site.write("jobs.csv", [head].into_iter().chain((0..40).map(job)));
    site
}

fn export_of(site: &Site, options: &str) -> Site {
    site.replay(&format!("{options} --export trace"));
    Site::new(&format!("google-2019:{}/trace", site.folder.path().display()))
}

fn schedule(site: &Site, options: &str) -> [String; 6] {
    site.replay(&format!("{options} --jobs out.csv"));
    [
        "submission_time",
        "starting_time",
        "finish_time",
        "requested_time",
        "requested_gpus",
        "lost_work",
    ]
    .map(|it| site.column("out.csv", it))
}

#[test]
fn an_export_replays_as_its_first_replay_and_as_its_trace_under_other_options() {
    for options in [
        "--queue easy --after-eviction restart --pass-every 0s",
        "--queue srtf --preemption-cost 200s --policy best-fit",
        "--queue fair-share --weights ann=5 --half-life 2m --rules master",
    ] {
        let site = busy();
        let (first, export) = (schedule(&site, options), export_of(&site, options));
        assert!(first[5].split(' ').any(|it| it != "0.0"), "{options}: no work is lost");
        assert_eq!(schedule(&export, ""), first, "{options}");
        assert_eq!(schedule(&export, "--recorded"), first, "{options}");
        let other = schedule(&export, "--drain --ignore-settings --queue fcfs");
        assert_eq!(other, schedule(&site, "--queue fcfs"), "{options}");
    }
}

#[test]
fn the_export_of_a_window_begins_with_it_and_drains_under_a_worse_discipline() {
    let site = busy();
    let export = export_of(&site, "--from 20m --queue easy");
    assert_eq!(schedule(&export, "--recorded"), schedule(&site, "--from 20m --queue easy"));
    assert_eq!(schedule(&export, "--queue fcfs"), schedule(&site, "--from 20m --queue fcfs"));
}

#[test]
fn options_win_over_settings_even_with_their_usual_default() {
    let site = busy();
    let export = export_of(
        &site,
        "--queue fair-share --weights ann=5 --rules master --policy e-pvm --hash-names",
    );
    let settings = fs::read_to_string(site.folder.path().join("trace/settings.json")).unwrap();
    assert!(settings.contains("=5") && !settings.contains("ann"), "{settings}");
    let heading = |options: &str| {
        let output = export.run(&format!("replay {options} --trace"));
        assert!(output.status.success(), "{options}: {output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        ["e-pvm", "fair-share", "--weights", "--rules master"].map(|it| text.contains(it))
    };
    assert_eq!(heading(""), [true; 4]);
    assert_eq!(heading("--policy borg-hybrid --queue drf"), [false, false, true, true]);
    assert_eq!(heading("--queue fifo --rules replay"), [true, false, false, false]);
    assert_eq!(heading("--schedulers 2"), [true, false, false, true]);
}

#[test]
fn a_task_at_its_time_limit_has_failed_in_the_record() {
    let site = busy();
    let export = export_of(&site, "--queue easy --jobs out.csv");
    export.replay("--recorded --jobs out.csv");
    let states = site.column("out.csv", "final_state");
    assert_eq!(states.matches("timeout").count(), 7);
    assert_eq!(export.column("out.csv", "final_state"), states.replace("timeout", "failed"));
}

#[test]
fn wrong_settings_are_refused_by_their_field() {
    let site = busy();
    let export = export_of(&site, "");
    for (options, problem) in [
        (r#"{"policy": "kube-binary:program"}"#, "`options.policy`"),
        (r#"{"pass_every": "soon"}"#, "`options.pass_every`"),
        (r#"{"load": "2"}"#, "`options.load`"),
        (r#"{"queue": "eazy"}"#, "eazy"),
        ("{", "line 2"),
    ] {
        site.write("trace/settings.json", [format!(r#"{{"version": 1, "options": {options}}}"#)]);
        let said = String::from_utf8(export.run("replay --trace").stderr).unwrap();
        assert!(said.contains("settings.json") && said.contains(problem), "{said}");
    }
}

#[test]
fn an_export_of_0_3_has_its_time_limits_and_its_lost_work_corrected() {
    let site = Site::new("google-2019:@");
    site.write(
        "machine_events.csv",
        ["time,machine_id,type,x_milli_cpu,x_ram_bytes", "0,1,1,1000,1000"],
    );
    let events = [
        (600, 0, ""),
        (600, 3, ""),
        (660, 4, "preempted"),
        (660, 0, ""),
        (700, 3, ""),
        (800, 4, "stopped"),
    ];
    let rows = (1..).zip(events).map(|(at, (s, kind, cause)): (u32, _)| {
        format!("{s}000000,{kind},1,0,1,0,1,1,{at},{at},{cause}")
    });
    let head = "time,type,collection_id,instance_index,machine_id,priority,x_milli_cpu,x_ram_bytes,x_order,x_log_index,x_cause";
    site.write("instance_events.csv", [head.to_owned()].into_iter().chain(rows));
    let task = |options: &str| {
        site.replay(&format!("{options} --tasks out.csv"));
        ["finish_time", "final_state", "preemptions", "lost_work"]
            .map(|it| site.column("out.csv", it))
    };
    assert_eq!(task("--recorded"), ["800.0", "failed", "1", "60.0"]);
    assert_eq!(task("--drain"), ["700.0", "failed", "0", "0.0"]);
}
