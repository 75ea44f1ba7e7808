//! Hooks that share a state, which each run gets anew.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cell::TaskId;

use super::Hooks;
use crate::queue::{Queued, Round};
use crate::stage::{Event, Move, Rental, Resize};
use crate::state::view::View;

/// A `Mutex<S>` for some `S`.
type Value = Box<dyn Any + Send + Sync>;

/// The state of some hooks, if they have one.
#[derive(Default)]
pub(crate) struct State {
    value: Option<Value>,
    /// Makes the value for a run; `None` once it has.
    make: Option<Arc<dyn Fn() -> Value + Send + Sync>>,
}

impl State {
    pub(super) fn for_run(&self) -> Option<Self> {
        Some(Self { value: Some(self.make.as_ref()?()), make: None })
    }

    pub(super) fn is_there(&self) -> bool {
        self.value.is_some()
    }

    fn lock<S: 'static>(&self) -> &Mutex<S> {
        let value = self.value.as_ref().and_then(|it| it.downcast_ref());
        value.expect("`Stateful<S>` has put an `S` there")
    }

    /// A run asks one hook at a time, so waiting for the lock would be a deadlock.
    fn with<S: 'static, T>(&self, hook: impl FnOnce(&mut S) -> T) -> T {
        let Ok(mut state) = self.lock().try_lock() else {
            panic!(
                "the state of the hooks is locked: `schedule` has to unlock it before it starts a job"
            );
        };
        hook(&mut state)
    }
}

/// [`Hooks`] that get a state as their first parameter. [`Hooks::with_state`] makes them, and `into()` ends the list.
#[derive(Debug)]
pub struct Stateful<S>(Hooks, PhantomData<fn() -> S>);

impl<S> From<Stateful<S>> for Hooks {
    fn from(stateful: Stateful<S>) -> Self {
        stateful.0
    }
}

impl Hooks {
    /// Begins hooks that share a state. Each replay and each packing gets a fresh one from `make`, so runs do not
    /// influence each other, on any number of threads.
    ///
    /// ```
    /// use std::collections::BTreeMap;
    ///
    /// use scheduler::Policy;
    /// use scheduler::own::{EventKind, Hooks};
    ///
    /// // Prefers the machines on which the fewest tasks have failed.
    /// let hooks = Hooks::with_state(BTreeMap::<usize, f64>::new)
    ///     .on_events(|failures, _cell, events| {
    ///         let failed = events.iter().filter(|it| it.kind == EventKind::Fail);
    ///         failed.filter_map(|it| it.machine).for_each(|row| *failures.entry(row).or_default() += 1.0);
    ///     })
    ///     .score(|failures, _cell, _task, rows| {
    ///         rows.iter().map(|row| -failures.get(row).unwrap_or(&0.0)).collect()
    ///     });
    /// let policy = Policy::by_name("borg-hybrid")?.with_hooks("wary", hooks.into())?;
    /// assert!(policy.is_own());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn with_state<S: Send + 'static>(
        make: impl Fn() -> S + Send + Sync + 'static,
    ) -> Stateful<S> {
        let make = move || Box::new(Mutex::new(make())) as Value;
        let state = State { value: Some(make()), make: Some(Arc::new(make)) };
        Stateful(Self { state, ..Self::default() }, PhantomData)
    }
}

impl<S: 'static> Stateful<S> {
    /// Does the same as [`Hooks::on_events`].
    #[must_use]
    #[track_caller]
    pub fn on_events(
        self,
        hook: impl Fn(&mut S, &View<'_>, &[Event]) + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            on_events: Some(Arc::new(move |it, cell, events| it.with(|it| hook(it, cell, events)))),
            ..self.0
        };
        Self(hooks.here("on_events"), PhantomData)
    }

    /// Does the same as [`Hooks::admit`].
    #[must_use]
    #[track_caller]
    pub fn admit(
        self,
        hook: impl Fn(&mut S, &View<'_>, &[TaskId]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            admit: Some(Arc::new(move |it, cell, tasks| it.with(|it| hook(it, cell, tasks)))),
            ..self.0
        };
        Self(hooks.here("admit"), PhantomData)
    }

    /// Does the same as [`Hooks::order`].
    #[must_use]
    #[track_caller]
    pub fn order(
        self,
        hook: impl Fn(&mut S, &View<'_>, &[TaskId]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            order: Some(Arc::new(move |it, cell, tasks| it.with(|it| hook(it, cell, tasks)))),
            ..self.0
        };
        Self(hooks.here("order"), PhantomData)
    }

    /// Does the same as [`Hooks::schedule`]. It gets the state behind a lock, and must not hold that while it starts a
    /// job, which asks `score` and `victims`.
    #[must_use]
    #[track_caller]
    pub fn schedule(
        self,
        hook: impl Fn(&Mutex<S>, &mut Round<'_, '_, '_>, &[Queued]) + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            schedule: Some(Arc::new(move |it, round, jobs| hook(it.lock(), round, jobs))),
            ..self.0
        };
        Self(hooks.here("schedule"), PhantomData)
    }

    /// Does the same as [`Hooks::score`].
    #[must_use]
    #[track_caller]
    pub fn score(
        self,
        hook: impl Fn(&mut S, &View<'_>, TaskId, &[usize]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            reads_base: false,
            score: Some(Arc::new(move |it, cell, task, rows, _| {
                it.with(|it| hook(it, cell, task, rows))
            })),
            ..self.0
        };
        Self(hooks.here("score"), PhantomData)
    }

    /// Does the same as [`Hooks::rescore`].
    #[must_use]
    #[track_caller]
    pub fn rescore(
        self,
        hook: impl Fn(&mut S, &View<'_>, TaskId, &[usize], &[f64]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            reads_base: true,
            score: Some(Arc::new(move |state, cell, task, rows, base| {
                state.with(|state| hook(state, cell, task, rows, base))
            })),
            ..self.0
        };
        Self(hooks.here("score"), PhantomData)
    }

    /// Does the same as [`Hooks::victims`].
    #[must_use]
    #[track_caller]
    pub fn victims(
        self,
        hook: impl Fn(&mut S, &View<'_>, TaskId, &[TaskId]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            victims: Some(Arc::new(move |it, cell, task, running| {
                it.with(|it| hook(it, cell, task, running))
            })),
            ..self.0
        };
        Self(hooks.here("victims"), PhantomData)
    }

    /// Does the same as [`Hooks::reserve`].
    #[must_use]
    #[track_caller]
    pub fn reserve(
        self,
        hook: impl Fn(&mut S, &View<'_>, &[TaskId]) -> Vec<[f64; 2]> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            reserve: Some(Arc::new(move |it, cell, tasks| it.with(|it| hook(it, cell, tasks)))),
            ..self.0
        };
        Self(hooks.here("reserve"), PhantomData)
    }

    /// Does the same as [`Hooks::peak`].
    #[must_use]
    #[track_caller]
    pub fn peak(
        self,
        hook: impl Fn(&mut S, &View<'_>) -> Vec<[f64; 2]> + Send + Sync + 'static,
    ) -> Self {
        let hooks =
            Hooks { peak: Some(Arc::new(move |it, cell| it.with(|it| hook(it, cell)))), ..self.0 };
        Self(hooks.here("peak"), PhantomData)
    }

    /// Does the same as [`Hooks::timer`].
    #[must_use]
    #[track_caller]
    pub fn timer(
        self,
        every: Duration,
        cost: Duration,
        hook: impl Fn(&mut S, &View<'_>) -> Vec<Move> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            timer: Some((every, cost, Arc::new(move |it, cell| it.with(|it| hook(it, cell))))),
            ..self.0
        };
        Self(hooks.here("timer"), PhantomData)
    }

    /// Does the same as [`Hooks::resize`].
    #[must_use]
    #[track_caller]
    pub fn resize(
        self,
        every: Duration,
        cost: Duration,
        hook: impl Fn(&mut S, &View<'_>) -> Vec<Resize> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            resize: Some((every, cost, Arc::new(move |it, cell| it.with(|it| hook(it, cell))))),
            ..self.0
        };
        Self(hooks.here("resize"), PhantomData)
    }

    /// Does the same as [`Hooks::provision`].
    #[must_use]
    #[track_caller]
    pub fn provision(
        self,
        every: Duration,
        hook: impl Fn(&mut S, &View<'_>) -> Vec<Rental> + Send + Sync + 'static,
    ) -> Self {
        let hooks = Hooks {
            provision: Some((every, Arc::new(move |it, cell| it.with(|it| hook(it, cell))))),
            ..self.0
        };
        Self(hooks.here("provision"), PhantomData)
    }
}
