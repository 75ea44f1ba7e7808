//! Speeds, CPU contention, checkpoints and elastic jobs: cases that were worked out by hand, and the conservation of work.

use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use scheduler::own::Hooks;

use crate::combinations::{OPTIONS, with_hooks};
use crate::tables::{Site, assert_near};

const SPEEDS: &str = "--speeds speeds.csv";

/// Makes the three tables, each given as its lines with spaces between.
fn site(machines: &str, jobs: &str, speeds: &str) -> Site {
    let mut site = Site::new("jobs:@/machines.csv,@/jobs.csv");
    if jobs.contains("min_tasks") {
        site.trace += " --columns min-tasks=min_tasks,max-tasks=max_tasks";
    }
    site.write("machines.csv", format!("name,count,cpu,gpu,type,rack {machines}").split(' '));
    site.write("jobs.csv", format!("id,kind,submit,{jobs}").split(' '));
    site.write("speeds.csv", format!("kind,machine_type,{speeds}").split(' '));
    site
}

/// Returns the ends of the jobs, in the order of their names.
fn ends(site: &Site, options: &str) -> String {
    site.replay(&format!("--pass-every 0s --jobs out.csv {options}"));
    site.column("out.csv", "finish_time").replace(".0", "")
}

fn metric(site: &Site, options: &str, key: &str) -> serde_json::Value {
    site.replay(options)["metrics"][key]["value"].clone()
}

#[test]
fn a_type_sets_the_speed_and_no_policy_uses_one_without() {
    let speeds = "speed x,new,4 x,old,0 y,old,0.5";
    let site = site("n,1,1,0,new, o,1,1,0,old,", "duration a,x,0,400 b,x,0,400 c,y,0,100", speeds);
    for policy in ["borg-hybrid", "kube-default", "best-fit+optimizer", "random-fit --queue sjf"] {
        assert_eq!(ends(&site, &format!("{SPEEDS} --policy {policy}")), "100 200 200", "{policy}");
    }
    assert_near(&metric(&site, SPEEDS, "work_per_core_hour"), 900.0 / 400.0, 1e-9);
    assert!(site.replay("")["metrics"].get("placement_slowdown").is_none());
}

#[test]
fn the_most_specific_row_wins_and_steps_are_work() {
    let jobs = "steps,cpus a,x,0,600,1 b,x,0,600,2 c,y,0,600,2 d,z,0,600,1";
    let site = site("m,1,8,0,t,", jobs, "size,speed x,t,,2 x,t,2,3 y,*,,4 *,t,2,5 *,*,,6");
    assert_eq!(ends(&site, SPEEDS), "300 200 150 100");
}

#[test]
fn a_gang_has_the_speed_of_its_span_and_of_its_slowest_task() {
    let speeds = "spread,speed,factor x,t,no,4, x,t,machines,2, x,u,,0.5, *,*,racks,,0.5";
    for (machines, end, slowdown) in [
        ("m,1,2,0,t,r", "100", 1.0),
        ("m,2,1,0,t,r", "200", 2.0),
        ("m,1,1,0,t,r n,1,1,0,t,s", "400", 4.0),
        ("m,1,1,0,t,r n,1,1,0,u,r", "800", 8.0),
    ] {
        let site = site(machines, "duration,tasks,gang a,x,0,400,2,true", speeds);
        assert_eq!(ends(&site, SPEEDS), end);
        assert_near(&metric(&site, SPEEDS, "placement_slowdown"), slowdown, 1e-9);
    }
}

#[test]
fn a_spread_gang_finds_its_rows_among_others() {
    for rows in ["x,t,,machines,4,", "x,t,,no,4, *,*,,,1,", "x,*,2,,,8 *,*,,machines,,0.5"] {
        let speeds = format!("size,spread,speed,factor {rows}");
        assert_eq!(
            ends(&site("m,2,1,0,t,", "duration,cpus a,x,0,400,2", &speeds), SPEEDS),
            "100",
            "{rows}"
        );
    }
}

#[test]
fn a_gang_without_a_speed_across_racks_waits_for_one() {
    let jobs = "duration,tasks,gang a,y,0,50,1,false b,x,1,100,2,true";
    let site = site("m,2,1,0,t,r n,1,1,0,u,s", jobs, "spread,speed x,*,,1 x,*,racks,0 y,t,,1");
    assert_eq!(ends(&site, SPEEDS), "50 150");
}

#[test]
fn the_factors_of_neighbours_multiply_while_they_are_there() {
    // `a` does 20 alone, 10 beside `b`, 10 beside both, 20 beside `b`, and the last 40 from 120 s on.
    let jobs = "duration a,x,0,100 b,y,20,100 c,y,40,40";
    assert_eq!(ends(&site("m,1,4,0,t,", jobs, "beside,factor x,*,y,0.5"), SPEEDS), "160 120 80");
    assert_eq!(ends(&site("m,1,4,0,t,", jobs, "beside,factor *,*,*,0"), SPEEDS), "100 200 240");
    assert_eq!(ends(&site("m,1,4,0,t,", jobs, "beside,factor x,*,y,0"), SPEEDS), "100 200 140");
}

#[test]
fn jobs_with_gpus_are_neighbours_on_one_device_unless_the_row_says_machine() {
    for (gpus, shares, end) in
        [(0.5, "", "200 200"), (1.0, "", "50 50"), (1.0, "machine", "200 200")]
    {
        let jobs = format!("duration,gpu a,x,0,100,{gpus} b,x,0,100,{gpus}");
        let speeds = format!("beside,shares,speed x,t,,,2 x,t,x,{shares},0.5");
        assert_eq!(ends(&site(&format!("m,1,4,{},t,", 2.0 * gpus), &jobs, &speeds), SPEEDS), end);
    }
}

const OVERCOMMITTED: &str =
    "--cpu-contention --accounting right-sized --usage-ratio cpu=0.25,ram=1";

/// Makes a workload of OpenDC whose cores have 2,000 MHz, of tasks that run for ten minutes, by their cores and demands.
fn opendc(tasks: &[(u32, u32)]) -> Site {
    let (site, rows) = (Site::new("opendc:@"), || tasks.iter().enumerate());
    let header = "id,submission_time,duration,cpu_count,cpu_capacity,mem_capacity".to_owned();
    let tasks = rows().map(|(id, it)| format!("{id},0,600000,{},{},1", it.0, it.0 * 2000));
    site.write("tasks.csv", [header].into_iter().chain(tasks));
    let fragments = rows().map(|(id, it)| format!("{id},600000,{}", it.1));
    site.write("fragments.csv", ["id,duration,cpu_usage".to_owned()].into_iter().chain(fragments));
    site
}

/// The case is from OpenDC's `FragmentScalingTest`.
#[test]
fn ten_minutes_at_4000_mhz_take_twenty_at_2000() {
    assert_eq!(ends(&opendc(&[(2, 4000)]), &format!("{OVERCOMMITTED} --cluster 1:cpu=1")), "1200");
}

#[test]
fn cpu_is_shared_by_limits_and_what_a_task_does_not_use_goes_to_others() {
    // Of 4 cores, the first needs 1. The others get 1 of 2 and 2 of 4; from 600 s on, 4/3 and 8/3.
    let site = opendc(&[(4, 2000), (2, 4000), (4, 8000)]);
    assert_eq!(ends(&site, &format!("{OVERCOMMITTED} --cluster 1:cpu=4")), "600 1050 1050");
    // Past its last reading, a task demands its mean.
    let site = opendc(&[(4, 4000); 4]);
    assert_eq!(ends(&site, &format!("{OVERCOMMITTED} --cluster 1:cpu=4")), "1200 1200 1200 1200");
}

#[test]
fn the_free_band_gets_what_is_left() {
    let site = site("m,1,1,0,t,", "duration,priority a,x,0,1000,100 b,x,0,1000,0", "");
    assert_eq!(ends(&site, OVERCOMMITTED), "1003 2000");
}

#[test]
fn an_eviction_loses_the_work_since_the_last_checkpoint() {
    // `a` needs 100 s, has run for 70, and is back at 80 s.
    let site = site("m,1,1,0,t,", "duration,priority a,x,0,200,0 b,x,70,20,200", "speed x,t,2");
    for (options, end, held) in [
        ("--after-eviction continue", 110, 110.0),
        ("--preemption-cost 6s", 116, 116.0),
        ("", 180, 180.0),
        ("--checkpoint-interval 30s", 120, 120.0),
        ("--checkpoint-interval 30s --preemption-cost 6s", 126, 126.0),
    ] {
        let options = format!("{SPEEDS} {options}");
        assert_eq!(ends(&site, &options), format!("{end} 80"), "{options}");
        assert_near(&metric(&site, &options, "work_per_core_hour"), 220.0 / held, 1e-9);
    }
    assert_eq!(ends(&site, "--checkpoint-interval 30s"), "230 90");
    assert_eq!(
        ends(&site, &format!("{SPEEDS} --start-delay 5s --after-eviction continue")),
        "125 85"
    );
}

fn absolute(site: &Site) -> String {
    format!("--speeds {}/speeds.csv", site.folder.path().display())
}

/// Returns a hook that gives every job the next of these sizes, within its bounds, each 100 s at a cost of 10 s.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times are small")]
fn sizes(sizes: Vec<u32>) -> Hooks {
    Hooks::default().resize(Duration::from_secs(100), Duration::from_secs(10), move |view| {
        let size = sizes[view.now() as usize / 100 % sizes.len()];
        let within = |[least, _, most]: [u32; 3]| size.clamp(least, most);
        view.running().into_iter().map(|it| (it, within(view.task_counts(it)))).collect()
    })
}

#[test]
fn a_resized_job_keeps_its_work_and_pauses_and_grows_only_into_room() {
    let replay = |machines| {
        let jobs = "steps,tasks,min_tasks,max_tasks a,x,0,520,2,1,4";
        let site = site(machines, jobs, "size,speed x,t,1,1 x,t,2,2 x,t,4,3");
        with_hooks(&site, &absolute(&site), sizes(vec![2, 4, 1, 1])).unwrap()
    };
    // 200 steps with two tasks, 270 with four, and 50 with one from 210 s on.
    let (report, tasks) = replay("m,1,4,0,t,");
    assert_eq!(
        tasks.iter().map(|it| it.execution_time).collect::<Vec<_>>(),
        [260.0, 200.0, 100.0, 100.0]
    );
    assert_eq!(report.metrics.value("resizes"), Some(2.0));
    let (report, tasks) = replay("m,1,3,0,t,");
    assert_eq!((tasks.len(), tasks[0].finish_time), (2, Some(330.0)));
    assert!(
        report.warnings.iter().any(|it| it.to_string().contains("its new tasks do not all fit"))
    );
}

#[test]
fn a_resized_job_loses_the_time_of_the_tasks_that_it_had() {
    let jobs =
        "duration,cpus,tasks,min_tasks,max_tasks,priority a,x,0,500,1,2,1,4,0 b,x,150,10,4,1,,,200";
    let site = site("m,1,4,0,t,", jobs, "speed x,t,1");
    for (size, lost) in [(4, 400.0), (1, 250.0)] {
        let options = format!("{} --after-eviction restart", absolute(&site));
        let (_, tasks) = with_hooks(&site, &options, sizes(vec![size])).unwrap();
        assert_eq!(tasks.iter().map(|it| it.lost_work).sum::<f64>(), lost);
    }
}

#[test]
fn bad_tables_and_meaningless_options_are_refused() {
    for (work, speeds, options, said) in [
        ("duration", "speed x,t,-1", SPEEDS, "speeds.csv:2"),
        ("duration", "speed x,t,1 x,t,2", SPEEDS, "an earlier row"),
        ("duration", "speed,factor x,t,1,1", SPEEDS, "either a speed or a factor"),
        ("duration", "speed,spread x,t,1,far", SPEEDS, "spread"),
        ("duration", "speed y,t,1", SPEEDS, "no row is for the kind"),
        ("duration", "speed x,u,1", SPEEDS, "no row is for the type"),
        ("duration", "speed x,t,1", "--speeds speeds.csv --queue easy", "true run times"),
        ("duration", "", "--checkpoint-interval 1m --after-eviction continue", "loses no work"),
        ("steps", "", "", "needs --speeds"),
    ] {
        let site = site("m,1,1,0,t,", &format!("{work} a,x,0,100"), speeds);
        let output = site.run(&format!("replay {options} --trace"));
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && error.contains(said), "{said}: {error}");
    }
}

/// Makes jobs by arrival, work, tasks and a number for the rest, on two types in two racks, with every sort of row.
fn mixed(jobs: &[(u32, u32, u32, usize)]) -> Site {
    let job = |(id, &(at, work, tasks, rest)): (usize, &(u32, u32, u32, usize))| {
        let (kind, priority, bounds) =
            (["x", "y"][rest % 2], [0, 100][rest / 2 % 2], [",", "1,3"][rest / 4 % 2]);
        format!(" j{id},{kind},{at},{work},{tasks},true,{priority},{bounds},9000000")
    };
    let rows: String = jobs.iter().enumerate().map(job).collect();
    site(
        "m,1,3,0,t,r n,2,2,0,u,s",
        &format!("duration,tasks,gang,priority,min_tasks,max_tasks,time_limit{rows}"),
        "size,spread,beside,speed,factor x,t,,,,3, x,u,,,,0.7, y,*,,,,1.1, y,*,3,,,2, *,*,,racks,,,0.8 x,*,,,y,,0.6",
    )
}

fn busy_jobs() -> Vec<(u32, u32, u32, usize)> {
    (0..40).map(|id| (id * 270, 500 + id * 397 % 1000, 1 + id % 3, id as usize * 5)).collect()
}

/// Asserts that every job ends, and that the work that speeds and times give is the submitted work. Returns the resizes.
fn assert_conserved(jobs: &[(u32, u32, u32, usize)], options: &str, hooks: Hooks) -> Option<f64> {
    let site = mixed(jobs);
    let (report, tasks) =
        with_hooks(&site, &format!("{} {options}", absolute(&site)), hooks).unwrap();
    assert!(tasks.iter().all(|it| it.finish_time.is_some()), "{options}: {:?}", report.warnings);
    let held: f64 = tasks.iter().map(|it| it.execution_time).sum();
    let done = held * report.metrics.value("work_per_core_hour").unwrap();
    let submitted = f64::from(jobs.iter().map(|it| it.1 * it.2).sum::<u32>());
    assert!((done - submitted).abs() < 0.01, "{options}: {done} of {submitted}");
    report.metrics.value("resizes")
}

#[test]
fn work_is_conserved_beside_every_other_option() {
    // Autoscaling changes the limits in which work is counted.
    for (feature, options) in OPTIONS.iter().filter(|it| !["limits", "drain"].contains(&it.0)) {
        let options = format!("{options} --drain");
        // Omega's schedulers abandon jobs that wait for long.
        let step = if *feature == "schedulers" { 4 } else { 1 };
        let jobs: Vec<_> = busy_jobs().into_iter().step_by(step).collect();
        assert_conserved(&jobs, &options, Hooks::default());
        let resizes = assert_conserved(&jobs, &options, sizes(vec![1, 3, 2]));
        assert!(resizes > Some(10.0), "{options}");
    }
}

#[test]
fn a_pause_of_the_replay_changes_nothing() {
    let (site, options) =
        (mixed(&busy_jobs()), format!("{OVERCOMMITTED} --checkpoint-interval 70s"));
    let [whole, paused] = ["", "--checkpoint"].map(|pause| {
        let options = format!("{} {options} {pause}", absolute(&site));
        let (report, tasks) = with_hooks(&site, &options, sizes(vec![1, 3, 2])).unwrap();
        (report.metrics.value("placement_slowdown"), tasks)
    });
    assert_eq!(whole, paused);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn work_is_conserved(
        jobs in prop::collection::vec((0..2000_u32, 1..2000_u32, 1..=3_u32, 0..8_usize), 1..12),
        steps in prop::collection::vec(1..=3_u32, 1..4),
        loss in prop::sample::select(vec!["--preemption-cost 7s", "--rules master", "--checkpoint-interval 45s", OVERCOMMITTED]),
        queue in prop::sample::select(vec!["fifo", "easy", "tiresias"]),
    ) {
        let hooks = if jobs.iter().any(|it| it.3 >= 4) { sizes(steps) } else { Hooks::default() };
        assert_conserved(&jobs, &format!("{loss} --queue {queue}"), hooks);
    }
}
