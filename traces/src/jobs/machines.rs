//! The machines for a table of jobs: from `--cluster`, or from a table of their own.

use std::collections::BTreeMap;
use std::ops::Range;

use cell::GPU_DEVICE_COUNT_MAX;
use cell::queue::PARTITION_PREFIX;
use cell::{Bytes, Capacity, Constraint, Machine, MilliCpu, Predicate, Strength};

use super::features;
use super::mapping::{Field, Mapping, is_known};
use super::offer::{self, Offer, add_spare};
use super::preset::Preset;
use super::read::choices;
use super::units::Kind;
use crate::catalogue::Catalogue;
use crate::doctor::FindingKind;
use crate::error::TraceError;
use crate::format::Reader;
use crate::input::InputFile;
use crate::reading::MachineForm;
use crate::records::{Layout, Records, items};
use crate::source::Source;

/// Most machines. Our own limit, so that a slip of the pen does not fill the memory.
pub(crate) const COUNT_MAX: u64 = 1_000_000;

/// The value of `--cluster` that takes the machines from the jobs, and the words of an error that proposes it.
pub(crate) const INFER: &str = "infer";
pub(crate) const PROPOSAL: &str = "take these with --cluster infer";

const fn field(name: &'static str, kind: Kind, usual: &'static str) -> Field {
    Field { name, kind, usual }
}

pub(crate) const FIELDS: &[Field] = &[
    field(
        "machine.name",
        Kind::Text,
        "name machine machineid node nodename nodelist hostname host sn id",
    ),
    field("machine.cpu", Kind::Devices, "cpu cpus cores ncpus numcpus cpunum cpucount vcpus"),
    field("machine.ram", Kind::Bytes, "ram memory mem"),
    field(
        "machine.gpu",
        Kind::Devices,
        "gpu gpus numgpus gpunum gpucount numberofgpus gpucapacitynum",
    ),
    field("machine.disk", Kind::Bytes, "disk"),
    field("machine.count", Kind::Count, "count num nodes nodenum machines"),
    field("machine.partition", Kind::Text, "partition partitions vc virtualcluster"),
    field("machine.rack", Kind::Text, "rack"),
    field("machine.gres", Kind::Text, "gres"),
    field("machine.features", Kind::Text, "features feature availfeatures availablefeatures"),
    field("machine.type", Kind::Text, "machinetype type instancetype gputype"),
    field("machine.price", Kind::Text, "price priceperhour hourlyprice"),
    field("machine.boot", Kind::Text, "boot boots bootdelay"),
    field("machine.idle", Kind::Text, "idlepower idlew idlewatts idle"),
    field("machine.peak", Kind::Text, "peakpower peakw peakwatts peak"),
    field("machine.spot", Kind::Text, "spot"),
    field("machine.max", Kind::Text, "max maxcount"),
];
const NAME: usize = 0;
const CPU: usize = 1;
const RAM: usize = 2;
const GPU: usize = 3;
const DISK: usize = 4;
const COUNT: usize = 5;
const PARTITION: usize = 6;
const RACK: usize = 7;
const GRES: usize = 8;
const FEATURES: usize = 9;
const TYPE: usize = 10;
/// The first of [`offer::KEYS`].
const TERMS: usize = 11;

pub(crate) fn set_type(machine: &mut Machine, name: &str) {
    machine.attributes.insert(Machine::TYPE_ATTRIBUTES[0].to_owned(), name.to_owned());
}

pub(crate) fn join_partition(machine: &mut Machine, partition: &str) {
    machine.attributes.insert(format!("{PARTITION_PREFIX}{partition}"), "true".to_owned());
}

fn has_partition_or_feature(machine: &Machine) -> bool {
    features::has_any(machine)
        || machine.attributes.keys().any(|key| key.starts_with(PARTITION_PREFIX))
}

/// The partitions of a cell's machines.
pub(crate) struct Partitions<'a> {
    /// Machines by their partitions; those without any are under the empty name.
    members: BTreeMap<&'a str, Vec<&'a Machine>>,
}

/// Where the jobs of a partition may run.
#[derive(Clone, Debug)]
pub(crate) struct Room {
    pub(crate) constraints: Vec<Constraint>,
    /// Each size of machine, with the number of them.
    pub(crate) sizes: Vec<(Capacity, u64)>,
}

impl<'a> Partitions<'a> {
    pub(crate) fn of(machines: &'a [Machine]) -> Self {
        let mut members: BTreeMap<&str, Vec<&Machine>> = BTreeMap::new();
        for machine in machines {
            if machine.attributes.is_empty() {
                members.entry("").or_default().push(machine);
                continue;
            }
            let names =
                machine.attributes.keys().filter_map(|it| it.strip_prefix(PARTITION_PREFIX));
            let names: Vec<&str> = names.collect();
            for name in if names.is_empty() { vec![""] } else { names } {
                members.entry(name).or_default().push(machine);
            }
        }
        Self { members }
    }

    pub(crate) fn is_one_pool(&self) -> bool {
        self.members.keys().all(|name| name.is_empty())
    }

    /// Returns two of these partitions that have a machine in common.
    pub(super) fn sharing(&self, names: &[String]) -> Option<[&'a str; 2]> {
        let used = self.members.iter().filter(|it| names.iter().any(|name| name == it.0));
        if used.clone().count() < 2 {
            return None;
        }
        let mut first_of = BTreeMap::new();
        let mut members = used.flat_map(|(&name, all)| all.iter().map(move |it| (name, &it.name)));
        members.find_map(|(name, machine)| {
            Some([*first_of.entry(machine).or_insert(name), name]).filter(|it| it[0] != name)
        })
    }

    /// Returns the room of a partition; `None` if it has no machines. One that no machine names has the machines
    /// without a partition, and a job without one has all.
    pub(crate) fn room(&self, partition: &str) -> Option<Room> {
        self.room_with(partition, None)
    }

    /// Does the same for those of its machines that meet a constraint.
    pub(super) fn room_with(&self, partition: &str, more: Option<Constraint>) -> Option<Room> {
        let rule = |name: &str, predicate| Constraint {
            attribute: format!("{PARTITION_PREFIX}{name}"),
            predicate,
            strength: Strength::Hard,
        };
        let (mut constraints, mut machines): (_, Vec<&Machine>) = match self.members.get(partition)
        {
            Some(all) if self.is_one_pool() => (Vec::new(), all.clone()),
            _ if partition.is_empty() => {
                let all = self.members.values().flatten().map(|it| (&it.name, *it));
                (Vec::new(), all.collect::<BTreeMap<_, _>>().into_values().collect())
            }
            Some(own) => (vec![rule(partition, Predicate::Exists)], own.clone()),
            None => {
                let others = self.members.keys().filter(|name| !name.is_empty());
                let rules = others.map(|name| rule(name, Predicate::NotEqual("true".to_owned())));
                (rules.collect(), self.members.get("")?.clone())
            }
        };
        if let Some(more) = more {
            machines.retain(|it| more.holds(&it.attributes));
            machines.first()?;
            constraints.push(more);
        }
        let mut sizes: BTreeMap<&Capacity, u64> = BTreeMap::new();
        for run in machines.chunk_by(|a, b| a.capacity == b.capacity) {
            *sizes.entry(&run[0].capacity).or_default() += run.len() as u64;
        }
        let sizes = sizes.into_iter().map(|(size, count)| (size.clone(), count)).collect();
        Some(Room { constraints, sizes })
    }
}

pub(crate) fn missing(source: &Source<'_>) -> TraceError {
    source.error("it has no machines: state them, as in --cluster 16:cpu=48,ram=376Gi,gpu=8")
}

pub(crate) fn gpu_count(count: u64) -> Result<u32, String> {
    let count = u32::try_from(count).ok().filter(|&it| it as usize <= GPU_DEVICE_COUNT_MAX);
    count.ok_or_else(|| format!("is more than {GPU_DEVICE_COUNT_MAX} GPUs in one machine"))
}

/// Divides a node that has more GPUs than a machine may, as one with MIG instances does, into the fewest equal machines.
/// Returns their number and their size. If the GPUs do not divide, the rest is lost.
pub(super) fn divided(node: Capacity) -> (u64, Capacity) {
    let count = node.gpu_count.div_ceil(u32::try_from(GPU_DEVICE_COUNT_MAX).unwrap_or(1)).max(1);
    let (gpu_count, count) = (node.gpu_count / count, u64::from(count));
    let (cpu, ram) = (MilliCpu(node.cpu.0 / count), Bytes(node.ram.0 / count));
    (count, Capacity { cpu, ram, disk: node.disk.map(|it| Bytes(it.0 / count)), gpu_count })
}

/// Adds machines that are alike, and names them by their numbers.
pub(crate) fn add_alike(
    machines: &mut Vec<Machine>,
    count: u64,
    model: &Machine,
) -> Result<(), String> {
    if count.saturating_add(machines.len() as u64) > COUNT_MAX {
        return Err(format!("makes more than {COUNT_MAX} machines"));
    }
    let stem = if model.name.is_empty() { "node" } else { &model.name };
    for _ in 0..count {
        machines.push(Machine { name: format!("{stem}-{}", machines.len()), ..model.clone() });
    }
    Ok(())
}

/// Adds a node under its name, or the machines that it is [`divided`] into.
pub(super) fn add_node(machines: &mut Vec<Machine>, mut node: Machine) -> Result<(), String> {
    let parts;
    (parts, node.capacity) = divided(node.capacity);
    if parts > 1 {
        return add_alike(machines, parts, &node);
    }
    machines.push(node);
    Ok(())
}

const CLUSTER_FORM: &str = "write COUNT:cpu=C,ram=R,gpu=G, optionally with disk=, type=, partition=, feature=, price=, \
    idle=, peak=, max=, boot= and spot=";

/// Returns the machines of `--cluster` and `--catalogue`; `None` if neither is given. Notes the rows that it leaves bare.
pub(crate) fn of_cluster(
    source: &Source<'_>,
    bare_rows: &mut Vec<Range<usize>>,
) -> Result<Option<Vec<Machine>>, TraceError> {
    let mut groups: Vec<(u64, Machine, Offer)> = Vec::new();
    for option in &source.reading.cluster {
        let wrong = |problem: &str| source.error(format!("--cluster {option}: {problem}"));
        if option == INFER {
            return Err(wrong("that is for a table of jobs, and goes with no other machines"));
        }
        let form = || wrong(CLUSTER_FORM);
        for (at, mut part) in option.split(',').enumerate() {
            if let Some((count, rest)) = part.split_once(':') {
                let count = count
                    .trim()
                    .parse()
                    .ok()
                    .filter(|&count| count > 0 || option.contains("max"))
                    .ok_or_else(form)?;
                groups.push((count, Machine::default(), Offer::default()));
                part = rest;
            } else if at == 0 {
                return Err(form());
            }
            let ((_, machine, offer), (name, value)) =
                groups.last_mut().zip(part.split_once('=')).ok_or_else(form)?;
            let bytes = || match value.trim().ends_with(|c: char| c.is_ascii_digit()) {
                true => Err(wrong(&format!("{value} needs a unit, such as Gi"))),
                false => Bytes::parse(value).map_err(|it| wrong(&it.to_string())),
            };
            let size = &mut machine.capacity;
            match name.trim() {
                "cpu" => size.cpu = MilliCpu::parse(value).map_err(|it| wrong(&it.to_string()))?,
                "ram" | "memory" => size.ram = bytes()?,
                "disk" => size.disk = Some(bytes()?),
                "gpu" => {
                    let count = gpu_count(value.trim().parse().map_err(|_| form())?);
                    size.gpu_count = count.map_err(|it| wrong(&format!("{value} {it}")))?;
                }
                "partition" => join_partition(machine, value.trim()),
                "type" => set_type(machine, value.trim()),
                "feature" => features::add(machine, value.trim()),
                key if offer::KEYS.contains(&key) => {
                    offer.set(key, value).map_err(|it| wrong(&format!("{part} {it}")))?
                }
                key => return Err(wrong(&format!("unknown key `{key}`; {CLUSTER_FORM}"))),
            }
        }
    }
    let mut machines = Vec::new();
    for (count, mut model, offer) in groups {
        offer
            .apply(&mut model, count, false)
            .map_err(|(key, problem)| source.error(format!("--cluster: `{key}` {problem}")))?;
        let spare_count = offer.most.map_or(0, |it| it - count);
        let added = add_alike(&mut machines, count, &model)
            .and_then(|()| add_spare(&mut machines, spare_count, &model));
        added.map_err(|problem| source.error(format!("--cluster {problem}")))?;
    }
    if let Some(path) = &source.reading.catalogue {
        let catalogue = Catalogue::read(path)?;
        // Readers look for partitions and features on every machine, and `--slurm-conf` can add features.
        let listed = catalogue.types.iter().map(|listed| &listed.machine);
        let needs_attributes = source.reading.slurm_conf.is_some()
            || machines.iter().chain(listed).any(has_partition_or_feature);
        let form =
            if needs_attributes { MachineForm::Complete } else { source.reading.machine_form };
        *bare_rows =
            catalogue.add_to(&mut machines, form).map_err(|problem| source.error(problem))?;
    }
    Ok(source.reading.states_machines().then_some(machines))
}

/// Reads a table with a row for each machine, or for each kind with its number.
pub(crate) fn read(
    reader: &mut Reader<'_>,
    file: &InputFile,
    preset: &Preset,
) -> Result<Vec<Machine>, TraceError> {
    let (user, own) = (choices(reader)?, preset.choices());
    let is_known = |name: &str| is_known(FIELDS, &user, name);
    let mut records = Records::open(file, &Layout { is_known: &is_known, without_header: &[] })?;
    let mapping = Mapping::find(FIELDS, &mut records, (&user, &own), None)?;
    let has_size = [CPU, GPU, GRES].into_iter().any(|field| mapping.has(field));
    if !has_size && (preset.gpus_of_a_node == 0 || !mapping.has(COUNT)) {
        return Err(records.lacks("cpu", "; name it with --columns machine.cpu=COLUMN"));
    }
    reader.examiner.tell(&file.label, format!("columns {}", mapping.written(&records)));
    records.report_unread(&mut reader.examiner);
    let mut machines: Vec<Machine> = Vec::new();
    let mut position_of: BTreeMap<String, std::ops::Range<usize>> = BTreeMap::new();
    records.for_each(&mut reader.examiner, |records, examiner| {
        let wrong = |field, problem: String| mapping.error(records, field, &problem);
        let gpus = if has_size { 0 } else { preset.gpus_of_a_node };
        let (mut machine, count) = row(records, &mapping, gpus)?;
        let count = count.unwrap_or(1);
        // Tables that are older than these fields may mean something else by their columns.
        let most = terms(records, &mapping, &mut machine, count, false).unwrap_or_else(|error| {
            let rows = "machines with a wrong term, read without any price, power or `max`";
            examiner
                .remark(FindingKind::MissingValue, rows, &records.place(), || error.to_string());
            None
        });
        let gpus = machine.capacity.gpu_count;
        let (parts, capacity) = divided(machine.capacity);
        machine.capacity = capacity;
        let is_named = count == 1 && most.is_none() && !machine.name.is_empty();
        if let Some(known) = position_of.get(&machine.name).filter(|_| is_named) {
            // `sinfo` lists a node once for each of its partitions.
            let known = &mut machines[known.clone()];
            if !mapping.has(PARTITION) || known[0].capacity != machine.capacity {
                return Err(wrong(NAME, "is there twice".to_owned()));
            }
            known.iter_mut().for_each(|it| it.attributes.extend(machine.attributes.clone()));
            return Ok(());
        }
        if parts > 1 {
            let rows = "nodes with more GPUs than a machine may have, divided into equal machines";
            let detail =
                || format!("{gpus} GPUs become {parts} times {}", machine.capacity.gpu_count);
            examiner.remark(FindingKind::ClippedValue, rows, &records.place(), detail);
        }
        let (first, name) = (machines.len(), machine.name.clone());
        match is_named && parts == 1 {
            true => machines.push(machine),
            false => add_alike(&mut machines, count.saturating_mul(parts), &machine)
                .and_then(|()| {
                    add_spare(
                        &mut machines,
                        most.map_or(0, |it| it - count).saturating_mul(parts),
                        &machine,
                    )
                })
                .map_err(|it| wrong(most.map_or(COUNT, |_| TERMS + 5), it))?,
        }
        position_of.extend(is_named.then_some((name, first..machines.len())));
        Ok(())
    })?;
    Ok(machines)
}

/// Reads a row of a table or of a catalogue: the machine, and how many there are.
pub(crate) fn row(
    records: &Records<'_>,
    mapping: &Mapping,
    usual_gpus: u32,
) -> Result<(Machine, Option<u64>), TraceError> {
    let amount = |field| mapping.amount(records, field);
    let wrong = |field, problem: String| mapping.error(records, field, &problem);
    let stated = |field| match amount(field)? {
        None if mapping.has(field) => Err(wrong(field, "is empty".to_owned())),
        amount => Ok(amount.unwrap_or(0)),
    };
    let gpus = match (amount(GPU)?, mapping.text(records, GRES)) {
        (Some(milli), _) if milli % 1000 != 0 => Err("is not a whole number".to_owned()),
        (Some(milli), _) => gpus_of_a_node(milli / 1000),
        (None, Some(gres)) => gpus_of_a_node(gpus_in(&gres)),
        (None, None) => Ok(usual_gpus),
    };
    let mut machine = Machine {
        name: mapping.name(records, NAME).unwrap_or_default().into_owned(),
        capacity: Capacity {
            cpu: MilliCpu(stated(CPU)?),
            ram: Bytes(stated(RAM)?),
            disk: amount(DISK)?.map(Bytes),
            gpu_count: gpus.map_err(|it| wrong(if mapping.has(GPU) { GPU } else { GRES }, it))?,
        },
        rack: mapping.text(records, RACK).map(Into::into),
        ..Machine::default()
    };
    // `sinfo` marks the default partition with a star.
    let partitions = mapping.text(records, PARTITION).unwrap_or_default();
    items(&partitions).for_each(|it| join_partition(&mut machine, it.trim_end_matches('*')));
    mapping.name(records, TYPE).iter().for_each(|it| set_type(&mut machine, it));
    let listed = mapping.text(records, FEATURES).unwrap_or_default();
    items(&listed).for_each(|it| features::add(&mut machine, it));
    Ok((machine, amount(COUNT)?))
}

/// Gives that machine its terms, and returns how many there can be.
pub(crate) fn terms(
    records: &Records<'_>,
    mapping: &Mapping,
    machine: &mut Machine,
    count: u64,
    is_listed: bool,
) -> Result<Option<u64>, TraceError> {
    let mut offer = Offer::default();
    for (field, key) in (TERMS..).zip(offer::KEYS) {
        let number =
            records.as_number(mapping.value(records, field)).map(|it| it.to_string().into());
        if let Some(text) = number.or_else(|| mapping.text(records, field)) {
            offer.set(key, &text).map_err(|it| mapping.error(records, field, it))?;
        }
    }
    offer
        .apply(machine, count, is_listed)
        .map_err(|(key, problem)| records.place().field(key, problem))?;
    Ok(offer.most)
}

/// Checks the GPUs of a node in a table. Our own limit is 16 devices in 16 instances each.
pub(crate) fn gpus_of_a_node(count: u64) -> Result<u32, String> {
    u32::try_from(count)
        .ok()
        .filter(|&it| it <= 256)
        .ok_or_else(|| "is more than 256 GPUs in one node".to_owned())
}

/// Counts the GPUs in Slurm's generic resources, such as `gpu:a100:4(S:0-1),gpu:t4:1`.
pub(crate) fn gpus_in(gres: &str) -> u64 {
    let gpus = gres.split(',').filter_map(|it| it.trim().strip_prefix("gpu:")?.split('(').next());
    gpus.filter_map(|it| it.rsplit(':').next()?.parse::<u32>().ok()).map(u64::from).sum()
}
