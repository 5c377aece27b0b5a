//! Files and responses that consist of many small values take no more than ten times their size in
//! memory, and the largest real inputs are still accepted.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use op_conductor_init::cluster::MembersFile;
use serde_json::json;

use crate::common::command::run_in;
use crate::common::http_server::{Response, serve};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{PROGRAM, launcher};
use crate::common::temp_dir;

/// The length of each input. It is just below the limit for a response to `status`.
const INPUT_LEN: usize = 8_000_000;
/// The data segment that a command may use: ten times the input, and the program's own share.
const MEMORY_LIMIT_KIB: usize = (10 * INPUT_LEN + (32 << 20)) >> 10;

const GENERATE: &str = "generate --nodes a:1 --server-ids a --initial-leader a";
const TOO_MANY_VALUES: &str = "too many values";

/// Returns the densest JSON lists of several kinds.
fn dense_lists() -> [String; 4] {
    [r#"{"":0},"#, "0,", r#""","#, "[[[0]]],"]
        .map(|element| format!("[{}0]", element.repeat(INPUT_LEN / element.len())))
}

fn run_with_memory_limit(dir: &Path, args: &str) -> RunOutput {
    let script = format!("ulimit -d {MEMORY_LIMIT_KIB} && exec \"$0\" {args}");
    launcher("sh")
        .args(["-c", &script, PROGRAM])
        .current_dir(dir)
        .capture()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs an enforced ulimit -d")]
fn file_of_small_values_is_refused_within_the_memory_limit() {
    let dir = temp_dir();
    let head = format!("{GENERATE} --dry-run --unsafe-head input");
    let cases = [
        (
            "LIST",
            "generate --dry-run --members input",
            TOO_MANY_VALUES,
        ),
        (
            "a = LIST",
            "generate --dry-run --members input",
            TOO_MANY_VALUES,
        ),
        (
            r#"{"format":"op-conductor-init recover plan","inputs":[{"a":LIST}]}"#,
            "recover apply input state",
            TOO_MANY_VALUES,
        ),
        (
            r#"{"format":"op-conductor-init recover facts","servers":[{"a":LIST}]}"#,
            "recover plan input",
            TOO_MANY_VALUES,
        ),
        (
            r#"{"parentBeaconBlockRoot":"0x","executionPayload":{"transactions":LIST}}"#,
            &head,
            "executionPayload: ",
        ),
        (
            r#"{"tool_version":LIST,"format_version":2}"#,
            "log import state input",
            "needs a newer",
        ),
        (
            r#"{"appended_at":LIST}"#,
            "log import state input",
            "line 1",
        ),
    ];
    for list in dense_lists() {
        for (template, args, expected) in cases {
            fs::write(dir.path().join("input"), template.replace("LIST", &list)).unwrap();
            run_with_memory_limit(dir.path(), args)
                .expect_exit(2)
                .expect_in_stderr(expected);
        }
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs an enforced ulimit -d")]
fn response_of_small_values_is_refused_within_the_memory_limit() {
    let dir = temp_dir();
    for list in dense_lists() {
        let body = format!(r#"[{{"id":0,"result":{list}}}]"#);
        let address = serve(move |_| Response::new("200 OK", &body));
        run_with_memory_limit(dir.path(), &format!("status http://{address}")).expect_exit(2);
    }
}

/// Returns a config.toml in which each of `network_count` networks has the same sequencers.
fn ops_config(network_count: usize, sequencer_count: usize, domain: &str) -> String {
    let ids: Vec<String> = (0..sequencer_count).map(|n| format!("s{n}")).collect();
    let mut text = String::new();
    for network in 0..network_count {
        writeln!(text, "[networks.n{network}]\nsequencers = {}", json!(ids)).unwrap();
    }
    for id in ids {
        writeln!(
            text,
            "\n[sequencers.{id}]\nraft_addr = \"{id}.{domain}:50050\"\n\
             conductor_rpc_url = \"http://{id}.{domain}:8547\"\n\
             node_rpc_url = \"http://{id}.{domain}:9545\"\nvoting = true"
        )
        .unwrap();
    }
    text
}

#[test]
fn members_of_the_largest_cluster_are_accepted() {
    let servers: Vec<_> = (0..2000)
        .map(|n| json!({"id": format!("s{n}"), "addr": format!("s{n}:1"), "suffrage": 0}))
        .collect();
    for text in [
        json!({"result": {"servers": servers}}).to_string(),
        ops_config(1, 2000, "op-conductor.mainnet.svc.cluster.local"),
    ] {
        let file = MembersFile::parse(&text).unwrap();
        assert_eq!(file.list_of(&[]).unwrap().servers.len(), 2000);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs an enforced ulimit -d")]
fn sequencer_of_many_networks_is_stored_once() {
    let dir = temp_dir();
    let text = ops_config(1000, 1, &"x".repeat(INPUT_LEN / 3));
    fs::write(dir.path().join("input"), text).unwrap();
    run_with_memory_limit(dir.path(), "generate --members input --initial-leader s0")
        .expect_exit(2)
        .expect_in_stderr("several networks");
}

#[test]
fn size_limit_is_stated_as_in_the_manual() {
    let dir = temp_dir();
    fs::write(dir.path().join("input"), " ".repeat((16 << 20) + 1)).unwrap();
    run_in(dir.path(), &["generate", "--dry-run", "--members", "input"])
        .expect_exit(2)
        .expect_in_stderr("input exceeds the size limit of 16 MiB");
}
