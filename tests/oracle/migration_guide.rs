//! docs/guides/migrate-to-ha.md and docs/guides/operations.md: their commands, taken out of the
//! pages and run on real programs, from one sequencer to three, back, and there again; then what
//! people do most with three.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::common::{SLOTS, number};
use crate::devnet::{Devnet, PATIENCE, ask, wait_for};

/// What a reader types in place of a program that runs for long: noted here, and started when the
/// commands have ended.
const SHIM: &str =
    "#!/bin/sh\n{ printf '%s\\t' \"$HOST\" \"${0##*/}\" \"$@\"; echo; } >>\"$STARTED\"\n";

/// A code block of a guide. The paragraph before the block names the servers to run it on, as in
/// `**on seq-1**`, and the expected output after the words "the response contains".
pub(crate) struct Block<'a> {
    pub commands: &'a str,
    answer: Option<&'a str>,
    /// The servers, counted from 0, on which they are typed; none if it is all the same.
    on: Vec<usize>,
}

/// The blocks of the sections with these titles.
pub(crate) fn blocks<'a>(page: &'a str, title: &str) -> Vec<Block<'a>> {
    // What stands before the first title has none.
    let section = page
        .split("\n## ")
        .find(|section| section.starts_with(title))
        .unwrap();
    let parts: Vec<&str> = section.split("```").collect();
    let block = |pair: &[&'a str]| {
        let (words, commands) = (
            pair[0].trim_end().rsplit("\n\n").next()?,
            pair.get(1)?.strip_prefix("sh\n")?,
        );
        let after = |start: &str, end: &str| words.split_once(start)?.1.split(end).next();
        let names = after("**on ", "**").unwrap_or_default();
        let on = (0..3)
            .filter(|server| names.contains(&format!("seq-{}", server + 1)))
            .collect();
        Some(Block {
            commands,
            answer: after("the response contains `", "`"),
            on,
        })
    };
    parts.chunks(2).filter_map(block).collect()
}

/// When each block was first seen on an execution client, by its number, with its hash.
pub(crate) type Arrivals = Arc<Mutex<BTreeMap<u64, (Instant, Value)>>>;

pub(crate) fn watch(host: &str) -> Arrivals {
    let (arrivals, url) = (Arrivals::default(), format!("http://{host}:8545"));
    let seen = Arc::downgrade(&arrivals);
    spawn(move || {
        while let Some(seen) = seen.upgrade() {
            if let Some(block) = ask(&url, "eth_getBlockByNumber", &json!(["latest", false])) {
                let number =
                    u64::from_str_radix(&block["number"].as_str().unwrap()[2..], 16).unwrap();
                seen.lock()
                    .unwrap()
                    .entry(number)
                    .or_insert((Instant::now(), block["hash"].clone()));
            }
            drop(seen);
            sleep(Duration::from_millis(10));
        }
    });
    arrivals
}

/// The longest time without a block that ended after `since`, on all clients together.
pub(crate) fn longest(clients: &[Arrivals], since: Instant) -> Duration {
    let mut first: BTreeMap<u64, Instant> = BTreeMap::new();
    for arrivals in clients {
        for (number, (time, _)) in &*arrivals.lock().unwrap() {
            let known = first.entry(*number).or_insert(*time);
            *known = (*known).min(*time);
        }
    }
    let times: Vec<Instant> = first.into_values().collect();
    let gaps = times
        .windows(2)
        .filter(|pair| pair[1] > since)
        .map(|pair| pair[1].saturating_duration_since(pair[0]));
    gaps.max().unwrap()
}

/// Somebody who follows the page.
pub(crate) struct Reader {
    pub devnet: Devnet,
    /// Pasted before everything else.
    names: String,
}

impl Reader {
    /// The old server sequences alone.
    pub(crate) fn new(page: &str) -> Reader {
        let devnet = Devnet::start();
        let bin = devnet.path().join("bin");
        fs::create_dir(&bin).unwrap();
        for program in ["op-node", "op-conductor", "systemctl"] {
            fs::write(bin.join(program), SHIM).unwrap();
            fs::set_permissions(bin.join(program), fs::Permissions::from_mode(0o755)).unwrap();
        }
        std::os::unix::fs::symlink(
            env!("CARGO_BIN_EXE_op-conductor-init"),
            bin.join("op-conductor-init"),
        )
        .unwrap();
        let names = blocks(page, "What you need")[0].commands.to_owned();
        let mut reader = Reader { devnet, names };
        let old = reader.devnet.server(0);
        let flags = reader.devnet.node_flags(&old);
        reader.devnet.run(&old, "op-node", &flags);
        reader
    }

    /// With the addresses of this devnet in place of the page's names.
    fn addressed(&self, text: &str) -> String {
        (0..3).fold(text.to_owned(), |text, server| {
            text.replace(
                &format!("seq-{}.example", server + 1),
                &self.devnet.server(server),
            )
        })
    }

    fn shell(&self, server: Option<usize>, commands: &str) -> Output {
        let (mut home, mut own) = (self.devnet.path().to_owned(), String::new());
        if let Some(server) = server {
            let host = self.devnet.server(server);
            (home, own) = (
                self.devnet.home(&host),
                format!("HOST={host} ID=sequencer-{}\n", server + 1),
            );
            fs::write(
                home.join("op-node.flags"),
                self.devnet.node_flags(&host).join(" "),
            )
            .unwrap();
        }
        let text = self.addressed(&format!("{}{own}{commands}", self.names));
        let path = format!(
            "{}/bin:{}",
            self.devnet.path().display(),
            std::env::var("PATH").unwrap()
        );
        let started = self.devnet.path().join("started");
        let mut shell = Command::new("sh");
        // Variables are exported, for the shims.
        shell
            .args(["-aeuc", &text])
            .current_dir(home)
            .env("PATH", path)
            .env("STARTED", started);
        shell.output().unwrap()
    }

    /// Starts and stops what the commands named.
    fn obey(&mut self) {
        let file = self.devnet.path().join("started");
        let started = fs::read_to_string(&file).unwrap_or_default();
        for line in started.lines() {
            let words: Vec<String> = line.trim_end().split('\t').map(str::to_owned).collect();
            let [host, program, arguments @ ..] = words.as_slice() else {
                panic!("{line}")
            };
            if program == "systemctl" {
                assert!(matches!(arguments[0].as_str(), "stop" | "disable"));
                self.devnet.stop(host, &arguments[arguments.len() - 1]);
                continue;
            }
            self.devnet.run(host, program, arguments);
            let (port, method) = if program == "op-node" {
                (9545, "optimism_syncStatus")
            } else {
                (8547, "conductor_paused")
            };
            wait_for(program, || {
                ask(&format!("http://{host}:{port}"), method, &json!([]))
            });
        }
        let _ = fs::remove_file(file);
    }

    /// Pastes a block on each server that the page names; looks until the answer is the page's.
    pub(crate) fn follow(&mut self, block: &Block<'_>) {
        let commands = block.commands;
        for server in block
            .on
            .iter()
            .copied()
            .map(Some)
            .chain(block.on.is_empty().then_some(None))
        {
            // What changes nothing is looked at until it is as the page says.
            let is_question = ![
                "handover \\",
                "handover --from",
                "generate",
                "transfer",
                "admin_",
                "mv ",
                "op-node $",
            ]
            .iter()
            .any(|change| commands.contains(change))
                || commands.contains("--dry-run");
            let end = Instant::now() + PATIENCE;
            loop {
                let output = self.shell(server, commands);
                let text = String::from_utf8_lossy(&output.stdout).into_owned();
                let is_right = output.status.success()
                    && block.answer.is_none_or(|answer| text.contains(answer));
                if is_right && heads_are_equal(&text) {
                    println!(
                        "$ {}\n{}{text}",
                        commands.trim_end(),
                        String::from_utf8_lossy(&output.stderr)
                    );
                    break;
                }
                let is_over = !is_question || Instant::now() > end;
                assert!(!is_over, "{commands}\n{output:?}\n{}", self.devnet.logs());
                sleep(Duration::from_millis(200));
            }
            self.obey();
        }
        if block.commands.contains(" generate ") {
            self.copy_state();
        }
    }

    /// Each server gets its directory, beside what it has, as `cp -r` does it.
    fn copy_state(&self) {
        for server in 0..3 {
            let target = self
                .devnet
                .home(&self.devnet.server(server))
                .join("raft-state");
            fs::create_dir_all(&target).unwrap();
            let from = self
                .devnet
                .path()
                .join(format!("raft-state/sequencer-{}", server + 1));
            let copy = Command::new("cp")
                .arg("-r")
                .args([from, target])
                .status()
                .unwrap();
            assert!(copy.success());
        }
    }
}

/// Whether all that a text says of newest blocks is one block.
fn heads_are_equal(text: &str) -> bool {
    let mut heads = text
        .lines()
        .filter(|line| line.starts_with("\"unsafe_l2\""));
    let first = heads.next();
    heads.all(|head| Some(head) == first)
}

/// Blocks of 1 s. HANDOVERS repeats the two handovers, to measure.
#[tokio::test(flavor = "multi_thread")]
async fn the_page_leads_from_one_sequencer_to_three_and_back_without_a_missed_block() {
    // Time counts here.
    let _slots = SLOTS.acquire_many(4).await.unwrap();
    tokio::task::spawn_blocking(there_and_back).await.unwrap();
}

fn there_and_back() {
    let page = fs::read_to_string("docs/guides/migrate-to-ha.md").unwrap();
    let mut reader = Reader::new(&page);
    let arrivals = [0, 1, 2].map(|server| watch(&reader.devnet.server(server)));
    wait_for("blocks", || {
        arrivals[0].lock().unwrap().range(3..).next().map(drop)
    });

    let mut gaps = Vec::new();
    let mut handovers = Vec::new();
    for title in ["The steps", "Roll back to one sequencer", "The steps"] {
        let steps = blocks(&page, title);
        assert!(steps.len() > 1, "{title}: the commands are found");
        for block in steps {
            let start = Instant::now();
            reader.follow(&block);
            if block.commands.contains(" handover ") && !block.commands.contains("--dry-run") {
                gaps.push(longest(&arrivals, start));
                handovers.push(block.commands.to_owned());
            }
            if title == "Roll back to one sequencer" && handovers.len() == 2 {
                let both = std::mem::take(&mut handovers);
                for commands in (1..number("HANDOVERS", 1)).flat_map(|_| &both) {
                    let start = Instant::now();
                    reader.follow(&Block {
                        commands,
                        answer: None,
                        on: Vec::new(),
                    });
                    gaps.push(longest(&arrivals, start));
                }
            }
            if title == "Roll back to one sequencer" && block.commands.contains("\nmv ") {
                // Where `generate` was called.
                fs::remove_dir_all(reader.devnet.path().join("raft-state")).unwrap();
            }
        }
    }
    let seconds: Vec<String> = gaps
        .iter()
        .map(|gap| format!("{:.2}", gap.as_secs_f32()))
        .collect();
    println!(
        "longest time without a block, there and back, with blocks of 1 s: {}",
        seconds.join(" ")
    );
    let missed = gaps.iter().filter(|gap| gap.as_secs_f32() >= 2.0).count();
    println!("handovers with a missed block: {missed} of {}", gaps.len());
    assert!(
        gaps.iter().all(|gap| gap.as_secs_f32() < 3.0),
        "more than one block was missed: {seconds:?}"
    );
    operate(&mut reader, &arrivals);
    for (server, arrivals) in arrivals.iter().enumerate() {
        nothing_is_lost(
            arrivals,
            &format!("http://{}:8545", reader.devnet.server(server)),
        );
    }
}

/// docs/guides/operations.md on the three servers: the lead moves, each is restarted, and then all
/// at once.
fn operate(reader: &mut Reader, arrivals: &[Arrivals; 3]) {
    let page = fs::read_to_string("docs/guides/operations.md").unwrap();
    reader.names = blocks(&page, "# Operate a cluster")[0].commands.to_owned();
    let start = Instant::now();
    let done = |what: &str, start: Instant| {
        let newest = || {
            arrivals
                .iter()
                .map(|it| *it.lock().unwrap().last_key_value().unwrap().0)
                .max()
        };
        let number = newest().unwrap();
        wait_for("blocks", || (newest() > Some(number + 5)).then_some(()));
        println!(
            "{what}: {:.2} s without a block",
            longest(arrivals, start).as_secs_f32()
        );
    };
    let named = format!("http://{}:8547", reader.devnet.server(1));
    let leads = |wanted: bool| {
        wait_for("a new leader", || {
            (ask(&named, "conductor_leader", &json!([]))? == wanted).then_some(())
        });
    };
    ask(&named, "conductor_transferLeader", &json!([])).unwrap();
    leads(false);
    done("the lead moves at any time", start);
    let start = Instant::now();
    blocks(&page, "Transfer leadership")
        .iter()
        .for_each(|block| reader.follow(block));
    leads(true);
    done("the lead moves", start);
    let hosts = [0, 1, 2].map(|server| reader.devnet.server(server));
    for host in &hosts {
        let start = Instant::now();
        let flags =
            ["op-geth", "op-node"].map(|program| (program, reader.devnet.flags(host, program)));
        reader.devnet.stop(host, "op-node");
        flags
            .iter()
            .for_each(|(program, flags)| reader.devnet.run(host, program, flags));
        reader.devnet.connect();
        blocks(&page, "Restart op-node or the execution client")
            .iter()
            .for_each(|block| reader.follow(block));
        done("op-node and client are restarted", start);
    }
    let programs = ["op-geth", "op-node", "op-conductor"];
    let flags = programs.map(|program| {
        hosts
            .each_ref()
            .map(|host| reader.devnet.flags(host, program))
    });
    let start = Instant::now();
    hosts.iter().for_each(|host| {
        programs
            .iter()
            .rev()
            .for_each(|program| reader.devnet.stop(host, program))
    });
    for (program, flags) in programs.iter().zip(&flags) {
        hosts
            .iter()
            .zip(flags)
            .for_each(|(host, flags)| reader.devnet.run(host, program, flags));
        match *program {
            "op-geth" => reader.devnet.connect(),
            // op-conductor ends where op-node doesn't answer yet.
            "op-node" => hosts.iter().for_each(|host| {
                wait_for("op-node", || {
                    ask(
                        &format!("http://{host}:9545"),
                        "admin_sequencerActive",
                        &json!([]),
                    )
                });
            }),
            _ => {}
        }
    }
    blocks(&page, "Restart all servers at once")
        .iter()
        .for_each(|block| reader.follow(block));
    done("everything is restarted", start);
}

/// Each block that was ever seen is still there.
pub(crate) fn nothing_is_lost(arrivals: &Arrivals, url: &str) {
    for (number, (_, hash)) in &*arrivals.lock().unwrap() {
        let block = ask(
            url,
            "eth_getBlockByNumber",
            &json!([format!("{number:#x}"), false]),
        )
        .unwrap();
        assert_eq!(block["hash"], *hash, "block {number}");
    }
}
