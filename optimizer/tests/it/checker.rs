//! Checks packings and plans from their CSV files, with no code of this workspace.
//!
//! A case writes itself as a cell file or as manifests. Machine `mN` is in the rack or zone N modulo [`DOMAINS`].

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

pub(crate) const DOMAINS: usize = 3;

/// Cores, GiB, and in a cluster also pods and three extended resources.
pub(crate) type Amounts = [u64; 6];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    None,
    MostOnMachine(usize),
    MostInRack(usize),
    /// The rest are for clusters. All such jobs want the same port.
    HostPort,
    /// Every fifth node has a taint.
    Tolerates,
    EvenOverZones,
    /// On a node without, or with, a pod of this job.
    Shuns(usize),
    Follows(usize),
}

#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub asks: Amounts,
    pub rule: Rule,
    /// The machine on which each task runs.
    pub tasks: Vec<Option<usize>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub is_cluster: bool,
    pub machine_count: usize,
    pub capacity: Amounts,
    pub jobs: Vec<Job>,
}

/// The machine of each task, by job and index.
pub(crate) type Places = BTreeMap<(usize, usize), usize>;

fn numbers(name: &str) -> Vec<usize> {
    name.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok()).collect()
}

/// Returns the numbers in some columns of each row.
fn columns<const N: usize>(csv: &str, names: [&str; N]) -> Vec<[Vec<usize>; N]> {
    let mut rows = csv.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let header = rows.next().unwrap();
    let wanted = names.map(|name| header.iter().position(|it| *it == name).unwrap());
    rows.map(|row| wanted.map(|at| numbers(row[at]))).collect()
}

impl Case {
    pub(crate) fn text(&self) -> String {
        if self.is_cluster { self.manifests() } else { self.cell_file() }.to_string()
    }

    fn cell_file(&self) -> Value {
        let [cpu, ram, ..] = self.capacity;
        let machine = |at| json!({"name": format!("m{at}"), "cpu": cpu, "ram": ram << 30, "rack": format!("r{}", at % DOMAINS)});
        let job = |(at, job): (usize, &Job)| {
            let mut spread = Vec::new();
            if let Rule::MostOnMachine(most) | Rule::MostInRack(most) = job.rule {
                let domain = if job.rule == Rule::MostInRack(most) { "rack" } else { "machine" };
                spread.push(json!({"domain": domain, "max_per_domain": most}));
            }
            let tasks = (0..).zip(&job.tasks).filter_map(|(index, on)| {
                Some(json!({"index": index, "machine": format!("m{}", (*on)?)}))
            });
            json!({"name": format!("j{at}"), "user": "u", "priority": 200, "count": job.tasks.len(), "spread": spread,
                "limit": {"cpu": job.asks[0], "ram": job.asks[1] << 30}, "tasks": Value::from_iter(tasks)})
        };
        let jobs = Value::from_iter(self.jobs.iter().enumerate().map(job));
        json!({"version": 1, "machines": Value::from_iter((0..self.machine_count).map(machine)), "jobs": jobs})
    }

    fn manifests(&self) -> Value {
        let host = "kubernetes.io/hostname";
        let amounts = |it: Amounts| json!({"cpu": it[0], "memory": it[1] << 30, "a.b/x": it[3], "a.b/y": it[4], "a.b/z": it[5]});
        let mut items = Vec::new();
        for at in 0..self.machine_count {
            let (name, mut has) = (format!("m{at}"), amounts(self.capacity));
            has["pods"] = json!(self.capacity[2]);
            let taints = Value::from_iter(
                (at % 5 == 4).then(|| json!({"key": "t", "effect": "NoSchedule"})),
            );
            items.push(json!({"apiVersion": "v1", "kind": "Node", "spec": {"taints": taints}, "status": {"allocatable": has},
                "metadata": {"name": name, "labels": {host: name, "zone": format!("z{}", at % DOMAINS)}}}));
        }
        let selector = |job: usize| json!({"matchLabels": {"app": format!("j{job}")}});
        let term = |job| json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": host, "labelSelector": selector(job)}]});
        for (at, job) in self.jobs.iter().enumerate() {
            let mut spec =
                json!({"containers": [{"name": "c", "resources": {"limits": amounts(job.asks)}}]});
            match job.rule {
                Rule::None | Rule::MostOnMachine(_) | Rule::MostInRack(_) => {}
                Rule::HostPort => {
                    spec["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": 80}])
                }
                Rule::Tolerates => {
                    spec["tolerations"] = json!([{"key": "t", "operator": "Exists"}])
                }
                Rule::Shuns(other) => spec["affinity"]["podAntiAffinity"] = term(other),
                Rule::Follows(other) => spec["affinity"]["podAffinity"] = term(other),
                Rule::EvenOverZones => {
                    spec["topologySpreadConstraints"] = json!([{"maxSkew": 1, "topologyKey": "zone",
                        "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector(at)}]);
                }
            }
            let app = format!("j{at}");
            for (index, on) in job.tasks.iter().enumerate() {
                spec["nodeName"] = json!(on.map(|it| format!("m{it}")));
                let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "uid": app, "controller": true});
                items.push(json!({"apiVersion": "v1", "kind": "Pod", "spec": spec,
                    "metadata": {"name": format!("{app}-{index}"), "labels": {"app": app}, "ownerReferences": [owner]}}));
            }
        }
        json!({"apiVersion": "v1", "kind": "List", "items": items})
    }

    fn name_column(&self) -> &'static str {
        if self.is_cluster { "pod" } else { "task" }
    }

    pub(crate) fn has_room(&self, places: &Places, machine: usize) -> bool {
        let used = |r: usize| {
            places
                .iter()
                .filter(|it| *it.1 == machine)
                .map(|it| self.jobs[it.0.0].asks[r])
                .sum::<u64>()
        };
        (0..if self.is_cluster { 6 } else { 2 }).all(|r| used(r) <= self.capacity[r])
    }

    /// Returns whether a job's task may be where it is.
    fn is_right(&self, places: &Places, job: usize, machine: usize) -> bool {
        let here = || places.iter().filter(|it| *it.1 == machine).map(|it| it.0.0);
        let of = |job: usize| here().filter(|&it| it == job).count();
        let in_domain = |on: usize| {
            places.iter().filter(|it| it.0.0 == job && it.1 % DOMAINS == on % DOMAINS).count()
        };
        let rule = self.jobs[job].rule;
        let keeps_rule = match rule {
            Rule::None | Rule::Tolerates => true,
            Rule::MostOnMachine(most) => of(job) <= most,
            Rule::MostInRack(most) => in_domain(machine) <= most,
            Rule::HostPort => here().filter(|&it| self.jobs[it].rule == rule).count() == 1,
            Rule::EvenOverZones => {
                places.values().all(|&other| in_domain(machine) <= in_domain(other) + 1)
            }
            Rule::Shuns(other) => of(other) == usize::from(other == job),
            Rule::Follows(other) => of(other) > 0,
        };
        keeps_rule
            && self.has_room(places, machine)
            && (!self.is_cluster || machine % 5 != 4 || rule == Rule::Tolerates)
    }

    /// Checks the file of `--placements`, and returns the places.
    pub(crate) fn check_packing(&self, csv: &str) -> Result<Places, String> {
        let rows = columns(csv, [self.name_column(), "machine"]);
        let mut listed: Vec<&[usize]> = rows.iter().map(|it| &it[0][..]).collect();
        listed.sort_unstable();
        let all = self
            .jobs
            .iter()
            .enumerate()
            .flat_map(|(at, job)| (0..job.tasks.len()).map(move |index| [at, index]));
        if !all.eq(listed) {
            return Err("the file does not have each task once".to_owned());
        }
        let places: Places =
            rows.iter().filter_map(|[task, on]| Some(((task[0], task[1]), *on.first()?))).collect();
        match places.iter().find(|it| !self.is_right(&places, it.0.0, *it.1)) {
            Some(wrong) => Err(format!("{wrong:?} is wrong: {:?}", self.jobs[wrong.0.0])),
            None => Ok(places),
        }
    }

    /// Carries out the file of `--moves`, and returns the places after it.
    pub(crate) fn check_moves(&self, csv: &str) -> Result<Places, String> {
        let (mut places, mut moved) = (Places::new(), BTreeSet::new());
        for (at, job) in self.jobs.iter().enumerate() {
            places.extend(
                job.tasks.iter().enumerate().filter_map(|(index, on)| Some(((at, index), (*on)?))),
            );
        }
        for [task, from, to] in columns(csv, [self.name_column(), "from", "to"]) {
            let task = (task[0], task[1]);
            if places.insert(task, to[0]) != Some(from[0])
                || from == to
                || !moved.insert(task)
                || !self.is_right(&places, task.0, to[0])
            {
                return Err(format!("the move of {task:?} to {to:?} is wrong"));
            }
        }
        Ok(places)
    }
}

#[test]
fn the_checker_finds_overload_broken_rules_and_missing_tasks() {
    let job = |cpu, rule| Job { asks: [cpu, 0, 0, 0, 0, 0], rule, tasks: vec![Some(0), Some(1)] };
    let jobs = vec![job(1, Rule::MostOnMachine(1)), job(3, Rule::None)];
    let case = Case { is_cluster: false, machine_count: 3, capacity: [5; 6], jobs };
    let packing = |[a, b, c, d]: [u8; 4]| {
        case.check_packing(&format!("task,machine\nj0/0,m{a}\nj0/1,m{b}\nj1/0,m{c}\nj1/1,m{d}"))
    };
    assert_eq!(
        [[0, 1, 0, 1], [0, 0, 1, 2], [0, 1, 2, 2]].map(|it| packing(it).is_ok()),
        [true, false, false]
    );
    assert!(case.check_packing("task,machine\nj0/0,m0").is_err());
    let plans = ["j1/0,m0,m2\nj1/1,m1,m0", "j1/1,m1,m0\nj1/0,m0,m2", "j0/0,m0,m2\nj0/0,m2,m0"];
    assert_eq!(
        plans.map(|it| case.check_moves(&format!("task,from,to\n{it}")).is_ok()),
        [true, false, false]
    );
}
