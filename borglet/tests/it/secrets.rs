//! Secrets of tasks.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::json;

use crate::address::free_address;
use crate::cell::{Cell, can_run, until};

const SECRET: &str = "s3cr3t-of-ann";

/// Returns the files below a folder that hold the secret.
fn leaks(folder: &Path, found: &mut Vec<String>) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let (path, kind) = (entry.path(), entry.file_type().unwrap());
        if kind.is_dir() {
            leaks(&path, found);
        } else if kind.is_file() {
            let text = fs::read(&path).unwrap_or_default();
            if text.windows(SECRET.len()).any(|part| part == SECRET.as_bytes()) {
                found.push(path.display().to_string());
            }
        }
    }
}

#[test]
fn a_secret_reaches_its_task_and_nothing_else() {
    if !can_run() {
        return;
    }
    let secrets = tempfile::tempdir().unwrap();
    let file = secrets.path().join("admin/db");
    fs::create_dir(secrets.path().join("admin")).unwrap();
    fs::write(&file, SECRET).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    let mut cell = Cell::of(vec![[free_address(), free_address()]], Vec::new());
    let folder = secrets.path().to_str().unwrap().to_owned();
    cell.add_machine(&free_address(), &["--secrets", &folder], Vec::new());
    cell.wait_for_machines();

    // The check fails after the task has shown that it has the secret.
    let script = "wc -c <$SECRET_DB; stat -c %a $SECRET_DB; echo x 2>/dev/null >$SECRET_DB || echo read-only; \
                  exec sleep infinity";
    let job = |name: &str, from: &Path| {
        let check = json!({ "command": ["sh", "-c", "sleep 0.3; exit 1"],
                            "every_ms": 50, "timeout_ms": 5000, "failures_max": 1_000_000 });
        json!({
            "name": name, "run": { "command": ["sh", "-c", script], "restart": "never" },
            "container": {
                "secrets": { "db": { "from": from } }, "env": { "TOKEN": "shown-to-nobody" },
                "health": { "live": check }
            }
        })
    };
    cell.submit(&job("db", &file));
    cell.wait_until_it_says("db", "read-only");
    let said = cell.borgcfg(&["logs", "db/0"]).out;
    assert_eq!(said, format!("{}\n400\nread-only\n", SECRET.len()));
    let inside = cell.borgcfg(&["exec", "db/0", "--", "sh", "-c", "cat $SECRET_DB"]);
    assert_eq!(inside.out(), SECRET);

    // The check, which is running, has the task's variables.
    until("a check runs", || {
        let words = commands();
        assert!(words.iter().all(|it| !it.contains("shown-to-nobody") && !it.contains(SECRET)));
        words.iter().any(|it| it.contains("borglet-init\0enter")).then_some(())
    });
    let mut found = Vec::new();
    leaks(cell.folder.path(), &mut found);
    assert!(found.is_empty(), "{found:?}");

    let copies = || {
        let all = fs::read_dir("/dev/shm").unwrap().flatten();
        let all = all.filter(|it| it.file_name().to_string_lossy().starts_with("borglet-"));
        let mut found = Vec::new();
        all.for_each(|it| leaks(&it.path(), &mut found));
        found
    };
    assert_eq!(copies().len(), 1);
    cell.borgcfg(&["kill", "db", "--wait"]).out();
    assert!(copies().is_empty());

    cell.submit(&job("other", &secrets.path().join("ann/db")));
    assert!(
        cell.cause("other").contains("jobs of admin have secrets in"),
        "{}",
        cell.cause("other")
    );
}

/// Returns the command lines of all processes.
fn commands() -> Vec<String> {
    let all = fs::read_dir("/proc").unwrap().flatten();
    let words = all.filter_map(|it| fs::read(it.path().join("cmdline")).ok());
    words.map(|it| String::from_utf8_lossy(&it).into_owned()).collect()
}
