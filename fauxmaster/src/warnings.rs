//! The warnings of replays as people read them: each one once, however many runs gave it.

use terminal::grouped;

use crate::metrics::distinct;

/// Maximum number of runs that a warning names. It counts the others.
const NAMED_RUNS_MAX: usize = 4;

/// Phrases of released messages, each with the wording that people are shown.
const REWORDINGS: [(&str, &str); 10] = [
    (
        "production is never evicted",
        "production is never evicted, and a job table without priorities has only production jobs; set `columns` to `priority=100` to make them batch jobs",
    ),
    ("amounts that are hardly meant, read as written", "implausible values, kept as written"),
    (
        "the series of carbon, whose last value holds on",
        "the carbon table, so the table's last value is used from then on",
    ),
    (
        "Where only processors count, they are one pool and a job takes the first free ones; with --per-processor the policy chooses",
        "The jobs request only processors, so the placement policy is not used; add --per-processor to use it",
    ),
    ("--drain runs on", "add --drain to keep running after the last arrival"),
    (
        "overload decides here, not placement",
        "the cell is overloaded, which matters more than placement",
    ),
    ("values that no row gives, set by the reader", "missing values, filled in with defaults"),
    ("unless --never-ran offers them", "unless you add --never-ran offer"),
    (
        "Use is a model unless the trace has a table of it",
        "Usage is modelled unless the trace records it",
    ),
    ("machines that limits fill", "total limits, in machines"),
];

/// Returns a warning or a note as terminals and pages show it.
///
/// JSON and result files keep the released words, because `experiments verify` compares their bytes.
#[must_use]
pub fn readable(message: &str) -> String {
    REWORDINGS
        .iter()
        .fold(message.to_owned(), |text, (released, plain)| text.replace(released, plain))
}

/// Whether a warning says that a custom policy did not act as its author wrote it.
///
/// Reports and stored runs keep their warnings as plain text, so the text has to tell.
#[must_use]
pub fn is_about_custom_policy(warning: &str) -> bool {
    [" were refused", " is not called", " was switched off", "by_class", "the extra column "]
        .iter()
        .any(|phrase| warning.contains(phrase))
}

/// The warnings of several runs. Warnings that differ only in their numbers count as one.
#[derive(Debug, Default)]
pub struct MergedWarnings {
    run_count: usize,
    kinds: Vec<Kind>,
}

/// One warning, with the runs that gave it.
#[derive(Debug)]
struct Kind {
    pattern: String,
    runs: Vec<String>,
    /// The words of the warning in each run. All have equally many.
    wordings: Vec<Vec<String>>,
}

impl MergedWarnings {
    /// Adds a run, also if it has no warnings.
    pub fn add(&mut self, run: &str, warnings: &[String]) {
        self.run_count += 1;
        for warning in warnings {
            let words: Vec<String> = readable(warning).split(' ').map(str::to_owned).collect();
            let pattern = pattern(&words);
            // Two warnings of one run are about different things, however alike they look.
            let is_match = |kind: &&mut Kind| {
                kind.pattern == pattern && kind.runs.last().is_some_and(|last| last != run)
            };
            match self.kinds.iter_mut().find(is_match) {
                Some(kind) => {
                    kind.runs.push(run.to_owned());
                    kind.wordings.push(words);
                }
                None => self.kinds.push(Kind {
                    pattern,
                    runs: vec![run.to_owned()],
                    wordings: vec![words],
                }),
            }
        }
    }

    /// Returns a line for each warning. The line names the runs, unless all of them gave the warning.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let line = |kind: &Kind| {
            if kind.runs.len() == self.run_count || kind.is_led_by_its_runs() {
                return kind.text();
            }
            let (named, others) = kind.runs.split_at(kind.runs.len().min(NAMED_RUNS_MAX));
            let mut runs = named.join("; ");
            if !others.is_empty() {
                runs += &format!(" and {} more", grouped(others.len()));
            }
            format!("{runs}: {}", kind.text())
        };
        self.kinds.iter().map(line).collect()
    }
}

impl Kind {
    /// Returns whether the warning itself begins with the name of each run.
    fn is_led_by_its_runs(&self) -> bool {
        self.runs.iter().zip(&self.wordings).all(|(run, words)| words[0] == *run)
    }

    /// Returns the warning, with a range in place of each number that differs between the runs.
    fn text(&self) -> String {
        let merged = |position: usize| {
            let mut words = distinct(self.wordings.iter().map(|words| words[position].as_str()));
            let size = |word: &str| number(word).unwrap_or(word.len() as f64);
            words.sort_by(|left, right| size(left).total_cmp(&size(right)));
            match words[..] {
                [minimum, .., maximum] if number(minimum).is_some() => {
                    format!("{} to {maximum}", minimum.trim_end_matches(PUNCTUATION))
                }
                [_, _, ..] if position == 0 => words.join(" and "),
                // A noun after a number: the plural is the longer word.
                _ => words[words.len() - 1].to_owned(),
            }
        };
        let text = (0..self.wordings[0].len()).map(merged).collect::<Vec<_>>().join(" ");
        if self.wordings.iter().all(|words| words[0] == self.wordings[0][0]) {
            return text;
        }
        text.replace("is an oracle", "are oracles").replace(": it saw", ": they saw")
    }
}

const PUNCTUATION: [char; 4] = [',', ':', ';', ')'];

fn number(word: &str) -> Option<f64> {
    let digits = word.trim_end_matches(PUNCTUATION).replace(',', "");
    digits.parse().ok().filter(|number: &f64| number.is_finite())
}

/// Returns a warning without what differs between runs: its numbers, the plurals after them, and the name of an oracle.
fn pattern(words: &[String]) -> String {
    let is_oracle = words[1..].join(" ").starts_with("is an oracle");
    let mut pattern = Vec::new();
    for (position, word) in words.iter().enumerate() {
        pattern.push(if number(word).is_some() || is_oracle && position == 0 {
            "#"
        } else if pattern.last() == Some(&"#") {
            word.trim_end_matches(PUNCTUATION).trim_end_matches('s')
        } else {
            word
        });
    }
    pattern.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(runs: &[&[&str]]) -> Vec<String> {
        let mut merged = MergedWarnings::default();
        for (name, warnings) in ('a'..).zip(runs) {
            let warnings: Vec<String> = warnings.iter().map(|&text| text.to_owned()).collect();
            merged.add(&name.to_string(), &warnings);
        }
        merged.lines()
    }

    #[test]
    fn a_warning_of_all_runs_appears_once_with_the_range_of_its_numbers() {
        let lines = merged(&[&["left 1,200 tasks"], &["left 1 task"], &["left 30 tasks"]]);
        assert_eq!(lines, ["left 1 to 1,200 tasks"]);
        let lines = merged(&[&["sjf is an oracle here"], &["easy is an oracle here"]]);
        assert_eq!(lines, ["sjf and easy are oracles here"]);
    }

    #[test]
    fn a_warning_of_some_runs_names_them() {
        let lines = merged(&[&["job1/0 waits"], &["job2/0 waits"], &["job1/0 waits"]]);
        assert_eq!(lines, ["a; c: job1/0 waits", "b: job2/0 waits"]);
        let late: &[&str] = &["late"];
        assert_eq!(merged(&[&[], late, late, late, late, late]), ["b; c; d; e and 1 more: late"]);
    }

    #[test]
    fn two_warnings_of_one_run_stay_apart() {
        let both: &[&str] = &["type 1 is full", "type 7 is full"];
        assert_eq!(merged(&[both, both]), both);
    }
}
