//! Prepares a history for a table: steps become time, and places without a speed become constraints, which every policy obeys.

use std::collections::BTreeSet;
use std::sync::Arc;

use cell::{Constraint, Host, JobId, Machine, Predicate, Strength, TaskId, TaskState};
use traces_model::history::History;
use traces_model::keys::original_job;
use traces_model::speeds::WorkUnit;
use warnings::{Problem, Warning, problem};

use super::classes::Classes;
use super::{Place, Span, Speeds};

/// Most work of a job: a century.
const WORK_US_MAX: f64 = 3.2e15;

/// If none of a kind's speeds is in this range, they are hardly relative to a recorded duration. Our guess.
const NEAR_ONE: std::ops::RangeInclusive<f64> = 0.2..=5.0;

impl Speeds {
    /// Keeps jobs off the machine types on which they cannot run, and converts work in steps into the run time alone on the
    /// job's fastest type. Returns warnings.
    ///
    /// # Errors
    /// If the table says nothing about any job, or about one whose work is in steps.
    pub fn apply(&self, history: &mut History) -> Result<Vec<Warning>, Problem> {
        let classes = Classes::new(history, Some(self));
        let mut warnings = self.compare_names(history, &classes)?;
        warnings.extend(self.doubt_about_scale(history, &classes));
        if history.has_steps() {
            self.convert_steps(history, &classes)?;
        }
        warnings.extend(constrain(history, &classes));
        Ok(warnings)
    }

    /// Takes each job's duration as its run time on a machine type, which the cell need not have. Call it before
    /// [`Speeds::apply`].
    ///
    /// # Errors
    /// If the work is in steps, or a kind with speeds has none on that type.
    pub fn measure_work_on(
        &self,
        machine_type: &str,
        history: &mut History,
    ) -> Result<(), Problem> {
        if history.has_steps() {
            return Err("the work is in steps, so there are no recorded durations".into());
        }
        if self.rows.keys().all(|row| row.machine_type.as_deref() != Some(machine_type)) {
            return Err(Problem::from(format!(
                "no row of the table is for the type {machine_type:?}"
            )));
        }
        let classes = Classes::new(history, None);
        let has_type = classes.types.iter().any(|name| name == machine_type);
        let of_type = history
            .cell
            .machines
            .iter()
            .filter(|machine| !has_type || machine.machine_type() == machine_type);
        let most_gpus =
            of_type.clone().map(|machine| u64::from(machine.capacity.gpu_count)).max().unwrap_or(0);
        let most_cores =
            of_type.map(|machine| machine.capacity.cpu.0.div_ceil(1000)).max().unwrap_or(0);
        let profiles = Arc::make_mut(&mut history.log.profiles);
        for ((id, job, _), life) in
            history.cell.tasks().zip(&history.lives).filter(|((id, ..), _)| id.position == 0)
        {
            let class = classes.of(id, None);
            let (kind, size) = (classes.name(class.kind), class.size);
            if !self.knows(kind) {
                continue;
            }
            // The recorded duration of a job on several machines includes what spreading costs.
            let most = if job.tasks[0].limit.gpu.count > 0 { most_gpus } else { most_cores };
            let was_spread = history.gangs
                && job.tasks.len() > 1
                && (job.different_machines || u64::from(size) > most);
            let speeds = [if was_spread { Span::Machines } else { Span::Machine }, Span::Machines]
                .map(|span| self.alone(Place { kind, machine_type, size, span }));
            let speed = speeds.into_iter().find(|&speed| speed > 0.0).ok_or_else(|| {
                Problem::from(format!(
                    "job {} of kind {kind:?} and size {size} has no speed on {machine_type:?}",
                    job.name
                ))
            })?;
            profiles.entry(original_job(life.key.job)).or_default().unit =
                WorkUnit::TimeAt(speed.to_bits());
        }
        Ok(())
    }

    /// Warns of a kind whose speeds look like throughputs, although its jobs have durations.
    fn doubt_about_scale(&self, history: &History, classes: &Classes) -> Option<Warning> {
        let profiles =
            (0..history.cell.jobs.len()).map(|job| classes.profile(JobId::from_index(job)));
        let timed = profiles.filter(|profile| profile.unit == WorkUnit::Time);
        let kinds: BTreeSet<&str> = timed.map(|profile| classes.name(profile.kind)).collect();
        let speeds = || {
            self.rows
                .iter()
                .filter(|(row, speed)| !row.is_factor && row.beside.is_none() && **speed > 0.0)
        };
        let relative: BTreeSet<&Option<String>> = speeds()
            .filter(|(_, speed)| NEAR_ONE.contains(speed))
            .map(|(row, _)| &row.kind)
            .collect();
        let (row, speed) = speeds().find(|(row, _)| {
            let has_jobs =
                row.kind.as_deref().map_or(!kinds.is_empty(), |kind| kinds.contains(kind));
            has_jobs && !relative.contains(&row.kind) && !relative.contains(&None)
        })?;
        let [kind, machine_type] =
            [&row.kind, &row.machine_type].map(|name| name.as_deref().unwrap_or("*"));
        Some(Warning::SpeedsLikeThroughputs {
            kind: kind.to_owned(),
            machine_type: machine_type.to_owned(),
            speed: *speed,
        })
    }

    fn compare_names(&self, history: &History, classes: &Classes) -> Result<Vec<Warning>, Problem> {
        let kinds =
            (0..history.cell.jobs.len()).map(|it| classes.profile(JobId::from_index(it)).kind);
        let kinds: BTreeSet<&str> =
            BTreeSet::from_iter(kinds).into_iter().map(|it| classes.name(it)).collect();
        let rows: Vec<_> = self
            .rows
            .keys()
            .filter(|it| it.kind.as_deref().is_none_or(|it| kinds.contains(it)))
            .collect();
        if rows.is_empty() {
            let first = kinds.first().unwrap_or(&"");
            return Err(Problem::from(format!(
                "no row is for the kind of a job, such as {first:?}; a table of jobs has the column `kind`"
            )));
        }
        let has_row = |name: &&String| {
            rows.iter().any(|it| it.machine_type.as_ref().is_none_or(|it| it == *name))
        };
        let (known, unknown): (Vec<_>, Vec<_>) = classes.types.iter().partition(has_row);
        if let Some(first) = unknown.first().filter(|_| known.is_empty()) {
            return Err(problem!(
                UnfitTrace,
                "no row is for the type of a machine, such as {first:#?}; {--cluster} has type=",
                first
            ));
        }
        let plain: Vec<_> = kinds.iter().filter(|it| !self.knows(it)).collect();
        let warnings = [
            plain.first().map(|kind| Warning::KindsWithoutSpeed {
                count: plain.len(),
                first: kind.to_string(),
            }),
            unknown.first().map(|name| Warning::TypesWithoutSpeed {
                count: unknown.len(),
                first: name.to_string(),
            }),
        ];
        // A factor that never applies shows nowhere else.
        let stray = rows.iter().filter(|it| it.is_factor).find_map(|it| {
            let of_type = it.machine_type.as_ref().filter(|it| !classes.types.contains(it));
            of_type.or(it.beside.iter().flatten().find(|it| !kinds.contains(it.as_str())))
        });
        let stray = stray.map(|name| Warning::UnusedFactors { first: name.clone() });
        let unused: BTreeSet<&str> = self
            .rows
            .keys()
            .filter_map(|row| row.kind.as_deref())
            .filter(|kind| !kinds.contains(kind))
            .collect();
        let unused = unused
            .first()
            .map(|first| Warning::UnusedKinds { count: unused.len(), first: first.to_string() });
        Ok(warnings
            .into_iter()
            .flatten()
            .filter(|_| !self.kinds.is_empty())
            .chain(stray)
            .chain(unused)
            .collect())
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is checked")]
    fn convert_steps(&self, history: &mut History, classes: &Classes) -> Result<(), Problem> {
        let (profiles, mut is_done) =
            (Arc::make_mut(&mut history.log.profiles), vec![false; history.acts.len()]);
        for ((id, job, _), life) in history.cell.tasks().zip(&history.lives) {
            let Some(profile) = profiles.get_mut(&original_job(life.key.job)) else { continue };
            let kind = classes.name(profile.kind);
            if profile.unit == WorkUnit::Steps {
                if !self.knows(kind) {
                    return Err(Problem::from(format!(
                        "the work of job {} is in steps, but its kind {kind:?} has no speed",
                        job.name
                    )));
                }
                profile.unit = WorkUnit::TimeAt(classes.of(id, None).best.to_bits());
            }
            let WorkUnit::TimeAt(bits) = profile.unit else { continue };
            for at in life
                .acts
                .clone()
                .map(|it| it as usize)
                .filter(|&at| !std::mem::replace(&mut is_done[at], true))
            {
                let work_us = history.acts[at].work_us as f64 * 1e6 / f64::from_bits(bits);
                if work_us > WORK_US_MAX {
                    return Err(Problem::from(format!(
                        "job {} would run for more than a century",
                        job.name
                    )));
                }
                history.acts[at].work_us = work_us.round() as u64;
            }
        }
        Ok(())
    }
}

/// Gives each job that cannot run on some type a constraint, and returns warnings.
fn constrain(history: &mut History, classes: &Classes) -> Vec<Warning> {
    let machines = &history.cell.machines;
    let attribute = Machine::TYPE_ATTRIBUTES
        .into_iter()
        .find(|&name| machines.iter().any(|it| it.attributes.contains_key(name)));
    let attribute = attribute.unwrap_or(Machine::TYPE_ATTRIBUTES[0]);
    let [mut nowhere, mut narrowed, mut misplaced] = [None, None, None];
    for (id, job) in (0..).map(JobId).zip(history.cell.jobs.iter_mut()) {
        let own = || {
            (0..)
                .take(job.tasks.len())
                .map(|position| classes.of(TaskId { job: id, position }, None))
        };
        let allows = |of_type: usize| own().all(|it| it.allows(of_type, job.different_machines));
        let types = || 0..classes.types.len();
        if types().all(allows) {
            continue;
        }
        let is_allowed: Vec<bool> = types().map(allows).collect();
        let is_misplaced = |state| matches!(state, TaskState::Running { on: Some(Host::Machine(on)) } if !is_allowed[classes.type_of[on.index()]]);
        for (first, is_so) in [
            (&mut nowhere, !is_allowed.contains(&true)),
            (
                &mut narrowed,
                !job.different_machines
                    && types()
                        .any(|at| !is_allowed[at] && own().any(|it| it.speeds[at] != [0.0; 3])),
            ),
            (&mut misplaced, job.tasks.iter().any(|it| is_misplaced(it.state))),
        ] {
            *first = first.take().or_else(|| is_so.then(|| job.name.clone()));
        }
        job.constraints.extend(types().filter(|&at| !is_allowed[at]).map(|at| Constraint {
            attribute: attribute.to_owned(),
            predicate: Predicate::NotEqual(classes.types[at].clone()),
            strength: Strength::Hard,
        }));
    }
    let warnings = [
        nowhere.map(|first| Warning::JobsWithoutType { first }),
        narrowed.map(|first| Warning::JobsKeptOffType { first }),
        misplaced.map(|first| Warning::JobsRecordedWithoutSpeed { first }),
    ];
    warnings.into_iter().flatten().collect()
}
