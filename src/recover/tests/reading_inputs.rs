//! Tests of the facts that are read from one server's directory.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::recover::inputs::content_hash::ContentHash;
use crate::recover::inputs::input::read_head;

fn damage_ids(cluster: &TestCluster, id: &str) -> Vec<String> {
    cluster
        .input(id)
        .facts
        .corruption
        .into_iter()
        .map(|corruption| corruption.id)
        .collect()
}

/// `recover apply` relies on the hash to detect that state has changed since the plan was created.
#[test]
fn every_stored_field_changes_the_content_hash() {
    let entry_changes: [fn(&mut Log<'static>); 8] = [
        |_| (),
        |entry| entry.index = Index(8),
        |entry| entry.term = Term(4),
        |entry| entry.kind = LogType::Barrier,
        |entry| entry.data = Some(b""[..].into()),
        |entry| entry.extensions = Some(b""[..].into()),
        |entry| entry.appended_at.seconds += 1,
        |entry| entry.appended_at.nanos += 1,
    ];
    let node_changes: [fn(&mut Node); 11] = [
        |_| (),
        |node| node.stable.current_term = Some(Term(99)),
        |node| node.stable.last_vote_term = None,
        |node| node.stable.last_vote_cand = None,
        |node| node.snapshots.listed[0].id += "0",
        |node| node.snapshots.listed[0].index = Index(99),
        |node| node.snapshots.listed[0].term = Term(99),
        |node| node.snapshots.listed[0].configuration_index = Index(99),
        |node| node.snapshots.listed[0].size += 1,
        |node| node.snapshots.listed[0].configuration = voters(&["a"]),
        |node| node.snapshots.listed[0].crc = vec![1; 8],
    ];
    let (cluster, _) = TestCluster::recovered();
    let node = cluster.node("a");

    let mut hashes = BTreeSet::new();
    for change in entry_changes {
        let mut entry = noop(7, 3);
        change(&mut entry);
        let mut hash = ContentHash::default();
        hash.add_entry(&entry);
        hashes.insert(hash.finish(&node));
    }
    for change in node_changes {
        let mut node = node.clone();
        change(&mut node);
        hashes.insert(ContentHash::default().finish(&node));
    }
    assert_eq!(hashes.len(), entry_changes.len() + node_changes.len());
}

#[test]
fn content_hash_covers_blocks_but_not_the_server_id() {
    let cluster = TestCluster::empty();
    let other = with_wrong_hash(BLOCK_100);
    for (id, last_block) in [
        ("a", other.as_slice()),
        ("b", other.as_slice()),
        ("c", BLOCK_100),
    ] {
        cluster.write_server(
            id,
            &[
                bootstrap(&["a"]),
                block(2, 2, BLOCK_100),
                block(3, 2, last_block),
            ],
            2,
            None,
        );
    }
    assert_eq!(
        cluster.input("a").facts.sha256,
        cluster.input("b").facts.sha256
    );
    assert_ne!(
        cluster.input("b").facts.sha256,
        cluster.input("c").facts.sha256
    );
}

#[test]
fn interrupted_replacement_counts_as_damage() {
    let cluster = TestCluster::with_three_voters();
    let stage = cluster.path().join(".op-conductor-init-x");
    fs::create_dir(&stage).unwrap();
    // This journal describes an unfinished replacement of server a.
    let journal = r#"{"version":1,"replaced":".replaced-1","entries":[{"name":"a","new":{"inode":1,"file_count":1,"total_len":0,"written_ns":null},"old":null}]}"#;
    fs::write(stage.join("journal.json"), journal).unwrap();
    fs::set_permissions(&stage, fs::Permissions::from_mode(0o700)).unwrap();
    assert_eq!(damage_ids(&cluster, "a"), ["NODE-004"]);
    assert_eq!(damage_ids(&cluster, "b"), NO_IDS);

    // A mounted volume has its stage inside.
    fs::rename(&stage, cluster.dir("b").join(".op-conductor-init-x")).unwrap();
    assert_eq!(damage_ids(&cluster, "a"), NO_IDS);
    assert_eq!(damage_ids(&cluster, "b"), ["NODE-004"]);
}

#[test]
fn only_errors_count_as_damage() {
    let cluster = TestCluster::with_three_voters();
    assert_eq!(damage_ids(&cluster, "a"), NO_IDS);

    let log_with_gap = [bootstrap(ABC), noop(9, 5)];
    cluster.write_server("a", &log_with_gap, 5, None);
    assert_eq!(damage_ids(&cluster, "a"), ["RAFT-005"]);
}

#[test]
fn unrecognized_file_is_an_error() {
    let cluster = TestCluster::with_three_voters();
    let path = cluster.path().join("file");
    fs::write(&path, "x").unwrap();
    assert!(matches!(
        read_inputs(&[&path]),
        Err(Error::UnrecognizedInput { .. })
    ));
}

#[test]
fn last_entry_comes_from_the_snapshot_if_the_log_is_behind_it() {
    let (cluster, file) = TestCluster::recovered();
    // Two planned entries follow the snapshot.
    assert_eq!(
        cluster.input("a").facts.last.unwrap().index,
        Index(file.index.0 + 2)
    );

    cluster.write_server("a", &[noop(file.index.0 - 1, 1)], 99, None);
    assert_eq!(cluster.input("a").facts.last.unwrap().index, file.index);
}

/// op-conductor replaces its head only with a block that has a higher number.
#[test]
fn first_of_two_blocks_with_the_same_number_is_the_highest() {
    let cluster = TestCluster::empty();
    let other = with_wrong_hash(BLOCK_100);
    cluster.write_server(
        "a",
        &[
            bootstrap(&["a"]),
            block(2, 2, BLOCK_100),
            block(3, 2, &other),
        ],
        2,
        None,
    );

    let input = cluster.input("a");
    assert_eq!(
        input.read_head(WhichHead::Highest).unwrap().unwrap(),
        BLOCK_100
    );
    assert_eq!(input.read_head(WhichHead::Last).unwrap().unwrap(), other);
    assert_eq!(input.facts.head.unwrap().index, Index(2));
    assert_eq!(input.facts.last_head.unwrap().index, Index(3));
}

fn highest_block(cluster: &TestCluster, id: &str) -> Vec<u8> {
    cluster
        .input(id)
        .read_head(WhichHead::Highest)
        .unwrap()
        .unwrap()
}

#[test]
fn undecodable_block_is_skipped() {
    let cluster = TestCluster::with_three_voters();
    let truncated = &BLOCK_101[..BLOCK_101.len() - 1];
    cluster.write_server(
        "a",
        &[
            bootstrap(ABC),
            block(2, 5, BLOCK_100),
            block(3, 5, truncated),
        ],
        5,
        None,
    );
    assert_eq!(highest_block(&cluster, "a"), BLOCK_100);
}

#[test]
fn head_in_a_snapshot_is_read_without_a_log() {
    let (cluster, _) = TestCluster::recovered();
    let log_path = cluster.dir("a").join(LOG_FILE);
    fs::write(&log_path, "").unwrap();
    assert_eq!(highest_block(&cluster, "a"), BLOCK_100);

    fs::remove_file(&log_path).unwrap();
    assert_eq!(highest_block(&cluster, "a"), BLOCK_100);
}

#[test]
fn head_is_read_by_index_despite_a_corrupt_page_elsewhere() {
    let cluster = TestCluster::empty();
    let mut log = vec![bootstrap(&["a"])];
    log.extend((2..40).map(|index| block(index, 1, BLOCK_100)));
    log.push(block(40, 1, BLOCK_101));
    cluster.write_server("a", &log, 1, None);
    let log_path = cluster.dir("a").join(LOG_FILE);
    let intact = fs::read(&log_path).unwrap();

    // Corrupt each page in turn, except the two meta pages.
    let pages = 2..intact.len() / PAGE_SIZE;
    assert!(pages.len() > 10, "{pages:?}");
    let mut fatal_pages = Vec::new();
    for page in pages {
        let mut corrupt = intact.clone();
        // A page starts with its own id.
        corrupt[page * PAGE_SIZE] ^= 0x80;
        fs::write(&log_path, corrupt).unwrap();
        let head = read_head(&cluster.dir("a"), Index(40));
        if !head.is_ok_and(|head| head.as_deref() == Some(BLOCK_101)) {
            fatal_pages.push(page);
        }
    }
    // Only the pages on the path from the root to the entry are needed.
    assert!(fatal_pages.len() <= 5, "{fatal_pages:?}");
}
