//! The optimiser: proves lower bounds on the machines that a workload needs, and improves greedy's
//! plans within a budget.
//!
//! Each search starts from a plan of [`scheduler`] and never returns a worse one. Bounds come with
//! certificates in integers, and the verifier shares no code with the searches for them. LPs and
//! MILPs are solved by HiGHS through `good_lp`; this crate is not a default member of the
//! workspace, so that nothing else has to build C++. The searches in a running cell are in
//! [`optimizer_search`].
//!
//! The workload, its figures, and limits:
//!
//! - [`model`]: groups tasks and machines into shapes.
//! - [`objective`]: how plans are compared, with all weights and units.
//! - [`disruption`]: remaining evictions and moves under the limits on disruption.
//! - [`budget`]: limits of a search, as work or as time; `solver` sets those of HiGHS.
//!
//! Bounds:
//!
//! - [`bound`]: searches for prices, one method a file: by volume, transport and configuration for
//!   machines, and by worth for what can be placed on given machines.
//! - `fillings`: the fillings of one machine with the highest total price; `knapsack` bounds that price.
//! - [`certificate`]: what prices prove, and the verifier.
//! - [`proof`]: the certificates of all methods for the trials of a compaction, with the file that
//!   keeps them.
//! - [`infeasible`]: the constraints to blame if a workload does not fit.
//!
//! Packing and compaction:
//!
//! - [`shrink`]: the search, one machine less at a time.
//! - [`compact`]: the trials of a compaction: greedy, search and bounds.
//! - [`cheapest`]: the cheapest mix of the machine types of a catalogue.
//! - [`against`]: comparison with other policies on the same trials.
//! - [`pack`]: packs a workload once.
//!
//! The online pass, for tasks that arrive in a running cell:
//!
//! - `serve`: does it for a live cell.
//! - [`scene`]: the running cell and the arriving tasks.
//! - [`batch`]: plans one batch; [`batches`] plans several and reports their figures.
//! - `milp`: places several tasks at once that compete with each other.
//! - [`preempt`]: greedy's preemption compared with the search's, with a bound on the work lost.
//!
//! Moves in a running cell:
//!
//! - [`repack`]: moves that free machines or stranded resources.
//! - [`trade`]: gains from evictions and from moves.
//!
//! Output:
//!
//! - [`report`]: the fields of the JSON output.
//! - [`table`]: the same as tables for people.
//! - [`placements`]: packings and plans as CSV.

pub mod against;
pub mod batch;
pub mod batches;
pub mod bound;
pub mod certificate;
pub mod cheapest;
pub mod compact;
pub mod infeasible;
pub mod pack;
pub mod placements;
pub mod preempt;
pub mod proof;
pub mod repack;
pub mod report;
pub mod scene;
#[cfg(target_os = "linux")]
pub mod serve;
pub mod shrink;
pub mod table;
pub mod trade;

mod fillings;
mod knapsack;
mod milp;
mod solver;

use fauxmaster::interrupt;
pub use optimizer_search::{budget, disruption, model, objective};
