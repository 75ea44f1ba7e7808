//! A cell that stays as full as asked: `steady:MACHINES[,fill=SHARE][,rate=N][,seed=N][,from=TRACE]`.
//!
//! Machines and tasks are drawn from those at the beginning of a recording. Tasks keep their limits, user and
//! priority, but no rules on placement. They arrive one by one at random times and run for an exponentially
//! distributed time, whose mean makes their limits fill the share of the scarcer resource. As many wait at the
//! beginning, so that the first pass fills the cell.

use std::str::FromStr;

use cell::{CowVec, Job, Machine, Resources, Task, TaskState};
use traces_model::history::{Act, ActEnd, Arrival, History, Life, Outside, What};
use traces_model::keys::TaskKey;
use traces_model::kinship::Kinship;

use crate::draw::Draw;
use crate::report::ratio;

/// Duration: the usual warm-up, and one more hour.
const DURATION_US: u64 = 2 * 3_600_000_000;

/// Maximum number of tasks on a machine at the beginning, in case those of a recording ask for next to nothing.
const TASKS_A_MACHINE_MAX: f64 = 200.0;

/// A steady cell by its name.
#[derive(Clone, Debug, PartialEq)]
pub struct Steady {
    /// Number of machines.
    pub machine_count: u32,
    /// Share of the scarcer resource that tasks ask for, on average.
    pub fill: f64,
    /// Number of tasks that arrive in a second.
    pub rate: f64,
    /// Seed of the tasks.
    pub seed: u64,
    /// The recording from which machines and tasks are drawn.
    pub from: String,
}

/// A task of a steady cell.
#[derive(Clone, Copy, Debug)]
struct Drawn {
    /// Position of its job in the recording.
    job: usize,
    /// Its limits.
    limit: Resources,
    /// Time of its arrival; 0 if it is there at the beginning.
    at_us: u64,
    /// Its running time.
    work_us: u64,
}

impl FromStr for Steady {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bad = |problem: &str| {
            format!(
                "{text:?}: {problem}; write `steady:MACHINES[,fill=SHARE][,rate=N][,seed=N][,from=TRACE]`"
            )
        };
        let given = text.strip_prefix(Self::PREFIX).unwrap_or(text);
        let (given, from) = given.split_once(",from=").unwrap_or((given, "google-2011-4h"));
        let mut parts = given.split(',').map(str::trim);
        let count =
            parts.next().and_then(|it| it.parse().ok()).filter(|it| (1..=100_000).contains(it));
        let machine_count = count.ok_or_else(|| bad("there are 1 to 100000 machines"))?;
        let rate = f64::from(machine_count) / 100.0;
        let mut steady = Self { machine_count, fill: 0.98, rate, seed: 1, from: from.to_owned() };
        let up_to = |text: &str, max: f64| text.parse().ok().filter(|it| (0.01..=max).contains(it));
        for part in parts {
            match part.split_once('=') {
                Some(("fill", it)) => {
                    steady.fill = up_to(it, 2.0).ok_or_else(|| bad("`fill` is 0.01 to 2"))?
                }
                Some(("rate", it)) => {
                    steady.rate = up_to(it, 1e3).ok_or_else(|| bad("`rate` is 0.01 to 1000"))?
                }
                Some(("seed", it)) => {
                    steady.seed = it.parse().map_err(|_| bad("`seed` is a whole number"))?
                }
                _ => return Err(bad(&format!("{part:?} is no option"))),
            }
        }
        Ok(steady)
    }
}

impl Steady {
    /// Prefix of the names.
    pub const PREFIX: &str = "steady:";

    /// Returns the machines, evenly spread over those of the recording.
    fn machines(&self, recording: &History) -> Vec<Machine> {
        let (all, count) = (&recording.cell.machines, self.machine_count as usize);
        let machine = |number: usize| Machine {
            name: format!("m-{number}"),
            ..all[number * all.len() / count].clone()
        };
        (0..count).map(machine).collect()
    }

    /// Returns the tasks in the order of their arrival; none if none runs at the beginning of the recording.
    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "counts and times that are bounded"
    )]
    fn tasks(&self, recording: &History) -> Vec<Drawn> {
        let runs =
            |job: &Job, task: &Task| task.state != TaskState::Pending && !job.tied_to_machines;
        let pool = recording.cell.tasks().filter(|(_, job, task)| runs(job, task));
        let pool: Vec<(usize, Resources)> = pool
            .map(|(id, _, task)| {
                (
                    id.job.index(),
                    Resources { cpu: task.limit.cpu, ram: task.limit.ram, ..Resources::default() },
                )
            })
            .collect();
        let add = |sum: [u128; 2], (cpu, ram): (u64, u64)| {
            [sum[0] + u128::from(cpu), sum[1] + u128::from(ram)]
        };
        let asked = pool.iter().map(|(_, it)| (it.cpu.0, it.ram.0)).fold([0; 2], add);
        let has = self
            .machines(recording)
            .iter()
            .map(|it| (it.capacity.cpu.0, it.capacity.ram.0))
            .fold([0; 2], add);
        let [by_cpu, by_ram] = [0, 1].map(|r| ratio(has[r] * pool.len() as u128, asked[r].max(1)));
        let present = (self.fill * by_cpu.min(by_ram))
            .min(TASKS_A_MACHINE_MAX * f64::from(self.machine_count));
        let [kind, gap, work] = [21, 22, 23].map(|purpose| Draw::new(self.seed, purpose));
        let mut at_us = 0;
        let task = |number: u64| {
            if number >= present as u64 {
                at_us += 1 + (gap.exponential(number) / self.rate * 1e6) as u64;
            }
            let &(job, limit) = pool.get(kind.below(number, pool.len() as u64) as usize)?;
            let work_us = 1 + (work.exponential(number) * present / self.rate * 1e6) as u64;
            (at_us <= DURATION_US).then_some(Drawn { job, limit, at_us, work_us })
        };
        (0..).map_while(task).collect()
    }

    /// Returns the history of the cell up to a time.
    #[must_use]
    pub fn history(&self, recording: &History, until_us: u64) -> History {
        let mut history = recording.clone();
        let Self { machine_count, fill, rate, seed, from } = self;
        history.source = format!(
            "{}{machine_count},fill={fill},rate={rate},seed={seed},from={from}",
            Self::PREFIX
        );
        (history.begin_us, history.end_us) = (0, DURATION_US.min(until_us));
        (history.lives, history.acts, history.outside, history.families, history.absent) =
            Default::default();
        (history.kinship, history.usage, history.gangs) = (Kinship::default(), None, false);
        history.dependencies.clear();
        history.decisions = Default::default();
        history.log.extra_columns = Default::default();
        // Oddities of the recorded events are none of this history.
        history.doctor.findings.clear();
        history.cell.machines = self.machines(recording).into();
        let mut tasks = self.tasks(recording);
        tasks.retain(|task| task.at_us <= until_us);
        tasks.sort_by_key(|task| task.job);
        let (mut jobs, mut number) = (Vec::new(), 0);
        for of_job in tasks.chunk_by(|a, b| a.job == b.job) {
            for (index, &Drawn { job, at_us, work_us, .. }) in (0..).zip(of_job) {
                history.acts.push(Act { work_us, end: ActEnd::Finish, back_after_us: None });
                history.lives.push(Life {
                    key: TaskKey { job: job as u64, index },
                    arrival: if at_us == 0 { Arrival::AtBeginning } else { Arrival::FromOutside },
                    acts: number..number + 1,
                    repeated_count: 0,
                    has_run: true,
                    parent_in: None,
                });
                history.outside.extend(
                    (at_us > 0).then_some(Outside { time_us: at_us, what: What::Submit(number) }),
                );
                number += 1;
            }
            let tasks: CowVec<Task> =
                (0..).zip(of_job).map(|(index, it)| Task::new(index, it.limit)).collect();
            let job = recording.cell.jobs[of_job[0].job].clone();
            jobs.push(Job {
                tasks,
                different_machines: false,
                constraints: Vec::new(),
                spread: Vec::new(),
                ..job
            });
        }
        history.cell.jobs = jobs.into_iter().collect();
        history.outside.sort_unstable();
        history.renumber();
        history
    }
}
