//! The file of a suite, and the studies that its cases stand for.

use std::num::NonZeroU16;
use std::path::Path;

use fauxmaster::replay::ShareArg;
use jobfile::Lines;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::Case;
use super::scorecard::METRICS;
use crate::public_traces::{PUBLIC_TRACES, PublicTrace};
use crate::study::file::{Map, Mistake, Run, Source, error_in, hint, parse};

const BUILT_IN: &str = include_str!("../../../suite.yaml");

/// Options that the benchmark sets for every case.
const FIXED: [&str; 6] =
    ["policy", "queue", "trials", "fewest-machines", "pending-share", "pending-allowance"];

/// Options that change the scheduler, and neither the workload nor the measure.
const OF_SCHEDULERS: [&str; 8] = [
    "queue",
    "migrate",
    "migration-budget",
    "pass-every",
    "decision-time",
    "schedulers",
    "sample",
    "spread",
];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Suite {
    pub title: String,
    pub version: u32,
    /// Of each resource's demand, what may wait or stay pending.
    #[serde(deserialize_with = "share")]
    pub share: String,
    pub seeds: NonZeroU16,
    pub policies: Vec<String>,
    /// Options of a replay that make a whole scheduler of each score.
    #[serde(default, deserialize_with = "in_order")]
    pub schedulers: Vec<(String, Map)>,
    #[serde(deserialize_with = "in_order")]
    pub cases: Vec<(String, Written)>,
    #[serde(skip)]
    pub text: String,
    #[serde(skip)]
    origin: Option<(String, Lines)>,
}

/// A case as the file has it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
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

impl Written {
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
    /// Reads a file, or else the suite that comes with the program.
    pub(super) fn read(path: Option<&Path>) -> anyhow::Result<Self> {
        let built_in = || Ok(("suite.yaml".to_owned(), BUILT_IN.to_owned()));
        let (file, text) =
            path.map_or_else(built_in, jobfile::read_text).map_err(anyhow::Error::msg)?;
        let (suite, lines): (Self, _) =
            parse(Some(&file), &text, "a suite, which begins like `title: My cases`")?;
        match suite.mistake() {
            Some(mistake) => Err(error_in(Some(&file), &lines, mistake)),
            None => Ok(Self { text, origin: Some((file, lines)), ..suite }),
        }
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
            return Some(Mistake { field: format!("schedulers.{name}.{option}"), problem });
        }
        let names = || PUBLIC_TRACES.iter().map(|it| it.name).chain(["seed"]);
        self.cases.iter().find_map(|(name, case)| {
            let wrong = |field: &str, problem: &str| {
                Some(Mistake { field: format!("cases.{name}{field}"), problem: problem.to_owned() })
            };
            // It becomes the name of a folder.
            if name.is_empty()
                || name.len() > 100
                || !name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it))
            {
                return wrong("", "a name has up to 100 letters, digits, `-` and `_`");
            }
            if case.run == Run::Pack {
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
        seed: u16,
    ) -> anyhow::Result<Source> {
        let (mut all, metrics) = match case.run {
            Run::Replay => {
                (json!({ "fewest-machines": self.share, "start": "empty" }), &METRICS[..])
            }
            Run::Compact | Run::Pack => (
                json!({ "pending-share": self.share, "keep-constraints": true, "trials": 1 }),
                &METRICS[..3],
            ),
        };
        (all["queue"], all["accounting"]) = ("fifo".into(), "limits".into());
        filled(options, "seed", &seed.to_string())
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
        Ok(Source::parse(None, study.to_string())?
            .within(self.origin.clone(), format!("cases.{}", case.name)))
    }
}
