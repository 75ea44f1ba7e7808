//! What keeps a study from misleading its author: cautions, defaults, `${seed}`, and the extension of a received folder.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;

use crate::site::{Row, Site};

/// Ann's four long jobs fill one machine, and Bob's two short ones wait for them unless users take turns.
const TWO_USERS: &str = "submit,duration,cpu,user\n0,1000,1,ann\n0,1000,1,ann\n0,1000,1,ann\n0,1000,1,ann\n0,10,1,bob\n0,10,1,bob\n";

/// Jobs arrive for 100 s, in which one of four cores is busy. The last two run for another 1,900 s, one after the other.
const LONG_TAIL: &str = "submit,duration,cpu\n0,100,1\n100,950,4\n100,950,4\n";

const ON_ONE_MACHINE: &str = "run: replay\noptions: { trace: jobs.csv, cluster: '1:cpu=4' }\n";

fn site(jobs: &str, study: &str) -> Site {
    let site = Site::new(study);
    site.write("jobs.csv", jobs);
    site
}

fn values(site: &Site, metric: &str) -> Vec<f64> {
    let rows = site.rows("out/results.csv");
    rows.iter().filter(|row| row["metric"] == metric).map(|row| number(row, "value")).collect()
}

fn number(row: &Row, column: &str) -> f64 {
    row[column].parse().unwrap()
}

/// Runs the study, and checks that the terminal and the page have `words` once, before the first result.
#[track_caller]
fn assert_cautions(site: &Site, words: &str) {
    let said = site.run("run study.yaml --out out");
    let page = site.read("out/index.html").replace("&#x27;", "'").replace("&#x2f;", "/");
    let page = page.replace("<code>", "`").replace("</code>", "`");
    for (text, first_result) in
        [(&said, said.find('┌')), (&page, page.find("<figure").or(page.find("<table")))]
    {
        assert_eq!(text.matches(words).count(), 1, "{words}: {said}");
        assert!(text.find(words) < first_result, "{words}: {said}");
    }
}

#[test]
fn a_warning_of_the_runs_appears_once_with_its_cure() {
    let study = ON_ONE_MACHINE.replace("trace", "queue: easy, trace");
    let site = site(LONG_TAIL, &format!("{study}vary: {{ policy: [best-fit, e-pvm] }}"));
    assert_cautions(&site, "take the results as a bound, which no real scheduler reaches");
}

#[test]
fn averages_end_with_the_arrivals_unless_the_jobs_are_one_batch() {
    let study = format!("{ON_ONE_MACHINE}seeds: 1\nmetrics: [cpu_allocation, wait_s.max]\n");
    // The mean job runs for 667 s, which is less than these arrivals take.
    let stream = LONG_TAIL.replace("100,950", "1000,950");
    for (jobs, allocation) in [(LONG_TAIL, (100.0 + 4.0 * 1900.0) / 8000.0), (&*stream, 0.025)] {
        let site = site(jobs, &study);
        site.run("run study.yaml --out out");
        assert_eq!(values(&site, "cpu_allocation"), [allocation]);
        assert_eq!(values(&site, "wait_s.max"), [950.0], "the waits cover the whole drain");
        site.run("verify out");
    }
}

#[test]
fn a_warning_of_some_runs_names_their_level() {
    let study = "run: replay\noptions: { trace: jobs.csv, cluster: '1:cpu=${cores}', lenient: true }\nvary: { cores: [2, 4], policy: [best-fit, e-pvm] }";
    assert_cautions(&site(LONG_TAIL, study), "with cores 2, the replay leaves out 2 jobs");
}

#[test]
fn policies_share_one_queue_order_and_their_preemption_is_noted_where_it_happens() {
    let study = format!(
        "{ON_ONE_MACHINE}vary: {{ policy: [borg-hybrid, kube-1.34] }}\nseeds: 1\nmetrics: [wait_s.max]\n"
    );
    let site = site(TWO_USERS, &study);
    assert!(!site.run("run study.yaml --out out").contains("also differ"));
    assert_eq!(values(&site, "wait_s.max"), [1000.0; 2]);

    site.write("jobs.csv", "submit,duration,cpu,priority\n0,1000,4,0\n100,10,4,200\n");
    assert_cautions(&site, "borg for borg-hybrid; kubernetes for kube-1.34");
    let said = site.run("run study.yaml --out out");
    assert!(said.contains("note: the runs also differ in the preemption rule"), "{said}");

    site.write("study.yaml", &format!("{ON_ONE_MACHINE}vary: {{ queue: [null, round-robin] }}"));
    assert!(!site.run("run study.yaml --out out").contains("also differ"));
}

#[test]
fn any_default_that_follows_from_a_varied_option_is_named() {
    let study = format!("{ON_ONE_MACHINE}vary: {{ rules: [replay, master] }}\nseeds: 1");
    let site = site(TWO_USERS, &study);
    let orders = "fifo for replay; round-robin for master";
    assert_cautions(&site, orders);
    assert_cautions(&site, "`grace-period`: off for replay; 10s for master");
    assert!(site.run("why out").contains(orders));

    site.write("study.yaml", "run: replay\noptions: { trace: jobs.csv, cluster: '1:cpu=4' }\nvary: { usage-ratio: [null, 'cpu=0.5,ram=0.5'] }\nseeds: 1");
    assert_cautions(
        &site,
        "`accounting`: limits for usage-ratio default; reclaimed for cpu=0.5,ram=0.5",
    );
}

#[test]
fn the_runs_of_a_seed_get_the_same_machines_at_one_offered_load() {
    let site = Site::new(
        "run: replay
options: { trace: 'part:20:google-2011-4h', until: 2h, offered-load: 0.9 }
vary: { accounting: [limits, reclaimed] }
seeds: 2
metrics: [cpu_allocation]",
    );
    site.run("run study.yaml --out out");

    // Nothing waits, so the same limits fill the same share only of the same machines. By itself, reclamation would get a
    // third fewer.
    let shares = values(&site, "cpu_allocation");
    assert_eq!(shares[..2], shares[2..]);
    assert!(shares.iter().all(|share| (share - 0.9).abs() < 0.05), "{shares:?}");
    site.run("verify out");
}

#[test]
fn the_runs_of_a_seed_get_the_same_arrivals_at_one_offered_load() {
    let site = site(
        "submit,duration,cpu\n0,100,1\n100,100,1\n200,100,1\n300,100,1\n",
        "run: replay
options: { trace: jobs.csv, offered-load: 0.5 }
vary: { cluster: ['4:cpu=1', '8:cpu=1'] }
seeds: 1
metrics: [makespan_s, offered_load]",
    );
    site.run("run study.yaml --out out");

    // 400 core-seconds are half of what four cores do in 200 s. The last job arrives then, and does not wait.
    assert_eq!(values(&site, "makespan_s"), [300.0; 2]);
    assert_eq!(values(&site, "offered_load"), [0.5, 0.25]);
    site.run("verify out");
}

/// Returns the arguments and the settings that the plan has for each configuration.
fn planned(site: &Site) -> Vec<Vec<String>> {
    let plan: serde_json::Value = serde_json::from_str(&site.read("out/plan.json")).unwrap();
    let words = |request: &serde_json::Value| -> Vec<String> {
        assert_eq!(request["edition"], "0.7");
        let all = ["arguments", "settings"].map(|key| request[key].as_array().unwrap());
        all.into_iter().flatten().map(|word| word.as_str().unwrap().to_owned()).collect()
    };
    plan["studies"][0]["requests"].as_array().unwrap().iter().map(words).collect()
}

#[test]
fn a_plan_records_every_resolved_setting() {
    for (run, trace, expected) in [
        (
            "replay",
            "swf:log.swf",
            "--policy=least-loss --queue=easy --accounting=limits --start=recorded --offered-load=none --drain \
             --warm-up=0s --average-until=arrivals --pass-every=0s --after-eviction=restart --usage-clock=trace \
             --spread-services=false --power-model=busier",
        ),
        (
            "compact",
            "cell:cell.yaml",
            "--policy=least-loss --accounting=limits --pending-share=0.2% --keep-constraints=true",
        ),
    ] {
        let site = Site::new(&format!("run: {run}\noptions: {{ trace: '{trace}' }}\nseeds: 1"));
        site.run("run study.yaml --out out");
        let words = planned(&site).remove(0);
        for setting in expected.split(' ') {
            assert!(words.iter().any(|word| word == setting), "no {setting} in {words:?}");
        }
    }
}

#[test]
fn googles_default_load_is_dropped_for_all_configurations_if_one_chooses_its_accounting() {
    for (factor, load) in
        [("policy: [best-fit, e-pvm]", "0.95"), ("accounting: [null, reclaimed]", "none")]
    {
        let site = Site::new(&format!(
            "run: replay\noptions: {{ trace: 'part:20:google-2011-4h', until: 2h }}\nvary: {{ {factor} }}\nseeds: 1"
        ));
        site.run("run study.yaml --out out");
        let mut loads = planned(&site).concat();
        loads.retain(|word| word.starts_with("--offered-load"));
        assert_eq!(loads, vec![format!("--offered-load={load}"); 2], "{factor}");
    }
}

#[test]
fn a_lower_bound_is_never_significantly_lower() {
    let study =
        format!("{}vary: {{ until: [1500s, 500s] }}\nmetrics: [wait_s.max]", ON_ONE_MACHINE);
    let site = site(LONG_TAIL, &study);
    site.run("run study.yaml --out out");
    let row = site.rows("out/differences.csv").remove(0);
    assert_eq!(
        ["high", "censored", "significant"].map(|column| &*row[column]),
        ["-550", "true", "false"]
    );
}

#[test]
fn the_usual_mistakes_of_a_design_are_pointed_out() {
    let log = "run: replay\nvary: { queue: [fcfs, easy] }\n";
    for (fields, words) in [
        (
            "options: { trace: 'swf:log.swf', warm-up: 1m }\nseeds: 1",
            "one seed gives no confidence interval",
        ),
        ("options: { trace: 'swf:log.swf', warm-up: 1m }", "all seeds give the same results"),
        (
            "options: { trace: 'swf:log.swf', warm-up: 1m }\nresample: true\nseeds: 3",
            "3 seeds are too few",
        ),
        ("options: { trace: 'swf:log.swf', warm-up: 0s }", "there is no warm-up"),
        (
            "options: { trace: 'swf:log.swf', warm-up: 18m }",
            "shorten `warm-up`, or use more of the trace",
        ),
        (
            "options: { trace: 'swf:log.swf', warm-up: 1m, offered-load: 0.05 }",
            "no job ever queued",
        ),
        (
            "options: { trace: 'swf:log.swf', warm-up: 1m, offered-load: 0.05 }",
            "all levels of `queue` have the same results",
        ),
        (
            "options: { trace: 'swf:log.swf', warm-up: 1m, offered-load: 3, drain: true }",
            "if the queue is overloaded",
        ),
    ] {
        assert_cautions(&Site::new(&format!("{log}{fields}")), words);
    }

    let sound = Site::new(
        "run: compact\noptions: { trace: 'part:30,seed=${seed}:google-2011-t0', trials: 1 }\nvary: { policy: [borg-hybrid, random-fit] }",
    );
    assert!(sound.run("run study.yaml --out out").starts_with("summary\n"));
}

#[test]
fn a_winner_that_starves_jobs_or_preempts_for_free_is_pointed_out() {
    let study = "run: replay\noptions: { trace: 'swf:log.swf', drain: true }\nmetrics: [bounded_slowdown.mean]\n";
    let site = Site::new(&format!("{study}vary: {{ queue: [easy, sjf] }}"));
    site.write("log.swf", include_str!("../../../examples/table/jobs.swf"));
    assert_cautions(&site, "sjf is ahead of easy but worse in `wait_s.max`");

    site.write("study.yaml", &format!("{study}vary: {{ queue: [easy, srtf] }}"));
    assert_cautions(&site, "with srtf, far more tasks are preempted");
    site.write(
        "study.yaml",
        &format!(
            "{}vary: {{ queue: [easy, srtf] }}",
            study.replace("drain", "preemption-cost: 40s, drain")
        ),
    );
    assert!(!site.run("run study.yaml --out out").contains("far more tasks"));

    site.write(
        "study.yaml",
        &format!("{study}vary: {{ queue: [fcfs, easy, sjf], load: [0.6, 0.7, 0.8, 0.9, 1] }}"),
    );
    assert_cautions(&site, "the study shows 10 differences");
}

#[test]
fn a_winner_of_40_resamples_is_significant_and_one_of_fewer_gets_a_note() {
    let study = "run: replay\noptions: { trace: 'swf:log.swf', warm-up: 0s, drain: true }\nvary: { queue: [fcfs, easy] }\nresample: true\nseeds: 40\nmetrics: [wait_s.mean]\n";
    let site = Site::new(&study.replace("seeds: 40", "seeds: 20"));
    site.write("log.swf", include_str!("../../../examples/table/jobs.swf"));
    assert_cautions(&site, "easy has a lower `wait_s.mean` than the baseline in all 20 seeds");
    assert!(number(&site.rows("out/differences.csv")[0], "high") > 0.0);

    site.write("study.yaml", study);
    assert!(!site.run("run study.yaml --out out").contains("although the interval"));
    let row = site.rows("out/differences.csv").remove(0);
    let waits = values(&site, "wait_s.mean");
    let (fcfs, easy) = waits.split_at(40);
    let smallest_gain =
        fcfs.iter().zip(easy).map(|(fcfs, easy)| fcfs - easy).fold(f64::MAX, f64::min);
    assert!((number(&row, "high") / smallest_gain + 1.0).abs() < 1e-3);
    let ratio = easy.iter().sum::<f64>() / fcfs.iter().sum::<f64>();
    assert!((number(&row, "ratio") / ratio - 1.0).abs() < 1e-3);
    assert_eq!(
        ["seeds_lower", "seeds_higher", "significant"].map(|column| &*row[column]),
        ["40", "0", "true"]
    );
    assert!(site.read("out/differences.tex").contains("Ratio"));
}

#[test]
fn the_seed_chooses_the_workload() {
    let study = "run: compact\noptions: { trace: 'part:30,seed=${seed}:google-2011-t0', trials: 1 }\nseeds: [3, 8]\nmetrics: [task_count]\ntables: [{ name: tasks, caption: 'On ${trace}.' }]\n";
    let site = Site::new(study);
    assert!(site.run("run study.yaml --out out").contains("Seeds vary the workload"));
    let task_counts = values(&site, "task_count");
    assert_ne!(task_counts[0], task_counts[1]);
    assert!(site.read("out/index.html").contains("On part:30,seed=SEED:google-2011-t0."));
    site.run("verify out");

    site.write("study.yaml", &study.replace("${seed}", "8"));
    assert!(site.run("run study.yaml --out out").contains("2 runs, 1 of them done before"));
    assert_eq!(values(&site, "task_count"), [task_counts[1]; 2]);

    let site = Site::new(
        "run: replay\noptions: { trace: 'jobs-${seed}.csv', cluster: '1:cpu=4' }\nseeds: 2",
    );
    site.write("jobs-1.csv", TWO_USERS);
    let (_, complained) = site.ends(2, "run study.yaml --out out");
    assert!(
        complained.contains("study.yaml:2: field `options.trace`") && complained.contains("seed=2"),
        "{complained}"
    );
}

#[test]
fn why_explains_the_studys_metric_or_says_that_it_cannot() {
    let study = "run: replay\noptions: { trace: jobs.csv, cluster: '4:cpu=4' }\nvary: { policy: [best-fit, kube-1.34] }\nseeds: 1\n";
    let site = site(
        "submit,duration,cpu\n0,600,1\n1,600,1\n2,600,1\n",
        &format!("{study}metrics: [empty_machines]"),
    );
    site.run("run study.yaml --out out");
    assert!(site.run("why out").starts_with(
        "Why kube-1.34 is behind best-fit\nEmpty machines with seed 1, where higher is better"
    ));
    assert!(site.run("why out --metric empty_machines").starts_with("Why kube-1.34 is behind"));

    site.write("study.yaml", &format!("{study}metrics: [placed_by_policy]"));
    site.run("run study.yaml --out out");
    assert!(site.run("why out").contains("does not explain the study's metric placed_by_policy"));
    assert!(
        site.run("why out --higher-is-better").contains("cannot explain placed_by_policy itself")
    );
}

/// Returns a site whose folder `artifact` has a finished study with its input, which exists nowhere else.
fn received() -> Site {
    let site =
        site(TWO_USERS, &format!("{ON_ONE_MACHINE}vary: {{ policy: [best-fit] }}\nseeds: 2\n"));
    site.run("run study.yaml --out artifact --with-inputs");
    fs::remove_file(site.path("jobs.csv")).unwrap();
    site.write(
        "artifact/study.yaml",
        &site
            .read("study.yaml")
            .replace("[best-fit]", "[best-fit, e-pvm]")
            .replace("seeds: 2", "seeds: 3"),
    );
    site
}

#[test]
fn a_received_study_is_extended_from_its_stored_inputs_and_runs() {
    let site = received();
    assert!(
        site.run("run artifact/study.yaml --out more --dry-run")
            .ends_with("6 runs: 2 done, 4 to do\n")
    );
    assert!(!site.path("more").exists());
    for out in ["more", "artifact"] {
        assert!(
            site.run(&format!("run artifact/study.yaml --out {out}"))
                .contains("6 runs, 2 of them done before")
        );
        assert_eq!(site.read(&format!("{out}/inputs/jobs.csv")), TWO_USERS);
        site.run(&format!("verify {out}"));
    }

    site.write("jobs.csv", LONG_TAIL);
    let (said, complained) = site.ends(0, "run artifact/study.yaml --out other");
    assert!(
        said.contains("0 of them done before") && complained.contains("differs from its copy"),
        "{complained}"
    );
}

#[test]
fn another_build_of_the_same_commit_reuses_only_the_runs_that_it_reproduces() {
    for is_forged in [false, true] {
        let site = received();
        let mut program = fs::read(env!("CARGO_BIN_EXE_experiments")).unwrap();
        program.push(0);
        fs::copy(env!("CARGO_BIN_EXE_experiments"), site.path("experiments")).unwrap();
        fs::write(site.path("experiments"), program).unwrap();
        for name in site.files("artifact/runs").keys().filter(|_| is_forged) {
            let name = format!("artifact/runs/{name}");
            site.write(&name, &site.read(&name).replace(" 1000 ", " 999 "));
        }

        let mut command = std::process::Command::new(site.path("experiments"));
        let output = command
            .args(["run", "artifact/study.yaml", "--out", "more"])
            .current_dir(&site.folder)
            .output()
            .unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let expected = if is_forged {
            ["0 of them done before", "give other results here"]
        } else {
            ["2 of them done before", "another installation"]
        };
        assert!(expected.iter().all(|words| said.contains(words)), "{said}");
    }
}

/// Returns the shapes of the last key in an SVG's legend, without their coordinates.
fn key_before(svg: &str, name: &str) -> Vec<String> {
    let before = &svg[..svg.find(&format!(">{name}<")).unwrap()];
    let shapes = before.lines().rev().skip(1).take_while(|line| line.starts_with("<path"));
    shapes
        .map(|shape| {
            shape.replace(|sign: char| sign.is_ascii_digit() || sign == '.' || sign == '-', "")
                + shape.split('#').nth(1).map_or("", |colour| &colour[..6])
        })
        .collect()
}

#[test]
fn a_policy_looks_the_same_in_every_figure_and_the_caption_is_no_part_of_the_pdf() {
    let study = |policies: &str, more: &str| {
        let site = Site::new(&format!(
            "run: pack\noptions: {{ trace: 'cell:cell.yaml' }}\nvary: {{ policy: [{policies}], machines: [8, 12] }}\nseeds: 2\n{more}\nfigures:
  - {{ name: lines, x: machines, metric: pending_count }}
  - {{ name: bars, kind: bars, x: policy, metric: pending_count, only: {{ machines: 8 }} }}"
        ));
        site.run("run study.yaml --out out");
        site
    };
    let one = study("borg-hybrid, kube-1.34, nomad-spread, shape-fit-2", "");
    let two = study("shape-fit-2, nomad-spread", "notes: below");
    for policy in ["shape-fit-2", "nomad-spread"] {
        let [first, second] =
            [&one, &two].map(|site| key_before(&site.read("out/lines.svg"), policy));
        assert!(!first.is_empty());
        assert_eq!(first, second, "{policy}");
    }
    assert!(
        two.read("out/bars.svg").contains("fill=\"#882255\"")
            && !two.read("out/bars.svg").contains("fill=\"#0072b2\"")
    );
    let styled = study(
        "shape-fit-2, nomad-spread",
        "styles: { shape-fit-2: { colour: blue, marker: circle } }",
    );
    assert_eq!(
        key_before(&styled.read("out/lines.svg"), "shape-fit-2"),
        key_before(&one.read("out/lines.svg"), "borg-hybrid")
    );

    assert!(one.read("out/lines.caption.tex").starts_with("Pending tasks. Options: "));
    assert!(!two.path("out/lines.caption.tex").exists());
    if experiments::HAS_PDF {
        let plain = study("shape-fit-2, nomad-spread", "");
        let text_count = |site: &Site| {
            String::from_utf8_lossy(&fs::read(site.path("out/lines.pdf")).unwrap())
                .matches(" Tj")
                .count()
        };
        assert!(text_count(&plain) + 2 <= text_count(&two));
    }
}
