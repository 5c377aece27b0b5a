//! Tests that a recovery keeps the blocks of all inputs and clients, or names those it discards.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;

use serde_json::json;

use super::*;
use crate::common::command::{command, run_in};
use crate::common::http_server::{Response, serve};
use crate::common::log_corruption::corrupt_block;
use crate::common::output::{Capture, RunOutput};
use crate::fixtures::command_line::run_line;
use crate::fixtures::execution_client::start_rpc_server;

const CLIENT_BEHIND: &str = "RECOVER-007";
pub(super) const CLIENT_BLOCKS_DISCARDED: &str = "RECOVER-016";
const UNCOMMITTED_BLOCK_DISCARDED: &str = "RECOVER-017";
const STILL_RUNNING: &str = "RECOVER-008";
const NOT_CHECKED: &str = "RECOVER-018";
/// The override for the own disks of a quorum, if a client is more than one block ahead of them.
const ALLOW_CLIENTS_AHEAD: &str = "--allow RECOVER-001,RECOVER-002";

/// Returns the blocks from 100 to `last`, which include those of a [`StoppedCluster`].
pub(crate) fn main_branch(last: u64) -> Vec<Envelope> {
    extend(vec![Envelope::decode(V3_PAYLOAD).unwrap()], last)
}

/// Returns the blocks from 100 to `last` of a branch that has another block 101.
pub(crate) fn other_branch(last: u64) -> Vec<Envelope> {
    let mut blocks = main_branch(100);
    blocks.push(Envelope::decode(include_bytes!("../../vectors/payload/v4.ssz")).unwrap());
    extend(blocks, last)
}

fn extend(mut blocks: Vec<Envelope>, last: u64) -> Vec<Envelope> {
    while let Some(parent) = blocks.last().filter(|block| block.head().number < last) {
        blocks.push(parent.child().unwrap());
    }
    blocks
}

fn find_block<'a>(blocks: &'a [Envelope], selector: &Value) -> Option<&'a Envelope> {
    blocks.iter().rfind(|block| {
        let head = block.head();
        selector == "latest"
            || *selector == format!("{:#x}", head.number)
            || *selector == head.hash.to_string()
    })
}

pub(crate) fn start_client(blocks: Vec<Envelope>) -> String {
    start_rpc_server(move |call| answer_for_block(&blocks, call))
}

/// Starts a client that is at block `first`, and at block `second` once it has reported its latest block.
fn start_advancing_client(first: u64, second: u64) -> String {
    let has_reported = AtomicBool::new(false);
    start_rpc_server(move |call| {
        let has_advanced =
            call["params"][0] == "latest" && has_reported.swap(true, Ordering::SeqCst);
        answer_for_block(
            &main_branch(if has_advanced { second } else { first }),
            call,
        )
    })
}

pub(crate) fn answer_for_block(blocks: &[Envelope], call: &Value) -> Value {
    match find_block(blocks, &call["params"][0]) {
        Some(block) if call["params"][1] == true => block.to_json().unwrap(),
        Some(block) => {
            let head = block.head();
            let number = format!("{:#x}", head.number);
            json!({"number": number, "hash": head.hash, "parentHash": head.parent_hash})
        }
        None => Value::Null,
    }
}

/// Starts an op-node. `sequencer_active` is its result of `admin_sequencerActive`.
pub(crate) fn start_op_node(blocks: Vec<Envelope>, sequencer_active: Value) -> String {
    start_rpc_server(move |call| match call["method"].as_str().unwrap() {
        "admin_sequencerActive" => sequencer_active.clone(),
        "optimism_syncStatus" => json!({"unsafe_l2": blocks.last().unwrap().head()}),
        "optimism_rollupConfig" => json!({"genesis": {"l2": blocks[0].head()}, "block_time": 2}),
        _ => json!({"blockRef": find_block(&blocks, &call["params"][0]).map(Envelope::head)}),
    })
}

/// Returns the URL of a server that closes every connection without a response.
pub(crate) fn start_dead_client() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().for_each(drop));
    url
}

pub(super) fn severity<'a>(output: &'a Value, id: &str) -> Option<&'a str> {
    let findings = output["findings"].as_array().unwrap();
    findings.iter().find(|finding| finding["id"] == id)?["severity"].as_str()
}

impl StoppedCluster {
    /// Stores the blocks after 100 in a server's log, in [`LEADER_TERM`].
    pub(super) fn store_blocks(&self, id: &str, blocks: &[Envelope]) {
        let log = self.state.join(id).join(LOG_FILE);
        for (index, block) in (5..).zip(&blocks[1..]) {
            append_log_entry(
                &log,
                index,
                LEADER_TERM,
                LogType::Command,
                Some(&block.encode()),
            );
        }
    }

    /// Lets `b` and `c` elect a leader in [`LATER_TERM`], after block 101.
    fn elect_without_a(&self) {
        for id in ["b", "c"] {
            self.store_blocks(id, &main_branch(101));
            let dir = self.state.join(id);
            append_log_entry(&dir.join(LOG_FILE), 6, LATER_TERM, LogType::Noop, None);
            let term = LATER_TERM.to_be_bytes();
            put_store_value(
                &dir.join(STABLE_FILE),
                CONF_BUCKET,
                CURRENT_TERM.as_bytes(),
                &term,
            );
        }
    }

    /// Runs `recover` with these arguments and JSON output.
    pub(super) fn recover(&self, arguments: &str) -> RunOutput {
        let line = format!("recover {arguments} --format json");
        run_line(self.dir.path(), &line).expect_json()
    }

    /// Plans from all directories, and checks that their collected files give the same verdict.
    fn plan_both_ways(&self) -> Value {
        for id in ["a", "b", "c"] {
            self.recover(&format!("collect state/{id} --output {id}.json"))
                .expect_exit(0);
        }
        let direct = self.recover("plan state").json();
        let collected = self.recover("plan a.json b.json c.json").json();
        for key in [
            "/refused_by",
            "/plan/head/hash",
            "/plan/coverage/covered_by_inputs",
        ] {
            assert_eq!(direct.pointer(key), collected.pointer(key), "{key}");
        }
        direct
    }
}

#[test]
fn blocks_of_a_corrupt_input_are_kept_and_can_disprove_the_quorum() {
    for (last, is_covered) in [(102, true), (103, false), (120, false)] {
        let cluster = StoppedCluster::new();
        cluster.store_blocks("a", &main_branch(last));
        cluster.store_blocks("c", &main_branch(101));
        fs::remove_file(cluster.state.join("a").join(STABLE_FILE)).unwrap();

        let plan = &cluster.plan_both_ways()["plan"];
        assert_eq!(plan["head"]["number"], last);
        assert_eq!(plan["coverage"]["covered_by_inputs"], is_covered, "{last}");
    }
}

#[test]
fn plan_is_refused_while_the_chain_advances_and_no_override_is_offered() {
    let cluster = StoppedCluster::new();
    let client = start_advancing_client(103, 104);
    let line = format!("recover plan state/a --execution-rpc b={client}");

    let output = run_line(cluster.dir.path(), &line)
        .expect_exit(1)
        .expect_in_stdout(STILL_RUNNING)
        .expect_in_stderr("explain runbooks/replace-server");
    assert!(!output.text().contains("--allow"), "{output}");
}

#[test]
fn plan_promises_nothing_if_a_client_advances_past_its_head() {
    let cluster = StoppedCluster::new();
    let client = start_advancing_client(101, 102);
    let line = format!("plan state --execution-rpc b={client} --allow {STILL_RUNNING}");

    let output = cluster.recover(&line).expect_exit(0).json();
    let coverage = &output["plan"]["coverage"];
    assert_eq!(coverage["covered"], false);
    assert!(
        coverage["sentence"].as_str().unwrap().contains("block 102"),
        "{coverage}"
    );
}

#[test]
fn client_that_catches_up_with_the_head_is_no_running_chain() {
    let cluster = StoppedCluster::new();
    let ahead = start_client(main_branch(104));
    let syncing = start_advancing_client(101, 104);

    let output = cluster.recover(&format!(
        "plan state --execution-rpc a={ahead},b={syncing} {ALLOW_CLIENTS_AHEAD}"
    ));
    assert_eq!(severity(&output.expect_exit(0).json(), STILL_RUNNING), None);
}

#[test]
fn older_copy_does_not_count_beside_the_corrupt_disk() {
    let cluster = StoppedCluster::new();
    let copy = StoppedCluster::new();
    cluster.store_blocks("b", &main_branch(102));
    fs::remove_file(cluster.state.join("b").join(STABLE_FILE)).unwrap();

    let output = cluster
        .recover(&format!("plan state/b state/c {}", copy.server("b")))
        .json();
    assert_eq!(output["plan"]["coverage"]["counted"], json!(["c"]));
}

#[test]
fn last_proposal_of_a_replaced_leader_is_named_and_needs_no_override() {
    let cluster = StoppedCluster::new();
    cluster.store_blocks("a", &main_branch(102));
    cluster.elect_without_a();

    let output = cluster.plan_both_ways();
    assert_eq!(output["refused_by"], json!([]));
    assert_eq!(output["plan"]["head"]["number"], 101);
    assert_eq!(severity(&output, UNCOMMITTED_BLOCK_DISCARDED), Some("note"));
}

#[test]
fn last_proposal_needs_no_override_if_the_block_that_replaced_it_is_compacted() {
    let cluster = StoppedCluster::new();
    cluster.store_blocks("a", &other_branch(101));
    // The others know their own block 101 only as the parent of block 102.
    let block = main_branch(102)[2].encode();
    for id in ["b", "c"] {
        let dir = cluster.state.join(id);
        let log = dir.join(LOG_FILE);
        append_log_entry(&log, 5, LATER_TERM, LogType::Noop, None);
        append_log_entry(&log, 6, LATER_TERM, LogType::Command, Some(&block));
        let term = LATER_TERM.to_be_bytes();
        put_store_value(
            &dir.join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &term,
        );
    }

    let output = cluster.plan_both_ways();
    assert_eq!(output["refused_by"], json!([]));
    // A block that was committed and then replaced by a reorg looks the same.
    assert_eq!(severity(&output, UNCOMMITTED_BLOCK_DISCARDED), None);
    assert_eq!(severity(&output, NOT_CHECKED), Some("note"));
}

#[test]
fn order_of_two_equally_long_logs_of_one_server_does_not_matter() {
    let cluster = StoppedCluster::new();
    let copy = StoppedCluster::new();
    let blocks = main_branch(102);
    cluster.store_blocks("a", &blocks);
    cluster.store_blocks("b", &blocks);
    copy.store_blocks("b", &blocks);
    corrupt_block(&copy.state.join("b").join(LOG_FILE), &blocks[1].encode());

    let altered = copy.server("b");
    let first = cluster
        .recover(&format!("plan state/a state/b {altered}"))
        .json();
    let second = cluster
        .recover(&format!("plan state/a {altered} state/b"))
        .json();
    assert_eq!(first["refused_by"], second["refused_by"]);
}

#[test]
fn head_from_a_stale_term_is_refused() {
    let cluster = StoppedCluster::new();
    cluster.store_blocks("a", &main_branch(105));
    cluster.elect_without_a();

    for flags in ["", " --head highest"] {
        let output = cluster
            .recover(&format!("plan state/a state/b{flags}"))
            .json();
        assert_eq!(severity(&output, HEAD_REPLACED), Some("error"), "{flags}");
    }
}

#[test]
fn higher_head_on_another_branch_is_refused() {
    let cluster = StoppedCluster::new();
    fs::write(cluster.path("head"), other_branch(102)[2].encode()).unwrap();
    let url = start_client(other_branch(150));
    let client = format!("--execution-rpc {url} {ALLOW_CLIENTS_AHEAD}");

    for flag in ["--unsafe-head head", &client] {
        let output = cluster.recover(&format!("plan state {flag}")).json();
        assert_eq!(output["refused_by"], json!([HEAD_REPLACED]));
        assert_eq!(output["plan"]["coverage"]["covered_by_inputs"], false);
    }
}

#[test]
fn head_of_unknown_ancestry_is_accepted_without_a_promise() {
    let cluster = StoppedCluster::new();
    fs::write(cluster.path("head"), main_branch(110)[10].encode()).unwrap();

    let output = cluster
        .recover("plan state --unsafe-head head")
        .expect_exit(0)
        .json();
    assert_eq!(severity(&output, NOT_CHECKED), Some("warning"));
    assert_eq!(output["plan"]["coverage"]["covered_by_inputs"], false);
}

#[test]
fn backup_of_a_missing_member_keeps_the_index_margin() {
    let cluster = StoppedCluster::new();
    run_in(cluster.dir.path(), &["backup", "state/c", "backups"]).expect_exit(0);
    let without = cluster.recover("plan state/a state/b").json();
    let with = cluster.recover("plan state/a state/b backups").json();
    assert_eq!(with["plan"]["index"], without["plan"]["index"]);
}

#[test]
fn highest_client_gives_the_head_and_the_leader() {
    let output = StoppedCluster::new()
        .recover(&format!(
            "plan state --execution-rpc a={},b={} --execution-rpc c={} {ALLOW_CLIENTS_AHEAD}",
            start_client(main_branch(101)),
            start_dead_client(),
            start_client(main_branch(108)),
        ))
        .expect_exit(0)
        .json();
    assert_eq!(output["plan"]["head"]["number"], 108);
    assert_eq!(output["plan"]["leader"], "c");
    let statuses = [0, 1, 2].map(|row| output["clients"][row]["status"].clone());
    assert_eq!(statuses, ["behind", "not_checked", "ready"]);
}

#[test]
fn plan_is_refused_if_no_client_can_start() {
    let cluster = StoppedCluster::new();
    for id in ["a", "b"] {
        cluster.store_blocks(id, &main_branch(105));
    }
    let client = start_client(main_branch(101));
    let output = cluster
        .recover(&format!("plan state --execution-rpc a={client}"))
        .json();
    assert_eq!(output["refused_by"], json!([CLIENT_BEHIND]));
    assert_eq!(output["plan"]["head"]["number"], 105);
}

#[test]
fn operator_chooses_the_branch_of_a_fork() {
    let cluster = StoppedCluster::new();
    let main = start_client(main_branch(104));
    let other = start_client(other_branch(109));
    let plan = format!("plan state --execution-rpc a={main},b={other} {ALLOW_CLIENTS_AHEAD}");
    assert_eq!(
        cluster.recover(&plan).json()["refused_by"],
        json!([CLIENT_BLOCKS_DISCARDED])
    );

    let output = cluster
        .recover(&format!(
            "{plan} --execution-rpc {other} --allow {CLIENT_BLOCKS_DISCARDED},{HEAD_REPLACED}"
        ))
        .expect_exit(0)
        .json();
    assert_eq!(output["plan"]["head"]["number"], 109);
    assert_eq!(output["plan"]["leader"], "b");
}

#[test]
fn plan_that_discards_blocks_of_a_client_prints_its_rollback_before_the_apply() {
    let cluster = StoppedCluster::new();
    fs::write(cluster.path("head"), main_branch(101)[1].encode()).unwrap();
    let current = start_client(main_branch(101));
    let forked = start_client(other_branch(101));
    let ahead = start_client(main_branch(102));
    let line = format!(
        "recover plan state --unsafe-head head --output plan.json \
         --execution-rpc a={current},b={forked},c={ahead} --allow {CLIENT_BLOCKS_DISCARDED}"
    );
    let stdout = run_line(cluster.dir.path(), &line).expect_exit(0).stdout;
    let (before_apply, _) = stdout.split_once("recover apply").unwrap();
    for step in ["client of b to block 100.", "client of c to block 101."] {
        assert!(before_apply.contains(step), "{stdout}");
    }
    let runbook = "Roll back an execution client";
    assert!(before_apply.contains(&format!("explain \"{runbook}\"")));
    run_in(cluster.dir.path(), &["explain", runbook]).expect_in_stdout("debug_setHead");

    let at_parent = start_client(main_branch(100));
    let clients = format!("a={current},b={at_parent},c={current}");
    cluster
        .recover(&format!("apply plan.json state --execution-rpc {clients}"))
        .expect_exit(0);
}

#[test]
fn dead_bare_url_second_bare_url_and_unknown_id_are_errors() {
    let cluster = StoppedCluster::new();
    let url = start_client(main_branch(101));
    for (value, expected) in [
        (start_dead_client(), 2),
        (format!("{url} --execution-rpc {url}/2"), 2),
        (format!("d={url}"), 2),
        (format!("{url}/?key=one,two"), 0),
    ] {
        cluster
            .recover(&format!("plan state --execution-rpc {value}"))
            .expect_exit(expected);
    }
}

#[test]
fn client_that_lags_on_the_planned_branch_is_fully_checked() {
    let cluster = StoppedCluster::new();
    for id in ["a", "b", "c"] {
        cluster.store_blocks(id, &main_branch(105));
    }
    let client = start_client(main_branch(102));
    let output = cluster
        .recover(&format!("plan state --execution-rpc a={client}"))
        .json();
    assert_eq!(severity(&output, CLIENT_BEHIND), Some("error"));
    // Only op-nodes are asked whether they sequence.
    assert_eq!(severity(&output, NOT_CHECKED), None, "{output}");
    assert!(
        !output["findings"].to_string().contains("not checked"),
        "{output}"
    );
}

#[test]
fn op_nodes_of_the_same_chain_are_checked_and_do_not_change_the_members() {
    let cluster = StoppedCluster::new();
    let stopped = start_op_node(main_branch(101), json!(false));
    let other_chain = other_branch(120).split_off(5);
    for (blocks, is_active, refused_by) in [
        (main_branch(101), false, json!([])),
        (main_branch(101), true, json!([SERVER_RUNNING])),
        (main_branch(102), false, json!([CLIENT_BLOCKS_DISCARDED])),
        (
            main_branch(104),
            false,
            json!([ENTRIES_MAY_BE_LOST, CLIENT_BLOCKS_DISCARDED]),
        ),
        (other_branch(101), false, json!([CLIENT_BLOCKS_DISCARDED])),
        (other_chain, true, json!([])),
    ] {
        let mut config = "[networks.main]\nsequencers = ['a', 'b']\n".to_owned();
        for (id, url) in [
            ("a", &stopped),
            ("b", &start_op_node(blocks, json!(is_active))),
        ] {
            config += &format!("[sequencers.{id}]\nraft_addr = '{id}:1'\nnode_rpc_url = '{url}'\n");
        }
        fs::write(cluster.path("config.toml"), config).unwrap();

        // RECOVER-002 depends on the addresses, which --members changes.
        let plan = format!("plan state --allow {LOST_SERVERS_MAY_RETURN}");
        let output = cluster
            .recover(&format!("{plan} --op-nodes config.toml"))
            .json();
        assert_eq!(output["refused_by"], refused_by, "{output}");
        assert_eq!(output["plan"]["members"], output["plan"]["members_before"]);

        for flags in ["", " --op-nodes config.toml"] {
            let with_members = cluster
                .recover(&format!("{plan} --members config.toml{flags}"))
                .json();
            assert_eq!(with_members["refused_by"], refused_by, "{with_members}");
            assert_eq!(with_members["clients"], output["clients"]);
        }
    }
}

#[test]
fn op_node_of_the_members_does_not_answer_for_a_requested_client() {
    let cluster = StoppedCluster::new();
    let op_node = start_op_node(main_branch(101), json!(false));
    let config = format!(
        "[networks.main]\nsequencers = ['a']\n\
         [sequencers.a]\nraft_addr = 'a:1'\nnode_rpc_url = '{op_node}'\n"
    );
    fs::write(cluster.path("config.toml"), config).unwrap();
    let client = serve(|_| Response::new("401 Unauthorized", ""));
    let output = cluster.recover(&format!(
        "plan state/a --members config.toml --execution-rpc a=http://{client} \
         --allow RECOVER-001,RECOVER-002"
    ));
    assert_eq!(output.json()["refused_by"], json!(["RECOVER-020"]));
}

/// Server `c` has not received any block, so a quorum that depends on it proves nothing.
#[test]
fn any_quorum_needs_an_answer_if_clients_are_given() {
    let cluster = StoppedCluster::new();
    let clients = format!("--execution-rpc a={}", start_dead_client());
    for inputs in ["state/a state/b", "state/a state/c"] {
        let output = cluster.recover(&format!("plan {inputs} {clients}")).json();
        assert_eq!(output["refused_by"], json!(["RECOVER-020"]), "{output}");
        assert_eq!(output["plan"]["coverage"]["covered"], false, "{output}");
    }
}

/// The directories may be volume snapshots, which nothing in their files shows.
#[test]
fn promise_needs_the_chain_as_a_witness() {
    let cluster = StoppedCluster::new();
    let dead = start_dead_client();
    let at_head = start_client(main_branch(101));
    let at_child = start_client(main_branch(102));
    let ahead = start_client(main_branch(103));
    let both_codes = json!([ENTRIES_MAY_BE_LOST, LOST_SERVERS_MAY_RETURN]);
    for (clients, is_covered, refused_by) in [
        (format!("a={at_head},b={dead}"), true, json!([])),
        (format!("a={at_head},b={at_child}"), true, json!([])),
        (at_child.clone(), true, json!([])),
        (format!("a={at_head},b={ahead}"), false, both_codes.clone()),
        (ahead.clone(), false, both_codes.clone()),
    ] {
        let line = format!("plan state --execution-rpc {clients}");
        let output = cluster.recover(&line).json();
        assert_eq!(output["refused_by"], refused_by, "{output}");
        assert_eq!(
            output["plan"]["coverage"]["covered"], is_covered,
            "{output}"
        );
    }

    let output = cluster.recover("plan state").expect_exit(0).json();
    assert_eq!(output["plan"]["coverage"]["covered"], false);
    assert_eq!(output["plan"]["coverage"]["covered_by_inputs"], true);

    let line = format!("plan state --execution-rpc a={ahead} {ALLOW_CLIENTS_AHEAD}");
    let output = cluster.recover(&line).expect_exit(0).json();
    assert_eq!(output["plan"]["head"]["number"], 103);
    assert_eq!(output["plan"]["coverage"]["covered"], false);
}

#[test]
fn verify_names_the_override_for_clients_that_are_ahead() {
    let cluster = StoppedCluster::new();
    let client = start_client(main_branch(105));
    let line = format!("verify state --execution-rpc {client} --format json");
    let report = run_line(cluster.dir.path(), &line).expect_exit(1).json();
    for part in [&report["findings"], &report["what_to_do"]["steps"]] {
        let text = part.to_string();
        assert!(text.contains("allow RECOVER-001 and RECOVER-002"), "{text}");
    }
}

#[test]
fn op_nodes_of_the_members_get_no_header_and_need_not_answer() {
    let cluster = StoppedCluster::new();
    let (sender, has_header) = mpsc::channel();
    let address = serve(move |request| {
        _ = sender.send(request.header("x-key").is_some());
        Response::new("401 Unauthorized", "")
    });
    let mut config = "[networks.main]\nsequencers = ['a', 'b']\n".to_owned();
    for (id, scheme) in [("a", "http"), ("b", "ws")] {
        config += &format!(
            "[sequencers.{id}]\nraft_addr = '{id}:1'\nnode_rpc_url = '{scheme}://{address}'\n"
        );
    }
    fs::write(cluster.path("config.toml"), config).unwrap();

    let plan = "plan state/a --members config.toml --allow RECOVER-001,RECOVER-002";
    let output = cluster.recover(plan).expect_exit(0).json();
    assert_eq!(severity(&output, NOT_CHECKED), Some("warning"));
    assert_eq!(output["clients"].as_array().unwrap().len(), 2);

    let client = start_client(main_branch(101));
    cluster
        .recover(&format!(
            "{plan} --execution-rpc a={client} --rpc-header x-key:secret"
        ))
        .expect_exit(0);
    assert_eq!(has_header.try_iter().max(), Some(false));
}

#[test]
fn apply_refuses_to_discard_the_blocks_of_the_local_client() {
    let cluster = StoppedCluster::new();
    // Loopback addresses keep the search for a leader on this host.
    let members = "--set a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3";
    cluster
        .recover(&format!("plan state --output plan.json {members}"))
        .expect_exit(0);
    fs::remove_dir_all(cluster.server("a")).unwrap();
    let client = start_client(main_branch(107));

    // The last run finds the plan applied.
    for (flags, expected) in [
        (&[][..], 1),
        (&["--allow", CLIENT_BLOCKS_DISCARDED], 0),
        (&[], 0),
    ] {
        command(
            cluster.dir.path(),
            &["recover", "apply", "plan.json", "state", "--only", "a"],
        )
        .args(flags)
        .env("OP_CONDUCTOR_RAFT_SERVER_ID", "a")
        .env("OP_CONDUCTOR_RAFT_STORAGE_DIR", &cluster.state)
        .env("OP_CONDUCTOR_RPC_PORT", "1")
        .env("OP_CONDUCTOR_EXECUTION_RPC", &client)
        .capture()
        .expect_exit(expected);
        assert_eq!(fs::exists(cluster.server("a")).unwrap(), expected == 0);
    }
}

#[test]
fn apply_warns_about_clients_that_are_behind_or_down() {
    let cluster = StoppedCluster::new();
    cluster.store_blocks("a", &main_branch(102));
    cluster
        .recover("plan state --output plan.json")
        .expect_exit(0);
    let dead = start_dead_client();
    let apply = "apply plan.json state --execution-rpc";
    cluster.recover(&format!("{apply} {dead}")).expect_exit(2);

    let behind = start_client(main_branch(100));
    let output = cluster
        .recover(&format!("{apply} a={behind},b={dead}"))
        .expect_exit(0)
        .json();
    assert_eq!(severity(&output, CLIENT_BEHIND), Some("warning"));
    assert_eq!(severity(&output, NOT_CHECKED), Some("warning"));
}

#[test]
fn reorg_in_a_log_is_not_undone_silently() {
    let cluster = StoppedCluster::new();
    let with_reorg = [main_branch(104), other_branch(101).split_off(1)].concat();
    cluster.store_blocks("a", &with_reorg);
    cluster.store_blocks("b", &main_branch(104));
    let outdated = start_client(main_branch(104));
    cluster
        .recover(&format!("plan state --execution-rpc c={outdated}"))
        .expect_exit(2);

    // Now the source is a server that lacks the reorg.
    fs::remove_file(cluster.state.join("a").join(STABLE_FILE)).unwrap();
    assert_eq!(
        cluster.plan_both_ways()["refused_by"],
        json!([HEAD_REPLACED])
    );
}

#[test]
fn corrupt_block_number_on_one_server_does_not_discredit_the_others() {
    const NUMBER_OFFSET: usize = 32 + 404;
    let cluster = StoppedCluster::new();
    let mut block = main_branch(101)[1].encode();
    block[NUMBER_OFFSET + 2] ^= 1;
    let log = cluster.state.join("a").join(LOG_FILE);
    append_log_entry(&log, 5, LEADER_TERM, LogType::Command, Some(&block));

    let output = cluster.plan_both_ways();
    assert_eq!(output["refused_by"], json!([]));
    assert_eq!(output["plan"]["head"]["number"], 101);
}

#[test]
fn blocks_in_an_unreadable_log_are_not_discarded_silently() {
    for (last, refused_by) in [
        (102, json!([])),
        (110, json!(["RECOVER-001", "RECOVER-002", HEAD_REPLACED])),
    ] {
        let cluster = StoppedCluster::new();
        cluster.store_blocks("a", &main_branch(last));
        cluster.store_blocks("c", &main_branch(101));
        let log = cluster.state.join("a").join(LOG_FILE);
        let mut bytes = fs::read(&log).unwrap();
        bytes[..2 * 4096].fill(0);
        fs::write(log, bytes).unwrap();

        assert_eq!(cluster.plan_both_ways()["refused_by"], refused_by);
    }
}

/// The directories may be copies, and the clients that do not answer may have later blocks.
#[test]
fn lagging_client_is_no_witness() {
    let cluster = StoppedCluster::new();
    for id in ["a", "b", "c"] {
        cluster.store_blocks(id, &main_branch(104));
    }
    let dead = start_dead_client();
    let lagging = start_client(main_branch(102));
    let at_parent = start_client(main_branch(103));
    for (clients, is_covered) in [
        (format!("a={lagging},b={dead},c={dead}"), false),
        (format!("a={at_parent},b={dead},c={dead}"), true),
        (format!("a={lagging},b={at_parent},c={dead}"), true),
    ] {
        let line = format!("plan state --execution-rpc {clients}");
        let output = cluster.recover(&line).json();
        let coverage = &output["plan"]["coverage"];
        assert_eq!(coverage["covered"], is_covered, "{output}");
        assert_eq!(coverage["covered_by_inputs"], true, "{output}");
        assert_eq!(
            coverage.to_string().contains("not compared with the chain"),
            !is_covered,
            "{output}"
        );
        for id in [ENTRIES_MAY_BE_LOST, LOST_SERVERS_MAY_RETURN, "RECOVER-020"] {
            assert_eq!(severity(&output, id), None, "{output}");
        }
    }
}
