use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::thread::{JoinHandle, sleep, spawn};

use rustix::io::Errno;

use super::*;
use crate::head::{Source, UnsafeHead, load};

const BLOCK: &str = include_str!("../../../tests/vectors/payload/v4-3-txs.block.json");
const SSZ: &[u8] = include_bytes!("../../../tests/vectors/payload/v4-3-txs.ssz");

/// Serves one request by `serve`; gives the URL and, in the end, what was asked.
fn server(serve: impl FnOnce(&mut TcpStream) + Send + 'static) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let asked = spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = Vec::new();
        let mut buffer = [0; 4096];
        while !String::from_utf8_lossy(&request).contains("\"params\"") {
            let read = stream.read(&mut buffer).unwrap();
            request.extend_from_slice(&buffer[..read]);
        }
        serve(&mut stream);
        String::from_utf8(request).unwrap()
    });
    (url, asked)
}

fn answering(answer: String) -> (String, JoinHandle<String>) {
    server(move |stream| stream.write_all(answer.as_bytes()).unwrap())
}

fn http(status: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}

fn result(json: &str) -> String {
    http(
        "200 OK",
        &format!(r#"{{"jsonrpc":"2.0","id":1,"result":{json}}}"#),
    )
}

fn ask(answer: String, block: &str) -> (Result<UnsafeHead, Error>, String) {
    let (url, asked) = answering(answer);
    let endpoint = Endpoint::new(&url, ["X-Key: secret"]).unwrap();
    let head = load(&Source::Rpc(endpoint, block.parse().unwrap()), true);
    (head, asked.join().unwrap())
}

/// Reason why the block can't be had.
fn reason(answer: String) -> String {
    ask(answer, "latest").0.unwrap_err().to_string()
}

#[test]
fn a_block_is_asked_for_once_with_its_transactions() {
    let (head, asked) = ask(result(BLOCK), "0x65");
    assert_eq!(head.unwrap().bytes, SSZ);
    assert!(
        asked.contains(r#""method":"eth_getBlockByNumber","params":["0x65",true]"#),
        "{asked}"
    );
    assert!(asked.to_lowercase().contains("x-key: secret"), "{asked}");
}

#[test]
fn each_way_to_fail_says_so() {
    assert!(reason(http("403 Forbidden", "go away\nplease")).ends_with("HTTP status 403: go away"));
    assert!(reason(http("200 OK", "<html>")).contains("line 1 column 1"));
    assert!(reason(http("200 OK", r#"{"result":null}"#)).contains(&JsonError::NoBlock.to_string()));
    let error = r#"{"error":{"code":-32601,"message":"method not found"}}"#;
    assert!(reason(http("400 Bad Request", error)).contains("error -32601: method not found"));
    assert!(reason(http("200 OK", r#"{"error":"no"}"#)).contains(r#"error 0: "no""#));
    assert!(reason(String::new()).contains("http://127.0.0.1:"));
    let nobody = Endpoint::new("http://127.0.0.1:1", []).unwrap();
    assert!(matches!(
        nobody.block(BlockId::Latest),
        Err(Error::Rpc(RpcError::Exchange { .. }))
    ));
}

#[test]
fn another_block_than_the_one_asked_for_is_refused() {
    let hash = Envelope::decode(SSZ).unwrap().head().hash;
    let other = format!("0x{}", "ab".repeat(32));
    for (asked, right) in [
        ("101", true),
        ("100", false),
        (&hash.to_string(), true),
        (&other, false),
    ] {
        let (head, _) = ask(result(BLOCK), asked);
        match right {
            true => assert_eq!(head.unwrap().bytes, SSZ),
            false => {
                let error = head.unwrap_err().to_string();
                assert!(
                    error.ends_with(&format!("expected block {asked}, found block 101 {hash}")),
                    "{error}"
                );
            }
        }
    }
}

#[test]
fn a_redirect_is_not_followed_and_says_where_to() {
    let redirect = |to: &str| {
        reason(format!(
            "HTTP/1.1 307 Temporary Redirect\r\nLocation: {to}\r\nContent-Length: 0\r\n\r\n"
        ))
    };
    let elsewhere = redirect("https://user:word@other.example:8545/key?and=more");
    assert!(
        elsewhere.contains("https://other.example:8545/..."),
        "{elsewhere}"
    );
    let same_server = redirect("/key");
    assert!(
        same_server.contains("redirect") && !same_server.contains("key"),
        "{same_server}"
    );
}

#[test]
fn nothing_secret_is_in_an_error_or_in_debug() {
    let url = "http://name:word@127.0.0.1:1/v2/key?token=x";
    let endpoint = Endpoint::new(url, ["Authorization: Bearer secret", "X-Key: secret"]).unwrap();
    let error = endpoint.block(BlockId::Latest).unwrap_err();
    let told = format!(
        "{endpoint:?} {:?} {error} {error:?}",
        Source::Rpc(endpoint.clone(), BlockId::Latest)
    );
    assert!(told.contains("http://127.0.0.1:1/..."), "{told}");
    for secret in ["name", "word", "v2", "key?", "token", "secret"] {
        assert!(!told.contains(secret), "{secret} in {told}");
    }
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
fn a_server_that_repeats_a_key_is_quoted_without_it() {
    for status in ["200 OK", "401 Unauthorized"] {
        for body in [
            "no key abcdefgh",
            r#"{"error":{"code":1,"message":"no key abcdefgh of 12345678, 87654321"}}"#,
        ] {
            let (url, asked) = answering(http(status, body));
            let endpoint = Endpoint::new(
                &format!("{url}/v2/abcdefgh?key=12345678"),
                ["Authorization: Bearer 87654321"],
            )
            .unwrap();
            let error = endpoint.block(BlockId::Latest).unwrap_err();
            asked.join().unwrap();
            for key in ["abcdefgh", "12345678", "87654321"] {
                assert!(!format!("{error} {error:?}").contains(key), "{error}");
            }
        }
    }
}

#[test]
fn a_name_and_password_in_the_url_are_sent_as_basic_authorization() {
    let (url, asked) = answering(result(BLOCK));
    let endpoint = Endpoint::new(&url.replace("//", "//name:pass@"), []).unwrap();
    endpoint.block(BlockId::Latest).unwrap();
    let asked = asked.join().unwrap();
    // printf name:pass | base64
    assert!(
        asked
            .to_lowercase()
            .contains("authorization: basic bmftztpwyxnz"),
        "{asked}"
    );
    let encoded = Endpoint::new("http://name:p%40ss@127.0.0.1", []);
    assert!(
        matches!(encoded, Err(RpcError::EncodedPassword)),
        "{encoded:?}"
    );
}

#[test]
fn an_answer_that_drips_ends_at_the_time_limit() {
    let (url, asked) = server(|stream| {
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
            .unwrap();
        while stream.write_all(b" ").is_ok() {
            sleep(Duration::from_millis(20));
        }
    });
    let mut endpoint = Endpoint::new(&url, []).unwrap();
    endpoint.timeout = Duration::from_millis(300);
    let error = endpoint.block(BlockId::Latest).unwrap_err().to_string();
    assert!(
        error.ends_with(
            &ExchangeError::Timeout {
                limit: Duration::from_millis(300)
            }
            .to_string()
        ),
        "{error}"
    );
    asked.join().unwrap();
}

#[test]
fn an_endless_answer_ends_at_the_length_limit() {
    let (url, asked) = server(|stream| {
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n")
            .unwrap();
        while stream.write_all(&[b' '; 4096]).is_ok() {}
    });
    let mut endpoint = Endpoint::new(&url, []).unwrap();
    endpoint.max_len = 1 << 16;
    let error = endpoint.block(BlockId::Latest).unwrap_err().to_string();
    assert!(
        error.ends_with(&ExchangeError::TooLong { limit: 65_536 }.to_string()),
        "{error}"
    );
    asked.join().unwrap();
}

#[test]
fn hostile_json_is_an_error() {
    let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
    let nulls = format!("[{}0]", "null,".repeat(100_000));
    let in_block = |field: &str, value: &str| {
        let mut block: serde_json::Value = serde_json::from_str(BLOCK).unwrap();
        block[field] = json!("HERE");
        block.to_string().replace("\"HERE\"", value)
    };
    for json in [
        &deep,
        &nulls,
        "7",
        "\"text\"",
        "[]",
        "{}",
        "true",
        "{\"hash\":1}",
    ] {
        let error = reason(result(json));
        assert!(
            error.contains(&JsonError::Unknown.to_string()),
            "{json:.40}: {error}"
        );
    }
    for field in [
        "transactions",
        "hash",
        "number",
        "extraData",
        "withdrawals",
        "baseFeePerGas",
    ] {
        for value in [&deep, &nulls, "{}", "-1", "\"0x\\u0000\"", "\"zz\""] {
            let error = reason(result(&in_block(field, value)));
            assert!(
                error.contains("the block: "),
                "{field}: {value:.40}: {error}"
            );
        }
    }
    // What isn't looked at may be anything.
    assert_eq!(
        ask(result(&in_block("unknown", &deep)), "latest")
            .0
            .unwrap()
            .bytes,
        SSZ
    );
}

/// A proxy that says what it was asked, and answers as the server would. After CONNECT it hangs up: the rest is TLS.
fn asked_through_a_proxy(url: &str, headers: &[&str]) -> (String, Result<Vec<u8>, RpcError>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = format!("http://na%20me:pass@{}", listener.local_addr().unwrap());
    let asked = spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let (mut request, mut buffer) = (Vec::new(), [0; 4096]);
        loop {
            let read = stream.read(&mut buffer).unwrap();
            request.extend_from_slice(&buffer[..read]);
            let text = String::from_utf8_lossy(&request);
            if read == 0
                || text.contains("\"params\"")
                || (text.starts_with("CONNECT") && text.ends_with("\r\n\r\n"))
            {
                break;
            }
        }
        let refusal = "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n";
        let is_tunnel = request.starts_with(b"CONNECT");
        stream
            .write_all(
                if is_tunnel {
                    refusal.to_owned()
                } else {
                    result("true")
                }
                .as_bytes(),
            )
            .unwrap();
        String::from_utf8(request).unwrap()
    });
    let mut endpoint = Endpoint::new(url, headers.iter().copied()).unwrap();
    endpoint.proxies = Proxies::with(&proxy);
    let answer = endpoint.call("conductor_leader");
    (asked.join().unwrap(), answer)
}

/// RFC 9112, 3.2.2.
#[test]
fn a_server_of_http_is_asked_by_its_whole_url() {
    let (asked, answer) = asked_through_a_proxy(
        "http://user:key@seq-1.example:8547/path?a=b",
        &["X-Key: secret"],
    );
    assert!(answer.is_ok_and(|answer| answer.ends_with(b"true}")));
    let mut lines = asked.split("\r\n");
    assert_eq!(
        lines.next(),
        Some("POST http://seq-1.example:8547/path?a=b HTTP/1.1")
    );
    let headers: Vec<String> = lines.map(str::to_lowercase).collect();
    // base64 of user:key, and of na me:pass.
    for header in [
        "host: seq-1.example:8547",
        "authorization: basic dxnlcjprzxk=",
        "x-key: secret",
    ] {
        assert_eq!(
            headers.iter().filter(|found| *found == header).count(),
            1,
            "{header}: {headers:?}"
        );
    }
    assert!(
        headers.contains(&"proxy-authorization: basic bmegbwu6cgfzcw==".to_owned()),
        "{headers:?}"
    );
    let (asked, _) = asked_through_a_proxy("http://10.1.2.3", &["Host: other"]);
    assert!(
        asked.starts_with("POST http://10.1.2.3/ HTTP/1.1\r\n"),
        "{asked}"
    );
    assert_eq!(
        asked.to_lowercase().matches("\r\nhost: ").count(),
        1,
        "{asked}"
    );
}

#[test]
fn a_server_of_https_is_reached_through_a_tunnel() {
    let (asked, answer) = asked_through_a_proxy("https://seq-1.example/key", &["X-Key: secret"]);
    assert!(
        asked.starts_with("CONNECT seq-1.example:443 HTTP/1.1\r\n") && !asked.contains("secret"),
        "{asked}"
    );
    let error = answer.unwrap_err();
    assert!(
        error
            .to_string()
            .contains("(through the proxy http://127.0.0.1:"),
        "{error}"
    );
    assert!(
        !Endpoint::is_nobody(&error),
        "what a proxy says shows nothing"
    );
}

#[test]
fn only_a_refused_connection_shows_that_nobody_is_there() {
    let is_nobody = |url: &str| {
        let endpoint = Endpoint::new(url, [])
            .unwrap()
            .with_timeout(Duration::from_millis(200));
        Endpoint::is_nobody(&endpoint.call("conductor_leader").unwrap_err())
    };
    let free = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    assert!(is_nobody(&format!("http://{free}")));
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    assert!(!is_nobody(&format!(
        "http://{}",
        silent.local_addr().unwrap()
    )));
    let (other, _) = answering(http("404 Not Found", "nothing here"));
    assert!(!is_nobody(&other));
}

#[test]
fn a_network_or_a_name_server_that_is_down_does_not_show_that_nobody_is_there() {
    let is_nobody = |error: io::Error| {
        let cause = ExchangeError::Http(ureq::Error::Io(error));
        Endpoint::is_nobody(&RpcError::Exchange {
            url: String::new(),
            cause,
            proxy: None,
        })
    };
    // No name server is asked for it.
    assert!(is_nobody(("a..b", 1).to_socket_addrs().unwrap_err()));
    for reason in [
        "Temporary failure in name resolution",
        "No address associated with hostname",
        "System error",
    ] {
        assert!(
            !is_nobody(io::Error::other(format!(
                "failed to lookup address information: {reason}"
            ))),
            "{reason}"
        );
    }
    for reason in [
        Errno::HOSTUNREACH,
        Errno::NETUNREACH,
        Errno::NETDOWN,
        Errno::MFILE,
        Errno::ADDRNOTAVAIL,
    ] {
        assert!(!is_nobody(reason.into()), "{reason}");
    }
}

/// Whoever changes something by a call must know whether it can have had an effect.
#[test]
fn a_call_that_failed_says_whether_it_can_have_had_an_effect() {
    let call = |answer: String| {
        let (url, asked) = answering(answer);
        let result = Endpoint::new(&url, [])
            .unwrap()
            .result::<u64>("admin_x", &json!([7]));
        assert!(
            asked
                .join()
                .unwrap()
                .contains(r#""method":"admin_x","params":[7]"#)
        );
        result
    };
    assert_eq!(call(result("5")).unwrap(), 5);
    let refused = call(http(
        "200 OK",
        r#"{"result":null,"error":{"code":-32000,"message":"not now"}}"#,
    ))
    .unwrap_err();
    assert_eq!(
        (refused.refusal(), refused.is_without_effect()),
        (Some("not now"), true)
    );
    for answer in [
        String::new(),
        http("502 Bad Gateway", "no upstream"),
        result("\"five\""),
    ] {
        let unclear = call(answer).unwrap_err();
        assert_eq!(
            (unclear.refusal(), unclear.is_without_effect()),
            (None, false),
            "{unclear}"
        );
    }
    for (status, is_without_effect) in [
        ("429 Too Many Requests", true),
        ("503 Service Unavailable", false),
    ] {
        let later = call(http(status, "")).unwrap_err();
        assert_eq!(
            (later.is_later(), later.is_without_effect()),
            (true, is_without_effect),
            "{later}"
        );
    }
    let nobody = Endpoint::new("http://127.0.0.1:1", []).unwrap();
    let error = nobody.result::<u64>("admin_x", &json!([])).unwrap_err();
    assert!(error.is_refused() && error.is_without_effect());
}

#[test]
fn the_next_question_goes_through_the_same_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint =
        Endpoint::new(&format!("http://{}", listener.local_addr().unwrap()), []).unwrap();
    let server = spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut buffer = [0; 4096];
        for _ in 0..2 {
            let mut asked = String::new();
            while !asked.contains("\"params\"") {
                let len = stream.read(&mut buffer).unwrap();
                asked += &String::from_utf8_lossy(&buffer[..len]);
            }
            stream
                .write_all(result("5").replace("Connection: close\r\n", "").as_bytes())
                .unwrap();
        }
    });
    for _ in 0..2 {
        assert_eq!(endpoint.result::<u64>("a", &json!([])).unwrap(), 5);
    }
    server.join().unwrap();
}
