//! Jobs that wait for quota (`run.wait_for_quota`) instead of being refused.
//!
//! Those of a user in a band are admitted in the order of their submission. Source: the batch scheduler in Tirmazi et
//! al., "Borg: the Next Generation" (EuroSys '20) §3.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Context;
use super::user::{band_of, charge_of_living};
use crate::live::{Amounts, Change, Rejected, State};
use crate::spec::{JobSpec, SpecError};

impl State {
    /// Checks the quota for a new job, and returns whether the job has to wait for it.
    pub(super) fn check_admission(&self, spec: &JobSpec, asked: Amounts) -> Result<bool, Rejected> {
        let (user, band) = (&spec.user, band_of(spec));
        let is_ahead = |&uid: &u64| {
            self.job_of(uid).is_some_and(|it| it.spec.user == *user && band_of(&it.spec) == band)
        };
        // It would take the quota for which the other job waits, and both would wait for ever.
        let mut before = spec.run.start_after.iter().filter_map(|name| self.job(name));
        if !spec.run.wait_for_quota
            && before.any(|it| self.waits_for_quota(it.uid) && is_ahead(&it.uid))
        {
            return Err(SpecError::new(
                "run.wait_for_quota",
                "a job before this one waits for quota, so this one has to",
            )
            .into());
        }
        match self.is_within_quota(user, band, asked) {
            Ok(()) => Ok(spec.run.wait_for_quota && self.queue.held.iter().any(is_ahead)),
            Err(_)
                if spec.run.wait_for_quota
                    && asked.exceeds(&self.granted(user, band)).is_none() =>
            {
                Ok(true)
            }
            Err(refusal) => Err(refusal),
        }
    }

    /// Admits the waiting jobs for which there is quota now.
    pub(super) fn admit_held_jobs(&mut self, context: &mut Context) {
        let mut blocked = BTreeSet::new();
        for uid in self.queue.held.iter().copied().collect::<Vec<_>>() {
            let slot = self.slots[&uid];
            let (job, view) = (self.job_at(slot), self.cell.job(slot));
            let account = (view.user, view.priority.band());
            if job.ended.is_some() || blocked.contains(&account) {
                continue;
            }
            let (user, band, asked) = (job.spec.user.clone(), account.1, charge_of_living(job));
            if self.is_within_quota(&user, band, asked).is_ok() {
                Arc::make_mut(&mut self.queue).held.remove(&uid);
                self.use_quota(&user, band, asked);
                context.change(Change::Job(slot));
            } else if asked.exceeds(&self.granted(&user, band)).is_none() {
                // A job that is larger than a grant that has shrunk holds nobody up.
                blocked.insert(account);
            }
        }
    }
}
