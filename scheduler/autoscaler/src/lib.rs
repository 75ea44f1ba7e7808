//! Scales jobs: works out from what a job's tasks use how many tasks it should have, and with which limits.
//!
//! In: the tasks' use, a target, and what was proposed and changed lately, each with its age. Out: a number of
//! tasks, and what held it back. Ages come in as values, so a live cell and a simulation run the same code.
//!
//! The rules are those of Kubernetes' `HorizontalPodAutoscaler` (version 1.36), which users know, floats and
//! rounding included:
//!
//! 1. `sample` tells which tasks' use says something about the load.
//! 2. `proposal` turns use and target into a number of tasks.
//! 3. `pace` keeps the number from swinging, and from changing too fast.
//! 4. `horizontal` puts these together, and remembers what they need.
//!
//! Limits follow the rules of Autopilot, in `vertical`.
//!
//! Replays can choose two other rules: Autopilot's for the number, in `peak_count`, and Kubernetes' for limits, in `vpa`.

mod bits;
mod horizontal;
mod pace;
mod peak_count;
mod proposal;
mod sample;
mod vertical;
mod vpa;

use workspace_hack as _;

pub use horizontal::{Behaviour, Scaler, Verdict};
pub use pace::{Aged, Bounds, Held, Pace, Rule, Select, Step, Window, doubled, limit, steady};
pub use peak_count::PeakCount;
pub use proposal::{
    Proposal, Task, Unknown, Use, by_average, by_share, by_value, by_value_per_task, of_all,
};
pub use sample::{Patience, Seen, classify};
pub use vertical::{Recommender, Statistic, after_out_of_memory, is_worth_changing};
pub use vpa::Vpa;
