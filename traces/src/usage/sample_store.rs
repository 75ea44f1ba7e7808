//! Samples by their subjects: in memory while they are few, and otherwise in a temporary file.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use traces_model::error::TraceError;
use traces_tables::progress::{Step, Total};

use super::containers::{Container, Containers};
use super::samples::{Origin, Resource, Sample};
use super::subjects::Subject;
use crate::cache::{Block, Files};
use crate::memory::{Held, Need};

/// The subjects are dealt to so many shares, of which one is in memory at a time. Our choice.
const SHARE_COUNT: usize = 256;

/// The most samples of one series that are encoded at a time.
const RUN_LENGTH: usize = 1 << 14;

fn write(files: &mut Files, value: &impl Serialize) -> Result<Block, TraceError> {
    files.add_plain(&postcard::to_vec(value).expect("samples can be encoded"))
}

fn read<T: DeserializeOwned>(files: &Files, block: &Block) -> Result<T, TraceError> {
    Ok(postcard::from_bytes(&files.read_plain(block)?).expect("this process has written the block"))
}

fn sample_count(containers: &Containers) -> u64 {
    containers.values().map(|samples| samples.len() as u64).sum()
}

fn append(all: &mut Containers, container: &Container, samples: &[Sample]) {
    let Some(earlier) = all.get_mut(container) else {
        return drop(all.insert(container.clone(), samples.to_vec()));
    };
    // Doubling would take address space that the check of the memory has not counted.
    if earlier.capacity() - earlier.len() < samples.len() {
        earlier.reserve_exact(samples.len().max(earlier.len() / 8).max(8));
    }
    earlier.extend_from_slice(samples);
}

/// The written samples of some subjects.
#[derive(Default)]
struct Share {
    blocks: Vec<Block>,
    sample_count: u64,
}

/// Takes samples in any order, and gives them back subject by subject.
pub(super) struct Sorter {
    held: BTreeMap<Subject, Containers>,
    held_count: u64,
    held_count_max: u64,
    files: Files,
    shares: BTreeMap<usize, Share>,
}

impl Sorter {
    pub(super) fn new(held_count_max: u64) -> Self {
        let (held, files, shares) = Default::default();
        Self { held, held_count: 0, held_count_max, files, shares }
    }

    pub(super) fn add(
        &mut self,
        subject: Subject,
        container: &Container,
        samples: &[Sample],
    ) -> Result<(), TraceError> {
        for run in samples.chunks(RUN_LENGTH) {
            append(self.held.entry(subject).or_default(), container, run);
            self.held_count += run.len() as u64;
            if self.held_count > self.held_count_max {
                self.write_held()?;
            }
        }
        Ok(())
    }

    fn write_held(&mut self) -> Result<(), TraceError> {
        self.held_count = 0;
        for (number, subjects) in self.take_held() {
            let share = self.shares.entry(number).or_default();
            share.sample_count += subjects.values().map(sample_count).sum::<u64>();
            share.blocks.push(write(&mut self.files, &subjects)?);
        }
        Ok(())
    }

    fn take_held(&mut self) -> BTreeMap<usize, BTreeMap<Subject, Containers>> {
        let mut shares: BTreeMap<usize, BTreeMap<Subject, Containers>> = BTreeMap::new();
        for (subject, containers) in std::mem::take(&mut self.held) {
            shares.entry(subject.position() % SHARE_COUNT).or_default().insert(subject, containers);
        }
        shares
    }

    /// Visits each subject, in an order that does not depend on what was written. The samples of a container are in the
    /// order in which they were added. `name` stands for their files.
    pub(super) fn drain(
        mut self,
        name: &str,
        mut visit: impl FnMut(Subject, Containers) -> Result<(), TraceError>,
    ) -> Result<(), TraceError> {
        let mut held = self.take_held();
        let step = Step::begin(format!("sorting {name}"), Total::Known(SHARE_COUNT as u64));
        for number in 0..SHARE_COUNT {
            step.set(number as u64);
            let Share { blocks, sample_count } = self.shares.remove(&number).unwrap_or_default();
            Need::of_new(sample_count, Held::Samples).check(name)?;

            let mut subjects: BTreeMap<Subject, Containers> = BTreeMap::new();
            let written = blocks.iter().map(|block| read(&self.files, block));
            for later in written.chain(held.remove(&number).map(Ok)) {
                for (subject, containers) in later? {
                    let all = subjects.entry(subject).or_default();
                    containers
                        .iter()
                        .for_each(|(container, samples)| append(all, container, samples));
                }
            }
            subjects
                .into_iter()
                .try_for_each(|(subject, containers)| visit(subject, containers))?;
        }
        Ok(())
    }
}

/// The samples of a subject as a whole, sorted.
pub(super) struct Series {
    samples: Kept,
    pub sample_count: u64,
    /// The first row that has one of them.
    pub first_origin: Origin,
    /// Whether the usage is the same under any request.
    pub is_absolute: bool,
}

enum Kept {
    Held(Vec<Sample>),
    Written(Box<[Block]>),
}

/// The series of all subjects that have samples.
pub(super) struct Measured {
    pub series: BTreeMap<Subject, Series>,
    /// The number of further samples that may stay in memory.
    room: u64,
    files: Files,
}

impl Measured {
    pub(super) fn new(held_count_max: u64) -> Self {
        Self { series: BTreeMap::new(), room: held_count_max, files: Files::default() }
    }

    /// Adds a subject's samples, of which there is at least one.
    pub(super) fn add(&mut self, subject: Subject, samples: Vec<Sample>) -> Result<(), TraceError> {
        let is_absolute = Resource::ALL.into_iter().all(|resource| {
            let mut amounts = samples.iter().map(|sample| sample.amount(resource));
            samples[0].amount(resource).is_absolute()
                && amounts.all(|amount| amount.is_absolute() || amount.is_missing())
        });
        let first_origin =
            samples.iter().map(|sample| sample.origin).fold(samples[0].origin, Ord::min);
        let sample_count = samples.len() as u64;
        let samples = match self.room.checked_sub(sample_count) {
            Some(room) => {
                self.room = room;
                Kept::Held(samples)
            }
            None => {
                let runs = samples.chunks(RUN_LENGTH);
                Kept::Written(
                    runs.map(|run| write(&mut self.files, &run)).collect::<Result<_, _>>()?,
                )
            }
        };
        self.series.insert(subject, Series { samples, sample_count, first_origin, is_absolute });
        Ok(())
    }

    fn samples(&self, subject: Subject) -> Result<Cow<'_, [Sample]>, TraceError> {
        let series = &self.series[&subject];
        let blocks = match &series.samples {
            Kept::Held(samples) => return Ok(Cow::Borrowed(samples)),
            Kept::Written(blocks) => blocks,
        };
        let mut samples =
            Vec::with_capacity(usize::try_from(series.sample_count).unwrap_or_default());
        for block in blocks {
            samples.append(&mut read(&self.files, block)?);
        }
        Ok(Cow::Owned(samples))
    }

    /// Returns the samples of subjects that take over from each other.
    pub(super) fn samples_of(&self, subjects: &[Subject]) -> Result<Cow<'_, [Sample]>, TraceError> {
        if let [only] = *subjects {
            return self.samples(only);
        }
        let mut all: Vec<Sample> = Vec::new();
        for &subject in subjects {
            let samples = self.samples(subject)?;
            all.truncate(all.partition_point(|sample| sample.time_us < samples[0].time_us));
            all.extend_from_slice(&samples);
        }
        Ok(Cow::Owned(all))
    }
}

#[cfg(test)]
mod tests {
    use super::super::samples::Amount;
    use super::*;

    fn sample(time_us: i64) -> Sample {
        let origin = Origin { file: 0, line: 1 };
        Sample { time_us, cpu: Amount::absolute(1.0), memory: Amount::MISSING, origin }
    }

    #[test]
    fn a_sorter_holds_few_samples_and_keeps_the_order_of_each_subject() {
        let mut sorter = Sorter::new(1000);
        for time_us in 0..20 {
            for job in 0..600 {
                sorter.add(Subject::Job(job), &Container::default(), &[sample(time_us)]).unwrap();
                assert!(sorter.held_count <= 1000);
            }
        }
        let mut subject_count = 0;
        let drained = sorter.drain("usage.csv", |_, containers| {
            let samples = &containers[&Container::default()];
            assert!(samples.iter().map(|sample| sample.time_us).eq(0..20));
            subject_count += 1;
            Ok(())
        });
        assert_eq!((drained, subject_count), (Ok(()), 600));
    }

    #[test]
    fn a_series_of_several_runs_comes_back_whole() {
        let times_us = 0..40_000;
        let mut measured = Measured::new(1000);
        measured.add(Subject::Job(0), times_us.clone().map(sample).collect()).unwrap();
        let samples = measured.samples_of(&[Subject::Job(0)]).unwrap();
        assert!(matches!(samples, Cow::Owned(_)));
        assert!(samples.iter().map(|sample| sample.time_us).eq(times_us));
    }

    #[test]
    fn samples_that_cannot_be_sorted_in_memory_are_refused_before_they_are_loaded() {
        let mut sorter = Sorter::new(0);
        sorter.shares.insert(0, Share { blocks: Vec::new(), sample_count: 1 << 50 });
        let error = sorter.drain("usage.csv", |_, _| Ok(())).unwrap_err().to_string();
        assert!(
            error.contains("usage.csv") && error.contains("fewer samples for each job"),
            "{error}"
        );
    }
}
