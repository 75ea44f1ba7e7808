//! Jobs that a program has written. The user never sees their text, so a message names no line.

use cell::JobKind;
use cell::spec::JobSpec;

use crate::file::check_ranges;
use crate::{FieldFault, Place, Words, contents, runs};

/// Why a generated job is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// Path of the wrong field, such as `limit.ram`. It is empty if the mistake is in no field.
    pub field: String,
    /// The mistake in one line for people, which names the field too.
    pub message: String,
}

/// Reads the first job of a generated text by the rules of job files.
///
/// # Errors
/// If the text holds no valid job, or if no real machine could run the job.
pub fn generated_job(text: &str) -> Result<JobSpec, Refusal> {
    let contents = contents(text, Words::AsYaml)
        .map_err(|FieldFault { field, fault }| Refusal { field, message: fault.problem })?;
    let Some(job) = contents.jobs.into_iter().next() else {
        return Err(Refusal { field: String::new(), message: "there is no job".to_owned() });
    };

    let spec = job.spec;
    match check_ranges(&spec, JobKind::Job).and_then(|()| runs::check(&spec, JobKind::Job)) {
        Ok(()) => Ok(spec),
        Err(error) => {
            let place = Place::Named(format!("job {}", spec.name));
            Err(Refusal { field: error.field.clone(), message: place.message(error) })
        }
    }
}
