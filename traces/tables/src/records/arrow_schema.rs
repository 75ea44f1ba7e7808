//! Finds the durations among the columns of a Parquet file. It has no such type, so pandas and polars write plain
//! integers, and keep their unit in Arrow's schema. The crates that read that schema take minutes to build.
//!
//! Source: `Message.fbs` and `Schema.fbs` of Apache Arrow, and "FlatBuffers Internals".

use base64::Engine;

/// The place of `Duration` in Arrow's union of types.
const DURATION: u8 = 18;

/// A table of FlatBuffers: the bytes, and its position in them.
#[derive(Clone, Copy)]
struct Table<'a>(&'a [u8], usize);

impl<'a> Table<'a> {
    fn bytes<const N: usize>(self, at: usize) -> Option<[u8; N]> {
        self.0.get(at..)?.first_chunk().copied()
    }

    fn number(self, at: usize) -> Option<usize> {
        self.bytes(at).map(|it| u32::from_le_bytes(it) as usize)
    }

    /// Follows the offset at a position.
    fn at(self, at: usize) -> Option<Table<'a>> {
        Some(Table(self.0, at + self.number(at)?))
    }

    /// Returns the position of a field, unless it has its default.
    fn field(self, index: usize) -> Option<usize> {
        let list =
            self.1.checked_add_signed(-(i32::from_le_bytes(self.bytes(self.1)?) as isize))?;
        let entry = |at: usize| self.bytes(list + at).map(|it| usize::from(u16::from_le_bytes(it)));
        let offset = entry(4 + 2 * index).filter(|&it| it > 0 && Some(4 + 2 * index) < entry(0))?;
        Some(self.1 + offset)
    }

    /// Returns the name of an Arrow field.
    fn name(self) -> Option<std::borrow::Cow<'a, str>> {
        let name = self.at(self.field(0)?)?;
        Some(String::from_utf8_lossy(name.0.get(name.1 + 4..)?.get(..name.number(name.1)?)?))
    }

    /// Returns the unit of an Arrow field in seconds, if it is a duration.
    fn unit(self) -> Option<f64> {
        (self.bytes(self.field(2)?)? == [DURATION]).then_some(())?;
        let kind = self.at(self.field(3)?)?;
        let [unit] = kind.field(0).map_or(Some([1]), |at| kind.bytes(at))?;
        Some(1e-3_f64.powi(unit.into()))
    }
}

/// Returns the names of the durations, each with its unit in seconds.
pub(super) fn durations(encoded: &str) -> Option<Vec<(String, f64)>> {
    let bytes = base64::engine::general_purpose::STANDARD.decode(encoded).ok()?;
    // A marker and the length come first.
    let message = Table(bytes.get(8..)?, 0).at(0)?;
    let schema = message.at(message.field(2)?)?;
    // Fields may share their children, so a damaged schema could be endless.
    let (mut found, mut left) = (Vec::new(), bytes.len());
    let mut lists = vec![(String::new(), schema.at(schema.field(1)?)?)];
    while let Some((prefix, fields)) = lists.pop() {
        for index in 0..fields.number(fields.1)? {
            left = left.checked_sub(1 + prefix.len() / 64)?;
            let field = fields.at(fields.1 + 4 + 4 * index)?;
            let Some(name) = field.name() else { continue };
            let name = format!("{prefix}{name}");
            let children = field.field(5).and_then(|at| field.at(at));
            lists.extend(children.map(|it| (format!("{name}."), it)));
            found.extend(field.unit().map(|unit| (name, unit)));
        }
    }
    Some(found)
}
