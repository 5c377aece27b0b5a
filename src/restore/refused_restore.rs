//! Decides what to do after a refused restore.

use std::path::{Path, PathBuf};
use std::slice;

use super::rewrite_members::NewNames;
use super::safety_checks::check_kept_addresses;
use super::{PreparedRestore, Rename, RestorePlan};
use crate::backup::{self, Catalog, Verification};
use crate::durable::parent;
use crate::payload::Fate;
use crate::report::FindingId;
use crate::state;
use crate::verify::{Report, Sequencing, verify_all};

/// The next step after a safety check has refused a restore.
#[derive(Debug)]
pub(crate) enum RestoreRemedy<'a> {
    /// Repair the server from the leader that its cluster still has.
    RepairFromLeader,
    /// The backup names another network than the destination.
    ChooseNetwork,
    /// The backup is of another chain than the current state. No command is suggested, because only
    /// the operator knows which chain to keep. The mapping keeps the destination's ids and addresses.
    ChooseChain(Option<&'a Rename>),
    /// The undo brings back later blocks, and is safe if all servers go back together.
    UndoEverywhere,
    /// The destination holds another cluster. Restore with this mapping to its ids and addresses.
    RestoreWithRename(&'a Rename),
    /// The restore could lose data, so restart the servers without it.
    Restart(RestartMethod),
    /// Read about the first safety check that failed.
    ExplainCheck,
}

/// A way to restart the servers without the refused restore.
#[derive(Debug)]
pub(crate) enum RestartMethod {
    /// Repair the one server from the rest of its cluster.
    RepairServer,
    /// Start on the current state, which is healthy.
    StartUnchanged,
    /// Find out why the current state cannot be verified.
    InspectCurrentState,
    RecoverFromCurrentState,
    /// Recover from the current state and from the backup or undo point, which has a higher block.
    RecoverFromBoth,
    /// Recover from the backup that was to be restored.
    RecoverFromBackup,
    /// Recover from these backups, which each hold different servers.
    RecoverFromServerBackups(Vec<PathBuf>),
}

/// Chooses the next step for a refused restore. This may verify the current state.
pub(crate) fn choose_restore_remedy(refused: &PreparedRestore) -> RestoreRemedy<'_> {
    let plan = &refused.plan;
    let discards_blocks =
        refused.block_fate.is_discarded() && plan.is_refused_by(FindingId::RestoreLosesEntries);
    let is_other_chain =
        refused.block_fate == Fate::OtherChain || refused.suggested_rename.is_some();
    if plan.is_refused_by(FindingId::RestoreClusterHasLeader) {
        RestoreRemedy::RepairFromLeader
    } else if plan.is_refused_by(FindingId::RestoreOtherNetwork) {
        RestoreRemedy::ChooseNetwork
    } else if discards_blocks && is_other_chain {
        RestoreRemedy::ChooseChain(refused.suggested_rename.as_ref())
    } else if let Some(rename) = &refused.suggested_rename {
        RestoreRemedy::RestoreWithRename(rename)
    } else if refused.reverses_mistake
        && !refused.block_fate.is_discarded()
        && plan.is_refused_only_for_rollback()
    {
        RestoreRemedy::UndoEverywhere
    } else if plan.is_refused_for_data_loss() {
        RestoreRemedy::Restart(choose_restart_method(plan))
    } else {
        RestoreRemedy::ExplainCheck
    }
}

/// Verifies the current state, and chooses how to restart the servers without the restore. Backups
/// are used only if the verification shows that no current log is readable.
pub(crate) fn choose_restart_method(plan: &RestorePlan) -> RestartMethod {
    let report = match verify_all(&[plan.root.as_path()], None, &()) {
        Ok(report) => report,
        Err(state::Error::NoState { .. }) => return choose_backups_to_recover(plan),
        Err(_) => return RestartMethod::InspectCurrentState,
    };
    if plan.is_refused_by(FindingId::RestoreSingleServer) && !report.nodes.is_empty() {
        RestartMethod::RepairServer
    } else if is_healthy(&report) {
        RestartMethod::StartUnchanged
    } else if report.nodes.iter().any(|node| node.known_log().is_some()) {
        if backup_has_higher_block(plan, &report) {
            RestartMethod::RecoverFromBoth
        } else {
            RestartMethod::RecoverFromCurrentState
        }
    } else {
        choose_backups_to_recover(plan)
    }
}

/// Returns whether the state that was to be restored has a higher block than every server in `report`.
fn backup_has_higher_block(plan: &RestorePlan, report: &Report) -> bool {
    let restored = plan.nodes.iter().filter_map(|node| node.head);
    let current = report.nodes.iter().filter_map(|node| node.head);
    restored.map(|head| head.number).max() > current.map(|stored| stored.head.number).max()
}

/// Returns whether the state has no errors, elects a leader, and is not known to keep that leader
/// from sequencing.
fn is_healthy(report: &Report) -> bool {
    let forecast = &report.forecast;
    report.counts().errors == 0
        && forecast.election.elects_checked_server()
        && matches!(
            &forecast.sequencing,
            Sequencing::Continues { .. } | Sequencing::UnknownHead
        )
}

/// Chooses a recovery from the plan's backup. If that holds a single server, the backups of the
/// other servers in the same directory are included.
fn choose_backups_to_recover(plan: &RestorePlan) -> RestartMethod {
    if plan.is_refused_by(FindingId::RestoreSingleServer)
        && let Ok(catalog) = Catalog::read(parent(&plan.backup))
        && let Ok(selection) = backup::select(
            &catalog,
            None,
            Some(&plan.backup),
            Verification::DuringSelection,
        )
        && selection.backups.len() > 1
    {
        return RestartMethod::RecoverFromServerBackups(selection.backups);
    }
    RestartMethod::RecoverFromBackup
}

/// Translates `rename` to the ids and new addresses that a recovery from `backups` must set.
///
/// Returns `None` if the operator must list the members: if ids change, if an input has no manifest,
/// or if a restore would reject the renaming, as it does a misspelled or a forgotten address.
pub(crate) fn new_addresses_by_id(
    backups: &[impl AsRef<Path>],
    rename: &Rename,
) -> Option<Vec<(String, String)>> {
    let members = backup::latest_members(backups)?;
    if !rename.servers.is_empty()
        || rename.validate(slice::from_ref(&members)).is_err()
        || check_kept_addresses(&members, rename).is_some()
    {
        return None;
    }
    let addresses = members
        .servers
        .iter()
        .filter_map(|member| Some((member.id.clone(), rename.address(&member.address)?)));
    Some(addresses.collect())
}
