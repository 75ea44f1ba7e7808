//! The trace `steady:MACHINES` as requests to a live cell.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use cell::TaskId;
use cell::live::view::{Filter, MachineStatus, PhaseKind};
use cell::live::{Op, Settings};
use optimizer_search::objective::Objective;
use replay::steady::Steady;
use scheduler::Accounting;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use traces::history::{History, What};

use crate::measure::ask;
use crate::measure::cluster::{Cluster, USER};

/// Number of clients that share the requests.
const CLIENT_COUNT: usize = 16;

/// The cell is filled with one more task for so many. These go at once, so that the free room is scattered.
const TASKS_A_FILLER: usize = 50;

/// Jobs, and when they come and go.
pub(super) struct Load {
    history: History,
    /// A task of each job, and its worth, by the job's name.
    pub jobs: BTreeMap<String, (TaskId, u64)>,
    /// Jobs at the beginning, with their numbers of tasks and the indexes of their fillers.
    first: BTreeMap<String, (u32, BTreeSet<u32>)>,
    /// Times in microseconds at which a job arrives, or one of the first tasks is killed.
    later: Vec<(u64, String, Option<u32>)>,
}

impl Load {
    pub(super) fn new(machine_count: usize) -> anyhow::Result<Self> {
        let steady: Steady = machine_count.to_string().parse().map_err(anyhow::Error::msg)?;
        let recording = traces::history(&steady.from, Default::default(), Default::default())?;
        let history = steady.history(&recording, 3_600_000_000);
        let objective = Objective::of(&history.cell, Accounting::Limits);
        let arrivals: BTreeMap<What, u64> =
            history.outside.iter().map(|it| (it.what, it.time_us)).collect();
        let (mut jobs, mut first, mut later) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for ((id, job, task), (number, act)) in history.cell.tasks().zip((0..).zip(&history.acts)) {
            let name = if let Some(&at_us) = arrivals.get(&What::Submit(number)) {
                let name = format!("task-{number}-{}ms", act.work_us / 1000);
                later.push((at_us, name.clone(), None));
                name
            } else {
                let name = format!(
                    "first-{}-{}-{}",
                    job.priority.get(),
                    task.limit.cpu.0,
                    task.limit.ram.0
                );
                let (count, fillers): &mut (u32, BTreeSet<u32>) =
                    first.entry(name.clone()).or_default();
                later.push((act.work_us, name.clone(), Some(*count)));
                *count += 1;
                if (number as usize).is_multiple_of(TASKS_A_FILLER) {
                    fillers.insert(*count);
                    *count += 1;
                }
                name
            };
            jobs.insert(name, (id, objective.worth(id)));
        }
        later.sort_unstable();
        Ok(Self { history, jobs, first, later })
    }

    pub(super) fn priority(&self, job: &str) -> cell::Priority {
        self.history.cell.job(self.jobs[job].0.job).priority
    }

    fn submit(&self, name: &str, count: u32) -> anyhow::Result<Op> {
        let limit = self.history.cell.task(self.jobs[name].0).limit;
        let spec = json!({
            "name": name, "user": USER, "priority": self.priority(name).get(), "count": count,
            "limit": { "cpu": format!("{}m", limit.cpu.0), "ram": limit.ram.0 },
        });
        Ok(Op::Submit { spec: serde_json::from_value(spec)?, is_alloc_set: false })
    }

    /// Gives the cell its machines and its first tasks.
    pub(super) async fn fill(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        let machines = &self.history.cell.machines;
        cluster.add_machines(machines.len()).await?;
        let mut session = ask::session(&cluster.addresses[cluster.leader().await?]).await?;
        // Reclaimed resources would empty the cell by half.
        let settings = Settings {
            needs_quota: false,
            reservation_hold_ms: 86_400_000,
            ..session.client().cell().await?.settings
        };
        session.change(Op::Configure(settings)).await?;
        let (mut known, _) = session.client().list::<MachineStatus>(&Filter::default(), 1).await?;
        let address = known.pop().context("the cell has no machine")?.address;
        let mut sized = Vec::new();
        for it in machines {
            let spec = json!({ "name": it.name, "cpu": format!("{}m", it.capacity.cpu.0), "ram": it.capacity.ram.0 });
            sized.push((serde_json::from_value(spec)?, address.clone()));
        }
        for machines in sized.chunks(1_000) {
            session.change(Op::AddMachines { machines: machines.to_vec() }).await?;
        }
        let mut first: Vec<_> = self.first.iter().collect();
        first.sort_by_key(|(name, _)| std::cmp::Reverse((self.priority(name), self.jobs[*name].1)));
        for (name, (count, _)) in &first {
            session.change(self.submit(name, *count)?).await?;
        }
        settle(cluster).await?;
        for (name, (_, fillers)) in first.into_iter().filter(|it| !it.1.1.is_empty()) {
            session.change(Op::Kill { job: name.clone(), indexes: Some(fillers.clone()) }).await?;
        }
        settle(cluster).await
    }

    /// Lets tasks come and go until the result is dropped.
    pub(super) async fn arrive(
        self: &Arc<Self>,
        cluster: &Cluster,
    ) -> anyhow::Result<JoinSet<anyhow::Result<()>>> {
        let (leader, begin) = (cluster.leader().await?, Instant::now());
        let mut clients = JoinSet::new();
        for turn in 0..CLIENT_COUNT {
            let (load, mut session) =
                (Arc::clone(self), ask::session(&cluster.addresses[leader]).await?);
            clients.spawn(async move {
                for (at_us, job, index) in load.later.iter().skip(turn).step_by(CLIENT_COUNT) {
                    sleep_until(begin + Duration::from_micros(*at_us)).await;
                    let op = match *index {
                        Some(index) => Op::Kill { job: job.clone(), indexes: Some([index].into()) },
                        None => load.submit(job, 1)?,
                    };
                    session.change(op).await?;
                }
                Ok(())
            });
        }
        Ok(clients)
    }
}

/// Waits until each task runs or has found no room.
async fn settle(cluster: &Cluster) -> anyhow::Result<()> {
    // A task that the master has not tried yet is pending too, so its passes get time first.
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster
        .until(|it| {
            [PhaseKind::Assigned, PhaseKind::Starting, PhaseKind::Stopping]
                .iter()
                .all(|&phase| it.tasks.get(phase) == 0)
                .then_some(())
        })
        .await
}
