//! Jobs whose right end is known, whatever faults strike. No client changes or kills them.

use cell::live::Op;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::json;

/// Longest run time of a program that succeeds. It stays a few polls below the time limit.
pub(crate) const RUN_MS_MAX: u64 = 25_000;
const TIME_LIMIT_SECONDS: u32 = 30;

/// The owner of the jobs with a wrong path, who has no other jobs.
pub(crate) const CARELESS_USER: &str = "eve";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// The program succeeds within its time limit, so the job has to finish.
    Succeeds,
    /// The program succeeds too, but the job has `at_most_once`.
    RunsOnce,
    /// The program never ends, so the time limit has to end it.
    Overruns,
    /// No machine can start the program.
    HasWrongPath,
}

impl Probe {
    /// All kinds, each as often as it is to be drawn.
    const MIX: [Self; 7] = [
        Self::Succeeds,
        Self::Succeeds,
        Self::Succeeds,
        Self::RunsOnce,
        Self::RunsOnce,
        Self::Overruns,
        Self::HasWrongPath,
    ];

    const fn prefix(self) -> &'static str {
        match self {
            Self::Succeeds => "succeeds-",
            Self::RunsOnce => "once-",
            Self::Overruns => "overruns-",
            Self::HasWrongPath => "wrong-path-",
        }
    }

    /// Returns the kind of the job or the task with this name; `None` if it is no probe.
    pub(crate) fn of(name: &str) -> Option<Self> {
        Self::MIX.into_iter().find(|probe| name.starts_with(probe.prefix()))
    }
}

/// Returns the submission of a random probe. An administrator has to send it.
pub(crate) fn submission(random: &mut ChaCha8Rng) -> Op {
    let probe = Probe::MIX[random.random_range(0..Probe::MIX.len())];
    let (user, priority) = match probe {
        Probe::HasWrongPath => (CARELESS_USER, 99),
        Probe::Succeeds | Probe::RunsOnce | Probe::Overruns => (crate::tasks::USERS[0], 119),
    };
    let count = random.random_range(1..5);
    let is_gang = random.random_ratio(1, 4);
    let job = json!({
        "name": format!("{}{}", probe.prefix(), random.random::<u32>()),
        "user": user,
        "priority": priority,
        "count": count,
        "limit": { "cpu": "100m", "ram": 32 },
        "run": {
            "restart": "never",
            "gang": is_gang,
            "gang_min": (is_gang && count == 4).then_some(2),
            "at_most_once": probe == Probe::RunsOnce,
            "time_limit_seconds": TIME_LIMIT_SECONDS,
            "grace_seconds": 1,
            "stop_after_disconnect_seconds": random.random_ratio(1, 4).then_some(10),
        },
    });
    Op::Submit {
        spec: serde_json::from_value(job).expect("these are a job's fields"),
        is_alloc_set: false,
    }
}
