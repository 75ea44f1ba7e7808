//! The lists of placement policies in the help and in `fauxmaster policies`. The policies that the manual teaches come first.

use scheduler::Policy;

use crate::kube::config::is_alias;

/// A policy that the guides use, with a line that says when to choose it.
struct Taught {
    name: &'static str,
    about: &'static str,
}

/// `docs/policies.md` has the same list.
const TAUGHT: [Taught; 6] = [
    Taught {
        name: "least-loss",
        about: "The default: packs tightly, and loses little in a full cell",
    },
    Taught { name: "shape-fit-2", about: "The same placement, with Borg's rule of preemption" },
    Taught { name: "kube-1.34", about: "Kubernetes' default, checked against the real scheduler" },
    Taught { name: "kube-1.34-most-allocated", about: "Kubernetes, configured to fill nodes" },
    Taught { name: "borg-hybrid", about: "Our reconstruction of Borg's score" },
    Taught { name: "random-fit", about: "Any machine with room, as a control" },
];

/// The help lists this many of the other names per line, which keeps a line within 100 columns.
const NAMES_PER_LINE: usize = 5;

/// Returns the paragraphs of the program's help that describe the taught policies and name the others.
pub(super) fn help() -> String {
    let others = others();
    let names: Vec<&str> = others.iter().map(Policy::name).collect();
    let lines: Vec<String> = names.chunks(NAMES_PER_LINE).map(|line| line.join(", ")).collect();
    let heading = "More policies, which `fauxmaster policies` describes:";
    format!("{}\n\n{heading}\n  {}", taught_list(), lines.join(",\n  "))
}

/// Returns the output of `fauxmaster policies`.
pub(super) fn list() -> String {
    let rows: String = others().iter().map(|policy| row(policy.name(), policy.about())).collect();
    format!("{}\n\nMore policies:{rows}", taught_list())
}

fn taught_list() -> String {
    let rows: String = TAUGHT.iter().map(|policy| row(policy.name, policy.about)).collect();
    format!("Policies:{rows}")
}

/// Returns the policies that are neither taught nor aliases, including any that a user's program has added.
fn others() -> Vec<Policy> {
    let mut policies = scheduler::policies();
    policies.retain(|policy| TAUGHT.iter().all(|taught| taught.name != policy.name()));
    policies.retain(|policy| !is_alias(policy.name()));
    policies
}

/// Returns a line of a list, with the line break in front of it.
fn row(name: &str, about: &str) -> String {
    format!("\n  {name:<24}  {about}")
}
