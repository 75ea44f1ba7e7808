//! Folders of three replicas of `bf1e54f`, the first released version, which were killed in the
//! middle of their work. `cases/released/bf1e54f/README.md` says what happened in that cell.

use std::fs::File;
use std::path::Path;
use std::process::Command;

use borgmaster_core::{decode, encode};
use borgmaster_replica::EntryKind;
use borgmaster_replica::engine::Engine as _;
use borgmaster_store::RocksEngine;
use client::{Client, Config};
use tempfile::TempDir;

use crate::client::{Daemon, Session, job, leader, until};
use crate::cluster::agree;
use crate::files::checkpoint;
use crate::machines::Machines;

/// Addresses for clients. They are in the log, with those for the other replicas.
const ADDRESSES: [&str; 3] = ["127.0.0.1:10540", "127.0.0.1:10541", "127.0.0.1:10542"];

/// Number of jobs that have not ended.
const JOB_COUNT: u32 = 14;

/// Unpacks the cell's folder.
fn unpacked() -> TempDir {
    let folder = TempDir::new().unwrap();
    let released =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../cases/released/bf1e54f/replicas.tar.gz");
    let mut tar = Command::new("tar");
    tar.args(["xzf", released, "-C"]).arg(folder.path());
    assert!(tar.status().unwrap().success());
    folder
}

fn data(folder: &Path, id: u64) -> String {
    folder.join(format!("masters/replica-{id}")).to_str().unwrap().to_owned()
}

async fn runs(machines: &Machines, task: &str) {
    until(task, || async { machines.alive().iter().any(|it| it == task).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_replicas_go_on() {
    // The addresses are fixed, so tests of other checkouts have to wait. The file may be another user's.
    let path = std::env::temp_dir().join("cell-manager-released");
    let lock = File::open(&path).or_else(|_| File::create(&path)).unwrap();
    lock.lock().unwrap();
    let folder = unpacked();
    let config = folder.path().join("cell.toml");
    let start = |id: u64| {
        let (config, data) = (config.to_str().unwrap(), data(folder.path(), id));
        Daemon::start(&["--config", config, "--replica", &id.to_string(), "--data", &data])
    };
    let mut daemons: Vec<Daemon> = (1..=3).map(start).collect();
    agree(ADDRESSES.iter(), JOB_COUNT).await;

    let hashes = std::fs::read_to_string(folder.path().join("hashes")).unwrap();
    for address in ADDRESSES {
        let file = checkpoint(address, None).await.unwrap();
        let mut state = file.state().clone();
        for line in hashes.lines() {
            let (index, hash) = line.split_once(' ').unwrap();
            let index = index.parse().unwrap();
            for (at, entry) in file.log_between(state.index(), index).unwrap() {
                match entry {
                    Some(entry) => drop(state.apply(*at, entry)),
                    None => state.skip(*at),
                }
            }
            assert_eq!(format!("{:032x}", state.hash()), hash, "at index {index} of {address}");
        }
    }

    // A cell of the released version goes on answering everybody.
    let mut client = Client::new(Config::patient(&[ADDRESSES[0].to_owned()]));
    assert!(!client.members(None).await.unwrap().roster.needs_proof);

    let first = leader(ADDRESSES[0]).await;
    let address = ADDRESSES[usize::try_from(first % 3).unwrap()];
    let mut session = Session::open(address, "admin").await;
    let machines = Machines::start(2, &mut session, address).await;
    session.ask(address, job("before", 1)).await.unwrap();
    runs(&machines, "before/0").await;
    daemons[usize::try_from(first).unwrap() - 1].kill();
    session.ask(address, job("after", 1)).await.unwrap();
    runs(&machines, "after/0").await;
    assert_ne!(leader(address).await, first);
}

/// A replica of `bf1e54f` reads the entries of a leader of today, as in an update of one replica
/// after the other.
#[test]
fn entries_are_written_as_they_were() {
    let folder = unpacked();
    let mut engine = RocksEngine::open(&Path::new(&data(folder.path(), 1)).join("db")).unwrap();
    let entries = engine.load().unwrap().entries;
    let normal = entries.iter().filter(|it| it.kind == EntryKind::Normal && !it.data.is_empty());
    let mut count = 0;
    for entry in normal {
        assert!(encode(&decode(&entry.data).unwrap()) == entry.data, "at index {}", entry.index);
        count += 1;
    }
    assert!(count > 50, "{count}");
}
