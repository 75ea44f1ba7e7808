//! `submit`, `update`, `kill`: the commands that change jobs. `restart` and `scale` use [`change`], too.
//!
//! Each job of a file, and each name to kill, is a request of its own, sent in order. The command
//! ends at the first that is rejected: changes made before it stay and are printed, and the jobs
//! after it are named as not done.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use cell::live::view::{Filter, MachineStatus};
use cell::live::{Done, ExtendedOp, Op, Rejected, ReleaseStep};
use cell::spec::is_label;
use clap::Args;
use client::{Client, Session, wrong_answer};
use jobfile::{Job, Place, owned};
use serde::Serialize;

use super::script::{self, ScriptArgs};
use super::wait::{WaitArgs, wait, wait_for_end};
use crate::failure::Failure;
use crate::jsonnet::{Libraries, is_program, read_jobs};
use crate::nearest;
use crate::options::{Options, duration};
use crate::output::{note, say};
use crate::sbatch::is_script;
use crate::{show, submitter};

/// Maximum number of jobs to name as not done.
const LEFT_COUNT_SHOWN: usize = 5;

#[derive(Args, Debug)]
pub(crate) struct SubmitArgs {
    /// Job file (YAML, JSON or Jsonnet), or a script with #SBATCH lines
    ///
    /// Use `-` for standard input.
    #[arg(value_name = "JOB.yaml")]
    file: PathBuf,
    #[command(flatten)]
    libraries: Libraries,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    script: ScriptArgs,
}

#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// Updated job file (YAML, JSON or Jsonnet), or `-` for standard input
    #[arg(value_name = "JOB.yaml", required_unless_present_any = ["undo", "job"])]
    file: Option<PathBuf>,
    #[command(flatten)]
    libraries: Libraries,
    /// Roll back to the spec that this job had before its last update
    #[arg(long, visible_alias = "rollback", value_name = "JOB", conflicts_with = "file")]
    pub(super) undo: Option<String>,
    /// Roll back to this version from `borgcfg history`
    ///
    /// The job keeps its current number of tasks.
    #[arg(long, value_name = "VERSION", requires = "undo", conflicts_with = "file")]
    to: Option<u32>,
    /// Job whose time limit to change, instead of a file
    #[arg(long, value_name = "JOB", requires = "time_limit", conflicts_with_all = ["file", "undo"])]
    pub(super) job: Option<String>,
    /// New time limit of that job, such as 4d, counted from each task's start
    ///
    /// No task restarts. Under a queue discipline, only an administrator can give running tasks more time.
    #[arg(long, value_name = "DURATION", requires = "job", conflicts_with_all = ["file", "undo"], value_parser = duration)]
    time_limit: Option<Duration>,
    #[command(flatten)]
    wait: WaitArgs,
}

#[derive(Args, Debug)]
pub(crate) struct KillArgs {
    /// Jobs, or tasks as JOB/INDEX
    #[arg(value_name = "JOB[/INDEX]", required = true)]
    pub(super) names: Vec<String>,
    #[command(flatten)]
    wait: WaitArgs,
}

/// Answer in JSON: a job that was submitted or updated.
#[derive(Debug, Serialize)]
struct Changed {
    name: String,
    /// Number of the job.
    uid: u64,
    /// Version of the job's spec after the change.
    version: u32,
}

/// Answer in JSON: a job of which all or some tasks were killed.
#[derive(Debug, Serialize)]
struct Killed {
    name: String,
    /// Indexes of the killed tasks; null if all were killed.
    tasks: Option<BTreeSet<u32>>,
}

/// Report of the changes made: as text one by one, as JSON all at the end.
struct Report<T> {
    is_json: bool,
    done: Vec<T>,
}

impl<T: Serialize> Report<T> {
    const fn new(options: &Options) -> Self {
        Self { is_json: options.json, done: Vec::new() }
    }

    fn add(&mut self, done: T, text: &str) -> Result<(), Failure> {
        self.done.push(done);
        if self.is_json { Ok(()) } else { say(text) }
    }

    fn end(self) -> Result<(), Failure> {
        if !self.is_json {
            return Ok(());
        }
        crate::output::answer(true, &self.done, |_| String::new())
    }
}

/// Change of a job that is to be made.
pub(super) struct Wish<F> {
    pub name: String,
    pub op: Op,
    /// Place of the job in the user's file, if it comes from one.
    pub place: Option<Place>,
    /// Says what was done, given the job's number and version.
    pub text: F,
}

pub(crate) async fn submit(
    args: &SubmitArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let user = options.user()?;
    let read = (!is_program(&args.file)).then(|| jobfile::read_text(&args.file));
    let jobs = match read.transpose().map_err(Failure::BadInput)? {
        Some((file, text)) if is_script(&args.file, &text) => {
            let script::Prepared { spec, is_parsable, waits_for_end } =
                script::prepare(&file, &text, &args.script, user, client).await?;
            let tasks = show::count(spec.count, "task");
            let (name, uid) = submitter::submit(&file, spec, client).await?;
            let mut report = Report::new(options);
            let text = match is_parsable {
                true => uid.to_string(),
                false => format!("{name}: submitted as job {uid}, {tasks}"),
            };
            report.add(Changed { name: name.clone(), uid, version: 1 }, &text)?;
            report.end()?;
            if let Some(most) = args.wait.most {
                let waited =
                    wait(client, std::slice::from_ref(&name), most, options.json || is_parsable)
                        .await;
                // The exit code of a job that has ended says more than this failure.
                if !waits_for_end || client.job(&name).await?.ended.is_none() {
                    waited?;
                }
            }
            return if waits_for_end { script::wait_for_exit(&name, client).await } else { Ok(()) };
        }
        read => {
            args.script.check_unused()?;
            match read {
                Some((file, text)) => jobfile::jobs_in(&file, &text).map_err(Failure::BadInput)?,
                None => read_jobs(&args.file, &args.libraries).await?,
            }
        }
    };
    check_runs(&jobs, client).await?;
    let wish = |Job { spec, is_alloc_set, place, .. }: Job| {
        let spec = Box::new(owned(*spec, user));
        let name = spec.name.clone();
        let (kind, noun) = if is_alloc_set { ("alloc set", "alloc") } else { ("job", "task") };
        let tasks = match spec.run.every_machine {
            true => "a task on every machine".to_owned(),
            false => show::count(spec.count, noun),
        };
        let text = move |uid, _| format!("submitted as {kind} {uid}, {tasks}");
        Wish { name, op: Op::Submit { spec, is_alloc_set }, place: Some(place), text }
    };
    change(jobs.into_iter().map(wish).collect(), "submitted", &args.wait, options, client).await
}

/// Refuses jobs that no machine of the cell could run. Fake machines run any job: they share the address of
/// their process.
pub(super) async fn check_runs(jobs: &[Job], client: &mut Client) -> Result<(), Failure> {
    let Some(why_not) = jobs.iter().find_map(|job| job.why_not.as_ref()) else { return Ok(()) };
    let (machines, _) = client.list::<MachineStatus>(&Filter::default(), 2).await?;
    let are_real = match machines.as_slice() {
        [] => false,
        [_] => true,
        [a, b, ..] => a.address != b.address,
    };
    if are_real { Err(Failure::BadInput(why_not.clone())) } else { Ok(()) }
}

/// Makes changes one after the other, up to the first that is refused, and reports them; then waits for
/// the jobs if asked to. `done` is what the changes do to jobs, such as `updated`.
pub(super) async fn change<F: Fn(u64, u32) -> String>(
    wishes: Vec<Wish<F>>,
    done: &str,
    wait_args: &WaitArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let mut report = Report::new(options);
    let names: Vec<String> = wishes.iter().map(|wish| wish.name.clone()).collect();
    let mut session = Session::open(&mut *client, options.user()?).await?;
    let mut refused = Ok(());
    for (i, wish) in wishes.into_iter().enumerate() {
        if let Err(failure) = change_one(wish, &mut session, &mut report).await {
            refused = Err(and_left(failure, done, &names[i + 1..]));
            break;
        }
    }
    report.end()?;
    refused?;
    match wait_args.most {
        Some(most) => wait(client, &names, most, options.json).await,
        None => Ok(()),
    }
}

async fn change_one<F: Fn(u64, u32) -> String>(
    Wish { name, mut op, place, text }: Wish<F>,
    session: &mut Session<&mut Client>,
    report: &mut Report<Changed>,
) -> Result<(), Failure> {
    // An update without an owner keeps the job's present owner.
    if let Op::Update { spec } = &mut op
        && spec.user.is_empty()
    {
        spec.user = session.client().job(&name).await?.user;
    }
    let remark = remark(&op);
    let (uid, version) = match session.change(op).await.map_err(Failure::from) {
        Ok(Done::Job { uid, version }) => (uid, version),
        Ok(_) => return Err(wrong_answer().into()),
        Err(Failure::Rejected(rejected)) => {
            return Err(refusal(rejected, &name, place, session.client()).await);
        }
        Err(failure) => return Err(failure),
    };
    remark.inspect(|remark| note(&format!("{name}: {remark}")));
    let text = format!("{name}: {}", text(uid, version));
    report.add(Changed { name, uid, version }, &text)
}

/// Says what a change does otherwise than its file lets one expect.
fn remark(op: &Op) -> Option<&'static str> {
    if let Op::Submit { spec, .. } = op {
        let is_nameless = spec.has_ports() && !is_label(spec.service_name());
        return is_nameless.then_some(
            "nobody finds it by this name, which is no DNS label; `service.name` gives it one",
        );
    }
    let Op::Update { spec } = op else { return None };
    match (spec.scaled().is_some(), spec.moving_limits() != (false, false)) {
        (true, true) => Some("its count and its limits stay as the autoscaler has set them"),
        (true, false) => Some("its count stays as the autoscaler has set it"),
        (false, true) => Some("its limits under `auto` stay as the autoscaler has set them"),
        (false, false) => None,
    }
}

/// Says why the cell refuses a change of a job. If a field in the user's file is wrong, that is bad
/// input like any other, although only the cell can tell.
pub(super) async fn refusal(
    rejected: Rejected,
    name: &str,
    place: Option<Place>,
    client: &mut Client,
) -> Failure {
    match (&rejected, place) {
        (Rejected::Invalid { field, .. }, Some(place)) => {
            Failure::BadInput(format!("{}: {rejected}", place.of(field)))
        }
        (_, Some(_)) => nearest::hint(rejected, client).await.about(name),
        (_, None) => nearest::hint(rejected, client).await,
    }
}

/// Adds to a job's failure the names of the jobs that were `left` because of it.
fn and_left(failure: Failure, done: &str, left: &[String]) -> Failure {
    let mut names: Vec<&str> = left.iter().take(LEFT_COUNT_SHOWN).map(String::as_str).collect();
    if left.len() > names.len() {
        names.push("…");
    }
    match names.is_empty() {
        true => failure,
        false => failure.and(&format!("not {done} after that: {}", names.join(", "))),
    }
}

pub(crate) async fn update(
    args: &UpdateArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    if let (Some(job), Some(limit)) = (&args.job, args.time_limit) {
        super::require_rules(6, "change a time limit by itself", client).await?;
        let seconds = limit.as_millis().div_ceil(1000).try_into().unwrap_or(u32::MAX);
        let op = ExtendedOp::SetTimeLimit { job: job.clone(), seconds }.into();
        let text =
            |_, _| format!("its time limit is now {}", show::run_time(u64::from(seconds) * 1000));
        let wish = Wish { name: job.clone(), op, place: None, text };
        return change(vec![wish], "updated", &args.wait, options, client).await;
    }
    let text = |_, version| format!("updated to version {version}");
    let wishes = match (&args.undo, &args.file) {
        (Some(job), _) => {
            let op = match args.to {
                Some(to) => Op::Release { job: job.clone(), step: ReleaseStep::BackTo(to) },
                None => Op::Undo { job: job.clone() },
            };
            vec![Wish { name: job.clone(), op, place: None, text }]
        }
        (None, Some(file)) => {
            let jobs = read_jobs(file, &args.libraries).await?;
            check_runs(&jobs, client).await?;
            let wish = |Job { spec, place, .. }: Job| {
                let name = spec.name.clone();
                Wish { name, op: Op::Update { spec }, place: Some(place), text }
            };
            jobs.into_iter().map(wish).collect()
        }
        (None, None) => Vec::new(),
    };
    change(wishes, "updated", &args.wait, options, client).await
}

pub(crate) async fn kill(
    args: &KillArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let user = options.user()?;
    let wanted = read_names(&args.names)?;
    let mut report = Report::new(options);
    let mut failed: Option<Failure> = None;
    let mut session = Session::open(&mut *client, user).await?;
    for (job, indexes) in wanted.clone() {
        let op = Op::Kill { job: job.clone(), indexes: indexes.clone() };
        if let Err(error) = session.change(op).await {
            let failure = Failure::from(error);
            let Failure::Rejected(rejected) = failure else {
                failed = Some(failure);
                break;
            };
            // The other names are killed all the same.
            let failure = nearest::hint(rejected, session.client()).await;
            failed = Some(match failed {
                None => failure,
                Some(first) => first.and(&failure.to_string()),
            });
            continue;
        }
        let what = match &indexes {
            None => format!("{job}: killed"),
            Some(indexes) => {
                let count = u64::try_from(indexes.len()).unwrap_or(u64::MAX);
                format!("{job}: {} killed", show::count(count, "task"))
            }
        };
        let text = format!("{what}; running tasks are told to stop and have their grace period");
        report.add(Killed { name: job, tasks: indexes }, &text)?;
    }
    let done = failed.map_or(Ok(()), Err);
    report.end()?;
    done?;
    match args.wait.most {
        Some(most) => wait_for_end(client, &wanted, most).await,
        None => Ok(()),
    }
}

/// Reads names of jobs and tasks. Returns for each job the indexes of its tasks, or `None` for all
/// tasks.
pub(super) fn read_names(
    names: &[String],
) -> Result<BTreeMap<String, Option<BTreeSet<u32>>>, Failure> {
    let mut wanted: BTreeMap<String, Option<BTreeSet<u32>>> = BTreeMap::new();
    for name in names {
        let Some((job, index)) = name.rsplit_once('/') else {
            wanted.insert(name.clone(), None);
            continue;
        };
        let index = index.parse().map_err(|_| {
            Failure::BadInput(format!(
                "{name:?} does not name a task: write JOB/INDEX, such as web/0"
            ))
        })?;
        if let Some(indexes) = wanted.entry(job.to_owned()).or_insert_with(|| Some([].into())) {
            indexes.insert(index);
        }
    }
    Ok(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_jobs_and_tasks_are_told_apart() {
        let read = |names: &[&str]| {
            read_names(&names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>())
        };
        let wanted = read(&["web/3", "web/1", "batch", "both/1", "both", "both/2"]).unwrap();
        assert_eq!(wanted["web"], Some([1, 3].into()));
        assert_eq!([&wanted["batch"], &wanted["both"]], [&None, &None]);
        read(&["web/x"]).unwrap_err();
    }
}
