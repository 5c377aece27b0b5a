//! A new cluster on three hosts, and the checks of its chain, which do not use op-conductor-init.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use rustix::process::Signal;
use serde_json::json;

use super::services::{self, Watcher};
use super::settings::{Settings, server_id};
use crate::devnet::block_monitor::BlockMonitor;
use crate::devnet::guide_runner::{GuideRunner, ShellOutput};
use crate::devnet::profile::Profile;
use crate::devnet::{Devnet, SERVERS, rpc, wait_for, wait_until};

const PROFILE: Profile = Profile {
    has_separate_hosts: true,
    block_time_secs: 2,
    l1_block_time_secs: 6,
    l1_poll_interval_secs: 2,
    // With a short interval, a slow start would move leadership to a faulty follower. The long one
    // also leaves every stall to the guide's way back.
    unsafe_interval_secs: 300,
    ..Profile::DEFAULT
};

const BLOCK_POLL_INTERVAL: Duration = Duration::from_millis(400);

/// Three servers with watchers.
pub(super) struct Deployment {
    /// The running watchers by server. They must be dropped before the devnet's directory.
    watchers: BTreeMap<usize, Watcher>,
    runner: GuideRunner,
    settings: [Settings; 3],
    monitors: [BlockMonitor; 3],
}

impl Drop for Deployment {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.runner.devnet.log_tails());
        }
    }
}

impl Deployment {
    /// Deploys a cluster whose settings `apply_mistake` has changed, and waits until sequencer-1
    /// produces blocks.
    pub(super) fn start(apply_mistake: fn(&mut [Settings; 3])) -> Deployment {
        let devnet = Devnet::start_with(PROFILE);
        let mut settings = SERVERS.map(|server| Settings::new(&devnet, server));
        apply_mistake(&mut settings);
        let monitors = SERVERS.map(|server| {
            BlockMonitor::start_with_interval(&devnet.host(server), BLOCK_POLL_INTERVAL)
        });
        let mut deployment = Deployment {
            watchers: BTreeMap::new(),
            runner: GuideRunner::new(devnet),
            settings,
            monitors,
        };

        deployment.install_files();
        deployment.start_on_all_hosts("op-node");
        deployment.wait_for_peers();
        deployment.start_on_all_hosts("op-conductor");
        deployment.start_watchers();
        deployment.make_leader(0);
        deployment.wait_for_new_block();
        deployment
    }

    /// Generates the state, and sets up each host.
    fn install_files(&mut self) {
        let ids = SERVERS.map(server_id).join(",");
        let addresses = SERVERS.map(|server| self.settings[server].generated_address.clone());
        let output = self.run(&format!(
            "op-conductor-init generate --quiet --initial-leader sequencer-1 \
             --execution-rpc http://seq-1.example:8545 --server-ids {ids} --nodes {}",
            addresses.join(",")
        ));
        assert_eq!(output.exit_code, 0);
        self.runner.write_members_file(str::to_owned);

        let devnet = &self.runner.devnet;
        for (server, settings) in self.settings.iter().enumerate() {
            let host = devnet.host(server);
            let copy_files = format!(
                "cp ../config.toml .; mkdir raft-state; cp -r ../raft-state/{} raft-state",
                server_id(server)
            );
            devnet.run_script(&host, &copy_files);
            devnet.run_script(&host, settings.setup_script);
            services::install_unit(devnet, &host, settings);
        }
    }

    /// Starts `program` on every host on which it is not running.
    fn start_on_all_hosts(&mut self, program: &str) {
        let devnet = &mut self.runner.devnet;
        for (server, settings) in self.settings.iter().enumerate() {
            let host = devnet.host(server);
            services::start(devnet, &host, settings, program);
        }
    }

    fn start_watchers(&mut self) {
        let devnet = &self.runner.devnet;
        for (server, settings) in self.settings.iter().enumerate() {
            let watcher = Watcher::start(devnet, &devnet.host(server), settings);
            self.watchers.insert(server, watcher);
        }
    }

    /// Waits until the op-node of sequencer-1 has enough peers to pass its first health check.
    fn wait_for_peers(&self) {
        let min_count = self.settings[0]
            .conductor
            .get("--healthcheck.min-peer-count");
        let min_count: u64 = min_count.parse().unwrap();
        wait_until("the peers of the initial leader", || {
            let stats = rpc::call(&self.runner.devnet.node_url(0), "opp2p_peerStats");
            stats.is_some_and(|stats| stats["connected"].as_u64() >= Some(min_count))
        });
    }

    /// Moves leadership to `target` if necessary, and waits until that server is sequencing.
    fn make_leader(&self, target: usize) {
        let devnet = &self.runner.devnet;
        let params = json!([server_id(target), self.settings[target].generated_address]);
        wait_until("the chosen leader to sequence", || {
            let sequencers = devnet.active_sequencers();
            for &other in sequencers.iter().filter(|&&server| server != target) {
                let url = devnet.conductor_url(other);
                rpc::call_with(&url, "conductor_transferLeaderToServer", &params);
            }
            sequencers == [target]
        });
    }

    /// Runs shell commands on the operator's workstation, which is not one of the three hosts.
    pub(super) fn run(&mut self, commands: &str) -> ShellOutput {
        println!("$ {}", commands.trim_end());
        self.runner
            .run_with_ssh(commands, |devnet, server, command| {
                let host = devnet.host(server);
                services::run_remote_command(devnet, &host, &self.settings[server], command)
            })
    }

    /// Waits until two execution clients have a block that does not exist yet, and returns the URL
    /// of one of them.
    fn wait_for_new_block(&self) -> String {
        // A sequencer can publish a block shortly before its timestamp.
        let min_timestamp = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() + 2;
        let urls = SERVERS.map(|server| self.runner.devnet.execution_url(server));
        wait_for("a new block on two servers", || {
            std::thread::sleep(BLOCK_POLL_INTERVAL);
            let mut current = urls
                .iter()
                .filter(|url| head_timestamp(url) >= Some(min_timestamp));
            current.nth(1).cloned()
        })
    }

    /// Asserts that new blocks reach a follower by gossip, and that the chain has every block that
    /// any execution client ever had. Afterwards, the watchers are stopped.
    pub(super) fn assert_chain_continues(&mut self) {
        // A follower may need its watcher for the blocks that it has missed, but not for new ones.
        self.wait_for_new_block();
        self.watchers.clear();
        let url = self.wait_for_new_block();
        for monitor in &self.monitors {
            monitor.assert_blocks_kept_by(&url);
        }
    }

    /// Kills all programs of `server` while it leads, asserts that the chain continues without an
    /// operator, and starts the programs again.
    pub(super) fn assert_survives_loss_of(&mut self, server: usize) {
        println!("==== the host of {} is lost", server_id(server));
        self.make_leader(server);
        self.wait_for_new_block();

        let devnet = &mut self.runner.devnet;
        let host = devnet.host(server);
        let programs = PROFILE.server_programs();
        self.watchers.remove(&server);
        for program in &programs {
            devnet.send_signal(&host, program, Signal::KILL);
        }
        for program in &programs {
            devnet.stop_program(&host, program);
        }
        self.assert_chain_continues();

        for program in programs.iter().rev() {
            self.start_on_all_hosts(program);
        }
        self.start_watchers();
        let output = self.run("op-conductor-init status --members config.toml --wait 2m");
        assert_eq!(output.exit_code, 0);
    }
}

/// Returns the timestamp of an execution client's latest block, or `None` if the client is down.
fn head_timestamp(url: &str) -> Option<u64> {
    rpc::parse_quantity(&rpc::get_block(url, "latest")?["timestamp"])
}
