//! The options of Omega's schedulers.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use replay::{Commit, Conflicts, DecisionTime, Options, Schedulers};
use serde::{Deserialize, Serialize};

use super::DecisionTimeArg;
use crate::replay::{written, written_as_text};

/// The default of the Omega paper (EuroSys '13, §4), estimated from Google's scheduler of the time.
pub(super) const DECISION_TIME: DecisionTime = DecisionTime { job_us: 100_000, task_us: 5000 };

/// Most batch schedulers. Our limit; the paper goes up to 32.
const BATCH_MAX: u16 = 1024;

/// Who places arriving jobs, if not the policy's usual passes.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SchedulersArgs {
    /// Omega's shared state: N batch schedulers and one for production's services each plan one job at a
    /// time on a snapshot, without preemption, and commit after --decision-time [default there:
    /// job=100ms,task=5ms]. `monolithic` is one such scheduler for all jobs.
    #[arg(long, value_name = "N|monolithic")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedulers: Option<SchedulersArg>,
    /// Decision time for services, instead of --decision-time.
    #[arg(long, value_name = "job=TIME,task=TIME", requires = "schedulers")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_decision_time: Option<DecisionTimeArg>,
    /// What makes a scheduler's claim on a machine a conflict [default: fine]
    #[arg(long, value_enum, requires = "schedulers")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conflicts: Option<ConflictsName>,
    /// What is left of a transaction with a conflict [default: incremental; all-or-nothing for gangs]
    #[arg(long, value_enum, requires = "schedulers")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitName>,
}

/// How conflicts are detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ConflictsName {
    /// The task no longer fits there.
    Fine,
    /// Also any task that has started there since the snapshot.
    Coarse,
}

/// How transactions are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum CommitName {
    /// The claims without a conflict.
    Incremental,
    /// Nothing.
    AllOrNothing,
}

/// A number of batch schedulers, or `monolithic`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SchedulersArg(u16);

impl FromStr for SchedulersArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        if text.trim() == "monolithic" {
            return Ok(Self(0));
        }
        let count = text.trim().parse().ok().filter(|count| (1..=BATCH_MAX).contains(count));
        count.map(Self).with_context(|| {
            format!("write a number of batch schedulers from 1 to {BATCH_MAX}, or monolithic")
        })
    }
}

impl fmt::Display for SchedulersArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => f.write_str("monolithic"),
            count => count.fmt(f),
        }
    }
}

written_as_text!(SchedulersArg);

impl SchedulersArgs {
    pub(super) fn schedulers(&self) -> Option<Schedulers> {
        let mut schedulers = Schedulers::default();
        schedulers.batch_count = self.schedulers?.0;
        schedulers.service_time = self.service_decision_time.map(Into::into);
        if self.conflicts == Some(ConflictsName::Coarse) {
            schedulers.conflicts = Conflicts::Coarse;
        }
        if self.commit == Some(CommitName::AllOrNothing) {
            schedulers.commit = Commit::AllOrNothing;
        }
        Some(schedulers)
    }

    /// Refuses policies that cannot plan one job on a snapshot.
    pub(super) fn check(&self, options: &Options, has_gangs: bool) -> anyhow::Result<()> {
        if self.schedulers.is_none() {
            return Ok(());
        }
        let name = options.name();
        ensure!(
            !options.policy.is_kubernetes(),
            "--schedulers: {name} binds pod by pod from kube-scheduler's own queue"
        );
        ensure!(options.search_steps.is_none(), "--schedulers: {name} plans whole passes");
        ensure!(
            !(has_gangs && self.commit == Some(CommitName::Incremental)),
            "--commit incremental: the gangs of a job log start as a whole"
        );
        Ok(())
    }

    /// Returns the options as on the command line.
    pub(super) fn changes(&self) -> String {
        let all = [
            ("schedulers", self.schedulers.map(String::from)),
            ("service-decision-time", self.service_decision_time.map(String::from)),
            ("conflicts", self.conflicts.and_then(written)),
            ("commit", self.commit.and_then(written)),
        ];
        all.into_iter().filter_map(|(name, value)| Some(format!(" --{name} {}", value?))).collect()
    }
}
