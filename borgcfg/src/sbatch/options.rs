//! The options of `sbatch`: finds them in a script, and reads their values.
//!
//! Source: sbatch(1) of Slurm.

use std::collections::BTreeSet;

use borglet_script::syntax::count;

/// Short options, each with its long name and whether it has a value.
const SHORT: [(char, &str, bool); 30] = [
    ('A', "account", true),
    ('a', "array", true),
    ('B', "extra-node-info", true),
    ('b', "begin", true),
    ('C', "constraint", true),
    ('c', "cpus-per-task", true),
    ('D', "chdir", true),
    ('d', "dependency", true),
    ('e', "error", true),
    ('F', "nodefile", true),
    ('G', "gpus", true),
    ('H', "hold", false),
    ('i', "input", true),
    ('J', "job-name", true),
    ('k', "no-kill", false),
    ('L', "licenses", true),
    ('M', "clusters", true),
    ('m', "distribution", true),
    ('N', "nodes", true),
    ('n', "ntasks", true),
    ('O', "overcommit", false),
    ('o', "output", true),
    ('p', "partition", true),
    ('Q', "quiet", false),
    ('q', "qos", true),
    ('s', "oversubscribe", false),
    ('t', "time", true),
    ('W', "wait", false),
    ('w', "nodelist", true),
    ('x', "exclude", true),
];

/// Long options without a short one that a job honours or refuses.
const LONG: [&str; 13] = [
    "cpus-per-gpu",
    "export",
    "gpus-per-node",
    "gpus-per-task",
    "gres",
    "mem",
    "mem-per-cpu",
    "mem-per-gpu",
    "no-requeue",
    "ntasks-per-node",
    "open-mode",
    "requeue",
    "test-only",
];

/// Further long options that a job honours. They do not make an abbreviation of the others ambiguous, because release 0.4 has
/// accepted that abbreviation.
const LATER_LONG: [&str; 4] = ["parsable", "signal", "gpu-bind", "exclusive"];

/// Most tasks of an array: those of a job.
const ARRAY_COUNT_MAX: u32 = cell::spec::JOB_TASK_COUNT_MAX;

/// An option, by its long name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Directive {
    /// File and line.
    pub place: String,
    pub name: String,
    pub value: Option<String>,
}

/// Returns the options of a script's `#SBATCH` lines, and the places of those lines that come too late to count.
pub(super) fn in_script(file: &str, script: &str) -> Result<(Vec<Directive>, Vec<String>), String> {
    let (mut all, mut late, mut has_begun) = (Vec::new(), Vec::new(), false);
    for (line, number) in script.lines().zip(1..) {
        let place = format!("{file}:{number}");
        match line
            .trim_start()
            .strip_prefix("#SBATCH")
            .filter(|rest| !rest.starts_with(char::is_alphanumeric))
        {
            Some(rest) if !has_begun && line.starts_with('#') => {
                all.extend(in_line(&place, rest.trim_start())?)
            }
            Some(_) => late.push(place),
            None => has_begun |= !line.trim().is_empty() && !line.trim_start().starts_with('#'),
        }
    }
    Ok((all, late))
}

/// Returns notes on the directives of other batch systems, which `sbatch` translates.
pub(super) fn foreign_directives(file: &str, script: &str) -> Vec<String> {
    let note = |prefix: &str| {
        let number = script.lines().position(|line| line.starts_with(prefix))? + 1;
        Some(format!("{file}:{number}: ignored: all {prefix} lines; write them as #SBATCH lines"))
    };
    ["#PBS", "#BSUB"].into_iter().filter_map(note).collect()
}

/// Returns whether a script names a program that starts processes on the job's other nodes, outside of comments.
pub(super) fn starts_steps(script: &str) -> bool {
    let words = script
        .lines()
        .flat_map(|line| line.split_whitespace().take_while(|word| !word.starts_with('#')));
    let mut names = words
        .flat_map(|word| word.split(":-"))
        .flat_map(|word| word.split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c)));
    names.any(|name| {
        let (program, variant) = name.split_once('.').unwrap_or((name, ""));
        ["srun", "mpirun", "mpiexec"].contains(&program)
            && ["", "hydra", "mpich", "openmpi"].contains(&variant)
    })
}

/// Returns the options in the words of a line, which end at a comment.
pub(super) fn in_line(place: &str, line: &str) -> Result<Vec<Directive>, String> {
    let words =
        shlex::split(line).ok_or_else(|| format!("{place}: a quotation mark is not closed"))?;
    let (mut words, mut all) = (words.into_iter().peekable(), Vec::new());
    while let Some(word) = words.next() {
        let mut letters = word.chars();
        let (name, value, may_follow) =
            match (word.strip_prefix("--"), letters.next(), letters.next()) {
                (Some(long), ..) => {
                    long.split_once('=').map_or((long, None, true), |it| (it.0, Some(it.1), false))
                }
                (None, Some('-'), Some(letter)) => {
                    let known = SHORT.iter().find(|it| it.0 == letter);
                    let &(_, name, has_value) =
                        known.ok_or_else(|| format!("{place}: sbatch has no option -{letter}"))?;
                    (name, Some(letters.as_str()).filter(|it| !it.is_empty()), has_value)
                }
                _ => return Err(format!("{place}: {word:?} is no option")),
            };
        let next = || words.next_if(|it| may_follow && !it.starts_with('-'));
        let value = value.map(str::to_owned).or_else(next);
        all.push(Directive {
            place: place.to_owned(),
            name: in_full(place, name)?.to_owned(),
            value,
        });
    }
    Ok(all)
}

/// Returns the option that a name stands for: `sbatch` takes each unambiguous beginning of one.
fn in_full<'n>(place: &str, name: &'n str) -> Result<&'n str, String> {
    let known = SHORT.iter().map(|it| it.1).chain(LONG);
    let meant: Vec<&str> = known.filter(|it| it.starts_with(name)).collect();
    match (name, &meant[..]) {
        ("tasks-per-node", _) => Ok("ntasks-per-node"),
        ("workdir", _) => Ok("chdir"),
        (_, [one]) => Ok(one),
        (_, []) => Ok(LATER_LONG
            .into_iter()
            .find(|long| name.len() > 2 && long.starts_with(name))
            .unwrap_or(name)),
        _ if meant.contains(&name) => Ok(name),
        _ => Err(format!("{place}: --{name} may mean --{}", meant.join(" or --"))),
    }
}

/// Reads a size in bytes. Units are powers of 1024, and without one it is in MiB. 0 stands for all memory of a machine.
pub(super) fn memory(text: &str) -> Result<u64, String> {
    let (number, unit) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let shift = match unit.to_ascii_uppercase().as_str() {
        "K" | "KB" => Some(10),
        "" | "M" | "MB" => Some(20),
        "G" | "GB" => Some(30),
        "T" | "TB" => Some(40),
        _ => None,
    };
    match number
        .parse::<u64>()
        .ok()
        .zip(shift)
        .and_then(|(number, shift)| number.checked_mul(1 << shift))
    {
        Some(bytes) => Ok(bytes),
        None => Err("expected a size, such as 500M or 4G".to_owned()),
    }
}

/// The ids of a job array.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Array {
    /// Ascending, each once.
    pub ids: Vec<u32>,
    pub max_running: Option<u32>,
}

impl Array {
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let (list, most) =
            text.split_once('%').map_or((text, None), |(list, most)| (list, Some(most)));
        let wrong = || {
            format!("expected up to {ARRAY_COUNT_MAX} ids, such as 0-9, 1,4,7, 0-100:10 or 1-200%4")
        };
        let list = list.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(list);
        let mut ids = BTreeSet::new();
        for part in list.split(',') {
            let (range, step) = part.split_once(':').unwrap_or((part, "1"));
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let [Ok(first), Ok(last), Ok(step)] = [first, last, step].map(str::parse::<u32>) else {
                return Err(wrong());
            };
            if first > last
                || step == 0
                || (last - first) / step >= ARRAY_COUNT_MAX
                || ids.len() > ARRAY_COUNT_MAX as usize
            {
                return Err(wrong());
            }
            ids.extend((first..=last).step_by(step as usize));
        }
        Ok(Self { ids: ids.into_iter().collect(), max_running: most.map(count).transpose()? })
    }

    /// Returns the distance between the ids, if it is the same between all.
    pub(super) fn step(&self) -> Option<u32> {
        let mut steps = self.ids.windows(2).map(|it| it[1] - it[0]);
        let first = steps.next().unwrap_or(1);
        steps.all(|it| it == first).then_some(first)
    }
}

/// Reads the jobs of a dependency, by number or name, each with whether it has to succeed.
pub(super) fn dependencies(text: &str) -> Result<Vec<(String, bool)>, String> {
    let mut all = Vec::new();
    for part in text.split(',') {
        let (needs_success, jobs) = match part.split_once(':') {
            _ if part.contains('?') || part == "singleton" => (false, ""),
            Some(("afterok", jobs)) => (true, jobs),
            Some(("afterany", jobs)) => (false, jobs),
            Some(_) => (false, ""),
            None => (false, part),
        };
        all.extend(jobs.split(':').map(|job| (job.to_owned(), needs_success)));
    }
    match all.iter().any(|it| it.0.is_empty()) {
        true => Err("a cell knows afterok:JOB and afterany:JOB, joined by commas".to_owned()),
        false => Ok(all),
    }
}
