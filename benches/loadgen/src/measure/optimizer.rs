//! A nearly full cell without the optimiser and with it, under the same arrivals: what waits, how soon tasks are
//! placed, conflicts, the optimiser's death, and the master's own rate.

mod load;
mod waits;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::time::sleep;

use self::load::Load;
use self::waits::Waits;
use super::Args;
use super::cluster::{Cluster, USER};
use super::report::{Bar, Report};
use crate::clients::{self, What, Wish};

/// Time after the optimiser's death in which tasks are watched, and duration of each half of a round of changes.
const SHORT: Duration = Duration::from_secs(4);

#[expect(clippy::cast_precision_loss, reason = "reported")]
pub(super) async fn run(args: &Args, folder: &Path, report: &mut Report) -> anyhow::Result<()> {
    let load = Arc::new(Load::new(args.machines)?);
    let length = Duration::from_secs(args.seconds);
    for (name, optimizes) in [("greedy", false), ("optimized", true)] {
        let folder = folder.join(name);
        std::fs::create_dir(&folder)?;
        let mut cluster = Cluster::start(&folder).await?;
        load.fill(&mut cluster).await?;
        let optimizer = if optimizes { Some(cluster.optimize().await?) } else { None };
        let mut waits = Waits::begin(&cluster, &load).await?;
        report.row(
            format!("{name}: utility of pending tasks at first"),
            waits.worth(),
            "machines",
            None,
        );
        let mut arrivals = load.arrive(&cluster).await?;
        let seen = waits.watch(length).await?;
        arrivals.try_join_next().transpose()?.transpose()?;
        report.row(
            format!("{name}: utility of pending tasks, mean"),
            seen.worth_waiting,
            "machines",
            None,
        );
        report.row(
            format!("{name}: arrivals"),
            seen.all.len() as f64 / length.as_secs_f64(),
            "/s",
            None,
        );
        report.row(format!("{name}: preemptions"), f64::from(seen.preempted), "tasks", None);
        // Tasks of the free band wait for room, and not for a scheduler.
        for (which, times, has_bar) in
            [("above the free band", &seen.urgent, optimizes), ("all", &seen.all, false)]
        {
            for (percent, most) in [(50, 600.0), (99, 1500.0)] {
                let ms = *times.get(times.len() * percent / 100).context("no task arrived")?;
                report.row(
                    format!("{name}: submit to placed, {which}, p{percent}"),
                    ms as f64,
                    "ms",
                    has_bar.then_some(Bar::AtMost(most)),
                );
            }
        }
        let Some(optimizer) = optimizer else { continue };
        let plans = cluster.until(|cell| cell.planning?.optimizer).await?;
        let percent = |part: u64, whole: u64| 100.0 * part as f64 / whole.max(1) as f64;
        report.row("plans", plans.plan_count as f64, "", None);
        report.row(
            "plans with a refused assignment",
            percent(plans.conflicted_count, plans.plan_count),
            "%",
            Some(Bar::AtMost(2.0)),
        );
        report.row(
            "placements that the master made itself",
            percent(seen.by_master, seen.by_master + plans.placed_count),
            "%",
            None,
        );
        report.row("optimizer: CPU", optimizer.cpu_time()?.div_duration_f64(length), "cores", None);
        report.row("optimizer: peak memory", (optimizer.memory()?.1 >> 20) as f64, "MiB", None);
        drop(optimizer);
        let longest = waits.watch(SHORT).await?.urgent.last().copied().unwrap_or_default();
        report.row("longest wait after kill -9, above the free band", longest as f64, "ms", None);
        drop(waits);
        let log = std::fs::read_to_string(folder.join("optimizer.log"))?;
        log.lines().skip(1).for_each(|line| report.note(line));
        rates(args, &cluster, report).await?;
    }
    Ok(())
}

/// Measures changes a second without the optimiser and with it, in turn, while tasks go on arriving.
async fn rates(args: &Args, cluster: &Cluster, report: &mut Report) -> anyhow::Result<()> {
    let wish =
        Wish { what: What::Quota, tasks: 1, prefix: "rate".to_owned(), user: USER.to_owned() };
    let rate = async || {
        let clients = clients::open(&cluster.addresses, args.clients, &wish, false).await?;
        let (times, elapsed) = clients::drive(clients, SHORT).await?;
        anyhow::Ok(f64::from(u32::try_from(times.len())?) / elapsed.as_secs_f64())
    };
    let placed = async || cluster.until(|cell| Some(cell.planning?.optimizer?.placed_count)).await;
    let (mut without, mut with, mut placed_count) = (0.0, 0.0, 0);
    for _ in 0..args.rounds {
        without += rate().await?;
        let optimizer = cluster.optimize().await?;
        // The first batch also builds what later ones keep.
        sleep(SHORT / 4).await;
        let before = placed().await?;
        with += rate().await?;
        placed_count += placed().await? - before;
        drop(optimizer);
        sleep(SHORT / 2).await;
    }
    report.row(
        "placements of the optimizer meanwhile",
        f64::from(u32::try_from(placed_count)?) / (args.rounds * SHORT).as_secs_f64(),
        "/s",
        None,
    );
    report.row("changes without the optimizer", without / f64::from(args.rounds), "/s", None);
    report.row("changes with it, of these", 100.0 * with / without, "%", Some(Bar::AtLeast(90.0)));
    Ok(())
}
