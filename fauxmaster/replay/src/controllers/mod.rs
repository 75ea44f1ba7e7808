//! The controllers: the features that change a cell beside its scheduling passes.
//!
//! A controller owns its state, hears [notices](Notice), reads the kernel through a [`View`], and returns [commands](Command).
//! The kernel checks each command, so a controller need not know the rules of the other features.
//!
//! To add a controller, write a file here and add a line to [`CONTROLLERS`]. State that outlasts a pause is a field of [`Saved`].

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a new notice or command is no reason to edit a controller"
)]

mod autoscaling;
pub(crate) mod hook_timer;
pub(crate) mod migration;
mod node_evictions;
mod outages;
pub(crate) mod provisioning;
mod reclamation;
mod speeds;
#[cfg(test)]
mod testing;
mod usage_model;

use serde::{Deserialize, Serialize};
use warnings::Warning;

use crate::kernel::Kernel;
use crate::kernel::agenda::Moment;
use crate::kernel::command::{Command, Refusal};
use crate::kernel::view::{Notice, View};

/// Makes a controller for a stretch, if the replay has its feature. The saved state is `None` when the replay begins.
type Make = fn(&Kernel<'_, '_>, Option<&Saved>) -> Option<Box<dyn Controller>>;

/// All controllers. Those that are due at the same moment act in this order.
pub(crate) const CONTROLLERS: &[Make] = &[
    outages::make,
    node_evictions::make,
    reclamation::make,
    usage_model::make,
    speeds::make,
    hook_timer::make,
    migration::make,
    provisioning::make,
    autoscaling::make,
];

/// The state of the controllers between two stretches.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Saved {
    pub hook_timer: hook_timer::State,
    pub migration: migration::State,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unfinished_drains: Option<Refused>,
    pub outages: outages::State,
    pub provisioning: provisioning::State,
}

/// A feature that changes the cell.
pub(crate) trait Controller {
    /// Returns when the controller wants to act next.
    fn wake(&self) -> Wake;

    /// Decides what to change.
    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action;

    fn hear(&mut self, _notice: Notice, _kernel: &Kernel<'_, '_>) {}

    /// Deals with a command that the kernel has refused. To return false says that the controller should not have given it.
    fn handle_refusal(
        &mut self,
        _command: &Command,
        _refusal: Refusal,
        _kernel: &Kernel<'_, '_>,
    ) -> bool {
        false
    }

    /// Returns how many tasks the controller lets the next pass move. It then hears of each [move](Notice::VictimMoved).
    fn moves_left(&self, _kernel: &Kernel<'_, '_>) -> usize {
        0
    }

    /// Says what a drain can hope for from this controller, while tasks wait and no finite task runs.
    fn prospect(&self, _kernel: &Kernel<'_, '_>) -> Prospect {
        Prospect::Nothing
    }

    fn save(&self, _saved: &mut Saved) {}

    /// Returns the warnings for the report.
    fn warnings(&self, _kernel: &Kernel<'_, '_>) -> Vec<Warning> {
        Vec::new()
    }
}

/// When a controller acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wake {
    /// Not until a notice changes that.
    Never,
    /// Before anything else happens in the replay.
    AtBeginning,
    /// As the last part of each scheduling pass.
    InEachPass,
    At(Moment),
}

/// What a controller has decided.
#[derive(Debug, Default)]
pub(crate) struct Action {
    /// The commands, which the kernel applies in this order.
    pub commands: Vec<Command>,
    /// Whether the controller acts again at once, to decide more from the result of these commands.
    pub continues: bool,
}

impl Action {
    fn last(commands: Vec<Command>) -> Self {
        Self { commands, continues: false }
    }

    fn and_continue(commands: Vec<Command>) -> Self {
        Self { commands, continues: true }
    }
}

/// Whether a controller may still let a waiting task start. The maximum over all controllers counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Prospect {
    /// The controller is not going to do anything for the waiting tasks.
    Nothing,
    /// The controller may let a task start within a day.
    Soon,
    /// The controller waits for the right time, which may take a month.
    Eventually,
    /// The controller knows that no waiting task can ever start.
    Hopeless,
}

/// The commands of one source that the kernel has refused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Refused {
    pub count: u64,
    /// The subject of the first command, and the reason.
    pub first: String,
    /// Whether that reason is that production is never evicted.
    #[serde(default)]
    pub is_of_production: bool,
}

impl Refused {
    pub(crate) fn add(
        refused: &mut Option<Self>,
        subject: impl FnOnce() -> String,
        refusal: Refusal,
    ) {
        let first = || Self {
            count: 0,
            first: format!("{}, because {refusal}", subject()),
            is_of_production: matches!(refusal, Refusal::Production),
        };
        refused.get_or_insert_with(first).count += 1;
    }
}
