//! Saves a session, so that another one decides as this one would have.

use cell::{Bytes, MilliCpu, TaskId};
use serde::{Deserialize, Serialize};

use super::Session;
use super::admission::{Admission, SavedAdmission};
use super::improve::SavedSearch;
use super::master::{MasterRules, SavedMasterRules};
use crate::maintain::Autoscaler;
use crate::queue::SavedQueue;
use crate::stage::{Renamed, SavedPlace};

/// The state of a session between two passes. It is part of the checkpoints of replays.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Saved {
    /// In the order of their rows, and on each in that of their arrival.
    running: Vec<Running>,
    place: SavedPlace,
    admission: SavedAdmission,
    jobs: Option<SavedQueue>,
    gang_turn: Option<u64>,
    search: Option<SavedSearch>,
    autoscaler: Option<Autoscaler>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    master: Option<SavedMasterRules>,
}

impl Saved {
    /// Lets the next session try all waiting tasks again, as one does that is restored from a file.
    pub fn forget_failures(&mut self) {
        self.place.pass.iter_mut().for_each(|pass| pass.failures = None);
    }
}

/// A task, its row, its GPU devices, and its CPU and RAM if a reservation has changed its charge.
type Running = (TaskId, usize, u16, Option<[u64; 2]>);

impl<'a, 'c: 'a> Session<'a, 'c> {
    /// Returns all that later decisions depend on, except the state of hooks and of an external scheduler.
    #[must_use]
    pub fn save(&self) -> Saved {
        let snapshot = self.snapshot();
        let running = |&task: &TaskId| {
            let placed = snapshot.placed(task).expect("it is on a host");
            let (at, charge) = (placed.at(), placed.demand.charge);
            let reserved = [charge.cpu, charge.ram].map(i64::unsigned_abs);
            (
                task,
                at.row,
                at.gpu_devices,
                (charge != snapshot.demand(task).charge).then_some(reserved),
            )
        };
        Saved {
            running: snapshot.hosts.iter().flat_map(|host| &host.tasks).map(running).collect(),
            place: self.placer.save(),
            admission: self.admission.save(),
            jobs: self.jobs.as_ref().map(|it| it.save()),
            master: self.master.as_ref().map(MasterRules::save),
            gang_turn: self.gang_turn,
            search: self.improve.as_ref().map(|it| it.save()),
            autoscaler: self.stages.maintain.iter().find_map(|it| it.autoscaler()).cloned(),
        }
    }

    /// Goes on from a saved state. The session has to be set up as the saved one was, on the same machines, open or
    /// closed, but without tasks. Its cell may have other jobs, and no allocs.
    pub fn restore(&mut self, saved: Saved, renamed: Renamed<'_>, now_ms: u64) {
        self.advance(now_ms);
        if let Some(settings) = self.placer.kube_settings() {
            settings.prepare(&saved.place, renamed);
        }
        for (task, row, devices, reserved) in saved.running {
            let Some(task) = renamed(task) else { continue };
            self.put(task, row, Some(devices), now_ms);
            if let Some([cpu, ram]) = reserved {
                self.reserve(task, MilliCpu(cpu), Bytes(ram));
            }
        }
        self.placer.restore(saved.place, renamed, now_ms);
        self.admission = Admission::restore(saved.admission, renamed);
        self.gang_turn = saved.gang_turn;
        if let Some((jobs, saved)) = self.jobs.as_mut().zip(saved.jobs) {
            jobs.restore(saved, self.placer.snapshot(), renamed);
        }
        saved.master.into_iter().for_each(|it| self.restore_master(it, renamed));
        if let Some((search, saved)) = self.improve.as_mut().zip(saved.search) {
            search.restore(saved, renamed);
        }
        let stage = self.stages.maintain.iter_mut().find(|it| it.autoscaler().is_some());
        stage.zip(saved.autoscaler).into_iter().for_each(|(stage, it)| *stage = Box::new(it));
    }

    /// Has to be called after [`Session::restore`] for each task whose limits differ from those in the saved cell.
    pub fn resized(&mut self, task: TaskId, now_ms: u64) {
        if let Some(planner) = self.placer.planner() {
            planner.resized(task, now_ms);
        }
        self.jobs.iter_mut().for_each(|jobs| jobs.resized(self.placer.snapshot(), task));
    }
}
