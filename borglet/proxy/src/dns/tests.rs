use std::net::SocketAddr;

use hickory_server::proto::op::Query;
use hickory_server::proto::rr::RecordType::{self, A, AAAA, PTR, SOA, SRV};
use hickory_server::proto::rr::{Name, Record};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::udp::reply_by_udp;
use super::*;
use crate::testing::{directory, service};

/// Returns a zone in which `web` has so many ready tasks and one that starts, and `idle` has no ready task.
fn zone(ready_count: u8) -> Zone {
    let tasks: Vec<SocketAddr> =
        (1..=ready_count).map(|it| ([127, 0, 1, it], 2000 + u16::from(it)).into()).collect();
    let services = [service("web", &tasks), service("idle", &[]), service("Web2", &[])];
    Zone::new(&directory(services), [("web.ann".to_owned(), [127, 64, 0, 9].into())].into())
}

fn question(kind: RecordType, name: &str) -> Vec<u8> {
    let name = if name.ends_with('.') { name.to_owned() } else { format!("{name}.borg.internal.") };
    Message::query()
        .add_query(Query::query(Name::from_ascii(name).unwrap(), kind))
        .to_vec()
        .unwrap()
}

fn texts(records: &[Record]) -> String {
    let texts: Vec<String> =
        records.iter().map(|it| it.data.to_string().replace(".borg.internal.", "")).collect();
    texts.join(", ")
}

#[test]
fn names_have_their_records_or_the_right_denial() {
    let (_sender, newest) = watch::channel(Some(Arc::new(zone(2))));
    let ask = |kind, name| {
        Message::from_vec(&reply_by_udp(&newest, &question(kind, name)).unwrap()).unwrap()
    };
    let answered = [
        (A, "web.ann.cc", "127.0.1.1, 127.0.1.2"),
        (A, "WEB.Ann.cc", "127.0.1.1, 127.0.1.2"),
        (A, "1.web.ann.cc", "127.0.1.2"),
        (A, "proxy.web.ann.cc", "127.64.0.9"),
        (SRV, "_http._tcp.web.ann.cc", "0 1 2001 0.web.ann.cc, 0 1 2002 1.web.ann.cc"),
        (PTR, "2.1.0.127.in-addr.arpa.", "1.web.ann.cc"),
        (PTR, "9.0.64.127.in-addr.arpa.", "proxy.web.ann.cc"),
    ];
    for (kind, name, records) in answered {
        let reply = ask(kind, name);
        assert_eq!((texts(&reply.answers).as_str(), reply.answers[0].ttl), (records, 5), "{name}");
    }
    assert_eq!(texts(&ask(SRV, "_http._tcp.web.ann.cc").additionals), "127.0.1.1, 127.0.1.2");
    let empty = [
        (AAAA, "web.ann.cc"),
        (A, "2.web.ann.cc"),
        (A, "ann.cc"),
        (A, "idle.ann.cc"),
        (SOA, "web.ann.cc"),
    ];
    let unknown = [
        (A, "7.web.ann.cc"),
        (SRV, "_nope._tcp.web.ann.cc"),
        (A, "Web2.ann.cc"),
        (A, "01.web.ann.cc"),
        (A, "web.ann.dd"),
    ];
    for (denied, code) in [(empty, ResponseCode::NoError), (unknown, ResponseCode::NXDomain)] {
        for (kind, name) in denied {
            let reply = ask(kind, name);
            assert_eq!((reply.metadata.response_code, reply.answers.len()), (code, 0), "{name}");
            assert_eq!((reply.authorities[0].record_type(), reply.authorities[0].ttl), (SOA, 1));
        }
    }
    assert_eq!(ask(A, "example.org.").metadata.response_code, ResponseCode::Refused);
}

#[tokio::test]
async fn the_server_fails_before_the_first_directory_and_sends_long_answers_by_tcp() {
    let (udp, tcp) =
        (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let client = UdpSocket::bind("127.0.0.1:0").unwrap();
    client.connect(udp.local_addr().unwrap()).unwrap();
    let mut stream = tokio::net::TcpStream::connect(tcp.local_addr().unwrap()).await.unwrap();
    let mut dns = Dns::default();
    dns.serve(udp, tcp).unwrap();
    let ask = || {
        let (question, mut buffer) = (question(A, "web.ann.cc"), [0; 4096]);
        client.send(&question[..7]).unwrap();
        client.send(&question).unwrap();
        let length = client.recv(&mut buffer).unwrap();
        assert!(length <= 512 && buffer[..2] == question[..2]);
        Message::from_vec(&buffer[..length]).unwrap()
    };
    assert_eq!(ask().metadata.response_code, ResponseCode::ServFail);
    dns.answer_from(zone(100));
    for cut in [ask(), ask()] {
        assert!(cut.metadata.truncation && !cut.answers.is_empty(), "{cut:?}");
    }
    let question = question(A, "web.ann.cc");
    stream.write_u16(question.len().try_into().unwrap()).await.unwrap();
    stream.write_all(&question).await.unwrap();
    let mut whole = vec![0; stream.read_u16().await.unwrap().into()];
    stream.read_exact(&mut whole).await.unwrap();
    assert_eq!(Message::from_vec(&whole).unwrap().answers.len(), 100);
}

#[test]
fn additional_records_that_do_not_fit_truncate_nothing() {
    let (_sender, newest) = watch::channel(Some(Arc::new(zone(8))));
    let bytes = reply_by_udp(&newest, &question(SRV, "_http._tcp.web.ann.cc")).unwrap();
    let reply = Message::from_vec(&bytes).unwrap();
    assert!(
        !reply.metadata.truncation && reply.answers.len() == 8 && reply.additionals.is_empty(),
        "{reply:?}"
    );
}

#[tokio::test]
async fn the_server_is_ready_once_it_has_a_zone() {
    let (dns, listener) = (Dns::default(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let address = listener.local_addr().unwrap();
    tokio::spawn(ready::serve(listener, dns.zone.subscribe()));
    for status in ["HTTP/1.1 503 ", "HTTP/1.1 200 "] {
        let (mut stream, mut answer) =
            (tokio::net::TcpStream::connect(address).await.unwrap(), String::new());
        stream.write_all(b"GET /ready HTTP/1.1\r\nHost: dns\r\n\r\n").await.unwrap();
        stream.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with(status), "{answer}");
        dns.answer_from(zone(1));
    }
}
