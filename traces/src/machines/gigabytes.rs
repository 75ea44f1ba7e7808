//! Warns of jobs that miss a machine size only because its GB are 10⁹ bytes. Providers often write GB for GiB.

use std::borrow::Cow;
use std::collections::BTreeMap;

use cell::{Cell, Machine};
use warnings::{MachineSource, Note};

/// What one task of a job asks for.
pub(crate) struct Request<'a> {
    pub(crate) job: Cow<'a, str>,
    pub(crate) milli_cpu: u64,
    pub(crate) bytes: u64,
}

impl<'a> Request<'a> {
    /// Iterates over the first task of each job.
    pub(crate) fn all_of(cell: &'a Cell) -> impl Iterator<Item = Self> {
        cell.jobs.iter().filter_map(|job| {
            let limit = job.tasks.first()?.limit;
            Some(Self { job: Cow::Borrowed(&job.name), milli_cpu: limit.cpu.0, bytes: limit.ram.0 })
        })
    }
}

/// Returns the note, if some request in binary units would fit a machine whose decimal size were binary too.
pub(crate) fn near_misses<'a>(
    machines: impl Iterator<Item = &'a Machine>,
    requests: impl Iterator<Item = Request<'a>>,
    sizes_in: MachineSource,
) -> Option<Note> {
    // For each memory size in whole MB, the most milli-cores that come with it.
    let mut sizes: BTreeMap<u64, u64> = BTreeMap::new();
    let is_decimal = |bytes: u64| {
        bytes > 0
            && (bytes.is_multiple_of(1_000_000_000)
                || bytes.is_multiple_of(1_000_000) && !bytes.is_multiple_of(1 << 20))
    };
    for size in machines.map(|machine| &machine.capacity).filter(|size| is_decimal(size.ram.0)) {
        let most = sizes.entry(size.ram.0).or_default();
        *most = size.cpu.0.max(*most);
    }
    sizes.first_key_value()?;

    let mut misses = requests.filter(|request| !is_decimal(request.bytes)).filter_map(|request| {
        let least = u64::try_from((u128::from(request.bytes) * 1_000_000_000) >> 30).ok()?;
        let (&size, _) = sizes
            .range(least..request.bytes)
            .find(|(_, milli_cpu)| request.milli_cpu <= **milli_cpu)?;
        Some((request, size))
    });
    let (first, size) = misses.next()?;
    Some(Note::NearMisses {
        job: first.job.into_owned(),
        gib: first.bytes as f64 / f64::from(1 << 30),
        gb: size as f64 / 1e9,
        other_job_count: misses.count(),
        sizes_in,
    })
}
