//! `replicas`: lists the replicas of the master, and changes which there are and which one leads.

use std::time::Duration;

use cell::live::Member;
use clap::{Args, Subcommand};
use client::Client;
use proto::operate::{ReplicaChange, ReplicaList, ReplicaRole, ReplicaStatus};
use tokio::time::{Instant, sleep};

use super::invite::{InviteArgs, invite};
use crate::failure::Failure;
use crate::options::{Options, address};
use crate::output;
use crate::show::{Column, grouped, table};

/// Maximum time for a replica to take over as leader.
const TRANSFER_MAX: Duration = Duration::from_secs(5);

/// Pause between two checks of which replica leads.
const AGAIN: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
pub(crate) struct ReplicasArgs {
    #[command(subcommand)]
    change: Option<Change>,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// List the replicas
    ///
    /// Example: borgcfg replicas list
    List,
    /// Add a running replica to the cell
    ///
    /// First start the replica with `borgmaster --data DIR --listen HOST:PORT --join HOST:PORT --id N`. The new
    /// replica copies the log, and starts voting once it has caught up.
    ///
    /// Example: borgcfg replicas add 4 127.0.0.1:7104
    Add {
        /// Number of the new replica, never used before in this cell
        #[arg(value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
        id: u64,
        /// Address at which other replicas reach the new replica
        #[arg(value_name = "HOST:PORT", value_parser = address)]
        address: String,
        /// Address at which clients reach the new replica, if different
        #[arg(long, value_name = "HOST:PORT", value_parser = address)]
        client: Option<String>,
    },
    /// Print a join token for `borgmaster --join-token`
    ///
    /// After starting the new replica, run `borgcfg replicas add` or `borgcfg replicas replace`.
    ///
    /// Example: borgcfg replicas invite 4 > r-4.txt
    Invite {
        /// Number of the new replica, never used before in this cell
        #[arg(value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
        id: u64,
        #[command(flatten)]
        args: InviteArgs,
    },
    /// Replace a replica with a new, running one
    ///
    /// Use this command when a replica has lost its disk, for example. The new replica copies the log, and then
    /// replaces the old replica in one step. Stop the old replica afterwards. If the leader changes during the
    /// replacement, both replicas remain members, and you need to run `replicas remove OLD`.
    ///
    /// Example: borgcfg replicas replace 3 4 127.0.0.1:7104
    Replace {
        /// Number of the replica to replace
        #[arg(value_name = "OLD", value_parser = clap::value_parser!(u64).range(1..))]
        old: u64,
        /// Number of the new replica, never used before in this cell
        #[arg(value_name = "NEW", value_parser = clap::value_parser!(u64).range(1..))]
        new: u64,
        /// Address at which other replicas reach the new replica
        #[arg(value_name = "HOST:PORT", value_parser = address)]
        address: String,
        /// Address at which clients reach the new replica, if different
        #[arg(long, value_name = "HOST:PORT", value_parser = address)]
        client: Option<String>,
    },
    /// Remove a replica; stop it afterwards
    ///
    /// Example: borgcfg replicas remove 4
    Remove {
        /// Number of the replica
        #[arg(value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
        id: u64,
    },
    /// Make another replica the leader
    ///
    /// Example: borgcfg replicas transfer 2
    Transfer {
        /// Number of the next leader [default: the most suitable replica]
        #[arg(value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
        to: Option<u64>,
    },
}

pub(crate) async fn run(
    args: ReplicasArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let change = match args.change {
        None | Some(Change::List) => {
            let list = list(client).await?;
            return output::answer(options.json, &list, replicas_text);
        }
        Some(Change::Invite { id, args }) => {
            return invite(Member::Replica(id), 1, &args, options, client).await;
        }
        Some(Change::Add { id, address, client }) => {
            let client_address = client.unwrap_or_else(|| address.clone());
            ReplicaChange::Add { id, address, client_address }
        }
        Some(Change::Replace { old, new, address, client }) => {
            let client_address = client.unwrap_or_else(|| address.clone());
            ReplicaChange::Replace { old, new, address, client_address }
        }
        Some(Change::Remove { id }) => ReplicaChange::Remove { id },
        Some(Change::Transfer { to }) => ReplicaChange::Transfer { to },
    };
    let user = options.user()?;
    let list = match change {
        ReplicaChange::Transfer { to } => transfer(client, user, to).await?,
        change @ (ReplicaChange::List
        | ReplicaChange::Add { .. }
        | ReplicaChange::Replace { .. }
        | ReplicaChange::Remove { .. }) => client.replicas(user, change).await?,
    };
    output::answer(options.json, &list, replicas_text)
}

/// Lists the replicas, which every user may do.
pub(super) async fn list(client: &mut Client) -> Result<ReplicaList, Failure> {
    Ok(client.replicas("nobody", ReplicaChange::List).await?)
}

fn leader(list: &ReplicaList) -> Option<u64> {
    list.replicas.iter().find(|it| it.role == ReplicaRole::Leader).map(|it| it.id)
}

/// Asks for another leader and waits until it leads: a replica that is down or far behind does not
/// take over.
async fn transfer(
    client: &mut Client,
    user: &str,
    to: Option<u64>,
) -> Result<ReplicaList, Failure> {
    let before = leader(&list(client).await?);
    client.replicas(user, ReplicaChange::Transfer { to }).await?;
    let give_up = Instant::now() + TRANSFER_MAX.min(client.patience());
    loop {
        let list = list(client).await?;
        let now = leader(&list);
        if to.map_or(now.is_some() && now != before, |to| now == Some(to)) {
            return Ok(list);
        }
        if Instant::now() >= give_up {
            let who = to.map_or("another replica".to_owned(), |to| format!("replica {to}"));
            return Err(Failure::Failed(format!(
                "{who} has not taken over: it may be down or behind; `borgcfg replicas` shows it"
            )));
        }
        sleep(AGAIN).await;
    }
}

fn replicas_text(list: &ReplicaList) -> String {
    let ReplicaList { term, committed_index, replicas } = list;
    let columns = [
        Column::Numbers("replica"),
        Column::Words("role"),
        Column::Words("client address"),
        Column::Words("peer address"),
        Column::Numbers("log index"),
        Column::Words("answers"),
    ];
    let rows = replicas.iter().map(|replica| {
        let ReplicaStatus { id, address, client_address, role, matched_index, is_heard } = replica;
        vec![
            id.to_string(),
            match role {
                ReplicaRole::Leader => "leader",
                ReplicaRole::Follower => "follower",
                ReplicaRole::Learner => "learner",
            }
            .to_owned(),
            client_address.clone(),
            address.clone(),
            grouped(*matched_index),
            if *is_heard { "yes" } else { "no" }.to_owned(),
        ]
    });
    format!("term {term}, committed up to index {committed_index}\n{}", table(&columns, rows))
}
