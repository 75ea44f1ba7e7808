//! Random jobs and quota for clients' requests. The jobs are small, so that a few machines hold
//! several of them.

use std::sync::Arc;

use cell::container::ContainerSpec;
use cell::live::{Amounts, Op, Quota, Timestamp};
use cell::spec::{
    Auto, AutoBound, AutoRules, JobSpec, LimitSpec, RestartPolicy, RunSpec, SpreadSpec,
};
use cell::{Band, Bytes, DomainKind, MilliCpu};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::masters::EPOCH_MS;

/// All users. The first is the administrator.
pub(crate) const USERS: [&str; 3] = ["root", "ann", "bob"];

/// Returns the job names of one client. Of the others, only the trespasser uses them.
pub(crate) fn names(client: u32) -> Vec<String> {
    let kinds = ["batch", "service", "batch", "free", "in"];
    kinds.iter().enumerate().map(|(i, kind)| format!("{kind}-{client}-{i}")).collect()
}

/// Returns a random job.
pub(crate) fn spec(random: &mut ChaCha8Rng, name: &str, user: &str) -> JobSpec {
    let priority = match name {
        _ if name.starts_with("service") => random.random_range(120..300),
        _ if name.starts_with("free") => random.random_range(0..100),
        _ if name.starts_with("in") => random.random_range(100..140),
        // Tasks of one priority preempt no other, and so may move them.
        _ if random.random_bool(0.5) => 119,
        _ => random.random_range(100..119),
    };
    let is_one_in = |random: &mut ChaCha8Rng, n: u32| random.random_range(0..n) == 0;
    let mut run = RunSpec {
        restart: match random.random_range(0..4) {
            0 => RestartPolicy::Never,
            1 => RestartPolicy::Always,
            _ => RestartPolicy::OnFailure,
        },
        failures_max: is_one_in(random, 3).then_some(3),
        grace_seconds: random.random_range(0..4),
        update_max_down: random.random_range(1..3),
        healthy_seconds: random.random_range(0..3),
        stop_after_disconnect_seconds: is_one_in(random, 10).then_some(20),
        every_machine: is_on_every_machine(name),
        drain_seconds: is_one_in(random, 4).then_some(1),
        canary: is_one_in(random, 6).then_some(1),
        give_up_seconds: is_one_in(random, 4).then_some(15),
        ..RunSpec::default()
    };
    if !run.every_machine && !keeps_data(name) && is_one_in(random, 4) {
        match run.restart {
            RestartPolicy::Always => (run.max_surge, run.update_max_down) = (Some(1), 1),
            RestartPolicy::OnFailure | RestartPolicy::Never => run.time_limit_seconds = Some(20),
        }
    }
    // Half of the specs of a name have the same size, so that some updates need not restart tasks.
    let size = match is_one_in(random, 2) {
        true => 1 + name.bytes().map(u64::from).sum::<u64>() % 8,
        false => random.random_range(1..9),
    };
    let is_scaled = name.starts_with("batch") || name.starts_with("service");
    let auto = (is_scaled && is_one_in(random, 4)).then_some(Auto::Limits);
    // A task that needs most of a machine fits nowhere in a busy cell, which is what migration is for.
    let is_wide = !run.every_machine && auto.is_none() && is_one_in(random, 5);
    let spec = JobSpec {
        name: name.to_owned(),
        user: user.to_owned(),
        priority,
        count: random.random_range(1..if is_wide { 3 } else { 6 }),
        limit: LimitSpec {
            cpu: Some(MilliCpu(if is_wide { 3_500 } else { size * 250 })),
            ram: Some(Bytes((9 - size) * 128)),
            disk: Bytes(0),
            gpu: None,
        },
        constraints: Vec::new(),
        different_machines: is_one_in(random, 5),
        spread: if is_one_in(random, 6) {
            vec![SpreadSpec { domain: DomainKind::Rack, max_per_domain: Some(2) }]
        } else {
            Vec::new()
        },
        packages: std::collections::BTreeSet::new(),
        alloc_set: None,
        tied_to_machines: false,
        max_disrupted: is_one_in(random, 3).then(|| random.random_range(0..3)),
        tasks: Vec::new(),
        run,
        service: None,
        scale: (is_scaled && is_one_in(random, 4)).then(|| {
            let scale = serde_json::json!({ "max": 5, "cpu": "300m", "every_seconds": 5, "down": { "window_seconds": 20 } });
            serde_json::from_value(scale).expect("these are its fields")
        }),
        auto,
        auto_rules: auto.map(|_| {
            let max = AutoBound { cpu: Some(MilliCpu(2_500)), ram: Some(Bytes(1_280)) };
            Box::new(AutoRules { max, every_seconds: 3, ..AutoRules::default() })
        }),
        group: None,
        container: keeps_data(name).then(|| {
            Arc::new(ContainerSpec {
                kept: [("db".to_owned(), Bytes(1))].into(),
                ..Default::default()
            })
        }),
    };
    if name.starts_with("batch") && name.ends_with("-2") { as_gang(spec) } else { spec }
}

/// Makes a gang of a job. Its size decides about the rest.
fn as_gang(spec: JobSpec) -> JobSpec {
    let run = RunSpec {
        gang: true,
        gang_min: (spec.count == 5).then_some(3),
        gang_rack: (spec.count == 2).then_some(cell::queue::Rack::Required),
        wait_for_quota: spec.count > 2 && spec.run.restart != RestartPolicy::Always,
        canary: None,
        max_surge: None,
        ..spec.run
    };
    JobSpec { run, max_disrupted: None, scale: None, ..spec }
}

/// Returns a change of the queue discipline, to one that preempts only for a higher priority.
pub(crate) fn queue(random: &mut ChaCha8Rng) -> Op {
    let names = [None, Some("fcfs"), Some("easy"), Some("conservative"), Some("fair-share")];
    let mut settings = cell::queue::QueueSettings::default();
    settings.discipline = names[random.random_range(0..names.len())].map(str::to_owned);
    Op::ConfigureQueue(settings)
}

/// Returns a change of the budget of migration, which may be none or soon used up.
pub(crate) fn migration(random: &mut ChaCha8Rng) -> Op {
    let move_count = [0, 3, 1000, 1000, 1000, 1000][random.random_range(0..6)];
    let changes = [("migration_moves_per_hour".to_owned(), move_count.into())];
    cell::live::ExtendedOp::Set(changes.into()).into()
}

/// Returns whether jobs of this name have a task on every machine, which an update cannot change.
fn is_on_every_machine(name: &str) -> bool {
    name.starts_with("free-1-")
}

/// Returns whether data of jobs of this name stays on machines.
fn keeps_data(name: &str) -> bool {
    name.starts_with("free-") && !is_on_every_machine(name)
}

/// Returns a random grant of quota, which may be too small or expire during the run.
pub(crate) fn quota(random: &mut ChaCha8Rng) -> Op {
    let user = USERS[random.random_range(1..USERS.len())].to_owned();
    let band = [Band::Batch, Band::Mid, Band::Production][random.random_range(0..3)];
    let share = random.random_range(1..5);
    let amounts =
        Amounts { cpu_milli: share * 4_000, ram_bytes: share * 4_096, disk_bytes: 0, gpu_milli: 0 };
    let until = (random.random_range(0..3) == 0)
        .then(|| Timestamp(EPOCH_MS + random.random_range(0..1_200_000)));
    Op::SetQuota(Quota { user, band, amounts, until })
}
