//! Counts the placed replicas of each service by machine, rack and power domain.
//!
//! A service is counted from the snapshot when one of its tasks first needs a place. Its counts are dropped with its last replica.

use std::collections::BTreeMap;

use cell::{DomainKind, JobId, TaskId};

use crate::score::shape_fit::safety::Crowding;
use crate::state::snapshot::Snapshot;

const DOMAIN_KINDS: [DomainKind; 2] = [DomainKind::Rack, DomainKind::Power];

/// A service with more tasks than this keeps an empty entry after its last replica, because to count it again takes long.
const RECOUNT_MAX: usize = 64;

/// The services that are being counted, by their first job.
#[derive(Debug, Default)]
pub(super) struct Replicas(BTreeMap<JobId, Service>);

#[derive(Debug, Default)]
struct Service {
    replica_count: u32,
    /// Whether the service has more than [`RECOUNT_MAX`] tasks.
    is_kept: bool,
    by_machine: Counts,
    /// In the order of [`DOMAIN_KINDS`].
    by_domain: [Counts; 2],
}

/// Replicas by the number of a machine or a domain. The low numbers, which are all that a small cell has, need no search.
#[derive(Debug, Default)]
struct Counts {
    low: Vec<u32>,
    high: BTreeMap<usize, u32>,
}

impl Counts {
    const LOW_COUNT: usize = 512;

    #[inline(always)]
    fn of(&self, number: usize) -> u32 {
        let count =
            if number < Self::LOW_COUNT { self.low.get(number) } else { self.high.get(&number) };
        count.copied().unwrap_or(0)
    }

    fn maximum(&self) -> u32 {
        self.low.iter().chain(self.high.values()).copied().max().unwrap_or(0)
    }

    fn add(&mut self, number: usize, change: i32) {
        let count = self.of(number).wrapping_add_signed(change);
        if number < Self::LOW_COUNT {
            self.low.resize(self.low.len().max(number + 1), 0);
            self.low[number] = count;
        } else if count == 0 {
            self.high.remove(&number);
        } else {
            self.high.insert(number, count);
        }
    }
}

/// Returns the first job of the service that a job belongs to. A job that asks to be spread counts as a service.
fn service_of(snapshot: &Snapshot<'_>, id: JobId) -> Option<JobId> {
    let job = snapshot.cell.job(id);
    if job.tied_to_machines {
        return None;
    }
    let service = match &snapshot.services {
        Some(services) => services.first_job(id),
        None => job.is_service().then_some(id),
    };
    service.or_else(|| job.spread.iter().any(|rule| rule.max_per_domain.is_none()).then_some(id))
}

impl Service {
    fn count(&mut self, snapshot: &Snapshot<'_>, row: usize, change: i32) {
        self.replica_count = self.replica_count.wrapping_add_signed(change);
        self.by_machine.add(row, change);
        for (counts, kind) in self.by_domain.iter_mut().zip(DOMAIN_KINDS) {
            if let Some(domain) = snapshot.domains.of_rows(snapshot, kind).0[row] {
                counts.add(domain, change);
            }
        }
    }
}

impl Replicas {
    /// Begins to count the service of a job, if it has one with a placed replica.
    pub(super) fn follow(&mut self, snapshot: &Snapshot<'_>, job: JobId) {
        let Some(first) = service_of(snapshot, job).filter(|first| !self.0.contains_key(first))
        else {
            return;
        };

        let others =
            snapshot.services.as_ref().map_or(&[][..], |services| services.other_jobs(first));
        if others.len() + snapshot.cell.job(first).tasks.len() > RECOUNT_MAX {
            self.0.entry(first).or_default().is_kept = true;
        }
        for &job in others.iter().chain([&first]) {
            for position in (0..).take(snapshot.cell.job(job).tasks.len()) {
                if let Some(placement) = snapshot.placement(TaskId { job, position }) {
                    self.0.entry(first).or_default().count(
                        snapshot,
                        snapshot.hosts.machine_row(placement.row),
                        1,
                    );
                }
            }
        }
    }

    /// Counts a task that has come to a machine (+1) or has left it (-1).
    pub(super) fn count(&mut self, snapshot: &Snapshot<'_>, job: JobId, row: usize, change: i32) {
        if !self.0.is_empty()
            && let Some(first) = service_of(snapshot, job)
            && let Some(service) = self.0.get_mut(&first)
        {
            service.count(snapshot, row, change);
            if service.replica_count == 0 && service.is_kept {
                *service = Service { is_kept: true, ..Service::default() };
            } else if service.replica_count == 0 {
                self.0.remove(&first);
            }
        }
    }

    /// Returns the placed replicas of a job's service, after [`Replicas::follow`].
    pub(super) fn of<'s>(&'s self, snapshot: &'s Snapshot<'_>, job: JobId) -> Option<Siblings<'s>> {
        let service = self.0.get(&service_of(snapshot, job)?)?;
        let domains: [_; 2] = std::array::from_fn(|position| {
            let (of_row, domain_count) = snapshot.domains.of_rows(snapshot, DOMAIN_KINDS[position]);
            let counts = &service.by_domain[position];
            let may_be_everywhere = domain_count <= service.replica_count as usize;
            let minimum =
                may_be_everywhere.then(|| (0..domain_count).map(|domain| counts.of(domain)).min());
            (domain_count > 0).then(|| Domains {
                of_row,
                counts,
                minimum: minimum.flatten().unwrap_or(0),
            })
        });
        let in_worst_domains = domains
            .iter()
            .flatten()
            .map(|domains| domains.counts.maximum() - domains.minimum)
            .sum();
        Some(Siblings { service, domains, in_worst_domains })
    }
}

/// The placed replicas of one service.
pub(super) struct Siblings<'s> {
    service: &'s Service,
    domains: [Option<Domains<'s>>; 2],
    in_worst_domains: u32,
}

struct Domains<'s> {
    of_row: &'s [Option<usize>],
    counts: &'s Counts,
    /// The replicas in the domain that has the fewest.
    minimum: u32,
}

impl Siblings<'_> {
    #[inline(always)]
    pub(super) fn around(&self, row: usize) -> Crowding {
        let mut in_domains = 0;
        for Domains { of_row, counts, minimum } in self.domains.iter().flatten() {
            in_domains += of_row[row].map_or(0, |domain| counts.of(domain) - minimum);
        }
        Crowding {
            on_machine: self.service.by_machine.of(row) as f32,
            in_domains: in_domains as f32,
            in_worst_domains: self.in_worst_domains as f32,
            in_cell: self.service.replica_count as f32,
        }
    }
}
