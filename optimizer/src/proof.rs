//! Lower bounds for the trials of a compaction: the verified certificates of all methods, and the
//! best one for each trial.

use std::path::Path;
use std::time::Instant;

use anyhow::Context;
use cell::TaskId;
use fauxmaster::{CompactOptions, Compaction};
use scheduler::{Accounting, Slot};
use serde::{Deserialize, Serialize};

use crate::bound::{BoundError, Effort, configuration, has_few_fillings, transport, volume};
use crate::certificate::{Certificate, Verified, verify};
use crate::fillings::Column;
use crate::model::{Detail, Model};

const VERSION: u32 = 2;

/// Groups a compaction's workload into shapes. Also returns whether each of its tasks may stay
/// pending, in the order of the tasks.
#[must_use]
pub fn model_of(compaction: &Compaction<'_>, options: &CompactOptions) -> (Model, Vec<bool>) {
    model_with(compaction, options.accounting, Detail::under(&options.policy))
}

pub(crate) fn model_with(
    compaction: &Compaction<'_>,
    accounting: Accounting,
    detail: Detail,
) -> (Model, Vec<bool>) {
    let may_wait = may_wait(compaction);
    let by_task: std::collections::BTreeMap<TaskId, bool> =
        compaction.tasks().iter().copied().zip(may_wait.iter().copied()).collect();
    let model = Model::of(
        compaction.cell(),
        compaction.tasks(),
        accounting,
        compaction.pending_allowed() as u64,
        &|task| by_task[&task],
        detail,
    );
    (model, may_wait)
}

/// Returns whether each of the compaction's tasks may stay pending, in the order of the tasks.
fn may_wait(compaction: &Compaction<'_>) -> Vec<bool> {
    let Some(picky) = compaction.picky() else {
        return compaction.tasks().iter().map(|&task| compaction.may_stay(&[task])).collect();
    };
    let all: std::collections::BTreeMap<TaskId, bool> =
        compaction.cell().tasks().map(|(id, _, _)| id).zip(picky.iter().copied()).collect();
    compaction.tasks().iter().map(|task| all[task]).collect()
}

/// Verified certificates of several methods.
#[derive(Clone, Debug, Default)]
pub struct Proofs {
    /// The certificates.
    pub all: Vec<Proof>,
    /// Error messages of solvers that failed and of certificates that were wrong.
    pub failures: Vec<String>,
    /// The fillings of the configuration bound.
    pub(crate) columns: Vec<Column>,
}

/// A verified certificate.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The certificate.
    pub certificate: Certificate,
    /// Verified prices and values, from which bounds are computed.
    pub verified: Verified,
    /// Wall time of the search that found the certificate.
    pub seconds: f64,
}

impl Proofs {
    /// Searches for a certificate by every method, for machines in the cell's mix; leaves out the
    /// configuration bound if `effort` is too little for it. A certificate that does not pass the
    /// verifier is dropped and reported in `failures`.
    #[must_use]
    pub fn search(model: &Model, effort: Effort) -> Self {
        let mut proofs = Self::default();
        proofs.add(model, |_| Ok(volume(model)));
        proofs.add(model, |mix| Ok(vec![transport(model, mix)?]));
        proofs.add_configuration(model, effort);
        proofs
    }

    /// Adds the configuration bound, if there is a transport bound to start from and the effort allows it.
    pub(crate) fn add_configuration(&mut self, model: &Model, effort: Effort) {
        let is_wanted = effort.rounds > 0 && (!effort.is_cheap || has_few_fillings(model));
        let Some(start) = self.prices().filter(|it| is_wanted && it.method == "transport").cloned()
        else {
            return;
        };
        let mut columns = Vec::new();
        self.add(model, |mix| {
            let certificate;
            (certificate, columns) = configuration(model, mix, &start, effort)?;
            Ok(vec![certificate])
        });
        self.columns = columns;
    }

    /// Runs a method on the cell's mix of machines, and keeps the certificates that pass the verifier.
    fn add(
        &mut self,
        model: &Model,
        method: impl FnOnce(&[u64]) -> Result<Vec<Certificate>, BoundError>,
    ) {
        let (began, mix) = (
            Instant::now(),
            model.machines.iter().map(|machine| machine.count).collect::<Vec<_>>(),
        );
        let found = method(&mix).map_err(|error| self.failures.push(error.to_string()));
        let seconds = began.elapsed().as_secs_f64();
        for certificate in found.unwrap_or_default() {
            match verify(model, &certificate) {
                Ok(verified) => self.all.push(Proof { certificate, verified, seconds }),
                Err(flaw) => {
                    self.failures.push(format!("{} bound dropped: {flaw}", certificate.method))
                }
            }
        }
    }

    /// Returns the certificate whose prices balance the resources best, among those whose
    /// multipliers cover every price: that of the transport bound, or of a volume bound if the
    /// solver failed.
    #[must_use]
    pub fn prices(&self) -> Option<&Certificate> {
        let covers = |proof: &&Proof| {
            proof
                .certificate
                .machines
                .iter()
                .all(|machine| machine.knapsack.is_none() && machine.enumeration.is_none())
        };
        self.all.iter().rfind(covers).map(|proof| &proof.certificate)
    }

    /// Returns the proof that needs the most machines in this order, the first among equals, and
    /// how many machines it needs. `None` as the number means more than there are.
    #[must_use]
    pub fn best(&self, model: &Model, order: &[Slot]) -> Option<(&Proof, Option<usize>)> {
        let needed = |proof: &Proof| {
            proof.verified.machines_needed(order.iter().map(|&slot| model.machine_shape(slot)))
        };
        let rank = |needed: Option<usize>| needed.unwrap_or(usize::MAX);
        let mut best: Option<(&Proof, Option<usize>)> = None;
        for proof in &self.all {
            let needed = needed(proof);
            if best.is_none_or(|(_, most)| rank(needed) > rank(most)) {
                best = Some((proof, needed));
            }
        }
        best
    }

    /// Writes the certificates to a file, see [`save`].
    pub fn save(&self, detail: Detail, path: &Path) -> anyhow::Result<()> {
        let all: Vec<Certificate> = self.all.iter().map(|of| of.certificate.clone()).collect();
        save(&all, detail, path)
    }
}

/// Writes certificates as JSON to a temporary file, which then replaces `path`.
///
/// # Errors
/// If the file cannot be written.
pub fn save(certificates: &[Certificate], detail: Detail, path: &Path) -> anyhow::Result<()> {
    let file = CertificateFile {
        version: VERSION,
        has_rules: detail == Detail::Rules,
        certificates: certificates.to_vec(),
    };
    write_file(path, &serde_json::to_vec(&file)?)
}

/// Writes a file as a whole, and creates its folder if that is missing.
pub(crate) fn write_file(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let write = || {
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        user_files::OutputFile::create_private(path)?.finish_with(bytes)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// A file of certificates.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CertificateFile {
    /// Version of the format. Version 2 adds `has_rules` and enumerations.
    pub version: u32,
    /// Whether the shapes are those of [`Detail::Rules`].
    #[serde(default)]
    pub has_rules: bool,
    /// The certificates, all of one workload.
    pub certificates: Vec<Certificate>,
}

impl CertificateFile {
    /// Reads a file of certificates.
    ///
    /// # Errors
    /// If the file cannot be read or has another version.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let failed = || format!("cannot read {}", path.display());
        let text = user_files::read_to_string(path).with_context(failed)?;
        let file: Self = serde_json::from_str(&text).with_context(failed)?;
        anyhow::ensure!(
            (1..=VERSION).contains(&file.version),
            "{}: unsupported version {}; expected version 1 or {VERSION}",
            path.display(),
            file.version
        );
        Ok(file)
    }
}
