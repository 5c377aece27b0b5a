//! State that a replacement kept, on its way back to where it was.

use std::path::Path;
use std::time::SystemTime;

use super::{RestorePlan, guard};
use crate::durable::{REPLACED_PREFIX, parent, time_in_name};
use crate::state::{Depth, Node, Places, StateDir};

/// Whether `path` is named as what a replacement kept.
pub(crate) fn is_replaced(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(REPLACED_PREFIX.as_bytes()))
}

/// Whether `kept` is what a replacement kept in the directory `root`.
pub(super) fn is_of(kept: &Path, root: &Path) -> bool {
    is_replaced(kept) && parent(kept).canonicalize().is_ok_and(|own| root.canonicalize().is_ok_and(|root| root == own))
}

/// Whether only databases of the server `name` were replaced, as by `compact`, `salvage` and `log cut`: then the rest of its state is still
/// in its place. op-conductor makes snapshots/ when it starts, and none of these makes a log longer.
pub(super) fn is_part(kept: &Path, places: &Places, name: &str) -> bool {
    let old = StateDir::new(kept.join(places.path(name, "")));
    let last = |dir: &StateDir| Node::look(dir, Depth::Content).ok()?.known_log()?.last;
    !old.snapshots_path().exists() && last(&old).is_none_or(|end| last(&places.dir(name)) <= Some(end))
}

/// An undo loses nothing until the new state has run: then no guard about going back counts. After that it is refused.
pub(super) fn judge(plan: &mut RestorePlan) {
    // After a later replacement the files' times say nothing of a run: then all guards count.
    let mut beside = plan.root.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    if beside.any(|other| is_replaced(&other) && changed(&other) > changed(&plan.backup)) {
        return;
    }
    let ran = plan.nodes.iter().filter(|node| has_run_since(&StateDir::new(&node.directory), &plan.backup));
    // Somebody may have removed one of the kept databases.
    let is_whole =
        plan.files.iter().all(|file| file.after.is_some() || file.path.extension().is_none_or(|it| it != "db"));
    match ran.map(|node| node.id.as_str()).collect::<Vec<_>>().as_slice() {
        [] => plan.findings.retain(|finding| !is_whole || !finding.is_any(&guard::OF_BACKUPS)),
        ran => plan.findings.push(guard::ran_since(ran)),
    }
}

fn changed(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|it| it.modified()).ok()
}

/// raft writes its term at each start, and the directory `kept` was last changed when the old state came into it. A copy of the
/// volume may have other times: there the entries say it.
fn has_run_since(dir: &StateDir, kept: &Path) -> bool {
    let named = kept.file_name().and_then(|name| time_in_name(name.to_str()?.strip_prefix(REPLACED_PREFIX)?));
    let appended = Node::look(dir, Depth::Content).ok().and_then(|node| node.log.times).map(|(_, last)| last);
    [dir.log_path(), dir.stable_path()].iter().any(|path| changed(path) > changed(kept))
        || appended.map(jiff::Timestamp::as_second) > named.map(jiff::Timestamp::as_second)
}
