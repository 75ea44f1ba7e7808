//! Simulates whole cells under faults: every invariant holds for these seeds, and known bugs are
//! found.

use rayon::prelude::*;
use sim::coverage::Coverage;
use sim::{Fault, Options, Summary, run};

/// Runs some seeds. Each must keep every invariant, and have enough operations and changes of leader.
fn simulate(seeds: &[u64]) -> Vec<Summary> {
    seeds
        .par_iter()
        .map(|&seed| match run(&Options::new(seed)) {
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
    let summaries = simulate(&[201, 202, 203]);
    assert!(summaries.iter().all(|summary| summary.faults.values().any(|&count| count > 0)));
}

/// Returns the faults, rare events and cells of the coverage matrix that no run has met. The matrix may have a reason why a
/// cell is empty.
fn unmet(summaries: &[Summary]) -> Vec<String> {
    let mut coverage = Coverage::default();
    for summary in summaries {
        coverage.add(&summary.coverage);
    }
    let (_, mut unmet) = coverage.table();
    let mut require = |what: &str, is_met: &dyn Fn(&Summary) -> bool| {
        if !summaries.iter().any(is_met) {
            unmet.push(what.to_owned());
        }
    };
    for fault in Fault::ALL {
        require(fault.name(), &|summary| {
            summary.faults.get(&fault).is_some_and(|&count| count > 0)
        });
    }
    require("a restored cell", &|summary| summary.restored_count > 0);
    require("a migrated task", &|summary| summary.migrated_count > 0);
    require("a closed machine", &|summary| summary.has_closed_machine);
    require("a lost run that comes back", &|summary| summary.returned_count > 0);
    require("a flood that is too much for a replica", &|summary| summary.busy_count > 0);
    unmet
}

/// A hundred seeds strike the rarest cells only about twice, so the seeds that struck them last time come first. After a
/// change of the workload, further seeds run until everything is met. `make sim` runs all 200.
#[test]
#[expect(clippy::print_stdout, reason = "to keep the likely seeds current")]
fn invariants_hold_until_the_seeds_have_met_everything() {
    const LIKELY: [u64; 10] = [24, 25, 27, 30, 35, 48, 59, 60, 68, 83];
    const SEED_COUNT_MIN: usize = 32;

    let others = (1..=200).filter(|seed| !LIKELY.contains(seed));
    let seeds: Vec<u64> = LIKELY.into_iter().chain(others).collect();
    let mut summaries = Vec::new();
    for batch in seeds.chunks(8) {
        for (seed, summary) in batch.iter().zip(simulate(batch)) {
            let unmet_count = unmet(&summaries).len();
            summaries.push(summary);
            if unmet(&summaries).len() < unmet_count {
                println!("seed {seed} has met something new");
            }
        }
        if summaries.len() >= SEED_COUNT_MIN && unmet(&summaries).is_empty() {
            return;
        }
    }
    panic!("no seed has met {:?}", unmet(&summaries));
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
        ("skip-term-check", 8, "a stale leader changes something"),
        ("apply-twice", 4, "was carried out twice"),
        ("forget-quota-on-update", 2, "quota never exceeded"),
        ("skip-room-check", 1, "than it has"),
        ("forget-disruption", 2, "limits on disruption hold"),
        ("restore-numbers", 3, "a restored cell is the saved one"),
        ("keep-invitations", 14, "nobody belongs who was not let in"),
        ("ignore-expiry", 6, "came in at"),
        ("forget-revocation", 1, "may not ask for this `add machines`"),
        ("skip-owner-check", 4, "nothing is done without the right to it"),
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
