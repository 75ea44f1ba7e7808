//! Says why a task is where it is, how many more tasks of a job would fit, what job files would change, and why
//! a job was scaled.
//!
//! The answers are worked out on a copy of the state, outside of the replica's thread. This module
//! limits how many questions wait and how many are worked on.

use std::sync::Arc;

use borgmaster_core::ask;
use borgmaster_replica::replica::Answer;
use callers::Turn;
use cell::JobKind;
use cell::live::view::{Fits, Plan, Queue, Why, WhyScale};
use cell::live::{Rejected, State};
use proto::explain::{FitsQuery, JobQuery, QueueQuery, WhyQuery};
use proto::plan::PlanQuery;
use proto::reply::Reply;
use proto::status::Consistency;
use scheduler::Policy;
use tokio::time::timeout;
use tonic::Status;

use super::{Service, WAIT_MAX, busy, invalid, stopping};
use crate::replica_thread::{ReplicaThread, now};

/// Seed of passes that are tried out for an answer: the default of `fauxmaster load`, which so gives
/// the same answer.
const SEED: u64 = 1;

/// Maximum number of tasks tried; beyond it the answer is "at least this many". Our guess: several
/// seconds of one core and about 50 MB on the cells of Borg's paper. `fauxmaster load FILE fits`
/// tries more.
const COPY_COUNT_MAX: u32 = 100_000;

/// Maximum number of tasks in the files of one plan, which bounds the memory of its copy of the state.
const PLAN_TASK_COUNT_MAX: u64 = 1_000_000;

impl Service {
    /// Explains a task. If the policy reads past usage, a follower names the leader, which alone knows that usage.
    pub(super) async fn explain(&self, query: WhyQuery, turn: &Turn) -> Result<Reply<Why>, Status> {
        let WhyQuery { task, consistency } = query;
        let mut knowledge = ask::LeaderKnowledge::default();
        if consistency != Consistency::Stale {
            let task = task.clone();
            let learned = self.ask(Consistency::Stale, move |thread| {
                let core = thread.replica.core();
                match core.term().is_none() && core.policy().abilities().reads_services {
                    true => Err(Answer::NotLeader { leader: thread.replica.node().leader() }),
                    false => Ok(ask::LeaderKnowledge {
                        usage: core.usage_history(),
                        preemption: core.preemption_of(&task),
                    }),
                }
            });
            knowledge = match learned.await? {
                Ok(Ok(knowledge)) => knowledge,
                Ok(Err(not_leader)) => return Ok(Err(self.unserved(not_leader).await?)),
                Err(unserved) => return Ok(Err(unserved)),
            };
        }
        self.in_turn(turn, consistency, move |state, policy| {
            ask::why_of_leader(&state, now(), &task, policy, SEED, knowledge)
        })
        .await
    }

    /// Lists the batch queue.
    pub(super) async fn list_queue(
        &self,
        query: QueueQuery,
        turn: &Turn,
    ) -> Result<Reply<Queue>, Status> {
        if query.with_jobs {
            return self
                .in_turn(turn, query.consistency, |state, policy| {
                    Ok(ask::queue(&state, now(), policy, SEED))
                })
                .await;
        }
        let settings = |thread: &mut ReplicaThread| {
            let state = thread.replica.state();
            Ok(Queue {
                settings: state.queue_settings().clone(),
                index: state.index(),
                ..Queue::default()
            })
        };
        self.ask(query.consistency, settings).await
    }

    /// Says what applying job files would change.
    pub(super) async fn plan_files(
        &self,
        query: PlanQuery,
        turn: &Turn,
    ) -> Result<Reply<Plan>, Status> {
        let PlanQuery { user, jobs, group, prunes, places } = query;
        let task_count: u64 = jobs
            .iter()
            .map(|job| u64::from(job.spec.count.max(job.spec.scaled().map_or(0, |it| it.min))))
            .sum();
        if task_count > PLAN_TASK_COUNT_MAX {
            let problem = format!(
                "the files have more than {PLAN_TASK_COUNT_MAX} tasks: apply them in parts"
            );
            return Ok(Ok(Err(invalid("count", &problem))));
        }
        let jobs = jobs.into_iter().map(|job| (job.spec, job.is_alloc_set)).collect();
        let files = ask::Files { user, jobs, group, prunes };
        let answer = move |state, policy: &Policy| {
            Ok(ask::plan(state, files, places.then_some((policy, SEED))))
        };
        self.in_turn(turn, Consistency::Linearizable, answer).await
    }

    /// Explains the autoscaler's decisions, or names the leader, which alone knows them.
    pub(super) async fn explain_scale(&self, query: JobQuery) -> Result<Reply<WhyScale>, Status> {
        let answer =
            self.ask(query.consistency, move |thread| match thread.replica.core().term() {
                Some(_) => Ok(thread.replica.core().why_scale(&query.job)),
                None => Err(Answer::NotLeader { leader: thread.replica.node().leader() }),
            });
        Ok(match answer.await? {
            Ok(Ok(why)) => Ok(why),
            Ok(Err(not_leader)) => Err(self.unserved(not_leader).await?),
            Err(unserved) => Err(unserved),
        })
    }

    /// Works out an answer once it is the question's turn.
    async fn in_turn<T: Send + 'static>(
        &self,
        turn: &Turn,
        consistency: Consistency,
        answer: impl FnOnce(State, &Policy) -> Result<T, Rejected> + Send + 'static,
    ) -> Result<Reply<T>, Status> {
        let Some(of_user) = turn.for_slow_work().await else { return Ok(Err(busy())) };
        let Ok(_place) = self.whys_waiting.try_acquire() else { return Ok(Err(busy())) };
        let turn = Arc::clone(&self.whys).acquire_owned();
        let Ok(turn) = timeout(WAIT_MAX, turn).await else { return Ok(Err(busy())) };
        self.work_out(consistency, (of_user, turn.map_err(|_| stopping())?), answer).await
    }

    /// Counts how many more tasks of a job would fit.
    pub(super) async fn count_fits(&self, query: FitsQuery) -> Result<Reply<Fits>, Status> {
        let FitsQuery { spec, is_alloc_set, consistency } = query;
        let Ok(turn) = Arc::clone(&self.long).try_acquire_owned() else { return Ok(Err(busy())) };
        let kind = if is_alloc_set { JobKind::AllocSet } else { JobKind::Job };
        let answer = move |state: State, policy: &Policy| {
            ask::fits(&state, &spec, kind, policy, SEED, COPY_COUNT_MAX).map_err(Rejected::from)
        };
        self.work_out(consistency, turn, answer).await
    }

    /// Works out an answer on a thread of its own, from a copy of the state and the cell's policy.
    /// The turn lasts until the answer is there, even if the client is gone by then.
    async fn work_out<T: Send + 'static>(
        &self,
        consistency: Consistency,
        turn: impl Send + Sync + 'static,
        answer: impl FnOnce(State, &Policy) -> Result<T, Rejected> + Send + 'static,
    ) -> Result<Reply<T>, Status> {
        let turn = Arc::new(turn);
        let held = Arc::clone(&turn);
        let copy = move |thread: &mut ReplicaThread| {
            let _held = held;
            (thread.replica.state().clone(), thread.replica.core().policy())
        };
        let (state, policy) = match self.ask(consistency, copy).await? {
            Ok(copied) => copied,
            Err(unserved) => return Ok(Err(unserved)),
        };
        let answer = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            answer(state, &policy)
        });
        answer.await.map(Ok).map_err(|error| Status::internal(error.to_string()))
    }
}
