//! Tests the flags and the setting with which `status`, `member` and `replay` name a cluster.

use std::fs;

use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::simulated_cluster::{Layout, Process};
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::command_line::{run_line, split_args};
use crate::fixtures::site::Site;

/// The commands that take a cluster, each with its table in a config file.
const COMMANDS: [(&str, &str); 4] = [
    ("status", "status"),
    ("member list", "member.list"),
    ("member drain a", "member.drain"),
    ("replay state", "replay"),
];
const DEFAULT_CLUSTER: (&str, &str) = ("CLUSTER", "default.toml");

/// Runs `line` with a config file of `settings`, and with `variables` whose names lack the prefix.
/// The networks in networks.toml have no URLs, so that an error shows which one was chosen.
fn run_with(line: &str, variables: &[(&str, &str)], settings: &str) -> RunOutput {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let networks = "networks.one.sequencers = ['first']\nsequencers.first.raft_addr = 'a:1'\n\
                    networks.two.sequencers = ['second']\nsequencers.second.raft_addr = 'b:1'";
    fs::write(dir.path().join("networks.toml"), networks).unwrap();
    fs::write(dir.path().join("settings.toml"), settings).unwrap();
    let mut command = command(dir.path(), &split_args(line));
    command.env("OP_CONDUCTOR_INIT_CONFIG", "settings.toml");
    for (name, value) in variables {
        command.env(format!("OP_CONDUCTOR_INIT_{name}"), value);
    }
    command.capture()
}

#[test]
fn one_variable_or_setting_names_the_cluster_of_every_command() {
    let variables = [("CLUSTER", "networks.toml"), ("CLUSTER_NETWORK", "two")];
    let settings = "cluster = 'networks.toml'\ncluster-network = 'one'";
    for (line, _) in COMMANDS {
        run_with(line, &[], settings).expect_in_stderr("\"first\"");
        run_with(&format!("{line} --network one"), &variables, "").expect_in_stderr("\"first\"");
        let output = run_with(line, &variables, settings).expect_in_stderr("\"second\"");
        assert!(!output.stderr.contains("warning"), "{output}");
    }
}

#[test]
fn config_flag_of_op_conductor_ops_gets_a_tip() {
    let dir = temp_dir();
    for (line, flag) in [
        ("status --config config.toml", "--members"),
        ("member list -c config.toml", "--members"),
        ("generate --config=config.toml", "--members"),
        ("-c config.toml status", "--members"),
        ("verify --config config.toml", "--expect"),
    ] {
        run_line(dir.path(), line)
            .expect_exit(2)
            .expect_in_stderr(&format!(
                "tip: give the config.toml of op-conductor-ops in {flag}"
            ));
    }
}

#[test]
fn verify_compares_the_state_with_the_selected_network() {
    let dir = temp_dir();
    let networks = "networks.one.sequencers = ['first']\nsequencers.first.raft_addr = 'a:1'\n\
                    networks.two.sequencers = ['second']\nsequencers.second.raft_addr = 'b:1'";
    fs::write(dir.path().join("networks.toml"), networks).unwrap();
    let generate = "generate --members networks.toml --network one --initial-leader first";
    run_line(dir.path(), &format!("{generate} --output-dir state")).expect_exit(0);

    for (flag, exit_status) in [
        ("", 0),
        ("--network one", 0),
        ("--network two", 1),
        ("--network three", 2),
    ] {
        let line = format!("verify state --expect networks.toml {flag}");
        run_line(dir.path(), &line).expect_exit(exit_status);
    }
    run_line(dir.path(), "verify state --network one").expect_exit(2);
}

#[test]
fn default_cluster_ranks_below_the_flags_variables_and_settings_of_a_command() {
    let default = [DEFAULT_CLUSTER, ("CLUSTER_NETWORK", "two")];
    for (line, table) in COMMANDS {
        // Without a network, only `status` accepts the file, and begins with the first network.
        let error_without_network = if line == "status" {
            "\"first\""
        } else {
            "--network NAME"
        };
        for (flag, value, error) in [
            ("members", "networks.toml", error_without_network),
            (
                "conductor-rpc",
                "http://127.0.0.1:0",
                "error: --conductor-rpc",
            ),
        ] {
            let key = format!("{table}.{flag}");
            let name = key.to_uppercase().replace(['.', '-'], "_");
            for output in [
                run_with(&format!("{line} --{flag} {value}"), &default, ""),
                run_with(line, &[default[0], default[1], (&name, value)], ""),
                run_with(line, &default, &format!("{key} = '{value}'")),
            ] {
                output.expect_exit(2).expect_in_stderr(error);
            }
        }
    }
}

#[test]
fn default_cluster_does_not_affect_state_files_or_a_membership() {
    for line in [
        "status http://127.0.0.1:0",
        "verify state",
        "generate --initial-leader a --dry-run",
        "recover plan state",
    ] {
        let output = run_with(line, &[DEFAULT_CLUSTER], "");
        let expected = run_with(line, &[], "");
        assert_eq!(output.stderr, expected.stderr, "{output}");
        assert_eq!(output.exit_code(), expected.exit_code(), "{output}");
    }
}

#[test]
fn other_ways_to_name_the_file_lead_to_the_variable() {
    // The header is refused before `status` would query the op-conductors of this host.
    let line = "status --rpc-header A:b";
    for output in [
        run_with(line, &[("MEMBERS", "networks.toml")], ""),
        run_with(line, &[("CONFIG", "networks.toml")], ""),
        run_with(line, &[], "members = 'a'"),
    ] {
        output.expect_in_stderr("OP_CONDUCTOR_INIT_CLUSTER");
    }
}

#[test]
fn conductor_flag_takes_a_list_in_every_command() {
    let site = Site::start(Layout::Localhost);
    let dir = site.dir.path();
    let urls = [0, 1, 2].map(|server| site.cluster.url(Process::Conductor(server)));
    fs::write(dir.join("urls"), urls.join("\n")).unwrap();
    // Headers go only to the given URLs, so the cluster is healthy only if all of those are used.
    for server in 0..urls.len() {
        site.cluster
            .state()
            .gateway(Process::Conductor(server))
            .required_header = Some(("x-key", "1"));
    }
    for list in [
        urls.join(","),
        urls.join(" --conductor-rpc "),
        "@urls".to_owned(),
    ] {
        for line in ["status", "member list"] {
            let flags = format!("--timeout 10s --rpc-header x-key:1 --conductor-rpc {list}");
            run_line(dir, &format!("{line} {flags}")).expect_exit(0);
        }
        // The URLs are validated before the state directory is found to be missing.
        let node = site.cluster.url(Process::Node(0));
        let replay =
            format!("replay --node-rpc {node} --execution-rpc {node} --conductor-rpc {list}");
        run_line(dir, &replay).expect_in_stderr("no state directory");
    }
}
