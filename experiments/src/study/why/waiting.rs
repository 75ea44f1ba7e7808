//! Compares the waits of two runs: by the shape of the tasks, and over time.

use std::collections::BTreeMap;

use replay::watch::{Demand, Wait};

use crate::number::decimal;

pub(super) const HOUR_US: u64 = 3_600_000_000;

/// What a waiting task counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Weight {
    Tasks,
    /// The first waits of the tasks that are there at an empty start do not count.
    LaterTasks,
    /// Only the wait until the first start of each job counts.
    Jobs,
    Of(Resource),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    Gpu,
    Cpu,
    Memory,
}

impl Resource {
    pub(super) const ALL: [Self; 3] = [Self::Gpu, Self::Cpu, Self::Memory];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Gpu => "GPU",
            Self::Cpu => "CPU",
            Self::Memory => "memory",
        }
    }

    /// Returns the key of the metric for the share of the demand that waits.
    pub(super) const fn waiting_key(self) -> &'static str {
        match self {
            Self::Gpu => "gpu_waiting",
            Self::Cpu => "cpu_waiting",
            Self::Memory => "ram_waiting",
        }
    }

    pub(super) const fn stranded_key(self) -> &'static str {
        match self {
            Self::Gpu => "stranded_gpu",
            Self::Cpu => "stranded_cpu",
            Self::Memory => "stranded_memory",
        }
    }

    pub(super) const fn in_demand(self, demand: Demand) -> u64 {
        match self {
            Self::Gpu => demand.milli_gpu,
            Self::Cpu => demand.milli_cpu,
            Self::Memory => demand.bytes,
        }
    }
}

impl Weight {
    fn raw(self, &Wait { demand, is_of_job, is_initial, .. }: &Wait) -> u64 {
        match self {
            Self::LaterTasks if is_initial => 0,
            Self::Tasks | Self::LaterTasks => demand.task_count,
            Self::Jobs => is_of_job.into(),
            Self::Of(resource) => resource.in_demand(demand),
        }
    }

    /// Converts thousandths or bytes to the unit that people read.
    fn in_units(self, raw: u64) -> f64 {
        match self {
            Self::Tasks | Self::LaterTasks | Self::Jobs => raw as f64,
            Self::Of(Resource::Gpu | Resource::Cpu) => raw as f64 / 1000.0,
            Self::Of(Resource::Memory) => raw as f64 / f64::from(1 << 30),
        }
    }

    pub(super) const fn unit(self) -> &'static str {
        match self {
            Self::Tasks | Self::LaterTasks => "task",
            Self::Jobs => "job",
            Self::Of(Resource::Gpu) => "GPU",
            Self::Of(Resource::Cpu) => "core",
            Self::Of(Resource::Memory) => "GiB",
        }
    }

    pub(super) fn plural(self) -> String {
        format!("{}{}", self.unit(), if self == Self::Of(Resource::Memory) { "" } else { "s" })
    }

    /// Formats the smallest and the largest of some raw amounts: `8 GPUs` or `0.5–2 cores`.
    pub(super) fn range(self, amounts: impl Iterator<Item = u64> + Clone) -> String {
        let [low, high] = [amounts.clone().min(), amounts.max()]
            .map(|raw| short(self.in_units(raw.unwrap_or(0))));
        let unit = if high == "1" { self.unit().to_owned() } else { self.plural() };
        if low == high { format!("{high} {unit}") } else { format!("{low}–{high} {unit}") }
    }

    /// Returns the sum of the requests, however long they wait.
    pub(super) fn total(self, waits: &[Wait]) -> u128 {
        waits.iter().map(|wait| u128::from(self.raw(wait))).sum()
    }

    /// Returns the sum of the waits in resource-hours or task-hours.
    pub(super) fn hours(self, waits: &[Wait]) -> f64 {
        let hours = |wait: &Wait| {
            self.in_units(self.raw(wait)) * (wait.until_us - wait.from_us) as f64 / HOUR_US as f64
        };
        waits.iter().fold(0.0, |sum, wait| sum + hours(wait))
    }
}

/// Formats a time on the trace's clock as the explorer does: `26:03:09`.
pub(super) fn clock(time_us: u64) -> String {
    let seconds = time_us / 1_000_000;
    format!("{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

/// Formats a number with about three digits, and without zeros at the end.
pub(super) fn short(value: f64) -> String {
    let decimals = [100.0, 10.0, 1.0, 0.01].into_iter().filter(|&limit| value < limit).count();
    let text = decimal(value, decimals);
    if decimals == 0 { text } else { text.trim_end_matches('0').trim_end_matches('.').to_owned() }
}

/// The size class of a task. Each amount is rounded up to a power of two. A task with GPUs is classed by its GPUs alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    gang_size: u64,
    half_gpus: u64,
    quarter_cores: u64,
    quarter_gib: u64,
}

impl Class {
    fn of(wait: &Wait) -> Self {
        let rounded = |amount: u64, step: u64| match (amount / wait.demand.task_count.max(1))
            .div_ceil(step)
        {
            0 => 0,
            steps => steps.next_power_of_two(),
        };
        let Demand { milli_cpu, bytes, milli_gpu, .. } = wait.demand;
        Self {
            gang_size: wait.gang_size.next_power_of_two(),
            half_gpus: rounded(milli_gpu, 500),
            quarter_cores: if milli_gpu > 0 { 0 } else { rounded(milli_cpu, 250) },
            quarter_gib: if milli_gpu > 0 { 0 } else { rounded(bytes, 1 << 28) },
        }
    }
}

/// The waits of the tasks in one size class.
#[derive(Debug, Default)]
pub(super) struct Shape {
    pub of_loser: Vec<Wait>,
    pub of_winner: Vec<Wait>,
}

impl Shape {
    /// Describes the requests: `8 GPUs, 64–96 cores, 384 GiB`.
    pub(super) fn label(&self) -> String {
        let waits = self.of_loser.iter().chain(&self.of_winner);
        let range = |resource: Resource| {
            let amounts = waits
                .clone()
                .map(move |wait| resource.in_demand(wait.demand) / wait.demand.task_count.max(1));
            amounts.clone().any(|amount| amount > 0).then(|| Weight::Of(resource).range(amounts))
        };
        let ranges: Vec<String> = Resource::ALL.into_iter().filter_map(range).collect();
        let request = if ranges.is_empty() { "no resources".to_owned() } else { ranges.join(", ") };
        if waits.clone().all(|wait| wait.gang_size == 1) {
            return request;
        }
        format!("{request}, in gangs of {}", Weight::Tasks.range(waits.map(|wait| wait.gang_size)))
    }
}

/// Groups the waits by shape. The shape with the most extra waiting under the loser comes first.
pub(super) fn shapes(of_loser: &[Wait], of_winner: &[Wait], weight: Weight) -> Vec<Shape> {
    let mut by_class: BTreeMap<Class, Shape> = BTreeMap::new();
    for wait in of_loser.iter().filter(|wait| weight.raw(wait) > 0) {
        by_class.entry(Class::of(wait)).or_default().of_loser.push(*wait);
    }
    for wait in of_winner.iter().filter(|wait| weight.raw(wait) > 0) {
        by_class.entry(Class::of(wait)).or_default().of_winner.push(*wait);
    }

    let extra = |shape: &Shape| weight.hours(&shape.of_loser) - weight.hours(&shape.of_winner);
    let mut shapes: Vec<Shape> = by_class.into_values().collect();
    shapes.sort_by(|a, b| extra(b).total_cmp(&extra(a)));
    shapes
}

/// A period in which the difference between the two queues stays the same.
struct Period {
    from_us: u64,
    duration_us: u64,
    /// How much more waits under the loser; 0 if less does.
    excess: f64,
}

/// Returns the time at which the loser's queue begins to be longer in a way that matters; `None` if it never is longer.
///
/// Placements differ from the first task on, and short waits come and go. So this finds the period in which a tenth of all
/// extra waiting is reached, and goes back from there as long as the excess is at least a tenth of that period's.
pub(super) fn divergence_us(of_loser: &[Wait], of_winner: &[Wait], weight: Weight) -> Option<u64> {
    let mut changes: BTreeMap<u64, i128> = BTreeMap::new();
    for (waits, sign) in [(of_loser, 1), (of_winner, -1)] {
        for wait in waits {
            let amount = sign * i128::from(weight.raw(wait));
            *changes.entry(wait.from_us).or_default() += amount;
            *changes.entry(wait.until_us).or_default() -= amount;
        }
    }

    let mut periods = Vec::new();
    let mut difference = 0;
    for ((&from_us, change), until_us) in changes.iter().zip(changes.keys().skip(1)) {
        difference += change;
        periods.push(Period {
            from_us,
            duration_us: until_us - from_us,
            excess: difference.max(0) as f64,
        });
    }

    let extra = |period: &Period| period.excess * period.duration_us as f64;
    let mut left = periods.iter().map(extra).sum::<f64>() / 10.0;
    let reached = periods.iter().position(|period| {
        left -= extra(period);
        left < 0.0
    })?;
    let lead_up = periods[..=reached]
        .iter()
        .rev()
        .take_while(|period| period.excess >= periods[reached].excess / 10.0);
    lead_up.last().map(|period| period.from_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CPU: Weight = Weight::Of(Resource::Cpu);

    fn wait(cores: u64, hours: std::ops::Range<u64>) -> Wait {
        let demand = Demand { task_count: 1, milli_cpu: cores * 1000, ..Demand::default() };
        Wait {
            demand,
            gang_size: 1,
            is_of_job: true,
            is_initial: false,
            from_us: hours.start * HOUR_US,
            until_us: hours.end * HOUR_US,
        }
    }

    #[test]
    fn shared_and_negligible_waits_are_not_the_divergence() {
        let of_winner = [wait(64, 0..9)];
        let of_loser =
            [wait(64, 0..9), wait(8, 2..3), wait(1, 10..30), wait(16, 20..90), wait(16, 22..90)];
        assert_eq!(divergence_us(&of_loser, &of_winner, CPU), Some(20 * HOUR_US));
        assert_eq!(divergence_us(&of_winner, &of_loser, CPU), None);
    }

    #[test]
    fn the_shape_with_the_most_extra_waiting_comes_first() {
        let shapes = shapes(
            &[wait(64, 0..9), wait(5, 0..1), wait(8, 0..2)],
            &[wait(64, 0..9), wait(1, 0..1)],
            CPU,
        );
        assert_eq!(
            shapes.iter().map(Shape::label).collect::<Vec<_>>(),
            ["5–8 cores", "64 cores", "1 core"]
        );
        assert_eq!(CPU.hours(&shapes[0].of_loser), 21.0);
    }
}
