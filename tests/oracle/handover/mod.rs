//! `handover` on real programs, which fail at the worst moments; and the rules of op-node and
//! op-conductor on which it rests (docs/development/upstream-contracts.md).

use std::fs;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::handover::{
    Cause, Done, Error, Limits, Nodes, Step, Watcher, hand_over, look,
};
use op_conductor_init::head::Endpoint;
use rustix::process::Signal;
use serde_json::json;

use crate::common::SLOTS;
use crate::devnet::{Devnet, ask, refusal, wait_for};
use crate::migration_guide::{Arrivals, Reader, blocks, longest, nothing_is_lost, watch};

const TIMEOUT: Duration = Duration::from_secs(5);
const LIMITS: Limits = Limits {
    takeover: TIMEOUT,
    health: Duration::from_secs(60),
};

/// Does something to an op-node as soon as it was started.
struct Saboteur<'a> {
    devnet: &'a Devnet,
    host: &'a str,
    signal: Option<Signal>,
    start: Instant,
    steps: Mutex<String>,
}

impl Watcher for Saboteur<'_> {
    fn step(&self, step: &Step) {
        let is_started = step.what == "admin_startSequencer" && step.url.contains(self.host);
        if let Some(signal) = self.signal.filter(|_| is_started) {
            self.devnet.signal(self.host, "op-node", signal);
        }
        let line = format!(
            "{:?} {} {}: {}\n",
            self.start.elapsed(),
            step.url,
            step.what,
            step.result
        );
        self.steps.lock().unwrap().push_str(&line);
    }

    fn is_interrupted(&self) -> bool {
        false
    }
}

/// The page has been followed up to the handover.
struct Site {
    reader: Reader,
    arrivals: [Arrivals; 3],
}

impl Site {
    fn node(&self, server: usize) -> String {
        format!("http://{}:9545", self.reader.devnet.server(server))
    }

    fn conductor(&self, server: usize) -> String {
        format!("http://{}:8547", self.reader.devnet.server(server))
    }

    fn nodes(&self, from: usize, to: usize, conductors: &[usize]) -> Nodes {
        let endpoint = |url: String| Endpoint::new(&url, []).unwrap();
        let conductors = conductors
            .iter()
            .map(|it| Conductor::new(endpoint(self.conductor(*it)), TIMEOUT))
            .collect();
        let node = |server| OpNode::new(endpoint(self.node(server)), TIMEOUT);
        Nodes {
            from: node(from),
            to: node(to),
            conductors,
        }
    }

    /// Hands over while the new op-node gets a signal; says how long there was no block.
    fn moved(
        &self,
        from: usize,
        to: usize,
        conductors: &[usize],
        signal: Option<Signal>,
    ) -> Result<Done, Error> {
        let (devnet, start) = (&self.reader.devnet, Instant::now());
        let host = &devnet.server(to);
        let saboteur = Saboteur {
            devnet,
            host,
            signal,
            start,
            steps: Mutex::default(),
        };
        let outcome = hand_over(&self.nodes(from, to, conductors), LIMITS, &saboteur);
        println!("{}{outcome:?}", saboteur.steps.lock().unwrap());
        outcome
    }

    /// The chain goes on for all that run; the longest time without a block since then, on the
    /// server that only follows.
    fn goes_on(&self, since: Instant, what: &str) {
        let newest = || *self.arrivals[2].lock().unwrap().last_key_value().unwrap().0;
        // After a gap several blocks come at once, and not each of them is seen.
        let before = newest();
        wait_for(what, || (newest() >= before + 3).then_some(()));
        println!(
            "{what}: {:.2} s without a block",
            longest(&self.arrivals[2..], since).as_secs_f32()
        );
    }

    /// Moves the lead to this server, and waits until a handover can begin.
    fn ready(&self, from: usize, to: usize, conductors: &[usize]) {
        let leader = conductors[0];
        let address = format!("{}:50050", self.reader.devnet.server(leader));
        let named = json!([format!("sequencer-{}", leader + 1), address]);
        wait_for("both sides", || {
            // It is lost when the other one restarts.
            if ask(&self.conductor(leader), "conductor_leader", &json!([])) == Some(json!(false)) {
                ask(
                    &self.conductor(conductors[1]),
                    "conductor_transferLeaderToServer",
                    &named,
                );
            }
            // An op-node that has yet to catch up is healthy for some seconds more.
            let is_recent = |server| {
                let status =
                    ask(&self.node(server), "optimism_syncStatus", &json!([])).unwrap_or_default();
                let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
                status["unsafe_l2"]["timestamp"]
                    .as_u64()
                    .is_some_and(|time| time + 3 > now)
            };
            (0..3).all(is_recent).then_some(())?;
            look(&self.nodes(from, to, conductors))
                .map_err(|error| println!("{error}"))
                .ok()
        });
    }

    /// Whether the third server has got no block but those of the first.
    fn is_one_chain(&self) -> bool {
        let [first, third] = [0, 2].map(|server| self.arrivals[server].lock().unwrap().clone());
        third
            .iter()
            .all(|(number, (_, hash))| first.get(number).is_none_or(|(_, other)| other == hash))
    }

    /// Those that say that they sequence.
    fn active(&self) -> Vec<usize> {
        let is_active = |it: &usize| {
            ask(&self.node(*it), "admin_sequencerActive", &json!([])) == Some(json!(true))
        };
        (0..3).filter(is_active).collect()
    }

    /// Restarts an op-node with some flags in place of others.
    fn restart(&mut self, server: usize, change: impl Fn(String) -> String) {
        let host = self.reader.devnet.server(server);
        let flags: Vec<String> = self
            .reader
            .devnet
            .flags(&host, "op-node")
            .into_iter()
            .map(change)
            .collect();
        self.reader.devnet.run(&host, "op-node", &flags);
        let status = || {
            ask(&self.node(server), "optimism_syncStatus", &json!([]))?["unsafe_l2"]["number"]
                .as_u64()
        };
        wait_for("op-node", || status().filter(|number| *number > 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_the_new_op_node_does_the_chain_goes_on_with_one_sequencer() {
    let _slots = SLOTS.acquire_many(4).await.unwrap();
    tokio::task::spawn_blocking(faults).await.unwrap();
}

fn faults() {
    let page = fs::read_to_string("docs/guides/migrate-to-ha.md").unwrap();
    let mut reader = Reader::new(&page);
    let arrivals = [0, 1, 2].map(|server| watch(&reader.devnet.server(server)));
    let steps = blocks(&page, "The steps");
    steps
        .iter()
        .take_while(|block| !block.commands.contains(" handover "))
        .for_each(|block| reader.follow(block));
    let mut site = Site { reader, arrivals };
    rules(&mut site);

    // Its key is another chain's: blocks that nobody takes.
    let key = |flag: String, from: &str, to: &str| match flag.strip_prefix("--p2p.sequencer.key=") {
        Some(key) => format!("--p2p.sequencer.key={}", key.replacen(from, to, 1)),
        None => flag,
    };
    let flags = site
        .reader
        .devnet
        .flags(&site.reader.devnet.server(1), "op-node");
    let right = flags
        .iter()
        .find_map(|flag| flag.strip_prefix("--p2p.sequencer.key="))
        .unwrap()
        .to_owned();
    let wrong = format!("{:064x}", 7);
    site.restart(1, |flag| key(flag, &right, &wrong));
    site.ready(0, 1, &[1, 2]);
    let start = Instant::now();
    let error = site.moved(0, 1, &[1, 2], None).unwrap_err();
    assert!(
        error.hint().unwrap().contains("--p2p.sequencer.key"),
        "{error}"
    );
    assert_eq!(site.active(), [0]);
    let is_unpublished = matches!(&error, Error::Returned { cause, .. } if matches!(**cause, Cause::Unpublished { .. }));
    holds(
        "op-node continues to sequence even if no peer accepts its blocks, for example because `--p2p.sequencer.key` is wrong.",
        is_unpublished,
    );
    site.goes_on(start, "a wrong key");
    site.restart(1, |flag| key(flag, &wrong, &right));

    for signal in [Signal::KILL, Signal::STOP] {
        site.ready(0, 1, &[1, 2]);
        let start = Instant::now();
        let error = site.moved(0, 1, &[1, 2], Some(signal)).unwrap_err();
        assert!(
            matches!(error, Error::Returned { .. }),
            "{error}\n{}",
            site.reader.devnet.logs()
        );
        if signal == Signal::STOP {
            // It wakes up, and can publish nothing.
            site.goes_on(start, "frozen");
            site.reader
                .devnet
                .signal(&site.reader.devnet.server(1), "op-node", Signal::CONT);
        }
        site.goes_on(start, "the new op-node ends");
        holds(
            "op-node publishes a block only after its op-conductor has accepted it, and op-conductor accepts blocks only while it is the leader.",
            site.is_one_chain(),
        );
        site.restart(1, |flag| flag);
        assert_eq!(site.active(), [0]);
    }
    site.ready(0, 1, &[1, 2]);
    let start = Instant::now();
    site.moved(0, 1, &[1, 2], None).unwrap();
    site.goes_on(start, "there");

    site.ready(1, 0, &[1, 2]);
    let start = Instant::now();
    let error = site.moved(1, 0, &[1, 2], Some(Signal::KILL)).unwrap_err();
    assert!(
        matches!(error, Error::Returned { .. }),
        "{error}\n{}",
        site.reader.devnet.logs()
    );
    assert_eq!(site.active(), [1]);
    site.goes_on(start, "the way back fails");
    // As the page wants it: without this flag it would start as a second sequencer.
    let mut alone = site
        .reader
        .devnet
        .flags(&site.reader.devnet.server(0), "op-node");
    alone.push("--sequencer.stopped".to_owned());
    between_clusters(&mut site, &alone);
    for (server, arrivals) in site.arrivals.iter().enumerate().skip(2) {
        nothing_is_lost(
            arrivals,
            &format!("http://{}:8545", site.reader.devnet.server(server)),
        );
    }
    // As between steps 4 and 5: the old server follows, and has no op-conductor.
    let host = site.reader.devnet.server(0);
    site.reader.devnet.stop(&host, "op-conductor");
    site.reader.devnet.run(&host, "op-node", &alone);
    site.ready(1, 0, &[1, 2]);
    let newest = || *site.arrivals[0].lock().unwrap().last_key_value().unwrap().0;
    blocks(&page, "When something goes wrong")
        .iter()
        .for_each(|block| site.reader.follow(block));
    let before = newest();
    wait_for("the old server alone", || {
        (newest() > before + 2).then_some(())
    });
    assert_eq!(site.active(), [0]);
    nothing_is_lost(&site.arrivals[0], &format!("http://{host}:8545"));
}

/// The first server becomes a cluster of its own, which gets the sequencer from the other two, and
/// gives it back.
fn between_clusters(site: &mut Site, alone: &[String]) {
    let [host, other] = [0, 1].map(|server| site.reader.devnet.server(server));
    ask(
        &site.conductor(1),
        "conductor_removeServer",
        &json!(["sequencer-1", 0]),
    )
    .unwrap();
    let home = site.reader.devnet.home(&host);
    let mut generate = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    generate.args([
        "generate",
        "--server-ids",
        "site-2",
        "--initial-leader",
        "site-2",
        "--output-dir",
        "site-2",
    ]);
    assert!(
        generate
            .args(["--nodes", &format!("{host}:50051")])
            .current_dir(home)
            .status()
            .unwrap()
            .success()
    );
    let mut flags = alone.to_vec();
    flags.extend([
        "--conductor.enabled".to_owned(),
        format!("--conductor.rpc={}", site.conductor(0)),
    ]);
    site.reader.devnet.run(&host, "op-node", &flags);
    // op-conductor ends where op-node doesn't answer yet.
    wait_for("op-node", || {
        ask(&site.node(0), "admin_sequencerActive", &json!([]))
    });
    let own = |flag: String| {
        let flag = flag
            .replace(&other, &host)
            .replace("sequencer-2", "site-2")
            .replace("50050", "50051");
        flag.replace("raft-state", "site-2")
    };
    let flags: Vec<String> = site
        .reader
        .devnet
        .flags(&other, "op-conductor")
        .into_iter()
        .map(own)
        .collect();
    site.reader.devnet.run(&host, "op-conductor", &flags);
    for (from, to, conductors) in [(1, 0, [0, 1, 2]), (0, 1, [1, 2, 0])] {
        site.ready(from, to, &conductors);
        let start = Instant::now();
        site.moved(from, to, &conductors, None).unwrap();
        site.goes_on(start, "to another cluster");
        assert_eq!(site.active(), [to]);
        let is_paused =
            |server| ask(&site.conductor(server), "conductor_paused", &json!([])).unwrap() == true;
        assert_eq!(
            [0, 1, 2].map(is_paused),
            [to == 1, to == 0, to == 0],
            "the old cluster starts no sequencer"
        );
    }
}

/// A row of docs/development/upstream-contracts.md.
fn holds(rule: &str, is_so: bool) {
    let page = include_str!("../../docs/development/upstream-contracts.md");
    assert!(
        page.contains(&format!("| {rule} |")),
        "docs/development/upstream-contracts.md has no row {rule:?}"
    );
    assert!(
        is_so,
        "a rule has changed: docs/development/upstream-contracts.md, and `handover` with it, are wrong: {rule}"
    );
}

fn rules(site: &mut Site) {
    let [old, new, other] = [0, 1, 2].map(|server| site.node(server));
    let start = |url: &str| {
        refusal(
            url,
            "admin_startSequencer",
            &json!([format!("0x{:064x}", 0)]),
        )
    };
    let has =
        |url: &str, module: &str| ask(url, "rpc_modules", &json!([])).unwrap()[module].is_string();
    let block = |server| {
        refusal(
            &site.conductor(server),
            "eth_getBlockByNumber",
            &json!(["latest", false]),
        )
    };
    let chain =
        |url: &str| ask(url, "optimism_rollupConfig", &json!([])).unwrap()["genesis"].clone();
    let own = ask(&new, "opp2p_self", &json!([])).unwrap()["addresses"].to_string();
    let refused = start(&new).contains("hash does not match");
    holds(
        "op-node rejects `admin_startSequencer` if the hash is not that of its unsafe head, and the call has no effect.",
        refused && site.active() == [0],
    );
    holds(
        "op-node rejects `admin_startSequencer` with \"not the leader\" if its op-conductor is not the leader.",
        start(&other).contains("not the leader"),
    );
    holds(
        "op-node rejects `admin_startSequencer` with \"already running\" if it is already sequencing.",
        start(&old).contains("already running"),
    );
    holds(
        "op-node lists `admin` in its response to `rpc_modules`. kona-node lacks that method, and some of its releases start sequencing without checking the hash.",
        has(&old, "admin"),
    );
    holds(
        "op-node returns the addresses of its host from `opp2p_self`.",
        own.contains(&format!("/ip4/{}/", site.reader.devnet.server(1))),
    );
    holds(
        "The leader's op-conductor forwards `eth_getBlockByNumber` to its execution client. A follower rejects the call with \"non-leader\".",
        has(&site.conductor(1), "eth") && block(1).is_empty() && block(2).contains("non-leader"),
    );
    holds(
        "The leader's op-conductor forwards `optimism_rollupConfig` to its op-node.",
        chain(&site.conductor(1)) == chain(&old),
    );
    let head = &ask(&old, "optimism_syncStatus", &json!([])).unwrap()["unsafe_l2"];
    let peers = ask(&old, "opp2p_peerStats", &json!([])).unwrap()["connected"].as_u64();
    holds(
        "op-node returns the number, hash and time of its unsafe head from `optimism_syncStatus`, and its peer count from `opp2p_peerStats`.",
        head["number"].is_u64()
            && head["hash"].is_string()
            && head["timestamp"].is_u64()
            && peers > Some(0),
    );
    let members = || {
        ask(
            &site.conductor(1),
            "conductor_clusterMembership",
            &json!([]),
        )
        .unwrap()["servers"]
            .clone()
    };
    let (all, removed) = (
        members(),
        ask(
            &site.conductor(1),
            "conductor_removeServer",
            &json!(["nobody", 0]),
        ),
    );
    holds(
        "If the server id is not a member of the cluster, `conductor_removeServer` changes nothing and returns no error.",
        removed.is_some() && members() == all,
    );
    let host = site.reader.devnet.server(2);
    let (waits, is_paused) = (
        site.reader.devnet.flags(&host, "op-conductor"),
        "conductor_paused",
    );
    let awake: Vec<String> = waits
        .iter()
        .filter(|flag| *flag != "--paused")
        .cloned()
        .collect();
    let url = site.conductor(2);
    let mut paused = |flags: &[String]| {
        site.reader.devnet.run(&host, "op-conductor", flags);
        wait_for("op-conductor", || ask(&url, is_paused, &json!([])))
    };
    let before = paused(&awake);
    ask(&url, "conductor_pause", &json!([])).unwrap();
    let forgets = before == false && paused(&awake) == false && paused(&waits) == true;
    holds(
        "op-conductor does not store its paused state, so it resumes if it restarts without `--paused`.",
        forgets,
    );
    site.restart(1, |flag| flag);
    holds(
        "With `--conductor.enabled`, op-node always starts with its sequencer stopped.",
        site.active() == [0],
    );
    let flags = site.reader.devnet.flags(&host, "op-node");
    let is_sequencer =
        |flag: &&String| flag.starts_with("--sequencer") || flag.starts_with("--conductor");
    let without: Vec<String> = flags
        .iter()
        .filter(|flag| !is_sequencer(flag))
        .cloned()
        .collect();
    site.reader.devnet.run(&host, "op-node", &without);
    wait_for("op-node", || {
        ask(&other, "optimism_rollupConfig", &json!([]))
    });
    holds(
        "op-node rejects `admin_startSequencer` with \"not enabled\" if it runs without `--sequencer.enabled`.",
        start(&other).contains("not enabled"),
    );
    let kept = [
        &flags[..],
        &["--rpc.admin-state=admin-state.json".to_owned()],
    ]
    .concat();
    let starts = [(); 2].map(|()| {
        site.reader.devnet.run(&host, "op-node", &kept);
        wait_for("op-node", || {
            let is_refused = site
                .reader
                .devnet
                .logs()
                .contains("config persistence must be disabled");
            let is_written = site
                .reader
                .devnet
                .home(&host)
                .join("admin-state.json")
                .exists();
            let runs = is_written && ask(&other, "admin_sequencerActive", &json!([])).is_some();
            (runs || is_refused).then_some(runs)
        })
    });
    holds(
        "With both `--conductor.enabled` and `--rpc.admin-state`, op-node starts once, but fails at every restart.",
        starts == [true, false],
    );
    site.reader.devnet.run(&host, "op-node", &flags);
    let stops =
        std::fs::read_to_string(crate::upstream::source().join("op-node/node/node.go")).unwrap();
    let (rpc, sequencer) = (
        stops.find("n.server.Stop()"),
        stops.find("n.l2Driver.StopSequencer(ctx)"),
    );
    holds(
        "During shutdown, op-node closes its RPC server before it stops sequencing.",
        rpc.is_some() && rpc < sequencer,
    );
}
