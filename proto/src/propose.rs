//! Messages of a scheduler outside of the master: the cell that it follows, and the plans that it proposes.

use cell::MachineId;
use cell::borglet::Incarnation;
use cell::live::{Assignment, Choice, Proposal, Target, Timestamp};

use crate::error::{WireError, required};
use crate::field::{Chunk, message};
use crate::limits::{MACHINE_TASK_COUNT_MAX, at_most, list};
use crate::parts::{Coded, coded, decode};
use crate::wire;

/// A message of the stream by which a scheduler follows a cell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Followed {
    /// Next piece of the state's bytes; empty once they are whole.
    pub state: Vec<u8>,
    /// Next entries of the log; empty for one that holds nothing for the cell.
    pub entries: Vec<Vec<u8>>,
    /// Time of the replica.
    pub now: Timestamp,
}

message!(Followed = wire::FollowReply { state: Chunk, entries; now = now_ms });

coded!(Choice = wire::Choice {
    BestScore = BestScore,
    FoundRoom = FoundRoom,
    LessHarm = LessHarm,
    MakesWay = MakesWay,
    Moved = Moved,
});

impl From<Proposal> for wire::op::Propose {
    fn from(own: Proposal) -> Self {
        let write = |(it, choice): (Assignment, Choice)| {
            let (machine, alloc) = match it.on {
                Target::Machine(machine) => (machine.0, None),
                Target::Alloc(alloc) => (0, Some(alloc.into())),
            };
            let victims = it.victims.into_iter().map(|(task, incarnation)| wire::op::Victim {
                task: Some(task.into()),
                incarnation: incarnation.0,
            });
            wire::op::Assignment {
                task: Some(it.task.into()),
                machine,
                alloc,
                gpu_devices: it.gpu_devices.into(),
                victims: victims.collect(),
                choice: choice.code(),
            }
        };
        let assignments = own.assignments.into_iter().map(write).collect();
        Self { index: own.index, patience_ms: own.patience_ms, assignments }
    }
}

impl TryFrom<wire::op::Propose> for Proposal {
    type Error = WireError;

    fn try_from(message: wire::op::Propose) -> Result<Self, WireError> {
        let victim = |it: wire::op::Victim| {
            Ok((required("task", it.task)?.into(), Incarnation(it.incarnation)))
        };
        let read = |it: wire::op::Assignment| {
            let assignment = Assignment {
                task: required("task", it.task)?.into(),
                on: it.alloc.map_or(Target::Machine(MachineId(it.machine)), |alloc| {
                    Target::Alloc(alloc.into())
                }),
                gpu_devices: at_most("gpu_devices", it.gpu_devices.into(), u16::MAX.into())?,
                victims: list("victims", it.victims, MACHINE_TASK_COUNT_MAX, victim)?,
            };
            Ok((assignment, decode("choice", it.choice)?))
        };
        let assignments =
            list("assignments", message.assignments, Self::ASSIGNMENT_COUNT_MAX, read)?;
        Ok(Self { index: message.index, patience_ms: message.patience_ms, assignments })
    }
}
