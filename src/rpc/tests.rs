//! Tests of the clients against local mock servers.

use std::io::{self, Write};
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener, TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::Duration;

use rustix::io::Errno;
use serde_json::json;

use super::proxy_settings::ProxySettings;
use super::*;
use crate::head::{self, Source, UnsafeHead};
use crate::http_server::{Request, Response, format_response, serve, serve_connections, serve_tls};
use crate::payload::Envelope;

const BLOCK_JSON: &str = include_str!("../../tests/vectors/payload/v4-3-txs.block.json");
const BLOCK_SSZ: &[u8] = include_bytes!("../../tests/vectors/payload/v4-3-txs.ssz");
const TLS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/tls");
/// A timeout that a busy machine does not reach.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);

/// An HTTP server that handles one request.
struct MockServer {
    url: String,
    request: Receiver<String>,
}

impl MockServer {
    /// Starts a server that reads a request, and then calls `respond`.
    fn start(respond: impl FnOnce(&mut TcpStream) + Send + 'static) -> MockServer {
        let (sender, request) = channel();
        let unused = Mutex::new(Some((respond, sender)));
        let address = serve_connections(move |stream| {
            let Some((respond, sender)) = unused.lock().unwrap().take() else {
                return Ok(());
            };
            let Request { head, body } = Request::read(stream)?;
            respond(&mut stream.try_clone()?);
            sender.send(head + &body).map_err(io::Error::other)
        });
        MockServer {
            url: format!("http://{address}"),
            request,
        }
    }

    /// Starts a server that sends a fixed response.
    fn responding(response: String) -> MockServer {
        MockServer::start(move |stream| stream.write_all(response.as_bytes()).unwrap())
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.url, []).unwrap()
    }

    /// Waits for the server to finish, and returns the request that it received.
    fn into_request(self) -> String {
        self.request.recv().unwrap()
    }
}

/// Returns an HTTP response with a JSON-RPC result.
fn result_response(result: &str) -> String {
    format_response(
        "200 OK",
        &format!(r#"{{"jsonrpc":"2.0","id":1,"result":{result}}}"#),
    )
}

fn redirect_response(location: &str) -> String {
    format!("HTTP/1.1 307 Temporary Redirect\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n")
}

/// Returns the address of a local port on which nothing listens.
fn closed_address() -> String {
    TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .to_string()
}

fn load_block(endpoint: Endpoint, block: BlockId) -> Result<UnsafeHead, head::Error> {
    head::load(&Source::Rpc(endpoint, block), true)
}

/// Loads `block` from a server that sends `response`.
fn load_from_response(response: String, block: BlockId) -> Result<UnsafeHead, head::Error> {
    let server = MockServer::responding(response);
    let result = load_block(server.endpoint(), block);
    server.into_request();
    result
}

/// Returns the error message for loading the latest block from a server that sends `response`.
fn error_for_response(response: String) -> String {
    load_from_response(response, BlockId::Latest)
        .unwrap_err()
        .to_string()
}

/// Calls a method that returns a number.
fn call_test_method(endpoint: &Endpoint) -> Result<u64, RpcError> {
    endpoint.call_once("admin_x", &json!([7]))
}

#[test]
fn block_is_requested_once_with_its_transactions() {
    let server = MockServer::responding(result_response(BLOCK_JSON));
    let endpoint = Endpoint::new(&server.url, ["X-Key: secret"]).unwrap();
    assert_eq!(
        load_block(endpoint, BlockId::Number(0x65)).unwrap().bytes,
        BLOCK_SSZ
    );

    let request = server.into_request();
    assert!(
        request.contains(r#""method":"eth_getBlockByNumber","params":["0x65",true]"#),
        "{request}"
    );
    assert!(
        request.to_lowercase().contains("x-key: secret"),
        "{request}"
    );
}

#[test]
fn each_failure_has_its_own_message() {
    let forbidden = error_for_response(format_response("403 Forbidden", "go away\nplease"));
    assert!(
        forbidden.ends_with("HTTP status 403: go away"),
        "{forbidden}"
    );

    let rpc_error = r#"{"error":{"code":-32601,"message":"method not found"}}"#;
    for (response, expected) in [
        (format_response("200 OK", "<html>"), "line 1 column 1"),
        (
            format_response("200 OK", r#"{"result":null}"#),
            &JsonError::NoBlock.to_string(),
        ),
        (
            format_response("400 Bad Request", rpc_error),
            "HTTP status 400: method not found",
        ),
        (
            format_response("200 OK", r#"{"error":"no"}"#),
            r#"error 0: "no""#,
        ),
        (String::new(), "http://127.0.0.1:"),
    ] {
        let message = error_for_response(response);
        assert!(message.contains(expected), "{message}");
    }

    let closed = Endpoint::new(&format!("http://{}", closed_address()), []).unwrap();
    assert!(matches!(
        load_block(closed, BlockId::Latest),
        Err(head::Error::Rpc(RpcError::Exchange { .. }))
    ));
}

#[test]
fn block_other_than_the_requested_one_is_rejected() {
    let hash = Envelope::decode(BLOCK_SSZ).unwrap().head().hash;
    for requested in [BlockId::Number(101), BlockId::Hash(hash)] {
        let unsafe_head = load_from_response(result_response(BLOCK_JSON), requested).unwrap();
        assert_eq!(unsafe_head.bytes, BLOCK_SSZ);
    }
    for requested in ["100", &format!("0x{}", "ab".repeat(32))] {
        let error = load_from_response(result_response(BLOCK_JSON), requested.parse().unwrap())
            .unwrap_err();
        let expected = format!("expected block {requested}, found block 101 {hash}");
        assert!(error.to_string().ends_with(&expected), "{error}");
    }
}

#[test]
fn redirect_is_reported_and_not_followed() {
    let other_server = error_for_response(redirect_response(
        "https://user:word@other.example:8545/key?and=more",
    ));
    assert!(
        other_server.contains("https://other.example:8545/..."),
        "{other_server}"
    );

    let same_server = error_for_response(redirect_response("/key"));
    assert!(
        same_server.contains("redirect") && !same_server.contains("key"),
        "{same_server}"
    );
}

#[test]
fn errors_and_debug_output_contain_no_secrets() {
    let address = closed_address();
    let url = format!("http://name:word@{address}/v2/key?token=x");
    let endpoint = Endpoint::new(&url, ["Authorization: Bearer secret", "X-Key: secret"]).unwrap();
    let source = Source::Rpc(endpoint.clone(), BlockId::Latest);
    let error = head::load(&source, true).unwrap_err();

    let output = format!("{endpoint:?} {source:?} {error} {error:?}");
    assert!(
        output.contains(&format!("http://{address}/...")),
        "{output}"
    );
    for secret in ["name", "word", "v2", "key?", "token", "secret"] {
        assert!(!output.contains(secret), "{secret} in {output}");
    }
}

#[test]
fn invalid_url_or_header_is_not_quoted() {
    for (url, header) in [
        ("secret", "A: b"),
        ("ftp://secret", "A: b"),
        ("http://a", "secret"),
        ("http://a", "se cret: b"),
    ] {
        let error = Endpoint::new(url, [header]).unwrap_err();
        assert!(!format!("{error} {error:?}").contains("cret"), "{error}");
    }
}

#[test]
fn key_that_the_server_repeats_is_redacted() {
    for status in ["200 OK", "401 Unauthorized"] {
        for body in [
            "no key abcdefgh",
            r#"{"error":{"code":1,"message":"no key abcdefgh of 12345678, 87654321"}}"#,
        ] {
            let server = MockServer::responding(format_response(status, body));
            let url = format!("{}/v2/abcdefgh?key=12345678", server.url);
            let endpoint = Endpoint::new(&url, ["Authorization: Bearer 87654321"]).unwrap();
            let error = load_block(endpoint, BlockId::Latest).unwrap_err();
            server.into_request();

            for key in ["abcdefgh", "12345678", "87654321"] {
                assert!(!format!("{error} {error:?}").contains(key), "{error}");
            }
        }
    }
}

#[test]
fn credentials_in_the_url_are_sent_as_basic_authorization() {
    let server = MockServer::responding(result_response(BLOCK_JSON));
    let endpoint = Endpoint::new(&server.url.replace("//", "//name:pass@"), []).unwrap();
    load_block(endpoint, BlockId::Latest).unwrap();

    // The value is `name:pass` in base64, converted to lower case.
    let request = server.into_request().to_lowercase();
    assert!(
        request.contains("authorization: basic bmftztpwyxnz"),
        "{request}"
    );
}

#[test]
fn percent_encoded_password_is_sent_decoded_and_is_redacted() {
    // This is `name:p/ss@1` in base64.
    let credentials = "bmFtZTpwL3NzQDE=";
    let rejection = format!("no user {credentials} with p/ss@1");
    let server = MockServer::responding(format_response("401 Unauthorized", &rejection));
    let endpoint = Endpoint::new(&server.url.replace("//", "//name:p%2Fss%401@"), []).unwrap();
    let error = call_test_method(&endpoint).unwrap_err().to_string();

    let request = server.into_request();
    assert!(request.contains(credentials), "{request}");
    assert!(
        !error.contains("bmFt") && !error.contains("p/ss"),
        "{error}"
    );
}

#[test]
fn slow_response_ends_at_the_timeout() {
    let server = MockServer::start(|stream| {
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
            .unwrap();
        while stream.write_all(b" ").is_ok() {
            sleep(Duration::from_millis(20));
        }
    });
    let timeout = Duration::from_millis(300);
    let error = load_block(server.endpoint().with_timeout(timeout), BlockId::Latest).unwrap_err();

    let expected = TransportError::Timeout { limit: timeout }.to_string();
    assert!(error.to_string().ends_with(&expected), "{error}");
    server.into_request();
}

#[test]
fn endless_response_ends_at_the_length_limit() {
    let server = MockServer::start(|stream| {
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n")
            .unwrap();
        while stream.write_all(&[b' '; 4096]).is_ok() {}
    });
    let mut endpoint = server.endpoint();
    endpoint.max_response_len = 65_536;
    let error = load_block(endpoint, BlockId::Latest).unwrap_err();

    let expected = TransportError::TooLong { limit: 65_536 }.to_string();
    assert!(error.to_string().ends_with(&expected), "{error}");
    server.into_request();
}

fn deeply_nested_array() -> String {
    format!("{}{}", "[".repeat(100_000), "]".repeat(100_000))
}

fn long_array() -> String {
    format!("[{}0]", "null,".repeat(100_000))
}

/// Returns a response with the test block, in which `field` has the JSON text `value`.
fn block_response_with(field: &str, value: &str) -> String {
    let mut block: serde_json::Value = serde_json::from_str(BLOCK_JSON).unwrap();
    block[field] = json!("PLACEHOLDER");
    result_response(&block.to_string().replace("\"PLACEHOLDER\"", value))
}

#[test]
fn result_that_is_not_a_block_is_an_error() {
    for result in [
        &deeply_nested_array(),
        &long_array(),
        "7",
        "\"text\"",
        "[]",
        "{}",
        "true",
        "{\"hash\":1}",
    ] {
        let message = error_for_response(result_response(result));
        assert!(
            message.contains(&JsonError::Unknown.to_string()),
            "{result:.40}: {message}"
        );
    }
}

#[test]
fn malformed_field_of_a_block_is_an_error() {
    for field in [
        "transactions",
        "hash",
        "number",
        "extraData",
        "withdrawals",
        "baseFeePerGas",
    ] {
        for value in [
            &deeply_nested_array(),
            &long_array(),
            "{}",
            "-1",
            "\"0x\\u0000\"",
            "\"zz\"",
        ] {
            let message = error_for_response(block_response_with(field, value));
            assert!(
                message.contains("the block: "),
                "{field}: {value:.40}: {message}"
            );
        }
    }
}

#[test]
fn unknown_field_of_a_block_is_ignored() {
    let response = block_response_with("unknown", &deeply_nested_array());
    assert_eq!(
        load_from_response(response, BlockId::Latest).unwrap().bytes,
        BLOCK_SSZ
    );
}

/// Calls `url` through `proxy`, for which the user name is `na me` and the password is `pass`.
fn call_through_proxy(proxy: &MockServer, url: &str, header: &str) -> Result<u64, RpcError> {
    let proxy_url = proxy.url.replace("//", "//na%20me:pass@");
    let mut endpoint = Endpoint::new(url, [header]).unwrap();
    endpoint.proxy_settings = ProxySettings::from_vars(&[("all_proxy", &proxy_url)]);
    call_test_method(&endpoint)
}

/// See RFC 9112, 3.2.2.
#[test]
fn proxy_receives_the_complete_http_url() {
    let proxy = MockServer::responding(result_response("5"));
    let result = call_through_proxy(
        &proxy,
        "http://user:key@seq-1.example:8547/path?a=b",
        "X-Key: secret",
    );
    assert_eq!(result.unwrap(), 5);

    let request = proxy.into_request();
    let mut lines = request.split("\r\n");
    assert_eq!(
        lines.next(),
        Some("POST http://seq-1.example:8547/path?a=b HTTP/1.1")
    );
    let headers: Vec<String> = lines.map(str::to_lowercase).collect();
    // The credentials are `user:key` and `na me:pass` in base64, converted to lower case.
    for expected in [
        "host: seq-1.example:8547",
        "authorization: basic dxnlcjprzxk=",
        "proxy-authorization: basic bmegbwu6cgfzcw==",
        "x-key: secret",
    ] {
        let count = headers.iter().filter(|header| *header == expected).count();
        assert_eq!(count, 1, "{expected}: {headers:?}");
    }
}

#[test]
fn user_header_replaces_the_derived_one_for_a_proxy() {
    let proxy = MockServer::responding(result_response("5"));
    call_through_proxy(&proxy, "http://10.1.2.3", "Host: other").unwrap();

    let request = proxy.into_request();
    assert!(
        request.starts_with("POST http://10.1.2.3/ HTTP/1.1\r\n"),
        "{request}"
    );
    assert_eq!(
        request.to_lowercase().matches("\r\nhost: ").count(),
        1,
        "{request}"
    );
}

#[test]
fn https_goes_through_a_proxy_tunnel() {
    let proxy = MockServer::responding(format_response("403 Forbidden", ""));
    let error =
        call_through_proxy(&proxy, "https://seq-1.example/key", "X-Key: secret").unwrap_err();

    let request = proxy.into_request();
    assert!(
        request.starts_with("CONNECT seq-1.example:443 HTTP/1.1\r\n"),
        "{request}"
    );
    assert!(!request.contains("secret"), "{request}");
    assert!(
        error
            .to_string()
            .contains("(through the proxy http://127.0.0.1:"),
        "{error}"
    );
    assert!(
        !error.is_connection_refused() && !error.is_unknown_host(),
        "a proxy's response proves nothing"
    );
}

/// Returns whether a failed call to `url` proves that no server runs there.
fn is_proven_down(url: &str) -> bool {
    let endpoint = Endpoint::new(url, [])
        .unwrap()
        .with_timeout(Duration::from_millis(200));
    call_test_method(&endpoint)
        .unwrap_err()
        .is_connection_refused()
}

#[test]
fn only_a_refused_connection_proves_that_a_server_is_down() {
    assert!(is_proven_down(&format!("http://{}", closed_address())));

    let unresponsive = TcpListener::bind("127.0.0.1:0").unwrap();
    assert!(!is_proven_down(&format!(
        "http://{}",
        unresponsive.local_addr().unwrap()
    )));

    let other_server = MockServer::responding(format_response("404 Not Found", "nothing here"));
    assert!(!is_proven_down(&other_server.url));
}

/// Wraps an I/O error as that of a request without a proxy.
fn direct_request_error(error: io::Error) -> RpcError {
    RpcError::Exchange {
        url: String::new(),
        cause: TransportError::Http(ureq::Error::Io(error)),
        proxy: None,
    }
}

#[test]
fn network_or_dns_failure_does_not_prove_that_a_server_is_down() {
    // The C library rejects this name without querying a name server.
    let unknown_host = ("a..b", 1).to_socket_addrs().unwrap_err();
    assert!(direct_request_error(unknown_host).is_unknown_host());

    for reason in [
        "Temporary failure in name resolution",
        "No address associated with hostname",
        "System error",
    ] {
        let error = io::Error::other(format!("failed to lookup address information: {reason}"));
        assert!(!direct_request_error(error).is_unknown_host(), "{reason}");
    }
    for errno in [
        Errno::HOSTUNREACH,
        Errno::NETUNREACH,
        Errno::NETDOWN,
        Errno::MFILE,
        Errno::ADDRNOTAVAIL,
    ] {
        let error = direct_request_error(errno.into());
        assert!(
            !error.is_connection_refused() && !error.is_unknown_host(),
            "{errno}"
        );
    }
}

/// Calls the test method on a server that sends `response`.
fn call_with_response(response: String) -> Result<u64, RpcError> {
    let server = MockServer::responding(response);
    let result = call_test_method(&server.endpoint());
    assert!(
        server
            .into_request()
            .contains(r#""method":"admin_x","params":[7]"#)
    );
    result
}

#[test]
fn failed_call_reports_whether_it_may_have_had_an_effect() {
    assert_eq!(call_with_response(result_response("5")).unwrap(), 5);

    let rejection = r#"{"result":null,"error":{"code":-32000,"message":"sequencer not running"}}"#;
    let error = call_with_response(format_response("200 OK", rejection)).unwrap_err();
    assert_eq!(error.rpc_error_message(), Some("sequencer not running"));
    assert!(error.had_no_effect());

    for response in [
        String::new(),
        format_response("502 Bad Gateway", "no upstream"),
        result_response("\"five\""),
    ] {
        let error = call_with_response(response).unwrap_err();
        assert_eq!(error.rpc_error_message(), None, "{error}");
        assert!(!error.had_no_effect(), "{error}");
    }

    for status in ["429 Too Many Requests", "503 Service Unavailable"] {
        let error = call_with_response(format_response(status, "")).unwrap_err();
        assert!(error.is_retryable(), "{error}");
        assert!(!error.had_no_effect(), "{error}");
    }

    let closed = Endpoint::new(&format!("http://{}", closed_address()), []).unwrap();
    let error = call_test_method(&closed).unwrap_err();
    assert!(error.is_connection_refused() && error.had_no_effect());
}

#[test]
fn json_rpc_error_from_a_gateway_does_not_prove_that_the_call_had_no_effect() {
    let error = json!({"code": -32000, "message": "backend timeout"});
    let body = format!("{:#}", json!({"jsonrpc": "2.0", "id": 1, "error": error}));
    for status in [200, 400, 408, 429, 500, 502, 503, 504] {
        let response = format_response(&format!("{status} Reason"), &body);
        let error = call_with_response(response).unwrap_err();
        assert!(!error.had_no_effect(), "{error}");
        assert_eq!(error.response_message(), Some("backend timeout"));
        let has_status = error.to_string().contains(&format!("status {status}"));
        assert_eq!(has_status, status != 200, "{error}");
    }
}

#[test]
fn connection_is_reused_for_the_next_call() {
    let server = MockServer::start(|stream| {
        let response = result_response("5").replace("Connection: close\r\n", "");
        stream.write_all(response.as_bytes()).unwrap();
        Request::read(&*stream).unwrap();
        stream.write_all(response.as_bytes()).unwrap();
    });
    let endpoint = server.endpoint();
    assert_eq!(call_test_method(&endpoint).unwrap(), 5);
    assert_eq!(call_test_method(&endpoint).unwrap(), 5);
    // The server serves only one connection. Waiting for its request surfaces any panic in it.
    server.into_request();
}

/// Queries the members from an op-conductor that responds with `result`, and counts them.
fn count_members(result: &str) -> Result<usize, RpcError> {
    let server = MockServer::responding(result_response(result));
    let client = ConductorClient::new(server.endpoint(), LONG_TIMEOUT);
    Ok(client.unvalidated_members()?.servers.len())
}

#[test]
fn member_with_an_invalid_address_is_counted() {
    let list = r#"[{"id":"a","addr":"a:1","suffrage":0},{"id":"b","addr":"b","suffrage":0}]"#;
    assert_eq!(count_members(list).unwrap(), 2);
    assert_eq!(
        count_members(&format!(r#"{{"servers":{list},"version":1}}"#)).unwrap(),
        2
    );
    assert_eq!(count_members(r#"{"servers":null,"version":0}"#).unwrap(), 0);
}

#[test]
fn membership_in_an_unknown_format_is_an_error() {
    for result in ["null", "{}", r#"{"servers":[{"name":"a"}]}"#] {
        assert!(count_members(result).is_err(), "{result}");
    }
}

/// Returns a response to a single query, whose result is true.
fn leader_response() -> String {
    format_response("200 OK", r#"{"jsonrpc":"2.0","id":0,"result":true}"#)
}

#[test]
fn status_client_connects_to_the_address_that_the_caller_resolves() {
    let server = MockServer::responding(leader_response());
    let address = RpcAddress::parse(
        &server.url.replace("127.0.0.1", "n1.invalid"),
        &["X-Key: 7"],
    )
    .unwrap();
    let client = StatusClient::new(LONG_TIMEOUT);
    assert_eq!(
        client.query(&address, &[], &[Query::Leader]),
        Err(BatchError::UnresolvedHost)
    );

    // The server listens only on the second address.
    let ips = [Ipv6Addr::LOCALHOST.into(), Ipv4Addr::LOCALHOST.into()];
    let response = client.query(&address, &ips, &[Query::Leader]).unwrap();
    assert_eq!(response.result(Query::Leader), Some(true));
    let request = server.into_request();
    assert!(request.contains("x-key: 7\r\n"), "{request}");
    assert!(
        request.contains(&format!("host: n1.invalid:{}\r\n", address.port)),
        "{request}"
    );
}

/// Starts a server that sends `rejection` twice, and then the result true. Returns its URL and the
/// number of its requests.
fn start_overloaded_server(rejection: &str) -> (String, Arc<AtomicUsize>) {
    let request_count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&request_count);
    let rejection = rejection.to_owned();
    let address = serve(move |_| match counter.fetch_add(1, Ordering::SeqCst) {
        0 | 1 => Response::Raw(rejection.clone()),
        _ => Response::Raw(leader_response()),
    });
    (format!("http://{address}"), request_count)
}

#[test]
fn all_clients_repeat_a_rejected_read_but_not_a_change() {
    let ips = [Ipv4Addr::LOCALHOST.into()];
    let proxyd_error = r#"{"id":0,"error":{"code":-32016,"message":"over rate limit"}}"#;
    for rejection in [
        format_response("429 Too Many Requests", ""),
        format_response("503 Service Unavailable", ""),
        format_response("200 OK", proxyd_error),
    ] {
        let (url, _) = start_overloaded_server(&rejection);
        let conductor = ConductorClient::new(Endpoint::new(&url, []).unwrap(), LONG_TIMEOUT);
        assert!(conductor.is_leader().unwrap(), "{rejection}");

        let (url, _) = start_overloaded_server(&rejection);
        let address = RpcAddress::from_url(&url).unwrap();
        let response = StatusClient::new(LONG_TIMEOUT).query(&address, &ips, &[Query::Leader]);
        assert_eq!(response.unwrap().result(Query::Leader), Some(true));

        let (url, request_count) = start_overloaded_server(&rejection);
        let op_node = OpNodeControl::new(Endpoint::new(&url, []).unwrap(), LONG_TIMEOUT);
        op_node.stop_sequencer().unwrap_err();
        assert_eq!(request_count.load(Ordering::SeqCst), 1, "{rejection}");

        let (url, request_count) = start_overloaded_server(&rejection);
        let address = RpcAddress::from_url(&url).unwrap();
        let replay = ReplayClient::new(LONG_TIMEOUT);
        replay.reset(&address, &ips).unwrap_err();
        assert_eq!(request_count.load(Ordering::SeqCst), 1, "{rejection}");
    }
}

/// Starts an HTTPS server whose certificate the test CA has signed, and returns its URL.
fn start_https_server(response: String) -> String {
    serve_tls(move |_| Response::Raw(response.clone()))
}

#[test]
fn plain_request_goes_through_an_https_proxy() {
    let proxy_url = start_https_server(result_response("5"));
    let mut endpoint = Endpoint::new("http://seq-1.example", ["X-Key: secret"])
        .unwrap()
        .with_ca_file(Some(format!("{TLS_DIR}/ca.pem").into()));
    endpoint.proxy_settings = ProxySettings::from_vars(&[("all_proxy", &proxy_url)]);
    assert_eq!(call_test_method(&endpoint).unwrap(), 5);
}

#[test]
fn status_client_trusts_the_certificates_in_ssl_cert_file() {
    let address = RpcAddress::from_url(&start_https_server(leader_response())).unwrap();
    let mut client = StatusClient::new(LONG_TIMEOUT);

    client.trust_store.cert_file = Some(format!("{TLS_DIR}/missing.pem").into());
    let ips = [Ipv4Addr::LOCALHOST.into()];
    let error = client.query(&address, &ips, &[Query::Leader]).unwrap_err();
    assert!(
        matches!(&error, BatchError::Tls(reason) if reason.contains("UnknownIssuer")),
        "{error:?}"
    );

    client.trust_store.cert_file = Some(format!("{TLS_DIR}/ca.pem").into());
    let response = client.query(&address, &ips, &[Query::Leader]).unwrap();
    assert_eq!(response.result(Query::Leader), Some(true));
}

#[test]
fn status_client_trusts_the_ca_file_of_an_address() {
    let mut address = RpcAddress::from_url(&start_https_server(leader_response())).unwrap();
    address.ca_file = Some(format!("{TLS_DIR}/ca.pem").into());
    let response = StatusClient::new(LONG_TIMEOUT).query(
        &address,
        &[Ipv4Addr::LOCALHOST.into()],
        &[Query::Leader],
    );
    assert_eq!(response.unwrap().result(Query::Leader), Some(true));
}

#[test]
fn endpoint_trusts_its_ca_file() {
    let endpoint = Endpoint::new(&start_https_server(leader_response()), []).unwrap();
    let endpoint = endpoint
        .with_timeout(LONG_TIMEOUT)
        .with_ca_file(Some(format!("{TLS_DIR}/ca.pem").into()));
    endpoint.read_raw("conductor_leader", &json!([])).unwrap();
}
