//! Works out the program, the environment and the input of each process of a step.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use anyhow::Context;
use cell::live::script::NODES_VARIABLE;
use cell::live::view::script::fill_file_pattern;
use rustix::fs::Access;

use super::options::Options;
use crate::allocation::{GpuRequest, Part, Sharing, Step};
use crate::processes::PROPAGATED_LIMITS;
use crate::protocol::{Input, Order, ProcessOrder};
use crate::syntax::{job_placeholder, per_node};
use crate::{Node, threads, variable};

/// The daemons that `mpiexec` starts through `srun`: those of MPICH, Intel MPI, and Open MPI 4 and 5.
const MPI_DAEMONS: [&str; 4] = ["hydra_pmi_proxy", "hydra_bstrap_proxy", "orted", "prted"];

impl Options {
    pub(super) fn starts_mpi_daemons(&self) -> bool {
        Path::new(&self.command[0])
            .file_name()
            .is_some_and(|name| MPI_DAEMONS.iter().any(|daemon| name == *daemon))
    }

    /// Returns the working directory of the step.
    pub(super) fn working_directory(&self) -> anyhow::Result<PathBuf> {
        let current = std::env::current_dir().context("the working directory")?;
        Ok(self
            .directory
            .as_ref()
            .map_or_else(|| current.clone(), |directory| current.join(directory)))
    }
}

impl Step {
    pub(crate) fn process_count(&self) -> usize {
        self.parts.iter().map(|part| part.ranks.len()).sum()
    }

    /// Returns the position of a node among those of the step.
    fn position_of(&self, part: &Part) -> usize {
        self.parts.partition_point(|other| other.node < part.node)
    }

    /// Returns the file that `--input`, `--output` or `--error` gives a process; `None` for the stream of `srun` itself.
    pub(super) fn file_of(&self, option: Option<&str>, part: &Part, rank: u32) -> Option<String> {
        let pattern = option.filter(|pattern| !pattern.eq_ignore_ascii_case("all"))?;
        let only_rank =
            pattern.parse::<u32>().ok().filter(|&only| (only as usize) < self.process_count());
        if pattern.eq_ignore_ascii_case("none") || only_rank.is_some() {
            return (only_rank != Some(rank)).then(|| "/dev/null".to_owned());
        }
        Some(fill_file_pattern(pattern, |letter| match letter {
            'J' => Some(format!("{}.{}", job_placeholder('j')?, self.id)),
            's' => Some(self.id.to_string()),
            'N' => Some(part.name.clone()),
            'n' => Some(self.position_of(part).to_string()),
            't' => Some(rank.to_string()),
            _ => job_placeholder(letter),
        }))
    }
}

impl Part {
    /// Returns whether this is the node on which `srun` runs.
    pub(crate) fn is_here(&self) -> bool {
        variable::<String>("BORG_MACHINE").is_some_and(|machine| machine == self.name)
    }
}

fn joined<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

pub(super) fn order(options: &Options, step: &Step, part: &Part) -> anyhow::Result<Order> {
    let directory = options.working_directory()?;
    let mut environment = exported(options.export.as_deref());
    environment.extend(
        node_variables(options, step, part)
            .into_iter()
            .map(|(name, value)| (name.into(), value.into())),
    );
    let threads = threads::variables(cores_per_process(options, part), |name| {
        environment.get(OsStr::new(name)).cloned()
    });
    let threads: Vec<_> = threads.map(|(name, value)| (name.into(), value.into())).collect();
    environment.extend(threads);
    // A single process that does not read its input leaves it to the script, as in `while read …; do srun …; done`.
    let is_alone =
        step.process_count() == 1 || (step.is_started_by_each_node && part.ranks.len() == 1);
    let is_direct = is_alone && part.is_here();
    let own_input = if is_direct {
        Input::Inherited
    } else if has_no_input() {
        Input::File("/dev/null".to_owned())
    } else {
        Input::Forwarded
    };
    let process = |(local_rank, &rank)| ProcessOrder {
        rank,
        variables: process_variables(options, step, part, local_rank),
        input: step
            .file_of(options.input.as_deref(), part, rank)
            .map_or(own_input.clone(), Input::File),
    };
    let mut order = Order {
        program: program(&options.command[0], &directory),
        arguments: options.command[1..].to_vec(),
        environment,
        directory: directory.into(),

        umask: crate::umask(),
        limits: PROPAGATED_LIMITS
            .map(|resource| rustix::process::getrlimit(resource).current)
            .into(),
        processes: part.ranks.iter().enumerate().map(process).collect(),
    };
    if let Some(prolog) = &options.prolog {
        let arguments = ["-c", include_str!("prolog.sh"), "srun", prolog];
        // Unlike some other shells, bash passes exported functions on, such as `module`.
        let shell = if Path::new("/bin/bash").exists() { "/bin/bash" } else { "/bin/sh" };
        order.wrap(shell.into(), arguments.map(OsString::from));
    }
    Ok(order)
}

/// As under Slurm, the processes of a step share all cores of their node, unless an option says how many they need.
fn cores_per_process(options: &Options, part: &Part) -> u32 {
    let requested = options.request.cpus_per_process.unwrap_or(1);
    if options.states_cpus || options.request.sharing == Sharing::Exclusive {
        return requested;
    }
    requested.max(crate::core_count() / u32::try_from(part.ranks.len()).unwrap_or(u32::MAX))
}

fn has_no_input() -> bool {
    std::fs::read_link("/proc/self/fd/0").is_ok_and(|input| input == Path::new("/dev/null"))
}

/// Looks for a program in the `PATH` of `srun` and then, as Slurm does, in the working directory.
fn program(name: &OsString, directory: &Path) -> OsString {
    if name.as_encoded_bytes().contains(&b'/') {
        return name.clone();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain([directory.to_owned()]);
    let mut files = folders.map(|folder| directory.join(folder).join(name));
    let found =
        files.find(|file| file.is_file() && rustix::fs::access(file, Access::EXEC_OK).is_ok());
    found.map_or_else(|| name.clone(), OsString::from)
}

/// Returns the variables of `srun` that `--export` lets through. Those that describe the job always pass.
fn exported(list: Option<&str>) -> BTreeMap<OsString, OsString> {
    let items: Vec<&str> = list.unwrap_or("ALL").split(',').collect();
    let has_all = items.iter().any(|item| item.eq_ignore_ascii_case("all"));
    let is_of_job = |name: &str| {
        ["SLURM", "BORG_", "CUDA_VISIBLE_DEVICES", "TMPDIR"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    };
    let passed = std::env::vars_os().filter(|(name, _)| {
        has_all || name.to_str().is_some_and(|name| is_of_job(name) || items.contains(&name))
    });
    let assigned = items.iter().filter_map(|item| item.split_once('='));
    passed.chain(assigned.map(|(name, value)| (name.into(), value.into()))).collect()
}

fn node_variables(options: &Options, step: &Step, part: &Part) -> BTreeMap<&'static str, String> {
    let mut variables = BTreeMap::new();
    let mut set = |names: &[&'static str], value: String| {
        variables.extend(names.iter().map(|&name| (name, value.clone())))
    };
    let counts = step.parts.iter().map(|part| u32::try_from(part.ranks.len()).unwrap_or(u32::MAX));
    set(&["SLURM_STEP_ID", "SLURM_STEPID"], step.id.to_string());
    set(&["SLURM_STEP_NODELIST"], joined(step.parts.iter().map(|part| &part.name)));
    set(&["SLURM_STEP_NUM_NODES", "SLURM_NNODES"], step.parts.len().to_string());
    set(
        &["SLURM_STEP_NUM_TASKS", "SLURM_NTASKS", "SLURM_NPROCS"],
        step.process_count().to_string(),
    );
    set(&["SLURM_STEP_TASKS_PER_NODE", "SLURM_TASKS_PER_NODE"], per_node(counts));
    set(&["SLURM_NODEID"], step.position_of(part).to_string());
    set(&["SLURM_GTIDS"], joined(&part.ranks));
    set(&["SLURMD_NODENAME"], part.name.clone());
    if let Some(cpus) = options.request.cpus_per_process {
        set(&["SLURM_CPUS_PER_TASK"], cpus.to_string());
    }
    if let Some(count) = options.request.processes_per_node {
        set(&["SLURM_NTASKS_PER_NODE"], count.to_string());
    }
    if options.request.gpus.is_some() {
        set(&["SLURM_GPUS_ON_NODE"], part.gpus.len().to_string());
    }
    let nodes = Node::list(&variable::<String>(NODES_VARIABLE).unwrap_or_default());
    let machine = variable::<String>("BORG_MACHINE");
    if let Some(launch_node) = nodes
        .iter()
        .find(|node| step.is_started_by_each_node || Some(&node.name) == machine.as_ref())
    {
        set(&["SLURM_LAUNCH_NODE_IPADDR", "SLURM_SRUN_COMM_HOST"], launch_node.address.clone());
    }
    variables
}

fn process_variables(
    options: &Options,
    step: &Step,
    part: &Part,
    local_rank: usize,
) -> BTreeMap<String, String> {
    let rank = part.ranks[local_rank];
    let mut variables = BTreeMap::from([
        ("SLURM_PROCID", rank.to_string()),
        ("SLURM_LOCALID", local_rank.to_string()),
    ]);
    let gpus = match options.request.gpus {
        Some(GpuRequest::PerProcess(count)) if options.gpu_binding.as_deref() != Some("none") => {
            Some(joined(
                part.gpus.iter().cycle().skip(local_rank * count as usize).take(count as usize),
            ))
        }
        request => request.map(|_| joined(&part.gpus)),
    };
    variables.extend(gpus.map(|list| ("CUDA_VISIBLE_DEVICES", list)));

    // With one process on each node, a step is what a gang is to `torch.distributed`, and gets a gang's variables.
    let node_count = step.job_node_count;
    if node_count > 1
        && step.parts.len() == node_count
        && step.process_count() == node_count
        && !options.starts_mpi_daemons()
    {
        let of_gang = [
            ("RANK", rank.to_string()),
            ("WORLD_SIZE", node_count.to_string()),
            ("LOCAL_RANK", "0".to_owned()),
        ];
        variables.extend(of_gang.into_iter().filter(|(name, _)| std::env::var_os(name).is_none()));
    }
    variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
