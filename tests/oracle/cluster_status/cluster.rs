//! A devnet with three op-conductors that `verify` discovers as local processes, and an operator
//! who follows its recommendations.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::devnet::{Devnet, SERVERS, TIMEOUT, rpc, wait_for, wait_until};

/// The binary under test.
pub(super) const BINARY: &str = env!("CARGO_BIN_EXE_op-conductor-init");

/// The headline of the diagnosis if the chain is producing blocks.
pub(super) const PRODUCING: &str = "The chain goes on: ";
/// The headline of the diagnosis if the chain is halted.
pub(super) const HALTED: &str = "THE CHAIN STANDS STILL";
/// The part of the diagnosis that reports a fault tolerance of 1.
const FAULT_TOLERANT: &str = "One more server may fail.";

/// The maximum number of commands that the repair of a halted chain may need.
const MAX_REPAIR_COMMANDS: usize = 20;

/// A stand-in for `systemctl`. For `show` it prints the file `unit` in its own directory, and it
/// appends all other invocations to the file `started`.
const FAKE_SYSTEMCTL: &str =
    "#!/bin/sh\ncd \"${0%/*}\"\ncase $1 in show) cat unit;; *) echo \"$@\" >>started;; esac\n";

/// The result of one invocation of the binary.
pub(super) struct BinaryOutput {
    pub(super) exit_code: i32,
    /// The content of stdout, followed by that of stderr.
    pub(super) text: String,
}

/// The report of `verify` for the op-conductor with the most severe problem.
struct Diagnosis {
    exit_code: i32,
    /// The human-readable text.
    text: String,
    /// The recommended next step, or null.
    step: Value,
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
        let devnet = Devnet::start_with_block_time(block_time_secs);
        let hosts = SERVERS.map(|server| devnet.host(server));
        let addresses = SERVERS.map(|server| devnet.raft_address(server)).join(",");
        let mut cluster = LocalCluster {
            devnet,
            conductor_flags: BTreeMap::new(),
            start_time: Instant::now(),
        };

        let generate = cluster.run_binary(&[
            "generate",
            "--server-ids",
            "s0,s1,s2",
            "--nodes",
            &addresses,
            "--initial-leader",
            "s1",
        ]);
        assert_eq!(generate.exit_code, 0, "{}", generate.text);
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

    /// Creates the directory that provides the binary and the fake `systemctl` to shell commands.
    fn create_bin_dir(&self) {
        let bin_dir = self.devnet.path().join("bin");
        fs::create_dir(&bin_dir).unwrap();
        fs::write(bin_dir.join("systemctl"), FAKE_SYSTEMCTL).unwrap();
        self.set_systemd_unit("");
        fs::set_permissions(bin_dir.join("systemctl"), fs::Permissions::from_mode(0o755)).unwrap();
        symlink(BINARY, bin_dir.join("op-conductor-init")).unwrap();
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

    /// Returns the Raft directory of the server on `host`.
    pub(super) fn server_dir(&self, host: &str) -> PathBuf {
        let server_id = self.conductor_flags[host][0]
            .strip_prefix("--raft.server.id=")
            .unwrap();
        self.devnet.path().join("raft-state").join(server_id)
    }

    /// Returns a command that runs in the devnet's directory. Its only environment variable is a
    /// `PATH` that includes the binary and the fake `systemctl`.
    pub(super) fn command(&self, program: &str) -> Command {
        let search_path = format!(
            "{}/bin:{}",
            self.devnet.path().display(),
            std::env::var("PATH").unwrap()
        );
        let mut command = Command::new(program);
        command
            .env_clear()
            .current_dir(self.devnet.path())
            .env("PATH", search_path);
        command
    }

    pub(super) fn run_binary(&self, args: &[&str]) -> BinaryOutput {
        let output = self.command(BINARY).args(args).output().unwrap();
        BinaryOutput {
            exit_code: output.status.code().unwrap(),
            text: String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        }
    }

    /// Runs the binary until `is_expected` accepts the result, and returns its output.
    pub(super) fn run_binary_until(
        &self,
        args: &[&str],
        is_expected: impl Fn(&BinaryOutput) -> bool,
    ) -> String {
        wait_for(&format!("the expected output of {args:?}"), || {
            let output = self.run_binary(args);
            is_expected(&output).then_some(output.text)
        })
    }

    /// Runs a recommended shell command, which must succeed.
    pub(super) fn run_shell(&self, command: &str) {
        let output = self.command("sh").args(["-uc", command]).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        println!("$ {command}\n{text}");
        // A step may recommend `verify` to get more details, and that fails if it finds a problem.
        assert!(
            output.status.success() || command.contains("-init verify"),
            "{text}"
        );
    }

    /// Runs `verify` without arguments, and asserts that the diagnosis fits in 15 lines of 80
    /// characters.
    fn diagnose(&self) -> Diagnosis {
        let BinaryOutput {
            exit_code,
            text: json,
        } = self.run_binary(&["verify", "--format", "json"]);
        let report: Value = serde_json::from_str(&json).unwrap();
        let most_severe = &report["live"][0];
        let text = most_severe["text"]
            .as_str()
            .unwrap_or_else(|| panic!("verify found no op-conductor\n{}", self.devnet.log_tails()));
        println!(
            "---- {} s, exit status {exit_code}\n{text}",
            self.start_time.elapsed().as_secs()
        );

        assert!(text.lines().count() <= 15);
        assert!(text.lines().all(|line| line.chars().count() <= 80));
        Diagnosis {
            exit_code,
            text: text.to_owned(),
            step: most_severe["step"].clone(),
        }
    }

    /// Repeats the diagnosis until it has this exit code and contains all `phrases`. Returns the
    /// recommended step.
    ///
    /// A single attempt is not enough, because on a busy host `verify` may report a slow server.
    pub(super) fn wait_for_diagnosis(&self, exit_code: i32, phrases: &[&str]) -> Value {
        wait_for(&format!("{phrases:?}"), || {
            let diagnosis = self.diagnose();
            let single_line = diagnosis
                .text
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ");
            sleep(Duration::from_millis(200));
            let is_expected = diagnosis.exit_code == exit_code
                && phrases.iter().all(|phrase| single_line.contains(phrase));
            is_expected.then_some(diagnosis.step)
        })
    }

    /// Follows the recommended steps until the chain is producing blocks with a fault tolerance of
    /// 1.
    pub(super) fn repair(&mut self) {
        // A chain that was halted needs extra time to catch up.
        let deadline = Instant::now() + 3 * TIMEOUT;
        let mut command_count = 0;
        loop {
            let Diagnosis {
                exit_code,
                text,
                step,
            } = self.diagnose();
            if exit_code == 0 && text.contains(FAULT_TOLERANT) {
                assert!(text.starts_with(PRODUCING), "{text}");
                return;
            }

            // No scenario loses a disk.
            let step_applies = step["only_if"]["condition"] != "their disks are lost";
            if step_applies && step_command(&step).is_some() {
                command_count += 1;
                self.run_shell(&printed_command(&text));
            }
            self.start_requested_conductors(step["text"].as_str().unwrap_or_default());

            assert!(
                command_count <= MAX_REPAIR_COMMANDS && Instant::now() < deadline,
                "the repair does not end\n{}",
                self.devnet.log_tails()
            );
            sleep(Duration::from_millis(300));
        }
    }

    /// Starts all stopped op-conductors if `step_text` says so, or if a command has used
    /// `systemctl` to start one.
    fn start_requested_conductors(&mut self, step_text: &str) {
        let systemctl_was_called = fs::remove_file(self.devnet.path().join("bin/started")).is_ok();
        // The phrase matches both "Start" and "start".
        let is_requested = systemctl_was_called || step_text.contains("tart op-conductor");
        for host in self.hosts() {
            let is_down = TcpStream::connect((host.as_str(), 8547)).is_err();
            if is_down && is_requested {
                self.start_conductor(&host);
            }
        }
    }
}

/// Returns the flags for the op-conductor of a server. The first flag is the server id.
fn conductor_flags(devnet: &Devnet, server: usize) -> Vec<String> {
    let host = devnet.host(server);
    let state_dir = devnet.path().join("raft-state").display().to_string();
    let rollup_config = devnet.path().join("rollup.json").display().to_string();
    // The snapshot threshold is high because op-conductor crashes if it takes a snapshot without a
    // block, and the first block arrives only after several elections.
    let flags = format!(
        "--raft.server.id=s{server} --raft.storage.dir={state_dir} --raft.bootstrap=false \
         --consensus.addr={host} --consensus.port=50050 --consensus.advertised={host}:50050 \
         --rpc.addr={host} --rpc.port=8547 --node.rpc=http://{host}:9545 \
         --execution.rpc=http://{host}:8545 --rollup.config={rollup_config} \
         --healthcheck.interval=1 --healthcheck.unsafe-interval=30 --healthcheck.min-peer-count=1 \
         --raft.snapshot-threshold=8192"
    );
    flags.split_whitespace().map(str::to_owned).collect()
}

/// Returns the shell command of a step in the JSON output, whether or not it has a condition.
pub(super) fn step_command(step: &Value) -> Option<&str> {
    step["command"]
        .as_str()
        .or(step["only_if"]["command"].as_str())
}

/// Returns the command that a reader would copy from the text of a diagnosis. It starts at the
/// first indented line of the last paragraph.
fn printed_command(diagnosis: &str) -> String {
    let last_paragraph = diagnosis.rsplit("\n\n").next().unwrap();
    let lines: Vec<&str> = last_paragraph
        .lines()
        .skip_while(|line| !line.starts_with("  "))
        .take_while(|line| !line.starts_with("Then look again"))
        .collect();
    lines.join("\n")
}

/// Repeats a `verify` command until it reports a healthy cluster. None of the attempts may report a
/// halted chain or a foreign sequencer.
pub(super) fn assert_no_false_alarm(verify: &mut Command) {
    wait_until("a healthy diagnosis", || {
        let output = verify.output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        println!("---- {verify:?}\n{text}");
        assert!(
            !text.contains(HALTED) && !text.contains("but not by this cluster"),
            "{text}"
        );
        output.status.success() && text.contains(PRODUCING) && text.contains(FAULT_TOLERANT)
    });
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
    let mut status = wait_for("op-node", || {
        rpc::call(&rpc::node_url(host), "optimism_syncStatus")
    });
    status["unsafe_l2"].take()
}
