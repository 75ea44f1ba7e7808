//! The cell of a run: a new local one with the trace's machines, or the user's own.
//!
//! On the user's cell no other job may be harmed. So the played jobs get the lowest priorities, and the cell's scheduler is
//! changed only while it has no other jobs, and is put back.

use std::collections::BTreeSet;

use anyhow::{Context, bail, ensure};
use cell::live::State;
use cell::queue::QueueSettings;
use cell::spec::MachineSpec;
use cell::{Bytes, Host, MilliCpu, Priority, TaskState};
use fauxmaster::problems::OfOption;
use fauxmaster::run::Run;
use serde_json::json;
use traces::google_2019::settings::ExportSettings;
use warnings::problem;

use super::args::Variant;
use super::workload::{Workload, real_ms};
use super::{FidelityArgs, specs};
use crate::borgcfg::{Borgcfg, output_of};
use crate::fidelity::Machines;
use crate::fidelity::real::LocalCell;
use crate::interrupt::Unfinished;
use crate::number::counted;

/// Most borglets of `borgcfg dev up`.
const LOCAL_MACHINE_COUNT_MAX: usize = 64;

pub(super) enum Site {
    Local { port: u16 },
    Given { borgcfg: Borgcfg, state: Box<State> },
}

/// A cell that is ready for a run, until this is dropped.
pub(super) struct Cell {
    pub borgcfg: Borgcfg,
    /// The last index of its log before the run.
    pub index: u64,
    /// The settings to put back.
    restore: Vec<String>,
    local: Option<LocalCell>,
    _unfinished: Unfinished,
}

impl Site {
    pub(super) fn of(args: &FidelityArgs) -> anyhow::Result<Self> {
        let Some(cell) = &args.cell else { return Ok(Self::Local { port: args.port }) };
        ensure!(!cell.is_empty(), problem!(BadValue, "{--cell} has no address"));
        let borgcfg = Borgcfg::find(cell, args.user.as_deref())?;
        Ok(Self::Given { state: Box::new(borgcfg.state().of_option("cell")?), borgcfg })
    }

    /// Returns the machines of the user's cell as values of `--cluster`.
    pub(super) fn cluster(&self) -> Vec<String> {
        let Self::Given { state, .. } = self else { return Vec::new() };
        let text = |it: &cell::Capacity| {
            format!("1:cpu={}m,ram={}Ki,gpu={}", it.cpu.0, it.ram.0 >> 10, it.gpu_count)
        };
        state.export().machines.iter().map(|it| text(&it.capacity)).collect()
    }

    /// Returns the policy and the queue unless others are named, in real time.
    pub(super) fn defaults(
        &self,
        run: &Run,
        speed_up: f64,
    ) -> anyhow::Result<(String, QueueSettings)> {
        if let Self::Given { state, .. } = self {
            return Ok((state.settings().policy.clone(), state.queue_settings().clone()));
        }
        let mut queue = run.scenario()?.queueing.settings;
        let real =
            |ms: u64| real_ms(ms.saturating_mul(1000), speed_up).clamp(1000, 365 * 86_400_000);
        queue.half_life_ms = real(queue.half_life_ms);
        queue.thresholds_ms.iter_mut().for_each(|it| *it = real(*it));
        queue.thresholds_ms.dedup();
        queue.weights =
            queue.weights.iter().map(|(user, &weight)| (specs::name(user), weight)).collect();
        Ok((run.policy_name().to_owned(), queue))
    }

    /// Fits a workload to the cell.
    pub(super) fn adapt(&self, workload: &mut Workload) -> anyhow::Result<()> {
        let Self::Given { state, .. } = self else {
            let count = workload.machines.len();
            ensure!(
                count <= LOCAL_MACHINE_COUNT_MAX,
                problem!(
                    TooLarge,
                    "the trace has {count} machines, and a local cell at most {local_machine_count_max}: name fewer with \
                 {--cluster} or part:MACHINES:TRACE, or play on your own with {--cell}",
                    count,
                    local_machine_count_max = LOCAL_MACHINE_COUNT_MAX
                )
            );
            return Ok(());
        };
        workload.machines = free_machines(state);
        // Production is never preempted, so it is one rank.
        let class = |it: u16| {
            if Priority::new(it).is_some_and(|it| it.band().is_prod()) { u16::MAX } else { it }
        };
        let classes: BTreeSet<u16> =
            workload.jobs.iter().map(|it| class(it.spec.priority)).collect();
        let limits = state.extended_settings();
        let limits = [limits.time_limit_default_seconds, limits.time_limit_max_seconds];
        for spec in workload.jobs.iter_mut().map(|it| &mut it.spec) {
            spec.priority = u16::try_from(classes.range(..class(spec.priority)).count())?
                .min(Priority::FREE_MAX.get());
            spec.user = crate::fidelity::real::USER.to_owned();
            let limit = &mut spec.run.time_limit_seconds;
            *limit = limit.or(limits.into_iter().filter(|&it| it > 0).min());
            ensure!(
                limits[1] == 0 || *limit <= Some(limits[1]),
                problem!(
                    BadValue,
                    "a time limit is above the cell's time_limit_max_seconds={limit_s}: raise {--speed-up}",
                    limit_s = limits[1]
                )
            );
        }
        let hold_ms = state.settings().reservation_hold_ms;
        ensure!(
            workload.jobs.iter().flat_map(|it| &it.runs_ms).all(|&ms| ms <= hold_ms),
            problem!(
                BadValue,
                "the cell reclaims the room of a task that has slept for {hold_s} s, which no replay of it would: raise {--speed-up}",
                hold_s = hold_ms / 1000
            )
        );
        workload.notes.push(format!(
            "the machines are the cell's, less what {} of others hold; all jobs are of one user, and their priorities count from 0",
            counted(state.export().jobs.len(), "job")
        ));
        workload.notes.extend(ExportSettings::of_cell(state).caveats);
        Ok(())
    }

    /// Refuses variants that the cell cannot run.
    pub(super) fn check(&self, workload: &Workload, variants: &[Variant]) -> anyhow::Result<()> {
        let has_gangs = workload.jobs.iter().any(|it| it.spec.run.gang);
        for variant in variants {
            ensure!(
                !variant.is_served || !has_gangs && variant.queue.discipline.is_none(),
                "{}: the master itself places gangs, and all jobs under a discipline, so it would not ask this policy",
                variant.name
            );
            if let Self::Given { state, .. } = self {
                check_harmless(state, workload, variant)?;
                ensure!(
                    state.preempts_within_band() || safe_priority(workload, variant) == 0,
                    "the cell has preemption_within_band=false, and the played jobs are all of one band"
                );
            }
        }
        Ok(())
    }

    pub(super) fn open(&self, workload: &Workload, variant: &Variant) -> anyhow::Result<Cell> {
        let _unfinished = Unfinished::begin();
        let (borgcfg, local) = match self {
            Self::Local { port } => start(&workload.machines, *port, &variant.queue)
                .map(|it| (it.borgcfg.clone(), Some(it)))?,
            Self::Given { borgcfg, .. } => (borgcfg.clone(), None),
        };
        let state = borgcfg.state()?;
        check_harmless(&state, workload, variant)?;
        let (wanted, restore): (Vec<_>, _) = changes(&state, variant).into_iter().unzip();
        let cell = Cell { borgcfg, index: state.index(), restore, local, _unfinished };
        set(&cell.borgcfg, &wanted)?;
        Ok(cell)
    }
}

/// Returns the open machines, each without what its tasks are charged.
fn free_machines(state: &State) -> Vec<MachineSpec> {
    let cell = state.export();
    let mut all: Vec<_> =
        cell.machines.iter().enumerate().map(|(number, it)| specs::machine(number, it)).collect();
    for (.., task) in cell.tasks() {
        let TaskState::Running { on: Some(Host::Machine(on)) } = task.state else { continue };
        let (machine, held) = (&mut all[on.index()], scheduler::Accounting::Recorded.charge(task));
        machine.cpu = MilliCpu(machine.cpu.0.saturating_sub(held.cpu.0).max(1));
        machine.ram = Bytes(machine.ram.0.saturating_sub(held.ram.0).max(1));
        machine.disk = machine.disk.map(|it| Bytes(it.0.saturating_sub(task.limit.disk.0)));
        machine.gpus = machine.gpus.saturating_sub(task.limit.gpu.count);
    }
    all
}

/// Returns the settings that a variant needs, each with the present one.
fn changes(state: &State, variant: &Variant) -> Vec<(String, String)> {
    let queue =
        |it: &QueueSettings| format!("queue={}", it.discipline.as_deref().unwrap_or_default());
    let policies =
        (format!("policy={}", variant.policy), format!("policy={}", state.settings().policy));
    let all = [(queue(&variant.queue), queue(state.queue_settings()))].into_iter();
    all.chain((!variant.is_served).then_some(policies)).filter(|it| it.0 != it.1).collect()
}

fn set(borgcfg: &Borgcfg, settings: &[String]) -> anyhow::Result<()> {
    output_of(borgcfg.command().arg("settings").args(settings)).map(drop)
}

fn check_harmless(state: &State, workload: &Workload, variant: &Variant) -> anyhow::Result<()> {
    let others = state.jobs().filter(|it| it.1.ended.is_none()).map(|it| &it.1.spec);
    let Some(lowest) = others.min_by_key(|it| it.priority) else { return Ok(()) };
    let (name, other) = (&variant.name, &lowest.name);
    if variant.is_served || !changes(state, variant).is_empty() {
        bail!(
            "{name} is not the cell's scheduler, and would also decide about its job {other:?}: that takes a cell without jobs"
        );
    }
    ensure!(
        state.extended_settings().migration_moves_per_hour == 0,
        "the cell migrates, so it might move its job {other:?} for the played ones"
    );
    let safe = safe_priority(workload, variant);
    ensure!(
        lowest.priority >= safe,
        "the played jobs might preempt the cell's job {other:?}, whose priority is below {safe}"
    );
    Ok(())
}

/// Returns the lowest priority that no played job preempts.
fn safe_priority(workload: &Workload, variant: &Variant) -> u16 {
    let highest = workload.jobs.iter().map(|it| it.spec.priority).max().unwrap_or(0);
    highest
        + u16::from(
            variant
                .queue
                .discipline
                .as_deref()
                .is_some_and(|it| fauxmaster::run::SUSPENDING.contains(&it)),
        )
}

/// Starts a cell whose machines claim these sizes and attributes. Sleeping tasks use none of it.
fn start(machines: &[MachineSpec], port: u16, queue: &QueueSettings) -> anyhow::Result<LocalCell> {
    let largest = Machines {
        count: machines.len().try_into()?,
        cpu: machines.iter().map(|it| it.cpu).fold(MilliCpu(1000), Ord::max),
        ram: machines.iter().map(|it| it.ram).fold(Bytes(1 << 30), Ord::max),
    };
    let cell = LocalCell::of(largest, port, 5000)?;
    let state = cell.borgcfg.state()?;
    // Borglets register in any order, and some policies go through the machines in that of the cell.
    for ((_, record), machine) in state.machines().zip(machines) {
        let borglet = cell
            .borglets
            .iter()
            .find(|it| it.name == record.spec.name)
            .context("a machine has no borglet")?;
        let mut spec = MachineSpec { name: borglet.name.clone(), ..machine.clone() };
        let format = record.spec.attributes.get_key_value(cell::borglet::FORMAT_ATTRIBUTE);
        spec.attributes.extend(format.map(|it| (it.0.clone(), it.1.clone())));
        cell.borgcfg.send(
            &["machines", "add", "--address", &borglet.address],
            &json!({ "machines": [spec] }),
        )?;
    }
    let weights: Vec<String> =
        queue.weights.iter().map(|(user, weight)| format!("{user}:{weight}")).collect();
    let thresholds: Vec<String> = queue.thresholds_ms.iter().map(u64::to_string).collect();
    let settings = [
        "needs_quota=false".to_owned(),
        "reservation_hold_ms=86400000".to_owned(),
        format!("queue_weights={}", weights.join(",")),
        format!("queue_half_life_ms={}", queue.half_life_ms),
        format!("queue_thresholds_ms={}", thresholds.join(",")),
    ];
    set(&cell.borgcfg, &settings)?;
    Ok(cell)
}

impl Cell {
    pub(super) const fn is_local(&self) -> bool {
        self.local.is_some()
    }

    /// Whether limits are enforced, which a local cell without root may not do.
    pub(super) fn has_cgroups(&self) -> bool {
        self.local.iter().flat_map(|it| &it.borglets).all(|it| !it.data.join("unenforced").exists())
    }
}

impl Drop for Cell {
    #[expect(clippy::print_stderr, reason = "nobody else can be told")]
    fn drop(&mut self) {
        if !self.is_local()
            && !self.restore.is_empty()
            && let Err(error) = set(&self.borgcfg, &self.restore)
        {
            eprintln!(
                "experiments: {error:#}: `borgcfg settings {}` puts the cell back",
                self.restore.join(" ")
            );
        }
    }
}
