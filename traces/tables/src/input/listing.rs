//! Chooses the files to read when a user names a folder, a file, or standard input.
//!
//! In: a path. Out: files sorted by name, each once, and a finding for everything in the folder
//! that is neither read nor hidden, so that no part of a workload is left out silently.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;

use super::watch::{self, Aspect};
use super::{InputFile, foreign, label, unpacked, unreadable};

/// The depth to which a folder is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The files in the folder itself.
    TopLevel,
    /// The files in the folder and in all folders below it.
    Recursive,
}

/// Returns the YAML and JSON files that a path stands for, each with the name under which it is
/// hashed. A folder stands for its `.yaml`, `.yml` and `.json` files, packed or not. A file stands
/// for itself, whatever its name, and `-` for standard input.
pub fn documents(
    path: &Path,
    reach: Reach,
    examiner: &mut Examiner,
) -> Result<Vec<(String, PathBuf)>, TraceError> {
    if !path.is_dir() {
        let name = path.file_name().unwrap_or(path.as_os_str());
        return Ok(vec![(name.to_string_lossy().into_owned(), path.to_owned())]);
    }
    let is_document =
        |name: &str| [".yaml", ".yml", ".json"].iter().any(|ending| name.ends_with(ending));
    files_in(path, reach, is_document, examiner)
}

/// Returns the files of a folder whose names pass `wanted`, sorted by name. The returned names are
/// paths relative to the folder, with `/`. `wanted` gets a file's own name, in lower case and
/// without `.gz`.
///
/// Names that begin with a dot are hidden. Links to folders are not followed, since they may form a
/// cycle.
pub fn files_in(
    folder: &Path,
    reach: Reach,
    wanted: impl Fn(&str) -> bool,
    examiner: &mut Examiner,
) -> Result<Vec<(String, PathBuf)>, TraceError> {
    let mut files = BTreeMap::new();
    let mut unread = BTreeMap::new();
    let mut folders = vec![(String::new(), folder.to_owned())];
    while let Some((prefix, folder)) = folders.pop() {
        for (name, path) in listed(&folder)? {
            let full_name = format!("{prefix}{name}");
            if path.is_dir() {
                if reach == Reach::TopLevel {
                    unread.insert(full_name, (path, "a folder; its files are not read"));
                } else if path.is_symlink() {
                    unread.insert(full_name, (path, "a link to a folder, which is not followed"));
                } else {
                    folders.push((format!("{full_name}/"), path));
                }
            } else if path.is_file() && wanted(unpacked(&name.to_ascii_lowercase())) {
                files.insert(full_name, path);
            } else {
                unread.insert(full_name, (path, ""));
            }
        }
    }
    remove_packed_copies(&mut files, &mut unread, examiner)?;
    for (path, why) in unread.into_values() {
        let what = if why.is_empty() { foreign_file(&path).unwrap_or_default() } else { why };
        examiner.note_unread_file(&label(&path), what);
    }
    Ok(files.into_iter().collect())
}

/// Lists the entries of a folder that are not hidden, sorted by name.
pub fn listed(folder: &Path) -> Result<Vec<(String, PathBuf)>, TraceError> {
    watch::note(folder, Aspect::Listing);
    entries(folder)
}

pub(super) fn entries(folder: &Path) -> Result<Vec<(String, PathBuf)>, TraceError> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(folder).map_err(|error| unreadable(folder, &error))? {
        let entry = entry.map_err(|error| unreadable(folder, &error))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') {
            entries.push((name, entry.path()));
        }
    }
    entries.sort();
    Ok(entries)
}

/// Returns the file of a folder that has a table's name, with any ending.
pub fn find_table(folder: &Path, table: &str) -> Result<Option<PathBuf>, TraceError> {
    let is_it = |name: &str| {
        let name = name.to_lowercase();
        let ending = unpacked(&name).strip_prefix(table);
        ending.is_some_and(|it| {
            [".csv", ".tsv", ".json", ".jsonl", ".parquet", ".xlsx"].contains(&it)
        })
    };
    Ok(listed(folder)?.into_iter().find(|(name, _)| is_it(name)).map(|(_, path)| path))
}

/// Removes the packed copy of each file that exists packed and unpacked, as `gunzip -k` leaves it.
/// A copy whose content differs is reported as not read.
fn remove_packed_copies(
    files: &mut BTreeMap<String, PathBuf>,
    unread: &mut BTreeMap<String, (PathBuf, &'static str)>,
    examiner: &mut Examiner,
) -> Result<(), TraceError> {
    let names: Vec<String> = files.keys().cloned().collect();
    for name in names {
        let plain = unpacked(&name);
        if plain == name {
            continue;
        }
        let Some(plain_path) = files.get(plain).cloned() else { continue };
        let Some(path) = files.remove(&name) else { continue };
        let (packed, plain) = (InputFile::read(&path)?, InputFile::read(&plain_path)?);
        if packed.text()?.bytes == plain.text()?.bytes {
            let place = Place { file: packed.label.clone(), line: 1 };
            examiner.note(FindingKind::RepeatedPart, &place, || {
                format!("has the same content as {}", plain.name())
            });
        } else {
            unread.insert(name, (path, "the unpacked file beside it is read instead, and differs"));
        }
    }
    Ok(())
}

/// Returns what a file is, if it has a known format that is not read.
fn foreign_file(path: &Path) -> Option<&'static str> {
    // Only regular files are opened: reading from a pipe might block.
    if !path.is_file() {
        return None;
    }
    watch::note(path, Aspect::Start);
    let mut start = Vec::new();
    let length = foreign::START_LENGTH as u64;
    File::open(path).ok()?.take(length).read_to_end(&mut start).ok()?;
    foreign::recognise(&start)
}

#[cfg(test)]
mod tests {
    use traces_model::doctor::{Doctor, ReadOptions};

    use super::*;
    use crate::testing::{folder_with, gzip};

    fn names(files: &[(&str, &[u8])], reach: Reach) -> (Vec<String>, Doctor) {
        let folder = folder_with(files);
        let mut examiner = Examiner::new(ReadOptions::default());
        let found = documents(folder.path(), reach, &mut examiner).unwrap();
        let mut doctor = examiner.finish();
        for file in &mut doctor.unread_files {
            *file = file.replace(&format!("{}/", folder.path().display()), "");
        }
        (found.into_iter().map(|(name, _)| name).collect(), doctor)
    }

    #[test]
    fn endings_choose_the_files_and_all_others_are_named() {
        let files: &[(&str, &[u8])] = &[
            ("b.YAML", b""),
            ("a.yml", b""),
            ("c.Json.GZ", b""),
            ("d.yaml.txt", b""),
            ("e.yaml.bz2", b"BZh"),
            (".hidden.yaml", b""),
            ("._a.yml", b"\0\x05\x16\x07"),
            ("below/f.yaml", b""),
            ("below/.git/g.yaml", b""),
        ];
        let (found, doctor) = names(files, Reach::Recursive);
        assert_eq!(found, ["a.yml", "b.YAML", "below/f.yaml", "c.Json.GZ"]);
        let bzip2 = "e.yaml.bz2 (a bzip2 archive: unpack it first (`bzip2 -d`))";
        assert_eq!(doctor.unread_files, ["d.yaml.txt", bzip2]);
        assert_eq!(doctor.count(FindingKind::UnreadFile), 2);
        let (found, doctor) = names(files, Reach::TopLevel);
        assert_eq!(found, ["a.yml", "b.YAML", "c.Json.GZ"]);
        assert_eq!(
            doctor.unread_files,
            ["below (a folder; its files are not read)", "d.yaml.txt", bzip2]
        );
    }

    #[test]
    fn a_file_that_also_exists_packed_is_read_once() {
        let files: &[(&str, &[u8])] = &[
            ("a.yaml", b"a: 1\n"),
            ("a.yaml.gz", &gzip(b"a: 1\n")),
            ("b.yaml", b"b: 1\n"),
            ("b.yaml.gz", &gzip(b"b: 2\n")),
        ];
        let (found, doctor) = names(files, Reach::TopLevel);
        assert_eq!(found, ["a.yaml", "b.yaml"]);
        assert_eq!(doctor.count(FindingKind::RepeatedPart), 1);
        assert_eq!(
            doctor.unread_files,
            ["b.yaml.gz (the unpacked file beside it is read instead, and differs)"]
        );
    }

    #[test]
    fn a_file_stands_for_itself_whatever_its_name() {
        let folder = folder_with(&[("dump.txt", b"")]);
        let mut examiner = Examiner::new(ReadOptions::default());
        let path = folder.path().join("dump.txt");
        let found = documents(&path, Reach::TopLevel, &mut examiner).unwrap();
        assert_eq!(found, [("dump.txt".to_owned(), path)]);
        let found = documents(Path::new("-"), Reach::TopLevel, &mut examiner).unwrap();
        assert_eq!(found, [("-".to_owned(), PathBuf::from("-"))]);
    }
}
