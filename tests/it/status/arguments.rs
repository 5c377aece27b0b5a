//! The arguments of `status`: each either has its effect or is refused.

use std::fs;

use insta::assert_snapshot;

use super::test_cluster::TestCluster;
use super::{assert_state, run_json};
use crate::common::command::command;
use crate::common::output::Capture;
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::command_line::{run_line, split_args};

#[test]
fn invalid_and_inapplicable_arguments_are_refused_before_any_request() {
    let servers = TestCluster::start();
    let url = &servers.conductor_urls[0];
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let config = servers.ops_config();
    fs::write(dir.path().join("config.toml"), &config).unwrap();
    fs::write(
        dir.path().join("bad-port.toml"),
        config.replace(&format!("'{url}'"), "'http://127.0.0.1:85470'"),
    )
    .unwrap();
    fs::write(
        dir.path().join("peers.json"),
        r#"[{"id": "n1", "address": "n1.example:50050"}]"#,
    )
    .unwrap();

    let mut transcript = String::new();
    for line in [
        "status URL http://127.0.0.1:85470",
        "verify http://user:secret@127.0.0.1:0/secret",
        "status ws://127.0.0.1/secret",
        "status URL state",
        "status 127.0.0.1:8547",
        "verify URL state",
        "verify URL --for v0.9.4",
        "verify URL --preflight",
        "verify URL --execution-rpc URL",
        "verify URL --ignore PAY-002",
        "status --members config.toml --fail-on warning",
        "status URL --expect missing.json",
        "status URL --rpc-header secret",
        "status --members config.toml --rpc-header secret",
        "status --members config.toml --network other",
        "status --members bad-port.toml",
        "status --members peers.json",
        "status --rpc-header X-Key:secret",
        "verify state --rpc-header X-Key:secret",
    ] {
        let output = run_line(dir.path(), &line.replace("URL", url)).expect_exit(2);
        assert!(!output.transcript().contains("secret"), "{output}");
        transcript += &format!("$ {line}\n{}\n", output.stderr);
    }
    for flags in ["--members config.toml", "--network main"] {
        run_line(dir.path(), &format!("status {url} {flags}")).expect_exit(2);
    }
    assert_eq!(servers.calls(), []);
    assert_snapshot!(transcript);
}

#[test]
fn url_without_a_scheme_is_refused_without_its_query() {
    let dir = temp_dir();
    for argument in ["127.0.0.1:8547?key=secret", "127.0.0.1:8547?key=secret:1"] {
        let text = command(dir.path(), &["status", argument])
            .capture()
            .expect_exit(2)
            .transcript();
        assert!(!text.contains("secret"), "{text}");
    }
}

#[test]
fn settings_for_findings_do_not_prevent_a_check_by_url() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    command(
        dir.path(),
        &split_args(&format!("verify {}", servers.urls())),
    )
    .envs([
        ("OP_CONDUCTOR_INIT_VERIFY_IGNORE", "PAY-002"),
        ("OP_CONDUCTOR_INIT_VERIFY_FAIL_ON", "warning"),
    ])
    .capture()
    .expect_exit(0);
}

#[test]
fn headers_are_sent_and_never_printed() {
    let servers = TestCluster::start_halted();
    servers.require_header("x-key", "hunter2");
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
    fs::write(dir.path().join("headers"), "X-Key: hunter2\n").unwrap();

    let refused = run_line(dir.path(), &format!("status {}", servers.urls())).transcript();
    assert!(
        refused.starts_with("exit 2") && refused.contains("401"),
        "{refused}"
    );

    let output = run_json(
        dir.path(),
        "status --members config.toml --rpc-header @headers",
    );
    assert_state(&output["live"][0], "halted", 1);
    assert!(!output.to_string().contains("hunter2"), "{output:#}");

    servers.state().world.activate_cluster(0);
    servers.state().world.advance(60_000);
    servers.state().stop_clock();
    let by_url = run_json(
        dir.path(),
        &format!("status {} --rpc-header X-Key:hunter2", servers.urls()),
    );
    assert_state(&by_url["live"][0], "healthy", 0);
}
