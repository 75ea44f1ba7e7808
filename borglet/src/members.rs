//! This machine's key, and the members of the cell that may command it or enter its tasks.
//!
//! In the borglet's folder are `key.pem`, `membership.json` if the machine joined by an invitation, and
//! `roster.json`, which the master keeps up to date.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, ensure};
use callers::{Audit, Key, Security, Trust};
use cell::live::{Member, Roster};
use client::{Membership, Ticket};

use crate::config::Place;

/// Knowledge of the cell's members, shared by the borglet's services.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    pub trust: Arc<Trust>,
    pub audit: Audit,
    /// Addresses of the master, from the invitation.
    pub masters: Vec<String>,
    /// Whether the machine joined by an invitation.
    pub is_invited: bool,
    roster: PathBuf,
    /// Whether the file is older than the roster in memory. Its lock also keeps changes in order.
    is_unsaved: Arc<Mutex<bool>>,
}

/// Reads an invitation for a machine.
pub(crate) fn read_ticket(path: &Path) -> anyhow::Result<Ticket> {
    let about = || format!("{}", path.display());
    let text = std::fs::read_to_string(path).with_context(about)?;
    let ticket: Ticket = text.parse().map_err(anyhow::Error::from).with_context(about)?;
    let is_machine = matches!(ticket.member, Member::Machine(_));
    ensure!(is_machine, "{}: invites {}, and not a machine", path.display(), ticket.member);
    Ok(ticket)
}

/// Returns the machine's name: that of the command line, of the invitation, or the host's.
pub(crate) fn name(place: &Place, ticket: Option<&Ticket>) -> anyhow::Result<String> {
    match ticket.map(|ticket| &ticket.member) {
        Some(Member::Machine(invited)) if !invited.is_empty() => {
            let is_same = place.name.as_ref().is_none_or(|name| name == invited);
            ensure!(is_same, "the join token is for machine {invited:?}: leave --name out");
            Ok(invited.clone())
        }
        Some(_) | None => place.machine(),
    }
}

impl Members {
    /// Opens the notes in the borglet's folder, and joins the cell if the machine has not done so yet.
    pub(crate) async fn open(
        data: &Path,
        name: &str,
        security: Option<Security>,
        ticket: Option<&Ticket>,
    ) -> anyhow::Result<Self> {
        let at = |file: &str| data.join(file);
        let key_file = at("key.pem");
        let key = Key::open(&key_file).with_context(|| key_file.display().to_string())?;
        let note = at("membership.json");
        let mut membership = Membership::read(&note).context("membership.json")?;
        let roster = at("roster.json");
        let is_new = |ticket: &&Ticket| !membership.as_ref().is_some_and(|it| it.is_by(ticket));
        if let Some(ticket) = ticket.filter(is_new) {
            let member = Member::Machine(name.to_owned());
            let joined = Membership::join(ticket, &member, &key).await;
            let joined = joined.with_context(|| format!("cannot join the cell as {member}"))?;
            client::keep(&roster, &joined.roster).context("roster.json")?;
            joined.keep(&note).context("membership.json")?;
            tracing::info!(machine = name, cell = joined.cell, "joined the cell");
            membership = Some(joined);
        }
        let security = Security::remember(security, data).context(Security::MARKER)?;
        // An invited machine knows who may command it, even if the cell answers everybody.
        let security = if membership.is_some() { Security::Required } else { security };
        let trust = Trust::new(&key, security)?;
        let known: Option<Roster> = client::read(&roster).context("roster.json")?;
        trust.learn(&Arc::new(known.unwrap_or_default()));
        let is_invited = membership.is_some();
        let masters = membership.map(|it| it.masters).unwrap_or_default();
        let audit = Audit::open(&at("audit.jsonl")).context("audit.jsonl")?;
        Ok(Self { trust, audit, masters, is_invited, roster, is_unsaved: Arc::default() })
    }

    /// Learns from the master who belongs to the cell, and remembers it.
    pub(crate) fn learn(&self, roster: Roster) {
        self.change(|_| Some(roster));
    }

    /// Replaces the roster by what `change` makes of it; `None`: it stays. The new one holds even if the disk is full,
    /// and the next call tries again to store it.
    pub(crate) fn change(&self, change: impl FnOnce(&Roster) -> Option<Roster>) {
        let mut is_unsaved = self.is_unsaved.lock().unwrap_or_else(PoisonError::into_inner);
        let known = self.trust.roster();
        if let Some(roster) = change(&known).filter(|roster| *roster != *known) {
            self.trust.learn(&Arc::new(roster));
            *is_unsaved = true;
        }
        if *is_unsaved {
            match client::keep(&self.roster, &*self.trust.roster()) {
                Ok(()) => *is_unsaved = false,
                Err(error) => tracing::warn!(%error, "cannot store who belongs to the cell"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn authentication_is_required_until_it_is_turned_off_by_name() {
        let data = tempfile::tempdir().unwrap();
        let (required, warn) = (Some(Security::Required), Some(Security::Warn));
        for (chosen, needs_proof) in
            [(None, false), (required, true), (None, true), (warn, false), (None, false)]
        {
            let members = Members::open(data.path(), "m", chosen, None).await.unwrap();
            assert_eq!(members.trust.needs_proof(), needs_proof);
        }
    }

    #[tokio::test]
    async fn a_roster_that_cannot_be_stored_holds_and_is_stored_later() {
        let data = tempfile::tempdir().unwrap();
        let open = async || Members::open(data.path(), "m", None, None).await.unwrap();
        let (members, obstacle) = (open().await, data.path().join("roster.new"));
        let closed = || Roster { needs_proof: true, ..Roster::default() };
        std::fs::create_dir(&obstacle).unwrap();
        members.learn(closed());
        assert!(members.trust.needs_proof() && !open().await.trust.needs_proof());
        std::fs::remove_dir(obstacle).unwrap();
        members.learn(closed());
        assert!(open().await.trust.needs_proof());
    }
}
