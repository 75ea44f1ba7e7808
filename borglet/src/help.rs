//! The headings in the help of `borglet`.

use terminal::{Group, Layout};

pub(crate) const LAYOUT: Layout = Layout { options: |_| OPTIONS, ..Layout::PLAIN };

const OPTIONS: &[Group] = &[
    Group {
        heading: "Joining a cell",
        common: "data name master invitation listen",
        other: "address security insecure user",
    },
    Group {
        heading: "What the machine offers",
        common: "cpu ram disk gpus attribute rack",
        other: "power",
    },
    Group {
        heading: "Running tasks",
        common: "run-as-owner allow-user-namespaces",
        other: "cgroups cgroup-parent uids secrets hide start-timeout-seconds spares init oci-runtime cri",
    },
    Group {
        heading: "Network of tasks",
        common: "",
        other: "task-address ports dns dns-ready no-proxy",
    },
    Group {
        heading: "Logs of tasks",
        common: "",
        other: "log-size log-files log-keep-seconds log-keep-size",
    },
    Group {
        heading: "Monitoring",
        common: "metrics",
        other: "sample-ms http-host http-certificate http-key log-format",
    },
];
