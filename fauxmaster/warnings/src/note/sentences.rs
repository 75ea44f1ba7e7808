//! The sentence of each note. `words.rs` explains what may stand in braces.

use super::{GpuColumn, MachineSource, Note, UnmodelledCause};

const fn only_if(is_wanted: bool, words: &str) -> &str {
    if is_wanted { words } else { "" }
}

impl Note {
    pub(crate) fn sentence(&self) -> String {
        let parts: &[&str] = match self {
            Self::Format { .. } => &["read in the format `{format}`"],
            Self::Sheet { .. } => &["the sheet {sheet:?} is read, and not {other_sheets:?}"],
            Self::Columns { .. } => &["columns {mapping}"],
            Self::GuessedColumns { .. } => &[
                "there is no header, and the values show {header}; name others as in {--columns=user=column2}",
            ],
            Self::UnreadColumns { .. } => &["unread columns: {columns}"],
            Self::LikelyColumn { other_columns, .. } => &[
                "the unread column {column:?} looks like `{field}`: to read it, add {--columns=<field>=<choice>}",
                only_if(!other_columns.is_empty(), " (or take {other_columns:?})"),
            ],
            Self::RivalColumn { .. } => &[
                "`{field}` is read from the column {column:?}, but {other_column:?} also fits and has other values; to \
                 read that column instead, add {--columns=<field>=<pasteable>}",
            ],
            Self::UnknownUnit { .. } => &[
                "the unit {unit:?} of the column {column:?} is not understood, so its numbers are read in the unit \
                 `{assumed_unit}`; state the unit with {--columns=<field>=<pasteable>:UNIT}, as one of {units}",
            ],
            Self::UnreadUnit { .. } => &[
                "the column {column:?} is not read, because its unit {unit:?} is not understood; to read it, state the \
                 unit with {--columns=<field>=<pasteable>:UNIT}, as one of {units}",
            ],
            Self::SeveralValues { has_more_values, .. } => &[
                "the column {column:?} has the values {values:?}",
                only_if(*has_more_values, " and more"),
                "; to choose one, add {--columns=<choice>}",
            ],
            Self::RowOfUnits => &["the row below the header is read as the columns' units"],
            Self::DayNumbers { duration, .. } => &[
                "the times of `{column}` are read as seconds, but look like a spreadsheet's day numbers; for those, add ",
                match duration {
                    Some(_) => "{--columns=<field>=<pasteable>:serial,duration=<duration>:d}",
                    None => "{--columns=<field>=<pasteable>:serial}",
                },
            ],
            Self::DurationsInDays { .. } => &[
                "the values of `{column}` are read as seconds, but look like days; for days, add \
                 {--columns=duration=<pasteable>:d}",
            ],
            Self::MemoryInBytes { .. } => {
                &["a memory of {memory} is too large for MiB, and is read as bytes"]
            }
            Self::FolderValues => &["the values in the names of its folders are not read"],
            Self::Clock { .. } => &["the trace's clock begins at {date} 00:00"],

            Self::StepsAsJobs => &[
                "without JobID, steps cannot be told from jobs, and count as jobs unless sacct ran with --allocations",
            ],
            Self::EligibleFlags => &["`eligible` holds only 0 and 1, so it is not read as a time"],
            Self::WorkInSteps => {
                &["its work is in steps, so only a replay with {--speeds} knows its run times"]
            }
            Self::UnreadSteps => {
                &["its run times are the work; {--columns=steps=COLUMN} takes the steps"]
            }
            Self::OverrunLimits { .. } => &[
                "{job_count} of {finished_count} finished jobs ran longer than their `{column}`, at which a replay \
                 ends them; if its unit is wrong, add {--columns=requested=<pasteable>:<likely_unit>}",
            ],
            Self::LeadIn { .. } => &[
                "no job ends in the first {hours} h, and only {arrival_count} arrive: the table may lack the jobs that \
                 ended before its period; {--warm-up=<hours>h} leaves that time out of the metrics",
            ],
            Self::MissingStarts { keeps_schedule, .. } => &[
                "{job_count} of the {ran_count} jobs that ran have no start at or after their submission, so ",
                if *keeps_schedule {
                    "they are not compared with the record"
                } else {
                    "the recorded schedule is not shown"
                },
            ],
            Self::IncompleteServices { .. } => &[
                "{kept_count} of {job_count} jobs have usage on all {day_count} days and are kept; {cut_count} of them are \
                 cut to {replicas_max} replicas",
            ],
            Self::PartlyRunningVms { .. } => &[
                "{kept_count} of {vm_count} VMs ran for nine tenths of the 14 days from 9 August 2013, and are kept",
            ],
            Self::JobsWithoutRequests { .. } => &[
                "{kept_count} of {job_count} jobs ran on the first day, so that their requests are known; the others are \
                 left out",
            ],
            Self::OversizedServices { .. } => {
                &["services that fit no machine, left out: {service_count}, such as {first}"]
            }
            Self::MachinesWithoutPartitions { .. } => &[
                "the machines name no partitions, so all {partition_count} share them; `partition={first}` in {--cluster} \
                 keeps one apart",
            ],
            Self::OverlappingPartitions { .. } => &[
                "partitions such as {first} and {second} share machines; but for {--queue=slurm}, each has a queue of its \
                 own, and that whose first job came first is served first",
            ],
            Self::JoinedPartitions => &[
                "the partitions are joined into one pool; {--columns=partition=16} keeps them apart",
            ],
            Self::UnreadMemory => &[
                "requested memory does not constrain placement; it does with {--columns=ram=10} and {--cluster}",
            ],

            Self::UsageTotals { cpu_share, memory_share, .. } => &[
                match (cpu_share, memory_share) {
                    (Some(_), Some(_)) => {
                        "tasks use {cpu_share:%} % of their requested CPU and {memory_share:%} % of their requested memory, and "
                    }
                    (Some(_), None) => "tasks use {cpu_share:%} % of their requested CPU, and ",
                    (None, Some(_)) => {
                        "tasks use {memory_share:%} % of their requested memory, and "
                    }
                    (None, None) => "",
                },
                "samples cover {covered_share:%} % of the running time",
            ],
            Self::UnmeasuredResource { .. } => &[
                "there are no samples of {resource}, so each task uses the {resource} that it requests",
            ],
            Self::PercentOfCore { .. } => {
                &["{column:?} is read as a percentage of one core; confirm that with \
                 {--columns=usage.cpu=<pasteable>:percent}, or write `percent-of-request` as the unit"]
            }
            Self::ImplausibleUsage { .. } => &[
                "on average, tasks use {share:%} % of their requested {resource}, which is implausible; check the column \
                 and its unit",
            ],
            Self::UsageAboveMachines { .. } => &[
                "a task of {subject:?} uses up to {factor:.2} times the {resource} of the largest machine; check that \
                 the values are in the right unit, and are those of one task",
            ],
            Self::UsageMissesJobs { .. } => &[
                "the usage of {resource} covers only {covered_share:%} % of the running time: its samples are from {usage_period}, and \
                 the jobs run from {job_period}; check the ids, the time zone and the unit of the times",
            ],

            Self::MachineTotals { cores, gib, gpu_types, for_rent_count, .. } => &[
                "in total {machine_count:machine} with ",
                if *cores > 0.0 { "{cores:core}, " } else { "no stated cores, " },
                if *gib > 0.0 { "{gib:,} GiB of memory" } else { "no stated memory" },
                " and {gpus:GPU}",
                only_if(!gpu_types.is_empty(), " ({gpu_types})"),
                only_if(*for_rent_count > 0, ", and {for_rent_count:,} more for rent"),
            ],
            Self::CatalogueTotals { prices, .. } => &[
                "in total {type_count:type} with {cores} cores, {gib} GiB of memory and {gpus} GPUs, ",
                if prices.is_some() { "for {prices} per hour" } else { "without prices" },
            ],
            Self::LargestDailySizes { .. } => &[
                "each virtual cluster has its largest size of {day_count} days, which makes {gpus} GPUs; a day had \
                 {daily_gpus}",
            ],
            Self::InferredCluster { other_node_count, has_node_names, is_lower_bound, .. } => &[
                "the cluster is inferred from ",
                if *has_node_names {
                    "the peak of each node that its jobs name"
                } else {
                    "its largest job and its peak, since it names no nodes"
                },
                if *is_lower_bound {
                    ", and may be larger"
                } else {
                    ", and is so large that hardly a job waits, for lack of starts"
                },
                ": {cluster}",
                only_if(*other_node_count > 0, " and {other_node_count} other nodes"),
            ],
            Self::ReplacedNodes => &["these machines replace those of the node list"],
            Self::KeptNodeTypes => &[
                "a recording keeps its own node types, and takes only their price, boot time and power",
            ],
            Self::NodesAsMachines { .. } => {
                &["its {node_count} nodes are read as {machine_count} machines"]
            }
            Self::DividedNodes { .. } => {
                &["nodes with several GPU types become a machine for each type, such as {parts}"]
            }
            Self::UndividedNodes { .. } => &[
                "a job for one GPU type may use all GPUs of a node with several types if the node is for rent, or no GRES \
                 such as gpu:a100:2,gpu:t4:2 counts them, as on {first}",
            ],
            Self::RepeatedNodes { .. } => &[
                "without NODELIST, a node counts once for each of its partitions; run `{command}`",
            ],
            Self::NodesLeftOut { .. } => {
                &["{node_count} of its nodes are left out: they are in no partition, or not up"]
            }
            Self::GpusAsCores => &["the machines state no CPUs, so each GPU counts as one core"],
            Self::MachinesWithoutMemory => {
                &["the machines state no memory, so it does not constrain placement"]
            }
            Self::UnusedGpus { gpus_in } => &[
                "the machines have GPUs, but no job asks for one; ",
                match gpus_in {
                    GpuColumn::Any => "if an unread column has them, add {--columns=gpu=COLUMN}",
                    GpuColumn::AllocTres => {
                        "sacct has GPUs in AllocTRES, and only if slurm.conf has AccountingStorageTRES=gres/gpu"
                    }
                    GpuColumn::ResourceList => {
                        "they are read from ngpus, gpus and gpu in Resource_List"
                    }
                },
            ],
            Self::NearMisses { other_job_count, sizes_in, .. } => &[
                "job {job} asks for {gib:.1} GiB, and misses machines of {gb} GB only because a GB is 7 % smaller",
                only_if(*other_job_count > 0, ", like {other_job_count} more"),
                "; if the machines have GiB, ",
                match sizes_in {
                    MachineSource::Table => {
                        "write GiB or MiB in their table, or state the unit of bare numbers with \
                         {--columns=machine.ram=COLUMN:GiB}"
                    }
                    MachineSource::Catalogue => {
                        "write GiB or MiB in their table, or state the unit of bare numbers with \
                         {--columns=catalogue.ram=COLUMN:GiB}"
                    }
                    MachineSource::Cluster => "write Gi in {--cluster}",
                },
            ],

            Self::SlurmSettings { backfill_every_s, .. } => &[
                "{--queue=slurm} takes the weights age {age_weight}, fair share {fair_share_weight}, size {size_weight}, \
                 and ",
                match backfill_every_s {
                    Some(_) => "backfilling every {backfill_every_s} s for {backfill_depth} jobs",
                    None => "no backfilling",
                },
            ],
            Self::DefaultSlurmSettings => {
                &["it lists only nodes, so Slurm's default settings apply"]
            }
            // Slurm divides a user's rank by the number of all user associations. Source: `fair_tree.c`.
            Self::OnlyActiveUsers => &[
                "{--queue=slurm} knows only the users in the log, while Fair Tree also ranks idle users; if the site has \
                 many of those, fair share weighs more against age and size here than it did there",
            ],
            Self::IgnoredSlurmParameters { .. } => {
                &["ignored, though they bear on scheduling: {parameters}"]
            }
            Self::UnreadSlurmParameters { .. } => &["unread parameters: {parameters}"],
            Self::IgnoredNodeKeys { .. } => &["ignored keys of nodes: {keys}"],
            Self::UnreadSlurmNodes => &["its nodes are not read, because the trace has its own"],
            Self::OnlyNodeFeatures { has_gpu_types, .. } => &[
                "of its nodes only the features",
                only_if(*has_gpu_types, " and GPU types"),
                " are read, for the {machine_count} machines that have their names",
            ],

            Self::RecordedObjects { .. } => &[
                "nodes: {node_count}; pods: {pod_count}; pods that only replace victims: {replacement_count}",
            ],
            Self::RecordingGap { .. } => &[
                "the recording ends in a gap from {begin_s} s on, and is replayed up to {replayed_until_s} s",
            ],
            Self::ChangedTables => &[
                "the tables have changed, so only they are read: without GPUs, constraints and dependencies",
            ],
            Self::ExportCaveat { .. } => &["{text}"],
            Self::Moment { .. } => &["the tasks that run at {hours:.2} h if nobody waits"],
            Self::UnmodelledPods { cause, is_recording, .. } => &[
                if *is_recording {
                    "only the recorded node is known to suit {pod_count:pod} "
                } else {
                    "a drain does not move {pod_count:pod} "
                },
                match cause {
                    UnmodelledCause::Device => "with a device",
                    UnmodelledCause::Gang => "in a gang",
                    UnmodelledCause::Value => "with an unknown value",
                    UnmodelledCause::Field => "with an unknown field",
                },
                only_if(
                    *is_recording,
                    ", so no policy may choose another node, even if the recorded one is full",
                ),
                ": {first}",
            ],
        };
        parts.concat()
    }
}
