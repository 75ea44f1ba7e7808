//! Reads the rows of a catalogue.

use std::collections::{BTreeMap, BTreeSet};

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_tables::input::InputFile;
use traces_tables::mapped::mapping::Mapping;
use traces_tables::mapped::{Conflict, Opening, Schema, TableOptions};
use traces_tables::records::Records;
use warnings::Note;

use super::{Listed, TYPE_COUNT_MAX, price_lists};
use crate::machines;
use crate::machines::machine_table::{self, CPU, GPU, GRES, IDLE, MAX, NAME, PEAK, TYPE};

const SCHEMA: Schema = Schema {
    prefix: "catalogue.",
    required: &[&[TYPE, NAME], &[CPU, GPU, GRES]],
    layouts: &price_lists::LAYOUTS,
    ..machine_table::SCHEMA
};

/// A type with what its rows say about it.
struct Entry {
    listed: Listed,
    /// The line of its first row.
    line: u64,
    regions: BTreeSet<String>,
}

/// The rows that have been read so far.
#[derive(Default)]
struct Entries {
    all: Vec<Entry>,
    position_of: BTreeMap<String, usize>,
    /// The first line of each region.
    region_lines: BTreeMap<String, u64>,
    conflicts: Vec<Conflict>,
    /// Whether each row has its own `max`, and not the one of `--columns`.
    has_max_column: bool,
}

pub(super) fn read(
    file: &InputFile,
    options: &TableOptions,
    examiner: &mut Examiner,
) -> Result<Vec<Listed>, TraceError> {
    let choices = options.choices(&SCHEMA, &file.label)?;
    let mut table = Opening::new(&SCHEMA, &choices).open(file)?;
    table.check_required()?;
    let is_price_list = table.mapping.layout.is_some();
    let labels = table.records.column("labels")?;
    // Older catalogues may have such columns with any contents, so nothing about them is an error.
    let pods =
        ["pods", "max_pods"].into_iter().find_map(|name| table.records.column(name).ok().flatten());
    let region = if is_price_list { table.records.column("Region")? } else { None };
    let name_field = if table.mapping.has(NAME) { NAME } else { TYPE };
    table.report_columns(examiner);
    table.report_likely_columns(examiner, |field| field != TYPE);

    let has_max_column = table.mapping.column(MAX).is_some();
    let mut entries = Entries { has_max_column, ..Entries::default() };
    let read = table.for_each(examiner, |records, mapping, examiner| {
        let mut remark = |kind, rows| {
            examiner.remark(kind, rows, &records.place(), || {
                mapping.value(records, name_field).quoted()
            })
        };
        if is_price_list && let Some(rows) = price_lists::why_left_out(records, mapping)? {
            remark(FindingKind::SkippedRow, rows);
            return Ok(());
        }
        let mut listed = read_type(records, mapping, labels)?;
        if let Some(text) = records.value(pods).text().filter(|text| !text.trim().is_empty()) {
            listed.pods = text
                .trim()
                .trim_end_matches(".0")
                .parse::<u32>()
                .ok()
                .filter(|&count| count > 0)
                .map(i64::from);
            if listed.pods.is_none() {
                remark(
                    FindingKind::MissingValue,
                    "types whose `pods` is no positive whole number, read without it",
                );
            }
        }
        let adjusted = is_price_list
            .then(|| price_lists::adjust(&mut listed.machine, records, mapping))
            .flatten();
        let region = records.value(region).text().unwrap_or_default().into_owned();
        if !entries.add(listed, region, records.rows.line(), name_field) {
            remark(
                FindingKind::RepeatedObject,
                "rows that repeat a type, as for another zone, read once",
            );
        } else if let Some(rows) = adjusted {
            remark(FindingKind::ClippedValue, rows);
        }
        if entries.all.len() > TYPE_COUNT_MAX {
            let problem = format!("it has more than {TYPE_COUNT_MAX} types");
            return Err(TraceError::Unreadable {
                file: file.label.to_string(),
                problem: problem.into(),
            });
        }
        Ok(())
    });
    // The advice for a missing column says more than an error about one row.
    read.map_err(|error| {
        let is_about_power =
            matches!(&error, TraceError::Field { field, .. } if field == "idle" || field == "peak");
        let lacking =
            [IDLE, PEAK].into_iter().find(|&field| is_about_power && !table.mapping.has(field));
        lacking.map_or(error, |field| table.lacks(field))
    })?;
    entries.compare_regions(name_field);
    table.refuse_conflicts(std::mem::take(&mut entries.conflicts), examiner)?;

    let types = priced_types(entries.all, file, examiner)?;
    if types.iter().all(|listed| listed.most == Some(0)) {
        let problem = format!("the catalogue has none that can be had{}", examiner.why_no_rows());
        return Err(table.records.place().field("type", problem));
    }
    examiner.tell(&file.label, summary(&types));
    Ok(types)
}

fn read_type(
    records: &Records<'_>,
    mapping: &Mapping,
    labels: Option<usize>,
) -> Result<Listed, TraceError> {
    let wrong = |field, problem: &str| records.place().field(field, problem);
    machine_table::check_length(records, mapping.column(NAME))?;
    machine_table::check_length(records, labels)?;
    let (mut machine, count) = machine_table::row(records, mapping, 0)?;
    let count = count.unwrap_or(0);
    let most = machine_table::terms(records, mapping, &mut machine, count, true)?;
    let name = machine.name.clone();
    match machine.machine_type() {
        "" => machines::set_type(&mut machine, &name),
        of_type if name.is_empty() => machine.name = of_type.to_owned(),
        _ => {}
    }
    let type_name = machine.machine_type().to_owned();
    let text = records.value(labels).text().unwrap_or_default();
    let mut labels = cell::Attributes::new();
    for label in text.split([' ', ',', ';']).filter(|label| !label.is_empty()) {
        let (key, value) = label
            .split_once('=')
            .ok_or_else(|| wrong("labels", "write KEY=VALUE, with spaces between"))?;
        labels.insert(key.to_owned(), value.to_owned());
    }
    machine.attributes.extend(labels.clone());

    if machine.name.is_empty() {
        return Err(wrong("type", "each row needs a name of its own"));
    } else if machine.capacity.cpu.0 == 0 && machine.capacity.gpu_count == 0 {
        return Err(wrong("cpu", "a type needs CPUs or GPUs"));
    }
    machines::gpu_count(machine.capacity.gpu_count.into())
        .map_err(|problem| wrong("gpu", &problem))?;
    let mut listed = Listed::new(machine, count, most);
    listed.type_name = type_name;
    listed.labels = labels;
    Ok(listed)
}

impl Entries {
    /// Adds a row, and returns whether its type is new.
    fn add(&mut self, listed: Listed, region: String, line: u64, field: usize) -> bool {
        self.region_lines.entry(region.clone()).or_insert(line);
        let name = &listed.machine.name;
        let Some(entry) = self.position_of.get(name).map(|&position| &mut self.all[position])
        else {
            self.position_of.insert(name.clone(), self.all.len());
            self.all.push(Entry { listed, line, regions: BTreeSet::from([region]) });
            return true;
        };
        entry.regions.insert(region);
        entry.listed.pods = entry.listed.pods.into_iter().chain(listed.pods).min();
        // Two rows with counts might be meant to add up.
        let has_counts = [&listed, &entry.listed]
            .iter()
            .any(|row| row.count > 0 || self.has_max_column && row.most.is_some());
        if listed.machine != entry.listed.machine || has_counts {
            let problem = format!(
                "each row needs a name of its own, but {} also has other terms",
                quoted(name)
            );
            self.conflicts.push(Conflict { line, earlier_line: entry.line, field, problem });
        }
        false
    }

    /// Adds a conflict if the regions have the same prices, but not the same types. A list with one row for each type has
    /// been picked by hand.
    fn compare_regions(&mut self, field: usize) {
        if self.all.iter().all(|entry| entry.regions.len() == 1) {
            return;
        }
        let lacking = self.all.iter().find_map(|entry| {
            let (_, &earlier_line) =
                self.region_lines.iter().find(|(region, _)| !entry.regions.contains(*region))?;
            let problem = format!(
                "{} is not offered in the region of another row",
                quoted(&entry.listed.machine.name)
            );
            Some(Conflict { line: entry.line, earlier_line, field, problem })
        });
        self.conflicts.splice(..0, lacking);
    }
}

/// Leaves out the types without a price, unless no type has one.
fn priced_types(
    entries: Vec<Entry>,
    file: &InputFile,
    examiner: &mut Examiner,
) -> Result<Vec<Listed>, TraceError> {
    let has_price = |entry: &Entry| entry.listed.machine.terms().price.is_some();
    let needs_price = entries.iter().any(has_price);
    let mut types = Vec::new();
    for entry in entries {
        let place = Place { file: file.label.clone(), line: entry.line };
        if has_price(&entry) || !needs_price {
            types.push(entry.listed);
        } else if entry.listed.count > 0 {
            let problem = "a type with a `count` needs a price if other types have one; write 0 for machines that you own";
            examiner.skip_if_lenient::<()>(Err(place.field("price", problem)))?;
        } else {
            examiner.remark(FindingKind::SkippedRow, price_lists::UNPRICED, &place, || {
                quoted(&entry.listed.machine.name)
            });
        }
    }
    Ok(types)
}

/// Says how many types there are, and the ranges of their sizes and prices.
fn summary(types: &[Listed]) -> Note {
    let range = |scale: f64, amount: fn(&cell::Machine) -> f64| {
        let amounts =
            || types.iter().map(|listed| (amount(&listed.machine) * scale).round() / scale);
        [amounts().fold(f64::INFINITY, f64::min), amounts().fold(0.0, f64::max)]
    };
    let has_prices = types[0].machine.terms().price.is_some();
    Note::CatalogueTotals {
        type_count: types.len(),
        cores: range(1e3, |machine| machine.capacity.cpu.0 as f64 / 1e3),
        gib: range(10.0, |machine| machine.capacity.ram.0 as f64 / f64::from(1 << 30)),
        gpus: range(1.0, |machine| machine.capacity.gpu_count.into()),
        prices: has_prices.then(|| range(1e4, |machine| machine.terms().price.unwrap_or(0.0))),
    }
}
