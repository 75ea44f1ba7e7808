//! Policies from outside of this workspace.
//!
//! A score in Rust is a [`RowScore`], as the built-in ones are, and as fast: [`Policy::own`] makes a
//! policy of it. A [`Judge`] instead sees all machines at once as columns of numbers, which suits
//! languages that compute on arrays: [`Policy::judged`]. It scores machines for one task after the
//! other, or plans a queue as a whole. In both cases the pass filters machines before the policy sees
//! them, and checks the answer.
//!
//! [`add_policy`] makes a policy known by its name.
//!
//! - [`score`]: the easiest way, one function from a task and a machine to a number.
//! - [`hooks`]: all other decisions. `answers` checks what hooks say, and [`view`] is what they see.

pub mod hooks;
pub mod score;

mod answers;

use std::borrow::Cow;
use std::fmt;
use std::sync::{Arc, RwLock};

pub(crate) use self::answers::Costs;
pub use self::hooks::{HookError, Hooks, Move};
use crate::pass::{AnyPass, Pass, PassOptions};
use crate::policy::{Base, Policy, builtin};
use crate::score::RowScore;
pub use crate::score::columns::Machines;
use crate::score::judge::Judged;
pub use crate::score::judge::{Asked, Fitting, Judge, Scene, Stopped, Wanted};
use crate::state::snapshot::Snapshot;
pub use crate::state::view::{self, View};

/// A policy from outside: something that begins a pass.
#[derive(Clone)]
pub struct Own(Arc<dyn Begin>);

impl fmt::Debug for Own {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Own")
    }
}

/// Two are equal if they are the same one.
impl PartialEq for Own {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

trait Begin: Send + Sync {
    fn begin<'a, 'c: 'a>(
        &self,
        snapshot: Snapshot<'c>,
        options: &'a PassOptions<'a>,
    ) -> Box<dyn AnyPass<'c> + 'a>;
}

impl<S: RowScore + Clone + Send + 'static> Begin for S {
    fn begin<'a, 'c: 'a>(
        &self,
        snapshot: Snapshot<'c>,
        options: &'a PassOptions<'a>,
    ) -> Box<dyn AnyPass<'c> + 'a> {
        Box::new(Pass::new(self.clone(), snapshot, options))
    }
}

impl Own {
    pub(crate) fn begin<'a, 'c: 'a>(
        &self,
        snapshot: Snapshot<'c>,
        options: &'a PassOptions<'a>,
    ) -> Box<dyn AnyPass<'c> + 'a> {
        self.0.begin(snapshot, options)
    }
}

impl Policy {
    /// Makes a policy of a score. The queue is Borg's, and all machines are scored.
    #[must_use]
    pub fn own(
        name: impl Into<Cow<'static, str>>,
        about: &'static str,
        score: impl RowScore + Clone + Send + 'static,
    ) -> Self {
        Self::new(name.into(), about, Base::Own(Own(Arc::new(score))))
    }

    /// Makes a policy of a judge. The queue is Borg's.
    #[must_use]
    pub fn judged(
        name: impl Into<Cow<'static, str>>,
        about: &'static str,
        judge: Arc<dyn Judge>,
    ) -> Self {
        Self::new(name.into(), about, Base::Own(Own(Arc::new(Judged(judge)))))
    }
}

/// Policies from outside that are known by their names. A program adds them before it does anything
/// else, so that the same command line means the same on every run.
static OWN: RwLock<Vec<Policy>> = RwLock::new(Vec::new());

/// The error for a policy with the name of a built-in one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is the name of a built-in policy: choose another one")]
pub struct NameTaken(String);

/// Makes a policy known by its name, as the built-in ones are. It takes the place of an earlier one
/// from outside with the same name.
///
/// # Errors
/// If a built-in policy has the name.
pub fn add_policy(policy: Policy) -> Result<(), NameTaken> {
    if builtin().iter().any(|known| known.name() == policy.name()) {
        return Err(NameTaken(policy.name().to_owned()));
    }
    let mut own = OWN.write().unwrap_or_else(std::sync::PoisonError::into_inner);
    own.retain(|known| known.name() != policy.name());
    own.push(policy);
    Ok(())
}

/// Returns the policies from outside.
pub(crate) fn added() -> Vec<Policy> {
    OWN.read().unwrap_or_else(std::sync::PoisonError::into_inner).clone()
}
