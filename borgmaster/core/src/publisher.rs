//! Keeps the cell's directory of services up to date, on every replica.
//!
//! Entries of the log only mark jobs. Their services are worked out again when somebody asks, so a replica that
//! nobody asks pays nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::JobId;
use cell::directory::Directory;
use cell::live::{Applied, Change, Entry, Op, State, What};

use crate::Core;

/// The directory as of some entry. The counts compare only with those of the same process.
#[derive(Clone, Debug, Default)]
pub struct Published {
    /// The directory.
    pub directory: Arc<Directory>,
    /// Rises with each change of the directory, other than of its index.
    pub change_count: u64,
    /// Rises each time that the whole state is replaced.
    pub restore_count: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Publisher {
    last: Published,
    /// User and job of each service, by the job's slot, which may have another job by now.
    names: BTreeMap<JobId, (String, String)>,
    /// Jobs that may have changed since `last`; `None`: all.
    stale: Option<BTreeSet<JobId>>,
}

impl Publisher {
    /// Notes that the whole state was replaced.
    pub(crate) fn start_over(&mut self) {
        self.stale = None;
        self.last.restore_count += 1;
        self.last.change_count += 1;
    }

    /// Marks the jobs that an applied entry may have changed.
    pub(crate) fn follow(&mut self, state: &State, entry: &Entry, applied: &Applied) {
        let Some(stale) = &mut self.stale else { return };
        for change in &applied.changes {
            match *change {
                Change::Job(job) | Change::JobGone(job) => _ = stale.insert(job),
                Change::Wanted(_, _, task) => _ = stale.insert(task.job),
                Change::Restored => return self.start_over(),
                Change::Placed(_)
                | Change::Removed(_)
                | Change::Recharged(..)
                | Change::Waits(_)
                | Change::Machines
                | Change::Open(..) => {}
            }
        }
        for event in &applied.events {
            if let What::Machine { machine, .. } = event.what {
                stale.extend(state.machine_at(machine).tasks().iter().map(|(_, task)| task.job));
            } else if let What::Ended { job, .. } = &event.what {
                stale.extend(state.slot_named(job));
            }
        }
        for command in &entry.commands {
            if let Op::Observe { observations } = &command.op {
                stale
                    .extend(observations.iter().filter_map(|it| Some(state.task_id(it.task)?.job)));
            }
        }
    }
}

impl Core {
    /// Returns the directory of the cell's services, as far as the log is applied.
    pub fn directory(&mut self) -> Published {
        let (state, Publisher { last, names, stale }) = (&self.state, &mut self.publisher);
        let all = || names.keys().copied().chain(state.jobs().map(|(slot, _)| slot)).collect();
        let slots = stale.replace(BTreeSet::new()).unwrap_or_else(all);
        let directory = Arc::make_mut(&mut last.directory);
        let mut has_changed = directory.is_mass_loss != state.is_mass_loss();
        directory.cell.clone_from(&state.settings().cell_name);
        (directory.index, directory.is_mass_loss) = (state.index(), state.is_mass_loss());
        // A job may have ended in one slot, and come again in another.
        let mut gone: BTreeSet<_> = slots.iter().filter_map(|slot| names.remove(slot)).collect();
        for (slot, service) in slots.into_iter().filter_map(|it| Some((it, state.service(it)?))) {
            let name = (service.user.clone(), service.job.clone());
            gone.remove(&name);
            names.insert(slot, name);
            has_changed |= directory.put(service);
        }
        gone.iter().for_each(|(user, job)| directory.remove(user, job));
        last.change_count += u64::from(has_changed || !gone.is_empty());
        last.clone()
    }
}
