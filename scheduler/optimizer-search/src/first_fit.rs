//! First fit decreasing for a batch: by band, and in a band by the sum of the squared shares of the mean machine.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;

use crate::objective::level;
use crate::room::fits;
use crate::state::State;

/// Takes the placed tasks off their rows, and packs them with the waiting ones. Nobody is evicted.
pub(crate) fn first_fit_decreasing(
    state: &mut State<'_>,
    placed: &[(TaskId, usize)],
    mut tasks: Vec<TaskId>,
) {
    placed.iter().for_each(|it| state.take_off(it.0));
    // A waiting task had no room before, so it can have some only on these rows.
    let (rows, mut has_room) =
        (placed.iter().map(|it| it.1).collect::<BTreeSet<_>>(), BTreeMap::new());
    tasks.retain(|&it| {
        *has_room
            .entry(state.charged(it))
            .or_insert_with_key(|charge| rows.iter().any(|&row| fits(charge, state.room(row))))
    });
    if tasks.is_empty() {
        return;
    }
    tasks.extend(placed.iter().map(|it| it.0));
    let mean = state.objective.mean();
    tasks.sort_by_cached_key(|&task| {
        let shares = state
            .charged(task)
            .into_iter()
            .zip(mean)
            .filter(|it| it.1 > 0.0)
            .map(|it| it.0 as f64 / it.1);
        (
            level(state.objective.priority(task)),
            Reverse(shares.map(|it| it * it).sum::<f64>().to_bits()),
            task,
        )
    });
    // Machines only fill, so one that has refused a task refuses the next of its kind.
    let mut first_open = BTreeMap::new();
    for task in tasks {
        let charge = state.charged(task);
        let from = first_open.entry((task.job, charge)).or_insert(Some(0));
        *from = from.and_then(|row| state.rooms.first_with(&charge, row));
        while let Some(row) = from.filter(|&row| !state.try_place(task, row)) {
            *from = state.rooms.first_with(&charge, row + 1);
        }
    }
}
