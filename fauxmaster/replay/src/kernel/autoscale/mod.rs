//! Autoscaling of limits and of numbers of tasks.

mod changes;
mod window;
