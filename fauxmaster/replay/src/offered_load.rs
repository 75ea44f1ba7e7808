//! Offered load: the time average of charged demand if nobody waited, over capacity, for the
//! scarcest resource; and the changes to a history that set it.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Host, MachineId, TaskState};
use scheduler::Accounting;
use serde::Serialize;
use traces::history::{History, Outside, What};

use crate::draw::Draw;
use crate::groups::task_of;
use crate::{NeverRan, Options, Scenario, Start, Stretches, Unbalanced, replay_scenario};

/// The accounts that demand is charged to. Under Borg's rule production's limits have their own.
const ACCOUNTS: [&str; 5] =
    ["CPU", "memory", "GPU", "production's CPU limits", "production's memory limits"];

/// How tight a cell is.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct OfferedLoad {
    /// Demand over capacity.
    #[serde(rename = "offered_load")]
    pub value: f64,
    /// The resource for which it is highest.
    #[serde(rename = "scarcest_resource")]
    pub resource: &'static str,
}

/// Measures the offered load by a replay in which there is always room, the warm-up included.
///
/// # Errors
/// As [`crate::replay`].
pub fn measure(work: &mut dyn Stretches, options: &Options) -> Result<OfferedLoad, Unbalanced> {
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
    let charged = replay_scenario(work, &options, scenario, &mut (), None)?.charged;
    let loads = charged.into_iter().zip(ACCOUNTS).rev();
    let (value, resource) = loads.max_by(|a, b| a.0.total_cmp(&b.0)).expect("there are accounts");
    Ok(OfferedLoad { value, resource })
}

/// Returns the offered load of a job log as the HPC literature has it: all work, over the capacity
/// from the first arrival to the last. The log's end says little, because it includes recorded waits.
/// `None` if all jobs arrive at once.
#[must_use]
pub fn of_job_log(
    history: &History,
    accounting: Accounting,
    never_ran: NeverRan,
) -> Option<OfferedLoad> {
    let mut arrivals = history.outside.iter().filter(|it| matches!(it.what, What::Submit(_)));
    let span_us = arrivals.next_back()?.time_us - history.begin_us;
    let tasks = history.cell.tasks().zip(&history.lives).zip(crate::groups::arriving(history));
    let work = tasks.filter_map(|(((.., task), life), arrives)| {
        let is_offered =
            arrives && (life.has_run || never_ran == NeverRan::Offer && !history.holds_never_ran);
        let us = life.duration_us(&history.acts).filter(|_| is_offered)?;
        let charge = accounting.charge(task);
        Some(
            [charge.cpu.0, charge.ram.0, charge.gpu.total().0]
                .map(|it| u128::from(us) * u128::from(it)),
        )
    });
    let sum = |a: [u128; 3], b: [u128; 3]| [0, 1, 2].map(|at| a[at] + b[at]);
    let sizes = history.cell.machines.iter().map(|it| &it.capacity);
    let capacity = sizes
        .map(|it| [it.cpu.0, it.ram.0, u64::from(it.gpu_count) * 1000].map(u128::from))
        .fold([0; 3], sum);
    let work = work.fold([0; 3], sum);
    let load = |at: usize| OfferedLoad {
        value: work[at] as f64 / (capacity[at] as f64 * span_us as f64),
        resource: ACCOUNTS[at],
    };
    (0..3)
        .rev()
        .filter(|&at| capacity[at] > 0 && span_us > 0)
        .map(load)
        .max_by(|a, b| a.value.total_cmp(&b.value))
}

/// Multiplies the times between arrivals. A kill keeps its distance from its task's arrival, and the
/// end its distance from the last one.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times below 2^53")]
pub fn scale_arrivals(history: &mut History, factor: f64) {
    let begin_us = history.begin_us;
    let scaled = |us: u64| begin_us + ((us - begin_us) as f64 * factor).round() as u64;
    let (mut arrived_us, mut last_us) = (vec![None; history.lives.len()], begin_us);
    for Outside { time_us, what } in &mut history.outside {
        if let What::Submit(task) = *what {
            (arrived_us[task as usize], last_us) = (Some(*time_us), *time_us);
        }
        let from_us = task_of(*what).and_then(|it| arrived_us[it as usize]).unwrap_or(*time_us);
        *time_us = scaled(from_us) + (*time_us - from_us);
    }
    history.end_us = scaled(last_us) + (history.end_us - last_us);
    history.outside.sort_unstable();
}

/// Returns the number of machines that [`resize_cell`] draws from. The records of a machine whose
/// capacity changes have one name, and count once.
#[must_use]
pub fn machine_count(history: &History) -> usize {
    history.cell.machines.iter().map(|it| &it.name).collect::<BTreeSet<_>>().len()
}

/// Gives the cell `count` machines: the first ones of a random order, which is repeated for clones.
/// A removed machine takes its pinned tasks with it. A clone has none, and fails with its original.
pub fn resize_cell(history: &mut History, count: usize, seed: u64) {
    let mut by_name: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (row, machine) in history.cell.machines.iter().enumerate() {
        by_name.entry(&machine.name).or_default().push(row);
    }
    let mut order: Vec<Vec<usize>> = by_name.into_values().collect();
    order.sort_by_key(|rows| Draw::new(seed, 8).number(rows[0] as u64));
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
}
