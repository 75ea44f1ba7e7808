//! Places of the sockets: a folder for each user whose programs serve, and in it a socket for each
//! address.

use std::fs::{self, Permissions};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::ifaddrs::{InterfaceAddress, getifaddrs};

/// Returns the folder for the sockets of a user's programs.
///
/// The folder is not the user's own one in `/run`, which vanishes when the user logs out. A task of a borglet
/// without root runs as the borglet's user, but has a `/tmp` of its own, so it does not find the sockets.
fn folder(uid: u32) -> PathBuf {
    match uid {
        0 => "/run/cell-manager".into(),
        _ => format!("/tmp/cell-manager-{uid}").into(),
    }
}

/// Folder that systemd makes for a master under a user that exists only while it runs
/// (`deploy/borgmaster.service`). Nobody but root can make another one there.
const OF_SERVICE: &str = "/run/borgmaster";

/// Returns the folders with the sockets of root's programs and of the system's master, which all accounts may use.
#[must_use]
pub fn shared_socket_folders() -> [PathBuf; 2] {
    [folder(0), OF_SERVICE.into()]
}

/// Returns whether only this user can have put sockets into a folder.
fn is_safe(folder: &Path, uid: u32) -> io::Result<bool> {
    let about = fs::symlink_metadata(folder)?;
    let is_owner = about.uid() == uid || folder == Path::new(OF_SERVICE);
    Ok(about.is_dir() && is_owner && about.mode() & 0o022 == 0)
}

/// Returns the name of the socket for an address. Addresses are the same in each network namespace, and
/// the file system is shared.
fn name(address: SocketAddr) -> io::Result<String> {
    Ok(format!("{}-{address}", fs::metadata("/proc/self/ns/net")?.ino()))
}

/// Returns the place for the socket of a server of this user, and makes its folder.
///
/// # Errors
/// If the folder cannot be made, or belongs to somebody else.
pub(crate) fn to_listen(address: SocketAddr) -> io::Result<PathBuf> {
    let uid = rustix::process::geteuid().as_raw();
    let is_service = std::env::var_os("RUNTIME_DIRECTORY").is_some_and(|it| it == OF_SERVICE);
    let folder = if is_service { OF_SERVICE.into() } else { folder(uid) };
    match fs::create_dir(&folder) {
        // Other users may ask too, whatever the mask of this process says.
        Ok(()) => fs::set_permissions(&folder, Permissions::from_mode(0o755))?,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    if !is_safe(&folder, uid)? {
        let why = format!("{} can be changed by others: remove it", folder.display());
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
    }
    Ok(folder.join(name(address)?))
}

/// Returns whether an address belongs to this machine.
pub(crate) fn is_own(ip: IpAddr) -> bool {
    let has = |it: InterfaceAddress| {
        let own = it.address.and_then(|own| {
            let v4 = own.as_sockaddr_in().map(|own| IpAddr::V4(own.ip()));
            v4.or_else(|| own.as_sockaddr_in6().map(|own| IpAddr::V6(own.ip())))
        });
        own == Some(ip)
    };
    ip.is_loopback() || getifaddrs().is_ok_and(|mut all| all.any(has))
}

/// Returns the places at which a server with this address of [this machine](is_own) may have its socket.
/// `has_key`: this program has a key that proves more than that it is a program of some user, so only a server of
/// the same user is asked this way.
pub(crate) fn to_connect(address: SocketAddr, has_key: bool) -> Vec<PathBuf> {
    let any = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];
    let ips = [address.ip()].into_iter().chain(any);
    let names: Vec<String> = ips.flat_map(|ip| name(SocketAddr::new(ip, address.port()))).collect();
    let own = rustix::process::geteuid().as_raw();
    let mut folders = vec![(folder(own), own)];
    if own == 0 || !has_key {
        folders.extend([(folder(0), 0), (PathBuf::from(OF_SERVICE), 0)]);
    }
    let safe = folders.into_iter().filter(|(folder, uid)| is_safe(folder, *uid).unwrap_or(false));
    safe.flat_map(|(folder, _)| names.iter().map(move |name| folder.join(name)).collect::<Vec<_>>())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_of_this_machine_have_places() {
        // Addresses for documentation, which no machine has (RFC 5737 and 3849).
        for other in ["192.0.2.1", "2001:db8::1"] {
            assert!(!is_own(other.parse().unwrap()), "{other}");
        }
        to_listen("127.0.0.1:1".parse().unwrap()).unwrap();
        for own in ["127.0.0.1:7100", "[::1]:7100"] {
            let address: SocketAddr = own.parse().unwrap();
            assert!(is_own(address.ip()));
            let places = to_connect(address, false);
            assert!(places[0].to_str().unwrap().ends_with(&format!("-{own}")), "{places:?}");
        }
    }
}
