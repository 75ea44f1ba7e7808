//! Clients that ask the measured cell, and the jobs that they submit.

use anyhow::Context;
use client::{Client, Config, Session};
use proto::status::Consistency;

use super::cluster::USER;

/// Returns a client that asks the replica at `address`, which answers from its own copy.
pub(super) fn client(address: &str) -> Client {
    let consistency = Consistency::Stale;
    Client::new(Config { consistency, ..Config::patient(&[address.to_owned()]) })
}

/// Opens a session at the leader.
pub(super) async fn session(leader: &str) -> Result<Session<Client>, client::Error> {
    Session::open(client(leader), USER).await
}

/// Makes the request to submit a job of `count` tasks in the free band.
pub(super) fn job(name: &str, count: u32) -> anyhow::Result<cell::live::Op> {
    let spec = serde_json::json!({
        "name": name,
        "user": USER,
        "priority": 50,
        "count": count,
        "limit": { "cpu": "100m", "ram": 1 << 26 },
    });
    let spec = serde_json::from_value(spec).context("the spec of the job is not valid")?;
    Ok(cell::live::Op::Submit { spec, is_alloc_set: false })
}
