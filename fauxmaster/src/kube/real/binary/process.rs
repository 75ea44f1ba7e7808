//! A child process that never outlives this one, with a private folder.

use std::fs::File;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::Context;

/// Waits for the end of its input, which also comes if this process is killed, and then ends its process group.
const WATCHDOG: &str = r#"read -r line; rm -rf -- "$0"; kill -s KILL 0"#;

#[derive(Debug)]
pub(super) struct Process {
    pub folder: PathBuf,
    watchdog: Child,
    child: Option<Child>,
}

impl Process {
    /// Makes the folder; nothing runs yet.
    pub(super) fn new() -> anyhow::Result<Self> {
        let folder = std::path::absolute(std::env::temp_dir())?
            .join(format!("kube-binary-{:032x}", rand::random::<u128>()));
        let mut command = Command::new("/bin/sh");
        command.args(["-c", WATCHDOG]).arg(&folder).process_group(0);
        let watchdog =
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let process =
            Self { folder, watchdog: watchdog.context("cannot run /bin/sh")?, child: None };
        let made = std::fs::DirBuilder::new().mode(0o700).create(&process.folder);
        made.with_context(|| format!("cannot make `{}`", process.folder.display()))?;
        Ok(process)
    }

    pub(super) fn spawn(&mut self, command: &mut Command) -> anyhow::Result<()> {
        let log = File::create(self.folder.join("log"))?;
        // Inside a pod, these would lead the scheduler to the cluster around it.
        command.env_remove("KUBERNETES_SERVICE_HOST").env_remove("KUBERNETES_SERVICE_PORT");
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(self.watchdog.id().try_into()?);
        self.child = Some(command.spawn().context("cannot run it")?);
        Ok(())
    }

    /// Returns how the child ended, if it has.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut()?.try_wait().ok()?
    }

    pub(super) fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.folder.join("log")).unwrap_or_default())
            .into_owned()
    }

    /// Returns the line of the output that most likely says what went wrong.
    pub(super) fn last_words(&self) -> String {
        let output = self.output();
        let is_crash = |line: &&str| {
            ["panic:", "fatal error:", "Error:"].iter().any(|it| line.starts_with(it))
        };
        let line = output.lines().find(is_crash).or_else(|| output.trim_end().lines().next_back());
        line.map_or("it printed nothing".to_owned(), |line| {
            format!(
                "it printed: {}",
                String::from_iter(line.chars().filter(|it| !it.is_control()).take(600))
            )
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Errors mean that they have ended already. Waiting closes the watchdog's input.
        if let Some(child) = &mut self.child {
            let _ = child.kill().and_then(|()| child.wait());
        }
        let _ = self.watchdog.wait();
    }
}
