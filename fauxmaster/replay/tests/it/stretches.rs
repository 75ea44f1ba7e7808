//! Replays that pause and go on, and synthetic work, on random recordings.

use proptest::prelude::*;
use replay::synthetic::{Spec, Synthetic};
use replay::{
    Options, Paused, Report, Scenario, Stretches, Watch, Whole, describe, replay,
    replay_in_stretches,
};
use scheduler::{Accounting, Policy};
use traces::ReadOptions;
use traces::history::{History, HistoryOptions};

use crate::conservation::{drawn, read, seeded};

const SECOND: u64 = 1_000_000;

/// Keeps every pause as text.
#[derive(Default)]
struct Pauses(Vec<String>);

impl Watch for Pauses {
    fn paused(&mut self, paused: &Paused) {
        self.0.push(serde_json::to_string(paused).unwrap());
    }
}

fn options(policy: &str) -> Options {
    Options {
        sample_every_us: 300 * SECOND,
        warm_up_us: 60 * SECOND,
        ..Options::new(Policy::by_name(policy).unwrap(), Accounting::Limits)
    }
}

/// Replays work, and checks that it goes on in the same way from each pause. `at` puts fresh work at a
/// pause.
fn goes_on<S: Stretches>(mut at: impl FnMut(Option<&Paused>) -> S, options: &Options) -> Report {
    let mut pauses = Pauses::default();
    let report =
        replay_in_stretches(&mut at(None), options, &Scenario::default(), &mut pauses, None)
            .unwrap();
    let last = pauses.0.len().saturating_sub(1);
    for text in [pauses.0.first(), pauses.0.get(last)].into_iter().flatten() {
        let paused: Paused = serde_json::from_str(text).unwrap();
        let mut work = at(Some(&paused));
        let again =
            replay_in_stretches(&mut work, options, &Scenario::default(), &mut (), Some(paused))
                .unwrap();
        assert_eq!(again, report);
    }
    report
}

proptest! {
    #![proptest_config(seeded(100))]

    #[test]
    fn a_replay_goes_on_from_its_pauses(
        drawn in drawn(),
        policy in prop::sample::select(vec!["borg-hybrid", "best-fit", "kube-default"]),
        pause_every_us in prop::sample::select(vec![SECOND / 2, 70 * SECOND, 200 * SECOND]),
    ) {
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        drawn.relate(folder.path());
        let history = read(folder.path());
        let whole = |_: Option<&Paused>| Whole { history: &history, pause_every_us: Some(pause_every_us) };
        let report = goes_on(whole, &options(policy));
        prop_assert_eq!(report.end_s, history.end_us as f64 / 1e6);
    }

    #[test]
    fn pauses_change_nothing_but_the_scheduler(mut drawn in drawn()) {
        drawn.machines.iter_mut().for_each(|(_, outage)| *outage = None);
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        drawn.relate(folder.path());
        let history = read(folder.path());
        let options = Options { is_unlimited: true, ..options("best-fit") };
        let paused = goes_on(
            |_| Whole { history: &history, pause_every_us: Some(33 * SECOND) },
            &options,
        );
        let whole = replay(&history, &options, &mut ()).unwrap();
        prop_assert_eq!((paused.tasks, paused.bands), (whole.tasks, whole.bands));
    }
}

proptest! {
    #![proptest_config(seeded(12))]

    #[test]
    fn synthetic_work_loses_no_task_and_goes_on(
        drawn in drawn(),
        policy in prop::sample::select(vec!["borg-hybrid", "kube-default"]),
        spec in prop::sample::select(vec!["1.2", "0.7,seed=5,load=1.5"]),
    ) {
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        drawn.relate(folder.path());
        let history = read(folder.path());
        prop_assume!(history.end_us > history.begin_us);
        let spec: Spec = spec.parse().unwrap();
        let work = |paused: Option<&Paused>| {
            let mut work = Synthetic::new(history.clone(), &spec);
            paused.into_iter().for_each(|paused| work.go_to(paused));
            work
        };
        let options = Options { sample_every_us: 7200 * SECOND, ..options(policy) };
        let report = goes_on(work, &options);
        prop_assert_eq!(report.end_s, (history.begin_us + spec.duration_us) as f64 / 1e6);
    }
}

#[test]
fn a_synthetic_day_is_like_its_recording() {
    let any = || Policy::by_name("best-fit").unwrap();
    let read = ReadOptions::default();
    let recording: History =
        traces::history("google-2011-4h", read, HistoryOptions::default()).unwrap();
    let spec: Spec = "synthetic:1".parse().unwrap();
    let mut synthetic = Synthetic::new(recording.clone(), &spec);
    let ours = describe::describe(&mut synthetic, any()).unwrap().unwrap();
    let mut whole = Whole { history: &recording, pause_every_us: None };
    let theirs = describe::describe(&mut whole, any()).unwrap().unwrap();
    assert_eq!(ours.running_at_beginning, theirs.running_at_beginning);
    for (ours, theirs) in ours.bands.iter().zip(&theirs.bands) {
        let near = |what: &str, ours: f64, theirs: f64, factor: f64| {
            let is_near = ours <= theirs * factor && theirs <= ours * factor;
            assert!(is_near, "{what}: {ours} is not near {theirs}");
        };
        assert_eq!(ours.band, theirs.band);
        near("jobs", ours.jobs_per_hour, theirs.jobs_per_hour, 1.2);
        near("tasks", ours.new_tasks_per_hour, theirs.new_tasks_per_hour, 1.6);
        if let (Some(ours), Some(theirs)) = (ours.one_task_share, theirs.one_task_share) {
            near("jobs of one task", ours, theirs, 1.1);
        }
    }
}
