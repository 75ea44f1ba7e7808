//! The collectors. Each owns its state, hears the events of a replay, and computes its metrics at the end.
//!
//! To add one, write a file here, declare it, and add a line to the list below. Its metrics then are in JSON, CSV,
//! tables, pages and studies, and its state is in checkpoints. From an older checkpoint it begins with its default.

#![expect(clippy::wildcard_enum_match_arm, reason = "a new event is no reason to edit a collector")]

pub(crate) mod allocation;
pub(crate) mod carbon;
pub(crate) mod cost;
pub(crate) mod delay;
pub(crate) mod efficiency;
pub(crate) mod energy;
pub(crate) mod evictions;
pub(crate) mod exposure;
pub(crate) mod fewest;
pub(crate) mod harm;
pub(crate) mod jobs;
pub(crate) mod migrations;
pub(crate) mod nodes;
pub(crate) mod packing;
pub(crate) mod record;
pub(crate) mod recovery;
pub(crate) mod rentals;
pub(crate) mod schedulers;
pub(crate) mod shortages;
pub(crate) mod speed;
pub(crate) mod spread;
pub(crate) mod tasks;
pub(crate) mod waiting;

use serde::{Deserialize, Serialize};

use super::event::{Clock, Event, TaskEvent};
use super::source::{HOUR_US, cell};
use super::{Metric, Scope, Source, Unit, Value};

/// Counts or integrates what it hears.
pub(crate) trait Collector: Default {
    /// Its metrics. A collector without any serves another view, such as the report's `bands`.
    const METRICS: &[Metric] = &[];

    /// The keys of its metrics that are averages over time. `--average-until` may end these before the replay ends.
    const AVERAGES_OVER_TIME: &[&str] = &[];

    /// Whether it hears the events of the warm-up too.
    const HEARS_WARM_UP: bool = false;

    /// Whether a replay has its metrics. One without prices or speeds keeps the keys that it always had.
    fn applies(_to: &Source<'_>) -> bool {
        true
    }

    fn hear(&mut self, event: &Event<'_>, clock: Clock);
}

/// Makes a struct of the collectors, so that an event costs no dynamic call.
macro_rules! collectors {
    ($($name:ident: $collector:ty,)*) => {
        #[derive(Clone, Debug, Default, Serialize, Deserialize)]
        #[serde(default)]
        pub(crate) struct Collectors {
            $(pub $name: $collector,)*
        }

        impl Collectors {
            #[inline]
            pub(crate) fn hear(&mut self, event: &Event<'_>, clock: Clock) {
                $(if <$collector>::HEARS_WARM_UP || clock.is_warm() {
                    self.$name.hear(event, clock);
                })*
            }
        }

        pub(super) fn absent(from: &Source<'_>) -> Vec<&'static Metric> {
            [$(if <$collector>::applies(from) { &[] } else { <$collector>::METRICS },)*].into_iter().flatten().collect()
        }

        pub(super) const AVERAGES_OVER_TIME: &[&[&str]] = &[$(<$collector>::AVERAGES_OVER_TIME,)*];
        const LISTS: &[&[Metric]] = &[$(<$collector>::METRICS,)*];
        const METRIC_COUNT: usize = 0 $(+ <$collector>::METRICS.len())*;
    };
}

// In the order of tables.
collectors! {
    jobs: jobs::Jobs,
    waiting: waiting::Waiting,
    allocation: allocation::Allocation,
    packing: packing::Averages,
    evictions: evictions::Evictions,
    delay: delay::Delay,
    tasks: tasks::Tasks,
    spread: spread::Spread,
    schedulers: schedulers::Schedulers,
    shortages: shortages::Shortages,
    harm: harm::Shares,
    exposure: exposure::Averages,
    recovery: recovery::Recovery,
    migrations: migrations::Migrations,
    efficiency: efficiency::Windows,
    fewest: fewest::Fewest,
    record: record::Record,
    speed: speed::Speed,
    cost: cost::Cost,
    energy: energy::Energy,
    carbon: carbon::Carbon,
    rentals: rentals::Rentals,
    nodes: nodes::Nodes,
}

/// All metrics, in the order of tables.
pub const METRICS: &[Metric] = &{
    let mut all = [const { Metric { ..LISTS[0][0] } }; METRIC_COUNT];
    let (mut count, mut lists) = (0, LISTS);
    while let [list, other_lists @ ..] = lists {
        let mut list = *list;
        while let [metric, others @ ..] = list {
            all[count] = Metric { ..*metric };
            (count, list) = (count + 1, others);
        }
        lists = other_lists;
    }
    all
};
