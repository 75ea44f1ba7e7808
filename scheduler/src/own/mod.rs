//! Policies from outside of this workspace.
//!
//! A score in Rust is a [`RowScore`], as the built-in ones are, and as fast: [`Policy::own`] makes a
//! policy of it. A [`Judge`] instead sees all machines at once as columns of numbers, which suits
//! languages that compute on arrays: [`Policy::judged`]. It scores machines for one task after the
//! other, or plans a queue as a whole. In both cases the pass filters machines before the policy sees
//! them, and checks the answer.
//!
//! [`add_policy`] makes a policy known by its name.
//!
//! - [`score`]: the easiest way, one function from a task and a machine to a number.
//! - [`hooks`]: all other decisions. [`view`] is what they see.

pub mod score;

pub use crate::hooks::{HookError, Hooks, Stateful};
#[cfg(doc)]
use crate::policy::Policy;
pub use crate::policy::{NameTaken, Own, add_policy};
#[cfg(doc)]
use crate::score::RowScore;
pub use crate::score::columns::Machines;
pub use crate::score::judge::{Asked, Fitting, Judge, Scene, Stopped, Wanted};
pub use crate::stage::{Event, EventKind, Move, Rental, Resize};
// In one list with `self`, rustdoc would name the module `self`.
pub use crate::state::view;
pub use crate::state::view::View;

pub mod hooks {
    //! Hooks: each replaces one decision of a policy, and leaves the others to it.
    //!
    //! ```
    //! use scheduler::Policy;
    //! use scheduler::own::{Hooks, add_policy};
    //!
    //! let hooks = Hooks::default()
    //!     .order(|cell, waiting| waiting.iter().map(|&it| cell.charged(it)[0]).collect())
    //!     .victims(|cell, _preemptor, running| running.iter().map(|&it| cell.progress(it)).collect());
    //! add_policy(Policy::by_name("borg-hybrid")?.with_hooks("thrifty", hooks)?)?;
    //! assert!(Policy::by_name("thrifty")?.is_own());
    //! # Ok::<(), Box<dyn std::error::Error>>(())
    //! ```

    pub use super::{HookError, Hooks, Move};
}
