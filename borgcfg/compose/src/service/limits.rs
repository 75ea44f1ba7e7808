//! Translates a service's limits: CPU, RAM, GPUs, processes and open files.

use cell::GPU_DEVICE_COUNT_MAX;
use cell::container::{CPU_MILLI_MIN, FILES_DEFAULT, PROCESSES_DEFAULT, RAM_BYTES_MIN};

use super::Draft;
use crate::Level::{Changed, Impossible, Noted};
use crate::tree::Node;
use crate::{Error, units};

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    cpu_and_ram(draft)?;
    gpus(draft)?;
    if let Some(node) = draft.either(["deploy.resources.reservations.memory", "mem_reservation"])? {
        *draft.field("container.ram_low") = units::size(units::bytes(node)?);
        draft.becomes(node, "container.ram_low");
    }
    let processes = draft.either(["deploy.resources.limits.pids", "pids_limit"])?;
    let files = draft.node.get("ulimits.nofile")?.map(|it| it.main("hard")).transpose()?;
    for (node, path, least, default) in [
        (processes, "container.processes_max", 1, PROCESSES_DEFAULT),
        (files, "container.files_max", 8, FILES_DEFAULT),
    ] {
        let Some(node) = node else { continue };
        let count = if matches!(node.text()?, "-1" | "0") { u64::MAX } else { node.number()? };
        let count = draft.fit(node, path, count, least..=1_000_000);
        draft.set_number(path, count, default);
    }
    Ok(())
}

fn cpu_and_ram(draft: &mut Draft<'_>) -> Result<(), Error> {
    let options = draft.project.options;
    let cpu = draft.either(["deploy.resources.limits.cpus", "cpus"])?;
    let cpu = cpu.zip(cpu.map(units::milli_cpu).transpose()?);
    let cpu = amount(draft, "cpu", cpu, options.cpu.map(|it| it.0), CPU_MILLI_MIN);
    let ram = draft.either(["deploy.resources.limits.memory", "mem_limit"])?;
    let ram = ram.zip(ram.map(units::bytes).transpose()?);
    let ram = amount(draft, "ram", ram, options.ram.map(|it| it.0), RAM_BYTES_MIN);
    draft.limit(draft.node, cpu, ram);
    Ok(())
}

/// Returns the limit that a field states, or else that of the command line.
fn amount(
    draft: &mut Draft<'_>,
    name: &str,
    stated: Option<(&Node, u64)>,
    option: Option<u64>,
    least: u64,
) -> Option<u64> {
    let path = format!("limit.{name}");
    match stated {
        Some((node, 0)) => draft.say(Noted, node, "states no limit"),
        Some((node, value)) => return Some(draft.fit(node, &path, value, least..=u64::MAX)),
        None => {}
    }
    option.inspect(|_| draft.say(Noted, draft.node, format!("`{path}` comes from `--{name}`")))
}

fn gpus(draft: &mut Draft<'_>) -> Result<(), Error> {
    let mut requests: Vec<&Node> = draft.node.list("gpus")?.iter().collect();
    for device in draft.node.list("deploy.resources.reservations.devices")? {
        let is_gpu = device.list("capabilities")?.iter().any(|it| it.as_text() == Some("gpu"));
        if is_gpu || device.detail_text("driver")? == Some("nvidia") {
            requests.push(device);
        } else {
            device.cover();
            draft.say(Impossible, device, "a job can ask for no devices but GPUs");
        }
    }
    let mut sum = 0_u64;
    for request in requests {
        request.cover();
        let count = if request.is_map() { request.get("count")? } else { Some(request) };
        let count = count.filter(|it| !matches!(it.as_text(), Some("all" | "-1")));
        let count = match (request.detail("device_ids")?, count) {
            (Some(ids), _) => {
                draft.say(Changed, ids, "only their number stays: the cell chooses the devices");
                ids.items()?.len() as u64
            }
            (None, Some(count)) => count.number()?,
            (None, None) => {
                draft.say(Changed, request, "asks for all GPUs, and gets one: state a `count`");
                1
            }
        };
        let range = 0..=GPU_DEVICE_COUNT_MAX as u64;
        sum = draft.fit(request, "limit.gpu", sum.saturating_add(count), range);
    }
    draft.set_number("limit.gpu.count", sum, 0);
    Ok(())
}
