//! Finds the servers that a recovery cannot trust as witnesses of what was committed.
//!
//! A recovery proves that it keeps all committed entries by counting servers. That proof holds only
//! for servers of one cluster that still have everything that they ever stored.

use super::checks::{identity, log_matching};
use super::node_queries::{is_about_server, lagging_servers};
use super::scan::{ClusterScan, StateOrigin};
use crate::state::{CheckLevel, Error, Node, StateDir};

/// Reasons not to trust servers as witnesses.
#[derive(Debug, Default)]
pub(crate) struct WitnessDoubts {
    /// The id of the first server that belongs to another cluster, and the evidence for that.
    pub stranger: Option<(String, String)>,
    /// The ids of the servers that may have lost entries or votes, each with the evidence.
    pub set_back: Vec<(String, String)>,
}

impl WitnessDoubts {
    fn add_rolled_back<'a>(&mut self, nodes: impl IntoIterator<Item = &'a Node>, reason: &str) {
        for node in nodes {
            self.set_back.push((node.id.clone(), reason.to_owned()));
        }
    }
}

/// Compares the servers in `dirs`, and returns those that the others show to be unreliable.
pub(crate) fn check_witnesses(dirs: &[StateDir]) -> Result<WitnessDoubts, Error> {
    let scan = ClusterScan::read(dirs, CheckLevel::Content, StateOrigin::InPlace, &())?;
    let mut doubts = WitnessDoubts::default();
    if let Some(finding) = scan.check_foreign_servers()?.into_iter().next() {
        doubts.stranger = finding.place.node.map(|id| (id, finding.message));
        return Ok(doubts);
    }

    let nodes = &scan.nodes;
    for mismatch in log_matching::find_mismatches(scan.logs())? {
        // Without a majority for one version of the entry, any server may be the wrong one.
        let suspects = if mismatch.is_outvoted {
            std::slice::from_ref(&nodes[mismatch.server])
        } else {
            nodes.as_slice()
        };
        doubts.add_rolled_back(suspects, "the servers' logs conflict (CLUSTER-001)");
    }

    let mut copy_findings = Vec::new();
    identity::check_copied_directories(nodes, &mut copy_findings);
    let copies = nodes.iter().filter(|node| {
        copy_findings
            .iter()
            .any(|finding| is_about_server(finding, &node.id))
    });
    doubts.add_rolled_back(
        copies,
        "its directory appears to be a copy of another server's (CLUSTER-019)",
    );

    if let Some(violation) = scan.quorum_check().run()
        && violation.suggests_rollback
    {
        let reason = format!(
            "it lacks entries or a term that a majority may have had ({})",
            violation.finding.id
        );
        doubts.add_rolled_back(lagging_servers(nodes), &reason);
    }
    Ok(doubts)
}
