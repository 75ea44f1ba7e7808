//! Says what keeps a waiting task from the free resources of the cell.

use replay::watch::Demand;

use super::observer::Stuck;
use super::waiting::{Resource, Weight};
use crate::explorer::Fit;
use crate::number::counted;

fn shown(resource: Resource, amount: u64) -> String {
    Weight::Of(resource).range(std::iter::once(amount))
}

impl Stuck {
    pub(super) fn sentences(&self) -> [String; 2] {
        let request: Vec<String> =
            self.needed().map(|resource| shown(resource, resource.in_demand(self.need))).collect();
        let gang = if self.gang_size > 1 {
            format!(" for each of {} that start together", counted(self.gang_size, "task"))
        } else {
            String::new()
        };
        [
            format!("The job “{}” waits for {}{gang}.", self.job, request.join(", ")),
            self.lack_of_room().unwrap_or_else(|| self.other_cause()),
        ]
    }

    /// Returns the resource of which the fewest machines have enough, if the task fits nowhere.
    pub(super) fn rarest_resource(&self) -> Option<Resource> {
        self.lack_of_room()?;
        self.needed().min_by_key(|&resource| self.enough_count(resource))
    }

    fn needed(&self) -> impl Iterator<Item = Resource> {
        Resource::ALL.into_iter().filter(|resource| resource.in_demand(self.need) > 0)
    }

    fn has_enough(&self, free: Demand, resource: Resource) -> bool {
        resource.in_demand(free) >= resource.in_demand(self.need)
    }

    fn enough_count(&self, resource: Resource) -> usize {
        self.free.iter().filter(|&&free| self.has_enough(free, resource)).count()
    }

    /// Returns `None` if the cell has room for the whole gang, and some machine for the task.
    fn lack_of_room(&self) -> Option<String> {
        let amounts =
            |resource: Resource| self.free.iter().map(move |&free| resource.in_demand(free));
        let total = |resource| amounts(resource).sum::<u64>();

        let is_lacking = |&resource: &Resource| {
            total(resource) < resource.in_demand(self.need).saturating_mul(self.gang_size)
        };
        if let Some(resource) = self.needed().find(is_lacking) {
            return Some(match total(resource) {
                0 => format!("The cell has no free {}.", resource.name()),
                amount => format!("The whole cell has only {} free.", shown(resource, amount)),
            });
        }
        if let Some(resource) = self.needed().find(|&resource| self.enough_count(resource) == 0) {
            return Some(format!(
                "The cell has {} free, but no machine has more than {} free.",
                shown(resource, total(resource)),
                shown(resource, amounts(resource).max()?)
            ));
        }
        if self
            .free
            .iter()
            .any(|&free| self.needed().all(|resource| self.has_enough(free, resource)))
        {
            return None;
        }
        let count = |resource: Resource| {
            format!(
                "enough {} on {}",
                resource.name(),
                counted(self.enough_count(resource), "machine")
            )
        };
        Some(format!(
            "There is {}, but no machine has enough of each.",
            self.needed().map(count).collect::<Vec<_>>().join(" and ")
        ))
    }

    fn other_cause(&self) -> String {
        let holder = "the queue discipline, a hook or the scheduler's delay holds the job back";
        let cause = match &self.fit {
            Fit::Nowhere(reason) => {
                return format!(
                    "Some machines have that much free, but the scheduler says: “{reason}”"
                );
            }
            Fit::Machines(_) if self.gang_size > 1 => format!(
                "The cell has that much free, so either the gang does not fit as a whole, or {holder}."
            ),
            Fit::Machines(_) => format!("There is room for it, so {holder}."),
        };
        let oldest =
            self.oldest_job.as_ref().map(|job| format!(" The job “{job}” has waited the longest."));
        cause + &oldest.unwrap_or_default()
    }
}
