//! `--usage`, `--right-size` and the limits on harm in a search.

use std::collections::BTreeMap;

use anyhow::ensure;
use replay::fewest::HarmLimits;
use replay::right_size::right_size;
use replay::steady::Steady;
use replay::usage::tasks_without_usage;
use traces::ReadOptions;
use traces::history::HistoryOptions;
use traces::stream::Sizes;
use traces::usage::size_with_usage;
use warnings::{Warning, problem};

use super::choices::UsageClock;
use super::{Edition, Run};
use crate::problems::OfOption;
use crate::work::Work;

/// The value of `--usage` that stands for the trace's own table in stored runs of release 0.6.
pub(super) const OWN_TABLE: &str = "trace";

/// The value of `--usage` that completes the trace's usage with the model of `--reclaim`.
const MODEL: &str = "model";

/// The largest trace, in bytes on disk, whose own usage release 0.6 read although no option asked for it.
const UNASKED_BYTES_MAX: u64 = 16 << 20;

/// For `#[serde(with)]` on `--usage`. Release 0.5 stored its one value as a text, which is a part of the key of stored runs.
pub(super) mod one_or_several {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Stored {
        One(Option<String>),
        Several(Vec<String>),
    }

    pub(in crate::run) fn serialize<S: Serializer>(
        all: &[String],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match all {
            [only] => only.serialize(serializer),
            _ => all.serialize(serializer),
        }
    }

    pub(in crate::run) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<String>, D::Error> {
        Ok(match Stored::deserialize(deserializer)? {
            Stored::One(only) => Vec::from_iter(only),
            Stored::Several(all) => all,
        })
    }
}

impl Run {
    /// Returns the files and folders of `--usage`.
    pub(super) fn usage_files(&self) -> &[String] {
        if self.usage == [OWN_TABLE] || self.has_usage_model() { &[] } else { &self.usage }
    }

    /// Whether the run has `--usage model`.
    pub(super) fn has_usage_model(&self) -> bool {
        self.usage == [MODEL]
    }

    pub(super) fn models_usage(&self) -> bool {
        self.reclaim.is_some() || self.has_usage_model()
    }

    pub(super) fn usage_follows_progress(&self) -> bool {
        self.usage_clock == Some(UsageClock::Progress)
    }

    pub(super) fn harm_limits(&self) -> HarmLimits {
        HarmLimits {
            cpu_unserved: self.max_cpu_unserved.map(|share| share.billionths),
            memory_shortage: self.max_memory_shortage.map(|share| share.billionths),
        }
    }

    /// Returns an option that cannot work without measured usage, if the run has one.
    pub(super) fn option_that_needs_usage(&self) -> Option<&'static str> {
        let options = [
            self.right_size.and(Some("right-size")),
            self.max_cpu_unserved.filter(|_| !self.models_usage()).and(Some("max-cpu-unserved")),
            self.max_memory_shortage
                .filter(|_| !self.models_usage())
                .and(Some("max-memory-shortage")),
            (!self.usage.is_empty() && !self.has_usage_model()).then_some("usage=trace"),
        ];
        options.into_iter().flatten().next()
    }

    /// Adds the table of `--usage` to a workload that was just read.
    pub(super) fn add_usage(&self, mut work: Work, sizes: Sizes) -> anyhow::Result<Work> {
        if !self.usage_files().is_empty() {
            work.read_usage(self.usage_files(), &self.table_options(), sizes).of_option("usage")?;
        } else if work.recording.usage.is_none()
            && self.edition == Edition::V0_6
            && !self.history_options().reads_usage
        {
            self.add_unasked_usage(&mut work);
        }
        Ok(work)
    }

    pub(super) fn warn_of_missing_usage(&self, work: &mut Work) {
        let is_modelled = self.models_usage() || self.autoscaling().is_some();
        let for_metrics = work.scenario.usage_for_metrics.as_ref();
        if work
            .recording
            .usage
            .as_ref()
            .or(for_metrics)
            .is_none_or(|usage| is_modelled && !usage.has_curves())
        {
            return;
        }
        let (mut count, mut first_by_place) = (0, BTreeMap::new());
        work.each_placed(&mut |history, place_of| {
            let tasks =
                history.usage.as_ref().or(for_metrics).map(|usage| {
                    tasks_without_usage(history, usage, self.usage_follows_progress())
                });
            let tasks = tasks.unwrap_or_default();
            count += tasks.len();
            first_by_place.extend(
                tasks
                    .first()
                    .map(|&task| (place_of(task), history.cell.task_name(task).to_string())),
            );
        });
        work.warnings.extend(
            first_by_place
                .pop_first()
                .map(|(_, first)| Warning::TasksWithoutUsage { count, first }),
        );
    }

    /// Reads the own usage of a small trace for the metrics alone, as a stored run of release 0.6 did. It changes no decision
    /// and not the trace's hash, and a damaged table is no error.
    fn add_unasked_usage(&self, work: &mut Work) {
        if size_with_usage(&self.trace).is_none_or(|size| size > UNASKED_BYTES_MAX) {
            return;
        }
        let options = HistoryOptions { reads_usage: true, ..self.history_options() };
        match traces::history(&self.trace, ReadOptions { lenient: self.lenient }, options) {
            Ok(history) => {
                work.scenario.usage_for_metrics = history.usage;
                work.usage_sha256 = history.sha256;
            }
            Err(error) => work.warnings.push(Warning::UsageUnreadable { error: error.to_string() }),
        }
    }

    pub(super) fn check_usage_options(&self) -> anyhow::Result<()> {
        ensure!(
            self.edition == Edition::V0_6 || self.usage != [OWN_TABLE],
            problem!(
                BadValue,
                "{--usage=trace} is gone: leave it out, because the trace's own usage is always read"
            )
        );
        ensure!(
            self.usage.len() < 2 || self.usage.iter().all(|usage| usage != MODEL),
            problem!(Conflict, "{--usage=model} does not go with another {--usage}")
        );
        ensure!(
            self.harm_limits() == HarmLimits::default()
                || self.fewest_machines.is_some() && !self.drains() && !self.cpu_contention,
            problem!(
                MissingOption,
                "{--max-cpu-unserved} and {--max-memory-shortage} need {--fewest-machines}, without {--drain} and {--cpu-contention}"
            )
        );
        ensure!(
            self.right_size.is_none() || self.speeds.is_empty(),
            problem!(
                Conflict,
                "{--right-size} changes the sizes of jobs, for which {--speeds} has its rows"
            )
        );
        ensure!(
            self.right_size.is_none() || self.autoscaling().is_none(),
            problem!(
                Conflict,
                "{--right-size} does not go with {--auto-limits} or {--scale}, which size jobs from their submitted limits"
            )
        );
        ensure!(
            !self.has_usage_model() || self.right_size.is_none() && self.autoscaling().is_none(),
            problem!(
                Conflict,
                "{--usage=model} is a share of each request, which {--right-size}, {--auto-limits} and {--scale} change"
            )
        );
        ensure!(
            self.usage.is_empty() || !self.trace.starts_with(Steady::PREFIX),
            problem!(
                UnfitTrace,
                "{--usage}: the jobs of a steady cell are drawn at random, so no table can name them"
            )
        );
        Ok(())
    }

    pub(super) fn check_usage(&self, work: &Work) -> anyhow::Result<()> {
        if let Some(option) = self.option_that_needs_usage() {
            ensure!(
                work.recording.usage.is_some(),
                problem!(
                    UnfitTrace,
                    "{option:--} needs usage, and the trace has none: add {--usage=FILE}",
                    option
                )
            );
        }
        ensure!(
            !self.usage_follows_progress()
                || work.recording.usage.as_ref().is_some_and(|usage| usage.has_curves()),
            problem!(
                UnfitTrace,
                "{--usage-clock=progress} needs a table of usage: add {--usage=FILE}"
            )
        );
        let survey = work.survey();
        let follows_jobs = self.usage_follows_progress() && survey.batch_count == survey.task_count;
        ensure!(
            self.right_size.is_none() || !work.is_generated(),
            problem!(UnfitTrace, "{--right-size}: the jobs of a synthetic trace have no past")
        );
        ensure!(
            self.offered_load().is_none()
                || !work.scales_arrivals()
                || self.right_size.is_none() && (self.usage.is_empty() || follows_jobs),
            problem!(
                UnfitTrace,
                "{--offered-load} changes the clock of a job log, which the usage follows"
            )
        );
        Ok(())
    }

    pub(super) fn right_size(&self, work: &mut Work) {
        let Some(rule) = self.right_size else { return };
        let unchanged_count = right_size(&mut work.recording, rule.0);
        if unchanged_count > 0 {
            work.warnings.push(Warning::TasksNotRightSized { count: unchanged_count });
        }
    }
}
