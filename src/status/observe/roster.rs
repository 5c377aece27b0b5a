//! Decides which address belongs to which member of a cluster.
//!
//! Only a leader's response contains its own id. Every other op-conductor has to be identified by
//! its flags, by a members file or by its address.

use std::collections::BTreeSet;

use super::network::{Network, raft_host_and_port};
use super::target::Target;
use crate::host::threads::map_concurrently;
use crate::raft::Server;
use crate::rpc::RpcAddress;
use crate::status::observation::{ConductorObservation, Identity, NoResponse};

/// The members of a cluster, and the addresses of its op-conductors as far as they are known.
#[derive(Debug)]
pub(super) struct Roster {
    members: Vec<Server>,
    /// The op-conductors that the user named, or that are on the local host.
    targets: Vec<Target>,
    /// For each target, the id with which it has responded as the leader.
    leader_ids: Vec<Option<String>>,
    /// Whether only the op-nodes of the targets are queried.
    skips_conductors: bool,
}

/// An op-conductor to query.
#[derive(Debug, Clone)]
pub(super) struct Contact {
    /// This is `None` for a target that matches no member.
    pub(super) id: Option<String>,
    pub(super) member: Option<Server>,
    pub(super) identity: Identity,
    /// This is `None` if op-conductor is not queried, as for a member whose RPC port is unknown.
    pub(super) conductor: Option<RpcAddress>,
    pub(super) op_node: Option<RpcAddress>,
    /// Whether `conductor` was derived from the member's Raft address.
    pub(super) is_derived: bool,
}

impl Roster {
    /// Creates a roster. If `members` is empty, the first response supplies them.
    pub(super) fn new(members: Vec<Server>, targets: Vec<Target>) -> Roster {
        Roster {
            members,
            leader_ids: vec![None; targets.len()],
            skips_conductors: false,
            targets,
        }
    }

    /// Creates a roster for a stopped server that knows no members. Its RPC port is not queried,
    /// because a response could come from any cluster.
    pub(super) fn from_stopped_server(target: Target) -> Roster {
        Roster {
            skips_conductors: true,
            ..Roster::new(Vec::new(), vec![target])
        }
    }

    /// Learns the membership and the leader's id from the response of the op-conductor at
    /// `address`.
    pub(super) fn learn(&mut self, address: &RpcAddress, response: &ConductorObservation) {
        if response.members.is_empty() || !self.is_same_cluster(&response.members) {
            return;
        }
        if self.members.is_empty() || response.is_leader {
            self.members.clone_from(&response.members);
        }
        let position = self
            .targets
            .iter()
            .position(|target| target.conductor == *address);
        if response.is_leader
            && !self.leader_ids.contains(&response.leader_id)
            && let Some(position) = position
        {
            self.leader_ids[position].clone_from(&response.leader_id);
        }
    }

    /// Returns the response if it can come from `contact`. An empty membership is accepted, because
    /// it means that the server has no state.
    pub(super) fn accept(
        &self,
        contact: &Contact,
        response: ConductorObservation,
    ) -> Result<ConductorObservation, NoResponse> {
        let is_other_server = response.is_leader
            && contact.id.is_some()
            && response.leader_id.is_some()
            && response.leader_id != contact.id;
        if is_other_server || !self.is_same_cluster(&response.members) {
            return Err(NoResponse::OtherCluster);
        }
        Ok(response)
    }

    /// Returns whether `members` differ from the known ones by at most one server, as they do
    /// during a membership change.
    fn is_same_cluster(&self, members: &[Server]) -> bool {
        if self.members.is_empty() || members.is_empty() {
            return true;
        }
        let known = ids_and_addresses(&self.members);
        let reported = ids_and_addresses(members);
        let differing_ids: BTreeSet<_> = known
            .symmetric_difference(&reported)
            .map(|(id, _)| id)
            .collect();
        differing_ids.len() <= 1
    }

    /// Returns a contact for each member, followed by one for each target that is not a member.
    pub(super) fn contacts(&self, network: &Network) -> Vec<Contact> {
        let mut targets = self.identify_targets(network);
        let port_offset = self.port_offset(&targets);
        let mut contacts = Vec::new();
        for member in &self.members {
            let position = targets
                .iter()
                .position(|target| target.id.as_ref() == Some(&member.id));
            let contact = match position {
                Some(position) => targets.remove(position),
                None => derived_contact(member, port_offset),
            };
            contacts.push(Contact {
                member: Some(member.clone()),
                ..contact
            });
        }
        contacts.extend(targets);
        contacts
    }

    /// Returns a contact for each target, with the id that the strongest evidence gives it.
    fn identify_targets(&self, network: &Network) -> Vec<Contact> {
        let mut contacts = Vec::new();
        for (target, leader_id) in self.targets.iter().zip(&self.leader_ids) {
            contacts.push(Contact {
                id: target.id.clone().or_else(|| leader_id.clone()),
                member: None,
                identity: Identity::Confirmed,
                conductor: if self.skips_conductors {
                    None
                } else {
                    Some(target.conductor.clone())
                },
                op_node: target.op_node.clone(),
                is_derived: false,
            });
        }
        if contacts.iter().any(|contact| contact.id.is_none()) {
            self.identify_by_address(&mut contacts, network);
            self.identify_by_position(&mut contacts);
        }
        contacts
    }

    /// Identifies each target that is on the host of exactly one member. If members share a host,
    /// the port must match too.
    fn identify_by_address(&self, contacts: &mut [Contact], network: &Network) {
        // Slow lookups overlap here, and the loop below finds their results in the cache.
        map_concurrently(&self.members, |member| {
            raft_host_and_port(member).map(|(host, _)| network.resolve(host))
        });

        let port_offset = self.port_offset(contacts);
        for (position, target) in self.targets.iter().enumerate() {
            let address = &target.conductor;
            let mut candidates: Vec<&Server> = self
                .members
                .iter()
                .filter(|member| {
                    raft_host_and_port(member)
                        .is_some_and(|(host, _)| network.is_same_host(host, &address.host))
                })
                .collect();
            if candidates.len() > 1 {
                candidates.retain(|member| {
                    derived_address(member, port_offset)
                        .is_some_and(|derived| derived.port == address.port)
                });
            }
            if let [member] = candidates.as_slice()
                && contacts[position].id.is_none()
                && !is_matched(member, contacts)
            {
                contacts[position].id = Some(member.id.clone());
            }
        }
    }

    /// Pairs the remaining targets with the remaining members in order, if there are as many of
    /// each.
    fn identify_by_position(&self, contacts: &mut [Contact]) {
        let members: Vec<&Server> = self
            .members
            .iter()
            .filter(|member| !is_matched(member, contacts))
            .collect();
        let unidentified: Vec<&mut Contact> = contacts
            .iter_mut()
            .filter(|contact| contact.id.is_none())
            .collect();
        if members.len() != unidentified.len() {
            return;
        }
        for (contact, member) in unidentified.into_iter().zip(&members) {
            contact.id = Some(member.id.clone());
            if members.len() > 1 {
                contact.identity = Identity::Assumed;
            }
        }
    }

    /// Returns the distance from a Raft port to its RPC port, on the assumption that all servers
    /// are deployed alike. A response confirms that assumption, and its absence proves nothing.
    fn port_offset(&self, targets: &[Contact]) -> Option<u16> {
        for member in &self.members {
            let target = targets
                .iter()
                .find(|target| target.id.as_ref() == Some(&member.id));
            if let Some(address) = target.and_then(|target| target.conductor.as_ref()) {
                return Some(address.port.wrapping_sub(raft_host_and_port(member)?.1));
            }
        }
        // If all members use the same Raft port, it does not matter which of them the target is.
        let raft_ports: BTreeSet<u16> = self
            .members
            .iter()
            .filter_map(|member| Some(raft_host_and_port(member)?.1))
            .collect();
        if raft_ports.len() != 1 {
            return None;
        }
        Some(
            self.targets
                .first()?
                .conductor
                .port
                .wrapping_sub(*raft_ports.first()?),
        )
    }
}

fn ids_and_addresses(members: &[Server]) -> BTreeSet<(&str, &str)> {
    members
        .iter()
        .map(|member| (member.id.as_str(), member.address.as_str()))
        .collect()
}

fn is_matched(member: &Server, contacts: &[Contact]) -> bool {
    contacts
        .iter()
        .any(|contact| contact.id.as_ref() == Some(&member.id))
}

/// Returns the contact for a member that no target matches.
fn derived_contact(member: &Server, port_offset: Option<u16>) -> Contact {
    Contact {
        id: Some(member.id.clone()),
        member: None,
        identity: Identity::Confirmed,
        conductor: derived_address(member, port_offset),
        op_node: None,
        is_derived: true,
    }
}

/// Returns the probable RPC address of a member. It carries none of the user's headers.
fn derived_address(member: &Server, port_offset: Option<u16>) -> Option<RpcAddress> {
    let (host, raft_port) = raft_host_and_port(member)?;
    Some(RpcAddress::new(host, raft_port.wrapping_add(port_offset?)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::raft::Suffrage;

    const SEPARATE_HOSTS: [&str; 3] = ["127.0.0.11:50050", "127.0.0.12:50050", "127.0.0.13:50050"];

    fn response(addresses: &[&str], leader_id: Option<&str>) -> ConductorObservation {
        let members = (1..).zip(addresses).map(|(number, address)| Server {
            suffrage: Suffrage::Voter,
            id: format!("n{number}"),
            address: (*address).to_owned(),
        });
        ConductorObservation {
            is_leader: leader_id.is_some(),
            leader_id: leader_id.map(str::to_owned),
            members: members.collect(),
            ..ConductorObservation::default()
        }
    }

    /// Returns a roster whose first URL has given `response`.
    fn roster(urls: &[&str], response: &ConductorObservation) -> Roster {
        let targets: Vec<Target> = urls
            .iter()
            .map(|url| Target::from_url(url, &["X-Key: secret"]).unwrap())
            .collect();
        let mut roster = Roster::new(Vec::new(), targets.clone());
        roster.learn(&targets[0].conductor, response);
        roster
    }

    fn contacts(roster: &Roster) -> Vec<Contact> {
        roster.contacts(&Network::from_system(Duration::ZERO))
    }

    /// Describes each contact as `ID=ADDRESS`, followed by `?` if its id is assumed.
    fn describe(roster: &Roster) -> Vec<String> {
        let descriptions = contacts(roster).into_iter().map(|contact| {
            let address = contact.conductor.map(|address| address.to_string());
            let doubt = if contact.identity == Identity::Assumed {
                "?"
            } else {
                ""
            };
            format!(
                "{}={}{doubt}",
                contact.id.unwrap_or_default(),
                address.unwrap_or_default()
            )
        });
        descriptions.collect()
    }

    #[test]
    fn follower_is_identified_by_its_host_and_the_others_get_its_port() {
        let roster = roster(
            &["http://127.0.0.12:8547"],
            &response(&SEPARATE_HOSTS, None),
        );
        assert_eq!(
            describe(&roster),
            [
                "n1=127.0.0.11:8547",
                "n2=127.0.0.12:8547",
                "n3=127.0.0.13:8547"
            ]
        );
    }

    #[test]
    fn headers_are_sent_only_to_named_urls() {
        let roster = roster(
            &["http://127.0.0.12:8547"],
            &response(&SEPARATE_HOSTS, None),
        );
        let contacts = contacts(&roster);
        assert_eq!(
            contacts[0].conductor,
            Some(RpcAddress::new("127.0.0.11", 8547))
        );
        assert_eq!(
            contacts[1].conductor.as_ref(),
            Some(&roster.targets[0].conductor)
        );
    }

    #[test]
    fn forwarded_ports_are_assumed_only_if_every_member_has_one() {
        let leader = response(&SEPARATE_HOSTS, Some("n2"));
        let urls = [
            "http://127.0.0.1:1",
            "http://127.0.0.1:2",
            "http://127.0.0.1:3",
        ];
        assert_eq!(
            describe(&roster(&urls, &leader)),
            ["n1=127.0.0.1:2?", "n2=127.0.0.1:1", "n3=127.0.0.1:3?"]
        );
        assert_eq!(
            describe(&roster(&urls[..2], &leader)),
            [
                "n1=127.0.0.11:1",
                "n2=127.0.0.1:1",
                "n3=127.0.0.13:1",
                "=127.0.0.1:2"
            ]
        );
    }

    #[test]
    fn ports_are_not_guessed_for_members_that_share_a_host() {
        let shared_host = ["127.0.0.1:5001", "127.0.0.1:5002", "127.0.0.1:5003"];
        let url = ["http://127.0.0.1:6002"];
        assert_eq!(
            describe(&roster(&url, &response(&shared_host, None))),
            ["n1=", "n2=", "n3=", "=127.0.0.1:6002"]
        );
        assert_eq!(
            describe(&roster(&url, &response(&shared_host, Some("n2")))),
            [
                "n1=127.0.0.1:6001",
                "n2=127.0.0.1:6002",
                "n3=127.0.0.1:6003"
            ]
        );
    }

    #[test]
    fn rpc_port_of_a_stopped_server_without_members_is_not_queried() {
        let target = Target {
            id: Some("n1".to_owned()),
            ..Target::from_url("http://127.0.0.1:1", &[]).unwrap()
        };
        assert_eq!(describe(&Roster::from_stopped_server(target)), ["n1="]);
    }

    #[test]
    fn response_must_fit_the_cluster_and_the_server() {
        let roster = roster(
            &["http://127.0.0.11:8547"],
            &response(&SEPARATE_HOSTS, Some("n1")),
        );
        let follower = &contacts(&roster)[1];
        for (response, is_accepted) in [
            (response(&SEPARATE_HOSTS[..2], None), true),
            (response(&[], None), true),
            (response(&SEPARATE_HOSTS, Some("n2")), true),
            (response(&SEPARATE_HOSTS[..1], None), false),
            (response(&SEPARATE_HOSTS, Some("n3")), false),
        ] {
            assert_eq!(
                roster.accept(follower, response.clone()).is_ok(),
                is_accepted,
                "{response:?}"
            );
        }
    }
}
