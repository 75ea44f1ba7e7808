//! Whether the Deployments of a cluster can still roll out after its nodes have changed.
//!
//! A rolling update is played as the Deployment controller does it: it starts new pods within `maxSurge`, and stops old pods
//! within `maxUnavailable`. It hangs if a new pod finds no node while no old pod may stop. Each Deployment rolls out alone, and
//! no pod preempts another. The node of each new pod and the order of the old pods are drawn at random.

use cell::kube::LivePod;
use cell::kube::service::RolloutPace;
use cell::{Cell, Task, TaskId};
use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use scheduler::state::rule_summary::{Coupling, PodFilters};
use scheduler::{Draft, Placement, Snapshot};

use super::trial::TRIAL_COUNT_MAX;
use crate::workload::{Purpose, generator};

/// The pods of a Deployment's next rolling update.
#[derive(Clone, Debug)]
pub struct Rollout {
    /// `Deployment/NAMESPACE/NAME`.
    pub name: String,
    /// The present replicas, of which there is at least one.
    pub old_pods: Vec<TaskId>,
    new_pods: Vec<TaskId>,
    pace: RolloutPace,
}

impl Rollout {
    pub(super) fn new_pods(&self) -> &[TaskId] {
        &self.new_pods
    }

    /// Whether the rollout finishes in any order, because a new pod could take the place of each old one. This is true of
    /// most Deployments, and much quicker to find out than to play their rollouts.
    fn finishes_surely(&self, draft: &mut Draft<'_>, random: &mut ChaCha8Rng) -> bool {
        let new_pod = self.new_pods[0];
        if self.old_pods.len() != self.new_pods.len()
            || PodFilters(draft.snapshot(), new_pod).coupling() != Coupling::None
        {
            return false;
        }
        let asked = draft.snapshot().charged(new_pod);
        let leaves_its_place = |&old_pod: &TaskId| {
            let state = draft.snapshot();
            let Some(Placement { row, .. }) = state.placement(old_pod) else { return false };
            state.free(row).iter().all(|&free| free >= 0)
                && asked.iter().zip(state.charged(old_pod)).all(|(&asked, held)| asked <= held)
                && draft.obeys_rules(new_pod, row)
        };
        self.old_pods.iter().all(leaves_its_place)
            && (self.pace.max_unavailable > 0 || any_node_for(new_pod, draft, random).is_some())
    }
}

/// Adds the pods of each Deployment's next revision to a cluster, as further pending tasks of the Deployment's first job.
pub fn add_next_revisions(cell: &mut Cell) -> Vec<Rollout> {
    let Some(kube) = cell.kube.as_deref_mut() else { return Vec::new() };
    let mut rollouts = Vec::new();
    for service in &kube.live.services {
        let Some(update) = &service.rollout else { continue };
        let mut old_pods = Vec::new();
        for &job in &service.jobs {
            let positions = (0..).take(cell.jobs[job.index()].tasks.len());
            old_pods.extend(positions.map(|position| TaskId { job, position }));
        }
        let is_terminating =
            |&pod: &TaskId| kube.spec_of(pod).is_some_and(|spec| spec.is_terminating);
        old_pods.retain(|pod| !is_terminating(pod));
        let Some(first) = old_pods.first() else { continue };

        // These rules restate those of the old pods for a whole job. Kubernetes' filters check them pod by pod.
        let job = &mut cell.jobs[first.job.index()];
        job.different_machines = false;
        job.spread.clear();

        let mut pod = LivePod::default();
        pod.spec = kube.live.specs.len();
        kube.live.specs.push(update.spec.clone());
        let mut new_pods = Vec::new();
        for position in (0..).skip(job.tasks.len()).take(update.pace.replicas as usize) {
            let task = TaskId { job: first.job, position };
            job.tasks.push(Task::new(position, update.limit));
            kube.live.pods.insert(task, pod.clone());
            new_pods.push(task);
        }
        rollouts.push(Rollout {
            name: service.name.clone(),
            old_pods,
            new_pods,
            pace: update.pace,
        });
    }
    rollouts
}

/// A rolling update that got stuck.
#[derive(Debug)]
pub struct Hang<'r> {
    /// The update.
    pub rollout: &'r Rollout,
    /// The new pod that found no node.
    pub pod: TaskId,
}

/// The rollouts of a cluster, and how far they get in its present state.
#[derive(Debug)]
pub struct Rollouts<'c> {
    /// The last rollout that hung is the first, because it is likely to hang again.
    all: Vec<Checked>,
    present: Draft<'c>,
    random: ChaCha8Rng,
}

/// A rollout, with what it did in the present state. That is tried only once the rollout has hung in another state.
#[derive(Debug)]
struct Checked {
    rollout: Rollout,
    attempt_count: usize,
    has_finished: bool,
    /// The smallest number of new pods that an attempt started.
    least_started: usize,
}

impl<'c> Rollouts<'c> {
    /// Takes the result of [`add_next_revisions`], and the present state of that cluster.
    #[must_use]
    pub fn new(rollouts: &[Rollout], present: Snapshot<'c>, seed: u64) -> Self {
        let unchecked = |rollout: &Rollout| Checked {
            rollout: rollout.clone(),
            attempt_count: 0,
            has_finished: false,
            least_started: usize::MAX,
        };
        Self {
            all: rollouts.iter().map(unchecked).collect(),
            present: Draft::of(present),
            random: generator(seed, Purpose::Churn, 0),
        }
    }

    /// Plays each rollout once in a changed cluster, and returns the first that hangs because of the change.
    /// `changed` is then in the state in which that rollout hangs. Otherwise it is as it was.
    pub fn first_hang(&mut self, changed: &mut Draft<'_>) -> Option<Hang<'_>> {
        for position in 0..self.all.len() {
            let checked = &mut self.all[position];
            if checked.rollout.finishes_surely(changed, &mut self.random) {
                continue;
            }
            let attempt = Attempt::play(&checked.rollout, changed, &mut self.random);
            if let Some(&pod) = checked.rollout.new_pods.get(attempt.started_count)
                && checked.gets_further(attempt.started_count, &mut self.present, &mut self.random)
            {
                self.all[..=position].rotate_right(1);
                return Some(Hang { rollout: &self.all[0].rollout, pod });
            }
            attempt.undo(&checked.rollout, changed);
        }
        None
    }
}

impl Checked {
    /// Whether the rollout can finish in the present state, and always starts more than so many pods there.
    fn gets_further(
        &mut self,
        started_count: usize,
        present: &mut Draft<'_>,
        random: &mut ChaCha8Rng,
    ) -> bool {
        while started_count < self.least_started
            && !(self.has_finished && started_count == 0)
            && self.attempt_count < TRIAL_COUNT_MAX
        {
            let attempt = Attempt::play(&self.rollout, present, random);
            self.attempt_count += 1;
            self.has_finished |= attempt.started_count == self.rollout.new_pods.len();
            self.least_started = self.least_started.min(attempt.started_count);
            attempt.undo(&self.rollout, present);
        }
        self.has_finished && started_count < self.least_started
    }
}

/// What one playing of a rollout has changed.
struct Attempt {
    started_count: usize,
    stopped: Vec<StoppedPod>,
}

struct StoppedPod {
    pod: TaskId,
    place: Placement,
}

impl Attempt {
    /// Plays a rollout until all new pods run, or until it hangs.
    fn play(rollout: &Rollout, draft: &mut Draft<'_>, random: &mut ChaCha8Rng) -> Self {
        let replicas = rollout.new_pods.len();
        let most = replicas + rollout.pace.max_surge as usize;
        let least = replicas - rollout.pace.max_unavailable as usize;
        let mut running = rollout.old_pods.clone();
        running.retain(|&pod| draft.snapshot().placement(pod).is_some());
        running.shuffle(random);

        let mut attempt = Self { started_count: 0, stopped: Vec::new() };
        while let Some(&next) = rollout.new_pods.get(attempt.started_count) {
            let pod_count = attempt.started_count + running.len();
            if pod_count < most
                && let Some(row) = any_node_for(next, draft, random)
            {
                draft.place(next, row);
                attempt.started_count += 1;
                continue;
            }

            let spare_count = pod_count.saturating_sub(least).min(running.len());
            if spare_count == 0 {
                break;
            }
            // The controller stops old pods whenever new pods become ready, which they may do one by one.
            let first_stopped = running.len() - random.random_range(1..=spare_count);
            for pod in running.drain(first_stopped..) {
                let place = draft.snapshot().placement(pod).expect("the pod runs");
                draft.remove(pod);
                attempt.stopped.push(StoppedPod { pod, place });
            }
        }
        attempt
    }

    fn undo(self, rollout: &Rollout, draft: &mut Draft<'_>) {
        for &pod in &rollout.new_pods[..self.started_count] {
            draft.remove(pod);
        }
        for StoppedPod { pod, place } in self.stopped {
            draft.restore(pod, place);
        }
    }
}

/// Returns a node that could take a pod: the first one after a random row.
fn any_node_for(pod: TaskId, draft: &mut Draft<'_>, random: &mut ChaCha8Rng) -> Option<usize> {
    let row_count = draft.snapshot().machine_count();
    let first = random.random_range(0..row_count.max(1));
    // Most nodes of a drained cluster are full, and this rules them out quickly.
    let [cpu, memory, ..] = draft.snapshot().charged(pod);
    (first..row_count).chain(0..first).find(|&row| {
        let [free_cpu, free_memory, ..] = draft.snapshot().free(row);
        cpu <= free_cpu.max(0) && memory <= free_memory.max(0) && fits(draft, pod, row)
    })
}

/// Whether an open node has room for a pod, and passes Kubernetes' filters.
pub(super) fn fits(draft: &mut Draft<'_>, pod: TaskId, row: usize) -> bool {
    !draft.snapshot().is_closed(row) && draft.has_room(pod, row, &[]) && draft.obeys_rules(pod, row)
}
