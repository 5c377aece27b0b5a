//! Execution clients and raft's state that disagree: a chain of real programs stands still, and
//! goes on by the commands of docs/guides/operations.md to which op-conductor's log leads, or by
//! those of `verify --execution-rpc`.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use op_conductor_init::report::symptoms;
use serde_json::{Value, json};

use crate::common::SLOTS;
use crate::devnet::{Devnet, PATIENCE, ask};

const PAGE: &str = include_str!("../../docs/guides/operations.md");
const MISMATCH: &str = "unsafe head mismatch";
const NODE: u16 = 9545;
const CLIENT: u16 = 8545;
const CONDUCTOR: u16 = 8547;
const SERVERS: [usize; 3] = [0, 1, 2];

fn section(heading: &str) -> &'static str {
    PAGE.split("\n## ")
        .find(|section| section.starts_with(heading))
        .expect("the page has this heading")
}

/// The commands under a heading of the page.
fn commands(heading: &str) -> &'static str {
    section(heading)
        .split("```sh\n")
        .nth(1)
        .and_then(|code| code.split("```").next())
        .expect("it has commands")
}

/// Three servers with op-conductor.
struct Cluster(Devnet);

impl Cluster {
    fn url(&self, server: usize, port: u16) -> String {
        format!("http://{}:{port}", self.0.server(server))
    }

    fn ask(&self, server: usize, port: u16, method: &str, params: &Value) -> Option<Value> {
        ask(&self.url(server, port), method, params)
    }

    /// A block of a server's execution client: its number and its hash.
    fn block(&self, server: usize, which: &str) -> Option<(u64, String)> {
        let block = self.ask(
            server,
            CLIENT,
            "eth_getBlockByNumber",
            &json!([which, false]),
        )?;
        let number = u64::from_str_radix(&block["number"].as_str()?[2..], 16).ok()?;
        Some((number, block["hash"].as_str()?.to_owned()))
    }

    fn those(&self, port: u16, method: &str) -> Vec<usize> {
        SERVERS
            .into_iter()
            .filter(|server| self.ask(*server, port, method, &json!([])) == Some(true.into()))
            .collect()
    }

    /// Repeats a question until it has an answer. The logs say why it has none.
    fn wait_for<T>(&self, what: &str, mut look: impl FnMut() -> Option<T>) -> T {
        let end = Instant::now() + PATIENCE;
        loop {
            if let Some(found) = look() {
                return found;
            }
            assert!(Instant::now() < end, "waited for {what}\n{}", self.0.logs());
            sleep(Duration::from_millis(100));
        }
    }

    fn leader(&self) -> usize {
        self.wait_for("a leader", || {
            self.those(CONDUCTOR, "conductor_leader").first().copied()
        })
    }

    fn on_conductors(&self, method: &str) {
        for server in SERVERS {
            self.wait_for(method, || self.ask(server, CONDUCTOR, method, &json!([])));
        }
    }

    /// Runs commands of the docs in a shell of this server.
    fn paste(&self, server: usize, commands: &str) -> String {
        let function = PAGE
            .lines()
            .find(|line| line.starts_with("rpc() "))
            .unwrap();
        let names = [("CONDUCTOR", CONDUCTOR), ("NODE", NODE), ("URL", CLIENT)];
        let commands = names
            .iter()
            .fold(commands.to_owned(), |text, (name, port)| {
                text.replace(name, &self.url(server, *port))
            });
        let program = std::path::Path::new(env!("CARGO_BIN_EXE_op-conductor-init"))
            .parent()
            .unwrap();
        let path = format!("{}:{}", program.display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("{function}\n{commands}")])
            .current_dir(self.0.path())
            .env("PATH", path);
        let output = shell.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        println!(
            "{server}$ {}\n{text}{}",
            commands.trim_end(),
            String::from_utf8_lossy(&output.stderr)
        );
        assert!(
            !text.contains("\"error\":{"),
            "{commands}: {text}\n{}",
            self.0.logs()
        );
        text
    }

    fn on_all(&self, commands: &str) -> Vec<String> {
        SERVERS.map(|server| self.paste(server, commands)).into()
    }

    fn start_node(&mut self, server: usize, more: &[&str]) {
        let host = self.0.server(server);
        let mut flags = self.0.node_flags(&host);
        flags.extend(more.iter().map(|flag| (*flag).to_owned()));
        flags.push(format!("--conductor.rpc={}", self.url(server, CONDUCTOR)));
        self.0.run(&host, "op-node", &flags);
    }

    fn start_nodes(&mut self, servers: &[usize]) {
        servers.iter().for_each(|server| {
            self.start_node(*server, &["--sequencer.stopped", "--conductor.enabled"])
        });
        for server in servers {
            self.wait_for("op-node", || {
                self.ask(*server, NODE, "optimism_syncStatus", &json!([]))
            });
        }
    }

    fn start_conductors(&mut self) {
        for server in SERVERS {
            let host = self.0.server(server);
            let flags = [
                format!("--raft.server.id=sequencer-{server}"),
                format!("--consensus.addr={host}"),
                format!("--consensus.advertised={host}:50050"),
                format!("--rpc.addr={host}"),
                format!("--node.rpc={}", self.url(server, NODE)),
                format!("--execution.rpc={}", self.url(server, CLIENT)),
                format!(
                    "--raft.storage.dir={}",
                    self.0.path().join("raft-state").display()
                ),
            ];
            // By itself, op-conductor moves the leadership only when the newest block is a minute
            // old. It keeps as many entries as by default: each leader that can't go on
            // adds one, and with the devnet's few the blocks are soon out of the log.
            let common = "--raft.bootstrap=false --consensus.port=50050 --rpc.port=8547 \
                          --rollup.config=rollup.json --healthcheck.interval=1 --healthcheck.unsafe-interval=60 \
                          --healthcheck.min-peer-count=1 --raft.trailing-logs=10240";
            let flags: Vec<String> = flags
                .into_iter()
                .chain(common.split_whitespace().map(str::to_owned))
                .collect();
            self.0.run(&host, "op-conductor", &flags);
        }
        for server in SERVERS {
            self.wait_for("op-conductor", || {
                self.ask(server, CONDUCTOR, "conductor_paused", &json!([]))
            });
        }
    }

    /// How often op-conductors have said that they can't go on.
    fn complaints(&self) -> usize {
        let log = |server| format!("{}-op-conductor.log", self.0.server(server));
        let said = |server| fs::read_to_string(self.0.path().join(log(server))).unwrap_or_default();
        SERVERS
            .map(|server| said(server).matches(MISMATCH).count())
            .iter()
            .sum()
    }

    /// Waits until op-conductor says more than `before` why it doesn't sequence. False when there
    /// is a block above `last`: raft has moved the leadership to a server that can go on.
    fn stands_still(&self, before: usize, last: u64) -> bool {
        let has_gone_on = || {
            SERVERS
                .iter()
                .any(|server| self.block(*server, "latest").is_some_and(|it| it.0 > last))
        };
        self.wait_for(MISMATCH, || match self.complaints() > before {
            true => Some(true),
            false => has_gone_on().then_some(false),
        })
    }

    /// Waits until the leader alone sequences, and all have new blocks.
    fn goes_on(&self, case: &str) -> usize {
        let newest =
            || SERVERS.map(|server| self.block(server, "latest").map_or(0, |(number, _)| number));
        let end = newest().into_iter().max().unwrap() + 2;
        let leader = self.wait_for(case, || {
            let leaders = self.those(CONDUCTOR, "conductor_leader");
            let is_one = leaders.len() == 1 && self.those(NODE, "admin_sequencerActive") == leaders;
            (is_one && newest().iter().all(|number| *number >= end)).then(|| leaders[0])
        });
        println!("== {case}: sequencer-{leader} sequences, block {end} is on all");
        leader
    }

    /// Takes the last three blocks from the execution clients of these servers, while nobody
    /// sequences; the last one, and whether the chain stands still then.
    fn set_back(&mut self, servers: &[usize], next_leader: Option<usize>) -> ((u64, String), bool) {
        self.on_conductors("conductor_pause");
        let leader = self.leader();
        self.wait_for("the end of sequencing", || {
            self.ask(leader, NODE, "admin_stopSequencer", &json!([]));
            let is_idle =
                self.ask(leader, NODE, "admin_sequencerActive", &json!([])) == Some(false.into());
            is_idle.then_some(())
        });
        let last = self.block(leader, "latest").unwrap();
        for server in servers {
            let host = self.0.server(*server);
            self.0.stop(&host, "op-node");
            self.ask(
                *server,
                CLIENT,
                "debug_setHead",
                &json!([format!("{:#x}", last.0 - 3)]),
            );
            assert_eq!(self.block(*server, "latest").unwrap().0, last.0 - 3);
        }
        self.start_nodes(servers);
        if let Some(next) = next_leader {
            let params = json!([
                format!("sequencer-{next}"),
                format!("{}:50050", self.0.server(next))
            ]);
            self.wait_for("the next leader", || {
                let leader = self.leader();
                self.ask(
                    leader,
                    CONDUCTOR,
                    "conductor_transferLeaderToServer",
                    &params,
                );
                (self.leader() == next).then_some(())
            });
        }
        let before = self.complaints();
        self.on_conductors("conductor_resume");
        let stands_still = self.stands_still(before, last.0);
        (last, stands_still)
    }

    /// Follows "Start the sequencer manually".
    fn start_by_hand(&self) {
        let lines: Vec<&str> = section("Start the sequencer manually")
            .lines()
            .filter(|line| line.starts_with("rpc "))
            .collect();
        let [pause, status, transfer, start, resume] = lines[..] else {
            panic!("{lines:?}")
        };
        self.on_all(pause);
        let heads = self.on_all(status).into_iter().map(|answer| {
            let answer: Value = serde_json::from_str(&answer).unwrap();
            let head = &answer["result"]["unsafe_l2"];
            (
                head["number"].as_u64().unwrap(),
                head["hash"].as_str().unwrap().to_owned(),
            )
        });
        let heads: Vec<(u64, String)> = heads.collect();
        let leader = self.leader();
        let newest = SERVERS
            .into_iter()
            .max_by_key(|server| (heads[*server].0, *server == leader))
            .unwrap();
        if newest != leader {
            let to = transfer.replace("sequencer-2", &format!("sequencer-{newest}"));
            self.paste(leader, &to.replace("seq-2.example", &self.0.server(newest)));
            self.wait_for("the next leader", || {
                (self.those(CONDUCTOR, "conductor_leader") == [newest]).then_some(())
            });
        }
        self.paste(newest, &start.replace("HASH", &heads[newest].1));
        self.wait_for("recent blocks", || {
            let block = self.ask(
                newest,
                CLIENT,
                "eth_getBlockByNumber",
                &json!(["latest", false]),
            )?;
            let time = u64::from_str_radix(&block["timestamp"].as_str()?[2..], 16).ok()?;
            let now = std::time::SystemTime::UNIX_EPOCH
                .elapsed()
                .unwrap()
                .as_secs();
            (time + 5 > now).then_some(())
        });
        self.on_all(resume);
    }

    /// Follows what `verify` says about the client of the first server.
    fn obey_verify(&mut self) {
        for server in SERVERS {
            let host = self.0.server(server);
            self.0.stop(&host, "op-conductor");
        }
        let report = self.paste(
            0,
            "op-conductor-init verify --state-dir raft-state --execution-rpc URL --format json",
        );
        let report: Value = serde_json::from_str(&report).unwrap();
        let steps = report["what_to_do"]["steps"].as_array().unwrap();
        let actions = steps.iter().map(|step| step.get("only_if").unwrap_or(step));
        let mut commands: Vec<&str> = actions
            .filter_map(|action| action["command"].as_str())
            .collect();
        // `verify` offers two alternatives, a replay of the missing blocks and a reorg. This case
        // follows the reorg.
        commands.retain(|command| !command.contains("admin_postUnsafePayload"));
        assert!(!commands.is_empty(), "{steps:#?}");
        commands
            .iter()
            .for_each(|command| drop(self.paste(0, command)));
        self.start_conductors();
    }
}

/// Where the words of the log lead.
fn cure() -> &'static str {
    let [symptom] = symptoms::in_line(&format!("lvl=error err=\"{MISMATCH}\""))[..] else {
        panic!("one symptom")
    };
    &symptom.cure
}

/// One chain for all cases: most of the time goes into starting its programs.
fn all_ways() {
    let mut it = Cluster(Devnet::start());
    it.0.rest();
    it.start_nodes(&[2]);
    it.start_node(0, &[]);
    let reaches = |it: &Cluster, number| {
        it.wait_for("blocks", || {
            it.block(2, "latest").filter(|last| last.0 >= number)
        })
    };
    reaches(&it, 3);
    let nodes = SERVERS
        .map(|server| format!("{}:50050", it.0.server(server)))
        .join(",");
    let generate = "op-conductor-init generate --server-ids sequencer-0,sequencer-1,sequencer-2 --initial-leader sequencer-1";
    it.paste(
        0,
        &format!("{generate} --nodes {nodes} --execution-rpc URL --block 2"),
    );
    reaches(&it, 5);
    // The client of the named leader has no block yet.
    it.start_nodes(&[0, 1]);
    it.start_conductors();
    assert!(it.stands_still(0, u64::MAX));
    assert!(cure().contains("(../guides/operations.md#start-the-sequencer-manually)"));
    let last = it.block(2, "latest").unwrap();
    it.start_by_hand();
    let leader = it.goes_on("the head was read while the chain went on");
    assert_eq!(
        it.block(leader, &format!("{:#x}", last.0)),
        Some(last),
        "nothing is lost"
    );

    let next = (leader + 1) % 3;
    let (_, stands_still) = it.set_back(&[next], Some(next));
    let call = cure()
        .split('`')
        .find(|text| text.ends_with(" conductor_transferLeader"))
        .unwrap();
    if stands_still {
        it.paste(next, call);
    }
    it.goes_on("the leader is behind");

    let (last, stands_still) = it.set_back(&SERVERS, None);
    assert!(stands_still, "no client has the blocks");
    assert!(cure().contains("(../guides/operations.md#replay-blocks)"));
    for server in SERVERS {
        let directory = format!("raft-state/sequencer-{server}");
        let commands = commands("Replay blocks").replace("/data/raft/sequencer-1", &directory);
        it.paste(server, &commands.replace("1058", &(last.0 - 2).to_string()));
    }
    let leader = it.goes_on("all clients lost blocks that raft has");
    assert_eq!(
        it.block(leader, &format!("{:#x}", last.0)),
        Some(last),
        "nothing is lost"
    );

    assert!(it.set_back(&SERVERS, None).1, "no client has the blocks");
    it.obey_verify();
    it.goes_on("the clients went back as in a reorg");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_and_state_that_disagree_have_a_way_each() {
    let _slots = SLOTS.acquire_many(2).await.unwrap();
    tokio::task::spawn_blocking(all_ways).await.unwrap();
}
