//! Changes of who belongs to the cell.

use std::sync::Arc;

use super::{Capability, Change, Context, Done, Outcome, Rejected, SpecError, State};
use crate::live::members::{Invitation, Member, MemberChange};

/// Maximum number of keys of one user. Our choice: each device has its own.
const KEY_COUNT_MAX: usize = 16;

/// Maximum number of invitations that wait to be used.
const INVITATION_COUNT_MAX: usize = 10_000;

impl State {
    pub(super) fn change_members(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        change: &MemberChange,
    ) -> Outcome {
        match change {
            MemberChange::Invite { secret, member, for_ms, uses } => {
                let until = self.now.plus_ms(*for_ms);
                self.invite(secret, Invitation { member: member.clone(), until, uses: *uses })?;
                self.set_revoked(context, member, false);
            }
            MemberChange::Admit { member, key, secret } => {
                self.admit(user, member, key, secret.as_deref())?;
            }
            MemberChange::Revoke { member } => {
                self.revoke(member)?;
                self.set_revoked(context, member, true);
                if let Member::User(user) = member
                    && self.has_rules_5()
                {
                    std::sync::Arc::make_mut(&mut self.extended)
                        .revoked_below
                        .insert(user.clone(), self.next_uid);
                }
            }
            MemberChange::NeedProof(needs_proof) => self.put_needs_proof(*needs_proof),
        }
        Ok(Done::Done)
    }

    fn set_revoked(&mut self, context: &mut Context, member: &Member, is_revoked: bool) {
        if let Member::Machine(name) = member
            && !name.is_empty()
            && self.revoked_machines.contains(name) != is_revoked
        {
            self.put_revoked(name, is_revoked);
            context.change(Change::Machines);
        }
    }

    fn invite(&mut self, secret: &str, invitation: Invitation) -> Result<(), SpecError> {
        let now = self.now;
        let invitations = self.roster.invitations.iter();
        let over = invitations.filter(|(_, it)| it.until <= now).map(|(secret, _)| secret.clone());
        for secret in over.collect::<Vec<_>>() {
            self.put_invitation(&secret, None);
        }
        if self.roster.invitations.len() >= INVITATION_COUNT_MAX {
            let problem = format!("{INVITATION_COUNT_MAX} others wait to be used");
            return Err(SpecError::new("invitation", problem));
        }
        self.put_invitation(secret, Some(invitation));
        Ok(())
    }

    fn admit(
        &mut self,
        user: Option<&str>,
        member: &Member,
        key: &str,
        secret: Option<&str>,
    ) -> Result<(), Rejected> {
        match self.roster.keys.get(key) {
            Some(holder) if holder == member => return Ok(()),
            Some(holder) => {
                return Err(SpecError::new("key", format!("is that of {holder}")).into());
            }
            None => {}
        }
        let roster = Arc::clone(&self.roster);
        let keys: Vec<&str> = roster.keys_of(member).collect();
        let used = secret.map(|secret| self.used(secret, member, keys.is_empty())).transpose()?;
        if used.is_none() {
            // Users need the right for their own keys too: a request that was under way would undo a revocation.
            self.require(user, Capability::Cell)?;
            if !matches!(member, Member::User(_)) && !keys.is_empty() {
                let problem = "has another key: it gets a new one by an invitation";
                return Err(SpecError::new(member.to_string(), problem).into());
            }
        }
        if let Member::Machine(name) = member
            && self.revoked_machines.contains(name)
        {
            let problem = format!("was revoked: `borgcfg machines invite {name}` lets it in again");
            return Err(SpecError::new(member.to_string(), problem).into());
        }
        if !matches!(member, Member::User(_)) {
            keys.iter().for_each(|key| self.put_key(key, None));
        } else if keys.len() >= KEY_COUNT_MAX {
            let problem =
                format!("has {KEY_COUNT_MAX} keys: `borgcfg revoke {member}` takes them away");
            return Err(SpecError::new(member.to_string(), problem).into());
        }
        if let (Some(secret), Some(left)) = (secret, used) {
            self.put_invitation(secret, Some(left).filter(|left| left.uses > 0));
        }
        self.put_key(key, Some(member.clone()));
        Ok(())
    }

    /// Returns what is left of an invitation after a member has used it.
    fn used(&self, secret: &str, member: &Member, is_new: bool) -> Result<Invitation, SpecError> {
        let invitation = self.roster.invitations.get(secret).filter(|it| it.until > self.now);
        #[cfg(debug_assertions)]
        let invitation = match self.is_mutated(crate::live::Mutation::IgnoreExpiry) {
            true => self.roster.invitations.get(secret),
            false => invitation,
        };
        let Some(invitation) = invitation else {
            return Err(SpecError::new("invitation", "is unknown, over or used up"));
        };
        let is_for_any = invitation.member == Member::Machine(String::new());
        if !(invitation.member == *member || is_for_any && matches!(member, Member::Machine(_))) {
            let problem = format!("is for {}, not for {member}", invitation.member);
            return Err(SpecError::new("invitation", problem));
        }
        if is_for_any && !is_new {
            let problem =
                format!("is for new machines, and {member} has a key: invite it by its name");
            return Err(SpecError::new("invitation", problem));
        }
        #[cfg(debug_assertions)]
        if self.is_mutated(crate::live::Mutation::KeepInvitations) {
            return Ok(invitation.clone());
        }
        Ok(Invitation { uses: invitation.uses - 1, ..invitation.clone() })
    }

    fn revoke(&mut self, member: &Member) -> Result<(), Rejected> {
        let roster = Arc::clone(&self.roster);
        let invitations = roster.invitations.iter().filter(|(_, it)| it.member == *member);
        let mut is_known = false;
        for (secret, _) in invitations {
            self.put_invitation(secret, None);
            is_known = true;
        }
        for key in roster.keys_of(member) {
            self.put_key(key, None);
            is_known = true;
        }
        if is_known {
            return Ok(());
        }
        Err(Rejected::Unknown { kind: "member with a key".to_owned(), name: member.to_string() })
    }
}

#[cfg(test)]
mod tests;
