//! Tests of `handover` behind a gateway, which has errors of its own and secrets in its URLs.

use std::process::Command;

use op_conductor_init::handover::Error;

use super::network::{FROM_ARG, InjectedFault, Role, RpcCall, TO_ARG};
use super::{LONG_TIMEOUT, Network, commands_in, dry_run, run_handover, run_program};
use crate::common::output::{Capture, RunOutput};
use crate::common::simulated_cluster::Failure;

/// A stand-in for curl that prints its arguments.
const PRINT_ARGUMENTS: &str = r#"printf '%s\n' "$@""#;

/// Runs the first `curl` command in `stderr` with these variables. The shell command `curl_stand_in`
/// runs in place of curl.
fn run_suggested_command(
    stderr: &str,
    curl_stand_in: &str,
    variables: &[(&str, &str)],
) -> RunOutput {
    let commands = commands_in(stderr);
    let command = commands.first().expect(stderr);
    Command::new("/bin/sh")
        .args(["-c", &format!("curl() {{ {curl_stand_in}; }}\n{command}")])
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .envs(variables.iter().copied())
        .capture()
}

#[test]
fn emergency_command_reads_the_url_and_the_headers_from_variables() {
    let network = Network::with(|state| state.set_active([true; 2]));
    let with_path = format!("{}/path-s3cret", network.url(Role::Single));
    let with_password = network.url(Role::Single).replace("://", "://user:s3cret@");
    for url in [with_path, with_password] {
        let mut args = network.handover_args();
        args[FROM_ARG].clone_from(&url);
        args.extend(["--rpc-header".to_owned(), "X-Key: header-s3cret".to_owned()]);
        let stderr = run_program(&args).stderr;
        assert!(!stderr.contains("s3cret"), "{stderr}");

        let variables = [
            ("FROM_URL", url.as_str()),
            ("RPC_HEADER_1", "X-Key: header-s3cret"),
        ];
        let arguments = run_suggested_command(&stderr, PRINT_ARGUMENTS, &variables).stdout;
        assert!(
            arguments.contains("\n-H\nX-Key: header-s3cret\n"),
            "{stderr}"
        );
        assert!(
            arguments.contains("admin_stopSequencer") && arguments.contains(&format!("\n{url}\n")),
            "{stderr}"
        );

        for incomplete in variables.chunks(1) {
            let output = run_suggested_command(&stderr, PRINT_ARGUMENTS, incomplete);
            assert!(
                !output.status.success() && output.stdout.is_empty(),
                "{stderr}"
            );
        }
    }
}

#[test]
fn emergency_command_fails_unless_the_call_has_a_result() {
    let network = Network::with(|state| state.set_active([true; 2]));
    let stderr = run_program(&network.handover_args()).stderr;
    for (response, expected) in [
        (r#"{"id":1,"result":"0x01"}"#, true),
        (r#"{"id":1,"error":{"code":-32000,"message":"no"}}"#, false),
        ("", false),
    ] {
        let output = run_suggested_command(&stderr, &format!("echo '{response}'"), &[]);
        assert_eq!(output.status.success(), expected, "{response}: {stderr}");
    }
}

#[test]
fn error_of_a_gateway_is_shown_with_its_status_and_its_message() {
    let fault = Failure::GatewayError("500 Internal Server Error");
    let network = Network::with(|state| state.gateway(Role::Leader.process()).outage = Some(fault));
    let stderr = run_program(&network.handover_args()).stderr;
    assert!(
        stderr.contains("500: no backends available") && !stderr.contains("--rpc.enable-admin"),
        "{stderr}"
    );
}

#[test]
fn handover_continues_if_a_failed_call_has_taken_effect() {
    for (to, phase, role, method) in [
        (Role::Single, 0, Role::Conductor, "conductor_pause"),
        (Role::Leader, 1, Role::Leader, "admin_startSequencer"),
        (Role::Leader, 2, Role::Follower, "conductor_resume"),
    ] {
        let network = Network::ready_for(to);
        let call = RpcCall {
            phase,
            role,
            method: method.to_owned(),
        };
        network.state().inject(InjectedFault {
            call: call.clone(),
            fault: Failure::GatewayError("500 Internal Server Error"),
            takes_effect: true,
            is_permanent: false,
        });

        let outcome = run_handover(&network, to, LONG_TIMEOUT, LONG_TIMEOUT);

        assert!(outcome.is_ok(), "{method}: {outcome:?}");
        assert!(network.state().calls().contains(&call), "{method}");
        assert_eq!(network.active_sequencers(), [to], "{method}");
    }
}

#[test]
fn trial_start_is_repeated_while_the_gateway_is_overloaded() {
    let network = Network::new();
    let call = RpcCall {
        phase: 0,
        role: Role::Leader,
        method: "a start without effect".to_owned(),
    };
    network.state().inject(InjectedFault {
        call: call.clone(),
        fault: Failure::GatewayError("503 Service Unavailable"),
        takes_effect: false,
        is_permanent: false,
    });
    run_handover(&network, Role::Leader, LONG_TIMEOUT, LONG_TIMEOUT).unwrap();
    assert!(network.state().calls().contains(&call));
}

#[test]
fn op_nodes_behind_one_gateway_are_distinguished_by_their_flags() {
    // Both paths lead to one active op-node. Its peer id reveals that, and the error names both
    // URLs.
    let network = Network::new();
    let gateway = network.url(Role::Single);
    let mut args = network.handover_args();
    args[FROM_ARG] = format!("{gateway}/first");
    args[TO_ARG] = format!("{gateway}/second");

    let stderr = run_program(&args).stderr;

    assert!(
        stderr.contains(&format!("{gateway}/... (--from) and {gateway}/... (--to)")),
        "{stderr}"
    );
}

#[test]
fn persistent_gateway_error_is_not_taken_for_a_rejected_trial_start() {
    for status in ["200 OK", "403 Forbidden", "502 Bad Gateway"] {
        let network = Network::new();
        network
            .state()
            .reject(Role::Leader, "admin_startSequencer", status, "no backends");
        let error = dry_run(&network.nodes(Role::Leader, LONG_TIMEOUT)).unwrap_err();
        assert!(matches!(error, Error::Node { .. }), "{error}");
    }
}

#[test]
fn missing_admin_api_is_recognized_under_the_status_of_a_gateway() {
    let network = Network::new();
    let message = "the method admin_sequencerActive does not exist/is not available";
    network.state().reject(
        Role::Leader,
        "admin_sequencerActive",
        "400 Bad Request",
        message,
    );
    let error = dry_run(&network.nodes(Role::Leader, LONG_TIMEOUT)).unwrap_err();
    assert!(
        error.hint().unwrap().contains("--rpc.enable-admin"),
        "{error}"
    );
}

#[test]
fn execution_client_behind_a_method_filter_is_listed_as_not_checked() {
    let network = Network::with(|state| {
        let method = "eth_getBlockByNumber";
        state.gateway(Role::Conductor.process()).blocked_methods = vec![method];
        let message = "rpc method is not whitelisted";
        state.reject(Role::Follower, method, "403 Forbidden", message);
    });
    let mut args = network.handover_args();
    args.extend(["--format=json", "--timeout=60s"].map(str::to_owned));

    let report = run_program(&args).expect_exit(0).json();
    let steps = report["steps"].as_array().unwrap();
    for role in [Role::Conductor, Role::Follower] {
        assert!(
            steps
                .iter()
                .any(|step| step["what"] == "not checked" && step["url"] == network.url(role)),
            "{report}"
        );
    }
}
