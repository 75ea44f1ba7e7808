//! The FGD paper, and the inflations that it consists of.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::site::Site;

const STUDY: &str = "run: inflate
options: { trace: 'openb:nodes.csv,pods.csv' }
vary: { policy: [fgd, kube-1.36] }
seeds: 2
figures: [{ name: curve, metric: gpu_allocation_over_demand }]
";

/// Returns a folder with four GPUs, and pods that ask for these thousandths of one GPU.
fn site(gpu_milli: u32) -> Site {
    let site = Site::new(STUDY);
    site.write(
        "nodes.csv",
        "sn,cpu_milli,memory_mib,gpu,model\nm,8000,8192,2,T4\nn,8000,8192,2,T4\n",
    );
    let gpu_count = gpu_milli.min(1);
    site.write(
        "pods.csv",
        &format!(
            "name,cpu_milli,memory_mib,num_gpu,gpu_milli\np,1000,1024,{gpu_count},{gpu_milli}\n"
        ),
    );
    site
}

/// Returns the mean allocation of a policy when tasks have asked for all GPUs.
fn allocation(site: &Site, results: &str, policy: &str) -> f64 {
    let rows = site.rows(results).into_iter();
    let rows = rows.filter(|row| row["policy"] == policy && row["metric"] == "gpu_allocation");
    let values: Vec<f64> = rows.map(|row| row["value"].parse().unwrap()).collect();
    values.iter().sum::<f64>() / values.len() as f64
}

#[test]
fn halves_fill_all_gpus_unless_the_policy_cannot_share_one() {
    let site = site(500);
    site.run("run study.yaml --out out");
    assert_eq!(
        ["fgd", "kube-1.36"].map(|policy| allocation(&site, "out/results.csv", policy)),
        [1.0, 0.5]
    );
    assert!(site.read("out/curve.svg").contains("GPUs requested"));
    assert!(site.read("out/summary.csv").contains("independent replications"));
    site.run("verify out");
}

#[test]
fn an_inflation_without_demand_for_gpus_is_refused_before_any_run() {
    let site = site(0);
    let said = site.ends(2, "run study.yaml --out out").1;
    assert!(said.contains("no task of the workload asks for a GPU"), "{said}");
    assert!(!site.path("out").exists());
}

#[test]
fn the_paper_says_how_to_get_its_trace() {
    let said = Site::new("").ends(2, "paper fgd --data none --out out").1;
    assert!(said.contains("experiments traces --download alibaba-openb-2023"), "{said}");
}

#[test]
fn fgd_allocates_the_published_share() {
    let Some(trace) = test_support::outside_trace("alibaba-openb-2023") else { return };
    let mut site = Site::new("");
    site.environment.push(("CELL_TRACES_DIR", trace.parent().unwrap().to_owned()));
    site.run("paper fgd --quick --out out");
    let [fgd, random] = ["fgd", "random-fit"]
        .map(|policy| allocation(&site, "out/figures-7-9/results.csv", policy));
    // The authors' simulator gives 95.2 % and 86.3 %.
    assert!((fgd - 0.952).abs() < 0.005 && (random - 0.863).abs() < 0.03, "{fgd} {random}");
}
