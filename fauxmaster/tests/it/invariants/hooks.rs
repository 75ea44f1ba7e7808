//! Hooks that give arbitrary answers, many of which the engine has to refuse.

use std::time::Duration;

use cell::TaskId;
use rand::RngExt;
use scheduler::mix;
use scheduler::own::{Hooks, View};

use super::Random;
use super::workload::Workload;

pub(super) const NAMES: [&str; 11] = [
    "provision",
    "resize",
    "timer",
    "at_events",
    "admit",
    "order",
    "schedule",
    "score",
    "victims",
    "reserve",
    "on_events",
];

const PERIOD: Duration = Duration::from_secs(240);
const COST: Duration = Duration::from_secs(20);

/// Returns the hooks that a case tries.
pub(super) fn draw(random: &mut Random, workload: &Workload) -> Vec<&'static str> {
    let has_hooks = random.random_bool(0.4);
    let chance = |name: &str| match name {
        "provision" => f64::from(workload.is_for_rent),
        "resize" => f64::from(workload.is_elastic),
        _ if !has_hooks => 0.0,
        "timer" => 0.6,
        _ => 0.25,
    };
    NAMES.into_iter().filter(|name| random.random_bool(chance(name))).collect()
}

/// Random numbers that depend only on the seed, the time and the subject, so that a pause of the replay changes none.
#[derive(Clone, Copy)]
struct Dice(u64);

impl Dice {
    fn roll(self, view: &View<'_>, subject: usize, sides: usize) -> usize {
        let hash = mix(mix(self.0 ^ view.now().to_bits()) ^ subject as u64);
        usize::try_from(hash % sides as u64).unwrap()
    }

    fn roll_for(self, view: &View<'_>, task: TaskId, sides: usize) -> usize {
        self.roll(view, task.job.index() * 1000 + task.position as usize, sides)
    }

    fn keys(self, view: &View<'_>, tasks: &[TaskId]) -> Vec<f64> {
        tasks.iter().map(|&task| self.roll_for(view, task, 5) as f64).collect()
    }

    /// Moves some of the running tasks to any machine, and evicts a few.
    fn moves(self, view: &View<'_>, machine_count: usize) -> Vec<(TaskId, Option<usize>)> {
        let proposal = |task| {
            let row = self.roll_for(view, task, 6 * machine_count + 10);
            (row <= machine_count).then_some((task, (row < machine_count).then_some(row)))
        };
        view.running().into_iter().filter_map(proposal).collect()
    }

    fn sizes(self, view: &View<'_>) -> Vec<(TaskId, u32)> {
        let proposal = |task| {
            let [minimum, _, maximum] = view.task_counts(task);
            let size = (minimum..=maximum).nth(self.roll_for(view, task, 6))?;
            (minimum < maximum).then_some((task, size))
        };
        view.running().into_iter().filter(|task| task.position == 0).filter_map(proposal).collect()
    }

    /// Asks for most machines, and returns a few in the first hours.
    fn rentals(self, view: &View<'_>, machine_count: usize) -> Vec<(usize, bool)> {
        let rows = (0..machine_count).filter(|&row| view.terms(row).is_for_rent);
        rows.map(|row| (row, view.now() > 20_000.0 || self.roll(view, row, 15) > 0)).collect()
    }
}

pub(super) fn make(names: &[&str], seed: u64) -> Hooks {
    let dice = Dice(seed);
    names.iter().fold(Hooks::default(), |hooks, name| match *name {
        "provision" => {
            hooks.provision(PERIOD, move |view| dice.rentals(view, view.snapshot.machine_count()))
        }
        "resize" => hooks.resize(PERIOD, COST, move |view| dice.sizes(view)),
        "timer" => {
            hooks.timer(PERIOD, COST, move |view| dice.moves(view, view.snapshot.machine_count()))
        }
        "at_events" => hooks.at_events(),
        "admit" => hooks.admit(|view, tasks| {
            tasks.iter().map(|&task| view.past(task).submitted + 50.0).collect()
        }),
        "order" => hooks.order(move |view, tasks| dice.keys(view, tasks)),
        "schedule" => hooks.schedule(|round, jobs| {
            for &job in jobs.iter().rev() {
                round.start(job);
            }
        }),
        "score" => hooks.score(|_, _, rows| rows.iter().map(|&row| row as f64).collect()),
        "victims" => hooks.victims(move |view, _, tasks| dice.keys(view, tasks)),
        "reserve" => hooks.reserve(move |view, tasks| {
            let reservation = |&task: &TaskId| {
                let share = (1 + dice.roll_for(view, task, 4)) as f64 / 4.0;
                view.limit(task).map(|limit| limit * share)
            };
            tasks.iter().map(reservation).collect()
        }),
        "on_events" => hooks.on_events(|_, events| assert!(!events.is_empty())),
        other => panic!("there is no hook {other}"),
    })
}
