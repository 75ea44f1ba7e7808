//! The values of `--queue`, the options that only some of them read, and comparisons of several.

use anyhow::ensure;
use clap::builder::{PossibleValue, PossibleValuesParser};
use scheduler::queue::DISCIPLINES;
use warnings::problem;

use super::config::DEFAULT;
use super::{Run, RunConfig};
use crate::args::QueueName;

/// An option, the disciplines that read it, and how to take its default. Without names, all that plan by run times read it.
type Own = (&'static str, &'static [&'static str], fn(&mut RunConfig));

const OWN: [Own; 4] = [
    ("weights", &["drf", "fair-share", "slurm"], |it| it.weights.clear()),
    ("half-life", &["fair-share"], |it| it.half_life = DEFAULT.half_life),
    ("thresholds", &["tiresias", "tiresias-nsdi"], |it| {
        it.thresholds.clone_from(&DEFAULT.thresholds)
    }),
    ("oracle", &[], |it| it.oracle = false),
];

fn reads(readers: &[&str], queue: &str) -> bool {
    readers.contains(&queue)
        || readers.is_empty() && DISCIPLINES.iter().any(|it| it.name == queue && it.reads_times)
}

/// Returns the values of `--queue`: the orders, and the disciplines but the first, which is what `fifo` means for gangs.
#[must_use]
pub fn queues() -> PossibleValuesParser {
    let disciplines = DISCIPLINES[1..].iter().map(|it| PossibleValue::new(it.name).help(it.about));
    PossibleValuesParser::new(QueueName::possible_values().chain(disciplines))
}

impl RunConfig {
    /// Refuses an option that none of these queues reads.
    pub(super) fn check_read_by(&self, queues: &[String]) -> anyhow::Result<()> {
        for (option, readers, unset) in OWN {
            let mut without = self.clone();
            unset(&mut without);
            let names = if readers.is_empty() {
                problem!("a {--queue} that plans by run times")
            } else {
                let others: String = readers[1..].iter().flat_map(|name| [" or ", name]).collect();
                problem!("{--queue=<first>}{others}", first = readers[0], others)
            };
            ensure!(
                without == *self || queues.iter().any(|it| reads(readers, it)),
                problem!(MissingOption, "{option:--} needs {names}", option, names)
            );
        }
        Ok(())
    }
}

impl Run {
    /// Returns the same run under one of the queues that it was [resolved among](RunConfig::resolve_among), without the
    /// options that this one does not read.
    #[must_use]
    pub fn with_queue(&self, name: &str) -> Self {
        let mut config = RunConfig { queue: Some(name.to_owned()), ..self.config.clone() };
        OWN.iter().filter(|it| !reads(it.1, name)).for_each(|it| it.2(&mut config));
        self.with_config(config)
    }
}
