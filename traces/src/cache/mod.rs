//! Parsed traces on disk, so that a second run on the same files does not parse them again.
//!
//! An entry is named by a hash of the readers' code, the source and its options. It lists the files that were read, each
//! with a hash of its content, and is used only if all are unchanged. Whatever goes wrong with an entry makes it a miss.
//!
//! - `folder`: writes, reads and evicts entries.
//! - `files`, `buckets`: temporary files, for what is streamed.

mod buckets;
mod files;
mod folder;

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use cell::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_128;

pub(crate) use self::buckets::Buckets;
pub(crate) use self::files::{Block, Files};
use self::folder::Folder;
use traces_model::doctor::ReadOptions;
use traces_model::error::{TraceError, one_line};
use traces_tables::input;
use traces_tables::input::watch::{self, Aspect};

use crate::reading::Reading;
use crate::source::Source;

const FOLDER_VARIABLE: &str = "FAUXMASTER_CACHE";
const SIZE_VARIABLE: &str = "FAUXMASTER_CACHE_SIZE";
const USUAL_SIZE: Bytes = Bytes(2 << 30);

static IS_ON: AtomicBool = AtomicBool::new(false);

/// Lets this process keep parsed traces on disk, as its environment says. Without this call the library writes nothing.
pub fn use_cache() {
    IS_ON.store(true, Ordering::Relaxed);
}

/// Why the last trace was not kept, if the user can help that and has not been told.
static PROBLEM: Mutex<Option<String>> = Mutex::new(None);

/// Returns why the cache could not keep a trace, once.
pub fn take_cache_problem() -> Option<String> {
    PROBLEM.lock().unwrap_or_else(PoisonError::into_inner).take()
}

fn note_problem(Folder { path, size_max }: &Folder, error: &io::Error, is_long: bool) {
    let cause = if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) {
        format!(
            "{}: {error}; make room there, or name another folder in {FOLDER_VARIABLE}",
            path.display()
        )
    } else if error.kind() == ErrorKind::FileTooLarge && is_long {
        format!("it has only {} MiB; raise {SIZE_VARIABLE}", size_max >> 20)
    } else {
        return;
    };
    let problem = format!(
        "the next run will parse the trace again, because the cache cannot keep it: {cause}"
    );
    *PROBLEM.lock().unwrap_or_else(PoisonError::into_inner) = Some(problem);
}

/// The entries of one source.
pub(crate) struct Cache {
    /// `None` if the cache is off.
    folder: Option<Folder>,
    /// All that the entries have in common.
    key: String,
    /// The file or folder that the source names.
    named: Option<PathBuf>,
}

impl Cache {
    /// Returns the entries of a source. Windows and moments are cut out later, so they share them.
    pub(crate) fn of(source: &Source, options: ReadOptions) -> Result<Self, TraceError> {
        let reading = Reading { from: None, length: None, at: None, ..source.reading.clone() };
        // A study may read stored copies instead of the files that the source names.
        let tables = source.path.as_deref().into_iter().flat_map(|paths| paths.split(','));
        let others = [&reading.catalogue, &reading.slurm_conf].into_iter().flatten();
        let files: Vec<PathBuf> =
            tables.chain(others.map(String::as_str)).map(input::path).collect();
        let key = format!(
            "{:?} {reading:?} {options:?} {files:?} {:?}",
            source.name, source.side_columns
        );
        Self::new(&key, source.path.as_deref().map(input::path))
            .map_err(|problem| source.error(problem))
    }

    /// Returns the entries of one file of a trace.
    pub(crate) fn of_file(path: PathBuf) -> Option<Self> {
        Self::new("", Some(path)).ok()
    }

    fn new(key: &str, named: Option<PathBuf>) -> Result<Self, String> {
        let folder = match IS_ON.load(Ordering::Relaxed) {
            true => folder_of(|name| std::env::var_os(name), std::env::home_dir())?,
            false => None,
        };
        // Files of one name in different folders would replace each other's entries.
        let absolute = named.as_ref().and_then(|path| std::path::absolute(path).ok());
        let program = (env!("READERS_HASH"), cfg!(feature = "parquet"));
        Ok(Self { folder, key: format!("{program:?} {absolute:?} {key}"), named })
    }

    fn name(&self, variant: &str) -> u128 {
        xxh3_128(format!("{} {variant}", self.key).as_bytes())
    }

    /// Returns an entry, if it is sound and its files are unchanged.
    pub(crate) fn get<T: DeserializeOwned>(&self, variant: &str) -> Option<T> {
        self.get_with_files(variant).map(|it| it.0)
    }

    pub(crate) fn get_with_files<T: DeserializeOwned>(&self, variant: &str) -> Option<(T, Files)> {
        self.folder.as_ref()?.read(self.name(variant))
    }

    /// Returns the most bytes of an entry; `None` if none can be written.
    pub(crate) fn size_max(&self) -> Option<u64> {
        self.folder.as_ref().filter(|it| it.draft().is_ok()).map(|it| it.size_max)
    }

    /// Runs a reader, and stores its result as the variant that `variant_of` names.
    pub(crate) fn fill<T: Serialize>(
        &self,
        parse: impl FnOnce() -> Result<T, TraceError>,
        variant_of: impl FnOnce(&T) -> String,
    ) -> Result<T, TraceError> {
        let parse = || Ok((parse()?, Files::default()));
        self.fill_with_files(parse, |it, _| Some(variant_of(it))).map(|it| it.0)
    }

    /// Does the same for a result with files. It is not stored if `variant_of` names none.
    pub(crate) fn fill_with_files<T: Serialize>(
        &self,
        parse: impl FnOnce() -> Result<(T, Files), TraceError>,
        variant_of: impl FnOnce(&T, &Files) -> Option<String>,
    ) -> Result<(T, Files), TraceError> {
        let Some(folder) = &self.folder else { return parse() };
        let (parsed, seen) = watch::watched(|| {
            // Readers ask whether optional files exist.
            self.named.iter().for_each(|path| watch::note(path, Aspect::Listing));
            parse()
        });
        if let (Ok((value, files)), Some(seen)) = (&parsed, seen)
            && let Some(variant) = variant_of(value, files)
        {
            // A full or read-only folder costs the next run its time, and nothing else.
            if let Err(error) = folder.write(self.name(&variant), &seen, (value, files)) {
                note_problem(folder, &error, files.count() > 0);
            }
        }
        parsed
    }

    /// Returns an entry, or else parses and stores it.
    pub(crate) fn get_or_fill<T: Serialize + DeserializeOwned>(
        &self,
        variant: &str,
        parse: impl FnOnce() -> Result<T, TraceError>,
    ) -> Result<T, TraceError> {
        self.get(variant).map_or_else(|| self.fill(parse, |_| variant.to_owned()), Ok)
    }
}

/// Returns the folder that the environment names; `None` if the cache is off or the user has no home.
fn folder_of(
    variable: impl Fn(&str) -> Option<OsString>,
    home: Option<PathBuf>,
) -> Result<Option<Folder>, String> {
    let variable = |name| variable(name).filter(|value| !value.is_empty());
    let size = variable(SIZE_VARIABLE).map(|text| Bytes::parse(&text.to_string_lossy()));
    let size = size.transpose().map_err(|error| one_line(&format!("{SIZE_VARIABLE}: {error}")))?;
    let path = match variable(FOLDER_VARIABLE).map(PathBuf::from) {
        Some(path) if path.as_os_str() == "off" => None,
        Some(path) if path.is_absolute() => Some(path),
        // `0` or `no` would become a folder wherever a program runs.
        Some(path) => {
            return Err(format!(
                "{FOLDER_VARIABLE}: {path:?} is neither `off` nor an absolute path"
            ));
        }
        None => {
            let caches =
                variable("XDG_CACHE_HOME").map(PathBuf::from).filter(|it| it.is_absolute());
            caches.or(home.map(|home| home.join(".cache"))).map(|it| it.join("fauxmaster"))
        }
    };
    Ok(path.map(|path| Folder { path, size_max: size.unwrap_or(USUAL_SIZE).0 }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_names_the_folder_and_its_size() {
        let of = |set: &[(&str, &str)]| {
            let variable = |name: &str| set.iter().find(|it| it.0 == name).map(|it| it.1.into());
            let folder = folder_of(variable, Some("/home/ann".into()))?;
            Ok::<_, String>(folder.map(|it| (it.path.display().to_string(), it.size_max)))
        };
        let at = |path: &str, size| Ok(Some((path.to_owned(), size)));
        assert_eq!(of(&[]), at("/home/ann/.cache/fauxmaster", 2 << 30));
        assert_eq!(of(&[("XDG_CACHE_HOME", "/x")]), at("/x/fauxmaster", 2 << 30));
        assert_eq!(of(&[(FOLDER_VARIABLE, "/c"), (SIZE_VARIABLE, "1MiB")]), at("/c", 1 << 20));
        assert_eq!(of(&[(FOLDER_VARIABLE, "off")]), Ok(None));
        assert!(of(&[(FOLDER_VARIABLE, "0")]).unwrap_err().contains("neither `off` nor"));
        assert!(of(&[(SIZE_VARIABLE, "big")]).unwrap_err().starts_with(SIZE_VARIABLE));
    }
}
