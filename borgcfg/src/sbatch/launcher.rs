//! The shell program that starts a batch script on its machine.
//!
//! It sets the variables that differ from task to task. Texts of users reach it as arguments, never as a part of the program.

use std::fmt::Write;

use super::options::Array;

/// Stands in for `srun`, which starts a program once for each of a job's tasks: here for those of this machine.
pub(super) const SRUN: &str = r#"#!/bin/sh
tasks=$SLURM_NTASKS nodes=$SLURM_NNODES
while :; do
    case $1 in
    -n | --ntasks) shift; tasks=$1 ;;
    -n* | --ntasks=*) tasks=${1##*[n=]} ;;
    -N | --nodes) shift; nodes=$1 ;;
    -N* | --nodes=*) nodes=${1##*[N=]} ;;
    -u | --unbuffered | --cpu-bind=* | --mpi=none | --export=ALL) ;;
    -c | --cpus-per-task) echo "srun: ignored: $1 $2" >&2; shift ;;
    -c* | --cpus-per-task=* | -l | --label | --exact | --exclusive) echo "srun: ignored: $1" >&2 ;;
    -*) echo "srun: the option $1 is not supported here" >&2; exit 2 ;;
    *) break ;;
    esac
    shift
done
if ! { [ "$tasks" -gt 0 ] && [ "$nodes" -gt 0 ] && [ "$nodes" -le "$SLURM_NNODES" ]; } 2> /dev/null; then
    echo "srun: cannot start $tasks tasks on $nodes of $SLURM_NNODES nodes" >&2
    exit 2
fi
node=$SLURM_NODEID more=$((tasks % nodes))
each=$((node < nodes ? tasks / nodes + (node < more) : 0)) local=0 all= worst=0
export SLURM_NTASKS=$tasks SLURM_NPROCS=$tasks SLURM_PROCID=$((node * (tasks / nodes) + (node < more ? node : more)))
[ "$each" = 1 ] && exec "$@"
while [ $local -lt $each ]; do
    SLURM_LOCALID=$local SLURM_PROCID=$((SLURM_PROCID + local)) "$@" &
    all="$all $!" local=$((local + 1))
done
for one in $all; do
    wait "$one"
    code=$?
    [ $code -gt $worst ] && worst=$code
done
exit $worst
"#;

/// The rank of a node's first task. The first nodes have one task more, if the tasks do not divide evenly.
const FIRST_RANK: &str = "BORG_INDEX * (SLURM_NTASKS / SLURM_NNODES) \
    + (BORG_INDEX < SLURM_NTASKS % SLURM_NNODES ? BORG_INDEX : SLURM_NTASKS % SLURM_NNODES)";

/// The name of an output file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct FileName {
    /// Texts, each with the variable that follows it and the digits to which that is padded.
    parts: Vec<(String, Option<(&'static str, usize)>)>,
}

impl FileName {
    /// Reads a pattern of Slurm, such as `%x-%j.out`.
    pub(super) fn read(
        pattern: &str,
        name: &str,
        user: &str,
        is_array: bool,
    ) -> Result<Self, String> {
        let (mut parts, mut text, mut rest) = (Vec::new(), String::new(), pattern);
        while let Some((before, after)) = rest.split_once('%') {
            text.push_str(before);
            let (digits, after) =
                after.split_at(after.find(|c: char| !c.is_ascii_digit()).unwrap_or(after.len()));
            let (width, mut letters) = (digits.parse().unwrap_or(0).min(10), after.chars());
            let mut end =
                |variable| parts.push((std::mem::take(&mut text), Some((variable, width))));
            match letters.next() {
                Some('j' | 'J') if is_array => {
                    // Slurm gives each task of an array a number of its own.
                    end("BORG_JOB_ID");
                    parts.push(("_".to_owned(), Some(("SLURM_ARRAY_TASK_ID", 0))));
                }
                Some('j' | 'J' | 'A') => end("BORG_JOB_ID"),
                Some('a') if is_array => end("SLURM_ARRAY_TASK_ID"),
                Some('n') => end("SLURM_NODEID"),
                Some('t') => end("SLURM_PROCID"),
                Some('N') => parts.push((std::mem::take(&mut text), Some(("BORG_MACHINE", 0)))),
                // Slurm's number for "none".
                Some('a') => text.push_str("4294967294"),
                Some('x') => text.push_str(name),
                Some('u') => text.push_str(user),
                Some('%') => text.push('%'),
                _ => return Err("expected one of %j, %A, %a, %x, %u, %N, %n, %t and %%".to_owned()),
            }
            rest = letters.as_str();
        }
        parts.push((text + rest, None));
        Ok(Self { parts })
    }

    /// Returns the folders that the name begins with.
    pub(super) fn folder(&self) -> Option<&str> {
        Some(self.parts.first()?.0.rsplit_once('/')?.0)
    }

    /// Returns the name as `run.output` takes it; `None` if it has a part that only the launcher knows.
    pub(super) fn for_job(&self) -> Option<String> {
        let part = |(text, variable): &(String, Option<(&str, usize)>)| match variable {
            _ if text.contains('$') => None,
            Some((name, 0)) if name.starts_with("BORG_") => Some(format!("{text}${{{name}}}")),
            Some(_) => None,
            None => Some(text.clone()),
        };
        self.parts.iter().map(part).collect()
    }

    /// Returns the name with `${NAME}` or `${NAME:DIGITS}` for each variable, so that it can be shown to users.
    pub(super) fn pattern(&self) -> String {
        let part = |(text, variable): &(String, Option<(&str, usize)>)| match variable {
            Some((name, 0)) => format!("{text}${{{name}}}"),
            Some((name, width)) => format!("{text}${{{name}:{width}}}"),
            None => text.clone(),
        };
        self.parts.iter().map(part).collect()
    }

    /// Returns the name as a word of the launcher, and adds its texts to the arguments.
    fn for_launcher(&self, arguments: &mut Vec<String>) -> String {
        let mut word = String::new();
        for (text, variable) in &self.parts {
            // The blank keeps the borglet from filling variables in.
            arguments.push(format!(" {text}"));
            let _ = write!(word, "${{{}# }}", arguments.len());
            let _ = match variable {
                Some((name, 0)) => write!(word, "${{{name}}}"),
                Some((name, width)) => write!(word, "$(printf %0{width}d \"${name}\")"),
                None => Ok(()),
            };
        }
        format!("\"{word}\"")
    }
}

/// The output files, if the launcher has to open them.
pub(super) struct Files {
    pub output: FileName,
    pub errors: Option<FileName>,
    pub appends: bool,
}

/// Returns the command of a job.
pub(super) fn command(
    shell: &str,
    script: &str,
    array: Option<&Array>,
    files: Option<Files>,
) -> Vec<String> {
    let mut arguments = vec![format!("{script}\n"), SRUN.to_owned()];
    let mut lines = vec![
        "set -e".to_owned(),
        "export SLURM_JOB_ID=$BORG_JOB_ID SLURM_JOBID=$BORG_JOB_ID SLURM_LOCALID=0".to_owned(),
        "export SLURMD_NODENAME=\"$BORG_MACHINE\"".to_owned(),
    ];
    lines.push(match array.map(|it| (&it.ids, it.step())) {
        None => format!("export SLURM_NODEID=$BORG_INDEX SLURM_PROCID=$(({FIRST_RANK}))"),
        Some((ids, step)) => {
            let id = match step {
                Some(step) => format!("$(({} + BORG_INDEX * {step}))", ids[0]),
                None => {
                    let list: Vec<String> = ids.iter().map(u32::to_string).collect();
                    format!("$(set -- {}; shift $BORG_INDEX; echo $1)", list.join(" "))
                }
            };
            format!("export SLURM_NODEID=0 SLURM_PROCID=0 SLURM_ARRAY_JOB_ID=$BORG_JOB_ID SLURM_ARRAY_TASK_ID={id}")
        }
    });
    // Scripts take the first name of the list for the address of rank 0.
    lines.push("export SLURM_JOB_NODELIST=\"${MASTER_ADDR:-$BORG_MACHINE}\"".to_owned());
    lines.push(
        "export SLURM_NODELIST=\"$SLURM_JOB_NODELIST\" PATH=\"/tmp/.slurm:$PATH\"".to_owned(),
    );
    lines.push("command -p mkdir /tmp/.slurm".to_owned());
    lines.push(
        "printf %s \"$1\" > /tmp/.slurm/slurm_script; printf %s \"$2\" > /tmp/.slurm/srun"
            .to_owned(),
    );
    lines.push("command -p chmod +x /tmp/.slurm/slurm_script /tmp/.slurm/srun".to_owned());
    if let Some(Files { output, errors, appends }) = files {
        let output = output.for_launcher(&mut arguments);
        let errors = errors.map_or_else(|| output.clone(), |it| it.for_launcher(&mut arguments));
        lines.extend((!appends).then(|| format!(": > {output}; : > {errors}")));
        lines.push(format!("exec >> {output} 2>> {errors}"));
    }
    lines.push(format!("shift {}", arguments.len()));
    lines.push("exec /tmp/.slurm/slurm_script \"$@\"".to_owned());
    [shell.to_owned(), "-c".to_owned(), lines.join("\n"), "sbatch".to_owned()]
        .into_iter()
        .chain(arguments)
        .collect()
}
