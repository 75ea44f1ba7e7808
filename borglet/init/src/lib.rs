//! The protocol between a borglet and `borglet-init`, the first process of a container, and the
//! files that connect them later. The crate's program is `borglet-init` itself; it knows nothing of
//! masters and cells, and decides nothing that the borglet can decide.
//!
//! A borglet starts `borglet-init run` and writes a line with a [`Launch`] to its standard input.
//! `borglet-init` sets the container up while the borglet writes the task's record to disk. The
//! borglet then writes a line with [`Go`], and reads one [`Told`] from standard output. Without a
//! [`Go`] the program never runs: so no program runs that a restarted borglet would not know of.
//! From then on only files in the task's folder connect the two, so that a borglet may end and be
//! started again without disturbing the task.
//!
//! A spare container is made before its task is known. `borglet-init wait` gets a line with a
//! [`Spare`], joins its control groups and namespaces, and makes the process that will become the
//! program, with the program's restricted rights. It then answers [`Told::Waiting`] and goes on as
//! above. It ends if no [`Launch`] comes, or if that process ends.
//!
//! Files:
//! - [`RUN_FILE`] holds a [`Run`] from before the program runs. It is created only once, by the
//!   first process or by a borglet that gives the task up ([`Run::claim`]). Whoever creates it
//!   decides whether the program may run.
//! - [`EXIT_FILE`] holds an [`Exit`], written before the first process ends by itself.
//! - [`STDOUT_FILE`] and [`STDERR_FILE`] hold the program's output; older parts end in `.1`, `.2`
//!   and so on. Each has its [marks](Mark) beside it.
//!
//! Modules:
//! - `marks`: the order and the times of the program's output.
//! - `time`: tells a process from a later one with the same id.

use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

mod marks;
mod time;

pub use marks::{MARK_EVERY_US, Mark, Marks, Pace, Stamp, log_name, marks_name};
pub use time::{boot_id, process_start, uptime_ms};

/// Name of the file that identifies the first process, in the task's folder.
pub const RUN_FILE: &str = "run.json";

/// Name of the file that says how the program ended, in the task's folder.
pub const EXIT_FILE: &str = "exit.json";

/// Name of an empty file that exists if the first process itself got SIGTERM, as all processes do when a machine shuts down.
/// A borglet signals only the program.
pub const TERMINATED_FILE: &str = "terminated";

/// Name of the file with the program's standard output, in the task's folder.
pub const STDOUT_FILE: &str = "stdout";

/// Name of the file with the program's standard error, in the task's folder.
pub const STDERR_FILE: &str = "stderr";

/// The order to start a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Launch {
    /// The task's folder.
    pub folder: PathBuf,
    /// Folders of the control groups to join.
    pub cgroups: Vec<PathBuf>,
    /// Order in which the kernel kills when memory runs out, -1000..=1000, highest first (proc(5),
    /// `oom_score_adj`).
    pub oom_score_adj: i32,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The complete environment of the program.
    pub env: Vec<(String, String)>,
    /// Size at which a log file is rotated, in bytes.
    pub log_bytes_max: u64,
    /// Number of log files kept for each stream, at least one.
    pub log_file_count: u32,
    /// The kind of container that the program runs in.
    pub container: Container,
}

/// The order to prepare a container for a later [`Launch`], which has to be of
/// [`Container::Process`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spare {
    /// Folders of the control groups to join. The launch has to name the same ones.
    pub cgroups: Vec<PathBuf>,
    /// Whether the program will have its own user ([`Process::ids`]).
    pub has_user: bool,
    /// What the program may do with namespaces ([`Process::user_namespaces`]).
    #[serde(default)]
    pub user_namespaces: UserNamespaces,
}

/// Whether a program may create user namespaces and mount file systems in them, as Apptainer does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserNamespaces {
    /// The system calls for namespaces and mounts fail.
    #[default]
    Refused,
    /// The kernel decides, as for any user without privileges.
    Allowed,
}

/// The permission to run the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Go;

/// The kind of container that a program runs in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "a launch has one, and its shape is released")]
pub enum Container {
    /// New namespaces, with the machine's files.
    Process(Process),
    /// A container that an OCI runtime makes from a bundle. The launch's command is the runtime: it
    /// makes the container, writes the program's process id to `pid_file`, and ends.
    Oci {
        /// File to which the runtime writes the process id.
        pid_file: PathBuf,
        /// Parts of the job's bundle, which are mounted where the runtime expects them.
        #[serde(default)]
        pinned: Vec<Pinned>,
    },
}

/// A file or folder that the borglet has checked, and that nobody may swap for another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pinned {
    /// Its path.
    pub from: PathBuf,
    /// Its device (stat(2)).
    pub device: u64,
    /// Its inode.
    pub inode: u64,
    /// The place at which it is mounted, for the runtime alone.
    pub at: PathBuf,
}

/// Settings of a program that runs with the machine's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// User and group ids of the program; `None`: those of the borglet, in a user namespace.
    pub ids: Option<(u32, u32)>,
    /// Supplementary groups of the program.
    #[serde(default)]
    pub groups: Vec<u32>,
    /// Home of the program. It appears as `/tmp`. Except for `kept`, it is the only place on disk that
    /// the program may write to.
    pub home: PathBuf,
    /// Names and folders of packages; they appear read-only as `/tmp/packages/NAME`.
    pub packages: Vec<(String, PathBuf)>,
    /// Names and places of directories that stay when the program ends; it may write to them as
    /// `/tmp/kept/NAME`.
    #[serde(default)]
    pub kept: Vec<(String, PathBuf)>,
    /// Folder with the program's secrets; it appears read-only as `/tmp/secrets`.
    #[serde(default)]
    pub secrets: Option<PathBuf>,
    /// File that appears read-only as `/etc/hosts`.
    #[serde(default)]
    pub hosts: Option<PathBuf>,
    /// Files that appear in place of the machine's, each with its path.
    #[serde(default)]
    pub files: Vec<(PathBuf, String)>,
    /// Device files that the program cannot open.
    #[serde(default)]
    pub denied_devices: Vec<PathBuf>,
    /// Size of `/dev/shm` in bytes; `None`: half of the machine's RAM.
    #[serde(default)]
    pub shared_memory_bytes: Option<u64>,
    /// Folders of the machine that appear empty.
    #[serde(default)]
    pub hidden: Vec<PathBuf>,
    /// Maximum number of open files.
    pub files_max: u64,
    /// Where the program starts and writes.
    #[serde(default)]
    pub paths: Paths,
    /// What a batch script needs in addition.
    #[serde(default)]
    pub script: Option<Script>,
    /// Whether the program may start containers of its own.
    #[serde(default)]
    pub user_namespaces: UserNamespaces,
}

/// Settings of a program that is the launcher of a batch script. Missing folders of its output files are created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// Folder of the machine that appears as `/tmp/.slurm`.
    pub tools: PathBuf,
    /// Program of the machine that appears as `/tmp/.slurm/script-launcher`.
    pub launcher: PathBuf,
    /// Host name inside the container; `None`: that of the machine.
    pub host_name: Option<String>,
    /// File mode creation mask.
    pub umask: u32,
    /// Whether the output files keep their contents.
    pub appends: bool,
}

/// Paths that a job names, as the program sees them. They are opened with the program's rights.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paths {
    /// Working directory; `None`: `/tmp`.
    pub directory: Option<PathBuf>,
    /// File for the standard output; `None`: the log.
    pub output: Option<PathBuf>,
    /// File for the standard error; `None`: that of the output, or else the log.
    pub errors: Option<PathBuf>,
}

/// The answer to a [`Launch`] or a [`Spare`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Told {
    /// The spare container is ready and waits for its launch.
    Waiting,
    /// The program runs.
    Started,
    /// The program does not run and never will, for this reason.
    Failed(String),
}

/// The identity of a container's first process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The process id on the machine; 0 if a borglet gave the task up.
    pub pid: i32,
    /// Start of the process, in clock ticks since the machine booted (proc(5), `starttime`).
    pub start: u64,
    /// The boot of the machine in which the process was started.
    pub boot: String,
}

/// The way in which a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Exit {
    /// The program exited with this code.
    Code(i32),
    /// The program was killed by this signal.
    Signal(i32),
}

/// The order to run a command inside a running container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enter {
    /// Id of a process in the container, as seen on the machine.
    pub pid: i32,
    /// Folders of the control groups to join.
    pub cgroups: Vec<PathBuf>,
    /// Value of the container's program ([`Launch::oom_score_adj`]).
    pub oom_score_adj: i32,
    /// User and group ids of the command; `None`: those of the borglet.
    pub ids: Option<(u32, u32)>,
    /// Supplementary groups of the command.
    #[serde(default)]
    pub groups: Vec<u32>,
    /// Whether these ids belong to the container's own user namespace. If there are none, it always has
    /// one.
    #[serde(default)]
    pub has_own_users: bool,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The complete environment of the command.
    pub env: Vec<(String, String)>,
    /// Upper limit of the command's capabilities, one bit each (capabilities(7)). A user other than
    /// root gets none.
    pub capabilities: u64,
    /// Working directory of the command, inside the container.
    pub folder: PathBuf,
    /// Whether the standard streams are a terminal, which the command gets to itself.
    #[serde(default)]
    pub has_terminal: bool,
    /// Whether the command may start containers of its own.
    #[serde(default)]
    pub user_namespaces: UserNamespaces,
}

impl Run {
    /// Identifies the calling process.
    ///
    /// # Errors
    /// If `/proc` cannot be read.
    pub fn own() -> io::Result<Self> {
        // The id that `/proc` shows is that of the process namespace in which `/proc` was mounted:
        // the machine's, until the container mounts its own.
        let pid = std::fs::read_link("/proc/self")?;
        let pid = pid.to_string_lossy().parse().map_err(io::Error::other)?;
        let start = process_start(pid)?.ok_or_else(|| io::Error::other("/proc has no self"))?;
        Ok(Self { pid, start, boot: boot_id()? })
    }

    /// Returns the identity that a borglet writes when it gives a task up.
    #[must_use]
    pub const fn nobody() -> Self {
        Self { pid: 0, start: 0, boot: String::new() }
    }

    /// Creates the task's [`RUN_FILE`]; returns `false` if it exists already.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn claim(&self, folder: &Path) -> io::Result<bool> {
        // A hard link creates the file complete, and fails if it exists.
        let draft = folder.join(format!("{RUN_FILE}.{}", self.pid));
        std::fs::write(&draft, serde_json::to_vec(self)?)?;
        let made = match std::fs::hard_link(&draft, folder.join(RUN_FILE)) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            Err(error) => Err(error),
        };
        std::fs::remove_file(&draft)?;
        made
    }

    /// Reads the task's [`RUN_FILE`]. An empty file, left by a crash of the machine, counts as
    /// [`Self::nobody`].
    ///
    /// # Errors
    /// If the file exists but cannot be read.
    pub fn read(folder: &Path) -> io::Result<Option<Self>> {
        read(&folder.join(RUN_FILE), Some(Self::nobody()))
    }

    /// Returns whether the process still runs.
    ///
    /// # Errors
    /// If `/proc` cannot be read.
    pub fn is_alive(&self) -> io::Result<bool> {
        Ok(self.pid > 0 && self.boot == boot_id()? && process_start(self.pid)? == Some(self.start))
    }
}

impl Exit {
    /// Reads the task's [`EXIT_FILE`].
    ///
    /// # Errors
    /// If the file exists but cannot be read.
    pub fn read(folder: &Path) -> io::Result<Option<Self>> {
        read(&folder.join(EXIT_FILE), None)
    }
}

fn read<T: DeserializeOwned>(path: &Path, unwritten: Option<T>) -> io::Result<Option<T>> {
    match std::fs::read(path) {
        // After a power cut, a file may hold only the blanks that reserved its space, or zeros.
        Ok(bytes) if bytes.iter().all(|byte| matches!(byte, b' ' | 0)) => Ok(unwritten),
        Ok(bytes) => Ok(Some(serde_json::from_slice(&bytes)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
