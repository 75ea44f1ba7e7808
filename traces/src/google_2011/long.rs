//! Tables that are too long to be held whole.
//!
//! The events are dealt to buckets on disk, in which each family of jobs stays together. A [`Builder`] then makes a piece of
//! the history from each bucket. It runs twice, because the first round has to find what depends on all jobs: the order of
//! the users and the jobs, and the usual lengths of acts.

use std::collections::BTreeMap;

use foldhash::HashMap;
use serde::{Deserialize, Serialize};
use traces_model::error::TraceError;
use traces_model::events::stored::StoredTask;
use traces_model::events::{MachineEvent, TaskEvent};
use traces_model::history::History;
use traces_model::history::pieces::Piece;
use traces_model::keys::{TaskKey, TimeUs};
use traces_model::kinship::Kinship;
use traces_model::usage::{Sums, UsageRow, merge_rows};
use traces_tables::progress::Step;

use super::history::Builder;
use super::usual_work::{Finished, Sort, UsualWork};
use crate::cache::Buckets;
use crate::memory::Held;
use crate::stream::Writer;

/// The number of buckets among which the lengths of finished acts are divided.
const SORT_BUCKET_COUNT: u64 = 64;

/// The events and the usage of a long trace so far.
pub(super) struct Dealer {
    /// The name of the trace in messages.
    source: String,
    writer: Writer,
    kinship: Kinship,
    machines: Vec<Numbered<MachineEvent>>,
    events: Buckets<Numbered<TaskRecord>>,
    event_count: u64,
    /// The bucket that gets new families, and the number of the event with which it began.
    newest: Numbered<u64>,
    /// For a family that waits for another or is waited for, one with a lower id in the same clan. The maps are never iterated.
    joined_families: HashMap<u64, u64>,
    bucket_of_clan: HashMap<u64, u64>,
    user_numbers: HashMap<String, usize>,
    users: Vec<String>,
    /// By window.
    usage: Buckets<UsageRow>,
}

/// Something with the position of its event among all events.
#[derive(Debug, Serialize, Deserialize)]
struct Numbered<T> {
    number: u64,
    value: T,
}

#[derive(Debug, Serialize, Deserialize)]
struct TaskRecord {
    event: StoredTask,
    /// A position in [`Dealer::users`].
    user: Option<usize>,
    lost_us: Option<u64>,
}

/// What the first round finds.
struct Survey {
    users: Vec<String>,
    /// Ascending.
    job_ids: Vec<u64>,
    /// More than the number of parts of any job.
    place_stride: u64,
    usual_work: UsualWork,
}

impl Dealer {
    /// Each pair in `followers` is a job and one that it waits for, which have to be in one bucket.
    pub(super) fn new(
        source: &str,
        writer: Writer,
        kinship: Kinship,
        followers: impl Iterator<Item = [u64; 2]>,
    ) -> Self {
        let mut dealer = Self {
            source: source.to_owned(),
            writer,
            kinship,
            machines: Vec::new(),
            events: Buckets::new(),
            event_count: 0,
            newest: Numbered { number: 0, value: 0 },
            joined_families: HashMap::default(),
            bucket_of_clan: HashMap::default(),
            user_numbers: HashMap::default(),
            users: Vec::new(),
            usage: Buckets::new(),
        };
        for pair in followers {
            let [first, second] = pair.map(|job| dealer.clan(job));
            if first != second {
                dealer.joined_families.insert(first.max(second), first.min(second));
            }
        }
        dealer
    }

    pub(super) fn machine(&mut self, event: MachineEvent) {
        self.event_count += 1;
        self.machines.push(Numbered { number: self.event_count, value: event });
    }

    pub(super) fn task(
        &mut self,
        mut event: TaskEvent,
        lost_us: Option<u64>,
    ) -> Result<(), TraceError> {
        self.event_count += 1;
        // A task has about four events, and the builder of each bucket goes through all events of machines.
        let bucket_length =
            (4 * self.writer.sizes().piece_task_count).max(16 * self.machines.len() as u64);
        if self.event_count - self.newest.number > bucket_length {
            self.newest = Numbered { number: self.event_count, value: self.newest.value + 1 };
        }
        let bucket =
            *self.bucket_of_clan.entry(self.clan(event.task.job)).or_insert(self.newest.value);
        let user = event.user.take().map(|name| {
            *self.user_numbers.entry(name).or_insert_with_key(|name| {
                self.users.push(name.clone());
                self.users.len() - 1
            })
        });
        let value = TaskRecord { event: StoredTask(event), user, lost_us };
        self.events.add(bucket, &Numbered { number: self.event_count, value })
    }

    pub(super) fn usage(&mut self, window: u64, row: UsageRow) -> Result<(), TraceError> {
        self.usage.add(window, &row)
    }

    /// Returns the id that names the families which have to be in one bucket with that of a job.
    fn clan(&self, job: u64) -> u64 {
        let mut family = self.family(job);
        while let Some(&lower) = self.joined_families.get(&family) {
            family = lower;
        }
        family
    }

    /// Returns the id that names a job's family: that of the first parent, or the least of a cycle.
    fn family(&self, job: u64) -> u64 {
        let mut line = Vec::new();
        let mut job = job;
        while let Some(parent) = self.kinship.parent_of(job) {
            line.push(job);
            if let Some(at) = line.iter().position(|&it| it == parent) {
                return line[at..].iter().copied().min().unwrap_or(job);
            }
            job = parent;
        }
        job
    }

    /// Gives a builder the events of a bucket, among those of the machines. `note` sees it after each event of a task.
    fn build(
        &self,
        bucket: u64,
        builder: &mut Builder,
        mut note: impl FnMut(&Builder, u64, TaskKey),
    ) -> Result<(), TraceError> {
        let mut machines = self.machines.iter().peekable();
        self.events.read(
            bucket,
            |Numbered {
                 number,
                 value: TaskRecord { event: StoredTask(mut event), user, lost_us },
             }| {
                while let Some(machine) = machines.next_if(|machine| machine.number < number) {
                    builder.machine(machine.value.clone());
                }
                event.user = user.map(|user| self.users[user].clone());
                builder.task(&event);
                lost_us.into_iter().for_each(|us| builder.lose(event.task, us));
                note(builder, number, event.task);
                builder.check_memory(&self.source, Held::Alive)
            },
        )?;
        machines.for_each(|machine| builder.machine(machine.value.clone()));
        Ok(())
    }

    fn survey(&self) -> Result<Survey, TraceError> {
        let (mut first_event_of_user, mut finished) = (BTreeMap::new(), Buckets::<Finished>::new());
        let (mut job_ids, mut place_stride) = (Vec::new(), 1);
        for bucket in Step::through("surveying the jobs", self.events.numbers().into_iter()) {
            let mut builder = Builder::new(self.kinship.clone());
            let (mut user_count, mut ids) = (0, foldhash::HashSet::default());
            self.build(bucket, &mut builder, |builder, number, task| {
                ids.insert(task.job);
                for name in &builder.users()[user_count..] {
                    let first = first_event_of_user.entry(name.clone()).or_insert(number);
                    *first = number.min(*first);
                }
                user_count = builder.users().len();
            })?;
            job_ids.extend(ids);
            place_stride = place_stride.max(builder.version_count() as u64);
            for act in builder.finished_acts() {
                let bucket = match act.sort {
                    Sort::Named(name) => name as u64 % SORT_BUCKET_COUNT,
                    Sort::InBand(band) => SORT_BUCKET_COUNT + band as u64,
                };
                finished.add(bucket, &act)?;
            }
        }

        let mut usual_work = UsualWork::default();
        for bucket in finished.numbers() {
            let mut medians = usual_work.of_more();
            finished.read(bucket, |act| {
                medians.add(act);
                Ok(())
            })?;
            usual_work = medians.finish();
        }
        job_ids.sort_unstable();
        let mut users = Vec::from_iter(first_event_of_user);
        users.sort_by_key(|&(_, number)| number);
        let users = users.into_iter().map(|(name, _)| name).collect();
        Ok(Survey { users, job_ids, place_stride, usual_work })
    }

    /// Stores the windows of usage. Returns the sums of each task, in parts, in the bucket of the task's events.
    fn store_usage(&mut self) -> Result<Buckets<(TaskKey, Sums)>, TraceError> {
        let (mut by_bucket, mut sums) = (Buckets::new(), HashMap::<TaskKey, Sums>::default());
        let windows = self.usage.numbers();
        for &window in Step::through("storing the usage", windows.iter()) {
            let mut rows = self.usage.all_of(window)?;
            merge_rows(&mut rows);
            self.writer.add_usage(window, &rows)?;
            rows.iter().for_each(|&(task, used)| sums.entry(task).or_default().add_row(used));

            // Most of the tasks have ended by now. The order of the parts does not change their sums.
            if sums.len() > 4 * rows.len() || Some(&window) == windows.last() {
                for (task, sums) in sums.drain() {
                    let bucket = self.bucket_of_clan.get(&self.clan(task.job));
                    by_bucket.add(bucket.copied().unwrap_or(0), &(task, sums))?;
                }
            }
        }
        Ok(by_bucket)
    }

    /// Writes all jobs. Returns the writer, and the history without jobs. `complete` does to each piece what it would do to
    /// a whole history.
    pub(super) fn finish(
        mut self,
        complete: &mut dyn FnMut(Builder) -> History,
    ) -> Result<(Writer, History), TraceError> {
        let Survey { users, job_ids, place_stride, usual_work } = self.survey()?;
        let sums = self.store_usage()?;
        let usual_work = std::sync::Arc::new(usual_work);
        let builder =
            |dealer: &Self| Builder::of_piece(dealer.kinship.clone(), &users, usual_work.clone());

        for bucket in Step::through("storing the jobs", self.events.numbers().into_iter()) {
            let (mut builder, mut decided) = (builder(&self), Vec::new());
            self.build(bucket, &mut builder, |builder, number, _| {
                let new = builder.decisions()[decided.len()..].iter();
                decided.extend(
                    new.map(|decision| (decision.time_us, number)).collect::<Vec<(TimeUs, u64)>>(),
                );
            })?;
            let mut piece = Piece::of(complete(builder));
            decided.sort_unstable();
            piece.decision_ranks = decided.into_iter().map(|(_, number)| number).collect();
            for (fold, life) in piece.folds.iter_mut().zip(&piece.history.lives) {
                fold.place +=
                    job_ids.partition_point(|&id| id < life.key.job) as u64 * place_stride;
            }

            let mut of_tasks: BTreeMap<TaskKey, Sums> = BTreeMap::new();
            sums.read(bucket, |(task, part)| {
                of_tasks.entry(task).or_default().add(part);
                Ok(())
            })?;
            self.writer.count_tasks_with_usage(of_tasks.len());
            piece.means = of_tasks.into_iter().map(|(task, sums)| (task, sums.mean())).collect();
            self.writer.add(piece)?;
        }

        let mut of_machines = builder(&self);
        self.build(u64::MAX, &mut of_machines, |_, _, _| {})?;
        Ok((self.writer, complete(of_machines)))
    }
}
