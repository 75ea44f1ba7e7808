//! Finished report of the GPU experiment, read back for the page of a comparison.
//!
//! In: the report's folder. Out: a [`GpuReport`]. Every file that is read has to have the hash in
//! the report's manifest.

use std::path::{Path, PathBuf, absolute};

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};

use super::GpuFlags;
use super::results::{GPU_RESULTS_VERSION, Method, Point, Row};
use crate::manifest::{Experiment, Manifest, experiment};
use crate::output::{PAGE, RESULTS_JSON, sha256};
use crate::plot::arrivals::Measure;
use crate::trace_facts::short_source;

/// Parts of a GPU report that the page of a comparison shows.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct GpuReport {
    /// Source of the trace, without folders.
    pub trace: String,
    /// Numbers that define the experiment.
    pub method: Method,
    /// Results by policy, in the order of the report.
    pub rows: Vec<GpuReportRow>,
    /// Figures of the report.
    pub figures: Vec<GpuReportFigure>,
    /// Link to the report's page, from the folder of the comparison.
    pub page: String,
    /// Folder of the report, as the user named it.
    pub folder: PathBuf,
}

/// Results of a policy.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct GpuReportRow {
    /// Name of the policy.
    pub policy: String,
    /// State once tasks have asked for 100 % of the GPUs.
    pub full: Point,
}

/// Figure of the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GpuReportFigure {
    /// Link to the figure's file, from the folder of the comparison.
    pub file: String,
    /// Content of the file.
    pub svg: String,
    /// Caption of the figure.
    pub caption: &'static str,
}

/// Parts of `results.json` that are read back.
#[derive(Debug, Deserialize)]
struct Results {
    schema_version: u32,
    method: Method,
    rows: Vec<Row>,
}

impl GpuReport {
    /// Reads the report in `folder`, for a page in the folder `from`.
    ///
    /// # Errors
    /// If there is no report, if the report is of another experiment or version, or if a file does
    /// not have the hash in the manifest.
    pub fn read(folder: &Path, from: &Path) -> anyhow::Result<Self> {
        if experiment(folder)? != Experiment::Gpu {
            bail!("`{}` is not a report of the GPU experiment", folder.display());
        }
        let manifest: Manifest<GpuFlags> = Manifest::read(folder)?;
        let file = |name: &str| -> anyhow::Result<String> {
            let path = folder.join(name);
            let text = read(&path)?;
            let entry = manifest.outputs.iter().find(|output| output.name == name);
            if entry.is_none_or(|entry| entry.sha256 != sha256(text.as_bytes())) {
                bail!("`{}` was changed: its manifest has another hash", path.display());
            }
            Ok(text)
        };
        let results: Results = serde_json::from_str(&file(RESULTS_JSON)?)
            .with_context(|| format!("`{}`", folder.join(RESULTS_JSON).display()))?;
        if results.schema_version != GPU_RESULTS_VERSION {
            bail!(
                "`{}` has schema version {}; this program reads only version {GPU_RESULTS_VERSION}",
                folder.join(RESULTS_JSON).display(),
                results.schema_version
            );
        }
        let path_there = relative_path(folder, from)?;
        let figure = |measure: Measure| -> anyhow::Result<GpuReportFigure> {
            let name = measure.file_name();
            let (svg, file) = (file(&name)?, path_there.join(&name).to_string_lossy().into_owned());
            Ok(GpuReportFigure { file, svg, caption: measure.caption() })
        };
        Ok(Self {
            trace: short_source(&manifest.trace.source),
            figures: Measure::ALL.into_iter().map(figure).collect::<anyhow::Result<_>>()?,
            rows: results
                .rows
                .into_iter()
                .map(|row| GpuReportRow { full: row.at(100).clone(), policy: row.policy })
                .collect(),
            method: results.method,
            page: path_there.join(PAGE).to_string_lossy().into_owned(),
            folder: folder.to_owned(),
        })
    }
}

fn read(path: &Path) -> anyhow::Result<String> {
    user_files::read_to_string(path).with_context(|| format!("cannot read `{}`", path.display()))
}

/// Returns the path from the folder `from` to the folder `to`, for a link.
fn relative_path(to: &Path, from: &Path) -> anyhow::Result<PathBuf> {
    let (to, from) = (absolute(to)?, absolute(from)?);
    Ok(pathdiff::diff_paths(&to, &from).unwrap_or(to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_leads_from_page_to_page() {
        for (to, from, way_to) in [
            ("out/gpu", "out/report", "../gpu"),
            ("out/report/gpu", "out/report", "gpu"),
            ("./out/gpu/", "out/report", "../gpu"),
            ("/a/b", "/c", "../a/b"),
        ] {
            assert_eq!(
                relative_path(Path::new(to), Path::new(from)).unwrap(),
                Path::new(way_to),
                "{to}"
            );
        }
    }
}
