//! Answers of a function that is asked by class, so that it need not be asked again.
//!
//! An answer depends on the request and the one machine only. While a cell is packed again and
//! again, as comparisons do, most machines have been seen in the same state before.

use std::sync::{Mutex, MutexGuard, PoisonError};

use foldhash::HashMap;
use scheduler::own::{Scene, Wanted};

/// Above so many machines, one call costs less than looking up the answers.
const MACHINES_MAX: usize = 64;

/// Above so many answers, about 150 MB, all are forgotten.
const ANSWERS_MAX: usize = 1 << 20;

/// All that an answer may depend on: the request, and the state of a machine without GPUs.
type Question = [u64; 13];

/// The answers so far. The map is only used for lookups, never iterated.
#[derive(Debug, Default)]
pub(crate) struct Memo(Mutex<HashMap<Question, f64>>);

/// A question about some machines, with what is known about them.
pub(crate) struct Recalled<'a> {
    memo: &'a Memo,
    scores: Vec<Option<f64>>,
    questions: Vec<Option<Question>>,
    /// The machines about which the function has to be asked.
    pub(crate) unknown: Vec<u32>,
}

impl Memo {
    fn answers(&self) -> MutexGuard<'_, HashMap<Question, f64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Looks up the answers for a few machines; `None` if there are too many to be worth it.
    pub(crate) fn recall(
        &self,
        task: Wanted<'_>,
        rows: &[u32],
        scene: Scene<'_>,
    ) -> Option<Recalled<'_>> {
        if rows.len() > MACHINES_MAX {
            return None;
        }
        let questions: Vec<Option<Question>> =
            rows.iter().map(|&row| question(task, row as usize, scene)).collect();
        let answers = self.answers();
        let scores: Vec<Option<f64>> = questions
            .iter()
            .map(|question| question.and_then(|question| answers.get(&question).copied()))
            .collect();
        let unknown = rows.iter().zip(&scores).filter(|(_, score)| score.is_none());
        let unknown = unknown.map(|(&row, _)| row).collect();
        Some(Recalled { memo: self, scores, questions, unknown })
    }
}

impl Recalled<'_> {
    /// Returns the scores of all machines, given those of the unknown ones, and keeps the new ones if
    /// they depend on nothing else.
    pub(crate) fn complete(self, answered: Vec<f64>, keeps: bool) -> Vec<f64> {
        let mut answers = self.memo.answers();
        if answers.len() + answered.len() > ANSWERS_MAX {
            answers.clear();
        }
        let mut answered = answered.into_iter();
        let score = |(known, question): (Option<f64>, Option<Question>)| {
            known.unwrap_or_else(|| {
                let score = answered.next().expect("an answer for each unknown machine");
                if let Some(question) = question.filter(|_| keeps) {
                    answers.insert(question, score);
                }
                score
            })
        };
        self.scores.into_iter().zip(self.questions).map(score).collect()
    }
}

/// Returns the question about a machine; `None` if it has GPUs, whose states hardly repeat.
fn question(task: Wanted<'_>, row: usize, scene: Scene<'_>) -> Option<Question> {
    let Wanted { job, ask, .. } = task;
    let machines = scene.machines;
    let ([cpu, ram, disk, gpu], [free_cpu, free_ram, free_disk, _]) =
        (&machines.capacity, &machines.free);
    let asked = [ask.cpu, ask.ram, ask.disk, ask.gpu].map(f64::to_bits);
    let of = [cpu, ram, disk, free_cpu, free_ram, free_disk, &machines.task_count]
        .map(|column| column[row].to_bits());
    let [asked_cpu, asked_ram, asked_disk, asked_gpu] = asked;
    let [cpu, ram, disk, free_cpu, free_ram, free_disk, task_count] = of;
    (gpu[row] == 0.0).then(|| {
        [
            asked_cpu,
            asked_ram,
            asked_disk,
            asked_gpu,
            u64::from(ask.gpu_request.count),
            u64::from(job.different_machines),
            cpu,
            ram,
            disk,
            free_cpu,
            free_ram,
            free_disk,
            task_count,
        ]
    })
}
