//! Gives each task the curve that follows from its samples and its request.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::history::{DividedRow, History};
use traces_model::usage::curves::{Curves, TaskRange, UsageStep};
use traces_tables::mapped::mapping::whole_amount;

use super::comparison::Comparison;
use super::samples::{Amount, Resource, Sample};
use super::subjects::{Subject, Subjects, Tasks, each_history};
use crate::stream::Stream;

/// All that decides a curve. Tasks with equal recipes share one curve.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Recipe {
    /// The subjects whose samples count, each from its first sample on.
    subjects: Vec<Subject>,
    /// Zero if no sample depends on the request.
    size: Size,
}

/// The request of a task, and that of the task that its job table states. They differ for a part of a divided task.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Size {
    milli_cpu: u64,
    bytes: u64,
    whole: Option<Whole>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Whole {
    milli_cpu: u64,
    bytes: u64,
    part_count: u64,
}

impl Size {
    fn of(tasks: &Tasks<'_>, divided: Option<&DividedRow>) -> Self {
        let whole = divided.map(|row| Whole {
            milli_cpu: row.milli_cpu,
            bytes: row.bytes,
            part_count: row.part_count,
        });
        Self {
            milli_cpu: Resource::Cpu.of(&tasks.request),
            bytes: Resource::Memory.of(&tasks.request),
            whole,
        }
    }

    pub(super) const fn request(&self, resource: Resource) -> u64 {
        match resource {
            Resource::Cpu => self.milli_cpu,
            Resource::Memory => self.bytes,
        }
    }

    /// Returns what a task of this size uses. A part gets its share of the whole request, or else of the cores.
    pub(super) fn used(&self, resource: Resource, amount: Amount) -> f64 {
        let fraction = self.whole.map_or(1.0, |whole| match resource {
            Resource::Memory if whole.bytes > 0 => self.bytes as f64 / whole.bytes as f64,
            _ if whole.milli_cpu > 0 => self.milli_cpu as f64 / whole.milli_cpu as f64,
            Resource::Cpu | Resource::Memory => 1.0 / whole.part_count.max(1) as f64,
        });
        amount.for_task(self.request(resource), fraction)
    }
}

/// The samples of all subjects.
struct Measured<'a> {
    samples: &'a BTreeMap<Subject, Vec<Sample>>,
    /// The subjects whose usage is the same under any request.
    absolute: BTreeSet<Subject>,
}

impl<'a> Measured<'a> {
    fn new(samples: &'a BTreeMap<Subject, Vec<Sample>>) -> Self {
        let is_absolute = |samples: &[Sample]| {
            let is_no_share = |amount: Amount| amount.is_absolute() || amount.is_missing();
            Resource::ALL.into_iter().all(|resource| {
                samples[0].amount(resource).is_absolute()
                    && samples.iter().all(|sample| is_no_share(sample.amount(resource)))
            })
        };
        let absolute = samples.iter().filter(|(_, samples)| is_absolute(samples));
        Self { samples, absolute: absolute.map(|(&subject, _)| subject).collect() }
    }

    /// Returns the recipe of some tasks. The samples of a pod or a row come before those of its job.
    fn recipe(&self, subjects: &Subjects, tasks: &Tasks<'_>, size: Size) -> Option<Recipe> {
        let is_measured = |subject: &Subject| self.samples.contains_key(subject);
        let mut own: Vec<Subject> =
            subjects.of_task(tasks.range.first).iter().copied().filter(is_measured).collect();
        if own.is_empty() {
            own.push(subjects.job(tasks.job_name).filter(is_measured)?);
        }
        let needs_size =
            size.whole.is_some() || !own.iter().all(|subject| self.absolute.contains(subject));
        Some(Recipe { subjects: own, size: if needs_size { size } else { Size::default() } })
    }

    /// Returns the samples of subjects that take over from each other.
    fn samples_of(&self, subjects: &[Subject]) -> Cow<'a, [Sample]> {
        if let [only] = subjects {
            return Cow::Borrowed(&self.samples[only]);
        }
        let mut all: Vec<Sample> = Vec::new();
        for samples in subjects.iter().map(|subject| &self.samples[subject]) {
            all.truncate(all.partition_point(|sample| sample.time_us < samples[0].time_us));
            all.extend(samples);
        }
        Cow::Owned(all)
    }
}

/// Returns the curves of all tasks that have samples, and tells how they compare with the jobs. `name` stands for the files.
pub(super) fn curves(
    subjects: &Subjects,
    samples: &BTreeMap<Subject, Vec<Sample>>,
    history: &History,
    stream: Option<&Stream>,
    name: &str,
    examiner: &mut Examiner,
) -> Result<Curves, TraceError> {
    let measured = Measured::new(samples);
    let mut comparison = Comparison::new(history);
    let mut assigned: Vec<(TaskRange, Recipe)> = Vec::new();
    each_history(history, stream, &mut |piece, all| {
        let spans_us = piece.unhindered_us();
        for tasks in all {
            let size = Size::of(&tasks, history.log.divided_row_of(tasks.range.first));
            let recipe = measured.recipe(subjects, &tasks, size);
            let (arrival_us, end_us) = spans_us[tasks.number as usize];
            let own = recipe
                .as_ref()
                .map(|recipe| (&recipe.subjects[..], measured.samples_of(&recipe.subjects)));
            comparison.add(
                &tasks,
                arrival_us..end_us,
                size,
                own.as_ref().map(|(subjects, samples)| (*subjects, &**samples)),
            );

            let Some(recipe) = recipe else { continue };
            match assigned.last_mut() {
                Some((last, same)) if *same == recipe && last.is_followed_by(tasks.range.first) => {
                    last.count += tasks.range.count;
                }
                _ => assigned.push((tasks.range, recipe)),
            }
        }
    })?;

    // The rows of a service that lie outside a window are still its past.
    let past_rows =
        subjects.tasks_of_rows().iter().filter(|(_, row)| measured.absolute.contains(row));
    let past_rows =
        past_rows.filter(|(tasks, _)| history.log.divided_row_of(tasks.first).is_none());
    assigned.extend(
        past_rows
            .map(|&(tasks, row)| (tasks, Recipe { subjects: vec![row], size: Size::default() })),
    );

    let mut curves = Curves::default();
    for (recipe, ranges) in by_recipe(assigned) {
        let steps = steps(&measured.samples_of(&recipe.subjects), recipe.size);
        comparison.add_peaks(subjects.name(recipe.subjects[0]), &steps);
        curves.add(steps, &ranges);
    }
    comparison.notes().into_iter().for_each(|note| examiner.tell(name, note));
    Ok(curves)
}

/// Returns ranges that do not overlap. Of the versions of a task, the first one counts.
fn by_recipe(mut assigned: Vec<(TaskRange, Recipe)>) -> BTreeMap<Recipe, Vec<TaskRange>> {
    assigned.sort_by_key(|(tasks, _)| tasks.first);
    let mut ranges: BTreeMap<Recipe, Vec<TaskRange>> = BTreeMap::new();
    for of_job in assigned.chunk_by(|(a, _), (b, _)| a.first.job == b.first.job) {
        let (first, recipe) = &of_job[0];
        // The range of a whole job also has the tasks that a replay adds.
        if matches!(recipe.subjects[..], [Subject::Job(_)])
            && of_job.iter().all(|(_, other)| other == recipe)
        {
            ranges.entry(recipe.clone()).or_default().push(TaskRange::whole_job(first.first.job));
            continue;
        }
        let mut next_index = 0;
        for (tasks, recipe) in of_job {
            let end = tasks.first.index.saturating_add(tasks.count);
            let mut rest = *tasks;
            rest.first.index = tasks.first.index.max(next_index);
            rest.count = end.saturating_sub(rest.first.index);
            if rest.count > 0 {
                ranges.entry(recipe.clone()).or_default().push(rest);
                next_index = end;
            }
        }
    }
    ranges
}

/// Makes a step of each sample. A missing amount keeps its last value, and the last sample before time 0 holds at that time.
fn steps(samples: &[Sample], size: Size) -> Vec<UsageStep> {
    let mut steps: Vec<UsageStep> = Vec::with_capacity(samples.len());
    let mut cpu = Amount::MISSING;
    let mut memory = Amount::MISSING;
    for sample in samples {
        cpu = sample.cpu.or(cpu);
        memory = sample.memory.or(memory);
        let time_us = sample.time_us.max(0).unsigned_abs();
        steps.pop_if(|last| last.time_us == time_us);
        steps.push(UsageStep {
            time_us,
            milli_cpu: whole_amount(size.used(Resource::Cpu, cpu)).min(UsageStep::MILLI_CPU_MAX),
            bytes: whole_amount(size.used(Resource::Memory, memory)).min(UsageStep::BYTES_MAX),
        });
    }
    steps
}
