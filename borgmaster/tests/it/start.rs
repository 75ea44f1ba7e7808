//! Configurations and folders with which a daemon refuses to start, and its messages.

use std::fmt::Write as _;
use std::fs;
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use borgmaster_embedded::RedbEngine;
use borgmaster_replica::engine::Engine as _;
use borgmaster_replica::replica::first_write;
use proto::operate::{ReplicaChange, ReplicaStatus};
use tempfile::TempDir;

use crate::address::free_address;
use crate::client::{Daemon, Session, change, connect, job, job_count, until};

#[tokio::test(flavor = "multi_thread")]
async fn addresses_beyond_loopback_need_insecure() {
    let folder = TempDir::new().unwrap();
    let data = folder.path().to_str().unwrap();
    for address in ["0.0.0.0:0", "[::]:0", "192.0.2.1:7100"] {
        let said = Daemon::start(&["--data", data, "--listen", address]).refusal(2);
        assert!(said.contains("not authenticated") && said.contains("--insecure"), "{said}");
        assert!(said.contains(address), "{said}");
    }
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0, "nothing is written");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cell_has_the_address_that_is_advertised() {
    let (folder, address) = (TempDir::new().unwrap(), free_address());
    let data = folder.path().to_str().unwrap();
    let port = address.rsplit_once(':').unwrap().1;
    let advertised = format!("master.example:{port}");
    let arguments = ["--data", data, "--listen", &address];
    let first = Daemon::start(&[&arguments[..], &["--advertise", &advertised]].concat());
    let places = || async {
        let list = until("a list", || change(&address, "admin", ReplicaChange::List)).await;
        let place = |it: &ReplicaStatus| (it.address.clone(), it.client_address.clone());
        list.replicas.iter().map(place).collect::<Vec<_>>()
    };
    assert_eq!(places().await, [(advertised.clone(), advertised.clone())]);
    assert!(first.terminate().success());
    // From then on, the address is in the log.
    let _again = Daemon::start(&arguments);
    assert_eq!(places().await, [(advertised.clone(), advertised.clone())]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_in_the_log_that_leads_nowhere_is_warned_of() {
    let folder = TempDir::new().unwrap();
    let (data, address) = (folder.path().to_str().unwrap(), free_address());
    // A replica that listened at all addresses has left this log.
    let mut engine = RedbEngine::open(&folder.path().join("db")).unwrap();
    engine.write(&first_write(&[(1, "0.0.0.0:7100 0.0.0.0:7100".to_owned())].into())).unwrap();
    engine.sync().unwrap();
    drop(engine);
    let daemon = Daemon::start(&["--data", data, "--listen", &address]);
    daemon.says("--advertise HOST:PORT").await;
    let mut session = Session::open(&address, "admin").await;
    session.ask(&address, job("web", 1)).await.unwrap();
}

#[test]
fn a_configured_address_beyond_loopback_is_refused_too() {
    let config = Config::default();
    for field in ["client", "peer"] {
        let text = TEXT.replace(&format!("{field} = \"127.0.0.1"), &format!("{field} = \"0.0.0.0"));
        let said = config.refusal(&text, 1);
        assert!(said.contains("--insecure"), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_in_use_is_refused_and_its_owner_goes_on() {
    let (folder, address) = (TempDir::new().unwrap(), free_address());
    let _daemon = Daemon::alone(folder.path(), &address);
    let mut session = Session::open(&address, "admin").await;
    let said = Daemon::alone(folder.path(), &free_address()).refusal(1);
    let words = format!("{} is in use by another process", folder.path().display());
    assert!(said.contains(&words), "{said}");
    session.ask(&address, job("web", 1)).await.unwrap();
    assert_eq!(job_count(&address).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_in_use_is_refused() {
    let (folder, address) = (TempDir::new().unwrap(), free_address());
    let _daemon = Daemon::alone(&folder.path().join("1"), &address);
    connect(&address).await;
    let said = Daemon::alone(&folder.path().join("2"), &address).refusal(1);
    assert!(said.contains(&format!("cannot listen at {address}")), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn authentication_stays_required_without_the_option_and_in_another_store() {
    let (folder, address) = (TempDir::new().unwrap(), free_address());
    let data = folder.path().to_str().unwrap();
    let is_open = async |more: &[&str]| {
        let daemon = Daemon::start(&[&["--data", data, "--listen", &address], more].concat());
        Session::open(&address, "admin").await;
        let log = daemon.log();
        assert!(daemon.terminate().success());
        log.contains("whoever reaches this replica may act as any user")
    };
    assert!(!is_open(&["--security", "required"]).await && !is_open(&[]).await);
    assert_eq!(Daemon::start(&["convert", "--data", data, "--to", "embedded"]).end().0, Some(0));
    assert!(!is_open(&[]).await);
    assert!(is_open(&["--security", "warn"]).await && is_open(&[]).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_on_open_files_is_raised_and_reaching_it_is_told_and_survived() {
    let (folder, address) = (TempDir::new().unwrap(), free_address());
    let mut command = Command::new("prlimit");
    command.args(["--nofile=64:128", env!("CARGO_BIN_EXE_borgmaster"), "--listen", &address]);
    let daemon = Daemon::of(command.arg("--data").arg(folder.path()));
    Session::open(&address, "admin").await.ask(&address, job("web", 1)).await.unwrap();
    let limits = fs::read_to_string(format!("/proc/{}/limits", daemon.id())).unwrap();
    let files = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    assert_eq!(files.split_whitespace().next(), Some("128"));
    let idle: Vec<_> = (0..128).map(|_| TcpStream::connect(&address).unwrap()).collect();
    daemon.says("cannot accept connections").await;
    drop(idle);
    assert_eq!(job_count(&address).await, 1);
}

#[test]
fn joining_a_frozen_replica_ends() {
    let (folder, frozen) = (TempDir::new().unwrap(), free_address());
    let _listener = TcpListener::bind(&frozen).unwrap();
    let (data, own) = (folder.path().to_str().unwrap(), free_address());
    let said = Daemon::start(&["--data", data, "--listen", &own, "--id", "2", "--join", &frozen])
        .refusal(1);
    assert!(said.contains(&format!("{frozen} has not answered")), "{said}");
}

/// Folder for a `cell.toml`.
struct Config(TempDir);

impl Default for Config {
    fn default() -> Self {
        Self(TempDir::new().unwrap())
    }
}

impl Config {
    /// Returns the error for a configuration with this text, after checking its form.
    fn refusal(&self, text: impl AsRef<[u8]>, id: u64) -> String {
        let path = self.0.path().join("cell.toml");
        fs::write(&path, text).unwrap();
        self.refusal_at(path.to_str().unwrap(), id)
    }

    fn refusal_at(&self, path: &str, id: u64) -> String {
        let data = self.0.path().join("data");
        let id = id.to_string();
        let arguments = ["--config", path, "--replica", &id, "--data", data.to_str().unwrap()];
        let (code, log) = Daemon::start(&arguments).end();
        assert_eq!(code, Some(2), "{log}");
        assert_eq!(log.lines().count(), 1, "{log}");
        assert!(log.starts_with("borgmaster: "), "{log}");
        assert!(!data.exists(), "nothing is written");
        log
    }
}

const TEXT: &str = r#"[cell]
name = "aa"
admins = ["ada"]
[[replica]]
id = 1
client = "127.0.0.1:7101"
peer = "127.0.0.1:7201"
[settings]
poll_interval_ms = 500
"#;

#[test]
fn bad_configurations_are_refused_by_file_and_field() {
    let config = Config::default();
    let path = config.0.path().join("cell.toml");
    let mut twice = TEXT.to_owned();
    for id in [2, 2] {
        let [client, peer] = [free_address(), free_address()];
        writeln!(twice, "[[replica]]\nid = {id}\nclient = {client:?}\npeer = {peer:?}").unwrap();
    }
    let wrong = [
        (TEXT.replace("poll_interval_ms", "poll"), 1, "line 9: field `settings.poll`: unknown"),
        (TEXT.replace("admins", "admin"), 1, "field `cell.admin`: unknown"),
        (TEXT.replace("id = 1", "id = \"one\""), 1, "field `replica[0].id`: invalid type"),
        (
            TEXT.replace("= 500", "= \"often\""),
            1,
            "field `settings.poll_interval_ms`: invalid type",
        ),
        (TEXT.replace("= 500", "= 5"), 1, "field `settings.poll_interval_ms`: 5 is not in"),
        (TEXT.replace("127.0.0.1:7201", "nowhere"), 1, "field `replica[0].peer`: \"nowhere\""),
        (twice, 1, "field `replica[2].id`: 2 is there twice"),
        (TEXT.to_owned(), 3, "field `replica`: there is none with id 3"),
        (TEXT.replace("[cell]", "[cell"), 1, "line 1: "),
        (String::new(), 1, "missing field `cell`"),
    ];
    for (text, id, words) in wrong {
        let said = config.refusal(text, id);
        assert!(said.contains(path.to_str().unwrap()), "{said}");
        assert!(said.contains(words), "{words:?} is not in {said}");
    }
    let said = config.refusal([0xff, 0xfe, 0x00], 1);
    assert!(said.contains(path.to_str().unwrap()), "{said}");
    let folder = config.0.path().to_str().unwrap();
    for path in [folder, "/nowhere/cell.toml"] {
        let said = config.refusal_at(path, 1);
        assert!(said.contains(&format!("cannot read {path}")), "{said}");
    }
}
