//! Tells load balancers by HTTP whether the name server has its zone, as the plugin `ready` of CoreDNS does.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::{IDLE_MAX, Newest};

/// Number of bytes of a request that are read.
const REQUEST_BYTES_MAX: u64 = 8 << 10;

/// Answers every request with 200, or with 503 before the first directory.
pub(super) async fn serve(listener: TcpListener, zone: Newest) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(timeout(IDLE_MAX, answer(stream, zone.clone())))),
            Err(_) => sleep(crate::doors::ACCEPT_AGAIN).await,
        }
    }
}

async fn answer(mut stream: TcpStream, zone: Newest) -> io::Result<()> {
    // Closing with unread bytes would reset the connection.
    let mut head = BufReader::new((&mut stream).take(REQUEST_BYTES_MAX)).lines();
    while head.next_line().await?.is_some_and(|line| !line.is_empty()) {}
    let status = if zone.borrow().is_some() { "200 OK" } else { "503 Service Unavailable" };
    stream
        .write_all(
            format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
                .as_bytes(),
        )
        .await
}
