//! Values that `sbatch` and `srun` write in the same way. An error says what was expected.
//!
//! Source: sbatch(1) and srun(1) of Slurm.

use cell::live::view::script::NO_ARRAY_ID;
use nix::sys::signal::Signal;

use crate::{Warning, variable};

/// Reads a positive number.
pub fn count(text: &str) -> Result<u32, String> {
    let number = text.parse().ok().filter(|it| (1..=1_000_000).contains(it));
    number.ok_or_else(|| "expected a whole number from 1 to 1000000".to_owned())
}

/// Reads whether output files keep what they have.
pub fn appends(mode: &str) -> Result<bool, String> {
    match mode {
        "append" => Ok(true),
        "truncate" => Ok(false),
        _ => Err("expected append or truncate".to_owned()),
    }
}

/// Reads a time limit in seconds; `None`: there is none.
pub fn time(text: &str) -> Result<Option<u32>, String> {
    if ["unlimited", "infinite"].contains(&text.to_ascii_lowercase().as_str()) {
        return Ok(None);
    }
    let (days, clock) =
        text.split_once('-').map_or((None, text), |(days, clock)| (Some(days), clock));
    let parts: Vec<&str> = days.into_iter().chain(clock.split(':')).collect();
    let units: &[u32] = match (days, parts.len()) {
        (Some(_), 2..=4) => &[86_400, 3600, 60, 1],
        (None, 1 | 2) => &[60, 1],
        (None, 3) => &[3600, 60, 1],
        _ => &[],
    };
    let add = |sum: u32, (part, unit): (&&str, &u32)| {
        sum.checked_add(part.parse::<u32>().ok()?.checked_mul(*unit)?)
    };
    let seconds = parts.iter().zip(units).try_fold(0, add).filter(|_| !units.is_empty());
    let seconds =
        seconds.ok_or("expected MINUTES, MINUTES:SECONDS, HOURS:MINUTES:SECONDS or DAYS-HOURS")?;
    Ok((seconds > 0).then_some(seconds))
}

/// Reads a number of nodes. Of a range, the least is enough.
pub fn node_count(text: &str) -> Result<u32, String> {
    count(text.split_once('-').map_or(text, |(least, _)| least))
}

/// The value of `--gres`, or of an option such as `--gpus`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Gpus {
    /// Number of GPUs.
    pub count: u32,
    /// The types of GPU that are named.
    pub types: Vec<String>,
    /// The items of `--gres` that are not GPUs.
    pub others: Vec<String>,
}

/// Reads a list of `[TYPE:]COUNT`, or for `--gres` a list of `NAME[:TYPE][:COUNT]`.
pub fn gpus(text: &str, is_gres: bool) -> Result<Gpus, String> {
    let mut gpus = Gpus::default();
    for item in text.split(',') {
        let mut parts: Vec<&str> = item.split(':').collect();
        if is_gres && parts.remove(0) != "gpu" {
            gpus.others.push(item.to_owned());
            continue;
        }
        let number =
            parts.pop_if(|last| !is_gres || last.bytes().all(|byte| byte.is_ascii_digit()));
        if number != Some("0") {
            gpus.count = gpus.count.saturating_add(number.map_or(Ok(1), count)?);
            gpus.types.extend(parts.first().map(|&name| name.to_owned()));
        }
    }
    Ok(gpus)
}

/// Reads `[B:]SIGNAL[@SECONDS]`. The flag `R` concerns reservations, which a cell does not have.
pub fn warning(text: &str) -> Result<Warning, String> {
    let text = text.to_ascii_uppercase();
    let (flags, rest) = text.split_once(':').unwrap_or(("", &text));
    let (name, seconds) = rest.split_once('@').unwrap_or((rest, "60"));
    let signal = match name.parse::<i32>() {
        Ok(number) => Signal::try_from(number),
        Err(_) => format!("SIG{}", name.strip_prefix("SIG").unwrap_or(name)).parse(),
    };
    match (signal, seconds.parse(), flags.trim_matches(['B', 'R'])) {
        (Ok(signal), Ok(seconds_before), "") => Ok(Warning {
            signal: signal as i32,
            seconds_before,
            is_for_script: flags.contains('B'),
        }),
        _ => Err("expected [B:]SIGNAL[@SECONDS], such as B:USR1@60".to_owned()),
    }
}

/// Divides processes among nodes. The first nodes get one more if the division leaves a remainder.
pub fn even_shares(process_count: u32, node_count: u32) -> impl Iterator<Item = u32> {
    (0..node_count)
        .map(move |node| process_count / node_count + u32::from(node < process_count % node_count))
}

/// Writes one number per node as Slurm's variables do: 2, 2, 2, 1 becomes `2(x3),1`.
pub fn per_node(counts: impl Iterator<Item = u32>) -> String {
    let counts: Vec<u32> = counts.collect();
    let runs = counts.chunk_by(|a, b| a == b).map(|run| match run.len() {
        1 => run[0].to_string(),
        length => format!("{}(x{length})", run[0]),
    });
    runs.collect::<Vec<_>>().join(",")
}

/// Returns the value of a placeholder in a file name that is the same for all processes of the running job.
pub(crate) fn job_placeholder(letter: char) -> Option<String> {
    match letter {
        '%' => Some("%".to_owned()),
        'j' => variable("SLURM_JOB_ID"),
        'A' => variable("BORG_JOB_ID"),
        'a' => Some(variable("SLURM_ARRAY_TASK_ID").unwrap_or(NO_ARRAY_ID).to_string()),
        'x' => variable("SLURM_JOB_NAME"),
        'u' => variable("SLURM_JOB_USER"),
        _ => None,
    }
}
