//! The kinds of notes about how a trace was read. A new one is a variant here, and a sentence in `sentences.rs`.

mod counted;
mod sentences;

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use self::counted::Counted;
use crate::words::{Spelling, fill};

/// What a reader says about a whole file.
///
/// The code of a note is the variant's name in snake case. Stored results and users' scripts have these names, so never
/// rename a variant or a field. No field is named `code`, `count`, `file` or `line`, because JSON has those for every note.
///
/// A field `pasteable` is the name of a column in the form that `--columns` takes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the sentence of a note shows what its fields are")]
pub enum Note {
    // Any table.
    /// The format in which the file is read.
    Format { format: String },
    /// Which sheet of a workbook is read.
    Sheet { sheet: String, other_sheets: Vec<String> },
    /// Which column holds which field, as `--columns` would say it.
    Columns { mapping: String },
    /// What the columns of a table without a header seem to hold.
    GuessedColumns { header: String },
    /// Which columns are not read.
    UnreadColumns { columns: Vec<String> },
    /// An unread column looks like a field that the table lacks. `choice` is what follows `FIELD=` in `--columns`.
    LikelyColumn {
        column: String,
        field: String,
        choice: String,
        other_columns: Vec<String>,
        #[serde(default)]
        is_amount: bool,
    },
    /// Two columns fit one field, and differ. `pasteable` is about the other column, and `own_pasteable` about the one that is read.
    RivalColumn {
        column: String,
        other_column: String,
        field: String,
        pasteable: String,
        #[serde(default)]
        own_pasteable: String,
        is_amount: bool,
    },
    /// The unit in a header is not understood.
    UnknownUnit {
        column: String,
        unit: String,
        assumed_unit: String,
        field: String,
        pasteable: String,
        units: String,
    },
    /// A column has the name of a field, but is not read because its unit is not understood.
    UnreadUnit { column: String, unit: String, field: String, pasteable: String, units: String },
    /// An unread column tells rows apart. `choice` is the part of `--columns` that keeps those of one value.
    SeveralValues { column: String, values: Vec<String>, has_more_values: bool, choice: String },
    /// The row below the header holds the units.
    RowOfUnits,
    /// Times in seconds look like a spreadsheet's dates. `duration` is pasteable, and names a column that then seems to have days.
    DayNumbers {
        column: String,
        field: String,
        pasteable: String,
        #[serde(default)]
        duration: Option<String>,
    },
    /// Durations in seconds look like days.
    DurationsInDays { column: String, pasteable: String },
    /// A size of memory is too large for its usual unit.
    MemoryInBytes { memory: f64 },
    /// The values in the names of folders are not read.
    FolderValues,
    /// The date at which the trace's clock begins.
    Clock { date: String },

    // Jobs.
    /// The steps of Slurm jobs may count as jobs.
    StepsAsJobs,
    /// The column `eligible` holds flags instead of times.
    EligibleFlags,
    /// The work of jobs is their steps.
    WorkInSteps,
    /// The work of jobs is their run times, although the table has steps too.
    UnreadSteps,
    /// Most jobs exceed their time limits.
    OverrunLimits {
        job_count: usize,
        finished_count: usize,
        column: String,
        pasteable: String,
        likely_unit: String,
        #[serde(default)]
        is_unit_unclear: bool,
    },
    /// The table begins with a long, nearly empty period.
    LeadIn { hours: u64, arrival_count: usize },
    /// Some jobs have no recorded start.
    MissingStarts { job_count: usize, ran_count: usize, keeps_schedule: bool },
    /// Only the services with usage on all days are read.
    IncompleteServices {
        kept_count: usize,
        job_count: usize,
        day_count: usize,
        cut_count: usize,
        replicas_max: u32,
    },
    /// Only the VMs that ran for most of an extract's days are read.
    PartlyRunningVms { kept_count: usize, vm_count: usize },
    /// Only the jobs whose requests are known are read.
    JobsWithoutRequests { kept_count: usize, job_count: usize },
    /// Some services fit no machine.
    OversizedServices { service_count: usize, first: String },
    /// The jobs name partitions, but the machines do not.
    MachinesWithoutPartitions { partition_count: usize, first: String },
    /// Some machines are in several partitions.
    OverlappingPartitions { first: String, second: String },
    /// The partitions of a log in the Standard Workload Format are not read.
    JoinedPartitions,
    /// The memory that such a log requests is not read.
    UnreadMemory,

    // Usage.
    /// The mean usage as shares of the requests, and the share of the running time that has samples.
    UsageTotals { cpu_share: Option<f64>, memory_share: Option<f64>, covered_share: f64 },
    /// No file has samples of a resource.
    UnmeasuredResource { resource: String },
    /// Nothing says of what a percentage is.
    PercentOfCore { column: String, pasteable: String },
    /// The mean usage is far from the requests.
    ImplausibleUsage { resource: String, share: f64 },
    /// A task uses more than any machine has.
    UsageAboveMachines { subject: String, resource: String, factor: f64 },
    /// The samples cover little of the running time.
    UsageMissesJobs {
        resource: String,
        covered_share: f64,
        usage_period: String,
        job_period: String,
    },

    // Machines.
    /// The number of machines and the sums of their resources, without those for rent.
    MachineTotals {
        machine_count: usize,
        cores: f64,
        gib: f64,
        gpus: f64,
        gpu_types: Vec<String>,
        for_rent_count: usize,
    },
    /// The number of types in a catalogue, with the lowest and the highest value of each column.
    CatalogueTotals {
        type_count: usize,
        cores: [f64; 2],
        gib: [f64; 2],
        gpus: [f64; 2],
        prices: Option<[f64; 2]>,
    },
    /// The cluster had another size on each day.
    LargestDailySizes { day_count: usize, gpus: u64, daily_gpus: [u64; 2] },
    /// The trace has no machines, so they are inferred. `cluster` has their commonest sizes, as `--cluster` takes them.
    InferredCluster {
        cluster: String,
        other_node_count: usize,
        has_node_names: bool,
        is_lower_bound: bool,
    },
    /// An option replaces the machines of a node list.
    ReplacedNodes,
    /// A catalogue only prices the nodes of a recording.
    KeptNodeTypes,
    /// How many machines the nodes of a `slurm.conf` become.
    NodesAsMachines { node_count: usize, machine_count: usize },
    /// Nodes with several GPU types become several machines, such as `parts`.
    DividedNodes { parts: String },
    /// Nodes with several GPU types stay whole.
    UndividedNodes { first: String },
    /// A node may be counted several times. `command` is one whose output has each node once.
    RepeatedNodes { command: String },
    /// Nodes that are in no partition, or not up, are left out.
    NodesLeftOut { node_count: usize },
    /// GPUs stand in for the CPUs that the machines do not state.
    GpusAsCores,
    /// Jobs request memory, but the machines state none.
    MachinesWithoutMemory,
    /// No job asks for the GPUs that the machines have.
    UnusedGpus { gpus_in: GpuColumn },
    /// Jobs miss a size of machine only because a GB is less than a GiB.
    NearMisses { job: String, gib: f64, gb: f64, other_job_count: usize, sizes_in: MachineSource },

    // Slurm's settings.
    /// The settings of `--queue slurm`.
    SlurmSettings {
        age_weight: u32,
        fair_share_weight: u32,
        size_weight: u32,
        backfill_every_s: Option<u64>,
        backfill_depth: u32,
    },
    /// The file has no settings.
    DefaultSlurmSettings,
    /// Fair share counts only the users that have jobs.
    OnlyActiveUsers,
    /// Parameters that bear on scheduling are not modelled.
    IgnoredSlurmParameters { parameters: Vec<String> },
    /// Other parameters are not read.
    UnreadSlurmParameters { parameters: Vec<String> },
    /// Keys in the lines of nodes are not read.
    IgnoredNodeKeys { keys: Vec<String> },
    /// The nodes of a `slurm.conf` are not read.
    UnreadSlurmNodes,
    /// The nodes of a `slurm.conf` only add to the machines from elsewhere.
    OnlyNodeFeatures { machine_count: usize, has_gpu_types: bool },

    // Whole traces.
    /// What a recording of Kubernetes holds.
    RecordedObjects { node_count: usize, pod_count: usize, replacement_count: usize },
    /// A recording of Kubernetes ends in a gap.
    RecordingGap { begin_s: u64, replayed_until_s: u64 },
    /// The tables of an export no longer match its workload.
    ChangedTables,
    /// What an export says that it lacks, in the words that it has stored.
    ExportCaveat { text: String },
    /// How a packing takes its tasks from a trace over time.
    Moment { hours: f64 },

    /// Nobody knows which nodes could run some pods of Kubernetes. `first` is a sentence about one of them.
    UnmodelledPods { cause: UnmodelledCause, pod_count: usize, first: String, is_recording: bool },
}

/// What the model of Kubernetes does not know about a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnmodelledCause {
    /// A device from a resource claim or a DeviceClass.
    Device,
    /// The gang to which the pod belongs.
    Gang,
    /// A value in one of its rules, such as a new operator.
    Value,
    /// A field of its spec.
    Field,
}

/// Where a format of job tables has the GPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GpuColumn {
    /// In a column that the user can choose.
    Any,
    /// In Slurm's `AllocTRES`.
    AllocTres,
    /// In PBS's `Resource_List`.
    ResourceList,
}

/// Where the user has written the sizes of the machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MachineSource {
    /// In a table of machines.
    Table,
    /// In a catalogue.
    Catalogue,
    /// In `--cluster`.
    Cluster,
}

impl Note {
    /// Returns the stable name of the variant, such as `unread_columns`.
    #[must_use]
    pub fn code(&self) -> String {
        self.code_and_values().0
    }

    /// Whether even a flawless file gets the note, which only states its format, its columns or its totals.
    #[must_use]
    pub const fn is_routine(&self) -> bool {
        matches!(
            self,
            Self::Format { .. }
                | Self::Columns { .. }
                | Self::Clock { .. }
                | Self::UsageTotals { .. }
                | Self::MachineTotals { .. }
                | Self::CatalogueTotals { .. }
                | Self::NodesAsMachines { .. }
                | Self::SlurmSettings { .. }
                | Self::RecordedObjects { .. }
        )
    }

    /// Whether the note says that amounts or rules may be read wrongly. A replay makes a warning of such a note, unless it
    /// is [refused](Note::refusal) for it.
    #[must_use]
    pub const fn is_doubt(&self) -> bool {
        matches!(
            self,
            Self::RivalColumn { is_amount: true, .. }
                | Self::UnknownUnit { .. }
                | Self::UnreadUnit { .. }
                | Self::PercentOfCore { .. }
                | Self::ImplausibleUsage { .. }
                | Self::UsageAboveMachines { .. }
                | Self::UsageMissesJobs { .. }
                | Self::UnmodelledPods { .. }
        )
    }

    /// Returns the fields by their names.
    #[must_use]
    pub fn values(&self) -> Map<String, Value> {
        self.code_and_values().1
    }

    /// The enum has no internal tag, because the trace cache has a binary encoding, which cannot read one.
    fn code_and_values(&self) -> (String, Map<String, Value>) {
        match serde_json::to_value(self) {
            Ok(Value::String(code)) => (code, Map::new()),
            Ok(Value::Object(tagged)) => match tagged.into_iter().next() {
                Some((code, Value::Object(values))) => (code, values),
                _ => unreachable!("a note has named fields"),
            },
            _ => unreachable!("an enum is a name or an object"),
        }
    }

    /// Returns the sentence for a front end.
    #[must_use]
    pub fn text(&self, spelling: Spelling) -> String {
        fill(&self.sentence(), &[self.values()], spelling)
    }
}

/// For `#[serde(with)]` on a note in JSON, where it is an object with its `code` and its fields.
pub(crate) mod with_code {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use serde_json::{Map, Value, json};

    use super::Note;

    #[derive(Serialize, Deserialize)]
    struct WithCode {
        code: String,
        #[serde(flatten)]
        values: Map<String, Value>,
    }

    pub(crate) fn serialize<S: Serializer>(note: &Note, serializer: S) -> Result<S::Ok, S::Error> {
        WithCode { code: note.code(), values: note.values() }.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Note, D::Error> {
        let WithCode { code, values } = WithCode::deserialize(deserializer)?;
        let tagged = if values.is_empty() { json!(code) } else { json!({ code: values }) };
        Note::deserialize(tagged).map_err(D::Error::custom)
    }
}

/// Writes the sentence for the command line.
impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(Spelling::CommandLine))
    }
}
