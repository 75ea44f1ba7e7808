//! The machine's event loop: owns the agent, takes in events, and carries out the agent's actions.
//!
//! Slow work runs elsewhere and comes back as an [`Event`]: writing a fence, setting a container
//! up, waiting for its end.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use borglet_agent::{Action, Agent, Config, Found, FoundState, Input, TaskEvent};
use borglet_init::Exit;
use cell::borglet::{Details, ExitCause, Incarnation, MachineCapacity, Usage, WantedTask};
use cell::ending::{CellFault, EndFacts};
use proto::link::{FromMachine, MasterMessage};
use proto::node::{MachineUsage, TaskUsage};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, spawn_blocking};

use crate::cgroup::{Group, Hierarchy, Limits, Sample};
use crate::container::{self, Contained, Containers, Spares};
use crate::ending::{Ending, STOPPED_FILE, Witnessed};
use crate::folder::{Folder, Grants, Record};
use crate::full_disk::{LastFull, Space};
use crate::gpus::Gpus;
use crate::grants::{Granter, is_port_free};
use crate::health;
use crate::kept;
use crate::limits;
use crate::metrics::Metrics;
use crate::names::Names;
use crate::oom::{self, Candidate, Expected};
use crate::packages::Packages;
use crate::secrets::Secrets;
use crate::task_lifecycle::{self, Start, end, terminate};

/// Shortest time between two reports that no master asked for.
const REPORT_PAUSE: Duration = Duration::from_millis(50);

/// An input of the event loop.
pub(crate) enum Event {
    /// A message from a master.
    Master(MasterMessage),
    /// A new link to a master, which gets the machine's reports and refusals from now on.
    Listen(mpsc::Sender<FromMachine>),
    /// An input to pass on to the agent.
    Agent(Input),
    /// The container of a starting task was made; its program does not run yet.
    Made(Arc<Contained>),
    /// The program of a task runs.
    Started(Incarnation),
    /// The program of a task has ended. `None`: nobody saw how.
    Ended(Incarnation, Option<Exit>),
    /// This borglet has to kill a task, for the given cause.
    Condemned(Incarnation, ExitCause),
    /// This borglet has to kill a task because the whole machine is short of a resource.
    Displaced(Incarnation, ExitCause),
    /// Nothing is left of an ended task.
    Gone(Incarnation, Ending),
    /// The room on the borglet's disk was measured.
    Space(Space),
    /// The last health check of a task failed in the given way, or passed.
    Checked(Incarnation, Option<String>),
    /// The usage of all running tasks, sampled at the given time.
    Sampled(Instant, Vec<(Incarnation, Sample)>),
    /// All tasks together need more RAM than the machine offers.
    OutOfMemory,
    /// A closure that reads the machine's current state and sends its answer itself.
    Ask(Box<dyn FnOnce(&Machine) + Send>),
}

impl std::fmt::Debug for Event {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Event")
    }
}

/// A write to the folder, queued for the writer thread.
type Write = Box<dyn FnOnce(&Folder) + Send>;

/// The sending end of the event queue.
pub(crate) type Events = mpsc::UnboundedSender<Event>;

/// Everything that stays the same while the borglet runs: settings, the folder, control groups,
/// container runtimes.
#[derive(Debug)]
pub(crate) struct Host {
    pub folder: Folder,
    pub hierarchy: Hierarchy,
    pub containers: Arc<dyn Containers>,
    /// Runs containers from images, if the machine has a container runtime.
    pub cri: Arc<dyn Containers>,
    pub packages: Packages,
    pub secrets: Secrets,
    pub gpus: Gpus,
    /// Tells whether the cell requires authentication, and so keeps specs from other users.
    pub trust: Arc<callers::Trust>,
    /// Hosts files of tasks; `None`: the borglet follows no services.
    pub names: Option<Arc<Names>>,
    /// Addresses of the master's replicas.
    pub masters: Vec<String>,
    pub name: String,
    pub capacity: MachineCapacity,
    pub sample_every: Duration,
    /// The path of `borglet-init`.
    pub init: PathBuf,
    pub spares: Spares,
    /// Limits how many containers are set up at the same time.
    pub setups: crate::setups::Setups,
    pub hidden: crate::hidden::Hidden,
    /// Time after which a start counts as failed.
    pub start_timeout: Duration,
    pub retention: std::sync::Mutex<crate::retention::Retention>,
    pub metrics: Metrics,
    pub last_full: LastFull,
}

/// The state of the event loop.
#[derive(Debug)]
pub(crate) struct Machine {
    host: Arc<Host>,
    agent: Agent,
    granter: Granter,
    live: BTreeMap<Incarnation, Live>,
    writes: std::sync::mpsc::Sender<Write>,
    listeners: Vec<mpsc::Sender<FromMachine>>,
    events: Events,
    began: Instant,
    /// Whether something changed since the last report.
    has_news: bool,
    told_at: Option<Instant>,
    /// RAM of all tasks together that the kernel protects, in bytes; `None`: not known yet.
    ram_low: Option<u64>,
}

/// A task from the order to start it until nothing of it is left.
#[derive(Debug)]
struct Live {
    record: Arc<Record>,
    group: Group,
    /// Closed when nothing of the task is left.
    present: watch::Sender<()>,
    /// Set once the container is made.
    contained: Option<Arc<Contained>>,
    /// Set when the task is told to end. A start in progress then stops before it runs the program.
    is_over: Arc<AtomicBool>,
    /// The tokio task that starts the container and watches it.
    task: AbortHandle,
    seen: Witnessed,
    is_running: bool,
    /// Whether the record changed after the start began, and has yet to be written.
    is_adjusted: bool,
    /// Whether the limits changed after the start began, and have yet to be applied.
    has_new_limits: bool,
    is_healthy: bool,
    since: Instant,
    sampled: Option<(Instant, Sample)>,
    usage: Usage,
    expected: Expected,
}

impl Machine {
    /// Recovers the machine from the records on disk. Tasks that run are left alone.
    pub(crate) async fn recover(
        host: Host,
        granter: Granter,
        events: Events,
    ) -> anyhow::Result<Self> {
        let host = Arc::new(host);
        let began = Instant::now();
        let fence = host.folder.journal.fence();
        let config = Config { machine: host.name.clone(), capacity: host.capacity };
        let (writes, to_write) = std::sync::mpsc::channel::<Write>();
        let written = Arc::clone(&host);
        std::thread::Builder::new()
            .name("writes".to_owned())
            .spawn(move || to_write.iter().for_each(|write| write(&written.folder)))?;
        let mut machine = Self {
            agent: Agent::new(config.clone(), 0),
            host: Arc::clone(&host),
            granter,
            live: BTreeMap::new(),
            writes,
            listeners: Vec::new(),
            events,
            began,
            has_news: false,
            told_at: None,
            ram_low: None,
        };
        let mut found = Vec::new();
        let mut ends = BTreeMap::new();
        for record in host.folder.records()? {
            found.push(machine.find(record, &mut ends).await?);
        }
        // A control group without a record holds a task whose removal was cut off, or a spare
        // container.
        let known: BTreeSet<&String> = machine.live.values().map(|it| &it.record.group).collect();
        for name in host.hierarchy.names()? {
            if !known.contains(&name) {
                let group = host.hierarchy.group(&name);
                group.end()?;
                container::remove_groups(&group)?;
            }
        }
        host.secrets.remove_others(machine.live.keys())?;
        for live in machine.live.values() {
            // The previous borglet may have died between a program's start and its CPU limit.
            // Errors are only logged: if the task has ended meanwhile, it needs no limit.
            if let Err(error) = live.group.adjust(&machine.limits(&live.record)) {
                tracing::warn!(task = live.record.task.name, %error, "cannot set the limits of a task");
            }
        }
        machine.protect_ram();
        let running = machine.live.len();
        tracing::info!(running, known = found.len(), term = fence.term, "recovered tasks");
        machine.agent = Agent::recover(config, 0, fence, found);
        for (incarnation, facts) in ends {
            machine.step(Input::Task(incarnation, TaskEvent::Ending(facts)));
        }
        machine.measured_space(Space::of(&host.folder.tasks()));
        let running: Vec<Incarnation> = machine.live.keys().copied().collect();
        running.into_iter().for_each(|incarnation| machine.unchecked(incarnation));
        Ok(machine)
    }

    /// Finds out what became of a recorded task, and watches it if it still runs. The facts about an ended task
    /// are added to `ends`.
    async fn find(
        &mut self,
        record: Arc<Record>,
        ends: &mut BTreeMap<Incarnation, EndFacts>,
    ) -> anyhow::Result<Found> {
        let host = Arc::clone(&self.host);
        let incarnation = record.task.incarnation;
        let task = Arc::new(record.task.clone());
        if let Some(cause) = host.folder.end(incarnation)? {
            ends.insert(incarnation, host.folder.end_facts(incarnation));
            return Ok(Found { task, state: FoundState::Exited(cause) });
        }
        let group = host.hierarchy.group(&record.group);
        let contained = host.contained(&record, &group, Vec::new());
        match host.containers_of(&contained).find(Arc::clone(&contained)).await? {
            container::Found::Running { age_ms } => {
                self.granter.found(incarnation, record.given.clone());
                let watched = tokio::spawn(task_lifecycle::watch(
                    Arc::clone(&host),
                    Arc::clone(&contained),
                    self.events.clone(),
                ));
                let mut live = Live::new(record, group, watched.abort_handle());
                live.contained = Some(contained);
                live.is_running = true;
                live.since =
                    self.began.checked_sub(Duration::from_millis(age_ms)).unwrap_or(self.began);
                self.live.insert(incarnation, live);
                Ok(Found { task, state: FoundState::Running { age_ms } })
            }
            container::Found::Exited(exit) => {
                let ending =
                    Ending::of_run(&contained, exit, Witnessed::default(), host.capacity.ram_bytes);
                let Ending { cause, facts, .. } = end(&host, &contained, ending).await;
                ends.insert(incarnation, facts);
                Ok(Found { task, state: FoundState::Exited(cause) })
            }
        }
    }

    /// Returns the shared settings and services.
    pub(crate) fn host(&self) -> Arc<Host> {
        Arc::clone(&self.host)
    }

    /// Runs the event loop until every sender of [`Events`] is gone.
    pub(crate) async fn run(mut self, mut events: mpsc::UnboundedReceiver<Event>) {
        let mut samples = tokio::time::interval(self.host.sample_every);
        samples.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut batch = Vec::new();
        self.step(Input::Tick);
        loop {
            let due = self.due();
            tokio::select! {
                count = events.recv_many(&mut batch, 256) => {
                    if count == 0 {
                        return;
                    }
                    for event in batch.drain(..) {
                        self.take(event);
                    }
                }
                () = tokio::time::sleep_until(due.into()) => self.step(Input::Tick),
                _ = samples.tick() => self.sample(),
            }
            self.tell_news();
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns when the loop has to wake up although no event comes.
    fn due(&self) -> Instant {
        let agent = self.agent.next_deadline_ms().map(|ms| self.began + Duration::from_millis(ms));
        let news = self.has_news.then(|| self.told_at.map_or(self.began, |at| at + REPORT_PAUSE));
        let later = Instant::now() + Duration::from_secs(3_600);
        [agent, news].into_iter().flatten().min().unwrap_or(later)
    }

    /// Reports changes to masters at once instead of at the next poll, at most every
    /// [`REPORT_PAUSE`].
    fn tell_news(&mut self) {
        let may = self.told_at.is_none_or(|at| at.elapsed() >= REPORT_PAUSE);
        if self.has_news && may {
            self.has_news = false;
            self.told_at = Some(Instant::now());
            self.say(&FromMachine::Report(self.agent.report()));
        }
    }

    fn say(&mut self, what: &FromMachine) {
        // A master whose queue is full gets the full state at its next poll.
        self.listeners.retain(|listener| {
            !matches!(listener.try_send(what.clone()), Err(mpsc::error::TrySendError::Closed(_)))
        });
    }

    fn take(&mut self, event: Event) {
        if matches!(event, Event::Master(_)) {
            self.host.metrics.heard_master();
        }
        match event {
            Event::Master(MasterMessage::Wanted(wanted)) => self.step(Input::Wanted(wanted)),
            Event::Master(MasterMessage::Poll(poll)) => self.step(Input::Poll(poll)),
            Event::Listen(listener) => self.listeners.push(listener),
            Event::Agent(input) => self.step(input),
            Event::Made(contained) => self.made(contained),
            Event::Started(incarnation) => self.started(incarnation),
            Event::Ended(incarnation, exit) => self.ended(incarnation, exit),
            Event::Condemned(incarnation, cause) => self.condemn(incarnation, cause),
            Event::Displaced(incarnation, cause) => self.displace(incarnation, cause),
            Event::Gone(incarnation, ending) => self.gone(incarnation, ending),
            Event::Space(space) => self.measured_space(space),
            Event::Checked(incarnation, failed_check) => self.checked(incarnation, failed_check),
            Event::Sampled(at, samples) => self.sampled(at, samples),
            Event::OutOfMemory => self.give_up_one(),
            Event::Ask(question) => question(self),
        }
    }

    fn step(&mut self, input: Input) {
        if let Input::Task(incarnation, event) = &input {
            self.has_news |= !matches!(event, TaskEvent::Sampled(_) | TaskEvent::Metric(_));
            match event {
                TaskEvent::Health { healthy } => {
                    if let Some(live) = self.live.get_mut(incarnation) {
                        live.is_healthy = *healthy;
                    }
                }
                TaskEvent::Exited(cause) => {
                    tracing::info!(incarnation = incarnation.0, ?cause, "task ended");
                    self.host.metrics.exited(cause);
                    self.live.remove(incarnation);
                    if *cause == ExitCause::OutOfMemory {
                        self.lend_ram(0);
                    }
                    self.granter.take_back(*incarnation);
                    self.share_cpus();
                    self.protect_ram();
                }
                TaskEvent::Started
                | TaskEvent::Ending(_)
                | TaskEvent::Sampled(_)
                | TaskEvent::Metric(_)
                | TaskEvent::Details(_) => {}
            }
        }
        for action in self.agent.step(self.now_ms(), input) {
            match action {
                Action::Persist(fence) => {
                    let host = Arc::clone(&self.host);
                    let events = self.events.clone();
                    spawn_blocking(move || {
                        let input = match host.folder.journal.keep_fence(fence) {
                            Ok(()) => Input::Persisted(fence),
                            Err(error) => {
                                tracing::error!(%error, "cannot write the fence to disk; refusing the master's message");
                                Input::PersistFailed(fence)
                            }
                        };
                        let _ = events.send(Event::Agent(input));
                    });
                }
                Action::Start(task) => self.start(&task),
                Action::Adjust(task) => self.adjust(&task),
                Action::Terminate(incarnation) => self.terminate(incarnation),
                Action::Kill(incarnation) => self.kill(incarnation),
                Action::Forget(incarnation) => self.forget(incarnation),
                Action::Reply(report) => {
                    self.told_at = Some(Instant::now());
                    self.has_news = false;
                    self.say(&FromMachine::Report(report));
                }
                Action::Refuse(refusal) => self.say(&FromMachine::Refusal(refusal)),
            }
        }
    }

    fn start(&mut self, task: &WantedTask) {
        let incarnation = task.incarnation;
        let given = self.granter.give(task, is_port_free);
        let (given, refusal) = match given {
            Ok(given) => (given, limits::check(task, &self.host.hierarchy).err()),
            Err(why) => (Grants::default(), Some(why)),
        };
        let spare = if refusal.is_none() && !container::has_own_files(task) {
            self.host.spares.take()
        } else {
            None
        };
        let name =
            spare.as_ref().map_or_else(|| incarnation.0.to_string(), |it| it.name().to_owned());
        let group = self.host.hierarchy.group(&name);
        let record = Arc::new(Record { task: task.clone(), given, group: name });
        let is_over = Arc::new(AtomicBool::new(false));
        // Tasks of an ended job with the same name may still be there.
        let before = self.live.values().filter(|live| kept::have_same(&live.record.task, task));
        let before = before.map(|live| live.present.subscribe()).collect();
        let start = Start {
            host: Arc::clone(&self.host),
            record: Arc::clone(&record),
            limits: self.limits(&record),
            group: group.clone(),
            refusal,
            before,
            spare,
            is_over: Arc::clone(&is_over),
            events: self.events.clone(),
        };
        let task = tokio::spawn(start.run());
        let mut live = Live::new(record, group, task.abort_handle());
        live.is_over = is_over;
        live.seen.has_started_it = true;
        self.live.insert(incarnation, live);
        self.share_cpus();
        self.protect_ram();
    }

    fn limits(&self, record: &Record) -> Limits {
        limits::of(record, self.granter.shared_cpus())
    }

    /// Updates the CPUs of all tasks after some were given to, or taken back from, a single task.
    fn share_cpus(&mut self) {
        if self.granter.shared_cpus().is_none() {
            return;
        }
        for live in self.live.values_mut() {
            live.has_new_limits = true;
        }
        for live in self.live.values().filter(|live| live.is_running) {
            self.limit(live);
        }
    }

    /// Protects as much RAM of all tasks together as their jobs ask for (`ram_low`).
    fn protect_ram(&mut self) {
        let bytes = self.live.values().filter_map(|live| limits::ram_low(&live.record.task));
        let bytes = bytes.fold(0, u64::saturating_add);
        if self.ram_low.replace(bytes) == Some(bytes) {
            return;
        }
        let host = Arc::clone(&self.host);
        self.write(move |_| {
            if let Err(error) = host.hierarchy.protect_ram(bytes) {
                tracing::warn!(%error, "cannot protect the RAM of tasks");
            }
        });
    }

    fn limit(&self, live: &Live) {
        let (group, limits) = (live.group.clone(), self.limits(&live.record));
        let name = live.record.task.name.clone();
        spawn_blocking(move || {
            if let Err(error) = group.adjust(&limits) {
                tracing::warn!(task = name, %error, "cannot change the limits of a task");
            }
        });
    }

    fn adjust(&mut self, task: &WantedTask) {
        let Some(live) = self.live.get_mut(&task.incarnation) else { return };
        // A task keeps the container that it was started with, checks included, while its job has a newer one.
        let task = WantedTask { container: live.record.task.container.clone(), ..task.clone() };
        live.record = Arc::new(Record { task: task.clone(), ..(*live.record).clone() });
        (live.is_adjusted, live.has_new_limits) = (true, true);
        // A start in progress may still write the old record and set the old limits, so wait until
        // the program runs: `started` settles the rest.
        if live.is_running {
            self.settle(task.incarnation);
        }
        self.protect_ram();
    }

    /// Applies a task's changed limits and writes its changed record.
    fn settle(&mut self, incarnation: Incarnation) {
        let Some(live) = self.live.get_mut(&incarnation) else { return };
        let is_adjusted = std::mem::take(&mut live.is_adjusted);
        let has_new_limits = std::mem::take(&mut live.has_new_limits);
        if let Some(live) = self.live.get(&incarnation).filter(|_| has_new_limits) {
            self.limit(live);
        }
        if let Some(live) = self.live.get(&incarnation).filter(|_| is_adjusted) {
            let record = Arc::clone(&live.record);
            self.write(move |folder| {
                if let Err(error) = folder.keep(&record) {
                    tracing::error!(task = record.task.name, %error, "cannot write a changed task to disk");
                }
            });
        }
    }

    /// Queues a write. Writes are done in order, so the last record written for a task holds.
    fn write(&self, what: impl FnOnce(&Folder) + Send + 'static) {
        // The writer thread lives as long as this sender.
        let _ = self.writes.send(Box::new(what));
    }

    fn terminate(&mut self, incarnation: Incarnation) {
        let Some(live) = self.live.get(&incarnation) else { return };
        live.is_over.store(true, Ordering::Release);
        if live.record.task.stop_after_disconnect_ms.is_some() {
            let _ = std::fs::write(self.host.folder.task(incarnation).join(STOPPED_FILE), "");
        }
        if let Some(contained) = live.contained.clone() {
            let host = Arc::clone(&self.host);
            tokio::spawn(async move { terminate(&host, contained).await });
        }
    }

    fn kill(&mut self, incarnation: Incarnation) {
        let Some(live) = self.live.get(&incarnation) else { return };
        live.is_over.store(true, Ordering::Release);
        let (group, name) = (live.group.clone(), live.record.task.name.clone());
        spawn_blocking(move || {
            if let Err(error) = group.kill() {
                tracing::error!(task = name, %error, "cannot kill a task");
            }
        });
    }

    fn condemn(&mut self, incarnation: Incarnation, cause: ExitCause) {
        if let Some(live) = self.live.get_mut(&incarnation) {
            live.seen.verdict.get_or_insert(cause);
            self.kill(incarnation);
        }
    }

    fn displace(&mut self, incarnation: Incarnation, cause: ExitCause) {
        if let Some(live) = self.live.get_mut(&incarnation) {
            live.seen.was_displaced |= live.seen.verdict.is_none();
        }
        self.condemn(incarnation, cause);
    }

    fn gone(&mut self, incarnation: Incarnation, ending: Ending) {
        // The master should close the machine before it places the task again.
        if ending.facts.fault == Some(CellFault::DiskFull) {
            self.measured_space(Space::of(&self.host.folder.tasks()));
        }
        self.step(Input::Task(incarnation, TaskEvent::Ending(ending.facts)));
        self.step(Input::Task(incarnation, TaskEvent::Exited(ending.cause)));
    }

    fn measured_space(&mut self, space: Space) {
        if space == Space::Scarce || !self.agent.set_disk_full(space == Space::Full) {
            return;
        }
        self.has_news = true;
        match space {
            Space::Full => {
                tracing::warn!("the disk of the data folder is full: asking for no more tasks")
            }
            Space::Scarce | Space::Enough => {
                tracing::info!("the disk of the data folder has room again")
            }
        }
    }

    fn forget(&mut self, incarnation: Incarnation) {
        self.write(move |folder| {
            if let Err(error) = folder.forget(incarnation) {
                tracing::error!(incarnation = incarnation.0, %error, "cannot delete the record of a task");
            }
        });
    }

    /// Removes what is left of a task whose program has ended, then tells the agent.
    fn ended(&mut self, incarnation: Incarnation, exit: Option<Exit>) {
        let Some(live) = self.live.get_mut(&incarnation) else { return };
        live.is_running = false;
        let Some(contained) = live.contained.take() else { return };
        let seen = Witnessed {
            ran_ms: live.since.elapsed().as_millis().try_into().ok(),
            ..live.seen.clone()
        };
        let (host, events) = (Arc::clone(&self.host), self.events.clone());
        tokio::spawn(async move {
            let ending = Ending::of_run(&contained, exit, seen, host.capacity.ram_bytes);
            let _ = events.send(Event::Gone(incarnation, end(&host, &contained, ending).await));
        });
    }

    fn sample(&self) {
        let groups: Vec<(Incarnation, Group)> = self
            .live
            .iter()
            .filter(|(_, live)| live.is_running)
            .map(|(&incarnation, live)| (incarnation, live.group.clone()))
            .collect();
        let events = self.events.clone();
        let host = Arc::clone(&self.host);
        spawn_blocking(move || {
            let _ = events.send(Event::Space(host.measure_space()));
            let samples = groups.into_iter().filter_map(|(incarnation, group)| {
                // A task that has just ended has no control group any more.
                group.sample().ok().map(|sample| (incarnation, sample))
            });
            let _ = events.send(Event::Sampled(Instant::now(), samples.collect()));
        });
    }

    fn sampled(&mut self, at: Instant, samples: Vec<(Incarnation, Sample)>) {
        for (incarnation, sample) in samples {
            let Some(live) = self.live.get_mut(&incarnation).filter(|live| live.is_running) else {
                continue;
            };
            let before = live.sampled.replace((at, sample));
            before.inspect(|(_, before)| self.host.metrics.sampled(before, &sample));
            let (since, used_us) = match before {
                Some((since, before)) => (since, sample.cpu_us.saturating_sub(before.cpu_us)),
                None => (live.since, sample.cpu_us),
            };
            let elapsed = at.saturating_duration_since(since);
            let elapsed_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX).max(1);
            live.usage = Usage {
                cpu_milli: used_us.saturating_mul(1000) / elapsed_us,
                ram_bytes: sample.ram_bytes,
            };
            live.expected.sample(sample.ram_bytes, elapsed_us / 1000);
            live.seen.sampled_ram_max = live.seen.sampled_ram_max.max(Some(sample.ram_bytes));
            // In cgroup version 1 the kernel kills single processes for lack of memory: kill the
            // rest of the task too.
            let lost = before.map_or(0, |(_, before)| before.oom_kill_count);
            let is_half_dead = sample.oom_kill_count > lost;
            let usage = live.usage;
            if is_half_dead {
                self.condemn(incarnation, ExitCause::OutOfMemory);
            }
            self.step(Input::Task(incarnation, TaskEvent::Sampled(usage)));
        }
    }

    /// Kills a task for lack of memory, unless one is already ending for a reason of ours.
    fn give_up_one(&mut self) {
        // The report may be older than the end of the last task that had to go.
        if self.live.values().any(|live| live.seen.verdict.is_some()) || !oom::is_full(&self.host) {
            return;
        }
        let running = self.live.iter().filter(|(_, live)| live.is_running);
        let candidates: Vec<Candidate> = running
            .map(|(&incarnation, live)| Candidate {
                incarnation,
                priority: limits::memory_priority(&live.record.task),
                // The last sample may be older than the growth that led to this.
                used: live.group.ram_used().unwrap_or(live.usage.ram_bytes),
                reserved: live.expected.bytes(),
            })
            .collect();
        let victim = oom::victim(&candidates);
        if let Some(victim) = candidates.iter().find(|it| Some(it.incarnation) == victim) {
            let name = self.live.get(&victim.incarnation).map(|live| live.record.task.name.clone());
            tracing::warn!(task = name, "machine is out of memory: killing a task");
            self.lend_ram(victim.used);
            self.displace(victim.incarnation, ExitCause::OutOfMemory);
        }
    }

    /// Lets all tasks together use more RAM than the machine offers, as long as a killed task has not
    /// given back its own.
    fn lend_ram(&self, bytes: u64) {
        if let Err(error) = self.host.hierarchy.lend_ram(self.host.capacity.ram_bytes, bytes) {
            tracing::warn!(%error, "cannot change the memory limit of all tasks");
        }
    }

    /// Returns the usage of the machine and of a user's tasks; `None`: of all tasks.
    pub(crate) fn usage(&self, user: Option<&str>) -> MachineUsage {
        let mut tasks: Vec<TaskUsage> = self
            .live
            .iter()
            .filter(|(_, live)| user.is_none_or(|user| live.record.task.user == user))
            .map(|(&incarnation, live)| {
                let sample = live.sampled.map(|(_, sample)| sample).unwrap_or_default();
                let task = &live.record.task;
                TaskUsage {
                    name: task.name.clone(),
                    incarnation: incarnation.0,
                    pid: 0,
                    age_ms: u64::try_from(live.since.elapsed().as_millis()).unwrap_or(u64::MAX),
                    cpu_milli: live.usage.cpu_milli,
                    ram_bytes: live.usage.ram_bytes,
                    cpu_limit_milli: task.limit.cpu.0,
                    ram_limit_bytes: task.limit.ram.0,
                    process_count: sample.process_count,
                    throttled_ms: sample.throttled_us / 1000,
                    major_fault_count: sample.major_fault_count,
                    oom_kill_count: sample.oom_kill_count,
                    cpu_pressure_permille: sample.pressure.cpu_permille,
                    memory_pressure_permille: sample.pressure.memory_permille,
                    io_pressure_permille: sample.pressure.io_permille,
                    is_healthy: live.is_healthy,
                }
            })
            .collect();
        tasks.sort_by(|a, b| (&a.name, a.incarnation).cmp(&(&b.name, b.incarnation)));
        MachineUsage {
            machine: self.host.name.clone(),
            cpu_capacity_milli: self.host.capacity.cpu_milli,
            ram_capacity_bytes: self.host.capacity.ram_bytes,
            tasks,
        }
    }

    /// Returns the container of the running task with this name.
    pub(crate) fn running(&self, name: &str) -> Option<Arc<Contained>> {
        let mut named = self.live.values().filter(|live| live.record.task.name == name);
        named.rfind(|live| live.is_running).and_then(|live| live.contained.clone())
    }

    /// Returns whether an incarnation has not ended yet.
    pub(crate) fn is_alive(&self, incarnation: Incarnation) -> bool {
        self.live.contains_key(&incarnation)
    }

    /// Notes that a task's container was made.
    fn made(&mut self, contained: Arc<Contained>) {
        let incarnation = contained.record.task.incarnation;
        if let Some(live) = self.live.get_mut(&incarnation) {
            live.contained = Some(contained);
        }
    }

    /// Notes that a task's program runs, and applies what changed while it was starting.
    fn started(&mut self, incarnation: Incarnation) {
        if let Some(live) = self.live.get_mut(&incarnation) {
            live.is_running = true;
            self.host.metrics.started(live.since.elapsed());
            live.since = Instant::now();
            if live.is_over.load(Ordering::Acquire)
                && let Some(contained) = live.contained.clone()
            {
                let host = Arc::clone(&self.host);
                tokio::spawn(async move { terminate(&host, contained).await });
            }
        }
        self.settle(incarnation);
        self.unchecked(incarnation);
        self.step(Input::Task(incarnation, TaskEvent::Started));
    }

    /// Tells of a running task that this borglet has not checked yet. No report may show it as ready too early.
    fn unchecked(&mut self, incarnation: Incarnation) {
        if self.live.get(&incarnation).is_some_and(|it| health::begins_unhealthy(&it.record.task)) {
            self.step(Input::Task(incarnation, TaskEvent::Health { healthy: false }));
        }
        self.checked(incarnation, None);
    }

    /// Tells the ports of a running task, and how its last health check failed.
    fn checked(&mut self, incarnation: Incarnation, failed_check: Option<String>) {
        // A task that is being killed keeps the reason for that.
        let live = self.live.get(&incarnation).filter(|live| live.seen.verdict.is_none());
        let Some(live) = live else { return };
        let details = Details { ports: live.record.given.ports.clone(), failed_check };
        if details != Details::default() || live.record.task.container.is_some() {
            self.step(Input::Task(incarnation, TaskEvent::Details(details)));
        }
    }
}

impl Live {
    fn new(record: Arc<Record>, group: Group, task: AbortHandle) -> Self {
        let expected = Expected::new(record.task.limit.ram.0);
        Self {
            record,
            group,
            present: watch::Sender::default(),
            contained: None,
            is_over: Arc::default(),
            task,
            seen: Witnessed::default(),
            is_running: false,
            is_adjusted: false,
            has_new_limits: false,
            is_healthy: true,
            since: Instant::now(),
            sampled: None,
            usage: Usage::default(),
            expected,
        }
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        self.task.abort();
    }
}
