//! Prices, power and cluster autoscalers, on cases that were worked out by hand. `python/tests/test_cost.py` has others' numbers.

use replay::{Options, Scenario, Whole, replay_in_stretches};
use scheduler::own::Hooks;
use scheduler::{Accounting, ClusterAutoscaler, Policy};

use crate::combinations::{HOOKS, OPTIONS, busy, hook, with_hooks};
use crate::tables::{Site, assert_near};

/// A core costs 1 a second.
const TYPES: &str = "type,cpu,price,boot small,2,7200,60s large,8,28800,60s";

fn site(jobs: &str) -> Site {
    let site = Site::new("jobs:@/jobs.csv");
    site.write("jobs.csv", format!("id,submit,duration,cpus {jobs}").split(' '));
    site.write("types.csv", TYPES.split(' '));
    site
}

/// Asserts the ends of the jobs, and some metrics.
#[track_caller]
fn check(site: &Site, options: &str, ends: &str, metrics: &[(&str, f64)]) {
    let report = site.replay(&format!("--jobs out.csv {options}"));
    assert_eq!(site.column("out.csv", "finish_time").replace(".0", ""), ends, "{options}");
    for (key, value) in metrics {
        assert_near(&report["metrics"][key]["value"], *value, 1e-9);
    }
}

#[test]
fn owned_machines_cost_and_draw_power_also_when_empty() {
    let (site, cluster) = (site("a,0,7200,2"), "--cluster 2:cpu=8,price=1.5,idle=100W,peak=0.3kW");
    site.write("grid.csv", ["time,north,south", "0,100,1", "3600,300,1"]);
    let linear =
        [("cost", 6.0), ("cost_lower_bound", 0.75), ("energy_kwh", 0.5), ("carbon_kg", 0.1)];
    check(&site, &format!("{cluster} --carbon grid.csv:north"), "7200", &linear);
    check(&site, &format!("{cluster} --power-model sqrt"), "7200", &[("energy_kwh", 0.6)]);
    let plain = site.replay("--cluster 2:cpu=8");
    assert!(
        ["cost", "energy_kwh", "machines_rented"]
            .iter()
            .all(|it| plain["metrics"].get(it).is_none())
    );
    let log = Site::swf_with_limit(2, -1, [(0, 3600, 1)])
        .replay("--cluster 2:cpu=1,price=2 --queue easy");
    assert_near(&log["metrics"]["cost"]["value"], 4.0, 1e-9);
}

#[test]
fn the_bound_mixes_types() {
    let site = Site::new("jobs:@/machines.csv,@/jobs.csv");
    site.write("machines.csv", ["count,cpu,memory,price", "3,4,1Gi,1", "3,1,4Gi,2"]);
    site.write("jobs.csv", ["id,submit,duration,cpus,memory,tasks", "a,0,3600,1,1Gi,5"]);
    check(&site, "", "3600", &[("cost", 9.0), ("cost_lower_bound", 3.0)]);
}

#[test]
fn a_task_pays_for_the_boot_and_the_run_of_its_own_machine() {
    let site = site("a,0,100,1 b,70,100,1 c,70,40,10");
    for policy in ["borg-hybrid", "kube-default", "best-fit --queue easy"] {
        let options = format!("--catalogue types.csv --autoscaler per-task --policy {policy}");
        check(&site, &options, "160 230 170", &[("cost", 1640.0), ("machines_rented", 4.0)]);
    }
    let options =
        "--cluster 1:cpu=1 --catalogue types.csv --autoscaler wait-then-rent --rent-after 31s/core";
    check(&site, options, "100 200 480", &[("cost", 1000.0)]);
}

#[test]
fn a_machine_draws_idle_power_while_it_boots_and_none_while_it_is_off() {
    let options = "--cluster 0:cpu=2,max=5,boot=1h,idle=100,peak=300 --autoscaler per-task";
    check(&site("a,0,3600,1 b,36000,3600,2"), options, "7200 43200", &[("energy_kwh", 0.7)]);
}

#[test]
fn node_groups_grow_by_least_waste_and_shrink_after_ten_minutes() {
    let options = "--autoscaler cluster-autoscaler-style";
    check(
        &site("a,0,100,2 b,13,100,2"),
        &format!("{options} --catalogue types.csv"),
        "170 180",
        &[("cost", 660.0)],
    );
    // The machines are rented at 10 s and 110 s. From 270 s on, both are less than half full, and the first goes at 870 s.
    let site = site("a,0,200,6 b,0,2000,2 c,100,2000,3");
    let options = format!("{options} --cluster 0:cpu=8,price=3600,boot=60s,max=2");
    check(&site, &options, "270 2870 2170", &[("cost", 860.0 + 2760.0), ("tasks_disrupted", 1.0)]);
    let options = format!("{options} --after-eviction continue");
    check(&site, &options, "270 2070 2170", &[("cost", 860.0 + 2060.0)]);
    check(&site, &format!("{options} --preemption-cost 5s"), "270 2075 2170", &[]);
}

#[test]
fn a_batch_gets_one_machine_which_a_cheaper_one_replaces() {
    // The batch ends at 2 s. The scan at 170 s finds the replacement, which is rented at 185 s and ready at 245 s.
    let metrics =
        [("cost", 8.0 * 243.0 + 2.0 * 877.0), ("tasks_disrupted", 1.0), ("machines_rented", 2.0)];
    check(
        &site("a,0,100,6 b,1,1000,2"),
        "--catalogue types.csv --autoscaler karpenter-style --after-eviction continue",
        "162 1062",
        &metrics,
    );
}

#[cfg(feature = "parquet")]
#[test]
fn events_and_exports_have_the_rented_machines() {
    let mut site = site("a,0,100,6 b,1,1000,2");
    let first = site.replay(
        "--catalogue types.csv --autoscaler karpenter-style --events events --export export",
    );
    for trace in ["google-2011:events", "export"] {
        site.trace = trace.to_owned();
        assert_eq!(
            site.replay("--recorded")["metrics"]["cpu_allocation"],
            first["metrics"]["cpu_allocation"],
            "{trace}"
        );
    }
}

#[test]
fn an_initial_machine_goes_if_no_waiting_task_fits_it() {
    let options = "--cluster 1:cpu=8 --cluster 3:cpu=1,max=3,price=1 --autoscaler per-task";
    check(&site("a,0,100,8 b,0,100,8"), options, "100 200", &[("cost", 0.0)]);
}

#[test]
fn a_table_of_machines_with_other_meanings_still_reads_and_says_so() {
    let mut site = site("a,0,100,1");
    site.write("machines.csv", ["name,cpu,boot", "m,1,uefi"]);
    site.trace = "jobs:machines.csv,jobs.csv".to_owned();
    assert!(site.replay("")["notes"].to_string().contains("machines.csv:2: field `boot`"));
}

#[test]
fn a_drain_keeps_disruption_budgets() {
    let site = site("a,0,200,6 b,0,2000,2 c,100,2000,3");
    let name = format!("{} --cluster 0:cpu=8,price=1,max=2", site.trace);
    let mut history = traces::history(&name, Default::default(), Default::default()).unwrap();
    let options = Options {
        warm_up_us: 0,
        ..Options::new(Policy::by_name("best-fit").unwrap(), Accounting::Limits)
    };
    for (autoscaler, budget) in [ClusterAutoscaler::NodeGroups, ClusterAutoscaler::Consolidating]
        .into_iter()
        .flat_map(|it| [(it, 0), (it, 1)])
    {
        history.cell.jobs.iter_mut().for_each(|it| it.max_disrupted = Some(budget));
        let (mut scenario, mut whole) =
            (Scenario::default(), Whole { history: &history, pause_every_us: None });
        scenario.autoscaler = Some(autoscaler);
        let report = replay_in_stretches(&mut whole, &options, &scenario, &mut (), None).unwrap();
        assert_eq!(report.metrics.value("tasks_disrupted"), Some(budget.into()), "{autoscaler:?}");
    }
}

#[test]
fn spot_machines_go_by_a_series_or_at_their_rate() {
    let spot = "--autoscaler per-task --cluster 0:cpu=1,type=s,price=3600,max=2,spot=true --after-eviction continue";
    let short = site("a,0,100,1 b,0,100,1");
    short.write("supply.csv", ["time,s", "0,2", "30,1", "50,2"]);
    check(
        &short,
        &format!("{spot} --spot-series supply.csv"),
        "100 120",
        &[("cost", 200.0), ("tasks_interrupted", 1.0)],
    );
    let options = format!("{spot} --spot-series supply.csv --cluster 0:cpu=1,price=36000,max=1");
    check(&short, &options, "100 100", &[("cost", 830.0)]);
    // 900 are expected, with a standard deviation of 30.
    let counts = [1, 1, 2].map(|seed| {
        site("a,0,360000,1").replay(&format!("{spot} --spot-rate 9 --seed {seed}"))["metrics"]["tasks_interrupted"]["value"].clone()
    });
    counts.iter().for_each(|it| assert_near(it, 900.0, 0.12));
    assert!(counts[0] == counts[1] && counts[0] != counts[2]);
}

#[test]
fn every_autoscaler_ends_all_jobs_beside_other_options_and_over_pauses() {
    let mut site = busy();
    site.write("types.csv", "type,cpu,price,boot,max,spot,idle,peak s,2,1,40s,3,true,5,9 m,4,3,1m,9,,7,20 l,8,5,0s,2,,9,30".split(' '));
    site.trace = format!(
        "jobs:{0}/jobs.csv --cluster 1:cpu=4,idle=0,peak=0 --catalogue {0}/types.csv",
        site.folder.path().display()
    );
    // These machines have no racks, and Omega's schedulers give up on jobs that wait for long.
    let options = OPTIONS
        .iter()
        .filter(|it| !["drain", "rack", "schedulers"].contains(&it.0))
        .map(|it| (it.1, None));
    let hooks =
        HOOKS.into_iter().filter(|it| !["reserve", "state"].contains(it)).map(|it| ("", Some(it)));
    for (option, name) in options.chain(hooks) {
        for autoscaler in [
            "per-task",
            "wait-then-rent --rent-after 5m",
            "cluster-autoscaler-style",
            "karpenter-style",
        ] {
            let options = format!(
                "--drain --after-eviction continue --spot-rate 2 --autoscaler {autoscaler} {option}"
            );
            let [whole, paused] = ["", "--checkpoint"].map(|pause| {
                let (report, tasks) = with_hooks(
                    &site,
                    &format!("{options} {pause}"),
                    name.map_or_else(Hooks::default, hook),
                )
                .unwrap();
                (
                    ["cost_lower_bound", "cost", "energy_kwh"]
                        .map(|it| report.metrics.value(it).unwrap()),
                    tasks,
                )
            });
            assert!(
                whole.1.iter().all(|it| it.finish_time.is_some()) && whole.0[0] < whole.0[1],
                "{options} {name:?}"
            );
            assert!(whole == paused, "{options} {name:?}: {:?} {:?}", whole.0, paused.0);
        }
    }
}

#[test]
fn bad_terms_and_options_without_their_machines_are_refused() {
    let site = site("a,0,100,1");
    site.write("bad.csv", ["type,cpu,price", "a,1,1", "b,1,dear"]);
    site.write("late.csv", ["time,grams", "50,1"]);
    for (options, said) in [
        ("--cluster 1:cpu=1,price=-1", "price=-1 is no number"),
        ("--cluster 1:cpu=1,idle=5W", "`idle` needs a `peak`"),
        ("--cluster 2:cpu=1,max=1", "below the count"),
        ("--cluster 1:cpu=1,max=99999999", "more than 1000000"),
        ("--cluster 1:cpu=1 --autoscaler per-task", "needs machines for rent"),
        ("--cluster 1:cpu=1 --carbon late.csv", "idle= and peak="),
        ("--cluster 1:cpu=1,idle=1,peak=2 --carbon late.csv", "begins after the trace"),
        ("--catalogue types.csv", "needs --autoscaler"),
        ("--catalogue bad.csv", "bad.csv:3: field `price`"),
        ("--catalogue types.csv --autoscaler per-task --rent-after 1h", "need each other"),
        ("--catalogue types.csv --autoscaler per-task --spot-rate 1", "spot=true"),
    ] {
        let output = site.run(&format!("replay {options} --trace"));
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && error.contains(said), "{said}: {error}");
    }
}

const KUBERNETES_STYLES: [&str; 2] = ["cluster-autoscaler-style", "karpenter-style"];

#[test]
fn autoscalers_rent_enough_nodes_for_the_pod_limit() {
    let site = site("");
    site.write("jobs.csv", ["id,submit,duration,cpus,tasks", "a,0,500,0.01,111"]);
    for style in KUBERNETES_STYLES {
        for (policy, count) in [("kube-default", 2.0), ("best-fit", 1.0)] {
            let report = site
                .replay(&format!("--catalogue types.csv --autoscaler {style} --policy {policy}"));
            assert_near(&report["metrics"]["machines_rented"]["value"], count, 0.0);
        }
    }
}

#[test]
fn a_gang_that_requires_one_rack_gets_its_machines_there() {
    let site = Site::new("jobs:@/machines.csv,@/jobs.csv");
    site.write(
        "machines.csv",
        ["name,count,cpu,rack,max,price", "x,0,2,east,2,1", "y,0,2,west,3,5"],
    );
    site.write("jobs.csv", ["id,submit,duration,cpus,nodes", "a,0,50,6,3"]);
    for autoscaler in KUBERNETES_STYLES.into_iter().chain(["per-task"]) {
        site.replay(&format!("--autoscaler {autoscaler} --gang-rack required --tasks out.csv"));
        assert_eq!(site.column("out.csv", "machine").matches("y-").count(), 3, "{autoscaler}");
    }
}

#[test]
fn an_initial_machine_stays_until_the_policy_has_tried_the_waiting_tasks() {
    let site = site("a,0,100,2");
    let options = "--cluster 1:cpu=2,max=3,boot=1m --autoscaler";
    check(&site, &format!("{options} wait-then-rent --rent-after 10m"), "100", &[]);
    check(&site, &format!("{options} per-task --decision-time job=5s,task=0s"), "105", &[]);
}

#[test]
fn parallel_schedulers_keep_a_job_while_its_machine_boots() {
    for style in KUBERNETES_STYLES {
        let options =
            format!("--cluster 0:cpu=2,max=1,boot=30m --schedulers 2 --autoscaler {style}");
        let report = site("a,0,100,2").replay(&options);
        assert_near(&report["metrics"]["wait_s"]["max"], 1806.0, 0.004);
    }
}

#[test]
fn a_discipline_preempts_no_task_on_a_dedicated_machine() {
    let site = site("a,0,900,2 b,50,100,2");
    for queue in ["srtf", "tiresias --thresholds 20s"] {
        for (max, ends) in [(1, "910 1020"), (2, "910 160")] {
            let options = format!(
                "--cluster 0:cpu=2,max={max},boot=10s --autoscaler per-task --queue {queue}"
            );
            check(&site, &options, ends, &[("preemptions", 0.0), ("machines_rented", 2.0)]);
        }
    }
}

#[test]
fn a_reservation_does_not_count_on_a_dedicated_machine() {
    // Job c runs on the rented machine until 211 s. The gang d has to wait for job a, so job e may start at once.
    let site = site("a,0,1000,1 b,0,50,1 c,1,200,1 d,60,100,2 e,70,500,1");
    let options =
        "--cluster 2:cpu=1 --cluster 0:cpu=1,max=1,boot=10s --autoscaler per-task --queue easy";
    check(&site, options, "1000 50 211 1100 570", &[]);
}

#[test]
fn karpenter_keeps_an_empty_machine_that_gets_a_task_before_the_validation() {
    // The machine is empty from 131 s on. The scan at 140 s finds that, and is validated at 155 s.
    let options = "--cluster 0:cpu=2,max=3,boot=30s --autoscaler karpenter-style";
    check(&site("a,0,100,2 b,154,100,2"), options, "131 254", &[("machines_rented", 1.0)]);
    check(&site("a,0,100,2 b,156,100,2"), options, "131 287", &[("machines_rented", 2.0)]);
}

#[test]
fn karpenter_lets_a_machine_expire_after_720_hours() {
    let options =
        "--cluster 0:cpu=2,max=3,boot=30s --autoscaler karpenter-style --after-eviction continue";
    check(&site("a,0,2591960,2"), options, "2591991", &[("tasks_disrupted", 0.0)]);
    check(&site("a,0,2600000,2"), options, "2600062", &[("tasks_disrupted", 1.0)]);
}

/// Returns a site with 60 jobs of different sizes, and with two catalogues of which the second has partitions.
fn site_with_catalogues() -> Site {
    let site = Site::new("jobs:@/jobs.csv");
    let jobs = (0..60).map(|job| {
        let partition = ["a", "b"][job % 2];
        format!("j{job},{},{},{},{partition}", job * 40, 900 + job * 370 % 3000, 1 + job * 5 % 8)
    });
    site.write(
        "jobs.csv",
        ["id,submit,duration,cpus,partition".to_owned()].into_iter().chain(jobs),
    );
    site.write(
        "labelled.csv",
        [
            "type,cpu,price,boot,spot,count,max,idle,peak,rack,labels",
            "single,1,0.4,0s,false,0,1,5,10,r1,",
            "small,2,1,60s,false,2,100,10,20,r1,zone=a",
            "cheap,8,2,30s,true,0,20,30,90,r2,zone=b",
            "large,8,4,60s,false,0,300,40,80,r2,zone=a",
        ],
    );
    site.write(
        "partitioned.csv",
        [
            "type,cpu,price,spot,partition,max",
            "cheap,8,2,true,a,100",
            "large,8,4,false,a,100",
            "other,8,5,false,b,100",
        ],
    );
    site.write("supply.csv", ["time,cheap", "0,6", "1500,2", "3000,9"]);
    site
}

#[test]
fn bare_and_complete_machines_give_the_same_replay() {
    let autoscalers = [
        "per-task",
        "wait-then-rent --rent-after 5m",
        "cluster-autoscaler-style",
        "karpenter-style",
    ];
    for catalogue in ["labelled.csv", "partitioned.csv"] {
        for autoscaler in autoscalers {
            for policy in ["borg-hybrid", "kube-default"] {
                let site = site_with_catalogues();
                let options = format!(
                    "--catalogue {catalogue} --autoscaler {autoscaler} --policy {policy} --spot-series supply.csv --check-invariants"
                );
                let bare = site.replay(&format!("{options} --tasks bare.csv"));
                // A replay that writes its trace has complete machines.
                let complete =
                    site.replay(&format!("{options} --tasks complete.csv --events events"));
                assert_eq!(bare, complete, "{options}");
                assert_eq!(site.rows("bare.csv"), site.rows("complete.csv"), "{options}");
            }
        }
    }
}

#[test]
fn a_bare_history_can_be_completed() {
    let site = site_with_catalogues();
    for (catalogue, model_count) in [("labelled.csv", 6), ("partitioned.csv", 300)] {
        let source =
            format!("{} --catalogue {}", site.trace, site.folder.path().join(catalogue).display());
        let complete = traces::history(&source, Default::default(), Default::default()).unwrap();
        let mut bare = traces::name::TraceName::new(&source)
            .recording(
                Default::default(),
                Default::default(),
                traces::reading::MachineForm::Bare,
                traces::stream::Holding::Whole(None),
            )
            .unwrap()
            .history;
        assert_eq!(bare.machine_models().count(), model_count);
        assert_eq!(bare.absent, complete.absent);
        for (row, machine) in complete.cell.machines.iter().enumerate() {
            assert_eq!(
                bare.machine_model(cell::MachineId::from_index(row)).attributes,
                machine.attributes
            );
        }

        bare.complete_machines();
        assert_eq!(bare.cell.machines, complete.cell.machines);
    }
}

#[test]
fn the_index_of_scores_finds_machines_that_are_rented_later() {
    let site = site_with_catalogues();
    let options = "--catalogue labelled.csv --autoscaler cluster-autoscaler-style --policy best-fit --spot-rate 0";
    site.replay(&format!("{options} --tasks indexed.csv"));
    site.replay(&format!("{options} --tasks scanned.csv --no-index"));
    assert_eq!(site.rows("indexed.csv"), site.rows("scanned.csv"));
}
