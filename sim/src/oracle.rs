//! The oracle applies the log as the first replica to reach each index does, and checks every
//! invariant after each entry.

use std::collections::BTreeMap;

use borgmaster_core::decode;
use borgmaster_replica::EntryKind;
use borgmaster_replica::replica::Replica;
use cell::live::{Applied, Entry, Event, Op, Rejected, State, TaskStep, What};

use crate::coverage::op_name;
use crate::history::History;
use crate::invariant::agreement::Agreement;
use crate::invariant::discarded_work::DiscardedWork;
use crate::invariant::{self, Invariant, Step, Totals};
use crate::masters::Mutations;

#[derive(Debug)]
pub(crate) struct Oracle {
    pub state: State,
    invariants: Vec<Box<dyn Invariant>>,
    agreement: Agreement,
    pub history: History,
    pub work: DiscardedWork,
    /// Number of applications of each kind of operation.
    pub ops: BTreeMap<&'static str, u64>,
    /// Number of restores of the cell.
    pub restored_count: u64,
    /// Number of placements.
    pub placed_count: u64,
    /// Number of the first placement after the latest restore.
    pub placed_since_restore: u64,
    /// Number of entries after which a machine was closed because starts had failed there.
    pub closed_count: u64,
    /// Number of requests in the log that were refused for lack of a right.
    pub forbidden_count: u64,
    /// The latest operation of each kind, except for the opening of sessions.
    pub latest_ops: BTreeMap<&'static str, Op>,
    /// Number from which sessions belong to their users, once the cell has the rules for that.
    pub first_owned_session: Option<u64>,
}

impl Oracle {
    pub(crate) fn new(mutations: &Mutations) -> Self {
        let mut state = State::default();
        state.skip(1);
        mutations.switch(&mut state);
        Self {
            state,
            invariants: invariant::all(mutations),
            agreement: Agreement::default(),
            history: History::default(),
            work: DiscardedWork::new(mutations.rules_max()),
            ops: BTreeMap::new(),
            restored_count: 0,
            placed_count: 0,
            placed_since_restore: 0,
            closed_count: 0,
            forbidden_count: 0,
            latest_ops: BTreeMap::new(),
            first_owned_session: None,
        }
    }

    /// Notes that a replica was restarted from its disk.
    pub(crate) fn begins(&mut self, id: u64) {
        self.agreement.begins(id);
    }

    /// Checks a replica after a step: applies the entries that it was the first to apply, and
    /// compares its state.
    pub(crate) fn follow(&mut self, id: u64, replica: &Replica) -> Result<(), String> {
        let reached = replica.state().index();
        if reached > self.state.index() {
            let entries = replica.node().entries_from(self.state.index() + 1);
            for entry in entries {
                if entry.index > reached {
                    break;
                }
                let is_normal = entry.kind == EntryKind::Normal && !entry.data.is_empty();
                let decoded = is_normal.then(|| decode(&entry.data)).transpose();
                let decoded = decoded.map_err(|error| error.to_string())?;
                self.apply(entry.index, decoded.as_ref())?;
            }
            if self.state.index() < reached {
                return Err(format!("replica {id} skips entries before {reached}"));
            }
        }
        self.agreement.check(id, replica.state())
    }

    /// Checks that the cell had this state at the state's index.
    pub(crate) fn check_saved(&self, state: &State) -> Result<(), String> {
        let index = state.index();
        match self.agreement.at(index) {
            // The first state of a new cell does not come from an entry.
            None if index <= 1 => Ok(()),
            Some(hash) if hash == state.hash() => Ok(()),
            None | Some(_) => Err(format!("a cell file's state at {index} differs from the log's")),
        }
    }

    fn apply(&mut self, index: u64, entry: Option<&Entry>) -> Result<(), String> {
        let before = Totals {
            machines: self.state.machine_counts(),
            is_mass_loss: self.state.is_mass_loss(),
        };
        let applied = match entry {
            Some(entry) => {
                for invariant in &mut self.invariants {
                    invariant.prepare(entry, &self.state);
                }
                self.state.apply(index, entry)
            }
            None => {
                self.state.skip(index);
                Applied::default()
            }
        };
        for (request, outcome) in &applied.answers {
            let Some(request) = request else { continue };
            self.forbidden_count += u64::from(matches!(outcome, Err(Rejected::Forbidden { .. })));
            // Requests for a session are left out, because each attempt opens another one; so are
            // requests that came too late to be carried out.
            let is_late = matches!(
                outcome,
                Err(Rejected::Answered(_) | Rejected::NoSession(_) | Rejected::TooManyAnswers(_))
            );
            if request.session != 0 && !is_late {
                let name = (request.session, request.sequence);
                self.history.carried_out(name, index, outcome)?;
            }
        }
        for command in entry.into_iter().flat_map(|entry| &entry.commands) {
            *self.ops.entry(op_name(&command.op)).or_default() += 1;
            if command.op != Op::OpenSession {
                self.latest_ops.insert(op_name(&command.op), command.op.clone());
            }
        }
        if self.state.rules() >= 2 {
            self.first_owned_session.get_or_insert(self.state.next_numbers().1);
        }
        let is_placement = |event: &&Event| {
            matches!(event.what, What::Task { step: TaskStep::Scheduled | TaskStep::Chosen(_), .. })
        };
        self.placed_count += applied.events.iter().filter(is_placement).count() as u64;
        let is_restored = |event: &Event| matches!(event.what, What::Restored { .. });
        if applied.events.iter().any(is_restored) {
            self.restored_count += 1;
            self.placed_since_restore = self.state.next_numbers().0;
        }
        self.closed_count +=
            u64::from(self.state.closures().any(|(_, closure)| !closure.users.is_empty()));
        self.agreement.first(index, self.state.hash());
        let step = Step { index, entry, applied: &applied, before: &before, state: &self.state };
        self.work.follow(&step);
        for invariant in &mut self.invariants {
            if let Err(how) = invariant.check(&step) {
                return Err(format!("{}: at entry {index}: {how}", invariant.name()));
            }
        }
        Ok(())
    }
}
