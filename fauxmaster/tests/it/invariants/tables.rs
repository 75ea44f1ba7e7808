//! Computes metrics again from the tables that a replay writes.

use std::ops::ControlFlow;

use anyhow::ensure;
use fauxmaster::run::Run;
use fauxmaster::run::choices::UsageClock;
use replay::records::{AttemptRecord, FinalState, JobRecord, RentalRecord, TaskRecord};
use replay::{Point, Report, Watch};
use traces::history::History;

/// A replay with more scheduling passes and samples than this counts as endless, so that the test names its seed instead of
/// hanging. The watchdog needs far fewer to stop one of these small replays.
const STEPS_MAX: u64 = 5_000_000;

#[derive(Default)]
pub(super) struct Tables {
    jobs: Vec<JobRecord>,
    tasks: Vec<TaskRecord>,
    attempts: Vec<AttemptRecord>,
    rentals: Vec<RentalRecord>,
    step_count: u64,
    /// The hourly price of the owned machines that are down. Its integral up to a later time `t` is
    /// `failed_price * t + failed_price_seconds`.
    failed_price: f64,
    failed_price_seconds: f64,
}

impl Watch for Tables {
    fn passes(&mut self, _time_us: u64) {
        self.count_step();
    }

    fn sampled(&mut self, _point: &Point) -> ControlFlow<()> {
        self.count_step();
        ControlFlow::Continue(())
    }

    fn wants_records(&self) -> bool {
        true
    }

    fn wants_processors(&self) -> bool {
        true
    }

    fn wants_attempts_and_rentals(&self) -> bool {
        true
    }

    fn rental(&mut self, time_us: u64, machine: cell::MachineId, is_up: bool, history: &History) {
        let terms = history.machine_model(machine).terms();
        if let Some(price) = terms.price.filter(|_| !terms.is_for_rent) {
            let change = if is_up { -price } else { price };
            self.failed_price += change;
            self.failed_price_seconds -= change * time_us as f64 / 1e6;
        }
    }

    fn job_ended(&mut self, record: JobRecord) {
        self.jobs.push(record);
    }

    fn task_ended(&mut self, record: TaskRecord) {
        self.tasks.push(record);
    }

    fn attempt_ended(&mut self, record: AttemptRecord) {
        self.attempts.push(record);
    }

    fn rental_ended(&mut self, record: RentalRecord) {
        self.rentals.push(record);
    }
}

pub(super) fn check_near(name: &str, reported: f64, computed: f64) -> anyhow::Result<()> {
    let is_near = (reported - computed).abs() <= 1e-6 * computed.max(1.0);
    ensure!(is_near, "`{name}` is {reported}, but the tables give {computed}");
    Ok(())
}

impl Tables {
    fn count_step(&mut self) {
        self.step_count += 1;
        assert!(self.step_count <= STEPS_MAX, "the replay does not end");
    }

    pub(super) fn has_same_rows(&self, other: &Self) -> bool {
        self.jobs == other.jobs
            && self.tasks == other.tasks
            && self.attempts == other.attempts
            && self.rentals == other.rentals
    }

    pub(super) fn check_metrics(
        &self,
        report: &Report,
        history: &History,
        run: &Run,
    ) -> anyhow::Result<()> {
        let running_s =
            self.attempts.iter().map(|attempt| attempt.end.unwrap_or(report.end_s) - attempt.start);
        check_near(
            "execution_time",
            self.tasks.iter().map(|task| task.execution_time).sum(),
            running_s.sum(),
        )?;
        if report.warm_up_s > 0.0 {
            return Ok(());
        }

        let check =
            |key, computed| check_near(key, report.metrics.value(key).unwrap_or(0.0), computed);
        let count = |causes: &[&str]| {
            self.attempts.iter().filter(|attempt| causes.contains(&attempt.cause)).count() as f64
        };
        check("preemptions", count(&["preempted", "evicted"]))?;
        check("migrations", count(&["migrated"]))?;
        check("tasks_disrupted", count(&["drained"]))?;
        check("tasks_interrupted", count(&["interrupted"]))?;

        let is_timeout = |job: &&JobRecord| job.final_state == FinalState::Timeout && !job.initial;
        check("timeouts", self.jobs.iter().filter(is_timeout).count() as f64)?;

        // The table has the limits at the end of each attempt.
        if run.auto_limits.is_none() {
            super::delay::check(&self.attempts, &self.tasks, report)?;
        }
        if run.usage.iter().any(|usage| usage != "model")
            && run.autoscaling().is_none()
            && report.metrics.value("cpu_unserved").is_some()
            && let Some(delays_us) = match run.usage_clock {
                Some(UsageClock::Trace) => Some(vec![0; self.attempts.len()]),
                Some(UsageClock::Progress) | None => {
                    super::harm::delays_us(&self.attempts, history, report.end_s)
                }
            }
        {
            let harm = super::harm::of_attempts(&self.attempts, &delays_us, history, report.end_s);
            check("cpu_unserved", harm.unserved_share)?;
            check("cpu_shortages", harm.shortage_count as f64)?;
        }
        if !self.rentals.is_empty() {
            check("cost", self.cost(report, history))?;
        }
        Ok(())
    }

    fn cost(&self, report: &Report, history: &History) -> f64 {
        let owned = history
            .cell
            .machines
            .iter()
            .map(cell::Machine::terms)
            .filter(|terms| !terms.is_for_rent);
        let mut price_seconds =
            owned.filter_map(|terms| terms.price).sum::<f64>() * (report.end_s - report.begin_s);
        price_seconds -= self.failed_price * report.end_s + self.failed_price_seconds;
        for rental in &self.rentals {
            price_seconds += rental.price.unwrap_or(0.0)
                * (rental.returned.unwrap_or(report.end_s) - rental.requested);
        }
        price_seconds / 3600.0
    }
}
