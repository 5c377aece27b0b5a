//! A chain on one sequencer, and two servers that are to join it: unmodified programs on this
//! machine, each server at an address of its own, so that all have the ports that people use.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use op_conductor_init::gate::testing::{Genesis, Place};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

/// A program starts within this time, also on a machine that has other work.
pub(crate) const PATIENCE: Duration = Duration::from_secs(90);

/// The programs of all servers; they end when this is dropped.
pub(crate) struct Devnet {
    dir: TempDir,
    /// The first three numbers of all addresses.
    network: String,
    programs: BTreeMap<(String, String), Program>,
    /// Whether users still send transactions.
    is_used: Arc<()>,
}

struct Program {
    child: Child,
    arguments: Vec<String>,
}

impl Drop for Devnet {
    fn drop(&mut self) {
        self.programs.values_mut().for_each(|program| {
            let _ = program.child.kill().and_then(|()| program.child.wait());
        });
    }
}

/// Calls a method; its result, when there is one.
pub(crate) fn ask(url: &str, method: &str, params: &Value) -> Option<Value> {
    answer(url, method, params)?.get("result").cloned()
}

/// Calls a method; why it was refused.
pub(crate) fn refusal(url: &str, method: &str, params: &Value) -> String {
    answer(url, method, params).unwrap()["error"]["message"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

fn answer(url: &str, method: &str, params: &Value) -> Option<Value> {
    let config = ureq::Agent::config_builder()
        .timeout_global(Some(Duration::from_secs(2)))
        .proxy(None);
    let question =
        json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
    let request = ureq::Agent::from(config.build())
        .post(url)
        .content_type("application/json")
        .send(question);
    serde_json::from_str(&request.ok()?.body_mut().read_to_string().ok()?).ok()
}

/// Repeats a question until it has an answer.
pub(crate) fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < end, "waited for {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// A program that oracle/build.sh makes.
pub(crate) fn binary(name: &str) -> PathBuf {
    let file = if name == "op-conductor" {
        "op-conductor-v0.9.4"
    } else {
        name
    };
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("oracle/bin")
        .join(file);
    assert!(
        path.is_file(),
        "{file} is missing: run oracle/build.sh op-node op-geth payments op-conductor:v0.9.4 (needs Go)"
    );
    path
}

impl Devnet {
    /// Starts an L1, and an op-geth for each of three servers.
    pub(crate) fn start() -> Devnet {
        Devnet::with_blocks_each(1)
    }

    /// The same for a chain whose blocks are so many seconds apart.
    pub(crate) fn with_blocks_each(seconds: u64) -> Devnet {
        let id = std::process::id();
        let network = format!("127.{}.{}", 1 + id / 256 % 250, id % 256);
        let mut it = Devnet {
            dir: tempfile::tempdir().unwrap(),
            network,
            programs: BTreeMap::new(),
            is_used: Arc::default(),
        };
        let genesis = Genesis::now();
        for (file, bytes) in [
            ("l1.json", &genesis.l1),
            ("l2.json", &genesis.l2),
            ("jwt", &b"11".repeat(32)),
        ] {
            fs::write(it.path().join(file), bytes).unwrap();
        }
        let l1 = it.address("l1");
        let (files, data) = (it.text("."), it.text("l1"));
        let init = [
            "init",
            "--state.scheme=hash",
            "--datadir",
            &data,
            &it.text("l1.json"),
        ]
        .map(str::to_owned);
        let made = Command::new(binary("op-geth")).args(init).output().unwrap();
        assert!(
            made.status.success(),
            "{}",
            String::from_utf8_lossy(&made.stderr)
        );
        it.run(
            &l1,
            "op-geth",
            &Place {
                listen: &l1,
                files: &files,
                data: &data,
                peer_port: 0,
            }
            .l1(),
        );
        for number in 0..3_u16 {
            let host = it.server(number.into());
            let peer_port = 30_310 + number;
            let data = it.text(&host);
            let mut flags = Place {
                listen: &host,
                files: &files,
                data: &data,
                peer_port,
            }
            .client();
            // The last one counts. A test can set the client back.
            flags.push("--http.api=eth,net,web3,admin,debug".to_owned());
            it.run(&host, "op-geth", &flags);
        }
        it.connect();
        let first = |host: &str| {
            let block = || {
                ask(
                    &format!("http://{host}:8545"),
                    "eth_getBlockByNumber",
                    &json!(["0x0", false]),
                )
            };
            wait_for("the first block", block)["hash"]
                .as_str()
                .unwrap()
                .to_owned()
        };
        let rollup = genesis.rollup(&first(&l1), &first(&it.server(0)));
        let mut rollup: Value = serde_json::from_slice(&rollup).unwrap();
        rollup["block_time"] = seconds.into();
        let rollup = rollup.to_string();
        for server in 0..3 {
            fs::write(it.home(&it.server(server)).join("rollup.json"), &rollup).unwrap();
        }
        fs::write(it.path().join("rollup.json"), rollup).unwrap();
        it.pay();
        it
    }

    /// Makes all op-geth peers, which they forget when they end.
    pub(crate) fn connect(&self) {
        let urls = [0, 1, 2].map(|server| format!("http://{}:8545", self.server(server)));
        let peer = |server: usize| {
            let info = wait_for("op-geth", || {
                ask(&urls[server], "admin_nodeInfo", &json!([]))
            });
            let key = info["enode"]
                .as_str()
                .unwrap()
                .split('@')
                .next()
                .unwrap()
                .to_owned();
            format!("{key}@{}:{}", self.server(server), 30_310 + server)
        };
        let peers = [0, 1, 2].map(peer);
        for (url, own) in urls.iter().zip(&peers) {
            peers
                .iter()
                .filter(|peer| *peer != own)
                .for_each(|peer| drop(ask(url, "admin_addPeer", &json!([peer]))));
        }
    }

    /// Sends transactions to all clients, some each second: without them, two sequencers make the
    /// same blocks.
    fn pay(&self) {
        let payments = Command::new(binary("payments"))
            .arg("5000")
            .output()
            .unwrap();
        let payments = String::from_utf8(payments.stdout).unwrap();
        let urls = [0, 1, 2].map(|server| format!("http://{}:8545", self.server(server)));
        let is_used = Arc::downgrade(&self.is_used);
        std::thread::spawn(move || {
            for payment in payments.lines().take_while(|_| is_used.upgrade().is_some()) {
                urls.iter()
                    .for_each(|url| drop(ask(url, "eth_sendRawTransaction", &json!([payment]))));
                std::thread::sleep(Duration::from_millis(200));
            }
        });
    }

    /// Ends the payments: with them, op-geth goes back to few of its blocks.
    pub(crate) fn rest(&mut self) {
        self.is_used = Arc::default();
    }

    /// The directory in which the programs of a server run.
    pub(crate) fn home(&self, host: &str) -> PathBuf {
        let home = self.path().join(format!("home-{host}"));
        fs::create_dir_all(&home).unwrap();
        home
    }

    /// What all servers have.
    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    fn text(&self, name: &str) -> String {
        self.path().join(name).to_str().unwrap().to_owned()
    }

    fn address(&self, name: &str) -> String {
        let last = if name == "l1" {
            9
        } else {
            10 + name.parse::<u8>().unwrap()
        };
        format!("{}.{last}", self.network)
    }

    /// Address of a server, counted from 0.
    pub(crate) fn server(&self, number: usize) -> String {
        self.address(&number.to_string())
    }

    /// Flags of an op-node that has always sequenced alone, for this server.
    pub(crate) fn node_flags(&self, host: &str) -> Vec<String> {
        let number = (0..3).find(|number| self.server(*number) == host).unwrap();
        let peers: Vec<String> = (0..3)
            .map(|number| format!("/ip4/{}", self.server(number)))
            .collect();
        let files = self.text(".");
        let place = Place {
            listen: host,
            files: &files,
            data: "",
            peer_port: 0,
        };
        let mut flags = place.node(
            number,
            &peers,
            &format!("http://{}:8545", self.address("l1")),
            host,
        );
        flags.push("--rpc.port=9545".to_owned());
        flags
    }

    /// Starts a program on a server, after the one of this name has ended.
    pub(crate) fn run(&mut self, host: &str, name: &str, arguments: &[String]) {
        self.stop(host, name);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path().join(format!("{host}-{name}.log")))
            .unwrap();
        let mut command = Command::new(binary(name));
        command
            .args(arguments)
            .current_dir(self.home(host))
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap());
        // Snapshots come within seconds, and not after hours.
        for (setting, value) in [
            ("SNAPSHOT_INTERVAL", "1s"),
            ("SNAPSHOT_THRESHOLD", "8"),
            ("TRAILING_LOGS", "8"),
        ] {
            command.env(format!("OP_CONDUCTOR_RAFT_{setting}"), value);
        }
        let program = Program {
            child: command.stderr(log).spawn().unwrap(),
            arguments: arguments.to_vec(),
        };
        self.programs
            .insert((host.to_owned(), name.to_owned()), program);
    }

    /// The flags with which a program runs.
    pub(crate) fn flags(&self, host: &str, name: &str) -> Vec<String> {
        self.programs[&(host.to_owned(), name.to_owned())]
            .arguments
            .clone()
    }

    /// Sends a signal to a program.
    pub(crate) fn signal(&self, host: &str, name: &str, signal: Signal) {
        let program = &self.programs[&(host.to_owned(), name.to_owned())];
        kill_process(Pid::from_child(&program.child), signal).unwrap();
    }

    /// Asks a program to end, and waits until it has.
    pub(crate) fn stop(&mut self, host: &str, name: &str) {
        let Some(mut program) = self.programs.remove(&(host.to_owned(), name.to_owned())) else {
            return;
        };
        let pid = Pid::from_child(&program.child);
        // It may have been frozen, or have ended.
        let _ = kill_process(pid, Signal::TERM).and_then(|()| kill_process(pid, Signal::CONT));
        program.child.wait().unwrap();
    }

    /// The ends of all logs, for a person who wants to know why.
    pub(crate) fn logs(&self) -> String {
        let mut text = String::new();
        for (host, name) in self.programs.keys() {
            let log = fs::read(self.path().join(format!("{host}-{name}.log"))).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            let last: Vec<&str> = log.lines().rev().take(15).collect();
            text += &format!("---- {name} at {host}\n");
            last.iter().rev().for_each(|line| {
                text += &format!("{}\n", line.chars().take(300).collect::<String>())
            });
        }
        text
    }
}
