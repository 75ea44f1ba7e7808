//! `security`: shows who came without proof lately, and decides whether the cell needs any.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cell::live::view::{Filter, MachineStatus};
use cell::live::{Invitation, Member, MemberChange, Op, Roster, Timestamp};
use clap::{Args, ValueEnum};
use client::{Client, Config, Session};
use proto::members::Stranger;
use proto::status::Consistency;
use serde::Serialize;

use super::replicas;
use crate::failure::Failure;
use crate::options::Options;
use crate::output::answer;
use crate::show::{self, count};

/// Maximum time for the answer of one replica.
const ANSWER_MAX: Duration = Duration::from_secs(3);

#[derive(Args, Debug)]
pub(crate) struct SecurityArgs {
    /// Whether the cell requires authentication
    #[arg(value_name = "MODE")]
    mode: Option<Mode>,
    /// Require authentication even if that locks out some callers
    #[arg(long, requires = "mode")]
    force: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Accept only members of the cell, and programs on the same machine
    Required,
    /// Do not require authentication, and trust the name that a caller gives
    Warn,
}

/// Answer in JSON: who is in the cell, and who would be locked out.
#[derive(Debug, Serialize)]
struct Report {
    needs_proof: bool,
    members: Vec<KeyOf>,
    invitations: Vec<Open>,
    /// Callers without proof in the last hour, by address.
    strangers: Vec<From>,
    /// Members that have no key yet, or do not answer.
    unready: Vec<Member>,
}

#[derive(Debug, Serialize)]
struct KeyOf {
    member: Member,
    key: String,
}

#[derive(Debug, Serialize)]
struct Open {
    member: Member,
    until_ms: u64,
    uses: u32,
}

#[derive(Debug, Serialize)]
struct From {
    address: String,
    count: u32,
    last_ms: u64,
}

pub(crate) async fn run(
    args: &SecurityArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let report = report(options, client).await?;
    let Some(mode) = args.mode else { return answer(options.json, &report, describe) };
    let needs_proof = mode == Mode::Required;
    let is_ready = report.strangers.is_empty() && report.unready.is_empty();
    if needs_proof && !report.needs_proof && !is_ready && !args.force {
        return Err(Failure::Failed(format!(
            "{}\nnothing was changed; --force closes the cell nevertheless",
            lines(&locked_out(&report))
        )));
    }
    let op = Op::Members(MemberChange::NeedProof(needs_proof));
    Session::open(&mut *client, options.user()?).await?.change(op).await?;
    answer(options.json, &Changed { needs_proof }, |changed| {
        let text = match changed.needs_proof {
            true => state(true),
            false => {
                "the cell no longer requires authentication; programs started with `--security required` or a join token may still require it"
            }
        };
        text.to_owned()
    })
}

/// Answer in JSON: whether the cell needs proof now.
#[derive(Debug, Serialize)]
struct Changed {
    needs_proof: bool,
}

async fn report(options: &Options, client: &mut Client) -> Result<Report, Failure> {
    let list = client.members(None).await?;
    let Roster { mut needs_proof, keys, .. } = list.roster;
    let has_key: BTreeSet<&Member> = keys.values().collect();
    // Replicas that do not tell, and others without a key.
    let (mut silent, mut unready) = (Vec::new(), Vec::new());
    let mut strangers: BTreeMap<String, Stranger> = BTreeMap::new();
    for replica in replicas::list(client).await?.replicas {
        let config = Config {
            cell: vec![replica.client_address],
            consistency: Consistency::Stale,
            timeout: ANSWER_MAX,
            unreachable_max: ANSWER_MAX,
            ..options.config()
        };
        let member = Member::Replica(replica.id);
        let told = Client::new(config).members(Some(member.clone())).await;
        // The cell is closed only if all replicas are: an open one passes anybody's requests to the leader.
        needs_proof &= told.iter().all(|told| told.roster.needs_proof);
        if told.is_err() {
            silent.push(member);
        } else if !has_key.contains(&member) {
            unready.push(member);
        }
        for stranger in told.map(|told| told.strangers).unwrap_or_default() {
            let entry = strangers.entry(stranger.address.clone()).or_insert_with(|| Stranger {
                count: 0,
                last: Timestamp(0),
                ..stranger.clone()
            });
            entry.count = entry.count.saturating_add(stranger.count);
            entry.last = entry.last.max(stranger.last);
        }
    }
    let (machines, _) = client.list::<MachineStatus>(&Filter::default(), usize::MAX).await?;
    let machines = machines.into_iter().map(|machine| Member::Machine(machine.name));
    unready.extend(machines.filter(|machine| !has_key.contains(machine)));
    // Nobody gets a key while a replica is of an early version: the others are not to blame.
    if !silent.is_empty() && has_key.is_empty() {
        unready.clear();
    }
    unready.splice(0..0, silent);
    drop(has_key);
    let strangers = strangers.into_values();
    Ok(Report {
        needs_proof,
        members: keys.into_iter().map(|(key, member)| KeyOf { member, key }).collect(),
        invitations: list
            .invitations
            .into_iter()
            .map(|Invitation { member, until, uses }| Open { member, until_ms: until.0, uses })
            .collect(),
        strangers: strangers
            .map(|Stranger { address, count, last }| From { address, count, last_ms: last.0 })
            .collect(),
        unready,
    })
}

const fn state(needs_proof: bool) -> &'static str {
    match needs_proof {
        true => "authentication is required",
        false => {
            "authentication is not required: everybody is answered, under the name that they state"
        }
    }
}

fn lines(lines: &[String]) -> String {
    lines.join("\n")
}

/// Describes who would be locked out of a cell that needs proof.
fn locked_out(report: &Report) -> Vec<String> {
    let now = show::now();
    let strangers = report.strangers.iter().map(|From { address, count: times, last_ms }| {
        let (times, since) = (count(*times, "request"), show::since(Timestamp(*last_ms), now));
        format!("unauthenticated: {times} from {address}, the last one {since} ago")
    });
    let unready = report.unready.iter().map(|member| match member {
        Member::Replica(_) => format!("without a key: {member}; it may be of an early version"),
        Member::Machine(_) | Member::User(_) => {
            format!("without a key: {member}; its borglet may be of an early version")
        }
    });
    strangers.chain(unready).collect()
}

fn describe(report: &Report) -> String {
    let Report { needs_proof, members, invitations, .. } = report;
    let of = |is_it: fn(&Member) -> bool| {
        members.iter().map(|it| &it.member).filter(|it| is_it(it)).collect::<BTreeSet<_>>().len()
    };
    let replicas = of(|it| matches!(it, Member::Replica(_)));
    let machines = of(|it| matches!(it, Member::Machine(_)));
    let users = of(|it| matches!(it, Member::User(_)));
    let mut text = vec![
        state(*needs_proof).to_owned(),
        format!(
            "members with keys: {}, {}, {}",
            count(replicas, "replica"),
            count(machines, "machine"),
            count(users, "user")
        ),
    ];
    text.extend(invitations.iter().map(|Open { member, until_ms, uses }| {
        let until = show::minute(Timestamp(*until_ms));
        format!("invited until {until}: {member}, {}", count(*uses, "time"))
    }));
    if !needs_proof {
        let locked_out = locked_out(report);
        let next = match locked_out.is_empty() {
            true => "`borgcfg security required` closes the cell to everybody else",
            false => "`borgcfg security required` would lock these out",
        };
        text.extend(locked_out);
        text.push(next.to_owned());
    }
    lines(&text)
}
