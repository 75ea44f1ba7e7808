//! Starts an extender, and shows its reports until it is stopped.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::os::unix::thread::RawPthread;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use kube_extender::{Decision, Extender, Options, Outcome, Plan, Report};
use terminal::{counted, grouped};
use warnings::problem;

use super::ServeArgs;
use crate::kube::config::policy_by_name;
use crate::policy_files::{self, Recoverable};

/// How often the reports are collected.
const TICK: Duration = Duration::from_millis(100);

/// A problem that keeps coming up is shown at most once in this time.
const REPEAT_AFTER: Duration = Duration::from_secs(10);

/// The user of an extender: a terminal, or a Python program.
pub trait Audience {
    /// Shows a note.
    fn tell(&self, note: &str);
    /// Shows a line of the result.
    fn print(&self, line: &str);
    /// Whether the extender should stop. This is first called once the login has succeeded.
    fn wants_end(&self) -> bool;
    /// Ends a policy that still runs after the extender has stopped. Python would abort if it exited meanwhile.
    fn end_policy(&self, thread: RawPthread);
}

/// Runs an extender, and returns the number of decisions by their outcome. A `custom` policy replaces the named one.
///
/// # Errors
/// If an option is wrong, or the cluster cannot be watched.
pub fn serve(
    args: &ServeArgs,
    custom: Option<Recoverable>,
    audience: &dyn Audience,
) -> anyhow::Result<BTreeMap<&'static str, u64>> {
    let options = options_of(args, custom)?;
    let open = |path: &Path| {
        user_files::append(path).with_context(|| format!("cannot write {}", path.display()))
    };
    let mut display = Display {
        args,
        audience,
        log: args.log.as_deref().map(open).transpose()?,
        counts: BTreeMap::new(),
        shown_at: BTreeMap::new(),
    };
    let mut extender =
        Extender::start(options, || args.connection.watch(&|note| audience.tell(note)))?;
    // Only now has the kubeconfig been read.
    user_files::check_outputs(&args.log)?;

    let began = Instant::now();
    while !audience.wants_end() && args.length.is_none_or(|length| began.elapsed() < length.0) {
        std::thread::sleep(TICK);
        display.follow(&extender);
        extender.check()?;
    }

    let hanging = extender.stop();
    display.follow(&extender);
    audience.print(&display.summary());
    if let Some(thread) = hanging {
        audience.tell("the policy has not returned from its last call");
        audience.end_policy(thread);
    }
    Ok(Outcome::ALL
        .map(|outcome| (outcome.name(), display.counts.get(&outcome).copied().unwrap_or(0)))
        .into())
}

fn options_of(args: &ServeArgs, mut custom: Option<Recoverable>) -> anyhow::Result<Options> {
    ensure!(
        (Duration::from_millis(10)..=Duration::from_secs(600)).contains(&args.patience.0),
        problem!(BadValue, "{--patience} is from 10ms to 10m")
    );
    if let Some(name) =
        args.policy.as_ref().filter(|name| custom.is_none() && policy_files::is_named(name))
    {
        custom = Some(policy_files::for_extender(name)?);
    }
    let policy = match &custom {
        Some(custom) => Some(custom.policy.clone()),
        None => args.policy.as_deref().map(policy_by_name).transpose()?,
    };
    Ok(Options {
        policy,
        take_failure: custom.map(|custom| custom.take_failure),
        seed: args.seed,
        is_shadow: args.shadow,
        plan: args.steer.as_deref().map(read_plan).transpose()?,
        listen: args.listen,
        monitor: args.monitor,
        patience: args.patience.0,
    })
}

fn read_plan(path: &Path) -> anyhow::Result<Plan> {
    let bytes =
        user_files::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    // PowerShell redirects output as UTF-16, with a byte order mark.
    let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
    Plan::parse(&text).with_context(|| {
        format!("{} is not the output of `fauxmaster removable --json`", path.display())
    })
}

struct Display<'a> {
    args: &'a ServeArgs,
    audience: &'a dyn Audience,
    log: Option<File>,
    counts: BTreeMap<Outcome, u64>,
    /// When a decision of each outcome, or a problem without a decision, was last shown.
    shown_at: BTreeMap<Option<Outcome>, Instant>,
}

impl Display<'_> {
    fn follow(&mut self, extender: &Extender) {
        for report in extender.reports() {
            match report {
                Report::Note(note) => self.audience.tell(&note),
                Report::Problem(problem) => self.tell_now_and_then(None, &problem),
                Report::Decision(decision) => {
                    *self.counts.entry(decision.outcome).or_default() += 1;
                    if let Err(error) = self.write_to_log(&decision) {
                        self.tell_now_and_then(
                            None,
                            &format!("decisions are missing in the log: {error}"),
                        );
                    }
                    self.show_decision(&decision);
                }
            }
        }
    }

    fn write_to_log(&mut self, decision: &Decision) -> std::io::Result<()> {
        let Some(log) = &mut self.log else { return Ok(()) };
        log.write_all((serde_json::to_string(decision)? + "\n").as_bytes())
    }

    fn show_decision(&mut self, decision: &Decision) {
        let Decision { pod, outcome, .. } = decision;
        if let Some(reason) = &decision.reason {
            let effect = if self.args.shadow {
                "is not compared"
            } else if *outcome == Outcome::Spared {
                "has to wait"
            } else {
                "is left to kube-scheduler"
            };
            self.tell_now_and_then(Some(*outcome), &format!("{pod} {effect}: {reason}"));
        } else if *outcome == Outcome::Differed {
            let instead = match (&decision.node, decision.score.zip(decision.bound_score)) {
                (Some(node), Some((score, bound_score))) => {
                    format!("prefers {node} (score {score:.4} against {bound_score:.4})")
                }
                (Some(node), None) => format!("would have preempted on {node}"),
                (None, _) => "would have spared the victims".to_owned(),
            };
            let bound_node = decision.bound_node.as_deref().unwrap_or_default();
            self.audience.print(&format!("{pod} is on {bound_node}, but the policy {instead}"));
        }
    }

    fn tell_now_and_then(&mut self, outcome: Option<Outcome>, note: &str) {
        if self.shown_at.get(&outcome).is_none_or(|time| time.elapsed() >= REPEAT_AFTER) {
            self.shown_at.insert(outcome, Instant::now());
            self.audience.tell(note);
        }
    }

    fn summary(&self) -> String {
        let parts = Vec::from_iter(
            self.counts
                .iter()
                .map(|(outcome, &count)| format!("{} {}", grouped(count), outcome.name())),
        );
        let total = counted(self.counts.values().sum::<u64>(), "decision");
        if parts.is_empty() { total } else { format!("{total}: {}", parts.join(", ")) }
    }
}
