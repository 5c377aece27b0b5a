//! The output that README.md and the runbooks show is the output of the program.
//!
//! Each test prepares the situation that a document describes, and runs the document's commands in
//! order. A `text` block that follows an `sh` block is the expected output of that block. A last
//! line of `...` omits the rest of the output, and every timestamp is shown as the last second of
//! January 31, 2026.
//!
//! To rewrite the blocks after a change of the output, run `UPDATE_DOCS_OUTPUT=1 cargo test --test
//! it docs::output`. A block that ends with `...` keeps its number of paragraphs.

use std::fs::{self, File, OpenOptions};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::Stdio;

use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::launcher;
use crate::common::simulated_cluster::{Layout, Process, SimulatedCluster, World};
use crate::common::state::{V3_PAYLOAD_PATH, append_log_entry, put_store_value};
use crate::common::temp_dir;
use crate::fixtures::execution_client::start_execution_client;

const UPDATE_VARIABLE: &str = "UPDATE_DOCS_OUTPUT";
const ELLIPSIS: &str = "...";
const SERVERS: [&str; 3] = ["sequencer-1", "sequencer-2", "sequencer-3"];
const DOCUMENTED_CLIENT_URL: &str = "http://seq-1.example:8545";
const BLOCK_101: &str = include_str!("../../vectors/payload/v4.block.json");
const PAGE_SIZE: usize = 4096;

/// The placeholder for each format of timestamp that the program prints.
const SAMPLE_TIMES: [&str; 3] = [
    "20260131-235959",
    "2026-01-31 23:59:59",
    "2026-01-31T23:59:59Z",
];

/// The commands of an `sh` block, and the output that the document shows for them.
struct Example {
    commands: String,
    /// The lines of the document that contain the output.
    output_lines: Option<Range<usize>>,
}

/// Returns the examples of a Markdown document, in order.
fn parse_examples(lines: &[&str]) -> Vec<Example> {
    let fences: Vec<usize> = (0..lines.len())
        .filter(|index| lines[*index].trim_start().starts_with("```"))
        .collect();
    let mut examples: Vec<Example> = Vec::new();
    for fence_pair in fences.chunks_exact(2) {
        let content = fence_pair[0] + 1..fence_pair[1];
        match lines[fence_pair[0]].trim() {
            "```sh" => examples.push(Example {
                commands: lines[content].join("\n"),
                output_lines: None,
            }),
            "```text" => {
                // A `text` block before the first command is a diagram.
                if let Some(example) = examples.last_mut() {
                    assert!(
                        example.output_lines.is_none(),
                        "two outputs follow the command {}",
                        example.commands
                    );
                    example.output_lines = Some(content);
                }
            }
            _ => {}
        }
    }
    examples
}

/// Returns whether `text` starts with a timestamp that differs from `sample` only in its digits.
fn starts_with_time(text: &str, sample: &str) -> bool {
    text.len() >= sample.len()
        && text
            .bytes()
            .zip(sample.bytes())
            .all(|(byte, expected)| match expected {
                b'0'..=b'9' => byte.is_ascii_digit(),
                _ => byte == expected,
            })
}

/// Replaces each timestamp with the sample of the same format.
fn mask_times(text: &str) -> String {
    let mut masked = String::new();
    let mut rest = text;
    while let Some(character) = rest.chars().next() {
        if let Some(sample) = SAMPLE_TIMES
            .iter()
            .find(|sample| starts_with_time(rest, sample))
        {
            masked.push_str(sample);
            rest = &rest[sample.len()..];
        } else {
            masked.push(character);
            rest = &rest[character.len_utf8()..];
        }
    }
    masked
}

/// Returns the block that a document must show for `output`, abridged in the same way as the
/// `documented` block.
fn expected_block(documented: &str, output: &str) -> String {
    let Some(shown) = documented.strip_suffix(ELLIPSIS) else {
        return output.to_owned();
    };
    let shown_count = shown.trim_end().split("\n\n").count();
    let paragraphs: Vec<&str> = output.split("\n\n").collect();
    if paragraphs.len() <= shown_count {
        return output.to_owned();
    }
    format!("{}\n{ELLIPSIS}", paragraphs[..shown_count].join("\n\n"))
}

/// A document whose commands are run in order.
struct Document {
    path: &'static str,
    text: String,
    remaining: std::vec::IntoIter<Example>,
    /// The output blocks that differ from the real output, each with its correct content.
    corrections: Vec<(Range<usize>, String)>,
}

impl Document {
    fn open(path: &'static str) -> Document {
        let text = fs::read_to_string(path).unwrap();
        let examples = parse_examples(&text.lines().collect::<Vec<_>>());
        Document {
            path,
            text,
            remaining: examples.into_iter(),
            corrections: Vec::new(),
        }
    }

    /// Returns the next example whose commands contain `fragment`. Only examples without output may
    /// be skipped.
    fn next_example(&mut self, fragment: &str) -> Example {
        for example in self.remaining.by_ref() {
            if example.commands.contains(fragment) {
                return example;
            }
            assert!(
                example.output_lines.is_none(),
                "{}: no test runs {}",
                self.path,
                example.commands
            );
        }
        panic!("{}: no further command contains {fragment:?}", self.path);
    }

    /// Runs the next commands that contain `fragment`, and checks their exit status and their
    /// documented output.
    #[track_caller]
    fn run(&mut self, host: &Host, fragment: &str, expected_status: i32) {
        let example = self.next_example(fragment);
        let output = host.run_shell(&example.commands);
        assert_eq!(
            output.exit_code(),
            expected_status,
            "{}: {output}",
            self.path
        );

        if let Some(range) = example.output_lines {
            let documented = self.text.lines().collect::<Vec<_>>()[range.clone()].join("\n");
            let expected = expected_block(&documented, &output.stdout);
            if documented != expected {
                self.corrections.push((range, expected));
            }
        }
    }

    /// Fails if an output block is outdated or was not checked. In update mode, rewrites the
    /// outdated blocks instead.
    #[track_caller]
    fn finish(self) {
        for example in self.remaining {
            assert!(
                example.output_lines.is_none(),
                "{}: no test runs {}",
                self.path,
                example.commands
            );
        }
        let Some((first_range, first_output)) = self.corrections.first() else {
            return;
        };
        assert!(
            std::env::var_os(UPDATE_VARIABLE).is_some(),
            "{}:{}: the documented output is outdated. Set {UPDATE_VARIABLE}=1 to replace it \
             with:\n{first_output}",
            self.path,
            first_range.start + 1
        );

        let mut lines: Vec<&str> = self.text.lines().collect();
        for (range, output) in self.corrections.iter().rev() {
            lines.splice(range.clone(), output.lines());
        }
        fs::write(self.path, lines.join("\n") + "\n").unwrap();
    }
}

/// The working directory of a reader, and the mock that represents the reader's execution client.
struct Host {
    dir: TempDir,
    client_url: String,
}

impl Host {
    /// Creates an empty host whose execution client is at block 101.
    fn new() -> Host {
        Host {
            dir: temp_dir(),
            client_url: start_execution_client(vec![serde_json::from_str(BLOCK_101).unwrap()]),
        }
    }

    /// Creates a host whose `raft-state` holds three stopped servers that have elected a leader at
    /// block 100.
    fn with_used_cluster() -> Host {
        const LEADER_TERM: u64 = 1005;

        let host = Host::new();
        let nodes = "seq-1.example:50050,seq-2.example:50050,seq-3.example:50050";
        let ids = SERVERS.join(",");
        let cluster = [
            "--nodes",
            nodes,
            "--server-ids",
            &ids,
            "--initial-leader",
            SERVERS[0],
        ];
        host.prepare(
            &[
                &["generate", "--unsafe-head", V3_PAYLOAD_PATH],
                &cluster[..],
            ]
            .concat(),
        );
        for id in SERVERS {
            let server = host.path("raft-state").join(id);
            append_log_entry(&server.join(LOG_FILE), 3, 4, LogType::Noop, None);
            append_log_entry(&server.join(LOG_FILE), 4, LEADER_TERM, LogType::Noop, None);
            put_store_value(
                &server.join(STABLE_FILE),
                CONF_BUCKET,
                CURRENT_TERM.as_bytes(),
                &LEADER_TERM.to_be_bytes(),
            );
        }
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs the program to prepare a situation.
    #[track_caller]
    fn prepare(&self, args: &[&str]) {
        run_in(self.dir.path(), args).expect_exit(0);
    }

    /// Runs documented commands in a shell. The `stdout` of the result has both streams, as a
    /// terminal shows them.
    fn run_shell(&self, commands: &str) -> RunOutput {
        let mut script = commands.replace("cargo run --", "op-conductor-init");
        for number in 1..=SERVERS.len() {
            let documented_url = format!("http://seq-{number}.example:8545");
            script = script.replace(&documented_url, &self.client_url);
        }
        let terminal = tempfile::NamedTempFile::new().unwrap();
        let stdout = terminal.reopen().unwrap();
        let stderr = stdout.try_clone().unwrap();

        let mut shell = launcher("sh");
        shell.args(["-ec", &script]).current_dir(self.dir.path());
        let clients = SERVERS.map(|id| format!("{id}={}", self.client_url));
        let mut output = shell
            .env("CLIENTS", clients.join(","))
            .stdin(Stdio::null())
            .stdout(stdout)
            .stderr(stderr)
            .capture();

        let screen = fs::read_to_string(terminal.path())
            .unwrap()
            .replace(&self.client_url, DOCUMENTED_CLIENT_URL);
        output.stdout = mask_times(screen.trim_end());
        output
    }

    fn open_log(&self, id: &str) -> File {
        OpenOptions::new()
            .write(true)
            .open(self.path("raft-state").join(id).join(LOG_FILE))
            .unwrap()
    }

    /// Overwrites the header of the freelist page that the current transaction of a server's log
    /// refers to.
    fn corrupt_freelist(&self, id: &str) {
        const FREELIST_OFFSET: usize = 48;
        const TRANSACTION_ID_OFFSET: usize = 64;

        let bytes = fs::read(self.path("raft-state").join(id).join(LOG_FILE)).unwrap();
        let meta_pages = bytes.chunks(PAGE_SIZE).take(2);
        let meta = meta_pages
            .max_by_key(|page| read_u64(page, TRANSACTION_ID_OFFSET))
            .unwrap();
        let freelist_offset = read_u64(meta, FREELIST_OFFSET) * u64::try_from(PAGE_SIZE).unwrap();
        self.open_log(id)
            .write_all_at(&[0; 16], freelist_offset)
            .unwrap();
    }
}

fn read_u64(page: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(page[offset..offset + 8].try_into().unwrap())
}

#[test]
fn readme_shows_the_output_of_the_quick_start() {
    let host = Host::new();
    fs::create_dir(host.path("examples")).unwrap();
    fs::copy(
        "examples/sample-block.json",
        host.path("examples/sample-block.json"),
    )
    .unwrap();

    let mut readme = Document::open("README.md");
    readme.run(&host, "cargo run -- generate", 0);
    readme.run(&host, "op-conductor-init generate", 0);
    readme.run(&host, "op-conductor-init backup", 0);
    // The plan needs the reader's confirmation, as the README says.
    readme.run(&host, "op-conductor-init recover plan", 1);
    readme.finish();
}

#[test]
fn new_cluster_guide_shows_the_output_of_generate() {
    let mut guide = Document::open("docs/guides/new-cluster.md");
    guide.run(&Host::new(), "op-conductor-init generate", 0);
    guide.finish();
}

#[test]
fn sample_members_file_describes_a_cluster() {
    let guide = fs::read_to_string("docs/guides/monitoring.md").unwrap();
    let (_, rest) = guide.split_once("```toml\n").unwrap();
    let (sample, _) = rest.split_once("```").unwrap();
    let host = Host::new();
    fs::write(host.path("config.toml"), sample).unwrap();

    host.prepare(&[
        "generate",
        "--members",
        "config.toml",
        "--initial-leader",
        SERVERS[0],
    ]);
    for id in SERVERS {
        assert!(host.path("raft-state").join(id).is_dir(), "{id}");
    }
}

#[test]
fn replace_server_runbook_shows_the_output_of_its_commands() {
    let host = Host::with_used_cluster();
    host.open_log("sequencer-3").set_len(10_000).unwrap();

    let mut runbook = Document::open("docs/runbooks/replace-server.md");
    runbook.run(&host, "op-conductor-init verify", 1);
    runbook.run(&host, "mv ", 0);
    runbook.finish();
}

#[test]
fn corrupt_database_runbook_shows_the_output_of_its_commands() {
    let host = Host::with_used_cluster();
    host.corrupt_freelist("sequencer-1");

    let mut runbook = Document::open("docs/runbooks/corrupt-database.md");
    runbook.run(&host, "op-conductor-init verify", 1);
    runbook.run(&host, "--in-place", 0);
    runbook.run(&host, "op-conductor-init verify", 0);
    runbook.finish();
}

#[test]
fn disaster_recovery_runbook_shows_the_output_of_its_commands() {
    let mut runbook = Document::open("docs/runbooks/disaster-recovery.md");

    // Only sequencer-1 has survived.
    let host = Host::with_used_cluster();
    for id in &SERVERS[1..] {
        fs::remove_dir_all(host.path("raft-state").join(id)).unwrap();
    }
    runbook.run(&host, "recover plan raft-state", 1);
    runbook.run(&host, "--allow", 0);
    runbook.run(&host, "recover apply", 0);

    // Only a backup is left.
    let host = Host::with_used_cluster();
    host.prepare(&["backup", "raft-state", "backups"]);
    fs::remove_dir_all(host.path("raft-state")).unwrap();
    runbook.run(&host, "recover plan backups", 1);
    runbook.run(&host, "--allow", 0);

    // The databases are gone, and there is no backup.
    let host = Host::new();
    fs::create_dir_all(host.path("raft-state/sequencer-1/snapshots")).unwrap();
    runbook.run(&host, "mv ", 0);
    assert_eq!(fs::read_dir(host.path("raft-state")).unwrap().count(), 0);
    runbook.run(&host, "op-conductor-init generate", 0);
    runbook.finish();
}

/// Returns a host for each server. Each has made a backup, and has seen an election since.
fn hosts_after_failed_upgrade() -> [Host; 3] {
    const TERM: u64 = 1006;

    let cluster = Host::with_used_cluster();
    SERVERS.map(|id| {
        let host = Host::new();
        let server = host.path("raft-state").join(id);
        fs::create_dir(host.path("raft-state")).unwrap();
        fs::rename(cluster.path("raft-state").join(id), &server).unwrap();
        host.prepare(&["backup", "raft-state", "backups"]);
        append_log_entry(&server.join(LOG_FILE), 5, TERM, LogType::Noop, None);
        put_store_value(
            &server.join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &TERM.to_be_bytes(),
        );
        host
    })
}

#[test]
fn failed_upgrade_runbook_leads_back_on_separate_hosts() {
    let mut runbook = Document::open("docs/runbooks/failed-upgrade.md");
    let [verify, collect, plan, apply] = [
        "verify raft-state --for",
        "recover collect",
        "recover plan",
        "recover apply",
    ]
    .map(|fragment| runbook.next_example(fragment).commands);
    runbook.finish();

    for has_corrupt_logs in [false, true] {
        let hosts = hosts_after_failed_upgrade();
        let first = &hosts[0];
        for (host, id) in hosts.iter().zip(SERVERS) {
            if has_corrupt_logs {
                host.open_log(id).set_len(9000).unwrap();
            }
            host.run_shell(&verify)
                .expect_exit(i32::from(has_corrupt_logs));
            host.run_shell(&collect.replace(SERVERS[0], id))
                .expect_exit(0);
            let name = format!("{id}.json");
            fs::rename(host.path(&name), first.path(&name)).unwrap();
        }

        if has_corrupt_logs {
            // No log is left to show that these are the disks on which the chain last ran.
            let allow = "--allow RECOVER-001,RECOVER-002";
            first
                .run_shell(&plan)
                .expect_exit(1)
                .expect_in_stdout(allow);
            first.run_shell(&format!("{plan} {allow}")).expect_exit(0);
        } else {
            first.run_shell(&plan).expect_exit(0);
        }

        let plan_file = fs::read(first.path("plan.json")).unwrap();
        for (host, id) in hosts.iter().zip(SERVERS) {
            fs::write(host.path("plan.json"), &plan_file).unwrap();
            host.run_shell(&apply.replace(SERVERS[0], id))
                .expect_exit(0);
            host.prepare(&["verify", "raft-state", "--expect", "plan.json"]);
            host.run_shell(&verify).expect_exit(0);
        }
    }
}

/// `status` needs a running cluster, so this runbook describes its exit status and quotes none of
/// its output.
#[test]
fn chain_halted_runbook_shows_no_unchecked_output() {
    Document::open("docs/runbooks/chain-halted.md").finish();
}

#[test]
fn inspection_guide_verifies_generated_state() {
    let host = Host::new();
    let nodes = "seq-1.example:50050,seq-2.example:50050,seq-3.example:50050";
    host.prepare(&[
        "generate",
        "--nodes",
        nodes,
        "--server-ids",
        &SERVERS.join(","),
        "--initial-leader",
        SERVERS[0],
    ]);

    let mut guide = Document::open("docs/guides/inspecting-state.md");
    guide.run(&host, "op-conductor-init verify", 0);
    guide.finish();
}

#[test]
fn ellipsis_omits_only_the_paragraphs_after_the_documented_ones() {
    let output = "OK\n\ntable\n\nsteps";
    assert_eq!(
        expected_block("OK\n\ntable\n...", output),
        "OK\n\ntable\n..."
    );
    assert_eq!(expected_block("FAILED\n...", output), "OK\n...");
    assert_eq!(expected_block("OK", output), output);
    assert_eq!(expected_block("OK\n...", "OK"), "OK");
}

#[test]
fn only_timestamps_are_masked() {
    let masked = mask_times("block 20271224 in .replaced-20271224-080910 at 2027-12-24 08:09:10");
    assert_eq!(
        masked,
        "block 20271224 in .replaced-20260131-235959 at 2026-01-31 23:59:59"
    );
}

/// Starts a healthy cluster with the servers `CHAIN-1` to `CHAIN-3`. Also returns their tables for
/// config.toml.
fn start_chain(chain: &str) -> (SimulatedCluster, String) {
    let mut world = World::new(1_000, 100_000);
    let indexes = [1, 2, 3].map(|number| world.add_server(&format!("{chain}-{number}")));
    world.form_cluster(&indexes);
    world.activate_cluster(0);
    world.advance(10_000);
    let cluster = SimulatedCluster::start(world, Layout::SeparateHosts);
    let servers = cluster.state().world.servers.clone();

    let mut tables = String::new();
    for (index, server) in servers.iter().enumerate() {
        tables += &format!(
            "[sequencers.{}]\nraft_addr = '{}'\nconductor_rpc_url = '{}'\nnode_rpc_url = '{}'\n",
            server.id,
            server.raft_address,
            cluster.url(Process::Conductor(index)),
            cluster.url(Process::Node(index)),
        );
    }
    (cluster, tables)
}

/// Returns a host with the layout of the guide "Several chains", before any state is generated, and
/// the clusters that its config.toml lists.
fn host_with_two_chains(guide: &Document) -> (Host, Vec<SimulatedCluster>) {
    let mut clusters = Vec::new();
    let (_, rest) = guide.text.split_once("```toml\n").unwrap();
    let mut config = rest.split_once("```").unwrap().0.to_owned();
    let host = Host::new();
    for chain in ["chain-a", "chain-b"] {
        let (cluster, tables) = start_chain(chain);
        clusters.push(cluster);
        config += &tables;
        let dir = host.path("chains").join(chain);
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("head.json"), BLOCK_101).unwrap();
        let settings = include_str!("../../../deploy/systemd/op-conductor.env");
        fs::write(dir.join("settings.env"), settings).unwrap();
    }
    fs::write(host.path("config.toml"), config).unwrap();
    (host, clusters)
}

#[test]
fn commands_of_the_guide_for_several_chains_work() {
    let mut guide = Document::open("docs/guides/several-chains.md");
    let (host, _clusters) = host_with_two_chains(&guide);

    // `generate` precedes the start of a chain, and refuses if it finds the op-nodes sequencing.
    let config_path = host.path("config.toml");
    let config = fs::read_to_string(&config_path).unwrap();
    let without_urls = config.lines().filter(|line| !line.contains("_rpc_url"));
    fs::write(&config_path, Vec::from_iter(without_urls).join("\n")).unwrap();
    guide.run(&host, "op-conductor-init generate", 0);
    fs::write(&config_path, config).unwrap();

    for chain in ["chain-a", "chain-b"] {
        let state = format!("chains/{chain}/raft-state");
        host.prepare(&["backup", &state, &format!("backups/{chain}")]);
    }
    guide.run(&host, "op-conductor-init status", 0);
    guide.run(&host, "backups prune", 0);

    // The sample block is older than the limit.
    host.run_shell(&guide.next_example("--max-age").commands)
        .expect_exit(1)
        .expect_in_stdout("problems in 2 of 2 directories");

    // Without Docker, `gate` still reads the backup and the settings. tests/oracle runs its checks.
    #[cfg(feature = "gate")]
    for (fragment, chain) in [("--upgrade", "chain-a"), ("--checks none", "chain-b")] {
        let command = guide.next_example(fragment).commands;
        let socket = host.path("no-docker.sock");
        let script = format!(
            "chain={chain}; DOCKER_HOST=unix://{} {command}",
            socket.display()
        );
        host.run_shell(&script)
            .expect_exit(2)
            .expect_in_stdout("INCOMPLETE")
            .expect_in_stdout(&format!("network {chain}"));
    }

    host.run_shell(&guide.next_example("backups/* --format prometheus").commands)
        .expect_exit(0)
        .expect_in_stdout("cluster_state{cluster=\"chain-a\",state=\"healthy\"} 1")
        .expect_in_stdout("cluster_state{cluster=\"chain-b\",state=\"healthy\"} 1")
        .expect_in_stdout("op_conductor_init_backups{directory=\"backups/chain-b\"} 1");
    guide.finish();
}
