//! Checks against the running cluster and its clients whether a plan may be applied.

use std::path::{Path, PathBuf};

use super::ApplyOptions;
use super::applied_state::{AppliedState, applied_state};
use crate::clients::{
    ObservedClient, check_server_ids, find_local_clients, observe, observe_branches,
    require_bare_answer,
};
use crate::cluster::find_member_id;
use crate::durable::{Presence, presence};
use crate::other_leader::find_other_leader;
use crate::payload::Head;
use crate::recover::Error;
use crate::recover::checks::client_checks::check_clients_for_apply;
use crate::recover::plan_file::PlanFile;
use crate::report::{Finding, FindingId, apply_allow_list};
use crate::state::{CheckLevel, Node, StateDir, is_server};

/// The ids of the safety checks that refuse to apply a plan unless they are overridden.
pub(crate) const APPLY_GUARDS: [&str; 3] = [
    FindingId::RestoreClusterHasLeader.code(),
    FindingId::RestoreOtherNetwork.code(),
    FindingId::RecoveryDiscardsClientBlocks.code(),
];

/// Runs those checks that `options` ask for, and returns their warnings and notes.
///
/// # Errors
/// Refuses to replace a server's state while its cluster has a leader (GUARD-013), or if that
/// discards the blocks of a client (RECOVER-016).
pub(super) fn run_live_checks(
    plan: &PlanFile,
    directory: &Path,
    options: &ApplyOptions<'_>,
) -> Result<Vec<Finding>, Error> {
    let checks_clients = options.check_local_clients || !options.clients.is_empty();
    if !options.check_leader && !checks_clients {
        return Ok(Vec::new());
    }

    // A server that already has the plan is not written. Its cluster is expected to have a leader
    // and later blocks, so repeating the call must not be refused for that.
    let pending_dirs = pending_directories(plan, directory, options.only);
    let pending_dirs: Vec<&Path> = pending_dirs.iter().map(PathBuf::as_path).collect();
    if pending_dirs.is_empty() {
        return Ok(Vec::new());
    }

    let leader = if options.check_leader {
        find_other_leader(&pending_dirs, &plan.members)
    } else {
        None
    };
    let mut findings = Vec::new();
    if checks_clients {
        let head = plan.head.decode()?;
        let clients = query_clients(plan, &pending_dirs, &head, options)?;
        let leader_id = leader.as_ref().map(|leader| leader.leader_id.as_str());
        findings.extend(check_clients_for_apply(&clients, &head, leader_id));
    }
    findings.extend(leader.map(|leader| leader.to_finding()));
    refuse_unless_allowed(findings, options.allow)
}

/// Returns `findings` with the overridden checks as warnings, or fails if a check is not overridden.
pub(super) fn refuse_unless_allowed(
    mut findings: Vec<Finding>,
    allow: &[String],
) -> Result<Vec<Finding>, Error> {
    let refused_by = apply_allow_list(&mut findings, allow, |finding| {
        APPLY_GUARDS.contains(&finding.id)
    });
    if !refused_by.is_empty() {
        return Err(Error::Refused {
            refused_by,
            findings,
        });
    }
    Ok(findings)
}

/// Queries the clients in `options`, and the local client of each server in `dirs`.
fn query_clients(
    plan: &PlanFile,
    dirs: &[&Path],
    head: &Head,
    options: &ApplyOptions<'_>,
) -> Result<Vec<ObservedClient>, Error> {
    // The client of any former member still counts.
    let mut known = [&plan.members[..], &plan.members_before].concat();
    for input in &plan.inputs {
        known.extend(input.facts.members().unwrap_or_default().servers);
    }
    check_server_ids(
        options.clients,
        known.iter().map(|server| server.id.as_str()),
    )?;

    let mut addresses = options.clients.to_vec();
    if options.check_local_clients {
        addresses.extend(find_local_clients(dirs));
    }
    let mut clients = observe(&addresses);
    require_bare_answer(&clients)?;
    observe_branches(&mut clients, &head.into());
    Ok(clients)
}

/// Returns the server directories in `directory` that applying the plan would write. With `only`,
/// just that server is considered.
fn pending_directories(plan: &PlanFile, directory: &Path, only: Option<&str>) -> Vec<PathBuf> {
    let mut ids = plan.ids();
    if let Some(only) = only {
        let id = find_member_id(only, ids.iter().map(String::as_str)).unwrap_or(only);
        ids = vec![id.to_owned()];
    }
    ids.iter()
        .map(|id| (id, server_directory(directory, id)))
        .filter(|(id, dir)| !is_plan_applied(plan, id, dir))
        .map(|(_, dir)| dir)
        .collect()
}

/// Returns the directory of the server `id`, which is either `directory` itself or a subdirectory.
fn server_directory(directory: &Path, id: &str) -> PathBuf {
    let subdirectory = directory.join(id);
    let is_named_after_server =
        directory.ends_with(id) && matches!(presence(&subdirectory), Ok(Presence::Absent));
    if is_named_after_server || matches!(is_server(directory), Ok(true)) {
        directory.to_owned()
    } else {
        subdirectory
    }
}

/// Returns whether the server in `directory` has the planned state, or was started from it.
fn is_plan_applied(plan: &PlanFile, id: &str, directory: &Path) -> bool {
    let Ok(mut node) = Node::load(&StateDir::new(directory), CheckLevel::Content) else {
        return false;
    };
    node.id = id.to_owned();
    matches!(
        applied_state(plan, &node),
        Ok(AppliedState::Planned | AppliedState::UsedSincePlan)
    )
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::raft::LOG_FILE;

    #[test]
    fn destination_is_the_server_only_if_it_has_its_name_or_its_files() {
        let root = tempfile::tempdir().unwrap();
        let [storage, named, volume] =
            ["storage", "a", "volume"].map(|name| root.path().join(name));
        for directory in [&storage, &named, &volume] {
            fs::create_dir(directory).unwrap();
        }
        fs::write(volume.join(LOG_FILE), "").unwrap();

        assert_eq!(server_directory(&storage, "a"), storage.join("a"));
        assert_eq!(server_directory(&named, "a"), named);
        assert_eq!(server_directory(&volume, "a"), volume);
        // The storage directory can have the name of its server.
        fs::create_dir(named.join("a")).unwrap();
        assert_eq!(server_directory(&named, "a"), named.join("a"));
    }
}
