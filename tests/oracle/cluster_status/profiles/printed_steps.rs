//! An operator who runs `status` on one host after another, and does only what the program prints.
//!
//! Some steps have no command, because restarts depend on the deployment. The operator recognizes
//! those by their text.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;

use super::deployment::Deployment;
use crate::cluster_status::cluster::client_head_number;
use crate::cluster_status::report::{Report, Viewpoint};
use crate::common::output::Capture;
use crate::devnet::profile::SyncMode;
use crate::devnet::{TIMEOUT, rpc, wait_for};

/// The time that the operator gives a step to take effect.
const STEP_INTERVAL: Duration = Duration::from_secs(3);
/// The time after which the operator concludes that a sync or a start makes no progress.
const MAX_WAIT: Duration = Duration::from_secs(45);

/// The message of the panic if the printed steps do not make the cluster healthy.
pub(super) const ENDLESS_STEPS: &str = "the steps do not end";

impl Deployment {
    /// Follows the printed steps until the cluster is healthy, and notes each of them.
    pub(super) fn follow_printed_steps(&mut self) {
        let start = Instant::now();
        let mut last_step = start;
        for host in self.cluster.hosts().iter().cycle() {
            self.cluster.devnet.restart_exited_programs();
            let report = self.cluster.report(Viewpoint::ServerWithMembersFile(host));
            if report.is_healthy() && report.fault_tolerance == Some(1) {
                return;
            }
            assert!(start.elapsed() < 4 * TIMEOUT, "{ENDLESS_STEPS}");
            let text = report.step["text"].as_str().unwrap_or_default();
            let is_wait = text.starts_with("Wait") || text.contains("wait if");
            if !is_wait || last_step.elapsed() > MAX_WAIT {
                self.follow_step(host, &report);
                last_step = Instant::now();
            }
            sleep(STEP_INTERVAL);
        }
    }

    fn follow_step(&mut self, host: &str, report: &Report) {
        let text = report.step["text"].as_str().unwrap_or_default();
        let mut named_hosts = self.cluster.hosts();
        let means_other_hosts = text.contains("on their hosts");
        named_hosts.retain(|host| text.contains(self.cluster.server_id(host)) != means_other_hosts);

        if !report.command().is_empty() {
            self.note_step(report.step["action"].as_str().unwrap(), host);
            self.paste_on_host(host, report.command());
            return;
        }
        for host in &named_hosts {
            if text.starts_with("Restart op-node")
                || (text.contains("--syncmode") && self.has_sync_mode_flag(host))
            {
                self.restart_node(host);
            } else if text.contains("run `replay`") {
                self.note_step("replay", host);
                self.paste_on_host(host, "op-conductor-init replay --yes");
            }
        }
    }

    fn has_sync_mode_flag(&self, host: &str) -> bool {
        let flags = self.cluster.devnet.program_flags(host, "op-node");
        flags.iter().any(|flag| flag.starts_with("--syncmode"))
    }

    fn note_step(&mut self, step: &str, host: &str) {
        self.note(format!(
            "operator on {}: {step}",
            self.cluster.server_id(host)
        ));
    }

    /// Runs a printed command. If it fails, the operator follows its hint.
    fn paste_on_host(&mut self, host: &str, command: &str) {
        let mut shell = self.cluster.command_on_host(host, "sh");
        let output = shell.args(["-uc", command]).capture_lossy();
        let text = output.text();
        println!("$ {command}\n{text}");
        if output.status.success() {
            return;
        }
        if text.contains("debug_setHead") {
            self.drop_unexecuted_blocks();
        } else if text.contains("hint: restart op-node")
            || (text.contains("--syncmode") && self.has_sync_mode_flag(host))
        {
            self.restart_node(host);
        }
    }

    /// Makes each op-geth that is behind forget the blocks above its head, which it would not
    /// execute again.
    fn drop_unexecuted_blocks(&mut self) {
        let mut hosts = self.cluster.hosts();
        hosts.retain(|host| client_head_number(host) + 1 < self.ledger.highest_number());
        for host in &hosts {
            self.note_step("debug_setHead, restart op-geth and op-node", host);
            self.cluster.devnet.stop_program(host, "op-node");
            let head = json!([format!("{:#x}", client_head_number(host))]);
            wait_for("debug_setHead", || {
                rpc::call_with(&rpc::execution_url(host), "debug_setHead", &head)
            });
            self.cluster.devnet.start_execution_client(host);
        }
        self.cluster.devnet.connect_execution_clients();
        for host in &hosts {
            self.cluster.start_node(host);
        }
    }

    /// Restarts an op-node without `--syncmode`. Its next start follows the profile again.
    fn restart_node(&mut self, host: &str) {
        self.note_step("restart op-node", host);
        let profile = self.profile();
        self.cluster.devnet.profile.sync_mode = SyncMode::ConsensusLayer;
        self.cluster.start_node(host);
        self.cluster.devnet.profile = profile;
    }
}
