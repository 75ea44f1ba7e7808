//! Studies on a real Slurm: a controller and two nodes on loopback, without accounting.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::{Child, Command};

use tempfile::TempDir;

use crate::site::{Site, wait_until};

/// The file with the output of all daemons, which a failed test prints.
const LOG: &str = "daemons.log";

/// Returns a slurm.conf(5) for a controller and two nodes, which listen on loopback and keep their files in `folder`.
fn slurm_conf(folder: &str) -> String {
    let controller = test_support::reserve_ports();
    let first_node = controller + 1;
    let second_node = controller + 2;
    format!(
        "ClusterName=studies
SlurmUser=root
AuthInfo=socket={folder}/munge.socket

# Everything stays on loopback.
CommunicationParameters=NoInAddrAny,NoCtldInAddrAny
SlurmctldHost=localhost(127.0.0.1)
SlurmctldPort={controller}
NodeName=n1 CPUs=4 Port={first_node} NodeAddr=127.0.0.1 NodeHostname=localhost
NodeName=n2 CPUs=4 Port={second_node} NodeAddr=127.0.0.1 NodeHostname=localhost
PartitionName=all Default=YES Nodes=ALL

StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/%n
SlurmctldPidFile={folder}/controller.pid
SlurmdPidFile={folder}/%n.pid

# The host needs neither eight CPUs, nor cgroups, nor a mail program.
SlurmdParameters=config_overrides
ProctrackType=proctrack/linuxproc
MailProg=/bin/true
ReturnToService=2

# Jobs share nodes, start at once and end at once. A small limit makes a study need several arrays.
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0
KillWait=1
MaxArraySize=3
"
    )
}

struct Cluster {
    folder: TempDir,
    daemons: Vec<Child>,
}

impl Cluster {
    fn start() -> Option<Self> {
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
        fs::write(format!("{folder}/slurm.conf"), slurm_conf(&folder)).unwrap();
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

    fn command(&self, line: &str) -> Command {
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

    fn call(&self, line: &str) -> String {
        String::from_utf8(self.command(line).output().unwrap().stdout).unwrap()
    }

    fn site(&self, study: &str) -> Site {
        Site {
            environment: vec![("SLURM_CONF", self.folder.path().join("slurm.conf"))],
            ..Site::new(study)
        }
    }

    fn drain(&self) {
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

/// Returns the ids of the processes that do bundles of this site.
fn workers(site: &Site) -> Vec<String> {
    let program = site.path("out/work/programs");
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let own = processes.filter(|it| {
        fs::read_link(it.path().join("exe")).is_ok_and(|exe| exe.starts_with(&program))
    });
    own.map(|it| it.file_name().into_string().unwrap()).collect()
}

#[test]
fn killed_runs_and_tasks_are_repeated_while_the_user_is_away_and_give_the_local_bytes() {
    let Some(cluster) = Cluster::start() else { return };
    let mut site = cluster.site(
        "run: replay
options: { trace: 'swf:log.swf', warm-up: 0s, drain: true }
vary: { policy: [best-fit, random-fit], offered-load: [0.7, 0.9] }
resample: true
seeds: 3",
    );
    let cache = site.path("cache");
    site.environment.push(("FAUXMASTER_CACHE", cache.clone()));
    // A run that parses replaces its entry by a new file.
    let entries = || fs::read_dir(&cache).unwrap().map(|it| it.unwrap().metadata().unwrap().ino());
    site.run("run study.yaml --out local");
    let submit =
        "run study.yaml --out out --on slurm --bundle 3 --detach -- --hold --job-name=mine";
    let (said, noted) = site.ends(0, submit);
    assert!(said.contains("12 of 12 runs wait or run on Slurm"), "{said}");
    assert!(
        noted.contains("job 1: 9 runs in 3 tasks") && noted.contains(": 3 runs in 1 task\n"),
        "{noted}"
    );
    assert_eq!(cluster.call("squeue -h -r -o %j"), "mine\n".repeat(4));
    assert!(
        !site.ends(0, submit).1.contains("submitted"),
        "runs that Slurm has are not submitted twice"
    );

    // A pipe in the place of the trace holds each task in its first run.
    fs::rename(site.path("log.swf"), site.path("saved.swf")).unwrap();
    assert!(Command::new("mkfifo").arg(site.path("log.swf")).status().unwrap().success());
    let pipe = fs::File::options().read(true).write(true).open(site.path("log.swf")).unwrap();
    cluster.call("scontrol release Name=mine");
    let reads_pipe = |id: &String| {
        let mut open = fs::read_dir(format!("/proc/{id}/fd")).into_iter().flatten().flatten();
        open.any(|it| fs::read_link(it.path()).is_ok_and(|path| path == site.path("log.swf")))
    };
    wait_until("all tasks read the pipe", || {
        workers(&site).into_iter().filter(reads_pipe).count() == 4
    });
    fs::rename(site.path("saved.swf"), site.path("log.swf")).unwrap();
    fs::remove_dir_all(&cache).unwrap();
    cluster.call("scancel 1_0");
    wait_until("that task is gone", || workers(&site).len() == 3);
    cluster.call(&format!("kill -9 {}", workers(&site).join(" ")));
    drop(pipe);
    cluster.drain();
    assert_eq!(site.files("out/runs").len(), 9, "tasks repeat a killed run by themselves");
    let parsed: Vec<u64> = entries().collect();
    assert!(!parsed.is_empty(), "tasks share the user's cache");

    let (said, noted) = site.ends(1, "gather out --no-wait");
    assert!(said.contains("3 of 12 runs") && noted.contains("3 runs in 1 task"), "{said}{noted}");
    cluster.call("scontrol release Name=mine");
    site.run("gather out");
    assert_eq!(Vec::from_iter(entries()), parsed, "later tasks parse nothing");
    assert_eq!(site.read("out/results.csv"), site.read("local/results.csv"));
    assert!(site.run("verify out --sample 2").contains("all the same"));
}

#[test]
fn a_run_that_always_fails_is_tried_a_bounded_number_of_times() {
    let Some(cluster) = Cluster::start() else { return };
    let site = cluster.site("run: compact\noptions: { trace: 'cell:cell.yaml', trials: 1 }\nvary: { clone: [1, 2] }\nseeds: 1");
    site.write("cell.yaml", &crate::site::CELL.replace("count: 60", "count: 200"));
    assert!(
        site.ends(2, "run study.yaml --out out --on slurm -- --partition=none")
            .1
            .contains("invalid partition")
    );
    site.run("run study.yaml --out out --print-commands");
    assert!(!site.ends(1, "gather out").1.contains("sbatch"), "the runs are another engine's now");
    let (said, noted) = site.ends(1, "run study.yaml --out out --on slurm --retries 1");
    assert_eq!(
        noted.matches("FAILED clone=1 seed=1: the workload does not fit").count(),
        1,
        "{noted}"
    );
    assert!(said.contains("1 MISSING") && noted.matches("submitted").count() == 1, "{said}{noted}");
    let mut attempts: Vec<_> = site
        .files("out/work/attempts")
        .keys()
        .map(|id| site.read(&format!("out/work/attempts/{id}")))
        .collect();
    attempts.sort();
    assert_eq!(attempts, ["1", "2"]);
}

#[test]
fn a_comparison_goes_through_its_rounds_and_gives_the_local_bytes() {
    let Some(cluster) = Cluster::start() else { return };
    let (site, line) = (cluster.site(""), crate::presets::COMPARE);
    site.run(&format!("{line} --out local"));
    let said = site.run(&format!("{line} --out out --on slurm --bundle 9 --detach"));
    assert!(said.contains("Slurm has") && !site.path("out/manifest.json").exists(), "{said}");
    let (_, noted) = site.ends(0, &format!("{line} --out out --on slurm --bundle 9"));
    assert_eq!(
        noted.matches("submitted").count(),
        3,
        "the first of four rounds is not new: {noted}"
    );
    crate::presets::assert_same_report(&site, ["local", "out"]);
}
