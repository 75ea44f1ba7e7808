//! Decides when a job step starts.
//!
//! As under Slurm, a step waits for free cores and GPUs. But `srun monitor & srun main` would then never end, so a step that has
//! waited long enough opens an *extra place*, in which it shares the resources of running steps. Later steps use that place
//! without waiting again, until one of the steps that were in the way ends.
//!
//! A loop must not run out of memory only because its steps are long, so similar steps wait much longer for each other.
//! This module never reads the clock.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::allocation::{Allocator, Avoiding, Claim, Sharing, Step, StepRequest};

/// Time after which a step starts anyway, and the minimum time between two such starts. Our guess at a delay that harms no job.
const SHORT_WAIT: Duration = Duration::from_secs(10);

/// The corresponding time for a step that is probably meant to wait. It doubles with each extra place.
const LONG_WAIT: Duration = Duration::from_secs(3600);

/// Number of similar steps that count as a loop. Two may well be a server and its client.
const LOOP_STEP_COUNT_MIN: usize = 3;

/// What the commands of a loop have in common.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outline {
    pub program: String,
    /// The script or module that an interpreter runs, without digits, because a loop may number its scripts.
    script: Option<String>,
    /// The number of words, including those inside an argument such as the script of `sh -c`.
    word_count: usize,
}

impl Outline {
    pub(crate) fn of(command: &[OsString]) -> Self {
        let words = |argument: &OsString| argument.to_string_lossy().split_whitespace().count();
        Self {
            program: command[0].to_string_lossy().into_owned(),
            script: script_of(command).map(|name| name.replace(char::is_numeric, "")),
            word_count: command.iter().map(words).sum(),
        }
    }
}

/// Returns the name of the script that a command gives to an interpreter, unless the command has the code itself.
fn script_of(command: &[OsString]) -> Option<&str> {
    const INTERPRETERS: [&str; 10] =
        ["sh", "bash", "zsh", "python", "perl", "ruby", "node", "julia", "Rscript", "octave"];
    const OPTIONS_WITH_VALUE: [&str; 5] = ["-W", "-X", "-o", "-p", "-t"];
    let words: Vec<&str> = command.iter().map_while(|word| word.to_str()).collect();
    let is_interpreter = |word: &&str| {
        let program = word.rsplit('/').next().unwrap_or(word);
        let name =
            program.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
        INTERPRETERS.contains(&name)
    };
    // The interpreter may come behind a wrapper such as `env` or `apptainer exec`, and `uv run` needs none.
    let is_uv = words.starts_with(&["uv", "run"]);
    let interpreter = words.iter().position(is_interpreter).or(is_uv.then_some(1))?;
    let is_script =
        |pair: &&[&str]| !pair[1].starts_with('-') && !OPTIONS_WITH_VALUE.contains(&pair[0]);
    let mut before_code = words[interpreter..].windows(2).take_while(|pair| pair[1] != "-c");
    let script = before_code.find(is_script)?[1];
    (!script.contains(char::is_whitespace)).then_some(script)
}

/// Identifies a step from its arrival on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

#[derive(Debug)]
pub(crate) enum Turn {
    Started(Step),
    /// The step has opened an extra place.
    StartedAnyway(Step),
    /// The step has to try again when a step ends, or else at this time.
    Waits {
        until: Option<Instant>,
    },
}

#[derive(Debug)]
struct Entry {
    request: StepRequest,
    command: Outline,
    /// The time of the step's arrival, and later of its start.
    since: Instant,
    /// Stays set while the loop's last steps run.
    is_in_loop: bool,
}

impl Entry {
    fn is_like(&self, other: &Self) -> bool {
        self.command == other.command && self.request == other.request
    }
}

#[derive(Debug)]
struct ExtraPlace {
    /// The steps that were in the way when the place was opened.
    beside: Vec<u32>,
    user: Option<u32>,
    opened: Instant,
}

/// The steps of a job that wait for resources or hold them.
#[derive(Debug)]
pub(crate) struct Queue {
    allocator: Allocator,
    next_ticket: u64,
    waiting: BTreeMap<Ticket, Entry>,
    /// The steps that hold resources, by their ids.
    running: BTreeMap<u32, Entry>,
    extra_places: Vec<ExtraPlace>,
}

impl Queue {
    pub(crate) const fn new(allocator: Allocator) -> Self {
        Self {
            allocator,
            next_ticket: 0,
            waiting: BTreeMap::new(),
            running: BTreeMap::new(),
            extra_places: Vec::new(),
        }
    }

    /// Starts a step for which the queue does not wait; `None` if the step is exclusive and another such step is in its way.
    pub(crate) fn start_overlapping(
        &mut self,
        request: &StepRequest,
    ) -> Result<Option<Step>, String> {
        self.allocator.begin(request, Claim { avoiding: Avoiding::Minimum, holds_resources: false })
    }

    pub(crate) fn join(&mut self, request: StepRequest, command: Outline, now: Instant) -> Ticket {
        let mut entry = Entry { request, command, since: now, is_in_loop: false };
        let others = self.waiting.values_mut().chain(self.running.values_mut());
        let similar: Vec<&mut Entry> = others.filter(|other| other.is_like(&entry)).collect();
        entry.is_in_loop = similar.len() + 1 >= LOOP_STEP_COUNT_MIN
            || similar.iter().any(|other| other.is_in_loop);
        for other in similar {
            other.is_in_loop = entry.is_in_loop;
        }

        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.waiting.insert(ticket, entry);
        ticket
    }

    /// Forgets a step if it is still waiting.
    pub(crate) fn leave(&mut self, ticket: Ticket) {
        self.waiting.remove(&ticket);
    }

    /// Starts a waiting step if its turn has come. An error says why the step can never start.
    pub(crate) fn try_start(&mut self, ticket: Ticket, now: Instant) -> Result<Turn, String> {
        if let Some(step) = self.begin(ticket, Avoiding::Holders, now)? {
            return Ok(Turn::Started(step));
        }

        let free_place = self.extra_places.iter().position(|place| place.user.is_none());
        let due = self.due(&self.waiting[&ticket]);
        if free_place.is_none() && now < due {
            return Ok(Turn::Waits { until: Some(due) });
        }
        let is_in_extra_place =
            |id: &u32| self.extra_places.iter().any(|place| place.user == Some(*id));
        let beside = self.running.keys().copied().filter(|id| !is_in_extra_place(id)).collect();
        let Some(step) = self.begin(ticket, Avoiding::Minimum, now)? else {
            return Ok(Turn::Waits { until: None });
        };
        let user = Some(step.id);
        Ok(match free_place {
            Some(index) => {
                self.extra_places[index].user = user;
                Turn::Started(step)
            }
            None => {
                self.extra_places.push(ExtraPlace { beside, user, opened: now });
                Turn::StartedAnyway(step)
            }
        })
    }

    pub(crate) fn end(&mut self, id: u32) {
        self.allocator.end(id);
        self.running.remove(&id);
        self.extra_places.retain(|place| !place.beside.contains(&id));
        for place in &mut self.extra_places {
            place.user.take_if(|user| *user == id);
        }
    }

    fn begin(
        &mut self,
        ticket: Ticket,
        avoiding: Avoiding,
        now: Instant,
    ) -> Result<Option<Step>, String> {
        let claim = Claim { avoiding, holds_resources: true };
        let step = self.allocator.begin(&self.waiting[&ticket].request, claim)?;
        if let Some(step) = &step
            && let Some(entry) = self.waiting.remove(&ticket)
        {
            self.running.insert(step.id, Entry { since: now, ..entry });
        }
        Ok(step)
    }

    /// Returns the time from which a step may open an extra place.
    fn due(&self, entry: &Entry) -> Instant {
        let openings = self.extra_places.iter().map(|place| place.opened);
        let since = openings.fold(entry.since, Instant::max);
        let of_loop =
            self.running.values().filter(|other| entry.is_in_loop && other.is_like(entry));
        let last_start_in_loop = of_loop.map(|other| other.since).max();
        if last_start_in_loop.is_none() && entry.request.sharing == Sharing::Shared {
            return since + SHORT_WAIT;
        }
        // 65,536 hours are longer than any job.
        let factor: u32 = 1 << self.extra_places.len().min(16);
        since.max(last_start_in_loop.unwrap_or(since)) + LONG_WAIT * factor
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::allocation::GpuRequest;

    const HOUR: u64 = 3600;
    const FOREVER: u64 = 1000 * HOUR;

    /// A step that a script puts into the background.
    #[derive(Clone)]
    struct Background {
        request: StepRequest,
        program: &'static str,
        arrives_at_second: u64,
        run_seconds: u64,
    }

    /// Returns a step that needs one of the job's two nodes.
    fn half(program: &'static str, run_seconds: u64) -> Background {
        let request = StepRequest {
            process_count: Some(1),
            cpus_per_process: Some(4),
            ..StepRequest::default()
        };
        Background { request, program, arrives_at_second: 0, run_seconds }
    }

    fn whole(program: &'static str, run_seconds: u64) -> Background {
        let mut step = half(program, run_seconds);
        step.request.process_count = Some(2);
        step
    }

    fn exact(mut step: Background) -> Background {
        step.request.sharing = Sharing::Exclusive;
        step
    }

    /// Returns the second in which each step starts.
    fn starts(steps: &[Background]) -> Vec<u64> {
        let mut queue = Queue::new(Allocator::two_nodes());
        let began = Instant::now();
        let mut starts = vec![0; steps.len()];
        let mut waiting = BTreeMap::new();
        let mut ends: BTreeMap<u32, u64> = BTreeMap::new();
        let mut next_second = Some(0);
        while let Some(second) = next_second {
            let now = began + Duration::from_secs(second);
            for (id, _) in ends.extract_if(.., |_, end| *end == second) {
                queue.end(id);
            }
            for (index, step) in steps.iter().enumerate() {
                if step.arrives_at_second == second {
                    let command = Outline::of(&[step.program.into(), index.to_string().into()]);
                    waiting.insert(index, queue.join(step.request.clone(), command, now));
                }
            }

            let mut events: Vec<u64> = steps.iter().map(|step| step.arrives_at_second).collect();
            waiting.retain(|&index, ticket| match queue.try_start(*ticket, now).unwrap() {
                Turn::Started(step) | Turn::StartedAnyway(step) => {
                    starts[index] = second;
                    ends.insert(step.id, second + steps[index].run_seconds);
                    false
                }
                Turn::Waits { until } => {
                    events.extend(until.map(|until| (until - began).as_secs()));
                    true
                }
            });
            events.extend(ends.values());
            next_second = events.into_iter().filter(|&event| event > second).min();
        }
        assert!(waiting.is_empty());
        starts
    }

    #[test]
    fn a_loop_stays_within_the_cores_although_its_steps_outlast_the_short_wait() {
        assert_eq!(starts(&vec![half("solve", 3000); 7]), [0, 0, 3000, 3000, 6000, 6000, 9000]);
    }

    #[test]
    fn a_loop_stays_within_the_gpus() {
        let mut step = half("train", 600);
        step.request.cpus_per_process = None;
        step.request.gpus = Some(GpuRequest::PerNode(1));
        assert_eq!(starts(&vec![step; 5]), [0, 0, 0, 0, 600]);
    }

    #[test]
    fn similar_steps_that_never_end_start_one_by_one_at_doubling_intervals() {
        assert_eq!(starts(&vec![half("peer", FOREVER); 5]), [0, 0, HOUR, 3 * HOUR, 7 * HOUR]);
    }

    #[test]
    fn steps_start_one_by_one_beside_monitors() {
        let steps = [whole("python", FOREVER), whole("python", FOREVER), whole("main", 5)];
        assert_eq!(starts(&steps), [0, 10, 20]);
    }

    #[test]
    fn only_the_first_step_of_a_loop_waits_for_a_monitor() {
        let steps = [vec![whole("monitor", FOREVER)], vec![whole("solve", 100); 3]].concat();
        assert_eq!(starts(&steps), [0, 10, 110, 210]);
    }

    #[test]
    fn an_extra_place_closes_with_the_step_that_was_in_the_way() {
        let late = Background { arrives_at_second: 100, ..whole("solve", 50) };
        let steps = [whole("monitor", 30), whole("main", 5), late.clone(), late.clone(), late];
        assert_eq!(starts(&steps), [0, 10, 100, 150, 200]);
    }

    #[test]
    fn an_exact_step_waits_for_exact_steps_without_limit_and_for_a_monitor_for_an_hour() {
        assert_eq!(starts(&[exact(whole("a", FOREVER)), exact(whole("b", 5))]), [0, FOREVER]);
        assert_eq!(starts(&[whole("monitor", FOREVER), exact(whole("main", 5))]), [0, HOUR]);
    }

    #[test]
    fn no_step_waits_for_an_overlapping_step() {
        let mut queue = Queue::new(Allocator::two_nodes());
        let request = exact(whole("main", 5)).request;
        queue.start_overlapping(&whole("monitor", FOREVER).request).unwrap().unwrap();
        let now = Instant::now();
        let ticket = queue.join(request, Outline::of(&["main".into()]), now);
        assert!(matches!(queue.try_start(ticket, now), Ok(Turn::Started(_))));
    }

    #[test]
    fn different_scripts_of_one_interpreter_are_no_loop() {
        let outline =
            |words: &[&str]| Outline::of(&words.iter().map(OsString::from).collect::<Vec<_>>());
        assert_ne!(outline(&["bash", "monitor.sh"]), outline(&["bash", "train.sh"]));
        assert_ne!(
            outline(&["/bin/python3.13", "-m", "watch"]),
            outline(&["/bin/python3.13", "-m", "train"])
        );
        for before in
            ["python3 -W ignore", "python -X dev -m", "uv run", "apptainer exec a.sif python"]
        {
            let with = |script| outline(&before.split(' ').chain([script]).collect::<Vec<_>>());
            assert_ne!(with("watch.py"), with("train.py"), "{before}");
        }
        for before in
            ["./fit.sh", "python3 -m fit --config", "python3 tool -m", "env python fit.py"]
        {
            let with = |value| outline(&before.split(' ').chain([value]).collect::<Vec<_>>());
            assert_eq!(with("small.py"), with("large.py"), "{before}");
        }
        assert_eq!(outline(&["bash", "part-1.sh"]), outline(&["bash", "part-12.sh"]));
        assert_eq!(
            outline(&["python", "fit.py", "a.csv"]),
            outline(&["python", "fit.py", "b.csv"])
        );
        assert_eq!(outline(&["sh", "-ec", "solve a"]), outline(&["sh", "-ec", "solve b"]));
        assert_eq!(outline(&["./solve", "a.csv"]), outline(&["./solve", "b.csv"]));
    }
}
