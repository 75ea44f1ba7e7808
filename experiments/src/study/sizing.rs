//! Sizes the cell once per seed. An offered load that adjusted each run by itself would give the runs that a study compares
//! other machines or other arrivals.

use std::collections::BTreeMap;

use super::lab::{Lab, Request, option_of};
use crate::output::sha256;

/// The options that choose the workload and its load. Runs that differ in these are meant to have other sizes.
const OF_WORKLOAD: [&str; 6] = ["offered-load", "trace", "from", "for", "until", "load"];

/// The options that cannot change the demand, unless reservations follow usage.
const OF_SCHEDULER: [&str; 3] = ["policy", "queue", "preemption"];

/// Lets each request take the size of the first one with its workload and its load, where its own may differ.
pub(super) fn share(requests: &mut [Request], lab: &Lab<'_>) {
    let mut firsts: BTreeMap<Vec<String>, Request> = BTreeMap::new();
    for request in requests {
        let setup = lab.setup_of(request);
        let Some(run) = setup.replay().filter(|run| run.offered_load().is_some()) else { continue };
        let is_of_workload = |argument: &&String| OF_WORKLOAD.contains(&option_of(argument));
        let workload = request.arguments.iter().filter(is_of_workload).cloned().collect();
        let first = firsts.entry(workload).or_insert_with(|| request.clone());

        let of_demand = |request: &Request| {
            let counts = |argument: &&String| {
                run.reclaim.is_some() || !OF_SCHEDULER.contains(&option_of(argument))
            };
            Vec::from_iter(request.arguments.iter().filter(counts).cloned())
        };
        if of_demand(first) != of_demand(request) {
            *request = lab.sized_like(request.clone(), first.all_arguments());
        }
    }
}

/// Returns the hash of a request that takes the size of the replay with these arguments.
pub(super) fn hash(own: &str, arguments: &[String]) -> String {
    sha256(format!("{own} {arguments:?}").as_bytes())
}
