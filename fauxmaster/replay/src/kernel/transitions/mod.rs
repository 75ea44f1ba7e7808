//! The transitions of tasks and machines. Each keeps the tables, the agenda, the scheduler's session and the observers in step.
//!
//! A transition checks nothing. It follows from an event, from a decision of the scheduler, or from a command that
//! [`Kernel::apply`](super::Kernel::apply) has checked, and nothing outside the kernel can call it.

mod attempts;
mod elastic;
mod lifecycle;
mod machines;
mod moves;
mod scheduling;
mod sizes;
mod speed;
mod starts;
