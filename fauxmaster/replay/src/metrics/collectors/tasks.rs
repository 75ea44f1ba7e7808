//! What becomes of tasks: their submissions, waits and ends.

use cell::Band;
use serde::{Deserialize, Serialize};
use traces_model::history::ActEnd;

use super::jobs::SLOWDOWN_BOUND_US;
use super::{Clock, Collector, Collectors, Event, Metric, Scope, TaskEvent, Unit};
use crate::records::EndCause;
use crate::tally::Bands;
use crate::waits::Waits;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tasks {
    pub counts: Bands<Counts>,
    /// Waits for a place that began after the warm-up.
    pub waits: Bands<Waits>,
    /// Bounded slowdowns in thousandths, of the tasks that the trace has finishing.
    pub slowdowns: Bands<Waits>,
}

/// Number of events of each kind, and the work that they ended.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub submitted: u64,
    pub placed: u64,
    pub finished: u64,
    pub failed: u64,
    pub restarted: u64,
    pub lost: u64,
    pub killed_running: u64,
    pub killed_waiting: u64,
    /// CPU time of acts that finished, and of all acts that ended.
    pub finished_milli_cpu_us: u128,
    pub ended_milli_cpu_us: u128,
}

/// Returns the CPU time of finished acts, and all of which the outcome is known.
fn goodput(all: &Collectors, band: Band) -> (u128, u128) {
    let Counts { finished_milli_cpu_us, ended_milli_cpu_us, .. } = all.tasks.counts[band];
    (finished_milli_cpu_us, ended_milli_cpu_us + all.evictions.0[band].wasted_milli_cpu_us)
}

impl Collector for Tasks {
    const METRICS: &[Metric] = &[Metric {
        key: "goodput",
        label: "goodput",
        unit: Unit::Share,
        negligible: 0.005,
        definition: "The share of CPU time that went into task attempts that finished \
            successfully: CPU time of finished attempts / (CPU time of all ended attempts + lost \
            work).",
        scope: Scope::Bands,
        compute: |of| of.ratio(1.0, |band| goodput(of.all, band)),
    }];

    fn hear(&mut self, event: &Event<'_>, clock: Clock) {
        let Event::Task { band, load, what, .. } = *event else { return };
        let (counts, Clock { now_us, warm_us }) = (&mut self.counts[band], clock);
        match what {
            TaskEvent::Submitted => counts.submitted += load.count,
            TaskEvent::StoppedWaiting => counts.placed += load.count,
            TaskEvent::KilledWaiting => counts.killed_waiting += load.count,
            TaskEvent::Stopped { cause, .. } if cause.is_kill() => {
                counts.killed_running += load.count
            }
            TaskEvent::Stopped { cause: EndCause::OutOfMemory, .. } => counts.failed += load.count,
            TaskEvent::SegmentEnded { end, active_us, .. } => {
                let work = u128::from(active_us) * u128::from(load.milli_cpu);
                counts.ended_milli_cpu_us += work;
                counts.finished_milli_cpu_us += if end == Some(ActEnd::Finish) { work } else { 0 };
                *match end {
                    Some(ActEnd::Finish) => &mut counts.finished,
                    Some(ActEnd::Fail) => &mut counts.failed,
                    Some(ActEnd::Restart) => &mut counts.restarted,
                    Some(ActEnd::Lost) => &mut counts.lost,
                    None => return,
                } += load.count;
            }
            TaskEvent::Waited { since_us, is_over, is_initial: false } if since_us >= warm_us => {
                self.waits[band].add_many(now_us - since_us, load.count, is_over);
            }
            TaskEvent::Closed(it) if it.finishes && !it.is_initial && it.arrived_us >= warm_us => {
                let needed_us = it.needed_us.unwrap_or(0).max(SLOWDOWN_BOUND_US);
                let slowdown =
                    ((now_us - it.arrived_us).saturating_mul(1000) / needed_us).max(1000);
                self.slowdowns[band].add_many(slowdown, load.count, it.state.is_complete());
            }
            _ => {}
        }
    }
}
