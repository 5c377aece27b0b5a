//! Checks tests/vectors/proxies.txt against curl. The table says which proxy the environment
//! variables select for a URL, and a unit test checks our HTTP client against the same table.
//!
//! No request leaves this host, because `--connect-to` sends every connection to a local server.

use std::io::{Read, Write};
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use crate::common::http_server::{format_response, serve_connections};

const PROXY_TABLE: &str = include_str!("../vectors/proxies.txt");

/// The name of each proxy in the table, and its credentials `NAME:x` in base64.
const PROXY_CREDENTIALS: [(&str, &str); 3] = [
    ("one", "b25lOng="),
    ("two", "dHdvOng="),
    ("all", "YWxsOng="),
];

#[test]
fn curl_selects_the_proxy_that_the_table_lists() {
    let server = RecordingServer::start();
    let mut case_count = 0;
    for line in PROXY_TABLE.lines() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let case = ProxyCase::parse(line);
        run_curl(&case, server.port);
        let request = server
            .requests
            .recv_timeout(Duration::from_secs(5))
            .unwrap();
        assert_eq!(
            route_of_request(&request),
            case.expected_route,
            "{line}: {request}"
        );
        case_count += 1;
    }
    assert!(case_count >= 40);
}

/// One line of the table.
struct ProxyCase<'a> {
    /// The name of the proxy that curl must use, or `direct`.
    expected_route: &'a str,
    /// The names and values of the environment variables.
    env: Vec<(&'a str, &'a str)>,
    url: &'a str,
}

impl<'a> ProxyCase<'a> {
    /// Parses a line of the form `ROUTE | NAME=VALUE | ... | url=URL`. If curl's route differs from
    /// ours, it follows after `curl: `.
    fn parse(line: &'a str) -> ProxyCase<'a> {
        let mut fields = line.split(" | ");
        let routes = fields.next().unwrap();
        let expected_route = routes
            .split_once("curl: ")
            .map_or(routes, |(_, curl_route)| curl_route);
        let mut env: Vec<(&str, &str)> = fields.filter_map(|field| field.split_once('=')).collect();
        let (_, url) = env.pop().unwrap();
        ProxyCase {
            expected_route,
            env,
            url,
        }
    }
}

/// A local server that stands in for every proxy and every destination host. It rejects all
/// requests.
struct RecordingServer {
    port: u16,
    /// Receives the first bytes of each connection.
    requests: Receiver<String>,
}

impl RecordingServer {
    fn start() -> RecordingServer {
        let (sender, requests) = channel();
        // The first bytes may be a TLS handshake instead of an HTTP request.
        let address = serve_connections(move |mut stream| {
            let mut buffer = [0; 4096];
            let len = stream.read(&mut buffer).unwrap_or(0);
            _ = sender.send(String::from_utf8_lossy(&buffer[..len]).into_owned());
            stream.write_all(format_response("403 Forbidden", "").as_bytes())
        });
        RecordingServer {
            port: address.port(),
            requests,
        }
    }
}

/// Runs curl with the URL and the environment of `case`, and makes it connect to the local `port`.
fn run_curl(case: &ProxyCase<'_>, port: u16) {
    let connect_to = format!("::127.0.0.1:{port}");
    let mut curl = Command::new("curl");
    curl.args([
        "-q",
        "--silent",
        "--insecure",
        "--max-time",
        "5",
        "--connect-to",
        &connect_to,
        case.url,
    ]);
    curl.env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default());
    for &(name, value) in &case.env {
        // All proxies have the same address, so only the user name distinguishes them.
        match value {
            "one" | "two" | "all" => curl.env(name, format!("http://{value}:x@127.0.0.1:{port}")),
            _ => curl.env(name, value),
        };
    }
    curl.output().expect("curl is installed");
}

/// Returns the name of the proxy whose credentials are in `request`, or `direct` if it has none.
fn route_of_request(request: &str) -> &'static str {
    for (name, credentials) in PROXY_CREDENTIALS {
        if request.contains(&format!("Proxy-Authorization: Basic {credentials}")) {
            return name;
        }
    }
    "direct"
}
