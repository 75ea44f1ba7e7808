//! A table with a row for each machine, or for each size with its number. Catalogues have the same fields.

use std::collections::BTreeMap;
use std::ops::Range;

use cell::host_list::{HostListError, expand_host_list};
use cell::{Bytes, Capacity, Machine, MilliCpu};
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_tables::input::InputFile;
use traces_tables::mapped::mapping::Mapping;
use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{Choice, Field, Opening, Schema};
use traces_tables::records::Records;
use traces_tables::rows::{items, plain, too_long};
use warnings::Note;

use crate::format::Reader;
use crate::job_fields::{self, BESIDE_JOBS};
use crate::machines::offer::{self, Offer, add_spare};
use crate::machines::slurm_conf::{self, listings};
use crate::machines::{
    COUNT_MAX, Partitions, add_alike, add_node, features, gpu_types, gpus_of_a_node,
    join_partition, set_type, split, summary,
};

pub(crate) const SCHEMA: Schema = Schema {
    prefix: "machine.",
    fields: FIELDS,
    required: &[&[CPU, GPU, GRES]],
    summed: &[COUNT, CPU, GPU],
    is_inventory: true,
    layouts: &listings::LAYOUTS,
    ..BESIDE_JOBS
};

const FIELDS: &[Field] = &[
    Field::new(
        "name",
        Kind::Text,
        "name machine machineid node nodename nodelist hostname host sn id",
    ),
    Field::new("cpu", Kind::Devices, "cpu cpus cores ncpus numcpus cpunum cpucount vcpus")
        .or_tentatively("vcpu numcores numberofcores numberofcpus guestcpus")
        .suggested_by("cpu cpus core cores vcpu vcpus processors threads "),
    Field::new("ram", Kind::Bytes, "ram memory mem")
        .or_tentatively("instancememory")
        .suggested_by("ram mem memory"),
    Field::new(
        "gpu",
        Kind::Devices,
        "gpu gpus numgpus gpunum gpucount numberofgpus gpucapacitynum",
    )
    .suggested_by("gpu gpus accelerator accelerators"),
    Field::new("disk", Kind::Bytes, "disk"),
    Field::new("count", Kind::Count, "count num nodes nodenum machines")
        .suggested_by("=quantity =qty nodes machines servers nodecount machinecount"),
    Field::new("partition", Kind::Text, "partition partitions vc virtualcluster"),
    Field::new("rack", Kind::Text, "rack"),
    Field::new("gres", Kind::Text, "gres"),
    Field::new("features", Kind::Text, "features feature availfeatures availablefeatures"),
    Field::new("type", Kind::Text, "machinetype type instancetype gputype")
        .suggested_by("=instance instancename sku flavor flavour shape vmsize vmname"),
    Field::new("price", Kind::Price, "price priceperhour hourlyprice")
        .or_tentatively("prices")
        .suggested_by("price cost usd eur hourly ondemand"),
    Field::new("boot", Kind::Duration, "boot boots bootdelay").suggested_by("boot startup"),
    Field::new("idle", Kind::Watts, "idlepower idlew idlewatts idle").suggested_by("idle"),
    Field::new("peak", Kind::Watts, "peakpower peakw peakwatts peak")
        .suggested_by("peak tdp maxpower maxpowerw maxwatts"),
    Field::new("spot", Kind::Text, "spot"),
    Field::new("max", Kind::Text, "max maxcount"),
    Field::new("gpu-type", Kind::Text, "")
        .suggested_by("gputype gpumodel gpuname acceleratortype acceleratorname"),
];
pub(crate) const NAME: usize = 0;
pub(crate) const CPU: usize = 1;
pub(crate) const RAM: usize = 2;
pub(crate) const GPU: usize = 3;
const DISK: usize = 4;
const COUNT: usize = 5;
pub(crate) const PARTITION: usize = 6;
const RACK: usize = 7;
pub(crate) const GRES: usize = 8;
const FEATURES: usize = 9;
pub(crate) const TYPE: usize = 10;
/// The first of [`offer::KEYS`].
pub(crate) const PRICE: usize = 11;
const BOOT: usize = 12;
pub(crate) const IDLE: usize = 13;
pub(crate) const PEAK: usize = 14;
const SPOT: usize = 15;
pub(crate) const MAX: usize = 16;
pub(crate) const GPU_TYPE: usize = 17;

/// Most bytes of a machine's name, type or list of features. Our own limit: each of a million machines has a copy.
const TEXT_BYTES_MAX: usize = 4096;

/// What a format assumes about its table of machines.
#[derive(Default)]
pub(crate) struct Defaults {
    /// The defaults of `--columns`, each for a table that has its column.
    pub(crate) choices: Vec<Choice<'static>>,
    /// The GPUs of a machine whose table states none.
    pub(crate) gpus_of_a_node: u32,
}

/// Returns the user's choices for jobs and for machines.
/// Returns what `--columns` says about the tables of jobs and of machines.
pub(crate) fn choices<'a>(reader: &Reader<'a>) -> Result<Vec<Choice<'a>>, TraceError> {
    reader.source.choices(&[job_fields::SCHEMA.choosable(), SCHEMA.choosable()].concat())
}

/// Reads a table of machines, or any listing of Slurm's nodes, and says what it adds up to.
pub(crate) fn read(
    reader: &mut Reader<'_>,
    file: &InputFile,
    defaults: &Defaults,
) -> Result<Vec<Machine>, TraceError> {
    let mut machines = Vec::new();
    if listings::is_conf(file) {
        let nodes = slurm_conf::nodes_of(reader, file)?;
        let node_count = nodes.len();
        for node in nodes {
            add_node(&mut machines, node).map_err(|problem| reader.source.error(problem))?;
        }
        reader
            .examiner
            .tell(&file.label, Note::NodesAsMachines { node_count, machine_count: machines.len() });
    } else {
        machines = read_rows(file, &choices(reader)?, defaults, &mut reader.examiner)?;
    }
    reader.examiner.tell(&file.label, summary(&machines));
    Ok(machines)
}

pub(crate) fn read_rows(
    file: &InputFile,
    user: &[Choice<'_>],
    defaults: &Defaults,
    examiner: &mut Examiner,
) -> Result<Vec<Machine>, TraceError> {
    let opening = Opening {
        defaults: &defaults.choices,
        own_rows: listings::open,
        ..Opening::new(&SCHEMA, user)
    };
    let mut table = opening.open(file)?;
    let usual_gpus = match table.check_required() {
        Ok(()) => 0,
        Err(_) if defaults.gpus_of_a_node > 0 && table.mapping.has(COUNT) => {
            defaults.gpus_of_a_node
        }
        Err(_) if table.mapping.layout.is_some() => {
            return Err(table
                .records
                .lacks("CPUS", format!("; run `{}`", listings::COMMAND).into()));
        }
        Err(error) => return Err(error),
    };
    table.report_columns(examiner);
    if table.mapping.layout.is_none() {
        table.report_likely_columns(examiner, |_| true);
    }
    let lacks_names = table.mapping.layout.is_some() && table.mapping.is_open(NAME);

    let mut inventory = Inventory::default();
    table.for_each(examiner, |records, mapping, examiner| {
        inventory.add_row(records, mapping, usual_gpus, examiner)
    })?;
    if inventory.machines.is_empty() && examiner.has_found(FindingKind::SkippedRow) {
        let problem = format!("it has no machine{}", examiner.why_no_rows());
        return Err(TraceError::Unreadable {
            file: file.label.to_string(),
            problem: problem.into(),
        });
    }
    if lacks_names && Partitions::of(&inventory.machines).count() > 1 {
        examiner.tell(&file.label, Note::RepeatedNodes { command: listings::COMMAND.to_owned() });
    }
    Ok(inventory.machines)
}

/// The machines that have been read so far.
#[derive(Default)]
struct Inventory {
    machines: Vec<Machine>,
    /// For each named node, the positions of its machines.
    positions_of: BTreeMap<String, Range<usize>>,
    row_count: u64,
}

impl Inventory {
    fn add_row(
        &mut self,
        records: &Records<'_>,
        mapping: &Mapping,
        usual_gpus: u32,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let wrong = |field, problem: &str| mapping.error(records, field, problem);
        let is_of_slurm = mapping.layout.is_some();
        if is_of_slurm && !listings::check_row(records, mapping, examiner)? {
            return Ok(());
        }
        let (mut machine, stated_count) = row(records, mapping, usual_gpus)?;
        if self.row_count >= 2
            && stated_count == Some(self.machines.len() as u64)
            && machine.capacity.cpu.0 == self.milli_cpu().max(1)
        {
            let rows = "rows with as many machines and cores as all rows above, read as machines although they may be totals";
            examiner.remark(FindingKind::UnlikelyAmount, rows, &records.place(), || {
                mapping.value(records, NAME).quoted()
            });
        }
        self.row_count += 1;
        let is_list = machine.name.contains('[') || machine.name.contains(',') && is_of_slurm;
        let mut names = match is_list.then(|| expand_host_list(&machine.name)).transpose() {
            Err(error @ HostListError::TooLarge) if stated_count.is_none() => {
                return Err(wrong(NAME, &error.to_string()));
            }
            names => names.unwrap_or_default(),
        };
        if is_list && is_of_slurm && names.is_none() {
            return Err(wrong(
                NAME,
                &format!("is no list of nodes, or was cut off; run `{}`", listings::COMMAND),
            ));
        }
        let has_range = || {
            let mut brackets = machine.name.split('[').skip(1);
            brackets.any(|inside| inside.starts_with(|first: char| first.is_ascii_digit()))
        };
        if names.is_none() && stated_count.is_none() && has_range() {
            let rows = "rows whose host range is malformed, read as one machine";
            examiner.remark(FindingKind::UnlikelyAmount, rows, &records.place(), || {
                mapping.value(records, NAME).quoted()
            });
        }
        if names
            .take_if(|names| stated_count.is_some_and(|count| count != names.len() as u64))
            .is_some()
        {
            let rows = "rows whose count is not that of their host range, read with their count";
            examiner.remark(FindingKind::UnlikelyAmount, rows, &records.place(), || {
                mapping.value(records, NAME).quoted()
            });
        }
        let count = stated_count.unwrap_or(names.as_ref().map_or(1, |names| names.len() as u64));
        // Tables that are older than these fields may mean something else by their columns.
        let most = terms(records, mapping, &mut machine, count, false).unwrap_or_else(|error| {
            let rows = "machines with a wrong term, read without any price, power or `max`";
            examiner
                .remark(FindingKind::MissingValue, rows, &records.place(), || error.to_string());
            None
        });
        if names.is_none() || most.is_some() {
            check_length(records, mapping.column(NAME))?;
            names = (count == 1 && most.is_none() && !machine.name.is_empty())
                .then(|| vec![machine.name.clone()]);
        }

        let (count_before, gpus) = (self.machines.len(), machine.capacity.gpu_count);
        let piece_count = split::piece_count(gpus);
        if let Some(names) = names {
            machine.name.clear();
            // `sinfo` lists a node once for each of its partitions.
            let may_repeat = is_of_slurm || mapping.has(PARTITION);
            for name in names {
                let is_news = self
                    .add_named(Machine { name, ..machine.clone() }, may_repeat)
                    .map_err(|problem| wrong(NAME, &problem))?;
                if !is_news && is_of_slurm {
                    let rows = "nodes that are listed again without another partition, read once although their names may be cut off";
                    examiner.remark(FindingKind::RepeatedObject, rows, &records.place(), || {
                        mapping.value(records, NAME).quoted()
                    });
                }
            }
        } else {
            let spare_count = most.map_or(0, |most| most - count);
            add_alike(&mut self.machines, count, &machine)
                .and_then(|()| add_spare(&mut self.machines, spare_count, &machine))
                .map_err(|problem| wrong(most.map_or(COUNT, |_| MAX), &problem))?;
        }
        if piece_count > 1 && self.machines.len() > count_before {
            let rows = "nodes with more GPUs than a machine may have, divided into machines of nearly equal size";
            let detail = || {
                let each = gpus / piece_count;
                let or_more = if gpus.is_multiple_of(piece_count) {
                    String::new()
                } else {
                    format!(" or {}", each + 1)
                };
                format!("{gpus} GPUs become {piece_count} times {each}{or_more}")
            };
            examiner.remark(FindingKind::ClippedValue, rows, &records.place(), detail);
        }
        Ok(())
    }

    fn milli_cpu(&self) -> u64 {
        self.machines.iter().fold(0, |sum, machine| sum.saturating_add(machine.capacity.cpu.0))
    }

    /// Adds a node, or gives a known node the partitions and features of this one. Returns whether anything was new.
    fn add_named(&mut self, node: Machine, may_repeat: bool) -> Result<bool, String> {
        if let Some(positions) = self.positions_of.get(&node.name) {
            let known = &mut self.machines[positions.clone()];
            if !may_repeat || split::joined(known).capacity != node.capacity {
                return Err("is there twice".to_owned());
            }
            let count_before = known[0].attributes.len();
            known.iter_mut().for_each(|machine| machine.attributes.extend(node.attributes.clone()));
            return Ok(known[0].attributes.len() > count_before);
        }
        let (first, name) = (self.machines.len(), node.name.clone());
        if first as u64 >= COUNT_MAX {
            return Err(format!("makes more than {COUNT_MAX} machines"));
        }
        add_node(&mut self.machines, node)?;
        self.positions_of.insert(name, first..self.machines.len());
        Ok(true)
    }
}

/// Refuses a text that is too long to be copied to every machine.
pub(crate) fn check_length(records: &Records<'_>, column: Option<usize>) -> Result<(), TraceError> {
    match records.value(column).text().zip(column) {
        Some((text, column)) if text.len() > TEXT_BYTES_MAX => {
            Err(records.error(column, too_long(&text, TEXT_BYTES_MAX)))
        }
        _ => Ok(()),
    }
}

/// Reads a row of a table or of a catalogue: the machine, and how many there are.
pub(crate) fn row(
    records: &Records<'_>,
    mapping: &Mapping,
    usual_gpus: u32,
) -> Result<(Machine, Option<u64>), TraceError> {
    for field in [PARTITION, RACK, GRES, FEATURES, TYPE, GPU_TYPE] {
        check_length(records, mapping.column(field))?;
    }
    let amount = |field| mapping.amount(records, field);
    let text = |field| mapping.text(records, field).unwrap_or_default();
    let stated = |field| match amount(field)? {
        None if mapping.has(field) => Err(mapping.error(records, field, "is empty")),
        amount => Ok(amount.unwrap_or(0)),
    };
    let mut machine = Machine {
        name: mapping.name(records, NAME).unwrap_or_default().into_owned(),
        rack: mapping.text(records, RACK).map(Into::into),
        ..Machine::default()
    };
    let of_gres = mapping.text(records, GRES).map(|gres| gpu_types::add_gres(&mut machine, &gres));
    let gpu_count = match amount(GPU)? {
        Some(milli) if milli % 1000 != 0 => Err("is not a whole number".to_owned()),
        Some(milli) => gpus_of_a_node(milli / 1000),
        None => of_gres.map_or(Ok(usual_gpus), gpus_of_a_node),
    };
    let gpu_field = if mapping.has(GPU) { GPU } else { GRES };
    machine.capacity = Capacity {
        cpu: MilliCpu(stated(CPU)?),
        ram: Bytes(stated(RAM)?),
        disk: amount(DISK)?.map(Bytes),
        gpu_count: gpu_count.map_err(|problem| mapping.error(records, gpu_field, &problem))?,
    };

    // `sinfo` marks the default partition with a star.
    items(&text(PARTITION))
        .for_each(|name| join_partition(&mut machine, name.trim_end_matches('*')));
    mapping.name(records, TYPE).iter().for_each(|name| set_type(&mut machine, name));
    items(&text(FEATURES)).for_each(|feature| features::add(&mut machine, feature));
    items(&text(GPU_TYPE)).for_each(|name| gpu_types::add(&mut machine, name));
    if !mapping.has(GPU_TYPE)
        && machine.capacity.gpu_count > 0
        && plain(mapping.column_name(records, TYPE)) == "gputype"
    {
        mapping.text(records, TYPE).iter().for_each(|name| gpu_types::add(&mut machine, name));
    }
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
    for (field, key) in (PRICE..).zip(offer::KEYS) {
        let written = |number: f64| number.to_string().into();
        let text = match field {
            // A column such as `Boot (min)` must not cost an owned machine, which never boots, its price.
            BOOT if !is_listed
                && !mapping.has(MAX)
                && mapping.column(BOOT).is_some()
                && !mapping.lacks_unit(BOOT) =>
            {
                None
            }
            BOOT => mapping.number(records, field)?.map(|us| written(us / 1e6)),
            SPOT | MAX => records
                .as_number(mapping.value(records, field))
                .map(written)
                .or_else(|| mapping.text(records, field)),
            _ => mapping.number(records, field)?.map(written),
        };
        if let Some(text) = text {
            offer.set(key, &text).map_err(|problem| mapping.error(records, field, problem))?;
        }
    }
    offer
        .apply(machine, count, is_listed)
        .map_err(|(key, problem)| records.place().field(key, problem))?;
    Ok(offer.most)
}
