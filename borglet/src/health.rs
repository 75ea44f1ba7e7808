//! Health checks of tasks, and the number that they serve for scaling.
//!
//! The start-up check is repeated until it passes, then the live and ready checks for as long as the task runs. A
//! task is healthy while no check speaks against it. One that fails its start-up or live check as many times in a
//! row as its job allows is killed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use borglet_agent::{Input, TaskEvent};
use cell::borglet::{ExitCause, WantedTask};
use cell::container::{HttpProbeSpec, ProbeSpec};
use tokio::time::{sleep, timeout};

use crate::container::Contained;
use crate::machine::{Event, Events, Host};
use crate::probe;

/// Longest time between two ready checks of a task that has never been ready, so that it gets traffic soon.
const FIRST_READY_EVERY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Check {
    StartUp,
    Live,
    Ready,
}

/// Returns whether a task has to pass a check before it counts as healthy.
pub(crate) fn begins_unhealthy(task: &WantedTask) -> bool {
    let health = task.container.as_ref().and_then(|it| it.health.as_ref());
    health.is_some_and(|it| it.start_up.is_some() || it.ready.is_some())
}

/// Checks a running task for as long as the future is polled.
pub(crate) async fn watch(
    host: Arc<Host>,
    contained: Arc<Contained>,
    events: Events,
) -> Infallible {
    let Some(container) = contained.record.task.container.clone() else { pending::<!>().await };
    let spec = container.health.clone().unwrap_or_default();
    let against = [(Check::StartUp, &spec.start_up), (Check::Ready, &spec.ready)];
    let against =
        against.into_iter().filter(|(_, it)| it.is_some()).map(|(check, _)| (check, None));
    let task = Checked { host, contained, events, against: Mutex::new(against.collect()) };
    if task.repeat(Check::StartUp, spec.start_up.as_ref()).await {
        let live = async {
            if let (None, Some(live)) = (&spec.start_up, &spec.live) {
                // A server needs a moment before it listens.
                sleep(Duration::from_millis(live.every_ms.into())).await;
            }
            task.repeat(Check::Live, spec.live.as_ref()).await
        };
        tokio::join!(
            live,
            task.repeat(Check::Ready, spec.ready.as_ref()),
            task.measure(container.metric.as_ref())
        );
    }
    pending().await
}

struct Checked {
    host: Arc<Host>,
    contained: Arc<Contained>,
    events: Events,
    /// Checks that speak against the task, each with how it failed; `None`: it was not tried yet.
    against: Mutex<BTreeMap<Check, Option<String>>>,
}

impl Checked {
    /// Repeats a check, if the job has it, until it is over. Returns whether the task lives on.
    async fn repeat(&self, check: Check, probe: Option<&ProbeSpec>) -> bool {
        let Some(probe) = probe else { return true };
        let task = &self.contained.record.task;
        let (mut failures, mut has_passed) = (0_u32, false);
        loop {
            let failure = probe::check(&self.host, &self.contained, probe).await.err();
            failures = if failure.is_some() { failures.saturating_add(1) } else { 0 };
            has_passed |= failures == 0;
            if check != Check::Ready || !has_passed || !(1..probe.failures_max).contains(&failures)
            {
                self.tell(check, failure);
            }
            if check == Check::StartUp && has_passed {
                return true;
            }
            if check != Check::Ready && failures >= probe.failures_max {
                tracing::info!(task = task.name, "health check failed too often: killing a task");
                let _ = self.events.send(Event::Condemned(task.incarnation, ExitCause::Unhealthy));
                return false;
            }
            let every = Duration::from_millis(probe.every_ms.into());
            sleep(if check == Check::Ready && !has_passed {
                every.min(FIRST_READY_EVERY)
            } else {
                every
            })
            .await;
        }
    }

    /// Reports the result of a check, if it is another one than before.
    fn tell(&self, check: Check, failure: Option<String>) {
        let name = match check {
            Check::StartUp => "start-up",
            Check::Live => "live",
            Check::Ready => "ready",
        };
        let mut against = self.against.lock().unwrap_or_else(PoisonError::into_inner);
        let before = against.remove(&check);
        against.extend(failure.map(|how| (check, Some(format!("{name} check {how}")))));
        if before.as_ref() != against.get(&check) {
            let failed_check = against.values().flatten().next().cloned();
            let _ = self
                .events
                .send(Event::Checked(self.contained.record.task.incarnation, failed_check));
            self.say(TaskEvent::Health { healthy: against.is_empty() });
        }
    }

    /// Asks the task for its number, if it serves one, as often as its usage is sampled.
    async fn measure(&self, at: Option<&HttpProbeSpec>) {
        let Some(at) = at else { return };
        loop {
            let patience = self.host.sample_every.max(Duration::from_secs(1));
            let number = timeout(patience, probe::number(&self.contained, at)).await;
            self.say(TaskEvent::Metric(number.ok().and_then(Result::ok)));
            sleep(self.host.sample_every).await;
        }
    }

    fn say(&self, event: TaskEvent) {
        let _ = self
            .events
            .send(Event::Agent(Input::Task(self.contained.record.task.incarnation, event)));
    }
}
