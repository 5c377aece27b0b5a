//! Whether the cluster has the members that a file of the operator's names.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use crate::cluster::{MembersError, MembersFile, canonical_address};
use crate::raft::{Configuration, ConfigurationAt, Server};
use crate::report::{Finding, FindingId};
use crate::state::Node;

/// Compares the members that the servers have with those that `file` names.
///
/// # Errors
/// Fails if the list that concerns these servers can't be one of a cluster.
pub fn compare_members(file: &MembersFile, nodes: &[Node]) -> Result<Vec<Finding>, MembersError> {
    let ids: Vec<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let expected = file.list_of(&ids)?;
    // A server that has lost its snapshots may know no members: that isn't another list.
    let nodes: Vec<(&Node, ConfigurationAt)> = nodes
        .iter()
        .filter_map(|node| Some((node, node.members()?)))
        .collect();
    let found: Vec<Vec<Finding>> = nodes
        .iter()
        .map(|(_, at)| differences(at, &expected.servers))
        .collect();
    if found.windows(2).all(|pair| pair[0] == pair[1]) {
        return Ok(found.into_iter().next().unwrap_or_default());
    }
    let named = |((node, _), list): (&(&Node, ConfigurationAt), Vec<Finding>)| {
        list.into_iter()
            .map(|finding| finding.in_node(&node.id))
            .collect::<Vec<_>>()
    };
    Ok(nodes.iter().zip(found).flat_map(named).collect())
}

/// The members that a cluster should have, as 0.1.0 had them.
#[doc(hidden)]
#[deprecated(since = "0.2.0", note = "use cluster::MembersFile and compare_members")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected(MembersFile);

#[expect(deprecated, reason = "it is its own")]
impl Expected {
    /// As [`MembersFile::parse`].
    pub fn parse(text: &str) -> Result<Expected, MembersError> {
        MembersFile::parse(text).map(Expected)
    }

    /// As [`compare_members`].
    pub fn compare(&self, nodes: &[Node]) -> Result<Vec<Finding>, MembersError> {
        compare_members(&self.0, nodes)
    }
}

fn differences(at: &ConfigurationAt, expected: &[Arc<Server>]) -> Vec<Finding> {
    let Configuration { servers } = at.configuration.as_ref();
    let hint = "correct the file of expected members, or change the cluster's members by calling conductor_addServerAsVoter \
         or conductor_removeServer on the leader";
    let mut found = Vec::new();
    let mut add = |id, message: String| found.push(Finding::error(id, message).hint(hint));
    let members: HashMap<&str, &Server> = servers
        .iter()
        .map(|server| (server.id.as_str(), server.as_ref()))
        .collect();
    for Server {
        id,
        address,
        suffrage,
    } in expected.iter().map(Arc::as_ref)
    {
        match members.get(id.as_str()) {
            None => add(
                FindingId::ExpectedMemberMissing,
                format!(
                    "server {id} ({address}) is an expected member, but is missing from the configuration at index {}",
                    at.index
                ),
            ),
            Some(found) => {
                if found.address != *address
                    && canonical_address(&found.address) != canonical_address(address)
                {
                    let message = format!(
                        "server {id} has the address {}, but the expected address is {address}",
                        found.address
                    );
                    add(FindingId::UnexpectedAddress, message);
                }
                if found.suffrage != *suffrage {
                    add(
                        FindingId::UnexpectedSuffrage,
                        format!(
                            "server {id} is a {}, but is expected to be a {suffrage}",
                            found.suffrage
                        ),
                    );
                }
            }
        }
    }
    let expected: HashSet<&str> = expected.iter().map(|server| server.id.as_str()).collect();
    for Server {
        id,
        address,
        suffrage,
    } in servers
        .iter()
        .map(Arc::as_ref)
        .filter(|it| !expected.contains(&*it.id))
    {
        add(
            FindingId::UnexpectedMember,
            format!(
                "server {id} ({address}, {suffrage}) is a cluster member, but is not in the list of expected members"
            ),
        );
    }
    found
}
