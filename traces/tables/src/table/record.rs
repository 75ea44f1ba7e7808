//! One line of a table, split into fields.
//!
//! A record ends with its line, because no field of our tables contains a line feed. So a stray
//! quote costs one row, and not all rows up to the next quote.

use std::ops::Range;

use csv_core::{ReadRecordResult, Reader, ReaderBuilder, Terminator};

/// Field separators, in the order in which they are tried.
pub(super) const DELIMITERS: [u8; 3] = *b",;\t";

/// As a delimiter, this stands for any run of spaces and tabs. Quotes then have no meaning.
pub(super) const BLANKS: u8 = b' ';

/// The fields of one line. Its buffers are reused for the next line.
#[derive(Debug)]
pub(super) struct Record {
    delimiter: u8,
    /// Ranges of the fields, in the text or, if `is_unquoted`, in `unquoted`.
    fields: Vec<Range<usize>>,
    /// Text of the fields of a line that contains quotes, with the quotes removed.
    unquoted: Vec<u8>,
    is_unquoted: bool,
    /// Parser for lines that contain quotes. It is built at the first one, because most tables have none and building is slow.
    reader: Option<Reader>,
}

/// The error for a quote that opens a field and is not closed on the same line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OpenQuote;

impl Record {
    pub(super) fn new(delimiter: u8) -> Self {
        let (fields, unquoted) = (Vec::new(), Vec::new());
        Self { delimiter, fields, unquoted, is_unquoted: false, reader: None }
    }

    pub(super) fn delimiter(&self) -> u8 {
        self.delimiter
    }

    /// Splits the line at this range of the text.
    pub(super) fn split(&mut self, text: &[u8], line: Range<usize>) -> Result<(), OpenQuote> {
        self.fields.clear();
        self.is_unquoted = false;
        let bytes = &text[line.clone()];
        if self.delimiter == BLANKS {
            let mut from = line.start;
            for word in bytes.split(u8::is_ascii_whitespace) {
                self.fields.extend((!word.is_empty()).then(|| from..from + word.len()));
                from += word.len() + 1;
            }
            return Ok(());
        }
        if memchr::memchr(b'"', bytes).is_some() {
            return self.unquote(bytes);
        }
        // Fields are too short for a search each, so eight bytes are compared at once.
        let (words, rest) = bytes.as_chunks();
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        let (mut from, mut word_at) = (line.start, line.start);
        for word in words.iter().chain([&last]) {
            let mut found = equal_bytes(u64::from_le_bytes(*word), self.delimiter);
            while found != 0 {
                let at = word_at + found.trailing_zeros() as usize / 8;
                self.fields.push(from..at);
                from = at + 1;
                found &= found - 1;
            }
            word_at += 8;
        }
        self.fields.push(from..line.end);
        Ok(())
    }

    fn unquote(&mut self, line: &[u8]) -> Result<(), OpenQuote> {
        self.is_unquoted = true;
        self.fields.clear();
        let reader = self.reader.get_or_insert_with(|| {
            ReaderBuilder::new()
                .delimiter(self.delimiter)
                .terminator(Terminator::Any(b'\n'))
                .build()
        });
        reader.reset();
        // Each byte of the line yields at most one byte and at most one end of a field.
        self.unquoted.resize(line.len() + 1, 0);
        let mut ends = vec![0; line.len() + 1];
        let (_, _, length, count) = reader.read_record(line, &mut self.unquoted, &mut ends);
        // A line feed ends the record, unless a quote is still open.
        let (end, _, _, last) =
            reader.read_record(b"\n", &mut self.unquoted[length..], &mut ends[count..]);
        let mut from = 0;
        for end in &ends[..count + last] {
            self.fields.push(from..*end);
            from = *end;
        }
        if end == ReadRecordResult::Record { Ok(()) } else { Err(OpenQuote) }
    }

    /// Returns the number of fields.
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.fields.len()
    }

    /// Returns a field without surrounding white space and quotes. `text` is the one that the line
    /// was split from.
    #[inline]
    pub(super) fn field<'a>(&'a self, text: &'a [u8], at: usize) -> Option<&'a [u8]> {
        let source = if self.is_unquoted { &self.unquoted } else { text };
        let field = source[self.fields.get(at)?.clone()].trim_ascii();
        // The parser leaves quotes after a blank, as in `a, "b"`.
        let inner = field.strip_prefix(b"\"").and_then(|field| field.strip_suffix(b"\""));
        Some(inner.map_or(field, <[u8]>::trim_ascii))
    }

    /// Returns the line as text, if it has no quotes and is UTF-8. One check is cheaper than one for each field.
    pub(super) fn plain<'a>(&self, text: &'a [u8]) -> Option<&'a str> {
        let line = self.fields.first()?.start..self.fields.last()?.end;
        (!self.is_unquoted).then(|| str::from_utf8(&text[line]).ok())?
    }

    /// Does the same as [`Record::field`] in a [plain](Record::plain) line.
    #[inline]
    pub(super) fn plain_field<'a>(&self, line: &'a str, at: usize) -> Option<&'a str> {
        let (field, start) = (self.fields.get(at)?, self.fields[0].start);
        Some(line[field.start - start..field.end - start].trim_ascii())
    }

    /// Returns all fields.
    pub(super) fn fields<'a>(&'a self, text: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        (0..self.len()).filter_map(|at| self.field(text, at))
    }
}

/// Returns a word in which the highest bit is set of each byte that equals `byte`.
const fn equal_bytes(word: u64, byte: u8) -> u64 {
    const LOW_BITS: u64 = u64::from_le_bytes([0x7f; 8]);
    let difference = word ^ u64::from_le_bytes([byte; 8]);
    !(((difference & LOW_BITS) + LOW_BITS) | difference | LOW_BITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_line_without_quotes_is_split_at_each_delimiter(line in "[,,,+a1 ;¬-]{0,40}") {
            let expected: Vec<&str> = line.split(',').map(str::trim_ascii).collect();
            proptest::prop_assert_eq!(&split(&line, b',').unwrap(), &expected);
            let (mut record, text) = (Record::new(b','), format!("\n{line}"));
            record.split(text.as_bytes(), 1..text.len()).unwrap();
            let plain = record.plain(text.as_bytes()).unwrap();
            let fields = (0..).map_while(|at| record.plain_field(plain, at));
            proptest::prop_assert_eq!(fields.collect::<Vec<_>>(), expected);
        }
    }

    fn split(line: &str, delimiter: u8) -> Result<Vec<String>, OpenQuote> {
        let mut record = Record::new(delimiter);
        let text = format!("before\n{line}\nafter");
        record.split(text.as_bytes(), 7..7 + line.len())?;
        let fields = record.fields(text.as_bytes());
        Ok(fields.map(|field| String::from_utf8(field.to_vec()).unwrap()).collect())
    }

    #[test]
    fn a_line_is_its_fields_with_or_without_quotes() {
        let check = |line, delimiter, expected: &[&str]| {
            assert_eq!(split(line, delimiter).unwrap(), expected, "{line}");
        };
        check("a,b,,c", b',', &["a", "b", "", "c"]);
        check(" a ;b,c; ", b';', &["a", "b,c", ""]);
        check("a\t\"b\tc\"\td\r", b'\t', &["a", "b\tc", "d"]);
        check(r#""a","b ""c""",d"#, b',', &["a", r#"b "c""#, "d"]);
        check(r#"a, "b", c"#, b',', &["a", "b", "c"]);
        check(r#"a,5" disk,c"#, b',', &["a", r#"5" disk"#, "c"]);
        check("", b',', &[""]);
        check(",", b',', &["", ""]);
    }

    #[test]
    fn a_quote_that_stays_open_ends_with_its_line() {
        assert_eq!(split(r#"a,"T4,LS"#, b','), Err(OpenQuote));
    }
}
