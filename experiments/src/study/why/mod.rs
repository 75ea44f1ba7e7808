//! Why a policy loses a case of a benchmark or a study.
//!
//! One run of the policy and one of the winner are repeated. If the runs search for the fewest machines, both get the
//! machines that the winner needs. The result is a text, and the explorer at the moment where the two diverge.
//!
//! - `ranking`: the cases, with the runs of each policy. `choice`: the two runs that the user means.
//! - `rerun`: repeats these runs. `observer`: what is collected meanwhile.
//! - `waiting`: the shapes of the waiting tasks, and the moment of divergence.
//! - `explanation`: sentences and tables. `evictions`: those about lost work. `room`: the sentences about one waiting task.
//! - `pages`: their files in the study's folder.

mod choice;
mod evictions;
mod explanation;
mod observer;
mod pages;
mod ranking;
mod rerun;
mod room;
mod waiting;

use std::path::Path;

use anyhow::ensure;
use rayon::prelude::*;

use self::choice::Duel;
pub use self::explanation::Explanation;
pub(super) use self::pages::Link;
use self::pages::Pages;
pub(super) use self::ranking::{Contender, Ranking, Sample, is_negligible, threshold_of};
use super::benchmark::Benchmark;
use super::lab::Lab;
use super::plan::Plan;
use super::report::{self, Manifest};
use super::results::Records;
use super::store::Store;
use super::{Host, inputs, is_study, traps};

const ABOUT_PRIVATE_INPUTS: &str =
    "the pages in the subfolder `why` show names and requests from your input files";

/// Which loss to explain.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct WhyArgs {
    /// Case to explain [default: the one that the policy loses most clearly]
    ///
    /// In a benchmark, give the name of a case. In a study, give the level of another factor as FACTOR=LEVEL. Repeat
    /// the option for several factors, or to add a setting of a benchmark, as in tolerance=2% or recovery=checkpoints.
    #[arg(long, value_name = "CASE")]
    case: Vec<String>,
    /// Policy to explain [default: a custom policy, or else the worst one]
    #[arg(long, value_name = "NAME")]
    policy: Option<String>,
    /// Policy to compare with [default: the best other policy in the case]
    #[arg(long, value_name = "NAME")]
    against: Option<String>,
    /// Seed of the runs [default: the seed with the median loss]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Metric that decides who wins [default: the study's first metric, or else machines needed, or waiting]
    #[arg(long, value_name = "NAME")]
    metric: Option<String>,
    /// Let the highest value of a study's metric win, not the lowest
    ///
    /// The direction of a built-in metric is known.
    #[arg(long)]
    higher_is_better: bool,
    /// Factor of a study whose levels are compared [default: the policy]
    ///
    /// With --factor queue, for example, --policy and --against name queue disciplines.
    #[arg(long, value_name = "NAME")]
    factor: Option<String>,
}

/// Explains a loss in a finished benchmark or study, and writes a page to its folder.
///
/// # Errors
/// If the folder has no such runs, an input has changed, or a run fails.
pub fn why(folder: &Path, wanted: &WhyArgs, host: &dyn Host) -> anyhow::Result<Explanation> {
    ensure!(is_study(folder), "`{}` is not the folder of a benchmark or a study", folder.display());
    let plan = Plan::read(folder)?;
    let manifest = Manifest::of_current_plan(folder)?;
    let store = Store { folder: folder.to_owned() };
    let records: Records = plan
        .units()
        .into_iter()
        .filter_map(|unit| store.read(&unit.id).map(|record| (unit.id, record)))
        .collect();
    ensure!(
        !records.is_empty(),
        "`{}` has no finished runs in its subfolder `runs`: run the study again",
        folder.display()
    );

    let rankings = ranking::all(&plan, &records, wanted)?;
    let duel = choice::wanted_duel(&plan, &rankings, wanted)?;
    let lab = Lab::repeating(host, folder, &plan, &manifest)?;
    // These two runs may not need the missing files.
    if let Err(missing) = inputs::check(folder, &manifest.inputs, &|text| host.note(text)) {
        host.note(&format!("warning: {missing}"));
    }
    let explanation =
        Explanation::of(&duel, &rerun::both(&lab, &duel)?, &traps::warnings(&plan, &records));
    if has_private_inputs(&plan) {
        host.note(ABOUT_PRIVATE_INPUTS);
    }

    let _lock = report::lock(folder)?;
    Pages::read(folder).add(&duel, &explanation)?;
    Ok(explanation)
}

/// Removes the pages about outdated runs. With `lab`, a benchmark gets the missing pages about lost cases.
/// Returns all pages of the folder.
pub(super) fn update_pages(
    plan: &Plan,
    records: &Records,
    folder: &Path,
    lab: Option<&Lab<'_>>,
) -> anyhow::Result<Vec<Link>> {
    let mut pages = Pages::read(folder);
    pages.remove_outdated(records)?;

    if let Some(lab) = lab.filter(|_| wants_pages(plan) && !has_private_inputs(plan)) {
        let rankings = ranking::all(plan, records, &WhyArgs::default())?;
        let mut duels = choice::lost_duels(plan, &rankings);
        duels.retain(|duel| !pages.has(duel));
        let warnings = traps::warnings(plan, records);
        let explain = |duel: &Duel<'_>| {
            anyhow::Ok(Explanation::of(duel, &rerun::both(lab, duel)?, &warnings))
        };
        for (duel, explanation) in
            duels.iter().zip(duels.par_iter().map(explain).collect::<Vec<_>>())
        {
            ensure!(!lab.host.is_stopped(), "stopped");
            match explanation {
                Ok(explanation) => pages.add(duel, &explanation)?,
                // The scorecard does not depend on the page.
                Err(error) => lab.host.note(&format!(
                    "cannot explain why {} loses {}: {error:#}",
                    duel.loser.name, duel.case
                )),
            }
        }
    }
    Ok(pages.into_links())
}

fn wants_pages(plan: &Plan) -> bool {
    plan.benchmark.as_ref().is_some_and(Benchmark::explains_losses)
}

/// Whether the runs read files that the user has not agreed to put into the folder. The built-in suites read only public ones.
fn has_private_inputs(plan: &Plan) -> bool {
    plan.inputs.iter().any(|input| input.copy.is_none())
        && !plan.benchmark.as_ref().is_some_and(Benchmark::has_built_in_suite)
}

/// Returns the lines of a summary that are about the pages.
/// `with_inputs` is the option `--with-inputs` as the reader would write it.
pub(super) fn pointers(plan: &Plan, links: &[Link], folder: &Path, with_inputs: &str) -> String {
    let mut lines = Vec::new();
    if plan.benchmark.as_ref().is_some_and(|benchmark| !benchmark.is_brief()) {
        lines.extend(
            links
                .iter()
                .map(|link| format!("{}: {}", link.title, folder.join(&link.page).display())),
        );
        if wants_pages(plan) && has_private_inputs(plan) {
            lines.push(format!("Lost cases get no page, which would show your input files' jobs: use `experiments why`, or add {with_inputs}."));
        }
    }
    if !links.is_empty() && has_private_inputs(plan) {
        lines.push(format!("Note: {ABOUT_PRIVATE_INPUTS}."));
    }
    lines.iter().map(|line| line.replace(char::is_control, " ") + "\n").collect()
}
