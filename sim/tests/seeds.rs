//! Simulates whole cells under faults: every invariant holds for these seeds, and known bugs are
//! found.

use rayon::prelude::*;
use sim::coverage::Coverage;
use sim::{Fault, Options, Summary, run};

/// Runs some seeds. Each must keep every invariant, and have enough operations and changes of leader.
fn simulate(seeds: std::ops::Range<u64>) -> Vec<Summary> {
    seeds
        .into_par_iter()
        .map(|seed| match run(&Options::new(seed)) {
            Ok(summary) => {
                assert!(summary.virtual_ms >= 600_000, "seed {seed}: {} ms", summary.virtual_ms);
                let count = summary.acknowledged_count;
                assert!(count >= 1_000, "seed {seed}: {count} operations");
                let count = summary.leader_count;
                assert!(count >= 3, "seed {seed}: {count} leaders");
                summary
            }
            Err(failure) => panic!("{failure}; rerun: cargo run -p sim -- --seed {seed} --trace"),
        })
        .collect()
}

#[test]
fn invariants_hold_for_a_few_seeds() {
    let summaries = simulate(201..204);
    assert!(summaries.iter().all(|summary| summary.faults.values().any(|&count| count > 0)));
}

/// Together the seeds must include every fault and every cell of the coverage matrix, unless the matrix has a reason why the
/// cell is empty. A hundred seeds strike the rarest cells only about twice, so any change of the workload could empty one.
#[test]
fn invariants_hold_for_200_seeds_and_they_meet_everything() {
    let summaries = simulate(1..201);
    let mut coverage = Coverage::default();
    for summary in &summaries {
        coverage.add(&summary.coverage);
    }
    for fault in Fault::ALL {
        let is_met = |summary: &Summary| summary.faults.get(&fault).is_some_and(|&count| count > 0);
        assert!(summaries.iter().any(is_met), "no seed met {}", fault.name());
    }
    let restored: u64 = summaries.iter().map(|summary| summary.restored_count).sum();
    assert!(restored > 0, "no seed restored its cell");
    assert!(summaries.iter().any(|summary| summary.migrated_count > 0), "no seed migrated a task");
    assert!(
        summaries.iter().any(|summary| summary.has_closed_machine),
        "no seed closed a broken machine"
    );
    assert!(summaries.iter().any(|summary| summary.returned_count > 0), "no lost run came back");
    let busy: u64 = summaries.iter().map(|summary| summary.busy_count).sum();
    assert!(busy > 0, "no flood was too much for a replica");
    let (_, empty) = coverage.table();
    assert!(empty.is_empty(), "never struck: {empty:?}");
}

#[test]
fn the_same_seed_gives_the_same_trace_byte_for_byte() {
    let options = Options { faulty_ms: 120_000, operation_count: 100, ..Options::new(7) };
    let options = Options { keeps_trace: true, ..options };
    let one = run(&options).expect("every invariant holds");
    let other = run(&options).expect("every invariant holds");
    let trace = one.trace.clone().unwrap_or_default();
    assert!(trace.lines().count() > 100, "{trace}");
    assert_eq!(one, other);
    let another = run(&Options { seed: 8, ..options }).expect("every invariant holds");
    assert_ne!(another.digest, one.digest);
}

/// Known bugs exist only in builds with debug assertions.
#[cfg(debug_assertions)]
#[test]
#[expect(clippy::print_stdout, reason = "to keep the seeds of the table current")]
fn each_known_bug_is_found_by_the_check_that_is_meant_for_it() {
    // Each bug with the seed that is tried first, because it found the bug last time.
    let checks = [
        ("ignore-fsync", 11, "its disk lost something"),
        ("skip-term-check", 3, "a stale leader changes something"),
        ("apply-twice", 1, "was carried out twice"),
        ("forget-quota-on-update", 1, "quota never exceeded"),
        ("skip-room-check", 1, "than it has"),
        ("forget-disruption", 2, "limits on disruption hold"),
        ("restore-numbers", 3, "a restored cell is the saved one"),
        ("keep-invitations", 7, "nobody belongs who was not let in"),
        ("ignore-expiry", 33, "came in at"),
        ("forget-revocation", 1, "may not ask for this `add machines`"),
        ("skip-owner-check", 1, "nothing is done without the right to it"),
        ("share-sessions", 1, "used session"),
        ("split-gangs", 1, "no gang is placed in part"),
        ("keep-rules-4", 1, "a fault of the cell ends no job"),
        ("keep-rules-5", 9, "short faults discard no batch work"),
    ];
    assert_eq!(checks.map(|(name, ..)| name), sim::Mutations::NAMES);
    for (name, likely, words) in checks {
        let mutations = sim::Mutations::named(name).expect("it is in the list");
        // Other failures prove nothing: a replica loses the bug with a snapshot, and then differs from the rest.
        let found = [likely].into_iter().chain(1..=1_000).find(|&seed| {
            let options = Options { mutations: mutations.clone(), ..Options::new(seed) };
            run(&options).is_err_and(|failure| failure.what.contains(words))
        });
        let seed = found.unwrap_or_else(|| panic!("{name} was not found in 1,000 seeds"));
        println!("{name} was found by seed {seed}");
    }
}
