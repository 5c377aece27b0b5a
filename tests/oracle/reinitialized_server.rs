//! What the form of generated state keeps from getting lost, with real raft: a server that is
//! bootstrapped anew on an empty disk, one that another release generates anew, also after the
//! cluster has grown, and a first start of mixed releases.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;
use std::{fs, thread};

use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::gate::testing::{ChainHead, ConductorImage, Conductors, Site};
use op_conductor_init::gate::{Image, docker_answers};
use op_conductor_init::payload::{Envelope, Head};
use op_conductor_init::plan::{Plan, Role};
use op_conductor_init::raft::{Index, LogType, Term};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::entries::Entries;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::cluster_histories::{Oracle, chain};
use crate::common::state::{V3, V3_FILE, run as run_command};
use crate::common::{SLOTS, ask, nothing_left, temp_dir};
use crate::conductor_sequencing::until;

/// Who wrote a server's state.
#[derive(Debug, Clone, Copy, PartialEq)]
enum By {
    /// This release.
    Us,
    /// One up to 0.3.0.
    Earlier,
}
use By::{Earlier, Us};

/// Situations in which some forms of generated state lose everything.
#[derive(Debug, Clone, Copy)]
enum Case {
    /// One of three lost its disk, and was started alone so many times with --raft.bootstrap=true
    /// before the others reached it.
    Bootstrapped(By, u64),
    /// A cluster of three has run, and one of its servers is generated anew.
    Anew(By, By, u64),
    /// A cluster grew from so many servers to so many. The disk of its first leader is lost, others
    /// go on, and it is generated anew.
    Grown(By, By, u64, u64),
    /// Three servers start for the first time.
    First([By; 3]),
}

const CASES: [Case; 19] = [
    Case::Bootstrapped(Us, 1),
    Case::Bootstrapped(Us, 2),
    Case::Bootstrapped(Us, 3),
    Case::Bootstrapped(Us, 4),
    Case::Bootstrapped(Us, 5),
    Case::Bootstrapped(Us, 6),
    Case::Bootstrapped(Us, 9),
    Case::Anew(Earlier, Us, 1),
    Case::Anew(Earlier, Us, 2),
    Case::Anew(Us, Earlier, 1),
    Case::Anew(Us, Us, 1),
    Case::Grown(Earlier, Us, 1, 3),
    Case::Grown(Earlier, Us, 2, 3),
    Case::Grown(Earlier, Us, 3, 5),
    Case::Grown(Us, Us, 1, 5),
    Case::First([Us; 3]),
    Case::First([Us, Earlier, Earlier]),
    Case::First([Earlier, Us, Us]),
    Case::First([Earlier, Earlier, Us]),
];

fn id(number: u64) -> String {
    format!("n{number}")
}

fn address(number: u64) -> String {
    format!("n{number}.example:50050")
}

fn ids(numbers: impl IntoIterator<Item = u64>) -> Vec<String> {
    numbers.into_iter().map(id).collect()
}

/// Writes the state of server `number` in a new cluster of `count`, of which the first leads.
fn generate(by: By, number: u64, count: u64, dir: &Path) {
    let nodes: Vec<String> = (1..=count).map(address).collect();
    let spec = ClusterSpec::parse(&SpecText::new(
        &nodes.join(","),
        &ids(1..=count).join(","),
        "n1",
    ))
    .unwrap();
    let plan = Plan::new(&spec).with_payload(V3);
    let mut node = plan
        .nodes()
        .find(|node| node.server.id == id(number))
        .unwrap();
    if by == Earlier {
        let term = 1 + count;
        if node.role == Role::Leader {
            let last = node.entries.last_mut().unwrap();
            (last.kind, last.term, last.data) = (LogType::Noop, Term(term), None);
        }
        node.stable
            .iter_mut()
            .take(2)
            .for_each(|(_, value)| *value = term.to_be_bytes().to_vec());
    }
    let (files, dir) = (node.files(4096).unwrap(), dir.join(id(number)));
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join(LOG_FILE), files.log).unwrap();
    fs::write(dir.join(STABLE_FILE), files.stable).unwrap();
}

/// Writes what raft's own bootstrap and so many starts leave on a server that is alone: an election
/// each, and its entry.
fn bootstrap(number: u64, starts: u64, dir: &Path) {
    let member = json!({"suffrage": 0, "id": id(number), "address": address(number)});
    let mut log =
        vec![json!({"index": 1, "term": 1, "type": 5, "configuration": {"servers": [member]}})];
    let entry = |term| json!({"index": term, "term": term, "type": 1, "appended_at": "2026-03-01T10:00:00Z"});
    log.extend((2..=1 + starts).map(entry));
    let term = |key| json!({"key": key, "uint64": 1 + starts});
    let vote =
        json!({"key": "LastVoteCand", "bytes": crate::common::hex(address(number).as_bytes())});
    let node = json!({"dir": dir.join(id(number)), "log": log, "stable": [term("CurrentTerm"), term("LastVoteTerm"), vote]});
    ask(
        &["write"],
        "1.7.3",
        &[json!({"page_size": 4096, "nodes": [node]}).to_string()],
    );
}

/// The numbers of the blocks in a server's log.
fn blocks(server: &Path) -> BTreeSet<u64> {
    let (mut entries, mut found) = (Entries::open(server, Index(0)).unwrap(), BTreeSet::new());
    while let Some(log) = entries.next_log().unwrap() {
        let head = log
            .data
            .as_deref()
            .filter(|_| log.kind == LogType::Command)
            .map(|data| Head::peek(data).unwrap());
        found.extend(head.map(|head| head.number));
    }
    found
}

/// Adds a server to the cluster that runs, as op-conductor does it.
fn add(number: u64) -> Value {
    let params = json!([id(number), address(number), 0]);
    json!({"start": [id(number)], "method": "conductor_addServerAsVoter", "params": params, "apply": 2})
}

impl Case {
    /// What went wrong: acknowledged blocks that are lost, servers that stay apart, another first
    /// leader.
    fn harm(self, oracle: &mut Oracle<'_>) -> Option<Value> {
        let place = temp_dir();
        let (dir, mut acked) = (place.path(), json!([]));
        let mut boot = |count: u64, orders: &[Value]| {
            let made = json!({"servers": ids(1..=count), "acked": acked});
            let booted = oracle
                .ask(&json!({"dir": dir, "boot": made, "orders": orders, "patience": 25}))
                .unwrap();
            acked = booted["acked"].clone();
            booted
        };
        let all = |count| json!({"start": ids(1..=count), "apply": 3});
        let anew = |number, write: &dyn Fn()| {
            fs::remove_dir_all(dir.join(id(number))).unwrap();
            write();
        };
        let booted = match self {
            Case::Bootstrapped(by, starts) => {
                (1..=3).for_each(|number| generate(by, number, 3, dir));
                boot(3, &[all(3)]);
                anew(3, &|| bootstrap(3, starts, dir));
                boot(
                    3,
                    &[all(3), json!({"stop_leader": true, "apply": 5}), all(3)],
                )
            }
            Case::Anew(by, other, number) => {
                (1..=3).for_each(|number| generate(by, number, 3, dir));
                boot(3, &[all(3)]);
                anew(number, &|| generate(other, number, 3, dir));
                boot(3, &[all(3)])
            }
            Case::Grown(by, other, begun, count) => {
                (1..=begun).for_each(|number| generate(by, number, begun, dir));
                boot(
                    count,
                    &[vec![all(begun)], (begun + 1..=count).map(add).collect()].concat(),
                );
                anew(1, &|| generate(other, 1, count, dir));
                boot(
                    count,
                    &[
                        json!({"start": ids(2..=count), "apply": 3}),
                        json!({"start": ["n1"], "apply": 3}),
                    ],
                )
            }
            Case::First(by) => {
                (1..=3)
                    .zip(by)
                    .for_each(|(number, by)| generate(by, number, 3, dir));
                boot(3, &[all(3)])
            }
        };
        let is_first = !matches!(self, Case::First(_)) || booted["first"] == "n1";
        // By the logs: a server that was alone has applied indexes that the cluster's entries
        // replaced, and applies none twice.
        let servers: Vec<PathBuf> = fs::read_dir(dir)
            .unwrap()
            .map(|it| it.unwrap().path())
            .collect();
        let logs: Vec<BTreeSet<u64>> = servers.iter().map(|server| blocks(server)).collect();
        let has_most = |number: &Value| {
            2 * logs
                .iter()
                .filter(|log| log.contains(&number.as_u64().unwrap()))
                .count()
                > logs.len()
        };
        let is_whole =
            booted["acked"].as_array().unwrap().iter().all(has_most) && booted["stuck"] == false;
        (!is_first || !is_whole).then_some(booted)
    }
}

/// Each case, and what went wrong in it.
fn run(cases: &[Case]) -> Vec<(Case, Value)> {
    let (blocks, left, harm) = (
        chain("v3.ssz"),
        Mutex::new(cases.to_vec()),
        Mutex::new(Vec::new()),
    );
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let mut oracle = Oracle::new("1.7.3", &blocks);
                let next = || left.lock().unwrap().pop();
                while let Some(case) = next() {
                    let found = case.harm(&mut oracle).map(|found| (case, found));
                    harm.lock().unwrap().extend(found);
                }
            });
        }
    });
    harm.into_inner().unwrap()
}

#[test]
fn no_acknowledged_block_is_lost_where_other_forms_lose_them() {
    let harm = run(&CASES);
    assert!(harm.is_empty(), "{harm:#?}");
}

/// The negative control: what releases up to 0.3.0 wrote loses blocks in the first case, and the
/// test sees it.
#[test]
fn the_form_to_legacy_plan_loses_blocks_to_a_server_that_was_bootstrapped_anew() {
    assert_eq!(run(&[Case::Bootstrapped(Earlier, 1)]).len(), 1);
}

/// Until the members are known or somebody leads, on a machine under load.
const PATIENCE: Duration = Duration::from_secs(90);

/// Asks until an answer is as wanted.
async fn answers(
    conductors: &Conductors,
    ids: &[&str],
    method: &str,
    params: &Value,
    is: impl Fn(&Value) -> bool,
) {
    let asked = timeout(PATIENCE, async {
        loop {
            for id in ids {
                if conductors
                    .call(id, method, params)
                    .await
                    .is_ok_and(|answer| is(&answer))
                {
                    return;
                }
            }
            sleep(Duration::from_millis(100)).await;
        }
    });
    if asked.await.is_err() {
        panic!(
            "{method} of {ids:?} doesn't come to the wanted answer\n{}",
            conductors.logs().await
        );
    }
}

/// The first case with unmodified op-conductors: s3 loses its disk, keeps --raft.bootstrap=true,
/// and is restarted once more.
#[tokio::test(flavor = "multi_thread")]
async fn an_op_conductor_that_is_bootstrapped_anew_learns_the_members() {
    let _slot = SLOTS.acquire_many(2).await.unwrap();
    docker_answers()
        .await
        .unwrap_or_else(|reason| panic!("{reason}"));
    let site = Site::create().await.unwrap();
    let name = site.name().to_owned();
    let image = Image::of(&"op-conductor:v0.9.4".parse().unwrap(), &|_| ())
        .await
        .unwrap();
    let image = ConductorImage::of(image, &site).await.unwrap();
    let stub = Image::stub(&|_| ()).await.unwrap();
    let (mut conductors, place, ids) = (
        Conductors::new(site),
        tempfile::tempdir().unwrap(),
        ["s1", "s2", "s3"],
    );
    let (state, nodes) = (
        place.path().join("state"),
        ids.map(Conductors::address).join(","),
    );
    let flags = [
        "generate",
        "--nodes",
        &nodes,
        "--server-ids",
        "s1,s2,s3",
        "--initial-leader",
        "s1",
    ];
    let more = [
        "--unsafe-head",
        V3_FILE,
        "--output-dir",
        state.to_str().unwrap(),
    ];
    let (code, _, stderr) = run_command(&[&flags[..], &more].concat());
    assert_eq!(code, 0, "{stderr}");
    for id in ids {
        conductors
            .start_stub(&stub, id, V3, ChainHead::Seeded)
            .await
            .unwrap();
        let flags: &[&str] = if id == "s3" {
            &["--raft.bootstrap=true"]
        } else {
            &[]
        };
        conductors
            .start_on(&image, id, &state.join(id), flags)
            .await
            .unwrap();
    }
    conductors.wait_for_sequencing(PATIENCE).await.unwrap();

    conductors.stop("s3").await.unwrap();
    [LOG_FILE, STABLE_FILE]
        .iter()
        .for_each(|file| fs::remove_file(state.join("s3").join(file)).unwrap());
    conductors.restart("s3").await.unwrap();
    let (members, none) = ("conductor_clusterMembership", json!([]));
    answers(&conductors, &["s3"], members, &none, |answer| {
        answer["servers"].is_array()
    })
    .await;
    conductors.stop("s3").await.unwrap();
    conductors.restart("s3").await.unwrap();
    answers(&conductors, &["s3"], members, &none, |answer| {
        answer["servers"].as_array().is_some_and(|it| it.len() == 3)
    })
    .await;

    // The leader is restarted, too: what is confirmed meanwhile is on all three afterwards.
    conductors.stop("s1").await.unwrap();
    let block = Envelope::decode(V3).unwrap().child().unwrap();
    let params = json!([block.to_json().unwrap()]);
    answers(
        &conductors,
        &["s2", "s3"],
        "conductor_commitUnsafePayload",
        &params,
        |_| true,
    )
    .await;
    conductors.restart("s1").await.unwrap();
    for id in ids {
        until(&conductors, id, |node| {
            node.head.is_some_and(|stored| stored.head == block.head())
        })
        .await;
    }
    conductors.end().await.unwrap();
    nothing_left(&name);
}
