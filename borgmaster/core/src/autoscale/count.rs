//! The number of tasks of a job with `scale`.

use std::collections::BTreeMap;

use autoscaler::{
    Behaviour, Bounds, Held, Pace, Patience, Rule, Scaler, Seen, Step, Task, Use, Verdict,
};
use cell::borglet::Incarnation;
use cell::live::view::Measure;
use cell::live::{Op, Phase, TaskRecord, Timestamp};
use cell::spec::{JobSpec, PaceSpec, ScaleSpec, UseTarget};

use super::{Look, Told, cpu_text, ram_text};

/// Time that a sample of CPU spans, in milliseconds: the default of `borglet --sample-ms`.
const SAMPLE_MS: u64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Signal {
    Cpu,
    Ram,
    Metric,
}

#[derive(Debug)]
pub(super) struct Count {
    scaler: Scaler,
    /// Whether each running task is ready, and since when.
    ready: BTreeMap<Incarnation, (bool, Timestamp)>,
    pub told: Option<Told>,
}

impl Count {
    pub(super) fn new(look: &Look<'_>) -> Self {
        Self {
            scaler: Scaler::new(look.now.0, look.job.spec.count),
            ready: BTreeMap::new(),
            told: None,
        }
    }

    /// Looks at the job, and returns the change that is due.
    pub(super) fn step(&mut self, look: &Look<'_>, scale: &ScaleSpec) -> Option<Op> {
        self.note_readiness(look);
        let every_ms = u64::from(scale.every_seconds) * 1000;
        if self.told.as_ref().is_some_and(|told| look.now.since_ms(told.at) < every_ms) {
            return None;
        }
        let metric = scale.metric.map(|target| UseTarget::Amount(u64::from(target) * 1000));
        let targets =
            [(Signal::Cpu, scale.cpu), (Signal::Ram, scale.ram), (Signal::Metric, metric)];
        let measured =
            targets.into_iter().filter_map(|(it, target)| Some(self.measure(look, it, target?)));
        let (proposals, measures): (Vec<Option<u32>>, Vec<Measure>) = measured.unzip();
        let (count, rules) = (look.job.spec.count, behaviour(scale));
        let (wanted, verdict) = self.scaler.decide(&rules, look.now.0, count, &proposals);
        let next = within_quota(look, wanted);
        let (&most, deciding) = proposals.iter().zip(&measures).max_by_key(|(it, _)| **it)?;
        let asks = deciding.measured.as_ref().zip(most).map(|(measured, most)| {
            format!(
                "`{}` is {measured} for a target of {}, which asks for {most}",
                deciding.field, deciding.target
            )
        });
        let held = match next < wanted {
            true => Some("the user's quota allows no more".to_owned()),
            false => held_by(verdict, &rules, most > Some(count)),
        };
        let why = asks.into_iter().chain(held).collect::<Vec<_>>().join(", but ");
        let decision = match (next == count, scale.advise_only) {
            (true, _) => format!("the count stays at {count}: {why}"),
            (false, true) => format!("the count would go from {count} to {next}: {why}"),
            (false, false) => format!("the count goes from {count} to {next}: {why}"),
        };
        self.told = Some(Told { at: look.now, measures, decision });
        (next != count && !scale.advise_only).then(|| {
            self.scaler.changed(look.now.0, count, next);
            Op::Scale { job: look.job.name().to_owned(), count: next, why }
        })
    }

    fn note_readiness(&mut self, look: &Look<'_>) {
        let ready = look.job.tasks.iter().filter_map(|task| {
            let Phase::Running { place, started_at, is_healthy } = task.phase else { return None };
            let since = match self.ready.get(&place.incarnation) {
                Some(&(was, since)) if was == is_healthy => since,
                Some(_) => look.now,
                None => started_at?,
            };
            Some((place.incarnation, (is_healthy, since)))
        });
        self.ready = ready.collect();
    }

    fn seen(&self, look: &Look<'_>, signal: Signal, task: &TaskRecord) -> Seen {
        let Phase::Running { place, started_at: Some(started_at), .. } = &task.phase else {
            let is_gone = matches!(task.phase, Phase::Stopping { .. } | Phase::Dead { .. });
            return Seen { is_gone, is_pending: true, ..Seen::default() };
        };
        let used = look.used(place).and_then(|used| match signal {
            Signal::Cpu => Some(used.cpu_milli),
            Signal::Ram => Some(used.ram_bytes),
            Signal::Metric => look.estimates.metric_milli(place.incarnation),
        });
        Seen {
            started: Some(look.now.since_ms(*started_at)),
            ready: self
                .ready
                .get(&place.incarnation)
                .map(|&(is, since)| (is, look.now.since_ms(since))),
            used: used.map(|used| (used, look.state.settings().poll_interval_ms, SAMPLE_MS)),
            ..Seen::default()
        }
    }

    /// Returns the number of tasks that one target asks for.
    fn measure(
        &self,
        look: &Look<'_>,
        signal: Signal,
        target: UseTarget,
    ) -> (Option<u32>, Measure) {
        let (count, is_cpu) = (look.job.spec.count, signal == Signal::Cpu);
        let tasks = look.job.tasks.iter().take(count as usize).filter_map(|task| {
            let used =
                autoscaler::classify(&self.seen(look, signal, task), is_cpu, &Patience::default())?;
            Some(Task { asked: if is_cpu { task.limit.cpu.0 } else { task.limit.ram.0 }, used })
        });
        let (field, text): (_, fn(u64) -> String) = match signal {
            Signal::Cpu => ("scale.cpu", cpu_text),
            Signal::Ram => ("scale.ram", ram_text),
            Signal::Metric => ("scale.metric", |milli| (milli as f64 / 1000.0).to_string()),
        };
        let (proposal, target, text): (_, _, fn(u64) -> String) = match target {
            UseTarget::Percent(percent) => {
                let proposal = autoscaler::by_share(count, percent, &tasks.collect::<Vec<_>>());
                (proposal.ok(), percent.into(), |percent| format!("{percent}%"))
            }
            UseTarget::Amount(amount) => {
                let used: Vec<Use> = tasks.map(|task| task.used).collect();
                (autoscaler::by_average(count, amount, &used).ok(), amount, text)
            }
        };
        let measure = Measure {
            field: field.to_owned(),
            target: text(target),
            measured: proposal.map(|it| text(it.measured)),
            proposed: proposal.map(|it| it.count.to_string()),
        };
        (proposal.map(|it| it.count), measure)
    }
}

fn behaviour(scale: &ScaleSpec) -> Behaviour {
    let take = |stated: Option<PaceSpec>, window_ms: &mut u64, pace: &mut Pace| {
        let Some(PaceSpec { window_seconds, tasks, percent, period_seconds }) = stated else {
            return;
        };
        let period_ms = u64::from(period_seconds) * 1000;
        *window_ms = window_seconds.map_or(*window_ms, |seconds| u64::from(seconds) * 1000);
        let mut steps: Vec<Step> =
            tasks.map(Step::Tasks).into_iter().chain(percent.map(Step::Percent)).collect();
        if steps.is_empty() {
            steps.extend(pace.rules.iter().map(|rule| rule.step));
        }
        pace.rules = steps.into_iter().map(|step| Rule { step, period_ms }).collect();
    };
    let mut rules = Behaviour::usual(Bounds { least: scale.min, most: scale.max });
    take(scale.up, &mut rules.window.up_ms, &mut rules.up);
    take(scale.down, &mut rules.window.down_ms, &mut rules.down);
    rules
}

/// Returns the greatest number of tasks up to `wanted` that the user's quota allows.
fn within_quota(look: &Look<'_>, wanted: u32) -> u32 {
    let (mut allowed, mut most) = (look.job.spec.count.min(wanted), wanted);
    while allowed < most {
        let count = (allowed + most).div_ceil(2);
        match look.state.quota_to_scale(look.slot, &JobSpec { count, ..(*look.job.spec).clone() }) {
            Ok(_) => allowed = count,
            Err(_) => most = count - 1,
        }
    }
    allowed
}

/// Says which rule held against the greatest proposal, if any did.
fn held_by(verdict: Verdict, rules: &Behaviour, is_up: bool) -> Option<String> {
    let (other, window_ms) =
        if is_up { ("fewer", rules.window.up_ms) } else { ("more", rules.window.down_ms) };
    Some(match verdict {
        Verdict::Proposal(Held::Free) => return None,
        Verdict::Paused => "the job is paused, until `borgcfg scale` gives it a task".to_owned(),
        Verdict::Unmeasured => "a target has no measurement of a ready task".to_owned(),
        Verdict::Window => format!("{other} were asked for within the last {} s", window_ms / 1000),
        Verdict::Proposal(Held::Least) => format!("`scale.min` is {}", rules.bounds.least),
        Verdict::Proposal(Held::Most) => format!("`scale.max` is {}", rules.bounds.most),
        Verdict::Proposal(Held::Up) => "`scale.up` allows no more in this period".to_owned(),
        Verdict::Proposal(Held::Down) => "`scale.down` allows no fewer in this period".to_owned(),
    })
}
