//! The studies that repeat published papers. Their files are in `experiments/papers`.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, ensure};
use serde::Deserialize;

use crate::public_traces::{DataArgs, PUBLIC_TRACES};
use crate::study::{self, Host, Source, Status, StudyArgs};

/// Where a checkout beside the reference material has all values of the Borg paper's curves.
const PUBLISHED: &str = "../shared/reference/borg-published.csv";

/// What follows a list of quantiles that can be replaced by all values of a curve, before `FIGURE, SERIES`.
const MARK: &str = " # published: ";

/// The public trace of the FGD paper, and how its study file names the trace's files.
const OPENB: &str = "alibaba-openb-2023";
const OPENB_FILES: &str = "openb:openb_node_list_gpu_node.csv,openb_pod_list_default.csv";

/// A paper.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Paper {
    /// Large-scale cluster management at Google with Borg (EuroSys 2015), figures 3 to 10.
    Borg,
    /// Omega: flexible, scalable schedulers for large compute clusters (EuroSys 2013), figures 5, 6, 8, 9, 13 and 14.
    Omega,
    /// Beware of Fragmentation (USENIX ATC 2023), figures 7 and 9a, on a trace that `experiments traces` downloads.
    Fgd,
}

macro_rules! studies {
    ($paper:literal: $($name:literal),*) => {
        &[$(($name, include_str!(concat!("../papers/", $paper, "/", $name, ".yaml")))),*]
    };
}

impl Paper {
    fn studies(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Borg => {
                studies!("borg": "figure-3", "figure-4", "figure-5", "figure-6", "figure-7", "figure-8", "figure-9", "figure-10")
            }
            Self::Omega => {
                studies!("omega": "figures-5-6", "figures-8-9", "figure-13", "figure-14")
            }
            Self::Fgd => studies!("fgd": "figures-7-9"),
        }
    }

    const fn heading(self) -> (&'static str, &'static str) {
        match self {
            Self::Borg => (
                "The Borg paper on a public cell",
                "Figures 3 to 10 of Verma and others, “Large-scale cluster management at Google with Borg” (EuroSys 2015), \
                 reproduced on the cell in Google’s 2011 trace. The paper’s curves cover 15 other \
                 cells from 2014, and their values were read from its graphs. The 2011 trace has \
                 only one cell, so each result appears as a single mark next to the paper’s curve. \
                 borg-hybrid is our reconstruction of Borg’s scoring function. Figures 11 to 13 \
                 are not reproduced, because the trace lacks the data that they need: resource \
                 reservations, weeks of usage and kernel scheduling latencies.",
            ),
            Self::Omega => (
                "The Omega paper on its cluster C",
                "Figures 5, 6, 8, 9, 13 and 14 of Schwarzkopf and others, “Omega: flexible, scalable schedulers for large \
                 compute clusters” (EuroSys 2013). Its cluster C is the public trace of 2011, of which the first hours are \
                 replayed here; the paper simulates days, and also two other clusters. Decision times are simulated.",
            ),
            Self::Fgd => (
                "The FGD paper on Alibaba's GPU cluster",
                "Figures 7 and 9a of Weng and others, “Beware of Fragmentation: Scheduling GPU-Sharing Workloads with \
                 Fragmentation Gradient Descent” (USENIX ATC 2023), on the paper’s trace with its default pod list.",
            ),
        }
    }
}

/// A point of a published curve.
#[derive(Debug, Deserialize)]
struct Point {
    figure: String,
    series: String,
    percent: f64,
}

/// Reads the values of each curve, by `FIGURE, SERIES`.
fn curves(path: &Path) -> anyhow::Result<BTreeMap<String, Vec<f64>>> {
    let (file, text) = jobfile::read_text(path).map_err(anyhow::Error::msg)?;
    let mut curves: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for point in
        csv::ReaderBuilder::new().trim(csv::Trim::All).from_reader(text.as_bytes()).deserialize()
    {
        let Point { figure, series, percent } = point.with_context(|| file.clone())?;
        curves.entry(format!("{figure}, {series}")).or_default().push(percent);
    }
    curves.values_mut().for_each(|values| values.sort_by(f64::total_cmp));
    Ok(curves)
}

/// Puts all values of each curve in the place of its least, median and most.
fn with_curves(text: &str, curves: &BTreeMap<String, Vec<f64>>) -> anyhow::Result<String> {
    let line = |line: &str| {
        let Some((before, name)) = line.split_once(MARK) else { return Ok(format!("{line}\n")) };
        let values = curves.get(name).with_context(|| {
            format!("--published has no rows for the figure and series `{name}`")
        })?;
        Ok(format!("{}{values:?}{MARK}{name}\n", before.split('[').next().unwrap_or_default()))
    };
    text.lines().map(line).collect()
}

/// Lets a study read the FGD paper's trace from the data folder.
fn with_openb(text: &str, data: &DataArgs) -> anyhow::Result<String> {
    let trace =
        PUBLIC_TRACES.iter().find(|trace| trace.name == OPENB).expect("the trace is listed");
    let paths = trace.paths_in(&data.folder()?).map_err(anyhow::Error::msg)?;
    // A JSON string is a YAML string too.
    Ok(text.replace(OPENB_FILES, &serde_json::to_string(&format!("openb:{paths}"))?))
}

/// Runs the studies of a paper as one.
pub(crate) fn run(
    paper: Paper,
    published: Option<&Path>,
    data: &DataArgs,
    args: &StudyArgs,
    host: &dyn Host,
) -> anyhow::Result<Status> {
    ensure!(
        paper == Paper::Borg || published.is_none(),
        "--published has curves of the Borg paper"
    );
    let path = published
        .or(Some(Path::new(PUBLISHED)).filter(|path| paper == Paper::Borg && path.exists()));
    if published.is_none() && path.is_some() {
        host.note(&format!(
            "reading the paper's curves from {PUBLISHED}; --published names another file"
        ));
    }
    let curves = path.map(curves).transpose()?;
    let mut sources = Vec::new();
    for (name, text) in paper.studies() {
        let text = match &curves {
            Some(curves) => with_curves(text, curves)?,
            None if paper == Paper::Fgd => with_openb(text, data)?,
            None => (*text).to_owned(),
        };
        sources.push((format!("{name}/"), Source::parse(Some(format!("{name}.yaml")), text)?));
    }
    let (title, about) = paper.heading();
    let coarse = match (paper, curves) {
        (Paper::Borg, None) => {
            " Only the minimum, median and maximum of each published curve are drawn; \
             --published adds the other cells."
        }
        (Paper::Borg | Paper::Omega | Paper::Fgd, _) => "",
    };
    study::run_all(Some((title.to_owned(), format!("{about}{coarse}"))), None, &sources, args, host)
}
