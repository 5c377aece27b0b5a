//! Tests of the generated log entries, and of how they are written to the output directory.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

use super::*;
use crate::cluster::{ClusterSpec, Election, SpecText};
use crate::durable::sha256;
use crate::plan::Role;
use crate::raft::{Log, MAX_INDEX_OR_TERM, Suffrage, Term, codec};
use crate::state::dir;

const THREE_SERVERS: SpecText<'_> = SpecText {
    nodes: "sequencer-1.namespace.svc.cluster.local:50050,sequencer-2.namespace.svc.cluster.local:\
            50050,sequencer-3.namespace.svc.cluster.local:50050",
    server_ids: "sequencer-1,sequencer-2,sequencer-3",
    nonvoters: "",
    initial_leader: "sequencer-1",
    initial_term: 1,
    network: None,
    election: Election::Named,
};

fn parse_spec(text: &SpecText<'_>) -> ClusterSpec {
    ClusterSpec::parse(text).unwrap()
}

const OPTIONS: WriteOptions<'_> = WriteOptions {
    only: None,
    force: false,
    allow: &[],
    clients: &[],
    page_size: 4096,
    lock_timeout: Duration::ZERO,
};

/// Generates the cluster that `text` specifies in `dir`.
fn generate_into(
    text: &SpecText<'_>,
    dir: &Path,
    options: &WriteOptions<'_>,
) -> Result<Generated, Error> {
    let root = Root::open(dir, None, Duration::ZERO)?;
    write(&Plan::new(&parse_spec(text)), root, options)
}

/// Describes each log entry as `index/term type`, followed by each key of the stable store with its
/// value.
fn describe(node: &NodePlan<'_>) -> Vec<String> {
    let mut description = Vec::new();
    for entry in &node.entries {
        description.push(format!("{}/{} {}", entry.index, entry.term, entry.kind));
    }
    for (key, value) in &node.stable {
        description.push(match <[u8; 8]>::try_from(value.as_slice()) {
            Ok(term) => format!("{key} {}", u64::from_be_bytes(term)),
            Err(_) => format!("{key} {}", String::from_utf8_lossy(value)),
        });
    }
    description
}

/// Pairs the server ids `a` to `d` with their suffrages.
fn four_members(suffrages: [Suffrage; 4]) -> Vec<(String, Suffrage)> {
    ["a", "b", "c", "d"]
        .map(str::to_owned)
        .into_iter()
        .zip(suffrages)
        .collect()
}

/// Returns the id and the suffrage of each server in a configuration entry.
fn decode_members(log: &Log<'_>) -> Vec<(String, Suffrage)> {
    let configuration = codec::decode_configuration(log.data.as_deref().unwrap()).unwrap();
    configuration
        .servers
        .into_iter()
        .map(|server| (server.id.clone(), server.suffrage))
        .collect()
}

#[test]
fn files_match_those_that_raft_boltdb_writes() {
    // Written by raft-boltdb/v2 2.3.1 with bbolt 1.3.6: NewBoltStore, one StoreLogs; NewBoltStore,
    // SetUint64 CurrentTerm, SetUint64 LastVoteTerm, Set LastVoteCand; page size 4096.
    let stable = "f46d3eb4a6eed6a8ddd8b24b3720208a9c73253e0e1d829c0c504f01d3864b23";
    let logs = [
        "ca55e08bcc4a80ab1169f130e9a0d12faca2282b8c297d48584e3d9495271003",
        "ab0dffd81a294459dc515bd75d9ce4e584d629246084ef55de9ebebd707257f5",
        "3d2322f253c177bb0a482d8645d08cd086cd59a495cd80c3318eedd0f5f801bf",
    ];
    let spec = parse_spec(&THREE_SERVERS);
    let hashes: Vec<_> = Plan::new(&spec)
        .nodes()
        .map(|node| node.files(4096).unwrap())
        .map(|files| (sha256(&files.log), sha256(&files.stable)))
        .collect();
    assert_eq!(hashes, logs.map(|log| (log.to_owned(), stable.to_owned())));
}

#[test]
fn initial_leader_has_the_best_log_and_followers_demote_themselves() {
    use Suffrage::{Nonvoter, Voter};
    let text = SpecText {
        nodes: "a:1,b:2,c:3,d:4",
        server_ids: "a,b,c,d",
        nonvoters: "c",
        initial_leader: "b",
        initial_term: 57,
        ..THREE_SERVERS
    };
    let spec = parse_spec(&text);
    let plan = Plan::new(&spec);
    let nodes: Vec<_> = plan.nodes().collect();
    let stable = ["CurrentTerm 1060", "LastVoteTerm 1060", "LastVoteCand b:2"];
    let first = "1/57 Configuration";
    assert_eq!(
        describe(&nodes[0]),
        [&[first, "2/58 Configuration"], &stable[..]].concat()
    );
    assert_eq!(
        describe(&nodes[1]),
        [&[first, "2/60 Configuration"], &stable[..]].concat()
    );
    assert_eq!(describe(&nodes[2]), [&[first], &stable[..]].concat());
    assert_eq!(
        describe(&nodes[3]),
        [&[first, "2/59 Configuration"], &stable[..]].concat()
    );
    let roles: Vec<Role> = nodes.iter().map(|node| node.role).collect();
    assert_eq!(
        roles,
        [
            Role::Follower(1),
            Role::Leader,
            Role::Nonvoter,
            Role::Follower(2)
        ]
    );

    let members = four_members([Voter, Voter, Nonvoter, Voter]);
    assert!(
        nodes
            .iter()
            .all(|node| decode_members(&node.entries[0]) == members)
    );
    assert_eq!(
        decode_members(&nodes[1].entries[1]),
        members,
        "the leader's last entry repeats the members, so that they reach a server that was \
         bootstrapped again"
    );
    let demoted = four_members([Nonvoter, Voter, Nonvoter, Voter]);
    assert_eq!(decode_members(&nodes[0].entries[1]), demoted);
}

#[test]
fn single_server_is_generated_like_an_initial_leader() {
    let spec = parse_spec(&SpecText {
        nodes: "a:1",
        server_ids: "a",
        initial_leader: "a",
        ..THREE_SERVERS
    });
    let nodes: Vec<_> = Plan::new(&spec)
        .nodes()
        .map(|node| describe(&node))
        .collect();
    // With the initial term 1 and one server, the last entry has the minimum term of 1 + 3, and the
    // stored term is 1 + 1 + 1000. See the table in the documentation of `plan`.
    let expected = [
        "1/1 Configuration",
        "2/4 Configuration",
        "CurrentTerm 1002",
        "LastVoteTerm 1002",
        "LastVoteCand a:1",
    ];
    assert_eq!(nodes, [expected]);
}

#[test]
fn highest_initial_term_leaves_a_term_for_the_election() {
    let highest = MAX_INDEX_OR_TERM - 4;
    let spec = parse_spec(&SpecText {
        initial_term: highest,
        ..THREE_SERVERS
    });
    let plan = Plan::new(&spec);
    assert_eq!(plan.final_term(), Term(MAX_INDEX_OR_TERM - 1));
    let last: Vec<Term> = plan.nodes().map(|node| node.entries[1].term).collect();
    assert_eq!(last, [3, 1, 2].map(|offset| Term(highest + offset)));
}

#[test]
fn open_election_has_one_entry_and_only_the_leaders_vote() {
    let spec = parse_spec(&SpecText {
        nodes: "a:1,b:2",
        server_ids: "a,b",
        initial_leader: "b",
        initial_term: 5,
        election: Election::Open,
        ..THREE_SERVERS
    });
    let nodes: Vec<_> = Plan::new(&spec)
        .nodes()
        .map(|node| describe(&node))
        .collect();
    let leader = [
        "1/5 Configuration",
        "CurrentTerm 5",
        "LastVoteTerm 5",
        "LastVoteCand b:2",
    ];
    assert_eq!(
        nodes,
        [vec!["1/5 Configuration", "CurrentTerm 5"], leader.to_vec()]
    );
}

#[test]
fn last_terms_are_distinct_and_the_leader_has_the_highest() {
    let ids: Vec<String> = (0..101).map(|i| format!("n{i}")).collect();
    let nodes: Vec<String> = (0..101).map(|i| format!("n{i}:1")).collect();
    let spec = parse_spec(&SpecText {
        nodes: &nodes.join(","),
        server_ids: &ids.join(","),
        initial_leader: "n70",
        ..THREE_SERVERS
    });
    let plan = Plan::new(&spec);
    let mut terms: Vec<u64> = plan.nodes().map(|node| node.entries[1].term.0).collect();
    assert_eq!((terms[70], plan.final_term()), (102, Term(1102)));
    terms.sort_unstable();
    assert_eq!(terms, (2..=102).collect::<Vec<_>>());
}

#[test]
fn every_page_size_yields_valid_databases() {
    let spec = parse_spec(&THREE_SERVERS);
    for page_size in [1024, 2048, 4096, 8192, 16384, 32768, 65536] {
        for node in Plan::new(&spec).nodes() {
            let files = node.files(page_size).unwrap();
            for bytes in [&files.log, &files.stable] {
                let check = crate::bolt::check(bytes);
                assert!(
                    check.is_ok_and(|check| check.problems.is_empty()),
                    "page size {page_size}"
                );
            }
        }
    }
}

#[test]
fn cluster_file_has_the_documented_format() {
    let spec = parse_spec(&SpecText {
        nodes: "a:1,b:2",
        server_ids: "a,b",
        nonvoters: "b",
        initial_leader: "a",
        ..THREE_SERVERS
    });
    let plan = Plan::new(&spec);
    let file = ClusterFile::new(plan.spec(), plan.final_term(), 4096);
    let text = String::from_utf8(file.encode())
        .unwrap()
        .replace(env!("CARGO_PKG_VERSION"), "VERSION");
    insta::assert_snapshot!(text, @r#"
    {
      "format_version": 1,
      "network": null,
      "servers": [
        {
          "suffrage": "voter",
          "id": "a",
          "address": "a:1"
        },
        {
          "suffrage": "nonvoter",
          "id": "b",
          "address": "b:2"
        }
      ],
      "leader": "a",
      "election": "named",
      "initial_term": 1,
      "current_term": 1002,
      "page_size": 4096,
      "tool_version": "VERSION"
    }
    "#);
    assert_eq!(ClusterFile::decode(&file.encode()).unwrap(), file);
}

/// Returns a temporary directory with the generated state of [`THREE_SERVERS`].
fn generated_cluster() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap();
    dir
}

#[test]
fn repeating_the_command_changes_nothing() {
    let dir = generated_cluster();
    let outcome = generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap();
    assert_eq!(
        (outcome.nodes, outcome.cluster_file),
        (vec![Change::Unchanged; 3], Change::Unchanged)
    );
    let names = dir::StateDir::new(dir.path()).contents().unwrap().unwrap();
    assert_eq!(
        names,
        ["cluster.json", "sequencer-1", "sequencer-2", "sequencer-3"]
    );
}

/// After an upgrade, `--if-absent` or a repeated command finds the state of the earlier release.
#[test]
fn state_from_an_earlier_release_counts_as_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let spec = parse_spec(&THREE_SERVERS);
    let plan = Plan::new(&spec);
    let earlier = plan.to_legacy_plan();
    write(
        &earlier,
        Root::open(dir.path(), None, Duration::ZERO).unwrap(),
        &OPTIONS,
    )
    .unwrap();

    let outcome = generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap();
    assert_eq!(
        (outcome.nodes, outcome.cluster_file),
        (vec![Change::Unchanged; 3], Change::Unchanged)
    );
    fs::remove_dir_all(dir.path().join("sequencer-1")).unwrap();
    assert_eq!(
        generate_into(&THREE_SERVERS, dir.path(), &OPTIONS)
            .unwrap()
            .nodes,
        [Change::Written, Change::Unchanged, Change::Unchanged],
        "servers from both releases can be mixed"
    );
    assert_eq!(
        generate_into(&THREE_SERVERS, dir.path(), &OPTIONS)
            .unwrap()
            .nodes,
        [Change::Unchanged; 3]
    );
}

/// A symbolic link is refused only if it would have to be replaced.
#[test]
fn identical_cluster_file_may_be_a_symlink() {
    let dir = generated_cluster();
    let other_disk = tempfile::tempdir().unwrap();
    let path = dir.path().join(CLUSTER_FILE);
    let target = other_disk.path().join(CLUSTER_FILE);
    fs::copy(&path, &target).unwrap();
    fs::remove_file(&path).unwrap();
    symlink(&target, &path).unwrap();
    let outcome = generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap();
    assert_eq!(
        (outcome.nodes, outcome.cluster_file),
        (vec![Change::Unchanged; 3], Change::Unchanged)
    );
}

#[test]
fn missing_cluster_file_is_written_again() {
    let dir = generated_cluster();
    let original = fs::read(dir.path().join("cluster.json")).unwrap();
    fs::remove_file(dir.path().join("cluster.json")).unwrap();
    let outcome = generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap();
    assert_eq!(
        (outcome.nodes, outcome.cluster_file),
        (vec![Change::Unchanged; 3], Change::Written)
    );
    assert_eq!(fs::read(dir.path().join("cluster.json")).unwrap(), original);
}

#[test]
fn cluster_file_from_another_version_counts_as_unchanged() {
    let dir = generated_cluster();
    let path = dir.path().join(CLUSTER_FILE);
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace(env!("CARGO_PKG_VERSION"), "99.0.0")).unwrap();
    assert_eq!(
        generate_into(&THREE_SERVERS, dir.path(), &OPTIONS)
            .unwrap()
            .cluster_file,
        Change::Unchanged
    );
}

#[test]
fn missing_servers_and_files_are_added() {
    let dir = generated_cluster();
    fs::remove_dir_all(dir.path().join("sequencer-2")).unwrap();
    fs::remove_file(dir.path().join("sequencer-3/raft-log.db")).unwrap();
    let outcome = generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap();
    assert_eq!(
        outcome.nodes,
        [Change::Unchanged, Change::Written, Change::Written]
    );
    assert_eq!(
        generate_into(&THREE_SERVERS, dir.path(), &OPTIONS)
            .unwrap()
            .nodes,
        [Change::Unchanged; 3]
    );
}

#[test]
fn empty_server_directory_is_not_state() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("sequencer-1")).unwrap();
    let outcome = generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap();
    assert_eq!(
        (outcome.nodes, outcome.replaced),
        (vec![Change::Written; 3], None)
    );
}

#[test]
fn other_state_is_refused_with_its_files() {
    let dir = generated_cluster();
    fs::write(dir.path().join("sequencer-1/raft-stable.db"), "x").unwrap();
    // An empty snapshots directory would not count as state.
    fs::create_dir_all(dir.path().join("sequencer-2/snapshots/1-2-3")).unwrap();
    fs::remove_file(dir.path().join(CLUSTER_FILE)).unwrap();
    fs::create_dir(dir.path().join(CLUSTER_FILE)).unwrap();
    let error = generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap_err();
    let Error::Existing { files, .. } = error else {
        panic!("{error:?}")
    };
    let expected = [
        "sequencer-1/raft-stable.db",
        "sequencer-2/snapshots",
        CLUSTER_FILE,
    ];
    assert_eq!(files, expected.map(|file| dir.path().join(file)));
}

#[test]
fn file_in_place_of_a_server_directory_is_refused() {
    let dir = generated_cluster();
    let server_path = dir.path().join("sequencer-2");
    fs::remove_dir_all(&server_path).unwrap();
    fs::write(&server_path, "x").unwrap();
    let error = generate_into(&THREE_SERVERS, dir.path(), &OPTIONS).unwrap_err();
    let Error::Existing { files, .. } = error else {
        panic!("{error:?}")
    };
    assert_eq!(files, [server_path]);
}

#[test]
fn force_replaces_and_never_merges() {
    let dir = generated_cluster();
    fs::create_dir_all(dir.path().join("sequencer-2/snapshots/1-2-3")).unwrap();
    fs::create_dir(dir.path().join("lost+found")).unwrap();
    fs::write(dir.path().join("notes"), "mine").unwrap();
    let outcome = generate_into(
        &THREE_SERVERS,
        dir.path(),
        &WriteOptions {
            force: true,
            ..OPTIONS
        },
    )
    .unwrap();
    assert_eq!(
        outcome.nodes,
        [Change::Unchanged, Change::Written, Change::Unchanged]
    );
    assert_eq!(outcome.foreign, ["notes"]);
    assert!(!dir.path().join("sequencer-2/snapshots").exists());
    assert!(
        outcome
            .replaced
            .unwrap()
            .join("sequencer-2/snapshots")
            .exists()
    );
    assert_eq!(
        fs::read_to_string(dir.path().join("notes")).unwrap(),
        "mine"
    );
}

#[test]
fn writing_one_server_beside_used_state_requires_force() {
    let dir = generated_cluster();
    // State that cannot be read may have been used.
    fs::write(dir.path().join("sequencer-2/raft-log.db"), "x").unwrap();
    let only = WriteOptions {
        only: Some("sequencer-1"),
        ..OPTIONS
    };
    assert!(
        generate_into(&THREE_SERVERS, dir.path(), &only).is_ok(),
        "nothing is to be written"
    );
    fs::remove_dir_all(dir.path().join("sequencer-1")).unwrap();
    let error = generate_into(&THREE_SERVERS, dir.path(), &only).unwrap_err();
    assert!(matches!(error, Error::BesideUsedState { .. }), "{error}");
    assert!(
        generate_into(
            &THREE_SERVERS,
            dir.path(),
            &WriteOptions {
                force: true,
                ..only
            }
        )
        .is_ok()
    );
}

#[test]
fn state_of_another_plan_is_refused_with_all_differing_files() {
    let dir = generated_cluster();
    let text = SpecText {
        initial_leader: "sequencer-2",
        ..THREE_SERVERS
    };
    let error = generate_into(&text, dir.path(), &OPTIONS).unwrap_err();
    let Error::Existing { files, .. } = error else {
        panic!("{error:?}")
    };
    // sequencer-3 is follower 2 in both plans, so its log is the same.
    assert_eq!(
        files.len(),
        6,
        "two of sequencer-1 and sequencer-2 each, raft-stable.db, cluster.json: {files:?}"
    );
}

#[test]
fn only_writes_one_server_with_the_same_bytes() {
    let all_servers = generated_cluster();
    let one_server = tempfile::tempdir().unwrap();
    let outcome = generate_into(
        &THREE_SERVERS,
        one_server.path(),
        &WriteOptions {
            only: Some("sequencer-2"),
            ..OPTIONS
        },
    )
    .unwrap();
    assert_eq!(
        outcome.nodes,
        [Change::Skipped, Change::Written, Change::Skipped]
    );
    for file in [
        "sequencer-2/raft-log.db",
        "sequencer-2/raft-stable.db",
        "cluster.json",
    ] {
        assert_eq!(
            fs::read(one_server.path().join(file)).unwrap(),
            fs::read(all_servers.path().join(file)).unwrap()
        );
    }
    assert!(!one_server.path().join("sequencer-1").exists());
    let unknown = generate_into(
        &THREE_SERVERS,
        one_server.path(),
        &WriteOptions {
            only: Some("x"),
            ..OPTIONS
        },
    );
    assert!(matches!(unknown, Err(Error::UnknownServer { id }) if id == "x"));
}

#[test]
fn running_server_is_not_replaced() {
    let dir = generated_cluster();
    let text = SpecText {
        initial_term: 2,
        ..THREE_SERVERS
    };
    let stable = File::open(dir.path().join("sequencer-3/raft-stable.db")).unwrap();
    rustix::fs::flock(&stable, rustix::fs::FlockOperation::LockExclusive).unwrap();
    let before = fs::read(dir.path().join("sequencer-1/raft-log.db")).unwrap();
    let forced = WriteOptions {
        force: true,
        ..OPTIONS
    };
    let error = generate_into(&text, dir.path(), &forced).unwrap_err();
    assert!(matches!(error, Error::State(dir::Error::Locked { .. })));
    assert_eq!(
        fs::read(dir.path().join("sequencer-1/raft-log.db")).unwrap(),
        before
    );
    drop(stable);
    generate_into(&text, dir.path(), &forced).unwrap();
}

#[test]
fn payload_is_entry_2_on_every_server() {
    let spec = parse_spec(&THREE_SERVERS);
    let payload = vec![7; 600];
    let plan = Plan::new(&spec).with_payload(&payload);
    let logs: Vec<Vec<String>> = plan
        .nodes()
        .map(|node| describe(&node)[..3].to_vec())
        .collect();
    assert_eq!(
        logs,
        [
            ["1/1 Configuration", "2/1 Command", "3/4 Configuration"],
            ["1/1 Configuration", "2/1 Command", "3/2 Configuration"],
            ["1/1 Configuration", "2/1 Command", "3/3 Configuration"]
        ]
    );
    assert!(
        plan.nodes()
            .all(|node| node.entries[1].data.as_deref() == Some(&payload[..]))
    );
}
