//! Unit tests on servers that are built in memory, and the fixtures that these tests share.

mod advice;
mod checks;
mod node_state;
mod report;

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::history::LogHistory;
use super::node_queries::without_foreign;
use super::{Report, StartupForecast};
use crate::durable::IoError;
use crate::payload::{Hash, Head, StoredHead, Version};
use crate::raft::{
    Configuration, ConfigurationAt, Index, LogSummary, Server, SnapshotMeta, Suffrage, Term,
};
use crate::report::{Finding, Severity};
use crate::state::{Node, StateDir};

fn server(id: &str, suffrage: Suffrage) -> Server {
    Server {
        suffrage,
        id: id.to_owned(),
        address: format!("{id}.example:50050"),
    }
}

pub(crate) fn voters(ids: &[&str]) -> Configuration {
    ids.iter().map(|id| server(id, Suffrage::Voter)).collect()
}

/// Returns the entry at index 1 that has these members.
pub(crate) fn first_entry(members: Configuration) -> ConfigurationAt {
    ConfigurationAt {
        index: Index(1),
        term: Term(1),
        configuration: Arc::new(members),
    }
}

/// Returns a server whose databases exist but have no entry.
pub(crate) fn empty_node(id: &str) -> Node {
    let not_found = IoError::context("reading", Path::new(id))(io::ErrorKind::NotFound.into());
    let mut node = Node::from_io_error(&StateDir::new(Path::new("/nowhere").join(id)), &not_found);
    node.findings.clear();
    for store in [&mut node.log_store, &mut node.stable_store] {
        store.file_len = Some(16_384);
        store.page_size = 4096;
    }
    node
}

/// Returns a server of the cluster of a, b and c that has replicated entries up to `last_index`.
pub(crate) fn used_node(id: &str, last_index: u64, term: u64) -> Node {
    let mut node = empty_node(id);
    let entry = first_entry(voters(&["a", "b", "c"]));
    node.log = LogSummary {
        first: Some((Index(1), Term(1))),
        last: Some((Index(last_index), Term(term))),
        count: last_index,
        dated: last_index - 1,
        first_configuration: Some(entry.clone()),
        latest_configuration: Some(entry),
        ..LogSummary::default()
    };
    node.stable.current_term = Some(Term(term));
    node
}

/// Returns used servers whose logs all end at index 9 in term 3.
pub(crate) fn used_nodes(ids: &[&str]) -> Vec<Node> {
    ids.iter().map(|id| used_node(id, 9, 3)).collect()
}

/// Returns a server with freshly generated state, which ends in term 4.
pub(crate) fn generated_node(id: &str) -> Node {
    let mut node = used_node(id, 2, 4);
    node.log.dated = 0;
    node
}

/// Returns a used server whose unsafe head has this number, and a hash that repeats `hash_byte`.
pub(crate) fn node_with_head(id: &str, number: u64, hash_byte: u8, version: Version) -> Node {
    let hash = Hash([hash_byte; 32]);
    let head = Head {
        version,
        number,
        hash,
        parent_hash: hash,
        timestamp: 5,
    };
    let mut node = used_node(id, 9, 3);
    node.head = Some(StoredHead {
        head,
        index: 9,
        term: 3,
        in_snapshot: false,
    });
    node
}

/// Returns a snapshot that ends at index 9 in term 2.
pub(crate) fn snapshot(name: &str) -> SnapshotMeta {
    SnapshotMeta {
        directory: name.to_owned(),
        id: name.to_owned(),
        index: Index(9),
        term: Term(2),
        configuration: voters(&["a", "b", "c"]),
        configuration_index: Index(1),
        size: 1,
        crc: vec![7; 8],
        peers: Vec::new(),
        version: 1,
    }
}

/// Returns the snapshot of a recovery from logs that ended before index 9, in term 2.
fn recovery_snapshot() -> SnapshotMeta {
    SnapshotMeta {
        term: Term(1002),
        ..snapshot("1002-9-0")
    }
}

/// Returns a server that has not run since a recovery.
pub(crate) fn recovered_node(id: &str) -> Node {
    let mut node = used_node(id, 11, 1002);
    node.snapshots.listed.push(recovery_snapshot());
    node.log.first = Some((Index(10), Term(1002)));
    node.log.dated = 0;
    assert!(node.is_recovered());
    node
}

fn error(id: &'static str, server: &str) -> Finding {
    Finding::new(id, Severity::Error, "made up").in_node(server)
}

fn warning(id: &'static str, server: &str) -> Finding {
    Finding::new(id, Severity::Warning, "made up").in_node(server)
}

/// Returns a report with exactly these findings, and the forecast that follows from them.
pub(crate) fn report_with(nodes: Vec<Node>, findings: Vec<Finding>) -> Report {
    let histories = vec![LogHistory::default(); nodes.len()];
    let forecast = StartupForecast::new(
        &without_foreign(&nodes, &findings),
        super::history::ServerLogs::new(&nodes, &histories),
        &findings,
        None,
    );
    Report {
        network: None,
        server_networks: Vec::new(),
        nodes,
        findings,
        winners: None,
        term_histories: Vec::new(),
        release: None,
        has_separate_backups: false,
        forecast,
    }
}

pub(crate) fn ids_and_servers(findings: &[Finding]) -> Vec<(&'static str, Option<&str>)> {
    findings
        .iter()
        .map(|finding| (finding.id, finding.place.node.as_deref()))
        .collect()
}

/// Returns the decimal numbers in a message, so that tests need not depend on its wording.
pub(crate) fn numbers_in(message: &str) -> Vec<u64> {
    message
        .split(|character: char| !character.is_ascii_digit())
        .filter_map(|digits| digits.parse().ok())
        .collect()
}
