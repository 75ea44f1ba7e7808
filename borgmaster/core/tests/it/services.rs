//! The endpoints of services, while tasks and machines come and go.

use borglet_agent::TaskEvent;
use borgmaster_core::{Config, Core, ask};
use cell::live::Op;
use serde_json::json;

use crate::local::Local;

fn serving(count: u32) -> Local {
    let mut local = Local::newest();
    let (container, run) = (json!({ "ports": { "http": 0 } }), json!({ "drain_seconds": 8 }));
    let job =
        json!({ "count": count, "different_machines": true, "container": container, "run": run });
    local.apply("web", job).expect("admitted");
    assert_eq!(traffic(&mut local, 0), []);
    assert_eq!(traffic(&mut local, 3_000).len(), count as usize);
    local
}

/// Lets time pass, and returns the tasks that get traffic then, each with whether it is unsure.
fn traffic(local: &mut Local, ms: u64) -> Vec<(u32, bool)> {
    for _ in 0..ms / 100 {
        local.run_ms(100);
        let afresh = Core::new(local.master.core.state().clone(), Config::default()).directory();
        assert_eq!(local.master.core.directory().directory, afresh.directory);
    }
    let directory = local.master.core.directory().directory;
    let jobs = directory.by_name().remove(&("ann", "web")).unwrap_or_default();
    directory.in_traffic(&jobs).iter().map(|(_, it)| (it.index, it.is_unsure)).collect()
}

#[test]
fn a_task_that_fails_a_check_leaves_and_comes_back() {
    let mut local = serving(2);
    local.happens("web", 0..1, &TaskEvent::Health { healthy: false });
    assert_eq!(traffic(&mut local, 3_000), [(1, false)]);
    local.happens("web", 0..1, &TaskEvent::Health { healthy: true });
    assert_eq!(traffic(&mut local, 3_000), [(0, false), (1, false)]);
    assert_eq!(local.job("web").tasks[0].placed_count, 1);
}

#[test]
fn tasks_keep_their_traffic_when_all_machines_fall_silent() {
    let mut local = serving(2);
    local.machines.cut_off.fill(true);
    assert_eq!(traffic(&mut local, 60_000), [(0, true), (1, true)]);
    local.machines.cut_off.fill(false);
    assert_eq!(traffic(&mut local, 5_000), [(0, false), (1, false)]);
}

#[test]
fn a_task_leaves_the_traffic_at_once_and_ends_after_its_drain_unless_the_job_is_killed() {
    let mut local = serving(2);
    local.ask(Op::Scale { job: "web".to_owned(), count: 1, why: String::new() }).unwrap();
    assert_eq!(traffic(&mut local, 0), [(0, false)]);
    traffic(&mut local, 7_900);
    assert_eq!(local.count("web", "stopping"), 1);
    traffic(&mut local, 2_500);
    assert_eq!(local.count("web", "stopping"), 0);
    local.ask(Op::Kill { job: "web".to_owned(), indexes: None }).unwrap();
    traffic(&mut local, 2_500);
    assert_eq!(local.master.core.directory().directory.services().count(), 0);
}

#[test]
fn jobs_share_a_name_or_a_public_port_only_if_they_agree() {
    let mut local = serving(1);
    let mut refusal = |name, port: u16, service| {
        let job = json!({ "container": { "ports": { "http": port } }, "service": service });
        local.apply(name, job).err().map(|it| it.to_string()).unwrap_or_default()
    };
    let shop = json!({ "name": "shop", "public": { "http": 8080 } });
    assert_eq!([refusal("blue", 0, shop.clone()), refusal("green", 0, shop)], ["", ""]);
    assert!(refusal("red", 0, json!({ "name": "shop" })).starts_with("field `service.name`"));
    assert!(refusal("red", 0, json!({ "name": "web" })).starts_with("field `service.name`"));
    assert!(refusal("shop", 0, json!(null)).starts_with("field `name`"));
    assert!(
        refusal("red", 0, json!({ "public": { "http": 8080 } }))
            .starts_with("field `service.public.http`")
    );
    assert!(refusal("red", 8080, json!(null)).starts_with("field `container.ports.http`"));
    assert_eq!(refusal("blue", 0, json!({ "name": "shop", "affinity": true })), "");
    assert_eq!(local.master.core.directory().directory.by_name()[&("ann", "shop")].len(), 2);
}

#[test]
fn a_plan_opens_no_public_port_without_the_right_and_tells_nothing_of_another_users_spec() {
    let local = serving(1);
    let web = Box::new((*local.job("web").spec).clone());
    let public = json!({ "name": "own", "priority": 1, "limit": {}, "container": { "ports": { "a": 0 } }, "service": { "public": { "a": 7100 } } });
    let jobs = vec![(web, false), (serde_json::from_value(public).unwrap(), false)];
    let files = ask::Files { user: "ben".to_owned(), jobs, group: None, prunes: false };
    let plan = ask::plan(local.master.core.state().clone(), files, None);
    for (job, right) in plan.jobs.into_iter().zip(["`any-job`", "`machines`"]) {
        assert!(job.fields.is_empty() && job.refused.unwrap().to_string().ends_with(right));
    }
}
