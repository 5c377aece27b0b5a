use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::host::Processes;
use crate::status::METHODS;

/// Nobody who answers is late on a busy machine.
const LONG: Duration = Duration::from_secs(600);
const LIMITS: Limits = Limits {
    each: LONG,
    patient: LONG,
    takeover: Duration::ZERO,
    files: LONG,
};

/// Servers at addresses of their own, which answer as op-conductor does, and note what they are
/// asked.
struct World {
    proc: TempDir,
    network: String,
    state: Arc<Mutex<State>>,
}

struct State {
    ids: Vec<String>,
    calls: Vec<String>,
    leader: Option<usize>,
    is_paused: bool,
    sequences: bool,
    /// Whether blocks are made.
    rises: bool,
    block_seconds: i64,
    hangs: bool,
    /// Time that the leader takes for an answer.
    delay: Duration,
    /// Seconds that all clocks there are wrong by.
    clock: i64,
}

impl State {
    fn answer(&self, server: usize, network: &str, method: &str) -> Value {
        let now = jiff::Timestamp::now().as_second() + self.clock;
        let made = if self.rises {
            now - now % self.block_seconds
        } else {
            1_000_000
        };
        let is_leader = self.leader == Some(server);
        let address = |at: usize| format!("{network}.{}:50050", at + 1);
        let servers = self
            .ids
            .iter()
            .enumerate()
            .map(|(at, id)| json!({"id": id, "addr": address(at), "suffrage": 0}));
        let result = match method {
            "conductor_leader" => json!(is_leader),
            "conductor_leaderWithID" => self.leader.map_or(
                json!({"id": ""}),
                |at| json!({"id": self.ids[at], "addr": address(at)}),
            ),
            "conductor_clusterMembership" => {
                json!({"servers": servers.collect::<Vec<_>>(), "version": 1})
            }
            "conductor_paused" => json!(self.is_paused),
            "conductor_stopped" | "conductor_leaderOverridden" => json!(false),
            "conductor_sequencerHealthy" => json!(true),
            _ if !is_leader => {
                return json!({"error": {"code": -32000, "message": "refusing to proxy request to non-leader sequencer"}});
            }
            "admin_sequencerActive" => json!(self.sequences),
            "optimism_syncStatus" => {
                json!({"unsafe_l2": {"number": made, "hash": "0xab", "timestamp": made}})
            }
            "optimism_rollupConfig" => {
                json!({"block_time": self.block_seconds, "genesis": {"l2": {"hash": "0x1"}}})
            }
            _ => json!({}),
        };
        json!({"result": result})
    }
}

impl World {
    /// The first server runs on this machine, and its op-conductor is the process 7.
    fn new(ids: &[&str], change: impl FnOnce(&mut State)) -> World {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let id = std::process::id();
        let network = format!(
            "127.{}.{}",
            60 + id % 100,
            NEXT.fetch_add(1, Ordering::Relaxed)
        );
        let mut state = State {
            ids: ids.iter().map(|id| (*id).to_owned()).collect(),
            calls: Vec::new(),
            leader: Some(1),
            is_paused: false,
            sequences: true,
            rises: true,
            block_seconds: 1,
            hangs: false,
            delay: Duration::ZERO,
            clock: 0,
        };
        change(&mut state);
        let world = World {
            proc: tempfile::tempdir().unwrap(),
            network,
            state: Arc::new(Mutex::new(state)),
        };
        (0..ids.len().min(3)).for_each(|server| world.listen(server));
        let rpc = format!("--rpc.addr={}.1", world.network);
        let state = world.proc.path().join("state");
        let id = format!("--raft.server.id={}", ids[0]);
        let words = [
            "op-conductor",
            &id,
            &rpc,
            "--rpc.port=8547",
            "--raft.storage.dir",
            state.to_str().unwrap(),
        ];
        let process = world.proc.path().join("7");
        fs::create_dir_all(state.join(ids[0])).unwrap();
        for name in ["fd", "net"] {
            fs::create_dir_all(process.join(name)).unwrap();
        }
        fs::write(process.join("comm"), "op-conductor\n").unwrap();
        fs::write(
            process.join("cmdline"),
            words.map(|word| format!("{word}\0")).concat(),
        )
        .unwrap();
        fs::write(
            process.join("net/tcp"),
            "  0: 0100007F:2163 00000000:0000 0A 0:0 00:0 0 0 0 55 1\n",
        )
        .unwrap();
        symlink("socket:[55]", process.join("fd/3")).unwrap();
        symlink("7", world.proc.path().join("self")).unwrap();
        world
    }

    fn listen(&self, server: usize) {
        let address = format!("{}.{}", self.network, server + 1);
        let raft = TcpListener::bind((address.as_str(), 50050)).unwrap();
        let rpc = TcpListener::bind((address.as_str(), 8547)).unwrap();
        let (state, network) = (Arc::clone(&self.state), self.network.clone());
        std::thread::spawn(move || raft.incoming().for_each(drop));
        std::thread::spawn(move || {
            for stream in rpc.incoming().flatten() {
                let (state, network) = (Arc::clone(&state), network.clone());
                std::thread::spawn(move || reply(stream, &state, server, &network));
            }
        });
    }

    fn answer_within(&self, limits: Limits) -> Answer {
        let processes = Processes::from_proc_root(self.proc.path());
        let mut answers = here(
            &processes.running_conductors(),
            processes.own_netns_id(),
            limits,
        );
        let calls = &self.state.lock().unwrap().calls;
        assert!(
            !calls.is_empty()
                && calls
                    .iter()
                    .all(|call| METHODS.concat().contains(&call.as_str())),
            "{calls:?}"
        );
        assert_eq!(answers.len(), 1);
        let answer = answers.remove(0);
        assert_fits(&answer);
        answer
    }

    fn answer(&self) -> Answer {
        self.answer_within(LIMITS)
    }
}

fn reply(mut stream: TcpStream, state: &Mutex<State>, server: usize, network: &str) {
    let (mut request, mut buffer) = (Vec::new(), [0; 4096]);
    let questions: Vec<Value> = loop {
        let Ok(len @ 1..) = stream.read(&mut buffer) else {
            return;
        };
        request.extend_from_slice(&buffer[..len]);
        let body = request
            .windows(4)
            .position(|bytes| bytes == b"\r\n\r\n")
            .map(|at| &request[at + 4..]);
        if let Some(questions) = body.and_then(|body| serde_json::from_slice(body).ok()) {
            break questions;
        }
    };
    let mut state = state.lock().unwrap();
    let mut answers = Vec::new();
    for question in questions {
        let method = question["method"].as_str().unwrap();
        state.calls.push(method.to_owned());
        let mut answer = state.answer(server, network, method);
        answer["id"] = question["id"].clone();
        answers.push(answer);
    }
    let now = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(state.clock);
    let (is_silent, delay) = (
        state.hangs,
        if state.leader == Some(server) {
            state.delay
        } else {
            Duration::ZERO
        },
    );
    drop(state);
    std::thread::sleep(delay);
    if is_silent {
        // Until who asked has given up.
        _ = stream.read(&mut buffer);
        return;
    }
    let date = jiff::fmt::rfc2822::DateTimePrinter::new()
        .timestamp_to_rfc9110_string(&now)
        .unwrap();
    let body = Value::from(answers).to_string();
    let head = format!(
        "HTTP/1.1 200 OK\r\nDate: {date}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    _ = stream.write_all((head + &body).as_bytes());
}

/// At most 15 lines of 80 columns, and a shell takes the command. Only a command for many servers
/// may need more lines.
fn assert_fits(answer: &Answer) {
    let text = &answer.text;
    let command = answer
        .step
        .as_ref()
        .map(|step| step.command_lines(2))
        .unwrap_or_default();
    let has_many_servers = answer
        .live
        .as_ref()
        .is_some_and(|live| live.members.len() > 7);
    let extra_lines = if has_many_servers {
        command.lines().count()
    } else {
        0
    };
    assert!(
        text.lines().count() <= 15 + extra_lines
            && text.lines().all(|line| line.chars().count() <= 80),
        "{text}"
    );
    let output = Command::new("sh").args(["-nc", &command]).output().unwrap();
    assert!(
        output.status.success() && text.contains(&command),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn all_is_well() {
    let world = World::new(&["n1", "n2", "n3"], |_| {});
    let answer = world.answer();
    let text = answer
        .text
        .replace(|letter: char| letter.is_ascii_digit(), "1")
        .replace("1111111111", "N");
    let expected = "The chain goes on: n1 leader_guard, block N.\nOne more server may fail.\n\n* \
                    n1  follows\n  n1  leads\n  n1  follows\n";
    assert_eq!((text.as_str(), answer.verdict), (expected, Verdict::Passed));
}

#[test]
fn clocks_that_are_wrong_give_no_alarm() {
    for clock in [-10, 10] {
        let world = World::new(&["n1", "n2", "n3"], |state| state.clock = clock);
        let answer = world.answer();
        assert_eq!(answer.verdict, Verdict::Passed, "{}", answer.text);
    }
}

#[test]
fn slow_blocks_and_a_slow_leader_give_no_alarm() {
    let slow = World::new(&["n1", "n2", "n3"], |state| state.block_seconds = 6).answer();
    // It misses the first look.
    let late = World::new(&["n1", "n2", "n3"], |state| {
        state.delay = Duration::from_millis(600);
    });
    let late = late.answer_within(Limits {
        each: Duration::from_millis(500),
        takeover: LONG,
        ..LIMITS
    });
    assert_eq!(
        [slow.verdict, late.verdict],
        [Verdict::Passed; 2],
        "{}{}",
        slow.text,
        late.text
    );
}

#[test]
fn only_a_refused_connection_means_that_a_server_does_not_run() {
    // The fourth and fifth have an address, and nobody listens there.
    let world = World::new(&["n1", "n2", "n3", "n4", "n5"], |_| {});
    let answer = world.answer();
    assert!(
        answer.text.contains("  n4  doesn't run\n")
            && answer.text.contains("Start op-conductor on n4 ("),
        "{}",
        answer.text
    );
    assert!(
        answer
            .text
            .contains("One more loss stops it: 3 of 5 servers run, 3 are needed."),
        "{}",
        answer.text
    );
    assert_eq!(answer.verdict, Verdict::Failed);
}

#[test]
fn a_chain_that_stands_still_names_what_wakes_it_behind_its_condition() {
    let world = World::new(&["n1", "n2", "n3"], |state| {
        (state.is_paused, state.sequences, state.rises) = (true, false, false);
    });
    let answer = world.answer();
    assert!(
        answer
            .text
            .starts_with("THE CHAIN STANDS STILL at block 1000000 for "),
        "{}",
        answer.text
    );
    let step = serde_json::to_value(&answer.step).unwrap();
    assert_eq!(step["action"], "resume_conductors");
    assert_eq!(step["only_if"]["condition_id"], "no_other_sequencer");
    assert_eq!(
        (&step["command"], answer.verdict),
        (&Value::Null, Verdict::Failed)
    );
    assert!(
        step["text"]
            .as_str()
            .unwrap()
            .contains("If no other sequencer makes blocks for this chain"),
        "{step}"
    );
    assert!(
        step["only_if"]["command"]
            .as_str()
            .unwrap()
            .contains("\"conductor_resume\""),
        "{step}"
    );
}

#[test]
fn a_sequencer_elsewhere_is_left_alone() {
    let world = World::new(&["n1", "n2", "n3"], |state| {
        (state.is_paused, state.sequences) = (true, false);
    });
    let answer = world.answer();
    assert!(
        answer.text.contains("but not by this cluster") && !answer.text.contains("resume"),
        "{}",
        answer.text
    );
}

#[test]
fn silence_proves_nothing_and_is_asked_three_times_at_most() {
    let world = World::new(&["n1", "n2", "n3"], |state| state.hangs = true);
    let short = Duration::from_millis(100);
    let answer = world.answer_within(Limits {
        each: short,
        patient: short,
        takeover: Duration::ZERO,
        files: LONG,
    });
    assert_eq!(answer.verdict, Verdict::Inconclusive, "{}", answer.text);
    let calls = world
        .state
        .lock()
        .unwrap()
        .calls
        .iter()
        .filter(|call| *call == "conductor_leader")
        .count();
    assert!(calls <= 1 + 3 * 3, "{calls} exchanges");
}

#[test]
fn many_servers_with_long_names_have_room() {
    let ids: Vec<String> = (0..30)
        .map(|at| format!("{at:02}'{}", "x".repeat(57)))
        .collect();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let paused =
        |state: &mut State| (state.is_paused, state.sequences, state.rises) = (true, false, false);
    World::new(&ids, |_| {}).answer();
    World::new(&ids, paused).answer();
    World::new(&ids[..3], paused).answer();
}

#[test]
fn a_cluster_whose_check_panics_is_inconclusive() {
    let answers = answer_each(&["state/n1"], ToString::to_string, |_| {
        panic!("a bug in the check")
    });
    let verdicts: Vec<_> = answers
        .iter()
        .map(|answer| (answer.name.as_str(), answer.verdict))
        .collect();
    assert_eq!(verdicts, [("state/n1", Verdict::Inconclusive)]);
}
