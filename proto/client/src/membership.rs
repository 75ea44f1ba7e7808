//! Joining a cell by an invitation, and the note that a new member keeps of it.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use callers::{Connector, Key, Security, Trust};
use cell::live::{Member, Roster};
use cell::spec::SpecError;
use proto::members::{JoinQuery, Joined};
use proto::reply::Unserved;
use proto::wire;
use proto::wire::entrance_client::EntranceClient;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tonic::Code;

use crate::{Error, Trouble, answer, connect, unknown_call, words};

/// Longest time for joining.
const JOIN_MAX: Duration = Duration::from_secs(30);

/// Pause between two attempts.
const AGAIN: Duration = Duration::from_millis(200);

/// First word of an invitation.
const KIND: &str = "cell-invitation";

/// What a member sends in the place of an invitation's secret, to learn who else belongs to the cell.
pub(crate) const NO_SECRET: &str = "none";

/// An invitation as its holder has it: one line of text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// Invited member.
    pub member: Member,
    /// The secret.
    pub secret: String,
    /// Addresses of replicas for clients, each with the replica's public key.
    pub replicas: Vec<(String, String)>,
}

impl fmt::Display for Ticket {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{KIND} {} {}", self.member, self.secret)?;
        self.replicas.iter().try_for_each(|(address, key)| write!(to, " {address}={key}"))
    }
}

impl FromStr for Ticket {
    type Err = SpecError;

    fn from_str(text: &str) -> Result<Self, SpecError> {
        let wrong =
            || SpecError::new("invitation", "is not a join token that `borgcfg … invite` printed");
        let mut words = text.trim_start_matches('\u{feff}').split_whitespace();
        let member = words.next().filter(|kind| *kind == KIND).and_then(|_| words.next());
        let (member, secret) = member.zip(words.next()).ok_or_else(wrong)?;
        let replicas = words.map(|word| {
            let (address, key) = word.rsplit_once('=').ok_or_else(wrong)?;
            Ok((address.to_owned(), key.to_owned()))
        });
        let replicas: Vec<_> = replicas.collect::<Result<_, SpecError>>()?;
        if replicas.is_empty() {
            return Err(wrong());
        }
        Ok(Self { member: member.parse()?, secret: secret.to_owned(), replicas })
    }
}

/// Note of a member on the cell that it joined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// Name of the cell.
    pub cell: String,
    /// The member itself.
    pub member: Member,
    /// Hash of the invitation's secret.
    pub invitation: String,
    /// Addresses of replicas for clients.
    pub masters: Vec<String>,
    /// Keys of replicas and users at that time.
    pub roster: Roster,
}

impl Membership {
    /// Joins the cell that a ticket is for. A repeated call with the same key does no harm.
    ///
    /// # Errors
    /// If the cell refuses the ticket, or no replica that the ticket names answers.
    pub async fn join(ticket: &Ticket, member: &Member, key: &Key) -> Result<Self, Error> {
        let failed = |error: io::Error| Error::Failed(error.to_string());
        let trust = Trust::new(key, Security::Required).map_err(failed)?;
        // Their numbers do not matter here.
        let keys = ticket.replicas.iter().zip(1..);
        let keys = keys.map(|((_, key), number)| (key.clone(), Member::Replica(number)));
        trust.learn(&Arc::new(Roster { keys: keys.collect(), ..Roster::default() }));
        let masters: Vec<String> =
            ticket.replicas.iter().map(|(address, _)| address.clone()).collect();
        let Joined { cell, roster } = join(&masters, trust, &ticket.secret, member).await?;
        let invitation = callers::hash(&ticket.secret);
        Ok(Self { cell, member: member.clone(), invitation, masters, roster })
    }

    /// Returns whether this came about by a ticket. A member that was revoked joins again by another one.
    #[must_use]
    pub fn is_by(&self, ticket: &Ticket) -> bool {
        self.invitation == callers::hash(&ticket.secret)
    }

    /// Reads what was kept in a file; `None`: there is no file.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn read(path: &Path) -> io::Result<Option<Self>> {
        read(path)
    }

    /// Keeps this in a file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn keep(&self, path: &Path) -> io::Result<()> {
        keep(path, self)
    }
}

/// Asks replicas until one lets a member in, and returns what the member has to know. Whoever is a member
/// already needs no secret.
async fn join(
    masters: &[String],
    trust: Arc<Trust>,
    secret: &str,
    member: &Member,
) -> Result<Joined, Error> {
    let (secret, member, key) = (secret.to_owned(), member.clone(), trust.public().to_owned());
    let message = wire::JoinRequest::try_from(JoinQuery { secret, member, key })?;
    let connector = Connector::new(trust);
    let give_up = Instant::now() + JOIN_MAX;
    let mut in_turn = masters.iter().cycle();
    let mut leader = None;
    loop {
        let address = leader.take().or_else(|| in_turn.next().cloned());
        let address = address.ok_or_else(|| Error::Failed("no replica is known".to_owned()))?;
        let joined = match connect(&address, connector.clone()).await {
            Ok(channel) => answer(EntranceClient::new(channel).join(message.clone()).await),
            Err(trouble) => Err(trouble),
        };
        let trouble = match joined {
            Ok(joined) => return Ok(joined),
            Err(Trouble::Rejected(rejected)) => return Err(Error::Rejected(rejected)),
            // A replica of an early version does not know members.
            Err(Trouble::Status(status)) if status.code() == Code::Unimplemented => {
                return Err(unknown_call(&address));
            }
            Err(trouble) => trouble,
        };
        if Instant::now() >= give_up {
            return Err(Error::NobodyThere { at: masters.join(", "), why: words(&trouble) });
        }
        if let Trouble::Unserved(Unserved::NotLeader { leader_address }) = trouble {
            leader = leader_address;
        }
        sleep(AGAIN).await;
    }
}

/// Asks replicas who belongs to the cell by now, as a member that they know.
///
/// # Errors
/// If the cell does not know the member, or no replica answers.
pub async fn newest_roster(
    masters: &[String],
    trust: Arc<Trust>,
    member: &Member,
) -> Result<Roster, Error> {
    join(masters, trust, NO_SECRET, member).await.map(|joined| joined.roster)
}

/// Reads a value that [`keep`] wrote; `None`: there is no file.
///
/// # Errors
/// If the file cannot be read.
pub fn read<T: for<'a> Deserialize<'a>>(path: &Path) -> io::Result<Option<T>> {
    let text = match fs::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    serde_json::from_slice(&text).map(Some).map_err(io::Error::from)
}

/// Writes a value as JSON, under another name first.
///
/// # Errors
/// If the file cannot be written.
pub fn keep(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let beside = path.with_extension("new");
    let mut file = File::create(&beside)?;
    file.write_all(&serde_json::to_vec_pretty(value)?)?;
    file.sync_all()?;
    fs::rename(beside, path)?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_is_read_as_people_save_it() {
        let ticket = Ticket {
            member: Member::Machine("m-17".to_owned()),
            secret: "s3cr3t".to_owned(),
            replicas: vec![
                ("10.0.0.1:7100".to_owned(), "a-_b".to_owned()),
                ("[::1]:7100".to_owned(), "c".to_owned()),
            ],
        };
        let text = ticket.to_string();
        for saved in [format!("{text}\n"), format!("\u{feff}{text}\r\n"), text.replace(' ', "\n")] {
            assert_eq!(saved.parse::<Ticket>().as_ref(), Ok(&ticket));
        }
        let bad = ["", "hello", KIND, "cell-invitation machine/m", "cell-invitation machine/m s"];
        for text in
            bad.into_iter().chain(["cell-invitation m s a=b", "cell-invitation machine/m s a"])
        {
            text.parse::<Ticket>().unwrap_err();
        }
    }
}
