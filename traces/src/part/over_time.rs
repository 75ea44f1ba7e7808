//! A random part of a cell over time, for replays.

use cell::{Cell, Job};
use traces_model::error::TraceError;
use traces_model::history::pieces::{Numbering, Piece};
use traces_model::history::{Decision, DecisionKind, Life, Outside, TaskNumber, What};

use super::Part;
use crate::stream::Recording;

/// Draws the part with these machines. All versions of a task stay together.
///
/// The history must have been read without following parents: a job and its controller are rarely
/// kept together, so that its tasks have to come at their recorded times.
pub(crate) fn draw(
    whole: Recording,
    machine_count: usize,
    seed: u64,
) -> Result<Recording, TraceError> {
    let (part, numbering) =
        (Part::new(&whole.history.cell.machines, machine_count, seed), whole.numbering()?);
    whole.change(&mut |piece| draw_from(piece.unfolded(), &part, &numbering))
}

fn draw_from(mut piece: Piece, part: &Part, numbering: &Numbering) -> Piece {
    let history = &mut piece.history;
    let first_of = history.first_versions();
    let mut new_numbers: Vec<Option<TaskNumber>> = Vec::with_capacity(first_of.len());
    let mut next = 0;
    let mut jobs: Vec<Job> = Vec::new();
    for job in history.cell.jobs.iter() {
        let index = piece.folds.get(new_numbers.len()).map_or(0, |fold| numbering.job(fold.place));
        let mut tasks = Vec::new();
        for task in &job.tasks {
            let number = new_numbers.len();
            let is_kept = match first_of[number] as usize {
                first if first == number => part.has(index, task),
                first => new_numbers[first].is_some(),
            };
            new_numbers.push(is_kept.then_some(next));
            if is_kept {
                next += 1;
                tasks.push(part.moved(task));
            }
        }
        if !tasks.is_empty() {
            jobs.push(Job { tasks: tasks.into(), ..job.clone() });
        }
    }
    let cell = Cell {
        machines: part.machines.keys().map(|id| history.cell.machine(*id).clone()).collect(),
        users: history.cell.users.clone(),
        jobs: jobs.into(),
        ..Cell::default()
    };
    let lives = history.lives.iter().zip(&new_numbers).filter(|(_, number)| number.is_some());
    let lives: Vec<Life> = lives.map(|(life, _)| life.clone()).collect();
    let task = |number: TaskNumber| new_numbers[number as usize];
    let machine = |id| part.machines.get(&id).copied();
    let kept = |outside: &Outside| {
        let what = match outside.what {
            What::Kill(number) => What::Kill(task(number)?),
            What::Leave(id) => What::Leave(machine(id)?),
            What::Resize(from, to) => What::Resize(machine(from)?, machine(to)?),
            What::Join(id) => What::Join(machine(id)?),
            What::Update(from, to) => What::Update(task(from)?, task(to)?),
            What::Submit(number) => What::Submit(task(number)?),
        };
        Some(Outside { what, ..*outside })
    };
    let mut outside: Vec<Outside> = history.outside.iter().filter_map(kept).collect();
    outside.sort_unstable();
    let decided = |decision: &Decision| {
        let kind = match decision.kind {
            DecisionKind::Place(on) => DecisionKind::Place(on.and_then(machine)),
            kind @ (DecisionKind::Preempt | DecisionKind::MachineLeft) => kind,
        };
        Some(Decision { task: task(decision.task)?, kind, ..*decision })
    };
    let mut decisions = history.decisions.iter();
    piece.decision_ranks.retain(|_| decisions.next().and_then(decided).is_some());
    history.decisions = history.decisions.iter().filter_map(decided).collect();
    history.log.loosen_starts();
    history.absent = history.absent.iter().filter_map(|&id| machine(id)).collect();
    history.cell = cell;
    history.lives = lives;
    history.outside = outside;
    history.renumber();
    piece.retain_folds(&new_numbers);
    piece
}
