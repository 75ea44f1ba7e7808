//! Migrations of running tasks.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, TaskEvent, Unit, cell};
use crate::records::EndCause;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Migrations(u64);

impl Collector for Migrations {
    const METRICS: &[Metric] = &[Metric {
        key: "migrations",
        label: "migrations",
        unit: Unit::Number,
        negligible: 10.0,
        definition: "The number of times that a running task was moved to another machine. Needs \
            `--migrate` or a policy with a timer.",
        scope: Scope::Cell,
        compute: |of| {
            let migrates = of.has_timer || of.scenario.migration.is_some();
            cell(migrates.then_some(of.all.migrations.0 as f64))
        },
    }];

    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Task { what: TaskEvent::Stopped { cause: EndCause::Migrated, .. }, .. } =
            event
        {
            self.0 += 1;
        }
    }
}
