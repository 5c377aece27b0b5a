//! Arranges the steps of each kind of [`Repair`]. [`plan_repair`] is the entry point.

mod addresses;
mod backups;
mod cluster_file;
mod directories;
mod drain;
mod healthy_state;
mod host_problems;
mod membership;
mod mixed_clusters;
mod recovery;
mod recovery_dry_run;
mod rejoin;
#[cfg(test)]
mod tests;
mod undo;
mod unfinished_recovery;
mod unsafe_head;

pub(crate) use rejoin::plan_for_empty_directory;

use self::addresses::{Revert, UncommittedChange};
use super::step::{self, MoveReason, RepairStep, only_if};
use super::{Invocation, RepairContext, RepairPlan, condition, situation};
use crate::report::FindingId;
use crate::verify::{Cause, Prerequisite, Recommendation, Repair, Report, VolumeFault};

/// The repair that `verify` advises, and the harmless explanations to rule out before it.
pub(crate) struct Diagnosis {
    recommendation: Recommendation,
    /// Reasons why the servers themselves may be healthy, such as an incomplete copy.
    causes: Vec<Cause>,
}

impl Diagnosis {
    /// Diagnoses a report. This reads the servers' directories, so their paths must still be valid.
    pub(crate) fn new(report: &Report) -> Diagnosis {
        let recommendation = report.recommendation();
        let last_resort = recommendation
            .fallback
            .as_ref()
            .unwrap_or(&recommendation.repair);
        let causes = if last_resort.discards_state() {
            report.causes()
        } else {
            Vec::new()
        };
        Diagnosis {
            recommendation,
            causes,
        }
    }

    pub(crate) fn repair(&self) -> &Repair {
        &self.recommendation.repair
    }
}

/// Plans all steps for a report: first the undo of a mistaken replacement, then the checks for harmless
/// causes, then the repairs outside the Raft state, and last the repair of the state itself.
pub(crate) fn plan_repair(
    report: &Report,
    diagnosis: &Diagnosis,
    invocation: &Invocation<'_>,
) -> RepairPlan {
    let members = report.configuration();
    let context = RepairContext {
        report,
        invocation,
        input_dirs: invocation.command.state_dirs,
        nodes: &report.nodes,
        members: &members,
    };
    let recommendation = &diagnosis.recommendation;
    let state_repair = plan_state_repair(&recommendation.repair, &context);

    let mut situation = state_repair.situation;
    if matches!(recommendation.repair, Repair::Recover(_)) && report.may_have_unused_copies() {
        situation = situation.unless_copies_are_unused();
    }
    let mut steps = Vec::new();
    let is_volume_full = report
        .forecast
        .has_volume_fault(FindingId::CopyNotWritable, VolumeFault::Full);
    if is_volume_full {
        situation = situation.on_full_volume();
        steps.push(step::free_space().only_if(condition::runs_on_this_volume()));
    }
    let cause_checks = diagnosis.causes.iter().map(step::rule_out_cause);
    // Harmless causes need to be ruled out only before the repair that discards state.
    let mut fallback_steps = Vec::new();
    if let Some(fallback) = &recommendation.fallback {
        fallback_steps.extend(cause_checks);
        fallback_steps.extend(plan_state_repair(fallback, &context).steps);
    } else {
        steps.extend(cause_checks);
    }
    for prerequisite in &recommendation.prerequisites {
        steps.extend(prerequisite_steps(prerequisite, &context));
    }
    steps.extend(state_repair.steps);
    steps.extend(only_if(&condition::salvage_reports_loss(), fallback_steps));
    if !recommendation.unresolved.is_empty() {
        steps.push(step::verify_unresolved(&recommendation.unresolved));
    }
    let plan = RepairPlan::new(situation, drain::guard_stops(steps, &context));
    let plan = undo::offer_undo(plan, &context);
    if invocation.has_backup {
        return backups::without_changes(plan);
    }
    plan
}

/// Returns the steps for a repair outside the members' Raft state.
fn prerequisite_steps(prerequisite: &Prerequisite, context: &RepairContext<'_>) -> Vec<RepairStep> {
    match prerequisite {
        Prerequisite::FixVolume => host_problems::fix_volumes(context),
        Prerequisite::FixPermissions => host_problems::fix_permissions(context),
        Prerequisite::RemoveHazards => host_problems::remove_hazards(context),
        Prerequisite::ChangeRelease { readers } => vec![step::switch_release(readers)],
        Prerequisite::MoveAway { servers } => servers
            .iter()
            .map(|id| step::move_aside(&context.server_dir(id), MoveReason::CorruptNonMember))
            .collect(),
        Prerequisite::CatchUpClients { head } => {
            vec![unsafe_head::catch_up_clients(*head, context)]
        }
    }
}

/// Plans the steps that carry out `repair`, without its prerequisites.
fn plan_state_repair(repair: &Repair, context: &RepairContext<'_>) -> RepairPlan {
    // These repairs assume from the files that no leader can be kept. A leader that has responded
    // disproves that, and can correct the addresses without a halt.
    if matches!(repair, Repair::ChangeAddresses { .. } | Repair::Recover(_))
        && let Some(plan) = addresses::plan_addresses_by_running_leader(context)
    {
        return plan;
    }

    match repair {
        // The state has no errors.
        Repair::NotNeeded { newest, unchecked } => {
            healthy_state::plan_without_findings(newest.as_ref(), unchecked, context)
        }
        Repair::ReadWarnings(warnings) => healthy_state::plan_for_warnings(warnings, context),
        Repair::NotNeededOnThisHost {
            server,
            others,
            has_warnings,
        } => healthy_state::plan_for_single_server(server, others, *has_warnings, context),
        Repair::VerifyOtherServers { unchecked } => {
            healthy_state::plan_check_remaining_servers(unchecked, context)
        }
        Repair::MatchExpected => healthy_state::plan_match_expected(context),
        Repair::CheckRunningCluster { server, leftovers } => RepairPlan::new(
            situation::possible_leftovers(server, leftovers),
            vec![step::check_block_production(server)],
        ),

        // The problem is outside the state.
        Repair::VerifyWithReadAccess { servers } => host_problems::plan_unreadable_files(servers),
        Repair::MountVolumes { servers } => host_problems::plan_mount_volumes(servers, context),
        Repair::FixPermissions => {
            host_problems::plan_start_fixes(host_problems::fix_permissions(context), context)
        }
        Repair::FixVolume => {
            host_problems::plan_start_fixes(host_problems::fix_volumes(context), context)
        }
        Repair::RemoveHazards => host_problems::plan_remove_hazards(context),
        Repair::ReplaceBackup => host_problems::plan_new_backup(context),
        Repair::ChangeRelease { readers } => RepairPlan::new(
            situation::unsupported_payload(),
            vec![step::run_release(readers)],
        ),
        Repair::KeepUnsupportedStore { servers } => RepairPlan::new(
            situation::unsupported_store(servers),
            vec![step::keep_unsupported_store()],
        ),

        // Files must be moved, renamed or rewritten.
        Repair::FinishReplacement {
            any_command_completes_it,
        } => {
            let finish = if *any_command_completes_it {
                step::finish_replacement(context.writable_state_dir().as_deref())
            } else {
                step::repeat_interrupted_command()
            };
            directories::plan_finish_replacement(finish, context)
        }
        Repair::MoveNonMembersAside { servers } => {
            directories::plan_move_non_members(servers, context)
        }
        Repair::Salvage { servers } => directories::plan_salvage(servers, context),
        Repair::FixFiles { finding, servers } => {
            directories::plan_file_fix(*finding, servers, context)
        }
        Repair::RenameCopies {
            directories: copies,
            members,
        } => directories::plan_rename_copies(copies, members, context),

        // Some servers must be removed and re-added.
        Repair::Rejoin {
            servers,
            intact,
            shared,
            ..
        } => rejoin::plan_rejoin(servers, intact, shared, context),
        Repair::RejoinWithUnchecked(cluster) => {
            rejoin::plan_rejoin_with_unchecked(cluster, context)
        }
        Repair::RejoinOrSalvage {
            servers,
            corrupt,
            may_be_new,
        } => {
            let situation = if *may_be_new {
                situation::no_log_entries(servers)
            } else {
                situation::members_are_unknown(servers)
            };
            RepairPlan::new(
                situation,
                rejoin::rejoin_unknown_cluster(servers, corrupt, context),
            )
        }
        Repair::SeparateClusters { foreign, .. } => {
            mixed_clusters::plan_separate_clusters(foreign, context)
        }

        // The addresses or the unsafe head are wrong.
        Repair::ChangeAddresses {
            unreachable,
            leader_can_commit: true,
            unchecked,
            ..
        } => addresses::plan_addresses_by_leader(unreachable, unchecked, context),
        Repair::ChangeAddresses {
            unreachable,
            unchecked,
            ..
        } => addresses::plan_addresses_by_recovery(unreachable, unchecked, context),
        Repair::ResolveMembershipChange {
            index,
            server,
            awaited,
            cut_from,
        } => {
            let revert = if cut_from.is_empty() {
                Revert::Recover
            } else {
                Revert::CutLogs {
                    index: *index,
                    holders: cut_from,
                }
            };
            let change = UncommittedChange {
                server,
                awaited_voters: awaited,
                revert,
            };
            addresses::plan_uncommitted_change(&change, context)
        }
        Repair::AlignHead {
            stored,
            clients_can_catch_up,
            unchecked,
        } => match *stored {
            None if *clients_can_catch_up => unsafe_head::plan_clients_behind_unknown_head(),
            None => unsafe_head::plan_missing_head(unchecked, context),
            Some(head) if *clients_can_catch_up => {
                unsafe_head::plan_lagging_clients(head, unchecked, context)
            }
            Some(head) => unsafe_head::plan_abandoned_head(head, unchecked, context),
        },

        // All servers need new state.
        Repair::Regenerate {
            servers,
            leader,
            has_head,
        } => RepairPlan::new(
            situation::never_committed(),
            vec![step::regenerate(
                servers,
                leader,
                *has_head,
                &recovery::generate_target(context),
            )],
        ),
        Repair::RestoreAll { unchanged, renamed } => {
            mixed_clusters::plan_restore_all(unchanged, renamed, context)
        }
        Repair::FinishRecovery { recovered, others } => {
            unfinished_recovery::plan_finish_recovery(recovered, others, context)
        }
        Repair::ApplyPlan {
            servers,
            not_in_plan,
        } => unfinished_recovery::plan_expected_recovery(servers, not_in_plan, context),
        Repair::DiscardPlan { servers } => RepairPlan::new(
            situation::plan_is_outdated(servers),
            vec![step::discard_plan(&context.invocation.command)],
        ),
        Repair::Recover(loss) => recovery::plan_quorum_recovery(loss, context),
    }
}
