//! Small histories for unit tests.

use scheduler::own::Hooks;
use scheduler::{Accounting, Policy};
use traces::ReadOptions;
use traces::history::{History, HistoryOptions};

use crate::kernel::agenda::Item;
use crate::kernel::{Kernel, Setup};
use crate::metrics::packing::LargeTask;
use crate::options::Options;
use crate::scenario::Scenario;

pub(crate) const SECOND_US: u64 = 1_000_000;

/// The input of a replay under `best-fit`, without a warm-up.
pub(crate) struct Fixture {
    pub history: History,
    pub options: Options,
    pub scenario: Scenario,
}

impl Fixture {
    /// Reads a machine table and a job table. Each is the lines of a CSV file with spaces between them.
    pub(crate) fn new(machines: &str, jobs: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, lines: &str| {
            let path = folder.path().join(name);
            std::fs::write(&path, lines.replace(' ', "\n")).unwrap();
            path.display().to_string()
        };
        let source =
            format!("jobs:{},{}", write("machines.csv", machines), write("jobs.csv", jobs));
        Self::read(&source)
    }

    /// Reads the recording of a Kubernetes cluster from its watch events.
    pub(crate) fn of_recording(events: &[serde_json::Value]) -> Self {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines: Vec<String> = events.iter().map(|event| format!("{event}\n")).collect();
        std::fs::write(&file, lines.concat()).unwrap();
        Self::read(&format!("kube-history:{}", file.path().display()))
    }

    fn read(source: &str) -> Self {
        let history =
            traces::history(source, ReadOptions::default(), HistoryOptions::default()).unwrap();

        let policy = Policy::by_name("best-fit").unwrap();
        let options = Options { warm_up_us: 0, ..Options::new(policy, Accounting::Limits) };
        Self { history, options, scenario: Scenario::default() }
    }

    pub(crate) fn with_hooks(mut self, hooks: Hooks) -> Self {
        self.options.policy = self.options.policy.with_hooks("test", hooks).unwrap();
        self
    }

    /// Runs a test with a kernel in which nothing has happened yet, and checks that the test breaks no invariant.
    pub(crate) fn with_kernel(&self, test: impl FnOnce(&mut Kernel<'_, '_>)) {
        let scenario = Scenario { checks_invariants: true, ..self.scenario.clone() };
        let setup = Setup::new(&self.history, &self.history, &self.options, &scenario);
        let pass_options = self.options.of_passes();
        let watch = &mut ();
        let mut kernel = Kernel::new(setup, &pass_options, watch, Some(LargeTask::default()));
        test(&mut kernel);
        assert_eq!(kernel.violation(), None);
    }
}

/// Lets the events up to a time happen, without any timers, and then makes one scheduling pass.
pub(crate) fn pass_at(kernel: &mut Kernel<'_, '_>, seconds: u64) {
    let until_us = seconds * SECOND_US;
    while let Some(next) = kernel.agenda().first().filter(|next| next.time_us <= until_us) {
        kernel.advance_to(&next);
        match next.item {
            Item::Trace(event) => kernel.on_trace_event(event),
            Item::Expected(event) => kernel.on_expected_event(event),
            Item::Timer(_) => {}
        }
    }
    kernel.advance(until_us);
    kernel.pass(0);
    assert!(kernel.end_pass().is_continue());
    kernel.settle();
}
