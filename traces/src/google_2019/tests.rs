use std::os::unix::fs::symlink;

use test_support::outside_trace;
use traces_model::events::MachineEventKind;
use traces_model::history::{Arrival, HistoryOptions, What};

use super::*;
use crate::source::Source;
use crate::testing::{STRICT, history_of};

/// Reads a real file under the names of these tables.
fn rows(name: &str, tables: &[&str]) -> Option<(Rows, traces_model::doctor::Doctor)> {
    let (path, folder) = (outside_trace(name)?, tempfile::tempdir().unwrap());
    tables
        .iter()
        .for_each(|table| symlink(&path, folder.path().join(format!("{table}.csv.gz"))).unwrap());
    let source = format!("google-2019:{}", folder.path().display());
    let source = Source::new(&source);
    let mut reader =
        Reader::new(&source, STRICT, HistoryOptions { reads_usage: true, ..Default::default() });
    Some((read(&mut reader).unwrap().0, reader.examiner.finish()))
}

#[test]
fn the_machine_events_are_the_same_in_both_of_googles_formats() {
    for ending in
        ["json", "parquet"].into_iter().filter(|it| *it == "json" || cfg!(feature = "parquet"))
    {
        let name = format!("google-2019-tables/machine_events-000000000000.{ending}.gz");
        let Some((rows, _)) = rows(&name, &["machine_events"]) else { return };
        let events = || rows.machines.iter().map(|it| &it.event);
        let kinds = [MachineEventKind::Add, MachineEventKind::Remove, MachineEventKind::Update];
        assert_eq!(
            kinds.map(|kind| events().filter(|it| it.kind == kind).count()),
            [27_777, 17_941, 501]
        );
        assert_eq!(events().map(|it| it.machine).collect::<BTreeSet<_>>().len(), 10_001);
        assert_eq!(events().filter(|it| it.capacity.cpu.is_none()).count(), 459);
        let first: Vec<u64> =
            events().filter(|it| it.time == 0).filter_map(|it| Some(it.capacity.cpu?.0)).collect();
        assert_eq!((first.len(), first.iter().sum::<u64>() / 32_000), (9_526, 6_414));
    }
}

#[test]
fn the_samples_of_the_other_tables_are_read() {
    let Some((read, doctor)) =
        rows("google-2019-tables/collection_events.csv.gz", &["collection_events"])
    else {
        return;
    };
    assert_eq!((doctor.row_count(), read.collections.len()), (7_835, 1_989));
    let (read, _) =
        rows("google-2019-tables/instances-with-usage.csv.gz", &["instance_usage"]).unwrap();
    let used = |at: usize| read.usage.iter().map(|it| it.2[at]).sum::<u64>();
    assert_eq!((read.usage.len(), used(0) / 32_000, used(1) >> 37), (22_527, 173, 135));
    for (name, count) in [
        ("tables/instances-with-usage", 22_527),
        ("samples/instance-sample", 999),
        ("samples/joined-slice", 99),
    ] {
        let (read, doctor) =
            rows(&format!("google-2019-{name}.csv.gz"), &["instance_events"]).unwrap();
        let left_out =
            [FindingKind::PartOfRun, FindingKind::OrphanMachine, FindingKind::AfterTheEnd]
                .map(|it| doctor.count(it));
        assert_eq!(read.instances.len() as u64 + left_out.iter().sum::<u64>(), count);
        assert_eq!(read.constraints.is_empty(), count == 999);
    }
}

#[test]
fn unsorted_rows_give_allocs_parents_dependencies_and_constraints() {
    let machines = r#"{"machine_id":"7","type":"1"}
        {"time":"5","machine_id":"7","type":"3","switch_id":"s","capacity":{"cpus":0.5,"memory":0.25}}"#;
    let collections = r#"{"collection_id":"1","collection_type":"1","user":"ann"}
        {"collection_id":"2","alloc_collection_id":"1"}
        {"collection_id":"4","parent_collection_id":"3","max_per_machine":"2"}
        {"collection_id":"5","start_after_collection_ids":["3","99"]}"#;
    let row = |seconds: u64, kind: u8, job: u8| {
        let rule = r#"[{"name":"a","relation":"7"},{"name":"b","value":"3","relation":"4"}]"#;
        let rest =
            format!(r#""priority":"103","resource_request":{{"cpus":0.25}},"constraint":{rule}"#);
        format!(
            r#"{{"time":"{}","type":"{kind}","collection_id":"{job}",{rest}}}"#,
            seconds * 1_000_000
        )
        .replace(r#""type":"0","#, "")
    };
    let mut events = [
        (0, 0, 1),
        (0, 3, 1),
        (0, 0, 2),
        (0, 3, 2),
        (610, 0, 3),
        (611, 1, 3),
        (700, 2, 3),
        (700, 3, 3),
        (800, 6, 3),
        (720, 0, 4),
        (720, 3, 4),
        (801, 7, 4),
        (620, 0, 5),
        (802, 3, 5),
        (900, 6, 5),
    ]
    .map(|(seconds, kind, job)| row(seconds, kind, job));
    events.reverse();
    let files = [
        ("machine_events-0.json", machines),
        ("machine_attributes/0.csv", "time,machine_id,name,value\n0,7,b,3\n"),
        ("collection_events-0.json", collections),
        ("instance_events-0.json", &events.join("\n")),
    ];
    let history = history_of("DIR", &files, STRICT).unwrap();
    let (cell, machine) = (&history.cell, &history.cell.machines[0]);
    assert_eq!(
        (machine.capacity.cpu.0, history.absent.len(), machine.rack.as_deref()),
        (16_000, 0, Some("s"))
    );
    assert_eq!(
        cell.jobs.iter().map(|it| (&*it.name, it.priority.get())).collect::<Vec<_>>(),
        ["1", "3", "4", "5"].map(|it| (it, 103))
    );
    assert!(
        history.outside.iter().any(|it| (it.time_us, it.what) == (700_000_000, What::Submit(1)))
    );
    assert_eq!(history.lives[2].arrival, Arrival::FromParent { parent: 1, after_us: 20_000_000 });
    assert_eq!(
        (history.families[0].kills[0], &history.dependencies[&5][..]),
        ((1_000_000, 2), &[3, 99][..])
    );
    assert!(cell.jobs[1].constraints.iter().map(|it| it.allows(&machine.attributes)).eq([true; 2]));
    assert_eq!(cell.jobs[2].spread[0].max_per_domain, Some(2));
}

#[test]
fn dedicated_machines_take_their_tasks_along_and_empty_usage_is_none() {
    let events = "time,type,collection_id,instance_index,machine_id,priority,resource_request.cpus,constraint\n\
        1,0,1,0,,0,0.1,\n2,3,1,0,-1,0,0.1,\n1,0,2,0,,0,0.1,\"[{'name': 'a', 'value': '2.5', 'relation': 2}]\"\n2,3,2,0,7,0,0.1,\n";
    let usage = "start_time,collection_id,instance_index,average_usage.cpus,average_usage.memory\n2,2,0,,0.1\n";
    let folder = crate::testing::folder_with(&[
        ("instance_events.csv", events.as_bytes()),
        ("instance_usage.csv", usage.as_bytes()),
    ]);
    let source = format!("google-2019:{}", folder.path().display());
    let source = Source::new(&source);
    let mut reader =
        Reader::new(&source, STRICT, HistoryOptions { reads_usage: true, ..Default::default() });
    let rows = read(&mut reader).unwrap().0;
    let events = spilled::prepared(rows.instances.clone(), &rows, &mut Losses::new());
    assert!(events.iter().map(|it| it.task.job).eq([2, 2]) && rows.usage.is_empty());
    assert!(matches!(rows.constraints[&2][0].1, Some(crate::rules::Test::Less(3))));
    assert_eq!(reader.examiner.finish().count(traces_model::finding::FindingKind::MissingValue), 1);
}
