//! A local OP Stack chain of three servers that run unmodified op-node and op-conductor processes,
//! and the execution client of a [`Profile`].
//!
//! Each server has its own loopback address or network namespace, so that all programs can use
//! their usual ports.

mod batcher;
pub(crate) mod block_monitor;
mod disk;
pub(crate) mod execution_client;
mod follow_source;
pub(crate) mod guide_runner;
pub(crate) mod hosts;
pub(crate) mod namespace;
pub(crate) mod profile;
pub(crate) mod rpc;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime};

use op_conductor_init::gate::testing::{Genesis, StackConfig};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use self::disk::Disk;
use self::hosts::HostNamespaces;
use self::profile::{Profile, SyncMode};
use crate::common::poll_until;
use crate::supplied_programs::supplied_program_path;

/// The time within which a program starts, even on a busy host.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(90);

/// The indexes of the three servers.
pub(crate) const SERVERS: [usize; 3] = [0, 1, 2];

/// The first three octets of all addresses.
const SUBNET: &str = "127.1.1";
/// The first three octets of the Raft addresses, if the profile separates them.
const RAFT_SUBNET: &str = "127.1.2";
/// The first three octets of all addresses, if the profile has separate hosts.
const BRIDGE_SUBNET: &str = "10.1.1";

/// The chains that exchange messages from Lagoon on. The second one does not exist, but with it the
/// upgrade block also activates the interop contracts, as on OP Mainnet.
/// (op-node/rollup/derive/attributes.go `PreparePayloadAttributes`)
const DEPENDENCY_SET: &str = r#"{"dependencies": {"901": {}, "902": {}}}"#;

/// An upper bound on how long before its timestamp a block is published.
const PUBLICATION_MARGIN: Duration = Duration::from_secs(1);

/// Signed transactions of one account, one per line, in the order of their nonces.
static TRANSACTIONS: LazyLock<String> = LazyLock::new(|| {
    let output = Command::new(program_path("payments")).arg("5000").output();
    String::from_utf8(output.unwrap().stdout).unwrap()
});
/// The account that sends the [`TRANSACTIONS`].
const SENDER: &str = "0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266";

/// The processes and files of a devnet. Dropping it kills the processes.
pub(crate) struct Devnet {
    /// The settings with which programs start. A change does not affect running programs.
    pub(crate) profile: Profile,
    /// The disks by their mount points in `dir`. They must be dropped before that directory.
    disks: BTreeMap<String, Disk>,
    /// The namespaces of each host, if the profile has separate hosts.
    host_namespaces: BTreeMap<String, HostNamespaces>,
    dir: TempDir,
    /// The running programs, by host and program name.
    processes: BTreeMap<(String, String), RunningProgram>,
    /// A background thread sends transactions until this token is dropped.
    traffic_token: Arc<()>,
}

struct RunningProgram {
    child: Child,
    flags: Vec<String>,
}

impl Drop for Devnet {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            if process.child.kill().is_ok() {
                let _ = process.child.wait();
            }
        }
    }
}

impl Devnet {
    /// Starts a devnet with the default profile.
    pub(crate) fn start() -> Devnet {
        Devnet::start_with(Profile::DEFAULT)
    }

    /// Starts an L1 and the execution client of each server, and begins to send transactions. The
    /// caller starts op-node and op-conductor.
    pub(crate) fn start_with(profile: Profile) -> Devnet {
        assert_eq!(std::process::id(), 1, "a devnet needs `run_in_namespace`");
        let mut devnet = Devnet {
            profile,
            disks: BTreeMap::new(),
            host_namespaces: BTreeMap::new(),
            dir: tempfile::tempdir().unwrap(),
            processes: BTreeMap::new(),
            traffic_token: Arc::default(),
        };
        if profile.loses_page_cache {
            devnet.mount_disks();
        }
        if profile.has_separate_hosts {
            devnet.create_hosts();
        }

        let genesis = Genesis::now();
        fs::write(
            devnet.path().join("l1.json"),
            batcher::fund_account(&genesis.l1),
        )
        .unwrap();
        devnet.write_l2_genesis(&genesis);
        fs::write(devnet.path().join("dependencies.json"), DEPENDENCY_SET).unwrap();
        fs::write(devnet.path().join("jwt"), b"11".repeat(32)).unwrap();

        devnet.start_l1();
        for server in SERVERS {
            let host = devnet.host(server);
            devnet.start_execution_client(&host);
            devnet.sync_new_database(&host);
            devnet.start_rollup_boost(&host);
        }
        devnet.connect_execution_clients();
        devnet.write_rollup_config(&genesis);
        if profile.has_follow_source {
            devnet.start_follow_source();
        }
        devnet.start_transactions(0);
        devnet
    }

    /// Initializes and starts the op-geth that serves as the L1.
    fn start_l1(&mut self) {
        let host = self.l1_host();
        let data_dir = self.path_string("l1");
        let init = Command::new(program_path("op-geth"))
            .args(["init", "--state.scheme=hash", "--datadir", &data_dir])
            .arg(self.path_string("l1.json"))
            .output()
            .unwrap();
        assert!(
            init.status.success(),
            "{}",
            String::from_utf8_lossy(&init.stderr)
        );

        let shared_dir = self.path_string(".");
        let mut flags = StackConfig {
            listen: &host,
            files: &shared_dir,
            data: &data_dir,
            peer_port: 0,
        }
        .l1_arguments();
        let period = self.profile.l1_block_time_secs.to_string();
        set_flag(&mut flags, "--dev.period", &period);
        self.start_program(&host, "op-geth", &flags);
    }

    /// Writes `l2.json`, with the upgrades of the profile.
    fn write_l2_genesis(&self, genesis: &Genesis) {
        let mut l2: Value = serde_json::from_slice(&genesis.l2).unwrap();
        let genesis_time = rpc::parse_quantity(&l2["timestamp"]).unwrap();
        for (name, number) in self.profile.upgrades() {
            let time = genesis_time + number * self.profile.block_time_secs;
            l2["config"][format!("{name}Time")] = time.into();
        }
        fs::write(self.path().join("l2.json"), l2.to_string()).unwrap();
    }

    /// Writes `rollup.json` to the shared directory and to each server's home directory.
    fn write_rollup_config(&self, genesis: &Genesis) {
        let l1_hash = genesis_hash(&self.l1_host());
        let l2_hash = genesis_hash(&self.host(0));
        let mut config: Value =
            serde_json::from_slice(&genesis.rollup(&l1_hash, &l2_hash)).unwrap();
        config["block_time"] = self.profile.block_time_secs.into();
        let genesis_time = config["genesis"]["l2_time"].as_u64().unwrap();
        for (name, number) in self.profile.upgrades() {
            let time = genesis_time + number * self.profile.block_time_secs;
            config[format!("{name}_time")] = time.into();
        }

        let config = config.to_string();
        for server in SERVERS {
            fs::write(
                self.home_dir(&self.host(server)).join("rollup.json"),
                &config,
            )
            .unwrap();
        }
        fs::write(self.path().join("rollup.json"), config).unwrap();
    }

    /// Starts to send a few transactions per second to all execution clients. Without transactions,
    /// two sequencers would produce identical blocks.
    fn start_transactions(&self, first_nonce: usize) {
        let transactions = TRANSACTIONS.lines().skip(first_nonce);
        let urls = SERVERS.map(|server| self.execution_url(server));
        let traffic_token = Arc::downgrade(&self.traffic_token);
        std::thread::spawn(move || {
            for transaction in transactions {
                if traffic_token.upgrade().is_none() {
                    return;
                }
                for url in &urls {
                    rpc::call_with(url, "eth_sendRawTransaction", &json!([transaction]));
                }
                std::thread::sleep(Duration::from_millis(200));
            }
        });
    }

    /// Continues with the first transaction that is in no block. After a crash has emptied the
    /// pools, all later transactions would wait for a lost one.
    pub(crate) fn resend_lost_transactions(&mut self) {
        self.stop_transactions();
        let params = json!([SENDER, "latest"]);
        let nonce = wait_for("the next nonce", || {
            rpc::call_with(&self.execution_url(0), "eth_getTransactionCount", &params)
        });
        self.start_transactions(rpc::parse_quantity(&nonce).unwrap().try_into().unwrap());
    }

    /// Stops sending transactions. If blocks contain transactions, op-geth can be rolled back to
    /// only a few of them.
    pub(crate) fn stop_transactions(&mut self) {
        self.traffic_token = Arc::default();
    }

    /// Returns the directory that all servers share.
    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the path of `name` in the shared directory, for use in a flag.
    fn path_string(&self, name: &str) -> String {
        self.path().join(name).to_str().unwrap().to_owned()
    }

    /// Returns the working directory of the programs on `host`, and creates it if necessary.
    pub(crate) fn home_dir(&self, host: &str) -> PathBuf {
        let home_dir = self.path().join(format!("home-{host}"));
        fs::create_dir_all(&home_dir).unwrap();
        home_dir
    }

    /// Returns the file that receives the stdout and stderr of a program.
    pub(crate) fn log_path(&self, host: &str, program: &str) -> PathBuf {
        self.path().join(format!("{host}-{program}.log"))
    }

    fn subnet(&self) -> &'static str {
        if self.profile.has_separate_hosts {
            BRIDGE_SUBNET
        } else {
            SUBNET
        }
    }

    fn l1_host(&self) -> String {
        format!("{}.9", self.subnet())
    }

    /// Returns the IP address of the server with this zero-based index.
    pub(crate) fn host(&self, server: usize) -> String {
        format!("{}.{}", self.subnet(), 10 + server)
    }

    /// Returns the zero-based index of the server on `host`.
    pub(crate) fn server_index(&self, host: &str) -> usize {
        SERVERS
            .into_iter()
            .find(|&server| self.host(server) == host)
            .unwrap()
    }

    /// Returns the IP address on which a server listens for Raft.
    pub(crate) fn raft_host(&self, server: usize) -> String {
        if self.profile.has_separate_raft_address {
            self.host(server).replace(SUBNET, RAFT_SUBNET)
        } else {
            self.host(server)
        }
    }

    pub(crate) fn raft_address(&self, server: usize) -> String {
        format!("{}:50050", self.raft_host(server))
    }

    pub(crate) fn execution_url(&self, server: usize) -> String {
        rpc::execution_url(&self.host(server))
    }

    pub(crate) fn node_url(&self, server: usize) -> String {
        rpc::node_url(&self.host(server))
    }

    pub(crate) fn conductor_url(&self, server: usize) -> String {
        rpc::conductor_url(&self.host(server))
    }

    /// Returns the servers whose op-node reports that it is sequencing.
    pub(crate) fn active_sequencers(&self) -> Vec<usize> {
        SERVERS
            .into_iter()
            .filter(|&server| rpc::returns_true(&self.node_url(server), "admin_sequencerActive"))
            .collect()
    }

    /// Returns whether all op-nodes have the same unsafe head, and it was produced after `time`.
    ///
    /// A recent head is not enough. After a restart, an op-node can be on a branch that only it
    /// has, or can have missed the next block. It then needs several seconds to rejoin the chain.
    pub(crate) fn all_nodes_share_head_after(&self, time: SystemTime) -> bool {
        let heads =
            SERVERS.map(|server| rpc::unsafe_head(&self.node_url(server)).unwrap_or_default());
        let Some(timestamp) = heads[0]["timestamp"].as_u64() else {
            return false;
        };
        let head_time = SystemTime::UNIX_EPOCH + Duration::from_secs(timestamp);
        let is_new = head_time > time + PUBLICATION_MARGIN;
        let is_shared = heads.iter().all(|head| head["hash"] == heads[0]["hash"]);
        is_new && is_shared
    }

    /// Returns the flags for an op-node on `host` that sequences without op-conductor.
    pub(crate) fn standalone_node_flags(&self, host: &str) -> Vec<String> {
        let peers = SERVERS.map(|peer| format!("/ip4/{}", self.host(peer)));
        let mut flags = self.node_flags(host, self.server_index(host), &peers);
        if self.profile.has_follow_source {
            let source_url = rpc::node_url(&self.follow_source_host());
            set_flag(&mut flags, "--l2.follow.source", &source_url);
        }
        flags
    }

    /// Returns the flags for the op-node on `host`, whose `index` selects its key.
    fn node_flags(&self, host: &str, index: usize, peers: &[String]) -> Vec<String> {
        let shared_dir = self.path_string(".");
        let l1_url = rpc::execution_url(&self.l1_host());

        let mut flags = StackConfig {
            listen: host,
            files: &shared_dir,
            data: "",
            peer_port: 0,
        }
        .op_node_arguments(index, peers, &l1_url, host);
        flags.push("--rpc.port=9545".to_owned());

        let poll_interval = format!("{}s", self.profile.l1_poll_interval_secs);
        set_flag(&mut flags, "--l1.http-poll-interval", &poll_interval);
        let confirmations = self.profile.l1_confirmations.to_string();
        set_flag(&mut flags, "--sequencer.l1-confs", &confirmations);
        if self.profile.sync_mode == SyncMode::ExecutionLayer {
            set_flag(&mut flags, "--syncmode", "execution-layer");
        }
        if self.profile.has_rollup_boost {
            set_flag(&mut flags, "--l2", &rpc::rollup_boost_url(host));
        }
        if self.profile.lagoon_block.is_some() {
            let path = self.path_string("dependencies.json");
            set_flag(&mut flags, "--interop.dependency-set", &path);
        }
        flags
    }

    /// Starts a program on `host`. If the program is already running there, it is stopped first.
    pub(crate) fn start_program(&mut self, host: &str, program: &str, flags: &[String]) {
        self.start_program_at(host, program, &program_path(program), flags);
    }

    /// Like [`Self::start_program`], but runs the file at `path`.
    pub(crate) fn start_program_at(
        &mut self,
        host: &str,
        program: &str,
        path: &Path,
        flags: &[String],
    ) {
        self.stop_program(host, program);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_path(host, program))
            .unwrap();
        let child = self
            .command_on(host, path)
            .args(flags)
            .env_clear()
            // Make op-conductor take snapshots within seconds instead of hours.
            .env("OP_CONDUCTOR_RAFT_SNAPSHOT_INTERVAL", "1s")
            .env("OP_CONDUCTOR_RAFT_SNAPSHOT_THRESHOLD", "8")
            .env("OP_CONDUCTOR_RAFT_TRAILING_LOGS", "8")
            // The L1 stops for good if another thread builds its block before it begins to wait for
            // that. (op-geth miner/payload_building.go WaitFull)
            .envs((host == self.l1_host()).then_some(("GOMAXPROCS", "1")))
            // An unoptimized build of op-reth has large stack frames.
            .envs((program == "op-reth").then_some(("RUST_MIN_STACK", "33554432")))
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        self.hide_from_other_hosts(host, &child);
        self.processes.insert(
            (host.to_owned(), program.to_owned()),
            RunningProgram {
                child,
                flags: flags.to_vec(),
            },
        );
    }

    /// Starts each program again that has exited without being stopped, as a service manager does.
    pub(crate) fn restart_exited_programs(&mut self) {
        let exited: Vec<_> = self
            .processes
            .extract_if(.., |_, process| process.child.try_wait().unwrap().is_some())
            .collect();
        for ((host, program), process) in exited {
            println!("{program} on {host} has exited, and is restarted");
            self.start_program(&host, &program, &process.flags);
        }
    }

    /// Returns whether a program was started, and has neither exited nor been stopped.
    pub(crate) fn is_running(&mut self, host: &str, program: &str) -> bool {
        let process = self
            .processes
            .get_mut(&(host.to_owned(), program.to_owned()));
        process.is_some_and(|process| process.child.try_wait().unwrap().is_none())
    }

    /// Returns the flags with which a running program was started.
    pub(crate) fn program_flags(&self, host: &str, program: &str) -> Vec<String> {
        self.processes[&(host.to_owned(), program.to_owned())]
            .flags
            .clone()
    }

    /// Returns the process id of a program, or `None` if it was not started or was stopped.
    pub(crate) fn process_id(&self, host: &str, program: &str) -> Option<u32> {
        let process = self.processes.get(&(host.to_owned(), program.to_owned()))?;
        Some(process.child.id())
    }

    pub(crate) fn send_signal(&self, host: &str, program: &str, signal: Signal) {
        let process = &self.processes[&(host.to_owned(), program.to_owned())];
        kill_process(Pid::from_child(&process.child), signal).unwrap();
    }

    /// Sends SIGTERM to a program and waits until it exits. Does nothing if the program was not
    /// started.
    pub(crate) fn stop_program(&mut self, host: &str, program: &str) {
        let Some(mut process) = self
            .processes
            .remove(&(host.to_owned(), program.to_owned()))
        else {
            return;
        };
        // The process may have exited already. If it is frozen, it needs SIGCONT to handle SIGTERM.
        let pid = Pid::from_child(&process.child);
        if kill_process(pid, Signal::TERM).is_ok() {
            let _ = kill_process(pid, Signal::CONT);
        }
        process.child.wait().unwrap();
    }

    /// Returns the last log lines of all running programs.
    pub(crate) fn log_tails(&self) -> String {
        const MAX_LINES: usize = 15;
        const MAX_LINE_CHARS: usize = 300;

        let mut tails = String::new();
        for (host, program) in self.processes.keys() {
            let log = fs::read(self.log_path(host, program)).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            let last_lines: Vec<&str> = log.lines().rev().take(MAX_LINES).collect();
            tails += &format!("---- {program} at {host}\n");
            for line in last_lines.iter().rev() {
                tails.extend(line.chars().take(MAX_LINE_CHARS));
                tails.push('\n');
            }
        }
        tails
    }
}

/// Calls `poll` until it returns a value. Panics with `description` after [`TIMEOUT`].
pub(crate) fn wait_for<T>(description: &str, poll: impl FnMut() -> Option<T>) -> T {
    poll_until(TIMEOUT, Duration::from_millis(50), poll)
        .unwrap_or_else(|| panic!("timed out waiting for {description}"))
}

/// Calls `condition` until it returns true. Panics with `description` after [`TIMEOUT`].
pub(crate) fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    wait_for(description, || condition().then_some(()));
}

/// Splits a command line in which no argument contains a space.
pub(crate) fn split_flags(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

/// Adds the flag `name=value`, in place of any other value.
pub(crate) fn set_flag(flags: &mut Vec<String>, name: &str, value: &str) {
    flags.retain(|flag| flag.split('=').next() != Some(name));
    flags.push(format!("{name}={value}"));
}

/// Returns the path of a program that the tester has supplied, or else of the one that
/// oracle/build.sh builds. Panics if it is missing.
pub(crate) fn program_path(program: &str) -> PathBuf {
    if let Some(path) = supplied_program_path(program) {
        return path;
    }
    match program {
        "op-reth" => panic!("set OP_RETH to the path of op-reth"),
        "rollup-boost" => panic!("set ROLLUP_BOOST to the path of rollup-boost"),
        "op-conductor" => built_program_path("op-conductor-v0.9.4"),
        _ => built_program_path(program),
    }
}

/// Returns the path of a program that oracle/build.sh builds.
///
/// `ORACLE_BIN` selects another directory, to test other releases.
fn built_program_path(file_name: &str) -> PathBuf {
    let dir = match std::env::var_os("ORACLE_BIN") {
        Some(dir) => PathBuf::from(dir),
        None => PathBuf::from("oracle/bin"),
    };
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(dir)
        .join(file_name);
    assert!(
        path.is_file(),
        "{file_name} is missing: run oracle/build.sh op-node op-geth op-batcher payments \
         op-conductor:v0.9.4 (needs Go)"
    );
    path
}

/// Waits for the execution client on `host`, and returns the hash of its genesis block.
fn genesis_hash(host: &str) -> String {
    let block = wait_for("the genesis block", || {
        rpc::get_block(&rpc::execution_url(host), "0x0")
    });
    block["hash"].as_str().unwrap().to_owned()
}
