//! The page of a study or a benchmark. The words are in `templates/study.html` and `templates/benchmark.html`.

use std::path::Path;

use fauxmaster::metrics::distinct;
use serde_json::json;

use super::benchmark;
use super::code::Code;
use super::inputs::{self, Input};
use super::plan::Plan;
use super::report::{Files, Manifest};
use super::results::Records;
use crate::chart::HAS_PDF;
use crate::number::{counted, decimal};
use crate::report::{Fact, MissingRun, Page, Provenance, ShownInput, ShownTrace};
use crate::shell::quoted;

const TEMPLATE: &str = include_str!("../../templates/study.html");

/// Returns what the page shows of the results of a plan.
pub(super) fn content(plan: &Plan, files: &Files, manifest: &Manifest) -> Page {
    let template = if plan.benchmark.is_some() { benchmark::TEMPLATE } else { TEMPLATE };
    let values = json!({
        "heading": plan.heading,
        "studies": files.views,
        "notes": distinct(plan.studies.iter().flat_map(|study| &study.notes)),
        "run_count": manifest.run_count,
        "explanations": files.explanations,
        "has_pdf": HAS_PDF,
    });
    let mut page = Page::new(template, &values);
    page.warnings.clone_from(&files.warnings);
    for (name, reason) in manifest.failures.iter().cloned() {
        page.missing_runs.push(MissingRun { name, reason });
    }
    page
}

/// Returns what the page says about repeating the runs of a plan.
pub(super) fn provenance<'a>(
    plan: &Plan,
    records: &Records,
    manifest: &'a Manifest,
    folder: &Path,
) -> Provenance<'a> {
    let mut runs =
        format!("{} s in total; written {}", decimal(manifest.run_seconds, 1), manifest.written);
    // The page of a study has the number of runs above its title.
    if plan.benchmark.is_some() {
        runs = format!("{}, {runs}", counted(manifest.run_count, "run"));
    }
    let traces = manifest.traces.iter().map(|(source, sha256)| ShownTrace { source, sha256 });
    let inputs = manifest.inputs.iter().map(|Input { path, sha256, copy, .. }| ShownInput {
        path,
        sha256,
        is_stored: copy.is_some(),
    });
    let is_python = plan.own_policies.is_some();
    Provenance {
        folder: quoted(&folder.to_string_lossy()),
        python_command: is_python.then(|| "fauxmaster.verify(FOLDER)    # in Python".to_owned()),
        stored: inputs::contents(plan, &manifest.inputs, records, "--with-inputs"),
        code_files: plan.code.iter().flat_map(Code::outputs).map(|file| file.name).collect(),
        traces: traces.collect(),
        inputs: inputs.collect(),
        commit: &manifest.commit,
        program: Some(&manifest.program),
        facts: vec![Fact { term: "Runs", text: runs }],
    }
}
