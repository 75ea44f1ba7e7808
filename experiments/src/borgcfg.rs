//! A live cell as `borgcfg` reaches it. Running that program keeps gRPC out of this crate.

use std::io::{BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, bail};
use cell::file::CellFile;
use cell::live::State;
use serde::Serialize;
use tempfile::NamedTempFile;

#[derive(Clone, Debug)]
pub(crate) struct Borgcfg {
    program: PathBuf,
    /// Addresses of the replicas, separated by commas; empty for the default cell, and before a local cell is up.
    pub cell: String,
    pub user: Option<String>,
}

impl Borgcfg {
    /// Finds the program beside this one, or in the `PATH`.
    pub(crate) fn find(cell: &str, user: Option<&str>) -> anyhow::Result<Self> {
        let own = std::env::current_exe().context("cannot find the path of this program")?;
        let path = std::env::var_os("PATH").unwrap_or_default();
        let others = std::env::split_paths(&path).map(|it| it.join("borgcfg"));
        let program =
            [own.with_file_name("borgcfg")].into_iter().chain(others).find(|it| it.is_file());
        let program = program.context(
            "borgcfg is neither beside this program nor in the PATH: `make cell` builds the programs of a live cell",
        )?;
        Ok(Self { program, cell: cell.to_owned(), user: user.map(str::to_owned) })
    }

    /// Returns a command in a process group of its own, so that Ctrl-C leaves no request half done.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("--json").stdin(Stdio::null()).process_group(0);
        command.args((!self.cell.is_empty()).then(|| format!("--cell={}", self.cell)));
        command.args(self.user.iter().map(|user| format!("--user={user}")));
        command
    }

    pub(crate) fn ask(&self, arguments: &[&str]) -> anyhow::Result<String> {
        output_of(self.command().args(arguments))
    }

    /// Does the same with a file of this content as the last argument.
    pub(super) fn send(&self, arguments: &[&str], content: &impl Serialize) -> anyhow::Result<()> {
        let mut file = NamedTempFile::with_suffix(".json")?;
        file.write_all(&serde_json::to_vec(content)?)?;
        output_of(self.command().args(arguments).arg(file.path())).map(drop)
    }

    pub(super) fn state(&self) -> anyhow::Result<State> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("state.cell");
        output_of(self.command().args(["checkpoint", "--out"]).arg(&path))?;
        let file = CellFile::read(BufReader::new(std::fs::File::open(path)?))?;
        Ok(file.state_at(file.last_index())?)
    }
}

/// Runs a command and returns its standard output, or its standard error as an error.
pub(super) fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| program.clone())?;
    if !output.status.success() {
        bail!("{}", String::from_utf8_lossy(&output.stderr).trim());
    }
    String::from_utf8(output.stdout).with_context(|| program)
}
