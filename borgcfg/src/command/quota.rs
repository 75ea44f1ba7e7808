//! `quota`: lists quota by user, granted and used, and grants it.

use std::collections::{BTreeMap, BTreeSet};

use cell::live::view::{Filter, JobStatus, PhaseKind, QuotaStatus, TaskStatus};
use cell::live::{Amounts, Op, Quota, Timestamp};
use cell::{Band, Bytes, MilliCpu};
use clap::{Args, Subcommand};
use client::{Client, Session};
use serde::Serialize;

use crate::failure::Failure;
use crate::options::{self, Options};
use crate::output::answer;
use crate::show::{self, Column, table};

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct QuotaArgs {
    #[command(subcommand)]
    change: Option<Change>,
    /// Show only this user's quota
    #[arg(long, value_name = "NAME", value_parser = options::user)]
    owner: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Set a user's quota in a priority band
    ///
    /// The new quota replaces any earlier grant. Tasks in the free band need no quota.
    ///
    /// Example: borgcfg quota set ann production --cpu 100 --ram 400GiB --until
    /// 2030-01-01T00:00:00Z
    Set(SetArgs),
}

#[derive(Args, Debug)]
struct SetArgs {
    /// User who gets the quota
    #[arg(value_name = "USER", value_parser = options::user)]
    owner: String,
    /// Band of priorities: batch, mid, production or monitoring
    #[arg(value_name = "BAND", value_parser = band)]
    band: Band,
    /// CPU, in cores (16, 0.5) or milli-cores (500m); none if left out
    #[arg(long, value_name = "CPU", value_parser = |text: &str| MilliCpu::parse(text))]
    cpu: Option<MilliCpu>,
    /// RAM, such as 64GiB; none if left out
    #[arg(long, value_name = "BYTES", value_parser = |text: &str| Bytes::parse(text))]
    ram: Option<Bytes>,
    /// Disk, such as 2TiB; none if left out
    #[arg(long, value_name = "BYTES", value_parser = |text: &str| Bytes::parse(text))]
    disk: Option<Bytes>,
    /// GPUs, in whole devices or shares (0.5); none if left out
    #[arg(long, value_name = "GPUS", value_parser = |text: &str| MilliCpu::parse(text))]
    gpu: Option<MilliCpu>,
    /// Time at which the quota expires [default: never]
    #[arg(long, value_name = "TIME")]
    until: Option<jiff::Timestamp>,
}

fn band(text: &str) -> Result<Band, String> {
    Band::ALL
        .into_iter()
        .find(|band| band.name() == text)
        .ok_or_else(|| format!("expected one of {}", Band::ALL.map(Band::name).join(", ")))
}

pub(crate) async fn run(
    args: QuotaArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let QuotaArgs { change, owner } = args;
    if let Some(Change::Set(set)) = change {
        let quota = granted(set)?;
        let op = Op::SetQuota(quota.clone());
        Session::open(client, options.user()?).await?.change(op).await?;
        return answer(options.json, &quota, |quota| {
            let Quota { user, band, amounts, until } = quota;
            let until = until.map_or(String::new(), |it| format!(" until {}", show::time(it)));
            format!("{user}: {} in the {} band{until}", show::amounts(amounts), band.name())
        });
    }
    let filter = Filter { user: owner, ..Filter::default() };
    let (quotas, _) = client.list::<QuotaStatus>(&filter, usize::MAX).await?;
    let mut rows: BTreeMap<(String, Band), Row> =
        quotas.into_iter().map(|it| ((it.user.clone(), it.band), Row::of(it))).collect();
    let (jobs, _) = client.list::<JobStatus>(&filter, usize::MAX).await?;
    let jobs: BTreeMap<&str, &JobStatus> =
        jobs.iter().filter(|job| job.ended.is_none()).map(|job| (&*job.name, job)).collect();
    // A task that starts meanwhile is in several lists.
    let mut seen = BTreeSet::new();
    // Ended tasks may be many more than the others.
    for phase in [PhaseKind::Pending, PhaseKind::Assigned, PhaseKind::Starting, PhaseKind::Running]
    {
        let filter = Filter { phase: Some(phase), ..filter.clone() };
        let (tasks, _) = client.list::<TaskStatus>(&filter, usize::MAX).await?;
        for task in tasks.into_iter().filter(|it| seen.insert(it.name.clone())) {
            let unstated = task.limit.unstated;
            let job = task.name.rsplit_once('/').and_then(|(job, _)| jobs.get(job));
            let Some(job) = job.filter(|_| unstated.cpu || unstated.ram) else { continue };
            let (user, band, used) = (job.user.clone(), job.band(), Amounts::default());
            let row = rows.entry((user.clone(), band)).or_insert_with(|| {
                Row::of(QuotaStatus { user, band, granted: None, used, until: None })
            });
            row.unlimited_cpu_task_count += u32::from(unstated.cpu);
            row.unlimited_ram_task_count += u32::from(unstated.ram);
        }
    }
    answer(options.json, &rows.into_values().collect::<Vec<_>>(), |rows| quotas_text(rows))
}

/// A user's quota in a band, with the tasks that use CPU or RAM as best effort, because they have no limit of it.
#[derive(Debug, Serialize)]
struct Row {
    #[serde(flatten)]
    quota: QuotaStatus,
    unlimited_cpu_task_count: u32,
    unlimited_ram_task_count: u32,
}

impl Row {
    const fn of(quota: QuotaStatus) -> Self {
        Self { quota, unlimited_cpu_task_count: 0, unlimited_ram_task_count: 0 }
    }

    fn best_effort(&self) -> String {
        let counts =
            [("CPU", self.unlimited_cpu_task_count), ("RAM", self.unlimited_ram_task_count)];
        let counts = counts.into_iter().filter(|(_, count)| *count > 0);
        let parts = counts.map(|(name, count)| format!("{name} of {}", show::count(count, "task")));
        parts.collect::<Vec<_>>().join(", ")
    }
}

fn granted(set: SetArgs) -> Result<Quota, Failure> {
    let SetArgs { owner, band, cpu, ram, disk, gpu, until } = set;
    let amounts = Amounts {
        cpu_milli: cpu.unwrap_or_default().0,
        ram_bytes: ram.unwrap_or_default().0,
        disk_bytes: disk.unwrap_or_default().0,
        gpu_milli: gpu.unwrap_or_default().0,
    };
    let until = until.map(|until| {
        u64::try_from(until.as_millisecond())
            .map(Timestamp)
            .map_err(|_| Failure::BadInput("--until: expected a time after 1970".to_owned()))
    });
    Ok(Quota { user: owner, band, amounts, until: until.transpose()? })
}

fn quotas_text(quotas: &[Row]) -> String {
    if quotas.is_empty() {
        return "nothing is granted or used: `borgcfg quota set` grants some".to_owned();
    }
    let columns = [
        Column::Words("user"),
        Column::Words("band"),
        Column::Words("used"),
        Column::Words("granted"),
        Column::Words("until"),
        Column::Words("best effort, without a limit"),
    ];
    let rows = quotas.iter().map(|row| {
        let quota = &row.quota;
        let granted = match quota.granted {
            _ if quota.band == Band::Free => "needs none".to_owned(),
            Some(granted) => show::amounts(&granted),
            None => "none".to_owned(),
        };
        vec![
            quota.user.clone(),
            quota.band.name().to_owned(),
            show::amounts(&quota.used),
            granted,
            quota.until.map(show::time).unwrap_or_default(),
            row.best_effort(),
        ]
    });
    table(&columns, rows)
}
