//! Quota: granting it, and checking requests against it.

use crate::band::Band;
use crate::live::State;
use crate::live::outcome::{Done, Outcome, Rejected};
use crate::live::quota::{Amounts, Quota};
use crate::spec::SpecError;

impl State {
    pub(super) fn set_quota(&mut self, quota: &Quota) -> Outcome {
        if quota.band == Band::Free {
            return Err(
                SpecError::new("band", "every user has infinite quota in the free band").into()
            );
        }
        if quota.band.is_prod() {
            self.is_within_the_cell(quota)?;
        }
        self.put_quota(quota.clone());
        Ok(Done::Done)
    }

    /// Checks that the production quota of all users together does not exceed what the cell has
    /// (Borg §2.5).
    fn is_within_the_cell(&self, quota: &Quota) -> Result<(), Rejected> {
        let others = self.quotas.iter().filter(|((user, band), other)| {
            let is_same = *user == quota.user && *band == quota.band;
            let is_over = other.until.is_some_and(|until| until <= self.now);
            band.is_prod() && !is_same && !is_over
        });
        let asked = others.fold(quota.amounts, |sum, (_, other)| sum.plus(other.amounts));
        let machines = self.machines.iter().zip(&self.cell.machines);
        let capacity = machines
            .filter(|(record, _)| !record.is_removed)
            .fold(Amounts::default(), |sum, (_, machine)| {
                sum.plus(Amounts::of_capacity(&machine.capacity))
            });
        // A cell that does not state its disks does not limit disk.
        let states_disk = self.cell.machines.iter().any(|machine| machine.capacity.disk.is_some());
        let checked = if states_disk { asked } else { Amounts { disk_bytes: 0, ..asked } };
        match checked.exceeds(&capacity) {
            None => Ok(()),
            Some(resource) => Err(Rejected::MoreThanTheCell {
                resource: resource.to_owned(),
                asked: amount(&checked, resource),
                capacity: amount(&capacity, resource),
            }),
        }
    }

    /// Checks that a user's jobs in a band may ask for this much more.
    pub(super) fn is_within_quota(
        &self,
        user: &str,
        band: Band,
        more: Amounts,
    ) -> Result<(), Rejected> {
        if band == Band::Free || !self.settings.needs_quota || more == Amounts::default() {
            return Ok(());
        }
        let used = self.quota_used(user, band).plus(self.surge_quota(user, band));
        let granted = self.granted(user, band);
        // Only resources of which more is asked for are checked: a grant may have shrunk below what
        // is in use.
        let checked = Amounts {
            cpu_milli: if more.cpu_milli > 0 { used.cpu_milli + more.cpu_milli } else { 0 },
            ram_bytes: if more.ram_bytes > 0 { used.ram_bytes + more.ram_bytes } else { 0 },
            disk_bytes: if more.disk_bytes > 0 { used.disk_bytes + more.disk_bytes } else { 0 },
            gpu_milli: if more.gpu_milli > 0 { used.gpu_milli + more.gpu_milli } else { 0 },
        };
        match checked.exceeds(&granted) {
            None => Ok(()),
            Some(resource) => Err(Rejected::Quota {
                user: user.to_owned(),
                band: band.name().to_owned(),
                resource: resource.to_owned(),
                asked: amount(&more, resource),
                granted: amount(&granted, resource),
                used: amount(&used, resource),
            }),
        }
    }

    pub(super) fn granted(&self, user: &str, band: Band) -> Amounts {
        let quota = self.quotas.get(&(user.to_owned(), band));
        let valid = quota.filter(|quota| quota.until.is_none_or(|until| self.now < until));
        valid.map_or(Amounts::default(), |quota| quota.amounts)
    }
}

fn amount(amounts: &Amounts, resource: &str) -> u64 {
    match resource {
        "cpu" => amounts.cpu_milli,
        "ram" => amounts.ram_bytes,
        "disk" => amounts.disk_bytes,
        _ => amounts.gpu_milli,
    }
}
