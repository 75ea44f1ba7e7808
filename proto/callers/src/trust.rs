//! The keys that a program knows: its own, and those of the cell's members.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cell::live::{Member, Overseers, Roster, Timestamp};
use ring::signature::Ed25519KeyPair;
use rustls::pki_types::ServerName;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsStream;
use tonic::Extensions;

use crate::key::pair_of;
use crate::tls::Tls;
use crate::{Caller, Key, Security, key};

/// Longest time for a handshake.
pub(crate) const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// Time for which callers without proof are remembered.
const REMEMBERED: Duration = Duration::from_secs(3_600);

/// Maximum number of callers without proof that are remembered.
const STRANGER_COUNT_MAX: usize = 1_000;

/// The servers that a client means.
#[derive(Clone, Debug, Default)]
pub enum Server {
    /// Any replica of the master.
    #[default]
    AnyReplica,
    /// The replica with this number.
    Replica(u64),
    /// The borglet of one of these machines.
    Machines(Arc<BTreeSet<String>>),
}

/// Proof of who the program at the other end of a connection is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Proof {
    /// Nothing. The connection comes from this address.
    Nothing(IpAddr),
    /// The kernel names the user.
    Kernel(Caller),
    /// The program holds the private half of this key.
    Key(String),
}

/// This program's key, and the members of the cell, shared by all connections.
#[derive(Debug)]
pub struct Trust {
    public: String,
    pub(crate) tls: Tls,
    /// Signs bearer tokens.
    pub(crate) signer: Ed25519KeyPair,
    /// Choice of the command line; the cell may demand more.
    security: Security,
    roster: RwLock<Arc<Roster>>,
    /// The part of the roster that machines are told.
    told: watch::Sender<Arc<Roster>>,
    strangers: Mutex<BTreeMap<Proof, (u32, SystemTime)>>,
    /// Number of changes of the roster.
    change_count: AtomicU64,
}

impl Trust {
    /// Returns the trust of a program that knows nobody yet.
    ///
    /// # Errors
    /// If the key cannot be used.
    pub fn new(key: &Key, security: Security) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            public: key.public(),
            tls: Tls::new(key)?,
            signer: pair_of(&key.private)?,
            security,
            roster: RwLock::default(),
            told: watch::Sender::new(Arc::default()),
            strangers: Mutex::default(),
            change_count: AtomicU64::new(0),
        }))
    }

    /// Returns the public half of this program's key.
    #[must_use]
    pub fn public(&self) -> &str {
        &self.public
    }

    /// Returns whether only those are answered who prove who they are.
    #[must_use]
    pub fn needs_proof(&self) -> bool {
        self.security == Security::Required || self.roster().needs_proof
    }

    /// Returns the members that are known.
    #[must_use]
    pub fn roster(&self) -> Arc<Roster> {
        Arc::clone(&self.roster.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns a channel that holds what machines have to know of the members.
    #[must_use]
    pub fn for_machines(&self) -> watch::Receiver<Arc<Roster>> {
        self.told.subscribe()
    }

    /// Replaces the members that are known. Connections of somebody who is no longer among them end.
    pub fn learn(&self, roster: &Arc<Roster>) {
        *self.roster.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(roster);
        self.change_count.fetch_add(1, Ordering::Release);
        // A new member calls with its key before the cell knows that.
        let is_member =
            |proof: &Proof| matches!(proof, Proof::Key(key) if roster.keys.contains_key(key));
        self.strangers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|proof, _| !is_member(proof));
        let told = Roster { needs_proof: self.needs_proof(), ..roster.for_machines() };
        self.tell_machines(|before| Roster { overseers: before.overseers.clone(), ..told });
    }

    /// Sets whom machines let into the tasks of all users.
    pub fn set_overseers(&self, overseers: Overseers) {
        if self.told.borrow().overseers != overseers {
            self.tell_machines(|before| Roster { overseers, ..before.clone() });
        }
    }

    fn tell_machines(&self, change: impl FnOnce(&Roster) -> Roster) {
        self.told.send_if_modified(|before| {
            let told = change(before);
            let is_new = **before != told;
            if is_new {
                *before = Arc::new(told);
            }
            is_new
        });
    }

    /// Returns who is at the other end of a connection.
    pub(crate) fn caller(&self, proof: &Proof) -> Caller {
        match proof {
            Proof::Nothing(_) => Caller::Unknown,
            Proof::Kernel(caller) => caller.clone(),
            Proof::Key(key) => match self.roster().keys.get(key) {
                None => Caller::Unknown,
                Some(Member::Replica(id)) => Caller::Replica(*id),
                Some(Member::Machine(name)) => Caller::Machine(name.clone()),
                Some(Member::User(name)) => Caller::User(name.clone()),
            },
        }
    }

    /// Returns the number of changes of the roster.
    pub(crate) fn change_count(&self) -> u64 {
        self.change_count.load(Ordering::Acquire)
    }

    /// Returns whether the sender of a request holds this key, or is known to the kernel of this machine.
    #[must_use]
    pub fn is_holder(proofs: &Extensions, key: &str) -> bool {
        match proofs.get::<Proof>() {
            Some(Proof::Key(proven)) => proven == key,
            Some(Proof::Kernel(caller)) => *caller != Caller::Unknown,
            Some(Proof::Nothing(_)) | None => false,
        }
    }

    /// Proves both ends of a connection to a server.
    pub(crate) async fn greet(
        &self,
        stream: TcpStream,
        server: &Server,
    ) -> io::Result<TlsStream<TcpStream>> {
        let nameless = ServerName::IpAddress(IpAddr::from([0, 0, 0, 0]).into());
        let stream = timeout(HANDSHAKE_MAX, self.tls.client.connect(nameless, stream)).await??;
        let stream = TlsStream::from(stream);
        let is_meant = match key_of(&stream).and_then(|key| self.roster().keys.get(&key).cloned()) {
            Some(Member::Replica(id)) => match server {
                Server::AnyReplica => true,
                Server::Replica(meant) => *meant == id,
                Server::Machines(_) => false,
            },
            Some(Member::Machine(name)) => {
                matches!(server, Server::Machines(meant) if meant.contains(&name))
            }
            Some(Member::User(_)) | None => false,
        };
        if self.needs_proof() && !is_meant {
            let why = "whoever answers there does not prove to be the one that is meant";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        Ok(stream)
    }

    /// Remembers a caller who was answered without proof.
    pub(crate) fn met(&self, proof: &Proof) {
        let mut strangers = self.strangers.lock().unwrap_or_else(PoisonError::into_inner);
        if strangers.len() < STRANGER_COUNT_MAX || strangers.contains_key(proof) {
            let entry = strangers.entry(proof.clone()).or_insert((0, UNIX_EPOCH));
            *entry = (entry.0.saturating_add(1), SystemTime::now());
        }
    }

    /// Returns who came without proof in the last hour, with the number of their requests
    /// and the time of the last one.
    #[must_use]
    pub fn strangers(&self) -> Vec<(String, u32, Timestamp)> {
        let mut strangers = self.strangers.lock().unwrap_or_else(PoisonError::into_inner);
        strangers.retain(|_, (_, last)| last.elapsed().is_ok_and(|since| since < REMEMBERED));
        let at = |time: SystemTime| {
            let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
            Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
        };
        let name = |proof: &Proof| match proof {
            Proof::Nothing(address) => address.to_string(),
            Proof::Key(_) | Proof::Kernel(_) => self.name_by(proof),
        };
        let unknown = strangers.iter().filter(|(proof, _)| self.caller(proof) == Caller::Unknown);
        unknown.map(|(proof, &(count, last))| (name(proof), count, at(last))).collect()
    }
}

/// Returns the key of the program at the other end.
pub(crate) fn key_of(stream: &TlsStream<TcpStream>) -> Option<String> {
    let (_, connection) = stream.get_ref();
    key::text_of(connection.peer_certificates()?.first()?)
}
