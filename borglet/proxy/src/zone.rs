//! The answers for the zone `borg.internal`, worked out from the directory. `docs/cell/services.md` lists the names.
//!
//! A name that exists and has no record of the asked type gets an empty answer, never NXDOMAIN: after that,
//! resolvers would drop the records that it has, and all names below it. Nothing is forwarded.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use cell::directory::{Directory, Endpoint, Service};
use cell::spec::is_label;
use hickory_server::proto::op::{Message, Query, ResponseCode};
use hickory_server::proto::rr::rdata::{PTR, SOA, SRV};
use hickory_server::proto::rr::{DNSClass, Name, RData, Record, RecordType};

/// Seconds for which an answer may be kept, and a denial: a name that is asked for too early is known soon after.
const ANSWER_SECONDS: u32 = 5;
const DENIAL_SECONDS: u32 = 1;

#[derive(Debug)]
pub(crate) struct Zone {
    directory: Directory,
    /// Names of the jobs behind each name, by user.
    jobs: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    /// Addresses of the proxy, by `NAME.USER`.
    proxied: BTreeMap<String, Ipv4Addr>,
}

fn soa() -> Record {
    let zone = Name::from_ascii("borg.internal.").expect("it is a name");
    let soa = SOA::new(zone.clone(), zone.clone(), 1, 3600, 600, 86_400, DENIAL_SECONDS);
    Record::from_rdata(zone, DENIAL_SECONDS, RData::SOA(soa))
}

fn address(task: &Endpoint) -> Option<IpAddr> {
    task.host.parse().ok()
}

impl Zone {
    pub(crate) fn new(directory: &Directory, proxied: BTreeMap<String, Ipv4Addr>) -> Self {
        let mut jobs: BTreeMap<String, BTreeMap<String, Vec<String>>> = BTreeMap::new();
        for ((user, name), behind) in directory.by_name() {
            let behind = behind.iter().map(|it| it.job.clone()).collect();
            jobs.entry(user.to_owned()).or_default().insert(name.to_owned(), behind);
        }
        Self { directory: directory.clone(), jobs, proxied }
    }

    /// Fills in the reply to a question.
    pub(crate) fn answer(&self, query: &Query, reply: &mut Message) {
        let lower = query.name.to_lowercase();
        let labels: Vec<&str> = lower.iter().map(|it| str::from_utf8(it).unwrap_or("")).collect();
        let own = labels.strip_suffix(&["borg", "internal"]);
        let found = match own {
            Some(labels) => self.find(labels, &mut reply.additionals),
            None => self.find_reverse(&lower),
        };
        if query.query_class != DNSClass::IN || (own.is_none() && found.is_none()) {
            reply.additionals.clear();
            reply.metadata.response_code = ResponseCode::Refused;
            return;
        }
        reply.metadata.authoritative = true;
        if found.is_none() {
            reply.metadata.response_code = ResponseCode::NXDomain;
        }
        let is_asked = |it: &RData| [it.record_type(), RecordType::ANY].contains(&query.query_type);
        let asked = found.into_iter().flatten().filter(is_asked);
        reply
            .answers
            .extend(asked.map(|it| Record::from_rdata(query.name.clone(), ANSWER_SECONDS, it)));
        if reply.answers.is_empty() {
            reply.additionals.clear();
            reply.authorities.extend(own.map(|_| soa()));
        }
    }

    /// Returns the records of all types that a name of the zone has; `None`: there is no such name. Addresses of
    /// the targets go `beside` them.
    fn find(&self, labels: &[&str], beside: &mut Vec<Record>) -> Option<Vec<RData>> {
        let [labels @ .., cell] = labels else { return Some(vec![soa().data]) };
        cell.eq_ignore_ascii_case(&self.directory.cell).then_some(())?;
        let [labels @ .., user] = labels else { return Some(Vec::new()) };
        let of_user = self.jobs.get(*user)?;
        let [labels @ .., name] = labels else { return Some(Vec::new()) };
        let job = |job: &str| self.directory.get(user, job).map(|it| &**it);
        let jobs: Vec<&Service> = of_user.get(*name)?.iter().filter_map(|it| job(it)).collect();
        let tasks = || self.directory.in_traffic(&jobs).into_iter();
        match *labels {
            [] => {
                let machines: BTreeSet<IpAddr> =
                    tasks().filter_map(|(_, task)| address(task)).collect();
                Some(machines.into_iter().map(RData::from).collect())
            }
            ["proxy"] => Some(vec![RData::from(*self.proxied.get(&format!("{name}.{user}"))?)]),
            ["_tcp"] => Some(Vec::new()),
            [port, "_tcp"] => {
                let port = port.strip_prefix('_')?;
                jobs.iter().flat_map(|job| &job.ports).find(|it| it.name == port)?;
                let records = tasks().filter_map(|(job, task)| {
                    let (target, number) = (self.name_of(job, task)?, *task.ports.get(port)?);
                    beside.push(Record::from_rdata(
                        target.clone(),
                        ANSWER_SECONDS,
                        address(task)?.into(),
                    ));
                    Some(RData::SRV(SRV::new(0, 1, number, target)))
                });
                Some(records.collect())
            }
            [index] => {
                let (job, index) =
                    (job(name)?, index.parse().ok().filter(|it: &u32| it.to_string() == index)?);
                let task = job.endpoints.iter().find(|it| it.index == index && it.is_serving);
                (index < job.count || task.is_some())
                    .then(|| task.and_then(address).map(RData::from).into_iter().collect())
            }
            _ => None,
        }
    }

    /// Returns the names of what is at an address: a service's proxy, or the ready tasks of a machine.
    fn find_reverse(&self, name: &Name) -> Option<Vec<RData>> {
        let asked = name
            .parse_arpa_name()
            .ok()
            .filter(|net| net.prefix_len() == net.max_prefix_len())?
            .addr();
        let proxies = self.proxied.iter().filter(|(_, at)| **at == asked);
        let proxies = proxies.filter_map(|(name, _)| self.name(&format!("proxy.{name}")));
        let tasks =
            self.directory.services().flat_map(|job| job.endpoints.iter().map(move |it| (job, it)));
        let tasks = tasks.filter(|(_, task)| task.is_ready() && address(task) == Some(asked));
        let names = proxies.chain(tasks.filter_map(|(job, task)| self.name_of(job, task)));
        Some(names.map(|it| RData::PTR(PTR(it))).collect::<Vec<_>>()).filter(|all| !all.is_empty())
    }

    fn name_of(&self, job: &Service, task: &Endpoint) -> Option<Name> {
        let has_name = is_label(&job.job) && is_label(&job.user);
        self.name(&format!("{}.{}.{}", task.index, job.job, job.user)).filter(|_| has_name)
    }

    fn name(&self, below_cell: &str) -> Option<Name> {
        Name::from_ascii(format!("{below_cell}.{}.borg.internal.", self.directory.cell)).ok()
    }
}
