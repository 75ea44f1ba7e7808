//! Tests of the importer through its public interface, and their helpers.
#![cfg(test)]

mod binds;
mod damage;
mod fields;
mod kubernetes;
mod loading;
mod projects;

use std::fs;
use std::path::{Path, PathBuf};

use cell::{Bytes, MilliCpu};
use compose::{Imported, Level, Options, import};
use serde_json::Value;

/// Projects in `tests/files`, each by its main file.
const SAMPLES: [&str; 9] = [
    "shop/compose.yaml",
    "migration/compose.yaml",
    "override/compose.yaml",
    "include/compose.yaml",
    "gpu/compose.yaml",
    "global/compose.yaml",
    "socket/compose.yaml",
    "legacy/docker-compose.yml",
    "forms/compose.yaml",
];

fn sample(name: &str) -> PathBuf {
    Path::new("tests/files").join(name)
}

fn options(file: PathBuf) -> Options {
    Options {
        files: vec![file],
        project: Some("p".into()),
        user: "ann".into(),
        priority: 200,
        cpu: Some(MilliCpu(500)),
        ram: Some(Bytes(256 << 20)),
        ..Options::default()
    }
}

/// Imports a folder with these files. An error comes as its message, without the folder's path.
fn folder(
    files: &[(&str, impl AsRef<[u8]>)],
    change: impl FnOnce(&mut Options),
) -> Result<Imported, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let mut options = options(folder.path().into());
    change(&mut options);
    import(&options)
        .map_err(|it| it.to_string().replace(&format!("{}/", folder.path().display()), ""))
}

fn file(text: &str) -> Result<Imported, String> {
    folder(&[("compose.yaml", text)], |_| {})
}

/// Returns a file whose service `a` has an image, and these fields from line 4 on.
fn service(fields: &str) -> String {
    format!("services:\n  a:\n    image: i\n    {}\n", fields.replace('\n', "\n    "))
}

/// Returns the job of a service as a cell reads it.
fn job(imported: &Imported, service: &str) -> Value {
    let file = imported.jobs.iter().find(|job| job.name == format!("p-{service}")).unwrap();
    let jobs = jobfile::jobs_in("job", &file.text).unwrap();
    assert_eq!(jobs.len(), 1);
    serde_json::to_value(&jobs[0].spec).unwrap()
}

fn names(imported: &Imported) -> String {
    imported.jobs.iter().map(|job| job.name.as_str()).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn says(imported: &Imported, level: Level, field: &str, words: &str) {
    let field = format!("services.{field}");
    let mut all = imported.findings.iter();
    let is_said = all.any(|it| it.level == level && it.field == field && it.text.contains(words));
    assert!(is_said, "{level} {field} {words:?}: {:?}", imported.findings);
}

#[track_caller]
fn fails(result: Result<Imported, String>, words: &str) {
    let error = result.unwrap_err();
    assert!(error.contains(words), "{words:?}: {error}");
}
