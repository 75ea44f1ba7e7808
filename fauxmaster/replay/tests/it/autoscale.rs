//! Replays under the autoscaler: one machine with known use, and random recordings.

use std::ops::ControlFlow;

use cell::live::estimate::Estimator;
use proptest::prelude::*;
use proptest::sample::select;
use replay::synthetic::Synthetic;
use replay::{
    Autoscaled, Autoscaling, LimitsRule, Options, Point, Report, ScaleRule, Scenario, Watch, Whole,
    replay_autoscaled,
};
use scheduler::{Accounting, Policy};
use traces::ReadOptions;
use traces::history::{History, HistoryOptions};

use crate::conservation::{drawn, read, save, seeded};

const WINDOW: u64 = Autoscaling::EVERY_US;
const LIMITS: Autoscaling = Autoscaling { scale: None, limits: Some(LimitsRule::Autopilot) };
const SCALE: Autoscaling = Autoscaling { scale: Some(ScaleRule::Hpa), limits: None };

/// Returns a machine that eight production tasks fill, from window 2 to window 50. `used` gives their shares of
/// their limits in each window. `more` are further events of tasks, with their windows.
fn service(used: fn(u64) -> [f64; 2], more: &[(u64, String)]) -> History {
    let folder = tempfile::tempdir().unwrap();
    let mut tasks = vec![(50, "9,0,,0,ann,0,0,0.1,0.1".to_owned())];
    let mut usage = Vec::new();
    for index in 0..8 {
        tasks.extend([0, 1].map(|kind| (0, format!("7,{index},1,{kind},ann,0,9,0.125,0.125"))));
        for window in 2..50 {
            let ([cpu, memory], from) = (used(window).map(|share| share / 8.0), window * WINDOW);
            usage.push((
                from,
                format!("{from},{},7,{index},1,{cpu},{memory},,,,,,,,,,,,,", from + WINDOW),
            ));
        }
    }
    let row = |(window, row): &(u64, String)| (*window, format!("{},,{row},0,0", window * WINDOW));
    save(folder.path(), "machine_events", vec![(0, "0,1,0,p,1,1".to_owned())]);
    save(folder.path(), "task_events", tasks.iter().chain(more).map(row).collect());
    save(folder.path(), "task_usage", usage);
    let of = HistoryOptions { reads_usage: true, ..HistoryOptions::default() };
    traces::history(&format!("google-2011:{}", folder.path().display()), ReadOptions::default(), of)
        .unwrap()
}

fn options(policy: &str, rules: Autoscaling) -> Options {
    Options {
        autoscaling: Some(rules),
        ..Options::new(Policy::by_name(policy).unwrap(), Accounting::Limits)
    }
}

fn run(history: &History, options: &Options, watch: &mut dyn Watch) -> Report {
    let [mut first, mut second] = [Whole { history, pause_every_us: None }; 2];
    replay_autoscaled([&mut first, &mut second], options, &Scenario::default(), watch, false, None)
        .unwrap()
}

fn figures(history: &History, rules: Autoscaling) -> Autoscaled {
    run(history, &options("best-fit", rules), &mut ()).autoscaling.unwrap()
}

#[track_caller]
fn near(value: f64, expected: f64) {
    assert!((value - expected).abs() < 0.01, "{value} is not {expected}");
}

#[test]
fn limits_fall_to_use_and_a_margin() {
    let both = figures(&service(|_| [0.25; 2], &[]), LIMITS);
    near(both.as_submitted.slack.memory, 0.75);
    near(both.autoscaled.slack.memory, 0.15 / 1.15);
    near(both.machines_saved, 1.0 - 0.25 * 1.15);
    assert_eq!((both.autoscaled.task_shortages, both.autoscaled.load_above_limits), (0, 0.0));
}

#[test]
fn the_room_that_is_saved_goes_to_a_task_that_would_wait() {
    let batch = [0, 1].map(|kind| (26, format!("8,0,1,{kind},bob,0,4,0.5,0.5")));
    let history = service(|_| [0.25; 2], &batch);
    for policy in ["borg-hybrid", "kube-default"] {
        for rules in [LIMITS, SCALE] {
            let both = run(&history, &options(policy, rules), &mut ()).autoscaling.unwrap();
            near(both.as_submitted.task_hours_pending, 2.0);
            near(both.autoscaled.task_hours_pending, 0.0);
        }
    }
}

#[test]
fn a_jump_in_memory_kills_each_task_once() {
    let history = service(|window| [0.25, if window < 30 { 0.25 } else { 0.32 }], &[]);
    let report = run(&history, &options("best-fit", LIMITS), &mut ());
    let both = report.autoscaling.unwrap();
    assert_eq!((both.as_submitted.task_shortages, both.autoscaled.task_shortages), (0, 8));
    // Eight tasks run for three hours after the warm-up: one task-day.
    near(both.autoscaled.shortages_per_task_day, 8.0);
    assert_eq!((report.bands[0].failed, report.tasks.running), (8, 8));
}

#[test]
fn limits_do_not_rise_on_a_full_machine() {
    let both = figures(&service(|_| [0.95; 2], &[]), LIMITS);
    assert_eq!(both.autoscaled, both.as_submitted);
}

#[test]
fn the_count_follows_the_load_a_window_late() {
    let history = service(|window| [if (30..40).contains(&window) { 0.5 } else { 0.25 }, 0.5], &[]);
    // The load of 2 limits needs 3 tasks at 70 %, and that of 4 needs 6. Autopilot remembers the peak.
    for (rule, at_end) in [(ScaleRule::Hpa, 3), (ScaleRule::Autopilot, 6)] {
        let report = run(
            &history,
            &options("best-fit", Autoscaling { scale: Some(rule), limits: None }),
            &mut (),
        );
        assert_eq!(report.tasks.running, at_end);
        // Three tasks meet the load of 4 once, of 26 * 2 + 10 * 4 in all.
        near(report.autoscaling.unwrap().autoscaled.load_above_limits * 92.0, 1.0);
    }
}

#[test]
fn tasks_that_were_scaled_away_end_with_their_job() {
    let ends: Vec<_> =
        (0..8).map(|index| (30, format!("7,{index},1,4,ann,0,9,0.125,0.125"))).collect();
    let both = figures(&service(|_| [0.25; 2], &ends), SCALE);
    near(both.autoscaled.tasks_running / both.as_submitted.tasks_running, 3.0 / 8.0);
}

#[test]
fn without_rules_both_sides_are_the_same_even_if_ended_early() {
    struct Impatient;
    impl Watch for Impatient {
        fn sampled(&mut self, point: &Point) -> ControlFlow<()> {
            if point.time_us < 24 * WINDOW {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        }
    }
    let history = service(|window| [if window < 24 { 0.25 } else { 0.5 }; 2], &[]);
    let both = run(&history, &options("best-fit", Autoscaling::default()), &mut Impatient)
        .autoscaling
        .unwrap();
    assert_eq!(both.autoscaled, both.as_submitted);
    near(both.autoscaled.slack.cpu, 0.75);
}

proptest! {
    #![proptest_config(seeded(16))]

    #[test]
    fn no_task_is_lost_from_stretch_to_stretch(
        drawn in drawn(),
        policy in select(vec!["borg-hybrid", "kube-default"]),
        scale in select(vec![ScaleRule::Hpa, ScaleRule::Autopilot]),
        limits in select(vec![LimitsRule::Autopilot, LimitsRule::Vpa]),
        reclaims in any::<bool>(),
    ) {
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        drawn.relate(folder.path());
        let history = read(folder.path());
        prop_assume!(history.end_us > history.begin_us);
        let options = Options {
            accounting: Accounting::Recorded,
            reclaim: reclaims.then_some(Estimator { hold_ms: 60_000, margin_permille: 150 }),
            ..options(policy, Autoscaling { scale: Some(scale), limits: Some(limits) })
        };
        let work = || Synthetic::new(history.clone(), &"0.3".parse().unwrap());
        let scenario = Scenario::default();
        let report = replay_autoscaled([&mut work(), &mut work()], &options, &scenario, &mut (), false, None);
        prop_assert!(report.is_ok());
    }
}
