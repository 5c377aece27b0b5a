//! Tests of the observer against mock op-conductors on loopback.

use std::time::Duration;

use serde_json::json;

use super::remote::{observe_targets, system_network, with_target_sampler};
use super::{CheckRequest, NamedCluster, RpcTarget, StatusTimeouts};
use crate::host::ConductorProcess;
use crate::http_server::{ErrorObject, Response, serve};
use crate::status::classify::classify;
use crate::status::cluster_status::State;
use crate::status::observation::{Backend, ChainProgress, NoResponse, Observations};
use crate::status::tests::builder::{ALL, Cluster, HEAD, block, process_with_flags};
use crate::status::tests::mock_cluster::{LONG_TIMEOUT, MockCluster};

/// Observes the servers of `mock` by their URLs.
fn observe(mock: &MockCluster, failover: Duration) -> Observations {
    let targets = mock.addresses.clone().map(RpcTarget::from_address);
    let timeouts = StatusTimeouts {
        remote_request: LONG_TIMEOUT,
        failover,
        ..StatusTimeouts::default()
    };
    observe_targets(
        &NamedCluster::from_targets(targets.to_vec()),
        &[],
        None,
        timeouts,
        CheckRequest::default(),
    )
}

#[test]
fn healthy_follower_gets_two_calls_that_it_logs() {
    let mock = MockCluster::start();
    let observations = observe(&mock, LONG_TIMEOUT);
    assert_eq!(classify(&observations).state, State::Healthy);
    assert_eq!(
        observations.servers[0].execution_client,
        Backend::Responding(())
    );
    assert_eq!(mock.state().refused_calls, [0, 2, 2]);
}

#[test]
fn brief_loss_of_the_leader_raises_no_alarm() {
    let mock = MockCluster::start();
    mock.state().leaderless_responses = 2;
    let observations = observe(&mock, StatusTimeouts::default().failover);
    assert_eq!(classify(&observations).state, State::Healthy);
}

#[test]
fn only_the_unhealthy_follower_is_asked_about_its_backends() {
    let mock = MockCluster::start();
    mock.state().is_client_down[2] = true;
    let observations = observe(&mock, Duration::from_millis(300));
    assert_eq!(classify(&observations).state, State::Degraded);
    assert_eq!(observations.servers[2].op_node, Backend::Reachable);
    assert_eq!(
        observations.servers[2].execution_client,
        Backend::Failed(NoResponse::BackendError)
    );
    assert_eq!(observations.servers[1].op_node, Backend::NotVisible);
    assert_eq!(mock.state().refused_calls[2], 1);
}

/// Returns the process of a server of `mock`, with further `flags`.
fn local_process(mock: &MockCluster, server: usize, flags: &str) -> ConductorProcess {
    process_with_flags(&format!(
        "--raft.server.id={} --rpc.addr=127.0.0.1 --rpc.port={} {flags}",
        ALL[server], mock.addresses[server].port
    ))
}

/// Takes one sample of an advancing chain, on the host of `processes`.
fn sample(targets: &[RpcTarget], processes: &[ConductorProcess]) -> Cluster {
    let timeouts = StatusTimeouts::from_request_timeout(LONG_TIMEOUT);
    let network = system_network(timeouts);
    let observations = with_target_sampler(
        &network,
        &NamedCluster::from_targets(targets.to_vec()),
        processes,
        None,
        timeouts,
        |mut sampler| {
            loop {
                let sample = sampler.sample();
                if !sample.has_open_requests {
                    return sample.observations;
                }
            }
        },
    );
    Cluster(observations).progress(ChainProgress::Advancing)
}

/// Starts an active sequencer, and returns its `--node.rpc` flag. All have the same p2p key.
fn start_sequencer() -> String {
    let address = serve(|request| {
        Response::json_rpc(request, |method, _| match method {
            "optimism_syncStatus" => Ok(json!({"unsafe_l2": block(HEAD)})),
            "admin_sequencerActive" | "admin_conductorEnabled" => Ok(json!(true)),
            "opp2p_self" => Ok(json!({"peerID": "copied"})),
            _ => Err(ErrorObject::unknown_method(method)),
        })
    });
    format!("--node.rpc=http://{address}")
}

#[test]
fn advertised_address_conflicts_only_with_the_host_and_port_of_another_member() {
    let mock = MockCluster::start();
    let targets = mock.addresses.clone().map(RpcTarget::from_address);
    for flag in [
        "--consensus.advertised=127.0.0.1:",
        "--consensus.addr=127.0.0.1 --consensus.port=",
    ] {
        for (port, state, problems) in [
            (mock.addresses[1].port, State::Healthy, &[][..]),
            (1, State::Healthy, &[]),
            (
                mock.addresses[2].port,
                State::Degraded,
                &["raft_address_conflict"],
            ),
        ] {
            let process = local_process(&mock, 1, &format!("{flag}{port}"));
            sample(&targets, &[process]).assert_state(state, problems);
        }
    }
}

#[test]
fn members_file_reveals_exchanged_addresses_from_any_host() {
    let mock = MockCluster::start();
    let mut targets = mock.addresses.clone().map(RpcTarget::from_address);
    let members = mock.state().members.clone();
    for (target, member) in targets.iter_mut().zip(&members) {
        target.listings.push(member.clone());
    }
    sample(&targets, &[]).assert_state(State::Healthy, &[]);

    mock.state().members[1]
        .address
        .clone_from(&members[2].address);
    mock.state().members[2]
        .address
        .clone_from(&members[1].address);
    sample(&targets, &[]).assert_state(State::Degraded, &["raft_address_conflict"; 2]);
}

#[test]
fn copied_node_rpc_is_no_split_brain() {
    let mock = MockCluster::start();
    let targets = mock.addresses.clone().map(RpcTarget::from_address);
    let flag = start_sequencer();
    let processes = [0, 1].map(|server| local_process(&mock, server, &flag));
    sample(&targets, &processes)
        .assert_state(State::Degraded, &["shared_op_node"])
        .assert_tolerance(Some(0));
}

#[test]
fn second_sequencer_on_localhost_is_found_despite_a_copied_key() {
    let mock = MockCluster::start();
    let targets = mock.addresses.clone().map(RpcTarget::from_address);
    let processes = [0, 1].map(|server| local_process(&mock, server, &start_sequencer()));
    for visible in [&processes[..], &processes[1..]] {
        sample(&targets, visible).assert_state(State::SplitBrain, &["multiple_sequencers"]);
    }
}
