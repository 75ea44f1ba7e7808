//! A real Slurm for tests: a controller and two nodes on loopback, without accounting. The borglet's tests use it too.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::{Child, Command};

use tempfile::TempDir;

use super::wait_until;

/// The file with the output of all daemons, which a failed test prints.
const LOG: &str = "daemons.log";

/// Returns a slurm.conf(5) for a controller and two nodes, which listen on loopback and keep their files in `folder`.
fn slurm_conf(folder: &str, cpus_per_node: u32, settings: &str) -> String {
    let controller = test_support::reserve_ports();
    let first_node = controller + 1;
    let second_node = controller + 2;
    format!(
        "ClusterName=studies
SlurmUser=root
# A requeued job waits until its credential has expired.
AuthInfo=socket={folder}/munge.socket,cred_expire=30

# Everything stays on loopback.
CommunicationParameters=NoInAddrAny,NoCtldInAddrAny
SlurmctldHost=localhost(127.0.0.1)
SlurmctldPort={controller}
NodeName=n1 CPUs={cpus_per_node} RealMemory=2048 Port={first_node} NodeAddr=127.0.0.1 NodeHostname=localhost
NodeName=n2 CPUs={cpus_per_node} RealMemory=2048 Port={second_node} NodeAddr=127.0.0.1 NodeHostname=localhost
PartitionName=all Default=YES Nodes=ALL

StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/%n
SlurmctldPidFile={folder}/controller.pid
SlurmdPidFile={folder}/%n.pid

# The host needs neither so many CPUs, nor cgroups, nor a mail program.
SlurmdParameters=config_overrides
ProctrackType=proctrack/linuxproc
MailProg=/bin/true
ReturnToService=2

# Jobs share nodes and start at once.
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0
{settings}
"
    )
}

pub(crate) struct Cluster {
    pub(crate) folder: TempDir,
    daemons: Vec<Child>,
}

impl Cluster {
    /// `settings` are further lines of slurm.conf.
    pub(crate) fn start(cpus_per_node: u32, settings: &str) -> Option<Self> {
        let is_root = fs::metadata("/proc/self").is_ok_and(|it| it.uid() == 0);
        if !test_support::requires(
            "root and Slurm",
            is_root && Command::new("slurmd").arg("-V").output().is_ok(),
        ) {
            return None;
        }
        let mut cluster = Self { folder: tempfile::tempdir().unwrap(), daemons: Vec::new() };
        let folder = cluster.folder.path().to_str().unwrap().to_owned();
        // munged wants its socket open to all.
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(format!("{folder}/slurm.conf"), slurm_conf(&folder, cpus_per_node, settings))
            .unwrap();
        cluster.call("mkdir state n1 n2");
        cluster.call(&format!("mungekey -c -k {folder}/munge.key"));
        let files =
            ["key-file key", "socket socket", "pid-file pid", "log-file log", "seed-file seed"];
        let files = files.map(|it| format!("--{}", it.replace(' ', &format!("={folder}/munge."))));
        cluster.spawn(&format!("munged --foreground {}", files.join(" ")));
        wait_until("munged listens", || cluster.folder.path().join("munge.socket").exists());
        ["slurmctld -D -c", "slurmd -D -N n1", "slurmd -D -N n2"]
            .into_iter()
            .for_each(|it| cluster.spawn(it));
        wait_until("both nodes are idle", || {
            let all_run =
                cluster.daemons.iter_mut().all(|daemon| daemon.try_wait().unwrap().is_none());
            assert!(all_run, "a daemon has ended");
            cluster.call("sinfo -h -N -o %t") == "idle\nidle\n"
        });
        Some(cluster)
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let (program, arguments) = line.split_once(' ').unwrap();
        let mut command = Command::new(program);
        command
            .args(arguments.split(' '))
            .current_dir(&self.folder)
            .env("SLURM_CONF", self.folder.path().join("slurm.conf"));
        command
    }

    fn spawn(&mut self, line: &str) {
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(self.folder.path().join(LOG))
            .unwrap();
        self.daemons
            .push(self.command(line).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap());
    }

    pub(crate) fn call(&self, line: &str) -> String {
        String::from_utf8(self.command(line).output().unwrap().stdout).unwrap()
    }

    pub(crate) fn drain(&self) {
        wait_until("no job is left", || self.call("squeue -h").is_empty());
    }
}

impl Drop for Cluster {
    #[expect(clippy::print_stderr, reason = "whoever runs the tests reads it")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", fs::read_to_string(self.folder.path().join(LOG)).unwrap_or_default());
        }
        if self.daemons.len() == 4 {
            self.call("scancel --partition=all");
            if !std::thread::panicking() {
                self.drain();
            }
        }
        for mut daemon in self.daemons.drain(..).rev() {
            let _ = daemon.kill();
            let _ = daemon.wait();
        }
    }
}
