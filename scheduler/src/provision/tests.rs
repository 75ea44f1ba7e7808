//! The autoscalers on small cells, without a replay.

use std::collections::BTreeMap;

use cell::cost::{Series, Terms};
use cell::spec::CellBuilder;
use cell::{Cell, JobId};
use serde_json::{Value, json};

use super::ClusterAutoscaler::{Consolidating, Dedicated, NodeGroups};
use super::*;
use crate::{
    Accounting, PassOptions, Placement, Policy, QueueOrder, Session, Slot, Snapshot, Speed,
};

const PER_TASK: ClusterAutoscaler = Dedicated([0; 3]);
const ALL: [ClusterAutoscaler; 3] = [PER_TASK, NodeGroups, Consolidating];
const IN_ONE_RACK: Option<Gang> = Some(Gang { min: None, rack: Some(Rack::Required) });

/// A cell whose machines are all for rent, at 1 per core. Tasks that do not run have waited since time 0.
struct Bench {
    cell: Cell,
    policy: &'static str,
    gang: Option<Gang>,
    is_tried: bool,
    supply: BTreeMap<String, Series>,
    fleet: Fleet,
    running: BTreeMap<TaskId, usize>,
}

fn machines(count: u32, cores: u32, rack: &str) -> Value {
    json!({"count": count, "cpu": cores, "ram": 1, "rack": rack, "attributes": {"type": "t"}})
}

fn job(count: u32, cores: f64) -> Value {
    json!({"user": "ann", "priority": 100, "count": count, "limit": {"cpu": cores}})
}

fn with(mut spec: Value, key: &str, value: Value) -> Value {
    spec[key] = value;
    spec
}

fn returned(row: usize, cause: ReturnCause) -> Proposal {
    Proposal::Return { rows: vec![row], cause }
}

impl Bench {
    fn new(types: &[Value], jobs: &[Value]) -> Self {
        let named = |(number, spec): (usize, &Value)| {
            with(spec.clone(), "name", json!(format!("n{number}")))
        };
        let mut builder = CellBuilder::default();
        for spec in types.iter().enumerate().map(named) {
            builder.add_machine(&serde_json::from_value(spec).unwrap()).unwrap();
        }
        for spec in jobs.iter().enumerate().map(named) {
            builder.add_job(&serde_json::from_value(spec).unwrap()).unwrap();
        }
        let mut cell = builder.finish();
        for machine in &mut cell.machines {
            let mut terms = Terms::default();
            terms.is_for_rent = true;
            terms.price = Some(machine.capacity.cpu.0 as f64 / 1000.0);
            machine.set_terms(terms);
        }
        Self {
            cell,
            policy: "best-fit",
            gang: None,
            is_tried: true,
            supply: BTreeMap::new(),
            fleet: Fleet::default(),
            running: BTreeMap::new(),
        }
    }

    fn with_spot_supply(mut self, supply: &[(u64, f64)]) -> Self {
        for machine in &mut self.cell.machines {
            let mut terms = machine.terms();
            terms.is_spot = true;
            machine.set_terms(terms);
        }
        self.supply.insert("t".to_owned(), Series(supply.to_vec()));
        self
    }

    fn market(&self) -> Market {
        Market::new(&self.cell, &[], &self.supply, &self.fleet)
    }

    /// Lets a machine be up since time 0, with all tasks of these jobs.
    fn rent(&mut self, row: usize, jobs: &[usize]) {
        let of_type = self.market().type_of(row).unwrap();
        self.fleet.leases.insert(row, Lease { of_type, turn: row as u64, ..Lease::default() });
        for (task, ..) in self.cell.tasks().filter(|(task, ..)| jobs.contains(&task.job.index())) {
            self.running.insert(task, row);
        }
    }

    fn ask<T>(
        &self,
        question: impl for<'s> FnOnce(&mut Session<'s, 's>, &[WaitingTask]) -> T,
    ) -> T {
        let options = PassOptions {
            queue: QueueOrder::Fifo,
            policy: Policy::by_name(self.policy).unwrap(),
            seed: 1,
            speed: Speed::default(),
            pending_limit: None,
        };
        let mut snapshot = Snapshot::empty(&self.cell, &Slot::all(&self.cell), Accounting::Limits);
        for row in (0..self.cell.machines.len()).filter(|row| !self.fleet.leases.contains_key(row))
        {
            snapshot.close(row);
        }
        let mut waiting = Vec::new();
        for (task, ..) in self.cell.tasks() {
            match self.running.get(&task) {
                Some(&row) => snapshot.place(task, row),
                None => waiting.push(WaitingTask {
                    task,
                    since_us: 0,
                    turn: 0,
                    gang: self.gang,
                    is_tried: self.is_tried,
                }),
            }
        }
        question(&mut Session::new(snapshot, &options), &waiting)
    }

    fn decide(&mut self, autoscaler: ClusterAutoscaler, now_s: u64) -> Decision {
        let mut fleet = self.fleet.clone();
        let decision = self.ask(|session, waiting| {
            let rows = fleet.leases.keys().copied();
            let vacant = rows.filter(|&row| session.snapshot().tasks_on(row).is_empty()).collect();
            let situation = Situation {
                now_us: now_s * SECOND_US,
                market: &self.market(),
                vacant: &vacant,
                waiting,
                bound: &[],
                may_drain: &|_| true,
            };
            session.provision(autoscaler, &situation, &mut fleet)
        });
        self.fleet = fleet;
        decision
    }

    /// Returns the rows that an autoscaler rents at a time.
    fn rentals(&mut self, autoscaler: ClusterAutoscaler, now_s: u64) -> Vec<usize> {
        let rows = |proposal| match proposal {
            Proposal::Rent { row } => vec![row],
            Proposal::Dedicate(bindings) => bindings.iter().map(|binding| binding.row).collect(),
            Proposal::Return { .. } | Proposal::Replace { .. } => Vec::new(),
        };
        self.decide(autoscaler, now_s).proposals.into_iter().flat_map(rows).collect()
    }

    fn could_ever_start(&self, autoscaler: ClusterAutoscaler, now_us: u64) -> bool {
        let outlook = Outlook {
            autoscaler: Some(autoscaler),
            market: &self.market(),
            fleet: &self.fleet,
            now_us,
        };
        self.ask(|session, waiting| session.could_ever_start(outlook, waiting))
    }
}

#[test]
fn a_dedicated_machine_is_the_cheapest_that_is_left_after_the_wait() {
    let mut bench = Bench::new(
        &[machines(2, 8, "a"), machines(1, 4, "a"), machines(1, 1, "a")],
        &[job(2, 2.0)],
    );
    let autoscaler = Dedicated([5 * SECOND_US, 10 * SECOND_US, 0]);
    assert_eq!(bench.decide(autoscaler, 0).wakes_at_us, Some(25 * SECOND_US));
    assert_eq!(bench.rentals(autoscaler, 25), [2, 0]);
    assert_eq!(bench.fleet.exhausted.as_deref(), Some("type t"));
}

#[test]
fn an_initial_machine_stays_for_an_untried_task_but_does_not_block_a_gang() {
    let mut bench = Bench::new(&[machines(2, 4, "a")], &[job(2, 4.0)]);
    bench.rent(0, &[]);
    bench.gang = Some(Gang::default());
    bench.is_tried = false;
    assert_eq!(bench.decide(PER_TASK, 0).proposals, []);

    bench.is_tried = true;
    let task = |position| TaskId { job: JobId::from_index(0), position };
    let bindings = vec![Binding { task: task(0), row: 0 }, Binding { task: task(1), row: 1 }];
    assert_eq!(
        bench.decide(PER_TASK, 0).proposals,
        [returned(0, ReturnCause::Empty), Proposal::Dedicate(bindings)]
    );
}

#[test]
fn the_policy_needs_exactly_the_machines_that_are_rented() {
    let node = with(with(machines(9, 64, ""), "gpus", json!(2)), "rack", Value::Null);
    let spread = |domain| json!([{"domain": domain, "max_per_domain": 2}]);
    let jobs = [
        job(221, 0.1),
        with(job(6, 1.0), "limit", json!({"gpu": {"count": 1, "milli": 250}})),
        with(job(3, 1.0), "different_machines", json!(true)),
        with(job(5, 1.0), "spread", spread("machine")),
        with(job(5, 1.0), "spread", spread("rack")),
    ];
    for (policy, counts) in [("best-fit", [1, 1, 3, 3, 1]), ("kube-default", [3; 5])] {
        for (job, count) in jobs.chunks(1).zip(counts) {
            for autoscaler in [NodeGroups, Consolidating] {
                let mut bench = Bench { policy, ..Bench::new(std::slice::from_ref(&node), job) };
                assert_eq!(bench.rentals(autoscaler, 60).len(), count, "{policy} {job:?}");
                for row in 0..count {
                    bench.rent(row, &[]);
                    let places_all = bench.ask(|session, waiting| {
                        let tasks = Vec::from_iter(waiting.iter().map(|waiting| waiting.task));
                        session.plan(&tasks).len() == tasks.len()
                    });
                    assert_eq!(places_all, row + 1 == count, "{policy} {job:?}");
                }
            }
        }
    }
}

#[test]
fn a_closed_machine_admits_what_it_would_if_it_were_open() {
    let limited = with(job(2, 4.0), "spread", json!([{"domain": "rack", "max_per_domain": 1}]));
    let types = [machines(2, 4, "a"), machines(1, 2, "b"), machines(1, 4, "b")];
    for policy in ["best-fit", "kube-default"] {
        let mut bench = Bench { policy, ..Bench::new(&types, std::slice::from_ref(&limited)) };
        bench.rent(0, &[0]);
        bench.running.retain(|task, _| task.position == 0);
        bench.ask(|session, waiting| {
            for row in 1..4 {
                assert_eq!(session.admits_once_open(waiting[0].task, row), row == 3);
                session.set_open(row, true, 0);
                assert_eq!(
                    session.admits(waiting[0].task, Placement { row, gpu_devices: 0 }),
                    row == 3
                );
            }
        });
    }
}

#[test]
fn a_limit_per_rack_sends_the_next_machine_to_another_rack() {
    for autoscaler in ALL {
        let limited = with(job(3, 4.0), "spread", json!([{"domain": "rack", "max_per_domain": 1}]));
        let mut bench = Bench::new(&[machines(3, 4, "a"), machines(3, 5, "b")], &[limited]);
        bench.rent(0, &[0]);
        bench.running.retain(|task, _| task.position == 0);
        assert_eq!(bench.rentals(autoscaler, 60), [3], "{autoscaler:?}");
    }
}

#[test]
fn a_gang_gets_the_cheapest_rack_that_holds_it() {
    for autoscaler in ALL {
        let types = [machines(1, 4, "a"), machines(2, 6, "b"), machines(2, 5, "c")];
        let mut bench = Bench { gang: IN_ONE_RACK, ..Bench::new(&types, &[job(2, 4.0)]) };
        assert_eq!(bench.rentals(autoscaler, 60), [3, 4], "{autoscaler:?}");
    }
}

#[test]
fn racks_share_the_supply_of_a_spot_type() {
    for autoscaler in ALL {
        let mut bench =
            Bench::new(&[machines(1, 4, "a"), machines(5, 4, "b")], &[job(1, 4.0), job(5, 4.0)])
                .with_spot_supply(&[(0, 3.0), (100 * SECOND_US, 1.0)]);
        bench.rent(0, &[0]);
        assert_eq!(bench.rentals(autoscaler, 60), [1, 2], "{autoscaler:?}");
        bench.rent(1, &[]);
        assert_eq!(bench.market().beyond_supply(&bench.fleet, 100 * SECOND_US), [1]);
    }
}

#[test]
fn the_outlook_knows_sizes_gangs_racks_and_the_future_supply() {
    let types = [machines(2, 4, "a"), machines(1, 4, "b")];
    let whole = Some(Gang::default());
    for (job, gang, is_dedicated_enough, is_shared_enough) in [
        (job(9, 4.0), None, true, true),
        (job(1, 5.0), None, false, false),
        (job(3, 4.0), whole, true, true),
        (job(4, 2.0), whole, false, true),
        (job(3, 4.0), IN_ONE_RACK, false, false),
        (job(9, 4.0), Some(Gang { min: Some(3), rack: None }), false, true),
    ] {
        let bench = Bench { gang, ..Bench::new(&types, &[job]) };
        assert_eq!(bench.could_ever_start(PER_TASK, 0), is_dedicated_enough, "{gang:?}");
        assert_eq!(bench.could_ever_start(NodeGroups, 0), is_shared_enough, "{gang:?}");
    }
    let bench =
        Bench::new(&types, &[job(1, 4.0)]).with_spot_supply(&[(0, 0.0), (5, 1.0), (9, 0.0)]);
    assert!(bench.could_ever_start(PER_TASK, 0) && !bench.could_ever_start(PER_TASK, 9));
}

#[test]
fn node_groups_grow_by_least_waste() {
    let mut bench = Bench::new(&[machines(4, 4, "a"), machines(4, 6, "a")], &[job(4, 3.0)]);
    assert_eq!(bench.rentals(NodeGroups, 60), [4, 5]);
}

#[test]
fn node_groups_return_a_machine_that_was_unneeded_for_ten_minutes() {
    let mut bench = Bench::new(&[machines(2, 8, "a")], &[job(1, 3.0), job(1, 5.0)]);
    bench.rent(0, &[0]);
    bench.rent(1, &[1]);
    assert_eq!(bench.decide(NodeGroups, 10).wakes_at_us, Some(610 * SECOND_US));
    assert_eq!(bench.decide(NodeGroups, 610).proposals, [returned(0, ReturnCause::Underused)]);
}

#[test]
fn node_groups_let_the_oldest_task_age() {
    let with_gpu = with(job(1, 1.0), "limit", json!({"gpu": {"count": 1}}));
    for (job, rents_at_s) in [(job(1, 1.0), 10), (with_gpu, 30)] {
        let mut bench = Bench::new(&[with(machines(1, 4, "a"), "gpus", json!(1))], &[job]);
        let early = bench.decide(NodeGroups, rents_at_s - 10);
        assert_eq!(early.proposals, []);
        assert_eq!(early.wakes_at_us, Some(rents_at_s * SECOND_US));
        assert_eq!(bench.rentals(NodeGroups, rents_at_s), [0]);
    }
}

#[test]
fn node_groups_check_a_machine_again_only_after_a_change() {
    let mut bench = Bench::new(&[machines(1, 8, "a")], &[job(1, 1.0)]);
    bench.rent(0, &[0]);
    bench.decide(NodeGroups, 10);
    assert_eq!(bench.decide(NodeGroups, 20).wakes_at_us, None);
    assert_eq!(NodeGroups.notice_change(&mut bench.fleet, 25 * SECOND_US, false), 30 * SECOND_US);
    assert_eq!(bench.decide(NodeGroups, 30).wakes_at_us, Some(310 * SECOND_US));
}

#[test]
fn a_replacement_is_rented_if_it_still_holds_the_tasks_after_the_delay() {
    for (last_cores, is_replaced) in [(1.0, true), (2.0, false)] {
        let types = [machines(1, 8, "a"), machines(1, 2, "a")];
        let mut before = Bench::new(&types, &[job(1, 1.0)]);
        before.rent(0, &[0]);
        // A second call in one instant keeps the timer.
        assert_eq!(before.decide(Consolidating, 60).proposals, []);
        before.decide(Consolidating, 70);
        assert_eq!(before.decide(Consolidating, 70).wakes_at_us, Some(75 * SECOND_US));

        let mut after = Bench::new(&types, &[job(1, 1.0), job(1, last_cores)]);
        after.fleet = before.fleet;
        after.rent(0, &[0, 1]);
        let expected = is_replaced.then_some(Proposal::Replace { rows: vec![0], new_row: 1 });
        assert_eq!(after.decide(Consolidating, 75).proposals, expected.as_slice());
    }
}

#[test]
fn consolidation_begins_with_the_highest_price_over_disruption() {
    // The first machine has a ratio of 4 / 2, and the second one its cores over 3.
    for (cores, row) in [(5, 0), (7, 1)] {
        let mut bench = Bench::new(
            &[machines(1, 4, "a"), machines(1, cores, "a")],
            &[job(1, 1.0), job(2, 1.0)],
        );
        bench.rent(0, &[0]);
        bench.rent(1, &[1]);
        bench.decide(Consolidating, 60);
        assert_eq!(
            bench.decide(Consolidating, 75).proposals,
            [returned(row, ReturnCause::Underused)]
        );
    }
}

#[test]
fn no_machine_is_drained_onto_one_that_still_boots() {
    for autoscaler in [NodeGroups, Consolidating] {
        for (ready_s, is_drained) in [(0, true), (2000, false)] {
            // The waiting task needs the second machine, which has room for the running task too.
            let mut bench = Bench::new(
                &[machines(1, 4, "a"), machines(1, 8, "a")],
                &[job(1, 1.0), job(1, 6.0)],
            );
            bench.rent(0, &[0]);
            bench.rent(1, &[]);
            bench.fleet.leases.get_mut(&1).unwrap().ready_us = ready_s * SECOND_US;

            bench.decide(autoscaler, 60);
            let expected = is_drained.then(|| returned(0, ReturnCause::Underused));
            assert_eq!(
                bench.decide(autoscaler, 660).proposals,
                expected.as_slice(),
                "{autoscaler:?}"
            );
        }
    }
}

#[test]
fn a_fleet_of_an_older_checkpoint_is_read() {
    let text = r#"{"pauses_until_us": 1, "batch_from_us": 2, "exhausted": null, "leases": {"7": {
        "of_type": 1, "turn": 3, "ready_us": 4, "is_dedicated": false, "leaves_us": null, "ends_us": null,
        "unneeded_us": 5, "retry_us": 6}}}"#;
    let fleet: Fleet = serde_json::from_str(text).unwrap();
    assert_eq!(fleet.leases[&7].unneeded_us, Some(5));
}
