//! What a job that has no job file takes from its submitter and from the cell: name, priority, directory and environment.

use std::collections::BTreeMap;

use cell::live::view::{Filter, QuotaStatus};
use cell::live::{Done, ExtendedSettings, Op, Rejected};
use cell::spec::JobSpec;
use cell::{Band, MilliCpu, Priority};
use client::{Client, Error, Session};
use serde::Serialize;

use crate::failure::Failure;

/// Variables that describe the submitter's session or task, and would be wrong in another one. A `*` stands for any end.
const NOT_EXPORTED: [&str; 20] = [
    "BORG*",
    "SLURM*",
    "SSH_*",
    "XDG_RUNTIME_DIR",
    "XDG_SESSION_*",
    "DBUS_*",
    "HOME",
    "USER",
    "TMPDIR",
    "PWD",
    "OLDPWD",
    "SHLVL",
    "_",
    "CUDA_VISIBLE_DEVICES",
    "NVIDIA_VISIBLE_DEVICES",
    "RANK",
    "LOCAL_RANK",
    "WORLD_SIZE",
    "MASTER_ADDR",
    "MASTER_PORT",
];

/// Returns the variables that a job inherits.
pub(crate) fn environment() -> BTreeMap<String, String> {
    let is_own = |name: &str| {
        NOT_EXPORTED
            .iter()
            .any(|it| it.strip_suffix('*').map_or(name == *it, |first| name.starts_with(first)))
    };
    let all = std::env::vars_os().filter_map(|(name, value)| {
        let pair = name.to_str().zip(value.to_str());
        if pair.is_none() {
            crate::output::note(&format!(
                "the variable {} is not UTF-8, and is left out",
                name.display()
            ));
        }
        pair.map(|(name, value)| (name.to_owned(), value.to_owned()))
    });
    all.filter(|(name, _)| !is_own(name)).collect()
}

/// Returns a shell that passes these variables on. Others than bash drop its exported functions, such as `module`.
pub(crate) fn shell_for(environment: &BTreeMap<String, String>) -> &'static str {
    if environment.keys().any(|it| it.starts_with("BASH_FUNC_")) { "/bin/bash" } else { "/bin/sh" }
}

/// Returns the working directory.
pub(crate) fn directory() -> Result<String, Failure> {
    let path = std::env::current_dir()
        .map_err(|error| Failure::BadInput(format!("the working directory: {error}")))?;
    let text = path.into_os_string().into_string();
    text.map_err(|path| {
        Failure::BadInput(format!("the working directory {} is not UTF-8", path.display()))
    })
}

/// Returns the priority that was `asked` for; or the lowest of the batch band if the user may have it, and else the highest
/// of the free band.
pub(crate) async fn priority(
    asked: Option<u16>,
    user: &str,
    client: &mut Client,
) -> Result<u16, Failure> {
    if let Some(priority) = asked {
        return Ok(priority);
    }
    let filter = Filter { user: Some(user.to_owned()), ..Filter::default() };
    let ((quotas, _), cell) =
        (client.list::<QuotaStatus>(&filter, usize::MAX).await?, client.cell().await?);
    let is_valid = |it: &QuotaStatus| {
        it.band == Band::Batch
            && it.granted.is_some()
            && it.until.is_none_or(|until| cell.now < until)
    };
    let is_paid = !cell.settings.needs_quota || quotas.iter().any(is_valid);
    let mut named = client.extended().await?.map(|it| it.settings).unwrap_or_default();
    named.retain(|name, _| name.starts_with("priority_max"));
    let most = ExtendedSettings::default().with(&named).unwrap_or_default().priority_max_of(user);
    Ok(most.min(Priority::FREE_MAX.get() + u16::from(is_paid)))
}

/// Returns the CPU that a user's jobs of this priority may ask for together; `None` if they need no quota.
pub(crate) async fn cpu_quota(
    priority: u16,
    user: &str,
    client: &mut Client,
) -> Result<Option<MilliCpu>, Failure> {
    let band = Priority::new(priority).map_or(Band::Free, Priority::band);
    if band == Band::Free || !client.cell().await?.settings.needs_quota {
        return Ok(None);
    }
    let filter = Filter { user: Some(user.to_owned()), ..Filter::default() };
    let (quotas, _) = client.list::<QuotaStatus>(&filter, usize::MAX).await?;
    let granted = quotas.iter().find(|quota| quota.band == band).and_then(|quota| quota.granted);
    Ok(Some(MilliCpu(granted.map_or(0, |amounts| amounts.cpu_milli))))
}

/// Makes the failure for a job with a wrong field. Its user has not written `container.env`, and needs to know what that is.
fn refused(source: &str, field: &str, message: &str) -> Failure {
    let hint = if field.starts_with("container.env") {
        "; these are your variables: unset some, or give a script --export=NONE"
    } else {
        ""
    };
    Failure::BadInput(format!("{source}: {message}{hint}"))
}

/// Checks a job that was put together here. `source` names it in messages.
pub(crate) fn checked(source: &str, job: &impl Serialize) -> Result<Box<JobSpec>, Failure> {
    jobfile::generated_job(&serde_json::json!(job).to_string())
        .map(Box::new)
        .map_err(|refusal| refused(source, &refusal.field, &refusal.message))
}

/// Submits a job, and returns its name and number. If a job has its name, ended or not, that gets a number.
pub(crate) async fn submit(
    source: &str,
    mut spec: Box<JobSpec>,
    client: &mut Client,
) -> Result<(String, u64), Failure> {
    let (wanted, mut session) = (spec.name.clone(), Session::open(client, &spec.user).await?);
    let mut is_taken = match session.client().job(&wanted).await {
        Err(Error::Rejected(Rejected::Unknown { .. })) => false,
        found => found.map(|_| true)?,
    };
    loop {
        if is_taken {
            // Each try adds to the log, so the next one has another name.
            spec.name = format!("{wanted}-{}", session.client().cell().await?.index);
        }
        match session.change(Op::Submit { spec: spec.clone(), is_alloc_set: false }).await {
            Ok(Done::Job { uid, .. }) => return Ok((spec.name, uid)),
            Ok(_) => return Err(client::wrong_answer().into()),
            Err(Error::Rejected(Rejected::NameTaken(_))) => is_taken = true,
            Err(Error::Rejected(ref rejected @ Rejected::Invalid { ref field, .. })) => {
                return Err(refused(source, field, &rejected.to_string()));
            }
            Err(error) => return Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::checked;

    fn refusal(name: &str, ram: &str, variables: &Value) -> String {
        let job = json!({
            "name": name,
            "priority": 0,
            "limit": { "ram": ram },
            "run": { "command": ["true"] },
            "container": { "env": variables },
        });
        checked("job.sh", &job).unwrap_err().to_string()
    }

    #[test]
    fn only_a_mistake_in_the_variables_gets_the_hint_about_them() {
        for variables in [json!({ "A=B": "x" }), json!({ "A": ["x"] })] {
            let message = refusal("web", "1GiB", &variables);
            assert!(message.starts_with("job.sh: "), "{message}");
            assert!(message.ends_with("--export=NONE"), "{message}");
        }

        let message = refusal("container.env", "32", &json!({}));
        assert!(message.starts_with("job.sh: job container.env: field `"), "{message}");
        assert!(!message.contains("--export=NONE"), "{message}");
    }
}
