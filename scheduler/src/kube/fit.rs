//! `NodeResourcesFit`: checks that a pod's requests fit into the free resources of a node, and
//! scores by how full the node would be, in one of three ways.
//!
//! The filter checks the maximum number of pods and each positive request against
//! `allocatable - used`; a request of 0 always fits. In the scores, `q` is the used amount
//! including the pod (requests with defaults for CPU and memory), `a` the allocatable amount, `w` a
//! resource's weight, and `div` integer division:
//!
//! ```text
//! LeastAllocated:            s = 0 if q > a, else ((a - q) · 100) div a
//! MostAllocated:             s = (min(q, a) · 100) div a
//!   score = (sum of w·s) div (sum of w), 0 if no resource counts                       0..=100
//! RequestedToCapacityRatio:  s = g(100) if q > a, else g((q · 100) div a)
//!   score = round(sum of w·s / sum of w) over the resources with s > 0, else 0         0..=100
//! ```
//!
//! `g` is the piecewise linear function through the shape's points, with their scores multiplied by
//! ten. A resource that the node does not have is left out, and so is a scalar resource that the
//! pod does not request.

use super::cluster::{Cluster, NodeIndex, NodeState, Template, Vector};
use super::profile::{Profile, Version};
use super::status::Rejection;
use super::{half, truncate};

/// A resource and its weight in a score.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceWeight {
    /// The resource's name: `cpu`, `memory`, `ephemeral-storage` or that of a scalar resource.
    pub name: String,
    /// The weight, 1..=100.
    pub weight: i64,
}

impl ResourceWeight {
    /// Returns the default of all plugins: CPU and memory, each with weight 1.
    #[must_use]
    pub fn cpu_and_memory() -> Vec<Self> {
        ["cpu", "memory"].map(|name| Self { name: name.to_owned(), weight: 1 }).into()
    }

    /// Whether the list is CPU and memory, each with weight 1.
    pub(crate) fn are_default(resources: &[Self]) -> bool {
        resources.len() == 2
            && resources
                .iter()
                .zip(["cpu", "memory"])
                .all(|(resource, name)| resource.name == name && resource.weight == 1)
    }
}

/// The scoring strategy of `NodeResourcesFit`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// Prefers the emptier node.
    LeastAllocated,
    /// Prefers the fuller node.
    MostAllocated,
    /// Prefers nodes whose utilisation has a high value in this shape.
    RequestedToCapacityRatio(Shape),
}

/// A piecewise linear function of utilisation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shape(pub Vec<ShapePoint>);

/// Factor from a shape's scores, 0..=10, to those of plugins, 0..=100.
const SHAPE_SCORE_FACTOR: i64 = 10;

/// A point of a shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShapePoint {
    /// The utilisation in percent, 0..=100, increasing from point to point.
    pub utilization: i64,
    /// The score at this utilisation, 0..=10.
    pub score: i64,
}

impl Shape {
    /// Returns the value at `p` percent. Divisions truncate toward zero.
    #[must_use]
    pub fn at(&self, p: i64) -> i64 {
        self.times(1, p)
    }

    /// Returns the value at `p` percent, with all scores of the shape multiplied by `factor`.
    fn times(&self, factor: i64, p: i64) -> i64 {
        let Some(first) = self.0.first() else { return 0 };
        if p <= first.utilization {
            return factor * first.score;
        }
        for pair in self.0.windows(2) {
            let [from, to] = pair else { continue };
            if p <= to.utilization {
                let rise = factor * (to.score - from.score) * (p - from.utilization);
                return factor * from.score + rise / (to.utilization - from.utilization);
            }
        }
        self.0.last().map_or(0, |last| factor * last.score)
    }
}

/// The error for a list of resources that cannot be scored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResourcesError {
    /// A weight is out of range.
    #[error("weight {weight} of {name} is not in 1..=100")]
    Weight {
        /// The resource.
        name: String,
        /// The resource's weight.
        weight: i64,
    },
    /// The list is empty.
    #[error("no resources to score")]
    Empty,
}

/// Whether a list of resources can be scored.
///
/// # Errors
/// If the list is empty or a weight is out of range.
pub fn check_resources(resources: &[ResourceWeight]) -> Result<(), ResourcesError> {
    if resources.is_empty() {
        return Err(ResourcesError::Empty);
    }
    match resources.iter().find(|resource| !(1..=100).contains(&resource.weight)) {
        Some(ResourceWeight { name, weight }) => {
            Err(ResourcesError::Weight { name: name.clone(), weight: *weight })
        }
        None => Ok(()),
    }
}

/// Returns all rejections of the filter for a node with these amounts in use.
pub(crate) fn filter(
    profile: &Profile,
    cluster: &Cluster,
    template: &Template,
    node: NodeIndex,
    used: &Vector,
) -> Vec<Rejection> {
    let allocatable = &cluster.nodes[node].allocatable;
    let mut rejections = Vec::new();
    if used.pods + 1 > allocatable.pods {
        rejections.push(Rejection::TooManyPods);
    }
    let asks_nothing = template.cpu <= 0
        && template.memory <= 0
        && template.ephemeral <= 0
        && template.scalar.is_empty();
    if asks_nothing {
        return rejections;
    }
    let mut check = |name: &str, asked: i64, has: i64, used: i64| {
        if asked > has - used {
            let is_beyond_node = asked > has
                && profile.version != Version::V1_20
                && cluster.release().skips_small_nodes();
            rejections.push(Rejection::Insufficient { resource: name.to_owned(), is_beyond_node });
        }
    };
    let fixed = [
        ("cpu", template.cpu, allocatable.cpu, used.cpu),
        ("memory", template.memory, allocatable.memory, used.memory),
        ("ephemeral-storage", template.ephemeral, allocatable.ephemeral, used.ephemeral),
    ];
    for (name, asked, has, used) in fixed {
        if asked > 0 {
            check(name, asked, has, used);
        }
    }
    for &(index, asked) in &template.scalar {
        let name = cluster.scalar_name(index);
        if asked != 0 && !is_ignored(profile, name) {
            check(name, asked, allocatable.scalar(index), used.scalar(index));
        }
    }
    rejections
}

/// Returns whether [`filter`] has no rejection, faster.
pub(crate) fn fits(
    profile: &Profile,
    cluster: &Cluster,
    template: &Template,
    node: NodeIndex,
    used: &Vector,
) -> bool {
    let has = &cluster.nodes[node].allocatable;
    let holds = |asked: i64, has: i64, used: i64| asked <= 0 || asked <= has - used;
    used.pods < has.pods
        && holds(template.cpu, has.cpu, used.cpu)
        && holds(template.memory, has.memory, used.memory)
        && holds(template.ephemeral, has.ephemeral, used.ephemeral)
        && (template.scalar.is_empty() || filter(profile, cluster, template, node, used).is_empty())
}

/// Whether the profile tells the filter to ignore an extended resource.
pub(crate) fn is_ignored(profile: &Profile, name: &str) -> bool {
    let Some((group, _)) = name.split_once('/') else { return false };
    // Resources in Kubernetes' own domain are not extended resources.
    let is_native = group == "kubernetes.io" || group.ends_with(".kubernetes.io");
    !is_native
        && (profile.ignored_resources.contains(name)
            || profile.ignored_resource_groups.contains(group))
}

/// The amounts of one resource that a score reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Part {
    pub weight: i64,
    pub allocatable: i64,
    /// Used amount without the pod.
    pub before: i64,
    /// Used amount with the pod.
    pub after: i64,
}

/// Returns the parts of a score. Resources that the node does not have are left out, and so are
/// scalar ones that the pod does not request.
pub(crate) fn parts(
    cluster: &Cluster,
    template: &Template,
    node: NodeIndex,
    resources: &[ResourceWeight],
    with_defaults: bool,
) -> Vec<Part> {
    let NodeState { allocatable: has, used, used_non_zero, .. } = &cluster.nodes[node];
    resources
        .iter()
        .filter_map(|resource| {
            let (allocatable, before, asked) = match resource.name.as_str() {
                "cpu" if with_defaults => (has.cpu, used_non_zero[0], template.non_zero[0]),
                "cpu" => (has.cpu, used.cpu, template.cpu),
                "memory" if with_defaults => (has.memory, used_non_zero[1], template.non_zero[1]),
                "memory" => (has.memory, used.memory, template.memory),
                "ephemeral-storage" => (has.ephemeral, used.ephemeral, template.ephemeral),
                name => {
                    let index = cluster.known_scalar(name)?;
                    let asked = template.scalar.iter().find(|&&(scalar, _)| scalar == index);
                    let &(_, asked) = asked.filter(|&&(_, asked)| asked != 0)?;
                    (has.scalar(index), used.scalar(index), asked)
                }
            };
            (allocatable != 0).then_some(Part {
                weight: resource.weight,
                allocatable,
                before,
                after: before + asked,
            })
        })
        .collect()
}

/// Returns the score of a node, 0..=100.
pub(crate) fn score(
    profile: &Profile,
    cluster: &Cluster,
    template: &Template,
    node: NodeIndex,
) -> i64 {
    let parts = parts(cluster, template, node, &profile.fit_resources, true);
    profile.strategy.score(&parts)
}

/// Returns `(part · 100) div whole` without overflow.
fn percent(part: i64, whole: i64) -> i64 {
    i64::try_from(i128::from(part) * 100 / i128::from(whole))
        .expect("at most a few hundred percent")
}

impl Strategy {
    pub(crate) fn score(&self, parts: &[Part]) -> i64 {
        let each = |part: &Part| {
            let Part { allocatable, after, .. } = *part;
            match self {
                Self::LeastAllocated if after > allocatable => 0,
                Self::LeastAllocated => percent(allocatable - after, allocatable),
                Self::MostAllocated => percent(after.min(allocatable), allocatable),
                Self::RequestedToCapacityRatio(shape) => {
                    let at = if after > allocatable { 100 } else { percent(after, allocatable) };
                    shape.times(SHAPE_SCORE_FACTOR, at)
                }
            }
        };
        match self {
            Self::LeastAllocated | Self::MostAllocated => {
                let weights: i64 = parts.iter().map(|part| part.weight).sum();
                let sum: i64 = parts.iter().map(|part| part.weight * each(part)).sum();
                if weights == 0 { 0 } else { sum / weights }
            }
            Self::RequestedToCapacityRatio(_) => {
                let (mut sum, mut weights) = (0, 0);
                for part in parts {
                    let score = each(part);
                    if score > 0 {
                        sum += part.weight * score;
                        weights += part.weight;
                    }
                }
                // Rounds halves up; both numbers are at least 0.
                if weights == 0 { 0 } else { (2 * sum + weights) / (2 * weights) }
            }
        }
    }

    /// Returns the score of `LeastAllocated` (or `MostAllocated`) over CPU and memory. `left` is
    /// what remains of each with the pod counted, `capacity` what is allocatable; both are
    /// integers below 2^46.
    ///
    /// The result is exact in floats. The product with 100 is below 2^53. A quotient below an
    /// integer `k` is smaller by at least `1/a > 2^-46`, which is more than half the spacing of
    /// floats at 100, so it is never rounded up to `k`.
    #[inline(always)]
    pub(crate) fn score_two(is_most: bool, left: [f64; 2], capacity: [f64; 2]) -> f64 {
        let each = |r: usize| {
            if capacity[r] == 0.0 {
                return 0.0;
            }
            let part =
                if is_most { (capacity[r] - left[r]).min(capacity[r]) } else { left[r].max(0.0) };
            truncate(part * 100.0 / capacity[r])
        };
        let sum = each(0) + each(1);
        let both = capacity[0] != 0.0 && capacity[1] != 0.0;
        if both { half(sum) } else { sum }
    }
}

#[cfg(test)]
mod tests {
    use super::{Part, Strategy};
    use proptest::prelude::{any, prop_assert_eq, proptest};

    fn by_integers(is_most: bool, q: [i64; 2], a: [i64; 2]) -> i64 {
        let parts: Vec<Part> = (0..2)
            .filter(|&r| a[r] != 0)
            .map(|r| Part { weight: 1, allocatable: a[r], before: 0, after: q[r] })
            .collect();
        let strategy = if is_most { Strategy::MostAllocated } else { Strategy::LeastAllocated };
        strategy.score(&parts)
    }

    #[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, reason = "small")]
    fn check(is_most: bool, q: [i64; 2], a: [i64; 2], expected: i64) {
        assert_eq!(by_integers(is_most, q, a), expected);
        let left = [(a[0] - q[0]) as f64, (a[1] - q[1]) as f64];
        let score = Strategy::score_two(is_most, left, [a[0] as f64, a[1] as f64]);
        assert_eq!(score as i64, expected, "{q:?} of {a:?}");
    }

    #[test]
    fn scores_of_the_strategies() {
        check(false, [0, 0], [4000, 10_000], 100);
        // CPU (4000 - 3000) · 100 / 4000 = 25, RAM (10000 - 5000) · 100 / 10000 = 50; 75 div 2 = 37.
        check(false, [3000, 5000], [4000, 10_000], 37);
        check(false, [5000, 5000], [4000, 10_000], 25); // CPU over: 0; 50 div 2
        check(true, [3000, 5000], [4000, 10_000], 62); // (75 + 50) div 2
        check(true, [5000, 5000], [4000, 10_000], 75); // CPU over counts as full
        check(false, [0, 5000], [0, 10_000], 50); // no CPU to allocate: RAM alone
        check(false, [0, 0], [0, 0], 0);
    }

    proptest! {
        #[test]
        #[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, reason = "below 2^46")]
        fn floats_agree_with_integers(
            a in [1_i64..1 << 46, 1_i64..1 << 46],
            part in [0.0_f64..1.2, 0.0_f64..1.2],
            near in [-2_i64..=2, -2_i64..=2],
            is_most in any::<bool>(),
        ) {
            // Values close to an integer quotient, where rounding errors could matter.
            let q = [0, 1].map(|r| {
                let hundredth = (part[r] * 100.0) as i64;
                (a[r] / 100 * hundredth + near[r]).max(0)
            });
            let left = [0, 1].map(|r| (a[r] - q[r]) as f64);
            let score = Strategy::score_two(is_most, left, [a[0] as f64, a[1] as f64]);
            prop_assert_eq!(score as i64, by_integers(is_most, q, a));
        }
    }
}
