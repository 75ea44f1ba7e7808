//! Reads the files of `--usage`, which `docs/reference/usage-rules.md` describes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_model::place::Place;
use traces_tables::input::{self, InputFile, InputHash};
use traces_tables::mapped::{Choice, TableOptions};
use traces_tables::progress::Step;
use warnings::{Note, problem};

use super::assignment::Assigner;
use super::containers::Containers;
use super::layout::{Layout, SCHEMA};
use super::metrics::resource_of_file;
use super::sample_store::{Measured, Sorter};
use super::samples::{Origin, Resource, Sample, add_up, join_equal_times};
use super::subjects::{Subject, Subjects};
use super::{missing_units, rows};
use crate::jobs::read::table_files;
use crate::stream::{Sizes, Stream};

const HALF_MEASURED: &str = "jobs or pods with samples of only CPU or only memory, which use their request of the other resource";

/// Reads files or folders of usage, which replace the usage of a history and become a part of its hash.
/// `stream` has the jobs of a long history, and `sizes` decide whether the usage stays on disk.
///
/// # Errors
/// If a file cannot be read, a value is wrong, two rows disagree, or no row is about a task of the history.
pub fn read_usage(
    paths: &[String],
    history: &mut History,
    stream: Option<&Stream>,
    options: &TableOptions,
    sizes: Sizes,
) -> Result<(), TraceError> {
    let name = paths.join(", ");
    let choices = options.choices(&SCHEMA, &name)?;
    let mut examiner = Examiner::new(options.read);
    let subjects = Subjects::of(history, stream)?;

    let mut reading = Reading {
        subjects: &subjects,
        origin_us: history.log.origin_us,
        labels: Vec::new(),
        held_count_max: sizes.whole_task_count,
        hash: InputHash::default(),
    };
    let samples = reading.read_files(
        &list_files(paths, &mut examiner)?,
        &choices,
        &history.sha256,
        &mut examiner,
    )?;
    let sha256 = std::mem::take(&mut reading.hash).finish();
    let measured = reading.finish(samples, &name, &mut examiner)?;

    let assigner = Assigner { subjects: &subjects, measured: &measured, history, stream };
    let usage = assigner.usage(sizes, &name, &mut examiner)?;
    history.sha256 = sha256;
    history.usage = Some(usage.into());
    history.examine(|of_trace| of_trace.absorb(examiner));
    Ok(())
}

fn list_files(paths: &[String], examiner: &mut Examiner) -> Result<Vec<PathBuf>, TraceError> {
    let mut files = Vec::new();
    for path in paths.iter().map(|path| input::path(path)) {
        if !path.is_dir() {
            files.push(path);
            continue;
        }
        let in_folder = table_files(&path, examiner)?;
        if in_folder.is_empty() {
            let problem = "the folder has no files".to_owned();
            return Err(TraceError::Unreadable {
                file: input::label(&path),
                problem: problem.into(),
            });
        }
        files.extend(in_folder);
    }
    Ok(files)
}

/// The files that have been read so far.
struct Reading<'a> {
    subjects: &'a Subjects,
    origin_us: u64,
    /// The name of each file in messages.
    labels: Vec<Arc<str>>,
    held_count_max: u64,
    hash: InputHash,
}

impl Reading<'_> {
    fn read_files(
        &mut self,
        paths: &[PathBuf],
        choices: &[Choice<'_>],
        trace_sha256: &str,
        examiner: &mut Examiner,
    ) -> Result<Sorter, TraceError> {
        let mut samples = Sorter::new(self.held_count_max);
        let is_one_of_several = paths.len() > 1;
        // For each choice whose column no file has had so far, the error about the first file.
        let mut unapplied: Option<BTreeMap<usize, TraceError>> = None;
        for (number, path) in (0..).zip(Step::through("reading the usage", paths.iter())) {
            let file = InputFile::read_table(path)?;
            let mut layout = Layout::of(&file, choices, self.subjects, is_one_of_several)?;
            let of_file = std::mem::take(&mut layout.unapplied_choices);
            unapplied
                .get_or_insert_with(|| of_file.clone())
                .retain(|position, _| of_file.contains_key(position));

            // The name of a file counts only if it says something about the values.
            let hashed_name = match layout.reads_file_name {
                true => format!("{trace_sha256} {} {:?}", file.name(), resource_of_file(&file)),
                false => trace_sha256.to_owned(),
            };
            self.hash.add(&hashed_name, &file);
            self.labels.push(Arc::clone(&file.label));
            let context = rows::Context {
                subjects: self.subjects,
                origin_us: self.origin_us,
                file: number,
                held_count_max: self.held_count_max,
            };
            let mut findings = examiner.fresh();
            rows::read(&file, &layout, &context, &mut samples, &mut findings).map_err(|error| {
                let rest = &paths[number as usize..];
                missing_units::ask_for_all(rest, choices, self.subjects, is_one_of_several)
                    .unwrap_or(error)
            })?;
            examiner.merge(findings);
        }
        unapplied.unwrap_or_default().into_values().next().map_or(Ok(samples), Err)
    }

    /// Joins the files, and adds up the containers of each subject.
    fn finish(
        &self,
        all: Sorter,
        name: &str,
        examiner: &mut Examiner,
    ) -> Result<Measured, TraceError> {
        let mut measured = Measured::new(self.held_count_max);
        let mut unmeasured = Resource::ALL.to_vec();
        let mut half_measured = Vec::new();
        all.drain(name, |subject, mut containers| {
            for samples in containers.values_mut() {
                for conflict in join_equal_times(samples) {
                    let earlier = self.place(conflict.earlier);
                    let problem = problem!(
                        "{subject:?} has another usage at the same time, in line {earlier_line} of {earlier_file}; \
                         {--lenient=true} keeps the earlier row",
                        subject = self.subjects.name(subject),
                        earlier_line = earlier.line,
                        earlier_file = earlier.file
                    );
                    examiner.skip_if_lenient::<()>(Err(self
                        .place(conflict.later)
                        .field("time", problem)))?;
                }
            }
            let samples = self.add_up(subject, containers, examiner)?;
            let lacks = |resource: &Resource| samples.iter().all(|sample| sample.amount(*resource).is_missing());
            unmeasured.retain(lacks);
            if Resource::ALL.iter().any(lacks) {
                half_measured.push(subject);
            }
            measured.add(subject, samples)
        })?;
        if measured.series.is_empty() {
            let problem = problem!(
                UnfitTrace,
                "no row has the id or the service of a job of the trace, such as {example:?}{reason}",
                example = self.subjects.example(),
                reason = examiner.why_no_rows()
            );
            return Err(TraceError::Unreadable { file: name.to_owned(), problem });
        }

        self.refuse_rows_within_services(&measured)?;
        for subject in half_measured.into_iter().filter(|_| unmeasured.is_empty()) {
            let place = self.place(measured.series[&subject].first_origin);
            examiner.remark(FindingKind::ImputedValue, HALF_MEASURED, &place, || {
                quoted(self.subjects.name(subject))
            });
        }
        for resource in unmeasured {
            examiner.tell(name, Note::UnmeasuredResource { resource: resource.name().to_owned() });
        }
        Ok(measured)
    }

    fn add_up(
        &self,
        subject: Subject,
        containers: Containers,
        examiner: &mut Examiner,
    ) -> Result<Vec<Sample>, TraceError> {
        let name = || quoted(self.subjects.name(subject));
        let sum = add_up(containers).map_err(|origin| {
            let problem =
                format!("the containers of {} cannot be added up, because each has a share of its own request", name());
            self.place(origin).field("container", problem)
        })?;
        let place = self.place(sum.samples[0].origin);
        if sum.has_total {
            let pods = "pods with samples both as a whole and by container, of which only the whole counts";
            examiner.remark(FindingKind::RepeatedObject, pods, &place, name);
        }
        if sum.has_ended_container {
            let pods = "pods with a container whose samples stop while others go on, which then uses nothing";
            examiner.remark(FindingKind::ImputedValue, pods, &place, name);
        }
        Ok(sum.samples)
    }

    fn refuse_rows_within_services(&self, measured: &Measured) -> Result<(), TraceError> {
        for (&subject, of_row) in &measured.series {
            let Some(service) = self.subjects.service_of_row(subject) else { continue };
            if let Some(of_service) = measured.series.get(&service) {
                let problem = format!(
                    "{} belongs to a service that has usage as a whole, in line {}",
                    quoted(self.subjects.name(subject)),
                    of_service.first_origin.line
                );
                return Err(self.place(of_row.first_origin).field("id", problem));
            }
        }
        Ok(())
    }

    fn place(&self, origin: Origin) -> Place {
        Place { file: Arc::clone(&self.labels[origin.file as usize]), line: origin.line.into() }
    }
}
