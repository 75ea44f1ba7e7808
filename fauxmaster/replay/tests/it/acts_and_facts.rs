//! Google's trace of 2011, against facts that were computed from the same tables by other means.

use std::collections::BTreeMap;

use replay::Progress;
use serde_json::Value;
use traces::ReadOptions;
use traces::events::{Event, TaskEvent, TaskEventKind, TaskKey};
use traces::history::{ActEnd, Arrival, History, HistoryOptions, Outside, TaskNumber, What};
use traces::recorded::Recorded;

const STRICT: ReadOptions = ReadOptions { lenient: false };

/// Checks that `ours` has all values of `theirs`. Fractions may differ in the last decimal.
fn compare(at: &str, ours: &Value, theirs: &Value) {
    match (ours, theirs) {
        (Value::Object(ours), Value::Object(theirs)) => {
            for (key, value) in theirs {
                let own = ours.get(key).unwrap_or_else(|| panic!("{at}: {key} is missing"));
                compare(&format!("{at}.{key}"), own, value);
            }
        }
        (Value::Number(own), Value::Number(other)) if own.is_f64() || other.is_f64() => {
            let (own, other) = (own.as_f64().unwrap(), other.as_f64().unwrap());
            assert!((own - other).abs() < 1.5e-6, "{at}: {own} and not {other}");
        }
        _ => assert_eq!(ours, theirs, "{at}"),
    }
}

#[test]
fn the_recorded_cell_has_the_known_numbers_at_each_hour() {
    let Some(folder) = test_support::outside_trace("google-2011") else { return };
    let Some(facts) = test_support::shared("reference/replay-facts-google-2011.json") else {
        return;
    };
    let facts: Value = serde_json::from_slice(&std::fs::read(facts).unwrap()).unwrap();
    let mut recorded = Recorded::default();
    traces::follow(&format!("google-2011:{}", folder.display()), STRICT, u64::MAX, &mut |event| {
        recorded.apply(event);
    })
    .unwrap();
    let ours = serde_json::to_value(recorded.finish()).unwrap();
    let (ours, theirs) = (ours.as_array().unwrap(), facts["samples"].as_array().unwrap());
    assert_eq!((ours.len(), theirs.len()), (16, 16));
    for (ours, theirs) in ours.iter().zip(theirs) {
        compare(theirs["at"].as_str().unwrap(), ours, theirs);
    }
}

/// A task on its recorded machines.
struct Driven<'a> {
    history: &'a History,
    /// The first versions of its lives that are still to come, the next one last.
    lives: Vec<TaskNumber>,
    life: TaskNumber,
    progress: Progress,
    runs_since: Option<u64>,
    /// When the last act ended, and after what time the task is to come back.
    ended: Option<(u64, Option<u64>)>,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Counts {
    ends: u32,
    returns: u32,
    kills_with_machines: u32,
}

impl Driven<'_> {
    fn arrives(&self, task: TaskNumber, time_us: u64) -> bool {
        let arrival = Outside { time_us, what: What::Submit(task) };
        self.history.outside.binary_search(&arrival).is_ok()
    }

    fn apply(&mut self, event: &TaskEvent, counts: &mut Counts) {
        let History { begin_us, lives, acts, .. } = self.history;
        let now = event.time;
        match event.kind {
            TaskEventKind::Submit => match self.ended.take() {
                Some((at, Some(gap))) => {
                    assert_eq!(now, at + gap, "{event:?}");
                    counts.returns += 1;
                }
                // Somebody killed it, and it begins another life.
                Some((_, None))
                    if self.lives.last().is_some_and(|&life| self.arrives(life, now)) =>
                {
                    self.life = self.lives.pop().expect("there is one");
                    self.progress = Progress::new();
                }
                // A task that was killed because its machine had left, and comes back, was evicted.
                Some((_, None)) => counts.kills_with_machines += 1,
                None => {}
            },
            TaskEventKind::Schedule => self.runs_since = Some(now.max(*begin_us)),
            TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning => {}
            TaskEventKind::Evict
            | TaskEventKind::Fail
            | TaskEventKind::Finish
            | TaskEventKind::Kill
            | TaskEventKind::Lost => {
                let Some(since) = self.runs_since.take() else {
                    if event.kind == TaskEventKind::Kill {
                        self.ended = Some((now, None));
                    }
                    return;
                };
                let left_us = self.progress.left_us(&lives[self.life as usize], acts);
                self.progress.run(now - since);
                let is_end = left_us == Some(now - since);
                if event.kind == TaskEventKind::Evict {
                    return;
                }
                if event.kind == TaskEventKind::Kill && !is_end {
                    self.ended = Some((now, None));
                    return;
                }
                assert!(is_end, "{event:?} should have come {left_us:?} after {since}");
                let act = self.progress.end_act(&lives[self.life as usize], acts);
                let kind = match act.end {
                    ActEnd::Finish => TaskEventKind::Finish,
                    ActEnd::Fail => TaskEventKind::Fail,
                    ActEnd::Restart => TaskEventKind::Kill,
                    ActEnd::Lost => TaskEventKind::Lost,
                };
                assert_eq!(kind, event.kind, "{event:?}");
                self.ended = Some((now, act.back_after_us));
                counts.ends += 1;
            }
        }
    }
}

#[test]
fn tasks_on_their_recorded_machines_end_and_return_at_the_recorded_microsecond() {
    let Some(folder) = test_support::outside_trace("google-2011") else { return };
    let trace = format!("google-2011:{}", folder.display());
    let history = traces::history(&trace, STRICT, HistoryOptions::default()).unwrap();
    let mut tasks: BTreeMap<TaskKey, Driven<'_>> = BTreeMap::new();
    for (number, life) in history.lives.iter().enumerate().rev() {
        let number = TaskNumber::try_from(number).unwrap();
        if life.arrival == Arrival::ByUpdate {
            continue;
        }
        let driven = tasks.entry(life.key).or_insert_with(|| Driven {
            history: &history,
            lives: Vec::new(),
            life: number,
            progress: Progress::new(),
            runs_since: None,
            ended: None,
        });
        driven.lives.push(number);
    }
    for driven in tasks.values_mut() {
        driven.life = driven.lives.pop().expect("each has a life");
        driven.progress = Progress::new();
    }
    let mut counts = Counts::default();
    traces::follow(&trace, STRICT, u64::MAX, &mut |event| {
        if let Event::Task(event) = event {
            tasks.get_mut(&event.task).expect("each has a life").apply(event, &mut counts);
        }
    })
    .unwrap();
    // Computed from the same tables by other means. Those counts take each restart for one, and this
    // program takes 355 of them for evictions, because their machines had just left.
    let Counts { ends, returns, kills_with_machines } = counts;
    assert_eq!(kills_with_machines, 355);
    assert_eq!((ends + kills_with_machines, returns + kills_with_machines), (295_342, 66_057));
    let parent_count = history.families.len();
    let child_jobs: std::collections::BTreeSet<u64> = history
        .families
        .iter()
        .flat_map(|family| &family.kills)
        .map(|&(_, task)| history.lives[task as usize].key.job)
        .collect();
    // Two more jobs end with their parents, but their tasks had ended before.
    assert_eq!((parent_count, child_jobs.len()), (1_341, 2_913 - 2));
}
