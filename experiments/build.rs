//! Passes the commit that the program is built from to the compiler, for the manifest of a report.
//!
//! `COMMIT` is the full hash. It ends in `-dirty` if any crate, the lock file or a build setting
//! differs from that commit, and is `unknown` outside a git checkout.

use std::path::Path;
use std::process::Command;

/// Returns the folders and files that builds depend on, seen from this crate's folder: each folder
/// of the repository with a manifest.
fn code() -> Vec<String> {
    let own = ["build.rs", "Cargo.toml", "papers", "src", "templates"];
    let workspace = ["../.cargo", "../Cargo.toml", "../Cargo.lock"];
    let manifests = git(&["ls-files", "--", "../*/Cargo.toml"]).unwrap_or_default();
    let crates = manifests.lines().filter_map(|path| path.strip_suffix("/Cargo.toml"));
    own.into_iter().chain(workspace).chain(crates).map(str::to_owned).collect()
}

fn main() {
    let code = code();
    println!("cargo::rustc-env=COMMIT={}", commit(&code).unwrap_or_else(|| "unknown".to_owned()));
    // Files, not their folders: these may hold what builds and tests leave behind. A new source
    // file counts only once a tracked one names it.
    let files = git_on(&["ls-files", "-z"], &code).unwrap_or_default();
    for path in files.split('\0').chain(["build.rs"]).filter(|path| Path::new(path).exists()) {
        println!("cargo::rerun-if-changed={path}");
    }
    // A commit changes neither sources nor HEAD, but always the log of HEAD.
    for name in ["HEAD", "logs/HEAD"] {
        if let Some(path) = git(&["rev-parse", "--git-path", name])
            && Path::new(&path).exists()
        {
            println!("cargo::rerun-if-changed={path}");
        }
    }
}

fn commit(code: &[String]) -> Option<String> {
    let head = git(&["rev-parse", "HEAD"])?;
    let changes = git_on(&["--no-optional-locks", "status", "--porcelain"], code)?;
    Some(if changes.is_empty() { head } else { format!("{head}-dirty") })
}

fn git_on(arguments: &[&str], paths: &[String]) -> Option<String> {
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    git(&[arguments, &["--"], &paths].concat())
}

/// Returns the trimmed output of git, or `None` if there is no git, no checkout, or an error.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
