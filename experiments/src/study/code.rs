//! The user's code in a study: policies with their modules and parameters, and metric functions.
//!
//! The [host](super::Host) runs this code. A study only stores the code, and makes it part of each run's cache key.

use std::collections::BTreeMap;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::design::Setting;
use super::file::{Map, Mistake, hint, mistake};
use super::lab::Request;
use super::reads::Reads;
use crate::output::Output;

/// The subfolder with a readable copy of the code.
pub(super) const CODE_FOLDER: &str = "code";

/// The code of a study, as its plan stores it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Code {
    /// The text of each file, by its path within the subfolder `code`.
    pub files: BTreeMap<String, String>,
    /// The names of the metric functions.
    pub metrics: Vec<String>,
    /// The names of each custom policy's parameters.
    pub parameters: BTreeMap<String, Vec<String>>,
    /// A sentence about each function that needs more than the stored code.
    pub gaps: Vec<String>,
    /// Whatever else the host needs to run the code.
    pub details: Value,
}

/// One use of the code, for a run or for the check of its options.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The name of the policy, which may be built in.
    pub policy: &'a str,
    /// The values that the study gives to parameters of the policy.
    pub parameters: &'a Map,
    /// Whether the run is a replay.
    pub is_replay: bool,
    /// The edition of the study, which has the base of a policy that names none.
    pub edition: fauxmaster::run::Edition,
    /// The host adds the files that the code reads.
    pub reads: &'a Mutex<Reads>,
}

/// Returns the parameter of a policy that a factor or an option sets: `slack` for `policy.slack`.
pub(super) fn parameter_name(name: &str) -> Option<&str> {
    name.strip_prefix("policy.")
}

impl Code {
    pub(super) fn outputs(&self) -> impl Iterator<Item = Output> {
        self.files.iter().map(|(name, text)| {
            Output::fixed(format!("{CODE_FOLDER}/{name}"), text.clone().into_bytes())
        })
    }

    pub(super) fn has_parameter(&self, policy: &str, parameter: &str) -> bool {
        self.parameters.get(policy).is_some_and(|names| names.iter().any(|name| name == parameter))
    }
}

/// Returns the parameters among the settings of a configuration.
pub(super) fn parameters_of(settings: &[Setting]) -> Map {
    let parameter = |setting: &Setting| {
        Some((parameter_name(&setting.name)?.to_owned(), setting.value.clone()))
    };
    settings.iter().filter(|setting| !setting.value.is_null()).filter_map(parameter).collect()
}

/// Refuses a parameter that reaches no policy. Both lists have one entry for each configuration.
pub(super) fn check_parameters(
    code: Option<&Code>,
    settings: &[Vec<Setting>],
    requests: &[Request],
) -> Result<(), Mistake> {
    let mut is_used: BTreeMap<[&str; 2], bool> = BTreeMap::new();
    for (settings, request) in settings.iter().zip(requests) {
        for setting in settings.iter().filter(|setting| !setting.value.is_null()) {
            if let Some(name) = parameter_name(&setting.name) {
                *is_used.entry([&setting.field, name]).or_default() |=
                    request.parameters.contains_key(name);
            }
        }
    }

    let Some(([field, name], _)) = is_used.into_iter().find(|(_, is_used)| !is_used) else {
        return Ok(());
    };
    let all = code.into_iter().flat_map(|code| code.parameters.values().flatten());
    let others =
        fauxmaster::metrics::distinct(all.map(String::as_str).filter(|&other| other != name));
    let hint = if others.is_empty() { String::new() } else { format!("; {}", hint(name, others)) };
    mistake(
        field,
        format!(
            "no policy of these runs has a parameter `{name}`, which is an argument with a default value or a \
             class attribute of a Python policy (an argument of `__init__` counts only if you pass the class and not an \
             instance){hint}"
        ),
    )
}
