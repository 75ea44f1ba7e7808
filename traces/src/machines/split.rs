//! Splits a node that has more GPUs than a machine may, as one with MIG instances does, and joins the pieces again.

use cell::{Bytes, Capacity, GPU_DEVICE_COUNT_MAX, Machine, MilliCpu};
use traces_tables::rows::rounded;

/// Returns the number of machines that a node with so many GPUs becomes.
pub(crate) fn piece_count(gpu_count: u32) -> u32 {
    gpu_count.div_ceil(u32::try_from(GPU_DEVICE_COUNT_MAX).unwrap_or(1)).max(1)
}

/// Splits a node into the fewest machines, which all have its name. Their numbers of GPUs differ by at most one, and they
/// share everything else in that proportion. Nothing is lost.
pub(crate) fn pieces_of(node: &Machine) -> Vec<Machine> {
    let Capacity { cpu, ram, disk, gpu_count } = node.capacity;
    let count = piece_count(gpu_count);
    if count == 1 {
        return vec![node.clone()];
    }

    let gpu_counts = Vec::from_iter((0..count).map(|position| (gpu_count + position) / count));
    let weights = Vec::from_iter(gpu_counts.iter().copied().map(f64::from));
    let [cpus, rams, disks] =
        [cpu.0, ram.0, disk.unwrap_or_default().0].map(|amount| shares(amount, &weights, 1));
    let piece = |(position, own_count): (usize, u32)| {
        let capacity = Capacity {
            cpu: MilliCpu(cpus[position]),
            ram: Bytes(rams[position]),
            disk: disk.map(|_| Bytes(disks[position])),
            gpu_count: own_count,
        };
        let mut piece = Machine { capacity, ..node.clone() };
        scale_terms(&mut piece, f64::from(own_count) / f64::from(gpu_count));
        piece
    };
    gpu_counts.into_iter().enumerate().map(piece).collect()
}

/// Returns the node of which these machines are the [pieces](pieces_of). It has the name of the first piece.
pub(crate) fn joined(pieces: &[Machine]) -> Machine {
    let first = &pieces[0];
    let sum = |amount: fn(&Capacity) -> u64| {
        pieces.iter().map(|piece| amount(&piece.capacity)).fold(0, u64::saturating_add)
    };
    let capacity = Capacity {
        cpu: MilliCpu(sum(|size| size.cpu.0)),
        ram: Bytes(sum(|size| size.ram.0)),
        disk: first.capacity.disk.map(|_| Bytes(sum(|size| size.disk.unwrap_or_default().0))),
        gpu_count: pieces.iter().map(|piece| piece.capacity.gpu_count).sum(),
    };
    let factor = f64::from(capacity.gpu_count) / f64::from(first.capacity.gpu_count);
    let mut node = Machine { capacity, ..first.clone() };
    if pieces.len() > 1 {
        scale_terms(&mut node, factor);
    }
    node
}

/// Multiplies the price and the power of a machine, as for a part of a node.
pub(crate) fn scale_terms(machine: &mut Machine, factor: f64) {
    let mut terms = machine.terms();
    terms.price = terms.price.map(|price| price * factor);
    terms.power = terms.power.map(|power| power.map(|watts| watts * factor));
    machine.set_terms(terms);
}

/// Divides an amount by weights, in multiples of `step`, so that nothing is lost.
pub(crate) fn shares(amount: u64, weights: &[f64], step: u64) -> Vec<u64> {
    let total_weight: f64 = weights.iter().sum();
    let (mut weight_so_far, mut given) = (0.0, 0);
    let share = |weight: &f64| {
        weight_so_far += weight;
        let steps =
            rounded(amount.div_ceil(step) as f64 * (weight_so_far / total_weight)).unsigned_abs();
        let share = steps.saturating_mul(step).min(amount) - given;
        given += share;
        share
    };
    weights.iter().map(share).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(gpu_count: u32) -> Machine {
        let capacity = Capacity {
            cpu: MilliCpu(64_000),
            ram: Bytes(1 << 40),
            disk: Some(Bytes(1001)),
            gpu_count,
        };
        Machine { capacity, ..Machine::default() }
    }

    #[test]
    fn the_pieces_of_a_node_fit_machines_and_add_up_to_it() {
        for gpu_count in 1..=256 {
            let pieces = pieces_of(&node(gpu_count));

            assert_eq!(pieces.len(), gpu_count.div_ceil(16) as usize);
            assert!(pieces.iter().all(|piece| piece.capacity.gpu_count <= 16), "{gpu_count}");
            assert_eq!(joined(&pieces), node(gpu_count));
        }
    }

    #[test]
    fn cores_and_price_follow_the_gpus() {
        let mut whole = node(17);
        whole.capacity.cpu = MilliCpu(34_000);
        let mut terms = whole.terms();
        terms.price = Some(17.0);
        whole.set_terms(terms);

        let pieces = pieces_of(&whole);

        let described =
            |piece: &Machine| (piece.capacity.gpu_count, piece.capacity.cpu.0, piece.terms().price);
        assert_eq!(
            Vec::from_iter(pieces.iter().map(described)),
            [(8, 16_000, Some(8.0)), (9, 18_000, Some(9.0))]
        );
    }
}
