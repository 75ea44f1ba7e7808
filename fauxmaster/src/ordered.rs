//! `--queue largest-first` for the options of packings, whose released types have no room for it.

use std::ops::Deref;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use scheduler::{Ordering, Policy};

use crate::args::{CompactShape, PackShape, QueueName};
use crate::{CompactOptions, PackOptions};

pub(crate) const LARGEST_FIRST: &str = "largest-first";

/// The values of `--queue` that order single tasks.
pub(crate) fn orders() -> impl Iterator<Item = PossibleValue> {
    let about = "Schedule large tasks first, by their dominant share of an average machine";
    let released = QueueName::value_variants().iter().filter_map(ValueEnum::to_possible_value);
    released.chain([PossibleValue::new(LARGEST_FIRST).help(about)])
}

/// Options with a `--queue` that takes every order.
#[derive(Clone, Debug)]
pub struct Ordered<T> {
    shape: T,
    is_largest_first: bool,
}

impl<T> Deref for Ordered<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.shape
    }
}

impl<T> Ordered<T> {
    pub(crate) const fn is_largest_first(&self) -> bool {
        self.is_largest_first
    }

    fn order(&self, policy: Policy) -> Policy {
        if self.is_largest_first { policy.in_order(Ordering::LargestFirst) } else { policy }
    }
}

impl Ordered<PackShape> {
    /// Returns the options for the library. A custom policy takes the place of the named one.
    ///
    /// # Errors
    /// If there is no such policy, its configuration file is wrong, or it cannot honour an option.
    pub fn options_with(&self, custom: Option<Policy>) -> anyhow::Result<PackOptions> {
        let options = self.shape.options_with(custom)?;
        crate::run::exclude_order(&options.policy, self.is_largest_first)?;
        Ok(PackOptions { policy: self.order(options.policy), ..options })
    }
}

impl Ordered<CompactShape> {
    /// Does the same for a compaction.
    ///
    /// # Errors
    /// As for a packing.
    pub fn options_with(&self, custom: Option<Policy>) -> anyhow::Result<CompactOptions> {
        let options = self.shape.options_with(custom)?;
        crate::run::exclude_order(&options.policy, self.is_largest_first)?;
        Ok(CompactOptions { policy: self.order(options.policy), ..options })
    }
}

impl<T: FromArgMatches> FromArgMatches for Ordered<T> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_largest_first =
            matches.get_raw("queue").into_iter().flatten().any(|it| it == LARGEST_FIRST);
        Ok(Self { shape: T::from_arg_matches(matches)?, is_largest_first })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|args| *self = args)
    }
}

fn extend(command: Command) -> Command {
    let name = |name: String| QueueName::from_str(&name, false).unwrap_or(QueueName::Fifo);
    let parser = PossibleValuesParser::new(orders()).map(name);
    // `mut_arg` would move the option to the end of the help.
    command.mut_args(
        |arg| if arg.get_id() == "queue" { arg.value_parser(parser.clone()) } else { arg },
    )
}

impl<T: Args> Args for Ordered<T> {
    fn augment_args(command: Command) -> Command {
        extend(T::augment_args(command))
    }

    fn augment_args_for_update(command: Command) -> Command {
        extend(T::augment_args_for_update(command))
    }
}
