//! A catalogue: a table of the machine types that can be rented. `docs/reference/cost-rules.md` has the columns.

pub(crate) mod demand;
mod price_lists;
mod table;

use std::ops::Range;

use cell::{Attributes, Cell, Machine, MachineId};
use traces_kube::offered::{OfferedNode, Offering};
use traces_model::catalogue::{Listed, price_of, set_machines};
use traces_model::doctor::Doctor;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::history::{History, What};
use traces_tables::input::{self, InputFile, InputHash};
use traces_tables::mapped::TableOptions;
use warnings::{MachineSource, Note, Problem, problem};

use crate::machines;
use crate::machines::gigabytes::{self, Request};
use crate::machines::offer::add_spare;
use crate::reading::MachineForm;

/// The number of machines of a type without `max`, unless the [`demand`] needs more.
const USUAL_MOST: u64 = 100;

/// Most types. Our own limit, which holds a whole region of a large provider.
pub(crate) const TYPE_COUNT_MAX: usize = 5000;

/// The rows of a catalogue.
#[derive(Debug)]
pub struct Catalogue {
    /// The types, at least one.
    pub types: Vec<Listed>,
    /// What there is to say about the file.
    pub doctor: Doctor,
    sha256: String,
}

impl Catalogue {
    /// Reads a file.
    ///
    /// # Errors
    /// If it cannot be read, has no row, or a value is wrong.
    pub fn read(path: &str, options: &TableOptions) -> Result<Self, TraceError> {
        let file = InputFile::read(&input::path(path))?;
        let mut examiner = Examiner::new(options.read);
        let types = table::read(&file, options, &mut examiner)?;
        let mut hash = InputHash::default();
        hash.add("catalogue", &file);
        Ok(Self { types, doctor: examiner.finish(), sha256: hash.finish() })
    }

    /// Warns of a cell's jobs that miss a type only because a GB is less than a GiB.
    #[must_use]
    pub fn size_warning(&self, cell: &Cell) -> Option<Note> {
        let machines = self.types.iter().map(|listed| &listed.machine);
        gigabytes::near_misses(machines, Request::all_of(cell), MachineSource::Catalogue)
    }

    /// Returns the price of an hour of a cell's machines, if each has its own or is of a listed type.
    #[must_use]
    pub fn price_of(&self, cell: &Cell) -> Option<f64> {
        cell.machines.iter().map(|machine| price_of(&self.types, machine)).sum()
    }

    /// Replaces a cell's machines by one of each type, and in a Kubernetes cluster of each pool and zone. Returns the position of
    /// each one's type, and the most milli-cores, bytes and pods that one has set aside for DaemonSets.
    pub fn furnish(&self, cell: &mut Cell) -> (Vec<usize>, [u64; 3]) {
        let Some(offering) = Offering::of(&self.types, cell) else {
            let types = self.types.iter().enumerate().filter(|it| it.1.most != Some(0));
            set_machines(cell, types.clone().map(|it| it.1.machine.clone()).collect());
            return (types.map(|it| it.0).collect(), [0; 3]);
        };
        offering.furnish_for_packing(cell, false);
        for (machine, offer) in cell.machines.iter_mut().zip(&offering.nodes) {
            for (key, value) in &self.types[offer.of_type].machine.attributes {
                machine.attributes.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
        (
            offering.nodes.iter().map(|offer| offer.of_type).collect(),
            OfferedNode::most_for_daemons(&offering.nodes),
        )
    }

    /// Adds every machine that can be had. `open_counts` are those of [`demand::open_counts`]. Returns the rows that
    /// are [left bare](History::bare_rows).
    pub(crate) fn add_to(
        &self,
        machines: &mut Vec<Machine>,
        form: MachineForm,
        open_counts: &[u64],
    ) -> Result<Vec<Range<usize>>, Problem> {
        let row_counts = self.types.iter().enumerate().map(|(position, listed)| {
            let open_count = open_counts.get(position).copied().unwrap_or(USUAL_MOST);
            listed.most.unwrap_or(open_count).max(listed.count)
        });
        let total = row_counts.clone().fold(0, u64::saturating_add);
        machines.reserve(usize::try_from(total.min(machines::COUNT_MAX)).unwrap_or(0));

        let mut bare_rows = Vec::new();
        for (listed, row_count) in self.types.iter().zip(row_counts) {
            let rows = add_type(listed, row_count, machines, form)
                .map_err(|reason| problem!(BadValue, "{--catalogue} {reason}", reason))?;
            if !rows.is_empty() {
                bare_rows.push(rows);
            }
        }
        Ok(bare_rows)
    }

    /// Puts its machines in the place of a history's own. Pinned tasks go with their machines.
    pub(crate) fn replace_machines(
        &self,
        history: &mut History,
        form: MachineForm,
        open_counts: &[u64],
    ) -> Result<(), Problem> {
        let mut machines = Vec::new();
        history.log.bare_rows = self.add_to(&mut machines, form, open_counts)?.into();
        set_machines(&mut history.cell, machines);
        history
            .outside
            .retain(|it| matches!(it.what, What::Submit(_) | What::Kill(_) | What::Update(..)));
        (history.absent, history.decisions) = Default::default();
        history.log.loosen_starts();
        keep_spare_out(history);
        if let Some(note) = self.size_warning(&history.cell) {
            history.examine(|examiner| examiner.tell_of_option("catalogue", note));
        }
        Ok(())
    }

    /// Makes the file a part of a history's hash and notes.
    pub(crate) fn sign(self, history: &mut History) {
        let mut hash = InputHash::default();
        hash.add(&history.sha256, &InputFile::of("", self.sha256.as_bytes()));
        history.sha256 = hash.finish();
        let own = Examiner::of(self.doctor);
        history.examine(|examiner| examiner.absorb(own));
    }
}

/// Adds so many machines of a type, rented or not, and returns the rows that are left bare.
fn add_type(
    listed: &Listed,
    row_count: u64,
    machines: &mut Vec<Machine>,
    form: MachineForm,
) -> Result<Range<usize>, String> {
    let spare_count = row_count - listed.count;
    let bare_count = if form == MachineForm::Bare { spare_count.saturating_sub(1) } else { 0 };
    machines::add_alike(machines, listed.count, &listed.machine)?;
    add_spare(machines, spare_count - bare_count, &listed.machine)?;

    let first_bare_row = machines.len();
    let bare = Machine { attributes: Attributes::new(), ..listed.machine.clone() };
    machines::add_alike(machines, bare_count, &bare)?;
    Ok(first_bare_row..machines.len())
}

/// Lets a history begin without the machines that nobody has asked for.
pub(crate) fn keep_spare_out(history: &mut History) {
    let is_spare = |&row: &usize| history.cell.machines[row].terms().is_spare;
    let bare = history.bare_rows().iter().cloned().flatten();
    let spare: Vec<_> =
        history.complete_rows().filter(is_spare).chain(bare).map(MachineId::from_index).collect();
    let known = history.absent.len();
    history.absent.extend(spare);
    if history.absent.len() > known {
        history.absent.sort();
        history.absent.dedup();
    }
}
