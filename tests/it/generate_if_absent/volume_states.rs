//! A table of the states in which an init container may find its volume, with the outcome of each.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};

use insta::assert_snapshot;

use super::{ABC, FOUR_SERVERS, Volume, read_files};
use crate::backup::set_file_len;
use crate::common::state::{V3_PAYLOAD_PATH, add_snapshot};
use crate::fixtures::cluster::{Cluster, members, noop};
use crate::replace::stage_interrupted_replacement;

/// The page size of the test databases, whose first two pages are the meta pages.
const PAGE_SIZE: usize = 4096;

/// The outcome of the init container.
#[derive(PartialEq)]
enum Outcome {
    /// It exits 0 and generates the server.
    Generated,
    /// It exits 0, changes nothing, and reports the existing state.
    Kept,
    /// It exits 1, changes nothing, and prints a hint.
    Refused,
}

/// One state of the volume of server `a`.
struct Case {
    /// The heading of this case in the snapshot.
    name: &'static str,
    prepare: fn(&Volume),
    /// Additional flags for the init container.
    flags: &'static [&'static str],
    expected: Outcome,
}

const CASES: &[Case] = &[
    Case {
        name: "no directory",
        prepare: |volume| fs::remove_dir(volume.data()).unwrap(),
        flags: &["--first-start"],
        expected: Outcome::Generated,
    },
    Case {
        name: "an empty volume",
        prepare: |_| {},
        flags: &["--first-start"],
        expected: Outcome::Generated,
    },
    Case {
        name: "an empty volume, and nobody says whether the cluster has run",
        prepare: |_| {},
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "a new volume with lost+found",
        prepare: |volume| fs::create_dir(volume.path("lost+found")).unwrap(),
        flags: &["--first-start"],
        expected: Outcome::Generated,
    },
    Case {
        name: "an empty directory of the server",
        prepare: |volume| fs::create_dir(volume.path("a")).unwrap(),
        flags: &["--first-start"],
        expected: Outcome::Generated,
    },
    Case {
        name: "lost+found in the server's directory",
        prepare: |volume| fs::create_dir_all(volume.path("a/lost+found")).unwrap(),
        flags: &["--first-start"],
        expected: Outcome::Generated,
    },
    Case {
        name: "an empty directory for the server's snapshots, where a volume may be mounted",
        prepare: |volume| fs::create_dir_all(volume.path("a/snapshots/lost+found")).unwrap(),
        flags: &["--first-start"],
        expected: Outcome::Generated,
    },
    Case {
        name: "the log of a fork of op-conductor",
        prepare: |volume| fs::create_dir_all(volume.path("a/raft-wal")).unwrap(),
        flags: &["--first-start"],
        expected: Outcome::Refused,
    },
    Case {
        name: "a first generation that was killed before it decided anything",
        prepare: |volume| fs::create_dir_all(volume.path(".op-conductor-init-dead/new/a")).unwrap(),
        flags: &["--first-start"],
        expected: Outcome::Generated,
    },
    Case {
        name: "a first generation that was killed half-way",
        prepare: |volume| {
            let other = Volume::new();
            other.generate(&["--only", "a"]);
            stage_interrupted_replacement(
                &volume.data(),
                &[
                    ("a", &other.path("a")),
                    ("cluster.json", &other.path("cluster.json")),
                ],
            );
        },
        flags: &[],
        expected: Outcome::Generated,
    },
    Case {
        name: "a first generation that was killed half-way, and others may write to what it left",
        prepare: |volume| {
            let other = Volume::new();
            other.generate(&["--only", "a"]);
            stage_interrupted_replacement(&volume.data(), &[("a", &other.path("a"))]);
            fs::set_permissions(
                volume.path(".op-conductor-init-dead"),
                Permissions::from_mode(0o777),
            )
            .unwrap();
        },
        // A real run opens the state, which is refused for another reason.
        flags: &["--dry-run"],
        expected: Outcome::Refused,
    },
    Case {
        name: "generated",
        prepare: |volume| volume.generate(&["--only", "a"]),
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "run, and beside it another server's generation was killed half-way",
        prepare: |volume| {
            let other = Volume::new();
            other.generate(&["--only", "b"]);
            volume.add_used_member("a");
            stage_interrupted_replacement(&volume.data(), &[("b", &other.path("b"))]);
        },
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "generated, and the flags have another term since",
        prepare: |volume| volume.generate(&["--only", "a"]),
        flags: &["--initial-term", "9"],
        expected: Outcome::Kept,
    },
    Case {
        name: "generated, and the flags have another address since",
        prepare: |volume| volume.generate(&["--only", "a"]),
        flags: &[
            "--nodes",
            "a.example:50050,b.new:50050,c.example:50050",
            "--server-ids",
            "a,b,c",
        ],
        expected: Outcome::Kept,
    },
    Case {
        name: "has run",
        prepare: |volume| volume.add_used_member("a"),
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "has run, and the execution client is down",
        prepare: |volume| volume.add_used_member("a"),
        flags: &["--execution-rpc", "http://127.0.0.1:1"],
        expected: Outcome::Kept,
    },
    Case {
        name: "has run, and nobody answers",
        prepare: |volume| volume.add_used_member("a"),
        flags: &["--peer-rpc", "http://127.0.0.1:1"],
        expected: Outcome::Kept,
    },
    Case {
        name: "has run, with a snapshot",
        prepare: |volume| {
            volume.generate(&["--only", "a", "--unsafe-head", V3_PAYLOAD_PATH]);
            add_snapshot(&volume.path("a"), 2, 1);
        },
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "has run, on another disk",
        prepare: |volume| {
            volume.add_used_member("a");
            fs::rename(volume.path("a"), volume.dir.path().join("disk")).unwrap();
            symlink("../disk", volume.path("a")).unwrap();
        },
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "has run, with leftovers of calls and lost+found",
        prepare: |volume| {
            volume.add_used_member("a");
            fs::create_dir_all(volume.path(".op-conductor-init-dead/new/a")).unwrap();
            fs::create_dir_all(volume.path(".replaced-20260101-000000/a")).unwrap();
            fs::create_dir(volume.path("lost+found")).unwrap();
        },
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "has run, and the flags name a new server",
        prepare: |volume| volume.add_used_member("a"),
        flags: &FOUR_SERVERS,
        expected: Outcome::Kept,
    },
    Case {
        name: "has run, and its address was changed on the leader",
        prepare: |volume| volume.add_used_member("a"),
        flags: &[
            "--nodes",
            "a.old:50050,b.example:50050,c.example:50050",
            "--server-ids",
            "a,b,c",
        ],
        expected: Outcome::Kept,
    },
    Case {
        name: "was removed from the cluster",
        prepare: |volume| {
            volume.add_used_server("a", ABC, &[(2, noop()), (2, members(&["b", "c"]))]);
        },
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "was added later, and removed again",
        prepare: |volume| volume.add_used_server("a", &["b", "c"], &[(2, noop()), (2, noop())]),
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "op-conductor was started on an empty directory",
        prepare: |volume| {
            let empty = Cluster::new();
            empty.empty_server("a", 3);
            fs::rename(empty.0.path().join("a"), volume.path("a")).unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "all share a directory, and the others have run",
        prepare: |volume| {
            for id in ["b", "c"] {
                volume.add_used_member(id);
            }
        },
        flags: &["--first-start"],
        expected: Outcome::Refused,
    },
    Case {
        name: "the others have run without it",
        prepare: |volume| {
            for id in ["b", "c"] {
                volume.add_used_server(id, &["b", "c"], &[(2, noop())]);
            }
        },
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "the server has another id than before",
        prepare: |volume| volume.add_used_server("b", &["x", "b", "y"], &[(2, noop())]),
        flags: &["--first-start"],
        expected: Outcome::Refused,
    },
    Case {
        name: "a cluster of one server shares its directory with a new one",
        prepare: |volume| volume.add_used_server("b", &["b"], &[(2, noop())]),
        flags: &[],
        expected: Outcome::Kept,
    },
    Case {
        name: "the volume of another server",
        prepare: |volume| volume.add_used_member("b"),
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "the generated state of another server",
        prepare: |volume| {
            volume.generate(&["--only", "b"]);
            fs::rename(volume.path("b"), volume.path("a")).unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "the state of another cluster",
        prepare: |volume| volume.add_used_server("a", &["x", "y", "z"], &[(2, noop())]),
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "the state of a cluster at other addresses",
        prepare: |volume| volume.add_used_member("a"),
        flags: &[
            "--nodes",
            "a.other:1,b.other:1,c.other:1",
            "--server-ids",
            "a,b,c",
        ],
        expected: Outcome::Refused,
    },
    Case {
        name: "the state of another network",
        prepare: |volume| volume.generate(&["--only", "a", "--network", "one"]),
        flags: &["--network", "two"],
        expected: Outcome::Refused,
    },
    Case {
        name: "generated, and the network is the same",
        prepare: |volume| volume.generate(&["--only", "a", "--network", "one"]),
        flags: &["--network", "one"],
        expected: Outcome::Kept,
    },
    Case {
        name: "the log is missing",
        prepare: |volume| {
            volume.add_used_member("a");
            fs::remove_file(volume.path("a/raft-log.db")).unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "term and vote are missing",
        prepare: |volume| {
            volume.add_used_member("a");
            fs::remove_file(volume.path("a/raft-stable.db")).unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "the log has no byte",
        prepare: |volume| {
            volume.add_used_member("a");
            fs::write(volume.path("a/raft-log.db"), "").unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "the log is cut off",
        prepare: |volume| {
            volume.add_used_member("a");
            set_file_len(&volume.path("a/raft-log.db"), 9000);
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "both metas are zero",
        prepare: |volume| {
            volume.add_used_member("a");
            let mut bytes = fs::read(volume.path("a/raft-stable.db")).unwrap();
            bytes[..2 * PAGE_SIZE].fill(0);
            fs::write(volume.path("a/raft-stable.db"), bytes).unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "the databases are exchanged",
        prepare: |volume| {
            volume.add_used_member("a");
            fs::rename(volume.path("a/raft-log.db"), volume.path("a/x")).unwrap();
            fs::rename(
                volume.path("a/raft-stable.db"),
                volume.path("a/raft-log.db"),
            )
            .unwrap();
            fs::rename(volume.path("a/x"), volume.path("a/raft-stable.db")).unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "only snapshots are left",
        prepare: |volume| add_snapshot(&volume.path("a"), 9, 2),
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "a restore was killed half-way",
        prepare: |volume| {
            volume.add_used_member("a");
            let other = Volume::new();
            other.add_used_member("a");
            stage_interrupted_replacement(&volume.data(), &[("a", &other.path("a"))]);
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "compact was killed half-way",
        prepare: |volume| {
            volume.add_used_member("a");
            let other = Volume::new();
            other.add_used_member("a");
            stage_interrupted_replacement(
                &volume.path("a"),
                &[("raft-log.db", &other.path("a/raft-log.db"))],
            );
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "the volume is mounted one level too low",
        prepare: |volume| {
            volume.add_used_member("a");
            for name in ["raft-log.db", "raft-stable.db"] {
                fs::rename(volume.path("a").join(name), volume.path(name)).unwrap();
            }
            fs::remove_dir(volume.path("a")).unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "a file has the server's name",
        prepare: |volume| fs::write(volume.path("a"), "x").unwrap(),
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "other files are in the server's directory",
        prepare: |volume| {
            fs::create_dir(volume.path("a")).unwrap();
            fs::write(volume.path("a/jwt.hex"), "key").unwrap();
        },
        flags: &[],
        expected: Outcome::Refused,
    },
    Case {
        name: "only the description of another cluster is there",
        prepare: |volume| {
            volume.generate(&["--only", "a", "--initial-term", "7"]);
            fs::remove_dir_all(volume.path("a")).unwrap();
        },
        flags: &["--first-start"],
        expected: Outcome::Refused,
    },
];

#[test]
fn each_volume_state_has_the_expected_outcome_and_output() {
    let mut failures = Vec::new();
    let mut outputs = String::new();
    for Case {
        name,
        prepare,
        flags,
        expected,
    } in CASES
    {
        let volume = Volume::new();
        prepare(&volume);
        let before = read_files(volume.dir.path());
        let result = volume.start("a", flags);
        let code = result.exit_code();
        let output = result.single_line();
        let is_unchanged = read_files(volume.dir.path()) == before;

        // Generated state must also be recognized at the next start.
        let is_expected = match expected {
            Outcome::Generated => {
                let second = volume.start("a", flags);
                code == 0
                    && volume.path("a/raft-log.db").is_file()
                    && second.exit_code() == 0
                    && second
                        .single_line()
                        .contains(volume.path("a").to_str().unwrap())
            }
            Outcome::Kept => code == 0 && is_unchanged,
            Outcome::Refused => code == 1 && is_unchanged && output.contains("hint: "),
        };
        if *expected != Outcome::Generated {
            outputs += &format!("## {name}\n{}\n\n", volume.without_path(&output));
        }

        // No output may suggest `--force`, because that flag can lose data.
        if !is_expected || output.contains("--force") || output.contains("panicked") {
            failures.push(format!(
                "{name}: status {code}, {}\n{output}",
                if is_unchanged { "untouched" } else { "changed" }
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert_snapshot!(outputs);
}
