//! The easiest way to a policy of one's own: one function from a task and a machine to a number.
//!
//! ```
//! use scheduler::Policy;
//! use scheduler::own::score::{Machine, Score, Task};
//!
//! #[derive(Clone)]
//! struct Tightest;
//!
//! impl Score for Tightest {
//!     fn score(&self, task: &Task, machine: &Machine) -> f64 {
//!         1.0 - (machine.free_cpu - task.cpu) / machine.cpu
//!     }
//! }
//!
//! scheduler::own::add_policy(Policy::own("tightest", "least CPU left over", Tightest)).unwrap();
//! assert!(Policy::by_name("tightest").is_ok());
//! ```
//!
//! Every [`Score`] is a [`RowScore`] and decides as fast as the built-in ones. Who wants more, such as
//! an upper bound or a choice of GPU devices, implements [`RowScore`] instead.

use crate::random::mix;
use crate::score::columns::DEVICE_COUNT;
use crate::score::{Alike, Ask, HostView, RowScore};
use crate::state::amounts::UNITS;

/// A task that wants a place: what it is charged for under the accounting of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Task {
    /// CPU in cores.
    pub cpu: f64,
    /// RAM in GiB.
    pub ram: f64,
    /// Disk in GiB.
    pub disk: f64,
    /// GPU in devices, over all devices that it wants.
    pub gpu: f64,
}

/// A machine on which the task fits, as it is before the task comes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Machine {
    /// Free CPU in cores; at least what the task wants, as with all that is free.
    pub free_cpu: f64,
    /// Free RAM in GiB.
    pub free_ram: f64,
    /// Free disk in GiB.
    pub free_disk: f64,
    /// Free GPU in devices.
    pub free_gpu: f64,
    /// All CPU of the machine in cores.
    pub cpu: f64,
    /// All RAM in GiB.
    pub ram: f64,
    /// All disk in GiB; 0 if the machine does not state it.
    pub disk: f64,
    /// Number of GPU devices; 0 for most machines, so take care when dividing by it.
    pub gpu: f64,
    /// Free share of each GPU device, 0..=1; 0 beyond the existing ones.
    pub device_free: [f64; DEVICE_COUNT],
}

/// Preference of a score between two machines that differ in nothing but what is free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefers {
    /// Neither: the answer depends on more.
    Either,
    /// The one with less free CPU or RAM never has the lower score.
    Fuller,
    /// The one with more free CPU or RAM never has the lower score.
    Emptier,
}

/// A score of one's own.
pub trait Score: Clone + Send + Sync + 'static {
    /// A promise that saves time: with it most machines need not be scored. A broken promise ends the
    /// run when it is noticed, and until then a machine may win that has not the best score.
    const PREFERS: Prefers = Prefers::Either;

    /// Returns how good the machine is for the task, 0..=1. The machine with the largest score gets
    /// the task; a hash that depends on the seed breaks ties.
    ///
    /// The answer may depend on the task and the machine only: it is kept until the machine changes,
    /// and equal tasks share it. A score outside of the range ends the run.
    fn score(&self, task: &Task, machine: &Machine) -> f64;
}

/// The values that a score reads of a machine without disk and GPUs.
#[derive(Clone, Copy, Debug)]
pub struct Narrow {
    free_cpu: f64,
    free_ram: f64,
    cpu: f64,
    ram: f64,
}

impl<S: Score> RowScore for S {
    type Columns = Narrow;
    type Class = Task;

    fn columns(&self, host: &HostView) -> Narrow {
        let Machine { free_cpu, free_ram, cpu, ram, .. } = Machine::of(host);
        Narrow { free_cpu, free_ram, cpu, ram }
    }

    fn class(&self, ask: &Ask, _shapes: &[(f64, f64)]) -> Task {
        let [cpu, ram, disk, gpu] = in_units([ask.cpu, ask.ram, ask.disk, ask.gpu]);
        Task { cpu, ram, disk, gpu }
    }

    #[inline(always)]
    fn score(&self, task: &Task, columns: &Narrow) -> f64 {
        let Narrow { free_cpu, free_ram, cpu, ram } = *columns;
        checked(self, task, &Machine { free_cpu, free_ram, cpu, ram, ..Machine::default() })
    }

    const HAS_UPPER: bool = !matches!(S::PREFERS, Prefers::Either);

    /// Returns the score of the machine that the score prefers by its own promise, if such a machine
    /// can be made up.
    fn upper_for(&self, task: &Task, hosts: &Alike) -> f64 {
        let Some(capacity) = hosts.capacity else { return 1.0 };
        let [all_cpu, all_ram, ..] = in_units([capacity[0], capacity[1], 0.0, 0.0]);
        let at = |cpu_left: f64, ram_left: f64| {
            let (free_cpu, free_ram) =
                (task.cpu + cpu_left * all_cpu, task.ram + ram_left * all_ram);
            let machine = Narrow { free_cpu, free_ram, cpu: all_cpu, ram: all_ram };
            RowScore::score(self, task, &machine)
        };
        let (cpu, ram) = (hosts.cpu, hosts.ram);
        let [best, worst] = match S::PREFERS {
            Prefers::Either => return 1.0,
            Prefers::Fuller => [0, 1],
            Prefers::Emptier => [1, 0],
        };
        let most = at(cpu[best], ram[best]);
        if is_checked(hosts) {
            let least = at(cpu[worst], ram[worst]);
            let between = [at(cpu[best], ram[worst]), at(cpu[worst], ram[best])];
            if between.iter().any(|&score| score > most + ROUNDING || score < least - ROUNDING) {
                break_off::<S>(task, hosts);
            }
        }
        most
    }

    fn score_wide(&self, task: &Task, _ask: &Ask, host: &HostView) -> f64 {
        checked(self, task, &Machine::of(host))
    }
}

impl Machine {
    #[inline]
    fn of(host: &HostView) -> Self {
        // An over-committed machine counts as full.
        let [free_cpu, free_ram, free_disk, free_gpu] =
            in_units(host.free.map(|free| free.max(0.0)));
        let [cpu, ram, disk, gpu] = in_units(host.capacity);
        let device_free = host.device_free.map(|milli| f64::from(milli) / 1000.0);
        Self { free_cpu, free_ram, free_disk, free_gpu, cpu, ram, disk, gpu, device_free }
    }
}

#[inline]
fn in_units(amounts: [f64; 4]) -> [f64; 4] {
    std::array::from_fn(|resource| amounts[resource] / UNITS[resource])
}

/// Allowance for rounding errors at the ends of the range.
const ROUNDING: f64 = 1e-9;

/// Returns the score in its range.
///
/// # Panics
/// If it is outside, because machines would then be chosen in an order that nobody meant.
#[inline(always)]
fn checked<S: Score>(score: &S, task: &Task, machine: &Machine) -> f64 {
    let value = Score::score(score, task, machine);
    if !(-ROUNDING..=1.0 + ROUNDING).contains(&value) {
        refuse::<S>(value, task, machine);
    }
    value.clamp(0.0, 1.0)
}

#[cold]
#[inline(never)]
fn refuse<S>(value: f64, task: &Task, machine: &Machine) -> ! {
    let name = std::any::type_name::<S>();
    panic!("{name} returned {value}, but a score has to be in 0..=1: {task:?}, {machine:?}")
}

/// Whether the promise of a score is checked here. One time in 16 is enough to notice a wrong one, and
/// costs little. The numbers themselves draw, so that every run checks the same.
fn is_checked(hosts: &Alike) -> bool {
    let mixed = mix((hosts.cpu[1] + hosts.ram[1]).to_bits());
    mixed.is_multiple_of(16)
}

#[cold]
#[inline(never)]
fn break_off<S: Score>(task: &Task, hosts: &Alike) -> ! {
    let name = std::any::type_name::<S>();
    let promise = S::PREFERS;
    panic!(
        "{name} does not always prefer the machine that is {promise:?}: remove PREFERS from it. \
         Found for {task:?} and {hosts:?}"
    )
}
