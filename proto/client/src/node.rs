//! Connects to a machine's borglet, for what only the machine knows: usage, logs, commands inside tasks.

use std::sync::Arc;
use std::time::Duration;

use callers::{Connector, Server};
use cell::live::view::MachineStatus;
use proto::limits::MESSAGE_BYTES_MAX;
use proto::wire::node_client::NodeClient;
use tonic::transport::{Channel, Endpoint};

/// gRPC client of a borglet.
pub type Node = NodeClient<Channel>;

/// Maximum time to connect to a borglet.
const CONNECT_MAX: Duration = Duration::from_secs(2);

/// Time without a sign of life after which a borglet is asked for one, and then the time that it has for
/// that. A machine that loses its power or its network says no goodbye.
const SILENT_MAX: Duration = Duration::from_secs(5);

/// Reason why there is no connection to a borglet.
#[derive(Debug, thiserror::Error)]
pub enum Unconnected {
    /// The master has no usable address.
    #[error("the address of machine {name} is {address:?} and not HOST:PORT")]
    Address {
        /// Name of the machine.
        name: String,
        /// Its address.
        address: String,
    },
    /// Nobody answers there.
    #[error("the borglet of machine {name} does not answer at {address}: {why}")]
    Silent {
        /// Name of the machine.
        name: String,
        /// Its address.
        address: String,
        /// Error of the connection.
        why: String,
    },
}

/// Connects to the borglet of a machine.
///
/// # Errors
/// If that borglet cannot be reached.
pub async fn connect(machine: &MachineStatus, connector: &Connector) -> Result<Node, Unconnected> {
    let (name, address) = (machine.name.clone(), machine.address.clone());
    let Ok(endpoint) = Endpoint::from_shared(format!("http://{address}")) else {
        return Err(Unconnected::Address { name, address });
    };
    let endpoint = endpoint
        .connect_timeout(CONNECT_MAX)
        .http2_keep_alive_interval(SILENT_MAX)
        .keep_alive_timeout(SILENT_MAX);
    let borglet = Server::Machines(Arc::new([name.clone()].into()));
    let channel = endpoint.connect_with_connector(connector.to(borglet)).await;
    let channel = channel.map_err(|error| {
        let source = std::error::Error::source(&error).map(ToString::to_string);
        Unconnected::Silent { name, address, why: source.unwrap_or_else(|| error.to_string()) }
    })?;
    Ok(NodeClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX))
}
