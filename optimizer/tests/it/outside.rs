//! The programs' packings and plans, held against the [checker](crate::checker).

use std::collections::BTreeSet;
use std::fs;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::checker::{Case, DOMAINS, Job, Places, Rule};
use crate::hard_cases::command;

/// Runs a command on a case, with a file for its last option. Returns its exit code, its report and that file.
fn run(case: &Case, line: &str) -> (i32, Value, String) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("case.json"), case.text()).unwrap();
    let input = if case.is_cluster { "--manifests case.json" } else { "--trace cell:case.json" };
    let said =
        command(&format!("{line} out.csv {input} --json")).current_dir(&folder).output().unwrap();
    let report =
        serde_json::from_slice(&said.stdout).unwrap_or_else(|_| panic!("{line}: {said:?}"));
    (
        said.status.code().unwrap(),
        report,
        fs::read_to_string(folder.path().join("out.csv")).unwrap(),
    )
}

fn in_use(places: &Places) -> BTreeSet<usize> {
    places.values().copied().collect()
}

/// Makes waiting jobs with rules of each kind. Even seeds have few tasks on a machine, and odd ones many.
fn waiting(seed: u64, is_cluster: bool) -> Case {
    let (mut random, scale) = (ChaCha8Rng::seed_from_u64(seed), 1 + 2 * (seed % 2));
    let job = |at: usize| {
        let count = random.random_range(2..8_usize);
        let (mut asks, other) =
            ([(); 6].map(|()| random.random_range(1..=32)), random.random_range(0..=at));
        let rules = match is_cluster {
            true => [Rule::Tolerates, Rule::EvenOverZones, Rule::Shuns(other), Rule::None],
            false => [
                Rule::MostOnMachine(1),
                Rule::MostOnMachine(2),
                Rule::MostInRack(count.div_ceil(DOMAINS)),
                Rule::None,
            ],
        };
        let rule = match at {
            1 if is_cluster => {
                asks = [0; 6];
                Rule::Follows(0)
            }
            0 => Rule::None,
            2 | 3 if is_cluster => Rule::HostPort,
            _ => rules[at % 4],
        };
        asks[2] = 1;
        Job { asks, rule, tasks: vec![None; if at == 1 { 2 } else { count }] }
    };
    let jobs = (0..if scale == 1 { 16 } else { 40 }).map(job).collect();
    Case {
        is_cluster,
        machine_count: 90,
        capacity: [64, 64, 6, 70, 70, 70].map(|it| it * scale),
        jobs,
    }
}

#[test]
fn compactions_keep_all_rules_and_beat_greedy() {
    for is_cluster in [false, true] {
        let mut better_count = 0;
        for seed in 0..8 {
            let (case, policy) =
                (waiting(seed, is_cluster), if seed < 4 { "borg-hybrid" } else { "kube-default" });
            let line = format!(
                "optimizer compact --pending-allowance 0 --trials 1 --rounds 2 --budget 1500steps --policy {policy} --placements"
            );
            let (_, report, csv) = run(&case, &line);
            let places = case.check_packing(&csv).unwrap_or_else(|it| panic!("seed {seed}: {it}"));
            let [found, bound, greedy] = ["machines", "lower_bound", "greedy"]
                .map(|it| report[format!("{it}_by_trial")][0].as_u64().unwrap());
            assert_eq!(report["task_count"], places.len());
            assert!(
                in_use(&places).len() as u64 <= found && bound <= found && found <= greedy,
                "{report}"
            );
            better_count += usize::from(found < greedy);
        }
        assert!(better_count >= 6, "cluster: {is_cluster}, {better_count}");
    }
}

#[test]
fn packings_and_batches_on_too_few_machines_keep_all_rules_and_beat_greedy() {
    for (is_cluster, start) in
        [(false, "empty"), (false, "recorded"), (true, "empty"), (true, "recorded")]
    {
        let gains = |seed| {
            let case = Case { machine_count: 15, ..waiting(seed, is_cluster) };
            let (_, report, csv) = run(
                &case,
                &format!("optimizer pack --budget 300steps --start {start} --placements"),
            );
            assert_eq!(report["placed_count"], case.check_packing(&csv).unwrap().len());
            report["gap"].as_f64() < report["greedy_gap"].as_f64()
        };
        assert!((0..4).filter(|&seed| gains(seed)).count() >= 2, "cluster: {is_cluster}, {start}");
    }
}

#[test]
fn one_step_is_not_behind_first_fit_decreasing_whatever_the_policy() {
    for seed in 0..6 {
        let mut case = waiting(seed, false);
        case.jobs.iter_mut().for_each(|job| job.rule = Rule::None);
        case.jobs.sort_by_key(|job| job.asks[0].pow(2) + job.asks[1].pow(2));
        case.jobs.dedup_by_key(|job| job.asks[0].pow(2) + job.asks[1].pow(2));
        let mut places = Places::new();
        for (at, job) in case.jobs.iter().enumerate().rev() {
            for index in 0..job.tasks.len() {
                assert!((0..case.machine_count).any(|machine| {
                    places.insert((at, index), machine);
                    case.has_room(&places, machine)
                }));
            }
        }
        let line = "optimizer compact --pending-allowance 0 --trials 1 --rounds 0 --budget 1steps --policy random-fit --placements";
        let found = case.check_packing(&run(&case, line).2).unwrap();
        assert!(in_use(&found).len() <= in_use(&places).len(), "seed {seed}");
        case.machine_count = in_use(&places).len();
        let (_, _, csv) = run(
            &case,
            "optimizer batch --start recorded --budget 1steps --policy random-fit --placements",
        );
        assert_eq!(case.check_packing(&csv).unwrap().len(), places.len(), "seed {seed}");
    }
}

/// Eight machines are out of CPU and eight out of memory, each with four tasks; `m16` has one small task, and `m17` none.
/// Three tasks of each kind fill a machine to 15 of 16, so eleven machines can hold all.
fn lopsided(is_cluster: bool) -> Case {
    let rule = if is_cluster { Rule::Tolerates } else { Rule::MostOnMachine(4) };
    let job = |cpu, ram, first: usize, count| Job {
        asks: [cpu, ram, 1, 0, 0, 0],
        rule,
        tasks: (0..count).map(|it| Some(first + it / 4)).collect(),
    };
    Case {
        is_cluster,
        machine_count: 18,
        capacity: [16; 6],
        jobs: vec![job(4, 1, 0, 32), job(1, 4, 8, 32), job(1, 1, 16, 1)],
    }
}

#[test]
fn repack_and_removable_balance_a_lopsided_cell_and_then_empty_machines() {
    for (is_cluster, line) in
        [(false, "optimizer repack --max-moves 100"), (true, "fauxmaster removable")]
    {
        let case = lopsided(is_cluster);
        let left = |budget: &str| {
            in_use(
                &case
                    .check_moves(&run(&case, &format!("{line} --budget {budget} --moves")).2)
                    .unwrap(),
            )
            .len()
        };
        let [greedy, found] = ["0", "20steps"].map(left);
        assert!(greedy >= 16 && found <= 13, "{line}: {greedy} and {found}");
    }
}

#[test]
fn repack_empties_the_given_machines_or_names_those_that_stay() {
    let case = lopsided(false);
    let line = |moves| {
        format!(
            "optimizer repack --empty m0,m1,m2,m8,m9 --budget 30steps --max-moves {moves} --moves"
        )
    };
    let (code, _, csv) = run(&case, &line(100));
    let used = in_use(&case.check_moves(&csv).unwrap());
    assert_eq!((code, (0..17).filter(|it| !used.contains(it)).collect()), (0, vec![0, 1, 2, 8, 9]));
    let (code, report, _) = run(&case, &line(4));
    assert!(code == 1 && report["reason"].as_str().unwrap().contains("also empties m"), "{report}");
    assert_eq!(run(&case, "optimizer repack --empty m17 --max-moves 1 --moves").0, 0);
}

#[test]
fn repack_relieves_overloaded_machines_through_others() {
    // m0 has 12 of 10 cores. Its task fits on m1 only after both small tasks have gone to m2 and m3.
    let job = |cpu, on: &[usize]| Job {
        asks: [cpu, 1, 0, 0, 0, 0],
        rule: Rule::None,
        tasks: on.iter().copied().map(Some).collect(),
    };
    let jobs = vec![job(6, &[0, 0]), job(2, &[1, 1]), job(4, &[1]), job(8, &[2, 3])];
    let case = Case { is_cluster: false, machine_count: 4, capacity: [10; 6], jobs };
    let line = "optimizer repack --goal overload --max-moves 9";
    assert_eq!(run(&case, &format!("{line} --budget 0 --moves")).0, 1);
    let roomy = Case { capacity: [20; 6], ..case.clone() };
    for (code, report, csv) in [
        run(&case, &format!("{line} --moves")),
        run(&roomy, &format!("{line} --max-load 0.5 --moves")),
    ] {
        assert!(case.has_room(&case.check_moves(&csv).unwrap(), 0));
        assert_eq!((code, report["move_count"].as_u64()), (0, Some(3)));
    }
    assert_eq!(run(&roomy, &format!("{line} --moves")).2, "task,from,to,cost,gain\n");
}
