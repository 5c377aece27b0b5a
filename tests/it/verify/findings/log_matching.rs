//! `verify` finds the indexes at which the logs of servers differ.

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use op_conductor_init::raft::{AppendedAt, Index, LOGS_BUCKET, Log, LogType};
use op_conductor_init::state::dir::LOG_FILE;

use crate::common::state::V3_PAYLOAD;
use crate::common::{ProgressCallback, temp_dir};
use crate::fixtures::verify_report::findings_with_id;
use crate::verify::finding_ids::{LOG_END_UNDER_REPLICATED, LOGS_DIVERGE, SERVERS_ROLLED_BACK};
use crate::verify::findings::fixture::{
    GeneratedCluster, V4, command_entry, encode, encode_voters, entry, finding_ids, generate,
    severities, verify_generated, with_timestamp,
};

/// The logs are long enough to be split among several threads.
#[test]
fn difference_at_the_end_of_long_logs_is_located() {
    let cluster = GeneratedCluster::new();
    let members = encode_voters(&["a", "b", "c"]);
    for id in ["a", "b", "c"] {
        let mut pairs = Vec::new();
        for index in 1..=1000 {
            let log = if index == 1 {
                entry(1, 1, LogType::Configuration, &members)
            } else {
                with_timestamp(command_entry(
                    index,
                    &[u8::from(id == "a" && index == 990); 6000],
                ))
            };
            pairs.push((Index(index).to_key().to_vec(), encode(&log)));
        }
        cluster.rewrite_store(id, LOG_FILE, LOGS_BUCKET, &pairs);
    }

    let report = verify_generated(&cluster, &[]);
    let findings = findings_with_id(&report, LOGS_DIVERGE);
    let places: Vec<_> = findings
        .map(|finding| {
            (
                finding["place"]["node"].as_str(),
                finding["place"]["first_index"].as_u64(),
            )
        })
        .collect();
    assert_eq!(
        places,
        [(Some("a"), Some(990))],
        "the two servers that agree are not reported"
    );
}

/// Entries are compared in windows of adjacent indexes.
#[test]
fn distant_differences_are_all_found() {
    let cluster = GeneratedCluster::new();
    for id in ["a", "b", "c"] {
        let mut pairs = Vec::new();
        for index in 1..=4200 {
            let differs = id == "a" && [20, 4150].contains(&index);
            let log = with_timestamp(entry(index, 4, LogType::Noop, &[u8::from(differs)]));
            pairs.push((Index(index).to_key().to_vec(), encode(&log)));
        }
        cluster.rewrite_store(id, LOG_FILE, LOGS_BUCKET, &pairs);
    }

    let report = verify_generated(&cluster, &[]);
    let findings = findings_with_id(&report, LOGS_DIVERGE);
    assert_eq!(
        findings
            .map(|finding| finding["place"]["first_index"].as_u64().unwrap())
            .collect::<Vec<_>>(),
        [20, 4150]
    );
}

/// This release regenerated server a in a cluster that an earlier release generated. Raft treats
/// the two entries at index 2 as the same.
#[test]
fn repeated_configuration_matches_a_generated_noop() {
    for (repeated_members, expected_count) in [(&["a", "b", "c"][..], 0), (&["a", "b"], 1)] {
        let cluster = GeneratedCluster::new();
        cluster.put_log(
            "a",
            2,
            &entry(
                2,
                4,
                LogType::Configuration,
                &encode_voters(repeated_members),
            ),
        );
        for id in ["b", "c"] {
            cluster.put_log(id, 2, &entry(2, 4, LogType::Noop, b""));
        }
        for id in ["a", "b", "c"] {
            cluster.put_log(id, 3, &with_timestamp(entry(3, 5, LogType::Noop, b"")));
        }
        assert_eq!(
            severities(&verify_generated(&cluster, &[]), LOGS_DIVERGE).len(),
            expected_count,
            "{repeated_members:?}"
        );
    }
}

/// An entry of another term does not count for or against an entry of this term.
#[test]
fn servers_that_differ_from_the_majority_are_reported() {
    for (contents, expected) in [
        (
            &[
                ("a", 4, 1),
                ("b", 4, 2),
                ("c", 4, 3),
                ("d", 4, 3),
                ("e", 4, 3),
            ][..],
            &["a", "b"][..],
        ),
        (&[("a", 4, 1), ("b", 4, 2), ("c", 5, 2)], &["b"]),
        (&[("a", 4, 1), ("b", 4, 2), ("c", 4, 2)], &["a"]),
    ] {
        let cluster = GeneratedCluster(temp_dir());
        let ids: Vec<&str> = contents.iter().map(|(id, ..)| *id).collect();
        generate(cluster.path(), &ids.join(","), "a");
        cluster.append_first_entry_to(&ids);
        for (id, term, byte) in contents {
            cluster.put_log(
                id,
                3,
                &with_timestamp(entry(3, *term, LogType::Command, &[*byte])),
            );
        }
        let report = verify_generated(&cluster, &[]);
        let nodes: Vec<&str> = findings_with_id(&report, LOGS_DIVERGE)
            .map(|finding| finding["place"]["node"].as_str().unwrap())
            .collect();
        assert_eq!(nodes, expected, "{contents:?}");
    }
}

/// A server can change after it was read, so `verify` repeats its checks before it reports a
/// conflict.
#[test]
fn real_conflict_is_still_reported_if_a_server_changes_during_verify() {
    let cluster = GeneratedCluster::new();
    cluster.append_first_entry();
    cluster.put_log("a", 3, &with_timestamp(command_entry(3, V3_PAYLOAD)));
    cluster.put_log("b", 3, &with_timestamp(command_entry(3, V4)));
    let has_changed = AtomicBool::new(false);
    let progress = ProgressCallback(|_| {
        if !has_changed.swap(true, Ordering::Relaxed) {
            cluster.put_stable("c", "Other", b"x");
        }
    });
    let report = op_conductor_init::verify::verify(cluster.path(), None, &progress).unwrap();
    assert!(has_changed.load(Ordering::Relaxed));
    let ids: BTreeSet<&str> = report.findings.iter().map(|finding| finding.id).collect();
    assert!(ids.contains(LOGS_DIVERGE), "{ids:?}");

    // An entry that only the leader has is different: it may be on its way to the others.
    let cluster = GeneratedCluster::new();
    cluster.append_first_entry();
    cluster.put_log("a", 3, &with_timestamp(entry(3, 4, LogType::Noop, b"")));
    for servers_change in [false, true] {
        let read_count = AtomicUsize::new(0);
        let progress = ProgressCallback(|_| {
            // By the last of the seven entries, at least one server has been read completely.
            if read_count.fetch_add(1, Ordering::Relaxed) == 6 && servers_change {
                for id in ["a", "b", "c"] {
                    cluster.put_stable(id, "Other", b"x");
                }
            }
        });
        let report = op_conductor_init::verify::verify(cluster.path(), None, &progress).unwrap();
        let is_reported = report
            .findings
            .iter()
            .any(|finding| finding.id == LOG_END_UNDER_REPLICATED);
        assert_eq!(is_reported, !servers_change);
    }
}

/// A leader without a quorum would have stepped down long before, but two of five voters may well
/// have missed all of the entries.
#[test]
fn day_of_entries_that_a_majority_lacks_is_a_warning() {
    for present in [&["a", "b", "c"][..], &["a", "b", "c", "d"]] {
        let cluster = GeneratedCluster(temp_dir());
        generate(cluster.path(), "a,b,c,d,e", "a");
        cluster.append_first_entry_to(present);
        for id in ["a", "b", "c", "d", "e"]
            .iter()
            .filter(|id| !present.contains(id))
        {
            fs::remove_dir_all(cluster.join(id)).unwrap();
        }
        for (index, second) in [(3, 0), (4, 86_400)] {
            let appended_at = AppendedAt::from_unix(1_700_000_000 + second, 0);
            cluster.put_log(
                "a",
                index,
                &Log {
                    appended_at,
                    ..entry(index, 4, LogType::Noop, b"")
                },
            );
        }
        let report = verify_generated(&cluster, &[]);
        let quorum_findings: BTreeSet<&str> = finding_ids(&report)
            .into_iter()
            .filter(|id| [SERVERS_ROLLED_BACK, LOG_END_UNDER_REPLICATED].contains(id))
            .collect();
        assert_eq!(
            quorum_findings,
            BTreeSet::from([LOG_END_UNDER_REPLICATED]),
            "{report:#}"
        );
        let message = findings_with_id(&report, LOG_END_UNDER_REPLICATED)
            .next()
            .unwrap()["message"]
            .as_str()
            .unwrap();
        let names_duration_and_servers =
            message.contains("86400") && message.contains("b, c and d");
        assert_eq!(names_duration_and_servers, present.len() == 4, "{message}");
    }
}

#[test]
fn equal_entries_after_different_ones_are_an_error() {
    let cluster = GeneratedCluster::new();
    for (id, term) in [("a", 4), ("b", 5)] {
        cluster.put_log(id, 3, &entry(3, term, LogType::Noop, b""));
        cluster.put_log(id, 4, &entry(4, 9, LogType::Noop, b""));
    }

    assert_eq!(
        severities(&verify_generated(&cluster, &[]), LOGS_DIVERGE),
        ["error"]
    );
}
