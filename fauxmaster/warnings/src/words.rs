//! Fills in the sentence of a warning.
//!
//! | In a sentence | Becomes |
//! |---|---|
//! | `{name}` | the field `name`; a list has commas between its items |
//! | `{name:task}` | a count with a noun: `1 task`, `1,200 tasks` |
//! | `{name:.2}`, `{name:%}` | a number with two decimals; a share in per cent |
//! | `{name:?}` | a text in quotes |
//! | `{--warm-up}`, `{--start=empty}`, `{--drain=true}` | an option, an option with a value, and a flag |
//! | `{name:--}` | the option that a field names |
//! | `{is/are}` | the first word for one run's subject, the second if merged runs have several subjects |

use std::fmt;

use serde_json::Value;

use crate::warning::Warning;

/// How a front end writes the names of options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spelling {
    /// As in `--start empty`. Pages and JSON use this too.
    CommandLine,
    /// As in `start="empty"`.
    Python,
}

impl Spelling {
    /// Writes `NAME` or `NAME=VALUE`.
    fn option(self, option: &str) -> String {
        let (name, value) =
            option.split_once('=').map_or((option, None), |(name, value)| (name, Some(value)));
        let keyword = name.replace('-', "_");
        match (self, value) {
            (Self::CommandLine, None | Some("true")) => format!("--{name}"),
            (Self::CommandLine, Some(value)) => format!("--{name} {value}"),
            (Self::Python, None) => keyword,
            (Self::Python, Some("true")) => format!("{keyword}=True"),
            (Self::Python, Some(value)) => format!("{keyword}={value:?}"),
        }
    }
}

impl Warning {
    /// Returns the sentence for a front end.
    #[must_use]
    pub fn text(&self, spelling: Spelling) -> String {
        fill(std::slice::from_ref(self), spelling)
    }
}

/// Writes the sentence for the command line.
impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(Spelling::CommandLine))
    }
}

/// Returns the sentences of some warnings for the command line, as the released lists of warnings have them.
#[must_use]
pub fn texts(warnings: &[Warning]) -> Vec<String> {
    warnings.iter().map(Warning::to_string).collect()
}

/// Returns one sentence for warnings that have the same one. Numbers that differ become a range, and texts a list.
pub(crate) fn fill(warnings: &[Warning], spelling: Spelling) -> String {
    let fields: Vec<_> = warnings.iter().map(Warning::fields).collect();
    let mut is_plural = false;
    let mut pieces = warnings[0].sentence().split('{');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (placeholder, after) = piece.split_once('}').expect("a sentence closes its braces");
        if let Some(option) = placeholder.strip_prefix("--") {
            text += &spelling.option(option);
        } else if let Some((singular, plural)) = placeholder.split_once('/') {
            text += if is_plural { plural } else { singular };
        } else {
            let (name, form) = placeholder.split_once(':').unwrap_or((placeholder, ""));
            let mut values: Vec<&Value> = Vec::new();
            for value in fields.iter().map(|fields| &fields[name]) {
                if !values.contains(&value) {
                    values.push(value);
                }
            }
            is_plural |= values.len() > 1 && values[0].is_string();
            text += &if values[0].is_number() {
                numbers(&values, form)
            } else {
                names(&values, form, spelling)
            };
        }
        text += after;
    }
    text
}

fn names(values: &[&Value], form: &str, spelling: Spelling) -> String {
    let name = |value: &&Value| match (value, form) {
        (Value::String(text), "?") => format!("{text:?}"),
        (Value::String(option), "--") => spelling.option(option),
        (Value::String(text), _) => text.clone(),
        (Value::Array(items), _) => {
            items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ")
        }
        // JSON has no infinite numbers.
        _ => "an unknown amount".to_owned(),
    };
    values.iter().map(name).collect::<Vec<_>>().join(" and ")
}

fn numbers(values: &[&Value], form: &str) -> String {
    let all = || values.iter().filter_map(|value| value.as_f64());
    let maximum = all().fold(f64::MIN, f64::max);
    let noun = Some(form).filter(|form| form.starts_with(char::is_alphabetic));
    let written = |number: f64| match form.strip_prefix('.').and_then(|digits| digits.parse().ok())
    {
        Some(decimals) => format!("{number:.decimals$}"),
        None if form == "%" => format!("{:.1}", number * 100.0),
        None if noun.is_some() => grouped(&number.to_string()),
        None => number.to_string(),
    };

    let [low, high] = [all().fold(f64::MAX, f64::min), maximum].map(written);
    let plural = if high == "1" { "" } else { "s" };
    let range = if low == high { high } else { format!("{low} to {high}") };
    match noun {
        Some(noun) => format!("{range} {noun}{plural}"),
        None => range,
    }
}

/// Puts commas between the thousands.
fn grouped(digits: &str) -> String {
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_front_end_spells_the_options() {
        let check = |warning: Warning, in_terminal: &str, in_python: &str| {
            assert!(warning.to_string().ends_with(in_terminal), "{warning}");
            assert!(warning.text(Spelling::Python).ends_with(in_python), "{warning}");
        };

        check(Warning::EndedInWarmUp, "shorten --warm-up", "shorten warm_up");
        check(Warning::GpusDrawNoPower, "add --power-model gpu", r#"add power_model="gpu""#);
        let columns =
            Warning::ColumnsWithoutTable { prefix: "spot.".into(), option: "spot-series".into() };
        check(columns, "without --spot-series FILE", "without spot_series FILE");
        let waiting = Warning::TasksLeftWaiting { count: 1200, can_drain: true };
        assert_eq!(
            waiting.text(Spelling::Python),
            "a queue of 1,200 tasks was left at the end, with censored waits; add drain=True to keep running after the last arrival"
        );
    }

    #[test]
    fn the_text_of_a_user_stays_as_it_is() {
        let file = "run--old {count} --at x.csv";
        let warning = Warning::TraceWithoutDates { file: file.to_owned() };
        assert!(warning.text(Spelling::Python).starts_with(&format!("{file}: ")));
    }

    #[test]
    fn json_has_the_code_and_the_fields() {
        let warning = Warning::TasksLeftWaiting { count: 3, can_drain: false };
        let json = r#"{"code":"tasks_left_waiting","count":3,"can_drain":false}"#;
        assert_eq!(serde_json::to_string(&warning).unwrap(), json);
        assert_eq!(serde_json::from_str::<Warning>(json).unwrap(), warning);
    }

    /// A misspelled placeholder would otherwise fail only when its warning is given.
    #[test]
    fn each_sentence_names_only_fields_of_its_variant() {
        let variants = include_str!("warning.rs");
        let arms: Vec<&str> = include_str!("sentences.rs").split("Self::").skip(1).collect();
        assert!(arms.len() > 60);
        for arm in arms {
            let variant: String = arm.chars().take_while(char::is_ascii_alphanumeric).collect();
            let declaration = variants.split_once(&format!("\n    {variant} {{"));
            let fields = declaration.map_or("", |(_, rest)| rest.split("\n    }").next().unwrap());
            for piece in arm.split('"').nth(1).unwrap().split('{').skip(1) {
                let placeholder = piece.split_once('}').unwrap().0;
                let name = placeholder.split(':').next().unwrap();
                let is_field = fields.contains(&format!(" {name}: "));
                assert!(
                    is_field || name.starts_with("--") || name.contains('/'),
                    "{variant} has no field `{name}`"
                );
            }
        }
    }
}
