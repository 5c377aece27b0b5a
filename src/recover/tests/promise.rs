//! Tests of the rule that only a block, and never an election, shows that state is current.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::json;

use super::*;
use crate::raft::{META_FILE, STATE_FILE, SnapshotMeta, checksum, encode_meta};
use crate::recover::inputs::rollback_check::mark_rolled_back;
use crate::state::{COPY_MARK_FILE, EPOCH_LEN};

/// Where the state of all three voters comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Own,
    Generated,
    Bootstrapped,
    Restored,
    EmptiedLog,
}

/// What the servers have done on that state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Activity {
    Nothing,
    Election,
    Block,
}

/// The backup that is passed beside the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Backup {
    None,
    Equal,
    AheadInLowerTerm,
    AheadInHigherTerm,
}

/// What a plan concludes from its inputs.
#[derive(Debug, PartialEq, Eq)]
struct Verdict {
    is_proven: bool,
    may_lose_entries: bool,
    risks_split_brain: bool,
    skips_two_epochs: bool,
}

const PROVEN: Verdict = Verdict {
    is_proven: true,
    may_lose_entries: false,
    risks_split_brain: false,
    skips_two_epochs: false,
};
const UNPROVEN: Verdict = Verdict {
    is_proven: false,
    skips_two_epochs: true,
    ..PROVEN
};
const NEVER_STARTED: Verdict = Verdict {
    may_lose_entries: true,
    ..UNPROVEN
};
const STALE: Verdict = Verdict {
    risks_split_brain: true,
    ..NEVER_STARTED
};

impl Verdict {
    fn of(outcome: &PlanOutcome) -> Verdict {
        let inputs = outcome.file.inputs.iter();
        let highest_index = inputs.map(|own| own.facts.highest_index.0).max().unwrap();
        assert!(outcome.file.index.0 > highest_index + EPOCH_LEN);
        Verdict {
            is_proven: outcome.file.coverage.covered_by_inputs,
            may_lose_entries: outcome.refused_by.contains(&"RECOVER-001"),
            risks_split_brain: outcome.refused_by.contains(&"RECOVER-002"),
            skips_two_epochs: outcome.file.index.0 - highest_index > 2 * EPOCH_LEN,
        }
    }
}

/// Returns a block of the chain that begins with block 100.
fn block_number(number: u64) -> Vec<u8> {
    (100..number).fold(BLOCK_100.to_vec(), |parent, _| child_of(&parent))
}

/// Removes the time from an entry, which only a leader sets.
fn undated(entry: Log<'static>) -> Log<'static> {
    Log {
        appended_at: AppendedAt::ZERO,
        ..entry
    }
}

/// Returns a log in which a leader of `term` has appended the blocks from 100 to `last`. Block 100 is
/// at index 3.
fn log_with_blocks(term: u64, last: u64) -> Vec<Log<'static>> {
    let mut log = vec![undated(bootstrap(ABC)), noop(2, term)];
    log.extend((100..=last).map(|number| block(number - 97, term, &block_number(number))));
    log
}

/// Returns the mark of a server that was restored from `log_with_blocks(5, last)`, as release 0.12.0
/// wrote it.
fn older_mark(last: u64) -> serde_json::Value {
    json!({
        "format_version": 1,
        "last_entry": {"term": 5, "index": last - 97},
        "appended_until": "2023-11-14T22:13:20Z",
    })
}

/// Writes `mark` with a modification time just before the time of [`entry`].
fn store_mark(cluster: &TestCluster, id: &str, mark: &serde_json::Value) {
    let path = cluster.dir(id).join(COPY_MARK_FILE);
    fs::write(&path, mark.to_string()).unwrap();
    let before_entries = UNIX_EPOCH + Duration::from_secs(1_699_999_999);
    let file = fs::File::open(path).unwrap();
    file.set_modified(before_entries).unwrap();
}

/// Writes a mark like [`older_mark`] that also records the head.
fn write_mark(cluster: &TestCluster, id: &str, last: u64) {
    let mut mark = older_mark(last);
    mark["head"] = json!({"number": last, "hash": block_hash(&block_number(last))});
    store_mark(cluster, id, &mark);
}

fn write_snapshot(cluster: &TestCluster, id: &str, index: u64, term: u64, head: &[u8]) {
    // Servers whose snapshots have the same time look like copies of each other.
    let millis = 1_700_000_000_000 + u64::from(id.as_bytes()[0]);
    let name = format!("{term}-{index}-{millis}");
    let mut peers = Vec::new();
    codec::encode_peers(&voters(ABC), &mut peers);
    let meta = SnapshotMeta {
        directory: name.clone(),
        id: name.clone(),
        index: Index(index),
        term: Term(term),
        configuration: voters(ABC),
        configuration_index: Index(1),
        size: head.len() as u64,
        crc: checksum(head).to_vec(),
        peers,
        version: 1,
    };
    let directory = cluster.dir(id).join("snapshots").join(name);
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join(META_FILE), encode_meta(&meta)).unwrap();
    fs::write(directory.join(STATE_FILE), head).unwrap();
}

/// Creates three voters whose head is block 100, or block 101 after [`Activity::Block`]. Bootstrapped
/// servers begin without a block.
fn create_cluster(start: Start, activity: Activity) -> TestCluster {
    let mut log = match start {
        Start::Own | Start::Restored => log_with_blocks(5, 100),
        Start::Generated => vec![undated(bootstrap(ABC)), undated(block(2, 1, BLOCK_100))],
        Start::Bootstrapped => vec![undated(bootstrap(ABC))],
        Start::EmptiedLog => Vec::new(),
    };
    let next_index = log.last().map_or(4, |last| last.index.0 + 1);
    if activity != Activity::Nothing {
        log.push(noop(next_index, 7));
    }
    if activity == Activity::Block {
        log.push(block(next_index + 1, 7, &block_number(101)));
    }

    let cluster = TestCluster::empty();
    for id in ABC {
        cluster.write_server(id, &log, 7, None);
        match start {
            Start::Restored => write_mark(&cluster, id, 100),
            Start::EmptiedLog => write_snapshot(&cluster, id, 3, 5, BLOCK_100),
            Start::Own | Start::Generated | Start::Bootstrapped => {}
        }
        assert_eq!(cluster.input(id).facts.corruption, []);
    }
    cluster
}

fn backup_of_a(cluster: &TestCluster) -> Input {
    Input::read_in_backup(&StateDir::new(cluster.dir("a")), Path::new("backup")).unwrap()
}

fn backup_of_all(cluster: &TestCluster) -> Vec<Input> {
    let read = |id| Input::read_in_backup(&StateDir::new(cluster.dir(id)), Path::new("backup"));
    ABC.iter().map(|id| read(id).unwrap()).collect()
}

/// Plans from the three voters and the backup, with a head that keeps all their blocks.
fn plan_beside(cluster: &TestCluster, backup: Backup) -> PlanOutcome {
    let mut inputs = cluster.inputs(ABC);
    let lost = TestCluster::empty();
    match backup {
        Backup::None => {}
        Backup::Equal => inputs.push(backup_of_a(cluster)),
        Backup::AheadInLowerTerm | Backup::AheadInHigherTerm => {
            let is_lower = backup == Backup::AheadInLowerTerm;
            let term = if is_lower { 3 } else { 9 };
            lost.write_server("a", &log_with_blocks(term, 104), term, None);
            inputs.push(backup_of_a(&lost));
        }
    }
    mark_rolled_back(&mut inputs).unwrap();
    let highest = inputs.iter().filter_map(|input| input.facts.head_number());
    let head = given_head(&block_number(highest.max().unwrap_or(100)));
    plan(inputs, &options_with_head(&head)).unwrap()
}

fn expected_verdict(start: Start, activity: Activity, backup: Backup) -> Verdict {
    if matches!(backup, Backup::AheadInLowerTerm | Backup::AheadInHigherTerm) {
        return STALE;
    }
    match (start, activity) {
        (Start::Own, _) | (_, Activity::Block) => PROVEN,
        (Start::Generated | Start::Bootstrapped, Activity::Nothing) => NEVER_STARTED,
        (Start::Restored, _) | (Start::EmptiedLog, Activity::Nothing) => STALE,
        // After an election, an emptied log looks like a compacted one.
        (Start::Generated | Start::Bootstrapped | Start::EmptiedLog, Activity::Election) => {
            UNPROVEN
        }
    }
}

#[test]
fn plan_promises_only_for_own_state_or_after_a_block() {
    let mut wrong_rows = Vec::new();
    for start in [
        Start::Own,
        Start::Generated,
        Start::Bootstrapped,
        Start::Restored,
        Start::EmptiedLog,
    ] {
        for activity in [Activity::Nothing, Activity::Election, Activity::Block] {
            let cluster = create_cluster(start, activity);
            for backup in [
                Backup::None,
                Backup::Equal,
                Backup::AheadInLowerTerm,
                Backup::AheadInHigherTerm,
            ] {
                let verdict = Verdict::of(&plan_beside(&cluster, backup));
                if verdict != expected_verdict(start, activity, backup) {
                    wrong_rows.push(format!("{start:?}, {activity:?}, {backup:?}: {verdict:?}"));
                }
            }
        }
    }
    assert!(wrong_rows.is_empty(), "{}", wrong_rows.join("\n"));
}

/// Plans from all three voters, and continues from a client that is at the block `number`.
fn plan_with_client(cluster: &TestCluster, number: u64) -> PlanOutcome {
    let bytes = block_number(number);
    let client = ExecutionClient {
        head: Head::peek(&bytes).unwrap(),
    };
    let head = HeadChoice::Client {
        bytes,
        source: "a client".to_owned(),
    };
    let mut options = options_with_head(&head);
    options.client = Some(client);
    plan(cluster.inputs(ABC), &options).unwrap()
}

#[test]
fn promise_needs_a_client_that_is_at_most_one_block_ahead() {
    let cluster = create_cluster(Start::Own, Activity::Block);
    let without_client = cluster.plan(ABC);
    assert_eq!(without_client.refused_by, NO_IDS);
    assert!(!without_client.file.coverage.covered);

    for (number, expected) in [(100, PROVEN), (101, PROVEN), (102, PROVEN), (103, STALE)] {
        let outcome = plan_with_client(&cluster, number);
        assert_eq!(outcome.file.coverage.covered, expected.is_proven);
        assert_eq!(Verdict::of(&outcome), expected, "block {number}");
    }
}

#[test]
fn client_does_not_contradict_unproven_or_unused_state() {
    for cluster in [
        create_cluster(Start::Bootstrapped, Activity::Election),
        create_cluster(Start::Generated, Activity::Election),
        halted_cluster(100),
        TestCluster::recovered().0,
    ] {
        let outcome = plan_with_client(&cluster, 102);
        assert_eq!(outcome.refused_by, NO_IDS);
        assert!(!outcome.file.coverage.covered);
    }
}

/// Plans from the `recover collect` file of all three voters, without the keys in `removed`.
fn plan_from_collected(cluster: &TestCluster, removed: &[&str]) -> PlanOutcome {
    let mut file = serde_json::to_value(collect(cluster.path()).unwrap()).unwrap();
    for server in file["servers"].as_array_mut().unwrap() {
        let keys = server.as_object_mut().unwrap();
        keys.retain(|key, _| !removed.contains(&key.as_str()));
    }
    let path = tempfile::NamedTempFile::new().unwrap();
    fs::write(&path, file.to_string()).unwrap();
    default_plan(read_inputs(&[path.path()]).unwrap().list)
}

#[test]
fn collected_file_gives_the_verdict_of_its_directories() {
    for start in [
        Start::Own,
        Start::Generated,
        Start::Restored,
        Start::EmptiedLog,
    ] {
        for activity in [Activity::Nothing, Activity::Election, Activity::Block] {
            assert_eq!(
                Verdict::of(&plan_from_collected(&create_cluster(start, activity), &[])),
                expected_verdict(start, activity, Backup::None),
                "{start:?}, {activity:?}"
            );
        }
    }
}

#[test]
fn older_collected_file_proves_only_a_block_of_the_last_leader() {
    let keys_since_0_5_0 = ["block_evidence", "outline", "recent_blocks"];
    for removed in [&keys_since_0_5_0[..1], &keys_since_0_5_0] {
        for (start, activity, expected) in [
            (Start::Own, Activity::Nothing, PROVEN),
            (Start::Restored, Activity::Block, PROVEN),
            (Start::Restored, Activity::Election, UNPROVEN),
            (Start::Generated, Activity::Election, UNPROVEN),
        ] {
            let outcome = plan_from_collected(&create_cluster(start, activity), removed);
            assert_eq!(Verdict::of(&outcome), expected, "{start:?}, {activity:?}");
        }
    }
    let emptied = create_cluster(Start::EmptiedLog, Activity::Nothing);
    let outcome = plan_from_collected(&emptied, &["block_evidence"]);
    assert_eq!(Verdict::of(&outcome), STALE);
}

/// Creates three voters whose elections have compacted all blocks, up to block `last`.
fn halted_cluster(last: u64) -> TestCluster {
    let cluster = TestCluster::empty();
    for id in ABC {
        cluster.write_server(id, &[noop(50, 30), noop(51, 31)], 31, None);
        write_snapshot(&cluster, id, 50, 30, &block_number(last));
    }
    cluster
}

fn verdict_of(cluster: &TestCluster, ids: &[&str]) -> Verdict {
    Verdict::of(&cluster.plan(ids))
}

#[test]
fn long_halt_is_repaired_without_a_promise_and_without_an_override() {
    let outcome = halted_cluster(100).plan(ABC);
    assert_eq!(Verdict::of(&outcome), UNPROVEN);
    assert_eq!(outcome.refused_by, NO_IDS);
    let finding = first_finding(&outcome.findings, "RECOVER-018").unwrap();
    assert_eq!(finding.severity, Severity::Warning);
}

#[test]
fn recorded_head_shows_that_a_compacted_copy_has_no_new_block() {
    for (last, expected) in [(100, STALE), (101, UNPROVEN)] {
        let cluster = halted_cluster(last);
        for id in ABC {
            write_mark(&cluster, id, 100);
        }
        assert_eq!(verdict_of(&cluster, ABC), expected, "block {last}");
    }
}

#[test]
fn older_mark_is_compared_with_the_log_if_that_reaches_it() {
    for (cluster, expected) in [
        (create_cluster(Start::Own, Activity::Election), STALE),
        (create_cluster(Start::Own, Activity::Block), PROVEN),
        (halted_cluster(100), UNPROVEN),
    ] {
        for id in ABC {
            store_mark(&cluster, id, &older_mark(100));
        }
        assert_eq!(verdict_of(&cluster, ABC), expected);
    }
}

/// Each host was restored from its own backup. That of `a` had block 101, and the others block 100.
#[test]
fn block_from_the_backup_of_a_peer_is_not_new() {
    for term in [5, 6] {
        let old_block = Log {
            appended_at: AppendedAt::from_unix(1_600_000_000, 0),
            ..block(4, term, &block_number(101))
        };
        let log = [log_with_blocks(5, 100), vec![old_block, noop(5, 7)]].concat();
        let cluster = TestCluster::empty();
        for id in ABC {
            cluster.write_server(id, &log, 7, None);
            write_mark(&cluster, id, 100);
        }
        let mut mark = older_mark(101);
        mark["last_entry"]["term"] = json!(term);
        store_mark(&cluster, "a", &mark);

        assert_eq!(verdict_of(&cluster, ABC), STALE, "term {term}");
        assert_eq!(verdict_of(&cluster, &["b", "c"]), UNPROVEN, "term {term}");
    }
}

#[test]
fn older_mark_that_has_lost_its_file_time_proves_nothing() {
    let cluster = create_cluster(Start::Own, Activity::Block);
    for id in ABC {
        let path = cluster.dir(id).join(COPY_MARK_FILE);
        fs::write(path, older_mark(100).to_string()).unwrap();
    }
    assert_eq!(verdict_of(&cluster, ABC), UNPROVEN);
}

#[test]
fn recorded_time_of_a_restore_outranks_the_file_time() {
    // The blocks of the cluster were appended at 22:13:20.
    for (copied_at, file_time, expected) in [
        ("2023-11-14T22:13:19Z", SystemTime::now(), PROVEN),
        ("2023-11-14T22:13:21Z", UNIX_EPOCH, UNPROVEN),
    ] {
        let cluster = create_cluster(Start::Own, Activity::Block);
        let mut mark = older_mark(100);
        mark["copied_at"] = json!(copied_at);
        for id in ABC {
            store_mark(&cluster, id, &mark);
            let file = fs::File::open(cluster.dir(id).join(COPY_MARK_FILE)).unwrap();
            file.set_modified(file_time).unwrap();
        }
        assert_eq!(verdict_of(&cluster, ABC), expected, "{copied_at}");
    }
}

/// Only `a` was restored. The others started empty, and have received its log.
#[test]
fn blocks_from_a_restored_peer_prove_nothing() {
    let cluster = create_cluster(Start::Own, Activity::Election);
    write_mark(&cluster, "a", 100);
    assert_eq!(verdict_of(&cluster, ABC), UNPROVEN);
}

#[test]
fn copy_that_was_never_started_does_not_discredit_its_peers() {
    let cluster = create_cluster(Start::Restored, Activity::Block);
    cluster.write_server("c", &log_with_blocks(5, 101), 7, None);
    write_mark(&cluster, "c", 101);
    let outcome = cluster.plan(ABC);
    assert_eq!(outcome.refused_by, NO_IDS);
    assert!(outcome.file.coverage.covered_by_inputs);
}

#[test]
fn recovery_ends_the_effect_of_a_mark() {
    let cluster = create_cluster(Start::Own, Activity::Nothing);
    let file = cluster.plan(ABC).file;
    cluster.apply(&file).unwrap();
    for id in ABC {
        write_mark(&cluster, id, 100);
    }
    assert_eq!(verdict_of(&cluster, ABC), PROVEN);

    for id in ABC {
        cluster.simulate_first_election(id, &file);
    }
    assert_eq!(verdict_of(&cluster, ABC), UNPROVEN);
}

#[test]
fn last_proposal_of_an_old_leader_does_not_refuse_the_repair_of_a_long_halt() {
    let cluster = halted_cluster(100);
    fs::remove_dir_all(cluster.dir("a")).unwrap();
    cluster.write_server("a", &log_with_blocks(5, 101), 5, None);
    let outcome = cluster.plan(ABC);
    assert_eq!(outcome.refused_by, NO_IDS);
    assert_eq!(outcome.file.head.number, 100);
}

#[test]
fn block_in_a_snapshot_contradicts_a_quorum_without_blocks() {
    let cluster = create_cluster(Start::Bootstrapped, Activity::Election);
    let lost = halted_cluster(112);
    let inputs = [cluster.inputs(&["b", "c"]), vec![backup_of_a(&lost)]].concat();
    assert_eq!(Verdict::of(&default_plan(inputs)), STALE);
}

#[test]
fn unproven_voter_beside_a_proven_quorum_changes_nothing() {
    let cluster = create_cluster(Start::Own, Activity::Nothing);
    cluster.write_server("c", &log_with_blocks(5, 100)[..2], 7, None);
    assert_eq!(verdict_of(&cluster, ABC), PROVEN);
    assert_eq!(verdict_of(&cluster, &["a", "c"]), UNPROVEN);
}

#[test]
fn empty_directory_has_not_survived_beside_used_state() {
    let cluster = create_cluster(Start::Own, Activity::Nothing);
    for id in ["b", "c"] {
        cluster.write_server(id, &[], 0, None);
    }
    assert_eq!(verdict_of(&cluster, ABC), STALE);
}

/// Server `b` has just received the leader's snapshot, so it does not count.
#[test]
fn refusal_says_to_keep_an_input_that_does_not_count() {
    let cluster = create_cluster(Start::Own, Activity::Nothing);
    cluster.write_server("b", &[], 7, None);
    write_snapshot(&cluster, "b", 3, 5, BLOCK_100);

    let findings = cluster.plan(&["a", "b"]).findings;
    for (id, advice) in [
        ("RECOVER-001", "keep the inputs"),
        ("RECOVER-002", "do not delete the inputs of b,"),
    ] {
        let hint = first_finding(&findings, id).unwrap().hint.as_ref().unwrap();
        assert!(hint.starts_with(advice), "{hint}");
    }
}

/// A trial of a backup of `a` has held elections. Block 101 was committed by `b` and the lost `a`.
#[test]
fn stale_source_does_not_show_that_a_block_was_never_committed() {
    let cluster = create_cluster(Start::Restored, Activity::Election);
    for (id, last) in [("b", 101), ("c", 100)] {
        fs::remove_file(cluster.dir(id).join(COPY_MARK_FILE)).unwrap();
        cluster.write_server(id, &log_with_blocks(5, last), 5, None);
    }
    let outcome = cluster.plan(ABC);
    assert_eq!(outcome.file.head.number, 101);
    assert!(first_finding(&outcome.findings, "RECOVER-017").is_none());
}

/// The cluster was recovered without `b` and `c`, and ran on. The log of `a` was then deleted.
#[test]
fn emptied_log_of_a_recovered_cluster_outranks_the_old_quorum() {
    let cluster = create_cluster(Start::Own, Activity::Nothing);
    let members = Members::List(voters(&["a", "d", "e"]));
    let options = PlanOptions::new(&members, &SOURCE_HEAD);
    let file = plan(cluster.inputs(ABC), &options).unwrap().file;
    cluster.apply_only(&file, "a").unwrap();
    cluster.write_server("a", &[], first_election_term(&file), None);

    let outcome = cluster.plan(ABC);
    assert_eq!(outcome.file.source_server.id, "a");
    assert_eq!(Verdict::of(&outcome), STALE);
}

/// On a rebuilt site, the only further block of a backup may well have been committed.
#[test]
fn unproven_quorum_does_not_show_that_a_block_was_never_committed() {
    let cluster = create_cluster(Start::Generated, Activity::Election);
    let lost = TestCluster::empty();
    lost.write_server("a", &log_with_blocks(5, 101), 5, None);

    let outcome = default_plan([cluster.inputs(ABC), vec![backup_of_a(&lost)]].concat());
    assert_eq!(outcome.file.head.number, 101);
    assert!(first_finding(&outcome.findings, "RECOVER-017").is_none());
}

/// The backup is the source, because it has a higher term. Its single block proves no majority.
#[test]
fn quorum_is_contradicted_by_its_own_source() {
    let cluster = create_cluster(Start::Own, Activity::Nothing);
    let lost = TestCluster::empty();
    let log = [undated(bootstrap(ABC)), block(2, 9, &block_number(111))];
    lost.write_server("a", &log, 9, None);

    let outcome = default_plan([cluster.inputs(&["b", "c"]), vec![backup_of_a(&lost)]].concat());
    assert_eq!(outcome.file.source_server.path, "backup");
    assert_eq!(Verdict::of(&outcome), STALE);
}

/// Without a stable store, the state is corrupt, but its log is still readable.
fn lose_stable_store(cluster: &TestCluster, id: &str) {
    fs::remove_file(cluster.dir(id).join(STABLE_FILE)).unwrap();
}

fn destroy_log(cluster: &TestCluster, id: &str) {
    fs::write(cluster.dir(id).join(LOG_FILE), [0; 4 * PAGE_SIZE]).unwrap();
}

#[test]
fn corruption_does_not_hide_that_the_real_disks_may_return() {
    for (start, last_in_backup) in [
        (Start::Restored, 100),
        (Start::Generated, 104),
        (Start::Own, 104),
    ] {
        let lost = TestCluster::empty();
        lost.write_server("a", &log_with_blocks(5, last_in_backup), 5, None);
        let head = given_head(&block_number(last_in_backup));
        for corrupt in [lose_stable_store, destroy_log] {
            for corrupt_ids in [&ABC[1..], ABC] {
                let cluster = create_cluster(start, Activity::Election);
                for id in corrupt_ids {
                    corrupt(&cluster, id);
                }
                let inputs = [cluster.inputs(ABC), vec![backup_of_a(&lost)]].concat();
                let outcome = plan(inputs, &options_with_head(&head)).unwrap();
                assert_eq!(Verdict::of(&outcome), STALE, "{start:?}, {corrupt_ids:?}");
                let finding = first_finding(&outcome.findings, "RECOVER-002").unwrap();
                let hint = finding.hint.as_ref().unwrap();
                assert!(hint.starts_with("do not delete the inputs of"), "{hint}");
            }
        }
    }
}

#[test]
fn corrupt_directory_has_survived_if_any_disk_has_run_the_chain() {
    let cluster = create_cluster(Start::Own, Activity::Block);
    destroy_log(&cluster, "b");
    destroy_log(&cluster, "c");
    assert_eq!(cluster.plan(ABC).refused_by, ["RECOVER-001"]);
    lose_stable_store(&cluster, "a");
    assert_eq!(cluster.plan(ABC).refused_by, ["RECOVER-001", "RECOVER-005"]);
}

#[test]
fn corrupt_copy_has_not_survived_beside_a_disk_that_has_run_the_chain() {
    let cluster = create_cluster(Start::Restored, Activity::Election);
    fs::remove_file(cluster.dir("a").join(COPY_MARK_FILE)).unwrap();
    cluster.write_server("a", &log_with_blocks(8, 101), 8, None);
    lose_stable_store(&cluster, "b");
    lose_stable_store(&cluster, "c");
    assert_eq!(verdict_of(&cluster, ABC), STALE);
}

/// Automation has generated `a` again, and the other servers have lost their logs.
#[test]
fn cluster_whose_logs_are_lost_is_not_called_unused() {
    let empty_log = |cluster: &TestCluster, id: &str| cluster.write_server(id, &[], 9, None);
    for lose_log in [destroy_log, empty_log] {
        let cluster = create_cluster(Start::Generated, Activity::Nothing);
        lose_log(&cluster, "b");
        lose_log(&cluster, "c");
        let outcome = cluster.plan(ABC);
        assert_eq!(Verdict::of(&outcome), STALE);
        let finding = first_finding(&outcome.findings, "RECOVER-001").unwrap();
        assert!(!finding.hint.as_ref().unwrap().contains("`generate`"));
    }
}

/// The cluster has grown from `a`, so its first entry differs from that of generated state.
#[test]
fn generated_directory_beside_a_grown_cluster_is_not_another_cluster() {
    let cluster = TestCluster::empty();
    let log = [
        undated(bootstrap(&["a"])),
        configuration_entry(2, 5, &voters(ABC)),
        block(3, 5, &block_number(101)),
    ];
    cluster.write_server("a", &log, 5, None);
    cluster.write_server("c", &log, 5, None);
    let generated = [undated(bootstrap(ABC)), undated(block(2, 1, BLOCK_100))];
    cluster.write_server("b", &generated, 7, None);

    let outcome = default_plan(cluster.compared_inputs());
    assert_eq!(outcome.refused_by, ["RECOVER-004"]);
    assert_eq!(
        Verdict::of(&outcome),
        Verdict {
            skips_two_epochs: true,
            ..PROVEN
        }
    );
}

/// The backup was made while the old leader `a` was down with a proposal for block 101.
#[test]
fn backup_shows_that_a_quorum_has_replaced_a_proposal() {
    let mut old_log = log_with_blocks(5, 100);
    let new_log = [&old_log[..], &[noop(4, 6), block(5, 6, &block_number(101))]].concat();
    old_log.push(block(4, 5, BLOCK_101));

    let backed_up = TestCluster::empty();
    backed_up.write_server("a", &old_log, 5, None);
    backed_up.write_server("b", &new_log, 6, None);
    backed_up.write_server("c", &new_log, 6, None);

    let cluster = halted_cluster(101);
    let mut inputs = [cluster.inputs(ABC), backup_of_all(&backed_up)].concat();
    assert_eq!(default_plan(inputs.clone()).refused_by, NO_IDS);
    inputs.pop();
    assert_eq!(default_plan(inputs).refused_by, ["RECOVER-003"]);
}

/// The survivor `a` has committed block 101. A trial of an earlier backup has built on block 100.
#[test]
fn backup_of_a_trial_does_not_show_that_a_block_was_never_committed() {
    let mut real_log = log_with_blocks(5, 100);
    let trial_log = [
        &real_log[..],
        &[noop(4, 6), block(5, 6, &block_number(101))],
    ]
    .concat();
    real_log.push(block(4, 5, BLOCK_101));
    let cluster = TestCluster::empty();
    cluster.write_server("a", &real_log, 5, None);
    let trial = TestCluster::empty();
    for id in ABC {
        trial.write_server(id, &trial_log, 6, None);
    }

    let outcome = default_plan([cluster.inputs(&["a"]), backup_of_all(&trial)].concat());
    assert!(outcome.refused_by.contains(&"RECOVER-003"));
}
