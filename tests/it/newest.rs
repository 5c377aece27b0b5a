//! Starts on which blocks would be lost, or nobody would lead: `verify` says so before.

use std::fs;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{LogType, Suffrage};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use crate::cases::{actions, alike, commands, ids, starts, steps, verify};
use crate::common::state::{append, cluster, generated, put, run_in, write_tree};
use crate::common::temp_dir;
use crate::quorum::{ABC, Cluster, block, members, members_with_suffrage, noop};

/// Block 100, and `more` blocks after it, each on the one before.
pub(crate) fn blocks(more: usize) -> Vec<(u64, (LogType, Vec<u8>))> {
    let first = Envelope::decode(&block(100).1).unwrap();
    let chain = std::iter::successors(Some(first), |block| block.child().ok());
    chain
        .take(more + 1)
        .map(|block| (2, (LogType::Command, block.encode())))
        .collect()
}

fn sequences_on(report: &serde_json::Value) -> u64 {
    report["outlook"]["sequence"]["block"]["number"]
        .as_u64()
        .unwrap()
}

#[test]
fn a_block_with_another_after_it_was_confirmed_by_a_majority() {
    for (more, errors) in [(1, vec![]), (20, vec!["CLUSTER-014".to_owned()])] {
        let it = Cluster::new();
        it.server("a", 2, ABC, &blocks(more))
            .server("b", 2, ABC, &blocks(0))
            .server("c", 2, ABC, &blocks(0));
        let (code, report) = verify(it.0.path(), ".", &[]);
        assert_eq!(
            (code, ids(&report, "error")),
            (i32::from(more > 1), errors),
            "{report:#}"
        );
    }
}

#[test]
fn a_leader_goes_on_from_the_block_of_those_who_can_lead() {
    let with_d = [
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Voter),
        ("d", Suffrage::Nonvoter),
    ];
    let it = Cluster::new();
    let has = |more| [vec![(2, members_with_suffrage(&with_d))], blocks(more)].concat();
    it.server("b", 2, ABC, &has(0))
        .server("c", 2, ABC, &has(0))
        .server("d", 2, ABC, &has(20));
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "error"), sequences_on(&report)),
        (1, vec!["CLUSTER-014".to_owned()], 100)
    );
}

/// The others began with an open election, and have run in an earlier term than a named plan ends with.
#[test]
fn a_server_that_was_generated_again_and_would_lead_is_an_error() {
    let dir = temp_dir();
    let state = dir.path().join("state");
    write_tree(&state, &generated(&["--election", "open"]));
    for id in ["a", "b"] {
        append(&state.join(id).join(LOG_FILE), 2, 2, LogType::Noop, None);
        put(
            &state.join(id).join(STABLE_FILE),
            b"conf",
            b"CurrentTerm",
            &2_u64.to_be_bytes(),
        );
    }
    assert!(
        ids(&verify(dir.path(), "state", &[]).1, "error").is_empty(),
        "as it was generated first, it joins"
    );
    fs::remove_dir_all(state.join("c")).unwrap();
    write_tree(&dir.path().join("again"), &generated(&[]));
    fs::rename(dir.path().join("again/c"), state.join("c")).unwrap();
    let (code, report) = verify(dir.path(), "state", &[]);
    assert_eq!(
        (code, ids(&report, "error")),
        (1, vec!["CLUSTER-003 c".to_owned()]),
        "{report:#}"
    );
}

#[test]
fn a_plan_is_dropped_when_servers_went_on_after_it() {
    let it = alike(&blocks(1));
    let plan = [
        "recover",
        "plan",
        "a",
        "--allow",
        "RECOVER-001,RECOVER-002",
        "--output",
        "plan.json",
    ];
    assert_eq!(run_in(it.0.path(), &plan).0, 0);
    for id in ["b", "c"] {
        fs::remove_dir_all(it.0.path().join(id)).unwrap();
        it.server(id, 2, ABC, &blocks(4));
    }
    let (code, report) = verify(it.0.path(), ".", &["--expect", "plan.json"]);
    assert_eq!(
        (code, ids(&report, "error")),
        (
            1,
            ["RECOVER-009 a", "RECOVER-014 b", "RECOVER-014 c"]
                .map(str::to_owned)
                .to_vec()
        )
    );
    assert_eq!(
        commands(&report),
        ["op-conductor-init verify --state-dir ."]
    );
}

#[test]
fn newer_state_that_was_replaced_is_a_warning_until_the_server_goes_on() {
    let it = alike(&blocks(0));
    let kept = it.0.path().join(".replaced-20260131-235959");
    fs::create_dir(&kept).unwrap();
    let later = Cluster::new();
    later.server("a", 2, ABC, &blocks(3));
    fs::rename(later.0.path().join("a"), kept.join("a")).unwrap();
    for state in [".", "a"] {
        let (code, report) = verify(it.0.path(), state, &[]);
        assert!(
            code == 0 && ids(&report, "warning").contains(&"NODE-030 a".to_owned()),
            "{report:#}"
        );
        assert!(
            steps(&report).contains(".a-old && mv "),
            "{}",
            steps(&report)
        );
    }
    fs::remove_dir_all(it.0.path().join("a")).unwrap();
    it.server("a", 2, ABC, &blocks(3));
    assert!(!ids(&verify(it.0.path(), "a", &[]).1, "warning").contains(&"NODE-030 a".to_owned()));
}

/// The directory of b was copied to the machine of a.
#[test]
fn a_server_with_the_state_of_another_one_is_named_alone_too() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for (from, to, expected) in [("b", "a", "b"), ("a", "c", "a")] {
        let machine = dir.path().join(format!("machine-{to}"));
        fs::create_dir(&machine).unwrap();
        fs::rename(state.join(from), machine.join(to)).unwrap();
        let (code, report) = verify(&machine, ".", &[]);
        assert_eq!(
            (code, ids(&report, "error")),
            (1, vec![format!("CLUSTER-019 {to}")]),
            "{expected}: {report:#}"
        );
        // The others may have run since.
        let steps = steps(&report);
        assert!(
            steps.contains(&format!("mv ./{to} ./.{to}-old")) && !steps.contains("generate"),
            "{steps}"
        );
    }
}

#[test]
fn a_server_that_was_removed_and_added_again_has_forgotten_nothing() {
    let it = Cluster::new();
    let entries = [
        &blocks(0)[..],
        &[(3, noop()), (3, members(&["b", "c"])), (3, members(ABC))],
    ]
    .concat();
    // Both voted for a in term 2.
    it.server("b", 2, ABC, &entries)
        .server("c", 2, ABC, &entries)
        .blank("a", 0);
    for id in ["b", "c"] {
        put(
            &it.0.path().join(id).join(STABLE_FILE),
            b"conf",
            b"CurrentTerm",
            &3_u64.to_be_bytes(),
        );
    }
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!((code, ids(&report, "error")), (0, Vec::new()), "{report:#}");
}

#[test]
fn servers_that_started_before_their_state_was_there_are_generated() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let blank = Cluster::new();
    for id in ["b", "c"] {
        fs::remove_dir_all(state.join(id)).unwrap();
        blank.blank(id, 0);
        fs::rename(blank.0.path().join(id), state.join(id)).unwrap();
    }
    assert!(
        steps(&verify(dir.path(), "state", &[]).1)
            .contains("op-conductor-init generate --force --server-ids a,b,c")
    );
}

/// As copies of running servers are: the last one has the blocks that were made since the first.
#[test]
fn blocks_of_a_few_seconds_are_no_error_and_the_order_of_the_start_matters() {
    let it = Cluster::new();
    it.server("a", 2, ABC, &blocks(1))
        .server("b", 2, ABC, &blocks(2))
        .server("c", 2, ABC, &blocks(4));
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "error"), sequences_on(&report)),
        (0, Vec::new(), 104)
    );
    assert_eq!(report["outlook"]["sequence"]["lowest_block"]["number"], 102);
    assert_eq!(starts(&report), serde_json::json!([["c", "b"], ["a"]]));
}

/// Recovered followers wait for the first leader, and nothing has run.
#[test]
fn a_recovered_leader_with_a_bad_directory_gets_the_plan_again() {
    let it = alike(&blocks(2));
    let plan = [
        "recover",
        "plan",
        ".",
        "--initial-leader",
        "a",
        "--output",
        "plan.json",
    ];
    assert_eq!(run_in(it.0.path(), &plan).0, 0);
    assert_eq!(
        run_in(
            it.0.path(),
            &["recover", "apply", "plan.json", "--state-dir", "."]
        )
        .0,
        0
    );
    fs::remove_file(it.0.path().join("a").join(STABLE_FILE)).unwrap();
    for flags in [&[][..], &["--expect", "plan.json"]] {
        let (code, report) = verify(it.0.path(), ".", flags);
        let again =
            "mv ./a ./.a-old && op-conductor-init recover apply plan.json --state-dir . --only a";
        assert!(
            code == 1 && steps(&report).contains(again),
            "{}",
            steps(&report)
        );
    }
}

#[test]
fn a_server_that_knows_its_removal_is_told_alone_too() {
    let it = Cluster::new();
    it.server(
        "c",
        2,
        ABC,
        &[&blocks(0)[..], &[(2, members(&["a", "b"]))]].concat(),
    );
    let (_, report) = verify(it.0.path(), "c", &[]);
    // Its log may be all that is left, so a recovery is offered under another condition.
    let conditions = ["mv c .c-old", "recover plan"].map(|command| {
        let action =
            actions(&report).find(|action| action["command"].to_string().contains(command));
        action.unwrap()["condition"].as_str().unwrap()
    });
    assert_ne!(conditions[0], conditions[1]);
}
