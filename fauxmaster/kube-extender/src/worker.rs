//! The policy's thread. It keeps the mirror current from the watches, and passes calls to the decider.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError};
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use kube_watch::{Change, Update};
use terminal::counted;
use tokio::sync::oneshot;
use traces_kube::recording::fields::RECORDED_KINDS;

use crate::decider::{Decider, Verdict};
use crate::decision::{Decision, Outcome};
use crate::status::{NOT_WATCHING, Status};
use crate::wire::Question;

/// Without calls, updates are collected for this long, which costs less than waking up for each.
const TICK: Duration = Duration::from_millis(50);

/// The maximum number of updates between two looks for a call.
pub(crate) const BATCH_SIZE: usize = 256;

/// How long a call waits for a change that kube-scheduler has evidently seen, such as a new node.
const SKEW_MAX: Duration = Duration::from_millis(200);

pub(crate) struct Call {
    pub question: Arc<Question>,
    /// Takes [`Verdict::kept`].
    pub reply: oneshot::Sender<Option<Vec<String>>>,
}

pub(crate) struct Worker {
    decider: Decider,
    status: Arc<Status>,
    updates: Receiver<Update>,
    /// The resources without a working watch.
    behind: BTreeSet<usize>,
    /// The latest `resourceVersion` that the watch of pods has shown.
    pods_version: u64,
    /// Whether a call has waited for the watch of pods in vain. Later calls do not wait, until the watch delivers again.
    are_pods_silent: bool,
    has_warned_of_busy_server: bool,
}

impl Worker {
    pub(crate) fn new(decider: Decider, status: Arc<Status>, updates: Receiver<Update>) -> Self {
        Self {
            decider,
            status,
            updates,
            behind: (0..RECORDED_KINDS.len()).collect(),
            pods_version: 0,
            are_pods_silent: false,
            has_warned_of_busy_server: false,
        }
    }

    /// Works until the server has ended.
    pub(crate) fn run(mut self, calls: &Receiver<Call>) -> anyhow::Result<()> {
        let mut has_backlog = false;
        loop {
            self.status.show_life();
            let call = calls.recv_timeout(if has_backlog { Duration::ZERO } else { TICK });
            has_backlog = self.follow_batch()?;
            match call {
                Ok(call) if call.reply.is_closed() => {}
                Ok(call) => self.answer(call)?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
        }
    }

    /// Follows the updates that are waiting, and returns whether there may be more.
    fn follow_batch(&mut self) -> anyhow::Result<bool> {
        for _ in 0..BATCH_SIZE {
            match self.updates.try_recv() {
                Ok(update) => self.follow(update)?,
                Err(TryRecvError::Empty) => return Ok(false),
                Err(TryRecvError::Disconnected) => bail!("the watches have ended"),
            }
        }
        Ok(true)
    }

    fn answer(&mut self, Call { question, reply }: Call) -> anyhow::Result<()> {
        self.catch_up(question.version)?;
        let unsure = |reason| {
            Verdict::without_choice(Decision::because(&question.path, Outcome::Unsure, reason))
        };
        let mut verdict = if !self.behind.is_empty() {
            unsure(NOT_WATCHING)
        } else if self.pods_version < question.version {
            unsure("the extender's watch of pods is behind kube-scheduler's")
        } else {
            self.decide(&question)?
        };
        // An answer that comes too late has had no effect.
        if reply.send(verdict.kept.take()).is_ok() {
            self.decider.commit(&question, verdict);
        }
        Ok(())
    }

    /// A pod that has waited is offered again as soon as kube-scheduler hears of room, which may be before the extender does.
    fn decide(&mut self, question: &Question) -> anyhow::Result<Verdict> {
        let deadline = Instant::now() + SKEW_MAX.min(self.status.patience / 4);
        while !self.decider.knows_all_nodes(question) && self.follow_next(deadline)? {}
        loop {
            let verdict = self.decider.decide(question);
            let is_unsure = verdict
                .decision
                .as_ref()
                .is_some_and(|decision| decision.outcome == Outcome::Unsure);
            if !is_unsure || !self.follow_next(deadline)? {
                return Ok(verdict);
            }
        }
    }

    /// Follows the next update, and returns whether there was one before the deadline.
    fn follow_next(&mut self, deadline: Instant) -> anyhow::Result<bool> {
        let left = deadline.checked_duration_since(Instant::now());
        let Some(update) = left.and_then(|left| self.updates.recv_timeout(left).ok()) else {
            return Ok(false);
        };
        self.follow(update).map(|()| true)
    }

    /// Waits until the watch has shown a version of a pod. It has then also shown all earlier changes of pods, such as the
    /// eviction that has led to this pod.
    fn catch_up(&mut self, version: u64) -> anyhow::Result<()> {
        let deadline = Instant::now() + self.status.patience / 2;
        while self.pods_version < version && self.behind.is_empty() && !self.are_pods_silent {
            self.are_pods_silent = !self.follow_next(deadline)?;
        }
        Ok(())
    }

    fn follow(&mut self, Update { resource, change }: Update) -> anyhow::Result<()> {
        ensure!(!self.status.is_stopped.load(Ordering::Relaxed), "the extender was stopped");
        let kind = &RECORDED_KINDS[resource];
        if kind.name == "Pod" {
            self.follow_version(&change);
        }
        let mirror = &mut self.decider.model.mirror;
        match change {
            Change::ListBegins => mirror.begin_list(kind),
            Change::ListEnds => mirror.end_list(kind),
            Change::Seen(object) => mirror.update(kind, &object),
            Change::Deleted(object) => mirror.delete(kind, &object),
            Change::Watching => {
                if self.behind.remove(&resource) && self.behind.is_empty() {
                    let note = format!(
                        "watching {} and {}",
                        counted(mirror.node_count(), "node"),
                        counted(mirror.pods().len(), "pod")
                    );
                    self.decider.begin();
                    self.status.is_watching.store(true, Ordering::Relaxed);
                    self.status.tell(note);
                }
            }
            Change::Busy { cause } => {
                if !std::mem::replace(&mut self.has_warned_of_busy_server, true) {
                    self.status.tell(format!(
                        "the API server is busy, so the extender keeps trying: {cause}"
                    ));
                }
            }
            Change::Lost { cause, .. } => {
                if self.status.is_watching.swap(false, Ordering::Relaxed) {
                    self.status.tell(format!(
                        "lost the watch of {}, so the policy pauses: {cause}",
                        kind.plural
                    ));
                }
                self.behind.insert(resource);
            }
            Change::Failed(error) => return Err(error),
        }
        self.decider.follow_news(self.behind.is_empty());
        self.status.show_life();
        Ok(())
    }

    fn follow_version(&mut self, change: &Change) {
        self.are_pods_silent = false;
        if let Change::Seen(pod) | Change::Deleted(pod) = change {
            let version =
                pod["metadata"]["resourceVersion"].as_str().and_then(|text| text.parse().ok());
            self.pods_version = self.pods_version.max(version.unwrap_or(0));
        } else if let Change::ListBegins = change {
            // Versions go back if etcd is restored.
            self.pods_version = 0;
        }
    }
}
