//! Fills in the sentence of a warning, a note or an error.
//!
//! | In a sentence | Becomes |
//! |---|---|
//! | `{name}` | the field `name`; a list of texts has commas between its items, and a list of numbers is a range |
//! | `{name:task}` | a count with a noun: `1 task`, `1,200 tasks` |
//! | `{name:,}` | a number with commas between its thousands |
//! | `{name:.2}`, `{name:%}` | a number with two decimals; a share in per cent |
//! | `{name:?}`, `{name:#?}` | a text in quotes, cut if it is long; the whole text in quotes |
//! | `{--warm-up}`, `{--start=empty}`, `{--drain=true}` | an option, an option with a value, and a flag |
//! | `{--warm-up=<hours>h}` | an option whose value contains the field `hours` |
//! | `{name:--}` | the option that a field names |
//! | `{is/are}` | the first word for one run's subject, the second if merged runs have several subjects |

use std::fmt;

use serde_json::{Map, Value};

use crate::warning::Warning;

/// Most items of a list in one sentence. `sacct --format ALL` has about as many columns.
const LISTED_MAX: usize = 120;

/// Most characters of a user's text that a message quotes. Our guess at what still reads well.
const QUOTED_CHARS_MAX: usize = 60;

/// How a front end writes the names of options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spelling {
    /// As in `--start empty`. Pages and JSON use this too.
    CommandLine,
    /// As in `start="empty"`.
    Python,
    /// As in `` `start: empty` ``, for the options of a study.
    Study,
}

impl Spelling {
    /// Writes `NAME`, `NAME=VALUE`, or the flag `NAME=true`.
    #[must_use]
    pub fn option(self, option: &str) -> String {
        match (self, option.split_once('=')) {
            (Self::CommandLine, Some((name, "true"))) => self.option(name),
            (Self::Python, Some((name, "true"))) => format!("{}=True", self.option(name)),
            (_, Some((name, value))) => self.option_with(name, value),
            (Self::CommandLine, None) => format!("--{option}"),
            (Self::Study, None) => format!("`{option}`"),
            // Python reserves these two words.
            (Self::Python, None) if matches!(option, "from" | "for") => format!("{option}_"),
            (Self::Python, None) => option.replace('-', "_"),
        }
    }

    /// Writes an option with a value, which may be any text of a user.
    fn option_with(self, name: &str, value: &str) -> String {
        match self {
            Self::CommandLine => format!("--{name} {value}"),
            Self::Study if value.contains([',', ':']) => format!("`{name}: {value:?}`"),
            Self::Study => format!("`{name}: {value}`"),
            Self::Python => format!("{}={value:?}", self.option(name)),
        }
    }
}

impl Warning {
    /// Returns the sentence for a front end.
    #[must_use]
    pub fn text(&self, spelling: Spelling) -> String {
        merged_text(std::slice::from_ref(self), spelling)
    }
}

/// Writes the sentence for the command line.
impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(Spelling::CommandLine))
    }
}

/// Returns the sentences of some warnings for the command line.
#[must_use]
pub fn texts(warnings: &[Warning]) -> Vec<String> {
    warnings.iter().map(Warning::to_string).collect()
}

/// Returns one sentence for warnings that have the same one. Numbers that differ become a range, and texts a list.
pub(crate) fn merged_text(warnings: &[Warning], spelling: Spelling) -> String {
    let fields: Vec<_> = warnings.iter().map(Warning::fields).collect();
    fill(&warnings[0].sentence(), &fields, spelling)
}

/// Fills in a sentence with the fields of one or more warnings or notes.
pub(crate) fn fill(sentence: &str, fields: &[Map<String, Value>], spelling: Spelling) -> String {
    let mut is_plural = false;
    let mut pieces = sentence.split('{');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (placeholder, after) = piece.split_once('}').expect("a sentence closes its braces");
        if let Some(option) = placeholder.strip_prefix("--") {
            text += &match option.split_once('=').filter(|(_, value)| value.contains('<')) {
                Some((name, value)) => spelling.option_with(name, &with_fields(value, fields)),
                None => spelling.option(option),
            };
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
            text += &if values[0].is_number() || values[0][0].is_number() {
                numbers(&values, form)
            } else {
                names(&values, form, spelling)
            };
        }
        text += after;
    }
    text
}

/// Replaces each `<name>` in the value of an option by that field of the first warning.
fn with_fields(value: &str, fields: &[Map<String, Value>]) -> String {
    let mut pieces = value.split('<');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, after) = piece.split_once('>').expect("an option closes its brackets");
        let value = &fields[0][name];
        text += &value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        text += after;
    }
    text
}

/// Quotes a text from a file: escapes it to one line, and cuts it if it is long.
#[must_use]
pub fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS_MAX) {
        None => format!("{text:?}"),
        Some((at, _)) => format!("{:?}…", &text[..at]),
    }
}

/// Replaces control characters, which file names and parsers' messages may contain, by spaces.
#[must_use]
pub fn one_line(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

fn names(values: &[&Value], form: &str, spelling: Spelling) -> String {
    let name = |value: &&Value| match (value, form) {
        (Value::String(text), "?") => quoted(text),
        (Value::String(text), "#?") => format!("{text:?}"),
        (Value::String(option), "--") => spelling.option(option),
        (Value::String(text), _) => text.clone(),
        (Value::Array(items), _) => {
            let (shown, others) = items.split_at(items.len().min(LISTED_MAX));
            let shown: Vec<String> =
                shown.iter().map(|item| names(&[item], form, spelling)).collect();
            match others.len() {
                0 => shown.join(", "),
                count => format!("{} and {count} more", shown.join(", ")),
            }
        }
        // JSON has no infinite numbers.
        _ => "an unknown amount".to_owned(),
    };
    values.iter().map(name).collect::<Vec<_>>().join(" and ")
}

fn numbers(values: &[&Value], form: &str) -> String {
    let items = || {
        values
            .iter()
            .flat_map(|&value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
    };
    let all = || items().filter_map(Value::as_f64);
    let maximum = all().fold(f64::MIN, f64::max);
    let noun = Some(form).filter(|form| form.starts_with(char::is_alphabetic));
    let written = |number: f64| match form.strip_prefix('.').and_then(|digits| digits.parse().ok())
    {
        Some(decimals) => format!("{number:.decimals$}"),
        None if form == "%" => format!("{:.1}", number * 100.0),
        None if noun.is_some() || form == "," => grouped(&number.to_string()),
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
fn grouped(number: &str) -> String {
    let (digits, fraction) = number.split_at(number.find('.').unwrap_or(number.len()));
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join(",") + fraction
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::note::Note;

    #[test]
    fn each_front_end_spells_the_options() {
        let check = |warning: Warning, in_terminal: &str, in_python: &str| {
            assert!(warning.to_string().ends_with(in_terminal), "{warning}");
            assert!(warning.text(Spelling::Python).ends_with(in_python), "{warning}");
        };

        check(Warning::EndedInWarmUp, "shorten --warm-up", "shorten warm_up");
        let recorded = Warning::JobsRecordedWithoutSpeed { first: "a".to_owned() };
        check(recorded, "--start empty moves them", r#"start="empty" moves them"#);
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
    fn all_totals_of_machines_have_their_thousands_grouped() {
        let totals = Note::MachineTotals {
            machine_count: 1200,
            cores: 76_800.0,
            gib: 614_400.0,
            gpus: 0.0,
            gpu_types: Vec::new(),
            for_rent_count: 1000,
        };
        assert_eq!(
            totals.to_string(),
            "in total 1,200 machines with 76,800 cores, 614,400 GiB of memory and 0 GPUs, and 1,000 more for rent"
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

    #[test]
    fn a_note_has_ranges_lists_and_options_with_values() {
        let totals = Note::CatalogueTotals {
            type_count: 1,
            cores: [2.0, 64.0],
            gib: [0.5, 0.5],
            gpus: [0.0, 8.0],
            prices: None,
        };
        let expected =
            "in total 1 type with 2 to 64 cores, 0.5 GiB of memory and 0 to 8 GPUs, without prices";
        assert_eq!(totals.to_string(), expected);

        let columns = (0..LISTED_MAX + 2).map(|number| format!("c{number}")).collect();
        assert!(Note::UnreadColumns { columns }.to_string().ends_with("c118, c119 and 2 more"));
        assert_eq!(grouped("1234.5"), "1,234.5");
    }

    #[test]
    fn a_warning_with_a_note_is_spelled_and_stored_whole() {
        let [column, field, pasteable] = ["<field> {x}", "carbon.time", "x"].map(str::to_owned);
        let note = Note::DayNumbers { column, field, pasteable, duration: None };
        let warning = Warning::TableDoubt { file: "c.csv".to_owned(), note };

        let text = warning.text(Spelling::Python);
        assert!(text.starts_with("c.csv: the times of `<field> {x}` "), "{text}");
        assert!(text.ends_with(r#"add columns="carbon.time=x:serial""#), "{text}");
        let json = serde_json::to_value(&warning).unwrap();
        assert_eq!(json["note"]["code"], "day_numbers");
        assert_eq!(serde_json::from_value::<Warning>(json).unwrap(), warning);
    }

    /// Returns the fields of a variant, from the source of its enum.
    fn fields_of<'a>(variants: &'a str, variant: &str) -> Vec<&'a str> {
        let Some((_, rest)) = variants.split_once(&format!("\n    {variant} {{")) else {
            return Vec::new();
        };
        let declaration = rest.split_once("},").unwrap().0;
        declaration.split_whitespace().filter_map(|word| word.strip_suffix(':')).collect()
    }

    /// Returns the fields that the string literals in a piece of source name.
    fn fields_named_in(source: &str) -> Vec<&str> {
        let literals = source.split('"').skip(1).step_by(2);
        let pieces = literals.flat_map(|literal| literal.split(['{', '<']).skip(1));
        let names = pieces.filter_map(|piece| piece.split([':', '}', '>']).next());
        names.filter(|name| !name.starts_with("--") && !name.contains('/')).collect()
    }

    /// A misspelled placeholder would otherwise fail only when its warning or note is given.
    #[test]
    fn each_sentence_names_only_fields_of_its_variant() {
        for (variants, sentences) in [
            (include_str!("warning.rs"), include_str!("sentences.rs")),
            (include_str!("note/mod.rs"), include_str!("note/sentences.rs")),
        ] {
            let arms: Vec<&str> = sentences.split("Self::").skip(1).collect();
            assert!(arms.len() > 50);
            for arm in arms {
                let variant: String = arm.chars().take_while(char::is_ascii_alphanumeric).collect();
                let fields = fields_of(variants, &variant);
                for name in fields_named_in(arm) {
                    assert!(fields.contains(&name), "{variant} has no field `{name}`");
                }
            }
        }
    }

    #[test]
    fn no_field_of_a_note_hides_a_key_that_json_has_for_every_note() {
        let words: Vec<&str> = include_str!("note/mod.rs")
            .split_once("pub enum Note")
            .unwrap()
            .1
            .split_once("\n}")
            .unwrap()
            .0
            .split_whitespace()
            .collect();
        assert!(words.contains(&"sheet:"));
        for key in ["code:", "count:", "file:", "line:"] {
            assert!(!words.contains(&key), "{key}");
        }
    }
}
