//! Files as they are submitted to a cell: read whole, with every field in range.

use std::io::{self, Read};
use std::path::Path;
use std::string::FromUtf8Error;

use cell::spec::{JobSpec, MachineSpec, SpecError};
use cell::{JobKind, UserId};
use encoding_rs::{Encoding, UTF_8};

use crate::{Contents, Entry, Place, Words, parse, runs};

/// Longest file of jobs or machines, in MiB. A limit of this crate: four times the longest request.
const MIB_MAX: u64 = 64;

/// Job or alloc set in a file.
#[derive(Clone, Debug)]
pub struct Job {
    /// The spec, perhaps without an owner.
    pub spec: Box<JobSpec>,
    /// Whether the spec is that of an alloc set.
    pub is_alloc_set: bool,
    /// Reason why no real machine could run it, with file, line and field; `None`: some could. Fake
    /// machines run any job.
    pub why_not: Option<String>,
    /// Place in the file.
    pub place: Place,
}

/// Makes `user` the owner of a spec that names none.
#[must_use]
pub fn owned(mut spec: JobSpec, user: &str) -> JobSpec {
    if spec.user.is_empty() {
        user.clone_into(&mut spec.user);
    }
    spec
}

/// Reads the jobs of a file, at least one; `-` is the standard input. Alloc sets come first, so that
/// they exist before the jobs that run in them.
///
/// # Errors
/// If the file cannot be read or holds anything else. The message is one line that names the file,
/// and line and field if there are any.
pub fn read_jobs(path: &Path) -> Result<Vec<Job>, String> {
    let (file, contents) = read(path)?;
    checked(&file, contents)
}

/// Reads the jobs of a text, as [`read_jobs`] does. `file` is its name in messages.
///
/// # Errors
/// As for [`read_jobs`].
pub fn jobs_in(file: &str, text: &str) -> Result<Vec<Job>, String> {
    checked(file, parse(text, Words::AsYaml).map_err(|fault| format!("{file}:{fault}"))?)
}

fn checked(file: &str, contents: Contents) -> Result<Vec<Job>, String> {
    let Contents { machines, alloc_sets, jobs } = contents;
    if !machines.is_empty() {
        let problem = "machines are not jobs: `borgcfg machines add` takes them";
        return Err(format!("{file}: field `machines`: {problem}"));
    }
    if alloc_sets.is_empty() && jobs.is_empty() {
        return Err(format!("{file}: the file holds no job"));
    }
    let all = alloc_sets.into_iter().map(|set| (set, JobKind::AllocSet));
    all.chain(jobs.into_iter().map(|job| (job, JobKind::Job)))
        .map(|(job, kind)| check_job(file, job, kind))
        .collect()
}

/// Reads the only job of a file, as [`read_jobs`] does.
///
/// # Errors
/// As for [`read_jobs`], and if the file holds several jobs.
pub fn read_job(path: &Path) -> Result<Job, String> {
    one(path, read_jobs(path)?)
}

/// Returns the only job of a file.
///
/// # Errors
/// If the file holds several jobs.
pub fn one(path: &Path, mut jobs: Vec<Job>) -> Result<Job, String> {
    match (jobs.pop(), jobs.len()) {
        (Some(job), 0) => Ok(job),
        (_, more) => {
            let file = path.display();
            Err(format!("{file}: the file holds {} jobs, and `fits` takes one", more + 1))
        }
    }
}

/// Reads the machines of a file, at least one; `-` is the standard input.
///
/// # Errors
/// As for [`read_jobs`].
pub fn read_machines(path: &Path) -> Result<Vec<MachineSpec>, String> {
    let (file, Contents { machines, alloc_sets, jobs }) = read(path)?;
    if !alloc_sets.is_empty() || !jobs.is_empty() || machines.is_empty() {
        return Err(format!("{file}: the file has to hold a list `machines`, and nothing else"));
    }
    let check = |Entry { lines, spec }: Entry<MachineSpec>| {
        let entry = format!("machine {}", spec.name);
        let place = Place::InFile { file: file.clone(), lines, entry };
        cell::spec::read_machine(&spec).map_err(|error| place.message(error))?;
        Ok(spec)
    };
    machines.into_iter().map(check).collect()
}

/// Reads a file. Returns its name in messages, too.
fn read(path: &Path) -> Result<(String, Contents), String> {
    let (file, text) = read_text(path)?;
    let contents = parse(&text, Words::AsYaml).map_err(|fault| format!("{file}:{fault}"))?;
    Ok((file, contents))
}

/// Returns the name of a file in messages, and its text. `-` is standard input.
///
/// # Errors
/// If it cannot be read, is too long, or is neither UTF-8 nor UTF-16.
pub fn read_text(path: &Path) -> Result<(String, String), String> {
    let (file, bytes) = match path.to_str() {
        Some("-") => {
            user_files::note_input(path);
            ("standard input".to_owned(), read_up_to(io::stdin().lock(), MIB_MAX))
        }
        _ => {
            let read = user_files::open(path).and_then(|file| read_up_to(file, MIB_MAX));
            (path.display().to_string(), read)
        }
    };
    let bytes = bytes.map_err(|error| format!("{file}: {error}"))?;
    let text = text(bytes).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        format!("{file}:{line}: not UTF-8")
    })?;
    Ok((file, text))
}

/// Decodes UTF-8, or UTF-16 that begins with a byte order mark, as Windows saves it.
fn text(bytes: Vec<u8>) -> Result<String, FromUtf8Error> {
    match Encoding::for_bom(&bytes) {
        Some((utf16, _)) if utf16 != UTF_8 => Ok(utf16.decode(&bytes).0.into_owned()),
        _ => String::from_utf8(bytes),
    }
}

/// Reads the whole input, or fails if it is longer than `mib_max` MiB: some files, such as
/// `/dev/zero`, have no end.
///
/// # Errors
/// If the input is longer, or cannot be read.
pub fn read_up_to(input: impl Read, mib_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take((mib_max << 20) + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > mib_max << 20 {
        let problem = format!("it is longer than {mib_max} MiB");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, problem));
    }
    Ok(bytes)
}

/// Checks that the fields of a spec are in range. The owner may still be missing.
pub(crate) fn check_ranges(spec: &JobSpec, kind: JobKind) -> Result<(), SpecError> {
    cell::spec::read_job(&owned(spec.clone(), "somebody"), kind, UserId(0), None).map(drop)
}

/// Checks an entry of a file, and notes whether a real machine could run it.
fn check_job(file: &str, job: Entry<JobSpec>, kind: JobKind) -> Result<Job, String> {
    let Entry { lines, spec } = job;
    let is_alloc_set = kind == JobKind::AllocSet;
    let entry = format!("{} {}", if is_alloc_set { "alloc set" } else { "job" }, spec.name);
    let place = Place::InFile { file: file.to_owned(), lines, entry };
    check_ranges(&spec, kind).map_err(|error| place.message(error))?;
    let why_not = runs::check(&spec, kind).err().map(|error| place.message(error));
    Ok(Job { spec: Box::new(spec), is_alloc_set, why_not, place })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved(text: &str) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        file
    }

    #[test]
    fn a_field_out_of_range_is_named_by_file_line_and_entry() {
        let file = saved("---\nname: web\npriority: 451\nlimit: {cpu: 1}\n");
        let path = file.path().display();
        let expected = format!("{path}:3: job web: field `priority`: 451 is above 450");
        assert_eq!(read_jobs(file.path()).unwrap_err(), expected);
    }

    #[test]
    fn what_no_machine_could_run_is_named_with_its_field() {
        let check = |text: &str, line: u64, field: &str| {
            let file = saved(&format!("name: web\npriority: 1\n{text}"));
            let error = read_job(file.path()).unwrap().why_not.unwrap();
            assert!(error.contains(&format!(":{line}: job web: field `{field}`: ")), "{error}");
        };
        check("limit: {ram: 32MiB}", 1, "run.command");
        check("limit: {ram: 32}\nrun: {command: [a]}", 3, "limit.ram");
        check("limit: {cpu: 1m}\nrun: {command: [a]}", 3, "limit.cpu");
        let own = "limit: {}\nrun: {command: [a]}\ntasks: [{index: 0, limit: {ram: 1MiB}}]";
        check(own, 5, "tasks[0].limit.ram");
        let image = saved("name: a\npriority: 1\nlimit: {cpu: 1}\ncontainer: {image: busybox}");
        assert_eq!(read_job(image.path()).unwrap().why_not, None);
    }

    #[test]
    fn one_job_is_read_in_either_form_and_two_are_refused() {
        let job = "{name: web, priority: 1, limit: {cpu: 1}}";
        let read = |text: &str| read_job(saved(text).path());
        assert_eq!(read(&format!("jobs: [{job}]")).unwrap().spec, read(job).unwrap().spec);
        assert!(read(&format!("jobs: [{job}, {job}]")).unwrap_err().contains("holds 2 jobs"));
    }

    #[test]
    fn a_file_may_be_saved_as_utf_16() {
        let job = "name: web\r\npriority: 1\r\nlimit: {cpu: 1}\r\n";
        let file = saved("");
        let utf16: Vec<u8> = "\u{feff}"
            .encode_utf16()
            .chain(job.encode_utf16())
            .flat_map(u16::to_le_bytes)
            .collect();
        std::fs::write(file.path(), utf16).unwrap();
        let spec = |path: &Path| read_job(path).unwrap().spec;
        assert_eq!(spec(file.path()), spec(saved(job).path()));
        assert_eq!(read_job(file.path()).unwrap().spec.name, "web");
    }

    #[test]
    fn not_more_is_read_than_is_allowed() {
        assert_eq!(read_up_to(&b"abcd"[..], 1).unwrap(), b"abcd");
        let error = read_up_to(io::repeat(0), 1).unwrap_err();
        assert_eq!(error.to_string(), "it is longer than 1 MiB");
    }
}
