//! Measures the modelled usage of each machine once per window, in a replay in which reclamation does not measure it.

use super::{Action, Controller, Saved, Wake};
use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Turn, next_multiple};
use crate::kernel::tasks::Phase;
use crate::kernel::view::{TaskUsage, View};
use crate::usage::WINDOW_US;

struct UsageModel {
    next_us: u64,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, _: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let setup = kernel.setup();
    if !setup.scenario.models_usage || setup.options.reclaim.is_some() || setup.options.is_unlimited
    {
        return None;
    }
    Some(Box::new(UsageModel { next_us: next_multiple(kernel.now_us(), WINDOW_US) }))
}

impl Controller for UsageModel {
    fn wake(&self) -> Wake {
        Wake::At(Moment { time_us: self.next_us, turn: Turn::BeforePass })
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        let in_last_window_us = view.now_us() - 1;
        let mut usage = Vec::new();
        for (number, task) in (0..).zip(view.tasks().iter()) {
            let Phase::Running { machine, .. } = task.phase() else { continue };
            let used = view.usage(number, task.limit(), in_last_window_us);
            usage.push(TaskUsage { machine, used });
        }
        view.measure_machines(usage);

        self.next_us = next_multiple(view.now_us(), WINDOW_US);
        Action::last(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use cell::live::estimate::Estimator;

    use super::*;
    use crate::controllers::testing::Bench;
    use crate::fixtures::Fixture;

    /// Returns two machines with three large tasks. The third task waits until the first ends, after 400 s.
    fn fixture() -> Fixture {
        let jobs = "submit,duration,cpu 0,400,100 0,9000,100 1,9000,100";
        let mut fixture = Fixture::new("name,cpu a,100 b,100", jobs);
        fixture.scenario.models_usage = true;
        fixture
    }

    #[test]
    fn each_window_counts_the_modelled_usage_of_the_tasks_that_run_at_its_end() {
        fixture().with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(0);
            let mut expected_milli_cpu_us = 0;
            for (window, running) in (0..).zip([[0, 1], [1, 2]]) {
                assert_eq!(bench.run_until((window + 1) * 300), []);

                for task in running {
                    let limit = bench.kernel.tasks()[task].limit();
                    let used = bench.kernel.usage(task, limit, window * WINDOW_US);
                    assert!(used.milli_cpu > 0);
                    expected_milli_cpu_us += u128::from(used.milli_cpu * WINDOW_US);
                }
                let harm = bench.kernel.collectors().harm.total;
                assert_eq!(harm.demanded_milli_cpu_us, expected_milli_cpu_us);
                assert_eq!(harm.window_count, 2 * (window + 1));
            }
        });
    }

    #[test]
    fn a_pause_neither_repeats_nor_shifts_a_window() {
        fixture().with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            for second in [300, 450] {
                bench.run_until(second);
                bench.save_and_restore();
                assert_eq!(
                    bench.controller.wake(),
                    Wake::At(Moment { time_us: 2 * WINDOW_US, turn: Turn::BeforePass })
                );
            }
        });
    }

    #[test]
    fn nothing_is_measured_without_the_model_or_if_reclamation_measures() {
        let mut without_model = fixture();
        without_model.scenario.models_usage = false;
        let mut reclaiming = fixture();
        reclaiming.options.reclaim = Some(Estimator { margin_permille: 0, hold_ms: 300_000 });

        for fixture in [without_model, reclaiming] {
            fixture.with_kernel(|kernel| assert!(make(kernel, None).is_none()));
        }
    }
}
