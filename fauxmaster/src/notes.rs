//! Notes on a trace for stderr: one line for each kind of oddity that its reader found.
//!
//! Oddities that do not concern the policies in use are left out. A bundled trace has no notes: its
//! README describes what is odd about it.

use cell::Cell;
use scheduler::Policy;
use scheduler::kube::Release;
use serde::Serialize;
use serde_json::{Map, Value};
use traces::{Doctor, Finding, FindingKind, Trace};
use warnings::{Note, Spelling, Warning};

use crate::kube;
use crate::pack::Start;
use terminal::complain;

/// Returns the notes that concern a packing by these policies from this start; without policies,
/// all notes.
#[must_use]
pub fn notes(trace: &Trace, policies: &[&Policy], start: Start) -> Vec<String> {
    lines(trace, policies, start, Spelling::CommandLine)
}

/// Returns all notes in the words of a front end.
#[must_use]
pub fn spelled(trace: &Trace, spelling: Spelling) -> Vec<String> {
    lines(trace, &[], Start::Empty, spelling)
}

fn lines(trace: &Trace, policies: &[&Policy], start: Start, spelling: Spelling) -> Vec<String> {
    if traces::is_bundled(&trace.source) {
        return Vec::new();
    }
    let has_borg_policy =
        policies.is_empty() || policies.iter().any(|policy| !policy.abilities().reads_pods);
    let ignores_soft_rules =
        policies.is_empty() || policies.iter().any(|policy| !policy.abilities().honours_soft_rules);
    let doctor = trace.doctor.clone().only(|&Finding { kind, .. }| {
        // A packing from the recorded state places waiting tasks too.
        (kind != FindingKind::WaitingTask || start != Start::Recorded)
            && (kind != FindingKind::UnseenRule || ignores_soft_rules && has_borg_policy)
    });
    let mut lines = spelled_lines(&doctor, spelling);
    let mut hints: Vec<Warning> =
        policies.iter().filter_map(|policy| other_release(trace, policy)).collect();
    if hints.is_empty() {
        hints.extend(newer_release(&trace.cell));
    }
    lines.extend(hints.iter().map(|hint| hint.text(spelling)));
    lines
}

/// Returns the lines of a doctor, without the routine notes. A data frame of Python has no file that its user knows of, so its
/// lines name no path.
#[must_use]
pub fn spelled_lines(doctor: &Doctor, spelling: Spelling) -> Vec<String> {
    let line = |finding: &Finding| {
        let (line, file) = (doctor.line(finding, spelling), &finding.example.file);
        if is_data_frame(file) { line.replace(file, "data frame") } else { line }
    };
    doctor.findings.iter().filter(|finding| !finding.is_routine()).map(line).collect()
}

/// Whether the Python package has written a file, to its temporary folder or to that of a study.
fn is_data_frame(file: &str) -> bool {
    file.rsplit_once("data-frames/table-").is_some_and(|(_, name)| name.ends_with(".parquet"))
}

/// Says so if a policy, or every model, is of another version of Kubernetes than the cluster has.
pub(crate) fn version_hint(trace: &Trace, policy: &Policy) -> Option<Warning> {
    other_release(trace, policy).or_else(|| newer_release(&trace.cell))
}

/// Says so if a cluster is newer than the newest model. That concerns all policies, because they obey the model's filters.
pub(crate) fn newer_release(cell: &Cell) -> Option<Warning> {
    let (own, newest) = (kube::release_of(cell)?, Release::default());
    (own.minor() > newest.minor()).then(|| Warning::NewerKubernetesRelease {
        cluster: own.to_string(),
        modelled: newest.to_string(),
    })
}

fn other_release(trace: &Trace, policy: &Policy) -> Option<Warning> {
    let (own, modelled, name) = (kube::release_of(&trace.cell)?, policy.release()?, policy.name());
    let fitting_policy = match name.split_once(':') {
        _ if own.minor() == modelled.minor() || kube::real::is_named(name) => return None,
        _ if !own.is_modelled() && own.minor() != 20 => None,
        Some((_, file)) if own.is_modelled() => Some(format!("kube-{own}:{file}")),
        _ => Some(format!("kube-{own}")),
    };
    Some(Warning::OtherKubernetesRelease {
        policy: name.to_owned(),
        modelled: modelled.to_string(),
        cluster: own.to_string(),
        fitting_policy,
    })
}

/// A note of the reader as values.
#[derive(Debug, Serialize)]
pub(crate) struct NoteCode<'a> {
    code: String,
    count: u64,
    /// The place of the first occurrence.
    file: &'a str,
    line: u64,
    #[serde(flatten)]
    values: Map<String, Value>,
}

impl<'a> NoteCode<'a> {
    pub(crate) fn all_of(doctor: &'a Doctor) -> Vec<Self> {
        let of = |finding: &'a Finding| Self {
            code: finding.code(),
            count: finding.count,
            file: &finding.example.file,
            line: finding.example.line,
            values: finding.note().map(Note::values).unwrap_or_default(),
        };
        doctor.findings.iter().map(of).collect()
    }
}

/// Prints the notes to stderr, under the name `program`.
pub fn tell(program: &str, trace: &Trace, policies: &[&Policy], start: Start) {
    for line in notes(trace, policies, start) {
        complain(program, &anyhow::Error::msg(line));
    }
}
