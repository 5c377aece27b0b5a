//! Tells the addresses of the local host from those of other hosts.

use std::io;
use std::net::{IpAddr, Ipv6Addr, UdpSocket};

/// The port to which the sockets are connected. Connecting a UDP socket sends nothing.
const DISCARD_PORT: u16 = 9;

/// Returns whether `ip` is an address of the calling thread's network namespace.
///
/// A successful `bind` does not prove that, because `ip_nonlocal_bind` allows any address (ip(7)).
/// The kernel's choice of a route does. Unlike the list of the interfaces' addresses, it also covers
/// local ranges such as 127.0.0.0/8.
pub(crate) fn is_own_address(ip: IpAddr) -> bool {
    let destination = ip.to_canonical();
    if destination.is_unspecified() {
        return true;
    }
    let bound = match destination {
        // There is no route from an address that the host does not have. An unbound socket would
        // not do, because it reaches a secondary address from the primary one.
        IpAddr::V4(_) => destination,
        // The kernel prefers the destination as the source if it has that address (RFC 6724,
        // section 5, rule 1).
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    !destination.is_multicast()
        && source_address(bound, destination).is_ok_and(|source| source == destination)
}

/// Returns the address from which a socket that is bound to `bound` would send to `destination`.
fn source_address(bound: IpAddr, destination: IpAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind((bound, 0))?;
    socket.connect((destination, DISCARD_PORT))?;
    Ok(socket.local_addr()?.ip())
}
