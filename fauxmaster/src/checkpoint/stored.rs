//! The headers of earlier releases. That of releases up to `c19999f` has some options as Rust prints them, and others under `options`.

use anyhow::{Context, bail};
use scheduler::{QueueOrder, UsageRatio};
use serde::Deserialize;
use serde_json::Value;

use crate::args::{AccountingName, QueueName, RatioArg};
use crate::kube::config::policy_by_name;
use crate::run::{Edition, Run, RunConfig};

pub(super) fn is_its(stored: &Value) -> bool {
    stored["options"].is_object()
}

/// Gives a command the defaults under which it wrote the file. Up to `c19999f`, no job log was a pool, the preset had other
/// values, and at first every trace was charged Google's usage ratios.
pub(super) fn keep_defaults(stored: &Value, config: &mut RunConfig) {
    if stored
        .get("edition")
        .is_none_or(|edition| Edition::deserialize(edition).is_ok_and(|it| it == Edition::V0_6))
    {
        config.edition = Edition::V0_6;
    }
    if !is_its(stored) {
        super::config_of(stored).iter().for_each(|stored| config.keep_former_values(stored));
        return;
    }
    config.per_processor = true;
    config.apply_preset_of_0_3();
    let google = RatioArg(UsageRatio::GOOGLE_2011_SAMPLE);
    if accounting(stored).is_ok_and(|it| it == (Some(AccountingName::Reclaimed), Some(google))) {
        config.accounting.get_or_insert(AccountingName::Reclaimed);
    }
}

/// Returns the options in the header. It has the order of the queue and not how that was asked for, so `ours` tells which
/// of the words for that order to take. It lacks `--lenient`.
pub(super) fn config(stored: &Value, ours: &Run) -> anyhow::Result<RunConfig> {
    let mut flat = stored.as_object().context("they are no object")?.clone();
    flat.retain(|name, _| !["options", "accounting", "queue"].contains(&name.as_str()));
    flat.extend(stored["options"].as_object().cloned().unwrap_or_default());
    let config = super::config_of(&flat.into())?;
    let (accounting, usage_ratio) = accounting(stored)?;
    let (order, name) = match stored["queue"].as_str() {
        Some("RoundRobin") => (QueueOrder::RoundRobin, "round-robin"),
        _ => (QueueOrder::Fifo, "fifo"),
    };
    let base = ours.policy_name().trim_end_matches(replay::Options::OPTIMISED);
    let is_own_order = ours.order() == Some(QueueName::Policy)
        && policy_by_name(base).is_ok_and(|it| it.order_in_cell() == order);
    let queue = if is_own_order { ours.queue.clone() } else { Some(name.to_owned()) };
    Ok(RunConfig {
        accounting,
        usage_ratio,
        queue,
        per_processor: true,
        lenient: ours.lenient,
        ..config
    })
}

/// Reads `Limits`, or `Reclaimed(UsageRatio { cpu_permille: 270, ram_permille: 790 })`. `Recorded` follows from `--reclaim`.
fn accounting(stored: &Value) -> anyhow::Result<(Option<AccountingName>, Option<RatioArg>)> {
    let text = stored["accounting"].as_str().unwrap_or_default();
    let mut numbers = text.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok());
    let ratio = numbers.next().zip(numbers.next());
    let ratio = ratio
        .map(|(cpu_permille, ram_permille)| RatioArg(UsageRatio { cpu_permille, ram_permille }));
    let name = match text.split('(').next() {
        Some("Limits") => Some(AccountingName::Limits),
        Some("Reclaimed") => Some(AccountingName::Reclaimed),
        Some("RightSized") => Some(AccountingName::RightSized),
        Some("Recorded") => None,
        _ => bail!("{text:?} is no accounting"),
    };
    Ok((name, ratio))
}
