//! A seeded search for ways around quota, the queue and gangs: several users do what they like with random jobs, and the
//! [invariants](invariants) are checked after every step.
//!
//! `SEARCH_SEEDS=1000..2000` searches further. A failure prints its seed's steps.

mod draw;
mod invariants;
mod room;

use std::collections::BTreeSet;

use cell::borglet::TaskKey;
use cell::live::script::ScriptRun;
use cell::live::{
    Amounts, ExtendedOp, KnownSpecs, Op, Quota, RULES_NEWEST, ReleaseStep, Settings, State,
};
use cell::queue::QueueSettings;
use cell::{Band, JobKind};
use scheduler::queue::DISCIPLINES;
use serde_json::json;

use self::draw::Draw;
use self::invariants::{Breach, Invariants};
use crate::local::Local;

const STEP_COUNT: usize = 40;
const TICK_MS: u64 = 500;

/// Seeds that reach rare states: a reservation whose room an alloc took (680), the port of an old version (742), unpaid
/// tasks that step in one after the other (935, 1966), and tasks of a job that avoid different machines (the others).
const RARE_SEEDS: [u64; 8] = [680, 742, 935, 1966, 1592, 1854, 3980, 4154];

/// One seed's cell, with what was done to it.
struct Episode {
    local: Local,
    draw: Draw,
    invariants: Invariants,
    known: KnownSpecs,
    steps: Vec<String>,
    term: u64,
}

impl Episode {
    /// Makes a cell in which ann and bob have quota, and eve has none. The seeds take the disciplines in turn.
    fn new(seed: u64, rules: u32) -> Self {
        let local = Local::new(0, Settings { reservation_hold_ms: 60_000, ..Settings::default() });
        let (invariants, known, steps) = Default::default();
        let mut own = Self { local, draw: Draw::new(seed), invariants, known, steps, term: 1 };
        own.local.own(Op::Adopt { rules });
        for (gpu_count, rack) in [(0, "a"), (2, "a"), (0, "b")] {
            own.local.add_machine(gpu_count, rack);
        }
        for user in ["ann", "bob"] {
            [Band::Batch, Band::Mid, Band::Production]
                .into_iter()
                .for_each(|band| own.grant(user, band));
        }
        let mut queue = QueueSettings::default();
        let at = usize::try_from(seed).unwrap() % (DISCIPLINES.len() + 1);
        queue.discipline = DISCIPLINES.get(at).map(|it| it.name.to_owned());
        own.ask(Op::ConfigureQueue(queue));
        if own.draw.one_in(2) {
            own.set_limits();
        }
        own
    }

    fn ask(&mut self, op: Op) {
        let text = op.extended().map_or_else(|| json!(op), |it| json!(it));
        if self.local.ask(op).is_ok() {
            self.steps.push(format!("{} {text}", self.local.now().0));
        }
        self.invariants.check(&self.local);
    }

    fn grant(&mut self, user: &str, band: Band) {
        let cpu_milli = self.draw.of(&[2000, 4000, 6000]);
        let amounts = Amounts { cpu_milli, ram_bytes: 4096, disk_bytes: 1000, gpu_milli: 1000 };
        self.ask(Op::SetQuota(Quota { user: user.to_owned(), band, amounts, until: None }));
    }

    fn set_limits(&mut self) {
        let settings = json!({
            "time_limit_default_seconds": self.draw.of(&[0, 0, 300]),
            "preemption_within_band": self.draw.one_in(2),
            "services_queue": self.draw.one_in(2),
        });
        self.ask(ExtendedOp::Set(serde_json::from_value(settings).unwrap()).into());
    }

    /// Returns what a user does next.
    fn wish(&mut self, number: usize) -> Op {
        let (state, draw) = (self.local.state(), &mut self.draw);
        let is_likely =
            |job: &&cell::live::JobRecord| job.ended.is_none() || job.uid.is_multiple_of(3);
        let jobs: Vec<_> = state.jobs().map(|it| it.1).filter(is_likely).collect();
        let living_count = jobs.iter().filter(|it| it.ended.is_none()).count();
        if draw.below(10) >= living_count {
            let (user, is_alloc_set) =
                (draw.of(&["ann", "ann", "bob", "bob", "eve"]), draw.one_in(11));
            let kind = if is_alloc_set { JobKind::AllocSet } else { JobKind::Job };
            return Op::Submit {
                spec: Box::new(draw.job(state, &format!("j{number}"), user, kind)),
                is_alloc_set,
            };
        }
        let record = draw.of(&jobs);
        let (job, indexes) =
            (record.name().to_owned(), draw.rarely(3, &[0, 1, 2]).map(|it| BTreeSet::from([it])));
        if record.spec.run.extended().script.is_some()
            && let Some(place) = record.tasks.first().and_then(|task| task.phase.place())
            && draw.below(2) == 0
        {
            let task = TaskKey { job: record.uid, index: 0 };
            return ExtendedOp::Requeue(ScriptRun { task, incarnation: place.incarnation }).into();
        }
        match draw.below(14) {
            0..5 => Op::Update { spec: Box::new(draw.update(state, &record.spec, record.kind)) },
            5..8 => Op::Scale { job, count: draw.of(&[0, 1, 2, 3, 5]), why: String::new() },
            8..11 => Op::Kill { job, indexes },
            11 => Op::Restart { job, indexes, leaves_data: draw.one_in(3) },
            12 => Op::Undo { job },
            _ => Op::Release { job, step: ReleaseStep::Promote },
        }
    }

    /// Lets an operator or a fault change the cell.
    fn disturb(&mut self) {
        let at = self.draw.below(self.local.machines.all.len());
        let machine = format!("m{at}");
        match self.draw.below(7) {
            0 => self.ask(Op::Drain { machine }),
            1 => self.ask(Op::Repair { machine }),
            2 => self.local.machines.cut_off[at] ^= true,
            3 => self.local.add_machine(0, "b"),
            4 => {
                let (user, band) =
                    (self.draw.of(&["ann", "bob"]), self.draw.of(&[Band::Batch, Band::Production]));
                self.grant(user, band);
            }
            5 => self.set_limits(),
            _ => {
                self.term += 1;
                self.local.another_leads(self.term, 0);
            }
        }
        let machines = &self.local.machines.cut_off;
        self.steps.push(format!(
            "{} term {}, machines cut off: {machines:?}",
            self.local.now().0,
            self.term
        ));
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds * 1000 / TICK_MS {
            self.local.tick(TICK_MS);
            self.invariants.check(&self.local);
        }
        let faults = self.local.state().faults_since(&mut self.known);
        assert_eq!(faults, [], "{}", self.steps.join("\n"));
    }

    /// Cuts a machine off until its tasks are given up. Returns the number of tasks that then come back with it.
    fn lose_and_find_a_machine(&mut self) -> usize {
        let machine = cell::MachineId(self.draw.of(&[0, 1, 2]));
        let tasks = |local: &Local| local.state().machine_at(machine).tasks().to_vec();
        let before = tasks(&self.local);
        self.steps.push(format!("{} m{} is cut off", self.local.now().0, machine.0));
        self.local.machines.cut_off[machine.index()] = true;
        self.wait(15);
        let step_count = self.draw.below(3);
        self.run(step_count);

        let left = tasks(&self.local);
        self.steps.push(format!("{} all machines are heard", self.local.now().0));
        self.local.machines.cut_off.fill(false);
        self.wait(5);
        tasks(&self.local)
            .iter()
            .filter(|task| before.contains(task) && !left.contains(task))
            .count()
    }

    fn run(&mut self, step_count: usize) {
        for number in 0..step_count {
            if self.draw.one_in(13) {
                self.disturb();
            }
            let op = self.wish(self.steps.len() * STEP_COUNT + number);
            self.ask(op);
            let seconds =
                if self.draw.below(8) == 0 { 180 } else { self.draw.of(&[0, 1, 3, 3, 12]) };
            self.wait(seconds);
        }
        let state = self.local.state();
        assert_eq!(State::from_bytes(&state.to_bytes()).unwrap().faults(), []);
    }
}

#[expect(clippy::disallowed_methods, reason = "a developer's choice of seeds")]
fn seeds() -> Vec<u64> {
    let Ok(text) = std::env::var("SEARCH_SEEDS") else {
        return (0..65).chain(RARE_SEEDS).collect();
    };
    let (first, end) = text.split_once("..").expect("SEARCH_SEEDS is FIRST..END");
    (first.parse().unwrap()..end.parse().unwrap()).collect()
}

#[test]
fn no_user_finds_a_way_around_the_invariants() {
    let mut found = Vec::new();
    for seed in seeds() {
        let mut episode = Episode::new(seed, RULES_NEWEST);
        episode.run(STEP_COUNT);
        let Episode { invariants, steps, .. } = episode;
        let steps = if found.is_empty() { steps.join("\n") } else { String::new() };
        found.extend(
            invariants
                .breaches
                .iter()
                .map(|(kind, text)| format!("{steps}\nseed {seed}: {kind:?} {text}")),
        );
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn tasks_that_come_back_with_a_machine_keep_the_invariants() {
    let mut returned_count = 0;
    for seed in seeds().into_iter().step_by(2) {
        let mut episode = Episode::new(seed, RULES_NEWEST);
        for _ in 0..3 {
            episode.run(STEP_COUNT / 8);
            returned_count += episode.lose_and_find_a_machine();
        }
        let breaches = &episode.invariants.breaches;
        assert!(breaches.is_empty(), "{}\nseed {seed}: {breaches:?}", episode.steps.join("\n"));
    }
    assert!(returned_count >= 5, "{returned_count}");
}

/// Version 3 of the rules has the faults that an operator's trial met by hand, so the search has to meet them too.
#[test]
#[expect(clippy::print_stdout, reason = "to keep the seeds of the table current")]
fn the_search_finds_the_known_faults_of_the_rules_before() {
    // Each fault with the seed that is tried first, because it found the fault last time.
    let faults = [
        (Breach::QuotaByOldVersion, 108),
        (Breach::QuotaByStoppingTask, 120),
        (Breach::AssignedBesideRoom, 10),
        (Breach::DelayedByJobWithoutLimits, 417),
        (Breach::GangWithoutFinishedRank, 72),
        (Breach::GangOfAnotherSize, 18),
    ];
    for (breach, likely) in faults {
        let found = [likely].into_iter().chain(0..2000).find(|&seed| {
            let mut episode = Episode::new(seed, 3);
            episode.run(STEP_COUNT);
            episode.invariants.breaches.contains_key(&breach)
        });
        let seed = found.unwrap_or_else(|| panic!("{breach:?} was not found in 2,000 seeds"));
        println!("{breach:?} was found by seed {seed}");
    }
}

#[test]
fn the_upgrade_of_the_rules_stops_no_task() {
    for seed in 0..13 {
        let mut episode = Episode::new(seed, 3);
        episode.run(STEP_COUNT / 2);
        let phases = |state: &State| {
            room::tasks(state).map(|id| state.record(id).phase.place().copied()).collect::<Vec<_>>()
        };
        let before = phases(episode.local.state());
        episode.local.own(Op::Adopt { rules: RULES_NEWEST });
        assert_eq!(phases(episode.local.state()), before, "seed {seed}");
        episode.run(STEP_COUNT / 4);
    }
}
