//! The values that a random combination gives the options of a replay.
//!
//! Flags, options with a list of values, times, counts and factors need no entry here.

use clap::{Arg, Command};
use rand::RngExt;

use super::workload::Workload;
use super::{Random, pick};

/// The options that say how the files of the workload are read, and the one that every case has.
const NOT_DRAWN: [&str; 6] =
    ["trace", "cluster", "columns", "slurm-conf", "rent-after", "check-invariants"];

/// The options that are drawn first, because other options or the workload need them.
const FIRST: [&str; 4] = ["warm-up", "autoscaler", "recorded", "catalogue"];

/// An option with the values that it may get.
pub(super) struct Choice {
    name: String,
    /// Empty for a flag. `@` stands for the folder of the workload.
    values: Vec<String>,
    /// Whether the values come from a registry, so that each of them has to be tried.
    is_registry: bool,
}

/// Returns a choice for each option of the parser.
pub(super) fn choices(parser: &Command) -> Vec<Choice> {
    let mut choices: Vec<Choice> = parser.get_arguments().filter_map(Choice::of).collect();
    choices.sort_by_key(|choice| {
        FIRST.iter().position(|name| *name == choice.name).unwrap_or(FIRST.len())
    });
    choices
}

impl Choice {
    fn of(option: &Arg) -> Option<Self> {
        let name = option.get_long().filter(|name| !NOT_DRAWN.contains(name))?.to_owned();
        if !option.get_action().takes_values() {
            return Some(Self { name, values: Vec::new(), is_registry: false });
        }

        let mut values: Vec<String> = if name == "policy" {
            policies()
        } else {
            option.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect()
        };
        let is_registry = !values.is_empty();
        if !is_registry {
            let kind = option.get_value_names().unwrap()[0].as_str();
            values = samples(&name, kind).split(' ').map(str::to_owned).collect();
        }
        Some(Self { name, values, is_registry })
    }

    /// Returns the arguments that some case has to have.
    pub(super) fn variants(&self) -> Vec<String> {
        if self.is_registry {
            self.values.iter().map(|value| format!("--{}={value}", self.name)).collect()
        } else {
            vec![format!("--{}", self.name)]
        }
    }

    /// Returns the option with a random value, or nothing.
    pub(super) fn draw(&self, random: &mut Random, workload: &Workload) -> Vec<String> {
        if !random.random_bool(chance(&self.name, workload)) {
            return Vec::new();
        }
        if self.values.is_empty() {
            return vec![format!("--{}", self.name)];
        }

        let folder = workload.site.folder.path().to_str().unwrap();
        let value = pick(random, &self.values).replace('@', folder);
        let mut arguments = vec![format!("--{}={value}", self.name)];
        if self.name == "catalogue" {
            let autoscalers = ["per-task", "cluster-autoscaler-style", "karpenter-style"];
            arguments.push(format!("--autoscaler={}", pick(random, &autoscalers)));
        }
        if value == "wait-then-rent" {
            arguments.push(format!("--rent-after={}", pick(random, &["5m", "1m/core"])));
        }
        arguments
    }
}

/// Returns all built-in policies, with more weight on Kubernetes' pass, `least-loss` and the optimizer.
fn policies() -> Vec<String> {
    let built_in = scheduler::policies().into_iter().filter(|policy| !policy.is_own());
    let more = [
        "kube-default",
        "kube-default",
        "kube-default+optimizer",
        "borg-hybrid+optimizer",
        "least-loss",
        "least-loss+optimizer",
    ];
    built_in.map(|policy| policy.name().to_owned()).chain(more.map(str::to_owned)).collect()
}

/// Returns values for an option, with spaces between them. `kind` is the placeholder in its help.
fn samples(name: &str, kind: &str) -> &'static str {
    match (name, kind) {
        ("warm-up", _) => "0s 0s 0s 5m",
        ("until" | "for", _) => "1h 5h",
        ("from" | "sample-every" | "half-life" | "thresholds", _) => "15m 30m",
        ("checkpoint-interval", _) => "100s 5m",
        ("offered-load", _) => "0.7 1.1",
        ("speeds", _) => "@/speeds.csv",
        ("speeds-relative-to", _) => "a b",
        ("series-start", _) => "2025-03-04",
        ("spot-series", _) => "@/spot.csv",
        ("usage", _) => "@/usage.csv @/usage.csv model",
        ("right-size", _) => "p90 peak,cpu=0.5,ram=0.8",
        ("machine-mtbf" | "rack-mtbf", _) => "40m 3h",
        ("repair-time", _) => "0s 2m 30h",
        ("redeploy", _) => "20m",
        ("carbon", _) => "@/carbon.csv",
        ("catalogue", _) => "@/catalogue.csv",
        ("migrate", _) => "0s 5s 30s 2m restart restart",
        ("draw-priorities", _) => "production=30%,batch=30%,free=40%",
        (_, "TIME") => "0s 5s 30s 2m",
        (_, "N" | "SEED") => "1 2 3",
        (_, "FACTOR") => "0.5 2",
        (_, "RATE") => "0.5 2",
        (_, "SHARE") => "0.2% 10%",
        (_, "STEPS") => "50steps",
        (_, "N|monolithic") => "2 monolithic",
        (_, "USER=N") => "ann=3",
        (_, "cpu=C,ram=R") => "cpu=0.5,ram=0.5",
        (_, "BAND:cpu=C,ram=R") => "batch:cpu=0.4,ram=0.6",
        (_, "job=TIME,task=TIME") => "job=2s,task=100ms",
        (_, "TIME/EVERY") => "100s/1000s",
        _ => panic!("--{name} takes a new kind of value, {kind}: add examples to `samples`"),
    }
}

/// Returns the probability that a case tries an option. Options that need another option or much of the engine get more.
fn chance(name: &str, workload: &Workload) -> f64 {
    match name {
        "warm-up" => 1.0,
        "autoscaler" | "spot-series" | "spot-rate" if !workload.is_for_rent => 0.0,
        "catalogue" if !workload.is_for_rent => 0.3,
        "speeds" if workload.is_elastic => 0.9,
        "autoscaler" | "policy" => 0.85,
        "queue" | "spot-series" | "start" | "drain" | "conflicts" | "commit" => 0.6,
        "rules" | "migrate" | "speeds" | "gang-rack" | "after-eviction" | "spot-rate" => 0.3,
        "thresholds" | "half-life" | "weights" | "budget" | "reclaim" => 0.25,
        "start-delay" | "grace-period" | "pass-every" | "schedulers" | "preemption" => 0.25,
        "usage" | "usage-clock" | "right-size" | "repair-time" => 0.4,
        "max-cpu-unserved" | "max-memory-shortage" => 0.8,
        "fewest-machines" | "machine-mtbf" => 0.2,
        "recorded" | "until" | "for" | "from" | "cells" | "preset" => 0.04,
        _ => 0.12,
    }
}
