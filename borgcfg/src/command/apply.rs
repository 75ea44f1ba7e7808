//! `apply` and `diff`: bring the cell to what files say, or show what they say otherwise.
//!
//! A file holds the whole spec of a job, so nothing is merged: a job is new, has another spec, or is left alone. The
//! master tries all changes on a copy of its state first, and none is made if it would refuse one.

mod files;
mod saved;

use std::path::PathBuf;
use std::time::Duration;

use cell::live::Op;
use cell::live::view::{Action, Difference, JobPlan, Plan};
use clap::Args;
use client::{Client, Repeat, Session};
use jobfile::{Job, owned};
use proto::plan::{PlanQuery, PlannedJob};
use proto::wire;
use serde_json::Value;

use self::saved::SavedPlan;
use super::change::{Wish, change, check_runs, refusal};
use super::wait::{WaitArgs, wait, wait_for_end};
use crate::failure::Failure;
use crate::jsonnet::Libraries;
use crate::options::Options;
use crate::output::{answer, note, say};
use crate::show;

/// Longest time that pruned jobs take to end: the longest grace period, and a minute.
const END_MAX: Duration = Duration::from_secs(3_660);

/// Exit code with `--exit-code` if there are differences.
const DIFFERENT: i32 = 3;

#[derive(Args, Debug)]
pub(crate) struct ApplyArgs {
    /// Job files, or folders of job files
    #[arg(value_name = "FILE|DIR", required_unless_present = "from_plan")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    libraries: Libraries,
    /// Put the jobs in this group
    ///
    /// The command also lists your jobs in the group that are missing from the files.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Kill your jobs in the group that are missing from the files
    #[arg(long, requires = "group")]
    prune: bool,
    /// Confirm that --prune may kill all COUNT jobs of the group
    #[arg(long, value_name = "COUNT")]
    yes: Option<usize>,
    /// Only show what would change, restart or not fit
    #[arg(long)]
    plan: bool,
    /// Save the plan in this file
    #[arg(long, value_name = "FILE", requires = "plan")]
    out: Option<PathBuf>,
    /// Exit with code 3 if the plan changes anything
    #[arg(long, requires = "plan")]
    exit_code: bool,
    /// Apply a saved plan, unless one of its jobs was changed since
    #[arg(long, value_name = "FILE", conflicts_with_all = ["paths", "group"])]
    from_plan: Option<PathBuf>,
    #[command(flatten)]
    wait: WaitArgs,
}

#[derive(Args, Debug)]
pub(crate) struct DiffArgs {
    /// Job files, or folders of job files
    #[arg(value_name = "FILE|DIR", required = true)]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    libraries: Libraries,
    /// Compare as `apply --group` would
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Exit with code 3 if there are differences
    #[arg(long)]
    exit_code: bool,
}

/// The jobs that the cell should have.
struct Wanted {
    jobs: Vec<Job>,
    group: Option<String>,
    prunes: bool,
}

impl Wanted {
    fn new(mut jobs: Vec<Job>, group: Option<String>, prunes: bool) -> Self {
        for job in jobs.iter_mut().filter(|_| group.is_some()) {
            job.spec.group.clone_from(&group);
        }
        Self { jobs, group, prunes }
    }

    /// Asks the cell what would change; with `places`, also whether there is room.
    async fn plan(
        &self,
        user: &str,
        places: bool,
        client: &mut Client,
    ) -> Result<Vec<JobPlan>, Failure> {
        check_runs(&self.jobs, client).await?;
        let jobs = self
            .jobs
            .iter()
            .map(|job| PlannedJob { spec: job.spec.clone(), is_alloc_set: job.is_alloc_set });
        let (user, group) = (user.to_owned(), self.group.clone());
        let message = wire::PlanRequest::try_from(PlanQuery {
            user,
            jobs: jobs.collect(),
            group,
            prunes: self.prunes,
            places,
        })?;
        let plan = client.ask(Repeat::Patiently, |mut service| {
            let message = message.clone();
            async move { client::answer::<_, Plan>(service.plan(message).await) }
        });
        Ok(plan.await?.jobs)
    }

    /// Fails with the first change that the cell would refuse.
    async fn check(&self, plan: &[JobPlan], client: &mut Client) -> Result<(), Failure> {
        let Some((name, rejected)) =
            plan.iter().find_map(|it| Some((&it.name, it.refused.clone()?)))
        else {
            return Ok(());
        };
        let place =
            self.jobs.iter().find(|job| job.spec.name == *name).map(|job| job.place.clone());
        Err(refusal(rejected, name, place, client).await.and("nothing was applied"))
    }
}

pub(crate) async fn apply(
    args: &ApplyArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let saved = args.from_plan.as_deref().map(SavedPlan::read).transpose()?;
    let wanted = match &saved {
        Some(saved) => saved.wanted(),
        None => Wanted::new(
            files::read(&args.paths, &args.libraries).await?,
            args.group.clone(),
            args.prune,
        ),
    };
    user_files::check_outputs(&args.out).map_err(|error| Failure::BadInput(error.to_string()))?;
    let plan = wanted.plan(options.user()?, args.plan, client).await?;
    saved.iter().try_for_each(|saved| saved.check(&plan))?;
    if args.plan {
        answer(options.json, &plan, |all| {
            lines(all, |job| [differences(job), effects(job)].concat())
        })?;
        wanted.check(&plan, client).await?;
        args.out.iter().try_for_each(|out| SavedPlan::write(out, &wanted, &plan))?;
        end_if_different(args.exit_code, &plan);
        return Ok(());
    }
    wanted.check(&plan, client).await?;
    prune(&plan, args.yes, options, client).await?;
    let names: Vec<String> = wanted.jobs.iter().map(|it| it.spec.name.clone()).collect();
    carry_out(wanted.jobs, &plan, options, client).await?;
    match args.wait.most {
        Some(most) => wait(client, &names, most, options.json).await,
        None => Ok(()),
    }
}

/// Kills the jobs that the plan prunes, and waits for their end: their successors may need their ports or quota.
async fn prune(
    plan: &[JobPlan],
    yes: Option<usize>,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let names: Vec<&str> =
        plan.iter().filter(|it| it.change == Action::Prune).map(|it| &*it.name).collect();
    if names.is_empty() {
        return Ok(());
    }
    let stays = |job: &JobPlan| {
        matches!(job.change, Action::None | Action::Update)
            && job.fields.iter().all(|it| it.field != "group")
    };
    if !plan.iter().any(stays) && yes != Some(names.len()) {
        return Err(Failure::Failed(format!(
            "the files have none of the group's jobs ({}); `--yes {}` kills them all; nothing was applied",
            names.join(", "),
            names.len()
        )));
    }
    let mut session = Session::open(&mut *client, options.user()?).await?;
    for &name in &names {
        session.change(Op::Kill { job: name.to_owned(), indexes: None }).await?;
        let text = format!("{name}: killed, because no file has it");
        if options.json { note(&text) } else { say(&text)? }
    }
    wait_for_end(client, &names.iter().map(|&name| (name.to_owned(), None)).collect(), END_MAX)
        .await
}

async fn carry_out(
    jobs: Vec<Job>,
    plan: &[JobPlan],
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let (others, planned) = plan.split_at(plan.len().saturating_sub(jobs.len()));
    for stray in others.iter().filter(|it| it.change == Action::Stray) {
        note(&lines(std::slice::from_ref(stray), differences));
    }
    let mut wishes = Vec::new();
    for (Job { spec, is_alloc_set, place, .. }, plan) in jobs.into_iter().zip(planned) {
        let (name, is_new) = (spec.name.clone(), plan.change == Action::New);
        if plan.change == Action::None {
            if !options.json {
                say(&format!("{name}: nothing to do"))?;
            }
            continue;
        }
        let op = match is_new {
            true => Op::Submit { spec: Box::new(owned(*spec, options.user()?)), is_alloc_set },
            false => Op::Update { spec },
        };
        let text = move |uid, version| match is_new {
            true => format!("submitted as job {uid}"),
            false => format!("updated to version {version}"),
        };
        wishes.push(Wish { name, op, place: Some(place), text });
    }
    if wishes.is_empty() && !options.json {
        return Ok(());
    }
    change(wishes, "applied", &WaitArgs { most: None }, options, client).await
}

pub(crate) async fn diff(
    args: &DiffArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let wanted =
        Wanted::new(files::read(&args.paths, &args.libraries).await?, args.group.clone(), false);
    let user = options.user()?;
    let plan = wanted.plan(user, false, client).await?;
    let drift = |job: &JobPlan| {
        job.changed_by
            .iter()
            .filter(|by| *by != user)
            .map(|by| format!("last changed by {by}"))
            .collect()
    };
    answer(options.json, &plan, |all| lines(all, |job| [differences(job), drift(job)].concat()))?;
    end_if_different(args.exit_code, &plan);
    Ok(())
}

fn end_if_different(is_asked: bool, plan: &[JobPlan]) {
    if is_asked && plan.iter().any(|it| !matches!(it.change, Action::None | Action::Stray)) {
        std::process::exit(DIFFERENT);
    }
}

/// Returns the lines about all jobs, each with its job's name before it.
fn lines(plan: &[JobPlan], about: impl Fn(&JobPlan) -> Vec<String>) -> String {
    let lines = plan
        .iter()
        .flat_map(|job| about(job).into_iter().map(|line| format!("{}: {line}", job.name)));
    lines.collect::<Vec<_>>().join("\n")
}

pub(super) fn difference(it: &Difference) -> String {
    let value =
        |value: &Value| if value.is_null() { "nothing".to_owned() } else { value.to_string() };
    format!("{}: {} → {}", it.field.escape_debug(), value(&it.before), value(&it.after))
}

fn differences(job: &JobPlan) -> Vec<String> {
    let mut lines = match job.change {
        Action::New if job.refused.is_some() => Vec::new(),
        Action::New => vec![format!("new, {}", show::count(job.task_count, "task"))],
        Action::None => vec!["the same".to_owned()],
        Action::Update => job.fields.iter().map(difference).collect(),
        Action::Stray => {
            vec!["is in the group and in no file; `apply --prune` kills it".to_owned()]
        }
        Action::Prune => vec!["would be killed, because no file has it".to_owned()],
    };
    lines.extend(job.refused.iter().map(|why| format!("would be refused: {why}")));
    lines
}

fn effects(job: &JobPlan) -> Vec<String> {
    let tasks = |count| show::count(count, "task");
    let is_in_place =
        job.change == Action::Update && job.refused.is_none() && job.restart_count == 0;
    let all = [
        is_in_place.then(|| "changes in place, without a restart".to_owned()),
        (job.restart_count > 0).then(|| {
            format!("restarts {}, {} at a time", tasks(job.restart_count), job.at_once_count)
        }),
        (job.victim_count > 0)
            .then(|| format!("preempts {} of lower priority", tasks(job.victim_count))),
        (job.no_room_count > 0).then(|| format!("finds no room for {}", tasks(job.no_room_count))),
    ];
    all.into_iter().flatten().collect()
}
