//! `generate --members` produces the same state from every supported file format.

use std::fs;
use std::path::Path;

use crate::common::command::run_in;
use crate::common::output::RunOutput;
use crate::common::state::read_file_tree;
use crate::common::temp_dir;

/// The members as flags. The three files below describe the same members.
const MEMBER_FLAGS: [&str; 8] = [
    "--nodes",
    "a.x:1,b.x:1,c.x:1",
    "--server-ids",
    "a,b,c",
    "--nonvoters",
    "c",
    "--initial-leader",
    "a",
];

/// Raft's peers.json.
const PEERS: &str = r#"[{"id":"a","address":"a.x:1"},{"id":"b","address":"b.x:1"},{"id":"c","address":"c.x:1","non_voter":true}]"#;

/// A response to `conductor_clusterMembership`.
const MEMBERSHIP: &str = r#"{"jsonrpc":"2.0","id":1,"result":{"version":3,"servers":[
    {"id":"a","addr":"a.x:1","suffrage":0},{"id":"b","addr":"b.x:1","suffrage":0},{"id":"c","addr":"c.x:1","suffrage":1}]}}"#;

/// A configuration file of op-conductor-ops, with two networks.
const CONFIG: &str = "[networks.one]\nsequencers = ['a', 'b', 'c']\n[networks.two]\nsequencers = \
                      ['d']\n[sequencers.a]\nraft_addr = 'a.x:1'\nvoting = \
                      true\n[sequencers.b]\nraft_addr = 'b.x:1'\nvoting = \
                      true\n[sequencers.c]\nraft_addr = 'c.x:1'\nvoting = \
                      false\n[sequencers.d]\nraft_addr = 'd.x:1'\nvoting = true\n";

/// Runs `generate` into the directory `output`.
fn generate(dir: &Path, output: &str, flags: &[&str]) -> RunOutput {
    run_in(
        dir,
        &[&["generate", "--output-dir", output], flags].concat(),
    )
}

#[test]
fn every_file_format_generates_the_same_state_as_flags() {
    let dir = temp_dir();
    generate(
        dir.path(),
        "flags",
        &[&MEMBER_FLAGS[..], &["--network", "one"]].concat(),
    )
    .expect_exit(0);
    let expected = read_file_tree(&dir.path().join("flags"));
    for (name, text) in [
        ("peers.json", PEERS),
        ("membership.json", MEMBERSHIP),
        ("config.toml", CONFIG),
    ] {
        fs::write(dir.path().join(name), text).unwrap();
        let flags = [
            "--members",
            name,
            "--network",
            "one",
            "--initial-leader",
            "a",
        ];
        generate(dir.path(), &format!("of-{name}"), &flags).expect_exit(0);
        assert!(
            read_file_tree(&dir.path().join(format!("of-{name}"))) == expected,
            "{name}"
        );
    }
}

#[test]
fn cluster_json_alone_reproduces_the_state() {
    let dir = temp_dir();
    let extra_flags = [
        "--election",
        "open",
        "--initial-term",
        "7",
        "--network",
        "one",
    ];
    generate(
        dir.path(),
        "first",
        &[&MEMBER_FLAGS[..], &extra_flags].concat(),
    )
    .expect_exit(0);
    generate(dir.path(), "second", &["--members", "first/cluster.json"]).expect_exit(0);
    assert!(
        read_file_tree(&dir.path().join("first")) == read_file_tree(&dir.path().join("second"))
    );
}

#[test]
fn flags_override_the_file() {
    let dir = temp_dir();
    let extra_flags = ["--initial-leader", "b", "--nonvoters", "a"];
    let flags = ["--nodes", "a.x:1,b.x:1,c.x:1", "--server-ids", "a,b,c"];
    generate(dir.path(), "flags", &[&flags[..], &extra_flags].concat()).expect_exit(0);
    fs::write(dir.path().join("peers.json"), PEERS).unwrap();
    generate(
        dir.path(),
        "file",
        &[&["--members", "peers.json"][..], &extra_flags].concat(),
    )
    .expect_exit(0);
    assert!(read_file_tree(&dir.path().join("flags")) == read_file_tree(&dir.path().join("file")));
}

#[test]
fn missing_or_invalid_choices_are_usage_errors() {
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), CONFIG).unwrap();
    let members = ["--members", "config.toml"];
    let mut errors = String::new();
    for extra_flags in [
        &[][..],
        &["--initial-leader", "a"],
        &["--initial-leader", "a", "--network", "x"],
        &["--initial-leader", "c", "--network", "one"],
        &[
            "--initial-leader",
            "a",
            "--network",
            "one",
            "--nonvoters",
            "x",
        ],
    ] {
        let output =
            generate(dir.path(), "new", &[&members[..], extra_flags].concat()).expect_exit(2);
        errors += &output.stderr;
    }

    insta::assert_snapshot!(errors);
    assert!(!dir.path().join("new").exists());
}
