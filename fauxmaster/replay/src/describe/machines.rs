//! Machines that leave the cell and come back.

use std::collections::BTreeMap;

use traces_model::events::{MachineEvent, MachineEventKind};
use traces_model::keys::TimeUs;

use super::description::MachineFigures;
use super::statistics::{nearest_rank, ratio};

const DAY_US: f64 = 8.64e10;

/// The machines after the events so far.
#[derive(Debug, Default)]
pub(super) struct Machines {
    /// For each machine, when it left; `None` while it is in the cell.
    left_at: BTreeMap<u64, Option<TimeUs>>,
    at_beginning: u64,
    removal_count: u64,
    /// How long machines were away that came back.
    away_us: Vec<u64>,
}

impl Machines {
    pub(super) fn apply(&mut self, event: &MachineEvent) {
        let known = self.left_at.get(&event.machine).copied();
        match (event.kind, known) {
            (MachineEventKind::Add, Some(Some(left_at))) => {
                self.away_us.push(event.time.saturating_sub(left_at));
                self.left_at.insert(event.machine, None);
            }
            (MachineEventKind::Add, None) => {
                self.at_beginning += u64::from(event.time == 0);
                self.left_at.insert(event.machine, None);
            }
            (MachineEventKind::Remove, Some(None)) => {
                self.removal_count += u64::from(event.time > 0);
                self.left_at.insert(event.machine, Some(event.time));
            }
            // The doctor counts machines that join twice or leave twice.
            (MachineEventKind::Add, Some(None))
            | (MachineEventKind::Remove, None | Some(Some(_)))
            | (MachineEventKind::Update, _) => {}
        }
    }

    pub(super) fn figures(mut self, duration_us: u64) -> MachineFigures {
        self.away_us.sort_unstable();
        let days = duration_us as f64 / DAY_US;
        let away_s = |percent| nearest_rank(&self.away_us, percent).map(|us| us as f64 / 1e6);
        MachineFigures {
            at_beginning: self.at_beginning,
            removals: self.removal_count,
            removals_per_day: self.removal_count as f64 / days,
            share_per_day: ratio(self.removal_count, self.at_beginning).map(|share| share / days),
            returns: self.away_us.len() as u64,
            down_s_p10: away_s(10),
            down_s_p50: away_s(50),
            down_s_p90: away_s(90),
        }
    }
}
