//! The options that say how a trace is read. They become a part of its name: see [`Reading`].

use clap::Args;
use traces::Reading;

/// What a table of jobs does not say itself.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableArgs {
    /// Machines for a trace that has none, such as 135:cpu=48,ram=376Gi,gpu=8, also with disk=, type=, partition=, feature=,
    /// price= for an hour, idle= and peak= in watts, and max=, boot= and spot= for an autoscaler; may be
    /// repeated. `infer` takes the smallest cluster that a table of jobs shows.
    #[arg(long, value_name = "COUNT:SIZE")]
    pub cluster: Vec<String>,
    /// Columns of a table that are not recognised, with their units: submit=timestamp:ms,ram=mem:GiB. FIELD=VALUE
    /// holds for all rows, and FIELD=- leaves a field out.
    #[arg(long, value_name = "FIELD=COLUMN[:UNIT],…")]
    pub columns: Vec<String>,
    /// The slurm.conf of a log's cluster: the settings of --queue slurm, and its nodes with their features.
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
#[non_exhaustive]
pub struct WindowArgs {
    /// Machines and columns.
    #[command(flatten)]
    pub table: TableArgs,
    /// A table of machine types that an autoscaler can rent, with the columns type, cpu, ram, gpu, price, boot, max, idle, peak and
    /// spot. They join those of --cluster, and take the place of a trace's own machines.
    #[arg(long, alias = "catalog", value_name = "FILE")]
    pub catalogue: Option<String>,
    /// Begin at this time on the trace's clock, such as 6h, or so long after its beginning: begin+6h. Tasks that would
    /// run then if nobody had waited are there, with the rest of their work.
    #[arg(long, value_name = "TIME")]
    pub from: Option<String>,
    /// End so long after the trace's beginning, or after --from.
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
