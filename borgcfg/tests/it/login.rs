//! A login while the cell's replicas change.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use ::cell::live::Member;
use client::Membership;
use tempfile::TempDir;

use crate::address::free_address;
use crate::cell::{Cell, Process, Said, command, program, until};
use crate::process::said;

/// A user who has logged in, and who names no address.
struct User {
    home: TempDir,
}

impl User {
    fn log_in(token: &str) -> Self {
        let user = Self { home: TempDir::new().unwrap() };
        user.borgcfg(&["login", token]).out();
        user
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = command("", arguments);
        command.env_remove("BORGCFG_CELL");
        command.env("XDG_CONFIG_HOME", self.home.path()).env("XDG_STATE_HOME", self.home.path());
        command
    }

    fn borgcfg(&self, arguments: &[&str]) -> Said {
        said(&mut self.command(arguments))
    }

    fn file(&self) -> PathBuf {
        self.home.path().join("cell-manager/cells/cell.json")
    }

    fn login(&self) -> Membership {
        Membership::read(&self.file()).unwrap().unwrap()
    }

    /// Returns whether the login has exactly these addresses, and the keys of exactly these replicas.
    fn knows(&self, addresses: &[&str], replicas: &[u64]) -> bool {
        let Membership { masters, roster, .. } = self.login();
        let has_key = |id: &u64| roster.keys_of(&Member::Replica(*id)).next().is_some();
        masters == addresses && [1, 2].into_iter().filter(has_key).eq(replicas.iter().copied())
    }
}

fn invite(cell: &Cell, user: &str) -> String {
    cell.file(&format!("{user}.txt"), &cell.borgcfg(&["users", "invite", user]).out())
}

#[test]
fn any_command_teaches_a_login_the_replicas_that_outlive_the_first() {
    let mut cell = Cell::alone();
    let (first, second) = (cell.at.clone(), free_address());
    let [bob, eve, joe] = ["bob", "eve", "joe"].map(|name| User::log_in(&invite(&cell, name)));
    let old_token = invite(&cell, "kim");

    let token = cell.file("replica.txt", &cell.borgcfg(&["replicas", "invite", "2"]).out());
    let data = TempDir::new().unwrap();
    let mut replica = Command::new(program("borgmaster"));
    replica.args(["--join-token", &token, "--listen", &second, "--data"]).arg(data.path());
    let _replica = Process::start(&mut replica);
    until("the second replica votes", || {
        cell.borgcfg(&["replicas", "add", "2", &second]);
        cell.borgcfg(&["replicas"]).out.contains("follower").then_some(())
    });

    // A busy machine may let a refresh time out, so each command is repeated.
    let knows_both = |user: &User| user.knows(&[&first, &second], &[1, 2]).then_some(());
    until("commands that run at the same time refresh the login", || {
        std::thread::scope(|threads| {
            for _ in 0..4 {
                threads.spawn(|| assert_eq!(bob.borgcfg(&["status"]).err, ""));
            }
        });
        knows_both(&bob)
    });
    until("a command that fails refreshes the login", || {
        eve.borgcfg(&["status", "no-such-job"]).failure(1);
        knows_both(&eve)
    });
    let kim = User::log_in(&old_token);
    until("a login with an old token has the new replica", || {
        kim.borgcfg(&["login", &old_token]).out();
        knows_both(&kim)
    });

    // Not even root can write a file where a folder is.
    let before = joe.login();
    fs::create_dir(joe.file().with_extension("new")).unwrap();
    until("a login that cannot be written gets a warning", || {
        let status = joe.borgcfg(&["status"]);
        assert_eq!(status.code, Some(0), "{status:?}");
        status.err.contains("cell.json cannot be updated").then_some(())
    });
    assert_eq!(joe.login(), before);

    until("the first replica is removed", || {
        cell.borgcfg(&["replicas", "transfer", "2"]);
        cell.borgcfg(&["replicas", "remove", "1", "--cell", &second]);
        let list = cell.borgcfg(&["replicas", "--cell", &second]);
        (list.code == Some(0) && !list.out.contains(&first)).then_some(())
    });
    until("the login forgets the removed replica", || {
        eve.borgcfg(&["status", "--cell", &second]).out();
        eve.knows(&[&second], &[2]).then_some(())
    });
    cell.masters[0].kill();
    bob.borgcfg(&["status"]).out();
}

#[test]
fn another_cell_at_the_address_of_a_login_does_not_change_the_login() {
    let (cell, other) = (Cell::alone(), Cell::alone());
    let bob = User::log_in(&invite(&cell, "bob"));
    // The other cell has keys to give once it has invited somebody.
    invite(&other, "bob");
    let login = Membership { masters: vec![other.at.clone()], ..bob.login() };
    login.keep(&bob.file()).unwrap();

    bob.borgcfg(&["status"]).out();
    bob.borgcfg(&["top"]).out();
    assert_eq!(bob.login(), login);
}
