//! The cell and its hosts: three for masters, four machines, and one for people.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::process::Command;
use std::thread::JoinHandle;

use callers::Connector;
use client::Membership;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tempfile::TempDir;

use super::asking::{Asking, Login};
use super::strangers::Strangers;
use crate::cell::{Cell, Process, program, until};
use crate::host::connector;
use crate::mount::Mount;
use crate::networks::{HOSTS, Networks};

pub(super) const MASTER_COUNT: usize = 3;
pub(super) const MACHINE_COUNT: usize = 4;

/// The host of people.
const PEOPLE: usize = MASTER_COUNT + MACHINE_COUNT;

const DISK_MEGABYTES: u32 = 512;

/// A cell that needs proof, and its hosts.
pub(super) struct Site {
    pub cell: Cell,
    pub networks: Networks,
    /// The disk of each master, and one that the machines share.
    pub disks: Vec<Mount>,
    config: PathBuf,
}

fn client_address(master: usize) -> String {
    format!("{}:7100", Networks::ip(master))
}

/// Returns the host of a machine.
pub(super) const fn host_of(machine: usize) -> usize {
    MASTER_COUNT + machine
}

impl Site {
    /// Starts everything; `None` if this machine cannot.
    pub(super) fn start() -> Option<Self> {
        let networks = Networks::new(PEOPLE + 1);
        if !test_support::requires(HOSTS, networks.is_some()) {
            return None;
        }
        let disks: Vec<Mount> =
            (0..=MASTER_COUNT).map(|_| Mount::new(DISK_MEGABYTES)).collect::<Option<_>>()?;
        let folder = TempDir::new_in(disks[MASTER_COUNT].path()).unwrap();
        let mut text = "[cell]\nname = \"soak\"\nadmins = [\"admin\"]\n[settings]\nneeds_quota = false\n\
             poll_interval_ms = 500\nsilent_after_ms = 3000\nback_off_first_ms = 100\nback_off_max_ms = 2000\n"
            .to_owned();
        for number in 0..MASTER_COUNT {
            let (id, client) = (number + 1, client_address(number));
            let peer = format!("{}:7200", Networks::ip(number));
            writeln!(text, "[[replica]]\nid = {id}\nclient = {client:?}\npeer = {peer:?}").unwrap();
        }
        let config = disks[MASTER_COUNT].path().join("cell.toml");
        fs::write(&config, text).unwrap();
        // Whoever looks after the cell does it from the host of people, with a key.
        let mut before = networks.as_ref()?.inside(PEOPLE);
        let home = folder.path().join("admin").to_str().unwrap().to_owned();
        before.extend(["env".to_owned(), format!("XDG_CONFIG_HOME={home}")]);
        let addresses = (0..MASTER_COUNT).map(client_address).collect();
        let cell = Cell { machines: Vec::new(), masters: Vec::new(), addresses, before, folder };
        let mut site = Self { cell, networks: networks?, disks, config };
        for number in 0..MASTER_COUNT {
            let master = site.master(number);
            site.cell.masters.push(master);
        }
        site.answers();
        for number in 0..MACHINE_COUNT {
            let host = host_of(number);
            let address = format!("{}:7300", Networks::ip(host));
            site.cell.add_machine(&address, &[], site.networks.inside(host));
        }
        site.cell.wait_for_machines();
        site.close();
        Some(site)
    }

    fn answers(&self) {
        until("the cell answers", || {
            (self.cell.borgcfg(&["status"]).code == Some(0)).then_some(())
        });
    }

    /// Starts the process of a master, for the first time or again.
    pub(super) fn master(&self, number: usize) -> Process {
        let before = self.networks.inside(number);
        let mut command = Command::new(&before[0]);
        command.args(&before[1..]).arg(program("borgmaster")).arg("--config").arg(&self.config);
        command.args(["--insecure", "--replica", &(number + 1).to_string()]);
        Process::start(command.arg("--data").arg(self.disks[number].path().join("data")))
    }

    /// Gives the administrator a key, and answers only members from then on.
    fn close(&self) {
        until("all replicas and machines are members", || {
            let told = self.cell.borgcfg(&["security", "--json"]).json();
            (told["members"].as_array()?.len() == MASTER_COUNT + MACHINE_COUNT).then_some(())
        });
        let ticket = self.cell.borgcfg(&["users", "invite", "admin"]).out();
        let ticket = self.write("admin.txt", &ticket);
        self.cell.borgcfg(&["login", &ticket]).out();
        // Nobody but this test came without a key, and it has one by now.
        self.cell.borgcfg(&["security", "required", "--force"]).out();
        // The command returns once the change is committed; followers and borglets hear of it later.
        for machine in &self.cell.machines {
            until("the borglet requires authentication", || {
                let roster = fs::read_to_string(machine.data.join("roster.json")).ok()?;
                roster.contains(r#""needs_proof": true"#).then_some(())
            });
        }
        for address in &self.cell.addresses {
            // A linearizable read waits until the replica has applied the change.
            self.cell.borgcfg(&["--cell", address, "status"]).out();
        }
    }

    fn write(&self, name: &str, text: &str) -> String {
        let file = self.cell.folder.path().join(name);
        fs::write(&file, text).unwrap();
        file.to_str().unwrap().to_owned()
    }

    /// Takes a machine's key away.
    pub(super) fn revoke(&self, machine: usize) {
        let member = format!("machine/{}", self.cell.machines[machine].name);
        until("the machine is revoked", || {
            (self.cell.borgcfg(&["revoke", &member]).code == Some(0)).then_some(())
        });
    }

    /// Lets a machine in again, whose key was taken away.
    pub(super) fn invite(&mut self, machine: usize) {
        let name = self.cell.machines[machine].name.clone();
        let ticket = until("the machine is invited", || {
            let said = self.cell.borgcfg(&["machines", "invite", &name]);
            (said.code == Some(0)).then_some(said.out)
        });
        let ticket = self.write(&format!("{name}.txt"), &ticket);
        self.cell.machines[machine].kill();
        self.cell.machines[machine].rejoin(&ticket);
    }

    /// Returns the names of all machines.
    pub(super) fn machines(&self) -> BTreeSet<String> {
        self.cell.machines.iter().map(|machine| machine.name.clone()).collect()
    }

    /// Returns what the administrator's programs need to be let in.
    pub(super) fn login(&self) -> Login {
        let folder = self.cell.folder.path().join("admin/cell-manager");
        let joined = Membership::read(&folder.join("cells/soak.json")).unwrap().unwrap();
        let connector = connector(&folder.join("key.pem"), &joined);
        Login { masters: joined.masters, connector }
    }

    /// Returns callers who do not belong to the cell: one has no key, the other that of a machine.
    pub(super) fn strangers(&self) -> Strangers {
        let folder = self.cell.folder.path().join("admin/cell-manager");
        let joined = Membership::read(&folder.join("cells/soak.json")).unwrap().unwrap();
        let stolen = connector(&self.cell.machines[0].data.join("key.pem"), &joined);
        let borglets = (0..MACHINE_COUNT).map(|it| format!("{}:7300", Networks::ip(host_of(it))));
        let connectors = vec![Connector::default(), stolen];
        Strangers { masters: joined.masters, borglets: borglets.collect(), connectors }
    }

    /// Runs a client on the host of people, in a thread of its own.
    pub(super) fn client<T: Send + 'static, F: Future<Output = T>>(
        &self,
        asking: Asking,
        work: impl FnOnce(Asking) -> F + Send + 'static,
    ) -> JoinHandle<T> {
        let network = File::open(self.networks.file(PEOPLE)).unwrap();
        std::thread::spawn(move || {
            let kind = Some(LinkNameSpaceType::Network);
            move_into_link_name_space(network.as_fd(), kind).unwrap();
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(work(asking))
        })
    }
}
