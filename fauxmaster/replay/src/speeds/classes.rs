//! The speeds of all tasks of a history. Tasks of one kind and size are a class, for which the table is asked once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::{JobId, Machine, Resources, TaskId};
use scheduler::own::view::Profiles;
use traces_model::history::History;
use traces_model::speeds::{Profile, WorkUnit};

use super::{Place, SPANS, Span, Speeds};

#[derive(Debug)]
pub(crate) struct Classes {
    kinds: Arc<[String]>,
    /// The names of the machine types, ascending, and the position there of each machine's.
    pub types: Vec<String>,
    pub type_of: Vec<usize>,
    /// The most milli-GPUs and milli-cores that a machine of each type has.
    largest: Vec<[u64; 2]>,
    has_racks: bool,
    /// The profile of each job, and the number of its first task.
    jobs: Vec<(Profile, usize)>,
    /// The class of each task. For an elastic job it is that of the job if this task is its last.
    class_of: Vec<u32>,
    all: Vec<Class>,
}

#[derive(Debug)]
pub(crate) struct Class {
    pub kind: u32,
    pub size: u32,
    is_gang: bool,
    /// For each type, the speeds by span.
    pub speeds: Vec<[f64; 3]>,
    /// The highest of these on one machine, or if it can run on none, on several.
    pub best: f64,
}

impl Class {
    /// Whether it can run on a type, however a policy divides it among the machines of a rack.
    pub(crate) fn allows(&self, of_type: usize, is_spread: bool) -> bool {
        self.speeds[of_type][1] > 0.0 && (is_spread || self.speeds[of_type][0] > 0.0)
    }

    /// Whether it has to stay in one rack on some type.
    pub(crate) fn needs_rack(&self) -> bool {
        self.speeds.iter().any(|it| it[1] > 0.0 && it[2] == 0.0)
    }
}

fn add([gpus, cores]: [u64; 2], limit: &Resources) -> [u64; 2] {
    [gpus + limit.gpu.total().0, cores + limit.cpu.0]
}

impl Classes {
    pub(crate) fn new(history: &History, table: Option<&Speeds>) -> Self {
        let (machines, jobs) = (&history.cell.machines, &history.cell.jobs);
        let types: BTreeSet<&str> = machines.iter().map(Machine::machine_type).collect();
        let types: Vec<String> = types.into_iter().map(str::to_owned).collect();
        let mut it = Self {
            kinds: Arc::clone(&history.log.kinds),
            type_of: machines
                .iter()
                .map(|it| types.partition_point(|name| **name < *it.machine_type()))
                .collect(),
            largest: vec![[0; 2]; types.len()],
            types,
            has_racks: machines.iter().any(|it| it.rack != machines[0].rack),
            jobs: Vec::with_capacity(jobs.len()),
            class_of: Vec::with_capacity(history.lives.len()),
            all: Vec::new(),
        };
        for (machine, &of_type) in machines.iter().zip(&it.type_of) {
            let has = [u64::from(machine.capacity.gpu_count) * 1000, machine.capacity.cpu.0];
            it.largest[of_type] = [0, 1].map(|at| it.largest[of_type][at].max(has[at]));
        }
        let mut known = BTreeMap::new();
        for (id, job) in (0..).map(JobId).zip(jobs.iter()) {
            let (profile, is_gang) = (history.profile(id), history.is_gang(id));
            it.jobs.push((profile, it.class_of.len()));
            let is_fixed_gang = is_gang && profile.task_counts.is_none();
            let mut milli = job
                .tasks
                .iter()
                .take_while(|_| is_fixed_gang)
                .fold([0; 2], |sum, it| add(sum, &it.limit));
            for (position, task) in job.tasks.iter().enumerate() {
                if !is_fixed_gang {
                    milli = add(if is_gang { milli } else { [0; 2] }, &task.limit);
                }
                let size = u32::try_from(milli[usize::from(milli[0] == 0)].div_ceil(1000))
                    .unwrap_or(u32::MAX);
                let key =
                    (profile.kind, size, is_fixed_gang || is_gang && position > 0, milli[0] > 0);
                let class = *known.entry(key).or_insert_with(|| it.add_class(key, table));
                it.class_of.push(class);
            }
        }
        it
    }

    fn add_class(
        &mut self,
        (kind, size, is_gang, has_gpus): (u32, u32, bool, bool),
        table: Option<&Speeds>,
    ) -> u32 {
        let mut class = Class { kind, size, is_gang, speeds: Vec::new(), best: 0.0 };
        let widest = self.widest(&class);
        let speed = |of_type, span: Span| {
            table.map_or(1.0, |it| it.alone(self.place(&class, of_type, span.min(widest))))
        };
        class.speeds = (0..self.types.len()).map(|it| SPANS.map(|span| speed(it, span))).collect();
        for (speeds, largest) in class.speeds.iter_mut().zip(&self.largest) {
            // A gang that no machine holds needs no speed on one.
            if speeds[0] == 0.0 && largest[usize::from(!has_gpus)].div_ceil(1000) < size.into() {
                speeds[0] = speeds[1];
            }
        }
        let mut bests =
            (0..2).map(|span| class.speeds.iter().map(|it| it[span]).fold(0.0, f64::max));
        class.best = bests.find(|&it| it > 0.0).unwrap_or(1.0);
        self.all.push(class);
        u32::try_from(self.all.len() - 1).expect("there are no more classes than tasks")
    }

    fn widest(&self, class: &Class) -> Span {
        SPANS[usize::from(class.is_gang) * (1 + usize::from(self.has_racks))]
    }

    pub(crate) fn name(&self, kind: u32) -> &str {
        self.kinds.get(kind as usize).map_or("", String::as_str)
    }

    pub(crate) fn place(&self, class: &Class, of_type: usize, span: Span) -> Place<'_> {
        Place {
            kind: self.name(class.kind),
            machine_type: &self.types[of_type],
            size: class.size,
            span,
        }
    }

    /// Iterates over all places that a job could have.
    pub(super) fn places(&self) -> impl Iterator<Item = Place<'_>> {
        let mut seen = BTreeSet::new();
        let spans = self
            .all
            .iter()
            .flat_map(|class| SPANS.map(|span| (class, span.min(self.widest(class)))));
        let spans = spans.filter(move |(class, span)| seen.insert((class.kind, class.size, *span)));
        spans.flat_map(move |(class, span)| {
            (0..self.types.len()).map(move |it| self.place(class, it, span))
        })
    }

    pub(crate) fn profile(&self, job: JobId) -> &Profile {
        &self.jobs[job.index()].0
    }

    /// Returns the class of a task. An elastic job has so many tasks, or with `None` as many as it was submitted with.
    pub(crate) fn of(&self, task: TaskId, task_count: Option<u32>) -> &Class {
        let (profile, first) = self.jobs[task.job.index()];
        let position =
            profile.task_counts.map_or(task.position, |it| task_count.unwrap_or(it[1]) - 1);
        // A window may have left only the spare tasks of a job.
        &self.all[self.class_of[(first + position as usize).min(self.class_of.len() - 1)] as usize]
    }

    /// Returns the speed at which a job does a microsecond of its work in a microsecond.
    pub(crate) fn unit_speed(&self, job: JobId) -> f64 {
        if let WorkUnit::TimeAt(bits) = self.profile(job).unit { f64::from_bits(bits) } else { 1.0 }
    }
}

impl Profiles for Classes {
    fn kind(&self, job: JobId) -> &str {
        self.name(self.profile(job).kind)
    }

    fn task_counts(&self, job: JobId) -> Option<[u32; 3]> {
        self.profile(job).task_counts
    }

    fn speeds(&self, task: TaskId, row: usize, task_count: u32) -> [f64; 3] {
        self.of(task, Some(task_count)).speeds[self.type_of[row]]
    }
}
