//! Serves the zone by UDP and TCP.
//!
//! Hickory reads and writes all messages, and serves TCP. UDP has a thread of its own, which keeps the bytes of its
//! answers until the zone changes: most questions come again and again.

mod ready;

use std::collections::HashMap;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::UdpSocket;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Duration;

use hickory_server::Server;
use hickory_server::net::runtime::Time;
use hickory_server::proto::op::{
    Edns, Header, HeaderCounts, Message, MessageType, Metadata, OpCode, ResponseCode,
};
use hickory_server::proto::serialize::binary::{BinEncodable, BinEncoder};
use hickory_server::server::{Request, RequestHandler, ResponseHandler, ResponseInfo};
use hickory_server::zone_handler::MessageResponseBuilder;
use nix::sys::socket::{MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg, sendmmsg};
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::Settings;
use crate::zone::Zone;

/// Size of the largest message by UDP: what the smallest packet of IPv6 holds.
const UDP_BYTES_MAX: u16 = 1232;

/// Maximum number of messages in one system call.
const BATCH_COUNT_MAX: usize = 32;

/// Number of kept answers at which all are forgotten.
const KEPT_COUNT_MAX: usize = 16_384;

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
        let zone = self.zone.subscribe();
        std::thread::Builder::new().name("dns".to_owned()).spawn(move || serve_udp(&udp, zone))?;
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

/// Returns the bytes of a reply. A truncated one has as many records as fit: some resolvers never ask again by TCP.
fn reply_by_udp(zone: &Newest, request: &[u8]) -> Option<Vec<u8>> {
    let (reply, length_max) = reply(zone, request)?;
    let mut bytes = Vec::new();
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(length_max);
    reply.emit(&mut encoder).ok()?;
    encoder.trim();
    Some(bytes)
}

fn serve_udp(socket: &UdpSocket, mut zone: Newest) {
    let mut kept: HashMap<Vec<u8>, Vec<u8>> = HashMap::new();
    let mut buffers = [[0; UDP_BYTES_MAX as usize]; BATCH_COUNT_MAX];
    let headers = || MultiHeaders::<SockaddrStorage>::preallocate(BATCH_COUNT_MAX, None);
    let (mut received, mut sent) = (headers(), headers());
    loop {
        let mut slices = buffers.each_mut().map(|buffer| [IoSliceMut::new(buffer)]);
        let batch = recvmmsg(
            socket.as_raw_fd(),
            &mut received,
            &mut slices,
            MsgFlags::MSG_WAITFORONE,
            None,
        );
        let batch: Vec<_> = batch.into_iter().flatten().map(|it| (it.bytes, it.address)).collect();
        let Ok(has_changed) = zone.has_changed() else { return };
        if has_changed || kept.len() >= KEPT_COUNT_MAX {
            zone.mark_unchanged();
            kept.clear();
        }
        // Each answer replaces its question, behind the two bytes of their id.
        let answered = buffers.iter_mut().zip(batch).filter_map(|(buffer, (length, from))| {
            let question = buffer.get(2..length)?;
            let answer = match kept.get(question) {
                Some(answer) => answer,
                None => {
                    kept.entry(question.to_vec()).or_insert(reply_by_udp(&zone, &buffer[..length])?)
                }
            };
            buffer.get_mut(2..answer.len())?.copy_from_slice(&answer[2..]);
            Some(([IoSlice::new(&buffer[..answer.len()])], from))
        });
        let (answers, clients): (Vec<_>, Vec<_>) = answered.unzip();
        // A client that misses its answer asks again.
        let _ = sendmmsg(socket.as_raw_fd(), &mut sent, &answers, clients, [], MsgFlags::empty());
    }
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
