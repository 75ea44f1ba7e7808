//! Openings: an upper bound of the room in which a job of one queue could start now.
//!
//! A job that the openings do not admit cannot start, whichever machines the policy chooses. Starts only take room, so that
//! stays true for the rest of the round, unless the protected job starts. A job that is admitted may still fail, for
//! example by its constraints. The openings say nothing about the protected job itself.

use cell::Attributes;

use super::calendar::Reservation;
use super::fit::{Room, free, holds, least, minus, most, open_rows, plus, slots, times};
use super::jobs::Queued;
use super::round::Round;
use crate::need_index::Need;

const UNLIMITED: Room = [i64::MAX; 6];

/// The room for jobs that start now, which shrinks with each reservation that a job outlasts. The default admits every job.
#[derive(Debug, Default)]
pub(super) struct Openings(Vec<Stage>);

/// The room for jobs that still run after some time.
#[derive(Debug)]
struct Stage {
    after_ms: u64,
    space: Space,
}

#[derive(Debug)]
struct Space {
    total: Room,
    /// `None` if the calendar is one pool, where the total alone decides whether the policy is asked.
    machines: Option<MachineRooms>,
}

#[derive(Debug)]
struct MachineRooms {
    distinct: Vec<EqualRooms>,
    /// The rooms that no other room contains.
    largest: Vec<Room>,
}

#[derive(Debug)]
struct EqualRooms {
    room: Room,
    machine_count: i64,
}

struct Machine {
    row: usize,
    /// The room that is free or held by possible victims.
    room: Room,
}

/// A protected job with its reservation.
struct Booking<'q> {
    job: Queued,
    /// The beginning of the reservation, or the present if that is later.
    from_ms: u64,
    reservation: &'q Reservation,
}

/// The unreserved room of a machine during some period.
struct Outlook {
    at_first: Room,
    lowest: Room,
}

/// What a machine has for the protected job.
struct Offer {
    /// The room when the reservation begins.
    room: Room,
    /// The number of the job's largest tasks that fit for all their time.
    slot_count: i64,
}

impl Openings {
    /// Whether a job with this need may be able to start.
    pub(super) fn admit(&self, need: &Need) -> bool {
        let stage = self.0.iter().rfind(|stage| need.duration_ms > stage.after_ms);
        stage.is_none_or(|stage| stage.space.holds(need))
    }
}

impl Space {
    fn of_machines(rooms: Vec<Room>, total_max: Room) -> Self {
        let total = rooms.iter().map(|&room| most(room, [0; 6])).fold([0; 6], plus);
        Self { total: least(total, total_max), machines: Some(MachineRooms::of(rooms)) }
    }

    fn holds(&self, need: &Need) -> bool {
        holds(self.total, need.total) && self.machines.as_ref().is_none_or(|rooms| rooms.hold(need))
    }
}

impl MachineRooms {
    fn of(mut rooms: Vec<Room>) -> Self {
        // A room then comes after all rooms that contain it.
        rooms.sort_unstable_by(|a, b| b.cmp(a));
        let mut distinct = Vec::new();
        let mut largest: Vec<Room> = Vec::new();
        for equal in rooms.chunk_by(|a, b| a == b) {
            let room = equal[0];
            distinct.push(EqualRooms { room, machine_count: equal.len() as i64 });
            if !largest.iter().any(|&larger| holds(larger, room)) {
                largest.push(room);
            }
        }
        Self { distinct, largest }
    }

    fn hold(&self, need: &Need) -> bool {
        let holds_a_task = self.largest.iter().any(|&room| holds(room, need.task));
        if !holds_a_task || need.task_count == 1 {
            return holds_a_task;
        }

        let mut task_count = 0;
        let mut machine_count = 0;
        for equal in self.distinct.iter().filter(|equal| holds(equal.room, need.task)) {
            task_count += equal.machine_count * slots(equal.room, need.task);
            machine_count += equal.machine_count;
            if task_count >= need.task_count && machine_count >= need.machine_count {
                return true;
            }
        }
        false
    }
}

impl Round<'_, '_, '_> {
    pub(super) fn openings(&mut self) -> Openings {
        let machines = self.open_machines();
        let rooms = machines.iter().map(|machine| machine.room);
        let space = match self.is_one_pool() {
            true => Space { total: rooms.fold([0; 6], plus), machines: None },
            false => Space::of_machines(rooms.collect(), UNLIMITED),
        };

        let shadows = if self.is_one_pool() {
            self.shadows_in_pool(space.total)
        } else {
            self.shadows_on_machines(&machines)
        };
        let mut stages = vec![Stage { after_ms: 0, space }];
        stages.extend(shadows);
        Openings(stages)
    }

    /// Returns the open machines of the queue's partition, in the order of their rows.
    fn open_machines(&self) -> Vec<Machine> {
        let snapshot = self.snapshot();
        let partition = self.queue.partitions[self.key.1].as_ref().filter(|_| !self.is_one_pool());
        let is_inside = |&row: &usize| {
            partition.is_none_or(|(_, constraint)| constraint.allows(self.attributes(row)))
        };
        let machine = |row| Machine { row, room: most(self.room_with_all_victims(row), [0; 6]) };
        open_rows(snapshot).filter(is_inside).map(machine).collect()
    }

    fn attributes(&self, row: usize) -> &Attributes {
        let snapshot = self.snapshot();
        &snapshot.cell.machine(snapshot.slot(row).machine).attributes
    }

    /// Returns the room of a machine without any task that a job of this queue might preempt.
    fn room_with_all_victims(&self, row: usize) -> Room {
        let snapshot = self.snapshot();
        let tasks = if self.view.has_victims { snapshot.tasks_on(row) } else { &[] };
        let victims =
            tasks.iter().filter(|task| self.view.is_victim(snapshot.cell.job(task.job).priority));
        victims.map(|&task| snapshot.charged(task)).fold(free(snapshot, row), plus)
    }

    /// Returns the protected jobs of all queues whose reservations bind this queue, the earliest first.
    fn binding_reservations(&self) -> Vec<Booking<'_>> {
        let bookings = self.queue.protected.values().filter_map(|&job| {
            let reservation = self.queue.entry(job).reservation.as_ref()?;
            let from_ms = reservation.from_ms.max(self.now_ms());
            (reservation.priority >= self.view.priority).then_some(Booking {
                job,
                from_ms,
                reservation,
            })
        });
        let mut bookings: Vec<Booking<'_>> = bookings.collect();
        bookings.sort_by_key(|booking| booking.from_ms);
        bookings
    }

    /// Returns the stage that follows each binding reservation.
    fn shadows_in_pool(&mut self, total_now: Room) -> Vec<Stage> {
        let times_ms: Vec<u64> =
            self.binding_reservations().iter().map(|booking| booking.from_ms).collect();
        let shadow = |from_ms: u64| {
            let left = self.unreserved(0, from_ms.saturating_add(1))?;
            let total = least(total_now, self.queue.slot.map_or(left, |slot| times(slot, left[0])));
            Some(Stage {
                after_ms: from_ms - self.now_ms(),
                space: Space { total, machines: None },
            })
        };
        times_ms.into_iter().filter_map(shadow).collect()
    }

    /// Returns the stage that follows each binding reservation on some of the machines.
    fn shadows_on_machines(&self, machines: &[Machine]) -> Vec<Stage> {
        let bookings = self.binding_reservations();
        let own = bookings.iter().find(|booking| Some(booking.job) == self.protected());
        let mut rooms: Vec<Room> = machines.iter().map(|machine| machine.room).collect();
        let mut total = UNLIMITED;
        let mut stages = Vec::new();
        for booking in &bookings {
            if Some(booking.job) == self.protected() {
                total = self.leave_room_anywhere(booking, machines, &mut rooms);
            } else if !self.leave_reserved_room(booking, own, machines, &mut rooms) {
                continue;
            }
            let space = Space::of_machines(rooms.clone(), total);
            stages.push(Stage { after_ms: booking.from_ms - self.now_ms(), space });
        }
        stages
    }

    /// Lowers `rooms` to what the reservation of another queue leaves. The queue's `own` reservation does not count, because it
    /// may move. Returns whether any of the machines is reserved.
    fn leave_reserved_room(
        &self,
        other: &Booking<'_>,
        own: Option<&Booking<'_>>,
        machines: &[Machine],
        rooms: &mut [Room],
    ) -> bool {
        let overlaps = |own: &&Booking<'_>| {
            own.from_ms <= other.from_ms
                && own.reservation.until_ms.is_none_or(|until_ms| other.from_ms < until_ms)
        };
        let own_rooms = own.filter(overlaps).map(|own| reserved_rooms(own.reservation, machines));
        let mut is_reserved = false;
        for position in
            other.reservation.rooms.iter().filter_map(|&(row, _)| position_of(machines, row))
        {
            let left = self.outlook(machines[position].row, other.from_ms, other.from_ms).at_first;
            let own_room = own_rooms.as_ref().map_or([0; 6], |own_rooms| own_rooms[position]);
            rooms[position] = least(rooms[position], plus(left, own_room));
            is_reserved = true;
        }
        is_reserved
    }

    /// Lowers `rooms` so that the queue's protected job still fits at its time, on its reserved machines or on others. Returns the
    /// most that a job can take of all machines together.
    fn leave_room_anywhere(
        &self,
        own: &Booking<'_>,
        machines: &[Machine],
        rooms: &mut [Room],
    ) -> Room {
        let entry = self.queue.entry(own.job);
        let job = self.snapshot().cell.job(entry.tasks[0].job);
        let largest = &entry.shape.parts[0];
        let until_ms = own.reservation.until_ms.unwrap_or(u64::MAX);
        let per_machine_max = if job.different_machines { 1 } else { i64::MAX };

        let mut total = [0; 6];
        let mut offers = Vec::with_capacity(machines.len());
        for (machine, reserved) in machines.iter().zip(reserved_rooms(own.reservation, machines)) {
            let outlook = self.outlook(machine.row, own.from_ms, until_ms);
            let is_allowed = job
                .constraints
                .iter()
                .all(|constraint| constraint.allows(self.attributes(machine.row)));
            let slot_count =
                slots(plus(outlook.lowest, reserved), largest.need).min(per_machine_max);
            let room = plus(outlook.at_first, reserved);
            total = plus(total, most(machine.room, room));
            offers.push(Offer { room, slot_count: if is_allowed { slot_count } else { 0 } });
        }
        let spare_count = offers.iter().map(|offer| offer.slot_count).sum::<i64>() - largest.count;
        if spare_count < 0 {
            return UNLIMITED;
        }

        for (room, offer) in rooms.iter_mut().zip(offers) {
            // The other machines lack room for so many of the protected job's tasks.
            let bound_count = offer.slot_count - spare_count;
            for (resource, &need) in largest.need.iter().enumerate() {
                if bound_count > 0 && need > 0 {
                    room[resource] = room[resource].min(offer.room[resource] - bound_count * need);
                }
            }
        }
        minus(total, entry.shape.total)
    }

    fn outlook(&self, row: usize, from_ms: u64, until_ms: u64) -> Outlook {
        let room_now = self.room_with_all_victims(row);
        let mut outlook = Outlook { at_first: room_now, lowest: room_now };
        for (at_ms, room) in self.queue.calendar.points(row, self.view, room_now) {
            if at_ms <= from_ms {
                outlook = Outlook { at_first: room, lowest: room };
            } else if at_ms < until_ms {
                outlook.lowest = least(outlook.lowest, room);
            } else {
                break;
            }
        }
        outlook
    }
}

fn position_of(machines: &[Machine], row: usize) -> Option<usize> {
    machines.binary_search_by_key(&row, |machine| machine.row).ok()
}

/// Returns what a reservation takes of each machine.
fn reserved_rooms(reservation: &Reservation, machines: &[Machine]) -> Vec<Room> {
    let mut rooms = vec![[0; 6]; machines.len()];
    for &(row, room) in &reservation.rooms {
        if let Some(position) = position_of(machines, row) {
            rooms[position] = plus(rooms[position], room);
        }
    }
    rooms
}
