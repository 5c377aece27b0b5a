//! The safety check against replacing a member's state while another member is the leader.
//!
//! Such a leader has every committed entry and replicates it, so the right repair is to re-add the
//! server. Replacing its state would make it lose votes and entries while it remains a voter.

use std::net::UdpSocket;
use std::path::Path;
use std::sync::Arc;

use crate::host::Processes;
use crate::raft::{Server, Suffrage};
use crate::status::{Limits, Listed, Live, Local};

/// A leader on another host, in the cluster of a local server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OtherLeader {
    /// The id of the local server whose state would be replaced.
    pub local_id: String,
    pub leader_id: String,
    pub leader_rpc: String,
}

/// Queries the cluster of the local op-conductors that use one of `dirs`, and returns its leader if
/// that is another member. `None` does not prove that there is no leader, because members may be
/// unreachable.
///
/// `fallback_members` are queried for a server whose own state lists no members. No request is sent
/// unless this host is a member's, because the members of a copy may be production servers.
pub(crate) fn find_other_leader(
    dirs: &[&Path],
    fallback_members: &[Arc<Server>],
) -> Option<OtherLeader> {
    let limits = Limits::default();
    let mut servers = local_servers_using(dirs, limits);
    for server in &mut servers {
        fill_in_missing_members(server, fallback_members);
    }
    servers.retain(|server| is_hosted_here(server, limits));
    let local_id = servers.first()?.process.id.clone();

    let cluster = Live::of_machine(servers, limits);
    let leader_id = cluster.leader.as_deref()?;
    let is_other_chain = cluster.is_foreign;
    let is_leader_local = cluster.at(leader_id).is_some();
    if is_other_chain || is_leader_local {
        return None;
    }
    let leader = cluster
        .members
        .iter()
        .find(|member| member.id() == leader_id)?;
    Some(OtherLeader {
        local_id,
        leader_id: leader_id.to_owned(),
        leader_rpc: leader.rpc.to_string(),
    })
}

/// Gives a server the `fallback_members`, if its own state lists no members.
fn fill_in_missing_members(server: &mut Local, fallback_members: &[Arc<Server>]) {
    let members = &mut server.servers;
    if members.is_empty() {
        members.extend(fallback_members.iter().map(|member| listed_member(member)));
    }
}

/// Returns the op-conductors in this network namespace that use one of `dirs`.
fn local_servers_using(dirs: &[&Path], limits: Limits) -> Vec<Local> {
    let processes = Processes::local();
    processes
        .conductors()
        .into_iter()
        .filter(|conductor| {
            conductor.netns_id == processes.own_netns_id()
                && dirs.iter().any(|dir| conductor.uses_directory(dir))
        })
        .map(|conductor| Local::new(conductor, limits))
        .collect()
}

/// Returns whether the server is running on this host, or has a Raft address of this host.
fn is_hosted_here(server: &Local, limits: Limits) -> bool {
    let conductor = &server.process;
    let own_entry = server
        .servers
        .iter()
        .find(|member| member.id == conductor.id);
    let ip = own_entry.and_then(|member| Live::address(conductor, member, limits));
    let is_running = conductor.pid.is_some();
    // Only an address of this host can be bound. Port 0 means any free port.
    is_running || ip.is_some_and(|ip| UdpSocket::bind((ip, 0)).is_ok())
}

fn listed_member(server: &Server) -> Listed {
    Listed {
        id: server.id.clone(),
        address: server.address.clone(),
        is_voter: server.suffrage == Suffrage::Voter,
    }
}
