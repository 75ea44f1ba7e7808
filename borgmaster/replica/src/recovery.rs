//! Turns what is left of a cell into the log of a single replica, after most replicas are lost.
//!
//! Lost replicas can come back, even enough of them to elect a leader. To keep them out, the recovered log continues in a new
//! *era*: its Raft terms are far above all earlier ones. Machines obey only the highest term that they have heard, no replica
//! follows a machine to a term that far ahead, and replicas of different eras ignore each other.

use std::collections::BTreeMap;

use cell::live::{
    Command, Entry, ExtendedOp, Member, MemberChange, Op, RULES_NEWEST, State, Timestamp,
};

use crate::checkpoint::{Checkpoint, CheckpointRequest};
use crate::history::HistoryError;
use crate::types::{EntryKind, HardState, Loaded, Members, Snapshot, Write};

/// Number of terms in an era.
const ERA_TERMS: u64 = 10_000_000_000;

// All released versions ignore a machine's term from this distance on.
const _: () = assert!(ERA_TERMS / 2 > crate::node::TERM_LEAP_MAX);

/// Eras are numbered by the hours since 2026 began, because a backup does not know of later recoveries. Terms thus stay below
/// 2^53, and exact in JSON, for a hundred years.
const FIRST_ERA_AT: Timestamp = Timestamp(1_767_225_600_000);
const ERA_MS: u64 = 3_600_000;

/// Log indexes that are skipped in any case; one more is skipped for each millisecond since the state was saved. Proxies and
/// clients take an answer with a lower index than they have seen for an outdated one.
const SKIPPED_INDEXES: u64 = 1_000_000;

/// Returns whether a recovery lies between two terms.
#[must_use]
pub const fn are_eras_apart(one: u64, other: u64) -> bool {
    one.abs_diff(other) >= ERA_TERMS / 2
}

/// What is left of a cell.
#[derive(Debug)]
pub struct Remains {
    /// The newest state that is known.
    pub state: State,
    /// The highest term that is known; 0 for a backup.
    pub term: u64,
    /// Addresses of replicas, by number; empty for a backup.
    pub addresses: BTreeMap<u64, String>,
}

/// The replica that is to carry on alone.
#[derive(Clone, Debug)]
pub struct Heir {
    /// Its number.
    pub id: u64,
    /// Its addresses, as the log stores them.
    pub address: String,
    /// Its public key.
    pub key: String,
}

/// A recovered cell.
#[derive(Debug)]
pub struct Recovered {
    /// The state with which the cell goes on.
    pub state: State,
    /// The write that replaces all that the replica's store holds.
    pub write: Write,
}

impl Remains {
    /// Applies the whole log of a surviving replica. Entries that the replica does not know to be committed are included,
    /// because the lost leader may have acknowledged them.
    ///
    /// # Errors
    /// If the snapshot or an entry cannot be read.
    pub fn of_replica(loaded: &Loaded) -> Result<Self, HistoryError> {
        let Snapshot { index: first, data, .. } = &loaded.snapshot;
        let (mut addresses, mut state) =
            Checkpoint::read(*first, data).map_err(HistoryError::Checkpoint)?;
        for entry in loaded.entries.iter().filter(|entry| entry.index > *first) {
            let index = entry.index;
            if entry.kind == EntryKind::Normal && !entry.data.is_empty() {
                let decoded = borgmaster_core::decode(&entry.data)
                    .map_err(|source| HistoryError::Entry { index, source })?;
                state.apply(index, &decoded);
                continue;
            }
            if let Ok((id, address)) = postcard::from_bytes(&entry.context) {
                addresses.insert(id, address);
            }
            state.skip(index);
        }
        Ok(Self { state, term: loaded.hard_state.term, addresses })
    }

    /// Makes `heir` the cell's only replica, and takes the keys of all others away.
    #[must_use]
    pub fn recover(self, heir: Heir, now: Timestamp) -> Recovered {
        let Self { mut state, term, .. } = self;
        let saved_at = state.now();
        let mut ops = vec![Op::Adopt { rules: RULES_NEWEST }];
        for member in
            state.roster().keys.values().filter(|member| matches!(member, Member::Replica(_)))
        {
            ops.push(Op::Members(MemberChange::Revoke { member: member.clone() }));
        }
        ops.push(Op::Members(MemberChange::Admit {
            member: Member::Replica(heir.id),
            key: heir.key,
            secret: None,
        }));
        ops.push(ExtendedOp::Recover { saved_at }.into());
        let index = state.index() + SKIPPED_INDEXES + now.since_ms(saved_at);
        let commands = ops.into_iter().map(|op| Command { request: None, op }).collect();
        state.apply(index, &Entry { at: now, commands });

        let next_era = (term + ERA_TERMS / 2) / ERA_TERMS + 1;
        let term = next_era.max(now.since_ms(FIRST_ERA_AT) / ERA_MS) * ERA_TERMS;
        let members = Members { voters: vec![heir.id], ..Members::default() };
        let made = CheckpointRequest {
            addresses: [(heir.id, heir.address)].into(),
            members,
            records: state.records(),
        }
        .run();
        let write = Write {
            snapshot: Some(Snapshot { index, term, members: made.members, data: made.data }),
            hard_state: Some(HardState { term, vote: 0, commit: index }),
            compact_below: Some(index + 1),
            must_sync: true,
            ..Write::default()
        };
        Recovered { state, write }
    }
}
