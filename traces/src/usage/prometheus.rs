//! Presents the answer to a Prometheus query as a table, with a row for each sample and a column for each label.
//!
//! Source: <https://prometheus.io/docs/prometheus/latest/querying/api/>, "Expression query result formats".

use std::collections::{BTreeMap, BTreeSet};

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use traces_model::error::{TraceError, quoted};
use traces_tables::input::InputFile;
use traces_tables::records::parse_json;
use traces_tables::rows::{Rows, Value};

use crate::memory::{Held, Need};

/// The column of the values.
pub(super) const VALUE: &str = "value";

/// The bytes at the beginning of a file in which its kind shows.
const START_BYTES: usize = 1024;

/// Labels that would be taken for times or amounts. Their columns are named `label_NAME`.
const RESERVED_LABELS: [&str; 10] =
    ["time", "timestamp", "date", VALUE, "cpu", "cpus", "cores", "ram", "mem", "memory"];

/// A whole answer, or only its `data`.
#[derive(Deserialize)]
struct Answer {
    data: Option<Data>,
    #[serde(default)]
    result: Vec<Series>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Data {
    result: Vec<Series>,
}

#[derive(Deserialize)]
struct Series {
    metric: BTreeMap<String, String>,
    /// The samples of a range query.
    #[serde(default)]
    values: Vec<Point>,
    /// The sample of an instant query.
    value: Option<Point>,
}

/// In JSON, a point is a list of its two fields.
#[derive(Clone, Copy, Deserialize)]
struct Point {
    time_s: f64,
    #[serde(deserialize_with = "number_in_text")]
    value: f64,
}

fn number_in_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map_err(|_| D::Error::custom(format!("{} is not a number", quoted(&text))))
}

/// Returns the beginning of a file without white space.
fn start_of(file: &InputFile) -> Vec<u8> {
    let text = file.text().map(|text| text.bytes).unwrap_or_default();
    text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).take(START_BYTES).collect()
}

/// Whether a file is an answer of Prometheus' API, its `data`, or the list of series in that, which `promtool` prints.
///
/// Other servers add keys, such as VictoriaMetrics' `isPartial`, and scripts sort the keys.
pub(super) fn is_answer(file: &InputFile) -> bool {
    const STARTS: [&str; 4] = [
        r#"{"status":"success","data":{"#,
        r#"{"status":"error","errorType""#,
        r#"{"data":{"result"#,
        r#"[{"metric":{"#,
    ];
    const PARTS: [&str; 3] =
        [r#""resultType":"matrix""#, r#""resultType":"vector""#, r#""result":[{"metric":{"#];
    if file.is_long_table() {
        return false;
    }
    let start = start_of(file);
    let has_part = |part: &&str| memchr::memmem::find(&start, part.as_bytes()).is_some();
    STARTS.iter().any(|known| start.starts_with(known.as_bytes()))
        || start.starts_with(b"{") && PARTS.iter().any(has_part)
}

/// Opens a file for which [`is_answer`] holds.
pub(super) fn open(file: &InputFile) -> Result<Option<Box<dyn Rows + '_>>, TraceError> {
    let unreadable = |problem| TraceError::Unreadable { file: file.label.to_string(), problem };
    let point_count = memchr::memchr_iter(b'[', &file.text()?.bytes).count();
    Need::of_new(point_count as u64, Held::Rows).check(&file.label)?;
    let mut series: Vec<Series> = if start_of(file).starts_with(b"[") {
        parse_json(file)?
    } else {
        let answer: Answer = parse_json(file)?;
        if let Some(error) = answer.error {
            return Err(unreadable(format!("Prometheus answered with an error: {error}").into()));
        }
        answer.data.map_or(answer.result, |data| data.result)
    };
    for series in &mut series {
        series.values.extend(series.value.take());
    }
    if series.iter().all(|series| series.values.is_empty()) {
        return Err(unreadable(
            "Prometheus found no samples: check the query and its period".into(),
        ));
    }

    let labels: BTreeSet<&String> = series.iter().flat_map(|series| series.metric.keys()).collect();
    let labels: Vec<String> = labels.into_iter().cloned().collect();
    let column_name = |label: &String| match RESERVED_LABELS.contains(&&**label) {
        true => format!("label_{label}"),
        false => label.clone(),
    };
    let names = labels.iter().map(column_name).chain(["time", VALUE].map(str::to_owned)).collect();
    Ok(Some(Box::new(Table { names, labels, series, current: 0, next_point: 0 })))
}

struct Table {
    /// The labels, the time and the value.
    names: Vec<String>,
    labels: Vec<String>,
    series: Vec<Series>,
    current: usize,
    next_point: usize,
}

impl Rows for Table {
    fn names(&self) -> &[String] {
        &self.names
    }

    fn advance(&mut self) -> Option<Result<(), TraceError>> {
        while self.next_point == self.series.get(self.current)?.values.len() {
            self.current += 1;
            self.next_point = 0;
        }
        self.next_point += 1;
        Some(Ok(()))
    }

    fn get(&self, column: usize) -> Value<'_> {
        let Some(series) = self.series.get(self.current).filter(|_| self.next_point > 0) else {
            return Value::Missing;
        };
        let point = series.values[self.next_point - 1];
        match self.labels.get(column) {
            Some(label) => {
                let text = series.metric.get(label).filter(|text| !text.is_empty());
                text.map_or(Value::Missing, |text| Value::Text(text))
            }
            None if column == self.labels.len() => Value::Float(point.time_s),
            None => Value::Float(point.value),
        }
    }

    /// An answer is one long line, so the number of the series stands in for it.
    fn line(&self) -> u64 {
        self.current as u64 + 1
    }

    fn may_contain(&self, _texts: &[String]) -> bool {
        false
    }
}

/// The name of a series as Grafana and Prometheus print it: `METRIC{LABEL="VALUE", …}`, where either part may be missing.
pub(super) struct Legend<'a> {
    pub metric: &'a str,
    labels: Vec<(&'a str, &'a str)>,
}

impl<'a> Legend<'a> {
    /// Returns `None` for a name without labels.
    pub(super) fn parse(name: &'a str) -> Option<Self> {
        let (metric, mut rest) = name.strip_suffix('}')?.split_once('{')?;
        let mut labels = Vec::new();
        while let Some((label, after)) = rest.split_once("=\"") {
            let (value, after) = after.split_once('"')?;
            labels.push((label.trim_matches([',', ' ']), value));
            rest = after;
        }
        let mut legend = Self { metric: metric.trim(), labels };
        legend.metric = legend.label("__name__").unwrap_or(legend.metric);
        Some(legend)
    }

    pub(super) fn label(&self, wanted: &str) -> Option<&'a str> {
        let found = self.labels.iter().find(|(label, value)| *label == wanted && !value.is_empty());
        found.map(|&(_, value)| value)
    }
}
