//! The machine and port that an address leads to when another server dials it: raft gives it to Go's `net.Dial` as it
//! is. (hashicorp/raft tcp_transport.go Dial)

use std::collections::HashMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use super::dial::{check_address, check_host, ipv6, split};
use crate::raft::{Configuration, Server};

/// Names that lead each machine, or each container, to the machine that it runs on.
const OWN_NAMES: [&str; 7] = [
    "localhost",
    "localhost.localdomain",
    "ip6-localhost",
    "ip6-loopback",
    "host.docker.internal",
    "gateway.docker.internal",
    "host.containers.internal",
];
/// Ports on which other servers of the OP Stack usually listen, and whose they are.
const RPC_PORTS: [(u16, &str); 5] = [
    (8545, "an execution client's RPC"),
    (8546, "an execution client's WebSocket"),
    (8547, "op-conductor's RPC"),
    (8551, "an execution client's engine API"),
    (9545, "op-node's RPC"),
];

/// Host and port that are dialled for an address.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Dialled {
    /// An IP address or a name, in one spelling.
    host: String,
    /// Whether whoever dials it reaches the machine that it runs on.
    is_own: bool,
    port: u16,
}

/// Host and port that Go dials for `address`.
///
/// # Errors
/// The reason, when it refuses the text, or can't connect to what that says whatever runs there.
fn dial(address: &str) -> Result<Dialled, String> {
    let other = "has a host that is neither a host name nor a unicast IP address";
    let refused = || {
        check_address(address)
            .err()
            .map_or_else(|| other.to_owned(), |error| error.to_string())
    };
    let (host, port) = split(address).map_err(|_| refused())?;
    // Go takes a plus and leading zeros, too. Names of services depend on the machine's /etc/services, and port 0 is nobody's.
    // (Go net/port.go parsePort)
    let port = port
        .parse()
        .ok()
        .filter(|port| *port != 0)
        .ok_or_else(refused)?;
    let (host, is_own) = resolve(host).ok_or_else(refused)?;
    Ok(Dialled { host, is_own, port })
}

/// Whether two addresses lead to one port of one machine, however they spell it.
pub(crate) fn is_same_place(one: &str, other: &str) -> bool {
    dial(one).is_ok_and(|one| dial(other) == Ok(one))
}

/// Whether each machine that dials it reaches itself.
pub(crate) fn is_own_machine(address: &str) -> bool {
    dial(address).is_ok_and(|dialled| dialled.is_own)
}

/// Reasons why the other members can't reach one at its address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Unreachable<'a> {
    /// Go refuses to dial it.
    Refused(String),
    /// Whoever dials it reaches the machine that it runs on, and not all members are on one machine. A leader gets its own
    /// heartbeats there, and steps down. (hashicorp/raft raft.go appendEntries)
    Own,
    /// It is also the address of the member with this id.
    Shared(&'a str),
}

impl fmt::Display for Unreachable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unreachable::Refused(reason) => write!(f, "no server can connect to this address (it {reason})"),
            Unreachable::Own => f.write_str(
                "this address leads every other server back to itself, so any leader receives its own heartbeats and steps down",
            ),
            Unreachable::Shared(other) => {
                write!(f, "{other} has the same address, so only one of the two servers is reachable")
            }
        }
    }
}

/// The members that the others can't reach, by their addresses alone. A cluster of one server dials nobody.
pub(crate) fn unreachable(
    members: &Configuration,
) -> impl Iterator<Item = (&Server, Unreachable<'_>)> {
    let servers = if members.servers.len() < 2 {
        &[][..]
    } else {
        &members.servers[..]
    };
    let all_own = servers.iter().all(|server| is_own_machine(&server.address));
    let mut known: HashMap<Dialled, &Arc<Server>> = HashMap::new();
    servers.iter().filter_map(move |server| {
        let why = match dial(&server.address) {
            Err(error) => Unreachable::Refused(error),
            Ok(dialled) if dialled.is_own && !all_own => Unreachable::Own,
            Ok(dialled) => {
                let first = *known.entry(dialled).or_insert(server);
                (!std::ptr::eq(first, server)).then_some(Unreachable::Shared(&first.id))?
            }
        };
        Some((&**server, why))
    })
}

/// Members whose ports are usually those of other servers: `n1's port 8547 is usually op-conductor's RPC`; none when there are none.
pub(crate) fn ports_of_others(members: &Configuration) -> Option<String> {
    let usual = |server: &Arc<Server>| {
        let dialled = dial(&server.address).ok()?;
        let (port, owner) = RPC_PORTS.iter().find(|(port, _)| *port == dialled.port)?;
        Some(format!("{}'s port {port} is usually {owner}", server.id))
    };
    let found: Vec<String> = members.servers.iter().filter_map(usual).collect();
    (!found.is_empty()).then(|| found.join(", "))
}

/// Zones of the members' addresses, when there are several: `n1's address has %eth0, n3's %ens3`; none when there is one at most. Go
/// takes a zone for the name of an interface of the machine that dials. (Go net/interface.go zoneCache.index)
pub(crate) fn several_zones(members: &Configuration) -> Option<String> {
    let mut known: Vec<(&str, &str)> = Vec::new();
    for server in &members.servers {
        let ip = split(&server.address).ok().and_then(|(host, _)| ipv6(host));
        let Some((_, zone)) =
            ip.filter(|(ip, zone)| ip.is_unicast_link_local() && !zone.is_empty())
        else {
            continue;
        };
        if known.iter().all(|(_, it)| *it != zone) {
            known.push((&server.id, zone));
        }
    }
    let (first, others) = known
        .split_first()
        .filter(|(_, others)| !others.is_empty())?;
    let others: String = others
        .iter()
        .map(|(id, zone)| format!(", {id}'s %{zone}"))
        .collect();
    Some(format!("{}'s address has %{}{others}", first.0, first.1))
}

/// Whether it is `0.0.0.0` or `::`, where a server listens on all addresses, and which none of them is.
pub(super) fn is_unspecified(address: &str) -> bool {
    split(address).is_ok_and(|(host, _)| host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()))
}

/// An address that can be dialled and was probably meant by one that can't.
pub(crate) fn probably_meant(address: &str) -> Option<String> {
    let text = address.trim();
    let text = text.split_once("://").map_or(text, |(_, rest)| rest);
    let text = text.split(['/', '?']).next().unwrap_or_default();
    let bracketed = text
        .rsplit_once(':')
        .filter(|(host, _)| host.parse::<Ipv6Addr>().is_ok());
    let text = bracketed.map_or_else(
        || text.to_owned(),
        |(host, port)| format!("[{host}]:{port}"),
    );
    (text != address && dial(&text).is_ok()).then_some(text)
}

/// One spelling of the host, and whether it is the machine of whoever dials it. Without a host, or with an unspecified address,
/// Go dials that machine. (Go net/dial.go Dial)
fn resolve(host: &str) -> Option<(String, bool)> {
    let own = || Some((Ipv4Addr::LOCALHOST.to_string(), true));
    let (bare, zone) = host
        .split_once('%')
        .map_or((host, None), |(bare, zone)| (bare, Some(zone)));
    let ip = match (bare.parse::<IpAddr>(), zone) {
        (Ok(ip), None) => Some(ip.to_canonical()),
        (Ok(ip @ IpAddr::V6(_)), Some(zone)) if !zone.is_empty() => Some(ip),
        _ => None,
    };
    let Some(ip) = ip else {
        let name = host.strip_suffix('.').unwrap_or(host).to_lowercase();
        let is_own =
            host.is_empty() || OWN_NAMES.contains(&name.as_str()) || name.ends_with(".localhost");
        return if is_own { own() } else { Some((name, false)) }
            .filter(|_| host.is_empty() || check_host(host).is_ok());
    };
    if ip.is_unspecified() || ip == IpAddr::V6(Ipv6Addr::LOCALHOST) {
        return own();
    }
    // Servers can listen on several of them: a machine with a whole cluster gives each server its own.
    if ip.is_loopback() {
        return Some((ip.to_string(), true));
    }
    // The system refuses to connect to these.
    let needs_zone = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()) && zone.is_none();
    let is_many = ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST);
    (!needs_zone && !is_many).then(|| {
        (
            zone.map_or_else(|| ip.to_string(), |zone| format!("{ip}%{zone}")),
            false,
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::NameError;
    use crate::raft::Suffrage;

    #[test]
    fn what_go_refuses_is_refused_with_the_reason() {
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
            assert_eq!(dial(address), Err(error.to_string()), "{address}");
        }
        for address in [
            "10.9.0.300:50050",
            "n1..example:50050",
            "224.0.0.1:50050",
            "[fe80::1]:50050",
        ] {
            assert!(dial(address).is_err(), "{address}");
        }
    }

    #[test]
    fn what_was_probably_meant_can_be_dialled() {
        for (address, meant) in [
            ("2001:db8::1:50050", Some("[2001:db8::1]:50050")),
            ("http://10.9.0.2:50050", Some("10.9.0.2:50050")),
            ("https://n2.example:50050/", Some("n2.example:50050")),
            (" n2.example:50050", Some("n2.example:50050")),
            ("seq-3.example", None),
            ("10.9.0.2:50050", None),
        ] {
            assert_eq!(probably_meant(address).as_deref(), meant, "{address}");
        }
    }

    #[test]
    fn all_that_lead_to_the_own_machine_are_one_host() {
        let own = dial("127.0.0.1:50050").unwrap();
        assert!(own.is_own);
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
                dial(&format!("{address}:50050")).as_ref(),
                Ok(&own),
                "{address}"
            );
        }
        assert_ne!(dial("localhost:50051").unwrap(), own);
        let other = dial("127.9.9.9:50050").unwrap();
        assert!(other.is_own && other != own);
    }

    #[test]
    fn spellings_of_one_address_are_one() {
        for (one, other) in [
            ("n1.example:50050", "N1.Example.:50050"),
            ("[2001:DB8:0::1]:50050", "[2001:db8::1]:+050050"),
            ("[::ffff:10.9.0.2]:50050", "10.9.0.2:50050"),
        ] {
            assert_eq!(dial(one).unwrap(), dial(other).unwrap());
            assert!(!dial(one).unwrap().is_own);
        }
        assert!(dial("[fe80::1%eth0]:50050").is_ok());
    }

    fn members(addresses: &[&str]) -> Configuration {
        let server = |(id, address): (char, &&str)| Server {
            suffrage: Suffrage::Voter,
            id: id.to_string(),
            address: (*address).to_owned(),
        };
        ('a'..).zip(addresses).map(server).collect()
    }

    #[test]
    fn who_cannot_be_reached_depends_on_the_other_members() {
        for (addresses, expected) in [
            (&["10.0.0.1:1", "n2:1"][..], vec![]),
            (
                &["localhost:1", "n2:1", "0.0.0.0:1"],
                vec![("a", Unreachable::Own), ("c", Unreachable::Own)],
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
                    ("c", Unreachable::Refused(NameError::NoPort.to_string())),
                ],
            ),
            (&["n1"], vec![]),
            (&[], vec![]),
        ] {
            let members = members(addresses);
            let found: Vec<_> = unreachable(&members)
                .map(|(server, why)| (server.id.as_str(), why))
                .collect();
            assert_eq!(found, expected, "{addresses:?}");
        }
    }

    #[test]
    fn ports_of_other_servers_are_named_in_one_line() {
        let found = ports_of_others(&members(&["n1:8547", "n2:50050", "n3:9545"]));
        insta::assert_snapshot!(found.unwrap());
        assert_eq!(ports_of_others(&members(&["n1:50050"])), None);
    }
}
