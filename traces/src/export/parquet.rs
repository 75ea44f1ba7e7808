//! A table that is written as Parquet files, each under another name until it is whole.

use std::io;
use std::path::Path;

/// A leaf of a row, in the order of the schema.
#[derive(Clone, Debug)]
#[cfg_attr(
    not(feature = "parquet"),
    expect(dead_code, reason = "only the writer reads the values")
)]
pub(super) enum Leaf {
    Null,
    Int(i64),
    Float(f32),
    Bool(bool),
    Text(String),
    List(Vec<Leaf>),
}

#[derive(Debug)]
pub(super) struct Table {
    name: &'static str,
    /// The fields, in Parquet's own notation.
    fields: &'static str,
    rows: Vec<Vec<Leaf>>,
    pub(super) file_count: u64,
    pub(super) row_count: u64,
}

impl Table {
    pub(super) const fn new(name: &'static str, fields: &'static str) -> Self {
        Self { name, fields, rows: Vec::new(), file_count: 0, row_count: 0 }
    }

    pub(super) fn push(&mut self, row: Vec<Leaf>) {
        self.rows.push(row);
        self.row_count += 1;
    }

    pub(super) const fn unwritten_count(&self) -> usize {
        self.rows.len()
    }

    fn file_name(&self, number: u64) -> String {
        format!("{}-{number:012}.parquet", self.name)
    }

    /// Goes on after so many files and rows, and removes the files that came later.
    pub(super) fn resume(&mut self, folder: &Path, counts: [u64; 2]) -> io::Result<()> {
        [self.file_count, self.row_count] = counts;
        let path = |number| folder.join(self.file_name(number));
        if let Some(lost) = (0..self.file_count).map(path).find(|it| !it.exists()) {
            let problem = format!("`{}` from before the checkpoint is missing", lost.display());
            return Err(io::Error::other(problem));
        }
        (self.file_count..)
            .map(path)
            .take_while(|it| it.exists())
            .try_for_each(std::fs::remove_file)
    }

    /// Writes the rows so far as the next file. The first file may be empty, so that queries find the table.
    pub(super) fn flush(&mut self, folder: &Path, about: &[(&str, String)]) -> io::Result<()> {
        if self.rows.is_empty() && self.file_count > 0 {
            return Ok(());
        }
        let name = self.file_name(self.file_count);
        let draft = folder.join(format!(".{}.draft", self.name));
        let file = std::fs::File::create(&draft)?;
        write(&file, self.fields, &self.rows, about).map_err(io::Error::other)?;
        file.sync_all()?;
        std::fs::rename(draft, folder.join(name))?;
        std::fs::File::open(folder)?.sync_all()?;
        self.rows.clear();
        self.file_count += 1;
        Ok(())
    }
}

#[cfg(not(feature = "parquet"))]
fn write(
    _: &std::fs::File,
    _: &str,
    _: &[Vec<Leaf>],
    _: &[(&str, String)],
) -> Result<(), &'static str> {
    Err(traces_tables::rows::NO_PARQUET)
}

#[cfg(feature = "parquet")]
fn write(
    file: &std::fs::File,
    fields: &str,
    rows: &[Vec<Leaf>],
    about: &[(&str, String)],
) -> parquet::errors::Result<()> {
    use parquet::basic::{Compression, Type};
    use parquet::data_type::{BoolType, ByteArray, ByteArrayType, FloatType, Int64Type};
    use parquet::file::metadata::KeyValue;
    use parquet::file::properties::WriterProperties;
    use parquet::file::writer::SerializedFileWriter;

    let schema =
        parquet::schema::parser::parse_message_type(&format!("message schema {{{fields}}}"))?;
    let about = about.iter().map(|(key, value)| KeyValue::new((*key).to_owned(), value.clone()));
    let properties = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .set_key_value_metadata(Some(about.collect()));
    let mut writer = SerializedFileWriter::new(file, schema.into(), properties.build().into())?;
    let columns = writer.schema_descr().columns().to_vec();
    let mut group = writer.next_row_group()?;
    for (at, about) in columns.iter().enumerate() {
        let (mut defined, mut repeated) = (Vec::new(), Vec::new());
        let (mut ints, mut floats, mut flags, mut texts) =
            (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for row in rows {
            let items = if let Leaf::List(items) = &row[at] {
                items
            } else {
                std::slice::from_ref(&row[at])
            };
            if items.is_empty() {
                defined.push(1); // the list is there
                repeated.push(0);
            }
            for (position, item) in items.iter().enumerate() {
                repeated.push(i16::from(position > 0));
                defined.push(about.max_def_level() - i16::from(matches!(item, Leaf::Null)));
                match item {
                    Leaf::Int(number) => ints.push(*number),
                    Leaf::Float(number) => floats.push(*number),
                    Leaf::Bool(flag) => flags.push(*flag),
                    Leaf::Text(text) => texts.push(ByteArray::from(&**text)),
                    Leaf::Null | Leaf::List(_) => {}
                }
            }
        }
        let mut column = group.next_column()?.expect("the schema has it");
        let (defined, repeated) =
            (Some(&defined[..]), (about.max_rep_level() > 0).then_some(&repeated[..]));
        match about.physical_type() {
            Type::INT64 => column.typed::<Int64Type>().write_batch(&ints, defined, repeated),
            Type::FLOAT => column.typed::<FloatType>().write_batch(&floats, defined, repeated),
            Type::BOOLEAN => column.typed::<BoolType>().write_batch(&flags, defined, repeated),
            Type::BYTE_ARRAY => {
                column.typed::<ByteArrayType>().write_batch(&texts, defined, repeated)
            }
            Type::INT32 | Type::INT96 | Type::DOUBLE | Type::FIXED_LEN_BYTE_ARRAY => {
                unreachable!("not in our schemas")
            }
        }?;
        column.close()?;
    }
    group.close()?;
    writer.close().map(drop)
}
