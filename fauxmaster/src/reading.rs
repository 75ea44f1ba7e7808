//! The options that say how a trace is read. They become a part of its name: see [`Reading`].

use clap::Args;
use traces::Reading;
use traces::input::{input_path, note_input};

/// Reads a file that an option names, so that a study can list the file and substitute its stored copy.
pub(crate) fn read_input(path: &str) -> std::io::Result<Vec<u8>> {
    let file = input_path(path);
    note_input(&file);
    std::fs::read(file)
}

/// What a table of jobs does not say itself.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct TableArgs {
    /// Machines to simulate, such as 135:cpu=48,ram=376Gi,gpu=8.
    ///
    /// Use this option for a trace that lists no machines, and repeat it for each machine type. `--cluster infer`
    /// derives the smallest cluster that is consistent with a job table.
    ///
    /// Other keys are `disk`, `type`, `gpu-type`, `partition`, `feature`, `price` (per hour), and `idle` and `peak` (power in
    /// watts). An autoscaler also uses `max` (maximum count), `boot` (boot time) and `spot`.
    #[arg(long, value_name = "COUNT:SIZE")]
    pub cluster: Vec<String>,
    /// Map fields to your table's columns and units.
    ///
    /// Use this option for columns that are not recognised automatically, as in `submit=timestamp:ms,ram=mem:GiB`.
    /// `FIELD=VALUE` gives all rows a constant value, and `FIELD=-` ignores a field.
    ///
    /// Fields of other tables than the jobs have a prefix: `machine.`, `catalogue.`, `carbon.`, `spot.`, `speeds.` or
    /// `usage.`. Every table also takes `sheet=NAME`, and `where=COLUMN:VALUE` to keep only some rows.
    #[arg(long, value_name = "FIELD=COLUMN[:UNIT],…")]
    pub columns: Vec<String>,
    /// Read nodes and scheduler settings from this slurm.conf.
    ///
    /// Give the file of the cluster on which the job log was recorded. It supplies the nodes, their features, and the
    /// settings of --queue slurm.
    #[arg(long, value_name = "FILE")]
    pub slurm_conf: Option<String>,
}

impl TableArgs {
    fn reading(&self) -> Reading {
        let mut reading = Reading::default();
        (reading.cluster, reading.columns) = (self.cluster.clone(), self.columns.clone());
        reading.slurm_conf.clone_from(&self.slurm_conf);
        reading
    }

    /// Returns the name of a trace at a moment.
    pub(crate) fn trace_at(&self, trace: &str, at: Option<String>) -> String {
        let mut reading = self.reading();
        reading.at = at;
        reading.join(trace)
    }
}

/// How a trace is read over time.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct WindowArgs {
    /// Machines and columns.
    #[command(flatten)]
    pub table: TableArgs,
    /// Table of machine types that an autoscaler can rent.
    ///
    /// The columns are type, cpu, ram, gpu, price, boot, max, idle, peak and spot. These machine types are added to
    /// the machines of --cluster, and replace the trace's own machines. A Kubernetes recording only takes their prices, boot
    /// times and power.
    #[arg(long, alias = "catalog", value_name = "FILE")]
    pub catalogue: Option<String>,
    /// Start at this time in the trace.
    ///
    /// Write `6h` for a time on the trace's clock, or `begin+6h` for six hours after the trace starts. Tasks that
    /// would be running at that time if no task ever waited are included with their remaining work.
    #[arg(long, value_name = "TIME")]
    pub from: Option<String>,
    /// Use only this much of the trace, from its start or from --from.
    #[arg(long = "for", value_name = "TIME")]
    pub length: Option<String>,
}

impl WindowArgs {
    /// Returns the name of a trace with its format and these options.
    ///
    /// # Errors
    /// If it is a path whose format is not recognised.
    pub fn trace(&self, trace: &str) -> anyhow::Result<String> {
        let mut reading = self.table.reading();
        reading.catalogue.clone_from(&self.catalogue);
        (reading.from, reading.length) = (self.from.clone(), self.length.clone());
        Ok(traces::recognise(&reading.join(trace))?)
    }
}
