//! A local OP Stack chain of three servers that run unmodified op-geth, op-node and op-conductor
//! processes.
//!
//! Each server has its own loopback address, so that all programs can use their usual ports.

pub(crate) mod block_monitor;
pub(crate) mod guide_runner;
pub(crate) mod namespace;
pub(crate) mod rpc;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use op_conductor_init::gate::testing::{Genesis, StackConfig};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The time within which a program starts, even on a busy host.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(90);

/// The indexes of the three servers.
pub(crate) const SERVERS: [usize; 3] = [0, 1, 2];

/// The first three octets of all addresses.
const SUBNET: &str = "127.1.1";

/// An upper bound on how long before its timestamp a block is published.
const PUBLICATION_MARGIN: Duration = Duration::from_secs(1);

/// The processes and files of a devnet. Dropping it kills the processes.
pub(crate) struct Devnet {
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
    /// Starts a devnet with a block time of one second.
    pub(crate) fn start() -> Devnet {
        Devnet::start_with_block_time(1)
    }

    /// Starts an L1 and the op-geth of each server, and begins to send transactions. The caller
    /// starts op-node and op-conductor.
    pub(crate) fn start_with_block_time(block_time_secs: u64) -> Devnet {
        assert_eq!(std::process::id(), 1, "a devnet needs `run_in_namespace`");
        let mut devnet = Devnet {
            dir: tempfile::tempdir().unwrap(),
            processes: BTreeMap::new(),
            traffic_token: Arc::default(),
        };

        let genesis = Genesis::now();
        fs::write(devnet.path().join("l1.json"), &genesis.l1).unwrap();
        fs::write(devnet.path().join("l2.json"), &genesis.l2).unwrap();
        fs::write(devnet.path().join("jwt"), b"11".repeat(32)).unwrap();

        devnet.start_l1();
        for server in SERVERS {
            devnet.start_execution_client(server);
        }
        devnet.connect_execution_clients();
        devnet.write_rollup_config(&genesis, block_time_secs);
        devnet.start_transactions();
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
        let flags = StackConfig {
            listen: &host,
            files: &shared_dir,
            data: &data_dir,
            peer_port: 0,
        }
        .l1_arguments();
        self.start_program(&host, "op-geth", &flags);
    }

    fn start_execution_client(&mut self, server: usize) {
        let host = self.host(server);
        let shared_dir = self.path_string(".");
        let data_dir = self.path_string(&host);
        let mut flags = StackConfig {
            listen: &host,
            files: &shared_dir,
            data: &data_dir,
            peer_port: execution_peer_port(server),
        }
        .execution_client_arguments();
        // This overrides the earlier `--http.api`. Tests need `debug` to roll the client back.
        flags.push("--http.api=eth,net,web3,admin,debug".to_owned());
        self.start_program(&host, "op-geth", &flags);
    }

    /// Makes all execution clients peers of each other. op-geth loses its peers when it restarts.
    pub(crate) fn connect_execution_clients(&self) {
        let enode_urls = SERVERS.map(|server| self.enode_url(server));
        for server in SERVERS {
            for peer in &enode_urls {
                if *peer != enode_urls[server] {
                    rpc::call_with(&self.execution_url(server), "admin_addPeer", &json!([peer]));
                }
            }
        }
    }

    /// Waits for a server's execution client, and returns the URL at which its peers reach it.
    fn enode_url(&self, server: usize) -> String {
        let info = wait_for("op-geth", || {
            rpc::call(&self.execution_url(server), "admin_nodeInfo")
        });
        let identity = info["enode"].as_str().unwrap().split('@').next().unwrap();
        format!(
            "{identity}@{}:{}",
            self.host(server),
            execution_peer_port(server)
        )
    }

    /// Writes `rollup.json` to the shared directory and to each server's home directory.
    fn write_rollup_config(&self, genesis: &Genesis, block_time_secs: u64) {
        let l1_hash = genesis_hash(&self.l1_host());
        let l2_hash = genesis_hash(&self.host(0));
        let mut config: Value =
            serde_json::from_slice(&genesis.rollup(&l1_hash, &l2_hash)).unwrap();
        config["block_time"] = block_time_secs.into();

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
    fn start_transactions(&self) {
        let output = Command::new(program_path("payments"))
            .arg("5000")
            .output()
            .unwrap();
        let transactions = String::from_utf8(output.stdout).unwrap();
        let urls = SERVERS.map(|server| self.execution_url(server));
        let traffic_token = Arc::downgrade(&self.traffic_token);
        std::thread::spawn(move || {
            for transaction in transactions.lines() {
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

    fn l1_host(&self) -> String {
        format!("{SUBNET}.9")
    }

    /// Returns the IP address of the server with this zero-based index.
    pub(crate) fn host(&self, server: usize) -> String {
        format!("{SUBNET}.{}", 10 + server)
    }

    pub(crate) fn raft_address(&self, server: usize) -> String {
        format!("{}:50050", self.host(server))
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
        let server = SERVERS
            .into_iter()
            .find(|&server| self.host(server) == host)
            .unwrap();
        let peers = SERVERS.map(|peer| format!("/ip4/{}", self.host(peer)));
        let shared_dir = self.path_string(".");
        let l1_url = rpc::execution_url(&self.l1_host());

        let mut flags = StackConfig {
            listen: host,
            files: &shared_dir,
            data: "",
            peer_port: 0,
        }
        .op_node_arguments(server, &peers, &l1_url, host);
        flags.push("--rpc.port=9545".to_owned());
        flags
    }

    /// Starts a program on `host`. If the program is already running there, it is stopped first.
    pub(crate) fn start_program(&mut self, host: &str, program: &str, flags: &[String]) {
        self.stop_program(host, program);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_path(host, program))
            .unwrap();
        let child = Command::new(program_path(program))
            .args(flags)
            .current_dir(self.home_dir(host))
            .env_clear()
            // Make op-conductor take snapshots within seconds instead of hours.
            .env("OP_CONDUCTOR_RAFT_SNAPSHOT_INTERVAL", "1s")
            .env("OP_CONDUCTOR_RAFT_SNAPSHOT_THRESHOLD", "8")
            .env("OP_CONDUCTOR_RAFT_TRAILING_LOGS", "8")
            // The L1 stops for good if another thread builds its block before it begins to wait for
            // that. (op-geth miner/payload_building.go WaitFull)
            .envs((host == self.l1_host()).then_some(("GOMAXPROCS", "1")))
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        self.processes.insert(
            (host.to_owned(), program.to_owned()),
            RunningProgram {
                child,
                flags: flags.to_vec(),
            },
        );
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
pub(crate) fn wait_for<T>(description: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(
            Instant::now() < deadline,
            "timed out waiting for {description}"
        );
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Calls `condition` until it returns true. Panics with `description` after [`TIMEOUT`].
pub(crate) fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    wait_for(description, || condition().then_some(()));
}

/// Returns the path of a program that oracle/build.sh builds. Panics if it is missing.
///
/// `ORACLE_BIN` selects another directory, to test other releases.
pub(crate) fn program_path(program: &str) -> PathBuf {
    let file_name = if program == "op-conductor" {
        "op-conductor-v0.9.4"
    } else {
        program
    };
    let dir = match std::env::var_os("ORACLE_BIN") {
        Some(dir) => PathBuf::from(dir),
        None => PathBuf::from("oracle/bin"),
    };
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(dir)
        .join(file_name);
    assert!(
        path.is_file(),
        "{file_name} is missing: run oracle/build.sh op-node op-geth payments op-conductor:v0.9.4 \
         (needs Go)"
    );
    path
}

/// Returns the P2P port of a server's op-geth. The ports differ, because op-geth listens on all
/// addresses.
fn execution_peer_port(server: usize) -> u16 {
    30_310 + u16::try_from(server).unwrap()
}

/// Waits for the op-geth on `host`, and returns the hash of its genesis block.
fn genesis_hash(host: &str) -> String {
    let block = wait_for("the genesis block", || {
        rpc::get_block(&rpc::execution_url(host), "0x0")
    });
    block["hash"].as_str().unwrap().to_owned()
}
