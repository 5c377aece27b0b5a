//! The JSON output of `generate`.

use std::path::Path;

use serde::Serialize;

use super::path_string;
use super::recover::ClientOutput;
use crate::cli::render::logged_warnings::logged_warnings;
use crate::cluster::ClusterFile;
use crate::generate::{Change, FetchedHead, Generated};
use crate::payload::Head;
use crate::plan::{NodePlan, Plan, Role};
use crate::raft::{Index, Log, Suffrage, Term};
use crate::report::Finding;
use crate::state::Node;

/// The warning PAY-002, which the text output shares.
pub(crate) const MISSING_HEAD_WARNING: &str =
    "no unsafe head. The cluster will elect a leader, but will not produce blocks.";

/// The output of `generate`.
#[derive(Serialize)]
pub(crate) struct GenerateOutput<'a> {
    dry_run: bool,
    output_dir: String,
    /// The content of cluster.json.
    cluster: ClusterFile,
    unsafe_head: Option<Head>,
    /// The clients that were compared with the unsafe head.
    clients: Vec<ClientOutput<'a>>,
    /// The change to cluster.json, or `None` in a dry run.
    cluster_file: Option<Change>,
    nodes: Vec<GeneratedServer>,
    /// The directory that holds the old state, if any was replaced.
    replaced: Option<String>,
    /// The entries of the output directory that do not belong to this cluster.
    foreign: Vec<String>,
    warnings: Vec<String>,
}

impl<'a> GenerateOutput<'a> {
    /// Builds the output. `outcome` is `None` in a dry run.
    pub(crate) fn new(
        plan: &Plan<'_>,
        fetched: Option<&'a FetchedHead>,
        output_dir: &Path,
        page_size: usize,
        outcome: Option<&Generated>,
    ) -> Self {
        let mut nodes = Vec::new();
        for (position, node) in plan.nodes().enumerate() {
            let change = outcome.and_then(|outcome| outcome.nodes.get(position).copied());
            nodes.push(GeneratedServer::new(&node, output_dir, change));
        }

        let mut warnings: Vec<String> = plan
            .spec()
            .warnings()
            .iter()
            .map(ToString::to_string)
            .collect();
        if plan.payload().is_none() {
            warnings.push(format!("PAY-002: {MISSING_HEAD_WARNING}"));
        }
        let mut clients = Vec::new();
        if let Some(fetched) = fetched {
            clients.extend(fetched.clients.iter().map(ClientOutput::new));
            warnings.extend_from_slice(&fetched.unchecked);
            warnings.extend_from_slice(&fetched.conflicts);
        }
        warnings.extend(logged_warnings());

        GenerateOutput {
            dry_run: outcome.is_none(),
            output_dir: path_string(output_dir),
            cluster: ClusterFile::new(plan.spec(), plan.final_term(), page_size),
            unsafe_head: plan.payload().and_then(|payload| Head::peek(payload).ok()),
            clients,
            cluster_file: outcome.map(|outcome| outcome.cluster_file),
            nodes,
            replaced: outcome
                .and_then(|outcome| outcome.replaced.as_deref())
                .map(path_string),
            foreign: outcome
                .map(|outcome| outcome.foreign.clone())
                .unwrap_or_default(),
            warnings,
        }
    }

    /// Adds the findings about the replaced state to the warnings.
    pub(crate) fn with_findings(mut self, findings: &[Finding]) -> Self {
        for Finding { id, message, .. } in findings {
            self.warnings.push(format!("{id}: {message}"));
        }
        self
    }
}

/// The generated state of one server.
#[derive(Serialize)]
struct GeneratedServer {
    id: String,
    address: String,
    suffrage: Suffrage,
    role: &'static str,
    path: String,
    /// The change to the server's directory, or `None` in a dry run.
    change: Option<Change>,
    entries: Vec<GeneratedEntry>,
    current_term: Term,
    last_vote_term: Option<Term>,
    /// The address of the candidate that the server last voted for.
    last_vote_cand: Option<String>,
}

impl GeneratedServer {
    fn new(plan: &NodePlan<'_>, output_dir: &Path, change: Option<Change>) -> Self {
        let server = plan.server;
        let stable = plan.stable_state();
        let (last_vote_term, last_vote_cand) = stable.vote().unzip();
        let role = match plan.role {
            Role::Leader => "leader",
            Role::Follower(_) => "follower",
            Role::Nonvoter => "nonvoter",
        };

        GeneratedServer {
            id: server.id.clone(),
            address: server.address.clone(),
            suffrage: server.suffrage,
            role,
            path: path_string(&output_dir.join(&server.id)),
            change,
            entries: plan.entries.iter().map(GeneratedEntry::new).collect(),
            current_term: stable.term(),
            last_vote_term,
            last_vote_cand,
        }
    }
}

/// An entry of a generated log.
#[derive(Serialize)]
struct GeneratedEntry {
    index: Index,
    term: Term,
    r#type: String,
    data_len: usize,
}

impl GeneratedEntry {
    fn new(log: &Log<'_>) -> Self {
        GeneratedEntry {
            index: log.index,
            term: log.term,
            r#type: log.kind.to_string(),
            data_len: log.data.as_ref().map_or(0, |data| data.len()),
        }
    }
}

/// The reason why `generate --if-absent` generated nothing.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum SkipReason {
    /// The server has its own state.
    Kept,
    /// The cluster already exists, so the server starts empty.
    Empty,
    /// The server has empty databases, and waits for a leader.
    Waiting,
}

/// The output of `generate --if-absent` if it generated nothing.
#[derive(Serialize)]
pub(crate) struct IfAbsentOutput<'a> {
    id: &'a str,
    path: String,
    outcome: SkipReason,
    /// Whether op-conductor has used the state. This and the next three keys are `None` if the
    /// server has no state.
    has_run: Option<bool>,
    current_term: Option<Term>,
    last_index: Option<Index>,
    unsafe_head: Option<Head>,
    /// The id of the leader, if another server reported one.
    leader: Option<&'a str>,
    /// Advice for the operator.
    notes: &'a [String],
}

impl<'a> IfAbsentOutput<'a> {
    pub(crate) fn new(
        id: &'a str,
        path: &Path,
        outcome: SkipReason,
        node: Option<&Node>,
        leader: Option<&'a str>,
        notes: &'a [String],
    ) -> Self {
        IfAbsentOutput {
            id,
            path: path_string(path),
            outcome,
            has_run: node.map(Node::has_been_used),
            current_term: node.map(|node| node.stable.term()),
            last_index: node.map(|node| node.last().0),
            unsafe_head: node.and_then(Node::known_head).map(|stored| stored.head),
            leader,
            notes,
        }
    }
}
