//! Reads the texts of manifests, and makes a cell of their objects.

use std::borrow::Cow;
use std::sync::Arc;

use cell::Cell;
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;

use crate::assemble::assemble;
use crate::dump::{Dump, PROBE};
use crate::fault::row;
use crate::pile::Pile;
use crate::take::Taker;
use crate::tree::Spot;
use crate::yaml;

/// The objects of the files that have been read so far.
#[derive(Debug, Default)]
pub struct Manifests {
    pile: Pile,
}

/// One pod or controller, of which a new replica is added to a cluster.
#[derive(Debug)]
pub struct Probe {
    /// Its file, as the user named it.
    source: String,
    dump: Dump,
}

impl Manifests {
    /// Adds the objects in the text of a file. A file without a text counts like one that is not YAML.
    ///
    /// # Errors
    /// In strict reading, if the file is not YAML or an object is wrong.
    pub fn add(
        &mut self,
        file: &Arc<str>,
        text: Result<Cow<'_, str>, TraceError>,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let pile = &mut self.pile;
        examiner.open(file);
        let documents = text.and_then(|text| parse(file, &text));
        let problem = documents.as_ref().err().cloned();
        let Some(documents) = examiner.skip_if_lenient(documents)? else {
            pile.left_out = pile.left_out.take().or(problem);
            return Ok(());
        };

        if documents.is_empty() {
            let place = Place { file: file.clone(), line: 1 };
            examiner.note(FindingKind::UnreadFile, &place, || {
                format!("{file}: there is no object in it")
            });
        }
        for document in &documents {
            for (line, key) in &document.repeated_keys {
                let place = Place { file: file.clone(), line: *line };
                examiner.note(FindingKind::RepeatedKey, &place, || quoted(key));
            }
            Taker { file, pile, examiner }.take(&document.spot, None)?;
        }
        Ok(())
    }

    /// Builds the cluster: machine i is node i, and the tasks of job j are pods like pod j.
    ///
    /// # Errors
    /// In strict reading, if objects contradict each other.
    pub fn into_cell(self, examiner: &mut Examiner) -> Result<Cell, TraceError> {
        assemble(self.pile, None, examiner)
    }

    /// Builds the cluster with one new replica of `probe` as its last job.
    ///
    /// # Errors
    /// As [`Manifests::into_cell`], and if the cluster does not admit the replica.
    pub fn into_cell_with(self, probe: Probe, examiner: &mut Examiner) -> Result<Cell, TraceError> {
        let cell = assemble(self.pile, Some(probe.dump), examiner)?;
        if cell.jobs.iter().last().is_some_and(|job| job.name.contains(PROBE)) {
            return Ok(cell);
        }
        let problem = "its pod is wrong and was skipped".to_owned();
        Err(TraceError::BadSource { given: probe.source, problem: problem.into() })
    }

    /// Takes the objects for a probe. Errors call their file `source`.
    ///
    /// # Errors
    /// If the objects do not describe exactly one kind of pod.
    pub fn into_probe(self, source: &str, examiner: &mut Examiner) -> Result<Probe, TraceError> {
        let (dump, findings) = self.pile.sorted();
        findings.report(examiner);
        if dump.makers.len() == 1 {
            return Ok(Probe { source: source.to_owned(), dump });
        }
        let problem = format!(
            "it has {} pods and pod templates, but exactly one is needed",
            dump.makers.len()
        );
        Err(TraceError::BadSource { given: source.to_owned(), problem: problem.into() })
    }
}

/// Returns the documents in the text of a file.
///
/// # Errors
/// If the text is not YAML, or has a key twice in one map.
pub fn documents(file: &str, text: &str) -> Result<Vec<Spot>, TraceError> {
    let checked = |document: yaml::Document| match document.repeated_keys.first() {
        Some((line, key)) => Err(row(file, *line, &format!("{} is there twice", quoted(key)))),
        None => Ok(document.spot),
    };
    parse(file, text)?.into_iter().map(checked).collect()
}

fn parse(file: &str, text: &str) -> Result<Vec<yaml::Document>, TraceError> {
    yaml::documents(text).map_err(|error| row(file, error.line, &error.problem))
}
