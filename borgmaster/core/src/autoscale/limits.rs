//! The limits of a job with `auto`.

use std::collections::BTreeMap;

use autoscaler::{Recommender, Statistic, after_out_of_memory, is_worth_changing};
use cell::borglet::Incarnation;
use cell::container::{CPU_MILLI_MIN, RAM_BYTES_MIN};
use cell::live::view::Measure;
use cell::live::{Op, Phase, Timestamp};
use cell::spec::{Auto, RestartPolicy, Tolerance};
use cell::{Bytes, MilliCpu};

use super::{Look, Told, cpu_text, ram_text};

/// Time between two attempts to give the limits to tasks whose machines had no room, in milliseconds.
const AGAIN_MS: u64 = 10_000;

#[derive(Debug)]
pub(super) struct Limits {
    cpu: Recommender,
    ram: Recommender,
    /// Start of the open window.
    since: Timestamp,
    proposed_at: Timestamp,
    /// Most RAM that each task used in the open window, with its limit.
    peaks: BTreeMap<Incarnation, (u64, u64)>,
    /// Tasks that ran out of memory in the open window.
    pub starved: Vec<Incarnation>,
    pub told: Option<Told>,
}

/// Rule and bounds by which the limit of CPU or of RAM is chosen.
struct Choice {
    field: &'static str,
    text: fn(u64) -> String,
    statistic: Statistic,
    present: u64,
    least: u64,
    most: u64,
}

impl Choice {
    /// Closes a window, adds to what users are told, and returns the new limit if it changes.
    fn make(
        &self,
        past: &mut Recommender,
        measures: &mut Vec<Measure>,
        changes: &mut Vec<String>,
    ) -> Option<u64> {
        let &Self { field, text, statistic, present, least, most } = self;
        let proposed = past.close(statistic);
        let target = match statistic {
            Statistic::Average => "the average".to_owned(),
            Statistic::OfLoad(percent) => format!("{percent}% of the load"),
            Statistic::Peak => "the peak".to_owned(),
            Statistic::Intermediate => "60% of the load, half of the peak".to_owned(),
        };
        let measured = past.used(statistic).map(text);
        measures.push(Measure {
            field: field.to_owned(),
            target,
            measured,
            proposed: proposed.map(text),
        });
        let next = proposed?.min(most).max(least);
        let is_due = is_worth_changing(present, next) || (next < present && next == most);
        let bound = if Some(next) == proposed { "" } else { ", its bound" };
        is_due.then(|| {
            changes.push(format!("`{field}` from {} to {}{bound}", text(present), text(next)));
            next
        })
    }
}

impl Limits {
    pub(super) fn new(look: &Look<'_>) -> Self {
        let limit = look.job.spec.limit;
        Self {
            cpu: Recommender::of_cpu(limit.cpu.unwrap_or_default().0),
            ram: Recommender::of_ram(limit.ram.unwrap_or_default().0),
            since: look.now,
            proposed_at: look.now,
            peaks: BTreeMap::new(),
            starved: Vec::new(),
            told: None,
        }
    }

    /// Samples the job's tasks, and returns the change that is due.
    pub(super) fn step(&mut self, look: &Look<'_>, auto: Auto) -> Option<Op> {
        for task in &look.job.tasks {
            let Phase::Running { place, .. } = &task.phase else { continue };
            let Some(used) = look.used(place) else { continue };
            self.cpu.sample(used.cpu_milli);
            let (peak, limit) = self.peaks.entry(place.incarnation).or_default();
            (*peak, *limit) = (used.ram_bytes.max(*peak), task.limit.ram.0);
        }
        let rules = look.job.spec.rules_of_auto();
        let is_due = look.now.since_ms(self.since) >= u64::from(rules.every_seconds) * 1000
            || (auto != Auto::Cpu && !self.starved.is_empty());
        let again = || {
            let (job, why) = (look.job.name().to_owned(), String::new());
            let is_left = !look.state.with_other_limits(look.slot).is_empty();
            is_left.then_some(Op::SetLimits { job, cpu_milli: None, ram_bytes: None, why })
        };
        let op = if is_due { self.decide(look, auto) } else { None };
        if rules.advise_only || (op.is_none() && look.now.since_ms(self.proposed_at) < AGAIN_MS) {
            return None;
        }
        self.proposed_at = look.now;
        op.or_else(again)
    }

    fn decide(&mut self, look: &Look<'_>, auto: Auto) -> Option<Op> {
        let [cpu, ram] = choices(look);
        for incarnation in self.starved.drain(..) {
            let limit = self.peaks.get(&incarnation).map_or(ram.present, |&(_, limit)| limit);
            self.ram.sample(after_out_of_memory(limit));
        }
        std::mem::take(&mut self.peaks).into_values().for_each(|(peak, _)| self.ram.sample(peak));
        self.since = look.now;
        let (mut measures, mut changes) = (Vec::new(), Vec::new());
        let [cpu_milli, ram_bytes] =
            [(cpu, &mut self.cpu, Auto::Cpu), (ram, &mut self.ram, Auto::Ram)].map(
                |(choice, past, alone)| match auto == alone || auto == Auto::Limits {
                    true => choice.make(past, &mut measures, &mut changes),
                    false => past.close(choice.statistic).and(None),
                },
            );
        let mut spec = (*look.job.spec).clone();
        spec.limit.cpu = cpu_milli.map(MilliCpu).or(spec.limit.cpu);
        spec.limit.ram = ram_bytes.map(Bytes).or(spec.limit.ram);
        let is_allowed = look.state.quota_to_scale(look.slot, &spec).is_ok();
        let why = changes.join(" and ");
        let decision = if changes.is_empty() {
            "the limits stay: they are at their bounds, or near the greatest of the last 12 proposals".to_owned()
        } else if !is_allowed {
            format!("the user's quota does not allow {why}")
        } else if spec.rules_of_auto().advise_only {
            format!("the cell would change {why}")
        } else {
            format!("the cell changes {why}")
        };
        self.told = Some(Told { at: look.now, measures, decision });
        (is_allowed && !changes.is_empty()).then_some(Op::SetLimits {
            job: spec.name,
            cpu_milli,
            ram_bytes,
            why,
        })
    }
}

/// Returns the rules for the limits of CPU and of RAM.
fn choices(look: &Look<'_>) -> [Choice; 2] {
    let (spec, rules) = (&look.job.spec, look.job.spec.rules_of_auto());
    let machines =
        || look.state.machines().filter(|(_, it)| !it.is_removed).map(|(_, it)| &it.spec);
    let cpu = Choice {
        field: "limit.cpu",
        text: cpu_text,
        statistic: match (spec.run.latency_sensitive, spec.run.restart == RestartPolicy::Always) {
            (true, _) => Statistic::OfLoad(95),
            (false, true) => Statistic::OfLoad(90),
            (false, false) => Statistic::Average,
        },
        present: spec.limit.cpu.unwrap_or_default().0,
        least: rules.min.cpu.unwrap_or_default().0.max(CPU_MILLI_MIN),
        most: rules.max.cpu.or_else(|| machines().map(|it| it.cpu).max()).unwrap_or_default().0,
    };
    let present = spec.limit.ram.unwrap_or_default().0;
    let ram = Choice {
        field: "limit.ram",
        text: ram_text,
        statistic: match rules.tolerance {
            Tolerance::Minimal => Statistic::Peak,
            Tolerance::Low => Statistic::OfLoad(98),
            Tolerance::Intermediate => Statistic::Intermediate,
        },
        present,
        least: rules.min.ram.unwrap_or_default().0.max(RAM_BYTES_MIN.min(present)),
        most: rules.max.ram.or_else(|| machines().map(|it| it.ram).max()).unwrap_or_default().0,
    };
    [cpu, ram]
}
