//! Extracts the shell commands from the guides in docs/guides, and runs them on a devnet.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::hosts::host_name;
use super::{Devnet, SERVERS, TIMEOUT, rpc, wait_for};
use crate::common::output::Capture;
use crate::common::program::{launcher, search_path};
use crate::common::write_executable;

pub(crate) const OPERATIONS_GUIDE: &str = include_str!("../../../docs/guides/operations.md");
const MONITORING_GUIDE: &str = include_str!("../../../docs/guides/monitoring.md");

/// A shell function that stands in for `ssh`. It prints its arguments, and reads its exit status
/// from stdin.
const SSH_FUNCTION: &str = "ssh() { echo \"ssh $*\"; read -r reply; return \"$reply\"; }\n";

/// A script that stands in for `systemctl` and for the long-running programs. It appends its host,
/// name and arguments to the file `$STARTED`, so that the runner can start or stop the real program
/// after the shell has exited.
const SHIM_SCRIPT: &str = r#"#!/bin/sh
# Only the arguments are passed on, so the one variable of the guides becomes its flag.
[ -z "$OP_CONDUCTOR_ROLLUP_CONFIG" ] || set -- "$@" "--rollup.config=$OP_CONDUCTOR_ROLLUP_CONFIG"
{ printf '%s\t' "$HOST" "${0##*/}" "$@"; echo; } >>"$STARTED"
"#;

/// Substrings that identify commands with side effects, which must not be retried.
const SIDE_EFFECT_MARKERS: [&str; 8] = [
    "handover \\",
    "handover --from",
    "generate",
    "transfer",
    " member ",
    "admin_",
    "mv ",
    "op-node $",
];

/// A shell code block of a guide.
///
/// The paragraph before the block names the servers to run it on, as in `**on seq-1**`, and the
/// expected output after the words "the response contains".
pub(crate) struct CodeBlock<'a> {
    pub(crate) commands: &'a str,
    expected_output: Option<&'a str>,
    /// The zero-based servers to run the commands on. It is empty if the host does not matter.
    servers: Vec<usize>,
}

impl<'a> CodeBlock<'a> {
    /// Creates a block that runs on any host and may print anything.
    pub(crate) fn from_commands(commands: &'a str) -> CodeBlock<'a> {
        CodeBlock {
            commands,
            expected_output: None,
            servers: Vec::new(),
        }
    }

    /// Parses the content of a code fence and the prose before it. Returns `None` if the code is
    /// not a shell script.
    fn parse(prose: &'a str, code: &'a str) -> Option<CodeBlock<'a>> {
        let paragraph = prose.trim_end().rsplit("\n\n").next()?;
        let commands = code.strip_prefix("sh\n")?;
        let host_names = text_between(paragraph, "**on ", "**").unwrap_or_default();
        Some(CodeBlock {
            commands,
            expected_output: text_between(paragraph, "the response contains `", "`"),
            servers: SERVERS
                .into_iter()
                .filter(|server| host_names.contains(&format!("seq-{}", server + 1)))
                .collect(),
        })
    }

    /// Returns whether the commands can be retried, because they change nothing or only resume.
    fn is_repeatable(&self) -> bool {
        let has_side_effects = SIDE_EFFECT_MARKERS
            .iter()
            .any(|marker| self.commands.contains(marker));
        !has_side_effects
            || self.commands.contains("--dry-run")
            || self.commands.contains(" member resume ")
    }
}

/// Returns the shell code blocks in the section of `guide` whose heading starts with `heading`.
///
/// To select the text before the first `##` heading, pass the title of the guide with its `#`.
pub(crate) fn code_blocks<'a>(guide: &'a str, heading: &str) -> Vec<CodeBlock<'a>> {
    let section = guide
        .split("\n## ")
        .find(|section| section.starts_with(heading))
        .unwrap_or_else(|| panic!("the guide has no section {heading:?}"));
    // The parts alternate between prose and code.
    let parts: Vec<&str> = section.split("```").collect();
    parts
        .chunks(2)
        .filter_map(|pair| CodeBlock::parse(pair[0], pair.get(1)?))
        .collect()
}

/// Returns the shell code blocks of a section, which must have exactly `COUNT` of them.
pub(crate) fn commands_of<'a, const COUNT: usize>(
    guide: &'a str,
    heading: &str,
) -> [&'a str; COUNT] {
    let blocks = code_blocks(guide, heading);
    let commands: Vec<&str> = blocks.iter().map(|block| block.commands).collect();
    commands
        .try_into()
        .unwrap_or_else(|commands| panic!("{heading} has other commands: {commands:?}"))
}

/// Returns the definitions of the shell functions that the guides and runbooks use.
pub(crate) fn shell_functions() -> &'static str {
    code_blocks(OPERATIONS_GUIDE, "Call the RPC API")[0].commands
}

/// Returns the text between the first `start` and the next `end`.
fn text_between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(start)?;
    rest.split(end).next()
}

/// The result of shell commands. The default is a success without output.
#[derive(Default)]
pub(crate) struct ShellOutput {
    pub(crate) exit_code: i32,
    /// Both stdout and stderr.
    pub(crate) text: String,
}

/// Runs the code blocks of a guide on a devnet, as a reader of the guide would.
pub(crate) struct GuideRunner {
    pub(crate) devnet: Devnet,
    /// The guide's shell variables and functions, which are defined before each code block.
    preamble: String,
}

impl GuideRunner {
    /// Creates a runner for a devnet whose programs the caller starts.
    pub(crate) fn new(devnet: Devnet) -> GuideRunner {
        GuideRunner {
            devnet,
            preamble: String::new(),
        }
    }

    /// Starts a devnet in the state that the migration guide assumes: server 0 is the only
    /// sequencer, and no op-conductor is running.
    pub(crate) fn start(migration_guide: &str) -> GuideRunner {
        let mut devnet = Devnet::start();
        let bin_dir = devnet.path().join("bin");
        fs::create_dir(&bin_dir).unwrap();
        for program in ["op-node", "op-conductor", "systemctl"] {
            write_executable(bin_dir.join(program), SHIM_SCRIPT);
        }
        let variables = code_blocks(migration_guide, "What you need")[0].commands;
        let preamble = format!("{}{variables}", shell_functions());

        let host = devnet.host(0);
        let flags = devnet.standalone_node_flags(&host);
        devnet.start_program(&host, "op-node", &flags);
        GuideRunner { devnet, preamble }
    }

    /// Writes the config.toml of the monitoring guide to the shared directory, after `edit` has
    /// changed its text.
    pub(crate) fn write_members_file(&self, edit: impl Fn(&str) -> String) {
        let config = edit(text_between(MONITORING_GUIDE, "```toml\n", "```").unwrap());
        let path = self.devnet.path().join("config.toml");
        fs::write(path, self.replace_host_names(config)).unwrap();
    }

    /// Waits until `status` reports that the cluster of config.toml is healthy.
    pub(crate) fn wait_until_healthy(&mut self) {
        self.run_block(&CodeBlock::from_commands(
            "op-conductor-init status --members config.toml --wait 1m --healthy-for 0s",
        ));
    }

    /// Runs the rolling restart of the operations guide, and asserts that it reaches every server.
    /// `restart` is called with a server's host in place of each `ssh` command.
    pub(crate) fn run_rolling_restart(&mut self, mut restart: impl FnMut(&mut Devnet, &str)) {
        let commands = code_blocks(OPERATIONS_GUIDE, "Restart or upgrade the servers")[0].commands;
        let output = self.run_with_ssh(commands, |devnet, server, _| {
            let host = devnet.host(server);
            restart(devnet, &host);
            ShellOutput::default()
        });
        assert_eq!(output.exit_code, 0);
        // The loop exits with 0 even if it ends early.
        let healthy_count = output
            .text
            .lines()
            .filter(|line| line.starts_with("HEALTHY"))
            .count();
        assert_eq!(healthy_count, SERVERS.len(), "{}", self.devnet.log_tails());
    }

    /// Runs `commands` once, and returns their output even if they fail. `ssh` is called with the
    /// server and the remote command in place of each `ssh` command.
    pub(crate) fn run_with_ssh(
        &mut self,
        commands: &str,
        mut ssh: impl FnMut(&mut Devnet, usize, &str) -> ShellOutput,
    ) -> ShellOutput {
        let mut shell = self
            .shell_command(None, &format!("exec 2>&1\n{SSH_FUNCTION}{commands}"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = shell.stdin.take().unwrap();
        let stdout = BufReader::new(shell.stdout.take().unwrap());

        let mut text = String::new();
        for line in stdout.lines() {
            let line = line.unwrap();
            println!("{line}");
            let Some(arguments) = line.strip_prefix("ssh sequencer-") else {
                text += &format!("{line}\n");
                continue;
            };
            let (number, command) = arguments.split_once(' ').unwrap();
            let server = number.parse::<usize>().unwrap() - 1;
            let output = ssh(&mut self.devnet, server, command);
            print!("{}", output.text);
            text += &output.text;
            writeln!(stdin, "{}", output.exit_code).unwrap();
        }
        let exit_code = shell.wait().unwrap().code().unwrap();
        ShellOutput { exit_code, text }
    }

    /// Runs all code blocks in a section of `guide`.
    pub(crate) fn run_section(&mut self, guide: &str, heading: &str) {
        let blocks = code_blocks(guide, heading);
        assert!(!blocks.is_empty(), "{heading:?} has no commands");
        for block in blocks {
            self.run_block(&block);
        }
    }

    /// Runs a code block on each server that the guide names for it.
    pub(crate) fn run_block(&mut self, block: &CodeBlock<'_>) {
        if block.servers.is_empty() {
            self.run_until_expected_output(block, None);
            self.apply_shim_calls();
        }
        for &server in &block.servers {
            self.run_until_expected_output(block, Some(server));
            self.apply_shim_calls();
        }
        if block.commands.contains(" generate ") {
            self.distribute_generated_state();
        }
    }

    /// Runs a code block, and asserts that it succeeds with the output that the guide describes. A
    /// repeatable block is retried until the timeout.
    fn run_until_expected_output(&self, block: &CodeBlock<'_>, server: Option<usize>) {
        let commands = block.commands;
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let output = self.shell_command(server, commands).capture_lossy();
            let has_expected_output = block
                .expected_output
                .is_none_or(|expected| output.stdout.contains(expected));
            if output.status.success()
                && has_expected_output
                && unsafe_heads_are_equal(&output.stdout)
            {
                println!(
                    "$ {}\n{}{}",
                    commands.trim_end(),
                    output.stderr,
                    output.stdout
                );
                return;
            }

            let can_retry = block.is_repeatable() && Instant::now() <= deadline;
            assert!(
                can_retry,
                "{commands}\n{output}\n{}",
                self.devnet.log_tails()
            );
            sleep(Duration::from_millis(200));
        }
    }

    /// Returns a shell that runs commands in the home directory of `server`, or in the shared
    /// directory if it is `None`.
    fn shell_command(&self, server: Option<usize>, commands: &str) -> Command {
        let mut work_dir = self.devnet.path().to_owned();
        let mut script = self.preamble.clone();
        if let Some(server) = server {
            let host = self.devnet.host(server);
            work_dir = self.devnet.home_dir(&host);
            script += &format!("HOST={host} ID=sequencer-{}\n", server + 1);
            let node_flags = self.devnet.standalone_node_flags(&host).join(" ");
            fs::write(work_dir.join("op-node.flags"), node_flags).unwrap();
        }
        script += commands;

        // The option `-a` exports all variables, so that the shims can read `$HOST`.
        let mut command = launcher("sh");
        command
            .args(["-aeuc", &self.replace_host_names(script)])
            .current_dir(work_dir)
            .env("PATH", search_path(&[&self.devnet.path().join("bin")]))
            .env("STARTED", self.devnet.path().join("started"));
        command
    }

    /// Replaces the host names of the guides with the devnet's addresses, unless they resolve.
    fn replace_host_names(&self, mut text: String) -> String {
        if self.devnet.profile.has_separate_hosts {
            return text;
        }
        for server in SERVERS {
            text = text.replace(&host_name(server), &self.devnet.host(server));
        }
        text
    }

    /// Starts and stops the programs for which the shims recorded a call.
    fn apply_shim_calls(&mut self) {
        let calls_file = self.devnet.path().join("started");
        let calls = fs::read_to_string(&calls_file).unwrap_or_default();
        for line in calls.lines() {
            let fields: Vec<String> = line.trim_end().split('\t').map(str::to_owned).collect();
            let [host, program, arguments @ ..] = fields.as_slice() else {
                panic!("{line}")
            };
            if program == "systemctl" {
                assert!(matches!(arguments[0].as_str(), "stop" | "disable"));
                self.devnet.stop_program(host, arguments.last().unwrap());
                continue;
            }

            self.devnet.start_program(host, program, arguments);
            if program == "op-node" {
                wait_for(program, || {
                    rpc::call(&rpc::node_url(host), "optimism_syncStatus")
                });
            } else {
                wait_for(program, || {
                    rpc::call(&rpc::conductor_url(host), "conductor_paused")
                });
            }
        }
        let _ = fs::remove_file(calls_file);
    }

    /// Copies each server's generated directory into its home directory. Existing files are not
    /// removed first, as with a manual `cp -r`.
    fn distribute_generated_state(&self) {
        for server in SERVERS {
            let destination = self
                .devnet
                .home_dir(&self.devnet.host(server))
                .join("raft-state");
            fs::create_dir_all(&destination).unwrap();
            let source = self
                .devnet
                .path()
                .join(format!("raft-state/sequencer-{}", server + 1));
            let status = Command::new("cp")
                .arg("-r")
                .args([source, destination])
                .status()
                .unwrap();
            assert!(status.success());
        }
    }
}

/// Returns whether all unsafe heads in the output of a code block are the same block.
fn unsafe_heads_are_equal(output: &str) -> bool {
    let mut heads = output
        .lines()
        .filter(|line| line.starts_with("\"unsafe_l2\""));
    let first = heads.next();
    heads.all(|head| Some(head) == first)
}
