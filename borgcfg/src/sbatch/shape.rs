//! The nodes, processes, cores, memory and GPUs that a script asks for, and the variables that describe them.

use std::collections::BTreeMap;

use borglet_script::syntax::{self, count, even_shares, per_node};
use cell::{Bytes, MilliCpu};

use super::{Script, options};

/// Options that Slurm repeats in a variable.
const REPEATED_OPTIONS: [(&str, &str); 9] = [
    ("ntasks-per-node", "SLURM_NTASKS_PER_NODE"),
    ("gpus", "SLURM_GPUS"),
    ("gpus-per-node", "SLURM_GPUS_PER_NODE"),
    ("gpus-per-task", "SLURM_GPUS_PER_TASK"),
    ("cpus-per-gpu", "SLURM_CPUS_PER_GPU"),
    ("gpu-bind", "SLURM_GPU_BIND"),
    ("partition", "SLURM_JOB_PARTITION"),
    ("account", "SLURM_JOB_ACCOUNT"),
    ("qos", "SLURM_JOB_QOS"),
];

/// What a job asks for. Cores, memory and GPUs are those of each node.
pub(super) struct Shape {
    pub node_count: u32,
    pub task_count: u32,
    pub cpus: u32,
    /// The limit of CPU, which for a whole machine may include a part of a core.
    pub cpu_limit: MilliCpu,
    pub ram_bytes: Option<u64>,
    /// Whether the job has `--mem=0`.
    pub wants_all_memory: bool,
    pub gpus: u32,
    pub gpu_types: Vec<GpuType>,
    pub variables: BTreeMap<String, String>,
}

/// A type of GPU in an option.
pub(super) struct GpuType {
    pub name: String,
    pub option: &'static str,
    pub place: String,
}

impl Shape {
    /// Gives each node this much CPU, whatever its processes need.
    pub(super) fn take_all_cores(&mut self, cpu: MilliCpu) {
        self.cpu_limit = cpu;
        self.cpus = u32::try_from(cpu.0 / 1000).unwrap_or(u32::MAX);
        let on_each_node = per_node((0..self.node_count).map(|_| self.cpus));
        self.variables.insert("SLURM_CPUS_ON_NODE".to_owned(), self.cpus.to_string());
        self.variables.insert("SLURM_JOB_CPUS_PER_NODE".to_owned(), on_each_node);
    }

    /// Gives each node this much memory.
    pub(super) fn take_memory(&mut self, ram: Bytes) {
        self.ram_bytes = Some(ram.0);
        self.variables.insert("SLURM_MEM_PER_NODE".to_owned(), (ram.0 >> 20).to_string());
    }
}

impl Script {
    /// Takes out a number of GPUs, and adds the types that it names to `types`.
    fn take_gpus(&mut self, option: &'static str, types: &mut Vec<GpuType>) -> Result<u32, String> {
        let place = self.find(option).map(|directive| directive.place.clone()).unwrap_or_default();
        let gpus =
            self.take(option, |text| syntax::gpus(text, option == "gres"))?.unwrap_or_default();
        self.notes.extend(
            gpus.others.iter().map(|other| format!("{place}: ignored: {other} in --{option}")),
        );
        types.extend(gpus.types.into_iter().map(|name| GpuType {
            name,
            option,
            place: place.clone(),
        }));
        Ok(gpus.count)
    }

    pub(super) fn take_shape(&mut self) -> Result<Shape, String> {
        let repeated = |(option, variable): (&str, &str)| {
            Some((variable.to_owned(), self.find(option)?.value.clone()?))
        };
        let mut variables: BTreeMap<String, String> =
            REPEATED_OPTIONS.into_iter().filter_map(repeated).collect();
        let mut set = |name: &str, value: &dyn ToString| {
            _ = variables.insert(format!("SLURM_{name}"), value.to_string())
        };
        // `srun` reads this one from its variable.
        self.options.retain(|directive| {
            directive.name != "gpu-bind" || directive.value.as_deref() != Some("none")
        });

        let nodes = self.take("nodes", syntax::node_count)?;
        let (tasks, each) = (self.take("ntasks", count)?, self.take("ntasks-per-node", count)?);
        let node_count =
            nodes.or(tasks.zip(each).map(|(all, each)| all.div_ceil(each))).unwrap_or(1);
        let task_count = tasks.unwrap_or(node_count.saturating_mul(each.unwrap_or(1)));
        let tasks_per_node = task_count.div_ceil(node_count);
        if task_count < node_count || each.is_some_and(|each| each < tasks_per_node) {
            return Err(format!(
                "{}: --nodes, --ntasks and --ntasks-per-node contradict each other",
                self.file
            ));
        }
        set("NNODES", &node_count);
        set("JOB_NUM_NODES", &node_count);
        set("TASKS_PER_NODE", &per_node(even_shares(task_count, node_count)));
        // PyTorch Lightning takes this variable as the sign that `srun` has started all processes.
        if tasks.or(each).is_some() {
            set("NTASKS", &task_count);
            set("NPROCS", &task_count);
        }

        let mut gpu_types = Vec::new();
        let gpu_counts = [
            self.take_gpus("gres", &mut gpu_types)?,
            self.take_gpus("gpus-per-node", &mut gpu_types)?,
            self.take_gpus("gpus", &mut gpu_types)?.div_ceil(node_count),
            self.take_gpus("gpus-per-task", &mut gpu_types)?.saturating_mul(tasks_per_node),
        ];
        let gpus = gpu_counts.into_iter().max().unwrap_or(0);
        if gpus > 0 {
            set("GPUS_ON_NODE", &gpus);
        }

        let for_tasks =
            self.take("cpus-per-task", count)?.unwrap_or(1).saturating_mul(tasks_per_node);
        let cpus =
            for_tasks.max(self.take("cpus-per-gpu", count)?.unwrap_or(0).saturating_mul(gpus));
        set("CPUS_PER_TASK", &(cpus / tasks_per_node));
        set("CPUS_ON_NODE", &cpus);
        set("JOB_CPUS_PER_NODE", &per_node((0..node_count).map(|_| cpus)));
        if task_count > 1 && nodes.or(each).is_none() {
            self.notes.push(format!(
                "{}: without --nodes, all tasks need one machine with {cpus} cores",
                self.file
            ));
        }

        let (mut sizes, mut wants_all_memory) = (Vec::new(), false);
        for (option, variable, count) in [
            ("mem", "MEM_PER_NODE", 1),
            ("mem-per-cpu", "MEM_PER_CPU", cpus),
            ("mem-per-gpu", "MEM_PER_GPU", gpus),
        ] {
            if let Some(bytes_each) = self.take(option, options::memory)? {
                if bytes_each == 0 && option != "mem" {
                    return Err(format!(
                        "{}: only --mem=0 asks for all memory, and not --{option}=0",
                        self.file
                    ));
                }
                let bytes = bytes_each.saturating_mul(count.into());
                set(variable, &(bytes_each >> 20));
                set("MEM_PER_NODE", &(bytes >> 20));
                sizes.push(bytes);
                wants_all_memory = bytes_each == 0;
            }
        }
        if sizes.len() > 1 {
            return Err(format!(
                "{}: --mem, --mem-per-cpu and --mem-per-gpu exclude each other",
                self.file
            ));
        }
        Ok(Shape {
            node_count,
            task_count,
            cpus,
            cpu_limit: MilliCpu(u64::from(cpus) * 1000),
            ram_bytes: sizes.pop(),
            wants_all_memory,
            gpus,
            gpu_types,
            variables,
        })
    }
}
