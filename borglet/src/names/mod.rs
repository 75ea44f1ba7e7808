//! Lets the tasks of this machine find services by name.
//!
//! The borglet follows the services of the users whose tasks it runs, those that tasks name, and public ones. It
//! passes them on to the machine's proxy (`proxy`), and writes the proxy's addresses into the tasks' hosts files
//! (`hosts`). Without a master, everything stays as it was.

mod hosts;
pub(crate) mod proxy;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use borglet_proxy::Settings;
use cell::borglet::WantedTask;
use cell::directory::{Directory, Scope};
use client::{Client, Services};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

pub(crate) use self::hosts::HostsFile;
use self::proxy::Proxy;

/// Longest time that a task waits for its names before it starts without them.
const FIRST_NAMES_MAX: Duration = Duration::from_secs(1);

/// Pause after the masters did not serve the watch, as those of the first released version never do.
const WATCH_AGAIN: Duration = Duration::from_secs(5);

/// Time between two searches for hosts files that no task has any more.
const TIDY_EVERY: Duration = Duration::from_secs(600);

/// Time between attempts to open a port that is taken, as by a task that is still stopping.
const REOPEN_EVERY: Duration = Duration::from_secs(2);

/// Number of users above which all services are watched, because a request cannot name any number.
const USER_COUNT_MAX: usize = 256;

/// State of the watch of services.
#[derive(Clone, Debug)]
enum Watched {
    Beginning,
    /// There is no master that serves it.
    Off,
    /// The directory, with the users whose services it holds.
    Has(Directory, Vec<String>),
}

/// The hosts files of this machine's tasks.
#[derive(Debug)]
pub(crate) struct Names {
    folder: PathBuf,
    /// Files by their paths. Tasks that know the same names share one.
    files: Mutex<BTreeMap<PathBuf, Arc<HostsFile>>>,
    has_new_file: Notify,
    watched: watch::Sender<Watched>,
}

impl Names {
    pub(crate) fn open(data: &Path) -> std::io::Result<Self> {
        let data = data.canonicalize()?;
        // A container's runtime may reach for a file as another user.
        let folder = data.join("hosts");
        DirBuilder::new().recursive(true).mode(0o711).create(&folder)?;
        DirBuilder::new().recursive(true).mode(0o700).create(data.join(proxy::FOLDER))?;
        let watched = watch::Sender::new(Watched::Beginning);
        Ok(Self { folder, files: Mutex::default(), has_new_file: Notify::new(), watched })
    }

    fn files(&self) -> MutexGuard<'_, BTreeMap<PathBuf, Arc<HostsFile>>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a task's hosts file, which is kept up to date for as long as somebody holds it.
    pub(crate) fn file_of(&self, task: &WantedTask) -> Arc<HostsFile> {
        let file = HostsFile::new(&self.folder, task);
        let mut files = self.files();
        Arc::clone(files.entry(file.path.clone()).or_insert_with(|| {
            self.has_new_file.notify_one();
            Arc::new(file)
        }))
    }

    /// Returns a task's hosts file once it has its names, or cannot get them soon.
    pub(crate) async fn prepare(&self, task: &WantedTask) -> std::io::Result<Arc<HostsFile>> {
        let file = self.file_of(task);
        file.create()?;
        if !matches!(*self.watched.borrow(), Watched::Off) {
            let _ = timeout(FIRST_NAMES_MAX, file.is_filled.subscribe().wait_for(|it| *it)).await;
        }
        Ok(file)
    }

    /// Keeps the proxy and the files up to date. Tasks that run already must have asked for their files.
    pub(crate) async fn keep(self: Arc<Self>, client: Client, settings: Settings) {
        // A name server is asked about any service.
        let scope = watch::Sender::new(Scope {
            is_all: settings.dns.is_some(),
            has_public: true,
            ..Scope::default()
        });
        self.ask_for_users(&scope);
        tokio::spawn(Arc::clone(&self).follow(client, scope.subscribe()));
        let mut proxy = Proxy::new(self.folder.with_file_name(proxy::FOLDER), settings);
        let (mut watched, mut tidy) = (self.watched.subscribe(), tokio::time::interval(TIDY_EVERY));
        let mut known: Option<(Directory, Vec<String>)> = None;
        loop {
            if let Watched::Has(directory, users) = watched.borrow_and_update().clone() {
                known = Some((directory, users));
            }
            proxy.tell(known.as_ref().map(|(directory, _)| directory)).await;
            if let Some((directory, users)) = &known {
                let names = hosts::addresses(directory, &proxy.served);
                let files: Vec<Arc<HostsFile>> = self.files().values().cloned().collect();
                let is_known =
                    |user: &str| users.binary_search_by_key(&user, String::as_str).is_ok();
                files
                    .iter()
                    .filter(|file| file.users().all(is_known))
                    .for_each(|file| file.fill(&names));
            }
            let has_problems = !proxy.served.problems.is_empty();
            tokio::select! {
                _ = watched.changed() => {}
                () = tokio::time::sleep(REOPEN_EVERY), if has_problems => {}
                () = proxy.gone() => {}
                () = self.has_new_file.notified() => {}
                _ = tidy.tick() => self.tidy(),
            }
            self.ask_for_users(&scope);
        }
    }

    fn ask_for_users(&self, scope: &watch::Sender<Scope>) {
        let files = self.files();
        let users: BTreeSet<&str> = files.values().flat_map(|file| file.users()).collect();
        let users = users.into_iter().map(str::to_owned).collect();
        scope.send_if_modified(|scope| std::mem::replace(&mut scope.users, users) != scope.users);
    }

    /// Removes the files that no task has.
    fn tidy(&self) {
        let mut files = self.files();
        files.retain(|_, file| Arc::strong_count(file) > 1);
        let paths =
            self.folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        paths
            .filter(|path| !files.contains_key(path))
            .for_each(|path| _ = std::fs::remove_file(path));
    }

    /// Watches the services of the newest scope.
    async fn follow(self: Arc<Self>, mut client: Client, mut scopes: watch::Receiver<Scope>) {
        loop {
            let scope = scopes.borrow_and_update().clone();
            let mut services = Services::follow(if scope.users.len() > USER_COUNT_MAX {
                Scope::ALL
            } else {
                scope.clone()
            });
            let watching = async {
                loop {
                    match services.next(&mut client).await {
                        Ok(directory) => {
                            _ = self
                                .watched
                                .send_replace(Watched::Has(directory, scope.users.clone()))
                        }
                        Err(error) => {
                            if !matches!(self.watched.send_replace(Watched::Off), Watched::Off) {
                                tracing::warn!(%error, "cannot follow the cell's services; tasks keep the names that they have");
                            }
                            client.switch_replica();
                            sleep(WATCH_AGAIN).await;
                        }
                    }
                }
            };
            tokio::select! {
                () = watching => {}
                changed = scopes.changed() => if changed.is_err() { return },
            }
        }
    }
}
