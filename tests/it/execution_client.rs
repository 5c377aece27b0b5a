//! `recover` and `restore` with an execution client: its latest block must be the head or the
//! head's parent, by hash.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::state::{append, cluster, put, run, tree};
use crate::common::temp_dir;

/// Blocks as eth_getBlockByNumber answers them. The first is the parent of the others, which have
/// one number.
const BLOCK_100: &str = include_str!("../vectors/payload/v3.block.json");
const BLOCK_101: &str = include_str!("../vectors/payload/v4.block.json");
const OTHER_101: &str = include_str!("../vectors/payload/v4-3-txs.block.json");

/// Answers as an execution client whose chain ends with `block`; returns the URL.
fn client_at(block: &'static str) -> String {
    client_with(vec![serde_json::from_str(block).unwrap()])
}

/// Answers as an execution client that has these blocks, of which the first is the latest; returns
/// the URL.
pub(crate) fn client_with(blocks: Vec<Value>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        listener
            .incoming()
            .flatten()
            .for_each(|stream| answer(stream, &blocks))
    });
    url
}

fn answer(mut stream: TcpStream, blocks: &[Value]) {
    let (mut request, mut buffer) = (Vec::new(), [0; 4096]);
    let question: Value = loop {
        let len = stream.read(&mut buffer).unwrap();
        assert!(len > 0, "the request ends early");
        request.extend_from_slice(&buffer[..len]);
        let body = request
            .windows(4)
            .position(|bytes| bytes == b"\r\n\r\n")
            .map(|at| &request[at + 4..]);
        if let Some(question) = body.and_then(|body| serde_json::from_slice(body).ok()) {
            break question;
        }
    };
    let asked = &question["params"][0];
    let is_asked_for =
        |block: &&Value| asked == "latest" || [&block["number"], &block["hash"]].contains(&asked);
    let result = blocks
        .iter()
        .find(is_asked_for)
        .cloned()
        .unwrap_or_default();
    let body = json!({"jsonrpc": "2.0", "id": question["id"], "result": result}).to_string();
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
    .unwrap();
}

/// A cluster that has run, and whose head is the child of block 101; and a backup of it.
struct Left {
    _dir: TempDir,
    state: PathBuf,
    backup: PathBuf,
}

fn left() -> Left {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let block_101 = Envelope::decode(include_bytes!("../vectors/payload/v4.ssz")).unwrap();
    let block_102 = block_101.child().unwrap().encode();
    for id in ["a", "b", "c"] {
        let log = state.join(id).join(LOG_FILE);
        append(&log, 3, 4, LogType::Noop, None);
        append(&log, 4, 1005, LogType::Noop, None);
        append(&log, 5, 1005, LogType::Command, Some(&block_102));
        put(
            &state.join(id).join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &1005_u64.to_be_bytes(),
        );
    }
    let backups = dir.path().join("backups");
    let (code, _, stderr) = run(&[
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ]);
    assert_eq!(code, 0, "{stderr}");
    let backup = fs::read_dir(&backups)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    Left {
        _dir: dir,
        state,
        backup,
    }
}

/// The head's parent, another block of the same number, and the parent's own parent.
const CLIENTS: [(&str, bool); 3] = [(BLOCK_101, true), (OTHER_101, false), (BLOCK_100, false)];

#[test]
fn a_client_at_the_number_before_the_head_must_have_its_parent() {
    let left = left();
    for (block, fits) in CLIENTS {
        let url = client_at(block);
        let args = [
            "recover",
            "plan",
            left.state.to_str().unwrap(),
            "--head",
            "highest",
            "--execution-rpc",
            &url,
        ];
        let (code, stdout, stderr) = run(&args);
        assert_eq!(
            (code == 0, stdout.contains("RECOVER-007")),
            (fits, !fits),
            "{stdout}{stderr}"
        );
    }
}

#[test]
fn restore_compares_the_client_with_the_restored_head_before_anything_changes() {
    let left = left();
    let before = tree(&left.state);
    let (backup, state) = (left.backup.to_str().unwrap(), left.state.to_str().unwrap());
    for (block, fits) in CLIENTS {
        let url = client_at(block);
        let args = [
            "restore",
            "--backup-dir",
            backup,
            "--state-dir",
            state,
            "--force",
            "--execution-rpc",
            &url,
        ];
        let (code, stdout, stderr) =
            run(&[&args[..], if fits { &["--dry-run"] } else { &[] }].concat());
        assert_eq!(code, i32::from(!fits), "{stdout}{stderr}");
        let says = stderr.contains(&format!("verify {state} --execution-rpc"));
        assert_eq!(says, !fits, "{stderr}");
        assert!(tree(&left.state) == before);
    }
}

#[test]
fn verify_tells_whose_client_a_new_leader_would_not_sequence_on() {
    let left = left();
    let state = left.state.to_str().unwrap();
    for (block, fits) in CLIENTS {
        let (of_a, sound) = (format!("a={}", client_at(block)), client_at(BLOCK_101));
        // Beside a client that fits, another one matters only when its server leads.
        for (others, code, how) in [
            (vec![], 1, "client_elsewhere"),
            (vec!["--execution-rpc", &sound], 0, "on_block"),
        ] {
            let arguments = [
                "verify",
                "--state-dir",
                state,
                "--format",
                "json",
                "--execution-rpc",
                &of_a,
            ];
            let (status, stdout, stderr) = run(&[&arguments[..], &others].concat());
            let report: Value =
                serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stderr}"));
            let found = report["findings"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|finding| finding["id"] == "PAY-010");
            let servers: Vec<_> = found
                .map(|finding| finding["place"]["node"].as_str())
                .collect();
            assert_eq!(
                (status, servers),
                if fits {
                    (0, vec![])
                } else {
                    (code, vec![Some("a")])
                },
                "{report:#}"
            );
            assert_eq!(
                report["outlook"]["sequence"]["how"],
                if fits { "on_block" } else { how }
            );
            if fits {
                assert_eq!(
                    report["what_to_do"]["steps"],
                    json!([]),
                    "the client was already queried"
                );
            }
        }
    }
    let (code, ..) = run(&[
        "verify",
        "--state-dir",
        state,
        "--execution-rpc",
        "http://127.0.0.1:1",
    ]);
    assert_eq!(code, 2, "a client that doesn't answer says nothing");
}

/// Waiting, or the log's own blocks, bring a client to the head only on its branch.
#[test]
fn a_client_two_blocks_behind_is_helped_by_the_log_on_its_branch_only() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let first = Envelope::decode(include_bytes!("../vectors/payload/v4.ssz")).unwrap();
    let second = first.child().unwrap();
    let third = second.child().unwrap();
    for id in ["a", "b", "c"] {
        for (index, block) in (3..).zip([&first, &second, &third]) {
            append(
                &state.join(id).join(LOG_FILE),
                index,
                5,
                LogType::Command,
                Some(&block.encode()),
            );
        }
        put(
            &state.join(id).join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &5_u64.to_be_bytes(),
        );
    }
    let state = state.to_str().unwrap();
    for (block, guard) in [
        (BLOCK_101, "log 4 --payload"),
        (OTHER_101, first.head().hash.to_string().as_str()),
    ] {
        let url = client_at(block);
        let (_, stdout, _) = run(&[
            "verify",
            "--state-dir",
            state,
            "--format",
            "json",
            "--execution-rpc",
            &url,
        ]);
        let report: Value = serde_json::from_str(&stdout).unwrap();
        let mismatch = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .find(|finding| finding["id"] == "PAY-010")
            .unwrap();
        assert_eq!(
            mismatch["hint"].as_str().unwrap().contains("recover plan"),
            block == OTHER_101,
            "{stdout}"
        );
        let (code, stdout, stderr) = run(&[
            "recover",
            "plan",
            state,
            "--format",
            "json",
            "--execution-rpc",
            &url,
        ]);
        assert!(code == 1 && stdout.contains(guard), "{stdout}{stderr}");
        assert_eq!(
            stderr.contains("--allow"),
            block == OTHER_101,
            "blocks that the log has are not given up: {stderr}"
        );
    }
}

/// The others may have gone on while this one was down, and its client with them.
#[test]
fn a_client_ahead_of_one_server_alone_is_a_note() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let client = client_at(BLOCK_101);
    for (state, severity, how) in [
        (state.join("a"), "note", "on_block"),
        (state, "error", "client_elsewhere"),
    ] {
        let state = state.to_str().unwrap();
        let (_, stdout, stderr) = run(&[
            "verify",
            "--state-dir",
            state,
            "--format",
            "json",
            "--execution-rpc",
            &client,
        ]);
        let report: Value = serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stderr}"));
        let found = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .find(|finding| finding["id"] == "PAY-010")
            .unwrap();
        assert_eq!(
            (&found["severity"], &report["outlook"]["sequence"]["how"]),
            (&severity.into(), &how.into())
        );
    }
}

/// The way back with a backup of a cluster that went on: the client's head is taken, unless the
/// backup has the next one.
#[test]
fn a_backup_is_planned_from_where_the_client_is() {
    let left = left();
    let other: Value = serde_json::from_str(OTHER_101).unwrap();
    for (block, number, hash) in [
        (BLOCK_101, 102, None),
        (OTHER_101, 101, Some(&other["hash"])),
    ] {
        let url = client_at(block);
        let allow = "RECOVER-001,RECOVER-002,RECOVER-003";
        let args = [
            "recover",
            "plan",
            left.backup.to_str().unwrap(),
            "--execution-rpc",
            &url,
            "--allow",
            allow,
        ];
        let (code, stdout, stderr) = run(&[&args[..], &["--format", "json"]].concat());
        assert_eq!(code, 0, "{stdout}{stderr}");
        let answer: Value = serde_json::from_str(&stdout).unwrap();
        let head = &answer["plan"]["head"];
        assert_eq!(head["number"], number);
        assert!(hash.is_none_or(|hash| *hash == head["hash"]), "{head}");
    }
}
