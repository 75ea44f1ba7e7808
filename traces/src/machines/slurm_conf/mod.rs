//! Slurm's configuration: `slurm.conf`, or what `scontrol show config` prints, which has no nodes.
//!
//! In: `--slurm-conf FILE`. Out: the settings of the discipline `slurm`, the nodes with their features and partitions, and a
//! note that names all else. `listings` reads the nodes from the output of `sinfo` or `scontrol show nodes` instead.
//!
//! Source: slurm.conf(5).

pub(crate) mod listings;
mod nodes;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::Path;

use cell::Machine;
use cell::queue::SlurmSettings;
use traces_model::error::TraceError;
use traces_model::place::Place;
use traces_tables::input::{self, InputFile};
use traces_tables::rows::{FIELD_BYTES_MAX, too_long};
use warnings::Note;

use self::nodes::Nodes;
use crate::format::Reader;
use crate::machines::machine_table;

const MINUTE_MS: u64 = 60_000;
const YEAR_MS: u64 = 365 * 1440 * MINUTE_MS;

/// Most files that are read, with those that they include. Our limit, which also ends a cycle.
const FILE_COUNT_MAX: usize = 100;

/// Beginnings of the parameters that change which job starts when or where.
const OF_SCHEDULING: [&str; 14] = [
    "priority",
    "sched",
    "preempt",
    "select",
    "topology",
    "defmem",
    "maxmem",
    "fairshare",
    "accountingstorageenforce",
    "overtimelimit",
    "jobsubmit",
    "licenses",
    "completewait",
    "downnodes",
];

/// Keys with their values, as they are written.
type Pairs = Vec<(String, String)>;

/// What has been read so far.
#[derive(Default)]
struct Conf {
    settings: SlurmSettings,
    has_no_priorities: bool,
    has_no_backfilling: bool,
    nodes: Nodes,
    /// What bears on scheduling and is not replayed, and the other parameters that are not read.
    ignored: BTreeSet<String>,
    unread: BTreeSet<String>,
    /// Those of the ignored keys that nodes have.
    ignored_of_nodes: BTreeSet<String>,
    file_count: usize,
}

/// Reads the file of a source, if it names one, and leaves the nodes with the reader.
pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Option<SlurmSettings>, TraceError> {
    let Some(name) = &reader.source.reading.slurm_conf else { return Ok(None) };
    let mut conf = Conf::default();
    let path = input::path(name);
    let file = reader.read(&path)?;
    if listings::is_listing(&file) {
        reader.slurm_nodes = machine_table::read_rows(
            &file,
            // A format that is no table of jobs has other fields.
            &machine_table::choices(reader).unwrap_or_default(),
            &machine_table::Defaults::default(),
            &mut reader.examiner,
        )?;
        reader.examiner.tell(name, Note::DefaultSlurmSettings);
    } else {
        reader.slurm_nodes = conf.read_nodes(reader, &path, &file, name)?;
    }
    Ok(Some(settings_of(conf, name, reader)))
}

/// Returns the settings of a file, and says which of its parameters are not read.
fn settings_of(conf: Conf, name: &str, reader: &mut Reader<'_>) -> SlurmSettings {
    let mut settings = conf.settings;
    if conf.has_no_priorities {
        (settings.age_weight, settings.fair_share_weight, settings.size_weight) = (0, 0, 0);
    }
    settings.backfill_every_ms.take_if(|_| conf.has_no_backfilling);
    let SlurmSettings { age_weight, fair_share_weight, size_weight, depth, .. } = settings;
    let backfill_every_s = settings.backfill_every_ms.map(|ms| ms / 1000);
    reader.examiner.tell(
        name,
        Note::SlurmSettings {
            age_weight,
            fair_share_weight,
            size_weight,
            backfill_every_s,
            backfill_depth: depth,
        },
    );
    if fair_share_weight > 0 {
        reader.examiner.tell(name, Note::OnlyActiveUsers);
    }
    if !conf.ignored.is_empty() {
        let parameters = conf.ignored.into_iter().collect();
        reader.examiner.tell(name, Note::IgnoredSlurmParameters { parameters });
    }
    if !conf.unread.is_empty() {
        let parameters = conf.unread.into_iter().collect();
        reader.examiner.tell(name, Note::UnreadSlurmParameters { parameters });
    }
    settings
}

/// Reads a `slurm.conf` that was given as a table of machines. Unless `--slurm-conf` names another, the reader gets its settings.
pub(crate) fn nodes_of(
    reader: &mut Reader<'_>,
    file: &InputFile,
) -> Result<Vec<Machine>, TraceError> {
    let mut conf = Conf::default();
    let nodes = conf.read_nodes(reader, Path::new(&*file.label), file, &file.label)?;
    if reader.source.reading.slurm_conf.is_none() && !reader.options.is_of_0_6 {
        reader.slurm_settings = Some(settings_of(conf, &file.label, reader));
    } else if !conf.ignored_of_nodes.is_empty() {
        let keys = Vec::from_iter(conf.ignored_of_nodes);
        reader.examiner.tell(&file.label, Note::IgnoredNodeKeys { keys });
    }
    Ok(nodes)
}

/// Says so if the reader of the trace has left the nodes.
pub(crate) fn tell_unused_nodes(reader: &mut Reader<'_>) {
    if let (Some(name), false) = (&reader.source.reading.slurm_conf, reader.slurm_nodes.is_empty())
    {
        reader.examiner.tell(name, Note::UnreadSlurmNodes);
    }
}

/// Iterates over the lines with their numbers, without comments, and joined where one ends in a backslash.
fn lines(text: &str) -> impl Iterator<Item = (u64, String)> {
    let mut all = (1..).zip(text.lines().map(|it| it.split('#').next().unwrap_or(it).trim()));
    std::iter::from_fn(move || {
        let (number, first) = all.next()?;
        let mut line = first.to_owned();
        while line.ends_with('\\') {
            line.pop();
            line.push_str(all.next().map_or("", |it| it.1));
        }
        Some((number, line))
    })
}

/// Splits a line into `Key=Value`s; `None` if it has anything else. `scontrol` prints one pair, with blanks in it.
fn pairs(line: &str) -> Option<Pairs> {
    let (mut all, mut rest) = (Vec::new(), line);
    while !rest.is_empty() {
        let (key, after) =
            rest.split_once('=').filter(|it| it.0.split_whitespace().count() == 1)?;
        let is_printed = key.ends_with(' ') && all.is_empty() && !Nodes::has_line(key.trim());
        let (value, after) = match after.strip_prefix('"') {
            _ if is_printed => (after.trim(), ""),
            Some(quoted) => quoted.split_once('"')?,
            None if key.ends_with(' ') => {
                after.trim_start().split_once(char::is_whitespace).unwrap_or((after.trim(), ""))
            }
            None => after.split_once(char::is_whitespace).unwrap_or((after, "")),
        };
        all.push((key.trim().to_owned(), value.to_owned()));
        rest = after.trim_start();
    }
    Some(all)
}

/// Parses minutes, `min:s`, `h:min:s`, `days-h`, `days-h:min` or `days-h:min:s`.
fn time_ms(text: &str) -> Option<u64> {
    let (days, rest) = text.split_once('-').map_or((None, text), |it| (Some(it.0), it.1));
    let parts: Vec<u32> = rest.split(':').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    let units = if days.is_none() && parts.len() < 3 { &[60, 1][..] } else { &[3600, 60, 1] };
    let days: u32 = days.filter(|_| parts.len() <= 3).map_or(Some(0), |it| it.parse().ok())?;
    let seconds: u64 = parts.iter().zip(units).map(|(&part, unit)| u64::from(part) * unit).sum();
    (parts.len() <= 3).then_some((seconds + u64::from(days) * 86_400) * 1000)
}

impl Conf {
    /// Reads a file with those that it includes, and returns the nodes that take jobs. Notes call the file `name`.
    fn read_nodes(
        &mut self,
        reader: &mut Reader<'_>,
        path: &Path,
        file: &InputFile,
        name: &str,
    ) -> Result<Vec<Machine>, TraceError> {
        self.add_file(reader, path, file)?;
        self.ignored_of_nodes = std::mem::take(&mut self.nodes.ignored_keys);
        let (nodes, unused_count) = std::mem::take(&mut self.nodes).finish()?;
        if unused_count > 0 {
            reader.examiner.tell(name, Note::NodesLeftOut { node_count: unused_count });
        }
        Ok(nodes)
    }

    fn add_file(
        &mut self,
        reader: &mut Reader<'_>,
        path: &Path,
        file: &InputFile,
    ) -> Result<(), TraceError> {
        self.file_count += 1;
        let text = file.text()?;
        let unreadable = |problem: &str| TraceError::Unreadable {
            file: file.label.to_string(),
            problem: problem.into(),
        };
        if text.broken_off.is_some() {
            return Err(unreadable("it breaks off"));
        }
        let text = String::from_utf8_lossy(&text.bytes);
        let text = if text.contains('\n') { text } else { text.replace('\r', "\n").into() };
        let (is_printed, mut has_pairs) = (text.starts_with("Configuration data as of"), false);
        for (line, text) in lines(&text).filter(|it| !it.1.is_empty()) {
            let place = Place { file: file.label.clone(), line };
            has_pairs = true;
            if text.len() > FIELD_BYTES_MAX {
                return Err(place.field("line", too_long(&text, FIELD_BYTES_MAX)));
            }
            if let Some((_, named)) = text
                .split_once(char::is_whitespace)
                .filter(|it| it.0.eq_ignore_ascii_case("include"))
            {
                self.include(reader, (path, &place), Path::new(named.trim()))?;
                continue;
            }
            let pairs = match pairs(&text) {
                Some(pairs) => pairs,
                // Its headings.
                None if is_printed => continue,
                None => return Err(place.field("line", "is not KEY=VALUE, as in slurm.conf")),
            };
            if Nodes::has_line(&pairs[0].0) {
                self.nodes.add(pairs, &place, &mut self.ignored)?;
                continue;
            }
            for (key, value) in pairs {
                self.set(&key, &value)
                    .map_err(|it| place.field(&key, format!("{value:?} {it}")))?;
            }
        }
        if has_pairs || self.file_count > 1 {
            Ok(())
        } else {
            Err(unreadable("it has no parameters"))
        }
    }

    /// Reads a file that another names. The copy of a site's folder has it beside that one, whatever its path was.
    fn include(
        &mut self,
        reader: &mut Reader<'_>,
        (by, place): (&Path, &Place),
        named: &Path,
    ) -> Result<(), TraceError> {
        if self.file_count >= FILE_COUNT_MAX {
            return Err(place.field("Include", format!("makes more than {FILE_COUNT_MAX} files")));
        }
        let folder = by.parent().unwrap_or(Path::new(""));
        let beside = named.file_name().filter(|_| named.is_absolute()).map(|it| folder.join(it));
        let as_named = if named.is_absolute() {
            input::path(&named.to_string_lossy())
        } else {
            folder.join(named)
        };
        match beside.into_iter().chain([as_named]).find(|it| it.is_file()) {
            Some(path) => {
                let file = reader.read(&path)?;
                self.add_file(reader, &path, &file)
            }
            None => Err(place.field(
                "Include",
                format!(
                    "{} is missing: copy it beside this file, or remove the line",
                    named.display()
                ),
            )),
        }
    }

    /// Takes a parameter. The error completes a sentence about its value.
    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        let (name, word) = (key.to_ascii_lowercase(), value.to_ascii_lowercase());
        let weight = || value.parse().map_err(|_| "is no whole number below 2^32");
        let time = || time_ms(value).ok_or("is no time, such as 7-0 or 05:00:00");
        let settings = &mut self.settings;
        match (&*name, &*word) {
            (_, "" | "(null)") => {}
            ("priorityweightage", _) => settings.age_weight = weight()?,
            ("priorityweightfairshare", _) => settings.fair_share_weight = weight()?,
            ("priorityweightjobsize", _) => settings.size_weight = weight()?,
            ("prioritymaxage", _) => settings.age_ms_max = time()?.max(1),
            ("prioritydecayhalflife", _) if (1000..=YEAR_MS).contains(&time()?) => {
                settings.half_life_ms = time()?
            }
            ("prioritydecayhalflife", _) => {
                settings.half_life_ms = YEAR_MS;
                self.ignored.insert(format!("{key}={value} (taken as a year)"));
            }
            ("priorityfavorsmall", "yes" | "true" | "1") => settings.favours_small = true,
            ("priorityfavorsmall", "no" | "false" | "0") => settings.favours_small = false,
            ("priorityfavorsmall", _) => return Err("is neither YES nor NO".to_owned()),
            ("prioritytype", "priority/basic" | "priority/multifactor") => {
                self.has_no_priorities = word.ends_with("basic")
            }
            ("schedulertype", "sched/builtin" | "sched/backfill") => {
                self.has_no_backfilling = word.ends_with("builtin")
            }
            ("priorityflags", _) => {
                for flag in value.split(',').map(str::trim) {
                    match &*flag.to_ascii_lowercase() {
                        "small_relative_to_time" => settings.is_size_relative = true,
                        "fair_tree" | "" => {}
                        _ => _ = self.ignored.insert(format!("{key}={flag}")),
                    }
                }
            }
            ("schedulerparameters", _) => {
                value.split(',').try_for_each(|it| self.set_backfilling(it.trim()))?
            }
            // These are what the replay does anyway.
            ("selecttype", "select/cons_tres" | "select/cons_res")
            | ("preempttype", "preempt/none")
            | ("preemptmode", "off") => {}
            (_, "0") if name.starts_with("priorityweight") => {}
            _ if OF_SCHEDULING.iter().any(|it| name.starts_with(it)) => {
                _ = self.ignored.insert(format!("{key}={value}"))
            }
            _ => _ = self.unread.insert(key.to_owned()),
        }
        Ok(())
    }

    fn set_backfilling(&mut self, parameter: &str) -> Result<(), String> {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        let number = |least: u32| {
            let number = value.parse().ok().filter(|&it| it >= least);
            number.ok_or_else(|| format!("has a {name} that is no whole number from {least} on"))
        };
        let limit = || number(0).map(|it| if it == 0 { u32::MAX } else { it });
        let settings = &mut self.settings;
        match &*name.to_ascii_lowercase() {
            "" => {}
            "bf_interval" if value == "-1" => settings.backfill_every_ms = None,
            "bf_interval" => settings.backfill_every_ms = Some(u64::from(number(1)?) * 1000),
            "bf_window" => settings.window_ms = u64::from(number(1)?) * MINUTE_MS,
            "bf_max_job_test" => settings.depth = number(1)?,
            "bf_max_job_user" => settings.depth_of_a_user = limit()?,
            "bf_max_job_start" => settings.start_count_max = limit()?,
            _ => _ = self.ignored.insert(parameter.to_owned()),
        }
        Ok(())
    }
}
