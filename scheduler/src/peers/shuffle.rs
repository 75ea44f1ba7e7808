//! How many machines a policy looks at that visits them in a random order, with a new order for each decision.

/// The number of feasible machines to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Only the first one.
    First,
    /// The number that Nomad looks at. Its final score and its skipping also apply,
    /// see [`super::nomad`].
    Nomad,
}
