//! Tests of the observer against mock op-conductors on loopback.

use std::time::Duration;

use super::remote::observe_targets;
use super::{CheckRequest, RpcTarget, StatusTimeouts};
use crate::status::classify::classify;
use crate::status::cluster_status::State;
use crate::status::observation::{Backend, NoResponse, Observations};
use crate::status::tests::mock_cluster::{LONG_TIMEOUT, MockCluster};

/// Observes the servers of `mock` by their URLs.
fn observe(mock: &MockCluster, failover: Duration) -> Observations {
    let targets = mock.addresses.clone().map(RpcTarget::from_address);
    let timeouts = StatusTimeouts {
        remote_request: LONG_TIMEOUT,
        failover,
        ..StatusTimeouts::default()
    };
    observe_targets(&targets, &[], None, timeouts, CheckRequest::default())
}

#[test]
fn healthy_follower_gets_one_call_that_it_logs() {
    let mock = MockCluster::start();
    let observations = observe(&mock, LONG_TIMEOUT);
    assert_eq!(classify(&observations).state, State::Healthy);
    assert_eq!(
        observations.servers[0].execution_client,
        Backend::Responding(())
    );
    assert_eq!(mock.state().refused_calls, [0, 1, 1]);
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
