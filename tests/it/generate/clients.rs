//! Tests of how `generate` compares the unsafe head with execution clients and op-nodes.

use std::fs;
use std::sync::OnceLock;
use std::time::Instant;

use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::generate::{ClientAddress, HeadError, HeadOptions, fetch_unsafe_head};
use op_conductor_init::head::Endpoint;
use op_conductor_init::payload::Envelope;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::temp_dir;
use crate::fixtures::command_line::{run_line, split_args};
use crate::fixtures::execution_client::start_rpc_server;
use crate::recover::kept_blocks::{
    answer_for_block, main_branch, other_branch, start_client, start_dead_client, start_op_node,
};

const IDS: [&str; 3] = ["a", "b", "c"];
const NODES: &str = "--nodes a=a:1,b=b:1,c=c:1";

/// Runs `generate` with `a` as the initial leader.
fn generate(dir: &TempDir, flags: &str) -> RunOutput {
    run_line(dir.path(), &format!("generate --initial-leader a {flags}"))
}

/// Returns the flags for three servers whose execution clients are at these URLs.
fn with_clients(urls: [String; 3]) -> String {
    let [a, b, c] = urls;
    format!("{NODES} --execution-rpc a={a},b={b},c={c}")
}

/// Writes a config.toml with op-nodes at these URLs. Returns the flags for that file and for an
/// execution client at block 103.
fn with_op_nodes(dir: &TempDir, urls: [String; 3]) -> String {
    let mut config = format!("[networks.test]\nsequencers = {IDS:?}\n");
    for (id, url) in IDS.iter().zip(urls) {
        config += &format!(
            "[sequencers.{id}]\nraft_addr = '{id}:1'\nnode_rpc_url = '{url}'\nvoting = true\n"
        );
    }
    fs::write(dir.path().join("config.toml"), config).unwrap();
    format!("--members config.toml --execution-rpc {}", client_at(103))
}

fn client_at(number: u64) -> String {
    start_client(main_branch(number))
}

fn stopped_op_node(blocks: Vec<Envelope>) -> String {
    start_op_node(blocks, json!(false))
}

fn last_hash(blocks: &[Envelope]) -> String {
    blocks.last().unwrap().head().hash.to_string()
}

fn statuses(output: &Value) -> Vec<&str> {
    let clients = output["clients"].as_array().unwrap().iter();
    clients
        .map(|client| client["status"].as_str().unwrap())
        .collect()
}

#[test]
fn highest_block_of_the_listed_clients_becomes_the_head() {
    let flags = with_clients([client_at(103), client_at(104), client_at(101)]);
    let output = generate(&temp_dir(), &format!("{flags} --json"));
    let output = output.expect_exit(0).json();
    assert_eq!(output["unsafe_head"]["number"], 104);
    assert_eq!(statuses(&output), ["ready", "ready", "behind"]);
    assert_eq!(output["warnings"], json!([]));
}

#[test]
fn lagging_initial_leader_is_refused_with_both_ways_forward() {
    let dir = temp_dir();
    let flags = with_clients([client_at(101), client_at(101), client_at(103)]);
    let rollback = format!("--block {}", last_hash(&main_branch(101)));
    for mode in ["--dry-run", ""] {
        let output = generate(&dir, &format!("{flags} --json {mode}")).expect_exit(1);
        let hint = output.json()["error"]["hint"].to_string();
        assert!(hint.contains("--initial-leader c"), "{hint}");
        assert!(hint.contains(&rollback), "{hint}");
    }
    assert!(!dir.path().join("raft-state").exists());

    for way_forward in [
        "--initial-leader c".to_owned(),
        format!("--initial-leader a {rollback}"),
        "--initial-leader a --election open".to_owned(),
    ] {
        let line = format!("generate {flags} {way_forward} --dry-run");
        run_line(dir.path(), &line).expect_exit(0);
    }
}

#[test]
fn clients_on_different_branches_are_refused_until_one_is_chosen() {
    let dir = temp_dir();
    let fork = other_branch(102);
    let fork_hash = last_hash(&fork);
    let flags = with_clients([client_at(104), start_client(fork), client_at(104)]);
    generate(&dir, &flags)
        .expect_exit(1)
        .expect_in_stderr(&fork_hash);

    let output = generate(&dir, &format!("{flags} --block {fork_hash} --json"));
    let output = output.expect_exit(0).json();
    assert_eq!(output["unsafe_head"]["hash"], fork_hash);
    assert_eq!(statuses(&output), ["other_branch", "ready", "other_branch"]);
}

#[test]
fn op_node_that_is_ahead_on_another_branch_or_sequencing_is_refused() {
    let chosen = format!("--block {}", last_hash(&main_branch(103)));
    for (op_node, way_forward) in [
        (stopped_op_node(main_branch(104)), chosen.as_str()),
        (stopped_op_node(other_branch(101)), chosen.as_str()),
        (
            start_op_node(main_branch(103), json!(true)),
            "admin_stopSequencer",
        ),
    ] {
        let dir = temp_dir();
        let current = stopped_op_node(main_branch(103));
        let flags = with_op_nodes(&dir, [current.clone(), op_node, current]);
        let output = generate(&dir, &format!("{flags} --json")).expect_exit(1);
        let error = output.json()["error"].to_string();
        assert!(error.contains("op-node of b"), "{error}");
        assert!(error.contains(way_forward), "{error}");
        assert!(!dir.path().join("raft-state").exists());

        generate(&dir, &format!("{flags} {chosen}")).expect_exit(0);
    }
}

#[test]
fn client_that_does_not_respond_is_listed_as_not_checked() {
    let dir = temp_dir();
    let op_nodes = [
        start_dead_client(),
        stopped_op_node(main_branch(102)),
        start_op_node(main_branch(103), Value::Null),
    ];
    let flags = with_op_nodes(&dir, op_nodes);
    let output = generate(&dir, &format!("{flags} --json --dry-run"));
    let output = output.expect_exit(0).json();
    assert_eq!(
        statuses(&output),
        ["ready", "not_checked", "ready", "ready"]
    );
    assert_eq!(output["warnings"].as_array().unwrap().len(), 2, "{output}");
    generate(&dir, &flags)
        .expect_in_stdout("not checked")
        .expect_in_stderr("op-node of a");

    let without_leader = format!("{NODES} --execution-rpc b={} --dry-run", client_at(103));
    generate(&temp_dir(), &without_leader)
        .expect_exit(0)
        .expect_in_stderr("initial leader a");
}

#[test]
fn quiet_hides_no_unchecked_client() {
    for (client_of_c, is_checked) in [(start_dead_client(), false), (client_at(103), true)] {
        let flags = with_clients([client_at(103), client_at(103), client_of_c]);
        let output = generate(&temp_dir(), &format!("{flags} --quiet")).expect_exit(0);
        assert_eq!(output.stderr.is_empty(), is_checked, "{output}");
        assert_eq!(
            output.stderr.contains("not checked"),
            !is_checked,
            "{output}"
        );
    }
}

#[test]
fn one_execution_client_must_respond() {
    let flags = with_clients(IDS.map(|_| start_dead_client()));
    generate(&temp_dir(), &flags).expect_exit(2);
}

#[test]
fn two_urls_without_an_id_are_a_usage_error() {
    let url = client_at(100);
    let flags = format!("{NODES} --execution-rpc {url} --execution-rpc {url}");
    generate(&temp_dir(), &flags)
        .expect_exit(2)
        .expect_in_stderr("ID=URL");
}

#[test]
fn chosen_block_is_kept_with_a_warning_if_the_client_is_ahead() {
    let url = client_at(105);
    for (block, has_warning) in [(102, true), (105, false)] {
        let flags = format!("{NODES} --execution-rpc {url} --block {block} --quiet");
        let output = generate(&temp_dir(), &flags).expect_exit(0);
        assert_eq!(output.stderr.contains("105"), has_warning, "{output}");
    }
}

#[test]
fn head_from_a_file_is_compared_with_the_op_nodes_until_it_is_written() {
    let dir = temp_dir();
    fs::write(dir.path().join("head"), main_branch(103)[3].encode()).unwrap();
    let flags = "--members config.toml --unsafe-head head";
    let current = stopped_op_node(main_branch(103));
    let ahead = stopped_op_node(main_branch(106));

    with_op_nodes(&dir, [current.clone(), ahead.clone(), ahead.clone()]);
    generate(&dir, flags)
        .expect_exit(1)
        .expect_in_stderr("op-nodes of b, c have blocks 104 to 106");
    assert!(!dir.path().join("raft-state").exists());

    with_op_nodes(&dir, IDS.map(|_| current.clone()));
    generate(&dir, flags).expect_exit(0);

    // The cluster has started, and a script repeats the command.
    with_op_nodes(&dir, IDS.map(|_| ahead.clone()));
    generate(&dir, flags)
        .expect_exit(0)
        .expect_in_stdout("the same state already exists")
        .expect_in_stderr("leave it running");
}

#[test]
fn clients_on_the_command_line_override_a_variable_with_a_file() {
    let dir = temp_dir();
    fs::write(dir.path().join("head"), main_branch(100)[0].encode()).unwrap();
    let line = format!(
        "generate --initial-leader a {NODES} --json --execution-rpc {}",
        client_at(103)
    );
    let output = command(dir.path(), &split_args(&line))
        .env("OP_CONDUCTOR_INIT_UNSAFE_HEAD", "head")
        .capture();
    assert_eq!(output.expect_exit(0).json()["unsafe_head"]["number"], 103);
}

/// Starts a client whose blocks have old timestamps, and which gains one every 250 ms from the
/// first request on.
fn start_catching_up_client() -> String {
    let blocks = main_branch(200);
    let first_request = OnceLock::new();
    start_rpc_server(move |call| {
        let elapsed = first_request.get_or_init(Instant::now).elapsed();
        let gained = usize::try_from(elapsed.as_millis() / 250).unwrap();
        let blocks = &blocks[..blocks.len().min(1 + gained)];
        let mut answer = answer_for_block(blocks, call);
        if call["params"][1] == false && answer.is_object() {
            answer["timestamp"] = json!("0x6553f100");
        }
        answer
    })
}

#[test]
fn library_refuses_a_chain_that_is_catching_up() {
    let spec = ClusterSpec::parse(&SpecText::new("a:1,b:1,c:1", "a,b,c", "a")).unwrap();
    let endpoint = Endpoint::new(&start_catching_up_client(), []).unwrap();
    let clients = [ClientAddress::execution_client("a", endpoint)];
    let error = fetch_unsafe_head(&spec, &HeadOptions::new(&clients)).unwrap_err();
    assert!(matches!(error, HeadError::ChainIsRunning { .. }), "{error}");
}
