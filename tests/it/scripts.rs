//! Calls in scripts of earlier releases, on what these had: rules that came later don't stop them.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::Path;
use std::process::Command;
use std::thread;

use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::plan::{Plan, StateFiles};
use serde_json::Value;

use crate::common::command::{command, run, shown};
use crate::common::state::{V3_FILE, cluster, run_in, tree};
use crate::common::temp_dir;
use crate::quorum::{ABC, Cluster, block};

/// The first state of three servers at `nodes`, as a release wrote it that took any address.
fn state_at(directory: &Path, nodes: &str) {
    state_of(directory, nodes, "a,b,c", "a");
}

fn state_of(directory: &Path, nodes: &str, ids: &str, leader: &str) {
    let spec = ClusterSpec::parse(&SpecText::new(nodes, ids, leader)).unwrap();
    for node in Plan::new(&spec).nodes() {
        let StateFiles { log, stable } = node.files(4096).unwrap();
        let server = directory.join(&node.server.id);
        fs::create_dir_all(&server).unwrap();
        fs::write(server.join("raft-log.db"), log).unwrap();
        fs::write(server.join("raft-stable.db"), stable).unwrap();
    }
}

#[test]
fn the_flags_of_state_that_is_there_are_taken_whatever_its_addresses() {
    let dir = temp_dir();
    for (at, own) in [
        "127.0.0.1:50050",
        "0.0.0.0:50050",
        "host.docker.internal:50050",
    ]
    .into_iter()
    .enumerate()
    {
        let (state, new) = (format!("state-{at}"), format!("new-{at}"));
        let nodes = format!("{own},b.example:50050,c.example:50050");
        state_at(&dir.path().join(&state), &nodes);
        let generate = |output_dir: &str, more: &[&str]| {
            let flags = [
                "generate",
                "--nodes",
                &nodes,
                "--server-ids",
                "a,b,c",
                "--initial-leader",
                "a",
            ];
            run_in(
                dir.path(),
                &[&flags[..], &["--output-dir", output_dir], more].concat(),
            )
        };
        for more in [&[][..], &["--dry-run"], &["--only", "a", "--if-absent"]] {
            let (code, stdout, stderr) = generate(&state, more);
            assert_eq!(code, 0, "{more:?}: {stderr}");
            assert!(
                stderr.contains("warning: ") && stderr.contains(own),
                "{more:?}: {stdout}{stderr}"
            );
        }
        for more in [
            &[][..],
            &["--dry-run"],
            &["--only", "a", "--if-absent", "--first-start"],
        ] {
            let (code, _, stderr) = generate(&new, more);
            assert!(
                code == 2 && stderr.contains("error: --nodes: item 1"),
                "{more:?}: {code}: {stderr}"
            );
            assert!(!dir.path().join(&new).join("a").exists());
        }
    }
}

#[test]
fn the_flags_of_state_that_is_there_are_taken_whatever_its_ids() {
    let dir = temp_dir();
    let (nodes, ids) = (
        "a.example:50050,b.example:50050,c.example:50050",
        "zone=a,{b},c*",
    );
    state_of(&dir.path().join("state"), nodes, ids, "zone=a");
    let generate = |output_dir: &str, more: &[&str]| {
        let flags = [
            "generate",
            "--nodes",
            nodes,
            "--server-ids",
            ids,
            "--initial-leader",
            "zone=a",
        ];
        run_in(
            dir.path(),
            &[&flags[..], &["--output-dir", output_dir], more].concat(),
        )
    };
    for more in [&[][..], &["--dry-run"], &["--only", "{b}", "--if-absent"]] {
        let (code, _, stderr) = generate("state", more);
        assert_eq!(code, 0, "{more:?}: {stderr}");
    }
    for more in [
        &[][..],
        &["--dry-run"],
        &["--only", "{b}", "--if-absent", "--first-start"],
    ] {
        let (code, _, stderr) = generate("new", more);
        let expected = "error: --server-ids: item 1 \"zone=a\"";
        assert!(
            code == 2 && stderr.contains(expected),
            "{more:?}: {code}: {stderr}"
        );
    }
}

#[test]
fn a_cluster_with_an_address_that_nobody_reaches_is_recovered_and_new_ones_are_refused() {
    let dir = temp_dir();
    state_at(
        &dir.path().join("state"),
        "127.0.0.1:50050,b.example:50050,c.example:50050",
    );
    let plan = |more: &[&str]| {
        let flags = [
            "recover",
            "plan",
            "state",
            "--unsafe-head",
            V3_FILE,
            "--allow",
            "RECOVER-001,RECOVER-002",
        ];
        run_in(dir.path(), &[&flags[..], more].concat())
    };
    let (code, stdout, stderr) = plan(&["--output", "plan.json"]);
    assert!(
        code == 0 && stdout.contains("CLUSTER-020"),
        "{code}: {stdout}{stderr}"
    );
    let (code, _, stderr) = run_in(
        dir.path(),
        &["recover", "apply", "plan.json", "--output-dir", "new"],
    );
    assert_eq!(code, 0, "{stderr}");
    let (code, _, stderr) = plan(&["--set", "b=localhost:50051"]);
    assert!(
        code == 2 && stderr.contains("localhost:50051"),
        "{code}: {stderr}"
    );
}

#[test]
fn a_list_of_members_can_say_more_than_who_they_are() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let server =
        |id: &str| format!(r#"{{"id":"{id}","address":"{id}.example:50050","zone":"eu"}}"#);
    let list = format!("[{}]", ["a", "b", "c"].map(server).join(","));
    for text in [
        &list,
        &format!(r#"{{"comment":"prod","network":7,"servers":{list}}}"#),
    ] {
        fs::write(dir.path().join("members.json"), text).unwrap();
        let verified = run_in(
            dir.path(),
            &["verify", "--state-dir", "state", "--expect", "members.json"],
        );
        assert_eq!(verified.0, 0, "{verified:?}");
    }
    fs::write(
        dir.path().join("members.json"),
        format!(r#"{{"comment":"prod","servers":{list}}}"#),
    )
    .unwrap();
    let generate = |file: &str, more: &[&str]| {
        let flags = [
            "generate",
            "--members",
            file,
            "--initial-leader",
            "a",
            "--output-dir",
            "new",
            "--force",
        ];
        run_in(dir.path(), &[&flags[..], more].concat())
    };
    let (code, _, stderr) = generate("members.json", &[]);
    assert_eq!(code, 0, "{stderr}");
    // One cluster takes any label.
    let described = state.join("cluster.json");
    for label in ["one", "other"] {
        let (code, _, stderr) = generate(described.to_str().unwrap(), &["--network", label]);
        assert_eq!(code, 0, "{stderr}");
        fs::copy(dir.path().join("new/cluster.json"), &described).unwrap();
        let file: Value = serde_json::from_slice(&fs::read(&described).unwrap()).unwrap();
        assert_eq!(file["network"], label);
    }
}

#[test]
#[ignore = "extended: needs root"]
fn what_a_backup_says_of_owners_counts_where_all_was_roots() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let log = state.join("a/raft-log.db");
    let own = |uid| {
        tree(&state)
            .keys()
            .for_each(|path| chown(state.join(path), Some(uid), Some(uid)).unwrap())
    };
    own(1000);
    assert_eq!(
        run_in(
            dir.path(),
            &["backup", "--state-dir", "state", "--backup-dir", "backups"]
        )
        .0,
        0
    );
    // As `docker cp` leaves it.
    own(0);
    let backup = fs::read_dir(dir.path().join("backups"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let flags = [
        "restore",
        "--backup-dir",
        backup.to_str().unwrap(),
        "--state-dir",
        "state",
        "--force",
    ];
    let (code, _, stderr) = run_in(dir.path(), &flags);
    assert_eq!(
        (
            code,
            log.metadata().unwrap().uid(),
            state.join("a").metadata().unwrap().uid()
        ),
        (0, 1000, 1000)
    );
    assert!(!stderr.contains("chown"), "{stderr}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn a_report_goes_where_it_is_sent_or_that_is_an_error() {
    let dir = temp_dir();
    cluster(dir.path());
    let verify = |file: &str| {
        run_in(
            dir.path(),
            &["verify", "--state-dir", "state", "--junit", file],
        )
    };
    let (code, stdout, stderr) = verify("missing/report.xml");
    assert!(
        code == 2 && stdout.is_empty() && stderr.contains("missing/report.xml"),
        "{code}: {stdout}{stderr}"
    );
    let (code, _, stderr) = verify("/dev/full");
    assert!(
        code == 0 && stderr.starts_with("warning: --junit"),
        "{code}: {stderr}"
    );
    let quiet = run_in(
        dir.path(),
        &[
            "verify",
            "-q",
            "--state-dir",
            "state",
            "--html",
            "/dev/full",
        ],
    );
    assert!(
        quiet.0 == 0 && quiet.2.starts_with("warning: --html"),
        "a report is missing: {quiet:?}"
    );
    let both = [
        "verify",
        "--state-dir",
        "state",
        "--junit",
        "both",
        "--html",
        "./both",
    ];
    let (code, _, stderr) = run_in(dir.path(), &both);
    assert!(
        code == 2 && stderr.contains("--junit") && stderr.contains("--html"),
        "{code}: {stderr}"
    );
    assert!(
        fs::read_to_string(dir.path().join("both"))
            .unwrap()
            .starts_with("<?xml"),
        "why there is no report"
    );
    let (pipe, link) = (dir.path().join("pipe"), dir.path().join("link"));
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    symlink(&pipe, &link).unwrap();
    let received = thread::spawn(move || {
        let mut text = String::new();
        File::open(pipe).unwrap().read_to_string(&mut text).unwrap();
        text
    });
    assert_eq!(verify("link").0, 0);
    assert!(received.join().unwrap().contains("<testsuites") && link.is_symlink());
    // Standard output is a file here, which has a name of its own.
    let mut answer = File::create(dir.path().join("answer")).unwrap();
    writeln!(answer, "before").unwrap();
    let mut verify = command(
        dir.path(),
        &["verify", "--state-dir", "state", "--junit", "/dev/stdout"],
    );
    assert!(verify.stdout(answer).status().unwrap().success());
    let answer = fs::read_to_string(dir.path().join("answer")).unwrap();
    assert!(
        answer.starts_with("before\n<?xml") && answer.contains("OK: "),
        "{answer}"
    );
}

#[test]
fn a_variable_with_a_comma_can_be_one_path() {
    let dir = temp_dir();
    cluster(dir.path());
    fs::rename(dir.path().join("state"), dir.path().join("raft,prod")).unwrap();
    for variable in [
        "OP_CONDUCTOR_INIT_STATE_DIR",
        "OP_CONDUCTOR_INIT_VERIFY_STATE_DIR",
    ] {
        let output = command(dir.path(), &["verify"])
            .env(variable, "raft,prod")
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(0), "{}", shown(&output));
        let both = command(dir.path(), &["verify"])
            .env(variable, "raft,prod/a,raft,prod/b")
            .output()
            .unwrap();
        let said = shown(&both);
        assert!(
            both.status.code() == Some(2) && said.contains(" raft:"),
            "{said}"
        );
    }
}

#[test]
fn what_begins_as_a_hash_does_is_that_and_else_a_number() {
    let it = Cluster::new();
    // The hash of block 100 begins with e3ce, and no other one so.
    it.server(
        "a",
        2,
        ABC,
        &[100, 0xe3c, 0xe3d].map(|number| (2, block(number))),
    );
    let search = |block: &str| {
        let output = run(
            it.0.path(),
            &[
                "log",
                "search",
                "--state-dir",
                "a",
                "--format",
                "json",
                "--block",
                block,
            ],
        );
        let lines = String::from_utf8(output.stdout.clone()).unwrap();
        let entry = |line: &str| {
            serde_json::from_str::<Value>(line).unwrap()["block"]["number"]
                .as_u64()
                .unwrap()
        };
        lines.lines().map(entry).collect::<Vec<_>>()
    };
    assert_eq!([search("0xe3c"), search("0xe3d")], [[100], [0xe3d]]);
}
