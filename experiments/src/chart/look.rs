//! The colour, marker, dashes and hatching of a series. Those of a policy follow from its name alone, so that the figures
//! of one paper fit together.

use scheduler::queue::DISCIPLINES;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::output::sha256;
use crate::svg::Colour;

/// The number of patterns that differ in their marker or their dashes.
pub(super) const PATTERN_COUNT: usize = 42;

/// A colour of the palette.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Hue {
    Blue,
    Orange,
    Green,
    Pink,
    Amber,
    Sky,
    Violet,
    Grey,
    Wine,
    Forest,
    Indigo,
    Olive,
    Brown,
    Red,
}

/// The shape of a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Marker {
    Circle,
    OpenSquare,
    Triangle,
    Diamond,
    InvertedTriangle,
    OpenCircle,
    Square,
}

/// A policy with a look of its own.
struct Owner {
    name: &'static str,
    hue: Hue,
    pattern: usize,
}

/// The policies that the benchmark and the guides compare. No other placement policy has the colour of the first five.
const OWNERS: [Owner; 14] = {
    const fn owner(name: &'static str, hue: Hue, pattern: usize) -> Owner {
        Owner { name, hue, pattern }
    }
    [
        owner("borg-hybrid", Hue::Blue, 0),
        owner("best-fit", Hue::Orange, 1),
        owner("kube-1.34", Hue::Forest, 2),
        owner("shape-fit-2", Hue::Wine, 3),
        owner("random-fit", Hue::Grey, 4),
        owner("least-loss", Hue::Indigo, 5),
        owner("kube-1.34-most-allocated", Hue::Olive, 6),
        owner("kube-default", Hue::Green, 8),
        owner("e-pvm", Hue::Pink, 9),
        owner("kube-most-allocated", Hue::Amber, 11),
        owner("borg-hybrid+optimizer", Hue::Sky, 7),
        owner("fgd", Hue::Violet, 12),
        owner("shape-fit", Hue::Red, 13),
        owner("load-aware", Hue::Brown, 10),
    ]
};
const EXCLUSIVE_COUNT: usize = 5;

/// A colour, and the number of the dashes, marker and hatching.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Look {
    pub colour: Colour,
    pub pattern: usize,
}

/// The parts of a look that do not depend on a series' place in the legend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Choice {
    pub colour: Option<Colour>,
    pub pattern: Option<usize>,
}

impl Look {
    /// Returns the look of a policy or a queue discipline. A policy in a file has that of its function's name.
    pub(crate) fn of_policy(name: &str) -> Self {
        let name = name.split_once(".py:").map_or(name, |(_, function)| function);
        if name == replay::Scenario::RECORDED {
            return Self { colour: Colour::Ink, pattern: 0 };
        }
        if let Some(owner) = OWNERS.iter().find(|owner| owner.name == name) {
            return Self { colour: Colour::Policy(owner.hue as usize), pattern: owner.pattern };
        }
        if let Some(position) = DISCIPLINES.iter().position(|discipline| discipline.name == name) {
            // The list begins with `fifo`, but most comparisons begin with `fcfs`.
            let number = (position + DISCIPLINES.len() - 1) % DISCIPLINES.len();
            return Self { colour: Colour::Policy(number), pattern: number };
        }

        let hash = usize::from_str_radix(&sha256(name.as_bytes())[..7], 16).unwrap_or_default();
        let shared = &OWNERS[EXCLUSIVE_COUNT..];
        Self {
            colour: Colour::Policy(shared[hash % shared.len()].hue as usize),
            pattern: OWNERS.len() + hash / shared.len() % (PATTERN_COUNT - OWNERS.len()),
        }
    }
}

impl Choice {
    pub(crate) fn of_policy(name: &str) -> Self {
        let Look { colour, pattern } = Look::of_policy(name);
        Self { colour: Some(colour), pattern: Some(pattern) }
    }

    /// Replaces the parts that the user has chosen.
    pub(crate) fn with(self, hue: Option<Hue>, marker: Option<Marker>) -> Self {
        Self {
            colour: hue.map(|hue| Colour::Policy(hue as usize)).or(self.colour),
            pattern: marker.map(|marker| marker as usize).or(self.pattern),
        }
    }

    /// Fills in what is open.
    pub(super) fn or(self, usual: Look) -> Look {
        Look {
            colour: self.colour.unwrap_or(usual.colour),
            pattern: self.pattern.unwrap_or(usual.pattern),
        }
    }
}

#[cfg(test)]
mod tests {
    use fauxmaster::metrics::distinct;

    use super::*;
    use crate::svg::POLICY_COLOUR_COUNT;

    #[test]
    fn the_usual_policies_share_neither_a_colour_nor_a_pattern() {
        assert_eq!(Hue::Red as usize + 1, POLICY_COLOUR_COUNT);
        assert_eq!(distinct(OWNERS.iter().map(|owner| owner.hue)).len(), OWNERS.len());
        let patterns = distinct(OWNERS.iter().map(|owner| owner.pattern));
        assert!(
            patterns.len() == OWNERS.len()
                && patterns.iter().all(|&pattern| pattern < OWNERS.len())
        );
    }

    #[test]
    fn a_custom_policy_keeps_its_look_in_a_file_and_takes_none_of_a_usual_one() {
        assert_eq!(Look::of_policy("mine.py:balanced"), Look::of_policy("balanced"));
        let exclusive = Vec::from_iter(
            OWNERS[..EXCLUSIVE_COUNT].iter().map(|owner| Look::of_policy(owner.name).colour),
        );
        for number in 0..100 {
            let look = Look::of_policy(&format!("mine{number}"));
            assert!(!exclusive.contains(&look.colour) && look.pattern >= OWNERS.len());
        }
    }
}
