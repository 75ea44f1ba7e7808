//! `import`: writes job files for a Compose project or for Kubernetes manifests, and says what became of each field.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cell::{Bytes, MilliCpu};
use clap::{Args, Subcommand};
use compose::{Finding, JobFile, Level};
use serde::Serialize;

use crate::failure::Failure;
use crate::options::Options;
use crate::output::{answer, note};
use crate::show;

#[derive(Args, Debug)]
pub(crate) struct ImportArgs {
    #[command(subcommand)]
    from: Source,
}

#[derive(Debug, Subcommand)]
enum Source {
    /// Convert a Compose project to job files
    ///
    /// Writes one job file per service, and submits nothing.
    ///
    /// Example: borgcfg import compose examples/compose.yaml
    Compose(ComposeArgs),
    /// Convert Kubernetes manifests to job files
    ///
    /// Writes one job file per workload, and submits nothing.
    ///
    /// Example: borgcfg import kubernetes examples/deployment.yaml
    Kubernetes(KubernetesArgs),
}

#[derive(Args, Debug)]
struct KubernetesArgs {
    /// Manifests, or folders of them
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Group of the jobs [default: the name of the first file or folder]
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    #[command(flatten)]
    shared: SharedArgs,
}

#[derive(Args, Debug)]
struct ComposeArgs {
    /// Compose files, or their folder [default: the working directory]
    ///
    /// Later files override earlier ones.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Project name, used as a prefix for job names [default: as in Compose]
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Compose profile to activate (repeatable)
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// File with variables for the Compose files; may be repeated [default: the project's .env]
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Omit unsupported volumes, so that you can try the jobs out
    #[arg(long)]
    drop_volumes: bool,
    #[command(flatten)]
    shared: SharedArgs,
}

#[derive(Args, Debug)]
struct SharedArgs {
    /// Folder for the job files [default: the name of the project or group]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Priority of the jobs (100 and above require quota)
    #[arg(long, value_name = "NUMBER", default_value_t = 50)]
    priority: u16,
    /// CPU limit for containers that have none
    ///
    /// The default is 250m for a container that has no RAM limit either.
    #[arg(long, value_name = "CORES", value_parser = MilliCpu::parse)]
    cpu: Option<MilliCpu>,
    /// RAM limit for containers that have none
    ///
    /// The default is 512MiB for a container that has no CPU limit either.
    #[arg(long, value_name = "BYTES", value_parser = Bytes::parse)]
    ram: Option<Bytes>,
    /// Write the job files even if some fields are unsupported
    #[arg(long)]
    lenient: bool,
    /// Overwrite existing job files that differ
    #[arg(long)]
    force: bool,
}

/// Answer in JSON.
#[derive(Debug, Serialize)]
struct Written {
    project: String,
    files: Vec<PathBuf>,
    findings: Vec<Finding>,
}

pub(crate) fn run(ImportArgs { from }: ImportArgs, options: &Options) -> Result<(), Failure> {
    let (imported, args) = match from {
        Source::Compose(args) => {
            let variables = std::env::vars_os()
                .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
            let options = compose::Options {
                files: args.files,
                project: args.project,
                profiles: args.profile,
                env_files: args.env_file,
                environment: variables.collect(),
                user: options.user()?.to_owned(),
                priority: args.shared.priority,
                cpu: args.shared.cpu,
                ram: args.shared.ram,
                drops_volumes: args.drop_volumes,
            };
            (compose::import(&options), args.shared)
        }
        Source::Kubernetes(KubernetesArgs { files, group, shared }) => {
            let mut options = compose::kubernetes::Options::default();
            (options.files, options.group, options.priority) = (files, group, shared.priority);
            (options.cpu, options.ram) = (shared.cpu, shared.ram);
            (compose::kubernetes::import(&options), shared)
        }
    };
    let compose::Imported { project, jobs, findings } =
        imported.map_err(|it| Failure::BadInput(it.to_string()))?;
    let impossible: Vec<&Finding> =
        findings.iter().filter(|it| it.level == Level::Impossible).collect();
    if let Some((last, others)) = impossible.split_last().filter(|_| !args.lenient) {
        others.iter().for_each(|it| note(&it.to_string()));
        return Err(Failure::BadInput(format!("{last}; nothing was written")));
    }
    let folder = args.out.unwrap_or_else(|| PathBuf::from(&project));
    let files = write(&folder, &jobs, args.force)?;
    answer(
        options.json,
        &Written { project, files, findings },
        |Written { project, files, findings }| {
            let lines: String =
                findings.iter().map(|it| format!("{:<10} {it}\n", it.level.to_string())).collect();
            let (count, folder) = (show::count(files.len(), "job file"), folder.display());
            format!("{lines}wrote {count}; next: borgcfg apply {folder} --group {project} --plan")
        },
    )
}

/// Writes the files closed to other users, since they may hold passwords. Edited ones are replaced only by force.
fn write(folder: &Path, jobs: &[JobFile], replaces: bool) -> Result<Vec<PathBuf>, Failure> {
    let path = |job: &JobFile| folder.join(format!("{}.yaml", job.name));
    user_files::check_outputs(jobs.iter().map(path))
        .map_err(|error| Failure::BadInput(error.to_string()))?;
    let differs = |job: &&JobFile| fs::read(path(job)).is_ok_and(|old| old != job.text.as_bytes());
    if let Some(job) = jobs.iter().find(differs).filter(|_| !replaces) {
        let problem = "is there and differs; --force replaces it, --out names another folder";
        return Err(Failure::Failed(format!("{}: {problem}", path(job).display())));
    }
    let write = |job: &JobFile| -> io::Result<PathBuf> {
        fs::create_dir_all(folder)?;
        user_files::OutputFile::create_private(&path(job))?.finish_with(job.text.as_bytes())?;
        Ok(path(job))
    };
    let written = jobs.iter().map(write).collect::<io::Result<_>>();
    written.map_err(|error| {
        Failure::Failed(format!("{}: cannot write job files: {error}", folder.display()))
    })
}
