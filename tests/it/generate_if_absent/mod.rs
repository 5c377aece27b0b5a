//! `generate --if-absent`, as the init container of a pod runs it at each start: nothing that has run is ever touched, and
//! no advice loses more than is lost.

use std::collections::VecDeque;
use std::fs::{self, File, Permissions};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use insta::assert_snapshot;
use op_conductor_init::raft::LogType;
use op_conductor_init::state::{StateDir, lock};

use crate::common::state::{append, run, snapshot, tree};
use crate::common::temp_dir;
use crate::quorum::{Cluster, members, noop};
use crate::replace::interrupt;

const ABC: &[&str] = &["a", "b", "c"];
const FLAGS: [&str; 7] = [
    "generate",
    "--nodes",
    "a.example:50050,b.example:50050,c.example:50050",
    "--server-ids",
    "a,b,c",
    "--initial-leader",
    "a",
];
const ONE_MORE: [&str; 4] = [
    "--nodes",
    "a.example:50050,b.example:50050,c.example:50050,d.example:50050",
    "--server-ids",
    "a,b,c,d",
];

/// The volume of one pod, mounted at `data`.
struct Volume(tempfile::TempDir);

impl Volume {
    fn new() -> Volume {
        let volume = Volume(temp_dir());
        fs::create_dir(volume.data()).unwrap();
        volume
    }

    fn data(&self) -> PathBuf {
        self.0.path().join("data")
    }

    fn of(&self, id: &str) -> PathBuf {
        self.data().join(id)
    }

    fn generate(&self, more: &[&str]) -> (i32, String, String) {
        run(&[
            &FLAGS[..],
            &["--output-dir", self.data().to_str().unwrap()],
            more,
        ]
        .concat())
    }

    /// What the init container of server `only` does. Flags in `more` take the place of those in [`FLAGS`].
    fn start(&self, only: &str, more: &[&str]) -> (i32, String) {
        let usual = FLAGS[1..]
            .chunks(2)
            .filter(|flag| !more.contains(&flag[0]))
            .flatten()
            .copied();
        let base: Vec<&str> = ["generate"].into_iter().chain(usual).collect();
        let data = self.data();
        let own = [
            "--output-dir",
            data.to_str().unwrap(),
            "--if-absent",
            "--only",
            only,
        ];
        let (code, stdout, stderr) = run(&[&base[..], &own, more].concat());
        // On one line: words are found wherever lines are broken.
        (
            code,
            (stdout + &stderr)
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" "),
        )
    }

    /// Runs the init container, which must succeed, and returns its JSON output.
    fn start_json(&self, only: &str, more: &[&str]) -> serde_json::Value {
        let (code, output) = self.start(only, &[more, &["--format", "json"]].concat());
        assert_eq!(code, 0, "{output}");
        serde_json::from_str(&output).unwrap()
    }

    /// Replaces the temporary directory in `output` with a fixed name.
    fn without_path(&self, output: &str) -> String {
        output.replace(self.0.path().to_str().unwrap(), "VOLUME")
    }

    /// Gives the volume the directory of a server that ran in a cluster of `members`, with more entries of its last leader.
    fn has_run(&self, id: &str, members: &[&str], entries: &[(u64, (LogType, Vec<u8>))]) {
        let cluster = Cluster::new();
        cluster.server(id, 2, members, entries);
        fs::rename(cluster.0.path().join(id), self.of(id)).unwrap();
    }

    fn has_run_as_planned(&self, id: &str) {
        self.has_run(id, ABC, &[(2, noop()), (2, noop()), (2, noop())]);
    }
}

/// What the init container makes of a state.
enum Expected {
    /// Status 0, and the server is generated.
    Generated,
    /// Status 0, nothing is touched, and the state is reported.
    Left,
    /// Status 1, nothing is touched, and the error has a hint.
    Refused,
}
use Expected::{Generated, Left, Refused};

/// A state of server a's volume by name, what makes it, more flags, and what must come of it.
type Case = (&'static str, fn(&Volume), &'static [&'static str], Expected);

const CASES: &[Case] = &[
    (
        "no directory",
        |it| fs::remove_dir(it.data()).unwrap(),
        &["--first-start"],
        Generated,
    ),
    ("an empty volume", |_| {}, &["--first-start"], Generated),
    (
        "an empty volume, and nobody says whether the cluster has run",
        |_| {},
        &[],
        Refused,
    ),
    (
        "a new volume with lost+found",
        |it| fs::create_dir(it.of("lost+found")).unwrap(),
        &["--first-start"],
        Generated,
    ),
    (
        "an empty directory of the server",
        |it| fs::create_dir(it.of("a")).unwrap(),
        &["--first-start"],
        Generated,
    ),
    (
        "lost+found in the server's directory",
        |it| fs::create_dir_all(it.of("a/lost+found")).unwrap(),
        &["--first-start"],
        Generated,
    ),
    (
        "an empty directory for the server's snapshots, where a volume may be mounted",
        |it| fs::create_dir_all(it.of("a/snapshots/lost+found")).unwrap(),
        &["--first-start"],
        Generated,
    ),
    (
        "the log of a fork of op-conductor",
        |it| fs::create_dir_all(it.of("a/raft-wal")).unwrap(),
        &["--first-start"],
        Refused,
    ),
    (
        "a first generation that was killed before it decided anything",
        |it| fs::create_dir_all(it.of(".op-conductor-init-dead/new/a")).unwrap(),
        &["--first-start"],
        Generated,
    ),
    (
        "a first generation that was killed half-way",
        |it| {
            let other = Volume::new();
            assert_eq!(other.generate(&["--only", "a"]).0, 0);
            interrupt(
                &it.data(),
                &[
                    ("a", &other.of("a")),
                    ("cluster.json", &other.of("cluster.json")),
                ],
            );
        },
        &[],
        Generated,
    ),
    (
        "a first generation that was killed half-way, and others may write to what it left",
        |it| {
            let other = Volume::new();
            assert_eq!(other.generate(&["--only", "a"]).0, 0);
            interrupt(&it.data(), &[("a", &other.of("a"))]);
            fs::set_permissions(
                it.of(".op-conductor-init-dead"),
                Permissions::from_mode(0o777),
            )
            .unwrap();
        },
        // Without it the state is opened, which refuses too.
        &["--dry-run"],
        Refused,
    ),
    (
        "generated",
        |it| assert_eq!(it.generate(&["--only", "a"]).0, 0),
        &[],
        Left,
    ),
    (
        "run, and beside it another server's generation was killed half-way",
        |it| {
            let other = Volume::new();
            assert_eq!(other.generate(&["--only", "b"]).0, 0);
            it.has_run_as_planned("a");
            interrupt(&it.data(), &[("b", &other.of("b"))]);
        },
        &[],
        Left,
    ),
    (
        "generated, and the flags have another term since",
        |it| assert_eq!(it.generate(&["--only", "a"]).0, 0),
        &["--initial-term", "9"],
        Left,
    ),
    (
        "generated, and the flags have another address since",
        |it| assert_eq!(it.generate(&["--only", "a"]).0, 0),
        &[
            "--nodes",
            "a.example:50050,b.new:50050,c.example:50050",
            "--server-ids",
            "a,b,c",
        ],
        Left,
    ),
    ("has run", |it| it.has_run_as_planned("a"), &[], Left),
    (
        "has run, and the execution client is down",
        |it| it.has_run_as_planned("a"),
        &["--execution-rpc", "http://127.0.0.1:1"],
        Left,
    ),
    (
        "has run, and nobody answers",
        |it| it.has_run_as_planned("a"),
        &["--peer-rpc", "http://127.0.0.1:1"],
        Left,
    ),
    (
        "has run, with a snapshot",
        |it| {
            assert_eq!(it.generate(&["--only", "a", "--unsafe-head", HEAD]).0, 0);
            snapshot(&it.of("a"), 2, 1);
        },
        &[],
        Left,
    ),
    (
        "has run, on another disk",
        |it| {
            it.has_run_as_planned("a");
            fs::rename(it.of("a"), it.0.path().join("disk")).unwrap();
            symlink("../disk", it.of("a")).unwrap();
        },
        &[],
        Left,
    ),
    (
        "has run, with leftovers of calls and lost+found",
        |it| {
            it.has_run_as_planned("a");
            fs::create_dir_all(it.of(".op-conductor-init-dead/new/a")).unwrap();
            fs::create_dir_all(it.of(".replaced-20260101-000000/a")).unwrap();
            fs::create_dir(it.of("lost+found")).unwrap();
        },
        &[],
        Left,
    ),
    (
        "has run, and the flags name a new server",
        |it| it.has_run_as_planned("a"),
        &ONE_MORE,
        Left,
    ),
    (
        "has run, and its address was changed on the leader",
        |it| it.has_run_as_planned("a"),
        &[
            "--nodes",
            "a.old:50050,b.example:50050,c.example:50050",
            "--server-ids",
            "a,b,c",
        ],
        Left,
    ),
    (
        "was removed from the cluster",
        |it| it.has_run("a", ABC, &[(2, noop()), (2, members(&["b", "c"]))]),
        &[],
        Left,
    ),
    (
        "was added later, and removed again",
        |it| it.has_run("a", &["b", "c"], &[(2, noop()), (2, noop())]),
        &[],
        Left,
    ),
    (
        "op-conductor was started on an empty directory",
        |it| {
            let empty = Cluster::new();
            empty.blank("a", 3);
            fs::rename(empty.0.path().join("a"), it.of("a")).unwrap();
        },
        &[],
        Refused,
    ),
    (
        "all share a directory, and the others have run",
        |it| ["b", "c"].iter().for_each(|id| it.has_run_as_planned(id)),
        &["--first-start"],
        Refused,
    ),
    (
        "the others have run without it",
        |it| {
            ["b", "c"]
                .iter()
                .for_each(|id| it.has_run(id, &["b", "c"], &[(2, noop())]))
        },
        &[],
        Left,
    ),
    (
        "the server has another id than before",
        |it| it.has_run("b", &["x", "b", "y"], &[(2, noop())]),
        &["--first-start"],
        Refused,
    ),
    (
        "a cluster of one server shares its directory with a new one",
        |it| it.has_run("b", &["b"], &[(2, noop())]),
        &[],
        Left,
    ),
    (
        "the volume of another server",
        |it| it.has_run_as_planned("b"),
        &[],
        Refused,
    ),
    (
        "the generated state of another server",
        |it| {
            assert_eq!(it.generate(&["--only", "b"]).0, 0);
            fs::rename(it.of("b"), it.of("a")).unwrap();
        },
        &[],
        Refused,
    ),
    (
        "the state of another cluster",
        |it| it.has_run("a", &["x", "y", "z"], &[(2, noop())]),
        &[],
        Refused,
    ),
    (
        "the state of a cluster at other addresses",
        |it| it.has_run_as_planned("a"),
        &[
            "--nodes",
            "a.other:1,b.other:1,c.other:1",
            "--server-ids",
            "a,b,c",
        ],
        Refused,
    ),
    (
        "the state of another network",
        |it| assert_eq!(it.generate(&["--only", "a", "--network", "one"]).0, 0),
        &["--network", "two"],
        Refused,
    ),
    (
        "generated, and the network is the same",
        |it| assert_eq!(it.generate(&["--only", "a", "--network", "one"]).0, 0),
        &["--network", "one"],
        Left,
    ),
    (
        "the log is missing",
        |it| {
            it.has_run_as_planned("a");
            fs::remove_file(it.of("a/raft-log.db")).unwrap();
        },
        &[],
        Refused,
    ),
    (
        "term and vote are missing",
        |it| {
            it.has_run_as_planned("a");
            fs::remove_file(it.of("a/raft-stable.db")).unwrap();
        },
        &[],
        Refused,
    ),
    (
        "the log has no byte",
        |it| {
            it.has_run_as_planned("a");
            fs::write(it.of("a/raft-log.db"), "").unwrap();
        },
        &[],
        Refused,
    ),
    (
        "the log is cut off",
        |it| {
            it.has_run_as_planned("a");
            File::options()
                .write(true)
                .open(it.of("a/raft-log.db"))
                .unwrap()
                .set_len(9000)
                .unwrap();
        },
        &[],
        Refused,
    ),
    (
        "both metas are zero",
        |it| {
            it.has_run_as_planned("a");
            let mut bytes = fs::read(it.of("a/raft-stable.db")).unwrap();
            bytes[..8192].fill(0);
            fs::write(it.of("a/raft-stable.db"), bytes).unwrap();
        },
        &[],
        Refused,
    ),
    (
        "the databases are exchanged",
        |it| {
            it.has_run_as_planned("a");
            fs::rename(it.of("a/raft-log.db"), it.of("a/x")).unwrap();
            fs::rename(it.of("a/raft-stable.db"), it.of("a/raft-log.db")).unwrap();
            fs::rename(it.of("a/x"), it.of("a/raft-stable.db")).unwrap();
        },
        &[],
        Refused,
    ),
    (
        "only snapshots are left",
        |it| snapshot(&it.of("a"), 9, 2),
        &[],
        Refused,
    ),
    (
        "a restore was killed half-way",
        |it| {
            it.has_run_as_planned("a");
            let other = Volume::new();
            other.has_run_as_planned("a");
            interrupt(&it.data(), &[("a", &other.of("a"))]);
        },
        &[],
        Refused,
    ),
    (
        "compact was killed half-way",
        |it| {
            it.has_run_as_planned("a");
            let other = Volume::new();
            other.has_run_as_planned("a");
            interrupt(&it.of("a"), &[("raft-log.db", &other.of("a/raft-log.db"))]);
        },
        &[],
        Refused,
    ),
    (
        "the volume is mounted one level too low",
        |it| {
            it.has_run_as_planned("a");
            for name in ["raft-log.db", "raft-stable.db"] {
                fs::rename(it.of("a").join(name), it.of(name)).unwrap();
            }
            fs::remove_dir(it.of("a")).unwrap();
        },
        &[],
        Refused,
    ),
    (
        "a file has the server's name",
        |it| fs::write(it.of("a"), "x").unwrap(),
        &[],
        Refused,
    ),
    (
        "other files are in the server's directory",
        |it| {
            fs::create_dir(it.of("a")).unwrap();
            fs::write(it.of("a/jwt.hex"), "key").unwrap();
        },
        &[],
        Refused,
    ),
    (
        "only the description of another cluster is there",
        |it| {
            assert_eq!(it.generate(&["--only", "a", "--initial-term", "7"]).0, 0);
            fs::remove_dir_all(it.of("a")).unwrap();
        },
        &["--first-start"],
        Refused,
    ),
];

const HEAD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");

/// Files and directories, where there are any.
fn content(path: &Path) -> std::collections::BTreeMap<String, Vec<u8>> {
    if path.is_dir() {
        tree(path)
    } else {
        Default::default()
    }
}

#[test]
fn each_kind_of_state_has_its_status_and_its_advice() {
    let mut wrong = Vec::new();
    let mut outputs = String::new();
    for (name, make, more, expected) in CASES {
        let volume = Volume::new();
        make(&volume);
        let before = content(volume.0.path());
        let (code, output) = volume.start("a", more);
        let is_same = content(volume.0.path()) == before;
        let is_right = match expected {
            Generated => {
                let again = volume.start("a", more);
                code == 0
                    && volume.of("a/raft-log.db").is_file()
                    && again.0 == 0
                    && again.1.contains(volume.of("a").to_str().unwrap())
            }
            Left => code == 0 && is_same,
            Refused => code == 1 && is_same && output.contains("hint: "),
        };
        if !matches!(expected, Generated) {
            outputs += &format!("## {name}\n{}\n\n", volume.without_path(&output));
        }
        if !is_right || output.contains("--force") || output.contains("panicked") {
            wrong.push(format!(
                "{name}: status {code}, {}\n{output}",
                if is_same { "untouched" } else { "changed" }
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert_snapshot!(outputs);
}

/// What the link leads to may be a volume that isn't mounted yet, with the server's state.
#[test]
fn a_link_that_leads_nowhere_is_no_free_place() {
    let volume = Volume::new();
    symlink("../disk", volume.of("a")).unwrap();
    let (code, output) = volume.start("a", &["--first-start"]);
    assert!(
        code != 0 && output.contains("(os error"),
        "{code}: {output}"
    );
    assert!(volume.of("a").is_symlink() && !volume.0.path().join("disk").exists());
}

#[test]
fn peers_that_are_not_there_are_named_at_a_first_start() {
    let volume = Volume::new();
    let (code, output) = volume.start(
        "a",
        &["--first-start", "--peer-state", "/nowhere/B;/nowhere/C"],
    );
    assert!(
        code == 0 && volume.of("a/raft-log.db").is_file(),
        "{code}: {output}"
    );
    assert!(
        output.contains("note: --peer-state: ")
            && output.contains("/nowhere/B:")
            && output.contains("/nowhere/C:")
    );
}

#[test]
fn a_server_beside_that_cannot_be_looked_at_may_have_run() {
    let volume = Volume::new();
    symlink("b", volume.of("b")).unwrap();
    let (code, output) = volume.start("a", &["--first-start"]);
    assert!(
        code != 0 && output.contains("(os error"),
        "{code}: {output}"
    );
    assert!(!volume.of("a").exists());
}

#[test]
fn a_server_that_runs_is_read_without_its_locks() {
    let volume = Volume::new();
    volume.has_run_as_planned("a");
    let _held = lock(&[StateDir::new(volume.of("a"))], Duration::ZERO).unwrap();
    assert_snapshot!(volume.without_path(&volume.start("a", &[]).1));
    assert_eq!(volume.start_json("a", &[])["outcome"], "kept");
}

#[test]
fn two_containers_at_once_generate_one_state() {
    let volume = Volume::new();
    let started: Vec<_> = std::thread::scope(|scope| {
        let both: Vec<_> = (0..4)
            .map(|_| scope.spawn(|| volume.start("a", &["--lock-timeout", "30s", "--first-start"])))
            .collect();
        both.into_iter().map(|one| one.join().unwrap()).collect()
    });
    assert!(started.iter().all(|(code, _)| *code == 0), "{started:?}");
    assert_eq!(fs::read_dir(volume.data()).unwrap().count(), 2);
}

/// Answers as an op-conductor does whose cluster has `ids` and is led by `leaders`, one after the other; its URL.
fn conductor(ids: &[&str], leaders: &[&str]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = |id: &&str| format!(r#"{{"id":"{id}","addr":"{id}.example:50050","suffrage":0}}"#);
    let members = format!(
        r#"{{"servers":[{}],"version":4}}"#,
        ids.iter().map(server).collect::<Vec<_>>().join(",")
    );
    let leader = |id: &&str| format!(r#"{{"id":"{id}","addr":"x:1","suffrage":0}}"#);
    let mut leaders: VecDeque<String> = leaders.iter().map(leader).collect();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let mut question = Vec::new();
            while !question.ends_with(b"}") {
                let mut byte = [0; 512];
                let len = stream.read(&mut byte).unwrap();
                assert!(len > 0);
                question.extend_from_slice(&byte[..len]);
            }
            let asks_for = |method: &str| {
                String::from_utf8_lossy(&question).contains(&format!("\"{method}\""))
            };
            let result = match asks_for("conductor_clusterMembership") {
                true => members.clone(),
                false if leaders.len() > 1 => leaders.pop_front().unwrap(),
                false => leaders[0].clone(),
            };
            assert!(
                result == members || asks_for("conductor_leaderWithID"),
                "op-conductor has no other of the two"
            );
            let body = format!(r#"{{"jsonrpc":"2.0","id":1,"result":{result}}}"#);
            let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close";
            write!(
                stream,
                "{head}\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
            .unwrap();
        }
    });
    url
}

#[test]
fn members_in_another_order_and_spelling_are_the_same() {
    let volume = Volume::new();
    assert_eq!(volume.generate(&["--only", "a"]).0, 0);
    let flags = [
        "--nodes",
        "c.example:50050,A.example.:50050,b.example:50050",
        "--server-ids",
        "c,a,b",
    ];
    let (code, output) = volume.start("a", &flags);
    assert!(code == 0 && output.starts_with("OK: "), "{output}");
    assert_eq!(volume.start_json("a", &flags)["outcome"], "kept");
}

#[test]
fn a_lost_volume_stays_empty_while_another_server_leads() {
    let url = conductor(ABC, &["b"]);
    let silent = "http://127.0.0.1:1";
    for first_start in [&["--first-start"][..], &[]] {
        let volume = Volume::new();
        let (code, output) = volume.start(
            "a",
            &[&["--peer-rpc", silent, "--peer-rpc", &url], first_start].concat(),
        );
        assert_eq!(code, 0, "{output}");
        assert_snapshot!("lost_volume", output.replace(&url, "URL"));
        assert!(content(&volume.data()).is_empty());
    }
}

#[test]
fn a_server_that_is_added_gets_no_state_and_the_call_that_adds_it() {
    let url = conductor(ABC, &["b"]);
    for more in [&ONE_MORE[..], &[]] {
        let volume = Volume::new();
        let (code, output) = volume.start("d", &[&["--peer-rpc", &url], more].concat());
        let address = if more.is_empty() {
            "<host:port>"
        } else {
            "d.example:50050"
        };
        let call = format!("\"d\", \"{address}\", 0");
        assert!(
            code == 0 && output.contains("conductor_addServerAsVoter") && output.contains(&call),
            "{code}: {output}"
        );
        assert!(content(&volume.data()).is_empty());
    }
}

#[test]
fn generated_state_of_another_server_beside_it_hinders_none() {
    let volume = Volume::new();
    assert_eq!(volume.generate(&["--only", "a"]).0, 0);
    let (code, output) = volume.start("b", &["--first-start"]);
    assert!(
        code == 0 && volume.of("b").join("raft-log.db").exists(),
        "{code}: {output}"
    );
}

/// Others may have come since the flags named it alone.
#[test]
fn the_first_of_a_cluster_is_generated_again_only_if_it_names_no_other() {
    let alone = ["--nodes", "a.example:50050", "--server-ids", "a"];
    let others = [
        "--nodes",
        "a.example:50050,b.example:50050",
        "--server-ids",
        "a,b",
        "--nonvoters",
        "b",
    ];
    let silent = ["--peer-rpc", "http://127.0.0.1:1"];
    for (flags, code) in [
        (&[&alone[..], &silent].concat()[..], 1),
        (&others, 1),
        (&alone, 0),
    ] {
        let volume = Volume::new();
        let (found, output) = volume.start("a", flags);
        assert_eq!(
            (found, volume.of("a").exists()),
            (code, code == 0),
            "{output}"
        );
    }
}

#[test]
fn when_nobody_answers_the_operator_says_whether_it_is_the_first_start() {
    let volume = Volume::new();
    let peers = ["--peer-rpc", "http://127.0.0.1:1,http://127.0.0.1:2"];
    let (code, output) = volume.start("a", &peers);
    assert!(
        code == 1 && output.contains("--first-start") && output.contains("recover --help"),
        "{output}"
    );
    assert!(content(&volume.data()).is_empty());
    let (code, output) = volume.start("a", &[&peers[..], &["--first-start"]].concat());
    assert_eq!(code, 0, "{output}");
    assert!(volume.of("a/raft-log.db").is_file());
}

/// Something listens, and never answers, as behind a firewall or a proxy.
#[test]
fn a_server_that_cannot_be_asked_may_be_running() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let volume = Volume::new();
    let (code, output) = volume.start(
        "a",
        &[
            "--first-start",
            "--peer-rpc",
            "http://127.0.0.1:1",
            "--peer-rpc",
            &url,
        ],
    );
    assert!(
        code == 1 && output.contains(&url) && output.contains("no_proxy"),
        "{code}: {output}"
    );
    assert!(content(&volume.data()).is_empty());
}

#[test]
fn peers_without_a_leader_are_those_of_a_first_start_or_are_waited_for() {
    let url = conductor(ABC, &[""]);
    let volume = Volume::new();
    let (code, output) = volume.start("a", &["--peer-rpc", &url, "--first-start"]);
    assert!(
        code == 0 && volume.of("a/raft-log.db").is_file(),
        "{output}"
    );
    // An election goes on, and ends.
    let url = conductor(ABC, &["", "", "b"]);
    let volume = Volume::new();
    assert_eq!(volume.start_json("a", &["--peer-rpc", &url])["leader"], "b");
}

#[test]
fn the_directories_of_other_servers_say_whether_the_cluster_has_run() {
    let (volume, other) = (Volume::new(), Volume::new());
    let peer = [
        "--peer-state",
        other.0.path().join("data").to_str().unwrap(),
    ]
    .map(str::to_owned);
    let peer = [peer[0].as_str(), peer[1].as_str()];
    assert_eq!(
        volume.start("a", &peer).0,
        1,
        "an empty directory says nothing"
    );
    other.has_run_as_planned("b");
    let (code, output) = volume.start("a", &[&peer[..], &["--first-start"]].concat());
    // None leads: an empty server must not be the one that completes a quorum.
    assert!(
        code == 1 && output.contains(other.of("b").to_str().unwrap()),
        "{output}"
    );
    assert!(content(&volume.data()).is_empty());
}

#[test]
fn another_server_whose_state_cannot_be_read_may_have_run() {
    let (volume, other) = (Volume::new(), Volume::new());
    assert_eq!(other.generate(&["--only", "b"]).0, 0);
    fs::write(other.of("b/raft-log.db"), "").unwrap();
    let peers = other.data();
    let (code, output) = volume.start(
        "a",
        &["--first-start", "--peer-state", peers.to_str().unwrap()],
    );
    assert!(
        code == 1 && output.contains(other.of("b").to_str().unwrap()),
        "{code}: {output}"
    );
    assert!(content(&volume.data()).is_empty());
}

#[test]
fn an_id_that_is_no_name_is_not_taken_for_a_path() {
    let volume = Volume::new();
    volume.has_run_as_planned("b");
    for id in ["", "../data/b", "."] {
        let (code, output) = volume.start(id, &[]);
        assert!(
            code == 2 && output.contains("--only"),
            "{id:?}: {code}: {output}"
        );
    }
}

/// As on a machine with the unit's files, but for the paths and the other servers.
#[test]
fn the_unit_of_systemd_generates_once_by_its_variables_alone() {
    const PREFIX: &str = "OP_CONDUCTOR_INIT_GENERATE_";
    let unit = fs::read_to_string("deploy/systemd/op-conductor.service").unwrap();
    let volume = Volume::new();
    let files = tempfile::tempdir().unwrap();
    let peers = files.path().join("peers");
    // Of a server that has ended.
    let url = format!(
        "http://{}",
        TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
    );
    fs::write(&peers, &url).unwrap();
    let mut text = fs::read_to_string("deploy/systemd/state.env").unwrap();
    for (name, value) in [
        ("OUTPUT_DIR", volume.data().to_str().unwrap()),
        ("UNSAFE_HEAD", HEAD),
        ("PEER_RPC", &format!("@{}", peers.display())),
    ] {
        assert!(
            text.contains(&format!("\n{PREFIX}{name}='")),
            "a shell reads it"
        );
        text += &format!("{PREFIX}{name}={value}\n");
    }
    let state_env = files.path().join("state.env");
    let line = unit
        .lines()
        .find_map(|line| {
            line.strip_prefix("ExecStartPre=/bin/sh -c '")?
                .strip_suffix('\'')
        })
        .unwrap();
    let line = line.replace("/etc/op-conductor", files.path().to_str().unwrap());
    let program = Path::new(env!("CARGO_BIN_EXE_op-conductor-init"))
        .parent()
        .unwrap();
    let start = || {
        let mut command = std::process::Command::new("/bin/sh");
        command
            .args(["-c", &line])
            .env_clear()
            .env("PATH", program)
            .current_dir(env!("CARGO_MANIFEST_DIR"));
        command.output().unwrap()
    };
    fs::write(&state_env, &text).unwrap();
    assert_eq!(
        start().status.code(),
        Some(1),
        "nobody says whether the cluster has run"
    );
    assert!(content(&volume.data()).is_empty());
    fs::write(
        files.path().join("first-start"),
        format!("{PREFIX}FIRST_START=true\n"),
    )
    .unwrap();
    for peers in [
        format!("{url};{url}"),
        format!("{url}, {url}"),
        format!("{url}$unset"),
    ] {
        fs::write(&state_env, format!("{text}{PREFIX}PEER_RPC={peers}\n")).unwrap();
        assert!(!start().status.success(), "the shell loses peers: {peers}");
        assert!(content(&volume.data()).is_empty());
    }
    fs::write(&state_env, &text).unwrap();
    let first = start();
    assert!(
        first.status.success() && volume.of("sequencer-1/raft-log.db").is_file(),
        "{first:?}"
    );
    let state = content(&volume.data());
    fs::remove_file(files.path().join("first-start")).unwrap();
    assert!(start().status.success());
    assert!(content(&volume.data()) == state);
}

/// It logs each variable that begins with its prefix and isn't its own, with its value. (op-service/util.go ValidateEnvVars)
#[test]
fn op_conductor_gets_no_variable_of_this_program() {
    let read = |path: &str| fs::read_to_string(Path::new("deploy").join(path)).unwrap();
    assert!(!read("systemd/op-conductor.env").contains("\nOP_CONDUCTOR_INIT"));
    let unit = read("systemd/op-conductor.service");
    let files: Vec<&str> = unit
        .lines()
        .filter(|line| line.starts_with("Environment"))
        .collect();
    assert_eq!(
        files,
        ["EnvironmentFile=/etc/op-conductor/op-conductor.env"]
    );
    let pods = read("kubernetes/statefulset.yaml");
    let (_, container) = pods.split_once("\n      containers:").unwrap();
    assert!(!container.contains("OP_CONDUCTOR_INIT") && !container.contains("envFrom"));
}

#[test]
fn the_leaders_generated_state_is_no_other_servers() {
    let volume = Volume::new();
    assert_eq!(volume.generate(&["--only", "a"]).0, 0);
    fs::rename(volume.of("a"), volume.of("b")).unwrap();
    let (code, text) = volume.start("b", &[]);
    assert_eq!(code, 1, "{text}");
    assert_snapshot!(volume.without_path(&text));
    // Not the first of the members.
    let volume = Volume::new();
    for more in [
        &["--initial-leader", "b", "--first-start"][..],
        &["--initial-leader", "b"],
    ] {
        let (code, text) = volume.start("b", more);
        assert_eq!(code, 0, "{text}");
    }
}

#[test]
fn another_plan_is_told_until_the_server_has_run() {
    let volume = Volume::new();
    let told = |leader| {
        let (code, text) = volume.start("a", &["--initial-leader", leader]);
        assert_eq!(code, 0, "{text}");
        assert_eq!(
            volume.start_json("a", &["--initial-leader", leader])["outcome"],
            "kept"
        );
        text.starts_with("WARNING: ") && text.contains("--first-start")
    };
    assert_eq!(volume.generate(&["--only", "a"]).0, 0);
    assert!(!told("a") && told("b"));
    fs::remove_dir_all(volume.of("a")).unwrap();
    volume.has_run_as_planned("a");
    assert!(!told("a") && !told("b"));
}

/// The marker that says so in Kubernetes is forgotten otherwise.
#[test]
fn a_first_start_that_is_over_is_to_be_taken_back() {
    let volume = Volume::new();
    volume.generate(&[]);
    let command = r#"kubectl patch configmap op-conductor-first-start --patch '{"data":{"first-start":"false"}}'"#;
    let says = || volume.start("a", &["--first-start"]).1.contains(command);
    assert!(!says(), "no server has run yet");
    append(
        &volume.of("a").join("raft-log.db"),
        3,
        4,
        LogType::Noop,
        None,
    );
    assert!(says());
}
