//! A real cell of several hosts, under load and faults: what clients are told holds, no task is lost, and nobody
//! gets in.
//!
//! The faults go on for one minute, or for as many as `SOAK_MINUTES` says (`make soak MINUTES=60`).
//!
//! - `site`: the cell and its hosts, each with a network of its own.
//! - `asking`: clients, which change the cell and look at it. `register`: whether their answers fit together.
//! - `faults`: what happens to the hosts, and how long ago.
//! - `copies`: which tasks run, and for how long two copies of one do.
//! - `strangers`: callers who do not belong to the cell.

mod asking;
mod copies;
mod faults;
mod register;
mod site;
mod strangers;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use self::asking::Asking;
use self::copies::{Copies, running};
use self::faults::Faults;
use self::site::Site;
use crate::cell::{can_run, until};

/// Number of clients that write and read values, and of those that submit jobs.
const REGISTER_CLIENT_COUNT: u64 = 4;
const JOB_CLIENT_COUNT: u64 = 2;

/// Longest time for which a second copy of a task may run once its machine and the masters are well. The cell
/// promises five seconds from when it hears the machine; the rest is for a slow test machine.
const SECOND_COPY_MAX: Duration = Duration::from_secs(30);

fn length() -> Duration {
    let minutes = std::env::var("SOAK_MINUTES").map_or(1, |text| text.parse::<u64>().unwrap());
    Duration::from_secs(minutes * 60)
}

#[test]
#[allow(clippy::print_stderr, reason = "whoever runs it for an hour wants to know what happened")]
fn a_cell_under_faults_loses_nothing_and_lets_nobody_in() {
    if !can_run() {
        return;
    }
    let Some(mut site) = Site::start() else { return };
    let (begin, is_over) = (Instant::now(), Arc::new(AtomicBool::new(false)));
    let asking = Asking { login: site.login(), begin, is_over: Arc::clone(&is_over) };
    let registers: Vec<_> = (0..REGISTER_CLIENT_COUNT)
        .map(|number| site.client(asking.clone(), move |asking| asking.use_registers(number)))
        .collect();
    let jobs: Vec<_> = (0..JOB_CLIENT_COUNT)
        .map(|number| site.client(asking.clone(), move |asking| asking.use_jobs(number)))
        .collect();
    let strangers = site.strangers();
    let strangers = site.client(asking.clone(), move |asking| strangers.knock(asking.is_over));

    let troubles = Arc::new(Mutex::new(faults::Troubles::new(begin)));
    let copies = Copies::watch(&site, Arc::clone(&troubles), Arc::clone(&is_over));
    let mut faults = Faults::new(troubles);
    while begin.elapsed() < length() {
        faults.step(&mut site);
        std::thread::sleep(Duration::from_millis(100));
    }
    faults.end_all(&mut site);
    site.cell.wait_for_machines();
    is_over.store(true, Ordering::Relaxed);

    let histories: Vec<_> = registers.into_iter().map(|it| it.join().unwrap()).collect();
    let (answered, slowest) = register::check_all(&histories).unwrap();
    let mut wanted = std::collections::BTreeMap::new();
    let mut job_count = 0;
    for client in jobs {
        let (count, alive) = client.join().unwrap();
        job_count += count;
        wanted.extend(alive);
    }
    let machines = site.machines();
    until("each task of a living job runs once, and no other does", || {
        let running = running(&machines);
        let is_one = running.values().all(|copies| copies.len() == 1);
        let tasks: std::collections::BTreeSet<String> = running.into_keys().collect();
        let wanted =
            wanted.iter().flat_map(|(job, count)| (0..*count).map(move |i| format!("{job}/{i}")));
        (is_one && tasks == wanted.collect()).then_some(())
    });
    site.client(asking, Asking::agree).join().unwrap();
    let refused_count = strangers.join().unwrap();
    assert!(refused_count > 0, "no stranger was refused");
    let (started_count, second_count, second) = copies.join().unwrap();
    assert!(second <= SECOND_COPY_MAX, "a second copy of a task ran for {second:?}");
    eprintln!("{:.0} minutes of faults: {faults}", length().as_secs_f64() / 60.0);
    eprintln!("{answered} writes and reads fit together; the slowest answer took {slowest:.1?}");
    eprintln!(
        "{job_count} jobs were submitted, {started_count} copies of tasks ran, and none is missing"
    );
    eprintln!(
        "{second_count} ran beside another copy of their task, for at most {second:.1?} once its machine and the \
         masters were well"
    );
    eprintln!("{refused_count} strangers were refused, and nobody was let in");
}
