//! Hooks that keep a state and hear of events.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use proptest::prelude::*;
use replay::{Options, Scenario, Watch, Whole, replay_in_stretches};
use scheduler::own::{EventKind, Hooks};
use scheduler::{Accounting, Policy};
use traces::events::{Happened, TaskEventKind};
use traces::history::History;

use crate::conservation::{drawn, read, seeded};

/// Kind and machine of each event.
#[derive(Default)]
struct Events(Vec<(String, Option<usize>)>);

impl Watch for Events {
    fn happened(&mut self, Happened { kind, machine, .. }: Happened, _: &History) {
        if !matches!(kind, TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning) {
            self.0.push((format!("{kind:?}"), machine.map(cell::MachineId::index)));
        }
    }
}

proptest! {
    #![proptest_config(seeded(100))]

    #[test]
    fn each_replay_has_one_state_that_hears_every_event_once(
        drawn in drawn(),
        pause_every_us in prop::sample::select(vec![None, Some(70_000_000)]),
    ) {
        let folder = tempfile::tempdir().unwrap();
        drawn.write(folder.path());
        let history = read(folder.path());
        let heard = Arc::new(Mutex::new(Events::default()));
        let log = Arc::clone(&heard);
        // The state is the machine of each running task, as the events have it.
        let hooks = Hooks::with_state(BTreeMap::new)
            .on_events(move |running, cell, events| {
                for event in events {
                    log.lock().unwrap().0.push((format!("{:?}", event.kind), event.machine));
                    running.remove(&event.key);
                    if event.kind == EventKind::Schedule {
                        running.insert(event.key, event.machine);
                    }
                }
                let truth = cell.running().into_iter().map(|it| (cell.past(it).key, cell.machine(it)));
                assert_eq!(*running, truth.collect());
            })
            .score(|running, _, _, rows| {
                let count = |&row: &usize| running.values().filter(|&&it| it == Some(row)).count();
                rows.iter().map(|row| count(row) as f64).collect()
            });
        let policy = Policy::by_name("borg-hybrid").unwrap().with_hooks("mine", hooks.into()).unwrap();
        let options = Options::new(policy, Accounting::Limits);
        let [first, second] = [(); 2].map(|()| {
            let (mut work, mut seen) = (Whole { history: &history, pause_every_us }, Events::default());
            let report = replay_in_stretches(&mut work, &options, &Scenario::default(), &mut seen, None).unwrap();
            assert_eq!(std::mem::take(&mut heard.lock().unwrap().0), seen.0);
            (report, seen.0)
        });
        prop_assert_eq!(first, second);
    }
}
