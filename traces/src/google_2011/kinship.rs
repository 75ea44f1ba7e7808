//! Finds jobs that end because another one ended, such as the workers of a controller, and jobs of
//! the same name.
//!
//! The trace has no column for it. But 83 % of its killed jobs die within 10 ms of the end of
//! another job of the same user, and the same test a minute earlier finds none. So the parent of a
//! killed job is the job of that user whose FINISH or FAIL is the latest in the 10 ms up to the KILL.

use foldhash::{HashMap, HashMapExt};
use traces_model::error::TraceError;
use traces_model::events::TaskEventKind;
use traces_model::examiner::Examiner;
use traces_model::keys::TimeUs;
use traces_model::kinship::Kinship;
use traces_tables::input::InputHash;
use traces_tables::progress::Step;

use super::event;
use super::tables::Part;

/// Longest time between the end of a parent and that of its children.
const LAG_US_MAX: TimeUs = 10_000;

/// Reads the table `job_events` up to a time.
pub(super) fn read(
    parts: &[Part],
    until: TimeUs,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Kinship, TraceError> {
    let mut ends: HashMap<Option<String>, Vec<(TimeUs, u64)>> = HashMap::new();
    let mut kills = Vec::new();
    let mut number_of: HashMap<String, usize> = HashMap::new();
    let mut kinship = Kinship::default();
    for part in Step::through("reading job_events", parts.iter()) {
        let file = part.read(hash)?;
        examiner.open(&file.label);
        let mut events = event::job_events(&file)?;
        for event in &mut events {
            let Some(event) = examiner.admit(event)? else { continue };
            if event.time > until {
                break;
            }
            kinship.classes.extend(event.class.map(|class| (event.job, class)));
            if let Some(name) = event.name.clone() {
                let next = number_of.len();
                kinship.add(event.job, Some(*number_of.entry(name).or_insert(next)), None);
            }
            match event.kind {
                TaskEventKind::Finish | TaskEventKind::Fail => {
                    ends.entry(event.user).or_default().push((event.time, event.job));
                }
                TaskEventKind::Kill => kills.push(event),
                TaskEventKind::Submit
                | TaskEventKind::Schedule
                | TaskEventKind::Evict
                | TaskEventKind::Lost
                | TaskEventKind::UpdatePending
                | TaskEventKind::UpdateRunning => {}
            }
        }
        events.report(examiner);
    }
    ends.values_mut().for_each(|ends| ends.sort_unstable());
    for kill in kills {
        let Some(ends) = ends.get(&kill.user) else { continue };
        let before = ends.partition_point(|&(time, _)| time <= kill.time);
        let near = ends[..before].iter().rev();
        let near = near.take_while(|(time, _)| kill.time - time <= LAG_US_MAX);
        if let Some(&(_, parent)) = near.into_iter().find(|(_, job)| *job != kill.job) {
            kinship.add(kill.job, None, Some(parent));
        }
    }
    Ok(kinship)
}
