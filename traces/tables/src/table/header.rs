//! The line that names a table's columns.

use super::record::Record;

/// What publishers and users call the columns of tables that are published without a header.
const OTHER_NAMES: &[(&str, &str)] = &[
    ("time", "timestamp ts"),
    ("job_id", "job"),
    ("task_index", "task taskid taskindexwithinthejob"),
    ("machine_id", "machine"),
    ("event_type", "event type"),
    ("event", "eventtype type"),
    ("detail", "eventdetail"),
    ("user", "username"),
    ("platform_id", "platform"),
    ("cpu_request", "cpu cpus resourcerequestforcpucores"),
    ("memory_request", "memory mem ram resourcerequestforram"),
    ("disk_request", "disk diskspacerequest resourcerequestforlocaldiskspace"),
    (
        "different_machines",
        "differentmachinesrestriction differentmachineconstraint differentmachinesconstraint",
    ),
    ("cpu_capacity", "cpu cpus capacitycpu"),
    ("memory_capacity", "memory mem ram capacitymemory"),
    ("cpu_rate", "cpu meancpuusagerate cpuusage"),
    ("canonical_memory_usage", "memory memoryusage"),
    ("cpus", "cpu capacitycpu numberofcpus"),
    ("memory", "mem capacitymemory normalizedmemory"),
    ("disk", "capacitydisk normalizeddiskspace"),
    ("create_time", "createtimestamp taskcreatetime starttime"),
    ("end_time", "modifytimestamp taskendtime"),
    ("number_of_instances", "instancenum instances"),
    ("cpu_per_instance", "plancpu cpu"),
    ("memory_per_instance", "planmem memory mem"),
];

/// Positions of the wanted columns in a line that may be a header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The position of each wanted column; `None` where it is absent.
    pub(super) positions: Vec<Option<usize>>,
    /// A wanted column that occurs twice.
    pub(super) repeated: Option<usize>,
    /// Number of columns, without blank ones at the end.
    pub(super) width: usize,
}

impl Header {
    /// Reads a line as a header. Letter case and the signs between words do not matter: `CPU Milli`
    /// is `cpu_milli`. But if a column has exactly the wanted name, similar names are ignored.
    pub(super) fn read(names: &[&str], record: &Record, text: &[u8]) -> Self {
        let fields: Vec<&[u8]> = record.fields(text).collect();
        let mut repeated = None;
        let position_of = |(column, name): (usize, &&str)| {
            let of = |is_it: &dyn Fn(&[u8]) -> bool| {
                let mut found = (0..fields.len()).filter(|at| is_it(fields[*at]));
                (found.next(), found.next())
            };
            let exact = of(&|field| field == name.as_bytes());
            let (first, second) =
                if exact.0.is_some() { exact } else { of(&|field| is_alike(field, name)) };
            if second.is_some() {
                repeated = repeated.or(Some(column));
            }
            first
        };
        let positions = names.iter().enumerate().map(position_of).collect();
        let width = fields.iter().rposition(|field| !field.is_empty()).map_or(0, |last| last + 1);
        Self { positions, repeated, width }
    }

    /// Does the same as [`Header::read`], and also finds columns by [their other names](OTHER_NAMES).
    pub(super) fn read_any(names: &[&str], record: &Record, text: &[u8]) -> Self {
        let mut header = Self::read(names, record, text);
        for (column, name) in names.iter().enumerate() {
            let others =
                OTHER_NAMES.iter().filter(|it| it.0 == *name).flat_map(|it| it.1.split(' '));
            let is_it = |(at, field): &(usize, &[u8])| {
                !header.positions.contains(&Some(*at))
                    && others.clone().any(|it| is_alike(field, it))
            };
            let found = record.fields(text).enumerate().find(is_it).map(|it| it.0);
            header.positions[column] = header.positions[column].or(found);
        }
        header
    }

    /// Returns how many of the first `count` wanted columns exist.
    pub(super) fn found(&self, count: usize) -> usize {
        self.positions[..count].iter().flatten().count()
    }
}

/// Returns whether two names are equal apart from letter case and signs.
fn is_alike(field: &[u8], name: &str) -> bool {
    let plain = |name: &[u8]| {
        name.iter()
            .filter(|byte| byte.is_ascii_alphanumeric())
            .map(u8::to_ascii_lowercase)
            .collect::<Vec<_>>()
    };
    plain(field) == plain(name.as_bytes())
}

/// Returns whether a line names columns although the table should have no header: it begins with
/// `#`, none of its fields is a number, or the fields count the columns from 0, as pandas writes
/// them.
pub(super) fn names_columns(record: &Record, text: &[u8]) -> bool {
    let is_number =
        |field: &[u8]| str::from_utf8(field).is_ok_and(|text| text.parse::<f64>().is_ok());
    let count = |field: &[u8]| str::from_utf8(field).ok()?.parse::<usize>().ok();
    let counts = || record.fields(text).enumerate().all(|(at, field)| count(field) == Some(at));
    record.field(text, 0).is_some_and(|field| field.starts_with(b"#"))
        || !record.fields(text).any(is_number)
        || (record.len() > 1 && counts())
}
