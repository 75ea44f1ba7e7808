//! The files of a study: CSV, figures, tables, the page and the manifest.
//!
//! Each is renamed into place and the manifest comes last, so the files that a manifest lists with their
//! hashes belong together. A figure or table that lacks a run is not made, and an earlier one is removed.
//! A file that the user wrote or edited is renamed, never replaced.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::{Component, Path};

use anyhow::{Context, ensure};
use fauxmaster::metrics::distinct;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::code::Code;
use super::file::{Compare, Notes};
use super::inputs::{self, Input};
use super::lab::what_seeds_vary;
use super::labels::Labels;
use super::plan::{PLAN, Plan, Planned, VERSION, read_json};
use super::results::{Records, Results};
use super::store::names_in;
use super::view::Note;
use super::{benchmark, caption, cautions, draw, figure, page, table, traps, why};
use crate::chart::table::{Table, caption_file};
use crate::folder::{remove, replace};
use crate::host::{Host, utc_now};
use crate::manifest::{COMMIT, OutputEntry};
use crate::number::{counted, rounded};
use crate::output::{MANIFEST, Output, RESULTS_CSV, json, sha256};
use crate::report::ShownFigure;

const CHECKED: &str = "a plan is checked when it is made or read";

/// Name of the copy of a study's file.
pub(super) const STUDY: &str = "study.yaml";

/// Most rows of a table on the page and in a terminal.
const ROWS_MAX: usize = 200;

/// What a study's folder holds, and how it came about.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub schema_version: u32,
    /// Always `study`.
    pub experiment: String,
    /// Commit and hash of the program that did the runs, and the commit of the one that wrote these files.
    pub commit: String,
    pub program: String,
    pub written_by: String,
    /// SHA-256 of `plan.json`, which has the options of every run and the source of custom policies.
    pub plan: String,
    /// SHA-256 of each trace.
    pub traces: Vec<(String, String)>,
    /// The files that the runs have read.
    #[serde(default)]
    pub inputs: Vec<Input>,
    pub run_count: usize,
    /// The runs that are missing, each with the reason.
    pub failures: Vec<(String, String)>,
    /// Sum of the runs' own wall times.
    pub run_seconds: f64,
    /// The host that wrote the files, and when.
    pub host: Host,
    pub written: String,
    pub outputs: Vec<OutputEntry>,
}

/// The files of a plan that follow from its runs.
#[derive(Debug, Default)]
pub(super) struct Files {
    pub outputs: Vec<Output>,
    /// Those that depend on the host.
    pub timings: Vec<Output>,
    /// What the page shows of each study, or of a benchmark.
    pub views: Vec<Value>,
    /// The tables for a terminal.
    pub text: String,
    pub failed_controls: Vec<String>,
    /// The warnings without which the results would mislead.
    pub warnings: Vec<String>,
    /// The cautions that are warnings. `text` has them already.
    pub cautions: Vec<String>,
    /// The pages that say why a policy loses.
    pub explanations: Vec<why::Link>,
}

/// Whether a name stays within the folder.
pub(super) fn is_inside(name: &str) -> bool {
    Path::new(name).components().all(|part| matches!(part, Component::Normal(_)))
}

impl Manifest {
    /// Reads the manifest of a folder whose results are those of its plan.
    pub(super) fn of_current_plan(folder: &Path) -> anyhow::Result<Self> {
        let manifest = Self::read(folder).context("the study has no results yet")?;
        ensure!(
            manifest.plan == sha256(&fs::read(folder.join(PLAN))?),
            "`{}` has a newer plan than results: finish the study first",
            folder.display()
        );
        Ok(manifest)
    }

    pub(super) fn read(folder: &Path) -> anyhow::Result<Self> {
        let manifest: Self = read_json(&folder.join(MANIFEST))?;
        ensure!(
            manifest.outputs.iter().all(|it| is_inside(&it.name))
                && manifest.inputs.iter().all(Input::is_sound),
            "`{}` is damaged",
            folder.join(MANIFEST).display()
        );
        Ok(manifest)
    }
}

/// Makes the folder, and keeps other studies out of it until the returned file is dropped.
pub(super) fn lock(folder: &Path) -> anyhow::Result<File> {
    let shown = folder.display();
    let file = fs::create_dir_all(folder).and_then(|()| File::open(folder));
    let file = file.with_context(|| format!("cannot write `{shown}`"))?;
    // Some network file systems have no locks, which is no reason to refuse them.
    let is_taken = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    ensure!(!is_taken, "another process runs or gathers the study in `{shown}`");
    Ok(file)
}

/// Renames a file unless it has the bytes that the manifest lists, and returns its new name.
fn back_up(
    path: &Path,
    found: &[u8],
    listed: Option<&OutputEntry>,
) -> anyhow::Result<Option<String>> {
    if listed.is_some_and(|it| it.sha256 == sha256(found)) {
        return Ok(None);
    }
    rename_to_backup(path).map(Some)
}

/// Refuses to replace an input, unless the earlier study in this folder has written it.
///
/// Users edit the folder's `study.yaml` or suite and run it, so these files are updated even then. [`back_up`] keeps the edit.
fn check_no_input_is_replaced(
    folder: &Path,
    earlier: &[OutputEntry],
    outputs: &[Output],
) -> anyhow::Result<()> {
    for entry in earlier {
        let path = folder.join(&entry.name);
        let defines_study = entry.name.ends_with(".yaml") || entry.name.ends_with(".py");
        let is_as_written = || fs::read(&path).is_ok_and(|found| sha256(&found) == entry.sha256);
        if user_files::check_output(&path).is_err() && (defines_study || is_as_written()) {
            user_files::forget_input(&path);
        }
    }
    for output in outputs {
        let path = folder.join(&output.name);
        if let Err(refusal) = user_files::check_output(&path)
            && fs::read(&path)? != output.bytes
        {
            return Err(refusal.into());
        }
    }
    Ok(())
}

/// Gives a file the first free name of the form `NAME.~1~`, and returns that name.
pub(super) fn rename_to_backup(path: &Path) -> anyhow::Result<String> {
    let mut names = (1..u32::MAX).map(|number| path.with_added_extension(format!("~{number}~")));
    let free = names.find(|it| !it.exists()).context("too many backups")?;
    fs::rename(path, &free).with_context(|| format!("cannot rename `{}`", path.display()))?;
    Ok(free.display().to_string())
}

/// Checks that writing a plan's files to a folder would lose nothing.
pub(super) fn check(folder: &Path, plan: &Plan) -> anyhow::Result<()> {
    let shown = folder.display();
    ensure!(!folder.exists() || folder.is_dir(), "`{shown}` is not a folder");
    let keys = fs::read(folder.join(PLAN)).ok().and_then(|it| serde_json::from_slice(&it).ok());
    let is_plan = |keys: BTreeMap<String, IgnoredAny>| {
        ["schema_version", "studies"].iter().all(|it| keys.contains_key(*it))
    };
    if !keys.is_some_and(is_plan) {
        ensure!(
            names_in(folder).is_empty(),
            "`{shown}` is not empty and holds no study; choose another folder"
        );
        return Ok(());
    }
    let listed = Manifest::read(folder).map(|it| it.outputs).unwrap_or_default();
    for entry in listed.iter().filter(|it| it.name.ends_with(STUDY)) {
        let Ok(found) = fs::read(folder.join(&entry.name)) else { continue };
        let is_new = |it: &Planned| {
            format!("{}{STUDY}", it.prefix) == entry.name && it.text.as_bytes() == found
        };
        ensure!(
            sha256(&found) == entry.sha256 || plan.studies.iter().any(is_new),
            "`{}` was edited, and would be replaced: move it away, or run it",
            folder.join(&entry.name).display()
        );
    }
    Ok(())
}

/// Returns what is printed below a figure or table in a paper, and the file for its caption if it gets one.
fn placed(
    place: Notes,
    name: &str,
    caption: Option<&String>,
    note: &Note,
) -> (String, Option<Output>) {
    if place == Notes::Below {
        return (note.whole(), None);
    }
    let text = caption.map_or(note.text.clone(), |it| format!("{it} {}", note.text));
    (note.warning.clone(), Some(caption_file(name, &text)))
}

impl Files {
    pub(super) fn of(plan: &Plan, records: &Records, folder: &Path) -> Self {
        let mut files = Self { warnings: traps::warnings(plan, records), ..Self::default() };
        // Captions state defaults that depend on the format of the trace.
        let copies = inputs::copies_in(folder, &plan.inputs);
        traces::input::with_inputs(&copies, &mut Default::default(), || match &plan.benchmark {
            Some(benchmark) => benchmark::add_files(&mut files, benchmark, &plan.studies, records),
            None => plan.studies.iter().for_each(|study| {
                files.add(&study.with_measured_metrics(records), records, &plan.inputs)
            }),
        });
        files.outputs.extend(plan.code.iter().flat_map(Code::outputs));
        files
    }

    fn add(&mut self, study: &Planned, records: &Records, inputs: &[Input]) {
        let (results, prefix, design) =
            (Results::new(study, records), &study.prefix, &study.design);
        let fixed = |name: &str, bytes| Output::fixed(format!("{prefix}{name}"), bytes);
        let (csv, (summary, differences)) = rayon::join(
            || results.csv(),
            || (results.statistics(None), results.statistics(Some(Compare::Difference))),
        );
        self.outputs.extend([
            fixed(STUDY, study.text.clone().into_bytes()),
            fixed(RESULTS_CSV, csv),
            fixed("summary.csv", summary),
            fixed("differences.csv", differences),
        ]);
        let cautions = cautions::of(&results, inputs);
        let of_study = prefix.strip_suffix('/').map_or(String::new(), |name| format!("{name}: "));
        self.text.extend(cautions.iter().map(|caution| caution.line(&of_study)));
        self.cautions.extend(cautions.iter().filter_map(|caution| caution.as_warning(&of_study)));
        if !self.text.is_empty() && !self.text.ends_with("\n\n") {
            self.text.push('\n');
        }
        let labels = Labels::of(&results);
        let (figures, tables) =
            (self.add_figures(&results, &labels), self.add_tables(&results, &labels));
        for metric in study.study.metrics.iter().filter(|it| !results.has(it)) {
            self.text += &format!("NO VALUES: no finished run has the metric {metric}\n");
        }
        self.views.push(json!({
            "cautions": cautions,
            "notes": study.notes,
            "prefix": prefix,
            "title": study.study.title,
            "about": study.study.about,
            "run": study.study.run,
            "factors": design.factors,
            "configuration_count": design.configurations.len(),
            "seed_count": design.seeds.len(),
            "is_quick": design.is_quick,
            "covers": what_seeds_vary(&distinct((0..study.requests.len()).map(|configuration| study.covers(configuration, None)))),
            "figures": figures,
            "tables": tables,
            "text": study.text,
        }));
    }

    /// Adds the files of the figures, and returns what the page shows of them.
    fn add_figures(&mut self, results: &Results<'_>, labels: &Labels<'_>) -> Vec<Value> {
        let (study, mut views) = (results.study, Vec::new());
        for layout in figure::all(study).expect(CHECKED) {
            let name = format!("{}{}", study.prefix, layout.figure.name);
            let Some(draw::Drawn { chart, note }) = draw::chart(&layout, results, labels) else {
                views.push(json!({ "name": name, "shown": null }));
                continue;
            };
            let (configurations, caption) =
                (&layout.configurations, layout.figure.caption.as_ref());
            let caption = caption.map(|it| caption::filled(it, study, configurations));
            self.text.extend(caption::warning(&name, caption.as_ref()));
            // With `notes: caption`, users put the file after words of their own.
            let is_for_paper = caption.is_some() || study.study.notes.is_none();
            let caption = caption.unwrap_or_else(|| {
                format!("{}.{}", chart.title, caption::common_options(study, configurations))
            });
            let place = study.study.notes.unwrap_or(Notes::Caption);
            let (below, caption_file) =
                placed(place, &name, is_for_paper.then_some(&caption), &note);
            let mut files = vec![chart.svg_file(&name), chart.csv_file(&name)];
            files.extend(chart.pdf_files(&name, &below).into_iter().chain(caption_file));
            let shown = ShownFigure::of_files(&files);
            views.push(json!({ "name": name, "caption": caption, "shown": shown }));
            self.outputs.extend(files);
        }
        views
    }

    /// Does the same for the tables, and adds them to the text.
    fn add_tables(&mut self, results: &Results<'_>, labels: &Labels<'_>) -> Vec<Value> {
        let (study, mut views) = (results.study, Vec::new());
        for layout in table::all(study).expect(CHECKED) {
            let name = format!("{}{}", study.prefix, layout.name);
            let Some((mut table, note)) = layout.table(results, labels) else {
                views.push(json!({ "name": name, "shown": null }));
                continue;
            };
            let configurations = &layout.configurations;
            let caption =
                layout.caption.as_ref().map(|it| caption::filled(it, study, configurations));
            self.text.extend(caption::warning(&name, caption.as_ref()));
            let place = study.study.notes.unwrap_or(Notes::Below);
            let (below, caption_file) = placed(place, &name, caption.as_ref(), &note);
            let caption = caption.unwrap_or_else(|| {
                layout.subject(study, labels) + &caption::common_options(study, configurations)
            });
            let latex = Table { note: below, ..table.clone() }.latex(&name);
            let files: Vec<Output> = [latex].into_iter().chain(caption_file).collect();
            let wide = table.wideness().map(|it| format!(" `{name}.tex` is {it}."));
            if table.rows.len() > ROWS_MAX {
                let all = counted(table.rows.len(), "row");
                table.note += &format!(" These are the first {ROWS_MAX} of {all}.");
                table.rows.truncate(ROWS_MAX);
            }
            table.note.extend(wide);
            self.text += &format!("{name}\n{}\n{}\n\n", table.text(), table.note);
            let names: Vec<&String> = files.iter().map(|it| &it.name).collect();
            views.push(json!({ "name": name, "caption": caption, "shown": table, "files": names }));
            self.outputs.extend(files);
        }
        views
    }

    /// Writes the files with page and manifest. `failures` has the name and the reason of each missing run.
    pub(super) fn write(
        mut self,
        folder: &Path,
        plan: &Plan,
        records: &Records,
        failures: Vec<(String, String)>,
        inputs: &[Input],
        note: &dyn Fn(&str),
    ) -> anyhow::Result<()> {
        let mut outputs = std::mem::take(&mut self.outputs);
        outputs.append(&mut self.timings);
        let traces = plan
            .studies
            .iter()
            .flat_map(Planned::all_requests)
            .map(|it| (&it.trace, &it.trace_sha256));
        let traces: BTreeMap<_, _> = traces.collect();
        let mut manifest = Manifest {
            schema_version: VERSION,
            experiment: "study".to_owned(),
            commit: plan.commit.clone(),
            program: plan.program.clone(),
            written_by: COMMIT.to_owned(),
            plan: plan.sha256(),
            traces: traces.into_iter().map(|(name, hash)| (name.clone(), hash.clone())).collect(),
            inputs: inputs.to_vec(),
            run_count: records.len() + failures.len(),
            failures,
            run_seconds: rounded(records.values().map(|it| it.header().seconds).sum(), 3),
            host: Host::here(),
            written: utc_now(),
            outputs: outputs.iter().map(OutputEntry::from).collect(),
        };
        let provenance = page::provenance(plan, records, &manifest, folder);
        let page = page::content(plan, &self, &manifest).output(&provenance);
        manifest.outputs.push(OutputEntry::from(&page));
        outputs.push(page);
        let earlier = Manifest::read(folder).map(|it| it.outputs).unwrap_or_default();
        check_no_input_is_replaced(folder, &earlier, &outputs)?;
        let put = |name: &str, bytes: Option<&[u8]>| {
            let path = folder.join(name);
            if let Ok(found) = fs::read(&path) {
                if bytes == Some(&found) {
                    return Ok(());
                }
                if let Some(backup) =
                    back_up(&path, &found, earlier.iter().find(|it| it.name == name))?
                {
                    note(&format!(
                        "`{name}` is not as the study wrote it, and is kept as `{backup}`"
                    ));
                }
            }
            anyhow::Ok(bytes.map_or_else(|| remove(&path), |bytes| replace(&path, bytes))?)
        };
        for entry in earlier.iter().filter(|entry| outputs.iter().all(|it| it.name != entry.name)) {
            put(&entry.name, None)?;
        }
        outputs.iter().try_for_each(|it| put(&it.name, Some(&it.bytes)))?;
        Ok(replace(&folder.join(MANIFEST), &json(&manifest))?)
    }
}
