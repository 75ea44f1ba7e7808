//! A pause changes nothing, under any policy and any discipline.

use std::num::NonZeroU64;
use std::time::Duration;

use cell::live::estimate::Estimator;
use proptest::prelude::*;
use proptest::sample::select;
use replay::{
    AfterEviction, Autoscaling, DecisionTime, LimitsRule, Options, Paused, Report, ScaleRule,
    Scenario, Schedulers, Start, Watch, Whole,
};
use scheduler::own::Hooks;
use scheduler::queue::DISCIPLINES;
use scheduler::{Accounting, Examine, Ordering, Policy, Speed};
use traces::events::Happened;
use traces::history::History;

use crate::conservation::{drawn_of, noise, read, seeded};

const SECOND: u64 = 1_000_000;

/// All events, and each pause as text with the number of events before it.
#[derive(Default)]
struct Log {
    events: Vec<String>,
    pauses: Vec<(usize, String)>,
}

impl Watch for Log {
    fn happened(&mut self, event: Happened, _: &History) {
        self.events.push(format!("{event:?}"));
    }

    fn paused(&mut self, paused: &Paused) {
        self.pauses.push((self.events.len(), serde_json::to_string(paused).unwrap()));
    }
}

/// Replays without pauses, with pauses, and from the text of one of these.
fn check(history: &History, (options, scenario): &(Options, Scenario), every_us: u64) {
    let run = |pause_every_us, paused| -> (Report, Log) {
        let ([mut work, mut copy], mut log) =
            ([Whole { history, pause_every_us }; 2], Log::default());
        let report = match options.autoscaling {
            None => replay::replay_in_stretches(&mut work, options, scenario, &mut log, paused),
            Some(_) => replay::replay_autoscaled(
                [&mut work, &mut copy],
                options,
                scenario,
                &mut log,
                true,
                paused,
            ),
        };
        (report.unwrap(), log)
    };
    let same = |ours: &[String], theirs: &[String]| {
        ours.iter().zip(theirs).for_each(|(ours, theirs)| assert_eq!(ours, theirs));
        assert_eq!(ours.len(), theirs.len());
    };
    let ((whole, all), (paused, log)) = (run(None, None), run(Some(every_us), None));
    same(&log.events, &all.events);
    assert_eq!(paused, whole);
    if let Some((event_count, text)) = log.pauses.get(log.pauses.len() / 3) {
        let (resumed, rest) = run(None, Some(serde_json::from_str(text).unwrap()));
        same(&rest.events, &all.events[*event_count..]);
        assert_eq!(resumed, whole);
    }
}

/// Returns a policy of each family, with or without hooks.
fn policy(name: &str, has_hooks: bool) -> Policy {
    let mut base = Policy::by_name(name.trim_end_matches(", sampled")).unwrap();
    if name.ends_with("sampled") {
        base.examine = Examine::Relaxed { enough: 2 };
    }
    let hooks = Hooks::default()
        .admit(|cell, tasks| {
            noise(cell, tasks).iter().map(|it| cell.now() + 4.0 * it - 16.0).collect()
        })
        .victims(|cell, _, tasks| tasks.iter().map(|&it| cell.age(it)).collect())
        .timer(Duration::from_secs(41), Duration::from_secs(1), |cell| {
            cell.running().into_iter().zip([Some(0), None]).collect()
        });
    if has_hooks { base.with_hooks("hooks", hooks).unwrap() } else { base }
}

fn setting() -> impl Strategy<Value = (Options, Scenario)> {
    let policies = select(vec![
        "borg-hybrid",
        "borg-hybrid, sampled",
        "nomad-binpack",
        "random-fit",
        "fgd",
        "shape-fit",
        "shape-fit-2",
        "load-aware",
        "least-loss",
        "kube-default",
        "kube-1.20",
    ]);
    let disciplines = DISCIPLINES.iter().map(|it| it.name);
    let queues = select(
        disciplines
            .chain(["", "turns", "omega", "fifo for all", "largest-first"].repeat(4))
            .collect::<Vec<_>>(),
    );
    let rules = (
        prop::option::of(select(vec![ScaleRule::Hpa, ScaleRule::Autopilot])),
        prop::option::of(select(vec![LimitsRule::Autopilot, LimitsRule::Vpa])),
    );
    let flags = prop::array::uniform5(any::<bool>());
    let extras = prop::array::uniform4(prop::bool::weighted(0.25));
    (policies, queues, rules, flags, extras).prop_map(
        |(name, queue, (scale, limits), flags, extras)| {
            let (
                [reclaims, is_empty, drains, is_slow, is_rare],
                [has_hooks, searches, scales, migrates],
            ) = (flags, extras);
            let accounting = if reclaims { Accounting::Recorded } else { Accounting::Limits };
            let mut options = Options {
                reclaim: reclaims.then_some(Estimator { hold_ms: 60_000, margin_permille: 50 }),
                search_steps: searches.then_some(50),
                autoscaling: scales.then_some(Autoscaling { scale, limits }),
                pass_every_us: if is_rare { 20 * SECOND } else { 0 },
                sample_every_us: 300 * SECOND,
                warm_up_us: 0,
                ..Options::new(policy(name, has_hooks), accounting)
            };
            let start = if is_empty { Start::Empty } else { Start::Recorded };
            let mut scenario = Scenario { start, drains, ..Scenario::default() };
            scenario.migration = (migrates && queue != "omega").then(Default::default);
            scenario.migration.iter_mut().for_each(|it| it.cost_us = 3 * SECOND);
            if is_slow || queue == "omega" {
                scenario.decision_time = DecisionTime { job_us: 9 * SECOND, task_us: SECOND };
            }
            scenario.queueing.settings.thresholds_ms = vec![100_000];
            match queue {
                "" => {}
                "fifo for all" => options.policy = options.policy.in_order(Ordering::Submission),
                "largest-first" => options.policy = options.policy.in_order(Ordering::LargestFirst),
                "turns" => scenario.queueing.takes_turns = true,
                "omega" => scenario.schedulers = Some(Schedulers::default()),
                _ => scenario.queueing.settings.discipline = Some(queue.to_owned()),
            }
            (options, scenario)
        },
    )
}

#[test]
fn a_pause_changes_no_decision_that_depends_on_past_usage() {
    let until = traces::history::HistoryOptions::default();
    let mut history =
        traces::history("generated:daily,scale=0.1", traces::ReadOptions::default(), until)
            .unwrap();
    replay::redeploy::redeploy(&mut history, 86_400 * SECOND, 1).unwrap();
    let ratio = scheduler::UsageRatio { cpu_permille: 200, ram_permille: 500 };
    for name in ["shape-fit-2", "load-aware", "least-loss"] {
        let options = Options::new(Policy::by_name(name).unwrap(), Accounting::RightSized(ratio));
        check(&history, &(options, Scenario::default()), 50_000 * SECOND);
    }
}

proptest! {
    #![proptest_config(seeded(600))]

    #[test]
    fn a_pause_changes_no_decision_and_no_metric(
        drawn in drawn_of(60),
        mut setting in setting(),
        rules in prop::option::of((any::<bool>(), select(vec![0, 25]), select(vec![0, 8]))),
        has_gangs in prop::bool::weighted(0.2),
        every_us in 7 * SECOND..150 * SECOND,
    ) {
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        drawn.relate(folder.path());
        let mut history = read(folder.path());
        history.gangs = has_gangs;
        let (has_master_rules, grace_s, start_s) = rules.unwrap_or_default();
        setting.1.has_master_rules = has_master_rules;
        setting.1.has_rules_6 = has_master_rules && every_us.is_multiple_of(2);
        (setting.1.grace_us, setting.1.start_delay_us) = (grace_s * SECOND, start_s * SECOND);
        check(&history, &setting, every_us);
    }
}

proptest! {
    #![proptest_config(seeded(200))]

    #[test]
    fn neither_a_pause_nor_a_speed_up_changes_what_least_loss_decides(
        drawn in drawn_of(60),
        setting in setting(),
        checkpoint_s in select(vec![0, 0, 37]),
        start_s in select(vec![0, 0, 8]),
        has_gangs in prop::bool::weighted(0.2),
        every_us in 7 * SECOND..150 * SECOND,
        search_steps in prop::option::of(1..50_u64),
    ) {
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        let mut history = read(folder.path());
        history.gangs = has_gangs;
        let (mut options, mut scenario) = setting;
        options.policy = Policy::by_name("least-loss").unwrap();
        options.search_steps = search_steps;
        options.after_eviction = AfterEviction::Restart;
        options.autoscaling = None;
        scenario.checkpoint_every_us = NonZeroU64::new(checkpoint_s * SECOND);
        scenario.start_delay_us = start_s * SECOND;

        let events_under = |speed| {
            let mut log = Log::default();
            let mut whole = Whole { history: &history, pause_every_us: None };
            replay::replay_in_stretches(&mut whole, &Options { speed, ..options.clone() }, &scenario, &mut log, None).unwrap();
            log.events
        };
        let plain = Speed { equivalence: false, cache: false, index: false };
        prop_assert_eq!(events_under(plain), events_under(Speed::default()));
        check(&history, &(options, scenario), every_us);
    }
}
