//! The two halts that a leadership transfer causes, and the printed commands that end them.

use std::slice;

use serde_json::json;

use super::cluster::{LocalCluster, RAFT_PORT, wait_for_blocks};
use super::report::{Report, Viewpoint};
use super::{Followers, Scenario};
use crate::devnet::rpc;

/// How often a test tries to cause a halt that depends on a race.
const MAX_ATTEMPTS: usize = 8;

pub(super) const SCENARIOS: &[Scenario] = &[
    ("the first two voters lose their op-nodes", transfer_loop),
    // The flag stays, so this scenario is the last one.
    (
        "a round-robin transfer goes to a dead voter",
        stuck_transfer,
    ),
];

/// Makes the first voter the leader, and returns the hosts in the order of the membership.
fn lead_from_first_voter(cluster: &mut LocalCluster) -> [String; 3] {
    let hosts: [String; 3] = cluster.hosts().try_into().unwrap();
    cluster.write_members_file();
    cluster.transfer_leadership(&hosts[0]);
    wait_for_blocks(&hosts[2], 2);
    hosts
}

fn transfer_loop(cluster: &mut LocalCluster, _: &Followers) {
    for _ in 0..MAX_ATTEMPTS {
        let [first, second, third] = lead_from_first_voter(cluster);
        cluster.devnet.stop_program(&second, "op-node");
        cluster.wait_for_lost_server(Viewpoint::Url(&first), &second, "op_node_down");
        cluster.devnet.stop_program(&first, "op-node");

        let report = wait_for_loop(cluster, Viewpoint::Url(&third))
            .and_then(|_| wait_for_loop(cluster, Viewpoint::ServerWithMembersFile(&third)));
        if let Some(report) = &report {
            cluster.paste_step(report, "conductor_pause");
            wait_for_blocks(&third, 2);
        }
        cluster.restart_nodes(&[first, second]);
        if report.is_some() {
            return;
        }
        cluster.repair();
    }
    panic!("the loop ended by itself in every attempt");
}

/// Returns the report of the loop, or `None` if the third voter has taken over. Raft chooses that
/// voter if it happens to have the longest log.
fn wait_for_loop(cluster: &LocalCluster, viewpoint: Viewpoint<'_>) -> Option<Report> {
    let report = cluster.wait_for_report(viewpoint, |report| {
        report.state == "halted" || report.leader.as_deref() == Some("s2")
    });
    if report.leader.as_deref() == Some("s2") {
        return None;
    }
    assert_eq!(report.servers_with("transfer_loop"), ["s0", "s1"]);
    Some(report)
}

/// Stops the op-node of the leader `first` while `second` is down, and returns whether the chain
/// halts. If `third` takes over instead, leadership is given back.
///
/// The halt needs the failed transfer to be still "in progress" at the next attempt, which is a
/// race. An earlier transfer to the same server makes the failed one block for longer.
/// (hashicorp/raft raft.go `leadershipTransfer`)
fn try_to_get_stuck(cluster: &mut LocalCluster, [first, second, third]: [&String; 3]) -> bool {
    cluster.wait_for_lost_server(Viewpoint::Server(first), second, "server_down");
    let target = json!([cluster.server_id(second), format!("{second}:{RAFT_PORT}")]);
    rpc::call_with(
        &rpc::conductor_url(first),
        "conductor_transferLeaderToServer",
        &target,
    );
    cluster.devnet.stop_program(first, "op-node");

    let report = cluster.wait_for_report(Viewpoint::ServerWithMembersFile(third), |report| {
        let has_failed_over = report.state == "degraded" && report.leader.as_deref() == Some("s2");
        has_failed_over || report.has_problem("transfer_stuck")
    });
    if report.has_problem("transfer_stuck") {
        return true;
    }
    cluster.restart_nodes(slice::from_ref(first));
    cluster.start_conductor(second);
    cluster.repair();
    cluster.transfer_leadership(first);
    wait_for_blocks(third, 2);
    cluster.devnet.stop_program(second, "op-conductor");
    false
}

fn stuck_transfer(cluster: &mut LocalCluster, _: &Followers) {
    for host in cluster.hosts() {
        let flags = cluster.conductor_flags.get_mut(&host).unwrap();
        flags.push("--raft.round-robin-leader-transfer".to_owned());
        cluster.devnet.stop_program(&host, "op-conductor");
        cluster.start_conductor(&host);
    }
    cluster.repair();
    let [first, second, third] = lead_from_first_voter(cluster);
    cluster.devnet.stop_program(&second, "op-conductor");
    let viewpoint = Viewpoint::ServerWithMembersFile(&third);
    let is_stuck = (0..MAX_ATTEMPTS).any(|_| try_to_get_stuck(cluster, [&first, &second, &third]));
    assert!(is_stuck, "leadership was transferred in every attempt");

    // The return of the op-node does not end this halt.
    cluster.restart_nodes(&[first]);
    let report = cluster.wait_for_state(viewpoint, "halted", &["leader_not_sequencing"]);
    cluster.paste_step(&report, "member transfer s2");
    wait_for_blocks(&third, 2);

    cluster.start_conductor(&second);
}
