//! Borg's pass, the [`Place`] stage of every policy that has a score.
//!
//! For each task in queue order, the pass finds the feasible hosts, scores them and chooses the
//! best; if there is none, it tries preemption. The same snapshot, tasks, [`Policy`](crate::Policy) and seed give
//! the same plan. The switches of [`Speed`] change only how long that takes.
//!
//! A decision takes these steps:
//!
//! 1. The task's equivalence class is looked up. Its score table is filled, or updated with the
//!    rows that changed since its last use.
//! 2. The best key is found through an index, or, if the policy samples, among the first feasible
//!    hosts from a random start on. A key is 0 for an infeasible host, otherwise score and
//!    tie-break. If the score has an upper bound, only blocks of machines that may hold the best
//!    host are scored.
//! 3. A policy that visits machines in a shuffled order keeps no table and scores only what it
//!    visits (`shuffle`).
//! 4. If no host is feasible, the host is chosen whose preemption victims matter least. Victims go
//!    back to the queue.
//! 5. Placing the task changes one row, which is appended to a journal of changes.
//!
//! `shape-fit` keeps no tables either, because its prices change with every placement: see `shapes`, `learner` and `grid`.
//! `shape-fit-2` and `load-aware` choose in `safe_search`, by the terms of `safety`, which reads `replicas`, `peaks` and `loads`.
//!
//! Preemption:
//!
//! - `preempt`: chooses the host and a minimal set of victims.
//! - `least_loss`: looks for victims that lose less, and lets the task wait if that loses least.
//! - `evictable`: the possible victims on each host.
//! - `offers`: how much a preemption on each machine would hurt, by class of tasks; a lower bound
//!   until the exact value matters.
//! - `disruption`: how many more tasks of each job a pass may evict.
//!
//! Speed. None of these changes a plan:
//!
//! - `scorer`: the loops over rows, which alone are compiled for each score.
//! - `backlog`, `ordered`: a standing pass tries only the tasks for which something has changed.
//! - `parked`: finds those among many classes that fit the freed room.
//! - `equivalence`: tasks with the same demand and rules share a class.
//! - `score_cache`: keeps the scores of each class, and notes how current they are.
//! - `score_table`: a key for each machine, with an index, for policies that sample and scores
//!   without an upper bound.
//! - `score_bounds`: one bound for each block of similar machines, for the exact best of scores
//!   that have an upper bound.
//!
//! Source: Borg (EuroSys '15) §3.2 (queue, feasibility, scoring, preemption) and §3.4 (score
//! caching, equivalence classes, relaxed randomization).

mod advice;
mod backlog;
mod cluster;
mod desk;
mod disruption;
mod equivalence;
mod evictable;
mod fitting_rows;
mod grid;
mod judged;
mod learner;
mod least_loss;
mod loads;
mod offers;
mod ordered;
mod parked;
mod peaks;
mod preempt;
mod preemption;
mod ranking;
mod replicas;
mod rows;
mod safe_search;
mod safety;
mod score_blocks;
mod score_bounds;
mod score_cache;
mod score_table;
mod scorer;
mod shapes;
mod shuffle;
mod standing;
mod windows;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::{JobId, Priority, TaskId};

use self::backlog::{Backlog, Freed};
use self::desk::Desk;
use self::equivalence::{Class, ClassIndex, Classes};
use self::learner::Learner;
use self::least_loss::Weighing;
use self::rows::Needs;
use self::safety::Safety;
use self::score_blocks::Blocks;
use self::score_cache::{ClassTable, Fresh, ScoreCache, Scores};
use self::score_table::{Best, Key, ScoreTable, key};
use self::scorer::{Plain, Scorer, Traits};
use self::shuffle::Shuffle;
use self::standing::Standing;
use crate::peers::shuffle::Limit;
use crate::random::mix;
use crate::score::best_fit::BestFit;
use crate::score::judge::{Asked, Judge};
use crate::score::shape_fit::safety::Parts;
use crate::score::terms::Weights;
use crate::score::{HostView, RowScore};
use crate::stage::{Assignment, Picky, Place, Queue, Rota, Settings};
use crate::state::feasible::{self, HardRules};
use crate::state::job_state::JobState;
use crate::state::snapshot::{Snapshot, exact};

/// The rule for which feasible hosts are scored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Examine {
    /// All hosts: the chosen host is the best of all.
    All,
    /// Relaxed randomization (Borg §3.4): hosts from a random start on, until `enough` feasible
    /// ones were found.
    Relaxed {
        /// Number of feasible hosts to score, at least 1.
        enough: usize,
    },
    /// Machines in a random order, a new one for each decision; see [`crate::peers::shuffle`].
    Shuffled(Limit),
}

/// All that a pass begins with, but its score.
pub(crate) struct Setup<'a, 'c> {
    pub snapshot: Snapshot<'c>,
    pub options: Settings<'a>,
    pub weights: Weights,
    pub examine: Examine,
    /// Whether the plan of a judge may evict tasks.
    pub judge_preempts: bool,
    /// Whether the score may choose GPU devices at random.
    pub draws_devices: bool,
    /// A judge that chooses in place of the score, and reads that score.
    pub rescorer: Option<Arc<dyn Judge>>,
}

impl<'a, 'c: 'a> Setup<'a, 'c> {
    /// Begins the pass.
    pub(crate) fn scored_by(self, score: impl RowScore + 'static) -> Box<dyn Place<'c> + 'a> {
        self.begin(scorer::of(score))
    }

    /// Begins a pass of `shape-fit`. Among allocs, best fit decides.
    pub(crate) fn by_shapes(self, parts: Option<Parts>) -> Box<dyn Place<'c> + 'a> {
        let (scorer, traits) = scorer::of(BestFit);
        let setup = Self { draws_devices: false, ..self };
        setup.begin((scorer, Traits { learns: true, parts, has_upper: false, ..traits }))
    }

    #[inline(never)]
    fn begin(self, score: (Box<dyn Scorer>, Traits)) -> Box<dyn Place<'c> + 'a> {
        Box::new(Standing::new(Pass::new(score, self)))
    }
}

/// A pass in progress.
pub(crate) struct Pass<'a, 'c> {
    scorer: Box<dyn Scorer>,
    traits: Traits,
    /// The judge whose scores the judge of `traits` reads, if the base policy is a judge too.
    base_judge: Option<Arc<dyn Judge>>,
    pub(crate) snapshot: Snapshot<'c>,
    options: Settings<'a>,
    examine: Examine,
    judge_preempts: bool,
    draws_devices: bool,
    weights: Weights,
    inverse_weights: f64,
    /// Tie-break seed of each row. It depends on the machine and not on the number of the row.
    row_ties: Vec<u64>,
    shapes: Vec<(f64, f64)>,
    classes: Classes,
    needs: Vec<Needs>,
    /// Number of tasks of each class that are still in the queue.
    waiting: Vec<usize>,
    tables: ScoreCache,
    pub(crate) job_states: BTreeMap<JobId, JobState>,
    /// The layout of machines in blocks for classes to come; `None` if the pass keeps tables with a
    /// key for each machine.
    blocks: Option<Blocks>,
    /// Changed rows, oldest first; may repeat.
    journal: Vec<usize>,
    decision_count: u64,
    /// The random order in which [`Examine::Shuffled`] visits machines.
    pub(crate) shuffle: Shuffle,
    /// Packages that each machine has installed beyond its own list, by row: those of the
    /// jobs that run there.
    installed: BTreeMap<usize, BTreeSet<Cow<'c, str>>>,
    /// Created when the first task finds no feasible host.
    evictions: Option<preempt::Ledger>,
    picky: Option<Picky<'a>>,
    /// Number of changes so far that may have made room for a task.
    news_count: u64,
    /// For each class, the highest priority at which it last found neither room nor victims, and
    /// `news_count` at that time.
    hopeless: Vec<Option<(Priority, u64)>>,
    /// `news_count` at the latest entry of `hopeless`.
    last_hopeless_news: Option<u64>,
    /// Whether the pass goes on after its queue is empty, so that its tables stay useful.
    is_standing: bool,
    /// Whether victims go back to the queue of the same pass. Beside a batch queue, the session sorts them out.
    requeues: bool,
    /// Whether a task that finds no room may evict others.
    preempts: bool,
    /// Columns and scores for a judge from outside.
    pub(crate) desk: Desk,
    /// Whether such a judge ended the pass.
    pub(crate) is_stopped: bool,
    /// Tasks that wait only because a plan which reads the time said so, or a hook spared their victims.
    held_back: Vec<TaskId>,
    weighing: Weighing,
    /// The tasks below production that have got a place, and whose start the owner's stakes have not shown yet.
    starting: Vec<TaskId>,
    backlog: Backlog,
    /// `None` unless users take turns from one pass to the next.
    rota: Option<Rota>,
    pub(crate) freed: Freed,
    /// Whether a class that fits nowhere can come to fit only on the rows of `freed`.
    pub(crate) has_local_rules: bool,
    /// The only rows on which the present task may find a place, if the backlog knows them.
    pub(crate) candidates: Option<Vec<usize>>,
    learner: Option<Box<Learner>>,
    safety: Option<Box<Safety>>,
    /// The task whose place is to be explained, with the explanation.
    explained: Option<(TaskId, Vec<String>)>,
}

/// The decisions for a queue of tasks, as in [`Plan`].
#[derive(Debug, Default)]
pub(crate) struct Decisions {
    pub assignments: Vec<Assignment>,
    /// Tasks that lost their places, each with the index of the assignment that it made room for:
    /// the victims, and for an alloc also the tasks inside it.
    pub evicted: Vec<(usize, TaskId)>,
    pub pending: Vec<TaskId>,
    pub is_complete: bool,
}

impl<'a, 'c> Pass<'a, 'c> {
    fn new((scorer, mut traits): (Box<dyn Scorer>, Traits), setup: Setup<'a, 'c>) -> Self {
        let Setup { snapshot, options, weights, examine, judge_preempts, draws_devices, rescorer } =
            setup;
        let base_judge = rescorer.and_then(|rescorer| traits.judge.replace(rescorer));
        let is_exact = examine == Examine::All && options.speed.index;
        let by_blocks = is_exact && traits.has_upper;
        let mut pass = Self {
            row_ties: Vec::with_capacity(snapshot.hosts.len()),
            shapes: Vec::new(),
            classes: Classes::new(&snapshot),
            needs: Vec::new(),
            waiting: Vec::new(),
            tables: ScoreCache::new(options.speed, by_blocks, snapshot.machine_count()),
            job_states: BTreeMap::new(),
            blocks: None,
            journal: Vec::new(),
            decision_count: 0,
            shuffle: Shuffle::of(snapshot.machine_count()),
            installed: BTreeMap::new(),
            evictions: None,
            picky: Picky::of(snapshot.cell, options.pending_limit),
            news_count: 0,
            hopeless: Vec::new(),
            last_hopeless_news: None,
            is_standing: false,
            requeues: true,
            preempts: true,
            desk: Desk::default(),
            is_stopped: false,
            held_back: Vec::new(),
            weighing: Weighing::default(),
            starting: Vec::new(),
            backlog: Backlog::default(),
            rota: None,
            freed: Freed::default(),
            has_local_rules: false,
            candidates: None,
            learner: traits.learns.then(|| Box::new(Learner::new(&snapshot, traits.parts))),
            safety: traits.parts.map(|parts| Box::new(Safety::new(&snapshot, parts))),
            explained: None,
            inverse_weights: 1.0 / weights.sum(),
            scorer,
            traits,
            base_judge,
            snapshot,
            options,
            examine,
            judge_preempts,
            draws_devices,
            weights,
        };
        pass.shapes =
            pass.snapshot.shapes.iter().map(|&(cpu, ram)| (exact(cpu), exact(ram))).collect();
        pass.scorer.reserve(pass.snapshot.hosts.len());
        for row in 0..pass.snapshot.hosts.len() {
            pass.push_row(row);
        }
        if pass.traits.least_name_wins_ties {
            pass.rank_by_name();
        }
        pass.install_all();
        if by_blocks {
            pass.lay_out();
        }
        pass
    }

    /// Decides about a queue of tasks, and carries the decisions out on the snapshot.
    pub(crate) fn decide(&mut self, tasks: &[TaskId]) -> Decisions {
        let cell = self.snapshot.cell;
        let mut queue = Queue::new(cell, tasks, self.options.queue);
        for &task in tasks {
            let class = self.class_of(task);
            self.waiting[class] += 1;
        }
        let mut decisions =
            Decisions { assignments: Vec::with_capacity(tasks.len()), ..Decisions::default() };
        let mut pending = Vec::new();
        let mut is_complete = true;
        if let Some(judge) = self.traits.judge.clone()
            && let Asked::Queue(size) = judge.asked()
        {
            return self.decide_in_parts(&mut queue, &*judge, size);
        }
        let mut retried_at = self.news_count;
        while let Some(task) =
            self.next(&mut queue).or_else(|| self.retry(&mut retried_at, &mut pending, &mut queue))
        {
            self.decision_count += 1;
            let class = self.class_of(task);
            self.waiting[class] -= 1;
            let Some((row, victims)) = self.find_place(class, task) else {
                self.end_nomination(task);
                if !self.is_standing {
                    self.learn_waiting(task, false);
                }
                pending.push(task);
                if self.gives_up(&pending) {
                    is_complete = false;
                    break;
                }
                continue;
            };
            let known = decisions.evicted.len();
            self.assign(task, row, victims, &mut decisions);
            self.requeue(&decisions.evicted[known..], &mut queue);
        }
        Decisions { pending, is_complete, ..decisions }
    }

    fn next(&self, queue: &mut Queue) -> Option<TaskId> {
        queue.next(self.options.order.as_deref(), &self.snapshot)
    }

    /// Evicts the victims and places the task.
    fn assign(&mut self, task: TaskId, row: usize, victims: Vec<TaskId>, to: &mut Decisions) {
        for &victim in &victims {
            for evicted in self.remove(victim) {
                self.ledger_mut().evicted(evicted);
                to.evicted.push((to.assignments.len(), evicted));
            }
        }
        self.end_patience(task);
        self.place(task, row);
        let gpu_devices = self.snapshot.placement(task).map_or(0, |at| at.gpu_devices);
        to.assignments.push(Assignment { task, row, gpu_devices, victims });
    }

    /// Returns the row for a task and the tasks that have to be evicted there, or `None` if it fits
    /// nowhere.
    fn find_place(&mut self, class: ClassIndex, task: TaskId) -> Option<(usize, Vec<TaskId>)> {
        let priority = self.snapshot.cell.job(task.job).priority;
        // Whoever is less important finds no more victims, and other placements only take room.
        let is_hopeless = self.hopeless[class]
            .is_some_and(|(failed, news)| priority <= failed && news == self.news_count);
        if is_hopeless || self.waits_like_its_kind(class, task) {
            return None;
        }
        if let Some(best) = self.choose(class, task) {
            return Some((best.row, Vec::new()));
        }
        self.preempt(class, task).map(|eviction| (eviction.row, eviction.victims))
    }

    fn gives_up(&self, pending: &[TaskId]) -> bool {
        if self.is_stopped {
            return true;
        }
        let Some(limit) = self.options.pending_limit.filter(|_| !self.is_standing) else {
            return false;
        };
        let newest = pending.last().expect("called after a push");
        pending.len() > limit.max
            || self.picky.as_ref().is_some_and(|picky| !picky.is_picky(*newest))
    }

    pub(crate) fn class_of(&mut self, task: TaskId) -> ClassIndex {
        let gpus = |position| self.snapshot.cell.task(TaskId { position, ..task }).limit.gpu.count;
        let is_remainder = self.traits.tells_remainders_apart && gpus(task.position) < gpus(0);
        let class = self.classes.of(&self.snapshot, task, self.options.seed, is_remainder);
        if class == self.needs.len() {
            self.waiting.push(0);
            self.hopeless.push(None);
            let Class { demand, ask, .. } = &self.classes.all[class];
            self.needs.push(Needs::of(demand));
            self.scorer.add_class(ask, &self.shapes, is_remainder);
        }
        class
    }

    /// Begins to follow the placements of a task's job, if they restrict the task.
    pub(crate) fn follow_job(&mut self, class: ClassIndex, task: TaskId) {
        if self.classes.all[class].is_own {
            let snapshot = &self.snapshot;
            self.job_states.entry(task.job).or_insert_with(|| JobState::of(snapshot, task.job));
        }
    }

    /// Returns the best feasible host for a task, among those that the policy looks at.
    fn choose(&mut self, class: ClassIndex, task: TaskId) -> Option<Best> {
        self.follow_job(class, task);
        if let Some(mut rows) = self.few_rows(class, task) {
            self.keep_least_crowded(class, task, &mut rows);
            return self.best_of_few(class, &rows);
        }
        if let Some(rows) = &self.candidates {
            let best = self.best_of_few(class, rows);
            // A policy that samples need not take the best, and the others have scores of their own.
            let has_own_scores = self.traits.judge.is_some() || self.traits.learns;
            if best.is_none() || self.examine == Examine::All && !has_own_scores {
                return best;
            }
        }
        self.prepare_shapes(task);
        if let Some(judge) = self.traits.judge.clone() {
            return desk::choose(self, &*judge, class, task);
        }
        if self.traits.learns {
            return self.choose_by_shapes(class, task);
        }
        if let Examine::Shuffled(limit) = self.examine {
            return shuffle::choose(self, class, task, limit);
        }
        let mut table = self.tables.take(class);
        let has_bounds = matches!(table.scores, Scores::Blocks(_));
        if has_bounds && self.is_far_behind(class, &table) && self.layout_is_old() {
            self.lay_out();
        }
        self.renew(class, &mut table);
        let by_index = self.options.speed.index;
        let best = match (&mut table.scores, self.examine) {
            (Scores::Blocks(bounds), _) => self.best_of_blocks(class, bounds),
            (Scores::Each(scores), Examine::Relaxed { enough }) => {
                let draw = self.draw() % self.snapshot.machine_count().max(1) as u64;
                let start = usize::try_from(draw).unwrap_or(0);
                scores.best_of_sample(start, enough, by_index).0
            }
            (Scores::Each(scores), Examine::All | Examine::Shuffled(_)) if by_index => {
                scores.best()
            }
            (Scores::Each(scores), Examine::All | Examine::Shuffled(_)) => scores.best_by_scan(),
        };
        self.tables.put_back(class, table, self.is_standing || self.waiting[class] > 0);
        best
    }

    /// Whether a decision may use [`Pass::draw`]: to sample machines, or to choose GPU devices.
    fn draws(&self) -> bool {
        self.examine != Examine::All || self.snapshot.is_wide || self.traits.learns
    }

    /// Returns the random number of the present decision.
    pub(crate) fn draw(&self) -> u64 {
        mix(mix(self.options.seed) ^ self.decision_count)
    }

    /// Whether a class's table has missed so many changes that scoring all rows in sequence costs
    /// less than scoring the changed rows one by one: those of half of the machines.
    fn is_far_behind(&self, class: ClassIndex, table: &ClassTable) -> bool {
        table.fresh_until.is_none_or(|at| {
            let Fresh { all, own } = self.now(class);
            (all - at.all) + (own - at.own) >= self.snapshot.machine_count() / 2
        })
    }

    /// Updates a class's table with all changes since its last use.
    fn renew(&self, class: ClassIndex, table: &mut ClassTable) {
        let machine_count = self.snapshot.machine_count();
        let at = table.fresh_until.filter(|_| !self.is_far_behind(class, table));
        match at {
            Some(at) => {
                for rows in [&self.journal[at.all..], &self.own_journal(class)[at.own..]] {
                    match &mut table.scores {
                        Scores::Each(scores) => {
                            let machines = rows.iter().filter(|&&row| row < machine_count);
                            machines.for_each(|&row| scores.set(row, self.key(class, row)));
                        }
                        Scores::Blocks(bounds) => self.renew_blocks(class, bounds, rows),
                    }
                }
            }
            None => match &mut table.scores {
                Scores::Each(scores) => self.fill(class, scores),
                Scores::Blocks(bounds) => self.begin(class, bounds),
            },
        }
        table.fresh_until = Some(self.now(class));
    }

    fn fill(&self, class: ClassIndex, table: &mut ScoreTable) {
        let machine_count = self.snapshot.machine_count();
        let of_class = &self.classes.all[class];
        if self.needs_care(of_class) || of_class.excludes {
            table.fill((0..machine_count).map(|row| self.key(class, row)));
            return;
        }
        self.scorer.fill(&self.plain(class), machine_count, table);
        if of_class.is_own {
            // The only rule of such a class is different machines, which excludes the few
            // that the job uses.
            for row in self.job_states[&of_class.job].machine_rows() {
                table.set(row, 0);
            }
        }
    }

    /// Whether hosts have to be scored one by one, because of preferences or of resources
    /// beside CPU and RAM.
    fn needs_care(&self, class: &Class) -> bool {
        class.has_preferences || self.is_wide_for(class)
    }

    /// Whether resources beside CPU and RAM count for a class.
    fn is_wide_for(&self, class: &Class) -> bool {
        self.snapshot.is_wide
            // GPUs are requested although no machine has any.
            || class.demand.gpu.count > 0
    }

    /// Computes the key of a row for a class.
    pub(crate) fn key(&self, class: ClassIndex, row: usize) -> Key {
        let of_class = &self.classes.all[class];
        let tie = self.row_ties[row];
        // An alloc limits disk even if its machine does not, and its capacity may be
        // missing in `shapes`.
        let is_alloc = row >= self.snapshot.machine_count();
        if !is_alloc && !self.needs_care(of_class) {
            if !self.allowed(of_class)(row) {
                return 0;
            }
            return self.scorer.key(&self.plain(class), row);
        }
        let obeys_rules = || match is_alloc || of_class.has_preferences {
            true => self.obeys_rules(of_class, row),
            false => self.allowed(of_class)(row),
        };
        if !feasible::fits(&self.snapshot, &of_class.demand, row) || !obeys_rules() {
            return 0;
        }
        let base = if is_alloc || self.snapshot.is_wide {
            let host = match of_class.demand.prod_limit {
                Some(_) => HostView::promised(&self.snapshot.hosts, row),
                None => HostView::of(&self.snapshot.hosts, row),
            };
            self.scorer.score_wide(class, &of_class.ask, &host)
        } else {
            self.scorer.score(class, of_class, row)
        };
        key(self.total(of_class, base, row), self.tie_of(of_class, tie))
    }

    /// Whether a row satisfies the hard rules of a class.
    pub(crate) fn obeys_rules(&self, class: &Class, row: usize) -> bool {
        self.rules_of(class).allow(&self.snapshot, row)
    }

    fn rules_of<'p>(&'p self, class: &'p Class) -> HardRules<'p> {
        HardRules {
            job: self.snapshot.cell.job(class.job),
            task: class.task,
            avoid: &class.avoid,
            only_on: class.only_on,
            placed: class.is_own.then(|| &self.job_states[&class.job]),
        }
    }

    /// Describes a class that needs no care to the scorer.
    fn plain(&self, index: ClassIndex) -> Plain<'_> {
        Plain {
            index,
            class: &self.classes.all[index],
            needs: &self.needs[index],
            ties: &self.row_ties,
            weights: &self.weights,
            inverse_weights: self.inverse_weights,
        }
    }

    /// Returns the weighted score of a row with all terms.
    fn total(&self, class: &Class, base: f64, row: usize) -> f64 {
        let weights = &self.weights;
        let mixing = self.scorer.room(row).mixing;
        let mixing = if class.demand.is_prod { mixing.for_prod } else { mixing.for_others };
        let without_preferences = weights.base * base + weights.mixing * mixing;
        if !class.has_preferences {
            // The other terms are 1. They are added in the same order, because that decides the rounding.
            return (without_preferences + weights.locality + weights.soft + weights.spread)
                * self.inverse_weights;
        }

        let job = self.snapshot.cell.job(class.job);
        let machine = self.snapshot.cell.machine(self.snapshot.hosts.slot(row).machine);
        let spread = self
            .job_states
            .get(&class.job)
            .filter(|_| class.is_own)
            .map_or(1.0, |state| state.spread_term(&self.snapshot, job, row));
        let soft = feasible::soft_satisfied(&job.constraints, &machine.attributes);
        (without_preferences
            + weights.locality * self.locality(class, row)
            + weights.soft * soft
            + weights.spread * spread)
            * self.inverse_weights
    }

    /// Returns the share of the job's packages that the machine has, 0..=1.
    fn locality(&self, class: &Class, row: usize) -> f64 {
        let packages = &self.snapshot.cell.job(class.job).packages;
        let hosts = &self.snapshot.hosts;
        let own = &self.snapshot.cell.machine(hosts.slot(row).machine).packages;
        let installed = self.installed.get(&hosts.machine_row(row));
        let here = packages.iter().filter(|package| {
            own.contains(*package)
                || installed.is_some_and(|installed| installed.contains(package.as_str()))
        });
        if packages.is_empty() {
            return 1.0;
        }
        #[expect(clippy::cast_precision_loss, reason = "a few packages")]
        {
            here.count() as f64 / packages.len() as f64
        }
    }

    /// Returns the only hosts that a task may be placed on at all, if they are few: the allocs of its alloc
    /// set, or the machine that it belongs to.
    pub(crate) fn few_rows(&self, class: ClassIndex, task: TaskId) -> Option<Vec<usize>> {
        if let Some(alloc_set) = self.snapshot.cell.job(task.job).alloc_set {
            return Some(self.snapshot.alloc_rows(alloc_set).to_vec());
        }
        let only = self.classes.all[class].only_on?;
        // A live cell's machines are in the order of their numbers.
        let is_there = |&row: &usize| self.snapshot.slot(row).machine == only;
        let first = Some(only.index()).filter(|&row| row < self.snapshot.machine_count());
        match first.filter(is_there) {
            Some(row) => Some(vec![row]),
            None => Some((0..self.snapshot.machine_count()).filter(is_there).collect()),
        }
    }

    /// Returns the best of a few hosts.
    fn best_of_few(&self, class: ClassIndex, rows: &[usize]) -> Option<Best> {
        rows.iter()
            .map(|&row| Best { row, key: self.key(class, row) })
            .filter(|best| best.key > 0)
            .max_by_key(|best| (best.key, std::cmp::Reverse(best.row)))
    }

    fn place(&mut self, task: TaskId, row: usize) {
        let class = self.class_of(task);
        let host = HostView::of(&self.snapshot.hosts, row);
        let devices = self.scorer.devices(class, &host, self.draw());
        let devices = devices.or_else(|| self.device_by_shapes(class, row));
        self.snapshot.place_on(task, row, devices);
        self.placed(task, row);
    }

    /// Follows a placement on the snapshot.
    fn placed(&mut self, task: TaskId, row: usize) {
        self.learn_waiting(task, false);
        self.install(task, row);
        self.await_start(task);
        if let Some(safety) = &mut self.safety {
            safety.count(&self.snapshot, task, self.snapshot.hosts.machine_row(row), 1);
        }
        if let Some(ledger) = &mut self.evictions {
            ledger.add(self.snapshot.cell, task, self.snapshot.hosts.machine_row(row));
        }
        if let Some(state) = self.job_states.get_mut(&task.job) {
            state.add(&self.snapshot, self.snapshot.cell.job(task.job), row);
        }
        self.changed(row);
        self.changed_ports(task, row);
        self.changed_domains(task);
        if self.row_ties.len() < self.snapshot.hosts.len() {
            // The task was an alloc, which is now a host itself.
            self.push_row(self.row_ties.len());
            self.news_count += 1;
        }
    }

    /// Removes a task from its host; with an alloc, also all tasks inside it. Returns all removed
    /// tasks.
    fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        let row = self.snapshot.placement(task).expect("the task has a place").row;
        // Tasks inside an alloc are on the alloc's machine.
        let machine_row = self.snapshot.hosts.machine_row(row);
        let removed = self.snapshot.remove(task);
        self.news_count += 1;
        self.freed.push(machine_row);
        if let Some(safety) = &mut self.safety {
            for &gone in &removed {
                safety.count(&self.snapshot, gone, machine_row, -1);
            }
        }
        let cell = self.snapshot.cell;
        for &gone in &removed {
            if let Some(ledger) = &mut self.evictions {
                ledger.remove(cell, gone, machine_row);
            }
            match self.job_states.get_mut(&gone.job) {
                Some(state) if gone == task => {
                    state.remove(&self.snapshot, cell.job(gone.job), row);
                }
                // Tasks inside a removed alloc were on the alloc's row, which no longer hosts
                // anything. The state of their jobs is computed anew when it is needed next.
                Some(_) => {
                    self.job_states.remove(&gone.job);
                    self.forget_scores();
                }
                None => {}
            }
        }
        self.changed(row);
        self.changed_ports(task, row);
        self.changed_domains(task);
        for row in self.snapshot.machine_count()..self.row_ties.len() {
            self.renew_row(row);
        }
        removed
    }

    /// Notes that fixed ports of a row were taken or given back, which concerns all machines of the same
    /// computer.
    fn changed_ports(&mut self, task: TaskId, row: usize) {
        let cell = self.snapshot.cell;
        if cell.port_hosts.is_empty() || cell.job(task.job).ports.is_empty() {
            return;
        }
        let host = cell.port_host(self.snapshot.slot(row).machine);
        for other in 0..self.snapshot.machine_count() {
            if other != row && cell.port_host(self.snapshot.slot(other).machine) == host {
                self.changed(other);
            }
        }
    }

    /// Forgets everything that was computed about hosts for classes of tasks.
    fn forget_scores(&mut self) {
        self.tables.forget_all();
        if let Some(ledger) = &mut self.evictions {
            ledger.forget_offers();
        }
    }

    /// Installs the packages of all placed tasks on their machines.
    fn install_all(&mut self) {
        for row in 0..self.snapshot.hosts.len() {
            for at in 0..self.snapshot.hosts[row].tasks.len() {
                self.install(self.snapshot.hosts[row].tasks[at], row);
            }
        }
    }

    fn install(&mut self, task: TaskId, row: usize) {
        let packages = &self.snapshot.cell.job(task.job).packages;
        if !packages.is_empty() {
            let machine_row = self.snapshot.hosts.machine_row(row);
            let installed = self.installed.entry(machine_row).or_default();
            installed.extend(packages.iter().map(|it| Cow::Borrowed(it.as_str())));
            if machine_row != row && machine_row < self.row_ties.len() {
                self.changed(machine_row);
            }
        }
    }

    fn changed(&mut self, row: usize) {
        self.renew_row(row);
        self.widen_block(row);
        self.journal.push(row);
        self.weighing.floors.forget(row);
        // The tasks in an alloc decide how important the alloc is as a victim on its machine.
        let machine_row = self.snapshot.hosts.machine_row(row);
        if machine_row != row {
            self.journal.push(machine_row);
        }
        if let Some(ledger) = &mut self.evictions {
            ledger.changed(row);
            ledger.changed(machine_row);
        }
        if let Some(safety) = &mut self.safety {
            safety.changed(machine_row);
        }
    }

    /// Returns the rows that changed for a class since `seen`, oldest first; may repeat.
    pub(crate) fn changed_since(&self, class: ClassIndex, seen: Fresh) -> Vec<usize> {
        let own = self.own_journal(class);
        self.journal[seen.all..].iter().chain(&own[seen.own..]).copied().collect()
    }

    /// Returns the current ends of the journals that concern a class.
    pub(crate) fn now(&self, class: ClassIndex) -> Fresh {
        Fresh { all: self.journal.len(), own: self.own_journal(class).len() }
    }

    fn own_journal(&self, class: ClassIndex) -> &[usize] {
        self.job_states.get(&self.classes.all[class].job).map_or(&[], |state| &state.journal)
    }

    /// Returns the tie-break of a row for a class; the larger one wins.
    pub(crate) fn tie(&self, class: ClassIndex, row: usize) -> u64 {
        self.tie_of(&self.classes.all[class], self.row_ties[row])
    }

    #[inline(always)]
    fn tie_of(&self, class: &Class, row_tie: u64) -> u64 {
        if self.traits.least_name_wins_ties { row_tie } else { class.tie_with(row_tie) }
    }

    pub(crate) fn class(&self, class: ClassIndex) -> &Class {
        &self.classes.all[class]
    }

    /// # Panics
    /// Before [`Pass::ledger_mut`] was asked for.
    pub(crate) fn ledger(&self) -> &preempt::Ledger {
        self.evictions.as_ref().expect("begun by the search for victims")
    }

    pub(crate) fn ledger_mut(&mut self) -> &mut preempt::Ledger {
        self.evictions.get_or_insert_with(|| preempt::Ledger::of(&self.snapshot))
    }
}
