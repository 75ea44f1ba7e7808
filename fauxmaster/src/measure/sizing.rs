//! Lets several runs of a study share the machines or the arrivals with which one of them reaches its offered load.

use anyhow::bail;
use scheduler::Policy;

use super::{Input, Read, Setup, Shape};
use crate::kube::config::policy_by_name;
use crate::work::Size;

impl Setup {
    /// Returns the size that the offered load gives this replay with a seed.
    ///
    /// # Errors
    /// If this is no replay, or the load cannot be reached.
    pub fn size(&self, input: &Input, seed: u64) -> anyhow::Result<Size> {
        let (Shape::Replay(run), Read::History(work)) = (&self.shape, &input.0) else {
            bail!("only a replay has an offered load");
        };
        // No policy is asked. It only matters whether it reclaims resources.
        let policy = policy_by_name(run.policy_name()).or_else(|_| Policy::by_name("best-fit"))?;
        let run = run.settled(work, &policy)?.with_seed(seed);
        let mut work = self.drawn(work, seed)?;
        run.prepare_for(&mut work, run.options_of(policy, run.charge())?)?;
        Ok(work.size(seed))
    }

    /// Returns the setup that takes a size in the place of the one that its own offered load would give.
    #[must_use]
    pub fn with_size(&self, size: Size) -> Self {
        Self { size: Some(size), ..self.clone() }
    }
}
