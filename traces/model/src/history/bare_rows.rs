//! Spare machines of a catalogue that are stored without their attributes.
//!
//! A catalogue has at least a hundred machines of each type, and their attributes take most of its memory. In a
//! bare history only the first spare machine of a type has them. That machine is the *model*
//! of the *bare* rows that follow it.

use std::ops::Range;

use cell::{Machine, MachineId};

use crate::history::History;

impl History {
    /// Returns the ranges of machines that lack their attributes, ascending. The row before a range has them.
    #[must_use]
    pub fn bare_rows(&self) -> &[Range<usize>] {
        &self.log.bare_rows
    }

    /// Returns a machine with the attributes, the type and the terms of this one. Only its name may differ.
    #[must_use]
    pub fn machine_model(&self, machine: MachineId) -> &Machine {
        let row = machine.index();
        let ranges = self.bare_rows();
        match ranges.get(ranges.partition_point(|rows| rows.end <= row)) {
            Some(rows) if rows.contains(&row) => &self.cell.machines[rows.start - 1],
            _ => &self.cell.machines[row],
        }
    }

    /// Iterates over the machines that are not bare. These have all the types and terms of the cell.
    pub fn machine_models(&self) -> impl Iterator<Item = &Machine> {
        self.complete_rows().map(|row| &self.cell.machines[row])
    }

    /// Gives each bare machine its attributes.
    pub fn complete_machines(&mut self) {
        for rows in std::mem::take(&mut self.log.bare_rows).iter() {
            let attributes = self.cell.machines[rows.start - 1].attributes.clone();
            for machine in &mut self.cell.machines[rows.clone()] {
                machine.attributes.clone_from(&attributes);
            }
        }
    }

    /// Iterates over the rows of the machines that are not bare.
    pub fn complete_rows(&self) -> impl Iterator<Item = usize> {
        let starts = std::iter::once(0).chain(self.bare_rows().iter().map(|rows| rows.end));
        let ends = self.bare_rows().iter().map(|rows| rows.start).chain([self.cell.machines.len()]);
        starts.zip(ends).flat_map(|(start, end)| start..end)
    }

    /// Whether the workload itself can depend on the attributes of machines.
    pub fn needs_attributes(&self) -> bool {
        self.generator.is_some()
            || self.cell.kube.is_some()
            || self.cell.jobs.iter().any(|job| !job.constraints.is_empty())
    }
}
