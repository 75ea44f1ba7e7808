//! The kinds of warnings. A new one is a variant here, and a sentence in `sentences.rs`.
//!
//! "Extend replays" in `CONTRIBUTING.md` says where to give a warning.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::note::Note;

/// A reason to read the results of a run with care. Some of them [end the run](Warning::refusal).
///
/// In JSON, a warning is an object with its fields and its `code`, which is the variant's name in snake case. Stored results
/// and users' scripts have these names, so never rename a variant or a field, and give a new field a default.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "snake_case")]
pub enum Warning {
    // The end of a replay.
    /// Tasks still waited at the end, so their waits are only lower bounds.
    TasksLeftWaiting {
        /// The number of tasks.
        count: u64,
        /// Whether the replay could have run on.
        can_drain: bool,
    },
    /// Tasks follow jobs that did not end.
    TasksNeverArrived {
        /// The number of tasks.
        count: u64,
    },
    /// Not even the empty cell holds some tasks.
    UnplaceableTasks {
        /// The number of tasks.
        count: u64,
        /// The first of them.
        names: Vec<String>,
        /// Whether `names` leaves some out.
        has_more: bool,
        /// Whether the tasks of a job have to start together.
        are_gangs: bool,
        /// The number of their jobs, if these are left out of the replay. `names` then has jobs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        left_out_job_count: Option<u64>,
    },
    /// Omega's schedulers gave up on jobs.
    JobsAbandoned {
        /// The number of jobs.
        count: u64,
    },
    /// The events of a replay lack the tasks that it held back.
    HeldTasksMissing,
    /// The replay ended before its metrics began.
    EndedInWarmUp,
    /// The replay went on from a checkpoint of an earlier version.
    CheckpointWithoutLedger,
    /// The replay made no progress, or broke an invariant.
    Stopped {
        /// What happened.
        cause: String,
    },
    /// The simulation refused commands of its own, which is a bug.
    CommandsRefused {
        /// The number of commands.
        count: u64,
        /// The first command, and why it was refused.
        first_refusal: String,
    },

    // What a comparison of policies has to allow for.
    /// A policy saw the true run times.
    Oracle {
        /// The policy.
        policy: String,
        /// The σ of the log-normal noise on the run times.
        noise: f64,
    },
    /// A queue discipline saw the true run times.
    QueueOracle {
        /// The discipline.
        queue: String,
        /// Whether it also saw those of jobs that requested a time.
        sees_all_jobs: bool,
    },
    /// So much demand is above the capacity that the results say little about placement.
    Overload {
        /// The highest offered load.
        peak: f64,
        /// The share of the demand that is above the capacity.
        excess: f64,
    },
    /// No number of machines gives the offered load that was asked for.
    OfferedLoadMissed {
        /// The offered load of the replay.
        load: f64,
        /// The offered load that was asked for.
        wanted: f64,
    },
    /// One task decides the result of a search for the fewest machines.
    DecidingTask {
        /// The task.
        task: String,
        /// A number of machines that would be enough without the task.
        machine_count: usize,
    },
    /// A search found no number of machines that is enough.
    SearchExhausted {
        /// The share of the demand that may wait.
        tolerance: String,
        /// The most machines that it tried.
        machine_count: usize,
        /// Whether the search also had limits on harm.
        limits_harm: bool,
    },
    /// A policy models another release of Kubernetes than the cluster has.
    OtherKubernetesRelease {
        /// The policy.
        policy: String,
        /// The release that the policy models.
        modelled: String,
        /// The release of the newest kubelet.
        cluster: String,
        /// The policy for that release, if there is one.
        fitting_policy: Option<String>,
    },
    /// A cluster has a later release of Kubernetes than any that is modelled.
    NewerKubernetesRelease {
        /// The release of the newest kubelet.
        cluster: String,
        /// The newest release that is modelled.
        modelled: String,
    },
    /// The recorded schedule lacks some jobs.
    JobsWithoutStart {
        /// The number of jobs.
        count: usize,
    },

    // A user's own policy.
    /// A hook proposed moves or sizes that the cell does not allow.
    ProposalsRefused {
        /// The function, as `POLICY.HOOK`.
        hook: String,
        /// The number of proposals.
        count: u64,
        /// The task of the first, and why it was refused.
        first_refusal: String,
        /// Whether the hook could also resize jobs.
        has_sizes: bool,
        /// Whether the first was refused because its task is in production.
        needs_priorities: bool,
    },
    /// A hook ordered or returned machines that it could not.
    OrdersRefused {
        /// The function, as `POLICY.HOOK`.
        hook: String,
        /// The number of orders.
        count: u64,
        /// The first order, and why it was refused.
        first_refusal: String,
    },
    /// A plan had placements that did not fit.
    PlacementsRefused {
        /// The function, as `POLICY.HOOK`.
        hook: String,
        /// The number of placements.
        count: u64,
        /// The task of the first.
        first: String,
    },
    /// A hook disrupted the last tasks for ever.
    HookSwitchedOff {
        /// The function, as `POLICY.HOOK`.
        hook: String,
    },
    /// A hook for renting machines had none to rent.
    HookWithoutMarket {
        /// The function, as `POLICY.HOOK`.
        hook: String,
    },
    /// A hook had not admitted all tasks at the end.
    HookHeldTasks {
        /// The function, as `POLICY.HOOK`.
        hook: String,
    },
    /// A score that is cached by class depends on more than the class.
    CachedScoreDiffers {
        /// The function, as `POLICY.HOOK`.
        hook: String,
        /// How two of its answers differ.
        difference: String,
    },
    /// An extra column of a job table holds times that do not fit the replay.
    ColumnOfTimes {
        /// The column.
        column: String,
        /// Whether they count from 1970. Otherwise the replay has copies of jobs at other times.
        is_unix: bool,
    },
    /// An extra column of a job table has a text among its numbers.
    ColumnReadAsText {
        /// The column.
        column: String,
        /// The text, with its file and line.
        value: String,
    },

    // Failures and rented machines.
    /// Machines stopped failing, so that the replay could end.
    FailuresSwitchedOff,
    /// Rented machines were no longer taken away, so that the replay could end.
    InterruptionsSwitchedOff,
    /// Recorded nodes were deleted while pods were still on them.
    DrainsUnfinished {
        /// The number of pods.
        count: u64,
        /// The first pod, and why it could not be evicted.
        first_refusal: String,
    },
    /// The autoscaler wanted more machines of a type than there are.
    TypeExhausted {
        /// The type.
        machine_type: String,
    },
    /// Some tasks need more than all machines for rent.
    TasksBeyondMarket,
    /// The autoscaler drained the same tasks again and again.
    DrainLoopStopped {
        /// The first such task.
        task: String,
        /// How often it was drained.
        drain_count: u32,
    },
    /// Machines were kept for tasks that run longer than a machine lives.
    ExpiryIgnored,
    /// Machines are for rent, but nothing rents them.
    NoAutoscaler,
    /// Spot machines are never taken away.
    NoSpotMarket,
    /// Only some machines state their power.
    MachinesWithoutPower,
    /// Only some machines state their price.
    MachinesWithoutPrice,

    // Options without an effect.
    /// The trace cannot be replayed for as long as was asked.
    UntilNotReached,
    /// The trace has no service.
    NothingToRedeploy,
    /// The trace has no failures of machines.
    NoFailuresToMultiply,
    /// Columns were named for a table that was not given.
    ColumnsWithoutTable {
        /// The prefix of the table in the columns.
        prefix: String,
        /// The option that gives the table, without its dashes.
        option: String,
    },
    /// CPU contention cannot arise under accounting by limits.
    NoOvercommitment,

    // Usage.
    /// CPU contention is simulated without recorded usage.
    DemandAssumed {
        /// Whether a model gives the demand. Otherwise it is the limit.
        is_modelled: bool,
    },
    /// The usage of some tasks is unknown when they arrive.
    TasksWithoutUsage {
        /// The number of tasks.
        count: usize,
        /// The first task.
        first: String,
    },
    /// The trace's own usage cannot be read.
    UsageUnreadable {
        /// Why not.
        error: String,
    },
    /// Some tasks have no earlier usage from which to choose their limits.
    TasksNotRightSized {
        /// The number of tasks.
        count: usize,
    },

    // Speeds.
    /// The table of speeds lacks some kinds of jobs.
    KindsWithoutSpeed {
        /// The number of kinds.
        count: usize,
        /// The first kind.
        first: String,
    },
    /// The table of speeds lacks some machine types.
    TypesWithoutSpeed {
        /// The number of types.
        count: usize,
        /// The first type.
        first: String,
    },
    /// Some factors never apply.
    UnusedFactors {
        /// The first type or neighbour that the trace lacks.
        first: String,
    },
    /// The table of speeds has kinds that no job is of.
    UnusedKinds {
        /// The number of kinds.
        count: usize,
        /// The first kind.
        first: String,
    },
    /// Speeds that should be relative are far from 1.
    SpeedsLikeThroughputs {
        /// The kind of jobs.
        kind: String,
        /// A machine type.
        machine_type: String,
        /// The speed of that kind on that type.
        speed: f64,
    },
    /// Some jobs have a speed on no machine type.
    JobsWithoutType {
        /// The first such job.
        first: String,
    },
    /// Some jobs have a speed on a machine type only in some placements.
    JobsKeptOffType {
        /// The first such job.
        first: String,
    },
    /// Some jobs begin on a machine type on which they have no speed.
    JobsRecordedWithoutSpeed {
        /// The first such job.
        first: String,
    },

    // Tables beside the trace.
    /// The reader of a table left out or changed something.
    TableFinding {
        /// The code of the finding.
        finding: String,
        /// The finding, with its count and its first place.
        description: String,
    },
    /// The values of a table may not mean what they are read as.
    TableDoubt {
        /// The file.
        file: String,
        /// The doubt.
        #[serde(with = "crate::note::with_code")]
        note: Note,
    },
    /// A column, a unit or a clock may have been guessed wrongly. This is a note that [is a doubt](Note::is_doubt).
    ReadingDoubt {
        /// The file.
        file: String,
        /// The doubt.
        #[serde(with = "crate::note::with_code")]
        note: Note,
    },
    /// A carbon intensity has no unit, and may not be in grams per kWh.
    CarbonUnitAssumed {
        /// The file.
        file: String,
        /// The column.
        column: String,
        /// The column as `--columns` takes it.
        pasteable: String,
        /// The unit that the values or the name suggest; `None` if the name has an unknown unit.
        likely_unit: Option<String>,
        /// The highest value, if that is what suggests another unit.
        implausible_peak: Option<f64>,
        /// The units that a name may have.
        known_units: String,
    },
    /// The replay lasts longer than the carbon table.
    CarbonOutlasted,
    /// A series cannot be moved to a date.
    SeriesWithoutDates {
        /// The file.
        file: String,
    },
    /// The trace's clock begins at the first row of a series.
    TraceWithoutDates {
        /// The file.
        file: String,
    },
    /// A series ends before the trace begins.
    SeriesEndsEarly {
        /// The file.
        file: String,
        /// The times that the series and the trace cover.
        periods: String,
    },
    /// A series has a long gap during the trace.
    SeriesGap {
        /// The file.
        file: String,
        /// The time of the row before the gap.
        before: String,
        /// The time of the row after the gap.
        after: String,
        /// The times that the series and the trace cover.
        periods: String,
    },

    // Stored results.
    /// A warning of an earlier version, of which only the sentence was stored.
    Stored {
        /// The sentence.
        text: String,
        /// Whether the warning is about the code of a user.
        is_about_custom_policy: bool,
    },
}

impl Warning {
    /// Returns the stable name of the variant, such as `tasks_left_waiting`.
    #[must_use]
    pub fn code(&self) -> String {
        self.fields()["code"].as_str().unwrap_or_default().to_owned()
    }

    /// Whether a policy or a queue discipline saw the true run times.
    #[must_use]
    pub const fn is_oracle(&self) -> bool {
        matches!(self, Self::Oracle { .. } | Self::QueueOracle { .. })
    }

    /// Whether a custom policy did not act as its author wrote it.
    #[must_use]
    pub const fn is_about_custom_policy(&self) -> bool {
        matches!(
            self,
            Self::ProposalsRefused { .. }
                | Self::OrdersRefused { .. }
                | Self::PlacementsRefused { .. }
                | Self::HookSwitchedOff { .. }
                | Self::HookWithoutMarket { .. }
                | Self::CachedScoreDiffers { .. }
                | Self::ColumnOfTimes { .. }
                | Self::ColumnReadAsText { .. }
                | Self::Stored { is_about_custom_policy: true, .. }
        )
    }

    /// Returns the code with the hook or the column that the warning is about, but without its counts and examples.
    #[must_use]
    pub fn subject(&self) -> String {
        let fields = self.fields();
        let names = ["hook", "column", "text", "code"]
            .into_iter()
            .filter_map(|name| fields.get(name)?.as_str());
        names.collect::<Vec<_>>().join(" ")
    }

    /// Returns the code and the fields by their names, with those of a note among them.
    pub(crate) fn fields(&self) -> Map<String, Value> {
        let Ok(Value::Object(mut fields)) = serde_json::to_value(self) else {
            unreachable!("an enum with an internal tag is an object")
        };
        if let Self::TableDoubt { note, .. } | Self::ReadingDoubt { note, .. } = self {
            fields.extend(note.values());
        }
        fields
    }
}
