//! `healthcheck`, which becomes the check `ready`: like that of Compose, it never kills a task.

use super::Draft;
use crate::Level::{Changed, Kept, Noted};
use crate::tree::Node;
use crate::{Error, units};

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let Some(check) = draft.node.get("healthcheck")? else { return Ok(()) };
    let test = check.get("test")?.filter(|test| !test.is_empty());
    let command = test.map(command).transpose()?;
    if check.detail_truth("disable")? == Some(true) || command.as_ref().is_some_and(Vec::is_empty) {
        check.cover();
        draft.say(Kept, check, "the job has no check");
        return Ok(());
    }
    let Some(command) = command else {
        check.cover();
        draft.say(Changed, check, "left out: a cell does not run an image's check; state a `test`");
        return Ok(());
    };
    *draft.field("container.health.ready.command") = command.into();
    draft.becomes(check, "container.health.ready");
    // Each row has the name and the default in Compose, then those of a job, and the job's range.
    for (key, usual, field, default, range) in [
        ("interval", 30_000, "every_ms", 5000, 10..=3_600_000),
        ("timeout", 30_000, "timeout_ms", 1000, 1..=3_600_000),
        ("retries", 3, "failures_max", 3, 1..=1_000_000),
    ] {
        let path = format!("container.health.ready.{field}");
        let mut value = usual;
        if let Some(node) = check.get(key)? {
            let stated = if key == "retries" { node.number()? } else { units::duration_ms(node)? };
            value = draft.fit(node, &path, if stated == 0 { usual } else { stated }, range);
        }
        draft.set_number(&path, value, default);
    }
    for node in [check.get("start_period")?, check.get("start_interval")?].into_iter().flatten() {
        units::duration_ms(node)?;
        let text = "not needed: the check is tried at least once a second until it first passes";
        draft.say(Noted, node, text);
    }
    Ok(())
}

/// Returns the command of a test; none for `NONE`.
fn command(test: &Node) -> Result<Vec<String>, Error> {
    let shell = |line: &str| ["/bin/sh", "-c", line].map(str::to_owned).to_vec();
    if let Some(line) = test.as_text() {
        return Ok(shell(line));
    }
    match units::words(test)?.split_first().map(|(kind, rest)| (kind.as_str(), rest)) {
        Some(("NONE", _)) => Ok(Vec::new()),
        Some(("CMD", rest @ [_, ..])) => Ok(rest.to_vec()),
        Some(("CMD-SHELL", [line, rest @ ..])) => Ok([&shell(line), rest].concat()),
        _ => Err(test.error("expected `NONE`, or `CMD` or `CMD-SHELL` and a command")),
    }
}
