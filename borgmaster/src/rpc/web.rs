//! Logins to the web page and to metrics, and what the replicas' pages ask each other.

use std::time::Duration;

use borgmaster_web::Logins;
use callers::{Caller, Deed, Proof, Scope};
use cell::live::{Member, Timestamp};
use proto::status::Consistency;
use proto::web::{PlacementUsage, WebLogin, WebLoginQuery, WebPeer};
use proto::wire;
use tokio::time::timeout;
use tonic::{Request, Status};

use super::{Service, malformed};
use crate::replica_thread::{ReplicaThread, now};

/// Longest wait for another replica's answer about its page.
const PEER_MAX: Duration = Duration::from_secs(2);

impl Service {
    pub(super) async fn log_in(
        &self,
        request: Request<wire::WebLoginRequest>,
    ) -> Result<WebLogin, Status> {
        let (caller, _turn) = self.asker(&request).await?;
        let who = self.trust.name_of(&request);
        let proof = request.extensions().get::<Proof>().cloned();
        let proof = proof.ok_or_else(|| Status::internal("a connection without a proof"))?;
        let WebLoginQuery { user, for_metrics } =
            request.into_inner().try_into().map_err(malformed)?;
        self.check_speaker(&caller, &who, &user).await?;
        let (what, credential) = if for_metrics {
            // Borglets take the token only from a replica that they know.
            if !matches!(
                self.trust.roster().keys.get(self.trust.public()),
                Some(Member::Replica(_))
            ) {
                return Err(Status::unavailable("the cell does not know this replica's key yet"));
            }
            ("metrics token", self.trust.issue(proof, &user, Scope::Metrics))
        } else {
            let logins = self.logins.as_ref().ok_or_else(|| {
                Status::failed_precondition(
                    "the cell serves no web page: start its masters with --web IP:PORT, or run `borgcfg dev up --web`",
                )
            })?;
            let until = Timestamp(now().0 + Logins::SESSION_MS);
            let token = self.trust.issue(proof, &user, Scope::Page { until });
            ("web login", logins.link(&user, token, now())?)
        };
        self.audit.note(&Deed { who: &who, user: &user, what, on: "", outcome: "done" });
        Ok(WebLogin { credential })
    }

    pub(super) async fn tell_peer(&self, caller: &Caller) -> Result<WebPeer, Status> {
        if !matches!(caller, Caller::Replica(_) | Caller::Trusted) {
            return Err(Status::permission_denied("only replicas may call this"));
        }
        self.own_page().await
    }

    /// Returns this replica's page, and the usage that it knows.
    pub(crate) async fn own_page(&self) -> Result<WebPeer, Status> {
        let ask = |thread: &mut ReplicaThread| thread.replica.core().usage();
        let usage = self.ask(Consistency::Stale, ask).await??;
        let of_placement =
            |(number, used): (cell::borglet::Incarnation, cell::borglet::Usage)| PlacementUsage {
                incarnation: number.0,
                cpu_milli: used.cpu_milli,
                ram_bytes: used.ram_bytes,
            };
        Ok(WebPeer {
            url: self.logins.as_ref().map(|it| it.url().to_owned()),
            is_leader: usage.is_some(),
            usage: usage.unwrap_or_default().into_iter().map(of_placement).collect(),
        })
    }

    /// Asks another replica the same; `None` if it does not answer, or is of an earlier version.
    pub(crate) async fn page_at(&self, address: &str) -> Option<WebPeer> {
        let mut client = self.client(address).ok()?;
        let reply = timeout(PEER_MAX, client.web_peer(wire::WebPeerRequest {})).await;
        reply.ok()?.ok()?.into_inner().try_into().ok()
    }
}
