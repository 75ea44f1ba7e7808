//! The lines `NodeName`, `NodeSet` and `PartitionName`.

use std::collections::{BTreeMap, BTreeSet};

use cell::host_list::expand_host_list;
use cell::{Bytes, Capacity, Machine, MilliCpu};
use traces_model::error::TraceError;
use traces_model::place::Place;

use super::Pairs;
use crate::machines::{COUNT_MAX, features, gpu_types, gpus_of_a_node, join_partition};

const READ_OF_A_NODE: &str = "cpus procs boards sockets socketsperboard corespersocket threadspercore realmemory gres feature features";

/// Keys that do not bear on scheduling.
const IDLE: &str = "nodeaddr nodehostname bcastaddr port comment reason hidden default";

const ABSENT: [&str; 5] = ["future", "down", "drain", "fail", "failing"];

/// The values of a line by their keys in lower case.
type Values = BTreeMap<String, String>;

#[derive(Default)]
pub(super) struct Nodes {
    /// Each with its features.
    all: Vec<(Machine, Vec<String>)>,
    position_of: BTreeMap<String, usize>,
    /// Positions of those whose state lets no job start.
    absent: Vec<usize>,
    /// Those of nodes, and of partitions.
    defaults: [Values; 2],
    sets: BTreeMap<String, Values>,
    partitions: Vec<(String, String, Place)>,
    /// The keys of `NodeName` lines that bear on scheduling and are not read.
    pub(super) ignored_keys: BTreeSet<String>,
}

impl Nodes {
    /// Whether a line that begins with this key is about nodes.
    pub(super) fn has_line(key: &str) -> bool {
        ["nodename", "partitionname", "nodeset"].iter().any(|it| key.eq_ignore_ascii_case(it))
    }

    pub(super) fn add(
        &mut self,
        pairs: Pairs,
        place: &Place,
        ignored: &mut BTreeSet<String>,
    ) -> Result<(), TraceError> {
        let (kind, name) = (pairs[0].0.to_ascii_lowercase(), &pairs[0].1);
        let (at, what, read) = match &*kind {
            "nodename" => (0, "nodes", READ_OF_A_NODE),
            "partitionname" => (1, "partitions", "nodes"),
            _ => (2, "sets of nodes", "nodes feature"),
        };
        let mut values = self.defaults.get(at).cloned().unwrap_or_default();
        for (key, value) in &pairs[1..] {
            let lower = key.to_ascii_lowercase();
            let is_usual = lower == "state"
                && ["up", "unknown", "idle"].iter().any(|it| value.eq_ignore_ascii_case(it));
            let is_usual = is_usual || lower == "state" && at == 0;
            if !is_usual && !read.split(' ').chain(IDLE.split(' ')).any(|it| it == lower) {
                ignored.insert(format!("{key} of {what}"));
                self.ignored_keys.extend((at == 0).then(|| key.clone()));
            }
            values.insert(lower, value.clone());
        }
        match at {
            0 | 1 if name.eq_ignore_ascii_case("default") => self.defaults[at] = values,
            0 => self.add_nodes(name, &values, place)?,
            1 => self.partitions.push((
                name.clone(),
                values.remove("nodes").unwrap_or_default(),
                place.clone(),
            )),
            _ => _ = self.sets.insert(name.clone(), values),
        }
        Ok(())
    }

    fn add_nodes(&mut self, list: &str, values: &Values, place: &Place) -> Result<(), TraceError> {
        let number = |key: &str| {
            let parsed = values.get(key).map(|it| {
                it.parse::<u32>()
                    .map_err(|_| place.field(key, format!("{it:?} is no whole number")))
            });
            parsed.transpose().map(|it| it.map(u64::from))
        };
        let mut threads = number("sockets")?
            .unwrap_or(number("boards")?.unwrap_or(1) * number("socketsperboard")?.unwrap_or(1));
        for key in ["corespersocket", "threadspercore"] {
            threads = threads.saturating_mul(number(key)?.unwrap_or(1));
        }
        let cpus = number("cpus")?.or(number("procs")?).unwrap_or(threads);
        if cpus > u32::MAX.into() {
            return Err(place.field("CPUs", "is too large"));
        }
        let mut model = Machine::default();
        let gpus = gpus_of_a_node(
            values.get("gres").map_or(0, |gres| gpu_types::add_gres(&mut model, gres)),
        );
        let capacity = Capacity {
            cpu: MilliCpu(cpus * 1000),
            ram: Bytes(number("realmemory")?.unwrap_or(0) << 20),
            disk: None,
            gpu_count: gpus.map_err(|it| place.field("Gres", it))?,
        };
        let listed = ["feature", "features"].into_iter().filter_map(|it| values.get(it));
        let listed: Vec<String> = listed.flat_map(|it| it.split(',')).map(str::to_owned).collect();
        let wrong = |problem: &str| place.field("NodeName", format!("{list:?} {problem}"));
        let names = expand_host_list(list).map_err(|error| wrong(&error.to_string()))?;
        if (self.all.len() + names.len()) as u64 > COUNT_MAX {
            return Err(wrong(&format!("makes more than {COUNT_MAX} nodes")));
        }
        let is_absent = values
            .get("state")
            .is_some_and(|it| ABSENT.iter().any(|state| it.eq_ignore_ascii_case(state)));
        for name in names {
            self.absent.extend(is_absent.then_some(self.all.len()));
            if self.position_of.insert(name.clone(), self.all.len()).is_some() {
                return Err(wrong(&format!("names {name} a second time")));
            }
            let mut node = Machine { name, capacity: capacity.clone(), ..model.clone() };
            listed.iter().for_each(|it| features::add(&mut node, it));
            self.all.push((node, listed.clone()));
        }
        Ok(())
    }

    /// Returns the positions of the nodes in a list, which may name sets; or else what is unknown in it.
    fn members(&self, list: &str, has_sets: bool) -> Result<Vec<usize>, String> {
        if list.eq_ignore_ascii_case("all") {
            return Ok((0..self.all.len()).collect());
        }
        let names = if list.trim().is_empty() {
            Vec::new()
        } else {
            expand_host_list(list).map_err(|_| list)?
        };
        let mut members = Vec::new();
        for name in names {
            let Some(set) = self.sets.get(&name).filter(|_| has_sets) else {
                members.push(*self.position_of.get(&name).ok_or(name)?);
                continue;
            };
            members.extend(self.members(set.get("nodes").map_or("", |it| it), false)?);
            let has_feature =
                |&at: &usize| set.get("feature").is_some_and(|it| self.all[at].1.contains(it));
            members.extend((0..self.all.len()).filter(has_feature));
        }
        Ok(members)
    }

    /// Returns the nodes that take jobs, each in its partitions, and the number of the others.
    pub(super) fn finish(mut self) -> Result<(Vec<Machine>, usize), TraceError> {
        let mut is_used = vec![self.partitions.is_empty(); self.all.len()];
        for (name, list, place) in std::mem::take(&mut self.partitions) {
            // A file with the settings alone may keep its partitions.
            let members =
                if self.all.is_empty() { Ok(Vec::new()) } else { self.members(&list, true) };
            let members =
                members.map_err(|it| place.field("Nodes", format!("no NodeName has {it:?}")))?;
            for at in members {
                join_partition(&mut self.all[at].0, &name);
                is_used[at] = true;
            }
        }
        self.absent.iter().for_each(|&at| is_used[at] = false);
        let unused_count = is_used.iter().filter(|&&it| !it).count();
        let used = self.all.into_iter().zip(is_used).filter(|it| it.1);
        Ok((used.map(|it| it.0.0).collect(), unused_count))
    }
}
