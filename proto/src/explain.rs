//! Explanations: why a task is where it is or is pending, how many more tasks would fit, and why a job
//! was scaled.

use cell::live::ExtendedStatus;
use cell::live::view::{Fits, Measure, NextPass, Queue, QueuedJob, Reason, Why, WhyScale};
use cell::spec::JobSpec;

use crate::field::{List, Names, Text, message};
use crate::parts::{read_json, write_json};
use crate::reply::reply;
use crate::status::Consistency;
use crate::{WireError, wire};

/// Question why a task is where it is, or why it is pending.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WhyQuery {
    /// Name of the task, `JOB/INDEX`.
    pub task: String,
    /// Required consistency of the answer.
    pub consistency: Consistency,
}

/// Question how many more tasks of a job would fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FitsQuery {
    /// Spec of the job.
    pub spec: Box<JobSpec>,
    /// Whether the job is an alloc set.
    pub is_alloc_set: bool,
    /// Required consistency of the answer.
    pub consistency: Consistency,
}

/// Question about one job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobQuery {
    /// Name of the job.
    pub job: String,
    /// Required consistency of the answer.
    pub consistency: Consistency,
}

/// Question about the batch queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueQuery {
    /// Whether the jobs are wanted beside the settings.
    pub with_jobs: bool,
    /// Required consistency of the answer.
    pub consistency: Consistency,
}

/// Question about the settings and counts that the status of the cell has no field for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtendedQuery {
    /// Required consistency of the answer.
    pub consistency: Consistency,
}

message!(ExtendedQuery = wire::ExtendedRequest { consistency });

impl TryFrom<ExtendedStatus> for wire::Extended {
    type Error = WireError;

    fn try_from(own: ExtendedStatus) -> Result<Self, WireError> {
        Ok(Self { json: write_json("json", &own)? })
    }
}

impl TryFrom<wire::Extended> for ExtendedStatus {
    type Error = WireError;

    fn try_from(message: wire::Extended) -> Result<Self, WireError> {
        read_json("json", message.json)
    }
}

reply!(ExtendedReply, wire::extended_reply::Result { Extended, "extended" }, ExtendedStatus);
reply!(QueueReply, wire::queue_reply::Result { Queue, "queue" }, Queue);
reply!(WhyScaleReply, wire::why_scale_reply::Result { WhyScale, "why_scale" }, WhyScale);
reply!(WhyReply, wire::why_reply::Result { Why, "why" }, Why);
reply!(FitsReply, wire::fits_reply::Result { Fits, "fits" }, Fits);

message!(WhyQuery = wire::WhyRequest { task, consistency });

message!(FitsQuery = wire::FitsRequest { spec, is_alloc_set, consistency });

message!(
    Why = wire::Why {
        task,
        phase,
        text: Text,
        host_count,
        feasible_count,
        ruled_out: List,
        changes: List,
        index,
        machine,
        notes: Text,
        next_pass,
        kubernetes: Text,
    }
);
message!(Reason = wire::Reason { text: Text, host_count });

message!(NextPass = wire::NextPass { machine, victims: Names });

message!(
    Fits = wire::Fits {
        present_count,
        count,
        free_count,
        victim_count,
        is_at_least,
        stopped_by: List,
        index,
    }
);

message!(JobQuery = wire::JobRequest { job, consistency });
message!(WhyScale = wire::WhyScale { count, measures: List, decisions: Text; at = at_ms });
message!(Measure = wire::Measure { field, target: Text, measured: Text, proposed: Text });

message!(QueueQuery = wire::QueueRequest { with_jobs, consistency });
message!(Queue = wire::Queue { settings, jobs: List, row_count, index });
message!(QueuedJob = wire::QueuedJob {
    job, user, priority, partition: Text, task_count, reason, reserved: Names; expected_start = expected_start_ms
});
