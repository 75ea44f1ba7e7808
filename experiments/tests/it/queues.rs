//! Pages about job logs: several queues, the recorded schedule, and metrics that follow the workload.

use serde_json::Value;

use crate::site::Site;

/// Makes `jobs.csv`, whose record is that of `fcfs` on four processors or GPUs: in each of 40 rounds, the third job waits
/// behind the second although it could be backfilled.
fn site(study: &str, resource: &str) -> Site {
    let site = Site::new(study);
    let round = |at: u32| {
        let jobs = [(0, 0, 1000, 2), (1, 1000, 100, 4), (2, 1100, 100, 2)];
        jobs.map(|(submit, start, runs, width)| {
            format!("{},{},{runs},{runs},{width},<i>\n", at + submit, at + start)
        })
        .concat()
    };
    let rows: String = (0..40).map(|it| round(it * 50_000)).collect();
    site.write("jobs.csv", &format!("submit,start,duration,timelimit,{resource},<colour>\n{rows}"));
    site
}

const REPLAY: &str = "replay --trace jobs.csv --seeds 2 --sample-every 100h --out out --cluster";

#[test]
fn queues_are_rows_beside_the_record() {
    let site = site("", "cpu");
    let said = site
        .run(&format!("{REPLAY} 1:cpu=4 --queue fcfs,easy,fair-share --half-life 1h --explore"));
    let results: Value = serde_json::from_str(&site.read("out/results.json")).unwrap();
    let rows = results["rows"].as_array().unwrap().iter().chain([&results["recorded"]]);
    let waits = rows.map(|it| {
        (it["policy"].as_str().unwrap(), it["metrics"]["wait_s"]["mean"].as_f64().unwrap())
    });
    assert_eq!(
        Vec::from_iter(waits),
        [("fcfs", 699.0), ("easy", 333.0), ("fair-share", 333.0), ("recorded", 699.0)]
    );
    let page = site.read("out/index.html");
    for words in [
        "easy does best: the mean wait is 333 s, 52 % less than the 699 s of fcfs",
        "Under fcfs, which comes closest",
        "bounded slowdown, mean",
        "fairness",
    ] {
        assert!(page.contains(words) && said.contains(words), "{words}: {said}");
    }
    let results = site.read("out/results.json");
    for words in ["The replay closely matches the recorded schedule.", "Compared with fcfs, easy"] {
        assert!([&page, &said, &results].iter().all(|text| text.contains(words)), "{words}");
    }
    assert!(
        page.contains("unread columns: &lt;colour&gt;")
            && page.contains("--queue fcfs,easy,fair-share")
    );
    for file in
        ["replay-widths.csv", "replay-waits.csv", "replay-waiting.csv", "replay.tex", "metrics.csv"]
    {
        assert!(site.read(&format!("out/{file}")).contains("recorded"), "{file}");
    }
    site.run("verify out");
}

#[test]
fn queues_combine_with_policies_and_mistakes_lead_to_them() {
    let site = site("", "cpu");
    let line = |options| format!("{REPLAY} 1:cpu=4 {options}");
    assert!(site.run(&line("--queue fcfs,easy --policies best-fit,e-pvm")).contains("e-pvm/easy"));
    for (options, advice) in [
        ("--policies fcfs,easy", "write --queue fcfs"),
        ("--queue easy,easy", "names easy twice"),
        ("--queue fcfs,eazy", "'eazy'"),
        ("--queue fcfs,easy --half-life 1h", "--half-life needs --queue fair-share"),
    ] {
        let said = site.ends(2, &line(options)).1;
        assert!(said.contains(advice), "{said}");
    }
}

#[test]
fn a_gpu_cluster_is_judged_by_completion_time_and_gpus() {
    let said = site("", "gpu").run(&format!("{REPLAY} 1:cpu=64,gpu=4 --queue fcfs,easy"));
    assert!(said.contains("easy does best: the mean job completion time is 12.2 min"), "{said}");
    assert!(said.contains("GPUs allocated") && !said.contains("CPU demand"), "{said}");
}

#[test]
fn a_study_shows_the_notes_and_metrics_of_its_log_and_warns_if_nobody_queues() {
    for (cores, is_idle) in [(4, false), (8, true)] {
        let options =
            format!("{{ trace: jobs.csv, cluster: '1:cpu={cores}', sample-every: 100h }}");
        let site = site(
            &format!(
                "run: replay\noptions: {options}\nvary: {{ queue: [fcfs, easy] }}\nseeds: 1\n"
            ),
            "cpu",
        );
        let said = site.run("run study.yaml --out out");
        let page = site.read("out/index.html");
        assert_eq!([&said, &page].map(|it| it.contains("no job ever queued")), [is_idle; 2]);
        for words in
            ["unread columns: &lt;colour&gt;", "fairness", "over the recorded one", "Stranded CPU"]
        {
            assert!(page.contains(words), "{words}");
        }
        assert!(site.read("out/results.csv").contains("wait_s.mean.width-2-9"));
        site.run("verify out");
    }
}

#[test]
fn the_recorded_schedule_is_a_level_of_a_study() {
    let study = "run: replay\noptions: { trace: jobs.csv, cluster: '1:cpu=4', sample-every: 100h }\nseeds: 1\n\
                 vary: { system: { easy: { queue: easy }, recorded: { recorded: true } } }\n";
    let site = site(study, "cpu");
    site.run("run study.yaml --out out");
    let results = site.read("out/results.csv");
    for row in ["easy,1,wait_s.mean,333", "recorded,1,wait_s.mean,699"] {
        assert!(results.lines().any(|it| it.trim_end_matches(".0") == row), "{row}: {results}");
    }
}
