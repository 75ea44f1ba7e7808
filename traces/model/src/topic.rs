//! What a finding that counts nothing says about a file.

/// The `note` of a finding that counts nothing begins with these words, and ends with the code of its topic.
macro_rules! note_prefix {
    () => {
        "how the file is read: "
    };
}

/// Defines [`Topic`] from each variant and its code.
macro_rules! topics {
    ($($(#[$doc:meta])* $name:ident = $code:literal,)*) => {
        /// The topic of a note about how a file is read. The released `Finding` has no field for it, so each topic has a
        /// `note` of its own, as a narrower case of a kind of finding does.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Topic {
            $($(#[$doc])* $name,)*
        }

        impl Topic {
            /// Returns the topic whose findings have this note.
            pub(crate) fn of(note: &str) -> Option<Self> {
                match note.strip_prefix(note_prefix!())? {
                    $($code => Some(Self::$name),)*
                    _ => None,
                }
            }

            pub(crate) const fn note(self) -> &'static str {
                match self {
                    $(Self::$name => concat!(note_prefix!(), $code),)*
                }
            }

            /// Returns the stable name of the topic in JSON.
            #[must_use]
            pub const fn code(self) -> &'static str {
                match self {
                    $(Self::$name => $code,)*
                }
            }
        }
    };
}

// Users' scripts have the codes, so never change one.
topics! {
    // Any table.
    /// The format in which the file is read.
    Format = "format",
    /// Which sheet of a workbook is read.
    Sheet = "sheet",
    /// Which column holds which field.
    Columns = "columns",
    /// Which columns are not read.
    UnreadColumns = "unread_columns",
    /// An unread column looks like a field that the table lacks.
    LikelyColumn = "likely_column",
    /// The row below the header holds the units.
    RowOfUnits = "row_of_units",
    /// The unit of a column may be another one than is stated or usual.
    DoubtfulUnit = "doubtful_unit",
    /// The values in the names of folders are not read.
    FolderValues = "folder_values",
    /// The date at which the trace's clock begins.
    Clock = "clock",

    // Jobs.
    /// The steps of Slurm jobs may count as jobs.
    StepsAsJobs = "steps_as_jobs",
    /// The column `eligible` holds flags instead of times.
    EligibleFlags = "eligible_flags",
    /// Whether the work of jobs is their steps or their run times.
    UnitOfWork = "unit_of_work",
    /// Most jobs exceed their time limits.
    OverrunLimits = "overrun_limits",
    /// The table begins with a long, nearly empty period.
    LeadIn = "lead_in",
    /// The recorded starts are incomplete or unusable.
    RecordedStarts = "recorded_starts",
    /// Some services are left out or cut.
    ServicesLeftOut = "services_left_out",
    /// How the jobs' partitions share the machines.
    Partitions = "partitions",

    // Machines.
    /// How many machines or machine types there are, and their sizes.
    Totals = "totals",
    /// The trace has no machines, so they are inferred.
    InferredCluster = "inferred_cluster",
    /// An option replaces or changes the machines that a file states.
    ReplacedMachines = "replaced_machines",
    /// Nodes become several machines each.
    SplitNodes = "split_nodes",
    /// A node may be counted several times.
    RepeatedNodes = "repeated_nodes",
    /// Nodes that are in no partition, or not up, are left out.
    NodesLeftOut = "nodes_left_out",
    /// GPUs stand in for the CPUs that the machines do not state.
    GpusAsCores = "gpus_as_cores",
    /// Memory does not constrain placement.
    MemoryIgnored = "memory_ignored",
    /// No job asks for the GPUs that the machines have.
    UnusedGpus = "unused_gpus",
    /// Jobs miss a size of machine only because a GB is less than a GiB.
    NearMisses = "near_misses",
    /// Which settings of Slurm apply.
    SlurmSettings = "slurm_settings",
    /// Which parts of a `slurm.conf` are not read.
    UnreadSlurmSettings = "unread_slurm_settings",

    // Whole traces.
    /// What a recording of Kubernetes holds.
    RecordedObjects = "recorded_objects",
    /// A recording of Kubernetes ends in a gap.
    RecordingGap = "recording_gap",
    /// What the export of a replay or of a live cell lacks.
    ExportCaveat = "export_caveat",
    /// How a packing takes its tasks from a trace over time.
    Moment = "moment",
    /// The trace is replayed in stretches.
    Stretches = "stretches",
}
