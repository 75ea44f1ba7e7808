//! Assignments of tasks to hosts: each is checked against the current state, and carried out or
//! refused.
//!
//! Source: Borg (EuroSys '15) §3.4: the master accepts and applies a scheduler's assignments unless
//! they are out of date; Omega (EuroSys '13) §3.4.

use super::{Context, Tally};
use crate::borglet::{Incarnation, TaskKey};
use crate::id::{JobId, MachineId, TaskId};
use crate::job::{Host, Job, JobKind};
use crate::live::account::{Account, Need};
use crate::live::op::{Assignment, EvictCause, Proposal, Target};
use crate::live::outcome::{Outcome, Refusal};
use crate::live::ports::When;
use crate::live::record::{AfterStop, Phase};
use crate::live::{Choice, State};
use crate::machine::DomainKind;
use crate::spec::SpecError;

/// Checks the limits of a plan from outside.
pub(super) fn check_proposal(proposal: &Proposal) -> Result<(), SpecError> {
    if proposal.patience_ms > Proposal::PATIENCE_MS_MAX {
        let problem = format!("it is at most {}", Proposal::PATIENCE_MS_MAX);
        return Err(SpecError::new("propose.patience_ms", problem));
    }
    if proposal.assignments.len() > Proposal::ASSIGNMENT_COUNT_MAX {
        let problem = format!("a plan has at most {}", Proposal::ASSIGNMENT_COUNT_MAX);
        return Err(SpecError::new("propose.assignments", problem));
    }
    Ok(())
}

impl State {
    pub(super) fn assign<'a>(
        &mut self,
        context: &mut Context,
        assignments: impl Iterator<Item = (&'a Assignment, Option<Choice>)>,
    ) -> Outcome {
        let mut tally = Tally::default();
        let all: Vec<_> = assignments.collect();
        for of_job in all.chunk_by(|a, b| a.0.task.job == b.0.task.job) {
            let slot = self.slots.get(&of_job[0].0.task.job).copied();
            let gang = slot.filter(|&slot| self.job_at(slot).spec.run.gang);
            for unit in of_job.chunks(if gang.is_some() { of_job.len() } else { 1 }) {
                let (first, choice) = unit[0];
                let done = match gang {
                    _ if choice.is_some()
                        && slot.is_some_and(|slot| !self.takes_proposals_for(slot)) =>
                    {
                        Err(Refusal::NotYet)
                    }
                    Some(slot) => self.assign_gang(context, slot, unit),
                    None => self.assign_one(context, first, choice),
                };
                for (assignment, _) in unit {
                    context.applied.refused.extend(done.err().map(|why| (assignment.task, why)));
                    tally.count(done.is_ok());
                }
            }
        }
        tally.outcome()
    }

    pub(super) fn assign_one(
        &mut self,
        context: &mut Context,
        assignment: &Assignment,
        choice: Option<Choice>,
    ) -> Result<(), Refusal> {
        let (id, on, victims) = self.check_assignment(assignment)?;
        for victim in victims {
            self.stop(context, victim, AfterStop::Requeue(EvictCause::Preempted));
        }
        self.place(context, id, on, assignment.gpu_devices, choice);
        Ok(())
    }

    /// Checks whether an assignment can be carried out now, and returns the task, the host and the
    /// victims.
    ///
    /// This repeats the hard rules of the scheduler (`feasible::rules` there) on purpose, and shares
    /// no code with them: the rules hold whatever was planned, even from an outdated state or by a
    /// scheduler with a bug. A new hard rule is added in both places.
    pub(super) fn check_assignment(
        &self,
        assignment: &Assignment,
    ) -> Result<(TaskId, Host, Vec<TaskId>), Refusal> {
        let id = self.task_id(assignment.task).ok_or(Refusal::NotPending)?;
        if !matches!(self.record(id).phase, Phase::Waiting { .. }) {
            return Err(Refusal::NotPending);
        }
        if !self.is_eligible(assignment.task, self.now) {
            return Err(Refusal::NotYet);
        }
        self.check_place(id, assignment)
    }

    /// Does the same as [`State::check_assignment`], whether or not the task waits.
    pub(in crate::live) fn check_place(
        &self,
        id: TaskId,
        assignment: &Assignment,
    ) -> Result<(TaskId, Host, Vec<TaskId>), Refusal> {
        let Assignment { on, gpu_devices, victims, .. } = assignment;
        let job = self.cell.job(id.job);
        let (host, machine) = self.host(job, *on)?;
        if !self.takes_tasks(machine) {
            return Err(Refusal::HostClosed);
        }
        if self.home(id).is_some_and(|home| home != machine) {
            return Err(Refusal::Home);
        }
        if self.record(id).avoid.contains(&machine) {
            return Err(Refusal::Avoided);
        }
        let attributes = &self.cell.machine(machine).attributes;
        if !job.constraints.iter().all(|constraint| constraint.allows(attributes)) {
            return Err(Refusal::Constraint);
        }
        let victims = self.check_victims(id, machine, victims)?;
        if let Host::Alloc(alloc) = host
            && victims.contains(&alloc)
        {
            return Err(Refusal::Victim);
        }
        // A task that is reassigned gives up the place that it has.
        let own = self.task_place(id).filter(|_| self.assigned.contains(&id));
        self.check_own_rules(id.job, machine, own.map(|it| it.machine))?;
        if self.lacks_port(id, machine, When::Later, &victims) {
            return Err(Refusal::Port);
        }
        match own {
            None => self.check_room(id, host, *gpu_devices, &victims)?,
            Some(_) => self.check_room(id, host, *gpu_devices, &[&victims[..], &[id]].concat())?,
        }
        Ok((id, host, victims))
    }

    pub(in crate::live) fn host(
        &self,
        job: &Job,
        on: Target,
    ) -> Result<(Host, MachineId), Refusal> {
        match (on, job.alloc_set) {
            (Target::Machine(machine), None) => {
                let is_known = machine.index() < self.machines.len();
                is_known.then_some((Host::Machine(machine), machine)).ok_or(Refusal::HostClosed)
            }
            (Target::Alloc(key), Some(set)) => {
                let alloc = self.task_id(key).filter(|alloc| alloc.job == set);
                let alloc = alloc.ok_or(Refusal::HostClosed)?;
                match self.record(alloc).phase {
                    Phase::Assigned(place) | Phase::Running { place, .. } => {
                        Ok((Host::Alloc(alloc), place.machine))
                    }
                    Phase::Waiting { .. } | Phase::Stopping { .. } | Phase::Dead { .. } => {
                        Err(Refusal::HostClosed)
                    }
                }
            }
            _ => Err(Refusal::HostClosed),
        }
    }

    /// Checks that each victim has a place on the machine, is of lower priority than the task and
    /// below production, and that the victims' jobs can bear the disruption. The tasks in a victim
    /// that is an alloc are checked too. [`State::yields_ports`] names further victims.
    pub(in crate::live) fn check_victims(
        &self,
        id: TaskId,
        machine: MachineId,
        victims: &[(TaskKey, Incarnation)],
    ) -> Result<Vec<TaskId>, Refusal> {
        let priority = self.cell.job(id.job).priority;
        let mut ids = Vec::with_capacity(victims.len());
        for &(key, incarnation) in victims {
            let victim = self.task_id(key).ok_or(Refusal::Victim)?;
            let (Phase::Running { place, .. } | Phase::Assigned(place)) = self.record(victim).phase
            else {
                return Err(Refusal::Victim);
            };
            // Evicting an alloc evicts the tasks in it.
            let inside = self.envelopes.get(&victim).into_iter().flat_map(|it| &it.tasks);
            let is_fair = std::iter::once(&victim).chain(inside).all(|id| {
                let victims_priority = self.priority_as_victim(id.job);
                victims_priority < priority
                    && !victims_priority.band().is_prod()
                    && (self.preempts_within_band() || victims_priority.band() < priority.band())
            });
            let holds_ports = self.yields_ports(victim.job, id.job)
                && self.cell.port_host(place.machine) == self.cell.port_host(machine);
            if place.incarnation != incarnation
                || !(holds_ports || (place.machine == machine && is_fair))
            {
                return Err(Refusal::Victim);
            }
            if ids.contains(&victim) {
                return Err(Refusal::Victim);
            }
            ids.push(victim);
        }
        let band = priority.band();
        let yields = |job: JobId| {
            self.has_rules_3()
                && (self.priority_as_victim(job).band() < band || self.yields_ports(job, id.job))
        };
        if !self.can_disrupt_but(&ids, yields) {
            return Err(Refusal::DisruptionBudget);
        }
        Ok(ids)
    }

    /// Returns whether all these tasks may be disrupted, together with the tasks in those that are
    /// allocs.
    pub(super) fn can_disrupt(&self, tasks: &[TaskId]) -> bool {
        self.can_disrupt_but(tasks, |_| false)
    }

    /// Does the same as [`State::can_disrupt`] without the budgets of the jobs that `yields` names.
    fn can_disrupt_but(&self, tasks: &[TaskId], yields: impl Fn(JobId) -> bool) -> bool {
        #[cfg(debug_assertions)]
        if self.is_mutated(crate::live::Mutation::ForgetDisruption) {
            return true;
        }
        let mut left = crate::live::DisruptionsLeft::new(self);
        tasks.iter().all(|&task| left.take_but(task, &yields))
    }

    /// Checks a job's rules about its own tasks, without one of them on the machine `left`.
    pub(in crate::live) fn check_own_rules(
        &self,
        slot: JobId,
        machine: MachineId,
        left: Option<MachineId>,
    ) -> Result<(), Refusal> {
        let job = self.cell.job(slot);
        // Victims are not subtracted: they are of lower priority, and so of other jobs.
        let on_machine = &self.job_at(slot).on_machine;
        let staying = |(&on, &count): (&MachineId, &u32)| count - u32::from(left == Some(on));
        if job.different_machines
            && on_machine.get_key_value(&machine).is_some_and(|it| staying(it) > 0)
        {
            return Err(Refusal::Spread);
        }
        for spread in &job.spread {
            let Some(max) = spread.max_per_domain else { continue };
            let of = |machine: MachineId, kind: DomainKind| self.cell.machine(machine).domain(kind);
            let Some(domain) = of(machine, spread.domain) else { continue };
            let there =
                on_machine.iter().filter(|&(&other, _)| of(other, spread.domain) == Some(domain));
            if there.map(staying).sum::<u32>() >= max {
                return Err(Refusal::Spread);
            }
        }
        Ok(())
    }

    fn check_room(
        &self,
        id: TaskId,
        host: Host,
        gpu_devices: u16,
        victims: &[TaskId],
    ) -> Result<(), Refusal> {
        #[cfg(debug_assertions)]
        if self.is_mutated(crate::live::Mutation::SkipRoomCheck) {
            return Ok(());
        }
        let (_, future) = self.accounts(host).ok_or(Refusal::HostClosed)?;
        // A task begins with its limit, whatever it has reserved where it runs now.
        let need = Need { reservation: self.record(id).limit, ..self.need(id, gpu_devices) };
        let lacks = if victims.is_empty() {
            future.lacks(&need, &self.size(host))
        } else {
            let mut without: Account = future.clone();
            for &victim in victims {
                let place = self.record(victim).phase.place().expect("checked");
                if place.on == host {
                    without.remove(&self.need(victim, place.gpu_devices));
                }
            }
            without.lacks(&need, &self.size(host))
        };
        match lacks {
            None => Ok(()),
            Some(_) => Err(Refusal::NoRoom),
        }
    }

    /// Returns whether this is a task of a job, and not an alloc.
    pub(super) fn is_task(&self, id: TaskId) -> bool {
        self.job_at(id.job).kind == JobKind::Job
    }
}
