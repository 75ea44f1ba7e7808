//! The part of a template's total that depends on one node alone: fit, balance, images.

use super::super::cluster::{Cluster, NodeIndex, NodeState, ScalarIndex, Template, TemplateIndex};
use super::super::fit::{self, ResourceWeight, Strategy};
use super::super::profile::{Plugin, Profile, Version};
use super::super::{WHOLE, balanced_allocation, half, image_locality, node_ports, truncate};
use super::View;
use super::keys::Key;

/// The values of a node that the quick computation of local keys reads. Amounts are integers that
/// the floats represent exactly.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeRow {
    pods_left: f64,
    free: [f64; 2],
    ephemeral_free: f64,
    /// Allocatable minus used amounts, with the scores' defaults for requests.
    left_non_zero: [f64; 2],
    capacity: [f64; 2],
    balance_before: f64,
    /// Whether the node has both CPU and memory to allocate.
    has_both: bool,
    pub(super) has_nominated: bool,
}

impl NodeRow {
    #[expect(clippy::cast_precision_loss, reason = "quantities are below 2^53")]
    pub(crate) fn of(cluster: &Cluster, node: NodeIndex) -> Self {
        let state = &cluster.nodes[node];
        let capacity = [state.allocatable.cpu as f64, state.allocatable.memory as f64];
        let used = [state.used.cpu as f64, state.used.memory as f64];
        Self {
            pods_left: state.node.pods as f64 - state.pods.len() as f64,
            free: [capacity[0] - used[0], capacity[1] - used[1]],
            ephemeral_free: state.allocatable.ephemeral as f64 - state.used.ephemeral as f64,
            left_non_zero: [0, 1].map(|r| capacity[r] - state.used_non_zero[r] as f64),
            capacity,
            balance_before: balanced_allocation::balance_two(used, capacity),
            has_both: capacity[0] > 0.0 && capacity[1] > 0.0,
            has_nominated: !state.nominated.is_empty(),
        }
    }
}

/// The values of a template from which local keys are computed.
#[derive(Clone, Debug)]
pub(super) struct Local {
    /// Whether [`NodeRow`]s are sufficient: default resources, `LeastAllocated` or `MostAllocated`,
    /// no ports, no images, and no amounts that floats cannot represent exactly.
    pub(super) is_quick: bool,
    is_most: bool,
    version: Version,
    needs: [f64; 2],
    plain: [f64; 2],
    non_zero: [f64; 2],
    skips_balance: bool,
    scores_balance_change: bool,
    fit_weight: f64,
    balance_weight: f64,
    pub(super) has_fit_filter: bool,
    /// Requested ephemeral storage; minus infinity if none is requested.
    ephemeral: f64,
    /// Requested scalar resources, without those that the filter ignores.
    scalar: Vec<(ScalarIndex, i64)>,
    images: Vec<String>,
    pub(super) wants_ports: bool,
}

impl Local {
    #[expect(clippy::cast_precision_loss, reason = "quantities are below 2^53")]
    pub(super) fn of(profile: &Profile, cluster: &Cluster, template: TemplateIndex) -> Self {
        let template = &cluster.templates[template];
        let pod = &template.pod;
        let images = if profile.weight(Plugin::ImageLocality) > 0 {
            let known = |image: &String| cluster.nodes_with_image(image) > 0;
            let images = image_locality::images(pod);
            // If no node has any of the images, the score is 0 everywhere.
            if images.iter().any(known) { images } else { Vec::new() }
        } else {
            Vec::new()
        };
        let wants_ports = profile.has_filter(Plugin::NodePorts) && node_ports::wants_any(pod);
        let is_two = matches!(profile.strategy, Strategy::LeastAllocated | Strategy::MostAllocated);
        let has_fit_filter = profile.has_filter(Plugin::NodeResourcesFit);
        let at_least =
            |asked: i64| if asked > 0 && has_fit_filter { asked as f64 } else { f64::NEG_INFINITY };
        Self {
            is_quick: !wants_ports
                && images.is_empty()
                && cluster.is_exact_in_floats()
                && is_two
                && ResourceWeight::are_default(&profile.fit_resources)
                && ResourceWeight::are_default(&profile.balanced_resources),
            is_most: profile.strategy == Strategy::MostAllocated,
            version: profile.version,
            needs: [at_least(template.cpu), at_least(template.memory)],
            plain: [template.cpu as f64, template.memory as f64],
            non_zero: [template.non_zero[0] as f64, template.non_zero[1] as f64],
            skips_balance: balanced_allocation::skips(profile, cluster, template),
            scores_balance_change: cluster.release().scores_balance_change(),
            fit_weight: profile.weight(Plugin::NodeResourcesFit) as f64,
            balance_weight: profile.weight(Plugin::NodeResourcesBalancedAllocation) as f64,
            has_fit_filter,
            ephemeral: at_least(template.ephemeral),
            scalar: template
                .scalar
                .iter()
                .copied()
                .filter(|&(index, asked)| {
                    let name = cluster.scalar_name(index);
                    has_fit_filter && asked != 0 && !fit::is_ignored(profile, name)
                })
                .collect(),
            images,
            wants_ports,
        }
    }

    /// Computes the key of a node for which no pod waits. Valid only if
    /// [`is_quick`](Self::is_quick).
    #[inline(always)]
    pub(super) fn quick_key(&self, view: &View<'_>, node: NodeIndex) -> Key {
        let row = &view.rows[node];
        if self.fits(row) && self.has_scalars(view.cluster, node) { self.score(row) } else { 0 }
    }

    #[inline(always)]
    fn fits(&self, row: &NodeRow) -> bool {
        (row.pods_left >= 1.0 || !self.has_fit_filter)
            & (row.free[0] >= self.needs[0])
            & (row.free[1] >= self.needs[1])
            & (row.ephemeral_free >= self.ephemeral)
    }

    /// Whether the requested scalar resources are free.
    #[inline(always)]
    fn has_scalars(&self, cluster: &Cluster, node: NodeIndex) -> bool {
        self.scalar.is_empty() || {
            let NodeState { allocatable, used, .. } = &cluster.nodes[node];
            let has = |&(index, asked)| asked <= allocatable.scalar(index) - used.scalar(index);
            self.scalar.iter().all(has)
        }
    }

    /// Computes the key of a node where the pod fits.
    #[inline(always)]
    fn score(&self, row: &NodeRow) -> Key {
        let is_default = self.version == Version::V1_36 && !self.is_most && !self.skips_balance;
        let (fit, balance) =
            if is_default & row.has_both { self.default_scores(row) } else { self.scores(row) };
        let score = self.fit_weight * fit + self.balance_weight * balance;
        // The score is an integer below 2^40, so it appears in the low bits of the sum.
        (score + 1.0 + WHOLE).to_bits() - WHOLE.to_bits()
    }

    /// Computes fit and balance by the default strategy, as [`scores`](Self::scores) does, on a
    /// node that has both CPU and memory. The code has no branches, so that compilers vectorise it
    /// over both resources.
    #[inline(always)]
    fn default_scores(&self, row: &NodeRow) -> (f64, f64) {
        let (mut left, mut used) = ([0.0; 2], [0.0; 2]);
        for r in 0..2 {
            let free = row.left_non_zero[r] - self.non_zero[r];
            left[r] = truncate(if free > 0.0 { free } else { 0.0 } * 100.0 / row.capacity[r]);
            let part = (row.capacity[r] - row.free[r] + self.plain[r]) / row.capacity[r];
            used[r] = if part < 1.0 { part } else { 1.0 };
        }
        let balance = truncate((1.0 - (used[0] - used[1]).abs() / 2.0) * 100.0);
        (half(left[0] + left[1]), self.balance_score(balance, row))
    }

    #[inline(always)]
    fn balance_score(&self, after: f64, row: &NodeRow) -> f64 {
        if self.scores_balance_change {
            balanced_allocation::relative(after, row.balance_before)
        } else {
            after
        }
    }

    fn scores(&self, row: &NodeRow) -> (f64, f64) {
        let left = [0, 1].map(|r| row.left_non_zero[r] - self.non_zero[r]);
        let fit = Strategy::score_two(self.is_most, left, row.capacity);
        let balance = match self.version {
            Version::V1_36 if self.skips_balance => 0.0,
            Version::V1_36 => {
                let used = [0, 1].map(|r| row.capacity[r] - row.free[r] + self.plain[r]);
                let after = balanced_allocation::balance_two(used, row.capacity);
                self.balance_score(after, row)
            }
            Version::V1_20 => {
                if row.capacity[0] == 0.0 || row.capacity[1] == 0.0 {
                    0.0
                } else {
                    let used = [0, 1].map(|r| (row.capacity[r] - left[r]) / row.capacity[r]);
                    balanced_allocation::balance_v1_20(used)
                }
            }
        };
        (fit, balance)
    }

    pub(super) fn score_slow(
        &self,
        profile: &Profile,
        cluster: &Cluster,
        template: &Template,
        node: NodeIndex,
    ) -> i64 {
        let mut score = 0;
        let fit_weight = profile.weight(Plugin::NodeResourcesFit);
        if fit_weight > 0 {
            score += fit_weight * fit::score(profile, cluster, template, node);
        }
        let balance_weight = profile.weight(Plugin::NodeResourcesBalancedAllocation);
        if balance_weight > 0 && !self.skips_balance {
            score += balance_weight * balanced_allocation::score(profile, cluster, template, node);
        }
        let image_weight = profile.weight(Plugin::ImageLocality);
        score + image_weight * image_locality::score(cluster, &self.images, node)
    }
}
