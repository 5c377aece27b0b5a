//! Findings about the directories around the state: interrupted calls, state that op-conductor
//! doesn't look at, volumes that aren't mounted, and newer state that was replaced.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::durable::{self, Decided, Pending, parent, replaced_in};
use crate::payload::Head;
use crate::raft::{Configuration, Index};
use crate::report::{Finding, FindingId, with_sources};
use crate::state::entries::Entries;
use crate::state::{Node, Servers, has_state, heads_of_snapshots, is_empty};

/// Whether `path` has a staging directory.
pub(in crate::verify) fn is_pending(path: &Path) -> bool {
    durable::pending(path).is_ok_and(|pending| !pending.is_empty())
}

/// Reports what interrupted calls left where these servers are; the next command that writes there
/// settles it.
pub(in crate::verify) fn interruptions(path: &Path, servers: &Servers) -> Vec<Finding> {
    // The files of a server that has a volume of its own are replaced within that.
    let within = servers.dirs().iter().map(|it| (it.path(), Some(it.id())));
    let others = if servers.is_one() {
        vec![(servers.root(), None)]
    } else {
        within.collect()
    };
    let places = std::iter::once((path, None))
        .chain(others.into_iter().filter(|(path, _)| is_pending(path)));
    let of_place = |(path, server): (&Path, Option<&str>)| match durable::pending(path) {
        Ok(all) => all
            .iter()
            .map(|it| {
                server
                    .iter()
                    .fold(interruption(it), |it, id| it.in_node(id))
            })
            .collect(),
        Err(error) => {
            let message = format!(
                "cannot read the files that an interrupted command left behind: {}",
                with_sources(&error)
            );
            vec![Finding::warning(FindingId::CommandUnfinished, message)]
        }
    };
    places.flat_map(of_place).collect()
}

fn interruption(pending: &Pending) -> Finding {
    let finding = match &pending.decided {
        Decided::Unknown if pending.is_trusted => Finding::error(
            FindingId::ReplacementInterrupted,
            "a command was interrupted while it was replacing the state, and its journal has been deleted",
        ),
        Decided::Unknown => {
            let message = format!(
                "a command of another user (uid {}) is still running or was interrupted, and its staging directory \
                 cannot be read",
                pending.uid
            );
            Finding::warning(FindingId::CommandUnfinished, message)
        }
        Decided::Entries(journal) => {
            let entries: Vec<&str> = journal
                .entries
                .iter()
                .map(|entry| entry.name.as_str())
                .collect();
            let message = format!(
                "a command was interrupted while it was replacing {}, so old and new state may be mixed",
                entries.join(", ")
            );
            Finding::error(FindingId::ReplacementInterrupted, message)
        }
        Decided::Nothing => Finding::warning(
            FindingId::CommandUnfinished,
            "this staging directory belongs to a command that is still running, or that was interrupted before or \
             after it replaced the state",
        ),
    };
    let hint = "run the interrupted command again. Every command that writes state cleans up this directory first";
    finding
        .in_file(
            &pending
                .stage
                .file_name()
                .unwrap_or_default()
                .to_string_lossy(),
        )
        .hint(hint)
}

/// Reports directories such as `n1/n1` beside other state: who copies `n1` to where an `n1` is
/// makes one, and so does an op-conductor whose storage directory is `n1`.
pub(in crate::verify) fn nested(path: &Path, servers: &Servers, findings: &mut Vec<Finding>) {
    findings.extend(beside(&servers.strays()));
    let real = path.canonicalize().unwrap_or_default();
    match servers.dirs() {
        [only] if servers.is_one() => {
            findings.extend(holds_state(&path.join(only.id())).then(|| too_deep(only.id())))
        }
        // A storage directory with the server's name is sound by itself.
        [only] if real.ends_with(only.id()) => {
            let around = parent(&real);
            let is_beside = names(around)
                .iter()
                .any(|id| id != only.id() && holds_state(&around.join(id)));
            findings.extend(is_beside.then(|| too_deep(only.id())));
        }
        _ => {
            let ids = names(path)
                .into_iter()
                .filter(|id| holds_state(&path.join(id).join(id)));
            findings.extend(ids.map(|id| too_deep(&id)));
        }
    }
}

fn beside(names: &[String]) -> Option<Finding> {
    let names = names.join(", ");
    let message = format!(
        "op-conductor ignores these Raft files because they are outside any server directory: {names}. They may have \
         been copied from a server's directory, for example by `rsync -a ID/ .`"
    );
    let hint = "check that all servers pass `verify`, and then move these files away";
    (!names.is_empty())
        .then(|| Finding::warning(FindingId::FilesOutsideServerDirectory, message).hint(hint))
}

fn holds_state(path: &Path) -> bool {
    has_state(path).unwrap_or_default()
}

/// The names in a directory, without hidden ones.
fn names(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| !name.starts_with('.'))
        .collect()
}

fn too_deep(id: &str) -> Finding {
    let message = format!(
        "the nested directory {id}/{id} contains Raft state, which op-conductor ignores unless its storage directory \
         is {id}"
    );
    let hint = "if --raft.storage.dir is the parent of the outer directory and the nested state is the correct one, stop \
         op-conductor and move that state up one level";
    Finding::warning(FindingId::NestedDirectory, message)
        .in_node(id)
        .hint(hint)
}

/// Reports members whose directories are beside those of `servers` without any state, as where a
/// volume isn't mounted, in place of what `findings` say of absent members. Who is no member yet
/// has an empty directory until the leader sends it the log.
pub(in crate::verify) fn unmounted(
    servers: &Servers,
    nodes: &[Node],
    members: &Configuration,
    findings: &mut Vec<Finding>,
) {
    if servers.is_one() {
        return;
    }
    let known: HashSet<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let absent = members
        .servers
        .iter()
        .map(|server| server.id.as_str())
        .filter(|id| !known.contains(id));
    let found: Vec<Finding> = absent
        .filter_map(|id| Some(without_state(&servers.root().join(id))?.in_node(id)))
        .collect();
    let is_found = |it: &Finding| {
        it.is(FindingId::MembersNotChecked)
            && found.iter().any(|found| found.place.node == it.place.node)
    };
    findings.retain(|finding| !is_found(finding));
    findings.extend(found);
}

/// Reports what is in the place of a server's directory, when that has no state; none when nothing
/// is there.
fn without_state(path: &Path) -> Option<Finding> {
    let is_link = path.symlink_metadata().ok()?.is_symlink();
    let (id, what) = match path.metadata() {
        Err(_) if is_link => {
            let target = fs::read_link(path).unwrap_or_default();
            (
                FindingId::DanglingSymlink,
                format!(
                    "the server's directory is a symbolic link to {}, which does not exist",
                    target.display()
                ),
            )
        }
        Err(_) => return None,
        Ok(metadata) if !metadata.is_dir() => (
            FindingId::MemberDirectoryEmpty,
            "the server's path is not a directory".to_owned(),
        ),
        Ok(_) if is_empty(path) => (
            FindingId::MemberDirectoryEmpty,
            "the server's directory is empty".to_owned(),
        ),
        Ok(_) => (
            FindingId::MemberDirectoryEmpty,
            "the server's directory contains no Raft files".to_owned(),
        ),
    };
    let consequence = if path.is_dir() {
        "would start without its votes and log entries"
    } else {
        "cannot start on this path"
    };
    let message =
        format!("{what}, possibly because a volume is not mounted. op-conductor {consequence}");
    let hint = "mount the volume before you start op-conductor. If the server runs on another host, remove this path";
    Some(Finding::error(id, message).hint(hint))
}

/// Entries at the end of a log in which its last block is looked for: the log is not read again.
const MOST_AFTER_BLOCK: u64 = 1_000;

/// Reports servers that would go on from an older block than they had, or from none: a restore, a
/// recovery or `generate` was forced, or meant for another one.
pub(in crate::verify) fn replaced(servers: &Servers, nodes: &[Node], findings: &mut Vec<Finding>) {
    for node in servers
        .dirs()
        .iter()
        .filter_map(|dir| nodes.iter().find(|node| node.path == dir.path()))
    {
        let Some((had, path)) = replaced_state(node) else {
            continue;
        };
        let now = node.head.map(|stored| stored.head);
        // A chain that began again has later blocks with lower numbers.
        if now.is_some_and(|now| had.number <= now.number || had.timestamp <= now.timestamp) {
            continue;
        }
        let message = format!(
            "the current state {}, but the replaced state in {} has block {}. Committed blocks will be lost if this \
             server helps to elect a leader that lacks them",
            now.map_or_else(
                || "has no readable block".to_owned(),
                |now| format!("ends at block {}", now.number)
            ),
            path.display(),
            had.number
        );
        let hint = "start this server only if you rolled back all servers on purpose. Otherwise, put the replaced state \
             back, or remove and re-add the server with an empty directory";
        findings.push(
            Finding::warning(FindingId::NewerStateReplaced, message)
                .in_node(&node.id)
                .hint(hint),
        );
    }
}

/// The newest state that was replaced in the place of this server's: its last block, and its
/// directory.
pub(crate) fn replaced_state(node: &Node) -> Option<(Head, PathBuf)> {
    let own = if node.path.file_name().is_some() {
        node.path.clone()
    } else {
        std::path::absolute(&node.path).ok()?
    };
    let root = parent(&own);
    // A mounted volume keeps it inside.
    let beside = replaced_in(root)
        .into_iter()
        .map(|kept| root.join(kept).join(&node.id));
    let inside = replaced_in(&node.path)
        .into_iter()
        .map(|kept| node.path.join(kept));
    let newest = beside
        .chain(inside)
        .filter_map(|path| Some((last_block(&path)?, path)));
    newest.max_by_key(|(head, _)| head.timestamp)
}

/// The last block of a server's directory.
fn last_block(path: &Path) -> Option<Head> {
    let in_log = || {
        let (_, last) = Entries::open(path, Index(0)).ok()?.bounds().ok()??;
        let among = |count| {
            Entries::open(path, Index(last.0.saturating_sub(count)))
                .ok()?
                .last_block()
                .ok()?
        };
        // Nearly always one of the last few is a block.
        [10, MOST_AFTER_BLOCK].into_iter().find_map(among)
    };
    in_log().or_else(|| {
        heads_of_snapshots(path)
            .ok()?
            .first()
            .map(|stored| stored.head)
    })
}
