//! `generate --force` discards no stored block, and writes no server beside its used cluster.

use std::fs;

use op_conductor_init::payload::Envelope;
use tempfile::TempDir;

use crate::common::output::RunOutput;
use crate::common::state::{V3_PAYLOAD, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::cluster::{
    BLOCK_NUMBER_OFFSET, block_chain, identical_servers, patched, zero_log_metas,
};
use crate::fixtures::command_line::run_line;
use crate::fixtures::execution_client::start_rpc_server;
use crate::fixtures::files::copy_dir;
use crate::recover::kept_blocks::{answer_for_block, main_branch, other_branch, start_client};

/// The offset of the timestamp in an encoded payload envelope.
const TIMESTAMP_OFFSET: usize = 32 + 428;
const ABC_NODES: &str = "--nodes a=a:1,b=b:1,c=c:1";

/// Returns a directory whose `raft-state` has the servers a, b and c, with the blocks 100 to 105.
fn used_cluster() -> TempDir {
    let dir = temp_dir();
    let cluster = identical_servers(&block_chain(5));
    copy_dir(cluster.path(), &dir.path().join("raft-state"));
    dir
}

fn force(dir: &TempDir, flags: &str) -> RunOutput {
    run_line(
        dir.path(),
        &format!("generate --force --initial-leader a {flags}"),
    )
}

/// Writes the last of `blocks` to a file, and returns the flags that generate a, b and c from it.
fn head_flags(dir: &TempDir, blocks: &[Envelope]) -> String {
    fs::write(dir.path().join("head"), blocks.last().unwrap().encode()).unwrap();
    format!("{ABC_NODES} --unsafe-head head")
}

fn stored_hash() -> String {
    main_branch(105)[5].head().hash.to_string()
}

/// Returns the blocks from 51 to `last` of a chain that was started after the stored one.
fn reset_chain(last: u64) -> Vec<Envelope> {
    let later = main_branch(105)[5].head().timestamp + 3600;
    let parent = patched(V3_PAYLOAD, BLOCK_NUMBER_OFFSET, &50_u64.to_le_bytes());
    let parent = patched(&parent, TIMESTAMP_OFFSET, &later.to_le_bytes());
    let first = Envelope::decode(&parent).unwrap().child().ok();
    std::iter::successors(first, |block| block.child().ok())
        .take_while(|block| block.head().number <= last)
        .collect()
}

#[track_caller]
fn assert_refused_until_allowed(dir: &TempDir, flags: &str) {
    let before = read_file_tree(dir.path());
    for mode in ["--dry-run", ""] {
        force(dir, &format!("{flags} {mode}"))
            .expect_exit(1)
            .expect_in_stderr(&stored_hash())
            .expect_in_stderr("--allow GUARD-004");
        assert!(read_file_tree(dir.path()) == before);
    }
    force(dir, &format!("{flags} --allow GUARD-004 --quiet"))
        .expect_exit(0)
        .expect_in_stderr(&stored_hash());
}

#[test]
fn head_that_discards_stored_blocks_needs_the_override() {
    for blocks in [main_branch(104), other_branch(105), other_branch(106)] {
        let dir = used_cluster();
        assert_refused_until_allowed(&dir, &head_flags(&dir, &blocks));
    }
    // Only the client shows that its much higher head is on another branch.
    for blocks in [main_branch(101), other_branch(120)] {
        let flags = format!("{ABC_NODES} --execution-rpc {}", start_client(blocks));
        assert_refused_until_allowed(&used_cluster(), &flags);
    }
}

#[test]
fn head_from_before_a_reset_needs_the_override() {
    let dir = used_cluster();
    let earlier = main_branch(100)[0].head().timestamp - 3600;
    let parent = patched(V3_PAYLOAD, BLOCK_NUMBER_OFFSET, &9000_u64.to_le_bytes());
    let parent = patched(&parent, TIMESTAMP_OFFSET, &earlier.to_le_bytes());
    let block = Envelope::decode(&parent).unwrap().child().unwrap();
    let flags = head_flags(&dir, &[block]);
    force(&dir, &flags)
        .expect_exit(1)
        .expect_in_stderr("--allow GUARD-004");
    force(&dir, &format!("{flags} --allow GUARD-004")).expect_exit(0);
}

#[test]
fn blocks_in_corrupt_logs_are_seen() {
    let cluster = identical_servers(&block_chain(5));
    for id in ["a", "b", "c"] {
        zero_log_metas(&cluster, id);
    }
    let dir = temp_dir();
    copy_dir(cluster.path(), &dir.path().join("raft-state"));
    force(&dir, ABC_NODES)
        .expect_exit(1)
        .expect_in_stderr(&stored_hash());
    assert_refused_until_allowed(&dir, &head_flags(&dir, &main_branch(102)));
}

#[test]
fn head_that_continues_the_chain_or_resets_it_needs_no_override() {
    for blocks in [main_branch(105), main_branch(120), reset_chain(60)] {
        let dir = used_cluster();
        force(&dir, &head_flags(&dir, &blocks)).expect_exit(0);
    }
    // The new chain has already passed the old one.
    let blocks = reset_chain(120);
    let client = start_rpc_server(move |call| {
        let mut answer = answer_for_block(&blocks, call);
        let header = blocks
            .iter()
            .map(Envelope::head)
            .find(|head| answer["hash"] == head.hash.to_string());
        if let Some(head) = header {
            answer["timestamp"] = format!("{:#x}", head.timestamp).into();
        }
        answer
    });
    let flags = format!("{ABC_NODES} --execution-rpc {client}");
    force(&used_cluster(), &flags).expect_exit(0);
}

#[test]
fn state_without_a_head_needs_the_override() {
    assert_refused_until_allowed(&used_cluster(), ABC_NODES);

    let recovered = used_cluster();
    for line in [
        "recover plan raft-state --output plan.json",
        "recover apply plan.json raft-state",
    ] {
        run_line(recovered.path(), line).expect_exit(0);
    }
    assert_refused_until_allowed(&recovered, ABC_NODES);
}

#[test]
fn generated_head_is_only_named_unless_it_was_restored() {
    let dir = temp_dir();
    force(&dir, &head_flags(&dir, &main_branch(105))).expect_exit(0);
    run_line(dir.path(), "backup raft-state backups").expect_exit(0);

    let output = force(&dir, &format!("{ABC_NODES} --json")).expect_exit(0);
    let warnings = output.json()["warnings"].to_string();
    assert!(warnings.contains(&stored_hash()), "{output}");

    run_line(dir.path(), "restore backups raft-state --force").expect_exit(0);
    assert_refused_until_allowed(&dir, ABC_NODES);
}

#[test]
fn refusal_names_a_recovery_and_then_a_reset() {
    let output = force(&used_cluster(), ABC_NODES).expect_exit(1);
    insta::assert_snapshot!(output.stderr.replace(&stored_hash(), "HASH"), @r"
    error: refused by GUARD-004, because the new state discards stored blocks:
      the replaced state has block 105 (HASH), and the new state has no unsafe head
    hint: to keep these blocks, use `recover plan`, or start the servers on the current state and send the blocks to the execution clients with `replay`. If the chain was reset, as on a devnet, or to discard the blocks on purpose, add --allow GUARD-004
    ");
}

#[test]
fn used_state_of_another_network_needs_its_own_override() {
    let dir = used_cluster();
    let flags = head_flags(&dir, &main_branch(105));
    // Freshly generated state can get another name.
    for name in ["typo", "one"] {
        force(&dir, &format!("{flags} --output-dir new --network {name}")).expect_exit(0);
        force(
            &dir,
            &format!("{flags} --output-dir new --network {name} --initial-term 5"),
        )
        .expect_exit(0);
    }
    let [from, to] = ["new", "raft-state"].map(|root| dir.path().join(root).join("cluster.json"));
    fs::copy(from, to).unwrap();

    let before = read_file_tree(dir.path());
    for mode in ["--dry-run", "", "--allow GUARD-004"] {
        force(&dir, &format!("{flags} --network two {mode}"))
            .expect_exit(1)
            .expect_in_stderr("--allow GUARD-014");
    }
    for same in ["--network one", ""] {
        force(&dir, &format!("{flags} {same} --dry-run")).expect_exit(0);
    }
    assert!(read_file_tree(dir.path()) == before);

    force(
        &dir,
        &format!("{flags} --network two --allow GUARD-014 --quiet"),
    )
    .expect_exit(0)
    .expect_in_stderr("\"one\"");
}

#[test]
fn no_server_is_written_beside_its_cluster_with_blocks() {
    for (is_a_lost, flags, staying) in [
        (true, format!("{ABC_NODES} --only a"), &["b", "c"][..]),
        (false, format!("{ABC_NODES} --only a"), &["b", "c"]),
        (false, "--nodes a=a:1,d=d:1,e=e:1".to_owned(), &["b", "c"]),
        (true, "--nodes a=a:1".to_owned(), &["b", "c"]),
        (false, "--nodes a=a:1,b=b:1,x=x:1".to_owned(), &["c"]),
    ] {
        let dir = used_cluster();
        let state = dir.path().join("raft-state");
        if is_a_lost {
            fs::remove_dir_all(state.join("a")).unwrap();
        }
        let before = read_file_tree(dir.path());
        for mode in ["--dry-run", "--allow GUARD-004"] {
            let stderr = force(&dir, &format!("{flags} {mode}"))
                .expect_exit(1)
                .stderr;
            let named = stderr
                .lines()
                .filter_map(|line| line.strip_prefix("  ./raft-state/"));
            assert_eq!(Vec::from_iter(named), staying, "{stderr}");
            assert!(read_file_tree(dir.path()) == before);
        }

        // A directory with another name is no server, even in the same place.
        for id in ["a", "b", "c"] {
            _ = fs::rename(state.join(id), state.join(format!("{id}.old")));
        }
        force(&dir, &flags).expect_exit(0);
    }
}

#[test]
fn unreadable_member_counts_and_another_cluster_does_not() {
    let cluster = identical_servers(&block_chain(5));
    zero_log_metas(&cluster, "c");
    let generate = "generate --force --output-dir . --dry-run";
    let without_c = format!("{generate} --nodes a=a:1,b=b:1,x=x:1 --initial-leader a");
    run_line(cluster.path(), &without_c)
        .expect_exit(1)
        .expect_in_stderr("./c");

    let neighbor = format!("{generate} --nodes x=x:1,y=y:1,z=z:1 --initial-leader x");
    run_line(cluster.path(), &neighbor).expect_exit(0);
}
