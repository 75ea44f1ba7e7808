//! Refuses work for which there is not enough memory, before the work begins.
//!
//! The estimates are lower bounds, so that nothing is refused that would fit. The limits are those of the address space, of
//! the process's cgroups, and the free memory of a Linux computer.

use std::fs;
use std::path::Path;

use traces_model::error::TraceError;
use warnings::{Problem, problem};

/// Less than the bytes that a task takes in a history. We measured 530 for the history and its replay together.
const HISTORY_BYTES_A_TASK: u64 = 200;

/// Less than the bytes that a replay adds for each task.
pub const REPLAY_BYTES_A_TASK: u64 = 300;

/// Less than the bytes that a task takes in a stretch, whose state is saved at each pause. We measured 2,100 at a pause.
const STRETCH_BYTES_A_TASK: u64 = 1000;

/// Less than the bytes that the lists of a job table's reader take for a row, also if the rows are on disk.
const INDEX_BYTES_A_ROW: u64 = 24;

/// The bytes of a sample of usage, and of the step that is made of it.
const BYTES_A_SAMPLE: u64 = 56;

/// Less memory than this is not worth a look at the cgroups.
const UNCHECKED_BYTES: u64 = 8 << 20;

/// The tasks that are about to take memory.
#[derive(Clone, Copy, Debug)]
pub struct Need<'a> {
    /// The number of tasks.
    pub task_count: u64,
    /// The bytes that each takes from now on.
    pub bytes_a_task: u64,
    /// Which tasks these are.
    pub of: Held<'a>,
    /// The number of replays that run at the same time.
    pub replay_count: u64,
}

/// Why tasks are in memory.
#[derive(Clone, Copy, Debug)]
pub enum Held<'a> {
    /// They are alive at the same time.
    Alive,
    /// They are the whole trace, which this option or policy needs, if it is known.
    Whole(Option<Cause<'a>>),
    /// They stand for the rows of a table that is being read.
    Rows,
    /// They stand for the samples of usage that are sorted at a time.
    Samples,
}

/// What needs a whole trace in memory.
#[derive(Clone, Copy, Debug)]
pub enum Cause<'a> {
    /// Options, written as in the sentence of a [`Problem`].
    Options(&'static str),
    /// The policy of this name.
    Policy(&'a str),
}

impl Cause<'_> {
    fn words(self) -> Problem {
        match self {
            Self::Options(sentence) => Problem::of_options(sentence),
            Self::Policy(policy) => problem!("the policy {policy}", policy),
        }
    }
}

/// The memory that one limit leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Room {
    bytes: u64,
    limit: &'static str,
}

impl Need<'_> {
    /// Returns the need of one replay for tasks that are not in memory yet.
    #[must_use]
    pub const fn of_new(task_count: u64, of: Held<'_>) -> Need<'_> {
        let bytes_a_task = match of {
            Held::Alive => STRETCH_BYTES_A_TASK,
            Held::Whole(_) => HISTORY_BYTES_A_TASK + REPLAY_BYTES_A_TASK,
            Held::Rows => INDEX_BYTES_A_ROW,
            Held::Samples => BYTES_A_SAMPLE,
        };
        Need { task_count, bytes_a_task, of, replay_count: 1 }
    }

    /// Checks that there is room.
    ///
    /// # Errors
    /// If there is none. The message names the trace by `source`, and says what to cut.
    pub fn check(self, source: &str) -> Result<(), TraceError> {
        let bytes =
            self.task_count.saturating_mul(self.bytes_a_task).saturating_mul(self.replay_count);
        let room = (bytes > UNCHECKED_BYTES)
            .then(|| room(&|path| fs::read_to_string(path).ok()))
            .flatten();
        let limit = match room.filter(|room| room.bytes < bytes) {
            Some(Room { bytes, limit }) => format!("{limit} leaves {} MiB", bytes >> 20),
            None if has_address_space(bytes) => return Ok(()),
            None => "the process cannot get that much".to_owned(),
        };
        Err(TraceError::BadSource {
            given: source.to_owned(),
            problem: self.problem(bytes, &limit),
        })
    }

    fn problem(self, bytes: u64, limit: &str) -> Problem {
        let Self { task_count, replay_count, .. } = self;
        let (tasks, cuts) = match self.of {
            Held::Alive => (
                format!("the {task_count} tasks that are alive at a time"),
                problem!("{--from} and {--for}, or part:N:TRACE"),
            ),
            Held::Whole(_) => {
                (format!("{task_count} tasks"), problem!("{--until} or part:N:TRACE"))
            }
            Held::Rows => (
                format!("its {task_count} rows"),
                "another tool, into a file with fewer rows".into(),
            ),
            Held::Samples => (
                format!("the {task_count} samples that are sorted at a time"),
                "another tool, into fewer samples for each job".into(),
            ),
        };
        let (replays, threads) = match replay_count {
            0 | 1 => (String::new(), Problem::default()),
            _ => (
                format!(" in each of {replay_count} replays"),
                problem!("use fewer {--threads}, or "),
            ),
        };
        let cause = match self.of {
            Held::Whole(Some(cause)) => {
                problem!("; {cause} needs the whole trace in memory", cause = cause.words())
            }
            Held::Whole(None) | Held::Alive | Held::Rows | Held::Samples => Problem::default(),
        };
        problem!(
            TooLarge,
            "{tasks}{replays} need more memory than there is: at least {mib} MiB more, and {limit}; {threads}cut the trace with {cuts}{cause}",
            tasks,
            replays,
            mib = bytes.div_ceil(1 << 20),
            limit,
            threads,
            cuts,
            cause
        )
    }
}

/// Asks for address space alone, and gives it back.
fn has_address_space(bytes: u64) -> bool {
    let mut trial: Vec<u8> = Vec::new();
    let is_granted =
        usize::try_from(bytes).is_ok_and(|bytes| trial.try_reserve_exact(bytes).is_ok());
    drop(std::hint::black_box(trial));
    is_granted
}

/// Returns the number after a word at the beginning of a line.
fn number_after(text: &str, word: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| (words.next() == Some(word)).then(|| words.next()?.parse().ok())?)
}

/// Returns the tightest of the limits that the kernel's files state.
fn room(read: &dyn Fn(&Path) -> Option<String>) -> Option<Room> {
    let mut rooms = Vec::new();
    let of_computer = read(Path::new("/proc/meminfo")).unwrap_or_default();
    let swap_bytes = number_after(&of_computer, "SwapFree:").unwrap_or(0) << 10;
    let free = number_after(&of_computer, "MemAvailable:");
    rooms.extend(free.map(|kib| Room { bytes: (kib << 10) + swap_bytes, limit: "this computer" }));

    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let [_, controllers, path] = line.splitn(3, ':').collect::<Vec<_>>()[..] else { continue };
        let (root, [limit, used], cache) = match controllers {
            "" => ("/sys/fs/cgroup", ["memory.max", "memory.current"], "file"),
            "memory" => (
                "/sys/fs/cgroup/memory",
                ["memory.limit_in_bytes", "memory.usage_in_bytes"],
                "total_cache",
            ),
            _ => continue,
        };
        let own = Path::new(root).join(path.trim_start_matches('/'));
        for group in own.ancestors().take_while(|group| group.starts_with(root)) {
            let number = |name| read(&group.join(name))?.trim().parse::<u64>().ok();
            let Some(limit_bytes) = number(limit) else { continue };
            // The kernel takes cached files back when it needs their memory.
            let cached =
                read(&group.join("memory.stat")).and_then(|stat| number_after(&stat, cache));
            let held_bytes = number(used).unwrap_or(0).saturating_sub(cached.unwrap_or(0));
            let swap_bytes = swap_bytes.min(number("memory.swap.max").unwrap_or(u64::MAX));
            let bytes = limit_bytes.saturating_sub(held_bytes).saturating_add(swap_bytes);
            rooms.push(Room { bytes, limit: "the limit of the cgroup" });
        }
    }
    rooms.into_iter().min_by_key(|room| room.bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room_by(files: &[(&str, &str)]) -> Option<(u64, &'static str)> {
        let read = |path: &Path| {
            files
                .iter()
                .find(|(name, _)| Path::new(name) == path)
                .map(|(_, text)| (*text).to_owned())
        };
        room(&read).map(|room| (room.bytes, room.limit))
    }

    #[test]
    fn the_tightest_limit_counts_and_cached_files_are_free() {
        let computer =
            ("/proc/meminfo", "MemTotal: 900 kB\nMemAvailable: 100 kB\nSwapFree: 0 kB\n");
        assert_eq!(room_by(&[]), None);
        assert_eq!(room_by(&[computer]), Some((102_400, "this computer")));

        let version_2 = [
            computer,
            ("/proc/self/cgroup", "0::/slurm/job\n"),
            ("/sys/fs/cgroup/slurm/job/memory.max", "max\n"),
            ("/sys/fs/cgroup/slurm/memory.max", "9000\n"),
            ("/sys/fs/cgroup/slurm/memory.current", "5000\n"),
            ("/sys/fs/cgroup/slurm/memory.stat", "anon 2000\nfile_mapped 7\nfile 3000\n"),
        ];
        assert_eq!(room_by(&version_2), Some((7000, "the limit of the cgroup")));

        // A container sees its own group as the root.
        let version_1 = [
            ("/proc/self/cgroup", "5:cpu:/docker/a\n4:memory:/docker/a\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9000\n"),
            ("/sys/fs/cgroup/memory/memory.usage_in_bytes", "5000\n"),
        ];
        assert_eq!(room_by(&version_1), Some((4000, "the limit of the cgroup")));
    }

    #[test]
    fn the_error_says_what_to_cut() {
        let need = Need {
            replay_count: 4,
            ..Need::of_new(1 << 40, Held::Whole(Some(Cause::Options("{--speeds}"))))
        };
        let error = need.check("jobs:a.csv").unwrap_err().to_string();
        for part in
            ["in each of 4 replays", "fewer --threads", "--until", "--speeds needs the whole trace"]
        {
            assert!(error.contains(part), "{error}");
        }
        assert_eq!(Need::of_new(1000, Held::Alive).check(""), Ok(()));
    }
}
