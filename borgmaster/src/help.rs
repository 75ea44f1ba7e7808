//! The headings in the help of `borgmaster`.

use terminal::{Group, Layout};

pub(crate) const LAYOUT: Layout = Layout {
    options: |_| OPTIONS,
    examples: &["borgmaster --data /var/lib/borgmaster"],
    ..Layout::PLAIN
};

const OPTIONS: &[Group] = &[
    Group {
        heading: "This replica",
        common: "data listen config replica",
        other: "advertise store schedulers",
    },
    Group { heading: "Joining a running cell", common: "join id invitation", other: "" },
    Group { heading: "Authentication", common: "security insecure", other: "" },
    Group {
        heading: "Web page and monitoring",
        common: "web",
        other: "http-host http-certificate http-key log-format",
    },
];
