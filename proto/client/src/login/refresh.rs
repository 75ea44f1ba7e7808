//! Keeps the addresses and keys of a cell's replicas up to date in the user's login.
//!
//! In: a connection on which a replica has just answered. Out: the keys that this process trusts, and the login's file.
//! Only what the cell's leader confirms is taken over, so a replica that is behind, cut off or removed changes nothing.
//! A refresh never fails a command.

use std::io;
use std::time::Duration;

use cell::live::{Member, Roster};
use proto::members::{JoinQuery, Joined};
use proto::operate::{ReplicaChange, ReplicaList, ReplicasQuery};
use proto::wire;
use proto::wire::cell_client::CellClient;
use proto::wire::entrance_client::EntranceClient;
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;

use super::{Login, lock_for};
use crate::membership::NO_SECRET;
use crate::{Membership, answer, is_local};

/// Time after which a process that still runs refreshes its login again. Borglets ask for the keys as often.
pub(crate) const REFRESH_EVERY: Duration = Duration::from_secs(60);

/// Longest time for which a refresh holds a command up. Our choice.
pub(crate) const REFRESH_MAX: Duration = Duration::from_secs(2);

/// The replicas of a cell, as its leader confirms them.
struct Replicas {
    addresses: Vec<String>,
    /// Keys of replicas and users.
    roster: Roster,
}

impl Login {
    /// Refreshes the login through the replica at `address`, unless that was done lately. Returns whether the login is
    /// up to date now.
    pub(crate) async fn refresh(
        &self,
        address: &str,
        channel: Channel,
        patience: Duration,
    ) -> bool {
        if self.known().refreshed_at.is_some_and(|at| at.elapsed() < REFRESH_EVERY) {
            return true;
        }
        let Ok(Some(replicas)) = timeout(patience, self.ask_for_replicas(channel)).await else {
            return false;
        };
        self.learn_keys(&replicas.roster, |member| !matches!(member, Member::Machine(_)));

        let mut known = self.known();
        known.refreshed_at = Some(Instant::now());
        let Some(new) = refreshed(&known.membership, replicas, address) else { return true };
        if let Err(error) = self.save(&known.membership, &new) {
            let problem = format!(
                "the cell's replicas have changed, but {} cannot be updated ({error}); this login works only while one of \
                 its old replicas does",
                self.note.display()
            );
            terminal::note("warning", &problem);
        }
        known.membership = new;
        true
    }

    /// Asks for addresses and keys in one round trip. The leader lists the addresses. The keys come from a linearizable
    /// read, and only if the cell knows this login's key, which another cell at the same address does not.
    async fn ask_for_replicas(&self, channel: Channel) -> Option<Replicas> {
        let addresses = async {
            let query = ReplicasQuery { user: "nobody".to_owned(), change: ReplicaChange::List };
            let message = wire::ReplicasRequest::try_from(query).map_err(drop)?;
            let reply = CellClient::new(channel.clone()).replicas(message).await;
            let list: ReplicaList = answer(reply).map_err(drop)?;
            Ok::<_, ()>(list.replicas.into_iter().map(|replica| replica.client_address).collect())
        };
        let roster = async {
            let query = JoinQuery {
                secret: NO_SECRET.to_owned(),
                member: self.member.clone(),
                key: self.trust.public().to_owned(),
            };
            let message = wire::JoinRequest::try_from(query).map_err(drop)?;
            let reply = EntranceClient::new(channel.clone()).join(message).await;
            answer(reply).map(|joined: Joined| joined.roster).map_err(drop)
        };
        let (addresses, roster) = tokio::try_join!(addresses, roster).ok()?;
        Some(Replicas { addresses, roster })
    }

    /// Replaces the login's file, unless another command has written or removed the file since it held `old`.
    fn save(&self, old: &Membership, new: &Membership) -> io::Result<()> {
        let lock = lock_for(&self.note)?;
        // Without locks in the file system, the comparison below still catches all but simultaneous commands.
        let is_taken = matches!(lock.try_lock(), Err(std::fs::TryLockError::WouldBlock));
        // The file does not hold all of a roster.
        let as_saved = Membership { roster: old.roster.for_machines(), ..old.clone() };
        if is_taken || Membership::read(&self.note)? != Some(as_saved) {
            return Ok(());
        }
        new.keep(&self.note)
    }

    /// Trusts the keys in `roster` for the chosen members, and keeps the keys of all other members.
    pub(super) fn learn_keys(&self, roster: &Roster, is_chosen: impl Fn(&Member) -> bool) {
        let _one_at_a_time = self.known();
        let mut trusted = Roster::clone(&self.trust.roster());
        trusted.keys.retain(|_, member| !is_chosen(member));
        let chosen = roster.keys.iter().filter(|(_, member)| is_chosen(member));
        trusted.keys.extend(chosen.map(|(key, member)| (key.clone(), member.clone())));
        self.trust.learn(&trusted.into());
    }
}

fn replica_keys(roster: &Roster) -> Vec<&String> {
    let replicas = roster.keys.iter().filter(|(_, member)| matches!(member, Member::Replica(_)));
    replicas.map(|(key, _)| key).collect()
}

/// Returns a login with the present replicas; `None` if it has them already. `reached` is the address that has answered.
fn refreshed(old: &Membership, replicas: Replicas, reached: &str) -> Option<Membership> {
    let Replicas { addresses, roster } = replicas;
    let old_keys = replica_keys(&old.roster);
    let new_keys = replica_keys(&roster);
    if new_keys.is_empty() {
        return None;
    }

    let mut masters = old.masters.clone();
    // An address that the cell does not list may be a tunnel to a replica, so it stays until a replica leaves.
    if old_keys.iter().any(|key| !new_keys.contains(key)) {
        masters.retain(|address| address == reached || addresses.contains(address));
    }
    // From another machine, a replica's loopback address would lead to a different cell.
    let is_on_this_machine = is_local(reached) && addresses.iter().any(|listed| listed == reached);
    for address in addresses {
        if !masters.contains(&address) && (is_on_this_machine || !is_local(&address)) {
            masters.push(address);
        }
    }
    if masters.is_empty() {
        masters.push(reached.to_owned());
    }

    let has_changed = masters != old.masters || new_keys != old_keys;
    has_changed.then(|| Membership { masters, roster, ..old.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roster(replicas: &[u64]) -> Roster {
        let keys = replicas.iter().map(|&id| (format!("key-{id}"), Member::Replica(id)));
        Roster { keys: keys.collect(), ..Roster::default() }
    }

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    /// Returns the new addresses of a login that has these addresses and the keys of replicas 1 and 2, and has reached the
    /// cell at its first address.
    fn addresses_after(masters: &str, listed: &str, replicas: &[u64]) -> Option<String> {
        let old = Membership {
            cell: "lab".to_owned(),
            member: Member::User("ann".to_owned()),
            invitation: String::new(),
            masters: words(masters),
            roster: roster(&[1, 2]),
        };
        let present = Replicas { addresses: words(listed), roster: roster(replicas) };
        let new = refreshed(&old, present, &old.masters[0])?;
        assert_eq!(new.roster, roster(replicas));
        Some(new.masters.join(" "))
    }

    #[test]
    fn a_login_follows_replicas_that_join_and_leave() {
        assert_eq!(addresses_after("a:1 b:1", "a:1 b:1", &[1, 2]), None);
        assert_eq!(addresses_after("a:1 b:1", "a:1 b:1 c:1", &[1, 2, 3]).unwrap(), "a:1 b:1 c:1");
        assert_eq!(addresses_after("a:1 b:1", "a:1 c:1", &[1, 3]).unwrap(), "a:1 c:1");
        assert_eq!(addresses_after("a:1 b:1", "a:1 b:1", &[1, 3]).unwrap(), "a:1 b:1");
        assert_eq!(addresses_after("a:1 b:1", "a:1", &[]), None, "it would trust nobody");
    }

    #[test]
    fn a_login_keeps_its_tunnels_and_learns_no_loopback_address_of_another_machine() {
        let tunnels = "localhost:1 localhost:2";
        assert_eq!(addresses_after(tunnels, "127.0.0.1:7 0.0.0.0:8", &[1, 2]), None);
        assert_eq!(addresses_after(tunnels, "a:1", &[1]).unwrap(), "localhost:1 a:1");
        let local = "127.0.0.1:7 127.0.0.1:8";
        assert_eq!(addresses_after("127.0.0.1:7", local, &[1, 2]).unwrap(), local);
    }
}
