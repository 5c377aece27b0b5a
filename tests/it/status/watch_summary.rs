//! The summary of `status --watch` agrees with the truth of the simulated cluster.

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::process::Child;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::test_cluster::{ClosedPort, IDS, TestCluster};
use crate::common::command::command;
use crate::common::simulated_cluster::{
    Block, ConductorRelease, Failure, Interference, Process, TICK_MS, World,
};
use crate::common::watch_summary::PrintedSummary;
use crate::common::{assert_matches_schema, poll_until, temp_dir};
use crate::fixtures::command_line::run_line;

/// The error of the observer, which sees the world only once per tick, at both ends of a time.
const OBSERVER_ERROR: Duration = Duration::from_millis(2 * TICK_MS);

/// A running `status --watch --html`, which is killed when this is dropped.
struct Watch {
    child: Child,
    dir: TempDir,
}

impl Drop for Watch {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

impl Watch {
    /// Starts a watch in a directory that has the members file `config`, and waits for its first
    /// check.
    fn start(config: &str, arguments: &str) -> Watch {
        let dir = temp_dir();
        fs::write(dir.path().join("config.toml"), config).unwrap();
        let line = format!("status --watch --html page.html --timeout 1m {arguments}");
        let child = command(dir.path(), &Vec::from_iter(line.split_whitespace()))
            .stdout(File::create(dir.path().join("stdout")).unwrap())
            .stderr(File::create(dir.path().join("stderr")).unwrap())
            .spawn()
            .unwrap();
        let watch = Watch { child, dir };
        watch.wait_for_page("Last check");
        watch
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join(name)).unwrap_or_default()
    }

    fn wait_for_page(&self, text: &str) {
        wait_until(text, || self.read("page.html").contains(text));
    }

    /// Waits until the page has a block that is `count` blocks above the present head.
    fn wait_for_blocks(&self, servers: &TestCluster, count: u64) {
        let number = highest_head(&servers.state().world).number + count;
        wait_until("new blocks on the page", || {
            let page = self.read("page.html");
            let (_, rest) = page.split_once("<dt>Last block</dt><dd>").unwrap();
            let shown = rest.split('<').next().unwrap();
            shown.parse().is_ok_and(|shown: u64| shown >= number)
        });
    }

    /// Ends the watch with `signal`, which must also be the cause of its exit.
    fn end(&mut self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
        assert_eq!(self.child.wait().unwrap().signal(), Some(signal.as_raw()));
    }
}

#[track_caller]
fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    let timeout = Duration::from_secs(180);
    let result = poll_until(timeout, Duration::from_millis(100), || {
        condition().then_some(())
    });
    assert!(result.is_some(), "timed out waiting for {description}");
}

fn highest_head(world: &World) -> Block {
    let heads = world.servers.iter().map(|server| server.node.head);
    heads.max_by_key(|head| head.number).unwrap()
}

/// Reads every head of the world, with the time in milliseconds at which it has appeared.
struct Observer<'a> {
    servers: &'a TestCluster,
    heads: Arc<Mutex<Vec<(Block, u64)>>>,
}

impl Observer<'_> {
    fn start(servers: &TestCluster) -> Observer<'_> {
        let mut state = servers.state();
        let first = (highest_head(&state.world), state.world.now_ms);
        let heads = Arc::new(Mutex::new(vec![first]));
        let recorded = Arc::clone(&heads);
        state.after_tick = Some(Box::new(move |world| {
            let mut heads = recorded.lock().unwrap();
            let head = highest_head(world);
            if heads[heads.len() - 1].0 != head {
                heads.push((head, world.now_ms));
            }
        }));
        Observer { servers, heads }
    }

    fn longest_stall(&self) -> Duration {
        let now_ms = self.servers.state().world.now_ms;
        let heads = self.heads.lock().unwrap();
        let times = Vec::from_iter(heads.iter().map(|(_, time)| *time).chain([now_ms]));
        let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max();
        Duration::from_millis(longest.unwrap())
    }

    /// Returns the heads that are no longer in the chain.
    fn replaced_heads(&self) -> Vec<Block> {
        let state = self.servers.state();
        let head = highest_head(&state.world);
        let heads = self.heads.lock().unwrap();
        let blocks = heads.iter().map(|(block, _)| *block);
        blocks
            .filter(|block| !state.world.blocks.contains(head, *block))
            .collect()
    }

    /// Ends `watch`, and asserts that its summary has this result and agrees with the world.
    #[track_caller]
    fn compare(&self, mut watch: Watch, result_word: &str) -> PrintedSummary {
        let stall_before_end = self.longest_stall();
        watch.end(Signal::TERM);
        let summary = PrintedSummary::new(&watch.read("stdout"));
        assert_eq!(summary.result_word(), result_word, "{summary}");

        let [lower, upper] = summary.stall_bounds();
        assert!(lower <= self.longest_stall() + OBSERVER_ERROR, "{summary}");
        assert!(upper + OBSERVER_ERROR >= stall_before_end, "{summary}");
        assert_eq!(
            summary.contains("is still in the chain"),
            self.replaced_heads().is_empty(),
            "{summary}"
        );

        let page = watch.read("page.html");
        assert!(
            page.contains(&format!("status: {result_word}</h1>")),
            "{page}"
        );
        let state = self.servers.state();
        for label in ["First block:", "Last block:"] {
            let (number, hash) = summary.block(label);
            let block = state.world.blocks.find(hash).unwrap();
            assert_eq!(block.number, number);
            assert!(page.contains(&format!("{number}<br>{hash}")), "{page}");
        }
        summary
    }
}

fn set_sequencing(servers: &TestCluster, is_sequencing: bool) {
    let mut state = servers.state();
    for server in &mut state.world.servers {
        server.conductor.is_paused = !is_sequencing;
    }
    state.world.servers[0].node.is_active = is_sequencing;
}

fn cut_connections(servers: &TestCluster) {
    for server in 0..IDS.len() {
        for process in [Process::Conductor(server), Process::Node(server)] {
            servers.state().gateway(process).outage = Some(Failure::Disconnect);
        }
    }
}

/// Lets `duration` pass in the world.
fn let_pass(servers: &TestCluster, duration: Duration) {
    let start_ms = servers.state().world.now_ms;
    wait_until("the world's clock", || {
        Duration::from_millis(servers.state().world.now_ms - start_ms) >= duration
    });
}

/// Makes all op-nodes go back to the block `kept`, on which the leader then builds another branch.
fn replace_blocks_after(servers: &TestCluster, kept: Block) {
    for server in &mut servers.state().world.servers {
        server.node.follow_l1_reorg(kept);
    }
}

#[test]
fn clean_upgrade_is_ok() {
    let servers = TestCluster::start();
    let observer = Observer::start(&servers);
    let watch = Watch::start(&servers.ops_config(), "--members config.toml");
    for server in [2, 1, 0] {
        if server == 0 {
            wait_until("the transfer", || {
                let world = &mut servers.state().world;
                world.transfer_leadership(0, Some(2)).is_ok()
            });
            watch.wait_for_page("n3 is the leader");
        }
        let mut state = servers.state();
        state.world.servers[server].conductor.release = ConductorRelease::V0_9_9;
        state.world.restart(Process::Conductor(server));
        drop(state);
        watch.wait_for_page(&format!("{} reports v0.9.9", IDS[server]));
    }
    watch.wait_for_page("State at the end</dt><dd>HEALTHY");

    let summary = observer.compare(watch, "OK");
    for text in [
        "Chain: main, chain id 901",
        "n1 v0.9.4 v0.9.9 n2 v0.9.4 v0.9.9 n3 v0.9.4 v0.9.9",
        "Leaders: n1, then n3 from",
        "Gaps of the watch: none",
        "Sampling: about every 0.5s",
    ] {
        assert!(summary.contains(text), "{text}: {summary}");
    }
}

#[test]
fn halt_fails_although_the_chain_has_recovered() {
    let servers = TestCluster::start();
    let observer = Observer::start(&servers);
    let watch = Watch::start(&servers.ops_config(), "--members config.toml");
    set_sequencing(&servers, false);
    let last_block = highest_head(&servers.state().world);
    watch.wait_for_page("HALTED");
    set_sequencing(&servers, true);
    watch.wait_for_page("State at the end</dt><dd>HEALTHY");

    let summary = observer.compare(watch, "FAILED");
    assert!(summary.contains("the chain halted"), "{summary}");
    let block = summary.words_after("followed block")[0];
    assert_eq!(block, last_block.number.to_string());
}

#[test]
fn replaced_blocks_fail_although_every_check_passes() {
    let servers = TestCluster::start();
    let observer = Observer::start(&servers);
    let watch = Watch::start(&servers.ops_config(), "--members config.toml");
    watch.wait_for_blocks(&servers, 1);
    let kept = highest_head(&servers.state().world);
    watch.wait_for_blocks(&servers, 3);
    replace_blocks_after(&servers, kept);
    watch.wait_for_blocks(&servers, 8);

    let summary = observer.compare(watch, "FAILED");
    let replaced = Vec::from_iter(observer.replaced_heads().into_iter().map(Block::hash));
    for hash in &summary.words_after("Their hashes were")[..2] {
        assert!(replaced.contains(&(*hash).to_owned()), "{summary}");
    }
}

#[test]
fn halt_behind_a_lost_connection_is_not_counted_as_unharmed() {
    let servers = TestCluster::start();
    let observer = Observer::start(&servers);
    let watch = Watch::start(&servers.ops_config(), "--members config.toml");
    cut_connections(&servers);
    set_sequencing(&servers, false);
    let_pass(&servers, Duration::from_secs(8));
    set_sequencing(&servers, true);
    let_pass(&servers, Duration::from_secs(1));
    servers.state().clear_access_faults();
    watch.wait_for_blocks(&servers, 1);

    let summary = observer.compare(watch, "INCOMPLETE");
    assert!(summary.contains("no head was visible from"), "{summary}");
}

#[test]
fn replacement_behind_a_lost_connection_is_found_afterwards() {
    let servers = TestCluster::start();
    let observer = Observer::start(&servers);
    let kept = highest_head(&servers.state().world);
    // By URL, only the leader's op-node is visible.
    let watch = Watch::start("", &servers.urls());
    watch.wait_for_blocks(&servers, 2);
    cut_connections(&servers);
    replace_blocks_after(&servers, kept);
    let_pass(&servers, Duration::from_secs(4));
    servers.state().clear_access_faults();
    watch.wait_for_blocks(&servers, 1);

    let summary = observer.compare(watch, "FAILED");
    assert!(summary.contains("were replaced"), "{summary}");
}

#[test]
fn missed_blocks_that_cannot_be_looked_up_are_unknown() {
    let servers = TestCluster::start();
    let mut watch = Watch::start("", &servers.urls());
    cut_connections(&servers);
    let_pass(&servers, Duration::from_secs(3));
    let mut state = servers.state();
    state.clear_access_faults();
    state.intercept(|_, call, _| {
        let is_lookup = call.method == "eth_getBlockByNumber" && call.params[0] != "latest";
        is_lookup.then(|| Failure::BAD_GATEWAY.into())
    });
    drop(state);
    watch.wait_for_blocks(&servers, 1);
    watch.end(Signal::TERM);

    let summary = PrintedSummary::new(&watch.read("stdout"));
    assert_eq!(summary.result_word(), "INCOMPLETE", "{summary}");
    assert!(summary.contains("Replaced blocks: unknown"), "{summary}");
}

#[test]
fn summary_of_a_json_watch_goes_to_stderr() {
    let port = ClosedPort::new();
    let mut watch = Watch::start("", &format!("{} --format json", port.url()));
    watch.end(Signal::TERM);

    let stdout = watch.read("stdout");
    let reports = serde_json::Deserializer::from_str(&stdout).into_iter::<Value>();
    for report in reports {
        assert_matches_schema("verify", &report.unwrap());
    }
    let summary = PrintedSummary::new(&watch.read("stderr"));
    assert_eq!(summary.result_word(), "INCOMPLETE", "{summary}");
    assert!(summary.contains("Last block: not seen"), "{summary}");
}

#[test]
fn each_network_has_its_own_summary_and_the_worst_is_first() {
    let healthy = TestCluster::start();
    let halted = TestCluster::start_halted();
    let other_config = halted
        .ops_config()
        .replace("networks.main", "networks.other")
        .replace("\"n", "\"other-n")
        .replace("sequencers.n", "sequencers.other-n");
    let config = healthy.ops_config() + &other_config;
    let mut watch = Watch::start(&config, "--members config.toml");
    watch.end(Signal::TERM);

    let stdout = watch.read("stdout");
    let chains = stdout
        .lines()
        .filter_map(|line| line.strip_prefix("Chain: "));
    let names = Vec::from_iter(chains.filter_map(|line| line.split(',').next()));
    assert_eq!(names, ["other", "main"], "{stdout}");
    assert_eq!(stdout.matches("FAILED: the chain halted").count(), 1);
    assert!(watch.read("page.html").contains("status: FAILED</h1>"));
    // The check of the halted network takes longer than a gap, and the other one is sampled meanwhile.
    let (_, healthy_summary) = stdout.split_once("Chain: main").unwrap();
    assert!(
        healthy_summary.contains("Gaps of the watch: none"),
        "{stdout}"
    );
}

#[test]
fn text_of_a_server_stays_text_on_the_page() {
    let servers = TestCluster::start();
    servers.state().intercept(|_, call, earlier| {
        let version = format!("<script>{}", earlier.contains(call));
        (call.method == "health_status").then(|| Interference::Reply(Ok(json!(version))))
    });
    let watch = Watch::start("", &servers.urls());
    watch.wait_for_page("n1 reports &lt;script&gt;true");
    assert!(!watch.read("page.html").contains("<script>"));
}

#[test]
fn page_of_a_single_check_has_the_date_the_chain_and_the_head() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
    let line = "status --members config.toml --timeout 1m --html page.html --format json";
    let json = run_line(dir.path(), line).expect_exit(0).json();
    let head = &json["live"][0]["block"];
    let page = fs::read_to_string(dir.path().join("page.html")).unwrap();
    for text in [
        " UTC</dd>".to_owned(),
        format!(
            "main, chain id 901, genesis block<br>{}",
            Block::initial(0).hash()
        ),
        format!("{}<br>{}", head["number"], head["hash"].as_str().unwrap()),
    ] {
        assert!(page.contains(&text), "{text}: {page}");
    }
}
