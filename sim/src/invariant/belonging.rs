//! Nobody belongs to the cell who was not let in: by an invitation that was still good and for them, or by
//! somebody who may. A revoked machine stays out until it is invited by its name. Keys and invitations are counted
//! here anew, from the log alone.

use std::collections::{BTreeMap, BTreeSet};

use cell::live::{Capability, Member, MemberChange, Op, Timestamp};

use super::{Invariant, Step};

/// Keys and invitations, as they follow from the log.
#[derive(Debug, Default)]
pub struct Belonging {
    keys: BTreeMap<String, Member>,
    /// By secret: who is invited, until when, and how many times are left.
    invitations: BTreeMap<String, (Member, Timestamp, u32)>,
    revoked: BTreeSet<Member>,
    /// Requests that were carried out, by session and number. A repeated one only gets its answer again.
    done: BTreeSet<(u64, u64)>,
}

impl Belonging {
    fn admit(
        &mut self,
        (member, key, secret): (&Member, &String, Option<&String>),
        now: Timestamp,
        vouches: impl FnOnce() -> bool,
    ) -> Result<(), String> {
        if self.keys.get(key) == Some(member) {
            return Ok(());
        }
        if matches!(member, Member::Machine(_)) && self.revoked.contains(member) {
            return Err(format!(
                "{member} was revoked, and came in again without being invited by name"
            ));
        }
        match secret.map(|secret| self.invitations.get_mut(secret)) {
            Some(Some((invited, until, left))) => {
                let is_any = *invited == Member::Machine(String::new());
                let is_meant = invited == member || is_any && matches!(member, Member::Machine(_));
                if !is_meant || *until <= now || *left == 0 {
                    return Err(format!(
                        "{member} came in at {now:?} by an invitation for {invited}, good {left} times until {until:?}"
                    ));
                }
                *left -= 1;
            }
            Some(None) => return Err(format!("{member} came in by a secret that nobody gave out")),
            None if vouches() => {}
            None => return Err(format!("{member} came in, let in by nobody who may do that")),
        }
        if !matches!(member, Member::User(_)) {
            self.keys.retain(|_, holder| holder != member);
        }
        self.keys.insert(key.clone(), member.clone());
        Ok(())
    }
}

impl Invariant for Belonging {
    fn name(&self) -> &'static str {
        "nobody belongs who was not let in"
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        let Some(entry) = step.entry else { return Ok(()) };
        let now = step.state.now();
        for (command, (_, outcome)) in entry.commands.iter().zip(&step.applied.answers) {
            let Op::Members(change) = &command.op else { continue };
            let request = command.request.as_ref();
            let is_first =
                request.is_none_or(|request| self.done.insert((request.session, request.sequence)));
            if outcome.is_err() || !is_first {
                continue;
            }
            let user = command.request.as_ref().map(|request| request.user.as_str());
            match change {
                MemberChange::Invite { secret, member, for_ms, uses } => {
                    let invitation = (member.clone(), now.plus_ms(*for_ms), *uses);
                    self.invitations.insert(secret.clone(), invitation);
                    self.revoked.remove(member);
                }
                MemberChange::Admit { member, key, secret } => {
                    let vouches = || user.is_none_or(|user| step.state.may(user, Capability::Cell));
                    self.admit((member, key, secret.as_ref()), now, vouches)?;
                }
                MemberChange::Revoke { member } => {
                    self.keys.retain(|_, holder| holder != member);
                    self.invitations.retain(|_, (invited, ..)| invited != member);
                    self.revoked.insert(member.clone());
                }
                MemberChange::NeedProof(_) => {}
            }
        }
        if self.keys != step.state.roster().keys {
            return Err("the cell knows other keys than those that were let in".to_owned());
        }
        for (secret, invitation) in &step.state.roster().invitations {
            let left = self.invitations.get(secret).map_or(0, |(.., left)| *left);
            if invitation.uses > left {
                return Err(format!("{secret} is good {} times, not {left}", invitation.uses));
            }
        }
        Ok(())
    }
}
