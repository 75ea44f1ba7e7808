//! Callers who do not belong to the cell, and try to get in all the time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use callers::Connector;
use cell::live::Op;
use client::{Client, Config, Session};
use proto::status::Consistency;
use proto::wire;
use proto::wire::borglet_client::BorgletClient;
use tonic::Code;
use tonic::transport::Endpoint;

const PATIENCE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Strangers {
    pub masters: Vec<String>,
    pub borglets: Vec<String>,
    /// Ways to connect, each with another key or none.
    pub connectors: Vec<Connector>,
}

impl Strangers {
    /// Calls masters and borglets in turn. Returns how often it was refused.
    ///
    /// # Panics
    /// If somebody is let in.
    pub(super) async fn knock(self, is_over: Arc<AtomicBool>) -> u32 {
        let mut refused_count = 0;
        for turn in 0.. {
            if is_over.load(Ordering::Relaxed) {
                break;
            }
            let connector = &self.connectors[turn % self.connectors.len()];
            let master = self.masters[turn % self.masters.len()].clone();
            refused_count += u32::from(is_refused_by_master(master, connector.clone()).await);
            let borglet = &self.borglets[turn % self.borglets.len()];
            refused_count += u32::from(is_refused_by_borglet(borglet, connector.clone()).await);
            tokio::time::sleep(PAUSE).await;
        }
        refused_count
    }
}

/// Returns whether a master refused to kill all jobs; `false`: it could not be reached.
async fn is_refused_by_master(master: String, connector: Connector) -> bool {
    let config = Config {
        cell: vec![master],
        consistency: Consistency::Stale,
        timeout: PATIENCE,
        unreachable_max: PATIENCE,
        connector,
    };
    let look = Client::new(config.clone()).cell().await;
    assert!(look.is_err(), "a stranger saw the cell: {look:?}");
    match Session::open(Client::new(config), "admin").await {
        Ok(mut session) => {
            let done = session.change(Op::Kill { job: "soak-0".to_owned(), indexes: None }).await;
            panic!("a stranger has a session of the administrator: {done:?}");
        }
        Err(error) => matches!(error, client::Error::Refused(_)),
    }
}

/// Returns whether a borglet refused to take a stranger for a master; `false`: it could not be reached.
async fn is_refused_by_borglet(borglet: &str, connector: Connector) -> bool {
    let endpoint = Endpoint::from_shared(format!("http://{borglet}")).unwrap();
    let endpoint = endpoint.connect_timeout(PATIENCE).timeout(PATIENCE);
    let Ok(channel) = endpoint.connect_with_connector(connector).await else { return false };
    match BorgletClient::new(channel).know(wire::Roster::default()).await {
        Ok(answer) => panic!("a stranger told {borglet} who belongs to the cell: {answer:?}"),
        Err(status) => matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated),
    }
}
