//! Checks the stored votes for signs that one term could have two leaders.

use crate::cluster::is_local_address;
use crate::raft::{Configuration, StableState, Term};
use crate::report::{Finding, FindingId};
use crate::state::dir::STABLE_FILE;
use crate::state::{Node, read_stable_state};
use crate::verify::history::ServerLogs;
use crate::verify::vote_records::{VoteRecord, VoteTally};

/// Reports servers whose `CurrentTerm` is below a term in which they received votes.
///
/// A candidate stores the term before it requests votes, so such a server was rolled back.
pub(crate) fn check_lost_candidacies(logs: ServerLogs<'_>) -> Vec<Finding> {
    let nodes = logs.nodes();
    let records: Vec<VoteRecord<'_>> = nodes.iter().filter_map(VoteRecord::from_node).collect();
    let tally = VoteTally::new(&records);
    let mut findings = Vec::new();
    for record in &records {
        let Some((lost_term, voters)) = tally.lost_candidacy(record.id, record.term) else {
            continue;
        };
        if was_removed_since(logs, record.id, lost_term)
            || reread_term_is_at_least(nodes, record.id, lost_term)
        {
            continue;
        }
        // The record of generated state has the last term of the plan, which is not the stored term.
        let is_generated = logs
            .find(record.id)
            .is_some_and(|log| log.node.planned_term().is_some());
        let evidence = if is_generated {
            "this state has not seen an election since it was generated".to_owned()
        } else {
            format!("CurrentTerm is {}", record.term)
        };
        let message = format!(
            "{evidence}, but {} voted for this server in term {lost_term}. Unless another server \
             had this address at the time, this server was rolled back and could vote or become \
             the leader twice in one term",
            voters.join(", ")
        );
        findings.push(
            Finding::error(FindingId::CandidacyLost, message)
                .in_node(record.id)
                .in_file(STABLE_FILE),
        );
    }
    findings
}

/// Returns whether the server was removed in `term` or later. A re-added server starts empty, so
/// its lower term is legitimate.
fn was_removed_since(logs: ServerLogs<'_>, id: &str, term: Term) -> bool {
    logs.iter()
        .flat_map(|log| log.history.configurations())
        .any(|entry| entry.term >= term && entry.configuration.server(id).is_none())
}

/// Reads the server's stable store from disk again, and returns whether it has reached `term` by
/// now. A running server may have started the election after it was scanned.
fn reread_term_is_at_least(nodes: &[Node], id: &str, term: Term) -> bool {
    let Some(node) = nodes
        .iter()
        .find(|node| node.id == id && node.planned_term().is_none())
    else {
        return false;
    };
    read_stable_state(&node.path).is_ok_and(|stable| stable.term() >= term)
}

/// Reports votes for an address, such as a loopback address, that means another host on each
/// server.
///
/// A voter identifies a candidate by its address. It treats two candidates with the same address
/// as one, and grants both its vote. (hashicorp/raft raft.go requestVote)
pub(crate) fn check_local_address_votes(nodes: &[Node], members: &Configuration) -> Vec<Finding> {
    if members.voters().count() < 2 {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for node in nodes {
        let Some((term, address)) = node.known_stable().and_then(StableState::vote) else {
            continue;
        };
        let is_member_address = members
            .servers
            .iter()
            .any(|server| server.address == address);
        if is_member_address || !is_local_address(&address) {
            continue;
        }
        let message = format!(
            "in term {term}, this server voted for {address}, which refers to a different host on \
             each server. If two servers advertise this address, both can become the leader in \
             one term, and blocks can be lost"
        );
        let hint = "on every host, make --consensus.advertised resolve to the address that the \
                    other servers use. Check /etc/hosts";
        findings.push(
            Finding::warning(FindingId::VotesForLocalAddress, message)
                .in_node(&node.id)
                .in_file(STABLE_FILE)
                .hint(hint),
        );
    }
    findings
}
