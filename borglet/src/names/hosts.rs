//! The `/etc/hosts` of tasks: that of the machine, and a line for each service.
//!
//! A mounted file cannot be replaced by a rename, so it is written in place. Lines that stay keep their offsets, so
//! a program that reads meanwhile finds them whole.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use borglet_proxy::Served;
use cell::borglet::WantedTask;
use cell::directory::Directory;
use sha2::{Digest, Sha256};
use tokio::sync::watch;

/// Addresses of services, by user and name.
pub(super) type Addresses<'a> = BTreeMap<(&'a str, &'a str), BTreeSet<IpAddr>>;

/// Returns the proxy's address for each service, or else those of its machines if clients can know the ports there.
pub(super) fn addresses<'a>(directory: &'a Directory, served: &Served) -> Addresses<'a> {
    let all = directory.by_name().into_iter().map(|((user, name), jobs)| {
        let is_direct =
            jobs[0].is_headless || jobs[0].ports.iter().any(|port| port.fixed.is_some());
        let addresses = match served.addresses.get(&format!("{name}.{user}")) {
            Some(&proxy) => [proxy.into()].into(),
            None if is_direct => directory
                .in_traffic(&jobs)
                .iter()
                .filter_map(|(_, task)| task.host.parse().ok())
                .collect(),
            None => BTreeSet::new(),
        };
        ((user, name), addresses)
    });
    all.collect()
}

/// The hosts file of the tasks of one user that have the same `container.hosts` and the same nodes.
#[derive(Debug)]
pub(crate) struct HostsFile {
    pub path: PathBuf,
    user: String,
    more: BTreeMap<String, String>,
    /// The lines for the nodes of a batch script.
    node_lines: Vec<String>,
    /// Held while the file is written.
    writing: Mutex<()>,
    /// Whether this borglet has written the services into the file.
    pub(super) is_filled: watch::Sender<bool>,
}

impl HostsFile {
    pub(super) fn new(folder: &Path, task: &WantedTask) -> Self {
        let more = task.container.as_ref().map(|it| it.hosts.clone()).unwrap_or_default();
        let node_lines = crate::script::host_lines(task);
        let identity = serde_json::to_string(&(&task.user, &more)).unwrap_or_default()
            + &node_lines.join("\n");
        let hash = Sha256::digest(identity);
        let path = folder.join(format!(
            "{:032x}",
            hash[..16].iter().fold(0, |all, &it| all << 8 | u128::from(it))
        ));
        Self {
            path,
            user: task.user.clone(),
            more,
            node_lines,
            writing: Mutex::default(),
            is_filled: watch::Sender::default(),
        }
    }

    /// Iterates over the names of `container.hosts`, each with the user and name of its service.
    fn more(&self) -> impl Iterator<Item = (&str, (&str, &str))> {
        self.more.iter().map(|(host, service)| {
            let (name, user) = service.split_once('.').unwrap_or((service, &self.user));
            (host.as_str(), (user, name))
        })
    }

    /// Iterates over the users whose services the file has.
    pub(super) fn users(&self) -> impl Iterator<Item = &str> {
        self.more().map(|(_, (user, _))| user).chain([&*self.user]).filter(|user| !user.is_empty())
    }

    /// Makes the file with the machine's lines alone, unless it is there.
    pub(super) fn create(&self) -> io::Result<()> {
        let _writing = self.writing.lock();
        if self.path.metadata().is_ok_and(|it| it.len() > 0) {
            Ok(())
        } else {
            self.write(&Addresses::new())
        }
    }

    /// Brings the file up to date.
    pub(super) fn fill(&self, services: &Addresses<'_>) {
        let _writing = self.writing.lock();
        match self.write(services) {
            Ok(()) => _ = self.is_filled.send_replace(true),
            Err(error) => {
                tracing::warn!(user = self.user, %error, "cannot write the hosts file of tasks")
            }
        }
    }

    fn write(&self, services: &Addresses<'_>) -> io::Result<()> {
        let machine = fs::read("/etc/hosts").unwrap_or_else(|_| b"127.0.0.1 localhost".to_vec());
        let old = fs::read_to_string(&self.path).unwrap_or_default();
        let new = patched(&old, &self.lines(&String::from_utf8_lossy(&machine), services));
        if new == old {
            return Ok(());
        }
        let mut file = File::options().write(true).create(true).truncate(false).open(&self.path)?;
        file.set_permissions(Permissions::from_mode(0o644))?;
        file.write_all(new.as_bytes())
    }

    /// Returns the lines of the file. A name of the machine's own file keeps its meaning.
    fn lines(&self, machine: &str, services: &Addresses<'_>) -> Vec<String> {
        let lines = machine
            .lines()
            .filter_map(|line| line.split('#').next())
            .map(str::trim)
            .filter(|it| !it.is_empty())
            .chain(self.node_lines.iter().map(String::as_str));
        let taken: BTreeSet<&str> = lines.clone().flat_map(str::split_whitespace).collect();
        let own = services.keys().filter(|(user, _)| *user == self.user).map(|&key| (key.1, key));
        let names: BTreeMap<&str, (&str, &str)> =
            own.chain(self.more()).filter(|(host, _)| !taken.contains(host)).collect();
        let ours = names.iter().flat_map(|(host, service)| {
            services
                .get(service)
                .into_iter()
                .flatten()
                .map(move |address| format!("{address} {host}"))
        });
        lines.map(str::to_owned).chain(ours).collect()
    }
}

/// Returns a text with these lines, never shorter than the old one. Lines that are gone become empty lines, which
/// new ones fill.
fn patched(old: &str, lines: &[String]) -> String {
    let mut missing: BTreeSet<&str> = lines.iter().map(String::as_str).collect();
    let mut text = String::new();
    for line in old.lines() {
        text +=
            &if missing.remove(line) { format!("{line}\n") } else { "\n".repeat(line.len() + 1) };
    }
    for line in lines.iter().filter(|line| missing.remove(line.as_str())) {
        match text.find(&"\n".repeat(line.len() + 2)) {
            Some(gap) => text.replace_range(gap + 1..=gap + line.len(), line),
            None => text.extend([line, "\n"]),
        }
    }
    if text.is_empty() { "\n".to_owned() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_stay_keep_their_offsets() {
        let with = |old, lines: [&str; 3]| patched(old, &lines.map(str::to_owned));
        assert_eq!(with("", ["1 a", "2 bb", "3 c"]), "1 a\n2 bb\n3 c\n");
        assert_eq!(with("1 a\n2 bb\n3 c\n", ["3 c", "4 d", "1 a"]), "1 a\n4 d\n\n3 c\n");
        assert_eq!(with("1 a\n2 b\n3 c\n", ["1 a", "4 dd", "3 c"]), "1 a\n\n\n\n\n3 c\n4 dd\n");
    }

    #[test]
    fn a_task_knows_the_services_of_its_user_and_those_that_it_names() {
        let file = HostsFile {
            path: PathBuf::new(),
            user: "ann".to_owned(),
            more: [("db".to_owned(), "big.ben".to_owned())].into(),
            node_lines: Vec::new(),
            writing: Mutex::default(),
            is_filled: watch::Sender::default(),
        };
        let names =
            [("ann", "web"), ("ann", "db"), ("ann", "localhost"), ("ben", "big"), ("ben", "web")];
        let services =
            names.into_iter().zip((1..).map(|it| [[127, 64, 0, it].into()].into())).collect();
        let lines = file.lines("127.0.0.1 localhost # web\n", &services);
        assert_eq!(lines, ["127.0.0.1 localhost", "127.64.0.4 db", "127.64.0.1 web"]);
    }
}
