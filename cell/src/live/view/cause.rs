//! Why a task is in its phase, as a code with named values.
//!
//! In: a task's record or event. Out: a [`Cause`] for programs, beside the sentence for people. Causes are derived, and never
//! stored in the state.

use serde::{Deserialize, Serialize};

use super::{MACHINE_IS_DRAINED, describe_death, describe_exit, describe_left};
use crate::borglet::ExitCause;
use crate::ending::CellFault;
use crate::id::TaskId;
use crate::live::{AfterStop, DeathCause, EvictCause, Left, Phase, State, TaskStep};
use crate::released::{is_at_most_once, is_out_of_disk};

/// Maximum size of a text in a listed [`Cause`], in bytes. Our own limit: the sentence beside the cause has the whole text, and
/// a page of tasks with two whole copies might not fit into a message.
const LISTED_TEXT_BYTES_MAX: usize = 512;

/// Why a task left its machine, is stopping, has ended, or does not run well.
///
/// In JSON, a cause is an object with a `code` and the variant's fields. Programs read those names, so they must not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Cause {
    /// The program exited with code 0.
    Finished,
    /// The program exited with another code.
    ExitCode {
        /// The program's exit code.
        exit_code: i32,
    },
    /// A signal ended the program.
    Signal {
        /// The signal's number.
        signal: i32,
    },
    /// The task needed more memory than it could have.
    OutOfMemory,
    /// The task used too much disk space.
    OutOfDisk,
    /// The task failed its health check.
    Unhealthy {
        /// How the last check failed, if that is known.
        #[serde(skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    /// The task reached its job's time limit.
    TimeLimit,
    /// A user killed the task, its job shrank, or its gang ended.
    Killed,
    /// The task's last start failed, whether the task or the machine is to blame.
    StartError {
        /// The borglet's description of the error.
        error: String,
    },
    /// The task may have run already, and `run.at_most_once` forbids another start.
    AtMostOnce,
    /// The master took the task off its machine, or is doing so.
    Evicted {
        /// The reason for the eviction.
        eviction: EvictCause,
    },
    /// A fault of the cell ended the run.
    CellFault {
        /// The kind of fault.
        fault: CellFault,
    },
    /// The task lost its place before it could start there.
    PlaceLost,
    /// The cell was restored from an earlier state.
    Restored,
    /// The task belongs to a job on every machine, and waits while its own machine is drained.
    OwnMachineDrained,
    /// The task's machine is silent, and the task may still be running.
    MachineSilent,
    /// A cause that only a newer version understands.
    #[serde(untagged)]
    Other {
        /// The newer version's code.
        code: String,
    },
}

impl Cause {
    /// Returns the cause of a step in a task's life, or `None` for a step without one, such as a start.
    #[must_use]
    pub fn of_step(step: &TaskStep) -> Option<Self> {
        match step {
            TaskStep::Notified(eviction) | TaskStep::Evicted(eviction) => {
                Some(Self::Evicted { eviction: *eviction })
            }
            TaskStep::Exited(exit) => Some(Self::of_exit(exit)),
            TaskStep::Died(death) => Some(Self::of_death(death)),
            TaskStep::Scheduled
            | TaskStep::Chosen(_)
            | TaskStep::Started
            | TaskStep::Health(_)
            | TaskStep::Unassigned => None,
        }
    }

    fn of_exit(exit: &ExitCause) -> Self {
        match exit {
            ExitCause::Finished => Self::Finished,
            ExitCause::Failed { code } => Self::ExitCode { exit_code: *code },
            ExitCause::Signal { signal } => Self::Signal { signal: *signal },
            ExitCause::OutOfMemory => Self::OutOfMemory,
            ExitCause::Unhealthy => Self::Unhealthy { error: None },
            ExitCause::Stopped => Self::TimeLimit,
            ExitCause::Disconnected => Self::CellFault { fault: CellFault::Disconnected },
            ExitCause::StartFailed { reason } if is_at_most_once(reason) => Self::AtMostOnce,
            ExitCause::StartFailed { reason } => Self::StartError { error: reason.clone() },
            ExitCause::Lost => Self::CellFault { fault: CellFault::Vanished },
        }
    }

    fn of_death(death: &DeathCause) -> Self {
        match death {
            DeathCause::Finished => Self::Finished,
            DeathCause::Failed(exit) => Self::of_exit(exit),
            DeathCause::Killed => Self::Killed,
        }
    }

    fn of_left(left: &Left) -> Self {
        match left {
            Left::Evicted(eviction) => Self::Evicted { eviction: *eviction },
            Left::Exited(exit) => Self::of_exit(exit),
            Left::NotStarted => Self::PlaceLost,
            Left::Restored => Self::Restored,
        }
    }

    fn of_failed_check(failed_check: &str) -> Self {
        if is_out_of_disk(failed_check) {
            Self::OutOfDisk
        } else {
            Self::Unhealthy { error: Some(failed_check.to_owned()) }
        }
    }

    /// Cuts the cause's text, if it has one, to the size that a list of tasks allows.
    pub(super) fn shortened(mut self) -> Self {
        if let Self::StartError { error } | Self::Unhealthy { error: Some(error) } = &mut self {
            error.truncate(error.floor_char_boundary(LISTED_TEXT_BYTES_MAX));
        }
        self
    }
}

/// A cause, and its description for people.
pub(super) struct DescribedCause {
    pub cause: Cause,
    pub text: String,
}

impl DescribedCause {
    fn new(cause: Cause, text: impl Into<String>) -> Self {
        Self { cause, text: text.into() }
    }

    /// Describes an end that a failed check has brought about. `outcome` is the first word, such as `failed`.
    fn after_failed_check(outcome: &str, failed_check: &str) -> Self {
        let cause = Cause::of_failed_check(failed_check);
        let text = if cause == Cause::OutOfDisk {
            format!("{outcome}: {failed_check}")
        } else {
            format!("{outcome}: {} ({failed_check})", describe_exit(&ExitCause::Unhealthy))
        };
        Self { cause, text }
    }
}

impl State {
    /// Returns why a task left its last machine, is stopping, has ended, or does not run well.
    pub(super) fn last_cause(&self, id: TaskId) -> Option<DescribedCause> {
        match &self.record(id).phase {
            Phase::Waiting { .. } if self.is_own_machine_drained(id) => {
                Some(DescribedCause::new(Cause::OwnMachineDrained, MACHINE_IS_DRAINED))
            }
            Phase::Waiting { after, .. } => after.as_ref().map(|left| self.why_left(id, left)),
            Phase::Assigned(_) => None,
            Phase::Running { place, .. } if self.machine_at(place.machine).is_down() => {
                let text = if self.is_waited_for(id) {
                    "its machine is silent; the task may run on, and a drain of the machine ends the wait for it"
                } else {
                    "its machine is silent; the task may run on"
                };
                Some(DescribedCause::new(Cause::MachineSilent, text))
            }
            Phase::Running { .. } => self
                .failed_check(id)
                .map(|check| DescribedCause::new(Cause::of_failed_check(check), check)),
            Phase::Stopping { then: AfterStop::Requeue(eviction), .. } => {
                Some(DescribedCause::new(Cause::Evicted { eviction: *eviction }, eviction.name()))
            }
            Phase::Stopping { then: AfterStop::Die, .. } => {
                Some(DescribedCause::new(Cause::Killed, describe_death(&DeathCause::Killed)))
            }
            Phase::Dead { cause, .. } => {
                let mut why = self.why_dead(id, cause);
                if self.may_return_to_life(id) {
                    why.text.push_str("; it may go on if its machine returns");
                }
                Some(why)
            }
        }
    }

    fn why_left(&self, id: TaskId, left: &Left) -> DescribedCause {
        match (left, self.record(id).last_fault(), self.failed_check(id)) {
            (Left::Evicted(_), Some(fault), _) => DescribedCause::new(
                Cause::CellFault { fault },
                format!("evicted: {}", fault.text()),
            ),
            (Left::Exited(ExitCause::Unhealthy), _, Some(check)) => {
                DescribedCause::after_failed_check("ended", check)
            }
            _ => DescribedCause::new(Cause::of_left(left), describe_left(left)),
        }
    }

    fn why_dead(&self, id: TaskId, death: &DeathCause) -> DescribedCause {
        match (death, self.failed_check(id)) {
            (DeathCause::Failed(ExitCause::Unhealthy), Some(check)) => {
                DescribedCause::after_failed_check("failed", check)
            }
            _ => DescribedCause::new(Cause::of_death(death), describe_death(death)),
        }
    }

    fn failed_check(&self, id: TaskId) -> Option<&str> {
        self.details(id)?.failed_check.as_deref()
    }

    fn is_own_machine_drained(&self, id: TaskId) -> bool {
        self.job_at(id.job).is_on_every_machine()
            && self.home(id).is_some_and(|home| self.machine_at(home).is_drained)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn codes_and_names_of_values_are_stable() {
        let error = "no such file".to_owned();
        let cases = [
            (Cause::Finished, json!({ "code": "finished" })),
            (Cause::ExitCode { exit_code: 3 }, json!({ "code": "exit-code", "exit_code": 3 })),
            (Cause::Signal { signal: 9 }, json!({ "code": "signal", "signal": 9 })),
            (Cause::OutOfMemory, json!({ "code": "out-of-memory" })),
            (Cause::OutOfDisk, json!({ "code": "out-of-disk" })),
            (Cause::Unhealthy { error: None }, json!({ "code": "unhealthy" })),
            (Cause::TimeLimit, json!({ "code": "time-limit" })),
            (Cause::Killed, json!({ "code": "killed" })),
            (
                Cause::StartError { error },
                json!({ "code": "start-error", "error": "no such file" }),
            ),
            (Cause::AtMostOnce, json!({ "code": "at-most-once" })),
            (
                Cause::Evicted { eviction: EvictCause::GangBroken },
                json!({ "code": "evicted", "eviction": "gang-broken" }),
            ),
            (
                Cause::CellFault { fault: CellFault::DiskFull },
                json!({ "code": "cell-fault", "fault": "disk-full" }),
            ),
            (Cause::PlaceLost, json!({ "code": "place-lost" })),
            (Cause::Restored, json!({ "code": "restored" })),
            (Cause::OwnMachineDrained, json!({ "code": "own-machine-drained" })),
            (Cause::MachineSilent, json!({ "code": "machine-silent" })),
        ];
        for (cause, written) in cases {
            assert_eq!(json!(cause), written);
            assert_eq!(serde_json::from_value::<Cause>(written).unwrap(), cause);
        }
    }

    #[test]
    fn a_cause_of_a_newer_version_keeps_its_code() {
        for (code, sent) in [
            ("flood", json!({ "code": "flood", "depth": 2 })),
            ("cell-fault", json!({ "code": "cell-fault", "fault": "flood" })),
        ] {
            let cause: Cause = serde_json::from_value(sent).unwrap();
            assert_eq!(json!(cause), json!({ "code": code }));
        }
    }

    #[test]
    fn the_markers_of_released_formats_have_codes_of_their_own() {
        let reason = "it runs at most once, and was evicted: preempted".to_owned();
        assert_eq!(Cause::of_exit(&ExitCause::StartFailed { reason }), Cause::AtMostOnce);

        let full = DescribedCause::after_failed_check("failed", "out of disk: it had 5 MiB");
        assert_eq!(full.cause, Cause::OutOfDisk);
        assert_eq!(full.text, "failed: out of disk: it had 5 MiB");
    }

    #[test]
    fn a_long_error_is_cut_between_characters() {
        // 170 characters of three bytes are the most that fit into 512 bytes.
        let cause = Cause::StartError { error: "€".repeat(1000) };
        assert_eq!(cause.shortened(), Cause::StartError { error: "€".repeat(170) });
    }
}
