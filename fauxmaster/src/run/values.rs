//! The values of options that have a syntax of their own. Files have them as the command line does.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use cell::Band;
use jiff::{SignedDuration, Span, SpanRelativeTo};
use replay::priorities::BandShare;
use replay::right_size::RightSizing;
use replay::what_if::Factor;
use replay::{Away, DecisionTime};
use scheduler::UsageRatio;
use serde::{Deserialize, Serialize};

use crate::args::RatioArg;

/// Most batch schedulers. Our limit; the paper goes up to 32.
const BATCH_MAX: u16 = 1024;

/// A factor as written on the command line: `1.2`, `2x` or `95%`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct FactorArg(pub Factor);

impl fmt::Display for FactorArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Factor(thousandths) = self.0;
        let text = format!("{}.{:03}", thousandths / 1000, thousandths % 1000);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl FromStr for FactorArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        /// More of it does not fit into memory, or means nothing.
        const MAX: u64 = 100_000;
        let number = text.trim().trim_end_matches(['x', 'X']);
        let thousandths = in_parts(number, 1000).ok().filter(|&thousandths| thousandths <= MAX);
        let thousandths =
            thousandths.context("write a factor from 0 to 100, such as 1.2, 2x or 95%")?;
        Ok(Self(Factor(thousandths)))
    }
}

/// An offered load as written on the command line: `0.95`, or `none` for that of the trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct LoadArg(pub Option<FactorArg>);

impl fmt::Display for LoadArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(load) => load.fmt(f),
            None => f.write_str("none"),
        }
    }
}

impl FromStr for LoadArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        anyhow::ensure!(
            !text.contains(','),
            "it takes one value here; a study (`experiments run`) can vary it"
        );
        // Studies and Python write the second word.
        Ok(Self(if ["none", "false"].contains(&text) { None } else { Some(text.parse()?) }))
    }
}

/// Reads a number, which may be in percent, in so many parts of 1. It is rounded up.
pub(crate) fn in_parts(text: &str, parts: u64) -> anyhow::Result<u64> {
    let (number, parts) =
        text.trim().strip_suffix('%').map_or((text, parts), |it| (it.trim_end(), parts / 100));
    Ok(cell::quantity::scaled_up(cell::quantity::decimal(number)?, parts)?)
}

/// A share of at least 0 and below 1, as written on the command line: `0.2%` or `0.002`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ShareArg {
    pub(crate) billionths: u32,
}

impl ShareArg {
    /// Returns the share.
    #[must_use]
    pub fn value(self) -> f64 {
        f64::from(self.billionths) / 1e9
    }

    /// Returns this share of an amount, rounded down.
    pub(crate) fn of(self, amount: u128) -> u128 {
        amount * u128::from(self.billionths) / 1_000_000_000
    }
}

impl FromStr for ShareArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let parts = in_parts(text, 1_000_000_000).ok().filter(|&it| it < 1_000_000_000);
        let billionths = parts.and_then(|it| it.try_into().ok());
        Ok(Self {
            billionths: billionths
                .context("write a share of at least 0 and below 1, such as 0.2% or 0.002")?,
        })
    }
}

impl fmt::Display for ShareArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", f64::from(self.billionths) / 1e7)
    }
}

/// A duration as written on the command line: `10s`, `1h30m`, `250ms` or `2d`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TimeArg(pub Duration);

impl TimeArg {
    /// Returns the duration in microseconds.
    #[must_use]
    pub fn micros(self) -> u64 {
        u64::try_from(self.0.as_micros()).unwrap_or(u64::MAX)
    }
}

impl FromStr for TimeArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let with_days =
            |_| text.trim().parse::<Span>()?.to_duration(SpanRelativeTo::days_are_24_hours());
        let parsed = text.trim().parse::<SignedDuration>().or_else(with_days).ok();
        let duration = parsed.and_then(|parsed| Duration::try_from(parsed).ok());
        let duration = duration
            .with_context(|| format!("{text:?} is not a duration, such as 10s, 90m, 6h or 2d"))?;
        Ok(Self(duration))
    }
}

impl fmt::Display for TimeArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duration = SignedDuration::try_from(self.0).unwrap_or(SignedDuration::MAX);
        f.write_str(&format!("{duration:#}").replace(' ', ""))
    }
}

/// Times at which nobody schedules, as written on the command line: `10s/6h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AwayArg {
    lasts: TimeArg,
    every: TimeArg,
}

impl From<AwayArg> for Away {
    fn from(AwayArg { lasts, every }: AwayArg) -> Self {
        Self { for_us: lasts.micros(), every_us: every.micros() }
    }
}

impl FromStr for AwayArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let (lasts, every) = text.split_once('/').context("write TIME/EVERY, such as 10s/6h")?;
        let (lasts, every): (TimeArg, TimeArg) = (lasts.parse()?, every.parse()?);
        if lasts.0 >= every.0 {
            bail!("the master would never be there");
        }
        Ok(Self { lasts, every })
    }
}

impl fmt::Display for AwayArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.lasts, self.every)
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
        Ok(Self { band: band_named(name)?, ratio: ratio.parse::<RatioArg>()?.0 })
    }
}

impl fmt::Display for BandRatioArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [cpu, ram] = [self.ratio.cpu_permille, self.ratio.ram_permille].map(f64::from);
        write!(f, "{}:cpu={},ram={}", self.band.name(), cpu / 1e3, ram / 1e3)
    }
}

fn band_named(name: &str) -> anyhow::Result<Band> {
    let band = Band::ALL.into_iter().find(|band| band.name() == name.trim());
    band.with_context(|| format!("the bands are {}", Band::ALL.map(Band::name).join(", ")))
}

/// The shares of some bands, which add up to 1: `production=30%,batch=30%,free=40%`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BandSharesArg(pub(super) Vec<BandShare>);

impl BandSharesArg {
    /// The weight of all bands together.
    const WHOLE: u64 = 10_000;
}

impl FromStr for BandSharesArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        const FORM: &str =
            "write shares that add up to 100%, such as production=30%,batch=30%,free=40%";
        let mut shares: Vec<BandShare> = Vec::new();
        for part in text.split(',') {
            let (name, share) = part.split_once('=').context(FORM)?;
            let band = band_named(name)?;
            ensure!(
                shares.iter().all(|share| share.band != band),
                "{} is named twice",
                band.name()
            );
            let weight = in_parts(share, Self::WHOLE).ok().filter(|&weight| weight <= Self::WHOLE);
            shares.push(BandShare { band, weight: weight.context(FORM)? });
        }
        ensure!(shares.iter().map(|share| share.weight).sum::<u64>() == Self::WHOLE, FORM);

        // The order in which the user names the bands must not change the draws.
        shares.sort_by_key(|share| std::cmp::Reverse(share.band));
        Ok(Self(shares))
    }
}

impl fmt::Display for BandSharesArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |BandShare { band, weight }: &BandShare| {
            format!("{}={}%", band.name(), (100 * weight) as f64 / Self::WHOLE as f64)
        };
        f.write_str(&self.0.iter().map(part).collect::<Vec<_>>().join(","))
    }
}

/// What a migration costs the moved task: a pause such as `30s`, or `restart`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct MoveCostArg {
    pub(super) pause: TimeArg,
    pub(super) restarts: bool,
}

impl FromStr for MoveCostArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        if text.trim() == "restart" {
            return Ok(Self { pause: TimeArg(Duration::from_secs(30)), restarts: true });
        }
        let pause = text.parse().map_err(|error| anyhow!("{error}, nor `restart`"))?;
        Ok(Self { pause, restarts: false })
    }
}

impl fmt::Display for MoveCostArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.restarts { f.write_str("restart") } else { self.pause.fmt(f) }
    }
}

/// A number of batch schedulers, or `monolithic`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SchedulersArg(pub(super) u16);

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

/// A rule of right-sizing: `p90,cpu=1.15,ram=1.15`. A part that is left out has the value in this example.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct RightSizeArg(pub(super) RightSizing);

impl FromStr for RightSizeArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        const FORM: &str = "write a percentile from p1 to p99 or peak, and factors above 0, such as p90,cpu=1.15,ram=1.15";
        const MARGIN: Factor = Factor(1150);
        let factor = |text: &str| {
            text.parse()
                .ok()
                .map(|FactorArg(factor)| factor)
                .filter(|factor| factor.0 > 0)
                .context(FORM)
        };

        let (mut percentile, mut cpu, mut ram) = (None, None, None);
        for part in text.split(',').map(str::trim) {
            match part.split_once('=') {
                Some(("cpu", value)) if cpu.is_none() => cpu = Some(factor(value)?),
                Some(("ram", value)) if ram.is_none() => ram = Some(factor(value)?),
                None if percentile.is_none() && part == "peak" => percentile = Some(100),
                None if percentile.is_none() => {
                    let number = part.strip_prefix('p').and_then(|number| number.parse().ok());
                    percentile =
                        Some(number.filter(|number| (1..=100).contains(number)).context(FORM)?);
                }
                _ => bail!(FORM),
            }
        }
        Ok(Self(RightSizing {
            percentile: percentile.unwrap_or(90),
            cpu: cpu.unwrap_or(MARGIN),
            ram: ram.unwrap_or(MARGIN),
        }))
    }
}

impl fmt::Display for RightSizeArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.percentile {
            100 => f.write_str("peak")?,
            percentile => write!(f, "p{percentile}")?,
        }
        write!(f, ",cpu={},ram={}", FactorArg(self.0.cpu), FactorArg(self.0.ram))
    }
}

/// Reads a budget of work.
pub(crate) fn steps(text: &str) -> Result<u64, &'static str> {
    let number = text.trim().trim_end_matches("steps").trim_end();
    number.parse().map_err(|_| "write a number of steps, such as 500steps: with a budget of time a replay would not repeat")
}

/// Keeps these options in files as on the command line.
macro_rules! written_as_text {
    ($($type:ty),*) => {$(
        impl From<$type> for String {
            fn from(value: $type) -> Self {
                value.to_string()
            }
        }

        impl TryFrom<String> for $type {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                text.parse().map_err(|error| format!("{error:#}"))
            }
        }
    )*};
}

written_as_text!(
    TimeArg,
    AwayArg,
    FactorArg,
    LoadArg,
    ShareArg,
    DecisionTimeArg,
    BandRatioArg,
    BandSharesArg,
    MoveCostArg,
    SchedulersArg,
    RightSizeArg,
    RatioArg
);
