//! `fauxmaster fits` and `fauxmaster removable`: questions about a Kubernetes cluster as it stands in its dump.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;
use optimizer_search::budget::Budget;
use scheduler::Policy;
use terminal::table::defuse;
use terminal::{counted, grouped, table};
use traces::{ReadOptions, Trace};

use super::NAME;
use crate::interrupt;
use crate::kube::aftermath::{Aftermath, Testbed};
use crate::kube::capacity::capacity;
use crate::kube::config::policy_by_name;
use crate::kube::headroom::{Headroom, NEEDS_ZONES};
use crate::kube::move_limits::count_csi_nodes_as_read;
use crate::kube::safe_drain::{DrainArgs, SafeDrain};
use crate::kube::scale_down::{ScaleDown, scale_down_within};
use crate::kube::{drain_commands, own_scheduler};
use crate::records::CsvFile;
use crate::table::table_of_reasons;
use crate::{Start, notes};
use terminal::{json, say};

#[derive(Args, Debug)]
struct ClusterArgs {
    /// Read Kubernetes objects from this file or folder.
    ///
    /// The format is the output of `kubectl get -o yaml`. Use `-` for standard input.
    #[arg(long, value_name = "DIR")]
    manifests: String,
    /// Random seed for breaking ties between nodes.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Skip and count invalid objects instead of failing.
    #[arg(long)]
    lenient: bool,
    /// Do not print warnings about the Kubernetes objects.
    #[arg(long)]
    quiet: bool,
    /// Print JSON instead of tables.
    #[arg(long)]
    json: bool,
}

#[derive(Args, Debug)]
pub(super) struct FitsArgs {
    /// Manifest of one pod, or one controller such as a Deployment or Job.
    #[arg(long, value_name = "FILE")]
    pod: String,
    /// Placement policy [default: kube-scheduler of the cluster's version]
    #[arg(long)]
    policy: Option<String>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Args, Debug)]
pub(super) struct RemovableArgs {
    /// Placement policy for the steered plan.
    #[arg(long, default_value = "best-fit")]
    policy: String,
    #[command(flatten)]
    drain: DrainArgs,
    /// Leave room for losing a node or a zone after the drain.
    ///
    /// By default, the nodes that stay have room for rollouts, but not for failures.
    #[arg(long, value_enum, value_name = "LOSS", value_delimiter = ',')]
    headroom: Vec<Headroom>,
    /// How long to search for a plan that frees more nodes.
    ///
    /// Give a time (10s) or a number of steps (20steps). With 0, the policy's plan is used without a search.
    #[arg(long, value_name = "BUDGET", default_value = "20steps")]
    budget: Budget,
    /// Write the moves to this CSV file.
    #[arg(long, value_name = "FILE")]
    moves: Option<PathBuf>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

impl ClusterArgs {
    /// Returns a policy, and prints the warnings that concern it.
    fn policy(&self, name: &str, trace: &Trace) -> anyhow::Result<Policy> {
        let policy = policy_by_name(name)?;
        if !self.quiet {
            notes::tell(NAME, trace, &[&policy], Start::Recorded);
        }
        Ok(policy)
    }
}

fn of_pending(count: usize) -> String {
    if count == 0 {
        String::new()
    } else {
        format!(
            "\nnot placed for this answer: {}; `fauxmaster compact` counts the nodes that all pods need",
            counted(count, "pending pod")
        )
    }
}

pub(super) fn fits(FitsArgs { pod, policy, cluster }: &FitsArgs) -> anyhow::Result<ExitCode> {
    let trace = traces::manifests::load_with_pod(
        &cluster.manifests,
        pod,
        ReadOptions { lenient: cluster.lenient },
    )?;

    let policy = cluster.policy(policy.as_ref().unwrap_or(&own_scheduler(&trace.cell)), &trace)?;
    let found = capacity(&trace.cell, &policy, cluster.seed);
    let mut text = format!(
        "room for {} under {}, without preemption",
        counted(found.count, "more pod"),
        found.policy
    );
    if found.count > 0 {
        let mut nodes = table(["node", "pods"]);
        nodes.add_rows(found.nodes.iter().map(|(node, count)| [node.clone(), grouped(*count)]));
        text += &format!("\n{nodes}");
    }
    text += &match found.ruled_out.is_empty() {
        true => "\nno more were tried".to_owned(),
        false => format!("\nthe next one fits nowhere:\n{}", table_of_reasons(&found.ruled_out, 0)),
    };
    say(NAME, &if cluster.json { json(&found)? } else { text + &of_pending(found.pending_count) });
    Ok(ExitCode::from(u8::from(found.count == 0)))
}

/// The JSON of `removable`.
#[derive(serde::Serialize)]
struct Removable<'a> {
    #[serde(flatten)]
    safe: SafeDrain,
    #[serde(flatten)]
    plan: &'a ScaleDown,
    steered_commands: Vec<String>,
    steered_script: String,
}

pub(super) fn removable(
    RemovableArgs { policy, drain, headroom, budget, moves, cluster }: &RemovableArgs,
) -> anyhow::Result<ExitCode> {
    let mut trace = traces::load(
        &format!("manifests:{}", cluster.manifests),
        ReadOptions { lenient: cluster.lenient },
    )?;
    count_csi_nodes_as_read(&mut trace.doctor);
    if !cluster.quiet {
        drain
            .consent
            .warnings(&trace.cell)
            .iter()
            .for_each(|warning| terminal::note(NAME, warning));
    }
    let (placer, bar) = (cluster.policy(policy, &trace)?, interrupt::spinner("draining")?);
    let scheduler = drain.scheduler.policy(&trace.cell, &placer)?;
    user_files::check_outputs(moves)?;
    let testbed = Testbed::new(&trace.cell, &scheduler, headroom, cluster.seed);
    let mut aftermath = Aftermath::new(&testbed);
    ensure!(!headroom.contains(&Headroom::Zone) || aftermath.zone_count() > 1, NEEDS_ZONES);
    let plan = scale_down_within(&trace.cell, &placer, &drain.consent, *budget, &mut aftermath);
    let safe = SafeDrain::of(aftermath, &plan.removable);
    bar.finish_and_clear();
    if let Some(mut file) = moves.as_deref().map(CsvFile::create).transpose()? {
        file.write(["pod", "from", "to", "frees"])?;
        for it in &plan.moves {
            let mut names = [&it.pod, &it.from, &it.to, &it.frees].map(String::clone);
            names.iter_mut().for_each(defuse);
            file.write(names)?;
        }
        file.finish()?;
    }
    let policy = plan.without_search.map_or(policy.clone(), |(nodes, moves)| {
        let own = format!("{} with {}", counted(nodes, "node"), counted(moves, "move"));
        format!(
            "the search, whose pods have to be steered; {policy} alone (--budget 0) frees {own}"
        )
    });
    let mut text = format!(
        "{}\n\nThe plan, if each pod is steered to its node:\n{} of {} could be removed, with {} by {policy}",
        safe.text(trace.cell.machines.len()),
        grouped(plan.removable.len()),
        counted(trace.cell.machines.len(), "node"),
        counted(plan.moves.len(), "move")
    );
    text += &plan.after_plan.text("end", headroom);
    for node in &plan.removable {
        text += &format!("\nremove {node}");
        text.extend(plan.moves.iter().filter(|it| it.frees == *node).map(|it| {
            match it.from == *node {
                true => format!("\n    {} to {}", it.pod, it.to),
                false => format!("\n    {} from {} to {}, to make room", it.pod, it.from, it.to),
            }
        }));
    }
    text.extend(plan.kept.iter().map(|(node, reason)| format!("\nkeep {node}: {reason}")));
    say(
        NAME,
        &if cluster.json {
            let steered = drain_commands::steered(&trace.cell, &plan);
            json(&Removable {
                safe,
                plan: &plan,
                steered_commands: steered.commands,
                steered_script: steered.script,
            })?
        } else {
            text + &of_pending(plan.pending_count)
        },
    );
    Ok(interrupt::exit_code(NAME).unwrap_or(ExitCode::from(u8::from(plan.removable.is_empty()))))
}
