//! Why a job has its number of tasks, and its limits.

use serde::Serialize;

use crate::live::Timestamp;
use crate::spec::JobSpec;

/// The autoscaler's last decisions about a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WhyScale {
    /// Time of the last decision; `None`: this leader has made none yet.
    pub at: Option<Timestamp>,
    /// Number of tasks that the job has now.
    pub count: u32,
    /// Measurements, each with what it asks for.
    pub measures: Vec<Measure>,
    /// Decisions, each with the rule that held.
    pub decisions: Vec<String>,
}

/// A measurement of a job's tasks, in words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Measure {
    /// Field of the spec, such as `scale.cpu`.
    pub field: String,
    /// Value that the tasks should have, or the rule for a limit.
    pub target: String,
    /// Value that they had; `None`: no task was measured.
    pub measured: Option<String>,
    /// Number of tasks or limit that follows from it.
    pub proposed: Option<String>,
}

/// Returns the fields of a spec that the autoscaler sets.
pub(super) fn autoscaled(spec: &JobSpec) -> Vec<String> {
    let (cpu, ram) = spec.moving_limits();
    let fields = [("count", spec.scaled().is_some()), ("limit.cpu", cpu), ("limit.ram", ram)];
    fields.into_iter().filter(|(_, is_set)| *is_set).map(|(field, _)| field.to_owned()).collect()
}
