//! The coverage matrix: which operations, messages and timers were struck by which faults.

use std::collections::BTreeMap;
use std::fmt::Write;

use cell::live::{ExtendedOp, Op};

/// A fault that can strike an operation, a message or a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Column {
    /// The process that would carry it out died before.
    CrashBefore,
    /// The process that carried it out died soon afterwards.
    CrashAfter,
    /// The message was delivered twice.
    Duplicate,
    /// The message or timer was held up.
    Delay,
    /// The message was overtaken by a later one.
    Reorder,
    /// The message was lost because its link was cut.
    Partition,
}

impl Column {
    /// All columns, in the order of the table.
    pub const ALL: [Self; 6] = [
        Self::CrashBefore,
        Self::CrashAfter,
        Self::Duplicate,
        Self::Delay,
        Self::Reorder,
        Self::Partition,
    ];

    const fn name(self) -> &'static str {
        match self {
            Self::CrashBefore => "crash before",
            Self::CrashAfter => "crash after",
            Self::Duplicate => "duplicate",
            Self::Delay => "delay",
            Self::Reorder => "reorder",
            Self::Partition => "partition",
        }
    }
}

/// The number of times that each row was struck by each fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    met: BTreeMap<(String, Column), u64>,
}

/// Rows for the operations in the log.
pub const OPS: [&str; 26] = [
    "op open session",
    "op submit",
    "op update",
    "op undo",
    "op kill",
    "op restart",
    "op set quota",
    "op set capabilities",
    "op add machines",
    "op drain",
    "op repair",
    "op remove machine",
    "op configure",
    "op assign",
    "op observe",
    "op health",
    "op evict",
    "op reserve",
    "op expire",
    "op restore part",
    "op restore finish",
    "op members",
    "op scale",
    "op release",
    "op propose",
    "op move",
];

/// Rows for messages and timers.
const OTHERS: [&str; 29] = [
    "rpc mutate",
    "rpc read",
    "rpc answer",
    "rpc raft",
    "rpc poll",
    "rpc wanted",
    "rpc report",
    "rpc refusal",
    "rpc why",
    "rpc fits",
    "rpc plan",
    "rpc history",
    "rpc why scale",
    "rpc queue",
    "rpc extended",
    "rpc services",
    "rpc follow",
    "rpc events",
    "rpc checkpoint",
    "rpc restore",
    "rpc replicas",
    "timer tick",
    "timer disk",
    "timer plan",
    "timer borglet",
    "timer client",
    "timer transfer",
    "timer restart",
    "timer checkpoint",
];

/// Returns the row of an operation.
pub(crate) fn op_row(op: &Op) -> &'static str {
    match op.extended() {
        Some(ExtendedOp::Migrate(_)) => return "op move",
        Some(ExtendedOp::Reassign(_)) => return "op assign",
        Some(ExtendedOp::DescribeEnds(_)) => return "op observe",
        Some(ExtendedOp::TimeOut(_)) => return "op evict",
        Some(ExtendedOp::Close(_)) => return "op health",
        Some(ExtendedOp::Cordon { .. }) => return "op drain",
        Some(ExtendedOp::SetTimeLimit { .. }) => return "op update",
        Some(ExtendedOp::UseNewDefaults) => return "op adopt",
        Some(_) => return "op configure",
        None => {}
    }
    match op {
        Op::OpenSession => "op open session",
        Op::Submit { .. } => "op submit",
        Op::Update { .. } => "op update",
        Op::Undo { .. } => "op undo",
        Op::Kill { .. } => "op kill",
        Op::Restart { .. } => "op restart",
        Op::SetQuota(_) => "op set quota",
        Op::SetCapabilities { .. } => "op set capabilities",
        Op::AddMachines { .. } => "op add machines",
        Op::Drain { .. } => "op drain",
        Op::Repair { .. } => "op repair",
        Op::RemoveMachine { .. } => "op remove machine",
        Op::Configure(_) | Op::ConfigureQueue(_) => "op configure",
        Op::Assign { .. } => "op assign",
        Op::Observe { .. } => "op observe",
        Op::Health { .. } => "op health",
        Op::Evict { .. } => "op evict",
        Op::Reserve { .. } => "op reserve",
        Op::Expire => "op expire",
        Op::RestorePart { .. } => "op restore part",
        Op::RestoreFinish { .. } => "op restore finish",
        // Once in the life of a cell, and so in no row.
        Op::Adopt { .. } => "op adopt",
        // The jobs of the simulation have no schedule.
        Op::Schedule { .. } => "op schedule",
        Op::Members(_) => "op members",
        Op::Scale { .. } | Op::SetLimits { .. } => "op scale",
        Op::Release { .. } => "op release",
        Op::Propose(_) => "op propose",
        Op::Move { .. } => "op move",
    }
}

/// Returns the name of an operation's kind.
pub(crate) fn op_name(op: &Op) -> &'static str {
    let row = op_row(op);
    row.strip_prefix("op ").unwrap_or(row)
}

/// Returns why a fault cannot strike a row; `None` if it can.
#[must_use]
pub fn reason(row: &str, column: Column) -> Option<&'static str> {
    let is_timer = row.starts_with("timer");
    match row {
        "rpc why" | "rpc fits" | "rpc events" | "rpc checkpoint" | "rpc plan" | "rpc history"
        | "rpc why scale" | "rpc queue" | "rpc extended" | "rpc services" | "rpc follow" => {
            return Some("one replica answers it from its own state, and it changes nothing");
        }
        "rpc restore" => return Some("in the log it is `op restore part` and `op restore finish`"),
        "rpc replicas" => {
            return Some(
                "the simulation asks the leader directly; the change then travels as `rpc raft`",
            );
        }
        _ => {}
    }
    match column {
        Column::Duplicate if is_timer => Some("a timer goes off once, in one process"),
        Column::Reorder if is_timer => Some("timers go off in the order of their times"),
        Column::Partition if is_timer => Some("a timer crosses no network"),
        Column::Delay if is_timer && row != "timer tick" && row != "timer disk" => {
            Some("it is late only if the whole process is frozen, which `timer tick` counts")
        }
        Column::CrashBefore | Column::CrashAfter if row == "timer restart" => {
            Some("a restart is the end of a crash")
        }
        Column::CrashBefore
        | Column::CrashAfter
        | Column::Duplicate
        | Column::Delay
        | Column::Reorder
        | Column::Partition => None,
    }
}

impl Coverage {
    /// Counts a row that was struck by a fault.
    pub fn met(&mut self, row: &str, column: Column) {
        *self.met.entry((row.to_owned(), column)).or_default() += 1;
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (key, count) in &other.met {
            *self.met.entry(key.clone()).or_default() += count;
        }
    }

    /// Returns the matrix as a table, and its cells that are empty without a reason.
    #[must_use]
    pub fn table(&self) -> (String, Vec<String>) {
        let mut text = format!("{:<20}", "");
        for column in Column::ALL {
            write!(text, "{:>14}", column.name()).expect("a string takes everything");
        }
        text.push('\n');
        let mut empty = Vec::new();
        let mut reasons: BTreeMap<&str, ()> = BTreeMap::new();
        for row in OPS.into_iter().chain(OTHERS) {
            write!(text, "{row:<20}").expect("a string takes everything");
            for column in Column::ALL {
                let count = self.met.get(&(row.to_owned(), column)).copied().unwrap_or(0);
                match (count, reason(row, column)) {
                    (0, Some(reason)) => {
                        reasons.insert(reason, ());
                        write!(text, "{:>14}", "-").expect("a string takes everything");
                    }
                    (0, None) => {
                        empty.push(format!("{row} × {}", column.name()));
                        write!(text, "{:>14}", 0).expect("a string takes everything");
                    }
                    (count, _) => {
                        write!(text, "{count:>14}").expect("a string takes everything");
                    }
                }
            }
            text.push('\n');
        }
        for reason in reasons.keys() {
            writeln!(text, "- {reason}").expect("a string takes everything");
        }
        (text, empty)
    }
}
