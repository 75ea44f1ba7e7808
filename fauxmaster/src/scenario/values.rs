//! Values of a scenario's options, as the command line and files have them.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use cell::Band;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use replay::DecisionTime;
use scheduler::UsageRatio;
use serde::{Deserialize, Serialize};

use crate::args::RatioArg;
use crate::replay::{TimeArg, written_as_text};

/// The ids of the options that a command line has, as opposed to those with their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Given(BTreeSet<String>);

impl Given {
    /// Whether the user wrote an option, such as `usage_ratio`.
    #[must_use]
    pub fn has(&self, id: &str) -> bool {
        self.0.contains(id)
    }
}

impl FromArgMatches for Given {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_written = |id: &String| matches.value_source(id) == Some(ValueSource::CommandLine);
        Ok(Self(matches.ids().map(ToString::to_string).filter(is_written).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.append(&mut Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}

/// Adds no option. Clap takes each value out of the matches as it reads it, so this sees only the
/// options of the fields behind it.
impl Args for Given {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// A decision time: `job=0.1s,task=5ms`. A part that is left out is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct DecisionTimeArg {
    job: TimeArg,
    task: TimeArg,
}

impl From<DecisionTimeArg> for DecisionTime {
    fn from(DecisionTimeArg { job, task }: DecisionTimeArg) -> Self {
        Self { job_us: job.micros(), task_us: task.micros() }
    }
}

impl FromStr for DecisionTimeArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let (mut job, mut task) = (None, None);
        for part in text.split(',') {
            let (slot, time) = match part.split_once('=').map(|(name, time)| (name.trim(), time)) {
                Some(("job", time)) if job.is_none() => (&mut job, time),
                Some(("task", time)) if task.is_none() => (&mut task, time),
                _ => bail!("write job=TIME,task=TIME, such as job=0.1s,task=5ms"),
            };
            let time: TimeArg = time.parse()?;
            ensure!(time.0 <= Duration::from_secs(3600), "a decision takes at most 1h");
            *slot = Some(time);
        }
        let [job, task] = [job, task].map(|time| time.unwrap_or(TimeArg(Duration::ZERO)));
        Ok(Self { job, task })
    }
}

impl fmt::Display for DecisionTimeArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "job={},task={}", self.job, self.task)
    }
}

/// The reservation ratio of a band: `batch:cpu=0.9,ram=0.8`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BandRatioArg {
    /// The band.
    pub band: Band,
    /// Reservation over limit.
    pub ratio: UsageRatio,
}

impl FromStr for BandRatioArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let (name, ratio) = text.split_once(':').context("write BAND:cpu=C,ram=R")?;
        let band = Band::ALL.into_iter().find(|band| band.name() == name.trim());
        let band = band
            .with_context(|| format!("the bands are {}", Band::ALL.map(Band::name).join(", ")))?;
        Ok(Self { band, ratio: ratio.parse::<RatioArg>()?.0 })
    }
}

impl fmt::Display for BandRatioArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [cpu, ram] = [self.ratio.cpu_permille, self.ratio.ram_permille].map(f64::from);
        write!(f, "{}:cpu={},ram={}", self.band.name(), cpu / 1e3, ram / 1e3)
    }
}

written_as_text!(DecisionTimeArg, BandRatioArg);
