//! Which program has which command, for the user who types a command into the wrong one.
//!
//! The programs do not link each other, so this is a list. A test compares it with their help.

struct Program {
    name: &'static str,
    commands: &'static str,
}

const PROGRAMS: [Program; 6] = [
    Program {
        name: "fauxmaster",
        commands: "pack compact why fits removable load replay describe policies kube kube-check kube-decisions",
    },
    Program {
        name: "experiments",
        commands: "run benchmark why traces paper gather schema work ablation fidelity verify",
    },
    Program {
        name: "optimizer",
        commands: "bound verify compact batch pack pareto preempt repack serve",
    },
    Program {
        name: "borgcfg",
        commands: "submit run status update apply diff import wait kill restart scale why-scale history promote \
            services endpoints why queue fits machines repack quota capabilities settings events logs exec top web \
            dev checkpoint export restore replicas users login revoke security schema render completions",
    },
    Program { name: "borgmaster", commands: "convert recover" },
    Program { name: "borglet", commands: "clean hash" },
];

/// The options for which a user of `fauxmaster replay` needs a study.
const COMPARING_OPTIONS: [&str; 4] = ["--policies", "--seeds", "--explore", "--out"];

/// Names the other programs that have a command, if there are any.
pub(super) fn hint_for_command(program: &str, command: &str) -> Option<String> {
    let owners = PROGRAMS.iter().filter(|other| {
        other.name != program && other.commands.split_whitespace().any(|name| name == command)
    });
    let lines: Vec<String> = owners.map(|owner| format!("`{} {command}`", owner.name)).collect();
    (!lines.is_empty())
        .then(|| format!("this command belongs to another program: run {}", lines.join(" or ")))
}

/// Names the program whose command of the same name has an option, if that is a common mistake.
pub(super) fn hint_for_option(program: &str, command: &str, option: &str) -> Option<String> {
    (program == "fauxmaster" && command == "replay" && COMPARING_OPTIONS.contains(&option)).then(
        || format!("a replay has no {option}: a study compares policies and writes a report (see `experiments run --help`)"),
    )
}
