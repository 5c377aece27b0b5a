//! The inputs, flags and refusals of `recover plan`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::LogType;
use op_conductor_init::state::StateDir;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::lock;
use serde_json::{Value, json};

use super::{
    ENTRIES_MAY_BE_LOST, HEAD_REPLACED, LEADER_TERM, LOST_SERVERS_MAY_RETURN, SERVER_RUNNING,
    SOURCE_CORRUPT, StoppedCluster, run_json,
};
use crate::common::command::run;
use crate::common::state::{V3_PAYLOAD, V3_PAYLOAD_PATH, append_log_entry, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

#[test]
fn plan_from_one_of_three_servers_is_refused_with_the_possible_loss() {
    let stopped = StoppedCluster::new();
    let plan = stopped.path("plan.json");
    let output = stopped
        .run(&["recover", "plan", &stopped.server("c"), "--output", &plan])
        .expect_exit(1);
    insta::assert_snapshot!(output.stdout + "--\n" + &output.stderr);
    assert!(!Path::new(&plan).exists());

    // The refusal can be overridden, with ids in any case.
    let allow = format!(
        "{},{LOST_SERVERS_MAY_RETURN}",
        ENTRIES_MAY_BE_LOST.to_lowercase()
    );
    run(&[
        "recover",
        "plan",
        &stopped.server("c"),
        "--output",
        &plan,
        "--allow",
        &allow,
    ])
    .expect_exit(0);
}

#[test]
fn server_may_be_given_by_its_database_files() {
    let stopped = StoppedCluster::new();
    let files = [LOG_FILE, STABLE_FILE].map(|name| format!("{}/{name}", stopped.server("b")));
    let output = stopped
        .run(&[
            "recover",
            "plan",
            &stopped.server("a"),
            &files[0],
            &files[1],
        ])
        .expect_exit(0);
    assert!(output.stderr.is_empty(), "{output}");
}

#[test]
fn salvaged_server_does_not_count_toward_the_quorum() {
    let stopped = StoppedCluster::new();
    let plan = stopped.path("plan.json");
    let out = stopped.path("out");
    // Nothing was lost.
    run(&[
        "salvage",
        "--state-dir",
        &stopped.server("c"),
        "--output-dir",
        &out,
    ])
    .expect_exit(0);
    let intact = stopped.server("a");

    // A mark that cannot be read has the same effect.
    fs::write(stopped.state.join("b/salvage.json"), "{").unwrap();
    for salvaged in [&stopped.path("out/c"), &stopped.server("b")] {
        let output = run_json(&["recover", "plan", &intact, salvaged, "--output", &plan])
            .expect_exit(1)
            .json();
        assert_eq!(output["plan"]["coverage"]["counted"], json!(["a"]));
    }
}

#[test]
fn existing_plan_is_not_overwritten_by_a_different_one() {
    let stopped = StoppedCluster::new();
    stopped.plan(&[stopped.server("a"), stopped.server("b")]);
    stopped.plan(&[stopped.server("b"), stopped.server("a")]);
    let plan = stopped.path("plan.json");
    let before = fs::read(&plan).unwrap();
    run(&[
        "recover",
        "plan",
        &stopped.server("a"),
        &stopped.server("c"),
        "--output",
        &plan,
    ])
    .expect_exit(1)
    .expect_in_stderr(&plan);
    assert_eq!(fs::read(&plan).unwrap(), before);
}

#[test]
fn collected_facts_and_backups_are_accepted_as_inputs() {
    let stopped = StoppedCluster::new();
    let facts = stopped.path("b.json");
    stopped
        .run(&[
            "recover",
            "collect",
            &stopped.server("b"),
            "--output",
            &facts,
        ])
        .expect_exit(0);
    let backups = stopped.path("backups");
    run(&[
        "backup",
        "--state-dir",
        &stopped.server("c"),
        "--backup-dir",
        &backups,
        "--archive",
    ]);
    let backup = fs::read_dir(&backups)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();

    // All three kinds of input can be mixed, but a backup does not count toward the quorum.
    let plan = stopped.plan(&[
        stopped.server("a"),
        facts,
        backup.to_str().unwrap().to_owned(),
    ]);
    let origins: Vec<_> = plan["inputs"]
        .as_array()
        .unwrap()
        .iter()
        .map(|input| input["origin"].as_str().unwrap())
        .collect();
    assert_eq!(origins, ["directory", "collected", "backup"]);
    assert_eq!(plan["coverage"]["counted"], json!(["a", "b"]));
    assert_eq!(plan["head"]["number"], 101);
}

#[test]
fn invalid_input_is_named_in_the_error() {
    let stopped = StoppedCluster::new();
    let file = stopped.path("file");
    fs::write(&file, "hello").unwrap();
    stopped
        .run(&["recover", "plan", &file])
        .expect_exit(2)
        .expect_in_stderr("DIR/file");

    // An empty directory is named too, and so is an empty backup inside it.
    let empty = stopped.path("empty");
    fs::create_dir(&empty).unwrap();
    stopped
        .run(&["recover", "plan", &empty])
        .expect_exit(2)
        .expect_in_stderr("DIR/empty");
    fs::create_dir(stopped.dir.path().join("empty/raft-backup-20260101-000000")).unwrap();
    let stderr = stopped.run(&["recover", "plan", &empty]).stderr;
    assert!(stderr.contains("DIR/empty"), "{stderr}");
    assert!(stderr.contains("raft-backup-20260101-000000"), "{stderr}");

    // `recover apply` names a file that is not a plan.
    stopped
        .run(&["recover", "apply", &file, "--state-dir", "."])
        .expect_exit(2)
        .expect_in_stderr("DIR/file");
}

/// Returns the checks that refuse a plan from these two servers.
fn refusals(servers: &[String; 2]) -> Value {
    let output = run_json(&["recover", "plan", &servers[0], &servers[1]])
        .expect_exit(1)
        .json();
    output["refused_by"].clone()
}

#[test]
fn running_server_and_corrupt_source_server_are_refused_by_separate_checks() {
    let stopped = StoppedCluster::new();
    let servers = ["a", "b"].map(|id| stopped.server(id));

    // A running server is refused, and does not count toward the quorum either.
    let running = lock(&[StateDir::new(&servers[0])], Duration::ZERO).unwrap();

    assert_eq!(
        refusals(&servers),
        json!([ENTRIES_MAY_BE_LOST, LOST_SERVERS_MAY_RETURN, SERVER_RUNNING])
    );
    drop(running);

    let mut block = Envelope::decode(V3_PAYLOAD)
        .unwrap()
        .child()
        .unwrap()
        .child()
        .unwrap()
        .encode();

    // Corrupt the state root, which follows the parent beacon block root, the parent hash and the
    // fee recipient.
    block[32 + 32 + 20] ^= 1;
    for server in &servers {
        append_log_entry(
            &Path::new(server).join(LOG_FILE),
            6,
            LEADER_TERM,
            LogType::Command,
            Some(&block),
        );
    }
    assert_eq!(refusals(&servers), json!([SOURCE_CORRUPT]));
}

#[test]
fn file_with_a_later_format_version_is_refused_with_the_release_that_wrote_it() {
    let stopped = StoppedCluster::new();
    let facts = stopped.path("b.json");
    let plan = stopped.path("plan.json");
    stopped.run(&[
        "recover",
        "collect",
        &stopped.server("b"),
        "--output",
        &facts,
    ]);
    stopped.plan(&[stopped.server("a"), facts.clone()]);

    // Raise the format version of both files.
    for file in [&facts, &plan] {
        let text = fs::read_to_string(file).unwrap();
        fs::write(
            file,
            text.replace("\"format_version\": 1", "\"format_version\": 2"),
        )
        .unwrap();
    }
    let release = env!("CARGO_PKG_VERSION");
    for args in [
        ["recover", "plan", &facts, "--quiet"],
        ["recover", "apply", &plan, "--state-dir=."],
    ] {
        stopped
            .run(&args)
            .expect_exit(2)
            .expect_in_stderr("version 2")
            .expect_in_stderr(release);
    }
}

#[test]
fn nonvoters_flag_makes_all_other_members_voters() {
    let dir = temp_dir();
    let nodes = "--nodes a=a.example:1,b=b.example:1,c=c.example:1,d=d.example:1";
    let cluster = format!("{nodes} --initial-leader a --nonvoters d --output-dir state");
    let line = format!("generate {cluster} --unsafe-head {V3_PAYLOAD_PATH}");
    run_line(dir.path(), &line).expect_exit(0);

    for (members, default) in [
        ("", "d"),
        ("--members state/cluster.json", "d"),
        (nodes, ""),
    ] {
        for (flag, expected) in [("", default), ("--nonvoters c", "c"), ("--nonvoters=", "")] {
            let line = format!("recover plan state {members} {flag} --allow RECOVER-001 --json");
            let json = run_line(dir.path(), &line).expect_exit(0).json();
            let planned = json["plan"]["members"].as_array().unwrap().iter();
            let nonvoters: String = planned
                .filter(|member| member["suffrage"] != "voter")
                .map(|member| member["id"].as_str().unwrap())
                .collect();
            assert_eq!(nonvoters, expected, "{line}");
        }
    }
}

#[test]
fn flags_change_the_members_leader_and_head() {
    let stopped = StoppedCluster::new();
    let state = stopped.state_dir();
    let head = stopped.path("head.ssz");
    fs::write(&head, V3_PAYLOAD).unwrap();
    let flags = [
        "--set",
        "a=new:1",
        "--remove",
        "b",
        "--add",
        "d=d:1",
        "--nonvoters",
        "c",
        "--initial-leader",
        "d",
    ];
    let stdout = stopped
        .run(
            &[
                &[
                    "recover",
                    "plan",
                    state,
                    "--unsafe-head",
                    &head,
                    "--allow",
                    HEAD_REPLACED,
                ],
                &flags[..],
            ]
            .concat(),
        )
        .expect_exit(0)
        .stdout;
    insta::assert_snapshot!(stdout);
}

#[test]
fn plan_for_freshly_generated_state_suggests_generate() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());

    run(&[
        "recover",
        "plan",
        state.join("a").to_str().unwrap(),
        "--unsafe-head",
        V3_PAYLOAD_PATH,
    ])
    .expect_exit(1)
    .expect_in_stdout(ENTRIES_MAY_BE_LOST)
    .expect_in_stdout("`generate`");
}

#[test]
fn plan_does_not_offer_a_single_voter() {
    let stopped = StoppedCluster::new();
    let survivor = stopped.server("a");
    let plan = [
        "recover",
        "plan",
        &survivor,
        "--allow",
        "RECOVER-001,RECOVER-002",
    ];
    let output = stopped.run(&plan).expect_exit(0);
    assert!(!output.stdout.contains("--remove"), "{output}");

    let output = stopped
        .run(&[&plan[..], &["--nonvoters", "a"]].concat())
        .expect_exit(2);
    assert!(!output.stderr.contains("--server-ids"), "{output}");
}
