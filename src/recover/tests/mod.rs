//! Plans of what is left of made-up clusters.

mod apply_plan;
mod descent;

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::Path;

use tempfile::TempDir;

use super::quorum_coverage::Exclusion;
use super::*;
use crate::bolt::Db;
use crate::cluster::CLUSTER_FILE;
use crate::payload::{Envelope, Head};
use crate::plan::{NodePlan, Plan, Role};
use crate::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Configuration, Index, LAST_NUMBER, LAST_VOTE_CAND,
    LAST_VOTE_TERM, Log, LogType, Server, Suffrage, Term, codec,
};
use crate::report::{Finding, Severity};
use crate::state::dir::{self, LOG_FILE, STABLE_FILE, StateDir};
use crate::state::{Depth, Node};
use crate::verify::Advice;

const BLOCK_100: &[u8] = include_bytes!("../../../tests/vectors/payload/v3.ssz");
const BLOCK_101: &[u8] = include_bytes!("../../../tests/vectors/payload/v4.ssz");

fn members(ids: &[&str]) -> Configuration {
    let server = |id: &&str| Server {
        suffrage: Suffrage::Voter,
        id: (*id).to_owned(),
        address: format!("{id}.example:50050"),
    };
    Configuration::from_iter(ids.iter().map(server))
}

/// An entry that a leader appended.
fn entry(index: u64, term: u64, kind: LogType, data: Option<&[u8]>) -> Log<'static> {
    let data = data.map(|data| data.to_vec().into());
    let (index, term) = (Index(index), Term(term));
    Log {
        appended_at: AppendedAt::from_unix(1_700_000_000, 0),
        ..Log::new(index, term, kind, data)
    }
}

fn configuration(index: u64, term: u64, ids: &[&str]) -> Log<'static> {
    let mut data = Vec::new();
    codec::encode_configuration(&members(ids), &mut data);
    entry(index, term, LogType::Configuration, Some(&data))
}

fn block(index: u64, term: u64, ssz: &[u8]) -> Log<'static> {
    entry(index, term, LogType::Command, Some(ssz))
}

/// Block 100 with another hash.
fn other_block_100() -> Vec<u8> {
    let mut block = BLOCK_100.to_vec();
    block[32 + 472] ^= 1;
    block
}

fn noop(index: u64, term: u64) -> Log<'static> {
    entry(index, term, LogType::Noop, None)
}

/// A cluster in a directory: what its servers have left.
struct Left {
    dir: TempDir,
}

impl Left {
    fn new() -> Left {
        Left {
            dir: tempfile::tempdir().unwrap(),
        }
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Writes what a server that ran has left: entries, CurrentTerm, and whom it voted for in that
    /// term.
    fn server(&self, id: &str, entries: Vec<Log<'static>>, term: u64, vote: Option<&str>) -> &Left {
        let server = &members(&[id]).servers[0];
        let term = term.to_be_bytes().to_vec();
        let mut stable = vec![(CURRENT_TERM, term.clone())];
        if let Some(candidate) = vote {
            stable.push((LAST_VOTE_TERM, term));
            stable.push((
                LAST_VOTE_CAND,
                format!("{candidate}.example:50050").into_bytes(),
            ));
        }
        let files = NodePlan {
            server,
            role: Role::Leader,
            entries,
            stable,
        }
        .files(4096)
        .unwrap();
        let directory = self.path().join(id);
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join(LOG_FILE), files.log).unwrap();
        fs::write(directory.join(STABLE_FILE), files.stable).unwrap();
        self
    }

    fn inputs(&self, ids: &[&str]) -> Vec<Input> {
        let read = |id: &&str| Input::read(&StateDir::new(self.path().join(id))).unwrap();
        ids.iter().map(read).collect()
    }

    fn node(&self, id: &str) -> Node {
        Node::look(&StateDir::new(self.path().join(id)), Depth::Pages).unwrap()
    }
}

/// Three servers; a and b have block 100 at index 3, c only what came before.
fn three() -> Left {
    let left = Left::new();
    let first = || vec![configuration(1, 1, &["a", "b", "c"]), noop(2, 5)];
    let all = || [first(), vec![block(3, 5, BLOCK_100)]].concat();
    left.server("a", all(), 5, Some("a"))
        .server("b", all(), 5, Some("a"))
        .server("c", first(), 6, Some("b"));
    left
}

/// The same three after their recovery, and its plan.
fn recovered() -> (Left, PlanFile) {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    apply(
        &file,
        Destination::InPlace(left.path()),
        &ApplyOptions::default(),
    )
    .unwrap();
    (left, file)
}

fn damage() -> Vec<Damage> {
    vec![Damage {
        id: "BOLT-002".to_owned(),
        message: "made up".to_owned(),
    }]
}

fn as_they_are() -> Members {
    Members::Changed(MemberChanges::default())
}

fn planned(
    inputs: Vec<Input>,
    change: impl FnOnce(&mut PlanOptions<'_>),
) -> Result<Planned, Error> {
    let (members, head) = (as_they_are(), HeadChoice::Base(None));
    let mut options = PlanOptions::new(&members, &head);
    change(&mut options);
    plan(inputs, &options)
}

fn plan_of(inputs: Vec<Input>) -> Planned {
    planned(inputs, |_| {}).unwrap()
}

/// Returns the counted voters, the other voters, and the quorum.
fn counts(coverage: &Coverage) -> (Vec<&str>, Vec<&str>, usize) {
    let counted = coverage.counted.iter().map(String::as_str).collect();
    let uncounted = coverage
        .uncounted
        .iter()
        .map(|voter| voter.id.as_str())
        .collect();
    (counted, uncounted, coverage.quorum)
}

/// Returns why the input at `position` does not count toward the quorum.
fn exclusion_at(inputs: &[Input], position: usize) -> Option<Exclusion> {
    quorum_coverage::exclusion(&inputs[position], &Base::find(inputs).unwrap(), inputs)
}

#[test]
fn the_base_has_the_highest_last_term_and_not_the_highest_index() {
    let left = three();
    left.server(
        "c",
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            noop(2, 2),
            noop(3, 2),
            noop(4, 2),
            noop(9, 2),
        ],
        5,
        None,
    );
    let Planned { file, .. } = plan_of(left.inputs(&["c", "b", "a"]));
    assert_eq!(
        (file.base.id.as_str(), file.base.term, file.base.index),
        ("a", Term(5), Index(3))
    );
    assert_eq!(
        (file.index, file.term),
        (Index(10), Term(1005)),
        "above the tail of c too"
    );
    assert_eq!(file.leader, "a");
}

#[test]
fn terms_that_were_only_voted_in_count() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    assert_eq!((file.index, file.term), (Index(4), Term(1006)));
}

/// b may have led, and died with entries that nobody else has: raft would compare one of the
/// snapshot's index with that.
#[test]
fn a_server_that_is_not_here_can_have_some_entries_more() {
    let file = plan_of(three().inputs(&["a", "c"])).file;
    assert_eq!((file.index, file.term), (Index(19), Term(1006)));
}

/// They are still below the index of the snapshot, and have a term that the plan didn't see.
#[test]
fn servers_that_went_on_without_a_recovery_are_known_by_their_first_entry() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "c"])).file;
    let only = ApplyOptions {
        only: Some("a"),
        ..ApplyOptions::default()
    };
    apply(&file, Destination::InPlace(left.path()), &only).unwrap();
    assert_eq!(plan_of(left.inputs(&["a", "b"])).file.base.id, "a");
    let log = vec![
        configuration(1, 1, &["a", "b", "c"]),
        noop(2, 5),
        block(3, 5, BLOCK_100),
        noop(4, 7),
    ];
    left.server("b", log, 7, Some("b"));
    assert_eq!(plan_of(left.inputs(&["a", "b"])).file.base.id, "b");
}

#[test]
fn a_majority_of_the_bases_own_configuration_covers() {
    let Planned {
        file, refused_by, ..
    } = plan_of(three().inputs(&["a", "c"]));
    assert!(
        file.coverage.covered && refused_by.is_empty(),
        "{refused_by:?}"
    );
    assert_eq!(counts(&file.coverage), (vec!["a", "c"], vec!["b"], 2));
}

#[test]
fn one_of_three_does_not_cover_and_says_who_may_have_more() {
    let Planned {
        file, refused_by, ..
    } = plan_of(three().inputs(&["a"]));
    assert_eq!(refused_by, ["RECOVER-001", "RECOVER-002"]);
    assert_eq!(counts(&file.coverage), (vec!["a"], vec!["b", "c"], 2));
}

#[test]
fn half_of_four_voters_does_not_cover() {
    let left = Left::new();
    let log = || {
        vec![
            configuration(1, 1, &["a", "b", "c", "d"]),
            block(2, 1, BLOCK_100),
        ]
    };
    left.server("a", log(), 1, None).server("b", log(), 1, None);
    let file = plan_of(left.inputs(&["a", "b"])).file;
    assert!(!file.coverage.covered);
    assert_eq!(counts(&file.coverage), (vec!["a", "b"], vec!["c", "d"], 3));
}

#[test]
fn a_running_sole_voter_or_one_of_two_voters_does_not_cover() {
    for (ids, running, uncounted) in [(&["a"][..], true, "a"), (&["a", "b"], false, "b")] {
        let left = Left::new();
        left.server(
            "a",
            vec![configuration(1, 1, ids), block(2, 1, BLOCK_100)],
            1,
            None,
        );
        let mut inputs = left.inputs(&["a"]);
        inputs[0].facts.running = running;
        let coverage = plan_of(inputs).file.coverage;
        assert_eq!(
            (coverage.covered, counts(&coverage).1),
            (false, vec![uncounted])
        );
    }
}

/// A removal that the base has not heard of was committed by others; one that it has heard of
/// counts at once.
#[test]
fn only_the_bases_own_configuration_counts_though_it_may_not_be_committed() {
    let left = Left::new();
    let old = || {
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            block(2, 1, BLOCK_100),
        ]
    };
    left.server(
        "a",
        [old(), vec![configuration(3, 1, &["a", "d", "e"])]].concat(),
        1,
        None,
    )
    .server("b", old(), 1, None);
    let file = plan_of(left.inputs(&["a", "b"])).file;
    assert!(
        !file.coverage.covered,
        "a and b are two of the three that b knows, and one of the three that a knows"
    );
    assert_eq!(
        (file.coverage.configuration, file.coverage.counted),
        (Index(3), vec!["a".to_owned()])
    );
}

#[test]
fn generated_state_is_neither_a_witness_nor_the_base() {
    let left = three();
    let spec = crate::cluster::ClusterSpec::from_members(&members(&["a", "b", "c"]), "c", Term(40))
        .unwrap();
    let made = Plan::new(&spec);
    let files = made.nodes().last().unwrap().files(4096).unwrap();
    fs::write(left.path().join("c").join(LOG_FILE), files.log).unwrap();
    fs::write(left.path().join("c").join(STABLE_FILE), files.stable).unwrap();
    let Planned {
        file,
        refused_by,
        findings,
    } = plan_of(left.inputs(&["a", "c"]));
    assert_eq!(
        (file.base.id.as_str(), file.coverage.counted),
        ("a", vec!["a".to_owned()])
    );
    assert_eq!(
        refused_by,
        ["RECOVER-001", "RECOVER-002", "RECOVER-004"],
        "{findings:?}"
    );
    assert_eq!(file.term, Term(2043), "its terms count all the same");
}

#[test]
fn a_server_that_forgot_its_own_candidacy_was_set_back() {
    let left = three();
    left.server(
        "b",
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            block(2, 1, BLOCK_100),
        ],
        2,
        None,
    );
    let inputs = left.inputs(&["a", "b", "c"]);
    let expected = Exclusion::LostCandidacy {
        voter: "c".to_owned(),
        term: Term(6),
        own_term: Term(2),
    };
    assert_eq!(exclusion_at(&inputs, 1), Some(expected));
    assert!(plan_of(inputs).refused_by.contains(&"RECOVER-004"));
}

#[test]
fn numbers_that_leave_no_room_above_them_are_refused() {
    let refused = |change: fn(&mut facts::Facts)| {
        let mut inputs = three().inputs(&["a", "b", "c"]);
        change(&mut inputs[1].facts);
        matches!(planned(inputs, |_| {}), Err(Error::NoRoom { .. }))
    };
    assert!(
        refused(|it| it.highest_term = Term(u64::MAX))
            && refused(|it| it.highest_index = Index(u64::MAX))
    );
    assert!(!refused(|it| it.highest_term = Term(99)));
    // Two recoveries have room.
    assert!(refused(|it| it.highest_term = Term(LAST_NUMBER - 2_000)));
    assert!(!refused(|it| it.highest_term = Term(LAST_NUMBER - 2_001)));
}

#[test]
fn a_directory_is_a_better_base_than_a_backup_of_it() {
    let left = three();
    let mut inputs = left.inputs(&["a", "a", "b", "c"]);
    (inputs[0].origin, inputs[0].path) = (Origin::Backup, "backup".into());
    inputs[2].facts.last = inputs[3].facts.last;
    let path = inputs[1].path.clone();
    assert_eq!(plan_of(inputs).file.base.path, path);
}

/// A plan that was made for other state is not applied to this.
#[test]
fn whatever_differs_in_a_server_gives_another_hash() {
    let (left, _) = recovered();
    let node = left.node("a");
    let with_log = |change: fn(&mut Log<'static>)| {
        let (mut log, mut hash) = (noop(7, 3), facts::ContentHash::default());
        change(&mut log);
        hash.add(&log);
        hash.finish(&node)
    };
    let logs: [fn(&mut Log<'static>); 8] = [
        |_| (),
        |it| it.index = Index(8),
        |it| it.term = Term(4),
        |it| it.kind = LogType::Barrier,
        |it| it.data = Some(b""[..].into()),
        |it| it.extensions = Some(b""[..].into()),
        |it| it.appended_at.seconds += 1,
        |it| it.appended_at.nanos += 1,
    ];
    let with_node = |change: fn(&mut Node)| {
        let mut node = node.clone();
        change(&mut node);
        facts::ContentHash::default().finish(&node)
    };
    let nodes: [fn(&mut Node); 11] = [
        |_| (),
        |it| it.stable.current_term = Some(Term(99)),
        |it| it.stable.last_vote_term = None,
        |it| it.stable.last_vote_cand = None,
        |it| it.snapshots.listed[0].id += "0",
        |it| it.snapshots.listed[0].index = Index(99),
        |it| it.snapshots.listed[0].term = Term(99),
        |it| it.snapshots.listed[0].configuration_index = Index(99),
        |it| it.snapshots.listed[0].size += 1,
        |it| it.snapshots.listed[0].configuration = members(&["a"]),
        |it| it.snapshots.listed[0].crc = vec![1; 8],
    ];
    let hashes: std::collections::BTreeSet<String> = logs
        .map(with_log)
        .into_iter()
        .chain(nodes.map(with_node))
        .collect();
    assert_eq!(hashes.len(), 19);
}

#[test]
fn an_interrupted_replacement_of_a_server_is_damage() {
    let left = three();
    let stage = left.path().join(".op-conductor-init-x");
    fs::create_dir(&stage).unwrap();
    let journal = r#"{"version":1,"replaced":".replaced-1","entries":[{"name":"a","new":{"inode":1,"file_count":1,"total_len":0,"written_ns":null},"old":null}]}"#;
    fs::write(stage.join("journal.json"), journal).unwrap();
    fs::set_permissions(&stage, fs::Permissions::from_mode(0o700)).unwrap();
    let damage = |id: &str| {
        left.inputs(&[id])[0]
            .facts
            .damage
            .iter()
            .map(|it| it.id.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (damage("a"), damage("b")),
        (vec!["NODE-004".to_owned()], vec![])
    );
    // The files of a volume are replaced within it.
    fs::rename(&stage, left.path().join("b/.op-conductor-init-x")).unwrap();
    assert_eq!(
        (damage("a"), damage("b")),
        (vec![], vec!["NODE-004".to_owned()])
    );
}

#[test]
fn only_errors_are_damage() {
    let left = three();
    assert_eq!(left.inputs(&["a"])[0].facts.damage, []);
    // A gap.
    left.server(
        "a",
        vec![configuration(1, 1, &["a", "b", "c"]), noop(9, 5)],
        5,
        None,
    );
    let damage = &left.inputs(&["a"])[0].facts.damage;
    assert_eq!(
        damage.iter().map(|it| it.id.as_str()).collect::<Vec<_>>(),
        ["RAFT-005"]
    );
    let file = left.path().join("file");
    fs::write(&file, "x").unwrap();
    assert!(matches!(read_inputs(&[&file]), Err(Error::Unknown { .. })));
}

/// A vote that a plan wrote was never cast.
#[test]
fn only_votes_of_servers_that_ran_show_what_was_forgotten() {
    let mut inputs = three().inputs(&["a", "b", "c"]);
    inputs[2].facts.vote = Some(crate::raft::Vote {
        term: Term(99),
        candidate: "a.example:50050".to_owned(),
    });
    for (history, is_forgotten) in [
        (History::Ran, true),
        (History::Generated, false),
        (History::Recovered, false),
    ] {
        inputs[2].facts.history = history;
        let base = Base::find(&inputs).unwrap();
        assert_eq!(
            quorum_coverage::exclusion(&inputs[0], &base, &inputs).is_some(),
            is_forgotten,
            "{history:?}"
        );
    }
}

#[test]
fn the_last_entry_is_that_of_the_log_or_of_the_snapshot_above_it() {
    let (left, file) = recovered();
    let last = |id: &str| left.inputs(&[id])[0].facts.last.unwrap().index;
    assert_eq!(last("a"), Index(file.index.0 + 2));
    left.server("a", vec![noop(file.index.0 - 1, 1)], 99, None);
    assert_eq!(last("a"), file.index);
}

/// A disk of long ago says nothing against the one that is used.
#[test]
fn of_two_disks_of_one_server_the_newest_is_compared_with_the_others() {
    let (left, old) = (three(), Left::new());
    old.server(
        "a",
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            block(2, 5, BLOCK_101),
        ],
        5,
        None,
    );
    let inputs = read_inputs(&[old.path().join("a"), left.path().to_owned()])
        .unwrap()
        .list;
    assert!(
        inputs.iter().all(|input| input.facts.set_back.is_none()),
        "{inputs:?}"
    );
    let inputs = read_inputs(&[
        old.path().join("a"),
        left.path().join("b"),
        left.path().join("c"),
    ])
    .unwrap()
    .list;
    assert!(
        inputs[0].facts.set_back.is_some(),
        "alone it contradicts them"
    );
}

#[test]
fn damage_of_the_base_is_refused_and_that_of_others_is_a_warning() {
    let left = three();
    for (damaged, severity) in [(0, Severity::Error), (1, Severity::Warning)] {
        let mut inputs = left.inputs(&["a", "b", "c"]);
        inputs[damaged].facts.damage = damage();
        // The others have less.
        inputs[1].facts.last = inputs[2].facts.last;
        let found = plan_of(inputs)
            .findings
            .into_iter()
            .find(|finding| finding.id == "RECOVER-005")
            .unwrap();
        assert_eq!(
            (found.severity, found.place.node.as_deref()),
            (severity, Some(["a", "b"][damaged]))
        );
    }
}

#[test]
fn a_server_whose_replaced_state_had_more_was_set_back() {
    let left = three();
    let old = left.path().join(".replaced-20260131-235959/a");
    fs::create_dir_all(&old).unwrap();
    for name in [LOG_FILE, STABLE_FILE] {
        fs::copy(left.path().join("a").join(name), old.join(name)).unwrap();
    }
    assert_eq!(
        left.inputs(&["a"])[0].facts.set_back,
        None,
        "the same is not more"
    );
    left.server(
        "a",
        vec![configuration(1, 1, &["a", "b", "c"]), noop(2, 5)],
        5,
        Some("a"),
    );
    assert!(left.inputs(&["a"])[0].facts.set_back.is_some());
}

#[test]
fn the_head_is_the_highest_block_of_the_base_and_must_be_the_last_one() {
    let left = three();
    let log = |blocks: [&[u8]; 2]| {
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            noop(2, 5),
            block(3, 5, blocks[0]),
            block(4, 5, blocks[1]),
        ]
    };
    left.server("a", log([BLOCK_100, BLOCK_101]), 5, None);
    assert_eq!(plan_of(left.inputs(&["a", "b"])).file.head.number, 101);
    left.server("a", log([BLOCK_101, BLOCK_100]), 5, None);
    let error = planned(left.inputs(&["a", "b"]), |_| {}).unwrap_err();
    assert!(
        matches!(
            error,
            Error::UnclearHead {
                highest: 101,
                last: 100
            }
        ),
        "{error}"
    );
    for (which, number) in [(WhichHead::Highest, 101), (WhichHead::Last, 100)] {
        let (members, head) = (as_they_are(), HeadChoice::Base(Some(which)));
        let file = plan(left.inputs(&["a", "b"]), &PlanOptions::new(&members, &head))
            .unwrap()
            .file;
        assert_eq!(file.head.number, number);
    }
}

/// op-conductor takes a block only when its number is higher than that of the one before.
#[test]
fn of_two_blocks_of_one_number_the_first_is_the_highest() {
    let other = other_block_100();
    let left = Left::new();
    left.server(
        "a",
        vec![
            configuration(1, 1, &["a"]),
            block(2, 2, BLOCK_100),
            block(3, 2, &other),
        ],
        2,
        None,
    );
    let read = |which| left.inputs(&["a"])[0].head(which).unwrap().unwrap();
    assert!(read(WhichHead::Highest) == BLOCK_100 && read(WhichHead::Last) == other);
    let input = &left.inputs(&["a"])[0];
    assert_eq!(input.facts.head.as_ref().unwrap().index, Index(2));
    assert_eq!(input.facts.last_head.as_ref().unwrap().index, Index(3));
    // All that a server has is in its hash.
    left.server(
        "b",
        vec![
            configuration(1, 1, &["a"]),
            block(2, 2, BLOCK_100),
            block(3, 2, &other),
        ],
        2,
        None,
    );
    left.server(
        "c",
        vec![
            configuration(1, 1, &["a"]),
            block(2, 2, BLOCK_100),
            block(3, 2, BLOCK_100),
        ],
        2,
        None,
    );
    let hash = |id: &str| left.inputs(&[id])[0].facts.sha256.clone();
    assert!(hash("a") == hash("b") && hash("b") != hash("c"));
}

#[test]
fn a_block_that_op_conductor_cannot_decode_is_passed_over() {
    let left = three();
    let cut = &BLOCK_101[..BLOCK_101.len() - 1];
    let log = vec![
        configuration(1, 1, &["a", "b", "c"]),
        block(2, 5, BLOCK_100),
        block(3, 5, cut),
    ];
    left.server("a", log, 5, None);
    let head = left.inputs(&["a"])[0]
        .head(WhichHead::Highest)
        .unwrap()
        .unwrap();
    assert_eq!(head, BLOCK_100);
}

#[test]
fn no_head_anywhere_is_an_error() {
    let left = Left::new();
    left.server("a", vec![configuration(1, 1, &["a"]), noop(2, 1)], 1, None);
    let error = planned(left.inputs(&["a"]), |_| {}).unwrap_err();
    assert!(matches!(error, Error::NoHead), "{error}");
}

#[test]
fn each_refusal_can_be_allowed_and_is_a_warning_then() {
    let left = three();
    let lower = HeadChoice::Given {
        bytes: BLOCK_100.to_vec(),
        source: "a file".to_owned(),
    };
    let log = vec![
        configuration(1, 1, &["a", "b", "c"]),
        block(2, 5, BLOCK_101),
    ];
    left.server("a", log.clone(), 5, None)
        .server("b", log, 5, None);
    let members = as_they_are();
    let release = crate::payload::Release::find("v1.9.3");
    let higher = HeadChoice::Base(None);
    let client = Client {
        head: crate::payload::Head::peek(BLOCK_101).unwrap(),
    };
    let refused =
        |options: &PlanOptions<'_>| plan(left.inputs(&["a", "b"]), options).unwrap().refused_by;
    assert_eq!(
        refused(&PlanOptions::new(&members, &lower)),
        ["RECOVER-003"]
    );
    assert_eq!(
        refused(&PlanOptions {
            release,
            ..PlanOptions::new(&members, &higher)
        }),
        ["RECOVER-006"]
    );
    let release = Some(crate::payload::Release::newest());
    assert_eq!(
        refused(&PlanOptions {
            release,
            ..PlanOptions::new(&members, &higher)
        }),
        [""; 0]
    );
    let ahead = PlanOptions {
        client: Some(client),
        ..PlanOptions::new(&members, &lower)
    };
    assert_eq!(refused(&ahead), ["RECOVER-003", "RECOVER-007"]);
    let allow = ["recover-003".to_owned(), "RECOVER-007".to_owned()];
    let allowed = plan(
        left.inputs(&["a", "b"]),
        &PlanOptions {
            allow: &allow,
            ..ahead
        },
    )
    .unwrap();
    assert!(
        allowed.refused_by.is_empty()
            && allowed
                .findings
                .iter()
                .all(|it| it.severity == Severity::Warning)
    );
    let ids: Vec<&str> = allowed
        .file
        .overrides
        .iter()
        .map(|it| it.id.as_str())
        .collect();
    assert_eq!(ids, ["RECOVER-003", "RECOVER-007"]);
    let child = PlanOptions {
        client: Some(Client {
            head: crate::payload::Head::peek(BLOCK_100).unwrap(),
        }),
        ..PlanOptions::new(&members, &higher)
    };
    assert_eq!(refused(&child), [""; 0], "the head's parent is fine");
}

#[test]
fn the_log_shows_whether_a_lower_head_is_behind_or_on_another_branch() {
    let (left, members, other) = (Left::new(), as_they_are(), other_block_100());
    left.server(
        "a",
        vec![
            configuration(1, 1, &["a"]),
            block(2, 2, BLOCK_100),
            block(3, 2, BLOCK_101),
        ],
        2,
        None,
    );
    for (bytes, replay_from) in [(BLOCK_100, Some(Index(3))), (&other, None)] {
        let head = HeadChoice::Given {
            bytes: bytes.to_vec(),
            source: "a file".to_owned(),
        };
        let assessment = assess(left.inputs(&["a"]), &PlanOptions::new(&members, &head)).unwrap();
        assert_eq!(
            (assessment.replay_from, assessment.planned.refused_by),
            (replay_from, vec!["RECOVER-003"])
        );
    }
}

/// Clients that have the base's head would leave their chain.
#[test]
fn another_block_of_the_same_number_is_a_warning() {
    let left = three();
    let members = as_they_are();
    let other = other_block_100();
    for (bytes, expected) in [
        (BLOCK_100, None),
        (BLOCK_101, None),
        (&other, Some(Severity::Warning)),
    ] {
        let head = HeadChoice::Given {
            bytes: bytes.to_vec(),
            source: "a file".to_owned(),
        };
        let found = plan(
            left.inputs(&["a", "b", "c"]),
            &PlanOptions::new(&members, &head),
        )
        .unwrap()
        .findings;
        let severity = found
            .iter()
            .find(|finding| finding.id == "RECOVER-003")
            .map(|finding| finding.severity);
        assert_eq!(severity, expected, "{found:?}");
    }
}

#[test]
fn new_addresses_for_all_leave_nothing_to_reach() {
    let set = ["a", "b", "c"]
        .map(|id| (id.to_owned(), format!("{id}.new:50050")))
        .to_vec();
    let members = Members::Changed(MemberChanges {
        set,
        ..MemberChanges::default()
    });
    let head = HeadChoice::Base(None);
    let refused = plan(three().inputs(&["a"]), &PlanOptions::new(&members, &head))
        .unwrap()
        .refused_by;
    assert_eq!(refused, ["RECOVER-001"]);
}

#[test]
fn members_are_set_added_and_removed() {
    let changes = MemberChanges {
        set: vec![("a".to_owned(), "a.new:1".to_owned())],
        add: vec![("d".to_owned(), "d:1".to_owned())],
        remove: vec!["b".to_owned()],
        nonvoters: Some(vec!["c".to_owned()]),
    };
    let (members, head) = (Members::Changed(changes), HeadChoice::Base(None));
    let file = plan(
        three().inputs(&["a", "b", "c"]),
        &PlanOptions::new(&members, &head),
    )
    .unwrap()
    .file;
    let after: Vec<_> = file
        .members
        .iter()
        .map(|it| (it.id.as_str(), it.address.as_str(), it.suffrage))
        .collect();
    assert_eq!(
        after,
        [
            ("a", "a.new:1", Suffrage::Voter),
            ("c", "c.example:50050", Suffrage::Nonvoter),
            ("d", "d:1", Suffrage::Voter)
        ]
    );
    assert_eq!(
        file.servers
            .iter()
            .map(|it| it.role.as_str())
            .collect::<Vec<_>>(),
        ["leader", "nonvoter", "follower"]
    );
}

/// Those that vote, and one that has the same log and doesn't.
fn with_standby(ids: &[&str], standby: &str) -> Log<'static> {
    let mut members = members(ids);
    let server = Server {
        suffrage: Suffrage::Nonvoter,
        ..Server::clone(&self::members(&[standby]).servers[0])
    };
    members.servers.insert(0, server.into());
    let mut data = Vec::new();
    codec::encode_configuration(&members, &mut data);
    entry(1, 1, LogType::Configuration, Some(&data))
}

#[test]
fn of_equal_logs_the_base_is_that_of_a_voter() {
    let left = Left::new();
    let log = || {
        vec![
            with_standby(&["b", "c"], "a"),
            noop(2, 2),
            block(3, 2, BLOCK_100),
        ]
    };
    left.server("a", log(), 2, None)
        .server("b", log(), 2, Some("b"))
        .server("c", log(), 2, Some("b"));
    let Planned {
        file, refused_by, ..
    } = plan_of(left.inputs(&["a", "b", "c"]));
    assert_eq!((file.base.id.as_str(), file.leader.as_str()), ("b", "b"));
    assert!(refused_by.is_empty(), "{refused_by:?}");
}

#[test]
fn the_log_of_a_nonvoter_is_kept_and_a_voter_leads() {
    let left = Left::new();
    let log = || {
        vec![
            with_standby(&["b", "c", "d"], "a"),
            noop(2, 2),
            block(3, 2, BLOCK_100),
        ]
    };
    left.server("a", [log(), vec![block(4, 2, BLOCK_101)]].concat(), 2, None);
    left.server("b", log()[..2].to_vec(), 2, Some("c"))
        .server("c", log(), 2, Some("c"));
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    assert_eq!((file.base.id.as_str(), file.head.number), ("a", 101));
    assert_eq!(
        file.leader, "c",
        "it has more than b, and nothing of d is here"
    );
    assert!(file.coverage.covered);
}

#[test]
fn a_base_that_will_not_vote_needs_another_voter_or_a_named_leader() {
    let changes = MemberChanges {
        remove: vec!["a".to_owned()],
        ..MemberChanges::default()
    };
    let (members, head) = (Members::Changed(changes), HeadChoice::Base(None));
    let options = PlanOptions::new(&members, &head);
    let left = three();
    let inputs = || left.inputs(&["a", "c"]);
    assert_eq!(plan(inputs(), &options).unwrap().file.leader, "c");
    assert!(
        matches!(plan(left.inputs(&["a"]), &options), Err(Error::NoLeader { base }) if base == "a")
    );
    let named = |leader| PlanOptions {
        leader: Some(leader),
        ..options
    };
    assert_eq!(plan(inputs(), &named("c")).unwrap().file.leader, "c");
    assert!(
        matches!(plan(inputs(), &named("x")), Err(Error::UnknownMember { id, .. }) if id == "x")
    );
}

/// op-conductor commits a block before clients get it.
#[test]
fn a_client_at_the_parent_keeps_the_bases_head() {
    let child = Envelope::decode(BLOCK_100).unwrap().child().unwrap();
    let left = three();
    for id in ["a", "b"] {
        left.server(
            id,
            vec![
                configuration(1, 1, &["a", "b", "c"]),
                block(2, 5, &child.encode()),
            ],
            5,
            None,
        );
    }
    let head_at = |client: &[u8]| {
        let choice = HeadChoice::Client {
            bytes: client.to_vec(),
            source: "a client".to_owned(),
        };
        let members = as_they_are();
        plan(
            left.inputs(&["a", "b"]),
            &PlanOptions::new(&members, &choice),
        )
        .unwrap()
        .file
        .head
        .hash
    };
    assert_eq!(head_at(BLOCK_100), child.head().hash.to_string());
    assert_eq!(head_at(&child.encode()), child.head().hash.to_string());
    assert_eq!(
        head_at(BLOCK_101),
        Envelope::decode(BLOCK_101).unwrap().head().hash.to_string()
    );
}

#[test]
fn the_same_inputs_in_any_order_give_the_same_plan() {
    let left = three();
    let one = plan_of(left.inputs(&["a", "b", "c"])).file.encode();
    assert_eq!(plan_of(left.inputs(&["c", "a", "b"])).file.encode(), one);
    assert_eq!(PlanFile::decode(&one).unwrap().encode(), one);
    for len in [one.len() / 2, one.len() - 3] {
        assert!(matches!(
            PlanFile::decode(&one[..len]),
            Err(FormatError::CutOff)
        ));
    }
}

#[test]
fn a_plan_whose_parts_do_not_agree_is_refused() {
    let file = plan_of(three().inputs(&["a", "b"])).file;
    let target = tempfile::tempdir().unwrap();
    let refused = |change: fn(&mut PlanFile)| {
        let mut file = file.clone();
        change(&mut file);
        let error = apply(
            &file,
            Destination::New(&target.path().join("x")),
            &ApplyOptions::default(),
        )
        .unwrap_err();
        assert!(!target.path().join("x").exists(), "nothing is left behind");
        error
    };
    assert!(matches!(
        refused(|it| it.term = Term(99)),
        Error::Inconsistent(_)
    ));
    assert!(matches!(
        refused(|it| it.head.number += 1),
        Error::Inconsistent(_)
    ));
    assert!(matches!(
        refused(|it| it.page_size = 8192),
        Error::Inconsistent(_)
    ));
    let refusal = refused(|it| drop(it.servers.pop()));
    assert!(
        matches!(refusal, Error::Inconsistent(Inconsistency::Servers)),
        "{refusal}"
    );
    assert!(matches!(
        refused(|it| std::sync::Arc::make_mut(&mut it.members[0]).id = "../a".to_owned()),
        Error::Members(_)
    ));
    assert!(matches!(
        refused(|it| it.index = Index(u64::MAX)),
        Error::Plan(_)
    ));
}

fn changes(applied: &Applied) -> Vec<Change> {
    applied.servers.iter().map(|(_, change)| *change).collect()
}

#[test]
fn planned_state_has_the_planned_entries() {
    let (left, file) = recovered();
    let (first, _) = left.node("b").log.first.unwrap();
    put_entry(&left, "b", &noop(first.0, 1));
    assert_ne!(
        applied_state(&file, &left.node("b")).unwrap(),
        AppliedState::Planned
    );
}

/// The leader's first own entry, and the term that it won.
fn go_on(left: &Left, id: &str, file: &PlanFile) {
    let last = Index(file.index.0 + 3);
    let term = Term(file.term.0 + 4);
    put_entry(left, id, &noop(last.0, term.0));
    put(
        &left.path().join(id).join(STABLE_FILE),
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &term.0.to_be_bytes(),
    );
}

fn put_entry(left: &Left, id: &str, log: &Log<'_>) {
    let mut value = Vec::new();
    codec::encode_log(log, &mut value);
    put(
        &left.path().join(id).join(LOG_FILE),
        crate::raft::LOGS_BUCKET,
        &log.index.to_key(),
        &value,
    );
}

fn put(path: &Path, bucket: &[u8], key: &[u8], value: &[u8]) {
    let mut db = Db::open(fs::read(path).unwrap()).unwrap();
    let mut tx = db.begin().unwrap();
    tx.put(bucket, key, value).unwrap();
    tx.commit().unwrap();
    fs::write(path, db.into_storage()).unwrap();
}

#[test]
fn servers_that_contradict_each_other_or_are_copies_prove_nothing() {
    let doubted = |change: fn(&Left), finding_id: &str| {
        let left = three();
        change(&left);
        let inputs = read_inputs(&[left.path()]).unwrap().list;
        let mut ids = Vec::new();
        for input in inputs {
            if let Some(evidence) = input.facts.set_back {
                assert!(evidence.contains(finding_id), "{evidence}");
                ids.push(input.facts.id);
            }
        }
        ids
    };
    let copied = |left: &Left| {
        fs::remove_file(left.path().join("c").join(LOG_FILE)).unwrap();
        fs::hard_link(
            left.path().join("a").join(LOG_FILE),
            left.path().join("c").join(LOG_FILE),
        )
        .unwrap();
    };
    assert_eq!(doubted(copied, "CLUSTER-019"), ["c"]);
    // A follower takes an entry only after the same one before.
    let contradict = |left: &Left| {
        let entries = |term| {
            vec![
                configuration(1, 1, &["a", "b", "c"]),
                noop(2, term),
                noop(3, 6),
            ]
        };
        left.server("a", entries(4), 6, None)
            .server("b", entries(5), 6, None);
    };
    assert_eq!(doubted(contradict, "CLUSTER-001"), ["a", "b", "c"]);
}

#[test]
fn one_damaged_entry_puts_only_its_own_server_in_doubt() {
    let left = three();
    let log = |block: &[u8]| {
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            noop(2, 5),
            entry(3, 5, LogType::Command, Some(block)),
        ]
    };
    left.server("a", log(BLOCK_100), 5, None)
        .server("b", log(&other_block_100()), 5, None);
    left.server("c", log(BLOCK_100), 5, None);
    let inputs = read_inputs(&[left.path()]).unwrap().list;
    let doubted = inputs
        .iter()
        .filter(|input| input.facts.set_back.is_some())
        .map(|input| input.facts.id.as_str());
    assert_eq!(doubted.collect::<Vec<_>>(), ["b"]);
    // Nor is it the base, though its id is the first.
    left.server("a", log(&other_block_100()), 5, None)
        .server("b", log(BLOCK_100), 5, None);
    let file = plan_of(read_inputs(&[left.path()]).unwrap().list).file;
    assert_eq!(
        (file.base.id.as_str(), file.head.hash),
        ("b", Head::peek(BLOCK_100).unwrap().hash.to_string())
    );
}

/// A heartbeat set its term back while it voted for itself.
#[test]
fn a_candidate_that_knows_its_vote_has_not_forgotten_the_term() {
    let left = three();
    left.server(
        "c",
        vec![configuration(1, 1, &["a", "b", "c"]), noop(2, 5)],
        6,
        Some("c"),
    );
    left.server(
        "b",
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            noop(2, 5),
            block(3, 5, BLOCK_100),
        ],
        6,
        Some("c"),
    );
    put(
        &left.path().join("c").join(STABLE_FILE),
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &5_u64.to_be_bytes(),
    );
    let inputs = left.inputs(&["a", "b", "c"]);
    assert_eq!(
        quorum_coverage::exclusion(&inputs[2], &Base::find(&inputs).unwrap(), &inputs),
        None
    );
    let report = crate::verify::verify(left.path(), None, &()).unwrap();
    let found = report
        .findings
        .iter()
        .filter(|finding| finding.severity > Severity::Note && !finding.id.starts_with("PAY-"));
    assert_eq!(
        found.map(|finding| finding.id).collect::<Vec<_>>(),
        ["RAFT-012"]
    );
}

/// A snapshot of a proves that two servers were set back; of collected facts this is all that says
/// so.
#[test]
fn facts_of_servers_that_lack_the_end_of_a_snapshot_prove_nothing() {
    let left = three();
    let collected = |id: &str| {
        let mut file = collect(&left.path().join(id)).unwrap();
        if id == "a" {
            file.servers[0].facts.snapshot = Some(Position {
                term: Term(5),
                index: Index(9),
            });
            file.servers[0].facts.last = Some(Position {
                term: Term(5),
                index: Index(9),
            });
        } else {
            file.servers[0].facts.current_term = Term(5);
            file.servers[0].facts.vote = None;
        }
        let path = left.path().join(format!("{id}.json"));
        fs::write(&path, file.encode()).unwrap();
        path
    };
    let inputs = read_inputs(&["a", "b", "c"].map(collected)).unwrap().list;
    let doubted = inputs
        .iter()
        .filter(|input| input.facts.set_back.is_some())
        .map(|input| input.facts.id.as_str());
    assert_eq!(doubted.collect::<Vec<_>>(), ["b", "c"]);
}

/// Nothing can be read of the log, and the snapshot has the head.
#[test]
fn the_head_of_a_snapshot_needs_no_log() {
    let (left, _) = recovered();
    fs::write(left.path().join("a").join(LOG_FILE), "").unwrap();
    let read = || left.inputs(&["a"])[0].head(WhichHead::Highest).unwrap();
    assert_eq!(read().as_deref(), Some(BLOCK_100));
    fs::remove_file(left.path().join("a").join(LOG_FILE)).unwrap();
    assert_eq!(read().as_deref(), Some(BLOCK_100));
}

/// The named leader never came: whoever is left is planned from again, for all.
#[test]
fn recovered_servers_that_never_ran_are_a_base_with_all_members() {
    let left = three();
    let first = plan_of(left.inputs(&["a", "b", "c"])).file;
    apply(
        &first,
        Destination::InPlace(left.path()),
        &ApplyOptions::default(),
    )
    .unwrap();
    let members = as_they_are();
    let head = HeadChoice::Base(None);
    let options = PlanOptions {
        leader: Some("b"),
        ..PlanOptions::new(&members, &head)
    };
    let again = plan(left.inputs(&["b", "c"]), &options).unwrap();
    assert!(again.refused_by.is_empty(), "{:?}", again.findings);
    assert_eq!(
        again.file.members, first.members,
        "no demotion comes through"
    );
    assert!(again.file.index > first.index && again.file.term > Term(first.term.0 + 3));
    assert_eq!(again.file.head.hash, first.head.hash);
}

/// The plan was applied to c once more, after its disk was lost.
#[test]
fn recovered_state_beside_a_server_that_has_run_since_has_forgotten() {
    let (left, file) = recovered();
    let covered = || plan_of(left.inputs(&["a", "c"])).file.coverage.covered;
    assert!(covered(), "none has run since");
    go_on(&left, "a", &file);
    assert!(!covered());
    let Planned {
        file, refused_by, ..
    } = plan_of(left.inputs(&["a", "c"]));
    assert_eq!(refused_by, ["RECOVER-001", "RECOVER-002", "RECOVER-004"]);
    assert_eq!(file.coverage.counted, ["a"]);
    let expected = Exclusion::RecoveredButUnused {
        source_id: "a".to_owned(),
    };
    assert_eq!(exclusion_at(&left.inputs(&["a", "c"]), 1), Some(expected));
    let report = crate::verify::verify(left.path(), None, &()).unwrap();
    let forgot = report
        .findings
        .iter()
        .filter(|finding| finding.id == "CLUSTER-003");
    let forgot: Vec<_> = forgot
        .filter_map(|finding| finding.place.node.as_deref())
        .collect();
    assert_eq!(forgot, ["b", "c"]);
}

#[test]
fn servers_of_two_clusters_give_no_plan() {
    let left = three();
    let foreign = Left::new();
    let staging = |index: u64| {
        let servers = members(&["a", "b", "c"]).servers;
        let address = |it: &Server| Server {
            address: it.address.replace("example", "staging"),
            ..it.clone()
        };
        let members: Configuration = servers.iter().map(|server| address(server)).collect();
        let mut data = Vec::new();
        codec::encode_configuration(&members, &mut data);
        entry(index, 1, LogType::Configuration, Some(&data))
    };
    // With directories, and with facts that were collected elsewhere; by the first entry, and by a
    // later one.
    for index in [1, 2] {
        foreign.server("b", vec![staging(index), noop(9, 9)], 9, None);
        let collected = foreign.path().join("b.json");
        fs::write(
            &collected,
            collect(&foreign.path().join("b")).unwrap().encode(),
        )
        .unwrap();
        let error = read_inputs(&[
            left.path().join("a"),
            left.path().join("c"),
            foreign.path().join("b"),
        ])
        .unwrap_err();
        assert!(
            matches!(&error, Error::TwoClusters { id, .. } if id == "b") && error.is_refusal(),
            "{error}"
        );
        let both = tempfile::tempdir().unwrap();
        for (from, id) in [(&left, "a"), (&left, "c"), (&foreign, "b")] {
            symlink(from.path().join(id), both.path().join(id)).unwrap();
        }
        assert!(matches!(collect(both.path()), Err(Error::TwoClusters { id, .. }) if id == "b"));
        let members = as_they_are();
        let head = HeadChoice::Given {
            bytes: BLOCK_100.to_vec(),
            source: "a file".to_owned(),
        };
        let planned = plan(
            read_inputs(&[left.path(), &collected]).unwrap().list,
            &PlanOptions::new(&members, &head),
        );
        match planned {
            Err(Error::TwoClusters { id, .. }) => assert_eq!((index, id.as_str()), (1, "b")),
            planned => assert!(
                index == 2 && planned.unwrap().refused_by.contains(&"RECOVER-012"),
                "it may be one"
            ),
        }
    }
}

#[test]
fn facts_of_servers_that_lack_a_term_of_a_majority_prove_nothing() {
    let left = three();
    left.server(
        "c",
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            noop(2, 5),
            block(3, 9, BLOCK_100),
        ],
        9,
        None,
    );
    let collected = |id: &str| {
        let file = left.path().join(format!("{id}.json"));
        fs::write(&file, collect(&left.path().join(id)).unwrap().encode()).unwrap();
        file
    };
    let of = |ids: &[&str]| {
        let files: Vec<_> = ids.iter().map(|id| collected(id)).collect();
        let coverage = plan_of(read_inputs(&files).unwrap().list).file.coverage;
        (
            coverage.counted,
            coverage
                .uncounted
                .into_iter()
                .map(|voter| voter.id)
                .collect::<Vec<_>>(),
        )
    };
    assert_eq!(
        of(&["a", "c"]).0,
        ["a", "c"],
        "one server may well have been down"
    );
    assert_eq!(
        of(&["a", "b", "c"]),
        (vec!["c".to_owned()], vec!["a".to_owned(), "b".to_owned()])
    );
}

/// State that was generated or restored on purpose, and has run since, is the server's present
/// state.
#[test]
fn state_that_was_replaced_counts_until_its_cluster_began_anew() {
    let left = three();
    let old = left.path().join(".replaced-20200131-235959/a");
    fs::create_dir_all(&old).unwrap();
    for name in [LOG_FILE, STABLE_FILE] {
        fs::copy(left.path().join("a").join(name), old.join(name)).unwrap();
    }
    let (before, after) = (1_500_000_000, 1_700_000_000);
    let put_back = |seconds| {
        let first = Log {
            appended_at: AppendedAt::ZERO,
            ..configuration(1, 1, &["a", "b", "c"])
        };
        let next = Log {
            appended_at: AppendedAt::from_unix(seconds, 0),
            ..noop(2, 2)
        };
        left.server("a", vec![first, next], 2, None);
        let origin = Input::read(&StateDir::new(&old)).unwrap().origin;
        (left.inputs(&["a"])[0].facts.set_back.is_some(), origin)
    };
    assert_eq!(
        put_back(before),
        (true, Origin::Backup),
        "an older state that never ran again"
    );
    assert_eq!(
        put_back(after),
        (true, Origin::Backup),
        "it may have helped to elect a leader without what it forgot"
    );
    ["b", "c"]
        .iter()
        .for_each(|id| fs::create_dir(old.with_file_name(id)).unwrap());
    assert_eq!(
        put_back(after),
        (false, Origin::Backup),
        "the cluster began anew on purpose"
    );
    assert_eq!(put_back(before), (true, Origin::Backup));
    fs::remove_dir_all(left.path().join("a")).unwrap();
    assert_eq!(
        Input::read(&StateDir::new(&old)).unwrap().origin,
        Origin::Backup,
        "nobody can tell"
    );
}

/// Only a got its recovered state, and the others were started again as they were.
#[test]
fn servers_that_went_on_without_a_recovery_are_what_counts() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    apply(
        &file,
        Destination::InPlace(left.path()),
        &ApplyOptions {
            only: Some("a"),
            ..ApplyOptions::default()
        },
    )
    .unwrap();
    let went_on = || {
        [
            configuration(1, 1, &["a", "b", "c"]),
            noop(2, 5),
            block(3, 5, BLOCK_100),
            noop(4, 7),
            block(5, 7, BLOCK_101),
        ]
    };
    left.server("b", went_on().to_vec(), 7, Some("b")).server(
        "c",
        went_on().to_vec(),
        7,
        Some("b"),
    );
    let Planned {
        file, refused_by, ..
    } = plan_of(left.inputs(&["a", "b", "c"]));
    assert_eq!(
        (file.base.id.as_str(), file.head.number, refused_by),
        ("b", 101, vec!["RECOVER-004"])
    );
    assert_eq!(file.coverage.counted, ["b", "c"]);
    let report = crate::verify::verify(left.path(), None, &()).unwrap();
    let forgot = report
        .findings
        .iter()
        .filter(|finding| finding.id == "CLUSTER-003");
    assert_eq!(
        forgot
            .filter_map(|finding| finding.place.node.as_deref())
            .collect::<Vec<_>>(),
        ["a"]
    );
    // One of them shows it, too, and nothing is known of the other.
    let Planned {
        file, refused_by, ..
    } = plan_of(left.inputs(&["a", "b"]));
    assert_eq!((file.base.id.as_str(), file.head.number), ("b", 101));
    assert!(
        refused_by.contains(&"RECOVER-001") && file.coverage.counted == ["b"],
        "{refused_by:?}"
    );
}

/// The newest log has an entry that can't be read, and one that no other server has.
#[test]
fn a_sound_quorum_is_the_base_rather_than_a_damaged_server() {
    let left = Left::new();
    let log = || {
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            noop(2, 5),
            block(3, 5, BLOCK_100),
            block(4, 5, BLOCK_101),
        ]
    };
    left.server("a", [log(), vec![noop(5, 5)]].concat(), 5, None)
        .server("b", log(), 5, None)
        .server("c", log(), 5, None);
    put(
        &left.path().join("a").join(LOG_FILE),
        crate::raft::LOGS_BUCKET,
        &Index(4).to_key(),
        b"x",
    );
    let Planned {
        file, refused_by, ..
    } = plan_of(left.inputs(&["a", "b", "c"]));
    assert_eq!(
        (file.base.id.as_str(), file.head.number, refused_by),
        ("b", 101, vec![])
    );
    let Planned {
        file, refused_by, ..
    } = plan_of(left.inputs(&["a", "c"]));
    assert_eq!(
        (file.base.id.as_str(), file.head.number),
        ("a", 101),
        "the block of c, which a can't read"
    );
    assert!(
        refused_by.contains(&"RECOVER-001") && refused_by.contains(&"RECOVER-005"),
        "{refused_by:?}"
    );
}

#[test]
fn a_head_is_found_beside_entries_that_cannot_be_read() {
    let left = three();
    let log = left.path().join("a").join(LOG_FILE);
    put(&log, crate::raft::LOGS_BUCKET, &Index(2).to_key(), b"x");
    let Planned { file, .. } = plan_of(left.inputs(&["a", "b", "c"]));
    assert_eq!(
        (file.base.id.as_str(), file.head.number),
        ("b", 100),
        "a sound one is better"
    );
    let Planned {
        file, refused_by, ..
    } = plan_of(left.inputs(&["a", "c"]));
    assert_eq!((file.base.id.as_str(), file.head.number), ("a", 100));
    assert!(refused_by.contains(&"RECOVER-005"), "{refused_by:?}");
}

#[test]
fn a_member_is_changed_once() {
    let changed = |set: &[&str], remove: &[&str], add: &[&str]| {
        let server = |id: &&str| ((*id).to_owned(), "x:1".to_owned());
        let members = Members::Changed(MemberChanges {
            set: set.iter().map(server).collect(),
            remove: remove.iter().map(|id| (*id).to_owned()).collect(),
            add: add.iter().map(server).collect(),
            nonvoters: None,
        });
        let head = HeadChoice::Base(None);
        let planned = plan(
            three().inputs(&["a", "b", "c"]),
            &PlanOptions::new(&members, &head),
        );
        let voters = |file: PlanFile| {
            file.members
                .iter()
                .filter(|it| it.suffrage == Suffrage::Voter)
                .count()
        };
        planned.map(|planned| voters(planned.file))
    };
    for twice in [changed(&["c", "c"], &[], &[]), changed(&["c"], &["c"], &[])] {
        assert!(matches!(twice, Err(Error::ChangedTwice { id }) if id == "c"));
    }
    assert_eq!(changed(&[], &["c"], &["c"]).unwrap(), 3, "it is replaced");
}

#[test]
fn collected_facts_plan_the_same_as_the_directories() {
    let left = three();
    let collected = collect(left.path()).unwrap();
    let decoded = CollectedFile::decode(&collected.encode()).unwrap();
    assert_eq!(decoded, collected);
    let whole = collected.encode();
    assert!(matches!(
        CollectedFile::decode(&whole[..whole.len() / 2]),
        Err(FormatError::CutOff)
    ));
    let other = String::from_utf8(collected.encode())
        .unwrap()
        .replace(CollectedFile::FORMAT, "other");
    assert!(matches!(
        CollectedFile::decode(other.as_bytes()),
        Err(FormatError::Format { .. })
    ));
    let file = left.path().join("facts.json");
    fs::write(&file, collected.encode()).unwrap();
    let from_file = plan_of(read_inputs(&[&file]).unwrap().list).file;
    let from_directories = plan_of(read_inputs(&[left.path()]).unwrap().list).file;
    assert_eq!(from_file.servers, from_directories.servers);
    assert_eq!(from_file.coverage, from_directories.coverage);
    assert!(
        from_file
            .inputs
            .iter()
            .all(|input| input.origin == Origin::Collected)
    );
}

#[test]
fn a_backup_is_a_base_but_not_a_witness() {
    let left = three();
    let backups = tempfile::tempdir().unwrap();
    for form in [crate::backup::Form::Directory, crate::backup::Form::Archive] {
        let made = crate::backup::backup(left.path(), backups.path(), form, LOCK, &()).unwrap();
        let inputs = read_inputs(&[&made.path]).unwrap();
        let Planned {
            file, refused_by, ..
        } = plan_of(inputs.list);
        assert_eq!((file.base.id.as_str(), file.head.number), ("a", 100));
        assert_eq!(refused_by, ["RECOVER-001", "RECOVER-002"]);
        assert_eq!(file.coverage.counted, [""; 0]);
    }
}

/// A flipped bit in a block is nothing that bolt or raft would notice.
#[test]
fn a_backup_that_was_changed_is_not_believed() {
    let left = three();
    let backups = tempfile::tempdir().unwrap();
    let made = crate::backup::backup(
        left.path(),
        backups.path(),
        crate::backup::Form::Directory,
        LOCK,
        &(),
    )
    .unwrap();
    let log = made.path.join("a").join(LOG_FILE);
    let mut bytes = fs::read(&log).unwrap();
    let block = bytes
        .windows(BLOCK_100.len())
        .position(|bytes| bytes == BLOCK_100)
        .unwrap();
    // A byte of the hash of the parent, which only the block's own hash covers.
    bytes[block + 40] ^= 1;
    fs::write(&log, &bytes).unwrap();
    let damage = |inputs: &Inputs| -> Vec<(String, String)> {
        let of = |input: &Input| {
            input
                .facts
                .damage
                .iter()
                .map(|it| (input.facts.id.clone(), it.id.clone()))
                .collect()
        };
        inputs.list.iter().flat_map::<Vec<_>, _>(of).collect()
    };
    assert_eq!(
        damage(&read_inputs(&[&made.path]).unwrap()),
        [("a".to_owned(), "BACKUP-002".to_owned())]
    );
    let archive = pack(&made.path);
    assert_eq!(
        damage(&read_inputs(&[archive.path()]).unwrap()),
        [("a".to_owned(), "BACKUP-002".to_owned())]
    );
    fs::remove_file(&log).unwrap();
    assert_eq!(
        damage(&read_inputs(&[&made.path]).unwrap())[0],
        ("a".to_owned(), "BACKUP-001".to_owned())
    );
    let of_manifest = |inputs: &Inputs| {
        damage(inputs)
            .iter()
            .filter(|(_, id)| id == "BACKUP-004")
            .count()
    };
    let sums = made.path.join("SHA256SUMS");
    fs::write(&sums, "").unwrap();
    assert_eq!(
        of_manifest(&read_inputs(&[&made.path]).unwrap()),
        3,
        "which of both was changed is unknown"
    );
    fs::remove_file(&sums).unwrap();
    assert_eq!(of_manifest(&read_inputs(&[&made.path]).unwrap()), 0);
}

#[test]
fn a_head_from_a_server_has_its_hash_checked_and_one_that_is_given_has_not() {
    let (left, ids) = (three(), &["a", "b", "c"]);
    let mut wrong = Envelope::decode(BLOCK_100)
        .unwrap()
        .child()
        .unwrap()
        .encode();
    wrong[32 + 472] ^= 1;
    let members = as_they_are();
    let is_found = |inputs, head: &HeadChoice| {
        let planned = plan(inputs, &PlanOptions::new(&members, head)).unwrap();
        // Each corrupt input has one finding with this id, and a wrong hash adds another.
        let corrupt_count = planned
            .file
            .inputs
            .iter()
            .filter(|input| !input.facts.damage.is_empty())
            .count();
        planned
            .findings
            .iter()
            .filter(|finding| finding.id == "RECOVER-005")
            .count()
            > corrupt_count
    };
    let of_base = HeadChoice::Base(None);
    left.server(
        "b",
        vec![configuration(1, 1, ids), block(2, 5, &wrong)],
        5,
        None,
    );
    let mut damaged = left.inputs(&["a", "b"]);
    damaged[0].facts.damage = damage();
    assert!(
        is_found(damaged, &of_base),
        "another server has a higher one"
    );
    left.server(
        "a",
        vec![configuration(1, 1, ids), block(2, 5, &wrong)],
        5,
        None,
    );
    let source = || "made up".to_owned();
    assert!(is_found(left.inputs(&["a", "b"]), &of_base));
    let client = HeadChoice::Client {
        bytes: BLOCK_100.to_vec(),
        source: source(),
    };
    assert!(
        is_found(left.inputs(&["a", "b"]), &client),
        "the child of a client's"
    );
    for given in [
        HeadChoice::Given {
            bytes: wrong.clone(),
            source: source(),
        },
        HeadChoice::Client {
            bytes: wrong,
            source: source(),
        },
    ] {
        assert!(!is_found(left.inputs(&["a", "b"]), &given), "{given:?}");
    }
}

#[test]
fn one_voter_is_a_majority_of_one() {
    let left = Left::new();
    left.server(
        "a",
        vec![configuration(1, 1, &["a"]), block(2, 2, BLOCK_100)],
        2,
        None,
    );
    let coverage = plan_of(left.inputs(&["a"])).file.coverage;
    assert_eq!(
        (coverage.covered, counts(&coverage)),
        (true, (vec!["a"], vec![], 1))
    );
}

#[test]
fn a_guard_that_refuses_twice_is_named_once() {
    let finding = |id| Finding::new(id, Severity::Error, "made up");
    let mut findings = ["RECOVER-005", "RECOVER-002", "RECOVER-005"].map(finding);
    assert_eq!(
        crate::report::judge(&mut findings, &[], |it| it.severity == Severity::Error),
        ["RECOVER-002", "RECOVER-005"]
    );
}

/// An archive of a backup's directory, as tar and zstd make it.
fn pack(directory: &Path) -> tempfile::NamedTempFile {
    let archive = tempfile::NamedTempFile::new().unwrap();
    let mut tar = tar::Builder::new(zstd::Encoder::new(archive.reopen().unwrap(), 1).unwrap());
    let name = Path::new(directory.file_name().unwrap());
    for file in ["manifest.json", "SHA256SUMS"] {
        tar.append_path_with_name(directory.join(file), name.join(file))
            .unwrap();
    }
    for id in ["a", "b", "c"] {
        tar.append_dir_all(name.join(id), directory.join(id))
            .unwrap();
    }
    tar.into_inner().unwrap().finish().unwrap();
    archive
}

/// Two of five servers are here, and the one with the older log has a block more.
#[test]
fn a_higher_block_elsewhere_may_have_been_committed() {
    let (left, ids) = (Left::new(), &["a", "b", "c", "d", "e"]);
    let log = |last| vec![configuration(1, 1, ids), block(2, 5, BLOCK_100), last];
    left.server("a", log(noop(3, 6)), 6, None)
        .server("b", log(block(3, 5, BLOCK_101)), 6, None);
    left.server("c", log(noop(3, 6)), 6, None);
    let refused = |ids: &[&str]| plan_of(left.inputs(ids)).refused_by;
    assert_eq!(
        refused(&["a", "b"]),
        ["RECOVER-001", "RECOVER-002", "RECOVER-003"]
    );
    assert_eq!(
        refused(&["a", "c"]),
        ["RECOVER-001", "RECOVER-002"],
        "the same block"
    );
    assert_eq!(
        refused(&["a", "b", "c"]),
        [""; 0],
        "a and c could have elected their log"
    );
}

#[test]
fn a_server_without_anything_has_forgotten_what_it_had() {
    let mut inputs = three().inputs(&["a", "b"]);
    inputs[1].facts.history = History::Empty;
    assert_eq!(exclusion_at(&inputs, 1), Some(Exclusion::Empty));
    assert!(!Exclusion::Empty.is_rollback());
}

/// The recovery's snapshot ends in term 1006.
#[test]
fn a_snapshot_has_no_entry_of_a_later_term() {
    let (left, _) = recovered();
    let set_back = |term| {
        let log = vec![configuration(1, 1, &["a", "b", "c"]), noop(2, term)];
        left.server(".replaced-20260131-235959/a", log, 5, None);
        left.inputs(&["a"])[0].facts.set_back.is_some()
    };
    assert_eq!([set_back(1006), set_back(1007)], [false, true]);
}

#[test]
fn a_damaged_base_keeps_its_head_if_no_other_server_has_a_higher_one() {
    let left = three();
    left.server(
        "b",
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            block(2, 5, &other_block_100()),
        ],
        5,
        None,
    );
    let mut inputs = left.inputs(&["a", "b"]);
    inputs[0].facts.damage = damage();
    inputs[1].facts.last = Some(Position {
        term: Term(5),
        index: Index(2),
    });
    let file = plan_of(inputs).file;
    assert_eq!(
        (file.base.id.as_str(), file.head.hash),
        ("a", Head::peek(BLOCK_100).unwrap().hash.to_string())
    );
}

/// A server that was backed up, or is still changing, is behind for other reasons.
#[test]
fn only_servers_that_were_stopped_can_lack_what_a_majority_had() {
    let left = three();
    left.server(
        "a",
        vec![
            configuration(1, 1, &["a", "b", "c"]),
            noop(2, 5),
            block(3, 9, BLOCK_100),
        ],
        9,
        None,
    );
    let doubted = |change: fn(&mut Input)| {
        let mut inputs = left.inputs(&["a", "b", "c"]);
        change(&mut inputs[1]);
        rollback_check::compare(&mut inputs).unwrap();
        inputs
            .into_iter()
            .filter(|input| input.facts.set_back.is_some())
            .map(|input| input.facts.id)
            .collect::<Vec<_>>()
    };
    assert_eq!(doubted(|_| ()), ["b", "c"]);
    assert_eq!(doubted(|it| it.origin = Origin::Backup), [""; 0]);
    assert_eq!(doubted(|it| it.facts.running = true), [""; 0]);
}

/// The leaf with the first entries is damaged, and the head is on another one.
#[test]
fn a_head_behind_a_damaged_page_is_read_by_its_index() {
    let left = Left::new();
    let blocks = (2..40).map(|index| block(index, 1, BLOCK_100));
    let log = [configuration(1, 1, &["a"])]
        .into_iter()
        .chain(blocks)
        .chain([block(40, 1, BLOCK_101)]);
    left.server("a", log.collect(), 1, None);
    let path = left.path().join("a").join(LOG_FILE);
    let sound = fs::read(&path).unwrap();
    let is_read = |page: &usize| {
        let mut damaged = sound.clone();
        damaged[page * 4096] ^= 0x80;
        fs::write(&path, damaged).unwrap();
        stored_heads::read_head(&left.path().join("a"), Index(40))
            .is_ok_and(|head| head.as_deref() == Some(BLOCK_101))
    };
    let pages = 2..sound.len() / 4096;
    // All but those on the way to it.
    assert!(
        pages.len() > 10 && pages.clone().filter(is_read).count() + 5 >= pages.len(),
        "{pages:?}"
    );
}

const LOCK: std::time::Duration = std::time::Duration::ZERO;

#[test]
fn the_planned_state_in_a_directory_of_another_name_is_no_stranger() {
    let (left, file) = recovered();
    let mut node = left.node("b");
    node.id = "volume".to_owned();
    assert_eq!(compare(&file, &[node]).unwrap(), []);
    let mut other = three().node("b");
    other.id = "volume".to_owned();
    assert_eq!(compare(&file, &[other]).unwrap()[0].id, "RECOVER-011");
}
