//! The cluster as the policy sees it: the mirror's pods, and the choices that the watch has not confirmed yet.
//!
//! A change of a pod is passed on to the advisor at once. A change of a node makes the cell stale, and the next decision builds
//! a new cell. Pods are named by their uids.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use cell::{Resources, TaskId};
use foldhash::HashMap;
use jiff::Timestamp;
use scheduler::advisor::Advisor;
use scheduler::own::view::Past;
use scheduler::stage::Advice;
use traces_kube::recording::mirror::{Mirror, MirroredPod};
use traces_kube::recording::mirror_cell::MirrorCell;

/// How long a chosen node is held for a pod that is not bound. kube-scheduler waits as long for a pod's volumes.
const CHOICE_LIFETIME: Duration = Duration::from_secs(600);

/// A pod that waits or runs.
#[derive(Default)]
struct Tracked {
    /// `None` if the pod's node is not in the cell.
    task: Option<TaskId>,
    node: Option<String>,
    /// The position of a waiting pod in the order of arrival.
    turn: Option<u64>,
}

struct Choice {
    node: String,
    expiry: Instant,
}

pub(crate) struct Model {
    pub mirror: Mirror,
    pub advisor: Advisor,
    pub cell: MirrorCell,
    pub is_stale: bool,
    rows: HashMap<String, usize>,
    tracked: BTreeMap<String, Tracked>,
    choices: BTreeMap<String, Choice>,
    /// The waiting pods of which the policy has not learned yet, by their [`Tracked::turn`].
    arrivals: BTreeMap<u64, String>,
    arrival_count: u64,
}

impl Model {
    pub(crate) fn new(advisor: Advisor) -> Self {
        let mirror = Mirror::default();
        Self {
            cell: MirrorCell::new(&mirror),
            mirror,
            advisor,
            is_stale: true,
            rows: HashMap::default(),
            tracked: BTreeMap::new(),
            choices: BTreeMap::new(),
            arrivals: BTreeMap::new(),
            arrival_count: 0,
        }
    }

    pub(crate) fn pod(&self, uid: &str) -> Option<&MirroredPod> {
        self.mirror.pods().get(uid)
    }

    /// Whether a pod was waiting at its last [`Model::follow_pod`].
    pub(crate) fn is_waiting(&self, uid: &str) -> bool {
        self.tracked.get(uid).is_some_and(|tracked| tracked.node.is_none())
    }

    pub(crate) fn task(&self, uid: &str) -> Option<TaskId> {
        self.tracked.get(uid)?.task
    }

    pub(crate) fn row(&self, node: &str) -> Option<usize> {
        self.rows.get(node).copied()
    }

    pub(crate) fn node(&self, row: usize) -> &str {
        &self.cell.cell().machines[row].name
    }

    /// Takes over the mirror's state of a pod.
    pub(crate) fn follow_pod(&mut self, uid: &str) {
        let known = self.tracked.remove(uid);
        let is_new = known.is_none();
        let mut tracked = known.unwrap_or_default();
        let needs_node = self.pod(uid).is_some_and(MirroredPod::needs_node);
        tracked.node = self.pod(uid).and_then(|pod| pod.node.clone());

        if !needs_node {
            self.choices.remove(uid);
            tracked.turn.take().and_then(|turn| self.arrivals.remove(&turn));
        } else if is_new {
            self.arrival_count += 1;
            tracked.turn = Some(self.arrival_count);
            self.arrivals.insert(self.arrival_count, uid.to_owned());
        }

        if needs_node || tracked.node.is_some() {
            self.tracked.insert(uid.to_owned(), tracked);
            self.describe(uid);
        } else if !self.is_stale {
            self.remove(tracked.task);
        }
        self.is_stale |= self.cell.is_wasteful(&self.mirror);
    }

    /// Counts a waiting pod on the node that was chosen for it.
    pub(crate) fn assume(&mut self, uid: &str, node: &str) {
        self.choices.insert(
            uid.to_owned(),
            Choice { node: node.to_owned(), expiry: Instant::now() + CHOICE_LIFETIME },
        );
        self.describe(uid);
    }

    /// Brings everything up to date for a decision about a pod. An earlier choice for this pod has evidently failed.
    pub(crate) fn prepare(&mut self, uid: &str) {
        self.choices.remove(uid);
        let present = Instant::now();
        let expired = self.choices.extract_if(.., |_, choice| choice.expiry < present);
        for (other, _) in Vec::from_iter(expired) {
            self.describe(&other);
        }
        // The pod's claims and services may be newer than the pod.
        self.describe(uid);
        self.renew_cell();
        self.advisor.set_time(now());
    }

    /// Asks the policy about a prepared pod, among some nodes or among all.
    pub(crate) fn advise(
        &mut self,
        uid: &str,
        offered: Option<&[String]>,
    ) -> thread::Result<Advice> {
        let mut is_offered = vec![offered.is_none(); self.rows.len()];
        for row in offered.into_iter().flatten().filter_map(|node| self.row(node)) {
            is_offered[row] = true;
        }
        let Some(task) = self.task(uid).filter(|_| is_offered.contains(&true)) else {
            return Ok(Advice::default());
        };
        let arrivals = std::mem::take(&mut self.arrivals);
        let arrived = Vec::from_iter(arrivals.values().filter_map(|uid| self.task(uid)));
        self.advisor.advise(self.cell.cell(), task, &is_offered, &arrived)
    }

    /// Whether a node has the CPU, memory, disk, GPUs and pod slots for all of some pods.
    pub(crate) fn has_room(&self, node: &str, pods: &[Resources]) -> bool {
        let Some((row, kube)) = self.row(node).zip(self.cell.cell().kube.as_ref()) else {
            return false;
        };
        let [cpu, ram, disk, gpu, ..] = self.advisor.occupancy().free(row);
        let holds = |free: i64, amount: fn(&Resources) -> u64| {
            pods.iter().map(amount).sum::<u64>() <= free.max(0).unsigned_abs()
        };
        holds(cpu, |pod| pod.cpu.0)
            && holds(ram, |pod| pod.ram.0)
            && holds(disk, |pod| pod.disk.0)
            && holds(gpu, |pod| pod.gpu.total().0)
            && holds(
                kube.nodes[row].pods - self.advisor.occupancy().tasks_on(row).len() as i64,
                |_| 1,
            )
    }

    /// Builds a new cell if the present one is stale.
    pub(crate) fn renew_cell(&mut self) {
        if !std::mem::take(&mut self.is_stale) {
            return;
        }
        self.cell = MirrorCell::new(&self.mirror);
        self.rows =
            self.cell.cell().machines.iter().map(|machine| machine.name.clone()).zip(0..).collect();
        self.advisor.set_machines(self.cell.cell());
        for tracked in self.tracked.values_mut() {
            tracked.task = None;
        }
        for uid in Vec::from_iter(self.tracked.keys().cloned()) {
            self.describe(&uid);
        }
    }

    /// Passes a tracked pod on to the cell and the advisor.
    fn describe(&mut self, uid: &str) {
        let known = self.tracked.get_mut(uid).zip(self.mirror.pods().get(uid));
        let Some((tracked, pod)) = known.filter(|_| !self.is_stale) else { return };
        let node = tracked.node.as_ref().or_else(|| Some(&self.choices.get(uid)?.node));
        let row = node.and_then(|node| self.rows.get(node));
        if node.is_some() && row.is_none() {
            let task = tracked.task.take();
            return self.remove(task);
        }

        let or_now = |time: Option<i64>| time.map_or(now(), |seconds| now().min(seconds as f64));
        let mut past = Past::default();
        past.submitted = or_now(pod.created);
        past.start = row.map(|&row| (or_now(pod.started), row));
        past.has_run = row.is_some();
        let task = self.cell.put(&self.mirror, pod, tracked.task);
        tracked.task = Some(task);
        self.advisor.set_task(self.cell.cell(), task, past);
    }

    fn remove(&mut self, task: Option<TaskId>) {
        if let Some(task) = task {
            self.advisor.remove(task);
            self.cell.remove(task);
        }
    }
}

/// Returns the seconds since 1970.
fn now() -> f64 {
    Timestamp::now().as_duration().as_secs_f64()
}
