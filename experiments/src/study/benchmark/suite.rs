//! The file of a suite, and the studies that its cases stand for.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::Path;

use fauxmaster::metrics::distinct;
use fauxmaster::run::Edition;
use fauxmaster::run::values::ShareArg;
use jobfile::Lines;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use warnings::problem;

use super::method::{Method, Part, Question, Recovery, Role};
use super::report::{SAFETY_MEASURES, priority_metrics};
use super::search::{HARM_METRICS, METRICS};
use super::{Case, entrants};
use crate::public_traces::{PUBLIC_TRACES, PublicTrace};
use crate::study::file::{Map, Mistake, Run, Source, error_in, hint, mistake, parse};
use crate::study::stored;

/// The suite that comes with the program.
pub(super) const BUILT_IN: &str = include_str!("../../../suite.yaml");

/// The defaults of a suite.
const HARM_MAX: &str = "0.1%";
const TUNING_SEED_COUNT: NonZeroU16 = NonZeroU16::new(3).unwrap();

/// The maximum number of a suite's tolerances, and of a case's factors.
const VARIANTS_MAX: usize = 100;

/// Options that the benchmark sets for every case.
const FIXED: [&str; 6] =
    ["policy", "queue", "trials", "fewest-machines", "pending-share", "pending-allowance"];

/// Options that a case about priorities leaves to the benchmark and its entrants.
const FIXED_FOR_PRIORITIES: [&str; 4] =
    ["after-eviction", "checkpoint-interval", "preemption", "drain"];

/// Options that change the scheduler, and neither the workload nor the measure.
pub(super) const OF_SCHEDULERS: [&str; 11] = [
    "queue",
    "preemption",
    "budget",
    "migrate",
    "migration-budget",
    "pass-every",
    "decision-time",
    "schedulers",
    "sample",
    "spread",
    "spread-services",
];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Suite {
    pub title: String,
    pub version: u32,
    /// Of each resource's demand, what may wait or stay pending.
    #[serde(deserialize_with = "share")]
    pub share: String,
    pub seeds: NonZeroU16,
    pub policies: Vec<String>,
    about: Option<String>,
    /// The shares at which capacity is measured, instead of `share` alone.
    #[serde(default)]
    tolerances: Vec<Share>,
    quick_tolerances: Option<Vec<Share>>,
    /// For some questions, further entrants that add options or the optimizer to a policy.
    #[serde(default)]
    variants: BTreeMap<Question, Vec<String>>,
    quick_variants: Option<BTreeMap<Question, Vec<String>>>,
    /// The limits of safe capacity.
    max_cpu_unserved: Option<Share>,
    max_memory_shortage: Option<Share>,
    tuning_seeds: Option<NonZeroU16>,
    /// Options of every case that does not set them itself.
    #[serde(default)]
    options: Map,
    /// Options of a replay that make a whole scheduler of each score.
    #[serde(default, deserialize_with = "in_order")]
    pub schedulers: Vec<(String, Map)>,
    #[serde(deserialize_with = "in_order")]
    pub cases: Vec<(String, Written)>,
    #[serde(skip)]
    pub text: String,
    #[serde(skip)]
    origin: Option<(String, Lines)>,
    #[serde(skip)]
    edition: Edition,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(transparent)]
struct Share(#[serde(deserialize_with = "share")] String);

/// A case as the file has it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Written {
    #[serde(default)]
    pub about: String,
    #[serde(default = "replay")]
    pub run: Run,
    /// Whether all policies must tie.
    #[serde(default)]
    pub control: bool,
    options: Map,
    /// What `--quick` replaces. Without it, the case is left out then.
    pub quick: Option<Map>,
    #[serde(default)]
    pub question: Question,
    source: Option<String>,
    setting: Option<String>,
    #[serde(default)]
    factors: Vec<f64>,
    quick_factors: Option<Vec<f64>>,
}

const fn replay() -> Run {
    Run::Replay
}

fn share<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text =
        crate::study::options::written(&Value::deserialize(deserializer)?).unwrap_or_default();
    text.parse().map(|it: ShareArg| it.to_string()).map_err(D::Error::custom)
}

/// Reads names with values, in the order of the file.
fn in_order<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Vec<(String, T)>, D::Error> {
    struct Entries<T>(Vec<(String, T)>);
    impl<'de, T: DeserializeOwned> serde::de::Visitor<'de> for Entries<T> {
        type Value = Vec<(String, T)>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a map")
        }

        fn visit_map<A: serde::de::MapAccess<'de>>(
            mut self,
            mut map: A,
        ) -> Result<Self::Value, A::Error> {
            while let Some(entry) = map.next_entry()? {
                self.0.push(entry);
            }
            Ok(self.0)
        }
    }
    deserializer.deserialize_map(Entries(Vec::new()))
}

/// Returns the options with a text in the place of `${NAME}`.
fn filled(options: &Map, name: &str, text: &str) -> Map {
    fn fill(value: &Value, mark: &str, text: &str) -> Value {
        match value {
            Value::String(own) => own.replace(mark, text).into(),
            Value::Array(items) => items.iter().map(|it| fill(it, mark, text)).collect(),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.clone(),
        }
    }
    options
        .iter()
        .map(|(key, value)| (key.clone(), fill(value, &format!("${{{name}}}"), text)))
        .collect()
}

/// Returns the trace that the workload of a case is drawn from; `None` if the workload is synthetic.
pub(in crate::study) fn source_of(options: &Map) -> Option<&str> {
    fn of_trace(trace: &str) -> Option<&str> {
        match trace.split_once(':') {
            Some(("part" | "scaled", rest)) => of_trace(rest.split_once(':')?.1),
            Some(("generated" | "synthetic" | "steady", _)) => None,
            _ if trace.starts_with("google-2011") => Some("google-2011"),
            _ => Some(trace),
        }
    }
    let trace = options.get("trace").or(options.get("manifests")).and_then(Value::as_str);
    of_trace(trace.unwrap_or("google-2011"))
}

impl Written {
    pub(super) fn role(&self, options: &Map, is_quick: bool) -> Role {
        let source = self.source.as_deref().or(source_of(options));
        Role {
            question: self.question,
            source: source.filter(|&source| source != "synthetic").map(str::to_owned),
            setting: self.setting.clone().unwrap_or_default(),
            factors: self
                .quick_factors
                .as_ref()
                .filter(|_| is_quick)
                .unwrap_or(&self.factors)
                .clone(),
        }
    }

    /// Checks the fields that are about the case's question. The mistake's field is relative to the case.
    fn check_question(&self) -> Result<(), Mistake> {
        if self.question == Question::Priorities {
            self.check_priorities()?;
        }
        if self.question != Question::Capacity && (self.run != Run::Replay || self.control) {
            return mistake("question", "this question is about a replay that is no control");
        }
        if self.setting.is_some() && self.question != Question::Safety {
            return mistake("setting", "this is for `question: safety`");
        }

        let uses_factor = |options: &Map| filled(options, "factor", "") != *options;
        if self.question != Question::SafeCapacity {
            let has_factors = !self.factors.is_empty()
                || self.quick_factors.is_some()
                || self.quick.iter().chain([&self.options]).any(uses_factor);
            return if has_factors {
                mistake("factors", "factors and `${factor}` are for `question: safe-capacity`")
            } else {
                Ok(())
            };
        }
        if let Some(limit) = self.options.keys().find(|name| name.starts_with("max")) {
            return mistake(
                format!("options.{limit}"),
                "the limits of safe capacity are fields of the suite",
            );
        }
        if !uses_factor(&self.options) {
            return mistake(
                "options",
                "an option has to use `${factor}`, as in `right-size: \"peak,cpu=${factor}\"`",
            );
        }
        let are_valid = |factors: &Vec<f64>| {
            (1..=VARIANTS_MAX).contains(&factors.len())
                && factors[0] > 0.0
                && factors.is_sorted_by(|a, b| a < b)
        };
        if !self.quick_factors.iter().chain([&self.factors]).all(are_valid) {
            let field = if are_valid(&self.factors) { "quick-factors" } else { "factors" };
            return mistake(
                field,
                format!("expected 1 to {VARIANTS_MAX} ascending numbers above 0"),
            );
        }
        Ok(())
    }

    fn check_priorities(&self) -> Result<(), Mistake> {
        let quick = self.quick.iter().flat_map(Map::keys).map(|name| ("quick", name));
        let mut names = self.options.keys().map(|name| ("options", name)).chain(quick);
        if let Some((field, name)) =
            names.find(|(_, name)| FIXED_FOR_PRIORITIES.contains(&&*name.replace('_', "-")))
        {
            return mistake(format!("{field}.{name}"), "a case about priorities cannot set this");
        }
        // A replay that drains would end earlier under a policy that never starts some tasks.
        if ["until", "for"].iter().all(|&name| self.options.get(name).is_none_or(Value::is_null)) {
            return mistake(
                "options",
                "a case about priorities needs `until` or `for`, so that all policies are measured over the same period",
            );
        }
        Ok(())
    }

    /// Returns the options with the paths of public traces in a data folder, or what is missing there.
    pub(super) fn options_in(&self, folder: &Path, is_quick: bool) -> Result<Map, String> {
        let replaced = self.quick.iter().filter(|_| is_quick).flatten();
        let options = self
            .options
            .iter()
            .chain(replaced)
            .map(|(name, it)| (name.replace('_', "-"), it.clone()));
        PUBLIC_TRACES.iter().try_fold(options.collect(), |options: Map, trace: &PublicTrace| {
            let is_named = filled(&options, trace.name, "") != options;
            Ok(if is_named {
                filled(&options, trace.name, &trace.paths_in(folder)?)
            } else {
                options
            })
        })
    }
}

impl Suite {
    /// Reads a file, or else the built-in suite.
    pub(super) fn read(path: Option<&Path>) -> anyhow::Result<Self> {
        let (file, text) = match path {
            Some(path) if !stored::names_built_in_suite(path)? => jobfile::read_text(path)
                .map_err(|reason| problem!(Unreadable, "{--suite}: {reason}", reason))?,
            _ => ("suite.yaml".to_owned(), BUILT_IN.to_owned()),
        };
        let expected = "a suite, which begins like `title: My cases`";
        let (mut suite, lines): (Self, _) =
            parse(Some(&file), &text, expected, stored::upgrade_suite)?;
        for (_, case) in &mut suite.cases {
            let own = std::mem::replace(&mut case.options, suite.options.clone());
            case.options.extend(own);
        }
        match suite.check_method().err().or_else(|| suite.mistake()) {
            Some(mistake) => Err(error_in(Some(&file), &lines, mistake)),
            None => Ok(Self {
                text,
                origin: Some((file, lines)),
                edition: stored::edition_of_suite(path),
                ..suite
            }),
        }
    }

    /// Returns the settings of all cases. The quick version chooses factors on one seed.
    pub(super) fn method(&self, is_quick: bool) -> Method {
        let limit =
            |share: &Option<Share>| share.as_ref().map_or(HARM_MAX, |share| &share.0).to_owned();
        let tolerances =
            self.quick_tolerances.as_ref().filter(|_| is_quick).unwrap_or(&self.tolerances);
        let tolerances = distinct(tolerances.iter().map(|share| share.0.clone()));
        Method {
            about: self.about.clone().unwrap_or_default(),
            tolerances: if tolerances.is_empty() { vec![self.share.clone()] } else { tolerances },
            max_cpu_unserved: limit(&self.max_cpu_unserved),
            max_memory_shortage: limit(&self.max_memory_shortage),
            tuning_seed_count: if is_quick {
                NonZeroU16::MIN
            } else {
                self.tuning_seeds.unwrap_or(TUNING_SEED_COUNT)
            },
        }
    }

    /// Returns the names of the further entrants of a question.
    pub(super) fn variants(&self, question: Question, is_quick: bool) -> &[String] {
        let variants = self.quick_variants.as_ref().filter(|_| is_quick).unwrap_or(&self.variants);
        variants.get(&question).map_or(&[], Vec::as_slice)
    }

    fn check_variants(&self) -> Result<(), Mistake> {
        let quick = self.quick_variants.iter().flatten().map(|entry| ("quick-variants", entry));
        for (field, (question, names)) in
            self.variants.iter().map(|entry| ("variants", entry)).chain(quick)
        {
            for (position, name) in names.iter().enumerate() {
                let field = format!("{field}.{}[{position}]", question.name());
                let (policy, options) = entrants::split(name);
                if let Err(error) = entrants::parse_options(options) {
                    return mistake(field, error.to_string());
                }
                let plain = policy.trim_end_matches(replay::Options::OPTIMISED);
                if plain == name || self.policies.iter().all(|policy| policy != plain) {
                    return mistake(
                        field,
                        "expected one of the suite's policies, with options or with `+optimizer`",
                    );
                }
            }
        }
        Ok(())
    }

    fn check_method(&self) -> Result<(), Mistake> {
        self.check_variants()?;
        if self.tolerances.len() > VARIANTS_MAX {
            return mistake("tolerances", format!("expected at most {VARIANTS_MAX}"));
        }
        if self.quick_tolerances.as_ref().is_some_and(|tolerances| tolerances.len() > VARIANTS_MAX)
        {
            return mistake("quick-tolerances", format!("expected at most {VARIANTS_MAX}"));
        }
        self.cases.iter().try_for_each(|(name, case)| {
            case.check_question().map_err(|wrong| Mistake {
                field: format!("cases.{name}.{}", wrong.field),
                ..wrong
            })
        })
    }

    fn mistake(&self) -> Option<Mistake> {
        let mut options = self
            .schedulers
            .iter()
            .flat_map(|(name, options)| options.keys().map(move |it| (name, it)));
        if let Some((name, option)) =
            options.find(|it| !OF_SCHEDULERS.contains(&&*it.1.replace('_', "-")))
        {
            let problem = format!("a scheduler sets only {}", OF_SCHEDULERS.join(", "));
            return Some(Mistake {
                field: format!("schedulers.{name}.{option}"),
                problem: problem.into(),
            });
        }
        let names = || PUBLIC_TRACES.iter().map(|it| it.name).chain(["seed", "factor"]);
        self.cases.iter().find_map(|(name, case)| {
            let wrong = |field: &str, problem: &str| {
                Some(Mistake { field: format!("cases.{name}{field}"), problem: problem.into() })
            };
            // It becomes the name of a folder.
            if name.is_empty()
                || name.len() > 100
                || !name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it))
            {
                return wrong("", "a name has up to 100 letters, digits, `-` and `_`");
            }
            if matches!(case.run, Run::Pack | Run::Inflate) {
                return wrong(".run", "expected `replay` or `compact`");
            }
            let quick = case.quick.iter().flatten().map(|it| ("quick", it));
            case.options.iter().map(|it| ("options", it)).chain(quick).find_map(
                |(field, (option, value))| {
                    let (field, text) = (format!(".{field}.{option}"), value.to_string());
                    if FIXED.contains(&&*option.replace('_', "-")) {
                        return wrong(
                            &field,
                            "the benchmark sets this itself, so that all cases measure the same",
                        );
                    }
                    let mut named = text.split("${").skip(1).filter_map(|it| it.split('}').next());
                    let unknown = named.find(|name| names().all(|it| it != *name))?;
                    wrong(
                        &field,
                        &format!("`${{{unknown}}}` stands for nothing; {}", hint(unknown, names())),
                    )
                },
            )
        })
    }

    /// Returns the study of one sample of a case. `levels` has the options of each entrant.
    pub(super) fn study(
        &self,
        case: &Case,
        options: &Map,
        levels: &Map,
        Part { tolerance, factor, recovery, seed }: Part<'_>,
    ) -> anyhow::Result<Source> {
        let of_priorities = priority_metrics();
        let (mut all, mut metrics) = match case.run {
            _ if let Some(recovery) = recovery => {
                let mut all = json!({ "start": "empty", "after-eviction": "restart" });
                if recovery == Recovery::Checkpoints {
                    all["checkpoint-interval"] = Recovery::CHECKPOINT_INTERVAL.into();
                }
                (all, of_priorities.iter().map(String::as_str).collect())
            }
            _ if case.role.question == Question::Safety => (
                json!({ "start": "empty" }),
                SAFETY_MEASURES.iter().map(|measure| measure.key).collect(),
            ),
            Run::Replay => {
                (json!({ "fewest-machines": tolerance, "start": "empty" }), METRICS.to_vec())
            }
            Run::Compact | Run::Pack | Run::Inflate => (
                json!({ "pending-share": tolerance, "keep-constraints": true, "trials": 1 }),
                METRICS[..3].to_vec(),
            ),
        };
        if case.run == Run::Replay {
            // A case runs for a set period, all of which counts.
            all["average-until"] = "end".into();
            metrics = distinct(metrics.into_iter().chain(HARM_METRICS));
        }
        let mut options = options.clone();
        if let Some(factor) = factor {
            let method = self.method(false);
            options = filled(&options, "factor", &factor.to_string());
            all["max-cpu-unserved"] = method.max_cpu_unserved.into();
            all["max-memory-shortage"] = method.max_memory_shortage.into();
        }
        if self.edition == Edition::V0_6 {
            all["queue"] = "fifo".into();
        } else if case.run == Run::Replay && options.get("for").is_some_and(|it| !it.is_null()) {
            all["drain"] = false.into();
        }
        all["accounting"] = "limits".into();
        filled(&options, "seed", &seed.to_string())
            .into_iter()
            .for_each(|(name, value)| all[name] = value);
        let study = json!({
            "run": case.run,
            "options": all,
            "vary": { "policy": levels },
            "seeds": [seed],
            "metrics": metrics,
            "figures": [],
            "tables": [],
        });
        let mut source = Source::parse(None, study.to_string())?;
        source.edition = self.edition;
        Ok(source.within(self.origin.clone(), format!("cases.{}", case.name)))
    }
}
