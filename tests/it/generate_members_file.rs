//! `generate --members`: the same cluster from every file that names its members.

use std::fs;
use std::path::Path;

use crate::common::state::{run_in, tree};
use crate::common::temp_dir;

const FLAGS: [&str; 8] = [
    "--nodes",
    "a.x:1,b.x:1,c.x:1",
    "--server-ids",
    "a,b,c",
    "--nonvoters",
    "c",
    "--initial-leader",
    "a",
];
const PEERS: &str = r#"[{"id":"a","address":"a.x:1"},{"id":"b","address":"b.x:1"},{"id":"c","address":"c.x:1","non_voter":true}]"#;
const MEMBERSHIP: &str = r#"{"jsonrpc":"2.0","id":1,"result":{"version":3,"servers":[
    {"id":"a","addr":"a.x:1","suffrage":0},{"id":"b","addr":"b.x:1","suffrage":0},{"id":"c","addr":"c.x:1","suffrage":1}]}}"#;
const CONFIG: &str = "[networks.one]\nsequencers = ['a', 'b', 'c']\n[networks.two]\nsequencers = ['d']\n\
    [sequencers.a]\nraft_addr = 'a.x:1'\nvoting = true\n[sequencers.b]\nraft_addr = 'b.x:1'\nvoting = true\n\
    [sequencers.c]\nraft_addr = 'c.x:1'\nvoting = false\n[sequencers.d]\nraft_addr = 'd.x:1'\nvoting = true\n";

fn generate(dir: &Path, output: &str, flags: &[&str]) -> (i32, String) {
    let (code, _, stderr) = run_in(
        dir,
        &[&["generate", "--output-dir", output], flags].concat(),
    );
    (code, stderr)
}

#[test]
fn every_format_gives_the_state_that_the_flags_give() {
    let dir = temp_dir();
    assert_eq!(
        generate(
            dir.path(),
            "flags",
            &[&FLAGS[..], &["--network", "one"]].concat()
        )
        .0,
        0
    );
    let expected = tree(&dir.path().join("flags"));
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
        let (code, stderr) = generate(dir.path(), &format!("of-{name}"), &flags);
        assert_eq!(code, 0, "{name}: {stderr}");
        assert!(
            tree(&dir.path().join(format!("of-{name}"))) == expected,
            "{name}"
        );
    }
}

#[test]
fn cluster_json_alone_gives_the_same_again() {
    let dir = temp_dir();
    let more = [
        "--election",
        "open",
        "--initial-term",
        "7",
        "--network",
        "one",
    ];
    assert_eq!(
        generate(dir.path(), "first", &[&FLAGS[..], &more].concat()).0,
        0
    );
    assert_eq!(
        generate(dir.path(), "second", &["--members", "first/cluster.json"]).0,
        0
    );
    assert!(tree(&dir.path().join("first")) == tree(&dir.path().join("second")));
}

#[test]
fn a_flag_goes_before_the_file() {
    let dir = temp_dir();
    let more = ["--initial-leader", "b", "--nonvoters", "a"];
    let flags = ["--nodes", "a.x:1,b.x:1,c.x:1", "--server-ids", "a,b,c"];
    assert_eq!(
        generate(dir.path(), "flags", &[&flags[..], &more].concat()).0,
        0
    );
    fs::write(dir.path().join("peers.json"), PEERS).unwrap();
    assert_eq!(
        generate(
            dir.path(),
            "file",
            &[&["--members", "peers.json"][..], &more].concat()
        )
        .0,
        0
    );
    assert!(tree(&dir.path().join("flags")) == tree(&dir.path().join("file")));
}

#[test]
fn what_the_file_leaves_open_is_asked_for() {
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), CONFIG).unwrap();
    let members = ["--members", "config.toml"];
    let mut errors = String::new();
    for more in [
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
        let (code, stderr) = generate(dir.path(), "new", &[&members[..], more].concat());
        assert_eq!(code, 2, "{more:?}: {stderr}");
        errors += &stderr;
    }
    insta::assert_snapshot!(errors);
    assert!(!dir.path().join("new").exists());
}
