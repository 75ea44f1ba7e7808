//! The messages between kube-scheduler and an extender with `nodeCacheCapable`.
//!
//! Source: `k8s.io/kube-scheduler/extender/v1`. Its types have no JSON tags, so the keys are Go's field names.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The two calls that the extender takes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Verb {
    Filter,
    Preempt,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Arguments {
    pod: Pod,
    node_names: Option<Vec<String>>,
    node_name_to_meta_victims: Option<BTreeMap<String, Victims>>,
}

/// The pod's spec comes from the watch.
#[derive(Deserialize)]
struct Pod {
    metadata: Metadata,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    namespace: String,
    name: String,
    uid: String,
    resource_version: Option<String>,
}

/// The pods that kube-scheduler would evict from one node.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Victims {
    #[serde(rename = "Pods")]
    pub pods: Vec<Victim>,
    #[serde(rename = "NumPDBViolations", default)]
    pub budget_violation_count: i64,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Victim {
    #[serde(rename = "UID")]
    pub uid: String,
}

/// A call of kube-scheduler about one pod.
#[derive(Debug)]
pub(crate) struct Question {
    pub uid: String,
    /// `NAMESPACE/NAME`.
    pub path: String,
    /// The pod's `resourceVersion`; 0 if that is not a number.
    pub version: u64,
    pub offer: Offer,
}

#[derive(Debug)]
pub(crate) enum Offer {
    /// The nodes on which the pod fits.
    Nodes(Vec<String>),
    /// The nodes on which the pod fits after a preemption.
    Preemptions(BTreeMap<String, Victims>),
}

impl Question {
    pub(crate) fn parse(verb: Verb, body: &[u8]) -> Result<Self, String> {
        let arguments: Arguments = serde_json::from_slice(body)
            .map_err(|error| format!("this is not a call of kube-scheduler: {error}"))?;
        let offer = match verb {
            Verb::Filter => arguments.node_names.map(Offer::Nodes),
            Verb::Preempt => arguments.node_name_to_meta_victims.map(Offer::Preemptions),
        };
        let Metadata { namespace, name, uid, resource_version } = arguments.pod.metadata;
        Ok(Self {
            uid,
            path: format!("{namespace}/{name}"),
            version: resource_version.and_then(|text| text.parse().ok()).unwrap_or(0),
            offer: offer.ok_or("the call has no node names: set `nodeCacheCapable: true` in kube-scheduler's configuration")?,
        })
    }

    /// Returns the answer that keeps some of the offered nodes, or with `None` all of them.
    pub(crate) fn answer(&self, kept: Option<&[String]>) -> Value {
        match &self.offer {
            Offer::Nodes(all) => json!({"NodeNames": kept.unwrap_or(all)}),
            Offer::Preemptions(all) => {
                let left =
                    all.iter().filter(|(node, _)| kept.is_none_or(|kept| kept.contains(node)));
                json!({"NodeNameToMetaVictims": BTreeMap::from_iter(left)})
            }
        }
    }
}
