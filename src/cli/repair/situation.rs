//! The one-sentence diagnosis that introduces the steps of a repair.

use super::step::RenamedFields;
use crate::cli::render::server_lists::{ids_with_noun, ids_with_verb, join_with_and, join_with_or};
use crate::cli::render::text::name_list;
use crate::raft::Server;
use crate::text::one_line;
use crate::verify::{NewestEntry, UnreachableMember};

/// The overall state of the checked servers. Lists of strings are server ids, unless noted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Situation {
    /// The state is valid, and no server has run on it.
    ValidAndUnused,
    /// The state is valid, and the execution clients agree with its unsafe head.
    ValidAndMatchesClients { block: u64 },
    /// The state is valid up to this entry. Whether newer state exists is unknown.
    ValidUpTo(NewestEntry),
    /// The state of the only checked server is valid.
    ServerValid { id: String },
    /// The state of the only checked server is valid, but it has replaced newer state.
    ServerReplacedNewerState { id: String },
    /// The only checked server is valid, and waits for another server to win the first election.
    ServerAwaitsInitialLeader { id: String, leader: String },
    /// The first election requires a server that was not checked.
    InitialLeaderNotChecked { leader: String },
    /// There are warnings, but no errors.
    NoErrors,
    /// There are no errors, but the checked servers are fewer than a quorum.
    NoErrorsBelowQuorum,
    /// The directories beside `server` are far behind it, and may come from a cloned disk.
    PossibleLeftovers {
        server: String,
        leftovers: Vec<String>,
    },

    /// The state is intact, but permissions or the volume keep op-conductor from starting.
    CannotStart,
    /// Some files could not be read.
    UnreadableFiles,
    /// The directories of these members contain no state.
    NoState { servers: Vec<String> },
    /// The only checked directory is empty.
    EmptyDirectory,
    /// These servers keep their logs in a store that is not bolt.
    UnsupportedStore { servers: Vec<String> },
    /// The selected op-conductor release cannot decode the unsafe head.
    UnsupportedPayload,
    /// The state differs from the file given to `--expect`.
    DiffersFromExpected,
    /// The checked backup is corrupt.
    CorruptBackup,

    /// A situation that a function below has already worded.
    Worded(String),

    /// No quorum has run on the state, so replacing it loses nothing.
    NeverCommitted,
    /// The `intact` servers are a quorum, so the `broken` ones can be re-added.
    QuorumIntact {
        intact: Vec<String>,
        broken: Vec<String>,
    },
    /// The state of these servers is unusable, but another server is known to be the leader.
    UnusableWithLeader { servers: Vec<String> },
    /// The state of `servers` is unusable. The `unchecked` and `intact` ones may be a quorum.
    UnusableWithUncheckedPeers {
        servers: Vec<String>,
        unchecked: Vec<String>,
        intact: Vec<String>,
    },
    /// These servers have no log entries, which is normal just after they were added.
    NoLogEntries { servers: Vec<String> },
    /// No list of members can be read from these servers.
    MembersUnknown { servers: Vec<String> },
    /// The intact servers are fewer than a quorum, but the unchecked ones may be a quorum.
    QuorumNotChecked { newest: Option<NewestLogs> },
    /// No quorum of intact servers is certain to have all committed blocks.
    QuorumLost {
        /// Whether the servers without errors are a quorum.
        has_usable_quorum: bool,
        newest: Option<NewestLogs>,
        /// Whether the servers could still elect a leader, which may lack committed entries.
        can_elect_leader: bool,
    },

    /// A recovery plan was applied to the `recovered` servers, but not to the `others`.
    PartialRecovery {
        recovered: Vec<String>,
        others: Vec<String>,
    },
    /// The servers were written by different recovery plans.
    MixedPlans,
    /// The expected recovery plan has not been applied to these servers.
    PlanNotApplied { servers: Vec<String> },
    /// The expected recovery plan does not include these servers.
    NotInPlan { servers: Vec<String> },
    /// These servers continued to run after the expected recovery plan was created.
    PlanOutdated { servers: Vec<String> },
    /// A backup was restored with renamed members on `some` servers, but not on the `others`.
    PartialRestore {
        renamed: RenamedFields,
        some: Vec<String>,
        others: Vec<String>,
    },
    /// The directories belong to several clusters, each given by the ids of its servers.
    MixedClusters {
        clusters: Vec<Vec<String>>,
        kept: KeptCluster,
    },
    /// One server has run under several ids, and began with empty state under each.
    ServerChangedId {
        address: String,
        id_count: usize,
        kept: KeptCluster,
    },

    /// The other servers cannot reach these members at their recorded addresses.
    UnreachableMembers(Vec<UnreachableMember>),
    /// The change that made `server` a voter may be uncommitted, and an election requires one of
    /// the `required` voters.
    UncommittedMembershipChange {
        server: Server,
        required: Vec<String>,
    },
    /// No unsafe head is stored, so op-conductor crashes at each snapshot.
    NoUnsafeHead,
    /// The chain has advanced from the unsafe head, or was rolled back or reset, without Raft.
    ChainMovedWithoutRaft { head: u64 },
    /// An execution client is behind the unsafe head.
    ClientBehind {
        head: u64,
        /// The first block that the client lacks, if the log has all the missing blocks.
        first_missing_block: Option<u64>,
    },
}

/// The servers that have the newest readable log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewestLogs {
    pub servers: Vec<String>,
    /// Whether some logs are corrupt, and may therefore hold newer entries.
    pub has_corrupt_logs: bool,
}

/// The cluster to keep when the checked directories belong to several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KeptCluster {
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
}

pub(super) fn databases_are_swapped(servers: &[String]) -> Situation {
    let servers = join_with_and(servers);
    Situation::Worded(format!(
        "The files raft-log.db and raft-stable.db of {servers} are swapped."
    ))
}

pub(super) fn corrupt_without_loss(servers: &[String]) -> Situation {
    Situation::Worded(format!(
        "The data of {} appears to be intact, so `salvage` can repair the corruption. If \
         `salvage` reports possible data loss, it changes nothing.",
        ids_with_noun(servers)
    ))
}

pub(super) fn too_large_to_map(servers: &[String]) -> Situation {
    Situation::Worded(format!(
        "The database files of {} are too large to be memory-mapped, but their content is intact.",
        join_with_and(servers)
    ))
}

pub(super) fn state_is_nested(servers: &[String]) -> Situation {
    let servers = join_with_and(servers);
    Situation::Worded(format!(
        "The state of {servers} is one directory level too deep."
    ))
}

pub(super) fn snapshots_are_stale(servers: &[String]) -> Situation {
    let servers = join_with_and(servers);
    Situation::Worded(format!(
        "The snapshots of {servers} belong to an earlier cluster."
    ))
}

pub(super) fn replacement_was_interrupted() -> Situation {
    Situation::Worded("A command was interrupted while it was replacing the state.".to_owned())
}

pub(super) fn errors_are_only_in_non_members(directories: &[String]) -> Situation {
    Situation::Worded(format!(
        "The only errors are in directories that belong to no member: {}.",
        join_with_and(directories)
    ))
}

pub(super) fn server_id_is_wrong(servers: &[String]) -> Situation {
    Situation::Worded(format!(
        "op-conductor was started with a server id that does not match its state: {}.",
        join_with_and(servers)
    ))
}

pub(super) fn directories_are_misnamed(directories: &[String], members: &[String]) -> Situation {
    Situation::Worded(format!(
        "No directory is named after {}. {} under another name.",
        join_with_and(members),
        ids_with_verb(directories, "may be a copy", "may be copies")
    ))
}

/// Returns the situation in one to three sentences.
pub(super) fn describe(situation: &Situation) -> String {
    match situation {
        Situation::ValidAndUnused => {
            "The checked state is valid, and has not been used yet.".to_owned()
        }
        Situation::ValidAndMatchesClients { block } => format!(
            "The checked state is valid, and its unsafe head (block {block}) matches the \
             execution client."
        ),
        Situation::ValidUpTo(newest) => format!(
            "The checked state is valid, and ends at {}.",
            describe_newest_entry(newest)
        ),
        Situation::ServerValid { id } => format!("The state of {} is valid.", one_line(id)),
        Situation::ServerReplacedNewerState { id } => format!(
            "The state of {} is valid, but it has replaced newer state.",
            one_line(id)
        ),
        Situation::ServerAwaitsInitialLeader { id, leader } => format!(
            "The state of {} is valid. The server waits for the initial leader, {}.",
            one_line(id),
            one_line(leader)
        ),
        Situation::InitialLeaderNotChecked { leader } => format!(
            "The first election requires server {}, which was not checked.",
            one_line(leader)
        ),
        Situation::NoErrors => "The state has no errors.".to_owned(),
        Situation::NoErrorsBelowQuorum => {
            "No errors were found, but the checked servers are fewer than a quorum.".to_owned()
        }
        Situation::PossibleLeftovers { server, leftovers } => format!(
            "{} far behind {}, and may be left over from a cloned disk.",
            ids_with_verb(leftovers, "is", "are"),
            one_line(server)
        ),

        Situation::CannotStart => {
            "The state is intact, but op-conductor cannot start on this host.".to_owned()
        }
        Situation::UnreadableFiles => "Some files could not be read.".to_owned(),
        Situation::NoState { servers } => format!(
            "No state was found for {}. A volume may not be mounted.",
            join_with_and(servers)
        ),
        // This text is printed as the hint of an error, so it begins in lower case.
        Situation::EmptyDirectory => {
            "if a volume is not mounted, mount it before op-conductor starts.".to_owned()
        }
        Situation::UnsupportedStore { servers } => format!(
            "The Raft log of {} is in a store that this tool does not support.",
            ids_with_noun(servers)
        ),
        Situation::UnsupportedPayload => "The state is intact, but this op-conductor release \
                                          cannot read its unsafe head."
            .to_owned(),
        Situation::DiffersFromExpected => {
            "The state is intact, but does not match the file given to --expect.".to_owned()
        }
        Situation::CorruptBackup => {
            "This backup is corrupt. The servers that it was taken from may be healthy.".to_owned()
        }

        Situation::Worded(text) => text.clone(),

        Situation::NeverCommitted => "No quorum has written to this state, so it can be replaced \
                                      without losing data."
            .to_owned(),
        Situation::QuorumIntact { intact, broken } => format!(
            "The state of {} is intact, so remove and re-add {}.",
            ids_with_noun(intact),
            ids_with_noun(broken)
        ),
        Situation::UnusableWithLeader { servers } => format!(
            "The state of {} cannot be used, but the cluster has a leader.",
            ids_with_noun(servers)
        ),
        Situation::UnusableWithUncheckedPeers {
            servers,
            unchecked,
            intact,
        } => describe_possible_quorum(servers, unchecked, intact),
        Situation::NoLogEntries { servers } => format!(
            "{} no log entries. This is normal for a server that was just added, until the leader \
             sends its log.",
            ids_with_verb(servers, "has", "have")
        ),
        Situation::MembersUnknown { servers } => format!(
            "The other members are unknown, because no list of members can be read from {}.",
            ids_with_noun(servers)
        ),
        Situation::QuorumNotChecked { newest } => format!(
            "The checked servers are fewer than a quorum.{}",
            newest_logs_suffix(newest.as_ref())
        ),
        Situation::QuorumLost {
            newest,
            can_elect_leader,
            has_usable_quorum,
        } => {
            let reason = if *has_usable_quorum {
                "The servers that can start may lack the latest blocks"
            } else {
                "Fewer than a quorum of the servers are intact"
            };
            let mut text = format!("{reason}, so the cluster must be recovered.");
            text += &newest_logs_suffix(newest.as_ref());
            if *can_elect_leader {
                text += " Do not start these servers before the recovery, because they can elect \
                         a leader.";
            }
            text
        }

        Situation::PartialRecovery { recovered, others } => format!(
            "A recovery plan was applied to {}, but not to {}. It must be applied to all servers.",
            ids_with_noun(recovered),
            ids_with_noun(others)
        ),
        Situation::MixedPlans => {
            "The servers have different recovery plans, so they all need one new plan.".to_owned()
        }
        Situation::PlanNotApplied { servers } => format!(
            "The recovery plan has not been applied to {} yet.",
            ids_with_noun(servers)
        ),
        Situation::NotInPlan { servers } => format!(
            "The recovery plan does not include {}.",
            ids_with_noun(servers)
        ),
        Situation::PlanOutdated { servers } => format!(
            "The plan is outdated, because {} continued to run after it was created. The plan \
             lacks the entries that were committed since.",
            join_with_and(servers)
        ),
        Situation::PartialRestore {
            renamed,
            some,
            others,
        } => describe_partial_restore(*renamed, some, others),
        Situation::MixedClusters { clusters, kept } => {
            let clusters: Vec<String> = clusters
                .iter()
                .map(|ids| format!("({})", name_list(ids)))
                .collect();
            format!(
                "The directories belong to different clusters: {}. {}.",
                join_with_and(&clusters),
                describe_kept_cluster(kept)
            )
        }
        Situation::ServerChangedId {
            address,
            id_count,
            kept,
        } => format!(
            "The server at {} has run under {id_count} ids, and started with empty state under \
             each. {}.",
            one_line(address),
            describe_kept_cluster(kept)
        ),

        Situation::UnreachableMembers(members) => {
            let ids: Vec<String> = members
                .iter()
                .map(|member| join_with_or(member.ids()))
                .collect();
            format!(
                "The other servers cannot reach {} at the recorded address.",
                join_with_and(&ids)
            )
        }
        Situation::UncommittedMembershipChange { server, required } => format!(
            "The change that makes server {} a voter at {} may never have been committed, and no \
             leader can be elected without {}.",
            one_line(&server.id),
            one_line(&server.address),
            join_with_or(required)
        ),
        Situation::NoUnsafeHead => {
            "No unsafe head is stored, so op-conductor crashes at each snapshot.".to_owned()
        }
        Situation::ChainMovedWithoutRaft { head } => format!(
            "The unsafe head in Raft is block {head}, but the chain has advanced, was rolled back \
             or was reset without Raft."
        ),
        Situation::ClientBehind {
            head,
            first_missing_block,
        } => describe_lagging_client(*head, *first_missing_block),
    }
}

/// Names the last block or, if there is none, the last entry, with the time when it was stored.
fn describe_newest_entry(newest: &NewestEntry) -> String {
    let mut text = match newest.block {
        Some(block) => format!("block {block}"),
        None => format!("entry {}", newest.index),
    };
    if let Some(time) = newest.appended_at {
        text += &format!(", stored at {time:.0}");
    }
    text
}

/// Describes `unusable` servers whose cluster may still have a quorum.
fn describe_possible_quorum(
    unusable: &[String],
    unchecked: &[String],
    intact: &[String],
) -> String {
    let mut text = format!(
        "The state of {} cannot be used. {} not checked, and may form a quorum",
        ids_with_noun(unusable),
        ids_with_verb(unchecked, "was", "were")
    );
    if !intact.is_empty() {
        text += &format!(" together with {}", join_with_and(intact));
    }
    text + "."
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

fn describe_partial_restore(renamed: RenamedFields, some: &[String], others: &[String]) -> String {
    let fields = match renamed {
        RenamedFields::Addresses => "addresses",
        RenamedFields::Ids => "ids",
        RenamedFields::IdsAndAddresses => "ids and addresses",
    };
    format!(
        "The members have different {fields} on {} than on {}. A backup was restored with new \
         {fields} on only some servers.",
        join_with_and(some),
        join_with_and(others)
    )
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
    }
}

fn describe_lagging_client(head: u64, first_missing_block: Option<u64>) -> String {
    let behind =
        format!("The unsafe head in Raft is block {head}, and an execution client is behind");
    match first_missing_block {
        Some(first) => format!(
            "{behind} on the same chain. The log has the missing blocks from block {first}, so no \
             recovery is needed."
        ),
        None => format!("{behind}."),
    }
}
