//! The stage that looks after running tasks, for the owner of the cell. These methods are unstable.

use std::collections::BTreeMap;
use std::time::Duration;

use cell::TaskId;

use super::Session;
use crate::stage::Move;

#[doc(hidden)]
impl Session<'_, '_> {
    /// Returns the milli-cores and bytes that the policy reserves for running tasks, where it has an opinion.
    pub fn reservations(&mut self) -> BTreeMap<TaskId, [Option<u64>; 2]> {
        self.flush_events();
        let stage = self.stages.maintain.as_ref();
        stage.map(|it| it.reservations(self.placer.snapshot())).unwrap_or_default()
    }

    /// Returns the period of [`Session::moves`], and the cost of a migration.
    #[must_use]
    pub fn timing(&self) -> Option<(Duration, Duration)> {
        self.stages.maintain.as_ref()?.timing()
    }

    /// Returns the migrations and evictions that the policy proposes.
    pub fn moves(&mut self) -> Vec<Move> {
        self.flush_events();
        let stage = self.stages.maintain.as_ref();
        stage.map(|it| it.moves(self.placer.snapshot())).unwrap_or_default()
    }
}
