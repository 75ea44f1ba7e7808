//! The benchmark of placement quality: how many machines each policy needs in each case of a suite.
//!
//! In: policies and a suite. Out: the folder of a study, with a scorecard. Each sample of a case is a study of its own with
//! the policies as its factor, so all that studies can do holds here too.
//!
//! - `suite`: the file, and the studies that it stands for.
//! - `entrants`: the policies, alone or with options. `runs`: the runs of all studies as one list.
//! - `search`: the result of a search for the fewest machines.
//! - `method`: the questions, and the studies that answer each. `report`: the answers.
//! - `brief`: the short result for a terminal.

mod brief;
mod entrants;
mod method;
mod report;
mod runs;
mod search;
mod suite;

use std::num::NonZeroU16;
use std::path::PathBuf;

use anyhow::ensure;
use fauxmaster::metrics::distinct;
use serde::{Deserialize, Serialize};
use serde_json::json;
use warnings::problem;

use self::entrants::Entrant;
use self::method::{Method, Role};
use self::suite::Suite;
pub(super) use self::suite::source_of;
use super::file::{Map, Run, hint};
use super::plan::Planned;
use super::report::Files;
use super::results::{Records, Results};
use super::why::Ranking;
use super::{Host, Status, StudyArgs};
use crate::output::{Output, RESULTS_CSV};
use crate::public_traces::DataArgs;

/// What a benchmark compares.
#[derive(Clone, Debug, clap::Args)]
pub struct BenchmarkArgs {
    /// Placement policies to compare [default: the suite's policies]
    ///
    /// A policy may have options that change the scheduler, as in "shape-fit-2 --preemption kubernetes".
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub policies: Vec<String>,
    /// Run only these cases of the suite
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub cases: Vec<String>,
    /// Number of random samples of each workload
    ///
    /// The suite sets the default. With --quick, the default is 5.
    #[arg(long, value_name = "N")]
    pub seeds: Option<NonZeroU16>,
    /// Skip the suite's variants of policies, such as those with migration
    #[arg(long)]
    pub scores_only: bool,
    /// Print only the policy ranking, failures and skipped cases
    ///
    /// The HTML report has the other tables.
    #[arg(long)]
    pub brief: bool,
    /// Do not write the pages that explain lost cases
    ///
    /// By default, each case that your custom policies lose gets the page of `experiments why`. Without custom
    /// policies, the cases of the first policy do.
    #[arg(long)]
    no_why: bool,
    /// File with your own cases [default: the built-in suite]
    #[arg(long, value_name = "FILE")]
    pub suite: Option<PathBuf>,
    /// Where the public traces are.
    #[command(flatten)]
    pub data: DataArgs,
}

impl BenchmarkArgs {
    fn policies_of<'a>(&'a self, suite: &'a Suite) -> &'a [String] {
        if self.policies.is_empty() { &suite.policies } else { &self.policies }
    }
}

/// The fewest samples with which the sign test can decide, however much the differences vary.
const QUICK_SEED_COUNT: u16 = 5;

pub(super) const TEMPLATE: &str = include_str!("../../../templates/benchmark.html");

/// What a plan says about its studies if they are a benchmark.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Benchmark {
    title: String,
    version: u32,
    share: String,
    /// The file of the suite.
    text: String,
    is_quick: bool,
    seed_count: u16,
    /// The plan has the [parts](Benchmark::parts) of each of these, in this order.
    cases: Vec<Case>,
    /// Cases that lack a file, each with the reason.
    skipped: Vec<(String, String)>,
    entrants: Vec<Entrant>,
    method: Method,
    /// The entrants that are the user's own, which tables highlight.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    highlighted: Vec<String>,
    /// How this process prints the result. No result depends on it.
    #[serde(skip)]
    printing: Printing,
}

/// What a benchmark prints on the terminal.
#[derive(Clone, Debug, Default)]
struct Printing {
    is_brief: bool,
    explains_losses: bool,
    /// The cases that `--quick` has left out.
    cases_without_quick_version: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Case {
    name: String,
    about: String,
    run: Run,
    is_control: bool,
    /// Whether the seed draws the workload, beside machines and ties.
    is_sampled: bool,
    #[serde(default, skip_serializing_if = "Role::is_plain")]
    role: Role,
}

impl Benchmark {
    pub(super) const fn explains_losses(&self) -> bool {
        self.printing.explains_losses
    }

    pub(super) fn has_built_in_suite(&self) -> bool {
        self.text == suite::BUILT_IN
    }

    pub(super) const fn is_brief(&self) -> bool {
        self.printing.is_brief
    }

    /// Returns each ranking of the entrants in a case that has all its runs.
    pub(super) fn rankings<'p>(
        &'p self,
        studies: &'p [Planned],
        records: &'p Records,
    ) -> Vec<Ranking<'p>> {
        let outcomes = runs::all(self, studies, records);
        let mut rankings = report::rankings(self, &outcomes);
        rankings.iter_mut().for_each(Ranking::forgive_negligible_losses);
        rankings
    }

    /// Whether a plan with so many studies can be this benchmark.
    pub(super) fn has_studies(&self, count: usize) -> bool {
        self.cases.iter().map(|case| self.parts(case).len()).sum::<usize>() == count
    }
}

/// Adds all files of a benchmark.
pub(super) fn add_files(
    files: &mut Files,
    benchmark: &Benchmark,
    studies: &[Planned],
    records: &Records,
) {
    for study in studies {
        files.outputs.push(Output::fixed(
            format!("{}{RESULTS_CSV}", study.prefix),
            Results::new(study, records).csv(),
        ));
    }
    report::add_files(files, benchmark, studies, records);
}

/// Runs a benchmark as [`run`](super::run) does a study.
///
/// # Errors
/// As that does, and if no case can be run.
pub fn benchmark(
    wanted: &BenchmarkArgs,
    args: &StudyArgs,
    host: &dyn Host,
) -> anyhow::Result<Status> {
    let suite = Suite::read(wanted.suite.as_deref())?;
    let known = || suite.cases.iter().map(|it| it.0.as_str());
    if let Some(name) = wanted.cases.iter().find(|name| known().all(|it| it != *name)) {
        anyhow::bail!(problem!(
            BadValue,
            "{--cases}: the suite has no case `{name}`; {hint}",
            hint = hint(name, known()),
            name
        ));
    }
    let names = wanted.policies_of(&suite).iter();
    let policies: Vec<String> = names.map(|name| entrants::split(name).0.to_owned()).collect();
    host.load_files_among(&policies, args.with_inputs)?;

    let wanted_cases = || {
        suite
            .cases
            .iter()
            .filter(|(name, _)| wanted.cases.is_empty() || wanted.cases.contains(name))
    };
    let questions = distinct(wanted_cases().map(|(_, written)| written.question));
    let entrants = entrants::all(&suite, wanted, args.quick, &questions, host)?;
    let usual_count = if args.quick { QUICK_SEED_COUNT } else { suite.seeds.get() };
    let mut plan = Benchmark {
        title: suite.title.clone(),
        version: suite.version,
        share: suite.share.clone(),
        text: suite.text.clone(),
        is_quick: args.quick,
        seed_count: wanted.seeds.map_or(usual_count, NonZeroU16::get),
        cases: Vec::new(),
        skipped: Vec::new(),
        highlighted: entrants::own_names(&entrants, &suite, host),
        entrants,
        method: suite.method(args.quick),
        printing: Printing {
            is_brief: wanted.brief,
            explains_losses: !wanted.no_why,
            ..Printing::default()
        },
    };
    let mut sources = Vec::new();
    for (name, written) in wanted_cases() {
        if args.quick && written.quick.is_none() {
            ensure!(
                wanted.cases.is_empty(),
                problem!(BadValue, "{--cases}: `{name}` has no quick version", name)
            );
            plan.printing.cases_without_quick_version.push(name.clone());
            continue;
        }
        let options = match written.options_in(&wanted.data.folder()?, args.quick) {
            Ok(options) => options,
            Err(why) => {
                plan.skipped.push((name.clone(), why));
                continue;
            }
        };
        let case = Case {
            name: name.clone(),
            about: written.about.clone(),
            run: written.run,
            role: written.role(&options, args.quick),
            is_control: written.control,
            is_sampled: options.contains_key("load")
                || options.contains_key("redeploy")
                || options.contains_key("draw-priorities")
                || options.values().any(|it| it.to_string().contains("${seed}")),
        };
        let level = |it: &Entrant| {
            let mut options = it.options.clone();
            options.insert("policy".to_owned(), json!(it.policy));
            (it.name.clone(), options.into())
        };
        let levels: Map =
            plan.entrants.iter().filter(|it| it.takes_part(&case)).map(level).collect();
        for part in plan.parts(&case) {
            sources.push((plan.folder(&case, part), suite.study(&case, &options, &levels, part)?));
        }
        plan.cases.push(case);
    }
    let why: String = plan.skipped.iter().map(|(name, why)| format!("; {name}: {why}")).collect();
    ensure!(!plan.cases.is_empty(), "no case can be run{why}");
    // The sources are the quick version already.
    super::run_all(None, Some(plan), &sources, &StudyArgs { quick: false, ..args.clone() }, host)
}
