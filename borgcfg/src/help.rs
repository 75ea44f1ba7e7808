//! The headings in the help of `borgcfg`.

use terminal::{Group, Layout};

pub(crate) const LAYOUT: Layout = Layout {
    commands: &[
        Group {
            heading: "Run jobs",
            common: "submit run wait kill",
            other: "import render schema",
        },
        Group {
            heading: "Inspect jobs",
            common: "status queue logs why top web",
            other: "exec events fits history services endpoints why-scale",
        },
        Group {
            heading: "Change jobs",
            common: "apply scale restart",
            other: "diff update promote",
        },
        Group {
            heading: "Operate the cell",
            common: "dev machines quota settings",
            other: "replicas repack checkpoint restore export",
        },
        Group {
            heading: "Users and their set-up",
            common: "login users",
            other: "capabilities security revoke completions",
        },
    ],
    see_also: "borgcfg talks to a live cell. To simulate a cell, use `fauxmaster` or `experiments`.",
    ..Layout::PLAIN
};
