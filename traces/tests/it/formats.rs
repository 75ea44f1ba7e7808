//! The totals that the READMEs of the real traces state, and the original forms of those that are derivatives.

use std::path::Path;

use test_support::outside_trace;
use traces::format::{Format, Reader};
use traces::formats::{alibaba_2018, azure_2017, helios, huawei, pbs, philly, sacct};
use traces::jobs::{JobRow, Jobs, Preset};
use traces::source::Source;
use traces_model::history::{History, HistoryOptions};
use traces_model::submissions::Run;

use crate::testing::{STRICT, history_of, notes, work_us};

const OPEN_LOOP: HistoryOptions = HistoryOptions {
    until_us: u64::MAX,
    follows_parents: false,
    reads_usage: false,
    is_of_0_6: false,
};

fn with_reader<T>(read: impl FnOnce(&mut Reader<'_>) -> T) -> T {
    // The READMEs count waits from the submission.
    read(&mut Reader::new(&Source::new("jobs: --columns eligible=-"), STRICT, OPEN_LOOP))
}

fn rows(name: &str, preset: &Preset) -> Option<Jobs> {
    let path = outside_trace(name)?;
    Some(with_reader(|reader| Jobs::read(reader, &path, preset).unwrap()))
}

fn history(source: &str, folder: &Path, of: HistoryOptions) -> History {
    traces::history(&source.replace("DIR", folder.to_str().unwrap()), STRICT, of).unwrap()
}

/// Returns the sum over time in seconds, and the peak, of an amount that is in these parts.
fn load(
    jobs: &Jobs,
    begin: fn(&JobRow) -> Option<u64>,
    amount: fn(&JobRow) -> u64,
    parts: u64,
) -> (u128, i128) {
    let mut changes = Vec::new();
    let mut sum = 0;
    for job in jobs.rows.iter() {
        let job = &*job;
        let (Some(from), Some(us)) = (begin(job), job.duration) else { continue };
        let amount = amount(job) * u64::from(job.tasks);
        sum += u128::from(us) * u128::from(amount);
        changes.extend([(from, i128::from(amount)), (from + us, -i128::from(amount))]);
    }
    changes.sort_unstable();
    let levels = changes.iter().scan(0, |level, it| Some(*level + it.1).inspect(|it| *level = *it));
    let whole = 1_000_000 * u128::from(parts);
    ((sum + whole / 2) / whole, levels.max().unwrap() / i128::from(parts))
}

fn cores(jobs: &Jobs) -> (u128, i128) {
    load(jobs, |it| it.submit, |it| it.milli_cpu.unwrap(), 1000)
}

fn gpus(jobs: &Jobs) -> (u128, i128) {
    load(jobs, |it| it.submit, |it| it.milli_gpu, 1000)
}

fn peak_count(jobs: &Jobs) -> i128 {
    load(jobs, |it| it.submit, |_| 1, 1).1
}

#[test]
fn sacct_has_the_jobs_of_two_clusters_and_no_steps() {
    for (name, counts, cpus, wait_s) in [
        ("phillips", (4_285, 239), (42_364_758, 340), "16754.3"),
        ("pozidriv", (11_704, 419), (259_143_395, 1_159), "6687.8"),
        ("steps", (1, 0), (778, 1), "0.0"),
    ] {
        let Some(jobs) = rows(&format!("slurm-sacct/{name}.txt.gz"), &sacct::PRESET) else {
            return;
        };
        let never = jobs.rows.iter().filter(|it| it.run() == Run::Never).count();
        assert_eq!((jobs.rows.len(), never), counts);
        assert_eq!(load(&jobs, |it| it.start, |it| it.milli_cpu.unwrap(), 1000), cpus);
        let waits: u64 = jobs.rows.iter().filter_map(|it| Some(it.start? - it.submit?)).sum();
        assert_eq!(format!("{:.1}", waits as f64 / 1e6 / (counts.0 - never) as f64), wait_s);
    }
}

#[test]
fn sacct_and_sinfo_give_memory_gpus_nodes_and_partitions() {
    let nodes = "NODELIST|PARTITION|CPUS|MEMORY|GRES\nn1|a*|8|64000|gpu:t4:2(S:0,1)\nn1|b|8|64000|gpu:t4:2(S:0,1)\n\
        n2|a*|8|64000|(null)\n";
    let jobs = "NCPUS|JobID|Partition|Submit|Start|End|Timelimit|NNodes|ReqMem|AllocTRES|Priority\n\
        4|7_1|a|2025-03-01T09:00:00|2025-03-01T09:00:00|2025-03-01T10:00:00|1-00:00:00|2|2147486648Mn||99999\n\
        2|8|b|2025-03-01T09:00:00|2025-03-01T09:00:00|2025-03-01T10:00:00|UNLIMITED|1|1Gc|mem=62.50G,gres/gpu:t4=2|1\n\
        2|9|b|2025-03-01T09:00:00|Unknown|Unknown|Partition_Limit|1|1Gc||1\n";
    let history = history_of("sacct:DIR/n,DIR/j", &[("n", nodes), ("j", jobs)], STRICT).unwrap();
    let cell = &history.cell;
    let sizes: Vec<_> =
        cell.machines.iter().map(|it| (it.capacity.ram.0 >> 20, it.capacity.gpu_count)).collect();
    assert_eq!(sizes, [(64_000, 2), (64_000, 0)]);
    let limits =
        cell.tasks().map(|(.., it)| (it.limit.cpu.0, it.limit.ram.0 >> 20, it.limit.gpu.count));
    assert_eq!(
        limits.collect::<Vec<_>>(),
        [(2000, 6000, 0), (2000, 6000, 0), (2000, 64_000, 2), (2000, 2048, 0)]
    );
    let allowed = |job: usize| {
        cell.machines
            .iter()
            .filter(|it| cell.jobs[job].constraints[0].allows(&it.attributes))
            .count()
    };
    assert_eq!([allowed(0), allowed(1)], [2, 1]);
    assert!(history.gangs && cell.jobs[0].different_machines && !history.lives[3].has_run);
    let files = [("n", nodes), ("j", jobs)];
    let without = history_of("sacct:DIR/n,DIR/j --columns gpu=-,nodes=-", &files, STRICT).unwrap();
    assert!(without.cell.tasks().map(|(.., it)| it.limit.gpu.count).eq([0; 3]));
    assert_eq!(*history.requested_us, [(1, 86_400_000_000)].into());
}

#[test]
fn helios_has_its_jobs_and_keeps_virtual_clusters_apart() {
    let Some(jobs) = rows("helios-venus/jobs.csv.gz", &helios::PRESET) else { return };
    assert_eq!((jobs.rows.len(), jobs.users.all.len() - 1), (23_859, 118));
    assert_eq!((gpus(&jobs), peak_count(&jobs)), ((2_167_138_881, 1_381), 490));
    let folder = outside_trace("helios-venus").unwrap();
    let cell = history("helios:DIR/vc_config.csv.gz,DIR/jobs.csv.gz", &folder, OPEN_LOOP).cell;
    assert_eq!(cell.machines.iter().map(|it| it.capacity.gpu_count).collect::<Vec<_>>(), [8; 135]);
    assert_eq!(cell.jobs.iter().filter(|job| job.tasks.len() > 1).count(), 2_442);
    assert_eq!(
        cell.machines
            .iter()
            .filter(|it| cell.jobs[0].constraints[0].allows(&it.attributes))
            .count(),
        9
    );
}

#[test]
fn philly_has_its_jobs() {
    let Some(jobs) = rows("philly/philly.csv.gz", &philly::PRESET) else { return };
    assert_eq!(
        (jobs.rows.len(), gpus(&jobs), peak_count(&jobs)),
        (82_247, (3_521_082_502, 1_243), 865)
    );
    assert!(jobs.partitions.all.contains(&"6214e9".to_owned()) && jobs.partitions.all.len() == 16);
    let tiresias = rows("philly/tiresias_60_job.csv.gz", &Preset::PLAIN).unwrap();
    assert_eq!((tiresias.rows.len(), gpus(&tiresias).0), (60, 26_624));
}

#[test]
fn batsim_has_its_jobs() {
    let Some(folder) = outside_trace("batsim") else { return };
    let history = history("DIR/medium_late.json.gz", &folder, OPEN_LOOP);
    assert_eq!((history.cell.machines.len(), history.cell.jobs.len()), (32, 801));
    assert_eq!((work_us(&history) + 500) / 1000, 256_450_464);
}

#[test]
fn azure_and_huawei_have_their_virtual_machines() {
    let Some(vms) = rows("azure-2017/vms.csv.gz", &azure_2017::PRESET) else { return };
    assert_eq!(
        (vms.rows.len(), cores(&vms), peak_count(&vms)),
        (410_276, (19_653_767_100, 54_942), 24_468)
    );
    let original = rows("azure-2017/vmtable-sample.csv.gz", &azure_2017::PRESET).unwrap();
    let first = original.rows.get(0);
    assert_eq!(
        (original.rows.len(), first.duration, first.ram),
        (10, Some(2_591_700_000_000), Some(7 << 28))
    );
    let vms = rows("huawei-east-1/Huawei-East-1-lt.csv.gz", &huawei::PRESET).unwrap();
    assert_eq!(
        (vms.rows.len(), cores(&vms), peak_count(&vms)),
        (116_313, (4_914_024_539, 4_273), 2_432)
    );
    assert_eq!(load(&vms, |it| it.submit, |it| it.ram.unwrap(), 1 << 30), (9_932_565_095, 8_518));
}

#[test]
fn alibaba_2018_has_its_tasks_containers_and_machines() {
    let Some(tasks) = rows("alibaba-2018-jobs/batch_task.csv.gz", &alibaba_2018::BATCH) else {
        return;
    };
    assert_eq!(
        (tasks.rows.len(), cores(&tasks).0, peak_count(&tasks)),
        (49_227, 1_989_400_287, 179_142)
    );
    let path = outside_trace("alibaba-2018-jobs/container_meta.csv.gz").unwrap();
    let containers = with_reader(|reader| alibaba_2018::containers(reader, &path).unwrap());
    let milli: u64 = containers.rows.iter().filter_map(|it| it.milli_cpu).sum();
    assert_eq!(
        (containers.rows.len(), containers.services.all.len() - 1, milli),
        (3_861, 1_946, 19_594_000)
    );
    let path = outside_trace("alibaba-2018/machine_meta.csv.gz").unwrap();
    let machines = with_reader(|reader| alibaba_2018::read_machines(reader, &path).unwrap());
    assert_eq!((machines.len(), machines[0].capacity.cpu.0), (4_034, 96_000));
}

#[test]
fn alibaba_2018_has_dependencies_and_takes_waits_off_run_times() {
    let tasks = "J3_1_2_Stg4,1,j_1,1,Terminated,10,100,50,0.2\nM1,2,j_1,1,Terminated,10,40,50,0.2\n\
        M2,1,j_1,1,Terminated,10,70,50,0.2\ntask_x1,1,j_2,1,Terminated,10,20,50,0.2\n";
    let history =
        history_of("DIR --cluster 1:cpu=4", &[("batch_task.csv", tasks)], STRICT).unwrap();
    assert_eq!(history.dependencies, [(1, vec![2, 3])].into());
    assert_eq!(history.acts[0].work_us, 30_000_000);
}

#[test]
fn the_recommendation_services_are_jobs_with_a_limit_for_each_node() {
    let Some(folder) = outside_trace("alibaba-dlrm-2025") else { return };
    let source = "DIR/disaggregated_DLRM_trace.csv.gz --cluster 3000:cpu=192,ram=1Ti,gpu=8";
    let history = history(source, &folder, OPEN_LOOP);
    let cell = &history.cell;
    assert_eq!((cell.machines.len(), cell.task_count(|_, _| true)), (3000, 23_871));
    let names: std::collections::BTreeSet<_> = cell.jobs.iter().map(|job| &job.name).collect();
    assert_eq!((names.len(), cell.task_count(|_, task| task.limit.gpu.count > 0)), (156, 7_386));
    assert_eq!(cell.task_count(|job, _| !job.spread.is_empty()), 11_623);
}

#[cfg(feature = "parquet")]
#[test]
fn opendc_has_its_tasks_hosts_and_usage() {
    for (name, count, seconds, peaks) in [
        ("bitbrains-small", 50, 490_060_070, (50, 194)),
        ("surf-week", 6_295, 1_115_268_000, (169, 2_704)),
        ("surf-month", 68_648, 4_969_387_760, (228, 3_648)),
    ] {
        let Some(jobs) =
            rows(&format!("opendc/{name}/tasks.parquet"), &traces::formats::opendc::PRESET)
        else {
            return;
        };
        assert_eq!(
            (jobs.rows.len(), cores(&jobs), peak_count(&jobs)),
            (count, (seconds, peaks.1), peaks.0)
        );
    }
    let (folder, of) =
        (outside_trace("opendc").unwrap(), HistoryOptions { reads_usage: true, ..OPEN_LOOP });
    let surf = history("opendc:DIR/surf-topology.json.gz,DIR/surf-week", &folder, of);
    assert_eq!(
        (surf.cell.machines.len(), surf.cell.machines[0].capacity.ram.0),
        (279, 100_000 << 20)
    );
    assert_eq!(
        (surf.usage.unwrap().task_count(), surf.doctor.files.last().unwrap().row_count),
        (6_295, 2_323_475)
    );
    let source = "opendc:DIR/bitbrains-small --cluster 8:cpu=32,ram=128Gi";
    let refusal =
        traces::history(&source.replace("DIR", folder.to_str().unwrap()), STRICT, of).unwrap_err();
    assert!(refusal.to_string().ends_with("--columns ram=mem_capacity:KiB"), "{refusal}");
    let vms = history(&format!("{source} --columns ram=mem_capacity:KiB"), &folder, of);
    // The second window has 46 s of the first fragment, 0 MHz, and 254 s of 11.7 of the VM's 2,926.
    let used = vms.usage.unwrap().of(vms.lives[0].key, vms.begin_us + 300_000_000);
    assert_eq!(used.map(|it| it[0]), Some(3));
}

#[test]
fn the_originals_of_derived_tables_are_read_too() {
    let helios = "job_id,user,vc,gpu_num,cpu_num,node_num,state,submit_time,start_time,end_time,duration,queue\n\
        1,u,vc1,12,4,2,FAILED,2020-06-09 18:41:01,2020-06-09 18:41:11,2020-06-09 18:42:11,60,10\n";
    let philly = r#"[{"status": "Pass", "vc": "a", "jobid": "app_1", "submitted_time": "2017-10-07 01:11:39", "user": "u",
        "attempts": [{"start_time": "2017-10-07 01:12:00", "end_time": "2017-10-07 01:12:20", "detail": [{"ip": "m1", "gpus": ["gpu0"]}]},
        {"start_time": "2017-10-07 01:13:00", "end_time": "2017-10-07 01:13:40", "detail": [{"ip": "m2", "gpus": ["gpu0"]}]}]}]"#;
    let huawei = "vmid,cpu,memory,time,type\n1,4,16,0,0\n2,4,16,5,0\n1,4,16,60,1\n";
    for (format, text, gpus) in
        [("helios", helios, &[8, 4][..]), ("philly", philly, &[1]), ("huawei", huawei, &[0, 0])]
    {
        let history =
            history_of("DIR/log --cluster 2:cpu=48,ram=1Ti,gpu=8", &[("log", text)], STRICT)
                .unwrap();
        assert!(history.source.starts_with(format), "{}", history.source);
        assert_eq!(
            history.cell.tasks().map(|(.., it)| it.limit.gpu.count).collect::<Vec<_>>(),
            gpus
        );
        assert_eq!(history.acts.iter().map(|it| it.work_us).collect::<Vec<_>>(), [60_000_000]);
    }
}

#[test]
fn pbs_has_the_requests_of_torque_and_of_pbs_pro() {
    let Some(jobs) = rows("batch-accounting/pbs.log", &pbs::PRESET) else { return };
    // From start to end, the jobs take 258,535 s. Job 10711 used only 8,407 s of its 100,000 s.
    assert_eq!((jobs.rows.len(), load(&jobs, |it| it.start, |_| 1, 1).0), (9, 166_942));
    let sizes = jobs.rows.iter().map(|it| (it.milli_cpu.unwrap() / 1000, it.milli_gpu / 1000));
    let expected = [(32, 0), (32, 0), (4, 0), (65, 0), (12, 0), (28, 1), (24, 4), (28, 2), (48, 4)];
    assert_eq!(sizes.collect::<Vec<_>>(), expected);
    assert_eq!(
        (jobs.rows.get(0).nodes, jobs.rows.get(8).ram, jobs.rows.get(8).has_failed),
        (4, Some(185_547 << 20), true)
    );
    for (name, said) in
        [("pbs", "--cluster infer"), ("lsf", "LSF"), ("sge", "Grid Engine"), ("uge", "Grid Engine")]
    {
        let path = outside_trace(&format!("batch-accounting/{name}.log")).unwrap();
        let error =
            traces::history(path.to_str().unwrap(), STRICT, OPEN_LOOP).unwrap_err().to_string();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn helios_own_table_gives_each_virtual_cluster_its_largest_size() {
    let days = "date,a,b,total\n2020-04-01,80,0,80\n2020-04-02,8,16,24\n2020-04-03,16,8,24\n";
    let log = "vc,gpu_num,submit_time,duration\na,8,2020-04-02 10:00:00,5\nb,8,2020-04-03 10:00:00,5\nb,0,2020-04-03 10:00:00,5\n";
    let history = history_of("DIR/days,DIR/log", &[("days", days), ("log", log)], STRICT).unwrap();
    assert_eq!((history.cell.machines.len(), history.cell.jobs.len()), (4, 2));
    assert!(
        ["which makes 32 GPUs", "1 jobs without GPUs"]
            .iter()
            .all(|it| notes(&history).contains(it))
    );
}

#[test]
fn azure_2019_has_open_buckets_with_or_without_its_header() {
    let rows = "a,s,d,0,900,1,1,1,Delay-insensitive,8,32\nb,s,d,0,900,1,1,1,Unknown,>24,>64\n";
    let header = "vmid,subscriptionid,deploymentid,vmcreated,vmdeleted,maxcpu,avgcpu,p95maxcpu,vmcategory,vmcorecount,vmmemory";
    for text in [rows.to_owned(), format!("{header}\n{rows}")] {
        let history =
            history_of("DIR/vms --cluster 1:cpu=48,ram=1Ti", &[("vms", &text)], STRICT).unwrap();
        assert!(
            history.source.starts_with("azure-2019")
                && notes(&history).contains("1 VMs in the open buckets")
        );
        let sizes = history.cell.tasks().map(|(.., it)| (it.limit.cpu.0, it.limit.ram.0 >> 30));
        assert_eq!(sizes.collect::<Vec<_>>(), [(8000, 32), (30_000, 70)]);
    }
}

#[test]
fn opendc_has_parents_sizes_in_bytes_and_gpus() {
    let tasks = "id,submission_time,duration,cpu_count,mem_capacity,gpu_count,parents\n0,0,1000,1,1,1,[]\n1,0,1000,1,1,0,[0]\n";
    for size in [r#""68719476736 Bytes""#, "68719476736", "65536"] {
        let hosts = format!(
            r#"{{"clusters": [{{"hosts": [{{"cpu": {{"coreCount": 8}}, "gpu": {{}}, "memory": {{"memorySize": {size}}}}}]}}]}}"#
        );
        let history = history_of(
            "opendc:DIR/hosts,DIR/w",
            &[("hosts", &hosts), ("w/tasks.csv", tasks)],
            STRICT,
        )
        .unwrap();
        let host = &history.cell.machines[0].capacity;
        assert_eq!(
            (host.ram.0, host.gpu_count, &history.dependencies),
            (64 << 30, 1, &[(2, vec![1])].into())
        );
    }
}

#[test]
fn a_failing_profile_ends_its_sequence_and_an_open_attempt_runs_on() {
    let batsim = r#"{"nb_res": 1, "jobs": [{"id": "a", "subtime": 0, "res": 1, "profile": "all"}], "profiles": {
        "good": {"delay": 1}, "bad": {"delay": 10, "ret": 1}, "all": {"seq": ["good", "bad", "good"], "repeat": 3}}}"#;
    let act = history_of("DIR/w", &[("w", batsim)], STRICT).unwrap().acts[0];
    assert_eq!((act.work_us, act.end), (11_000_000, traces_model::history::ActEnd::Fail));
    let philly = r#"[{"jobid": "1", "submitted_time": "2017-10-07 01:00:00", "attempts": [
        {"start_time": "2017-10-07 01:00:00", "end_time": "2017-10-07 01:01:00", "detail": [{"gpus": ["a"]}]},
        {"start_time": "2017-10-07 01:02:00", "end_time": null, "detail": [{"gpus": ["a"]}]}]}]"#;
    let history = history_of("DIR/log --cluster 1:gpu=8", &[("log", philly)], STRICT).unwrap();
    assert!(history.lives[0].has_run && history.lives[0].duration_us(&history.acts).is_none());
}

#[test]
fn the_classic_logs_have_their_jobs() {
    for (name, jobs, processors, seconds) in [
        ("KTH-SP2-1996", 28_489, 218_457, 2_024_618_666),
        ("KTH-SP2-easy", 28_481, 218_206, 2_013_209_080),
        ("SDSC-SP2-easy", 54_006, 664_089, 6_656_350_775),
        ("lublin-256", 10_000, 221_010, 2_092_781_168),
    ] {
        let Some(path) = outside_trace(&format!("swf-classic/{name}.swf.gz")) else { return };
        let history = history("DIR", &path, OPEN_LOOP);
        assert_eq!(
            (history.cell.jobs.len(), history.lives.len(), work_us(&history) / 1_000_000),
            (jobs, processors, seconds)
        );
    }
    let Some(folder) = outside_trace("metacentrum-wagap-2013") else { return };
    let source = "DIR/wagap-2013.swf.gz --cluster 20:cpu=80,ram=505Gi,48:cpu=12,ram=90Gi --columns job-ram=10:B";
    let cell = history(source, &folder, OPEN_LOOP).cell;
    assert_eq!(
        (cell.machines.len(), cell.jobs.len(), cell.jobs[0].tasks[0].limit.ram.0),
        (68, 17_900, 1 << 30)
    );
}

#[test]
fn the_manual_has_the_list_of_formats() {
    let text = |path| {
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path))
            .unwrap()
    };
    let rows = Format::all().iter().map(|it| format!("| `{}` | {} |\n", it.syntax, it.about));
    let table: String = rows.collect();
    assert!(
        text("docs/reference/formats.md").contains(&table),
        "docs/reference/formats.md lacks:\n{table}"
    );
    let fuzzed = text("fuzz/fuzz_targets/traces.rs");
    let is_read =
        |it: &&Format| it.has_history() && it.syntax.contains(':') && it.name != "generated";
    Format::all().iter().filter(is_read).for_each(|it| {
        assert!(fuzzed.contains(&format!("\"{}:", it.name)), "{} is not fuzzed", it.name)
    });
}
