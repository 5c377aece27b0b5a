//! What `verify` makes of several servers that ran: what a majority must have had, and who is a member of what.

use std::fs::{self, File};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use op_conductor_init::backup::{Form, backup};
use op_conductor_init::bolt::Db;
use op_conductor_init::raft::codec::{encode_configuration, encode_log};
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Configuration, Index, LAST_VOTE_CAND, LAST_VOTE_TERM,
    LOGS_BUCKET, Log, LogType, Server, SnapshotMeta, Suffrage, Term, encode_meta,
};
use op_conductor_init::report::{Finding, Severity};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::{StateDir, StateLock, lock};
use op_conductor_init::verify::{Advice, Report, verify};

use crate::common::state::{V3, append, put, run};
use crate::common::temp_dir;
use crate::common::{Watching, put_closed_file};
use crate::findings::{HASH, NUMBER, changed};

/// Servers' directories as raft leaves them.
pub(crate) struct Cluster(pub(crate) tempfile::TempDir);

fn member(id: &str, suffrage: Suffrage) -> Server {
    Server {
        suffrage,
        id: id.to_owned(),
        address: format!("{id}.example:50050"),
    }
}

fn configuration(ids: &[&str]) -> Configuration {
    ids.iter().map(|id| member(id, Suffrage::Voter)).collect()
}

/// Type and data of the entry that has it.
fn encoded(configuration: &Configuration) -> (LogType, Vec<u8>) {
    let mut data = Vec::new();
    encode_configuration(configuration, &mut data);
    (LogType::Configuration, data)
}

pub(crate) fn members(ids: &[&str]) -> (LogType, Vec<u8>) {
    encoded(&configuration(ids))
}

/// The same with nonvoters.
pub(crate) fn members_with_suffrage(servers: &[(&str, Suffrage)]) -> (LogType, Vec<u8>) {
    encoded(
        &servers
            .iter()
            .map(|(id, suffrage)| member(id, *suffrage))
            .collect(),
    )
}

/// Type and data of an entry that is nothing else.
pub(crate) fn noop() -> (LogType, Vec<u8>) {
    (LogType::Noop, Vec::new())
}

/// Makes a store that has these pairs, each in a transaction of its own.
fn store(path: &Path, bucket: &[u8], pairs: &[(Vec<u8>, Vec<u8>)]) {
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(path)
        .unwrap();
    let mut db = Db::create(file, 4096).unwrap();
    let mut tx = db.begin().unwrap();
    tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
    tx.create_bucket_if_not_exists(CONF_BUCKET).unwrap();
    pairs
        .iter()
        .for_each(|(key, value)| tx.put(bucket, key, value).unwrap());
    tx.commit().unwrap();
}

impl Cluster {
    pub(crate) fn new() -> Cluster {
        Cluster(temp_dir())
    }

    /// A server whose log begins at index 1: the members that raft was started with, then entries as a leader appends
    /// them, a second apart, each with its term. It voted for `a` in `term`.
    pub(crate) fn server(
        &self,
        id: &str,
        term: u64,
        first: &[&str],
        entries: &[(u64, (LogType, Vec<u8>))],
    ) -> &Cluster {
        let dir = self.0.path().join(id);
        fs::create_dir(&dir).unwrap();
        let bootstrap = (1, members(first));
        let pairs: Vec<_> = (1_u64..)
            .zip([&bootstrap].into_iter().chain(entries))
            .map(|(index, (term, (kind, data)))| {
                let appended_at = if index == 1 {
                    AppendedAt::ZERO
                } else {
                    AppendedAt::from_unix(1_700_000_000 + index.cast_signed(), 0)
                };
                let (kind, data) = (*kind, (!data.is_empty()).then(|| data.clone().into()));
                let log = Log {
                    appended_at,
                    ..Log::new(Index(index), Term(*term), kind, data)
                };
                let mut value = Vec::new();
                encode_log(&log, &mut value);
                (Index(index).to_key().to_vec(), value)
            })
            .collect();
        store(&dir.join(LOG_FILE), LOGS_BUCKET, &pairs);
        let term = term.to_be_bytes().to_vec();
        let stable = [
            (CURRENT_TERM, term.clone()),
            (LAST_VOTE_CAND, b"a.example:50050".to_vec()),
            (LAST_VOTE_TERM, term),
        ];
        store(
            &dir.join(STABLE_FILE),
            CONF_BUCKET,
            &stable.map(|(key, value)| (key.as_bytes().to_vec(), value)),
        );
        self
    }

    /// A server that op-conductor was started for on an empty directory: it has heard of `term`, and has no entry.
    pub(crate) fn blank(&self, id: &str, term: u64) {
        let dir = self.0.path().join(id);
        fs::create_dir(&dir).unwrap();
        store(&dir.join(LOG_FILE), LOGS_BUCKET, &[]);
        store(
            &dir.join(STABLE_FILE),
            CONF_BUCKET,
            &[(
                CURRENT_TERM.as_bytes().to_vec(),
                term.to_be_bytes().to_vec(),
            )],
        );
    }

    /// A snapshot of `id` up to `index` of `term`, with members of entry `configuration_index`.
    pub(crate) fn snapshot(
        &self,
        id: &str,
        index: u64,
        term: u64,
        configuration_index: u64,
        ids: &[&str],
    ) {
        let name = format!("{term}-{index}-9");
        let directory = self.0.path().join(id).join("snapshots").join(&name);
        fs::create_dir_all(&directory).unwrap();
        let configuration = configuration(ids);
        let crc = crc::Crc::<u64>::new(&crc::CRC_64_XZ)
            .checksum(V3)
            .to_be_bytes()
            .to_vec();
        let mut peers = vec![0x90 | u8::try_from(ids.len()).unwrap()];
        for server in &configuration.servers {
            peers.push(0xa0 | u8::try_from(server.address.len()).unwrap());
            peers.extend(server.address.as_bytes());
        }
        let meta = SnapshotMeta {
            directory: name.clone(),
            id: name,
            index: Index(index),
            term: Term(term),
            configuration,
            configuration_index: Index(configuration_index),
            size: V3.len() as u64,
            crc,
            peers,
            version: 1,
        };
        fs::write(directory.join("meta.json"), encode_meta(&meta)).unwrap();
        fs::write(directory.join("state.bin"), V3).unwrap();
    }

    fn verify(&self) -> Report {
        verify(self.0.path(), None, &()).unwrap()
    }

    /// Ids, severities and servers of all findings, except those about payloads, which these clusters don't have.
    fn found(&self) -> Vec<(&'static str, Severity, Option<String>)> {
        let is_about_heads = |finding: &&Finding| finding.id.starts_with("PAY-");
        let report = self.verify();
        let kept = report
            .findings
            .iter()
            .filter(|finding| !is_about_heads(finding));
        kept.map(|finding| (finding.id, finding.severity, finding.place.node.clone()))
            .collect()
    }
}

/// A server of another cluster than most here.
const OTHER_CLUSTER: &str = "CLUSTER-002";

pub(crate) const ABC: &[&str] = &["a", "b", "c"];

/// Entries of `term`.
pub(crate) fn noops(term: u64, count: usize) -> Vec<(u64, (LogType, Vec<u8>))> {
    vec![(term, noop()); count]
}

fn of(id: &str) -> Option<String> {
    Some(id.to_owned())
}

#[test]
fn a_cluster_that_was_stopped_has_no_finding() {
    let it = Cluster::new();
    for id in ABC {
        it.server(id, 2, ABC, &noops(2, 5));
        // raft looks at directories alone.
        let snapshots = it.0.path().join(id).join("snapshots");
        fs::create_dir(&snapshots).unwrap();
        fs::write(snapshots.join("notes"), "").unwrap();
    }
    assert_eq!(it.found(), []);
}

/// Three servers that run: each has six entries.
fn running() -> (Cluster, StateLock) {
    let it = Cluster::new();
    for id in ABC {
        it.server(id, 2, ABC, &noops(2, 5));
    }
    let directories: Vec<_> = ABC
        .iter()
        .map(|id| StateDir::new(it.0.path().join(id)))
        .collect();
    let held = lock(&directories, Duration::ZERO).unwrap();
    (it, held)
}

/// All servers append an entry of this term.
fn go_on(it: &Cluster, term: u64) {
    for id in ABC {
        let directory = it.0.path().join(id);
        put(
            &directory.join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &term.to_be_bytes(),
        );
        append(&directory.join(LOG_FILE), 7, term, LogType::Noop, None);
    }
}

/// Backs up servers that append an entry of this term while the last one is copied: where the copies end, and what is found
/// in them.
fn backed_up(term: u64) -> (Vec<Option<u64>>, Vec<Finding>) {
    let (it, _held) = running();
    let place = temp_dir();
    let len = |file: &str| {
        fs::metadata(it.0.path().join("a").join(file))
            .unwrap()
            .len()
    };
    let (two, copied) = (2 * (len(LOG_FILE) + len(STABLE_FILE)), AtomicU64::new(0));
    let watching = Watching(|bytes| {
        let before = copied.fetch_add(bytes, Ordering::Relaxed);
        if before <= two && before + bytes > two {
            go_on(&it, term);
        }
    });
    let made = backup(
        it.0.path(),
        place.path(),
        Form::Directory,
        Duration::ZERO,
        &watching,
    )
    .unwrap();
    let mut found = op_conductor_init::backup::verify(&made.path, None, &())
        .unwrap()
        .report
        .findings;
    found.extend(made.findings);
    found.retain(|finding| finding.id != "PAY-002");
    (
        made.manifest
            .nodes
            .iter()
            .map(|node| node.info.last_index)
            .collect(),
        found,
    )
}

#[test]
fn what_running_servers_did_while_others_were_read_is_no_contradiction() {
    let (it, _held) = running();
    let read = AtomicU64::new(0);
    let watching = Watching(|_| {
        // One of the last server's.
        if read.fetch_add(1, Ordering::Relaxed) == 13 {
            go_on(&it, 3);
        }
    });
    let report = verify(it.0.path(), None, &watching).unwrap();
    assert!(
        report
            .findings
            .iter()
            .all(|finding| finding.id == "PAY-002"),
        "{:?}",
        report.findings
    );
    assert_eq!(
        report.nodes[0].last(),
        (Index(7), Term(3)),
        "it is read again"
    );
}

#[test]
fn servers_that_were_copied_before_an_election_are_copied_again() {
    assert_eq!(backed_up(3), (vec![Some(7); 3], vec![]));
}

#[test]
fn an_entry_that_came_during_a_backup_is_no_finding() {
    assert_eq!(backed_up(2), (vec![Some(6), Some(6), Some(7)], vec![]));
}

#[test]
fn one_server_behind_is_what_raft_survives() {
    let it = Cluster::new();
    it.server("a", 3, ABC, &[noops(2, 3), noops(3, 30)].concat())
        .server("b", 3, ABC, &[noops(2, 3), noops(3, 30)].concat());
    it.server("c", 2, ABC, &noops(2, 3));
    assert_eq!(it.found(), []);
}

#[test]
fn terms_that_a_majority_must_have_had_are_missed() {
    let it = Cluster::new();
    it.server("a", 3, ABC, &[noops(2, 3), noops(3, 2)].concat());
    it.server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    assert_eq!(it.found(), [("CLUSTER-014", Severity::Error, None)]);
    insta::assert_snapshot!(it.verify().findings[0].message);
}

#[test]
fn what_a_snapshot_has_was_on_a_majority() {
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 9))
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    it.snapshot("a", 9, 2, 1, ABC);
    assert_eq!(it.found(), [("CLUSTER-014", Severity::Error, None)]);
    insta::assert_snapshot!(it.verify().findings[0].message);
}

/// d and e, which the next entry made members, may have confirmed it.
#[test]
fn what_a_snapshot_has_may_have_been_on_a_majority_of_the_next_members() {
    let it = Cluster::new();
    let next = &["a", "d", "e"];
    let log = [noops(2, 3), vec![(2, members(next))], noops(2, 2)].concat();
    it.server("a", 2, ABC, &log)
        .server("b", 2, ABC, &noops(2, 1))
        .server("c", 2, ABC, &noops(2, 1));
    it.snapshot("a", 4, 2, 1, ABC);
    assert!(
        it.found().iter().all(|(id, ..)| *id != "CLUSTER-014"),
        "{:?}",
        it.found()
    );
}

/// The first entry that is known of the term is one that changed them.
#[test]
fn a_leader_was_elected_by_the_members_from_before() {
    let it = Cluster::new();
    it.server("a", 5, ABC, &[(5, members(&["a", "d", "e"]))]);
    it.server("b", 1, ABC, &[]).server("c", 1, ABC, &[]);
    let found = it.found();
    assert!(
        found.contains(&("CLUSTER-014", Severity::Error, None)),
        "{found:?}"
    );
}

#[test]
fn a_configuration_was_committed_before_the_next_one() {
    let it = Cluster::new();
    let two = [
        (2, noop()),
        (2, members(&["a", "b", "c", "d"])),
        (2, members(ABC)),
    ];
    it.server("a", 2, ABC, &two)
        .server("b", 2, ABC, &noops(2, 1))
        .server("c", 2, ABC, &noops(2, 1));
    assert!(
        it.found().contains(&("CLUSTER-014", Severity::Error, None)),
        "{:?}",
        it.found()
    );
}

/// Returns whether the first finding says over how many seconds the entries were appended.
fn reports_duration(cluster: &Cluster) -> bool {
    let report = cluster.verify();
    let words: Vec<&str> = report.findings[0].message.split([' ', ',']).collect();
    words
        .windows(2)
        .any(|pair| pair[0].parse::<u64>().is_ok() && pair[1] == "s")
}

#[test]
fn the_end_of_a_log_on_one_server_is_a_warning_however_long_it_took() {
    let it = Cluster::new();
    // Ten seconds from entry 5 to 15, and then eleven.
    it.server("a", 2, ABC, &noops(2, 14))
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    assert_eq!(
        (it.found(), reports_duration(&it)),
        (vec![("CLUSTER-015", Severity::Warning, of("a"))], false)
    );
    let place = it.verify().findings[0].place.clone();
    assert_eq!((place.first_index, place.last_index), (Some(5), Some(15)));
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 15))
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    assert_eq!(
        (it.found(), reports_duration(&it)),
        (vec![("CLUSTER-015", Severity::Warning, of("a"))], true)
    );
    // One that was down lacks it, and the third may have it.
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 15))
        .server("b", 2, ABC, &noops(2, 3));
    assert_eq!(it.found()[0], ("CLUSTER-015", Severity::Warning, of("a")));
    assert!(!reports_duration(&it));
    // The fifth may have what two lack.
    let (it, five) = (Cluster::new(), &["a", "b", "c", "d", "e"]);
    it.server("a", 2, five, &noops(2, 15))
        .server("b", 2, five, &noops(2, 15));
    it.server("c", 2, five, &noops(2, 3))
        .server("d", 2, five, &noops(2, 3));
    assert_eq!(it.found()[0], ("CLUSTER-015", Severity::Warning, of("b")));
}

/// What the three others have nobody knows.
#[test]
fn two_of_five_say_nothing_of_the_end_of_a_log() {
    let (it, five) = (Cluster::new(), &["a", "b", "c", "d", "e"]);
    it.server("a", 2, five, &noops(2, 15))
        .server("b", 2, five, &noops(2, 3));
    assert!(
        it.found().iter().all(|(id, ..)| *id != "CLUSTER-015"),
        "{:?}",
        it.found()
    );
}

#[test]
fn one_server_of_three_says_nothing_against_the_others() {
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 3));
    assert_eq!(it.found(), [("CLUSTER-013", Severity::Note, None)]);
}

/// Volumes that were lost, and on which op-conductor was started again.
#[test]
fn who_is_empty_makes_no_quorum_with_the_only_survivor() {
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 3))
        .server("b", 2, ABC, &noops(2, 3));
    it.blank("c", 2);
    assert_eq!(
        it.found(),
        [("NODE-014", Severity::Warning, of("c"))],
        "the others have all"
    );
    fs::remove_dir_all(it.0.path().join("b")).unwrap();
    it.blank("b", 2);
    assert_eq!(it.found()[0], ("CLUSTER-013", Severity::Error, None));
    let advice = it.verify().advice();
    let is_right = matches!(&advice, Advice::Recover { newest: Some(newest), rolled_back, .. } if newest == "a" && rolled_back[..] == ["b", "c"]);
    assert!(is_right, "{advice:?}");
    // One that the last entry has added.
    let it = Cluster::new();
    it.server("a", 2, &["a"], &[(2, noop()), (2, members(&["a", "b"]))]);
    it.blank("b", 2);
    assert!(
        it.found().iter().all(|(id, ..)| *id != "CLUSTER-013"),
        "{:?}",
        it.found()
    );
}

fn removal_message(report: &Report) -> &str {
    &report
        .findings
        .iter()
        .find(|finding| finding.id == "CLUSTER-016")
        .unwrap()
        .message
}

#[test]
fn a_server_that_was_removed_while_it_was_down_is_named() {
    let it = Cluster::new();
    let removed = [noops(2, 3), vec![(2, members(&["a", "b"]))], noops(2, 2)].concat();
    it.server("a", 2, ABC, &removed)
        .server("b", 2, ABC, &removed)
        .server("c", 2, ABC, &noops(2, 3));
    let found = it.found();
    assert!(
        found.contains(&("CLUSTER-016", Severity::Warning, of("c"))),
        "{found:?}"
    );
    let report = it.verify();
    assert_eq!(
        report.winners.as_deref(),
        Some(&["a".to_owned(), "b".to_owned()][..])
    );
    insta::assert_snapshot!("committed_removal", removal_message(&report));
    // With a there is only a nonvoter that has heard of it.
    let it = Cluster::new();
    let left = members_with_suffrage(&[
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("d", Suffrage::Nonvoter),
    ]);
    let removed = [noops(2, 3), vec![(2, left)]].concat();
    it.server("a", 2, ABC, &removed)
        .server("b", 2, ABC, &noops(2, 3));
    it.server("c", 2, ABC, &noops(2, 3))
        .server("d", 2, ABC, &removed);
    insta::assert_snapshot!(
        "possibly_uncommitted_removal",
        removal_message(&it.verify())
    );
}

#[test]
fn a_server_that_lost_its_vote_while_it_was_down_is_named() {
    let it = Cluster::new();
    let demoted = members_with_suffrage(&[
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Nonvoter),
    ]);
    let log = [noops(2, 3), vec![(2, demoted)], noops(2, 2)].concat();
    it.server("a", 2, ABC, &log)
        .server("b", 2, ABC, &log)
        .server("c", 2, ABC, &noops(2, 3));
    let report = it.verify();
    let found = report
        .findings
        .iter()
        .find(|finding| finding.id == "CLUSTER-016")
        .unwrap();
    assert_eq!(found.place.node, of("c"));
    insta::assert_snapshot!(found.message);
}

#[test]
fn lists_of_recovery_that_differ_are_two_clusters() {
    let it = Cluster::new();
    for id in ABC {
        it.server(id, 3, ABC, &[]);
    }
    // As raft.RecoverCluster leaves it: all in the snapshot, members of entry 1, and no log.
    for id in ABC {
        fs::remove_file(it.0.path().join(id).join(LOG_FILE)).unwrap();
        store(&it.0.path().join(id).join(LOG_FILE), LOGS_BUCKET, &[]);
        it.snapshot(
            id,
            20,
            3,
            1,
            if *id == "b" { &["a", "b", "d"] } else { ABC },
        );
    }
    assert_eq!(it.found(), [("CLUSTER-002", Severity::Error, of("b"))]);
    insta::assert_snapshot!(it.verify().findings[0].message);
}

/// raft calls the members of peers.json those of entry 1, which they were, too, before the cluster grew.
#[test]
fn a_server_that_was_recovered_alone_while_the_others_are_a_quorum_leads_beside_them() {
    let it = Cluster::new();
    let grown = [
        noops(2, 3),
        vec![(2, members(ABC)), (2, block(100))],
        noops(2, 2),
    ]
    .concat();
    it.blank("a", 2);
    it.snapshot("a", 7, 2, 1, &["a"]);
    it.server("b", 2, &["a"], &grown)
        .server("c", 2, &["a"], &grown);
    assert_eq!(it.found(), [(OTHER_CLUSTER, Severity::Error, of("a"))]);
    let report = it.verify();
    insta::assert_snapshot!(report.findings[0].message);
    let Advice::AddAgain { servers, sound, .. } = report.advice() else {
        panic!("{:?}", report.advice())
    };
    assert_eq!(
        (servers[0].id.as_str(), sound),
        ("a", vec!["b".to_owned(), "c".to_owned()])
    );
}

#[test]
fn a_server_that_was_recovered_alone_is_apart_from_the_only_other_one_too() {
    let it = Cluster::new();
    it.blank("a", 2);
    it.snapshot("a", 7, 2, 1, &["a"]);
    it.server(
        "b",
        2,
        &["a"],
        &[
            noops(2, 3),
            vec![(2, members(&["a", "b"])), (2, block(100))],
            noops(2, 1),
        ]
        .concat(),
    );
    let found = it.found();
    assert!(
        found.contains(&(OTHER_CLUSTER, Severity::Error, of("a"))),
        "{found:?}"
    );
}

#[test]
fn members_in_another_order_are_the_same() {
    let it = Cluster::new();
    for (id, ids) in [("a", ABC), ("b", &["b", "a", "c"]), ("c", &["c", "b", "a"])] {
        it.blank(id, 2);
        it.snapshot(id, 7, 2, 1, ids);
    }
    let found = it.found();
    assert!(
        found.iter().all(|(id, ..)| *id != OTHER_CLUSTER),
        "{found:?}"
    );
}

/// Its log is the newest, so which side has the chain can't be told.
#[test]
fn servers_that_came_back_beside_one_that_was_recovered_alone_are_another_cluster() {
    let it = Cluster::new();
    let grown = [noops(2, 3), vec![(2, members(ABC))], noops(2, 2)].concat();
    it.blank("a", 3);
    it.snapshot("a", 8, 3, 1, &["a"]);
    it.server("b", 2, &["a"], &grown)
        .server("c", 2, &["a"], &grown);
    let report = it.verify();
    let errors = report
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error);
    let errors: Vec<_> = errors
        .map(|finding| (finding.id, finding.place.node.clone()))
        .collect();
    assert_eq!(errors, [(OTHER_CLUSTER, of("b")), (OTHER_CLUSTER, of("c"))]);
    assert!(
        matches!(report.advice(), Advice::Separate { .. }),
        "{:?}",
        report.advice()
    );
}

/// Its quorum was taken for lost, and came back.
#[test]
fn a_server_that_went_on_alone_after_a_recovery_keeps_its_blocks() {
    let it = Cluster::new();
    let log = [noops(2, 3), vec![(2, block(99))]].concat();
    it.blank("a", 3);
    it.snapshot("a", 6, 2, 1, &["a"]);
    it.server("b", 2, ABC, &log).server("c", 2, ABC, &log);
    let Advice::Separate { strangers, .. } = it.verify().advice() else {
        panic!("{:?}", it.verify().advice())
    };
    assert_eq!(strangers, ["a"]);
    let advice = advised(&it);
    assert!(
        advice.contains("mv DIR/b ")
            && advice.contains("mv DIR/c ")
            && !advice.contains("mv DIR/a "),
        "{advice}"
    );
}

/// The volume of another cluster, whose servers have the same ids, has the highest index and says nothing of the others.
#[test]
fn a_server_of_another_cluster_is_added_again_and_the_others_are_fine() {
    let it = Cluster::new();
    it.server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3))
        .server("a", 9, &["a", "x"], &noops(9, 50));
    assert_eq!(it.found(), [("CLUSTER-002", Severity::Error, of("a"))]);
    let report = it.verify();
    assert_eq!(
        report.members().unwrap().configuration,
        configuration(ABC).into()
    );
    let Advice::AddAgain { servers, sound, .. } = report.advice() else {
        panic!("{:?}", report.advice())
    };
    assert_eq!(
        (servers[0].address.as_str(), sound),
        ("a.example:50050", vec!["b".to_owned(), "c".to_owned()])
    );
    it.snapshot("a", 5, 3, 1, &["a", "x"]);
    assert!(
        it.found().contains(&("SNAP-011", Severity::Error, of("a"))),
        "its snapshot is compared with its own log"
    );
    fs::remove_dir_all(it.0.path().join("c")).unwrap();
    let advice = it.verify().advice();
    assert!(
        matches!(&advice, Advice::Separate { strangers, others } if strangers.len() + others.len() == 2),
        "{advice:?}"
    );
}

/// It has its members in log and snapshot, and is one server against two. Their blocks say nothing of each other.
#[test]
fn a_server_of_another_cluster_counts_once_and_is_named_once() {
    let it = Cluster::new();
    let log = [noops(2, 3), vec![(2, block(99))], noops(2, 2)].concat();
    it.server("a", 2, ABC, &log)
        .server("b", 2, ABC, &log)
        .server("c", 2, &["x", "y"], &noops(2, 6));
    it.snapshot("c", 6, 2, 1, &["x", "y"]);
    assert_eq!(
        it.found(),
        [
            ("CLUSTER-002", Severity::Error, of("c")),
            ("NODE-002", Severity::Warning, of("c"))
        ]
    );
}

/// A cluster changes one member at a time, so that servers without a common one are of two clusters whichever entries they have.
#[test]
fn servers_without_a_common_member_are_of_two_clusters() {
    let it = Cluster::new();
    let changed = [noops(2, 3), vec![(2, members(ABC))], noops(2, 2)].concat();
    it.server("a", 2, ABC, &changed)
        .server("b", 2, ABC, &changed);
    it.server(
        "c",
        2,
        ABC,
        &[noops(2, 4), vec![(2, members(&["x", "y"]))]].concat(),
    );
    assert_eq!(it.found()[0], ("CLUSTER-002", Severity::Error, of("c")));
}

/// a was cut off while it removed c, and c led the others since.
#[test]
fn a_removal_that_another_leader_replaced_removes_nobody() {
    let it = Cluster::new();
    it.server(
        "a",
        2,
        ABC,
        &[noops(2, 2), vec![(2, members(&["a", "b"]))]].concat(),
    );
    let log = [noops(2, 2), noops(3, 4)].concat();
    it.server("b", 3, ABC, &log).server("c", 3, ABC, &log);
    assert!(
        it.found().iter().all(|(id, ..)| *id != "CLUSTER-016"),
        "{:?}",
        it.found()
    );
}

/// The leader's last entry has reached only a nonvoter, which can't lead.
#[test]
fn who_is_started_first_can_lead() {
    let it = Cluster::new();
    let servers = [
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Voter),
        ("d", Suffrage::Nonvoter),
    ];
    let log = |more| [vec![(2, members_with_suffrage(&servers))], noops(2, more)].concat();
    it.server("a", 2, ABC, &log(3))
        .server("b", 2, ABC, &log(2))
        .server("c", 2, ABC, &log(2))
        .server("d", 2, ABC, &log(3));
    let advice = it.verify().advice();
    assert!(
        matches!(&advice, Advice::ReadWarnings { first, .. } if first[0] == "a"),
        "{advice:?}"
    );
}

/// c was away while the others moved, one after the other.
#[test]
fn a_server_that_slept_while_all_others_moved_is_of_the_same_cluster() {
    let it = Cluster::new();
    let moved = |hosts: [&str; 3]| {
        let address = |(id, host): (&&str, &str)| Server {
            suffrage: Suffrage::Voter,
            id: (*id).to_owned(),
            address: format!("{id}.{host}:50050"),
        };
        (2, encoded(&ABC.iter().zip(hosts).map(address).collect()))
    };
    let steps = [
        ["new", "example", "example"],
        ["new", "new", "example"],
        ["new", "new", "new"],
    ]
    .map(moved);
    let log = [noops(2, 3), steps.to_vec(), noops(2, 2)].concat();
    it.server("a", 2, ABC, &log)
        .server("c", 2, ABC, &noops(2, 3));
    let found = it.found();
    assert!(
        found.contains(&("CLUSTER-017", Severity::Warning, of("c"))),
        "{found:?}"
    );
    assert!(
        found.iter().all(|(id, ..)| *id != "CLUSTER-002"),
        "{found:?}"
    );
    // So are two that slept.
    it.server("b", 2, ABC, &noops(2, 3));
    assert!(
        it.found().iter().all(|(id, ..)| *id != "CLUSTER-002"),
        "{:?}",
        it.found()
    );
}

#[test]
fn a_snapshot_of_another_history_than_the_log_is_an_error() {
    let it = Cluster::new();
    it.server("a", 2, &["a"], &noops(1, 7));
    it.snapshot("a", 5, 2, 1, &["a"]);
    assert_eq!(it.found(), [("SNAP-011", Severity::Error, of("a"))]);
    let it = Cluster::new();
    it.server("a", 2, &["a"], &noops(2, 7));
    it.snapshot("a", 5, 1, 1, &["a"]);
    assert_eq!(
        it.found(),
        [("SNAP-011", Severity::Error, of("a"))],
        "once, and not by its own log again"
    );
    let it = Cluster::new();
    it.server("a", 2, &["a"], &noops(1, 7));
    it.snapshot("a", 5, 1, 1, &["a", "b", "c"]);
    assert!(
        it.found().contains(&("SNAP-012", Severity::Error, of("a"))),
        "{:?}",
        it.found()
    );
}

/// Type and data of an entry with this block. V3 has number 100.
pub(crate) fn block(number: u64) -> (LogType, Vec<u8>) {
    let data = match number {
        100 => V3.to_vec(),
        _ => changed(
            &changed(V3, NUMBER, &number.to_le_bytes()),
            HASH,
            &number.to_le_bytes(),
        ),
    };
    (LogType::Command, data)
}

/// Releases of op-conductor differ in what they keep when the numbers of blocks go back.
#[test]
fn a_snapshot_may_have_the_highest_block_of_the_log_or_the_last() {
    let found = |[first, second, third]: [u64; 3]| {
        let it = Cluster::new();
        // The snapshot doesn't have the last one.
        it.server(
            "a",
            2,
            &["a"],
            &[first, second, third, 200].map(|number| (1, block(number))),
        );
        it.snapshot("a", 4, 1, 1, &["a"]);
        it.found()
    };
    assert_eq!(found([98, 100, 99]), [], "the highest");
    assert_eq!(found([99, 101, 100]), [], "the last");
    assert_eq!(found([100, 99, 98]), [], "the highest is the first");
    assert_eq!(
        found([97, 99, 98]),
        [("SNAP-013", Severity::Error, of("a"))]
    );
}

#[test]
fn what_cannot_be_read_is_unknown_and_nothing_follows_from_it() {
    let it = Cluster::new();
    for id in ABC {
        it.server(id, 50, ABC, &noops(50, 5));
    }
    let stable = it.0.path().join("b").join(STABLE_FILE);
    let mut bytes = fs::read(&stable).unwrap();
    bytes[..2 * 4096].fill(0);
    fs::write(stable, bytes).unwrap();
    assert_eq!(it.found(), [("BOLT-002", Severity::Error, of("b"))]);
    let report = it.verify();
    assert_eq!(
        report.winners.as_deref(),
        Some(&["a".to_owned(), "c".to_owned()][..])
    );
    assert_eq!(report.nodes[1].known_stable(), None);
    assert!(!report.nodes[1].candidacy().will);
}

/// Loses what the log of `id` holds: its metas are zero.
pub(crate) fn wreck_log(it: &Cluster, id: &str) {
    let log = it.0.path().join(id).join(LOG_FILE);
    let mut bytes = fs::read(&log).unwrap();
    bytes[..8192].fill(0);
    fs::write(&log, bytes).unwrap();
}

#[test]
fn an_empty_server_is_no_sound_one_that_the_others_could_be_added_to() {
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 19))
        .server("c", 2, ABC, &noops(2, 28));
    it.blank("b", 2);
    wreck_log(&it, "c");
    // What b and c had confirmed without a is only in the log of c, if anywhere.
    let advice = it.verify().advice();
    assert!(matches!(advice, Advice::Recover { .. }), "{advice:?}");
}

#[test]
fn a_log_that_cannot_be_read_may_have_run() {
    let it = Cluster::new();
    for id in ["a", "b"] {
        it.server(id, 4, ABC, &[]);
    }
    it.server("c", 5, ABC, &noops(5, 9));
    wreck_log(&it, "c");
    let advice = it.verify().advice();
    assert!(!matches!(advice, Advice::Generate { .. }), "{advice:?}");
}

/// A majority can't have a snapshot that its own logs don't reach: that is how a server looks that received it.
#[test]
fn logs_that_end_below_their_own_snapshots_were_rolled_back() {
    let it = Cluster::new();
    it.server("a", 2, &["a"], &noops(2, 5));
    it.snapshot("a", 9, 2, 1, &["a"]);
    assert_eq!(it.found(), [("CLUSTER-014", Severity::Error, None)]);
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 12))
        .server("b", 2, ABC, &noops(2, 12))
        .server("c", 2, ABC, &noops(2, 5));
    ABC.iter().for_each(|id| it.snapshot(id, 9, 2, 1, ABC));
    assert!(
        !it.found().iter().any(|(id, ..)| *id == "CLUSTER-014"),
        "one was far behind: {:?}",
        it.found()
    );
}

#[test]
fn a_server_with_the_newest_log_is_not_moved_away() {
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 7))
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    fs::write(it.0.path().join("a").join(STABLE_FILE), "").unwrap();
    let advice = it.verify().advice();
    assert!(
        matches!(&advice, Advice::Recover { newest: Some(newest), .. } if newest == "a"),
        "{advice:?}"
    );
}

#[test]
fn who_has_the_newest_entries_starts_first_with_a_quorum() {
    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 3))
        .server("b", 2, ABC, &noops(2, 7))
        .server("c", 2, ABC, &noops(2, 4));
    let advice = it.verify().advice();
    let is_right = matches!(&advice, Advice::ReadWarnings { first, rest, .. } if first[..] == ["b", "c"] && rest[..] == ["a"]);
    assert!(is_right, "{advice:?}");
}

#[test]
fn a_damaged_server_is_added_to_those_that_may_run_elsewhere() {
    let it = Cluster::new();
    it.server("b", 2, ABC, &noops(2, 3));
    wreck_log(&it, "b");
    let advice = verify(&it.0.path().join("b"), None, &()).unwrap().advice();
    // Its log has the members, and can't be read: the others are unknown, and may run.
    let is_right = matches!(&advice, Advice::AddOrSave { servers, damaged, may_be_new: false } if servers == damaged && servers[..] == ["b"]);
    assert!(is_right, "{advice:?}");
    let it = Cluster::new();
    it.server("b", 2, ABC, &noops(2, 3));
    fs::write(it.0.path().join("b").join(STABLE_FILE), "").unwrap();
    let advice = verify(&it.0.path().join("b"), None, &()).unwrap().advice();
    let is_right = matches!(&advice, Advice::AddAgainElsewhere { absent, .. } | Advice::AddAgainWith { absent, .. } if absent[..] == ["a", "c"]);
    assert!(is_right, "{advice:?}");
}

#[test]
fn a_file_that_cannot_be_read_hides_no_other_server_and_nothing_is_moved() {
    let it = Cluster::new();
    for id in ABC {
        it.server(id, 2, ABC, &noops(2, 5));
    }
    let log = it.0.path().join("b").join(LOG_FILE);
    fs::remove_file(&log).unwrap();
    put_closed_file(&log);
    let report = it.verify();
    assert_eq!(report.nodes.len(), 3);
    assert!(matches!(report.advice(), Advice::Open { servers } if servers[..] == ["b"]));
}

/// Servers that were rolled back could have elected a leader by themselves, and prove nothing.
#[test]
fn who_was_rolled_back_does_not_count_for_a_recovery() {
    let it = Cluster::new();
    it.server("a", 3, ABC, &[noops(2, 3), noops(3, 2)].concat());
    it.server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    let inputs = op_conductor_init::recover::read_inputs(&[it.0.path()]).unwrap();
    let doubted = |id: &str| {
        inputs
            .list
            .iter()
            .any(|input| input.facts.id == id && input.facts.set_back.is_some())
    };
    assert_eq!(["a", "b", "c"].map(doubted), [false, true, true]);
}

/// People bring what they find: one directory by two paths, and older disks of the same servers.
#[test]
fn older_disks_of_the_same_servers_are_no_doubt_about_the_newest() {
    let (now, before) = (Cluster::new(), Cluster::new());
    for id in ABC {
        now.server(id, 3, ABC, &[noops(2, 3), noops(3, 4)].concat());
    }
    before
        .server("a", 2, ABC, &noops(2, 2))
        .server("b", 2, ABC, &noops(2, 2));
    let [now, before] = [now.0.path(), before.0.path()];
    for (paths, count) in [
        (&[now, before, now][..], 8),
        (&[now, before], 5),
        (&[before, now], 5),
    ] {
        let inputs = op_conductor_init::recover::read_inputs(paths).unwrap();
        assert_eq!(inputs.list.len(), count);
        assert!(
            inputs
                .list
                .iter()
                .all(|input| input.facts.set_back.is_none())
        );
    }
}

/// Each server makes its snapshot of its own log: those that end earlier can elect a leader without the rest.
#[test]
fn snapshots_of_rafts_own_recovery_that_end_apart_are_an_error() {
    let it = Cluster::new();
    for (id, last) in ABC.iter().zip([20, 23, 20]) {
        it.blank(id, 3);
        it.snapshot(id, last, 3, 1, ABC);
    }
    assert!(
        it.found().iter().any(|(id, ..)| *id == "CLUSTER-014"),
        "{:?}",
        it.found()
    );
}

/// What `verify` advises, with the directory's name left out.
fn advised(it: &Cluster) -> String {
    let (_, stdout, stderr) = run(&["verify", "--state-dir", it.0.path().to_str().unwrap()]);
    // The advice follows the paragraph about the quorum.
    let (_, from_quorum) = stdout
        .split_once("\nQuorum: ")
        .unwrap_or_else(|| panic!("{stdout}{stderr}"));
    let (_, advice) = from_quorum.split_once("\n\n").unwrap();
    // How long the path is decides where commands are broken.
    advice
        .replace(" \\\n        ", "")
        .replace(it.0.path().to_str().unwrap(), "DIR")
}

#[test]
fn advice_for_two_clusters_half_a_recovery_and_damage_leads_on() {
    let two_clusters = Cluster::new();
    let five = &["a", "b", "c", "d", "e"];
    two_clusters
        .server("a", 2, five, &noops(2, 3))
        .server("b", 2, &["b", "x"], &noops(2, 1));
    let damaged = Cluster::new();
    damaged.server("a", 2, ABC, &noops(2, 9));
    put(
        &damaged.0.path().join("a").join(LOG_FILE),
        LOGS_BUCKET,
        &Index(5).to_key(),
        b"x",
    );
    let lost_quorum = Cluster::new();
    lost_quorum
        .server("a", 2, ABC, &noops(2, 9))
        .server("b", 2, ABC, &noops(2, 3));
    put(
        &lost_quorum.0.path().join("a").join(LOG_FILE),
        LOGS_BUCKET,
        &Index(5).to_key(),
        b"x",
    );
    let half_recovered = Cluster::new();
    let log = [noops(2, 3), vec![(2, (LogType::Command, V3.to_vec()))]].concat();
    ABC.iter()
        .for_each(|id| _ = half_recovered.server(id, 2, ABC, &log));
    let (state, plan) = (half_recovered.0.path().to_str().unwrap(), temp_dir());
    let plan = plan.path().join("plan.json");
    let plan = plan.to_str().unwrap();
    assert_eq!(run(&["recover", "plan", state, "--output", plan]).0, 0);
    assert_eq!(
        run(&[
            "recover",
            "apply",
            plan,
            "--state-dir",
            state,
            "--only",
            "a"
        ])
        .0,
        0
    );
    let all = [&two_clusters, &damaged, &lost_quorum, &half_recovered].map(advised);
    insta::assert_snapshot!(all.join("--\n"));
}

/// `a` added a voter, and stopped before a quorum had that entry. Each server acts by the last members in its own log.
#[test]
fn a_voter_whose_entry_no_quorum_has_is_judged_as_added_and_as_not() {
    let judged = |old: &[&str], new: &[&str], having: usize| {
        let (cluster, entries) = (Cluster::new(), [(2, noop()), (2, members(new))]);
        for (at, id) in old.iter().enumerate() {
            cluster.server(id, 2, old, &entries[..if at < having { 2 } else { 1 }]);
        }
        cluster.blank(new[old.len()], 0);
        let report = cluster.verify();
        (
            report.outlook.lead.candidates(),
            report.outlook.one_lost.spare,
        )
    };
    // Without a, b has the members from before, of whom it is no quorum.
    assert_eq!(
        judged(&["a", "b"], &["a", "b", "c"], 1),
        (vec!["a".to_owned()], 0)
    );
    assert_eq!(
        judged(&["a", "b"], &["a", "b", "c"], 2),
        (vec!["a".to_owned(), "b".to_owned()], 1)
    );
    // a can win by the new members, and b and c by the old ones.
    assert_eq!(
        judged(&["a", "b", "c"], &["a", "b", "c", "d"], 1),
        (["a", "b", "c"].map(str::to_owned).to_vec(), 1)
    );
}

#[test]
fn a_server_that_ran_under_another_id_takes_the_place_of_the_state_that_never_ran() {
    let (cluster, ids) = (Cluster::new(), ["a", "b", "c"]);
    ["a", "b", "x"]
        .iter()
        .for_each(|id| _ = cluster.server(id, 2, &ids, &[(2, noop())]));
    cluster.server("c", 1, &ids, &[]);
    let said = advised(&cluster);
    assert!(said.contains("--raft.server.id=c."), "{said}");
    assert!(said.contains("/.c-old && mv "), "{said}");
}

#[test]
fn a_follower_that_has_heard_from_nobody_waits_for_the_named_leader() {
    let dir = temp_dir();
    crate::common::state::cluster(dir.path());
    let (code, report) = crate::cases::verify(dir.path(), "state/b", &[]);
    assert_eq!(
        (code, report["outlook"]["one_lost"]["first_leader"].as_str()),
        (0, Some("a")),
        "{report:#}"
    );
    assert!(
        crate::cases::first_step_is_a_check_of(&report, "a"),
        "{report:#}"
    );
}

#[test]
fn a_server_that_no_leader_can_repair_is_no_part_of_the_quorum_that_adds_another_again() {
    let (cluster, ids) = (Cluster::new(), ["a", "b", "c"]);
    ["a", "c"]
        .iter()
        .for_each(|id| _ = cluster.server(id, 3, &ids, &[(2, noop()), (3, noop()), (3, noop())]));
    fs::write(cluster.0.path().join("c").join(STABLE_FILE), "").unwrap();
    cluster.server("b", 3, &ids, &[(2, noop()), (2, noop())]);
    // Its log begins behind a snapshot, with an entry that the others don't have.
    cluster.snapshot("b", 2, 2, 1, &ids);
    let (log, mut value) = (cluster.0.path().join("b").join(LOG_FILE), Vec::new());
    encode_log(
        &Log::new(Index(3), Term(2), LogType::Noop, None),
        &mut value,
    );
    fs::remove_file(&log).unwrap();
    store(&log, LOGS_BUCKET, &[(Index(3).to_key().to_vec(), value)]);
    assert!(
        cluster.found().iter().any(|(id, ..)| *id == "CLUSTER-018"),
        "{:?}",
        cluster.found()
    );
    assert!(
        matches!(cluster.verify().advice(), Advice::Recover { .. }),
        "{:?}",
        cluster.verify().advice()
    );
}
