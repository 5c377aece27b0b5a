//! Every command gives the same answer about the same execution clients.
//!
//! `situations` has the clients and the verdict that they usually get, and `differences` lists where
//! a command is meant to give another one. The stored state, the backup, the plan and the file all
//! have block 103 as their head.

mod differences;
mod situations;

use std::fs;
use std::path::Path;
use std::sync::Mutex;

use serde_json::json;
use tempfile::TempDir;

use self::differences::DIFFERENCES;
use self::situations::{HEAD, SITUATIONS, Situation};
use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::{for_each_concurrently, temp_dir};
use crate::fixtures::cluster::{block_chain, identical_servers};
use crate::fixtures::command_line::{run_line, split_args};
use crate::fixtures::files::copy_dir;
use crate::recover::kept_blocks::{main_branch, start_client, start_dead_client, start_op_node};

const GENERATE: &str = "generate --nodes a=a:1,b=b:1,c=c:1 --initial-leader a --dry-run";

/// A way to compare a head with the clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Check {
    GenerateFromClients,
    GenerateFromFile,
    FirstStart,
    Verify,
    Restore,
    RecoverPlan,
    RecoverPlanFromFile,
    RecoverApply,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Passes,
    /// The exit status is 0, and the output has a warning.
    Warns,
    /// The exit status is 1.
    Refuses,
    /// The exit status is 2.
    Fails,
}

impl Check {
    const ALL: [Check; 8] = [
        Check::GenerateFromClients,
        Check::GenerateFromFile,
        Check::FirstStart,
        Check::Verify,
        Check::Restore,
        Check::RecoverPlan,
        Check::RecoverPlanFromFile,
        Check::RecoverApply,
    ];

    /// Returns the command line without the clients. No command changes the state.
    fn command_line(self) -> String {
        match self {
            Check::GenerateFromClients => GENERATE.to_owned(),
            Check::GenerateFromFile => format!("{GENERATE} --unsafe-head head"),
            Check::FirstStart => {
                format!("{GENERATE} --unsafe-head head --if-absent --first-start --only a")
            }
            Check::Verify => "verify state".to_owned(),
            Check::Restore => "restore backups state --dry-run".to_owned(),
            Check::RecoverPlan => "recover plan state".to_owned(),
            Check::RecoverPlanFromFile => "recover plan state --unsafe-head head".to_owned(),
            Check::RecoverApply => "recover apply plan.json state --dry-run".to_owned(),
        }
    }
}

impl Verdict {
    fn from_output(output: &RunOutput) -> Verdict {
        match output.exit_code() {
            0 if output.text().contains("warning[") => Verdict::Warns,
            0 => Verdict::Passes,
            1 => Verdict::Refuses,
            _ => Verdict::Fails,
        }
    }
}

/// Returns a directory with the state of a, b and c, its backup, a plan, and the file of its head.
fn workspace() -> TempDir {
    let dir = temp_dir();
    let cluster = identical_servers(&block_chain(3));
    copy_dir(cluster.path(), &dir.path().join("state"));
    let head = main_branch(HEAD).pop().unwrap();
    fs::write(dir.path().join("head"), head.encode()).unwrap();
    run_line(dir.path(), "backup state backups").expect_exit(0);
    run_line(dir.path(), "recover plan state --output plan.json").expect_exit(0);
    dir
}

fn expected_verdict(situation: &Situation, check: Check) -> Verdict {
    let difference = DIFFERENCES.iter().find(|difference| {
        difference.situations.contains(&situation.name) && difference.checks.contains(&check)
    });
    difference.map_or(situation.verdict, |difference| difference.verdict)
}

#[test]
fn commands_agree_on_the_same_clients() {
    let disagreements = Mutex::new(Vec::new());
    for_each_concurrently(SITUATIONS, 8, |situation| {
        let dir = workspace();
        for check in Check::ALL {
            // Some clients change with their requests, so each command gets new ones.
            let clients = (situation.start_clients)();
            let line = format!("{} --execution-rpc {clients}", check.command_line());
            let output = run_line(dir.path(), &line);

            let expected = expected_verdict(situation, check);
            let names_cause =
                expected == Verdict::Passes || output.single_line().contains(situation.evidence);
            if Verdict::from_output(&output) != expected || !names_cause {
                let name = situation.name;
                let problem = format!("{name}: expected that {check:?} {expected:?}: {output}");
                disagreements.lock().unwrap().push(problem);
            }
        }
    });
    let disagreements = disagreements.into_inner().unwrap();
    assert!(disagreements.is_empty(), "{}", disagreements.join("\n"));
}

#[test]
fn blocks_of_a_client_with_an_unknown_id_are_not_discarded() {
    let dir = workspace();
    let member = start_client(main_branch(HEAD));
    let former = start_client(main_branch(HEAD + 2));
    for check in [
        Check::GenerateFromClients,
        Check::GenerateFromFile,
        Check::FirstStart,
        Check::Restore,
    ] {
        let command = check.command_line();
        let line = format!("{command} --execution-rpc a={member},d={former}");
        let output = run_line(dir.path(), &line).expect_exit(1);
        assert!(output.single_line().contains("105"), "{output}");
    }
}

#[test]
fn every_listed_difference_is_one() {
    for difference in DIFFERENCES {
        for name in difference.situations {
            let situation = SITUATIONS.iter().find(|situation| situation.name == *name);
            let usual = situation.unwrap().verdict;
            assert_ne!(difference.verdict, usual, "{}", difference.reason);
        }
    }
}

/// Returns the URL of the same local server with a host that is not exempt from the proxy.
fn with_remote_host(url: &str) -> String {
    url.replace("127.0.0.1", "0.0.0.0")
}

/// Runs a command with a proxy that closes every connection, and with the `settings` of op-conductor.
fn run_behind_proxy(dir: &Path, line: &str, settings: &[(&str, &str)]) -> RunOutput {
    command(dir, &split_args(line))
        .env("http_proxy", start_dead_client())
        .envs(settings.iter().copied())
        .capture()
}

#[test]
fn url_of_the_flag_uses_the_proxy() {
    let dir = workspace();
    let url = with_remote_host(&start_client(main_branch(HEAD)));
    for check in Check::ALL {
        let line = format!("{} --execution-rpc a={url}", check.command_line());
        let output = run_behind_proxy(dir.path(), &line, &[]);
        assert!(output.single_line().contains("no_proxy"), "{output}");
    }
}

#[test]
fn op_nodes_of_config_toml_are_reached_without_the_proxy() {
    let dir = workspace();
    let url = with_remote_host(&start_op_node(main_branch(HEAD), json!(true)));
    let config = format!(
        "[networks.test]\nsequencers = ['a']\n\
         [sequencers.a]\nraft_addr = 'a:1'\nnode_rpc_url = '{url}'\n"
    );
    fs::write(dir.path().join("config.toml"), config).unwrap();
    let client = start_client(main_branch(HEAD));
    for line in [
        format!("{GENERATE} --members config.toml --execution-rpc {client}"),
        format!("{GENERATE} --members config.toml --unsafe-head head"),
        "recover plan state --op-nodes config.toml".to_owned(),
    ] {
        let output = run_behind_proxy(dir.path(), &line, &[]).expect_exit(1);
        assert!(
            output.single_line().contains("active sequencer"),
            "{output}"
        );
    }
}

/// Runs a command on the host of server a, whose op-conductor has the execution client at `url`.
fn run_beside_conductor(dir: &Path, line: &str, url: &str) -> RunOutput {
    let storage_dir = dir.join("new");
    let settings = [
        ("OP_CONDUCTOR_RAFT_SERVER_ID", "a"),
        (
            "OP_CONDUCTOR_RAFT_STORAGE_DIR",
            storage_dir.to_str().unwrap(),
        ),
        ("OP_CONDUCTOR_RPC_PORT", "1"),
        ("OP_CONDUCTOR_EXECUTION_RPC", &with_remote_host(url)),
    ];
    run_behind_proxy(dir, line, &settings)
}

#[test]
fn local_client_refuses_a_replacement_only_with_its_blocks() {
    let dir = workspace();
    // Loopback addresses keep the search for a leader on this host.
    let [a, b, c] = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"];
    let plan = format!("recover plan state --output local.json --set a={a},b={b},c={c}");
    run_line(dir.path(), &plan).expect_exit(0);
    let generate = format!("{GENERATE} --unsafe-head head --output-dir new");
    let restore = format!(
        "restore backups new --dry-run --rename-address \
         a.example:50050={a},b.example:50050={b},c.example:50050={c}"
    );

    for (line, safety_check) in [
        (generate.clone(), "GUARD-004"),
        (
            format!("{generate} --if-absent --first-start --only a"),
            "GUARD-004",
        ),
        (restore, "GUARD-004"),
        (
            "recover apply local.json new --dry-run".to_owned(),
            "RECOVER-016",
        ),
    ] {
        let allowed = format!("{line} --allow {safety_check}");
        for (line, url, expected) in [
            (&line, start_client(main_branch(HEAD)), Verdict::Passes),
            (&line, start_client(main_branch(100)), Verdict::Warns),
            (&line, start_dead_client(), Verdict::Warns),
            (&line, start_client(main_branch(105)), Verdict::Refuses),
            (&allowed, start_client(main_branch(105)), Verdict::Warns),
        ] {
            let output = run_beside_conductor(dir.path(), line, &url);
            assert_eq!(Verdict::from_output(&output), expected, "{output}");
            if expected == Verdict::Refuses {
                let flag = format!("--allow {safety_check}");
                assert!(output.single_line().contains(&flag), "{output}");
            }
        }
    }
}

#[test]
fn undo_does_not_ask_the_local_client() {
    let dir = workspace();
    let generate = "generate --nodes a=127.0.0.1:1 --initial-leader a --unsafe-head head \
                    --output-dir new --force --json";
    run_line(dir.path(), generate).expect_exit(0);
    let output = run_line(dir.path(), &format!("{generate} --initial-term 5")).json();
    let point = output["replaced"].as_str().unwrap();

    let ahead = start_client(main_branch(105));
    for line in [format!("undo new {point}"), format!("restore {point}")] {
        let output = run_beside_conductor(dir.path(), &format!("{line} --dry-run"), &ahead);
        assert_eq!(Verdict::from_output(&output), Verdict::Passes, "{output}");
    }
}
