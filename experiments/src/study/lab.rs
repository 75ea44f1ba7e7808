//! Checks and does runs in this process, which reads each trace once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use anyhow::{Context, anyhow, ensure};
use fauxmaster::measure::observe::{Observer, Stage};
use fauxmaster::measure::settings::{Settings, settings_of};
use fauxmaster::measure::{Input, Measured, Setup, program_hash};
use fauxmaster::problems::{problem_of, problem_of_usage};
use fauxmaster::run::{Edition, Run as Replay};
use scheduler::Policy;
use serde::{Deserialize, Serialize};
use traces::input::{Substitute, with_inputs};
use warnings::Problem;

use super::code::Call;
use super::file::{Map, Run};
use super::host::{Host, WithPolicy};
use super::inputs::{FRAMES, copies_in, frames_in};

use super::plan::Plan;
use super::reads::Reads;
use super::report::Manifest;
use super::sizing;
use crate::manifest::OwnPolicies;
use crate::output::sha256;
use crate::report::note_other_commit;
use crate::verify::TraceChanged;

/// A configuration, with all that repeats it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub run: Run,
    pub arguments: Vec<String>,
    pub resample: bool,
    pub trace: String,
    pub trace_sha256: String,
    /// Whether the trace is drawn from a model.
    pub is_generated: bool,
    /// The values that the study gives to parameters of a custom policy.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub parameters: Map,
    /// The release whose defaults the study has.
    #[serde(default = "Edition::unnamed")]
    pub edition: Edition,
    /// The arguments that state all other settings. The plans of release 0.6 lack them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
    /// The arguments of the replay whose machines or arrivals this one takes, if its own offered load might give others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sized_like: Vec<String>,
    /// SHA-256 of the resolved options, the trace, the program, and the user's code with its parameters.
    pub hash: String,
}

/// What all configurations of a study share.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kind {
    pub run: Run,
    pub resample: bool,
    pub edition: Edition,
}

impl Request {
    /// Returns the name of the run with a seed: 128 bits of a hash.
    pub(super) fn id(&self, seed: u64) -> String {
        let mut id = sha256(format!("{} {seed}", self.hash).as_bytes());
        id.truncate(32);
        id
    }

    /// Returns the arguments with those that state the defaults.
    pub(super) fn all_arguments(&self) -> Vec<String> {
        [&self.arguments[..], &self.settings].concat()
    }

    const fn kind(&self) -> Kind {
        Kind { run: self.run, resample: self.resample, edition: self.edition }
    }

    /// Returns the policy that the arguments name, unless they leave it at the default.
    pub(super) fn policy(&self) -> Option<&str> {
        self.arguments.iter().find_map(|argument| argument.strip_prefix("--policy="))
    }

    /// Says what differs from seed to seed if no option uses `${seed}`, and so what an interval covers.
    pub(super) fn covers(&self) -> Variation {
        let draws = |it: &String| {
            ["--load=", "--cells=", "--transform=cells"].iter().any(|name| it.starts_with(name))
        };
        match (self.resample, self.is_generated) {
            _ if self.run == Run::Inflate => Variation::Replications,
            (true, true) => Variation::Replications,
            (true, false) => Variation::Resamples,
            (false, _) if self.arguments.iter().any(draws) => Variation::Splits,
            (false, _) => Variation::Ties,
        }
    }
}

/// Returns the name of the option that an argument such as `--queue=fifo` sets.
pub(super) fn option_of(argument: &str) -> &str {
    argument.trim_start_matches('-').split('=').next().unwrap_or_default()
}

/// What differs from seed to seed. Of two values that one study can have, the greater one includes the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Variation {
    /// Only tie-breaking and the sampling of machines, which all other values include.
    Ties,
    /// The options that use `${seed}`, none of which chooses the workload.
    Options,
    /// The jobs, as bootstrap resamples of one trace.
    Resamples,
    /// The jobs, as independent replications of a model.
    Replications,
    /// How one workload is split or scaled.
    Splits,
    /// The workload, whose name uses `${seed}`.
    Workloads,
}

/// Writes the value of the CSV column `covers`. It cannot be reworded, because `verify` compares the files.
impl fmt::Display for Variation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ties => "ties and machines",
            Self::Resamples => "jobs (bootstrap resamples), ties and machines",
            Self::Replications => "jobs (independent replications), ties and machines",
            Self::Splits => "ties, machines and the split or scaling of one workload",
            Self::Options => "options that use the seed, ties and machines",
            Self::Workloads => "jobs (a workload per seed), ties and machines",
        })
    }
}

/// Turns values of [`Request::covers`] into a sentence for a caption.
pub(super) fn what_seeds_vary(variations: &[Variation]) -> String {
    let phrase = |variation: &Variation| match variation {
        Variation::Ties => "tie-breaking and machine sampling, but not the jobs",
        Variation::Resamples => "the jobs (bootstrap resamples), tie-breaking and machine sampling",
        Variation::Replications => {
            "the jobs (independent replications), tie-breaking and machine sampling"
        }
        Variation::Splits => {
            "tie-breaking, machine sampling and how the workload is split or scaled"
        }
        Variation::Options => {
            "the options that use the seed, tie-breaking and machine sampling, but not the jobs"
        }
        Variation::Workloads => "the workload, tie-breaking and machine sampling",
    };
    let phrases: Vec<&str> = variations.iter().map(phrase).collect();
    format!("Seeds vary {}.", phrases.join(". In other configurations, seeds vary "))
}

/// The step at which a configuration was refused.
#[derive(Debug)]
pub(super) enum Refusal {
    Options(anyhow::Error),
    Trace(anyhow::Error),
}

pub(super) const PER_PROCESSOR: &str = "--per-processor";

type Reading = Arc<OnceLock<Result<Arc<Input>, Problem>>>;

/// The traces and options of this process.
pub(super) struct Lab<'h> {
    pub host: &'h dyn Host,
    /// Hash of the program.
    pub program: String,
    pub own_policies: Option<OwnPolicies>,
    /// Whether recorded decisions take the place of a real kube-scheduler.
    pub follows_records: bool,
    /// Where readers find the study's data frames and stored input files.
    pub substitute: Substitute,
    /// The input files of all requests.
    files: Mutex<BTreeSet<PathBuf>>,
    /// By edition and command.
    parsers: [[OnceLock<Mutex<clap::Command>>; Run::ALL.len()]; 2],
    inputs: Mutex<BTreeMap<String, Reading>>,
    /// What readers have said, which parts of one trace repeat.
    told: Mutex<BTreeSet<String>>,
    /// By the hash of their requests.
    setups: Mutex<BTreeMap<String, Arc<Setup>>>,
    settings: Mutex<BTreeMap<String, Settings>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<'h> Lab<'h> {
    pub(super) fn new(host: &'h dyn Host, folder: &Path) -> anyhow::Result<Self> {
        let path = host.program()?;
        let program =
            program_hash(&path).with_context(|| format!("cannot read `{}`", path.display()))?;
        Ok(Self {
            host,
            program,
            own_policies: host.own_policies(),
            follows_records: false,
            substitute: frames_in(folder, host.frame_folder()),
            files: Mutex::default(),
            parsers: Default::default(),
            inputs: Mutex::default(),
            told: Mutex::default(),
            setups: Mutex::default(),
            settings: Mutex::default(),
        })
    }

    /// Makes the laboratory that repeats the runs of a finished study, from the inputs that its folder stores.
    pub(super) fn repeating(
        host: &'h dyn Host,
        folder: &Path,
        plan: &Plan,
        manifest: &Manifest,
    ) -> anyhow::Result<Self> {
        let lab = Self::new(host, folder)?;
        ensure!(
            plan.own_policies.is_none() || lab.own_policies.is_some(),
            "the study has policies in Python: use the `experiments` that `pip install ./python` provides, or \
             `fauxmaster.verify` and `fauxmaster.why` in Python"
        );
        note_other_commit(&manifest.commit, &|text| host.note(text));
        Ok(Self { follows_records: true, substitute: copies_in(folder, &manifest.inputs), ..lab })
    }

    /// Does work that may read input files, and remembers these files.
    pub(super) fn reading<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut files = BTreeSet::new();
        let result = with_inputs(&self.substitute, &mut files, work);
        lock(&self.files).append(&mut files);
        result
    }

    /// Returns the input files that were read so far.
    pub(super) fn files(&self) -> BTreeSet<PathBuf> {
        lock(&self.files).clone()
    }

    pub(super) fn setup(
        &self,
        Kind { run, resample, edition }: Kind,
        arguments: &[String],
    ) -> anyhow::Result<Setup> {
        let parser = self.parsers[edition as usize][run as usize]
            .get_or_init(|| Mutex::new(run.command().parser_of(edition)));
        let matches = lock(parser).try_get_matches_from_mut(arguments);
        let matches = matches.map_err(|error| problem_of_usage(&error))?;
        Setup::new(run.command(), &matches, resample, edition)
    }

    fn input(&self, setup: &Setup) -> anyhow::Result<Arc<Input>> {
        let reading = Arc::clone(lock(&self.inputs).entry(setup.input_key()).or_default());
        let read = || {
            let input = setup.read().map_err(|error| problem_of(&error))?;
            self.tell_once(&self.notes(&input));
            Ok(Arc::new(input))
        };
        Ok(reading.get_or_init(read).clone()?)
    }

    /// Checks that the memory holds so many runs at a time, on each trace that has been read.
    pub(super) fn check_memory(&self, run_count: usize) -> anyhow::Result<()> {
        let readings = lock(&self.inputs);
        let mut inputs = readings.values().filter_map(|reading| reading.get()?.as_ref().ok());
        inputs.try_for_each(|input| input.check_memory(run_count))
    }

    fn tell_once(&self, notes: &[String]) {
        let is_new = |line: &&String| lock(&self.told).insert((*line).clone());
        notes.iter().filter(is_new).for_each(|line| self.host.note(line));
    }

    /// Returns what the reader says about a trace.
    pub(super) fn notes(&self, input: &Input) -> Vec<String> {
        self.with_lasting_names(input.notes())
    }

    /// Prints and returns how the carbon and spot tables of this process's requests are read.
    pub(super) fn tell_series_notes(&self, requests: &[&Request]) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let setups = requests
            .iter()
            .map(|request| self.setup_of(request))
            .filter(|setup| seen.insert(setup.series_key()));
        let notes = setups.flat_map(|setup| {
            self.input(&setup).map(|input| setup.series_notes(&input)).unwrap_or_default()
        });
        let notes = self.with_lasting_names(notes.collect());
        self.tell_once(&notes);
        notes
    }

    /// Replaces the temporary name of each data frame that is still in some notes with its lasting one.
    fn with_lasting_names(&self, notes: Vec<String>) -> Vec<String> {
        let Some(temporary) = self.host.frame_folder() else { return notes };
        notes.iter().map(|note| note.replace(&*temporary.to_string_lossy(), FRAMES)).collect()
    }

    /// Returns the traces of this process's requests, each once.
    pub(super) fn inputs_of(&self, requests: &[&Request]) -> Vec<Arc<Input>> {
        let setups = requests.iter().map(|request| self.setup_of(request));
        let mut seen = BTreeSet::new();
        setups.filter(|it| seen.insert(it.input_key())).flat_map(|it| self.input(&it)).collect()
    }

    /// Gives all configurations of a study the same machines, as far as their options leave that open. No job log is a pool
    /// if one cannot be, and Google's trace gets its default load only if it does in all configurations.
    pub(super) fn share_machines(&self, kind: Kind, configurations: &mut [Vec<String>]) {
        // What is wrong with a configuration is told when it is requested.
        let replay = |arguments: &Vec<String>| self.setup(kind, arguments).ok()?.replay().cloned();
        let runs: Vec<Option<Replay>> = configurations.iter().map(replay).collect();
        let leaves_load =
            |arguments: &[String]| arguments.iter().all(|it| option_of(it) != "offered-load");
        let rules_pool_out = runs.iter().flatten().any(Replay::rules_pool_out);
        let with_own_load: Vec<&str> = runs
            .iter()
            .zip(&*configurations)
            .filter_map(|(run, arguments)| run.as_ref().filter(|_| leaves_load(arguments)))
            .filter(|run| run.offered_load().is_none())
            .map(|run| run.trace.as_str())
            .collect();

        for (run, arguments) in runs.iter().zip(configurations) {
            let Some(run) = run else { continue };
            if rules_pool_out && run.pools() {
                arguments.push(PER_PROCESSOR.to_owned());
            }
            if run.offered_load().is_some()
                && leaves_load(arguments)
                && with_own_load.contains(&run.trace.as_str())
            {
                arguments.push("--offered-load=none".to_owned());
            }
        }
    }

    /// Checks a configuration as far as that is possible without running it, and names it. Call this within
    /// [`Lab::reading`]. Parameters that the policy lacks are dropped, so all their levels share its runs.
    pub(super) fn request(
        &self,
        kind: Kind,
        arguments: Vec<String>,
        mut parameters: Map,
    ) -> Result<Request, Refusal> {
        let Kind { run, resample, edition } = kind;
        let setup = self.setup(kind, &arguments).map_err(Refusal::Options)?;
        let input = self.input(&setup).map_err(Refusal::Trace)?;
        // The source of a custom policy may name a configuration file as its base, and has not its content.
        let (mut base, mut settings, mut settled) = (None, None, None);
        let check = &mut |policy: Option<Policy>, _: &mut dyn replay::Watch| {
            base = policy.as_ref().map(|it| format!("{:?}", it.base));
            let setup = settled.insert(setup.settled(&input, policy.clone())?);
            setup.check(&input, policy.clone())?;
            settings = settings_of(setup, &input, policy)?;
            Ok(Measured::default())
        };
        let policy = setup.policy();
        parameters.retain(|name, _| {
            self.host.code().is_some_and(|code| code.has_parameter(policy, name))
        });
        let reads = &Mutex::default();
        let call =
            Call { policy, parameters: &parameters, is_replay: run == Run::Replay, edition, reads };
        self.host.with_code(call, check).map_err(Refusal::Options)?;
        let code = self.host.code_key(policy).or_else(|| {
            let own = self.own_policies.as_ref()?;
            Some(format!("{} {:?} {:?}", own.language, own.packages, own.policies.get(policy)?))
        });
        let setup = settled.context("the host did not run the policy").map_err(Refusal::Options)?;
        let mut options = setup.fingerprint().map_err(Refusal::Options)?;
        options += input.usage_sha256();
        if !self.follows_records {
            options += &setup.scheduler_fingerprint().map_err(Refusal::Options)?;
        }
        let hash = sha256(
            format!(
                "{options}\n{}\n{}\n{code:?} {parameters:?} {base:?} {edition:?}",
                input.sha256(),
                self.program
            )
            .as_bytes(),
        );
        let (trace, trace_sha256) = (setup.trace(), input.sha256().to_owned());
        let is_stated =
            |setting: &String| arguments.iter().any(|it| option_of(it) == option_of(setting));
        // `--recorded` states the policy.
        let is_recorded = arguments.iter().any(|argument| argument == "--recorded");
        let mut unstated = setup.settings();
        unstated.retain(|it| !(is_stated(it) || is_recorded && option_of(it) == "policy"));
        lock(&self.setups).insert(hash.clone(), Arc::new(setup));
        lock(&self.settings).extend(settings.map(|settings| (hash.clone(), settings)));
        Ok(Request {
            run,
            arguments,
            resample,
            trace,
            trace_sha256,
            is_generated: input.is_generated(),
            parameters,
            edition,
            settings: unstated,
            sized_like: Vec::new(),
            hash,
        })
    }

    /// Makes the request of another process, or of another build, again in this one.
    pub(super) fn again(&self, stored: &Request) -> anyhow::Result<Request> {
        let request = self.reading(|| {
            self.request(stored.kind(), stored.all_arguments(), stored.parameters.clone())
        });
        let request = request.map_err(|(Refusal::Options(error) | Refusal::Trace(error))| error)?;
        let (trace, listed, found) =
            (request.trace.clone(), stored.trace_sha256.clone(), request.trace_sha256.clone());
        ensure!(listed == found, TraceChanged { trace, listed, found });
        let request = Request {
            arguments: stored.arguments.clone(),
            settings: stored.settings.clone(),
            ..request
        };
        Ok(match stored.sized_like.is_empty() {
            true => request,
            false => self.sized_like(request, stored.sized_like.clone()),
        })
    }

    /// Lets one of this process's requests take the size of the replay with these arguments.
    pub(super) fn sized_like(&self, request: Request, arguments: Vec<String>) -> Request {
        let (hash, setup, settings) = (
            sizing::hash(&request.hash, &arguments),
            self.setup_of(&request),
            self.settings_of(&request),
        );
        lock(&self.setups).insert(hash.clone(), setup);
        lock(&self.settings).extend(settings.map(|settings| (hash.clone(), settings)));
        Request { hash, sized_like: arguments, ..request }
    }

    /// Returns the options of one of this process's requests, with the size that it has for a seed.
    fn sized_setup(&self, request: &Request, seed: u64) -> anyhow::Result<Arc<Setup>> {
        let setup = self.setup_of(request);
        if request.sized_like.is_empty() {
            return Ok(setup);
        }
        let first = self.setup(request.kind(), &request.sized_like)?;
        Ok(Arc::new(setup.with_size(first.size(&*self.input(&first)?, seed)?)))
    }

    /// Returns the resolved settings of one of this process's requests; `None` for a recorded schedule.
    pub(super) fn settings_of(&self, request: &Request) -> Option<Settings> {
        lock(&self.settings).get(&request.hash).cloned()
    }

    /// Returns the options of one of this process's requests.
    pub(super) fn setup_of(&self, request: &Request) -> Arc<Setup> {
        Arc::clone(&lock(&self.setups)[&request.hash])
    }

    /// Repeats a run of one of this process's requests for an observer.
    pub(super) fn observe(
        &self,
        request: &Request,
        stage: Stage<'_>,
        observer: &mut dyn Observer,
        reads: &Mutex<Reads>,
    ) -> anyhow::Result<Measured> {
        let setup = self.reading(|| self.sized_setup(request, stage.seed))?;
        let input = self.input(&setup)?;
        let call = Call {
            policy: setup.policy(),
            parameters: &request.parameters,
            is_replay: request.run == Run::Replay,
            edition: request.edition,
            reads,
        };
        let measured = self.reading(|| {
            self.host.with_code(call, &mut |custom, watch| {
                setup.observe(&input, stage, custom, watch, observer)
            })
        });
        ensure!(!self.host.is_stopped(), "stopped");
        measured
    }

    /// Does a run of one of this process's requests. A panic is its failure, and not that of the others.
    pub(super) fn run(
        &self,
        request: &Request,
        seed: u64,
        decisions: Option<&str>,
        reads: &Mutex<Reads>,
    ) -> anyhow::Result<Measured> {
        let setup = self.sized_setup(request, seed)?;
        let input = self.input(&setup)?;
        let follows = self.follows_records && fauxmaster::kube::real::is_named(setup.policy());
        let call = Call {
            policy: setup.policy(),
            parameters: &request.parameters,
            is_replay: request.run == Run::Replay,
            edition: request.edition,
            reads,
        };
        let afresh = |run: WithPolicy<'_>| self.host.with_code(call, run);
        let ran = catch_unwind(AssertUnwindSafe(|| match follows {
            true => {
                let decisions =
                    decisions.context("its recorded decisions are not in the folder `runs`")?;
                afresh(&mut |_, watch| setup.follow(&input, seed, decisions, watch))
            }
            false => setup.run_afresh(&input, seed, &afresh),
        }));
        // A replay that was stopped has a report of the time up to there.
        ensure!(!self.host.is_stopped(), "stopped");
        ran.unwrap_or_else(|panic| {
            let text = panic
                .downcast_ref::<String>()
                .map(String::as_str)
                .or(panic.downcast_ref::<&str>().copied());
            Err(anyhow!("the run panicked: {}", text.unwrap_or("no message")))
        })
    }
}
