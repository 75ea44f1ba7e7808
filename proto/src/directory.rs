//! The services of a cell, and where their tasks listen.
//!
//! Names of ports and hosts are sent as texts, which never fail: one odd job must not end everybody's watch.

use cell::directory::{Endpoint, GoneService, News, Scope, Service, ServiceNews, ServicePort};

use crate::field::{List, Names, Ports, Text, message};
use crate::status::Consistency;
use crate::wire;

/// Request for services.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServicesQuery {
    /// The services that are asked for.
    pub scope: Scope,
    /// Whether changes and signs of life follow the whole.
    pub follow: bool,
    /// Required consistency of the whole.
    pub consistency: Consistency,
}

message!(ServicesQuery = wire::ServicesRequest { scope, follow, consistency });
message!(Scope = wire::Scope { is_all, has_public, users: Names, names: Names });
message!(
    News = wire::News {
        cell: Text,
        index,
        is_mass_loss,
        is_whole,
        has_more,
        services: List,
        gone: List
    }
);
message!(ServiceNews = wire::ServiceNews { service, gone: List });
message!(GoneService = wire::GoneService { user, job });
message!(
    Service = wire::Service {
        user,
        job,
        name,
        ports: List,
        has_affinity,
        is_headless,
        count,
        endpoints: List
    }
);
message!(ServicePort = wire::ServicePort { name: Text, number, fixed, public });
message!(
    Endpoint = wire::Endpoint {
        index,
        incarnation,
        host: Text,
        ports: Ports,
        is_serving,
        is_terminating,
        is_unsure
    }
);
