//! Names what clients ask for, and what came of it, for the audit log.

use cell::live::{ExtendedOp, MemberChange, Op, ReleaseStep};
use proto::WireError;
use proto::reply::Reply;
use tonic::{Response, Status};

/// Returns the kind of an operation and what it is about; `None`: it is not noted.
pub(super) fn of(op: &Op) -> Option<(&'static str, String)> {
    if let Some(op) = op.extended() {
        let subject = if let ExtendedOp::Cordon { machine: name, .. }
        | ExtendedOp::SetTimeLimit { job: name, .. } = &op
        {
            name.clone()
        } else {
            String::new()
        };
        return Some((op.name(), subject));
    }
    Some(match op {
        // Plans come several times a second, and would push everything else out of the file. Events tell of them.
        Op::OpenSession | Op::Propose(_) => return None,
        Op::Move { task, .. } => ("move", format!("task {} of job {}", task.index, task.job)),
        Op::Submit { spec, .. } => ("submit", spec.name.clone()),
        Op::Update { spec } => ("update", spec.name.clone()),
        Op::Undo { job } | Op::Release { job, step: ReleaseStep::BackTo(_) } => {
            ("undo", job.clone())
        }
        Op::Release { job, step: ReleaseStep::Promote } => ("promote", job.clone()),
        Op::Scale { job, .. } => ("scale", job.clone()),
        Op::Kill { job, .. } => ("kill", job.clone()),
        Op::Restart { job, .. } => ("restart", job.clone()),
        Op::SetQuota(quota) => ("quota", quota.user.clone()),
        Op::SetCapabilities { user, .. } => ("capabilities", user.clone()),
        Op::AddMachines { machines } => {
            let names = machines.iter().take(3).map(|(machine, _)| machine.name.as_str());
            let more = if machines.len() > 3 { ", …" } else { "" };
            ("add machines", names.collect::<Vec<_>>().join(", ") + more)
        }
        Op::Drain { machine } => ("drain", machine.clone()),
        Op::Repair { machine } => ("open", machine.clone()),
        Op::RemoveMachine { machine } => ("remove", machine.clone()),
        Op::Configure(_) | Op::ConfigureQueue(_) => ("settings", String::new()),
        Op::Members(MemberChange::Invite { member, .. }) => ("invite", member.to_string()),
        Op::Members(MemberChange::Admit { member, .. }) => ("admit", member.to_string()),
        Op::Members(MemberChange::Revoke { member }) => ("revoke", member.to_string()),
        Op::Members(MemberChange::NeedProof(true)) => ("security", "required".to_owned()),
        Op::Members(MemberChange::NeedProof(false)) => ("security", "warn".to_owned()),
        Op::Assign { .. }
        | Op::Observe { .. }
        | Op::Health { .. }
        | Op::Evict { .. }
        | Op::Reserve { .. }
        | Op::Expire
        | Op::RestorePart { .. }
        | Op::RestoreFinish { .. }
        | Op::Adopt { .. }
        | Op::SetLimits { .. }
        | Op::Release { step: ReleaseStep::Pass(_) | ReleaseStep::GiveUp(_), .. }
        | Op::Schedule { .. } => ("master", String::new()),
    })
}

/// Says what came of a request.
pub(super) fn outcome<T, W: Clone>(reply: &Result<Response<W>, Status>) -> String
where
    Reply<T>: TryFrom<W, Error = WireError>,
{
    let reply = match reply {
        Ok(reply) => Reply::<T>::try_from(reply.get_ref().clone()),
        Err(status) => return status.message().to_owned(),
    };
    reply.as_ref().map_or_else(WireError::to_string, words)
}

/// Says what a reply means.
pub(super) fn words<T>(reply: &Reply<T>) -> String {
    match reply {
        Ok(Ok(_)) => "done".to_owned(),
        Ok(Err(rejected)) => rejected.to_string(),
        Err(unserved) => unserved.to_string(),
    }
}
