//! The form in which the library returns a repair. Its names are released, and cannot change. It
//! gets no further variants: a new repair is converted to [`Advice::Other`].

use std::sync::Arc;

use super::{NewestEntry, Repair, UncheckedMembers};
use crate::raft::{Index, Server};
use crate::report::FindingId;
use crate::verify::forecast::UnreachableMember;

/// The operator's next step.
///
/// A server is *checked* if its directory was among the verified ones, and *unchecked* otherwise.
/// To *re-add* a server is to remove it from the cluster and add it again with an empty directory.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Advice {
    /// Do nothing, because all checked servers are healthy.
    Nothing {
        /// The newest stored entry, or `None` if the state has never been used.
        newest: Option<NewestEntry>,
        /// The members that were not checked.
        unseen: UncheckedMembers,
    },
    /// Read the warnings before starting the servers. No repair is needed.
    ReadWarnings {
        /// Ids of a quorum to start before the other voters. Empty if the order does not matter.
        /// The first of them has entries that fewer than a quorum have, so the others could elect
        /// a leader that lacks those entries.
        first: Vec<String>,
        /// Ids of the voters to start after `first`.
        rest: Vec<String>,
        /// Ids of the servers that the cluster has removed.
        removed: Vec<String>,
        /// Names of the other directories that belong to no member.
        strangers: Vec<String>,
        /// Ids of the members whose directory may be a copy of another server's.
        copied: Vec<String>,
        /// The members that were not checked.
        unseen: UncheckedMembers,
    },
    /// Run the command again that was interrupted while it was replacing the state.
    Settle {
        /// Whether any other command that writes this state would complete the replacement too.
        by_any: bool,
    },
    /// Move corrupt directories away. They belong to no member, and the members are healthy.
    MoveAway {
        /// Names of the directories.
        servers: Vec<String>,
    },
    /// Verify again as a user who can read all files, because the unreadable ones may be intact.
    Open {
        /// Ids of the servers that have unreadable files.
        servers: Vec<String>,
    },
    /// Mount the volumes of members whose directories have no state.
    Mount {
        /// Ids of those members.
        servers: Vec<String>,
    },
    /// Change nothing, because servers keep their logs in a store that this tool cannot read.
    Elsewhere {
        /// Ids of those servers.
        servers: Vec<String>,
    },
    /// Compact database files that are too large to be mapped into memory.
    Shorten {
        /// Ids of the servers that have oversized files.
        servers: Vec<String>,
    },
    /// Follow the hint of a finding. That repair loses no data.
    Mend {
        /// The id of the finding.
        finding: &'static str,
        /// Ids of the servers that have the finding.
        servers: Vec<String>,
    },
    /// Swap the file names of `raft-log.db` and `raft-stable.db`.
    Exchange {
        /// Ids of the servers whose two databases have each other's name.
        servers: Vec<String>,
    },
    /// Verify the other members too. The checked servers are healthy, but cannot elect a leader on
    /// their own.
    LookAtOthers {
        /// Ids of the unchecked members.
        absent: Vec<String>,
    },
    /// Do nothing on this host, because its server is healthy. No other server was checked.
    Alone {
        /// The id of the checked server.
        server: String,
        /// Ids of the other voters.
        others: Vec<String>,
        /// Whether there are warnings to read.
        has_warnings: bool,
    },
    /// Give unreachable members addresses that the other members can reach.
    GiveAddresses {
        /// The members whose addresses must change.
        members: Vec<UnreachableMember>,
        /// All members, with their current addresses.
        servers: Vec<Arc<Server>>,
        /// Whether a leader can commit the change. If not, it takes a recovery.
        by_leader: bool,
        /// Ids of the unchecked voters.
        absent: Vec<String>,
    },
    /// Make the unsafe head and the execution clients agree. The state has no unsafe head, or one
    /// that the clients are not at.
    GiveHead {
        /// The block number of the stored unsafe head, if there is one and it is known.
        stored: Option<u64>,
        /// Whether the clients are only behind on the same chain, so that the state needs no
        /// change.
        may_catch_up: bool,
        /// Ids of the unchecked voters.
        absent: Vec<String>,
    },
    /// Generate the state of all servers again. Nothing can have been committed on it.
    Generate {
        /// The members to generate. An unreachable address is replaced with the one that was
        /// probably intended, or with `HOST:PORT`.
        servers: Vec<Arc<Server>>,
        /// The id of the initial leader.
        leader: String,
        /// Whether the current state has an unsafe head.
        has_head: bool,
    },
    /// Re-add the faulty members one at a time. A quorum of the other voters is healthy.
    AddAgain {
        /// The members to re-add.
        servers: Vec<Arc<Server>>,
        /// Ids of the healthy voters.
        sound: Vec<String>,
        /// The number of voters that must keep running.
        quorum: usize,
        /// Ids of the servers whose directory holds another server's files, or a copy of them.
        shared: Vec<String>,
    },
    /// Re-add the faulty members if the unchecked voters have a leader, and recover the cluster
    /// only if those voters are lost. No checked voter is healthy.
    AddAgainElsewhere {
        /// The members to re-add.
        servers: Vec<Arc<Server>>,
        /// Ids of the unchecked voters.
        absent: Vec<String>,
        /// Ids of the servers from whose corrupt logs `salvage` may read newer entries.
        damaged: Vec<String>,
    },
    /// Re-add the faulty members if the healthy and the unchecked voters together have a leader.
    /// The healthy voters alone are no quorum.
    AddAgainWith {
        /// The members to re-add.
        servers: Vec<Arc<Server>>,
        /// Ids of the unchecked voters.
        absent: Vec<String>,
        /// Ids of the healthy voters.
        sound: Vec<String>,
        /// Ids of the servers from whose corrupt logs `salvage` may read newer entries.
        damaged: Vec<String>,
    },
    /// Restore all servers from one backup, with the same ids and addresses. Only some servers were
    /// restored with renamed members.
    RestoreAll {
        /// Ids of the servers that name the members in one way.
        some: Vec<String>,
        /// Ids of the servers that name them in another way.
        others: Vec<String>,
    },
    /// Take another backup. The checked backup is corrupt, which says nothing about the servers.
    BackUpAgain,
    /// Rename copied directories to the ids of the servers that they were copied from.
    NameById {
        /// Names of the directories that are not named after any member.
        directories: Vec<String>,
        /// Ids of the members for which no directory was found.
        members: Vec<String>,
    },
    /// Decide which of several clusters to keep, and move the other directories away. The state
    /// alone does not show which cluster is the right one.
    Separate {
        /// Ids of the servers that belong to another cluster than the majority.
        strangers: Vec<String>,
        /// Ids of the remaining servers.
        others: Vec<String>,
    },
    /// Apply the recovery plan to the remaining servers. If they have run since the plan was
    /// created, create a new plan.
    FinishRecovery {
        /// Ids of the servers that already have the recovered state.
        recovered: Vec<String>,
        /// Ids of the members that still have their old state.
        others: Vec<String>,
    },
    /// Apply an existing recovery plan to the servers that do not have its state.
    ApplyPlan {
        /// Ids of the servers to apply the plan to.
        servers: Vec<String>,
        /// Ids of the checked servers that the plan removes, and that must not be started.
        outside: Vec<String>,
    },
    /// Discard the expected recovery plan, because it is outdated.
    DropPlan {
        /// Ids of the servers that have run since the plan was created.
        servers: Vec<String>,
    },
    /// Re-add the servers if a cluster is running elsewhere. Otherwise, salvage what can be read
    /// and continue from that. The checked state does not show who the members are.
    AddOrSave {
        /// Ids of all checked servers.
        servers: Vec<String>,
        /// Ids of the servers from whose corrupt logs `salvage` may read entries.
        damaged: Vec<String>,
        /// Whether no server has an error, so that they may be new ones that wait to be added.
        may_be_new: bool,
    },
    /// Recover the cluster, because no quorum can continue on its own.
    Recover {
        /// Ids of the servers whose log and stable store can both be read.
        readable: Vec<String>,
        /// Ids of the servers whose state has an error.
        broken: Vec<String>,
        /// Ids of the unchecked members.
        absent: Vec<String>,
        /// The id of the server that has the most up-to-date readable log.
        newest: Option<String>,
        /// Whether the cluster may still be running, because of the unchecked voters.
        may_run_elsewhere: bool,
        /// Ids of the servers from whose corrupt logs `salvage` may read newer entries.
        damaged: Vec<String>,
        /// Ids of the servers that appear to be rolled back or wiped. Newer disks of theirs may
        /// still exist.
        rolled_back: Vec<String>,
    },
    /// Fix the file owners or modes that keep op-conductor from starting on this host.
    Prepare,
    /// Free up space on a full volume, or make a read-only volume writable.
    MakeRoom,
    /// Run another op-conductor release, because the requested one cannot decode the unsafe heads.
    OtherRelease {
        /// A description of the releases that can decode them.
        readers: String,
    },
    /// Change either the state or the expectation that it was compared with, such as a list of
    /// members. The state itself is healthy.
    Compare,
    /// Start the voter that the last membership change added or moved, or undo that change.
    #[non_exhaustive]
    ResolveMembershipChange {
        /// The index of the configuration entry, which may never have been committed.
        index: Index,
        /// The voter, with the address that the entry gives it.
        server: Server,
        /// Ids of the voters that would complete a quorum once started. Empty if none is
        /// reachable.
        awaited: Vec<String>,
        /// Ids of the servers from whose logs the entry can be truncated. Empty if a block follows
        /// it, so that only a recovery can undo it.
        cut_from: Vec<String>,
    },
    /// Query the running cluster, because some directories may be leftovers of a cloned disk.
    #[non_exhaustive]
    CheckRunningCluster {
        /// The id of the most up-to-date server, which probably is the one that runs on this host.
        server: String,
        /// Names of the directories that may be leftover copies.
        leftovers: Vec<String>,
    },
    /// Salvage corrupt databases in place. Their content appears to be intact, and `salvage`
    /// changes nothing if it is not.
    #[non_exhaustive]
    Salvage {
        /// Ids of the corrupt servers.
        servers: Vec<String>,
    },
    /// Follow the steps that `op-conductor-init verify` prints. Repairs that later releases add are
    /// returned as this variant, so do not take it to mean that the state is healthy.
    Other,
}

impl From<Repair> for Advice {
    fn from(repair: Repair) -> Advice {
        match repair {
            Repair::NotNeeded { newest, unchecked } => Advice::Nothing {
                newest,
                unseen: unchecked,
            },
            Repair::ReadWarnings(warnings) => Advice::ReadWarnings {
                first: warnings.start_first,
                rest: warnings.start_later,
                removed: warnings.removed,
                strangers: warnings.non_members,
                copied: warnings.copied,
                unseen: warnings.unchecked,
            },
            Repair::FinishReplacement {
                any_command_completes_it,
            } => Advice::Settle {
                by_any: any_command_completes_it,
            },
            Repair::MoveNonMembersAside { servers } => Advice::MoveAway { servers },
            Repair::VerifyWithReadAccess { servers } => Advice::Open { servers },
            Repair::MountVolumes { servers } => Advice::Mount { servers },
            Repair::KeepUnsupportedStore { servers } => Advice::Elsewhere { servers },
            Repair::FixFiles { finding, servers } => match finding {
                FindingId::FileTooLong => Advice::Shorten { servers },
                FindingId::DatabasesSwapped => Advice::Exchange { servers },
                _ => Advice::Mend {
                    finding: finding.code(),
                    servers,
                },
            },
            Repair::VerifyOtherServers { unchecked } => Advice::LookAtOthers { absent: unchecked },
            Repair::NotNeededOnThisHost {
                server,
                others,
                has_warnings,
            } => Advice::Alone {
                server,
                others,
                has_warnings,
            },
            Repair::ChangeAddresses {
                unreachable,
                members,
                leader_can_commit,
                unchecked,
            } => Advice::GiveAddresses {
                members: unreachable,
                servers: members,
                by_leader: leader_can_commit,
                absent: unchecked,
            },
            Repair::AlignHead {
                stored,
                clients_can_catch_up,
                unchecked,
            } => Advice::GiveHead {
                stored,
                may_catch_up: clients_can_catch_up,
                absent: unchecked,
            },
            Repair::Regenerate {
                servers,
                leader,
                has_head,
            } => Advice::Generate {
                servers,
                leader,
                has_head,
            },
            Repair::Rejoin {
                servers,
                intact,
                quorum,
                shared,
            } => Advice::AddAgain {
                servers,
                sound: intact,
                quorum,
                shared,
            },
            Repair::RejoinWithUnchecked(cluster) if cluster.intact.is_empty() => {
                Advice::AddAgainElsewhere {
                    servers: cluster.servers,
                    absent: cluster.unchecked,
                    damaged: cluster.corrupt,
                }
            }
            Repair::RejoinWithUnchecked(cluster) => Advice::AddAgainWith {
                servers: cluster.servers,
                absent: cluster.unchecked,
                sound: cluster.intact,
                damaged: cluster.corrupt,
            },
            Repair::RestoreAll { unchanged, renamed } => Advice::RestoreAll {
                some: unchanged,
                others: renamed,
            },
            Repair::ReplaceBackup => Advice::BackUpAgain,
            Repair::RenameCopies {
                directories,
                members,
            } => Advice::NameById {
                directories,
                members,
            },
            Repair::SeparateClusters { foreign, others } => Advice::Separate {
                strangers: foreign,
                others,
            },
            Repair::FinishRecovery { recovered, others } => {
                Advice::FinishRecovery { recovered, others }
            }
            Repair::ApplyPlan {
                servers,
                not_in_plan,
            } => Advice::ApplyPlan {
                servers,
                outside: not_in_plan,
            },
            Repair::DiscardPlan { servers } => Advice::DropPlan { servers },
            Repair::RejoinOrSalvage {
                servers,
                corrupt,
                may_be_new,
            } => Advice::AddOrSave {
                servers,
                damaged: corrupt,
                may_be_new,
            },
            Repair::Recover(loss) => Advice::Recover {
                readable: loss.readable,
                broken: loss.broken,
                absent: loss.unchecked,
                newest: loss.newest,
                may_run_elsewhere: loss.may_run_elsewhere,
                damaged: loss.corrupt,
                rolled_back: loss.rolled_back,
            },
            Repair::FixPermissions => Advice::Prepare,
            Repair::FixVolume => Advice::MakeRoom,
            Repair::ChangeRelease { readers } => Advice::OtherRelease { readers },
            Repair::MatchExpected => Advice::Compare,
            Repair::ResolveMembershipChange {
                index,
                server,
                awaited,
                cut_from,
            } => Advice::ResolveMembershipChange {
                index,
                server,
                awaited,
                cut_from,
            },
            Repair::CheckRunningCluster { server, leftovers } => {
                Advice::CheckRunningCluster { server, leftovers }
            }
            Repair::Salvage { servers } => Advice::Salvage { servers },
        }
    }
}
