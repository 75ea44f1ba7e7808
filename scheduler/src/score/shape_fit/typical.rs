//! Chooses the typical shapes among those that have arrived.
//!
//! The largest comes first. Each further one has the highest product of its squared distance from the nearest chosen
//! shape and the square root of its arrivals by size, so that a rare shape is chosen if nothing else is like it.

use super::SHAPE_COUNT;
use crate::score::inverse;
use crate::state::arrivals::{Arrivals, Shape};
use crate::state::occupancy::Occupancy;
use crate::state::snapshot::exact;

/// Squared distance between shapes that differ only in their limit for a machine. Our choice.
const OTHER_LIMIT: f64 = 0.02;

/// The machines of a cell, as the measure of its tasks.
#[derive(Clone, Debug)]
pub(crate) struct Scale {
    /// The share of the mean machine that a unit of each amount is; 0 if no machine states the resource.
    pub per_unit: [f64; 6],
    /// The capacities that no other exceeds in every resource.
    largest: Vec<[f64; 6]>,
}

/// A shape in shares of the mean machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    shares: [f64; 6],
    per_machine: Option<u32>,
    pub size: f64,
}

impl Point {
    fn distance(&self, other: &Self) -> f64 {
        let squares = self.shares.iter().zip(other.shares).map(|(a, b)| (a - b) * (a - b));
        let size = self.size.max(other.size);
        squares.sum::<f64>() * inverse(size * size)
            + if self.per_machine == other.per_machine { 0.0 } else { OTHER_LIMIT }
    }

    /// Returns the position of the nearest of some points.
    pub(crate) fn nearest(&self, among: &[Self]) -> Option<usize> {
        let distances = among.iter().map(|it| self.distance(it)).enumerate();
        distances.min_by(|a, b| a.1.total_cmp(&b.1)).map(|it| it.0)
    }
}

fn holds(room: &[f64; 6], need: &[f64; 6]) -> bool {
    room.iter().zip(need).all(|(room, need)| room >= need)
}

impl Scale {
    pub(crate) fn of(hosts: &Occupancy) -> Self {
        let mut largest: Vec<[f64; 6]> = Vec::new();
        for row in 0..hosts.machine_count() {
            let [cpu, ram, disk, gpu] = hosts.capacities(row);
            let own = [cpu, ram, if disk > 0.0 { disk } else { f64::INFINITY }, gpu, cpu, ram];
            if !largest.iter().any(|it| holds(it, &own)) {
                largest.retain(|it| !holds(&own, it));
                largest.push(own);
            }
        }
        let [cpu, ram, disk, gpu] = hosts.mean_capacity().map(inverse);
        Self { per_unit: [cpu, ram, disk, gpu, cpu, ram], largest }
    }

    pub(crate) fn point(&self, shape: &Shape) -> Point {
        let shares: [f64; 6] =
            std::array::from_fn(|at| exact(shape.amounts[at]) * self.per_unit[at]);
        Point {
            shares,
            per_machine: shape.per_machine,
            size: shares.into_iter().fold(0.0, f64::max),
        }
    }

    /// Whether keeping room for a shape can help: it needs some, and an empty machine has enough.
    pub(crate) fn can_help(&self, shape: &Shape) -> bool {
        self.point(shape).size > 0.0
            && self.largest.iter().any(|it| holds(it, &shape.amounts.map(exact)))
    }
}

/// The typical shapes, each with the share of the arrivals by size that is nearest to it, in parts of 2^32.
#[derive(Clone, Debug, Default)]
pub(crate) struct Typical(pub Vec<(Shape, u64)>);

const PARTS: f64 = (1_u64 << 32) as f64;

impl Typical {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "shares")]
    pub(crate) fn of(arrivals: &Arrivals, scale: &Scale) -> Self {
        struct Seen {
            shape: Shape,
            point: Point,
            volume: f64,
            distance: f64,
            nearest: usize,
        }
        let seen = |(shape, count): (Shape, u64)| {
            let point = scale.point(&shape);
            Seen { shape, point, volume: point.size * count as f64, distance: f64::MAX, nearest: 0 }
        };
        let mut all: Vec<Seen> =
            arrivals.iter().filter(|it| scale.can_help(&it.0)).map(seen).collect();
        let mut chosen: Vec<(Shape, f64)> = Vec::new();
        while chosen.len() < SHAPE_COUNT {
            let gain = |it: &Seen| match chosen.len() {
                0 => it.point.size,
                _ => it.distance * it.volume.sqrt(),
            };
            let next = all.iter().map(|it| (gain(it), it)).max_by(|a, b| a.0.total_cmp(&b.0));
            let Some((_, &Seen { shape, point, .. })) = next.filter(|it| it.0 > 0.0) else { break };
            for it in &mut all {
                let distance = it.point.distance(&point);
                if distance < it.distance {
                    (it.distance, it.nearest) = (distance, chosen.len());
                }
            }
            chosen.push((shape, 0.0));
        }
        all.iter().for_each(|it| chosen[it.nearest].1 += it.volume);
        let sum: f64 = chosen.iter().map(|it| it.1).sum();
        Self(chosen.into_iter().map(|it| (it.0, (it.1 / sum * PARTS).ceil() as u64)).collect())
    }

    pub(crate) fn shapes(&self) -> Vec<Shape> {
        self.0.iter().map(|it| it.0).collect()
    }

    /// Whether a shape has a limit per machine.
    pub(crate) fn has_wide_jobs(&self) -> bool {
        self.0.iter().any(|(shape, _)| shape.per_machine.is_some())
    }

    pub(crate) fn share(&self, at: usize) -> f64 {
        self.0[at].1 as f64 / PARTS
    }
}
