//! No error message, in any format, shows a password or a key.

use std::fs;
use std::path::Path;

use crate::common::command::command;
use crate::common::http_server::{Response, serve};
use crate::common::output::Capture;
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;

const GENERATE: &str =
    "generate --nodes a:1,b:1 --server-ids a,b --initial-leader a --output-dir new";

/// Starts a server that sends the same response to every request, and returns its address.
fn start_server(status: &'static str, body: String) -> String {
    serve(move |_| Response::new(status, &body)).to_string()
}

/// Asserts that a command fails without showing `secret`, as text and as JSON. `extra` are
/// arguments that may contain spaces.
fn assert_hidden(dir: &Path, secret: &str, line: &str, extra: &[&str]) {
    let args: Vec<&str> = line
        .split_whitespace()
        .chain(extra.iter().copied())
        .collect();
    for format in ["text", "json"] {
        let output = command(dir, &args)
            .env("OP_CONDUCTOR_INIT_FORMAT", format)
            .capture();
        let text = output.transcript();
        assert!(
            matches!(output.status.code(), Some(1 | 2)),
            "{args:?}: {text}"
        );
        assert!(!text.contains(secret), "{args:?}: {text}");
    }
}

#[test]
fn misplaced_url_is_not_echoed() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let host = start_server("404 Not Found", String::new());
    let urls = [
        format!("http://me:SECRET@{host}/SECRET?key=SECRET"),
        format!("ws://me:SECRET@{host}/SECRET"),
        format!("http://me:SECRET/SECRET@{host}"),
        format!("http://me:SECRET SECRET@{host}"),
        format!("http://me:a$SECRET@{host}"),
        format!("me:SECRET@{host}"),
    ];
    let lines = [
        String::new(),
        "verify".to_owned(),
        "verify state".to_owned(),
        "verify state --execution-rpc".to_owned(),
        "verify state --for".to_owned(),
        "info state".to_owned(),
        "explain".to_owned(),
        format!("{GENERATE} --unsafe-head"),
    ];
    for url in &urls {
        for line in &lines {
            assert_hidden(dir.path(), "SECRET", line, &[url]);
        }
    }
    assert_hidden(
        dir.path(),
        "SECRET",
        "generate --server-ids a --initial-leader a --nodes",
        &[&urls[0]],
    );
}

#[test]
fn reports_of_a_failed_run_have_no_secret() {
    let dir = temp_dir();
    let args = [
        "verify",
        "ws://me:SECRET@127.0.0.1/SECRET",
        "--junit",
        "junit",
        "--html",
        "html",
        "--format",
        "github",
    ];
    let output = command(dir.path(), &args)
        .env("GITHUB_STEP_SUMMARY", "summary")
        .capture();
    assert!(!output.transcript().contains("SECRET"), "{output}");
    for name in ["junit", "html", "summary"] {
        assert!(
            !fs::read_to_string(dir.path().join(name))
                .unwrap()
                .contains("SECRET"),
            "{name}"
        );
    }
}

#[test]
fn misplaced_header_is_not_echoed() {
    let dir = temp_dir();
    let url = format!("http://{}", start_server("404 Not Found", String::new()));
    for line in [GENERATE, "verify"] {
        let line = format!("{line} --execution-rpc {url} --rpc-header");
        assert_hidden(dir.path(), "SECRET", &line, &["X-Key:", "SECRET"]);
        assert_hidden(dir.path(), "SECRET", &line, &["A: b", "X-Key: SECRET"]);
    }
    let line = format!("{GENERATE} --execution-rpc {url} --rpc-header");
    assert_hidden(
        dir.path(),
        "SECRET",
        &line,
        &["Authorization:Bearer", "SECRET"],
    );
}

#[test]
fn syntax_error_does_not_quote_the_line() {
    let dir = temp_dir();
    fs::write(
        dir.path().join("config.toml"),
        "[generate]\nrpc-header = X-Key SECRET\n",
    )
    .unwrap();
    assert_hidden(dir.path(), "SECRET", "generate --members config.toml", &[]);
    let output = command(dir.path(), &["info", "."])
        .env("OP_CONDUCTOR_INIT_CONFIG", "config.toml")
        .capture()
        .expect_exit(2);
    assert!(!output.transcript().contains("SECRET"), "{output}");
}

#[test]
fn key_echoed_by_the_server_is_redacted_before_truncation() {
    let dir = temp_dir();
    let key = "SECRET0123456789";
    let message = format!("{} {key}", "x".repeat(190));
    for (status, body) in [
        ("401 Unauthorized", message.clone()),
        (
            "200 OK",
            format!(r#"{{"error":{{"code":1,"message":"{message}"}}}}"#),
        ),
        ("200 OK", format!(r#"{{"result":"unknown key {key}"}}"#)),
    ] {
        let url = format!("http://{}/v2/{key}", start_server(status, body));
        assert_hidden(
            dir.path(),
            "SECRET",
            &format!("{GENERATE} --execution-rpc {url}"),
            &[],
        );
        assert_hidden(
            dir.path(),
            "SECRET",
            &format!("{GENERATE} --only a --if-absent --peer-rpc {url}"),
            &[],
        );
        assert_hidden(
            dir.path(),
            "SECRET",
            &format!("handover --from {url} --to {url}/b"),
            &[],
        );
    }
}

#[test]
fn short_and_encoded_credentials_echoed_by_the_server_are_redacted() {
    let dir = temp_dir();
    // The second one is "me:pw7" in base64.
    let host = start_server(
        "401 Unauthorized",
        "rejected pw7, Basic bWU6cHc3".to_owned(),
    );
    for secret in ["pw7", "bWU6cHc3"] {
        assert_hidden(
            dir.path(),
            secret,
            &format!("{GENERATE} --execution-rpc http://me:pw7@{host}"),
            &[],
        );
    }
    assert_hidden(
        dir.path(),
        "pw7",
        &format!("{GENERATE} --execution-rpc http://{host}?apikey=pw7"),
        &[],
    );
    assert_hidden(
        dir.path(),
        "pw7",
        &format!("{GENERATE} --execution-rpc http://{host} --rpc-header"),
        &["X-Token: pw7"],
    );
}
