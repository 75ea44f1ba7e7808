//! The sentence of each warning. `words.rs` explains what may stand in braces.

use std::borrow::Cow;

use crate::warning::Warning;

impl Warning {
    pub(crate) fn sentence(&self) -> Cow<'static, str> {
        let sentence = match self {
            Self::TasksLeftWaiting { can_drain: true, .. } => {
                "a queue of {count:task} was left at the end, with censored waits; add {--drain=true} to keep running \
                 after the last arrival"
            }
            Self::TasksLeftWaiting { .. } => {
                "a queue of {count:task} was left at the end, with censored waits"
            }
            Self::TasksNeverArrived { .. } => {
                "{count:task} never arrived, because jobs before them have not ended"
            }
            Self::UnplaceableTasks { left_out_job_count: Some(_), has_more: true, .. } => {
                "the replay leaves out {left_out_job_count:job} that not even the empty cell holds: {names} and others"
            }
            Self::UnplaceableTasks { left_out_job_count: Some(_), .. } => {
                "the replay leaves out {left_out_job_count:job} that not even the empty cell holds: {names}"
            }
            Self::UnplaceableTasks { are_gangs: true, has_more: true, .. } => {
                "the cell is too small for the gangs of {count:task}: {names} and others"
            }
            Self::UnplaceableTasks { are_gangs: true, .. } => {
                "the cell is too small for the gangs of {count:task}: {names}"
            }
            Self::UnplaceableTasks { has_more: true, .. } => {
                "no machine fits {count:task}: {names} and others"
            }
            Self::UnplaceableTasks { .. } => "no machine fits {count:task}: {names}",
            Self::JobsAbandoned { .. } => {
                "the schedulers abandoned {count} of the jobs, whose tasks wait on"
            }
            Self::HeldTasksMissing => {
                "tasks that the first replay held back are not among its events, and cannot be offered"
            }
            Self::EndedInWarmUp => {
                "the replay ended within the warm-up, so nothing counts: shorten {--warm-up}"
            }
            Self::CheckpointWithoutLedger => {
                "the checkpoint has no past of jobs and machines, so their metrics are missing"
            }
            Self::Stopped { .. } => "{cause}",
            Self::CommandsRefused { .. } => {
                "the replay refused {count} of its own commands, which is a bug: first {first_refusal}"
            }
            Self::Oracle { noise, .. } if *noise > 0.0 => {
                "{policy} {is/are} {an oracle/oracles}: {it/they} saw the true run times, with log-normal noise of σ = \
                 {noise}"
            }
            Self::Oracle { .. } => {
                "{policy} {is/are} {an oracle/oracles}: {it/they} saw the true run times"
            }
            Self::QueueOracle { sees_all_jobs: true, .. } => {
                "{queue} {is/are} {an oracle/oracles} here: {it/they} saw the true run times"
            }
            Self::QueueOracle { .. } => {
                "{queue} {is/are} {an oracle/oracles} here: {it/they} saw the true run times of jobs without a requested \
                 time"
            }
            Self::Overload { .. } => {
                "the cell is overloaded, which matters more than placement: the demand peaks at {peak:.2} times the capacity, and \
                 {excess:%} % of it waits under any scheduler"
            }
            Self::OfferedLoadMissed { .. } => "the offered load is {load:.3} instead of {wanted}",
            Self::DecidingTask { .. } => {
                "one task decides the result: even on {machine_count} machines, the tolerance is exceeded only because of \
                 {task}"
            }
            Self::SearchExhausted { limits_harm: true, .. } => {
                "more than {tolerance} of the demand waits, or usage exceeds a limit on harm, even on {machine_count} \
                 machines, where the search ends"
            }
            Self::SearchExhausted { .. } => {
                "more than {tolerance} of the demand waits even on {machine_count} machines, where the search ends"
            }
            Self::OtherKubernetesRelease { fitting_policy: None, .. } => {
                "{policy} models Kubernetes {modelled}, but the newest kubelet of the cluster is {cluster}, which is not \
                 modelled"
            }
            Self::OtherKubernetesRelease { .. } => {
                "{policy} models Kubernetes {modelled}, but the newest kubelet of the cluster is {cluster}, for which \
                 there is {--policy} {fitting_policy}"
            }
            Self::NewerKubernetesRelease { .. } => {
                "the newest kubelet of the cluster is {cluster}, but the newest model of kube-scheduler is {modelled}, so \
                 the cluster may place pods by other rules"
            }
            Self::JobsWithoutStart { .. } => {
                "{count} of the jobs have no recorded start, and start at once"
            }
            Self::ProposalsRefused { needs_priorities: true, .. } => {
                "{hook}: {count} of its proposals were refused, first that of task {first_refusal}, and a job table without \
                 priorities has only production jobs; set `columns` to `priority=100` to make them batch jobs"
            }
            Self::ProposalsRefused { has_sizes: true, .. } => {
                "{hook}: {count} of its moves or sizes were refused, first that of task {first_refusal}"
            }
            Self::ProposalsRefused { .. } => {
                "{hook}: {count} of its moves were refused, first that of task {first_refusal}"
            }
            Self::OrdersRefused { .. } => {
                "{hook}: {count} of its orders were refused, first that for {first_refusal}"
            }
            Self::PlacementsRefused { .. } => {
                "{hook}: {count} of the plan's placements did not fit, and were refused, first that of task {first}"
            }
            Self::HookSwitchedOff { .. } => {
                "{hook} kept the last tasks from ending, and was switched off"
            }
            Self::HookWithoutMarket { .. } => {
                "{hook} is not called: it needs machines for rent, from {--catalogue} or max= in {--cluster}"
            }
            Self::HookHeldTasks { .. } => "{hook} still held tasks back at the end",
            Self::CachedScoreDiffers { .. } => {
                "@fm.by_class changes the decisions of {hook}: {difference}; a cached score must not depend on other \
                 machines (as through .max() or .mean()), on earlier calls or on random numbers, so change the score or \
                 remove the decorator"
            }
            Self::ColumnOfTimes { is_unix: true, .. } => {
                "the extra column `{column}` seems to hold Unix times, but the replay's clock begins at the midnight \
                 before the first job; store the time from the job's submission instead"
            }
            Self::ColumnOfTimes { .. } => {
                "the extra column `{column}` seems to hold points in time, but this replay has copies of jobs that arrive \
                 at other times and keep the original's value; store the time from the job's submission instead"
            }
            Self::ColumnReadAsText { .. } => {
                "the extra column `{column}` is read as text, because of the value {value}"
            }
            Self::FailuresSwitchedOff => "the last tasks did not end, so machines no longer failed",
            Self::InterruptionsSwitchedOff => {
                "the last tasks did not end, so their machines were no longer taken away"
            }
            Self::DrainsUnfinished { .. } => {
                "drains could not evict {count} of the pods before their nodes were deleted, first {first_refusal}"
            }
            Self::TypeExhausted { .. } => "the autoscaler reached the `max` of {machine_type}",
            Self::TasksBeyondMarket => {
                "the tasks that still wait could not start even on all machines up to `max`"
            }
            Self::DrainLoopStopped { .. } => {
                "the autoscaler drained task {task} {drain_count} times while no task arrived or ended, and then left such \
                 tasks alone; a real autoscaler might go on"
            }
            Self::ExpiryIgnored => {
                "machines were kept beyond their expiry, for tasks that would otherwise restart for ever"
            }
            Self::NoAutoscaler => "without {--autoscaler} no more machines are rented",
            Self::NoSpotMarket => {
                "without {--spot-rate} or {--spot-series} no spot machine is taken away"
            }
            Self::MachinesWithoutPower => {
                "machines without idle= and peak= count as drawing no power"
            }
            Self::MachinesWithoutPrice => "machines without a price count as free",
            Self::UntilNotReached => {
                "a synthetic trace or a recorded schedule cannot run on to {--until}"
            }
            Self::NothingToRedeploy => {
                "{--redeploy} has no effect, because the trace has no service: add a column `service`"
            }
            Self::NoFailuresToMultiply => {
                "the trace has no failures for {--machines-fail} to multiply; {--machine-mtbf} adds some"
            }
            Self::ColumnsWithoutTable { .. } => {
                "`{prefix}` in {--columns} has no effect without {option:--} FILE"
            }
            Self::NoOvercommitment => {
                "by limits no policy overcommits a machine, so {--cpu-contention=true} needs {--usage-ratio} or \
                 {--reclaim=true} to show"
            }
            Self::DemandAssumed { is_modelled: true, .. } => {
                "the trace has no usage, so the demand for CPU is a model"
            }
            Self::DemandAssumed { .. } => {
                "the trace has no usage, so every task demands its whole limit of CPU"
            }
            Self::TasksWithoutUsage { .. } => {
                "no usage is known at the arrival of {count:task}, first {first}; until a row says otherwise, such a task \
                 uses its whole request"
            }
            Self::UsageUnreadable { .. } => "the metrics of usage are missing: {error}",
            Self::TasksNotRightSized { .. } => {
                "{--right-size} leaves {count:task} as submitted, for lack of usage before their arrival"
            }
            Self::KindsWithoutSpeed { .. } => {
                "the table has no speed for {count} of the kinds, such as {first:?}, so theirs is 1"
            }
            Self::TypesWithoutSpeed { .. } => {
                "the table has no speed on {count} of the machine types, such as {first:?}, so its kinds do not run there"
            }
            Self::UnusedFactors { .. } => {
                "some factors are for a type or a neighbour that the trace lacks, such as {first:?}"
            }
            Self::UnusedKinds { .. } => {
                "no job is of {count} of the table's kinds, such as {first:?}"
            }
            Self::SpeedsLikeThroughputs { .. } => {
                "the speeds of {kind:?} look like throughputs, and on {machine_type:?} they divide its durations by \
                 {speed}; name the type on which the durations were recorded with {--speeds-relative-to} TYPE, or give the \
                 work with {--columns=steps=COLUMN}"
            }
            Self::JobsWithoutType { .. } => {
                "jobs such as {first} can use no machine type at their size"
            }
            Self::JobsKeptOffType { .. } => {
                "jobs such as {first} stay off a machine type on which only some of their placements have a speed"
            }
            Self::JobsRecordedWithoutSpeed { .. } => {
                "jobs such as {first} were recorded where they have no speed, and run there as recorded unless \
                 {--start=empty} moves them"
            }
            Self::TableFinding { .. } => "{description}",
            Self::TableDoubt { note, .. } | Self::ReadingDoubt { note, .. } => {
                return ["{file}: ", &note.sentence()].concat().into();
            }
            Self::CarbonUnitAssumed { likely_unit: None, .. } => {
                "{file}: `{column}` is read as grams per kWh, because its unit is none of {known_units}"
            }
            Self::CarbonUnitAssumed { implausible_peak: Some(_), .. } => {
                "{file}: `{column}` is read as grams per kWh, but its highest value is {implausible_peak}; if its unit is \
                 {likely_unit}, add {--columns=carbon.intensity=<pasteable>:<likely_unit>}"
            }
            Self::CarbonUnitAssumed { .. } => {
                "{file}: `{column}` is read as grams per kWh, but WattTime gives a MOER in pounds per MWh; if its unit is \
                 {likely_unit}, add {--columns=carbon.intensity=<pasteable>:<likely_unit>}"
            }
            Self::CarbonOutlasted => {
                "the replay outlasts the carbon table, so the table's last value is used from then on"
            }
            Self::SeriesWithoutDates { .. } => {
                "{file}: it has no dates, so {--series-start} does not move it"
            }
            Self::TraceWithoutDates { .. } => {
                "{file}: the trace has no dates, so its clock begins at the first row"
            }
            Self::SeriesEndsEarly { .. } => {
                "{file}: it ends before the trace begins, so its last value holds throughout: {periods}"
            }
            Self::SeriesGap { .. } => {
                "{file}: it has no row between {before} and {after}, so one value holds in that gap: {periods}"
            }
            Self::Stored { .. } => "{text}",
        };
        sentence.into()
    }
}
