//! A csv file whose columns are not known in advance.

use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::ops::Range;

use traces_model::error::{TraceError, one_line, quoted};
use traces_model::examiner::{Examiner, Tally};
use traces_model::finding::FindingKind;
use traces_model::place::Place;

use super::notation::{Notation, Signs, grouped_fraction};
use super::record::{BLANKS, Record};
use super::{HEADER_LINE_MAX, value};
use crate::input::long_text::{LongText, PIECE_BYTES, Pieces};
use crate::input::{InputFile, Text};
use crate::rows::{FIELD_BYTES_MAX, KNOWN_NAME_BYTES_MAX, Layout, Rows, Value, plain, too_long};

/// Separators in the order in which they are tried. Slurm's is `|`.
const DELIMITERS: [u8; 4] = *b",;\t|";

/// Most lines of one row. Our own limit, so that a stray quote costs one row.
const LINE_COUNT_MAX: usize = 20;

/// Whether a field is a number or a date, and so no name of a column.
fn is_number(field: &[u8]) -> bool {
    field.iter().all(|it| it.is_ascii_digit() || b".:- ".contains(it))
}

pub(crate) struct AnyTable<'a> {
    file: &'a InputFile,
    /// The whole text, or the part of a long one that is being read.
    text: Cow<'a, [u8]>,
    /// What follows `text`, and the length of what came before it.
    rest: Option<Pieces>,
    dropped_length: usize,
    broken_off: Option<String>,
    line_end: u8,
    next: usize,
    /// The line on which the row begins, and the last one that was read.
    line: u64,
    last_line: u64,
    record: Record,
    row_length: usize,
    names: Vec<String>,
    has_header: bool,
    /// The position of each column under the last header, which may have another order than the first.
    positions: Vec<usize>,
    passed_over: Vec<(FindingKind, u64, String)>,
    repeated_header_count: u64,
    notation: OnceCell<Notation>,
    /// Numbers with marks of thousands, and those of which that is unknown.
    signs: RefCell<[Tally; 2]>,
}

impl<'a> AnyTable<'a> {
    /// Takes the line with the most known names for the header. Among lines with at most one, a line without numbers wins.
    pub(crate) fn open(
        file: &'a InputFile,
        text: Text<'a>,
        layout: &Layout<'_>,
    ) -> Result<Self, TraceError> {
        Self::begin(file, text, None, layout)
    }

    /// Does the same for a table that stays in its file.
    pub(crate) fn open_long(
        file: &'a InputFile,
        long: &LongText,
        layout: &Layout<'_>,
    ) -> Result<Self, TraceError> {
        let mut first = Vec::new();
        let rest = long.pieces().and_then(|mut rest| rest.append_to(&mut first).map(|_| rest));
        let broken_off = rest.as_ref().err().map(|error| one_line(&error.to_string()));
        Self::begin(file, Text { bytes: first.into(), broken_off }, rest.ok(), layout)
    }

    fn begin(
        file: &'a InputFile,
        text: Text<'a>,
        rest: Option<Pieces>,
        layout: &Layout<'_>,
    ) -> Result<Self, TraceError> {
        let Text { bytes: mut text, broken_off } = text;
        if str::from_utf8(&text).is_err() {
            // Excel on Windows saves so.
            let decoded = encoding_rs::WINDOWS_1252.decode_without_bom_handling(&text).0;
            text = Cow::Owned(decoded.into_owned().into_bytes());
        }
        let line_end = if text.contains(&b'\n') || !text.contains(&b'\r') { b'\n' } else { b'\r' };
        let mut table = Self {
            file,
            text,
            rest,
            dropped_length: 0,
            broken_off,
            line_end,
            next: 0,
            line: 0,
            last_line: 0,
            record: Record::new(b','),
            row_length: 0,
            names: Vec::new(),
            has_header: false,
            positions: Vec::new(),
            passed_over: Vec::new(),
            repeated_header_count: 0,
            notation: OnceCell::new(),
            signs: RefCell::default(),
        };
        table.find_header(layout);
        table.positions = (0..table.names.len()).collect();
        let file = file.label.to_string();
        if let Some(name) = table.names.iter().find(|name| name.len() > FIELD_BYTES_MAX) {
            let problem = format!("the column name {}", too_long(name, FIELD_BYTES_MAX));
            return Err(TraceError::Row { file, line: table.line(), problem: problem.into() });
        }
        for name in table.names.iter_mut().filter(|name| name.len() > KNOWN_NAME_BYTES_MAX) {
            *name = quoted(name);
        }
        if let Some(problem) = table.broken_off.as_ref().filter(|_| table.names.is_empty()) {
            return Err(TraceError::BrokenOff {
                file,
                line: 1,
                problem: format!("damaged, or ends early: {problem}").into(),
            });
        }
        Ok(table)
    }

    fn find_header(&mut self, layout: &Layout<'_>) {
        let mut lines = Vec::new();
        // The score, and the number of fields, of the best line so far.
        let mut best = (0, 0);
        let mut chosen = 0;
        while lines.len() < HEADER_LINE_MAX
            && let Some(line) = self.next_line()
        {
            if line.len() > FIELD_BYTES_MAX && !lines.is_empty() {
                break;
            }
            for mut record in DELIMITERS.map(Record::new) {
                if record.split(&self.text, line.clone()).is_err() {
                    continue;
                }
                let names = record.fields(&self.text).map(String::from_utf8_lossy);
                let names: Vec<String> = names.map(Cow::into_owned).collect();
                let is_known =
                    |name: &&String| name.len() <= KNOWN_NAME_BYTES_MAX && (layout.is_known)(name);
                let mut filled = names.iter().filter(|name| !name.is_empty());
                let has_only_words = layout.without_header.is_empty()
                    && filled.clone().count() > 1
                    && !filled.any(|name| {
                        is_number(name.as_bytes())
                            || name.as_bytes()[0].is_ascii_digit() && name.contains(':')
                    });
                // One known word among numbers may as well be a value.
                let score = match names.iter().filter(is_known).count() {
                    known @ 2.. => 2 * known,
                    known if has_only_words => 2 * known + 1,
                    known if lines.is_empty() => 2 * known,
                    _ => 0,
                };
                let is_wider = score == best.0 && chosen == lines.len() && names.len() > best.1;
                if score > best.0 || is_wider {
                    (best, chosen) = ((score, names.len()), lines.len());
                    (self.names, self.record) = (names, record);
                }
            }
            lines.push((line, self.last_line));
        }
        if let Some(position) = self.split_at_blanks(&lines, layout) {
            chosen = position;
            best.0 = 2 * self.names.iter().filter(|name| (layout.is_known)(name)).count();
        }
        // With fewer columns, `0` or `0,1` is as likely a row of data.
        let counts_columns = self.names.len() > 2
            && self.names.iter().enumerate().all(|(at, it)| *it == at.to_string());
        let has_two_known = best.0 >= 4;
        if !has_two_known && !layout.without_header.is_empty() {
            self.names = layout.without_header.iter().map(|&name| name.to_owned()).collect();
            // pandas numbers the columns of a table that had no header.
            if !counts_columns {
                (self.next, self.last_line) = (0, 0);
                return;
            }
        }
        let Some((header, number)) = lines.get(chosen).cloned() else { return };
        for (line, number) in &lines[..chosen] {
            let title = String::from_utf8_lossy(&self.text[line.clone()]).trim().to_owned();
            if !title.to_ascii_lowercase().starts_with("sep=") {
                self.passed_over.push((FindingKind::TitleLine, *number, quoted(&title)));
            }
        }
        while self.names.last().is_some_and(String::is_empty) {
            self.names.pop();
        }
        (self.next, self.line, self.last_line) = (header.end + 1, number, number);
        self.has_header = true;
    }

    /// Takes blanks for the separator if no other one gives several columns, and all `lines` after some title have the same
    /// number of words. Returns the position of the header among the lines.
    fn split_at_blanks(
        &mut self,
        lines: &[(Range<usize>, u64)],
        layout: &Layout<'_>,
    ) -> Option<usize> {
        if !matches!(&self.names[..], [only] if !(layout.is_known)(only)) {
            return None;
        }
        let mut record = Record::new(BLANKS);
        let mut width = |line: &Range<usize>| {
            record.split(&self.text, line.clone()).map_or(0, |()| record.len())
        };
        let widths: Vec<usize> = lines.iter().map(|(line, _)| width(line)).collect();
        let rows = widths.chunk_by(|a, b| a == b).next_back()?;
        let header = widths.len() - rows.len();
        if rows[0] < 2 || rows.len() < 2 {
            return None;
        }

        record.split(&self.text, lines[header].0.clone()).ok()?;
        let names: Vec<String> = record
            .fields(&self.text)
            .map(|name| String::from_utf8_lossy(name).into_owned())
            .collect();
        // Without a known name, the lines above may as well be a header that has fewer words than the rows.
        if header > 0 && !names.iter().any(|name| (layout.is_known)(name)) {
            return None;
        }
        // In a log of several tables, the rows of the earlier ones are no titles.
        let is_header = |(line, _): &(Range<usize>, u64)| {
            record.split(&self.text, line.clone()).is_ok()
                && record.fields(&self.text).eq(names.iter().map(String::as_bytes))
        };
        let first = lines.iter().position(is_header).unwrap_or(header);
        (self.names, self.record) = (names, record);
        Some(first)
    }

    /// Takes the row for a header if most of its fields are names of columns, as where tables were joined. Returns whether
    /// it is one.
    fn take_header(&mut self) -> Result<bool, TraceError> {
        let fields = || self.record.fields(&self.text).filter(|it| !it.is_empty());
        let is_same =
            || fields().eq(self.names.iter().map(String::as_bytes).filter(|it| !it.is_empty()));
        if !self.has_header
            || self.row_length > FIELD_BYTES_MAX
            || (fields().any(is_number) && !is_same())
        {
            return Ok(false);
        }
        let own: Vec<String> =
            self.record.fields(&self.text).map(|it| plain(&String::from_utf8_lossy(it))).collect();
        let mut is_taken = vec![false; own.len()];
        let position = |name: &String| {
            let name = plain(name);
            let at = (0..own.len()).find(|&at| !is_taken[at] && own[at] == name)?;
            is_taken[at] = true;
            Some(at)
        };
        let positions: Vec<Option<usize>> = self.names.iter().map(position).collect();
        let named = positions.iter().flatten().filter(|&&at| !own[at].is_empty());
        if named.count() * 2 <= fields().count() {
            return Ok(false);
        }
        let positions = positions.into_iter().collect::<Option<Vec<usize>>>();
        let is_whole = |it: &Vec<usize>| {
            it.iter().all(|&at| at < self.names.len())
                && own[it.len()..].iter().all(String::is_empty)
        };
        self.positions = positions.filter(is_whole).ok_or_else(|| TraceError::Unreadable {
            file: self.file.label.to_string(),
            problem: format!(
                "line {} is a header with other columns than the first: save its rows as a file of their own, and name \
                 the folder of both",
                self.line
            ).into(),
        })?;
        self.passed_over.push((FindingKind::RepeatedHeader, self.line, "the header".into()));
        self.repeated_header_count += 1;
        Ok(true)
    }

    /// Extends the text, so that the ranges of its lines stay valid.
    fn append_piece(&mut self) {
        let Some(mut rest) = self.rest.take() else { return };
        match rest.append_to(self.text.to_mut()) {
            Ok(has_more) => self.rest = has_more.then_some(rest),
            Err(error) => self.broken_off = Some(one_line(&error.to_string())),
        }
    }

    /// Forgets the rows of a long table that have been read.
    fn drop_read_lines(&mut self) {
        if self.rest.is_some() && (PIECE_BYTES..=self.text.len()).contains(&self.next) {
            self.text.to_mut().drain(..self.next);
            self.dropped_length += std::mem::take(&mut self.next);
        }
    }

    fn notation(&self) -> Notation {
        let delimiter = self.record.delimiter();
        let Some(long) = self.file.long_text() else { return Notation::of(&self.text, delimiter) };
        let mut notation = Notation::default();
        // Reading the rows meets the same error.
        let _ = long.any_piece(0, &mut |piece| {
            notation.add_lines(piece, delimiter);
            false
        });
        notation
    }

    /// Returns the next line that is not blank. The last line of a damaged file may be incomplete.
    fn next_line(&mut self) -> Option<Range<usize>> {
        loop {
            if self.rest.is_some() && self.next >= self.text.len() {
                self.append_piece();
            }
            let rest = self.text.get(self.next..).filter(|rest| !rest.is_empty())?;
            let end = memchr::memchr(self.line_end, rest);
            self.last_line += 1;
            if end.is_none() && self.broken_off.is_some() {
                return None;
            }
            let line = self.next..self.next + end.unwrap_or(rest.len());
            self.next = line.end + 1;
            if !self.text[line.clone()].trim_ascii().is_empty() {
                return Some(line);
            }
        }
    }

    /// Splits a row whose quoted fields may go on over several lines.
    fn split(&mut self, line: &Range<usize>) -> bool {
        if self.record.split(&self.text, line.clone()).is_ok() {
            return true;
        }
        let before = (self.next, self.last_line);
        for _ in 1..LINE_COUNT_MAX {
            let Some(more) = self.next_line() else { break };
            if self.record.split(&self.text, line.start..more.end).is_ok() {
                return true;
            }
        }
        (self.next, self.last_line) = before;
        false
    }
}

impl Rows for AnyTable<'_> {
    fn bytes_read(&self) -> Option<std::ops::Range<usize>> {
        let length = self.file.long_text().and_then(|long| usize::try_from(long.length()).ok());
        Some(self.dropped_length + self.next..length.unwrap_or(self.text.len()))
    }

    fn names(&self) -> &[String] {
        &self.names
    }

    fn advance(&mut self) -> Option<Result<(), TraceError>> {
        let label = &self.file.label;
        let file = || label.to_string();
        loop {
            self.drop_read_lines();
            let Some(line) = self.next_line() else {
                let problem = format!("damaged, or ends early: {}", self.broken_off.take()?);
                let line = self.last_line.max(1);
                return Some(Err(TraceError::BrokenOff {
                    file: file(),
                    line,
                    problem: problem.into(),
                }));
            };
            self.line = self.last_line;
            let problem = if self.split(&line) {
                self.row_length = self.next - line.start;
                let (count, width) = (self.record.len(), self.names.len());
                let is_blank = |at| self.record.field(&self.text, at).is_some_and(<[u8]>::is_empty);
                if (0..count).all(is_blank) {
                    continue;
                }
                let is_whole = count >= width && (width..count).all(is_blank);
                match self.take_header() {
                    Ok(true) => continue,
                    Ok(false) if is_whole => return Some(Ok(())),
                    Ok(false) => format!("the row has {count} fields instead of {width}"),
                    Err(error) => return Some(Err(error)),
                }
            } else {
                "a quote opens and is not closed".to_owned()
            };
            return Some(Err(TraceError::Row {
                file: file(),
                line: self.line,
                problem: problem.into(),
            }));
        }
    }

    fn repeated_header_count(&self) -> u64 {
        self.repeated_header_count
    }

    fn peek(&mut self) -> Vec<String> {
        let before = (self.next, self.last_line);
        let line = self.next_line().filter(|line| self.has_header && line.len() <= FIELD_BYTES_MAX);
        let is_whole =
            line.is_some_and(|line| self.split(&line)) && self.record.len() >= self.names.len();
        (self.next, self.last_line) = before;
        let fields = self.record.fields(&self.text).filter(|_| is_whole);
        fields.map(|field| String::from_utf8_lossy(field).into_owned()).collect()
    }

    fn may_contain(&self, texts: &[String]) -> bool {
        let mut has_any = |lines: &[u8]| {
            texts.iter().any(|text| memchr::memmem::find(lines, text.as_bytes()).is_some())
        };
        match self.file.long_text() {
            Some(long) => {
                long.any_piece(self.dropped_length + self.next, &mut has_any).unwrap_or(true)
            }
            None => has_any(self.text.get(self.next..).unwrap_or_default()),
        }
    }

    fn length_bound(&self) -> usize {
        self.row_length
    }

    fn get(&self, column: usize) -> Value<'_> {
        match self.record.field(&self.text, self.positions[column]) {
            None | Some([]) => Value::Missing,
            Some(bytes) => Value::Text(str::from_utf8(bytes).unwrap_or_default()),
        }
    }

    fn line(&self) -> u64 {
        self.line.max(1)
    }

    fn number(&self, text: &str) -> Option<f64> {
        let delimiter = self.record.delimiter();
        if b";\t".contains(&delimiter) && text.contains([',', '.']) {
            let count = |at: usize| self.signs.borrow_mut()[at].add(self.line, || quoted(text));
            match self.notation.get_or_init(|| self.notation()).signs(text) {
                Some(Signs::Thousands(number)) => {
                    count(0);
                    return Some(number);
                }
                Some(Signs::Unknown) => count(1),
                None => {}
            }
        }
        let plain = text.parse().ok().or_else(|| value::with_point(text, delimiter).parse().ok());
        plain
            .or_else(|| value::whole::<i64>(text, delimiter).map(|whole| whole as f64))
            .or_else(|| grouped_fraction(text))
    }

    fn report(&mut self, examiner: &mut Examiner) {
        for (kind, line, said) in self.passed_over.drain(..) {
            examiner.note(kind, &Place { file: self.file.label.clone(), line }, || said);
        }
        let notes = [
            "numbers whose sign marks thousands, because the table's fractions have the other one",
            "numbers whose sign may mark thousands, read as fractions",
        ];
        for (note, tally) in notes.into_iter().zip(self.signs.take()) {
            examiner.remark_all(FindingKind::UnlikelyAmount, note, &self.file.label, tally);
        }
    }
}
