//! Offered load: the time average of charged demand if nobody waited, over capacity, for the
//! scarcest resource; and the changes to a history that set it.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, Host, MachineId, TaskState};
use serde::Serialize;
use traces_model::history::{History, Outside, What};
use warnings::Warning;

use crate::draw::Draw;
use crate::report::ratio;
use crate::{Failure, Options, Report, Scenario, Start, Stretches, Watch, replay_in_stretches};

/// The accounts that demand is charged to. Under Borg's rule production's limits have their own.
const ACCOUNTS: [&str; 5] =
    ["CPU", "memory", "GPU", "production's CPU limits", "production's memory limits"];

/// How tight a cell is.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct OfferedLoad {
    /// Demand over capacity.
    #[serde(rename = "offered_load")]
    pub value: f64,
    /// The resource for which it is highest.
    #[serde(rename = "scarcest_resource")]
    pub resource: &'static str,
    /// The highest demand over capacity at any time, of any resource.
    #[serde(rename = "peak_offered_load")]
    pub peak: f64,
    /// The largest share of a resource's demand that is above the capacity, and so waits under any scheduler.
    #[serde(skip)]
    pub excess: f64,
}

impl OfferedLoad {
    /// Chooses the scarcest account by the time averages of all.
    pub(crate) fn of(means: [f64; 5], overload: &Overload) -> Self {
        let loads = means.into_iter().zip(ACCOUNTS).rev();
        let (value, resource) =
            loads.max_by(|a, b| a.0.total_cmp(&b.0)).expect("there are accounts");
        let shares = overload
            .excess_us
            .iter()
            .zip(overload.demand_us)
            .map(|(&excess, all)| ratio(excess, all));
        let peak =
            overload.peaks.iter().map(|&(demand, capacity)| ratio(demand.into(), capacity.into()));
        Self { value, resource, peak: peak.fold(0.0, f64::max), excess: shares.fold(0.0, f64::max) }
    }

    /// Returns a warning if overload explains so much of the waiting that a report says little about placement.
    #[must_use]
    pub fn overload(&self, report: &Report) -> Option<Warning> {
        let shares =
            ["cpu_waiting", "ram_waiting", "gpu_waiting"].map(|it| report.metrics.value(it));
        let waiting = shares.into_iter().flatten().fold(0.0, f64::max);
        // Our choice: a percent of the demand, or most of what waits if that is worth mentioning.
        let decides = self.excess >= 0.01 || self.excess >= 0.001 && self.excess >= waiting / 2.0;
        (decides && waiting > 0.0)
            .then_some(Warning::Overload { peak: self.peak, excess: self.excess })
    }
}

/// Demand against capacity over time, for each account.
#[derive(Clone, Debug, Default, Serialize, serde::Deserialize)]
pub(crate) struct Overload {
    /// Demand and capacity when the one was highest over the other.
    peaks: [(u64, u64); 5],
    demand_us: [u128; 5],
    excess_us: [u128; 5],
}

impl Overload {
    /// Adds a span of time. A resource that no machine has does not count.
    pub(crate) fn add(&mut self, us: u64, demand: [u64; 5], [cpu, ram, gpu]: [u64; 3]) {
        let accounts = demand.into_iter().zip([cpu, ram, gpu, cpu, ram]).enumerate();
        for (at, (demand, capacity)) in accounts.filter(|it| it.1.1 > 0 && us > 0) {
            let wide = u128::from;
            self.demand_us[at] += wide(demand) * wide(us);
            self.excess_us[at] += wide(demand.saturating_sub(capacity)) * wide(us);
            if wide(demand) * wide(self.peaks[at].1) >= wide(self.peaks[at].0) * wide(capacity) {
                self.peaks[at] = (demand, capacity);
            }
        }
    }
}

/// Measures the offered load by a replay in which there is always room, the warm-up included.
///
/// # Errors
/// As [`crate::replay`].
pub fn measure(
    work: &mut dyn Stretches,
    options: &Options,
    watch: &mut dyn Watch,
) -> Result<OfferedLoad, Failure> {
    Ok(unhindered(work, options, watch)?.offered_load.expect("such a replay measures it"))
}

/// Makes that replay.
pub(crate) fn unhindered(
    work: &mut dyn Stretches,
    options: &Options,
    watch: &mut dyn Watch,
) -> Result<Report, Failure> {
    let options = Options {
        is_unlimited: true,
        pass_every_us: 0,
        warm_up_us: 0,
        sample_every_us: u64::MAX / 4,
        never_ran: options.never_ran,
        reclaim: options.reclaim.filter(|_| options.policy.abilities().reclaims),
        seed: options.seed,
        ..Options::new(options.policy.clone(), options.accounting)
    };
    let scenario = Scenario { start: Start::Empty, ..Scenario::default() };
    replay_in_stretches(work, &options, &scenario, watch, None)
}

/// Multiplies the times between arrivals. A kill keeps its distance from its task's arrival, and the
/// end its distance from the last one.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times below 2^53")]
pub fn scale_arrivals(history: &mut History, factor: f64) {
    history.log.starts = Default::default();
    let begin_us = history.begin_us;
    let scaled = |us: u64| begin_us + ((us - begin_us) as f64 * factor).round() as u64;
    let (mut arrived_us, last_us) =
        (vec![None; history.lives.len()], history.totals().last_submit_us.unwrap_or(begin_us));
    for Outside { time_us, what } in &mut history.outside {
        if let What::Submit(task) = *what {
            arrived_us[task as usize] = Some(*time_us);
        }
        let from_us = what.task().and_then(|it| arrived_us[it as usize]).unwrap_or(*time_us);
        *time_us = scaled(from_us) + (*time_us - from_us);
    }
    history.end_us = scaled(last_us) + (history.end_us - last_us);
    history.outside.sort_unstable();
}

/// Returns the number of machines that [`resize_cell`] draws from. The records of a machine whose
/// capacity changes have one name, and count once.
#[must_use]
pub fn machine_count(history: &History) -> usize {
    count_machines(&history.cell)
}

pub(crate) fn count_machines(cell: &Cell) -> usize {
    cell.machines.iter().map(|it| &it.name).collect::<BTreeSet<_>>().len()
}

/// Returns the machines in a random order, each with its records.
pub(crate) fn machine_order(history: &History, seed: u64) -> Vec<Vec<usize>> {
    let mut by_name: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (row, machine) in history.cell.machines.iter().enumerate() {
        by_name.entry(&machine.name).or_default().push(row);
    }
    let mut order: Vec<Vec<usize>> = by_name.into_values().collect();
    order.sort_by_key(|rows| Draw::new(seed, 8).number(rows[0] as u64));
    order
}

/// Gives the cell `count` machines: the first ones of a random order, which is repeated for clones.
/// A removed machine takes its pinned tasks with it. A clone fails with its original, and has no pinned tasks
/// but the daemons of a Kubernetes node.
pub fn resize_cell(history: &mut History, count: usize, seed: u64) {
    history.log.starts = Default::default();
    let order = machine_order(history, seed);
    let mut machines = Vec::new();
    let mut copies: Vec<Vec<MachineId>> = vec![Vec::new(); history.cell.machines.len()];
    for &row in order.iter().cycle().take(count).flatten() {
        let mut machine = history.cell.machines[row].clone();
        if !copies[row].is_empty() {
            machine.name = format!("{}+{}", machine.name, copies[row].len());
        }
        copies[row].push(MachineId::from_index(machines.len()));
        machines.push(machine);
    }
    history.cell.machines = machines.into();
    let of = |id: MachineId| copies[id.index()].iter().copied();
    history.absent = history.absent.iter().flat_map(|&id| of(id)).collect();
    history.absent.sort_unstable();
    for outside in std::mem::take(&mut history.outside) {
        let mut add = |what| history.outside.push(Outside { what, ..outside });
        match outside.what {
            What::Leave(id) => of(id).map(What::Leave).for_each(add),
            What::Join(id) => of(id).map(What::Join).for_each(add),
            What::Resize(from, to) => {
                of(from).zip(of(to)).for_each(|(a, b)| add(What::Resize(a, b)))
            }
            what @ (What::Kill(_) | What::Update(..) | What::Submit(_)) => add(what),
        }
    }
    history.outside.sort_unstable();
    for id in history.ids() {
        if let TaskState::Running { on: Some(Host::Machine(on)) } = history.cell.task(id).state {
            let task = &mut history.cell.jobs[id.job.index()].tasks[id.position as usize];
            task.state = TaskState::Running { on: of(on).next().map(Host::Machine) };
        }
    }
    history.decisions = Default::default();
    traces_model::history::daemons::follow_copied_nodes(history, &copies);
}
