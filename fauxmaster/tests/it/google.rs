//! Packs the bundled cell: Google's of May 2011 at time 0, with 12,477 machines.

use std::sync::LazyLock;

use fauxmaster::{CompactOptions, CompactRules, PackOptions, QueueChoice, Start, compact, pack};
use scheduler::{Accounting, Policy, Speed, UsageRatio, policies};
use traces::{ReadOptions, Trace, load};

static TRACE: LazyLock<Trace> =
    LazyLock::new(|| load("google-2011-t0", ReadOptions::default()).unwrap());

/// Number of running tasks below priority 11, counted in the trace.
const TASK_COUNT: usize = 126_442;

fn check_pack(options: &PackOptions) {
    let packing = pack(&TRACE, options).unwrap();
    let report = &packing.report;
    let name = &report.policy;
    assert_eq!(report.task_count, TASK_COUNT, "{name}");
    assert_eq!(report.placed_count + report.pending_count, TASK_COUNT, "{name}");
    let sum = |by_band: &fauxmaster::report::ByBand| by_band.values().sum::<usize>();
    assert_eq!(sum(&report.placed_by_band), report.placed_count, "{name}");
    assert_eq!(sum(&report.pending_by_band), report.pending_count, "{name}");
    assert_eq!(packing.plan.pending.len(), report.pending_count, "{name}");
    for shares in [&report.allocation, &report.stranding] {
        assert_eq!(shares.keys().copied().collect::<Vec<_>>(), ["cpu", "ram"], "{name}");
        assert!(shares.values().all(|share| (0.0..=1.0).contains(share)), "{name}: {shares:?}");
    }
    for (resource, allocation) in &report.allocation {
        // Stranded resources are free, so both shares together are at most 1.
        assert!(allocation + report.stranding[resource] <= 1.0 + 1e-9, "{name}");
    }
    assert_eq!(packing.machines.len(), report.machine_count);
    let in_range = |fill: &fauxmaster::report::MachineFill| {
        (0.0..=1.0).contains(&fill.cpu) && (0.0..=1.0).contains(&fill.ram)
    };
    assert!(packing.machines.iter().all(in_range), "{name}");
    assert_eq!(packing.plan.end.check_sums(), None, "{name}");
    // No machine is charged more than its capacity.
    let end = &packing.plan.end;
    for row in 0..end.machine_count() {
        let free = end.free_fractions(row);
        assert!(free.iter().flatten().all(|&free| free >= 0.0), "{name}, row {row}: {free:?}");
    }
}

/// On this cell the releases of Kubernetes from 1.29 on differ in little but their two balance scores.
fn distinct_policies() -> impl Iterator<Item = Policy> {
    policies().into_iter().filter(|it| {
        !it.name().starts_with("kube-1.") || ["kube-1.20", "kube-1.34"].contains(&it.name())
    })
}

#[test]
fn every_policy_packs_the_whole_cell() {
    for policy in distinct_policies() {
        check_pack(&PackOptions::new(policy, 7));
    }
}

#[test]
fn every_accounting_packs_the_whole_cell() {
    let ratio = UsageRatio::GOOGLE_2011_SAMPLE;
    for (policy, accounting) in [
        ("borg-hybrid", Accounting::Reclaimed(ratio)),
        ("e-pvm", Accounting::Reclaimed(ratio)),
        ("kube-default", Accounting::RightSized(ratio)),
    ] {
        let mut options = PackOptions::new(Policy::by_name(policy).unwrap(), 7);
        options.accounting = accounting;
        check_pack(&options);
    }
}

#[test]
fn a_seed_decides_everything() {
    let policy = Policy::by_name("kube-default").unwrap();
    let hash = |seed| {
        let mut options = PackOptions::new(policy.clone(), seed);
        options.machines = Some(1000);
        pack(&TRACE, &options).unwrap().report.assignment_hash
    };
    assert_eq!(hash(7), hash(7));
    assert_ne!(hash(7), hash(8));
}

#[test]
fn switches_of_speed_give_the_same_assignments() {
    let part = load("part:700:google-2011-t0", ReadOptions::default()).unwrap();
    let on = Speed::default();
    let switches = [
        Speed { equivalence: false, ..on },
        Speed { cache: false, ..on },
        Speed { index: false, ..on },
        Speed { equivalence: false, cache: false, index: false },
    ];
    for policy in distinct_policies() {
        let hash = |speed| {
            let mut options = PackOptions::new(policy.clone(), 7);
            // Too few for the workload, so that tasks stay pending.
            options.machines = Some(600);
            options.speed = speed;
            pack(&part, &options).unwrap().report.assignment_hash
        };
        let expected = hash(on);
        for speed in switches {
            assert_eq!(hash(speed), expected, "{} with {speed:?}", policy.name());
        }
    }
}

#[test]
fn fewer_machines_and_more_copies() {
    let pack_on = |machines, clones| {
        let mut options = PackOptions::new(Policy::by_name("best-fit").unwrap(), 7);
        (options.machines, options.clones) = (machines, clones);
        pack(&TRACE, &options).map(|packing| packing.report)
    };
    assert_eq!(pack_on(Some(500), 1).unwrap().machine_count, 500);
    for (machines, clones) in [(Some(0), 1), (None, 0)] {
        assert_eq!(
            pack_on(machines, clones).unwrap_err().to_string(),
            "at least one machine is needed"
        );
    }
    let too_few = pack_on(Some(25_000), 1).unwrap_err().fields();
    assert_eq!([&too_few["wanted"], &too_few["have"], &too_few["enough"]], [25_000, 12_477, 3]);
    // By limits the cell has too few machines (the bound is above 13,000); twice as many are
    // enough.
    let twice = pack_on(None, 2).unwrap();
    assert_eq!((twice.machine_count, twice.pending_count), (24_954, 0));
}

#[test]
fn the_recorded_state_is_of_all_machines() {
    let mut options = PackOptions::new(Policy::by_name("borg-hybrid").unwrap(), 7);
    options.start = Start::Recorded;
    options.machines = Some(5);
    assert_eq!(pack(&TRACE, &options).unwrap_err().options(), ["machines", "clone"]);
    (options.machines, options.clones) = (None, 2);
    assert_eq!(pack(&TRACE, &options).unwrap_err().options(), ["machines", "clone"]);
}

/// The target of the first issue, which is for the median of 11 trials.
#[test]
fn the_hybrid_needs_at_most_13_500_machines() {
    let options = CompactOptions {
        trials: 2,
        queue: QueueChoice::OfCell,
        ..CompactOptions::new(Policy::by_name("borg-hybrid").unwrap(), 1)
    };
    let (report, _) = compact(&TRACE, &options, CompactRules::PAPER, &|_| ()).unwrap();
    assert_eq!(report.task_count, TASK_COUNT);
    assert_eq!(report.pending_allowed, 252); // 0.2 % of 126,442 is 252.9
    assert!(!report.pending_only_picky); // this trace has no picky tasks
    assert!(report.machines_by_trial.iter().zip(&report.lower_bound_by_trial).all(|(n, b)| n >= b));
    assert!(report.machines_max <= 13_500, "{report:?}");
}
