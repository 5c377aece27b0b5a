//! Present state of a server that is to be generated only if it has none.
//!
//! An init container asks at each start of its pod, so that what is there is mostly a server that
//! has run. It is never changed here, and nothing is made beside it.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::{Error, indented, unfit};
use crate::cluster::{CLUSTER_FILE, ClusterSpec, canonical_address, have_common_member};
use crate::durable::{self, Decided, IoError};
use crate::raft::{Configuration, Server, Suffrage};
use crate::report::{Finding, Severity};
use crate::state::{
    self, Depth, Node, Part, Servers, StateDir, has_state, is_server, read_cluster_file,
};

const MOVE_AWAY: &str = "if the contents of this path are no longer needed, move them elsewhere and run this command again";
const OWN_VOLUME: &str = "mount this server's own volume. If the server's state is lost and the cluster has a leader, create an empty directory for the server, and the leader will replicate the log to it";

/// Content of a server's place.
#[derive(Debug)]
pub(crate) enum Place {
    /// No state.
    Free,
    /// Databases without a single entry: op-conductor was started on an empty directory, and waits
    /// for a leader.
    Waiting(Box<Node>),
    /// Sound state of this very server, and whether it was generated for other members or another
    /// leader than the flags name, and has not run yet.
    Own { node: Box<Node>, is_outdated: bool },
    /// A first generation that was interrupted: [`settle`](super::settle) finishes it.
    Unfinished,
}

/// Looks at the place of server `id` in `root`, and judges it by `spec`, which may be without it: a
/// server that is added later. Reads only.
///
/// # Errors
/// [`Error::Unfit`] when there is something, but not the server's own sound state.
pub(crate) fn look_at_place(id: &str, spec: &ClusterSpec, root: &Path) -> Result<Place, Error> {
    let dir = StateDir::new(root.join(id));
    let (path, shown) = (dir.path(), dir.path().display());
    if is_unfinished(id, root)? {
        return Ok(Place::Unfinished);
    }
    if is_server(root)? {
        let hint = "--output-dir and --raft.storage.dir must be the parent of the server's directory. Correct the mount path of the volume, or move the databases into a subdirectory named after the server id";
        return unfit(
            format!(
                "found Raft databases directly in {}, but expected them in {shown}",
                root.display()
            ),
            hint,
        );
    }
    let found = match path.metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound && !path.is_symlink() => {
            return Ok(Place::Free);
        }
        found => {
            found.map_err(|source| state::Error::from(IoError::when("inspecting", path)(source)))?
        }
    };
    if !found.is_dir() {
        return unfit(format!("{shown} exists but is not a directory"), MOVE_AWAY);
    }
    if let Some(store) = dir.other_store() {
        let hint = "a fork of op-conductor uses this log format, and can start with this state. If the log is no longer needed, move it elsewhere and run this command again";
        return unfit(
            format!("the Raft log is stored in {store}, a format that this tool cannot read"),
            hint,
        );
    }
    if has_state(path)? {
        return judge(Node::look(&dir, Depth::Pages)?, spec, root);
    }
    let mut names = dir.contents()?.unwrap_or_default();
    // Each new volume has lost+found, and an empty one may be mounted at snapshots/.
    names.retain(|name| Part::of(name) == Part::Foreign);
    match names.join(", ").as_str() {
        "" => Ok(Place::Free),
        names => unfit(
            format!("{shown} contains no Raft state, but is not empty: {names}"),
            MOVE_AWAY,
        ),
    }
}

/// The other servers whose state is in `root`, when all share one directory.
///
/// # Errors
/// When there is only one, which has run in a larger cluster, and server `id` has no directory:
/// that is another one's volume.
pub(crate) fn servers_beside(id: &str, root: &Path) -> Result<Vec<Node>, Error> {
    let servers = match Servers::find_any(root) {
        Err(state::Error::Io(error)) if error.is_not_found() => return Ok(Vec::new()),
        servers => servers?,
    };
    let others = servers.dirs().iter().filter(|dir| dir.id() != id);
    let nodes: Vec<Node> = others
        .map(|dir| Node::look(dir, Depth::Content))
        .collect::<Result<_, state::Error>>()?;
    let ([other], false) = (nodes.as_slice(), root.join(id).exists()) else {
        return Ok(nodes);
    };
    let has = format!("{} contains the state of {}", root.display(), other.id);
    match other
        .members()
        .filter(|at| at.configuration.server(id).is_none())
    {
        // With a directory for each server, this one's would be beside it.
        Some(at) if at.configuration.servers.len() > 1 => unfit(
            format!("{has}, and server {id} is not a member of that server's cluster"),
            "mount this server's own volume. If the server was renamed, use its old id, because the cluster knows it by that id. If the server is new, give it a separate volume",
        ),
        None if !other.is_planned() => unfit(
            format!("{has}, which has already run, but no state for server {id}"),
            OWN_VOLUME,
        ),
        _ => Ok(nodes),
    }
}

/// Whether an interrupted call of this tool left the server's place unfinished, where nothing was
/// before: finishing that loses nothing.
fn is_unfinished(id: &str, root: &Path) -> Result<bool, Error> {
    let mut pending = durable::pending(root)?;
    // Of a directory that isn't one, or isn't there, more is said later.
    pending.extend(durable::pending(&root.join(id)).unwrap_or_default());
    for found in pending {
        let journal = match &found.decided {
            Decided::Nothing => continue,
            Decided::Unknown => return Err(found.refusal().into()),
            Decided::Entries(journal) => journal,
        };
        let of_place = found.stage.parent() != Some(root);
        if !of_place && !journal.entries.iter().any(|entry| entry.is_of(id)) {
            continue;
        }
        if of_place || journal.entries.iter().any(|entry| entry.old.is_some()) {
            let hint = "run the interrupted command again with the same flags, so that it completes the replacement";
            return unfit(
                format!(
                    "a command was interrupted while it was replacing this state, and left {}",
                    found.stage.display()
                ),
                hint,
            );
        }
        return if found.is_trusted {
            Ok(true)
        } else {
            Err(found.refusal().into())
        };
    }
    Ok(false)
}

fn judge(node: Node, spec: &ClusterSpec, root: &Path) -> Result<Place, Error> {
    let (id, path, flags) = (&node.id, node.path.display(), spec.configuration());
    let errors = node
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error);
    let errors: Vec<String> = errors.map(describe_error).collect();
    if !errors.is_empty() || !node.is_readable() {
        let hint = "if the cluster has a leader, remove and re-add this server: call conductor_removeServer on the leader, move this directory elsewhere, start op-conductor with an empty directory, and call conductor_addServerAsVoter. If the cluster has no leader, change nothing and see `recover --help`. Run `verify` for details";
        return unfit(
            format!(
                "the state in {path} is corrupt or incomplete:{}",
                indented(&errors)
            ),
            hint,
        );
    }
    let Some(at) = node.members() else {
        return Ok(Place::Waiting(Box::new(node)));
    };
    let members = at.configuration.as_ref();
    if let Some(owner) = owner(&node).filter(|owner| owner != id) {
        return unfit(
            format!(
                "{path} contains state that was generated for server {owner}, not for server {id}"
            ),
            OWN_VOLUME,
        );
    }
    // All entries that had a server may be gone, and so may all servers that the cluster began
    // with.
    let first = node
        .log
        .first_configuration
        .as_ref()
        .map_or(members, |at| at.configuration.as_ref());
    if members.server(id).is_none()
        && first.server(id).is_none()
        && !have_common_member(members, flags)
    {
        let ids: Vec<&str> = members
            .servers
            .iter()
            .map(|server| server.id.as_str())
            .collect();
        let hint = "mount this server's own volume. If this server is meant to join that cluster, move the state elsewhere, start op-conductor with an empty directory, and call conductor_addServerAsVoter on the leader";
        return unfit(
            format!(
                "{path} contains the state of a cluster that does not include server {id} (members: {})",
                ids.join(", ")
            ),
            hint,
        );
    }
    // That of a cluster that has run may have been changed on its leader.
    if let (Some(Server { address: found, .. }), Some(Server { address, .. })) =
        (members.server(id), flags.server(id))
        && canonical_address(found) != canonical_address(address)
        && !(node.has_run()
            && [members, first]
                .iter()
                .any(|members| have_common_member(members, flags)))
    {
        let hint = "mount this server's own volume, or correct the flags. If the addresses have changed permanently, update the state of all servers with `recover plan --set ID=HOST:PORT`";
        return unfit(
            format!(
                "the state in {path} lists server {id} at {found}, but the flags specify {address}"
            ),
            hint,
        );
    }
    // cluster.json is no state, but may say whose volume it is.
    let file = root.join(CLUSTER_FILE);
    let networks = read_cluster_file(&file)
        .ok()
        .flatten()
        .and_then(|file| file.ok()?.network)
        .zip(spec.network());
    if let Some((found, expected)) = networks.filter(|(found, expected)| found != expected) {
        let reason = format!(
            "according to {}, this state belongs to the network {found:?}, not to {expected:?}",
            file.display()
        );
        return unfit(
            reason,
            "mount this server's own volume, or correct --network",
        );
    }
    Ok(Place::Own {
        is_outdated: node.is_untouched() && !is_planned_by(spec, &node, members),
        node: Box::new(node),
    })
}

/// Whether a plan for `spec` has these members and this leader. An open election names the leader
/// on its own server alone.
fn is_planned_by(spec: &ClusterSpec, node: &Node, members: &Configuration) -> bool {
    let leader = node
        .stable
        .vote()
        .map(|(_, candidate)| canonical_address(&candidate));
    let named = |members: &Configuration| -> BTreeSet<(String, String, String)> {
        members
            .servers
            .iter()
            .map(|it| {
                (
                    it.id.clone(),
                    canonical_address(&it.address),
                    it.suffrage.to_string(),
                )
            })
            .collect()
    };
    named(members) == named(spec.configuration())
        && leader.is_none_or(|address| address == canonical_address(&spec.leader().address))
}

/// Id of the server that the state belongs to, as far as a plan shows it: each follower is a
/// nonvoter in its own last entry, and only the leader has another entry of a later term than the
/// first.
fn owner(node: &Node) -> Option<String> {
    if !node.is_planned() {
        return None;
    }
    let (first, latest) = (
        node.log.first_configuration.as_ref()?,
        node.log.latest_configuration.as_ref()?,
    );
    let votes = |members: &Configuration, id: &str| {
        members.server(id).map(|it| it.suffrage) == Some(Suffrage::Voter)
    };
    if let Some(follower) = first
        .configuration
        .voters()
        .find(|server| !votes(&latest.configuration, &server.id))
    {
        return Some(follower.id.clone());
    }
    let ((_, last), (_, leader)) = (node.log.last?, node.stable.vote()?);
    let leader = first
        .configuration
        .servers
        .iter()
        .find(|server| last > first.term && server.address == leader);
    leader.map(|leader| leader.id.clone())
}

/// Returns a finding as one line, with the name of its file if it has one.
fn describe_error(finding: &Finding) -> String {
    match &finding.place.file {
        Some(file) => format!("{}: {file}: {}", finding.id, finding.message),
        None => format!("{}: {}", finding.id, finding.message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{Election, SpecText};
    use crate::plan::Plan;
    use crate::state::{Depth, StateDir};

    #[test]
    fn generated_state_tells_whose_it_is_but_for_nonvoters_and_open_elections() {
        for (election, expected) in [
            (Election::Named, [Some("a"), Some("b"), Some("c"), None]),
            (Election::Open, [None; 4]),
        ] {
            let text = SpecText {
                nodes: "a:1,b:1,c:1,d:1",
                server_ids: "a,b,c,d",
                nonvoters: "d",
                initial_leader: "b",
                initial_term: 1,
                network: None,
                election,
            };
            let spec = ClusterSpec::parse(&text).unwrap();
            let plan = Plan::new(&spec);
            let owners = plan.nodes().map(|node| {
                let dir = tempfile::tempdir().unwrap();
                let files = node.files(4096).unwrap();
                std::fs::write(dir.path().join(crate::state::dir::LOG_FILE), files.log).unwrap();
                std::fs::write(
                    dir.path().join(crate::state::dir::STABLE_FILE),
                    files.stable,
                )
                .unwrap();
                owner(&Node::look(&StateDir::new(dir.path()), Depth::Pages).unwrap())
            });
            assert_eq!(
                owners.collect::<Vec<_>>(),
                expected.map(|id| id.map(str::to_owned))
            );
        }
    }
}
