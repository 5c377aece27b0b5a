//! Which servers can vote and which can sequence: the two predicates that the forecast and the
//! advice are built on.
//!
//! A server *can vote* if it can start, can append entries and is reachable. It *can sequence* if,
//! in addition, its execution client is at the unsafe head or its parent, or was not queried.

use std::collections::{BTreeMap, BTreeSet};

use super::reachability::UnreachableMember;
use crate::raft::Configuration;
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::verify::node_queries::has_known_stores;

/// The outcome of starting op-conductor on a server's directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Startup {
    /// The server starts with its term, vote and log.
    Succeeds,
    /// The server starts, but a database is missing, unreadable or from another cluster. Raft lets
    /// such a server take part in elections, although it must not be relied on.
    Unsafe,
    /// op-conductor exits.
    Fails,
}

/// Where an execution client is, relative to the unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientPosition {
    /// At the unsafe head or its parent.
    AtHead,
    /// At any other block, so op-conductor would not start sequencing.
    Elsewhere,
}

/// The facts about one server whose directory was checked.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ServerFacts {
    startup: Startup,
    can_append: bool,
    /// A server without any entry or snapshot votes, but cannot win an election.
    has_entries: bool,
    /// `None` if its execution client was not queried.
    client: Option<ClientPosition>,
}

/// The capabilities of each checked server. A server that was not checked can neither vote nor
/// sequence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Capabilities {
    servers: BTreeMap<String, ServerFacts>,
    /// Ids of the unreachable members, whether or not they were checked.
    unreachable: BTreeSet<String>,
    /// Execution clients that were passed without a server id.
    unnamed_clients: Vec<ClientPosition>,
}

impl Capabilities {
    /// Derives the capabilities of `nodes` from their own findings and the cluster's `findings`.
    pub(crate) fn new<'a>(
        nodes: impl IntoIterator<Item = &'a Node>,
        unreachable_members: &[UnreachableMember],
        findings: impl IntoIterator<Item = &'a Finding>,
    ) -> Capabilities {
        let servers = nodes
            .into_iter()
            .map(|node| (node.id.clone(), ServerFacts::new(node)))
            .collect();
        let unreachable = unreachable_members
            .iter()
            .map(|member| member.id.clone())
            .collect();
        let mut capabilities = Capabilities {
            servers,
            unreachable,
            unnamed_clients: Vec::new(),
        };
        for finding in findings {
            capabilities.add_finding(finding);
        }
        capabilities
    }

    /// Records whether `finding` keeps its server from appending entries, or from voting safely.
    pub(crate) fn add_finding(&mut self, finding: &Finding) {
        let server_id = finding.place.node.as_ref();
        let Some(facts) = server_id.and_then(|id| self.servers.get_mut(id)) else {
            return;
        };
        if prevents_append(finding) {
            facts.can_append = false;
        }
        if finding.is(FindingId::ConfigurationsDiffer) && facts.startup == Startup::Succeeds {
            facts.startup = Startup::Unsafe;
        }
    }

    /// Returns whether the server counts towards a quorum.
    pub(crate) fn can_vote(&self, id: &str) -> bool {
        self.acknowledges_entries(id)
            && self
                .servers
                .get(id)
                .is_some_and(|facts| facts.startup == Startup::Succeeds)
    }

    /// Returns whether the server would produce blocks as the leader.
    pub(crate) fn can_sequence(&self, id: &str) -> bool {
        self.can_vote(id) && !self.has_mismatched_client(id)
    }

    /// Returns whether op-conductor starts, safely or not.
    pub(super) fn starts(&self, id: &str) -> bool {
        self.servers
            .get(id)
            .is_some_and(|facts| facts.startup != Startup::Fails)
    }

    /// Returns whether the server would store a leader's entries once started, safely or not.
    pub(super) fn acknowledges_entries(&self, id: &str) -> bool {
        self.starts(id) && self.is_reachable(id) && !self.cannot_append(id)
    }

    /// Returns whether the server was checked and cannot store a leader's entries.
    pub(crate) fn cannot_append(&self, id: &str) -> bool {
        self.servers.get(id).is_some_and(|facts| !facts.can_append)
    }

    /// Returns whether the other members can dial this member's address.
    pub(crate) fn is_reachable(&self, id: &str) -> bool {
        !self.unreachable.contains(id)
    }

    /// Returns whether the server's execution client is at neither the unsafe head nor its parent.
    fn has_mismatched_client(&self, id: &str) -> bool {
        self.servers
            .get(id)
            .is_some_and(|facts| facts.client == Some(ClientPosition::Elsewhere))
    }

    /// Returns the number of voters of `members` that can vote.
    pub(crate) fn voting_count(&self, members: &Configuration) -> usize {
        members
            .voters()
            .filter(|voter| self.can_vote(&voter.id))
            .count()
    }

    /// Returns the number of voters of `members` that could be elected, whatever their execution
    /// clients do.
    pub(super) fn electable_count(&self, members: &Configuration) -> usize {
        members
            .voters()
            .filter(|voter| self.can_vote(&voter.id) && self.has_entries(&voter.id))
            .count()
    }

    /// Returns the number of voters of `members` that could be elected and would then sequence.
    ///
    /// A mismatched client without a server id is assumed to belong to a voter, unless the matching
    /// clients account for the voters. If clients were queried and none matches, the result is 0.
    pub(super) fn sequencing_count(&self, members: &Configuration) -> usize {
        let capable = members
            .voters()
            .filter(|voter| self.can_sequence(&voter.id) && self.has_entries(&voter.id))
            .count();
        let named_clients = self.servers.values().filter_map(|facts| facts.client);
        let clients: Vec<ClientPosition> = named_clients
            .chain(self.unnamed_clients.iter().copied())
            .collect();
        let matching = clients
            .iter()
            .filter(|position| **position == ClientPosition::AtHead)
            .count();
        if matching == 0 && !clients.is_empty() {
            return 0;
        }
        let unnamed_mismatches = self
            .unnamed_clients
            .iter()
            .filter(|position| **position == ClientPosition::Elsewhere)
            .count();
        let without_mismatches = capable.saturating_sub(unnamed_mismatches);
        let confirmed_by_clients = matching.min(capable);
        without_mismatches.max(confirmed_by_clients)
    }

    fn has_entries(&self, id: &str) -> bool {
        self.servers.get(id).is_some_and(|facts| facts.has_entries)
    }

    /// Records that the server cannot start for a reason outside its state, such as a full volume.
    pub(super) fn block_start(&mut self, id: &str) {
        if let Some(facts) = self.servers.get_mut(id) {
            facts.startup = Startup::Fails;
        }
    }

    /// Replaces what is known about the execution clients. Each may name the server it belongs to.
    pub(super) fn set_clients<'a>(
        &mut self,
        clients: impl IntoIterator<Item = (Option<&'a str>, ClientPosition)>,
    ) {
        self.unnamed_clients.clear();
        for facts in self.servers.values_mut() {
            facts.client = None;
        }
        for (server, position) in clients {
            let Some(id) = server else {
                self.unnamed_clients.push(position);
                continue;
            };
            // Of two clients that are named for one server, the mismatched one counts.
            if let Some(facts) = self.servers.get_mut(id)
                && facts.client != Some(ClientPosition::Elsewhere)
            {
                facts.client = Some(position);
            }
        }
    }
}

impl ServerFacts {
    fn new(node: &Node) -> ServerFacts {
        let startup = if node.start_failure().is_some() {
            Startup::Fails
        } else if !has_known_stores(node) {
            Startup::Unsafe
        } else {
            Startup::Succeeds
        };
        let can_append = !node.findings.iter().any(prevents_append);
        ServerFacts {
            startup,
            can_append,
            has_entries: !node.is_empty(),
            client: None,
        }
    }
}

/// Returns whether the finding means that its server cannot store a leader's entries.
fn prevents_append(finding: &Finding) -> bool {
    // Any write to a corrupt database can panic. An empty file is different: bbolt initializes it.
    let is_corrupt =
        finding.is_error_that(FindingId::is_about_pages) && !finding.is(FindingId::EmptyFile);
    is_corrupt || FindingId::from_code(finding.id).is_some_and(FindingId::prevents_append)
}
