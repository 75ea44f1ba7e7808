//! Gives each task the curve that follows from its samples and its request.

use std::borrow::Cow;
use std::sync::Arc;

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::history::{DividedRow, History};
use traces_model::usage::curves::{Assignment, Curves, TaskRange, UsageStep, without_repeats};
use traces_model::usage::{RecordedStart, Usage};
use traces_tables::mapped::mapping::whole_amount;
use traces_tables::progress::{Step, Total};

use super::comparison::Comparison;
use super::pages;
use super::sample_store::Measured;
use super::samples::{Amount, Resource, Sample};
use super::subjects::{Subject, Subjects, Tasks, each_history};
use crate::stream::{Sizes, Stream, USAGE_ROWS_A_TASK};

/// All that decides a curve. Tasks with equal recipes share one curve.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Recipe {
    /// The subjects whose samples count, each from its first sample on.
    subjects: Box<[Subject]>,
    /// `None` if it is zero, or if no sample depends on the request.
    size: Option<Box<Size>>,
}

struct Assigned {
    tasks: TaskRange,
    recipe: Recipe,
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

/// A workload and its samples.
pub(super) struct Assigner<'a> {
    pub subjects: &'a Subjects,
    pub measured: &'a Measured,
    pub history: &'a History,
    pub stream: Option<&'a Stream>,
}

impl Assigner<'_> {
    /// Returns the usage of all tasks that have samples, and tells how it compares with the jobs. `name` stands for the
    /// files.
    pub(super) fn usage(
        &self,
        sizes: Sizes,
        name: &str,
        examiner: &mut Examiner,
    ) -> Result<Usage, TraceError> {
        let mut comparison = Comparison::new(self.history);
        let mut starts = Vec::new();
        let assigned = without_overlaps(self.recipes(&mut comparison, &mut starts)?);
        let by_recipe = || assigned.chunk_by(|a, b| a.recipe == b.recipe);
        let subjects = by_recipe().flat_map(|same| &same[0].recipe.subjects);
        let step_count: u64 =
            subjects.map(|subject| self.measured.series[subject].sample_count).sum();
        let is_long = step_count > sizes.whole_task_count.saturating_mul(USAGE_ROWS_A_TASK);

        let mut writer = is_long.then(pages::Writer::default);
        let mut curves = Curves::default();
        let mut assignments = Vec::new();
        let step = Step::begin("assigning the usage", Total::Known(assigned.len() as u64));
        for (curve, same) in by_recipe().enumerate() {
            let Recipe { subjects, size } = &same[0].recipe;
            let steps = steps(
                &self.measured.samples_of(subjects)?,
                size.as_deref().copied().unwrap_or_default(),
            );
            comparison.add_peaks(self.subjects.name(subjects[0]), &steps);
            let ranges = same.iter().map(|assigned| assigned.tasks);
            match &mut writer {
                Some(writer) => {
                    writer.add(&without_repeats(steps))?;
                    assignments.extend(ranges.map(|tasks| Assignment { tasks, curve }));
                }
                None => curves.add(steps, &Vec::from_iter(ranges)),
            }
            step.add(same.len() as u64);
        }
        comparison.notes().into_iter().for_each(|note| examiner.tell(name, note));
        let curves = match writer {
            Some(writer) => Curves::stored(Arc::new(writer.finish()?), assignments),
            None => curves,
        };
        Ok(Usage::of_curves(curves).with_starts(starts))
    }

    /// Returns the recipes of all tasks that have samples. Adds all tasks to the comparison, and the batch tasks with samples
    /// to `starts`.
    fn recipes(
        &self,
        comparison: &mut Comparison<'_>,
        starts: &mut Vec<RecordedStart>,
    ) -> Result<Vec<Assigned>, TraceError> {
        let log = &self.history.log;
        let mut assigned: Vec<Assigned> = Vec::new();
        // The samples of the last recipe in `assigned`.
        let mut samples = Cow::Borrowed(&[][..]);
        each_history(self.history, self.stream, |piece, all| {
            let spans_us = piece.unhindered_us();
            for tasks in all {
                let size = Size::of(&tasks, log.divided_row_of(tasks.range.first));
                let (arrival_us, end_us) = spans_us[tasks.number as usize];
                let Some(recipe) = self.recipe(&tasks, size) else {
                    comparison.add(&tasks, arrival_us..end_us, size, None);
                    continue;
                };
                if assigned.last().is_none_or(|last| last.recipe.subjects != recipe.subjects) {
                    samples = self.measured.samples_of(&recipe.subjects)?;
                }
                comparison.add(
                    &tasks,
                    arrival_us..end_us,
                    size,
                    Some((&recipe.subjects, &samples)),
                );

                let task = tasks.range.first;
                let is_batch = tasks.life.duration_us(&piece.acts).is_some()
                    && !log.services.contains(&task.job);
                // A task by which an elastic job may grow has no arrival.
                if is_batch && arrival_us < u64::MAX {
                    let at_us = tasks.recorded_start_us(log, arrival_us);
                    if starts
                        .last()
                        .is_none_or(|last| last.task.job != task.job || last.at_us != at_us)
                    {
                        starts.push(RecordedStart { task, at_us });
                    }
                }

                match assigned.last_mut() {
                    Some(last)
                        if last.recipe == recipe
                            && last.tasks.is_followed_by(tasks.range.first) =>
                    {
                        last.tasks.count += tasks.range.count;
                    }
                    _ => assigned.push(Assigned { tasks: tasks.range, recipe }),
                }
            }
            Ok(())
        })?;

        // The rows of a service that lie outside a window are still its past.
        for &(tasks, row) in self.subjects.tasks_of_rows() {
            if self.is_absolute(row) && log.divided_row_of(tasks.first).is_none() {
                assigned.push(Assigned {
                    tasks,
                    recipe: Recipe { subjects: [row].into(), size: None },
                });
            }
        }
        Ok(assigned)
    }

    fn is_absolute(&self, subject: Subject) -> bool {
        self.measured.series.get(&subject).is_some_and(|series| series.is_absolute)
    }

    /// Returns the recipe of some tasks. The samples of a pod or a row come before those of its job.
    fn recipe(&self, tasks: &Tasks<'_>, size: Size) -> Option<Recipe> {
        let is_measured = |subject: &Subject| self.measured.series.contains_key(subject);
        let mut own: Vec<Subject> =
            self.subjects.of_task(tasks.range.first).iter().copied().filter(is_measured).collect();
        if own.is_empty() {
            own.push(self.subjects.job(tasks.job_name).filter(is_measured)?);
        }
        let needs_size =
            size.whole.is_some() || !own.iter().all(|&subject| self.is_absolute(subject));
        let size = (needs_size && size != Size::default()).then(|| Box::new(size));
        Some(Recipe { subjects: own.into(), size })
    }
}

/// Returns ranges that do not overlap, sorted by their recipes. Of the versions of a task, the first one counts.
fn without_overlaps(mut assigned: Vec<Assigned>) -> Vec<Assigned> {
    assigned.sort_by_key(|assigned| assigned.tasks.first);
    for of_job in assigned.chunk_by_mut(|a, b| a.tasks.first.job == b.tasks.first.job) {
        let Assigned { tasks, recipe } = &of_job[0];
        // The range of a whole job also has the tasks that a replay adds.
        if matches!(recipe.subjects[..], [Subject::Job(_)])
            && of_job.iter().all(|other| other.recipe == *recipe)
        {
            of_job[0].tasks = TaskRange::whole_job(tasks.first.job);
        }
        let mut next_index = 0;
        for Assigned { tasks, .. } in of_job {
            let end = tasks.first.index.saturating_add(tasks.count);
            tasks.first.index = tasks.first.index.max(next_index);
            tasks.count = end.saturating_sub(tasks.first.index);
            next_index = next_index.max(end);
        }
    }
    assigned.retain(|assigned| assigned.tasks.count > 0);
    assigned.sort_unstable_by(|a, b| a.recipe.cmp(&b.recipe));
    assigned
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
