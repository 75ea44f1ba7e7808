//! Collects the findings about a trace while it is read.

use warnings::{Note, Spelling};

use crate::doctor::{Doctor, Example, FileRows, Finding, ReadOptions, Topic};
use crate::error::{TraceError, one_line};
use crate::finding::FindingKind;
use crate::place::Place;

/// Occurrences that are counted where no examiner is at hand.
#[derive(Debug, Default)]
pub struct Tally {
    count: u64,
    first: Option<(u64, String)>,
}

impl Tally {
    /// Counts an occurrence. `detail` describes it, and is called only for the first one.
    pub fn add(&mut self, line: u64, detail: impl FnOnce() -> String) {
        self.count += 1;
        self.first.get_or_insert_with(|| (line, detail()));
    }
}

/// Collects findings while a trace is read, and decides whether a wrong row is an error or skipped.
#[derive(Debug)]
pub struct Examiner {
    options: ReadOptions,
    doctor: Doctor,
}

impl Examiner {
    /// Begins an empty report.
    pub fn new(options: ReadOptions) -> Self {
        Self { options, doctor: Doctor::default() }
    }

    /// Goes on with a report.
    pub fn of(doctor: Doctor) -> Self {
        Self { options: ReadOptions::default(), doctor }
    }

    /// Returns the options under which the trace is read.
    pub const fn options(&self) -> ReadOptions {
        self.options
    }

    /// Returns an examiner for an attempt whose findings may be dropped.
    pub fn fresh(&self) -> Self {
        Self::new(self.options)
    }

    /// Takes over what the examiner of an attempt has found.
    pub fn absorb(&mut self, other: Self) {
        self.doctor.files.extend(other.doctor.files);
        self.doctor.findings.extend(other.doctor.findings);
        self.doctor.findings.sort_by_key(|finding| finding.kind);
    }

    /// Takes over the findings about one of several files that form a table. Counts add up, and a note is said once.
    pub fn merge(&mut self, other: Self) {
        self.doctor.files.extend(other.doctor.files);
        let (counts, notes): (Vec<_>, Vec<_>) =
            other.doctor.findings.into_iter().partition(Finding::is_count);
        for finding in counts {
            let findings = &mut self.doctor.findings;
            let is_same =
                |own: &&mut Finding| own.kind == finding.kind && own.topic == finding.topic;
            match findings.iter_mut().find(is_same) {
                Some(own) => own.count += finding.count,
                None => findings
                    .insert(findings.partition_point(|own| own.kind <= finding.kind), finding),
            }
        }
        for Finding { topic, example, .. } in notes {
            if let Topic::Note { note, .. } = topic {
                self.tell_once(&example.file, note);
            }
        }
    }

    /// Says how a file is read.
    pub fn tell(&mut self, file: &str, note: Note) {
        self.add_note(file.to_owned(), note, None);
    }

    /// Says what the option with this name does, such as `catalogue`.
    pub fn tell_of_option(&mut self, option: &str, note: Note) {
        self.add_note(Spelling::CommandLine.option(option), note, Some(option.to_owned()));
    }

    fn add_note(&mut self, file: String, note: Note, option: Option<String>) {
        let kind = FindingKind::ImputedValue;
        let example = Example { file, line: 1, detail: one_line(&note.to_string()) };
        let finding = Finding { kind, count: 1, topic: Topic::Note { note, option }, example };
        let at = self.doctor.findings.partition_point(|finding| finding.kind <= kind);
        self.doctor.findings.insert(at, finding);
    }

    /// Says how a file is read, unless the same was said about another one.
    pub fn tell_once(&mut self, file: &str, note: Note) {
        if self.doctor.findings.iter().all(|finding| finding.note() != Some(&note)) {
            self.tell(file, note);
        }
    }

    /// Names the columns of a file that are not read, if there are any.
    pub fn tell_unread<'a>(&mut self, file: &str, names: impl Iterator<Item = &'a str>) {
        let columns: Vec<String> =
            names.filter(|name| !name.is_empty()).map(str::to_owned).collect();
        if !columns.is_empty() {
            self.tell_once(file, Note::UnreadColumns { columns });
        }
    }

    /// Counts a narrower case of a kind of finding, which `rows` describes in the plural.
    pub fn remark(
        &mut self,
        kind: FindingKind,
        rows: impl Into<Topic>,
        place: &Place,
        detail: impl FnOnce() -> String,
    ) {
        self.record_as(kind, rows.into(), (&place.file, place.line), detail);
    }

    /// Does the same as [`remark`](Self::remark) for all rows of a tally.
    pub fn remark_all(&mut self, kind: FindingKind, rows: &'static str, file: &str, tally: Tally) {
        let Some((line, detail)) = tally.first else { return };
        self.record_as(kind, rows.into(), (file, line), || detail);
        let topic = Topic::from(rows);
        let finding =
            self.doctor.findings.iter_mut().find(|it| it.kind == kind && it.topic == topic);
        finding.into_iter().for_each(|it| it.count += tally.count - 1);
    }

    /// Begins a file: [`admit`](Self::admit) counts the rows that follow as rows of this file.
    pub fn open(&mut self, file: &str) {
        self.doctor.files.push(FileRows { file: file.to_owned(), row_count: 0 });
    }

    /// Returns the end of an error about a table without rows, which says why rows were left out.
    pub fn why_no_rows(&self) -> String {
        let lines = self.doctor.lines(|kind| kind == FindingKind::SkippedRow);
        lines.iter().flat_map(|line| ["; ", line]).collect()
    }

    /// Returns whether there was a finding of this kind so far.
    pub fn has_found(&self, kind: FindingKind) -> bool {
        self.doctor.count(kind) > 0
    }

    /// Counts a row. A wrong row is an error; in lenient reading it becomes a finding and `None`.
    pub fn admit<T>(&mut self, row: Result<T, TraceError>) -> Result<Option<T>, TraceError> {
        // Where a damaged file breaks off, there is no row to count.
        if !matches!(row, Err(TraceError::BrokenOff { .. }))
            && let Some(file) = self.doctor.files.last_mut()
        {
            file.row_count += 1;
        }
        self.skip_if_lenient(row)
    }

    /// Treats errors like [`admit`](Self::admit) but counts no row: for rows that are counted
    /// already, and for checks of anything else.
    pub fn skip_if_lenient<T>(
        &mut self,
        row: Result<T, TraceError>,
    ) -> Result<Option<T>, TraceError> {
        match row {
            Ok(value) => Ok(Some(value)),
            Err(error) if !self.options.lenient => Err(error),
            Err(error) => self.skip(error).map(|()| None),
        }
    }

    fn skip(&mut self, error: TraceError) -> Result<(), TraceError> {
        let kind = match &error {
            TraceError::BrokenOff { .. } => FindingKind::BrokenOffFile,
            TraceError::Row { .. } | TraceError::Field { .. } | TraceError::Entry { .. } => {
                FindingKind::SkippedRow
            }
            // Errors that concern no single row, so that there is nothing to skip.
            TraceError::UnknownFormat { .. }
            | TraceError::BadSource { .. }
            | TraceError::Unreadable { .. }
            | TraceError::Empty { .. } => return Err(error),
        };
        let detail = error.to_string();
        match error {
            TraceError::BrokenOff { file, line, .. }
            | TraceError::Row { file, line, .. }
            | TraceError::Field { file, line, .. }
            | TraceError::Entry { file, line, .. } => self.record(kind, &file, line, || detail),
            TraceError::UnknownFormat { .. }
            | TraceError::BadSource { .. }
            | TraceError::Unreadable { .. }
            | TraceError::Empty { .. } => {}
        }
        Ok(())
    }

    /// Counts a finding. `detail` is called for the first occurrence of a kind only, except that
    /// every unread file is listed.
    pub fn note(&mut self, kind: FindingKind, place: &Place, detail: impl FnOnce() -> String) {
        if kind == FindingKind::UnreadFile {
            let said = one_line(&detail());
            self.doctor.unread_files.push(said.clone());
            self.record(kind, &place.file, place.line, || said);
            return;
        }
        self.record(kind, &place.file, place.line, detail);
    }

    /// Counts a Kubernetes object of a kind that is not read.
    pub fn note_unread(&mut self, kind: &str, api_version: &str, place: &Place) {
        let kind = one_line(kind);
        self.note(FindingKind::UnreadKind, place, || format!("{kind} of {api_version}"));
        *self.doctor.unread_kinds.entry(kind).or_default() += 1;
    }

    /// Counts a file or folder that is not read. `what` is its format or the reason, or empty if
    /// unknown.
    pub fn note_unread_file(&mut self, file: &str, what: &str) {
        let said = if what.is_empty() { file.to_owned() } else { format!("{file} ({what})") };
        self.note(FindingKind::UnreadFile, &Place { file: file.into(), line: 1 }, || said);
    }

    fn record(
        &mut self,
        kind: FindingKind,
        file: &str,
        line: u64,
        detail: impl FnOnce() -> String,
    ) {
        self.record_as(kind, kind.note().into(), (file, line), detail);
    }

    fn record_as(
        &mut self,
        kind: FindingKind,
        topic: Topic,
        (file, line): (&str, u64),
        detail: impl FnOnce() -> String,
    ) {
        let findings = &mut self.doctor.findings;
        if let Some(finding) = findings.iter_mut().find(|it| it.kind == kind && it.topic == topic) {
            finding.count += 1;
            return;
        }
        let example = Example { file: file.to_owned(), line, detail: one_line(&detail()) };
        findings.insert(
            findings.partition_point(|it| it.kind <= kind),
            Finding { kind, count: 1, topic, example },
        );
    }

    /// Returns the report.
    pub fn finish(self) -> Doctor {
        self.doctor
    }
}

#[cfg(test)]
mod tests {
    use warnings::Counted;

    use super::*;

    fn place(line: u64) -> Place {
        Place { file: "f.csv".into(), line }
    }

    fn wrong_row(line: u64) -> Result<(), TraceError> {
        Err(TraceError::Row { file: "f.csv".to_owned(), line, problem: "wrong".into() })
    }

    #[test]
    fn findings_are_ordered_by_kind_and_keep_their_first_example() {
        let mut examiner = Examiner::new(ReadOptions::default());
        examiner.note(FindingKind::ClippedValue, &place(7), || "seven".to_owned());
        examiner.note(FindingKind::OrphanMachine, &place(8), || "eight".to_owned());
        examiner.note(FindingKind::ClippedValue, &place(9), || unreachable!("only the first"));
        let doctor = examiner.finish();
        let kinds: Vec<_> = doctor.findings.iter().map(|f| (f.kind, f.count)).collect();
        assert_eq!(kinds, [(FindingKind::OrphanMachine, 1), (FindingKind::ClippedValue, 2)]);
        assert_eq!(doctor.findings[1].example.line, 7);
        assert_eq!(doctor.count(FindingKind::ClippedValue), 2);
        assert_eq!(doctor.count(FindingKind::SkippedRow), 0);
    }

    #[test]
    fn a_wrong_row_is_an_error_or_in_lenient_reading_a_finding() {
        let mut strict = Examiner::new(ReadOptions { lenient: false });
        assert!(strict.admit(wrong_row(3)).is_err());
        let mut lenient = Examiner::new(ReadOptions { lenient: true });
        lenient.open("f.csv");
        assert_eq!(lenient.admit(Ok(1)), Ok(Some(1)));
        assert_eq!(lenient.admit(wrong_row(3)), Ok(None));
        let doctor = lenient.finish();
        assert_eq!(doctor.row_count(), 2);
        assert_eq!(doctor.count(FindingKind::SkippedRow), 1);
        assert_eq!(doctor.findings[0].example.detail, "f.csv:3: wrong");
    }

    #[test]
    fn each_kind_is_a_line_with_its_count_and_first_place() {
        let mut examiner = Examiner::new(ReadOptions { lenient: true });
        examiner.note(FindingKind::ClippedValue, &place(7), || "seven".to_owned());
        examiner.note(FindingKind::ClippedValue, &place(9), || "nine".to_owned());
        for (line, kind) in [(1, "Secret"), (4, "ConfigMap"), (8, "Secret")] {
            examiner.note_unread(kind, "v1", &place(line));
        }
        for n in 0..12 {
            examiner.note_unread_file(&format!("d/{n}"), if n == 0 { "a zip archive" } else { "" });
        }
        examiner.skip_if_lenient(wrong_row(3)).unwrap();
        let doctor = examiner.finish();
        assert_eq!(
            doctor.lines(|_| true),
            [
                "2 values out of range, brought to the nearest in it, the first f.csv:7: seven",
                "3 objects of kinds that are not read: 1 ConfigMap, 2 Secret; the first f.csv:1",
                "12 files that are not read: d/0 (a zip archive), d/1, d/2, d/3, d/4, d/5, d/6, d/7, \
                 d/8, d/9 and 2 more",
                "1 wrong rows or entries, left out, the first f.csv:3: wrong",
            ]
        );
        assert_eq!(doctor.lines(|kind| kind == FindingKind::ClippedValue).len(), 1);
    }

    fn examined() -> Doctor {
        let mut examiner = Examiner::new(ReadOptions::default());
        examiner.tell("a --at b.csv", Note::LeadIn { hours: 3, arrival_count: 2 });
        examiner.tell_of_option("at", Note::Moment { hours: 1.5 });
        let place = Place { file: "tasks.csv".into(), line: 7 };
        examiner.remark(FindingKind::WaitingTask, Counted::WaitingTasks, &place, || {
            "task --x/0".to_owned()
        });
        examiner.finish()
    }

    #[test]
    fn python_gets_its_own_names_of_options_and_the_users_text_as_it_is() {
        let doctor = examined();
        let line = |finding| doctor.line(finding, Spelling::Python);
        let lines: Vec<String> = doctor.findings.iter().map(line).collect();

        assert!(lines[0].starts_with("a --at b.csv: "), "{}", lines[0]);
        assert!(lines[0].contains(r#"; warm_up="3h" leaves"#), "{}", lines[0]);
        assert!(lines[1].starts_with("at: the tasks that run at 1.50 h"), "{}", lines[1]);
        assert!(
            lines[2]
                .ends_with(r#"(start="recorded" packs them), the first tasks.csv:7: task --x/0"#)
        );
    }

    #[test]
    fn a_finding_has_the_code_of_its_note_or_else_of_its_kind() {
        let codes: Vec<String> = examined().findings.iter().map(Finding::code).collect();
        assert_eq!(codes, ["lead_in", "moment", "waiting_task"]);
    }

    #[test]
    fn a_kinds_name_is_the_one_in_json() {
        for kind in [FindingKind::OrphanMachine, FindingKind::BrokenOffFile, FindingKind::SplitJob]
        {
            let json = serde_json::to_string(&kind).unwrap();
            assert_eq!(json, format!("\"{}\"", kind.name()));
        }
    }
}
