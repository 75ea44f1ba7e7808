//! The names of what a run measures: a key, and after dots a statistic, a cause or a group, as in
//! `wait_s.p99.batch`.

use replay::metrics::{METRICS, SIZES, Unit, WIDTHS};

use super::Command;

/// What a name stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quantity {
    /// Its name for people, without the unit.
    pub label: String,
    /// The same as a paper has it on an axis: `Mean job wait`.
    pub title: String,
    /// The least and the most that it can be; a share is at most 1.
    pub range: [Option<i8>; 2],
    /// The part of the label that follows from the key.
    pub key_label: &'static str,
    /// Its unit.
    pub unit: Unit,
    /// Whether it is one number or many.
    pub form: Form,
}

/// The form of a quantity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// One number.
    Number,
    /// A cumulative distribution over what is named.
    Distribution(&'static str),
    /// A value at each hour on the trace's clock.
    OverTime,
    /// A value at each percent of the GPU capacity that tasks have asked for.
    OverDemand,
    /// Three points for each job: the hours of its submission, start and end, each with its position.
    Schedule,
}

/// Key, label, unit and form, and the words that may follow the key.
type Entry = (&'static str, &'static str, Unit, Form, &'static [&'static [&'static str]]);

/// Beginning of the name of a class by width, which would otherwise be one by size.
pub(super) const WIDTH: &str = "width-";

const BANDS: &[&str] = &["monitoring", "production", "batch", "free"];
const PROD: &[&str] = &["prod", "non-prod"];
const RESOURCES: &[&str] = &["cpu", "ram", "disk", "gpu"];
const CAUSES: &[&str] = &["preemption", "machine-removed", "out-of-resources"];
const TASKS: Form = Form::Distribution("tasks");

const OF_REPLAY: &[Entry] = &[
    ("offered_load", "offered load", Unit::Share, Form::Number, &[]),
    ("placed_by_policy", "running CPU that the policy placed", Unit::Share, Form::Number, &[]),
    ("eviction_rate", "evictions per task-week", Unit::Number, Form::Number, &[CAUSES, PROD]),
    ("final_nodes", "nodes at the end", Unit::Number, Form::Number, &[]),
    ("final_nodes_in_use", "nodes in use at the end", Unit::Number, Form::Number, &[]),
    ("nodes_after_drain", "nodes after a safe drain", Unit::Number, Form::Number, &[]),
    ("task_wait_s", "task wait", Unit::Seconds, Form::Distribution("submissions"), &[BANDS]),
    ("job_slowdown", "bounded slowdown", Unit::Number, Form::Distribution("jobs"), &[]),
    ("schedule", "job", Unit::Number, Form::Schedule, &[]),
    ("waiting_tasks_over_time", "waiting tasks", Unit::Number, Form::OverTime, &[]),
    ("cpu_allocation_over_time", "CPU allocated", Unit::Share, Form::OverTime, &[]),
];

const OF_PACK: &[Entry] = &[
    ("machine_count", "machines", Unit::Number, Form::Number, &[]),
    ("task_count", "tasks", Unit::Number, Form::Number, &[]),
    ("placed_count", "placed tasks", Unit::Number, Form::Number, &[]),
    ("pending_count", "pending tasks", Unit::Number, Form::Number, &[]),
    ("pending_by_band", "pending tasks", Unit::Number, Form::Number, &[BANDS]),
    ("preempted_count", "preempted tasks", Unit::Number, Form::Number, &[]),
    ("machines_empty", "empty machines", Unit::Number, Form::Number, &[]),
    ("allocation", "allocation", Unit::Share, Form::Number, &[RESOURCES]),
    ("stranding", "stranded", Unit::Share, Form::Number, &[RESOURCES]),
    (
        "machine_allocation",
        "allocation",
        Unit::Share,
        Form::Distribution("machines"),
        &[&["cpu", "ram"]],
    ),
    ("cpu_limit", "CPU limit in cores", Unit::Number, TASKS, &[PROD]),
    ("memory_limit", "memory limit in GiB", Unit::Number, TASKS, &[PROD]),
    ("memory_per_core", "GiB per core", Unit::Number, TASKS, &[PROD]),
    ("median_cpu_limit", "median CPU limit in cores", Unit::Number, Form::Number, &[PROD]),
    ("median_memory_limit", "median memory limit in GiB", Unit::Number, Form::Number, &[PROD]),
];

const OF_COMPACT: &[Entry] = &[
    ("machines", "machines needed", Unit::Number, Form::Number, &[]),
    ("lower_bound", "lower bound", Unit::Number, Form::Number, &[]),
    ("spread", "share of a job on one machine", Unit::Share, Form::Number, &[]),
    ("compacted_size", "compacted size", Unit::Share, Form::Number, &[]),
    ("cell_count", "cells", Unit::Number, Form::Number, &[]),
    ("unfit_count", "tasks without room", Unit::Number, Form::Number, &[]),
    ("task_count", "tasks", Unit::Number, Form::Number, &[]),
];

const OF_INFLATE: &[Entry] = &[
    ("gpu_allocation", "GPUs allocated", Unit::Share, Form::Number, &[]),
    ("gpu_fragments", "fragments of all GPUs", Unit::Share, Form::Number, &[]),
    ("gpu_fragment_rate", "fragments of the free GPUs", Unit::Share, Form::Number, &[]),
    ("gpu_allocation_over_demand", "GPUs allocated", Unit::Share, Form::OverDemand, &[]),
    ("gpu_fragments_over_demand", "fragments of all GPUs", Unit::Share, Form::OverDemand, &[]),
    (
        "gpu_fragment_rate_over_demand",
        "fragments of the free GPUs",
        Unit::Share,
        Form::OverDemand,
        &[],
    ),
];

/// Shares that pass 100 % in a cell that is overcommitted or overloaded, or that has to grow.
const UNBOUNDED: [&str; 8] = [
    "allocation",
    "compacted_size",
    "cpu_allocation",
    "cpu_allocation_over_time",
    "goodput",
    "machine_allocation",
    "memory_allocation",
    "offered_load",
];

fn range(key: &str, unit: Unit) -> [Option<i8>; 2] {
    let is_bounded = key == "fairness" || unit == Unit::Share && !UNBOUNDED.contains(&key);
    match key {
        "wait_rank_correlation" => [Some(-1), Some(1)],
        "bounded_slowdown" => [Some(1), None],
        _ => [Some(0), is_bounded.then_some(1)],
    }
}

/// The direction in which a metric improves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    /// Lower values are better.
    Lower,
    /// Higher values are better.
    Higher,
}

const HIGHER_IS_BETTER: &str = "allocation cpu_allocation memory_allocation gpu_allocation empty_machines \
    machines_empty placed_count fairness goodput work_per_core_hour work_per_gpu_hour wait_rank_correlation";

/// The metrics that describe the workload or the setting, and so judge no policy.
const WITHOUT_DIRECTION: &str = "offered_load placed_by_policy machine_count task_count cell_count lower_bound \
    cost_lower_bound median_cpu_limit median_memory_limit machine_failures rack_failures recorded_wait_s \
    wait_over_recorded resizes";

/// Returns the direction in which a built-in metric improves; `None` if it has none, or is no single number.
#[must_use]
pub fn better(command: Command, name: &str) -> Option<Better> {
    quantity(command, name).ok().filter(|quantity| quantity.form == Form::Number)?;
    let is_among =
        |keys: &str| keys.split_whitespace().any(|key| name.split('.').next() == Some(key));
    if is_among(HIGHER_IS_BETTER) {
        Some(Better::Higher)
    } else {
        (!is_among(WITHOUT_DIRECTION)).then_some(Better::Lower)
    }
}

/// Returns a metric's label and a statistic as a paper has them on an axis: `Mean job wait`.
#[must_use]
pub fn title(label: &str, statistic: &str) -> String {
    let text = match (statistic, label.rsplit_once(", ")) {
        ("mean", _) => format!("mean {label}"),
        ("p50", _) => format!("median {label}"),
        ("max", _) => format!("maximum {label}"),
        _ if statistic.starts_with('p') => format!("{}th percentile of {label}", &statistic[1..]),
        (_, Some((name, "mean"))) => format!("mean {name}"),
        (_, Some((name, unit @ ("core-hours" | "GPU-hours")))) => format!("{name} ({unit})"),
        _ => label.to_owned(),
    };
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// Returns the metrics that are shown unless others are asked for, the most important one first.
#[must_use]
pub const fn main_metrics(command: Command) -> &'static [&'static str] {
    match command {
        Command::Replay => &["cpu_waiting", "wait_s.mean", "stranded_cpu", "preemptions"],
        Command::Pack => &["pending_count", "stranding.cpu", "stranding.ram"],
        Command::Compact => &["machines", "lower_bound"],
        Command::Inflate => &["gpu_allocation", "gpu_fragment_rate"],
    }
}

/// Describes a metric that the user computes. The ending `_s` or `_share` states its unit, as in built-in metrics.
#[must_use]
pub fn custom_quantity(name: &str) -> Quantity {
    // The ending may be that of the function, as in `wait_s.short`, or that of a key, as in `short.wait_s`.
    let without = |ending: &str| {
        let of_function = || {
            name.split_once(&format!("{ending}."))
                .map(|(function, key)| format!("{function}.{key}"))
        };
        name.strip_suffix(ending).map(str::to_owned).or_else(of_function)
    };
    let (words, unit, range) = match (without("_s"), without("_share")) {
        (Some(words), _) if !name.ends_with("_share") => (words, Unit::Seconds, [None; 2]),
        (_, Some(words)) => (words, Unit::Share, [Some(0), Some(1)]),
        _ => (name.to_owned(), Unit::Number, [None; 2]),
    };
    let label = words.replace('_', " ").replace('.', ", ");
    Quantity {
        title: title(&label, ""),
        label,
        range,
        key_label: "value",
        unit,
        form: Form::Number,
    }
}

/// Returns what a name stands for in the runs of a command.
///
/// # Errors
/// If it stands for nothing; the message says which names there are.
pub fn quantity(command: Command, name: &str) -> Result<Quantity, String> {
    let own = match command {
        Command::Replay => OF_REPLAY,
        Command::Pack => OF_PACK,
        Command::Compact => OF_COMPACT,
        Command::Inflate => OF_INFLATE,
    };
    let shared = METRICS.iter().filter(|_| command == Command::Replay);
    let (key, words) = match name.split('.').collect::<Vec<_>>().split_first() {
        Some((&key, words)) => (key, words.to_vec()),
        None => unreachable!("splitting gives at least one part"),
    };
    let of = |key_label: &'static str, unit, form, has_statistic: bool| {
        let words = words.iter().map(|word| match *word {
            "cpu" | "ram" | "gpu" => word.to_uppercase(),
            "1" => "1 task".to_owned(),
            size if SIZES.contains(&size) => format!("{size} tasks"),
            word => word.replace(WIDTH, "width "),
        });
        let words: Vec<String> = words.collect();
        let joined = |first: String, rest: &[String]| [&[first], rest].concat().join(", ");
        let title = match (key_label, words.split_first()) {
            (_, Some((statistic, groups))) if has_statistic => {
                joined(title(key_label, statistic), groups)
            }
            ("allocation", Some((resource, _))) => title(&format!("{resource} allocated"), ""),
            ("stranded", Some((resource, _))) => format!("Stranded {resource}"),
            _ => joined(title(key_label, ""), &words),
        };
        let (label, range) = (joined(key_label.to_owned(), &words), range(key, unit));
        Quantity { label, title, range, key_label, unit, form }
    };
    if let Some(&(_, label, unit, form, wanted)) = own.iter().find(|entry| entry.0 == key) {
        let fits =
            words.len() == wanted.len() && words.iter().zip(wanted).all(|(a, b)| b.contains(a));
        let syntax: String = wanted.iter().map(|words| format!(".{}", words.join("|"))).collect();
        return fits
            .then(|| of(label, unit, form, false))
            .ok_or(format!("{name:?}: write {key}{syntax}"));
    }
    if let Some(metric) = shared.clone().find(|metric| metric.key == key) {
        let (statistics, groups) = metric.parts();
        let widths =
            WIDTHS.iter().filter(|_| !statistics.is_empty()).map(|it| format!("{WIDTH}{it}"));
        let groups: Vec<String> = groups.into_iter().map(str::to_owned).chain(widths).collect();
        let is_group = |word: &&str| groups.iter().any(|it| it == word);
        let fits = match words.split_first().filter(|_| !statistics.is_empty()) {
            Some((statistic, rest)) => {
                statistics.contains(statistic) && rest.len() < 2 && rest.iter().all(is_group)
            }
            None => statistics.is_empty() && words.len() < 2 && words.iter().all(is_group),
        };
        let statistics = if statistics.is_empty() {
            String::new()
        } else {
            format!(".{}", statistics.join("|"))
        };
        let groups =
            if groups.is_empty() { String::new() } else { format!("[.{}]", groups.join("|")) };
        return fits
            .then(|| of(metric.label, metric.unit, Form::Number, !statistics.is_empty()))
            .ok_or(format!("{name:?}: write {key}{statistics}{groups}"));
    }
    let keys: Vec<&str> = shared.map(|it| it.key).chain(own.iter().map(|entry| entry.0)).collect();
    Err(format!("unknown metric {name:?}; known are {}", keys.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_of_directions_name_only_metrics() {
        let own = [OF_REPLAY, OF_PACK, OF_COMPACT].concat();
        for key in [HIGHER_IS_BETTER, WITHOUT_DIRECTION].into_iter().flat_map(str::split_whitespace)
        {
            let is_known = own.iter().any(|entry| entry.0 == key)
                || METRICS.iter().any(|metric| metric.key == key);
            assert!(is_known, "{key}");
        }
        assert_eq!(better(Command::Replay, "empty_machines"), Some(Better::Higher));
        assert_eq!(better(Command::Replay, "wait_s.p99.batch"), Some(Better::Lower));
        assert_eq!(better(Command::Compact, "lower_bound"), None);
        assert_eq!(better(Command::Replay, "job_slowdown"), None);
    }

    #[test]
    fn titles_read_as_on_an_axis() {
        for (command, name, expected) in [
            (Command::Replay, "wait_s.mean", "Mean job wait"),
            (Command::Replay, "wait_s.p99.batch", "99th percentile of job wait, batch"),
            (Command::Replay, "cpu_waiting.production", "CPU demand waiting, production"),
            (Command::Replay, "lost_work_core_hours", "Lost work (core-hours)"),
            (Command::Pack, "stranding.cpu", "Stranded CPU"),
            (Command::Pack, "allocation.disk", "Disk allocated"),
        ] {
            assert_eq!(quantity(command, name).unwrap().title, expected);
        }
    }
}
