//! Cautions about the load of a study's replays, and about the time that counts.

use fauxmaster::measure::values::Extent;
use fauxmaster::metrics::amount;
use replay::metrics::Unit;
use warnings::Warning;

use super::{Caution, Check};

/// A job that waits no longer has only waited for the next pass.
const QUEUED_S_MIN: f64 = 2.0;

/// The start of a replay matters if the mean job runs for more than this share of the arrivals. Our choice.
const START_SHARE_MAX: f64 = 0.01;

/// A cell is overloaded if the mean job waits for more than this share of the arrivals. An offered load of 1.2 gets there.
const WAIT_SHARE_MAX: f64 = 0.1;

/// A warm-up is too long if it takes more than this share of the arrivals. Our choice.
const WARM_UP_SHARE_MAX: f64 = 0.75;

impl Check<'_> {
    /// Finds runs in which nothing has to wait. That is a mistake only if the study is about waiting.
    pub(super) fn idle(&self) -> Option<Caution> {
        let is_about_waiting = |metric: &String| {
            ["wait", "slowdown", "delay", "completion"].iter().any(|part| metric.contains(part))
        };
        let is_idle = |&configuration: &usize| {
            let waits = self.results.sample(configuration, "wait_s.max", None).values;
            !waits.is_empty() && waits.iter().all(|&wait_s| wait_s <= QUEUED_S_MIN)
        };
        let text = "no job ever queued, so waits cannot tell schedulers apart: check the cluster, or raise the load with `offered-load`";
        let new =
            if self.shown.iter().any(is_about_waiting) { Caution::warning } else { Caution::note };
        (!self.finished.is_empty() && self.finished.iter().all(is_idle))
            .then(|| new(text.to_owned()))
    }

    /// Finds queues that grow for as long as jobs arrive. The runs' own warning needs `offered-load`, and spares job logs.
    pub(super) fn overloaded(&self) -> Option<Caution> {
        let overloaded = self.those(|configuration| {
            let has_warned = self
                .results
                .records(configuration)
                .flat_map(|record| record.header().warnings())
                .any(|warning| matches!(warning, Warning::Overload { .. }));
            let arrivals_s = self
                .extent(configuration)
                .map_or(0.0, |extent| extent.warm_up_s + extent.arrivals_s);
            let limit_s = (WAIT_SHARE_MAX * arrivals_s).max(QUEUED_S_MIN);
            !has_warned
                && arrivals_s > 0.0
                && self.mean(configuration, "wait_s.mean") > Some(limit_s)
        })?;
        Some(Caution::warning(format!(
            "{}the mean wait is more than a tenth of the time in which jobs arrive, so the waits may depend on the \
             length of the trace; if the queue is overloaded, lower `offered-load` or add machines",
            self.scope(&overloaded)
        )))
    }

    /// Finds replays whose metrics depend on their start.
    pub(super) fn cold(&self) -> Option<Caution> {
        let run_time_s = |configuration| {
            Some(
                self.mean(configuration, "completion_time_s.mean")?
                    - self.mean(configuration, "wait_s.mean")?,
            )
        };
        let cold = self.those(|configuration| {
            self.extent(configuration).is_some_and(|extent| {
                let matters = run_time_s(configuration)
                    .is_none_or(|run_s| run_s > START_SHARE_MAX * extent.arrivals_s);
                extent.warm_up_s == 0.0 && !extent.begins_warm && extent.arrivals_s > 0.0 && matters
            })
        })?;
        let first = *cold.first()?;
        let extent = self.extent(first)?;
        let arrivals = amount(extent.arrivals_s, Unit::Seconds);
        let scope = self.scope(&cold);

        Some(Caution::note(format!(
            "{scope}there is no warm-up, so the metrics include the start of the replay, and jobs arrive for {arrivals}"
        )))
    }

    /// Finds a warm-up that leaves little of the trace.
    pub(super) fn mostly_warm_up(&self) -> Option<Caution> {
        let is_short = |extent: Extent| {
            extent.arrivals_s > 0.0
                && extent.warm_up_s > WARM_UP_SHARE_MAX * (extent.warm_up_s + extent.arrivals_s)
        };
        let short = self.those(|configuration| self.extent(configuration).is_some_and(is_short))?;
        let Extent { warm_up_s, arrivals_s, .. } = self.extent(*short.first()?)?;
        Some(Caution::warning(format!(
            "{}the warm-up takes {}, and only the arrivals of the last {} count; shorten `warm-up`, or use more of the trace",
            self.scope(&short),
            amount(warm_up_s, Unit::Seconds),
            amount(arrivals_s, Unit::Seconds)
        )))
    }
}
