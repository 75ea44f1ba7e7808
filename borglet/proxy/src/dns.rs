//! Serves the zone by UDP and TCP.
//!
//! Hickory reads and writes all messages, and serves TCP.

mod ready;
mod udp;

use std::io;
use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;

use hickory_server::Server;
use hickory_server::net::runtime::Time;
use hickory_server::proto::op::{
    Edns, Header, HeaderCounts, Message, MessageType, Metadata, OpCode, ResponseCode,
};
use hickory_server::server::{Request, RequestHandler, ResponseHandler, ResponseInfo};
use hickory_server::zone_handler::MessageResponseBuilder;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::Settings;
use crate::zone::Zone;

/// Size of the largest message by UDP: what the smallest packet of IPv6 holds.
const UDP_BYTES_MAX: u16 = 1232;

/// Time after which an idle connection is closed.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// The zone; `None` before the first directory.
type Newest = watch::Receiver<Option<Arc<Zone>>>;

#[derive(Debug, Default)]
pub(crate) struct Dns {
    zone: watch::Sender<Option<Arc<Zone>>>,
    is_listening: bool,
    tells_readiness: bool,
}

impl Dns {
    /// Begins to listen, if there is an address and that has not happened yet.
    pub(crate) async fn listen(&mut self, settings: &Settings) -> Result<(), String> {
        if let Some(at) = settings.dns.filter(|_| !self.is_listening) {
            let opened =
                TcpListener::bind(at).await.and_then(|tcp| self.serve(UdpSocket::bind(at)?, tcp));
            opened.map_err(|error| format!("cannot open {at} for DNS: {error}"))?;
        }
        if let Some(at) = settings.dns_ready.filter(|_| !self.tells_readiness) {
            let listener = TcpListener::bind(at)
                .await
                .map_err(|error| format!("cannot open {at} for --dns-ready: {error}"))?;
            tokio::spawn(ready::serve(listener, self.zone.subscribe()));
            self.tells_readiness = true;
        }
        Ok(())
    }

    fn serve(&mut self, udp: UdpSocket, tcp: TcpListener) -> io::Result<()> {
        udp::serve(udp, self.zone.subscribe())?;
        let mut server = Server::new(ByTcp(self.zone.subscribe()));
        server.register_listener(tcp, IDLE_MAX, 32);
        tokio::spawn(async move { server.block_until_done().await });
        self.is_listening = true;
        Ok(())
    }

    pub(crate) fn answer_from(&self, zone: Zone) {
        self.zone.send_replace(Some(Arc::new(zone)));
    }
}

/// Returns the reply to a message, and how long it may be by UDP; `None`: the message is no request.
fn reply(zone: &Newest, bytes: &[u8]) -> Option<(Message, u16)> {
    let request = Message::from_vec(bytes)
        .ok()
        .filter(|it| it.metadata.message_type == MessageType::Query)?;
    let mut reply = Message::response(request.metadata.id, request.metadata.op_code);
    reply.metadata = Metadata::response_from_request(&request.metadata);
    reply.queries.clone_from(&request.queries);
    if request.edns.is_some() {
        reply.edns.insert(Edns::new()).set_max_payload(UDP_BYTES_MAX);
    }
    let zone = zone.borrow().clone();
    let code = &mut reply.metadata.response_code;
    match (zone, &request.queries[..]) {
        _ if request.metadata.op_code != OpCode::Query => *code = ResponseCode::NotImp,
        _ if request.version() > 0 => *code = ResponseCode::BADVERS,
        (Some(zone), [query]) => zone.answer(query, &mut reply),
        (None, [_]) => *code = ResponseCode::ServFail,
        _ => *code = ResponseCode::FormErr,
    }
    Some((reply, request.max_payload().min(UDP_BYTES_MAX)))
}

struct ByTcp(Newest);

#[async_trait::async_trait]
impl RequestHandler for ByTcp {
    async fn handle_request<R: ResponseHandler, T: Time>(
        &self,
        request: &Request,
        mut client: R,
    ) -> ResponseInfo {
        let unanswered =
            Header { metadata: request.metadata, counts: HeaderCounts::default() }.into();
        let Some((reply, _)) = reply(&self.0, request.as_slice()) else { return unanswered };
        let builder = MessageResponseBuilder::new(&request.queries, reply.edns.as_ref());
        let response = builder.build(
            reply.metadata,
            &reply.answers,
            &reply.authorities,
            [],
            &reply.additionals,
        );
        client.send_response(response).await.unwrap_or(unanswered)
    }
}

#[cfg(test)]
mod tests;
