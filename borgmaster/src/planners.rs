//! Threads that run scheduling passes.

use std::thread;
use std::time::Instant;

use borgmaster_core::PlanRequest;
use borgmaster_replica::replica::Input;
use crossbeam_channel::{Receiver, Sender};
use monitoring::metrics::Histogram;

use crate::priority::step_back;
use crate::replica_thread::Message;

/// Starts `count` threads; each ends with the replica.
///
/// # Errors
/// If the system has no more threads.
pub(crate) fn start(
    count: u32,
    requests: &Receiver<Box<PlanRequest>>,
    replica: &Sender<Message>,
    passes: &Histogram,
) -> std::io::Result<()> {
    for number in 0..count {
        let (requests, replica, passes) = (requests.clone(), replica.clone(), passes.clone());
        thread::Builder::new().name(format!("planner-{number}")).spawn(move || {
            step_back();
            for request in requests {
                let began = Instant::now();
                let plan = request.run();
                passes.observe(began.elapsed().as_secs_f64());
                if replica.send(Message::Input(Input::Planned(plan))).is_err() {
                    return;
                }
            }
        })?;
    }
    Ok(())
}
