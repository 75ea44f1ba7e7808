//! Limits on disruption: how many more tasks may be evicted or moved.
//!
//! A plan counts as a single moment: all its evictions and moves together stay within a job's
//! [`max_disrupted`](cell::Job::max_disrupted) (Borg §4) and within the disruption budgets of a
//! Kubernetes cluster. So its steps may be carried out at any pace.

use cell::{Cell, JobId};

/// Remaining disruptions under each limit of a cell.
#[derive(Clone, Debug)]
pub struct Disruptions {
    left: Vec<u64>,
    /// Limits that apply to each job, as positions in `left`.
    of_job: Vec<Vec<usize>>,
}

impl Disruptions {
    /// Returns all limits of a cell, unused.
    #[must_use]
    pub fn of(cell: &Cell) -> Self {
        let mut all = Self { left: Vec::new(), of_job: vec![Vec::new(); cell.jobs.len()] };
        for (job, limits) in cell.jobs.iter().zip(&mut all.of_job) {
            if let Some(max) = job.max_disrupted {
                limits.push(all.left.len());
                all.left.push(u64::from(max));
            }
        }
        let Some(objects) = &cell.kube else { return all };
        for budget in &objects.budgets {
            let Some(selector) = &budget.selector else {
                continue;
            };
            for (job, (pod, limits)) in objects.pods.iter().zip(&mut all.of_job).enumerate() {
                // A budget for some pods of a job counts for all of them.
                let live = objects
                    .specs_of(JobId::from_index(job))
                    .map(|spec| &objects.live.specs[spec].pod);
                if pod.namespace == budget.namespace
                    && live.chain([pod]).any(|it| selector.matches(&it.labels))
                {
                    limits.push(all.left.len());
                }
            }
            all.left.push(u64::try_from(budget.allowed).unwrap_or(0));
        }
        all
    }

    /// Returns how many more tasks of a job may be disrupted; [`u64::MAX`] means any number.
    #[must_use]
    pub fn left(&self, job: JobId) -> u64 {
        self.of_job[job.index()].iter().map(|&limit| self.left[limit]).min().unwrap_or(u64::MAX)
    }

    /// Counts a task of a job as disrupted if the limits allow it; returns whether they do.
    #[must_use]
    pub fn take(&mut self, job: JobId) -> bool {
        if self.left(job) == 0 {
            return false;
        }
        self.of_job[job.index()].iter().for_each(|&limit| self.left[limit] -= 1);
        true
    }

    /// Undoes a disruption of a job.
    pub fn give_back(&mut self, job: JobId) {
        self.of_job[job.index()].iter().for_each(|&limit| self.left[limit] += 1);
    }

    /// Returns the positions of the limits that apply to a job in [`all_left`](Self::all_left).
    #[must_use]
    pub fn limits(&self, job: JobId) -> &[usize] {
        &self.of_job[job.index()]
    }

    /// Returns the remaining disruptions under each limit.
    #[must_use]
    pub fn all_left(&self) -> &[u64] {
        &self.left
    }
}

#[cfg(test)]
mod tests {
    use cell::spec::CellBuilder;

    use super::*;

    #[test]
    fn a_job_is_disrupted_as_often_as_it_allows() {
        let mut builder = CellBuilder::default();
        for (name, max) in [("one", "1"), ("none", "0"), ("any", "null")] {
            let job = format!(
                r#"{{"name": "{name}", "user": "u", "priority": 0, "count": 3,
                    "limit": {{"cpu": 1, "ram": 1}}, "max_disrupted": {max}}}"#
            );
            builder.add_job(&serde_json::from_str(&job).unwrap()).unwrap();
        }
        let mut limits = Disruptions::of(&builder.finish());
        let [one, none, any] = [0, 1, 2].map(JobId::from_index);
        assert!(limits.take(one) && !limits.take(one) && !limits.take(none));
        limits.give_back(one);
        assert!(limits.take(one) && limits.take(any) && limits.take(any));
        assert_eq!((limits.left(any), limits.left(one)), (u64::MAX, 0));
    }
}
