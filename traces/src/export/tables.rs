//! The four tables of an export. Our own columns come last, and begin with `x_`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use cell::queue::Rack;
use cell::{DomainKind, Job, JobKind, Machine, MachineId, Resources};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use traces_model::events::MachineEventKind;
use traces_model::history::JobTerms;
use traces_model::keys::TaskKey;
use traces_model::scale::Scale;

use super::parquet::{Leaf, Table};
use super::{ExportOptions, Exported};
use crate::google_2019::rows::{Kind, Table as Name};
use crate::google_2019::settings::ExportSettings;
use crate::rules::{Rules, Test};

/// Most rows of a file. They are in memory until it is written.
const ROW_COUNT_MAX: usize = 1 << 16;

const MACHINES: &str = "
    optional int64 time; optional int64 machine_id; optional int64 type; optional binary switch_id (STRING);
    optional group capacity { optional float cpus; optional float memory; }
    optional binary platform_id (STRING); optional int64 missing_data_reason;
    optional int64 x_order; optional int64 x_log_index; optional binary x_name (STRING); optional int64 x_milli_cpu;
    optional int64 x_ram_bytes; optional int64 x_disk_bytes; optional int64 x_gpu_count;
    optional binary x_power_domain (STRING);";

const ATTRIBUTES: &str = "
    optional int64 time; optional int64 machine_id; optional binary name (STRING); optional binary value (STRING);
    optional boolean deleted;";

const COLLECTIONS: &str = "
    optional int64 time; optional int64 type; optional int64 collection_id; optional int64 scheduling_class;
    optional int64 missing_type; optional int64 collection_type; optional int64 priority;
    optional int64 alloc_collection_id; optional binary user (STRING); optional binary collection_name (STRING);
    optional binary collection_logical_name (STRING); optional int64 parent_collection_id;
    optional group start_after_collection_ids (LIST) { repeated group list { optional int64 element; } }
    optional int64 max_per_machine; optional int64 max_per_switch; optional int64 vertical_scaling;
    optional int64 scheduler;
    optional int64 x_order; optional int64 x_log_index; optional binary x_rules (STRING); optional boolean x_gang;
    optional int64 x_gang_min; optional binary x_gang_rack (STRING); optional boolean x_service;
    optional int64 x_time_limit; optional int64 x_max_disrupted; optional binary x_account (STRING);";

const INSTANCES: &str = "
    optional int64 time; optional int64 type; optional int64 collection_id; optional int64 scheduling_class;
    optional int64 missing_type; optional int64 collection_type; optional int64 priority;
    optional int64 alloc_collection_id; optional int64 instance_index; optional int64 machine_id;
    optional int64 alloc_instance_index;
    optional group resource_request { optional float cpus; optional float memory; }
    optional group constraint (LIST) { repeated group list { optional group element {
        optional binary name (STRING); optional binary value (STRING); optional int64 relation; } } }
    optional int64 x_order; optional int64 x_log_index; optional int64 x_milli_cpu; optional int64 x_ram_bytes;
    optional int64 x_disk_bytes; optional int64 x_gpu_count; optional int64 x_milli_gpu_each;
    optional binary x_cause (STRING); optional int64 x_start_time; optional int64 x_lost_work;";

/// When something happened.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stamp {
    pub(super) time_us: u64,
    pub(super) log_index: Option<u64>,
    /// Whether the row follows from a state, and not from an event.
    pub(super) is_imputed: bool,
}

/// A job as the tables have it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Collection {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) user: String,
    pub(super) priority: u16,
    pub(super) is_alloc_set: bool,
    pub(super) alloc_set: Option<u64>,
    pub(super) after: Vec<u64>,
    pub(super) rules: Rules,
    pub(super) is_gang: bool,
    pub(super) terms: Option<JobTerms>,
    pub(super) time_limit_us: Option<u64>,
    pub(super) max_disrupted: Option<u32>,
    pub(super) account: Option<String>,
}

impl Collection {
    pub(super) fn of(id: u64, job: &Job, user: &str) -> Self {
        Self {
            id,
            name: job.name.clone(),
            user: user.to_owned(),
            priority: job.priority.get(),
            is_alloc_set: job.kind == JobKind::AllocSet,
            alloc_set: None,
            after: Vec::new(),
            rules: Rules::of(job),
            is_gang: false,
            terms: None,
            time_limit_us: None,
            max_disrupted: job.max_disrupted,
            account: None,
        }
    }
}

/// An event of a task.
#[derive(Clone, Copy, Debug)]
pub(super) struct Instance {
    pub(super) task: TaskKey,
    pub(super) kind: Kind,
    pub(super) limit: Resources,
    pub(super) machine: Option<u64>,
    pub(super) alloc_index: Option<u32>,
    pub(super) cause: Option<&'static str>,
    /// At the end of a run in a live cell: when the program had started.
    pub(super) started_us: Option<u64>,
    /// The work that an eviction has thrown away or added.
    pub(super) lost_us: Option<u64>,
}

/// Returns the id of a machine. In the schema, 0 is none.
pub(super) fn machine_id(machine: MachineId) -> u64 {
    u64::from(machine.0) + 1
}

fn int(number: impl TryInto<i64>) -> Leaf {
    number.try_into().map_or(Leaf::Null, Leaf::Int)
}

fn maybe(number: Option<impl TryInto<i64>>) -> Leaf {
    number.map_or(Leaf::Null, int)
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "the schema has 32 bits, and our own columns are exact"
)]
fn share(amount: Option<u64>, of_one: u64) -> Leaf {
    amount.map_or(Leaf::Null, |it| Leaf::Float((it as f64 / of_one as f64) as f32))
}

#[derive(Debug)]
pub(super) struct Tables {
    folder: PathBuf,
    /// In the order of writing, so that no event is there before its machine and its job.
    tables: [Table; 4],
    scale: Scale,
    salt: Option<[u8; 32]>,
    about: Vec<(&'static str, String)>,
    order: u64,
}

/// The same after a flush.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedTables {
    /// Files and rows of each table.
    counts: [[u64; 2]; 4],
    scale: Scale,
    pub(super) salt: Option<[u8; 32]>,
    order: u64,
}

impl Tables {
    /// Begins the tables in a new or empty folder. 1 stands for the largest of these machines.
    pub(super) fn create<'a>(
        folder: &Path,
        machines: impl Iterator<Item = &'a Machine>,
        options: &ExportOptions,
    ) -> io::Result<Self> {
        if cfg!(not(feature = "parquet")) {
            return Err(io::Error::other(traces_tables::rows::NO_PARQUET));
        }
        std::os::unix::fs::DirBuilderExt::mode(fs::DirBuilder::new().recursive(true), 0o750)
            .create(folder)?;
        if !traces_tables::input::listed(folder).map_err(io::Error::other)?.is_empty() {
            return Err(io::Error::new(
                io::ErrorKind::AlreadyExists,
                "it has files already; name another folder",
            ));
        }
        let scale = Scale::of_largest(machines).unwrap_or(Scale::USUAL);
        Ok(Self::new(folder, scale, options.salt))
    }

    pub(super) fn save(&mut self) -> io::Result<SavedTables> {
        self.flush()?;
        let counts = self.tables.each_ref().map(|it| [it.file_count, it.row_count]);
        Ok(SavedTables { counts, scale: self.scale, salt: self.salt, order: self.order })
    }

    pub(super) fn resume(folder: &Path, saved: &SavedTables) -> io::Result<Self> {
        let mut all = Self { order: saved.order, ..Self::new(folder, saved.scale, saved.salt) };
        all.tables.iter_mut().zip(saved.counts).try_for_each(|(it, at)| it.resume(folder, at))?;
        Ok(all)
    }

    fn new(folder: &Path, scale: Scale, salt: Option<[u8; 32]>) -> Self {
        let names =
            [Name::Machines, Name::Attributes, Name::Collections, Name::Instances].map(Name::name);
        let fields = [MACHINES, ATTRIBUTES, COLLECTIONS, INSTANCES];
        Self {
            folder: folder.to_owned(),
            tables: std::array::from_fn(|at| Table::new(names[at], fields[at])),
            scale,
            salt,
            about: vec![
                ("milli_cpu_of_one", scale.milli_cpu.to_string()),
                ("ram_bytes_of_one", scale.bytes.to_string()),
            ],
            order: 0,
        }
    }

    /// Adds a key to the metadata of the files.
    pub(super) fn note(&mut self, key: &'static str, value: String) {
        self.about.push((key, value));
    }

    /// Returns a name as it may be published. Numbers in attributes stay, so that constraints can compare them.
    fn name(&self, name: &str, may_be_number: bool) -> String {
        let is_plain = may_be_number && (name.is_empty() || name.parse::<i64>().is_ok());
        let Some(salt) = self.salt.filter(|_| !is_plain) else { return name.to_owned() };
        let hash = Sha256::new().chain_update(salt).chain_update(name).finalize();
        hash[..12].iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn text(&self, name: Option<&str>) -> Leaf {
        name.map_or(Leaf::Null, |name| Leaf::Text(self.name(name, false)))
    }

    fn rules(&self, job: &Collection) -> Rules {
        let mut rules = job.rules.clone();
        for (attribute, test, _) in &mut rules.constraints {
            *attribute = self.name(attribute, false);
            match test {
                Test::Equal(value) | Test::NotEqual(value) => *value = self.name(value, true),
                Test::In(values) => *values = values.iter().map(|it| self.name(it, true)).collect(),
                Test::Less(_) | Test::Greater(_) | Test::Exists => {}
            }
        }
        rules
    }

    fn own_columns(&mut self, stamp: Stamp) -> [Leaf; 2] {
        self.order += 1;
        [int(self.order), maybe(stamp.log_index)]
    }

    pub(super) fn machine(
        &mut self,
        stamp: Stamp,
        id: u64,
        kind: MachineEventKind,
        machine: &Machine,
    ) {
        let size = &machine.capacity;
        let mut row = vec![
            int(stamp.time_us),
            int(id),
            int(kind as u8 + 1),
            self.text(machine.rack.as_deref()),
            share(Some(size.cpu.0), self.scale.milli_cpu),
            share(Some(size.ram.0), self.scale.bytes),
            Leaf::Null,
            maybe(stamp.is_imputed.then_some(1)),
        ];
        row.extend(self.own_columns(stamp));
        row.extend([
            self.text(Some(&machine.name)),
            int(size.cpu.0),
            int(size.ram.0),
            maybe(size.disk.map(|it| it.0)),
        ]);
        row.extend([int(size.gpu_count), self.text(machine.power.as_deref())]);
        self.tables[0].push(row);
        let is_told = |it: &(&String, _)| {
            it.0 != cell::borglet::TASK_ADDRESS_ATTRIBUTE && kind != MachineEventKind::Remove
        };
        for (name, value) in machine.attributes.iter().filter(is_told) {
            let (name, value) = (self.text(Some(name)), Leaf::Text(self.name(value, true)));
            self.tables[1].push(vec![int(stamp.time_us), int(id), name, value, Leaf::Bool(false)]);
        }
    }

    fn first_columns(stamp: Stamp, kind: Kind, job: &Collection) -> Vec<Leaf> {
        vec![
            int(stamp.time_us),
            maybe(Kind::BY_CODE.iter().position(|it| *it == kind)),
            int(job.id),
            Leaf::Null,
            maybe(stamp.is_imputed.then_some(1)),
            int(job.is_alloc_set),
            int(job.priority),
            maybe(job.alloc_set),
        ]
    }

    pub(super) fn collection(&mut self, stamp: Stamp, kind: Kind, job: &Collection) {
        let most = |domain| job.rules.spread.iter().find(|it| it.0 == domain).and_then(|it| it.1);
        let mut row = Self::first_columns(stamp, kind, job);
        row.extend([&job.user, &job.name, &job.name].map(|name| self.text(Some(name))));
        row.extend([Leaf::Null, Leaf::List(job.after.iter().copied().map(int).collect())]);
        row.push(maybe(job.rules.different_machines.then_some(1).or(most(DomainKind::Machine))));
        row.extend([maybe(most(DomainKind::Rack)), Leaf::Null, Leaf::Null]);
        row.extend(self.own_columns(stamp));
        let rules = serde_json::to_string(&self.rules(job)).expect("rules have no maps");
        row.extend([Leaf::Text(rules), Leaf::Bool(job.is_gang)]);
        let rack = job.terms.and_then(|it| it.gang_rack).map(|it| match it {
            Rack::Required => "required",
            Rack::Preferred => "preferred",
        });
        row.extend([
            maybe(job.terms.and_then(|it| it.gang_min)),
            rack.map_or(Leaf::Null, |it| Leaf::Text(it.to_owned())),
            job.terms.map_or(Leaf::Null, |it| Leaf::Bool(it.is_service)),
            maybe(job.time_limit_us),
            maybe(job.max_disrupted),
            self.text(job.account.as_deref()),
        ]);
        self.tables[2].push(row);
    }

    pub(super) fn instance(&mut self, stamp: Stamp, event: Instance, job: &Collection) {
        let Instance { task, kind, limit, machine, alloc_index, cause, started_us, lost_us } =
            event;
        let (cpu, ram) = (
            (!limit.unstated.cpu).then_some(limit.cpu.0),
            (!limit.unstated.ram).then_some(limit.ram.0),
        );
        let mut row = Self::first_columns(stamp, kind, job);
        row.extend([int(task.index), maybe(machine), maybe(alloc_index)]);
        row.extend([share(cpu, self.scale.milli_cpu), share(ram, self.scale.bytes)]);
        // The schema has neither soft constraints nor sets of values: `x_rules` of the job does.
        let mut lists = [Vec::new(), Vec::new(), Vec::new()];
        for (name, test, _) in self.rules(job).constraints.into_iter().filter(|it| it.2.is_none()) {
            let (value, relation) = match test {
                Test::Equal(value) => (value, 0),
                Test::NotEqual(value) => (value, 1),
                Test::Less(bound) => (bound.to_string(), 2),
                Test::Greater(bound) => (bound.to_string(), 3),
                Test::Exists => (String::new(), 6),
                Test::In(_) => continue,
            };
            let leaves = [Leaf::Text(name), Leaf::Text(value), Leaf::Int(relation)];
            lists.iter_mut().zip(leaves).for_each(|(list, leaf)| list.push(leaf));
        }
        row.extend(lists.map(Leaf::List));
        row.extend(self.own_columns(stamp));
        row.extend([
            maybe(cpu),
            maybe(ram),
            int(limit.disk.0),
            int(limit.gpu.count),
            int(limit.gpu.milli_each.0),
        ]);
        row.push(cause.map_or(Leaf::Null, |it| Leaf::Text(it.to_owned())));
        row.extend([maybe(started_us), maybe(lost_us)]);
        self.tables[3].push(row);
    }

    pub(super) fn write_settings(&self, mut settings: ExportSettings) -> io::Result<()> {
        let weights = settings.options.get_mut("weights").and_then(|it| it.as_array_mut());
        for item in weights.into_iter().flatten() {
            if let Some((user, weight)) = item.as_str().and_then(|it| it.rsplit_once('=')) {
                *item = format!("{}={weight}", self.name(user, false)).into();
            }
        }
        settings.write(&self.folder)
    }

    pub(super) fn flush_if_full(&mut self) -> io::Result<()> {
        if self.tables.iter().any(|it| it.unwritten_count() >= ROW_COUNT_MAX) {
            self.flush()
        } else {
            Ok(())
        }
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.tables.iter_mut().try_for_each(|table| table.flush(&self.folder, &self.about))
    }

    pub(super) fn exported(&self) -> Exported {
        let [machine_events, _, collection_events, instance_events] =
            self.tables.each_ref().map(|it| it.row_count);
        Exported { machine_events, collection_events, instance_events, gaps: Vec::new() }
    }
}
