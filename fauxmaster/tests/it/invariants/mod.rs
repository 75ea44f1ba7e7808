//! Random combinations of workloads, policies, hooks and options keep all invariants of a replay.
//!
//! Policies, disciplines and options come from their registries, so a new one is drawn without a change here.
//!
//! `REPLAY_SEEDS=501..9000` draws other combinations. The files of each failing case are kept, and the failure prints its
//! command.

mod delay;
mod harm;
mod hooks;
mod options;
mod tables;
mod workload;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use anyhow::{anyhow, ensure};
use cell::{DomainKind, Spread};
use clap::{Args, Command, FromArgMatches};
use fauxmaster::run::{Run, RunConfig};
use fauxmaster::work::Work;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use replay::{Failure, Options};
use warnings::Code;

use self::options::Choice;
use self::tables::Tables;
use self::workload::Workload;

type Random = ChaCha8Rng;

const SEEDS: Range<u64> = 0..500;

/// Unless `REPLAY_SEEDS` is set, the test ends after so many seeds, as soon as every option has been replayed.
const SEED_COUNT_MIN: u64 = 150;

fn pick<T: Clone>(random: &mut Random, values: &[T]) -> T {
    values.choose(random).unwrap().clone()
}

/// A workload with options and hooks that the program accepts together.
struct Case {
    seed: u64,
    workload: Workload,
    /// The options, each as `--name` or `--name=value`.
    arguments: Vec<String>,
    hooks: Vec<&'static str>,
    /// The workload as it was read, by the options that affect reading. Reading takes longer than replaying.
    readings: BTreeMap<String, Work>,
}

/// What a replay of a case needs.
struct Resolved {
    run: Run,
    options: Options,
    work: Work,
}

impl Case {
    /// Adds random options and hooks one by one, and leaves out each that the program refuses.
    fn draw(seed: u64, parser: &mut Command, choices: &[Choice]) -> Self {
        let random = &mut Random::seed_from_u64(seed);
        let workload = Workload::draw(random);
        let mut case = Self {
            seed,
            workload,
            arguments: Vec::new(),
            hooks: Vec::new(),
            readings: BTreeMap::new(),
        };

        for choice in choices {
            let arguments = choice.draw(random, &case.workload);
            let known_count = case.arguments.len();
            case.arguments.extend(arguments);
            if case.arguments.len() > known_count && case.resolve(parser).is_err() {
                case.arguments.truncate(known_count);
            }
        }
        for hook in hooks::draw(random, &case.workload) {
            case.hooks.push(hook);
            if case.resolve(parser).is_err() {
                case.hooks.pop();
            }
        }
        case
    }

    fn command_line(&self) -> Vec<String> {
        let trace = format!("--trace={}", self.workload.site.trace);
        let fixed = ["replay".to_owned(), "--check-invariants".to_owned(), trace];
        [&fixed, self.arguments.as_slice()].concat()
    }

    fn resolve(&mut self, parser: &mut Command) -> anyhow::Result<Resolved> {
        let matches = parser.try_get_matches_from_mut(self.command_line())?;
        let run = RunConfig::from_arg_matches(&matches)?.resolve()?;
        let mut options = run.options(None)?;
        if !self.hooks.is_empty() {
            ensure!(!run.is_recorded() && !run.pools(), "hooks need a policy that places tasks");
            let hooks = hooks::make(&self.hooks, self.seed);
            options.policy = options.policy.with_hooks("random-hooks", hooks)?;
        }

        let mut work = match self.readings.entry(run.input_key()) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => new.insert(run.read()?).clone(),
        };
        self.add_job_rules(&mut work);
        run.check_for(&work, &options)?;
        Ok(Resolved { run, options, work })
    }

    /// Gives some jobs the rules that only the export of a live cell has, and no table.
    fn add_job_rules(&self, work: &mut Work) {
        let random = &mut Random::seed_from_u64(self.seed);
        let history = &mut work.recording;
        for job in (0..history.cell.jobs.len()).filter(|_| self.workload.has_job_rules) {
            let job = &mut history.cell.jobs[job];
            job.max_disrupted = pick(random, &[None, Some(1), Some(1), Some(3)]);
            if !history.gangs && job.tasks.len() < 10 && random.random_bool(0.2) {
                job.spread.push(Spread { domain: DomainKind::Rack, max_per_domain: Some(2) });
            }
        }
    }

    /// Replays the case. Returns false if its workload cannot give what the options ask for, such as an offered load.
    fn replay(&mut self, parser: &mut Command) -> anyhow::Result<bool> {
        let Ok(Resolved { run, options, mut work }) = self.resolve(parser) else {
            return Ok(false);
        };
        let options = match run.prepare(&mut work, options) {
            Ok(options) => options,
            Err(error) if error.is::<Failure>() => return Err(error),
            Err(_) => return Ok(false),
        };

        let mut tables = Tables::default();
        let report = match work.replay(&options, &mut tables, false, None) {
            // Some refusals are known only after the replay.
            Err(Failure::Stopped(problem))
                if matches!(
                    problem.code(),
                    Code::WarmUpTooLong | Code::MissingOption | Code::UnfitTrace
                ) =>
            {
                return Ok(false);
            }
            result => result?,
        };
        tables.check_metrics(&report, &work.recording, &run)?;

        let mut with_pauses = Tables::default();
        let paused_report = work.replay(&options, &mut with_pauses, true, None)?;
        ensure!(with_pauses.has_same_rows(&tables), "hourly pauses change the result");
        for key in [
            "cpu_unserved",
            "memory_shortage_share",
            "cpu_shortages",
            "rack_exposure",
            "recovery_s",
            "delay_share",
            "cascades",
            "most_evictions",
        ] {
            ensure!(
                report.metrics.value(key) == paused_report.metrics.value(key),
                "hourly pauses change `{key}`"
            );
        }
        Ok(true)
    }
}

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("REPLAY_SEEDS") else { return SEEDS };
    let (first, end) = text.split_once("..").expect("REPLAY_SEEDS is FIRST..END");
    first.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn random_combinations_keep_all_invariants() {
    let parser = &mut RunConfig::augment_args(Command::new("replay"));
    let choices = options::choices(parser);
    let mut never_replayed: BTreeSet<String> = choices.iter().flat_map(Choice::variants).collect();
    never_replayed.extend(hooks::NAMES.map(str::to_owned));
    let mut failures = Vec::new();

    // A case that cannot be replayed is replaced, so that each seed gives a replay.
    for seed in seeds() {
        if seeds() == SEEDS && seed >= SEED_COUNT_MIN && never_replayed.is_empty() {
            break;
        }
        for attempt in 0.. {
            let mut case = Case::draw(seed + (attempt << 32), parser, &choices);
            let result = catch_unwind(AssertUnwindSafe(|| case.replay(parser)));
            match result.unwrap_or_else(|_| Err(anyhow!("the replay panics"))) {
                Ok(false) if attempt < 20 => continue,
                Ok(false) => panic!("the program refuses all cases of seed {seed}"),
                Ok(true) => {}
                Err(error) => {
                    case.workload.site.folder.disable_cleanup(true);
                    failures.push(format!(
                        "seed {seed}: {error:#}\n    fauxmaster {} # hooks {:?}, job rules {}",
                        case.command_line().join(" "),
                        case.hooks,
                        case.workload.has_job_rules
                    ));
                }
            }
            for used in case.arguments.iter().map(String::as_str).chain(case.hooks) {
                never_replayed.remove(used);
                never_replayed.remove(used.split('=').next().unwrap());
            }
            break;
        }
    }

    assert!(failures.is_empty(), "{} cases fail:\n{}", failures.len(), failures.join("\n"));
    assert!(seeds() != SEEDS || never_replayed.is_empty(), "no case has {never_replayed:?}");
}
