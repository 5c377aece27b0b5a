//! What curl does with the settings of tests/vectors/proxies.txt, which `src/head/proxy.rs` is held
//! against too. All is on this machine: curl is told to connect here, whatever it is asked for.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

const SETTINGS: &str = include_str!("../vectors/proxies.txt");

/// A server that is each proxy and each host, and what it was sent first.
fn server() -> (u16, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, asked) = channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut buffer = [0; 4096];
            let len = stream.read(&mut buffer).unwrap_or(0);
            let _ = stream.write_all(
                b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
            );
            if sender
                .send(String::from_utf8_lossy(&buffer[..len]).into_owned())
                .is_err()
            {
                return;
            }
        }
    });
    (port, asked)
}

#[test]
fn curl_goes_where_the_table_of_proxies_says() {
    let (port, asked) = server();
    let mut count = 0;
    for line in SETTINGS
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let mut parts = line.split(" | ");
        let expected = parts.next().unwrap();
        let expected = expected
            .split_once("curl: ")
            .map_or(expected, |(_, of_curl)| of_curl);
        let mut variables: Vec<(&str, &str)> =
            parts.filter_map(|part| part.split_once('=')).collect();
        let (_, url) = variables.pop().unwrap();
        let variables = variables.into_iter().map(|(name, value)| match value {
            "one" | "two" | "all" => (name, format!("http://{value}:x@127.0.0.1:{port}")),
            value => (name, value.to_owned()),
        });
        let here = format!("::127.0.0.1:{port}");
        let flags = [
            "-q",
            "--silent",
            "--insecure",
            "--max-time",
            "5",
            "--connect-to",
            &here,
            url,
        ];
        let path = std::env::var_os("PATH").unwrap_or_default();
        let run = Command::new("curl")
            .args(flags)
            .env_clear()
            .env("PATH", path)
            .envs(variables)
            .output();
        run.expect("curl is installed");
        let request = asked.recv_timeout(Duration::from_secs(5)).unwrap();
        // base64 of one:x, two:x and all:x.
        let proxies = [
            ("b25lOng=", "one"),
            ("dHdvOng=", "two"),
            ("YWxsOng=", "all"),
        ];
        let found = proxies
            .iter()
            .find(|(user, _)| request.contains(&format!("Proxy-Authorization: Basic {user}")));
        assert_eq!(
            found.map_or("direct", |(_, name)| name),
            expected,
            "{line}: {request}"
        );
        count += 1;
    }
    assert!(count >= 40);
}
