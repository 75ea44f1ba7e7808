//! Options that belong to the name of a trace.
//!
//! They follow the name as on a command line: `jobs:log.csv --cluster 4:cpu=8`. So whatever stores or prints the name
//! of a trace says all that reading it depends on.
//!
//! In a path, a word that looks like such an option has a backslash before it: `jobs:week \--at work.csv`.

use std::fmt::Write as _;

use traces_tables::mapped::{SIDE_TABLES, units};
use warnings::{Problem, problem};

/// How a trace is read. Each value is as the option of the same name has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// Machines for a trace that has none.
    pub cluster: Vec<String>,
    /// Columns of a table by the fields that they hold.
    pub columns: Vec<String>,
    /// The file with the settings and the nodes of a Slurm cluster.
    pub slurm_conf: Option<String>,
    /// The file with the machine types that can be rented.
    pub catalogue: Option<String>,
    /// Beginning of the window.
    pub from: Option<String>,
    /// Length of the window: `--for`.
    pub length: Option<String>,
    /// The moment to pack.
    pub at: Option<String>,
    /// Whether only the tables of a replay's events are read, without its workload: `--tables`.
    pub tables: bool,
    /// How the machines may be stored. That is no option, and not part of the name.
    pub machine_form: MachineForm,
    /// For each type of the catalogue, the number of machines that stands in for a missing `max`. That is no option either.
    pub open_counts: Vec<u64>,
}

/// How a history stores its machines. A reader uses the complete form where another one does not apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MachineForm {
    /// Each machine is a row with all its attributes.
    #[default]
    Complete,
    /// The machines of a job log are one pool.
    Pooled,
    /// Of a catalogue's spare machines, only the first of each type has attributes.
    Bare,
}

const OPTIONS: [&str; 8] = [
    " --cluster ",
    " --columns ",
    " --slurm-conf ",
    " --catalogue ",
    " --from ",
    " --for ",
    " --at ",
    " --tables",
];

impl Reading {
    pub(crate) const fn states_machines(&self) -> bool {
        !self.cluster.is_empty() || self.catalogue.is_some()
    }

    /// Whether each value of `--from`, `--for` and `--at` is a time.
    pub(crate) fn has_valid_times(&self) -> bool {
        let at = self.at.iter().filter(|at| *at != "peak");
        at.chain(&self.from).chain(&self.length).all(|text| Self::time_us(text, 0).is_some())
    }

    /// Takes the parts of `--columns` out that are not about the trace's own tables.
    pub(crate) fn take_side_columns(&mut self) -> Vec<String> {
        let parts = self
            .columns
            .iter()
            .flat_map(|option| option.split(','))
            .map(|part| part.trim().to_owned());
        let side;
        (side, self.columns) =
            parts.partition(|part| SIDE_TABLES.iter().any(|prefix| part.starts_with(prefix)));
        side
    }

    /// Splits a source into the trace's own name and its options.
    #[must_use]
    pub fn split(source: &str) -> (&str, Self) {
        let (mut rest, mut reading) = (source, Self::default());
        let last = |text: &str| OPTIONS.iter().filter_map(|&it| Some((text.rfind(it)?, it))).max();
        while let Some((at, option)) = last(rest) {
            let value = rest[at + option.len()..].trim().to_owned();
            match option.trim() {
                "--cluster" => reading.cluster.insert(0, value),
                "--columns" => reading.columns.insert(0, value),
                "--slurm-conf" => _ = reading.slurm_conf.get_or_insert(unescape(&value)),
                "--catalogue" => _ = reading.catalogue.get_or_insert(unescape(&value)),
                "--from" => _ = reading.from.get_or_insert(value),
                "--for" => _ = reading.length.get_or_insert(value),
                "--at" => _ = reading.at.get_or_insert(value),
                _ if value.is_empty() => reading.tables = true,
                _ => break,
            }
            rest = &rest[..at];
        }
        (rest, reading)
    }

    /// Returns a source with these options after it.
    #[must_use]
    pub fn join(&self, source: &str) -> String {
        let Self {
            cluster,
            columns,
            slurm_conf,
            catalogue,
            from,
            length,
            at,
            tables,
            machine_form: _,
            open_counts: _,
        } = self;
        let [slurm_conf, catalogue] =
            [slurm_conf, catalogue].map(|path| path.as_deref().map(escape));
        let values = [
            &cluster[..],
            columns,
            slurm_conf.as_slice(),
            catalogue.as_slice(),
            from.as_slice(),
            length.as_slice(),
            at.as_slice(),
        ];
        let mut joined = source.to_owned();
        for (option, values) in OPTIONS.iter().zip(values) {
            values.iter().for_each(|value| _ = write!(joined, "{option}{value}"));
        }
        joined + if *tables { OPTIONS[7] } else { "" }
    }

    /// Returns a value of `--from` or `--at` on the clock of a trace that begins at `begin_us`; `None` if it is no time.
    #[must_use]
    pub fn time_us(text: &str, begin_us: u64) -> Option<u64> {
        match text.strip_prefix("begin") {
            Some("") => Some(begin_us),
            Some(rest) => rest.strip_prefix('+').and_then(duration_us).map(|us| begin_us + us),
            None => duration_us(text),
        }
    }

    /// Returns the length of the window in microseconds.
    ///
    /// # Errors
    /// If it is no duration.
    pub fn length_us(&self) -> Result<Option<u64>, Problem> {
        let wrong = |text: &str| {
            problem!(BadValue, "{--for=<text>} is no duration, such as 90m, 6h or 2d", text)
        };
        self.length.as_ref().map(|text| duration_us(text).ok_or_else(|| wrong(text))).transpose()
    }
}

/// Whether a word would be taken for an option if it had no backslashes before it.
fn looks_like_option(word: &str) -> bool {
    let word = word.trim_start_matches('\\');
    word.starts_with("--tables") || OPTIONS.iter().any(|option| option.trim() == word)
}

/// Changes each word of a text that looks like an option and follows a blank.
fn change_options(text: &str, change: fn(&str) -> String) -> String {
    let words = text.split(' ').enumerate().map(|(position, word)| {
        if position > 0 && looks_like_option(word) { change(word) } else { word.to_owned() }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Writes a path so that no part of it is taken for an option.
pub(crate) fn escape(path: &str) -> String {
    change_options(path, |word| format!("\\{word}"))
}

/// Returns the path that [`escape`] has written.
pub(crate) fn unescape(text: &str) -> String {
    change_options(text, |word| word.strip_prefix('\\').unwrap_or(word).to_owned())
}

/// Returns the position of the blank before each word that looks like an option.
pub(crate) fn option_starts(text: &str) -> Vec<usize> {
    let is_option =
        |&blank: &usize| text[blank + 1..].split(' ').next().is_some_and(looks_like_option);
    text.match_indices(' ').map(|(blank, _)| blank).filter(is_option).collect()
}

fn duration_us(text: &str) -> Option<u64> {
    let us = units::duration(text.trim()).filter(|_| !text.trim().starts_with('+'))?;
    u64::try_from(traces_tables::rows::rounded(us)).ok()
}

pub(crate) fn time_us(option: &str, text: &str, begin_us: u64) -> Result<u64, Problem> {
    Reading::time_us(text, begin_us).ok_or_else(|| {
        problem!(
            BadValue,
            "{option:--} {text}: write a time on the trace's clock, such as 6h, or begin+6h",
            option,
            text
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_come_back_as_they_were_joined() {
        let source =
            "jobs:my jobs.csv --cluster 1:cpu=2 --cluster 3:gpu=4 --columns id=Job ID --for 1h";
        let (name, reading) = Reading::split(source);
        assert_eq!((name, &*reading.columns[0]), ("jobs:my jobs.csv", "id=Job ID"));
        assert_eq!(reading.join(name), source);
    }

    #[test]
    fn a_path_may_look_like_options() {
        for path in ["a --at b.csv", "a --for", "a --tables.csv", r"a \--at  --from b", "--at b"] {
            let reading = Reading {
                catalogue: Some(format!("./{path}")),
                at: Some("peak".to_owned()),
                ..Reading::default()
            };
            let joined = reading.join(&escape(path));

            let (name, read) = Reading::split(&joined);
            assert_eq!(unescape(name), path);
            assert_eq!(read, reading, "{joined}");
        }
    }
}
