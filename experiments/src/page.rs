//! The page of a comparison: the answer, the figures, the tables and the method.
//!
//! The words are in `templates/compare.html`. This module only prepares what the template cannot
//! work out itself.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use cell::Band;
use fauxmaster::kube::config::find_policy;
use fauxmaster::stats::Verdict;
use scheduler::UsageRatio;
use serde::Serialize;

use crate::agreement::Agreement;
use crate::answer::detail;
use crate::gpu::report::GpuReport;
use crate::manifest::Manifest;
use crate::number;
use crate::plan::{CompareFlags, TRIALS_OF_THE_PAPER, TableKind};
use crate::plot::{Figure, FigureKind, row_name};
use crate::report::template::class_of;
use crate::report::{Page, Provenance, ShownPolicy};
use crate::results::{Pair, Results, RowResult, Table};
use crate::run::Run;
use crate::shell::quoted;
use crate::trace_facts::short_source;

const TEMPLATE: &str = include_str!("../templates/compare.html");

/// Maximum number of differences from the real scheduler to list for each folder; `results.json`
/// has all.
const SHOWN_DIFFERENCES: usize = 50;

/// Writes the page. `folder` is the report's folder as the user named it, `gpu` a GPU report to
/// show.
#[must_use]
pub fn page(
    run: &Run,
    results: &Results,
    figures: &[Figure],
    manifest: &Manifest,
    folder: &str,
    gpu: Option<&GpuReport>,
) -> String {
    content(run, results, gpu).html(figures, &Provenance::of(manifest, folder))
}

/// Returns what the page shows of a comparison, and of the GPU report `gpu`.
pub(crate) fn content(run: &Run, results: &Results, gpu: Option<&GpuReport>) -> Page {
    let tables: Vec<TableView<'_>> =
        results.tables.iter().map(|table| TableView::of(table, run)).collect();
    let flags = &run.plan.flags;
    let colours: BTreeMap<&str, String> =
        results.policies().into_iter().map(|name| (name, class_of(name))).collect();
    let policies = results
        .policies()
        .into_iter()
        .filter_map(|name| Some(ShownPolicy::new(name, find_policy(name).ok()?.about())));
    let sweep_columns = results.sweep.iter().map(|point| {
        vec![
            format!("CPU {}", number::share(point.usage_ratio_cpu)),
            format!("RAM {}", number::share(point.usage_ratio_ram)),
        ]
    });
    let context = Context {
        results,
        tables,
        sweep_columns: sweep_columns.collect(),
        sweep_figure: FigureKind::Sweep.file_name(),
        colours,
        policies: policies.collect(),
        flags,
        trace_name: short_source(&results.trace.source),
        is_google_2011: results.trace.source.starts_with("google-2011"),
        is_sampled_ratio: flags.usage_ratio.get() == UsageRatio::GOOGLE_2011_SAMPLE,
        trials_of_the_paper: TRIALS_OF_THE_PAPER,
        agrees: results.agreement.as_ref().is_none_or(Agreement::is_full),
        shown_differences: SHOWN_DIFFERENCES,
        gpu,
    };
    Page::new(TEMPLATE, &context).written_by(command(flags, gpu))
}

/// Values for the template.
#[derive(Debug, Serialize)]
struct Context<'a> {
    results: &'a Results,
    tables: Vec<TableView<'a>>,
    /// The lines of the title of each usage ratio's column.
    sweep_columns: Vec<Vec<String>>,
    sweep_figure: String,
    /// CSS class of each policy's colour.
    colours: BTreeMap<&'a str, String>,
    policies: Vec<ShownPolicy>,
    flags: &'a CompareFlags,
    /// Source of the trace, without folders.
    trace_name: String,
    is_google_2011: bool,
    is_sampled_ratio: bool,
    trials_of_the_paper: usize,
    /// Whether the Kubernetes model agrees with everything that it was compared with.
    agrees: bool,
    shown_differences: usize,
    gpu: Option<&'a GpuReport>,
}

/// Table as the page shows it.
#[derive(Debug, Serialize)]
struct TableView<'a> {
    kind: TableKind,
    table: &'a Table,
    rows: Vec<RowView<'a>>,
    /// Name of the best row, in one line.
    best: String,
    /// Differences of all other rows from the best.
    against_best: Vec<PairView>,
    /// Differences of all pairs; empty if they are the same as `against_best`.
    all_pairs: Vec<PairView>,
    /// Bands that have tasks, the most important first.
    bands: Vec<&'static str>,
    resources: Vec<ResourceView>,
    machines_figure: String,
    utilisation_figure: String,
    free_figure: String,
}

/// Resource of the cell as the page shows it.
#[derive(Debug, Serialize)]
struct ResourceView {
    /// Name of the resource in the results.
    key: &'static str,
    title: String,
}

/// Row as the page shows it.
#[derive(Debug, Serialize)]
struct RowView<'a> {
    row: &'a RowResult,
    name: &'a str,
    detail: Option<&'static str>,
    colour: String,
    is_best: bool,
    decisions_per_second: f64,
}

/// Pair of rows as the page shows it.
#[derive(Debug, Serialize)]
struct PairView {
    first: String,
    second: String,
    /// CSS class of the first row's colour.
    colour: String,
    mean: String,
    interval: String,
    p: String,
    verdict: &'static str,
    has_winner: bool,
    first_needs_more: bool,
}

impl<'a> TableView<'a> {
    fn of(table: &'a Table, run: &Run) -> Self {
        let measured = run.tables.iter().filter(|measured| measured.kind == table.kind);
        let rows = table
            .rows
            .iter()
            .zip(measured.flat_map(|measured| &measured.rows))
            .map(|(row, measured)| RowView {
                row,
                name: &row.policy,
                detail: detail(table.kind, row),
                colour: class_of(&row.policy),
                is_best: row.id == table.best,
                decisions_per_second: measured.pack.decisions_per_second,
            })
            .collect();
        let view = |pair: &Pair| PairView::of(table, pair);
        let against_best: Vec<PairView> = table.against_best().iter().map(view).collect();
        let all_pairs = if table.pairs.len() > against_best.len() {
            table.pairs.iter().map(view).collect()
        } else {
            Vec::new()
        };
        Self {
            kind: table.kind,
            table,
            best: name_of(table, &table.best),
            rows,
            against_best,
            all_pairs,
            bands: bands(table),
            resources: resources(table),
            machines_figure: FigureKind::Machines(table.kind).file_name(),
            utilisation_figure: FigureKind::Utilisation(table.kind).file_name(),
            free_figure: FigureKind::Free(table.kind).file_name(),
        }
    }
}

impl PairView {
    fn of(table: &Table, pair: &Pair) -> Self {
        let (first, second) = (name_of(table, &pair.first), name_of(table, &pair.second));
        let colour = table.row(&pair.first).map(|row| class_of(&row.policy));
        let interval = match pair.interval {
            None => "needs at least two trials".to_owned(),
            Some(_) if pair.constant => "identical in every trial".to_owned(),
            Some(interval) => {
                let [low, high] = [interval.low, interval.high].map(|end| number::signed(end, 1));
                format!("{low} to {high}")
            }
        };
        let verdict = match pair.verdict {
            Verdict::FirstNeedsFewer => "the first needs fewer",
            Verdict::SecondNeedsFewer => "the second needs fewer",
            Verdict::TooFewTrials => "no winner: too few trials",
            Verdict::NoDifference => "no winner: no difference",
            Verdict::IntervalSpansZero => "no winner: the confidence interval includes 0",
            Verdict::NotAfterCorrection => "no winner after Holm’s correction",
        };
        Self {
            mean: number::signed(pair.mean_difference, 1),
            interval,
            p: number::p_value(pair.p_holm),
            has_winner: pair.verdict.has_winner(),
            first_needs_more: pair.verdict == Verdict::SecondNeedsFewer,
            verdict,
            colour: colour.unwrap_or_default(),
            first,
            second,
        }
    }
}

/// Returns the name of a table's row in one line.
fn name_of(table: &Table, id: &str) -> String {
    table.row(id).map_or_else(|| id.to_owned(), |row| row_name(table, row))
}

fn bands(table: &Table) -> Vec<&'static str> {
    let packs = table.rows.iter().map(|row| &row.pack);
    let present: BTreeSet<&str> = packs
        .flat_map(|pack| pack.placed_by_band.keys().chain(pack.pending_by_band.keys()))
        .copied()
        .collect();
    Band::ALL.iter().rev().map(|band| band.name()).filter(|name| present.contains(name)).collect()
}

fn resources(table: &Table) -> Vec<ResourceView> {
    let present: BTreeSet<&'static str> =
        table.rows.iter().flat_map(|row| row.pack.allocation.keys().copied()).collect();
    present
        .into_iter()
        .map(|key| ResourceView {
            key,
            title: if key == "disk" { key.to_owned() } else { key.to_uppercase() },
        })
        .collect()
}

/// Returns the command that reproduces the report, with every flag that decides its results, and without `--out`.
fn command(flags: &CompareFlags, gpu: Option<&GpuReport>) -> String {
    let mut command = format!(
        "experiments compare --trace {} --policies {}",
        quoted(&flags.trace),
        flags.policies.join(",")
    );
    if let Some(systems) = &flags.systems {
        let _ = write!(command, " --systems {}", systems.join(","));
    }
    let _ = write!(
        command,
        " --trials {} --seed {} --usage-ratio {} --pending-allowance {}",
        flags.trials, flags.seed, flags.usage_ratio, flags.pending_allowance
    );
    if flags.sweep {
        command.push_str(" --sweep");
    }
    if flags.lenient {
        command.push_str(" --lenient");
    }
    for folder in &flags.kube_cases {
        let _ = write!(command, " --kube-cases {}", quoted(folder));
    }
    for folder in &flags.kube_decisions {
        let _ = write!(command, " --kube-decisions {}", quoted(folder));
    }
    if let Some(report) = gpu {
        let _ = write!(command, " --gpu-report {}", quoted(&report.folder.to_string_lossy()));
    }
    command
}

#[cfg(test)]
mod tests {
    use fauxmaster::kube::check::Failure;
    use fauxmaster::kube::decisions::{self, DecisionsReport, Difference};

    use super::*;
    use crate::agreement::{PluginAgreement, Recording};
    use crate::gpu::report::{GpuReportFigure, GpuReportRow};
    use crate::gpu::results::{Method, Over, Point};
    use crate::manifest::{OwnPolicies, OwnPolicy};
    use crate::plan::tests::flags;
    use crate::plot::figures;
    use crate::run::example;

    fn gpu_report() -> GpuReport {
        let over = Over { mean: 0.951, min: 0.948, max: 0.953 };
        let full =
            Point { arrived_percent: 100, allocated: over, fragments: over, fragment_rate: over };
        GpuReport {
            trace: "openb:nodes,pods".to_owned(),
            method: Method { seeds: 3, seed: 1, until_percent: 130, gpu_count: 6212 },
            rows: vec![GpuReportRow { policy: "fgd".to_owned(), full }],
            figures: vec![GpuReportFigure {
                file: "../gpu/gpu-fragments.svg".to_owned(),
                svg: "<svg><title>of GPUs</title></svg>".to_owned(),
                caption: "What is of no use",
            }],
            page: "../gpu/index.html".to_owned(),
            folder: "out/gpu".into(),
        }
    }

    fn page_of(run: &Run) -> (Results, String) {
        let results = Results::of(run);
        let manifest = crate::manifest::tests::manifest();
        let page =
            page(run, &results, &figures(&results), &manifest, "out/demo", Some(&gpu_report()));
        // The template engine escapes slashes, too.
        (results, page.replace("&#x2f;", "/"))
    }

    #[test]
    fn the_page_answers_the_question_and_tells_how() {
        let (results, page) = page_of(&example::run());
        for answer in &results.answers {
            let sentence = crate::svg::escape(&answer.sentence);
            assert!(page.contains(&sentence), "{sentence}");
        }
        for part in [
            "5 trials",
            "677-task sample",
            "6,965",
            "0.2\u{a0}%",
            "experiments verify out/demo",
            "orphan_machine",
            "§5.1",
            "stranded",
            "feedc0de",
            "Holm",
            "href=\"../gpu/index.html\"",
            "href=\"../gpu/gpu-fragments.svg\"",
            "<svg><title>of GPUs</title></svg>",
            "6,212 GPUs",
            "95.1",
            "--gpu-report out/gpu --out out/demo",
        ] {
            assert!(page.contains(part), "{part}");
        }
        for figure in figures(&results) {
            assert!(page.contains(&figure.svg), "{}", figure.name);
        }
    }

    #[test]
    fn the_page_says_how_far_its_kubernetes_is_the_real_one() {
        let mut run = example::run();
        assert!(!page_of(&run).1.contains("the real one?"));
        let part = |agreeing, compared| decisions::Agreement { agreeing, compared };
        let report = DecisionsReport {
            kube_scheduler: "v1.20.15".to_owned(),
            percentage_of_nodes_to_score: 100,
            node_count: 60,
            pod_count: 252,
            placements: part(224, 224),
            unschedulable: part(28, 28),
            ..DecisionsReport::default()
        };
        let plugin = PluginAgreement { cases_passed: 20, ..PluginAgreement::default() };
        let unmodelled = PluginAgreement { cases_not_run: 39, ..PluginAgreement::default() };
        run.agreement = Some(Agreement {
            plugins: [
                ("NodeResourcesFit".to_owned(), plugin),
                ("horizontal pod autoscaler".to_owned(), unmodelled),
            ]
            .into(),
            recordings: vec![Recording { name: "small".to_owned(), report }],
            failures: Vec::new(),
        });
        let page = page_of(&run).1;
        for part in
            ["the real one?", "agrees in every comparison", "224 of 224", "28 of 28", ">39<"]
        {
            assert!(page.contains(part), "{part}");
        }

        let agreement = run.agreement.as_mut().unwrap();
        let found = "Score 3 instead of <4>".to_owned();
        agreement.failures =
            vec![Failure { plugin: "fit".to_owned(), id: "fit-7".to_owned(), found }];
        let difference = |order| Difference {
            order,
            pod: format!("pod-{order}."),
            found: "elsewhere".to_owned(),
        };
        agreement.recordings[0].report.differences = (0..60).map(difference).collect();
        let page = page_of(&run).1;
        for part in ["disagrees in some comparisons", "fit-7", "instead of &lt;4&gt;", "pod-49."] {
            assert!(page.contains(part), "{part}");
        }
        assert!(!page.contains("pod-50."));
    }

    #[test]
    fn a_page_with_a_python_policy_shows_its_source_and_is_verified_in_python() {
        let policy = OwnPolicy {
            source: "return a < b".to_owned(),
            missing: Vec::new(),
            asked: "task".to_owned(),
            is_repeatable: false,
        };
        let own_policies = Some(OwnPolicies {
            language: "Python 3.12".to_owned(),
            packages: BTreeMap::new(),
            policies: [("mine".to_owned(), policy)].into(),
        });
        let manifest = Manifest { own_policies, ..crate::manifest::tests::manifest() };
        let run = example::run();
        let results = Results::of(&run);
        let page = page(&run, &results, &figures(&results), &manifest, "out", None);
        for part in [
            "<p>This command repeats the experiment with the stored options and policies",
            "fauxmaster.verify(&quot;out&quot;)",
            "<b>mine</b>, in Python 3.12. <strong>Two packings",
            "<pre>return a &lt; b</pre>",
        ] {
            assert!(page.contains(part), "{part}");
        }
        assert!(!page.contains("experiments compare") && !page.contains("experiments verify"));
    }

    #[test]
    fn the_page_loads_nothing() {
        let (_, page) = page_of(&example::run());
        let lower = page.to_lowercase();
        for loader in ["src=", "@import", "url(", "<link", "<script", "<iframe", "<object"] {
            assert!(!lower.contains(loader), "{loader}");
        }
        // An address on the page is the name of an XML name space or a link to follow.
        for (at, _) in lower.match_indices("http") {
            let before = &lower[..at];
            assert!(before.ends_with("xmlns=\"") || before.ends_with("<a href=\""), "{at}");
        }
    }

    #[test]
    fn a_page_without_sweep_with_one_trial_and_an_odd_trace_is_whole() {
        let mut flags = flags();
        flags.sweep = false;
        flags.trials = 1;
        flags.policies = vec!["kube-default".to_owned()];
        flags.usage_ratio = "cpu=0.5,ram=0.5".parse().unwrap();
        let mut run = example::run_with(flags);
        run.trace.source = "cell:<b>".to_owned();
        run.trace.doctor.clear();
        run.trace.tied_count = 0;
        run.trace.tied_priorities.clear();
        let (_, page) = page_of(&run);
        assert!(page.contains("cell: &lt;b&gt;") && !page.contains("cell: <b>"));
        assert!(!page.contains("677-task"), "the source is that of the default ratio only");
        assert!(page.contains("no winner"));
        assert!(page.ends_with("</html>\n"));
    }

    #[test]
    fn the_command_makes_the_same_report() {
        let mut flags = flags();
        flags.trace = "cell:my cell".to_owned();
        flags.systems = Some(vec!["borg-hybrid".to_owned()]);
        flags.kube_cases = vec!["a".to_owned(), "b c".to_owned()];
        flags.kube_decisions = vec!["d".to_owned()];
        assert_eq!(
            command(&flags, None),
            "experiments compare --trace 'cell:my cell' --policies borg-hybrid,kube-default \
             --systems borg-hybrid --trials 5 --seed 1 --usage-ratio cpu=0.27,ram=0.79 \
             --pending-allowance 0.002 --sweep --kube-cases a --kube-cases 'b c' --kube-decisions d"
        );
    }
}
