//! Machines: capacity, attributes, failure domains and installed packages.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::constraint::Attributes;
use crate::resources::Capacity;

/// A machine of a cell.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// Name, unique in the cell.
    pub name: String,
    /// Resources of the machine.
    pub capacity: Capacity,
    /// Attributes that constraints refer to.
    pub attributes: Attributes,
    /// Rack, if known.
    pub rack: Option<String>,
    /// Power domain, if known.
    pub power: Option<String>,
    /// Packages already installed before anything is placed (Borg §3.2: package locality).
    pub packages: BTreeSet<String>,
}

impl Machine {
    /// The attributes that may hold a machine's type: our own, that of Alibaba's GPU traces, and Google's.
    pub const TYPE_ATTRIBUTES: [&str; 3] = ["type", "gpu_model", "platform"];

    /// Returns its type; empty if it has none.
    #[must_use]
    pub fn machine_type(&self) -> &str {
        Self::TYPE_ATTRIBUTES
            .iter()
            .find_map(|&it| self.attributes.get(it))
            .map_or("", String::as_str)
    }

    /// Returns the machine's failure domain of this kind. A machine without one shares its failures
    /// with no other machine.
    #[must_use]
    pub fn domain(&self, kind: DomainKind) -> Option<&str> {
        match kind {
            DomainKind::Machine => Some(&self.name),
            DomainKind::Rack => self.rack.as_deref(),
            DomainKind::Power => self.power.as_deref(),
        }
    }
}

/// A kind of failure domain: things that fail together (Borg §4).
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum DomainKind {
    /// A single machine.
    Machine,
    /// Machines behind one top-of-rack switch.
    Rack,
    /// Machines on one power feed.
    Power,
}

impl DomainKind {
    /// Returns the name in lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Machine => "machine",
            Self::Rack => "rack",
            Self::Power => "power",
        }
    }
}
