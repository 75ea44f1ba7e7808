//! The options that choose a running cluster, and the watches of its objects.

use std::path::PathBuf;

#[derive(clap::Args, Debug)]
pub(crate) struct ConnectionArgs {
    /// Kubeconfig file [default: the one that kubectl uses].
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Context in the kubeconfig [default: the current context].
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
}

#[cfg(feature = "kube-client")]
impl ConnectionArgs {
    /// Tells the user which cluster is meant, logs in, and begins to watch all kinds that a recording has.
    pub(crate) fn watch(
        &self,
        tell: &dyn Fn(&str),
    ) -> anyhow::Result<std::sync::mpsc::Receiver<kube_watch::Update>> {
        use kube_watch::{Cluster, Resource};
        use traces::kube::RECORDED_KINDS;

        let cluster = Cluster::find(self.kubeconfig.as_deref(), self.context.as_deref())?;
        tell(&format!("context {}, server {}", cluster.context, cluster.server));
        cluster.watch(&RECORDED_KINDS.map(|kind| Resource {
            api_version: kind.api_version,
            plural: kind.plural,
            delay_max: delay_max(kind.name),
        }))
    }
}

/// Returns how late the changes of a kind may arrive before its watch counts as lost.
#[cfg(feature = "kube-client")]
fn delay_max(kind: &str) -> std::time::Duration {
    use std::time::Duration;

    match kind {
        // A recording dates a change by its arrival, and a policy scores by these two kinds. The limit still allows for a
        // login plugin that takes 2.5 s for each of the seven watches in turn.
        "Pod" | "Node" => Duration::from_secs(20),
        // The other kinds rarely change. By default, Kubernetes keeps the history of changes for this long.
        _ => Duration::from_mins(5),
    }
}
