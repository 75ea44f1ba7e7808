//! Figures and tables are ready for a paper. That no label touches another is asserted wherever one is drawn.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::process::Command;

use serde_json::{Map, Value};

use crate::site::Site;

/// Without requested times, `sjf` sorts by true run times.
const JOBS: &str = "id,submit,duration,cpu\na,0,1000,4\nb,10,900,4\nc,20,10,4\nd,30,10,4\n";

const QUEUES: &str = "run: replay
options: { trace: 'jobs:jobs.csv', cluster: '1:cpu=4' }
vary: { queue: [fcfs, sjf] }
metrics: [wait_s.mean]
";

fn site(study: &str) -> Site {
    let site = Site::new(study);
    site.write("jobs.csv", JOBS);
    site
}

/// Returns the texts of a figure.
fn texts(site: &Site, name: &str) -> Vec<String> {
    let svg = site.read(name);
    svg.split("</text>").filter_map(|it| Some(it.rsplit_once('>')?.1.to_owned())).collect()
}

fn output(site: &Site, line: &str) -> String {
    let done = Command::new("sh").args(["-c", line]).current_dir(&site.folder).output().unwrap();
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    assert!(done.status.success(), "{line}: {said}");
    said
}

fn has(program: &str) -> bool {
    test_support::requires(program, Command::new(program).arg("-v").output().is_ok())
}

#[test]
fn an_oracle_is_named_wherever_people_read_and_the_results_keep_their_names() {
    let site =
        site(&format!("{QUEUES}seeds: 1\nlabels: {{ fcfs: First come, queue: Discipline }}"));
    let said = site.run("run study.yaml --out out");
    let files = ["summary.tex", "differences.tex", "wait_s-mean.svg"];
    for text in files.map(|it| site.read(&format!("out/{it}"))).into_iter().chain([said]) {
        assert!(text.contains("sjf (oracle)") && text.contains("Discipline"), "{text}");
        // LaTeX notes are broken into lines.
        let text = text.replace("} \\\\\n\\multicolumn{2}{@{}l@{}}{\\footnotesize ", " ");
        assert!(text.contains("First come") && !text.contains("come (oracle)"), "{text}");
    }
    assert!(texts(&site, "out/wait_s-mean.svg").contains(&"Mean job wait (s)".to_owned()));
    let levels = |name: &str, column: &str| {
        Vec::from_iter(site.rows(name).iter().map(|it| it[column].clone()))
    };
    assert_eq!(levels("out/summary.csv", "queue"), ["fcfs", "sjf"]);
    assert_eq!(levels("out/wait_s-mean.csv", "x"), ["First come", "sjf (oracle)"]);
}

#[test]
fn an_oracle_that_no_label_names_stays_below_the_table_when_the_note_leaves() {
    let study =
        QUEUES.replace("vary: { queue: [fcfs, sjf] }", "vary: { policy: [best-fit, e-pvm] }");
    let site = site(&format!(
        "{}seeds: 1\nnotes: caption",
        study.replace("cluster:", "queue: sjf, cluster:")
    ));
    site.run("run study.yaml --out out");
    let table = site.read("out/summary.tex");
    assert!(
        table.contains("Oracle (knows true run times): all runs.") && !table.contains("seed"),
        "{table}"
    );
    assert_eq!(site.read("out/summary.caption.tex"), "One seed.%\n");
}

/// Runs a command, changes the header of each stored run, and runs the command again.
fn run_again_with_changed_runs(
    site: &Site,
    command: &str,
    change: impl Fn(&mut Map<String, Value>),
) {
    site.run(command);
    for name in site.files("out/runs").into_keys().map(|name| format!("out/runs/{name}")) {
        let record = site.read(&name);
        let (header, numbers) = record.split_once('\n').unwrap();
        let mut header = serde_json::from_str(header).unwrap();
        change(&mut header);
        site.write(&name, &format!("{}\n{numbers}", Value::Object(header)));
    }
    let runs = site.files("out/runs");
    site.run(command);
    assert_eq!(site.files("out/runs"), runs, "no run was repeated");
}

fn table_after_changing_runs(change: impl Fn(&mut Map<String, Value>)) -> String {
    let site = site(&format!("{QUEUES}seeds: 1"));
    run_again_with_changed_runs(&site, "run study.yaml --out out", change);
    site.read("out/summary.tex")
}

fn reword_warnings(header: &mut Map<String, Value>) {
    header["warnings"].as_array_mut().unwrap().fill("In other words.".into());
}

#[test]
fn a_benchmark_keeps_its_caveat_when_all_warnings_are_reworded() {
    let suite = "title: Mine
version: 1
share: 50%
seeds: 2
policies: [best-fit, 'best-fit --queue sjf']
cases: { queue: { about: a queue, run: replay, options: { trace: 'jobs:jobs.csv', cluster: '1:cpu=4' } } }
";
    let site = site(QUEUES);
    site.write("suite.yaml", suite);
    run_again_with_changed_runs(&site, "benchmark --suite suite.yaml --out out", reword_warnings);

    let page = site.read("out/index.html");
    assert!(page.contains("Oracle (knows true run times): best-fit --queue sjf."), "{page}");
}

#[test]
fn the_caveat_about_an_oracle_follows_the_code_of_a_warning_and_not_its_words() {
    let reworded = table_after_changing_runs(reword_warnings);
    assert!(reworded.contains("sjf (oracle)"), "{reworded}");

    let without_warnings = table_after_changing_runs(|header| {
        header["warnings"] = Value::Array(Vec::new());
        header.remove("warning_codes");
    });
    assert!(!without_warnings.contains("oracle"), "{without_warnings}");
}

#[test]
fn a_run_that_was_stored_without_codes_keeps_its_caveat() {
    let table = table_after_changing_runs(|header| {
        header.remove("warning_codes");
    });
    assert!(table.contains("sjf (oracle)"), "{table}");
}

#[test]
fn a_label_for_nothing_is_refused() {
    let (_, said) =
        site(&format!("{QUEUES}labels:\n  sfj: Shortest")).ends(2, "run study.yaml --out out");
    assert!(said.contains("study.yaml:6: field `labels.sfj`") && said.contains("`sjf`?"), "{said}");
}

#[test]
fn panels_far_apart_get_their_own_scales_unless_the_study_says_otherwise() {
    let site = site(
        "run: replay
options: { cluster: '1:cpu=4' }
vary:
  workload: { short: { trace: 'jobs:short.csv' }, long: { trace: 'jobs:jobs.csv' } }
  queue: [fifo, fcfs]
seeds: 1
figures:
  - { name: apart, kind: bars, x: queue, metric: wait_s.mean, panels: workload }
  - { name: shared, kind: bars, x: queue, metric: wait_s.mean, panels: workload, scales: shared }",
    );
    site.write("short.csv", "id,submit,duration,cpu\na,0,10,4\nb,1,10,4\n");
    site.run("run study.yaml --out out");
    let has_small_tick = |name| {
        texts(&site, name)
            .iter()
            .filter_map(|it| it.parse::<f64>().ok())
            .any(|it| 0.0 < it && it < 10.0)
    };
    assert!(has_small_tick("out/apart.svg") && !has_small_tick("out/shared.svg"));
    assert!(site.read("out/apart.svg").contains("Each panel has its own scale."));
}

#[test]
fn a_caption_has_the_options_that_ran() {
    let site = site(
        "run: compact
options: { trace: 'cell:cell.yaml', accounting: reclaimed, usage-ratio: 'cpu=0.5,ram=0.6', trials: 1 }
vary: { policy: [best-fit, e-pvm] }
seeds: 1
figures:
  - { name: own, kind: strip, metric: machines, caption: '${policy}: ${usage-ratio.cpu%}, ${pending-share}, ${x}' }
  - { name: plain, kind: bars, x: policy, metric: machines }",
    );
    let said = site.run("run study.yaml --out out");
    assert!(said.contains("warning: the caption of `own` keeps `${x}`"), "{said}");
    let page = site.read("out/index.html").replace('\u{a0}', " ");
    assert!(page.contains("<figcaption>best-fit, e-pvm: 50 %, 0.2%, ${x}"), "{page}");
    assert!(
        page.contains("<figcaption>Machines needed. Options: accounting=reclaimed; "),
        "{page}"
    );
}

#[test]
fn an_interval_is_cut_at_zero_where_it_is_shown() {
    let site = site(&format!("{QUEUES}seeds: 3\nresample: true"));
    site.run("run study.yaml --out out");
    let row = &site.rows("out/summary.csv")[0];
    assert!(row["low"].parse::<f64>().unwrap() < 0.0, "{row:?}");
    let table = site.read("out/summary.tex");
    assert!(table.lines().any(|it| it.starts_with("fcfs & ") && it.contains(" (0 to ")), "{table}");
    assert!(!texts(&site, "out/wait_s-mean.svg").iter().any(|it| it.starts_with('−')));
}

#[test]
fn a_gantt_chart_shows_jobs_of_seconds_beside_one_of_days() {
    let site = site(&format!(
        "{QUEUES}seeds: 2\nfigures: [{{ name: g, kind: gantt, metric: schedule, panels: queue }}]"
    ));
    site.write(
        "jobs.csv",
        "id,submit,duration,cpu\na,0,900000,1\nb,10,2,1\nc,1800,2,1\nd,3600,2,1\n",
    );
    site.run("run study.yaml --out out");
    let ticks = texts(&site, "out/g.svg").into_iter().filter_map(|it| it.parse::<f64>().ok());
    assert_eq!(ticks.fold(0.0, f64::max), 4.0, "the last job's row, and not its 250 hours");
    let svg = site.read("out/g.svg");
    let words = texts(&site, "out/g.svg").join(" ");
    assert!(words.contains("The first of 2 seeds") && words.contains("Long jobs extend beyond"));
    let runs = svg.lines().filter(|it| it.starts_with("<path") && it.contains("class=\"f-p0\""));
    let widths: Vec<f64> = runs
        .flat_map(|line| line.split('M').skip(1))
        .map(|corners| {
            Vec::from_iter(corners.split(' ').take(3).map(|it| it.parse::<f64>().unwrap()))
        })
        .map(|numbers| numbers[2] - numbers[0])
        .collect();
    // The key, and four jobs in each panel.
    assert!(widths.len() == 9 && widths.iter().all(|&it| it > 3.0), "{widths:?}");

    // Twenty jobs within two hours, 200 hours after the first.
    let burst = (0..20).map(|at| format!("{at},{},2,1\n", 720_000 + 360 * at));
    site.write(
        "jobs.csv",
        &format!("id,submit,duration,cpu\na,0,900000,1\n{}", burst.collect::<String>()),
    );
    site.run("run study.yaml --out out");
    let ticks = texts(&site, "out/g.svg");
    assert!(
        ticks.iter().any(|it| it.starts_with("201")) && !ticks.concat().contains("not drawn"),
        "{ticks:?}"
    );
}

#[cfg(feature = "pdf")]
#[test]
fn latex_sets_tables_within_a_column_or_says_that_they_are_wide_and_needs_no_bitmap_font() {
    if !has("pdflatex") || !has("pdffonts") {
        return;
    }
    let metrics = [
        "wait_s.mean",
        "makespan_s",
        "fairness",
        "cpu_waiting",
        "bounded_slowdown.mean",
        "wait_s.p99",
    ];
    let tables = (1..=metrics.len())
        .map(|count| format!("{{ name: t{count}, metric: {:?} }}", &metrics[..count]));
    let site = site(&format!(
        "{QUEUES}seeds: 3\nresample: true\nnotes: caption\nlabels: {{ fcfs: '$5 µs §3 αω é_%' }}\ntables: [{}]",
        tables.collect::<Vec<_>>().join(", ")
    ));
    let said = site.run("run study.yaml --out out");
    assert!(!output(&site, "pdftotext out/wait_s-mean.pdf -").contains("seeds"));
    assert!(site.read("out/wait_s-mean.svg").contains("Mean of 3 seeds."));
    let (mut body, mut wide_count) = (String::new(), 0);
    for name in (1..=metrics.len()).map(|count| format!("t{count}")) {
        let is_wide =
            site.read(&format!("out/{name}.tex")).contains("% This table is wider than a column");
        assert_eq!(
            is_wide,
            said.contains(&format!("`{name}.tex` is wider than a column")),
            "{said}"
        );
        let float = if is_wide { "table*" } else { "table" };
        wide_count += usize::from(is_wide);
        body += &format!(
            "\\begin{{{float}}}\\caption{{\\protect\\input{{out/{name}.caption.tex}}}}\\centering\\input{{out/{name}.tex}}\\end{{{float}}}\n"
        );
    }
    assert!((1..metrics.len()).contains(&wide_count));
    assert!(site.read("out/t1.tex").contains(r"$\alpha$$\omega$"));
    let head = r"\documentclass[twocolumn]{article}\usepackage{booktabs}\textwidth=504pt\columnsep=24pt\sloppy";
    site.write("paper.tex", &format!("{head}\\begin{{document}}x\n{body}\\end{{document}}"));
    let log = output(&site, "TEXMFVAR=. pdflatex -interaction=nonstopmode paper.tex");
    assert!(!log.contains("Overfull"), "{log}");
    assert!(!output(&site, "pdffonts paper.pdf").contains("Type 3"));
}
