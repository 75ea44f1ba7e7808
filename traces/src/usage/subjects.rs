//! The names that samples may have: those of jobs, of the rows of services, and of pods.

use std::collections::BTreeMap;

use cell::{Job, Resources};
use serde::{Deserialize, Serialize};
use traces_model::error::TraceError;
use traces_model::history::{Arrival, BatchLog, History, Life, TaskNumber};
use traces_model::keys::TaskKey;
use traces_model::usage::curves::TaskRange;

use crate::stream::Stream;

/// What samples are about, as a position in one of the lists of [`Subjects`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Subject {
    Job(usize),
    ServiceRow(usize),
    Pod(usize),
}

impl Subject {
    pub(super) const fn position(self) -> usize {
        let (Self::Job(position) | Self::ServiceRow(position) | Self::Pod(position)) = self;
        position
    }
}

/// The error for a name that pods of several namespaces have.
pub(super) struct SeveralNamespaces;

/// The subjects of a workload. Each list of names is sorted, and has each name once.
#[derive(Default)]
pub(super) struct Subjects {
    jobs: Vec<Box<str>>,
    service_rows: Vec<Box<str>>,
    /// Written as `NAMESPACE/NAME`.
    pods: Vec<Box<str>>,
    /// The pods by their names alone; `None` if several namespaces have the name.
    pods_by_name: BTreeMap<Box<str>, Option<Subject>>,
    /// The tasks of each row of a service, ascending.
    tasks_of_rows: Vec<(TaskRange, Subject)>,
    /// The service of each row.
    services_of_rows: BTreeMap<Subject, Subject>,
    /// The pods that each task has been, in that order.
    pods_of_tasks: BTreeMap<TaskKey, Vec<Subject>>,
}

/// Equal tasks of one job.
pub(super) struct Tasks<'a> {
    /// The name of the job in a usage table.
    pub job_name: &'a str,
    pub range: TaskRange,
    pub request: Resources,
    /// The number of the first task in the history that is visited.
    pub number: TaskNumber,
    pub life: &'a Life,
}

impl Tasks<'_> {
    /// Returns when the tasks started according to the trace, or else `arrival_us`.
    pub(super) fn recorded_start_us(&self, log: &BatchLog, arrival_us: u64) -> u64 {
        match log.any_start_of(self.range.first) {
            // A window has skipped the work that the tasks would have done if they had not waited.
            Some(start) if self.life.arrival == Arrival::AtBeginning => {
                start.at_us.max(arrival_us.saturating_add(start.waited_us))
            }
            Some(start) => start.at_us,
            None => arrival_us,
        }
    }
}

/// Visits the whole history, or each piece of a long one, with its tasks.
pub(super) fn each_history(
    history: &History,
    stream: Option<&Stream>,
    mut visit: impl FnMut(&History, &mut dyn Iterator<Item = Tasks<'_>>) -> Result<(), TraceError>,
) -> Result<(), TraceError> {
    let Some(stream) = stream else { return visit(history, &mut tasks_of(history, |_| 1)) };
    stream.each_piece(history, &mut |piece| {
        visit(
            &piece.history,
            &mut tasks_of(&piece.history, |number| piece.folds[number as usize].count),
        )
    })
}

fn tasks_of(
    history: &History,
    count_of: impl Fn(TaskNumber) -> u32,
) -> impl Iterator<Item = Tasks<'_>> {
    let has_decisions = history.totals().has_decisions();
    let numbered = (0..).zip(history.cell.tasks().zip(&history.lives));
    numbered.map(move |(number, ((_, job, task), life))| Tasks {
        job_name: if has_decisions { without_part(job, life) } else { &job.name },
        range: TaskRange { first: life.key, count: count_of(number) },
        request: task.limit,
        number,
        life,
    })
}

/// A job of Google's may be in the cell in several parts, named `ID.PART`.
fn without_part<'a>(job: &'a Job, life: &Life) -> &'a str {
    match job.name.split_once('.') {
        Some((id, _)) if id.parse() == Ok(life.key.job) => id,
        _ => &job.name,
    }
}

fn sorted(mut names: Vec<Box<str>>) -> Vec<Box<str>> {
    names.sort_unstable();
    names.dedup();
    names
}

fn position(names: &[Box<str>], wanted: &str) -> Option<usize> {
    names.binary_search_by(|name| (**name).cmp(wanted)).ok()
}

impl Subjects {
    pub(super) fn of(history: &History, stream: Option<&Stream>) -> Result<Self, TraceError> {
        let rows = &history.log.service_rows;
        let mut jobs: Vec<Box<str>> = Vec::new();
        let mut names_of_services: BTreeMap<u64, Box<str>> = BTreeMap::new();
        each_history(history, stream, |_, all| {
            for Tasks { job_name, range, .. } in all {
                if jobs.last().is_none_or(|last| **last != *job_name) {
                    jobs.push(job_name.into());
                }
                if !rows.is_empty() && history.log.services.contains(&range.first.job) {
                    names_of_services.entry(range.first.job).or_insert_with(|| job_name.into());
                }
            }
            Ok(())
        })?;

        let mut subjects = Self {
            jobs: sorted(jobs),
            service_rows: sorted(rows.iter().map(|row| row.id[..].into()).collect()),
            ..Self::default()
        };
        for row in rows.iter() {
            let Some(subject) = subjects.service_row(&row.id) else { continue };
            let service =
                names_of_services.get(&row.tasks.first.job).and_then(|name| subjects.job(name));
            subjects.tasks_of_rows.push((row.tasks, subject));
            subjects.services_of_rows.extend(service.map(|service| (subject, service)));
        }
        subjects.tasks_of_rows.sort_unstable();
        subjects.add_pods(history);
        Ok(subjects)
    }

    fn add_pods(&mut self, history: &History) {
        let Some(kube) = &history.cell.kube else { return };
        let mut names_of_tasks: BTreeMap<TaskKey, Vec<Box<str>>> = BTreeMap::new();
        for (&task, pod) in kube.live.pods.iter().filter(|(_, pod)| !pod.name.is_empty()) {
            let Some(life) = history.lives.get(history.number(task) as usize) else { continue };
            let namespace = &kube.pod_of(task).namespace;
            let later = history.log.replacement_pods_of(life.key);
            let names = std::iter::once(&*pod.name).chain(later);
            names_of_tasks
                .insert(life.key, names.map(|name| format!("{namespace}/{name}").into()).collect());
        }

        self.pods = sorted(names_of_tasks.values().flatten().cloned().collect());
        for (position, path) in self.pods.iter().enumerate() {
            let name = path.split_once('/').map_or(&**path, |(_, name)| name);
            self.pods_by_name
                .entry(name.into())
                .and_modify(|pod| *pod = None)
                .or_insert(Some(Subject::Pod(position)));
        }
        for (task, names) in names_of_tasks {
            let mut pods: Vec<Subject> = names.iter().filter_map(|name| self.pod(name)).collect();
            pods.dedup();
            self.pods_of_tasks.insert(task, pods);
        }
    }

    pub(super) fn has_pods(&self) -> bool {
        !self.pods.is_empty()
    }

    pub(super) fn job(&self, name: &str) -> Option<Subject> {
        position(&self.jobs, name).map(Subject::Job)
    }

    fn service_row(&self, id: &str) -> Option<Subject> {
        position(&self.service_rows, id).map(Subject::ServiceRow)
    }

    fn pod(&self, path: &str) -> Option<Subject> {
        position(&self.pods, path).map(Subject::Pod)
    }

    /// Looks up an id. A pod's name needs its namespace only if several namespaces have that name.
    pub(super) fn find(
        &self,
        id: &str,
        namespace: Option<&str>,
    ) -> Result<Option<Subject>, SeveralNamespaces> {
        if let Some(subject) =
            self.service_row(id).or_else(|| self.job(id)).or_else(|| self.pod(id))
        {
            return Ok(Some(subject));
        }
        match (namespace, self.pods_by_name.get(id)) {
            (_, None) => Ok(None),
            (Some(namespace), Some(_)) => Ok(self.pod(&format!("{namespace}/{id}"))),
            (None, Some(pod)) => pod.map(Some).ok_or(SeveralNamespaces),
        }
    }

    /// Whether some subject has this id, in any namespace.
    pub(super) fn knows(&self, id: &str) -> bool {
        !matches!(self.find(id, None), Ok(None))
    }

    pub(super) fn name(&self, subject: Subject) -> &str {
        match subject {
            Subject::Job(position) => &self.jobs[position],
            Subject::ServiceRow(position) => &self.service_rows[position],
            Subject::Pod(position) => &self.pods[position],
        }
    }

    /// Returns a name that a message can show.
    pub(super) fn example(&self) -> &str {
        self.pods.first().or(self.jobs.first()).map_or("", |name| name)
    }

    pub(super) fn service_of_row(&self, row: Subject) -> Option<Subject> {
        self.services_of_rows.get(&row).copied()
    }

    /// Returns the tasks of the rows of services, ascending, each with its row.
    pub(super) fn tasks_of_rows(&self) -> &[(TaskRange, Subject)] {
        &self.tasks_of_rows
    }

    /// Returns the subjects that stand for this task alone, or for its row.
    pub(super) fn of_task(&self, task: TaskKey) -> &[Subject] {
        if let Some(pods) = self.pods_of_tasks.get(&task) {
            return pods;
        }
        let next = self.tasks_of_rows.partition_point(|(tasks, _)| tasks.first <= task);
        match self.tasks_of_rows[..next].last() {
            Some((tasks, row)) if tasks.contains(task) => std::slice::from_ref(row),
            _ => &[],
        }
    }
}
