//! Finds the waiting tasks that not even the empty cell holds, for a warning.

use std::collections::BTreeMap;

use cell::{JobId, TaskId};
use scheduler::Snapshot;
use serde::{Deserialize, Serialize};
use traces_model::history::History;
use traces_model::keys::TaskKey;

use crate::accounts::Accounts;

/// The number of tasks that the warning names.
const NAMED_MAX: usize = 10;

/// The tasks that no machine holds, or whose gangs the cell does not hold.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Unplaceable {
    pub task_count: u64,
    /// The names of the first few.
    pub names: Vec<String>,
    /// The shapes of these, so that no later stretch names another task of one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    named: Vec<LastingShape>,
}

/// A [`Shape`] that does not depend on the stretch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LastingShape {
    job_name: String,
    first_task: TaskKey,
    charge: Accounts,
}

/// Tasks that have the same answer.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Shape {
    job: JobId,
    charge: Accounts,
}

/// The answers so far.
#[derive(Debug, Default)]
pub(super) struct Placeability(BTreeMap<Shape, bool>);

impl Placeability {
    /// Returns whether the empty cell holds a task with its gang. If not, the first task of its shape is named.
    pub(super) fn check(
        &mut self,
        task: TaskId,
        history: &History,
        snapshot: &Snapshot<'_>,
        Unplaceable { names, named, .. }: &mut Unplaceable,
    ) -> bool {
        let shape = Shape { job: task.job, charge: snapshot.charged(task).into() };
        *self.0.entry(shape).or_insert_with_key(|shape| {
            let is_placeable = fits_empty_cell(shape, history);
            if is_placeable || names.len() >= NAMED_MAX {
                return is_placeable;
            }
            let lasting = LastingShape {
                job_name: history.cell.job(task.job).name.clone(),
                first_task: history.lives[history.number(TaskId { position: 0, ..task }) as usize]
                    .key,
                charge: shape.charge,
            };
            if !named.contains(&lasting) {
                named.push(lasting);
                names.push(format!(
                    "{}/{}",
                    history.cell.job(task.job).name,
                    history.cell.task(task).index
                ));
            }
            false
        })
    }
}

fn fits_empty_cell(Shape { job, charge }: &Shape, history: &History) -> bool {
    let constraints = &history.cell.job(*job).constraints;
    let mut missing_count = count_that_starts_together(*job, history);
    for machine in history.cell.machines.iter() {
        if !constraints.iter().all(|constraint| constraint.allows(&machine.attributes)) {
            continue;
        }

        let copies = |capacity: u64, needed: i64| capacity.checked_div(needed.unsigned_abs());
        let by_resource = [
            copies(machine.capacity.cpu.0, charge.milli_cpu.max(charge.production_milli_cpu)),
            copies(machine.capacity.ram.0, charge.bytes.max(charge.production_bytes)),
            machine.capacity.disk.and_then(|disk| copies(disk.0, charge.disk_bytes)),
            copies(u64::from(machine.capacity.gpu_count) * 1000, charge.milli_gpu),
        ];
        missing_count -= by_resource.into_iter().flatten().fold(missing_count, u64::min);
        if missing_count == 0 {
            return true;
        }
    }
    false
}

fn count_that_starts_together(job: JobId, history: &History) -> u64 {
    if !history.is_gang(job) {
        return 1;
    }
    let minimum = history.terms(job).and_then(|terms| terms.gang_min);
    let submitted = history.profile(job).task_counts.map(|[_, submitted, _]| submitted);
    minimum.or(submitted).map_or(history.cell.job(job).tasks.len() as u64, u64::from)
}
