//! Jobs as services: their endpoints as a function of the state, and the names and ports that they may not share.

use super::standing::outranks;
use super::{AfterStop, Capability, EvictCause, JobRecord, Phase, Rejected, State, TaskRecord};
use crate::directory::{Endpoint, Service, ServicePort};
use crate::id::{JobId, TaskId};
use crate::spec::{JobSpec, SpecError};

impl JobRecord {
    /// Returns the time from a task's leaving the traffic to its notice, in milliseconds. There is none if
    /// another task needs the room, or if no task is left to take the traffic.
    #[must_use]
    pub fn drain_ms(&self, then: AfterStop) -> u64 {
        let has_time = match then {
            AfterStop::Die => !self.is_killed,
            AfterStop::Requeue(cause) => {
                matches!(
                    cause,
                    EvictCause::Updated | EvictCause::MachineDrained | EvictCause::Moved
                )
            }
        };
        self.spec.run.drain_seconds.filter(|_| has_time).map_or(0, |it| u64::from(it) * 1000)
    }
}

impl State {
    /// Returns the service that the job in a slot is; `None`: the slot has no living job with ports.
    #[must_use]
    pub fn service(&self, slot: JobId) -> Option<Service> {
        let job = self.jobs.get(slot.index())?.as_ref()?;
        let spec = Some(&job.spec).filter(|spec| spec.has_ports() && job.ended.is_none())?;
        let settings = spec.service.as_deref();
        let with_unready = settings.is_some_and(|it| it.with_unready);
        let endpoint = |(index, task): (u32, &TaskRecord)| {
            let place = task.phase.place()?;
            // A borglet tells the ports once the task runs.
            let told = self.details(TaskId { job: slot, position: index });
            let ports = told.map(|it| &it.ports).filter(|ports| !ports.is_empty())?.clone();
            let machine = self.machine_at(place.machine);
            Some(Endpoint {
                index,
                incarnation: place.incarnation.0,
                host: machine.task_address().to_owned(),
                ports,
                is_serving: with_unready
                    || !matches!(task.phase, Phase::Running { is_healthy: false, .. }),
                is_terminating: matches!(task.phase, Phase::Stopping { .. }),
                is_unsure: machine.is_down(),
            })
        };
        Some(Service {
            user: spec.user.clone(),
            job: spec.name.clone(),
            name: spec.service_name().to_owned(),
            ports: spec.service_ports(),
            has_affinity: settings.is_some_and(|it| it.affinity),
            is_headless: settings.is_some_and(|it| it.headless),
            count: spec.count,
            endpoints: (0..).zip(&job.tasks).filter_map(endpoint).collect(),
        })
    }

    /// Checks that no other job has the name or a public port of this job's service, and that the user may open
    /// these ports: any program of any machine may need them.
    pub(super) fn check_service(&self, user: Option<&str>, spec: &JobSpec) -> Result<(), Rejected> {
        if !spec.has_ports() {
            return Ok(());
        }
        let ports = spec.service_ports();
        let present = self.job(&spec.name).filter(|job| job.ended.is_none()).map(|job| &job.spec);
        let open: Vec<_> =
            present.iter().flat_map(|it| it.service_ports()).map(|it| it.public).collect();
        if ports.iter().any(|it| it.public.is_some() && !open.contains(&it.public)) {
            self.require(user, Capability::Machines)?;
        }
        // Jobs that share a name already change their settings one after the other.
        let keeps_name =
            present.is_some_and(|it| it.has_ports() && it.service_name() == spec.service_name());
        let living = self.jobs().filter(|(_, job)| job.ended.is_none() && !job.is_killed);
        living
            .map(|(_, job)| &*job.spec)
            .filter(|other| spec.service.is_some() || other.service.is_some())
            .filter(|other| other.has_ports() && other.name != spec.name)
            .filter(|other| !self.loses_port(other, spec))
            .try_for_each(|other| Ok(check_apart(spec, &ports, keeps_name, other)?))
    }

    /// Returns whether a job has a fixed port that a job of a higher band opens as a public port. Every machine
    /// listens at that, so the job can run nowhere.
    pub(super) fn loses_port(&self, holder: &JobSpec, to: &JobSpec) -> bool {
        let mut public = to.service.iter().flat_map(|it| it.public.values());
        let fixed = || holder.container.iter().flat_map(|it| it.ports.values());
        self.has_rules_3()
            && public.any(|number| fixed().any(|it| it == number))
            && outranks(self.band_paid_by(to), self.band_paid_by(holder))
    }
}

fn check_apart(
    spec: &JobSpec,
    ports: &[ServicePort],
    keeps_name: bool,
    other: &JobSpec,
) -> Result<(), SpecError> {
    let is_own = spec.user == other.user;
    let is_shared = is_own && spec.service_name() == other.service_name();
    let taken = |field: &str, name: &str| {
        let problem = format!(
            "job {:?} has the name {name:?} already; jobs share a name only if they have the same `service`",
            other.name
        );
        Err(SpecError::new(field, problem))
    };
    if !is_shared || (spec.service != other.service && !keeps_name) {
        if is_own && spec.name == other.service_name() {
            return taken("name", &spec.name);
        }
        if is_shared || (is_own && spec.service_name() == other.name) {
            return taken("service.name", spec.service_name());
        }
    }
    let is_public =
        |number: &u16| other.service.iter().any(|it| it.public.values().any(|it| it == number));
    let is_fixed =
        |number: &u16| other.container.iter().any(|it| it.ports.values().any(|it| it == number));
    for port in ports {
        let public = port.public.filter(|it| is_fixed(it) || (is_public(it) && !is_shared));
        for (part, number) in
            [("service.public", public), ("container.ports", port.fixed.filter(is_public))]
        {
            if let Some(number) = number {
                let problem =
                    format!("job {:?} has port {number} of the machines already", other.name);
                return Err(SpecError::new(format!("{part}.{}", port.name), problem));
            }
        }
    }
    Ok(())
}
