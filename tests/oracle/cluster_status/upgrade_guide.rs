//! Runs the commands of docs/guides/upgrade.md on a devnet, to the new release and back, and
//! compares the summaries of the watch with what the execution clients have shown.
//!
//! `UPGRADE_FROM` and `UPGRADE_TO` select other programs than v0.9.3 and v0.9.4. The files for the
//! change ticket remain in target/tmp/upgrade-guide.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::common::output::Capture;
use crate::common::program::{docker_and_go_variables, launcher, search_path};
use crate::common::watch_summary::PrintedSummary;
use crate::common::{copy_executable, write_executable};
use crate::devnet::block_monitor::{BlockMonitor, longest_block_gap};
use crate::devnet::guide_runner::{CodeBlock, GuideRunner, ShellOutput, commands_of};
use crate::devnet::namespace::run_in_namespace;
use crate::devnet::profile::Profile;
use crate::devnet::{Devnet, SERVERS, rpc, wait_until};
use crate::failover_rehearsal::settings::{Settings, server_id};

const GUIDE: &str = include_str!("../../../docs/guides/upgrade.md");
const PROFILE: Profile = Profile {
    has_separate_hosts: true,
    block_time_secs: 2,
    l1_block_time_secs: 6,
    ..Profile::DEFAULT
};
const BLOCK_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time by which an execution client and its op-node may differ in reporting a block, together
/// with the interval at which the client is polled.
const OBSERVER_ERROR: Duration = Duration::from_millis(700);

#[tokio::test(flavor = "multi_thread")]
async fn guide_leads_to_the_new_release_and_back_without_harm() {
    // Neither Go nor Docker can be reached from the namespace of the devnet.
    let is_outside = std::process::id() != 1;
    if is_outside {
        prepare_programs();
    }
    let name =
        "cluster_status::upgrade_guide::guide_leads_to_the_new_release_and_back_without_harm";
    run_in_namespace(name, 4, upgrade_and_go_back).await;
    if is_outside {
        let mut shell = shell(&ticket_dir(), Steps::from_guide().gate);
        let output = shell.envs(docker_and_go_variables()).capture();
        println!("{}", output.expect_exit(0));
        assert!(ticket_dir().join("gate.html").is_file());
    }
}

/// Returns the directory that has the two programs, and receives the files of the guide.
fn ticket_dir() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("upgrade-guide")
}

fn prepare_programs() {
    _ = fs::remove_dir_all(ticket_dir());
    fs::create_dir_all(ticket_dir()).unwrap();
    for (name, variable, release) in [
        ("old", "UPGRADE_FROM", "v0.9.3"),
        ("new", "UPGRADE_TO", "v0.9.4"),
    ] {
        let supplied = std::env::var_os(variable).filter(|path| !path.is_empty());
        let path = supplied.map_or_else(|| build_release(release), PathBuf::from);
        copy_executable(&path, ticket_dir().join(name));
    }
}

/// Returns the path of an op-conductor release, which is built on first use.
fn build_release(release: &str) -> PathBuf {
    let path = PathBuf::from(format!("oracle/bin/op-conductor-{release}"));
    if !path.is_file() {
        let mut build = Command::new("oracle/build.sh");
        build.arg(format!("op-conductor:{release}"));
        build.capture().expect_exit(0);
    }
    path
}

/// Returns the version that the program `old` or `new` prints.
fn version(program: &str) -> String {
    let mut command = Command::new(ticket_dir().join(program));
    let output = command.arg("--version").capture().expect_exit(0);
    output.stdout.split_whitespace().last().unwrap().to_owned()
}

/// The commands of the guide's six steps.
pub(crate) struct Steps {
    /// Step 1 without its first line, which sets `OLD` and `NEW`.
    explain: &'static str,
    save: &'static str,
    gate: &'static str,
    watch: &'static str,
    restart: &'static str,
    confirm: &'static str,
}

impl Steps {
    /// Reads the steps, and asserts that they use the variables and the files that this test expects.
    pub(crate) fn from_guide() -> Steps {
        let [first, save, gate, watch, restart, confirm] = [1, 2, 3, 4, 5, 6].map(|number| {
            let [commands] = commands_of(GUIDE, &format!("{number}. "));
            commands
        });
        let (variables, explain) = first.split_once('\n').unwrap();
        for (commands, text) in [
            (variables, "OLD="),
            (variables, " NEW="),
            (explain, "changes.txt"),
            (save, "/var/lib/op-conductor"),
            (save, "new.list"),
            (gate, " ./old.../new "),
            (gate, "--html gate.html"),
            (watch, "--html rollout.html"),
            (restart, "sudo systemctl restart op-conductor\n"),
            (confirm, "--expect-version"),
        ] {
            assert!(commands.contains(text), "{text:?} is not in {commands}");
        }
        Steps {
            explain,
            save,
            gate,
            watch,
            restart,
            confirm,
        }
    }
}

fn shell(dir: &Path, commands: &str) -> Command {
    let mut shell = launcher("sh");
    shell.args(["-euc", commands]).current_dir(dir);
    shell
}

fn upgrade_and_go_back() {
    let steps = Steps::from_guide();
    let mut site = Site::start();

    let variables = format!("OLD={} NEW={}", version("old"), version("new"));
    site.run(&format!("{variables}\n{}", steps.explain));
    assert!(site.read("changes.txt").contains(&version("new")));

    site.run(&steps.save.replace("/var/lib/op-conductor", "raft-state"));
    for name in [
        "changes.txt",
        "rollup.json",
        "sequencer-1.tar.zst",
        "sequencer-1.list",
        "new.list",
    ] {
        site.keep(name, name);
    }

    site.roll_out("old", "new");
    site.keep("rollout.html", "rollout.html");
    site.roll_out("new", "old");
    site.keep("rollout.html", "rollback.html");
}

/// Three hosts, and the operator's directory.
struct Site {
    runner: GuideRunner,
    monitors: [BlockMonitor; 3],
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.runner.devnet.log_tails());
        }
    }
}

impl Site {
    /// Starts a healthy cluster of the old release.
    fn start() -> Site {
        let devnet = Devnet::start_with(PROFILE);
        install_ssh(&devnet);
        fs::copy(
            "deploy/print-settings.sh",
            devnet.path().join("print-settings.sh"),
        )
        .unwrap();
        let mut site = Site {
            monitors: SERVERS.map(|server| {
                BlockMonitor::start_with_interval(&devnet.host(server), BLOCK_POLL_INTERVAL)
            }),
            runner: GuideRunner::new(devnet),
        };
        site.runner.write_members_file(str::to_owned);
        site.run(
            "op-conductor-init generate --quiet --members config.toml --initial-leader sequencer-1 \
             --execution-rpc http://seq-1.example:8545",
        );

        site.install("old");
        let devnet = &mut site.runner.devnet;
        for server in SERVERS {
            let flags = Settings::new(devnet, server).node.0;
            devnet.start_program(&devnet.host(server), "op-node", &flags);
        }
        for server in SERVERS {
            wait_until("the peers of op-node", || {
                let stats = rpc::call(&devnet.node_url(server), "opp2p_peerStats");
                stats.is_some_and(|stats| stats["connected"] == 2)
            });
        }
        for server in SERVERS {
            restart_conductor(devnet, server);
        }
        site.runner.wait_until_healthy();
        site
    }

    fn run(&mut self, commands: &str) {
        self.runner.run_block(&CodeBlock::from_commands(commands));
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.runner.devnet.path().join(name)).unwrap()
    }

    /// Copies a file of the operator's directory to the [`ticket_dir`].
    fn keep(&self, name: &str, new_name: &str) {
        let source = self.runner.devnet.path().join(name);
        fs::copy(source, ticket_dir().join(new_name)).unwrap();
    }

    /// Makes `program` the op-conductor that each host starts next.
    fn install(&self, program: &str) {
        let devnet = &self.runner.devnet;
        for server in SERVERS {
            let path = devnet.home_dir(&devnet.host(server)).join("op-conductor");
            _ = fs::remove_file(&path);
            symlink(ticket_dir().join(program), path).unwrap();
        }
    }

    /// Takes steps 4 to 6 from the program `from` to the program `to`.
    fn roll_out(&mut self, from: &str, to: &str) {
        let steps = Steps::from_guide();
        let dir = self.runner.devnet.path().to_owned();
        let variable = format!("NEW={}\n", version(to));
        let confirmation = format!("{variable}{}", steps.confirm);
        shell(&dir, &confirmation).capture().expect_exit(1);

        // The test may have been started with SIGINT ignored, which a terminal's shell never does.
        let mut watch = shell(
            &dir,
            &format!("exec env --default-signal=INT {}", steps.watch),
        )
        .stdout(File::create(dir.join("watch.txt")).unwrap())
        .spawn()
        .unwrap();
        wait_until("the watch", || self.read("watch.txt").contains("HEALTHY"));
        let started = Instant::now();

        self.install(to);
        let commands = format!("{variable}{}", steps.restart);
        let output = self.runner.run_with_ssh(&commands, run_remote_command);
        assert_eq!(output.exit_code, 0);
        self.run(&confirmation);

        let observed_stall = longest_block_gap(&self.monitors, started + OBSERVER_ERROR);
        kill_process(Pid::from_child(&watch), Signal::INT).unwrap();
        watch.wait().unwrap();
        println!("{}", self.read("watch.txt"));
        println!("longest time without a block in the execution clients: {observed_stall:?}");

        let summary = PrintedSummary::new(&self.read("watch.txt"));
        assert_eq!(summary.result_word(), "OK");
        for id in SERVERS.map(server_id) {
            assert!(summary.contains(&format!("{id} {} {}", version(from), version(to))));
        }
        let [lower, upper] = summary.stall_bounds();
        assert!(upper + OBSERVER_ERROR >= observed_stall);
        assert!(lower <= observed_stall.max(Duration::from_secs(2)) + OBSERVER_ERROR);
        let client_url = self.runner.devnet.execution_url(0);
        for label in ["First block:", "Last block:"] {
            let (number, hash) = summary.block(label);
            wait_until(label, || {
                let block = rpc::get_block(&client_url, &format!("{number:#x}"));
                block.is_some_and(|block| block["hash"] == hash)
            });
        }
        for monitor in &self.monitors {
            monitor.assert_no_block_lost();
        }
    }
}

/// Installs an `ssh` that runs a command on a host, for the commands whose input or output the guide
/// redirects.
fn install_ssh(devnet: &Devnet) {
    let mut script = "#!/bin/sh\nserver=$1\nshift 2\ncase $server in\n".to_owned();
    for server in SERVERS {
        let enter = devnet.command_on(&devnet.host(server), "env");
        let arguments = enter.get_args().map(|argument| argument.to_str().unwrap());
        script += &format!(
            "{}) exec {} {} \"$@\" ;;\n",
            server_id(server),
            enter.get_program().display(),
            Vec::from_iter(arguments).join(" ")
        );
    }
    fs::create_dir(devnet.path().join("bin")).unwrap();
    write_executable(devnet.path().join("bin/ssh"), script + "esac\n");
}

fn run_remote_command(devnet: &mut Devnet, server: usize, command: &str) -> ShellOutput {
    if command == "sudo systemctl restart op-conductor" {
        restart_conductor(devnet, server);
        return ShellOutput::default();
    }
    let mut shell = devnet.command_on(&devnet.host(server), "sh");
    shell.args(["-c", command.strip_prefix("sudo ").unwrap()]);
    let output = shell.env("PATH", search_path(&[])).capture();
    ShellOutput {
        exit_code: output.exit_code(),
        text: output.text(),
    }
}

/// Starts the op-conductor that is installed on a server, in place of the running one.
fn restart_conductor(devnet: &mut Devnet, server: usize) {
    let host = devnet.host(server);
    let flags = Settings::new(devnet, server).conductor.0;
    let path = devnet.home_dir(&host).join("op-conductor");
    devnet.start_program_at(&host, "op-conductor", &path, &flags);
}
