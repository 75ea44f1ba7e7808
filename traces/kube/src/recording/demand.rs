//! Turns pods into demand: a victim and its replacement are one task, because another policy might have spared the victim.

use std::collections::BTreeMap;

use cell::kube::Pod;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::{Act, DecisionKind};

use super::log::{Log, Since};
use super::nodes::{Rows, Seat};
use super::pods::{Fate, Owner, PodLog};
use super::{NEVER, SECOND_US};

/// The longest time from the end of a victim to its replacement. A Job backs off for up to ten minutes.
const REPLACEMENT_US_MAX: u64 = 660 * SECOND_US;

/// A deleted pod that is still there so long after its grace period is stuck, and no longer demand. Our choice.
const OVERDUE_US: u64 = 60 * SECOND_US;

/// The longest time for which the room of a daemon is held for its successor. Our choice.
const HANDOVER_US_MAX: u64 = 60 * SECOND_US;

/// The part of a pod's life from the beginning of the recording on.
pub(super) struct Stay<'a> {
    pub pod: &'a PodLog,
    pub arrived_us: u64,
    pub seat: Option<Seat>,
    bound_us: Option<u64>,
    ended_us: u64,
    fate: Option<Fate>,
}

impl<'a> Stay<'a> {
    fn of(pod: &'a PodLog, log: &Log, rows: &Rows, examiner: &mut Examiner) -> Option<Self> {
        let mut remark = |kind, note| examiner.remark(kind, note, &pod.place, || path(pod));
        let Some(first) = pod.specs.first() else {
            remark(
                FindingKind::GatedPod,
                "pods that never lost their scheduling gate, and are left out",
            );
            return None;
        };
        if pod.node.as_ref().is_some_and(|node| rows.virtual_names.contains(&node.value)) {
            remark(
                FindingKind::MissingNode,
                "pods on a virtual node, which are left out with their nodes",
            );
            return None;
        }
        let arrived_us = first.time_us.max(log.begin_us);
        let deletion = pod.fate.filter(|fate| fate.value == Fate::Deleted).zip(pod.grace_end);
        let overdue_us = deletion
            .map_or(NEVER, |(fate, grace_end)| log.clock(grace_end).max(fate.time_us) + OVERDUE_US);
        let ended_us = pod.ended_us.unwrap_or(NEVER).min(overdue_us);
        if ended_us <= arrived_us {
            if arrived_us > log.begin_us {
                remark(
                    FindingKind::PartOfRun,
                    "pods that had ended when they were first seen, and are left out",
                );
            }
            return None;
        }

        let bound_us = pod.node.as_ref().map(|node| node.time_us.max(arrived_us));
        let seat = pod
            .node
            .as_ref()
            .zip(bound_us)
            .and_then(|(node, time_us)| rows.seat(&node.value, time_us))
            .filter(|seat| seat.from_us <= ended_us);
        if bound_us.is_some() && seat.is_none() {
            remark(
                FindingKind::MissingNode,
                "pods on a node that the recording does not have at that time",
            );
        }
        // A pod stays `Running` for a while after its node is gone.
        let is_lost =
            seat.is_some_and(|seat| seat.until_us < pod.fate.map_or(NEVER, |fate| fate.time_us));
        let fate = if is_lost { Some(Fate::Displaced) } else { pod.fate.map(|fate| fate.value) };
        let stay = Self {
            pod,
            arrived_us,
            seat,
            bound_us: seat.map(|seat| seat.from_us).or(bound_us),
            ended_us,
            fate,
        };
        if !log.pods.specs[first.value].is_daemon {
            return Some(stay);
        }

        // A daemon is no demand of its own: it only takes room while it is on its node.
        let daemon = Self {
            arrived_us: seat?.from_us,
            ended_us: stay.left_us(),
            fate: Some(Fate::Deleted),
            ..stay
        };
        (daemon.arrived_us < daemon.ended_us).then_some(daemon)
    }

    /// Returns when the pod ended, or lost its node.
    fn left_us(&self) -> u64 {
        self.ended_us.min(self.seat.map_or(NEVER, |seat| seat.until_us))
    }

    fn held_us(&self) -> u64 {
        self.bound_us.map_or(0, |bound_us| self.left_us().saturating_sub(bound_us))
    }

    fn is_victim(&self) -> bool {
        self.fate.is_some_and(Fate::is_victim)
    }

    /// Whether a new pod of the same owner asks for the same as this one. An operator may have added labels to this one.
    fn is_like(&self, new: &PodLog, log: &Log) -> bool {
        let wanted = &log.pods.specs[new.specs[0].value].pod;
        self.pod.specs.iter().any(|own| {
            own.value == new.specs[0].value
                || self.pod.name == new.name
                    && *wanted
                        == Pod {
                            labels: wanted.labels.clone(),
                            ..log.pods.specs[own.value].pod.clone()
                        }
        })
    }
}

pub(super) fn path(pod: &PodLog) -> String {
    format!("{}/{}", pod.owner.namespace, pod.name)
}

/// A pod, and the pods that replaced it one after the other.
pub(super) struct Demand<'a> {
    pub stays: Vec<Stay<'a>>,
}

/// How a task ends under any policy.
pub(super) enum End {
    AfterWork(Act),
    DeletedAt(u64),
    Never,
}

impl<'a> Demand<'a> {
    /// Returns the demand of a recording, in the order in which its first pods were seen.
    pub(super) fn all(log: &'a Log, rows: &Rows, examiner: &mut Examiner) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        // For each owner, the demands whose last pods are victims, by the time from which they could be replaced.
        let mut victims: BTreeMap<&Owner, Vec<Since<usize>>> = BTreeMap::new();
        for stay in log.pods.all.iter().filter_map(|pod| Stay::of(pod, log, rows, examiner)) {
            let pod = stay.pod;
            let of_owner = victims.entry(&pod.owner).or_default();
            let mut released = of_owner
                .iter()
                .take_while(|victim| victim.time_us <= pod.seen_us && pod.seen_us > log.begin_us);
            let replaced = released.position(|victim| {
                let victim = all[victim.value].last();
                pod.seen_us <= victim.ended_us.saturating_add(REPLACEMENT_US_MAX)
                    && victim.is_like(pod, log)
            });
            let position = replaced
                .map(|replaced| of_owner.remove(replaced).value)
                .filter(|&position| all[position].is_repeated_by(&stay, log))
                .unwrap_or(all.len());
            if let Some(Since { time_us, .. }) = pod.fate.filter(|_| stay.is_victim()) {
                of_owner.insert(
                    of_owner.partition_point(|victim| victim.time_us <= time_us),
                    Since { time_us, value: position },
                );
            }
            match all.get_mut(position) {
                Some(demand) => demand.stays.push(stay),
                None => all.push(Self { stays: vec![stay] }),
            }
        }

        Self::hand_over_daemons(&mut all, log);
        for victim in
            all.iter().map(Self::last).filter(|stay| stay.is_victim() && stay.ended_us < NEVER)
        {
            let note = "victims without an equal replacement, which end at their recorded times under every policy";
            examiner.remark(FindingKind::PartOfRun, note, &victim.pod.place, || path(victim.pod));
        }
        all
    }

    /// Whether a replacement starts the same work over. It does not if it has other volumes, or if it ends sooner than its victim
    /// was stopped, as after a checkpoint.
    fn is_repeated_by(&self, new: &Stay<'_>, log: &Log) -> bool {
        let spec = &log.pods.specs[new.pod.specs[0].value];
        let ends_sooner = matches!(new.fate, Some(Fate::Ended(_)))
            && !new.pod.owner.is_replicated()
            && self.stays.iter().any(|stay| stay.held_us() >= new.held_us());
        !ends_sooner
            && log.volumes_of(spec, self.first_bound_us()) == log.volumes_of(spec, new.bound_us)
    }

    /// Lets each daemon last until its successor comes. Otherwise a waiting pod would take the room, and the node be overfilled.
    fn hand_over_daemons(all: &mut [Self], log: &Log) {
        let mut next_arrivals_us = BTreeMap::new();
        for stay in all.iter_mut().rev().map(|demand| &mut demand.stays[0]) {
            let pod = stay.pod;
            if log.pods.specs[pod.specs[0].value].is_daemon
                && let Some(node) = &pod.node
                && let Some(next_us) =
                    next_arrivals_us.insert((&pod.owner, &node.value), stay.arrived_us)
                && next_us
                    .checked_sub(stay.ended_us)
                    .is_some_and(|gap_us| gap_us <= HANDOVER_US_MAX)
            {
                stay.ended_us = next_us;
            }
        }
    }

    fn last(&self) -> &Stay<'a> {
        &self.stays[self.stays.len() - 1]
    }

    pub(super) fn first_bound_us(&self) -> Option<u64> {
        self.stays.iter().find_map(|stay| stay.bound_us)
    }

    /// Returns when the pod was placed that did the whole work; `None` unless the task ends by itself.
    pub(super) fn work_start_us(&self) -> Option<u64> {
        self.last().bound_us.filter(|_| matches!(self.end(), End::AfterWork(_)))
    }

    pub(super) fn end(&self) -> End {
        let last = self.last();
        match (last.fate, last.bound_us) {
            _ if last.ended_us == NEVER => End::Never,
            (Some(Fate::Ended(end)), Some(bound_us)) if !last.pod.owner.is_replicated() => {
                End::AfterWork(Act {
                    work_us: last.ended_us.saturating_sub(bound_us),
                    end,
                    back_after_us: None,
                })
            }
            // The recorded schedule has to evict the victim first.
            _ if last.is_victim() => End::DeletedAt(last.ended_us + 1),
            _ => End::DeletedAt(last.left_us()),
        }
    }

    /// Returns the positions of the task's specs, the first from its arrival on.
    pub(super) fn versions(&self) -> Vec<Since<usize>> {
        let mut versions: Vec<Since<usize>> = Vec::new();
        for spec in self.stays.iter().flat_map(|stay| &stay.pod.specs) {
            let time_us = spec.time_us.max(self.stays[0].arrived_us);
            let time_us = versions
                .pop_if(|last| last.time_us >= time_us)
                .map_or(time_us, |last| last.time_us);
            if versions.last().is_none_or(|last| last.value != spec.value) {
                versions.push(Since { time_us, value: spec.value });
            }
        }
        versions
    }

    /// Returns the recorded placements and evictions. A victim leaves at the latest when its replacement is created.
    pub(super) fn decisions(&self) -> Vec<Since<DecisionKind>> {
        let mut decisions = Vec::new();
        for (position, stay) in self.stays.iter().enumerate() {
            let Some(bound_us) = stay.bound_us else { continue };
            decisions.push(Since {
                time_us: bound_us,
                value: DecisionKind::Place(stay.seat.map(|seat| seat.machine)),
            });
            let time_us = stay
                .left_us()
                .min(self.stays.get(position + 1).map_or(NEVER, |next| next.pod.seen_us));
            if stay.is_victim() && time_us < NEVER {
                let value = if stay.fate == Some(Fate::Preempted) {
                    DecisionKind::Preempt
                } else {
                    DecisionKind::MachineLeft
                };
                decisions.push(Since { time_us, value });
            }
        }
        decisions
    }
}
