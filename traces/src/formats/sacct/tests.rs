//! `sacct` as sites dump it.

use traces_model::history::{History, What};

use crate::testing::{STRICT, history_of, notes};

const HOUR: &str = "2025-03-03T08:00:00|2025-03-03T08:00:00|2025-03-03T09:00:00";

/// Reads a dump whose format has to be recognised. `HOUR` in it stands for a submission, a start and an end.
fn read(cluster: &str, text: &str) -> Result<History, String> {
    let history = history_of(
        &format!("DIR/j --cluster {cluster}"),
        &[("j", &text.replace("HOUR", HOUR))],
        STRICT,
    )?;
    assert!(notes(&history).contains("read in the format `sacct`"), "{text}");
    Ok(history)
}

/// Returns each job's name, and its cores, GPUs and seconds.
fn jobs(history: &History) -> Vec<(&str, [u64; 3])> {
    let mut lives = history.lives.iter();
    let sums = |job: &cell::Job| {
        let us = lives.nth(job.tasks.len() - 1).unwrap().duration_us(&history.acts);
        let sum = |of: fn(&cell::Task) -> u64| job.tasks.iter().map(of).sum::<u64>() / 1000;
        [
            sum(|it| it.limit.cpu.0),
            sum(|it| it.limit.gpu.total().0),
            us.map_or(u64::MAX, |it| it / 1_000_000),
        ]
    };
    let names = history.cell.jobs.iter().map(|it| it.name.as_str());
    names.zip(history.cell.jobs.iter().map(sums)).collect()
}

#[test]
fn a_dump_is_the_same_in_every_layout() {
    let aligned = "JobID           JobName              Submit               Start                 End      State      NCPUS \n\
        ------------ ---------- ------------------- ------------------- ------------------- ---------- ---------- \n\
        7             my \"job\"+ 2025-03-03T08:00:00 2025-03-03T08:00:00 2025-03-03T09:00:00 CANCELLED+          4 \n\
        7.batch           batch 2025-03-03T08:00:00 2025-03-03T08:00:00 2025-03-03T09:00:00  COMPLETED          4\n\
        8                       2025-03-03T08:00:00 2025-03-03T08:00:00 2025-03-03T09:00:00  COMPLETED          2\n";
    for text in [
        aligned,
        "JobIDRaw|Submit|Start|End|AllocTRES|\n7|HOUR|cpu=4|\n7.0|HOUR|cpu=4|\n8|HOUR|cpu=2|\n|||||\n",
        "7|ann|HOUR|COMPLETED|4\n8|b|b|HOUR|FAILED|2\n",
        "7|HOUR|01:00:00|COMPLETED|1|cpu=4,node=1\n8|HOUR|01:00:00|FAILED|1|cpu=2,node=1\n",
        "JobID|JobName|User|Submit|Start|End|NCPUS\n7|\"sort|uniq|ann|HOUR|4\n8|3.5\"|bob|HOUR|2\n",
        "JobID|JobName|Submit|Start|End|NCPUS|SubmitLine\n7|two\nlines|HOUR|4|a | b\n8|x|HOUR|2|sbatch \\\n  -n 2 | tee\n",
        "$ sacct -P\nJobID|Submit|Start|End|NCPUS\n7|HOUR|4\nNCPUS|Submit|Start|End|JobID\n2|HOUR|8\n4|HOUR|7\n",
        "JobID|Submit|Elapsed|NCPUS\n7|2025-03-03T08:00:00|60:00|4\n8|2025-03-03T08:00:00|01:00:00|2\n",
    ] {
        let history = read("1:cpu=8", text).unwrap();
        assert_eq!(jobs(&history), [("7", [4, 0, 3600]), ("8", [2, 0, 3600])], "{text}");
    }
}

#[test]
fn what_hides_the_columns_is_refused_with_its_cause() {
    for (text, said) in [
        (
            "JobID|JobName|User|Comment|Submit|Start|End|NCPUS\n7|a|b|c|d|HOUR|4\n",
            "leave JobName, Comment out of sacct's --format",
        ),
        (
            "JobID|Submit|Start|End|NCPUS\n7|HOUR|4\nJobID|Submit|Start|End\n8|HOUR\n",
            "the header in line 3 lacks NCPUS",
        ),
        ("JobID     State\n----- ---------\n7     COMPLETED\n", "a --format that has Submit"),
    ] {
        let error = read("1:cpu=8", text).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn a_job_runs_for_its_elapsed_time_or_on_if_it_has_not_ended() {
    let text = "JobID|Submit|Start|End|Elapsed|State|NCPUS\n\
        1|2025-03-30T01:50:00|2025-03-30T01:50:00|2025-03-30T03:10:00|00:20:00|COMPLETED|1\n\
        2|2025-03-30T01:50:00|2025-03-30T01:50:00|Unknown|00:20:00|RUNNING|1\n\
        3|2025-10-26T02:50:00|2025-10-26T02:50:00|2025-10-26T02:10:00||COMPLETED|1\n";
    let history = read("1:cpu=8", text).unwrap();
    assert_eq!(jobs(&history), [("1", [1, 0, 1200]), ("2", [1, 0, u64::MAX]), ("3", [1, 0, 1200])]);
    assert!(notes(&history).contains("job 1 has 1200 s instead of 4800 s"));
    let last = history.outside.iter().rfind(|it| matches!(it.what, What::Kill(_)));
    assert_eq!(last.map(|it| it.what), Some(What::Kill(1)));
}

#[test]
fn what_is_not_replayed_of_a_job_is_counted() {
    let text = "Submit|Start|End|Partition|AllocTRES\nHOUR|a,b|cpu=1,gres/gpu:1g.5gb=2,license/x=1\n\
        2025-03-03T08:00:00|Unknown|Unknown|a|\n2025-03-03T08:00:00|2025-03-03T07:00:00|2025-03-03T09:00:00|a|cpu=1\n";
    let history = read("1:cpu=8,gpu=2", text).unwrap();
    for said in [
        "1 jobs with licences",
        "1 jobs with MIG instances",
        "1 jobs of several partitions",
        "1 jobs that never started",
        "1 of the 2 jobs that ran have no start at or after their submission, so the recorded schedule is not shown",
        "without JobID",
    ] {
        assert!(notes(&history).contains(said), "{said}: {}", notes(&history));
    }
}

#[test]
fn a_job_arrives_when_it_is_eligible() {
    let text = "JobID|Submit|Eligible|Start|End|NCPUS\n1|2025-03-03T07:00:00|HOUR|1\n";
    let history = read("1:cpu=8", text).unwrap();
    assert_eq!(
        (history.outside[0].time_us, history.outside[0].what),
        (8 * 3_600_000_000, What::Submit(0))
    );
}

#[test]
fn of_joined_dumps_the_row_that_knows_most_counts_and_a_requeued_job_runs_twice() {
    let text = "JobID|Submit|Start|End|State|NCPUS\n\
        1|2025-03-03T08:00:00|2025-03-03T08:00:00|Unknown|RUNNING|1\n2|2025-03-03T08:00:00|Unknown|Unknown|PENDING|1\n\
        1|HOUR|COMPLETED|1\n2|HOUR|REQUEUED|1\n2|2025-03-03T09:00:00|2025-03-03T09:00:00|2025-03-03T09:01:00|COMPLETED|1\n";
    assert_eq!(
        jobs(&read("1:cpu=8", text).unwrap()),
        [("1", [1, 0, 3600]), ("2", [1, 0, 3600]), ("2", [1, 0, 60])]
    );
}

#[test]
fn the_components_of_a_job_are_one_gang() {
    let text = "JobID|Submit|Start|End|AllocTRES\n11+0|HOUR|cpu=8\n11+1|HOUR|cpu=4,gres/gpu=2\n";
    let history = read("1:cpu=16,gpu=4", text).unwrap();
    assert!(history.gangs);
    assert_eq!(jobs(&history), [("11", [12, 2, 3600])]);
}

#[test]
fn older_columns_have_gpus_and_converted_counts_are_whole() {
    let text = "JobID|Submit|Start|End|NNodes|NCPUS|ReqGRES|AllocGRES\n1|HOUR|2|2K|gpu:v100:2|\n2|HOUR|2|2|gpu:1|gpu:2\n\
        3|HOUR|2|2|PER_JOB:gpu:4,mps:7|\n4|HOUR|1|1|gpu|\n";
    let history = read("2:cpu=1024,gpu=2", text).unwrap();
    assert!(jobs(&history).iter().map(|it| [it.1[0], it.1[1]]).eq([
        [2048, 4],
        [2, 2],
        [2, 4],
        [1, 1]
    ]));
}

#[test]
fn memory_that_was_not_allocated_and_gpus_that_are_not_tracked_are_named() {
    let history = read(
        "1:cpu=8,ram=4Gi,gpu=2",
        "JobID|Submit|Start|End|ReqMem|AllocTRES\n1|HOUR|4000M|cpu=1\n",
    )
    .unwrap();
    assert!(history.cell.jobs[0].tasks[0].limit.unstated.ram);
    assert!(
        ["ReqMem constrains nothing", "AccountingStorageTRES"]
            .iter()
            .all(|it| notes(&history).contains(it))
    );
}

#[test]
fn a_node_with_mig_instances_is_divided() {
    let nodes = "NODELIST|PARTITION|CPUS|MEMORY|GRES\nn|a|48|512|gpu:1g.10gb:28(S:0-1)\nn|b|48|512|gpu:1g.10gb:28(S:0-1)\n";
    let text = format!("JobID|Submit|Start|End|AllocTRES\n1|{HOUR}|cpu=1,gres/gpu:1g.10gb=1\n");
    let history = history_of("sacct:DIR/n,DIR/j", &[("n", nodes), ("j", &text)], STRICT).unwrap();
    let sizes = history
        .cell
        .machines
        .iter()
        .map(|it| (it.capacity.cpu.0, it.capacity.gpu_count, it.attributes.len()));
    assert_eq!(sizes.collect::<Vec<_>>(), [(24_000, 14, 3); 2], "two partitions and the GPU type");
    assert!(notes(&history).contains("28 GPUs become 2 times 14"));
}

#[test]
fn the_cluster_is_proposed_and_inferred_from_the_nodes_of_jobs() {
    let text = format!(
        "JobID|Submit|Start|End|NNodes|NCPUS|NodeList\n1|{HOUR}|3|36|n[1-3]\n2|{HOUR}|2|16|n[2-3]\n"
    );
    let error = history_of("sacct:DIR/j", &[("j", &text)], STRICT).unwrap_err();
    assert!(
        error.contains("at least 2:cpu=20,1:cpu=12: take these with --cluster infer"),
        "{error}"
    );
    let history = read("infer", &text).unwrap();
    let machines = history.cell.machines.iter().map(|it| (it.name.as_str(), it.capacity.cpu.0));
    assert_eq!(machines.collect::<Vec<_>>(), [("n1", 12_000), ("n2", 20_000), ("n3", 20_000)]);
}
