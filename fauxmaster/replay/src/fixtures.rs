//! Small histories for unit tests.

use scheduler::{Accounting, Policy};
use traces::ReadOptions;
use traces::history::{History, HistoryOptions};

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
        let history =
            traces::history(&source, ReadOptions::default(), HistoryOptions::default()).unwrap();

        let policy = Policy::by_name("best-fit").unwrap();
        let options = Options { warm_up_us: 0, ..Options::new(policy, Accounting::Limits) };
        Self { history, options, scenario: Scenario::default() }
    }
}
