//! Requests that change a cell, and their outcomes.
//!
//! Only operations that clients may ask for can be sent. Operations of masters are in the log
//! alone.

use std::collections::BTreeSet;

use cell::MachineId;
use cell::borglet::Incarnation;
use cell::live::{
    Destination, Done, ExtendedOp, MemberChange, Needs, Op, Quota, ReleaseStep, Request,
};

use crate::error::{Inside, WireError, required};
use crate::field::{Field, message, part};
use crate::limits::{
    INDEX_COUNT_MAX, LIST_COUNT_MAX, MACHINE_COUNT_MAX, at_most, list, name, plain_list, sized,
};
use crate::members::Holder;
use crate::parts::{
    Coded, decode, read_job, read_json, read_machine, read_settings, write_job, write_json,
    write_machine, write_settings,
};
use crate::reply::reply;
use crate::wire;

/// Request to change a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mutation {
    /// Identity of the request, by which it is carried out only once.
    pub request: Request,
    /// Operation to carry out.
    pub op: Op,
}

reply!(MutateReply, wire::mutate_reply::Result { Done, "done" }, Done);

impl TryFrom<Mutation> for wire::MutateRequest {
    type Error = WireError;

    fn try_from(own: Mutation) -> Result<Self, WireError> {
        sized("op", Self { id: own.request.write("id")?, op: own.op.write("op")? })
    }
}

impl TryFrom<wire::MutateRequest> for Mutation {
    type Error = WireError;

    fn try_from(message: wire::MutateRequest) -> Result<Self, WireError> {
        let request: Request = Field::read("id", message.id)?;
        let op: Op = Field::read("op", message.op)?;
        if (request.session == 0) != (op == Op::OpenSession) {
            let problem = "must be 0 to open a session, and the session's number otherwise";
            return Err(WireError::new("id.session", problem));
        }
        if request.session != 0 && request.sequence == 0 {
            return Err(WireError::new("id.sequence", "must be at least 1"));
        }
        Ok(Self { request, op })
    }
}

message!(Request = wire::RequestId { user, session, sequence, answered_below });

part!(Op = wire::Op);

const FOR_MASTERS: &str = "is for masters alone; clients cannot ask for it";

impl TryFrom<Op> for wire::Op {
    type Error = WireError;

    fn try_from(own: Op) -> Result<Self, WireError> {
        use wire::op as to;
        use wire::op::Op as To;
        if let Some(op) = own.extended().filter(|it| it.needs() != Needs::Master) {
            return Ok(Self { op: Some(To::Extended(write_json("extended", &op)?)) });
        }
        let op = match own {
            Op::OpenSession => To::OpenSession(to::OpenSession {}),
            Op::Submit { spec, is_alloc_set } => {
                To::Submit(to::Submit { spec: write_job("submit.spec", &spec)?, is_alloc_set })
            }
            Op::Update { spec } => {
                To::Update(to::Update { spec: write_job("update.spec", &spec)? })
            }
            Op::Undo { job } => To::Undo(to::Undo { job: name("undo.job", job)? }),
            Op::Kill { job, indexes } => To::Kill(to::Kill {
                job: name("kill.job", job)?,
                tasks: indexes.map(write_indexes).transpose().inside("kill.tasks")?,
            }),
            Op::Restart { job, indexes, leaves_data } => To::Restart(to::Restart {
                leaves_data,
                job: name("restart.job", job)?,
                tasks: indexes.map(write_indexes).transpose().inside("restart.tasks")?,
            }),
            Op::Scale { job, count, why: _ } => {
                To::Scale(to::Scale { job: name("scale.job", job)?, count })
            }
            Op::Release { job, step: ReleaseStep::Promote } => {
                To::Promote(to::Promote { job: name("promote.job", job)? })
            }
            Op::Release { job, step: ReleaseStep::BackTo(version) } => {
                To::BackTo(to::BackTo { job: name("back_to.job", job)?, version })
            }
            Op::SetQuota(quota) => To::SetQuota(quota.try_into().inside("set_quota")?),
            Op::SetCapabilities { user, capabilities } => {
                To::SetCapabilities(to::SetCapabilities {
                    user: name("set_capabilities.user", user)?,
                    capabilities: capabilities.into_iter().map(Coded::code).collect(),
                })
            }
            Op::AddMachines { machines } => {
                let write = |(spec, address)| {
                    Ok(to::AddMachine {
                        spec: write_machine("spec", &spec)?,
                        address: name("address", address)?,
                    })
                };
                let field = "add_machines.machines";
                let machines = list(field, machines, MACHINE_COUNT_MAX, write)?;
                To::AddMachines(to::AddMachines { machines })
            }
            Op::Drain { machine } => {
                To::Drain(to::Drain { machine: name("drain.machine", machine)? })
            }
            Op::Repair { machine } => {
                To::Repair(to::Repair { machine: name("repair.machine", machine)? })
            }
            Op::RemoveMachine { machine } => {
                let machine = name("remove_machine.machine", machine)?;
                To::RemoveMachine(to::RemoveMachine { machine })
            }
            Op::Configure(settings) => {
                let settings = write_settings("configure.settings", &settings)?;
                To::Configure(to::Configure { settings })
            }
            Op::ConfigureQueue(settings) => To::ConfigureQueue(to::Configure {
                settings: settings.write("configure_queue.settings")?,
            }),
            Op::Propose(proposal) => To::Propose(proposal.into()),
            Op::Move { task, incarnation, to } => To::Move(to::Move {
                task: Some(task.into()),
                incarnation: incarnation.0,
                machine: to.machine.0,
                gpu_devices: to.gpu_devices.into(),
            }),
            Op::Members(change) => write_change(change)?,
            Op::Assign { .. }
            | Op::Observe { .. }
            | Op::Health { .. }
            | Op::Evict { .. }
            | Op::Reserve { .. }
            | Op::Expire
            | Op::Adopt { .. }
            | Op::Schedule { .. }
            | Op::SetLimits { .. }
            | Op::Release { step: ReleaseStep::Pass(_) | ReleaseStep::GiveUp(_), .. }
            | Op::RestorePart { .. }
            | Op::RestoreFinish { .. } => return Err(WireError::new("op", FOR_MASTERS)),
        };
        Ok(Self { op: Some(op) })
    }
}

impl TryFrom<wire::Op> for Op {
    type Error = WireError;

    fn try_from(message: wire::Op) -> Result<Self, WireError> {
        use wire::op::Op as From;
        Ok(match required("op", message.op)? {
            From::ConfigureQueue(it) => {
                Self::ConfigureQueue(Field::read("configure_queue.settings", it.settings)?)
            }
            From::Extended(json) => match read_json::<ExtendedOp>("extended", json)? {
                op if op.needs() == Needs::Master => {
                    return Err(WireError::new("extended", FOR_MASTERS));
                }
                op => op.into(),
            },
            From::OpenSession(_) => Self::OpenSession,
            From::Submit(it) => Self::Submit {
                spec: read_job("submit.spec", it.spec)?,
                is_alloc_set: it.is_alloc_set,
            },
            From::Update(it) => Self::Update { spec: read_job("update.spec", it.spec)? },
            From::Undo(it) => Self::Undo { job: name("undo.job", it.job)? },
            From::Kill(it) => Self::Kill {
                job: name("kill.job", it.job)?,
                indexes: it.tasks.map(read_indexes).transpose().inside("kill.tasks")?,
            },
            From::Restart(it) => Self::Restart {
                leaves_data: it.leaves_data,
                job: name("restart.job", it.job)?,
                indexes: it.tasks.map(read_indexes).transpose().inside("restart.tasks")?,
            },
            From::Scale(it) => {
                Self::Scale { job: name("scale.job", it.job)?, count: it.count, why: String::new() }
            }
            From::Promote(it) => {
                Self::Release { job: name("promote.job", it.job)?, step: ReleaseStep::Promote }
            }
            From::BackTo(it) => Self::Release {
                job: name("back_to.job", it.job)?,
                step: ReleaseStep::BackTo(it.version),
            },
            From::SetQuota(it) => Self::SetQuota(Quota::try_from(it).inside("set_quota")?),
            From::SetCapabilities(it) => {
                let field = "set_capabilities.capabilities";
                let all = plain_list(field, it.capabilities, LIST_COUNT_MAX, decode)?;
                let user = name("set_capabilities.user", it.user)?;
                Self::SetCapabilities { user, capabilities: all.into_iter().collect() }
            }
            From::AddMachines(it) => {
                let read = |machine: wire::op::AddMachine| {
                    let address = name("address", machine.address)?;
                    Ok((read_machine("spec", machine.spec)?, address))
                };
                let field = "add_machines.machines";
                Self::AddMachines { machines: list(field, it.machines, MACHINE_COUNT_MAX, read)? }
            }
            From::Drain(it) => Self::Drain { machine: name("drain.machine", it.machine)? },
            From::Repair(it) => Self::Repair { machine: name("repair.machine", it.machine)? },
            From::RemoveMachine(it) => {
                Self::RemoveMachine { machine: name("remove_machine.machine", it.machine)? }
            }
            From::Configure(it) => {
                Self::Configure(read_settings("configure.settings", it.settings)?)
            }
            From::Invite(it) => Self::Members(MemberChange::Invite {
                secret: name("invite.secret", it.secret)?,
                member: Field::read("invite.member", it.member)?,
                for_ms: it.for_ms,
                uses: it.uses,
            }),
            From::Admit(it) => {
                let Holder(member, key) = Field::read("admit.member", it.member)?;
                Self::Members(MemberChange::Admit { member, key, secret: None })
            }
            From::Revoke(it) => Self::Members(MemberChange::Revoke {
                member: Field::read("revoke.member", it.member)?,
            }),
            From::Propose(it) => Self::Propose(it.try_into().inside("propose")?),
            From::Move(it) => Self::Move {
                task: required("move.task", it.task)?.into(),
                incarnation: Incarnation(it.incarnation),
                to: Destination {
                    machine: MachineId(it.machine),
                    gpu_devices: at_most(
                        "move.gpu_devices",
                        it.gpu_devices.into(),
                        u16::MAX.into(),
                    )?,
                },
            },
            From::NeedProof(it) => Self::Members(MemberChange::NeedProof(it.needs_proof)),
        })
    }
}

fn write_change(change: MemberChange) -> Result<wire::op::Op, WireError> {
    use wire::op as to;
    use wire::op::Op as To;
    Ok(match change {
        MemberChange::Invite { secret, member, for_ms, uses } => To::Invite(to::Invite {
            secret: name("invite.secret", secret)?,
            member: member.write("invite.member")?,
            for_ms,
            uses,
        }),
        MemberChange::Admit { member, key, secret: None } => {
            To::Admit(to::Admit { member: Holder(member, key).write("admit.member")? })
        }
        // The log and cell files hold the hash, which must not serve as the secret itself.
        MemberChange::Admit { secret: Some(_), .. } => {
            return Err(WireError::new("admit", "needs the secret itself: use the join token"));
        }
        MemberChange::Revoke { member } => {
            To::Revoke(to::Revoke { member: member.write("revoke.member")? })
        }
        MemberChange::NeedProof(needs_proof) => To::NeedProof(to::NeedProof { needs_proof }),
    })
}

fn write_indexes(indexes: BTreeSet<u32>) -> Result<wire::op::Indexes, WireError> {
    let indexes = indexes.into_iter().collect();
    let indexes = plain_list("indexes", indexes, INDEX_COUNT_MAX, |_, index| Ok(index))?;
    Ok(wire::op::Indexes { indexes })
}

fn read_indexes(message: wire::op::Indexes) -> Result<BTreeSet<u32>, WireError> {
    let indexes = plain_list("indexes", message.indexes, INDEX_COUNT_MAX, |_, index| Ok(index))?;
    Ok(indexes.into_iter().collect())
}

message!(Quota = wire::Quota { user, band, amounts; until = until_ms });

impl From<Done> for wire::Done {
    fn from(own: Done) -> Self {
        use wire::done::{self as to, What};
        let what = match own {
            Done::Done => What::Plain(to::Plain {}),
            Done::Session(session) => What::Session(session),
            Done::Job { uid, version } => What::Job(to::Job { uid, version }),
            Done::Some { done, rejected } => What::Some(to::Some { done, rejected }),
        };
        Self { what: Some(what) }
    }
}

impl TryFrom<wire::Done> for Done {
    type Error = WireError;

    fn try_from(message: wire::Done) -> Result<Self, WireError> {
        use wire::done::What;
        Ok(match required("what", message.what)? {
            What::Plain(_) => Self::Done,
            What::Session(session) => Self::Session(session),
            What::Job(it) => Self::Job { uid: it.uid, version: it.version },
            What::Some(it) => Self::Some { done: it.done, rejected: it.rejected },
        })
    }
}
