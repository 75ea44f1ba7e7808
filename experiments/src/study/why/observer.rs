//! Collects what an explanation needs from one run.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use cell::{MachineId, Resources, TaskId};
use fauxmaster::measure::observe::Observer;
use replay::metrics::packing::PackedCell;
use replay::records::AttemptRecord;
use replay::watch::{Demand, Wait};
use replay::{Report, SampledCell, Watch};
use scheduler::{Plan, Policy, Snapshot};
use traces::history::History;

use super::waiting::{HOUR_US, Resource};
use crate::explorer::{Fit, Moment, Recorder};
use crate::study::reads::Reads;

#[derive(Default)]
pub(super) struct Observed {
    /// The times at which the explorer is still to get the cell, in ascending order. A packing ends at time 0.
    pub looks_us: VecDeque<u64>,
    /// The waiting task to describe at one of these times.
    pub question: Option<Question>,
    pub stuck: Option<Stuck>,
    /// A pending task of a packing counts as waiting for the first hour.
    pub waits: Vec<Wait>,
    /// The attempts of all tasks in the order of their ends; `None` unless the explanation needs them.
    pub attempts: Option<Vec<AttemptRecord>>,
    /// The metrics, under the names that they have in a replay.
    pub numbers: BTreeMap<String, f64>,
    pub window_us: Range<u64>,
    /// The end of the warm-up.
    pub warm_us: u64,
    /// The share of empty machines at each look, if the run says where tasks are.
    pub empty_shares: BTreeMap<u64, f64>,
    /// The capacity of each machine, by its name and the number of its copy.
    pub machines: BTreeMap<String, Demand>,
    /// The sum of the allocated shares of each resource over all looks. A resource that no machine has is missing.
    pub allocated_shares: BTreeMap<Resource, f64>,
    pub is_rented: bool,
    /// Whether the processors of a job log are one pool, which the explorer shows as one machine.
    pub is_pool: bool,
    /// Whether tasks ran on machines that took no others. Metrics of packing leave such machines out.
    pub has_closed_hosts: bool,
    /// The files that the policy has read.
    pub reads: Reads,
    pub recorder: Option<Recorder>,
}

#[derive(Clone, Copy)]
pub(super) struct Question {
    pub time_us: u64,
    pub wait: Wait,
}

/// A waiting task, and the room that there is for it.
pub(super) struct Stuck {
    pub job: String,
    /// What the task is charged.
    pub need: Demand,
    pub gang_size: u64,
    /// What is free on each machine that is up.
    pub free: Vec<Demand>,
    pub fit: Fit,
    /// The job that has waited the longest, if that is another one.
    pub oldest_job: Option<String>,
}

fn demand_of(resources: Resources) -> Demand {
    Demand {
        task_count: 1,
        milli_cpu: resources.cpu.0,
        bytes: resources.ram.0,
        milli_gpu: resources.gpu.total().0,
    }
}

fn free_on(snapshot: &Snapshot<'_>, row: usize) -> Demand {
    let [milli_cpu, bytes, _, milli_gpu, ..] =
        snapshot.free(row).map(|amount| amount.max(0).unsigned_abs());
    Demand { task_count: 0, milli_cpu, bytes, milli_gpu }
}

fn capacity_of(snapshot: &Snapshot<'_>, row: usize) -> Demand {
    let capacity = &snapshot.cell().machine(snapshot.slot(row).machine).capacity;
    let milli_gpu = u64::from(capacity.gpu_count) * 1000;
    Demand { task_count: 0, milli_cpu: capacity.cpu.0, bytes: capacity.ram.0, milli_gpu }
}

impl Observed {
    fn look(&mut self, moment: Moment<'_>) {
        let (Some(time_us), Some(recorder)) = (self.looks_us.pop_front(), &mut self.recorder)
        else {
            return;
        };
        recorder.add(moment);
        self.empty_shares.extend(moment.packing.map(|packing| (time_us, packing.empty_machines)));
        if let Some(question) = self.question.filter(|question| question.time_us == time_us) {
            self.stuck = stuck(&recorder.policy, moment, question.wait);
        }

        let snapshot = moment.snapshot;
        let rows = 0..snapshot.machine_count();
        self.has_closed_hosts |=
            rows.clone().any(|row| snapshot.is_closed(row) && !snapshot.tasks_on(row).is_empty());
        for resource in Resource::ALL {
            let open_rows = || rows.clone().filter(|&row| !snapshot.is_closed(row));
            let capacity: u64 =
                open_rows().map(|row| resource.in_demand(capacity_of(snapshot, row))).sum();
            let free: u64 = open_rows().map(|row| resource.in_demand(free_on(snapshot, row))).sum();
            if capacity > 0 {
                *self.allocated_shares.entry(resource).or_default() +=
                    1.0 - free as f64 / capacity as f64;
            }
        }
        if self.machines.is_empty() {
            for row in rows {
                let slot = snapshot.slot(row);
                let name = format!("{} {}", snapshot.cell().machine(slot.machine).name, slot.clone);
                self.machines.insert(name, capacity_of(snapshot, row));
            }
        }
    }

    /// Whether a resource is allocated at least nine tenths as much as the scarcest one.
    pub(super) fn is_scarce(&self, resource: Resource) -> bool {
        let highest = self.allocated_shares.values().copied().fold(0.0, f64::max);
        self.allocated_shares.get(&resource).is_some_and(|&share| share >= 0.9 * highest)
    }
}

/// Finds the task of a wait by its limits and the beginning of the wait, because ids change during a synthetic trace.
fn stuck(
    policy: &Policy,
    Moment { snapshot, waiting, .. }: Moment<'_>,
    wait: Wait,
) -> Option<Stuck> {
    let cell = snapshot.cell();
    let has_limits =
        |task: TaskId| demand_of(cell.task(task).limit) == Demand { task_count: 1, ..wait.demand };
    let alike = waiting.iter().filter(|(task, _)| has_limits(*task));
    let &(task, own_since_us) =
        alike.min_by_key(|(_, since_us)| since_us.abs_diff(wait.from_us))?;
    let earlier = waiting
        .iter()
        .filter(|(other, since_us)| other.job != task.job && *since_us < own_since_us);
    let oldest = earlier.min_by_key(|(_, since_us)| *since_us);
    let open_rows = (0..snapshot.machine_count()).filter(|&row| !snapshot.is_closed(row));
    Some(Stuck {
        job: cell.job(task.job).name.clone(),
        need: demand_of(snapshot.accounting().charge(cell.task(task))),
        gang_size: wait.gang_size / wait.demand.task_count.max(1),
        free: open_rows.map(|row| free_on(snapshot, row)).collect(),
        fit: Fit::of(policy, snapshot, task),
        oldest_job: oldest.map(|(other, _)| cell.job(other.job).name.clone()),
    })
}

impl Watch for Observed {
    fn begins(&mut self, history: &History) {
        self.is_pool = !history.nodes.is_empty();
    }

    fn wants_waits(&self) -> bool {
        true
    }

    fn wait_ended(&mut self, wait: Wait) {
        self.waits.push(wait);
    }

    fn wants_attempts_and_rentals(&self) -> bool {
        self.attempts.is_some()
    }

    fn attempt_ended(&mut self, record: AttemptRecord) {
        self.attempts.get_or_insert_default().push(record);
    }

    fn next_look_us(&self) -> Option<u64> {
        self.looks_us.front().copied()
    }

    fn cell_sampled(&mut self, cell: &SampledCell<'_>) {
        self.look(cell.into());
    }

    fn preempted(&mut self, task: TaskId, by: TaskId, on: MachineId, history: &History) {
        if let Some(recorder) = self.recorder.as_mut().filter(|_| !self.looks_us.is_empty()) {
            recorder.preempted(task, by, on, history);
        }
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times below 2^53")]
    fn reported(&mut self, report: &Report) {
        self.window_us = (report.begin_s * 1e6).round() as u64..(report.end_s * 1e6).round() as u64;
        self.warm_us = ((report.begin_s + report.warm_up_s) * 1e6).round() as u64;
    }
}

impl Observer for Observed {
    fn policy_is(&mut self, policy: &Policy) {
        self.recorder = Some(Recorder::new(policy.clone()));
    }

    fn machines_are_rented(&mut self) {
        self.is_rented = true;
    }

    fn packed(&mut self, plan: &Plan<'_>, tasks: &[TaskId]) {
        let limits = |task: &TaskId| demand_of(plan.end.cell().task(*task).limit);
        self.waits = plan
            .pending
            .iter()
            .map(|task| Wait {
                demand: limits(task),
                gang_size: 1,
                is_of_job: false,
                is_initial: false,
                from_us: 0,
                until_us: HOUR_US,
            })
            .collect();

        let PackedCell { packing, stranded } = PackedCell::of(&plan.end);
        let mut numbers = vec![
            ("stranded_cpu", packing.stranded_cpu),
            ("stranded_memory", packing.stranded_memory),
            ("stranded_gpu", packing.stranded_gpu),
            ("fragmentation", packing.fragmentation),
            ("empty_machines", packing.empty_machines),
        ];
        for resource in Resource::ALL {
            let sum = |tasks: &[TaskId]| {
                tasks.iter().fold(0.0, |sum, task| sum + resource.in_demand(limits(task)) as f64)
            };
            numbers.push((resource.waiting_key(), sum(&plan.pending) / sum(tasks).max(1.0)));
        }
        self.numbers.extend(numbers.into_iter().map(|(key, value)| (key.to_owned(), value)));

        let waiting: Vec<_> = plan.pending.iter().map(|&task| (task, 0)).collect();
        self.look(Moment {
            time_us: 0,
            snapshot: &plan.end,
            packing: Some(packing),
            waiting: &waiting,
            stranded: &stranded,
        });
    }
}
