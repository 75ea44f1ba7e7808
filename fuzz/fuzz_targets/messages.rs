//! Any bytes as a message of each kind that a program of a cell receives: it is refused in one line, or can be sent
//! on. The first byte chooses the kind.
#![no_main]

use libfuzzer_sys::fuzz_target;
use prost::Message;
use proto::event::Events;
use proto::link::{FromMachine, ToMachine};
use proto::members::JoinQuery;
use proto::mutate::Mutation;
use proto::node::{ExecInput, ExecOutput};
use proto::operate::{ReplicasQuery, RestorePart};
use proto::peer::Envelope;
use proto::status::{Status, StatusQuery};
use proto::{WireError, wire};

fn check<W, T>(bytes: &[u8])
where
    W: Message + Default + TryFrom<T, Error = WireError>,
    T: TryFrom<W, Error = WireError>,
{
    let Ok(message) = W::decode(bytes) else { return };
    match T::try_from(message) {
        Ok(own) => {
            // Written anew, the message may be longer than before, and too long to send on.
            let _ = W::try_from(own);
        }
        Err(error) => {
            let error = error.to_string();
            assert!(!error.contains(char::is_control), "{error:?}");
        }
    }
}

fuzz_target!(|bytes: &[u8]| {
    let Some((kind, bytes)) = bytes.split_first() else { return };
    match kind % 16 {
        0 => check::<wire::MutateRequest, Mutation>(bytes),
        1 => check::<wire::StatusRequest, StatusQuery>(bytes),
        2 => check::<wire::Status, Status>(bytes),
        3 => check::<wire::EventsReply, Events>(bytes),
        4 => check::<wire::ReplicasRequest, ReplicasQuery>(bytes),
        5 => check::<wire::RestoreRequest, RestorePart>(bytes),
        6 => check::<wire::JoinRequest, JoinQuery>(bytes),
        7 => check::<wire::Envelope, Envelope>(bytes),
        8 => check::<wire::ToMachine, ToMachine>(bytes),
        9 => check::<wire::FromMachine, FromMachine>(bytes),
        10 => check::<wire::ExecInput, ExecInput>(bytes),
        11 => check::<wire::News, cell::directory::News>(bytes),
        12 => check::<wire::ServicesRequest, proto::directory::ServicesQuery>(bytes),
        13 => check::<wire::PlanRequest, proto::plan::PlanQuery>(bytes),
        14 => check::<wire::Plan, cell::live::view::Plan>(bytes),
        _ => check::<wire::ExecOutput, ExecOutput>(bytes),
    }
});
