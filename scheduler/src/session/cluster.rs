//! Tells a session how a recorded Kubernetes cluster changes.

use super::Session;

impl Session<'_, '_> {
    /// Lets a node join or leave the cluster. A node that is only closed remains a domain of spread constraints.
    pub fn set_present(&mut self, row: usize, is_present: bool, now_ms: u64) {
        if let Some(cluster) = self.placer.recorded_cluster() {
            cluster.set_present(row, is_present, now_ms);
        }
        if let Some(improve) = &mut self.improve {
            improve.set_present(row, is_present);
        }
    }

    /// Sets the healthy pods that each disruption budget has above its minimum. The session then counts its own decisions.
    pub fn set_disruptions_allowed(&mut self, allowed: Vec<i64>) {
        if let Some(cluster) = self.placer.recorded_cluster() {
            cluster.set_disruptions_allowed(allowed);
        }
    }
}
