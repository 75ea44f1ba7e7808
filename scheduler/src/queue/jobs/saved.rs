//! Takes the batch queue over a pause. Classes, shapes, the calendar and what users hold follow from the rest.

use std::cmp::Reverse;
use std::sync::Arc;

use cell::queue::PastUsage;
use cell::{Constraint, Predicate, Priority, Strength, TaskId, UserId};
use serde::{Deserialize, Serialize};

use super::{Entry, JobQueue, Member, Queued};
use crate::queue::Ticket;
use crate::queue::calendar::Reservation;
use crate::queue::fit::{Room, Rooms, Shape, plus};
use crate::stage::{Renamed, Rota};
use crate::state::snapshot::Snapshot;

/// A [`JobQueue`], whose fields have the same names. It is part of the checkpoints of replays.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedQueue {
    discipline: Vec<u64>,
    members: Vec<SavedMember>,
    loose: Vec<TaskId>,
    entries: Vec<Option<SavedEntry>>,
    free_entries: Vec<usize>,
    /// Priority and partition of each queue.
    levels: Vec<(u16, usize)>,
    /// The name of each, and the attribute that its machines have.
    partitions: Vec<Option<(String, String)>>,
    accounts: Vec<(u32, PastUsage)>,
    #[serde(default)]
    associations: Vec<(u32, u32, PastUsage)>,
    slot: Option<Room>,
    wakes_at_ms: Option<u64>,
    protected: Vec<usize>,
    has_new_room: bool,
    news: Vec<(bool, Ticket)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rota: Option<Rota>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedMember {
    task: TaskId,
    ticket: Ticket,
    entry: Option<usize>,
    since_ms: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedEntry {
    tasks: Vec<TaskId>,
    ticket: Ticket,
    partition: usize,
    turn: (u64, u64, TaskId),
    /// What it needed when it joined the queue. Reservations may have changed the charges since.
    total: Room,
    started_ms: Option<u64>,
    /// Its beginning, its end and its room.
    reservation: Option<(u64, Option<u64>, Rooms)>,
    is_possible: Option<bool>,
}

impl JobQueue {
    pub(crate) fn save(&self) -> SavedQueue {
        let member = |(&task, it): (&TaskId, &Member)| SavedMember {
            task,
            ticket: it.ticket,
            entry: it.entry.map(|id| id.0),
            since_ms: it.run.as_ref().map(|run| run.since_ms),
        };
        let entry = |it: &Entry| SavedEntry {
            tasks: it.tasks.clone(),
            ticket: it.ticket,
            partition: it.level.1,
            turn: (it.turn.0, it.turn.1, it.turn.2),
            total: it.shape.total,
            started_ms: it.started_ms,
            reservation: it.reservation.clone().map(|it| (it.from_ms, it.until_ms, it.rooms)),
            is_possible: it.is_possible,
        };
        let partition = |(name, it): (String, Constraint)| (name, it.attribute);
        SavedQueue {
            discipline: self.discipline.as_ref().map_or(Vec::new(), |it| it.save()),
            members: self.members.iter().map(member).collect(),
            loose: self.loose.iter().copied().collect(),
            entries: self.entries.iter().map(|it| it.as_ref().map(entry)).collect(),
            free_entries: self.free_entries.iter().map(|id| id.0).collect(),
            levels: self.levels.keys().map(|it| (it.0.0.get(), it.1)).collect(),
            partitions: self.partitions.iter().map(|it| it.clone().map(partition)).collect(),
            accounts: self.accounts.iter().map(|(user, it)| (user.0, it.past)).collect(),
            associations: self
                .associations
                .iter()
                .map(|(key, it)| (key.0, key.1.0, it.past))
                .collect(),
            slot: self.slot,
            wakes_at_ms: self.wakes_at_ms,
            protected: self.protected.values().map(|id| id.0).collect(),
            has_new_room: self.has_new_room,
            news: self.news.clone(),
            rota: self.rota.clone(),
        }
    }

    /// Fills an empty queue, whose running tasks are in the snapshot.
    pub(crate) fn restore(
        &mut self,
        saved: SavedQueue,
        snapshot: &Snapshot<'_>,
        renamed: Renamed<'_>,
    ) {
        self.discipline.iter_mut().for_each(|it| it.restore(&saved.discipline));
        if let Some((rota, saved)) = self.rota.as_mut().zip(saved.rota) {
            *rota = saved;
        }
        self.partitions = saved.partitions.into_iter().map(|it| it.map(partition)).collect();
        for (priority, partition) in saved.levels {
            self.levels.extend(
                Priority::new(priority).map(|it| ((Reverse(it), partition), Default::default())),
            );
        }
        for SavedMember { task, ticket, entry, since_ms } in saved.members {
            let Some(task) = renamed(task) else { continue };
            self.members.insert(task, Member { ticket, entry: entry.map(Queued), run: None });
            since_ms.into_iter().for_each(|since_ms| self.begin_run(snapshot, task, since_ms));
        }
        self.entries.resize_with(saved.entries.len(), || None);
        for (id, entry) in saved.entries.into_iter().enumerate() {
            let Some(mut entry) = entry else { continue };
            // Slots and rows are not the same unit.
            entry.reservation.take_if(|_| saved.slot != self.slot);
            self.restore_entry(Queued(id), entry, snapshot, renamed);
        }
        self.free_entries = saved.free_entries.into_iter().map(Queued).collect();
        self.loose = saved.loose.into_iter().filter_map(renamed).collect();
        let level = |id: Queued| Some((self.entries[id.0].as_ref()?.level, id));
        self.protected = saved.protected.into_iter().map(Queued).filter_map(level).collect();
        saved.accounts.into_iter().for_each(|(user, past)| self.set_usage(UserId(user), past));
        for (account, user, past) in saved.associations {
            self.associations.entry((account, UserId(user))).or_default().past = past;
        }
        (self.wakes_at_ms, self.has_new_room, self.news) =
            (saved.wakes_at_ms, saved.has_new_room, saved.news);
    }

    /// Forgets what was planned for a waiting job with other limits. A running one may have given room back.
    pub(crate) fn resized(&mut self, snapshot: &Snapshot<'_>, task: TaskId) {
        self.has_new_room = true;
        let Some(id) = self.members.get(&task).and_then(|it| it.entry) else { return };
        if self.entry(id).started_ms.is_some() {
            let charges = self.tasks_of(id).map(|task| snapshot.charged(task));
            let total = charges.fold([0; 6], plus);
            Arc::make_mut(&mut self.entry_mut(id).shape).total = total;
            return;
        }
        self.release(id);
        self.protected.retain(|_, it| *it != id);
        if self.entry_mut(id).is_possible.take() == Some(false) {
            self.set_waiting(id, true);
        }
    }

    fn restore_entry(
        &mut self,
        id: Queued,
        saved: SavedEntry,
        snapshot: &Snapshot<'_>,
        renamed: Renamed<'_>,
    ) {
        let SavedEntry { ticket, started_ms, is_possible, turn: (key, submitted, first), .. } =
            saved;
        let tasks: Vec<TaskId> = saved.tasks.into_iter().filter_map(renamed).collect();
        let Some(&largest) = tasks.first() else { return };
        let cell::Job { priority, user, .. } = *snapshot.cell.job(largest.job);
        let mut shape = Shape::of(snapshot, &mut tasks.clone(), ticket.gang.and_then(|it| it.rack));
        if started_ms.is_some() {
            shape.total = saved.total;
        }
        let belongs =
            |task: &&TaskId| self.members.get(task).is_some_and(|it| it.entry == Some(id));
        let level = (Reverse(priority), saved.partition);
        self.entries[id.0] = Some(Entry {
            member_count: tasks.iter().filter(belongs).count(),
            turn: (key, submitted, renamed(first).unwrap_or(largest), id),
            shape: Arc::new(shape),
            reservation: None,
            tasks,
            ticket,
            level,
            user,
            started_ms,
            is_possible,
        });
        let reservation =
            |(from_ms, until_ms, rooms)| Reservation { from_ms, until_ms, priority, rooms };
        self.book(id, saved.reservation.map(reservation));
        match started_ms {
            Some(_) => _ = self.levels.entry(level).or_default().running.insert(id),
            None => self.set_waiting(id, is_possible != Some(false)),
        }
    }
}

/// Makes the constraint from which [`cell::queue::partition_of`] has a name.
fn partition((name, attribute): (String, String)) -> (String, Constraint) {
    let predicate = match attribute.as_str() {
        "partition" => Predicate::Equal(name.clone()),
        _ => Predicate::Exists,
    };
    (name, Constraint { attribute, predicate, strength: Strength::Hard })
}
