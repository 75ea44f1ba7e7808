//! Kinds of findings that the doctor reports.
//!
//! Findings are listed in the order of the kinds, and the kinds' names are part of the JSON output.
//! A new kind must change neither the order nor the names of the others.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A kind of finding. The doctor lists findings in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    /// A task that starts or runs on a machine that is not in the cell at that time.
    OrphanMachine,
    /// An event of a task that was never submitted.
    OrphanTask,
    /// An event of a machine that is not in the cell, or the addition of a machine that already is.
    OrphanMachineEvent,
    /// A constraint that no machine of the cell can satisfy.
    OrphanConstraint,
    /// An event that the task's state does not allow, such as the eviction of a waiting task.
    ImpossibleEvent,
    /// A row whose time is before that of the row above, or an end before its beginning.
    TimeReversal,
    /// A row that the trace's authors inserted in place of a lost one.
    ImputedRow,
    /// A row without a capacity or a request; another row may state it.
    MissingValue,
    /// A value that no row states, so that the reader assumed it.
    ImputedValue,
    /// A value outside its range, replaced by the nearest value inside.
    ClippedValue,
    /// A job whose tasks differ in priority. It is read as one job for each priority.
    SplitJob,
    /// A job whose tasks differ in the different-machines flag. The flag then holds for all of
    /// them.
    MixedFlag,
    /// A Kubernetes pod or pod template that a scheduling gate holds back. It is not counted.
    GatedPod,
    /// A Kubernetes pod that is being deleted. It counts as long as it is on a node.
    TerminatingPod,
    /// A pod that differs from its controller's template in requests, priority, tolerations or node
    /// selector. The pod's own values count.
    UnlikeTemplate,
    /// A job with preferences that Borg's policies ignore.
    UnseenRule,
    /// A job with volumes that are not bound in the dump, which no policy models.
    UnmodelledVolume,
    /// A job with resource claims. No policy models dynamic resource allocation.
    UnmodelledClaim,
    /// A job that names another scheduler. It is counted like all others.
    OtherScheduler,
    /// A Kubernetes object of a kind that is not read. [`Doctor::unread_kinds`](crate::doctor::Doctor::unread_kinds) has the
    /// count for each kind.
    UnreadKind,
    /// A file that exists packed and unpacked with the same content. It is read once.
    RepeatedPart,
    /// A line of column names among the rows, or in a table that should have none. It is skipped.
    RepeatedHeader,
    /// A line above a table's header. It is skipped.
    TitleLine,
    /// An optional column that the file does not have. The detail tells what follows from that.
    MissingColumn,
    /// A machine whose capacity is not stated.
    MissingCapacity,
    /// An amount that is probably a mistake, such as 16,384 bytes of RAM. The reader does not
    /// correct it.
    UnlikelyAmount,
    /// A task that is pending at the trace's moment, and that a packing from scratch leaves out.
    WaitingTask,
    /// A file that is not read, because its name or its content shows that it is something else.
    UnreadFile,
    /// A Kubernetes object that occurs more than once. It is counted once.
    RepeatedObject,
    /// A key that occurs twice in one map of a manifest. The last value holds, as for kubectl.
    RepeatedKey,
    /// A field that Kubernetes' type of the object does not have. It is not read.
    UnknownField,
    /// A Kubernetes object that is not read because its kind looks misspelled.
    MisspelledKind,
    /// A pod on a node that is not in the dump.
    MissingNode,
    /// A node that does not state how many pods it can run, and therefore takes none.
    NodeWithoutPods,
    /// A workload whose number of pods depends on the moment. The detail tells what was assumed.
    AssumedCount,
    /// A pod that requests resources in annotations for another scheduler.
    OtherRequest,
    /// A row or an entry left out because it is wrong (lenient reading only).
    SkippedRow,
    /// A file read only as far as it goes (lenient reading only).
    BrokenOffFile,
    /// An event whose time stands for "after the end of the trace". It is left out.
    AfterTheEnd,
    /// A table that only a replay needs, and that is not there.
    MissingTable,
    /// Work that was over before the trace begins. It is left out.
    BeforeTheBeginning,
    /// An error that keeps new work off a machine and ends nothing. It is not replayed.
    MachineError,
    /// A job that another job brought in a way that cannot be replayed. It arrives at the recorded
    /// time.
    RecordedArrival,
    /// A row about a part of a run that another row has as a whole. It is left out.
    PartOfRun,
    /// A row with more fields than its format has. The last ones are not read.
    ExtraField,
}

impl FindingKind {
    /// Describes findings of this kind, in the plural.
    #[must_use]
    pub const fn note(self) -> &'static str {
        match self {
            Self::OrphanMachine => "tasks on a machine that is not in the cell then",
            Self::OrphanTask => "events of a task that was never submitted",
            Self::OrphanMachineEvent => "events of a machine that do not follow from its state",
            Self::OrphanConstraint => "constraints that no machine can satisfy",
            Self::ImpossibleEvent => "events that the task's state does not allow",
            Self::TimeReversal => "times that run backwards",
            Self::ImputedRow => "rows that the trace's authors put in for lost ones",
            Self::MissingValue => "rows that leave out a capacity or a request",
            Self::ImputedValue => "missing values, filled in with defaults",
            Self::ClippedValue => "values out of range, brought to the nearest in it",
            Self::SplitJob => "jobs with tasks of several priorities, read as a job a priority",
            Self::MixedFlag => "jobs whose tasks differ in the different-machines flag; it holds",
            Self::GatedPod => "pods held back by scheduling gates, not counted",
            Self::TerminatingPod => "pods being deleted, counted where they run",
            Self::UnlikeTemplate => {
                "pods that ask for something else than their template; what they ask for counts"
            }
            Self::UnseenRule => "jobs with preferences that Borg's policies do not see",
            Self::UnmodelledVolume => {
                "jobs with volumes that are not bound in the dump, which are not modelled"
            }
            Self::UnmodelledClaim => "jobs with resource claims, which are not modelled",
            Self::OtherScheduler => "jobs for another scheduler, counted like all others",
            Self::UnreadKind => "objects of kinds that are not read",
            Self::RepeatedPart => "parts that are there packed and unpacked, read once",
            Self::RepeatedHeader => "lines of column names among the rows, passed over",
            Self::TitleLine => "lines above a table's header, passed over",
            Self::MissingColumn => "columns that are not there",
            Self::MissingCapacity => "machines without a capacity",
            Self::UnlikelyAmount => "implausible values, kept as written",
            Self::WaitingTask => "tasks that wait at that moment and are left out",
            Self::UnreadFile => "files that are not read",
            Self::RepeatedObject => "objects that are there more than once, counted once",
            Self::RepeatedKey => "keys that stand twice; the last one holds",
            Self::UnknownField => "fields that Kubernetes does not know, not read",
            Self::MisspelledKind => "objects whose kind looks misspelled, not read",
            Self::MissingNode => "pods on nodes that are not in the dump",
            Self::NodeWithoutPods => "nodes that name no allocatable pods, and so take none",
            Self::AssumedCount => "workloads whose number of pods is assumed",
            Self::OtherRequest => "pods that ask for resources in annotations",
            Self::SkippedRow => "wrong rows or entries, left out",
            Self::BrokenOffFile => "files that are damaged or end early, read as far as they go",
            Self::AfterTheEnd => "events after the end of the trace, left out",
            Self::MissingTable => "tables that are not there",
            Self::BeforeTheBeginning => "jobs that ended before the trace begins, left out",
            Self::MachineError => "errors that keep new work off a machine, not replayed",
            Self::RecordedArrival => {
                "jobs that followed another one, and arrive when they did then"
            }
            Self::PartOfRun => "rows about parts of a run, left out: another row has the whole",
            Self::ExtraField => "rows with more fields than the format has, the last ones not read",
        }
    }

    /// Returns the kind's name, as in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::OrphanMachine => "orphan_machine",
            Self::OrphanTask => "orphan_task",
            Self::OrphanMachineEvent => "orphan_machine_event",
            Self::OrphanConstraint => "orphan_constraint",
            Self::ImpossibleEvent => "impossible_event",
            Self::TimeReversal => "time_reversal",
            Self::ImputedRow => "imputed_row",
            Self::MissingValue => "missing_value",
            Self::ImputedValue => "imputed_value",
            Self::ClippedValue => "clipped_value",
            Self::SplitJob => "split_job",
            Self::MixedFlag => "mixed_flag",
            Self::GatedPod => "gated_pod",
            Self::TerminatingPod => "terminating_pod",
            Self::UnlikeTemplate => "unlike_template",
            Self::UnseenRule => "unseen_rule",
            Self::UnmodelledVolume => "unmodelled_volume",
            Self::UnmodelledClaim => "unmodelled_claim",
            Self::OtherScheduler => "other_scheduler",
            Self::UnreadKind => "unread_kind",
            Self::RepeatedPart => "repeated_part",
            Self::RepeatedHeader => "repeated_header",
            Self::TitleLine => "title_line",
            Self::MissingColumn => "missing_column",
            Self::MissingCapacity => "missing_capacity",
            Self::UnlikelyAmount => "unlikely_amount",
            Self::WaitingTask => "waiting_task",
            Self::UnreadFile => "unread_file",
            Self::RepeatedObject => "repeated_object",
            Self::RepeatedKey => "repeated_key",
            Self::UnknownField => "unknown_field",
            Self::MisspelledKind => "misspelled_kind",
            Self::MissingNode => "missing_node",
            Self::NodeWithoutPods => "node_without_pods",
            Self::AssumedCount => "assumed_count",
            Self::OtherRequest => "other_request",
            Self::SkippedRow => "skipped_row",
            Self::BrokenOffFile => "broken_off_file",
            Self::AfterTheEnd => "after_the_end",
            Self::MissingTable => "missing_table",
            Self::BeforeTheBeginning => "before_the_beginning",
            Self::MachineError => "machine_error",
            Self::RecordedArrival => "recorded_arrival",
            Self::PartOfRun => "part_of_run",
            Self::ExtraField => "extra_field",
        }
    }
}

impl fmt::Display for FindingKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
