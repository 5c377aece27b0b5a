//! What people type, paste and save: each row of tests/inputs/rows.tsv is one input, the bash command that takes it, and its
//! outcome. That is the name of a row with clean input whose answer it must get too, or `refused`. A refusal writes
//! nothing, and its message is in a snapshot.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use serde_json::Value;
use tempfile::TempDir;

use crate::client::client_with;
use crate::common::SplitMix;
use crate::common::state::{Tree, cluster, run_in, tree};
use crate::common::temp_dir;

const ROWS: &str = include_str!("../inputs/rows.tsv");
const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/inputs/files");
const HEAD: &str = include_str!("../inputs/files/head.json");
const NEXT: &str = include_str!("../inputs/files/next.json");

/// State that the commands can use.
const CLEAN: &str = r#"
    oci generate --nodes $N --server-ids $I --initial-leader n2 --unsafe-head $F/head.json --output-dir $S &&
    mkdir log && oci log import --state-dir $L $F/log.ndjson && oci backup --state-dir $S --backup-dir $K && mv $K/* $B
"#;

struct Row {
    name: &'static str,
    outcome: &'static str,
    command: &'static str,
}

/// What a command leaves: the files that it writes where it runs; and what it says, without paths.
struct Played {
    status: i32,
    written: Tree,
    stdout: String,
    all: String,
}

/// The block of an answer.
fn block(answer: &str) -> Value {
    serde_json::from_str::<Value>(answer).unwrap()["result"].take()
}

struct Place {
    top: TempDir,
    client: String,
}

impl Place {
    fn new() -> Place {
        let place = Place {
            top: temp_dir(),
            client: client_with(vec![block(HEAD), block(NEXT)]),
        };
        fs::create_dir(place.path("bin")).unwrap();
        symlink(
            env!("CARGO_BIN_EXE_op-conductor-init"),
            place.path("bin/oci"),
        )
        .unwrap();
        let made = place.bash(CLEAN, place.top.path()).output().unwrap();
        assert!(
            made.status.success(),
            "{}",
            String::from_utf8_lossy(&made.stderr)
        );
        place
    }

    fn path(&self, name: &str) -> PathBuf {
        self.top.path().join(name)
    }

    fn bash(&self, script: &str, directory: &Path) -> Command {
        let mut bash = Command::new("bash");
        let path = format!(
            "{}:{}",
            self.path("bin").display(),
            std::env::var("PATH").unwrap()
        );
        let nodes = "n1.example.org:50050,n2.example.org:50050,n3.example.org:50050";
        bash.args(["-c", script])
            .current_dir(directory)
            .env_clear()
            .env("PATH", path);
        bash.envs([
            ("LC_ALL", "C.UTF-8"),
            ("TZ", "UTC"),
            ("N", nodes),
            ("I", "n1,n2,n3"),
            ("F", FILES),
            ("R", &self.client),
        ]);
        bash.env("S", self.path("state"))
            .env("L", self.path("log/n2"))
            .env("K", self.path("backups"));
        bash.env("B", self.path("backups/raft-backup-20261123-030000"));
        bash.stdin(std::process::Stdio::null());
        bash
    }

    fn play(&self, row: &Row) -> Played {
        let scratch = self.path("rows").join(row.name);
        let here = scratch.join("here");
        fs::create_dir_all(here.join("home")).unwrap();
        fs::create_dir(scratch.join("tmp")).unwrap();
        let mut bash = self.bash(row.command, &here);
        let output = bash
            .env("HOME", here.join("home"))
            .env("T", scratch.join("tmp"))
            .output()
            .unwrap();
        let text = |bytes: &[u8]| without_paths(&String::from_utf8_lossy(bytes), self.top.path());
        let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
        let mut written = tree(&here);
        written.retain(|path, _| !path.ends_with('/'));
        Played {
            status: output.status.code().unwrap(),
            written,
            all: stdout.clone() + &stderr,
            stdout,
        }
    }
}

/// The same text with a word for each path of this run.
fn without_paths(text: &str, top: &Path) -> String {
    let tops = [top.to_str().unwrap(), FILES, "/dev/"];
    let is_end = |letter: char| " ,:'\"\n".contains(letter);
    tops.iter().fold(text.to_owned(), |text, top| {
        let mut parts = text.split(top);
        let first = parts.next().unwrap_or_default().to_owned();
        first
            + &parts
                .map(|part| format!("PATH{}", &part[part.find(is_end).unwrap_or(part.len())..]))
                .collect::<String>()
    })
}

fn rows() -> Vec<Row> {
    let lines = ROWS
        .lines()
        .skip(1)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    let row = |line: &'static str| match line.split('\t').collect::<Vec<_>>().as_slice() {
        [name, outcome, command] => Row {
            name,
            outcome,
            command,
        },
        other => panic!("expected three columns: {other:?}"),
    };
    lines.map(row).collect()
}

/// Why the outcome is another one.
fn judge(row: &Row, played: &Played, clean: &BTreeMap<&str, Played>) -> Option<String> {
    let Played {
        status,
        written,
        stdout,
        all,
    } = played;
    let is_right = if row.outcome == "refused" {
        [1, 2].contains(status) && written.is_empty()
    } else {
        let clean = &clean[row.outcome];
        *status == 0
            && *written == clean.written
            && (!written.is_empty() || *stdout == clean.stdout)
    };
    let files: Vec<&String> = written.keys().collect();
    (!is_right).then(|| {
        format!(
            "{}: expected {}, found status {status}, files {files:?}:\n{all}",
            row.name, row.outcome
        )
    })
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs GNU sed and coreutils")]
fn what_people_type_paste_and_save_is_read_as_it_is_meant_or_refused_with_the_cause() {
    let (place, rows) = (Place::new(), rows());
    let (clean, others): (Vec<Row>, Vec<Row>) =
        rows.into_iter().partition(|row| row.outcome == "clean");
    let play = |rows: &[Row]| {
        let (next, played) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()));
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    while let Some(row) = rows.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let found = place.play(row);
                        played.lock().unwrap().insert(row.name, found);
                    }
                });
            }
        });
        played.into_inner().unwrap()
    };
    let clean = play(&clean);
    for (name, played) in &clean {
        assert_eq!(played.status, 0, "{name}: {}", played.all);
    }
    let played = play(&others);
    let wrong: Vec<String> = others
        .iter()
        .filter_map(|row| judge(row, &played[row.name], &clean))
        .collect();
    assert!(
        wrong.is_empty(),
        "{} of {}:\n{}",
        wrong.len(),
        others.len(),
        wrong.join("\n")
    );

    let refused = others.iter().filter(|row| row.outcome == "refused");
    let messages: Vec<String> = refused
        .map(|row| format!("## {}\n{}", row.name, played[row.name].all))
        .collect();
    insta::assert_snapshot!("refusals", messages.join("\n"));
}

/// Ids and paths that hold line ends, commands for GitHub, and marks that turn the writing around.
#[test]
fn no_name_makes_a_line_or_a_command_of_its_own() {
    const PARTS: [&str; 8] = [
        "n",
        " ",
        "\n",
        "\r",
        "\u{202e}",
        "##[error]FORGED",
        "'",
        "\u{1b}[2J",
    ];
    let mut random = SplitMix(1);
    for _ in 0..6 {
        let mut part = || {
            (0..4)
                .map(|_| PARTS[random.index(PARTS.len())])
                .collect::<String>()
        };
        let name = format!(
            "a{}\nFORGED{}\n::error title=FORGED::{}",
            part(),
            part(),
            part()
        );
        let dir = temp_dir();
        let state = cluster(dir.path());
        fs::rename(state.join("c"), state.join(&name)).unwrap();
        let all = dir.path().join(&name);
        fs::rename(state, &all).unwrap();
        let (all, one) = (all.to_str().unwrap(), all.join(&name));
        let one = one.to_str().unwrap();
        for command in [
            &["info", "--state-dir", all][..],
            &["verify", "--state-dir", all],
            &["verify", "--state-dir", all, "--format", "github"],
            &["verify", "--state-dir", one],
            &["log", "--state-dir", all],
            &["recover", "plan", all],
            &[
                "backup",
                "--state-dir",
                all,
                "--backup-dir",
                &format!("{all}-backups"),
            ],
            &[
                "generate",
                "--server-ids",
                &name,
                "--nodes",
                &name,
                "--initial-leader",
                &name,
            ],
        ] {
            let (_, stdout, stderr) = run_in(dir.path(), command);
            for line in stdout.lines().chain(stderr.lines()) {
                let is_forged = line.trim_start().starts_with("FORGED")
                    || line.trim_start().starts_with("::error title=FORGED");
                let is_hidden = line.contains("##[") || line.contains(['\u{202e}', '\u{1b}', '\r']);
                assert!(
                    !is_forged && !is_hidden,
                    "{command:?}: {line:?}\n{stdout}{stderr}"
                );
            }
        }
    }
}
