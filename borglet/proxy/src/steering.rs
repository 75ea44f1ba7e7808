//! Steers connections for an address and port to a socket that listens elsewhere.
//!
//! Tasks share the machine's network. A socket at 127.64.0.1:5432 would keep a database from listening at
//! 0.0.0.0:5432, and the other way round. So the proxy listens at ports that nobody wants, and a small BPF program
//! looks its sockets up before the kernel looks at bound ones. The program and its table end with this process, and
//! a closed socket leaves the table by itself.
//!
//! Needs Linux 5.9 and root. The numbers are those of `linux/bpf.h`.

use std::fs::File;
use std::io;
use std::net::SocketAddrV4;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

const MAP_CREATE: u32 = 0;
const MAP_UPDATE_ELEM: u32 = 2;
const PROG_LOAD: u32 = 5;
const LINK_CREATE: u32 = 28;
const MAP_TYPE_SOCKHASH: u32 = 18;
const PROG_TYPE_SK_LOOKUP: u32 = 30;
const ATTACH_SK_LOOKUP: u32 = 36;

/// Maximum number of ports that are steered.
const COUNT_MAX: u32 = 32_768;

/// The program that steers connections in this network, with its table.
#[derive(Debug)]
pub struct Steering {
    table: OwnedFd,
    _link: OwnedFd,
}

/// Field of `union bpf_attr`.
enum Field<'a> {
    Number(u32),
    Pointer(&'a [u8]),
}

fn number_of(file: &impl AsRawFd) -> u32 {
    file.as_raw_fd().cast_unsigned()
}

/// Calls bpf(2) with these fields, each at its offset.
#[expect(unsafe_code, reason = "no library of the workspace has this system call")]
fn bpf(command: u32, fields: &[(usize, Field<'_>)]) -> io::Result<i32> {
    let mut attributes = [0_u8; 72];
    for (at, field) in fields {
        match field {
            Field::Number(number) => attributes[*at..][..4].copy_from_slice(&number.to_ne_bytes()),
            Field::Pointer(to) => {
                let address = to.as_ptr().expose_provenance() as u64;
                attributes[*at..][..8].copy_from_slice(&address.to_ne_bytes());
            }
        }
    }
    // SAFETY: for the four commands of this file the kernel only reads the attributes and what they point to, all of
    // which outlives the call.
    let result =
        unsafe { libc::syscall(libc::SYS_bpf, command, attributes.as_ptr(), attributes.len()) };
    i32::try_from(result).ok().filter(|it| *it >= 0).ok_or_else(io::Error::last_os_error)
}

#[expect(unsafe_code, reason = "the system call returns a bare number")]
fn create(command: u32, fields: &[(usize, Field<'_>)]) -> io::Result<OwnedFd> {
    // SAFETY: a command that creates something returns a new descriptor, which nobody else owns.
    bpf(command, fields).map(|number| unsafe { OwnedFd::from_raw_fd(number) })
}

/// Returns the program: if the table has the connection's local address and port, its socket gets the connection.
fn program(table: &OwnedFd) -> Vec<u8> {
    // Operation, target register, source register, offset, constant.
    let instructions: [(u8, u8, u8, i16, i32); 20] = [
        (0xbf, 6, 1, 0, 0),                 // r6 = the lookup
        (0x61, 2, 6, 40, 0),                // r2 = its local_ip4
        (0x63, 10, 2, -8, 0),               // first half of the key, on the stack
        (0x61, 2, 6, 60, 0),                // r2 = its local_port
        (0x63, 10, 2, -4, 0),               // second half of the key
        (0x18, 1, 1, 0, table.as_raw_fd()), // r1 = the table
        (0x00, 0, 0, 0, 0),                 // upper half of that constant
        (0xbf, 2, 10, 0, 0),                // r2 = the stack
        (0x07, 2, 0, 0, -8),                // r2 = the key
        (0x85, 0, 0, 0, 1),                 // r0 = bpf_map_lookup_elem(r1, r2)
        (0x15, 0, 0, 7, 0),                 // without a socket, skip 7
        (0xbf, 7, 0, 0, 0),                 // r7 = the socket
        (0xbf, 1, 6, 0, 0),                 // r1 = the lookup
        (0xbf, 2, 7, 0, 0),                 // r2 = the socket
        (0xb7, 3, 0, 0, 0),                 // r3 = no flags
        (0x85, 0, 0, 0, 124),               // bpf_sk_assign(r1, r2, r3)
        (0xbf, 1, 7, 0, 0),                 // r1 = the socket
        (0x85, 0, 0, 0, 86),                // bpf_sk_release(r1)
        (0xb7, 0, 0, 0, 1),                 // r0 = SK_PASS: nothing is ever dropped
        (0x95, 0, 0, 0, 0),                 // return r0
    ];
    let encode = |(operation, to, from, offset, constant): (u8, u8, u8, i16, i32)| {
        let registers =
            if cfg!(target_endian = "little") { from << 4 | to } else { to << 4 | from };
        [operation, registers].into_iter().chain(offset.to_ne_bytes()).chain(constant.to_ne_bytes())
    };
    instructions.into_iter().flat_map(encode).collect()
}

impl Steering {
    /// Loads the program, and attaches it to the network of this process.
    ///
    /// # Errors
    /// If the kernel is too old, or the process lacks the rights.
    pub fn attach() -> io::Result<Self> {
        use Field::{Number, Pointer};
        // Type, size of keys, size of values, entries.
        let table = create(
            MAP_CREATE,
            &[
                (0, Number(MAP_TYPE_SOCKHASH)),
                (4, Number(8)),
                (8, Number(4)),
                (12, Number(COUNT_MAX)),
            ],
        )?;
        let code = program(&table);
        let length = u32::try_from(code.len() / 8).map_err(io::Error::other)?;
        // Type, number of instructions, instructions, licence, place of attachment.
        let fields = [
            (0, Number(PROG_TYPE_SK_LOOKUP)),
            (4, Number(length)),
            (8, Pointer(&code)),
            (16, Pointer(b"Apache-2.0\0")),
            (68, Number(ATTACH_SK_LOOKUP)),
        ];
        let (program, network) = (create(PROG_LOAD, &fields)?, File::open("/proc/self/ns/net")?);
        let fields = [
            (0, Number(number_of(&program))),
            (4, Number(number_of(&network))),
            (8, Number(ATTACH_SK_LOOKUP)),
        ];
        Ok(Self { table, _link: create(LINK_CREATE, &fields)? })
    }

    /// Gives all connections for an address to a listening socket.
    pub(crate) fn steer(&self, address: SocketAddrV4, listener: &impl AsRawFd) -> io::Result<()> {
        let key = [address.ip().octets(), u32::from(address.port()).to_ne_bytes()].concat();
        let value = number_of(listener).to_ne_bytes();
        let fields = [
            (0, Field::Number(number_of(&self.table))),
            (8, Field::Pointer(&key)),
            (16, Field::Pointer(&value)),
        ];
        bpf(MAP_UPDATE_ELEM, &fields).map(drop)
    }
}
