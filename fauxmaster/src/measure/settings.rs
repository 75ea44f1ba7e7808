//! The settings of a run as they take effect: its options with all defaults, and what its policy brings with it.
//!
//! A study compares these to name the differences that its author did not ask for. A new option of a replay is among
//! the settings without a change here. Only a rule that a policy can bring by itself needs a line in `of_policy`.

use std::collections::BTreeMap;

use cell::GPU_DEVICE;

use scheduler::stage::Preemption;
use scheduler::{Policy, QueueOrder};
use serde_json::Value;

use super::{Input, Read, Setup, Shape};
use crate::args::{PolicyArgs, QueueName, StartName};

use crate::run::Run;
use crate::run::choices::AfterEvictionName;

/// Settings by the name of the option that sets them. An option that is off or unset is missing. `None` means that the
/// user's own hook replaces the setting, so that it cannot be compared.
pub type Settings = BTreeMap<String, Option<String>>;

/// The options that a user always chooses, and that other options such as `--cluster` become a part of.
const CHOSEN: [&str; 3] = ["trace", "policy", "seed"];

/// Returns the settings of a run, or `None` for a recorded schedule, which has none. `custom` takes the place of the named
/// policy.
///
/// # Errors
/// If there is no such policy.
pub fn settings_of(
    setup: &Setup,
    input: &Input,
    custom: Option<Policy>,
) -> anyhow::Result<Option<Settings>> {
    let custom = setup.with_model_of_real(custom);
    let (mut settings, policy) = match &setup.shape {
        Shape::Replay(run) if run.is_recorded() => return Ok(None),
        Shape::Replay(run) => {
            let options = run.options(custom)?;
            let Read::History(work) = &input.0 else { anyhow::bail!("a replay has a history") };
            // On a pool, no policy decides anything.
            if !work.recording.nodes.is_empty() {
                return Ok(Some(of_replay(run, &options, true)));
            }
            (of_replay(run, &options, work.recording.gangs), options.policy)
        }
        Shape::Pack(shape) => {
            let policy = shape.options(custom)?.policy;
            (of_packing(&shape.policy, &policy), policy)
        }
        Shape::Compact(shape, _) => {
            let policy = shape.options(custom)?.policy;
            (of_packing(&shape.policy, &policy), policy)
        }
        Shape::Inflate(shape) => (Settings::new(), shape.policy_or(custom)?),
    };
    settings.extend(of_policy(&policy, input));
    let may_preempt = match &setup.shape {
        Shape::Replay(_) => true,
        Shape::Pack(shape) => shape.start != StartName::Empty,
        Shape::Compact(..) | Shape::Inflate(_) => false,
    };
    settings.retain(|option, _| may_preempt || option != "preemption");
    Ok(Some(settings))
}

fn of_replay(run: &Run, options: &replay::Options, has_gangs: bool) -> Settings {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut settings = Settings::new();
    for (id, value) in run.to_json().into_iter().filter(|(id, _)| !CHOSEN.contains(&id.as_str())) {
        let value = match value {
            Value::Null | Value::Bool(false) => continue,
            Value::Bool(true) => "on".to_owned(),
            Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(","),
            Value::Number(_) | Value::String(_) | Value::Object(_) => text(&value),
        };
        settings.insert(id.replace('_', "-"), Some(value));
    }

    let abilities = options.policy.abilities();
    // Kubernetes' back-off is a part of that scheduler, and no other order.
    if run.order().is_none_or(|order| order == QueueName::Policy) {
        let is_fifo = has_gangs || abilities.has_own_queue && !run.has_master_rules();
        let order = if is_fifo { "fifo" } else { name_of(options.queue) };
        settings.insert("queue".to_owned(), Some(order.to_owned()));
    }
    // Such a discipline suspends jobs by definition.
    if run.suspends() && run.after_eviction == Some(AfterEvictionName::Suspend) {
        settings.insert("after-eviction".to_owned(), None);
    }
    if run.reclaim.is_some() && !abilities.reclaims {
        settings.insert("accounting".to_owned(), Some("limits".to_owned()));
    }
    settings
}

/// No default of a packing depends on another option, so only the queue can differ without a cause in the options.
fn of_packing(args: &PolicyArgs, policy: &Policy) -> Settings {
    let order = match args.queue {
        Some(QueueName::LargestFirst) => "largest-first",
        _ => name_of(args.queue().for_policy(policy)),
    };
    Settings::from([("queue".to_owned(), Some(order.to_owned()))])
}

const fn name_of(order: QueueOrder) -> &'static str {
    match order {
        QueueOrder::RoundRobin => "round-robin",
        QueueOrder::Fifo => "fifo",
    }
}

/// Returns the rules that a policy brings beside its score.
fn of_policy(policy: &Policy, input: &Input) -> Settings {
    let abilities = policy.abilities();
    let has_hook = |names| policy.hooks().is_some_and(|hooks| hooks.first_of(names).is_some());
    let mut settings = Settings::new();
    let mut set = |option: &str, value: Option<&str>| {
        settings.insert(option.to_owned(), value.map(str::to_owned))
    };

    if has_hook(&["order", "schedule"]) {
        set("queue", None);
    }
    if policy.preemption() == Preemption::Policy {
        set("preemption", own_preemption(policy));
    }
    if abilities.reads_pods && shares_gpus(input) {
        set("whole-gpus", Some("on"));
    }
    settings
}

/// Names the rule of preemption that a policy brings; `None` if a hook chooses the victims.
pub(crate) fn own_preemption(policy: &Policy) -> Option<&'static str> {
    let abilities = policy.abilities();
    match () {
        () if policy.hooks().is_some_and(|hooks| hooks.first_of(&["victims"]).is_some()) => None,
        () if abilities.weighs_losses => Some("least loss"),
        () if abilities.plans => Some("borg"),
        () => Some("kubernetes"),
    }
}

/// Whether some task asks for a part of a GPU.
fn shares_gpus(input: &Input) -> bool {
    let cell = match &input.0 {
        Read::History(work) => &work.recording.cell,
        Read::Moment(trace) => &trace.cell,
    };
    cell.tasks().any(|(.., task)| !task.limit.gpu.total().0.is_multiple_of(GPU_DEVICE.0))
}
