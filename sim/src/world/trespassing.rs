//! A client that asks for what it may not: it repeats the operations of others under its own name, and sends
//! requests in their sessions. Its rights change all the time, so that the same operation is allowed and then is not.

use cell::live::{Capability, Member, MemberChange, Rejected, Request};

use super::*;
use crate::members;

/// Number of the trespassing client.
pub(super) const CLIENT: u32 = optimizing::CLIENT + 1;

/// The names under which the client trespasses. It changes their rights as the administrator.
const USER: &str = "eve";
const MACHINE: &str = "machine/m0";
const ADMIN: &str = tasks::USERS[0];

/// Returns the operation that gives the trespassing user exactly these capabilities.
pub(super) fn grant(capabilities: BTreeSet<Capability>) -> Op {
    Op::SetCapabilities { user: USER.to_owned(), capabilities }
}

/// Checks the answer to a request in another user's session.
pub(super) fn check_intruder(answer: &Answer) -> Result<(), String> {
    if let Answer::Outcome(outcome) = answer
        && !matches!(outcome, Err(Rejected::NoSession(_)))
    {
        return Err(format!("a request in another user's session was answered with {outcome:?}"));
    }
    Ok(())
}

impl World {
    /// Gives the client a name and some operations to ask for, once it is through with the last ones.
    pub(super) fn trespass(&mut self) {
        if self.clients[CLIENT as usize].has_script() {
            return;
        }
        let (user, ops) = match self.trespass_random.random_range(0..3) {
            0 => (ADMIN, self.changes_of_rights()),
            1 => (MACHINE, self.copy_of_op().into_iter().chain([self.few_machines()]).collect()),
            _ => (USER, (0..4).filter_map(|_| self.copy_of_op()).collect()),
        };
        let client = &mut self.clients[CLIENT as usize];
        client.restart();
        client.user = user;
        client.set_script(ops);
    }

    fn changes_of_rights(&mut self) -> Vec<Op> {
        let random = &mut self.trespass_random;
        let member = Member::Machine(machines::name(0));
        let text = members::text("machine", 0);
        let change = match random.random_range(0..4) {
            0 | 1 => MemberChange::Admit { member, key: text, secret: None },
            2 => MemberChange::Invite { secret: text, member, for_ms: 60_000, uses: 1 },
            _ => MemberChange::Revoke { member },
        };
        let capabilities = Capability::ALL.into_iter().filter(|_| random.random_range(0..4) == 0);
        vec![grant(capabilities.collect()), Op::Members(change)]
    }

    /// Draws a kind of operation, and returns the latest one of that kind in the log.
    fn copy_of_op(&mut self) -> Option<Op> {
        let ops = &self.oracle.latest_ops;
        ops.values().nth(self.trespass_random.random_range(0..ops.len().max(1))).cloned()
    }

    /// Returns an operation that adds the trespassing machine, its neighbour, or both.
    fn few_machines(&mut self) -> Op {
        let (from, to) = [(0, 1), (1, 2), (0, 2)][self.trespass_random.random_range(0..3)];
        machines::addition(from..to)
    }

    /// Now and then sends a request with the same numbers as this one, at the same time and to the same replica.
    pub(super) fn intrude(&mut self, id: u64, request: &Request) {
        if request.user == USER
            || self.oracle.first_owned_session.is_none_or(|first| request.session < first)
            || self.trespass_random.random_range(0..32) > 0
        {
            return;
        }
        let request = Request { user: USER.to_owned(), ..request.clone() };
        let ask = Ask::Mutate(request, Op::Undo { job: "none".to_owned() });
        self.send(Place::Client(CLIENT), Place::Master(id), "rpc mutate", |world| {
            let what = ToMaster::Ask { client: CLIENT, attempt: 0, ask: ask.clone() };
            Some(Event::Master { id, start: world.masters.get(&id)?.start, what })
        });
    }
}
