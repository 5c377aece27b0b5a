//! Decides which address belongs to which member of a cluster.
//!
//! Only a leader's response contains its own id. Every other op-conductor has to be identified by
//! its flags, by a members file or by its address. The evidence counts in this order:
//!
//! 1. The `--raft.server.id` of a local process.
//! 2. The id with which a URL has responded as the leader.
//! 3. A URL with both the host and the probable RPC port of a member.
//! 4. The name or the `raft_addr` in a members file.
//! 5. The probable RPC address alone, and then the host alone.
//! 6. Elimination, if as many URLs as members are left. Such an id is only assumed.
//!
//! A member with `managed = false` gets no derived address, and takes no part in the elimination.
//! A response from another cluster than that of a members file never supplies the members.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use super::listed_network::{Affiliation, ListedNetwork};
use super::load_balancer::BalancerDetector;
use super::network::{NetworkView, raft_host_and_port};
use super::target::{LocalAccess, NamedCluster, RpcTarget, UnmanagedMembers};
use crate::host::threads::map_concurrently;
use crate::raft::Server;
use crate::rpc::RpcAddress;
use crate::status::observation::{
    AnnouncedAddress, ConductorObservation, ForeignCluster, Identity, MisdirectedEntry, NoResponse,
};

pub(super) type ConductorResponse = Result<ConductorObservation, NoResponse>;

/// The members of a cluster, and the addresses of its op-conductors as far as they are known.
#[derive(Debug)]
pub(super) struct Roster {
    members: Vec<Server>,
    /// The op-conductors that the user named, or that are on the local host.
    targets: Vec<RpcTarget>,
    unmanaged: UnmanagedMembers,
    listed: ListedNetwork,
    /// For each target, the id with which it has responded as the leader.
    leader_ids: Vec<Option<String>>,
    /// For each target, whether it leads to several servers. It then stands for none of them.
    balancers: Vec<BalancerDetector>,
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
    /// The index of the target, or `None` if `conductor` was derived from the Raft address.
    pub(super) target_index: Option<usize>,
    pub(super) url_number: Option<usize>,
    pub(super) local: Option<Arc<LocalAccess>>,
    pub(super) is_listed: bool,
    pub(super) is_unmanaged: bool,
    pub(super) listed_as: Option<String>,
    /// The member's Raft address according to its flags or a members file, if that is another one.
    pub(super) announced_address: Option<AnnouncedAddress>,
    pub(super) has_wrong_url: bool,
    /// Whether the programs behind this contact are taken to be another chain's, and are not asked.
    pub(super) is_foreign: bool,
    /// The probable RPC address of a member whose URL was matched by elimination, although other
    /// URLs match the addresses of their members. Such a URL may be a load balancer, so the member
    /// itself must be seen to be up.
    pub(super) own_address: Option<RpcAddress>,
}

/// The members that the evidence about one target points to, whatever the other targets are.
#[derive(Debug)]
struct Evidence<'a> {
    /// The id with which the target has responded as the leader.
    leader_id: Option<&'a String>,
    /// The member that the target's entry in a members file means.
    listed: Option<&'a Server>,
    /// The only member on the target's host.
    on_host: Option<&'a Server>,
    /// The member whose probable RPC address the target has. The ports of the leader show which
    /// address is probable, so this is set only after the leader has been identified.
    at_address: Option<&'a Server>,
}

impl<'a> Evidence<'a> {
    const FOLLOWER_RANK_COUNT: usize = 4;

    /// Returns the members that a follower may be, with the strongest evidence first.
    fn follower_candidates(&self) -> [Option<&'a Server>; Evidence::FOLLOWER_RANK_COUNT] {
        let on_host_and_port = self.on_host.and(self.at_address);
        [on_host_and_port, self.listed, self.at_address, self.on_host]
    }
}

impl Contact {
    pub(super) fn is_named_by_user(&self) -> bool {
        self.target_index.is_some() && self.local.is_none()
    }

    /// Returns the local server whose network namespace must be entered for a request.
    pub(super) fn namespace(&self) -> Option<&LocalAccess> {
        self.local
            .as_deref()
            .filter(|local| local.is_in_other_namespace)
    }

    /// Returns whether both contacts stand for the same request, whatever their ids are.
    pub(super) fn has_same_address(&self, other: &Contact) -> bool {
        self.target_index == other.target_index && self.conductor == other.conductor
    }
}

impl Roster {
    /// Creates a roster. If `members` is empty, the responses supply them.
    pub(super) fn new(members: Vec<Server>, targets: Vec<RpcTarget>) -> Roster {
        Roster {
            members,
            leader_ids: vec![None; targets.len()],
            balancers: vec![BalancerDetector::default(); targets.len()],
            skips_conductors: false,
            unmanaged: UnmanagedMembers::default(),
            listed: ListedNetwork::default(),
            targets,
        }
    }

    /// Adds what a members file says about `cluster`, besides its URLs.
    pub(super) fn with_members_file(self, cluster: &NamedCluster) -> Roster {
        Roster {
            unmanaged: cluster.unmanaged.clone(),
            listed: cluster.listed.clone(),
            ..self
        }
    }

    /// Creates a roster for a stopped server that knows no members. Its RPC port is not queried,
    /// because a response could come from any cluster.
    pub(super) fn from_stopped_server(target: RpcTarget) -> Roster {
        Roster {
            skips_conductors: true,
            ..Roster::new(Vec::new(), vec![target])
        }
    }

    pub(super) fn members(&self) -> &[Server] {
        &self.members
    }

    pub(super) fn has_user_targets(&self) -> bool {
        self.targets.iter().any(|target| target.local.is_none())
    }

    /// Returns the `raft_addr` that a members file has under the name `id`.
    pub(super) fn listed_address(&self, id: &str) -> Option<&str> {
        let mut listings = self.targets.iter().flat_map(|target| &target.listings);
        let listing = listings.find(|listing| listing.id == id)?;
        Some(&listing.address)
    }

    /// Learns the membership and the leader's id from all responses of a sample.
    pub(super) fn learn(&mut self, responses: &[(Contact, ConductorResponse)]) {
        // An address that the user did not name may lead to another cluster, because its port can
        // be a guess. Its response counts only if it shares a member with the known ones, if any.
        let mut credible: Vec<&ConductorObservation> = responses
            .iter()
            .filter_map(|(contact, response)| {
                let response = response.as_ref().ok()?;
                let is_credible = contact.is_named_by_user()
                    || self.members.is_empty()
                    || have_common_member(&self.members, &response.members);
                (is_credible && !response.members.is_empty()).then_some(response)
            })
            .filter(|response| !self.is_foreign(response))
            .collect();
        // Another chain can have the same ids. A cluster that has the listed addresses is therefore
        // never given up for one that has only the ids, whichever has a leader.
        let is_confirmed_by_file = self.has_listed_addresses(&self.members)
            || credible
                .iter()
                .any(|response| self.has_listed_addresses(&response.members));
        if is_confirmed_by_file {
            credible.retain(|response| {
                self.listed.has_address_of(&response.members)
                    || is_same_cluster(&self.members, &response.members)
                        && self.listed.has_address_of(&self.members)
            });
        }
        // If the responses disagree, a leader's membership is preferred, because a quorum has
        // elected that leader. A server that has bootstrapped itself leads with only its own vote,
        // so a sole member gets no such preference.
        let best = credible.iter().max_by_key(|response| {
            let support = credible
                .iter()
                .filter(|other| is_same_cluster(&response.members, &other.members))
                .count();
            (
                response.is_leader && response.members.len() > 1,
                support,
                response.is_leader && support > 1,
                response.members.len(),
                ids_and_addresses(&response.members),
            )
        });
        if let Some(best) = best {
            let is_current = if is_same_cluster(&self.members, &best.members) {
                best.is_leader
            } else {
                self.members.is_empty() || best.members.len() > 1
            };
            if is_current {
                self.members.clone_from(&best.members);
            }
        }

        for (contact, response) in responses {
            let (Some(index), Ok(response)) = (contact.target_index, response) else {
                continue;
            };
            if contact.is_named_by_user() {
                self.balancers[index].record(response);
            }
            if self.balancers[index].is_balancer() {
                self.leader_ids[index] = None;
            } else if response.is_leader && have_common_member(&self.members, &response.members) {
                self.leader_ids[index].clone_from(&response.leader_id);
            } else if response.leader_id == self.leader_ids[index] {
                // If this URL has responded as the leader n1, and now responds as a follower of n1,
                // it leads to several servers. It therefore loses that id.
                self.leader_ids[index] = None;
            }
        }
    }

    /// Returns whether `members` have an address of the members file. A sole member does not count,
    /// because it may have bootstrapped itself.
    fn has_listed_addresses(&self, members: &[Server]) -> bool {
        members.len() > 1 && self.listed.has_address_of(members)
    }

    /// Returns whether the members file shows that `response` comes from another cluster.
    pub(super) fn is_foreign(&self, response: &ConductorObservation) -> bool {
        self.listed.is_foreign(&response.members)
    }

    /// Returns the cluster that has given the `responses`, if no server of the listed one is known.
    pub(super) fn find_foreign_cluster(
        &self,
        responses: &[(Contact, ConductorResponse)],
    ) -> Option<ForeignCluster> {
        if !self.members.is_empty() {
            return None;
        }
        let mut members = None;
        let mut entries = Vec::new();
        for (contact, response) in responses {
            let (Some(index), Ok(response)) = (contact.target_index, response) else {
                continue;
            };
            if !self.is_foreign(response) {
                continue;
            }
            members.get_or_insert(&response.members);
            let target = &self.targets[index];
            entries.extend(target.listings.iter().map(|listing| MisdirectedEntry {
                name: listing.id.clone(),
                url: target.conductor.to_string(),
            }));
        }
        let members = members?;
        entries.sort_by(|left, right| left.name.cmp(&right.name));
        let listed = self.listed.servers().iter();
        Some(ForeignCluster {
            selected_network: self.listed.name().map(str::to_owned),
            listed: listed.map(|server| Server::clone(server)).collect(),
            network: match self.listed.affiliation(members) {
                Affiliation::Other(name) => Some(name.to_owned()),
                Affiliation::Selected | Affiliation::Unlisted => None,
            },
            members: members.clone(),
            entries,
        })
    }

    /// Returns the response if it can come from `contact` as a server of this cluster. A server may
    /// have no state, and a follower may have missed any number of membership changes.
    pub(super) fn accept(
        &self,
        contact: &Contact,
        response: ConductorObservation,
    ) -> ConductorResponse {
        if response.members.is_empty() {
            return Ok(response);
        }
        match self.listed.affiliation(&response.members) {
            Affiliation::Selected => {}
            // A listed server that has bootstrapped itself can have an alias and a new address.
            Affiliation::Unlisted if response.members.len() == 1 => {}
            Affiliation::Other(_) | Affiliation::Unlisted => return Err(NoResponse::OtherCluster),
        }
        if !response.is_leader {
            return if have_common_member(&self.members, &response.members) {
                Ok(response)
            } else {
                Err(NoResponse::OtherCluster)
            };
        }
        if contact.id.is_some() && response.leader_id.is_some() && response.leader_id != contact.id
        {
            return Err(NoResponse::OtherCluster);
        }
        if is_same_cluster(&self.members, &response.members) {
            Ok(response)
        } else if response.members.len() == 1 {
            Err(NoResponse::OwnCluster)
        } else if have_common_member(&self.members, &response.members) && contact.member.is_some() {
            // A second leader among the same servers is reported as such.
            Ok(response)
        } else {
            Err(NoResponse::OtherCluster)
        }
    }

    /// Returns a contact for each member, followed by one for each target that is not a member.
    pub(super) fn contacts(&self, network: &NetworkView) -> Vec<Contact> {
        let mut targets = self.identify_targets(network);
        let port_offset = self.port_offset(&targets);
        let misdirected_ids = self.compare_with_listings(&mut targets);

        let mut contacts = Vec::new();
        for member in &self.members {
            let is_unmanaged = self.unmanaged.contains(member);
            let mut contact = match targets
                .iter()
                .find(|target| target.id.as_ref() == Some(&member.id))
            {
                Some(target) => target.clone(),
                None if is_unmanaged => derived_contact(member, None, &targets),
                None => derived_contact(member, port_offset, &targets),
            };
            contact.is_unmanaged = is_unmanaged;
            contact.member = Some(member.clone());
            contact.announced_address = contact
                .target_index
                .and_then(|index| self.announced_address(&self.targets[index], member));
            contact.has_wrong_url |= misdirected_ids.contains(&&member.id);
            contacts.push(contact);
        }
        targets.retain(|target| contacts.iter().all(|contact| contact.id != target.id));
        contacts.extend(targets);
        contacts
    }

    /// Returns a contact for each target, with the id that the strongest evidence gives it. The
    /// module's documentation lists the evidence in order.
    ///
    /// For example, the members are n1 at `a:50050` and n2 at `b:50050`, and `http://a:8547`
    /// responds as the leader n1. `http://b:8547` is then n2, because it has that member's host and
    /// the leader's distance between the two ports. A forwarded port such as
    /// `http://localhost:9002` matches no address, and is only assumed to be n2 because no other
    /// member is left.
    ///
    /// Several such URLs are paired with the remaining members in order, so their ids may be
    /// swapped. If there are more or fewer URLs than remaining members, those URLs get no id.
    fn identify_targets(&self, network: &NetworkView) -> Vec<Contact> {
        let mut contacts: Vec<Contact> = (0..self.targets.len())
            .map(|index| self.target_contact(index))
            .collect();
        if !self.has_user_targets() {
            return contacts;
        }
        // Slow lookups overlap here, and the steps below find their results in the cache.
        map_concurrently(&self.members, |member| network.raft_endpoints(member));

        let mut evidence = self.gather_evidence(network);
        identify_leaders(&mut contacts, &evidence);

        let port_offset = self.port_offset(&contacts);
        for (evidence, target) in evidence.iter_mut().zip(&self.targets) {
            evidence.at_address = self.member_at_address(target, port_offset, network);
        }
        let leftovers = identify_followers(&mut contacts, &evidence);
        self.identify_leftovers(&mut contacts, &evidence, &leftovers, port_offset);
        contacts
    }

    /// Returns the contact for a target, which has an id only if it is a local process.
    fn target_contact(&self, index: usize) -> Contact {
        let target = &self.targets[index];
        Contact {
            id: target.local.as_ref().map(|local| local.process.id.clone()),
            member: None,
            identity: if self.balancers[index].is_balancer() {
                Identity::Guessed
            } else {
                Identity::Confirmed
            },
            conductor: if self.skips_conductors {
                None
            } else {
                Some(target.conductor.clone())
            },
            op_node: target.op_node.clone(),
            target_index: Some(index),
            url_number: target.url_number,
            local: target.local.clone(),
            is_listed: target.is_listed(),
            is_unmanaged: false,
            announced_address: None,
            listed_as: None,
            has_wrong_url: false,
            is_foreign: false,
            own_address: None,
        }
    }

    fn gather_evidence(&self, network: &NetworkView) -> Vec<Evidence<'_>> {
        let targets = self.targets.iter().zip(&self.leader_ids);
        targets
            .map(|(target, leader_id)| Evidence {
                leader_id: leader_id.as_ref(),
                listed: match target.listings.as_slice() {
                    [listing] => self.listed_member(listing),
                    _ => None,
                },
                on_host: self.sole_member_on_host(target, network),
                at_address: None,
            })
            .collect()
    }

    /// Gives ids to the followers at the indexes `leftovers`, which no evidence has matched.
    fn identify_leftovers(
        &self,
        contacts: &mut [Contact],
        evidence: &[Evidence<'_>],
        leftovers: &[usize],
        port_offset: Option<u16>,
    ) {
        // If a file lists n1, n2 and n4 for the members n1, n2 and n3, its names are Raft ids, and
        // n4 is a server outside the membership. It must not be taken for n3.
        let are_names_raft_ids = self.members.is_empty()
            || self
                .targets
                .iter()
                .flat_map(|target| &target.listings)
                .any(|listing| self.members.iter().any(|member| member.id == listing.id));
        // `member add` lists its new server beside bare URLs, which must still be paired.
        let has_listed_leftover = leftovers
            .iter()
            .any(|&index| self.targets[index].is_listed());
        if are_names_raft_ids && has_listed_leftover {
            for &index in leftovers {
                if evidence[index].listed.is_none()
                    && let [listing] = self.targets[index].listings.as_slice()
                {
                    assign_id(contacts, index, Some(&listing.id));
                }
            }
            return;
        }

        let at_address_count = evidence
            .iter()
            .filter_map(|target| target.at_address)
            .count();
        let are_members_in_reach =
            at_address_count > 1 || evidence.iter().any(|target| target.on_host.is_some());
        let own_port_offset = if are_members_in_reach {
            port_offset
        } else {
            None
        };
        self.assume_ids(contacts, leftovers, own_port_offset);
    }

    /// Returns the Raft address that `target` has now, if no member has it.
    fn announced_address(&self, target: &RpcTarget, member: &Server) -> Option<AnnouncedAddress> {
        let advertised = target
            .local
            .as_ref()
            .and_then(|local| local.process.flags.get("consensus.advertised"));
        let announced = match (advertised, target.listings.as_slice()) {
            (Some(address), _) => AnnouncedAddress::Advertised(address.to_owned()),
            (None, [listing]) if self.may_have_moved(member, listing) => {
                AnnouncedAddress::Listed(listing.address.clone())
            }
            (None, _) => return None,
        };
        let mut members = self.members.iter();
        members
            .all(|member| member.address != announced.as_str())
            .then_some(announced)
    }

    /// Returns whether the `raft_addr` of `listing` can be the new address of `member`, and not
    /// merely another way to reach it.
    ///
    /// A members file for Kurtosis lists ports that are published on loopback, which differ from
    /// the membership although no server has moved. A file is therefore believed only if some entry
    /// has exactly the address of a member, or if both addresses are IP addresses of the same kind,
    /// loopback or not. The second case covers pods, which can all get new addresses at once. If
    /// all members have moved to new host names, the file is not believed.
    fn may_have_moved(&self, member: &Server, listing: &Server) -> bool {
        let has_members_address =
            self.targets
                .iter()
                .flat_map(|target| &target.listings)
                .any(|listing| {
                    self.members
                        .iter()
                        .any(|member| member.address == listing.address)
                });
        let is_new_ip = match (
            member.address.parse::<SocketAddr>(),
            listing.address.parse::<SocketAddr>(),
        ) {
            (Ok(old), Ok(new)) => old.ip().is_loopback() == new.ip().is_loopback(),
            _ => false,
        };
        has_members_address || is_new_ip
    }

    /// Returns the member that an entry of a members file means. Its name need not be the Raft id.
    fn listed_member(&self, listing: &Server) -> Option<&Server> {
        let by_id = self.members.iter().find(|member| member.id == listing.id);
        by_id.or_else(|| {
            self.members
                .iter()
                .find(|member| member.address == listing.address)
        })
    }

    /// Returns the member on the host of `target`, if that host has no other member or target.
    fn sole_member_on_host(&self, target: &RpcTarget, network: &NetworkView) -> Option<&Server> {
        let host = &target.conductor.host;
        only(
            self.targets
                .iter()
                .filter(|other| network.is_same_host(&other.conductor.host, host)),
        )?;
        only(self.members.iter().filter(|member| {
            raft_host_and_port(member)
                .is_some_and(|(raft_host, _)| network.is_same_host(raft_host, host))
        }))
    }

    /// Returns the only member whose probable RPC address is that of `target`.
    fn member_at_address(
        &self,
        target: &RpcTarget,
        port_offset: Option<u16>,
        network: &NetworkView,
    ) -> Option<&Server> {
        only(self.members.iter().filter(|member| {
            derived_address(member, port_offset)
                .is_some_and(|derived| network.is_same_program(&derived, &target.conductor))
        }))
    }

    /// Pairs the `leftovers` with the remaining members, if there are as many of each.
    fn assume_ids(&self, contacts: &mut [Contact], leftovers: &[usize], port_offset: Option<u16>) {
        let members: Vec<&Server> = self
            .members
            .iter()
            .filter(|member| !is_assigned(&member.id, contacts) && !self.unmanaged.contains(member))
            .collect();
        if members.len() != leftovers.len() {
            return;
        }
        for (&index, member) in leftovers.iter().zip(members) {
            contacts[index].id = Some(member.id.clone());
            contacts[index].identity = Identity::Assumed;
            contacts[index].own_address = derived_address(member, port_offset);
        }
    }

    /// Notes where the members file differs from the ids of the `contacts`. Returns the ids of the
    /// members whose listed URL leads to another server.
    fn compare_with_listings(&self, contacts: &mut [Contact]) -> Vec<&String> {
        debug_assert_eq!(contacts.len(), self.targets.len());
        let mut misdirected_ids = Vec::new();
        for (contact, target) in contacts.iter_mut().zip(&self.targets) {
            for listing in &target.listings {
                match self.listed_member(listing) {
                    Some(member) if contact.id.as_ref() != Some(&member.id) => {
                        misdirected_ids.push(&member.id);
                        // The entry's op-conductor URL leads to another server than the entry
                        // names. Its op-node URL may belong to either of them, and is not used.
                        if contact.local.is_none() {
                            contact.op_node = None;
                        }
                    }
                    _ if contact.id.as_ref() != Some(&listing.id) => {
                        contact.listed_as = Some(listing.id.clone());
                    }
                    _ => {}
                }
            }
        }
        misdirected_ids
    }

    /// Returns the distance from a Raft port to its RPC port, on the assumption that all servers
    /// are deployed alike. A response confirms that assumption, and its absence proves nothing.
    fn port_offset(&self, targets: &[Contact]) -> Option<u16> {
        // The arithmetic wraps here and in `derived_address`, because the RPC port may be the
        // lower.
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

/// Gives each target that has responded as the leader its id. If a load balancer has responded with
/// the same id, the URL that other evidence supports gets it.
fn identify_leaders(contacts: &mut [Contact], evidence: &[Evidence<'_>]) {
    let mut targets: Vec<_> = evidence.iter().enumerate().collect();
    targets.sort_by_key(|(_, target)| {
        target.on_host.or(target.listed).map(|member| &member.id) != target.leader_id
    });
    for (index, target) in targets {
        assign_id(contacts, index, target.leader_id);
    }
}

/// Gives ids to the targets that are neither leaders nor load balancers. Returns the indexes of
/// those that remain without one.
fn identify_followers(contacts: &mut [Contact], evidence: &[Evidence<'_>]) -> Vec<usize> {
    let mut followers: Vec<usize> = (0..contacts.len())
        .filter(|&index| {
            evidence[index].leader_id.is_none() && contacts[index].identity != Identity::Guessed
        })
        .collect();
    // Stronger evidence about any target comes before weaker evidence about another.
    for rank in 0..Evidence::FOLLOWER_RANK_COUNT {
        for &index in &followers {
            let candidate = evidence[index].follower_candidates()[rank];
            assign_id(contacts, index, candidate.map(|member| &member.id));
        }
    }
    followers.retain(|&index| contacts[index].id.is_none());
    followers
}

fn ids_and_addresses(members: &[Server]) -> BTreeSet<(&str, &str)> {
    members
        .iter()
        .map(|member| (member.id.as_str(), member.address.as_str()))
        .collect()
}

/// Returns whether two memberships differ by at most one server, as during a membership change.
fn is_same_cluster(left: &[Server], right: &[Server]) -> bool {
    let differing_ids: BTreeSet<&str> = ids_and_addresses(left)
        .symmetric_difference(&ids_and_addresses(right))
        .map(|(id, _)| *id)
        .collect();
    differing_ids.len() <= 1 && have_common_member(left, right)
}

fn have_common_member(left: &[Server], right: &[Server]) -> bool {
    !ids_and_addresses(left).is_disjoint(&ids_and_addresses(right))
}

/// Gives a contact the `id`, unless it has one already or another contact has this one.
fn assign_id(contacts: &mut [Contact], index: usize, id: Option<&String>) {
    if contacts[index].id.is_none() && id.is_some_and(|id| !is_assigned(id, contacts)) {
        contacts[index].id = id.cloned();
    }
}

fn is_assigned(id: &str, contacts: &[Contact]) -> bool {
    contacts
        .iter()
        .any(|contact| contact.id.as_deref() == Some(id))
}

/// Returns the item if there is exactly one.
fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    let first = items.next()?;
    items.next().is_none().then_some(first)
}

/// Returns the contact for a member that none of the `targets` matches. It has no address if the
/// probable one is known to belong to another server.
fn derived_contact(member: &Server, port_offset: Option<u16>, targets: &[Contact]) -> Contact {
    let mut taken = targets
        .iter()
        .filter(|target| target.id.is_some())
        .filter_map(|target| target.conductor.as_ref());
    Contact {
        id: Some(member.id.clone()),
        member: None,
        identity: Identity::Confirmed,
        conductor: derived_address(member, port_offset)
            .filter(|derived| !taken.any(|address| address.sort_key() == derived.sort_key())),
        op_node: None,
        target_index: None,
        url_number: None,
        local: None,
        is_listed: false,
        is_unmanaged: false,
        announced_address: None,
        listed_as: None,
        has_wrong_url: false,
        is_foreign: false,
        own_address: None,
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
        let targets: Vec<RpcTarget> = urls
            .iter()
            .map(|url| RpcTarget::from_url(url, &["X-Key: secret"]).unwrap())
            .collect();
        let mut roster = Roster::new(Vec::new(), targets);
        roster.learn(&[(contacts(&roster).remove(0), Ok(response.clone()))]);
        roster
    }

    fn contacts(roster: &Roster) -> Vec<Contact> {
        roster.contacts(&NetworkView::from_system(Duration::ZERO))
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

    /// Returns a roster in which the URL at each index has given the response at that index.
    fn roster_from(targets: Vec<RpcTarget>, responses: &[ConductorObservation]) -> Roster {
        let mut roster = Roster::new(Vec::new(), targets);
        let responses: Vec<_> = contacts(&roster)
            .into_iter()
            .zip(responses.iter().cloned().map(Ok))
            .collect();
        roster.learn(&responses);
        roster
    }

    fn targets_on(hosts: [u8; 3]) -> Vec<RpcTarget> {
        hosts
            .map(|host| RpcTarget::from_url(&format!("http://127.0.0.{host}:8547"), &[]).unwrap())
            .to_vec()
    }

    #[test]
    fn stale_or_bootstrapped_server_does_not_define_the_cluster() {
        let stale = response(
            &[&SEPARATE_HOSTS[..], &["127.0.0.14:1", "127.0.0.15:1"]].concat(),
            None,
        );
        let bootstrapped = response(&SEPARATE_HOSTS[..1], Some("n1"));
        for (first, expected) in [(stale, None), (bootstrapped, Some(NoResponse::OwnCluster))] {
            for leader in [Some("n2"), None] {
                let responses = [
                    first.clone(),
                    response(&SEPARATE_HOSTS, leader),
                    response(&SEPARATE_HOSTS, None),
                ];
                let roster = roster_from(targets_on([11, 12, 13]), &responses);
                assert_eq!(roster.members, responses[1].members);
                assert_eq!(
                    roster.accept(&contacts(&roster)[0], first.clone()).err(),
                    expected
                );
            }
        }
    }

    #[test]
    fn load_balancer_does_not_stand_in_for_a_member() {
        let leader = response(&SEPARATE_HOSTS, Some("n1"));
        let follower = response(&SEPARATE_HOSTS, None);
        let own_address = Some(RpcAddress::new("127.0.0.13", 8547));

        let roster = roster_from(
            targets_on([1, 11, 12]),
            &[follower.clone(), leader.clone(), follower.clone()],
        );
        assert_eq!(contacts(&roster)[2].identity, Identity::Assumed);
        assert_eq!(contacts(&roster)[2].own_address, own_address);

        let roster = roster_from(targets_on([1, 11, 12]), &[leader.clone(), leader, follower]);
        assert_eq!(describe(&roster)[0], "n1=127.0.0.11:8547");
        assert_eq!(contacts(&roster)[2].conductor, own_address);
    }

    #[test]
    fn forwarded_port_is_paired_although_another_server_is_listed() {
        let leader = response(&SEPARATE_HOSTS, Some("n1"));
        let mut targets = targets_on([1, 2, 3]);
        targets[2].listings = vec![leader.members[2].clone()];
        let contacts = contacts(&roster_from(targets, &[leader]));
        assert_eq!(contacts[1].id.as_deref(), Some("n2"));
        assert_eq!(contacts[1].identity, Identity::Assumed);
    }

    #[test]
    fn members_file_may_use_other_names_but_not_swap_urls() {
        let leader = response(&SEPARATE_HOSTS, Some("n1"));
        for (hosts, expected) in [([1, 2, 3], [false; 3]), ([11, 13, 12], [false, true, true])] {
            let mut targets = targets_on(hosts);
            for (target, member) in targets.iter_mut().zip(&leader.members) {
                target.listings = vec![Server {
                    id: format!("sequencer-{}", member.id),
                    ..member.clone()
                }];
            }
            let contacts = contacts(&roster_from(targets, std::slice::from_ref(&leader)));
            let wrong: Vec<_> = contacts
                .iter()
                .map(|contact| contact.has_wrong_url)
                .collect();
            assert_eq!(wrong, expected);
            assert_eq!(contacts[0].listed_as.as_deref(), Some("sequencer-n1"));
        }
    }

    #[test]
    fn raft_addr_of_a_file_with_published_ports_is_no_new_address() {
        let addresses = ["10.0.0.1:50050", "10.0.0.2:50050", "10.0.0.3:50050"];
        let follower = response(&addresses, None);
        for (listed, expected) in [
            (
                ["10.0.0.1:50050", "10.0.0.2:50050", "new:50050"],
                [false, false, true],
            ),
            (
                ["10.0.0.11:50050", "10.0.0.12:50050", "10.0.0.13:50050"],
                [true; 3],
            ),
            (["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"], [false; 3]),
        ] {
            let mut targets = targets_on([1, 2, 3]);
            for (index, target) in targets.iter_mut().enumerate() {
                target.listings = vec![Server {
                    address: listed[index].to_owned(),
                    ..follower.members[index].clone()
                }];
            }
            let contacts = contacts(&roster_from(targets, std::slice::from_ref(&follower)));
            let has_moved: Vec<_> = contacts
                .iter()
                .map(|contact| contact.announced_address.is_some())
                .collect();
            assert_eq!(has_moved, expected);
        }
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
        let target = RpcTarget {
            listings: response(&SEPARATE_HOSTS[..1], None).members,
            ..RpcTarget::from_url("http://127.0.0.1:1", &[]).unwrap()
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
            (response(&SEPARATE_HOSTS[..1], None), true),
            (response(&["127.0.0.99:1"], None), false),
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
