//! Small databases in the publisher's schema.

use std::io::Write;

use cell::Band;
use rusqlite::{Connection, MAIN_DB};
use traces_model::history::{History, HistoryOptions};

use crate::testing::{STRICT, folder_with, history_of, message, notes};

const TABLES: &str = "
    CREATE TABLE vm (vmId INTEGER, tenantId INTEGER, vmTypeId INTEGER, priority INTEGER, starttime REAL, endtime REAL);
    CREATE TABLE vmType (id INTEGER, vmTypeId INTEGER, machineId INTEGER, core REAL, memory REAL, hdd REAL, ssd REAL, nic REAL);
    INSERT INTO vmType VALUES
        (0, 1, 7, 0.29, 0.25, NULL, 0.125, 0.1),
        (1, 1, 8, 0.5, 0.5, 0.1, 0.25, 0.1),
        (2, 2, 8, 1.0 / 6, 0.125, 0.1, NULL, 0.1);
    INSERT INTO vm VALUES
        (10, 0, 1, 0, -7300.5, 0.5),
        (11, 0, 1, 1, 1.000011574011296, NULL),
        (12, 5, 2, 0, 2.0, 2.25);";

const TYPE_7: &str = "--cluster 2:cpu=100,ram=64Gi,disk=800Gi,type=7";
const TYPE_8: &str = "--cluster 2:cpu=100,ram=64Gi,disk=800Gi,type=8";

/// Returns the database of [`TABLES`] after some more statements.
fn database(changes: &str) -> Vec<u8> {
    let mut connection = Connection::open_in_memory().unwrap();
    connection.execute_batch(&format!("{TABLES}{changes}")).unwrap();
    connection.serialize(MAIN_DB).unwrap().to_vec()
}

fn read(bytes: &[u8], options: &str) -> Result<History, String> {
    let folder = folder_with(&[("trace", bytes)]);
    let source = format!("{}/trace {options}", folder.path().display());
    crate::history(source.trim(), STRICT, HistoryOptions::default())
        .map_err(|error| message(&error, folder.path()))
}

/// Returns the thousandths of cores, the GiB of memory and the GiB of disk of each VM.
fn requests(history: &History) -> Vec<[u64; 3]> {
    let limits = history.cell.tasks().map(|(.., task)| task.limit);
    limits.map(|limit| [limit.cpu.0, limit.ram.0 >> 30, limit.disk.0 >> 30]).collect()
}

#[test]
fn the_machine_type_decides_the_requests_and_which_vms_run() {
    let on_7 = read(&database(""), TYPE_7).unwrap();
    assert!(on_7.source.starts_with("azure-2020:"));
    assert_eq!(requests(&on_7), [[29_000, 16, 100]; 2]);
    assert!(notes(&on_7).contains("1 VMs that run only on other machine types"));

    // Six of the last VM fit one machine.
    let on_8 = read(&database(""), TYPE_8).unwrap();
    assert_eq!(requests(&on_8), [[50_000, 32, 200], [50_000, 32, 200], [16_666, 8, 0]]);
    assert!(notes(&on_8).contains("1 demands without `ssd`"));
}

#[test]
fn vms_keep_their_times_priorities_and_tenants() {
    let history = read(&database(""), TYPE_8).unwrap();
    let arrivals_us: Vec<u64> = history.outside.iter().map(|event| event.time_us).collect();
    assert_eq!(arrivals_us, [0, 86_401_000_000, 172_800_000_000]);
    let run_times_s = history.lives.iter().map(|life| {
        life.acts.clone().next().map(|act| history.acts[act as usize].work_us / 1_000_000)
    });
    assert_eq!(run_times_s.collect::<Vec<_>>(), [Some(43_200), None, Some(21_600)]);
    assert!(notes(&history).contains("1 VMs from before time 0"));

    let cell = &history.cell;
    let jobs = cell
        .jobs
        .iter()
        .map(|job| (&*job.name, &*cell.users[job.user.0 as usize], job.priority.band()));
    assert_eq!(
        jobs.collect::<Vec<_>>(),
        [("10", "0", Band::Production), ("11", "0", Band::Free), ("12", "5", Band::Production)]
    );
}

#[test]
fn notes_name_what_is_not_modelled() {
    let with_disk = notes(&read(&database(""), TYPE_8).unwrap());
    assert!(with_disk.contains("unread columns: hdd, nic"), "{with_disk}");

    let more = "INSERT INTO vm VALUES (13, 0, 9, 0, 1, 2), (14, 0, 1, 0, -2, -1);";
    let history = read(&database(more), "--cluster 1:cpu=0.1,ram=1Gi,type=8").unwrap();
    let notes = notes(&history);
    for expected in [
        "unread columns: hdd, ssd, nic",
        "1 VMs of a type that vmType lacks",
        "1 VMs that ended before time 0",
        "1 VMs that lose over 1 %",
    ] {
        assert!(notes.contains(expected), "{notes}");
    }
    assert_eq!(history.cell.jobs.len(), 3);
}

#[test]
fn a_packed_database_and_exported_tables_give_the_same_vms() {
    let expected = read(&database(""), TYPE_8).unwrap();

    let mut archive = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    archive.start_file("a.sqlite", zip::write::SimpleFileOptions::default()).unwrap();
    archive.write_all(&database("")).unwrap();
    let packed = read(&archive.finish().unwrap().into_inner(), TYPE_8).unwrap();

    let vms = "vmId,tenantId,vmTypeId,priority,starttime,endtime\n\
        10,0,1,0,-7300.5,0.5\n11,0,1,1,1.0000115740113,\n12,5,2,0,2.0,2.25\n";
    let vm_types = "id,vmTypeId,machineId,core,memory,hdd,ssd,nic\n\
        1,1,8,0.5,0.5,0.1,0.25,0.1\n2,2,8,0.166666666666667,0.125,0.1,,0.1\n";
    let tables = [("vm.csv", vms), ("vmType.csv", vm_types)];
    let exported = history_of(&format!("DIR {TYPE_8}"), &tables, STRICT).unwrap();

    for history in [packed, exported] {
        assert_eq!(history.cell.jobs, expected.cell.jobs);
        assert_eq!(history.outside, expected.outside);
        assert_eq!(history.acts, expected.acts);
    }
}

#[test]
fn the_hash_covers_the_database() {
    let hash = |changes| read(&database(changes), TYPE_8).unwrap().sha256;
    assert_eq!(hash(""), hash(""));
    assert_ne!(hash(""), hash("UPDATE vm SET tenantId = 6"));
}

#[test]
fn a_database_with_a_write_ahead_log_is_read_once_it_is_closed() {
    let folder = folder_with(&[]);
    let path = folder.path().join("trace");
    let source = format!("azure-2020:{} {TYPE_8}", path.display());
    let history = || crate::history(&source, STRICT, HistoryOptions::default());

    let connection = Connection::open(&path).unwrap();
    connection.execute_batch(&format!("PRAGMA journal_mode = WAL; {TABLES}")).unwrap();
    assert!(history().unwrap_err().to_string().contains("-wal file"));
    drop(connection);
    assert_eq!(history().unwrap().cell.jobs.len(), 3);
}

#[test]
fn machines_without_a_known_type_get_the_types_that_run_the_most_vms() {
    for options in ["", "--cluster 1:cpu=8,ram=8Gi", "--cluster 1:cpu=8,ram=8Gi,type=9"] {
        let error = read(&database(""), options).unwrap_err();
        assert!(error.ends_with("type=8; of its 3 VMs, type 8 runs 3, type 7 runs 2"), "{error}");
    }
}

#[test]
fn machines_need_one_type_and_a_size() {
    let error = read(&database(""), &format!("{TYPE_7} {TYPE_8}")).unwrap_err();
    assert!(error.ends_with("all machines need the same type and size"), "{error}");
    let error = read(&database(""), "--cluster 1:cpu=8,type=8").unwrap_err();
    assert!(error.ends_with("needs cpu= and ram="), "{error}");
}

#[test]
fn a_wrong_database_is_an_error_with_table_row_and_field() {
    for (changes, expected) in [
        ("UPDATE vm SET priority = 2 WHERE vmId = 11", "table vm:2: field `priority`"),
        ("UPDATE vm SET starttime = NULL WHERE vmId = 12", "table vm:3: field `starttime`"),
        ("UPDATE vm SET starttime = 86400", "table vm:1: field `starttime`"),
        ("UPDATE vm SET endtime = 'never'", "table vm:1: field `endtime`"),
        ("UPDATE vm SET endtime = 1.5", "table vm:3: field `endtime`"),
        ("UPDATE vmType SET core = 4 WHERE id = 1", "table vmType:2: field `core`"),
        ("UPDATE vmType SET machineId = 8", "table vmType:2: field `vmTypeId`"),
        ("ALTER TABLE vm DROP COLUMN tenantId", "field `tenantId`: there is no such column"),
        ("DROP TABLE vm; CREATE VIEW vm AS SELECT 1", "the database has no table vm"),
        ("DELETE FROM vm", "none of its VMs runs on type 8"),
    ] {
        let error = read(&database(changes), TYPE_8).unwrap_err();
        assert!(error.contains(expected), "{changes}: {error}");
    }

    let whole = database("");
    let error = read(&whole[..whole.len() * 2 / 3], TYPE_8).unwrap_err();
    assert!(error.contains("SQLite cannot read it"), "{error}");
}

#[test]
fn another_database_is_not_taken_for_the_trace() {
    let other = database("DROP TABLE vm; DROP TABLE vmType; CREATE TABLE jobs (id); VACUUM");
    let error = read(&other, TYPE_8).unwrap_err();
    assert_eq!(error, "trace: this is an SQLite database: write its tables as csv first");
}
