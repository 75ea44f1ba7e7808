//! How `least-loss` makes room for a task that fits nowhere: it waits, moves other tasks or evicts them, whichever loses least.
//!
//! - `objective`: the loss of each alternative, with all constants.
//! - `space`: the room on one machine.
//! - `cover`: the cheapest set of tasks that frees enough of one machine.
//! - `floors`: bounds by which a search finds the promising machines.
//! - `prices`: the loss of each victim in one decision, which depends on its gang and on the room that it has elsewhere.
//! - `gang`: the victims for a gang, machine by machine.
//! - `alternatives`: the report from which `why` explains a decision.
//!
//! Nothing here changes a snapshot. The pass, the batch queue, migration and the optimizer ask these modules, and carry the answer out.

pub mod alternatives;
pub mod cover;
pub(crate) mod floors;
pub(crate) mod gang;
pub mod objective;
pub(crate) mod prices;
pub mod space;

pub(crate) use self::objective::{Loss, Objective};
