//! Compares what the programs report after a restart: op-node before it has reached its follow
//! source, and op-conductor before its first health check.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::{Event, Pair};
use crate::cluster_status::report::Viewpoint;
use crate::common::http_server::{Response, serve};
use crate::common::simulated_cluster::Process::{Conductor, Node};
use crate::common::simulated_cluster::{FollowSource, MAX_REQUEST_LEN};
use crate::devnet::{TIMEOUT, rpc, wait_until};

pub(in crate::cluster_status) fn compare_restarted_programs() {
    let mut pair = Pair::start();
    pair.start_chain();
    pair.assert_long_request_is_refused_unread();

    println!("==== a standby has not reached its follow source, and can take over");
    let is_source_up = pair.restart_with_follow_source(1);
    pair.wait_for_same_zero_blocks(1);
    pair.real.wait_for_report(Viewpoint::AllServers, |report| {
        assert!(
            !report.has_problem("execution_client_syncing"),
            "{}",
            report.text
        );
        report.text.starts_with("HEALTHY") && report.text.contains("--l2.follow.source")
    });
    pair.apply(Event::Transfer { from: 0, to: 1 });

    println!("==== the follow source responds");
    is_source_up.store(true, Ordering::SeqCst);
    pair.simulated.state().world.servers[1].node.follow_source = FollowSource::Reached;
    pair.wait_for_same_zero_blocks(1);
    pair.wait_for_same_zero_blocks(0);

    println!("==== op-conductor sequences before its first health check");
    let host = pair.real.devnet.host(2);
    let flags = pair.real.conductor_flags.get_mut(&host).unwrap();
    flags.extend(["--healthcheck.interval=3600", "--paused=false"].map(str::to_owned));
    pair.real.start_conductor(&host);
    pair.simulated.state().world.health_interval_ms = 3_600_000;
    pair.simulated.state().world.restart(Conductor(2));
    pair.wait_until_alike();
    pair.apply(Event::Transfer { from: 1, to: 2 });
}

impl Pair {
    /// Restarts an op-node with a follow source, which relays op-node 0 once the result is set.
    fn restart_with_follow_source(&mut self, server: usize) -> Arc<AtomicBool> {
        let devnet = &mut self.real.devnet;
        let is_up = Arc::new(AtomicBool::new(false));
        let is_relay_up = Arc::clone(&is_up);
        let source_url = devnet.node_url(0);
        let address = serve(move |request| {
            if !is_relay_up.load(Ordering::SeqCst) {
                return Response::new("502 Bad Gateway", "");
            }
            Response::json_rpc(request, |method, params| {
                Ok(rpc::call_with(&source_url, method, params).ok_or("no result")?)
            })
        });
        let host = devnet.host(server);
        let mut flags = devnet.program_flags(&host, "op-node");
        flags.push(format!("--l2.follow.source=http://{address}"));
        devnet.start_program(&host, "op-node", &flags);

        let mut state = self.simulated.state();
        state.world.servers[server].node.follow_source = FollowSource::NotReached;
        state.world.restart(Node(server));
        drop(state);
        self.wait_until_alike();
        is_up
    }

    /// Waits until the same blocks are all zeros in the sync statuses of both op-nodes.
    fn wait_for_same_zero_blocks(&self, server: usize) {
        let zero_hash = json!(format!("0x{:064x}", 0));
        wait_until("the same blocks to be zero", || {
            let [real, simulated] = self.sync_statuses(server).map(|status| {
                ["unsafe_l2", "safe_l2", "pending_safe_l2", "current_l1"]
                    .map(|key| status[key]["hash"] == zero_hash)
            });
            real == simulated
        });
    }

    /// Announces a request that is one byte too long, and expects the refusal without sending it.
    fn assert_long_request_is_refused_unread(&self) {
        for url in self.urls(Node(0)) {
            let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
            stream.set_read_timeout(Some(TIMEOUT)).unwrap();
            let head = format!(
                "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
                 Content-Length: {}\r\n\r\n",
                MAX_REQUEST_LEN + 1
            );
            stream.write_all(head.as_bytes()).unwrap();
            let status_line = BufReader::new(stream).lines().next().unwrap().unwrap();
            assert!(status_line.contains(" 413 "), "{url}: {status_line}");
        }
    }
}
