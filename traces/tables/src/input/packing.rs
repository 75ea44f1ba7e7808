//! Packed files: gzip, xz, Zstandard, and zip archives of one file. The first bytes tell which.

use std::io::{self, Cursor, Read};

use flate2::read::MultiGzDecoder;
use ruzstd::decoding::errors::FrameDecoderError;
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};
use traces_model::error::quoted;
use zip::ZipArchive;

use super::workbook;

/// Endings of the names of packed files.
const ENDINGS: [&str; 4] = [".gz", ".xz", ".zst", ".zip"];

/// Most memory of xz's dictionary, in KiB. `xz -9` needs 65 MiB.
const XZ_KIB_MAX: u32 = 256 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Packing {
    Gzip,
    Xz,
    Zstandard,
    Zip,
}

/// Returns a name without the ending of a packed file, in any letter case.
pub fn unpacked(name: &str) -> &str {
    let without = |ending: &&str| {
        let (stem, own) = name.split_at_checked(name.len().checked_sub(ending.len())?)?;
        own.eq_ignore_ascii_case(ending).then_some(stem)
    };
    ENDINGS.iter().find_map(without).unwrap_or(name)
}

/// Returns the error for a file of which no part can be read. `what` completes "this is …".
pub(super) fn unsupported(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, what.into())
}

impl Packing {
    pub(super) fn of(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Self::Xz),
            // `pzstd` begins with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
                Some(Self::Zstandard)
            }
            [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => Some(Self::Zip),
            _ => None,
        }
    }

    /// Calls `read` with the unpacked bytes. Those of a workbook are its sheet as csv.
    pub(super) fn read<T>(
        self,
        bytes: &[u8],
        read: impl FnOnce(&mut dyn Read) -> io::Result<T>,
    ) -> io::Result<T> {
        match self {
            Self::Gzip => read(&mut MultiGzDecoder::new(bytes)),
            Self::Xz => read(&mut lzma_rust2::XzReader::new_mem_limit(bytes, true, XZ_KIB_MAX)),
            Self::Zstandard => read(&mut Frames { frame: None, rest: bytes }),
            Self::Zip if workbook::is_one(bytes) => read(&mut &workbook::as_csv(bytes, None)?[..]),
            Self::Zip => {
                let damaged =
                    |error| unsupported(format!("a zip archive that cannot be read: {error}"));
                let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?;
                let names: Vec<_> =
                    archive.file_names().collect::<Result<_, _>>().map_err(damaged)?;
                let name = only_file(names.iter().map(AsRef::as_ref))?;
                read(&mut archive.by_name(&name).map_err(damaged)?)
            }
        }
    }
}

/// Returns the one file of an archive, apart from those that a Mac adds.
fn only_file<'a>(names: impl Iterator<Item = &'a str>) -> io::Result<String> {
    let is_hidden =
        |name: &str| name.rsplit('/').next().is_none_or(|it| it.is_empty() || it.starts_with('.'));
    let mut names: Vec<&str> = names.filter(|name| !is_hidden(name)).collect();
    names.sort_unstable();
    match names[..] {
        [name] => Ok(name.to_owned()),
        _ if names.contains(&"content.xml") => {
            Err(unsupported("a workbook (.ods): save it as .xlsx or csv"))
        }
        _ => {
            let first: Vec<String> = names.iter().take(3).map(|it| quoted(it)).collect();
            let count = names.len();
            Err(unsupported(format!(
                "a zip archive of {count} files, not one: unpack it first ({})",
                first.join(", ")
            )))
        }
    }
}

fn frame_error(error: FrameDecoderError) -> io::Error {
    let FrameDecoderError::WindowSizeTooBig { requested, max } = error else {
        return io::Error::other(error);
    };
    unsupported(format!(
        "packed with a window of {} MiB, more than the limit of {} MiB: unpack it first (`zstd -d --long=31`)",
        requested >> 20,
        max >> 20
    ))
}

/// The frames of a Zstandard file, one after the other. The library reads one, and leaves its checksum to the caller.
struct Frames<'a> {
    frame: Option<StreamingDecoder<&'a [u8], FrameDecoder>>,
    rest: &'a [u8],
}

impl Read for Frames<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !buffer.is_empty() {
            if let Some(frame) = &mut self.frame {
                let length = frame.read(buffer)?;
                if length > 0 {
                    return Ok(length);
                }
            }
            if let Some((rest, decoder)) = self.frame.take().map(StreamingDecoder::into_parts) {
                let stated = decoder.get_checksum_from_data();
                if stated.is_some() && stated != decoder.get_calculated_checksum() {
                    return Err(io::Error::other("the checksum is wrong"));
                }
                self.rest = rest;
            }
            match *self.rest {
                [] => break,
                [0x50..=0x5f, 0x2a, 0x4d, 0x18, a, b, c, d, ref rest @ ..] => {
                    let skipped = rest.get(u32::from_le_bytes([a, b, c, d]) as usize..);
                    self.rest = skipped.ok_or(io::ErrorKind::UnexpectedEof)?;
                }
                _ => self.frame = Some(StreamingDecoder::new(self.rest).map_err(frame_error)?),
            }
        }
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use crate::input::InputFile;
    use crate::testing::zip;

    const TEXT: &str = "a,b\n1,2\n";

    /// [`TEXT`] as `xz` and `zstd` pack it.
    const XZ: &str = "fd377a585a000004e6d6b4460200210116000000742fe5a3010007612c620a31\
        2c320a00be9cbd49b5122afe00012008bb19d9bb1fb6f37d010000000004595a";
    const ZSTANDARD: &str = "28b52ffd0458410000612c620a312c320a35e7cace";

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
            .collect()
    }

    fn text(bytes: &[u8]) -> Result<String, String> {
        InputFile::of("f", bytes).whole_text().map(Into::into).map_err(|it| it.to_string())
    }

    #[test]
    fn joined_streams_are_read_and_damaged_ones_refused() {
        for packed in [XZ, ZSTANDARD].map(bytes) {
            assert_eq!(text(&packed).unwrap(), TEXT);
            assert_eq!(text(&packed.repeat(2)).unwrap(), TEXT.repeat(2));
            let mut changed = packed.clone();
            changed[packed.iter().position(|it| *it == b'b').unwrap()] = b'c';
            for damaged in [&changed[..], &packed[..packed.len() - 3]] {
                assert!(text(damaged).unwrap_err().contains("damaged"));
            }
        }
    }

    #[test]
    fn a_zip_archive_has_one_file() {
        assert_eq!(
            text(&zip(&[("d/jobs.csv", TEXT), ("__MACOSX/d/._jobs.csv", "x")])).unwrap(),
            TEXT
        );
        let error = text(&zip(&[("a.csv", TEXT), ("b.csv", TEXT)])).unwrap_err();
        assert_eq!(
            error,
            r#"f: this is a zip archive of 2 files, not one: unpack it first ("a.csv", "b.csv")"#
        );
    }
}
