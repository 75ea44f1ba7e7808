//! The options of a study's command, as its parser knows them.

use clap::{Arg, ArgAction};
use fauxmaster::measure::Setup;
use serde_json::{Value, json};
use warnings::{Problem, problem};

use super::file::{Mistake, Run, hint, mistake};
use super::lab::Request;

/// Options of the commands that a study has no use for.
const OF_OUTPUT: [&str; 9] =
    ["json", "quiet", "threads", "events", "export", "checkpoint", "jobs", "tasks", "metrics"];

/// The options of a command.
#[derive(Debug)]
pub(super) struct Known {
    run: Run,
    parser: clap::Command,
}

/// Returns a value as a command line has it; `None` for null and for what is nested.
pub(super) fn written(value: &Value) -> Option<String> {
    let joined = |parts: Option<Vec<String>>| Some(parts?.join(","));
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Array(items) => joined(items.iter().map(written).collect()),
        Value::Object(parts) => joined(
            parts.iter().map(|(name, it)| Some(format!("{name}={}", written(it)?))).collect(),
        ),
    }
}

impl Known {
    pub(super) fn of(run: Run) -> Self {
        let mut parser = run.command().parser();
        parser.build();
        Self { run, parser }
    }

    fn all(&self) -> impl Iterator<Item = (&str, &Arg)> {
        let all = self.parser.get_arguments().filter_map(|arg| Some((arg.get_long()?, arg)));
        all.filter(|(name, _)| *name != "seed" && !OF_OUTPUT.contains(name))
    }

    /// Returns an option with its usual name. Python's underscores are taken for hyphens.
    pub(super) fn find(&self, name: &str) -> Option<(&str, &Arg)> {
        let name = name.replace('_', "-");
        self.all().find(|(long, arg)| {
            *long == name || arg.get_all_aliases().is_some_and(|it| it.contains(&&*name))
        })
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    /// Returns the value that an option has in a request, whose arguments are shown as these; `None` if it has none.
    pub(super) fn value(
        &self,
        name: &str,
        arguments: &[String],
        request: &Request,
    ) -> Option<String> {
        let (long, _) = self.find(name)?;
        let value_in = |arguments: &[String]| {
            let values = arguments.iter().filter_map(|it| it.strip_prefix("--")).filter_map(|it| {
                match it.split_once('=') {
                    Some((option, value)) => (option == long).then_some(value),
                    None => (it == long).then_some("true"),
                }
            });
            Some(values.collect::<Vec<_>>().join(" ")).filter(|all| !all.is_empty())
        };
        let of_0_6 = || {
            let (command, edition) = (self.run.command(), request.edition);
            let matches =
                command.parser_of(edition).try_get_matches_from(&request.arguments).ok()?;
            value_in(&Setup::new(command, &matches, false, edition).ok()?.settings())
        };
        let default = || {
            Some(self.find(name)?.1.get_default_values().first()?.to_string_lossy().into_owned())
        };
        let unstated =
            || if request.settings.is_empty() { of_0_6() } else { value_in(&request.settings) };
        value_in(arguments).or_else(unstated).or_else(default)
    }

    /// Says why a name is no option.
    pub(super) fn unknown(&self, name: &str) -> Problem {
        let reason = match name {
            "seed" | "seeds" => "a study names its seeds in `seeds`, beside `run`".to_owned(),
            _ if OF_OUTPUT.contains(&name) => {
                format!("`{name}` is about the output of one run, and a study writes its own")
            }
            _ if name.contains('=') => {
                "this is part of a value: a value with a comma needs quotes".to_owned()
            }
            _ => format!(
                "`fauxmaster {}` has no option `{name}`; {}",
                self.run.name(),
                hint(name, self.all().map(|it| it.0))
            ),
        };
        problem!(UnknownOption, "{reason}", reason)
    }

    /// Returns the arguments that give an option a value. Null leaves it out, and false turns it off.
    pub(super) fn arguments(
        &self,
        name: &str,
        value: &Value,
        field: &str,
    ) -> Result<Vec<String>, Mistake> {
        let Some((long, arg)) = self.find(name) else { return mistake(field, self.unknown(name)) };
        let may_be_bare = arg.get_num_args().is_some_and(|count| count.min_values() == 0);
        let one = |value| match written(value) {
            Some(text) => Ok(format!("--{long}={text}")),
            None => mistake(field, "a part has no value; a value with a comma needs quotes"),
        };
        match value {
            Value::Null => Ok(Vec::new()),
            Value::Bool(true) if may_be_bare => Ok(vec![format!("--{long}")]),
            Value::Bool(false) if may_be_bare && !is_switch(arg) => Ok(Vec::new()),
            // A flag that is set to `${NAME}` gets the level as text.
            _ if !arg.get_action().takes_values() => match value.as_str() {
                Some("true") => Ok(vec![format!("--{long}")]),
                Some("false") => Ok(Vec::new()),
                _ => mistake(field, "expected true or false"),
            },
            Value::Array(items) if repeats(arg) => items.iter().map(one).collect(),
            Value::Array(_) => mistake(field, "expected one value; several belong under `vary`"),
            Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => {
                Ok(vec![one(value)?])
            }
        }
    }

    /// Returns the JSON Schema of each option's value.
    pub(super) fn schemas(&self) -> impl Iterator<Item = (String, Value)> {
        self.all().map(|(name, arg)| {
            // The long help of `--trace` is the list of all formats.
            let help = arg.get_long_help().filter(|_| name != "trace").or(arg.get_help());
            let mut schema = json!({ "description": help.map(ToString::to_string) });
            let choices: Vec<String> =
                arg.get_possible_values().iter().map(|it| it.get_name().to_owned()).collect();
            if !arg.get_action().takes_values() || is_switch(arg) {
                schema["type"] = json!(["boolean", "null"]);
            } else if !choices.is_empty() {
                schema["examples"] = json!(choices);
            }
            (name.to_owned(), schema)
        })
    }
}

/// Whether an option may be on by default, and so takes `false`.
fn is_switch(arg: &Arg) -> bool {
    arg.is_require_equals_set()
}

/// Whether a run takes several values. A run takes only one value of an option with a delimiter.
fn repeats(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::Append) && arg.get_value_delimiter().is_none()
}
