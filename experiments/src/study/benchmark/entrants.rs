//! The entrants of a benchmark: policies, alone or with options that change the scheduler.

use anyhow::{Context, bail, ensure};
use fauxmaster::kube::config::policy_by_name;
use fauxmaster::measure::Measured;
use fauxmaster::metrics::distinct;
use fauxmaster::problems::OfOption;
use replay::Options;
use serde::{Deserialize, Serialize};
use warnings::problem;

use super::method::Question;
use super::suite::{OF_SCHEDULERS, Suite};
use super::{Benchmark, BenchmarkArgs, Case};
use crate::study::Host;
use crate::study::file::{Map, Run};

/// The controls of every case about priorities. They show what preemption gains, and what a rule gains over chance.
pub(super) const NEVER_CONTROL: &str = "shape-fit-2 --preemption never";
pub(super) const RANDOM_CONTROL: &str = "shape-fit-2 --preemption random";

/// The control that shows what the higher bands can expect. Random preemption is no standard for that, because it evicts
/// the middle bands too. The last name is used only if the first is not an entrant.
pub(super) const BORG_CONTROLS: [&str; 2] = ["shape-fit-2", "shape-fit-2 --preemption borg"];

/// A policy, alone or with options.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entrant {
    pub name: String,
    pub policy: String,
    /// Whether it only chooses machines. The others are whole schedulers, and take part only in replays that are no controls.
    pub is_score: bool,
    /// Whether the policy has hooks that decide when a task gets its turn.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_queue_hooks: bool,
    pub options: Map,
    /// The only questions in which the entrant takes part, if the suite has added it to these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub questions: Vec<Question>,
}

/// Splits a name such as `best-fit --migrate 30s` into the policy and the text of its options.
pub(super) fn split(name: &str) -> (&str, &str) {
    // The path of a policy's file may have blanks and dashes too.
    let begins_options = |&(position, _): &(usize, &str)| {
        let word = name[position + 3..].split([' ', '=']).next().unwrap_or_default();
        OF_SCHEDULERS.contains(&word) || scheduler::Policy::by_name(&name[..position]).is_ok()
    };
    let position = name.match_indices(" --").find(begins_options);
    name.split_at(position.map_or(name.len(), |(position, _)| position))
}

/// Reads options as a command line has them.
pub(super) fn parse_options(text: &str) -> anyhow::Result<Map> {
    let mut options = Map::new();
    for option in text.split(" --").skip(1).map(str::trim) {
        let (name, value) = match option.split_once([' ', '=']) {
            Some((name, value)) => (name, value.trim().into()),
            None => (option, true.into()),
        };
        if !OF_SCHEDULERS.contains(&name) {
            bail!(problem!(
                UnknownOption,
                "a policy cannot have --{name}, but only --{known}",
                name,
                known = OF_SCHEDULERS.join(", --")
            ));
        }
        ensure!(
            options.insert(name.to_owned(), value).is_none(),
            problem!(BadValue, "--{name} is given twice", name)
        );
    }
    Ok(options)
}

impl Entrant {
    fn named(name: &str, host: &dyn Host) -> anyhow::Result<Self> {
        let (policy, options) = split(name);
        let options = parse_options(options).with_context(|| name.to_owned())?;
        let has_queue_hooks = has_queue_hooks(policy, host)?;
        Ok(Self {
            name: name.to_owned(),
            policy: policy.to_owned(),
            is_score: !has_queue_hooks
                && !policy.ends_with(Options::OPTIMISED)
                && options.is_empty(),
            has_queue_hooks,
            options,
            questions: Vec::new(),
        })
    }

    pub(super) fn answers(&self, question: Question) -> bool {
        self.questions.is_empty() || self.questions.contains(&question)
    }

    pub(super) fn takes_part(&self, case: &Case) -> bool {
        self.answers(case.role.question)
            && (self.is_score || case.run == Run::Replay && !case.is_control)
    }

    /// Whether the entrant decides by itself when a task gets its turn, with an option or with hooks.
    pub(super) fn has_own_queue(&self) -> bool {
        self.has_queue_hooks || self.options.contains_key("queue")
    }

    /// Returns the name of the policy without options and without the optimizer.
    fn plain_name(&self) -> &str {
        self.policy.strip_suffix(Options::OPTIMISED).unwrap_or(&self.policy)
    }
}

impl Benchmark {
    /// Returns the score to which an entrant only adds options or the optimizer. The capacity of such a variant is
    /// compared with that score, because a variant takes no part in packings.
    pub(super) fn plain_version_of(&self, entrant: &Entrant) -> Option<&Entrant> {
        let mut scores = self.entrants.iter().filter(|other| !entrant.is_score && other.is_score);
        scores.find(|score| score.name == entrant.plain_name())
    }
}

/// Whether a policy has hooks that decide when a task gets its turn.
fn has_queue_hooks(name: &str, host: &dyn Host) -> anyhow::Result<bool> {
    let base = name.strip_suffix(Options::OPTIMISED);
    let mut has_hooks = false;
    host.with_policy(name, true, &mut |custom, _| {
        let policy = custom.map_or_else(|| policy_by_name(base.unwrap_or(name)), Ok)?;
        has_hooks = policy
            .hooks()
            .is_some_and(|it| it.first_of(&["admit", "order", "schedule", "timer"]).is_some());
        Ok(Measured::default())
    })?;
    Ok(has_hooks)
}

/// Returns the entrants of a benchmark whose cases ask these questions.
pub(super) fn all(
    suite: &Suite,
    args: &BenchmarkArgs,
    is_quick: bool,
    questions: &[Question],
    host: &dyn Host,
) -> anyhow::Result<Vec<Entrant>> {
    let names = args.policies_of(suite);
    ensure!(
        distinct(names).len() == names.len(),
        problem!(BadValue, "{--policies} names a policy twice")
    );
    let named = names.iter().map(|name| Entrant::named(name, host).of_option("policies"));
    let mut all = named.collect::<Result<Vec<_>, _>>()?;

    let scores: Vec<Entrant> = all.iter().filter(|entrant| entrant.is_score).cloned().collect();
    ensure!(
        !scores.is_empty() || questions == [Question::Priorities],
        problem!(
            MissingOption,
            "{--policies} needs a policy that only chooses machines, to measure distances from"
        )
    );
    for (stages, options) in suite.schedulers.iter().filter(|_| !args.scores_only) {
        let with_stages = |score: &Entrant| {
            let (name, options) = (format!("{}+{stages}", score.name), options.clone());
            Entrant { name, options, is_score: false, ..score.clone() }
        };
        all.extend(scores.iter().map(with_stages));
    }

    for &question in questions {
        for name in suite.variants(question, is_quick).iter().filter(|_| !args.scores_only) {
            let policy = split(name).0.trim_end_matches(Options::OPTIMISED);
            if names.iter().any(|name| name == policy) {
                add_to(question, Entrant::named(name, host)?, &mut all);
            }
        }
    }
    if questions.contains(&Question::Priorities) {
        let [plain, with_rule] = BORG_CONTROLS;
        let borg = names.iter().all(|name| name != plain).then_some(with_rule);
        for name in borg.into_iter().chain([RANDOM_CONTROL, NEVER_CONTROL]) {
            add_to(Question::Priorities, Entrant::named(name, host)?, &mut all);
        }
    }
    Ok(all)
}

/// Lets an entrant take part in a question, unless the user has entered it into all.
fn add_to(question: Question, entrant: Entrant, all: &mut Vec<Entrant>) {
    match all.iter_mut().find(|known| known.name == entrant.name) {
        Some(known) if known.questions.is_empty() => {}
        Some(known) => known.questions.push(question),
        None => all.push(Entrant { questions: vec![question], ..entrant }),
    }
}

/// Returns the entrants with a custom policy or, if there is none, those that the user has added to the suite.
pub(super) fn own_names(entrants: &[Entrant], suite: &Suite, host: &dyn Host) -> Vec<String> {
    let hosted = host.own_policies();
    let is_custom = |entrant: &Entrant| {
        hosted.as_ref().is_some_and(|own| own.policies.contains_key(&entrant.policy))
            || scheduler::Policy::by_name(&entrant.policy).is_ok_and(|policy| policy.is_own())
    };
    let is_of_suite = |entrant: &Entrant| {
        !entrant.questions.is_empty()
            || suite.policies.iter().any(|name| split(name).0 == entrant.policy)
    };
    let has_custom = entrants.iter().any(is_custom);
    let is_own =
        |entrant: &&Entrant| if has_custom { is_custom(entrant) } else { !is_of_suite(entrant) };
    entrants.iter().filter(is_own).map(|entrant| entrant.name.clone()).collect()
}
