//! Runs `replay --watch` beside each server of the first cluster, while the time of the world passes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Output};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::Value;
use tempfile::TempDir;

use super::super::access::{Access, View};
use super::super::run::{Run, Violation, require_json_result};
use super::super::scenario::{Scenario, Setup};
use super::checker::{Checker, heads_and_sequencers};
use crate::common::output::RunOutput;
use crate::common::program::program;
use crate::common::simulated_cluster::{Layout, Liveness, Process, SimulatedCluster, World};
use crate::common::temp_dir;

/// The time in which a client must import a block. It is short, so that a loop shows within a run.
const IMPORT_TIMEOUT: &str = "--timeout=4s";
/// The time after which a manual replay counts as hanging.
const MANUAL_LIMIT_MS: u64 = 60_000;

/// A process that is killed when this value is dropped, as by a power cut.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// A simulated cluster with a real watcher on each host that is on.
pub(super) struct WatchedCluster<'a> {
    // The watchers come first, so that they are killed before their directories are removed.
    watchers: BTreeMap<usize, Running>,
    pub(super) run: &'a mut Run,
    pub(super) cluster: SimulatedCluster,
    pub(super) access: Access,
    /// Whether the cluster and the access to it have no fault besides the incident.
    pub(super) is_faultless: bool,
    /// Whether the operator has stopped the watchers.
    pub(super) are_watchers_stopped: bool,
    /// All lines that the watchers of each server have printed.
    pub(super) lines: BTreeMap<usize, Vec<Value>>,
    checker: Arc<Mutex<Checker>>,
    output_dir: TempDir,
    start_ms: u64,
}

impl WatchedCluster<'_> {
    /// Serves a world through a random access, and starts its clock. The watchers start as soon as
    /// the caller lets time pass.
    pub(super) fn start(run: &mut Run, scenario: Scenario) -> WatchedCluster<'_> {
        let mut cluster = SimulatedCluster::start(scenario.world, Layout::SeparateHosts);
        let start_ms = cluster.state().world.now_ms;
        let checker = Arc::new(Mutex::new(Checker::new(
            &cluster.state().world,
            scenario.timeline,
        )));
        // The checker's hook is the first one, so it also sees the calls that a gateway loses.
        let for_calls = Arc::clone(&checker);
        cluster.state().intercept(move |world, call, _| {
            for_calls.lock().unwrap().record_call(world, call);
            None
        });
        let for_ticks = Arc::clone(&checker);
        cluster.state().after_tick = Some(Box::new(move |world| {
            for_ticks.lock().unwrap().record_tick(world);
        }));

        let access = Access::generate_for_watchers(run, &mut cluster);
        for (process, gateway) in &access.gateways {
            if let Process::Conductor(server) = *process
                && gateway.outage.is_some()
            {
                checker.lock().unwrap().unreachable_servers.push(server);
            }
        }
        cluster.state().start_clock();
        WatchedCluster {
            watchers: BTreeMap::new(),
            run,
            cluster,
            is_faultless: scenario.faultless_setup == Some(Setup::Active) && access.fault.is_none(),
            access,
            are_watchers_stopped: false,
            lines: BTreeMap::new(),
            checker,
            output_dir: temp_dir(),
            start_ms,
        }
    }

    /// Locks the checker. The state must not be locked after it, because a tick locks the checker too.
    pub(super) fn checker(&self) -> MutexGuard<'_, Checker> {
        self.checker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a copy of the world.
    pub(super) fn world(&self) -> World {
        self.cluster.state().world.clone()
    }

    pub(super) fn log(&mut self, line: impl std::fmt::Display) {
        let elapsed_ms = self.cluster.state().world.now_ms - self.start_ms;
        self.run.log(format!("{elapsed_ms:5} ms: {line}"));
    }

    /// Changes the world, and kills or starts the watchers of the hosts that this turns off or on.
    pub(super) fn change<T>(
        &mut self,
        description: impl std::fmt::Display,
        change: impl FnOnce(&mut World) -> T,
    ) -> T {
        let mut state = self.cluster.state();
        let earlier_nodes = heads_and_sequencers(&state.world);
        let result = change(&mut state.world);
        if heads_and_sequencers(&state.world) != earlier_nodes {
            self.checker().last_fault_ms = state.world.now_ms;
        }
        drop(state);
        self.follow_hosts();
        self.log(description);
        let world = self.world();
        self.run.log_world(&world);
        result
    }

    pub(super) fn pass(&mut self, duration_ms: u64) -> Result<(), Violation> {
        self.wait_until(duration_ms, |_| false).map(drop)
    }

    /// Lets time pass until `condition` holds. Returns `false` if `limit_ms` pass first.
    pub(super) fn wait_until(
        &mut self,
        limit_ms: u64,
        mut condition: impl FnMut(&World) -> bool,
    ) -> Result<bool, Violation> {
        let deadline_ms = self.cluster.state().world.now_ms + limit_ms;
        loop {
            self.follow_hosts();
            self.read_output()?;
            let state = self.cluster.state();
            let is_met = condition(&state.world);
            if is_met || state.world.now_ms >= deadline_ms {
                return Ok(is_met);
            }
            drop(state);
            self.run.drive_world_once(&self.cluster);
        }
    }

    /// Lets time pass until any block has been posted, or for `limit_ms`.
    pub(super) fn wait_for_post(&mut self, limit_ms: u64) -> Result<(), Violation> {
        let checker = Arc::clone(&self.checker);
        let has_post = |_: &World| {
            let servers = &checker.lock().unwrap().servers;
            servers.iter().any(|server| !server.post_counts.is_empty())
        };
        self.wait_until(limit_ms, has_post).map(drop)
    }

    /// Lets time pass until each watcher has polled its client after its start, or for `limit_ms`.
    pub(super) fn wait_for_watchers(&mut self, limit_ms: u64) -> Result<(), Violation> {
        const POLL_MS: u64 = 1_000;

        for _ in 0..limit_ms / POLL_MS {
            let have_started = self.watchers.keys().all(|server| {
                self.lines[server]
                    .iter()
                    .any(|line| line["event"] == "started")
            });
            self.pass(POLL_MS)?;
            if have_started {
                break;
            }
        }
        Ok(())
    }

    /// Makes a watcher run on each host on which op-node or op-conductor runs.
    fn follow_hosts(&mut self) {
        for server in self.access.servers.clone() {
            let state = self.cluster.state();
            let now_ms = state.world.now_ms;
            let programs = [Process::Node(server), Process::Conductor(server)];
            let is_host_on = programs
                .iter()
                .any(|&process| state.world.liveness(process) == Liveness::Running);
            drop(state);

            let should_run = is_host_on && !self.are_watchers_stopped;
            if should_run == self.watchers.contains_key(&server) {
                continue;
            }
            if should_run {
                let path = self.output_dir.path().join(server.to_string());
                let output = File::options()
                    .create(true)
                    .append(true)
                    .open(path)
                    .unwrap();
                let mut command = self.command(server, "--watch");
                command.stderr(output.try_clone().unwrap()).stdout(output);
                self.watchers
                    .insert(server, Running(command.spawn().unwrap()));
            } else {
                self.watchers.remove(&server);
            }
            self.checker().servers[server].watched_since_ms = should_run.then_some(now_ms);
        }
    }

    /// Adds the new lines of the watchers to the history. Fails if a watcher has exited.
    fn read_output(&mut self) -> Result<(), Violation> {
        for server in self.access.servers.clone() {
            let path = self.output_dir.path().join(server.to_string());
            let text = fs::read_to_string(path).unwrap_or_default();
            let known_count = self.lines.entry(server).or_default().len();
            let complete_lines = text
                .split_inclusive('\n')
                .filter(|line| line.ends_with('\n'));
            for line in complete_lines.skip(known_count) {
                let json: Value = serde_json::from_str(line)
                    .map_err(|_| Violation::safety("no JSON line", line))?;
                let event = json["event"].as_str().unwrap_or_default();
                let reason = json["reason"].as_str().unwrap_or_default();
                let kind = format!("{event} {reason}");
                self.run.count("watcher", kind.trim_end());
                self.log(format!("n{server}: {kind}: {}", json["message"]));
                self.lines.entry(server).or_default().push(json);
            }
            if let Some(watcher) = self.watchers.get_mut(&server)
                && let Some(status) = watcher.0.try_wait().unwrap()
            {
                return Err(Violation::safety(
                    "watcher exits",
                    format!("n{server}: {status}"),
                ));
            }
        }
        Ok(())
    }

    /// Runs `replay --yes` with JSON output on a server.
    pub(super) fn replay_manually(&mut self, server: usize) -> Result<RunOutput, Violation> {
        let now_ms = self.world().now_ms;
        self.checker().servers[server].replayed_since_ms = now_ms;
        let path = self.output_dir.path().join("manual");
        let mut command = self.command(server, "--yes");
        command.stdout(File::create(&path).unwrap());
        command.stderr(std::process::Stdio::null());
        let mut process = Running(command.spawn().unwrap());
        self.wait_until(MANUAL_LIMIT_MS, |_| process.0.try_wait().unwrap().is_some())?;

        let stdout = fs::read_to_string(path).unwrap();
        let Some(status) = process.0.try_wait().unwrap() else {
            return Err(Violation::safety(
                "no JSON result",
                format!("still running: {stdout}"),
            ));
        };
        let output = Output {
            status,
            stdout: stdout.into_bytes(),
            stderr: Vec::new(),
        };
        require_json_result(RunOutput::new(&command, output))
    }

    fn command(&self, server: usize, mode: &str) -> Command {
        let mut command = program();
        command.args(["replay", mode, "--format=json", IMPORT_TIMEOUT]);
        command.arg(self.cluster.state_dir(server));
        command.args(["--node-rpc", &self.cluster.url(Process::Node(server))]);
        command.args([
            "--execution-rpc",
            &self.cluster.url(Process::Client(server)),
        ]);
        if self.access.view == View::MembersFile {
            command
                .arg("--members")
                .arg(self.access.members_file.path());
        } else {
            let mut servers = self.access.servers.iter();
            let position = servers.position(|&other| other == server).unwrap();
            command.args(["--conductor-rpc", &self.access.conductor_urls[position]]);
        }
        command
    }
}

/// Returns the result of the latest self-check of the watcher of `state_dir`, or null if there is none.
pub(super) fn read_protection(state_dir: &Path) -> Value {
    let saved_root = state_dir.parent().unwrap().with_file_name("raft-replay");
    let saved_dir = saved_root.join(state_dir.file_name().unwrap());
    match fs::read(saved_dir.join("check.json")) {
        Ok(bytes) => serde_json::from_slice::<Value>(&bytes).unwrap()["protection"].take(),
        Err(_) => Value::Null,
    }
}
