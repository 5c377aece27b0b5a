//! Findings about the directories around the state: interrupted calls, state that op-conductor doesn't look at, volumes that aren't mounted,
//! and newer state that was replaced.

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
pub(super) fn is_pending(path: &Path) -> bool {
    durable::pending(path).is_ok_and(|pending| !pending.is_empty())
}

/// Reports what interrupted calls left where these servers are; the next command that writes there settles it.
pub(super) fn interruptions(path: &Path, servers: &Servers) -> Vec<Finding> {
    // The files of a server that has a volume of its own are replaced within that.
    let within = servers.dirs().iter().map(|it| (it.path(), Some(it.id())));
    let others = if servers.is_one() { vec![(servers.root(), None)] } else { within.collect() };
    let places = std::iter::once((path, None)).chain(others.into_iter().filter(|(path, _)| is_pending(path)));
    let of_place = |(path, server): (&Path, Option<&str>)| match durable::pending(path) {
        Ok(all) => all.iter().map(|it| server.iter().fold(interruption(it), |it, id| it.in_node(id))).collect(),
        Err(error) => {
            let message = format!("what an interrupted call left behind can't be read: {}", with_sources(&error));
            vec![Finding::warning(FindingId::CommandUnfinished, message)]
        }
    };
    places.flat_map(of_place).collect()
}

fn interruption(pending: &Pending) -> Finding {
    let half = |rest: &str| {
        Finding::error(FindingId::ReplacementInterrupted, format!("a replacement was interrupted half-way{rest}"))
    };
    let unsure = |rest: &str| Finding::warning(FindingId::CommandUnfinished, format!("a command {rest}"));
    let finding = match &pending.decided {
        Decided::Unknown if pending.is_trusted => half(", and its journal was removed"),
        Decided::Unknown => unsure(&format!(
            "of another user ({}) is running or was interrupted, and its staging directory can't be read",
            pending.uid
        )),
        Decided::Entries(journal) => {
            let entries: Vec<&str> = journal.entries.iter().map(|entry| entry.name.as_str()).collect();
            half(&format!(": some of {} may be old and some new", entries.join(", ")))
        }
        Decided::Nothing => {
            unsure("was interrupted before it changed anything or after it changed all, or is still running")
        }
    };
    let hint = "run the interrupted command again, or any command that writes: it cleans this up first";
    finding.in_file(&pending.stage.file_name().unwrap_or_default().to_string_lossy()).hint(hint)
}

/// Reports directories such as `n1/n1` beside other state: who copies `n1` to where an `n1` is makes one, and so does an op-conductor
/// whose storage directory is `n1`.
pub(super) fn nested(path: &Path, servers: &Servers, findings: &mut Vec<Finding>) {
    findings.extend(beside(&servers.strays()));
    let real = path.canonicalize().unwrap_or_default();
    match servers.dirs() {
        [only] if servers.is_one() => findings.extend(holds_state(&path.join(only.id())).then(|| too_deep(only.id()))),
        // A storage directory with the server's name is sound by itself.
        [only] if real.ends_with(only.id()) => {
            let around = parent(&real);
            let is_beside = names(around).iter().any(|id| id != only.id() && holds_state(&around.join(id)));
            findings.extend(is_beside.then(|| too_deep(only.id())));
        }
        _ => {
            let ids = names(path).into_iter().filter(|id| holds_state(&path.join(id).join(id)));
            findings.extend(ids.map(|id| too_deep(&id)));
        }
    }
}

fn beside(names: &[String]) -> Option<Finding> {
    let names = names.join(", ");
    let message = format!(
        "beside the servers' directories, where op-conductor never looks: {names}. They may be a copy of one server's, as `rsync -a ID/ .` makes it"
    );
    let hint = "once all servers are sound without them, move them away";
    (!names.is_empty()).then(|| Finding::warning(FindingId::FilesOutsideServerDirectory, message).hint(hint))
}

fn holds_state(path: &Path) -> bool {
    has_state(path).unwrap_or_default()
}

/// The names in a directory, without hidden ones.
fn names(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).filter(|name| !name.starts_with('.')).collect()
}

fn too_deep(id: &str) -> Finding {
    let message = format!(
        "there is state in {id}/{id}: op-conductor uses it only if {id} is its storage directory, and else what is beside it, or nothing"
    );
    let hint = "see --raft.storage.dir; only if it is the directory around both, and the inner state is meant, stop op-conductor and move that one level up";
    Finding::warning(FindingId::NestedDirectory, message).in_node(id).hint(hint)
}

/// Reports members whose directories are beside those of `servers` without any state, as where a volume isn't mounted, in place of what `findings` say of absent members. Who is no member yet has an
/// empty directory until the leader sends it the log.
pub(super) fn unmounted(servers: &Servers, nodes: &[Node], members: &Configuration, findings: &mut Vec<Finding>) {
    if servers.is_one() {
        return;
    }
    let known: HashSet<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let absent = members.servers.iter().map(|server| server.id.as_str()).filter(|id| !known.contains(id));
    let found: Vec<Finding> =
        absent.filter_map(|id| Some(without_state(&servers.root().join(id))?.in_node(id))).collect();
    let is_found = |it: &Finding| {
        it.is(FindingId::MembersNotChecked) && found.iter().any(|found| found.place.node == it.place.node)
    };
    findings.retain(|finding| !is_found(finding));
    findings.extend(found);
}

/// Reports what is in the place of a server's directory, when that has no state; none when nothing is there.
fn without_state(path: &Path) -> Option<Finding> {
    let is_link = path.symlink_metadata().ok()?.is_symlink();
    let (id, what) = match path.metadata() {
        Err(_) if is_link => {
            let target = fs::read_link(path).unwrap_or_default();
            (
                FindingId::DanglingSymlink,
                format!("the directory is a symbolic link to {}, which isn't there", target.display()),
            )
        }
        Err(_) => return None,
        Ok(metadata) if !metadata.is_dir() => (FindingId::MemberDirectoryEmpty, "it is not a directory".to_owned()),
        Ok(_) if is_empty(path) => (FindingId::MemberDirectoryEmpty, "the directory is empty".to_owned()),
        Ok(_) => (FindingId::MemberDirectoryEmpty, "the directory has none of raft's files".to_owned()),
    };
    let consequence = match path.is_dir() {
        true => "would start there as a new server, which has forgotten its votes and entries",
        false => "can't start there",
    };
    let message = format!("{what}: is a volume not mounted? op-conductor {consequence}");
    let hint = "mount the volume before the start; if the server runs on another machine, remove what is here";
    Some(Finding::error(id, message).hint(hint))
}

/// Entries at the end of a log in which its last block is looked for: the log is not read again.
const MOST_AFTER_BLOCK: u64 = 1_000;

/// Reports servers that would go on from an older block than they had, or from none: a restore, a recovery or `generate` was forced, or
/// meant for another one.
pub(super) fn replaced(servers: &Servers, nodes: &[Node], findings: &mut Vec<Finding>) {
    for node in servers.dirs().iter().filter_map(|dir| nodes.iter().find(|node| node.path == dir.path())) {
        let Some((had, path)) = replaced_state(node) else { continue };
        let now = node.head.map(|stored| stored.head);
        // A chain that began again has later blocks with lower numbers.
        if now.is_some_and(|now| had.number <= now.number || had.timestamp <= now.timestamp) {
            continue;
        }
        let message = format!(
            "its state {}, and what it replaced in {} had block {}: what was confirmed since is lost if this server helps to elect a leader without it",
            now.map_or_else(|| "has no block".to_owned(), |now| format!("ends with block {}", now.number)),
            path.display(),
            had.number
        );
        let hint = "start it only if all servers were set back on purpose; else put that state back, or add this server again with an empty directory";
        findings.push(Finding::warning(FindingId::NewerStateReplaced, message).in_node(&node.id).hint(hint));
    }
}

/// The newest state that was replaced in the place of this server's: its last block, and its directory.
pub(crate) fn replaced_state(node: &Node) -> Option<(Head, PathBuf)> {
    let own = if node.path.file_name().is_some() { node.path.clone() } else { std::path::absolute(&node.path).ok()? };
    let root = parent(&own);
    // A mounted volume keeps it inside.
    let beside = replaced_in(root).into_iter().map(|kept| root.join(kept).join(&node.id));
    let inside = replaced_in(&node.path).into_iter().map(|kept| node.path.join(kept));
    let newest = beside.chain(inside).filter_map(|path| Some((last_block(&path)?, path)));
    newest.max_by_key(|(head, _)| head.timestamp)
}

/// The last block of a server's directory.
fn last_block(path: &Path) -> Option<Head> {
    let in_log = || {
        let (_, last) = Entries::open(path, Index(0)).ok()?.bounds().ok()??;
        let among = |count| Entries::open(path, Index(last.0.saturating_sub(count))).ok()?.last_block().ok()?;
        // Nearly always one of the last few is a block.
        [10, MOST_AFTER_BLOCK].into_iter().find_map(among)
    };
    in_log().or_else(|| heads_of_snapshots(path).ok()?.first().map(|stored| stored.head))
}
