//! When each task of a history would run if nobody waited, and the windows and moments that follow from that.

use std::collections::{BTreeSet, HashMap};

use cell::{Cell, Job, JobId, MachineId, TaskId, TaskState};

use crate::history::{Act, Arrival, Decision, History, Outside, TaskNumber, What};
use crate::order::in_order;

pub(super) const NEVER: u64 = u64::MAX;

/// Times by the numbers of first versions.
struct Timeline {
    first_of: Vec<TaskNumber>,
    arrives_us: Vec<u64>,
    ends_us: Vec<u64>,
    /// When the end of a parent kills a task.
    family_kills: Vec<(u64, TaskNumber)>,
}

impl Timeline {
    fn of(history: &History) -> Self {
        let History { lives, acts, .. } = history;
        let first_of = history.first_versions();
        let (mut arrives_us, mut ends_us) = (vec![NEVER; lives.len()], vec![NEVER; lives.len()]);
        let mut submitted_us = vec![history.begin_us; lives.len()];
        let mut is_submitted = vec![false; lives.len()];
        for Outside { time_us, what } in &history.outside {
            if let What::Submit(task) = *what {
                (submitted_us[task as usize], is_submitted[task as usize]) = (*time_us, true);
            } else if let What::Kill(task) = *what {
                ends_us[first_of[task as usize] as usize] = *time_us;
            }
        }
        let comes = |&task: &usize| match lives[task].arrival {
            Arrival::AtBeginning | Arrival::FromParent { .. } => true,
            Arrival::FromOutside => is_submitted[task],
            Arrival::ByUpdate => false,
        };
        let mut left: Vec<usize> = (0..lives.len()).filter(comes).collect();
        // Never iterated: for each job that others follow, its tasks without times, and the latest end of the rest.
        let mut jobs: HashMap<u64, (usize, u64)> =
            history.dependencies.values().flatten().map(|&job| (job, (0, 0))).collect();
        for life in left.iter().map(|&task| &lives[task]).filter(|life| life.has_run) {
            jobs.entry(life.key.job).and_modify(|job| job.0 += 1);
        }
        if !history.dependencies.is_empty() {
            // Never iterated.
            let rank: HashMap<u64, usize> =
                in_order(&history.dependencies).into_iter().zip(1..).collect();
            left.sort_by_cached_key(|&task| rank.get(&lives[task].key.job).copied());
        }
        // A task has to wait for a later round only if its parent comes after it.
        loop {
            let count = left.len();
            left.retain(|&task| {
                let life = &lives[task];
                let mut at_us = match life.arrival {
                    Arrival::FromParent { parent, after_us } => {
                        arrives_us[parent as usize].saturating_add(after_us)
                    }
                    Arrival::AtBeginning | Arrival::FromOutside | Arrival::ByUpdate => {
                        submitted_us[task]
                    }
                };
                for job in history.dependencies.get(&life.key.job).into_iter().flatten() {
                    at_us = at_us.max(if jobs[job].0 > 0 { NEVER } else { jobs[job].1 });
                }
                if at_us == NEVER {
                    return true;
                }
                let busy_us = life.duration_us(acts).filter(|_| life.has_run).unwrap_or(NEVER);
                (arrives_us[task], ends_us[task]) =
                    (at_us, ends_us[task].min(at_us.saturating_add(busy_us)));
                if let Some(job) = jobs.get_mut(&life.key.job).filter(|_| life.has_run) {
                    *job = (job.0 - 1, job.1.max(ends_us[task]));
                }
                false
            });
            if left.len() == count {
                break;
            }
        }
        let mut parents_end_us = vec![0; history.families.len()];
        for (life, end_us) in
            lives.iter().zip(&ends_us).filter(|it| it.0.arrival != Arrival::ByUpdate)
        {
            if let Some(family) = life.parent_in {
                parents_end_us[family as usize] = parents_end_us[family as usize].max(*end_us);
            }
        }
        let kills = history.families.iter().zip(parents_end_us).filter(|it| it.1 != NEVER);
        let kills = kills.flat_map(|(it, end_us)| {
            it.kills.iter().map(move |(lag_us, child)| (end_us + lag_us, *child))
        });
        let family_kills: Vec<(u64, TaskNumber)> = kills.collect();
        for &(at_us, child) in &family_kills {
            let end_us = &mut ends_us[first_of[child as usize] as usize];
            *end_us = at_us.min(*end_us);
        }
        Self { first_of, arrives_us, ends_us, family_kills }
    }

    /// Returns for each first version the one in force before a time.
    fn versions_before(&self, history: &History, time_us: u64) -> Vec<TaskNumber> {
        let mut versions: Vec<TaskNumber> = (0..).take(self.first_of.len()).collect();
        for outside in history.outside.iter().take_while(|it| it.time_us < time_us) {
            if let What::Update(from, to) = outside.what {
                versions[self.first_of[from as usize] as usize] = to;
            }
        }
        versions
    }
}

impl History {
    /// Returns the machines that are not in the cell just before a time.
    fn absent_before(&self, time_us: u64) -> BTreeSet<MachineId> {
        let mut absent: BTreeSet<MachineId> = self.absent.iter().copied().collect();
        for outside in self.outside.iter().take_while(|it| it.time_us < time_us) {
            match outside.what {
                What::Leave(machine) => _ = absent.insert(machine),
                What::Join(machine) => _ = absent.remove(&machine),
                What::Resize(from, to) if absent.insert(from) => _ = absent.remove(&to),
                What::Resize(..) | What::Kill(_) | What::Update(..) | What::Submit(_) => {}
            }
        }
        absent
    }

    /// Returns when each task arrives if nobody waits; `u64::MAX` if it never does.
    pub fn arrivals_us(&self) -> Vec<u64> {
        Timeline::of(self).arrives_us
    }

    /// Returns when each task arrives and ends if nobody waits; `u64::MAX` for never.
    #[must_use]
    pub fn unhindered_us(&self) -> Vec<(u64, u64)> {
        let Timeline { arrives_us, ends_us, .. } = Timeline::of(self);
        arrives_us.into_iter().zip(ends_us).collect()
    }

    /// Returns when the last finite task ends if nobody waits.
    pub fn last_end_us(&self) -> u64 {
        Timeline::of(self).ends_us.into_iter().filter(|&us| us < 1 << 53).max().unwrap_or(0)
    }

    /// Returns the first time at which the demand for the scarcest resource is highest, if nobody waits.
    pub fn peak_us(&self) -> u64 {
        let Timeline { arrives_us, ends_us, .. } = Timeline::of(self);
        let mut changes: Vec<(u64, bool, [u64; 3])> = Vec::new();
        for (task, (.., it)) in self.cell.tasks().enumerate() {
            if self.lives[task].has_run && arrives_us[task] < ends_us[task] {
                let amounts = [it.limit.cpu.0, it.limit.ram.0, it.limit.gpu.total().0];
                changes
                    .extend([(arrives_us[task], true, amounts), (ends_us[task], false, amounts)]);
            }
        }
        // What ends at a time leaves before anything begins then.
        changes.sort_unstable_by_key(|it| (it.0, it.1));
        let sizes = self.cell.machines.iter().map(|it| &it.capacity);
        let capacity = sizes.fold([0.0; 3], |[cpu, ram, gpu], it| {
            [cpu + it.cpu.0 as f64, ram + it.ram.0 as f64, gpu + f64::from(it.gpu_count) * 1e3]
        });
        let (mut demand, mut peak) = ([0_i128; 3], (0.0, self.begin_us));
        for (time_us, begins, amounts) in changes.into_iter().take_while(|it| it.0 <= self.end_us) {
            for at in (0..3).filter(|&at| capacity[at] > 0.0) {
                demand[at] += i128::from(amounts[at]) * if begins { 1 } else { -1 };
                if demand[at] as f64 / capacity[at] > peak.0 {
                    peak = (demand[at] as f64 / capacity[at], time_us);
                }
            }
        }
        peak.1
    }

    /// Returns the machines at a time, and as waiting tasks those that run then if nobody waits.
    pub fn moment(mut self, time_us: u64) -> Cell {
        let timeline = Timeline::of(&self);
        let mut is_kept = vec![false; self.lives.len()];
        for (task, version) in timeline.versions_before(&self, time_us + 1).into_iter().enumerate()
        {
            let runs = (timeline.arrives_us[task]..timeline.ends_us[task]).contains(&time_us);
            is_kept[version as usize] |= runs && self.lives[task].has_run;
        }
        let absent = self.absent_before(time_us + 1);
        self.retain_tasks(&is_kept);
        for job in self.cell.jobs.iter_mut() {
            job.tasks.iter_mut().for_each(|task| task.state = TaskState::Pending);
        }
        let machines =
            (0..).zip(self.cell.machines.iter()).filter(|it| !absent.contains(&MachineId(it.0)));
        Cell { machines: machines.map(|it| it.1.clone()).collect(), ..self.cell }
    }

    /// Lets tasks arrive and be killed at the times at which their parents would do that if nobody waited.
    pub fn open_loop(&mut self) {
        let timeline = Timeline::of(self);
        for ((task, life), time_us) in (0..).zip(&mut self.lives).zip(timeline.arrives_us) {
            life.parent_in = None;
            if matches!(life.arrival, Arrival::FromParent { .. }) {
                life.arrival = Arrival::FromOutside;
                self.outside.push(Outside { time_us, what: What::Submit(task) });
            }
        }
        let kills = timeline.family_kills.into_iter();
        self.outside
            .extend(kills.map(|(time_us, task)| Outside { time_us, what: What::Kill(task) }));
        self.outside.sort_unstable();
        (self.families, self.dependencies) = Default::default();
        self.end_at(self.end_us);
    }

    /// Lets children arrive and be killed by these recorded events, and not by their parents.
    pub fn forget_parents(&mut self, of_children: Vec<Outside>) {
        for life in &mut self.lives {
            life.parent_in = None;
            if matches!(life.arrival, Arrival::FromParent { .. }) {
                life.arrival = Arrival::FromOutside;
            }
        }
        self.outside.extend(of_children);
        // This sort merges what is in order already.
        self.outside.sort();
        self.families.clear();
        self.kinship.forget_parents();
    }

    /// Ends the history at a time, which may be after its last event.
    pub fn end_at(&mut self, end_us: u64) {
        self.outside.retain(|it| it.time_us <= end_us);
        self.end_us = end_us;
    }

    /// Begins the history at a later time. Tasks that would run then if nobody had waited are there at the beginning,
    /// without machines, and have only the rest of their work to do.
    pub fn begin_at(&mut self, from_us: u64) {
        self.begin_and_renumber(from_us);
    }

    /// Does the same, and returns the new number of each task.
    pub(super) fn begin_and_renumber(&mut self, from_us: u64) -> Vec<Option<TaskNumber>> {
        self.advance_daemons(from_us);
        let timeline = Timeline::of(self);
        let Timeline { first_of, arrives_us, ends_us, family_kills } = &timeline;
        let versions = timeline.versions_before(self, from_us);
        let absent = self.absent_before(from_us);
        let is_early = |task: TaskNumber| arrives_us[task as usize] < from_us;
        let is_gone = |task: TaskNumber| is_early(task) && ends_us[task as usize] <= from_us;
        let ids = self.ids();
        let mut is_kept = vec![false; self.lives.len()];
        self.outside.retain(|it| it.time_us >= from_us);
        let later = self
            .outside
            .iter()
            .filter_map(|it| if let What::Submit(task) = it.what { Some(task) } else { None });
        let comes_later: BTreeSet<TaskNumber> = later.collect();
        for (task, &first) in (0..).zip(first_of) {
            let version = versions[first as usize];
            is_kept[task as usize] = !is_gone(first) && task >= version;
            if !is_kept[task as usize] {
                continue;
            }
            let arrival = self.lives[first as usize].arrival;
            if is_early(first) && self.lives[task as usize].has_run {
                self.skip_work(task, from_us - arrives_us[first as usize]);
            }
            if task != version {
                continue;
            }
            let submitted_us = match arrival {
                _ if is_early(first) => None,
                Arrival::FromParent { parent, .. } if is_early(parent) => {
                    Some(arrives_us[first as usize])
                }
                // It still waits for other jobs.
                Arrival::FromOutside | Arrival::AtBeginning
                    if !comes_later.contains(&first) && arrives_us[first as usize] != NEVER =>
                {
                    Some(from_us)
                }
                Arrival::AtBeginning
                | Arrival::FromOutside
                | Arrival::FromParent { .. }
                | Arrival::ByUpdate => None,
            };
            self.outside
                .extend(submitted_us.map(|time_us| Outside { time_us, what: What::Submit(task) }));
            self.lives[task as usize].arrival = match submitted_us {
                Some(_) => Arrival::FromOutside,
                None if is_early(first) => Arrival::AtBeginning,
                None => arrival,
            };
            let id = ids[task as usize];
            if let TaskState::Running { on } = self.cell.task(id).state {
                let job = &mut self.cell.jobs[id.job.index()];
                let on =
                    on.filter(|on| !matches!(on, cell::Host::Machine(it) if absent.contains(it)));
                let state = if job.tied_to_machines {
                    TaskState::Running { on }
                } else {
                    TaskState::Pending
                };
                job.tasks[id.position as usize].state = state;
            }
        }
        // A family whose parents are gone kills at the times that they set.
        let parents =
            self.lives.iter().zip(&is_kept).filter(|it| *it.1).filter_map(|it| it.0.parent_in);
        let parents: BTreeSet<u32> = parents.collect();
        let orphans = (0..)
            .zip(&self.families)
            .filter(|it| !parents.contains(&it.0))
            .flat_map(|it| &it.1.kills);
        let orphans: BTreeSet<TaskNumber> = orphans.map(|it| it.1).collect();
        let kills = family_kills.iter().filter(|it| it.0 >= from_us && orphans.contains(&it.1));
        self.outside
            .extend(kills.map(|&(time_us, task)| Outside { time_us, what: What::Kill(task) }));
        self.outside.sort_unstable();
        let numbers = self.retain_tasks(&is_kept);
        (self.begin_us, self.absent) = (from_us, absent.into_iter().collect());
        self.end_at(self.end_us);
        numbers
    }

    /// Gives a task acts of its own, without the first so many microseconds.
    fn skip_work(&mut self, task: TaskNumber, mut us: u64) {
        let first = crate::keys::small(self.acts.len());
        for act in self.lives[task as usize].acts.clone() {
            let act = self.acts[act as usize];
            if us < act.work_us || us == 0 {
                self.acts.push(Act { work_us: act.work_us - us, ..act });
            }
            us = us.saturating_sub(act.work_us + act.back_after_us.unwrap_or(0));
        }
        self.lives[task as usize].acts = first..crate::keys::small(self.acts.len());
    }

    /// Gives the pods of a Kubernetes cluster the ids that their tasks have once only some tasks are kept.
    fn retain_pods(&mut self, is_kept: &[bool]) {
        let Some(kube) = &mut self.cell.kube else { return };
        let mut old_pods = std::mem::take(&mut kube.live.pods);
        let mut flags = is_kept.iter();
        for (old_job, template) in std::mem::take(&mut kube.pods).into_iter().enumerate() {
            let positions = (0..).take(self.cell.jobs[old_job].tasks.len());
            let kept: Vec<u32> = positions.filter(|_| flags.next() == Some(&true)).collect();
            for (position, &old_position) in (0..).zip(&kept) {
                let pod = old_pods
                    .remove(&TaskId { job: JobId::from_index(old_job), position: old_position });
                kube.live.pods.extend(pod.map(|pod| {
                    (TaskId { job: JobId::from_index(kube.pods.len()), position }, pod)
                }));
            }
            kube.pods.extend((!kept.is_empty()).then_some(template));
        }
    }

    /// Keeps some tasks, and what concerns them. One whose parent goes never arrives. Returns the new numbers.
    pub fn retain_tasks(&mut self, is_kept: &[bool]) -> Vec<Option<TaskNumber>> {
        let mut numbers = 0..;
        let numbers: Vec<Option<TaskNumber>> =
            is_kept.iter().map(|&it| it.then(|| numbers.next()).flatten()).collect();
        let new = |task: TaskNumber| numbers[task as usize];
        self.retain_pods(is_kept);
        let mut flags = is_kept.iter();
        let jobs = self.cell.jobs.iter().filter_map(|job| {
            if flags.as_slice()[..job.tasks.len()].iter().all(|&it| it) {
                flags = flags.as_slice()[job.tasks.len()..].iter();
                return Some(job.clone());
            }
            let tasks: Vec<_> =
                job.tasks.iter().filter(|_| flags.next() == Some(&true)).cloned().collect();
            (!tasks.is_empty()).then(|| Job { tasks: tasks.into(), ..job.clone() })
        });
        self.cell.jobs = jobs.collect();
        let mut flags = is_kept.iter();
        self.lives.retain(|_| flags.next() == Some(&true));
        for life in &mut self.lives {
            if let Arrival::FromParent { parent, after_us } = life.arrival {
                let arrival = new(parent).map(|parent| Arrival::FromParent { parent, after_us });
                life.arrival = arrival.unwrap_or(Arrival::FromOutside);
            }
        }
        let renumbered = |it: &Outside| {
            let what = match it.what {
                What::Kill(task) => What::Kill(new(task)?),
                What::Update(from, to) => What::Update(new(from)?, new(to)?),
                What::Submit(task) => What::Submit(new(task)?),
                What::Leave(_) | What::Join(_) | What::Resize(..) => it.what,
            };
            Some(Outside { what, ..*it })
        };
        self.outside = self.outside.iter().filter_map(renumbered).collect();
        for family in &mut self.families {
            family.kills = family
                .kills
                .iter()
                .filter_map(|&(lag_us, task)| Some((lag_us, new(task)?)))
                .collect();
        }
        self.decisions = self
            .decisions
            .iter()
            .filter_map(|it| Some(Decision { task: new(it.task)?, ..*it }))
            .collect();
        self.renumber();
        numbers
    }
}
