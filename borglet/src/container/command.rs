//! The words of a task's command, as its program gets them.
//!
//! A command runs without a shell, so nobody else would put the task's port into `--port=$PORT_WEB`.

use borglet_init::Paths;
use cell::borglet::{PATH_VARIABLES, WantedTask};
use cell::container::variable;

/// Returns the command with the values of the borglet's variables (`PORT_…`, `BORG_…`, `PACKAGE_…`, `KEPT_…`,
/// `SECRET_…`) in place of `$NAME` and `${NAME}`. All else stays as it is, and so do words with blanks in them,
/// which are usually scripts for a shell. `value_of` knows the program's environment.
pub(super) fn filled(task: &WantedTask, value_of: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let value_of = |name: &str| value_of(name).filter(|_| is_borglets(task, name));
    task.command.iter().map(|word| fill(word, &value_of)).collect()
}

/// Returns the working directory and the output files that the master names, with the same variables filled in.
pub(super) fn paths(task: &WantedTask, value_of: impl Fn(&str) -> Option<String>) -> Paths {
    let own = |name: &str| value_of(name).filter(|_| is_borglets(task, name));
    let [directory, output, errors] =
        PATH_VARIABLES.map(|name| Some(replaced(&value_of(name)?, &own).into()));
    Paths { directory, output, errors }
}

/// Returns the reason why a task could not start without the words that only its owner may read: they are replaced by
/// the names of their fields.
pub(crate) fn without_private_words(
    reason: &str,
    task: &WantedTask,
    env: &[(String, String)],
) -> String {
    let value_of = |name: &str| env.iter().find(|it| it.0 == name).map(|it| it.1.clone());
    let mut words: Vec<(String, String)> = Vec::new();
    for command in [task.command.clone(), filled(task, value_of)] {
        words.extend(command.into_iter().next().map(|it| (it, "run.command".to_owned())));
    }
    if let Some(container) = &task.container {
        words.extend(container.bundle.clone().map(|it| (it, "container.bundle".to_owned())));
        words.extend(container.image.clone().map(|it| (it, "container.image".to_owned())));
        words.extend(
            container
                .packages
                .values()
                .map(|it| (it.from.clone(), "container.packages".to_owned())),
        );
        words.extend(
            container.secrets.values().map(|it| (it.from.clone(), "container.secrets".to_owned())),
        );
    }
    words.sort_by_key(|it| std::cmp::Reverse(it.0.len()));
    words.iter().filter(|it| !it.0.is_empty()).fold(reason.to_owned(), |text, (word, field)| {
        // A short name, such as `a`, also stands in the words around it.
        match word.contains('/') {
            true => text.replace(word, field),
            false => text.replace(&format!("\"{word}\""), field).replacen(
                &format!("{word}: "),
                &format!("{field}: "),
                1,
            ),
        }
    })
}

/// Returns whether the borglet sets a variable by itself.
fn is_borglets(task: &WantedTask, name: &str) -> bool {
    let Some(container) = task.container.as_deref() else { return name.starts_with("BORG_") };
    let mut ports = container.ports.keys();
    let mut packages = container.packages.keys();
    let mut kept = container.kept.keys();
    let mut secrets = container.secrets.keys();
    ports.any(|port| variable("PORT", port) == name)
        || packages.any(|package| variable("PACKAGE", package) == name)
        || kept.any(|kept| variable("KEPT", kept) == name)
        || secrets.any(|secret| variable("SECRET", secret) == name)
        || (name.starts_with("BORG_") && !container.env.contains_key(name))
}

fn fill(word: &str, value_of: &impl Fn(&str) -> Option<String>) -> String {
    if word.contains(char::is_whitespace) { word.to_owned() } else { replaced(word, value_of) }
}

fn replaced(word: &str, value_of: &impl Fn(&str) -> Option<String>) -> String {
    let mut filled = String::new();
    let mut rest = word;
    while let Some((before, after)) = rest.split_once('$') {
        filled.push_str(before);
        let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let (name, later) = match after.strip_prefix('{').and_then(|it| it.split_once('}')) {
            Some(braced) => braced,
            None => after.split_at(after.find(|c| !is_part(c)).unwrap_or(after.len())),
        };
        match value_of(name) {
            Some(value) => {
                filled.push_str(&value);
                rest = later;
            }
            // Shells read `$$NAME` as `$$`, then NAME.
            None => {
                let length = usize::from(after.starts_with('$'));
                filled.push('$');
                filled.push_str(&after[..length]);
                rest = &after[length..];
            }
        }
    }
    filled + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_borglets_variables_in_plain_words_are_filled_in() {
        let task = serde_json::json!({
            "key": { "job": 1, "index": 0 }, "incarnation": 1, "name": "web/0", "priority": 1,
            "limit": cell::Resources::default(), "gpu_devices": 0, "user": "ann", "command": [],
            "grace_ms": 0, "latency_sensitive": false, "stop_after_disconnect_ms": null,
            "container": {
                "ports": { "web-ui": 0 }, "env": { "MODE": "test", "BORG_MINE": "1" },
                "packages": { "tools": { "from": "/t.tar", "sha256": "0" } },
                "kept": { "db": 1 }
            },
            "stop": null
        });
        let mut task: WantedTask = serde_json::from_value(task).unwrap();
        let env = [
            ("PORT_WEB_UI", "2000"),
            ("BORG_INDEX", "0"),
            ("PACKAGE_TOOLS", "/tmp/packages/tools"),
            ("KEPT_DB", "/tmp/kept/db"),
            ("MODE", "test"),
            ("BORG_MINE", "1"),
            ("PORT_OTHER", "9"),
        ];
        let value_of = |name: &str| {
            env.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        };
        let cases = [
            ("$PORT_WEB_UI", "2000"),
            ("--port=$PORT_WEB_UI", "--port=2000"),
            ("127.0.0.1:${PORT_WEB_UI}/${BORG_INDEX}x", "127.0.0.1:2000/0x"),
            ("$PACKAGE_TOOLS/bin/run", "/tmp/packages/tools/bin/run"),
            ("--data=$KEPT_DB", "--data=/tmp/kept/db"),
            ("$PORT_WEB_UIX", "$PORT_WEB_UIX"),
            ("${PORT_WEB_UI", "${PORT_WEB_UI"),
            ("$MODE$PORT_OTHER$BORG_MINE$HOME", "$MODE$PORT_OTHER$BORG_MINE$HOME"),
            ("$$PORT_WEB_UI", "$$PORT_WEB_UI"),
            ("$", "$"),
            ("100%$é$BORG_INDEX", "100%$é0"),
            ("echo $PORT_WEB_UI", "echo $PORT_WEB_UI"),
        ];
        task.command = cases.iter().map(|(word, _)| (*word).to_owned()).collect();
        let expected: Vec<&str> = cases.iter().map(|(_, filled)| *filled).collect();
        assert_eq!(filled(&task, value_of), expected);

        let env = env.map(|(name, value)| (name.to_owned(), value.to_owned()));
        for (program, reason, expected) in [
            ("/home/ann/plan", "/home/ann/plan: No such file", "run.command: No such file"),
            ("$KEPT_DB/run", "/tmp/kept/db/run: No such file", "run.command: No such file"),
            ("e", "e: No such file", "run.command: No such file"),
            ("e", "exec: \"e\" not found", "exec: run.command not found"),
            (
                "sh",
                "package tools: /t.tar is missing",
                "package tools: container.packages is missing",
            ),
        ] {
            task.command = vec![program.to_owned()];
            assert_eq!(without_private_words(reason, &task, &env), expected);
        }
    }
}
