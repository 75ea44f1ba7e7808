//! Makes a gang of each recorded job, with a row for each of its roles.

use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_model::submissions::Run;

use super::recorded::{Job, Recorded, Role};
use crate::jobs::{JobRow, Jobs, components};

pub(super) fn of(recorded: Recorded, examiner: &mut Examiner) -> Jobs {
    let Recorded { jobs: recorded_jobs, job_file, role_file, has_instances } = recorded;
    // An instance is a container, which cannot span machines.
    let mut jobs = Jobs::new(role_file, false);
    jobs.has_waits = true;
    let mut maker = Maker { jobs, has_instances, examiner };
    for job in recorded_jobs {
        maker.add_job(&job, &Place { file: job_file.clone(), line: job.line });
    }
    maker.jobs
}

struct Maker<'a> {
    jobs: Jobs,
    has_instances: bool,
    examiner: &'a mut Examiner,
}

impl Maker<'_> {
    fn add_job(&mut self, job: &Job, place: &Place) {
        let has_started = job.roles.iter().any(|role| start_us(role).is_some());
        let mut rows: Vec<JobRow> =
            job.roles.iter().filter_map(|role| self.row(job, role, has_started)).collect();
        // The first row of a gang has its recorded start.
        rows.sort_by_key(|row| row.start);

        let mut remark = |kind, jobs| {
            self.examiner.remark(kind, jobs, place, || format!("job {}", job.name));
        };
        let Some(first) = rows.first() else {
            return remark(FindingKind::MissingValue, "jobs without a usable role, left out");
        };
        let Some(submit_us) = job.submit_us.or(first.start) else {
            return remark(FindingKind::MissingValue, "jobs without any start time, left out");
        };
        if job.submit_us.is_none() {
            let jobs = "jobs without a submission time, which arrive when their first role started";
            remark(FindingKind::ImputedValue, jobs);
        }

        let user = self.jobs.users.number(job.user.as_deref());
        let gpu_type = components::shared_gpu_type(&rows.iter().collect::<Vec<_>>());
        let is_component = rows.len() > 1;
        let mut service = 0;
        if is_component {
            service = u32::try_from(self.jobs.services.all.len()).expect("a table has fewer rows");
            self.jobs.services.all.push(job.name.clone());
        }
        for row in rows {
            let submit = Some(submit_us);
            let gpu_type = gpu_type.clone();
            self.jobs.rows.push(JobRow { user, submit, gpu_type, service, is_component, ..row });
        }
    }

    /// Returns the row of a role, without what it shares with the other roles; `None` if the role is left out.
    fn row(&mut self, job: &Job, role: &Role, has_job_started: bool) -> Option<JobRow> {
        let place = Place { file: self.jobs.file.clone(), line: role.line };
        let mut remark = |kind, roles| {
            self.examiner
                .remark(kind, roles, &place, || format!("{} of job {}", role.name, job.name));
        };

        let has_request = role.milli_cpu.is_some() && role.ram.is_some();
        let Some(tasks) = role.instance_count.filter(|&count| count > 0 && has_request) else {
            let roles = "roles without instances, or without a request for CPU or memory, left out";
            remark(FindingKind::MissingValue, roles);
            return None;
        };

        let start = start_us(role);
        if start.is_none() && has_job_started {
            // The rest of the gang would wait for it.
            remark(
                FindingKind::MissingValue,
                "roles that never started although their job did, left out",
            );
            return None;
        }
        if self.has_instances && start.is_some() && role.first_instance_start_us.is_none() {
            let roles = "roles without a started instance, which run from their own start time";
            remark(FindingKind::ImputedValue, roles);
        }

        let end = role.end_us.or(role.last_instance_end_us).or(job.end_us);
        let duration = end.zip(start).and_then(|(end, start)| end.checked_sub(start));
        if duration.is_some() && role.end_us.is_none() {
            let roles =
                "roles without an end time, which end with their last instance or else their job";
            remark(FindingKind::ImputedValue, roles);
        }
        if duration.is_none() && start.is_some() && end.is_some() {
            remark(
                FindingKind::TimeReversal,
                "roles that end before they start, whose run time is unknown",
            );
        }

        Some(JobRow {
            start,
            end,
            duration,
            otherwise: if start.is_some() { Run::Unmeasured } else { Run::Never },
            has_failed: role.has_failed,
            milli_cpu: role.milli_cpu,
            ram: role.ram,
            milli_gpu: role.milli_gpu,
            gpu_type: job.gpu_type.clone(),
            tasks,
            is_gang: Some(true),
            ..JobRow::new(role.line, job.name.clone())
        })
    }
}

/// Returns when a role began to run. Its instances may have waited for machines after the role's own start.
fn start_us(role: &Role) -> Option<u64> {
    role.first_instance_start_us.or(role.start_us)
}
