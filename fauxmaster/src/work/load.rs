//! Measures and sets the offered load of a workload.

use anyhow::{Context, ensure};
use replay::demand::{LogDemand, PlainDemand};
use replay::offered_load::{self, OfferedLoad};
use replay::{Failure, Options, Start, Watch};
use traces::TraceError;
use traces::progress::{Step, Total};
use warnings::problem;

use super::Work;
use crate::run::Edition;

/// Most machines that cloning makes. Our limit, so that a slip of the pen does not fill the memory.
pub(super) const MACHINES_MAX: f64 = 1e6;

/// Most cell sizes that are tried. Machines differ, so the first guess is a little off.
const TRIES_MAX: usize = 5;

/// Tells policies apart whose tasks are charged differently under the same options.
pub(super) fn follows_usage(options: &Options) -> bool {
    options.reclaim.is_some() && options.policy.abilities().reclaims
}

/// What an offered load has made of a workload.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// The arguments of [`offered_load::resize_cell`].
    machine_count: usize,
    seed: u64,
    /// The factor on the times between arrivals, if these have changed instead.
    stretch: Option<f64>,
}

/// Counts the simulated time as progress.
struct Passing {
    step: Step,
    begin_us: u64,
}

impl Watch for Passing {
    fn passes(&mut self, time_us: u64) {
        self.step.set(time_us.saturating_sub(self.begin_us));
    }
}

impl Work {
    /// Lets an offered load give this work the machines that it gave `prepared` with this seed, whichever jobs are drawn.
    pub fn keep_machines_of(&mut self, prepared: &Self, seed: u64) {
        self.fixed_size = Some(Size { stretch: None, ..prepared.size(seed) });
    }

    /// Returns the size of work that was prepared with this seed.
    pub(crate) fn size(&self, seed: u64) -> Size {
        Size {
            machine_count: offered_load::machine_count(&self.recording),
            seed,
            stretch: self.stretch,
        }
    }

    /// Whether an offered load has changed the times of the arrivals.
    pub(crate) fn is_stretched(&self) -> bool {
        self.stretch.is_some()
    }

    /// Leaves the offered load out of reports, which saves a replay for each.
    pub fn skip_measuring_load(&mut self) {
        self.measures_load = false;
    }

    /// Measures the offered load under these options.
    ///
    /// # Errors
    /// As [`Work::replay`].
    pub fn offered_load(&self, options: &Options) -> Result<OfferedLoad, Failure> {
        match self.load_of_job_log(options).or_else(|| self.load_of_plain_tasks(options)) {
            Some(load) => Ok(load),
            None => {
                let (begin_us, end_us) = self.window_us();
                let step = Step::begin(
                    "measuring the offered load",
                    Total::Known(end_us.saturating_sub(begin_us)),
                );
                offered_load::measure(
                    self.stretches(false, None).as_mut(),
                    options,
                    &mut Passing { step, begin_us },
                )
            }
        }
    }

    /// Whether this is a list of jobs whose offered load is set by the times between their arrivals. Otherwise the number of
    /// machines sets it.
    pub(crate) fn scales_arrivals(&self) -> bool {
        let (history, traits) = (&self.recording, self.name.traits());
        if self.is_generated() || history.gangs || self.edition == Edition::V0_6 {
            return history.gangs && self.synthetic.is_none();
        }
        let survey = self.survey();
        // The usage of a service stays on the trace's clock.
        let has_fixed_clock = history.usage.is_some() && survey.batch_count < survey.task_count;
        let has_made_up_machines = traits.is_generated && self.name.options().cluster.is_empty();
        traits.is_job_log && survey.batch_count > 0 && !has_fixed_clock && !has_made_up_machines
    }

    fn demand_of_job_log(&self, options: &Options) -> LogDemand {
        let mut demand = LogDemand::new(&self.recording, self.edition == Edition::Current);
        let Options { accounting, never_ran, .. } = *options;
        // Only some tasks of an elastic gang count.
        if self.recording.gangs {
            self.each_history(&mut |history| demand.add(history, &|_| 1, accounting, never_ran));
        } else {
            self.each_folded(&mut |history, count_of| {
                demand.add(history, count_of, accounting, never_ran)
            });
        }
        demand
    }

    fn load_of_job_log(&self, options: &Options) -> Option<OfferedLoad> {
        self.scales_arrivals().then(|| self.demand_of_job_log(options).offered_load())?
    }

    fn load_of_plain_tasks(&self, options: &Options) -> Option<OfferedLoad> {
        let mut demand =
            PlainDemand::new(&self.recording, options).filter(|_| self.synthetic.is_none())?;
        if self.is_streamed() {
            self.each_piece(&mut |piece| demand.add_piece(&piece));
        } else {
            demand.add_whole(&self.recording);
        }
        demand.offered_load()
    }

    /// Measures the offered load for the reports of this policy. That of a synthetic trace is left
    /// until after the replay, because it takes minutes for a month.
    pub(crate) fn note_offered_load(&mut self, options: &Options) -> Result<(), Failure> {
        if self.measures_load
            && self.synthetic.is_none()
            && !self.rents(options)
            && !self.loads.contains_key(&follows_usage(options))
        {
            self.loads.insert(follows_usage(options), self.offered_load(options)?);
        }
        Ok(())
    }

    /// Checks that the offered load can be set for replays with this start.
    pub(crate) fn check_offered_load(&self, start: Start) -> anyhow::Result<()> {
        if self.scales_arrivals() {
            return Ok(());
        }
        ensure!(
            !self.recording.gangs,
            "gangs need their machines; `load=` scales a synthetic job log"
        );
        self.check_resizable(start)
    }

    /// Checks that replays with this start can have other machines.
    pub(crate) fn check_resizable(&self, start: Start) -> anyhow::Result<()> {
        ensure!(
            start == Start::Empty || !self.recording.totals().has_initial_tasks,
            problem!(MissingOption, "it removes or clones machines, so it needs {--start=empty}")
        );
        Ok(())
    }

    fn stretch_arrivals(&mut self, factor: f64) -> anyhow::Result<()> {
        self.stretch = Some(factor);
        Ok(self.change_history(&mut |log| offered_load::scale_arrivals(log, factor))?)
    }

    fn resize_cell(&mut self, count: usize, seed: u64) -> Result<(), TraceError> {
        let totals = self.recording.totals();
        // No other job names a machine.
        if totals.has_initial_tasks || totals.has_decisions() {
            return self
                .change_history(&mut |history| offered_load::resize_cell(history, count, seed));
        }
        offered_load::resize_cell(&mut self.recording, count, seed);
        Ok(())
    }

    /// Comes as close to an offered load as whole machines allow.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "1 to a million")]
    pub(crate) fn set_offered_load(
        &mut self,
        wanted: f64,
        options: &Options,
    ) -> anyhow::Result<()> {
        self.wanted_load = self.fixed_size.is_none().then_some(wanted);
        if let Some(factor) = self.fixed_size.and_then(|size| size.stretch) {
            return self.stretch_arrivals(factor);
        }
        if self.scales_arrivals() {
            let demand = self.demand_of_job_log(options);
            let standing = demand.standing_load();
            ensure!(
                standing < wanted,
                "the services and the initial tasks alone offer a load of {standing:.2}"
            );
            let factor = demand
                .stretch_for(wanted)
                .context("the log needs work that arrives at different times")?;
            return self.stretch_arrivals(factor);
        }
        if let Some(Size { machine_count, seed, .. }) = self.fixed_size {
            self.resize_cell(machine_count, seed)?;
            self.even_out_racks();
            return Ok(());
        }
        let whole = self.clone();
        let mut tried =
            vec![(offered_load::machine_count(&whole.recording), self.offered_load(options)?)];
        ensure!(tried[0].1.value > 0.0, "nothing runs in the trace");
        let resized = |count| {
            let mut work = whole.clone();
            work.resize_cell(count, options.seed).map(|()| work)
        };
        while let Some(&(count, load)) = tried.last().filter(|_| tried.len() <= TRIES_MAX) {
            let count = (count as f64 * load.value / wanted).round().max(1.0);
            ensure!(count <= MACHINES_MAX, "that takes {count} machines, more than {MACHINES_MAX}");
            if tried.iter().any(|it| it.0 == count as usize) {
                break;
            }
            *self = resized(count as usize)?;
            tried.push((count as usize, self.offered_load(options)?));
        }
        let error = |it: &(usize, OfferedLoad)| (it.1.value - wanted).abs();
        let (count, load) =
            tried.into_iter().min_by(|a, b| error(a).total_cmp(&error(b))).expect("one was tried");
        *self = resized(count)?;
        self.even_out_racks();
        self.loads.insert(follows_usage(options), load);
        Ok(())
    }
}
