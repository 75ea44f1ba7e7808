//! The batch queue, in which whole jobs wait under a [`Discipline`].
//!
//! A discipline decides which jobs start when, and the policy where their tasks go. It sees one queue at a time, that
//! of a priority in a partition, from the highest priority down. Its jobs are gangs, and the single tasks of all other
//! jobs, as in Slurm's job arrays.
//!
//! To add a discipline, write a file here and add a line to [`DISCIPLINES`].
//!
//! - `ticket`: what the owner tells the queue about a task.
//! - `jobs`: the queue itself, which groups tasks into jobs and keeps gangs whole.
//! - `round`: what a discipline sees and may do. `start`, `reserve` and `victims` carry that out.
//! - `fit`: whether a job fits into some room. `calendar`: the room on each machine over time.
//! - `backfill`: leaves out the jobs that cannot start, by an index of their needs (`heads`) and a bound of the room (`openings`).
//! - `forecast`: why each job waits, and until when.

mod backfill;
mod calendar;
mod conservative;
mod drf;
mod easy;
mod easy_sjbf;
mod fair_share;
mod fcfs;
mod fifo;
mod fit;
mod forecast;
mod heads;
mod jobs;
mod least_loss;
mod openings;
mod reserve;
mod round;
mod sjf;
mod slurm;
mod srtf;
mod start;
mod ticket;
mod tiresias;
mod victims;

use std::fmt::Debug;

pub use cell::queue::{QueueSettings, Rack};

pub(crate) use self::fit::rows_of_chosen_racks;
pub use self::forecast::{Forecast, Reason};
pub(crate) use self::jobs::saved::SavedQueue;
pub use self::jobs::{JobQueue, Queued};
pub use self::round::Round;
pub use self::ticket::{Gang, Ticket};
pub use crate::stage::QueueOrder;

/// A rule for which waiting jobs start, and which running ones make way.
pub trait Discipline: Debug + Send + Sync {
    /// Returns what orders a waiting job before its submission does; the least comes first.
    fn key(&self, _ticket: &Ticket) -> u64 {
        0
    }

    /// Whether each partition has a queue of its own.
    fn is_by_partition(&self) -> bool {
        true
    }

    /// Starts, reserves and preempts in one queue. Is called in each pass in which a job waits there.
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>);

    /// Returns the waiting jobs in the order that users are shown.
    fn order(&self, round: &Round<'_, '_, '_>) -> Vec<Queued> {
        round.waiting()
    }

    /// Is called when a job of any queue starts.
    fn started(&mut self, _ticket: &Ticket) {}

    /// Is called when the last task of a job of any queue leaves its machine.
    fn ended(&mut self, _ticket: &Ticket) {}

    /// Is called when room may have appeared without such an end: a machine has opened, or a service has gone.
    fn room_appeared(&mut self) {}

    /// Returns what the discipline has to keep over a pause, beside the marks of its jobs.
    fn save(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Goes on from what [`Discipline::save`] returned.
    fn restore(&mut self, _saved: &[u64]) {}
}

/// A policy's own replacement of [`Discipline::schedule`].
pub(crate) trait Schedule: Debug + Send + Sync {
    fn schedule(&self, round: &mut Round<'_, '_, '_>);
}

/// A discipline by its name.
#[derive(Debug)]
pub struct Named {
    /// The name.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// Whether its decisions depend on [`Ticket::left_ms`].
    pub reads_times: bool,
    /// Makes the discipline.
    pub make: fn(&QueueSettings) -> Box<dyn Discipline>,
}

/// All disciplines. The first is that of gangs if none is chosen.
pub const DISCIPLINES: &[Named] = &[
    fifo::NAMED,
    fcfs::NAMED,
    easy::NAMED,
    easy_sjbf::NAMED,
    conservative::NAMED,
    sjf::NAMED,
    srtf::NAMED,
    tiresias::NAMED,
    tiresias::NSDI,
    drf::NAMED,
    fair_share::NAMED,
    slurm::NAMED,
];

/// Returns the discipline of some settings.
///
/// # Errors
/// If there is none of that name. The error lists all names.
pub fn discipline_of(settings: &QueueSettings) -> Result<&'static Named, String> {
    let Some(name) = &settings.discipline else { return Ok(&DISCIPLINES[0]) };
    DISCIPLINES.iter().find(|it| it.name == name).ok_or_else(|| {
        let names: Vec<&str> = DISCIPLINES.iter().map(|it| it.name).collect();
        format!("{name:?} is no queue discipline; choose one of {}", names.join(", "))
    })
}
