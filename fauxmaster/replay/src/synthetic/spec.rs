//! The names of synthetic traces: `synthetic:DAYS[,seed=N][,load=F][,from=TRACE]`.

use std::fmt;
use std::str::FromStr;

const DAY_MS: u64 = 24 * 3_600_000;

/// Longest duration. Our own limit, so that a slip of the pen is an error.
const DAYS_MAX: u64 = 3660;

/// Highest load. More of it does not fit into memory, or means nothing.
const LOAD_MAX: f64 = 100.0;

/// Recording from which jobs are drawn unless told otherwise.
const RECORDING: &str = "google-2011-4h";

/// A synthetic trace by its name.
#[derive(Clone, Debug, PartialEq)]
pub struct Spec {
    /// Days as given.
    days: String,
    /// Duration.
    pub duration_us: u64,
    /// Seed of the workload.
    pub seed: u64,
    /// Arriving work in relation to the recording.
    pub load: f64,
    /// The recording from which jobs are drawn.
    pub from: String,
}

/// Error: this is no name of a synthetic trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadSpec(String);

impl fmt::Display for BadSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; write `synthetic:DAYS[,seed=N][,load=FACTOR][,from=TRACE]`", self.0)
    }
}

impl std::error::Error for BadSpec {}

impl Spec {
    /// Prefix of the names.
    pub const PREFIX: &str = "synthetic:";
}

impl FromStr for Spec {
    type Err = BadSpec;

    fn from_str(text: &str) -> Result<Self, BadSpec> {
        let bad = |problem: String| BadSpec(format!("{text:?}: {problem}"));
        let given = text.strip_prefix(Self::PREFIX).unwrap_or(text);
        let (days, mut options) = given.split_once(',').unwrap_or((given, ""));
        let days = days.trim();
        let duration_ms = cell::quantity::decimal(days)
            .and_then(|days| cell::quantity::scaled_up(days, DAY_MS))
            .ok()
            .filter(|&ms| ms > 0 && ms <= DAYS_MAX * DAY_MS);
        let duration_ms = duration_ms
            .ok_or_else(|| bad(format!("{days:?} is no number of days up to {DAYS_MAX}")))?;
        let mut spec = Self {
            days: days.to_owned(),
            duration_us: duration_ms * 1000,
            seed: 1,
            load: 1.0,
            from: RECORDING.to_owned(),
        };
        while !options.is_empty() {
            // The name of a trace may have commas of its own, so it comes last.
            if let Some(from) = options.trim_start().strip_prefix("from=") {
                spec.from = from.to_owned();
                break;
            }
            let (option, rest) = options.split_once(',').unwrap_or((options, ""));
            options = rest;
            match option.trim().split_once('=') {
                Some(("seed", seed)) => {
                    spec.seed =
                        seed.parse().map_err(|_| bad(format!("{seed:?} is no whole number")))?;
                }
                Some(("load", load)) => {
                    let factor = load.parse().ok().filter(|load| (0.0..=LOAD_MAX).contains(load));
                    spec.load = factor
                        .ok_or_else(|| bad(format!("{load:?} is no factor up to {LOAD_MAX}")))?;
                }
                _ => return Err(bad(format!("{option:?} is no option"))),
            }
        }
        if spec.from.starts_with(Self::PREFIX) {
            return Err(bad("a synthetic trace is drawn from a recorded one".to_owned()));
        }
        Ok(spec)
    }
}

impl fmt::Display for Spec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { days, seed, load, from, .. } = self;
        write!(f, "{}{days},seed={seed},load={load},from={from}", Self::PREFIX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_written() {
        let spec: Spec = "synthetic:0.5,load=1.5,seed=7,from=openb:a,b".parse().unwrap();
        assert_eq!((spec.duration_us, spec.seed), (43_200_000_000, 7));
        assert_eq!((spec.load, spec.from.as_str()), (1.5, "openb:a,b"));
        assert_eq!(spec.to_string().parse::<Spec>().unwrap(), spec);
        let plain: Spec = "synthetic:30".parse().unwrap();
        assert_eq!((plain.seed, plain.from.as_str()), (1, "google-2011-4h"));
    }

    #[test]
    fn other_names_are_refused_with_what_is_wrong() {
        for (text, part) in [
            ("synthetic:", "days"),
            ("synthetic:-1", "days"),
            ("synthetic:0", "days"),
            ("synthetic:1e9", "days"),
            ("synthetic:3,seed=x", "whole number"),
            ("synthetic:3,load=-1", "factor"),
            ("synthetic:3,load=NaN", "factor"),
            ("synthetic:3,speed=2", "no option"),
            ("synthetic:3,from=synthetic:3", "recorded"),
        ] {
            let message = text.parse::<Spec>().unwrap_err().to_string();
            assert!(message.contains(part) && message.contains("synthetic:DAYS"), "{message}");
        }
    }
}
