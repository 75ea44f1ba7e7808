//! The headings in the help of `experiments`.

use ::terminal::{Group, Layout};

pub(super) const LAYOUT: Layout = Layout {
    commands: &[
        Group { heading: "Compare policies", common: "run benchmark why", other: "" },
        Group { heading: "Get traces and check results", common: "traces verify", other: "" },
        Group {
            heading: "More commands",
            common: "gather work schema paper fidelity ablation",
            other: "",
        },
    ],
    options: fauxmaster::program::help::option_groups,
    examples: &[
        "experiments run examples/tutorial.yaml --out out/tutorial",
        "experiments schema > study.schema.json",
        "experiments work FILE    # as printed by `experiments run --print-commands`",
    ],
    see_also: "For a single run, use `fauxmaster`. To write your own policy, use the Python package `fauxmaster`.",
};
