//! The stages of a policy that an extender of kube-scheduler can carry: the score, and the cost of victims.

use super::{Base, Policy};
use crate::hooks::Hooks;
use crate::score::judge::Asked;
use crate::stage::Victims;

/// The error for a hook, here with its name, that kube-scheduler never asks an extender about.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{0} cannot run in an extender of kube-scheduler, which carries only `score` and `victims`"
)]
pub struct Uncarried(pub String);

impl Policy {
    /// Returns the policy as an extender runs it, with one state for all its decisions.
    pub(crate) fn for_advice(&self) -> Result<Self, Uncarried> {
        if let Some(place) =
            self.hooks().and_then(|hooks| hooks.first_of(&["order"]).or(hooks.needs_replay()))
        {
            return Err(Uncarried(place.to_owned()));
        }
        let hook = self.hooks.as_ref().and_then(Hooks::judge);
        let base = if let Base::Own(own) = &self.base { own.judge() } else { None };
        if hook.iter().chain(&base).any(|judge| matches!(judge.asked(), Asked::Queue(_))) {
            return Err(Uncarried(format!("the hook `plan` of {}", self.name)));
        }

        let mut policy = self.for_run().into_owned();
        if hook.is_some_and(|judge| !judge.reads_base()) && self.has_usual_filters() {
            // Nothing is left of the base, and Kubernetes' model would take far longer to set up for each pod.
            policy.base = Base::BestFit;
        }
        Ok(policy)
    }

    pub(crate) fn victims(&self) -> Option<&dyn Victims> {
        self.hooks().filter(|hooks| hooks.first_of(&["victims"]).is_some()).map(|hooks| hooks as _)
    }
}
