//! Changes of specs: those that job files would bring, and those that a job went through.

use cell::live::Rejected;
use cell::live::view::{Difference, JobPlan, Plan, Version, Versions};
use cell::spec::JobSpec;

use crate::field::{List, Text, message, part};
use crate::reply::reply;
use crate::wire;

/// Question what applying job files would change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanQuery {
    /// User who would apply the files.
    pub user: String,
    /// Jobs of the files, in the order in which they would be applied.
    pub jobs: Vec<PlannedJob>,
    /// Group whose other jobs are named.
    pub group: Option<String>,
    /// Whether these other jobs would be killed.
    pub prunes: bool,
    /// Whether a scheduling pass looks for room.
    pub places: bool,
}

/// A job of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedJob {
    /// Spec of the job; without a user, the job keeps its owner.
    pub spec: Box<JobSpec>,
    /// Whether the job is an alloc set.
    pub is_alloc_set: bool,
}

reply!(PlanReply, wire::plan_reply::Result { Plan, "plan" }, Plan);
reply!(HistoryReply, wire::history_reply::Result { Versions, "versions" }, Versions);

part!(Rejected = wire::Rejected);
message!(PlanQuery = wire::PlanRequest { user, jobs: List, group, prunes, places });
message!(PlannedJob = wire::op::Submit { spec, is_alloc_set });
message!(Plan = wire::Plan { jobs: List });
message!(
    JobPlan = wire::JobPlan {
        name,
        change,
        uid,
        version,
        changed_by,
        fields: List,
        task_count,
        restart_count,
        at_once_count,
        no_room_count,
        victim_count,
        refused
    }
);
message!(Difference = wire::Difference { field: Text, before, after });
message!(Versions = wire::Versions { versions: List });
message!(Version = wire::Version { version, by, spec; at = at_ms });
