//! Decides whether a server advertises a loopback address to members on other hosts, or listens on one.
//!
//! op-conductor resolves its advertised address once, at its start and on its own host, where Debian
//! maps the host's name to 127.0.1.1. (op-conductor/consensus/raft.go NewRaftConsensus) The cluster
//! works, because the members connect to the addresses in the membership. But a voter identifies a
//! candidate by the advertised address, so it can grant its vote to two such candidates in one term.
//! (hashicorp/raft raft.go requestVote)
//!
//! In the supplied containers, the advertised name always resolves to the container's own address.
//!
//! `verify --preflight`, `status` and `generate --if-absent` read the flags from the running
//! op-conductor, from its systemd unit, or from their own environment, and report nothing if they
//! cannot find them. `generate --if-absent` refuses a server's first start, but no later one.

use std::fmt;
use std::net::IpAddr;

use super::address::{is_loopback, split_host_port};
use super::reachability::is_same_endpoint;
use crate::raft::Server;

/// The fix for a [`LoopbackAddress`], which takes effect at the next start of op-conductor.
pub(crate) const LOOPBACK_ADDRESS_HINT: &str = "on the server's host, map the name in \
    --consensus.advertised to the address that the other servers connect to, usually in /etc/hosts, \
    or replace the name with that IP address in every flag of op-conductor and op-node that has it";

/// The fix for a [`LoopbackListener`], which takes effect at the next start of op-conductor.
pub(crate) const LOOPBACK_LISTENER_HINT: &str = "on the server's host, map the name in \
    --consensus.addr to the address that the other servers connect to, usually in /etc/hosts, or \
    replace the name with that IP address in every flag of op-conductor and op-node that has it";

/// The host names and addresses as one host sees them.
pub(crate) trait HostNetwork {
    /// Returns the addresses of `host`, or none if the lookup fails.
    fn resolve(&self, host: &str) -> Vec<IpAddr>;

    /// Returns whether `ip` is an address of this host.
    fn is_own_address(&self, ip: IpAddr) -> bool;
}

/// A loopback address that a server advertises although its cluster has other hosts.
///
/// It is displayed as the rest of a clause whose subject is the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LoopbackAddress(pub IpAddr);

impl fmt::Display for LoopbackAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "advertises the loopback address {}, so two leaders can be elected in one term",
            self.0
        )
    }
}

impl LoopbackAddress {
    /// Returns the loopback address to which `advertised` resolves, if one of the `members` is known
    /// to be on another host than the server `id`. A name that does not resolve proves nothing.
    pub(crate) fn find(
        id: &str,
        advertised: &str,
        members: &[&Server],
        network: &impl HostNetwork,
    ) -> Option<LoopbackAddress> {
        let loopback = chosen_loopback(resolve_address(advertised, network))?;
        has_other_host(id, members, network).then_some(LoopbackAddress(loopback))
    }
}

/// A loopback address on which a server listens for Raft although its cluster has other hosts.
///
/// It is displayed as the rest of a clause whose subject is the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LoopbackListener(pub IpAddr);

impl fmt::Display for LoopbackListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "resolves its --consensus.addr to {}, which no other host can reach",
            self.0
        )
    }
}

impl LoopbackListener {
    /// Returns the loopback address to which the `host` of `--consensus.addr` resolves, if one of the
    /// `members` is known to be on another host than the server `id`.
    ///
    /// A flag that names loopback outright is accepted, because a proxy may forward the Raft port.
    pub(crate) fn find(
        id: &str,
        host: &str,
        members: &[&Server],
        network: &impl HostNetwork,
    ) -> Option<LoopbackListener> {
        if is_loopback(host) {
            return None;
        }
        let loopback = chosen_loopback(resolve_host(host, network))?;
        has_other_host(id, members, network).then_some(LoopbackListener(loopback))
    }
}

/// Returns the address that Go chooses from `candidates`, if it is a loopback address.
///
/// Go prefers IPv4, and sorts a loopback address before the others of its family.
/// (Go net/ipsock.go forResolve, and net/addrselect.go)
fn chosen_loopback(mut candidates: Vec<IpAddr>) -> Option<IpAddr> {
    if candidates.iter().any(IpAddr::is_ipv4) {
        candidates.retain(IpAddr::is_ipv4);
    }
    candidates.into_iter().find(IpAddr::is_loopback)
}

/// Returns whether one of the `members` is known to be on another host than the server `id`.
fn has_other_host(id: &str, members: &[&Server], network: &impl HostNetwork) -> bool {
    // Seen from elsewhere, a cluster on one host has an address that all members share.
    let server_ips = match members.iter().find(|member| member.id == id) {
        Some(server) => resolve_address(&server.address, network),
        None => Vec::new(),
    };
    let mut others = members.iter().filter(|member| member.id != id);
    others.any(|member| {
        let ips = resolve_address(&member.address, network);
        let may_share_host = ips
            .iter()
            .any(|ip| ip.is_loopback() || server_ips.contains(ip) || network.is_own_address(*ip));
        !ips.is_empty() && !may_share_host
    })
}

/// Returns whether two addresses have the same port, and hosts that are equal or have an IP address in
/// common. A server that has bootstrapped itself is stored with the IP address of its advertised name.
pub(crate) fn resolve_to_same_endpoint(a: &str, b: &str, network: &impl HostNetwork) -> bool {
    if is_same_endpoint(a, b) {
        return true;
    }
    let (Ok((_, port_of_a)), Ok((_, port_of_b))) = (split_host_port(a), split_host_port(b)) else {
        return false;
    };
    if port_of_a != port_of_b {
        return false;
    }
    let ips_of_b = resolve_address(b, network);
    resolve_address(a, network)
        .iter()
        .any(|ip| ips_of_b.contains(ip))
}

/// Returns the IP addresses of the host in `address`, or none if they are unknown.
fn resolve_address(address: &str, network: &impl HostNetwork) -> Vec<IpAddr> {
    match split_host_port(address) {
        Ok((host, _)) if !host.is_empty() => resolve_host(host, network),
        _ => Vec::new(),
    }
}

fn resolve_host(host: &str, network: &impl HostNetwork) -> Vec<IpAddr> {
    let ips = network.resolve(host);
    ips.iter().map(IpAddr::to_canonical).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Suffrage;

    /// A host with the address 10.0.0.1.
    struct TestHost;

    impl HostNetwork for TestHost {
        fn resolve(&self, host: &str) -> Vec<IpAddr> {
            let addresses = match host {
                "debian" => "127.0.1.1",
                "listed-twice" => "10.0.0.1 127.0.1.1",
                "dual-stack" => "::1 10.0.0.1",
                "other" => "10.0.0.2",
                literal => literal,
            };
            addresses
                .split(' ')
                .filter_map(|ip| ip.parse().ok())
                .collect()
        }

        fn is_own_address(&self, ip: IpAddr) -> bool {
            ip == IpAddr::from([10, 0, 0, 1])
        }
    }

    /// Returns whether the first of the servers at `addresses` has the fault.
    fn has_fault(advertised: &str, addresses: &[&str]) -> bool {
        let mut members = Vec::new();
        for (index, address) in addresses.iter().enumerate() {
            members.push(Server {
                suffrage: Suffrage::Voter,
                id: index.to_string(),
                address: (*address).to_owned(),
            });
        }
        LoopbackAddress::find("0", advertised, &Vec::from_iter(&members), &TestHost).is_some()
    }

    #[test]
    fn advertised_address_is_resolved_as_go_does() {
        for (advertised, expected) in [
            ("debian:1", true),
            ("127.0.0.1:1", true),
            ("[::1]:1", true),
            ("listed-twice:1", true),
            ("dual-stack:1", false),
            ("10.0.0.1:1", false),
            ("0.0.0.0:1", false),
            ("unknown:1", false),
            ("debian", false),
            (":1", false),
        ] {
            assert_eq!(
                has_fault(advertised, &["debian:1", "other:1"]),
                expected,
                "{advertised}"
            );
        }
    }

    #[test]
    fn loopback_address_is_a_fault_only_beside_another_host() {
        for (addresses, expected) in [
            (&["debian:1"][..], false),
            (&["debian:1", "debian:2", "127.0.0.3:1"], false),
            (&["debian:1", "10.0.0.1:2"], false),
            (&["other:1", "10.0.0.2:2"], false),
            (&["debian:1", "unknown:1"], false),
            (&["debian:1", "debian:2", "other:1"], true),
            (&["10.0.0.1:1", "unknown:1", "other:1"], true),
        ] {
            assert_eq!(has_fault("debian:1", addresses), expected, "{addresses:?}");
        }
    }
}
