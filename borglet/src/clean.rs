//! `borglet clean`: removes what a borglet that no longer runs has left on its machine.

use std::path::Path;

use crate::cgroup::{Hierarchy, Unusable};
use crate::config::Place;
use crate::container::{self, Cri, Settings};
use crate::folder::Folder;
use crate::names;
use crate::secrets::Secrets;

/// Ends the proxy and every task of a machine, and removes its control groups and copies of secrets.
/// `cri` is the runtime's socket.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(place: &Place, cri: &Path) -> anyhow::Result<()> {
    let place =
        &Place { name: place.name.clone().or(Folder::machine_of(&place.data)?), ..place.clone() };
    let machine = place.machine()?;
    let folder = Folder::open(&place.data, &machine)?;
    names::proxy::end(&place.data).await;
    let may_lack = place.data.join("unenforced").exists();
    let opened = Hierarchy::open_or_do_without(&machine, place, may_lack).map(|(it, _)| it);
    let hierarchy = match opened {
        // The borglet of this folder never started, because another borglet has its name: the
        // control groups are that one's.
        Err(Unusable::Taken(_)) if folder.records()?.is_empty() => return Ok(()),
        opened => opened?,
    };
    // The runtime has groups inside those of its tasks, and would keep their pods for ever.
    if folder
        .records()?
        .iter()
        .any(|it| it.task.container.as_ref().is_some_and(|it| it.image.is_some()))
    {
        let removed = Cri::new(cri, &machine, &Settings::default())?.remove_all(&place.data).await;
        if let Err(error) = removed {
            tracing::warn!(
                error,
                "cannot remove the pods of tasks; --cri names the runtime's socket"
            );
        }
    }
    for name in hierarchy.names()? {
        let group = hierarchy.group(&name);
        group.end()?;
        container::remove_groups(&group)?;
    }
    hierarchy.remove()?;
    for record in folder.records()? {
        // Without cgroups, only the records tell which tasks there are.
        hierarchy.group(&record.group).end()?;
        folder.forget(record.task.incarnation)?;
    }
    Secrets::remove_all(&place.data)
}
