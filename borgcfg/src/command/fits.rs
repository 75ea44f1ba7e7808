//! `fits`: counts how many more tasks of a job would fit.

use std::path::Path;

use cell::JobKind;
use cell::live::view::Fits;
use clap::Args;
use client::{Client, Repeat, answer};
use jobfile::{Job, Place, one, owned};
use proto::explain::FitsQuery;
use proto::wire;

use crate::failure::Failure;
use crate::jsonnet::{Libraries, read_jobs};
use crate::options::Options;
use crate::output;
use crate::show::{Column, count, grouped, table};

#[derive(Args, Debug)]
pub(crate) struct FitsArgs {
    /// Job name, file with one job, or `-` for standard input
    #[arg(value_name = "JOB|JOB.yaml")]
    pub(super) job: String,
    #[command(flatten)]
    libraries: Libraries,
}

pub(crate) async fn run(
    args: &FitsArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let Job { spec, is_alloc_set, .. } = match is_file(&args.job) {
        true => {
            let path = Path::new(&args.job);
            one(path, read_jobs(path, &args.libraries).await?).map_err(Failure::BadInput)?
        }
        false => ask(client, &args.job).await?,
    };
    // Counting gives the job to nobody, so any owner will do.
    let spec = Box::new(owned(*spec, options.user().unwrap_or("nobody")));
    let name = spec.name.clone();
    let query = FitsQuery { spec, is_alloc_set, consistency: client.consistency() };
    let message = wire::FitsRequest::try_from(query)?;
    let fits: Fits = client
        .ask(Repeat::Patiently, |mut service| {
            let message = message.clone();
            async move { answer(service.fits(message).await) }
        })
        .await?;
    output::answer(options.json, &fits, |fits| fits_text(&name, fits))
}

/// Returns whether the argument is meant as a file: names of jobs have no `/`, and seldom end like
/// a file.
fn is_file(job: &str) -> bool {
    job == "-"
        || job.contains('/')
        || [".yaml", ".yml", ".json", ".jsonnet"].iter().any(|ending| job.ends_with(ending))
}

async fn ask(client: &mut Client, name: &str) -> Result<Job, Failure> {
    let job = client.job(name).await?;
    let is_alloc_set = job.kind == JobKind::AllocSet;
    let place = Place::Named(name.to_owned());
    Ok(Job { spec: client.spec(name).await?, is_alloc_set, why_not: None, place })
}

fn fits_text(name: &str, fits: &Fits) -> String {
    let at_least = if fits.is_at_least { "at least " } else { "" };
    let present = match fits.present_count {
        0 => String::new(),
        present => format!(" ({})", count(present, "task")),
    };
    let mut text = format!(
        "{name}{present}: {at_least}{} would fit, as of index {}",
        count(fits.count, "more task"),
        fits.index
    );
    if fits.free_count < fits.count {
        text.push_str(&format!(
            "\n{} of them in free room; for the others {} would be preempted",
            grouped(fits.free_count),
            count(fits.victim_count, "task")
        ));
    }
    if !fits.stopped_by.is_empty() {
        let columns = [Column::Words("what stops the next task"), Column::Numbers("hosts")];
        let rows = fits.stopped_by.iter().map(|it| vec![it.text.clone(), grouped(it.host_count)]);
        text.push_str(&format!("\n{}", table(&columns, rows)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::is_file;

    #[test]
    fn files_are_told_from_jobs() {
        for file in ["-", "a.yaml", "./job", "x/y.json"] {
            assert!(is_file(file), "{file}");
        }
        for job in ["web", "web.prod", "yaml"] {
            assert!(!is_file(job), "{job}");
        }
    }
}
