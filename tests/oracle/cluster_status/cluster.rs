//! A devnet with three op-conductors that `status` discovers as local processes, and the means to
//! inject faults into it.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::common::output::{Capture, RunOutput};
use crate::common::program::{HIDE_CONDUCTORS, PROGRAM, launcher, search_path};
use crate::common::write_executable;
use crate::devnet::profile::Profile;
use crate::devnet::{Devnet, SERVERS, rpc, split_flags, wait_for, wait_until};

pub(super) const CONDUCTOR_PORT: u16 = 8547;
pub(super) const RAFT_PORT: u16 = 50_050;

/// A stand-in for `systemctl`. For `show` it prints the file `unit` in its own directory, and it
/// appends all other invocations to the file `invocations`.
const FAKE_SYSTEMCTL: &str =
    "#!/bin/sh\ncd \"${0%/*}\"\ncase $1 in show) cat unit;; *) echo \"$@\" >>invocations;; esac\n";

/// A firewall rule that drops the packets to some ports of a server, until this value is dropped.
pub(super) struct Partition {
    rule: String,
}

impl Partition {
    fn run_iptables(&self, operation: &str) -> bool {
        let status = Command::new("iptables")
            .arg(operation)
            .args(self.rule.split(' '))
            .status();
        status.is_ok_and(|status| status.success())
    }

    /// Drops all packets to these ports of `host`, in the network namespace of the test.
    pub(super) fn new(host: &str, ports: &[u16]) -> Partition {
        let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
        let partition = Partition {
            rule: format!(
                "INPUT -d {host} -p tcp -m multiport --dports {} -j DROP",
                ports.join(",")
            ),
        };
        assert!(partition.run_iptables("-A"), "iptables failed");
        partition
    }
}

impl Drop for Partition {
    fn drop(&mut self) {
        // If this fails, the cluster does not become healthy again, and the test fails.
        self.run_iptables("-D");
    }
}

/// The three servers `s0` to `s2`. The methods identify a server by its IP address.
pub(super) struct LocalCluster {
    pub(super) devnet: Devnet,
    /// The flags of each op-conductor, by host.
    pub(super) conductor_flags: BTreeMap<String, Vec<String>>,
    start_time: Instant,
}

impl LocalCluster {
    /// Generates state without an unsafe head, and starts all servers on it.
    pub(super) fn start(block_time_secs: u64) -> LocalCluster {
        let devnet = Devnet::start_with(Profile {
            block_time_secs,
            ..Profile::DEFAULT
        });
        LocalCluster::start_on(devnet, &[])
    }

    /// Generates state with the additional `generate_flags`, and starts all servers on it.
    pub(super) fn start_on(devnet: Devnet, generate_flags: &[&str]) -> LocalCluster {
        let hosts = SERVERS.map(|server| devnet.host(server));
        let addresses = SERVERS.map(|server| devnet.raft_address(server)).join(",");
        let mut cluster = LocalCluster {
            devnet,
            conductor_flags: BTreeMap::new(),
            start_time: Instant::now(),
        };

        cluster
            .binary(&[
                "generate",
                "--server-ids",
                "s0,s1,s2",
                "--nodes",
                &addresses,
                "--initial-leader",
                "s1",
            ])
            .args(generate_flags)
            .capture()
            .expect_exit(0);
        cluster.create_bin_dir();

        for (server, host) in hosts.iter().enumerate() {
            cluster.start_node(host);
            cluster
                .conductor_flags
                .insert(host.clone(), conductor_flags(&cluster.devnet, server));
        }
        for host in &hosts {
            cluster.start_conductor(host);
        }
        cluster
    }

    /// Creates the directory that provides the fake `systemctl` to shell commands.
    fn create_bin_dir(&self) {
        let bin_dir = self.devnet.path().join("bin");
        fs::create_dir(&bin_dir).unwrap();
        write_executable(bin_dir.join("systemctl"), FAKE_SYSTEMCTL);
        self.set_systemd_unit("");
    }

    /// Sets the output of `systemctl show`. An empty string means that there is no unit.
    pub(super) fn set_systemd_unit(&self, properties: &str) {
        fs::write(self.devnet.path().join("bin/unit"), properties).unwrap();
    }

    /// Starts or restarts the op-node on `host`.
    pub(super) fn start_node(&mut self, host: &str) {
        let mut flags = self.devnet.standalone_node_flags(host);
        flags.extend(["--sequencer.stopped", "--conductor.enabled"].map(str::to_owned));
        flags.push(format!("--conductor.rpc={}", rpc::conductor_url(host)));
        self.devnet.start_program(host, "op-node", &flags);
    }

    /// Stops the op-nodes on `hosts`, starts them, and waits until each has found its unsafe head.
    pub(super) fn restart_nodes(&mut self, hosts: &[String]) {
        for host in hosts {
            self.devnet.stop_program(host, "op-node");
        }
        for host in hosts {
            self.start_node(host);
        }
        for host in hosts {
            wait_until("op-node to find its head", || unsafe_head_number(host) != 0);
        }
    }

    /// Starts the op-conductor on `host`, and waits until it responds.
    pub(super) fn start_conductor(&mut self, host: &str) {
        // op-conductor exits if its op-node does not respond yet.
        wait_for("op-node", || {
            rpc::call(&rpc::node_url(host), "admin_sequencerActive")
        });
        self.devnet
            .start_program(host, "op-conductor", &self.conductor_flags[host]);
        wait_for_conductor(host);
    }

    /// Stops the op-conductor on `host`, and lets `systemctl` report it as a local service.
    pub(super) fn stop_conductor_service(&mut self, host: &str) {
        self.devnet.stop_program(host, "op-conductor");
        let flags = self.conductor_flags[host].join(" ");
        self.set_systemd_unit(&format!(
            "Id=op-conductor.service\nLoadState=loaded\nExecStart={{ path=x ; argv[]=x {flags} ; \
             x }}\n"
        ));
    }

    pub(super) fn pause_all_conductors(&self) {
        for host in self.conductor_flags.keys() {
            pause_conductor(host);
        }
    }

    /// Pauses all op-conductors and stops the sequencer. Returns the hash of the last block.
    pub(super) fn halt_chain(&self) -> Value {
        self.pause_all_conductors();
        let mut last_hash = None;
        for host in self.conductor_flags.keys() {
            if let Some(hash) = rpc::call(&rpc::node_url(host), "admin_stopSequencer") {
                last_hash = Some(hash);
            }
        }
        last_hash.unwrap_or_else(|| unsafe_head(&self.leader())["hash"].take())
    }

    /// Deletes both database files of the server on `host`, even if its op-conductor is running.
    pub(super) fn delete_databases(&self, host: &str) {
        for name in ["raft-log.db", "raft-stable.db"] {
            fs::remove_file(self.server_dir(host).join(name)).unwrap();
        }
    }

    pub(super) fn hosts(&self) -> Vec<String> {
        self.conductor_flags.keys().cloned().collect()
    }

    /// Waits for a leader, and returns its host.
    pub(super) fn leader(&self) -> String {
        wait_for("a leader", || {
            self.hosts()
                .into_iter()
                .find(|host| rpc::returns_true(&rpc::conductor_url(host), "conductor_leader"))
        })
    }

    /// Waits for a leader, and returns the hosts of the other two servers.
    pub(super) fn followers(&self) -> [String; 2] {
        let leader = self.leader();
        let mut hosts = self.hosts();
        hosts.retain(|host| *host != leader);
        hosts.try_into().unwrap()
    }

    /// Makes the server on `target` the leader.
    pub(super) fn transfer_leadership(&self, target: &str) {
        let params = json!([self.server_id(target), self.raft_address(target)]);
        wait_until("the leadership transfer", || {
            let leader = self.leader();
            if leader != target {
                rpc::call_with(
                    &rpc::conductor_url(&leader),
                    "conductor_transferLeaderToServer",
                    &params,
                );
            }
            leader == target
        });
    }

    pub(super) fn server_id(&self, host: &str) -> &str {
        self.conductor_flags[host][0]
            .strip_prefix("--raft.server.id=")
            .unwrap()
    }

    pub(super) fn raft_address(&self, host: &str) -> String {
        self.devnet.raft_address(self.devnet.server_index(host))
    }

    /// Returns the Raft directory of the server on `host`.
    pub(super) fn server_dir(&self, host: &str) -> PathBuf {
        self.devnet
            .path()
            .join("raft-state")
            .join(self.server_id(host))
    }

    pub(super) fn uptime(&self) -> Duration {
        self.start_time.elapsed()
    }

    /// Returns a command that runs in the devnet's directory, with the fake `systemctl`. It sees
    /// the op-conductors of the test's PID namespace.
    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = launcher(program);
        command
            .current_dir(self.devnet.path())
            .env("PATH", search_path(&[&self.devnet.path().join("bin")]))
            .env_remove(HIDE_CONDUCTORS);
        command
    }

    /// Returns a command that runs the binary with `args`.
    pub(super) fn binary(&self, args: &[&str]) -> Command {
        let mut command = self.command(PROGRAM);
        command.args(args);
        command
    }

    /// Writes the config.toml of op-conductor-ops, with the URLs of all programs.
    pub(super) fn write_members_file(&self) {
        let mut config = "[networks.devnet]\nsequencers = [\"s0\", \"s1\", \"s2\"]\n".to_owned();
        for host in self.hosts() {
            config += &format!(
                "[sequencers.{}]\nraft_addr = \"{}\"\nconductor_rpc_url = \"{}\"\nnode_rpc_url = \"{}\"\nvoting = true\n",
                self.server_id(&host),
                self.raft_address(&host),
                rpc::conductor_url(&host),
                rpc::node_url(&host)
            );
        }
        fs::write(self.devnet.path().join("config.toml"), config).unwrap();
    }

    /// Returns a command that runs `program` as on the host of one server.
    ///
    /// In a private mount namespace, empty directories cover the other op-conductors in /proc.
    pub(super) fn command_on_host(&self, host: &str, program: &str) -> Command {
        let mut script = String::new();
        for other in self.conductor_flags.keys().filter(|other| *other != host) {
            if let Some(pid) = self.devnet.process_id(other, "op-conductor") {
                script += &format!("mount -t tmpfs empty /proc/{pid}; ");
            }
        }
        script += "exec \"$@\"";

        let mut command = self.command("unshare");
        command.args(["--mount", "sh", "-ec", &script, "sh", program]);
        command
    }

    pub(super) fn run_binary(&self, args: &[&str]) -> RunOutput {
        self.binary(args).capture().expect_no_signal()
    }

    /// Runs the binary until `is_expected` accepts the result, and returns its output.
    pub(super) fn run_binary_until(
        &self,
        args: &[&str],
        is_expected: impl Fn(&RunOutput) -> bool,
    ) -> String {
        wait_for(&format!("the expected output of {args:?}"), || {
            let output = self.run_binary(args);
            println!("---- {args:?}\n{}", output.text());
            is_expected(&output).then_some(output.text())
        })
    }
}

/// Returns the flags for the op-conductor of a server. The first flag is the server id.
fn conductor_flags(devnet: &Devnet, server: usize) -> Vec<String> {
    let host = devnet.host(server);
    let raft_host = devnet.raft_host(server);
    let execution_url = devnet.conductor_execution_url(&host);
    let unsafe_interval = devnet.profile.unsafe_interval_secs;
    let state_dir = devnet.path().join("raft-state").display().to_string();
    let rollup_config = devnet.path().join("rollup.json").display().to_string();
    // The snapshot threshold is high because op-conductor crashes if it takes a snapshot without a
    // block, and the first block arrives only after several elections.
    let mut flags = format!(
        "--raft.server.id=s{server} --raft.storage.dir={state_dir} --raft.bootstrap=false \
         --consensus.addr={raft_host} --consensus.port=50050 \
         --consensus.advertised={raft_host}:50050 \
         --rpc.addr={host} --rpc.port=8547 --node.rpc=http://{host}:9545 \
         --execution.rpc={execution_url} --rollup.config={rollup_config} \
         --healthcheck.interval=1 --healthcheck.unsafe-interval={unsafe_interval} \
         --healthcheck.min-peer-count=1 --raft.snapshot-threshold=8192"
    );
    if devnet.profile.has_rollup_boost {
        flags += " --rollup-boost.enabled";
    }
    if devnet.profile.starts_paused {
        flags += " --paused";
    }
    split_flags(&flags)
}

/// Waits until the op-conductor on `host` responds.
pub(super) fn wait_for_conductor(host: &str) {
    wait_for("op-conductor", || {
        rpc::call(&rpc::conductor_url(host), "conductor_paused")
    });
}

/// Pauses the op-conductor on `host`, and waits until it confirms that.
pub(super) fn pause_conductor(host: &str) {
    let url = rpc::conductor_url(host);
    wait_until("op-conductor to pause", || {
        let is_accepted = rpc::call(&url, "conductor_pause").is_some();
        let is_paused = rpc::returns_true(&url, "conductor_paused");
        is_accepted && is_paused
    });
}

/// Waits until the op-node on `host` responds, and returns its unsafe head.
pub(super) fn unsafe_head(host: &str) -> Value {
    wait_for("op-node", || rpc::unsafe_head(&rpc::node_url(host)))
}

pub(super) fn unsafe_head_number(host: &str) -> u64 {
    unsafe_head(host)["number"].as_u64().unwrap()
}

/// Waits until the op-node on `host` has received `count` more blocks.
pub(super) fn wait_for_blocks(host: &str, count: u64) {
    let target = unsafe_head_number(host) + count;
    wait_until("new blocks", || unsafe_head_number(host) >= target);
}

/// Waits until the execution client on `host` responds, and returns the number of its latest block.
pub(super) fn client_head_number(host: &str) -> u64 {
    wait_for("the execution client", || {
        let block = rpc::get_block(&rpc::execution_url(host), "latest")?;
        rpc::parse_quantity(&block["number"])
    })
}

/// Waits until the execution client on `host` has the block `number`, and returns its hash.
pub(super) fn block_hash(host: &str, number: u64) -> String {
    wait_for("a block of the execution client", || {
        let block = rpc::get_block(&rpc::execution_url(host), &format!("{number:#x}"))?;
        block["hash"].as_str().map(str::to_owned)
    })
}
