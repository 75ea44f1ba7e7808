//! The scheduler: takes pods from the queue one at a time, and binds each to a node or
//! preempts others for it.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::cluster::{Cluster, NodeIndex, PodIndex, PodState, TemplateIndex};
use super::default_preemption::{self, Candidate};
use super::framework;
use super::inter_pod_affinity;
use super::potential::{Potentials, potential};
use super::profile::{Plugin, Profile, Version};
use super::queue::{Event, Queue, SavedPod};
use super::room::{Rooms, VictimTables, may_hold};
use super::sampling::feasible_limit;
use super::shortage::Shortages;
use super::status::{Rejection, Verdict};
use super::template_cache::{
    Failure, Keys, NodeRow, SearchOrder, StaticsStore, TemplateCache, View,
};
use super::topology_spread::{self, Constraints};
use crate::random::mix;
use crate::speed::Speed;

/// Maximum memory for kept template caches. Our choice, as for the score cache of the
/// other policies.
const CACHE_BYTES_MAX: usize = 64 << 20;

/// The same for a scheduler that stays: its templates come again and again.
const CACHE_BYTES_MAX_TO_STAY: usize = 256 << 20;

/// Added to the seed so that draws among equal nodes are independent of those of preemption.
const TIES: u64 = 0x7469_6573;

/// The result of a scheduling attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The pod was bound to this node.
    Bound(NodeIndex),
    /// No node fits now, but this one will when the victims (the most important first) are gone.
    /// The pod is nominated for the node and waits for it.
    Nominated(Candidate),
    /// No node fits, and preemption does not help.
    Unschedulable,
}

/// Has the last word on nodes and victims, as an extender of kube-scheduler does.
pub(crate) trait Extender {
    /// Whether [`Extender::choose`] is to be asked.
    fn scores(&self) -> bool {
        false
    }

    /// Chooses among all feasible nodes, each with the total of the plugins' scores. `draw` is a random number for ties.
    fn choose(
        &mut self,
        _cluster: &Cluster,
        totals: Vec<(NodeIndex, i64)>,
        _draw: u64,
    ) -> NodeIndex {
        totals[0].0
    }

    /// Whether [`Extender::narrow`] is to be asked.
    fn narrows(&self) -> bool {
        false
    }

    /// Returns which candidates of a preemption are left for kube-scheduler's own rules; `None` for all.
    fn narrow(&mut self, _candidates: &[&Candidate]) -> Option<Vec<bool>> {
        None
    }
}

impl Extender for () {}

/// A scheduler with its cluster.
#[derive(Debug)]
pub struct Scheduler {
    profile: Profile,
    cluster: Cluster,
    seed: u64,
    speed: Speed,
    queue: Queue,
    /// Position where the next search for feasible nodes starts.
    start: usize,
    attempt_count: u64,
    rows: Vec<NodeRow>,
    /// Position in the cluster's journal up to which `rows` is current.
    rows_seen: usize,
    caches: BTreeMap<TemplateIndex, (u64, Box<TemplateCache>)>,
    caches_by_use: BTreeMap<u64, TemplateIndex>,
    cache_use_count: u64,
    cache_bytes: usize,
    /// The memory of dropped caches, which the next ones use again.
    spares: Vec<Keys>,
    statics: StaticsStore,
    /// The plugins that rejected the pod of the last attempt.
    rejected_by: BTreeSet<Plugin>,
    /// Whether the scheduler stays while time passes.
    stays: bool,
    rooms: Rooms,
    shortages: Shortages,
    potentials: Potentials,
    victims: VictimTables,
}

impl Scheduler {
    /// Makes a scheduler for a cluster. The seed decides ties and where preemption starts to look.
    #[must_use]
    pub fn new(profile: Profile, cluster: Cluster, seed: u64, speed: Speed) -> Self {
        Self {
            queue: Queue::new(profile.backoff),
            rows: (0..cluster.node_count()).map(|node| NodeRow::of(&cluster, node)).collect(),
            rows_seen: cluster.journal.len(),
            profile,
            cluster,
            seed,
            speed,
            start: 0,
            attempt_count: 0,
            caches: BTreeMap::new(),
            caches_by_use: BTreeMap::new(),
            cache_use_count: 0,
            cache_bytes: 0,
            spares: Vec::new(),
            statics: StaticsStore::default(),
            rejected_by: BTreeSet::new(),
            stays: false,
            rooms: Rooms::default(),
            shortages: Shortages::default(),
            potentials: Potentials::default(),
            victims: VictimTables::default(),
        }
    }

    /// Returns the cluster.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the cluster for changes that do not come from this scheduler.
    pub fn cluster_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    /// Returns the profile.
    #[must_use]
    pub fn profile(&self) -> &Profile {
        &self.profile
    }

    /// Returns the queue.
    #[must_use]
    pub fn queue(&self) -> &Queue {
        &self.queue
    }

    /// Prepares for staying while time passes and the cluster changes.
    pub(crate) fn stay(&mut self) {
        self.stays = true;
        self.queue.stay(
            self.profile.version != Version::V1_20 && self.cluster.release().pops_from_back_off(),
        );
    }

    /// Does the same as [`Queue::release_together`].
    pub(crate) fn release_together(&mut self, ends_back_off: bool) {
        self.queue.release_together(ends_back_off);
    }

    /// Lets nodes hold any number of pods.
    pub(crate) fn lift_pod_limit(&mut self) {
        for node in 0..self.cluster.node_count() {
            let state = &mut self.cluster.nodes[node];
            (state.node.pods, state.allocatable.pods) = (i32::MAX.into(), i32::MAX.into());
            self.rows[node] = NodeRow::of(&self.cluster, node);
        }
    }

    /// Adds a pod to the queue.
    pub fn enqueue(&mut self, pod: PodIndex, now_ms: u64) {
        let template = self.cluster.pod(pod).template;
        let priority = self.cluster.templates[template].pod.priority;
        self.queue.add(pod, template, priority, now_ms);
    }

    /// Returns where the next search starts, and the number of attempts, on which random choices depend.
    pub(crate) fn position(&self) -> (usize, u64) {
        (self.start, self.attempt_count)
    }

    pub(crate) fn set_position(&mut self, position: (usize, u64)) {
        (self.start, self.attempt_count) = position;
    }

    /// Puts a pod of a saved queue back.
    pub(crate) fn restore(&mut self, saved: SavedPod) {
        let template = self.cluster.pod(saved.pod).template;
        self.queue.restore(saved, template, self.cluster.templates[template].pod.priority);
    }

    /// Ends a pod's wait for an event, if it waits for one.
    pub(crate) fn release(&mut self, pod: PodIndex, now_ms: u64) {
        self.queue.release_if_waiting(pod, now_ms);
    }

    /// Tries to place the next pod of the queue, if there is one. A pod that fits is bound at
    /// once. The victims of a preemption stay on their node until the caller calls
    /// [`Scheduler::evict`] for them.
    pub fn step(&mut self, now_ms: u64) -> Option<(PodIndex, Outcome)> {
        let pod = self.pop(now_ms)?;
        let outcome = self.attempt(pod);
        self.settle(pod, &outcome, now_ms);
        Some((pod, outcome))
    }

    /// Takes the next pod off the queue. The caller passes it to [`Scheduler::attempt`] and
    /// [`Scheduler::settle`].
    pub fn pop(&mut self, now_ms: u64) -> Option<PodIndex> {
        self.queue.pop(now_ms)
    }

    /// Updates the queue with the outcome of an attempt.
    pub fn settle(&mut self, pod: PodIndex, outcome: &Outcome, now_ms: u64) {
        match outcome {
            Outcome::Bound(_) => {
                let template = self.cluster.pod(pod).template;
                self.react(Event::PodBound, template, None, now_ms);
                self.queue.follow(template, now_ms);
            }
            Outcome::Nominated(_) | Outcome::Unschedulable => {
                let rejected_by = std::mem::take(&mut self.rejected_by);
                self.queue.put_back(pod, rejected_by, now_ms);
            }
        }
    }

    /// Removes a pod from its node.
    ///
    /// # Panics
    /// If the pod is on no node.
    pub fn evict(&mut self, pod: PodIndex, now_ms: u64) {
        let node = self.cluster.pod(pod).node;
        self.cluster.unbind(pod);
        self.react(Event::PodDeleted, self.cluster.pod(pod).template, node, now_ms);
    }

    /// Takes a pod out of the queue, because it no longer wants a place.
    pub fn withdraw(&mut self, pod: PodIndex) {
        self.cluster.clear_nomination(pod);
        self.queue.remove(pod);
    }

    /// Takes a pod off the queue out of turn, as [`Scheduler::pop`] does with the next one.
    pub(crate) fn take_out(&mut self, pod: PodIndex) {
        self.queue.remove(pod);
    }

    /// Lets a node take new pods or not.
    ///
    /// # Panics
    /// If there is no such node.
    pub fn set_open(&mut self, node: NodeIndex, is_open: bool, now_ms: u64) {
        self.cluster.set_unschedulable(node, !is_open);
        self.node_changed(node, is_open, now_ms);
    }

    /// Lets a node join or leave the cluster. Both may help a pod that a spread constraint holds back.
    pub(crate) fn set_present(&mut self, node: NodeIndex, is_present: bool, now_ms: u64) {
        self.cluster.set_present(node, is_present);
        self.node_changed(node, true, now_ms);
    }

    fn node_changed(&mut self, node: NodeIndex, may_help: bool, now_ms: u64) {
        // The tables of all templates contain this node as it was.
        self.statics.node_changed(node, &self.cluster);
        self.potentials.forget();
        self.shortages = Shortages::default();
        self.spares.extend(
            std::mem::take(&mut self.caches).into_values().map(|(_, cache)| cache.into_spare()),
        );
        self.caches_by_use.clear();
        self.cache_bytes = 0;
        if may_help {
            self.queue.react(Event::NodeOpened, now_ms, |_, _| true);
        }
    }

    /// Releases queued pods that the arrival or departure of a pod of this template may help; `node`
    /// is the one that it left.
    pub(crate) fn react(
        &mut self,
        event: Event,
        template: TemplateIndex,
        node: Option<NodeIndex>,
        now_ms: u64,
    ) {
        let (profile, cluster) = (&self.profile, &self.cluster);
        let moved = &cluster.templates[template];
        let namespaces = &cluster.namespaces;
        let left = node.filter(|_| self.stays);
        let rooms = &mut self.rooms;
        // Templates of one priority mostly follow each other.
        let mut room = None;
        if let Some(node) = left {
            for &pod in &cluster.nodes[node].nominated {
                self.queue.release_if_waiting(pod, now_ms);
            }
        }
        self.queue.react(event, now_ms, |waiting, plugin| {
            let template = &cluster.templates[waiting];
            let waiting = &template.pod;
            match plugin {
                Plugin::NodeResourcesFit => left.is_none_or(|node| {
                    let priority = waiting.priority;
                    room.take_if(|(known, _)| *known != priority);
                    let new = || (priority, rooms.of(cluster, priority)[node]);
                    may_hold(room.get_or_insert_with(new).1, template)
                }),
                Plugin::InterPodAffinity => match event {
                    Event::PodBound => {
                        inter_pod_affinity::all_required_select(waiting, &moved.pod, namespaces)
                    }
                    Event::PodDeleted | Event::NodeOpened => {
                        inter_pod_affinity::shuns(waiting, &moved.pod, namespaces)
                            || inter_pod_affinity::shuns(&moved.pod, waiting, namespaces)
                    }
                },
                Plugin::PodTopologySpread => {
                    let hard = Constraints::of(profile, waiting).hard;
                    hard.iter().any(|constraint| {
                        topology_spread::counts(constraint, &waiting.namespace, moved)
                    })
                }
                Plugin::NodeUnschedulable
                | Plugin::NodeName
                | Plugin::TaintToleration
                | Plugin::NodeAffinity
                | Plugin::NodePorts
                | Plugin::NodeResourcesBalancedAllocation
                | Plugin::ImageLocality
                | Plugin::NodePreferAvoidPods
                | Plugin::DefaultPreemption => true,
            }
        });
    }

    /// Tries to place a pod.
    pub fn attempt(&mut self, pod: PodIndex) -> Outcome {
        self.attempt_with(pod, true, &mut ())
    }

    /// Does the same with or without preemption, and with an extender.
    pub(crate) fn attempt_with(
        &mut self,
        pod: PodIndex,
        preempts: bool,
        extender: &mut dyn Extender,
    ) -> Outcome {
        self.attempt_count += 1;
        if self.fails_for_shortage(pod, preempts) {
            return Outcome::Unschedulable;
        }

        let preemption = self.profile.preemption;
        self.profile.preemption = preemption.filter(|_| preempts);
        let template = self.cluster.pod(pod).template;
        let mut cache = self.take_cache(template);
        let outcome = self.attempt_in(&mut cache, pod, extender);
        self.put_cache_back(template, cache);
        self.profile.preemption = preemption;
        outcome
    }

    /// Ends an attempt as a search of all nodes would, if the pod has no victims and still finds no room. Returns whether it did.
    fn fails_for_shortage(&mut self, pod: PodIndex, preempts: bool) -> bool {
        let &PodState { template, nominated, .. } = self.cluster.pod(pod);
        let Some(rejected_by) = self.shortages.lasting(&self.profile, &self.cluster, template)
        else {
            return false;
        };
        let priority = self.cluster.templates[template].pod.priority;
        if nominated.is_some() || preempts && self.cluster.has_below(priority) {
            return false;
        }

        self.rejected_by.clone_from(rejected_by);
        let node_count = self.cluster.node_count();
        self.move_start(node_count, node_count);
        true
    }

    /// Whether a pod passes all filters on a node.
    pub(crate) fn fits(&mut self, pod: PodIndex, node: NodeIndex) -> bool {
        let template = self.cluster.pod(pod).template;
        let cache = self.take_cache(template);
        let verdict = cache.check(&self.profile, &self.cluster, node, Some(pod), &[]);
        self.put_cache_back(template, cache);
        verdict == Verdict::Success
    }

    fn attempt_in(
        &mut self,
        cache: &mut TemplateCache,
        pod: PodIndex,
        extender: &mut dyn Extender,
    ) -> Outcome {
        if let Some(node) = self.cluster.pod(pod).nominated
            && cache.check(&self.profile, &self.cluster, node, Some(pod), &[]) == Verdict::Success
        {
            self.cluster.bind(pod, node);
            return Outcome::Bound(node);
        }
        let when = (self.cluster.clock(), self.profile.preemption.is_some());
        let is_like_others = self.cluster.pod(pod).nominated.is_none();
        if let Some(failure) = cache.failure.as_ref().filter(|it| is_like_others && it.when == when)
        {
            self.rejected_by.clone_from(&failure.rejected_by);
            let count = cache.statics.narrowed_to().map_or(self.cluster.node_count(), <[_]>::len);
            self.move_start(count, count);
            return Outcome::Unschedulable;
        }
        if let Some(mut node) = self.find(cache) {
            if extender.scores() {
                let view =
                    View { profile: &self.profile, cluster: &self.cluster, rows: &self.rows };

                let draw = mix(mix(self.seed ^ TIES) ^ self.attempt_count);
                node = extender.choose(&self.cluster, cache.totals(&view), draw);
            }
            self.cluster.bind(pod, node);
            return Outcome::Bound(node);
        }
        self.rejected_by = cache.rejected_by();
        let is_shortage = self.profile.has_filter(Plugin::NodeResourcesFit)
            && !cache.has_cross_node_filters()
            && cache.statics.narrowed_to().is_none();
        if is_shortage && self.stays && self.speed.index {
            let template = self.cluster.pod(pod).template;
            self.shortages.note(&self.cluster, template, self.rejected_by.clone());
        }
        let candidates = self.candidates(cache, pod, extender.narrows());
        if candidates.is_empty() && is_like_others {
            cache.failure = Some(Failure { when, rejected_by: self.rejected_by.clone() });
        }
        match self.best(candidates, extender) {
            Some(candidate) => {
                self.nominate(pod, candidate.node);
                Outcome::Nominated(candidate)
            }
            None => {
                // A pod that may not preempt keeps its nomination, as it does while its victims are leaving.
                if self.is_eligible(cache, pod) {
                    self.cluster.clear_nomination(pod);
                }
                Outcome::Unschedulable
            }
        }
    }

    /// Returns one of the best nodes among those that the search examines.
    fn find(&mut self, cache: &mut TemplateCache) -> Option<NodeIndex> {
        let view = View { profile: &self.profile, cluster: &self.cluster, rows: &self.rows };
        cache.apply_nominations(&view);
        let node_count = self.cluster.node_count();
        let statics = Rc::clone(&cache.statics);
        let order = match statics.narrowed_to() {
            Some(nodes) => SearchOrder::few(nodes, self.start),
            None => SearchOrder::all(node_count, self.start),
        };
        let limit = self.feasible_limit(order.len());
        let seed = mix(mix(self.seed ^ TIES) ^ self.attempt_count);
        let found = cache.find(&view, &order, limit, seed, self.speed.index);
        self.move_start(found.visited, order.len());
        found.node
    }

    /// Returns the number of feasible nodes that a search among `count` nodes looks for. Absent nodes do not raise it.
    fn feasible_limit(&self, count: usize) -> usize {
        let present_count = count.min(self.cluster.present_count());
        let limit = feasible_limit(present_count, self.profile.percentage_of_nodes_to_score);
        if limit < present_count { limit } else { count }
    }

    /// Lets the next search begin behind the nodes that one among `count` has visited.
    fn move_start(&mut self, visited: usize, count: usize) {
        let wraps_at_all = self.cluster.release().wraps_at_all_nodes();
        let wrap = if wraps_at_all { self.cluster.node_count() } else { count };
        self.start = (self.start + visited) % wrap.max(1);
    }

    fn is_eligible(&self, cache: &TemplateCache, pod: PodIndex) -> bool {
        let verdict = self.cluster.pod(pod).nominated.map_or(Verdict::Success, |node| {
            cache.check(&self.profile, &self.cluster, node, Some(pod), &[])
        });
        default_preemption::is_eligible(&self.cluster, pod, verdict)
    }

    /// Returns the candidates of a preemption. Unless `wants_all`, these may be the best one alone.
    fn candidates(
        &mut self,
        cache: &TemplateCache,
        pod: PodIndex,
        wants_all: bool,
    ) -> Vec<Candidate> {
        let template = self.cluster.template_of(pod);
        let priority = template.pod.priority;
        let may_preempt = |_: &_| self.is_eligible(cache, pod) && self.cluster.has_below(priority);
        let Some(args) = self.profile.preemption.filter(may_preempt) else { return Vec::new() };
        let (profile, cluster) = (&self.profile, &self.cluster);
        let has_fit_filter = profile.has_filter(Plugin::NodeResourcesFit);
        let rooms = self.rooms.of(cluster, priority);
        let may_fit = |node: NodeIndex| !has_fit_filter || may_hold(rooms[node], template);
        if !(0..rooms.len()).any(may_fit) {
            return Vec::new();
        }
        let potential = self.potentials.of(profile, cluster, cache, pod);
        let draw = mix(mix(self.seed) ^ self.attempt_count) % potential.len().max(1) as u64;
        let offset = usize::try_from(draw).expect("a position");
        let dry_run = |node| may_fit(node).then(|| cache.dry_run(profile, cluster, pod, node))?;
        if wants_all || !self.speed.cache || !cache.needs_only_room(cluster) {
            return default_preemption::candidates(args, &potential, offset, dry_run);
        }
        let (before, from) = potential.split_at(offset);
        let nodes = from.iter().chain(before).copied().filter(|&node| may_fit(node));
        let wanted = default_preemption::wanted(args, potential.len());
        let table = self.victims.of(cluster, template);
        let best = cache.best_candidate((profile, cluster), pod, nodes, wanted, table);
        best.and_then(dry_run).into_iter().collect()
    }

    /// Returns the first of the best candidates that the extender leaves.
    fn best(&self, mut all: Vec<Candidate>, extender: &mut dyn Extender) -> Option<Candidate> {
        if !all.is_empty()
            && let Some(mut are_left) = extender.narrow(&Vec::from_iter(&all)).map(Vec::into_iter)
        {
            all.retain(|_| are_left.next() == Some(true));
        }
        all.into_iter().min_by_key(|it| default_preemption::rank(&self.cluster, it))
    }

    /// Lets a pod wait for a node. Pods of lower priority stop waiting for it.
    fn nominate(&mut self, pod: PodIndex, node: NodeIndex) {
        let priority = self.cluster.template_of(pod).pod.priority;
        let lower: Vec<PodIndex> = self.cluster.nodes[node]
            .nominated
            .iter()
            .copied()
            .filter(|&other| self.cluster.template_of(other).pod.priority < priority)
            .collect();
        for other in lower {
            self.cluster.clear_nomination(other);
        }
        self.cluster.nominate(pod, node);
    }

    /// Returns the total score of each feasible node for a pod, in the cluster's
    /// order. Does not sample.
    pub fn totals(&mut self, pod: PodIndex) -> Vec<(NodeIndex, i64)> {
        let template = self.cluster.pod(pod).template;
        let mut cache = self.take_cache(template);
        let view = View { profile: &self.profile, cluster: &self.cluster, rows: &self.rows };
        cache.apply_nominations(&view);
        let totals = cache.totals(&view);
        self.put_cache_back(template, cache);
        totals
    }

    /// Returns all nodes where preemption might help a pod, in the cluster's order, each with its
    /// candidate or `None` if no victims make enough room. Does not sample.
    pub fn all_candidates(&mut self, pod: PodIndex) -> Vec<(NodeIndex, Option<Candidate>)> {
        let template = self.cluster.pod(pod).template;
        let cache = self.take_cache(template);
        let potential = potential(&self.profile, &self.cluster, &cache, pod).into_iter();
        let dry_run = |node| cache.dry_run(&self.profile, &self.cluster, pod, node);
        let candidates = potential.map(|node| (node, dry_run(node))).collect();
        self.put_cache_back(template, cache);
        candidates
    }

    /// Returns the filters' rejections of each node for a pod; none for nodes where it fits.
    #[must_use]
    pub fn rejections(&self, pod: PodIndex) -> Vec<Vec<Rejection>> {
        let template = self.cluster.pod(pod).template;
        framework::filter(&self.profile, &self.cluster, template, Some(pod))
    }

    /// Returns kube-scheduler's whole message for a pod that fits nowhere, in the words of the cluster's release.
    pub fn message(&mut self, pod: PodIndex) -> String {
        let template = self.cluster.pod(pod).template;
        let cache = self.take_cache(template);
        let message = super::message::of(&self.profile, &self.cluster, &cache, pod);
        self.put_cache_back(template, cache);
        message
    }

    /// Returns the filters' part of that message, with the name of each taint.
    #[must_use]
    pub fn fit_error(&self, pod: PodIndex) -> String {
        framework::fit_error(&self.rejections(pod))
    }

    /// Compares the counts in all template caches with a recount and returns a description of the
    /// first difference, or `None` if all agree. For tests.
    #[must_use]
    pub fn check_counts(&mut self) -> Option<String> {
        let templates: Vec<TemplateIndex> = self.caches.keys().copied().collect();
        templates.into_iter().find_map(|template| {
            let cache = self.take_cache(template);
            let difference = cache.check_counts(&self.cluster);
            self.put_cache_back(template, cache);
            difference
        })
    }

    fn take_cache(&mut self, template: TemplateIndex) -> Box<TemplateCache> {
        for index in self.rows_seen..self.cluster.journal.len() {
            let node = self.cluster.journal[index] as usize;
            self.rows[node] = NodeRow::of(&self.cluster, node);
        }
        self.rows_seen = self.cluster.journal.len();
        let mut cache = match self.caches.remove(&template) {
            Some((used, cache)) => {
                self.caches_by_use.remove(&used);
                self.cache_bytes -= cache.bytes();
                cache
            }
            None => {
                let statics = self.statics.of(
                    &self.profile,
                    &self.cluster,
                    &self.cluster.templates[template],
                );
                let node_count = self.cluster.node_count();
                let is_ranked = self.speed.index && self.feasible_limit(node_count) >= node_count;
                let (profile, cluster) = (&self.profile, &mut self.cluster);
                let spare = self.spares.pop();
                Box::new(TemplateCache::new(profile, cluster, template, statics, is_ranked, spare))
            }
        };
        cache.sync(&self.profile, &mut self.cluster, &self.rows);
        cache
    }

    fn put_cache_back(&mut self, template: TemplateIndex, cache: Box<TemplateCache>) {
        if !self.speed.equivalence {
            return;
        }
        if !self.speed.cache {
            self.caches.clear();
            self.caches_by_use.clear();
            self.cache_bytes = 0;
        }
        self.cache_use_count += 1;
        self.cache_bytes += cache.bytes();
        self.caches.insert(template, (self.cache_use_count, cache));
        self.caches_by_use.insert(self.cache_use_count, template);
        let most = if self.stays { CACHE_BYTES_MAX_TO_STAY } else { CACHE_BYTES_MAX };
        while self.cache_bytes > most && self.caches.len() > 1 {
            let (_, oldest) = self.caches_by_use.pop_first().expect("as many as caches");
            self.drop_cache(oldest);
        }
    }

    /// Drops the cache of a template of which no pod is expected soon.
    pub fn forget(&mut self, template: TemplateIndex) {
        if let Some(&(used, _)) = self.caches.get(&template) {
            self.caches_by_use.remove(&used);
            self.drop_cache(template);
        }
    }

    fn drop_cache(&mut self, template: TemplateIndex) {
        if let Some((_, cache)) = self.caches.remove(&template) {
            self.cache_bytes -= cache.bytes();
            self.spares.push(cache.into_spare());
        }
    }
}
