//! What a dump says about the controllers whose replicas keep running. kube-scheduler's model reads none of this.

use serde::{Deserialize, Serialize};

use super::LiveSpec;
use crate::Resources;
use crate::id::JobId;

/// A controller that keeps a number of replicas running, such as a Deployment or a StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicatedService {
    /// `KIND/NAMESPACE/NAME`.
    pub name: String,
    /// The jobs that have its pods. There are several if the pods ask for different things.
    pub jobs: Vec<JobId>,
    /// Its next rollout, if that starts new pods while old pods still run.
    pub rollout: Option<RollingUpdate>,
}

/// The next rolling update of a Deployment, if that changes nothing but an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollingUpdate {
    /// The limits within which the controller works.
    pub pace: RolloutPace,
    /// A pod of the next revision.
    pub spec: LiveSpec,
    /// What that pod asks for.
    pub limit: Resources,
}

/// The numbers of a Deployment's strategy, with percentages resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutPace {
    /// The number of pods that the Deployment wants.
    pub replicas: u32,
    /// The maximum number of extra pods.
    pub max_surge: u32,
    /// The maximum number of missing pods.
    pub max_unavailable: u32,
}
