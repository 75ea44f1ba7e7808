//! `machines invite`, `replicas invite` and `users invite`: print an invitation, by which a new member joins
//! the cell.

use std::time::Duration;

use cell::live::{Member, MemberChange, Op};
use clap::Args;
use client::{Client, Session, Ticket};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::replicas;
use crate::failure::Failure;
use crate::options::{Options, duration};
use crate::output::{answer, note};

/// Longest time that a new cell takes to know the keys of its replicas.
const KEYS_MAX: Duration = Duration::from_secs(10);

/// Pause between two looks for them.
const AGAIN: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
pub(crate) struct InviteArgs {
    /// How long the join token is valid
    #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = duration)]
    good: Duration,
}

/// Answer in JSON: the invitation.
#[derive(Debug, Serialize)]
struct Invited {
    member: Member,
    invitation: String,
}

/// Invites a member, and prints the line that it needs.
pub(crate) async fn invite(
    member: Member,
    uses: u32,
    args: &InviteArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let secret = callers::secret().map_err(|error| Failure::Failed(error.to_string()))?;
    let for_ms = u64::try_from(args.good.as_millis()).unwrap_or(u64::MAX);
    let (hash, invited) = (callers::hash(&secret), member.clone());
    let change = MemberChange::Invite { secret: hash, member: invited, for_ms, uses };
    // A new cell refuses invitations for a moment; once it has the keys of its replicas, that is over.
    replicas_with_keys(client).await?;
    Session::open(&mut *client, options.user()?).await?.change(Op::Members(change)).await?;
    let replicas = replicas_with_keys(client).await?;
    if replicas.is_empty() {
        let problem = "the cell does not know the keys of its replicas yet: try again in a moment";
        return Err(Failure::Failed(problem.to_owned()));
    }
    if replicas.iter().all(|(address, _)| client::is_local(address)) {
        note(&format!(
            "other machines cannot reach {}, so this join token is good on this machine alone: `borgmaster \
             --listen` sets the address of a new cell",
            replicas[0].0
        ));
    }
    let ticket = Ticket { member: member.clone(), secret, replicas };
    let invited = Invited { member, invitation: ticket.to_string() };
    answer(options.json, &invited, |invited| invited.invitation.clone())
}

/// Returns the addresses of the replicas, with their keys; none if the cell does not learn any in time.
async fn replicas_with_keys(client: &mut Client) -> Result<Vec<(String, String)>, Failure> {
    let give_up = Instant::now() + KEYS_MAX;
    loop {
        let roster = client.members(None).await?.roster;
        let list = replicas::list(client).await?.replicas;
        let found = list.into_iter().filter_map(|replica| {
            let member = Member::Replica(replica.id);
            let key = roster.keys_of(&member).next()?.to_owned();
            Some((replica.client_address, key))
        });
        let found: Vec<_> = found.collect();
        if !found.is_empty() || Instant::now() >= give_up {
            return Ok(found);
        }
        sleep(AGAIN).await;
    }
}
