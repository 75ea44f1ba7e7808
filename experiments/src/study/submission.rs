//! Runs bundles as job arrays, on Slurm or on a live cell.
//!
//! Result files say what is done; `squeue` only says what still lives, because Slurm forgets ended jobs after
//! minutes and `sacct` may be off. Slurm does not repeat a failed task, so the script repeats its bundle, also
//! while the user is away. Runs of a task that died as a whole are submitted again by whoever gathers.
//! No run is begun, or submitted, more than 1 + `retries` times.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, absolute};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, bail, ensure};
use serde::{Deserialize, Serialize};
use warnings::problem;

use super::bundle::{Bundling, Written};
use super::host::Host;
use super::on_cell::LiveCell;
use super::plan::{VERSION, read_json};
use super::runner::{Job, Origin};
use super::store::Store;
use crate::folder::{remove, replace};
use crate::number::counted;
use crate::output::sha256;
use crate::progress::Progress;

/// The file that records a submission, also one to a cell. Stored study folders have it under this name.
const STATE: &str = "slurm.json";

/// Slurm's default for `MaxArraySize`, which limits the index.
const ARRAY_SIZE: usize = 1001;

/// Time between two looks at the results, and at most between two calls of `squeue`, which loads the controller.
const LOOK_EVERY: Duration = Duration::from_millis(500);
const ASK_EVERY_MAX: Duration = Duration::from_secs(30);

/// Time for which a result may stay invisible after its task has ended, on a network file system. Our guess;
/// a later one only makes a task find nothing to do.
const GRACE: Duration = Duration::from_secs(3);

/// Number of failures of `squeue` in a row that are taken for a busy controller.
const SILENCES_MAX: u32 = 5;

/// Parts of the reasons for which a job waits for ever, unless somebody changes it or its partition. Source: "Job Reason
/// Codes" in Slurm's documentation.
const LASTING_REASONS: [&str; 9] = [
    "PartitionTimeLimit",
    "PartitionNodeLimit",
    "PartitionConfig",
    "PerJob",
    "PerNode",
    "Invalid",
    "BadConstraints",
    "NotAllowed",
    "NeverSatisfied",
];

/// Returns the most tasks of an array, by what `scontrol show config` prints.
fn array_size(config: &str) -> usize {
    let size = config
        .lines()
        .find_map(|line| line.strip_prefix("MaxArraySize")?.split_once('=')?.1.trim().parse().ok());
    let words = config.split(|it: char| it == ',' || it.is_whitespace());
    let tasks = words.filter_map(|it| it.strip_prefix("max_array_tasks=")?.parse().ok());
    tasks.fold(size.unwrap_or(ARRAY_SIZE), usize::min).max(1)
}

/// Adds what helps to an error of `sbatch` about the number of jobs.
fn with_advice(error: anyhow::Error, task_count: usize) -> anyhow::Error {
    let said = error.to_string();
    match ["MaxSubmit", "GrpSubmit", "job submit limit"].iter().any(|it| said.contains(it)) {
        true => problem!(
            TooLarge,
            "{said}; each of the array's {task_count} tasks counts as a job, and a larger {--bundle} makes fewer",
            said,
            task_count
        ).into(),
        false => error,
    }
}

/// What was submitted.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Submission {
    schema_version: u32,
    /// SHA-256 of the plan.
    plan: String,
    bundling: Bundling,
    /// The site's options for `sbatch`.
    options: Vec<String>,
    tasks: Vec<Task>,
    /// The cell to which new arrays go; `None` for Slurm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cell: Option<LiveCell>,
}

/// A task of a job array.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Task {
    job: String,
    #[serde(flatten)]
    system: System,
    index: usize,
    ids: Vec<String>,
}

/// The batch system that has a task. A folder may still have live tasks of an earlier submission to another system.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct System {
    cluster: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cell: Option<LiveCell>,
}

/// Refuses options of `sbatch` that would take the array apart.
pub(super) fn check(options: &[String], cell: Option<&LiveCell>) -> anyhow::Result<()> {
    for option in options {
        let name = option.split('=').next().unwrap_or_default();
        let is_ours = ["--array", "--wrap", "--wait", "-W", "--test-only"].contains(&name)
            || option.starts_with("-a");
        ensure!(!is_ours, "sbatch {name}: the study makes its own job arrays, and waits for them");
        ensure!(
            !["--quiet", "-Q"].contains(&name),
            "sbatch {name}: that hides the job, which the study has to follow"
        );
    }
    cell.map_or_else(|| call("sbatch", &["--version".to_owned()]).map(drop), LiveCell::check)
}

/// Returns what a program of Slurm prints.
fn call(program: &str, arguments: &[String]) -> anyhow::Result<String> {
    let mut command = Command::new(program);
    // This one would keep `sbatch` from naming the job until it has ended.
    command.env_remove("SBATCH_WAIT");
    // These would hide jobs that live.
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("SQUEUE_"))
    {
        command.env_remove(name);
    }
    let output = command
        .args(arguments)
        .output()
        .with_context(|| format!("cannot run Slurm's `{program}`"))?;
    ensure!(
        output.status.success(),
        "{program}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Submits a script to Slurm, and returns the job's number and its cluster.
fn sbatch(script: &Path, options: &[String]) -> anyhow::Result<(String, Option<String>)> {
    let said = call("sbatch", &[options, &[script.to_string_lossy().into_owned()]].concat())?;
    let line = said.lines().rfind(|line| line.starts_with(|it: char| it.is_ascii_digit()));
    let Some(line) = line else { bail!("sbatch named no job: {}", said.trim()) };
    let (job, cluster) =
        line.split_once(';').map_or((line, None), |(job, cluster)| (job, Some(cluster)));
    Ok((job.to_owned(), cluster.map(str::to_owned)))
}

/// Returns the words that `squeue` prints about these jobs, among them `JOB_INDEX` for each live task. Adds a warning for each
/// reason for which a task will not start.
fn squeue(
    jobs: BTreeSet<&str>,
    cluster: Option<&String>,
    warnings: &mut BTreeSet<String>,
) -> anyhow::Result<BTreeSet<String>> {
    let jobs = format!("--jobs={}", Vec::from_iter(jobs).join(","));
    let arguments =
        ["--noheader", "--array", "--all", "--format=%F_%K %r", &jobs].map(str::to_owned);
    let arguments: Vec<String> =
        arguments.into_iter().chain(cluster.map(|it| format!("--clusters={it}"))).collect();
    let said = match call("squeue", &arguments) {
        Err(error) if error.to_string().contains("Invalid job id") => String::new(),
        said => said?,
    };
    let words: BTreeSet<String> = said.split_whitespace().map(str::to_owned).collect();
    for reason in words.iter().filter(|word| LASTING_REASONS.iter().any(|it| word.contains(it))) {
        warnings.insert(format!(
            "Slurm holds the tasks back for {reason}, which does not pass by itself: cancel them with \
             `scancel`, and run again with other options for sbatch"
        ));
    }
    Ok(words)
}

/// Forgets an earlier submission, so that gathering does not submit runs that another engine has.
pub(super) fn forget(store: &Store) -> anyhow::Result<()> {
    Ok(remove(&store.work(STATE))?)
}

impl Submission {
    /// Begins a submission. Tasks of an earlier one that still live keep their runs; all others begin anew.
    pub(super) fn begin(
        origin: &Origin,
        jobs: &[Job],
        store: &Store,
        bundling: Bundling,
        options: Vec<String>,
        cell: Option<LiveCell>,
    ) -> anyhow::Result<Self> {
        let tasks = Self::read(store)?
            .map_or(Ok(Vec::new()), |earlier| earlier.live_tasks().map(|it| it.0))?;
        let live: BTreeSet<&String> = tasks.iter().flat_map(|task| &task.ids).collect();
        jobs.iter()
            .filter(|unit| !live.contains(&unit.id))
            .try_for_each(|unit| store.forget(&unit.id))?;
        let submission = Self {
            schema_version: VERSION,
            plan: origin.plan.clone(),
            bundling,
            options,
            tasks,
            cell,
        };
        submission.save(store)?;
        Ok(submission)
    }

    /// Returns the submission of this plan, if there is one.
    pub(super) fn of(origin: &Origin, store: &Store) -> anyhow::Result<Option<Self>> {
        Ok(Self::read(store)?.filter(|it| it.plan == origin.plan))
    }

    fn read(store: &Store) -> anyhow::Result<Option<Self>> {
        let path = store.work(STATE);
        path.exists().then(|| read_json(&path)).transpose()
    }

    fn save(&self, store: &Store) -> anyhow::Result<()> {
        Ok(replace(&store.work(STATE), &serde_json::to_vec(self)?)?)
    }

    fn attempts(&self) -> u32 {
        self.bundling.attempts.unwrap_or(1)
    }

    /// Names the batch system in messages.
    pub(super) const fn place(&self) -> &'static str {
        if self.cell.is_some() { "on the cell" } else { "on Slurm" }
    }

    /// Returns the tasks that have not ended, and warnings about those that do not start.
    fn live_tasks(&self) -> anyhow::Result<(Vec<Task>, BTreeSet<String>)> {
        let mut jobs: BTreeMap<&System, BTreeSet<&str>> = BTreeMap::new();
        for task in &self.tasks {
            jobs.entry(&task.system).or_default().insert(&task.job);
        }
        let (mut live, mut warnings) = (Vec::new(), BTreeSet::new());
        for (system, jobs) in jobs {
            let names = match &system.cell {
                Some(cell) => cell.live_tasks(&jobs, &mut warnings)?,
                None => squeue(jobs, system.cluster.as_ref(), &mut warnings)?,
            };
            let lives = |task: &&Task| {
                task.system == *system && names.contains(&format!("{}_{}", task.job, task.index))
            };
            live.extend(self.tasks.iter().filter(lives).cloned());
        }
        Ok((live, warnings))
    }

    /// Returns the most tasks of an array. A cell limits the size of the script instead, which has a line for each bundle.
    fn array_size(&self, bundles: &[Written]) -> usize {
        if self.cell.is_none() {
            return array_size(
                &call("scontrol", &["show", "config"].map(str::to_owned)).unwrap_or_default(),
            );
        }
        let longest = bundles.iter().map(|bundle| bundle.command.len()).max().unwrap_or(1);
        (cell::container::ARGUMENT_BYTES_MAX / 2 / longest).clamp(1, ARRAY_SIZE)
    }

    fn submit(
        &mut self,
        origin: &Origin,
        store: &Store,
        units: &[&Job],
        host: &dyn Host,
    ) -> anyhow::Result<()> {
        // Slurm fails a job whose folder for output is missing, without a word.
        let logs = absolute(store.work("logs"))?;
        fs::create_dir_all(&logs).with_context(|| format!("cannot make `{}`", logs.display()))?;
        let all = self.bundling.write(origin, store, units)?;
        for bundles in all.chunks(self.array_size(&all)) {
            let script = self.script(bundles);
            let path =
                absolute(store.work(&format!("bundles/{}.sh", &sha256(script.as_bytes())[..16])))?;
            replace(&path, script.as_bytes())?;
            let output =
                format!("--output={}/%A_%a.log", logs.to_string_lossy().replace('%', "%%"));
            let own = ["--parsable".to_owned(), "--open-mode=append".to_owned(), output];
            let options =
                [&own[..], &self.options, &[format!("--array=0-{}", bundles.len() - 1)]].concat();
            let (job, cluster) = match &self.cell {
                Some(cell) => (cell.submit(&path, &options, host)?, None),
                None => sbatch(&path, &options).map_err(|it| with_advice(it, bundles.len()))?,
            };
            let system = System { cluster, cell: self.cell.clone() };
            self.tasks.extend(bundles.iter().enumerate().map(|(index, bundle)| Task {
                job: job.clone(),
                system: system.clone(),
                index,
                ids: bundle.ids.clone(),
            }));
            self.save(store)?;
            let runs = counted(bundles.iter().map(|it| it.ids.len()).sum::<usize>(), "run");
            host.note(&format!(
                "submitted job {job}: {runs} in {}",
                counted(bundles.len(), "task")
            ));
        }
        Ok(())
    }

    /// SIGTERM, exit code 143, is Slurm ending the task, which may reach the program before the script.
    fn script(&self, bundles: &[Written]) -> String {
        let cases = bundles
            .iter()
            .enumerate()
            .map(|(index, it)| format!("{index}) set -- {} ;;\n", it.command));
        format!(
            "#!/bin/sh\n#SBATCH --job-name=study\ncase $SLURM_ARRAY_TASK_ID in\n{}*) exit 2 ;;\nesac\n\
             left={}\nuntil \"$@\"; do\n    [ $? != 143 ] || exit 143\n    left=$((left - 1))\n    [ \"$left\" -gt 0 ] || exit 1\ndone\n",
            cases.collect::<String>(),
            self.attempts()
        )
    }

    /// Submits what is missing, and with `waits` follows it to the end. Returns the number of runs that may
    /// still come.
    pub(super) fn follow(
        &mut self,
        origin: &Origin,
        all: &[Job],
        store: &Store,
        host: &dyn Host,
        waits: bool,
    ) -> anyhow::Result<usize> {
        let began = Instant::now();
        let mut left: Vec<&Job> = all.iter().collect();
        let (mut told, mut silence_count, mut ask_at) = (BTreeSet::new(), 0, began);
        let mut told_warnings = BTreeSet::new();
        loop {
            ensure!(!host.is_stopped(), "stopped; the jobs go on");
            Self::look(store, &mut left);
            host.progress(Progress {
                done: all.len() - left.len(),
                total: all.len(),
                row: self.place(),
            });
            let failed = store.failed_ids();
            for unit in
                left.iter().filter(|unit| failed.contains(&unit.id) && told.insert(&unit.id))
            {
                host.note(&format!(
                    "FAILED {}: {}",
                    unit.name,
                    store.failure(&unit.id).unwrap_or_default()
                ));
            }
            if left.is_empty() {
                return Ok(0);
            }
            if Instant::now() >= ask_at {
                match self.live_tasks() {
                    Ok((live, warnings)) => {
                        for warning in
                            warnings.into_iter().filter(|it| told_warnings.insert(it.clone()))
                        {
                            host.note(&warning);
                        }
                        let open_count = self.renew(origin, store, &live, &mut left, host)?;
                        if open_count == 0 || !waits {
                            return Ok(open_count);
                        }
                        silence_count = 0;
                    }
                    Err(error) if !waits || silence_count >= SILENCES_MAX => {
                        return Err(error.context("the jobs go on; gather them later"));
                    }
                    Err(_) => silence_count += 1,
                }
                ask_at =
                    Instant::now() + (began.elapsed() / 10).clamp(2 * LOOK_EVERY, ASK_EVERY_MAX);
            }
            thread::sleep(LOOK_EVERY);
        }
    }

    /// Takes the runs out that are done.
    fn look(store: &Store, left: &mut Vec<&Job>) {
        let ids = store.ids();
        left.retain(|unit| !ids.contains(&unit.id) || store.read(&unit.id).is_none());
    }

    /// Submits the runs that no live task has, or gives them up. Returns the number of runs that the batch system has.
    fn renew(
        &mut self,
        origin: &Origin,
        store: &Store,
        live: &[Task],
        left: &mut Vec<&Job>,
        host: &dyn Host,
    ) -> anyhow::Result<usize> {
        let live: BTreeSet<&String> = live.iter().flat_map(|task| &task.ids).collect();
        let mut tasks_of: BTreeMap<&String, Vec<&Task>> = BTreeMap::new();
        self.tasks.iter().for_each(|task| {
            task.ids.iter().for_each(|id| tasks_of.entry(id).or_default().push(task))
        });
        let is_lost = |id: &String| {
            !live.contains(id) && tasks_of.contains_key(id) && store.failure(id).is_none()
        };
        Self::look(store, left);
        if left.iter().any(|unit| is_lost(&unit.id)) {
            thread::sleep(GRACE);
            Self::look(store, left);
        }
        let (mut again, mut open_count) = (Vec::new(), 0);
        for &unit in left.iter() {
            let tasks = tasks_of.get(&unit.id).map_or(&[][..], Vec::as_slice);
            let has_tries = || {
                tasks.len() < self.attempts() as usize && store.attempts(&unit.id) < self.attempts()
            };
            if live.contains(&unit.id) {
                open_count += 1;
            } else if has_tries() {
                again.push(unit);
            } else if let Some(Task { job, index, .. }) =
                tasks.last().filter(|_| store.failure(&unit.id).is_none())
            {
                let why = format!(
                    "its task was killed or did not start; the last log is work/logs/{job}_{index}.log"
                );
                store.fail(&unit.id, &why)?;
            }
        }
        if !again.is_empty() {
            self.submit(origin, store, &again, host)?;
        }
        Ok(open_count + again.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_array_keeps_both_limits_of_the_site() {
        assert_eq!(array_size(""), ARRAY_SIZE);
        assert_eq!(
            array_size(
                "MaxArraySize = 50\nSchedulerParameters = defer,max_array_tasks=4,bf_continue"
            ),
            4
        );
        assert_eq!(array_size("MaxArraySize = 3\nSchedulerParameters = max_array_tasks=4"), 3);
    }

    #[test]
    fn options_and_errors_of_sbatch_get_advice() {
        assert!(check(&["-Q".to_owned()], None).unwrap_err().to_string().contains("hides the job"));
        let said = |error| with_advice(anyhow::Error::msg(error), 6).to_string();
        assert!(said("sbatch: error: AssocMaxSubmitJobLimit").contains("a larger --bundle"));
        assert_eq!(said("sbatch: no such partition"), "sbatch: no such partition");
    }
}
