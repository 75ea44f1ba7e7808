//! Examples of the messages of schedulers outside of the master, and of moves.

use cell::live::{Assignment, Choice, Destination, Proposal, Target};
use proto::propose::Followed;

use super::*;

pub(super) fn all() -> Vec<Example> {
    let (task, incarnation, machine) = (key(1), Incarnation(900), MachineId(17));
    let on = |on| Assignment { task, on, gpu_devices: 3, victims: vec![(key(2), incarnation)] };
    let choices = [Choice::BestScore, Choice::FoundRoom, Choice::LessHarm];
    let mut assignments = choices.map(|choice| (on(Target::Machine(machine)), choice)).to_vec();
    assignments.push((on(Target::Alloc(key(3))), Choice::MakesWay));
    let step = |step| {
        one_event(What::Task { job: "web".into(), task, incarnation: None, machine: None, step })
    };
    let followed =
        Followed { state: vec![2, 0], entries: vec![vec![1, 7], vec![]], now: Timestamp(5) };
    examples![
        "op-propose": Op = Op::Propose(Proposal { index: 40, patience_ms: 2000, assignments }),
        "op-move": Op = Op::Move { task, incarnation, to: Destination { machine, gpu_devices: 1 } },
        "follow": FollowRequest = wire::FollowRequest {},
        "followed": FollowReply = followed,
        "events-chosen": EventsReply = step(TaskStep::Chosen(Choice::FoundRoom)),
        "events-arrived": EventsReply = step(TaskStep::Chosen(Choice::Moved)),
        "events-moving": EventsReply = step(TaskStep::Notified(EvictCause::Moved)),
        "events-moved": EventsReply = step(TaskStep::Evicted(EvictCause::Moved)),
    ]
}
