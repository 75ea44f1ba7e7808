//! Usage that stays on disk gives the results of usage in memory, also where the jobs are held whole.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use traces::stream::Sizes;

use super::drawn::Dice;
use super::{assert_same, replay, resolve};

/// Writes services and batch jobs with a day of usage, which is sampled at uneven times, and machines that use power.
fn write_tables(folder: &Path) {
    let mut dice = Dice(1);
    let mut jobs = "id,service,submit,duration,cpu,ram,tasks\n".to_owned();
    let mut usage = "id,time,cpu,ram\n".to_owned();
    for job in 0..12 {
        let service = ["web", "db", ""][job % 3];
        let duration = 20_000 + dice.below(40_000);
        writeln!(jobs, "j{job},{service},{},{duration},3,6Gi,2", 2000 * job).unwrap();
        let mut time = dice.below(9000);
        while time < 86_400 {
            writeln!(usage, "j{job},{time},{}.5,{}Gi", dice.below(5), 1 + dice.below(8)).unwrap();
            time += 1 + dice.below(400);
        }
    }
    let machines = "name,count,cpu,ram,idle_watts,peak_watts\nm,7,12,24Gi,100,300\n";
    for (name, table) in [("jobs.csv", &*jobs), ("usage.csv", &usage), ("machines.csv", machines)] {
        fs::write(folder.join(name), table).unwrap();
    }
}

#[test]
fn every_reader_of_usage_gets_the_same_from_disk() {
    let folder = tempfile::tempdir().unwrap();
    write_tables(folder.path());
    let folder = folder.path().display();
    let on_disk = Sizes { whole_task_count: 100, ..Sizes::USUAL };
    for (options, hooks) in [
        ("--policy best-fit --cpu-contention --load 1.5", None),
        ("--policy shape-fit-2 --reclaim medium", None),
        ("--policy load-aware --right-size --redeploy 3h", None),
        ("--auto-limits --reclaim medium", None),
        ("--fewest-machines --max-cpu-unserved 5%", None),
        ("--from 5h", Some(1)),
        ("--usage-clock progress --cpu-contention --load 1.5", Some(1)),
    ] {
        let run = resolve(&format!(
            "--trace jobs:{folder}/machines.csv,{folder}/jobs.csv --usage {folder}/usage.csv {options}"
        ))
        .unwrap();
        let [held, paged] = [run.read(), run.read_streamed(on_disk)].map(Result::unwrap);
        let is_in_memory = |work: &fauxmaster::work::Work| {
            let history = &work.recording;
            let curve = history.usage.as_ref().unwrap().curve(history.lives[0].key);
            matches!(curve.steps(), std::borrow::Cow::Borrowed(_))
        };
        assert_eq!([&held, &paged].map(is_in_memory), [true, false]);
        let [held, paged] =
            [held, paged].map(|work| replay(&run, work, None, hooks, None).unwrap());
        assert_same(&paged.lines, &held.lines, options);
    }
}
