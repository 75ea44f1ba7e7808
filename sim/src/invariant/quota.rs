//! Quota is never exceeded. If a submission, an update or an undo that asks for more of a resource
//! is admitted, the user's jobs in the band ask for no more than was granted. The sums are computed
//! from the specs and the tasks' records, not taken from the state's accounts.

use std::collections::BTreeMap;

use cell::live::{Amounts, DeathCause, Entry, JobRecord, Op, Phase, State, TaskRecord};
use cell::spec::task_limit;
use cell::{Band, Priority};

use super::{Invariant, Step};

/// Resources that jobs asked for before the entry that submits or updates them.
#[derive(Debug, Default)]
pub struct Quota {
    before: BTreeMap<u64, (Band, Amounts)>,
}

/// Returns a job's priority band and the sum of its admitted, living tasks' limits. From version 4 of the rules on, a
/// task also pays for the older limit that it still holds, and a gang that lives for its finished tasks.
fn asks(state: &State, job: &JobRecord) -> Option<(Band, Amounts)> {
    let band = Priority::new(job.spec.priority)?.band();
    let pays_for_held = state.rules() >= 4;
    let may_run_again = pays_for_held && job.spec.run.gang && job.ended.is_none();
    let of_task = |(index, task): (u32, &TaskRecord)| {
        let limit = task_limit(&job.spec, index).ok().filter(|_| index < job.spec.count);
        let wanted = limit.map_or(Amounts::default(), |limit| Amounts::of(&limit));
        match &task.phase {
            Phase::Dead { cause, .. } => {
                (may_run_again && *cause == DeathCause::Finished).then_some(wanted)
            }
            _ if task.is_unadmitted() => None,
            Phase::Waiting { .. }
            | Phase::Assigned(_)
            | Phase::Running { .. }
            | Phase::Stopping { .. } => {
                Some(if pays_for_held { wanted.most(Amounts::of(&task.limit)) } else { wanted })
            }
        }
    };
    Some((band, (0..).zip(&job.tasks).filter_map(of_task).sum()))
}

/// Returns the name of the job whose spec an operation changes.
fn given(op: &Op) -> Option<&str> {
    if let Op::Undo { job }
    | Op::Scale { job, .. }
    | Op::SetLimits { job, .. }
    | Op::Release { job, .. } = op
    {
        return Some(job);
    }
    let (Op::Submit { spec, .. } | Op::Update { spec }) = op else { return None };
    Some(&spec.name)
}

impl Invariant for Quota {
    fn name(&self) -> &'static str {
        "quota never exceeded"
    }

    fn prepare(&mut self, entry: &Entry, state: &State) {
        self.before.clear();
        for name in entry.commands.iter().filter_map(|command| given(&command.op)) {
            let job = state.job(name);
            self.before.extend(job.and_then(|job| Some((job.uid, asks(state, job)?))));
        }
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        let Some(entry) = step.entry else { return Ok(()) };
        for (command, (_, outcome)) in entry.commands.iter().zip(&step.applied.answers) {
            let Some(name) = given(&command.op).filter(|_| outcome.is_ok()) else { continue };
            let Some(job) = step.state.job(name) else { continue };
            let spec = &job.spec;
            let Some((band, amounts)) = asks(step.state, job) else { continue };
            if band == Band::Free || step.state.waits_for_quota(job.uid) {
                continue;
            }
            // If a grant changes in the same entry, the grant at the time of admission is unknown.
            let regrants = |op: &Op| matches!(op, Op::SetQuota(quota) if quota.user == spec.user);
            if entry.commands.iter().any(|command| regrants(&command.op)) {
                continue;
            }
            // The grant may have shrunk below what the job already asked for in this band, so only
            // an increase must fit.
            let before = self.before.get(&job.uid).filter(|(old, _)| *old == band);
            let before = before.map_or(Amounts::default(), |(_, amounts)| *amounts);
            let of_user = step.state.jobs().filter(|(_, job)| {
                job.spec.user == spec.user && !step.state.waits_for_quota(job.uid)
            });
            let used = of_user
                .filter_map(|(_, job)| asks(step.state, job))
                .filter(|(other, _)| *other == band)
                .fold(Amounts::default(), |sum, (_, amounts)| sum.plus(amounts));
            let quota =
                step.state.quotas().find(|quota| quota.user == spec.user && quota.band == band);
            let quota =
                quota.filter(|quota| quota.until.is_none_or(|until| step.state.now() < until));
            let granted = quota.map_or(Amounts::default(), |quota| quota.amounts);
            let of = |amounts: Amounts| {
                [amounts.cpu_milli, amounts.ram_bytes, amounts.disk_bytes, amounts.gpu_milli]
            };
            let each =
                of(before).into_iter().zip(of(amounts)).zip(of(used).into_iter().zip(of(granted)));
            for ((before, after), (used, granted)) in each {
                if after > before && used > granted {
                    return Err(format!(
                        "{} of {} was admitted with {after} instead of {before}, but {used} of \
                         {granted} are used in {band}",
                        spec.name, spec.user
                    ));
                }
            }
        }
        Ok(())
    }
}
