//! The guard of a member's own directory while the other members have a leader: then the leader has all that counts, and sends it.

use std::net::UdpSocket;
use std::path::Path;
use std::sync::Arc;

use crate::host::{Conductor, Processes};
use crate::raft::{Server, Suffrage};
use crate::report::{Finding, FindingId};
use crate::status::{Limits, Listed, Live, Local};

/// The last words of a refusal.
pub(crate) const INSTEAD: &str = "the cluster still has a leader. To see how to repair this server, run:\n  op-conductor-init verify";

/// The finding, if an op-conductor of this machine uses one of `dirs` and another member leads. `members` count where its own state
/// names none. Nobody is asked about copies, whose members may be production: only on a member's machine.
pub(crate) fn others_lead(dirs: &[&Path], members: &[Arc<Server>]) -> Option<Finding> {
    let (processes, limits) = (Processes::here(), Limits::default());
    let is_meant =
        |it: &Conductor| it.network == processes.network() && dirs.iter().any(|dir| it.uses(dir));
    let listed = |it: &Arc<Server>| Listed {
        id: it.id.clone(),
        address: it.address.clone(),
        is_voter: it.suffrage == Suffrage::Voter,
    };
    let mut own: Vec<Local> = processes
        .conductors()
        .into_iter()
        .filter(is_meant)
        .map(|it| Local::new(it, limits))
        .collect();
    own.iter_mut()
        .filter(|it| it.servers.is_empty())
        .for_each(|it| it.servers.extend(members.iter().map(listed)));
    own.retain(|Local { it, servers, .. }| {
        let address = servers
            .iter()
            .find(|member| member.id == it.id)
            .and_then(|own| Live::address(it, own, limits));
        it.pid.is_some() || address.is_some_and(|ip| UdpSocket::bind((ip, 0)).is_ok())
    });
    let id = own.first()?.it.id.clone();
    let live = Live::of_machine(own, limits);
    let leader = live
        .leader
        .as_deref()
        .filter(|leader| !live.is_foreign && live.at(leader).is_none())?;
    let rpc = &live
        .members
        .iter()
        .find(|member| member.id() == leader)?
        .rpc;
    let message = format!(
        "the cluster is running with {leader} as its leader. If the state of {id} were replaced, {id} would lose votes and log entries but still take part in elections"
    );
    let hint = format!(
        "start {id} with its existing state. If that state is lost or corrupt, call conductor_removeServer at {rpc}, start {id} with an empty directory, and call conductor_addServerAsVoter"
    );
    Some(Finding::error(FindingId::RestoreClusterHasLeader, message).hint(hint))
}
