//! DNS by UDP, on a thread of its own. It keeps the bytes of its answers until the zone changes: most questions come
//! again and again.

use std::collections::HashMap;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::UdpSocket;
use std::os::fd::AsRawFd;

use hickory_server::proto::op::Message;
use hickory_server::proto::serialize::binary::{BinEncodable, BinEncoder};
use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::sockopt::{Ipv4PacketInfo, Ipv6RecvPacketInfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg,
    recvmsg, sendmmsg, sendmsg, setsockopt,
};

use super::{Newest, UDP_BYTES_MAX, reply};

/// Maximum number of messages in one system call.
const BATCH_COUNT_MAX: usize = 32;

/// Number of kept answers at which all are forgotten.
const KEPT_COUNT_MAX: usize = 16_384;

/// The flag TC in the third byte of a message: RFC 1035 §4.1.1.
const TRUNCATED: u8 = 0b10;

type Buffer = [u8; UDP_BYTES_MAX as usize];

/// Answers the questions to a socket until the zone is dropped.
pub(super) fn serve(socket: UdpSocket, zone: Newest) -> io::Result<()> {
    let address = socket.local_addr()?.ip();
    let run = if address.is_unspecified() {
        match address.is_ipv4() {
            true => setsockopt(&socket, Ipv4PacketInfo, &true)?,
            false => setsockopt(&socket, Ipv6RecvPacketInfo, &true)?,
        }
        serve_wildcard
    } else {
        serve_batches
    };
    let cache = Cache { zone, kept: HashMap::new() };
    std::thread::Builder::new().name("dns".to_owned()).spawn(move || run(&socket, cache)).map(drop)
}

/// Returns the bytes of a reply. A truncated one has as many records as fit: some resolvers never ask again by TCP.
pub(super) fn reply_by_udp(zone: &Newest, request: &[u8]) -> Option<Vec<u8>> {
    let (mut reply, length_max) = reply(zone, request)?;
    let encode = |reply: &Message| {
        let mut bytes = Vec::new();
        let mut encoder = BinEncoder::new(&mut bytes);
        encoder.set_max_size(length_max);
        reply.emit(&mut encoder).ok()?;
        encoder.trim();
        Some(bytes)
    };
    encode(&reply).filter(|bytes| bytes[2] & TRUNCATED == 0).or_else(|| {
        // Additional records that do not fit are no reason to ask again: RFC 2181 §9.
        reply.additionals.clear();
        encode(&reply)
    })
}

struct Cache {
    zone: Newest,
    kept: HashMap<Vec<u8>, Vec<u8>>,
}

impl Cache {
    /// Forgets what is outdated; `false`: the server has ended.
    fn renew(&mut self) -> bool {
        let Ok(has_changed) = self.zone.has_changed() else { return false };
        if has_changed || self.kept.len() >= KEPT_COUNT_MAX {
            self.zone.mark_unchanged();
            self.kept.clear();
        }
        true
    }

    /// Replaces a question by its answer, behind the two bytes of their id.
    fn answer<'b>(&mut self, buffer: &'b mut Buffer, length: usize) -> Option<[IoSlice<'b>; 1]> {
        let question = buffer.get(2..length)?;
        let answer = match self.kept.get(question) {
            Some(answer) => answer,
            None => self
                .kept
                .entry(question.to_vec())
                .or_insert(reply_by_udp(&self.zone, &buffer[..length])?),
        };
        buffer.get_mut(2..answer.len())?.copy_from_slice(&answer[2..]);
        Some([IoSlice::new(&buffer[..answer.len()])])
    }
}

fn serve_batches(socket: &UdpSocket, mut cache: Cache) {
    let mut buffers: [Buffer; BATCH_COUNT_MAX] = [[0; _]; _];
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
        if !cache.renew() {
            return;
        }
        let answered = buffers
            .iter_mut()
            .zip(batch)
            .filter_map(|(buffer, (length, from))| Some((cache.answer(buffer, length)?, from)));
        let (answers, clients): (Vec<_>, Vec<_>) = answered.unzip();
        // A client that misses its answer asks again.
        let _ = sendmmsg(socket.as_raw_fd(), &mut sent, &answers, clients, [], MsgFlags::empty());
    }
}

/// Answers from the address that was asked, which the kernel would not choose by itself. One by one, because a batch of
/// `nix` has one source address.
fn serve_wildcard(socket: &UdpSocket, mut cache: Cache) {
    let (mut buffer, mut control): (Buffer, _) = ([0; _], nix::cmsg_space!(in6_pktinfo));
    let (socket, flags) = (socket.as_raw_fd(), MsgFlags::empty());
    loop {
        let mut slices = [IoSliceMut::new(&mut buffer)];
        let Ok(received) =
            recvmsg::<SockaddrStorage>(socket, &mut slices, Some(&mut control), flags)
        else {
            continue;
        };
        let (length, client) = (received.bytes, received.address);
        let asked = received.cmsgs().ok().and_then(|mut all| all.next());
        if !cache.renew() {
            return;
        }
        let Some(answer) = cache.answer(&mut buffer, length) else { continue };
        let send = |source: ControlMessage<'_>| {
            sendmsg(socket, &answer, &[source], flags, client.as_ref())
        };
        // The interface is left to the routing table.
        if let Some(ControlMessageOwned::Ipv4PacketInfo(asked)) = asked {
            let _ = send(ControlMessage::Ipv4PacketInfo(&in_pktinfo { ipi_ifindex: 0, ..asked }));
        } else if let Some(ControlMessageOwned::Ipv6PacketInfo(asked)) = asked {
            let _ = send(ControlMessage::Ipv6PacketInfo(&in6_pktinfo { ipi6_ifindex: 0, ..asked }));
        }
    }
}
