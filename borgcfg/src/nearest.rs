//! Suggestions for names that do not exist.

use cell::live::Rejected;
use cell::live::view::{Filter, JobStatus, MachineStatus, PhaseKind};
use client::{Client, Error};

use crate::failure::Failure;
use crate::options::duration;
use crate::show::ended;

/// Maximum number of existing names to compare.
const NAME_COUNT_MAX: usize = 10_000;

/// Smallest likeness of a name that is suggested, 0..=1; equal names have 1.
const LIKENESS_MIN: f64 = 0.5;

/// Turns a rejection into a failure. If it is about an unknown job, task or machine, the cell is
/// asked for the names that exist, and the failure suggests the most similar one. If a name is taken by a
/// job that is about to end, the failure says so.
pub(crate) async fn hint(rejected: Rejected, client: &mut Client) -> Failure {
    if let Rejected::NameTaken(name) = &rejected
        && let Ok(job) = client.job(name).await
        && job.counts.get(PhaseKind::Stopping) > 0
        && job.counts.total() == job.counts.get(PhaseKind::Stopping) + ended(&job)
    {
        return Failure::Failed(format!(
            "job {name:?} is still ending; `borgcfg kill {name} --wait` waits for that"
        ));
    }
    if let Rejected::NameTaken(name) = &rejected
        && let Ok(job) = client.job(name).await
        && job.ended.is_some()
    {
        return Failure::Failed(format!(
            "the name {name:?} stays with an ended job of {}, on which other jobs still depend; choose another name",
            job.user
        ));
    }
    let Rejected::Unknown { kind, name } = &rejected else { return Failure::Rejected(rejected) };
    let job = name.rsplit_once('/').map_or(name.as_str(), |(job, _)| job);
    if duration(name).is_ok() {
        return Failure::Failed(format!("{rejected}; to wait that long, write --wait={name}"));
    }
    let found = match kind.as_str() {
        "job" | "task" => jobs(client).await,
        "machine" => machines(client).await,
        _ => return Failure::Rejected(rejected),
    };
    // If the names cannot be read, the rejection says enough.
    let names: Vec<Named> = found.unwrap_or_default();
    if let Some(Named { count: Some(count), .. }) = names.iter().find(|it| it.name == job)
        && kind == "task"
    {
        let last = count.saturating_sub(1);
        return Failure::Failed(format!("{rejected}; {job} has the tasks {job}/0 to {job}/{last}"));
    }
    let lists = if kind == "machine" { "borgcfg machines" } else { "borgcfg status" };
    let nearest = nearest(job, names.iter().map(|it| it.name.as_str()));
    Failure::Failed(match nearest {
        Some(nearest) => format!("{rejected}; did you mean {nearest:?}? `{lists}` lists all"),
        None => format!("{rejected}; `{lists}` lists all"),
    })
}

struct Named {
    name: String,
    count: Option<u32>,
}

async fn jobs(client: &mut Client) -> Result<Vec<Named>, Error> {
    let (jobs, _) = client.list::<JobStatus>(&Filter::default(), NAME_COUNT_MAX).await?;
    let named = |job: JobStatus| Named { count: Some(job.counts.total()), name: job.name };
    Ok(jobs.into_iter().map(named).collect())
}

async fn machines(client: &mut Client) -> Result<Vec<Named>, Error> {
    let (machines, _) = client.list::<MachineStatus>(&Filter::default(), NAME_COUNT_MAX).await?;
    Ok(machines.into_iter().map(|machine| Named { name: machine.name, count: None }).collect())
}

/// Returns the name that is most like `name`, if any is like it at all.
fn nearest<'n>(name: &str, names: impl Iterator<Item = &'n str>) -> Option<&'n str> {
    let likeness = |other: &str| strsim::normalized_damerau_levenshtein(name, other);
    names
        .map(|other| (likeness(other), other))
        .filter(|(likeness, _)| *likeness >= LIKENESS_MIN)
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .map(|(_, other)| other)
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn a_slip_of_the_pen_is_found() {
        let names = ["web", "batch-1", "batch-2"];
        assert_eq!(nearest("wbe", names.into_iter()), Some("web"));
        assert_eq!(nearest("batch2", names.into_iter()), Some("batch-2"));
        assert_eq!(nearest("zzz", names.into_iter()), None);
    }
}
