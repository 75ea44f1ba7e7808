//! Tests of the reader: wrong values in each column, and the real lists.

use cell::{Bytes, Capacity, GpuRequest, MilliCpu, MilliGpu, Resources};
use traces::load;
use traces::trace::{Trace, Workload};
use traces_model::doctor::ReadOptions;
use traces_model::finding::FindingKind;
use traces_model::history::{ActEnd, HistoryOptions, What};

use crate::testing::{LENIENT, STRICT, folder_with, message, work_us};

const NODES: &str = "sn,cpu_milli,memory_mib,gpu,model\nn0,32000,1024,0,\nn1,8000,2048,2,T4\n";
const POD_HEADER: &str = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,\
    creation_time,deletion_time,scheduled_time\n";

fn load_lists(nodes: &str, pods: &str, options: ReadOptions) -> Result<Trace, String> {
    let folder = folder_with(&[("n.csv", nodes.as_bytes()), ("p.csv", pods.as_bytes())]);
    let path = folder.path().display();
    load(&format!("openb:{path}/n.csv,{path}/p.csv"), options)
        .map_err(|error| message(&error, folder.path()))
}

fn load_pod(row: &str, options: ReadOptions) -> Result<Trace, String> {
    let good = "p0,1000,512,0,0,,LS,Running,0,1,0";
    load_lists(NODES, &format!("{POD_HEADER}{good}\n{row}\n"), options)
}

#[test]
fn nodes_are_machines_and_pods_jobs_of_one_task() {
    let trace =
        load_pod("p1,6000,12288,1,460,V100M16|T4|T4,Burstable,Pending,5,9,", STRICT).unwrap();
    assert_eq!(trace.workload, Workload::All);
    assert!(!trace.doctor.findings.iter().any(traces_model::doctor::Finding::is_count));
    let [plain, with_gpus] = &trace.cell.machines[..] else { panic!("two nodes") };
    assert!(plain.attributes.is_empty());
    assert_eq!(with_gpus.attributes["gpu_model"], "T4");
    assert_eq!(with_gpus.capacity.gpu_count, 2);
    assert_eq!(with_gpus.capacity.ram, Bytes(2 << 30));
    let job = &trace.cell.jobs[1];
    assert_eq!(job.name, "p1");
    assert_eq!(job.priority.get(), 116);
    assert_eq!(job.tasks[0].limit.ram, Bytes(12 << 30));
    assert_eq!(job.tasks[0].limit.gpu.total(), MilliGpu(460));
    assert_eq!(job.constraints[0].to_string(), "gpu_model in {T4, V100M16}");
}

#[test]
fn each_qos_class_has_its_priority() {
    let check = |qos: &str, priority: u16| {
        let trace = load_pod(&format!("p1,1,1,0,0,,{qos},Running,0,1,0"), STRICT).unwrap();
        assert_eq!(trace.cell.jobs[1].priority.get(), priority, "{qos}");
    };
    check("LS", 200);
    check("Guaranteed", 200);
    check("Burstable", 116);
    check("BE", 100);
}

#[test]
fn odd_gpu_requests_are_repaired_and_counted() {
    let check = |gpu: &str, count: u32, milli: u64, kind: FindingKind| {
        let trace = load_pod(&format!("p1,1,1,{gpu},LS,Running,0,1,0"), STRICT).unwrap();
        let request = trace.cell.jobs[1].tasks[0].limit.gpu;
        assert_eq!(request, GpuRequest { count, milli_each: MilliGpu(milli) }, "{gpu}");
        assert_eq!(trace.doctor.count(kind), 1, "{gpu}");
        assert_eq!(trace.doctor.findings.iter().filter(|it| it.is_count()).count(), 1, "{gpu}");
    };
    check("0,500,", 0, 0, FindingKind::ClippedValue);
    check("0,0,T4", 0, 0, FindingKind::ClippedValue);
    check("1,1001,", 1, 1000, FindingKind::ClippedValue);
    check("2,500,", 2, 1000, FindingKind::ClippedValue);
    check("1,0,", 1, 1000, FindingKind::ImputedValue);
    check("1,1000,H100", 1, 1000, FindingKind::OrphanConstraint);
}

#[test]
fn each_bad_row_is_named_or_skipped() {
    let check = |row: &str, expected: &str| {
        let error = load_pod(row, STRICT).unwrap_err();
        assert_eq!(error, format!("p.csv:3: {expected}"), "{row}");
        let trace = load_pod(row, LENIENT).unwrap();
        assert_eq!(trace.doctor.count(FindingKind::SkippedRow), 1, "{row}");
        assert_eq!(trace.cell.jobs.len(), 1, "{row}");
    };
    check("p1,-5,1,0,0,,LS,R,0,1,0", r#"field `cpu_milli`: "-5" is negative"#);
    check("p1,1,inf,0,0,,LS,R,0,1,0", r#"field `memory_mib`: "inf" is not a finite number"#);
    check(
        "p1,0.5,1,0,0,,LS,R,0,1,0",
        r#"field `cpu_milli`: "0.5" is not an integer that fits here"#,
    );
    check("p1,1,9999999999999,0,0,,LS,R,0,1,0", "field `memory_mib`: 9999999999999 is too large");
    check("p1,1,1,17,1000,,LS,R,0,1,0", "field `num_gpu`: 17 GPUs; at most 16");
    check("p1,1,1,1,1000,T4||G2,LS,R,0,1,0", r#"field `gpu_spec`: "T4||G2" has an empty GPU type"#);
    check("p1,1,1,0,0,,XX,R,0,1,0", r#"field `qos`: "XX" is not LS, Guaranteed, Burstable or BE"#);
    check("p1,1,1,0,0,,,R,0,1,0", "field `qos`: is empty");
    check("p0,1,1,0,0,,LS,R,0,1,0", r#"field `name`: "p0" is there twice"#);
    check("a b,1,1,0,0,,LS,R,0,1,0", r#"field `name`: "a b" has white space or a `/` in it"#);
    check("p1,1,1,0", "field `gpu_milli`: missing: the row has 4 of 11 fields");
    check("p1,1,1,0,0,,LS,R,0,1", "the row has 10 fields instead of 11");
}

#[test]
fn a_missing_column_or_file_and_an_empty_list_are_errors_always() {
    let pods = format!("{POD_HEADER}p0,1000,512,0,0,,LS,Running,0,1,0\n");
    let check = |nodes: &str, pods: &str, expected: &str| {
        for options in [STRICT, LENIENT] {
            let error = load_lists(nodes, pods, options).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    };
    let absent = |column: &str| {
        let problem = "there is no such column in the header";
        format!("1: field `{column}`: {problem}, ")
    };
    check(&NODES.replace("gpu,", "gpus,"), &pods, &format!("n.csv:{}", absent("gpu")));
    check(NODES, &pods.replace("num_gpu", "gpus"), &format!("p.csv:{}", absent("num_gpu")));
    check(
        NODES,
        &pods.replace("pod_phase", "qos"),
        "p.csv:1: field `qos`: this column is there twice",
    );
    let empty = load_lists(NODES, POD_HEADER, LENIENT).unwrap_err();
    assert!(empty.ends_with("is empty: it has no job"), "{empty}");
    let empty = load_lists("sn,cpu_milli,memory_mib,gpu,model\n", &pods, STRICT).unwrap_err();
    assert!(empty.ends_with("is empty: it has no machine"), "{empty}");
    let error = load("openb:/nowhere/n.csv,/nowhere/p.csv", LENIENT).unwrap_err();
    assert!(error.to_string().starts_with("/nowhere/n.csv: cannot read"), "{error}");
}

#[test]
fn lists_are_read_as_tools_and_spreadsheets_save_them() {
    const PODS: &str = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos\n\
        p0,1000,512,1,1000,,LS\np1,2000,1024,1,500,T4,BE\np2,3000,2048,0,0,,LS\n";
    let cell = load_lists(NODES, PODS, STRICT).unwrap().cell;
    assert_eq!(cell.jobs.len(), 3);
    let check = |nodes: &str, pods: &str| {
        let trace =
            load_lists(nodes, pods, STRICT).unwrap_or_else(|error| panic!("{error}: {pods}"));
        assert_eq!(trace.cell, cell, "{pods}");
        trace.doctor
    };
    for missing in ["NA", "nan", "NaN", "None", "NULL", "#N/A", " "] {
        let doctor = check(NODES, &PODS.replace(",,", &format!(",{missing},")));
        assert_eq!(doctor.findings, [], "{missing}");
    }
    check(NODES, &PODS.replace("T4", "t4"));
    check(NODES, &PODS.replace("1000,512,1,1000", "1000.0,512.0,1.0,1000.0"));
    check(&NODES.replace(',', ";"), &PODS.replace(',', "\t"));
    check(&NODES.to_uppercase().replace("N0", "n0").replace("N1", "n1"), PODS);
    check(NODES, &PODS.replace('\n', ",,\r\n"));
    let header = PODS.lines().next().unwrap();
    let doctor = check(NODES, &PODS.replace("p1", &format!("{header}\np1")));
    assert_eq!(doctor.count(FindingKind::RepeatedHeader), 1);
}

#[test]
fn separated_thousands_are_read_or_reported() {
    let nodes = "sn,cpu_milli,memory_mib,gpu,model\nn0,\"32,000\",\"262,144.00\",0,\n";
    let pods = "name;cpu_milli;memory_mib;num_gpu;gpu_milli\np0;12.000;16384;0;0\np1;500;1;0;0\n";
    let trace = load_lists(nodes, pods, STRICT).unwrap();
    let capacity = &trace.cell.machines[0].capacity;
    assert_eq!((capacity.cpu, capacity.ram), (MilliCpu(32_000), Bytes(256 << 30)));
    assert_eq!(trace.cell.jobs[0].tasks[0].limit.cpu, MilliCpu(12));
    assert_eq!(trace.doctor.count(FindingKind::UnlikelyAmount), 1);
}

#[test]
fn a_row_of_totals_is_reported() {
    let pods = format!("{POD_HEADER}p0,1000,512,0,0,,LS,Running,0,1,0\n");
    let trace = load_lists(&format!("{NODES}Total,40000,3072,2,\n"), &pods, STRICT).unwrap();
    assert_eq!(trace.cell.machines.len(), 3);
    let said = trace.doctor.lines(|_| true);
    let expected = "n.csv:4: node Total: if this is the sum of the rows above, leave it out";
    assert!(said.len() == 2 && said[1].ends_with(expected), "{said:?}");
    assert!(said[0].contains("unread columns: pod_phase, creation_time"), "{said:?}");
}

#[test]
fn lists_in_the_wrong_order_are_told_apart() {
    let pods = format!("{POD_HEADER}p0,1000,512,0,0,,LS,Running,0,1,0\n");
    let error = load_lists(&pods, NODES, STRICT).unwrap_err();
    assert_eq!(error, "n.csv: this is a pod list: write `openb:NODES,PODS`");
}

#[test]
fn a_list_without_memory_asks_for_none_and_says_so() {
    let pods = "name,cpu_milli,num_gpu,gpu_milli,gpu_spec,qos\np0,1000,1,1000,,LS\n";
    let trace = load_lists(NODES, pods, STRICT).unwrap();
    let limit = trace.cell.jobs[0].tasks[0].limit;
    assert_eq!((limit.ram, limit.unstated.ram), (Bytes(0), true));
    let said = trace.doctor.lines(|_| true);
    assert_eq!(said.len(), 1, "{said:?}");
    assert!(said[0].ends_with("p.csv:1: no `memory_mib`: no pod asks for memory"), "{said:?}");
}

#[test]
fn a_stray_quote_is_one_wrong_row() {
    let pods = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos\n\
        p0,1,1,0,0,,LS\np1,1,1,1,1000,\"T4,LS\np2,1,1,0,0,,LS\np3,1,1,1,1000,\"T4,LS\n\
        p4,1,1,0,0,,LS\n";
    let error = load_lists(NODES, pods, STRICT).unwrap_err();
    assert_eq!(error, "p.csv:3: a quote opens and is not closed on this line");
    assert_eq!(load_lists(NODES, pods, LENIENT).unwrap().cell.jobs.len(), 3);
}

#[test]
fn another_trace_is_called_by_its_name() {
    let nodes = "node_name,gpu_model,gpu_capacity_num,cpu_num\n0,A10,4,192\n";
    let error = load_lists(nodes, POD_HEADER, STRICT).unwrap_err();
    assert!(error.contains("cluster-trace-v2026-spot-gpu"), "{error}");
}

#[test]
fn a_list_of_five_columns_takes_all_pods_for_latency_sensitive() {
    let pods = "name,cpu_milli,memory_mib,num_gpu,gpu_milli\np0,1,1,0,0\np1,1,1,2,1000\n";
    let trace = load_lists(NODES, pods, STRICT).unwrap();
    assert!(trace.cell.jobs.iter().all(|job| job.priority.get() == 200));
    assert_eq!(trace.doctor.count(FindingKind::ImputedValue), 2);
}

#[test]
fn openb_has_the_numbers_of_its_readme() {
    let Some(folder) = test_support::outside_trace("alibaba-openb-2023") else { return };
    let folder = folder.display();
    let lists = |pods: &str| {
        let nodes = "openb_node_list_all_node.csv.gz";
        load(&format!("openb:{folder}/{nodes},{folder}/openb_pod_list_{pods}.csv.gz"), STRICT)
            .unwrap()
    };
    let trace = lists("default");
    let capacity = |of: fn(&Capacity) -> u64| {
        trace.cell.machines.iter().map(|machine| of(&machine.capacity)).sum::<u64>()
    };
    assert_eq!(trace.cell.machines.len(), 1523);
    assert_eq!(trace.cell.machines.iter().filter(|m| m.capacity.gpu_count > 0).count(), 1213);
    assert_eq!(capacity(|c| c.cpu.0) / 1000, 125_514);
    assert_eq!(capacity(|c| c.ram.0) >> 30, 597_684);
    assert_eq!(capacity(|c| u64::from(c.gpu_count)), 6212);
    let limits: Vec<Resources> = trace.cell.tasks().map(|(_, _, task)| task.limit).collect();
    assert_eq!(limits.len(), 8152);
    let with_gpus =
        |wanted: fn(u32) -> bool| limits.iter().filter(|limit| wanted(limit.gpu.count)).count();
    assert_eq!(with_gpus(|count| count == 0), 1088);
    assert_eq!(with_gpus(|count| count == 1), 6989);
    assert_eq!(with_gpus(|count| count > 1), 75);
    let total = |of: fn(&Resources) -> u64| limits.iter().map(of).sum::<u64>();
    assert_eq!(total(|limit| limit.gpu.total().0).div_ceil(1000), 6087);
    assert_eq!(total(|limit| limit.cpu.0) / 1000, 85_436);
    assert_eq!(total(|limit| limit.ram.0) >> 30, 296_431);
    let of_priority =
        |priority| trace.cell.jobs.iter().filter(|job| job.priority.get() == priority).count();
    assert_eq!(of_priority(200), 4647 + 7);
    assert_eq!(of_priority(100), 3398);
    assert_eq!(of_priority(116), 100);
    assert!(!trace.doctor.findings.iter().any(traces_model::doctor::Finding::is_count));
    // 5764 of the 8152 pods have no GPU type; 33 % of the 7064 pods with GPUs have one.
    let constrained = lists("gpuspec33").cell;
    let count = constrained.jobs.iter().filter(|job| !job.constraints.is_empty()).count();
    assert_eq!(count, 8152 - 5764);
    let short = lists("multigpu50");
    assert_eq!(short.doctor.count(FindingKind::ImputedValue), 9061);
}

#[test]
fn the_default_list_has_the_numbers_that_awk_counts() {
    const SECOND: u64 = 1_000_000;
    // awk -F, '/Succeeded|Failed/ { acts++; work += $10 - $11 } $11 == "" { held++ }
    //          /Running|Pending/ && $10 < 12902960 { kills++ }'
    let Some(folder) = test_support::outside_trace("alibaba-openb-2023") else { return };
    let folder = folder.display();
    let source = format!(
        "openb:{folder}/openb_node_list_all_node.csv.gz,{folder}/openb_pod_list_default.csv.gz"
    );
    let history = traces::history(&source, STRICT, HistoryOptions::default()).unwrap();
    assert_eq!(history.cell.machines.len(), 1523);
    assert_eq!(history.lives.len(), 8152);
    assert_eq!((history.begin_us, history.end_us), (0, 12_902_960 * SECOND));
    assert_eq!(work_us(&history), 5_650_556 * SECOND);
    let ends = |end| history.acts.iter().filter(|act| act.end == end).count();
    assert_eq!(ends(ActEnd::Fail), 1870);
    let held = history.lives.iter().filter(|life| !life.has_run).count();
    assert_eq!(held, 897);
    let kills = history.outside.iter().filter(|event| matches!(event.what, What::Kill(_)));
    assert_eq!(kills.count(), 6056);
    assert_eq!(history.doctor.findings, []);
}
