//! Plans repairs for directories and files that have the wrong name, place or size.

use super::cluster_file::plan_move_cluster_file;
use super::host_problems::{follow_hints, plan_start_fixes};
use super::membership::add_server;
use crate::cli::repair::step::{
    self, AddPurpose, MemberAddress, MoveReason, RepairStep, ServerDir,
};
use crate::cli::repair::{RepairContext, RepairPlan, condition, situation};
use crate::raft::{LogId, Server};
use crate::report::FindingId;
use crate::state::Node;
use crate::verify::{UncheckedMembers, is_named_after};

/// Plans to complete a replacement of state that was interrupted, with the `finish` step.
pub(super) fn plan_finish_replacement(
    finish: RepairStep,
    context: &RepairContext<'_>,
) -> RepairPlan {
    let steps = vec![finish, context.verify_again()];
    RepairPlan::new(situation::replacement_was_interrupted(), steps)
}

/// Plans to move away directories that belong to no member, and are the only ones with errors.
pub(super) fn plan_move_non_members(servers: &[String], context: &RepairContext<'_>) -> RepairPlan {
    let steps = fix_each_and_verify(servers, context, |dir| {
        step::move_aside(dir, MoveReason::Unusable)
    });
    RepairPlan::new(situation::errors_are_only_in_non_members(servers), steps)
}

/// Plans to rebuild corrupt databases whose content is intact.
pub(super) fn plan_salvage(servers: &[String], context: &RepairContext<'_>) -> RepairPlan {
    let steps = fix_each_and_verify(servers, context, step::salvage_in_place);
    RepairPlan::new(situation::corrupt_without_loss(servers), steps)
}

/// Plans the lossless fix for a kind of `finding` that the `servers` have.
pub(super) fn plan_file_fix(
    finding: FindingId,
    servers: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    match finding {
        FindingId::FileTooLong => RepairPlan::new(
            situation::too_large_to_map(servers),
            fix_each_and_verify(servers, context, step::compact),
        ),
        FindingId::DatabasesSwapped => RepairPlan::new(
            situation::databases_are_swapped(servers),
            fix_each_and_verify(servers, context, step::swap_databases),
        ),
        FindingId::NestedDirectory => RepairPlan::new(
            situation::state_is_nested(servers),
            fix_each_and_verify(servers, context, step::move_state_up),
        ),
        FindingId::FilesOutsideServerDirectory => {
            let mut steps = follow_hints(finding, context);
            steps.push(context.verify_again());
            RepairPlan::new(situation::state_may_be_misplaced(servers), steps)
        }
        FindingId::SnapshotsOfEarlierCluster => RepairPlan::new(
            situation::snapshots_are_stale(servers),
            fix_each_and_verify(servers, context, step::move_snapshots_aside),
        ),
        FindingId::ForeignState => plan_move_cluster_file(servers, context),
        FindingId::ServerIdMismatch => plan_correct_server_ids(servers, context),
        // The steps for another finding could do harm, so this one gets only its own hint.
        _ => plan_start_fixes(follow_hints(finding, context), context),
    }
}

/// Plans to correct the ids with which op-conductor was started, and to move aside the directories
/// of the wrong ids.
fn plan_correct_server_ids(servers: &[String], context: &RepairContext<'_>) -> RepairPlan {
    let mut steps = follow_hints(FindingId::ServerIdMismatch, context);
    steps.extend(fix_each_and_verify(servers, context, |dir| {
        step::move_aside(dir, MoveReason::WrongServerId)
    }));
    RepairPlan::new(situation::server_id_is_wrong(servers), steps)
}

/// Returns a step that applies `fix` for each of the `servers`, and a final one to verify again.
fn fix_each_and_verify(
    servers: &[String],
    context: &RepairContext<'_>,
    fix: impl Fn(&ServerDir) -> RepairStep,
) -> Vec<RepairStep> {
    let mut steps: Vec<RepairStep> = servers
        .iter()
        .map(|id| fix(&context.server_dir(id)))
        .collect();
    steps.push(context.verify_again());
    steps
}

/// Plans to rename `directories` that may be copies of the `members` that have no directory.
pub(super) fn plan_rename_copies(
    directories: &[String],
    members: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let mut steps = Vec::new();
    for directory in directories {
        steps.push(rename_or_ignore_copy(
            directory,
            directories,
            members,
            context,
        ));
    }
    // If the operator named the directory itself, that path no longer exists after the rename.
    if context.directly_named_node().is_none() {
        steps.push(context.verify_again());
    }

    let situation = situation::directories_are_misnamed(directories, members);
    RepairPlan::new(situation, steps)
}

/// Returns the step that renames a copy, or ignores it if a newer copy of the same member exists.
fn rename_or_ignore_copy(
    directory: &str,
    all_copies: &[String],
    members: &[String],
    context: &RepairContext<'_>,
) -> RepairStep {
    let member = member_suggested_by_name(directory, members);
    let newer_copy = all_copies.iter().find(|other| {
        let is_copy_of_same_member =
            member.is_some() && member_suggested_by_name(other, members) == member;
        is_copy_of_same_member && recency(other, context) > recency(directory, context)
    });
    if let Some(newer_copy) = newer_copy {
        return step::ignore_older_copy(directory, newer_copy);
    }

    step::rename_copy(&context.server_dir(directory), member)
        .only_if(condition::directory_is_copy(directory, member))
}

/// Returns the member after which `directory` is named, if there is exactly one.
fn member_suggested_by_name<'a>(directory: &str, members: &'a [String]) -> Option<&'a str> {
    let matches: Vec<&String> = members
        .iter()
        .filter(|id| is_named_after(directory, id))
        .collect();
    match matches[..] {
        [member] => Some(member),
        _ => None,
    }
}

/// The sort key of a copied directory. A later last log entry makes a copy newer, and the name
/// breaks ties.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Recency<'a> {
    last_entry: Option<LogId>,
    directory: &'a str,
}

/// Returns the key by which the copy in `directory` is compared with other copies.
fn recency<'a>(directory: &'a str, context: &RepairContext<'_>) -> Recency<'a> {
    Recency {
        last_entry: context.node(directory).map(Node::last_log_id),
        directory,
    }
}

/// Returns the steps for a directory that is named after no member.
///
/// The directory may belong to a server that is about to be added. It may also belong to a member
/// that runs, or was copied, under another name, because Raft does not verify a voter's id.
pub(super) fn handle_non_member(
    directory: &str,
    unchecked: &UncheckedMembers,
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    if context.node(directory).is_some_and(Node::is_empty) {
        return add_or_move_aside(directory, context);
    }

    let owner = likely_unchecked_owner(directory, unchecked)
        .or_else(|| member_with_unused_state(directory, context));
    match owner {
        Some(owner) => identify_and_rename(directory, &owner.id, context),
        None => vec![step::move_aside(
            &context.server_dir(directory),
            MoveReason::NotMember,
        )],
    }
}

/// Returns the steps for the empty state of a non-member: add server `id` if it is meant to join
/// the cluster, and otherwise move its directory aside.
fn add_or_move_aside(id: &str, context: &RepairContext<'_>) -> Vec<RepairStep> {
    let add = add_server(
        id,
        &MemberAddress::NotRecorded,
        AddPurpose::NewMember,
        context,
    );
    vec![
        step::move_aside_unless_joining(id),
        add.only_if(condition::adding_server(id)),
    ]
}

/// Returns the steps that find out whether `directory` belongs to `member`, and rename it if so.
fn identify_and_rename(
    directory: &str,
    member: &str,
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    // If a directory already has the member's name, it holds the state that was never used.
    let unused_dir = context
        .node(member)
        .map(|node| context.server_dir(&node.id));
    let identify = step::identify_directory(directory, member, unused_dir.as_ref());
    let rename =
        step::rename_and_restart(&context.server_dir(directory), member, unused_dir.as_ref());
    let belongs_to_member = condition::directory_belongs_to_member(directory, member);
    vec![identify, rename.only_if(belongs_to_member)]
}

/// Returns the unchecked member to which a directory with another name may belong: the only
/// unchecked member, or else the first one after which the directory is named.
pub(super) fn likely_unchecked_owner<'a>(
    directory: &str,
    unchecked: &'a UncheckedMembers,
) -> Option<&'a Server> {
    match unchecked.servers.as_slice() {
        [only] => Some(only),
        several => several
            .iter()
            .find(|server| is_named_after(directory, &server.id))
            .map(AsRef::as_ref),
    }
}

/// Returns the member whose own state was never used, if a server has run in `directory` instead.
fn member_with_unused_state<'a>(
    directory: &str,
    context: &RepairContext<'a>,
) -> Option<&'a Server> {
    if !context.node(directory).is_some_and(Node::has_been_used) {
        return None;
    }
    let unused = context
        .nodes
        .iter()
        .find(|node| node.is_freshly_generated())?;
    context.members.server(&unused.id)
}
