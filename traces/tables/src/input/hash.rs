//! A hash over all input files.

use std::io::{self, BufRead};

use sha2::{Digest, Sha256};

use super::InputFile;
use super::long_text::LongText;

/// SHA-256 over the input files: for each file its name, a zero byte, its length (64 bits,
/// little-endian) and its bytes as stored. Names do not include the folder, so that a copy
/// elsewhere has the same hash.
#[derive(Debug, Default)]
pub struct InputHash(Sha256);

impl InputHash {
    /// Adds a file under a name.
    pub fn add(&mut self, name: &str, file: &InputFile) {
        self.0.update(name.as_bytes());
        self.0.update([0]);
        let Some(long) = file.long_text() else {
            self.0.update((file.bytes().len() as u64).to_le_bytes());
            return self.0.update(file.bytes());
        };
        self.0.update(long.stored_length().to_le_bytes());
        // The reader of the rows reports a file that has become unreadable. Its hash then matches that of no whole file.
        let _ = self.add_stored(long);
    }

    fn add_stored(&mut self, long: &LongText) -> io::Result<()> {
        let mut stored = long.stored()?;
        while let bytes @ [_, ..] = stored.fill_buf()? {
            self.0.update(bytes);
            let count = bytes.len();
            stored.consume(count);
        }
        Ok(())
    }

    /// Returns the hash in hexadecimal.
    pub fn finish(self) -> String {
        self.0.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_covers_names_and_bytes() {
        let hash = |files: &[(&str, &'static str)]| {
            let mut hash = InputHash::default();
            for (name, text) in files {
                hash.add(name, &InputFile::embedded("anywhere", text.as_bytes()));
            }
            hash.finish()
        };
        assert_eq!(hash(&[("a", "1"), ("b", "2")]), hash(&[("a", "1"), ("b", "2")]));
        assert_ne!(hash(&[("a", "1"), ("b", "2")]), hash(&[("b", "2"), ("a", "1")]));
        assert_ne!(hash(&[("a", "1"), ("b", "2")]), hash(&[("a", "2"), ("b", "1")]));
        assert_ne!(hash(&[("a", "1"), ("b", "2")]), hash(&[("a", "12"), ("b", "")]));
        // sha256 of the empty input, from FIPS 180-4's example values.
        assert!(hash(&[]).starts_with("e3b0c44298fc1c14"));
    }
}
