//! Broken clusters, mended by following the next steps of `verify` exactly. Then they boot for
//! real: a leader commits, every member follows it, and it has everything that a quorum had.
//! ADVICE_CLUSTERS and CLUSTER_SEED in the environment run more random ones, or others; ADVICE_KEEP
//! names a directory for those that were not mended.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use op_conductor_init::state::{Depth, Node, StateDir};
use op_conductor_init::verify::{Advice, verify};
use serde_json::{Value, json};

use crate::cluster_histories::{Oracle, chain, copy};
use crate::common::number;

/// How often the advice may send people back to `verify`.
const MOST_ROUNDS: usize = 4;

/// One way to break a cluster of three.
struct Case {
    what: &'static str,
    /// What the oracle does to the disks.
    damage: &'static str,
    /// What happens to them after that.
    change: fn(&Path),
    payload: &'static str,
    /// The value of `--for`.
    release: Option<&'static str>,
    /// Whether the first advice is the right kind.
    is_expected: fn(&Advice) -> bool,
}

const CASE: Case = Case {
    what: "",
    damage: "nothing",
    change: |_| {},
    payload: "v3.ssz",
    release: None,
    is_expected: |advice| matches!(advice, Advice::AddAgain { .. }),
};

fn needs_no_repair(advice: &Advice) -> bool {
    matches!(advice, Advice::Nothing { .. } | Advice::ReadWarnings { .. })
}

fn needs_recovery(advice: &Advice) -> bool {
    matches!(
        advice,
        Advice::Recover {
            may_run_elsewhere: false,
            ..
        }
    )
}

const CASES: [Case; 12] = [
    Case {
        what: "nothing happened",
        is_expected: needs_no_repair,
        ..CASE
    },
    Case {
        what: "one flipped bit in one of three",
        change: |state| flip_a_bit(&state.join("n2/raft-log.db")),
        ..CASE
    },
    Case {
        what: "one wiped",
        damage: "wiped",
        is_expected: needs_no_repair,
        ..CASE
    },
    Case {
        what: "quorum lost",
        change: empty_two,
        is_expected: needs_recovery,
        ..CASE
    },
    Case {
        what: "sole survivor",
        damage: "wiped many",
        is_expected: |advice| matches!(advice, Advice::Alone { .. }),
        ..CASE
    },
    Case {
        what: "stores exchanged",
        damage: "files exchanged",
        is_expected: |advice| matches!(advice, Advice::Exchange { .. }),
        ..CASE
    },
    Case {
        what: "one set back",
        damage: "older image",
        is_expected: |_| true,
        ..CASE
    },
    Case {
        what: "two set back",
        damage: "older images of many",
        is_expected: needs_recovery,
        ..CASE
    },
    Case {
        what: "a removed member campaigns",
        damage: "removed while away",
        is_expected: |advice| matches!(advice, Advice::ReadWarnings { .. }),
        ..CASE
    },
    // It starts as it is, unless it had led.
    Case {
        what: "one generated again",
        damage: "regenerated",
        is_expected: |_| true,
        ..CASE
    },
    Case {
        what: "half replaced",
        change: replace_by_half,
        is_expected: |advice| matches!(advice, Advice::Settle { .. }),
        ..CASE
    },
    Case {
        what: "a release that can't read the head",
        payload: "v4.ssz",
        release: Some("v0.1.0-rc.1"),
        is_expected: |advice| matches!(advice, Advice::OtherRelease { .. }),
        ..CASE
    },
];

/// Changes one bit that matters: in the header of the first page that is in use.
fn flip_a_bit(file: &Path) {
    let sound = fs::read(file).unwrap();
    for page in 2..sound.len() / 4096 {
        let mut changed = sound.clone();
        changed[page * 4096 + 8] ^= 1;
        fs::write(file, changed).unwrap();
        if !op_conductor_init::bolt::check(fs::File::open(file).unwrap())
            .unwrap()
            .problems
            .is_empty()
        {
            return;
        }
    }
    panic!("no page is in use");
}

fn empty_two(state: &Path) {
    for id in ["n1", "n3"] {
        fs::write(state.join(id).join("raft-log.db"), "").unwrap();
    }
}

/// What a journal has of a directory: its inode, how many files and bytes there are, and when the
/// newest was written.
fn identity(path: &Path) -> Value {
    fn add(path: &Path, total: &mut (u64, u64, i64)) {
        let metadata = fs::metadata(path).unwrap();
        total.0 += 1;
        if metadata.is_dir() {
            fs::read_dir(path)
                .unwrap()
                .for_each(|entry| add(&entry.unwrap().path(), total));
        } else {
            total.1 += metadata.len();
            total.2 = total
                .2
                .max(metadata.mtime() * 1_000_000_000 + metadata.mtime_nsec());
        }
    }
    let mut total = (0, 0, 0);
    add(path, &mut total);
    let inode = fs::metadata(path).unwrap().ino();
    json!({"inode": inode, "file_count": total.0, "total_len": total.1, "written_ns": total.2})
}

/// As a replacement of n1 and n2 by copies leaves them when the machine stops after the first of
/// two swaps.
fn replace_by_half(state: &Path) {
    let stage = state.join(".op-conductor-init-half");
    let [new, old] = ["new", "old"].map(|name| stage.join(name));
    [&new, &old]
        .iter()
        .for_each(|directory| fs::create_dir_all(directory).unwrap());
    fs::set_permissions(&stage, fs::Permissions::from_mode(0o700)).unwrap();
    let mut entries = Vec::new();
    for id in ["n1", "n2"] {
        let (here, copy) = (state.join(id), new.join(id));
        assert!(
            Command::new("cp")
                .arg("-a")
                .args([&here, &copy])
                .status()
                .unwrap()
                .success()
        );
        entries.push(json!({"name": id, "new": identity(&copy), "old": identity(&here)}));
    }
    fs::rename(state.join("n1"), old.join("n1")).unwrap();
    fs::rename(new.join("n1"), state.join("n1")).unwrap();
    let journal = json!({"version": 1, "replaced": ".replaced-1", "entries": entries});
    fs::write(stage.join("journal.json"), journal.to_string()).unwrap();
}

/// The number of the highest block on a disk.
fn head(state: &Path, id: &str) -> Option<u64> {
    let node = Node::read(StateDir::new(state.join(id)), Depth::Content, &mut |_| {}).ok()?;
    node.known_log()?;
    Some(node.head?.head.number)
}

/// What a quorum of three has by their disks, or the best of fewer.
fn expected_head(state: &Path) -> u64 {
    let mut heads: Vec<u64> = ["n1", "n2", "n3"]
        .into_iter()
        .filter_map(|id| head(state, id))
        .collect();
    heads.sort_unstable_by(|a, b| b.cmp(a));
    heads.get(1).or(heads.first()).copied().unwrap_or(0)
}

/// A shell's command, with the built program on its path.
fn shell(dir: &Path, command: &str) -> (bool, Vec<u8>, String) {
    let program = Path::new(env!("CARGO_BIN_EXE_op-conductor-init"))
        .parent()
        .unwrap();
    let path = format!("{}:/usr/bin:/bin", program.display());
    let output = Command::new("sh")
        .args(["-c", command])
        .current_dir(dir)
        .env_clear()
        .env("PATH", path)
        .output()
        .unwrap();
    (
        output.status.success(),
        output.stdout,
        String::from_utf8_lossy(&output.stderr).into_owned(),
    )
}

/// Somebody who does what `verify` says, and knows only whether the servers that aren't here run,
/// each server's address, and the newest block of the execution clients, which is in head.ssz.
struct Follower<'a> {
    dir: &'a Path,
    others_run: bool,
    /// For the running cluster.
    orders: Vec<Value>,
    /// Each advice.
    said: Vec<Value>,
}

impl Follower<'_> {
    fn holds(&self, condition: &str) -> bool {
        if let Some((first, second)) = condition.split_once(", and ") {
            return self.holds(first) && self.holds(second);
        }
        match condition {
            "all servers belong to one chain" => true,
            _ if condition.ends_with("or can be started") => self.others_run,
            _ => condition.ends_with(" lost") && !self.others_run,
        }
    }

    /// Does what the advice of this call says on this machine.
    fn follow(&mut self, verify: &str) -> Result<(), String> {
        let mut next = Some(verify.to_owned());
        while let Some(verify) = next.take() {
            if self.said.len() == MOST_ROUNDS {
                return Err("it goes round in circles".to_owned());
            }
            let (_, answer, stderr) = shell(self.dir, &format!("{verify} --format json"));
            let report: Value = serde_json::from_slice(&answer).map_err(|_| stderr)?;
            let steps = match report["error"]["hint"].as_str() {
                // The operator knows the id of the server whose directory was checked.
                Some(hint) => {
                    of_hint(&hint.replace("SERVER_ID", verify.rsplit('/').next().unwrap()))
                }
                None => report["what_to_do"]["steps"]
                    .as_array()
                    .ok_or(report["error"].to_string())?
                    .clone(),
            };
            self.said
                .push(json!({"situation": report["what_to_do"]["situation"], "steps": steps}));
            let mut unapplied = None;
            for step in &steps {
                let does = if step["only_if"].is_null() {
                    step
                } else {
                    &step["only_if"]
                };
                if does["condition"]
                    .as_str()
                    .is_some_and(|condition| !self.holds(condition))
                {
                    continue;
                }
                match does["command"].as_str().map(filled_in) {
                    // Whether the others run is known, and where the clients are.
                    Some(look) if look.contains("-init verify ") => {
                        next = Some(look)
                            .filter(|it| !it.contains("http") && !it.contains("head.ssz"));
                    }
                    Some(status) if status.ends_with("-init status") => {}
                    Some(plan) if plan.contains(" recover plan ") => {
                        unapplied = Some(self.plan(&plan)?)
                    }
                    Some(command) => {
                        unapplied = unapplied.filter(|_| !command.contains(" recover apply "));
                        self.run(&command)?;
                    }
                    None => {}
                }
                self.orders
                    .extend(does.get("start").map(|ids| json!({ "start": ids })));
                if let Some(mut call) = does.get("rpc").cloned() {
                    let address = json!(address(call["params"][0].as_str().unwrap()));
                    let is_open = |it: &&mut Value| *it == "ADDRESS" || *it == "HOST:PORT";
                    call["params"]
                        .get_mut(1)
                        .filter(is_open)
                        .into_iter()
                        .for_each(|it| *it = address.clone());
                    self.orders.push(call);
                }
            }
            // As the answer of the plan says.
            unapplied.map_or(Ok(()), |file| {
                self.run(&format!(
                    "op-conductor-init recover apply {file} --state-dir state"
                ))
            })?;
        }
        Ok(())
    }

    fn run(&self, command: &str) -> Result<(), String> {
        // Exit status 1 of `salvage` says that something is lost.
        let rest = if command.contains("-init salvage ") {
            " || [ $? = 1 ]"
        } else {
            ""
        };
        let (is_done, _, stderr) = shell(self.dir, &format!("{command}{rest}"));
        if is_done {
            Ok(())
        } else {
            Err(format!("{command}: {stderr}"))
        }
    }

    /// Makes a plan, and accepts each risk that its answer names; its file.
    fn plan(&self, command: &str) -> Result<String, String> {
        let (is_done, answer, stderr) = shell(self.dir, &format!("{command} --format json"));
        if !is_done {
            let seen: Value = serde_json::from_slice(&answer).map_err(|_| stderr.clone())?;
            let ids = seen["refused_by"]
                .as_array()
                .ok_or(format!("{command}: {stderr}"))?;
            self.run(&ids.iter().fold(command.to_owned(), |all, id| {
                format!("{all} --allow {}", id.as_str().unwrap())
            }))?;
        }
        Ok(command
            .split(" --output ")
            .nth(1)
            .unwrap()
            .split(' ')
            .next()
            .unwrap()
            .to_owned())
    }
}

fn address(id: &str) -> String {
    format!("{id}.example:50050")
}

fn filled_in(command: &str) -> String {
    let word = |word: &str| {
        word.strip_suffix("=HOST:PORT")
            .map_or(word.to_owned(), |id| format!("{id}={}", address(id)))
    };
    command
        .replace("--execution-rpc URL", "--unsafe-head head.ssz")
        .split(' ')
        .map(word)
        .collect::<Vec<_>>()
        .join(" ")
}

/// The steps in the words of a failure: its calls, and the start between them.
fn of_hint(hint: &str) -> Vec<Value> {
    let call =
        |part: &str| serde_json::from_str::<Value>(part.split('\'').next().unwrap()).unwrap();
    let calls: Vec<Value> = hint.split("-d '").skip(1).map(call).collect();
    let [remove, add] = calls.as_slice() else {
        return Vec::new();
    };
    vec![
        json!({ "rpc": remove }),
        json!({ "start": [add["params"][0]] }),
        json!({ "rpc": add }),
    ]
}

/// The servers that have a directory.
fn present(state: &Path, made: &Value) -> Vec<String> {
    let ids = made["servers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|id| id.as_str().unwrap().to_owned());
    ids.filter(|id| state.join(id).exists()).collect()
}

fn mends(number: usize, case: &Case, blocks: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let state: PathBuf = dir.path().join("state");
    let mut oracle = Oracle::new("1.7.3", blocks);
    let job = json!({"dir": state, "seed": number, "servers": 3, "damage": case.damage});
    let made = oracle.history(&job);
    (case.change)(&state);
    let expected = expected_head(&state);
    let advice = verify(&state, case.release.map(|name| name.parse().unwrap()), &())
        .unwrap()
        .advice();
    assert!((case.is_expected)(&advice), "{}: {advice:?}", case.what);
    let flags = case
        .release
        .map(|name| format!("--for {name}"))
        .unwrap_or_default();
    let mut it = Follower {
        dir: dir.path(),
        others_run: false,
        orders: Vec::new(),
        said: Vec::new(),
    };
    let followed = it.follow(&format!(
        "op-conductor-init verify --state-dir state {flags}"
    ));
    let Follower {
        mut orders, said, ..
    } = it;
    assert!(followed.is_ok(), "{}: {followed:?}, {said:#?}", case.what);
    orders.push(json!({ "start": present(&state, &made) }));
    let booted = oracle.ask(&json!({"dir": state, "boot": made, "orders": orders}));
    let booted = booted.unwrap_or_else(|| panic!("{}: crashed", case.what));
    let says = format!("{}: {booted:#}, {orders:?}, {made:#}", case.what);
    assert_eq!(booted["refused"], json!({}), "{says}");
    assert_eq!(booted["stuck"], false, "{says}");
    assert_eq!(booted["apart"], json!([]), "{says}");
    assert!(
        booted["head"].as_u64().unwrap() >= expected,
        "{expected}: {says}"
    );
    assert!(expected > 0, "{says}");
}

#[test]
fn advice_followed_to_the_letter_ends_with_a_cluster_that_has_what_a_quorum_had() {
    let chains = ["v3.ssz", "v4.ssz"].map(|payload| (payload, chain(payload)));
    std::thread::scope(|scope| {
        for (number, case) in CASES.iter().enumerate() {
            let (_, blocks) = chains
                .iter()
                .find(|(payload, _)| *payload == case.payload)
                .unwrap();
            scope.spawn(move || mends(number, case, blocks));
        }
    });
}

/// What can happen to the disk of one server.
const OF_ONE: [&str; 10] = [
    "nothing",
    "older image",
    "wiped",
    "regenerated",
    "log of another",
    "stable store of another",
    "files exchanged",
    "snapshots of another time",
    "snapshots lost",
    "the term edited",
];

/// The first of two faults. Each makes the advice rely on servers other than its victim.
const FIRST_FAULTS: [&str; 4] = [
    "another address",
    "regenerated",
    "peers.json on some",
    "peers.json",
];

/// How a random cluster is broken, and what `verify` sees of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scenario {
    /// All servers are stopped, and `verify` sees every directory that is left.
    AllStopped,
    /// `verify` sees one server, while the others have a leader.
    OthersRun,
    /// As `AllStopped`, but one server's log is also truncated, or its directory is gone.
    TwoFaults,
}

/// Breaks a random cluster, repairs it as `verify` says, and boots it. It must elect a leader, and
/// continue at the newest acknowledged block that any disk had. Returns `None` for a history that
/// does not fit the scenario.
fn random(
    oracle: &mut Oracle<'_>,
    blocks: &[u8],
    seed: u64,
    scenario: Scenario,
) -> Option<Result<(), String>> {
    let others_run = scenario == Scenario::OthersRun;
    let shared = Path::new("/dev/shm");
    let dir = if shared.is_dir() {
        tempfile::tempdir_in(shared)
    } else {
        tempfile::tempdir()
    }
    .unwrap();
    let (state, number) = (dir.path().join("state"), usize::try_from(seed).unwrap());
    let damage = match scenario {
        Scenario::AllStopped => "",
        Scenario::OthersRun => OF_ONE[number % OF_ONE.len()],
        Scenario::TwoFaults => FIRST_FAULTS[number % FIRST_FAULTS.len()],
    };
    let made = oracle.history(&json!({"dir": state, "seed": seed, "damage": damage}));
    let mut ids = present(&state, &made);
    let victim = made["victims"]
        .as_array()
        .unwrap()
        .last()
        .and_then(Value::as_str)
        .filter(|_| others_run);
    let one = victim
        .or_else(|| Some(ids.get(number / 3 % ids.len().max(1))?))?
        .to_owned();
    let log = state.join(&one).join("raft-log.db");
    match number % 9 {
        _ if !log.exists() || made["damage"] == "files exchanged" => {}
        0..3 if scenario == Scenario::TwoFaults => fs::remove_dir_all(state.join(&one)).unwrap(),
        _ if scenario == Scenario::TwoFaults => {
            fs::File::options()
                .write(true)
                .open(log)
                .unwrap()
                .set_len(9000)
                .unwrap();
        }
        0 => flip_a_bit(&log),
        3 => fs::write(log, "").unwrap(),
        6 => fs::remove_file(log.with_file_name("raft-stable.db")).unwrap(),
        _ => {}
    }
    let acked = made["acked"].as_array().unwrap().last()?.as_u64()?;
    let expected = ids
        .iter()
        .filter_map(|id| head(&state, id))
        .max()?
        .min(acked);
    // All blocks have one length, which is before each.
    let len = 4 + u32::from_be_bytes(blocks[..4].try_into().unwrap()) as usize;
    fs::write(
        dir.path().join("head.ssz"),
        &blocks
            .chunks(len)
            .nth(usize::try_from(acked).unwrap() - 1)
            .unwrap()[4..],
    )
    .unwrap();
    // Each boot is of a copy.
    let mut boot = |orders: &[Value], patience: u32| {
        let booted = tempfile::tempdir_in(dir.path()).unwrap();
        copy(&state, &booted.path().join("state"));
        oracle.ask(&json!({"dir": booted.path().join("state"), "boot": made, "orders": orders, "patience": patience}))
    };
    let mut it = Follower {
        dir: dir.path(),
        others_run,
        orders: Vec::new(),
        said: Vec::new(),
    };
    if others_run {
        ids.retain(|id| *id != one);
        it.orders.push(json!({"start": ids, "lead": true}));
        boot(&it.orders, 0).filter(|booted| booted["stuck"] == false && !ids.is_empty())?;
        fs::create_dir_all(state.join(&one)).unwrap();
    }
    let place = if others_run {
        format!("state/{one}")
    } else {
        "state".to_owned()
    };
    let followed = it.follow(&format!("op-conductor-init verify --state-dir {place}"));
    it.orders.push(json!({ "start": present(&state, &made) }));
    let lives = |booted: &Value| {
        booted["stuck"] == false
            && booted["refused"] == json!({})
            && booted["head"].as_u64() >= Some(expected)
    };
    // On a busy machine a leader may only be late.
    let outcome = followed.and_then(|()| {
        match boot(&it.orders, 0)
            .filter(lives)
            .or_else(|| boot(&it.orders, 12))
        {
            Some(booted) if lives(&booted) => Ok(()),
            Some(booted) => Err(format!(
                "block {} of {expected}, stuck: {}, refused: {}",
                booted["head"], booted["stuck"], booted["refused"]
            )),
            None => Err("a call or a server failed".to_owned()),
        }
    });
    let kept = std::env::var_os("ADVICE_KEEP").filter(|_| outcome.is_err());
    kept.into_iter().for_each(|to| {
        copy(
            dir.path(),
            &Path::new(&to).join(format!("{seed}-{scenario:?}")),
        )
    });
    Some(outcome.map_err(|error| {
        format!(
            "{seed} ({}, {one}): {error}\n  {}",
            made["damage"],
            json!(it.said)
        )
    }))
}

#[test]
fn advice_followed_by_a_program_mends_random_clusters() {
    repairs_random_clusters(&[Scenario::AllStopped, Scenario::OthersRun]);
}

#[test]
fn advice_repairs_random_clusters_with_two_faults() {
    repairs_random_clusters(&[Scenario::TwoFaults]);
}

fn repairs_random_clusters(scenarios: &[Scenario]) {
    let (count, blocks) = (
        usize::try_from(number("ADVICE_CLUSTERS", 30)).unwrap(),
        chain("v3.ssz"),
    );
    let (failed, bytes) = (Mutex::new(Vec::new()), fs::read(&blocks).unwrap());
    for &scenario in scenarios {
        let (seed, outcomes) = (
            AtomicU64::new(number("CLUSTER_SEED", 0)),
            Mutex::new(Vec::new()),
        );
        let work = || {
            let mut oracle = Oracle::new("1.7.3", &blocks);
            while outcomes.lock().unwrap().len() < count {
                let seed = seed.fetch_add(1, Ordering::Relaxed);
                let outcome = random(&mut oracle, &bytes, seed, scenario);
                // Timers make another history of one seed each time, and a few of all histories
                // aren't mended (docs/development/differential-testing.md).
                if matches!(outcome, Some(Err(_)))
                    && matches!(random(&mut oracle, &bytes, seed, scenario), Some(Err(_)))
                {
                    failed.lock().unwrap().push((seed, scenario));
                }
                outcomes.lock().unwrap().extend(outcome);
            }
        };
        // Most of it is waiting for timers.
        std::thread::scope(|scope| (0..6).for_each(|_| _ = scope.spawn(work)));
        let outcomes = outcomes.into_inner().unwrap();
        let (count, errors) = (
            outcomes.len(),
            outcomes
                .into_iter()
                .filter_map(Result::err)
                .collect::<Vec<_>>(),
        );
        println!(
            "{scenario:?}: {} of {count} live\n{}",
            count - errors.len(),
            errors.join("\n")
        );
        assert!(errors.len() * 10 <= count, "too many were not mended");
    }
    assert_eq!(
        failed.into_inner().unwrap(),
        [],
        "these seeds were not mended twice"
    );
}
