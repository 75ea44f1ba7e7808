//! Machines that leave the cell and come back.

use std::collections::BTreeSet;

use cell::MachineId;
use traces_model::history::{History, Outside, What};

use crate::draw::Draw;

const MINUTE_US: u64 = 60_000_000;

/// How long machines stay away, in seconds: each tenth of them, the shortest first, as in the trace's
/// month. Only the values for 10, 50 and 90 % are known; the others continue these evenly by their
/// logarithms.
const AWAY_S: [u64; 11] = [53, 96, 173, 313, 565, 1020, 2397, 5634, 13_245, 31_140, 73_200];

/// The machines of a cell over time.
#[derive(Debug)]
pub(super) struct Machines {
    draw: Draw,
    begin_us: u64,
    /// Machines that are in the cell at the beginning.
    present: Vec<MachineId>,
    /// Machines that leave in a minute on average.
    leaving: f64,
    minute: u64,
    next: BTreeSet<Outside>,
}

impl Machines {
    /// Lets machines leave as often as in the recording.
    #[expect(clippy::cast_precision_loss, reason = "counts and times are far below 2^53")]
    pub(super) fn new(recording: &History, seed: u64) -> Self {
        let History { begin_us, end_us, cell, absent, outside, .. } = recording;
        let leaves = outside.iter().filter(|outside| matches!(outside.what, What::Leave(_)));
        let minutes = (end_us - begin_us).max(1) as f64 / MINUTE_US as f64;
        let machines = (0..cell.machines.len()).map(MachineId::from_index);
        Self {
            draw: Draw::new(seed, 6),
            begin_us: *begin_us,
            present: machines.filter(|machine| absent.binary_search(machine).is_err()).collect(),
            leaving: leaves.count() as f64 / minutes,
            minute: 0,
            next: BTreeSet::new(),
        }
    }

    /// Returns what happens after the last call and up to this time.
    pub(super) fn until(&mut self, until_us: u64) -> Vec<Outside> {
        while self.begin_us + self.minute * MINUTE_US <= until_us {
            let mut left = self.leaving - self.draw.share(self.minute);
            let mut number = self.minute << 16;
            while left > 0.0 && !self.present.is_empty() {
                left -= 1.0;
                number += 1;
                self.add_outage(Draw::new(self.draw.number(number), number));
            }
            self.minute += 1;
        }
        let first_later = Outside { time_us: until_us + 1, what: What::Kill(0) };
        let later = self.next.split_off(&first_later);
        std::mem::replace(&mut self.next, later).into_iter().collect()
    }

    fn add_outage(&mut self, draw: Draw) {
        let at = draw.below(0, self.present.len() as u64);
        let machine = self.present[usize::try_from(at).expect("an index")];
        let left_us = self.begin_us + self.minute * MINUTE_US + draw.below(1, MINUTE_US);
        let tenth = usize::try_from(draw.below(2, AWAY_S.len() as u64 - 1)).expect("an index");
        let (shortest, longest) = (AWAY_S[tenth] * 1_000_000, AWAY_S[tenth + 1] * 1_000_000);
        let back_us = left_us + shortest + draw.below(3, longest - shortest);
        self.next.insert(Outside { time_us: left_us, what: What::Leave(machine) });
        self.next.insert(Outside { time_us: back_us, what: What::Join(machine) });
    }
}
