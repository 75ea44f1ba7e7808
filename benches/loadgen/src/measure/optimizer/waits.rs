//! Reads from a cell's events which tasks wait, and for how long.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use cell::Band;
use cell::live::view::{Filter, PhaseKind, TaskStatus};
use cell::live::{EvictCause, TaskStep, Timestamp, What};
use client::Repeat;
use optimizer_search::objective::WORTH_OF_A_MACHINE;
use proto::event::{Events, Watch};
use proto::wire;
use tokio::time::{Instant, timeout_at};
use tonic::Streaming;

use super::load::Load;
use crate::measure::ask;
use crate::measure::cluster::Cluster;

/// A watch of the tasks that wait.
pub(super) struct Waits<'a> {
    load: &'a Load,
    events: Streaming<wire::EventsReply>,
    /// Worth of each task that waits or was preempted, by its name.
    waiting: BTreeMap<String, u64>,
}

/// Figures of a span of time.
#[derive(Debug, Default)]
pub(super) struct Seen {
    /// Mean worth of the waiting tasks, in machines.
    pub worth_waiting: f64,
    pub preempted: u32,
    pub by_master: u64,
    /// Milliseconds from submission to placement or to the end of the span, ascending.
    pub all: Vec<u64>,
    /// The same without the free band.
    pub urgent: Vec<u64>,
}

impl<'a> Waits<'a> {
    pub(super) async fn begin(cluster: &Cluster, load: &'a Load) -> anyhow::Result<Self> {
        let mut client = ask::client(&cluster.addresses[cluster.leader().await?]);
        let watch = wire::EventsRequest::from(Watch {
            from_index: client.cell().await?.index + 1,
            follow: true,
        });
        let pending = Filter { phase: Some(PhaseKind::Pending), ..Filter::default() };
        let (tasks, _) = client.list::<TaskStatus>(&pending, usize::MAX).await?;
        let waiting = tasks
            .iter()
            .filter_map(|it| Some((it.name.clone(), load.jobs[it.name.split_once('/')?.0].1)));
        let events = client.ask(Repeat::Freely, |mut service| async move {
            Ok(service.events(watch).await?.into_inner())
        });
        Ok(Self { load, events: events.await?, waiting: waiting.collect() })
    }

    /// Returns the worth of the tasks that wait now, in machines.
    #[expect(clippy::cast_precision_loss, reason = "reported")]
    pub(super) fn worth(&self) -> f64 {
        self.waiting.values().sum::<u64>() as f64 / WORTH_OF_A_MACHINE as f64
    }

    pub(super) async fn watch(&mut self, length: Duration) -> anyhow::Result<Seen> {
        let (mut seen, mut last, mut now) = (Seen::default(), Instant::now(), Timestamp(0));
        let end = last + length;
        let mut arrivals = BTreeMap::new();
        while let Ok(reply) = timeout_at(end, self.events.message()).await {
            let worth = self.worth();
            seen.worth_waiting += worth
                * std::mem::replace(&mut last, Instant::now()).elapsed().div_duration_f64(length);
            for told in Events::try_from(reply?.context("the events have ended")?)?.events {
                now = told.event.at;
                if let What::Submitted { job, .. } = told.event.what {
                    self.waiting.insert(format!("{job}/0"), self.load.jobs[&*job].1);
                    arrivals.insert(job, (now, None));
                } else if let What::Task { job, task, step, .. } = told.event.what {
                    let name = format!("{job}/{}", task.index);
                    seen.by_master += u64::from(step == TaskStep::Scheduled);
                    if let TaskStep::Scheduled | TaskStep::Chosen(_) | TaskStep::Died(_) = step {
                        self.waiting.remove(&name);
                        arrivals
                            .entry(job)
                            .and_modify(|(_, placed)| *placed = placed.or(Some(now)));
                    } else if let TaskStep::Notified(EvictCause::Preempted) | TaskStep::Unassigned =
                        step
                    {
                        seen.preempted += 1;
                        self.waiting.insert(name, self.load.jobs[&*job].1);
                    }
                }
            }
        }
        for (job, (submitted, placed)) in arrivals {
            let ms = placed.unwrap_or(now).since_ms(submitted);
            seen.all.push(ms);
            seen.urgent.extend((self.load.priority(&job).band() != Band::Free).then_some(ms));
        }
        seen.all.sort_unstable();
        seen.urgent.sort_unstable();
        Ok(seen)
    }
}
