//! The diagnoses that introduce the steps of a repair.
//!
//! The lists of strings in this module are server ids, unless their names say otherwise.

use super::step::RenamedFields;
use crate::cli::render::server_lists::{ids_with_noun, ids_with_verb, join_with_and, join_with_or};
use crate::cli::render::text::name_list;
use crate::raft::Server;
use crate::text::one_line;
use crate::verify::{NewestEntry, Report, UnreachableMember};

/// The overall state of the checked servers, in one to three sentences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Situation(String);

impl Situation {
    /// Puts the harmless explanation first: all generated directories were copied to every host.
    pub(super) fn unless_copies_are_unused(self) -> Situation {
        Situation(format!(
            "If the servers with unused state run on other hosts, only move their copies aside. \
             The rest applies only if they ran on this host. {}",
            self.0
        ))
    }

    /// Limits the description to the case that newer state was replaced on purpose.
    pub(super) fn unless_replaced_by_mistake(self) -> Situation {
        Situation(format!(
            "A command has replaced state that had newer blocks. If that was a mistake, undo the \
             replacement, and skip the other repairs. If it was intended, the following applies. {}",
            self.0
        ))
    }

    /// Adds that the checked directories are on a full volume, which can accompany any situation.
    pub(super) fn on_full_volume(self) -> Situation {
        Situation(format!("The volume is full. {}", self.0))
    }

    pub(super) fn into_text(self) -> String {
        self.0
    }
}

// The state has no errors.

pub(super) fn valid_and_unused() -> Situation {
    Situation("The checked state is valid, and has not been used yet.".to_owned())
}

pub(super) fn valid_and_matches_clients(block: u64) -> Situation {
    Situation(format!(
        "The checked state is valid, and its unsafe head (block {block}) matches the execution \
         client."
    ))
}

/// Whether state that is newer than the `newest` entry exists is unknown.
pub(super) fn valid_up_to(newest: &NewestEntry) -> Situation {
    let mut end = match newest.block {
        Some(block) => format!("block {block}"),
        None => format!("entry {}", newest.index),
    };
    if let Some(time) = newest.appended_at {
        end += &format!(", stored at {time:.0}");
    }
    Situation(format!("The checked state is valid, and ends at {end}."))
}

pub(super) fn server_is_valid(id: &str) -> Situation {
    Situation(format!("The state of {} is valid.", one_line(id)))
}

pub(super) fn server_replaced_newer_state(id: &str) -> Situation {
    Situation(format!(
        "The state of {} is valid, but it has replaced newer state.",
        one_line(id)
    ))
}

pub(super) fn server_awaits_initial_leader(id: &str, leader: &str) -> Situation {
    Situation(format!(
        "The state of {} is valid. The server waits for the initial leader, {}.",
        one_line(id),
        one_line(leader)
    ))
}

pub(super) fn initial_leader_not_checked(leader: &str) -> Situation {
    Situation(format!(
        "The first election requires server {}, which was not checked.",
        one_line(leader)
    ))
}

pub(super) fn no_errors() -> Situation {
    Situation("The state has no errors.".to_owned())
}

pub(super) fn no_errors_below_quorum() -> Situation {
    Situation("No errors were found, but the checked servers are fewer than a quorum.".to_owned())
}

pub(super) fn possible_leftovers(server: &str, leftovers: &[String]) -> Situation {
    Situation(format!(
        "{} far behind {}, and may be left over from a cloned disk.",
        ids_with_verb(leftovers, "is", "are"),
        one_line(server)
    ))
}

// The problem is outside the state.

pub(super) fn cannot_start() -> Situation {
    Situation("The state is intact, but op-conductor cannot start on this host.".to_owned())
}

pub(super) fn unsafe_host() -> Situation {
    Situation(
        "The state is intact, but the setup of this host can cause the loss of blocks.".to_owned(),
    )
}

pub(super) fn unreadable_files() -> Situation {
    Situation("Some files could not be read.".to_owned())
}

pub(super) fn no_state(servers: &[String]) -> Situation {
    Situation(format!(
        "No state was found for {}. A volume may not be mounted.",
        join_with_and(servers)
    ))
}

pub(super) fn empty_directory() -> Situation {
    // This text is printed as the hint of an error, so it begins in lower case.
    Situation("if a volume is not mounted, mount it before op-conductor starts.".to_owned())
}

pub(super) fn unsupported_store(servers: &[String]) -> Situation {
    Situation(format!(
        "The Raft log of {} is in a store that this tool does not support.",
        ids_with_noun(servers)
    ))
}

pub(super) fn unsupported_payload() -> Situation {
    let text = "The state is intact, but this op-conductor release cannot read it.";
    Situation(text.to_owned())
}

pub(super) fn differs_from_expected() -> Situation {
    Situation("The state is intact, but does not match the file given to --expect.".to_owned())
}

pub(super) fn corrupt_backup() -> Situation {
    let text = "This backup is corrupt. The servers that it was taken from may be healthy.";
    Situation(text.to_owned())
}

pub(super) fn copy_without_manifest() -> Situation {
    let text = "The servers' files are intact, but `restore` cannot use them without a manifest.";
    Situation(text.to_owned())
}

pub(super) fn backup_shows_problem() -> Situation {
    let text = "The servers had this problem when they were backed up. Do not change the backup.";
    Situation(text.to_owned())
}

// Files must be moved, renamed or rewritten.

pub(super) fn databases_are_swapped(servers: &[String]) -> Situation {
    let servers = join_with_and(servers);
    Situation(format!(
        "The files raft-log.db and raft-stable.db of {servers} are swapped."
    ))
}

pub(super) fn corrupt_without_loss(servers: &[String]) -> Situation {
    Situation(format!(
        "The data of {} appears to be intact, so `salvage` can repair the corruption. If \
         `salvage` reports possible data loss, it changes nothing.",
        ids_with_noun(servers)
    ))
}

pub(super) fn too_large_to_map(servers: &[String]) -> Situation {
    Situation(format!(
        "The database files of {} are too large to be memory-mapped, but their content is intact.",
        join_with_and(servers)
    ))
}

pub(super) fn state_is_nested(servers: &[String]) -> Situation {
    let servers = join_with_and(servers);
    Situation(format!(
        "The state of {servers} is one directory level too deep."
    ))
}

pub(super) fn state_may_be_misplaced(servers: &[String]) -> Situation {
    let servers = join_with_and(servers);
    Situation(format!(
        "The state of {servers} may have been copied to the wrong directory."
    ))
}

pub(super) fn snapshots_are_stale(servers: &[String]) -> Situation {
    let servers = join_with_and(servers);
    Situation(format!(
        "The snapshots of {servers} belong to an earlier cluster."
    ))
}

pub(super) fn cluster_file_is_outdated() -> Situation {
    let text = "cluster.json describes an earlier cluster. The servers may need no repair.";
    Situation(text.to_owned())
}

pub(super) fn replacement_was_interrupted() -> Situation {
    Situation("A command was interrupted while it was replacing the state.".to_owned())
}

pub(super) fn errors_are_only_in_non_members(directories: &[String]) -> Situation {
    Situation(format!(
        "The only errors are in directories that belong to no member: {}.",
        join_with_and(directories)
    ))
}

pub(super) fn server_id_is_wrong(servers: &[String]) -> Situation {
    Situation(format!(
        "op-conductor was started with a server id that does not match its state: {}.",
        join_with_and(servers)
    ))
}

pub(super) fn directories_are_misnamed(directories: &[String], members: &[String]) -> Situation {
    Situation(format!(
        "No directory is named after {}. {} under another name.",
        join_with_and(members),
        ids_with_verb(directories, "may be a copy", "may be copies")
    ))
}

// Some servers must be removed and re-added.

pub(super) fn quorum_is_intact(intact: &[String], broken: &[String]) -> Situation {
    Situation(format!(
        "The state of {} is intact, so remove and re-add {}.",
        ids_with_noun(intact),
        ids_with_noun(broken)
    ))
}

pub(super) fn unusable_with_leader(servers: &[String]) -> Situation {
    Situation(format!(
        "The state of {} cannot be used, but the cluster has a leader.",
        ids_with_noun(servers)
    ))
}

pub(super) fn unusable_with_unchecked_peers(
    unusable: &[String],
    unchecked: &[String],
    intact: &[String],
) -> Situation {
    let mut text = format!(
        "The state of {} cannot be used. {} not checked, and may form a quorum",
        ids_with_noun(unusable),
        ids_with_verb(unchecked, "was", "were")
    );
    if !intact.is_empty() {
        text += &format!(" together with {}", join_with_and(intact));
    }
    Situation(text + ".")
}

pub(super) fn no_log_entries(servers: &[String]) -> Situation {
    Situation(format!(
        "{} no log entries. This is normal for a server that was just added, until the leader \
         sends its log.",
        ids_with_verb(servers, "has", "have")
    ))
}

pub(super) fn members_are_unknown(servers: &[String]) -> Situation {
    Situation(format!(
        "No list of members can be read from {}, so the others are unknown.",
        ids_with_noun(servers)
    ))
}

// The directories belong to several clusters.

/// The cluster to keep when the checked directories belong to several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum KeptCluster {
    /// The cluster has a later block than all others.
    Ahead {
        servers: Vec<String>,
        block: u64,
        others_block: u64,
    },
    /// No other cluster has a later block.
    NotBehind { servers: Vec<String>, block: u64 },
    /// No cluster has a block.
    WithoutBlocks { servers: Vec<String> },
    /// The unsafe head of some server is unknown, so no cluster is chosen.
    Unknown,
}

pub(super) fn mixed_clusters(clusters: &[Vec<String>], kept: &KeptCluster) -> Situation {
    let clusters: Vec<String> = clusters
        .iter()
        .map(|ids| format!("({})", name_list(ids)))
        .collect();
    Situation(format!(
        "The directories belong to different clusters: {}. {}.",
        join_with_and(&clusters),
        describe_kept_cluster(kept)
    ))
}

pub(super) fn server_changed_id(address: &str, id_count: usize, kept: &KeptCluster) -> Situation {
    Situation(format!(
        "The server at {} has run under {id_count} ids, and started with empty state under each. \
         {}.",
        one_line(address),
        describe_kept_cluster(kept)
    ))
}

/// Explains why a cluster is the one to keep. The text has no final full stop.
fn describe_kept_cluster(kept: &KeptCluster) -> String {
    match kept {
        KeptCluster::Ahead {
            servers,
            block,
            others_block,
        } => format!(
            "{} the latest block ({block}), and the others end at block {others_block}",
            ids_with_verb(servers, "has", "have")
        ),
        KeptCluster::NotBehind { servers, block } => format!(
            "{} block {block}, and no other server has a later block",
            ids_with_verb(servers, "has", "have")
        ),
        KeptCluster::WithoutBlocks { servers } => {
            format!("No server has a block, so keep {}", join_with_and(servers))
        }
        KeptCluster::Unknown => {
            "It is unknown which cluster has the latest block, because a server \
                                 has blocks in an unknown format"
                .to_owned()
        }
    }
}

// The addresses or the unsafe head are wrong.

pub(super) fn members_are_unreachable(members: &[UnreachableMember]) -> Situation {
    let ids: Vec<String> = members
        .iter()
        .map(|member| join_with_or(member.ids()))
        .collect();
    Situation(format!(
        "The other servers cannot reach {} at the recorded address.",
        join_with_and(&ids)
    ))
}

/// An election requires one of the `required` voters.
pub(super) fn uncommitted_membership_change(server: &Server, required: &[String]) -> Situation {
    Situation(format!(
        "The change that makes server {} a voter at {} may never have been committed, and no \
         leader can be elected without {}.",
        one_line(&server.id),
        one_line(&server.address),
        join_with_or(required)
    ))
}

pub(super) fn no_unsafe_head() -> Situation {
    Situation("No unsafe head is stored, so op-conductor crashes at each snapshot.".to_owned())
}

pub(super) fn chain_moved_without_raft(head: u64) -> Situation {
    Situation(format!(
        "The unsafe head in Raft is block {head}, but the chain has advanced, was rolled back or \
         was reset without Raft."
    ))
}

pub(super) fn client_is_behind_unknown_head() -> Situation {
    let text = "The unsafe head in Raft is unknown, and an execution client is behind the last \
                readable block.";
    Situation(text.to_owned())
}

/// `first_missing_block` is `None` unless the log has all blocks that the client lacks.
pub(super) fn client_is_behind(head: u64, first_missing_block: Option<u64>) -> Situation {
    let behind =
        format!("The unsafe head in Raft is block {head}, and an execution client is behind");
    Situation(match first_missing_block {
        Some(first) => format!(
            "{behind} on the same chain. The log has the missing blocks from block {first}, so no \
             recovery is needed."
        ),
        None => format!("{behind}."),
    })
}

// All servers need new state.

pub(super) fn never_committed() -> Situation {
    let text = "No quorum has written to this state, so it can be replaced without losing data.";
    Situation(text.to_owned())
}

/// The servers that have the newest readable log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NewestLogs {
    pub servers: Vec<String>,
    /// Whether some logs are corrupt, and may therefore hold newer entries.
    pub has_corrupt_logs: bool,
}

/// The unchecked servers may be a quorum.
pub(super) fn quorum_not_checked(newest: Option<&NewestLogs>) -> Situation {
    Situation(format!(
        "The checked servers are fewer than a quorum.{}",
        newest_logs_suffix(newest)
    ))
}

/// No quorum of intact servers is certain to have all committed blocks.
pub(super) fn quorum_lost(report: &Report, newest: Option<&NewestLogs>) -> Situation {
    let reason = if report.has_local_quorum() {
        "The servers that can start may lack the latest blocks"
    } else {
        "Fewer than a quorum of the servers are intact"
    };
    let mut text = format!("{reason}, so the cluster must be recovered.");
    text += &newest_logs_suffix(newest);
    // Such a leader may lack committed entries.
    if report.forecast.election.elects_checked_server() {
        text += " Do not start these servers before the recovery, because they can elect a leader.";
    }
    Situation(text)
}

/// Returns a sentence on the servers with the newest log, with a leading space, or an empty string.
fn newest_logs_suffix(newest: Option<&NewestLogs>) -> String {
    let Some(newest) = newest else {
        return String::new();
    };
    let servers = ids_with_verb(&newest.servers, "has", "have");
    if newest.has_corrupt_logs {
        format!(" Of the readable servers, {servers} the newest log.")
    } else {
        format!(" {servers} the newest log.")
    }
}

pub(super) fn partial_recovery(recovered: &[String], others: &[String]) -> Situation {
    Situation(format!(
        "A recovery plan was applied to {}, but not to {}. It must be applied to all servers.",
        ids_with_noun(recovered),
        ids_with_noun(others)
    ))
}

pub(super) fn mixed_plans() -> Situation {
    let text = "The servers have different recovery plans, so they all need one new plan.";
    Situation(text.to_owned())
}

pub(super) fn plan_not_applied(servers: &[String]) -> Situation {
    Situation(format!(
        "The recovery plan has not been applied to {} yet.",
        ids_with_noun(servers)
    ))
}

pub(super) fn not_in_plan(servers: &[String]) -> Situation {
    Situation(format!(
        "The recovery plan does not include {}.",
        ids_with_noun(servers)
    ))
}

pub(super) fn plan_is_outdated(servers: &[String]) -> Situation {
    Situation(format!(
        "The plan is outdated, because {} continued to run after it was created. The plan lacks \
         the entries that were committed since.",
        join_with_and(servers)
    ))
}

pub(super) fn partial_restore(
    renamed: RenamedFields,
    some: &[String],
    others: &[String],
) -> Situation {
    let fields = match renamed {
        RenamedFields::Addresses => "addresses",
        RenamedFields::Ids => "ids",
        RenamedFields::IdsAndAddresses => "ids and addresses",
    };
    Situation(format!(
        "The members have different {fields} on {} than on {}. A backup was restored with new \
         {fields} on only some servers.",
        join_with_and(some),
        join_with_and(others)
    ))
}
