//! Translation of one service to one job.
//!
//! In: a service and its project. Out: the job's fields without defaults, and findings. Each module
//! translates one group of fields; `rest` says what becomes of all that no other has read.

mod binds;
mod environment;
mod guess;
mod health;
mod life;
mod limits;
mod names;
mod placement;
mod ports;
mod program;
mod rest;
mod volumes;

use serde_json::Value;

pub(crate) use self::environment::looks_secret;
pub(crate) use self::guess::guess_ports;
pub(crate) use self::names::{aliases, host_name, link};
pub(crate) use self::ports::Ports;
pub(crate) use self::volumes::{Mount, absolute};
use crate::draft::Head;
use crate::project::{Project, Service};
use crate::{Error, Finding};

type Draft<'a> = crate::draft::Draft<'a, Project<'a>, Service<'a>>;

pub(crate) fn translate<'a>(
    project: &'a Project<'a>,
    service: &'a Service<'a>,
) -> Result<(Value, Vec<Finding>), Error> {
    let head = Head { name: &service.job, group: project.name, priority: project.options.priority };
    let mut draft = Draft::new(project, service, service.node, head);
    program::translate(&mut draft)?;
    environment::translate(&mut draft)?;
    // Ports, volumes and updates look at the count, which placement sets.
    placement::translate(&mut draft)?;
    life::translate(&mut draft)?;
    ports::translate(&mut draft);
    names::translate(&mut draft)?;
    volumes::translate(&mut draft)?;
    life::order(&mut draft)?;
    health::translate(&mut draft)?;
    limits::translate(&mut draft)?;
    crate::unread::report(&rest::TABLES, service.node, &mut draft.findings);
    Ok((draft.job, draft.findings))
}
