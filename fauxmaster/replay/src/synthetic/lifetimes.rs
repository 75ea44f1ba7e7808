//! The lives of tasks that outlive their recording.
//!
//! A task that had run for some time when the recording ended lives as long as one of its band that
//! is known to have lived longer. Beyond what the recording shows, tasks end at a steady rate: the one
//! at which as much CPU becomes free as arriving tasks of this kind take, so that the cell neither
//! empties nor fills up.

use cell::Band;
use traces_model::sample::ByBand;

use crate::draw::Draw;
use crate::waits::Waits;

/// The lengths of lives in each band.
#[derive(Debug)]
pub(super) struct Lifetimes {
    /// Duration of the recording.
    window_us: u64,
    bands: ByBand<OfBand>,
}

#[derive(Debug, Default)]
struct OfBand {
    lengths: Waits,
    /// Shares of lives that end up to each length.
    curve: Vec<(u64, f64)>,
    /// CPU of tasks that arrived and outlived the recording, with their ages.
    outliving: Vec<(u64, u64)>,
    /// CPU of tasks that were there at the beginning and outlived the recording.
    standing_milli_cpu: u64,
    /// Mean of the time that is left to tasks older than the curve; `None`: they never end.
    rest_us: Option<f64>,
}

impl Lifetimes {
    pub(super) fn new(window_us: u64) -> Self {
        Self { window_us, bands: ByBand(std::array::from_fn(|_| OfBand::default())) }
    }

    /// Adds a task with the length of its life, or with its age at the end of the recording.
    pub(super) fn add(
        &mut self,
        band: Band,
        milli_cpu: u64,
        was_there: bool,
        length_us: Result<u64, u64>,
    ) {
        let of = &mut self.bands[band];
        match length_us {
            Ok(length_us) if !was_there => of.lengths.add(length_us),
            Err(_) if was_there => of.standing_milli_cpu += milli_cpu,
            Err(age_us) => {
                of.lengths.add_cut_off(age_us);
                of.outliving.push((age_us, milli_cpu));
            }
            // Nobody knows when its life began.
            Ok(_) => {}
        }
    }

    /// Computes what follows from all tasks.
    #[expect(clippy::cast_precision_loss, reason = "times and CPU of a cell are far below 2^53")]
    pub(super) fn finish(mut self) -> Self {
        for of in &mut self.bands.0 {
            of.curve = of.lengths.curve();
            let longest = of.share_up_to(u64::MAX);
            let outlive = |&(age_us, milli_cpu): &(u64, u64)| {
                (1.0 - longest) / (1.0 - of.share_up_to(age_us)) * milli_cpu as f64
            };
            let arriving_milli_cpu: f64 = of.outliving.iter().map(outlive).sum();
            let rest_us = of.standing_milli_cpu as f64 * self.window_us as f64 / arriving_milli_cpu;
            // A cell that begins empty does not say how many tasks of this kind it holds.
            let rest_us = if rest_us == 0.0 { self.window_us as f64 } else { rest_us };
            of.rest_us = Some(rest_us).filter(|rest_us| rest_us.is_finite());
        }
        self
    }

    /// Draws the length of the life of a task that is `age_us` old; `None` if it never ends. Tasks
    /// with the same `of`, such as those of a job, end together.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a duration, which is not negative; a cast cuts off what is beyond the type"
    )]
    pub(super) fn longer(&self, band: Band, age_us: u64, draw: Draw, of: u64) -> Option<u64> {
        let lives = &self.bands[band];
        let up_to_age = lives.share_up_to(age_us);
        let drawn = up_to_age + (1.0 - up_to_age) * draw.share(of);
        let at = lives.curve.partition_point(|&(_, up_to)| up_to <= drawn);
        if let Some(&(length_us, _)) = lives.curve.get(at) {
            return Some(length_us.max(age_us));
        }
        let longest_us = lives.curve.last().map_or(0, |&(length_us, _)| length_us);
        let more_us = (lives.rest_us? * draw.exponential(of)) as u64;
        Some(longest_us.max(age_us).saturating_add(more_us))
    }
}

impl OfBand {
    /// Returns the share of lives that end up to this length.
    fn share_up_to(&self, length_us: u64) -> f64 {
        let at = self.curve.partition_point(|&(us, _)| us <= length_us);
        at.checked_sub(1).map_or(0.0, |at| self.curve[at].1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_was_cut_off_lives_as_long_as_those_who_lived_longer() {
        let mut lifetimes = Lifetimes::new(40);
        [Ok(10), Ok(20), Ok(20), Err(15)]
            .into_iter()
            .for_each(|length| lifetimes.add(Band::Batch, 1, false, length));
        let lifetimes = lifetimes.finish();
        for of in 0..20 {
            assert_eq!(lifetimes.longer(Band::Batch, 15, Draw::new(1, 1), of), Some(20));
            let new = lifetimes.longer(Band::Batch, 0, Draw::new(1, 1), of);
            assert!([Some(10), Some(20)].contains(&new), "{new:?}");
        }
    }

    #[test]
    fn beyond_the_recording_as_much_ends_as_arrives() {
        let mut lifetimes = Lifetimes::new(40);
        // In 40 µs one task of 2 CPUs arrives that goes on, and 20 CPUs were there before: they last
        // 20 / 2 · 40 µs on average.
        lifetimes.add(Band::Free, 2, false, Err(30));
        (0..10).for_each(|_| lifetimes.add(Band::Free, 2, true, Err(40)));
        let lifetimes = lifetimes.finish();
        let length = |of| lifetimes.longer(Band::Free, 40, Draw::new(1, 1), of).unwrap();
        let mean = (0..10_000).map(length).sum::<u64>() / 10_000;
        assert!((430..450).contains(&mean), "{mean}");
        // Nothing is known about other bands.
        assert_eq!(lifetimes.longer(Band::Production, 40, Draw::new(1, 1), 0), None);
    }
}
