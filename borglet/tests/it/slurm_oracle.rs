//! Runs each script of `tests/slurm` under a real Slurm and in a cell, and compares the exit codes and the files.
//!
//! Files that end in `.log` are not compared. A job is cancelled when it creates the file `cancel-me`.

#[path = "../../../experiments/tests/it/slurm_cluster.rs"]
mod cluster;

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use self::cluster::Cluster;
use crate::cell::{can_run, until};
use crate::networks::{HOSTS, Networks};
use crate::slurm::Lab;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slurm");

fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    until(what, || holds().then_some(()));
}

/// Returns the variables that the manual lists as different, as a regular expression. The scripts compare all others.
fn documented_variables() -> String {
    let manual = fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../docs/reference/slurm-rules.md"
    ))
    .unwrap();
    let rows = manual.lines().filter(|line| line.starts_with("| `SLURM"));
    let names = rows.flat_map(|row| row.split('|').nth(1).unwrap().split('`').skip(1).step_by(2));
    names.collect::<Vec<_>>().join("|").replace('*', "[A-Z_]*")
}

#[derive(Clone, Copy, Debug)]
enum System {
    Slurm,
    Cell,
}

/// A script that has been submitted, with the command that waits for its end.
struct Run {
    system: System,
    name: String,
    folder: PathBuf,
    submitter: Child,
    is_cancelled: bool,
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.submitter.kill();
        let _ = self.submitter.wait();
    }
}

impl Run {
    fn start(system: System, script: &Path, lab: &Lab, slurm: &Cluster) -> Self {
        let name = script.file_name().unwrap().to_str().unwrap().to_owned();
        let folder = lab.path(&format!("{system:?}-{name}"));
        fs::create_dir(&folder).unwrap();
        fs::set_permissions(&folder, Permissions::from_mode(0o777)).unwrap();
        let text = fs::read_to_string(script).unwrap();
        let names_its_files =
            text.lines().any(|line| line.starts_with("#SBATCH") && line.contains("--output"));
        // The wording of error messages may differ.
        let options =
            if names_its_files { "--wait" } else { "--wait --output=output --error=errors.log" };
        let line = match system {
            System::Slurm => format!("umask 027; exec sbatch {options} \"$0\" 'two words'"),
            System::Cell => {
                format!("umask 027; exec borgcfg submit --sbatch='{options}' \"$0\" -- 'two words'")
            }
        };
        let mut command = Command::new("sh");
        command.args(["-c", &line]).arg(script).current_dir(&folder).env_clear();
        command.env("PATH", format!("{}:/usr/bin:/bin", lab.work.path().display()));
        command.env("SLURM_CONF", slurm.folder.path().join("slurm.conf"));
        command.env("DOCUMENTED_VARIABLES", documented_variables());
        command.envs([
            ("USER", "admin"),
            ("MODE", "fast"),
            ("BORGCFG_CELL", &lab.cell.addresses[0]),
        ]);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(folder.join("submit.log")).unwrap());
        Self { system, name, folder, submitter: command.spawn().unwrap(), is_cancelled: false }
    }

    fn has_ended(&mut self, lab: &Lab, slurm: &Cluster) -> bool {
        if fs::remove_file(self.folder.join("cancel-me")).is_ok() {
            self.is_cancelled = true;
            match self.system {
                System::Slurm => slurm.call(&format!("scancel --name={}", self.name)),
                System::Cell => lab.cell.borgcfg(&["kill", &self.name]).out(),
            };
        }
        self.submitter.try_wait().unwrap().is_some()
    }

    /// Returns the exit code, and the mode and the text of each file.
    fn results(&mut self) -> BTreeMap<String, String> {
        let mut code = self.submitter.wait().unwrap().code();
        // `sbatch --wait` polls, and takes a cancelled job for finished while its script still runs. It then gives 0 instead
        // of the 1 with which that script ends.
        if self.is_cancelled && matches!(self.system, System::Slurm) && code == Some(0) {
            code = Some(1);
        }
        let mut results = BTreeMap::from([("(exit)".to_owned(), format!("{code:?}"))]);
        for entry in self.folder.read_dir().unwrap().flatten() {
            let (name, about) =
                (entry.file_name().into_string().unwrap(), entry.metadata().unwrap());
            if about.is_file() && !name.ends_with(".log") {
                let text = fs::read_to_string(entry.path()).unwrap();
                results.insert(name, format!("mode {:o}\n{text}", about.permissions().mode()));
            }
        }
        results
    }

    fn messages(&self) -> String {
        ["submit.log", "errors.log"]
            .map(|name| fs::read_to_string(self.folder.join(name)).unwrap_or_default())
            .concat()
    }
}

#[test]
fn scripts_do_in_a_cell_what_they_do_under_slurm() {
    if !can_run() {
        return;
    }
    // Slurm's `srun` listens on all addresses, so this thread and its programs get a network of their own.
    let networks = Networks::new(1);
    let Some(networks) =
        test_support::requires(HOSTS, networks.is_some()).then_some(networks).flatten()
    else {
        return;
    };
    crate::load::enter(&networks, 0);
    let machine: &[&str] = &["--cpu", "16", "--ram", "2GiB"];
    let Some(lab) = Lab::with_machines(&[machine, machine]) else { return };
    let Some(slurm) = Cluster::start(16, "") else { return };
    lab.share_borgcfg();
    fs::copy(Path::new(SCRIPTS).join("helpers.bash"), lab.path("helpers.bash")).unwrap();
    let mut scripts: Vec<PathBuf> =
        fs::read_dir(SCRIPTS).unwrap().map(|entry| entry.unwrap().path()).collect();
    scripts.retain(|path| path.extension().is_some_and(|extension| extension == "sh"));
    scripts.sort();
    assert!(scripts.len() >= 20);

    let start = |script: &PathBuf| {
        [System::Slurm, System::Cell].map(|system| Run::start(system, script, &lab, &slurm))
    };
    let mut pairs: Vec<[Run; 2]> = scripts.iter().map(start).collect();
    let mut running: Vec<&mut Run> = pairs.iter_mut().flatten().collect();
    while !running.is_empty() {
        let names: Vec<String> =
            running.iter().map(|run| format!("{:?} {}", run.system, run.name)).collect();
        wait_until(&format!("one of {names:?} ends"), || {
            running.retain_mut(|run| !run.has_ended(&lab, &slurm));
            running.len() < names.len()
        });
    }
    slurm.drain();

    let mut differences = Vec::new();
    for [under_slurm, in_cell] in &mut pairs {
        let (expected, found) = (under_slurm.results(), in_cell.results());
        assert!(
            expected.values().any(|text| text.lines().count() > 1),
            "{} wrote nothing: {}",
            under_slurm.name,
            under_slurm.messages()
        );
        if expected != found {
            differences.push(format!(
                "{}\nSlurm: {expected:#?}\n{}\ncell: {found:#?}\n{}",
                in_cell.name,
                under_slurm.messages(),
                in_cell.messages()
            ));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
