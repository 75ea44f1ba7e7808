//! Tables beside a trace, checked against each other. `traces/tests/it/tables.rs` has the forms in which they are written.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::tables::{Site, assert_near};

/// Returns standard error of a replay that succeeds.
#[track_caller]
pub(crate) fn said(site: &Site, options: &str) -> String {
    let output = site.run(&format!("replay {options} --trace"));
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{options}: {said}");
    said
}

#[track_caller]
pub(crate) fn assert_metric(site: &Site, options: &str, key: &str, expected: f64) {
    assert_near(&site.replay(options)["metrics"][key]["value"], expected, 1e-6);
}

fn site(jobs: &str) -> Site {
    let site = Site::new("jobs:@/jobs.csv");
    site.write("jobs.csv", jobs.split(' '));
    site
}

#[test]
fn the_tables_that_were_misread_pass_their_checks() {
    let Some(inputs) = test_support::shared("inputs") else { return };
    let programs = Path::new(env!("CARGO_BIN_EXE_fauxmaster")).parent().unwrap();
    for (group, numbers) in
        [("lab-3", "01 02 03 04 05 06 07 08 09 10 11 12 13 15"), ("contracts-3", "08 09 10 12")]
    {
        for number in numbers.split(' ') {
            let mut entries = fs::read_dir(inputs.join(group)).unwrap().map(Result::unwrap);
            let folder = entries
                .find(|entry| entry.file_name().to_string_lossy().starts_with(number))
                .unwrap()
                .path();
            let output =
                Command::new("python3").arg(folder.join("check")).arg(programs).output().unwrap();
            assert!(output.status.success(), "{group}/{number}: {output:?}");
        }
    }
}

#[test]
fn gpus_draw_power_except_under_the_linear_model() {
    let site = site("id,submit,duration,cpu,gpu,partition a,0,1h,8,6,g b,0,1h,4,0,c");
    let cluster = "--cluster 1:cpu=64,gpu=8,idle=1kW,peak=5kW,partition=g --cluster 1:cpu=8,idle=100,peak=300,partition=c";
    assert_metric(&site, cluster, "energy_kwh", 4.0 + 0.2);
    assert_metric(&site, &format!("{cluster} --power-model linear"), "energy_kwh", 1.5 + 0.2);
}

#[test]
fn a_series_that_misses_the_trace_comes_with_the_option_that_moves_it() {
    let site = site("id,submit,duration,cpu a,2025-03-04T00:00,2h,8");
    let options = "--cluster 1:cpu=8,idle=0,peak=1kW --carbon grid.csv";
    for (years, words) in [
        (&[2024][..], "ends before the trace"),
        (&[2026], "begins after the trace"),
        (&[2024, 2026], "in that gap"),
    ] {
        let rows = years.iter().map(|year| {
            format!("{year}-06-02T23:00,900\n{year}-06-03T00:00,100\n{year}-06-03T01:00,300")
        });
        site.write("grid.csv", ["time,intensity".to_owned()].into_iter().chain(rows));
        let message =
            String::from_utf8(site.run(&format!("replay {options} --trace")).stderr).unwrap();
        let advice = format!("--series-start {}-06-03", years[0]);
        assert!(
            [words, "the trace is from 2025-03-04", &advice]
                .iter()
                .all(|part| message.contains(part)),
            "{message}"
        );
        assert_metric(&site, &format!("{options} {advice}"), "carbon_kg", 0.4);
        assert!(!said(&site, &format!("{options} {advice}")).contains("--series-start"));
    }
}

#[test]
fn throughputs_are_refused_until_the_recording_type_is_named() {
    let site = site("id,submit,duration,gpu,kind a,0,1h,1,resnet");
    site.write(
        "rates.csv",
        ["kind,machine_type,speed", "resnet,v100,800", "resnet,t4,200", "ResNet50,t4,1"],
    );
    let options = "--cluster 1:cpu=8,gpu=1,type=t4 --speeds rates.csv";
    assert!(site.refusal(&format!("replay {options}")).contains("look like throughputs"));
    let doubts = said(&site, &format!("{options} --lenient"));
    assert!(
        doubts.contains("look like throughputs") && doubts.contains("kinds, such as \"ResNet50\""),
        "{doubts}"
    );
    let relative = format!("{options} --speeds-relative-to v100");
    assert_metric(&site, &relative, "makespan_s", 4.0 * 3600.0);
    assert!(!said(&site, &relative).contains("throughputs"));
    assert!(
        site.refusal(&format!("replay {options} --speeds-relative-to a100")).contains("no row")
    );
}

#[test]
fn a_job_that_misses_a_size_by_gb_against_gib_is_reported() {
    let site = site("id,submit,duration,cpu,mem a,0,1h,8,32Gi");
    site.write("types.csv", ["type,cpu,mem_gb,price", "small,8,32,1", "large,16,64,2"]);
    let options = "--autoscaler per-task --catalogue types.csv";
    assert!(said(&site, options).contains("misses machines of 32 GB"));
    let refusal = site.refusal("replay --cluster 2:cpu=8,ram=32G");
    assert!(
        refusal.contains("can never run") && refusal.contains("write Gi in --cluster"),
        "{refusal}"
    );
    let binary = format!("{options} --columns catalogue.ram=mem_gb:GiB");
    assert_metric(&site, &binary, "cost", 1.0);
    assert!(!said(&site, &binary).contains("misses"));
}

#[test]
fn columns_reach_the_tables_beside_a_trace_of_any_format() {
    let site = Site::openb(1, [(0, 3600, 0)]);
    site.write("types.csv", ["type,cpu,memory,gpu,fee", "one,8,64,2,3"]);
    let options = "--autoscaler per-task --catalogue types.csv --warm-up 0s --columns catalogue.ram=memory:GiB,catalogue.price=fee";
    let said = said(&site, &format!("{options},carbon.time=when --full"));
    assert!(
        said.contains("64 GiB of memory and 2 GPUs, for 3 per hour")
            && said.contains("no effect without --carbon"),
        "{said}"
    );
    assert!(
        site.refusal(&format!("replay {options},catalogue.cost=fee"))
            .contains("the fields are catalogue.name")
    );
}

#[test]
fn a_recorded_duration_on_two_nodes_includes_the_cost_of_spreading() {
    for nodes in ["", "2"] {
        let site = site(&format!("id,submit,duration,gpu,nodes,kind a,0,1000,16,{nodes},k"));
        site.write(
            "rates.csv",
            ["kind,machine_type,spread,speed,factor", "k,v,,800,", "k,,machines,,0.5"],
        );
        assert_metric(
            &site,
            "--cluster 2:cpu=8,gpu=8,type=v --speeds rates.csv --speeds-relative-to v",
            "makespan_s",
            1000.0,
        );
    }
}

#[test]
fn the_columns_of_a_spot_table_can_be_chosen_and_ignored() {
    let site = site("id,submit,duration a,0,100");
    site.write("spot.csv", ["time,Small,price", "0,0,0.3", "900,1,0.4"]);
    let options =
        "--cluster 0:cpu=8,type=small,spot=true,max=4 --autoscaler per-task --spot-series spot.csv";
    assert!(
        site.refusal(&format!("replay {options}"))
            .contains("\"price\" is of no spot type; to ignore it, add --columns spot.price=-")
    );
    for remedy in ["--lenient", "--columns spot.price=-"] {
        assert_metric(&site, &format!("{options} {remedy}"), "makespan_s", 1000.0);
    }

    site.write("spot.csv", ["time,m5.large,Free (zone b)", "0,1,0", "900,1,1"]);
    let options = options.replace("small", "m5.large");
    let chosen = format!("{options} --columns spot.m5.large=Free_zone_b");
    assert_metric(&site, &chosen, "makespan_s", 1000.0);
    assert!(
        said(&site, &format!("{chosen} --full"))
            .contains("spot.time=time,spot.m5.large=Free (zone b)")
    );
    let refusal = site.refusal(&format!("replay {options} --columns spot.m6=Free_zone_b"));
    assert!(refusal.contains(r#"the spot types "m5.large""#), "{refusal}");
}
