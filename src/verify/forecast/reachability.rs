//! Whether the members reach each other at the addresses that the state has.

use crate::cluster::{Unreachable, ports_of_others, probably_meant, several_zones, unreachable};
use crate::raft::Configuration;
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::verify::witness::{Proof, Votes};

/// Maximum number of members that are named, each in a finding; a damaged list can have a hundred
/// thousand.
const MOST: usize = 100;

/// A member that the others can't reach.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unreached {
    /// Its id.
    pub id: String,
    /// Its address in the configuration.
    pub address: String,
    /// Problem with the address.
    pub reason: String,
    /// The address that was probably meant.
    pub meant: Option<String>,
    /// Whether each of the others reaches itself there, so that no leader stays.
    pub is_own: bool,
    /// Id of the member that has the same address, perhaps in another spelling. Which of the two
    /// is there, the state doesn't say.
    pub twin: Option<String>,
    /// Whether another member answered there in the last election.
    pub is_taken: bool,
}

impl Unreached {
    /// The member; of two with one address both, as either can be the one.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.twin.as_deref().into_iter().chain([self.id.as_str()])
    }
}

/// The members that others don't reach. Nobody dials the only voter, since others can't lead.
pub(in crate::verify) fn unreached(members: &Configuration, nodes: &[&Node]) -> Vec<Unreached> {
    let only = only_voter(members);
    let found = unreachable(members)
        .filter(|(server, _)| only != Some(&*server.id))
        .take(MOST);
    let found = found.map(|(server, why)| Unreached {
        id: server.id.clone(),
        address: server.address.clone(),
        reason: why.to_string(),
        meant: probably_meant(&server.address),
        is_own: why == Unreachable::Own,
        twin: if let Unreachable::Shared(other) = why {
            Some(other.to_owned())
        } else {
            None
        },
        is_taken: false,
    });
    let mut found: Vec<Unreached> = found.collect();
    let proofs: Vec<Proof<'_>> = nodes.iter().filter_map(|node| Proof::of(node)).collect();
    for (id, term) in Votes::of(&proofs).taken {
        let Some(server) = members
            .server(&id)
            .filter(|_| found.iter().all(|it| it.id != id))
        else {
            continue;
        };
        let reason = format!(
            "another member responded at this address in term {term}, so a leader may receive its own heartbeats and \
             step down"
        );
        let address = server.address.clone();
        found.push(Unreached {
            id,
            address,
            reason,
            meant: None,
            is_own: true,
            twin: None,
            is_taken: true,
        });
    }
    found
}

fn only_voter(members: &Configuration) -> Option<&str> {
    let mut voters = members.voters();
    voters
        .next()
        .filter(|_| voters.next().is_none())
        .map(|voter| voter.id.as_str())
}

/// Reports members with addresses at which others don't reach them.
pub(in crate::verify) fn check(
    members: &Configuration,
    nodes: &[&Node],
    findings: &mut Vec<Finding>,
) {
    for Unreached {
        id,
        address,
        reason,
        meant,
        twin,
        is_taken,
        ..
    } in unreached(members, nodes)
    {
        if let Some(twin) = twin {
            let other = members
                .server(&twin)
                .map(|server| server.address.as_str())
                .unwrap_or_default();
            let message = format!(
                "{twin} ({other:?}) and {id} ({address:?}) have the same address, so only one of them is \
                     reachable"
            );
            let hint = "find out which of the two servers listens at this address, and give the other one its own address";
            findings.push(Finding::error(FindingId::MemberUnreachable, message).hint(hint));
            continue;
        }
        let meant = meant.map_or_else(String::new, |meant| {
            format!(". The intended address is probably {meant}")
        });
        let finding = Finding::error(
            FindingId::MemberUnreachable,
            format!("this member is unreachable at {address:?}: {reason}{meant}"),
        );
        let hint = if is_taken {
            "move the hosts back to their previous addresses"
        } else {
            "give this member an address that all other members can reach"
        };
        findings.push(finding.in_node(&id).hint(hint));
    }
    let only = unreachable(members).find(|(server, _)| only_voter(members) == Some(&*server.id));
    if let Some((server, why)) = only {
        let message = format!(
            "once another voter is added, this member will be unreachable at {:?}: {why}",
            server.address
        );
        let hint = "before you add a voter, call conductor_addServerAsVoter on this server with its own id and a reachable \
             address";
        findings.push(
            Finding::warning(FindingId::MemberUnreachable, message)
                .in_node(&server.id)
                .hint(hint),
        );
    }
    if let Some(zones) = several_zones(members) {
        let message = format!(
            "the members' addresses use different IPv6 zones ({zones}). A zone names a network interface of the \
             connecting host, so every host needs all of these interfaces"
        );
        let hint =
            "use addresses without a zone, or with an interface name that exists on every host";
        findings.push(Finding::warning(FindingId::MemberUnreachable, message).hint(hint));
    }
    if let Some(usual) = ports_of_others(members) {
        let message = format!(
            "{usual}. If a service other than Raft listens on a member's port, that member cannot vote"
        );
        let hint = "check that each member's address has the port of its --consensus.port (50050 by default)";
        findings.push(Finding::warning(FindingId::PortsOfOtherServers, message).hint(hint));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Server, Suffrage};
    use crate::report::Severity;

    #[test]
    fn each_member_that_is_not_reached_has_its_reason_and_ports_have_one_line() {
        let server = |(id, address): (&str, &str)| Server {
            suffrage: Suffrage::Voter,
            id: id.to_owned(),
            address: address.to_owned(),
        };
        let found = |members: &[(&str, &str)]| {
            let mut findings = Vec::new();
            check(
                &members.iter().copied().map(server).collect(),
                &[],
                &mut findings,
            );
            findings
                .into_iter()
                .map(|it| (it.id, it.place.node, it.message))
                .collect::<Vec<_>>()
        };
        let wrong = found(&[
            ("a", "http://10.0.0.1:50050"),
            ("b", "127.0.0.1:50050"),
            ("c", "n3:50050"),
        ]);
        assert_eq!(
            wrong
                .iter()
                .map(|it| (it.0, it.1.as_deref()))
                .collect::<Vec<_>>(),
            [("CLUSTER-020", Some("a")), ("CLUSTER-020", Some("b"))]
        );
        assert!(
            wrong[0].2.ends_with(" 10.0.0.1:50050"),
            "the intended address is suggested: {wrong:?}"
        );
        assert!(
            wrong[1].2.contains(&Unreachable::Own.to_string()),
            "{wrong:?}"
        );
        let ports = found(&[("a", "n1:8547"), ("b", "n2:8545"), ("c", "n3:50050")]);
        assert_eq!(
            ports
                .iter()
                .map(|it| (it.0, it.1.as_deref()))
                .collect::<Vec<_>>(),
            [("CLUSTER-021", None)]
        );
        assert_eq!(found(&[("a", "localhost:1"), ("b", "localhost:2")]), []);
        let zones = found(&[
            ("a", "[fe80::1%eth0]:1"),
            ("b", "[fe80::2%eth0]:1"),
            ("c", "[fe80::3%ens3]:1"),
        ]);
        let [("CLUSTER-020", None, message)] = &zones[..] else {
            panic!("{zones:?}")
        };
        assert!(
            message.contains("%eth0") && message.contains("%ens3"),
            "{message}"
        );
        assert_eq!(
            found(&[
                ("a", "[fe80::1%eth0]:1"),
                ("b", "[fe80::2%eth0]:1"),
                ("c", "[2001:db8::1%x]:1")
            ]),
            []
        );
        let twins = found(&[
            ("a", "[::ffff:10.9.0.3]:1"),
            ("b", "10.9.0.2:1"),
            ("c", "10.9.0.3:1"),
        ]);
        let [(_, None, message)] = &twins[..] else {
            panic!("{twins:?}")
        };
        assert!(
            message.contains("\"[::ffff:10.9.0.3]:1\"") && message.contains("\"10.9.0.3:1\""),
            "{message}"
        );
        let standby = Server {
            suffrage: Suffrage::Nonvoter,
            ..server(("b", "n2:50050"))
        };
        let members: Configuration = [server(("a", "localhost:50050")), standby]
            .into_iter()
            .collect();
        let mut findings = Vec::new();
        check(&members, &[], &mut findings);
        assert_eq!(
            (
                unreached(&members, &[]),
                findings.len(),
                findings[0].severity
            ),
            (vec![], 1, Severity::Warning)
        );
    }
}
