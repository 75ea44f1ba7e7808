//! The headings in the help of `experiments`.

use ::terminal::{Group, Layout};

pub(super) const LAYOUT: Layout = Layout {
    commands: &[
        Group {
            heading: "Compare policies",
            common: "benchmark why replay compare gpu traces",
            other: "",
        },
        Group { heading: "Your own studies", common: "run verify gather schema work", other: "" },
        Group {
            heading: "Reproduce and validate",
            common: "paper gap ablation fidelity",
            other: "",
        },
    ],
    options: fauxmaster::internal::option_groups,
    examples: &[
        "experiments run examples/tutorial.yaml --out out/tutorial",
        "experiments schema > study.schema.json",
        "experiments work FILE    # as printed by `experiments run --print-commands`",
    ],
    see_also: "For a single run, use `fauxmaster`. To write your own policy, use the Python package `fauxmaster`.",
};
