//! The stretches of a trace that is too long to be held whole.

use replay::{Paused, Stretch, Stretches};
use traces::Spool;
use traces::history::History;

pub(super) struct Spooled<'a> {
    pub(super) spool: &'a Spool,
    /// The jobs of the present window, and the earlier ones that go on.
    pub(super) history: History,
}

impl Stretches for Spooled<'_> {
    fn each_cell(&self, visit: &mut dyn FnMut(&cell::Cell)) {
        let visited = self.spool.each_cell(self.history.end_us, visit);
        visited.expect("this process has written the temporary files");
    }

    fn next(&mut self, paused: Option<&mut Paused>) -> Option<Stretch<'_>> {
        let mut now_us = self.history.begin_us;
        if let Some(paused) = paused {
            now_us = Some(paused.now_us()).filter(|&it| it < self.history.end_us)?;
            let numbers = self.spool.go_on(&mut self.history, now_us, paused.alive());
            let numbers = numbers.expect("this process has written the temporary files");
            paused.renumber(|task| numbers[task as usize]);
        }
        let until_us = self.spool.window_end_us(now_us).min(self.history.end_us);
        Some(Stretch { history: &self.history, until_us })
    }
}
