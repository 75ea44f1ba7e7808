//! The listening sockets of the proxy: one for each port of each service, and one for each public port.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use cell::directory::{Directory, Service, ServicePort};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

use crate::addresses::Addresses;
use crate::pool::{Pool, tune};
use crate::{Served, Settings, Steering};

/// Maximum number of connections through one door, so that one service cannot take all descriptors. More wait.
const CONNECTION_COUNT_MAX: usize = 8_192;

/// Pause after a connection could not be accepted, as when descriptors have run out.
pub(crate) const ACCEPT_AGAIN: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Doors {
    addresses: Addresses,
    steering: Option<Steering>,
    open: BTreeMap<SocketAddr, Door>,
}

/// A listening socket. Its connections go on when it is closed.
#[derive(Debug)]
struct Door {
    pool: Arc<Pool>,
    accepting: AbortHandle,
}

impl Drop for Door {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl Doors {
    pub(crate) const fn new(addresses: Addresses, steering: Option<Steering>) -> Self {
        Self { addresses, steering, open: BTreeMap::new() }
    }

    /// Opens and closes doors, and gives each the tasks that the directory has for it.
    pub(crate) fn settle(&mut self, directory: &Directory, settings: &Settings) -> Served {
        let names = directory.by_name();
        let addresses = self
            .addresses
            .settle(names.keys().map(|(user, name)| format!("{name}.{user}")).collect());
        let mut before = std::mem::take(&mut self.open);
        let mut served = Served::default();
        for ((user, name), jobs) in names {
            let full_name = format!("{name}.{user}");
            let address = addresses[&full_name];
            let ports = || jobs.iter().flat_map(|job| &job.ports);
            let mut open =
                |at: SocketAddr, number: Number, listen: &dyn Fn() -> io::Result<TcpListener>| {
                    let fill = |pool: &Pool| {
                        pool.fill(tasks(directory, &jobs, number, at.port()), jobs[0].has_affinity)
                    };
                    let door = before.remove(&at).inspect(|door| fill(&door.pool)).map_or_else(
                        || {
                            let pool = Pool::new(&settings.machine);
                            fill(&pool);
                            listen().map(|listener| Door::new(listener, pool))
                        },
                        Ok,
                    );
                    let failed = |error| {
                        served.problems.insert(format!("cannot open {at} for {full_name}: {error}"))
                    };
                    door.map(|door| self.open.insert(at, door)).map_err(failed).is_ok()
                };
            // A job that shares a name has its public ports under that one alone.
            let public = ports().filter_map(|port| port.public).filter(|_| jobs[0].name == name);
            for port in public.collect::<BTreeSet<u16>>() {
                let at = SocketAddr::new(settings.public, port);
                // The machines of a local cell all have the same address.
                open(at, |port| port.public, &|| listen(at, at.ip().is_loopback()));
            }
            let numbers: BTreeSet<u16> = ports().filter_map(|port| port.number).collect();
            // Without steering, the door would take the port from the service's own tasks.
            let is_in_the_way = self.steering.is_none()
                && ports().filter_map(|it| it.fixed).any(|it| numbers.contains(&it));
            let is_served = !jobs[0].is_headless
                && !is_in_the_way
                && !numbers.is_empty()
                && numbers.into_iter().all(|port| {
                    let at = SocketAddrV4::new(address, port);
                    open(at.into(), |port| port.number, &|| listen_for(at, self.steering.as_ref()))
                });
            served.addresses.extend(is_served.then_some((full_name, address)));
        }
        served
    }
}

/// Function that picks a port's number: the one at the service's address, or the public one.
type Number = fn(&ServicePort) -> Option<u16>;

/// Returns the addresses of the tasks that get the traffic of the port with this number.
fn tasks(directory: &Directory, jobs: &[&Service], number: Number, port: u16) -> Vec<SocketAddr> {
    let tasks = directory.in_traffic(jobs).into_iter().filter_map(|(job, task)| {
        let port = job.ports.iter().find(|it| number(it) == Some(port))?;
        // An update may have renamed the only port.
        let only =
            task.ports.values().next().filter(|_| (job.ports.len(), task.ports.len()) == (1, 1));
        Some(SocketAddr::new(task.host.parse().ok()?, *task.ports.get(&port.name).or(only)?))
    });
    tasks.collect()
}

fn listen_for(at: SocketAddrV4, steering: Option<&Steering>) -> io::Result<TcpListener> {
    let Some(steering) = steering else { return listen(at.into(), false) };
    let listener = listen((*at.ip(), 0).into(), false)?;
    steering.steer(at, &listener).map(|()| listener)
}

fn listen(at: SocketAddr, is_shared: bool) -> io::Result<TcpListener> {
    let socket = if at.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(is_shared)?;
    // Connections inherit these settings.
    tune(&socket)?;
    socket.bind(at)?;
    socket.listen(4096)
}

impl Door {
    fn new(listener: TcpListener, pool: Pool) -> Self {
        let pool = Arc::new(pool);
        Self { accepting: tokio::spawn(accept(listener, Arc::clone(&pool))).abort_handle(), pool }
    }
}

async fn accept(listener: TcpListener, pool: Arc<Pool>) {
    let places = Arc::new(Semaphore::new(CONNECTION_COUNT_MAX));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((client, from)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_AGAIN).await;
            continue;
        };
        let pool = Arc::clone(&pool);
        tokio::spawn(async move {
            pool.carry(client, from.ip()).await;
            drop(place);
        });
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;
    use crate::testing::{directory, service};

    #[tokio::test]
    async fn without_root_a_client_gets_past_tasks_that_refuse() {
        let task = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let deaf = TcpSocket::new_v4().unwrap();
        deaf.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let mut web = service("web", &[deaf.local_addr().unwrap(), task.local_addr().unwrap()]);
        // Nobody else can listen at this port on all addresses.
        let port = task.local_addr().unwrap().port();
        web.ports[0].number = Some(port);
        let mut db = service("db", &[]);
        (db.ports[0].number, db.ports[0].fixed) = (Some(5432), Some(5432));
        let folder = tempfile::tempdir().unwrap();
        let mut doors = Doors::new(Addresses::open(folder.path()), None);
        let settings = Settings {
            version: String::new(),
            machine: "m".into(),
            public: [127, 0, 0, 1].into(),
            dns: None,
            dns_ready: None,
        };
        let served = doors.settle(&directory([web, db]), &settings);
        assert_eq!(served.addresses.keys().collect::<Vec<_>>(), ["web.ann"], "{served:?}");
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = task.accept().await {
                let mut asked = Vec::new();
                stream.read_to_end(&mut asked).await.unwrap();
                stream.write_all(&asked).await.unwrap();
            }
        });
        // More than the kernel buffers, so that the proxy has to hold some back.
        let sent = (0..251).collect::<Vec<u8>>().repeat(40_000);
        for _ in 0..8 {
            let mut client = TcpStream::connect((served.addresses["web.ann"], port)).await.unwrap();
            client.write_all(&sent).await.unwrap();
            client.shutdown().await.unwrap();
            let mut received = Vec::new();
            client.read_to_end(&mut received).await.unwrap();
            assert!(received == sent, "{} bytes came", received.len());
        }
    }
}
