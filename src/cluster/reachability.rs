//! Decides from the addresses alone whether members can reach each other. No connection is opened.
//!
//! Raft passes each address unchanged to Go's `net.Dial`, so this module follows Go's rules.
//! (hashicorp/raft tcp_transport.go Dial)

use std::collections::HashMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::address::{
    canonical_host_name, check_address, check_host, parse_ipv6_with_zone, split_host_port,
};
use crate::raft::{Configuration, Server};

/// Host names that always refer to the host of the caller, or of its container.
const LOCAL_HOST_NAMES: [&str; 7] = [
    "localhost",
    "localhost.localdomain",
    "ip6-localhost",
    "ip6-loopback",
    "host.docker.internal",
    "gateway.docker.internal",
    "host.containers.internal",
];
/// The default ports of other OP Stack services, each with a description of the service.
const RPC_PORTS: [(u16, &str); 5] = [
    (8545, "an execution client's RPC"),
    (8546, "an execution client's WebSocket"),
    (8547, "op-conductor's RPC"),
    (8551, "an execution client's engine API"),
    (9545, "op-node's RPC"),
];

/// The host and port to which Go connects for an address.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Endpoint {
    host: Host,
    port: u16,
}

/// An IP address or a host name, in canonical form.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Host {
    /// A loopback address, at which every caller reaches its own host.
    Local(IpAddr),
    /// An address or name that refers to the same host for every caller.
    Remote(String),
}

impl Host {
    const LOCALHOST: Host = Host::Local(IpAddr::V4(Ipv4Addr::LOCALHOST));

    /// Parses the host of an address. Returns `None` if Go could never connect to it.
    fn parse(host: &str) -> Option<Host> {
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Host::from_ip(ip.to_canonical(), None);
        }
        match parse_ipv6_with_zone(host) {
            Some((ip, zone)) if !zone.is_empty() => Host::from_ip(ip.into(), Some(zone)),
            _ => Host::from_name(host),
        }
    }

    /// Classifies a host name. Go treats an empty name as the local host. (Go net/dial.go Dial)
    fn from_name(host: &str) -> Option<Host> {
        if host.is_empty() {
            return Some(Host::LOCALHOST);
        }
        check_host(host).ok()?;

        let name = canonical_host_name(host);
        if LOCAL_HOST_NAMES.contains(&name.as_str()) || name.ends_with(".localhost") {
            Some(Host::LOCALHOST)
        } else {
            Some(Host::Remote(name))
        }
    }

    /// Classifies an IP address. Go treats a wildcard address as the local host. (Go net/dial.go
    /// Dial)
    fn from_ip(ip: IpAddr, zone: Option<&str>) -> Option<Host> {
        if ip.is_unspecified() || ip == Ipv6Addr::LOCALHOST {
            return Some(Host::LOCALHOST);
        }
        // Loopback addresses stay distinct, because each server of a cluster on one host can have
        // its own.
        if ip.is_loopback() {
            return Some(Host::Local(ip));
        }

        // The operating system refuses to connect to these addresses.
        let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        if (is_link_local && zone.is_none()) || ip.is_multicast() || ip == Ipv4Addr::BROADCAST {
            return None;
        }
        Some(Host::Remote(match zone {
            Some(zone) => format!("{ip}%{zone}"),
            None => ip.to_string(),
        }))
    }
}

impl Endpoint {
    /// Parses an address as Go does. Returns `None` if Go could never connect to it.
    fn parse(address: &str) -> Option<Endpoint> {
        let (host, port) = split_host_port(address).ok()?;
        // Like Go, this accepts a plus sign and leading zeros. Service names are refused, because
        // they depend on each host's /etc/services. (Go net/port.go parsePort)
        let port: u16 = port.parse().ok()?;
        if port == 0 {
            return None;
        }
        Some(Endpoint {
            host: Host::parse(host)?,
            port,
        })
    }

    fn is_local(&self) -> bool {
        matches!(self.host, Host::Local(_))
    }
}

/// Explains why [`Endpoint::parse`] refused `address`.
fn describe_invalid_address(address: &str) -> String {
    match check_address(address) {
        Err(error) => error.to_string(),
        Ok(()) => "has a host that is neither a host name nor a unicast IP address".to_owned(),
    }
}

/// Returns whether two valid addresses refer to the same host and port, however they are spelled.
pub(crate) fn is_same_endpoint(a: &str, b: &str) -> bool {
    let endpoint = Endpoint::parse(a);
    endpoint.is_some() && endpoint == Endpoint::parse(b)
}

/// Returns whether every host that connects to `address` reaches itself.
pub(crate) fn is_local_address(address: &str) -> bool {
    Endpoint::parse(address).is_some_and(|endpoint| endpoint.is_local())
}

/// The reason why the other members cannot reach a member at its address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Unreachable<'a> {
    /// Go cannot connect to the address, for the given reason.
    InvalidAddress(String),
    /// The address is local, but the members are not all on one host. A leader then receives its
    /// own heartbeats, and steps down. (hashicorp/raft raft.go appendEntries)
    LocalOnly,
    /// The member with this id has the same address.
    Shared(&'a str),
}

impl fmt::Display for Unreachable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unreachable::InvalidAddress(reason) => {
                write!(
                    f,
                    "no server can connect to this address, because it {reason}"
                )
            }
            Unreachable::LocalOnly => f.write_str(
                "this address leads every other server back to itself, so any leader receives its \
                 own heartbeats and steps down",
            ),
            Unreachable::Shared(other) => {
                write!(
                    f,
                    "{other} has the same address, so only one of the two servers is reachable"
                )
            }
        }
    }
}

/// Returns the members that the others cannot reach, each with the reason.
pub(crate) fn unreachable_members(
    members: &Configuration,
) -> impl Iterator<Item = (&Server, Unreachable<'_>)> {
    let mut unreachable = Vec::new();
    // A single server never connects to anyone.
    if members.servers.len() < 2 {
        return unreachable.into_iter();
    }

    let is_on_one_host = members
        .servers
        .iter()
        .all(|server| is_local_address(&server.address));
    let mut owners: HashMap<Endpoint, &str> = HashMap::new();
    for server in &members.servers {
        let reason = match Endpoint::parse(&server.address) {
            None => Unreachable::InvalidAddress(describe_invalid_address(&server.address)),
            Some(endpoint) if endpoint.is_local() && !is_on_one_host => Unreachable::LocalOnly,
            Some(endpoint) => match owners.get(&endpoint) {
                Some(owner) => Unreachable::Shared(owner),
                None => {
                    owners.insert(endpoint, &server.id);
                    continue;
                }
            },
        };
        unreachable.push((server.as_ref(), reason));
    }
    unreachable.into_iter()
}

/// Describes the members whose Raft port usually belongs to another service, or returns `None` if
/// there are none.
///
/// An example is `n1's port 8547 is usually op-conductor's RPC`.
pub(crate) fn describe_rpc_ports(members: &Configuration) -> Option<String> {
    let mut descriptions = Vec::new();
    for server in &members.servers {
        if let Some(endpoint) = Endpoint::parse(&server.address)
            && let Some((port, service)) = RPC_PORTS.iter().find(|(port, _)| *port == endpoint.port)
        {
            descriptions.push(format!("{}'s port {port} is usually {service}", server.id));
        }
    }
    if descriptions.is_empty() {
        None
    } else {
        Some(descriptions.join(", "))
    }
}

/// Describes the IPv6 zones of the members' addresses, or returns `None` unless there are several.
///
/// An example is `n1's address has %eth0, n3's %ens3`. Different zones are suspect, because Go
/// treats a zone as an interface of the host that connects. (Go net/interface.go zoneCache.index)
pub(crate) fn describe_mixed_zones(members: &Configuration) -> Option<String> {
    let mut zones = Vec::new();
    let mut descriptions = Vec::new();
    for server in &members.servers {
        if let Some(zone) = link_local_zone(&server.address)
            && !zones.contains(&zone)
        {
            let subject = if zones.is_empty() { "address has " } else { "" };
            descriptions.push(format!("{}'s {subject}%{zone}", server.id));
            zones.push(zone);
        }
    }
    if zones.len() < 2 {
        None
    } else {
        Some(descriptions.join(", "))
    }
}

/// Returns the zone of a link-local IPv6 address, such as `eth0` in `[fe80::1%eth0]:50050`.
fn link_local_zone(address: &str) -> Option<&str> {
    let (host, _) = split_host_port(address).ok()?;
    let (ip, zone) = parse_ipv6_with_zone(host)?;
    if ip.is_unicast_link_local() && !zone.is_empty() {
        Some(zone)
    } else {
        None
    }
}

/// Returns whether the host of `address` is `0.0.0.0` or `::`, which are meant only for listening.
pub(super) fn is_wildcard_address(address: &str) -> bool {
    let Ok((host, _)) = split_host_port(address) else {
        return false;
    };
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// Returns the valid address that the user probably meant by an invalid one, such as a URL.
pub(crate) fn suggest_address(address: &str) -> Option<String> {
    let trimmed = address.trim();
    let without_scheme = trimmed.split_once("://").map_or(trimmed, |(_, rest)| rest);
    let authority = without_scheme.split(['/', '?']).next().unwrap_or_default();

    let suggestion = match authority.rsplit_once(':') {
        Some((host, port)) if host.parse::<Ipv6Addr>().is_ok() => format!("[{host}]:{port}"),
        _ => authority.to_owned(),
    };
    if suggestion != address && Endpoint::parse(&suggestion).is_some() {
        Some(suggestion)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::NameError;
    use crate::raft::Suffrage;

    #[test]
    fn address_that_go_cannot_dial_is_refused_with_a_reason() {
        for (address, error) in [
            ("2001:db8::1:50050", NameError::Unbracketed),
            ("http://10.9.0.2:50050", NameError::Scheme),
            ("http://n2.example:50050/", NameError::Scheme),
            (" n2.example:50050", NameError::Blank),
            ("seq-3.example", NameError::NoPort),
            ("[2001:db8::1]", NameError::NoPort),
            ("", NameError::Empty),
            (
                "n1:0",
                NameError::Port {
                    found: "0".to_owned(),
                },
            ),
            (
                "n1:70000",
                NameError::Port {
                    found: "70000".to_owned(),
                },
            ),
            (
                "n1:",
                NameError::Port {
                    found: String::new(),
                },
            ),
        ] {
            assert_eq!(Endpoint::parse(address), None, "{address}");
            assert_eq!(describe_invalid_address(address), error.to_string());
        }
        for address in [
            "10.9.0.300:50050",
            "n1..example:50050",
            "224.0.0.1:50050",
            "[fe80::1]:50050",
        ] {
            assert!(Endpoint::parse(address).is_none(), "{address}");
        }
    }

    #[test]
    fn suggestion_corrects_common_mistakes() {
        for (address, expected) in [
            ("2001:db8::1:50050", Some("[2001:db8::1]:50050")),
            ("http://10.9.0.2:50050", Some("10.9.0.2:50050")),
            ("https://n2.example:50050/", Some("n2.example:50050")),
            (" n2.example:50050", Some("n2.example:50050")),
            ("seq-3.example", None),
            ("10.9.0.2:50050", None),
        ] {
            assert_eq!(suggest_address(address).as_deref(), expected, "{address}");
        }
    }

    #[test]
    fn all_spellings_of_localhost_are_one_endpoint() {
        let own = Endpoint::parse("127.0.0.1:50050").unwrap();
        assert!(own.is_local());
        for address in [
            "localhost",
            "LocalHost.",
            "[::1]",
            "0.0.0.0",
            "[::]",
            "",
            "127.0.0.1",
            "[::ffff:127.0.0.1]",
            "a.localhost",
        ] {
            assert_eq!(
                Endpoint::parse(&format!("{address}:50050")).as_ref(),
                Some(&own),
                "{address}"
            );
        }
        assert_ne!(Endpoint::parse("localhost:50051").unwrap(), own);
        let other = Endpoint::parse("127.9.9.9:50050").unwrap();
        assert!(other.is_local() && other != own);
    }

    #[test]
    fn spellings_of_a_remote_address_are_one_endpoint() {
        for (one, other) in [
            ("n1.example:50050", "N1.Example.:50050"),
            ("[2001:DB8:0::1]:50050", "[2001:db8::1]:+050050"),
            ("[::ffff:10.9.0.2]:50050", "10.9.0.2:50050"),
        ] {
            assert_eq!(
                Endpoint::parse(one).unwrap(),
                Endpoint::parse(other).unwrap()
            );
            assert!(!Endpoint::parse(one).unwrap().is_local());
        }
        assert!(Endpoint::parse("[fe80::1%eth0]:50050").is_some());
    }

    /// Builds a configuration of voters with these addresses and the ids a, b, c and so on.
    fn members(addresses: &[&str]) -> Configuration {
        ('a'..)
            .zip(addresses)
            .map(|(id, &address)| Server {
                suffrage: Suffrage::Voter,
                id: id.to_string(),
                address: address.to_owned(),
            })
            .collect()
    }

    #[test]
    fn reachability_depends_on_the_other_members() {
        for (addresses, expected) in [
            (&["10.0.0.1:1", "n2:1"][..], vec![]),
            (
                &["localhost:1", "n2:1", "0.0.0.0:1"],
                vec![("a", Unreachable::LocalOnly), ("c", Unreachable::LocalOnly)],
            ),
            (&["localhost:1", "[::1]:2"], vec![]),
            (
                &["localhost:1", "[::1]:1"],
                vec![("b", Unreachable::Shared("a"))],
            ),
            (
                &["n1:1", "N1.:1", "n1"],
                vec![
                    ("b", Unreachable::Shared("a")),
                    (
                        "c",
                        Unreachable::InvalidAddress(NameError::NoPort.to_string()),
                    ),
                ],
            ),
            (&["n1"], vec![]),
            (&[], vec![]),
        ] {
            let members = members(addresses);
            let found: Vec<_> = unreachable_members(&members)
                .map(|(server, reason)| (server.id.as_str(), reason))
                .collect();
            assert_eq!(found, expected, "{addresses:?}");
        }
    }

    #[test]
    fn rpc_ports_are_described_in_one_line() {
        let found = describe_rpc_ports(&members(&["n1:8547", "n2:50050", "n3:9545"]));
        insta::assert_snapshot!(found.unwrap());
        assert_eq!(describe_rpc_ports(&members(&["n1:50050"])), None);
    }
}
