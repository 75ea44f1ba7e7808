//! Switches that change how long a decision takes, and never the decision.

/// Switches for optimisations of a pass. None of them changes the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Speed {
    /// Tasks of an equivalence class share one table of scores. If off, each task is scored anew.
    pub equivalence: bool,
    /// Tables of scores are kept, and only changed hosts are scored again. If off, a table is kept
    /// only while successive tasks in the queue are of its class.
    pub cache: bool,
    /// The best host is found through an index. If off, all scores are scanned.
    pub index: bool,
}

impl Default for Speed {
    fn default() -> Self {
        Self { equivalence: true, cache: true, index: true }
    }
}
