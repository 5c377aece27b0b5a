//! Stands in for systemd on the host of a server.

use std::fs::File;
use std::process::Child;

use super::settings::Settings;
use crate::common::output::Capture;
use crate::common::program::{PROGRAM, search_path};
use crate::common::write_executable;
use crate::devnet::guide_runner::ShellOutput;
use crate::devnet::{Devnet, rpc, wait_until};

/// Runs a command that the guide passes to `ssh`.
pub(super) fn run_remote_command(
    devnet: &mut Devnet,
    host: &str,
    settings: &Settings,
    command: &str,
) -> ShellOutput {
    let command = command
        .replace("op-reth", devnet.profile.client_program())
        .replace("/etc/op-conductor/", "");
    let words: Vec<&str> = command.split(' ').collect();
    match words.as_slice() {
        ["sudo", "systemctl", "stop", programs @ ..] => {
            for program in programs {
                devnet.stop_program(host, program);
            }
            ShellOutput::default()
        }
        ["sudo", "systemctl", "start", programs @ ..] => {
            for program in programs {
                start(devnet, host, settings, program);
            }
            ShellOutput::default()
        }
        ["sudo", "op-conductor-init", arguments @ ..] => {
            let output = devnet
                .command_on(host, PROGRAM)
                .args(arguments)
                .env("PATH", search_path(&[&devnet.home_dir(host)]))
                .capture();
            ShellOutput {
                exit_code: output.exit_code(),
                text: output.text(),
            }
        }
        _ => panic!("the guide has an unknown remote command: {command}"),
    }
}

/// Installs a `systemctl` that shows the unit of op-conductor, from which `status` reads the flags
/// after op-conductor has exited.
pub(super) fn install_unit(devnet: &Devnet, host: &str, settings: &Settings) {
    let flags = settings.conductor.0.join(" ");
    let script = format!(
        "#!/bin/sh\necho 'Id=op-conductor.service\nLoadState=loaded\n\
         ExecStart={{ path=op-conductor ; argv[]=op-conductor {flags} ; ignore_errors=no }}'\n"
    );
    write_executable(devnet.home_dir(host).join("systemctl"), script);
}

/// Starts a program unless it is running, and waits until it responds. With some mistakes, the program
/// exits instead.
pub(super) fn start(devnet: &mut Devnet, host: &str, settings: &Settings, program: &str) {
    if devnet.is_running(host, program) {
        return;
    }
    let url = match program {
        "op-conductor" => {
            devnet.start_program(host, program, &settings.conductor.0);
            rpc::conductor_url(host)
        }
        "op-node" => {
            devnet.start_program(host, program, &settings.node.0);
            rpc::node_url(host)
        }
        _ => {
            assert_eq!(program, devnet.profile.client_program());
            devnet.start_execution_client(host);
            rpc::execution_url(host)
        }
    };
    wait_until(program, || {
        rpc::call(&url, "rpc_modules").is_some() || !devnet.is_running(host, program)
    });
}

/// A running `replay --watch`, which is killed when this is dropped.
pub(super) struct Watcher(Child);

impl Watcher {
    /// Starts a watcher with the settings of op-conductor, as the unit in deploy/systemd does.
    pub(super) fn start(devnet: &Devnet, host: &str, settings: &Settings) -> Watcher {
        let process = devnet
            .command_on(host, PROGRAM)
            .args(["replay", "--watch", &settings.state_dir()])
            .args(["--members", "config.toml"])
            .args(["--node-rpc", settings.conductor.get("--node.rpc")])
            .args(["--execution-rpc", settings.conductor.get("--execution.rpc")])
            .stdout(File::create(devnet.log_path(host, "watcher")).unwrap())
            .spawn();
        Watcher(process.unwrap())
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}
