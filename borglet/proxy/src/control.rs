//! The socket between a borglet and its proxy, with a line of JSON for each message.
//!
//! The borglet sends its [`Settings`], then news of the directory. The proxy answers the settings with `true`, and
//! each whole difference with what it serves. It ends if the settings are not those that it has.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use cell::directory::{Directory, Follower, Scope};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use crate::Steering;
use crate::addresses::Addresses;
use crate::dns::Dns;
use crate::doors::Doors;
use crate::zone::Zone;

/// Settings of a proxy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Version of the borglet; another version starts its own proxy.
    pub version: String,
    /// Name of the machine.
    pub machine: String,
    /// Address at which public ports are opened.
    pub public: IpAddr,
    /// Address of the name server; `None`: there is none.
    pub dns: Option<SocketAddr>,
    /// Address at which HTTP tells whether the name server is ready.
    pub dns_ready: Option<SocketAddr>,
}

/// The services that a proxy serves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// Addresses of the services whose ports are all open, by `NAME.USER`.
    pub addresses: BTreeMap<String, Ipv4Addr>,
    /// Ports that could not be opened, and why.
    pub problems: BTreeSet<String>,
}

/// Returns a path of the socket that is short enough, however long the path of its folder is.
fn socket_in(folder: &File) -> String {
    format!("/proc/self/fd/{}/proxy.sock", folder.as_raw_fd())
}

#[derive(Debug)]
struct Lines(BufReader<UnixStream>);

impl Lines {
    async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.0.write_all((serde_json::to_string(message)? + "\n").as_bytes()).await
    }

    async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        let line = line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(serde_json::from_str(line)?)
    }
}

/// The borglet's end of the socket.
#[derive(Debug)]
pub struct Control {
    lines: Lines,
    told: Option<Directory>,
}

impl Control {
    /// Connects to the proxy of this folder. Without settings, the proxy ends.
    ///
    /// # Errors
    /// If none runs, or it ends because it has other settings.
    pub async fn connect(folder: &Path, settings: Option<&Settings>) -> io::Result<Self> {
        let folder = File::open(folder)?;
        let mut lines = Lines(BufReader::new(UnixStream::connect(socket_in(&folder)).await?));
        lines.send(&settings).await?;
        lines.receive::<bool>().await?;
        Ok(Self { lines, told: None })
    }

    /// Gives the proxy a directory, and returns once it is in use.
    ///
    /// # Errors
    /// If the proxy has ended.
    pub async fn tell(&mut self, directory: &Directory) -> io::Result<Served> {
        for news in directory.news_since(self.told.replace(directory.clone()).as_ref(), &Scope::ALL)
        {
            self.lines.send(&news).await?;
        }
        self.lines.receive().await
    }

    /// Waits until the proxy has ended.
    pub async fn closed(&mut self) {
        let _ = self.lines.0.fill_buf().await;
    }
}

/// Runs the proxy of this folder, until a borglet ends it or the folder is removed.
///
/// # Errors
/// If another proxy has the folder, or the socket cannot be made.
pub async fn serve(folder: &Path, steering: Option<Steering>) -> io::Result<()> {
    let opened = File::open(folder)?;
    opened.try_lock()?;
    let socket = socket_in(&opened);
    let _ = std::fs::remove_file(&socket);
    let listener = UnixListener::bind(&socket)?;
    let mut proxy = Proxy {
        settings: None,
        doors: Doors::new(Addresses::open(folder), steering),
        dns: Dns::default(),
    };
    while Path::new(&socket).exists() {
        match tokio::time::timeout(Duration::from_secs(1), listener.accept()).await {
            Ok(Ok((stream, _))) => match proxy.obey(Lines(BufReader::new(stream))).await {
                // The borglet has gone, and its tasks go on.
                Err(error) if error.kind() != io::ErrorKind::InvalidData => {}
                ended => return ended,
            },
            Ok(Err(_)) => tokio::time::sleep(crate::doors::ACCEPT_AGAIN).await,
            Err(_) => {}
        }
    }
    Ok(())
}

struct Proxy {
    settings: Option<Settings>,
    doors: Doors,
    dns: Dns,
}

impl Proxy {
    /// Follows one borglet. Returns without an error if the proxy is to end.
    async fn obey(&mut self, mut lines: Lines) -> io::Result<()> {
        let told: Option<Settings> = lines.receive().await?;
        let Some(settings) =
            told.filter(|it| it == self.settings.get_or_insert_with(|| it.clone()))
        else {
            return Ok(());
        };
        let mut follower = Follower::default();
        // A failure is tried again, and told, with the first directory.
        let _ = self.dns.listen(&settings).await;
        lines.send(&true).await?;
        loop {
            let Some(directory) = follower.take(lines.receive().await?) else { continue };
            let mut served = self.doors.settle(directory, &settings);
            if settings.dns.is_some() {
                served.problems.extend(self.dns.listen(&settings).await.err());
                self.dns.answer_from(Zone::new(directory, served.addresses.clone()));
            }
            lines.send(&served).await?;
        }
    }
}
