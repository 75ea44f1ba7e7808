//! Fair Tree over one level of accounts: all users of an account that has used less of its share rank before those of one
//! that has used more.
//!
//! Source: Slurm's "Fair Tree Fairshare Algorithm".

use std::collections::BTreeMap;

/// What a user has used, and deserves beside the others of the account.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    pub usage: f64,
    pub weight: u32,
}

/// Returns each user's rank from the last, over the number of users. An account is its weight and its users.
///
/// Accounts that tie rank their users together, and users that tie share the better rank.
pub(super) fn factors<K: Copy + Ord>(accounts: &[(u32, Vec<(K, Share)>)]) -> BTreeMap<K, f64> {
    let mut ranked: Vec<([f64; 2], K)> = Vec::new();
    for (weight, users) in accounts {
        let usage: f64 = users.iter().map(|it| it.1.usage).sum();
        let weights: f64 = users.iter().map(|it| f64::from(it.1.weight)).sum();
        // These are the inverse of Slurm's level fairshare, which is infinite without usage.
        let within = |it: &Share| it.usage / usage.max(1.0) * weights / f64::from(it.weight);
        ranked
            .extend(users.iter().map(|(key, it)| ([usage / f64::from(*weight), within(it)], *key)));
    }
    ranked.sort_by(|a, b| a.0[0].total_cmp(&b.0[0]).then(a.0[1].total_cmp(&b.0[1])));
    let mut factors = BTreeMap::new();
    for tied in ranked.chunk_by(|a, b| a.0 == b.0) {
        let factor = (ranked.len() - factors.len()) as f64 / ranked.len() as f64;
        factors.extend(tied.iter().map(|it| (it.1, factor)));
    }
    factors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_user_of_a_busy_account_ranks_behind_all_of_another() {
        let user = |name, usage| (name, Share { usage, weight: 1 });
        let tree = |weight| {
            [
                (weight, vec![user("idle", 0.0), user("busy", 900.0)]),
                (1, vec![user("a", 300.0), user("b", 100.0), user("c", 100.0)]),
            ]
        };
        let equal = [("b", 1.0), ("c", 1.0), ("a", 0.6), ("idle", 0.4), ("busy", 0.2)];
        assert_eq!(factors(&tree(1)), equal.into());
        let doubled = [("idle", 1.0), ("busy", 0.8), ("b", 0.6), ("c", 0.6), ("a", 0.2)];
        assert_eq!(factors(&tree(2)), doubled.into());
    }
}
