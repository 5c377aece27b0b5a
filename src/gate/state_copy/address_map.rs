//! Replaces the Raft addresses that cannot work on a container network. Only the copy of the state
//! is changed.

use std::net::IpAddr;

use serde::Serialize;

use crate::gate::cluster::node_spec::{DEFAULT_RAFT_PORT, RaftAddress};
use crate::raft::{Configuration, Server};
use crate::restore::rewrite_members::NewNames;

/// The domain of the replacement host names. No real host has a name under `.test`. (RFC 6761)
const REPLACEMENT_DOMAIN: &str = "gate.test";

/// A server whose address was changed in the copy of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MovedServer {
    /// The id of the server.
    pub id: String,
    /// The server's address in the original state.
    pub from: String,
    /// The server's address in the copy.
    pub to: String,
    /// The reason why the original address does not work on a container network.
    pub reason: &'static str,
}

/// Maps a server by its id. A stored vote has no id, so it is mapped by its address.
impl NewNames for [MovedServer] {
    fn server(&self, old: &Server) -> Server {
        let mut server = old.clone();
        if let Some(moved) = self.iter().find(|moved| moved.id == old.id) {
            server.address.clone_from(&moved.to);
        }
        server
    }

    fn address(&self, old: &str) -> Option<String> {
        self.iter()
            .find(|moved| moved.from == old)
            .map(|moved| moved.to.clone())
    }
}

/// Returns a replacement for each member's address that cannot be used on a container network.
///
/// A member that is not started gets a replacement too, because its address belongs to a real
/// server that the started members must not contact.
pub(super) fn plan_address_changes(
    members: &Configuration,
    is_started: impl Fn(&Server) -> bool,
) -> Vec<MovedServer> {
    let mut moved = Vec::new();
    for (number, server) in (1..).zip(&members.servers) {
        let address = RaftAddress::parse(&server.address);
        let reason = match address {
            None => "no host and port that can be dialled",
            Some(_) if !is_started(server) => "of a server that is not started",
            Some(address) if address.host.parse::<IpAddr>().is_ok() => "an IP address",
            Some(address) if is_loopback_name(address.host) => "a loopback address",
            Some(address) if is_shared_host(address.host, members) => "several servers on one host",
            Some(_) => continue,
        };

        // The port is kept, because it is part of the configuration under test.
        let port = address.map_or(DEFAULT_RAFT_PORT, |address| address.port);
        moved.push(MovedServer {
            id: server.id.clone(),
            from: server.address.clone(),
            to: format!("server-{number}.{REPLACEMENT_DOMAIN}:{port}"),
            reason,
        });
    }
    moved
}

/// Returns whether `host` is `localhost` or one of its subdomains.
fn is_loopback_name(host: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    host == "localhost" || host.ends_with(".localhost")
}

/// Returns whether more than one member has an address on `host`.
fn is_shared_host(host: &str, members: &Configuration) -> bool {
    let addresses = members
        .servers
        .iter()
        .filter_map(|server| RaftAddress::parse(&server.address));
    addresses
        .filter(|address| address.host.eq_ignore_ascii_case(host))
        .count()
        > 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Suffrage;

    /// Asserts which addresses of a cluster are replaced, and why. A server whose address starts
    /// with `absent` is not started.
    #[track_caller]
    fn assert_replaced(addresses: &[&str], expected: &[(&str, &str)]) {
        let members: Configuration = addresses
            .iter()
            .map(|&address| Server {
                suffrage: Suffrage::Voter,
                id: address.to_owned(),
                address: address.to_owned(),
            })
            .collect();
        let moved = plan_address_changes(&members, |server| !server.id.starts_with("absent"));
        let reasons: Vec<(&str, &str)> = moved
            .iter()
            .map(|server| (server.from.as_str(), server.reason))
            .collect();
        assert_eq!(reasons, expected);
    }

    #[test]
    fn only_unique_host_names_of_started_servers_are_kept() {
        assert_replaced(&["seq-1.example:50050", "seq-2:50051", "c.example.:1"], &[]);
        assert_replaced(
            &["a:1", "absent.example:1"],
            &[("absent.example:1", "of a server that is not started")],
        );
        assert_replaced(
            &[
                "10.0.0.1:50050",
                "[fd00::1]:50050",
                "db.localhost:50050",
                "no-port",
            ],
            &[
                ("10.0.0.1:50050", "an IP address"),
                ("[fd00::1]:50050", "an IP address"),
                ("db.localhost:50050", "a loopback address"),
                ("no-port", "no host and port that can be dialled"),
            ],
        );
        assert_replaced(
            &["host:50050", "HOST:50051", "c:50050"],
            &[
                ("host:50050", "several servers on one host"),
                ("HOST:50051", "several servers on one host"),
            ],
        );
    }
}
