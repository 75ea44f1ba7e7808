//! The input files of a study, and what a study says about energy and carbon.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;

use crate::site::Site;

/// Names files by a relative path, an absolute path, `~`, a folder and a policy.
const STUDY: &str = r#"
run: replay
options:
  trace: data/jobs
  catalogue: ./data/types.csv
  carbon: "HERE/data/carbon.csv:grams"
  speeds: [~/data/speeds.csv]
  usage: data/usage.csv
  autoscaler: per-task
vary: { policy: [best-fit, "kube:data/kube.yaml"] }
seeds: 1
"#;

/// Each file has one `7`, which a test can edit.
const FILES: [(&str, &str); 7] = [
    ("data/jobs/first.csv", "id,submit,duration,cpu,ram_gib,kind\na,0,700,3,1,x\n"),
    ("data/jobs/second.csv", "id,submit,duration,cpu,ram_gib,kind\nb,0,1700,4,1,x\n"),
    ("data/types.csv", "type,cpu,ram_gib,price,idle,peak\nsmall,4,8,7,100,300\n"),
    ("data/carbon.csv", "time,grams\n0,700\n86400,300\n"),
    ("data/speeds.csv", "kind,machine_type,speed\nx,small,0.7\n"),
    ("data/usage.csv", "id,time,cpu,ram_gib\na,0,0.7,1\nb,0,1,1\n"),
    (
        "data/kube.yaml",
        "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\npercentageOfNodesToScore: 70\n",
    ),
];

fn site() -> Site {
    let mut site = Site::new("");
    site.write("study.yaml", &STUDY.replace("HERE", site.folder.path().to_str().unwrap()));
    site.environment = vec![("HOME", site.path("")), ("FAUXMASTER_CACHE", site.path("cache"))];
    fs::create_dir_all(site.path("data/jobs")).unwrap();
    FILES.iter().for_each(|(name, text)| site.write(name, text));
    site
}

/// Moves the study's folder to a new site, and deletes the old site with all originals.
fn moved(site: Site) -> Site {
    let elsewhere = Site::new("");
    fs::rename(site.path("out"), elsewhere.path("artifact")).unwrap();
    elsewhere
}

#[test]
fn a_folder_with_its_inputs_verifies_without_the_originals() {
    let site = site();
    site.run("run study.yaml --out out");
    // This time the trace comes from the cache.
    let said = site.run("run study.yaml --out out --with-inputs");
    assert!(
        said.contains("The folder holds 7 input files.\n2 runs, 2 of them done before"),
        "{said}"
    );

    let elsewhere = moved(site);
    assert!(elsewhere.run("verify artifact").contains("all the same"));
    elsewhere.run("gather artifact");
    assert!(elsewhere.run("verify artifact").contains("all the same"));
}

#[test]
fn without_its_inputs_a_folder_names_the_changed_and_the_missing_files() {
    let site = site();
    let said = site.run("run study.yaml --out out");
    assert!(said.contains("only the checksum of 7 input files; add --with-inputs"), "{said}");
    assert!(!site.path("out/inputs").exists());

    site.write("data/carbon.csv", &site.read("data/carbon.csv").replace('7', "6"));
    assert!(site.ends(1, "verify out").1.contains("data/carbon.csv` has changed"));
    let (_, complaint) = moved(site).ends(2, "verify artifact");
    for (name, _) in FILES {
        assert!(complaint.contains(&format!("{name}` (SHA-256 ")), "{name}: {complaint}");
    }
}

#[test]
fn an_edit_of_any_input_repeats_the_runs_that_read_it_and_renews_its_copy() {
    let site = site();
    site.run("run study.yaml --out out --with-inputs");
    for (name, text) in FILES {
        site.write(name, &text.replace('7', "6"));
        let reused_count = usize::from(name == "data/kube.yaml");
        let said = site.run("run study.yaml --out out --with-inputs");
        assert!(said.contains(&format!("2 runs, {reused_count} of them")), "{name}: {said}");
    }
    assert_eq!(site.files("out/inputs/data/jobs").len(), 2);
    moved(site).run("verify artifact");
}

#[test]
fn copies_are_removed_with_the_option_unless_they_were_edited_or_are_now_the_originals() {
    let site = site();
    site.run("run study.yaml --out out --with-inputs");
    site.write("out/inputs/data/usage.csv", "edited");
    site.write(
        "study.yaml",
        &site.read("study.yaml").replace("./data/types", "out/inputs/data/types"),
    );
    site.run("run study.yaml --out out");
    assert_eq!(
        Vec::from_iter(site.files("out/inputs/data").into_keys()),
        ["types.csv", "usage.csv"]
    );
}

#[test]
fn energy_is_shown_by_default_with_a_warning_if_it_covers_different_times() {
    const CLUSTER: &str = "1:cpu=4,idle=100W,peak=300W";
    let site = Site::new(&format!(
        "run: replay\noptions: {{ trace: jobs.csv, cluster: '{CLUSTER}' }}\nvary: {{ queue: [fcfs, easy] }}\nseeds: 1"
    ));
    site.write(
        "jobs.csv",
        "submit,duration,requested,cpu\n0,3600,3600,2\n0,3600,3600,4\n0,3600,3600,2\n",
    );
    let warning = "the compared runs cover different times, such as 3.00 h and 2.00 h";

    let said = site.run("run study.yaml --out out");
    assert!(said.contains("Energy, kWh") && !said.contains("Carbon"), "{said}");
    assert!(said.contains(warning) && site.read("out/index.html").contains(warning), "{said}");
}

#[test]
fn a_stored_slurm_conf_finds_the_file_that_it_includes() {
    let site = Site::new(
        "run: replay\noptions: { trace: jobs.csv, slurm-conf: etc/slurm.conf }\nseeds: 1",
    );
    fs::create_dir(site.path("etc")).unwrap();
    site.write("etc/slurm.conf", "PriorityWeightAge=1\nInclude ../nodes.conf\n");
    site.write("nodes.conf", "NodeName=n1 CPUs=4\n");
    site.write("jobs.csv", "submit,duration,cpu\n0,60,2\n");
    assert!(site.run("run study.yaml --out out --with-inputs").contains("holds 3 input files"));
    moved(site).run("verify artifact");
}

#[test]
fn a_study_says_once_which_columns_of_each_table_it_leaves_unread() {
    let site = site();
    let tables = ["types", "carbon", "speeds", "usage"];
    for table in tables {
        let name = format!("data/{table}.csv");
        let text = site.read(&name);
        let (header, rows) = text.split_once('\n').unwrap();
        site.write(&name, &format!("{header},remark\n{}", rows.replace('\n', ",new\n")));
    }
    let (said, notes) = site.ends(0, "run study.yaml --out out");
    let notes = notes + &said;
    for table in tables {
        let note = format!("{table}.csv: unread columns: remark");
        assert_eq!(notes.matches(&note).count(), 1, "{table}: {notes}");
    }
    assert!(!notes.contains(": columns "), "{notes}");
}
