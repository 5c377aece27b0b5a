//! Compares a report's unsafe head with the latest blocks of the execution clients.

use super::Report;
use super::advice::faulty_servers;
use super::forecast::sequencing::{client_ahead_note, has_diverged};
use super::forecast::{ClientHead, Lead, Sequence};
use super::log_reread::relation_in_log;
use super::node_queries::{find_node, is_voter, members_of, most_up_to_date, unsafe_head};
use crate::payload::{Head, Relation};
use crate::raft::Configuration;
use crate::report::FindingId;
use crate::state::Node;

impl Report {
    /// Compares the unsafe head with the latest blocks of `clients`, and updates the findings and
    /// the forecast.
    pub fn compare_clients(&mut self, clients: &[ClientHead]) {
        let members = members_of(self.cluster_nodes());
        let sees_part_of_cluster =
            self.forecast().is_single_server() && members.voters().count() > 1;

        let mut findings = Vec::new();
        let mut compared = Vec::new();
        for client in clients {
            // The unchecked servers may have committed more blocks while this one was down.
            if sees_part_of_cluster
                && let Some(head) = self.outlook.sequence.head()
                && client.latest.number > head.number
            {
                findings.push(client_ahead_note(&head, client));
            } else {
                compared.push(self.align_client_with_cluster_head(client, &members));
            }
        }

        self.outlook.sequence = self
            .outlook
            .sequence
            .clone()
            .with_clients(&compared, |client| {
                client
                    .server
                    .as_ref()
                    .is_none_or(|id| self.can_be_elected(id, &members))
            });
        self.outlook.set_clients(&compared);
        self.update_reorg_findings(&compared);

        findings.extend(
            self.outlook
                .sequence
                .client_findings(&compared, &self.nodes),
        );
        self.add(findings);
    }

    /// Returns whether a client that moved from block `from` to block `to` can have been at `head`
    /// or its parent on the way.
    pub(crate) fn has_client_passed(&self, head: &Head, from: &Head, to: &Head) -> bool {
        from != to
            && (from.number..=to.number.saturating_add(1)).contains(&head.number)
            && !has_diverged(from, head, &self.nodes)
            && !has_diverged(to, head, &self.nodes)
    }

    /// Returns whether the server is a forecast winner or, if the winners are unknown, a voter.
    fn can_be_elected(&self, id: &String, members: &Configuration) -> bool {
        match self.forecast().election() {
            // The checked servers elect a leader on their own, so the winners are known.
            Lead::One(winners) => winners.contains(id),
            _ => is_voter(members, id),
        }
    }

    /// Returns `client`, treated as being at the cluster's unsafe head if it matches the unsafe
    /// head of its own server and that server can be elected. That server would then sequence.
    fn align_client_with_cluster_head(
        &self,
        client: &ClientHead,
        members: &Configuration,
    ) -> ClientHead {
        if let Some(id) = &client.server
            && self.can_be_elected(id, members)
            && let Some(own_head) = find_node(&self.nodes, id).and_then(unsafe_head)
            && let Some(cluster_head) = self.outlook.sequence.head()
            && own_head.sequences_on(&client.latest)
        {
            return ClientHead {
                latest: cluster_head,
                ..client.clone()
            };
        }
        client.clone()
    }

    /// Drops the findings about a reorg if the clients have disproved it. Otherwise drops their
    /// hint, which is to query the clients.
    fn update_reorg_findings(&mut self, clients: &[ClientHead]) {
        let is_still_reorged = self.outlook.sequence.is_reorged();
        if !is_still_reorged {
            self.findings
                .retain(|finding| !finding.is(FindingId::ChainReorged));
        }
        if clients.is_empty() {
            return;
        }
        for finding in &mut self.findings {
            if finding.is(FindingId::ChainReorged) {
                finding.hint = None;
            }
        }
    }

    /// Returns a server whose log has the blocks that the execution clients lack, and the number of
    /// the first missing block. The log of a server with an error is not used.
    pub(crate) fn blocks_for_clients(&self) -> Option<(&Node, u64)> {
        // Blocks are needed only if no client of a possible leader matches the unsafe head.
        let Sequence::Apart { clients, .. } = &self.outlook.sequence else {
            return None;
        };
        let lowest = clients
            .iter()
            .map(|client| client.latest)
            .min_by_key(|latest| latest.number)?;
        let faulty = faulty_servers(self);
        let source = most_up_to_date(self.nodes.iter().filter(|node| !faulty.contains(&node.id)))?;
        if relation_in_log(Some(source), &lowest, &unsafe_head(source)?) != Relation::Ancestor {
            return None;
        }
        Some((source, lowest.number.saturating_add(1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::{Hash, Version};

    fn block(number: u64, hash: u8, parent_hash: u8) -> Head {
        Head {
            version: Version::V3,
            number,
            hash: Hash([hash; 32]),
            parent_hash: Hash([parent_hash; 32]),
            timestamp: number,
        }
    }

    #[test]
    fn client_that_advances_on_another_branch_has_not_passed_the_head() {
        let report = Report::from_findings(Vec::new());
        let head = block(10, 10, 9);
        assert!(report.has_client_passed(&head, &block(8, 8, 7), &block(11, 11, 10)));
        assert!(!report.has_client_passed(&head, &block(8, 8, 7), &block(11, 111, 110)));
        assert!(!report.has_client_passed(&head, &block(9, 109, 8), &block(12, 112, 111)));
    }
}
