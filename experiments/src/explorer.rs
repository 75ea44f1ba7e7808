//! The explorer: a page that shows two policies side by side at each sample. `templates/explore.js` reads the data.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cell::{JobId, MachineId, TaskId};
use minijinja::value::Serde;
use replay::metrics::Packing;
use replay::{SampledCell, Watch};
use scheduler::{Policy, Snapshot, why};
use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use traces::history::History;

use crate::report::template;

/// The maximum number of rows in a sample's table, which keeps the page small.
const ROW_COUNT_MAX: usize = 100;

/// A cell during a replay, or after a packing.
#[derive(Clone, Copy)]
pub(crate) struct Moment<'a> {
    pub time_us: u64,
    pub snapshot: &'a Snapshot<'a>,
    pub packing: Option<Packing>,
    /// As in [`SampledCell`].
    pub waiting: &'a [(TaskId, u64)],
    pub stranded: &'a [[i64; 3]],
}

impl<'a> From<&'a SampledCell<'a>> for Moment<'a> {
    fn from(SampledCell { point, snapshot, waiting, stranded, .. }: &'a SampledCell<'a>) -> Self {
        Self { time_us: point.time_us, snapshot, packing: point.packing, waiting, stranded }
    }
}

/// A task on a machine: the text of its job, its index, its priority, and its limits in milli-cores, MiB and milli-GPUs.
type Resident = [u64; 6];

#[derive(Debug, Serialize)]
struct Machine {
    name: String,
    /// Milli-cores, bytes and milli-GPUs.
    capacity: [f64; 3],
    /// Each sample with a change, and the allocated and the stranded thousandths from then on; `None` while it is down.
    states: Vec<(usize, Option<[i64; 6]>)>,
    /// Tasks with their first and last sample here.
    tasks: Vec<(Resident, usize, usize)>,
    /// Positions in `tasks` of those at the last sample.
    #[serde(skip)]
    present: BTreeMap<Resident, usize>,
}

/// Numbers for texts, which repeat from sample to sample.
#[derive(Debug, Default)]
struct Texts(BTreeMap<String, u64>);

impl Texts {
    fn number(&mut self, text: &str) -> u64 {
        let next = self.0.len() as u64;
        self.0.get(text).copied().unwrap_or_else(|| *self.0.entry(text.to_owned()).or_insert(next))
    }
}

/// Collects the data of one run.
pub(crate) struct Recorder {
    pub policy: Policy,
    texts: Texts,
    machines: Vec<Machine>,
    samples: Vec<Value>,
    /// Preemptions since the last sample, by the jobs of victim and preemptor and by machine.
    preemptions: BTreeMap<(u64, Option<u64>, usize), usize>,
}

impl Watch for Recorder {
    fn preempted(&mut self, task: TaskId, by: TaskId, on: MachineId, history: &History) {
        let [victim, preemptor] =
            [task, by].map(|it| self.texts.number(&history.cell.job(it.job).name));
        *self
            .preemptions
            .entry((victim, (task != by).then_some(preemptor), on.index()))
            .or_default() += 1;
    }

    fn wants_cell(&self) -> bool {
        true
    }

    fn cell_sampled(&mut self, cell: &SampledCell<'_>) {
        self.add(cell.into());
    }
}

impl Recorder {
    pub(crate) fn new(policy: Policy) -> Self {
        Self {
            policy,
            texts: Texts::default(),
            machines: Vec::new(),
            samples: Vec::new(),
            preemptions: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, cell: Moment<'_>) {
        (0..cell.snapshot.machine_count()).for_each(|row| self.add_machine(cell, row));
        let mut preemptions = Vec::from_iter(std::mem::take(&mut self.preemptions));
        let preempted: usize = preemptions.iter().map(|it| it.1).sum();
        preemptions.sort_by_key(|it| Reverse(it.1));
        preemptions.truncate(ROW_COUNT_MAX);
        let queue = self.queue(cell);
        self.samples.push(json!({
            "time": cell.time_us as f64 / 1e6,
            "packing": cell.packing,
            "waiting": cell.waiting.len(),
            "queue": queue,
            "preempted": preempted,
            "preemptions": preemptions,
        }));
    }

    /// Returns all samples as JSON, under the name of a policy.
    pub(crate) fn data(&self, name: &str) -> String {
        let mut texts: Vec<&String> = self.texts.0.keys().collect();
        texts.sort_by_key(|&text| self.texts.0[text]);
        json!({ "policy": name, "texts": texts, "machines": self.machines, "samples": self.samples }).to_string()
    }

    #[expect(clippy::cast_possible_truncation, reason = "thousandths")]
    fn add_machine(&mut self, Moment { snapshot, stranded, .. }: Moment<'_>, row: usize) {
        const RESOURCES: [usize; 3] = [0, 1, 3];
        let (cell, sample) = (snapshot.cell(), self.samples.len());
        let capacity = RESOURCES.map(|at| snapshot.capacities(row)[at]);
        if row == self.machines.len() {
            let (states, tasks, present) = Default::default();
            let slot = snapshot.slot(row);
            let name = &cell.machine(slot.machine).name;
            self.machines.push(Machine {
                name: if slot.clone == 0 { name.clone() } else { format!("{name}+{}", slot.clone) },
                capacity,
                states,
                tasks,
                present,
            });
        }
        let machine = &mut self.machines[row];
        let share = |at: usize| {
            let amount = if at < 3 {
                capacity[at] - snapshot.free(row)[RESOURCES[at]] as f64
            } else {
                stranded[row][at - 3] as f64
            };
            (1000.0 * amount / capacity[at % 3].max(1.0)).round() as i64
        };
        // A machine that takes no new tasks, but still runs some, counts as up.
        let is_up = !snapshot.is_closed(row) || !snapshot.tasks_on(row).is_empty();
        let state = is_up.then(|| std::array::from_fn(share));
        if machine.states.last().is_none_or(|it| it.1 != state) {
            machine.states.push((sample, state));
        }
        let before = std::mem::take(&mut machine.present);
        for &id in snapshot.tasks_on(row) {
            let (job, cell::Task { index, limit, .. }) = (cell.job(id.job), cell.task(id));
            let task = [
                self.texts.number(&job.name),
                (*index).into(),
                job.priority.get().into(),
                limit.cpu.0,
                limit.ram.0 >> 20,
                limit.gpu.total().0,
            ];
            let at = before.get(&task).copied().unwrap_or_else(|| {
                machine.tasks.push((task, sample, sample));
                machine.tasks.len() - 1
            });
            machine.tasks[at].2 = sample;
            machine.present.insert(task, at);
        }
    }

    /// Returns the most important waiting jobs: name, priority, tasks, and of the oldest task the wait, the reason
    /// and its limits in milli-cores, MiB and milli-GPUs.
    fn queue(&mut self, Moment { snapshot, waiting, time_us, .. }: Moment<'_>) -> Vec<[u64; 8]> {
        let mut jobs: BTreeMap<JobId, ((u64, TaskId), u64)> = BTreeMap::new();
        for &(task, since_us) in waiting {
            let (oldest, count) = jobs.entry(task.job).or_insert(((since_us, task), 0));
            (*oldest, *count) = ((since_us, task).min(*oldest), *count + 1);
        }
        let mut jobs: Vec<_> =
            jobs.into_iter().map(|(job, it)| (snapshot.cell().job(job), it)).collect();
        jobs.sort_by_key(|(job, it)| (Reverse(job.priority), it.0));
        let rows = jobs.into_iter().take(ROW_COUNT_MAX).map(|(job, ((since_us, task), count))| {
            let [name, reason] =
                [&job.name, &reason(&self.policy, snapshot, task)].map(|it| self.texts.number(it));
            let (limit, waited_s) =
                (snapshot.cell().task(task).limit, (time_us - since_us) / 1_000_000);
            let (cpu, ram, gpu) = (limit.cpu.0, limit.ram.0 >> 20, limit.gpu.total().0);
            [name, job.priority.get().into(), count, waited_s, reason, cpu, ram, gpu]
        });
        rows.collect()
    }
}

/// What the scheduler's rules say about a waiting task.
pub(crate) enum Fit {
    /// The task fits on this number of machines.
    Machines(usize),
    /// The task fits nowhere, for the reason that `fauxmaster why` would give.
    Nowhere(String),
}

impl Fit {
    pub(crate) fn of(policy: &Policy, snapshot: &Snapshot<'_>, task: TaskId) -> Self {
        let ours = why::explain(snapshot, task);
        // Kubernetes' model is set up again for each question, so it is asked only where its own rules may be the reason.
        let theirs = (ours.feasible_count > 0)
            .then(|| why::explain_in_kubernetes(policy, snapshot, task))
            .flatten();
        let feasible_count =
            theirs.as_ref().map_or(ours.feasible_count, |theirs| theirs.feasible_count);
        if feasible_count > 0 {
            return Self::Machines(feasible_count);
        }

        let counts: Vec<String> =
            ours.ruled_out.iter().map(|(reason, count)| format!("{reason} ({count})")).collect();
        let mut text = theirs.map_or_else(
            || format!("No machine fits: {}.", counts.join(", ")),
            |theirs| theirs.message,
        );
        text.extend(
            ours.changes
                .first()
                .map(|change| format!(" The smallest change that makes room: {}.", change.what)),
        );
        Self::Nowhere(text)
    }
}

/// Says why the oldest task of a job waits.
fn reason(policy: &Policy, snapshot: &Snapshot<'_>, task: TaskId) -> String {
    match Fit::of(policy, snapshot, task) {
        Fit::Machines(count) => format!(
            "Its oldest task fits on {count} of the machines. It waits for the scheduler, for its turn in the queue, or for room for its whole gang."
        ),
        Fit::Nowhere(reason) => reason,
    }
}

/// Makes the page from the [data](Recorder::data) of some runs. `context` has the other variables of the template.
pub(crate) fn page(runs: &[String], mut context: Value) -> String {
    // Without `<`, no name can end the element that holds the data.
    let data = runs.join(",").replace('<', "\\u003c");
    let style =
        concat!(include_str!("../templates/map.css"), include_str!("../templates/explore.css"));
    context["style"] = (template::style() + style).into();
    context["script"] =
        concat!(include_str!("../templates/map.js"), include_str!("../templates/explore.js"))
            .into();
    // The same on every run, and yet no name in the data can hold it.
    context["nonce"] = Sha256::digest(&data).iter().map(u8::to_string).collect::<String>().into();
    context["data"] = data.into();
    template::environment()
        .render_named_str(
            "explore.html",
            include_str!("../templates/explore.html"),
            Serde(&context),
        )
        .expect("the template fits its context")
}
