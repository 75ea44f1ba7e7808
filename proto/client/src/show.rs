//! Amounts, times and states as people read them, the same in `borgcfg` and on the web page.

mod status;

use cell::live::{Amounts, Timestamp};
pub use status::{
    Label, Tone, emptying, ended, is_asleep, job_label, job_state, least, machine_label,
    machine_state, phase_label, placed, remarks, room, why,
};
pub use terminal::{Column, bytes, counted as count, grouped, list as table};

/// Formats thousandths of a thing without trailing zeros: `0.5 cores`, `16 cores`.
fn thousandths(n: u64, noun: &str) -> String {
    let text = format!("{}.{:03}", n / 1000, n % 1000);
    let text = text.trim_end_matches('0').trim_end_matches('.');
    format!("{text} {noun}{}", if n == 1000 { "" } else { "s" })
}

/// Formats an amount of a resource; `resource` is its name in a rejection, such as `cpu`.
pub fn amount(resource: &str, amount: u64) -> String {
    match resource {
        "cpu" => thousandths(amount, "core"),
        "gpu" => thousandths(amount, "GPU"),
        _ => bytes(amount),
    }
}

/// Formats the amounts that are not zero.
pub fn amounts(amounts: &Amounts) -> String {
    let Amounts { cpu_milli, ram_bytes, disk_bytes, gpu_milli } = *amounts;
    let all = [("cpu", cpu_milli), ("ram", ram_bytes), ("disk", disk_bytes), ("gpu", gpu_milli)];
    let some: Vec<String> = all
        .into_iter()
        .filter(|(_, n)| *n > 0)
        .map(|(resource, n)| match resource {
            "cpu" | "gpu" => amount(resource, n),
            _ => format!("{} {resource}", bytes(n)),
        })
        .collect();
    if some.is_empty() { "none".to_owned() } else { some.join(", ") }
}

/// Formats a time in UTC.
pub fn time(at: Timestamp) -> String {
    let ms = i64::try_from(at.0).ok();
    match ms.and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok()) {
        Some(time) => format!("{time:.3}"),
        None => format!("{} ms", at.0),
    }
}

/// Formats a time in UTC to the minute.
pub fn minute(at: Timestamp) -> String {
    let text = time(at);
    match (text.get(..16), text.get(10..11)) {
        (Some(minute), Some("T")) => format!("{} UTC", minute.replace('T', " ")),
        _ => text,
    }
}

/// Returns the time now, in milliseconds since 1970.
pub fn now() -> Timestamp {
    Timestamp(u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or(0))
}

/// Formats how long ago something was, roughly: `3 min`.
pub fn since(at: Timestamp, now: Timestamp) -> String {
    let seconds = now.since_ms(at) / 1000;
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} d", seconds / 86_400),
    }
}

/// Formats a run time: `0.4 s` below a minute, and `1:02:03` otherwise.
pub fn run_time(ms: u64) -> String {
    match ms / 1000 {
        seconds @ 0..60 => format!("{seconds}.{} s", ms % 1000 / 100),
        seconds => format!("{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60),
    }
}

/// Formats how soon something is expected: `in 3 min`, or `now`.
pub fn until(at: Timestamp, now: Timestamp) -> String {
    if at > now { format!("in {}", since(now, at)) } else { "now".to_owned() }
}

/// Formats the time until a limit, rounded up because people plan with it: `5 h 30 min`, or nothing without a limit.
pub fn time_left(limit_at: Option<Timestamp>, now: Timestamp) -> String {
    let Some(limit_at) = limit_at else { return String::new() };
    let seconds = limit_at.since_ms(now).div_ceil(1000);
    let (minutes, hours) = (seconds.div_ceil(60), seconds.div_ceil(3_600));
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{minutes} min"),
        7_200..172_800 => format!("{} h {} min", minutes / 60, minutes % 60),
        _ => format!("{} d {} h", hours / 24, hours % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_readable() {
        let cores = |milli| amount("cpu", milli);
        assert_eq!([cores(500), cores(1_000), cores(0)], ["0.5 cores", "1 core", "0 cores"]);
        assert_eq!(time(Timestamp(1_700_000_000_123)), "2023-11-14T22:13:20.123Z");
        assert_eq!(since(Timestamp(0), Timestamp(7_200_000)), "2 h");
        let left = |seconds: u64| time_left(Some(Timestamp(seconds * 1000)), Timestamp(0));
        assert_eq!([left(121), left(19_741), left(259_197)], ["3 min", "5 h 30 min", "3 d 0 h"]);
        assert_eq!([run_time(59_999), run_time(3_723_000)], ["59.9 s", "1:02:03"]);
    }
}
