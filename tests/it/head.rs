//! Where `generate` gets the unsafe head from, by the command itself.

use crate::common::temp_dir;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

const VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload");
const HASH: &str = "0xe3ce35f52438d7c1d40f27a23745c2e694d07a2a4f2dc074b9682f41e339f96d";

fn generate(args: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    command.env_clear().envs(variables.iter().copied());
    command.args([
        "generate",
        "--dry-run",
        "--nodes",
        "a:1",
        "--server-ids",
        "a",
        "--initial-leader",
        "a",
    ]);
    command.args(args).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn block(name: &str) -> String {
    std::fs::read_to_string(Path::new(VECTORS).join(name)).unwrap()
}

/// Answers each request with the next of these blocks; gives the URL.
fn server(blocks: Vec<String>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for block in blocks {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 4096];
            let mut len = 0;
            while !text(&request[..len]).contains("\"params\"") {
                len += stream.read(&mut request[len..]).unwrap();
            }
            let body = format!(r#"{{"jsonrpc":"2.0","id":1,"result":{block}}}"#);
            write!(
                stream,
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                body.len()
            )
            .unwrap();
        }
    });
    url
}

/// On a head that is not the last one, no server would ever sequence.
#[test]
fn the_head_of_a_chain_that_goes_on_is_refused() {
    let now = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_secs();
    let made = |number: u64| {
        let mut block: serde_json::Value = serde_json::from_str(&block("v3.block.json")).unwrap();
        block["number"] = format!("{number:#x}").into();
        block["hash"] = format!("{number:#066x}").into();
        block["parentHash"] = format!("{:#066x}", number - 1).into();
        block["timestamp"] = format!("{:#x}", now + number - 100).into();
        block.to_string()
    };
    for (later, code) in [(101, 1), (100, 0)] {
        let url = server(vec![made(100), made(99), made(later)]);
        let output = generate(&["--execution-rpc", &url, "--no-hash-check"], &[]);
        let error = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{error}");
        assert_eq!(
            error.contains("block 101") && error.contains("block 100"),
            code == 1,
            "{error}"
        );
        assert_eq!(
            error.contains("hint: ") && error.contains("handover"),
            code == 1,
            "{error}"
        );
    }
    let url = server(vec![made(100)]);
    let output = generate(
        &["--execution-rpc", &url, "--no-hash-check", "--block", "100"],
        &[],
    );
    assert!(
        output.status.success(),
        "a block that is named is taken: {}",
        text(&output.stderr)
    );
}

#[test]
fn this_machine_is_asked_without_the_proxy_that_others_need() {
    let output = generate(
        &["--execution-rpc", &server(vec![block("v3.block.json")])],
        &[("HTTP_PROXY", "http://127.0.0.1:1")],
    );
    assert!(
        text(&output.stdout).contains(HASH),
        "{}",
        text(&output.stderr)
    );
    let other = generate(
        &["--execution-rpc", "http://192.0.2.1/key"],
        &[("HTTP_PROXY", "http://u:p@127.0.0.1:1")],
    );
    let error = text(&other.stderr);
    assert!(error.contains("http://192.0.2.1/..."), "{error}");
    assert!(error.contains("http://127.0.0.1:1"), "{error}");
}

#[test]
fn no_variable_turns_the_check_of_the_hash_off() {
    let block = block("v3.block.json");
    let directory = temp_dir();
    let path = directory.path().join("block.json");
    std::fs::write(
        &path,
        block.replace("\"gasUsed\": \"0xb741\"", "\"gasUsed\": \"0xb742\""),
    )
    .unwrap();
    let path = path.to_str().unwrap();
    let refused = generate(
        &["--unsafe-head", path],
        &[("OP_CONDUCTOR_INIT_NO_HASH_CHECK", "true")],
    );
    assert_eq!(refused.status.code(), Some(2));
    let error = text(&refused.stderr);
    assert!(
        error.contains(&format!("\nerror: --unsafe-head {path}: ")) && error.contains(HASH),
        "{error}"
    );
    assert!(
        error.starts_with("warning: ") && error.contains("OP_CONDUCTOR_INIT_NO_HASH_CHECK"),
        "{error}"
    );
    assert!(
        error.contains("hint: ") && error.contains("--no-hash-check"),
        "{error}"
    );
    assert!(
        generate(&["--unsafe-head", path, "--no-hash-check"], &[])
            .status
            .success()
    );
}

#[test]
fn a_header_that_is_none_is_not_repeated() {
    for header in ["secret", "se cret: secret", "A: sec\nret"] {
        let output = generate(
            &[
                "--execution-rpc",
                "http://127.0.0.1:1",
                "--rpc-header",
                "A: b",
                "--rpc-header",
                header,
            ],
            &[],
        );
        let error = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(
            error.starts_with("error: --rpc-header: header 2"),
            "{error}"
        );
        assert!(!error.contains("cret"), "{error}");
    }
}

/// A line as editors, shells and gzip leave it.
fn saved(line: &str) -> [(&'static str, Vec<u8>); 4] {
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

#[test]
fn a_url_and_headers_can_be_in_files() {
    let directory = temp_dir();
    let file = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        format!("@{}", path.display())
    };
    let url = file(
        "url",
        &format!("{}\n", server(vec![block("v3.block.json")])),
    );
    let headers = file("headers", "\nX-Key: secret\nX-Other: secret\n");
    let output = generate(&["--execution-rpc", &url, "--rpc-header", &headers], &[]);
    assert!(
        text(&output.stdout).contains(HASH),
        "{}",
        text(&output.stderr)
    );
    for (name, bytes) in saved(&format!("{}\n", server(vec![block("v3.block.json"); 4]))) {
        std::fs::write(directory.path().join(name), bytes).unwrap();
        let url = format!("@{}", directory.path().join(name).display());
        let output = generate(&["--execution-rpc", &url], &[]);
        assert!(
            text(&output.stdout).contains(HASH),
            "{name}: {}",
            text(&output.stderr)
        );
    }
    let wrong = file("wrong", "X-Key: secret\nno header of secret\n");
    for (flag, value, expected) in [
        (
            "--execution-rpc",
            "@absent".to_owned(),
            "absent: No such file",
        ),
        (
            "--execution-rpc",
            file("two", "http://127.0.0.1:1\nhttp://127.0.0.1:1"),
            "/two: ",
        ),
        ("--execution-rpc", file("empty", "\n"), "/empty"),
        ("--rpc-header", wrong, "--rpc-header: header 2"),
    ] {
        let more = if flag == "--rpc-header" {
            &["--execution-rpc", "http://127.0.0.1:1"][..]
        } else {
            &[]
        };
        let output = generate(&[&[flag, &value], more].concat(), &[]);
        let error = text(&output.stderr);
        assert!(
            output.status.code() == Some(2)
                && error.contains(expected)
                && !error.contains("secret"),
            "{error}"
        );
    }
}

#[test]
fn a_block_or_a_header_without_an_execution_client_is_wrong_usage() {
    let file = format!("{VECTORS}/v3.ssz");
    for extra in [["--block", "5"], ["--rpc-header", "A: b"]] {
        for source in [&["--unsafe-head", &file][..], &[]] {
            let output = generate(&[source, &extra].concat(), &[]);
            assert_eq!(output.status.code(), Some(2));
            let error = text(&output.stderr);
            let named = if source.is_empty() {
                "--execution-rpc"
            } else {
                "--unsafe-head"
            };
            assert!(error.contains(extra[0]) && error.contains(named), "{error}");
        }
    }
    assert!(
        generate(
            &["--unsafe-head", &file],
            &[("OP_CONDUCTOR_INIT_GENERATE_BLOCK", "")]
        )
        .status
        .success()
    );
}

#[test]
fn a_block_that_op_conductor_cannot_store_whole_is_taken_with_a_warning() {
    for form in ["ssz", "engine.json", "block.json"] {
        let output = generate(
            &["--unsafe-head", &format!("{VECTORS}/v3-isthmus.{form}")],
            &[],
        );
        let told = text(&output.stderr);
        assert!(output.status.success(), "{form}: {told}");
        assert!(told.starts_with("warning: "), "{form}: {told}");
    }
}

#[test]
fn each_variable_of_a_proxy_counts_and_no_proxy_excepts_a_host() {
    let through = "http://127.0.0.1:1";
    let ask = |variables: &[(&str, &str)]| {
        text(
            &generate(
                &["--execution-rpc", "http://client.invalid:8545"],
                variables,
            )
            .stderr,
        )
    };
    for name in ["ALL_PROXY", "all_proxy", "HTTP_PROXY", "http_proxy"] {
        let proxy = (name, "http://127.0.0.1:1");
        let asked = ask(&[proxy]);
        assert!(asked.contains(through), "{name}: {asked}");
        let asked = ask(&[proxy, ("NO_PROXY", "client.invalid")]);
        assert!(
            asked.contains("http://client.invalid") && !asked.contains(through),
            "{name}: {asked}"
        );
    }
    let asked = ask(&[("HTTPS_PROXY", "http://127.0.0.1:1")]);
    assert!(
        asked.contains("http://client.invalid") && !asked.contains(through),
        "it is for https: {asked}"
    );
}

/// The server's certificate is of a company's own authority. curl takes it with the same variable.
#[test]
fn https_trusts_the_certificates_that_the_machine_names() {
    const TLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/tls");
    let chain = vec![CertificateDer::from_pem_file(Path::new(TLS).join("server.pem")).unwrap()];
    let key = PrivateKeyDer::from_pem_file(Path::new(TLS).join("server.key")).unwrap();
    let config = ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!(
        "https://localhost:{}",
        listener.local_addr().unwrap().port()
    );
    let body = format!(
        r#"{{"jsonrpc":"2.0","id":1,"result":{}}}"#,
        block("v3.block.json")
    );
    std::thread::spawn(move || {
        for tcp in listener.incoming().flatten() {
            let mut stream = StreamOwned::new(
                ServerConnection::new(Arc::new(config.clone())).unwrap(),
                tcp,
            );
            // Who doesn't trust it asks nothing.
            if stream.read(&mut [0; 4096]).is_ok() {
                write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                )
                .unwrap();
                // To close with a part of the question unread would reset the connection.
                _ = stream
                    .flush()
                    .and_then(|()| stream.read_to_end(&mut Vec::new()));
            }
        }
    });
    let asked = |variables: &[(&str, &str)]| generate(&["--execution-rpc", &url], variables);
    let trusted = asked(&[("SSL_CERT_FILE", &format!("{TLS}/ca.pem"))]);
    assert!(
        text(&trusted.stdout).contains(HASH),
        "{}",
        text(&trusted.stderr)
    );
    let unknown = text(&asked(&[]).stderr);
    assert!(unknown.contains("UnknownIssuer"), "{unknown}");
}
