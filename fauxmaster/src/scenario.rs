//! The values of the options that say how a replay begins and who decides in it.

pub use crate::compat::{
    ACCOUNTING_HELP, DisciplineArg, Given, QueueArgs, ReplayShape, ScenarioArgs, SchedulersArgs,
};
pub use crate::run::choices::{CommitName, ConflictsName, InitialState, Preset, RackName};
pub use crate::run::values::{BandRatioArg, DecisionTimeArg, SchedulersArg};
pub use crate::run::{check_recorded, is_of_google};
