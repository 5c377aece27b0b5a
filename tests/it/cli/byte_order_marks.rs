//! Every text input gives the same result with a byte order mark in UTF-8, UTF-16LE or UTF-16BE, as
//! Notepad and PowerShell write it.

use std::fs;
use std::path::Path;

use crate::common::command::command;
use crate::common::output::Capture;
use crate::common::{for_each_concurrently, temp_dir};
use crate::fixtures::command_line::{run_line, split_args};
use crate::fixtures::execution_client::{BLOCK_100, start_client_at};
use crate::fixtures::files::{copy_dir, first_path_in};

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/inputs/files");
const GENERATE: &str = "generate --nodes n1=n1.example.org:50050,n2=n2.example.org:50050,\
                        n3=n3.example.org:50050 --initial-leader n2";

/// Returns `text` with each of the three byte order marks.
fn with_each_mark(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{text}");
    let little_endian = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big_endian = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    [text.into_bytes(), little_endian, big_endian]
}

/// Writes a file for every text input into `dir`.
fn write_inputs(dir: &Path) {
    for name in ["head.json", "log.ndjson", "log-jq.json", "ops.toml"] {
        fs::copy(format!("{FILES}/{name}"), dir.join(name)).unwrap();
    }
    let rollup = concat!(env!("CARGO_MANIFEST_DIR"), "/oracle/stack/rollup.json");
    fs::copy(rollup, dir.join("rollup.json")).unwrap();
    for (name, text) in [
        ("config.toml", "state-dir = 'state'\n"),
        ("headers", "X-Key: value\n"),
        ("urls", "http://127.0.0.1:1\n"),
        ("settings.env", "OP_CONDUCTOR_HEALTHCHECK_INTERVAL=2\n"),
    ] {
        fs::write(dir.join(name), text).unwrap();
    }
    for line in [
        &format!("{GENERATE} --unsafe-head head.json --output-dir state"),
        "backup state backups",
        "recover collect state --output facts.json",
        "recover plan state --output plan.json --allow RECOVER-001,RECOVER-002",
    ] {
        run_line(dir, line).expect_exit(0);
    }
    fs::rename(first_path_in(dir.join("backups")), dir.join("backup")).unwrap();
}

/// Runs `line` on a copy of `inputs` in which `file` has this `content`. Returns the exit status and
/// the first line of the result or of the error.
fn run_with(inputs: &Path, line: &str, file: &str, content: &[u8]) -> (i32, String) {
    let parent = temp_dir();
    let dir = parent.path().join("work");
    copy_dir(inputs, &dir);
    fs::write(dir.join(file), content).unwrap();

    let output = command(&dir, &split_args(line))
        .env("DOCKER_HOST", "unix:///nonexistent")
        .env("OP_CONDUCTOR_INIT_CONFIG", "config.toml")
        .capture();
    let first_line = output.stdout.lines().chain(output.stderr.lines()).next();
    (output.exit_code(), first_line.unwrap().to_owned())
}

#[test]
fn every_text_input_accepts_each_byte_order_mark() {
    let inputs = temp_dir();
    write_inputs(inputs.path());
    let client = start_client_at(BLOCK_100);
    let with_head = format!("{GENERATE} --unsafe-head head.json --output-dir new");
    let with_header =
        format!("{GENERATE} --execution-rpc {client} --rpc-header @headers --output-dir new");

    let mut cases = vec![
        ("head.json", with_head.as_str()),
        ("headers", &with_header),
        ("urls", "member list --conductor-rpc @urls"),
        ("config.toml", "verify"),
        (
            "ops.toml",
            "generate --members ops.toml --initial-leader n2 --output-dir new",
        ),
        ("ops.toml", "verify state --expect ops.toml"),
        ("state/cluster.json", "verify state --fail-on warning"),
        (
            "state/cluster.json",
            "verify state --expect state/cluster.json",
        ),
        ("log.ndjson", "log import log.ndjson --state-dir new"),
        ("log-jq.json", "log import log-jq.json --state-dir new"),
        ("facts.json", "recover plan facts.json"),
        ("plan.json", "recover apply plan.json state --dry-run"),
        ("backup/SHA256SUMS", "backups verify backup"),
    ];
    if cfg!(feature = "gate") {
        cases.extend([
            ("rollup.json", "gate state --rollup-config rollup.json"),
            (
                "settings.env",
                "gate state --target v0.9.4 --conductor-settings settings.env \
                 --accept untested:required-flags",
            ),
        ]);
    }

    for_each_concurrently(&cases, 4, |(file, line)| {
        let text = fs::read_to_string(inputs.path().join(file)).unwrap();
        let plain = run_with(inputs.path(), line, file, text.as_bytes());
        let unreadable = run_with(inputs.path(), line, file, b"\xe9\0");
        assert_ne!(unreadable, plain, "`{line}` does not read {file}");
        for content in with_each_mark(&text) {
            let marked = run_with(inputs.path(), line, file, &content);
            assert_eq!(marked, plain, "{line}, with {:x?}", &content[..2]);
        }
    });
}
