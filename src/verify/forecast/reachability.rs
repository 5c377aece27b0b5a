//! Predicts whether the members can reach each other at the addresses in their configuration.

use crate::cluster::{
    Unreachable, describe_mixed_zones, describe_rpc_ports, suggest_address, unreachable_members,
};
use crate::raft::{Configuration, Server, Term};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::verify::vote_records::{VoteRecord, VoteTally};

/// At most this many invalid addresses are reported. A corrupt configuration can have a hundred
/// thousand.
const MAX_INVALID_ADDRESSES: usize = 100;

/// A member that the other members cannot reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreachableMember {
    /// The member's id.
    pub id: String,
    /// The member's address in the configuration.
    pub address: String,
    /// A description of the problem with the address.
    pub reason: String,
    /// The address that was probably intended.
    pub intended_address: Option<String>,
    /// Whether a server that dials this address reaches itself. A leader then receives its own
    /// heartbeat and steps down.
    pub is_loopback: bool,
    /// The id of another member that has the same address, perhaps in another spelling. The state
    /// does not show which of the two listens there.
    pub shares_address_with: Option<String>,
    /// Whether the votes of the last election show that another member used this address.
    pub is_used_by_other_member: bool,
}

impl UnreachableMember {
    /// Returns the ids of the members that may be unreachable: the one that shares the address, if
    /// any, and this member.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.shares_address_with
            .as_deref()
            .into_iter()
            .chain([self.id.as_str()])
    }

    /// Describes a member whose address cannot work, whichever hosts exist.
    fn with_invalid_address(member: &Server, problem: &Unreachable<'_>) -> UnreachableMember {
        let shares_address_with = match problem {
            Unreachable::Shared(other) => Some((*other).to_owned()),
            _ => None,
        };
        UnreachableMember {
            id: member.id.clone(),
            address: member.address.clone(),
            reason: problem.to_string(),
            intended_address: suggest_address(&member.address),
            is_loopback: *problem == Unreachable::LocalOnly,
            shares_address_with,
            is_used_by_other_member: false,
        }
    }

    /// Describes a member whose address another member used in `term`.
    fn with_taken_address(member: &Server, term: Term) -> UnreachableMember {
        let reason = format!(
            "another member responded at this address in term {term}, so a leader may receive its \
             own heartbeats and step down"
        );
        UnreachableMember {
            id: member.id.clone(),
            address: member.address.clone(),
            reason,
            intended_address: None,
            is_loopback: true,
            shares_address_with: None,
            is_used_by_other_member: true,
        }
    }

    /// Returns the error about this member. If two members share an address, the error is about the
    /// cluster, because either of them may be the unreachable one.
    fn to_finding(&self, members: &Configuration) -> Finding {
        let UnreachableMember {
            id,
            address,
            reason,
            ..
        } = self;
        if let Some(other_id) = &self.shares_address_with {
            let other_address = members
                .server(other_id)
                .map_or("", |server| &server.address);
            let message = format!(
                "{other_id} ({other_address:?}) and {id} ({address:?}) have the same address, \
                 so only one of them is reachable"
            );
            let hint = "find out which of the two servers listens at this address, and give the \
                        other one its own address";
            return Finding::error(FindingId::MemberUnreachable, message).hint(hint);
        }

        let mut message = format!("this member is unreachable at {address:?}: {reason}");
        if let Some(intended) = &self.intended_address {
            message += &format!(". The intended address is probably {intended}");
        }
        let hint = if self.is_used_by_other_member {
            "move the hosts back to their previous addresses"
        } else {
            "give this member an address that all other members can reach"
        };
        Finding::error(FindingId::MemberUnreachable, message)
            .in_node(id)
            .hint(hint)
    }
}

/// Returns the members whose address is invalid, or was used by another member according to the
/// votes of `nodes`. A sole voter is exempt, because it is always the leader and is never dialed.
pub(crate) fn find_unreachable_members(
    members: &Configuration,
    nodes: &[&Node],
) -> Vec<UnreachableMember> {
    let sole_voter = sole_voter_id(members);
    let mut found: Vec<UnreachableMember> = unreachable_members(members)
        .filter(|(member, _)| sole_voter != Some(member.id.as_str()))
        .take(MAX_INVALID_ADDRESSES)
        .map(|(member, problem)| UnreachableMember::with_invalid_address(member, &problem))
        .collect();

    let records: Vec<VoteRecord<'_>> = nodes
        .iter()
        .copied()
        .filter_map(VoteRecord::from_node)
        .collect();
    for vote in VoteTally::new(&records).misattributed {
        if let Some(member) = members.server(&vote.candidate)
            && found.iter().all(|known| known.id != member.id)
        {
            found.push(UnreachableMember::with_taken_address(member, vote.term));
        }
    }
    found
}

/// Returns the id of the voter, if there is exactly one.
fn sole_voter_id(members: &Configuration) -> Option<&str> {
    let mut voters = members.voters();
    let first = voters.next()?;
    voters.next().is_none().then_some(first.id.as_str())
}

/// Reports unreachable members as errors, and suspicious addresses as warnings.
pub(crate) fn check_addresses(members: &Configuration, nodes: &[&Node]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for member in find_unreachable_members(members, nodes) {
        findings.push(member.to_finding(members));
    }

    let sole_voter = sole_voter_id(members);
    if let Some((voter, problem)) =
        unreachable_members(members).find(|(member, _)| sole_voter == Some(member.id.as_str()))
    {
        let message = format!(
            "once another voter is added, this member will be unreachable at {:?}: {problem}",
            voter.address
        );
        let hint = "before you add a voter, restart this server with a reachable address in \
                    --consensus.advertised, and run `member set-address` on its host";
        findings.push(
            Finding::warning(FindingId::MemberUnreachable, message)
                .in_node(&voter.id)
                .hint(hint),
        );
    }
    if let Some(zones) = describe_mixed_zones(members) {
        let message = format!(
            "the members' addresses use different IPv6 zones ({zones}). A zone names a network \
             interface of the connecting host, so every host needs all of these interfaces"
        );
        let hint =
            "use addresses without a zone, or with an interface name that exists on every host";
        findings.push(Finding::warning(FindingId::MemberUnreachable, message).hint(hint));
    }
    if let Some(suspicious_ports) = describe_rpc_ports(members) {
        let message = format!(
            "{suspicious_ports}. If a service other than Raft listens on a member's port, that \
             member cannot vote"
        );
        let hint = "check that each member's address has the port of its --consensus.port (50050 \
                    by default)";
        findings.push(Finding::warning(FindingId::PortsOfOtherServers, message).hint(hint));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Suffrage;
    use crate::report::Severity;
    use crate::verify::tests::ids_and_servers;

    fn voter(id: &str, address: &str) -> Server {
        Server {
            suffrage: Suffrage::Voter,
            id: id.to_owned(),
            address: address.to_owned(),
        }
    }

    /// Returns the findings about the voters a, b and c, as far as there are `addresses` for them.
    fn findings_for(addresses: &[&str]) -> Vec<Finding> {
        let members = ["a", "b", "c"]
            .into_iter()
            .zip(addresses)
            .map(|(id, address)| voter(id, address))
            .collect();
        check_addresses(&members, &[])
    }

    #[test]
    fn each_unreachable_member_is_reported_with_its_reason() {
        let findings = findings_for(&["http://10.0.0.1:50050", "127.0.0.1:50050", "n3:50050"]);
        assert_eq!(
            ids_and_servers(&findings),
            [("CLUSTER-020", Some("a")), ("CLUSTER-020", Some("b"))]
        );
        assert!(
            findings[0].message.ends_with(" 10.0.0.1:50050"),
            "the intended address is suggested: {findings:?}"
        );
        assert!(
            findings[1]
                .message
                .contains(&Unreachable::LocalOnly.to_string()),
            "{findings:?}"
        );
    }

    #[test]
    fn ports_of_other_services_are_reported_once() {
        let findings = findings_for(&["n1:8547", "n2:8545", "n3:50050"]);
        assert_eq!(ids_and_servers(&findings), [("CLUSTER-021", None)]);
    }

    #[test]
    fn cluster_on_one_host_may_use_localhost() {
        assert_eq!(findings_for(&["localhost:1", "localhost:2"]), []);
    }

    #[test]
    fn different_zones_are_reported_only_for_link_local_addresses() {
        let findings = findings_for(&["[fe80::1%eth0]:1", "[fe80::2%eth0]:1", "[fe80::3%ens3]:1"]);
        assert_eq!(ids_and_servers(&findings), [("CLUSTER-020", None)]);
        let message = &findings[0].message;
        assert!(
            message.contains("%eth0") && message.contains("%ens3"),
            "{message}"
        );

        assert_eq!(
            findings_for(&["[fe80::1%eth0]:1", "[fe80::2%eth0]:1", "[2001:db8::1%x]:1"]),
            []
        );
    }

    #[test]
    fn shared_address_is_reported_once_with_both_spellings() {
        let findings = findings_for(&["[::ffff:10.9.0.3]:1", "10.9.0.2:1", "10.9.0.3:1"]);
        let [Finding { message, place, .. }] = &findings[..] else {
            panic!("{findings:?}")
        };
        assert_eq!(place.node, None);
        assert!(
            message.contains("\"[::ffff:10.9.0.3]:1\"") && message.contains("\"10.9.0.3:1\""),
            "{message}"
        );
    }

    #[test]
    fn unreachable_sole_voter_is_only_a_warning() {
        let nonvoter = Server {
            suffrage: Suffrage::Nonvoter,
            ..voter("b", "n2:50050")
        };
        let members: Configuration = [voter("a", "localhost:50050"), nonvoter]
            .into_iter()
            .collect();
        let findings = check_addresses(&members, &[]);
        assert_eq!(find_unreachable_members(&members, &[]), []);
        assert_eq!(findings.len(), 1);
        assert_eq!(findings[0].severity, Severity::Warning);
    }
}
