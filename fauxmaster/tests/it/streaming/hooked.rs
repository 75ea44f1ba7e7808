//! Policies that note all that their hooks see, and whose answers depend on the number of earlier calls.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cell::TaskId;
use scheduler::Policy;
use scheduler::own::{Hooks, View};

use super::drawn::Dice;

/// A line for each call of a hook so far.
#[derive(Clone, Default)]
pub(super) struct Memory(Arc<Mutex<Vec<String>>>);

impl Memory {
    pub(super) fn calls(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }

    /// Notes a call about some tasks, and returns dice that depend on all calls.
    fn note(&self, hook: &str, view: &View<'_>, tasks: &[TaskId]) -> Dice {
        let describe = |&task: &TaskId| {
            let usage: Vec<_> = view.usage(task).collect();
            let peaks: Vec<_> = view.hourly_peaks(task).take(6).collect();
            let (name, past) = (view.snapshot.cell().task_name(task), view.past(task));
            format!("{name} {past:?} {:?} {usage:?} {peaks:?}", view.charged(task))
        };
        let tasks: Vec<String> = tasks.iter().map(describe).collect();
        let seen = format!("{hook} at {}: {tasks:?} {:?}", view.now(), view.finished().last());
        let (mut calls, mut hasher) = (self.0.lock().unwrap(), DefaultHasher::new());
        (&seen, calls.len()).hash(&mut hasher);
        calls.push(seen);
        Dice(hasher.finish())
    }

    fn numbers(&self, hook: &str, view: &View<'_>, tasks: &[TaskId], count: usize) -> Vec<f64> {
        let mut dice = self.note(hook, view, tasks);
        (0..count).map(|_| dice.below(100) as f64).collect()
    }
}

/// Draws some hooks.
pub(super) fn policy(seed: u64, shared: &Memory) -> Policy {
    let (mut dice, mut hooks) = (Dice(seed), Hooks::default());
    for kind in (0..8).filter(|_| dice.below(3) == 0) {
        let memory = shared.clone();
        hooks = match kind {
            0 => hooks.order(move |view, tasks| memory.numbers("order", view, tasks, tasks.len())),
            1 => hooks
                .score(move |view, task, rows| memory.numbers("score", view, &[task], rows.len())),
            2 => hooks
                .victims(move |view, _, tasks| memory.numbers("victims", view, tasks, tasks.len())),
            3 => hooks.admit(move |view, tasks| {
                let delays = tasks.iter().zip(memory.numbers("admit", view, tasks, tasks.len()));
                delays.map(|(&task, delay)| view.past(task).submitted + delay).collect()
            }),
            4 => hooks.timer(Duration::from_secs(1800), Duration::from_secs(10), move |view| {
                let running = view.running();
                let count = usize::from(memory.note("timer", view, &running).below(3) == 0);
                let is_movable = |task: &&TaskId| !view.job(**task).tied_to_machines;
                running.iter().filter(is_movable).take(count).map(|&task| (task, None)).collect()
            }),
            5 => hooks.on_events(move |view, events| {
                memory.note(
                    "on_events",
                    view,
                    &Vec::from_iter(events.iter().map(|event| event.task)),
                );
            }),
            6 => hooks.schedule(move |round, jobs| {
                let tasks = Vec::from_iter(jobs.iter().map(|&job| round.tasks(job)[0]));
                memory.note("schedule", &View::of(round.snapshot()), &tasks);
                jobs.iter().rev().for_each(|&job| _ = round.start(job));
            }),
            _ => hooks.oracle(0.5),
        };
    }
    let base = Policy::by_name("borg-hybrid").unwrap();
    base.with_hooks("hooked", hooks).unwrap().told_of_stretches()
}
