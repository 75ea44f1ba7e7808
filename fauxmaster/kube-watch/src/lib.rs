//! Follows the objects of a Kubernetes cluster. It only lists and watches.
//!
//! - This file finds the cluster as `kubectl` does, and runs the watches on a thread of their own.
//! - `login`: kubeconfigs and credentials.
//! - `session`: the login that all watches share.
//! - `proxy`: whether a proxy is used.
//! - `follow`: the list and the watch of one kind, and how they recover.
//! - `busy`: the answers of a busy server.
//! - `object`: parsing an object.

mod busy;
mod follow;
mod login;
mod object;
mod proxy;
mod session;

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, SystemTime};

use kube::Config;
use kube::config::KubeConfigOptions;
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};
use warnings::problem;

use self::follow::Follower;
use self::session::Session;

/// The maximum number of updates that wait for their receiver. With more, the watches pause.
const BACKLOG_MAX: usize = 256;

/// A kind of object, as the API's paths name it.
#[derive(Clone, Copy, Debug)]
pub struct Resource {
    /// Such as `v1` or `policy/v1`.
    pub api_version: &'static str,
    /// Such as `pods`.
    pub plural: &'static str,
    /// How long a busy server or a slow login may delay the renewal of the watch before the watch counts as lost.
    pub delay_max: Duration,
}

/// News about one of the resources.
#[derive(Debug)]
pub struct Update {
    /// The position of the resource among those that are watched.
    pub resource: usize,
    /// What has happened.
    pub change: Change,
}

/// What has happened to a resource.
#[derive(Debug)]
pub enum Change {
    /// All objects follow.
    ListBegins,
    /// An object that was not in the list is gone.
    ListEnds,
    /// An object is new, has changed, or is listed.
    Seen(Value),
    /// An object is gone.
    Deleted(Value),
    /// The watch has begun, or works again.
    Watching,
    /// The server is too busy for the first list or watch, which is tried again without a limit.
    Busy {
        /// The server's answer.
        cause: String,
    },
    /// The watch has failed or is too late, and is tried again.
    Lost {
        /// The time of the last contact.
        since: SystemTime,
        /// The error.
        cause: String,
    },
    /// The first list or watch has failed, and is not tried again.
    Failed(anyhow::Error),
}

/// A cluster that has not been contacted yet.
pub struct Cluster {
    /// The name of the context in the kubeconfig.
    pub context: String,
    /// The address of the API server.
    pub server: String,
    config: Config,
    runtime: Runtime,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Cluster").field("context", &self.context).finish_non_exhaustive()
    }
}

impl Cluster {
    /// Reads a kubeconfig, by default that of `kubectl`. A pod without one uses its service account.
    ///
    /// # Errors
    /// If there is no such file or context.
    pub fn find(path: Option<&Path>, context: Option<&str>) -> anyhow::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let is_set = |name| std::env::var_os(name).is_some();
        let (context, config) = match login::read_kubeconfig(path) {
            Err(_)
                if path.is_none()
                    && context.is_none()
                    && !is_set("KUBECONFIG")
                    && is_set("KUBERNETES_SERVICE_HOST") =>
            {
                ("in-cluster".to_owned(), Config::incluster()?)
            }
            file => {
                let file = file?;
                let context = context
                    .map(str::to_owned)
                    .or_else(|| file.current_context.clone())
                    .ok_or_else(|| {
                    problem!(
                        MissingOption,
                        "the kubeconfig has no current context: add {--context}"
                    )
                })?;
                let names = Vec::from_iter(file.contexts.iter().map(|known| known.name.as_str()));
                anyhow::ensure!(
                    names.contains(&context.as_str()),
                    "the kubeconfig has no context `{context}`, only: {}",
                    names.join(", ")
                );
                let options = KubeConfigOptions {
                    context: Some(context.clone()),
                    ..KubeConfigOptions::default()
                };
                let has_own_proxy = proxy::is_in_kubeconfig(&file, &context);
                let mut config =
                    runtime.block_on(Config::from_custom_kubeconfig(file, &options))?;
                if !has_own_proxy {
                    proxy::skip_for_loopback(&mut config);
                }
                (context, config)
            }
        };
        Ok(Self { context, server: login::server(&config), config, runtime })
    }

    /// Logs in, and follows some resources in all namespaces until the receiver is dropped.
    ///
    /// # Errors
    /// If the credentials cannot be loaded.
    pub fn watch(self, resources: &[Resource]) -> anyhow::Result<Receiver<Update>> {
        let Self { config, runtime, .. } = self;
        let client = runtime.block_on(async { login::log_in(&config) })?;
        let (sender, receiver) = sync_channel(BACKLOG_MAX);
        let session = Arc::new(Session::new(config, client));
        let follower = |(position, &resource)| {
            runtime.block_on(Follower::new(
                resource,
                position,
                Arc::clone(&session),
                sender.clone(),
            ))
        };
        let followers: Vec<Follower> = resources.iter().enumerate().map(follower).collect();
        std::thread::spawn(move || {
            runtime
                .block_on(futures_util::future::join_all(followers.into_iter().map(Follower::run)))
        });
        Ok(receiver)
    }
}
