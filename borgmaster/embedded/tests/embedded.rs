//! Runs the tests of every store on redb, and checks what is done about damaged files.

#![allow(clippy::unwrap_used, reason = "tests")]

#[path = "../../store/tests/any/mod.rs"]
mod any;
#[path = "../../store/tests/mount/mod.rs"]
mod mount;

use std::fs;
use std::path::Path;

use borgmaster_embedded::{FILE, RedbEngine as Store};
use borgmaster_replica::engine::{Engine, StorageError};
use redb::{Database, TableDefinition};
use tempfile::TempDir;

use crate::any::{entries, put};

/// Copies the files of a store. While it is open, the copy is what a killed process leaves.
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
    }
}

#[test]
fn damage_is_refused_or_does_no_harm() {
    let folder = TempDir::new().unwrap();
    let [open, killed, closed, damaged] =
        ["open", "killed", "closed", "damaged"].map(|name| folder.path().join(name));
    let mut store = Store::open(&open).unwrap();
    for i in 1..=20 {
        put(&mut store, &entries(i..=i, 3_000));
    }
    let whole = store.load().unwrap();
    copy(&open, &killed);
    drop(store);
    copy(&open, &closed);
    for good in [killed, closed] {
        let bytes = fs::read(good.join(FILE)).unwrap();
        let mut refused_count = 0;
        for place in (5..bytes.len()).step_by(bytes.len() / 150) {
            copy(&good, &damaged);
            let mut bytes = bytes.clone();
            bytes[place] ^= 0x10;
            fs::write(damaged.join(FILE), bytes).unwrap();
            match Store::open(&damaged).and_then(|mut store| store.load()) {
                // Nothing is kept there, or redb has repaired it.
                Ok(loaded) => assert_eq!(loaded, whole, "byte {place}"),
                Err(StorageError::Corrupt { .. }) => refused_count += 1,
                Err(error) => panic!("byte {place}: {error}"),
            }
        }
        assert!(refused_count > 20, "{refused_count}");
    }
}

#[test]
fn an_emptied_file_is_refused_again_and_again() {
    let folder = TempDir::new().unwrap();
    put(&mut Store::open(folder.path()).unwrap(), &entries(1..=1, 10));
    fs::write(folder.path().join(FILE), "").unwrap();
    for _ in 0..2 {
        let text = Store::open(folder.path()).unwrap_err().to_string();
        assert!(text.starts_with(folder.path().to_str().unwrap()), "{text}");
        assert!(text.contains("synced writes are lost") && text.contains("replicas add"), "{text}");
    }
}

#[test]
fn a_file_that_ends_within_its_header_is_damaged() {
    let folder = TempDir::new().unwrap();
    put(&mut Store::open(folder.path()).unwrap(), &entries(1..=1, 10));
    let path = folder.path().join(FILE);
    fs::write(&path, &fs::read(&path).unwrap()[..100]).unwrap();
    let error = Store::open(folder.path()).unwrap_err();
    assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
}

#[test]
fn a_newer_format_is_refused() {
    let folder = TempDir::new().unwrap();
    drop(Store::open(folder.path()).unwrap());
    let db = Database::open(folder.path().join(FILE)).unwrap();
    let transaction = db.begin_write().unwrap();
    let numbers = TableDefinition::<&str, u64>::new("numbers");
    transaction.open_table(numbers).unwrap().insert("format", 7).unwrap();
    transaction.commit().unwrap();
    drop(db);
    let error = Store::open(folder.path()).unwrap_err();
    assert!(matches!(error, StorageError::TooNew { found: 7, .. }), "{error}");
}
