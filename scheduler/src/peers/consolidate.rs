//! Helios' consolidating placement: a task takes the node with the fewest free GPUs that holds it. A job that is larger
//! than a node takes empty nodes, and its remainder goes to the emptiest of the rest.
//!
//! Source: Hu et al., "Characterization and Prediction of Deep Learning Workloads in Large-Scale GPU Datacenters"
//! (SC '21) §4.2, and its simulator.

use crate::score::{Ask, HostView, RowScore};

/// The score by free GPUs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Consolidate;

impl RowScore for Consolidate {
    /// Free GPUs over those of the largest node that there can be.
    type Columns = f64;
    /// Whether the task is a remainder.
    type Class = bool;
    const LEAST_NAME_WINS_TIES: bool = true;
    const FOR_REMAINDERS: Option<fn(bool) -> bool> = Some(|_| true);

    fn columns(&self, host: &HostView) -> f64 {
        host.free[3] / 1000.0 / cell::GPU_DEVICE_COUNT_MAX as f64
    }

    fn class(&self, _ask: &Ask, _shapes: &[(f64, f64)]) -> bool {
        false
    }

    fn score(&self, is_remainder: &bool, free: &f64) -> f64 {
        if *is_remainder { *free } else { 1.0 - free }
    }

    fn score_wide(&self, is_remainder: &bool, _ask: &Ask, host: &HostView) -> f64 {
        self.score(is_remainder, &self.columns(host))
    }
}
