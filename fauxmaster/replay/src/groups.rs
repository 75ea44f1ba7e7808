//! Jobs that belong together: a controller and its workers, and all versions of a task.

use std::collections::BTreeMap;

use traces_model::history::{Arrival, History, TaskNumber, What};

/// Returns the group of each task, named by one of its tasks: all tasks of its job, of the jobs that
/// a task of them submits, and of those that end with them or follow them.
pub(crate) fn groups(history: &History) -> Vec<TaskNumber> {
    let mut groups = Groups((0..small(history.lives.len())).collect());
    let mut of_key: BTreeMap<u64, TaskNumber> = BTreeMap::new();
    let mut parent_of: BTreeMap<u32, TaskNumber> = BTreeMap::new();
    for (number, life) in (0..).zip(&history.lives) {
        groups.join(number, *of_key.entry(life.key.job).or_insert(number));
        if let Arrival::FromParent { parent, .. } = life.arrival {
            groups.join(number, parent);
        }
        if let Some(family) = life.parent_in {
            groups.join(number, *parent_of.entry(family).or_insert(number));
        }
    }
    for (job, before) in &history.dependencies {
        let tasks = before.iter().filter_map(|other| of_key.get(job).zip(of_key.get(other)));
        tasks.for_each(|(&a, &b)| groups.join(a, b));
    }
    for (family, parent) in parent_of {
        for &(_, child) in &history.families[family as usize].kills {
            groups.join(child, parent);
        }
    }
    (0..small(history.lives.len())).map(|task| groups.of(task)).collect()
}

/// Returns for each task whether its group is submitted: a lower load or a resample leaves some out.
pub(crate) fn arriving(history: &History) -> Vec<bool> {
    let group_of = groups(history);
    let mut arrives = vec![false; group_of.len()];
    for task in history.outside.iter().filter_map(|outside| task_of(outside.what)) {
        arrives[group_of[task as usize] as usize] = true;
    }
    group_of.iter().map(|&group| arrives[group as usize]).collect()
}

/// Sets that are joined: each task points to another one of its set, and the first to itself.
struct Groups(Vec<TaskNumber>);

impl Groups {
    fn of(&mut self, task: TaskNumber) -> TaskNumber {
        let mut at = task;
        while self.0[at as usize] != at {
            let next = self.0[self.0[at as usize] as usize];
            self.0[at as usize] = next;
            at = next;
        }
        at
    }

    fn join(&mut self, a: TaskNumber, b: TaskNumber) {
        let (a, b) = (self.of(a), self.of(b));
        self.0[a.max(b) as usize] = a.min(b);
    }
}

/// Returns the task that an event from outside concerns.
pub(crate) fn task_of(what: What) -> Option<TaskNumber> {
    match what {
        What::Kill(task) | What::Update(task, _) | What::Submit(task) => Some(task),
        What::Leave(_) | What::Join(_) | What::Resize(..) => None,
    }
}

/// Returns an index as a number of a task or a family.
pub(crate) fn small(index: usize) -> u32 {
    u32::try_from(index).expect("a history has fewer than 2^32 tasks")
}
