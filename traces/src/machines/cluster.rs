//! The machines of the options `--cluster` and `--catalogue`.

use cell::queue::PARTITION_PREFIX;
use cell::{Bytes, Machine, MilliCpu};
use traces_model::error::TraceError;
use warnings::problem;

use super::{INFER, add_alike, gpu_count, join_partition, set_type};
use crate::format::Reader;
use crate::machines::catalogue::Catalogue;
use crate::machines::offer::{self, Offer, add_spare};
use crate::machines::{features, gpu_types};
use crate::reading::MachineForm;

const CLUSTER_FORM: &str = "write COUNT:cpu=C,ram=R,gpu=G, optionally with disk=, type=, gpu-type=, partition=, feature=, price=, \
    idle=, peak=, max=, boot= and spot=";

/// Returns the machines of `--cluster` and `--catalogue`; `None` if neither is given. Notes the rows that it leaves bare.
pub(crate) fn of_cluster(reader: &mut Reader<'_>) -> Result<Option<Vec<Machine>>, TraceError> {
    let source = reader.source;
    let mut groups: Vec<(u64, Machine, Offer)> = Vec::new();
    for option in &source.reading.cluster {
        let wrong = |reason: &str| {
            source.error(problem!(
                BadValue,
                "{--cluster=<value>}: {reason}",
                value = option,
                reason
            ))
        };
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
                "gpu-type" => gpu_types::add(machine, value.trim()),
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
        offer.apply(&mut model, count, false).map_err(|(key, problem)| {
            source.error(problem!(BadValue, "{--cluster}: `{key}` {reason}", key, reason = problem))
        })?;
        let spare_count = offer.most.map_or(0, |it| it - count);
        let added = add_alike(&mut machines, count, &model)
            .and_then(|()| add_spare(&mut machines, spare_count, &model));
        added.map_err(|problem| {
            source.error(problem!(BadValue, "{--cluster} {reason}", reason = problem))
        })?;
    }
    if let Some(path) = &source.reading.catalogue {
        let catalogue = Catalogue::read(path, &source.table_options(reader.examiner.options()))?;
        // Readers look for partitions and features on every machine, and `--slurm-conf` can add features.
        let listed = catalogue.types.iter().map(|listed| &listed.machine);
        let needs_attributes = source.reading.slurm_conf.is_some()
            || reader.has_gpu_types
            || reader.reads_machine_types
            || machines.iter().chain(listed).any(has_partition_or_feature);
        let form =
            if needs_attributes { MachineForm::Complete } else { source.reading.machine_form };
        reader.bare_rows = catalogue
            .add_to(&mut machines, form, &source.reading.open_counts)
            .map_err(|problem| source.error(problem))?;
    }
    Ok(source.reading.states_machines().then_some(machines))
}

fn has_partition_or_feature(machine: &Machine) -> bool {
    features::has_any(machine)
        || machine.attributes.keys().any(|key| key.starts_with(PARTITION_PREFIX))
}
