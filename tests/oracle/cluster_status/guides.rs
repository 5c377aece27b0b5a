//! Runs the monitoring commands of docs/guides on a healthy cluster, and then with the fault that
//! each is meant to find. All commands are read from the guides.
//!
//! The wrappers of Docker Compose and Kubernetes are replaced by a PID namespace. tests/compose,
//! tests/kubernetes and tests/systemd run the real ones, and `systemctl is-failed`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::slice::from_ref;
use std::thread;

use jiff::Timestamp;
use serde_json::Value;

use super::cluster::LocalCluster;
use crate::common::output::{Capture, RunOutput};
use crate::common::promtool::assert_active_alerts;
use crate::devnet::guide_runner::shell_functions;
use crate::devnet::{SERVERS, TIMEOUT, wait_for, wait_until};

const MONITORING_GUIDE: &str = include_str!("../../../docs/guides/monitoring.md");
const BACKUP_GUIDE: &str = include_str!("../../../docs/guides/backup-restore.md");
const OPERATIONS_GUIDE: &str = include_str!("../../../docs/guides/operations.md");
const SYSTEMD_GUIDE: &str = include_str!("../../../docs/guides/systemd.md");
const UPGRADE_GUIDE: &str = include_str!("../../../docs/guides/upgrade-testing.md");

/// Runs the program as in a container, where the op-conductors are not visible.
const IN_CONTAINER: &str = "unshare --pid --fork --mount-proc op-conductor-init";

/// Each text in the guides that depends on the deployment, and its replacement in this test.
const REPLACEMENTS: [(&str, &str); 18] = [
    ("ssh \"$server\" ", ""),
    (
        // The containers of a pod share their processes, so this command runs without
        // `IN_CONTAINER`. statefulset.yaml sets these variables.
        "kubectl exec $pod -c replay -- /",
        "OP_CONDUCTOR_INIT_STATUS_MEMBERS=config.toml \
         OP_CONDUCTOR_INIT_STATUS_SAVED_BLOCKS=raft-state-replay ",
    ),
    ("sudo ", ""),
    ("docker/test.sh compose exec sequencer-1 ", ""),
    (
        "docker/test.sh ",
        "OP_CONDUCTOR_INIT_CLUSTER=config.toml docker compose run --rm ",
    ),
    ("docker compose run --rm op-conductor-init", IN_CONTAINER),
    ("deploy/kubernetes/tools/run.sh", IN_CONTAINER),
    ("op-conductor-{0,1,2}.op-conductor", "seq-{1,2,3}.example"),
    (
        "seq-{1,2,3}.example",
        "{seq-1.example,seq-2.example,seq-3.example}",
    ),
    ("//op-conductor:8547", "//seq-3.example:8547"),
    ("/var/lib/prometheus/node-exporter", "metrics"),
    ("/var/lib/op-conductor", "raft-state"),
    (" /backups", " backups"),
    ("/etc/op-conductor/config.toml", "config.toml"),
    (" /config.toml", " config.toml"),
    ("sequencer-1", "s0"),
    ("sequencer-2", "s1"),
    ("sequencer-3", "s2"),
];

/// The flags with which `status` ends by itself, and reports the state of any cluster.
const KNOWN_STATUS_FLAGS: [&str; 4] = ["--format", "--members", "--saved-blocks", "--wait"];
/// The flags of a rollout, which `upgrade_guide` tests.
const ROLLOUT_FLAGS: [&str; 2] = ["--expect-version", "--watch"];

/// The host that runs the commands, which is seq-2.example in the guides.
const MONITORED_SERVER: usize = 1;

/// The commands of the guides, by the fault that they are meant to find.
pub(crate) struct MonitoringCommands {
    /// Every form of `status` that reports through its exit status.
    status: BTreeSet<&'static str>,
    /// The script that asks op-conductor for the health of the monitored server.
    health_request: String,
    /// The cron jobs that write the metrics, as one script.
    cron_jobs: String,
    corruption_alert: &'static str,
    /// The commands besides the alert that fail on corrupt state.
    state_checks: [&'static str; 2],
    verify_backups: &'static str,
    backup_age_alert: &'static str,
}

impl MonitoringCommands {
    /// Reads the commands, and asserts that this test can run them, and that the monitoring guide
    /// has no other.
    pub(crate) fn from_guides() -> MonitoringCommands {
        let health_request = find_command(OPERATIONS_GUIDE, "conductor_sequencerHealthy");
        let commands = MonitoringCommands {
            status: status_commands(),
            health_request: format!("{}{health_request}", shell_functions()),
            cron_jobs: cron_jobs_as_script(),
            corruption_alert: find_command(MONITORING_GUIDE, "op-conductor-init verify "),
            state_checks: [
                find_command(SYSTEMD_GUIDE, "op-conductor-init verify "),
                find_command(BACKUP_GUIDE, "op-conductor-init backup "),
            ],
            verify_backups: find_command(BACKUP_GUIDE, "op-conductor-init backups verify "),
            backup_age_alert: find_command(MONITORING_GUIDE, "op-conductor-init backups list "),
        };
        for line in code_lines(MONITORING_GUIDE, "sh") {
            let is_tested = commands.status.contains(line)
                || [commands.corruption_alert, commands.backup_age_alert].contains(&line);
            assert!(is_tested, "this command needs a test: {line}");
        }
        for command in &commands.status {
            assert_status_command_is_known(command);
        }
        assert!(commands.cron_jobs.starts_with("DIR="));
        assert!(commands.backup_age_alert.contains("26h"));
        assert!(code_lines(MONITORING_GUIDE, "toml").next().is_some());
        commands
    }
}

/// Asserts that `command` needs no program, variable or flag that this test does not provide for.
fn assert_status_command_is_known(command: &str) {
    let adapted = replace_deployment(command).replace(IN_CONTAINER, "op-conductor-init");
    let (prefix, arguments) = adapted.split_once("op-conductor-init status").unwrap();
    let sets_only_variables = prefix.split_whitespace().all(|word| word.contains('='));
    let mut flags = arguments.split(' ').filter(|word| word.starts_with('-'));
    let has_known_flags = flags.all(|flag| KNOWN_STATUS_FLAGS.contains(&flag));
    assert!(
        sets_only_variables && has_known_flags && !adapted.contains('$'),
        "this test cannot run the command: {command}"
    );
}

/// Applies the [`REPLACEMENTS`] to a text of the guides.
fn replace_deployment(text: &str) -> String {
    let mut text = text.to_owned();
    for (in_guide, replacement) in REPLACEMENTS {
        text = text.replace(in_guide, replacement);
    }
    text
}

/// Returns the lines of the code blocks in `language`, without their indentation.
fn code_lines<'a>(guide: &'a str, language: &'a str) -> impl Iterator<Item = &'a str> {
    let blocks = guide.split("```").skip(1).step_by(2);
    blocks
        .filter_map(move |block| block.strip_prefix(language))
        .flat_map(str::lines)
        .map(str::trim)
        .filter(|line| !line.is_empty())
}

/// Returns the first shell command of `guide` that contains `text`.
fn find_command(guide: &'static str, text: &str) -> &'static str {
    code_lines(guide, "sh")
        .find(|line| line.contains(text))
        .unwrap_or_else(|| panic!("the guide has no command with {text:?}"))
}

/// Returns the invocations of `status` in the code blocks and in the prose of all guides, except
/// those of a rollout.
fn status_commands() -> BTreeSet<&'static str> {
    let mut commands = BTreeSet::new();
    for entry in fs::read_dir("docs/guides").unwrap() {
        let guide: &str = fs::read_to_string(entry.unwrap().path()).unwrap().leak();
        let prose = guide.split("```").step_by(2);
        let inline_code = prose.flat_map(|text| text.split('`').skip(1).step_by(2));
        for code in code_lines(guide, "sh").chain(inline_code) {
            let is_status =
                code.contains("op-conductor-init status") || code.contains("run.sh status");
            if is_status && !ROLLOUT_FLAGS.iter().any(|flag| code.contains(flag)) {
                commands.insert(without_loop(code));
            }
        }
    }
    commands
}

/// Returns the command in a line of a shell loop. The loop would hide a failure, or never end.
fn without_loop(line: &str) -> &str {
    let mut parts = line.split([';', '|']).map(str::trim);
    let command = parts.find(|part| part.contains(" status")).unwrap();
    command
        .trim_start_matches("until ")
        .trim_start_matches("do ")
}

/// Returns a script that runs the jobs of the guide's crontab, without its `PATH`.
fn cron_jobs_as_script() -> String {
    let mut script = String::new();
    for line in code_lines(MONITORING_GUIDE, "text") {
        if let Some((_schedule, job)) = line.split_once(" root ") {
            script += &format!("{job}\n");
        } else if line.starts_with("DIR=") {
            script += &format!("{line}\n");
        }
    }
    script
}

/// A cluster whose servers each have a storage directory of their own, as on separate hosts.
struct MonitoredCluster {
    cluster: LocalCluster,
    /// The address of the [`MONITORED_SERVER`].
    host: String,
    /// The working directory of the commands.
    home_dir: PathBuf,
}

impl MonitoredCluster {
    /// Starts a healthy cluster, in which the monitored server is a follower.
    fn start() -> MonitoredCluster {
        let mut cluster = LocalCluster::start(1);
        for host in cluster.hosts() {
            cluster.devnet.stop_program(&host, "op-conductor");
            let storage_dir = cluster.devnet.home_dir(&host).join("raft-state");
            fs::create_dir(&storage_dir).unwrap();
            let server_dir = storage_dir.join(cluster.server_id(&host));
            fs::rename(cluster.server_dir(&host), server_dir).unwrap();
            let flags = cluster.conductor_flags.get_mut(&host).unwrap();
            flags.push(format!("--raft.storage.dir={}", storage_dir.display()));
            cluster.start_conductor(&host);
        }
        cluster.repair();
        cluster.transfer_leadership(&cluster.devnet.host(0));

        let host = cluster.devnet.host(MONITORED_SERVER);
        let home_dir = cluster.devnet.home_dir(&host);
        let monitored = MonitoredCluster {
            cluster,
            host,
            home_dir,
        };
        let config: Vec<&str> = code_lines(MONITORING_GUIDE, "toml").collect();
        let config = monitored.adapt(&config.join("\n"));
        fs::write(monitored.home_dir.join("config.toml"), config).unwrap();
        for name in ["metrics", "raft-state-replay"] {
            fs::create_dir(monitored.home_dir.join(name)).unwrap();
        }
        monitored
    }

    /// Replaces the names and paths in a text of the guides with those of this cluster.
    fn adapt(&self, text: &str) -> String {
        let mut text = replace_deployment(text);
        for server in SERVERS {
            let name = format!("seq-{}.example", server + 1);
            text = text.replace(&name, &self.cluster.devnet.host(server));
        }
        text
    }

    /// Runs commands of the guides on the host of the monitored server.
    fn run(&self, commands: &str) -> RunOutput {
        let output = self
            .cluster
            .command_on_host(&self.host, "timeout")
            .args([
                &TIMEOUT.as_secs().to_string(),
                "bash",
                "-uc",
                &self.adapt(commands),
            ])
            .current_dir(&self.home_dir)
            // The temporary directory of a test may be in memory, or in a container's own layer.
            .env("OP_CONDUCTOR_INIT_VERIFY_IGNORE", "NODE-016")
            .capture();
        println!(
            "---- {} s, {}\n$ {commands}\n{}{}",
            self.cluster.uptime().as_secs(),
            output.status,
            output.stdout,
            output.stderr
        );
        output
    }

    /// Repeats each command until it prints `text` and exits with `exit_code`. A fault takes time
    /// to show, and `status` may report a slow server on a busy host.
    fn wait_for_output(&self, commands: &[String], text: &str, exit_code: i32) {
        thread::scope(|scope| {
            for command in commands {
                scope.spawn(move || {
                    wait_until(&format!("{text} from {command}"), || {
                        let output = self.run(command);
                        output.status.code() == Some(exit_code) && output.stdout.contains(text)
                    });
                });
            }
        });
    }

    /// Repeats each form of `status` until it reports `state`, as text or as a metric.
    fn wait_for_status(&self, commands: Vec<String>, state: &str, exit_code: i32) {
        let (metrics, text): (Vec<String>, Vec<String>) = commands
            .into_iter()
            .partition(|command| command.contains("--format prometheus"));
        self.wait_for_output(&text, &state.to_uppercase(), exit_code);
        self.wait_for_output(&metrics, &state_sample(state), exit_code);
    }

    /// Runs the cron jobs once, and prints the metrics that they have written.
    fn collect_metrics(&self, cron_jobs: &str) -> RunOutput {
        self.run(&format!("{cron_jobs}cat $DIR/*.prom"))
    }

    /// Runs the cron jobs until the metrics show the cluster in `state`, and returns all metrics.
    fn wait_for_metrics(&self, cron_jobs: &str, state: &str) -> String {
        let sample = state_sample(state);
        wait_for(&sample, || {
            let metrics = self.collect_metrics(cron_jobs).stdout;
            metrics.contains(&sample).then_some(metrics)
        })
    }

    /// Returns the directory of the only backup.
    fn backup_dir(&self) -> PathBuf {
        let entries = fs::read_dir(self.home_dir.join("backups")).unwrap();
        entries
            .map(|entry| entry.unwrap().path())
            .find(|path| path.join("manifest.json").exists())
            .unwrap()
    }
}

/// Returns the end of the metric's line that shows the cluster in `state`.
fn state_sample(state: &str) -> String {
    format!("state=\"{state}\"}} 1\n")
}

/// Overwrites the content of a file with zeros, in place.
fn zero_file(path: &Path) {
    let mut file = File::options().write(true).open(path).unwrap();
    let len = usize::try_from(file.metadata().unwrap().len()).unwrap();
    file.write_all(&vec![0; len]).unwrap();
}

pub(super) fn check_monitoring_commands() {
    let commands = MonitoringCommands::from_guides();
    let mut monitored = MonitoredCluster::start();
    check_healthy_cluster(&monitored, &commands);
    check_stopped_node(&mut monitored, &commands);
    check_corrupt_backup(&monitored, &commands);
    check_halted_chain(&monitored, &commands);
    // op-conductor may crash on its corrupt state, so this fault is the last one.
    check_corrupt_state(&monitored, &commands);
}

fn check_healthy_cluster(monitored: &MonitoredCluster, commands: &MonitoringCommands) {
    let status: Vec<String> = commands.status.iter().map(ToString::to_string).collect();
    monitored.wait_for_status(status, "healthy", 0);
    monitored.wait_for_output(from_ref(&commands.health_request), "\"result\":true", 0);

    let in_container = commands
        .corruption_alert
        .replace("op-conductor-init", IN_CONTAINER);
    for alert in [commands.corruption_alert, &in_container] {
        let output = monitored.run(alert).expect_exit(0);
        assert!(output.stdout.is_empty() && output.stderr.is_empty());
    }

    for command in commands.state_checks {
        monitored.run(command).expect_exit(0);
    }
    monitored.run(commands.verify_backups).expect_exit(0);
    monitored.run(commands.backup_age_alert).expect_exit(0);
    assert_latest_backup_is_the_first(monitored, commands);
    // This cluster has no watchers.
    assert_active_alerts(
        &monitored.wait_for_metrics(&commands.cron_jobs, "healthy"),
        &["OpConductorWatcherNotSaving"],
    );
}

/// Asserts that the guide's metrics have the creation time of the healthy cluster's backup.
fn assert_latest_backup_is_the_first(monitored: &MonitoredCluster, commands: &MonitoringCommands) {
    let manifest = fs::read(monitored.backup_dir().join("manifest.json")).unwrap();
    let manifest: Value = serde_json::from_slice(&manifest).unwrap();
    let created: Timestamp = manifest["created"].as_str().unwrap().parse().unwrap();
    let sample = format!(
        "latest_backup_timestamp_seconds{{directory=\"backups\",server=\"s1\"}} {}\n",
        created.as_second()
    );
    let output = monitored.collect_metrics(&commands.cron_jobs);
    assert!(output.stdout.contains(&sample), "{sample}{output}");
}

/// Waits until every form of `status` fails with `state`. `--wait` gives up early.
fn wait_for_failed_status(
    monitored: &MonitoredCluster,
    commands: &MonitoringCommands,
    state: &str,
) {
    let status: Vec<String> = commands
        .status
        .iter()
        .map(|command| command.replace("--wait 5m", "--wait 1s"))
        .collect();
    monitored.wait_for_status(status, state, 1);
}

fn check_stopped_node(monitored: &mut MonitoredCluster, commands: &MonitoringCommands) {
    monitored
        .cluster
        .devnet
        .stop_program(&monitored.host, "op-node");
    monitored.wait_for_output(from_ref(&commands.health_request), "\"result\":false", 0);
    wait_for_failed_status(monitored, commands, "degraded");
    assert_active_alerts(
        &monitored.wait_for_metrics(&commands.cron_jobs, "degraded"),
        &[
            "OpConductorDegraded",
            "OpConductorNoFaultTolerance",
            "OpConductorWatcherNotSaving",
        ],
    );
}

fn check_corrupt_backup(monitored: &MonitoredCluster, commands: &MonitoringCommands) {
    zero_file(&monitored.backup_dir().join("s1/raft-log.db"));
    monitored.run(commands.verify_backups).expect_exit(1);
}

/// The backup is still corrupt, so its alert is active too.
fn check_halted_chain(monitored: &MonitoredCluster, commands: &MonitoringCommands) {
    monitored.cluster.halt_chain();
    wait_for_failed_status(monitored, commands, "halted");
    assert_active_alerts(
        &monitored.wait_for_metrics(&commands.cron_jobs, "halted"),
        &[
            "OpConductorBackupInvalid",
            "OpConductorChainHalted",
            "OpConductorNoFaultTolerance",
            "OpConductorWatcherNotSaving",
        ],
    );
}

fn check_corrupt_state(monitored: &MonitoredCluster, commands: &MonitoringCommands) {
    zero_file(&monitored.home_dir.join("raft-state/s1/raft-stable.db"));
    monitored.run(commands.corruption_alert).expect_exit(1);
    for command in commands.state_checks {
        assert!(!monitored.run(command).status.success());
    }
    // The backup job has failed, so the time of the latest backup must not advance.
    assert_latest_backup_is_the_first(monitored, commands);
    let shorter_limit = commands.backup_age_alert.replace("26h", "5s");
    monitored.run(&shorter_limit).expect_exit(1);
}

/// Returns the lease timeouts in the examples of the guide to `gate`, which must have one.
pub(crate) fn example_lease_timeouts() -> BTreeSet<&'static str> {
    let words = UPGRADE_GUIDE.split(|character: char| " =,:'`\n".contains(character));
    let words: Vec<&str> = words
        .filter(|word| !word.is_empty() && *word != "value")
        .collect();
    let timeouts: BTreeSet<&str> = words
        .windows(2)
        .filter(|pair| pair[0].ends_with("lease-timeout") || pair[0].ends_with("LEASE_TIMEOUT"))
        .map(|pair| pair[1])
        .collect();
    assert!(!timeouts.is_empty());
    timeouts
}

/// Raft refuses a lease timeout that is longer than the heartbeat timeout.
pub(super) fn check_example_lease_timeouts() {
    let mut cluster = LocalCluster::start(1);
    let host = cluster.devnet.host(0);
    for timeout in example_lease_timeouts() {
        let flags = cluster.conductor_flags.get_mut(&host).unwrap();
        flags.push(format!("--raft.lease-timeout={timeout}"));
        cluster.start_conductor(&host);
    }
}
