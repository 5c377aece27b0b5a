//! Who a server is: directories that are one server's, one that runs under another id, and one that
//! takes itself for the only member.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use crate::bolt::TxId;
use crate::raft::{
    Configuration, ConfigurationAt, Index, LogType, Server, SnapshotMeta, StableState, Term,
};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::entries::Entries;
use crate::verify::cluster::recorded_vote;
use crate::verify::history::walk;
use crate::verify::snapshot_log::taken_at;

/// Reports each server that has the files of one before it, or a copy. Neither store says whose it
/// is, and the followers of a calm cluster can have the very same bytes: servers are told apart by
/// what each does at its own time.
pub(in crate::verify) fn copies(nodes: &[Node], findings: &mut Vec<Finding>) {
    let mut seen: Vec<(&Node, Trace<'_>)> = Vec::new();
    for node in nodes {
        if let Some(id) = planned_for_other(node) {
            let message =
                format!("this directory contains the state that was generated for server {id}");
            findings
                .push(Finding::error(FindingId::DirectoryOfOtherServer, message).in_node(&node.id));
            continue;
        }
        let trace = Trace::of(node);
        let found = seen
            .iter()
            .find_map(|(other, known)| trace.compare(known, &other.id));
        findings.extend(found.map(|finding| finding.in_node(&node.id)));
        seen.push((node, trace));
    }
}

/// Id of the voter that a plan made this state for, when the directory has the name of another
/// member. The log of a named plan ends with an entry by which its server waits for the leader, and
/// on the leader without.
fn planned_for_other(node: &Node) -> Option<String> {
    let ((_, first), (_, last)) = node
        .log
        .first
        .zip(node.log.last)
        .filter(|_| node.is_planned())?;
    let (members, latest) = (
        node.members()?.configuration,
        node.latest_configuration()?.configuration,
    );
    // Both list the members in one order.
    let waits = |(member, latest): &(&Arc<Server>, &Arc<Server>)| {
        member.id == latest.id && member.suffrage != latest.suffrage
    };
    let waiting = members
        .servers
        .iter()
        .zip(&latest.servers)
        .find(waits)
        .map(|(member, _)| member.id.clone());
    let of = waiting
        .or_else(|| recorded_vote(node).map(|(id, _)| id))
        .filter(|id| first < last && *id != node.id)?;
    members.server(&node.id).map(|_| of)
}

/// Facts that no two servers have in common.
struct Trace<'a> {
    /// Device and inode of both databases, as far as they are there.
    files: Vec<(&'static str, (u64, u64))>,
    /// The newest snapshot that the server took at a time of its own.
    snapshot: Option<&'a SnapshotMeta>,
    /// Its votes, and how often it stored any: two followers can get a snapshot in one
    /// millisecond.
    stable: (&'a StableState, TxId),
}

impl Trace<'_> {
    fn of(node: &Node) -> Trace<'_> {
        let id = |metadata: Metadata| (metadata.dev(), metadata.ino());
        let file = |name: &'static str| Some((name, id(node.path.join(name).metadata().ok()?)));
        // A leader sends its snapshot to all at once: a log that begins after it may have got it
        // that way.
        let is_own = |meta: &&SnapshotMeta| {
            taken_at(meta).is_some() && node.log.first.is_some_and(|(first, _)| first <= meta.index)
        };
        Trace {
            files: [LOG_FILE, STABLE_FILE]
                .into_iter()
                .filter_map(file)
                .collect(),
            stable: (&node.stable, node.stable_store.txid),
            snapshot: node.snapshots.listed.first().filter(is_own),
        }
    }

    fn compare(&self, other: &Trace<'_>, id: &str) -> Option<Finding> {
        if let Some((name, _)) = self.files.iter().find(|file| other.files.contains(file)) {
            let message = format!(
                "this server and server {id} share one {name} file, but each server needs its own database"
            );
            return Some(Finding::error(FindingId::DirectoryOfOtherServer, message));
        }
        let snapshot = self.snapshot.filter(|_| self.stable == other.stable);
        let snapshot =
            snapshot.filter(|meta| other.snapshot.is_some_and(|known| known.id == meta.id))?;
        let message = format!(
            "this snapshot was taken in the same millisecond as the snapshot of server {id}, so the directory may be a \
             copy. If it is, this server has lost its own votes"
        );
        let file = format!("{SNAPSHOTS_DIR}/{}", snapshot.directory);
        Some(Finding::warning(FindingId::DirectoryOfOtherServer, message).in_file(&file))
    }
}

/// Reports empty directories of no member beside that of a member whose id is the same but for
/// case, signs or blanks, or that is alone here: op-conductor runs under another id than its
/// state's.
pub(in crate::verify) fn check_ids(
    nodes: &[Node],
    members: &Configuration,
    findings: &mut Vec<Finding>,
) {
    let is_member = |node: &&Node| members.server(&node.id).is_some();
    let plain_id = |id: &str| {
        id.to_lowercase()
            .replace(|it: char| !it.is_alphanumeric(), "")
    };
    let known: Vec<&Node> = nodes
        .iter()
        .filter(is_member)
        .filter(|node| !node.is_empty())
        .collect();
    for node in nodes
        .iter()
        .filter(|node| !is_member(node) && node.is_empty())
    {
        let alike = known
            .iter()
            .find(|known| plain_id(&known.id) == plain_id(&node.id));
        let only = known
            .first()
            .filter(|_| known.len() == 1 && nodes.len() == 2);
        let Some(known) = alike.or(only) else {
            continue;
        };
        let message = format!(
            "this directory has no log entries and is not named after a member, so op-conductor was probably started \
             with the wrong server id. The existing state belongs to server {}",
            known.id
        );
        let hint = format!(
            "restart op-conductor with --raft.server.id={}, unless this is a new server that you are adding",
            known.id
        );
        findings.push(
            Finding::error(FindingId::ServerIdMismatch, message)
                .in_node(&node.id)
                .hint(hint),
        );
    }
}

/// Reports servers that were bootstrapped anew, on an empty disk, in a cluster that a release up to
/// 0.3.0 generated; or else that it can happen. The cluster's first entry is that of raft's own
/// bootstrap but for the members, and raft compares only index and term: such a server keeps its
/// own, gets every block, and takes itself for the only member. When the leader pauses it leads
/// alone, and what it confirms then is lost.
pub(in crate::verify) fn bootstrapped(nodes: &[Node]) -> Vec<Finding> {
    // Any later configuration reaches such a server, too.
    let first = |node: &Node| {
        node.latest_configuration()
            .filter(|at| at.index == Index(1) && node.has_run())
    };
    let known: Vec<(&Node, ConfigurationAt)> = nodes
        .iter()
        .filter_map(|node| Some((node, first(node)?)))
        .collect();
    let alone: Vec<Finding> = known
        .iter()
        .filter_map(|(node, at)| alone(node, at))
        .collect();
    if alone.is_empty() {
        Vec::from_iter(known.iter().find_map(|(node, at)| unprotected(node, at)))
    } else {
        alone
    }
}

/// The finding, if the server has what it can't have written alone: a leader votes for itself in
/// each term in which it appends something.
fn alone(node: &Node, at: &ConfigurationAt) -> Option<Finding> {
    if !at.voters().map(|voter| &voter.id).eq([&node.id]) {
        return None;
    }
    let (last, term) = node.known_log()?.last?;
    let vote = node.known_stable()?.last_vote_term.unwrap_or_default();
    let is_of_several = |end: &(Index, Term)| {
        node.log
            .first
            .is_some_and(|(_, first)| end.1.0 > first.0 + 1)
    };
    let received = match planned_end(node).filter(is_of_several) {
        Some((index, _)) => format!("entry {index} was generated for several servers"),
        None if term > vote => {
            format!("entry {last} has term {term}, although the server last voted in term {vote}")
        }
        None => return None,
    };
    let message = format!(
        "entry 1 lists this server as the only member, but {received}. The server was started on an empty disk with \
         --raft.bootstrap=true and now follows another leader. If it loses contact with that leader, it will elect \
         itself, and the blocks that it commits will be lost"
    );
    let hint = "if another server is the leader, remove this server from the cluster and re-add it with an empty directory \
         and --raft.bootstrap=false. Otherwise, change nothing, because this may be the only copy of the state";
    Some(
        Finding::error(FindingId::BootstrappedAlone, message)
            .in_node(&node.id)
            .at_index(1)
            .hint(hint),
    )
}

/// What to do before it happens.
fn unprotected(node: &Node, at: &ConfigurationAt) -> Option<Finding> {
    let is_early = node.log.first.is_some_and(|(_, term)| term <= Term(2));
    let voter = at
        .voters()
        .next()
        .filter(|_| is_early && at.voters().count() > 1)?;
    planned_end(node)?;
    let message = "this cluster was generated by release 0.3.0 or earlier. If a server restarts on an empty disk with \
         --raft.bootstrap=true, it will consider itself the only member, and blocks could be lost";
    let call = serde_json::json!([voter.id, voter.address, 0]);
    let hint = format!(
        "to prevent this without changing the members, call conductor_addServerAsVoter {call} on the leader"
    );
    Some(Finding::note(FindingId::BootstrapCouldLeadAlone, message).hint(hint))
}

/// The Noop that `generate` wrote at the end of the leader's log up to 0.3.0, while the log still
/// has it. Its term is that of the first entry and the number of voters.
fn planned_end(node: &Node) -> Option<(Index, Term)> {
    let entries = Entries::open(&node.path, Index(0)).ok().map(Entries::few);
    let planned = walk(entries, |log| {
        log.appended_at
            .is_zero()
            .then_some((log.kind, (log.index, log.term)))
    });
    planned
        .map_while(|it| it)
        .find(|(kind, _)| *kind == LogType::Noop)
        .map(|(_, end)| end)
}
