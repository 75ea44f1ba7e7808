//! The machine's time zone database, for cron jobs. Source: tzfile(5).

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

/// Returns the file of a zone, if the machine's database is newer than this release, such as `2025b`.
pub(crate) fn newer(zone: &str, release: &str) -> Option<Vec<u8>> {
    let folder = std::env::var_os("TZDIR").map_or("/usr/share/zoneinfo".into(), PathBuf::from);
    newer_in(&folder, zone, release)
}

fn newer_in(folder: &Path, zone: &str, release: &str) -> Option<Vec<u8>> {
    let first_line =
        |name| BufReader::new(File::open(folder.join(name)).ok()?).lines().next()?.ok();
    let line = first_line("tzdata.zi").or_else(|| first_line("+VERSION"))?;
    let own = line.trim_start_matches("# version").trim();
    let is_newer = own.starts_with(|c: char| c.is_ascii_digit()) && own > release;
    is_newer.then(|| fs::read(folder.join(zone)).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_release_is_read() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("Cuba"), "rules").unwrap();
        let newer = |release| newer_in(folder.path(), "Cuba", release);
        assert_eq!(newer("2026f"), None);
        fs::write(folder.path().join("tzdata.zi"), "# version 2027a\nR d 1916\n").unwrap();
        assert_eq!(newer("2026f").unwrap(), b"rules");
        assert_eq!([newer("2027a"), newer("2027b")], [None, None]);
    }
}
