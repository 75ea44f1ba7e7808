//! `shape-fit`: a task goes where it takes the least room that later tasks will be short of.
//!
//! The policy keeps up to 16 typical shapes `s` of the tasks that have arrived. A *slot* is room for one task of a shape.
//!
//! ```text
//! size(s)     the largest share of the mean machine that s takes of any resource
//! x(s, m)     min over resources of free(m) / s; GPU devices count one by one; at most s's limit for a machine
//! slots(s, m) floor(x) + 0.1 frac(x) + 0.65 frac(x)^4
//! supply(s)   size(s) (0.5 + sum of slots(s, m) over the open machines)
//! queued(s)   size of the waiting tasks that are nearest to s
//! demand(s)   queued(s) + the share of s in all arrivals by size × horizon
//! horizon     the free room that the queue leaves of the scarcest resource, but at least a tenth of the queue
//! price(s)    demand(s) (queued(s) + horizon / 16) / supply(s)^4, normalised to the sum 1
//! cost(m)     sum over s of price(s) size(s) (slots before - slots after) / size(task)
//!             + 0.1 × mean free fraction of m after placing
//! score       1 / (1 + cost)                                                                0..=1
//! ```
//!
//! The fourth power of `frac` spares a machine that is about to regain a slot. The second factor of the price is the same
//! for all shapes while nothing waits, since a rare shape may come at any time; in a long queue, which shows what is needed,
//! it favours the common ones. Before any task has arrived the score orders machines as best fit does.
//! Prices depend on the whole cell, so this is no [`RowScore`](super::RowScore).
//! `shape-fit-2` changes these prices a little and adds terms to the cost, which the file `safety.rs` describes.
//!
//! Source: it extends fragmentation gradient descent (Weng et al., ATC '23) from whether a shape fits to how many fit,
//! and how scarce that room is. `docs/reference/shape-fit.md` says how the constants were chosen.

pub(crate) mod safety;
mod typical;

use cell::{GPU_DEVICE_COUNT_MAX, GpuRequest};

pub(crate) use self::typical::{Point, Scale, Typical};
use crate::state::arrivals::Shape;
use crate::state::snapshot::Gpus;

/// Most typical shapes.
pub(crate) const SHAPE_COUNT: usize = 16;

/// A value for each typical shape. The loops over these compile to vector instructions.
pub(crate) type Lanes = [f32; SHAPE_COUNT];

const FRACTION_WEIGHT: f32 = 0.1;
const FOURTH_POWER_WEIGHT: f32 = 0.65;
const SPARE_SLOTS: f64 = 0.5;
const QUEUE_HORIZON: f64 = 0.1;
const FIT_WEIGHT: f32 = 0.1;

/// Smaller tasks count as this large, so that rounding errors do not decide their cost.
const SIZE_MIN: f64 = 1e-3;

/// Most slots that count on a machine. Up to here, `f32` resolves a hundredth of a slot.
const SLOTS_MAX: f32 = 65_536.0;

/// So much of a slot may be missing by a rounding error.
const ROUNDING: f32 = 1e-4;

/// Adding this rounds an `f32` to a whole number. `floor` would be a call on processors without SSE 4.1.
const WHOLE: f32 = 12_582_912.0;

/// Slots for each unit of a resource that a shape does not need, and the least free amount: together, beyond all limits.
const PLENTY: f32 = 1e30;
const FREE_MIN: f32 = 1e-9;

/// Position of GPUs among the amounts.
const GPU: usize = 3;

#[inline(always)]
fn floor(value: f32) -> f32 {
    value + (ROUNDING - 0.5) + WHOLE - WHOLE
}

/// Returns the smaller value in one instruction, where `f32::min` takes several to handle NaN.
#[inline(always)]
fn least(a: f32, b: f32) -> f32 {
    if a < b { a } else { b }
}

/// The GPU devices of a machine that have room.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Devices {
    pub whole_count: u8,
    shared_count: u8,
    /// The free share of each device that is partly in use.
    shares: [u16; GPU_DEVICE_COUNT_MAX],
}

impl Devices {
    pub(crate) fn of(gpus: &Gpus) -> Self {
        let mut all = Self::default();
        gpus.devices().iter().for_each(|&free| all.add(free));
        all
    }

    fn add(&mut self, free: u16) {
        if free == 1000 {
            self.whole_count += 1;
        } else if free > 0 {
            self.shares[usize::from(self.shared_count)] = free;
            self.shared_count += 1;
        }
    }

    fn shares(&self) -> &[u16] {
        &self.shares[..usize::from(self.shared_count)]
    }

    /// Iterates over the ways to take a request: what the chosen devices had free, and all devices afterwards.
    fn ways(&self, request: GpuRequest) -> impl Iterator<Item = (u16, Self)> {
        let milli = u16::try_from(request.milli_each.0).unwrap_or(u16::MAX);
        let shared = self.shares().iter().enumerate().filter(move |it| *it.1 >= milli);
        let shared = shared.map(move |(at, &free)| {
            let mut after = *self;
            after.shares[at] -= milli;
            (free, after)
        });
        let left = u8::try_from(request.count).ok().and_then(|it| self.whole_count.checked_sub(it));
        shared.chain(left.map(|whole_count| {
            let mut after = Self { whole_count, ..*self };
            after.add(1000 - milli);
            (1000, after)
        }))
    }
}

/// A machine as the score reads it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Machine {
    /// In the order of [`Shape::amounts`].
    pub free: [f64; 6],
    /// For CPU, RAM, disk and GPU, what a unit adds to the mean free fraction.
    pub per_unit: [f64; 4],
    pub devices: Devices,
    pub slots: Lanes,
    pub is_empty: bool,
}

/// Counts the slots of the typical shapes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counter {
    most: Lanes,
    /// Each divisible resource that some shape needs, with the slots that a unit of it gives.
    per_unit: Vec<(usize, Lanes)>,
    /// If some shape needs GPUs: the slots on a whole device, and on a thousandth of a shared one.
    per_device: Option<[Lanes; 2]>,
    /// How quickly further slots of one machine lose their value, for the shapes of wide anti-affine jobs.
    saturation: Option<Lanes>,
}

#[expect(clippy::cast_possible_truncation, reason = "slots need less precision than amounts")]
impl Counter {
    pub(crate) fn of(shapes: &[Shape]) -> Self {
        let lanes = |of: &dyn Fn(&Shape) -> f32| -> Lanes {
            std::array::from_fn(|at| shapes.get(at).map_or(0.0, of))
        };
        let is_needed = |&resource: &usize| shapes.iter().any(|it| it.amounts[resource] > 0);
        let per_unit = |resource: usize| {
            (resource, lanes(&|it| least(1.0 / it.amounts[resource] as f32, PLENTY)))
        };
        let per_device = |of_share: fn(f32) -> f32, of_whole: fn(f32) -> f32| {
            lanes(&|it| match it.amounts[GPU] {
                0 => PLENTY,
                milli @ ..1000 => of_share(milli as f32),
                _ => of_whole(it.gpu_count as f32),
            })
        };
        Self {
            most: lanes(&|it| least(it.per_machine.map_or(SLOTS_MAX, |it| it as f32), SLOTS_MAX)),
            saturation: None,
            per_unit: (0..6).filter(|it| *it != GPU && is_needed(it)).map(per_unit).collect(),
            per_device: is_needed(&GPU).then(|| {
                let on_whole = per_device(|milli| floor(1000.0 / milli), |count| 1.0 / count);
                [on_whole, per_device(|milli| 1.0 / milli, |_| 0.0)]
            }),
        }
    }

    /// Makes the counter of `shape-fit-2`. Slots beyond a job's limit per machine still count, because the next job needs them.
    pub(crate) fn with_depth(shapes: &[Shape]) -> Self {
        let mut counter = Self::of(shapes);
        for (lane, shape) in shapes.iter().enumerate() {
            if let Some(limit) = shape.per_machine {
                counter.most[lane] = SLOTS_MAX;
                counter.saturation.get_or_insert_default()[lane] =
                    1.0 / (safety::WIDE_DEPTH * limit.max(1) as f32);
            }
        }
        counter
    }

    #[inline(always)]
    pub(crate) fn slots(&self, free: impl Fn(usize) -> f64, devices: &Devices) -> Lanes {
        let mut fits = self.most;
        for (resource, per_unit) in &self.per_unit {
            let free = -least(-(free(*resource) as f32), -FREE_MIN);
            (0..SHAPE_COUNT).for_each(|at| fits[at] = least(free * per_unit[at], fits[at]));
        }
        if let Some([per_whole, per_share]) = &self.per_device {
            let whole = f32::from(devices.whole_count) + FREE_MIN;
            let mut sum = per_whole.map(|it| it * whole);
            for share in devices.shares().iter().map(|&it| f32::from(it)) {
                (0..SHAPE_COUNT).for_each(|at| sum[at] += floor(share * per_share[at]));
            }
            (0..SHAPE_COUNT).for_each(|at| fits[at] = least(sum[at], fits[at]));
        }
        for it in &mut fits {
            let whole = floor(*it);
            let (part, square) = (*it - whole, (*it - whole) * (*it - whole));
            *it = whole + FRACTION_WEIGHT * part + FOURTH_POWER_WEIGHT * square * square;
        }
        if let Some(saturation) = &self.saturation {
            for (slots, rate) in fits.iter_mut().zip(saturation) {
                *slots /= 1.0 + *slots * rate;
            }
        }
        fits
    }
}

/// What the price of a typical shape follows from. Sizes are in mean machines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Market {
    pub size: f64,
    /// Its share of the arrivals by size.
    pub share: f64,
    pub waiting: f64,
    pub slots: f64,
}

/// The prices for one decision.
#[derive(Clone, Debug)]
pub(crate) struct Quote {
    amounts: [f64; 6],
    gpu: GpuRequest,
    /// What each lost slot adds to the cost.
    pub per_slot: Lanes,
    /// The weight of the mean free fraction.
    pub fit_weight: f32,
    /// The cost of taking an empty machine into use.
    pub empty_cost: f32,
    /// The share that is waived of a cost of room above that of an empty machine.
    waived_share: f32,
    /// The cost of taking the headroom that each machine keeps for wide jobs.
    headroom_cost: f32,
}

#[expect(clippy::cast_possible_truncation, reason = "costs need less precision than amounts")]
impl Quote {
    /// Prices the slots for a task of a size. `room` is the free room that the queue leaves.
    pub(crate) fn new(
        (amounts, gpu, size): ([i64; 6], GpuRequest, f64),
        markets: impl Iterator<Item = Market> + Clone,
        room: f64,
    ) -> Self {
        let waiting: f64 = markets.clone().map(|it| it.waiting).sum();
        let horizon = room.max(QUEUE_HORIZON * waiting) + SIZE_MIN;
        let (mut prices, mut sum) = ([0.0; SHAPE_COUNT], 0.0);
        for (price, market) in prices.iter_mut().zip(markets) {
            let supply = market.size * (SPARE_SLOTS + market.slots);
            let square = supply * supply;
            let demand = market.waiting + market.share * horizon;
            let own = demand * (market.waiting + horizon / SHAPE_COUNT as f64) / (square * square);
            (*price, sum) = (own * market.size, sum + own);
        }
        let factor = super::inverse(sum * size.max(SIZE_MIN));
        let per_slot = prices.map(|it| (it * factor) as f32);
        Self {
            amounts: amounts.map(|it| it as f64),
            gpu,
            per_slot,
            fit_weight: FIT_WEIGHT,
            empty_cost: 0.0,
            waived_share: 0.0,
            headroom_cost: 0.0,
        }
    }

    /// Returns the least cost on a machine, what the GPU devices for that have free, and the slots that are left. `None`
    /// if the devices have no room.
    #[inline(always)]
    pub(crate) fn on(&self, counter: &Counter, machine: &Machine) -> Option<(f32, u16, Lanes)> {
        let after = |resource: usize| machine.free[resource] - self.amounts[resource];
        let left: f64 = (0..4).map(|it| after(it) * machine.per_unit[it]).sum();
        let with = |free: u16, devices: &Devices| {
            let (slots, mut sums) = (counter.slots(after, devices), [0.0; 4]);
            for at in 0..SHAPE_COUNT {
                sums[at % 4] += self.per_slot[at] * (machine.slots[at] - slots[at]);
            }
            let lost = (sums[0] + sums[2]) + (sums[1] + sums[3]);
            ((lost + self.fit_weight * left as f32).max(0.0), free, slots)
        };
        if self.gpu.count == 0 {
            return Some(with(0, &machine.devices));
        }
        let ways = machine.devices.ways(self.gpu).map(|(free, devices)| with(free, &devices));
        ways.min_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shape(cpu: i64, ram: i64, milli_gpu: i64, per_machine: Option<u32>) -> Shape {
        let gpu_count = u32::try_from((milli_gpu + 999) / 1000).unwrap();
        Shape { amounts: [cpu, ram, 0, milli_gpu, 0, 0], gpu_count, per_machine }
    }

    #[test]
    fn slots_count_whole_tasks_and_a_part_of_the_next() {
        let mut devices = Devices::default();
        [1000, 1000, 1000, 700, 200].into_iter().for_each(|it| devices.add(it));
        let check = |shape: Shape, expected: f32| {
            let found = Counter::of(&[shape]).slots(|it| [10.0, 30.0][it], &devices)[0];
            assert!((found - expected).abs() < 1e-4, "{shape:?}: {found} is not {expected}");
        };
        let half = 0.1 * 0.5 + 0.65 * 0.0625;
        check(shape(2, 3, 0, None), 5.0);
        check(shape(1, 12, 0, None), 2.0 + half);
        check(shape(20, 0, 0, None), half);
        check(shape(1, 1, 0, Some(4)), 4.0);
        check(shape(1, 1, 2000, None), 1.0 + half);
        // Two shares on each whole device, one on the fourth, none on the last.
        check(shape(1, 1, 400, None), 7.0);
    }

    #[test]
    fn the_cost_is_the_price_of_the_slots_that_are_lost() {
        // Tasks of 4 and of 8 cores of a mean machine of 8 have arrived equally by size. Their supplies are 4 and 2.
        let markets = [(0.5, 7.5), (1.0, 1.5)].map(|(size, slots)| Market {
            size,
            share: 0.5,
            waiting: 0.0,
            slots,
        });
        let counter = Counter::of(&[shape(4, 0, 0, None), shape(8, 0, 0, None)]);
        let task = ([4, 0, 0, 0, 0, 0], GpuRequest::default(), 0.5);
        let quote = Quote::new(task, markets.into_iter(), 4.0);
        let check = |cores: f64, expected: f32| {
            let slots = counter.slots(|_| cores, &Devices::default());
            let (free, per_unit) = ([cores, 0.0, 0.0, 0.0, 0.0, 0.0], [0.125, 0.0, 0.0, 0.0]);
            let machine = Machine { free, per_unit, slots, ..Machine::default() };
            let found = quote.on(&counter, &machine).unwrap().0;
            assert!((found - expected).abs() < 1e-5, "{found} is not {expected}");
        };
        // The prices are 1/17 and 16/17. A lost slot costs its price × its size / 0.5.
        let (small, large, half) = (1.0 / 17.0, 32.0 / 17.0, 0.1 * 0.5 + 0.65 * 0.0625);
        check(4.0, small + large * half);
        check(8.0, small + large * (1.0 - half) + 0.1 * 0.5);
    }

    #[test]
    fn a_queue_raises_the_price_of_its_shape_twice() {
        // With a horizon of 16, the demands are 3 + 8 and 8, and the second factors 3 + 1 and 1.
        let markets =
            [3.0, 0.0].map(|waiting| Market { size: 1.0, share: 0.5, waiting, slots: 9.0 });
        let task = ([1, 0, 0, 0, 0, 0], GpuRequest::default(), 1.0);
        let prices = Quote::new(task, markets.into_iter(), 16.0).per_slot;
        assert!((prices[0] / prices[1] - 44.0 / 8.0).abs() < 1e-3, "{prices:?}");
    }
}
