//! `backup` on a host whose op-conductor runs on the same directory, or on another one.

use crate::host::local_host::{assert_contains, run_on_new_host};

/// Generates a cluster on loopback in `old`, and copies it to `new`. `start DIR ID ADDRESS` starts a
/// process that looks like an op-conductor, and `name DIR NAME` names a network.
const SETUP: &str = r#"
    "$BINARY" generate --nodes 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003 --server-ids a,b,c \
        --initial-leader a --output-dir old >/dev/null 2>&1
    cp -a old new && ln -s new link
    cp "$(command -v sleep)" op-conductor
    name() { printf '{"network": "%s"}' "$2" >"$1/cluster.json"; }
    start() {
        OP_CONDUCTOR_RAFT_STORAGE_DIR=$1 OP_CONDUCTOR_RAFT_SERVER_ID=$2 \
            OP_CONDUCTOR_CONSENSUS_PORT=7001 OP_CONDUCTOR_CONSENSUS_ADVERTISED=$3 ./op-conductor 600 &
        until grep -q op-conductor "/proc/$!/comm"; do sleep 0.01; done
    }
"#;

#[test]
#[ignore = "extended: needs root and unshare"]
fn backup_fails_only_if_the_same_server_runs_on_another_directory() {
    for (processes, source, fails) in [
        ("start new a 127.0.0.1:7001", "old", true),
        ("start new a 127.0.0.1:7001", "old/a", true),
        ("start new a localhost:7001", "old", true),
        ("start new a ''", "old", true),
        ("start new a ''; start old b 127.0.0.1:7002", "old", true),
        ("start new a 127.0.0.1:7001", "old/b", false),
        ("start new a 127.0.0.1:7001", "link", false),
        ("start new a 127.0.0.1:8001", "old", false),
        ("start new a 127.0.0.2:7001", "old", false),
        ("start new d 127.0.0.1:7001", "old", false),
        ("start new a ''; start old a ''", "old", false),
        ("name old one; name new two; start new a ''", "old", false),
        ("name old one; name new one; start new a ''", "old", true),
        ("name new two; start new a ''", "old", true),
    ] {
        let output = run_on_new_host(&format!(
            "{SETUP}{processes}
            run backup {source} backups --quiet
            run backups verify backups --quiet"
        ));
        let expected = format!("status {} status 0", u8::from(fails));
        assert_contains(&output, &[&expected]);
        assert_eq!(
            output.contains("BACKUP-009"),
            fails,
            "{processes}: {output}"
        );
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn archive_of_an_abandoned_directory_is_still_written_to_standard_output() {
    let output = run_on_new_host(&format!(
        r#"{SETUP}start new a ''
        "$BINARY" backup old - >old.tar.zst || echo "backup exits with $?"
        run backups verify old.tar.zst"#
    ));
    let expected = ["--raft.storage.dir new", "backup exits with 1", "status 0"];
    assert_contains(&output, &expected);
}
