//! How many tasks a measurement asks for.
//!
//! Tasks without a measurement are counted so that they can only dampen the change: at their target if there should
//! be fewer tasks, and at nothing if there should be more.

/// Smallest distance from the target that is acted upon, as a share of it.
const TOLERANCE: f64 = 0.1;

/// Use of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// Amount that the task uses.
    Ready(u64),
    /// The task is not ready, so its use says nothing about the load.
    Unready,
    /// The task runs, and there is no measurement of it.
    Missing,
}

/// A task, as shares are worked out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Task {
    /// Amount that the task asked for.
    pub asked: u64,
    /// Amount that it uses.
    pub used: Use,
}

/// A number of tasks that a measurement asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// Number of tasks.
    pub count: u32,
    /// Value that was compared with the target: a share in percent, or an amount.
    pub measured: u64,
    /// Mean use of the tasks that were measured.
    pub average: u64,
}

/// No task has a measurement that counts, or none asked for anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no task has been measured yet")]
pub struct Unknown;

fn is_near(ratio: f64) -> bool {
    (1.0 - TOLERANCE..=1.0 + TOLERANCE).contains(&ratio)
}

/// Returns the number of tasks with `ratio` times the load of `count` tasks.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a cast keeps to the range, and more tasks than it has are never allowed"
)]
fn times(ratio: f64, count: usize) -> u32 {
    (ratio * count as f64).ceil() as u32
}

/// Returns how many tasks keep their use at `target_percent` of what they asked for. The job has `count` now.
///
/// # Errors
/// If no task was measured.
pub fn by_share(count: u32, target_percent: u32, tasks: &[Task]) -> Result<Proposal, Unknown> {
    let percent = |tasks: &[(u64, u64)]| {
        let (used, asked) = sums(tasks);
        (used * 100).checked_div(asked).ok_or(Unknown)
    };
    let at_target = |asked: u64| asked * u64::from(target_percent.max(100)) / 100;
    propose(count, u64::from(target_percent), tasks, percent, at_target)
}

/// Returns how many tasks keep their mean use at `target`. The job has `count` now.
///
/// # Errors
/// If no task was measured.
pub fn by_average(count: u32, target: u64, tasks: &[Use]) -> Result<Proposal, Unknown> {
    let tasks: Vec<Task> = tasks.iter().map(|&used| Task { asked: 0, used }).collect();
    let mean = |tasks: &[(u64, u64)]| average(tasks).ok_or(Unknown);
    propose(count, target, &tasks, mean, |_| target)
}

fn sums(tasks: &[(u64, u64)]) -> (u64, u64) {
    tasks.iter().fold((0, 0), |(used, asked), task| (used + task.0, asked + task.1))
}

fn average(tasks: &[(u64, u64)]) -> Option<u64> {
    sums(tasks).0.checked_div(tasks.len() as u64)
}

/// Compares what tasks use, by `measure`, with the target. `at_target` says what a task without a measurement counts
/// as if there should be fewer tasks.
fn propose(
    count: u32,
    target: u64,
    tasks: &[Task],
    measure: impl Fn(&[(u64, u64)]) -> Result<u64, Unknown>,
    at_target: impl Fn(u64) -> u64,
) -> Result<Proposal, Unknown> {
    let mut known: Vec<(u64, u64)> = Vec::new();
    let (mut unready, mut missing) = (Vec::new(), Vec::new());
    for task in tasks {
        match task.used {
            Use::Ready(used) => known.push((used, task.asked)),
            Use::Unready => unready.push(task.asked),
            Use::Missing => missing.push(task.asked),
        }
    }
    let average = average(&known).ok_or(Unknown)?;
    let measured = measure(&known)?;
    let proposal = |count| Ok(Proposal { count, measured, average });
    let ratio = measured as f64 / target as f64;
    let is_more = ratio > 1.0;
    if missing.is_empty() && (unready.is_empty() || !is_more) {
        return proposal(if is_near(ratio) { count } else { times(ratio, known.len()) });
    }
    if is_more {
        known.extend(missing.into_iter().chain(unready).map(|asked| (0, asked)));
    } else if ratio < 1.0 {
        known.extend(missing.into_iter().map(|asked| (at_target(asked), asked)));
    }
    let careful = measure(&known)? as f64 / target as f64;
    let is_other_way = (ratio < 1.0 && careful > 1.0) || (is_more && careful < 1.0);
    let next = times(careful, known.len());
    let is_against = (careful < 1.0 && next > count) || (careful > 1.0 && next < count);
    proposal(if is_near(careful) || is_other_way || is_against { count } else { next })
}

/// Returns how many tasks bring one value, such as the length of a queue, to its target, if each ready task has an
/// equal part in it. The job has `count` tasks now.
#[must_use]
pub fn by_value(count: u32, ready_count: u32, value: u64, target: u64) -> Proposal {
    let ratio = value as f64 / target as f64;
    let next = match count {
        0 => times(ratio, 1),
        _ if is_near(ratio) => count,
        _ => times(ratio, ready_count as usize),
    };
    Proposal { count: next, measured: value, average: value }
}

/// Returns how many tasks there should be if each can deal with `target` of a value. The job has `count` now.
#[must_use]
pub fn by_value_per_task(count: u32, value: u64, target: u64) -> Proposal {
    let is_right = is_near(value as f64 / (target as f64 * f64::from(count)));
    let next = if is_right { count } else { times(value as f64 / target as f64, 1) };
    let each = value.div_ceil(u64::from(count.max(1)));
    Proposal { count: next, measured: each, average: each }
}

/// Returns what several measurements ask for together: the greatest number. While one of them is unknown there are
/// no fewer tasks than now; `None`: all are unknown.
#[must_use]
pub fn of_all(count: u32, proposals: &[Option<u32>]) -> Option<u32> {
    let greatest = proposals.iter().copied().flatten().max()?;
    Some(if proposals.contains(&None) { greatest.max(count) } else { greatest })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_measurement_lets_the_number_only_rise() {
        assert_eq!(of_all(5, &[Some(3), None]), Some(5));
        assert_eq!(of_all(5, &[Some(8), None]), Some(8));
        assert_eq!(of_all(5, &[Some(3), Some(2)]), Some(3));
        assert_eq!(of_all(5, &[None, None]), None);
    }

    #[test]
    fn without_any_measurement_nothing_is_proposed() {
        assert_eq!(by_average(3, 100, &[Use::Missing, Use::Unready]), Err(Unknown));
        assert_eq!(by_average(3, 100, &[]), Err(Unknown));
        assert_eq!(by_share(3, 50, &[Task { asked: 0, used: Use::Ready(5) }]), Err(Unknown));
    }
}
