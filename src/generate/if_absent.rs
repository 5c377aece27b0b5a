//! Inspects the existing state of a server for `generate --if-absent`.
//!
//! An init container runs that command at every start of its pod, so the server usually has state
//! that has been used. Nothing here changes that state or creates files next to it.

use std::path::Path;

use super::error::Error;
use super::other_network::check_kept_network;
use super::used_state::is_from_generate;
use crate::cluster::{ClusterSpec, canonical_address, have_common_member};
use crate::durable::{self, JournalState, Presence, presence};
use crate::raft::{Configuration, Suffrage};
use crate::report::{Finding, Severity};
use crate::state::{self, CheckLevel, Node, PathKind, ServerDirs, StateDir, has_state, is_server};

const MOVE_AWAY_HINT: &str = "if the contents of this path are no longer needed, move them \
                              elsewhere and run this command again";
const OWN_VOLUME_HINT: &str = "mount this server's own volume. If the server's state is lost and \
                               the cluster has a leader, create an empty directory for the \
                               server, and the leader will replicate the log to it";

/// The acceptable contents of a server's directory.
#[derive(Debug)]
pub(crate) enum ExistingState {
    /// There is no state.
    Absent,
    /// The databases have no entries. op-conductor was started on an empty directory, and is
    /// waiting for a leader.
    EmptyLog(Box<Node>),
    /// The state is valid, and belongs to this server.
    Own(Box<Node>),
    /// The first `generate` was interrupted. [`recover_interrupted`](super::recover_interrupted)
    /// completes it.
    Interrupted,
}

/// Inspects the directory of server `id` in `root`, and validates its state against `spec`. A
/// server that is added to the cluster later need not be in `spec`.
///
/// # Errors
/// Returns [`Error::Unfit`] if the directory contains anything but this server's own valid state.
pub(crate) fn inspect_existing_state(
    id: &str,
    spec: &ClusterSpec,
    root: &Path,
) -> Result<ExistingState, Error> {
    let dir = StateDir::new(root.join(id));
    let path = dir.path();
    if has_interrupted_first_generate(id, root)? {
        return Ok(ExistingState::Interrupted);
    }
    if is_server(root)? {
        return Err(Error::refusal(
            &format!(
                "found Raft databases directly in {}, but expected them in {}",
                root.display(),
                path.display()
            ),
            "--output-dir and --raft.storage.dir must be the parent of the server's directory. \
             Correct the mount path of the volume, or move the databases into a subdirectory \
             named after the server id",
        ));
    }

    match presence(path).map_err(state::Error::from)? {
        Presence::Directory => inspect_directory(&dir, spec, root),
        Presence::File | Presence::Other => Err(Error::refusal(
            &format!("{} exists but is not a directory", path.display()),
            MOVE_AWAY_HINT,
        )),
        Presence::Absent => Ok(ExistingState::Absent),
    }
}

/// Inspects a server's directory that exists.
fn inspect_directory(
    dir: &StateDir,
    spec: &ClusterSpec,
    root: &Path,
) -> Result<ExistingState, Error> {
    if let Some(store) = dir.foreign_store() {
        return Err(Error::refusal(
            &format!("the Raft log is stored in {store}, a format that this tool cannot read"),
            "a fork of op-conductor uses this log format, and can start with this state. If the \
             log is no longer needed, move it elsewhere and run this command again",
        ));
    }
    if has_state(dir.path())? {
        let mut node = Node::load(dir, CheckLevel::Pages)?;
        node.detect_newer_format();
        return validate_state(node, spec, root);
    }

    let mut foreign_names = dir.contents()?.unwrap_or_default();
    // Every new volume has lost+found, and an empty volume may be mounted for the snapshots.
    foreign_names.retain(|name| PathKind::from_path(name) == PathKind::Foreign);
    if foreign_names.is_empty() {
        return Ok(ExistingState::Absent);
    }
    let reason = format!(
        "{} contains no Raft state, but is not empty: {}",
        dir.path().display(),
        foreign_names.join(", ")
    );
    Err(Error::refusal(&reason, MOVE_AWAY_HINT))
}

/// Reads the state of the other servers in `root`, which exists if all servers share one directory.
///
/// # Errors
/// Refuses if `root` appears to be another server's volume. That is the case if server `id` has no
/// directory, and the only state is that of one server which has run or belongs to another cluster.
pub(crate) fn read_sibling_servers(
    id: &str,
    members: &Configuration,
    root: &Path,
) -> Result<Vec<Node>, Error> {
    let servers = match ServerDirs::find_any(root) {
        Err(state::Error::Io(error)) if error.is_not_found() => return Ok(Vec::new()),
        result => result?,
    };
    let member_ids: Vec<&str> = members
        .servers
        .iter()
        .map(|server| server.id.as_str())
        .collect();
    servers.refuse_uninspected_members(&member_ids)?;
    let mut siblings = Vec::new();
    for dir in servers.dirs() {
        if dir.id() != id {
            siblings.push(Node::load(dir, CheckLevel::Content)?);
        }
    }

    if let [only_sibling] = siblings.as_slice()
        && presence(&root.join(id)).map_err(state::Error::from)? == Presence::Absent
    {
        check_volume_is_shared(id, root, only_sibling)?;
    }
    Ok(siblings)
}

/// Refuses if `root`, which contains only the state of `sibling`, is that server's own volume.
fn check_volume_is_shared(id: &str, root: &Path, sibling: &Node) -> Result<(), Error> {
    let observation = format!("{} contains the state of {}", root.display(), sibling.id);
    if let Some(members) = sibling.members().map(|entry| entry.configuration)
        && members.server(id).is_none()
    {
        // A cluster of one server is being extended. In a larger cluster that shares a directory,
        // the other members would have directories too.
        if members.servers.len() <= 1 {
            return Ok(());
        }
        return Err(Error::refusal(
            &format!("{observation}, and server {id} is not a member of that server's cluster"),
            "mount this server's own volume. If the server was renamed, use its old id, because \
             the cluster knows it by that id. If the server is new, give it a separate volume",
        ));
    }

    // The servers of a new cluster may be generated into a shared directory one at a time.
    let is_sibling_unused = sibling.is_planned();
    if is_sibling_unused {
        return Ok(());
    }
    Err(Error::refusal(
        &format!("{observation}, which has already run, but no state for server {id}"),
        OWN_VOLUME_HINT,
    ))
}

/// Returns whether a command was interrupted while it created the directory of server `id`. Nothing
/// was there before, so completing that command loses nothing.
///
/// # Errors
/// Refuses if the interrupted command was replacing existing state, or if its journal is unreadable
/// or untrusted.
fn has_interrupted_first_generate(id: &str, root: &Path) -> Result<bool, Error> {
    let mut replacements = durable::find_pending_replacements(root)?;
    let server_dir = root.join(id);
    if presence(&server_dir).map_err(state::Error::from)? == Presence::Directory {
        replacements.extend(durable::find_pending_replacements(&server_dir)?);
    }

    for replacement in replacements {
        let journal = match &replacement.journal {
            JournalState::Absent => continue,
            JournalState::Unknown => return Err(replacement.refusal().into()),
            JournalState::Committed(journal) => journal,
        };
        let is_inside_server_dir = replacement.stage.parent() != Some(root);
        if !is_inside_server_dir && !journal.entries.iter().any(|entry| entry.belongs_to(id)) {
            continue;
        }
        if is_inside_server_dir || journal.entries.iter().any(|entry| entry.old.is_some()) {
            return Err(Error::refusal(
                &format!(
                    "a command was interrupted while it was replacing this state, and left {}",
                    replacement.stage.display()
                ),
                "run the interrupted command again with the same flags, so that it completes the \
                 replacement",
            ));
        }
        if !replacement.is_trusted {
            return Err(replacement.refusal().into());
        }
        return Ok(true);
    }
    Ok(false)
}

/// Checks that the state of `node` is intact, and that it belongs to this server of this cluster.
fn validate_state(node: Node, spec: &ClusterSpec, root: &Path) -> Result<ExistingState, Error> {
    check_intact(&node)?;
    let Some(members_entry) = node.members() else {
        return Ok(ExistingState::EmptyLog(Box::new(node)));
    };
    let members = members_entry.configuration.as_ref();

    if let Some(owner) = generated_for(&node)
        && owner != node.id
    {
        let reason = format!(
            "{} contains state that was generated for server {owner}, not for server {}",
            node.path.display(),
            node.id
        );
        return Err(Error::refusal(&reason, OWN_VOLUME_HINT));
    }
    // The log may no longer have an entry that lists this server, and all founding members may have
    // been replaced. So both configurations count.
    let first_members = node
        .log
        .first_configuration
        .as_ref()
        .map_or(members, |entry| entry.configuration.as_ref());
    let configurations = Configurations {
        first_stored: first_members,
        latest_stored: members,
        from_flags: spec.configuration(),
    };
    configurations.check_membership(&node)?;
    configurations.check_address(&node)?;
    check_kept_network(spec, root)?;
    Ok(ExistingState::Own(Box::new(node)))
}

/// Refuses state that is unreadable or has a finding of severity error.
fn check_intact(node: &Node) -> Result<(), Error> {
    let errors: Vec<String> = node
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error)
        .map(describe_finding)
        .collect();
    if errors.is_empty() && node.is_readable() {
        return Ok(());
    }
    Err(Error::refusal_with_details(
        &format!(
            "the state in {} is corrupt or incomplete:",
            node.path.display()
        ),
        &errors,
        "stop op-conductor so that it does not restart, do not delete any file, and run `verify` \
         on this directory. It prints the repair: `salvage` if that loses no data, and otherwise \
         the steps that replace the server or recover the cluster",
    ))
}

/// The member lists that show whether stored state belongs to the cluster in the flags.
struct Configurations<'a> {
    first_stored: &'a Configuration,
    latest_stored: &'a Configuration,
    from_flags: &'a Configuration,
}

impl Configurations<'_> {
    /// Refuses state that does not list this server and shares no member with the flags.
    fn check_membership(&self, node: &Node) -> Result<(), Error> {
        let id = &node.id;
        let is_listed =
            self.latest_stored.server(id).is_some() || self.first_stored.server(id).is_some();
        if is_listed || have_common_member(self.latest_stored, self.from_flags) {
            return Ok(());
        }
        let member_ids: Vec<&str> = self
            .latest_stored
            .servers
            .iter()
            .map(|server| server.id.as_str())
            .collect();
        Err(Error::refusal(
            &format!(
                "{} contains the state of a cluster that does not include server {id} (members: \
                 {})",
                node.path.display(),
                member_ids.join(", ")
            ),
            "mount this server's own volume. If this server is meant to join that cluster, move \
             the state elsewhere, start op-conductor with an empty directory, and run `member add`",
        ))
    }

    /// Refuses state that lists this server at another address than the flags do, unless it shares
    /// a member with them. The flags describe the first start, and a leader, a recovery or a restore
    /// may have changed the address since.
    fn check_address(&self, node: &Node) -> Result<(), Error> {
        let id = &node.id;
        let (Some(stored), Some(specified)) =
            (self.latest_stored.server(id), self.from_flags.server(id))
        else {
            return Ok(());
        };
        if canonical_address(&stored.address) == canonical_address(&specified.address) {
            return Ok(());
        }
        let is_same_cluster = have_common_member(self.latest_stored, self.from_flags)
            || have_common_member(self.first_stored, self.from_flags);
        // Nothing has changed the addresses in state that comes straight from `generate`, so that
        // state was generated from other flags.
        if is_same_cluster && !is_from_generate(node) {
            return Ok(());
        }

        let stored_members: Vec<String> = self
            .latest_stored
            .servers
            .iter()
            .map(|server| format!("{}={}", server.id, server.address))
            .collect();
        Err(Error::refusal_with_details(
            &format!(
                "the state in {} lists server {id} at {}, but the flags specify {}. Its members \
                 are:",
                node.path.display(),
                stored.address,
                specified.address
            ),
            &stored_members,
            "if these are the members of this cluster, update the flags to list them, with one of \
             them as the initial leader (state.env with systemd, cluster.yaml on Kubernetes). If \
             they are another cluster, mount this server's own volume. If only the flags have the \
             current addresses, write those to the state of all servers with `recover plan --set \
             ID=HOST:PORT`",
        ))
    }
}

/// Returns the id of the server for which unused state was generated, if the state shows it.
///
/// Each follower is demoted in its own last entry. Only the initial leader has a last entry that is
/// of a later term than the first and demotes no server.
fn generated_for(node: &Node) -> Option<String> {
    if !node.is_planned() {
        return None;
    }
    let first = node.log.first_configuration.as_ref()?;
    let latest = node.log.latest_configuration.as_ref()?;
    for voter in first.configuration.voters() {
        let latest_suffrage = latest
            .configuration
            .server(&voter.id)
            .map(|server| server.suffrage);
        if latest_suffrage != Some(Suffrage::Voter) {
            return Some(voter.id.clone());
        }
    }

    let (_, last_term) = node.log.last?;
    let (_, leader_address) = node.stable.vote()?;
    if last_term <= first.term {
        return None;
    }
    let leader = first
        .configuration
        .servers
        .iter()
        .find(|server| server.address == leader_address)?;
    Some(leader.id.clone())
}

/// Returns a finding as one line, with the name of its file if it has one.
fn describe_finding(finding: &Finding) -> String {
    match &finding.place.file {
        Some(file) => format!("{}: {file}: {}", finding.id, finding.message),
        None => format!("{}: {}", finding.id, finding.message),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cluster::{Election, SpecText};
    use crate::plan::{NodePlan, Plan};
    use crate::raft::{LOG_FILE, STABLE_FILE};

    /// Writes the databases of `planned`, and returns the server that they appear to belong to.
    fn detect_owner(planned: &NodePlan<'_>) -> Option<String> {
        let dir = tempfile::tempdir().unwrap();
        let files = planned.files(4096).unwrap();
        fs::write(dir.path().join(LOG_FILE), files.log).unwrap();
        fs::write(dir.path().join(STABLE_FILE), files.stable).unwrap();
        generated_for(&Node::load(&StateDir::new(dir.path()), CheckLevel::Pages).unwrap())
    }

    #[test]
    fn generated_state_identifies_its_server_except_for_nonvoters_and_open_elections() {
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
            let owners: Vec<_> = Plan::new(&spec)
                .nodes()
                .map(|node| detect_owner(&node))
                .collect();
            assert_eq!(owners, expected.map(|id| id.map(str::to_owned)));
        }
    }
}
