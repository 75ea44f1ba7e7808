//! The headings in the help of `optimizer`.

use terminal::{Group, Layout};

pub(crate) const LAYOUT: Layout = Layout {
    commands: &[
        Group { heading: "Find the fewest machines", common: "compact verify", other: "" },
        Group { heading: "Place or move tasks", common: "pack repack serve", other: "" },
        Group { heading: "More commands", common: "bound pareto batch preempt", other: "" },
    ],
    options: fauxmaster::program::help::option_groups,
    examples: &["optimizer compact --trace part:100:google-2011-t0 --budget 1s"],
    see_also: "To run a placement policy without the optimizer, use `fauxmaster`.",
};
