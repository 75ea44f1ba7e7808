//! Tiny random workloads, each with the files that options can name.

use rand::RngExt;

use super::{Random, pick};
use crate::tables::{Job, Site};

pub(super) struct Workload {
    pub site: Site,
    pub is_for_rent: bool,
    pub is_elastic: bool,
    /// Whether jobs get disruption budgets and limits per rack.
    pub has_job_rules: bool,
}

/// The features of a job table and its machines.
struct Features {
    rentals: bool,
    elastic_jobs: bool,
    gangs: bool,
    gpus: bool,
    partitions: bool,
    time_limits: bool,
}

struct MachineType {
    name: &'static str,
    cores: u32,
    gpus: u32,
    partition: &'static str,
}

impl Workload {
    pub(super) fn draw(random: &mut Random) -> Self {
        let has_job_rules = random.random_bool(0.3);
        let plain = |site| Self { site, is_for_rent: false, is_elastic: false, has_job_rules };
        let workload = match random.random_range(0..20) {
            0 => plain(swf_log(random)),
            1..4 => plain(google_trace(random)),
            _ => {
                let features = Features {
                    rentals: random.random_bool(0.55),
                    elastic_jobs: random.random_bool(0.15),
                    gangs: random.random_bool(0.45),
                    gpus: random.random_bool(0.3),
                    partitions: random.random_bool(0.25),
                    time_limits: random.random_bool(0.5),
                };
                let site = job_table(random, &features);
                Self {
                    is_for_rent: features.rentals,
                    is_elastic: features.elastic_jobs,
                    ..plain(site)
                }
            }
        };

        let site = &workload.site;
        site.write("carbon.csv", ["time,grams", "0,300", "2000,80", "9000000,1"]);
        site.write("catalogue.csv", ["type,cpu,ram,price,boot,max", "a,8,32Gi,1,60s,3"]);
        let supply =
            |hour: u32| format!("{},{}", hour * 3600 + 1500, [1, 3, 0, 4][hour as usize % 4]);
        site.write("spot.csv", ["time,a\n0,2".to_owned()].into_iter().chain((0..12).map(supply)));
        site.write("usage.csv", usage_rows(random));
        workload
    }
}

/// Gives most jobs usage, which changes at the boundaries of windows and between them.
fn usage_rows(random: &mut Random) -> Vec<String> {
    let mut rows = vec!["id,time,cpu,ram_gib".to_owned()];
    for id in 1..9 {
        let mut time_s = pick(random, &[0, 0, 1500]);
        for _ in 0..10 {
            rows.push(format!(
                "{id},{time_s},{},{}",
                random.random_range(0..9),
                random.random_range(0..20)
            ));
            time_s += pick(random, &[50, 250, 300, 1800]);
        }
    }
    rows
}

fn swf_log(random: &mut Random) -> Site {
    let job =
        |index: u64| (700 + index * 150, random.random_range(50..900), random.random_range(1..9));
    Site::swf(8, (0..12).map(job))
}

/// Writes Google's tables, with initial and endless tasks, and a machine that fails.
fn google_trace(random: &mut Random) -> Site {
    let job = |index: u64| Job {
        at_s: if index == 0 { 0 } else { random.random_range(700..5000) },
        waits_s: 0,
        runs_s: (index == 1 || random.random_bool(0.9)).then(|| random.random_range(400..4000)),
        user: pick(random, &["ann", "bob"]),
        priority: pick(random, &[0, 2, 9]),
        count: random.random_range(1..4),
        cores: random.random_range(1..7).into(),
        gib: random.random_range(1..12).into(),
    };
    let jobs: Vec<Job> = (0..10).map(job).collect();
    let site = Site::google(&[(16.0, 64.0), (8.0, 32.0), (8.0, 16.0)], &jobs);

    let fails_s = random.random_range(800..4000);
    let outage =
        [format!("{fails_s}000000,1,1,,,"), format!("{}000000,1,0,,0.25,0.25", fails_s + 300)];
    site.write("machine_events/part-1.csv", outage);
    site.write("speeds.csv", ["kind,machine_type,speed", "*,*,1.5"]);
    site
}

fn job_table(random: &mut Random, features: &Features) -> Site {
    let elastic_columns = " --columns min-tasks=fewest,max-tasks=most";
    let site = Site::new(&format!(
        "jobs:@/machines.csv,@/jobs.csv{}",
        if features.elastic_jobs { elastic_columns } else { "" }
    ));
    let names = &["a", "b", "c"][..random.random_range(1..4)];
    let machine_type = |&name| MachineType {
        name,
        cores: pick(random, &[4, 8, 16]),
        gpus: if features.gpus { pick(random, &[0, 2, 4]) } else { 0 },
        partition: if features.partitions { pick(random, &["short", "long"]) } else { "" },
    };
    let types: Vec<MachineType> = names.iter().map(machine_type).collect();

    site.write("machines.csv", machine_rows(random, features, &types));
    site.write("jobs.csv", job_rows(random, features, &types));
    site.write("speeds.csv", speed_rows(random, &types));
    site
}

fn machine_rows(random: &mut Random, features: &Features, types: &[MachineType]) -> Vec<String> {
    let header = "name,type,rack,partition,cpu,ram,gpu,price,idle,peak,count,max,boot,spot";
    let mut rows = vec![header.to_owned()];
    for MachineType { name, cores, gpus, partition } in types {
        let is_for_rent = features.rentals && (*name == "a" || random.random_bool(0.5));
        let is_spot = *name == "a" && random.random_bool(0.4);
        let price = f64::from(cores * random.random_range(2..9)) / 8.0;
        let boot_s = pick(random, &[0, 45, 120]);
        for rack in 0..random.random_range(1..3) {
            let supply = if is_for_rent {
                let count = pick(random, &[0, 0, 1]);
                format!("{count},{},{boot_s}s,{is_spot}", pick(random, &[1, 2, 4]))
            } else {
                format!("{},,,", random.random_range(1..3))
            };
            let size = format!("{cores},{}Gi,{gpus}", cores * 4);
            rows.push(format!(
                "{name}{rack},{name},r{rack},{partition},{size},{price},50,200,{supply}"
            ));
        }
    }
    rows
}

/// What a job asks for.
struct Shape {
    cores: f64,
    mebibytes: u32,
    gpus: f64,
    tasks: u32,
    is_gang: bool,
}

impl Shape {
    fn draw(random: &mut Random, features: &Features, host: &MachineType) -> Self {
        let plain = Self { cores: 1.0, mebibytes: 64, gpus: 0.0, tasks: 1, is_gang: false };
        match random.random_range(0..60) {
            // More pods than a node takes.
            0 => Self { cores: 0.01, tasks: 130, ..plain },
            // A gang that the cell does not hold.
            1..4 if features.gangs => Self { mebibytes: 900_000, is_gang: true, ..plain },
            4..20 => Self { tasks: 3, ..plain },
            _ => Self {
                cores: random.random_range(1..=host.cores).into(),
                mebibytes: random.random_range(1..=host.cores * 3) * 1024,
                gpus: pick(random, &[0.0, 0.5, 1.0, 2.0_f64]).min(host.gpus.into()),
                tasks: pick(random, &[1, 1, 2, 3]),
                is_gang: features.gangs && random.random_bool(0.7),
            },
        }
    }
}

fn job_rows(random: &mut Random, features: &Features, types: &[MachineType]) -> Vec<String> {
    let header = "id,user,kind,priority,partition,submit,duration,requested,after,state,\
        cpu,ram,gpu,tasks,nodes,gang,fewest,most";
    let mut rows = vec![header.to_owned()];
    let longest_gap_s = pick(random, &[60, 400, 1200]);
    let mut submit_s = 700;
    for id in 1..random.random_range(4..14) {
        let host = &types[random.random_range(0..types.len())];
        let owner = format!("{},{}", pick(random, &["ann", "bob"]), pick(random, &["x", "y"]));
        let priority = pick(random, &[25, 100, 100, 200]);

        submit_s += random.random_range(0..longest_gap_s) / 20 * 20;
        let duration_s = random.random_range(5..300) * 10;
        let requested =
            optional(features.time_limits, duration_s * pick(random, &[7, 10, 30]) / 10);
        let after = optional(id > 1 && random.random_bool(0.1), id - 1);
        let state = if random.random_bool(0.1) { "failed" } else { "finished" };
        let life = format!("{submit_s},{duration_s},{requested},{after},{state}");

        let Shape { cores, mebibytes, gpus, tasks, is_gang } = Shape::draw(random, features, host);
        let is_elastic = features.elastic_jobs && tasks < 4 && cores < 4.0 && mebibytes < 20_000;
        let size = if is_elastic {
            format!("{cores},{mebibytes}Mi,{gpus},{tasks},,true,1,5")
        } else if is_gang && tasks > 1 && random.random_bool(0.3) {
            format!("{},{mebibytes}Mi,0,,{tasks},true,,", cores * f64::from(tasks))
        } else {
            format!("{cores},{mebibytes}Mi,{gpus},{tasks},,{is_gang},,")
        };
        rows.push(format!("{id},{owner},{priority},{},{life},{size}", host.partition));
    }
    rows
}

fn optional(is_there: bool, value: u32) -> String {
    if is_there { value.to_string() } else { String::new() }
}

fn speed_rows(random: &mut Random, types: &[MachineType]) -> Vec<String> {
    let mut rows = vec!["kind,machine_type,speed,factor,spread,beside".to_owned()];
    for kind in ["x", "y"] {
        for MachineType { name, .. } in types {
            let is_forbidden = *name != "a" && random.random_bool(0.15);
            let speed = if is_forbidden { 0.0 } else { pick(random, &[0.5, 1.0, 1.25, 3.0]) };
            rows.push(format!("{kind},{name},{speed},,,"));
        }
    }
    let factors = ["x,*,,0.5,machines,", "y,*,,0,racks,", "x,*,,0.8,,y"];
    rows.extend(factors.into_iter().filter(|_| random.random_bool(0.3)).map(str::to_owned));
    rows
}
