use std::sync::Arc;
use std::time::Duration;

use cell::cost::Series;
use scheduler::own::Hooks;

use super::*;
use crate::controllers::testing::Bench;
use crate::fixtures::{Fixture, SECOND_US};

const MACHINES: &str = "name,count,max,cpu,type,spot,price,boot m,0,2,4,s,true,1,60s";
const FIRST: MachineId = MachineId(0);

fn per_task(jobs: &str) -> Fixture {
    let mut fixture = Fixture::new(MACHINES, jobs);
    fixture.scenario.autoscaler = Some(ClusterAutoscaler::Dedicated([0; 3]));
    fixture
}

#[test]
fn a_task_gets_a_machine_that_boots_and_is_returned_when_the_task_ends() {
    per_task("submit,duration,cpu 0,100,1").with_kernel(|kernel| {
        let mut bench = Bench::new(kernel, make);
        let bound = vec![BoundTask { task: 0, machine: FIRST }];
        bench.pass_at(0);
        assert_eq!(bench.act(), [Command::RentDedicated(bound.clone())]);

        bench.save_and_restore();
        let ready = Moment { time_us: 60 * SECOND_US, turn: Turn::AfterPass };
        assert_eq!(bench.controller.wake(), Wake::At(ready));
        bench.pass_at(60);
        assert_eq!(bench.act(), [Command::FinishBoot(FIRST), Command::StartBound(bound)]);

        bench.pass_at(160);
        assert_eq!(bench.act(), [Command::Return { machine: FIRST, cause: ReturnCause::Empty }]);
        assert_eq!(bench.controller.wake(), Wake::Never);
    });
}

#[test]
fn a_drain_has_no_hope_for_a_gang_that_needs_more_machines_than_there_are() {
    for (task_count, expected) in [(2, Prospect::Soon), (3, Prospect::Hopeless)] {
        per_task(&format!("submit,duration,cpu,tasks,gang 0,100,1,{task_count},true")).with_kernel(
            |kernel| {
                let mut bench = Bench::new(kernel, make);
                bench.pass_at(0);
                assert_eq!(bench.controller.prospect(bench.kernel), expected);
            },
        );
    }
}

#[test]
fn a_hook_gets_no_more_than_the_spot_supply_and_loses_what_exceeds_it() {
    let hooks =
        Hooks::default().provision(Duration::from_secs(600), |_| vec![(0, true), (1, true)]);
    let mut fixture = Fixture::new(MACHINES, "submit,duration,cpu 0,900,1").with_hooks(hooks);
    let supply = Series(vec![(0, 1.0), (100 * SECOND_US, 0.0)]);
    fixture.scenario.spot_supply = Arc::new([("s".to_owned(), supply)].into());
    fixture.with_kernel(|kernel| {
        let mut bench = Bench::new(kernel, make);
        assert_eq!(bench.act(), [Command::Rent(FIRST), Command::Rent(MachineId(1))]);
        let warning = warnings::texts(&bench.controller.warnings(bench.kernel)).concat();
        assert!(
            warning.contains("1 of its orders") && warning.ends_with("has no more"),
            "{warning}"
        );

        bench.pass_at(60);
        assert_eq!(bench.act(), [Command::FinishBoot(FIRST)]);
        bench.pass_at(100);
        assert_eq!(
            bench.act(),
            [Command::Return { machine: FIRST, cause: ReturnCause::Interrupted }]
        );
    });
}
