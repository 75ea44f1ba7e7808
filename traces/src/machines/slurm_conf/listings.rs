//! What `sinfo` and `scontrol show nodes` print, as the rows of a table of machines.
//!
//! Source: sinfo(1), scontrol(1).

use traces_model::doctor::Topic;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_tables::input::InputFile;
use traces_tables::mapped::KnownLayout;
use traces_tables::mapped::mapping::Mapping;
use traces_tables::records::{Converted, ConvertedRow, Records};
use traces_tables::rows::Rows;
use warnings::Counted;

use crate::machines::gres;
use crate::machines::machine_table::{CPU, GRES, NAME, PARTITION, RAM};

pub(crate) const COMMAND: &str = "sinfo --Node --format='%N|%R|%c|%m|%G|%f'";

const DEFAULTS: &[&str] = &["name=NODELIST", "name=HOSTNAMES", "ram=MEMORY:MiB"];
pub(crate) const LAYOUTS: [KnownLayout; 3] = [
    KnownLayout { signature: &["NODELIST"], columns: DEFAULTS },
    KnownLayout { signature: &["HOSTNAMES"], columns: DEFAULTS },
    KnownLayout { signature: &["PARTITION", "NODES", "CPUS"], columns: &[] },
];

/// `scontrol` also lists the nodes that take no jobs, with nothing in this column.
const SCONTROL_PARTITIONS: &str = "PARTITIONS";

/// The columns of `sinfo`, each with the keys of `scontrol` that give it, the best first. `CPUEfctv` leaves out the cores
/// that are reserved for the system.
const OF_SCONTROL: [(&str, &[&str]); 7] = [
    ("NODELIST", &["NodeName"]),
    (SCONTROL_PARTITIONS, &["Partitions"]),
    ("CPUS", &["CPUEfctv", "CPUTot"]),
    ("MEMORY", &["RealMemory"]),
    ("GRES", &["Gres"]),
    ("AVAIL_FEATURES", &["AvailableFeatures", "Features"]),
    ("STATE", &["State"]),
];

/// A column with the numbers of allocated, idle, other and all nodes.
const NODES_BY_STATE: &str = "NODES(A/I/O/T)";

/// Most lines above the header, such as the date of `sinfo --long`, and most bytes of the header.
const TITLE_COUNT_MAX: usize = 5;
const HEADER_BYTES_MAX: usize = 1 << 16;

/// Returns the text of a file that may be an output of Slurm.
fn text_of(file: &InputFile) -> Option<String> {
    let text = file.text().ok().filter(|text| text.broken_off.is_none())?;
    let text = String::from_utf8_lossy(&text.bytes);
    Some(if text.contains('\n') { text.into_owned() } else { text.replace('\r', "\n") })
}

fn begins_node(line: &str) -> bool {
    line.trim_start().get(..9).is_some_and(|start| start.eq_ignore_ascii_case("NodeName="))
}

fn is_of_scontrol(text: &str) -> bool {
    text.lines().any(begins_node)
        && text.lines().any(|line| {
            (line.contains("CPUTot=") || line.contains("CfgTRES="))
                && !line.trim_start().starts_with('#')
        })
}

/// Whether a file is a `slurm.conf` that has nodes.
pub(crate) fn is_conf(file: &InputFile) -> bool {
    let tells = |line: &str| begins_node(line) || line.starts_with("ClusterName=");
    text_of(file).is_some_and(|text| text.lines().any(tells) && !is_of_scontrol(&text))
}

/// Whether a file is an output of `sinfo` or of `scontrol show nodes`.
pub(super) fn is_listing(file: &InputFile) -> bool {
    text_of(file).is_some_and(|text| {
        is_of_scontrol(&text) || header_of(&text.replace([';', '\t'], "|")).is_some()
    })
}

/// Opens a listing; `None` if the file is an ordinary table, as that of `sinfo --format` with bars mostly is.
pub(crate) fn open(file: &InputFile) -> Result<Option<Box<dyn Rows + '_>>, TraceError> {
    let Some(text) = text_of(file) else { return Ok(None) };
    if is_of_scontrol(&text) {
        return Ok(Some(of_scontrol(&text)));
    }
    if text.trim_start().starts_with('{')
        && text.contains("\"meta\"")
        && ["\"Slurm\"", "\"slurm\""].iter().any(|key| text.contains(key))
    {
        let problem = format!("Slurm's nodes are not read from JSON: run `{COMMAND}`");
        return Err(TraceError::Unreadable {
            file: file.label.to_string(),
            problem: problem.into(),
        });
    }
    Ok(of_sinfo(file, &text))
}

fn of_scontrol(text: &str) -> Box<dyn Rows> {
    let mut nodes: Vec<(u64, Vec<(&str, &str)>)> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        nodes.extend(begins_node(line).then(|| (number, Vec::new())));
        // An administrator's free text may look like pairs.
        let pairs = line.split_whitespace().filter_map(|word| word.split_once('='));
        let pairs = pairs.take_while(|(key, _)| !["Reason", "Comment", "Extra"].contains(key));
        if let Some((_, of_node)) = nodes.last_mut() {
            of_node.extend(pairs);
        }
    }
    let row = |(line, pairs): (u64, Vec<(&str, &str)>)| {
        let value =
            |wanted: &&str| pairs.iter().find(|(key, _)| key == wanted).map(|(_, value)| *value);
        // An abridged listing may have the sizes only in `CfgTRES`.
        let of_tres =
            |prefix| value(&"CfgTRES")?.split(',').find_map(|item| item.strip_prefix(prefix));
        let field = |&(name, keys): &(&str, &[&str])| match (name, keys.iter().find_map(value)) {
            (SCONTROL_PARTITIONS, _)
                if value(&"State").is_some_and(|state| state.starts_with("FUTURE")) =>
            {
                None
            }
            ("CPUS", None) => of_tres("cpu=").map(str::to_owned),
            ("MEMORY", None) => of_tres("mem=").map(|size| format!("{size}i")),
            ("GRES", None) => value(&"CfgTRES").map(gres::of_tres),
            (_, text) => text.map(str::to_owned),
        };
        Ok(ConvertedRow {
            line,
            fields: OF_SCONTROL.iter().map(field).map(Option::unwrap_or_default).collect(),
        })
    };
    // Old versions of Slurm print no partitions at all.
    let names = OF_SCONTROL.map(|(name, _)| {
        if name == SCONTROL_PARTITIONS && !text.contains("Partitions=") { "" } else { name }
    });
    Converted::boxed(&names, nodes.into_iter().map(row).collect())
}

fn fields(line: &str, has_bars: bool) -> Vec<&str> {
    if has_bars {
        line.split('|').map(str::trim).collect()
    } else {
        line.split_whitespace().collect()
    }
}

fn header_of(text: &str) -> Option<&str> {
    text.lines().take(TITLE_COUNT_MAX).filter(|line| line.len() <= HEADER_BYTES_MAX).find(|line| {
        let line = line.replace(NODES_BY_STATE, "NODES");
        let names = fields(&line, line.contains('|'));
        !line.contains(['#', '=', ',', ';', '\t', '"'])
            && LAYOUTS.iter().any(|layout| layout.signature.iter().all(|name| names.contains(name)))
    })
}

/// Opens a listing that is aligned with blanks, or that has a column twice, as with `--format=%all`.
fn of_sinfo(file: &InputFile, text: &str) -> Option<Box<dyn Rows>> {
    let header = header_of(text)?;
    let has_bars = header.contains('|');
    let all = fields(header.trim_end_matches(['|', ' ']), has_bars);
    let first_only = |(position, &name)| if all[..position].contains(&name) { "" } else { name };
    let mut names: Vec<&str> = all.iter().enumerate().map(first_only).collect();
    let by_state =
        all.iter().position(|name| *name == NODES_BY_STATE).filter(|_| !all.contains(&"NODES"));
    by_state.into_iter().for_each(|column| names[column] = "NODES");
    if has_bars && names == all {
        return None;
    }

    let ends_with_free_text = all.last() == Some(&"REASON");
    let lines = (1..).zip(text.lines()).skip_while(|(_, line)| *line != header);
    let rows =
        lines.filter(|(_, line)| *line != header && !line.trim().is_empty()).map(|(line, text)| {
            let mut fields = fields(text, has_bars);
            // The list of an empty partition is blank.
            if fields.len() + 1 == all.len()
                && all.last() == Some(&"NODELIST")
                && fields.contains(&"0")
            {
                fields.push("");
            }
            if let Some(counts) = by_state.and_then(|column| fields.get_mut(column)) {
                *counts = counts.rsplit('/').next().unwrap_or_default();
            }
            let is_whole = fields
                .get(all.len()..)
                .is_some_and(|surplus| ends_with_free_text || surplus.concat().is_empty());
            if !is_whole {
                let problem = format!(
                    "the row has {} fields instead of {}; run `{COMMAND}`",
                    fields.len(),
                    all.len()
                );
                return Err(TraceError::Row {
                    file: file.label.to_string(),
                    line,
                    problem: problem.into(),
                });
            }
            Ok(ConvertedRow {
                line,
                fields: fields.into_iter().take(all.len()).map(str::to_owned).collect(),
            })
        });
    Some(Converted::boxed(&names, rows.collect()))
}

/// Checks a row of a listing for what Slurm has summarised or cut off. Returns whether the row has nodes that take jobs.
pub(crate) fn check_row(
    records: &Records<'_>,
    mapping: &Mapping,
    examiner: &mut Examiner,
) -> Result<bool, TraceError> {
    let text = |field| mapping.name(records, field).unwrap_or_default();
    if let Some(field) = [CPU, RAM].into_iter().find(|&field| text(field).ends_with('+')) {
        return Err(mapping.error(
            records,
            field,
            format!("stands for nodes of several sizes; run `{COMMAND}`"),
        ));
    }
    let mut remark = |kind, rows: Topic, field| {
        examiner.remark(kind, rows, &records.place(), || mapping.value(records, field).quoted())
    };
    if text(PARTITION).is_empty() && mapping.column_name(records, PARTITION) == SCONTROL_PARTITIONS
    {
        remark(
            FindingKind::OrphanMachine,
            "nodes that are in no partition or do not exist yet, left out".into(),
            NAME,
        );
        return Ok(false);
    }
    if text(NAME).is_empty() && text(CPU) == "0" {
        remark(FindingKind::OrphanMachine, "partitions without nodes, left out".into(), PARTITION);
        return Ok(false);
    }

    let is_long_format = records.rows.names().iter().any(|name| name == "AVAIL_FE");

    for (is_so, field, rows) in [
        (is_long_format && text(RAM).len() == 6, RAM, Topic::from(CUT_MEMORY)),
        (text(RAM) == "1", RAM, Counted::UnstatedMemory.into()),
        (gres::gpus(&text(GRES)).any(|item| item.stated_count.is_none()), GRES, CUT_GRES.into()),
    ] {
        if is_so {
            remark(FindingKind::UnlikelyAmount, rows, field);
        }
    }
    Ok(true)
}

const CUT_MEMORY: &str = "nodes whose memory `sinfo --long` may have cut to six digits, which `sinfo --format` does not do";

const CUT_GRES: &str =
    "nodes whose GRES has no count and may be cut off, taken to have one such GPU";
