//! The options with which a replay schedules as a live cell did.

use std::collections::BTreeMap;

use cell::live::State;
use serde_json::{Map, Value};

use crate::google_2019::settings::ExportSettings;

/// The master plans a tick after it has heard of an end, which no event shows.
const TICK_MS: u64 = 50;

/// How often each time occurred, in milliseconds.
#[derive(Debug, Default)]
pub(super) struct Histogram(BTreeMap<u64, u64>);

impl Histogram {
    pub(super) fn add_us(&mut self, us: u64) {
        *self.0.entry(us / 1000).or_default() += 1;
    }

    fn median_ms(&self) -> Option<u64> {
        let (count, mut seen) = (self.0.values().sum::<u64>(), 0);
        self.0.iter().find_map(|(&ms, times)| {
            seen += times;
            (2 * seen >= count).then_some(ms)
        })
    }
}

/// What the log so far tells about the cell's scheduling.
#[derive(Debug, Default)]
pub(super) struct Observed {
    /// Times from a placement to the start, where no victim was in the way.
    pub(super) starts: Histogram,
    /// Times from the notice of a preemption to the task's end.
    pub(super) stops: Histogram,
    /// The settings under which the last task was placed.
    last: Option<ExportSettings>,
    changed_at_us: Option<u64>,
}

impl Observed {
    pub(super) fn note_placement(&mut self, state: &State, time_us: u64) {
        let now = ExportSettings::of_cell(state);
        if self.last.as_ref().is_some_and(|it| *it != now) {
            self.changed_at_us = Some(time_us);
        }
        self.last = Some(now);
    }

    pub(super) fn settings(&self, state: &State) -> ExportSettings {
        let mut settings = self.last.clone().unwrap_or_else(|| ExportSettings::of_cell(state));
        let times = [
            ("grace_period", self.stops.median_ms()),
            ("start_delay", self.starts.median_ms().map(|it| it + TICK_MS)),
        ];
        settings
            .options
            .extend(times.into_iter().filter_map(|it| Some((it.0.to_owned(), time(it.1?)))));
        if self.stops.0.is_empty() {
            settings.caveats.push(
                "the cell preempted nothing, so victims take their whole --grace-period".to_owned(),
            );
        }
        settings.caveats.extend(self.changed_at_us.map(|us| {
            format!(
                "the cell had other settings before {} s, and these are the last",
                us / 1_000_000
            )
        }));
        settings
    }
}

fn time(ms: u64) -> Value {
    format!("{ms}ms").into()
}

impl ExportSettings {
    /// Returns those of a live cell, without the times that only its log tells.
    #[must_use]
    pub fn of_cell(state: &State) -> Self {
        let (queue, extended) = (state.queue_settings(), state.extended_settings());
        let options: [(&str, Value); 8] = [
            ("warm_up", time(0)),
            ("drain", true.into()),
            ("rules", if state.rules() >= 6 { "master-6" } else { "master" }.into()),
            ("policy", state.settings().policy.clone().into()),
            ("queue", queue.discipline.clone().into()),
            (
                "weights",
                queue.weights.iter().map(|(user, weight)| format!("{user}={weight}")).collect(),
            ),
            ("half_life", time(queue.half_life_ms)),
            ("thresholds", queue.thresholds_ms.iter().copied().map(time).collect()),
        ];
        let mut settings = Self::new(Map::from_iter(options.map(|it| (it.0.to_owned(), it.1))));
        for (is_set, name) in [
            (!extended.preemption_within_band, "preemption_within_band=false"),
            (extended.migration_moves_per_hour > 0, "migration_moves_per_hour"),
        ] {
            settings
                .caveats
                .extend(is_set.then(|| format!("a replay does not follow the cell's {name}")));
        }
        settings
    }
}
