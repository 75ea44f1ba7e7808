//! The headings in the help of `fauxmaster`. `experiments` and `optimizer` share those of the options.

use terminal::{Group, Layout};

pub(super) const LAYOUT: Layout = Layout {
    commands: &[
        Group { heading: "Simulate a workload", common: "replay describe", other: "" },
        Group { heading: "Kubernetes", common: "removable fits kube", other: "" },
        Group {
            heading: "More commands",
            common: "policies pack compact why load kube-check kube-decisions",
            other: "",
        },
    ],
    options: option_groups,
    examples: &[
        "fauxmaster replay --trace part:100:google-2011-4h --policy shape-fit-2",
        "fauxmaster policies",
        "fauxmaster kube-decisions recording.json",
    ],
    see_also: "fauxmaster does one run at a time. To compare policies and draw figures, use `experiments run`.\n\
        To write your own policy, use the Python package `fauxmaster`. To run real jobs, use `borgcfg`.",
};

/// Returns the headings for the options of a command of the laboratory.
#[must_use]
pub fn option_groups(command: &str) -> &'static [Group] {
    // Some names, such as `--budget` and `--tasks`, mean one thing in a replay and another in a packing.
    if matches!(command, "replay" | "fidelity") { REPLAY } else { PACKING }
}

const WHERE_RUNS_EXECUTE: Group = Group {
    heading: "Parallel runs",
    common: "",
    other: "threads on print-commands bundle retries detach sbatch",
};

const CHECKS: Group = Group {
    heading: "Scheduler speed-ups and checks",
    common: "",
    other: "sample no-equivalence no-cache no-index check-invariants",
};

const REPLAY: &[Group] = &[
    Group {
        heading: "Input",
        common: "trace cluster offered-load",
        other: "columns slurm-conf lenient ignore-settings load draw-priorities cells per-processor preset never-ran children redeploy",
    },
    Group {
        heading: "Scheduling",
        common: "policy policies queue accounting seed seeds",
        other: "recorded budget spread spread-services racks taint-gpu-nodes whole-gpus gang-rack migrate migration-budget",
    },
    Group {
        heading: "Simulated time",
        common: "start from for until drain",
        other: "warm-up average-until sample-every",
    },
    Group {
        heading: "Output",
        common: "out brief full json jobs",
        other: "tasks attempts rentals metrics events export hash-names checkpoint quiet",
    },
    Group {
        heading: "Queue disciplines",
        common: "",
        other: "oracle preemption-cost weights half-life thresholds",
    },
    Group {
        heading: "Usage, overcommitment and task speed",
        common: "",
        other: "usage usage-clock usage-ratio band-ratio right-size reclaim scale auto-limits speeds speeds-relative-to cpu-contention",
    },
    Group {
        heading: "Search for the fewest machines",
        common: "",
        other: "fewest-machines max-cpu-unserved max-memory-shortage",
    },
    Group {
        heading: "Rented machines, cost and energy",
        common: "",
        other: "catalogue autoscaler rent-after spot-rate spot-series power-model carbon series-start",
    },
    Group {
        heading: "Failures and evictions",
        common: "",
        other: "machines-fail machine-mtbf rack-mtbf repair-time preemption after-eviction checkpoint-interval back-off",
    },
    Group {
        heading: "Model of the control plane",
        common: "",
        other: "rules grace-period start-delay pass-every decision-time master-away schedulers \
            service-decision-time conflicts commit",
    },
    CHECKS,
    WHERE_RUNS_EXECUTE,
];

const PACKING: &[Group] = &[
    Group {
        heading: "Input",
        common: "trace manifests cluster at",
        other: "columns slurm-conf lenient machines clone transform",
    },
    Group {
        heading: "Scheduling",
        common: "policy policies accounting start seed seeds",
        other: "queue usage-ratio spread spread-services racks taint-gpu-nodes whole-gpus",
    },
    Group {
        heading: "Search for the fewest machines",
        common: "trials pending-share",
        other: "pending-allowance keep-constraints machine-order rounds",
    },
    Group { heading: "Output", common: "out placements moves figure json", other: "quiet" },
    CHECKS,
    WHERE_RUNS_EXECUTE,
];
