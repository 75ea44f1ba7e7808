//! A plan for a moment. It always follows the moment's rule of room, and each change can be undone.

use std::collections::BTreeSet;

use cell::{JobId, Priority};
use scheduler::Placement;
use scheduler::loss::objective::Loss;
use scheduler::loss::space::Space;

use super::moment::{Decided, Moment};

/// A loss counts as lower only if it is lower by this share, so that a rounding error is never a gain.
const MARGIN: f64 = 1e-9;

/// The loss of a plan.
#[derive(Clone, Copy, Debug, Default)]
pub struct Total {
    /// The loss of the production tasks that go on waiting. It is compared first.
    pub of_production: Loss,
    /// The loss of the other waiting tasks, and of the victims.
    pub of_others: Loss,
}

impl Total {
    pub(super) fn is_below(self, other: Self) -> bool {
        let is_lower = |one: Loss, other: Loss| one < other * (1.0 - MARGIN);
        is_lower(self.of_production, other.of_production)
            || !is_lower(other.of_production, self.of_production)
                && is_lower(self.of_others, other.of_others)
    }
}

/// All room that one victim has on one machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resident {
    pub victim: usize,
    pub priority: Priority,
    pub space: Space,
}

/// A task that the plan starts on a machine.
#[derive(Clone, Copy, Debug)]
struct Newcomer {
    group: usize,
    /// The position of the task in its group.
    position: usize,
    job: JobId,
    priority: Priority,
    space: Space,
}

#[derive(Clone, Debug, Default)]
struct Machine {
    /// The victims that still run.
    staying: Vec<Resident>,
    gone: Vec<Resident>,
    newcomers: Vec<Newcomer>,
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Placed { group: usize, at: Placement },
    Removed { group: usize, at: Placement },
    Evicted { victim: usize },
    Spared { victim: usize },
}

/// A point to which a plan can go back.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark(usize);

pub(super) struct Plan<'m> {
    pub moment: &'m Moment,
    machines: Vec<Machine>,
    /// The places of each group's first tasks. Between changes, a group has all its places or none.
    places: Vec<Vec<Placement>>,
    evicted: BTreeSet<usize>,
    changes: Vec<Change>,
}

impl<'m> Plan<'m> {
    /// Returns the policy's plan, without the starts that break the rule of room.
    pub(super) fn of_policy(moment: &'m Moment, decided: &Decided<'_, '_>) -> Self {
        let mut plan = Self::empty(moment);
        for victim in (0..moment.victims.len())
            .filter(|&victim| moment.victims[victim].is_among(&decided.evicted))
        {
            plan.evict(victim);
        }

        let mut groups: Vec<usize> = (0..moment.groups.len()).collect();
        groups.sort_by_key(|&group| std::cmp::Reverse(moment.groups[group].priority));
        for group in groups {
            let mark = plan.mark();
            let mut places =
                moment.groups[group].tasks.iter().map(|waiter| decided.end.placement(waiter.task));
            if !places.all(|at| at.is_some_and(|at| plan.try_place(group, at))) {
                plan.go_back(mark);
            }
        }
        plan.spare_all();
        plan
    }

    fn empty(moment: &'m Moment) -> Self {
        let mut machines = vec![Machine::default(); moment.free.len()];
        for (position, victim) in moment.victims.iter().enumerate() {
            for share in &victim.shares {
                let staying = &mut machines[share.row].staying;
                match staying.last_mut().filter(|last| last.victim == position) {
                    Some(last) => last.space = last.space.plus(&share.space),
                    None => staying.push(Resident {
                        victim: position,
                        priority: victim.priority,
                        space: share.space,
                    }),
                }
            }
        }
        Self {
            moment,
            machines,
            places: vec![Vec::new(); moment.groups.len()],
            evicted: BTreeSet::new(),
            changes: Vec::new(),
        }
    }

    pub(super) fn total(&self) -> Total {
        self.total_if(|group| self.has_started(group))
    }

    /// Returns the loss if the groups that the policy starts outside of the rule of room count as started too.
    pub(super) fn total_with_policy_starts(&self) -> Total {
        self.total_if(|group| self.moment.groups[group].is_started_by_policy)
    }

    fn total_if(&self, has_started: impl Fn(usize) -> bool) -> Total {
        let mut total = Total::default();
        for (_, group) in
            self.moment.groups.iter().enumerate().filter(|&(position, _)| !has_started(position))
        {
            let sum = if group.priority.band().is_prod() {
                &mut total.of_production
            } else {
                &mut total.of_others
            };
            *sum += group.loss;
        }
        total.of_others +=
            self.evicted().map(|victim| self.moment.victims[victim].loss).sum::<Loss>();
        total
    }

    pub(super) fn has_started(&self, group: usize) -> bool {
        !self.places[group].is_empty()
    }

    pub(super) fn places(&self, group: usize) -> &[Placement] {
        &self.places[group]
    }

    pub(super) fn evicted(&self) -> impl Iterator<Item = usize> {
        self.evicted.iter().copied()
    }

    pub(super) fn has_victims(&self, row: usize) -> bool {
        !self.machines[row].gone.is_empty()
    }

    /// Iterates over the victims that still run on a machine, and that a priority may evict.
    pub(super) fn staying_below(
        &self,
        row: usize,
        priority: Priority,
    ) -> impl Iterator<Item = &Resident> {
        self.machines[row].staying.iter().filter(move |resident| resident.priority < priority)
    }

    /// Iterates over the group of each task that the plan starts on a machine.
    pub(super) fn groups_on(&self, row: usize) -> impl Iterator<Item = usize> {
        self.machines[row].newcomers.iter().map(|newcomer| newcomer.group)
    }

    /// Returns the number of a job's tasks that the plan starts on a machine.
    pub(super) fn count_on(&self, row: usize, job: JobId) -> usize {
        self.machines[row].newcomers.iter().filter(|newcomer| newcomer.job == job).count()
    }

    /// Returns the room that one more task of a priority may take on a machine. It has to leave enough for the higher newcomers.
    pub(super) fn room_for(&self, row: usize, priority: Priority) -> Space {
        self.priorities_above(row, priority).fold(self.left_at(row, priority), |room, higher| {
            room.least(&self.left_at(row, higher))
        })
    }

    fn priorities_above(&self, row: usize, priority: Priority) -> impl Iterator<Item = Priority> {
        self.machines[row]
            .newcomers
            .iter()
            .map(|newcomer| newcomer.priority)
            .filter(move |&other| other > priority)
    }

    /// Returns what the newcomers up to a priority leave of the room that this priority may use.
    fn left_at(&self, row: usize, priority: Priority) -> Space {
        let Machine { gone, newcomers, .. } = &self.machines[row];
        let freed = gone.iter().filter(|resident| resident.priority < priority);
        let usable = freed.fold(self.moment.free[row], |room, resident| room.plus(&resident.space));
        newcomers
            .iter()
            .filter(|newcomer| newcomer.priority <= priority)
            .fold(usable, |room, newcomer| room.minus(&newcomer.space))
    }

    /// Places the next task of a group, which must have room there.
    pub(super) fn place(&mut self, group: usize, at: Placement) {
        self.make(Change::Placed { group, at });
    }

    /// Places the next task of a group if it has room on these devices, and returns whether it has.
    pub(super) fn try_place(&mut self, group: usize, at: Placement) -> bool {
        let kind =
            &self.moment.kinds[self.moment.groups[group].tasks[self.places[group].len()].kind];
        let has_room = self
            .room_for(at.row, kind.priority)
            .contains(&Space::on_devices(&kind.demand, at.gpu_devices));
        if has_room {
            self.place(group, at);
        }
        has_room
    }

    /// Lets a group wait. Its victims stay evicted.
    pub(super) fn remove(&mut self, group: usize) {
        while let Some(&at) = self.places[group].last() {
            self.make(Change::Removed { group, at });
        }
    }

    pub(super) fn evict(&mut self, victim: usize) {
        self.make(Change::Evicted { victim });
    }

    /// Lets each victim stay whose room nobody needs, beginning with the one that loses most.
    pub(super) fn spare_all(&mut self) {
        let mut victims: Vec<usize> = self.evicted().collect();
        victims
            .sort_by_key(|&victim| std::cmp::Reverse(self.moment.victims[victim].loss.to_bits()));
        for victim in victims {
            let has_room = |row: usize| {
                let mut residents =
                    self.machines[row].gone.iter().filter(|resident| resident.victim == victim);
                residents.all(|resident| {
                    self.priorities_above(row, resident.priority)
                        .all(|higher| self.left_at(row, higher).contains(&resident.space))
                })
            };
            if self.moment.victims[victim].shares.iter().all(|share| has_room(share.row)) {
                self.make(Change::Spared { victim });
            }
        }
    }

    pub(super) fn mark(&self) -> Mark {
        Mark(self.changes.len())
    }

    /// Returns the machines that have changed since a mark, ascending.
    pub(super) fn rows_changed_since(&self, mark: Mark) -> Vec<usize> {
        let mut rows = Vec::new();
        for change in &self.changes[mark.0..] {
            match *change {
                Change::Placed { at, .. } | Change::Removed { at, .. } => rows.push(at.row),
                Change::Evicted { victim } | Change::Spared { victim } => {
                    rows.extend(self.moment.victims[victim].shares.iter().map(|share| share.row))
                }
            }
        }
        rows.sort_unstable();
        rows.dedup();
        rows
    }

    pub(super) fn go_back(&mut self, mark: Mark) {
        while self.changes.len() > mark.0
            && let Some(change) = self.changes.pop()
        {
            self.apply(match change {
                Change::Placed { group, at } => Change::Removed { group, at },
                Change::Removed { group, at } => Change::Placed { group, at },
                Change::Evicted { victim } => Change::Spared { victim },
                Change::Spared { victim } => Change::Evicted { victim },
            });
        }
    }

    fn make(&mut self, change: Change) {
        self.changes.push(change);
        self.apply(change);
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Placed { group, at } => {
                let position = self.places[group].len();
                let waiter = self.moment.groups[group].tasks[position];
                let kind = &self.moment.kinds[waiter.kind];
                let space = Space::on_devices(&kind.demand, at.gpu_devices);
                self.machines[at.row].newcomers.push(Newcomer {
                    group,
                    position,
                    job: waiter.task.job,
                    priority: kind.priority,
                    space,
                });
                self.places[group].push(at);
            }
            Change::Removed { group, at } => {
                self.places[group].pop();
                let position = self.places[group].len();
                self.machines[at.row]
                    .newcomers
                    .retain(|newcomer| newcomer.group != group || newcomer.position != position);
            }
            Change::Evicted { victim } => {
                self.evicted.insert(victim);
                for share in &self.moment.victims[victim].shares {
                    let Machine { staying, gone, .. } = &mut self.machines[share.row];
                    gone.extend(staying.extract_if(.., |resident| resident.victim == victim));
                }
            }
            Change::Spared { victim } => {
                self.evicted.remove(&victim);
                for share in &self.moment.victims[victim].shares {
                    let Machine { staying, gone, .. } = &mut self.machines[share.row];
                    staying.extend(gone.extract_if(.., |resident| resident.victim == victim));
                }
            }
        }
    }
}
