//! Tests of detecting servers whose state was rolled back.

use super::*;
use crate::recover::inputs::rollback_check::mark_rolled_back;

/// Copies the databases of server a to a `.replaced-*` directory, and returns their new location.
fn keep_as_replaced(cluster: &TestCluster, replaced_name: &str) -> PathBuf {
    let old_dir = cluster.path().join(replaced_name).join("a");
    fs::create_dir_all(&old_dir).unwrap();
    for name in [LOG_FILE, STABLE_FILE] {
        fs::copy(cluster.dir("a").join(name), old_dir.join(name)).unwrap();
    }
    old_dir
}

fn is_rolled_back(cluster: &TestCluster, id: &str) -> bool {
    cluster.input(id).facts.rollback_evidence.is_some()
}

/// Asserts that exactly the servers `ids` are rolled back, and that the evidence cites
/// `finding_id`.
#[track_caller]
fn assert_rolled_back(cluster: &TestCluster, ids: &[&str], finding_id: &str) {
    let inputs = cluster.compared_inputs();
    assert_eq!(rolled_back_ids(&inputs), ids);
    for evidence in inputs
        .iter()
        .filter_map(|input| input.facts.rollback_evidence.as_ref())
    {
        assert!(evidence.contains(finding_id), "{evidence}");
    }
}

#[test]
fn server_that_lost_its_own_candidacy_is_rolled_back() {
    let cluster = TestCluster::with_three_voters();
    // Server c has voted for b in term 6, but b is now back in term 2.
    cluster.write_server("b", &[bootstrap(ABC), block(2, 1, BLOCK_100)], 2, None);

    let inputs = cluster.inputs(ABC);
    let expected = Exclusion::LostCandidacy {
        voter: "c".to_owned(),
        term: Term(6),
        own_term: Term(2),
    };
    assert_eq!(exclusion_at(&inputs, 1), Some(expected));
    assert!(default_plan(inputs).refused_by.contains(&"RECOVER-004"));
}

/// With exchanged addresses, a candidate can reach itself, and count its own vote twice.
#[test]
fn address_conflict_runbook_allows_each_refusal_after_a_lone_election() {
    let cluster = TestCluster::empty();
    let log = [bootstrap(ABC), block(2, 5, BLOCK_100)];
    cluster.write_server("a", &log, 5, None);
    cluster.write_server("b", &[&log[..], &[noop(3, 9)]].concat(), 9, None);
    cluster.write_server("c", &log, 5, None);

    let refused_by = default_plan(cluster.compared_inputs()).refused_by;
    let flag = format!("`--allow {}`", refused_by.join(","));
    let runbook = include_str!("../../../docs/runbooks/address-conflict.md");
    assert!(runbook.contains(&flag), "{flag}");
}

/// A vote in generated or recovered state was never cast.
#[test]
fn only_votes_of_used_servers_prove_a_lost_candidacy() {
    let mut inputs = TestCluster::with_three_voters().inputs(ABC);
    // Server c (input 2) has voted for a (input 0) in a term that a does not know.
    inputs[2].facts.vote = Some(crate::raft::Vote {
        term: Term(99),
        candidate: voter("a").address,
    });
    for (history, is_excluded) in [
        (History::Used, true),
        (History::Generated, false),
        (History::Recovered, false),
    ] {
        inputs[2].facts.history = history;
        assert_eq!(
            exclusion_at(&inputs, 0).is_some(),
            is_excluded,
            "{history:?}"
        );
    }
}

/// A concurrent heartbeat can lower a candidate's current term while it votes for itself.
#[test]
fn candidate_that_kept_its_own_vote_is_not_rolled_back() {
    let cluster = TestCluster::with_three_voters();
    let log = [bootstrap(ABC), noop(2, 5), block(3, 5, BLOCK_100)];
    cluster.write_server("c", &log[..2], 6, Some("c"));
    cluster.write_server("b", &log, 6, Some("c"));
    cluster.set_current_term("c", 5);
    assert_eq!(exclusion_at(&cluster.inputs(ABC), 2), None);

    let report = cluster.verify();
    let problems: Vec<&str> = report
        .findings
        .iter()
        .filter(|finding| finding.severity > Severity::Note && !finding.id.starts_with("PAY-"))
        .map(|finding| finding.id)
        .collect();
    assert_eq!(problems, ["RAFT-012"]);
}

#[test]
fn only_the_newest_disk_of_a_server_is_compared_with_its_peers() {
    let cluster = TestCluster::with_three_voters();
    let old_disk = TestCluster::empty();
    old_disk.write_server("a", &[bootstrap(ABC), block(2, 5, BLOCK_101)], 5, None);

    let inputs = read_inputs(&[old_disk.dir("a"), cluster.path().to_owned()])
        .unwrap()
        .list;
    assert_eq!(rolled_back_ids(&inputs), NO_IDS);

    let inputs = read_inputs(&[old_disk.dir("a"), cluster.dir("b"), cluster.dir("c")])
        .unwrap()
        .list;
    assert!(
        inputs[0].facts.rollback_evidence.is_some(),
        "without the newer disk, the old one contradicts b and c"
    );
}

#[test]
fn server_that_is_a_copy_of_another_is_rolled_back() {
    let cluster = TestCluster::with_three_voters();
    let copy = cluster.dir("c").join(LOG_FILE);
    fs::remove_file(&copy).unwrap();
    fs::hard_link(cluster.dir("a").join(LOG_FILE), copy).unwrap();
    assert_rolled_back(&cluster, &["c"], "CLUSTER-019");
}

/// By Raft's log matching property, logs with the same entry at index 3 must agree at index 2.
#[test]
fn servers_that_violate_log_matching_are_rolled_back() {
    let cluster = TestCluster::with_three_voters();
    cluster.write_server("a", &[bootstrap(ABC), noop(2, 4), noop(3, 6)], 6, None);
    cluster.write_server("b", &[bootstrap(ABC), noop(2, 5), noop(3, 6)], 6, None);
    assert_rolled_back(&cluster, ABC, "CLUSTER-001");
}

/// Creates three voters with equal logs, except that one has a wrong hash in its block.
fn cluster_with_corrupt_block(corrupt_id: &str) -> TestCluster {
    let cluster = TestCluster::empty();
    for &id in ABC {
        let ssz = if id == corrupt_id {
            with_wrong_hash(BLOCK_100)
        } else {
            BLOCK_100.to_vec()
        };
        cluster.write_server(
            id,
            &[bootstrap(ABC), noop(2, 5), block(3, 5, &ssz)],
            5,
            None,
        );
    }
    cluster
}

/// A server with a corrupt block lacks the real entry, so it does not count toward the quorum.
#[test]
fn corrupt_block_excludes_only_its_own_server() {
    let cluster = cluster_with_corrupt_block("b");
    let coverage = default_plan(cluster.compared_inputs()).file.coverage;
    assert_eq!(uncounted_ids(&coverage), ["b"]);

    // Server a would otherwise be the source, because it has the lowest id.
    let cluster = cluster_with_corrupt_block("a");
    let file = default_plan(cluster.compared_inputs()).file;
    assert_eq!(file.source_server.id, "b");
    assert_eq!(file.head.hash, block_hash(BLOCK_100));
}

/// The flipped bit leaves the number and the hashes as they are.
#[test]
fn flipped_bit_in_a_block_is_no_rollback() {
    let child = child_of(BLOCK_100);
    let log = [bootstrap(ABC), block(2, 5, BLOCK_100), block(3, 5, &child)];
    for (index, ssz, uncounted) in [(2, BLOCK_100, &[][..]), (3, &child, &["a"])] {
        let cluster = TestCluster::empty();
        for id in ABC {
            cluster.write_server(id, &log, 5, None);
        }
        cluster.put_entry("a", &block(index, 5, &with_wrong_state_root(ssz)));
        let collected = cluster.path().join(".collected.json");
        let mut servers = collect(&cluster.dir("a")).unwrap();
        for id in ["b", "c"] {
            let file = collect(&cluster.dir(id)).unwrap();
            servers.servers.extend(file.servers);
        }
        let from_directories = cluster.compared_inputs();
        fs::write(&collected, servers.encode()).unwrap();

        for inputs in [from_directories, read_inputs(&[collected]).unwrap().list] {
            let outcome = default_plan(inputs);
            assert_eq!(outcome.refused_by, NO_IDS, "index {index}");
            assert_eq!(uncounted_ids(&outcome.file.coverage), uncounted);
            assert_eq!(outcome.file.head.hash, block_hash(&child));
        }
    }
}

/// Neither version matches its hash, as after an unknown hard fork, so either may be the real one.
#[test]
fn two_invalid_versions_of_a_block_conflict() {
    let cluster = TestCluster::empty();
    let invalid = with_wrong_hash(BLOCK_100);
    for id in ABC {
        cluster.write_server(id, &[bootstrap(ABC), block(2, 5, &invalid)], 5, None);
    }
    cluster.put_entry("a", &block(2, 5, &with_wrong_state_root(&invalid)));
    assert_rolled_back(&cluster, &["a"], "CLUSTER-001");
}

/// Applies `change` to the input of server b, compares all inputs, and returns them.
fn compare_after_changing_b(cluster: &TestCluster, change: fn(&mut Input)) -> Vec<Input> {
    let mut inputs = cluster.inputs(ABC);
    change(&mut inputs[1]);
    mark_rolled_back(&mut inputs).unwrap();
    inputs
}

/// Server a has an entry of term 9, so a majority had that term. Servers b and c both lack it.
#[test]
fn backup_or_running_server_may_lack_the_term_of_a_majority() {
    let cluster = TestCluster::with_three_voters();
    cluster.write_server(
        "a",
        &[bootstrap(ABC), noop(2, 5), block(3, 9, BLOCK_100)],
        9,
        None,
    );

    let unchanged = compare_after_changing_b(&cluster, |_| ());
    assert_eq!(rolled_back_ids(&unchanged), ["b", "c"]);
    let with_backup = compare_after_changing_b(&cluster, |input| input.origin = Origin::Backup);
    assert_eq!(rolled_back_ids(&with_backup), NO_IDS);
    let with_running = compare_after_changing_b(&cluster, |input| input.facts.running = true);
    assert_eq!(rolled_back_ids(&with_running), NO_IDS);
}

#[test]
fn server_behind_its_replaced_state_is_rolled_back() {
    let cluster = TestCluster::with_three_voters();
    keep_as_replaced(&cluster, ".replaced-20260131-235959");
    assert!(
        !is_rolled_back(&cluster, "a"),
        "the replaced state is identical"
    );

    cluster.write_server("a", &[bootstrap(ABC), noop(2, 5)], 5, Some("a"));
    assert!(is_rolled_back(&cluster, "a"));
}

#[test]
fn snapshot_does_not_cover_a_replaced_entry_of_a_later_term() {
    let (cluster, file) = TestCluster::recovered();
    for (term, expected) in [(file.term.0, false), (file.term.0 + 1, true)] {
        cluster.write_server(
            ".replaced-20260131-235959/a",
            &[bootstrap(ABC), noop(2, term)],
            5,
            None,
        );
        assert_eq!(is_rolled_back(&cluster, "a"), expected, "term {term}");
    }
}

/// State that was generated again repeats the old terms and indexes.
#[test]
fn entries_without_blocks_do_not_hide_a_rollback() {
    let cluster = TestCluster::empty();
    let old_log = [
        bootstrap(ABC),
        block(2, 5, BLOCK_100),
        block(3, 5, &child_of(BLOCK_100)),
    ];
    let new_log = [
        bootstrap(ABC),
        block(2, 5, BLOCK_100),
        noop(3, 5),
        noop(4, 5),
    ];
    for id in ABC {
        cluster.write_server(
            &format!(".replaced-20260131-235959/{id}"),
            &old_log,
            5,
            None,
        );
        cluster.write_server(id, &new_log, 5, None);
    }
    assert_eq!(servers_with_finding(&cluster.verify(), "NODE-030"), ABC);
    assert_eq!(rolled_back_ids(&cluster.compared_inputs()), ABC);
    assert!(cluster.plan(ABC).refused_by.contains(&"RECOVER-004"));
}

#[test]
fn block_that_a_plan_has_discarded_does_not_prevent_planning_again() {
    let cluster = TestCluster::with_three_voters();
    cluster.put_entry("a", &block(4, 5, &child_of(BLOCK_100)));
    let head = given_head(BLOCK_100);
    let first = plan(cluster.inputs(ABC), &options_with_head(&head)).unwrap();
    cluster.apply(&first.file).unwrap();
    assert_eq!(cluster.plan(ABC).refused_by, NO_IDS);
}

/// Overwrites server a with a log of a lower term that ends in `last`, which was appended at
/// `unix_seconds`, and returns whether that counts as a rollback.
fn is_rolled_back_if_used(cluster: &TestCluster, last: Log<'static>, unix_seconds: i64) -> bool {
    let first = Log {
        appended_at: AppendedAt::ZERO,
        ..bootstrap(ABC)
    };
    let last = Log {
        appended_at: AppendedAt::from_unix(unix_seconds, 0),
        ..last
    };
    cluster.write_server("a", &[first, last], 2, None);
    is_rolled_back(cluster, "a")
}

#[test]
fn replaced_state_expires_once_the_cluster_has_moved_on() {
    // These Unix times are in 2017 and 2023, and the replacement was in 2020.
    const BEFORE: i64 = 1_500_000_000;
    const AFTER: i64 = 1_700_000_000;
    const REPLACED_AT: i64 = 1_580_515_199;
    let cluster = TestCluster::with_three_voters();
    let old_dir = keep_as_replaced(&cluster, ".replaced-20200131-235959");

    assert!(is_rolled_back_if_used(
        &cluster,
        block(2, 2, BLOCK_100),
        BEFORE
    ));
    assert!(
        is_rolled_back_if_used(&cluster, block(2, 2, BLOCK_100), REPLACED_AT),
        "a block from the second of the replacement may be older"
    );
    assert!(!is_rolled_back_if_used(
        &cluster,
        block(2, 2, BLOCK_100),
        AFTER
    ));
    assert!(
        is_rolled_back_if_used(&cluster, noop(2, 2), AFTER),
        "the server may have helped to elect a leader that lacks its lost block"
    );
    assert_eq!(origin_of(&old_dir), Origin::Backup);

    fs::remove_dir_all(cluster.dir("a")).unwrap();
    assert_eq!(
        origin_of(&old_dir),
        Origin::Backup,
        "replaced state remains a copy without its successor"
    );
}

fn origin_of(directory: &Path) -> Origin {
    Input::read(&StateDir::new(directory)).unwrap().origin
}

/// The lost server e may have completed the quorum for the entries that c and d lack.
#[test]
fn long_lag_of_a_minority_beside_a_lost_server_is_no_rollback() {
    let cluster = TestCluster::empty();
    let mut log = [
        bootstrap(&["a", "b", "c", "d", "e"]),
        block(2, 5, BLOCK_100),
        noop(3, 5),
        noop(4, 5),
    ];
    log[3].appended_at = AppendedAt::from_unix(1_700_000_060, 0);
    for (id, len) in [("a", 4), ("b", 3), ("c", 2), ("d", 2)] {
        cluster.write_server(id, &log[..len], 5, None);
    }
    assert_eq!(default_plan(cluster.compared_inputs()).refused_by, NO_IDS);
}

/// Server c has been down for a minute, so the leader a cannot commit the removal of b.
#[test]
fn unfinished_removal_is_no_rollback() {
    let cluster = TestCluster::empty();
    let mut log = [
        bootstrap(ABC),
        block(2, 5, BLOCK_100),
        block(3, 5, BLOCK_101),
        configuration_entry(4, 5, &voters(&["a", "c"])),
    ];
    log[3].appended_at = AppendedAt::from_unix(1_700_000_060, 0);
    for (id, len) in [("a", 4), ("b", 3), ("c", 2)] {
        cluster.write_server(id, &log[..len], 5, None);
    }
    assert_eq!(default_plan(cluster.compared_inputs()).refused_by, NO_IDS);
}
