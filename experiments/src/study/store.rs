//! The results of runs, a file each, named by their hashes.
//!
//! A file is renamed into place when it is complete, so any number of processes on any number of machines
//! can share the folder, and `kill -9` loses only the runs under way. Its lines are: JSON with the command
//! and the seconds that it took; the names of the metrics; their values, after `>` if they are lower bounds;
//! a line for each curve; the decisions of a real kube-scheduler; `end`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use fauxmaster::measure::Measured;
use fauxmaster::measure::values::Extent;
use fauxmaster::metered::Coverage;
use serde::{Deserialize, Serialize};
use warnings::Warning;

use super::lab::{Lab, Request};
use super::reads::Reads;
use crate::folder::{DRAFT, replace};
use crate::number::rounded;

const END: &str = "end\n";
const DECISIONS: &str = "decisions: ";

/// What a run says beside its numbers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Header {
    /// The command that repeats it, for people.
    pub command: String,
    pub seconds: f64,
    /// The sentences of the warnings, for people. Code uses [`Header::warnings`].
    #[serde(rename = "warnings")]
    sentences: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warning_codes: Vec<serde_json::Value>,
    /// CPU time for a placement, after a search for the fewest machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decision_s: Option<f64>,
    /// The time and the work of a replay in which idle machines cost money or energy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extent: Option<Extent>,
    #[serde(default, skip_serializing_if = "Reads::is_empty")]
    pub reads: Reads,
}

impl Header {
    /// Returns the warnings of the run, whichever version has stored them.
    pub(super) fn warnings(&self) -> Vec<Warning> {
        warnings::stored::restore(&self.sentences, &self.warning_codes)
    }
}

/// The file of a run.
#[derive(Clone, Debug)]
pub(crate) struct Record(String);

impl Record {
    /// Does a run.
    pub(super) fn of(lab: &Lab<'_>, request: &Request, seed: u64) -> anyhow::Result<Self> {
        Self::again(lab, request, seed, None)
    }

    /// Does the same, with the decisions of an earlier run if that cannot be repeated.
    pub(super) fn again(
        lab: &Lab<'_>,
        request: &Request,
        seed: u64,
        earlier: Option<&Self>,
    ) -> anyhow::Result<Self> {
        let recorded = earlier.and_then(Self::decisions);
        let began = Instant::now();
        let reads = Mutex::default();
        let Measured {
            numbers,
            curves,
            warnings,
            warning_codes,
            decisions,
            decision_s,
            coverage,
            extent,
            ..
        } = lab.reading(|| lab.run(request, seed, recorded, &reads))?;
        let reads = reads.into_inner().unwrap_or_else(PoisonError::into_inner);
        let seconds = rounded(began.elapsed().as_secs_f64(), 6);
        let command = format!(
            "fauxmaster {} {} --seed={seed}",
            request.run.name(),
            request.arguments.join(" ")
        );
        let header = serde_json::to_string(&Header {
            command,
            seconds,
            sentences: warnings,
            warning_codes: warning_codes
                .iter()
                .map(serde_json::to_value)
                .collect::<Result<_, _>>()?,
            decision_s,
            coverage,
            extent,
            reads,
        })?;
        let names: Vec<&str> = numbers.iter().map(|it| it.name.as_str()).collect();
        let values = numbers
            .iter()
            .map(|it| format!("{}{}", if it.is_lower_bound { ">" } else { "" }, it.value));
        let mut text =
            format!("{header}\n{}\n{}\n", names.join(" "), values.collect::<Vec<_>>().join(" "));
        for curve in curves {
            text += &curve.name;
            curve.points.iter().try_for_each(|(x, y)| write!(text, " {x} {y}"))?;
            text.push('\n');
        }
        text.extend(decisions.map(|it| format!("{DECISIONS}{it}\n")));
        Ok(Self(text + END))
    }

    pub(crate) fn line(&self, index: usize) -> &str {
        self.0.split('\n').nth(index).unwrap_or_default()
    }

    /// Returns the decisions of a real kube-scheduler.
    pub(super) fn decisions(&self) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(DECISIONS))
    }

    /// Returns a hash of the file, which changes whenever the run is repeated.
    pub(super) fn sha256(&self) -> String {
        crate::output::sha256(self.0.as_bytes())
    }

    pub(super) fn header(&self) -> Header {
        serde_json::from_str(self.line(0)).unwrap_or_default()
    }

    /// Returns the names of the metrics, with spaces between. Most runs of a study have the same.
    pub(super) fn names(&self) -> &str {
        self.line(1)
    }

    /// Returns each value as text, and whether it is a lower bound.
    pub(super) fn values(&self) -> impl Iterator<Item = (&str, bool)> {
        self.line(2).split(' ').map(|it| it.strip_prefix('>').map_or((it, false), |it| (it, true)))
    }

    /// Whether another run has the same numbers and curves.
    pub(super) fn has_results_of(&self, other: &Self) -> bool {
        self.0.lines().skip(1).eq(other.0.lines().skip(1))
    }

    /// Returns the value of a metric.
    pub(super) fn number(&self, name: &str) -> Option<f64> {
        self.names().split(' ').zip(self.values()).find(|it| it.0 == name)?.1.0.parse().ok()
    }

    /// Returns the same without the metrics of other keys.
    pub(super) fn only(&self, is_kept: impl Fn(&str) -> bool) -> Self {
        let both = self.names().split(' ').zip(self.line(2).split(' '));
        let (names, values): (Vec<_>, Vec<_>) = both.filter(|it| is_kept(key_of(it.0))).unzip();
        let rest = self.0.splitn(4, '\n').nth(3).unwrap_or_default();
        Self(format!("{}\n{}\n{}\n{rest}", self.line(0), names.join(" "), values.join(" ")))
    }

    pub(super) fn curve(&self, name: &str) -> Option<Vec<(f64, f64)>> {
        let line = self
            .0
            .split('\n')
            .skip(3)
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
        let numbers: Vec<f64> = line.split(' ').map(|it| it.parse().ok()).collect::<Option<_>>()?;
        Some(numbers.as_chunks::<2>().0.iter().map(|pair| (pair[0], pair[1])).collect())
    }
}

/// The folder of a study.
#[derive(Clone, Debug)]
pub(super) struct Store {
    pub folder: PathBuf,
}

impl Store {
    fn runs(&self) -> PathBuf {
        self.folder.join("runs")
    }

    /// Returns a path among the files that are needed only while other processes do runs.
    pub(super) fn work(&self, name: &str) -> PathBuf {
        self.folder.join("work").join(name)
    }

    /// Lists the runs that have a file. Listing a folder also makes NFS look at it again.
    pub(super) fn ids(&self) -> BTreeSet<String> {
        names_in(&self.runs())
    }

    /// Returns a run, unless its file is missing or was cut short by a crash of the machine.
    pub(super) fn read(&self, id: &str) -> Option<Record> {
        fs::read_to_string(self.runs().join(id)).ok().filter(|text| text.ends_with(END)).map(Record)
    }

    pub(super) fn write(&self, id: &str, record: &Record) -> anyhow::Result<()> {
        Ok(replace(&self.runs().join(id), record.0.as_bytes())?)
    }

    /// Removes an outdated run, so that whoever does the study's runs finds it missing.
    pub(super) fn remove(&self, id: &str) -> anyhow::Result<()> {
        crate::folder::remove(&self.runs().join(id))?;
        self.forget(id)
    }

    /// Returns why a run failed in another process.
    pub(super) fn failure(&self, id: &str) -> Option<String> {
        fs::read_to_string(self.work("failed").join(id)).ok()
    }

    pub(super) fn failed_ids(&self) -> BTreeSet<String> {
        names_in(&self.work("failed"))
    }

    pub(super) fn fail(&self, id: &str, why: &str) -> anyhow::Result<()> {
        Ok(replace(&self.work("failed").join(id), why.as_bytes())?)
    }

    /// Returns how often a run was begun on Slurm.
    pub(super) fn attempts(&self, id: &str) -> u32 {
        fs::read_to_string(self.work("attempts").join(id))
            .map_or(0, |text| text.parse().unwrap_or(0))
    }

    pub(super) fn count_attempt(&self, id: &str) -> anyhow::Result<()> {
        Ok(replace(
            &self.work("attempts").join(id),
            (self.attempts(id) + 1).to_string().as_bytes(),
        )?)
    }

    /// Forgets what went wrong with a run.
    pub(super) fn forget(&self, id: &str) -> anyhow::Result<()> {
        let all = [self.work("attempts"), self.work("failed")];
        Ok(all.iter().try_for_each(|folder| crate::folder::remove(&folder.join(id)))?)
    }
}

/// Returns the key in the name of a metric. Classes by width came later than their metrics, and count as one key.
pub(super) fn key_of(name: &str) -> &str {
    if name.contains(".width-") { "width" } else { name.split('.').next().unwrap_or(name) }
}

/// Lists a folder without temporary files; nothing if it is missing.
pub(super) fn names_in(folder: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .map(|it| it.file_name().to_string_lossy().into_owned())
        .filter(|it| !it.starts_with(DRAFT))
        .collect()
}
