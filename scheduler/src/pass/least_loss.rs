//! Preemption under [`least-loss`](crate::loss): the victims that lose least on any machine, unless waiting loses less.
//!
//! Borg's rule has already found some victims. They are the offer to beat, so the answer never loses more than they do.
//! A task that chooses to wait decides again at the next review, and takes only free room until then. That keeps a pass over a
//! long queue short.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use cell::{JobId, Priority, TaskId};

use super::Pass;
use super::equivalence::ClassIndex;
use super::evictable::{Evictable, Evictables};
use super::preempt::{self, Eviction};
use crate::loss::cover::{self, Candidate};
use crate::loss::floors::{Floors, Need};
use crate::loss::objective::{next_review_ms, now_ms};
use crate::loss::prices::{Bill, Prices, Promise};
use crate::loss::space::Space;
use crate::loss::{Loss, Objective, alternatives};
use crate::stage::{Costs, Renamed, SavedPatience};
use crate::state::stakes::Outcome;

/// The maximum number of hosts on which a decision chooses victims. Our choice: it bounds the time in a large cell.
const VISIT_COUNT_MAX: usize = 16;

/// What a pass keeps for these decisions.
#[derive(Debug, Default)]
pub(super) struct Weighing {
    pub floors: Floors,
    /// The room that victims of this pass are expected to move to.
    promised: Vec<Promise>,
    /// For each kind of task, the highest limit within which it has found no victims, and when that was.
    refusals: BTreeMap<Kind, Refusal>,
    /// The tasks that have chosen to wait. They take only free room until `review_at_ms`.
    patient: BTreeMap<Kind, BTreeSet<TaskId>>,
    pub review_at_ms: Option<u64>,
    /// The number of times that a task was left waiting by its own choice.
    pub wait_count: usize,
}

/// Tasks that have the same possible victims.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub priority: Priority,
    pub class: ClassIndex,
}

#[derive(Clone, Copy, Debug)]
struct Refusal {
    limit: Loss,
    /// The numbers of changes in the cell so far, any of which may bring a cheaper offer.
    news_count: u64,
    journal_length: usize,
}

/// What a search for victims is asked.
#[derive(Clone)]
struct Request<'r> {
    class: ClassIndex,
    task: TaskId,
    rows: &'r [usize],
    /// Victims that are known to make room.
    known: Option<Eviction>,
    limit: Loss,
}

/// Victims on one host, with their loss.
#[derive(Clone)]
struct Offer {
    eviction: Eviction,
    bill: Bill,
}

impl Weighing {
    pub(super) fn patient_count(&self, kind: Kind) -> usize {
        self.patient.get(&kind).map_or(0, BTreeSet::len)
    }

    pub(super) fn save(&self) -> Option<SavedPatience> {
        let tasks = self.patient.values().flatten().copied().collect::<BTreeSet<_>>();
        Some(SavedPatience { review_at_ms: self.review_at_ms?, tasks: tasks.into_iter().collect() })
    }
}

impl Pass<'_, '_> {
    pub(super) fn kind_of(&self, class: ClassIndex, task: TaskId) -> Kind {
        Kind { priority: self.snapshot.cell.job(task.job).priority, class }
    }

    /// Begins a pass, in which all tasks that have chosen to wait decide again if their time has come.
    pub(super) fn begin_weighing(&mut self) {
        self.weighing.promised.clear();
        self.weighing.refusals.clear();
        if self.weighing.review_at_ms.take_if(|at_ms| *at_ms <= now_ms(&self.snapshot)).is_some() {
            for kind in std::mem::take(&mut self.weighing.patient).into_keys() {
                self.backlog.try_again(kind);
            }
        }
    }

    pub(super) fn restore_patience(&mut self, saved: SavedPatience, renamed: Renamed<'_>) {
        self.weighing.review_at_ms = Some(saved.review_at_ms);
        for task in saved.tasks.into_iter().filter_map(renamed) {
            let class = self.class_of(task);
            self.weighing.patient.entry(self.kind_of(class, task)).or_default().insert(task);
        }
    }

    /// Has to be called when a task no longer waits.
    pub(super) fn end_patience(&mut self, task: TaskId) {
        if !self.weighing.patient.is_empty() {
            let class = self.class_of(task);
            self.weighing
                .patient
                .entry(self.kind_of(class, task))
                .and_modify(|tasks| _ = tasks.remove(&task));
        }
    }

    /// Whether a task has chosen to wait until the next review. That counts as another choice to wait.
    pub(super) fn stays_patient(&mut self, class: ClassIndex, task: TaskId) -> bool {
        let tasks = self.weighing.patient.get(&self.kind_of(class, task));
        let is_patient = tasks.is_some_and(|tasks| tasks.contains(&task));
        self.weighing.wait_count += usize::from(is_patient);
        is_patient
    }

    /// Lets a task wait if another of its kind has just chosen to wait, and had as much to lose by that. Returns whether it did.
    pub(super) fn waits_like_its_kind(&mut self, class: ClassIndex, task: TaskId) -> bool {
        let Some(objective) = self.options.objective.as_ref().filter(|_| self.preempts) else {
            return false;
        };
        let kind = self.kind_of(class, task);
        let waits = self.weighing.refusals.get(&kind).is_some_and(|refusal| {
            refusal.news_count == self.news_count
                && refusal.journal_length == self.journal.len()
                && objective.limit(&self.snapshot, &[task]) <= refusal.limit
        });
        if waits {
            self.let_wait(kind, task);
        }
        waits
    }

    fn let_wait(&mut self, kind: Kind, task: TaskId) {
        self.weighing.patient.entry(kind).or_default().insert(task);
        self.weighing.wait_count += 1;
        self.weighing.review_at_ms.get_or_insert_with(|| next_review_ms(&self.snapshot));
    }

    /// Returns the preemption that loses least; `None` if the task should wait.
    pub(super) fn preempt_with_least_loss(
        &mut self,
        objective: &Objective,
        class: ClassIndex,
        task: TaskId,
        by_borg: Eviction,
    ) -> Option<Eviction> {
        let limit = objective.limit(&self.snapshot, &[task]);
        let rows = self
            .few_rows(class, task)
            .unwrap_or_else(|| (0..self.snapshot.machine_count()).collect());
        let best = self.best_offer(
            objective,
            Request { class, task, rows: &rows, known: Some(by_borg.clone()), limit },
        );
        let outcome = if best.is_some() { Outcome::MakesRoom } else { Outcome::Waits };
        if alternatives::are_wanted(&self.snapshot, task, outcome) {
            let unlimited =
                Request { class, task, rows: &rows, known: Some(by_borg), limit: Loss::INFINITY };
            self.report_alternatives(objective, best.clone(), unlimited);
        }

        let Some(Offer { eviction, bill }) = best else {
            let kind = self.kind_of(class, task);
            let refusal =
                Refusal { limit, news_count: self.news_count, journal_length: self.journal.len() };
            self.weighing.refusals.insert(kind, refusal);
            self.let_wait(kind, task);
            return None;
        };
        self.weighing.promised.extend(bill.promises);
        Some(eviction)
    }

    /// Reports the chosen offer, or else the cheapest one, and the cheapest offer of another host.
    fn report_alternatives(
        &mut self,
        objective: &Objective,
        chosen: Option<Offer>,
        unlimited: Request<'_>,
    ) {
        let Some(first) = chosen.or_else(|| self.best_offer(objective, unlimited.clone())) else {
            return;
        };
        let rows: Vec<usize> =
            unlimited.rows.iter().copied().filter(|&row| row != first.eviction.row).collect();
        let second = self.best_offer(objective, Request { rows: &rows, known: None, ..unlimited });

        let way = |Offer { eviction, bill }| {
            alternatives::way(
                &self.snapshot,
                [eviction.row].into_iter(),
                eviction.victims,
                bill.loss,
            )
        };
        let ways = [first].into_iter().chain(second).map(way).collect();
        alternatives::report(objective, &self.snapshot, &[unlimited.task], ways);
    }

    fn best_offer(&mut self, objective: &Objective, request: Request<'_>) -> Option<Offer> {
        let Request { class, task, rows, known, limit } = request;
        // Taken out of the ledger so that they can change while the pass is borrowed.
        let mut evictables = std::mem::take(&mut self.ledger_mut().evictables);
        let kept_floors = std::mem::take(&mut self.weighing.floors);
        let mut floors = if self.options.speed.cache { kept_floors } else { Floors::default() };
        let mut search = Search {
            pass: self,
            class,
            task,
            priority: self.snapshot.cell.job(task.job).priority,
            prices: Prices::new(objective, &self.snapshot, &self.weighing.promised),
            limit,
            best: None,
        };
        if self.snapshot.cluster.is_some() {
            search.visit_cluster(&mut evictables, rows);
        } else {
            if let Some(eviction) = known {
                search.consider(eviction);
            }
            search.visit_promising(&mut evictables, &mut floors, rows);
        }
        let best = search.best;
        self.ledger_mut().evictables = evictables;
        self.weighing.floors = floors;
        best
    }
}

/// A row with a lower bound for its loss. The fields are in the order in which rows are visited.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Lead {
    bound_bits: u64,
    tie: u64,
    row: usize,
    /// Whether the bound is by the present losses, and the task's rules allow the row.
    is_present: bool,
}

/// One decision.
struct Search<'p, 'a, 'c> {
    pass: &'p Pass<'a, 'c>,
    class: ClassIndex,
    task: TaskId,
    priority: Priority,
    prices: Prices<'p, 'c>,
    /// The loss of the best offer so far, or else of waiting.
    limit: Loss,
    best: Option<Offer>,
}

impl Search<'_, '_, '_> {
    /// Keeps an eviction if it is the best so far. Returns its victims that cannot move although they were expected to.
    fn consider(&mut self, eviction: Eviction) -> Vec<TaskId> {
        let mut bill = self.prices.bill(&eviction.victims, &|row| row == eviction.row);
        let stranded = std::mem::take(&mut bill.stranded);
        let key = |offer: &Offer| {
            let Eviction { row, victims } = &offer.eviction;
            (offer.bill.loss.to_bits(), victims.len(), !self.pass.tie(self.class, *row), *row)
        };
        let offer = Offer { eviction, bill };
        if offer.bill.loss <= self.limit
            && self.best.as_ref().is_none_or(|best| key(&offer) < key(best))
        {
            self.limit = offer.bill.loss;
            self.best = Some(offer);
        }
        stranded
    }

    /// Visits the rows with the lowest bounds.
    fn visit_promising(
        &mut self,
        evictables: &mut Evictables,
        floors: &mut Floors,
        rows: &[usize],
    ) {
        let (pass, class, priority, limit) = (self.pass, self.class, self.priority, self.limit);
        let demand = &pass.class(class).demand;
        let need =
            |row| Need { lack: Space::free_on(&pass.snapshot, row).lack(demand), priority, limit };
        let lead = |row, bound: Loss, is_present| {
            Reverse(Lead {
                bound_bits: bound.to_bits(),
                tie: !pass.tie(class, row),
                row,
                is_present,
            })
        };
        let mut leads: BinaryHeap<_> = rows
            .iter()
            .filter_map(|&row| {
                Some(lead(row, floors.earlier(&mut self.prices, row, need(row))?, false))
            })
            .collect();

        let mut visit_count = 0;
        while let Some(Reverse(Lead { bound_bits, row, is_present, .. })) = leads.pop()
            && Loss::from_bits(bound_bits) <= self.limit
            && visit_count < VISIT_COUNT_MAX
        {
            if is_present {
                self.visit(evictables, row);
                visit_count += 1;
            } else if preempt::may_make_room(pass, evictables, class, priority, row)
                && pass.obeys_rules(pass.class(class), row)
            {
                let bound = floors.present(&mut self.prices, row, need(row));
                leads.extend(bound.map(|bound| lead(row, bound, true)));
            }
        }
    }

    fn visit(&mut self, evictables: &mut Evictables, row: usize) {
        let pass = self.pass;
        let lower = evictables.on(&pass.snapshot, row).below(self.priority);
        let mut unmovable = Vec::new();
        while let Some(victims) = self.cheapest_victims(row, lower, &unmovable) {
            let known_count = unmovable.len();
            for task in self.consider(Eviction { row, victims }) {
                if !unmovable.contains(&task) {
                    unmovable.push(task);
                }
            }
            if unmovable.len() == known_count {
                return;
            }
        }
    }

    /// Returns the cheapest victims among the lower priorities on a row, lowest priority first.
    fn cheapest_victims(
        &mut self,
        row: usize,
        lower: &[Evictable],
        unmovable: &[TaskId],
    ) -> Option<Vec<TaskId>> {
        let snapshot = &self.pass.snapshot;
        let mut candidates: Vec<Candidate> = Vec::with_capacity(lower.len());
        let mut candidate_of_gang: BTreeMap<JobId, usize> = BTreeMap::new();
        let mut candidate_of = Vec::with_capacity(lower.len());
        for &Evictable { task, .. } in lower {
            let price = self.prices.of(task);
            let new = candidates.len();
            let position = if price.is_of_gang {
                *candidate_of_gang.entry(task.job).or_insert(new)
            } else {
                new
            };
            if position == new {
                let loss = if unmovable.contains(&task) { price.eviction } else { price.lowest() };
                candidates.push(Candidate { loss, frees: Space::default() });
            }
            candidates[position].frees =
                candidates[position].frees.plus(&Space::held_by(snapshot, task));
            candidate_of.push(position);
        }

        let members = |chosen: &[usize]| {
            let all = lower.iter().zip(&candidate_of);
            all.filter(|(_, position)| chosen.contains(position))
                .map(|(member, _)| member)
                .collect::<Vec<_>>()
        };
        let has_budgets = lower.iter().any(|member| !member.disrupts.is_empty());
        let allows = |chosen: &[usize]| !has_budgets || self.pass.ledger().allows(&members(chosen));
        let demand = &self.pass.class(self.class).demand;
        let cover = cover::cheapest(
            Space::free_on(snapshot, row),
            demand,
            &candidates,
            self.limit,
            &allows,
        )?;
        Some(members(&cover.chosen).into_iter().map(|member| member.task).collect())
    }

    /// In a Kubernetes cluster, victims also free pod slots, ports and domains, so the cluster's rules choose them by these prices.
    fn visit_cluster(&mut self, evictables: &mut Evictables, rows: &[usize]) {
        let mut losses = BTreeMap::new();
        for &row in rows {
            for member in evictables.on(&self.pass.snapshot, row).below(self.priority) {
                let is_leaving = self.pass.snapshot.is_terminating(member.task);
                losses.insert(
                    member.task,
                    if is_leaving { 0.0 } else { self.prices.of(member.task).lowest() },
                );
            }
        }
        let costs = Costs::Summed(losses);
        if let Some(eviction) =
            self.pass.preempt_in_cluster(self.class, self.task, rows.iter().copied(), &costs)
        {
            self.consider(eviction);
        }
    }
}
