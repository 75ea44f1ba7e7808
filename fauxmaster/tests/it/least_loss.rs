//! The decisions of `least-loss`, on cases that were worked out by hand.
//!
//! Priority 0 has the weight 1, and priority 100 has the weight 10.

use std::collections::BTreeSet;

use crate::tables::Site;

const OPTIONS: &str = "--pass-every 0s --after-eviction restart --check-invariants";

/// Makes a job table on a cluster. `jobs` has further columns and then the rows, with spaces between the rows.
fn site(cluster: &str, jobs: &str) -> Site {
    let site = Site::new(&format!("jobs:@/jobs.csv --cluster {cluster}"));
    site.write("jobs.csv", format!("id,submit,duration,priority,{jobs}").split(' '));
    site
}

/// The outcome of one replay.
struct Replayed<'s>(&'s Site);

impl<'s> Replayed<'s> {
    fn new(site: &'s Site, options: &str) -> Self {
        let policy = if options.contains("--policy") { "" } else { "--policy least-loss" };
        let queue = if options.contains("--queue") { "" } else { "--queue fifo" };
        site.replay(&format!("{OPTIONS} --attempts attempts.csv {policy} {queue} {options}"));
        Self(site)
    }

    /// Returns the jobs of which an attempt ended with a cause.
    fn ended_by(&self, cause: &str) -> Vec<String> {
        let attempts = self.0.rows("attempts.csv").into_iter().filter(|row| row["cause"] == cause);
        attempts.map(|row| row["job_id"].clone()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn victims(&self) -> Vec<String> {
        self.ended_by("preempted")
    }

    fn first_start(&self, job: &str) -> f64 {
        let attempts = self.0.rows("attempts.csv").into_iter().filter(|row| row["job_id"] == job);
        attempts.map(|row| row["start"].parse().unwrap()).fold(f64::INFINITY, f64::min)
    }
}

#[test]
fn the_victims_are_those_whose_weighted_work_is_smallest() {
    let victims = |others: &str| {
        let site =
            site("2:cpu=4", &format!("cpu,tasks old,0,90000,0,4,1 {others} web,36000,600,200,4,1"));
        Replayed::new(&site, "").victims()
    };
    // Four young tasks lose less than one old task, which loses 36,060.
    assert_eq!(victims("young,35000,90000,0,1,4"), ["young"]);
    // A batch task loses 10 × 3,560 in the first case, and 10 × 3,660 in the second.
    assert_eq!(victims("batch,32500,90000,100,4,1")[0], "batch");
    assert_eq!(victims("batch,32400,90000,100,4,1"), ["old"]);
    assert_eq!(victims("prod,35999,90000,120,4,1"), ["old"]);
}

#[test]
fn the_victim_is_the_task_that_has_just_saved_a_checkpoint() {
    let site = site("2:cpu=4", "cpu a,0,9000,0,4 b,1200,9000,0,4 web,3660,600,200,4");
    assert_eq!(Replayed::new(&site, "").victims(), ["b"]);
    // `a` saved one minute ago, and `b` eleven minutes ago.
    assert_eq!(Replayed::new(&site, "--checkpoint-interval 30m").victims(), ["a"]);
}

#[test]
fn a_task_waits_until_its_wait_has_cost_as_much_as_an_eviction() {
    let waited = |arrival: u32, priority: u32, options: &str| {
        let site = site("1:cpu=4", &format!("cpu old,0,900000,0,4 new,{arrival},60,{priority},4"));
        Replayed::new(&site, &format!("--drain {options}")).first_start("new") - f64::from(arrival)
    };
    // 10 × (wait + 60) reaches 6,000 + wait + 60 after 607 s, and the task decides again once per minute.
    assert_eq!(waited(6000, 100, ""), 660.0);
    assert_eq!(waited(6000, 100, "--queue easy"), 660.0);
    assert_eq!(waited(6000, 100, "--rules master-6 --grace-period 0s --start-delay 0s"), 607.0);
    assert_eq!(waited(360_000, 100, ""), 7200.0, "patience is bounded");
    assert_eq!(waited(360_000, 120, ""), 0.0, "production never waits");
    assert_eq!(waited(6000, 100, "--policy least-loss-no-waiting"), 0.0);
    assert_eq!(waited(6000, 100, "--preemption borg"), 0.0);
}

#[test]
fn a_patient_task_takes_free_room_at_once() {
    let site = site("1:cpu=4", "cpu old,0,6123,0,4 new,6000,60,100,4");
    let replayed = Replayed::new(&site, "");
    assert_eq!((replayed.first_start("new"), replayed.victims()), (6123.0, vec![]));
}

#[test]
fn a_victim_counts_with_its_whole_gang() {
    // The gang loses 2 × 2,060, and the single task 3,060.
    let jobs = "cpu,tasks,gang single,0,9000,0,4,1,false gang,1000,9000,0,4,2,true web,3000,600,200,4,1,false";
    let site = site("3:cpu=4", jobs);
    assert_eq!(Replayed::new(&site, "").victims(), ["single"]);
    assert_eq!(Replayed::new(&site, "--preemption kubernetes").victims(), ["gang"]);
}

#[test]
fn a_gang_chooses_the_cheapest_machines_and_may_wait() {
    let running = "cpu,tasks,gang old,0,90000,0,4,1,false a,5000,90000,25,4,1,false b,5000,90000,25,4,1,false";
    let with_gang =
        |priority: u32| site("3:cpu=4", &format!("{running} gang,6000,60,{priority},4,2,true"));
    let production = with_gang(200);
    assert_eq!(Replayed::new(&production, "").victims(), ["a", "b"]);
    assert!(Replayed::new(&production, "--preemption borg").victims().contains(&"old".to_owned()));

    // 2 × 10 × (wait + 60) reaches 2 × 1.25 × (1,000 + wait + 60) after 83 s.
    assert_eq!(Replayed::new(&with_gang(100), "").first_start("gang"), 6120.0);
}

/// Two machines that each run one small task, and then a task that needs a whole machine.
fn fragmented(small_priority: u32, large_priority: u32) -> Site {
    let small =
        format!("a,0,90000,{small_priority},1 fill,1,100,200,3 b,2,90000,{small_priority},1");
    site("2:cpu=4", &format!("cpu {small} large,36000,600,{large_priority},4"))
}

#[test]
fn a_victim_with_room_elsewhere_moves_if_that_is_allowed() {
    let site = fragmented(25, 200);
    for options in
        ["--migrate 30s", "--migrate 30s --queue easy", "--migrate 30s --checkpoint-interval 7h"]
    {
        let replayed = Replayed::new(&site, options);
        assert_eq!(
            (replayed.victims().len(), replayed.ended_by("migrated").len()),
            (0, 1),
            "{options}"
        );
        assert_eq!(replayed.first_start("large"), 36000.0, "{options}");
    }
    let replayed = Replayed::new(&site, "");
    assert_eq!((replayed.victims().len(), replayed.ended_by("migrated").len()), (1, 0));
}

#[test]
fn an_old_task_that_can_move_leaves_instead_of_a_young_one_that_cannot() {
    let jobs = "cpu,tasks old,0,90000,25,1,1 fill,1,100,200,3,1 stays,2,90000,200,3,1 young,35000,90000,25,4,1 web,36000,600,200,4,1";
    let site = site("3:cpu=4", jobs);
    assert_eq!(Replayed::new(&site, "").victims(), ["young"]);
    let replayed = Replayed::new(&site, "--migrate 30s");
    assert_eq!(
        (replayed.victims(), replayed.ended_by("migrated")),
        (vec![], vec!["old".to_owned()])
    );
}

#[test]
fn victims_move_only_within_the_budget_of_moves() {
    let jobs =
        "cpu,tasks a,0,90000,25,1,2 fill,1,100,200,2,1 stays,2,90000,200,2,1 web,36000,600,200,4,1";
    let site = site("2:cpu=4", jobs);
    let counts = |budget: u32| {
        let options = format!(
            "{OPTIONS} --queue fifo --policy least-loss --migrate 30s --migration-budget {budget}"
        );
        let metrics = site.replay(&options)["metrics"].clone();
        ["migrations", "preemptions"].map(|key| metrics[key]["value"].as_f64().unwrap())
    };
    assert_eq!(counts(2), [2.0, 0.0]);
    assert_eq!(counts(1), [1.0, 1.0]);
}

#[test]
fn a_task_moves_its_equals_only_when_waiting_has_cost_as_much() {
    let site = fragmented(0, 0);
    assert_eq!(Replayed::new(&site, "--migrate 30s").first_start("large"), 36000.0);
    // 4 × (wait + 60) reaches the 35,998 + wait seconds of work of `b` after 11,920 s.
    let waited = Replayed::new(&site, "--migrate restart").first_start("large") - 36000.0;
    assert!((11_920.0..=11_980.0).contains(&waited), "{waited}");
    assert_eq!(
        Replayed::new(&site, "--migrate restart --policy shape-fit-2").first_start("large"),
        36000.0
    );
}

#[test]
fn services_whose_bursts_do_not_coincide_share_a_machine() {
    let bursts = [("early-1", 300), ("late-1", 2100), ("early-2", 300), ("late-2", 2100)];
    let jobs = bursts.map(|(name, _)| format!("{name},86400,86400,200,2,{name}")).join(" ");
    let site = site("4:cpu=4", &format!("cpu,service {jobs}"));
    let mut rows = vec!["service,time,cpu,ram".to_owned()];
    for (name, offset_s) in bursts {
        rows.push(format!("{name},0,0.1,0"));
        for start_s in (0..48).map(|hour| hour * 3600 + offset_s) {
            rows.extend([
                format!("{name},{start_s},2.4,0"),
                format!("{name},{},0.1,0", start_s + 300),
            ]);
        }
    }
    site.write("usage.csv", rows);

    let machine_count = |policy: &str| {
        let options = format!(
            "{OPTIONS} --queue fifo --accounting limits --usage usage.csv --attempts attempts.csv --policy {policy}"
        );
        assert_eq!(site.replay(&options)["metrics"]["cpu_unserved"]["value"], 0.0, "{policy}");
        site.rows("attempts.csv")
            .iter()
            .map(|row| row["machine"].clone())
            .collect::<BTreeSet<_>>()
            .len()
    };
    assert_eq!([machine_count("least-loss"), machine_count("least-loss-no-windows")], [2, 4]);
}

#[test]
fn only_rules_6_break_ties_between_victims_by_run_time() {
    let site = site(
        "4:cpu=4",
        "cpu a,0,9000,0,4 b,100,9000,0,4 young,900,9000,0,4 c,200,9000,0,4 web,1000,60,200,4",
    );
    let victims = |rules: &str| {
        let of_seed = |seed| {
            Replayed::new(&site, &format!("--policy borg-hybrid --rules {rules} --seed {seed}"))
                .victims()
        };
        (1..=6).flat_map(of_seed).collect::<BTreeSet<_>>()
    };
    assert_eq!(Vec::from_iter(victims("master-6")), ["young"]);
    assert!(victims("master").len() > 1);
}

const SEARCH: &str = "--policy least-loss+optimizer --drain";

/// The options that put single tasks into the policy's own queue, into the batch queue, and under the master's rules.
const QUEUES: [&str; 3] =
    ["--queue round-robin", "--queue fifo", "--rules master-6 --grace-period 0s --start-delay 0s"];

#[test]
fn the_search_evicts_for_tasks_and_gangs_that_are_worth_it_only_together() {
    let waits = |jobs: &str, options: &str| {
        let site = site("1:cpu=4", &format!("cpu,tasks,gang old,0,900000,0,4,1,false {jobs}"));
        let replayed = Replayed::new(&site, options);
        ["a", "b"].map(|job| replayed.first_start(job) - 6000.0)
    };
    for jobs in [
        "a,6000,60,100,1,2,false b,6000,60,100,1,2,false",
        "a,6000,60,100,1,2,true b,6000,60,100,1,2,true",
    ] {
        // 10 × (wait + 60) reaches 6,000 + wait + 60 after 607 s. For one gang of the two, that takes 1,440 s.
        for queue in QUEUES {
            assert_eq!(waits(jobs, &format!("{SEARCH} {queue}")), [660.0; 2], "{jobs} {queue}");
        }
        assert!(waits(jobs, "--drain")[0] >= 1440.0);
    }
}

#[test]
fn the_search_finds_one_victim_for_two_tasks_and_lets_the_others_run_on() {
    // Each small task loses 0.5 × 1,560, and the large one 1,060.
    let jobs = "cpu,tasks,gang,time_limit small-1,0,9000,0,2,1,false,9000 prod-1,1,9000,200,2,1,false,9000 \
        small-2,2,9000,0,2,1,false,9000 prod-2,3,9000,200,2,1,false,9000 large,500,9000,0,2,2,true,9000 web,1500,60,200,2,2,false,60";
    let site = site("3:cpu=4", jobs);
    for queue in QUEUES.into_iter().chain(["--queue easy"]) {
        assert_eq!(Replayed::new(&site, queue).victims(), ["small-1", "small-2"], "{queue}");
        let replayed = Replayed::new(&site, &format!("{SEARCH} {queue}"));
        assert_eq!(
            (replayed.victims(), replayed.first_start("web")),
            (vec!["large".to_owned()], 1500.0),
            "{queue}"
        );
    }
}

#[test]
fn a_long_wait_never_pays_for_evicting_an_equal_priority() {
    // `starved` has more to gain from the room that `large` would leave than any victim has to lose.
    let jobs = "cpu large,0,90000,0,4 prod,1,90000,200,3 small,2,90000,0,1 starved,3,60,0,3 web,80000,60,200,1";
    let site = site("2:cpu=4", jobs);
    assert_eq!(
        Replayed::new(&site, &format!("{SEARCH} --checkpoint-interval 30m")).victims(),
        ["small"]
    );
}

#[test]
fn the_search_starts_no_task_that_a_victim_of_the_same_pass_evicts() {
    let jobs = "cpu,tasks a,0,600,360,3,2 b,60,15000,105,4,5 c,360,2000,100,2,1 d,360,600,200,4,5 e,440,5000,25,2,5 f,440,15000,200,6,2";
    let site = site("8:cpu=8", jobs);
    for seed in 1..=5 {
        let victims =
            Replayed::new(&site, &format!("{SEARCH} --checkpoint-interval 10m --seed {seed}"))
                .victims();
        assert!(!victims.is_empty());
        assert!(
            site.rows("attempts.csv").iter().all(|attempt| attempt["placed"] != attempt["end"]),
            "seed {seed}"
        );
    }
}
