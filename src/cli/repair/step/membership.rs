//! The wording and RPC calls of the actions that change the members of a cluster.

use serde_json::Value;

use super::arguments::address_or_placeholder;
use super::{Instruction, RpcCall};
use crate::cli::render::server_lists::ids_with_noun;
use crate::cli::repair::{
    AddPurpose, DEFAULT_RPC_PORT, LeaderRpc, MemberAddress, MembershipAction,
};
use crate::text::one_line;

/// The configuration version with which op-conductor accepts a change to any configuration.
const ANY_CONFIGURATION_VERSION: u64 = 0;

/// Renders a membership change.
pub(super) fn render(action: &MembershipAction) -> Instruction {
    match action {
        MembershipAction::Remove {
            id,
            is_id_placeholder,
            leader,
        } => {
            let mut text = remove_text(id, leader);
            if *is_id_placeholder {
                text += &format!(" In all steps, replace {id} with the server's --raft.server.id.");
            }
            Instruction::with_rpc(
                text,
                membership_call("conductor_removeServer", &[id], leader),
            )
        }
        MembershipAction::Add {
            id,
            address,
            is_voter,
            purpose,
            leader,
        } => {
            let method = if *is_voter {
                "conductor_addServerAsVoter"
            } else {
                "conductor_addServerAsNonvoter"
            };
            let call = membership_call(method, &[id, address_or_placeholder(address)], leader);
            Instruction::with_rpc(add_text(id, address, *purpose), call)
        }
        MembershipAction::RejoinIfCopied { id } => Instruction::new(format!(
            "If the directory of {id} was copied from another server, remove {id} from the \
             cluster and re-add it with an empty directory.",
            id = one_line(id)
        )),
        MembershipAction::RejoinUnableToAppend { id } => Instruction::new(format!(
            "Remove {} from the cluster, and re-add it with an empty directory. The server cannot \
             append entries, so it does not count towards the quorum.",
            one_line(id)
        )),
        MembershipAction::RejoinOneAtATime { servers } => Instruction::new(format!(
            "Remove and re-add {}, one at a time. Follow docs/runbooks/replace-server.md.",
            ids_with_noun(servers)
        )),
        MembershipAction::MatchExpectedMembers => Instruction::new(
            "Correct the file given to --expect, or change the cluster membership on the leader \
             to match that file.",
        ),
    }
}

fn remove_text(id: &str, leader: &LeaderRpc) -> String {
    let mut text = format!("Remove server {} from the cluster.", one_line(id));
    if matches!(leader, LeaderRpc::Candidates(_)) {
        text += &format!(
            " Only the leader accepts the call. If your --rpc.port is not {DEFAULT_RPC_PORT}, \
             change the port."
        );
    }
    text
}

fn add_text(id: &str, address: &MemberAddress, purpose: AddPurpose) -> String {
    let id = one_line(id);
    let mut text = match purpose {
        AddPurpose::NewMember => format!("On the leader, add {id} to the cluster."),
        AddPurpose::Rejoin => {
            format!("On the leader, add server {id}, and wait until that server has caught up.")
        }
        AddPurpose::ChangeAddress => format!("On the leader, change the address of {id}."),
    };
    if !matches!(address, MemberAddress::Known(_)) {
        let placeholder = address_or_placeholder(address);
        text += &format!(" Replace {placeholder} with the Raft address of server {id}.");
    }
    if purpose == AddPurpose::ChangeAddress {
        text += &format!(" Then set --consensus.advertised of {id} to the same address.");
    }
    text
}

/// Builds the call for a membership change. The configuration version follows the `arguments`.
fn membership_call(method: &'static str, arguments: &[&str], leader: &LeaderRpc) -> RpcCall {
    let mut params: Vec<Value> = arguments.iter().copied().map(Value::from).collect();
    params.push(ANY_CONFIGURATION_VERSION.into());

    let addresses = match leader {
        LeaderRpc::Known(address) => vec![address.clone()],
        LeaderRpc::Candidates(addresses) if addresses.is_empty() => {
            vec![format!("LEADER:{DEFAULT_RPC_PORT}")]
        }
        LeaderRpc::Candidates(addresses) => addresses.clone(),
    };
    RpcCall {
        method,
        params,
        addresses,
    }
}
