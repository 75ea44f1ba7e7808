//! The term that AlphaEvolve found for Borg's score, where it is one of several.
//!
//! ```text
//! c = CPU requested / CPU free      m = RAM requested / RAM free      both before placing
//! score = 1 / (1 + c + m + c / m + m / c)                             0..=1
//! ```
//!
//! If the task asks for none of a resource, the two quotients are left out. Disk and GPUs do not count.
//!
//! Source: Novikov et al., "AlphaEvolve" (arXiv 2506.13131), figure 6.

use super::{Ask, HostView, RowScore, inverse};

/// AlphaEvolve's score.
#[derive(Clone, Copy, Debug, Default)]
pub struct AlphaEvolve;

impl RowScore for AlphaEvolve {
    type Columns = [f64; 2];
    type Class = Ask;

    fn columns(&self, host: &HostView) -> [f64; 2] {
        [inverse(host.free[0]), inverse(host.free[1])]
    }

    fn class(&self, ask: &Ask, _shapes: &[(f64, f64)]) -> Ask {
        *ask
    }

    #[inline(always)]
    fn score(&self, ask: &Ask, [per_cpu, per_ram]: &[f64; 2]) -> f64 {
        let (cpu, ram) = (ask.cpu * per_cpu, ask.ram * per_ram);
        1.0 / (1.0 + cpu + ram + (cpu * cpu + ram * ram) * inverse(cpu * ram))
    }

    fn score_wide(&self, class: &Ask, _ask: &Ask, host: &HostView) -> f64 {
        self.score(class, &self.columns(host))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_of_the_shape_of_the_free_room_scores_high() {
        let check = |free: [f64; 2], [cpu, ram]: [f64; 2], cost: f64| {
            let host = HostView { free: [free[0], free[1], 0.0, 0.0], ..HostView::default() };
            let ask = Ask { cpu, ram, ..Ask::default() };
            let found = AlphaEvolve.score_wide(&ask, &ask, &host);
            assert!((found - 1.0 / (1.0 + cost)).abs() < 1e-12, "{found} for {free:?}");
        };
        check([4.0, 8.0], [1.0, 2.0], 0.25 + 0.25 + 1.0 + 1.0);
        check([4.0, 4.0], [1.0, 2.0], 0.25 + 0.5 + 0.5 + 2.0);
        check([4.0, 0.0], [1.0, 0.0], 0.25);
    }
}
