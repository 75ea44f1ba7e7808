//! Members of a cell, and the keys by which they prove who they are.
//!
//! A member is a replica of the master, a machine or a user. It makes its own key, and the cell keeps the
//! public half. Nothing of that ends by itself, so a cell that was off for a year starts again, and no
//! clock but the leader's matters. Whoever is revoked is out as soon as the entry is applied.
//!
//! A new member shows an invitation: a secret of which the cell keeps only a hash.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::op::Timestamp;
use super::{Capability, State};
use crate::spec::{SpecError, check_name};

/// Length of a public key, or of the hash of a secret, as text: 32 bytes in Base64.
pub const KEY_CHAR_COUNT: usize = 43;

/// Member of a cell. As text: `replica/1`, `machine/m-17` or `user/ann`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Member {
    /// A replica of the master, by its number.
    Replica(u64),
    /// A machine, by its name. In invitations an empty name stands for every machine that has no key yet.
    Machine(String),
    /// A user, by name.
    User(String),
}

impl fmt::Display for Member {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replica(id) => write!(to, "replica/{id}"),
            Self::Machine(name) => write!(to, "machine/{name}"),
            Self::User(name) => write!(to, "user/{name}"),
        }
    }
}

impl From<Member> for String {
    fn from(member: Member) -> Self {
        member.to_string()
    }
}

impl TryFrom<String> for Member {
    type Error = SpecError;

    fn try_from(text: String) -> Result<Self, SpecError> {
        text.parse()
    }
}

impl FromStr for Member {
    type Err = SpecError;

    fn from_str(text: &str) -> Result<Self, SpecError> {
        let wrong = || {
            let problem = format!("{text:?} is not replica/NUMBER, machine/NAME or user/NAME");
            SpecError::new("member", problem)
        };
        let (kind, name) = text.split_once('/').ok_or_else(wrong)?;
        match kind {
            "replica" => match name.parse() {
                Ok(id) if id > 0 => Ok(Self::Replica(id)),
                Ok(_) | Err(_) => Err(wrong()),
            },
            "machine" if name.is_empty() => Ok(Self::Machine(String::new())),
            "machine" => check_name("member", name).map(|()| Self::Machine(name.to_owned())),
            "user" => check_name("member", name).map(|()| Self::User(name.to_owned())),
            _ => Err(wrong()),
        }
    }
}

/// An invitation that was not used up yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// Invited member.
    pub member: Member,
    /// End of the invitation.
    pub until: Timestamp,
    /// Number of times that it can still be used.
    pub uses: u32,
}

/// List of a cell's members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// Whether only those are answered who prove who they are.
    pub needs_proof: bool,
    /// Members by their public keys. A user may have several keys, the others have one.
    pub keys: BTreeMap<String, Member>,
    /// Invitations by the hashes of their secrets.
    pub invitations: BTreeMap<String, Invitation>,
    /// Empty except in the roster that machines are told. It follows from the cell's rights, so it is not stored.
    #[serde(skip)]
    pub overseers: Overseers,
}

/// Users who may look into the tasks of all users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overseers {
    /// Users who may read logs and usage.
    pub reading: BTreeSet<String>,
    /// Users who may run commands in tasks.
    pub entering: BTreeSet<String>,
}

impl Roster {
    /// Iterates over the keys of a member.
    pub fn keys_of<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a str> {
        self.keys.iter().filter(move |(_, holder)| *holder == member).map(|(key, _)| key.as_str())
    }

    /// Returns what machines have to know: the keys of replicas, who command them, and of users, who may
    /// enter their tasks.
    #[must_use]
    pub fn for_machines(&self) -> Self {
        let is_told = |member: &Member| !matches!(member, Member::Machine(_));
        let keys = self.keys.iter().filter(|(_, member)| is_told(member));
        Self {
            needs_proof: self.needs_proof,
            keys: keys.map(|(key, member)| (key.clone(), member.clone())).collect(),
            ..Self::default()
        }
    }
}

/// Change of who belongs to a cell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// Lets whoever knows a secret become a member.
    Invite {
        /// Hash of the secret.
        secret: String,
        /// Invited member.
        member: Member,
        /// Time for which the invitation is good, in milliseconds.
        for_ms: u64,
        /// Number of times that it can be used.
        uses: u32,
    },
    /// Makes the holder of a key a member.
    Admit {
        /// The member.
        member: Member,
        /// Public key.
        key: String,
        /// Hash of the invitation's secret; `None`: the user who asks vouches for the member.
        secret: Option<String>,
    },
    /// Takes all keys and invitations of a member away.
    Revoke {
        /// The member.
        member: Member,
    },
    /// Decides whether only those are answered who prove who they are.
    NeedProof(bool),
}

impl MemberChange {
    /// Checks the change as far as that does not depend on the state.
    pub(super) fn check(&self) -> Result<(), SpecError> {
        match self {
            Self::Invite { secret, uses, .. } => {
                check_key("secret", secret)?;
                if *uses == 0 {
                    return Err(SpecError::new("uses", "must be at least 1"));
                }
                Ok(())
            }
            Self::Admit { member, key, secret } => {
                if *member == Member::Machine(String::new()) {
                    return Err(SpecError::new("member", "a machine needs a name"));
                }
                check_key("key", key)?;
                secret.as_deref().map_or(Ok(()), |secret| check_key("secret", secret))
            }
            Self::Revoke { .. } | Self::NeedProof(_) => Ok(()),
        }
    }
}

/// Checks the form of a public key, or of the hash of a secret.
fn check_key(field: &str, text: &str) -> Result<(), SpecError> {
    let is_of_keys = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    if text.len() == KEY_CHAR_COUNT && text.bytes().all(is_of_keys) {
        return Ok(());
    }
    Err(SpecError::new(field, "is not 32 bytes in Base64"))
}

impl State {
    /// Returns who belongs to the cell.
    #[must_use]
    pub const fn roster(&self) -> &Arc<Roster> {
        &self.roster
    }

    /// Returns the machines that were revoked and not invited again. A machine on a master's host needs no key, and
    /// others could get a new one by a fleet's invitation, so the lack of a key would not keep them out.
    #[must_use]
    pub const fn revoked_machines(&self) -> &Arc<BTreeSet<String>> {
        &self.revoked_machines
    }

    /// Returns who may look into the tasks of all users.
    #[must_use]
    pub fn overseers(&self) -> Overseers {
        let with = |capability| -> BTreeSet<String> {
            let users = self.settings.admins.iter().chain(self.capabilities.keys());
            users.filter(|user| self.may(user, capability)).cloned().collect()
        };
        let entering = with(Capability::AnyJob);
        Overseers { reading: &entering | &with(Capability::ReadAll), entering }
    }
}
