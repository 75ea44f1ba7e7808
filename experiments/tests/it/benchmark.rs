//! The benchmark of placement quality, and its public traces.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use crate::site::{Row, Site};

const SUITE: &str = "title: <b>Mine</b>
version: 7
share: 1%
seeds: 2
policies: [random-fit, shape-fit]
schedulers: { moves: { migrate: 30s } }
cases:
  packed: { run: compact, options: { trace: 'cell:cell.yaml' } }
  pods:
    options: { trace: 'generated:gpu,scale=0.2,seed=${seed}', until: 2h }
  alike: { control: true, options: { trace: 'generated:unit,scale=0.1,seed=${seed}' } }
  real: { options: { trace: 'huawei:${huawei-east-1}', cluster: '9:cpu=80,ram=180Gi' } }
";

const RUN: &str = "benchmark --suite study.yaml --data data";

pub(crate) fn numbers(rows: &[Row], wanted: &[(&str, &str)], column: &str) -> Vec<f64> {
    let rows =
        rows.iter().filter(|row| wanted.iter().all(|(column, value)| row[*column] == *value));
    rows.map(|row| row[column].parse().unwrap()).collect()
}

#[test]
fn a_suite_gives_a_scorecard_that_resumes_and_verifies() {
    let site = Site::new(SUITE);
    let said = site.run(&format!("{RUN} --out out"));
    for part in [
        "16 runs, 0 of them",
        "All policies tie, as expected, in the control cases: alike",
        "SKIPPED real: ",
        "--download huawei-east-1",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    assert!(
        site.read("out/scorecard.csv")
            .starts_with("case,policy,seed,kind,tolerance,machines,bound,")
    );
    let runs = site.rows("out/scorecard.csv");
    let of = |case, policy, column| numbers(&runs, &[("case", case), ("policy", policy)], column);
    assert_eq!(
        of("pods", "random-fit", "bound"),
        of("pods", "shape-fit+moves", "bound"),
        "samples are paired"
    );
    assert!(of("packed", "shape-fit", "spread")[0] > 0.0);
    assert!(
        of("pods", "random-fit+moves", "moves")[0] > 0.0
            && of("packed", "random-fit+moves", "machines").is_empty()
    );
    assert!(of("pods", "shape-fit", "demand_waiting").iter().all(|it| *it <= 0.01));
    let sum = |case, policy| of(case, policy, "machines").iter().sum::<f64>();
    let distances = ["packed", "pods"]
        .map(|it| sum(it, "random-fit") / sum(it, "random-fit").min(sum(it, "shape-fit")) - 1.0);
    let headline =
        |column| numbers(&site.rows("out/summary.csv"), &[("policy", "random-fit")], column)[0];
    assert!(
        (headline("worst") - distances[0].max(distances[1])).abs() < 1e-6
            && headline("worst") > 0.05
    );
    assert!((headline("mean") - (distances[0] + distances[1]) / 2.0).abs() < 1e-6);
    let page = site.read("out/index.html");
    assert!(
        page.contains("&lt;b&gt;Mine")
            && page.contains("version 7: 1 independent trace and 1 synthetic case")
            && page.contains("1 case skipped")
            && !page.contains("SKIPPED")
    );
    assert!(
        site.read("out/scorecard.tex").contains("\\toprule")
            && !site.read("out/scorecard.tex").contains("moves")
    );
    assert!(numbers(&site.rows("out/timings.csv"), &[], "decision_s").iter().all(|it| *it > 0.0));
    site.run("verify out --threads 1");
    assert!(
        site.run(&format!("{RUN} --out out --seeds 3 --scores-only"))
            .contains("18 runs, 12 of them")
    );
    site.write("out/cases/pods/tolerance-1-seed-1/results.csv", "policy,seed,metric,value\n");
    site.ends(1, "verify out");
}

#[test]
fn a_brief_result_has_one_table_one_line_about_skipped_cases_and_the_page() {
    let site = Site::new(&SUITE.replace("pods:\n", "pods:\n    quick: { until: 1h }\n"));
    let (said, notes) = site.ends(0, &format!("{RUN} --brief --out out"));
    assert_eq!(notes, "");
    assert_eq!(said.matches("shape-fit").count(), 1, "{said}");
    let ending = "\nSkipped 1 case without a usable trace (see `experiments traces`): real.\n\
        The folder has only the checksum of 1 input file; add --with-inputs to store a copy.\n\
        16 runs, 0 of them done before; the page: out/index.html\n";
    assert!(said.ends_with(ending), "{said}");

    let plan = site.read("out/plan.json");
    assert!(site.run(&format!("{RUN} --out out")).contains("16 runs, 16 of them"));
    assert_eq!(site.read("out/plan.json"), plan, "the option changes only what is printed");

    let said = site.run(&format!("{RUN} --brief --quick --scores-only --out quick"));
    assert!(
        said.contains("\nSkipped 3 cases without a quick version: packed, alike, real.\n"),
        "{said}"
    );
}

#[test]
fn a_failed_control_is_an_error_and_an_unsolved_case_no_tie() {
    let small = "until: 2h, cluster: '1:cpu=20,ram=1Ti,gpu=1', accounting: reclaimed }";
    let site = Site::new(&SUITE.replace("until: 2h }", small));
    let left_out = "which favours the policies with censored results: pods";
    let said = site.run(&format!("{RUN} --cases pods,packed --scores-only --out out"));
    assert!(said.contains(left_out) && said.contains("not in the workload: packed"), "{said}");
    let said = site.run(&format!("{RUN} --cases pods,packed --scores-only --brief --out out"));
    assert!(said.contains(left_out), "{said}");
    assert!(site.read("out/scorecard.tex").contains("pods"));
    let site = Site::new(&SUITE.replace("pods:\n", "pods:\n    control: true\n"));
    for option in ["", "--brief"] {
        let (said, _) = site.ends(1, &format!("{RUN} --cases pods --out out {option}"));
        assert!(
            said.contains("A control case FAILS, because the policies do not tie: pods"),
            "{said}"
        );
    }
}

#[test]
fn a_packing_that_spreads_over_all_machines_is_censored() {
    let site = Site::new(SUITE);
    let jobs = [("small", 200, 100, "100m"), ("large", 100, 1, "16")].map(|(name, priority, count, cpu)| {
        format!("{{ name: {name}, user: ann, priority: {priority}, count: {count}, limit: {{ cpu: {cpu}, ram: 1MiB }} }}")
    });
    site.write(
        "cell.yaml",
        &format!("machines: [{{ name: m, cpu: 16, ram: 1GiB }}]\njobs: [{}]", jobs.join(", ")),
    );
    site.run(&format!("{RUN} --cases packed --policies best-fit,e-pvm --seeds 1 --out out"));
    let runs = site.rows("out/scorecard.csv");
    assert_eq!(
        ["machines", "censored"].map(|it| numbers(&runs, &[], it)),
        [[2.0, 24.0], [0.0, 1.0]]
    );
}

#[test]
fn other_processes_give_the_same_scorecard() {
    let site = Site::new(SUITE);
    let line = format!("{RUN} --cases packed,alike");
    for command in site.run(&format!("{line} --out apart --print-commands")).lines() {
        assert!(Command::new("sh").args(["-c", command]).status().unwrap().success());
    }
    site.run("gather apart");
    site.run(&format!("{line} --out here"));
    assert_eq!(site.read("apart/scorecard.csv"), site.read("here/scorecard.csv"));
}

#[test]
fn mistakes_name_their_line_and_field() {
    let check = |from: &str, to: &str, options: &str, part: &str| {
        let site = Site::new(&SUITE.replace(from, to));
        let (_, said) = site.ends(2, &format!("{RUN} --out out {options}"));
        assert!(said.contains(part) && !site.path("out").exists(), "{said}");
    };
    check("until: 2h", "untl: 2h", "", "study.yaml:10: field `cases.pods.options.untl`");
    check(
        "until: 2h",
        "queue: policy",
        "",
        "study.yaml:10: field `cases.pods.options.queue`: the benchmark sets",
    );
    check("control:", "contrl:", "", "study.yaml:11: field `cases.alike");
    check("pods:", "../pods:", "", "letters, digits");
    check("migrate: 30s", "load: 0.5", "", "study.yaml:6: field `schedulers.moves.load`");
    check("${huawei-east-1}", "${huawei}", "", "field `cases.real.options.trace`: `${huawei}`");
    check("1%", "2", "", "study.yaml:3: field `share`");
    check("1%", "1%", "--cases pod", "did you mean `pods`?");
    check("1%", "1%", "--cases real", "no case can be run; real: ");
    check("1%", "1%", "--policies best", "--policies: unknown policy");
}

#[test]
fn the_quick_suite_needs_no_download_and_shape_fit_beats_chance() {
    let site = Site::new("");
    let cases = "google-packing,google,vm,gpu,services,unit";
    let said = site.run(&format!("benchmark --quick --seeds 1 --cases {cases} --policies shape-fit,random-fit --data none --out out"));
    assert!(said.contains("12 runs") && !said.contains("SKIPPED"), "{said}");
    assert!(numbers(&site.rows("out/summary.csv"), &[("policy", "random-fit")], "mean")[0] > 0.1);
}

#[test]
fn every_case_of_the_suite_reads_its_real_trace() {
    let Some(azure) = test_support::outside_trace("azure-2017") else { return };
    let site = Site { environment: vec![("CELL_TRACES_DIR", azure.join(".."))], ..Site::new("") };
    let said =
        site.run("benchmark --seeds 1 --scores-only --policies best-fit --dry-run --out out");
    let cases = include_str!("../../suite.yaml").split_once("\ncases:\n").unwrap().1;
    let names = cases.lines().filter_map(|line| line.strip_prefix("  ")?.strip_suffix(':'));
    for name in names.filter(|name| !name.starts_with(' ')) {
        assert!(said.contains(&format!("cases/{name}/")), "{name}: {said}");
    }
}

/// Answers requests on loopback with these bodies, and returns the address and, at the end, the paths that were asked for.
fn serve(bodies: Vec<Vec<u8>>) -> (String, std::thread::JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let answer = move |body: Vec<u8>| {
        let (mut stream, _) = listener.accept().unwrap();
        let head: Vec<String> = BufReader::new(&stream)
            .lines()
            .map(Result::unwrap)
            .take_while(|it| !it.is_empty())
            .collect();
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
            body.len()
        )
        .unwrap();
        stream.write_all(&body).unwrap();
        head[0].split(' ').nth(1).unwrap().to_owned()
    };
    (address, std::thread::spawn(move || bodies.into_iter().map(answer).collect()))
}

#[test]
fn a_download_is_kept_only_with_the_published_checksum() {
    let Some(file) = test_support::outside_trace("huawei-east-1/Huawei-East-1-lt.csv.gz") else {
        return;
    };
    let bytes = Command::new("gzip").arg("-dc").arg(file).output().unwrap().stdout;
    let (address, server) = serve(vec![bytes[1..].to_vec(), bytes]);
    let site = Site { environment: vec![("no_proxy", "*".into())], ..Site::new(SUITE) };
    let line = format!("traces --data data --mirror {address} --download");
    assert!(site.ends(2, &format!("{line} huawei-east-1")).1.contains("is not kept"));
    assert!(site.run("traces --data data").contains("huawei-east-1 (not downloaded)"));
    assert!(site.run(&format!("{line} huawei-east-1")).contains("not for commercial use"));
    let (list, paths) = (site.run("traces --data data"), server.join().unwrap());
    assert!(list.contains("huawei-east-1 (there)") && list.contains(&paths[1]), "{list}");
    site.run(&format!("{line} huawei-east-1"));
    assert!(site.ends(2, &format!("{line} azure-2017")).1.contains("AzurePublicDataset"));
    assert!(site.run(&format!("{RUN} --cases real --dry-run --out out")).contains("8 to do"));
    site.write("data/huawei-east-1/Huawei-East-1-lt.csv", "vmid,cpu,mem,at,lt\n1,1,1,0,9\n");
    assert!(
        site.ends(2, &format!("{RUN} --cases real --out out"))
            .1
            .contains("is not the published file")
    );
}
