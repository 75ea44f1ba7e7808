//! What a dump says about the controllers whose replicas keep running. kube-scheduler's model reads none of this.

use serde::{Deserialize, Serialize};

use super::LiveSpec;
use super::recording::PodCount;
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

impl RolloutPace {
    /// Resolves the bounds of a strategy. Each is 25 % if it is not stated.
    ///
    /// Source: `ResolveFenceposts` in `pkg/controller/deployment/util`, and the defaults of `apps/v1`.
    #[must_use]
    pub fn of(replicas: u32, surge: Option<PodCount>, unavailable: Option<PodCount>) -> Self {
        let hundredths = |bound: Option<PodCount>| match bound.unwrap_or(PodCount::Percent(25)) {
            PodCount::Number(number) => 100 * u64::from(number),
            PodCount::Percent(percent) => u64::from(percent) * u64::from(replicas),
        };
        let at_most_all = |count: u64| u32::try_from(count).unwrap_or(u32::MAX).min(replicas);

        let max_surge = at_most_all(hundredths(surge).div_ceil(100));
        // If both bounds come to 0, the controller lets one pod be missing.
        let max_unavailable =
            at_most_all(hundredths(unavailable) / 100).max(u32::from(max_surge == 0));
        Self { replicas, max_surge, max_unavailable }
    }
}
