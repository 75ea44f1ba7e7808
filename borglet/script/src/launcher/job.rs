//! The identity of the launcher's task, and the variables of its script.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use cell::borglet::{Incarnation, TaskKey};
use cell::live::ExtendedOp;
use cell::live::script::{NODES_VARIABLE, ScriptRun};
use cell::spec::script::ScriptOn;
use client::{Client, Session};

use crate::syntax::even_shares;
use crate::{
    CELL_SOCKET, CELL_SOCKET_VARIABLE, Node, Settings, TOOLS_FOLDER, client_config, threads,
    variable,
};

/// Variables that a script gets unless its submitter has set them. A job may run on any core of its machine, so Open MPI 4 and 5
/// and Intel MPI would bind the ranks of all jobs there to the same first cores.
const DEFAULT_VARIABLES: [(&str, &str); 4] = [
    ("ENVIRONMENT", "BATCH"),
    ("OMPI_MCA_hwloc_base_binding_policy", "none"),
    ("PRTE_MCA_hwloc_default_binding_policy", "none"),
    ("I_MPI_PIN", "off"),
];

pub(super) struct Job {
    pub settings: Settings,
    pub run: ScriptRun,
    /// The job's name in the cell.
    pub name: String,
    /// The value of `SLURM_JOB_ID`.
    number: u64,
    array_id: Option<u32>,
    pub nodes: Vec<Node>,
    /// The index of this node.
    pub own_node: usize,
}

fn required<T: std::str::FromStr>(name: &str) -> anyhow::Result<T> {
    variable(name)
        .with_context(|| format!("the cell has not set {name}, or the job has changed it"))
}

fn cell_socket() -> PathBuf {
    Path::new(TOOLS_FOLDER).join(CELL_SOCKET)
}

/// Returns a client that calls the master with the job's credential.
pub(super) fn client() -> Client {
    Client::new(client_config(&cell_socket()))
}

impl Job {
    pub(super) fn new(mut settings: Settings) -> anyhow::Result<Self> {
        // A job can have more cores than its processes need.
        settings.cpus_per_node = settings.cpus_per_node.max(crate::core_count());
        let list: String = variable(NODES_VARIABLE)
            .context("the list of the job's nodes is longer than 120 KiB")?;
        let (nodes, machine) = (Node::list(&list), required::<String>("BORG_MACHINE")?);
        let task = TaskKey { job: required("BORG_JOB_ID")?, index: required("BORG_INDEX")? };
        Ok(Self {
            settings,
            run: ScriptRun { task, incarnation: Incarnation(required("BORG_INCARNATION")?) },
            name: required("BORG_JOB")?,
            number: required("SLURM_JOB_ID")?,
            array_id: variable("SLURM_ARRAY_TASK_ID"),
            own_node: nodes
                .iter()
                .position(|node| node.name == machine)
                .context("this machine is not among the job's nodes")?,
            nodes,
        })
    }

    /// Returns whether the job has nodes that only run job steps.
    pub(super) fn has_step_nodes(&self) -> bool {
        self.nodes.len() > 1 && self.settings.runs_on == ScriptOn::First
    }

    pub(super) fn runs_script(&self) -> bool {
        self.own_node == 0 || !self.has_step_nodes()
    }

    pub(super) fn node_names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// Returns what the script's environment has in addition to the launcher's.
    pub(super) fn variables(&self) -> BTreeMap<String, String> {
        let shares = even_shares(
            self.settings.process_count,
            u32::try_from(self.nodes.len()).unwrap_or(u32::MAX),
        );
        let first_rank: u32 = shares.take(self.own_node).sum();
        let mut variables = self.settings.variables.clone();
        let mut set = |name: &str, value: String| _ = variables.insert(name.to_owned(), value);
        set("PATH", format!("{TOOLS_FOLDER}:{}", variable::<String>("PATH").unwrap_or_default()));
        set(CELL_SOCKET_VARIABLE, cell_socket().display().to_string());
        set("SLURM_JOBID", self.number.to_string());
        set("SLURM_JOB_NODELIST", self.node_names().join(","));
        set("SLURM_NODELIST", self.node_names().join(","));
        set("SLURMD_NODENAME", self.nodes[self.own_node].name.clone());
        set("SLURM_NODEID", self.own_node.to_string());
        set("SLURM_PROCID", first_rank.to_string());
        set("SLURM_GTIDS", first_rank.to_string());
        set("SLURM_LOCALID", "0".to_owned());
        set("SLURM_JOB_UID", rustix::process::getuid().as_raw().to_string());
        set("SLURM_JOB_GID", rustix::process::getgid().as_raw().to_string());
        set("SLURM_TMPDIR", crate::SCRATCH_FOLDER.to_owned());
        for (name, value) in DEFAULT_VARIABLES {
            if std::env::var_os(name).is_none() {
                set(name, value.to_owned());
            }
        }
        for (name, value) in
            threads::variables(self.settings.cpus_per_node, |name| std::env::var_os(name))
        {
            set(name, value);
        }
        if self.array_id.is_some() {
            set("SLURM_ARRAY_JOB_ID", self.run.task.job.to_string());
        }
        // A shell corrects this variable, but other interpreters rely on it.
        if let Ok(directory) = std::env::current_dir() {
            set("PWD", directory.display().to_string());
        }
        variables
    }

    /// Has the master carry out an operation as the job's owner.
    pub(super) async fn change(&self, op: ExtendedOp) -> Result<(), client::Error> {
        Session::open(client(), &self.settings.owner).await?.change(op.into()).await.map(drop)
    }

    pub(super) async fn requeue(&self, id: &str) -> anyhow::Result<()> {
        let in_array = self.array_id.map(|array_id| format!("{}_{array_id}", self.run.task.job));
        let is_own = id == self.number.to_string() || in_array.as_deref() == Some(id);
        ensure!(is_own, "a script can requeue only its own job, which is {}", self.number);
        Ok(self.change(ExtendedOp::Requeue(self.run)).await?)
    }
}
