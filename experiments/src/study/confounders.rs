//! The settings in which compared runs differ, although their options do not ask for that. A policy brings its rule of
//! preemption, for example, and a trace its own discipline.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::lab::{Lab, Request, option_of};

/// The value of a setting that is missing among the resolved ones.
const OFF: &str = "off";

/// One such setting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Confounder {
    /// The option that sets it.
    pub option: String,
    /// Each value with the positions of the requests that have it.
    pub values: BTreeMap<String, BTreeSet<usize>>,
    /// Whether the user has set the option to a value that leaves it to the policies, as `preemption: policy` does.
    pub is_accepted: bool,
}

/// Finds the confounders among some requests of this process.
pub(super) fn among(requests: &[Request], lab: &Lab<'_>) -> Vec<Confounder> {
    let settings: Vec<_> = requests.iter().map(|request| lab.settings_of(request)).collect();
    let options: BTreeSet<&String> = settings.iter().flatten().flat_map(BTreeMap::keys).collect();

    let mut confounders = Vec::new();
    for option in options {
        // Where the user's own arguments for the option differ, the difference was asked for.
        let mut by_arguments: BTreeMap<Vec<&String>, BTreeMap<String, BTreeSet<usize>>> =
            BTreeMap::new();
        for (position, (request, settings)) in requests.iter().zip(&settings).enumerate() {
            let value = match settings.as_ref().map(|settings| settings.get(option)) {
                None | Some(Some(None)) => continue,
                Some(Some(Some(value))) => value,
                Some(None) => OFF,
            };
            let is_own = |argument: &&String| option_of(argument) == option;
            let arguments = request.arguments.iter().filter(is_own).collect();
            by_arguments
                .entry(arguments)
                .or_default()
                .entry(value.to_owned())
                .or_default()
                .insert(position);
        }
        if let Some((arguments, values)) =
            by_arguments.into_iter().find(|(_, values)| values.len() > 1)
        {
            confounders.push(Confounder {
                option: option.clone(),
                values,
                is_accepted: !arguments.is_empty(),
            });
        }
    }
    confounders
}

impl Confounder {
    /// Names the setting with its values. `names` names the requests at some positions.
    pub(super) fn description(&self, names: impl Fn(&BTreeSet<usize>) -> String) -> String {
        let setting = match self.option.as_str() {
            "queue" => "the queue order (`queue`)".to_owned(),
            "preemption" => "the preemption rule (`preemption`)".to_owned(),
            option => format!("the option `{option}`"),
        };
        let mut values = Vec::from_iter(&self.values);
        values.sort_by_key(|(_, requests)| requests.first());
        let values =
            values.into_iter().map(|(value, requests)| format!("{value} for {}", names(requests)));
        format!("{setting}: {}", values.collect::<Vec<_>>().join("; "))
    }

    /// Says how to give all runs one value.
    pub(super) fn cure(&self) -> String {
        let value = match self.option.as_str() {
            "queue" => ": fifo",
            _ if self.values.contains_key("on") => ": true",
            _ => "",
        };
        format!("set `{}{value}` for all runs", self.option)
    }
}
