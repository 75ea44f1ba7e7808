//! Warns of variables that a script reads and does not get, although release 0.4 set them for every such script.
//!
//! In: the script's text, and its job's shape and environment. Out: one note per variable, with the option that sets it.
//! The text is searched and not parsed, so the search misses a variable that only a program called by the script reads.

use std::collections::BTreeMap;

use cell::spec::script::ScriptOn;

use super::shape::Shape;
use super::{Script, options};

/// What stands before a variable's name where Python, R, Perl, Ruby or `printenv` reads the variable.
const LOOKUPS: [&str; 6] = ["environ[", "environ.get(", "getenv(", "ENV{", "ENV[", "printenv "];

/// A variable that release 0.4 set, and that the script does not get.
struct Unset {
    name: &'static str,
    /// The value in release 0.4, if it was the same on all nodes.
    old_value: Option<u32>,
    /// Whether `srun` sets the variable for the processes of a step.
    is_set_in_steps: bool,
    remedy: String,
}

/// A place where a variable's name stands as a whole word, outside of comments.
struct Mention<'a> {
    line_number: usize,
    /// The line up to the name.
    before: &'a str,
    /// The line after the name.
    after: &'a str,
    is_single_quoted: bool,
}

/// The lines after `<<END`, in which quotes are ordinary characters.
#[derive(Clone, Copy)]
struct HereDocument<'a> {
    end: &'a str,
    /// Whether `end` is quoted, so that the shell expands no variables in the lines.
    is_quoted: bool,
}

impl<'a> HereDocument<'a> {
    /// Returns the document that this rest of a line begins. Without a line that ends it, `<<` is taken for a shift.
    fn at(rest: &'a str, script: &str) -> Option<Self> {
        let word = rest.strip_prefix("<<")?.trim_start_matches(['-', ' ']);
        let unquoted = word.trim_start_matches(['\'', '"', '\\']);
        let end = unquoted.split(|letter| !is_in_name(letter)).next()?;
        let has_end = !end.is_empty() && script.lines().any(|line| line.trim() == end);
        has_end.then_some(Self { end, is_quoted: unquoted != word })
    }
}

impl Script {
    /// Adds a note for each variable that the script reads in vain. `exported` is the job's environment.
    pub(super) fn note_unset_variables(
        &mut self,
        shape: &Shape,
        runs_on: ScriptOn,
        exported: &BTreeMap<String, String>,
    ) {
        let starts_steps = options::starts_steps(&self.text);
        for Unset { name, old_value, is_set_in_steps, remedy } in unset(shape, runs_on) {
            let mentions = mentions(&self.text, name);
            if exported.contains_key(name) || mentions.iter().any(|mention| mention.assigns(name)) {
                continue;
            }
            let misses_value = |mention: &&Mention| {
                let is_read_by_step = starts_steps && is_set_in_steps && mention.is_passed_on();
                let has_same_default = old_value.is_some() && mention.default() == old_value;
                mention.reads() && !is_read_by_step && !has_same_default
            };
            if let Some(Mention { line_number, .. }) = mentions.iter().find(misses_value) {
                let file = &self.file;
                self.notes.push(format!(
                    "{file}:{line_number}: the script reads {name}, which is not set, as under Slurm; {remedy}"
                ));
            }
        }
    }
}

fn unset(shape: &Shape, runs_on: ScriptOn) -> Vec<Unset> {
    let Shape { node_count, task_count, .. } = *shape;
    let mut unset = Vec::new();
    if node_count > 1 && runs_on == ScriptOn::First {
        let of_gang = [("RANK", None), ("WORLD_SIZE", Some(node_count)), ("LOCAL_RANK", Some(0))];
        unset.extend(of_gang.map(|(name, old_value)| Unset {
            name,
            old_value,
            is_set_in_steps: task_count == node_count,
            remedy: "with --script-on each, the script runs on each node and gets it".to_owned(),
        }));
    }
    unset.extend(["SLURM_NTASKS", "SLURM_NPROCS"].map(|name| Unset {
        name,
        old_value: Some(task_count),
        is_set_in_steps: true,
        remedy: format!("#SBATCH --ntasks={task_count} sets it"),
    }));
    let tasks_per_node = task_count.div_ceil(node_count);
    unset.push(Unset {
        name: "SLURM_NTASKS_PER_NODE",
        old_value: Some(tasks_per_node),
        is_set_in_steps: false,
        remedy: format!("#SBATCH --ntasks-per-node={tasks_per_node} sets it"),
    });
    unset.retain(|variable| !shape.variables.contains_key(variable.name));
    unset
}

const fn is_in_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

/// Finds the mentions of a variable. Quotes and comments are those of a shell.
fn mentions<'a>(script: &'a str, name: &str) -> Vec<Mention<'a>> {
    let mut mentions = Vec::new();
    let mut open_quote = None;
    let mut next_document: Option<HereDocument<'_>> = None;
    for (line, line_number) in script.lines().zip(1..) {
        let document = next_document;
        next_document = document.filter(|document| line.trim() != document.end);
        let mut is_escaped = false;
        for (at, letter) in line.char_indices() {
            let (before, rest) = line.split_at(at);
            if let Some(after) = rest.strip_prefix(name)
                && !before.ends_with(is_in_name)
                && !after.starts_with(is_in_name)
            {
                let is_single_quoted =
                    document.map_or(open_quote == Some('\''), |document| document.is_quoted);
                mentions.push(Mention { line_number, before, after, is_single_quoted });
            }
            match (letter, open_quote) {
                ('#', _) if document.is_some() && before.trim().is_empty() => break,
                _ if document.is_some() => {}
                _ if is_escaped => is_escaped = false,
                ('<', None) if next_document.is_none() => {
                    next_document = HereDocument::at(rest, script);
                }
                ('\\', None | Some('"')) => is_escaped = true,
                ('#', None) if before.is_empty() || before.ends_with([' ', '\t']) => break,
                ('\'' | '"', None) => open_quote = Some(letter),
                _ if open_quote == Some(letter) => open_quote = None,
                _ => {}
            }
        }
    }
    mentions
}

impl Mention<'_> {
    /// Returns the line before the `$` or `${` that expands the variable; `None` if there is neither.
    fn before_dollar(&self) -> Option<&str> {
        self.before.strip_suffix('$').or(self.before.strip_suffix("${"))
    }

    fn is_lookup(&self) -> bool {
        let before = self.before.trim_end_matches(['"', '\'']);
        LOOKUPS.iter().any(|lookup| before.ends_with(lookup))
    }

    fn reads(&self) -> bool {
        let is_in_arithmetic =
            self.before.matches("((").count() > self.before.matches("))").count();
        self.before_dollar().is_some() || is_in_arithmetic || self.is_lookup()
    }

    /// Returns whether the script's shell leaves the reading to a program that it starts, as in `srun sh -c 'echo $RANK'`.
    fn is_passed_on(&self) -> bool {
        self.is_single_quoted
            || self.before_dollar().is_some_and(|before| before.ends_with('\\'))
            || (self.is_lookup() && options::starts_steps(self.before))
    }

    /// Returns the number in `${NAME:-1}` and its relatives.
    fn default(&self) -> Option<u32> {
        let default = self.after.trim_start_matches(':').strip_prefix(['-', '='])?;
        default.split_once('}')?.0.parse().ok()
    }

    /// Returns whether the variable gets a value here that does not come from the variable itself.
    fn assigns(&self, name: &str) -> bool {
        if self.before_dollar().is_some() {
            return false;
        }
        let command = self.before.rsplit([';', '|', '&']).next().unwrap_or_default();
        let mut words = command.split_whitespace();
        if words.clone().next_back() == Some("for") || words.any(|word| word == "read") {
            return !self.reads();
        }
        let after = match self.is_lookup() {
            true => self.after.trim_start_matches(['"', '\'', ']', '}', ' ']),
            false => self.after,
        };
        let Some(value) = after.strip_prefix('=').filter(|value| !value.starts_with('=')) else {
            return false;
        };
        let value = value.split([';', '&']).next().unwrap_or_default();
        !value.split(|letter| !is_in_name(letter)).any(|word| word == name)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Submission;
    use super::*;

    /// Returns the notes on unset variables for a script with these options and commands.
    fn notes(options: &str, commands: &str, runs_on: Option<ScriptOn>) -> Vec<String> {
        let text = format!("#!/bin/bash\n#SBATCH {options}\n{commands}\n");
        let mut script = Script::read("job.sh", &text, &[]).unwrap();
        let directory = "/home/ann".to_owned();
        script.job(Submission { directory, runs_on, ..Submission::default() }, &[]).unwrap();
        script.notes.retain(|note| note.contains("the script reads"));
        script.notes
    }

    #[test]
    fn a_note_names_the_line_the_variable_and_the_remedy() {
        let commands = "srun train --node=$RANK\necho $SLURM_NTASKS $SLURM_NTASKS_PER_NODE $RANK";
        assert_eq!(
            notes("-N 3", commands, None),
            [
                "job.sh:3: the script reads RANK, which is not set, as under Slurm; with --script-on each, the script runs \
                 on each node and gets it",
                "job.sh:4: the script reads SLURM_NTASKS, which is not set, as under Slurm; #SBATCH --ntasks=3 sets it",
                "job.sh:4: the script reads SLURM_NTASKS_PER_NODE, which is not set, as under Slurm; #SBATCH \
                 --ntasks-per-node=1 sets it",
            ]
        );
        assert!(notes("-N 3 -n 3 --ntasks-per-node=1", commands, Some(ScriptOn::Each)).is_empty());
    }

    #[test]
    fn each_way_to_read_an_unset_variable_gets_a_note() {
        for (options, commands, name) in [
            ("-N 2", "srun echo \"it's ${WORLD_SIZE}\"", "WORLD_SIZE"),
            ("-N 2", "mpirun solve $((LOCAL_RANK + 1))", "LOCAL_RANK"),
            ("-N 2", "export RANK=${RANK:-0}; srun train", "RANK"),
            ("-N 2", "echo \"RANK=$RANK\"; srun train", "RANK"),
            ("-N 2 -n 4", "srun sh -c 'echo $RANK'", "RANK"),
            ("-N 2", "cat <<END\ndon't\nEND\nsrun echo \"$RANK\"", "RANK"),
            ("-N 2", "srun sh <<-END\necho '$RANK'\n\tEND", "RANK"),
            ("-N 2", "echo ${SLURM_NTASKS:-1}", "SLURM_NTASKS"),
            ("", "# don't\nmake -j $SLURM_NPROCS", "SLURM_NPROCS"),
            ("", "sh -c 'echo $SLURM_NTASKS'", "SLURM_NTASKS"),
            ("", "n = int(os.environ['SLURM_NTASKS'])", "SLURM_NTASKS"),
            ("", "if os.environ[\"SLURM_NTASKS\"] == \"1\": pass", "SLURM_NTASKS"),
            ("-n 4", "echo $SLURM_NTASKS_PER_NODE", "SLURM_NTASKS_PER_NODE"),
        ] {
            let notes = notes(options, commands, None);
            let is_named = notes.len() == 1 && notes[0].contains(&format!(" reads {name},"));
            assert!(is_named, "{options}: {commands}: {notes:?}");
        }
    }

    #[test]
    fn a_script_that_gets_its_value_has_no_note() {
        for (options, commands) in [
            ("-N 2", "echo $RANK of $WORLD_SIZE"),
            ("", "srun echo $RANK"),
            ("-N 2", "srun sh -c '\necho $RANK of $SLURM_NTASKS'"),
            ("-N 2", "srun sh -c \"echo \\$RANK\""),
            ("-N 2", "srun sh <<'END'\necho $RANK\nEND"),
            ("-N 2", "echo $((1 << SHIFT))\nsrun sh -c 'echo $RANK'"),
            ("-N 2", "srun printenv RANK"),
            ("-N 2", "export WORLD_SIZE=$SLURM_NNODES\nsrun train $WORLD_SIZE"),
            ("-N 2", "for RANK in 0 1; do srun train $RANK & done"),
            ("-N 2", "while read -r HOST RANK; do srun train $RANK; done"),
            ("-N 2", "srun train $NODE_RANK $RANKS RANK # $RANK"),
            ("-N 2 --export=ALL,RANK=0", "srun train $RANK"),
            ("--ntasks-per-node=2", "echo $SLURM_NTASKS $SLURM_NPROCS $SLURM_NTASKS_PER_NODE"),
            ("", "make -j ${SLURM_NTASKS:-1}"),
            ("", "os.environ['SLURM_NTASKS'] = '4'\nprint(os.getenv('SLURM_NTASKS'))"),
        ] {
            assert_eq!(notes(options, commands, None), [""; 0], "{options}: {commands}");
        }
    }
}
