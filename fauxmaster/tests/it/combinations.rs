//! All pairs of features run together, except those of the table of exclusions; and each keeps its meaning there.

use std::fs;
use std::time::Duration;

use cell::TaskId;
use clap::{Args, FromArgMatches};
use fauxmaster::run::{Feature, RunConfig, exclusion_table};
use replay::records::TaskRecord;
use replay::{Report, Watch};
use scheduler::Policy;
use scheduler::own::{Hooks, View};

use crate::tables::Site;

/// Options by the feature that they are of. Two of one feature are no pair.
pub(crate) const OPTIONS: [(&str, &str); 16] = [
    ("rules", "--rules master"),
    ("scale", "--scale"),
    ("limits", "--auto-limits"),
    ("reclaim", "--reclaim medium"),
    ("drain", "--drain"),
    ("queue", "--queue conservative"),
    ("queue", "--queue round-robin"),
    ("queue", "--queue largest-first"),
    ("migration", "--migrate 5s"),
    ("schedulers", "--schedulers 2"),
    ("time", "--decision-time job=3s"),
    ("rack", "--gang-rack required"),
    ("outage", "--master-outage 2m/10m"),
    ("policy", "--policy kube-default"),
    ("policy", "--policy shape-fit"),
    ("policy", "--policy best-fit+optimizer"),
];

const OUTPUTS: [(&str, &str); 4] = [
    ("checkpoint", "--checkpoint state"),
    ("events", "--events events"),
    ("export", if cfg!(feature = "parquet") { "--export export" } else { "" }),
    ("jobs", "--jobs out.csv"),
];

pub(crate) const HOOKS: [&str; 9] =
    ["admit", "order", "schedule", "score", "victims", "reserve", "timer", "on_events", "state"];

/// Makes a table of jobs on machines, each given as the lines of a CSV file with spaces between.
fn table(machines: &str, jobs: &str) -> Site {
    let site = Site::new("jobs:@/machines.csv,@/jobs.csv");
    site.write("machines.csv", format!("name,count,cpu,memory,rack {machines}").split(' '));
    site.write(
        "jobs.csv",
        format!("id,user,submit,duration,cpus,nodes,priority {jobs}").split(' '),
    );
    site
}

/// Three hours of gangs and single tasks of two priorities, too many for two racks.
pub(crate) fn busy() -> Site {
    let job = |id: usize| {
        let (user, nodes, priority) =
            (["ann", "bob"][id % 5 / 4], 1 + id % 4 / 3, [0, 100][id % 3 / 2]);
        format!(
            "j{id},{user},{},{},{},{nodes},{priority}",
            id * 170,
            900 + id * 397 % 2000,
            nodes * (1 + id * 7 % 4)
        )
    };
    table("a,2,4,8Gi,r1 b,2,4,8Gi,r2", &(0..60).map(job).collect::<Vec<_>>().join(" "))
}

#[test]
fn all_pairs_of_options_run_to_the_end_but_two() {
    let (all, mut refused) = ([&OPTIONS[..], &OUTPUTS].concat(), Vec::new());
    for (at, (feature, one)) in all.iter().enumerate() {
        for (_, other) in all[at..].iter().filter(|it| it.0 != *feature) {
            let output = busy().run(&format!("replay --json {one} {other} --trace"));
            let said = String::from_utf8(output.stderr).unwrap();
            if output.status.code() == Some(2) && said.contains("does not go with") {
                refused.push(format!("{one} {other}"));
                continue;
            }
            assert!(output.status.success(), "{one} {other}: {said}");
            let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
            assert!(report["tasks"]["ended"].as_u64() > Some(30), "{one} {other}: {said}");
        }
    }
    assert_eq!(refused, ["--queue conservative --schedulers 2", "--migrate 5s --schedulers 2"]);
}

#[derive(Default)]
struct Records(Vec<TaskRecord>);

impl Watch for Records {
    fn wants_records(&self) -> bool {
        true
    }

    fn task_ended(&mut self, record: TaskRecord) {
        self.0.push(record);
    }
}

/// Replays as a program with a policy of its own does, whose base is the policy that the options name.
pub(crate) fn with_hooks(
    site: &Site,
    options: &str,
    hooks: Hooks,
) -> anyhow::Result<(Report, Vec<TaskRecord>)> {
    let words = options.split_whitespace().filter(|it| *it != "--checkpoint");
    let line = ["replay", "--trace", &site.trace].into_iter().chain(words);
    let matches =
        RunConfig::augment_args(clap::Command::new("replay")).try_get_matches_from(line)?;
    let run = RunConfig::from_arg_matches(&matches)?.resolve()?;
    let mut of_run = run.options(None)?;
    of_run.policy = Policy::with_hooks(of_run.policy, "mine", hooks)?;
    let saves = options.contains("--checkpoint");
    run.exclude_for(&of_run, saves.then_some(Feature::Checkpoint))?;
    let (mut work, mut records) = (run.read()?, Records::default());
    let of_run = run.prepare(&mut work, of_run)?;
    let report = work.replay(&of_run, &mut records, saves, None)?;
    records.0.sort_by_key(|it| (it.job_id.clone(), it.task_index));
    Ok((report, records.0))
}

fn each(view: &View<'_>, tasks: &[TaskId], of: impl Fn(&View<'_>, TaskId) -> f64) -> Vec<f64> {
    tasks.iter().map(|&task| of(view, task)).collect()
}

pub(crate) fn hook(name: &str) -> Hooks {
    let (none, minute) = (Hooks::default(), Duration::from_secs(60));
    match name {
        "admit" => {
            none.admit(|view, tasks| each(view, tasks, |view, it| view.past(it).submitted + 50.0))
        }
        "order" => none.order(|view, tasks| each(view, tasks, |view, it| -view.past(it).submitted)),
        "schedule" => none.schedule(|round, jobs| jobs.iter().for_each(|&it| _ = round.start(it))),
        "score" => none.score(|_, _, rows| rows.iter().map(|&row| row as f64).collect()),
        "victims" => none.victims(|view, _, tasks| each(view, tasks, |view, it| view.age(it))),
        "reserve" => none.reserve(|view, tasks| tasks.iter().map(|&it| view.limit(it)).collect()),
        "timer" => none.timer(minute, minute / 6, |view| {
            view.running().into_iter().take(1).map(|it| (it, Some(3))).collect()
        }),
        "on_events" => none.on_events(|_, events| assert!(!events.is_empty())),
        _ => Hooks::with_state(|| 0).on_events(|count, _, events| *count += events.len()).into(),
    }
}

#[test]
fn all_pairs_of_a_hook_and_an_option_run_to_the_end_but_seven() {
    let (site, mut refused) = (busy(), Vec::new());
    for name in HOOKS {
        for option in OPTIONS.map(|it| it.1).into_iter().chain(["--checkpoint"]) {
            let reclaims = name == "reserve" && !option.contains("--reclaim");
            let options = format!("{option} {}", if reclaims { "--reclaim medium" } else { "" });
            match with_hooks(&site, &options, hook(name)) {
                Ok((report, _)) => assert!(report.tasks.ended > 30, "{name} {option}"),
                Err(_) => refused.push(format!("{name} {option}")),
            }
        }
    }
    let expected = [
        "order --queue conservative",
        "order --queue largest-first",
        "schedule --queue conservative",
        "schedule --queue largest-first",
        "schedule --schedulers 2",
        "reserve --policy kube-default",
        "state --checkpoint",
    ];
    assert_eq!(refused, expected);
}

#[test]
fn the_manual_has_the_table_of_exclusions() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/exclusions.md");
    let manual = fs::read_to_string(path).unwrap();
    let (from, to) = (manual.find("| this |").unwrap(), manual.find("\n<!--").unwrap());
    let wanted = format!("{}{}{}", &manual[..from], exclusion_table(), &manual[to..]);
    match std::env::var_os("UPDATE_DOCS") {
        Some(_) => fs::write(path, wanted).unwrap(),
        None => assert_eq!(manual, wanted, "UPDATE_DOCS=1 with this test writes the table anew"),
    }
}

/// Returns a column of the tasks, by job and index.
fn column<T>(site: &Site, options: &str, hooks: Hooks, of: fn(TaskRecord) -> Option<T>) -> Vec<T> {
    let (_, tasks) = with_hooks(site, options, hooks).unwrap();
    tasks.into_iter().map(|it| of(it).unwrap()).collect()
}

fn starts(site: &Site, options: &str, hooks: Hooks) -> Vec<f64> {
    column(site, options, hooks, |it| it.starting_time.map(f64::floor))
}

#[test]
fn users_take_turns_under_kubernetes_and_with_their_gangs() {
    let singles = table(
        "m,1,4,8Gi,r",
        "a,ann,0,100,4,1,0 b,ann,0,100,2,1,0 c,ann,0,100,2,1,0 d,bob,0,100,2,1,0",
    );
    let gangs = table(
        "m,2,2,8Gi,r",
        "a,ann,0,100,4,2,0 b,ann,0,100,2,2,0 c,ann,0,100,2,2,0 d,bob,0,100,2,2,0",
    );
    for (site, policy, width) in [(&singles, "kube-default", 1), (&gangs, "best-fit", 2)] {
        let of_jobs = |queue: &str| -> Vec<f64> {
            let all = starts(site, &format!("--policy {policy} {queue}"), Hooks::default());
            all.into_iter().step_by(width).collect()
        };
        assert_eq!(of_jobs(""), [0.0, 100.0, 100.0, 200.0], "{policy}");
        assert_eq!(of_jobs("--queue round-robin"), [0.0, 100.0, 200.0, 100.0], "{policy}");
    }
}

#[test]
fn hooks_order_score_and_spare_on_a_kubernetes_base() {
    const KUBE: &str = "--policy kube-default";
    let site = table("m,1,4,8Gi,r", "a,ann,0,100,4,1,0 b,ann,10,100,4,1,0 c,ann,20,100,4,1,0");
    assert_eq!(starts(&site, KUBE, Hooks::default()), [0.0, 100.0, 200.0]);
    assert_eq!(starts(&site, KUBE, hook("order")), [0.0, 200.0, 100.0]);
    // The model would spread them.
    let site = table("m,3,4,8Gi,r", "a,ann,0,100,2,1,0 b,ann,10,100,2,1,0 c,ann,20,100,2,1,0");
    let machines = column(&site, KUBE, hook("score"), |it| it.machine?.chars().last());
    assert!(machines[0] == machines[1] && machines[1] > machines[2], "{machines:?}");
    // The model would evict the task that began last.
    let site = table("m,2,4,8Gi,r", "a,ann,0,900,4,1,0 b,ann,10,900,4,1,0 c,ann,20,100,4,1,100");
    let victims = |cost: fn(f64) -> f64| {
        Hooks::default()
            .victims(move |view, _, tasks| each(view, tasks, |view, it| cost(view.age(it))))
    };
    assert_eq!(column(&site, KUBE, victims(|age| 1.0 / age), |it| Some(it.preemptions)), [1, 0, 0]);
    let late = starts(&site, KUBE, victims(|age| if age < 60.0 { f64::INFINITY } else { 0.0 }))[2];
    assert!((60.0..=71.0).contains(&late), "the longest back-off is 10 s: {late}");
}

#[test]
fn hooks_and_turns_order_the_jobs_of_omegas_schedulers() {
    const OMEGA: &str = "--schedulers monolithic --decision-time job=10s";
    let site = table("m,3,4,8Gi,r", "a,ann,0,100,4,1,0 b,ann,2,100,4,1,0 c,ann,4,100,4,1,0");
    assert_eq!(starts(&site, OMEGA, Hooks::default()), [10.0, 20.0, 30.0]);
    assert_eq!(starts(&site, OMEGA, hook("order")), [10.0, 30.0, 20.0]);
    assert_eq!(starts(&site, OMEGA, hook("admit")), [60.0, 70.0, 80.0]);
    let site = table("m,3,4,8Gi,r", "a,ann,0,100,4,1,0 b,ann,2,100,4,1,0 c,bob,4,100,4,1,0");
    assert_eq!(
        starts(&site, &format!("{OMEGA} --queue round-robin"), Hooks::default()),
        [10.0, 30.0, 20.0]
    );
}

#[test]
fn omegas_schedulers_keep_a_gang_in_one_rack() {
    // The tightest machines are in two racks.
    let site = table("a,1,4,8Gi,r1 b,1,4,8Gi,r2 c,1,5,9Gi,r2", "gang,ann,0,100,8,2,0");
    let machines = |rack: &str| {
        let options = format!("--policy best-fit --schedulers 1 {rack}");
        let mut all = column(&site, &options, Hooks::default(), |it| it.machine?.chars().next());
        all.sort_unstable();
        all
    };
    assert_eq!((machines(""), machines("--gang-rack required")), (vec!['a', 'b'], vec!['b', 'c']));
}

#[test]
fn a_gang_waits_for_the_migration_of_one_of_its_tasks() {
    let site = table("m,3,4,8Gi,r spare,1,8,16Gi,r", "gang,ann,0,100,8,2,0");
    for policy in ["best-fit", "kube-most-allocated"] {
        let (report, tasks) =
            with_hooks(&site, &format!("--policy {policy}"), hook("timer")).unwrap();
        assert_eq!(report.metrics.value("migrations"), Some(1.0), "{policy}");
        assert_eq!(tasks.iter().map(|it| it.finish_time.unwrap()).collect::<Vec<_>>(), [110.0; 2]);
    }
}

#[test]
fn the_optimizer_makes_room_under_kubernetes_and_spares_what_a_hook_spares() {
    // The small task is spread to the large machine, which alone would hold the large one.
    let site = table("a,1,2,8Gi,r b,1,4,8Gi,r", "a,ann,0,100,1,1,0 b,ann,0,100,4,1,0");
    assert_eq!(starts(&site, "--policy kube-default", Hooks::default()), [0.0, 100.0]);
    assert_eq!(starts(&site, "--policy kube-default+optimizer", Hooks::default()), [0.0, 0.0]);
    let site = Site::new("part:60:google-2011-4h");
    let options =
        "--policy best-fit+optimizer --start empty --offered-load 1.05 --until 50m --warm-up 0s";
    let spares_odd = Hooks::default().victims(|view, _, tasks| {
        each(view, tasks, |view, it| if view.past(it).key.1 % 2 == 1 { f64::INFINITY } else { 0.0 })
    });
    let (_, tasks) = with_hooks(&site, options, spares_odd).unwrap();
    let preemptions = |rest| {
        tasks.iter().filter(|it| it.task_index % 2 == rest).map(|it| it.preemptions).sum::<u32>()
    };
    assert!(preemptions(0) > 0 && preemptions(1) == 0, "{} {}", preemptions(0), preemptions(1));
}
