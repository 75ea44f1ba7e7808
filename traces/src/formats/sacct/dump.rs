//! The rows of `sacct`'s output: with bars or another delimiter, or aligned, with one header, several or none.
//!
//! `sacct` neither quotes nor escapes. A quote is a plain character, and a bar or a line break too many belongs to a column
//! of free text; the values of the other columns show to which.

use std::ops::Range;

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::{Examiner, Tally};
use traces_model::finding::FindingKind;
use traces_tables::input::{InputFile, Text};
use traces_tables::rows::{FIELD_BYTES_MAX, Rows, Value, plain, rounded};
use warnings::Note;

use super::columns::{self, Content};

/// Our own limits: lines above the header, lines of one row, rows that show the columns without a header, columns, and
/// steps of the search for the end of free text.
const TITLE_COUNT_MAX: usize = 20;
const LINE_COUNT_MAX: usize = 1000;
const SAMPLE_SIZE: usize = 2000;
const WIDTH_MAX: usize = 1000;
const STEP_COUNT_MAX: usize = 20_000;

/// The columns under one header.
#[derive(Default)]
struct Layout {
    names: Vec<String>,
    contents: Vec<Content>,
    /// The bytes of each column in a line of aligned output; none between bars.
    spans: Vec<Range<usize>>,
}

pub(super) struct Dump<'a> {
    file: &'a InputFile,
    text: String,
    /// What stands between two fields. The comments call it a bar, whatever it is.
    delimiter: String,
    broken_off: Option<String>,
    next: usize,
    /// The line on which the row begins, and the last one that was read.
    line: u64,
    last_line: u64,
    /// The columns of the first header, and whether they are read.
    names: Vec<String>,
    is_wanted: Vec<bool>,
    is_inferred: bool,
    layout: Layout,
    /// The position of each of `names` in `layout`.
    positions: Vec<Option<usize>>,
    fields: Vec<Range<usize>>,
    titles: Tally,
    headers: Tally,
    free_texts: Tally,
    cut_values: Tally,
}

/// Returns the bytes of each run of dashes, if a line has nothing else.
fn spans(line: &str) -> Option<Vec<Range<usize>>> {
    let line = Some(line.trim_end())
        .filter(|it| it.starts_with('-') && it.bytes().all(|it| b"- ".contains(&it)))?;
    let mut from = 0;
    let span = |run: &str| {
        from += run.len() + 1;
        from - run.len() - 1..from - 1
    };
    Some(line.split(' ').map(span).filter(|it| !it.is_empty()).collect())
}

/// Returns the value of `sacct --delimiter`, if the header has one that ordinary tables do not have.
fn own_delimiter(text: &str) -> Option<&str> {
    text.split(['\n', '\r'])
        .take(TITLE_COUNT_MAX)
        .filter(|line| line.len() <= FIELD_BYTES_MAX)
        .find_map(delimiter_of_header)
}

fn delimiter_of_header(header: &str) -> Option<&str> {
    let delimiter =
        header.split(|letter: char| letter.is_ascii_alphabetic()).find(|part| !part.is_empty())?;
    let is_name = |name: &str| name.bytes().all(|letter| letter.is_ascii_alphabetic());
    // A title or a job's name may have two such words too.
    let is_header = header.split(delimiter).count() > 2
        && header.split(delimiter).all(is_name)
        && columns::is_header(header.split(delimiter));
    (is_header && !["", ",", ";", "|", "-", "_", "/"].contains(&delimiter.trim()))
        .then_some(delimiter)
}

/// Whether a dump has commas both between its fields and, without quotes, within the resources of its first row.
fn has_clashing_commas(text: &str) -> bool {
    let mut lines = text.lines();
    lines.next().zip(lines.next()).is_some_and(|(header, row)| {
        let width = |line: &str| line.trim_end_matches(',').matches(',').count();
        header.split(',').any(|name| ["AllocTRES", "ReqTRES"].contains(&name))
            && !text.contains('"')
            && width(row) > width(header)
    })
}

/// Whether a text begins like the output of `sacct` in a form that is no ordinary table.
pub(super) fn is_aligned_or_bare(start: &str) -> bool {
    let lines: Vec<&str> = start.lines().take(TITLE_COUNT_MAX).collect();
    let is_aligned =
        |pair: &[&str]| spans(pair[1]).is_some() && columns::is_header(pair[0].split_whitespace());
    lines.windows(2).any(is_aligned)
        || own_delimiter(start).is_some()
        || lines.iter().find(|it| !it.trim().is_empty()).is_some_and(|it| columns::is_row(it))
}

/// Opens a dump; `None` if the file is an ordinary table, as after a spreadsheet.
pub(super) fn open(file: &InputFile) -> Result<Option<Box<dyn Rows + '_>>, TraceError> {
    if file.parquet()?.is_some() {
        return Ok(None);
    }
    let Text { bytes, broken_off } = file.text()?;
    let text = String::from_utf8(bytes.into_owned()).unwrap_or_else(|error| {
        // One byte for each, so that aligned columns stay so: `sacct` cuts names within a letter.
        let chunks = error.as_bytes().utf8_chunks();
        chunks.map(|it| it.valid().to_owned() + &"?".repeat(it.invalid().len())).collect()
    });
    if super::json::is_one(&text) {
        return super::json::open(file).map(Some);
    }
    if has_clashing_commas(&text) {
        let problem = "its delimiter, the comma, also occurs within TRES: run sacct with --parsable2 and without --delimiter";
        return Err(TraceError::Unreadable {
            file: file.label.to_string(),
            problem: problem.into(),
        });
    }
    let mut dump = Dump {
        file,
        delimiter: own_delimiter(&text).unwrap_or("|").to_owned(),
        text: if text.contains('\n') { text } else { text.replace('\r', "\n") },
        broken_off,
        next: 0,
        line: 0,
        last_line: 0,
        names: Vec::new(),
        is_wanted: Vec::new(),
        is_inferred: false,
        layout: Layout::default(),
        positions: Vec::new(),
        fields: Vec::new(),
        titles: Tally::default(),
        headers: Tally::default(),
        free_texts: Tally::default(),
        cut_values: Tally::default(),
    };
    let Some(layout) = dump.first_layout()? else { return Ok(None) };
    (dump.names, dump.is_wanted) = (layout.names.clone(), vec![false; layout.names.len()]);
    dump.take(layout)?;
    // `--format=ALL,End` has a column twice, with the same values.
    for column in 0..dump.names.len() {
        if dump.positions[column] != Some(column) {
            dump.names[column].clear();
        }
    }
    Ok(Some(Box::new(dump)))
}

impl Dump<'_> {
    fn unreadable(&self, problem: String) -> TraceError {
        TraceError::Unreadable { file: self.file.label.to_string(), problem: problem.into() }
    }

    /// Returns the next line that is not blank. The last line of a damaged file may be incomplete.
    fn next_line(&mut self) -> Option<Range<usize>> {
        loop {
            let rest = self.text.get(self.next..).filter(|rest| !rest.is_empty())?;
            let end = rest.find('\n');
            self.last_line += 1;
            if end.is_none() && self.broken_off.is_some() {
                return None;
            }
            let line = self.next..self.next + end.unwrap_or(rest.len());
            self.next = line.end + 1;
            let text = self.text[line.clone()].trim();
            // A spreadsheet leaves rows of bars alone. A shorter one may be part of free text.
            let is_empty_row =
                text.len() + 1 >= self.layout.names.len() && text.bytes().all(|it| it == b'|');
            if !text.is_empty() && !is_empty_row {
                return Some(line);
            }
        }
    }

    /// Takes the next line only if it is as wanted.
    fn next_line_if(
        &mut self,
        is_wanted: impl FnOnce(&Self, &str) -> bool,
    ) -> Option<Range<usize>> {
        let before = (self.next, self.last_line);
        let line = self.next_line().filter(|it| is_wanted(self, &self.text[it.clone()]));
        if line.is_none() {
            (self.next, self.last_line) = before;
        }
        line
    }

    /// Reads a line as a header, with the line of dashes below an aligned one.
    fn header(&mut self, line: &Range<usize>) -> Option<Layout> {
        let own = &self.text[line.clone()];
        if own.bytes().any(|it| it.is_ascii_digit() || it == b'"') {
            return None;
        }
        let (names, spans): (Vec<String>, _) = if own.contains(&self.delimiter) {
            (own.split(&self.delimiter).map(|it| it.trim().to_owned()).collect(), Vec::new())
        } else {
            let names = own.split_whitespace().map(str::to_owned).collect();
            let dashes = self.next_line_if(|_, it| spans(it).is_some())?;
            (names, spans(&self.text[dashes])?)
        };
        let is_sound = columns::is_header(names.iter().map(String::as_str))
            && (spans.is_empty() || spans.len() == names.len());
        is_sound.then(|| Layout {
            contents: names.iter().map(|it| Content::of(it)).collect(),
            names,
            spans,
        })
    }

    fn first_layout(&mut self) -> Result<Option<Layout>, TraceError> {
        for _ in 0..TITLE_COUNT_MAX {
            let before = (self.next, self.last_line);
            let Some(line) = self.next_line() else { break };
            self.line = self.last_line;
            if let Some(layout) = self.header(&line) {
                return Ok(Some(layout));
            }
            let own = &self.text[line];
            if columns::is_row(own) {
                (self.next, self.last_line, self.is_inferred) = (before.0, before.1, true);
                return Ok(Some(self.inferred()));
            }
            if own.contains("  ")
                && columns::is_row(&own.split_whitespace().collect::<Vec<_>>().join("|"))
            {
                let problem = "aligned output without a header does not show where its columns are: run sacct with --parsable2";
                return Err(self.unreadable(problem.to_owned()));
            }
            if columns::is_header(own.split([',', ';', '\t'])) {
                break;
            }
            self.titles.add(self.line, || quoted(own.trim()));
        }
        Ok(None)
    }

    fn inferred(&self) -> Layout {
        let lines =
            self.text[self.next..].lines().take(SAMPLE_SIZE).filter(|it| columns::is_row(it));
        let mut rows: Vec<Vec<&str>> =
            lines.map(|it| it.split('|').map(str::trim).collect()).collect();
        // Free text makes some rows wider, and line breaks some narrower.
        let mut widths: Vec<usize> = rows.iter().map(Vec::len).collect();
        widths.sort_unstable();
        rows.retain(|it| Some(&it.len()) == widths.get((widths.len() - 1) / 2));
        let names = columns::infer(&rows);
        let content = |name: &String| {
            Some(Content::of(name)).filter(|&it| it != Content::Unknown).unwrap_or(Content::Free)
        };
        Layout { contents: names.iter().map(content).collect(), names, spans: Vec::new() }
    }

    /// Lets a header decide the columns of the rows below it.
    fn take(&mut self, layout: Layout) -> Result<(), TraceError> {
        if layout.names.len() > WIDTH_MAX {
            return Err(self.unreadable(format!("it has more than {WIDTH_MAX} columns")));
        }
        let own: Vec<String> = layout.names.iter().map(|it| plain(it)).collect();
        let position = |name: &String| own.iter().position(|it| *it == plain(name));
        (self.positions, self.layout) = (self.names.iter().map(position).collect(), layout);
        match (0..self.names.len()).find(|&at| self.is_wanted[at] && self.positions[at].is_none()) {
            Some(at) => Err(self.unreadable(format!(
                "the header in line {} lacks {}: save its rows as a file of their own, and name the folder of both",
                self.line, self.names[at]
            ))),
            None => Ok(()),
        }
    }

    fn is_read(&self, position: usize) -> bool {
        self.positions
            .iter()
            .zip(&self.is_wanted)
            .any(|(own, &is_wanted)| is_wanted && *own == Some(position))
    }

    fn split_aligned(&mut self, line: &Range<usize>) -> Result<(), String> {
        let bytes = &self.text.as_bytes()[line.clone()];
        if self
            .layout
            .spans
            .iter()
            .any(|it| bytes.get(it.end).is_some_and(|it| !it.is_ascii_whitespace()))
        {
            return Err(
                "the row is not aligned as its header is: run sacct with --parsable2".to_owned()
            );
        }
        let at = |offset: usize| line.end.min(line.start + offset);
        self.fields = self.layout.spans.iter().map(|it| at(it.start)..at(it.end)).collect();
        for position in 0..self.fields.len() {
            let text = self.field(position);
            if text.ends_with('+')
                && self.layout.contents[position] != Content::State
                && self.is_read(position)
            {
                let detail = format!("{} in {}", quoted(text), self.layout.names[position]);
                self.cut_values.add(self.line, || detail);
            }
        }
        Ok(())
    }

    fn split_at_bars(&mut self, mut row: Range<usize>) -> Result<(), String> {
        let (first_line, width) = (self.last_line, self.layout.names.len());
        let bar = self.delimiter.clone();
        let count = |text: &str| match bar.as_bytes() {
            [byte] => memchr::memchr_iter(*byte, text.as_bytes()).count() + 1,
            _ => text.split(&bar).count(),
        };
        let has_free_text = self.layout.contents.contains(&Content::Free);
        let ends_free = self.layout.contents.last() == Some(&Content::Free);
        let mut field_count = count(&self.text[row.clone()]);
        for _ in (0..LINE_COUNT_MAX).filter(|_| has_free_text) {
            let goes_on = |dump: &Self, next: &str| {
                let begins_row = || {
                    let mut pairs = dump
                        .layout
                        .contents
                        .iter()
                        .zip(next.split(&bar))
                        .take_while(|it| *it.0 != Content::Free);
                    count(next) > 2 && pairs.all(|it| it.0.allows(it.1.trim()))
                };
                match field_count < width {
                    true => count(next) < width || !begins_row(),
                    false => {
                        count(next) < width
                            && !begins_row()
                            && !columns::is_header(next.split(&bar))
                    }
                }
            };
            let Some(more) =
                (field_count < width || ends_free).then(|| self.next_line_if(goes_on)).flatten()
            else {
                break;
            };
            field_count += count(&self.text[more.clone()]) - 1;
            row.end = more.end;
        }
        self.fields.clear();
        let mut from = row.start;
        let bytes = self.text[row.clone()].as_bytes();
        for offset in memchr::memchr_iter(bar.as_bytes()[0], bytes) {
            if bar.len() > 1
                && (row.start + offset < from || !bytes[offset..].starts_with(bar.as_bytes()))
            {
                continue;
            }
            self.fields.push(from..row.start + offset);
            from = row.start + offset + bar.len();
        }
        self.fields.push(from..row.end);
        let wrong = || format!("the row has {field_count} fields instead of {width}");
        if field_count == width && first_line == self.last_line {
            return Ok(());
        }
        if field_count < width || !has_free_text {
            return Err(wrong());
        }
        let (mut found, mut step_count) = (Vec::new(), 0);
        self.distribute((0, field_count - width), &mut Vec::new(), &mut found, &mut step_count);
        let same = |a: &Vec<Range<usize>>, b: &Vec<Range<usize>>| {
            (0..width).all(|at| a[at] == b[at] || !self.is_read(at))
        };
        match found
            .first()
            .filter(|first| step_count <= STEP_COUNT_MAX && found.iter().all(|it| same(first, it)))
        {
            Some(fields) => self.fields.clone_from(fields),
            None => {
                let free = self
                    .layout
                    .names
                    .iter()
                    .zip(&self.layout.contents)
                    .filter(|it| *it.1 == Content::Free);
                let free: Vec<&str> = free.map(|it| it.0.as_str()).collect();
                let cause = "a bar or a line break in free text hides where its columns are";
                return Err(format!(
                    "{}: {cause}; leave {} out of sacct's --format",
                    wrong(),
                    free.join(", ")
                ));
            }
        }
        self.free_texts.add(self.line, || {
            format!("{field_count} fields in {} lines", 1 + self.last_line - first_line)
        });
        Ok(())
    }

    /// Finds the ways to give surplus fields to the columns of free text, from field `at` on, in which all other columns
    /// have values of their kind. `chosen` has the columns so far.
    fn distribute(
        &self,
        (at, surplus): (usize, usize),
        chosen: &mut Vec<Range<usize>>,
        found: &mut Vec<Vec<Range<usize>>>,
        step_count: &mut usize,
    ) {
        let (column, contents) = (chosen.len(), &self.layout.contents);
        let Some(&content) = contents.get(column) else {
            found.extend((surplus == 0).then(|| chosen.clone()));
            return;
        };
        // Between two texts that nobody reads, it does not matter which one has the bars.
        let passes_on = || {
            contents.get(column + 1) == Some(&Content::Free)
                && !self.is_read(column)
                && !self.is_read(column + 1)
        };
        let most = if content == Content::Free && !passes_on() { surplus } else { 0 };
        for more in (0..=most).filter(|_| content.allows(self.field(at))) {
            *step_count += 1;
            if *step_count > STEP_COUNT_MAX {
                return;
            }
            chosen.push(self.fields[at].start..self.fields[at + more].end);
            self.distribute((at + more + 1, surplus - more), chosen, found, step_count);
            chosen.pop();
        }
    }

    fn field(&self, position: usize) -> &str {
        self.text.get(self.fields[position].clone()).unwrap_or_default().trim()
    }
}

/// Parses a count that `sacct` has converted, such as `1.50K`.
pub(super) fn converted_count(text: &str) -> Option<i64> {
    let number = text.strip_suffix('K')?.parse::<f64>().ok()?;
    (0.0..1e6).contains(&number).then(|| rounded(number * 1024.0))
}

impl Rows for Dump<'_> {
    fn names(&self) -> &[String] {
        &self.names
    }

    fn want(&mut self, column: usize) {
        self.is_wanted[column] = true;
    }

    fn advance(&mut self) -> Option<Result<(), TraceError>> {
        let label = &self.file.label;
        loop {
            let Some(line) = self.next_line() else {
                let problem = format!("damaged, or ends early: {}", self.broken_off.take()?);
                return Some(Err(TraceError::BrokenOff {
                    file: label.to_string(),
                    line: self.last_line.max(1),
                    problem: problem.into(),
                }));
            };
            self.line = self.last_line;
            let Some(layout) = self.header(&line) else {
                let split = if self.layout.spans.is_empty() {
                    self.split_at_bars(line)
                } else {
                    self.split_aligned(&line)
                };
                return Some(split.map_err(|problem| TraceError::Row {
                    file: label.to_string(),
                    line: self.line,
                    problem: problem.into(),
                }));
            };
            self.headers.add(self.line, || "the header".to_owned());
            if let Err(error) = self.take(layout) {
                return Some(Err(error));
            }
        }
    }

    fn get(&self, column: usize) -> Value<'_> {
        let Some(position) = self.positions[column] else { return Value::Missing };
        let (text, content) = (self.field(position), self.layout.contents[position]);
        let is_cut = text.ends_with('+') && !self.layout.spans.is_empty();
        let minutes_and_seconds = || {
            let (minutes, seconds) = text.split_once(':')?;
            Some(f64::from(minutes.parse::<u32>().ok()?) * 60.0 + seconds.parse::<f64>().ok()?)
        };
        match content {
            _ if text.is_empty() => Value::Missing,
            Content::Id | Content::Word | Content::State | Content::Free | Content::Unknown => {
                Value::Text(text)
            }
            _ if is_cut => Value::Missing,
            Content::Count => converted_count(text).map_or(Value::Text(text), Value::Int),
            Content::Span => minutes_and_seconds().map_or(Value::Text(text), Value::Duration),
            Content::Date | Content::Amount | Content::Resources | Content::List => {
                Value::Text(text)
            }
        }
    }

    fn may_contain(&self, texts: &[String]) -> bool {
        let rest = self.text.get(self.next..).unwrap_or_default().as_bytes();
        texts.iter().any(|text| memchr::memmem::find(rest, text.as_bytes()).is_some())
    }

    fn length_bound(&self) -> usize {
        self.fields.iter().map(Range::len).max().unwrap_or(0)
    }

    fn line(&self) -> u64 {
        self.line.max(1)
    }

    fn report(&mut self, examiner: &mut Examiner) {
        let file = &self.file.label;
        if self.is_inferred {
            examiner.tell_once(file, Note::GuessedColumns { header: self.names.join("|") });
        }
        for (kind, note, tally) in [
            (FindingKind::TitleLine, FindingKind::TitleLine.note(), &mut self.titles),
            (FindingKind::RepeatedHeader, FindingKind::RepeatedHeader.note(), &mut self.headers),
            (
                FindingKind::ExtraField,
                "rows with bars or line breaks, taken as part of their free text",
                &mut self.free_texts,
            ),
            (
                FindingKind::MissingValue,
                "values that sacct has cut off, of which only names are read; --parsable2 keeps them whole",
                &mut self.cut_values,
            ),
        ] {
            examiner.remark_all(kind, note, file, std::mem::take(tally));
        }
    }
}
