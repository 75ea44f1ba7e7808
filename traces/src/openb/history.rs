//! The lives of the pods: when each was created, got a node and was deleted.
//!
//! In: the same lists, of which the pod list has four more columns. Out: a [`History`] in which
//!
//! - every pod is submitted when it was created. How long it waited for a node was a decision of the
//!   recorded scheduler, and is not used;
//! - pods that succeeded or failed run for as long as they had a node;
//! - all others run until somebody deletes them, at the recorded time. A pod that was deleted in the
//!   list's last second was still there when the list was written, and stays;
//! - pods that never got a node are marked as such.
//!
//! Trap: the `multigpu` lists have no times.

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::{ActEnd, Arrival, History, HistoryOptions};
use traces_model::submissions::{Run, Submission, Submissions};
use traces_tables::input::InputHash;
use traces_tables::table::{Row, Table};

use super::{Lists, Models, Oddity, USER, open_pods, read_nodes, read_pods};

/// Columns of a pod list with times. The first seven say what a pod asks for.
pub(super) const POD_COLUMNS: &[&str] = &[
    "name",
    "cpu_milli",
    "num_gpu",
    "gpu_milli",
    "memory_mib",
    "gpu_spec",
    "qos",
    "pod_phase",
    "creation_time",
    "deletion_time",
    "scheduled_time",
];
const PHASE: usize = 7;
const CREATED: usize = 8;
const DELETED: usize = 9;
const SCHEDULED: usize = 10;

/// The times of a pod, and how it ended.
struct Times {
    created_us: u64,
    /// `None` if the pod never got a node.
    scheduled_us: Option<u64>,
    deleted_us: Option<u64>,
    /// `None` if the pod did not end by itself.
    end: Option<ActEnd>,
}

/// Reads the nodes and the lives of the pods. The machines of a `cluster` replace the nodes.
pub(crate) fn history(
    source: &str,
    lists: &Lists,
    cluster: Option<Vec<cell::Machine>>,
    options: HistoryOptions,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<History, TraceError> {
    let (nodes, pods) = lists.read(hash)?;
    let mut models = Models::default();
    let mut submissions = Submissions::new(options);
    submissions.cell.users.push(USER.to_owned());
    let listed = read_nodes(&nodes, &mut models, examiner)?;
    for node in cluster.unwrap_or(listed) {
        submissions.add_machine(node, 0);
    }
    let pods = open_pods(&pods, POD_COLUMNS)?;
    check_columns(&pods)?;
    let pods = read_pods(pods, &models, examiner, &read_times)?;
    let last_us = pods.iter().map(|(_, times)| times.last_us()).max().unwrap_or_default();
    for (number, (job, times)) in (0..).zip(pods) {
        if submissions.is_in_time(times.created_us) {
            submissions.add(job, times.submission(number, last_us));
        }
    }
    submissions.finish(source)
}

fn check_columns(pods: &Table<'_>) -> Result<(), TraceError> {
    match [PHASE, CREATED, DELETED, SCHEDULED].into_iter().find(|column| !pods.has(*column)) {
        None => Ok(()),
        Some(column) => {
            let problem = "there is no such column, and without it the pods cannot be replayed";
            Err(pods.last_place().field(pods.name(column), problem))
        }
    }
}

fn read_times(row: &Row<'_>, oddities: &mut Vec<Oddity>) -> Result<Times, TraceError> {
    let (is_pending, end) = row.parsed(PHASE, "Pending, Running, Succeeded or Failed", |text| {
        match text.to_ascii_lowercase().as_str() {
            "pending" => Some((true, None)),
            "running" => Some((false, None)),
            "succeeded" => Some((false, Some(ActEnd::Finish))),
            "failed" => Some((false, Some(ActEnd::Fail))),
            _ => None,
        }
    })?;
    let created_us = read_time(row, CREATED)?.ok_or_else(|| row.error(CREATED, "is empty"))?;
    let deleted_us = read_time(row, DELETED)?;
    let mut scheduled_us = read_time(row, SCHEDULED)?;
    if scheduled_us.is_none() && !is_pending {
        let problem = "it ran and has no scheduled_time: taken as scheduled when it was created";
        oddities.push((FindingKind::ImputedValue, problem));
        scheduled_us = Some(created_us);
    }
    if end.is_some() && deleted_us.is_none() {
        let problem = "it ended and has no deletion_time: taken to run as long as others";
        oddities.push((FindingKind::ImputedValue, problem));
    }
    let in_order = [Some(created_us), scheduled_us, deleted_us].into_iter().flatten();
    if !in_order.is_sorted() {
        let problem = "it is not created, scheduled and deleted in this order";
        oddities.push((FindingKind::TimeReversal, problem));
    }
    Ok(Times { created_us, scheduled_us, deleted_us, end })
}

fn read_time(row: &Row<'_>, column: usize) -> Result<Option<u64>, TraceError> {
    let time_us = row.whole_seconds(column)?;
    time_us.map(|us| u64::try_from(us).map_err(|_| row.error(column, "is negative"))).transpose()
}

impl Times {
    fn last_us(&self) -> u64 {
        let later = self.scheduled_us.max(self.deleted_us);
        self.created_us.max(later.unwrap_or_default())
    }

    /// Returns the way of the pod with this position in its list, which tells of nothing after
    /// `list_last_us`.
    fn submission(&self, number: u64, list_last_us: u64) -> Submission {
        let run = match (self.end, self.scheduled_us, self.deleted_us) {
            (Some(end), Some(from_us), Some(to_us)) => {
                Run::Ends { work_us: to_us.saturating_sub(from_us), end }
            }
            (None, Some(_), _) => Run::Endless,
            (Some(_), Some(_), None) => Run::Unmeasured,
            (_, None, _) => Run::Never,
        };
        let is_deleted = self.end.is_none();
        Submission {
            number,
            at_us: self.created_us,
            arrival: Arrival::FromOutside,
            run,
            killed_us: self.deleted_us.filter(|&us| is_deleted && us < list_last_us),
            last_us: self.last_us(),
        }
    }
}

#[cfg(test)]
mod tests {
    use traces_model::history::{Act, Outside, What};

    use super::*;
    use crate::testing::{LENIENT, STRICT, history_of, work_us};

    const SECOND: u64 = 1_000_000;
    const HEADER: &str = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,\
        creation_time,deletion_time,scheduled_time\n";

    /// Reads pods from their names, phases and times.
    fn read(pods: &[&str]) -> Result<History, String> {
        let row = |pod: &&str| pod.replacen(',', ",1000,512,0,0,,LS,", 1) + "\n";
        let list = format!("{HEADER}{}", pods.iter().map(row).collect::<String>());
        let nodes = "sn,cpu_milli,memory_mib,gpu,model\nn0,32000,1024,0,\n";
        history_of("openb:DIR/n.csv,DIR/p.csv", &[("n.csv", nodes), ("p.csv", &list)], STRICT)
    }

    fn findings(history: &History) -> Vec<(FindingKind, u64)> {
        history.doctor.findings.iter().map(|finding| (finding.kind, finding.count)).collect()
    }

    #[test]
    fn pods_end_by_themselves_or_are_deleted_or_stay() {
        let history = read(&[
            "done,Succeeded,5,40,10",
            "broken,Failed,6,9,8",
            "deleted,Running,7,60,7",
            "there,Running,8,90,9",
            "never,Pending,9,50,",
        ])
        .unwrap();
        assert!(!history.gangs);
        assert_eq!((history.begin_us, history.end_us), (5 * SECOND, 90 * SECOND));
        let outside = |s: u64, what| Outside { time_us: s * SECOND, what };
        let submits = (0..5).map(|pod| outside(5 + u64::from(pod), What::Submit(pod)));
        let kills = [outside(50, What::Kill(4)), outside(60, What::Kill(2))];
        assert_eq!(history.outside, submits.chain(kills).collect::<Vec<_>>());
        let acts: Vec<&[Act]> = history
            .lives
            .iter()
            .map(|life| &history.acts[life.acts.start as usize..life.acts.end as usize])
            .collect();
        let act = |s: u64, end| Act { work_us: s * SECOND, end, back_after_us: None };
        let (done, broken) = (act(30, ActEnd::Finish), act(1, ActEnd::Fail));
        // The pod that never ran is taken to run as long as the one that finished.
        assert_eq!(acts, [&[done][..], &[broken], &[], &[], &[done]]);
        let has_run: Vec<bool> = history.lives.iter().map(|life| life.has_run).collect();
        assert_eq!(has_run, [true, true, true, true, false]);
        assert_eq!(findings(&history), []);
    }

    #[test]
    fn missing_and_reversed_times_are_counted() {
        let check = |pod: &str, work_s: u64, kind: FindingKind| {
            let history = read(&[pod]).unwrap();
            assert_eq!(work_us(&history), work_s * SECOND, "{pod}");
            assert_eq!(findings(&history), [(kind, 1)], "{pod}");
        };
        check("a,Succeeded,5,40,", 35, FindingKind::ImputedValue);
        check("a,Succeeded,5,,6", 0, FindingKind::ImputedValue);
        check("a,Succeeded,5,40,50", 0, FindingKind::TimeReversal);
        check("a,Succeeded,5,40,4", 36, FindingKind::TimeReversal);
    }

    #[test]
    fn a_pod_that_was_deleted_at_once_still_came() {
        let history = read(&["a,Pending,5,5,", "b,Running,6,9,6"]).unwrap();
        let whats: Vec<What> = history.outside.iter().map(|outside| outside.what).collect();
        assert_eq!(whats, [What::Submit(0), What::Kill(0), What::Submit(1)]);
    }

    #[test]
    fn wrong_times_are_named() {
        let check = |pod: &str, expected: &str| {
            assert_eq!(read(&[pod]).unwrap_err(), format!("p.csv:2: field {expected}"), "{pod}");
        };
        check("a,Running,,9,5", "`creation_time`: is empty");
        check("a,Running,-1,9,5", "`creation_time`: is negative");
        check(
            "a,Running,1,9.0e3,5",
            r#"`deletion_time`: "9.0e3" is not a whole number of seconds"#,
        );
        check(
            "a,Gone,1,9,5",
            r#"`pod_phase`: "Gone" is not Pending, Running, Succeeded or Failed"#,
        );
    }

    #[test]
    fn a_list_without_times_cannot_be_replayed() {
        let pods = "name,cpu_milli,memory_mib,num_gpu,gpu_milli\na,1,1,0,0\n";
        let nodes = "sn,cpu_milli,memory_mib,gpu,model\nn0,32000,1024,0,\n";
        let files = [("n.csv", nodes), ("p.csv", pods)];
        let error = history_of("openb:DIR/n.csv,DIR/p.csv", &files, LENIENT).unwrap_err();
        let problem = "there is no such column, and without it the pods cannot be replayed";
        assert_eq!(error, format!("p.csv:1: field `pod_phase`: {problem}"));
    }
}
