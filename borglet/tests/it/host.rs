//! The second of two hosts, from where people, machines and replicas join the cell on the first.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use callers::{Connector, Key, Security, Trust};
use client::{Client, Config, Membership};

use crate::cell::{Cell, Process, Said, can_run, program, said, until};
use crate::networks::{HOSTS, Networks};

pub(crate) const MASTER: &str = "10.213.0.2:7100";

/// Address of a second replica.
pub(crate) const REPLICA: &str = "10.213.1.2:7100";

pub(crate) struct Host {
    pub networks: Networks,
    pub folder: PathBuf,
}

impl Host {
    /// Starts an open cell of one replica on the first host; `None`: this machine cannot.
    pub(crate) fn beside_a_cell() -> Option<(Self, Cell)> {
        let networks = can_run().then(|| Networks::new(2))?;
        let networks = test_support::requires(HOSTS, networks.is_some()).then_some(networks)??;
        let masters = vec![[MASTER.to_owned(), "10.213.0.2:7200".to_owned()]];
        let cell = Cell::of(masters, networks.inside(0));
        Some((Self { networks, folder: cell.folder.path().to_owned() }, cell))
    }

    /// Runs `borgcfg` as a user with a key of this name.
    pub(crate) fn borgcfg(&self, key: &str, arguments: &[&str]) -> Said {
        said(&mut self.command("borgcfg", key, arguments))
    }

    pub(crate) fn command(&self, name: &str, key: &str, arguments: &[&str]) -> Command {
        let inside = self.networks.inside(1);
        let mut command = Command::new(&inside[0]);
        command.args(&inside[1..]).arg(program(name)).args(arguments);
        command.env("XDG_CONFIG_HOME", self.folder.join(key)).env("USER", "admin");
        command.env("BORGCFG_CELL", MASTER);
        command
    }

    /// Does something with a client on this host that proves the key in a file, after `admin` has joined.
    pub(crate) fn with_key<T: Send>(
        &self,
        key: &Path,
        act: impl AsyncFnOnce(Client) -> T + Send,
    ) -> T {
        let note = self.folder.join("admin/cell-manager/cells/test.json");
        let joined = Membership::read(&note).unwrap().unwrap();
        let config =
            Config { connector: connector(key, &joined), ..Config::patient(&joined.masters) };
        let inside = || {
            crate::load::enter(&self.networks, 1);
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(act(Client::new(config)))
        };
        std::thread::scope(|threads| threads.spawn(inside).join().unwrap())
    }

    /// Waits for a line with this text in the audit log of the program with this folder, and returns the line.
    pub(crate) fn wait_for_audit(&self, folder: &str, text: &str) -> serde_json::Value {
        until(&format!("the audit log has {text}"), || {
            let audit = fs::read_to_string(self.folder.join(folder).join("audit.jsonl")).ok()?;
            serde_json::from_str(audit.lines().find(|line| line.contains(text))?).ok()
        })
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> String {
        let file = self.folder.join(name);
        fs::write(&file, text).unwrap();
        file.to_str().unwrap().to_owned()
    }

    /// Lets a user join, with a key of the user's name. Returns the file with the invitation.
    pub(crate) fn login(&self, cell: &Cell, user: &str) -> String {
        let file = self.write("user.txt", &cell.borgcfg(&["users", "invite", user]).out());
        self.borgcfg(user, &["login", &file]).out();
        file
    }

    /// Lets a machine join, whose data are in a folder of its name. Returns the file with the invitation.
    pub(crate) fn add_machine(&self, cell: &mut Cell, name: &str, port: u16) -> String {
        let ticket = cell.borgcfg(&["machines", "invite", name]).out();
        let ticket = self.write(&format!("{name}.txt"), &ticket);
        let (data, address) = (self.folder.join(name), format!("10.213.1.2:{port}"));
        cell.add_invited(&ticket, name, &data, &address, self.networks.inside(1));
        until("the invited machine is up", || (state(cell, name)? == "up").then_some(()));
        ticket
    }

    /// Starts replica 2 with an invitation, and `more` options. It waits to be added.
    pub(crate) fn start_replica(&self, cell: &Cell, more: &[&str]) -> Process {
        let ticket = self.write("replica.txt", &cell.borgcfg(&["replicas", "invite", "2"]).out());
        let arguments = ["--join-token", &ticket, "--listen", REPLICA, "--security", "required"];
        let mut master = self.command("borgmaster", "nobody", &arguments);
        Process::start(master.args(more).arg("--data").arg(self.folder.join("replica-2")))
    }
}

/// Returns whether a machine is `up` or `down`.
pub(crate) fn state(cell: &Cell, machine: &str) -> Option<String> {
    let list = cell.borgcfg(&["machines", "--json"]).json();
    let machines = list["machines"].as_array()?;
    let machine = machines.iter().find(|it| it["name"] == machine)?;
    Some(machine["health"]["state"].as_str()?.to_owned())
}

/// Returns what connects to a cell, and proves the key in a file.
pub(crate) fn connector(key: &Path, joined: &Membership) -> Connector {
    let trust = Trust::new(&Key::open(key).unwrap(), Security::Required).unwrap();
    trust.learn(&Arc::new(joined.roster.clone()));
    Connector::new(trust)
}
