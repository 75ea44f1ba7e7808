//! Random jobs. Every field is named here, so this does not compile when a job gains one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::container::{ContainerSpec, Control, HealthSpec, IoSpec, PackageSpec, SecretSpec};
use cell::live::State;
use cell::quantity::Scalar;
use cell::queue::Rack;
use cell::spec::script::{ScriptOn, ScriptSpec};
use cell::spec::{
    Auto, AutoRules, ConstraintSpec, ExtendedRun, GpuSpec, JobSpec, LimitSpec, OperatorSpec,
    RestartPolicy, RunSpec, ScaleSpec, ScheduleSpec, ServiceSpec, SpreadSpec, TaskSpec, UseTarget,
    read_job,
};
use cell::{Bytes, DomainKind, JobKind, MilliCpu, UserId};
use serde_json::json;

/// Random numbers from a seed. Each seed has its favourite values and leaves some features out, so that its jobs meet each
/// other's rare ones. Source: Groce et al., "Swarm testing" (ISSTA '12).
pub(super) struct Draw {
    seed: u64,
    position: u64,
}

impl Draw {
    pub(super) fn new(seed: u64) -> Self {
        Self { seed: scheduler::mix(seed), position: 0 }
    }

    pub(super) fn below(&mut self, count: usize) -> usize {
        self.position += 1;
        usize::try_from(scheduler::mix(self.seed ^ scheduler::mix(self.position)) % count as u64)
            .unwrap()
    }

    /// Returns a number that stays the same for a kind of choice.
    fn habit(&self, kind: [usize; 3], count: usize) -> usize {
        let mixed = kind.iter().fold(self.seed, |sum, &it| scheduler::mix(sum ^ it as u64));
        usize::try_from(mixed % count as u64).unwrap()
    }

    fn happens(&mut self, count: usize, kind: [usize; 3]) -> bool {
        match self.habit(kind, 6) {
            0 | 1 => false,
            2 => self.below(2) == 0,
            _ => self.below(count) == 0,
        }
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.happens(count, [count, 0, 0])
    }

    pub(super) fn of<T: Clone>(&mut self, all: &[T]) -> T {
        let favourite = self.habit([0, all.len(), size_of::<T>()], all.len());
        all[if self.below(3) == 0 { favourite } else { self.below(all.len()) }].clone()
    }

    /// Returns one of these in one of `count` cases.
    pub(super) fn rarely<T: Clone>(&mut self, count: usize, all: &[T]) -> Option<T> {
        self.happens(count, [count, all.len(), size_of::<T>()]).then(|| self.of(all))
    }

    fn named<T: Clone>(&mut self, count: usize, name: &str, all: &[T]) -> BTreeMap<String, T> {
        self.rarely(count, all).map(|it| (name.to_owned(), it)).into_iter().collect()
    }

    /// Returns a job that is valid by itself. The cell may still refuse it.
    pub(super) fn job(&mut self, state: &State, name: &str, user: &str, kind: JobKind) -> JobSpec {
        let is_valid = |spec: &JobSpec| read_job(spec, kind, UserId(0), None).is_ok();
        let spec =
            std::iter::repeat_with(|| self.any_job(state, name, user)).find(is_valid).unwrap();
        let likes_scripts = state.rules() >= 5 && self.habit([0, 0, 1], 3) == 0;
        likes_scripts.then(|| self.as_script(spec.clone())).filter(is_valid).unwrap_or(spec)
    }

    fn as_script(&mut self, mut spec: JobSpec) -> JobSpec {
        let mut extended = spec.run.extended();
        extended.working_directory = Some("/work".to_owned());
        extended.script = Some(ScriptSpec {
            exclusive: false,
            runs_on: self.of(&[ScriptOn::First, ScriptOn::Each]),
            process_count: 4,
            array_size: self.rarely(3, &[2]),
            output: "%j-%t".to_owned(),
            error_output: None,
        });
        spec.run.set_extended(&extended);
        spec
    }

    fn any_job(&mut self, state: &State, name: &str, user: &str) -> JobSpec {
        let own = |kind| {
            let jobs = state.jobs().filter(|(_, job)| job.kind == kind && job.spec.user == user);
            jobs.map(|(_, job)| job.name().to_owned()).collect::<Vec<_>>()
        };
        let sets = own(JobKind::AllocSet);
        let constraint = ConstraintSpec {
            attribute: "gpus".to_owned(),
            op: self.of(&[OperatorSpec::Equal, OperatorSpec::NotEqual]),
            value: Some(Scalar("0".to_owned())),
            values: Vec::new(),
            soft: self.rarely(3, &[10]),
        };
        let spread = SpreadSpec {
            domain: DomainKind::Rack,
            max_per_domain: self.of(&[None, Some(1), Some(2)]),
        };
        let task = TaskSpec {
            index: 0,
            limit: Some(self.limit()),
            machine: None,
            alloc: None,
            ran_seconds: None,
        };
        let service = ServiceSpec {
            name: None,
            ports: BTreeMap::new(),
            public: self.named(4, "web", &[8080, 8082]),
            affinity: self.one_in(2),
            with_unready: self.one_in(2),
            headless: self.one_in(4),
        };
        let scale = ScaleSpec {
            min: 1,
            max: self.of(&[3, 8]),
            cpu: Some(UseTarget::Percent(self.of(&[5, 50]))),
            ram: None,
            metric: None,
            every_seconds: 15,
            up: None,
            down: None,
            advise_only: self.one_in(8),
        };
        let auto = self.rarely(16, &[Auto::Limits, Auto::Cpu, Auto::Ram]);
        JobSpec {
            name: name.to_owned(),
            user: user.to_owned(),
            priority: self.of(&[0, 50, 99, 100, 100, 101, 115, 117, 200, 200, 359]),
            count: self.of(&[0, 1, 1, 1, 2, 2, 3, 3, 4, 7]),
            limit: self.limit(),
            constraints: self.rarely(8, &[constraint]).into_iter().collect(),
            different_machines: self.one_in(5),
            spread: self.rarely(10, &[spread]).into_iter().collect(),
            packages: self.rarely(10, &["tools".to_owned()]).into_iter().collect(),
            alloc_set: (!sets.is_empty()).then(|| self.rarely(3, &sets)).flatten(),
            tied_to_machines: self.one_in(16),
            max_disrupted: self.rarely(4, &[0, 0, 1]),
            tasks: self.rarely(10, &[task]).into_iter().collect(),
            run: self.run(&own(JobKind::Job)),
            container: self.one_in(3).then(|| Arc::new(self.container())),
            service: self.rarely(16, &[Box::new(service)]),
            scale: self.rarely(16, &[Box::new(scale)]),
            auto,
            auto_rules: auto
                .map(|_| Box::new(AutoRules { every_seconds: 30, ..AutoRules::default() })),
            group: self.rarely(10, &["shop".to_owned()]),
        }
    }

    fn limit(&mut self) -> LimitSpec {
        if self.one_in(7) {
            return LimitSpec { cpu: None, ram: None, disk: Bytes(0), gpu: None };
        }
        let gpus =
            [(1, 1000), (2, 1000), (1, 600), (1, 1)].map(|(count, milli)| GpuSpec { count, milli });
        LimitSpec {
            cpu: (!self.one_in(12))
                .then(|| MilliCpu(self.of(&[10, 500, 1000, 2000, 2000, 3000, 4000, 5000]))),
            ram: (!self.one_in(12)).then(|| Bytes(self.of(&[16, 16, 256, 1024, 2500]))),
            disk: Bytes(self.rarely(10, &[100]).unwrap_or(0)),
            gpu: self.rarely(8, &gpus),
        }
    }

    fn run(&mut self, others: &[String]) -> RunSpec {
        let mut before = || {
            (!others.is_empty()).then(|| self.rarely(12, others)).flatten().into_iter().collect()
        };
        let (start_after, start_after_end) = (before(), before());
        let ends = [
            "",
            "",
            "",
            "short",
            "short long",
            "short long",
            "crash long",
            "short crash0",
            "short0",
            "sick",
        ];
        let words = [self.of(&ends), self.of(&["", "stubborn"]), self.of(&["", "", "idle"])];
        let gang = self.one_in(4);
        let restarts = [
            RestartPolicy::Always,
            RestartPolicy::OnFailure,
            RestartPolicy::OnFailure,
            RestartPolicy::Never,
        ];
        let mut run = RunSpec {
            command: words.iter().flat_map(|it| it.split_whitespace()).map(str::to_owned).collect(),
            restart: self.of(&restarts),
            failures_max: self.rarely(4, &[1, 3]),
            time_limit_seconds: self.rarely(3, &[5, 60, 600]),
            gang,
            gang_min: self.rarely(5, &[1, 2]).filter(|_| gang),
            gang_rack: self.rarely(5, &[Rack::Required, Rack::Preferred]).filter(|_| gang),
            wait_for_quota: self.one_in(3),
            grace_seconds: self.of(&[0, 10, 10, 90, 3600, 3600]),
            drain_seconds: self.rarely(10, &[5, 3600]),
            schedule: self.rarely(
                16,
                &[ScheduleSpec { cron: "* * * * *".to_owned(), zone: "UTC".to_owned() }],
            ),
            every_machine: self.one_in(12),
            start_after,
            update_max_down: self.rarely(6, &[2, 100]).unwrap_or(1),
            max_surge: self.rarely(4, &[1, 2]),
            healthy_seconds: self.of(&[0, 5, 5, 600]),
            canary: self.rarely(8, &[1, 2]),
            give_up_seconds: self.rarely(12, &[30]),
            latency_sensitive: self.one_in(10),
            stop_after_disconnect_seconds: self.rarely(12, &[5]),
        };
        // No other crate can write this type out, so the number of its fields stands in for that.
        let [_, _, _, _, _, _, _, _] = ExtendedRun::ALL_FIELDS;
        let mut extended = ExtendedRun::default();
        extended.max_running = self.rarely(5, &[1, 2, 3]);
        extended.at_most_once = run.restart == RestartPolicy::Never && self.one_in(2);
        extended.start_after_end = start_after_end;
        extended.working_directory = self.rarely(16, &["/work".to_owned()]);
        extended.output = self.rarely(16, &["/out".to_owned()]);
        extended.error_output = self.rarely(16, &["/err".to_owned()]);
        extended.checkpoint_seconds = extended.output.as_ref().map(|_| 60);
        run.set_extended(&extended);
        run
    }

    fn container(&mut self) -> ContainerSpec {
        let image = self.rarely(6, &["busybox".to_owned()]);
        let has_image =
            |it: BTreeMap<String, String>| if image.is_some() { it } else { BTreeMap::new() };
        let probe = serde_json::from_value(json!({ "command": ["true"] })).unwrap();
        let package = PackageSpec { from: "/tools".to_owned(), sha256: "0".repeat(64) };
        ContainerSpec {
            bundle: self.rarely(16, &["/bundle".to_owned()]),
            arguments: self
                .rarely(2, &["-v".to_owned()])
                .filter(|_| image.is_some())
                .into_iter()
                .collect(),
            env: self.named(4, "MODE", &["a".to_owned(), "b".to_owned()]),
            ports: self.named(2, "web", &[0, 8080, 8080, 8081]),
            hosts: self.named(10, "db", &["db".to_owned()]),
            metric: self.rarely(16, &[serde_json::from_value(json!({ "port": "web" })).unwrap()]),
            packages: self.named(10, "tools", &[package]),
            kept: self.named(4, "db", &[Bytes(50)]),
            kept_at: has_image(self.named(4, "db", &["/db".to_owned()])),
            files: has_image(self.named(4, "/etc/app", &["text".to_owned()])),
            secrets: self.named(
                10,
                "db",
                &[SecretSpec { from: "/etc/cell-secrets/db".to_owned() }],
            ),
            health: self
                .rarely(6, &[HealthSpec { start_up: None, live: Some(probe), ready: None }]),
            processes_max: self.rarely(10, &[100]),
            files_max: self.rarely(10, &[100]),
            ram_high: self.rarely(10, &[Bytes(8)]),
            ram_low: self.rarely(10, &[Bytes(8)]),
            own_cpus: self.one_in(10),
            io: self.rarely(
                10,
                &[IoSpec { weight: Some(200), read_per_second: None, write_per_second: None }],
            ),
            require: BTreeSet::from_iter(self.rarely(10, &[Control::Io])),
            image,
        }
    }

    /// Returns a job with a few fields of another one, most often those that quota counts.
    pub(super) fn update(&mut self, state: &State, old: &JobSpec, kind: JobKind) -> JobSpec {
        let mut tries = std::iter::repeat_with(|| {
            let mut spec = serde_json::to_value(old).unwrap();
            let other = serde_json::to_value(self.job(state, &old.name, &old.user, kind)).unwrap();
            for _ in 0..=self.below(3) {
                let (to, from) = match self.below(3) == 0 {
                    true => (&mut spec["run"], &other["run"]),
                    false => (&mut spec, &other),
                };
                let (to, from) = (to.as_object_mut().unwrap(), from.as_object().unwrap());
                let usual = ["limit", "limit", "limit", "count", "priority"].map(str::to_owned);
                let usual = usual.into_iter().filter(|it| from.contains_key(it)).cycle().take(25);
                let key = self.of(&to
                    .keys()
                    .chain(from.keys())
                    .cloned()
                    .chain(usual)
                    .collect::<Vec<_>>());
                match from.get(&key) {
                    Some(value) => to.insert(key, value.clone()),
                    None => to.remove(&key),
                };
            }
            serde_json::from_value::<JobSpec>(spec).unwrap()
        });
        tries.find(|spec| read_job(spec, kind, UserId(0), None).is_ok()).unwrap()
    }
}
