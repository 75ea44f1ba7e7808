//! Amounts of resources, and what each machine has free or could free by evictions.

use crate::objective::BAND_COUNT;

/// Amounts by resource, as in [`scheduler::Occupancy::free`].
pub type Signed = [i64; 6];

/// Number of bands below production.
pub(crate) const TIER_COUNT: usize = 3;

/// Number of machines that a scan rules out together.
const LANE_COUNT: usize = 16;

/// Margin for the rounding of a scan, as a factor, so that it never rules out a machine that fits.
const ROUNDING: f32 = 0.9999;

/// Free room of a machine, and what its tasks could give up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    pub free: Signed,
    /// Room without the evictable tasks of the lowest band, of the lowest two, and so on.
    pub freed: [Signed; TIER_COUNT],
    /// Lowest priority of an evictable task.
    pub lowest: u16,
}

impl Room {
    /// Returns the room of a machine without evictable tasks.
    pub(crate) fn of(free: Signed) -> Self {
        Self { free, freed: [free; TIER_COUNT], lowest: u16::MAX }
    }

    pub(crate) fn add_evictable(&mut self, priority: u16, level: usize, charge: &Signed) {
        self.lowest = self.lowest.min(priority);
        self.freed[BAND_COUNT - 1 - level..].iter_mut().for_each(|room| give_back(room, charge));
    }
}

/// The rooms of all machines. Free CPU and RAM are also kept as columns of fractions of the mean machine, because
/// each trial scans them.
#[derive(Debug)]
pub(crate) struct Rooms {
    rooms: Vec<Room>,
    columns: Vec<[[f32; LANE_COUNT]; 2]>,
    mean: [f64; 4],
}

impl Rooms {
    pub(crate) fn new(count: usize, mean: [f64; 4]) -> Self {
        let columns = vec![[[f32::NEG_INFINITY; LANE_COUNT]; 2]; count.div_ceil(LANE_COUNT)];
        Self { rooms: vec![Room::of([0; 6]); count], columns, mean }
    }

    pub(crate) fn get(&self, row: usize) -> &Room {
        &self.rooms[row]
    }

    pub(crate) fn set(&mut self, row: usize, room: Room, is_closed: bool) {
        let free = if is_closed { [f32::NEG_INFINITY; 2] } else { self.fractions(&room.free) };
        for (column, free) in self.columns[row / LANE_COUNT].iter_mut().zip(free) {
            column[row % LANE_COUNT] = free;
        }
        self.rooms[row] = room;
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        reason = "see ROUNDING"
    )]
    fn fractions(&self, amounts: &Signed) -> [f32; 2] {
        [0, 1].map(|r| (amounts[r].max(0) as f64 / self.mean[r].max(1.0)) as f32)
    }

    /// Returns the first open machine with room for a charge, from a row on.
    pub(crate) fn first_with(&self, charge: &Signed, from: usize) -> Option<usize> {
        let asked = self.fractions(charge).map(|it| it * ROUNDING);
        (from..self.rooms.len()).find(|&row| {
            let ([cpu, ram], lane) = (&self.columns[row / LANE_COUNT], row % LANE_COUNT);
            (cpu[lane] >= asked[0]) & (ram[lane] >= asked[1]) && fits(charge, &self.rooms[row].free)
        })
    }

    /// Visits the open machines that lack at most a fraction `lack` of the mean machine's CPU and RAM for a charge,
    /// and perhaps a few more. Each visit returns the `lack` for the rest of the scan.
    pub(crate) fn scan(
        &self,
        charge: &Signed,
        mut lack: f32,
        mut visit: impl FnMut(usize, &Room) -> f32,
    ) {
        let asked = self.fractions(charge).map(|it| it * ROUNDING);
        for (block, [cpu, ram]) in self.columns.iter().enumerate() {
            let least = asked.map(|it| it - lack);
            let suffices = |lane: usize| (cpu[lane] >= least[0]) & (ram[lane] >= least[1]);
            // Without a branch, so that the compiler compares several machines at once.
            if (0..LANE_COUNT).fold(false, |any, lane| any | suffices(lane)) {
                for lane in (0..LANE_COUNT).filter(|&lane| suffices(lane)) {
                    let row = block * LANE_COUNT + lane;
                    lack = visit(row, &self.rooms[row]);
                }
            }
        }
    }
}

/// Returns whether there is room for each resource that a charge asks for.
#[must_use]
pub fn fits(charge: &Signed, room: &Signed) -> bool {
    charge.iter().zip(room).all(|(&asked, &free)| asked <= 0 || asked <= free)
}

/// Adds a charge to the room.
pub fn give_back(room: &mut Signed, charge: &Signed) {
    for (room, &charge) in room.iter_mut().zip(charge).filter(|(room, _)| **room != i64::MAX) {
        *room += charge;
    }
}

/// Takes a charge from the room.
pub fn take(room: &mut Signed, charge: &Signed) {
    give_back(room, &charge.map(|amount| -amount));
}
