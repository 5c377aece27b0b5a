//! Checks that the cluster has exactly the members that the operator's members file lists.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use crate::cluster::{MembersError, MembersFile, canonical_address};
use crate::raft::{ConfigurationAt, Server};
use crate::report::{Finding, FindingId};
use crate::state::Node;

/// Compares each server's configuration with the members that `file` lists for `network`.
/// Without a network, the ids of the servers select one.
///
/// If all servers have the same differences, these are reported once, for the whole cluster.
///
/// # Errors
/// Fails if `file` has no valid member list for these servers.
pub(crate) fn compare_members(
    file: &MembersFile,
    network: Option<&str>,
    nodes: &[Node],
) -> Result<Vec<Finding>, MembersError> {
    let ids: Vec<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let expected = file.select_list(network, &ids)?;

    let mut by_server = Vec::new();
    for node in nodes {
        // A server that lost its snapshots may have no configuration. That is not a difference.
        if let Some(actual) = node.members() {
            by_server.push((&node.id, find_differences(&actual, &expected.servers)));
        }
    }
    let Some((_, first)) = by_server.first() else {
        return Ok(Vec::new());
    };
    let all_servers_agree = by_server
        .iter()
        .all(|(_, differences)| differences == first);
    if all_servers_agree {
        return Ok(first.clone());
    }

    let mut findings = Vec::new();
    for (id, differences) in by_server {
        findings.extend(differences.into_iter().map(|finding| finding.in_node(id)));
    }
    Ok(findings)
}

/// Reports the members that are missing from `actual`, differ in it, or are not `expected`.
fn find_differences(actual: &ConfigurationAt, expected: &[Arc<Server>]) -> Vec<Finding> {
    let members = &actual.configuration.servers;
    let members_by_id: HashMap<&str, &Server> = members
        .iter()
        .map(|server| (server.id.as_str(), server.as_ref()))
        .collect();
    let expected_ids: HashSet<&str> = expected.iter().map(|server| server.id.as_str()).collect();

    let mut findings = Vec::new();
    for server in expected {
        let Server { id, address, .. } = server.as_ref();
        if let Some(member) = members_by_id.get(id.as_str()) {
            findings.extend(compare_member(member, server));
        } else {
            let message = format!(
                "server {id} ({address}) is an expected member, but is missing from the \
                 configuration at index {}",
                actual.index
            );
            findings.push(mismatch_error(FindingId::ExpectedMemberMissing, message));
        }
    }
    for member in members {
        let Server {
            id,
            address,
            suffrage,
        } = member.as_ref();
        if !expected_ids.contains(id.as_str()) {
            let message = format!(
                "server {id} ({address}, {suffrage}) is a cluster member, but is not in the list \
                 of expected members"
            );
            findings.push(mismatch_error(FindingId::UnexpectedMember, message));
        }
    }
    findings
}

/// Reports a member whose address or suffrage is not the expected one.
fn compare_member(actual: &Server, expected: &Server) -> Vec<Finding> {
    let Server {
        id,
        address,
        suffrage,
    } = expected;
    let mut findings = Vec::new();
    if actual.address != *address
        && canonical_address(&actual.address) != canonical_address(address)
    {
        let message = format!(
            "server {id} has the address {}, but the expected address is {address}",
            actual.address
        );
        findings.push(mismatch_error(FindingId::UnexpectedAddress, message));
    }
    if actual.suffrage != *suffrage {
        let message = format!(
            "server {id} is a {}, but is expected to be a {suffrage}",
            actual.suffrage
        );
        findings.push(mismatch_error(FindingId::UnexpectedSuffrage, message));
    }
    findings
}

fn mismatch_error(id: FindingId, message: String) -> Finding {
    let hint = "correct the file of expected members, or change the cluster's members with \
                `member add`, `member remove` or `member set-address`";
    Finding::error(id, message).hint(hint)
}
