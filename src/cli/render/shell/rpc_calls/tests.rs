//! Runs the suggested commands in real shells, with shell functions in place of the programs.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::json;

use super::*;
use crate::cli::render::shell::fold_command;

const SUCCESS: &str = r#"{"jsonrpc":"2.0","id":1,"result":null}"#;

/// Responses of failed calls: a JSON-RPC error, the error page of a gateway, and no response.
const FAILURES: [&str; 3] = [
    r#"{"jsonrpc":"2.0","id":1,"error":{"code":-32000,"message":"no \"result\":"}}"#,
    "<html>",
    "",
];

/// Runs a command as it is printed, after `setup`, and checks that it does not end the shell.
fn run_printed(setup: &str, command: &str, dir: &Path) -> Output {
    let script = format!(
        "{setup}\n{}code=$?; touch survived; exit $code",
        fold_command(command, 7)
    );
    let output = Command::new("bash")
        .args(["--posix", "-c", &script])
        .current_dir(dir)
        .env_remove("RPC")
        .output()
        .unwrap();
    assert!(dir.join("survived").exists(), "{script}\n{output:?}");
    output
}

fn read_lines(path: &Path) -> Vec<String> {
    std::fs::read_to_string(path)
        .unwrap_or_default()
        .lines()
        .map(str::to_owned)
        .collect()
}

/// Runs a command against servers that send `responses` in turn, and then succeed. Returns the
/// addresses that were called, and whether the command succeeded.
fn call_servers(setup: &str, command: &str, responses: &[&str]) -> (Vec<String>, bool) {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(
        dir.path().join("responses"),
        responses
            .iter()
            .map(|response| format!("{response}\n"))
            .collect::<String>(),
    )
    .unwrap();
    let setup = format!(
        r#"exec 3<responses; curl() {{ echo "$4" >>calls; read -r r <&3 || r='{SUCCESS}'; printf %s "$r"; }}; {setup}"#
    );
    let output = run_printed(&setup, command, dir.path());
    (
        read_lines(&dir.path().join("calls")),
        output.status.success(),
    )
}

/// Returns the arguments that a command passes to curl.
fn curl_arguments(command: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    String::from_utf8(run_printed(r#"curl() { printf '%s\n' "$@"; }"#, command, dir.path()).stdout)
        .unwrap()
}

fn pod_addresses(count: usize) -> Vec<String> {
    (0..count)
        .map(|number| {
            format!("op-conductor-{number}.op-conductor.sequencers.svc.cluster.local:8547")
        })
        .collect()
}

#[test]
fn shell_preserves_quotes_in_the_address_and_the_parameters() {
    let params = [json!("x'y".repeat(20)), json!("10.0.0.1:50050"), json!(0)];
    let host = format!("{} 'a:1", "long-".repeat(40));
    for count in [1, 2] {
        let printed = curl_arguments(&curl_command(
            &vec![host.clone(); count],
            "conductor_addServerAsVoter",
            &params,
        ));
        let (before_body, body) = printed.split_once("\n-d\n").unwrap();
        assert!(before_body.ends_with(&format!("\n{host}")), "{printed}");
        assert_eq!(
            serde_json::from_str::<Value>(body).unwrap()["params"],
            json!(params)
        );
    }
}

#[test]
fn loop_calls_every_server() {
    for count in [1, 2, 7, 50] {
        let addresses = pod_addresses(count);
        let command = curl_command(&addresses, "conductor_pause", &[]);
        assert_eq!(call_servers("", &command, &[]), (addresses, true));
    }
}

#[test]
fn loop_stops_at_the_first_failure() {
    let addresses = pod_addresses(3);
    for failure in FAILURES {
        let all = curl_command(&addresses, "conductor_pause", &[]);
        assert_eq!(
            call_servers("", &all, &[SUCCESS, failure]),
            (addresses[..2].to_vec(), false)
        );
        let first = curl_command(&addresses[..1], "conductor_pause", &[]);
        assert_eq!(
            call_servers("", &first, &[failure]),
            (addresses[..1].to_vec(), false)
        );
    }
}

#[test]
fn leader_call_stops_at_the_first_success_and_fails_without_one() {
    let addresses = pod_addresses(3);
    let command = leader_call_command(
        &addresses,
        "conductor_removeServer",
        &[json!("a"), json!(0)],
    );
    assert_eq!(
        call_servers("", &command, &FAILURES[..1]),
        (addresses[..2].to_vec(), true)
    );
    assert_eq!(call_servers("", &command, &FAILURES), (addresses, false));
}

#[test]
fn leader_call_among_very_many_servers_runs_only_with_their_addresses() {
    let command = leader_call_command(
        &pod_addresses(MAX_LEADER_CANDIDATES + 1),
        "conductor_pause",
        &[],
    );
    assert_eq!(call_servers("", &command, &[]), (Vec::new(), false));
    let (calls, succeeded) = call_servers("RPC='a:1 b:1'", &command, &FAILURES[..1]);
    assert_eq!(calls, ["a:1", "b:1"]);
    assert!(succeeded);
}

#[test]
fn direct_command_bypasses_proxies() {
    let addresses = pod_addresses(2);
    assert!(
        curl_arguments(&direct_curl_command(
            None,
            &addresses,
            "conductor_pause",
            &[]
        ))
        .contains("\n--noproxy\n*\n")
    );
    assert!(
        !curl_arguments(&curl_command(&addresses, "conductor_pause", &[])).contains("--noproxy")
    );
}

#[test]
fn address_with_a_leading_dash_is_not_a_flag_of_curl() {
    let command = curl_command(&["-o:8547".to_owned()], "conductor_pause", &[]);
    assert_eq!(call_servers("", &command, &[]).0, ["http://-o:8547"]);
}
