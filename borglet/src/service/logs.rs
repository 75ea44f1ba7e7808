//! Sends what a task wrote, and with `follow` what it writes until it ends.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use callers::Caller;
use cell::borglet::Incarnation;
use proto::limits::MACHINE_TASK_COUNT_MAX;
use proto::node::{LogsQuery, Run, Runs, RunsQuery};
use proto::wire;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::output_files::OutputFiles;
use super::written::{Begin, Written};
use super::{Access, Service, internal};
use crate::folder::Record;
use crate::own_thread::on_own_thread;

/// Interval between two looks at logs that are followed.
const FOLLOW_EVERY: Duration = Duration::from_millis(100);

/// Messages with log text, on their way to a user.
type Pieces = ReceiverStream<Result<wire::LogsPiece, Status>>;

type Sender = mpsc::Sender<Result<wire::LogsPiece, Status>>;

impl Service {
    pub(super) async fn read_logs(
        &self,
        caller: &Caller,
        query: LogsQuery,
    ) -> Result<Pieces, Status> {
        let record = self.logged(&query).await?.ok_or_else(|| {
            Status::not_found(format!(
                "machine {} has no logs of {}: it may have run elsewhere, or its logs have expired",
                self.host.name, query.task
            ))
        })?;
        self.check(caller, &query.user, Access::Read, &record)?;
        let (sender, receiver) = mpsc::channel(4);
        let own = self.clone();
        tokio::spawn(async move {
            if let Err(status) = own.send_logs(&record, &query, &sender).await {
                let _ = sender.send(Err(status)).await;
            }
        });
        Ok(ReceiverStream::new(receiver))
    }

    /// Lists a user's runs of the jobs that had a name.
    pub(super) async fn runs_of(&self, RunsQuery { user, job }: RunsQuery) -> Result<Runs, Status> {
        let host = Arc::clone(&self.host);
        let runs = spawn_blocking(move || {
            let tasks = host.folder.newest_first()?.flatten().map(|(record, _)| record.task);
            let own = tasks.filter(|it| {
                it.user == user && it.name.rsplit_once('/').is_some_and(|(name, _)| name == job)
            });
            let runs = own.map(|it| Run {
                job: it.key.job,
                index: it.key.index,
                incarnation: it.incarnation.0,
            });
            anyhow::Ok(runs.take(MACHINE_TASK_COUNT_MAX).collect())
        });
        Ok(Runs { runs: runs.await.map_err(internal)?.map_err(internal)? })
    }

    /// Finds the placement that a query is about.
    async fn logged(&self, query: &LogsQuery) -> Result<Option<Record>, Status> {
        let LogsQuery { task, incarnation, before, job, .. } = query.clone();
        let host = Arc::clone(&self.host);
        let is_wanted = move |record: &Record| {
            record.task.name == task
                && job.is_none_or(|job| record.task.key.job == job)
                && before.is_none_or(|before| record.task.incarnation < before)
        };
        let found = spawn_blocking(move || match incarnation {
            None => host.folder.newest(is_wanted),
            Some(incarnation) => {
                Ok(host.folder.find(incarnation)?.filter(|(record, _)| is_wanted(record)))
            }
        });
        let found = found.await.map_err(internal)?.map_err(internal)?;
        Ok(found.map(|(record, _)| record))
    }

    async fn send_logs(
        &self,
        record: &Record,
        query: &LogsQuery,
        sender: &Sender,
    ) -> Result<(), Status> {
        let incarnation = record.task.incarnation;
        let threads = crate::script::paths(&record.task).map(|_| threads_of(&record.task.user));
        let threads = threads.as_ref();
        let mut written: Option<Written> = None;
        loop {
            // Ask before reading: if the task has ended, this round reads all that it wrote.
            let is_alive = self.ask(move |machine| machine.is_alive(incarnation)).await?;
            let mut open = match written {
                None => {
                    let (folder, begin) = (self.folder_of(incarnation).await?, begin(query));
                    let (host, record) = (Arc::clone(&self.host), record.clone());
                    reading_output(threads, move || {
                        Written::open(
                            folder,
                            OutputFiles::of(&record, host.hidden.folders()),
                            &begin,
                        )
                    })
                    .await?
                }
                Some(mut written) => {
                    reading_output(threads, move || written.look().map(|()| written)).await?
                }
            };
            loop {
                let (read_on, pieces) = reading_output(threads, move || {
                    let pieces = open.read()?;
                    Ok((open, pieces))
                })
                .await?;
                open = read_on;
                if pieces.is_empty() {
                    break;
                }
                for piece in pieces {
                    if sender.send(Ok(piece.try_into()?)).await.is_err() {
                        return Ok(());
                    }
                }
            }
            if !query.follow || !is_alive {
                return Ok(());
            }
            written = Some(open);
            tokio::select! {
                () = tokio::time::sleep(FOLLOW_EVERY) => {}
                () = sender.closed() => return Ok(()),
            }
        }
    }

    async fn folder_of(&self, incarnation: Incarnation) -> Result<File, Status> {
        let host = Arc::clone(&self.host);
        reading(move || host.folder.open_task(incarnation))
            .await?
            .ok_or_else(|| Status::not_found("the task's logs have been deleted"))
    }
}

/// Reads files in a thread that may wait.
async fn reading<T: Send + 'static>(
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    spawn_blocking(read).await.map_err(internal)?.map_err(internal)
}

/// Returns the permits for reading the output files of a user's scripts. Each user has their own, so that one user's hanging
/// file system does not keep others from their logs.
fn threads_of(user: &str) -> Arc<Semaphore> {
    const THREAD_COUNT_MAX: usize = 16;
    static BY_USER: Mutex<BTreeMap<String, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());
    let mut by_user = BY_USER.lock().unwrap_or_else(PoisonError::into_inner);
    let threads = by_user.entry(user.to_owned());
    Arc::clone(threads.or_insert_with(|| Arc::new(Semaphore::new(THREAD_COUNT_MAX))))
}

/// Does the same as [`reading`] for a task's output. The files of a script are on a shared file system, where a read may hang
/// for ever, so those reads get a limited number of `threads` of their own.
async fn reading_output<T: Send + 'static>(
    threads: Option<&Arc<Semaphore>>,
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    const PATIENCE: Duration = Duration::from_secs(30);
    let Some(threads) = threads else { return reading(read).await };
    let permit = timeout(PATIENCE, Arc::clone(threads).acquire_owned()).await.map_err(|_| {
        Status::deadline_exceeded(
            "earlier reads of this user's output files still hang on the machine",
        )
    })?;
    let permit = permit.map_err(internal)?;
    let read = on_own_thread(move || read().inspect(|_| drop(permit)));
    let read = timeout(PATIENCE, read).await.map_err(|_| {
        Status::deadline_exceeded("the file system with the script's output does not answer")
    })?;
    read.flatten().map_err(internal)
}

/// Returns the output that a query begins with. Ages count on this machine's clock, which also gave
/// the output its times.
fn begin(query: &LogsQuery) -> Begin {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let since = |age_ms| now.saturating_sub(Duration::from_millis(age_ms)).as_micros();
    Begin {
        tail_bytes: query.tail_bytes,
        tail_lines: query.tail_lines,
        since_us: query.since_ms.map(|age_ms| u64::try_from(since(age_ms)).unwrap_or(0)),
    }
}
