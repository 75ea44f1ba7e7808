//! Studies of job logs: the recorded schedule, and metrics that follow the workload.

use crate::site::Site;

/// Makes `jobs.csv`, whose record is that of `fcfs` on four processors: in each of 40 rounds, the third job waits
/// behind the second although it could be backfilled.
fn site(study: &str) -> Site {
    let site = Site::new(study);
    let round = |at: u32| {
        let jobs = [(0, 0, 1000, 2), (1, 1000, 100, 4), (2, 1100, 100, 2)];
        jobs.map(|(submit, start, runs, width)| {
            format!("{},{},{runs},{runs},{width},<i>\n", at + submit, at + start)
        })
        .concat()
    };
    let rows: String = (0..40).map(|it| round(it * 50_000)).collect();
    site.write("jobs.csv", &format!("submit,start,duration,timelimit,cpu,<colour>\n{rows}"));
    site
}

#[test]
fn a_study_shows_the_notes_and_metrics_of_its_log_and_warns_if_nobody_queues() {
    for (cores, is_idle) in [(4, false), (8, true)] {
        let options =
            format!("{{ trace: jobs.csv, cluster: '1:cpu={cores}', sample-every: 100h }}");
        let site = site(&format!(
            "run: replay\noptions: {options}\nvary: {{ queue: [fcfs, easy] }}\nseeds: 1\n"
        ));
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
    let site = site(study);
    site.run("run study.yaml --out out");
    let results = site.read("out/results.csv");
    for row in ["easy,1,wait_s.mean,333", "recorded,1,wait_s.mean,699"] {
        assert!(results.lines().any(|it| it.trim_end_matches(".0") == row), "{row}: {results}");
    }
}
