//! Tests of how `generate` reads the unsafe head from a file or from an execution client.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::Mutex;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::http_server::{Response, serve, serve_tls};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::program;
use crate::common::state::V3_PAYLOAD_PATH;
use crate::common::temp_dir;
use crate::fixtures::command_line::split_args;
use crate::fixtures::execution_client::{BLOCK_100, start_client_at};

const PAYLOAD_VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload");

const TLS_VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/tls");
const BLOCK_100_HASH: &str = "0xe3ce35f52438d7c1d40f27a23745c2e694d07a2a4f2dc074b9682f41e339f96d";

/// Runs `generate --dry-run` for one server, with additional arguments and environment variables.
fn dry_run(args: &[&str], variables: &[(&str, &str)]) -> RunOutput {
    let mut command = program();
    command.envs(variables.iter().copied());
    command.args(split_args(
        "generate --dry-run --nodes a:1 --server-ids a --initial-leader a",
    ));
    command.args(args).capture()
}

fn read_vector(name: &str) -> String {
    fs::read_to_string(Path::new(PAYLOAD_VECTORS).join(name)).unwrap()
}

/// Starts a server that responds to each request with the next of `blocks`, and returns its URL.
fn serve_blocks(blocks: Vec<String>) -> String {
    let blocks = Mutex::new(blocks.into_iter());
    let address = serve(move |_| match blocks.lock().unwrap().next() {
        Some(block) => block_response(&block),
        None => Response::Disconnect,
    });
    format!("http://{address}")
}

fn block_response(block: &str) -> Response {
    Response::new(
        "200 OK",
        &format!(r#"{{"jsonrpc":"2.0","id":1,"result":{block}}}"#),
    )
}

/// Starts an HTTPS server that responds with block 100, and returns its URL. Its certificate is
/// signed by the private authority in `ca.pem`.
fn serve_block_over_tls() -> String {
    serve_tls(|_| block_response(&read_vector("v3.block.json")))
}

/// Returns the JSON of block `number` of a chain that has one block per second and produced block
/// 100 at the Unix time `now`. The hash of the block is not valid.
fn recent_block(number: u64, now: u64) -> String {
    let mut block: Value = serde_json::from_str(&read_vector("v3.block.json")).unwrap();
    block["number"] = format!("{number:#x}").into();
    block["hash"] = format!("{number:#066x}").into();
    block["parentHash"] = format!("{:#066x}", number - 1).into();
    block["timestamp"] = format!("{:#x}", now + number - 100).into();
    block.to_string()
}

/// Writes a file, and returns the `@PATH` argument that refers to it.
fn file_argument(dir: &TempDir, name: &str, content: impl AsRef<[u8]>) -> String {
    let path = dir.path().join(name);
    fs::write(&path, content).unwrap();
    format!("@{}", path.display())
}

/// Returns the name and the content of files in which editors, shells and gzip have saved `line`.
fn encoded_variants(line: &str) -> [(&'static str, Vec<u8>); 4] {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(line.as_bytes()).unwrap();
    [
        ("mark", format!("\u{feff}{line}").into_bytes()),
        (
            "utf16",
            format!("\u{feff}{line}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes)
                .collect(),
        ),
        ("quotes", format!("\"{}\"\r\n", line.trim()).into_bytes()),
        ("gzip", gzip.finish().unwrap()),
    ]
}

/// Returns the error of a request to a host that does not exist. The error names the proxy, if one
/// was used.
fn connection_error(variables: &[(&str, &str)]) -> String {
    dry_run(
        &["--execution-rpc", "http://client.invalid:8545"],
        variables,
    )
    .stderr
}

/// No server would ever start sequencing if the stored head were not the latest block.
#[test]
fn head_of_a_chain_that_is_producing_blocks_is_refused() {
    let now = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_secs();

    // The command reads the head twice, then its parent, and after the wait the head twice more.
    for is_producing_blocks in [true, false] {
        let next_head = if is_producing_blocks { 101 } else { 100 };
        let status = if is_producing_blocks { 1 } else { 0 };
        let url = serve_blocks(vec![
            recent_block(100, now),
            recent_block(100, now),
            recent_block(99, now),
            recent_block(next_head, now),
            recent_block(next_head, now),
        ]);
        let error = dry_run(&["--execution-rpc", &url, "--no-hash-check"], &[])
            .expect_exit(status)
            .stderr;
        assert_eq!(
            error.contains("block 101") && error.contains("block 100"),
            is_producing_blocks,
            "{error}"
        );
        assert_eq!(
            error.contains("hint: ") && error.contains("handover"),
            is_producing_blocks,
            "{error}"
        );
    }

    // A client that stops responding does not prove a halt.
    let url = serve_blocks(vec![recent_block(100, now)]);
    dry_run(&["--execution-rpc", &url, "--no-hash-check"], &[]).expect_exit(2);

    // A block that is selected explicitly is accepted.
    let url = serve_blocks(vec![recent_block(100, now)]);
    dry_run(
        &["--execution-rpc", &url, "--no-hash-check", "--block", "100"],
        &[],
    )
    .expect_exit(0);
}

#[test]
fn proxy_is_used_for_remote_hosts_but_not_for_loopback() {
    dry_run(
        &["--execution-rpc", &start_client_at(BLOCK_100)],
        &[("HTTP_PROXY", "http://127.0.0.1:1")],
    )
    .expect_in_stdout(BLOCK_100_HASH);

    let error = dry_run(
        &["--execution-rpc", "http://192.0.2.1/key"],
        &[("HTTP_PROXY", "http://u:p@127.0.0.1:1")],
    )
    .stderr;
    assert!(error.contains("http://192.0.2.1/..."), "{error}");
    assert!(error.contains("http://127.0.0.1:1"), "{error}");
}

#[test]
fn hash_check_cannot_be_disabled_by_a_variable() {
    let block = read_vector("v3.block.json");
    let dir = temp_dir();
    let path = dir.path().join("block.json");
    fs::write(
        &path,
        block.replace("\"gasUsed\": \"0xb741\"", "\"gasUsed\": \"0xb742\""),
    )
    .unwrap();
    let path = path.to_str().unwrap();

    let error = dry_run(
        &["--unsafe-head", path],
        &[("OP_CONDUCTOR_INIT_NO_HASH_CHECK", "true")],
    )
    .expect_exit(2)
    .stderr;
    assert!(
        error.contains(&format!("\nerror: --unsafe-head {path}: ")),
        "{error}"
    );
    assert!(error.contains(BLOCK_100_HASH), "{error}");
    assert!(error.starts_with("warning: "), "{error}");
    assert!(error.contains("OP_CONDUCTOR_INIT_NO_HASH_CHECK"), "{error}");
    assert!(error.contains("hint: "), "{error}");
    assert!(error.contains("--no-hash-check"), "{error}");

    // Only the flag disables the check.
    dry_run(&["--unsafe-head", path, "--no-hash-check"], &[]).expect_exit(0);
}

#[test]
fn invalid_header_is_not_shown_in_the_error() {
    for header in ["secret", "se cret: secret", "A: sec\nret"] {
        let error = dry_run(
            &[
                "--execution-rpc",
                "http://127.0.0.1:1",
                "--rpc-header",
                "A: b",
                "--rpc-header",
                header,
            ],
            &[],
        )
        .expect_exit(2)
        .stderr;
        assert!(
            error.starts_with("error: --rpc-header: header 2"),
            "{error}"
        );
        assert!(!error.contains("cret"), "{error}");
    }
}

#[test]
fn url_and_headers_can_be_read_from_files() {
    let dir = temp_dir();

    let url = file_argument(&dir, "url", format!("{}\n", start_client_at(BLOCK_100)));
    let headers = file_argument(&dir, "headers", "\nX-Key: secret\nX-Other: secret\n");
    dry_run(&["--execution-rpc", &url, "--rpc-header", &headers], &[])
        .expect_in_stdout(BLOCK_100_HASH);

    // The file may be compressed or have another encoding.
    for (name, bytes) in encoded_variants(&format!("{}\n", start_client_at(BLOCK_100))) {
        let url = file_argument(&dir, name, bytes);
        let output = dry_run(&["--execution-rpc", &url], &[]);
        assert!(output.stdout.contains(BLOCK_100_HASH), "{name}: {output}");
    }

    // An invalid file is reported without its content.
    let invalid_headers = file_argument(&dir, "wrong", "X-Key: secret\nno header of secret\n");
    for (flag, value, expected) in [
        (
            "--execution-rpc",
            "@absent".to_owned(),
            "absent: No such file",
        ),
        (
            "--execution-rpc",
            file_argument(&dir, "two", "http://127.0.0.1:1\nhttp://127.0.0.1:1"),
            "/two: ",
        ),
        (
            "--execution-rpc",
            file_argument(&dir, "empty", "\n"),
            "/empty",
        ),
        ("--rpc-header", invalid_headers, "--rpc-header: header 2"),
    ] {
        let other_flags = if flag == "--rpc-header" {
            &["--execution-rpc", "http://127.0.0.1:1"][..]
        } else {
            &[]
        };
        let error = dry_run(&[&[flag, &value], other_flags].concat(), &[])
            .expect_exit(2)
            .stderr;
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
}

#[test]
fn block_or_header_without_an_execution_client_is_a_usage_error() {
    let file = format!("{PAYLOAD_VECTORS}/v3.ssz");
    for extra in [["--block", "5"], ["--rpc-header", "A: b"]] {
        for source in [&["--unsafe-head", &file][..], &[]] {
            let error = dry_run(&[source, &extra].concat(), &[])
                .expect_exit(2)
                .stderr;
            let related_flag = if source.is_empty() || extra[0] == "--rpc-header" {
                "--execution-rpc"
            } else {
                "--unsafe-head"
            };
            assert!(error.contains(extra[0]), "{error}");
            assert!(error.contains(related_flag), "{error}");
        }
    }

    // An empty variable does not count as `--block`.
    dry_run(
        &["--unsafe-head", &file],
        &[("OP_CONDUCTOR_INIT_GENERATE_BLOCK", "")],
    )
    .expect_exit(0);
}

#[test]
fn block_that_op_conductor_cannot_store_completely_is_accepted_with_a_warning() {
    for extension in ["ssz", "engine.json", "block.json"] {
        let output = dry_run(
            &[
                "--unsafe-head",
                &format!("{PAYLOAD_VECTORS}/v3-isthmus.{extension}"),
            ],
            &[],
        )
        .expect_exit(0);
        assert!(
            output.stderr.starts_with("warning: "),
            "{extension}: {output}"
        );
    }
}

/// Runs `generate --dry-run` with `document` as the file of the unsafe head.
fn dry_run_with_json(document: &Value) -> RunOutput {
    let dir = temp_dir();
    let path = dir.path().join("head.json");
    fs::write(&path, document.to_string()).unwrap();
    dry_run(
        &["--unsafe-head", path.to_str().unwrap(), "--format", "json"],
        &[],
    )
}

fn read_json_vector(name: &str) -> Value {
    serde_json::from_str(&read_vector(name)).unwrap()
}

#[test]
fn block_in_the_output_of_cast_is_read() {
    dry_run_with_json(&json!({
        "schema_version": 1,
        "success": true,
        "data": read_json_vector("v3.block.json"),
        "errors": [],
        "warnings": [],
    }))
    .expect_in_stdout(BLOCK_100_HASH);
}

#[test]
fn failure_of_cast_is_refused_with_its_reason() {
    for data in [Value::Null, read_json_vector("v3.block.json")] {
        dry_run_with_json(&json!({
            "schema_version": 1,
            "success": false,
            "data": data,
            "errors": [{"level": "error", "code": "cast.error", "message": "block 7 not found"}],
            "warnings": [],
        }))
        .expect_exit(2)
        .expect_in_stderr("block 7 not found");
    }
}

/// Returns the result of `engine_getPayload` in a vector, with the empty withdrawals root.
fn payload_with_empty_withdrawals_root(block: &str) -> Value {
    let mut result = read_json_vector(&format!("{block}.engine.json"));
    result["executionPayload"]["withdrawalsRoot"] =
        read_json_vector("v3.block.json")["withdrawalsRoot"].take();
    result
}

#[test]
fn empty_withdrawals_root_in_a_payload_is_the_same_as_none() {
    for block in ["v3", "v3-isthmus"] {
        let with_root =
            dry_run_with_json(&payload_with_empty_withdrawals_root(block)).expect_exit(0);
        let without_root = dry_run_with_json(&read_json_vector(&format!("{block}.engine.json")));
        assert_eq!(with_root.transcript(), without_root.transcript(), "{block}");
    }
}

#[test]
fn modified_payload_with_an_empty_withdrawals_root_is_refused() {
    let mut other_gas = payload_with_empty_withdrawals_root("v3");
    other_gas["executionPayload"]["gasUsed"] = json!("0x1");
    let other_root = payload_with_empty_withdrawals_root("v4");
    for payload in [other_gas, other_root] {
        dry_run_with_json(&payload).expect_exit(2);
    }
}

#[test]
fn proxy_variables_and_no_proxy_are_honoured() {
    let proxy_url = "http://127.0.0.1:1";

    for name in ["ALL_PROXY", "all_proxy", "HTTP_PROXY", "http_proxy"] {
        let proxy = (name, proxy_url);
        let error = connection_error(&[proxy]);
        assert!(error.contains(proxy_url), "{name}: {error}");
        let error = connection_error(&[proxy, ("NO_PROXY", "client.invalid")]);
        assert!(error.contains("http://client.invalid"), "{name}: {error}");
        assert!(!error.contains(proxy_url), "{name}: {error}");
    }

    // `HTTPS_PROXY` does not apply to an `http` URL.
    let error = connection_error(&[("HTTPS_PROXY", "http://127.0.0.1:1")]);
    assert!(error.contains("http://client.invalid"), " {error}");
    assert!(!error.contains(proxy_url), " {error}");
}

/// The variable is the one that curl uses for the certificate of a private authority.
#[test]
fn https_trusts_the_authority_in_ssl_cert_file() {
    let url = serve_block_over_tls();
    let args = ["--execution-rpc", url.as_str()];

    dry_run(
        &args,
        &[("SSL_CERT_FILE", &format!("{TLS_VECTORS}/ca.pem"))],
    )
    .expect_in_stdout(BLOCK_100_HASH);

    let error = dry_run(&args, &[]).stderr;
    assert!(error.contains("UnknownIssuer"), "{error}");
}

#[test]
fn missing_head_is_among_the_json_warnings() {
    let dir = temp_dir();
    let args = [
        "generate",
        "--nodes=a=a:1,b=b:1,c=c:1",
        "--leader=a",
        "--dry-run",
        "--json",
    ];
    for (flags, is_missing) in [
        (&[][..], true),
        (&["--unsafe-head", V3_PAYLOAD_PATH], false),
    ] {
        let output = run_in(dir.path(), &[&args[..], flags].concat()).expect_exit(0);
        let warnings = output.json()["warnings"].to_string();
        assert_eq!(warnings.contains("PAY-002"), is_missing, "{output}");
    }
}
