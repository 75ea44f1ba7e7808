//! The warnings of several runs as people read them: each one once, however many runs gave it.

use crate::warning::Warning;
use crate::words::{Spelling, merged_text};

/// Maximum number of runs that a warning names. It counts the others.
const NAMED_RUNS_MAX: usize = 4;

/// The warnings of several runs. Warnings that differ only in their numbers count as one, and so do oracles.
#[derive(Debug, Default)]
pub struct MergedWarnings {
    run_count: usize,
    groups: Vec<Group>,
}

/// Warnings that count as one, each with the run that gave it.
#[derive(Debug)]
struct Group {
    runs: Vec<String>,
    warnings: Vec<Warning>,
}

impl MergedWarnings {
    /// Adds a run, also if it has no warnings.
    pub fn add(&mut self, run: &str, warnings: &[Warning]) {
        self.run_count += 1;
        for warning in warnings {
            // Two warnings of one run are about different things, however alike they are.
            let is_match = |group: &&mut Group| {
                are_alike(&group.warnings[0], warning)
                    && group.runs.last().is_some_and(|last| last != run)
            };
            match self.groups.iter_mut().find(is_match) {
                Some(group) => {
                    group.runs.push(run.to_owned());
                    group.warnings.push(warning.clone());
                }
                None => self
                    .groups
                    .push(Group { runs: vec![run.to_owned()], warnings: vec![warning.clone()] }),
            }
        }
    }

    /// Returns a line for each warning. The line names the runs, unless all of them gave the warning.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let line = |group: &Group| {
            let text = merged_text(&group.warnings, Spelling::CommandLine);
            if group.runs.len() == self.run_count || group.names_its_runs() {
                return text;
            }
            let (named, others) = group.runs.split_at(group.runs.len().min(NAMED_RUNS_MAX));
            let more = if others.is_empty() {
                String::new()
            } else {
                format!(" and {} more", others.len())
            };
            format!("{}{more}: {text}", named.join("; "))
        };
        self.groups.iter().map(line).collect()
    }
}

impl Group {
    /// Whether each warning is about the policy or the queue after which its run is named.
    fn names_its_runs(&self) -> bool {
        self.runs.iter().zip(&self.warnings).all(|(run, warning)| {
            let fields = warning.fields();
            ["policy", "queue"]
                .iter()
                .any(|&name| fields.get(name).is_some_and(|value| value == run))
        })
    }
}

/// The fields that hold an example, which may differ from seed to seed.
const EXAMPLES: [&str; 8] =
    ["names", "first", "first_refusal", "task", "value", "difference", "description", "cause"];

impl Warning {
    /// Returns a key that is equal for warnings about the same matter, whatever their counts and examples are.
    #[must_use]
    pub fn matter(&self) -> String {
        if self.is_oracle() {
            return self.sentence().into_owned();
        }
        let mut fields = self.fields();
        fields.retain(|name, value| value.is_string() && !EXAMPLES.contains(&name.as_str()));
        serde_json::Value::Object(fields).to_string()
    }

    /// Returns one sentence for warnings about the same [matter](Self::matter), with the examples of the first.
    ///
    /// # Panics
    /// If there is no warning.
    #[must_use]
    pub fn merged(warnings: &[Self], spelling: Spelling) -> String {
        let alike = warnings.iter().filter(|warning| are_alike(&warnings[0], warning));
        merged_text(&alike.cloned().collect::<Vec<_>>(), spelling)
    }
}

fn are_alike(first: &Warning, second: &Warning) -> bool {
    if std::mem::discriminant(first) != std::mem::discriminant(second)
        || first.sentence() != second.sentence()
    {
        return false;
    }
    let of_second = second.fields();
    first.is_oracle()
        || first.fields().iter().all(|(name, value)| value.is_number() || *value == of_second[name])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(runs: &[&[Warning]]) -> Vec<String> {
        let mut merged = MergedWarnings::default();
        for (name, warnings) in ('a'..).zip(runs) {
            merged.add(&name.to_string(), warnings);
        }
        merged.lines()
    }

    fn exhausted(machine_type: &str) -> Warning {
        Warning::TypeExhausted { machine_type: machine_type.to_owned() }
    }

    #[test]
    fn a_warning_of_all_runs_appears_once_with_the_range_of_its_numbers() {
        let late = |count| [Warning::TasksNeverArrived { count }];
        let lines = merged(&[&late(1200), &late(1), &late(30)]);
        assert_eq!(
            lines,
            ["1 to 1,200 tasks never arrived, because jobs before them have not ended"]
        );
    }

    #[test]
    fn oracles_are_named_together() {
        let oracle =
            |queue: &str| [Warning::QueueOracle { queue: queue.to_owned(), sees_all_jobs: true }];
        let lines = merged(&[&oracle("a"), &oracle("b"), &[]]);
        assert_eq!(lines, ["a and b are oracles here: they saw the true run times"]);
    }

    #[test]
    fn a_warning_of_some_runs_names_them() {
        let lines = merged(&[&[exhausted("x")], &[exhausted("y")], &[exhausted("x")]]);
        assert_eq!(lines, [format!("a; c: {}", exhausted("x")), format!("b: {}", exhausted("y"))]);

        let free: &[Warning] = &[Warning::MachinesWithoutPrice];
        let lines = merged(&[&[], free, free, free, free, free]);
        assert_eq!(lines, [format!("b; c; d; e and 1 more: {}", free[0])]);
    }

    #[test]
    fn two_warnings_of_one_run_stay_apart() {
        let both = [1, 7].map(|count| Warning::TasksNeverArrived { count });
        assert_eq!(merged(&[&both, &both]), crate::words::texts(&both));
    }
}
