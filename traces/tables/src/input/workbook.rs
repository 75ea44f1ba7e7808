//! An Excel workbook (.xlsx) as csv: one sheet, with a line for each row.

use std::fmt::Write as _;
use std::io::{self, Cursor, Read};

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx, XlsxError};
use warnings::Note;
use zip::ZipArchive;

use super::packing::unsupported;

/// Most bytes of a workbook's parts when they are unpacked, and of its sheet as csv. Our own limit: a full sheet of a
/// million rows with a dozen columns has about half of it.
const BYTES_MAX: usize = 1 << 30;

/// Excel's own limits.
const ROW_COUNT_MAX: u32 = 1 << 20;
const COLUMN_COUNT_MAX: u32 = 1 << 14;

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

pub(super) fn is_one(bytes: &[u8]) -> bool {
    bytes.starts_with(b"PK")
        && ZipArchive::new(Cursor::new(bytes))
            .is_ok_and(|it| it.index_for_name("xl/workbook.xml").is_some())
}

fn damaged(error: impl std::fmt::Display) -> io::Error {
    unsupported(format!("a workbook that cannot be read: {error}"))
}

fn too_long() -> io::Error {
    unsupported(format!("a workbook of more than {} MiB when it is unpacked", BYTES_MAX >> 20))
}

/// Opens a workbook after measuring it, because the library holds all its texts in memory.
fn open(bytes: &[u8]) -> io::Result<Workbook<'_>> {
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?;
    let mut left = BYTES_MAX as u64;
    for at in 0..archive.len() {
        let mut part = archive.by_index(at).map_err(damaged)?.take(left);
        left -= io::copy(&mut part, &mut io::sink()).map_err(damaged)?;
        if left == 0 {
            return Err(too_long());
        }
    }
    Xlsx::new(Cursor::new(bytes)).map_err(damaged)
}

/// Returns the sheets that have a value, the visible ones first.
fn sheets(workbook: &mut Workbook<'_>) -> Result<Vec<String>, XlsxError> {
    let mut all = workbook.sheets_metadata().to_vec();
    all.retain(|it| it.typ == SheetType::WorkSheet);
    all.sort_by_key(|it| it.visible != SheetVisible::Visible);
    let mut names = Vec::new();
    for sheet in all {
        let mut cells = workbook.worksheet_cells_reader(&sheet.name)?;
        while let Some(cell) = cells.next_cell()? {
            if *cell.get_value() != DataRef::Empty {
                names.push(sheet.name);
                break;
            }
        }
    }
    Ok(names)
}

/// Returns the names of the sheets that have a value; none if the file is no sound workbook.
pub(super) fn sheet_names(bytes: &[u8]) -> Vec<String> {
    let workbook = is_one(bytes).then(|| open(bytes).ok()).flatten();
    workbook.and_then(|mut workbook| sheets(&mut workbook).ok()).unwrap_or_default()
}

/// Says that the first sheet is read, if a file is a workbook of several.
pub(super) fn choice(bytes: &[u8]) -> Option<Note> {
    let names = sheet_names(bytes);
    let (first, others) = names.split_first().filter(|(_, others)| !others.is_empty())?;
    Some(Note::Sheet { sheet: first.clone(), other_sheets: others.to_vec() })
}

/// Converts the named sheet, or else the first visible one that is not empty.
pub(super) fn as_csv(bytes: &[u8], sheet: Option<&str>) -> io::Result<Vec<u8>> {
    let mut workbook = open(bytes)?;
    let mut names = sheets(&mut workbook).map_err(damaged)?.into_iter();
    let Some(name) = names.find(|name| sheet.is_none_or(|sheet| sheet == name)) else {
        return Ok(Vec::new());
    };
    let mut cells = workbook.worksheet_cells_reader(&name).map_err(damaged)?;
    // Each line with the number of its commas.
    let (mut lines, mut length) = (Vec::<(String, usize)>::new(), 0);
    while let Some(cell) = cells.next_cell().map_err(damaged)? {
        let (row, column) = cell.get_position();
        if *cell.get_value() == DataRef::Empty {
            continue;
        }
        if row >= ROW_COUNT_MAX || column >= COLUMN_COUNT_MAX {
            return Err(damaged("a cell is outside of its sheet"));
        }
        let (row, column) = (row as usize, column as usize);
        lines.resize(lines.len().max(row + 1), Default::default());
        let (line, comma_count) = &mut lines[row];
        if column <= *comma_count && !line.is_empty() {
            return Err(damaged("its cells are out of order"));
        }
        length -= line.len();
        line.push_str(&",".repeat(column - std::mem::replace(comma_count, column)));
        write(line, cell.get_value());
        length += line.len();
        if length > BYTES_MAX {
            return Err(too_long());
        }
    }
    let most = lines.iter().map(|it| it.1).max().unwrap_or(0);
    if length + most * lines.len() > BYTES_MAX {
        return Err(too_long());
    }
    let padded = |(line, count): (String, usize)| line + &",".repeat(most - count) + "\n";
    Ok(lines.into_iter().map(padded).collect::<String>().into_bytes())
}

fn write(line: &mut String, value: &DataRef<'_>) {
    let mut text =
        |text: &str| write!(line, "\"{}\"", text.replace('"', "\"\"").replace(['\n', '\r'], " "));
    let _ = match value {
        DataRef::Empty => Ok(()),
        DataRef::SharedString(it) => text(it),
        DataRef::String(it) | DataRef::DateTimeIso(it) | DataRef::DurationIso(it) => text(it),
        DataRef::Error(it) => text(&it.to_string()),
        DataRef::Int(it) => write!(line, "{it}"),
        DataRef::Float(it) => write!(line, "{it}"),
        DataRef::Bool(it) => write!(line, "{it}"),
        // Hours and minutes without a date are a duration, also beyond a day: no trace is from 1900.
        DataRef::DateTime(it) if it.is_duration() || it.as_f64() < 366.0 => {
            let ms = crate::rows::rounded(it.as_f64() * 86_400e3);
            let (hours, minutes, ms) = (ms / 3_600_000, ms / 60_000 % 60, ms % 60_000);
            write!(line, "{hours}:{minutes:02}:{:02}.{:03}", ms / 1000, ms % 1000)
        }
        DataRef::DateTime(it) => {
            let (year, month, day, hour, minute, second, ms) = it.to_ymd_hms_milli();
            write!(line, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{ms:03}")
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::zip;

    #[test]
    fn a_sheet_keeps_its_rows_dates_and_durations() {
        let link = |n| {
            format!(r#"<Relationship Id="r{n}" Target="worksheets/{n}.xml" Type="a/worksheet"/>"#)
        };
        let sheet = |name, n| format!(r#"<sheet name="{name}" sheetId="{n}" r:id="r{n}"/>"#);
        let with = |rows: &str| format!("<worksheet><sheetData>{rows}</sheetData></worksheet>");
        let jobs = r#"<row r="2"><c r="A2" t="inlineStr"><is><t>a "b"</t></is></c><c r="C2"><v>0.5</v></c></row>
            <row r="3"><c r="A3" s="1"><v>45717.375</v></c><c r="B3" s="2"><v>1.25</v></c></row>"#;
        let bytes = zip(&[
            (
                "_rels/.rels",
                r#"<Relationships><Relationship Id="r" Target="xl/workbook.xml" Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/officeDocument"/></Relationships>"#,
            ),
            (
                "xl/workbook.xml",
                &format!(
                    "<workbook><sheets>{}{}{}</sheets></workbook>",
                    sheet("empty", 1),
                    sheet("jobs", 2),
                    sheet("more", 3)
                ),
            ),
            (
                "xl/_rels/workbook.xml.rels",
                &format!("<Relationships>{}{}{}</Relationships>", link(1), link(2), link(3)),
            ),
            (
                "xl/styles.xml",
                r#"<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="22"/><xf numFmtId="46"/></cellXfs></styleSheet>"#,
            ),
            ("xl/worksheets/1.xml", &with("")),
            ("xl/worksheets/2.xml", &with(jobs)),
            ("xl/worksheets/3.xml", &with(jobs)),
        ]);
        let csv = String::from_utf8(as_csv(&bytes, None).unwrap()).unwrap();
        assert_eq!(csv, ",,\n\"a \"\"b\"\"\",,0.5\n2025-03-01T09:00:00.000,30:00:00.000,\n");
        assert_eq!(
            choice(&bytes).unwrap().to_string(),
            r#"the sheet "jobs" is read, and not "more""#
        );
    }
}
