//! Ports of 127.0.0.1 for daemons that cannot be given a loopback address of their own.
//!
//! A port from `bind` with port 0 is not safe for that: before the daemon listens, the kernel may give the port to another
//! test, or use it for an outgoing connection.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

/// These ports are below the kernel's ephemeral ports, and below those of local cells and their tasks.
const PORTS: Range<u16> = 1_280..6_656;
const BLOCK_SIZE: u16 = 256;

/// Returns the first of 255 free ports in a row. No other test gets them until this process ends.
///
/// # Panics
///
/// If all blocks of ports are taken.
pub fn reserve_ports() -> u16 {
    for block in PORTS.step_by(BLOCK_SIZE.into()) {
        // The first UDP port of a block is the block's lock.
        let Ok(lock) = UdpSocket::bind((Ipv4Addr::LOCALHOST, block)) else { continue };
        if (block + 1..block + BLOCK_SIZE)
            .all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok())
        {
            std::mem::forget(lock);
            return block + 1;
        }
    }
    panic!("no block of the ports {PORTS:?} is free");
}
