//! How many machines a type without `max` gets. It has no limit, but the cell holds an entry for each machine that can be
//! rented, and each entry costs the scheduler time. So their number follows from the peak demand.

use std::collections::{BTreeMap, HashMap};

use cell::{Capacity, Resources};
use traces_model::catalogue::Listed;
use traces_model::error::TraceError;
use traces_model::history::History;

use super::USUAL_MOST;
use crate::stream::Recording;

/// The factor on the peak, for resamples, badly filled machines, and those that replace others.
const MARGIN: u64 = 2;

/// Up to this many machines of all types, each type has one for every task, as a job that spreads may need.
const SPREAD_COUNT_MAX: u64 = 5000;
/// Most machines of all types, beside those that are the cheapest for a task.
const PACKED_COUNT_MAX: u64 = 200_000;
/// Most machines of a type for the tasks for which it is the cheapest.
const DEDICATED_COUNT_MAX: u64 = 100_000;

const MINUTE_US: u64 = 60_000_000;

/// Milli-cores, bytes of memory and milli-GPUs.
type Amounts = [u64; 3];

fn asked(limit: &Resources) -> Amounts {
    [limit.cpu.0, limit.ram.0, u64::from(limit.gpu.count) * limit.gpu.milli_each.0]
}

fn offered(size: &Capacity) -> Amounts {
    [size.cpu.0, size.ram.0, u64::from(size.gpu_count) * 1000]
}

/// The changes of an amount by their minutes.
#[derive(Clone, Default)]
struct Level(BTreeMap<u64, i128>);

impl Level {
    fn add(&mut self, [first, after_last]: [u64; 2], amount: u64) {
        *self.0.entry(first).or_default() += i128::from(amount);
        *self.0.entry(after_last).or_default() -= i128::from(amount);
    }

    fn peak(&self) -> u64 {
        let levels = self.0.values().scan(0, |level, change| {
            *level += change;
            Some(*level)
        });
        u64::try_from(levels.max().unwrap_or(0)).unwrap_or(u64::MAX)
    }
}

/// What would run if no task waited for more than a boot.
struct Demand<'a> {
    types: &'a [Listed],
    boot_us: u64,
    task_count: Level,
    amounts: [Level; 3],
    /// For each type, the tasks for which it is the cheapest.
    dedicated_counts: Vec<Level>,
    /// The map is never iterated.
    cheapest: HashMap<Amounts, Option<usize>>,
}

impl Demand<'_> {
    fn add(&mut self, history: &History) {
        for ((_, _, task), (from_us, until_us)) in history.cell.tasks().zip(history.unhindered_us())
        {
            let minutes =
                [from_us / MINUTE_US, until_us.saturating_add(self.boot_us) / MINUTE_US + 1];
            let request = asked(&task.limit);
            self.task_count.add(minutes, 1);
            for (level, amount) in self.amounts.iter_mut().zip(request) {
                level.add(minutes, amount);
            }
            let types = self.types;
            let cheapest = self.cheapest.entry(request).or_insert_with(|| cheapest(types, request));
            if let Some(position) = *cheapest {
                self.dedicated_counts[position].add(minutes, 1);
            }
        }
    }

    fn counts(&self) -> Vec<u64> {
        let (task_count, peaks) =
            (self.task_count.peak(), self.amounts.each_ref().map(Level::peak));
        let type_count = self.types.len() as u64;
        let count = |(listed, dedicated): (&Listed, &Level)| {
            let by_resource = peaks.into_iter().zip(offered(&listed.machine.capacity));
            let packed =
                by_resource.filter(|&(_, has)| has > 0).map(|(peak, has)| peak.div_ceil(has));
            let packed = packed.max().unwrap_or(0).min(task_count);
            let wanted = [
                (MARGIN * task_count).min(SPREAD_COUNT_MAX / type_count),
                (MARGIN * packed).min(PACKED_COUNT_MAX / type_count),
                (MARGIN * dedicated.peak()).min(DEDICATED_COUNT_MAX),
            ];
            wanted.into_iter().fold(USUAL_MOST, u64::max)
        };
        self.types.iter().zip(&self.dedicated_counts).map(count).collect()
    }
}

/// Returns the position of the cheapest type without a limit that holds a request.
fn cheapest(types: &[Listed], request: Amounts) -> Option<usize> {
    let holds = |listed: &Listed| {
        offered(&listed.machine.capacity).into_iter().zip(request).all(|(has, asks)| asks <= has)
    };
    let open =
        types.iter().enumerate().filter(|(_, listed)| listed.most.is_none() && holds(listed));
    let prices =
        open.map(|(position, listed)| (position, listed.machine.terms().price.unwrap_or(0.0)));
    prices.min_by(|a, b| a.1.total_cmp(&b.1)).map(|(position, _)| position)
}

/// Returns for each type the number of machines that stands in for no limit; nothing if [`USUAL_MOST`] is enough.
pub(crate) fn open_counts(types: &[Listed], recording: &Recording) -> Result<Vec<u64>, TraceError> {
    if types.iter().all(|listed| listed.most.is_some()) {
        return Ok(Vec::new());
    }
    let boot_s = types.iter().map(|listed| listed.machine.terms().boot_s).fold(0.0, f64::max);
    let mut demand = Demand {
        types,
        boot_us: traces_tables::rows::rounded(boot_s * 1e6).unsigned_abs(),
        task_count: Level::default(),
        amounts: Default::default(),
        dedicated_counts: vec![Level::default(); types.len()],
        cheapest: HashMap::new(),
    };
    match &recording.stream {
        None => demand.add(&recording.history),
        Some(stream) => stream.each_piece(&recording.history, &mut |piece| {
            demand.add(&piece.unfolded().history);
            Ok(())
        })?,
    }
    let counts = demand.counts();
    let is_usual = |(listed, &count): (&Listed, &u64)| listed.most.is_some() || count == USUAL_MOST;
    Ok(if types.iter().zip(&counts).all(is_usual) { Vec::new() } else { counts })
}
