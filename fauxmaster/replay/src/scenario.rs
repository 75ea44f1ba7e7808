//! The settings of a replay that say how it begins, how it ends and who decides when.

/// The state from which a replay begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// The initial tasks run on their recorded machines.
    #[default]
    Recorded,
    /// The initial tasks arrive together, and the policy places them without decision time. Pinned
    /// tasks stay on their machines.
    Empty,
}

impl Start {
    /// Returns `recorded` or `empty`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Recorded => "recorded",
            Self::Empty => "empty",
        }
    }
}

/// Simulated time that the scheduler takes for a job: `job_us + task_us` × its new tasks.
///
/// Source: Omega (EuroSys '13) §4.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DecisionTime {
    /// Time for each job.
    pub job_us: u64,
    /// Time for each task.
    pub task_us: u64,
}

/// Settings of a replay beside its [`Options`](crate::Options).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scenario {
    /// The initial state.
    pub start: Start,
    /// Whether the replay ends when nothing arrives any more and no finite task runs or can start,
    /// instead of at the end of the history.
    pub drains: bool,
    /// The scheduler's decision time; none by default.
    pub decision_time: DecisionTime,
    /// Whether the trace's own [decisions](traces::history::History::decisions) take the place of
    /// the policy.
    pub is_recorded: bool,
}

impl Scenario {
    /// The name of the trace's own scheduler among policies.
    pub const RECORDED: &str = "recorded";
}
