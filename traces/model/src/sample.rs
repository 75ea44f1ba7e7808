//! The state of a cell at one moment of a trace or of a replay, in a few figures.

use std::collections::BTreeMap;

use cell::Band;
use serde::de::{Deserialize, Deserializer};
use serde::ser::{Serialize, SerializeMap, Serializer};

use crate::events::TaskEventKind;
use crate::scale::Share;

/// A value for each band.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ByBand<T>(pub [T; Band::ALL.len()]);

impl<T> std::ops::Index<Band> for ByBand<T> {
    type Output = T;

    fn index(&self, band: Band) -> &T {
        &self.0[band as usize]
    }
}

impl<T> std::ops::IndexMut<Band> for ByBand<T> {
    fn index_mut(&mut self, band: Band) -> &mut T {
        &mut self.0[band as usize]
    }
}

impl<T: Copy> ByBand<T> {
    /// Returns the sum over all bands.
    pub fn all(&self) -> T
    where
        T: std::iter::Sum,
    {
        self.0.iter().copied().sum()
    }

    /// Converts each value.
    pub fn map<U>(&self, convert: impl FnMut(T) -> U) -> ByBand<U> {
        ByBand(self.0.map(convert))
    }
}

/// As a map from bands to values, with the sum as `all`. The mid band, which most traces lack, is
/// left out where its value is zero.
impl<T: Serialize + Copy + Default + PartialEq + std::iter::Sum> Serialize for ByBand<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for band in Band::ALL {
            if band != Band::Mid || self[band] != T::default() {
                map.serialize_entry(band.name(), &self[band])?;
            }
        }
        map.serialize_entry("all", &self.all())?;
        map.end()
    }
}

/// Reads what [`Serialize`] writes.
impl<'de, T: Deserialize<'de> + Copy + Default> Deserialize<'de> for ByBand<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let by_name = BTreeMap::<String, T>::deserialize(deserializer)?;
        let of_band = |band: Band| by_name.get(band.name()).copied().unwrap_or_default();
        Ok(Self(Band::ALL.map(of_band)))
    }
}

/// A cell at one moment.
///
/// The figures and their names are those of the recorded facts about Google's cell of 2011. A
/// request counts as its limit. Sums without another unit are in units of the largest machine.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Sample {
    /// Name of the moment, such as `hour 3`.
    pub at: String,
    /// Time on the trace's clock in seconds.
    pub time_s: f64,
    /// Number of running tasks.
    pub running: ByBand<u64>,
    /// Number of waiting tasks.
    pub pending: ByBand<u64>,
    /// CPU requests of running tasks.
    pub cpu_requested_running: ByBand<Share>,
    /// Memory requests of running tasks.
    pub memory_requested_running: ByBand<Share>,
    /// Machines in the cell.
    pub machines_up: MachinesUp,
    /// The same sums in this project's units.
    pub in_project_units: ProjectUnits,
    /// Number of task events since the beginning.
    pub events_so_far: EventCounts,
    /// Requests of running tasks over the capacity of the machines in the cell.
    pub requested_over_capacity: Pair,
    /// Number of machines whose tasks request more than their capacity.
    pub machines_over_capacity: OverCapacity,
    /// Number of machines in the cell with at least one task.
    pub machines_up_with_tasks: u64,
    /// Number of tasks on each machine in the cell.
    pub tasks_per_machine_up: Spread,
    /// Tasks on machines that are not in the cell.
    pub running_on_machines_not_up: NotUp,
    /// Number of running tasks that state no request.
    pub running_without_a_request: u64,
}

/// The machines in a cell.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct MachinesUp {
    /// Their number.
    pub count: u64,
    /// Their CPU capacity.
    pub cpu: Share,
    /// Their memory capacity.
    pub memory: Share,
}

/// Sums in milli-CPU and bytes. Each amount is rounded up before it is added.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct ProjectUnits {
    /// CPU requests of running tasks.
    pub requested_milli_cpu: ByBand<u64>,
    /// Memory requests of running tasks.
    pub requested_bytes: ByBand<u64>,
    /// CPU capacity of the machines in the cell.
    pub capacity_milli_cpu: u64,
    /// Memory capacity of the machines in the cell.
    pub capacity_bytes: u64,
}

/// Number of task events by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct EventCounts {
    /// Tasks that began to wait.
    pub submit: u64,
    /// Tasks that got a machine.
    pub schedule: u64,
    /// Evictions.
    pub evict: u64,
    /// Tasks that failed.
    pub fail: u64,
    /// Tasks that finished.
    pub finish: u64,
    /// Tasks that were killed.
    pub kill: u64,
    /// Tasks that were lost.
    pub lost: u64,
    /// Updates of waiting tasks.
    pub update_pending: u64,
    /// Updates of running tasks.
    pub update_running: u64,
}

impl EventCounts {
    /// Counts an event.
    pub fn add(&mut self, kind: TaskEventKind) {
        self.add_many(kind, 1);
    }

    /// Counts several events of a kind.
    pub fn add_many(&mut self, kind: TaskEventKind, count: u64) {
        *match kind {
            TaskEventKind::Submit => &mut self.submit,
            TaskEventKind::Schedule => &mut self.schedule,
            TaskEventKind::Evict => &mut self.evict,
            TaskEventKind::Fail => &mut self.fail,
            TaskEventKind::Finish => &mut self.finish,
            TaskEventKind::Kill => &mut self.kill,
            TaskEventKind::Lost => &mut self.lost,
            TaskEventKind::UpdatePending => &mut self.update_pending,
            TaskEventKind::UpdateRunning => &mut self.update_running,
        } += count;
    }
}

/// A value each for CPU and memory.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Pair {
    /// CPU.
    pub cpu: f64,
    /// Memory.
    pub memory: f64,
}

/// Number of machines above their capacity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct OverCapacity {
    /// By CPU.
    pub cpu: u64,
    /// By memory.
    pub memory: u64,
    /// By CPU, if only production and monitoring count.
    pub cpu_production_and_monitoring: u64,
    /// By memory, if only production and monitoring count.
    pub memory_production_and_monitoring: u64,
}

/// Quantiles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Spread {
    /// The median.
    pub p50: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The largest value.
    pub max: u64,
}

/// Tasks that run on machines that are not in the cell.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct NotUp {
    /// Their number.
    pub tasks: u64,
    /// Their CPU requests.
    pub cpu: Share,
    /// Their memory requests.
    pub memory: Share,
}

impl Spread {
    /// Computes quantiles by nearest rank.
    #[must_use]
    pub fn of(mut values: Vec<u64>) -> Self {
        values.sort_unstable();
        let at = |percent: usize| {
            let rank = (values.len() * percent).div_ceil(100).max(1);
            values.get(rank - 1).copied().unwrap_or_default()
        };
        Self { p50: at(50), p99: at(99), max: at(100) }
    }
}
