//! A master, its link shard and fake borglets, in virtual time.

use borglet_agent::fake::{Behaviour, FakeBorglet, OnSigterm};
use borglet_agent::{Action, Input as AgentInput, TaskEvent};
use borgmaster_core::{Config, Input, Machines, ShardInput, ShardOutput, SingleReplica};
use cell::MachineId;
use cell::borglet::{ExitCause, MachineCapacity, TaskKey, Usage, WantedTask};
use cell::live::view::extended::LastRunStatus;
use cell::live::{
    Done, JobEnd, JobRecord, Op, Outcome, Quota, RULES_NEWEST, Settings, State, Timestamp,
};
use serde_json::{Value, json};

/// Returns what a task does, by its job's name: `crash…` fails at once, `short…` finishes after a
/// second, `stubborn…` ignores SIGTERM, `idle…` uses a tenth of its limit, and the rest runs for
/// ever. These words also count in a command, as `crash0` and `short0` do for task 0 alone. With `long` there, tasks
/// take thirty times as long, and with `sick` they fail their health check. With `typo`, no machine can start them.
fn behaviour(task: &WantedTask) -> Behaviour {
    let says = |word: &str| task.command.iter().any(|it| it == word);
    let is = |word: &str| {
        task.name.starts_with(word) || says(word) || says(&format!("{word}{}", task.key.index))
    };
    let factor = if says("long") { 30 } else { 1 };
    let share = if is("idle") { 10 } else { 1 };
    Behaviour {
        start_up_ms: 20,
        runtime_ms: match () {
            () if says("crash0") && is("crash") => Some(6_000 * factor),
            () if is("crash") => Some(50 * factor),
            () if is("short") => Some(1_000 * factor),
            () => None,
        },
        exit: match () {
            () if is("crash") => ExitCause::Failed { code: 1 },
            () if is("typo") => {
                ExitCause::StartFailed { reason: "No such file or directory".to_owned() }
            }
            () => ExitCause::Finished,
        },
        is_healthy: !says("sick"),
        usage: Usage {
            cpu_milli: if is("hungry") { 1900 } else { task.limit.cpu.0 / share },
            ram_bytes: task.limit.ram.0 / share,
        },
        on_sigterm: if is("stubborn") {
            OnSigterm::Ignores
        } else {
            OnSigterm::Ends { after_ms: 100 }
        },
    }
}

pub(crate) struct Local {
    pub master: SingleReplica,
    pub machines: Borglets,
    now: u64,
}

pub(crate) struct Borglets {
    pub all: Vec<FakeBorglet>,
    /// Whether each machine is cut off, so that no message reaches or leaves it.
    pub cut_off: Vec<bool>,
}

impl Machines for Borglets {
    fn hear(&mut self, now: Timestamp, told: ShardOutput) -> Vec<ShardInput> {
        let (machine, input) = match told {
            ShardOutput::Poll(machine, poll) => (machine, AgentInput::Poll(poll)),
            ShardOutput::Wanted(machine, wanted) => (machine, AgentInput::Wanted(wanted)),
            ShardOutput::Heard(_) | ShardOutput::Deposed { .. } => panic!("not for a machine"),
        };
        if self.cut_off[machine.index()] {
            return Vec::new();
        }
        let actions = self.all[machine.index()].input(now.0, input, &behaviour);
        let said = actions.into_iter().filter_map(Action::answer).map(|answer| match answer {
            Ok(report) => ShardInput::Report(machine, report),
            Err(refusal) => ShardInput::Refused(machine, refusal),
        });
        said.collect()
    }
}

impl Local {
    /// Creates a cell with this number of machines, each with 4 cores and 4096 bytes.
    pub(crate) fn new(machine_count: u32, settings: Settings) -> Self {
        let capacity =
            MachineCapacity { cpu_milli: 4000, ram_bytes: 4096, disk_bytes: 0, gpu_count: 0 };
        let borglet = |i| {
            let machine = format!("m{i}");
            FakeBorglet::new(borglet_agent::Config { machine, capacity }, 0)
        };
        let now = 1_000;
        let mut local = Self {
            master: SingleReplica::new(settings, Config::default(), "ann", Timestamp(now)),
            machines: Borglets {
                all: (0..machine_count).map(borglet).collect(),
                cut_off: vec![false; machine_count as usize],
            },
            now,
        };
        let machine = |i| {
            let text = format!(
                r#"{{"name": "m{i}", "cpu": 4, "ram": 4096, "attributes": {{"borglet": 2}}}}"#
            );
            (serde_json::from_str(&text).expect("a machine"), format!("m{i}:1"))
        };
        local
            .ask(Op::AddMachines { machines: (0..machine_count).map(machine).collect() })
            .expect("added");
        for band in [cell::Band::Batch, cell::Band::Mid, cell::Band::Production] {
            let all = u64::from(machine_count);
            let amounts = cell::live::Amounts {
                cpu_milli: all * 4000,
                ram_bytes: all * 4096,
                disk_bytes: 0,
                gpu_milli: 0,
            };
            let quota = Quota { user: "ann".to_owned(), band, amounts, until: None };
            local.ask(Op::SetQuota(quota)).expect("granted");
        }
        local.run_ms(3_000);
        local
    }

    /// Adds a machine like the others, with GPUs and a borglet of this version.
    pub(crate) fn add_machine(&mut self, gpu_count: u16, rack: &str) {
        let name = format!("m{}", self.machines.all.len());
        let capacity =
            MachineCapacity { cpu_milli: 4000, ram_bytes: 4096, disk_bytes: 0, gpu_count };
        let config = borglet_agent::Config { machine: name.clone(), capacity };
        self.machines.all.push(FakeBorglet::new(config, self.now));
        self.machines.cut_off.push(false);
        let attributes = json!({ "borglet": cell::borglet::FORMAT, "gpus": gpu_count });
        let spec = json!({ "name": name, "cpu": 4, "ram": 4096, "gpus": gpu_count, "rack": rack, "attributes": attributes });
        let machines =
            vec![(serde_json::from_value(spec).expect("a machine"), format!("{name}:1"))];
        self.ask(Op::AddMachines { machines }).expect("added");
    }

    /// Replaces the borglet of a machine without GPUs by one that has no records.
    pub(crate) fn reinstall(&mut self, machine: MachineId) {
        let capacity =
            MachineCapacity { cpu_milli: 4000, ram_bytes: 4096, disk_bytes: 0, gpu_count: 0 };
        let config = borglet_agent::Config { machine: format!("m{}", machine.0), capacity };
        self.machines.all[machine.index()] = FakeBorglet::new(config, self.now);
    }

    pub(crate) const fn now(&self) -> Timestamp {
        Timestamp(self.now)
    }

    pub(crate) const fn state(&self) -> &State {
        self.master.core.state()
    }

    /// Creates a cell of four machines under the newest rules.
    pub(crate) fn newest() -> Self {
        let mut local =
            Self::new(4, Settings { admins: vec!["ann".to_owned()], ..Settings::default() });
        local.own(Op::Adopt { rules: RULES_NEWEST });
        local
    }

    /// Carries out an operation of the master itself.
    pub(crate) fn own(&mut self, op: Op) {
        self.master.take(Timestamp(self.now), Input::Own(op), &mut self.machines);
    }

    /// Submits or updates a job of ann's with these fields, and usual ones for the rest.
    pub(crate) fn apply(&mut self, name: &str, fields: Value) -> Outcome {
        let mut job = json!({ "name": name, "user": "ann", "priority": 200, "limit": { "cpu": "500m", "ram": 256 } });
        job.as_object_mut()
            .expect("an object")
            .extend(fields.as_object().expect("an object").clone());
        let spec = serde_json::from_value(job).expect("a job");
        match self.master.core.state().job(name) {
            Some(_) => self.ask(Op::Update { spec }),
            None => self.ask(Op::Submit { spec, is_alloc_set: false }),
        }
    }

    pub(crate) fn job(&self, name: &str) -> &JobRecord {
        self.master.core.state().job(name).expect("the job is there")
    }

    /// Lets the borglets of these running tasks see something.
    pub(crate) fn happens(
        &mut self,
        name: &str,
        indexes: std::ops::Range<usize>,
        event: &TaskEvent,
    ) {
        let tasks = self.job(name).tasks.iter().take(indexes.end).skip(indexes.start);
        for place in tasks.filter_map(|task| task.phase.place().copied()).collect::<Vec<_>>() {
            let input = AgentInput::Task(place.incarnation, event.clone());
            self.machines.all[place.machine.index()].input(self.now, input, &behaviour);
        }
    }

    /// Elects another leader, whose clock is ahead by `ahead_ms`.
    pub(crate) fn another_leads(&mut self, term: u64, ahead_ms: i64) {
        self.set_ahead_ms(ahead_ms);
        self.master.lead(Timestamp(self.now), term, &mut self.machines);
    }

    pub(crate) const fn set_ahead_ms(&mut self, ahead_ms: i64) {
        self.master.set_ahead_ms(ahead_ms);
    }

    /// Carries out an operation as ann, and returns the answer.
    pub(crate) fn ask(&mut self, op: Op) -> Outcome {
        let outcome = self.master.ask(Timestamp(self.now), op, &mut self.machines);
        assert_eq!(self.master.core.state().faults(), []);
        outcome
    }

    pub(crate) fn submit(&mut self, job: &str) -> u64 {
        let spec = Box::new(serde_json::from_str(job).expect("a job"));
        match self.ask(Op::Submit { spec, is_alloc_set: false }).expect("admitted") {
            Done::Job { uid, .. } => uid,
            other @ (Done::Done | Done::Session(_) | Done::Some { .. }) => panic!("{other:?}"),
        }
    }

    /// Advances in steps of 20 ms.
    pub(crate) fn run_ms(&mut self, ms: u64) {
        for _ in 0..ms / 20 {
            self.tick(20);
            assert_eq!(self.master.core.state().faults(), []);
        }
    }

    /// Advances until a condition holds, and returns the milliseconds that this took. Fails after `within_ms`.
    #[track_caller]
    pub(crate) fn run_until(&mut self, within_ms: u64, holds: impl Fn(&Self) -> bool) -> u64 {
        let began = self.now;
        while !holds(self) {
            assert!(self.now - began < within_ms, "not within {within_ms} ms");
            self.tick(100);
        }
        assert_eq!(self.state().faults(), []);
        self.now - began
    }

    /// Advances until a job has ended, and returns how.
    #[track_caller]
    pub(crate) fn run_to_end(&mut self, name: &str, within_ms: u64) -> JobEnd {
        self.run_until(within_ms, |local| local.job(name).ended.is_some());
        self.state().job_status(name).and_then(|job| job.ended).expect("the job has ended").1
    }

    /// Returns the latest run of a task, such as `web/0`, that has ended.
    #[track_caller]
    pub(crate) fn last_run(&self, task: &str) -> LastRunStatus {
        let id = self.state().task_named(task).expect("the task is there");
        self.state().last_run_status(id).expect("a run has ended")
    }

    /// Advances in one step.
    pub(crate) fn tick(&mut self, ms: u64) {
        self.now += ms;
        let now = Timestamp(self.now);
        self.master.take(now, Input::Tick, &mut self.machines);
        self.master.take_shard(now, ShardInput::Tick, &mut self.machines);
        for borglet in &mut self.machines.all {
            borglet.advance(self.now, &behaviour);
        }
    }

    pub(crate) fn phase(&self, job: u64, index: u32) -> &'static str {
        let id =
            self.master.core.state().task_id(TaskKey { job, index }).expect("the task is there");
        self.master.core.state().record(id).phase.name()
    }

    pub(crate) fn machine_of(&self, job: u64, index: u32) -> Option<MachineId> {
        let id = self.master.core.state().task_id(TaskKey { job, index })?;
        self.master.core.state().task_place(id).map(|place| place.machine)
    }

    /// Returns the number of a job's tasks in a phase.
    pub(crate) fn count(&self, name: &str, phase: &str) -> usize {
        let job = self.master.core.state().job(name).expect("the job is there");
        job.tasks.iter().filter(|task| task.phase.name() == phase).count()
    }
}
