//! A mock network of two op-nodes and their op-conductors, which serve JSON-RPC on loopback.

use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use op_conductor_init::handover::Nodes;
use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::head::Endpoint;

use super::mock_server::start_server;
use super::mock_state::{NetworkState, Role, TICK};

// The positions of the URLs in `MockNetwork::handover_args`.
pub(super) const FROM_ARG: usize = 2;
pub(super) const TO_ARG: usize = 4;
pub(super) const CONDUCTOR_ARG: usize = 6;
pub(super) const FOLLOWER_ARG: usize = 8;

/// The mock servers and the chain that they share. Dropping the network stops the chain.
pub(crate) struct MockNetwork {
    state: Arc<Mutex<NetworkState>>,
    /// The URLs of [`Role::Single`], [`Role::Leader`], [`Role::Conductor`] and [`Role::Follower`].
    pub(crate) urls: [String; 4],
    pub(super) old_conductor_url: Option<String>,
}

impl Drop for MockNetwork {
    fn drop(&mut self) {
        self.state().is_shut_down = true;
    }
}

impl MockNetwork {
    /// Starts a network in which the single op-node sequences and both op-conductors are paused.
    pub(crate) fn new() -> MockNetwork {
        MockNetwork::on_host("127.0.0.1")
    }

    /// Like [`MockNetwork::new`], on another loopback address.
    ///
    /// The address matters because, at 127.0.0.1, a refused connection may come from a tunnel
    /// instead of the server's host.
    pub(super) fn on_host(host: &'static str) -> MockNetwork {
        let state = Arc::new(Mutex::new(NetworkState::new()));
        let urls = [Role::Single, Role::Leader, Role::Conductor, Role::Follower]
            .map(|role| start_server(role, host, &state));

        let chain = Arc::clone(&state);
        thread::spawn(move || {
            loop {
                let mut state = chain.lock().unwrap();
                state.tick();
                if state.is_shut_down {
                    break;
                }
                drop(state);
                thread::sleep(TICK);
            }
        });
        MockNetwork {
            state,
            urls,
            old_conductor_url: None,
        }
    }

    /// Starts a network and applies `change` to its state.
    pub(super) fn with(change: impl FnOnce(&mut NetworkState)) -> MockNetwork {
        let network = MockNetwork::new();
        change(&mut network.state());
        network
    }

    /// Starts a network that is ready for a handover to the op-node `to`.
    pub(super) fn ready_for(to: Role) -> MockNetwork {
        if to == Role::Single {
            MockNetwork::with(NetworkState::make_cluster_active)
        } else {
            MockNetwork::new()
        }
    }

    /// Starts a network in which the single op-node has an op-conductor too, which is not paused.
    pub(super) fn with_two_clusters() -> MockNetwork {
        let mut network = MockNetwork::with(|state| state.old_conductor_paused = Some(false));
        network.old_conductor_url = Some(start_server(
            Role::OldConductor,
            "127.0.0.1",
            &network.state,
        ));
        network
    }

    /// Locks the state. The servers do not respond while the guard is held.
    pub(super) fn state(&self) -> MutexGuard<'_, NetworkState> {
        self.state.lock().unwrap()
    }

    pub(super) fn url(&self, role: Role) -> &str {
        &self.urls[role as usize]
    }

    pub(super) fn endpoint(&self, role: Role) -> Endpoint {
        Endpoint::new(self.url(role), []).unwrap()
    }

    /// Returns the RPC clients for a handover to the op-node `to`.
    pub(super) fn nodes(&self, to: Role, timeout: Duration) -> Nodes {
        let mut conductors = vec![
            Conductor::new(self.endpoint(Role::Conductor), timeout),
            Conductor::new(self.endpoint(Role::Follower), timeout),
        ];
        if let Some(url) = &self.old_conductor_url {
            conductors.push(Conductor::new(Endpoint::new(url, []).unwrap(), timeout));
        }
        Nodes {
            from: OpNode::new(self.endpoint(to.other_node()), timeout),
            to: OpNode::new(self.endpoint(to), timeout),
            conductors,
        }
    }

    /// Returns the program's arguments for a handover from the single op-node to the leader's.
    pub(super) fn handover_args(&self) -> Vec<String> {
        let [single, leader, conductor, follower] = self.urls.each_ref().map(String::as_str);
        [
            "handover",
            "--from",
            single,
            "--to",
            leader,
            "--conductor",
            conductor,
            "--follower",
            follower,
        ]
        .map(str::to_owned)
        .to_vec()
    }

    /// Removes all faults, and waits until a crashed server accepts connections again.
    pub(super) fn clear_faults(&self) {
        let mut state = self.state();
        state.injected_fault = None;
        state.unresponsive = None;
        state.stuck_node = None;
        state.unsigned_node = None;
        if state.is_follower_leader {
            // Follow the hint of the error: restart the op-node, then transfer leadership back.
            state.active[Role::Leader as usize] = false;
            state.is_follower_leader = false;
        }
        drop(state);

        while self.state().is_port_closed {
            thread::sleep(TICK);
        }
    }

    /// Returns the op-nodes that sequence and can publish their blocks.
    pub(super) fn active_sequencers(&self) -> Vec<Role> {
        let state = self.state();
        [Role::Single, Role::Leader]
            .into_iter()
            .filter(|role| state.is_sequencing(*role))
            .collect()
    }
}
