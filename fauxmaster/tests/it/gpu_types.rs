//! GPU types hold on nodes with several of them, in heterogeneous jobs and on inferred machines.

use crate::side_tables::{assert_metric, said};
use crate::tables::Site;

const MIXED: &str = "m|32|gpu:a100:2,gpu:t4:2";

/// Makes a site whose jobs all arrive at once and run for 100 seconds. A job is written as `ID|TRES`.
fn site(nodes: &str, jobs: &[&str]) -> Site {
    let site = Site::new("sacct:nodes,jobs");
    site.write("nodes", ["NODELIST|CPUS|GRES", nodes]);
    let rows = jobs.iter().map(|job| format!("{job}|2025-03-04T00:00:00|00:01:40"));
    site.write("jobs", ["JobID|ReqTRES|Submit|Elapsed".to_owned()].into_iter().chain(rows));
    site
}

#[track_caller]
fn assert_makespan(site: &Site, seconds: f64) {
    for policy in ["borg-hybrid", "best-fit", "e-pvm", "kube-default"] {
        assert_metric(site, &format!("--queue fcfs --policy {policy}"), "makespan_s", seconds);
    }
}

const FOR_A100S: [&str; 2] = ["1|cpu=4,gres/gpu:a100=2", "2|cpu=4,gres/gpu:a100=2"];

#[test]
fn a_job_for_the_whole_node_does_not_let_others_use_the_wrong_type() {
    for wide in ["4|cpu=32", "4|cpu=8,gres/gpu=4", "4|cpu=8,gres/gpu:a100=2,gres/gpu:t4=2"] {
        assert_makespan(
            &site(MIXED, &[FOR_A100S[0], FOR_A100S[1], "3|cpu=4,gres/gpu:t4=2", wide]),
            300.0,
        );
    }
}

#[test]
fn the_cores_of_a_node_go_to_the_types_whose_jobs_need_them() {
    let site = site(
        "m|32|gpu:a100:2,gpu:1g.5gb:8",
        &["1|cpu=12,gres/gpu:a100=1", "2|cpu=12,gres/gpu:a100=1", "3|cpu=8,gres/gpu:1g.5gb=8"],
    );
    assert_makespan(&site, 100.0);
    assert!(said(&site, "").contains("m-a100 (cpu=24,gpu=2)"));
}

#[test]
fn a_job_that_gets_fewer_cores_than_it_asked_for_is_named() {
    let site = site(
        MIXED,
        &["7|cpu=32,gres/gpu:a100=2", "8|cpu=2,gres/gpu:a100=2", "9|cpu=8,gres/gpu:t4=2"],
    );
    assert_makespan(&site, 200.0);
    let said = said(&site, "");
    let note = said.lines().find(|line| line.contains("get only its cores")).unwrap();
    assert!(note.contains("1 jobs") && note.ends_with("job 7"), "{note}");
}

#[test]
fn no_job_of_several_nodes_is_stranded() {
    for (nodes, wide) in [
        ("n[1-2]|32|gpu:a100:2,gpu:t4:2", "2|cpu=64,gres/gpu:a100=4"),
        ("n[1-2]|32|gpu:a100:2,gpu:t4:2", "2|cpu=64,node=2"),
        ("n1|32|gpu:a100:2,gpu:t4:1\nn2|32|gpu:a100:1,gpu:t4:1", "2|cpu=4,gres/gpu=5,node=2"),
    ] {
        assert_makespan(
            &site(
                nodes,
                &[
                    "1|cpu=8,gres/gpu:a100=1",
                    wide,
                    "3|cpu=8,gres/gpu:a100=1",
                    "4|cpu=8,gres/gpu:t4=1",
                ],
            ),
            300.0,
        );
    }
}

#[test]
fn a_divided_node_keeps_its_types_its_price_and_its_power() {
    for gres in ["gpu:a100:2,gpu:t4:2", "gpu:a100:2,gpu:1g.5gb:28"] {
        let site = site("", &FOR_A100S);
        site.write(
            "nodes",
            ["name|cpu|gres|price|idle|peak", &format!("m|32|{gres}|36|1800|1800")],
        );
        for (options, hundreds) in [("", 2.0), ("--columns gpu-type=-", 1.0)] {
            assert_metric(&site, options, "makespan_s", 100.0 * hundreds);
            assert_metric(&site, options, "cost", hundreds);
            assert_metric(&site, options, "energy_kwh", 0.05 * hundreds);
        }
    }
}

#[test]
fn a_heterogeneous_job_keeps_its_type_unless_that_could_strand_it() {
    let nodes = "a|32|gpu:a100:2\nt|32|gpu:t4:2";
    let with_cores =
        |component| site(nodes, &[FOR_A100S[0], component, "2+1|cpu=4,gres/gpu:a100=2"]);
    assert_makespan(&with_cores("2+0|cpu=8"), 200.0);
    assert!(
        said(&with_cores("2+0|cpu=32"), "")
            .contains("1 heterogeneous jobs whose components cannot all be held")
    );
}

#[test]
fn inferred_machines_have_the_types_that_their_jobs_asked_for() {
    let site = Site::new("jobs:jobs");
    site.write(
        "jobs",
        [
            "submit,start,duration,gpu,wish,nodelist",
            "0,0,100,1,a100,a",
            "0,100,100,1,a100,a",
            "0,0,10,1,t4,t",
            "0,10,10,1,a100|t4,t",
        ],
    );
    assert_metric(&site, "--cluster infer --columns gpu-type=wish", "makespan_s", 200.0);
}

#[test]
fn no_component_takes_the_only_place_of_another() {
    let plain = "a|32|gpu:a100:4\nb|16|gpu:a100:1\nt|32|gpu:t4:4";
    assert_makespan(
        &site(plain, &["0+0|cpu=8,gres/gpu:a100=4", "0+1|cpu=16,gres/gpu:a100=1", FOR_A100S[0]]),
        200.0,
    );
    let mixed = "n[1-2]|32|gpu:a100:2,gpu:t4:2";
    assert_makespan(
        &site(mixed, &["1+0|cpu=32", "1+1|cpu=32,gres/gpu:a100=2", "2|cpu=16,gres/gpu:t4=2"]),
        200.0,
    );
}

#[test]
fn a_node_with_many_slices_loses_no_gpu_and_no_core() {
    for slices in [21, 35] {
        let for_all_slices = format!("1|cpu=21,gres/gpu:1g.5gb={slices}");
        assert_makespan(
            &site(&format!("m|32|gpu:a100:1,gpu:1g.5gb:{slices}"), &[&for_all_slices, "2|cpu=32"]),
            200.0,
        );
    }
}

#[test]
fn a_job_for_two_types_at_once_gets_a_note() {
    let site = site(MIXED, &["1|cpu=4,gres/gpu:a100=1,gres/gpu:t4=1"]);
    assert!(said(&site, "").contains("1 jobs that ask for several GPU types at once"));
}
