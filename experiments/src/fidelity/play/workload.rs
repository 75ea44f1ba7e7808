//! A trace as jobs of a live cell, in real time. Whatever that changes is counted in a note.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use anyhow::ensure;
use cell::spec::{JobSpec, MachineSpec};
use cell::{JobId, MachineId, MilliCpu, Resources};
use traces::events::original_job;
use traces::history::{History, TaskNumber, What};
use warnings::problem;

use super::{FidelityArgs, specs};
use crate::number::counted;

/// Most tasks. Our limit: each is up to three processes, and a cell forgets ended jobs beyond this number.
const TASK_COUNT_MAX: usize = 10_000;

/// The master's tick, within which it cannot tell times apart.
pub(super) const TICK_MS: u64 = 50;

#[derive(Clone, Debug)]
pub(super) struct Workload {
    pub speed_up: f64,
    pub machines: Vec<MachineSpec>,
    /// In the order of their submission.
    pub jobs: Vec<Job>,
    pub notes: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Job {
    /// The trace's id.
    pub id: String,
    pub at_ms: u64,
    /// The spec without its name and the jobs before it.
    pub spec: JobSpec,
    pub runs_ms: Vec<u64>,
    /// The CPU limit of each task.
    pub cpus: Vec<MilliCpu>,
    /// Positions of the jobs that have to end first.
    pub after: Vec<usize>,
}

/// A task on the trace's clock, if nobody waits.
#[derive(Clone, Copy)]
struct Span {
    submitted_us: u64,
    starts_us: u64,
    task: TaskNumber,
    ends_us: u64,
}

/// Returns a time of the trace in real milliseconds.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive time")]
pub(super) fn real_ms(us: u64, speed_up: f64) -> u64 {
    (us as f64 / 1e3 / speed_up).round() as u64
}

impl Workload {
    pub(super) fn of(history: &History, args: &FidelityArgs) -> anyhow::Result<Self> {
        ensure!(
            !history.has_steps(),
            "{}: its work is in steps, and a sleeping task needs a run time",
            history.source
        );
        let present = (0..)
            .zip(history.cell.machines.iter())
            .filter(|it| !history.absent.contains(&MachineId(it.0)));
        let machines =
            present.enumerate().map(|(number, it)| specs::machine(number, it.1)).collect();
        let mut all = Self { speed_up: 1.0, machines, jobs: Vec::new(), notes: Vec::new() };
        let spans = all.spans(history);
        ensure!(!spans.is_empty(), "{}: no task runs in it", history.source);
        ensure!(
            spans.len() <= TASK_COUNT_MAX,
            problem!(
                TooLarge,
                "{source}: it has {task_count} tasks, and at most {task_count_max} can be played: take a window with {--from} and {--for}, or \
             part:MACHINES:TRACE",
                source = history.source,
                task_count = spans.len(),
                task_count_max = TASK_COUNT_MAX
            )
        );
        let length_us =
            spans.iter().map(|it| it.ends_us).max().unwrap_or(0) - spans[0].submitted_us;
        all.speed_up = args.speed_up.unwrap_or((length_us as f64 / 60e6).ceil().max(1.0));
        all.add_jobs(history, &spans, args.grace_period.micros() / 1000);
        let short_count =
            all.jobs.iter().flat_map(|it| &it.runs_ms).filter(|&&ms| ms < 20 * TICK_MS).count();
        all.note(
            short_count,
            "task",
            "shorter than a second, so that the master's ticks weigh more than in the trace",
        );
        Ok(all)
    }

    fn note(&mut self, count: usize, noun: &str, text: &str) {
        self.notes.extend((count > 0).then(|| format!("{}: {text}", counted(count, noun))));
    }

    /// Returns the tasks that are played, by their submission.
    fn spans(&mut self, history: &History) -> Vec<Span> {
        let (mut submitted, mut change_count) = (BTreeMap::new(), 0);
        for it in &history.outside {
            match it.what {
                What::Submit(task) => _ = submitted.insert(task, it.time_us),
                What::Kill(_) => {}
                What::Update(..) | What::Leave(_) | What::Join(_) | What::Resize(..) => {
                    change_count += 1
                }
            }
        }
        let is_window = traces::Reading::split(&history.source).1.length.is_some();
        let (mut spans, [mut unrun_count, mut cut_count, mut merged_count]) = (Vec::new(), [0; 3]);
        for ((task, life), (starts_us, own_end_us)) in
            (0..).zip(&history.lives).zip(history.unhindered_us())
        {
            let submitted_us = submitted.get(&task).copied().unwrap_or(starts_us);
            if submitted_us > history.end_us {
                continue;
            }
            let is_cut = own_end_us == u64::MAX || is_window && own_end_us > history.end_us;
            let ends_us = if is_cut { history.end_us } else { own_end_us };
            if !life.has_run || ends_us < starts_us {
                unrun_count += 1;
                continue;
            }
            let is_killed = !is_cut && life.duration_us(&history.acts) != Some(ends_us - starts_us);
            cut_count += usize::from(is_cut);
            merged_count += usize::from(is_killed || life.acts.len() > 1);
            spans.push(Span { submitted_us, starts_us, task, ends_us });
        }
        self.note(
            change_count,
            "change",
            "left out, so that machines and limits stay as they begin",
        );
        self.note(unrun_count, "task", "left out, without a run in the window");
        self.note(cut_count, "task", "cut to the work before the window's end");
        self.note(
            merged_count,
            "task",
            "one run up to the last end, in the place of restarts or a kill",
        );
        // A cell takes the jobs of one instant one by one. In any other order it would start some only to preempt them.
        let priority = |it: &Span| Reverse(history.cell.job(history.job_of(it.task)).priority);
        spans.sort_by_cached_key(|it| (it.submitted_us, it.starts_us, priority(it), it.task));
        spans
    }

    /// Makes a job of each gang, and of the other tasks of a job that come within a tick.
    fn add_jobs(&mut self, history: &History, spans: &[Span], grace_ms: u64) {
        let (speed_up, ids) = (self.speed_up, history.ids());
        let mut groups: Vec<(JobId, Vec<Span>)> = Vec::new();
        let mut of_job: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for &span in spans {
            let (job, key) = (history.job_of(span.task), history.lives[span.task as usize].key);
            let takes = |&&at: &&usize| {
                let (theirs, first) = (groups[at].0, groups[at].1[0]);
                let [ours, other] = [job, theirs]
                    .map(|it| history.cell.job(it))
                    .map(|it| (it.priority, &it.constraints));
                match history.is_gang(job) || history.is_gang(theirs) {
                    true => job == theirs,
                    false => {
                        ours == other
                            && real_ms(span.submitted_us - first.submitted_us, speed_up) < TICK_MS
                    }
                }
            };
            let parts = of_job.entry(key.job).or_default();
            match parts.last().filter(takes) {
                Some(&at) => groups[at].1.push(span),
                None => {
                    parts.push(groups.len());
                    groups.push((job, vec![span]));
                }
            }
        }
        let [mut raised_count, mut rounded_count, mut early_count] = [0; 3];
        for (job, tasks) in groups {
            let (of, key) = (history.cell.job(job), history.lives[tasks[0].task as usize].key.job);
            let limits: Vec<Resources> =
                tasks.iter().map(|it| history.cell.task(ids[it.task as usize]).limit).collect();
            let runs_ms: Vec<u64> =
                tasks.iter().map(|it| real_ms(it.ends_us - it.starts_us, speed_up)).collect();
            let limit_us = history.requested_us.get(&original_job(key)).filter(|&&us| us > 0);
            let limit_ms = limit_us.map(|&us| real_ms(us, speed_up).clamp(1, 365 * 86_400_000));
            let mut spec = specs::job(of, history.cell.user(of.user), &limits);
            let terms = history.terms(job).copied().unwrap_or_default();
            spec.run.gang = history.is_gang(job);
            (spec.run.gang_min, spec.run.gang_rack) =
                (terms.gang_min.map(|it| it.min(spec.count)), terms.gang_rack);
            spec.run.time_limit_seconds = limit_ms.and_then(|ms| ms.div_ceil(1000).try_into().ok());
            spec.run.command = specs::command(&runs_ms, grace_ms);
            let before = history
                .dependencies
                .get(&key)
                .into_iter()
                .flatten()
                .filter_map(|it| of_job.get(it));
            let (after, later): (Vec<usize>, Vec<usize>) =
                before.flatten().partition(|&&at| at < self.jobs.len());
            raised_count += limits.iter().filter(|it| specs::is_too_small(it)).count();
            rounded_count += usize::from(limit_ms.is_some_and(|ms| ms % 1000 > 0));
            early_count += usize::from(!later.is_empty());
            let at_ms = real_ms(tasks[0].submitted_us - spans[0].submitted_us, speed_up);
            self.jobs.push(Job {
                id: replay::what_if::job_id(history, tasks[0].task),
                at_ms,
                spec,
                runs_ms,
                cpus: limits.iter().map(|limit| limit.cpu).collect(),
                after,
            });
        }
        self.note(
            of_job.values().filter(|it| it.len() > 1).count(),
            "job",
            "split where tasks come at different times",
        );
        self.note(raised_count, "task", "limits raised to what a process needs");
        self.note(rounded_count, "time limit", "rounded up to whole seconds");
        self.note(early_count, "job", "no wait for jobs that are submitted later");
    }

    /// Leaves out the jobs that would wait for ever.
    pub(super) fn keep(&mut self, is_placeable: &[bool]) -> anyhow::Result<()> {
        let kept: Vec<usize> = (0..self.jobs.len()).filter(|&at| is_placeable[at]).collect();
        ensure!(!kept.is_empty(), "no job of the trace fits the machines");
        if let Some(first) = is_placeable.iter().position(|it| !it) {
            let text = format!(
                "left out, such as {}, which the machines cannot hold",
                self.jobs[first].id
            );
            self.note(self.jobs.len() - kept.len(), "job", &text);
        }
        self.jobs = kept.iter().map(|&at| self.jobs[at].clone()).collect();
        for job in &mut self.jobs {
            job.after = job.after.iter().filter_map(|at| kept.binary_search(at).ok()).collect();
        }
        Ok(())
    }

    /// Returns the whole spec of a job. Its name is its position after a prefix.
    pub(super) fn spec(&self, at: usize, prefix: &str) -> JobSpec {
        let mut spec = JobSpec { name: format!("{prefix}{at}"), ..self.jobs[at].spec.clone() };
        let mut extended = spec.run.extended();
        extended.start_after_end =
            self.jobs[at].after.iter().map(|at| format!("{prefix}{at}")).collect();
        spec.run.set_extended(&extended);
        spec
    }
}
