//! An agent of `fauxmaster.gym` as the scheduler sees it: a judge that sends an observation and waits for the action.
//!
//! Nothing here touches Python, so the episode's thread never waits for the interpreter.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use replay::Watch;
use replay::watch::Demand;
use scheduler::own::{Asked, Judge, Scene, Stopped, View, Wanted};
use traces::events::Happened;
use traces::history::History;

use crate::judge::lock;
use crate::mailbox::Mailbox;
use crate::now;
use crate::task::{GIB, request_of};

/// The number of columns in a table of amounts: CPU, RAM, disk and GPUs.
pub(crate) const RESOURCE_COUNT: usize = 4;

/// What an episode's thread says.
pub(crate) enum Message {
    Question(Question),
    End { report: anyhow::Result<String>, past: Past },
}

/// A task that fits somewhere. `gym.py` describes the arrays.
pub(crate) struct Question {
    pub free: Vec<f32>,
    pub capacity: Vec<f32>,
    pub waiting: Vec<f32>,
    pub mask: Vec<i8>,
    /// The type of each machine, in the first question only.
    pub machine_types: Option<Vec<String>>,
    pub past: Past,
}

/// What has happened in a replay since the last question.
#[derive(Default)]
pub(crate) struct Past {
    pub time_us: u64,
    /// The number of task events of each kind.
    pub events: BTreeMap<&'static str, u64>,
    pub task_hours_waited: f64,
    pub core_hours_waited: f64,
    pub gib_hours_waited: f64,
    pub gpu_hours_waited: f64,
}

/// The size of the observations.
#[derive(Clone, Copy)]
pub(crate) struct Spaces {
    pub machine_count: usize,
    /// The number of tasks that the agent sees behind the one that it places.
    pub ahead: usize,
}

pub(crate) struct Agent {
    spaces: Spaces,
    pub messages: Mailbox<Message>,
    /// A row, or `None` to let the task wait.
    pub actions: Mailbox<Option<u32>>,
    is_closed: AtomicBool,
    has_begun: AtomicBool,
    past: Mutex<Past>,
}

impl Agent {
    pub(crate) fn new(spaces: Spaces) -> Self {
        Self {
            spaces,
            messages: Mailbox::new(),
            actions: Mailbox::new(),
            is_closed: AtomicBool::new(false),
            has_begun: AtomicBool::new(false),
            past: Mutex::default(),
        }
    }

    /// Ends the episode at its next question or pass.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        self.actions.put(None);
    }

    pub(crate) fn end(&self, report: anyhow::Result<String>) {
        self.messages.put(Message::End { report, past: self.take_past() });
    }

    fn take_past(&self) -> Past {
        let mut past = lock(&self.past);
        let next = Past { time_us: past.time_us, ..Past::default() };
        std::mem::replace(&mut past, next)
    }

    fn question(&self, tasks: &[Wanted<'_>], fitting: &[u32], scene: Scene<'_>) -> Question {
        let Spaces { machine_count, ahead } = self.spaces;
        let mut mask = vec![0; machine_count + 1];
        for action in fitting.iter().map(|&row| row as usize).chain([machine_count]) {
            mask[action] = 1;
        }

        let rows = 0..scene.machines.task_count.len();
        let mut free = by_machine(&scene.machines.free, machine_count);
        let mut capacity = by_machine(&scene.machines.capacity, machine_count);
        // A machine on which the task fits is up.
        for row in rows.clone().filter(|&row| mask[row] == 0 && scene.snapshot.is_closed(row)) {
            free[row] = [0.0; RESOURCE_COUNT];
            capacity[row] = [0.0; RESOURCE_COUNT];
        }

        let mut waiting: Vec<f32> =
            tasks.iter().flat_map(request_of).map(|amount| amount as f32).collect();
        waiting.resize((1 + ahead) * RESOURCE_COUNT, 0.0);

        let is_first = !self.has_begun.swap(true, Ordering::Relaxed);
        let machine_types = is_first.then(|| {
            rows.map(|row| View::of(scene.snapshot).machine_type(row).to_owned()).collect()
        });
        Question {
            free: free.into_flattened(),
            capacity: capacity.into_flattened(),
            waiting,
            mask,
            machine_types,
            past: self.take_past(),
        }
    }
}

/// Turns a column for each resource into a row for each machine, and pads the rows with zeros.
fn by_machine(
    [cpu, ram, disk, gpu]: &[Vec<f64>; RESOURCE_COUNT],
    machine_count: usize,
) -> Vec<[f32; RESOURCE_COUNT]> {
    let amounts = cpu.iter().zip(ram).zip(disk).zip(gpu);
    let mut rows: Vec<_> = amounts
        .map(|(((&cpu, &ram), &disk), &gpu)| [cpu as f32, ram as f32, disk as f32, gpu as f32])
        .collect();
    rows.resize(machine_count, [0.0; RESOURCE_COUNT]);
    rows
}

impl Judge for Agent {
    fn asked(&self) -> Asked {
        Asked::Queue(1 + self.spaces.ahead)
    }

    /// Some options place tasks outside the order of the queue. The agent cannot take part in that.
    fn score(&self, _: Wanted<'_>, _: &[u32], _: Scene<'_>) -> Result<Vec<f64>, Stopped> {
        resume_unwind(Box::new(
            "these options need a score for each machine, and an agent only chooses one",
        ))
    }

    fn plan(&self, tasks: &[Wanted<'_>], scene: Scene<'_>) -> Result<Vec<Option<u32>>, Stopped> {
        // The first tasks that fit nowhere change nothing, so they are all answered at once.
        let fitting = scene.fitting.rows(0);
        if fitting.is_empty() {
            let others =
                (1..tasks.len()).take_while(|&position| scene.fitting.rows(position).is_empty());
            return Ok(vec![None; 1 + others.count()]);
        }

        self.messages.put(Message::Question(self.question(tasks, &fitting, scene)));
        let action = self.actions.take();
        if self.is_closed.load(Ordering::Relaxed) {
            // A stopped pass would not end a replay.
            resume_unwind(Box::new(Stopped));
        }
        Ok(vec![action])
    }

    /// The environment passes on only the actions within the mask.
    fn refused(&self, _: Wanted<'_>, _: u32) {}
}

impl Watch for &Agent {
    fn happened(&mut self, event: Happened, _: &History) {
        // Events at time 0 make up the state at the beginning.
        if event.time_us > 0 {
            *lock(&self.past).events.entry(now::name(event.kind)).or_default() += 1;
        }
    }

    fn passes(&mut self, time_us: u64) {
        lock(&self.past).time_us = time_us;
    }

    fn time_passes(&mut self, duration_us: u64, waiting: Demand) {
        let hours = now::seconds(duration_us) / 3600.0;
        let mut past = lock(&self.past);
        past.task_hours_waited += hours * waiting.task_count as f64;
        past.core_hours_waited += hours * waiting.milli_cpu as f64 / 1000.0;
        past.gib_hours_waited += hours * waiting.bytes as f64 / GIB;
        past.gpu_hours_waited += hours * waiting.milli_gpu as f64 / 1000.0;
    }

    fn follows_baseline(&self) -> bool {
        true
    }

    fn baseline_begins(&mut self) {
        let mut past = lock(&self.past);
        past.time_us = 0;
        past.events.clear();
    }

    fn is_over(&mut self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }
}
