//! Questions about a cell, and their answers.

use cell::borglet::Usage;
use cell::live::view::extended::ExtendedAnswer;
use cell::live::view::{
    Answer, CellStatus, Filter, JobStatus, MachineStatus, OptimizerStatus, Page, Paging,
    PhaseCounts, PhaseKind, PlanningStatus, Question, QuotaStatus, Rollout, Room, TaskStatus,
};
use cell::live::{Health, JobEnd, Timestamp};

use crate::error::{Inside, WireError, required};
use crate::field::{Field, FirstPorts, Names, Not, Text, message, part, same_fields};
use crate::limits::{PAGE_COUNT_MAX, cut, list, name, name_if};
use crate::parts::{Coded, coded, decode, read_job, write_job};
use crate::reply::reply;
use crate::wire;

/// Required consistency of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// The answer includes every change that was acknowledged before the question.
    Linearizable,
    /// The answer is as recent as the replica that was asked.
    Stale,
}

coded!(Consistency = wire::Consistency { Linearizable = Linearizable, Stale = Stale });

/// Question about a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusQuery {
    /// Required consistency of the answer.
    pub consistency: Consistency,
    /// Question to answer.
    pub question: Question,
}

/// Answer to a question about a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Index of the log at which the cell was read.
    pub index: u64,
    /// Answer to the question.
    pub answer: Answer,
    /// Additions to the answer's items. A master before version 0.5 sends none.
    pub extended: ExtendedAnswer,
}

reply!(StatusReply, wire::status_reply::Result { Status, "status" }, Status);

impl TryFrom<StatusQuery> for wire::StatusRequest {
    type Error = WireError;

    fn try_from(own: StatusQuery) -> Result<Self, WireError> {
        use wire::status_request::{Cell, Job, What};
        let list = |field: &str, filter, paging| write_list(filter, paging).inside(field);
        let what = match own.question {
            Question::Jobs(filter, paging) => What::Jobs(list("jobs", filter, paging)?),
            Question::Job(job) => What::Job(Job { name: name("job.name", job)? }),
            Question::Tasks(filter, paging) => What::Tasks(list("tasks", filter, paging)?),
            Question::Machines(filter, paging) => What::Machines(list("machines", filter, paging)?),
            Question::Quotas(filter, paging) => What::Quota(list("quota", filter, paging)?),
            Question::Cell => What::Cell(Cell {}),
            Question::Spec(job) => What::Spec(Job { name: name("spec.name", job)? }),
        };
        Ok(Self { consistency: own.consistency.code(), what: Some(what) })
    }
}

impl TryFrom<wire::StatusRequest> for StatusQuery {
    type Error = WireError;

    fn try_from(message: wire::StatusRequest) -> Result<Self, WireError> {
        use wire::status_request::What;
        let consistency = decode("consistency", message.consistency)?;
        let list = |field: &str, list| read_list(list).inside(field);
        let question = match required("what", message.what)? {
            What::Jobs(it) => {
                list("jobs", it).map(|(filter, paging)| Question::Jobs(filter, paging))?
            }
            What::Job(it) => Question::Job(name("job.name", it.name)?),
            What::Tasks(it) => {
                list("tasks", it).map(|(filter, paging)| Question::Tasks(filter, paging))?
            }
            What::Machines(it) => {
                list("machines", it).map(|(filter, paging)| Question::Machines(filter, paging))?
            }
            What::Quota(it) => {
                list("quota", it).map(|(filter, paging)| Question::Quotas(filter, paging))?
            }
            What::Cell(_) => Question::Cell,
            What::Spec(it) => Question::Spec(name("spec.name", it.name)?),
        };
        Ok(Self { consistency, question })
    }
}

fn write_list(filter: Filter, paging: Paging) -> Result<wire::status_request::List, WireError> {
    let filter = wire::Filter {
        job: name_if("filter.job", filter.job)?,
        user: name_if("filter.user", filter.user)?,
        phase: filter.phase.map_or(wire::Phase::Unspecified.into(), Coded::code),
        machine: name_if("filter.machine", filter.machine)?,
    };
    let paging =
        wire::Paging { limit: limit(paging.limit)?, after: name_if("paging.after", paging.after)? };
    Ok(wire::status_request::List { filter: Some(filter), paging: Some(paging) })
}

/// Reads a filter, which may be missing, and paging, which has to be there.
fn read_list(message: wire::status_request::List) -> Result<(Filter, Paging), WireError> {
    let filter = message.filter.unwrap_or_default();
    let phase = match filter.phase {
        0 => None,
        code => Some(decode("filter.phase", code)?),
    };
    let filter = Filter {
        job: name_if("filter.job", filter.job)?,
        user: name_if("filter.user", filter.user)?,
        phase,
        machine: name_if("filter.machine", filter.machine)?,
    };
    let paging = required("paging", message.paging)?;
    let after = name_if("paging.after", paging.after)?;
    Ok((filter, Paging { limit: limit(paging.limit)?, after }))
}

fn limit(limit: u32) -> Result<u32, WireError> {
    if (1..=PAGE_COUNT_MAX).contains(&limit) {
        return Ok(limit);
    }
    Err(WireError::new("paging.limit", format!("{limit} is not in 1..={PAGE_COUNT_MAX}")))
}

fn page<A, B: TryFrom<A>>(page: Page<A>) -> Result<(Vec<B>, Option<String>), WireError>
where
    WireError: From<B::Error>,
{
    let items = list("items", page.items, PAGE_COUNT_MAX as usize, |item| {
        B::try_from(item).map_err(WireError::from)
    })?;
    Ok((items, name_if("next", page.next)?))
}

impl TryFrom<Status> for wire::Status {
    type Error = WireError;

    fn try_from(own: Status) -> Result<Self, WireError> {
        use wire::status::{self as to, What};
        let what = match own.answer {
            Answer::Jobs(it) => {
                let (items, next) = page(it).inside("jobs")?;
                What::Jobs(to::Jobs { items, next })
            }
            Answer::Job(it) => What::Job(it.try_into().inside("job")?),
            Answer::Tasks(it) => {
                let (items, next) = page(it).inside("tasks")?;
                What::Tasks(to::Tasks { items, next })
            }
            Answer::Machines(it) => {
                let (items, next) = page(it).inside("machines")?;
                What::Machines(to::Machines { items, next })
            }
            Answer::Quotas(it) => {
                let (items, next) = page(it).inside("quota")?;
                What::Quota(to::Quotas { items, next })
            }
            Answer::Cell(it) => What::Cell((*it).try_into().inside("cell")?),
            Answer::Spec(it) => What::Spec(write_job("spec", &it)?),
        };
        let extended = (own.extended != ExtendedAnswer::default())
            .then(|| serde_json::to_string(&own.extended));
        let extended =
            extended.transpose().map_err(|error| WireError::new("extended", error.to_string()))?;
        Ok(Self { index: own.index, what: Some(what), extended })
    }
}

impl TryFrom<wire::Status> for Status {
    type Error = WireError;

    fn try_from(message: wire::Status) -> Result<Self, WireError> {
        use wire::status::What;
        let answer = match required("what", message.what)? {
            What::Jobs(it) => {
                let (items, next) = page(Page { items: it.items, next: it.next }).inside("jobs")?;
                Answer::Jobs(Page { items, next })
            }
            What::Job(it) => Answer::Job(it.try_into().inside("job")?),
            What::Tasks(it) => {
                let (items, next) =
                    page(Page { items: it.items, next: it.next }).inside("tasks")?;
                Answer::Tasks(Page { items, next })
            }
            What::Machines(it) => {
                let from = Page { items: it.items, next: it.next };
                let (items, next) = page(from).inside("machines")?;
                Answer::Machines(Page { items, next })
            }
            What::Quota(it) => {
                let (items, next) =
                    page(Page { items: it.items, next: it.next }).inside("quota")?;
                Answer::Quotas(Page { items, next })
            }
            What::Cell(it) => Answer::Cell(Box::new(it.try_into().inside("cell")?)),
            What::Spec(it) => Answer::Spec(read_job("spec", it)?),
        };
        let extended = message.extended.as_deref().map(serde_json::from_str).transpose();
        let extended =
            extended.map_err(|error| WireError::new("extended", cut(error.to_string())))?;
        Ok(Self { index: message.index, answer, extended: extended.unwrap_or_default() })
    }
}

part!(PhaseCounts = wire::PhaseCounts);

impl From<PhaseCounts> for wire::PhaseCounts {
    fn from(own: PhaseCounts) -> Self {
        let [pending, assigned, starting, running, stopping, finished, failed, killed] =
            PhaseKind::ALL.map(|kind| own.get(kind));
        Self { pending, assigned, starting, running, stopping, finished, failed, killed }
    }
}

impl From<wire::PhaseCounts> for PhaseCounts {
    fn from(message: wire::PhaseCounts) -> Self {
        let wire::PhaseCounts {
            pending,
            assigned,
            starting,
            running,
            stopping,
            finished,
            failed,
            killed,
        } = message;
        // The counts are in the order of `PhaseKind::ALL`.
        Self { counts: [pending, assigned, starting, running, stopping, finished, failed, killed] }
    }
}

message!(JobStatus = wire::JobStatus {
    name, uid, user, priority, kind, version, counts, rollout, waits_for: Names, backing_off_count,
    unhealthy_count, autoscaled: Names;
    submitted_at = submitted_at_ms,
    ended = end,
    waiting_since = waiting_since_ms,
    next_run = next_run_ms,
});
same_fields!(
    Rollout = wire::job_status::Rollout { done, total, failed_task, is_held, needs_promotion }
);

impl Field<Option<wire::job_status::End>> for Option<(Timestamp, JobEnd)> {
    fn write(self, _: &str) -> Result<Option<wire::job_status::End>, WireError> {
        Ok(self.map(|(at, how)| wire::job_status::End { at_ms: at.0, how: how.code() }))
    }

    fn read(field: &str, wire: Option<wire::job_status::End>) -> Result<Self, WireError> {
        let read = |end: wire::job_status::End| {
            Ok((Timestamp(end.at_ms), decode("how", end.how).inside(field)?))
        };
        wire.map(read).transpose()
    }
}

message!(TaskStatus = wire::TaskStatus {
    name,
    phase,
    machine,
    alloc,
    incarnation,
    version,
    last_cause: Text,
    failures,
    placed_count,
    limit,
    reservation,
    usage,
    host,
    ports: FirstPorts;
    since = since_ms,
    is_healthy: Not = unhealthy,
    not_before = not_before_ms,
    deadline = deadline_ms,
});

same_fields!(Usage = wire::Usage { cpu_milli, ram_bytes });
same_fields!(Room = wire::machine_status::Room { cpu_milli, ram_bytes, disk_bytes, gpu_milli });

impl TryFrom<MachineStatus> for wire::MachineStatus {
    type Error = WireError;

    fn try_from(own: MachineStatus) -> Result<Self, WireError> {
        use wire::machine_status::Health as To;
        let (health, down_since_ms) = match own.health {
            Health::Unknown => (To::Unknown, None),
            Health::Up => (To::Up, None),
            Health::Down { since } => (To::Down, Some(since.0)),
        };
        Ok(Self {
            name: name("name", own.name)?,
            address: name("address", own.address)?,
            health: health.into(),
            down_since_ms,
            is_drained: own.is_drained,
            capacity: Some(own.capacity.into()),
            free_by_limits: Some(own.free_by_limits.into()),
            free_by_reservations: Some(own.free_by_reservations.into()),
            task_count: own.task_count,
            held_by: Names { it: own.held_by }.write("held_by")?,
        })
    }
}

impl TryFrom<wire::MachineStatus> for MachineStatus {
    type Error = WireError;

    fn try_from(message: wire::MachineStatus) -> Result<Self, WireError> {
        use wire::machine_status::Health as From;
        let unknown = |_| WireError::new("health", format!("{} is not known", message.health));
        let health = From::try_from(message.health).map_err(unknown)?;
        let health = match (health, message.down_since_ms) {
            (From::Unspecified, _) => return Err(WireError::missing("health")),
            (From::Unknown, None) => Health::Unknown,
            (From::Up, None) => Health::Up,
            (From::Down, Some(since)) => Health::Down { since: Timestamp(since) },
            (From::Down, None) => return Err(WireError::missing("down_since_ms")),
            (From::Unknown | From::Up, Some(_)) => {
                return Err(WireError::new("down_since_ms", "the machine is not down"));
            }
        };
        Ok(Self {
            name: name("name", message.name)?,
            address: name("address", message.address)?,
            health,
            is_drained: message.is_drained,
            capacity: Field::read("capacity", message.capacity)?,
            free_by_limits: Field::read("free_by_limits", message.free_by_limits)?,
            free_by_reservations: Field::read(
                "free_by_reservations",
                message.free_by_reservations,
            )?,
            task_count: message.task_count,
            held_by: Names::read("held_by", message.held_by)?.it,
        })
    }
}

message!(QuotaStatus = wire::QuotaStatus { user, band, granted, used; until = until_ms });

same_fields!(
    OptimizerStatus = wire::cell_status::Optimizer {
        is_present,
        plan_count,
        conflicted_count,
        placed_count,
        refused_count,
        staleness_entries_sum
    }
);

message!(
    PlanningStatus = wire::cell_status::Planning {
        replica,
        term,
        pass_count,
        conflicted_count,
        examined_count,
        placed_count,
        refused_count,
        staleness_entries_sum,
        staleness_entries_max,
        optimizer,
    }
);

message!(CellStatus = wire::CellStatus {
    name,
    index,
    hash,
    machine_count,
    machine_down_count,
    machine_drained_count,
    is_mass_loss,
    job_count,
    alloc_set_count,
    ended_count,
    tasks,
    session_count,
    settings,
    planning;
    now = now_ms,
});
