//! Makes a history of machines and the rows of jobs.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use cell::{Band, DomainKind, Job, Machine, MilliCpu, Spread, Task, UserId};
use traces_model::doctor::Examiner;
use traces_model::error::{TraceError, quoted};
use traces_model::finding::FindingKind;
use traces_model::history::{Arrival, BatchLog, History, ServiceRow, Start};
use traces_model::keys::small;
use traces_model::scale::priority_of;
use traces_model::speeds::{Profile, WorkUnit};
use traces_model::submissions::{NEVER_STARTED, Run, Submission, Submissions, job_of_alike};
use traces_model::usage::curves::TaskRange;

use super::division::{Adjustment, Divider, Division};
use super::read::{JobRow, Jobs};
use super::rooms::Rooms;
use super::span::{self, CPU, Part};
use crate::format::{Parents, Reader};
use crate::machines::gigabytes::{self, Request};

pub(super) const DAY_US: u64 = 86_400_000_000;

/// Times from this on are dates: it is in 1985, and no trace lasts fifteen years.
pub(crate) const DATE_US_MIN: u64 = 500_000_000_000_000;

const NO_SUCH_GPUS: &str = "jobs that ask for a GPU type which none of their machines has, left out unless you add --columns gpu-type=-";
const SPREAD: &str =
    "jobs that are too large for one GPU type's share of a node, and span such shares";
const REDUCED: &str = "jobs that are too large for one GPU type's share of a node, and get only its cores and memory unless you add --columns gpu-type=-";
const DIVIDED_EVENLY: &str = "jobs on parts of several nodes, whose cores are divided evenly although the recorded schedule may have differed";

/// What the machines have.
#[derive(Clone, Copy)]
struct Has {
    cpu: bool,
    ram: bool,
    gpu: bool,
}

/// Builds the history. The id of a job in it is its position among the rows, from 1.
pub(crate) fn build(
    reader: &mut Reader<'_>,
    mut machines: Vec<Machine>,
    mut jobs: Jobs,
) -> Result<History, TraceError> {
    let examiner = &mut reader.examiner;
    let has = Has {
        cpu: machines.iter().any(|it| it.capacity.cpu.0 > 0),
        ram: machines.iter().any(|it| it.capacity.ram.0 > 0),
        gpu: machines.iter().any(|it| it.capacity.gpu_count > 0),
    };
    if !has.cpu && !has.gpu && !machines.is_empty() {
        return Err(reader.source.error("its machines have neither CPUs nor GPUs"));
    }
    if !has.cpu {
        // Policies and metrics go by CPU first, so it stands in for the GPUs.
        machines
            .iter_mut()
            .for_each(|it| it.capacity.cpu = MilliCpu(u64::from(it.capacity.gpu_count) * 1000));
        examiner
            .tell(&jobs.file, "the machines state no CPUs, so each GPU counts as one core".into());
    }
    if !has.ram && jobs.rows.iter().any(|job| job.ram.is_some_and(|it| it > 0)) {
        examiner.tell(
            &jobs.file,
            "the machines state no memory, so it does not constrain placement".into(),
        );
    }
    let wants_gpus = jobs.rows.iter().any(|job| job.milli_gpu > 0);
    if has.gpu && !wants_gpus {
        examiner.tell(
            &jobs.file,
            format!("the machines have GPUs, but no job asks for one; {}", jobs.gpu_advice),
        );
    }
    let remedy = match &reader.source.reading {
        reading if reading.catalogue.is_some() => gigabytes::remedy_for("catalogue."),
        reading if reading.cluster.is_empty() => gigabytes::remedy_for("machine."),
        _ => "write Gi in --cluster".to_owned(),
    };
    let requests = jobs.rows.iter().filter_map(|job| {
        let nodes = u64::from(job.nodes.max(1));
        Some(Request {
            job: &job.name,
            milli_cpu: job.milli_cpu.unwrap_or(0) / nodes,
            bytes: job.ram? / nodes,
        })
    });
    if let Some(warning) = gigabytes::near_misses(machines.iter(), requests, &remedy) {
        examiner.tell(&jobs.file, warning);
    }
    let origin_us = set_clock(&jobs, examiner);
    let whole_nodes = super::mixed_nodes::divide(&mut machines, &jobs, examiner)
        .map_err(|problem| reader.source.error(problem))?;
    let rooms = Rooms::of(&mut machines, &mut jobs, examiner);
    super::components::merge_cramped(
        &mut jobs,
        &rooms,
        &whole_nodes,
        &|job| amounts(job, has),
        examiner,
    );
    let divider = Divider { spans: jobs.spans, whole_nodes };
    let dependencies = dependencies(&jobs, examiner)?;
    if dependencies.is_empty() {
        reader.parents = Parents::None;
    }
    // A job comes no earlier than those that it follows.
    let mut earliest_us: Vec<u64> =
        jobs.rows.iter().map(|job| job.submit.unwrap_or_default() - origin_us).collect();
    if reader.options.follows_parents {
        for at in traces_model::order::in_order(&dependencies) {
            let latest_us = dependencies[&at].iter().map(|&it| earliest_us[it]).max().unwrap_or(0);
            earliest_us[at] = earliest_us[at].max(latest_us);
        }
    }
    let mut submissions = Submissions::new(reader.options);
    submissions.set_machines(machines);
    // All tasks are counted before any is made.
    let (mut task_count, mut has_gangs) = (0, false);
    let mut kept: Vec<usize> = Vec::with_capacity(jobs.rows.len());
    for (at, job) in jobs.rows.iter().enumerate() {
        let mut remark = |kind, rows| jobs.remark(examiner, kind, rows, job);
        let Some(room) = rooms.get(job) else {
            match &job.gpu_type {
                Some(name) => {
                    let detail = || format!("job {} for {}", job.name, quoted(name));
                    examiner.remark(
                        FindingKind::OrphanConstraint,
                        NO_SUCH_GPUS,
                        &jobs.place(job),
                        detail,
                    );
                }
                None => remark(
                    FindingKind::OrphanConstraint,
                    "jobs of partitions without machines, left out",
                ),
            }
            continue;
        };
        if !submissions.is_in_time(earliest_us[at]) {
            continue;
        }
        // They would take nothing, and count as jobs that did not wait.
        if !has.cpu && wants_gpus && job.milli_gpu == 0 {
            remark(
                FindingKind::MissingCapacity,
                "jobs without GPUs, left out because the machines state no CPUs",
            );
            continue;
        }
        if job.milli_gpu % 1000 != 0 && (job.milli_gpu > 1000 || job.nodes > 1) {
            remark(
                FindingKind::ClippedValue,
                "jobs with a fraction beyond one GPU, rounded up to whole GPUs",
            );
        }
        if job.milli_cpu.is_none() && has.cpu {
            remark(
                FindingKind::ImputedValue,
                "jobs without CPUs, taken to need a core or one for each GPU",
            );
        }
        if job.run() == Run::Never {
            remark(FindingKind::MissingValue, NEVER_STARTED);
        }
        if job.run() == Run::Unmeasured {
            remark(
                FindingKind::ImputedValue,
                "jobs without a run time, taken to run as long as others",
            );
        }
        let Division { parts, adjustment } = divider.divide(job, amounts(job, has), &room.sizes);
        let (part_count, milli_cpu) = (Part::count_all(&parts), parts[parts.len() - 1].each[CPU]);
        let fills_nodes = || room.sizes.iter().any(|(size, _)| size.cpu.0 == milli_cpu);
        if job.nodes > 1 && job.hosts > 0 && job.milli_gpu == 0 && !fills_nodes() {
            remark(FindingKind::SplitJob, DIVIDED_EVENLY);
        }
        match adjustment {
            Some(Adjustment::Spread) => remark(FindingKind::SplitJob, SPREAD),
            Some(Adjustment::Reduced) => remark(FindingKind::ClippedValue, REDUCED),
            None if part_count > u64::from(job.nodes) => {
                remark(FindingKind::SplitJob, "jobs that are larger than a node, and span nodes");
            }
            None => {}
        }
        if job.bounds.is_some() && (part_count > 1 || job.service > 0 || job.is_gang == Some(false))
        {
            let problem =
                "an elastic job is one row, and a gang of `tasks` that each fit a machine";
            return Err(jobs.place(job).field("max-tasks", problem));
        }
        has_gangs |= is_gang(job, part_count) || job.is_component;
        task_count = part_count
            .saturating_mul(job.bounds.map_or(job.tasks, |it| it[1]).into())
            .saturating_add(task_count);
        submissions.check_room(task_count).map_err(|it| jobs.place(job).field("tasks", it))?;
        kept.push(at);
    }
    if kept.is_empty()
        && let Some((job, name)) = jobs
            .rows
            .iter()
            .filter(|job| rooms.get(job).is_none())
            .find_map(|job| Some((job, job.gpu_type.as_ref()?)))
    {
        let problem = format!(
            "no machine has {}, and no job is left; to ignore the types, add --columns gpu-type=-",
            quoted(name)
        );
        return Err(jobs.place(job).field("gpu-type", problem));
    }
    submissions.reserve(task_count).map_err(|problem| reader.source.error(problem))?;
    submissions.cell.users = std::mem::take(&mut jobs.users.all).into();
    // The first row of a service gives it its place and its id.
    let mut first_of = vec![None; jobs.services.all.len()];
    let leader = |at: usize| match jobs.rows[at].service as usize {
        0 => at,
        service => *first_of[service].get_or_insert(at),
    };
    let leaders: Vec<usize> = (0..jobs.rows.len()).map(leader).collect();
    // Tasks with other rules or another priority are another job of the cell, with the same id.
    let rules = |at: usize| {
        let job = &jobs.rows[at];
        (
            leaders[at],
            (job.partition, job.features, &job.gpu_type),
            job.per_machine,
            job.priority,
            job.milli_gpu > 0 && !job.is_component,
        )
    };
    if jobs.services.all.len() > 1 {
        kept.sort_by_key(|&at| rules(at));
    }
    drop(earliest_us);
    let none = BTreeMap::new();
    let obeyed = if reader.options.follows_parents { &dependencies } else { &none };
    let log = log(&jobs, (&kept, &leaders), obeyed, origin_us, examiner);
    let groups: Vec<&[usize]> =
        kept.chunk_by(|&a, &b| leaders[a] == leaders[b] && rules(a) == rules(b)).collect();
    let plain =
        job_of_alike(String::new(), UserId(0), priority_of(Band::Free), 0, Default::default());
    let mut requested_us = Vec::new();
    let mut services = BTreeSet::new();
    let mut service_rows = Vec::new();
    let mut extra_columns = std::mem::take(&mut jobs.extra_columns);
    for rows in groups {
        let number = leaders[rows[0]] as u64 + 1;
        let name = match jobs.rows[rows[0]].service as usize {
            0 => std::mem::take(&mut jobs.rows[rows[0]].name),
            service => jobs.services.all[service].clone(),
        };
        let first = &jobs.rows[rows[0]];
        requested_us.extend(first.requested.map(|us| (number, us)));
        let room = |job: &JobRow| rooms.get(job).expect("it was kept");
        let (mut tasks, mut is_one) = (Vec::new(), !has_gangs);
        for job in rows.iter().map(|&at| &jobs.rows[at]) {
            let parts = divider.divide(job, amounts(job, has), &room(job).sizes).parts;
            let (before, part_count) = (tasks.len(), Part::count_all(&parts));
            tasks.reserve_exact(usize::try_from(part_count * u64::from(job.tasks)).unwrap_or(0));
            for Part { count, each } in parts {
                let limit = span::limit(each, has.ram && job.ram.is_some());
                for _ in 0..count * u64::from(job.tasks) {
                    tasks.push(Task::new(
                        u32::try_from(tasks.len()).expect("they were counted"),
                        limit,
                    ));
                }
            }
            is_one |= is_gang(job, part_count) && rows.len() == 1 || job.is_component;
            let first_task = submissions.add_tasks(
                tasks.len() - before,
                job.priority,
                submission(job, number, origin_us),
            );
            if tasks.len() > before {
                extra_columns.set_first_task(job, submissions.key(first_task));
            }
            if job.service > 0 && !job.is_component && tasks.len() > before {
                services.insert(number);
                let tasks = TaskRange {
                    first: submissions.key(first_task),
                    count: small(tasks.len() - before),
                };
                service_rows
                    .extend(jobs.has_ids.then(|| ServiceRow { id: job.name.clone(), tasks }));
            }
            if let Some([_, most]) = job.bounds {
                let limit = tasks[0].limit;
                tasks.extend((job.tasks..most).map(|index| Task::new(index, limit)));
                submissions.add_spare_tasks(most - job.tasks);
            }
        }
        let max_per_domain = Some(first.per_machine).filter(|&most| most > 0);
        let job = Job {
            name,
            user: UserId(first.user),
            priority: first.priority,
            constraints: room(first).constraints.clone(),
            different_machines: first.nodes > 1 && !first.is_component,
            spread: max_per_domain.map_or(Vec::new(), |_| {
                vec![Spread { domain: DomainKind::Machine, max_per_domain }]
            }),
            ..plain.clone()
        };
        if is_one || tasks.len() == 1 {
            submissions.push_job(Job { tasks: tasks.into(), ..job });
            continue;
        }
        if first.per_machine > 0 {
            let problem =
                "it cannot hold for independent tasks beside gangs: add --columns gang=false";
            return Err(jobs.place(first).field("per-machine", problem));
        }
        // Beside gangs, the scheduler takes every job for one. So independent tasks become a job each.
        for task in tasks {
            submissions.push_job(Job { tasks: vec![task].into(), ..job.clone() });
        }
    }
    let id = |at: usize| leaders[at] as u64 + 1;
    let dependencies = dependencies.into_iter().filter(|_| reader.options.follows_parents);
    let dependencies = dependencies.map(|(at, before)| {
        (id(at), before.into_iter().map(id).filter(|&it| it != id(at)).collect())
    });
    let mut history = submissions.finish(&reader.source.given)?;
    history.gangs = has_gangs;
    history.log = log;
    history.log.services = services.into();
    history.log.service_rows = service_rows.into();
    history.log.extra_columns = extra_columns.finish(&jobs.rows, origin_us).into();
    history.requested_us = BTreeMap::from_iter(requested_us).into();
    history.dependencies = dependencies.collect();
    if !history.dependencies.is_empty() {
        history.end_us = history.end_us.max(history.last_end_us()).min(reader.options.until_us);
    }
    Ok(history)
}

fn is_gang(job: &JobRow, part_count: u64) -> bool {
    job.bounds.is_some()
        || (part_count > 1 || job.tasks > 1) && job.is_gang.unwrap_or(part_count > 1)
}

fn amounts(job: &JobRow, has: Has) -> span::Amounts {
    let by_gpus =
        if job.milli_gpu > 0 || !has.cpu { job.milli_gpu } else { 1000 * u64::from(job.nodes) };
    let cpu = job.milli_cpu.filter(|_| has.cpu).unwrap_or(by_gpus);
    [cpu, job.ram.filter(|_| has.ram).unwrap_or(0), job.milli_gpu, job.disk]
}

fn submission(job: &JobRow, number: u64, origin_us: u64) -> Submission {
    let at_us = job.submit.unwrap_or_default() - origin_us;
    let end_us = job.end.map(|us| us.saturating_sub(origin_us));
    Submission {
        number,
        at_us,
        arrival: Arrival::FromOutside,
        run: job.run(),
        killed_us: end_us.filter(|_| matches!(job.run(), Run::Never | Run::Endless)),
        last_us: end_us.unwrap_or(0).max(at_us + job.duration.unwrap_or(0)),
    }
}

/// Returns the time from which the trace's clock counts: the midnight before the first job, if the times are dates.
pub(crate) fn origin_us(jobs: &Jobs) -> u64 {
    let first_us = jobs.rows.iter().filter_map(|job| job.submit).min().unwrap_or(0);
    if first_us < DATE_US_MIN { 0 } else { first_us - first_us % DAY_US }
}

fn set_clock(jobs: &Jobs, examiner: &mut Examiner) -> u64 {
    let origin_us = origin_us(jobs);
    let origin =
        i64::try_from(origin_us).ok().and_then(|us| jiff::Timestamp::from_microsecond(us).ok());
    if let Some(origin) = origin.filter(|_| origin_us > 0) {
        let day = origin.strftime("%Y-%m-%d");
        examiner.tell(&jobs.file, format!("the trace's clock begins at {day} 00:00"));
    }
    origin_us
}

/// Returns the recorded starts, the accounts and the profiles of the rows that are kept.
fn log(
    jobs: &Jobs,
    (kept, leaders): (&[usize], &[usize]),
    before: &BTreeMap<usize, Vec<usize>>,
    origin_us: u64,
    examiner: &mut Examiner,
) -> BatchLog {
    let (mut log, id) = (BatchLog::default(), |at: usize| leaders[at] as u64 + 1);
    log.origin_us = origin_us;
    if jobs.accounts.all.len() > 1 {
        log.accounts = jobs.accounts.all.clone().into();
        log.account_of =
            BTreeMap::from_iter(kept.iter().map(|&at| (id(at), jobs.rows[at].account))).into();
    }
    let profile = |job: &JobRow| {
        let mut profile = Profile::default();
        profile.kind = job.kind;
        profile.task_counts = job.bounds.map(|[least, most]| [least, job.tasks, most]);
        profile.unit = if job.steps.is_some() { WorkUnit::Steps } else { WorkUnit::Time };
        profile
    };
    let profiles = kept.iter().map(|&at| (id(at), profile(&jobs.rows[leaders[at]])));
    log.profiles = BTreeMap::from_iter(profiles.filter(|it| it.1 != Profile::default())).into();
    for &at in kept.iter().filter(|&&at| jobs.rows[at].kind != jobs.rows[leaders[at]].kind) {
        let rows = "rows of another kind than their job's first, whose kind they get";
        jobs.remark(examiner, FindingKind::ClippedValue, rows, &jobs.rows[at]);
    }
    if !log.profiles.is_empty() {
        log.kinds = jobs.kinds.all.clone().into();
    }
    // The rows of a service start one by one.
    if !jobs.has_waits || jobs.rows.iter().any(|it| it.service > 0 && !it.is_component) {
        return log;
    }
    let ran = || {
        kept.iter().copied().filter(|&at| jobs.rows[at].run() != Run::Never && leaders[at] == at)
    };
    let start = |at: usize| {
        let job = &jobs.rows[at];
        let others = before.get(&at).into_iter().flatten().map(|&it| &jobs.rows[it]);
        let ends_us =
            others.filter_map(|it| it.end.or(it.start.zip(it.duration).map(|it| it.0 + it.1)));
        let (submit_us, start_us) = (job.submit?, job.start.filter(|&it| Some(it) >= job.submit)?);
        let waited_us = start_us.saturating_sub(ends_us.fold(submit_us, u64::max));
        Some(Start::new(id(at), start_us - origin_us, waited_us))
    };
    let said = log.set_starts(ran().filter_map(start).collect(), ran().count());
    said.into_iter().for_each(|it| examiner.tell(&jobs.file, it));
    log
}

/// Returns for each row that follows others the positions of these.
fn dependencies(
    jobs: &Jobs,
    examiner: &mut Examiner,
) -> Result<BTreeMap<usize, Vec<usize>>, TraceError> {
    let mut before: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    if jobs.rows.iter().all(|job| job.after.is_empty()) {
        return Ok(before);
    }
    // Never iterated. `None`: several jobs have the name.
    let mut position_of: HashMap<&str, Option<usize>> = HashMap::new();
    for (at, job) in jobs.rows.iter().enumerate() {
        position_of.entry(&job.name).and_modify(|it| *it = None).or_insert(Some(at));
    }
    for (at, job) in jobs.rows.iter().enumerate() {
        // Blanks separate ids too, unless they are part of one.
        let names = job.after.iter().flat_map(|name| {
            name.splitn(if position_of.contains_key(&**name) { 1 } else { usize::MAX }, ' ')
        });
        for name in names.filter(|name| !name.is_empty()) {
            // pandas makes floats of a column of numbers that has gaps.
            let found = position_of.get(name).or_else(|| position_of.get(name.strip_suffix(".0")?));
            match found {
                Some(Some(other)) => before.entry(at).or_default().push(*other),
                Some(None) => {
                    return Err(jobs
                        .place(job)
                        .field("after", format!("several jobs have the id {name:?}")));
                }
                None => {
                    let rows = "dependencies on jobs that are not there, taken as finished";
                    let said = || format!("job {} after {name}", job.name);
                    examiner.remark(FindingKind::OrphanTask, rows, &jobs.place(job), said);
                }
            }
        }
    }
    match traces_model::order::in_a_cycle(&before).map(|at| &jobs.rows[at]) {
        Some(job) => {
            Err(jobs.place(job).field("after", "the job waits for a cycle of dependencies"))
        }
        None => Ok(before),
    }
}
