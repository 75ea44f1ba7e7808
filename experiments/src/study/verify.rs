//! Repeats the runs of a study, or a sample of them, for its verification. The stored runs play no part, so a folder
//! without `runs` can be verified too, unless a real kube-scheduler decided: its recorded decisions are followed.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::Path;

use anyhow::ensure;

use super::host::Host;
use super::lab::Lab;
use super::plan::{Plan, Planned, Unit};
use super::report::{Files, Manifest};
use super::results::{Records, row_start, rows};
use super::store::{Record, Store, key_of};
use super::{inputs, stored};
use crate::manifest::OwnPolicies;
use crate::number::counted;
use crate::output::RESULTS_CSV;
use crate::progress::{Progress, counter};
use crate::report::{self, Check, Repetition};
use crate::threads::Pool;
use crate::verify::{Finding, Outcome};

/// Returns the custom policies of a study's folder, which the host of [`verify`] has to restore.
///
/// # Errors
/// If the folder holds no study.
pub fn own_policies(folder: &Path) -> anyhow::Result<Option<OwnPolicies>> {
    Ok(Plan::read(folder)?.own_policies)
}

/// Repeats all runs and makes all files again, or repeats a sample and checks the files by their hashes.
/// Returns what came out for each file, and for each run that was sampled or differs.
///
/// # Errors
/// If the study is not finished, an input file is missing, a trace has changed, or an option is not known any more.
pub fn verify(
    folder: &Path,
    sample: Option<NonZeroUsize>,
    threads: Option<NonZeroUsize>,
    host: &dyn Host,
) -> anyhow::Result<Vec<(String, Outcome)>> {
    let verification = report::verify(folder, repeat(folder, sample, threads, host)?);
    Ok(verification.checks().map(|check| (check.name.clone(), check.outcome)).collect())
}

/// Repeats all runs of the study in `folder` and makes its files again, or repeats only a `sample` of the runs.
pub(crate) fn repeat(
    folder: &Path,
    sample: Option<NonZeroUsize>,
    threads: Option<NonZeroUsize>,
    host: &dyn Host,
) -> anyhow::Result<Repetition> {
    let (plan, shown) = (Plan::read(folder)?, folder.display());
    let manifest = Manifest::of_current_plan(folder)?;
    ensure!(
        manifest.failures.is_empty(),
        "`{shown}` lacks {}: finish the study first",
        counted(manifest.failures.len(), "run")
    );
    let lab = Lab::repeating(host, folder, &plan, &manifest)?;
    let store = Store { folder: folder.to_owned() };
    let mut units = plan.units();
    let is_sample = sample.is_some_and(|count| count.get() < units.len());
    if is_sample {
        // Names are hashes, so the first ones are a random sample, and the same one each time.
        units.sort_by(|a, b| a.id.cmp(&b.id));
        units.truncate(sample.map_or(0, NonZeroUsize::get));
    }
    match inputs::check(folder, &manifest.inputs, &|text| host.note(text)) {
        // The sampled runs may not need the missing files.
        Err(missing) if is_sample => host.note(&format!("warning: {missing}")),
        checked => checked?,
    }
    let mut requests = BTreeMap::new();
    for stored in units.iter().map(Unit::request) {
        if !requests.contains_key(&stored.hash) {
            requests.insert(&stored.hash, lab.again(stored)?);
        }
    }
    let progress = |progress: Progress<'_>| host.progress(progress);
    let done = counter(units.len(), &progress);
    let ran = Pool::new(host.threads(threads))?.each(&units, |unit| {
        let record = (!host.is_stopped()).then(|| {
            Record::again(
                &lab,
                &requests[&unit.request().hash],
                unit.seed,
                store.read(&unit.id).as_ref(),
            )
        })?;
        done(&unit.name());
        record.inspect_err(|error| host.note(&format!("FAILED {}: {error:#}", unit.name()))).ok()
    });
    ensure!(!host.is_stopped(), "stopped");
    // The version that wrote the files may have had fewer metrics.
    let csv =
        |it: &Planned| std::fs::read_to_string(folder.join(format!("{}{RESULTS_CSV}", it.prefix)));
    let stored: String = plan.studies.iter().flat_map(csv).collect();
    let keys: BTreeSet<&str> =
        stored.lines().filter_map(|it| it.rsplit(',').nth(1)).map(key_of).collect();
    let as_then = |(unit, record): (&Unit<'_>, Option<Record>)| {
        let has_all = unit.study.study.metrics.is_empty() && !keys.is_empty();
        Some((unit.id.clone(), record?.only(|key| !has_all || keys.contains(key))))
    };
    let records: Records = units.iter().zip(ran).filter_map(as_then).collect();
    let is_repeated = |name: &str| !stored::is_derived_otherwise(&plan, name);
    let (listed, derived): (Vec<_>, Vec<_>) =
        manifest.outputs.into_iter().partition(|file| is_repeated(&file.name));
    if !derived.is_empty() {
        host.note("note: an earlier release wrote this folder, so only results.csv is made again");
    }
    let outputs = (!is_sample).then(|| {
        let mut outputs = Files::of(&plan, &records, folder).outputs;
        outputs.retain(|file| is_repeated(&file.name));
        outputs
    });
    Ok(Repetition { listed, outputs, derived, runs: of_runs(folder, &units, &records) })
}

/// Compares each run with its rows in `results.csv`.
fn of_runs(folder: &Path, units: &[Unit<'_>], records: &Records) -> Vec<Check> {
    let mut stored: BTreeMap<&String, BTreeMap<String, String>> = BTreeMap::new();
    let mut found = Vec::new();
    for unit in units {
        let by_run = stored.entry(&unit.study.prefix).or_insert_with(|| {
            let csv =
                std::fs::read_to_string(folder.join(format!("{}{RESULTS_CSV}", unit.study.prefix)))
                    .unwrap_or_default();
            let (mut by_run, mut row) = (BTreeMap::<String, String>::new(), String::new());
            for line in csv.split_inclusive('\n') {
                row.push_str(line);
                // A level may have a line break within its quotes.
                if row.matches('"').count().is_multiple_of(2) {
                    let end = row.rmatch_indices(',').nth(1).map_or(0, |(at, _)| at + 1);
                    by_run.entry(row[..end].to_owned()).or_default().push_str(&row);
                    row.clear();
                }
            }
            by_run
        });
        let mut again = String::new();
        rows(&mut again, unit.study, unit.configuration, unit.seed, records.get(&unit.id));
        let before = by_run
            .get(&row_start(unit.study, unit.configuration, unit.seed))
            .map_or("", String::as_str);
        let finding = if before == again { Finding::Same } else { Finding::Differs };
        found
            .push(Check { name: format!("run {}", unit.name()), outcome: Outcome::Bytes(finding) });
    }
    found
}
