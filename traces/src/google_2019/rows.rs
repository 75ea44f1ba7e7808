//! The rows of the tables of 2019, however they were exported. Columns that begin with `x_` are our own, and are exact.

use std::collections::{BTreeMap, BTreeSet};

use cell::queue::Rack;
use cell::{Bytes, GPU_DEVICE_COUNT_MAX, GpuRequest, MilliCpu, MilliGpu, Priority};
use traces_model::error::TraceError;
use traces_model::events::{MachineEvent, MachineEventKind, TaskEventKind};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::JobTerms;
use traces_model::keys::TaskKey;
use traces_model::scale::{Amounts, Scale};
use traces_model::usage::WINDOW_US as USAGE_WINDOW_US;
use traces_tables::input::InputFile;
use traces_tables::mapped::Choice;
use traces_tables::records::Records;
use traces_tables::rows::{LIST_SEPARATOR, Layout, Value, items, plain, rounded};
use warnings::problem;

use super::runs::{self, Ending};
use crate::format::Reader;
use crate::google_2011::INCOMPLETE_USAGE;
use crate::google_2019::settings::ExportSettings;
use crate::rules::{Rules, Test};

/// The tables, in the order of reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Table {
    Machines,
    Attributes,
    Collections,
    Instances,
    Usage,
}

impl Table {
    pub(crate) const ALL: [Self; 5] =
        [Self::Machines, Self::Attributes, Self::Collections, Self::Instances, Self::Usage];

    pub(crate) const fn name(self) -> &'static str {
        [
            "machine_events",
            "machine_attributes",
            "collection_events",
            "instance_events",
            "instance_usage",
        ][self as usize]
    }

    /// Returns the columns that a csv or Parquet file has to have.
    const fn required(self) -> &'static [Column] {
        use Column as C;
        match self {
            Self::Machines => &[C::Time, C::Machine, C::Type],
            Self::Attributes => &[C::Machine, C::Name],
            Self::Collections => &[C::Collection],
            Self::Instances => &[C::Time, C::Type, C::Collection, C::Index],
            Self::Usage => &[C::Start, C::Collection, C::Index],
        }
    }
}

macro_rules! columns {
    ($($variant:ident $name:literal)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        enum Column { $($variant),* }
        const NAMES: &[&str] = &[$($name),*];
    };
}

columns! {
    Time "time" Type "type" Collection "collection_id" Index "instance_index" Machine "machine_id"
    MissingType "missing_type" Priority "priority" Alloc "alloc_collection_id" User "user"
    CollectionName "collection_name" LogicalName "collection_logical_name" Parent "parent_collection_id"
    After "start_after_collection_ids" PerMachine "max_per_machine" PerSwitch "max_per_switch"
    Request "resource_request" RequestCpus "resource_request.cpus" RequestMemory "resource_request.memory"
    Capacity "capacity" CapacityCpus "capacity.cpus" CapacityMemory "capacity.memory"
    Usage "average_usage" UsageCpus "average_usage.cpus" UsageMemory "average_usage.memory"
    Constraint "constraint" ConstraintName "constraint.name" ConstraintValue "constraint.value"
    Relation "constraint.relation" Switch "switch_id" Platform "platform_id" Name "name" Value "value"
    Deleted "deleted" Start "start_time" Order "x_order" MilliCpu "x_milli_cpu" Ram "x_ram_bytes"
    Disk "x_disk_bytes" Gpus "x_gpu_count" MilliGpu "x_milli_gpu_each" OwnName "x_name" Power "x_power_domain"
    Rules "x_rules" Gang "x_gang" GangMin "x_gang_min" GangRack "x_gang_rack" Service "x_service"
    TimeLimit "x_time_limit" MaxDisrupted "x_max_disrupted" Account "x_account" Cause "x_cause"
    LogIndex "x_log_index" Started "x_start_time" Lost "x_lost_work"
}

/// Returns the names that `--columns` takes.
pub(super) fn column_names() -> Vec<&'static str> {
    NAMES.iter().copied().filter(|name| !name.starts_with("x_")).collect()
}

/// The kind of an event, in the order of a life.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub(crate) enum Kind {
    Submit,
    Queue,
    Enable,
    UpdatePending,
    Schedule,
    UpdateRunning,
    Evict,
    Fail,
    Finish,
    Kill,
    Lost,
}

impl Kind {
    /// The kinds by their numbers in the trace.
    pub(crate) const BY_CODE: [Self; 11] = [
        Self::Submit,
        Self::Queue,
        Self::Enable,
        Self::Schedule,
        Self::Evict,
        Self::Fail,
        Self::Finish,
        Self::Kill,
        Self::Lost,
        Self::UpdatePending,
        Self::UpdateRunning,
    ];

    pub(crate) fn is_end(self) -> bool {
        self >= Self::Evict
    }

    /// In 2011 a task was eligible when it was submitted.
    pub(crate) const fn of_2011(self) -> Option<TaskEventKind> {
        Some(match self {
            Self::Queue => return None,
            Self::Submit | Self::Enable => TaskEventKind::Submit,
            Self::Schedule => TaskEventKind::Schedule,
            Self::Evict => TaskEventKind::Evict,
            Self::Fail => TaskEventKind::Fail,
            Self::Finish => TaskEventKind::Finish,
            Self::Kill => TaskEventKind::Kill,
            Self::Lost => TaskEventKind::Lost,
            Self::UpdatePending => TaskEventKind::UpdatePending,
            Self::UpdateRunning => TaskEventKind::UpdateRunning,
        })
    }
}

#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Instance {
    pub(crate) time: u64,
    /// Position among the events of an export; 0 in Google's tables.
    pub(crate) order: u64,
    pub(crate) task: TaskKey,
    pub(crate) kind: Kind,
    pub(crate) machine: Option<u64>,
    pub(crate) priority: Priority,
    #[serde(with = "traces_model::events::stored::AmountFields")]
    pub(crate) request: Amounts,
}

#[derive(Clone, Debug)]
pub(crate) struct MachineRow {
    pub(crate) event: MachineEvent,
    pub(crate) order: u64,
    pub(crate) switch: Option<String>,
    pub(crate) power: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) gpu_count: u32,
    pub(crate) disk: Option<Bytes>,
}

/// What any row of a collection says of it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Collection {
    pub(crate) user: Option<String>,
    pub(crate) logical_name: Option<String>,
    pub(crate) priority: Option<Priority>,
    pub(crate) parent: Option<u64>,
    pub(crate) is_in_alloc: bool,
    pub(crate) after: Vec<u64>,
    /// Most instances on a machine, and at a switch.
    pub(crate) most: [Option<u32>; 2],
    /// Name and rules of a job of an export.
    pub(crate) own: Option<(String, Rules)>,
    pub(crate) is_gang: bool,
    pub(crate) terms: Option<JobTerms>,
    pub(crate) time_limit_us: Option<u64>,
    pub(crate) max_disrupted: Option<u32>,
    pub(crate) account: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Rows {
    pub(crate) machines: Vec<MachineRow>,
    /// The earliest value of each attribute of each machine, with its time.
    pub(crate) attributes: BTreeMap<(u64, String), (u64, String)>,
    pub(crate) collections: BTreeMap<u64, Collection>,
    pub(crate) instances: Vec<Instance>,
    /// Tasks with an event on a dedicated machine.
    pub(crate) dedicated: BTreeSet<TaskKey>,
    /// Those of each collection's first instance that has any. Without a test, the attribute has to be absent.
    pub(crate) constraints: BTreeMap<u64, Vec<(String, Option<Test>)>>,
    pub(crate) usage: Vec<(u64, TaskKey, [u64; 2])>,
    /// The ends of an export's runs, by `x_order`.
    pub(crate) endings: BTreeMap<u64, Ending>,
    pub(crate) settings: Option<ExportSettings>,
}

/// Stands for "after the end of the trace".
const AFTER_THE_END: u64 = i64::MAX.unsigned_abs();

struct Row<'a> {
    records: &'a Records<'a>,
    columns: &'a [Option<usize>],
}

impl Row<'_> {
    fn error(&self, column: Column, problem: &str) -> TraceError {
        match self.columns[column as usize] {
            Some(at) => self.records.error(at, problem),
            None => self.records.place().field(NAMES[column as usize], problem),
        }
    }

    fn value(&self, column: Column) -> Value<'_> {
        self.records.value(self.columns[column as usize])
    }

    fn text(&self, column: Column) -> Option<String> {
        self.value(column).text().map(String::from)
    }

    fn number<T: TryFrom<i64>>(&self, column: Column) -> Result<Option<T>, TraceError> {
        let number = self.records.integer(self.columns[column as usize])?;
        number
            .map(|it| T::try_from(it).map_err(|_| self.error(column, "is out of range")))
            .transpose()
    }

    /// Returns a number that only JSON may leave out, as it does 0.
    fn needed<T: TryFrom<i64> + Default>(&self, column: Column) -> Result<T, TraceError> {
        let zero = self.records.rows.omits_zeros().then(T::default);
        self.number(column)?.or(zero).ok_or_else(|| self.error(column, "is empty"))
    }

    fn time(&self, column: Column) -> Result<u64, TraceError> {
        match self.needed(column)? {
            time @ (..0x20_0000_0000_0000 | AFTER_THE_END) => Ok(time),
            _ => Err(self.error(column, "is too large for microseconds")),
        }
    }

    fn stated_time(&self, column: Column) -> Result<Option<u64>, TraceError> {
        match self.number(column)? {
            Some(0x20_0000_0000_0000..) => Err(self.error(column, "is too large for microseconds")),
            time => Ok(time),
        }
    }

    /// Returns how a job of a live cell queues; `None` for any other.
    fn terms(&self) -> Result<Option<JobTerms>, TraceError> {
        let gang_rack = match self.text(Column::GangRack).as_deref() {
            None => None,
            Some("required") => Some(Rack::Required),
            Some("preferred") => Some(Rack::Preferred),
            Some(_) => {
                return Err(self.error(Column::GangRack, "is neither `required` nor `preferred`"));
            }
        };
        let (is_gang, gang_min) = (is_true(self.text(Column::Gang)), self.number(Column::GangMin)?);
        let is_service = self.text(Column::Service).map(Some).map(is_true);
        Ok(is_service.map(|is_service| JobTerms { is_gang, gang_min, gang_rack, is_service }))
    }

    /// Returns an id; 0 is none.
    fn id(&self, column: Column) -> Result<Option<u64>, TraceError> {
        Ok(self.number(column)?.filter(|&id| id > 0))
    }

    fn task(&self) -> Result<TaskKey, TraceError> {
        Ok(TaskKey { job: self.needed(Column::Collection)?, index: self.needed(Column::Index)? })
    }

    fn priority(&self) -> Result<Option<Priority>, TraceError> {
        let number: Option<u16> = self.number(Column::Priority)?;
        Ok(number.map(|it| Priority::new(it).unwrap_or(Priority::MAX)))
    }

    /// Returns CPU and memory from their own columns, or from a dictionary as pandas writes one.
    fn resources(&self, [both, cpus, memory]: [Column; 3]) -> Result<Amounts, TraceError> {
        let dictionary = self.value(both).stated().text();
        let amount = |column: Column, key: &str, of_one: u64| {
            let share = match dictionary.as_deref().and_then(|it| entry(it, key)) {
                None | Some("None" | "null" | "nan") => {
                    self.records.number(self.columns[column as usize])?
                }
                Some(text) => Some(
                    text.parse().map_err(|_| self.error(both, "is no dictionary of numbers"))?,
                ),
            };
            let amount = share.map(|share: f64| match (0.0..=2.0).contains(&share) {
                true => {
                    Ok(rounded(share * of_one as f64).unsigned_abs().max(u64::from(share > 0.0)))
                }
                false => Err(self.error(column, "is no share of the largest machine")),
            });
            amount.transpose()
        };
        let exact = |column| match self.number::<u64>(column)? {
            Some(amount) if amount >= 1 << 53 => Err(self.error(column, "is too large")),
            amount => Ok(amount),
        };
        let own =
            |column, theirs: &dyn Fn() -> _| exact(column)?.map_or_else(theirs, |it| Ok(Some(it)));
        let cpu = own(Column::MilliCpu, &|| amount(cpus, "cpus", Scale::USUAL.milli_cpu))?;
        let ram = own(Column::Ram, &|| amount(memory, "memory", Scale::USUAL.bytes))?;
        let gpu = GpuRequest {
            count: self.number::<u8>(Column::Gpus)?.unwrap_or(0).into(),
            milli_each: MilliGpu(exact(Column::MilliGpu)?.unwrap_or(0).min(1000)),
        };
        Ok(Amounts::exact(cpu.map(MilliCpu), ram.map(Bytes), exact(Column::Disk)?.map(Bytes), gpu))
    }

    fn constraints(&self) -> Result<Vec<(String, Option<Test>)>, TraceError> {
        let texts =
            [Column::ConstraintName, Column::ConstraintValue, Column::Relation, Column::Constraint]
                .map(|it| self.text(it).unwrap_or_default());
        let [mut values, mut relations] = [1, 2].map(|at| texts[at].split(LIST_SEPARATOR));
        let names = texts[0].split(LIST_SEPARATOR).filter(|name| !name.is_empty());
        let lists = names.map(|name| [Some(name), values.next(), relations.next()]);
        let dictionaries = texts[3]
            .split('{')
            .skip(1)
            .map(|it| ["name", "value", "relation"].map(|key| entry(it, key)));
        let constraint = |parts: [Option<&str>; 3]| {
            let [name, value, relation] = parts.map(Option::unwrap_or_default);
            // Attributes are whole numbers, so a bound with a fraction equals the next whole one on its side.
            let bound = |to_whole: fn(f64) -> f64| {
                let rounded = || {
                    Some(rounded(to_whole(value.parse().ok().filter(|it: &f64| it.is_finite())?)))
                };
                value
                    .parse::<i64>()
                    .ok()
                    .or_else(rounded)
                    .ok_or_else(|| self.error(Column::ConstraintValue, "is no number"))
            };
            let test = match relation.trim_end_matches(".0") {
                "" | "0" => Some(Test::Equal(value.to_owned())),
                "1" => Some(Test::NotEqual(value.to_owned())),
                "2" => Some(Test::Less(bound(f64::ceil)?)),
                "3" => Some(Test::Greater(bound(f64::floor)?)),
                "4" => Some(Test::Less(bound(f64::floor)?.saturating_add(1))),
                "5" => Some(Test::Greater(bound(f64::ceil)?.saturating_sub(1))),
                "6" => Some(Test::Exists),
                "7" => None,
                _ => return Err(self.error(Column::Relation, "is not 0 to 7")),
            };
            Ok((name.to_owned(), test))
        };
        lists.chain(dictionaries).map(constraint).collect()
    }
}

/// Returns the value of a key in the text of a dictionary of Python or JSON.
fn entry<'a>(dictionary: &'a str, key: &str) -> Option<&'a str> {
    let quotes = [' ', '\'', '"', '{', '}', ']', '\n'];
    let mut entries = dictionary.split([',', '}']).filter_map(|it| it.split_once(':'));
    entries.find(|it| it.0.trim_matches(quotes) == key).map(|it| it.1.trim_matches(quotes))
}

impl Rows {
    /// Reads a file. `used` gets the user's choices of columns that it has.
    pub(super) fn read<'a>(
        &mut self,
        table: Table,
        file: &InputFile,
        reader: &mut Reader<'_>,
        (choices, used): (&[Choice<'a>], &mut BTreeSet<&'a str>),
    ) -> Result<(), TraceError> {
        let is_known = |name: &str| NAMES.iter().any(|it| plain(it) == plain(name));
        let mut records =
            Records::open(file, &Layout { is_known: &is_known, without_header: &[] })?;
        let mut columns = Vec::new();
        for &name in NAMES {
            let choice = choices.iter().find(|it| it.field == name);
            let chosen = choice.map_or(Ok(None), |it| records.column(it.column))?;
            used.extend(chosen.and(choice).map(|it| it.field));
            // Joined tables tell the columns `type` apart so.
            let joined = if name == "type" {
                records.column(&format!("{}_type", table.name()))?
            } else {
                None
            };
            columns.push(chosen.or(joined).or(records.column(name)?));
        }
        let lacks = |it: &&Column| columns[**it as usize].is_none() && !records.rows.omits_zeros();
        if let Some(&column) = table.required().iter().find(lacks) {
            let name = NAMES[column as usize];
            return Err(records.lacks(
                name,
                problem!(UnclearColumn, "; name it with {--columns=<name>=COLUMN}", name),
            ));
        }
        records.report_unread(&mut reader.examiner);
        let until_us = reader.options.until_us;
        records.for_each(&mut reader.examiner, |records, examiner| {
            let row = Row { records, columns: &columns };
            match table {
                Table::Machines => self.machine(&row),
                Table::Attributes => self.attribute(&row),
                Table::Collections => self.collection(&row),
                Table::Instances => self.instance(&row, examiner),
                Table::Usage => {
                    let used =
                        row.resources([Column::Usage, Column::UsageCpus, Column::UsageMemory])?;
                    let (start_us, task) = (row.time(Column::Start)?, row.task()?);
                    if used.cpu.and(used.ram).is_none() {
                        let detail = || format!("instance {}/{}", task.job, task.index);
                        examiner.remark(
                            FindingKind::MissingValue,
                            INCOMPLETE_USAGE,
                            &records.place(),
                            detail,
                        );
                    }
                    let used = used.cpu.zip(used.ram).filter(|_| start_us <= until_us);
                    self.usage.extend(
                        used.map(|(cpu, ram)| (start_us / USAGE_WINDOW_US, task, [cpu.0, ram.0])),
                    );
                    Ok(())
                }
            }
        })
    }

    fn machine(&mut self, row: &Row<'_>) -> Result<(), TraceError> {
        let kind = match row.needed::<u8>(Column::Type)? {
            1 => MachineEventKind::Add,
            2 => MachineEventKind::Remove,
            3 => MachineEventKind::Update,
            _ => return Err(row.error(Column::Type, "is not a machine event type, 1 to 3")),
        };
        let capacity =
            row.resources([Column::Capacity, Column::CapacityCpus, Column::CapacityMemory])?;
        if capacity.gpu.count as usize > GPU_DEVICE_COUNT_MAX {
            return Err(row.error(Column::Gpus, "is too large"));
        }
        let time = row.time(Column::Time)?;
        let machine = row.needed(Column::Machine)?;
        let platform = row.text(Column::Platform).unwrap_or_default();
        let mut event = MachineEvent::new(time, machine, kind, platform, capacity);
        event.place = row.records.place();
        self.machines.push(MachineRow {
            event,
            order: row.number(Column::Order)?.unwrap_or(0),
            switch: row.text(Column::Switch),
            power: row.text(Column::Power),
            name: row.text(Column::OwnName),
            gpu_count: capacity.gpu.count,
            disk: capacity.disk,
        });
        Ok(())
    }

    fn attribute(&mut self, row: &Row<'_>) -> Result<(), TraceError> {
        let key = (row.needed(Column::Machine)?, row.text(Column::Name).unwrap_or_default());
        let value =
            (row.number(Column::Time)?.unwrap_or(0), row.text(Column::Value).unwrap_or_default());
        if !is_true(row.text(Column::Deleted))
            && self.attributes.get(&key).is_none_or(|known| value < *known)
        {
            self.attributes.insert(key, value);
        }
        Ok(())
    }

    fn collection(&mut self, row: &Row<'_>) -> Result<(), TraceError> {
        let after = row.text(Column::After).unwrap_or_default();
        let after: Result<Vec<u64>, _> = items(&after)
            .flat_map(str::split_whitespace)
            .map(|it| it.trim_end_matches(".0").parse())
            .collect();
        let after = after.map_err(|_| row.error(Column::After, "is no list of ids"))?;
        let rules =
            row.text(Column::Rules).map(|it| serde_json::from_str::<Rules>(&it)).transpose();
        let rules = rules.map_err(|_| row.error(Column::Rules, "is not as an export writes it"))?;
        let most = |column| Ok::<_, TraceError>(row.number::<u32>(column)?.filter(|&it| it > 0));
        let most = [most(Column::PerMachine)?, most(Column::PerSwitch)?];
        let (parent, alloc, priority) =
            (row.id(Column::Parent)?, row.id(Column::Alloc)?, row.priority()?);
        let job = self.collections.entry(row.needed(Column::Collection)?).or_default();
        // Rows are in any order, and the result must not depend on it.
        job.user = job.user.take().max(row.text(Column::User));
        job.logical_name = job.logical_name.take().max(row.text(Column::LogicalName));
        (job.priority, job.parent) = (job.priority.max(priority), job.parent.max(parent));
        job.most = [0, 1].map(|at| job.most[at].max(most[at]));
        job.after = std::mem::take(&mut job.after).max(after);
        job.is_in_alloc |= alloc.is_some();
        job.is_gang |= is_true(row.text(Column::Gang));
        job.terms = job.terms.or(row.terms()?);
        job.time_limit_us = job.time_limit_us.max(row.stated_time(Column::TimeLimit)?);
        job.max_disrupted = job.max_disrupted.max(row.number(Column::MaxDisrupted)?);
        job.account = job.account.take().max(row.text(Column::Account));
        job.own = job.own.take().or(row.text(Column::CollectionName).zip(rules));
        Ok(())
    }

    fn instance(&mut self, row: &Row<'_>, examiner: &mut Examiner) -> Result<(), TraceError> {
        let (time, task) = (row.time(Column::Time)?, row.task()?);
        let kind = Kind::BY_CODE.get(row.needed::<usize>(Column::Type)?);
        let kind = *kind.ok_or_else(|| row.error(Column::Type, "is not an event type, 0 to 10"))?;
        let machine: Option<i64> = row.number(Column::Machine)?;
        let collection = self.collections.get(&task.job);
        let mut remark = |kind: FindingKind, rows: &'static str| {
            examiner.remark(kind, rows, &row.records.place(), || {
                format!("instance {}/{}", task.job, task.index)
            });
        };
        let left_out = if time == AFTER_THE_END {
            Some((FindingKind::AfterTheEnd, FindingKind::AfterTheEnd.note()))
        } else if machine == Some(-1) {
            self.dedicated.insert(task);
            Some((FindingKind::OrphanMachine, "events on dedicated machines, left out"))
        } else if row.id(Column::Alloc)?.is_some() || collection.is_some_and(|it| it.is_in_alloc) {
            Some((
                FindingKind::PartOfRun,
                "events of tasks in allocs, left out: their allocs take the room",
            ))
        } else {
            None
        };
        if let Some((kind, rows)) = left_out {
            remark(kind, rows);
            return Ok(());
        }
        if row.id(Column::MissingType)?.is_some() {
            remark(FindingKind::ImputedRow, FindingKind::ImputedRow.note());
        }
        let priority = row.priority()?.or(collection.and_then(|it| it.priority));
        if priority.is_none() && !row.records.rows.omits_zeros() {
            remark(FindingKind::ImputedValue, "events without a priority, taken as 0");
        }
        let request =
            row.resources([Column::Request, Column::RequestCpus, Column::RequestMemory])?;
        if !self.constraints.contains_key(&task.job) {
            let constraints = Some(row.constraints()?).filter(|it| !it.is_empty());
            self.constraints.extend(constraints.map(|it| (task.job, it)));
        }
        let (order, cause) = (row.number(Column::Order)?.unwrap_or(0), row.text(Column::Cause));
        if order > 0 && kind.is_end() {
            let ending = Ending {
                started_us: row.stated_time(Column::Started)?,
                lost_us: row.stated_time(Column::Lost)?,
                is_live: row.id(Column::LogIndex)?.is_some(),
                is_unassigned: cause.as_deref() == Some(runs::UNASSIGNED),
            };
            self.endings.extend((ending.is_live || kind == Kind::Evict).then_some((order, ending)));
        }
        self.instances.push(Instance {
            time,
            order,
            task,
            kind: runs::meaning(kind, cause.as_deref()),
            machine: machine.and_then(|id| u64::try_from(id).ok()).filter(|&id| id > 0),
            priority: priority.or(Priority::new(0)).expect("0 is a priority"),
            request,
        });
        Ok(())
    }
}

fn is_true(text: Option<String>) -> bool {
    text.is_some_and(|it| it == "1" || it.eq_ignore_ascii_case("true"))
}
