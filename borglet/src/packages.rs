//! Packages: unpacked once for each machine, shared by all tasks, and identified by the hash of
//! their content.
//!
//! In: where a package is, and its SHA-256. Out: the folder with its files, once their hash was
//! checked. In Borg most of a task's start-up time is the installation of packages (EuroSys '15,
//! §3.2). So the master is told which packages a machine has, and prefers machines that have a
//! task's packages.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use cell::borglet::WantedTask;
use cell::container::PackageSpec;
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex, watch};

use crate::own_thread::on_own_thread;
use crate::users::Reader;

/// The packages of a machine.
#[derive(Debug)]
pub(crate) struct Packages {
    folder: PathBuf,
    /// A lock for each hash: tasks that want the same package wait for the first to unpack it.
    busy: Mutex<BTreeMap<String, Arc<Mutex<()>>>>,
    /// Names of the unpacked packages, as placement knows them.
    names: watch::Sender<std::collections::BTreeSet<String>>,
}

impl Packages {
    /// Finds the packages in a folder, and deletes those that were only partly unpacked. A package of a released
    /// borglet, which noted no owners, goes to the owners of the machine's tasks that have it.
    pub(crate) fn open(folder: PathBuf, tasks: &[&WantedTask]) -> anyhow::Result<Self> {
        let mut names = std::collections::BTreeSet::new();
        for entry in fs::read_dir(&folder).with_context(|| format!("{}", folder.display()))? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.contains('.') {
                crate::folder::remove(&entry.path())?;
                continue;
            }
            if !entry.path().join(OWNERS).exists() {
                let has_it = |task: &&&WantedTask| {
                    let mut packages = task.container.iter().flat_map(|it| it.packages.values());
                    packages.any(|it| it.sha256.eq_ignore_ascii_case(&name))
                };
                adopt(&entry.path(), tasks.iter().filter(has_it).map(|task| &*task.user))?;
            }
            // The name by which placement knows the package lies beside its files.
            if let Ok(known) = fs::read_to_string(entry.path().join(NAME_FILE)) {
                names.insert(known);
            }
        }
        let (names, _) = watch::channel(names);
        Ok(Self { folder, busy: Mutex::default(), names })
    }

    /// Returns the names of the unpacked packages, updated as they change.
    pub(crate) fn names(&self) -> watch::Receiver<std::collections::BTreeSet<String>> {
        self.names.subscribe()
    }

    /// Returns the folder with a package's files, and unpacks the package first if needed. Each owner has to be able
    /// to read its source once: otherwise a job could test a guess of another owner's package.
    ///
    /// # Errors
    /// If the package cannot be read, or does not have the expected hash.
    pub(crate) async fn fetch(
        &self,
        name: &str,
        package: &PackageSpec,
        owner: &str,
        reader: &Reader,
    ) -> anyhow::Result<PathBuf> {
        let hash = package.sha256.to_ascii_lowercase();
        let own = Arc::clone(self.busy.lock().await.entry(hash.clone()).or_default());
        let _alone = own.lock().await;
        let place = self.folder.join(&hash);
        let mark = place.join(OWNERS).join(mark_of(owner));
        if !mark.exists() {
            let (from, to, known) =
                (PathBuf::from(&package.from), place.clone(), package.name_in_cell(name));
            let subject = format!("package {name:?}");
            let (kept, reader) = (known.clone(), reader.clone());
            let unpacked = on_own_thread(move || {
                unpack(&from, &to, &hash, &kept, &reader)?;
                anyhow::Ok(fs::write(mark, "")?)
            });
            unpacked.await?.context(subject)?;
            self.names.send_if_modified(|names| names.insert(known));
        }
        Ok(place.join(FILES))
    }
}

const FILES: &str = "files";
const NAME_FILE: &str = "name";
const OWNERS: &str = "owners";

/// Returns the name of the file that shows that an owner has read a package.
fn mark_of(owner: &str) -> String {
    hex(&Sha256::digest(owner))
}

fn adopt<'a>(package: &Path, owners: impl Iterator<Item = &'a str>) -> anyhow::Result<()> {
    let draft = package.join(OWNERS).with_extension("draft");
    crate::folder::make(&draft)?;
    for owner in owners {
        fs::write(draft.join(mark_of(owner)), "")?;
    }
    fs::rename(&draft, package.join(OWNERS)).with_context(|| format!("{}", package.display()))
}

fn unpack(
    from: &Path,
    to: &Path,
    wanted: &str,
    known: &str,
    reader: &Reader,
) -> anyhow::Result<()> {
    ensure!(
        reader.read(|| hash(from))? == wanted,
        "{} does not have the SHA-256 {wanted}: `borglet hash` on the machine prints the one that it has",
        from.display()
    );
    if to.exists() {
        return Ok(());
    }
    let draft = to.with_extension("draft");
    crate::folder::remove(&draft)?;
    if let Err(error) = fill(&draft, from, wanted, reader) {
        crate::folder::remove(&draft)?;
        return Err(error);
    }
    let files = draft.join(FILES);
    fs::write(draft.join(NAME_FILE), known)?;
    fs::create_dir(draft.join(OWNERS))?;
    fs::set_permissions(&draft, fs::Permissions::from_mode(0o755))?;
    open_to_all(&files)?;
    // A package is not checked again once it has its final name, not even after a crash of the
    // machine: so its files have to be on disk before.
    let path_text = || format!("{}", to.display());
    rustix::fs::syncfs(File::open(&draft).with_context(path_text)?).with_context(path_text)?;
    fs::rename(&draft, to).with_context(path_text)?;
    crate::folder::sync_folder(to.parent().unwrap_or(to))
}

/// Puts the files of a package into a new folder, closed to others. It checks the hash of the copy, because whoever
/// owns the source could swap that for a link to other files meanwhile, and back again.
fn fill(draft: &Path, from: &Path, wanted: &str, reader: &Reader) -> anyhow::Result<()> {
    let (files, tarball) = (draft.join(FILES), draft.join("tarball"));
    let made = DirBuilder::new().recursive(true).mode(0o700).create(&files);
    made.with_context(|| format!("{}", files.display()))?;
    let check = |copy: &Path| {
        ensure!(hash(copy)? == wanted, "{} changed while it was being unpacked", from.display());
        Ok(())
    };
    if reader.read(|| fs::metadata(from))?.is_dir() {
        copy(from, &files, reader)?;
        return check(&files);
    }
    copy_file(from, &tarball, reader).with_context(|| format!("{}", from.display()))?;
    check(&tarball)?;
    let mut archive = tar::Archive::new(plain(File::open(&tarball)?)?);
    archive.set_preserve_ownerships(false);
    archive.set_preserve_permissions(false);
    archive.unpack(&files).with_context(|| format!("{} is not a tarball", from.display()))?;
    Ok(fs::remove_file(tarball)?)
}

/// Opens a file, but no device or named pipe, which might never end.
fn open_file(path: &Path) -> io::Result<File> {
    let check = |about: fs::Metadata| match about.is_file() {
        true => Ok(()),
        false => Err(io::Error::other("is neither a file nor a folder")),
    };
    // Some devices act as soon as they are opened.
    check(fs::metadata(path)?)?;
    let flags = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    let file = File::options().read(true).custom_flags(flags).open(path)?;
    check(file.metadata()?).map(|()| file)
}

fn copy_file(from: &Path, to: &Path, reader: &Reader) -> io::Result<()> {
    let mut from = reader.read(|| open_file(from))?;
    let mode = 0o600 | (from.metadata()?.permissions().mode() & 0o100);
    let mut to = File::options().write(true).create_new(true).mode(mode).open(to)?;
    io::copy(&mut from, &mut to).map(drop)
}

/// Returns the content of a tarball, decompressed if it is gzipped.
fn plain(mut file: File) -> anyhow::Result<Box<dyn Read>> {
    let mut magic = [0; 2];
    let count = file.read(&mut magic)?;
    io::Seek::rewind(&mut file)?;
    Ok(match (count, magic) {
        (2, [0x1f, 0x8b]) => Box::new(flate2::read::MultiGzDecoder::new(file)),
        _ => Box::new(io::BufReader::new(file)),
    })
}

fn copy(from: &Path, to: &Path, reader: &Reader) -> anyhow::Result<()> {
    for entry in reader.read(|| entries(from))? {
        let (source, target) = (from.join(&entry), to.join(&entry));
        let path_text = || format!("{}", source.display());
        let kind = reader.read(|| fs::symlink_metadata(&source)).with_context(path_text)?;
        if kind.is_dir() {
            fs::create_dir(&target).with_context(path_text)?;
            copy(&source, &target, reader)?;
        } else if kind.is_symlink() {
            let link = reader.read(|| fs::read_link(&source))?;
            std::os::unix::fs::symlink(link, &target).with_context(path_text)?;
        } else if kind.is_file() {
            copy_file(&source, &target, reader).with_context(path_text)?;
        }
    }
    Ok(())
}

/// Lets all users read the files of a package, and run those that their owner may run: each owner
/// has another user. Other users may not write to them, and no set-user-id bits stay.
fn open_to_all(path: &Path) -> anyhow::Result<()> {
    let path_text = || format!("{}", path.display());
    let found = fs::symlink_metadata(path).with_context(path_text)?;
    if !found.is_dir() && !found.is_file() {
        return Ok(());
    }
    let is_run = found.is_dir() || found.permissions().mode() & 0o100 != 0;
    let mode = if is_run { 0o755 } else { 0o644 };
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).with_context(path_text)?;
    if found.is_dir() {
        for entry in entries(path)? {
            open_to_all(&path.join(entry))?;
        }
    }
    Ok(())
}

fn entries(folder: &Path) -> anyhow::Result<Vec<std::ffi::OsString>> {
    let path_text = || format!("{}", folder.display());
    let mut names = Vec::new();
    for entry in fs::read_dir(folder).with_context(path_text)? {
        names.push(entry.with_context(path_text)?.file_name());
    }
    names.sort();
    Ok(names)
}

/// Returns the SHA-256 of a package. For a tarball this is the hash of its bytes. For a folder it
/// covers a line `KIND MODE SIZE PATH` for each entry, in the order of paths, followed by the
/// file's bytes or the link's target. Kinds are `d`, `f` and `l`; the mode is `x` for files that
/// their owner may execute, else `-`.
///
/// # Errors
/// If the package cannot be read.
pub(crate) fn hash(path: &Path) -> anyhow::Result<String> {
    let mut sum = Sha256::new();
    let path_text = || format!("{}", path.display());
    if fs::metadata(path).with_context(path_text)?.is_dir() {
        hash_folder(path, Path::new(""), &mut sum)?;
    } else {
        io::copy(&mut open_file(path).with_context(path_text)?, &mut Summed(&mut sum))
            .with_context(path_text)?;
    }
    Ok(hex(&sum.finalize()))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn hash_folder(top: &Path, inside: &Path, sum: &mut Sha256) -> anyhow::Result<()> {
    for entry in entries(&top.join(inside))? {
        let path = inside.join(&entry);
        let full = top.join(&path);
        let path_text = || format!("{}", full.display());
        let kind = fs::symlink_metadata(&full).with_context(path_text)?;
        let mut line = |kind: &str, mode: &str, size: u64| {
            sum.update(format!("{kind} {mode} {size} "));
            sum.update(path.as_os_str().as_bytes());
            sum.update("\n");
        };
        if kind.is_dir() {
            line("d", "-", 0);
            hash_folder(top, &path, sum)?;
        } else if kind.is_symlink() {
            let target = fs::read_link(&full).with_context(path_text)?;
            line("l", "-", target.as_os_str().len() as u64);
            sum.update(target.as_os_str().as_bytes());
        } else if kind.is_file() {
            let mode = if kind.permissions().mode() & 0o100 == 0 { "-" } else { "x" };
            line("f", mode, kind.len());
            io::copy(&mut open_file(&full).with_context(path_text)?, &mut Summed(sum))
                .with_context(path_text)?;
        }
    }
    Ok(())
}

struct Summed<'a>(&'a mut Sha256);

impl Write for Summed<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tarball(folder: &Path) -> PathBuf {
        let path = folder.join("tools.tar.gz");
        let file = File::create(&path).unwrap();
        let mut archive =
            tar::Builder::new(flate2::write::GzEncoder::new(file, flate2::Compression::fast()));
        let mut header = tar::Header::new_gnu();
        header.set_size(2);
        header.set_mode(0o4700);
        header.set_cksum();
        archive.append_data(&mut header, "bin/run", &b"hi"[..]).unwrap();
        archive.into_inner().unwrap().finish().unwrap();
        path
    }

    fn spec(from: &Path, sha256: &str) -> PackageSpec {
        PackageSpec { from: from.to_string_lossy().into_owned(), sha256: sha256.to_owned() }
    }

    impl Packages {
        async fn get(&self, name: &str, package: &PackageSpec) -> anyhow::Result<PathBuf> {
            self.fetch(name, package, "ann", &Reader::default()).await
        }
    }

    fn packages(folder: &Path) -> Packages {
        let place = folder.join("packages");
        fs::create_dir_all(&place).unwrap();
        Packages::open(place, &[]).unwrap()
    }

    #[tokio::test]
    async fn a_tarball_is_unpacked_once_for_all_users_and_gives_no_rights() {
        let folder = tempfile::tempdir().unwrap();
        let from = tarball(folder.path());
        let packages = packages(folder.path());
        let spec = spec(&from, &hash(&from).unwrap().to_uppercase());
        let place = packages.get("tools", &spec).await.unwrap();
        assert_eq!(fs::read(place.join("bin/run")).unwrap(), b"hi");
        let mode = fs::metadata(place.join("bin/run")).unwrap().permissions().mode();
        assert_eq!(mode & 0o7777, 0o755, "{mode:o}");
        assert_eq!(packages.names().borrow().len(), 1);
        // The package is unpacked already, so its source is not needed.
        fs::remove_file(&from).unwrap();
        assert_eq!(packages.get("tools", &spec).await.unwrap(), place);
        packages.fetch("tools", &spec, "bob", &Reader::default()).await.unwrap_err();
        let again = Packages::open(folder.path().join("packages"), &[]).unwrap();
        assert_eq!(*again.names().borrow(), *packages.names().borrow());
    }

    #[tokio::test]
    async fn a_package_of_a_released_borglet_stays_only_with_the_owners_of_its_tasks() {
        let folder = tempfile::tempdir().unwrap();
        let from = tarball(folder.path());
        let spec = spec(&from, &hash(&from).unwrap());
        let files = packages(folder.path()).get("tools", &spec).await.unwrap();
        fs::remove_dir_all(files.with_file_name(OWNERS)).unwrap();
        fs::remove_file(&from).unwrap();
        let mut task = crate::journal::tests::record(1, "").task.clone();
        let container = serde_json::json!({ "packages": { "tools": spec } });
        task.container = Some(serde_json::from_value(container).unwrap());
        let upgraded = Packages::open(folder.path().join("packages"), &[&task]).unwrap();
        assert_eq!(upgraded.get("tools", &spec).await.unwrap(), files);
        upgraded.fetch("tools", &spec, "bob", &Reader::default()).await.unwrap_err();
    }

    #[tokio::test]
    async fn another_hash_is_refused_and_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let from = tarball(folder.path());
        let packages = packages(folder.path());
        let error = packages.get("tools", &spec(&from, &"0".repeat(64))).await.unwrap_err();
        let said = format!("{error:#}");
        assert!(said.contains("package \"tools\"") && said.contains("SHA-256"), "{said}");
        assert!(!said.contains(&hash(&from).unwrap()), "{said}");
        assert_eq!(fs::read_dir(folder.path().join("packages")).unwrap().count(), 0);
        let gone = packages.get("tools", &spec(Path::new("/nowhere"), &"0".repeat(64))).await;
        assert!(format!("{:#}", gone.unwrap_err()).contains("/nowhere"));
        let endless = packages.get("tools", &spec(Path::new("/dev/zero"), &"0".repeat(64))).await;
        assert!(format!("{:#}", endless.unwrap_err()).contains("neither a file nor a folder"));
    }

    #[test]
    fn a_source_that_was_swapped_after_its_check_is_refused_and_its_copy_stays_closed() {
        let (source, packages) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let checked = hash(source.path()).unwrap();
        for (name, from) in [("a", tarball(source.path())), ("b", source.path().to_owned())] {
            let draft = packages.path().join(name);
            assert!(
                fill(&draft, &from, &checked, &Reader::default())
                    .unwrap_err()
                    .to_string()
                    .contains("changed")
            );
            assert_eq!(fs::metadata(draft).unwrap().permissions().mode() & 0o077, 0);
        }
    }

    #[tokio::test]
    async fn a_folder_is_a_package_too_and_each_change_of_it_is_another() {
        let folder = tempfile::tempdir().unwrap();
        let from = folder.path().join("src");
        fs::create_dir_all(from.join("bin")).unwrap();
        fs::write(from.join("bin/run"), "hi").unwrap();
        fs::set_permissions(from.join("bin/run"), fs::Permissions::from_mode(0o600)).unwrap();
        std::os::unix::fs::symlink("run", from.join("bin/link")).unwrap();
        let first = hash(&from).unwrap();
        let packages = packages(folder.path());
        let place = packages.get("tools", &spec(&from, &first)).await.unwrap();
        assert_eq!(hash(&place).unwrap(), first);
        let mode = fs::metadata(place.join("bin/run")).unwrap().permissions().mode();
        assert_eq!(mode & 0o7777, 0o644, "{mode:o}");
        fs::set_permissions(from.join("bin/run"), fs::Permissions::from_mode(0o755)).unwrap();
        let second = hash(&from).unwrap();
        fs::rename(from.join("bin/run"), from.join("bin/walk")).unwrap();
        let third = hash(&from).unwrap();
        assert!(first != second && second != third && first != third);
    }
}
