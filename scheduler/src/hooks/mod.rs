//! Hooks: functions from outside of this workspace as stages. Users find them in `own`.

mod answers;
mod stateful;

use std::collections::BTreeMap;
use std::fmt;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use cell::TaskId;

use self::answers::Scorer;
use self::stateful::State;
pub use self::stateful::Stateful;
use crate::queue::{Queued, Round};
use crate::score::judge::Judge;
use crate::stage::{Event, Move, Rental, Resize};
use crate::state::view::View;

type OfTasks<T> = Arc<dyn Fn(&State, &View<'_>, &[TaskId]) -> Vec<T> + Send + Sync>;
type OfCell<T> = Arc<dyn Fn(&State, &View<'_>) -> Vec<T> + Send + Sync>;
type ForTask<T> = Arc<dyn Fn(&State, &View<'_>, TaskId, &[T]) -> Vec<f64> + Send + Sync>;
type OfMachines =
    Arc<dyn Fn(&State, &View<'_>, TaskId, &[usize], &[f64]) -> Vec<f64> + Send + Sync>;
type OfQueue = Arc<dyn Fn(&State, &mut Round<'_, '_, '_>, &[Queued]) + Send + Sync>;
type OfEvents = Arc<dyn Fn(&State, &View<'_>, &[Event]) + Send + Sync>;

/// The decisions that a policy leaves to functions. A wrong answer ends the run with a panic that names the hook,
/// its line and the task.
#[derive(Default)]
pub struct Hooks {
    order: Option<OfTasks<f64>>,
    admit: Option<OfTasks<f64>>,
    schedule: Option<OfQueue>,
    score: Option<OfMachines>,
    /// Whether `score` gets the base policy's scores.
    reads_base: bool,
    judge: Option<Arc<dyn Judge>>,
    victims: Option<ForTask<TaskId>>,
    reserve: Option<OfTasks<[f64; 2]>>,
    peak: Option<OfCell<[f64; 2]>>,
    timer: Option<(Duration, Duration, OfCell<Move>)>,
    resize: Option<(Duration, Duration, OfCell<Resize>)>,
    provision: Option<(Duration, OfCell<Rental>)>,
    is_timed_by_events: bool,
    on_events: Option<OfEvents>,
    state: State,
    noise: Option<f64>,
    /// Name, file and line of each hook that is set.
    places: BTreeMap<&'static str, String>,
    on_mistake: Option<Arc<dyn Fn(String) + Send + Sync>>,
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.places.keys()).finish()
    }
}

/// Two are equal if they are the same one.
impl PartialEq for Hooks {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Hooks {
    /// Orders the waiting tasks of a priority by a key for each, the least first. Ties keep the policy's order. A gang
    /// is represented by its largest task. A pass in which none of them can start may not ask.
    #[must_use]
    #[track_caller]
    pub fn order(
        self,
        hook: impl Fn(&View<'_>, &[TaskId]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        Self { order: Some(Arc::new(move |_, cell, tasks| hook(cell, tasks))), ..self }
            .here("order")
    }

    /// Gives each task that has never run the time before which it stays out of the queue. At that time the hook is
    /// asked again; after infinity, in every pass. A gang waits for its latest task.
    #[must_use]
    #[track_caller]
    pub fn admit(
        self,
        hook: impl Fn(&View<'_>, &[TaskId]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        Self { admit: Some(Arc::new(move |_, cell, tasks| hook(cell, tasks))), ..self }
            .here("admit")
    }

    /// Takes the place of [`Discipline::schedule`](crate::queue::Discipline::schedule). It gets the waiting jobs in
    /// their order, without those that the empty cell would not hold.
    #[must_use]
    #[track_caller]
    pub fn schedule(
        self,
        hook: impl Fn(&mut Round<'_, '_, '_>, &[Queued]) + Send + Sync + 'static,
    ) -> Self {
        Self { schedule: Some(Arc::new(move |_, round, jobs| hook(round, jobs))), ..self }
            .here("schedule")
    }

    /// Gives a finite score to each row on which a task fits, in place of the policy's whole score. The largest wins.
    /// It is asked for every task, and so is slower than a [`Score`](crate::own::score::Score), but may depend on anything.
    #[must_use]
    #[track_caller]
    pub fn score(
        self,
        hook: impl Fn(&View<'_>, TaskId, &[usize]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        Self {
            score: Some(Arc::new(move |_, cell, task, rows, _| hook(cell, task, rows))),
            reads_base: false,
            ..self
        }
        .here("score")
    }

    /// Does the same as [`Hooks::score`], and also gets the base policy's score of each row.
    ///
    /// ```
    /// use scheduler::Policy;
    /// use scheduler::own::Hooks;
    ///
    /// // shape-fit-2, plus a preference for machines that have room for the task's past peak.
    /// let hooks = Hooks::default().rescore(|cell, task, rows, base| {
    ///     let peak = cell.hourly_peaks(task).flatten().map(|[cpu, _ram]| cpu).fold(0.0, f64::max);
    ///     rows.iter().zip(base).map(|(&row, score)| score + peak.min(cell.free(row)[0])).collect()
    /// });
    /// let policy = Policy::by_name("shape-fit-2")?.with_hooks("room-for-bursts", hooks)?;
    /// assert!(policy.is_own());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    #[track_caller]
    pub fn rescore(
        self,
        hook: impl Fn(&View<'_>, TaskId, &[usize], &[f64]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        let score: OfMachines =
            Arc::new(move |_, cell, task, rows, base| hook(cell, task, rows, base));
        Self { score: Some(score), reads_base: true, ..self }.here("score")
    }

    /// Gives each possible victim of a preemptor a cost: at least 0, or infinity to spare it. On each machine the
    /// cheapest go first, and the machine with the least sum wins.
    #[must_use]
    #[track_caller]
    pub fn victims(
        self,
        hook: impl Fn(&View<'_>, TaskId, &[TaskId]) -> Vec<f64> + Send + Sync + 'static,
    ) -> Self {
        Self {
            victims: Some(Arc::new(move |_, cell, task, running| hook(cell, task, running))),
            ..self
        }
        .here("victims")
    }

    /// Gives each running task its reservation of CPU and RAM every five minutes. It is capped at the limit, and NaN
    /// leaves it to the built-in estimator.
    #[must_use]
    #[track_caller]
    pub fn reserve(
        self,
        hook: impl Fn(&View<'_>, &[TaskId]) -> Vec<[f64; 2]> + Send + Sync + 'static,
    ) -> Self {
        Self { reserve: Some(Arc::new(move |_, cell, tasks| hook(cell, tasks))), ..self }
            .here("reserve")
    }

    /// Predicts the peak CPU and RAM of each machine, which its tasks then reserve in proportion to their limits.
    /// NaN leaves it to [`Hooks::reserve`].
    #[must_use]
    #[track_caller]
    pub fn peak(self, hook: impl Fn(&View<'_>) -> Vec<[f64; 2]> + Send + Sync + 'static) -> Self {
        Self { peak: Some(Arc::new(move |_, cell| hook(cell))), ..self }.here("peak")
    }

    /// Migrates or evicts tasks at regular times. A migration adds `cost` to the task's run time. Moves that would
    /// break a rule are refused and counted.
    #[must_use]
    #[track_caller]
    pub fn timer(
        self,
        every: Duration,
        cost: Duration,
        hook: impl Fn(&View<'_>) -> Vec<Move> + Send + Sync + 'static,
    ) -> Self {
        Self { timer: Some((every, cost, Arc::new(move |_, cell| hook(cell)))), ..self }
            .here("timer")
    }

    /// Gives running elastic jobs other numbers of tasks at regular times, after the timer, whose period it shares. A job keeps
    /// its work and pauses for `cost`. The policy places new tasks. Sizes that would break a rule are refused and counted.
    #[must_use]
    #[track_caller]
    pub fn resize(
        self,
        every: Duration,
        cost: Duration,
        hook: impl Fn(&View<'_>) -> Vec<Resize> + Send + Sync + 'static,
    ) -> Self {
        Self { resize: Some((every, cost, Arc::new(move |_, cell| hook(cell)))), ..self }
            .here("resize")
    }

    /// Is the cluster autoscaler: asks for machines and returns them at regular times, after the pass. A returned machine is
    /// drained. What cannot be had, or would break a disruption budget, is refused and counted.
    #[must_use]
    #[track_caller]
    pub fn provision(
        self,
        every: Duration,
        hook: impl Fn(&View<'_>) -> Vec<Rental> + Send + Sync + 'static,
    ) -> Self {
        Self { provision: Some((every, Arc::new(move |_, cell| hook(cell)))), ..self }
            .here("provision")
    }

    /// Returns the period of [`Hooks::provision`], if that hook is set.
    #[must_use]
    pub fn provisions_every(&self) -> Option<Duration> {
        self.provision.as_ref().map(|it| it.0)
    }

    /// Asks [`Hooks::timer`] and [`Hooks::resize`] also whenever tasks have arrived or ended, before the pass, and [`Hooks::provision`]
    /// after it.
    #[must_use]
    #[track_caller]
    pub fn at_events(self) -> Self {
        Self { is_timed_by_events: true, ..self }.here("at_events")
    }

    /// Whether [`Hooks::at_events`] was called.
    #[must_use]
    pub fn is_timed_by_events(&self) -> bool {
        self.is_timed_by_events
    }

    /// Returns the pause of a job that [`Hooks::resize`] changes, if that hook is set.
    #[must_use]
    pub fn resize_cost(&self) -> Option<Duration> {
        self.resize.as_ref().map(|it| it.1)
    }

    /// Hears of all arrivals, starts and ends since its last call, oldest first: before each pass and timer, and at the
    /// end. Tasks that are there at the beginning arrive and start then.
    #[must_use]
    #[track_caller]
    pub fn on_events(self, hook: impl Fn(&View<'_>, &[Event]) + Send + Sync + 'static) -> Self {
        Self { on_events: Some(Arc::new(move |_, cell, events| hook(cell, events))), ..self }
            .here("on_events")
    }

    /// Declares that the policy sees true run times, each multiplied by a seeded log-normal factor with this σ.
    #[must_use]
    #[track_caller]
    pub fn oracle(self, noise: f64) -> Self {
        Self { noise: Some(noise), ..self }.here("oracle")
    }

    /// For hooks in another language: says where each was written, and who hears of a mistake before the panic.
    #[must_use]
    pub fn foreign(
        mut self,
        place: impl Fn(&str) -> String,
        on_mistake: impl Fn(String) + Send + Sync + 'static,
    ) -> Self {
        self.places.iter_mut().for_each(|(name, it)| *it = place(name));
        Self { on_mistake: Some(Arc::new(on_mistake)), ..self }
    }

    /// Takes a judge in the place of [`Hooks::score`]. It has to end a run by a panic.
    #[must_use]
    pub fn judged_by(self, judge: Arc<dyn Judge>) -> Self {
        Self { judge: Some(judge), ..self }
    }

    /// Returns what scores machines in the place of the base.
    pub(crate) fn judge(self: &Arc<Self>) -> Option<Arc<dyn Judge>> {
        let scorer = self.score.as_ref().map(|_| Arc::new(Scorer(Arc::clone(self))) as _);
        scorer.or_else(|| self.judge.clone())
    }

    /// Whether the hooks were made by [`Hooks::with_state`].
    #[must_use]
    pub fn has_state(&self) -> bool {
        self.state.is_there()
    }

    #[track_caller]
    fn here(mut self, name: &'static str) -> Self {
        let at = Location::caller();
        self.places.insert(name, format!("{name} ({}, line {})", at.file(), at.line()));
        self
    }

    /// Returns name, file and line of the first of these hooks that is set.
    #[must_use]
    pub fn first_of(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|&name| self.places.get(name)).map(String::as_str)
    }

    /// Returns the same for the hooks that only a replay asks.
    #[must_use]
    pub fn needs_replay(&self) -> Option<&str> {
        self.first_of(&[
            "admit",
            "schedule",
            "reserve",
            "peak",
            "timer",
            "resize",
            "provision",
            "oracle",
            "on_events",
        ])
    }

    /// Whether a hook is the discipline of the batch queue.
    #[must_use]
    pub fn schedules(&self) -> bool {
        self.schedule.is_some()
    }

    /// Returns the period of the timer, and the cost of a migration.
    #[must_use]
    pub fn timing(&self) -> Option<(Duration, Duration)> {
        self.timer
            .as_ref()
            .map(|it| (it.0, it.1))
            .or(self.resize.as_ref().map(|it| (it.0, Duration::ZERO)))
    }

    /// Returns the σ of the oracle, if there is one.
    #[must_use]
    pub fn noise(&self) -> Option<f64> {
        self.noise
    }

    pub(crate) fn fail(&self, text: String) -> ! {
        self.on_mistake.iter().for_each(|tell| tell(text.clone()));
        panic!("{text}")
    }
}

/// Why a Kubernetes base takes no `reserve` and no `peak`.
pub const NO_RECLAMATION: &str = "Kubernetes charges a pod its requests, and reclaims nothing";

/// Why a real kube-scheduler takes no other stage that orders or places.
pub const DECIDES_ALONE: &str =
    "kube-scheduler is an outside program that places pods one at a time from its own queue";

/// The error for hooks that a policy cannot honour.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct HookError(String);

impl Hooks {
    /// Returns the same hooks with a fresh state; `None` if they keep none, or belong to a run already.
    pub(crate) fn for_run(&self) -> Option<Self> {
        Some(Self {
            state: self.state.for_run()?,
            order: self.order.clone(),
            admit: self.admit.clone(),
            schedule: self.schedule.clone(),
            score: self.score.clone(),
            reads_base: self.reads_base,
            judge: self.judge.clone(),
            victims: self.victims.clone(),
            reserve: self.reserve.clone(),
            peak: self.peak.clone(),
            timer: self.timer.clone(),
            resize: self.resize.clone(),
            provision: self.provision.clone(),
            is_timed_by_events: self.is_timed_by_events,
            on_events: self.on_events.clone(),
            noise: self.noise,
            places: self.places.clone(),
            on_mistake: self.on_mistake.clone(),
        })
    }

    /// Checks the settings, and that the base can honour each hook.
    pub(crate) fn check_settings(
        &self,
        reclaims: bool,
        is_external: bool,
    ) -> Result<(), HookError> {
        const YEAR: Duration = Duration::from_secs(365 * 86_400);
        let is_odd =
            |(every, cost)| !(Duration::from_secs(1)..=YEAR).contains(&every) || cost > YEAR;
        for (is_wrong, names, problem) in [
            (!reclaims, &["reserve", "peak"][..], NO_RECLAMATION),
            (
                is_external,
                &["order", "score", "victims", "timer", "resize", "provision"],
                DECIDES_ALONE,
            ),
            (
                self.timing().is_none() && self.provision.is_none(),
                &["at_events"],
                "it needs the hook `timer`, `resize` or `provision`",
            ),
            (
                self.provisions_every().is_some_and(|it| is_odd((it, it))),
                &["provision"],
                "the period is from a second to a year",
            ),
            (
                self.resize.as_ref().is_some_and(|it| {
                    is_odd((it.0, it.1)) || Some(it.0) != self.timing().map(|it| it.0)
                }),
                &["resize"],
                "the period is from a second to a year and that of the timer, and the cost at most a year",
            ),
            (
                self.timing().is_some_and(is_odd),
                &["timer"],
                "the period is from a second to a year, and the cost at most a year",
            ),
            (
                self.noise.is_some_and(|it| !(0.0..=10.0).contains(&it)),
                &["oracle"],
                "the noise is from 0 to 10",
            ),
        ] {
            if let Some(place) = self.first_of(names).filter(|_| is_wrong) {
                return Err(HookError(format!("{place}: {problem}")));
            }
        }
        Ok(())
    }
}
