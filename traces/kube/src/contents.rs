//! Reads the contents of an object according to its kind.

use k8s_openapi::api::scheduling::v1 as scheduling;
use k8s_openapi::api::{core::v1 as core, node::v1 as runtime, policy::v1 as policy};

use super::admission::{RuntimeClass, default_requests};
use super::budget::Budget;
use super::dump::{Controller, Object, PriorityClass};
use super::fault::Fault;
use super::kind::Kind;
use super::node::node;
use super::objects::Reading;
use super::pod::preemption;
use super::unmodelled::Unmodelled;
use super::{custom, eviction, volume, workload};

/// Reads an object's contents.
pub(super) fn object(reading: &Reading<'_>) -> Result<Object, Fault> {
    let values = &reading.values;
    let several = |mut controllers: Vec<Controller>| {
        for controller in &mut controllers {
            reading.mark_unknown(&mut controller.template);
        }
        Object::Controllers(controllers)
    };
    let one = |controller| several(vec![controller]);
    Ok(match &reading.identity.kind {
        Kind::Node => {
            let version =
                reading.spot.at("status.nodeInfo").and_then(|it| it.text("kubeletVersion"));
            let of: core::Node = reading.decode()?;
            Object::Node {
                node: node(&of, &reading.identity.name, values)?,
                version: version.map(str::to_owned),
                protection: eviction::node_protection(&of),
                capacity: super::node::capacity(&of),
            }
        }
        Kind::PersistentVolume => {
            let of: core::PersistentVolume = reading.decode()?;
            let volume = volume::volume(&of, values)?;
            let unmodelled = values.first().map(Unmodelled::VolumeValue);
            Object::Volume { volume, driver: eviction::driver(&of), unmodelled }
        }
        Kind::PersistentVolumeClaim => {
            let claim: core::PersistentVolumeClaim = reading.decode()?;
            Object::Claim(claim.spec.and_then(|spec| spec.volume_name))
        }
        Kind::Pod => Object::Pod(Box::new(reading.pod()?)),
        Kind::Service => {
            let service: core::Service = reading.decode()?;
            Object::Service(service.spec.and_then(|spec| spec.selector).unwrap_or_default())
        }
        Kind::Namespace => {
            let of: core::Namespace = reading.decode()?;
            Object::Namespace(of.metadata.labels.unwrap_or_default())
        }
        Kind::LimitRange => Object::LimitRange(default_requests(&reading.decode()?)?),
        Kind::PriorityClass => {
            let of: scheduling::PriorityClass = reading.decode()?;
            let value = of.value.ok_or_else(|| Fault::of("value", "missing"))?;
            let policy = of.preemption_policy.as_deref().unwrap_or_default();
            let preemption =
                values.known("preemptionPolicy", preemption(policy))?.unwrap_or_default();
            let class = PriorityClass { value, preemption };
            Object::PriorityClass(class, of.global_default == Some(true))
        }
        Kind::RuntimeClass => {
            let class: runtime::RuntimeClass = reading.decode()?;
            Object::RuntimeClass(RuntimeClass::of(&class, values)?)
        }
        Kind::PodDisruptionBudget => {
            let budget: policy::PodDisruptionBudget = reading.decode()?;
            let is_of_v1 = reading.api_version == "policy/v1";
            Object::Budget(Budget::of(
                &budget,
                reading.identity.namespace.clone(),
                is_of_v1,
                values,
            )?)
        }
        Kind::Custom(_) => match custom::controllers(reading)? {
            // Only the object's owner is read.
            controllers if controllers.is_empty() => {
                Object::Link(reading.origin(&reading.metadata().unwrap_or_default()))
            }
            controllers => several(controllers),
        },
        Kind::ReplicationController => one(workload::replication_controller(reading)?),
        Kind::Deployment => one(workload::deployment(reading)?),
        Kind::ReplicaSet => one(workload::replica_set(reading)?),
        Kind::StatefulSet => one(workload::stateful_set(reading)?),
        Kind::DaemonSet => one(workload::daemon_set(reading)?),
        Kind::Job => one(workload::job(reading)?),
        Kind::CronJob => one(workload::cron_job(reading)?),
    })
}
