//! Follows the lines of a recording, and keeps what each object has been over time. Times count from the first line.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::recording::RecordedBudget;
use cell::kube::{DisruptionBudget, Labels, Node, Volume};
use jiff::Timestamp;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use warnings::Note;

use super::lines::{Line, LineType, RECORDING_VERSION};
use super::nodes::SKEW_US;
use super::pods::{Pods, Spec};
use super::{NEVER, SECOND_US};
use crate::assemble::entry;
use crate::dump::{Identity, Object};
use crate::fault::Fault;
use crate::kind::Kind;
use crate::objects::{Reading, identity};
use crate::tree::{Spot, Tree};
use crate::unmodelled::Unmodelled;

/// The maximum length of a recording: ten years.
const LENGTH_US_MAX: u64 = 3653 * 86_400 * SECOND_US;

/// Taints that repeat the cordon, or that only reflect how full the recorded scheduler had made the node.
pub(super) const IGNORED_TAINTS: [&str; 2] =
    ["node.kubernetes.io/unschedulable", "DeletionCandidateOfClusterAutoscaler"];

/// A value from a time on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Since<T> {
    pub time_us: u64,
    pub value: T,
}

/// A node from its creation to its deletion.
pub(super) struct NodeLog {
    pub place: Place,
    pub states: Vec<Since<Node>>,
    pub deleted_us: Option<u64>,
    pub is_protected: bool,
}

pub(super) struct BudgetLog {
    pub budget: DisruptionBudget,
    pub recorded: RecordedBudget,
}

#[derive(Default)]
pub(super) struct Log {
    /// The time of the first line, in microseconds since 1970.
    pub origin_us: Option<i64>,
    pub now_us: u64,
    /// When the first lists were complete.
    pub begin_us: u64,
    is_listed: bool,
    /// Whether the recording is one with marks, and has not had its last line.
    pub awaits_end: bool,
    has_marks: bool,
    gap: Option<Since<Place>>,
    /// The time of the last line about a pod.
    last_pod_us: u64,

    pub pods: Pods,
    pub nodes: Vec<NodeLog>,
    pub budgets: Vec<BudgetLog>,
    /// The positions of the nodes and budgets that exist now.
    positions: BTreeMap<Identity, usize>,
    pub namespaces: BTreeMap<String, Labels>,
    /// The selectors of services, by namespace and name.
    pub services: BTreeMap<String, BTreeMap<String, Labels>>,
    pub volumes: BTreeMap<String, Volume>,
    /// The volumes whose node affinity is not understood.
    pub unmodelled_volumes: BTreeMap<String, Unmodelled>,
    /// The versions that the kubelets have had.
    pub kubelet_versions: BTreeSet<String>,
    /// The objects whose unknown values the doctor has been told.
    reported: BTreeSet<Identity>,
    /// The volumes that each claim has had, by namespace and name.
    pub claims: BTreeMap<(String, String), Vec<Since<String>>>,
}

impl Log {
    pub(super) fn follow(
        &mut self,
        line: &Line,
        place: &Place,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let wrong = |field: &str, problem: &str| TraceError::Field {
            file: place.file.to_string(),
            line: place.line,
            field: field.to_owned(),
            problem: problem.into(),
        };
        let is_first = self.origin_us.is_none();
        let time_us =
            line.time.as_microsecond() - *self.origin_us.get_or_insert(line.time.as_microsecond());
        if time_us > LENGTH_US_MAX.cast_signed() {
            return Err(wrong("time", "more than ten years after the first line"));
        }
        if time_us + SECOND_US.cast_signed() < self.now_us.cast_signed() {
            let note = "lines with an earlier time than a line before them, whose time they get";
            examiner.remark(FindingKind::TimeReversal, note, place, || line.time.to_string());
        }
        self.now_us = self.now_us.max(self.clock(line.time));

        match line.kind {
            LineType::Recording if !is_first => {
                return Err(wrong("type", "a second recording begins here; replay each by itself"));
            }
            LineType::Recording => {
                if line
                    .fields
                    .get("version")
                    .is_none_or(|version| version.tree != Tree::Signed(RECORDING_VERSION))
                {
                    return Err(wrong(
                        "version",
                        &format!("this program reads version {RECORDING_VERSION}"),
                    ));
                }
                self.has_marks = true;
                self.awaits_end = true;
            }
            LineType::Listed => {
                self.is_listed = true;
                self.begin_us = self.now_us;
            }
            LineType::Gap => {
                let since = line.fields.text("since").and_then(|text| text.parse().ok());
                let time_us = self
                    .clock(
                        since.ok_or_else(|| {
                            wrong("since", "a gap needs the time of its beginning")
                        })?,
                    )
                    .min(self.now_us);
                self.gap.get_or_insert_with(|| Since { time_us, value: place.clone() });
            }
            LineType::Resumed => self.end_gap(examiner),
            LineType::Bookmark => {}
            LineType::End => self.awaits_end = false,
            LineType::Added | LineType::Modified | LineType::Deleted => {
                self.follow_object(
                    line.kind,
                    line.object().expect("the parser has checked that"),
                    place,
                    examiner,
                )?;
            }
        }
        Ok(())
    }

    /// Returns a time on the recording's clock; 0 for any time before the first line.
    pub(super) fn clock(&self, time: Timestamp) -> u64 {
        u64::try_from(time.as_microsecond() - self.origin_us.unwrap_or(0)).unwrap_or(0)
    }

    /// Returns the names of the volumes that a pod's claims had when the pod was bound.
    pub(super) fn volumes_of(&self, spec: &Spec, bound_us: Option<u64>) -> Vec<&String> {
        let volume_of = |claim: &String| {
            let all = self.claims.get(&(spec.pod.namespace.clone(), claim.clone()))?;
            let then = all
                .iter()
                .rfind(|volume| volume.time_us <= bound_us.map_or(NEVER, |us| us + SKEW_US));
            Some(&then.unwrap_or(&all[0]).value).filter(|name| self.volumes.contains_key(*name))
        };
        spec.claims.iter().filter_map(volume_of).collect()
    }

    fn end_gap(&mut self, examiner: &mut Examiner) {
        let Some(gap) = self.gap.take() else { return };
        let note = "gaps in the recording, whose changes count at their ends";
        examiner.remark(FindingKind::MissingValue, note, &gap.value, || {
            format!("from {} s to {} s", gap.time_us / SECOND_US, self.now_us.div_ceil(SECOND_US))
        });
    }

    pub(super) fn finish(&mut self, examiner: &mut Examiner) -> Result<(), &'static str> {
        if let Some(gap) = self.gap.take() {
            // The watch of pods may have gone on while that of another kind had failed.
            self.now_us = gap.time_us.max(self.begin_us).max(self.last_pod_us);
            let (begin_s, replayed_until_s) = (gap.time_us / SECOND_US, self.now_us / SECOND_US);
            examiner.tell(&gap.value.file, Note::RecordingGap { begin_s, replayed_until_s });
        }
        if self.has_marks && !self.is_listed {
            Err("the recorder was stopped before it had listed the cluster")
        } else {
            Ok(())
        }
    }

    fn follow_object(
        &mut self,
        change: LineType,
        spot: &Spot,
        place: &Place,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let [api_version, kind_name] =
            ["apiVersion", "kind"].map(|key| spot.text(key).unwrap_or_default());
        // Controllers and classes add nothing to what their pods say.
        let Some(kind) =
            Kind::of(api_version, kind_name).filter(|kind| super::fields::is_recorded(kind.name()))
        else {
            return Ok(());
        };
        let identity =
            identity(kind, spot, |_, _, beginning| beginning.to_owned()).map_err(|fault| {
                TraceError::Entry {
                    file: place.file.to_string(),
                    line: place.line,
                    entry: kind_name.to_owned(),
                    field: fault.field(),
                    problem: fault.problem.into(),
                }
            })?;
        if !self.has_marks && !self.is_listed {
            self.look_for_beginning(change, &identity.kind, spot);
        }

        let reading = Reading::new(identity, api_version, spot, place.clone()).recorded();
        let followed = if reading.identity.kind == Kind::Pod {
            self.last_pod_us = self.now_us;
            self.pods.follow(&reading, change == LineType::Deleted, self.now_us)
        } else if change == LineType::Deleted {
            self.delete(&reading.identity);
            Ok(())
        } else {
            self.update(&reading)
        };
        if reading.values.first().is_some() && self.reported.insert(reading.identity.clone()) {
            reading.report_unknown_value(examiner);
        }
        followed.map_err(|fault| entry(place, place.line, &reading.identity, &fault))
    }

    /// Without marks, the first lists end with the last older node or pod that is added before any pod changes.
    fn look_for_beginning(&mut self, change: LineType, kind: &Kind, spot: &Spot) {
        let created = spot
            .get("metadata")
            .and_then(|metadata| metadata.text("creationTimestamp")?.parse().ok());
        if change != LineType::Added {
            self.is_listed = *kind == Kind::Pod && !self.nodes.is_empty();
        } else if matches!(kind, Kind::Pod | Kind::Node)
            && created.is_some_and(|time| self.clock(time) == 0)
        {
            self.begin_us = self.now_us;
        }
    }

    fn delete(&mut self, identity: &Identity) {
        let Some(position) = self.positions.remove(identity) else { return };
        if identity.kind == Kind::Node {
            self.nodes[position].deleted_us = Some(self.now_us);
        } else {
            self.budgets[position].recorded.time_us.end = self.now_us;
        }
    }

    fn update(&mut self, reading: &Reading<'_>) -> Result<(), Fault> {
        let Identity { namespace, name, .. } = reading.identity.clone();
        match crate::contents::object(reading)? {
            Object::Node { node, protection, version, .. } => {
                self.kubelet_versions.extend(version);
                self.update_node(reading, node, protection.is_some())
            }
            Object::Budget(budget) => {
                let recorded = RecordedBudget { time_us: self.now_us..NEVER, rule: budget.rule };
                self.update_budget(
                    &reading.identity,
                    BudgetLog { budget: budget.without_status(), recorded },
                );
            }
            Object::Volume { volume, unmodelled, .. } => {
                self.unmodelled_volumes.extend(unmodelled.map(|why| (name.clone(), why)));
                self.volumes.insert(name, volume);
            }
            Object::Claim(Some(volume)) => self
                .claims
                .entry((namespace, name))
                .or_default()
                .push(Since { time_us: self.now_us, value: volume }),
            Object::Service(selector) => {
                _ = self.services.entry(namespace).or_default().insert(name, selector)
            }
            Object::Namespace(labels) => _ = self.namespaces.insert(name, labels),
            Object::Claim(None)
            | Object::Pod(_)
            | Object::Controllers(_)
            | Object::PriorityClass(..)
            | Object::RuntimeClass(_)
            | Object::LimitRange(_)
            | Object::Link(_) => {}
        }
        Ok(())
    }

    fn update_node(&mut self, reading: &Reading<'_>, mut node: Node, is_protected: bool) {
        // The images on a node follow from the recorded placements.
        node.images.clear();
        node.taints.retain(|taint| !IGNORED_TAINTS.contains(&taint.key.as_str()));
        let position = *self.positions.entry(reading.identity.clone()).or_insert_with(|| {
            self.nodes.push(NodeLog {
                place: reading.place.clone(),
                states: Vec::new(),
                deleted_us: None,
                is_protected,
            });
            self.nodes.len() - 1
        });
        let log = &mut self.nodes[position];
        log.is_protected |= is_protected;
        if log.states.last().is_none_or(|last| last.value != node) {
            log.states.push(Since { time_us: self.now_us, value: node });
        }
    }

    fn update_budget(&mut self, identity: &Identity, new: BudgetLog) {
        let old = self.positions.get(identity).map(|&position| &self.budgets[position]);
        if old.is_none_or(|old| old.budget != new.budget || old.recorded.rule != new.recorded.rule)
        {
            self.delete(identity);
            self.positions.insert(identity.clone(), self.budgets.len());
            self.budgets.push(new);
        }
    }
}
