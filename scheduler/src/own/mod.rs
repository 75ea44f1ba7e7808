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
//! - `columns`: machines as columns.
//! - `desk`: the part of a pass that asks a judge.
//! - `ranking`: the scores that a class keeps.

pub mod hooks;
pub mod score;
pub mod view;

mod answers;
mod columns;
mod desk;
mod ranking;

use std::borrow::Cow;
use std::fmt;
use std::sync::{Arc, RwLock};

use cell::{Job, Task, TaskId};

pub(crate) use self::answers::Costs;
pub use self::columns::Machines;
pub(crate) use self::desk::{Answer, Desk, choose};
pub use self::hooks::{HookError, Hooks, Move};
pub use self::view::View;
use crate::pass::{AnyPass, Pass, PassOptions};
use crate::policy::{Base, Policy, builtin};
use crate::score::{Ask, HostView, RowScore};
use crate::snapshot::Snapshot;

/// The way in which a [`Judge`] is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// For each task anew, about all machines on which it fits.
    EachTask,
    /// Once for each class of equal tasks, and then about machines that have changed. The score may
    /// depend on the task's request and on the one machine only.
    EachClass,
    /// For the queue, in parts of at most so many tasks.
    Queue(usize),
}

/// A task that wants a place.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// The task.
    pub id: TaskId,
    /// Its job.
    pub job: &'a Job,
    /// The task in its job.
    pub task: &'a Task,
    /// Its request as the accounting charges it.
    pub ask: Ask,
}

/// The situation in which a [`Judge`] is asked.
#[derive(Clone, Copy, Debug)]
pub struct Scene<'a> {
    /// All machines, by their rows.
    pub machines: &'a Machines,
    /// The tasks on them.
    pub snapshot: &'a Snapshot<'a>,
    /// Where the tasks of the question fit.
    pub fitting: Fitting<'a>,
}

/// Tells where the tasks of a question fit now, by their room and by all hard rules.
#[derive(Clone, Copy)]
pub struct Fitting<'a> {
    task_count: usize,
    rows: &'a dyn Fn(usize) -> Vec<u32>,
}

impl Fitting<'_> {
    /// Returns the number of tasks in the question.
    #[must_use]
    pub fn task_count(&self) -> usize {
        self.task_count
    }

    /// Returns the rows on which a task of the question fits, in ascending order.
    ///
    /// # Panics
    /// If the question has no task at this position.
    #[must_use]
    pub fn rows(&self, position: usize) -> Vec<u32> {
        (self.rows)(position)
    }
}

impl fmt::Debug for Fitting<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fitting")
    }
}

/// A judge gave no usable answer and has noted why. The pass ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped;

/// A policy that sees all machines at once.
pub trait Judge: Send + Sync {
    /// Returns how the judge wants to be asked.
    fn asked(&self) -> Asked;

    /// Scores the machines in these rows for a task that fits on each of them. The largest score wins,
    /// and a hash breaks ties. The answer has a finite number for each row.
    ///
    /// # Errors
    /// If there is no such answer.
    fn score(&self, task: Wanted<'_>, rows: &[u32], scene: Scene<'_>) -> Result<Vec<f64>, Stopped>;

    /// Chooses a row for each task of a queue, or none. Only those are carried out that fit when their
    /// turn comes. The answer may be for the first tasks only, at least one: the others come again.
    ///
    /// # Errors
    /// If there is no such answer.
    fn plan(&self, tasks: &[Wanted<'_>], scene: Scene<'_>) -> Result<Vec<Option<u32>>, Stopped>;

    /// Is told when a task did not fit on the row that [`Judge::plan`] chose.
    fn refused(&self, task: Wanted<'_>, row: u32);

    /// Whether a plan depends on the time, so that a task which it holds back has to be offered again although nothing
    /// has happened.
    fn reads_time(&self) -> bool {
        false
    }
}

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

/// A score that leaves the choice to a judge.
#[derive(Clone)]
struct Judged(Arc<dyn Judge>);

impl RowScore for Judged {
    type Columns = ();
    type Class = ();

    fn columns(&self, _host: &HostView) {}

    fn class(&self, _ask: &Ask, _shapes: &[(f64, f64)]) {}

    fn score(&self, _class: &(), _columns: &()) -> f64 {
        0.5
    }

    fn score_wide(&self, _class: &(), _ask: &Ask, _host: &HostView) -> f64 {
        0.5
    }

    const IS_JUDGED: bool = true;

    fn judge(&self) -> Option<Arc<dyn Judge>> {
        Some(Arc::clone(&self.0))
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
