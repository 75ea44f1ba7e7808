//! Members of a cell: the list for operators, what machines are told, and how new members join.

use cell::live::{Invitation, Member, Overseers, Roster, Timestamp};

use crate::error::WireError;
use crate::field::{Field, List, message, part};
use crate::limits::{MEMBER_COUNT_MAX, list, name};
use crate::reply::reply;
use crate::wire;

/// Question who belongs to the cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersQuery {
    /// Member whose keys are asked for; `None` for all members.
    pub member: Option<Member>,
}

/// Members of the cell, and callers who came without proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberList {
    /// Members with their keys; without the invitations.
    pub roster: Roster,
    /// Invitations that were not used up yet.
    pub invitations: Vec<Invitation>,
    /// Callers that this replica could not tell from others in the last hour.
    pub strangers: Vec<Stranger>,
}

/// Callers who came without proof, from one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stranger {
    /// Address of their machine, without a port; or words that name an unknown key or account.
    pub address: String,
    /// Number of their requests.
    pub count: u32,
    /// Time of the last one.
    pub last: Timestamp,
}

/// Request of somebody who has an invitation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinQuery {
    /// Secret of the invitation.
    pub secret: String,
    /// New member.
    pub member: Member,
    /// Public key of the new member.
    pub key: String,
}

/// Answer to a new member: the cell and the keys that it has to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    /// Name of the cell.
    pub cell: String,
    /// Keys of replicas and of users.
    pub roster: Roster,
}

fn read_member(field: &str, text: &str) -> Result<Member, WireError> {
    text.parse().map_err(|error: cell::spec::SpecError| WireError::new(field, error.problem))
}

impl Field<String> for Member {
    fn write(self, field: &str) -> Result<String, WireError> {
        name(field, self.to_string())
    }

    fn read(field: &str, wire: String) -> Result<Self, WireError> {
        read_member(field, &name(field, wire)?)
    }
}

impl Field<Option<String>> for Option<Member> {
    fn write(self, field: &str) -> Result<Option<String>, WireError> {
        self.map(|member| member.write(field)).transpose()
    }

    fn read(field: &str, wire: Option<String>) -> Result<Self, WireError> {
        wire.map(|wire| Member::read(field, wire)).transpose()
    }
}

/// A key, and the member to whom it belongs.
pub(crate) struct Holder(pub Member, pub String);

impl TryFrom<Holder> for wire::Member {
    type Error = WireError;

    fn try_from(own: Holder) -> Result<Self, WireError> {
        Ok(Self { name: own.0.write("name")?, key: name("key", own.1)? })
    }
}

impl TryFrom<wire::Member> for Holder {
    type Error = WireError;

    fn try_from(message: wire::Member) -> Result<Self, WireError> {
        Ok(Self(Member::read("name", message.name)?, name("key", message.key)?))
    }
}

part!(Holder = wire::Member);
part!(Roster = wire::Roster);

/// Checks the names of users.
fn users<T: FromIterator<String>>(
    field: &str,
    names: impl IntoIterator<Item = String>,
) -> Result<T, WireError> {
    let names = list(field, names.into_iter().collect(), MEMBER_COUNT_MAX, |it| name("name", it))?;
    Ok(names.into_iter().collect())
}

impl TryFrom<Roster> for wire::Roster {
    type Error = WireError;

    fn try_from(own: Roster) -> Result<Self, WireError> {
        let members = own.keys.into_iter().map(|(key, member)| Holder(member, key)).collect();
        let members = list("members", members, MEMBER_COUNT_MAX, wire::Member::try_from)?;
        Ok(Self {
            needs_proof: own.needs_proof,
            members,
            reading_users: users("reading_users", own.overseers.reading)?,
            entering_users: users("entering_users", own.overseers.entering)?,
        })
    }
}

impl TryFrom<wire::Roster> for Roster {
    type Error = WireError;

    fn try_from(message: wire::Roster) -> Result<Self, WireError> {
        let holders = list("members", message.members, MEMBER_COUNT_MAX, Holder::try_from)?;
        let keys = holders.into_iter().map(|Holder(member, key)| (key, member)).collect();
        let overseers = Overseers {
            reading: users("reading_users", message.reading_users)?,
            entering: users("entering_users", message.entering_users)?,
        };
        Ok(Self { needs_proof: message.needs_proof, keys, overseers, ..Self::default() })
    }
}

message!(Invitation = wire::Invitation { member, uses; until = until_ms });
message!(MembersQuery = wire::MembersRequest { member });
message!(MemberList = wire::Members { roster, invitations: List, strangers: List });
message!(Stranger = wire::Stranger { address, count; last = last_ms });

impl TryFrom<JoinQuery> for wire::JoinRequest {
    type Error = WireError;

    fn try_from(own: JoinQuery) -> Result<Self, WireError> {
        let member = Holder(own.member, own.key).write("member")?;
        Ok(Self { secret: name("secret", own.secret)?, member })
    }
}

impl TryFrom<wire::JoinRequest> for JoinQuery {
    type Error = WireError;

    fn try_from(message: wire::JoinRequest) -> Result<Self, WireError> {
        let Holder(member, key) = Field::read("member", message.member)?;
        Ok(Self { secret: name("secret", message.secret)?, member, key })
    }
}

message!(Joined = wire::Joined { cell, roster });
reply!(MembersReply, wire::members_reply::Result { Members, "members" }, MemberList);
reply!(JoinReply, wire::join_reply::Result { Joined, "joined" }, Joined);
