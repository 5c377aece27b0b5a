//! `verify` without anything else, beside three real servers: what it says, and what its commands
//! do, run as they stand.

use std::collections::BTreeMap;
use std::fs;
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, unshare};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::common::SLOTS;
use crate::devnet::{Devnet, PATIENCE, ask, binary, wait_for};

/// A chain that stands still needs no more steps than that.
const MOST_STEPS: usize = 20;
/// Shows the service that a file beside it describes, and notes what it should start.
const SYSTEMCTL: &str =
    "#!/bin/sh\ncd \"${0%/*}\"\ncase $1 in show) cat unit;; *) echo \"$@\" >>started;; esac\n";

/// `verify` sees all op-conductors of a machine: so the test starts itself again as the first
/// process of a namespace, where there are only its own.
#[tokio::test(flavor = "multi_thread")]
async fn the_answers_are_true_and_their_commands_help() {
    if std::process::id() == 1 {
        return tokio::task::block_in_place(situations);
    }
    // Time counts here.
    let _slots = SLOTS.acquire_many(4).await.unwrap();
    let mut command = Command::new("unshare");
    command.args(["--pid", "--fork", "--kill-child", "--mount-proc"]);
    // Execution clients listen on all addresses: with a network of its own, no other run has their
    // ports.
    command.args([
        "--net",
        "sh",
        "-c",
        "ip link set lo up && exec \"$@\"",
        "sh",
    ]);
    command.arg(std::env::current_exe().unwrap());
    command.args([
        "--exact",
        "--nocapture",
        "cluster_status::the_answers_are_true_and_their_commands_help",
    ]);
    let output = tokio::task::spawn_blocking(move || command.output())
        .await
        .unwrap()
        .unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("{text}");
    assert!(
        output.status.success() && text.contains("1 passed"),
        "it needs root, or what it prints is wrong"
    );
}

struct Cluster {
    devnet: Devnet,
    /// Arguments of each op-conductor, by its address.
    conductors: BTreeMap<String, Vec<String>>,
    began: Instant,
}

impl Cluster {
    fn start(block_seconds: u64) -> Cluster {
        let devnet = Devnet::with_blocks_each(block_seconds);
        let hosts: Vec<String> = (0..3).map(|server| devnet.server(server)).collect();
        let nodes: Vec<String> = hosts.iter().map(|host| format!("{host}:50050")).collect();
        let mut it = Cluster {
            devnet,
            conductors: BTreeMap::new(),
            began: Instant::now(),
        };
        let made = it.run(&[
            "generate",
            "--server-ids",
            "s0,s1,s2",
            "--nodes",
            &nodes.join(","),
            "--initial-leader",
            "s1",
        ]);
        assert_eq!(made.0, 0, "{}", made.1);
        let bin = it.devnet.path().join("bin");
        fs::create_dir(&bin).unwrap();
        fs::write(bin.join("systemctl"), SYSTEMCTL).unwrap();
        fs::write(bin.join("unit"), "").unwrap();
        fs::set_permissions(bin.join("systemctl"), fs::Permissions::from_mode(0o755)).unwrap();
        std::os::unix::fs::symlink(PROGRAM, bin.join("op-conductor-init")).unwrap();
        let state = it.devnet.path().join("raft-state").display().to_string();
        let rollup = it.devnet.path().join("rollup.json").display().to_string();
        for (server, host) in hosts.iter().enumerate() {
            it.start_node(host);
            // op-conductor crashes at a snapshot without a block, and the first one is there only
            // after some elections.
            let words = format!(
                "--raft.server.id=s{server} --raft.storage.dir={state} --raft.bootstrap=false --consensus.addr={host} \
                 --consensus.port=50050 --consensus.advertised={host}:50050 --rpc.addr={host} --rpc.port=8547 \
                 --node.rpc=http://{host}:9545 --execution.rpc=http://{host}:8545 --rollup.config={rollup} \
                 --healthcheck.interval=1 --healthcheck.unsafe-interval=30 --healthcheck.min-peer-count=1 \
                 --raft.snapshot-threshold=8192"
            );
            it.conductors.insert(
                host.clone(),
                words.split_whitespace().map(str::to_owned).collect(),
            );
        }
        hosts.iter().for_each(|host| it.start_conductor(host));
        it
    }

    fn start_node(&mut self, host: &str) {
        let mut node = self.devnet.node_flags(host);
        node.extend(["--sequencer.stopped", "--conductor.enabled"].map(str::to_owned));
        node.push(format!("--conductor.rpc=http://{host}:8547"));
        self.devnet.run(host, "op-node", &node);
    }

    fn start_conductor(&mut self, host: &str) {
        // op-conductor ends where op-node doesn't answer yet.
        wait_for("op-node", || {
            node(host, "admin_sequencerActive", &json!([]))
        });
        self.devnet
            .run(host, "op-conductor", &self.conductors[host]);
        wait_for("op-conductor", || conductor(host, "conductor_paused"));
    }

    fn shell(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env_clear();
        let path = format!(
            "{}/bin:{}",
            self.devnet.path().display(),
            std::env::var("PATH").unwrap()
        );
        command.current_dir(self.devnet.path()).env("PATH", path);
        command
    }

    fn run(&self, args: &[&str]) -> (i32, String) {
        let output = self.shell(PROGRAM).args(args).output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        (
            output.status.code().unwrap(),
            String::from_utf8(text).unwrap(),
        )
    }

    /// The worst answer for people, and its step.
    fn look(&self) -> (i32, String, Value) {
        let (code, text) = self.run(&["verify", "--format", "json"]);
        let live = &serde_json::from_str::<Value>(&text).unwrap()["live"][0];
        let text = live["text"]
            .as_str()
            .unwrap_or_else(|| panic!("no op-conductor is seen\n{}", self.devnet.logs()));
        println!(
            "---- {} s, exit status {code}\n{text}",
            self.began.elapsed().as_secs()
        );
        assert!(text.lines().count() <= 15 && text.lines().all(|line| line.chars().count() <= 80));
        (code, text.to_owned(), live["step"].clone())
    }

    /// Looks until the answer has this exit status and all these words. On a busy machine somebody
    /// may be late, which it then says.
    fn says(&self, status: i32, words: &[&str]) -> Value {
        wait_for(&format!("{words:?}"), || {
            let (code, text, step) = self.look();
            let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
            sleep(Duration::from_millis(200));
            (code == status && words.iter().all(|word| text.contains(word))).then_some(step)
        })
    }

    /// Repeats a call of `verify` until it says that all is well. Not once may it give an alarm.
    fn is_calm(&self, call: &mut Command) {
        wait_for("a calm answer", || {
            let output = call.output().unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            println!("---- {call:?}\n{text}");
            assert!(
                !text.contains(STANDS) && !text.contains("but not by this cluster"),
                "{text}"
            );
            (output.status.success()
                && text.contains(GOES_ON)
                && text.contains("One more server may fail."))
            .then_some(())
        });
    }

    /// Lets the process `keeper` of another program run the op-conductor of `host`. The command
    /// that puts its databases back must end nothing else.
    fn is_kept_by(&mut self, keeper: Pid, host: &str) {
        self.delete_databases(host);
        let step = self.says(
            1,
            &["This puts them back; then start op-conductor as you do"],
        );
        let command = step["command"]
            .as_str()
            .or(step["only_if"]["command"].as_str())
            .unwrap();
        assert!(
            command
                .lines()
                .all(|line| line.starts_with("kill -") || line.starts_with("cp -p ")),
            "{command}"
        );
        self.paste(command);
        let state =
            fs::read_to_string(format!("/proc/{}/status", keeper.as_raw_nonzero())).unwrap();
        assert!(
            !state.contains("zombie") && !state.contains("stopped"),
            "{state}"
        );
        assert!(node(host, "admin_sequencerActive", &json!([])).is_some());
        kill_process(keeper, Signal::TERM).unwrap();
    }

    /// Runs the printed commands until all is well.
    fn heal(&mut self) {
        // A chain that stood still has blocks to catch up with.
        let (mut steps, end) = (0, Instant::now() + 3 * PATIENCE);
        loop {
            let (code, text, step) = self.look();
            if code == 0 && text.contains("One more server may fail.") {
                assert!(text.starts_with("The chain goes on: "), "{text}");
                return;
            }
            // No disk is lost here.
            let is_for_us = step["only_if"]["condition"] != "their disks are lost";
            let command = text
                .rsplit("\n\n")
                .next()
                .unwrap()
                .lines()
                .skip_while(|line| !line.starts_with("  "));
            let command: Vec<&str> = command
                .take_while(|line| !line.starts_with("Then look again"))
                .collect();
            if is_for_us && (step["command"].is_string() || step["only_if"]["command"].is_string())
            {
                steps += 1;
                self.paste(&command.join("\n"));
            }
            self.obey(step["text"].as_str().unwrap_or_default());
            assert!(
                steps <= MOST_STEPS && Instant::now() < end,
                "it goes round in circles\n{}",
                self.devnet.logs()
            );
            sleep(Duration::from_millis(300));
        }
    }

    fn paste(&self, command: &str) {
        let output = self.shell("sh").args(["-uc", command]).output().unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        println!("$ {command}\n{said}");
        // Where more is known, `verify` is the command.
        assert!(
            output.status.success() || command.contains("-init verify"),
            "{said}"
        );
    }

    /// Starts the op-conductors that the words or the commands name.
    fn obey(&mut self, text: &str) {
        let by_service = fs::remove_file(self.devnet.path().join("bin/started")).is_ok();
        for host in self.conductors.keys().cloned().collect::<Vec<_>>() {
            let is_down = TcpStream::connect((host.as_str(), 8547)).is_err();
            if is_down && (by_service || text.contains("tart op-conductor")) {
                self.start_conductor(&host);
            }
        }
    }

    fn pause_all(&self) {
        self.conductors.keys().for_each(|host| pause(host));
    }

    /// Pauses all, and stops the sequencer; the hash of its last block.
    fn stand_still(&self) -> Value {
        self.pause_all();
        let stop = |host: &String| node(host, "admin_stopSequencer", &json!([]));
        let last = self
            .conductors
            .keys()
            .filter_map(stop)
            .collect::<Vec<_>>()
            .pop();
        last.unwrap_or_else(|| self.head(&self.leader())["hash"].take())
    }

    fn head(&self, host: &str) -> Value {
        wait_for("op-node", || node(host, "optimism_syncStatus", &json!([])))["unsafe_l2"].take()
    }

    /// Address of the server that leads.
    fn leader(&self) -> String {
        let leads = |host: &&String| conductor(host, "conductor_leader") == Some(true.into());
        wait_for("a leader", || self.conductors.keys().find(leads).cloned())
    }

    fn followers(&self) -> [String; 2] {
        let leader = self.leader();
        self.conductors
            .keys()
            .filter(|host| **host != leader)
            .cloned()
            .collect::<Vec<_>>()
            .try_into()
            .unwrap()
    }

    fn dir(&self, host: &str) -> PathBuf {
        self.devnet
            .path()
            .join("raft-state")
            .join(self.conductors[host][0].rsplit('=').next().unwrap())
    }

    fn delete_databases(&self, host: &str) {
        ["raft-log.db", "raft-stable.db"]
            .iter()
            .for_each(|name| fs::remove_file(self.dir(host).join(name)).unwrap());
    }

    /// Stops an op-conductor of which systemd knows.
    fn stop_service(&mut self, host: &str) {
        self.devnet.stop(host, "op-conductor");
        let words = self.conductors[host].join(" ");
        let unit = format!(
            "Id=op-conductor.service\nLoadState=loaded\nExecStart={{ path=x ; argv[]=x {words} ; x }}\n"
        );
        fs::write(self.devnet.path().join("bin/unit"), unit).unwrap();
    }
}

fn conductor(host: &str, method: &str) -> Option<Value> {
    ask(&format!("http://{host}:8547"), method, &json!([]))
}

fn node(host: &str, method: &str, params: &Value) -> Option<Value> {
    ask(&format!("http://{host}:9545"), method, params)
}

fn pause(host: &str) {
    wait_for("a pause", || {
        conductor(host, "conductor_pause")
            .and(conductor(host, "conductor_paused"))
            .filter(|it| it == true)
    });
}

/// Passes connections on from port 8548 of a server to its op-conductor, each after this time.
fn pass_on(host: &str, delay: Duration) {
    let (listener, host) = (TcpListener::bind((host, 8548)).unwrap(), host.to_owned());
    let both_ways = move |asker: TcpStream| {
        let server = TcpStream::connect((host.as_str(), 8547)).unwrap();
        for (mut from, mut to) in [
            (asker.try_clone().unwrap(), server.try_clone().unwrap()),
            (server, asker),
        ] {
            std::thread::spawn(move || {
                sleep(delay);
                std::io::copy(&mut from, &mut to)
                    .and_then(|_| to.shutdown(std::net::Shutdown::Write))
            });
        }
    };
    std::thread::spawn(move || listener.incoming().flatten().for_each(both_ways));
}

const PROGRAM: &str = env!("CARGO_BIN_EXE_op-conductor-init");
const GOES_ON: &str = "The chain goes on: ";
const STANDS: &str = "THE CHAIN STANDS STILL";
const ALONE: &str = "If no other sequencer makes blocks for this chain";

/// Each is brought about on a chain that goes on, whose followers are named. Then the printed
/// commands make all well again.
type Situation = fn(&mut Cluster, &str, &str);

const SITUATIONS: [(&str, Situation); 23] = [
    (
        "all is well, also from elsewhere and beside the files",
        |it, a, _| {
            let said = |args: &[&str], words: &str| {
                wait_for(words, || {
                    Some(it.run(args)).filter(|(code, text)| *code == 0 && text.contains(words))
                })
            };
            said(&["status"], GOES_ON);
            said(&["verify", &format!("http://{a}:8547")], GOES_ON);
            let (_, text) = said(
                &["verify", it.dir(a).to_str().unwrap()],
                &format!("Running cluster:\n{GOES_ON}"),
            );
            assert!(
                text.contains(" is in use by process ") && !text.contains("recover plan"),
                "{text}"
            );
        },
    ),
    ("the clock of this machine is wrong", |it, _, _| {
        for offset in ["+10", "-10"].repeat(3) {
            it.is_calm(it.shell("faketime").args([
                "--exclude-monotonic",
                "-f",
                offset,
                PROGRAM,
                "verify",
            ]));
        }
    }),
    ("the leader answers after 0.6 s", |it, a, b| {
        pass_on(&it.leader(), Duration::from_millis(600));
        [a, b].iter().for_each(|host| pass_on(host, Duration::ZERO));
        it.is_calm(
            it.shell(PROGRAM)
                .args(["verify", &format!("http://{a}:8548")]),
        );
    }),
    (
        "one runs under tmux, with its settings in variables, which another user can't read",
        |it, a, _| {
            it.devnet.stop(a, "op-conductor");
            let variable = |flag: &String| {
                let (name, value) = flag.trim_start_matches('-').split_once('=').unwrap();
                (
                    format!(
                        "OP_CONDUCTOR_{}",
                        name.replace(['.', '-'], "_").to_uppercase()
                    ),
                    value.to_owned(),
                )
            };
            let program = binary("op-conductor").display().to_string();
            let mut tmux = it.shell("tmux");
            tmux.envs(it.conductors[a].iter().map(variable)).args([
                "-S",
                "tmux",
                "new",
                "-dPF#{pid}",
                &program,
            ]);
            let keeper =
                String::from_utf8(tmux.args([";", "neww", "sh"]).output().unwrap().stdout).unwrap();
            wait_for("op-conductor", || conductor(a, "conductor_paused"));
            it.is_calm(it.shell(PROGRAM).arg("verify"));
            // Where anybody may start it.
            let open = tempfile::tempdir().unwrap();
            fs::set_permissions(&open, fs::Permissions::from_mode(0o755)).unwrap();
            let copied = Command::new("install")
                .arg(PROGRAM)
                .arg(open.path())
                .status()
                .unwrap();
            let mut other = Command::new(open.path().join("op-conductor-init"));
            let said = other
                .arg("verify")
                .current_dir(&open)
                .env_clear()
                .uid(65_534)
                .gid(65_534)
                .output()
                .unwrap();
            let text = String::from_utf8(said.stdout).unwrap();
            assert!(copied.success() && said.status.code() == Some(2), "{text}");
            assert!(
                text.contains(
                    "is another user's. More is known to root:\n  sudo op-conductor-init verify"
                ),
                "{text}"
            );
            it.is_kept_by(Pid::from_raw(keeper.trim().parse().unwrap()).unwrap(), a);
        },
    ),
    ("one runs under supervisord", |it, a, _| {
        it.devnet.stop(a, "op-conductor");
        let (program, flags) = (
            binary("op-conductor").display().to_string(),
            it.conductors[a].join(" "),
        );
        let settings = format!(
            "[supervisord]\nchildlogdir=.\n[program:it]\nautorestart=false\ncommand={program} {flags}\n"
        );
        fs::write(it.devnet.path().join("supervisord.conf"), settings).unwrap();
        let mut keeper = it
            .shell("supervisord")
            .args(["-nsc", "supervisord.conf"])
            .spawn()
            .unwrap();
        wait_for("op-conductor", || conductor(a, "conductor_paused"));
        it.is_calm(it.shell(PROGRAM).arg("verify"));
        it.is_kept_by(Pid::from_child(&keeper), a);
        keeper.wait().unwrap();
    }),
    ("one is paused", |it, a, _| {
        pause(a);
        assert!(it.says(1, &[GOES_ON, "PAUSED", "Wake it:"])["command"].is_string());
    }),
    ("all are paused", |it, _, _| {
        it.pause_all();
        it.says(
            1,
            &[
                GOES_ON,
                "no other server could take over",
                "All are paused.",
            ],
        );
    }),
    ("all are paused, and nobody sequences", |it, a, _| {
        it.stand_still();
        assert!(
            it.says(
                1,
                &[STANDS, "and doesn't sequence", "All are paused.", ALONE]
            )["command"]
                .is_null()
        );
        wait_for("a warning above the halted chain", || {
            let (code, text) = it.run(&["verify", it.dir(a).to_str().unwrap()]);
            assert!(!(text.starts_with("OK") && text.contains(STANDS)), "{text}");
            (code == 0 && text.starts_with("WARNING: ") && text.contains(STANDS)).then_some(())
        });
    }),
    ("one doesn't run on another machine", |it, a, _| {
        it.devnet.stop(a, "op-conductor");
        it.says(
            1,
            &[GOES_ON, "2 of 3 servers run", "Start op-conductor on s"],
        );
    }),
    ("one doesn't run here", |it, a, _| {
        it.stop_service(a);
        let step = it.says(1, &[GOES_ON, "doesn't run here, and its state is sound"]);
        assert_eq!(step["command"], "systemctl start op-conductor");
        let dir = it.dir(a).display().to_string();
        assert_eq!(it.run(&["backup", &dir, "backups"]).0, 0);
        let refused = || {
            Some(it.run(&["restore", "backups", &dir, "--dry-run"])).filter(|(code, _)| *code == 1)
        };
        let (_, text) = wait_for("a refusal", refused);
        assert!(
            text.contains("refused by GUARD-013") && !text.contains("--allow"),
            "{text}"
        );
    }),
    (
        "one doesn't run here, and its files are damaged",
        |it, a, _| {
            it.stop_service(a);
            fs::write(it.dir(a).join("raft-stable.db"), "").unwrap();
            it.says(
                1,
                &[GOES_ON, "The files of s", "op-conductor-init verify /"],
            );
            // The leader is known, and so nothing is asked of the reader.
            let answer = || {
                Some(it.run(&["verify", it.dir(a).to_str().unwrap()]).1)
                    .filter(|text| !text.contains("Only if"))
            };
            let text = wait_for("steps without a condition", answer);
            let (_, steps) = text.split_once("Next steps:\n").unwrap();
            let mut command = Vec::new();
            for line in steps
                .lines()
                .take_while(|line| !line.is_empty())
                .chain([""])
            {
                if line.starts_with("       ") {
                    command.push(line);
                    continue;
                }
                if !command.is_empty() {
                    it.paste(&std::mem::take(&mut command).join("\n"));
                }
                if line.contains("--raft.bootstrap=false") {
                    it.start_conductor(a);
                }
            }
        },
    ),
    ("the databases of one are deleted", |it, a, _| {
        it.delete_databases(a);
        let step = it.says(
            1,
            &["were deleted, and op-conductor still has them. Don't stop it. This puts them back"],
        );
        // It is not the main process of whatever this test runs in.
        assert!(
            !step.to_string().contains("systemctl") && !step.to_string().contains("docker"),
            "{step}"
        );
        let flags = [
            "generate",
            "--server-ids",
            "s0,s1,s2",
            "--nodes",
            "a:1,b:1,c:1",
            "--initial-leader",
            "s0",
            "--force",
        ];
        let (code, text) = it.run(&flags);
        assert!(
            code == 1 && !it.dir(a).join("raft-log.db").exists(),
            "{text}"
        );
    }),
    ("a second one waits for the same databases", |it, a, _| {
        it.devnet.run("second", "op-conductor", &it.conductors[a]);
        it.says(1, &[GOES_ON, "waits: process ", "ps -fp "]);
        it.devnet.signal("second", "op-conductor", Signal::KILL);
        it.devnet.stop("second", "op-conductor");
    }),
    ("an op-node is down", |it, a, _| {
        it.devnet.stop(a, "op-node");
        it.says(1, &[GOES_ON, "its op-node DOESN'T ANSWER"]);
        it.start_node(a);
    }),
    ("an op-conductor is frozen", |it, a, _| {
        it.devnet.signal(a, "op-conductor", Signal::STOP);
        assert!(
            it.says(0, &[GOES_ON, "no answer in time", "isn't known"])
                .is_null()
        );
        it.devnet.signal(a, "op-conductor", Signal::CONT);
    }),
    ("two don't run", |it, a, b| {
        [a, b]
            .iter()
            .for_each(|host| it.devnet.stop(host, "op-conductor"));
        it.says(1, &[STANDS, "Nobody leads", ALONE, "Are their disks lost?"]);
    }),
    ("the leader's op-conductor dies", |it, _, _| {
        let leader = it.leader();
        ["op-conductor", "op-node"]
            .iter()
            .for_each(|name| it.devnet.stop(&leader, name));
        it.says(1, &[GOES_ON, "doesn't run"]);
        it.start_node(&leader);
    }),
    ("one is paused, and another doesn't run", |it, a, b| {
        pause(a);
        it.devnet.stop(b, "op-conductor");
        it.says(1, &[GOES_ON, "PAUSED", "doesn't run", "1 more to do"]);
    }),
    (
        "one is paused, and the databases of another are deleted",
        |it, a, b| {
            pause(a);
            it.delete_databases(b);
            it.says(1, &["Don't stop it. This puts them back"]);
        },
    ),
    (
        "one is paused, and the op-node of another is down",
        |it, a, b| {
            pause(a);
            it.devnet.stop(b, "op-node");
            it.says(
                1,
                &[
                    GOES_ON,
                    "PAUSED",
                    "DOESN'T ANSWER",
                    "no other server could take over",
                ],
            );
            it.start_node(b);
        },
    ),
    ("nobody sequences, and one doesn't run here", |it, a, _| {
        it.stand_still();
        it.stop_service(a);
        it.says(1, &[STANDS, "doesn't run here", ALONE]);
    }),
    ("the clients lost their newest blocks", |it, _, _| {
        it.devnet.rest();
        let from = it.head(&it.leader())["number"].as_u64().unwrap() + 3;
        wait_for("empty blocks", || {
            (it.head(&it.leader())["number"].as_u64().unwrap() > from + 2).then_some(())
        });
        it.stand_still();
        let (leader, hosts) = (
            it.leader(),
            it.conductors.keys().cloned().collect::<Vec<_>>(),
        );
        let back = it.head(&leader)["number"].as_u64().unwrap() - 3;
        for host in &hosts {
            it.devnet.stop(host, "op-node");
            ask(
                &format!("http://{host}:8545"),
                "debug_setHead",
                &json!([format!("{back:#x}")]),
            )
            .unwrap();
        }
        hosts.iter().for_each(|host| it.start_node(host));
        hosts.iter().for_each(|host| {
            _ = wait_for("op-node", || {
                Some(it.head(host)).filter(|head| head["number"] != 0)
            })
        });
        let step = it.says(
            1,
            &[
                STANDS,
                "and the clients lost them",
                ALONE,
                "on each machine",
            ],
        );
        let command = step["only_if"]["command"].as_str().unwrap();
        let named = hosts
            .iter()
            .find(|host| command.contains(&format!("{host}:9545")))
            .unwrap();
        hosts.iter().for_each(|host| {
            it.paste(&command.replace(&format!("{named}:9545"), &format!("{host}:9545")))
        });
    }),
    (
        "another sequencer makes the blocks, and then ends: the chain went on without raft",
        |it, a, _| {
            let hash = it.stand_still();
            wait_for("an override", || {
                node(a, "admin_overrideLeader", &json!([]))
            });
            let starts = || {
                node(a, "admin_startSequencer", &json!([hash])).or(node(
                    a,
                    "admin_sequencerActive",
                    &json!([]),
                )
                .filter(|it| it == true))
            };
            wait_for("another sequencer", starts);
            it.says(1, &["but not by this cluster", "Leave op-conductor paused"]);
            node(a, "admin_stopSequencer", &json!([]));
            it.start_node(a);
            it.says(1, &[STANDS, "the chain went on without it"]);
        },
    ),
];

fn situations() {
    let mut it = Cluster::start(1);
    it.says(1, &[STANDS, "Raft has no block yet"]);
    it.heal();
    for (what, situation) in SITUATIONS {
        println!("==== {what}");
        let [a, b] = it.followers();
        situation(&mut it, &a, &b);
        it.heal();
        fs::write(it.devnet.path().join("bin/unit"), "").unwrap();
    }
    beside_a_double(&it);
}

/// A second chain with the same ids and addresses, in a network of its own, whose blocks are 6 s
/// apart.
fn beside_a_double(it: &Cluster) {
    let [has_paused, was_seen] = [(); 2].map(|()| std::sync::mpsc::channel());
    let (pauses, is_seen) = (has_paused.0, was_seen.1);
    let double = std::thread::spawn(move || {
        // Of this thread, and of all that it starts.
        unshare(CloneFlags::CLONE_NEWNET).unwrap();
        assert!(
            Command::new("ip")
                .args(["link", "set", "lo", "up"])
                .status()
                .unwrap()
                .success()
        );
        let mut double = Cluster::start(6);
        double.heal();
        for _ in 0..8 {
            double.is_calm(double.shell(PROGRAM).arg("verify"));
            sleep(Duration::from_millis(700));
        }
        let (_, text) = double.run(&["verify"]);
        assert_eq!(text.matches("raft-state/s0:\n").count(), 2, "{text}");
        pause(&double.followers()[0]);
        pauses.send(()).unwrap();
        is_seen.recv().unwrap();
        double.heal();
    });
    has_paused.1.recv().unwrap();
    // From here a call would reach the first chain.
    let step = it.says(1, &[GOES_ON, "PAUSED", "It is in another network"]);
    assert!(
        step["command"]
            .as_str()
            .unwrap()
            .starts_with("nsenter -n -t "),
        "{step}"
    );
    was_seen.0.send(()).unwrap();
    double.join().unwrap();
}
