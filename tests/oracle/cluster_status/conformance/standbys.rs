//! Compares two standbys whose op-nodes follow gossip although they cannot sequence. Server 1 loses
//! its L1, and the execution client of server 2 is syncing.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{Event, Pair};
use crate::cluster_status::cluster::{Partition, wait_for_blocks};
use crate::cluster_status::report::Viewpoint;
use crate::common::http_server::{Response, serve};
use crate::common::simulated_cluster::Process::{Client, Conductor, Node};
use crate::devnet::execution_client::execution_peer_port;
use crate::devnet::profile::{self, Profile};
use crate::devnet::{SERVERS, rpc, wait_until};

/// The usual profile with op-node's default interval for polling L1.
const PROFILE: Profile = Profile {
    l1_poll_interval_secs: 12,
    ..Profile::DEFAULT
};

pub(in crate::cluster_status) fn compare_standbys() {
    let mut pair = Pair::start_with(PROFILE);
    let l1_token = pair.relay_l1(1);
    pair.start_chain();
    wait_until("the first poll of L1", || {
        pair.sync_statuses(1)[0]["head_l1"]["number"].as_u64() > Some(0)
    });
    drop(l1_token);
    pair.simulated.state().world.lose_l1(1);
    let _partitions = pair.begin_client_sync(2);

    println!("==== op-node's L1 head stays behind the origin of its unsafe head");
    pair.real.wait_for_report(Viewpoint::AllServers, |report| {
        let stalled = report.servers_with("l1_stalled");
        assert!(stalled.iter().all(|id| *id == "s1"), "{}", report.text);
        stalled == ["s1"] && report.servers_with("execution_client_syncing") == ["s2"]
    });
    pair.wait_until_alike();
    for status in pair.sync_statuses(1) {
        let origin = status["unsafe_l2"]["l1origin"]["number"].as_u64().unwrap();
        assert!(
            status["head_l1"]["number"].as_u64().unwrap() < origin,
            "{status}"
        );
    }

    println!("==== neither standby produces a block as the leader");
    pair.apply(Event::Transfer { from: 0, to: 2 });
    pair.apply(Event::Transfer { from: 2, to: 1 });
}

/// Compares `eth_syncing` before the first block, on a running chain, and during a sync.
pub(in crate::cluster_status) fn compare_op_reth() {
    let client = profile::Client::Reth {
        persistence_threshold: 2,
    };
    let mut pair = Pair::start_with(Profile { client, ..PROFILE });
    pair.simulated.state().world.servers[2].node.is_reth = true;
    pair.simulated.state().world.restart(Client(2));
    pair.assert_sync_without_target(2);

    pair.start_chain();
    assert_eq!(pair.sync_progress(2), [false, false]);
    let _partitions = pair.begin_client_sync(2);
    pair.assert_sync_without_target(2);
}

impl Pair {
    pub(super) fn start_chain(&mut self) {
        self.wait_until_alike();
        self.apply(Event::Start(0));
        for server in SERVERS {
            self.compare_call(Conductor(server), "conductor_resume", [&json!([]); 2]);
        }
    }

    /// Restarts an op-node with an L1 endpoint that works until the returned token is dropped.
    fn relay_l1(&mut self, server: usize) -> Arc<()> {
        let devnet = &mut self.real.devnet;
        let host = devnet.host(server);
        let mut flags = devnet.program_flags(&host, "op-node");
        let l1_url = flags
            .iter()
            .find_map(|flag| flag.strip_prefix("--l1="))
            .unwrap()
            .to_owned();
        let token = Arc::new(());
        let weak_token = Arc::downgrade(&token);
        let address = serve(move |request| {
            if weak_token.upgrade().is_none() {
                return Response::Disconnect;
            }
            Response::json_rpc(request, |method, params| {
                Ok(rpc::call_with(&l1_url, method, params).ok_or("no result from L1")?)
            })
        });
        flags.push(format!("--l1=http://{address}"));
        devnet.start_program(&host, "op-node", &flags);
        token
    }

    /// Gives a server an empty execution client, whose sync lasts as long as the partitions do.
    fn begin_client_sync(&mut self, server: usize) -> [Partition; 3] {
        println!("==== op-node's head follows gossip while its client is empty");
        let devnet = &mut self.real.devnet;
        let host = devnet.host(server);
        let mut flags = devnet.program_flags(&host, "op-node");
        flags.push("--syncmode=execution-layer".to_owned());
        devnet.stop_program(&host, "op-node");
        devnet.stop_program(&host, devnet.profile.client_program());
        devnet.delete_client_data(&host);
        let partitions =
            SERVERS.map(|peer| Partition::new(&devnet.host(peer), &[execution_peer_port(peer)]));
        devnet.start_execution_client(&host);
        devnet.start_program(&host, "op-node", &flags);
        wait_for_blocks(&host, 1);

        let head = self.simulated.state().world.servers[server].node.head;
        self.simulated
            .state()
            .world
            .begin_client_sync(server, head.number);
        self.wait_until_alike();

        let [real, simulated] = self.sync_statuses(server).map(|status| {
            for key in ["safe_l2", "current_l1"] {
                assert_eq!(status[key]["hash"], format!("0x{:064x}", 0), "{status}");
            }
            json!([format!(
                "{:#x}",
                status["unsafe_l2"]["number"].as_u64().unwrap()
            )])
        });
        for process in [Node(server), Conductor(server)] {
            assert!(!self.compare_call(process, "optimism_outputAtBlock", [&real, &simulated]));
        }
        partitions
    }

    /// Asserts that both clients report a sync whose `highestBlock` is just their current block.
    fn assert_sync_without_target(&self, server: usize) {
        for progress in self.sync_progress(server) {
            assert_eq!(progress["highestBlock"], progress["currentBlock"]);
            let mut stages = progress["stages"].as_array().unwrap().iter();
            assert!(
                stages.any(|stage| stage["name"] == "Headers" && stage["block"].is_string()),
                "{progress}"
            );
        }
    }

    fn sync_progress(&self, server: usize) -> [Value; 2] {
        self.send(Client(server), "eth_syncing", [&json!([]); 2])
            .map(|mut response| response["result"].take())
    }

    pub(super) fn sync_statuses(&self, server: usize) -> [Value; 2] {
        self.send(Node(server), "optimism_syncStatus", [&json!([]); 2])
            .map(|mut response| response["result"].take())
    }
}
