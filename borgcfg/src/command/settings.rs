//! `settings`: shows the settings of a cell, and changes them.

use cell::live::{
    ExtendedOp, ExtendedSettings, ExtendedStatus, NamedSettings, Op, Rejected, Settings,
};
use cell::queue::QueueSettings;
use clap::Args;
use client::{Client, Error, Session};
use serde::Serialize;
use serde_json::Value;

use crate::failure::Failure;
use crate::options::Options;
use crate::output::answer;

/// Explanations of the settings, for the help.
const SETTINGS: &str = "\
Settings:
  cell_name                    name of the cell
  admins                       users with all permissions
  needs_quota                  whether jobs above the free band need quota
  poll_interval_ms             interval between a machine's status reports
  silent_after_ms              time without a report after which a machine counts as down, and its services move
  batch_silent_after_ms        time without a report after which a machine's batch tasks start elsewhere
  lost_evictions_per_second    maximum number of tasks rescheduled from lost machines per second
  mass_loss_permille           no tasks are rescheduled while more than this share of machines is down
  back_off_first_ms            restart delay after a task's first failure; doubles with each further failure
  back_off_max_ms              maximum restart delay
  failures_per_machine         number of failures on one machine after which a task is not placed there again
  reservation_hold_ms          how long a newly started task reserves its full limit
  reservation_margin_permille  margin that a task reserves above its usage after reservation_hold_ms
  dead_job_keep_ms             time for which ended jobs are kept
  dead_job_count_max           number of ended jobs that are kept
  session_keep_ms              time without a request after which a client's session ends
  policy                       placement policy; `fauxmaster policies` lists them
  migration_moves_per_hour     maximum moves per hour to make room for waiting tasks; 0 turns migration off
  migration_lost_ms_max        non-service tasks that have run this long are not moved, as they would start over
  time_limit_default_seconds   default time limit of non-service jobs below production; 0 uses the maximum
  time_limit_max_seconds       maximum time limit of non-service jobs below production; 0 means unlimited
  grace_max_seconds            maximum sum of a job's grace period and its time to drain traffic
  priority_max                 maximum priority of a job
  priority_max_users           per-user overrides of priority_max, such as ann:200,ops:450
  preemption_within_band       whether a task may preempt another task in the same priority band
  gpu_shares                   whether a task may request a fraction of a GPU
  services_queue               whether services below production use the batch queue (rules out allocs in those bands)";

const QUEUE_SETTINGS: &str = "\
Batch queue settings (listed only after you set one):
  queue                        discipline: fifo, fcfs, easy, easy-sjbf, conservative, sjf, srtf, tiresias,
                               tiresias-nsdi, drf, fair-share, slurm, or nothing
  queue_weights                weights of users under drf and fair-share, such as ann:2,bob:3; others have 1
  queue_half_life_ms           half-life of past usage
  queue_thresholds_ms          GPU times (CPU times without GPUs) at which tiresias demotes a job";

#[derive(Args, Debug)]
#[command(after_long_help = format!("{SETTINGS}\n\n{QUEUE_SETTINGS}"))]
pub(crate) struct SettingsArgs {
    /// Settings to change; the items of a list are separated by commas
    #[arg(value_name = "NAME=VALUE")]
    changes: Vec<String>,
}

pub(crate) async fn run(
    args: &SettingsArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let mut settings = client.cell().await?.settings;
    let status = client.extended().await?.unwrap_or_default();
    let (of_extended, others) = split_extended(&status, &args.changes)?;
    let mut extended = status.settings;
    let (of_queue, of_cell): (Vec<String>, Vec<String>) =
        others.into_iter().partition(|change| change.starts_with("queue"));
    let mut queue = match super::queue::ask(client, false).await {
        Ok(queue) => queue.settings,
        // An older master has no batch queue.
        Err(_) if of_queue.is_empty() => QueueSettings::default(),
        Err(failure) => return Err(failure),
    };
    settings = changed(&settings, &of_cell)?;
    of_queue.iter().try_for_each(|change| change_queue(&mut queue, change))?;
    let ops = [
        (!of_extended.is_empty()).then(|| ExtendedOp::Set(of_extended).into()),
        (!of_queue.is_empty()).then(|| Op::ConfigureQueue(queue.clone())),
        (!of_cell.is_empty()).then(|| Op::Configure(settings.clone())),
    ];
    for op in ops.into_iter().flatten() {
        let done = Session::open(&mut *client, options.user()?).await?.change(op).await;
        // Only the master knows which policies and disciplines there are. An unknown one is bad input nevertheless.
        if let Err(Error::Rejected(it @ Rejected::Invalid { .. })) = done {
            return Err(Failure::BadInput(it.to_string()));
        }
        done?;
    }
    if !args.changes.is_empty() {
        // The value in effect for batch tasks may follow from `silent_after_ms`.
        extended = client.extended().await?.map(|status| status.settings).unwrap_or_default();
    }
    let queue = (queue != QueueSettings::default()).then(|| Queue {
        queue: queue.discipline.unwrap_or_default(),
        queue_weights: queue
            .weights
            .iter()
            .map(|(user, weight)| format!("{user}:{weight}"))
            .collect(),
        queue_half_life_ms: queue.half_life_ms,
        queue_thresholds_ms: queue.thresholds_ms,
    });
    answer(options.json, &All { settings, extended, queue }, settings_text)
}

#[derive(Serialize)]
struct All {
    #[serde(flatten)]
    settings: Settings,
    #[serde(flatten)]
    extended: NamedSettings,
    #[serde(flatten)]
    queue: Option<Queue>,
}

/// The settings of the batch queue under the names that they have here.
#[derive(Serialize)]
struct Queue {
    queue: String,
    queue_weights: Vec<String>,
    queue_half_life_ms: u64,
    queue_thresholds_ms: Vec<u64>,
}

/// Returns the extended settings that get another value than they have, and the changes of all other settings. The master
/// checks the values, because it may know more settings than this program.
fn split_extended(
    status: &ExtendedStatus,
    changes: &[String],
) -> Result<(NamedSettings, Vec<String>), Failure> {
    let present = &status.settings;
    let (mut changed, mut others) = (NamedSettings::new(), Vec::new());
    for change in changes {
        let (name, text) = change.split_once('=').unwrap_or_default();
        if let Some(old) = present.get(name) {
            changed.insert(name.to_owned(), value_like(old, text));
        } else if ExtendedSettings::default().by_name().contains_key(name) {
            let problem =
                format!("setting `{name}`: the master runs a version that does not know it");
            return Err(Failure::BadInput(problem));
        } else {
            others.push(change.clone());
        }
    }
    // Stating the batch silence has an effect even with its present value: it no longer follows `silent_after_ms`.
    let is_pinned = |name: &str| name == "batch_silent_after_ms" && status.rules >= 6;
    changed.retain(|name, value| present.get(name) != Some(value) || is_pinned(name));
    Ok((changed, others))
}

/// Reads a value of the type that a setting has now.
fn value_like(old: &Value, text: &str) -> Value {
    match old {
        Value::String(_) => Value::String(text.to_owned()),
        Value::Array(_) => {
            let items = text.split(',').filter(|item| !item.is_empty());
            Value::Array(items.map(|item| Value::String(item.to_owned())).collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => {
            serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.to_owned()))
        }
    }
}

fn change_queue(settings: &mut QueueSettings, change: &str) -> Result<(), Failure> {
    let bad = |problem: String| Failure::BadInput(problem);
    let (name, text) =
        change.split_once('=').ok_or_else(|| bad(format!("{change:?} is not NAME=VALUE")))?;
    let items = || text.split(',').filter(|item| !item.is_empty());
    let wrong = |expected: &str| bad(format!("setting `{name}`: expected {expected}"));
    match name {
        "queue" => settings.discipline = items().next().map(|_| text.to_owned()),
        "queue_weights" => {
            let weight = |item: &str| {
                item.rsplit_once([':', '='])
                    .and_then(|it| Some((it.0.to_owned(), it.1.parse().ok()?)))
            };
            settings.weights = items()
                .map(weight)
                .collect::<Option<_>>()
                .ok_or_else(|| wrong("USER:N, such as ann:2"))?;
        }
        "queue_half_life_ms" => {
            settings.half_life_ms = text.parse().map_err(|_| wrong("a number"))?
        }
        "queue_thresholds_ms" => {
            settings.thresholds_ms =
                items().map(str::parse).collect::<Result<_, _>>().map_err(|_| wrong("numbers"))?;
        }
        _ => {
            return Err(bad(format!(
                "there is no setting {name:?}; `borgcfg settings --help` lists all"
            )));
        }
    }
    settings.check().map_err(|error| bad(format!("setting `{name}`: {}", error.problem)))
}

fn changed(settings: &Settings, changes: &[String]) -> Result<Settings, Failure> {
    let bad = |problem: String| Failure::BadInput(problem);
    let mut all = serde_json::to_value(settings).map_err(|error| bad(error.to_string()))?;
    for change in changes {
        let (name, text) =
            change.split_once('=').ok_or_else(|| bad(format!("{change:?} is not NAME=VALUE")))?;
        let slot = all.get_mut(name).ok_or_else(|| {
            bad(format!("there is no setting {name:?}; `borgcfg settings` lists all"))
        })?;
        *slot = value_like(slot, text);
    }
    let changed: Settings = serde_path_to_error::deserialize(all)
        .map_err(|error| bad(format!("setting `{}`: {}", error.path(), error.inner())))?;
    changed.check().map_err(|error| bad(error.to_string()))?;
    Ok(changed)
}

fn settings_text(settings: &impl Serialize) -> String {
    let Ok(Value::Object(all)) = serde_json::to_value(settings) else { return String::new() };
    let lines = all.into_iter().map(|(name, value)| match value {
        Value::String(text) => format!("{name}={text}"),
        Value::Array(items) => {
            let text = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
            let items: Vec<String> = items.iter().map(text).collect();
            format!("{name}={}", items.join(","))
        }
        value @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_)) => {
            format!("{name}={value}")
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn change(text: &str) -> Result<Settings, String> {
        changed(&Settings::default(), &[text.to_owned()]).map_err(|failure| failure.to_string())
    }

    #[test]
    fn settings_are_changed_by_name_and_read_as_they_are_printed() {
        assert_eq!(change("poll_interval_ms=500").unwrap().poll_interval_ms, 500);
        assert_eq!(change("admins=ann,bob").unwrap().admins, ["ann", "bob"]);
        assert_eq!(change("cell_name=5").unwrap().cell_name, "5");
        assert!(!change("needs_quota=false").unwrap().needs_quota);
        let settings = Settings { admins: vec!["ann".to_owned()], ..Settings::default() };
        let lines: Vec<String> = settings_text(&settings).lines().map(str::to_owned).collect();
        assert_eq!(changed(&Settings::default(), &lines).unwrap(), settings);
    }

    #[test]
    fn the_help_explains_every_setting() {
        let names: Vec<&str> =
            SETTINGS.lines().skip(1).filter_map(|line| line.split_whitespace().next()).collect();
        let extended = ExtendedSettings::default().by_name();
        let all = settings_text(&All { settings: Settings::default(), extended, queue: None });
        let all: Vec<&str> = all.lines().filter_map(|line| line.split('=').next()).collect();
        assert_eq!(
            BTreeSet::from_iter(names.iter().copied()),
            BTreeSet::from_iter(all.iter().copied())
        );
    }

    #[test]
    fn the_batch_queue_has_settings_of_its_own() {
        let mut settings = QueueSettings::default();
        for change in ["queue=drf", "queue_weights=ann:2,bob=3", "queue_thresholds_ms=1000,5000"] {
            change_queue(&mut settings, change).unwrap();
        }
        assert_eq!(
            (settings.weight("bob"), settings.weight("eve"), settings.thresholds_ms.len()),
            (3, 1, 2)
        );
        change_queue(&mut settings, "queue=").unwrap();
        assert_eq!(settings.discipline, None);
        for change in
            ["queue_weights=ann", "queue_weights=ann:0", "queue_half_life_ms=1", "queues=1"]
        {
            assert!(change_queue(&mut settings.clone(), change).is_err(), "{change}");
        }
    }

    #[test]
    fn only_extended_settings_that_change_are_sent_and_the_master_says_which_there_are() {
        let mut present = ExtendedStatus::default();
        present.settings =
            NamedSettings::from([("newer".to_owned(), 1.into()), ("same".to_owned(), 2.into())]);
        let changes = ["newer=5", "same=2", "policy=e-pvm"].map(str::to_owned);
        let (changed, others) = split_extended(&present, &changes).unwrap();
        assert_eq!(changed, NamedSettings::from([("newer".to_owned(), 5.into())]));
        assert_eq!(others, ["policy=e-pvm"]);
        let older = split_extended(&present, &["migration_moves_per_hour=1".to_owned()]);
        assert!(older.unwrap_err().to_string().contains("does not know it"));
    }

    #[test]
    fn what_is_wrong_is_named() {
        for (text, part) in [
            ("poll=1", "no setting \"poll\""),
            ("poll_interval_ms", "NAME=VALUE"),
            ("poll_interval_ms=soon", "`poll_interval_ms`"),
            ("poll_interval_ms=1", "poll_interval_ms"),
        ] {
            let problem = change(text).unwrap_err();
            assert!(problem.contains(part), "{problem}");
        }
    }
}
