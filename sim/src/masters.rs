//! Replicas of the master as simulated processes. Each has a replica, a disk and a clock, and a
//! link shard while it leads.

use std::collections::VecDeque;

use borglet_agent::fake::FakeBorglet;
use borgmaster_core::LinkShard;
use borgmaster_replica::Write;
use borgmaster_replica::engine::Engine;
use borgmaster_replica::engine::memory::MemoryEngine;
use borgmaster_replica::node;
use borgmaster_replica::replica::{Replica, StartError};
use cell::live::{RULES_NEWEST, Timestamp};

/// The wall clock at the beginning of a run, in milliseconds since 1970: a day in 2026.
pub(crate) const EPOCH_MS: u64 = 1_780_000_000_000;

/// Interval between two ticks of a replica, in milliseconds.
pub(crate) const TICK_MS: u64 = 50;

#[derive(Debug)]
pub(crate) struct Master {
    pub id: u64,
    /// The replica; `None` while the process is not running.
    pub replica: Option<Replica>,
    pub engine: MemoryEngine,
    pub shard: Option<LinkShard>,
    /// Number of starts and crashes. Events for an earlier one are dropped.
    pub start: u64,
    pub disk: Disk,
    /// Error of the process's clock, in milliseconds.
    pub skew_ms: i64,
    /// Time until which the process is frozen.
    pub frozen_until: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Disk {
    pub queue: VecDeque<Write>,
    /// Number of the last write that is being synced.
    pub busy: Option<u64>,
    /// Number of a write that failed. Later writes are skipped until this one is repeated.
    pub failed: Option<u64>,
    pub is_slow: bool,
    /// Number of the last write with a checkpoint, until that is on disk.
    pub checkpoint: Option<u64>,
}

impl Master {
    pub(crate) fn new(id: u64, first: Option<&Write>) -> Self {
        let mut engine = MemoryEngine::default();
        if let Some(first) = first {
            engine.write(first).expect("there is room");
            engine.sync().expect("a new disk works");
        }
        Self {
            id,
            replica: None,
            engine,
            shard: None,
            start: 0,
            disk: Disk::default(),
            skew_ms: 0,
            frozen_until: 0,
        }
    }

    /// Returns which rules the replica knows: in a part of the runs, one replica is of an older version until
    /// it starts again.
    fn rules_max(&self, seed: u64) -> u32 {
        let is_older = self.id == 2 && self.start == 0 && seed.is_multiple_of(4);
        if is_older {
            1 + u32::try_from(seed / 4 % u64::from(RULES_NEWEST - 1)).expect("a version")
        } else {
            RULES_NEWEST
        }
    }

    pub(crate) fn begin(&mut self, seed: u64, mutations: &Mutations) -> Result<(), String> {
        let loaded = self.engine.load().map_err(|error| error.to_string())?;
        let mut config = node::Config::new(self.id, seed);
        // Small enough that checkpoints occur, and followers that need one.
        config.log_byte_count_max = 200_000;
        config.kept_entry_count = 50;
        // Small enough that a flood of requests is refused in part.
        config.append_byte_count_max = 50_000;
        config.uncommitted_byte_count_max = 100_000;
        // Small enough that crashes and elections happen between the parts of a snapshot.
        config.part_byte_count = 2 << 10;
        mutations.switch_node(&mut config);
        let mut core = borgmaster_core::Config {
            seed,
            scheduler_count: 1 + u32::from(seed.is_multiple_of(3)),
            rules_max: self.rules_max(seed).min(mutations.rules_max()),
            is_founder: true,
            ..borgmaster_core::Config::default()
        };
        if seed.is_multiple_of(2) {
            // Small enough that a pass sees only a part of the queue.
            core.pass_task_count_max = 2 + usize::try_from(seed / 2 % 20).expect("less than 20");
        }
        let replica = Replica::new(config, core, loaded);
        let mut replica = replica.map_err(|error: StartError| error.to_string())?;
        mutations.switch_state(&mut replica);
        self.replica = Some(replica);
        self.start += 1;
        self.disk = Disk { is_slow: self.disk.is_slow, ..Disk::default() };
        Ok(())
    }

    /// Kills the process. Of its unsynced writes, only the oldest `surviving` remain.
    pub(crate) fn crash(&mut self, surviving: usize) {
        self.replica = None;
        self.shard = None;
        self.start += 1;
        self.engine.crash(surviving);
        self.disk = Disk { is_slow: self.disk.is_slow, ..Disk::default() };
    }

    /// Returns the time of the process's clock.
    pub(crate) fn clock(&self, now: u64) -> Timestamp {
        Timestamp((EPOCH_MS + now).saturating_add_signed(self.skew_ms))
    }
}

/// Known bugs that are enabled. A release build has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mutations {
    #[cfg(debug_assertions)]
    node: std::collections::BTreeSet<node::Mutation>,
    #[cfg(debug_assertions)]
    state: std::collections::BTreeSet<cell::live::Mutation>,
    #[cfg(debug_assertions)]
    skips_term_check: bool,
    /// An older version of the rules that all replicas keep to. Under version 4, faults of the cell end jobs, and under
    /// version 5, a short silence discards batch work.
    kept_rules: Option<u32>,
}

impl Mutations {
    /// The names of all known bugs.
    #[cfg(debug_assertions)]
    pub const NAMES: [&'static str; 15] = [
        "ignore-fsync",
        "skip-term-check",
        "apply-twice",
        "forget-quota-on-update",
        "skip-room-check",
        "forget-disruption",
        "restore-numbers",
        "keep-invitations",
        "ignore-expiry",
        "forget-revocation",
        "skip-owner-check",
        "share-sessions",
        "split-gangs",
        "keep-rules-4",
        "keep-rules-5",
    ];

    /// Returns the newest version of the rules that the cell can adopt.
    pub(crate) fn rules_max(&self) -> u32 {
        self.kept_rules.unwrap_or(RULES_NEWEST)
    }

    /// Returns the bug of this name; `None` if the name is unknown.
    #[cfg(debug_assertions)]
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let mut mutations = Self::default();
        let _is_new = match name {
            "skip-term-check" => std::mem::replace(&mut mutations.skips_term_check, true),
            "keep-rules-4" => mutations.kept_rules.replace(4).is_none(),
            "keep-rules-5" => mutations.kept_rules.replace(5).is_none(),
            "ignore-fsync" => mutations.node.insert(node::Mutation::IgnoreFsync),
            "apply-twice" => mutations.state.insert(cell::live::Mutation::ApplyTwice),
            "forget-quota-on-update" => {
                mutations.state.insert(cell::live::Mutation::ForgetQuotaOnUpdate)
            }
            "skip-room-check" => mutations.state.insert(cell::live::Mutation::SkipRoomCheck),
            "forget-disruption" => mutations.state.insert(cell::live::Mutation::ForgetDisruption),
            "restore-numbers" => mutations.state.insert(cell::live::Mutation::RestoreNumbers),
            "keep-invitations" => mutations.state.insert(cell::live::Mutation::KeepInvitations),
            "ignore-expiry" => mutations.state.insert(cell::live::Mutation::IgnoreExpiry),
            "forget-revocation" => mutations.state.insert(cell::live::Mutation::ForgetRevocation),
            "skip-owner-check" => mutations.state.insert(cell::live::Mutation::SkipOwnerCheck),
            "split-gangs" => mutations.state.insert(cell::live::Mutation::SplitGangs),
            "share-sessions" => mutations.state.insert(cell::live::Mutation::ShareSessions),
            _ => return None,
        };
        Some(mutations)
    }

    #[cfg(debug_assertions)]
    fn switch_node(&self, config: &mut node::Config) {
        config.mutations.clone_from(&self.node);
    }

    #[cfg(debug_assertions)]
    fn switch_state(&self, replica: &mut Replica) {
        self.switch(replica.core_mut().state_mut());
    }

    /// Enables the bugs of a borglet.
    #[cfg(debug_assertions)]
    pub(crate) fn switch_borglet(&self, borglet: &mut FakeBorglet) {
        if self.skips_term_check {
            borglet.skip_term_check();
        }
    }

    #[cfg(not(debug_assertions))]
    #[expect(clippy::unused_self, reason = "there are no bugs to be switched on")]
    pub(crate) fn switch_borglet(&self, _: &mut FakeBorglet) {}

    /// Enables the bugs of the cell's state.
    #[cfg(debug_assertions)]
    pub(crate) fn switch(&self, state: &mut cell::live::State) {
        state.set_mutations(self.state.clone());
    }

    #[cfg(not(debug_assertions))]
    fn switch_node(&self, _: &mut node::Config) {}

    #[cfg(not(debug_assertions))]
    fn switch_state(&self, _: &mut Replica) {}

    #[cfg(not(debug_assertions))]
    #[expect(clippy::unused_self, reason = "there are no bugs to be switched on")]
    pub(crate) fn switch(&self, _: &mut cell::live::State) {}
}
