//! A cluster as an operator runs it: with watchers, a service manager and a config.toml.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{fs, mem};

use super::ledger::Ledger;
use crate::cluster_status::cluster::LocalCluster;
use crate::cluster_status::watcher::Watcher;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::HIDE_CONDUCTORS;
use crate::devnet::profile::Profile;
use crate::devnet::{Devnet, TIMEOUT, rpc, wait_for};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Deployment {
    /// The running watchers, by host.
    pub(super) watchers: BTreeMap<String, Watcher>,
    pub(super) cluster: LocalCluster,
    pub(super) ledger: Ledger,
    /// The measurements and the steps of the operator in the current scenario.
    notes: Vec<String>,
}

impl Deployment {
    /// Generates state with the genesis block as its unsafe head, and starts all servers.
    pub(super) fn start(profile: Profile) -> Deployment {
        let devnet = Devnet::start_with(profile);
        let url = devnet.conductor_execution_url(&devnet.host(0));
        wait_for("the execution client", || rpc::get_block(&url, "latest"));
        let cluster = LocalCluster::start_on(devnet, &["--execution-rpc", &url]);
        cluster.write_members_file();

        let hosts = cluster.hosts();
        let mut deployment = Deployment {
            watchers: BTreeMap::new(),
            cluster,
            ledger: Ledger::start(hosts.clone()),
            notes: Vec::new(),
        };
        deployment.start_watchers(&hosts);
        deployment
    }

    pub(super) fn profile(&self) -> Profile {
        self.cluster.devnet.profile
    }

    pub(super) fn note(&mut self, note: String) {
        println!("note at {} s: {note}", self.cluster.uptime().as_secs());
        self.notes.push(note);
    }

    pub(super) fn take_notes(&mut self) -> Vec<String> {
        mem::take(&mut self.notes)
    }

    fn start_watchers(&mut self, hosts: &[String]) {
        for host in hosts {
            self.watchers
                .insert(host.clone(), Watcher::start(&self.cluster, host));
        }
    }

    /// Kills every program and the watchers on `hosts`.
    pub(super) fn cut_power(&mut self, hosts: &[String]) {
        self.watchers.retain(|host, _| !hosts.contains(host));
        self.cluster.cut_power(hosts);
    }

    pub(super) fn shut_down(&mut self, host: &str) {
        self.watchers.remove(host);
        self.cluster.shut_down(host);
    }

    /// Starts the watchers and every program on `hosts`, and returns the highest block that one of
    /// their execution clients has kept.
    pub(super) fn boot(&mut self, hosts: &[String]) -> u64 {
        self.start_watchers(hosts);
        let highest_kept = self.cluster.boot(hosts);
        self.cluster.devnet.connect_execution_clients();
        highest_kept
    }

    /// Resumes an op-conductor that has started paused, as the guides require after a planned start.
    pub(super) fn resume_after_start(&self, host: &str) {
        if self.profile().starts_paused {
            wait_for("op-conductor to resume", || {
                rpc::call(&rpc::conductor_url(host), "conductor_resume")
            });
        }
    }

    /// Runs the program on a machine without an op-conductor, and asserts that it succeeds.
    pub(super) fn run(&self, arguments: &str) -> RunOutput {
        let output = self
            .cluster
            .binary(&Vec::from_iter(arguments.split_whitespace()))
            .env(HIDE_CONDUCTORS, "1")
            .capture();
        println!("$ op-conductor-init {arguments}\n{}", output.text());
        output.expect_exit(0)
    }

    /// Returns whether `condition` comes true within `timeout`. Meanwhile, programs that exit are
    /// restarted.
    pub(super) fn comes_true(
        &mut self,
        timeout: Duration,
        condition: impl Fn(&Deployment) -> bool,
    ) -> bool {
        let deadline = Instant::now() + timeout;
        while !condition(self) {
            if Instant::now() >= deadline {
                return false;
            }
            self.cluster.devnet.restart_exited_programs();
            sleep(POLL_INTERVAL);
        }
        true
    }

    /// Waits until `condition` is true, without the help of an operator.
    pub(super) fn wait_until(
        &mut self,
        description: &str,
        condition: impl Fn(&Deployment) -> bool,
    ) {
        assert!(
            self.comes_true(TIMEOUT, condition),
            "timed out waiting for {description}"
        );
    }

    /// Waits until every execution client has `count` blocks that do not exist yet.
    pub(super) fn wait_for_blocks(&mut self, count: u64) {
        let target = self.ledger.highest_number() + count;
        self.wait_until("new blocks on every client", |deployment| {
            deployment.ledger.is_on_all_clients(target)
        });
    }

    /// Asserts that the cluster becomes healthy by itself, that one sequencer produces blocks with
    /// transactions, and that every client has every block that was ever published.
    pub(super) fn assert_intact(&mut self) {
        self.cluster.devnet.resend_lost_transactions();
        self.wait_for_blocks(1);
        self.run("status --members config.toml --wait 90s");
        self.wait_until("a block with transactions", |deployment| {
            let block = rpc::get_block(&deployment.cluster.devnet.execution_url(0), "latest");
            // The first transaction of every block is a deposit.
            block.is_some_and(|block| block["transactions"][1].is_string())
        });
        assert_eq!(self.cluster.devnet.active_sequencers().len(), 1);
        let replaced = self.ledger.take_replaced_numbers();
        assert!(replaced.is_empty(), "blocks were replaced: {replaced:?}");
    }

    /// Returns the last log lines of all programs, and the logs of the watchers.
    pub(super) fn log_tails(&self) -> String {
        let mut tails = self.cluster.devnet.log_tails();
        for host in self.cluster.hosts() {
            let log = fs::read_to_string(self.cluster.devnet.log_path(&host, "watcher")).unwrap();
            tails += &format!("---- watcher at {host}\n{log}");
        }
        tails
    }
}
