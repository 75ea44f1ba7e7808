//! Lists who belongs to the cell, and lets new members in by their invitations.

use std::sync::Arc;

use callers::Trust;
use cell::live::{Invitation, MemberChange, Op, Request, Roster};
use proto::members::{JoinQuery, Joined, MemberList, MembersQuery, Stranger};
use proto::reply::Reply;
use proto::status::Consistency;
use proto::wire;
use proto::wire::entrance_server::Entrance;
use tokio::sync::OwnedSemaphorePermit;
use tonic::{Response, Status};

use super::{Service, busy, deed, invalid, malformed, too_large};
use crate::replica_thread::ReplicaThread;

/// User under whose name new members ask. What they may do is up to the invitation.
const INVITED: &str = "invited";

impl Service {
    pub(super) async fn list_members(&self, query: MembersQuery) -> Result<MemberList, Status> {
        let roster = self.peek(|thread| Arc::clone(thread.replica.state().roster())).await?;
        let is_asked = |it: &_| query.member.as_ref().is_none_or(|member| member == it);
        let keys = roster.keys.iter().filter(|(_, member)| is_asked(member));
        let invitations = roster.invitations.values().filter(|it| is_asked(&it.member));
        let strangers = self.trust.strangers().into_iter().map(|(address, count, last)| Stranger {
            address,
            count,
            last,
        });
        Ok(MemberList {
            roster: Roster {
                needs_proof: self.trust.needs_proof(),
                keys: keys.map(|(key, member)| (key.clone(), member.clone())).collect(),
                ..Roster::default()
            },
            invitations: invitations.cloned().collect::<Vec<Invitation>>(),
            strangers: strangers.collect(),
        })
    }

    /// Lets a new member in. A known one may have missed the answer, or wants to know who else belongs by now.
    async fn enter(&self, who: &str, query: JoinQuery) -> Result<Reply<Joined>, Status> {
        let JoinQuery { secret, member, key } = query;
        let (secret, on) = (callers::hash(&secret), member.to_string());
        let is_member = |roster: &Roster| roster.keys.get(&key) == Some(&member);
        // Strangers may take all places for joins, so members have their own.
        let places = if is_member(&self.trust.roster()) { &self.rosters } else { &self.joins };
        let Ok(permit) = Arc::clone(places).try_acquire_owned() else { return Ok(Err(busy())) };
        // A replica that is cut off must not tell a machine of members who were revoked meanwhile.
        let roster = |thread: &mut ReplicaThread| Arc::clone(thread.replica.state().roster());
        let roster = match self.ask(Consistency::Linearizable, roster).await? {
            Ok(roster) => roster,
            Err(unserved) => return Ok(Err(unserved)),
        };
        if is_member(&roster) {
            return self.joined().await;
        }
        // Strangers may ask, so nothing goes into the cell's log for a bad secret.
        if !roster.invitations.contains_key(&secret) {
            self.refused_joins.note(&self.audit, who, "join", &on);
            return Ok(Ok(Err(invalid("invitation", "is unknown, over or used up"))));
        }
        let attempt = self.audit.begin(who, INVITED, "join", &on);
        let reply =
            self.admit(MemberChange::Admit { member, key, secret: Some(secret) }, permit).await;
        attempt.end(reply.as_ref().map_or_else(|status| status.message().to_owned(), deed::words));
        reply
    }

    async fn admit(
        &self,
        change: MemberChange,
        permit: OwnedSemaphorePermit,
    ) -> Result<Reply<Joined>, Status> {
        let held = Arc::new(permit);
        let session = match self.open_session(INVITED, &held).await? {
            Ok(Ok(session)) => session,
            Ok(Err(rejected)) => return Ok(Ok(Err(rejected))),
            Err(unserved) => return Ok(Err(unserved)),
        };
        let user = INVITED.to_owned();
        let request = Request { user, session, sequence: 1, answered_below: 1 };
        match self.propose(request, Op::Members(change), &held).await? {
            Ok(Ok(_)) => {}
            Ok(Err(rejected)) => return Ok(Ok(Err(rejected))),
            Err(unserved) => return Ok(Err(unserved)),
        }
        self.joined().await
    }

    /// Returns what a new member has to know.
    async fn joined(&self) -> Result<Reply<Joined>, Status> {
        let needs_proof = self.trust.needs_proof();
        self.peek(move |thread| {
            let state = thread.replica.state();
            let roster = Roster {
                needs_proof,
                overseers: state.overseers(),
                ..state.roster().for_machines()
            };
            Ok(Ok(Joined { cell: state.settings().cell_name.clone(), roster }))
        })
        .await
    }
}

#[tonic::async_trait]
impl Entrance for Service {
    async fn join(
        &self,
        request: tonic::Request<wire::JoinRequest>,
    ) -> Result<Response<wire::JoinReply>, Status> {
        let who = self.trust.name_of(&request);
        let (_, proofs, message) = request.into_parts();
        let query = JoinQuery::try_from(message).map_err(malformed)?;
        let is_holder = Trust::is_holder(&proofs, &query.key);
        if !is_holder {
            return Err(Status::unauthenticated("the caller does not prove to hold the key"));
        }
        let reply = self.enter(&who, query).await?;
        wire::JoinReply::try_from(reply).map(Response::new).map_err(too_large)
    }
}
