//! The input files of a study: their checksums, and their copies in the study's folder.
//!
//! Inputs may be private, so the folder has them only with `--with-inputs`. A data frame exists nowhere else, so without that
//! option it is kept in the user's cache folder, where other processes and later commands find it.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use traces::input::{Substitute, input_path};
use warnings::problem;

use super::plan::Plan;
use super::report::{is_inside, rename_to_backup};
use super::results::Records;
use crate::folder::{DRAFT, remove};
use crate::number::counted;

/// The subfolder with the copies of input files.
const INPUTS: &str = "inputs";

/// The subfolder with the data frames. A study's options name a data frame by its path from the study's folder.
pub(super) const FRAMES: &str = "data-frames";

/// Maximum number of files that a message names. The manifest lists all.
const NAMED_MAX: usize = 20;

/// A file that the runs of a study read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Input {
    /// The path as the study or its code has it.
    pub path: String,
    pub sha256: String,
    pub kind: Kind,
    /// The path of its copy within the study's folder, if it is stored.
    pub copy: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    DataFrame,
    /// A trace, or another file that an option names.
    OfOption,
    /// A file that a policy or a metric function opens.
    OfCode,
}

/// Returns the SHA-256 of a regular file of any size.
pub(super) fn sha256_of_file(path: &Path) -> io::Result<String> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is no regular file"));
    }
    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?);
    let mut hash = Sha256::new();
    while let part @ [_, ..] = file.fill_buf()? {
        hash.update(part);
        let length = part.len();
        file.consume(length);
    }
    Ok(hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect())
}

/// Returns the place of a file's copy. The copies keep the names and the folder structure, which readers depend on.
fn copy_of(path: &Path) -> PathBuf {
    let mut copy = PathBuf::from(INPUTS);
    let mut depth = 0;
    for part in path.components() {
        match part {
            Component::CurDir | Component::Prefix(_) => {}
            Component::RootDir => copy.push("_root"),
            Component::ParentDir if depth == 0 => copy.push("_parent"),
            Component::ParentDir => {
                copy.pop();
                depth -= 1;
            }
            Component::Normal(name) if name == "~" => copy.push("_home"),
            Component::Normal(name) => {
                copy.push(name);
                depth += 1;
            }
        }
    }
    copy
}

/// Returns the user's own folder for the data frames that no study's folder holds. `FAUXMASTER_CACHE=off` does not apply to
/// them, because they cannot be made again.
fn private_frames() -> Option<PathBuf> {
    let named =
        |variable| std::env::var_os(variable).map(PathBuf::from).filter(|it| it.is_absolute());
    let caches = || named("XDG_CACHE_HOME").or_else(|| Some(std::env::home_dir()?.join(".cache")));
    let cache = named("FAUXMASTER_CACHE").or_else(|| Some(caches()?.join("fauxmaster")))?;
    Some(cache.join(FRAMES))
}

/// Lets readers find data frames: first in the folder where the host has written them, then in the study's folder, and then
/// among the user's own.
pub(super) fn frames_in(folder: &Path, of_host: Option<PathBuf>) -> Substitute {
    let places: Vec<PathBuf> =
        of_host.into_iter().chain([folder.join(FRAMES)]).chain(private_frames()).collect();
    Arc::new(move |path| {
        let name = path.strip_prefix(FRAMES).ok()?;
        places.iter().map(|place| place.join(name)).find(|file| file.is_file())
    })
}

/// Lets readers find the data frames and the copies in a study's folder, instead of the originals.
pub(super) fn copies_in(folder: &Path, inputs: &[Input]) -> Substitute {
    let frames = frames_in(folder, None);
    let of_options = inputs.iter().filter(|input| input.kind == Kind::OfOption);
    let copies: Vec<PathBuf> = of_options.filter_map(|input| input.existing_copy(folder)).collect();
    let folder = folder.to_owned();
    Arc::new(move |path| {
        let place = folder.join(copy_of(path));
        let is_stored =
            !path.as_os_str().is_empty() && copies.iter().any(|copy| copy.starts_with(&place));
        frames(path).or(is_stored.then_some(place))
    })
}

/// Lets readers fall back on a study's folder: on its data frames, and on its copy of each file that does not exist here.
pub(super) fn or_stored_in(folder: &Path, first: Substitute) -> Substitute {
    let frames = frames_in(folder, None);
    let folder = folder.to_owned();
    Arc::new(move |path| {
        let is_missing = || path.file_name().is_some() && !original_of(path).exists();
        let copy = || Some(folder.join(copy_of(path))).filter(|copy| copy.exists() && is_missing());
        first(path).or_else(|| frames(path)).or_else(copy)
    })
}

/// Returns the place of a file outside any study's folder. [`input_path`] would ask the substitute.
pub(super) fn original_of(path: &Path) -> PathBuf {
    match path.strip_prefix("~").ok().zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest),
        None => path.to_owned(),
    }
}

impl Input {
    /// Describes a file that the options of a study name.
    pub(super) fn of_option(
        path: &Path,
        frames: &Substitute,
        is_stored: bool,
    ) -> anyhow::Result<Self> {
        let name = path.to_string_lossy().into_owned();
        let frame = frames(path);
        let (kind, copy) = match frame {
            Some(_) if path.starts_with(FRAMES) => {
                (Kind::DataFrame, is_stored.then(|| name.clone()))
            }
            Some(_) | None => {
                (Kind::OfOption, is_stored.then(|| copy_of(path).to_string_lossy().into_owned()))
            }
        };
        let original =
            frame.or_else(|| path.to_str().map(input_path)).unwrap_or_else(|| path.to_owned());
        let sha256 = sha256_of_file(&original).with_context(|| format!("cannot read `{name}`"))?;
        Ok(Self { path: name, sha256, kind, copy })
    }

    /// Lets the folder hold a data frame if it is stored among these earlier inputs, whose copy may be the only one.
    pub(super) fn keep_frame_of(&mut self, earlier: &[Self]) {
        let is_same = |other: &Self| other.path == self.path && other.copy.is_some();
        if self.kind == Kind::DataFrame && earlier.iter().any(is_same) {
            self.copy = Some(self.path.clone());
        }
    }

    /// Returns where a data frame lies among the user's own.
    fn private_copy(&self) -> Option<PathBuf> {
        let name = Path::new(&self.path).file_name().filter(|_| self.kind == Kind::DataFrame)?;
        Some(private_frames()?.join(name))
    }

    /// Copies a data frame to the user's own, unless it is there.
    fn store_privately(&self, frames: &Substitute) -> anyhow::Result<()> {
        let copy = self.private_copy().context("there is no home folder: set FAUXMASTER_CACHE")?;
        if self.is_at(&copy) {
            return Ok(());
        }
        let write = || -> anyhow::Result<()> {
            let folder = copy.parent().context("it has no folder")?;
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
            let original = frames(Path::new(&self.path)).context("the data frame is gone")?;
            let mut draft = tempfile::Builder::new().prefix(DRAFT).tempfile_in(folder)?;
            io::copy(&mut File::open(original)?, &mut draft)?;
            ensure!(self.is_at(draft.path()), "it has changed since the study read it");
            draft.persist(&copy)?;
            Ok(())
        };
        write().with_context(|| {
            format!("cannot write `{}`; FAUXMASTER_CACHE can name another folder", copy.display())
        })
    }

    /// Whether the copy that a stored list names lies within the study's folder.
    pub(super) fn is_sound(&self) -> bool {
        self.copy.as_deref().is_none_or(is_inside)
    }

    fn existing_copy(&self, folder: &Path) -> Option<PathBuf> {
        Some(folder.join(self.copy.as_ref()?)).filter(|copy| copy.is_file())
    }

    pub(super) fn is_at(&self, path: &Path) -> bool {
        sha256_of_file(path).is_ok_and(|found| found == self.sha256)
    }
}

/// Returns the files that the code has read in these runs. A file that changed meanwhile appears once for each content.
pub(super) fn read_by_code(plan: &Plan, records: &Records) -> Vec<Input> {
    let files = records
        .values()
        .filter(|_| plan.code.is_some())
        .flat_map(|record| record.header().reads.files);
    let inputs = files.filter_map(|(path, sha256)| {
        let copy =
            plan.stores_inputs.then(|| copy_of(Path::new(&path)).to_string_lossy().into_owned());
        Some(Input { path, sha256: sha256?, kind: Kind::OfCode, copy })
    });
    inputs.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The copies of input files in a study's folder.
pub(super) struct Copies<'a> {
    pub folder: &'a Path,
    /// The inputs of the study that the folder held before.
    pub earlier: Vec<Input>,
    pub note: &'a dyn Fn(&str),
}

impl Copies<'_> {
    /// Copies a file into the folder, if it is to be stored and is not there yet. Any other data frame goes to the user's own.
    pub(super) fn store(&self, input: &Input, frames: &Substitute) -> anyhow::Result<()> {
        let Some(copy) = input.copy.as_ref().map(|name| self.folder.join(name)) else {
            return match input.kind {
                Kind::DataFrame => input
                    .store_privately(frames)
                    .context("cannot keep a data frame outside the study's folder"),
                Kind::OfOption | Kind::OfCode => Ok(()),
            };
        };
        if input.is_at(&copy) {
            return Ok(());
        }

        let write = || {
            user_files::check_output(&copy)?;
            let original =
                frames(Path::new(&input.path)).unwrap_or_else(|| input_path(&input.path));
            let draft = tempfile::Builder::new().prefix(DRAFT).tempfile_in(self.folder)?;
            fs::copy(original, &draft)?;
            user_files::keep_mode(&copy, draft.as_file())?;
            ensure!(input.is_at(draft.path()), "it has changed since the study read it");

            let is_ours = |earlier: &Input| earlier.copy == input.copy && earlier.is_at(&copy);
            if copy.exists() && !self.earlier.iter().any(is_ours) {
                let backup = rename_to_backup(&copy)?;
                (self.note)(&format!(
                    "`{}` is not as the study wrote it, and is kept as `{backup}`",
                    copy.display()
                ));
            }
            copy.parent().map_or(Ok(()), fs::create_dir_all)?;
            draft.persist(&copy)?;
            Ok(())
        };
        write().with_context(|| format!("cannot store `{}` in the study's folder", input.path))
    }

    /// Removes the earlier copies that the study does not store any more, unless they were edited or are now its originals.
    pub(super) fn remove_all_but(&self, inputs: &[Input]) -> anyhow::Result<()> {
        let originals: Vec<PathBuf> =
            inputs.iter().filter_map(|input| input_path(&input.path).canonicalize().ok()).collect();
        for earlier in &self.earlier {
            if inputs.iter().all(|input| input.copy != earlier.copy)
                && let Some(copy) = earlier.existing_copy(self.folder)
                && earlier.is_at(&copy)
                && !originals.contains(&copy.canonicalize()?)
                && user_files::check_output(&copy).is_ok()
            {
                remove(&copy)?;
                let above = copy.ancestors().skip(1).take_while(|&above| above != self.folder);
                // This stops at the first folder that is not empty.
                let _ = above.into_iter().try_for_each(fs::remove_dir);
            }
        }
        Ok(())
    }
}

/// Says what the folder holds beside results, and what it lacks. The text is empty if the study needs nothing else.
/// `with_inputs` is the option `--with-inputs` as the reader would write it.
pub(super) fn contents(
    plan: &Plan,
    inputs: &[Input],
    records: &Records,
    with_inputs: &str,
) -> String {
    let count = |is_counted: fn(&Input) -> bool| {
        inputs
            .iter()
            .filter(|input| is_counted(input))
            .map(|input| &input.path)
            .collect::<BTreeSet<_>>()
            .len()
    };
    let frame_count = count(|input| input.kind == Kind::DataFrame && input.copy.is_some());
    let copy_count = count(|input| input.kind != Kind::DataFrame && input.copy.is_some());
    let lacking = [
        (count(|input| input.kind == Kind::DataFrame && input.copy.is_none()), "data frame"),
        (count(|input| input.kind != Kind::DataFrame && input.copy.is_none()), "input file"),
    ];
    let lacking =
        lacking.into_iter().filter(|it| it.0 > 0).map(|(count, noun)| counted(count, noun));
    let lacking = Vec::from_iter(lacking).join(" and ");

    let held = [
        plan.code.as_ref().map(|_| "the Python code".to_owned()),
        (frame_count > 0).then(|| counted(frame_count, "data frame")),
        (copy_count > 0).then(|| counted(copy_count, "input file")),
    ];
    let mut sentences = Vec::new();
    match &held.into_iter().flatten().collect::<Vec<_>>()[..] {
        [] => {}
        [only] => sentences.push(format!("The folder holds {only}.")),
        [first @ .., last] => {
            sentences.push(format!("The folder holds {} and {last}.", first.join(", ")))
        }
    }
    if !lacking.is_empty() {
        let advice = if plan.stores_inputs {
            String::new()
        } else {
            format!("; add {with_inputs} to store a copy")
        };
        sentences.push(format!("The folder has only the checksum of {lacking}{advice}."));
    }
    sentences.extend(plan.code.iter().flat_map(|code| code.gaps.clone()));
    let runs_of_code = records.values().filter(|_| plan.code.is_some());
    let untracked: BTreeSet<String> =
        runs_of_code.flat_map(|record| record.header().reads.untracked).collect();
    if !untracked.is_empty() {
        let reasons = Vec::from_iter(untracked).join(", and ").replace(char::is_control, " ");
        sentences.push(format!(
            "The folder may be incomplete, and some runs are never reused, because {reasons}."
        ));
    }
    sentences.join(" ")
}

/// Compares the input files with their checksums before a study is verified, and notes those that have changed.
///
/// # Errors
/// If files are missing. The message names them.
pub(super) fn check(folder: &Path, inputs: &[Input], note: &dyn Fn(&str)) -> anyhow::Result<()> {
    let mut missing = BTreeSet::new();
    for input in inputs {
        let copy = input.existing_copy(folder).or_else(|| input.private_copy());
        let file = copy.unwrap_or_else(|| input_path(&input.path));
        if !file.is_file() {
            missing.insert(format!("`{}` (SHA-256 {})", input.path, input.sha256));
        } else if !input.is_at(&file) {
            note(&format!(
                "warning: the input file `{}` has changed since the study ran",
                file.display()
            ));
        }
    }

    let named: Vec<&str> = missing.iter().take(NAMED_MAX).map(String::as_str).collect();
    let others =
        if missing.len() > NAMED_MAX { ", and others that `manifest.json` lists" } else { "" };
    ensure!(
        missing.is_empty(),
        problem!(
            Unreadable,
            "cannot find {file_count} of the study: {files}{others}; relative paths start at the working directory, and the study's author \
         can store all input files in its folder by adding the option {--with-inputs}",
            file_count = counted(missing.len(), "input file"),
            files = named.join(", "),
            others
        )
    );
    Ok(())
}
