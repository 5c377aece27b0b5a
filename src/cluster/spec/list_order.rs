//! Detects ids and addresses that were given as two lists in different orders.
//!
//! Servers with each other's addresses produce blocks, and halt when their leader fails. The mistake
//! is visible only if the hosts are named after the ids. A server that really runs on a host with
//! another member's name can be given as `ID=HOST:PORT`.

use std::net::IpAddr;

use super::SpecError;
use crate::cluster::address::split_host_port;
use crate::raft::Configuration;

/// Returns an error for each of `members` whose host name begins with the id of another member.
pub(crate) fn list_order_errors(members: &Configuration) -> Vec<SpecError> {
    let mut errors = Vec::new();
    for (position, server) in (1..).zip(&members.servers) {
        let Some(label) = first_label(&server.address) else {
            continue;
        };
        if label.eq_ignore_ascii_case(&server.id) {
            continue;
        }
        let mut others = members.servers.iter();
        if let Some(other) = others.find(|other| label.eq_ignore_ascii_case(&other.id)) {
            errors.push(SpecError::HostOfOtherServer {
                position,
                item: server.address.clone(),
                id: server.id.clone(),
                other: other.id.clone(),
            });
        }
    }
    errors
}

/// Returns the host name in `address` up to its first dot, or `None` if the host is an IP address.
fn first_label(address: &str) -> Option<&str> {
    let (host, _) = split_host_port(address).ok()?;
    if host.parse::<IpAddr>().is_ok() {
        return None;
    }
    host.split('.').next()
}
