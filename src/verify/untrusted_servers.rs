//! Finds the servers that a recovery cannot trust to show what was committed.
//!
//! A recovery proves that it keeps all committed entries by counting servers. That proof holds only
//! for servers of one cluster that still have everything that they ever stored.

use super::checks::forks::{UsedServer, check_forked_outlines};
use super::checks::{identity, log_matching};
use super::node_queries::is_about_server;
use super::scan::{ClusterScan, StateLocation};
use crate::report::Finding;
use crate::state::{CheckLevel, Error, Node, StateDir};

/// A server that cannot be trusted, and the evidence against it.
#[derive(Debug)]
pub(crate) struct Suspect {
    pub id: String,
    pub evidence: String,
}

impl Suspect {
    /// Returns the server that the first of `findings` is about.
    fn from_first(findings: Vec<Finding>) -> Option<Suspect> {
        let finding = findings.into_iter().next()?;
        Some(Suspect {
            id: finding.place.node?,
            evidence: finding.message,
        })
    }
}

/// The servers that cannot be trusted to show what was committed.
#[derive(Debug)]
pub(crate) struct UntrustedServers {
    /// The first server that belongs to another cluster. If there is one, no others are searched
    /// for.
    pub foreign: Option<Suspect>,
    /// The servers that may have lost entries or votes.
    pub rolled_back: Vec<Suspect>,
}

impl UntrustedServers {
    /// Records each of `nodes` as possibly rolled back, for the reason `evidence`.
    fn add_rolled_back<'a>(&mut self, nodes: impl IntoIterator<Item = &'a Node>, evidence: &str) {
        for node in nodes {
            self.rolled_back.push(Suspect {
                id: node.id.clone(),
                evidence: evidence.to_owned(),
            });
        }
    }
}

/// Compares the entries of the servers in `dirs`, and returns those that the others show to be
/// unreliable. [`super::majority`] has the checks that need only an outline of each log.
pub(crate) fn find_untrusted_servers(dirs: &[StateDir]) -> Result<UntrustedServers, Error> {
    let scan = ClusterScan::read(dirs, CheckLevel::Content, StateLocation::Copied, &())?;
    let mut untrusted = UntrustedServers {
        foreign: Suspect::from_first(scan.check_foreign_servers()?),
        rolled_back: Vec::new(),
    };
    if untrusted.foreign.is_some() {
        return Ok(untrusted);
    }

    let nodes = &scan.nodes;
    for mismatch in log_matching::find_mismatches(scan.logs_with_digests())? {
        // A recovery copies no entry but the head, whose hash it checks.
        if mismatch.is_corrupt_block(nodes) {
            continue;
        }
        // Without a majority for one version of the entry, any server may be the wrong one.
        let suspects = if mismatch.is_outvoted {
            std::slice::from_ref(&nodes[mismatch.server])
        } else {
            nodes.as_slice()
        };
        untrusted.add_rolled_back(suspects, "the servers' logs conflict (CLUSTER-001)");
    }

    let copy_findings = identity::check_copied_directories(scan.logs());
    let copies = nodes.iter().filter(|node| {
        copy_findings
            .iter()
            .any(|finding| is_about_server(finding, &node.id))
    });
    untrusted.add_rolled_back(
        copies,
        "its directory appears to be a copy of another server's (CLUSTER-019)",
    );
    Ok(untrusted)
}

/// Returns the first server whose log has forked from that of a quorum.
///
/// [`find_untrusted_servers`] runs the same check on directories. This function needs only
/// outlines, so it also works on `recover collect` files.
pub(crate) fn find_forked_server(servers: &[UsedServer<'_>]) -> Option<Suspect> {
    Suspect::from_first(check_forked_outlines(servers))
}
