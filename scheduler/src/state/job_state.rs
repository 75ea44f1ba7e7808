//! Placements of a job that its own rules depend on: the machines it uses, and its number of tasks
//! in each failure domain.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use cell::{Cell, DomainKind, Job, JobId, Spread, TaskId};

use crate::state::snapshot::{Hosts, Snapshot};

/// Failure domains of all rows, numbered densely. Each kind is computed when it is first needed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Domains {
    rack: OnceLock<DomainsOfKind>,
    power: OnceLock<DomainsOfKind>,
    machine: OnceLock<DomainsOfKind>,
}

#[derive(Clone, Debug, Default)]
struct DomainsOfKind {
    /// Domain of each row; `None` if its machine has no domain of this kind.
    of_row: Vec<Option<usize>>,
    /// Rows of each domain, ascending.
    rows: Vec<Vec<usize>>,
}

impl Domains {
    /// Computes the domains of a kind, so that later clones share them.
    pub(crate) fn make(&self, snapshot: &Snapshot<'_>, kind: DomainKind) {
        self.get(snapshot, kind);
    }

    /// Returns the domains of a kind. `snapshot` has to be the one that contains `self`.
    fn get(&self, snapshot: &Snapshot<'_>, kind: DomainKind) -> &DomainsOfKind {
        let of_kind = match kind {
            DomainKind::Machine => &self.machine,
            DomainKind::Rack => &self.rack,
            DomainKind::Power => &self.power,
        };
        of_kind.get_or_init(|| DomainsOfKind::new(snapshot.cell, &snapshot.hosts, kind))
    }

    /// Returns the domain of each row, and the number of domains.
    pub(crate) fn of_rows(
        &self,
        snapshot: &Snapshot<'_>,
        kind: DomainKind,
    ) -> (&[Option<usize>], usize) {
        let of_kind = self.get(snapshot, kind);
        (&of_kind.of_row, of_kind.rows.len())
    }

    /// Adds the row of an alloc to the domains of its machine.
    pub(crate) fn push_alloc(&mut self, row: usize, machine_row: usize) {
        for of_kind in [&mut self.rack, &mut self.power, &mut self.machine] {
            if let Some(of_kind) = of_kind.get_mut() {
                let domain = of_kind.of_row[machine_row];
                of_kind.push(row, domain);
            }
        }
    }
}

impl DomainsOfKind {
    /// Computes the domains of all hosts. Copies of a machine share no domain; an alloc is in its
    /// machine's domains.
    fn new(cell: &Cell, hosts: &Hosts, kind: DomainKind) -> Self {
        let mut numbers: BTreeMap<(u32, &str), usize> = BTreeMap::new();
        let mut of_kind = Self::default();
        for row in 0..hosts.len() {
            let slot = hosts.slot(row);
            let domain = cell.machine(slot.machine).domain(kind).map(|name| {
                let next = numbers.len();
                *numbers.entry((slot.clone, name)).or_insert(next)
            });
            of_kind.push(row, domain);
        }
        of_kind
    }

    fn push(&mut self, row: usize, domain: Option<usize>) {
        self.of_row.push(domain);
        if let Some(domain) = domain {
            if domain >= self.rows.len() {
                self.rows.resize(domain + 1, Vec::new());
            }
            self.rows[domain].push(row);
        }
    }
}

/// Placements of one job.
#[derive(Clone, Debug, Default)]
pub(crate) struct JobState {
    /// Number of the job's tasks on each machine row.
    on_machine: BTreeMap<usize, u32>,
    /// Number of the job's tasks in each domain.
    in_domain: BTreeMap<(DomainKind, usize), u32>,
    /// Rows whose rules or scores for this job changed through its own placements, oldest
    /// first; may repeat.
    pub journal: Vec<usize>,
}

/// Whether the job has rules about its own placements, so that they restrict where its
/// next task may go.
pub(crate) fn has_own_rules(job: &Job) -> bool {
    job.different_machines || !job.spread.is_empty()
}

impl JobState {
    /// Collects the placements of a job in a snapshot.
    pub(crate) fn of(snapshot: &Snapshot<'_>, id: JobId) -> Self {
        let mut state = Self::default();
        let job = snapshot.cell.job(id);
        if has_own_rules(job) {
            for position in (0..).take(job.tasks.len()) {
                if let Some(placement) = snapshot.placement(TaskId { job: id, position }) {
                    state.add(snapshot, job, placement.row);
                }
            }
        }
        state
    }

    pub(crate) fn add(&mut self, snapshot: &Snapshot<'_>, job: &Job, row: usize) {
        self.change(snapshot, job, row, |count| *count += 1);
    }

    pub(crate) fn remove(&mut self, snapshot: &Snapshot<'_>, job: &Job, row: usize) {
        self.change(snapshot, job, row, |count| *count -= 1);
    }

    fn change(
        &mut self,
        snapshot: &Snapshot<'_>,
        job: &Job,
        row: usize,
        by_one: impl Fn(&mut u32),
    ) {
        let machine_row = snapshot.hosts.machine_row(row);
        by_one(self.on_machine.entry(machine_row).or_default());
        self.journal.push(row);
        for &Spread { domain: kind, .. } in &job.spread {
            let of_kind = snapshot.domains.get(snapshot, kind);
            if let Some(domain) = of_kind.of_row[row] {
                by_one(self.in_domain.entry((kind, domain)).or_default());
                self.journal.extend(&of_kind.rows[domain]);
            }
        }
    }

    #[inline]
    pub(crate) fn uses_machine(&self, machine_row: usize) -> bool {
        self.on_machine.get(&machine_row).is_some_and(|&count| count > 0)
    }

    /// Returns the machine rows that hold tasks of the job, ascending.
    pub(crate) fn machine_rows(&self) -> impl Iterator<Item = usize> {
        self.on_machine.iter().filter(|&(_, &count)| count > 0).map(|(&row, _)| row)
    }

    fn domain_count(&self, snapshot: &Snapshot<'_>, row: usize, kind: DomainKind) -> Option<u32> {
        let domain = snapshot.domains.get(snapshot, kind).of_row[row]?;
        Some(self.in_domain.get(&(kind, domain)).copied().unwrap_or(0))
    }

    /// Whether the row's domain already holds the maximum number of the job's tasks. Never true if
    /// the machine has no domain of the kind.
    pub(crate) fn domain_is_full(
        &self,
        snapshot: &Snapshot<'_>,
        row: usize,
        spread: &Spread,
    ) -> bool {
        let count = self.domain_count(snapshot, row, spread.domain);
        spread.max_per_domain.is_some_and(|max| count.is_some_and(|count| count >= max))
    }

    /// Returns the spread term of a row: 1 / (1 + tasks of the job in the row's domain),
    /// averaged over the kinds of domain that the job names. The range is (0, 1]; the term is 1
    /// if the job names none.
    pub(crate) fn spread_term(&self, snapshot: &Snapshot<'_>, job: &Job, row: usize) -> f64 {
        let (mut sum, mut kinds) = (0.0, 0.0);
        for spread in &job.spread {
            let count = self.domain_count(snapshot, row, spread.domain).unwrap_or(0);
            sum += 1.0 / (1.0 + f64::from(count));
            kinds += 1.0;
        }
        if kinds == 0.0 { 1.0 } else { sum / kinds }
    }
}
