//! A whole cell under a virtual clock: a leading master, its link shard, and borglets without real
//! machines. All decisions are made by the code that the daemons run.
//!
//! In: machines, the behaviour of their tasks, operations, and time. Out: the events that a real
//! cell would report, and the tasks' usage. There is one replica and no network, so proposals are
//! committed and messages delivered at once. The intervals are those of the daemons
//! ([`CORE_TICK_MS`], [`SHARD_TICK_MS`], [`REPORT_PAUSE_MS`]). Only the breaking of ties in passes
//! is random, and it is seeded: the same input gives the same events.

use borglet_agent::fake::{Behaviour, FakeBorglet};
use borglet_agent::{Action, Input as AgentInput};
use borgmaster_core::{Config, Input, Machines, ShardInput, ShardOutput, SingleReplica};
use cell::MachineId;
use cell::borglet::{MachineCapacity, ReportedState, TaskReport, Usage, WantedTask};
use cell::live::{Event, Op, Outcome, RULES_NEWEST, Settings, State, Timestamp};
use cell::spec::MachineSpec;

/// Interval of the master's ticks, in milliseconds.
pub const CORE_TICK_MS: u64 = 50;

/// Interval at which the link shard looks for machines to poll, in milliseconds.
pub const SHARD_TICK_MS: u64 = 25;

/// Minimum time between two reports that a machine sends without being polled, in milliseconds.
pub const REPORT_PAUSE_MS: u64 = 50;

/// Time at which the cell begins. It is not 0, so that 0 is before every event.
const BEGIN_MS: u64 = 1_000;

/// A function that returns a task's behaviour on its machine.
pub type Does = Box<dyn Fn(&WantedTask) -> Behaviour>;

/// A cell under a virtual clock.
pub struct VirtualCell {
    master: SingleReplica,
    machines: Fleet,
    now_ms: u64,
}

struct Fleet {
    machines: Vec<Machine>,
    does: Does,
    /// What all tasks are reported to use, instead of what their behaviour says.
    usage: Option<Usage>,
}

struct Machine {
    borglet: FakeBorglet,
    /// The tasks in the machine's last report.
    told: Vec<TaskReport>,
    told_at_ms: u64,
    is_connected: bool,
}

impl std::fmt::Debug for VirtualCell {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("VirtualCell").field("now_ms", &self.now_ms).finish_non_exhaustive()
    }
}

impl VirtualCell {
    /// Creates a cell of these machines, all of them up. Operations are carried out in the name of
    /// `user`; `seed` breaks ties in scheduling passes.
    ///
    /// # Errors
    /// If the cell refuses a machine.
    pub fn new(
        settings: Settings,
        machines: &[MachineSpec],
        user: &str,
        seed: u64,
        does: Does,
    ) -> Result<Self, String> {
        let borglet = |spec: &MachineSpec| {
            let capacity = MachineCapacity {
                cpu_milli: spec.cpu.0,
                ram_bytes: spec.ram.0,
                disk_bytes: spec.disk.map_or(0, |it| it.0),
                gpu_count: u16::try_from(spec.gpus).unwrap_or(u16::MAX),
            };
            let config = borglet_agent::Config { machine: spec.name.clone(), capacity };
            let borglet = FakeBorglet::new(config, BEGIN_MS);
            Machine { borglet, told: Vec::new(), told_at_ms: 0, is_connected: true }
        };
        let config = Config { seed, ..Config::default() };
        let mut own = Self {
            master: SingleReplica::new(settings, config, user, Timestamp(BEGIN_MS)),
            machines: Fleet { machines: machines.iter().map(borglet).collect(), does, usage: None },
            now_ms: BEGIN_MS,
        };
        let machines = machines.iter().map(|it| (it.clone(), format!("{}:1", it.name))).collect();
        own.ask(Op::AddMachines { machines }).map_err(|rejected| rejected.to_string())?;
        // Wait until every machine has been polled and has answered.
        let poll_ms = own.state().settings().poll_interval_ms;
        own.advance(own.now_ms + 2 * poll_ms);
        Ok(own)
    }

    /// Returns the time in milliseconds; never 0.
    #[must_use]
    pub const fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// Returns the present state of the cell.
    #[must_use]
    pub const fn state(&self) -> &State {
        self.master.core.state()
    }

    /// Returns all events so far.
    #[must_use]
    pub fn events(&self) -> &[Event] {
        self.master.events()
    }

    /// Returns every running task as its machine would report it.
    pub fn running(&self) -> impl Iterator<Item = TaskReport> {
        let reports =
            self.machines.machines.iter().flat_map(|it| it.borglet.agent().report().report.tasks);
        reports.filter(|task| task.state == ReportedState::Running)
    }

    /// Sends an operation to the master, in the name of the cell's user.
    pub fn ask(&mut self, op: Op) -> Outcome {
        self.master.ask(Timestamp(self.now_ms), op, &mut self.machines)
    }

    /// Adopts the newest rules, as a leader does once all replicas know them.
    pub fn adopt_newest_rules(&mut self) {
        let adopt = Input::Own(Op::Adopt { rules: RULES_NEWEST });
        self.master.take(Timestamp(self.now_ms), adopt, &mut self.machines);
    }

    /// Partitions a machine from the master for good.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn disconnect(&mut self, machine: MachineId) {
        self.machines.machines[machine.index()].is_connected = false;
    }

    /// Lets machines report this usage for every task from now on.
    pub fn report_usage(&mut self, usage: Usage) {
        self.machines.usage = Some(usage);
    }

    /// Advances the clock. Each event happens at its own time, to the millisecond.
    pub fn advance(&mut self, until_ms: u64) {
        while self.now_ms < until_ms {
            let next = |every: u64| (self.now_ms / every + 1) * every;
            let machines = &self.machines.machines;
            let events = machines.iter().filter_map(|it| it.borglet.next_ms());
            let reports = machines.iter().filter(|it| it.is_news()).map(Machine::tells_at_ms);
            let next = events
                .chain(reports)
                .chain([next(CORE_TICK_MS), next(SHARD_TICK_MS), until_ms])
                .min()
                .unwrap_or(until_ms);
            self.now_ms = next.max(self.now_ms + 1).min(until_ms);
            for machine in &mut self.machines.machines {
                machine.borglet.advance(self.now_ms, &self.machines.does);
            }
            self.tell_news();
            let now = Timestamp(self.now_ms);
            if self.now_ms.is_multiple_of(SHARD_TICK_MS) {
                self.master.take_shard(now, ShardInput::Tick, &mut self.machines);
            }
            if self.now_ms.is_multiple_of(CORE_TICK_MS) {
                self.master.take(now, Input::Tick, &mut self.machines);
            }
        }
    }

    /// Sends the reports of machines whose tasks have changed, without a poll.
    fn tell_news(&mut self) {
        for i in 0..self.machines.machines.len() {
            let machine = &mut self.machines.machines[i];
            if !machine.is_news() || machine.tells_at_ms() > self.now_ms {
                continue;
            }
            let mut report = machine.borglet.agent().report();
            machine.tell(&mut report.report.tasks, self.machines.usage, self.now_ms);
            let input = ShardInput::Report(MachineId::from_index(i), report);
            self.master.take_shard(Timestamp(self.now_ms), input, &mut self.machines);
        }
    }
}

impl Machines for Fleet {
    fn hear(&mut self, now: Timestamp, told: ShardOutput) -> Vec<ShardInput> {
        let (id, input) = match told {
            ShardOutput::Poll(id, poll) => (id, AgentInput::Poll(poll)),
            ShardOutput::Wanted(id, wanted) => (id, AgentInput::Wanted(wanted)),
            ShardOutput::Heard(_) | ShardOutput::Deposed { .. } => return Vec::new(),
        };
        let machine = &mut self.machines[id.index()];
        let mut said = Vec::new();
        if !machine.is_connected {
            return said;
        }
        let actions = machine.borglet.input(now.0, input, &self.does);
        for answer in actions.into_iter().filter_map(Action::answer) {
            said.push(match answer {
                Ok(mut report) => {
                    machine.tell(&mut report.report.tasks, self.usage, now.0);
                    ShardInput::Report(id, report)
                }
                Err(refusal) => ShardInput::Refused(id, refusal),
            });
        }
        said
    }
}

impl Machine {
    /// Returns whether the machine's tasks have changed since its last report.
    fn is_news(&self) -> bool {
        let tasks = self.borglet.agent().report().report.tasks;
        let same = |(told, now): (&TaskReport, &TaskReport)| {
            (told.incarnation, &told.state, told.healthy)
                == (now.incarnation, &now.state, now.healthy)
        };
        self.is_connected
            && (self.told.len() != tasks.len() || !self.told.iter().zip(&tasks).all(same))
    }

    const fn tells_at_ms(&self) -> u64 {
        self.told_at_ms + REPORT_PAUSE_MS
    }

    fn tell(&mut self, tasks: &mut [TaskReport], usage: Option<Usage>, now_ms: u64) {
        tasks.iter_mut().for_each(|task| task.usage = usage.unwrap_or(task.usage));
        self.told = tasks.to_vec();
        self.told_at_ms = now_ms;
    }
}

#[cfg(test)]
mod tests {
    use borglet_agent::fake::OnSigterm;
    use cell::borglet::{ExitCause, Usage};
    use cell::live::{TaskStep, What};

    use super::*;

    fn cell() -> VirtualCell {
        let machine = |i| {
            serde_json::from_str(&format!(r#"{{"name": "m{i}", "cpu": 1, "ram": 1000}}"#)).unwrap()
        };
        let does = |task: &WantedTask| Behaviour {
            start_up_ms: 7,
            runtime_ms: task.name.starts_with("short").then_some(1_000),
            exit: ExitCause::Finished,
            usage: Usage { cpu_milli: 100, ram_bytes: 10 },
            is_healthy: true,
            on_sigterm: OnSigterm::Ends { after_ms: 3 },
        };
        let machines: Vec<MachineSpec> = (0..2).map(machine).collect();
        VirtualCell::new(Settings::default(), &machines, "ann", 1, Box::new(does)).unwrap()
    }

    fn submit(cell: &mut VirtualCell, job: &str) {
        let spec = Box::new(serde_json::from_str(job).unwrap());
        cell.ask(Op::Submit { spec, is_alloc_set: false }).unwrap();
    }

    /// Returns when a job's tasks reached a step, in milliseconds after the job's submission.
    fn times(cell: &VirtualCell, name: &str, wanted: impl Fn(&TaskStep) -> bool) -> Vec<u64> {
        let is_submission =
            |what: &What| matches!(what, What::Submitted { job, .. } if &**job == name);
        let submitted = cell.events().iter().find(|event| is_submission(&event.what));
        let of_task = |what: &What| matches!(what, What::Task { job, step, .. } if &**job == name && wanted(step));
        let events = cell.events().iter().filter(|event| of_task(&event.what));
        events.map(|event| event.at.since_ms(submitted.unwrap().at)).collect()
    }

    #[test]
    fn what_is_submitted_runs_ends_and_gives_way_at_its_time() {
        let run = || {
            let mut cell = cell();
            submit(
                &mut cell,
                r#"{"name": "low", "user": "ann", "priority": 10, "count": 4, "limit": {"cpu": 0.5, "ram": 10}}"#,
            );
            cell.advance(cell.now_ms() + 2_000);
            assert_eq!(cell.running().count(), 4);
            assert!(cell.running().all(|task| task.usage.cpu_milli == 100));
            submit(
                &mut cell,
                r#"{"name": "short", "user": "ann", "priority": 90, "count": 2, "limit": {"cpu": 0.5, "ram": 10}}"#,
            );
            cell.advance(cell.now_ms() + 5_000);
            cell
        };
        let cell = run();
        let started = times(&cell, "low", |step| *step == TaskStep::Started);
        assert!(started[..4].iter().all(|&ms| (7..=200).contains(&ms)), "{started:?}");
        assert_eq!(times(&cell, "low", |step| matches!(step, TaskStep::Evicted(_))).len(), 2);
        let ended = times(&cell, "short", |step| matches!(step, TaskStep::Died(_)));
        assert_eq!(ended.len(), 2);
        assert!(ended.iter().all(|&ms| (1_000..=1_400).contains(&ms)), "{ended:?}");
        // The evicted tasks run again.
        assert_eq!(cell.running().count(), 4);
        assert_eq!(cell.events(), run().events());
    }
}
