//! Registers the machine and its packages with the master, again whenever the packages change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use callers::Connector;
use cell::live::{Member, MemberChange, Op, Overseers, Roster};
use cell::spec::MachineSpec;
use client::{Client, Config, Error, Session};
use tokio::sync::watch;

use crate::members::Members;

const BACK_OFF_FIRST: Duration = Duration::from_millis(100);
const BACK_OFF_MAX: Duration = Duration::from_secs(10);

/// Time between two questions who belongs to the cell.
const MEMBERS_EVERY: Duration = Duration::from_secs(60);

/// The description of this machine for the master.
#[derive(Clone, Debug)]
pub(crate) struct Registration {
    pub masters: Vec<String>,
    pub user: String,
    pub spec: MachineSpec,
    /// The address under which the master reaches this borglet.
    pub address: String,
    pub members: Members,
}

/// Registers the machine, and again after each change of its packages. Failed attempts are repeated
/// after a pause that doubles each time.
pub(crate) async fn keep(
    mut registration: Registration,
    mut packages: watch::Receiver<BTreeSet<String>>,
) {
    let mut back_off = BACK_OFF_FIRST;
    loop {
        registration.spec.packages = packages.borrow_and_update().clone();
        match registration.register().await {
            Ok(()) => {
                tracing::info!(
                    machine = registration.spec.name,
                    "registered machine with the master"
                );
                back_off = BACK_OFF_FIRST;
                let (mut pause, mut after_failure) = (Duration::ZERO, BACK_OFF_FIRST);
                loop {
                    tokio::select! {
                        changed = packages.changed() => match changed {
                            Ok(()) => break,
                            Err(_) => return,
                        },
                        () = tokio::time::sleep(pause) => {
                            pause = MEMBERS_EVERY;
                            if !registration.settle_members().await {
                                // A cell that has just begun has no members yet.
                                pause = after_failure;
                                after_failure = (after_failure * 2).min(MEMBERS_EVERY);
                            }
                        }
                    }
                }
            }
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot register machine with the master; trying again"
                );
                if matches!(error, Error::Refused(_)) {
                    // The machine may have been revoked while its borglet was off.
                    registration.settle_members().await;
                }
                tokio::time::sleep(back_off).await;
                back_off = (back_off * 2).min(BACK_OFF_MAX);
            }
        }
    }
}

impl Registration {
    /// Returns a client of the cell. Machines begin at different replicas, so that these share the watches.
    pub(crate) fn client(&self) -> Client {
        let connector = Connector::new(Arc::clone(&self.members.trust));
        let mut masters = self.masters.clone();
        masters.rotate_left(
            self.spec.name.bytes().map(usize::from).sum::<usize>() % self.masters.len(),
        );
        Client::new(Config { connector, ..Config::patient(&masters) })
    }

    /// Registers the machine, under its own name or that of the user who vouches for it.
    async fn register(&self) -> Result<(), Error> {
        let own = format!("machine/{}", self.spec.name);
        let (first, second) =
            if self.members.is_invited { (&own, &self.user) } else { (&self.user, &own) };
        match self.add(first).await {
            Ok(()) => Ok(()),
            Err(error) => self.add(second).await.map_err(|_| error),
        }
    }

    async fn add(&self, user: &str) -> Result<(), Error> {
        let machines = vec![(self.spec.clone(), self.address.clone())];
        let mut session = Session::open(self.client(), user).await?;
        session.change(Op::AddMachines { machines }).await.map(drop)
    }

    /// Makes the machine a member of the cell by its key, so that it can prove who it is once the cell needs
    /// that, and learns who else belongs. The leader tells that by itself, but only if this machine knows its key.
    /// Returns whether it did.
    async fn settle_members(&self) -> bool {
        let member = Member::Machine(self.spec.name.clone());
        let ask = || client::newest_roster(&self.masters, Arc::clone(&self.members.trust), &member);
        let before = self.members.trust.roster();
        let known = match ask().await {
            Err(Error::Rejected(_)) => match self.vouch(member.clone()).await {
                Ok(()) => ask().await,
                Err(error) => {
                    self.forget_users();
                    Err(error)
                }
            },
            known => known,
        };
        match known {
            // A roster that the leader sent during this question may be newer than the answer, so it stays.
            Ok(roster) => self.members.change(|now| (*now == *before).then_some(roster)),
            Err(error) => {
                tracing::debug!(%error, "the master does not know this machine's key");
                return false;
            }
        }
        true
    }

    /// Forgets the keys and rights of users, because a machine that is no member does not hear who is revoked.
    fn forget_users(&self) {
        self.members.change(|known| {
            let mut roster = Roster { overseers: Overseers::default(), ..known.clone() };
            roster.keys.retain(|_, member| !matches!(member, Member::User(_)));
            if !roster.keys.is_empty() {
                tracing::warn!(
                    "the cell refuses this machine's key; `borgcfg machines invite` lets it in"
                );
            }
            Some(roster)
        });
    }

    async fn vouch(&self, member: Member) -> Result<(), Error> {
        let key = self.members.trust.public().to_owned();
        let change = MemberChange::Admit { member, key, secret: None };
        let mut session = Session::open(self.client(), &self.user).await?;
        session.change(Op::Members(change)).await.map(drop)
    }
}
