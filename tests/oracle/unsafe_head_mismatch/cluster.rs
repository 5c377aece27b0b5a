//! A devnet with three op-conductors, whose execution clients can be rolled back.

use std::fs;
use std::time::Duration;

use serde_json::json;

use super::MISMATCH_MESSAGE;
use crate::common::output::Capture;
use crate::common::poll_until;
use crate::common::program::launcher;
use crate::devnet::guide_runner::shell_functions;
use crate::devnet::{Devnet, SERVERS, TIMEOUT, rpc};

/// The flags that all op-conductors share.
///
/// With this unsafe interval, op-conductor transfers leadership by itself only when the latest
/// block is a minute old. The number of trailing logs is op-conductor's default: each leader that
/// cannot sequence appends an entry, so the devnet's small value would soon push the blocks out of
/// the log.
const CONDUCTOR_FLAGS: [&str; 8] = [
    "--raft.bootstrap=false",
    "--consensus.port=50050",
    "--rpc.port=8547",
    "--rollup.config=rollup.json",
    "--healthcheck.interval=1",
    "--healthcheck.unsafe-interval=60",
    "--healthcheck.min-peer-count=1",
    "--raft.trailing-logs=10240",
];

/// The number and hash of a block.
#[derive(Debug, PartialEq)]
pub(super) struct BlockId {
    pub(super) number: u64,
    pub(super) hash: String,
}

/// The result of rolling back execution clients.
pub(super) struct RollbackOutcome {
    /// The latest block before the rollback.
    pub(super) last_block: BlockId,
    /// Whether the chain is halted after the op-conductors were resumed.
    pub(super) is_halted: bool,
}

/// The three servers `sequencer-0` to `sequencer-2`.
pub(super) struct MismatchCluster {
    pub(super) devnet: Devnet,
}

impl MismatchCluster {
    /// Calls `poll` until it returns a value. Panics with the logs of all programs after the
    /// timeout.
    pub(super) fn wait_for<T>(&self, description: &str, poll: impl FnMut() -> Option<T>) -> T {
        poll_until(TIMEOUT, Duration::from_millis(100), poll).unwrap_or_else(|| {
            let logs = self.devnet.log_tails();
            panic!("timed out waiting for {description}\n{logs}")
        })
    }

    /// Calls `condition` until it returns true.
    pub(super) fn wait_until(&self, description: &str, mut condition: impl FnMut() -> bool) {
        self.wait_for(description, || condition().then_some(()));
    }

    /// Returns a block of a server's execution client. `tag` is `latest` or a hexadecimal number.
    pub(super) fn block(&self, server: usize, tag: &str) -> Option<BlockId> {
        let block = rpc::get_block(&self.devnet.execution_url(server), tag)?;
        Some(BlockId {
            number: rpc::parse_quantity(&block["number"])?,
            hash: block["hash"].as_str()?.to_owned(),
        })
    }

    /// Returns the latest block number of each execution client, or 0 if it does not respond.
    fn latest_block_numbers(&self) -> [u64; 3] {
        SERVERS.map(|server| self.block(server, "latest").map_or(0, |block| block.number))
    }

    /// Returns the servers whose op-conductor reports that it is the leader.
    pub(super) fn leaders(&self) -> Vec<usize> {
        SERVERS
            .into_iter()
            .filter(|&server| {
                rpc::returns_true(&self.devnet.conductor_url(server), "conductor_leader")
            })
            .collect()
    }

    pub(super) fn wait_for_leader(&self) -> usize {
        self.wait_for("a leader", || self.leaders().first().copied())
    }

    /// Calls a method on each op-conductor, and retries until the call succeeds.
    fn call_all_conductors(&self, method: &str) {
        for server in SERVERS {
            self.wait_for(method, || {
                rpc::call(&self.devnet.conductor_url(server), method)
            });
        }
    }

    /// Runs shell commands from the docs and returns their stdout, which must not contain a
    /// JSON-RPC error.
    ///
    /// The placeholders `CONDUCTOR`, `NODE` and `URL` are replaced with the URLs of `server`, and
    /// the runbook's `rpc` function is defined.
    pub(super) fn run_commands(&self, server: usize, commands: &str) -> String {
        let commands = commands
            .replace("CONDUCTOR", &self.devnet.conductor_url(server))
            .replace("NODE", &self.devnet.node_url(server))
            .replace("URL", &self.devnet.execution_url(server));

        let output = launcher("sh")
            .args(["-c", &format!("{}{commands}", shell_functions())])
            .current_dir(self.devnet.path())
            .capture_lossy();
        println!("{server}$ {}\n{}", commands.trim_end(), output.text());
        assert!(
            !output.stdout.contains("\"error\":{"),
            "{commands}: {output}\n{}",
            self.devnet.log_tails()
        );
        output.stdout
    }

    /// Runs shell commands for each server in turn, and returns the outputs.
    pub(super) fn run_commands_on_all(&self, commands: &str) -> [String; 3] {
        SERVERS.map(|server| self.run_commands(server, commands))
    }

    /// Starts a server's op-node. Without `extra_flags`, it sequences on its own.
    pub(super) fn start_node(&mut self, server: usize, extra_flags: &[&str]) {
        let host = self.devnet.host(server);
        let mut flags = self.devnet.standalone_node_flags(&host);
        flags.extend(extra_flags.iter().map(ToString::to_string));
        flags.push(format!(
            "--conductor.rpc={}",
            self.devnet.conductor_url(server)
        ));
        self.devnet.start_program(&host, "op-node", &flags);
    }

    /// Starts op-nodes that are under the control of op-conductor, and waits until they respond.
    pub(super) fn start_managed_nodes(&mut self, servers: &[usize]) {
        for &server in servers {
            self.start_node(server, &["--sequencer.stopped", "--conductor.enabled"]);
        }
        for &server in servers {
            self.wait_for("op-node", || {
                rpc::call(&self.devnet.node_url(server), "optimism_syncStatus")
            });
        }
    }

    /// Starts all op-conductors, and waits until they respond.
    pub(super) fn start_conductors(&mut self) {
        let state_dir = self.devnet.path().join("raft-state");
        for server in SERVERS {
            let host = self.devnet.host(server);
            let mut flags = vec![
                format!("--raft.server.id=sequencer-{server}"),
                format!("--consensus.addr={host}"),
                format!("--consensus.advertised={host}:50050"),
                format!("--rpc.addr={host}"),
                format!("--node.rpc={}", self.devnet.node_url(server)),
                format!("--execution.rpc={}", self.devnet.execution_url(server)),
                format!("--raft.storage.dir={}", state_dir.display()),
            ];
            flags.extend(CONDUCTOR_FLAGS.map(str::to_owned));
            self.devnet.start_program(&host, "op-conductor", &flags);
        }
        self.call_all_conductors("conductor_paused");
    }

    /// Returns how often the op-conductors have logged a mismatch.
    fn mismatch_count(&self) -> usize {
        let mut count = 0;
        for server in SERVERS {
            let log_path = self
                .devnet
                .log_path(&self.devnet.host(server), "op-conductor");
            let log = fs::read_to_string(log_path).unwrap_or_default();
            count += log.matches(MISMATCH_MESSAGE).count();
        }
        count
    }

    /// Waits until the op-conductors have logged more than `previous_count` mismatches, and returns
    /// true.
    ///
    /// Returns false if a block after `last_number` appears first, which means that Raft elected a
    /// leader that can sequence.
    pub(super) fn wait_for_halt(&self, previous_count: usize, last_number: u64) -> bool {
        self.wait_for(MISMATCH_MESSAGE, || {
            if self.mismatch_count() > previous_count {
                return Some(true);
            }
            let has_new_block = SERVERS.into_iter().any(|server| {
                self.block(server, "latest")
                    .is_some_and(|block| block.number > last_number)
            });
            has_new_block.then_some(false)
        })
    }

    /// Waits until the leader is the only active sequencer and all servers have two new blocks.
    /// Returns the leader.
    pub(super) fn wait_for_block_production(&self, scenario: &str) -> usize {
        let target = self.latest_block_numbers().into_iter().max().unwrap() + 2;
        let leader = self.wait_for(scenario, || {
            let leaders = self.leaders();
            if leaders.len() != 1 || self.devnet.active_sequencers() != leaders {
                return None;
            }
            let all_reached_target = self
                .latest_block_numbers()
                .iter()
                .all(|number| *number >= target);
            all_reached_target.then_some(leaders[0])
        });
        println!(
            "== {scenario}: sequencer-{leader} is active, and all servers have block {target}"
        );
        leader
    }

    /// Removes the last three blocks from the execution clients of `servers` while the cluster is
    /// paused. Then makes `next_leader` the leader, if given, and resumes the cluster.
    pub(super) fn roll_back_clients(
        &mut self,
        servers: &[usize],
        next_leader: Option<usize>,
    ) -> RollbackOutcome {
        // A chain that is catching up with the clock leaves its followers several blocks behind.
        self.wait_until("all clients to follow the chain closely", || {
            let mut numbers = self.latest_block_numbers();
            numbers.sort_unstable();
            numbers[2] - numbers[0] <= 1
        });
        let last_block = self.pause_and_stop_sequencer();
        self.wait_until("all clients to have the last block", || {
            self.latest_block_numbers() == [last_block.number; 3]
        });

        let target = last_block.number - 3;
        for &server in servers {
            self.devnet
                .stop_program(&self.devnet.host(server), "op-node");
            rpc::call_with(
                &self.devnet.execution_url(server),
                "debug_setHead",
                &json!([format!("{target:#x}")]),
            );
            assert_eq!(self.block(server, "latest").unwrap().number, target);
        }
        self.start_managed_nodes(servers);
        if let Some(server) = next_leader {
            self.transfer_leadership(server);
        }

        let previous_count = self.mismatch_count();
        self.call_all_conductors("conductor_resume");
        let is_halted = self.wait_for_halt(previous_count, last_block.number);
        RollbackOutcome {
            last_block,
            is_halted,
        }
    }

    /// Pauses all op-conductors, stops the leader's sequencer, and returns its last block.
    fn pause_and_stop_sequencer(&self) -> BlockId {
        self.call_all_conductors("conductor_pause");
        let leader = self.wait_for_leader();
        let node_url = self.devnet.node_url(leader);
        self.wait_until("the sequencer to stop", || {
            rpc::call(&node_url, "admin_stopSequencer");
            rpc::call(&node_url, "admin_sequencerActive") == Some(false.into())
        });
        self.block(leader, "latest").unwrap()
    }

    /// Requests leadership transfers until `server` is the leader.
    fn transfer_leadership(&self, server: usize) {
        let params = json!([
            format!("sequencer-{server}"),
            self.devnet.raft_address(server)
        ]);
        self.wait_until("the next leader", || {
            let leader_url = self.devnet.conductor_url(self.wait_for_leader());
            rpc::call_with(&leader_url, "conductor_transferLeaderToServer", &params);
            self.wait_for_leader() == server
        });
    }
}
