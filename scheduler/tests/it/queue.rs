//! The batch queue on real machines: gangs, racks, victims and reservations, under every policy.

use std::collections::BTreeMap;

use cell::spec::CellBuilder;
use cell::{Cell, JobId, TaskId};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use scheduler::queue::{
    DISCIPLINES, Gang, JobQueue, QueueSettings, Rack, Reason, Ticket, discipline_of,
};
use scheduler::{Accounting, PassOptions, Policy, Session, Slot, Snapshot, Step, policies};
use serde_json::{Value, from_value, json};

use crate::cells::options;

/// Makes a cell of machines and jobs with these fields, and usual ones for the rest.
fn cell(machines: &[Value], jobs: &[Value]) -> Cell {
    let with = |mut usual: Value, own: &Value| {
        usual.as_object_mut().unwrap().extend(own.as_object().unwrap().clone());
        usual
    };
    let mut builder = CellBuilder::default();
    for (at, own) in machines.iter().enumerate() {
        builder
            .add_machine(
                &from_value(with(json!({ "name": format!("m{at}"), "ram": 64 }), own)).unwrap(),
            )
            .unwrap();
    }
    for (at, own) in jobs.iter().enumerate() {
        let usual = json!({ "name": format!("j{at}"), "user": "u", "priority": 100, "limit": { "cpu": 1, "ram": 1 } });
        builder.add_job(&from_value(with(usual, own)).unwrap()).unwrap();
    }
    builder.finish()
}

fn cores(sizes: &[u32]) -> Vec<Value> {
    sizes.iter().map(|size| json!({ "cpu": size })).collect()
}

fn job(count: u32, cpu: u32, priority: u16) -> Value {
    json!({ "count": count, "priority": priority, "limit": { "cpu": cpu, "ram": 1 } })
}

/// Under fair share another user may become the first, and Slurm plans each cycle anew.
const PROMISE_NOTHING: [&str; 2] = ["fair-share", "slurm"];

struct Bench<'a>(Session<'a, 'a>);

impl<'a> Bench<'a> {
    fn new(cell: &'a Cell, options: &'a PassOptions<'a>, discipline: &str) -> Self {
        let mut settings = QueueSettings::default();
        settings.discipline = Some(discipline.to_owned());
        let mut session =
            Session::new(Snapshot::empty(cell, &Slot::all(cell), Accounting::Limits), options);
        session.set_job_queue(JobQueue::new(
            (discipline_of(&settings).unwrap().make)(&settings),
            settings,
        ));
        Self(session)
    }

    fn tasks(&self, job: u32) -> Vec<TaskId> {
        let all = self.0.snapshot().cell().tasks().map(|it| it.0);
        all.filter(|it| it.job == JobId(job)).collect()
    }

    fn add(&mut self, job: u32, left_ms: Option<u64>, change: impl Fn(&mut Gang)) {
        let (mut ticket, mut gang) = (Ticket::default(), Gang::default());
        change(&mut gang);
        (ticket.submitted, ticket.left_ms, ticket.gang) = (job.into(), left_ms, Some(gang));
        self.tasks(job).into_iter().for_each(|task| self.0.enqueue(task, ticket, 0));
    }

    /// Adds a gang and makes a pass.
    fn submit(&mut self, job: u32, left_ms: Option<u64>) -> Vec<Step> {
        self.add(job, left_ms, |_| ());
        self.0.pass(job.into())
    }

    fn rows(&self, job: u32) -> Vec<usize> {
        self.tasks(job)
            .into_iter()
            .filter_map(|task| Some(self.0.snapshot().placement(task)?.row))
            .collect()
    }

    fn counts<const N: usize>(&self) -> [usize; N] {
        std::array::from_fn(|job| self.rows(u32::try_from(job).unwrap()).len())
    }

    fn end(&mut self, job: u32) {
        self.tasks(job).into_iter().for_each(|task| _ = self.0.remove(task));
    }
}

fn under_each_policy(cell: &Cell, discipline: &str, check: impl Fn(Bench<'_>, &str)) {
    for policy in policies() {
        let options = options(policy, 1);
        check(Bench::new(cell, &options, discipline), options.policy.name());
    }
}

#[test]
fn gangs_run_one_after_the_other_and_need_room_on_machines() {
    let cell =
        cell(&cores(&[2, 2]), &[job(3, 1, 100), job(3, 1, 100), job(1, 3, 100), job(4, 1, 100)]);
    under_each_policy(&cell, "fifo", |mut bench, policy| {
        (0..3).for_each(|job| _ = bench.submit(job, None));
        assert_eq!(bench.counts(), [3, 0, 0], "{policy}");
        bench.end(0);
        bench.add(3, None, |gang| gang.min = Some(2));
        bench.0.pass(5);
        assert_eq!(bench.counts(), [0, 3, 0, 0], "{policy}");
        bench.0.remove(bench.tasks(1)[0]);
        bench.0.pass(6);
        assert_eq!(bench.counts(), [0, 2, 0, 2], "{policy}: the minimum starts");
        bench.0.remove(bench.tasks(1)[1]);
        bench.0.pass(7);
        assert_eq!(bench.counts(), [0, 1, 0, 3], "{policy}: and then it grows");
    });
}

#[test]
fn a_gang_takes_the_tightest_rack_or_as_few_as_it_can() {
    let racks = [("a", 3), ("a", 3), ("b", 4), ("c", 3)]
        .map(|(rack, cpu)| json!({ "cpu": cpu, "rack": rack }));
    for (count, wish, expected) in [
        (4, Rack::Required, [0, 4, 0]),
        (7, Rack::Required, [0; 3]),
        (7, Rack::Preferred, [6, 0, 1]),
    ] {
        under_each_policy(&cell(&racks, &[job(count, 1, 100)]), "fifo", |mut bench, policy| {
            bench.add(0, None, |gang| gang.rack = Some(wish));
            bench.0.pass(0);
            let in_rack =
                |rows: &[usize]| bench.rows(0).iter().filter(|it| rows.contains(it)).count();
            assert_eq!(
                [in_rack(&[0, 1]), in_rack(&[2]), in_rack(&[3])],
                expected,
                "{policy} {wish:?}"
            );
        });
    }
}

#[test]
fn a_gang_evicts_only_if_all_of_it_fits_and_spares_whom_it_can() {
    // Kueue's case: of 14, 6 and 1, the last two are taken, and then the last is spared.
    let jobs = [job(14, 1, 200), job(6, 1, 0), job(1, 1, 0), job(8, 1, 100), job(6, 1, 100)];
    under_each_policy(&cell(&cores(&[7, 7, 7]), &jobs), "fifo", |mut bench, policy| {
        (0..3).for_each(|job| _ = bench.submit(job, None));
        assert_eq!(bench.submit(3, None), [], "{policy}");
        bench.submit(4, None);
        assert_eq!(bench.counts(), [14, 0, 1, 0, 6], "{policy}");
    });
}

#[test]
fn a_service_evicts_a_gang_as_a_whole() {
    under_each_policy(
        &cell(&cores(&[2, 2]), &[job(2, 2, 100), job(1, 1, 200)]),
        "easy",
        |mut bench, policy| {
            bench.submit(0, None);
            bench.0.submit(bench.tasks(1)[0], 1);
            for now_ms in [1, 5000] {
                bench.0.pass(now_ms);
            }
            assert_eq!(bench.counts(), [0, 1], "{policy}");
            bench.end(1);
            bench.0.pass(6000);
            assert_eq!(bench.counts(), [2, 0], "{policy}");
        },
    );
}

#[test]
fn backfilling_keeps_the_machines_and_resources_that_the_first_job_needs() {
    let machines =
        [json!({ "cpu": 4, "gpus": 2, "attributes": { "kind": "a" } }), json!({ "cpu": 2 })];
    let on_a = json!([{ "attribute": "kind", "op": "=", "value": "a" }]);
    let gpus = |count, cpu| json!({ "limit": { "cpu": cpu, "ram": 1, "gpu": { "count": count } }, "constraints": on_a });
    // The third job is too long for the gap on the first machine, which only the last two may use.
    let jobs = [
        gpus(1, 1),
        gpus(2, 3),
        gpus(1, 1),
        job(1, 2, 100),
        job(1, 2, 100),
        job(1, 1, 100),
        gpus(1, 1),
    ];
    for discipline in ["easy", "conservative", "fair-share"] {
        under_each_policy(&cell(&machines, &jobs), discipline, |mut bench, policy| {
            for (job, left_ms) in (0..).zip([100, 50, 500, 500, 500, 20, 20]) {
                bench.submit(job, Some(left_ms));
            }
            assert_eq!(bench.counts(), [1, 0, 0, 1, 0, 1, 1], "{policy} {discipline}");
            assert_eq!(bench.rows(3), [1]);
            let forecast = bench.0.forecast();
            assert_eq!(
                (forecast[0].reason, forecast[0].start_ms, &forecast[0].reserved[..]),
                (Reason::Resources, Some(100), &[0][..])
            );
        });
    }
}

/// A job: tasks, cores and memory of each, time since the one before, run time, and what it asks for beyond that.
type Drawn = (u32, u32, u32, u64, u64, u64);

/// Runs jobs to their ends, and returns their starts with the first reservation that each was seen to have.
fn run(
    machines: &[(u32, u32)],
    jobs: &[Drawn],
    policy: &str,
    discipline: &str,
) -> Vec<(Option<u64>, Option<u64>)> {
    let machines: Vec<Value> =
        machines.iter().map(|it| json!({ "cpu": it.0, "ram": it.1 })).collect();
    let specs: Vec<Value> = jobs
        .iter()
        .map(|it| json!({ "count": it.0, "limit": { "cpu": it.1, "ram": it.2 } }))
        .collect();
    let (cell, options) = (cell(&machines, &specs), options(Policy::by_name(policy).unwrap(), 1));
    let mut bench = Bench::new(&cell, &options, discipline);
    let mut events: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
    let (mut at_ms, mut found) = (0, vec![(None, None); jobs.len()]);
    for (job, drawn) in (0..).zip(jobs) {
        at_ms += drawn.3;
        events.entry(at_ms).or_default().push(job);
    }
    let mut ends: BTreeMap<u32, u64> = BTreeMap::new();
    let mut left: Vec<u64> = jobs.iter().map(|it| it.4).collect();
    while let Some((now_ms, arrivals)) = events.pop_first() {
        bench.0.advance(now_ms);
        ends.extract_if(.., |_, at_ms| *at_ms == now_ms).for_each(|(job, _)| bench.end(job));
        arrivals.into_iter().for_each(|job| {
            bench.add(job, Some(jobs[job as usize].4 + jobs[job as usize].5), |_| ())
        });
        for step in bench.0.pass(now_ms) {
            match step {
                Step::Placed { task: TaskId { job, position: 0 }, .. } => {
                    found[job.index()].0.get_or_insert(now_ms);
                    ends.insert(job.0, now_ms + left[job.index()]);
                    events.entry(ends[&job.0]).or_default();
                }
                Step::Evicted { task: TaskId { job, position: 0 }, .. } => {
                    left[job.index()] = ends.remove(&job.0).unwrap() - now_ms
                }
                Step::Placed { .. } | Step::Evicted { .. } => {}
            }
        }
        for (job, drawn) in (0..).zip(jobs) {
            assert!(
                [0, drawn.0 as usize].contains(&bench.rows(job).len()),
                "job {job} runs in part"
            );
            let reserved_ms =
                bench.0.job_queue().unwrap().reserved_ms(TaskId { job: JobId(job), position: 0 });
            let promised = &mut found[job as usize].1;
            assert!(
                reserved_ms.zip(*promised).is_none_or(|(now, before)| now <= before)
                    || PROMISE_NOTHING.contains(&discipline)
            );
            *promised = reserved_ms.or(*promised);
        }
        assert!(
            (0..machines.len()).all(|row| bench.0.snapshot().free(row).iter().all(|&it| it >= 0))
        );
        bench.0.wakes_at_ms().into_iter().for_each(|at_ms| _ = events.entry(at_ms).or_default());
    }
    found
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn no_reservation_is_delayed_and_every_job_that_can_run_does(
        machines in prop::collection::vec((2..7_u32, 2..7_u32), 1..5),
        jobs in prop::collection::vec((1..4_u32, 1..4_u32, 1..4_u32, 0..9_u64, 1..40_u64, 0..20_u64), 1..25),
        policy in prop::sample::select(vec!["borg-hybrid", "e-pvm", "kube-default", "random-fit"]),
    ) {
        for discipline in DISCIPLINES.iter().map(|it| it.name) {
            for ((start, promised), job) in run(&machines, &jobs, policy, discipline).into_iter().zip(&jobs) {
                let slots: u32 = machines.iter().map(|it| (it.0 / job.1).min(it.1 / job.2)).sum();
                prop_assert_eq!(start.is_some(), slots >= job.0, "{}", discipline);
                let is_kept = start.zip(promised).is_none_or(|(start, promised)| start <= promised);
                prop_assert!(is_kept || PROMISE_NOTHING.contains(&discipline), "{}: {:?} after {:?}", discipline, start, promised);
            }
        }
    }
}

#[test]
fn a_reservation_holds_against_the_queue_of_another_partition() {
    let machines = [json!({ "cpu": 2, "attributes": { "partition": "gpu" } })];
    let wide = json!({ "count": 2, "constraints": [{ "attribute": "partition", "op": "=", "value": "gpu" }] });
    under_each_policy(
        &cell(&machines, &[job(1, 1, 100), wide, job(1, 1, 100)]),
        "easy",
        |mut bench, policy| {
            (0..3).for_each(|job| _ = bench.submit(job, Some(100)));
            assert_eq!(bench.counts(), [1, 0, 0], "{policy}");
        },
    );
}

#[test]
fn an_order_is_asked_only_when_a_job_may_start() {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    // Returns how often the hook is asked in three passes: one that starts a job, an idle one, and one after an end.
    let asked = |base: &str, count: u32, is_batch: bool, cache: bool| {
        let calls = Arc::new(AtomicUsize::new(0));
        let own = Arc::clone(&calls);
        let hooks = scheduler::own::Hooks::default().order(move |_, tasks| {
            own.fetch_add(1, Ordering::Relaxed);
            tasks.iter().map(|it| -f64::from(it.job.0)).collect()
        });
        let cell = cell(&cores(&[4, 1]), &vec![job(count, 4 / count, 100); 4]);
        let mut options =
            options(Policy::by_name(base).unwrap().with_hooks("mine", hooks).unwrap(), 1);
        options.speed.cache = cache;
        let mut bench = Bench::new(&cell, &options, "fifo");
        if is_batch {
            (0..4).for_each(|job| bench.add(job, None, |_| {}));
        } else {
            bench.0 = Session::new(bench.0.snapshot().clone(), &options);
            cell.tasks().for_each(|it| bench.0.submit(it.0, 0));
        }
        let pass = |bench: &mut Bench<'_>, now_ms, starts: Option<u32>| {
            let started = bench.0.pass(now_ms).first().map(|step| match *step {
                Step::Placed { task, .. } | Step::Evicted { task, .. } => task.job.0,
            });
            assert_eq!(started, starts, "{base}");
            calls.swap(0, Ordering::Relaxed)
        };
        let (first, idle) = (pass(&mut bench, 0, Some(3)), pass(&mut bench, 60_000, None));
        bench.tasks(3).into_iter().for_each(|task| _ = bench.0.remove(task));
        [first, idle, pass(&mut bench, 120_000, Some(2))]
    };
    assert_eq!(asked("best-fit", 2, true, true), [1, 0, 1]);
    assert_eq!(asked("best-fit", 1, true, true), [1, 0, 1]);
    assert_eq!(asked("kube-default", 2, true, true), [1, 0, 1]);
    assert_eq!(asked("kube-default", 1, false, true), [1, 0, 1]);
    assert_eq!(asked("best-fit", 2, true, false), [1, 1, 1]);
}
