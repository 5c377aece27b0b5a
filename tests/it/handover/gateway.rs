//! Tests of the emergency commands that `handover` prints if URLs and headers contain secrets.

use std::process::{Command, Output};

use super::mock_network::{FROM_ARG, TO_ARG};
use super::mock_state::Role;
use super::{MockNetwork, run_program};
use crate::fixtures::command_line::{stderr_text, stdout_text};

/// Runs the `curl` command in `stderr` with these variables. A shell function prints the arguments
/// in place of curl.
fn run_suggested_command(stderr: &str, variables: &[(&str, &str)]) -> Output {
    let command = stderr
        .lines()
        .find(|line| line.trim_start().starts_with("curl "))
        .expect(stderr);
    Command::new("/bin/sh")
        .args([
            "-c",
            &format!("curl() {{ printf '%s\\n' \"$@\"; }}\n{command}"),
        ])
        .env_clear()
        .envs(variables.iter().copied())
        .output()
        .unwrap()
}

#[test]
fn emergency_command_reads_the_url_and_the_headers_from_variables() {
    let network = MockNetwork::with(|state| state.active = [true; 2]);
    let with_path = format!("{}/path-s3cret", network.url(Role::Single));
    let with_password = network.url(Role::Single).replace("://", "://user:s3cret@");
    for url in [with_path, with_password] {
        let mut args = network.handover_args();
        args[FROM_ARG].clone_from(&url);
        args.extend(["--rpc-header".to_owned(), "X-Key: header-s3cret".to_owned()]);
        let stderr = stderr_text(&run_program(&args));
        assert!(!stderr.contains("s3cret"), "{stderr}");

        let variables = [
            ("FROM_URL", url.as_str()),
            ("RPC_HEADER_1", "X-Key: header-s3cret"),
        ];
        let arguments = stdout_text(&run_suggested_command(&stderr, &variables));
        assert!(
            arguments.contains("\n-H\nX-Key: header-s3cret\n"),
            "{stderr}"
        );
        assert!(
            arguments.contains("admin_stopSequencer") && arguments.ends_with(&format!("\n{url}\n")),
            "{stderr}"
        );

        for incomplete in variables.chunks(1) {
            let output = run_suggested_command(&stderr, incomplete);
            assert!(
                !output.status.success() && output.stdout.is_empty(),
                "{stderr}"
            );
        }
    }
}

#[test]
fn op_nodes_behind_one_gateway_are_distinguished_by_their_flags() {
    // Both paths lead to one active op-node. Its peer id reveals that, and the error names both
    // URLs.
    let network = MockNetwork::new();
    let gateway = network.url(Role::Single);
    let mut args = network.handover_args();
    args[FROM_ARG] = format!("{gateway}/first");
    args[TO_ARG] = format!("{gateway}/second");

    let stderr = stderr_text(&run_program(&args));

    assert!(
        stderr.contains(&format!("{gateway}/... (--from) and {gateway}/... (--to)")),
        "{stderr}"
    );
}
