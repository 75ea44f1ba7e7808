//! The scheduling queue: pods to try now, pods that back off, and pods that wait for an event.
//!
//! Pods are tried in the order of `PrioritySort`: higher priority, then earlier timestamp, then
//! earlier entry. After `f` failures in a row a pod backs off until `min(max, initial · 2^(f-1))`
//! after its timestamp. Ends of back-off are compared in whole seconds, then by priority. If there
//! is nothing else to try, a pod is taken before its back-off ends, except by v1.20.
//!
//! A pod that fits nowhere waits for an event that concerns one of the plugins that rejected it.
//! The caller passes the time in milliseconds.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::cluster::{PodIndex, TemplateIndex};
use super::profile::{Backoff, Plugin};

/// Maximum time that a pod waits for an event, in milliseconds.
pub const UNSCHEDULABLE_MS_MAX: u64 = 5 * 60 * 1000;

/// Returns the back-off after this number of failures in a row, in milliseconds.
#[must_use]
pub fn backoff_ms(backoff: Backoff, failure_count: u32) -> u64 {
    match failure_count {
        0 => 0,
        count => {
            let factor = 1_u64.checked_shl(count - 1).unwrap_or(u64::MAX);
            backoff.initial_ms.saturating_mul(factor).min(backoff.max_ms)
        }
    }
}

/// An event in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A pod left its node.
    PodDeleted,
    /// A pod was placed on a node.
    PodBound,
    /// A node takes new pods again.
    NodeOpened,
}

impl Event {
    /// Whether the event may help a pod that a plugin rejected.
    #[must_use]
    pub const fn concerns(self, plugin: Plugin) -> bool {
        match plugin {
            Plugin::NodePorts | Plugin::NodeResourcesFit => !matches!(self, Self::PodBound),
            Plugin::PodTopologySpread | Plugin::InterPodAffinity => true,
            Plugin::NodeUnschedulable
            | Plugin::NodeName
            | Plugin::TaintToleration
            | Plugin::NodeAffinity => matches!(self, Self::NodeOpened),
            Plugin::NodeResourcesBalancedAllocation
            | Plugin::ImageLocality
            | Plugin::NodePreferAvoidPods
            | Plugin::DefaultPreemption => false,
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Entry {
    template: TemplateIndex,
    priority: i32,
    failure_count: u32,
    timestamp_ms: u64,
    rejected_by: BTreeSet<Plugin>,
    /// The position of its submission among all.
    turn: u64,
}

/// The part of the queue in which a pod waits.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Part {
    Active,
    BackingOff,
    Unschedulable,
}

/// A pod of a saved queue.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedPod {
    pub pod: PodIndex,
    part: Part,
    failure_count: u32,
    timestamp_ms: u64,
    rejected_by: BTreeSet<Plugin>,
    #[serde(default)]
    turn: u64,
}

/// The queue.
#[derive(Clone, Debug)]
pub struct Queue {
    backoff: Backoff,
    /// Entries by pod; meaningless for pods that are not queued.
    entries: Vec<Entry>,
    /// Pods to try now by priority and timestamp, each list in the order of entry. No
    /// list is empty.
    active: BTreeMap<(Reverse<i32>, u64), VecDeque<PodIndex>>,
    backing_off: BTreeSet<(u64, Reverse<i32>, u64, PodIndex)>,
    unschedulable: BTreeSet<PodIndex>,
    /// The unschedulable pods that each plugin rejected, by template, because identical pods wait
    /// for the same events.
    rejected_by: BTreeMap<Plugin, BTreeMap<TemplateIndex, BTreeSet<PodIndex>>>,
    entry_count: u64,
    turn_count: u64,
    /// No waiting pod has waited for an event for the maximum time before this time.
    none_stale_until_ms: u64,
    /// Whether an event releases only one of the pods that do not differ. When it finds a place,
    /// the next one follows; until then the others would be tried in vain.
    releases_one_by_one: bool,
    /// Whether a pod is tried before its back-off ends if there is nothing else to try.
    pops_from_back_off: bool,
}

impl Queue {
    /// Makes an empty queue.
    #[must_use]
    pub fn new(backoff: Backoff) -> Self {
        Self {
            backoff,
            entries: Vec::new(),
            active: BTreeMap::new(),
            backing_off: BTreeSet::new(),
            unschedulable: BTreeSet::new(),
            rejected_by: BTreeMap::new(),
            entry_count: 0,
            turn_count: 0,
            none_stale_until_ms: u64::MAX,
            releases_one_by_one: false,
            pops_from_back_off: true,
        }
    }

    /// Prepares the queue for a scheduler that hears of every change, for a long time. No pod then
    /// has to be tried again without an event.
    pub(crate) fn stay(&mut self, pops_from_back_off: bool) {
        self.releases_one_by_one = true;
        self.pops_from_back_off = pops_from_back_off;
    }

    /// Lets an event release all pods that it may help, for a caller who has an order of its own.
    pub(crate) fn release_together(&mut self, ends_back_off: bool) {
        self.releases_one_by_one = false;
        self.pops_from_back_off |= ends_back_off;
    }

    /// Returns the next time at which a pod can be tried again without any event.
    pub(crate) fn wakes_at_ms(&self) -> Option<u64> {
        self.backing_off.first().map(|&(expiry_s, ..)| expiry_s * 1000)
    }

    /// Adds a new pod.
    pub fn add(&mut self, pod: PodIndex, template: TemplateIndex, priority: i32, now_ms: u64) {
        let turn = self.turn_count + 1;
        self.enter(
            pod,
            Entry { template, priority, timestamp_ms: now_ms, turn, ..Entry::default() },
        );
        self.activate(pod);
    }

    fn enter(&mut self, pod: PodIndex, entry: Entry) {
        if pod >= self.entries.len() {
            self.entries.resize(pod + 1, Entry::default());
        }
        self.turn_count = self.turn_count.max(entry.turn);
        self.entries[pod] = entry;
    }

    /// Returns a number that is the larger the later a pod was added.
    pub(crate) fn turn(&self, pod: PodIndex) -> u64 {
        self.entries[pod].turn
    }

    /// Returns all pods, each part in its order.
    pub(crate) fn save(&self) -> Vec<SavedPod> {
        let active = self.active.values().flatten().map(|&pod| (pod, Part::Active));
        let backing_off = self.backing_off.iter().map(|it| (it.3, Part::BackingOff));
        let unschedulable = self.unschedulable().map(|pod| (pod, Part::Unschedulable));
        let saved = |(pod, part): (PodIndex, Part)| {
            let Entry { failure_count, timestamp_ms, rejected_by, turn, .. } =
                self.entries[pod].clone();
            SavedPod { pod, part, failure_count, timestamp_ms, rejected_by, turn }
        };
        active.chain(backing_off).chain(unschedulable).map(saved).collect()
    }

    /// Adds a saved pod behind the others of its part.
    pub(super) fn restore(&mut self, saved: SavedPod, template: TemplateIndex, priority: i32) {
        let SavedPod { pod, part, failure_count, timestamp_ms, rejected_by, turn } = saved;
        self.enter(
            pod,
            Entry { template, priority, failure_count, timestamp_ms, turn, ..Entry::default() },
        );
        match part {
            Part::Active => self.activate(pod),
            Part::BackingOff => self.back_off(pod, timestamp_ms),
            Part::Unschedulable => {
                self.put_back(pod, rejected_by, timestamp_ms);
                self.entries[pod].failure_count = failure_count;
            }
        }
    }

    fn activate(&mut self, pod: PodIndex) {
        let entry = &self.entries[pod];
        let place = (Reverse(entry.priority), entry.timestamp_ms);
        self.active.entry(place).or_default().push_back(pod);
    }

    /// Takes out the next pod to try.
    pub fn pop(&mut self, now_ms: u64) -> Option<PodIndex> {
        self.flush(now_ms);
        if let Some(mut first) = self.active.first_entry() {
            let pod = first.get_mut().pop_front();
            if first.get().is_empty() {
                first.remove();
            }
            return pod;
        }
        if self.pops_from_back_off {
            self.backing_off.pop_first().map(|(.., pod)| pod)
        } else {
            None
        }
    }

    /// Activates pods whose back-off is over, and releases those that waited for an event
    /// for the maximum time.
    fn flush(&mut self, now_ms: u64) {
        while let Some(&(expiry_s, _, _, pod)) = self.backing_off.first() {
            if expiry_s * 1000 > now_ms {
                break;
            }
            self.backing_off.pop_first();
            self.activate(pod);
        }
        if now_ms >= self.none_stale_until_ms && !self.releases_one_by_one {
            let stale_at = |pod: PodIndex| self.entries[pod].timestamp_ms + UNSCHEDULABLE_MS_MAX;
            let (stale, others): (Vec<PodIndex>, Vec<PodIndex>) =
                self.unschedulable().partition(|&pod| stale_at(pod) <= now_ms);
            self.none_stale_until_ms = others.into_iter().map(stale_at).min().unwrap_or(u64::MAX);
            for pod in stale {
                self.release(pod, now_ms);
            }
        }
    }

    /// Takes out a pod that is in the queue, because it no longer wants a place.
    pub fn remove(&mut self, pod: PodIndex) {
        if self.unschedulable.contains(&pod) {
            self.wakes(pod);
            return;
        }
        let entry = &self.entries[pod];
        let place = (Reverse(entry.priority), entry.timestamp_ms);
        if let Some(alike) = self.active.get_mut(&place)
            && let Some(at) = alike.iter().position(|&other| other == pod)
        {
            alike.remove(at);
            if alike.is_empty() {
                self.active.remove(&place);
            }
            return;
        }
        self.backing_off.retain(|&(.., other)| other != pod);
    }

    /// Puts back a pod that fits nowhere, to wait for an event.
    pub fn put_back(&mut self, pod: PodIndex, rejected_by: BTreeSet<Plugin>, now_ms: u64) {
        let entry = &mut self.entries[pod];
        entry.failure_count += 1;
        entry.timestamp_ms = now_ms;
        for &plugin in &rejected_by {
            let by_template = self.rejected_by.entry(plugin).or_default();
            by_template.entry(entry.template).or_default().insert(pod);
        }
        entry.rejected_by = rejected_by;
        self.unschedulable.insert(pod);
        let stale_at = now_ms.saturating_add(UNSCHEDULABLE_MS_MAX);
        self.none_stale_until_ms = stale_at.min(self.none_stale_until_ms);
    }

    /// Releases the waiting pods that an event may help. `helps` says whether it might help pods of
    /// a template that this plugin rejected.
    pub fn react(
        &mut self,
        event: Event,
        now_ms: u64,
        mut helps: impl FnMut(TemplateIndex, Plugin) -> bool,
    ) {
        let mut moved: BTreeSet<PodIndex> = BTreeSet::new();
        for (&plugin, by_template) in &self.rejected_by {
            if event.concerns(plugin) {
                let helped = by_template.iter().filter(|&(&template, _)| helps(template, plugin));
                let most = if self.releases_one_by_one { 1 } else { usize::MAX };
                moved.extend(helped.flat_map(|(_, pods)| pods.iter().take(most)));
            }
        }
        for pod in moved {
            self.release(pod, now_ms);
        }
    }

    /// Releases the next pod of a template of which one has just found a place.
    pub(crate) fn follow(&mut self, template: TemplateIndex, now_ms: u64) {
        let alike = |by_template: &BTreeMap<TemplateIndex, BTreeSet<PodIndex>>| {
            by_template.get(&template).and_then(BTreeSet::first).copied()
        };
        if self.releases_one_by_one
            && let Some(pod) = self.rejected_by.values().find_map(alike)
        {
            self.release(pod, now_ms);
        }
    }

    /// Releases a pod if it waits for an event.
    pub(crate) fn release_if_waiting(&mut self, pod: PodIndex, now_ms: u64) {
        if self.unschedulable.contains(&pod) {
            self.release(pod, now_ms);
        }
    }

    /// Ends a pod's wait for an event.
    fn wakes(&mut self, pod: PodIndex) {
        let entry = &self.entries[pod];
        self.unschedulable.remove(&pod);
        for plugin in &entry.rejected_by {
            let by_template = self.rejected_by.get_mut(plugin).expect("it was put there");
            let alike = by_template.get_mut(&entry.template).expect("it was put there");
            alike.remove(&pod);
            if alike.is_empty() {
                by_template.remove(&entry.template);
            }
        }
    }

    fn release(&mut self, pod: PodIndex, now_ms: u64) {
        self.wakes(pod);
        self.back_off(pod, now_ms);
    }

    fn back_off(&mut self, pod: PodIndex, now_ms: u64) {
        let entry = &self.entries[pod];
        let expiry_ms = entry.timestamp_ms + backoff_ms(self.backoff, entry.failure_count);
        if expiry_ms > now_ms {
            self.entry_count += 1;
            let at = (expiry_ms / 1000, Reverse(entry.priority), self.entry_count, pod);
            self.backing_off.insert(at);
        } else {
            self.activate(pod);
        }
    }

    /// Returns the number of pods that wait for an event.
    #[must_use]
    pub fn unschedulable_count(&self) -> usize {
        self.unschedulable.len()
    }

    /// Returns the pods that wait for an event.
    pub fn unschedulable(&self) -> impl Iterator<Item = PodIndex> + '_ {
        self.unschedulable.iter().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKOFF: Backoff = Backoff { initial_ms: 1000, max_ms: 10_000 };

    #[test]
    fn back_off_doubles_up_to_its_maximum() {
        let check = |count, expected| assert_eq!(backoff_ms(BACKOFF, count), expected, "{count}");
        check(0, 0);
        check(1, 1000);
        check(3, 4000);
        check(5, 10_000); // 16 s would be more
        check(100, 10_000);
    }

    #[test]
    fn priority_then_time_then_entry() {
        let mut queue = Queue::new(BACKOFF);
        for (pod, priority, now) in [(0, 0, 5), (1, 10, 9), (2, 0, 5), (3, 10, 7)] {
            queue.add(pod, 0, priority, now);
        }
        let order: Vec<PodIndex> = std::iter::from_fn(|| queue.pop(9)).collect();
        assert_eq!(order, [3, 1, 0, 2]);
    }

    #[test]
    fn a_pod_waits_for_an_event_that_concerns_it_and_then_backs_off() {
        let mut queue = Queue::new(BACKOFF);
        queue.add(0, 0, 0, 0);
        queue.add(1, 1, 5, 0);
        for _ in 0..2 {
            let pod = queue.pop(0).expect("two were added");
            let by = if pod == 0 { Plugin::NodeAffinity } else { Plugin::NodeResourcesFit };
            queue.put_back(pod, [by].into(), 0);
        }
        queue.react(Event::PodBound, 0, |_, _| true);
        assert_eq!(queue.pop(0), None);
        queue.react(Event::PodDeleted, 0, |_, _| true);
        // The pod's back-off ends at 1 s, but there is nothing else to try.
        assert_eq!(queue.pop(0), Some(1));
        assert_eq!(queue.pop(0), None);
        // The other pod is released after 5 min.
        assert_eq!(queue.pop(UNSCHEDULABLE_MS_MAX), Some(0));
    }

    #[test]
    fn a_pod_can_be_taken_out_wherever_it_waits() {
        let mut queue = Queue::new(BACKOFF);
        (0..4).for_each(|pod| queue.add(pod, 0, 0, 0));
        for plugin in [Plugin::NodeResourcesFit, Plugin::NodeAffinity] {
            let pod = queue.pop(0).expect("four were added");
            queue.put_back(pod, [plugin].into(), 0);
        }
        queue.react(Event::PodDeleted, 0, |_, _| true);
        // Pod 0 backs off, pod 1 waits for an event, and pods 2 and 3 are to be tried now.
        (0..3).for_each(|pod| queue.remove(pod));
        queue.react(Event::NodeOpened, 0, |_, _| true);
        assert_eq!((queue.pop(0), queue.pop(UNSCHEDULABLE_MS_MAX)), (Some(3), None));
    }
}
