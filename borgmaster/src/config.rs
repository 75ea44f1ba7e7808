//! Configuration of a replica: the command line, and `cell.toml`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use callers::Security;
use cell::live::{Member, Settings};
use clap::{Parser, Subcommand};
use client::Ticket;
use monitoring::{http, logs};
use serde::Deserialize;

use crate::identity::Identity;
use crate::store::Store;

/// A replica of a cell's master.
#[derive(Debug, Parser)]
#[command(
    version,
    about = "Run a replica of a cell's master",
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Folder for the replica's data
    ///
    /// With --config, the default is the subfolder replica-ID of the data folder in the configuration file.
    #[arg(long, required_unless_present = "config")]
    data: Option<PathBuf>,
    /// Configuration file of the cell, for 1, 3 or 5 replicas
    #[arg(long, requires = "replica", conflicts_with = "join")]
    config: Option<PathBuf>,
    /// Number of this replica in the configuration file
    #[arg(long, requires = "config")]
    replica: Option<u64>,
    /// Join a running cell through the replica at this HOST:PORT
    ///
    /// The new replica then waits until you add it with `borgcfg replicas add`.
    #[arg(long, requires = "id")]
    join: Option<String>,
    /// Number of this replica in the cell that it joins
    #[arg(long, requires = "join")]
    id: Option<u64>,
    /// Join a cell with the token in this file
    ///
    /// `borgcfg replicas invite` prints the token. The token contains the cell's addresses and this replica's number.
    #[arg(long, visible_alias = "join-token", value_name = "FILE", conflicts_with_all = ["config", "join"])]
    invitation: Option<PathBuf>,
    /// Address to listen on, if you do not use --config
    #[arg(long, default_value = "127.0.0.1:7100", conflicts_with = "config")]
    listen: SocketAddr,
    /// Address that clients and other replicas use, if not --listen
    ///
    /// Applies to the first replica of a new cell. If --listen is 0.0.0.0, the default is this machine's address on
    /// its default route.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["config", "join", "invitation"])]
    advertise: Option<String>,
    /// Storage engine for a new data folder
    ///
    /// The default is RocksDB if this program was built with it. An existing data folder keeps its storage engine.
    #[arg(long)]
    store: Option<Store>,
    /// Number of schedulers that plan at the same time
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    schedulers: u32,
    /// Allow listening on a network address without authentication
    ///
    /// Other machines can then connect without proving who they are.
    #[arg(long, conflicts_with = "security")]
    insecure: bool,
    /// Whether callers must authenticate
    ///
    /// The default is the mode last used with this data folder, or `warn` for a new folder.
    #[arg(long, value_enum)]
    security: Option<Security>,
    /// Serve the web page and /metrics at this address
    ///
    /// Use `borgcfg web` to log in to the page.
    #[arg(id = "http", long = "web", value_name = "IP:PORT")]
    web: Option<SocketAddr>,
    #[command(flatten)]
    http: http::Options,
    /// Format of the log on standard error
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t)]
    pub log_format: logs::Format,
}

/// What to do instead of running a replica.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Convert a stopped replica's data to another storage engine
    ///
    /// Example: borgmaster convert --data /var/lib/borgmaster/replica-1 --to rocksdb
    Convert {
        /// The replica's data folder, as given to `borgmaster --data`
        #[arg(long)]
        data: PathBuf,
        /// Storage engine to convert to
        #[arg(long, value_name = "STORE")]
        to: Store,
    },
    /// Rebuild a cell that has lost most of its replicas for good
    ///
    /// Stop the surviving replica, run this command on its data folder, and start the replica again. It then is the cell's
    /// only replica. Machines rejoin by themselves, and their tasks keep running. If several replicas survive, choose the one
    /// for which this command prints the highest index. If none survives, use --from with a backup.
    ///
    /// If the other replicas are only switched off or unreachable, bring them back instead: a recovery locks them out for good.
    /// Without --yes, the command changes nothing and exits with code 2.
    ///
    /// Example: borgmaster recover --data /var/lib/borgmaster --yes
    Recover(crate::recover::RecoverArgs),
}

/// Time for which a new cell keeps ended jobs: a weekend. `Settings::default` has to stay, because logs begin with it.
const ENDED_JOBS_KEEP_MS: u64 = 72 * 3_600_000;

/// Addresses of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// Address for clients, HOST:PORT.
    pub client: String,
    /// Address for the other replicas, HOST:PORT.
    pub peer: String,
}

impl Place {
    /// Formats the addresses as the log stores them: `PEER CLIENT`.
    pub(crate) fn to_text(&self) -> String {
        format!("{} {}", self.peer, self.client)
    }

    /// Parses the addresses as the log stores them.
    pub(crate) fn from_text(text: &str) -> Self {
        let (peer, client) = text.split_once(' ').unwrap_or((text, text));
        Self { client: client.to_owned(), peer: peer.to_owned() }
    }
}

/// Checked configuration of a replica.
#[derive(Debug)]
pub(crate) struct Config {
    /// Number of the replica.
    pub id: u64,
    /// Folder for its data.
    pub data: PathBuf,
    /// Store that keeps the data.
    pub store: Store,
    /// Replicas that the cell begins with, as others reach them; empty if this replica joins a
    /// cell.
    pub replicas: BTreeMap<u64, Place>,
    /// Addresses at which this replica listens.
    pub place: Place,
    /// Address of a replica of the cell to join.
    pub join: Option<String>,
    /// Invitation to that cell.
    pub ticket: Option<Ticket>,
    /// Settings that a new cell begins with.
    pub settings: Settings,
    /// Whether the file states `silent_after_ms`, which then also governs batch tasks.
    pub states_silence: bool,
    /// Number of schedulers that plan at the same time.
    pub scheduler_count: u32,
    /// Callers that are answered.
    pub security: Option<Security>,
    /// Server of the web page and of metrics.
    pub web: Option<http::Config>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    data: Option<PathBuf>,
    cell: FileCell,
    replica: Vec<FileReplica>,
    #[serde(default)]
    settings: Settings,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FileCell {
    name: String,
    #[serde(default)]
    admins: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FileReplica {
    id: u64,
    client: String,
    peer: String,
}

impl Config {
    /// Builds the configuration from the command line. `user` is the user who runs this process.
    ///
    /// # Errors
    /// If the command line or the file is wrong.
    pub(crate) fn new(args: Args, user: Option<String>) -> anyhow::Result<Self> {
        let Args {
            command: _,
            data,
            config,
            replica,
            join,
            id,
            invitation,
            listen,
            advertise,
            store,
            schedulers,
            insecure,
            security,
            web,
            http,
            log_format: _,
        } = args;
        let web = web.map(|address| http.at(address)).transpose().context("--web")?;
        let ticket = invitation.as_deref().map(read_ticket).transpose()?;
        let id = ticket.as_ref().map_or(id, |(id, _)| Some(*id));
        let join = join.or_else(|| Some(ticket.as_ref()?.1.replicas.first()?.0.clone()));
        let config = match (config, replica) {
            (Some(path), Some(replica)) => {
                let text = std::fs::read_to_string(&path)
                    .with_context(|| format!("cannot read {}", path.display()))?;
                Self::from_file(&text, replica, data.as_deref())
                    .with_context(|| format!("{}", path.display()))?
            }
            (None, None) => {
                let data = data.context("--data is missing")?;
                let address = listen.to_string();
                let place = Place { client: address.clone(), peer: address };
                let reached_at = match advertise {
                    None if listen.ip().is_unspecified() => {
                        let address = own_address(listen).to_string();
                        Place { client: address.clone(), peer: address }
                    }
                    None => place.clone(),
                    Some(address) => {
                        check_address(&address).context("--advertise")?;
                        ensure!(
                            !is_unspecified(&address),
                            "--advertise: {address} stands for all addresses of a machine, so others cannot reach this replica by it"
                        );
                        Place { client: address.clone(), peer: address }
                    }
                };
                // A replica that was started before finds its number and its cell in its folder.
                let kept = Identity::read(&data.join("db"))?;
                let id = id.or(kept.as_ref().map(|kept| kept.id)).unwrap_or(1);
                let replicas = match join {
                    Some(_) => BTreeMap::new(),
                    None => [(id, reached_at)].into(),
                };
                let mut admins = vec!["admin".to_owned()];
                admins.extend(user.filter(|user| user != "admin"));
                let mut settings = Settings {
                    admins,
                    dead_job_keep_ms: ENDED_JOBS_KEEP_MS,
                    ..Settings::default()
                };
                if let Some(kept) = kept {
                    settings.cell_name = kept.cell;
                }
                Self {
                    id,
                    data,
                    store: Store::default(),
                    replicas,
                    place,
                    join,
                    ticket: None,
                    settings,
                    states_silence: false,
                    scheduler_count: 1,
                    security,
                    web: None,
                }
            }
            _ => bail!("--config and --replica go together"),
        };
        ensure!(config.id > 0, "replicas are numbered from 1");
        for address in [&config.place.client, &config.place.peer] {
            ensure!(
                insecure || security == Some(Security::Required) || is_loopback(address)?,
                "{address} can be reached from other machines, and callers are not authenticated: \
                 add --security required, or --insecure if you mean it, or use a loopback address"
            );
        }
        // Strangers to each other, they could not elect a leader.
        let is_new = Identity::read(&config.data.join("db"))?.is_none();
        if security == Some(Security::Required) && is_new && config.replicas.len() > 1 {
            let places = config.replicas.values().map(|place| is_loopback(&place.peer));
            let are_here = places.collect::<anyhow::Result<Vec<bool>>>()?.into_iter().all(|it| it);
            ensure!(
                are_here,
                "--security required: replicas on several machines do not know each other yet; begin with --insecure \
                 on a network that you trust, then run `borgcfg security required`"
            );
        }
        check_settings(&config.settings)?;
        let store = Store::choose(&config.data.join("db"), store)?;
        let ticket = ticket.map(|(_, ticket)| ticket);
        Ok(Self { scheduler_count: schedulers, store, security, ticket, web, ..config })
    }

    fn from_file(text: &str, id: u64, data: Option<&Path>) -> anyhow::Result<Self> {
        let file = read_file(text)?;
        let mut replicas = BTreeMap::new();
        let mut addresses = BTreeMap::new();
        for (i, FileReplica { id, client, peer }) in file.replica.into_iter().enumerate() {
            let field = |name: &str| format!("field `replica[{i}].{name}`");
            ensure!(id > 0, "{}: replicas are numbered from 1", field("id"));
            for (name, address) in [("client", &client), ("peer", &peer)] {
                check_address(address).with_context(|| field(name))?;
                let other = *addresses.entry(address.clone()).or_insert(id);
                ensure!(
                    other == id,
                    "{}: {address} belongs to replica {other} already",
                    field(name)
                );
            }
            let is_new = replicas.insert(id, Place { client, peer }).is_none();
            ensure!(is_new, "{}: {id} is there twice", field("id"));
        }
        let count = replicas.len();
        ensure!(
            [1, 3, 5].contains(&count),
            "field `replica`: there are {count}, but a cell has 1, 3 or 5"
        );
        let place = replicas.get(&id).cloned();
        let place =
            place.with_context(|| format!("field `replica`: there is none with id {id}"))?;
        let data = match (data, file.data) {
            (Some(data), _) => data.to_owned(),
            (None, Some(data)) => data.join(format!("replica-{id}")),
            (None, None) => bail!("field `data`: is missing, and so is --data"),
        };
        let FileCell { name, admins } = file.cell;
        let mut settings = Settings { cell_name: name, admins, ..file.settings };
        let stated = text.parse::<toml::Table>()?;
        let states = |name: &str| stated.get("settings").is_some_and(|all| all.get(name).is_some());
        if !states("dead_job_keep_ms") {
            settings.dead_job_keep_ms = ENDED_JOBS_KEEP_MS;
        }
        check_settings(&settings)?;
        Ok(Self {
            id,
            data,
            store: Store::default(),
            replicas,
            place,
            join: None,
            ticket: None,
            settings,
            states_silence: states("silent_after_ms"),
            scheduler_count: 1,
            security: None,
            web: None,
        })
    }
}

/// Reads an invitation for a replica, and returns it with the replica's number.
fn read_ticket(path: &Path) -> anyhow::Result<(u64, Ticket)> {
    let about = || format!("{}", path.display());
    let text = std::fs::read_to_string(path).with_context(about)?;
    let ticket: Ticket = text.parse().map_err(anyhow::Error::from).with_context(about)?;
    let Member::Replica(id) = ticket.member else {
        bail!("{}: invites {}, and not a replica", path.display(), ticket.member);
    };
    Ok((id, ticket))
}

/// Checks that a text has the form HOST:PORT. The name need not resolve yet.
pub(crate) fn check_address(text: &str) -> anyhow::Result<()> {
    let is_name = |host: &str| {
        let is_of_names = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        !host.is_empty() && host.chars().all(is_of_names)
    };
    let is_address = text.parse::<SocketAddr>().is_ok()
        || text
            .rsplit_once(':')
            .is_some_and(|(host, port)| is_name(host) && port.parse::<u16>().is_ok());
    ensure!(is_address, "{text:?} is not an address HOST:PORT");
    Ok(())
}

/// Returns the address at which others reach a program that listens at all addresses: that of the default route, or
/// loopback on a machine without one.
fn own_address(listen: SocketAddr) -> SocketAddr {
    let (outside, loopback): (IpAddr, IpAddr) = match listen {
        SocketAddr::V4(_) => ([198, 51, 100, 1].into(), Ipv4Addr::LOCALHOST.into()),
        SocketAddr::V6(_) => ([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1].into(), Ipv6Addr::LOCALHOST.into()),
    };
    // Connecting a UDP socket only looks the route up, and sends nothing.
    let routed = UdpSocket::bind((listen.ip(), 0)).and_then(|socket| {
        socket.connect((outside, 9))?;
        socket.local_addr()
    });
    SocketAddr::new(routed.map_or(loopback, |it| it.ip()), listen.port())
}

/// Returns whether an address resolves to loopback addresses only.
fn is_loopback(address: &str) -> anyhow::Result<bool> {
    let mut found =
        address.to_socket_addrs().with_context(|| format!("cannot find the host of {address}"))?;
    Ok(found.all(|address| address.ip().is_loopback()))
}

/// Returns whether an address is `0.0.0.0` or `[::]`. A process can listen there, but whoever
/// connects there reaches their own machine.
pub(crate) fn is_unspecified(address: &str) -> bool {
    address.parse().is_ok_and(|address: SocketAddr| address.ip().is_unspecified())
}

fn check_settings(settings: &Settings) -> anyhow::Result<()> {
    borgmaster_core::check_settings(settings).map_err(|error| anyhow::anyhow!("{error}"))
}

fn read_file(text: &str) -> anyhow::Result<File> {
    let line_of = |error: &toml::de::Error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = 1 + before.matches('\n').count();
        // Some messages have several lines.
        (line, error.message().replace('\n', ", "))
    };
    let malformed = |error: toml::de::Error| {
        let (line, problem) = line_of(&error);
        anyhow::anyhow!("line {line}: {problem}")
    };
    let document = toml::Deserializer::parse(text).map_err(malformed)?;
    serde_path_to_error::deserialize(document).map_err(|error| {
        let field = error.path().to_string();
        let (line, problem) = line_of(error.inner());
        anyhow::anyhow!("line {line}: field `{field}`: {problem}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &[&str]) -> anyhow::Result<Config> {
        let line = ["borgmaster"].iter().chain(line);
        Config::new(Args::try_parse_from(line)?, Some("ada".to_owned()))
    }

    #[test]
    fn a_new_cell_stores_a_real_address_and_keeps_ended_jobs_overnight() {
        let config = read(&["--data", "d", "--listen", "0.0.0.0:7100", "--insecure"]).unwrap();
        assert_eq!(config.place.peer, "0.0.0.0:7100");
        let stored = &config.replicas[&1].peer;
        assert!(!is_unspecified(stored) && stored.ends_with(":7100"), "{stored}");
        let kept = |text: &str| Config::from_file(text, 1, None).unwrap().settings.dead_job_keep_ms;
        assert_eq!([config.settings.dead_job_keep_ms, kept(CELL)], [ENDED_JOBS_KEEP_MS; 2]);
        assert_eq!(kept(&format!("{CELL}\ndead_job_keep_ms = 3600000")), 3_600_000);
        let states_silence = |text: &str| Config::from_file(text, 1, None).unwrap().states_silence;
        assert!(
            states_silence(&format!("{CELL}\nsilent_after_ms = 10000")) && !states_silence(CELL)
        );
    }

    const CELL: &str = r#"
        data = "/var/lib/cell"
        [cell]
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
    fn a_folder_is_enough() {
        let config = read(&["--data", "x"]).unwrap();
        assert_eq!(config.place.client, "127.0.0.1:7100");
        assert_eq!(config.settings.admins, ["admin", "ada"]);
    }

    #[test]
    fn addresses_beyond_loopback_need_insecure() {
        let error = read(&["--data", "x", "--listen", "0.0.0.0:7100"]).unwrap_err();
        assert!(error.to_string().contains("--insecure"), "{error}");
        read(&["--data", "x", "--listen", "0.0.0.0:7100", "--insecure"]).unwrap();
    }

    #[test]
    fn a_new_cell_has_the_advertised_address() {
        let everywhere = ["--data", "x", "--listen", "0.0.0.0:7100", "--insecure"];
        let advertising = |address| read(&[&everywhere[..], &["--advertise", address]].concat());
        let config = advertising("cell.example:7100").unwrap();
        assert_eq!(config.place.client, "0.0.0.0:7100");
        assert_eq!(config.replicas[&1].to_text(), "cell.example:7100 cell.example:7100");
        for address in ["0.0.0.0:7100", "[::]:7100", "cell.example", "http://a:1", "a b:1", ":1"] {
            let error = format!("{:#}", advertising(address).unwrap_err());
            assert!(error.starts_with("--advertise: ") && error.contains(address), "{error}");
        }
    }

    #[test]
    fn a_file_may_name_hosts() {
        let named = CELL.replace("127.0.0.1", "localhost");
        let config = Config::from_file(&named, 1, None).unwrap();
        assert_eq!(config.place.to_text(), "localhost:7201 localhost:7101");
        assert!(is_loopback(&config.place.client).unwrap());
    }

    /// Replicas on one machine find each other with such addresses, and the first released version
    /// accepted them.
    #[test]
    fn a_file_may_have_addresses_that_lead_to_each_machine_itself() {
        let everywhere = CELL.replace("127.0.0.1", "0.0.0.0");
        let config = Config::from_file(&everywhere, 1, None).unwrap();
        assert!(is_unspecified(&config.place.client));
    }

    #[test]
    fn a_file_is_read_and_errors_name_the_field() {
        let config = Config::from_file(CELL, 1, None).unwrap();
        assert_eq!(config.data, Path::new("/var/lib/cell/replica-1"));
        assert_eq!(
            (config.settings.cell_name.as_str(), config.settings.poll_interval_ms),
            ("aa", 500)
        );
        let replica = |id: u64, port: u16| {
            format!(
                "[[replica]]\nid = {id}\nclient = \"127.0.0.1:{port}\"\npeer = \"127.0.0.1:1\"\n"
            )
        };
        let wrong = [
            (
                CELL.replace("poll_interval_ms", "poll_ms"),
                "line 11: field `settings.poll_ms`: unknown",
            ),
            (CELL.replace("= 500", "= 5"), "field `settings.poll_interval_ms`: 5 is not in"),
            (
                CELL.replace("= 500", "= 500\npolicy = \"x\""),
                "field `settings.policy`: \"x\" is no",
            ),
            (
                CELL.replace("\"aa\"", "\"a a\""),
                "field `settings.cell_name`: \"a a\" has white space",
            ),
            (CELL.replace("id = 1", "id = \"one\""), "line 7: field `replica[0].id`: invalid type"),
            (
                CELL.replace("id = 1", "id = 0"),
                "field `replica[0].id`: replicas are numbered from 1",
            ),
            (CELL.replace("id = 1", "id = 2"), "field `replica`: there is none with id 1"),
            (CELL.replace("127.0.0.1:7201", "here"), "field `replica[0].peer`: \"here\" is not"),
            (
                CELL.replace("client", "clients"),
                "line 8: field `replica[0].clients`: unknown field",
            ),
            (CELL.replace("name = \"aa\"", ""), "field `cell`: missing field `name`"),
            (CELL.replace("data =", "# data ="), "field `data`: is missing"),
            (CELL.replace("[cell]", "[cell"), "line 3: "),
            (format!("{CELL}{}", replica(1, 7301)), "field `replica[1].id`: 1 is there twice"),
            (format!("{CELL}{}", replica(2, 7101)), "127.0.0.1:7101 belongs to replica 1 already"),
            (format!("{CELL}{}", replica(2, 7301)), "field `replica`: there are 2"),
        ];
        for (text, part) in wrong {
            let error = format!("{:#}", Config::from_file(&text, 1, None).unwrap_err());
            assert!(error.contains(part), "{error:?} does not say {part:?}");
            assert_eq!(error.lines().count(), 1, "{error}");
        }
    }

    #[test]
    fn places_survive_the_log() {
        let place = Place { client: "a:1".to_owned(), peer: "b:2".to_owned() };
        assert_eq!(Place::from_text(&place.to_text()), place);
    }
}
