//! Jobs that belong together: a controller and its workers, and all versions of a task.

use traces_model::history::History;
pub(crate) use traces_model::history::pieces::groups;

/// Returns for each task whether its group is submitted: a lower load or a resample leaves some out.
pub(crate) fn arriving(history: &History) -> Vec<bool> {
    let group_of = groups(history);
    let mut arrives = vec![false; group_of.len()];
    for task in history.outside.iter().filter_map(|outside| outside.what.task()) {
        arrives[group_of[task as usize] as usize] = true;
    }
    group_of.iter().map(|&group| arrives[group as usize]).collect()
}

/// Returns an index as a number of a task or a family.
pub(crate) fn small(index: usize) -> u32 {
    u32::try_from(index).expect("a history has fewer than 2^32 tasks")
}
