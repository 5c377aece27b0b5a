//! Steps that change the members of a running cluster. Only the leader accepts such a change.

use super::{DEFAULT_RPC_PORT, RepairStep, Starts};
use crate::cli::render::actions::{ActionId, RpcCall};
use crate::cli::render::server_lists::ids_with_noun;
use crate::cli::render::shell::{conductor_flag, member_command};
use crate::raft::Suffrage;
use crate::rpc::MemberCall;
use crate::text::one_line;

/// Placeholder for the id of a server that no checked file names.
pub(crate) const SERVER_ID_PLACEHOLDER: &str = "SERVER_ID";

/// The RPC address to which a membership change is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LeaderRpc {
    /// The address of a leader that has responded.
    Known(String),
    /// The presumed addresses of the servers that may be the leader. The list can be empty.
    Candidates(Vec<String>),
}

impl LeaderRpc {
    /// Returns a space and the sentence that names the part of the address that is not known.
    fn placeholder_note(&self) -> String {
        match self {
            LeaderRpc::Known(_) => String::new(),
            LeaderRpc::Candidates(addresses) if addresses.is_empty() => {
                format!(" Replace LEADER:{DEFAULT_RPC_PORT} with the leader's RPC address.")
            }
            LeaderRpc::Candidates(_) => {
                format!(" Replace {DEFAULT_RPC_PORT} with your --rpc.port.")
            }
        }
    }
}

/// The Raft address that a member is to get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MemberAddress {
    Known(String),
    /// The recorded address does not work, and only the operator knows the right one.
    NeedsReplacement,
    /// No checked file contains an address for the server.
    NotRecorded,
}

impl MemberAddress {
    /// Returns the unquoted address, or a placeholder if only the operator knows it.
    pub(super) fn or_placeholder(&self) -> &str {
        match self {
            MemberAddress::Known(address) => address,
            MemberAddress::NeedsReplacement => "HOST:PORT",
            MemberAddress::NotRecorded => "ADDRESS",
        }
    }
}

/// The reason for adding a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddPurpose {
    /// The server has never been a member.
    NewMember,
    /// An earlier step started the server with an empty directory.
    Rejoin,
    /// The server is a member, and gets a new address.
    ChangeAddress,
}

pub(crate) fn remove_server(id: &str, leader: &LeaderRpc) -> RepairStep {
    let mut text = format!("Remove member {}.", one_line(id));
    text += &leader.placeholder_note();
    // If no member is known, the step already has the condition that the cluster is running.
    if matches!(leader, LeaderRpc::Candidates(addresses) if !addresses.is_empty()) {
        text += " Without a leader, follow `explain runbooks/disaster-recovery` instead.";
    }
    let mut call = membership_call(&MemberCall::Remove { id: id.to_owned() }, leader);
    let mut flags = cluster_flags(&call);
    // A mistyped id must fail, but the leader may have removed a known server already.
    if id != SERVER_ID_PLACEHOLDER {
        flags += " --if-present";
    }
    call.member_command = member_command("remove", id, &flags);
    RepairStep::new(ActionId::RemoveServer, Starts::NoServer, text).rpc(call)
}

/// Removes a server whose id only the operator knows.
pub(crate) fn remove_unnamed_server(leader: &LeaderRpc) -> RepairStep {
    let id = SERVER_ID_PLACEHOLDER;
    let mut step = remove_server(id, leader);
    step.text += &format!(" In all steps, replace {id} with the server's --raft.server.id.");
    step
}

/// Adds a server to the cluster. If the server is already a member, this changes its address.
pub(crate) fn add_server(
    id: &str,
    address: &MemberAddress,
    suffrage: Suffrage,
    purpose: AddPurpose,
    leader: &LeaderRpc,
) -> RepairStep {
    let addition = MemberCall::add_server(id, address.or_placeholder(), suffrage);
    let mut call = membership_call(&addition, leader);
    // `member set-address` needs the server to be running with its new address, which comes later.
    if purpose != AddPurpose::ChangeAddress {
        let mut flags = cluster_flags(&call);
        if suffrage != Suffrage::Voter {
            flags += " --nonvoter";
        }
        let entry = format!("{id}={}", address.or_placeholder());
        call.member_command = member_command("add", &entry, &flags);
    }

    let id = one_line(id);
    let mut text = match purpose {
        AddPurpose::NewMember => format!("Add server {id} to the cluster from its own host."),
        AddPurpose::Rejoin => {
            format!("Add server {id} from its own host, and wait until it has caught up.")
        }
        AddPurpose::ChangeAddress => format!("On the leader, change the address of {id}."),
    };
    if !matches!(address, MemberAddress::Known(_)) {
        let placeholder = address.or_placeholder();
        text += &format!(" Replace {placeholder} with the Raft address of server {id}.");
    }
    // Before a server is re-added, the step that removes it has this note.
    if purpose != AddPurpose::Rejoin {
        text += &leader.placeholder_note();
    }
    if purpose == AddPurpose::ChangeAddress {
        text += &format!(" Then set --consensus.advertised of {id} to the same address.");
    }

    let action = match purpose {
        AddPurpose::NewMember | AddPurpose::Rejoin => ActionId::AddServer,
        AddPurpose::ChangeAddress => ActionId::ChangeAddress,
    };
    RepairStep::new(action, Starts::NoServer, text).rpc(call)
}

pub(crate) fn rejoin_if_copied(id: &str) -> RepairStep {
    let id = one_line(id);
    let text = format!(
        "If the directory of {id} was copied from another server, remove {id} from the cluster \
         and re-add it with an empty directory."
    );
    RepairStep::new(ActionId::RejoinIfCopied, Starts::Manually, text)
}

pub(crate) fn rejoin_unable_to_append(id: &str) -> RepairStep {
    let text = format!(
        "Remove {} from the cluster, and re-add it with an empty directory. The server cannot \
         append entries, so it does not count towards the quorum.",
        one_line(id)
    );
    RepairStep::new(ActionId::RejoinServers, Starts::Manually, text)
}

pub(crate) fn rejoin_one_at_a_time(servers: &[String]) -> RepairStep {
    let text = format!(
        "Remove and re-add {}, one at a time. Follow `explain runbooks/replace-server`.",
        ids_with_noun(servers)
    );
    RepairStep::new(ActionId::RejoinServers, Starts::Manually, text)
}

pub(crate) fn match_expected_members() -> RepairStep {
    let text = "Correct the file given to --expect, or change the cluster membership on the \
                leader to match that file.";
    RepairStep::new(ActionId::MatchExpectedMembers, Starts::NoServer, text)
}

/// Addresses `call` to the leader, for any version of the configuration.
fn membership_call(call: &MemberCall, leader: &LeaderRpc) -> RpcCall {
    let addresses = match leader {
        LeaderRpc::Known(address) => vec![address.clone()],
        LeaderRpc::Candidates(addresses) if addresses.is_empty() => {
            vec![format!("LEADER:{DEFAULT_RPC_PORT}")]
        }
        LeaderRpc::Candidates(addresses) => addresses.clone(),
    };
    RpcCall {
        method: call.method(),
        params: call.param_list(MemberCall::ANY_VERSION),
        addresses,
        member_command: None,
    }
}

/// Returns the flags with which `member` finds the leader among the addresses of `call`.
fn cluster_flags(call: &RpcCall) -> String {
    call.addresses
        .iter()
        .map(|address| conductor_flag(address))
        .collect()
}
