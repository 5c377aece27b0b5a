//! Findings about made-up servers, each with only what its test is about.

use std::collections::HashSet;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::sync::Arc;

use jiff::Timestamp;

use super::history::History;
use super::*;
use crate::cluster::MembersFile;
use crate::durable::{IoError, Volume};
use crate::payload::{Hash, Head, StoredHead, Version};
use crate::raft::{
    AppendedAt, Configuration, Index, Log, LogSummary, LogType, Server, SnapshotMeta, Suffrage,
    Term,
};
use crate::report::FindingId;
use crate::state::dir::{LOG_FILE, STABLE_FILE};

fn server(id: &str, suffrage: Suffrage) -> Server {
    Server {
        suffrage,
        id: id.to_owned(),
        address: format!("{id}.example:50050"),
    }
}

fn voters(ids: &[&str]) -> Configuration {
    ids.iter().map(|id| server(id, Suffrage::Voter)).collect()
}

/// A server whose databases are there, without an entry.
fn blank(id: &str) -> Node {
    let gone = IoError::when("reading", Path::new(id))(io::ErrorKind::NotFound.into());
    let mut node = Node::closed(&StateDir::new(Path::new("/nowhere").join(id)), &gone);
    node.findings.clear();
    for store in [&mut node.log_store, &mut node.stable_store] {
        (store.file_len, store.page_size) = (Some(16_384), 4096);
    }
    node
}

/// A server of a cluster of a, b and c that has followed leaders up to this entry.
fn ran(id: &str, last: u64, term: u64) -> Node {
    let mut node = blank(id);
    let at = ConfigurationAt {
        index: Index(1),
        term: Term(1),
        configuration: Arc::new(voters(&["a", "b", "c"])),
    };
    node.log = LogSummary {
        first: Some((Index(1), Term(1))),
        last: Some((Index(last), Term(term))),
        count: last,
        dated: last - 1,
        first_configuration: Some(at.clone()),
        latest_configuration: Some(at),
        ..LogSummary::default()
    };
    node.stable.current_term = Some(Term(term));
    node
}

fn generated(id: &str) -> Node {
    let mut node = ran(id, 2, 4);
    node.log.dated = 0;
    node
}

fn snapshot(id: &str) -> SnapshotMeta {
    SnapshotMeta {
        directory: id.to_owned(),
        id: id.to_owned(),
        index: Index(9),
        term: Term(2),
        configuration: voters(&["a", "b", "c"]),
        configuration_index: Index(1),
        size: 1,
        crc: vec![7; 8],
        peers: Vec::new(),
        version: 1,
    }
}

fn error(id: &'static str, node: &str) -> Finding {
    Finding::new(id, Severity::Error, "made up").in_node(node)
}

fn warning(id: &'static str, node: &str) -> Finding {
    Finding::new(id, Severity::Warning, "made up").in_node(node)
}

fn report(nodes: Vec<Node>, findings: Vec<Finding>) -> Report {
    let outlook = outlook(&nodes, &findings);
    Report {
        nodes,
        findings,
        winners: None,
        courses: Vec::new(),
        release: None,
        outlook,
    }
}

fn outlook(nodes: &[Node], findings: &[Finding]) -> Outlook {
    let histories: Vec<History> = nodes.iter().map(|_| History::default()).collect();
    Outlook::of(
        &of_one_cluster(nodes, findings),
        nodes,
        &histories,
        findings,
    )
}

fn advice(nodes: Vec<Node>, findings: Vec<Finding>) -> Advice {
    report(nodes, findings).advice()
}

fn owned(ids: &[&str]) -> Vec<String> {
    ids.iter().map(|id| (*id).to_owned()).collect()
}

fn members(ids: &[&str]) -> Vec<Arc<Server>> {
    voters(ids).servers
}

#[test]
fn a_sound_cluster_is_told_with_its_newest_entry_and_who_was_not_seen() {
    let (mut a, b) = (ran("a", 9, 3), ran("b", 7, 3));
    let at = |second| Timestamp::new(second, 0).unwrap();
    a.log.times = Some((at(1), at(500)));
    let (hash, version) = (Hash([1; 32]), Version::V3);
    let head = Head {
        version,
        number: 77,
        hash,
        parent_hash: hash,
        timestamp: 5,
    };
    a.head = Some(StoredHead {
        head,
        index: 9,
        term: 3,
        in_snapshot: false,
    });
    let newest = Some(Newest {
        index: Index(9),
        appended_at: Some(at(500)),
        block: Some(77),
    });
    let unseen = Unseen {
        servers: members(&["c"]),
        others: owned(&["a", "b"]),
    };
    assert_eq!(
        advice(vec![a, b], vec![]),
        Advice::Nothing { newest, unseen }
    );
    // Nothing has run on generated state, so nobody can know of a newer entry, and who isn't here
    // has lost nothing.
    let unseen = Unseen {
        servers: vec![],
        others: owned(&["a", "b"]),
    };
    assert_eq!(
        advice(vec![generated("a"), generated("b")], vec![]),
        Advice::Nothing {
            newest: None,
            unseen
        }
    );
}

#[test]
fn a_damaged_server_is_added_again_where_a_sound_one_can_lead_with_one_that_is_elsewhere() {
    let added = |findings| match advice(vec![ran("a", 9, 3), ran("b", 9, 3)], findings) {
        Advice::AddAgainElsewhere {
            servers, absent, ..
        } => Some((servers, absent, Vec::new())),
        Advice::AddAgainWith {
            servers,
            absent,
            sound,
            ..
        } => Some((servers, absent, sound)),
        _ => None,
    };
    let expected = (members(&["b"]), owned(&["c"]), owned(&["a"]));
    assert_eq!(added(vec![error("BOLT-017", "b")]), Some(expected));
    // Too much was lost for that, or only the damaged one has the last entries. One of them may
    // have been on its way.
    assert_eq!(
        added(vec![error("BOLT-017", "b"), error("CLUSTER-014", "a")]),
        None
    );
    let mut end = warning("CLUSTER-015", "b").at_index(8);
    assert!(added(vec![error("BOLT-017", "b"), end.clone()]).is_some());
    end.place.last_index = Some(9);
    assert_eq!(added(vec![error("BOLT-017", "b"), end]), None);
}

#[test]
fn an_address_is_changed_by_the_leader_unless_each_server_reaches_itself_there() {
    let alone = |address: &str| {
        let mut node = ran("a", 9, 3);
        let servers = ["a", "b", "c"].map(|id| server(id, Suffrage::Voter));
        let renamed = servers.map(|it| {
            if it.id == "b" {
                Server {
                    address: address.to_owned(),
                    ..it
                }
            } else {
                it
            }
        });
        let at = ConfigurationAt {
            index: Index(1),
            term: Term(1),
            configuration: Arc::new(renamed.into_iter().collect()),
        };
        (node.log.first_configuration, node.log.latest_configuration) =
            (Some(at.clone()), Some(at));
        match advice(vec![node], vec![]) {
            Advice::GiveAddresses {
                by_leader, absent, ..
            } => (by_leader, absent),
            other => panic!("{address}: {other:?}"),
        }
    };
    assert_eq!(alone("http://b:50050"), (true, owned(&["b", "c"])));
    assert_eq!(
        alone("127.0.0.1:50050"),
        (false, owned(&["b", "c"])),
        "all servers are needed for a plan"
    );
}

#[test]
fn any_command_settles_an_interruption_only_where_all_can_be_read() {
    let interrupted = || vec![Finding::error(FindingId::ReplacementInterrupted, "")];
    assert_eq!(
        advice(vec![ran("a", 9, 3), ran("b", 9, 3)], interrupted()),
        Advice::Settle { by_any: true }
    );
    let mut unread = ran("b", 9, 3);
    unread.stable_store.page_size = 0;
    assert_eq!(
        advice(vec![ran("a", 9, 3), unread], interrupted()),
        Advice::Settle { by_any: false }
    );
    assert_eq!(
        advice(vec![], interrupted()),
        Advice::Settle { by_any: false }
    );
    // What was interrupted within the directory of one server is finished there.
    let within_one = vec![error("NODE-004", "a")];
    assert_eq!(
        advice(vec![ran("a", 9, 3), ran("b", 9, 3)], within_one),
        Advice::Settle { by_any: false }
    );
}

#[test]
fn who_expects_a_plan_is_told_which_servers_lack_it() {
    let three = || vec![ran("a", 9, 3), ran("b", 9, 3), ran("c", 9, 3)];
    let plan = |servers: &[&str], outside: &[&str]| Advice::ApplyPlan {
        servers: owned(servers),
        outside: owned(outside),
    };
    assert_eq!(
        advice(three(), vec![error("RECOVER-009", "b")]),
        plan(&["b"], &[])
    );
    assert_eq!(
        advice(three(), vec![error("RECOVER-011", "c")]),
        plan(&[], &["c"])
    );
}

#[test]
fn errors_of_machines_expectations_and_heads_are_no_damage() {
    let three = || vec![ran("a", 9, 3), ran("b", 9, 3), ran("c", 9, 3)];
    assert_eq!(
        advice(three(), vec![error("NODE-015", "a")]),
        Advice::MakeRoom
    );
    let only_a_warning = advice(three(), vec![warning("NODE-015", "a")]);
    assert!(
        matches!(only_a_warning, Advice::ReadWarnings { .. }),
        "{only_a_warning:?}"
    );
    assert_eq!(
        advice(three(), vec![error("NODE-010", "a")]),
        Advice::Compare
    );
    assert_eq!(
        advice(three(), vec![error("PAY-003", "a")]),
        Advice::Compare
    );
    // But a payload that isn't what it claims to be is.
    let (servers, sound) = (members(&["a"]), owned(&["b", "c"]));
    let expected = Advice::AddAgain {
        servers,
        sound,
        quorum: 2,
        shared: vec![],
    };
    assert_eq!(advice(three(), vec![error("PAY-001", "a")]), expected);
}

#[test]
fn a_release_that_cannot_read_a_head_is_replaced_by_one_that_can() {
    let release = Release::find("v0.1.0-rc.1").unwrap();
    let with_head = |id: &str, version| {
        let (mut node, hash) = (ran(id, 9, 3), Hash([1; 32]));
        let head = Head {
            version,
            number: 1,
            hash,
            parent_hash: hash,
            timestamp: 5,
        };
        node.head = Some(StoredHead {
            head,
            index: 9,
            term: 3,
            in_snapshot: false,
        });
        node
    };
    assert!(release.can_read(Version::V3) && !release.can_read(Version::V4));
    let mut unread = report(
        vec![with_head("a", Version::V3), with_head("b", Version::V4)],
        vec![error("PAY-005", "b")],
    );
    assert_eq!(unread.advice(), Advice::Compare, "no release was asked for");
    unread.release = Some(release);
    assert_eq!(
        unread.advice(),
        Advice::OtherRelease {
            readers: Release::that_read(Version::V4)
        }
    );
}

#[test]
fn a_payload_that_a_release_cannot_read_is_named_with_its_place() {
    let release = Release::find("v0.1.0-rc.1").unwrap();
    let (mut a, mut b) = (ran("a", 9, 3), ran("b", 9, 3));
    a.payload_versions = vec![Version::V3, Version::V4];
    let directory = tempfile::tempdir().unwrap();
    (b.path, b.snapshots.listed) = (directory.path().to_owned(), vec![snapshot("2-9-1")]);
    let of_snapshot = directory.path().join("snapshots/2-9-1");
    fs::create_dir_all(&of_snapshot).unwrap();
    fs::write(
        of_snapshot.join("state.bin"),
        include_bytes!("../../../tests/vectors/payload/v4.ssz"),
    )
    .unwrap();
    let mut findings = Vec::new();
    heads::check(&[a, b], Some(release), &mut findings);
    findings.retain(|it| it.id == "PAY-005");
    let found: Vec<_> = findings
        .iter()
        .map(|it| (it.place.node.as_deref(), it.place.file.as_deref()))
        .collect();
    assert_eq!(found, [(Some("a"), None), (Some("b"), Some("snapshots"))]);
}

#[test]
fn each_server_is_compared_with_the_members_that_are_expected() {
    let server = |id| format!(r#"{{"id":"{id}","address":"{id}.example:50050"}}"#);
    let text = format!(
        r#"{{"servers":[{}]}}"#,
        ["a", "b", "c"].map(server).join(",")
    );
    let file = MembersFile::parse(&text).unwrap();
    let found = |nodes: &[Node]| {
        let findings = compare_members(&file, nodes).unwrap();
        findings
            .into_iter()
            .map(|it| it.place.node)
            .collect::<Vec<_>>()
    };
    let with = |id, members: &[&str]| {
        let mut node = ran(id, 9, 3);
        let at = ConfigurationAt {
            index: Index(1),
            term: Term(1),
            configuration: Arc::new(voters(members)),
        };
        node.log.latest_configuration = Some(at);
        node
    };
    assert_eq!(found(&[ran("a", 9, 3), ran("b", 9, 3)]), []);
    assert_eq!(
        found(&[with("a", &["a", "b"]), with("b", &["a", "b"])]),
        [None],
        "what all say is said once"
    );
    assert_eq!(
        found(&[ran("a", 9, 3), with("b", &["a", "b"])]),
        [Some("b".to_owned())]
    );
}

#[test]
fn fewer_than_a_quorum_may_be_all_that_is_left_or_all_that_was_asked_for() {
    let one = || vec![ran("a", 9, 3)];
    let asked_for = Finding::new("CLUSTER-013", Severity::Note, "made up");
    let alone = Advice::Alone {
        server: "a".to_owned(),
        others: owned(&["b", "c"]),
        has_warnings: false,
    };
    assert_eq!(advice(one(), vec![asked_for]), alone);
    let expected = Advice::Recover {
        damaged: Vec::new(),
        readable: owned(&["a"]),
        broken: vec![],
        absent: owned(&["b", "c"]),
        newest: Some("a".to_owned()),
        may_run_elsewhere: true,
        rolled_back: vec![],
    };
    let too_few = Finding::error(FindingId::QuorumNotPresent, "made up");
    assert_eq!(advice(one(), vec![too_few.clone()]), expected);
    // No log has d as a member: it is one of those that are missing, under another name.
    let named = Advice::NameById {
        directories: owned(&["d"]),
        members: owned(&["b", "c"]),
    };
    assert_eq!(
        advice([one(), vec![ran("d", 8, 3)]].concat(), vec![too_few]),
        named
    );
}

#[test]
fn a_recovery_names_who_was_rolled_back_and_can_be_read() {
    let nodes = vec![ran("a", 9, 3), ran("b", 4, 2), ran("c", 4, 2)];
    let set_back = Finding::error(FindingId::ServersRolledBack, "made up");
    let expected = Advice::Recover {
        damaged: Vec::new(),
        readable: owned(&["a", "b", "c"]),
        broken: owned(&["c"]),
        absent: vec![],
        newest: Some("a".to_owned()),
        may_run_elsewhere: false,
        rolled_back: owned(&["b"]),
    };
    assert_eq!(
        advice(nodes, vec![set_back, error("NODE-018", "c")]),
        expected
    );
}

#[test]
fn warnings_tell_strangers_from_members_that_were_removed_or_copied() {
    let mut nodes: Vec<Node> = ["a", "b", "c", "d", "e"]
        .iter()
        .map(|id| ran(id, 9, 3))
        .collect();
    nodes[4].log.last = Some((Index(5), Term(3)));
    let found = vec![
        warning("CLUSTER-019", "b"),
        warning("CLUSTER-019", "d"),
        warning("CLUSTER-016", "e"),
    ];
    let expected = Advice::ReadWarnings {
        first: vec![],
        rest: vec![],
        removed: owned(&["e"]),
        strangers: owned(&["d"]),
        copied: owned(&["b"]),
        unseen: Unseen {
            servers: vec![],
            others: owned(&["a", "b", "c"]),
        },
    };
    assert_eq!(advice(nodes, found), expected);
}

#[test]
fn state_is_generated_again_only_if_nothing_can_have_run_on_it() {
    let wrecked = |term: Option<u64>| {
        let mut b = generated("b");
        b.findings = vec![error("BOLT-002", "b").in_file(LOG_FILE)];
        b.log = LogSummary::default();
        match term {
            Some(term) => b.stable.current_term = Some(Term(term)),
            None => b.findings.push(error("BOLT-002", "b").in_file(STABLE_FILE)),
        }
        let findings = b.findings.clone();
        advice(vec![generated("a"), b, generated("c")], findings)
    };
    let again = Advice::Generate {
        servers: members(&["a", "b", "c"]),
        leader: "a".to_owned(),
        has_head: false,
    };
    assert_eq!(
        wrecked(Some(4)),
        again,
        "its term is still that of the plan"
    );
    assert!(
        !matches!(wrecked(Some(5)), Advice::Generate { .. }),
        "it took part in an election"
    );
    assert!(
        !matches!(wrecked(None), Advice::Generate { .. }),
        "its term is unknown"
    );
    let one_of_three = advice(vec![generated("a")], vec![error("NODE-018", "a")]);
    assert!(
        !matches!(one_of_three, Advice::Generate { .. }),
        "the others may have run: {one_of_three:?}"
    );
    let nonvoters = advice(
        vec![generated("a"), generated("x"), generated("y")],
        vec![error("NODE-018", "a")],
    );
    assert!(
        !matches!(nonvoters, Advice::Generate { .. }),
        "only voters count: {nonvoters:?}"
    );
}

#[test]
fn the_leader_of_the_next_generation_is_who_would_have_led_or_the_first_voter() {
    let mut nodes = vec![generated("a"), generated("b"), generated("c")];
    for node in &mut nodes {
        let at = node.log.first_configuration.as_mut().unwrap();
        let servers = [
            ("a", Suffrage::Nonvoter),
            ("b", Suffrage::Voter),
            ("c", Suffrage::Voter),
        ];
        at.configuration = Arc::new(
            servers
                .map(|(id, suffrage)| server(id, suffrage))
                .into_iter()
                .collect(),
        );
    }
    let mut report = report(nodes, vec![error("NODE-018", "b")]);
    let leader = |report: &Report| match report.advice() {
        Advice::Generate { leader, .. } => leader,
        other => panic!("{other:?}"),
    };
    assert_eq!(leader(&report), "b");
    report.winners = Some(owned(&["c"]));
    assert_eq!(leader(&report), "c");
    report.winners = Some(owned(&["c", "b"]));
    assert_eq!(leader(&report), "b");
}

#[test]
fn servers_that_remember_are_started_first_with_the_one_that_has_more() {
    let order = |nodes| match advice(nodes, vec![warning("CLUSTER-015", "a")]) {
        Advice::ReadWarnings { first, rest, .. } => (first, rest),
        other => panic!("{other:?}"),
    };
    let all = vec![ran("a", 9, 3), generated("b"), ran("c", 7, 3)];
    assert_eq!(order(all), (owned(&["a", "c"]), owned(&["b"])));
    assert_eq!(
        order(vec![ran("a", 9, 3), ran("c", 7, 3)]),
        (owned(&["a", "c"]), vec![]),
        "b isn't here"
    );
}

#[test]
fn databases_of_exchanged_names_are_exchanged_again() {
    let found = advice(
        vec![ran("a", 9, 3), ran("b", 9, 3)],
        vec![error("NODE-012", "b")],
    );
    assert_eq!(
        found,
        Advice::Exchange {
            servers: owned(&["b"])
        }
    );
}

#[test]
fn a_damaged_server_that_no_member_list_has_is_moved_away() {
    let nodes = ["a", "b", "c", "x"].map(|id| ran(id, 9, 3)).to_vec();
    assert_eq!(
        advice(nodes, vec![error("NODE-018", "x")]),
        Advice::MoveAway {
            servers: owned(&["x"])
        }
    );
}

#[test]
fn a_generated_server_beside_one_that_has_run_has_forgotten_what_it_had() {
    let nodes = vec![ran("a", 9, 5), ran("b", 9, 5), generated("c")];
    let found = advice(nodes, vec![error("NODE-018", "b")]);
    assert!(
        matches!(found, Advice::Recover { .. }),
        "c is no part of a sound quorum: {found:?}"
    );
}

/// The name of a snapshot ends with the milliseconds at which its server took it.
#[test]
fn snapshots_of_one_millisecond_are_a_copy_unless_they_are_a_plans() {
    let found = |b: &str, c: &str| {
        let [mut first, mut second] = [ran("b", 9, 2), ran("c", 9, 2)];
        first.snapshots.listed.push(snapshot(b));
        second.snapshots.listed.push(snapshot(c));
        let mut findings = Vec::new();
        identity::copies(&[first, second], &mut findings);
        findings
            .into_iter()
            .map(|it| (it.id, it.severity, it.place.node))
            .collect::<Vec<_>>()
    };
    let copy = ("CLUSTER-019", Severity::Warning, Some("c".to_owned()));
    assert_eq!(found("2-9-1700000000123", "2-9-1700000000123"), [copy]);
    assert_eq!(found("2-9-1700000000123", "2-9-1700000000124"), []);
    assert_eq!(
        found("2-9-0", "2-9-0"),
        [],
        "all servers have the snapshot of a recovery"
    );
    assert_eq!(
        found("2-9-1000000000000", "2-9-1000000000000"),
        [],
        "there was no raft in 2001"
    );
}

fn noop(index: u64, term: u64) -> Log<'static> {
    let appended_at = AppendedAt::from_unix(1_700_000_000, 0);
    Log {
        appended_at,
        ..Log::new(Index(index), Term(term), LogType::Noop, None)
    }
}

/// A log that begins at 1 can be overwritten as a whole.
#[test]
fn only_a_log_without_its_beginning_can_never_follow_another() {
    let found = |first: u64| {
        let [mut a, mut b] = [ran("a", 5, 3), ran("b", 4, 2)];
        let [mut of_a, mut of_b] = [History::default(), History::default()];
        (1..=5).for_each(|index| of_a.add(&noop(index, 3)));
        (first..=4).for_each(|index| of_b.add(&noop(index, 2)));
        a.log.first = Some((Index(1), Term(3)));
        b.log.first = Some((Index(first), Term(2)));
        let mut findings = Vec::new();
        leaders::cannot_follow(&[a, b], &[of_a, of_b], &mut findings);
        findings
            .into_iter()
            .map(|it| (it.id, it.place.first_index))
            .collect::<Vec<_>>()
    };
    assert_eq!(found(1), []);
    assert_eq!(found(2), [("CLUSTER-018", Some(2))]);
}

/// Returns the findings about a staging directory that has no journal and belongs to `owner`, or
/// else to this user.
fn findings_of_stage_without_journal(owner: Option<u32>) -> Vec<(&'static str, Severity, String)> {
    let dir = tempfile::tempdir().unwrap();
    let stage = dir.path().join(".op-conductor-init-x");
    fs::create_dir_all(stage.join("old")).unwrap();
    fs::set_permissions(&stage, Permissions::from_mode(0o700)).unwrap();
    chown(&stage, owner, None).unwrap();
    let findings = directories::interruptions(dir.path(), &Servers::find_any(dir.path()).unwrap());
    findings
        .into_iter()
        .map(|finding| (finding.id, finding.severity, finding.message))
        .collect()
}

#[test]
fn a_stage_without_its_journal_is_an_error() {
    let found = findings_of_stage_without_journal(None);
    assert!(
        matches!(found[..], [("NODE-004", Severity::Error, _)]),
        "{found:?}"
    );
}

#[test]
#[ignore = "extended: needs root"]
fn a_stage_of_another_user_is_a_warning() {
    let found = findings_of_stage_without_journal(Some(1234));
    let [("NODE-005", Severity::Warning, message)] = &found[..] else {
        panic!("{found:?}")
    };
    assert!(message.contains("1234"), "{message}");
}

/// Returns the decimal numbers in a message, in order.
fn numbers_in(message: &str) -> Vec<u64> {
    message
        .split(|character: char| !character.is_ascii_digit())
        .filter_map(|digits| digits.parse().ok())
        .collect()
}

/// 1,000 entries of a page each in 999 seconds, which are 14,745,600 bytes an hour; 17,432 are to
/// come until logs are cut off.
fn growing(id: &str) -> Node {
    let mut node = ran(id, 1000, 3);
    node.log.dated = 1000;
    node.log.times = Some((Timestamp::UNIX_EPOCH, Timestamp::new(999, 0).unwrap()));
    (node.log_store.page_count, node.log_store.free_pages) = (1000, Some(0));
    node
}

#[test]
fn servers_on_one_volume_fill_it_together_and_up_to_its_last_byte() {
    let to_come = 17_432 * 4096;
    let found = |ids: &[&str], free: u64| {
        let volume = Volume {
            device: 1,
            file_system: None,
            free,
            is_read_only: false,
            has_fast_commits: None,
        };
        let volumes = ids
            .iter()
            .map(|id| ((*id).to_owned(), volume.clone()))
            .collect();
        let mut report = report(ids.iter().map(|id| growing(id)).collect(), vec![]);
        report.preflight(&Site {
            kernel: "6.12.1".to_owned(),
            user: None,
            volumes,
        });
        report
            .findings
            .into_iter()
            .map(|it| (it.place.node, numbers_in(&it.message)))
            .collect::<Vec<_>>()
    };
    assert_eq!(found(&["a"], to_come), []);
    let one = vec![4, to_come - 1, 14_745_600, to_come];
    assert_eq!(found(&["a"], to_come - 1), [(Some("a".to_owned()), one)]);
    let both = vec![4, 2 * to_come - 1, 29_491_200, 2 * to_come];
    assert_eq!(found(&["a", "b"], 2 * to_come - 1), [(None, both)]);
}

/// A server whose log has entries of these terms from `first` on.
fn with_log(id: &str, first: u64, terms: &[u64]) -> (Node, History) {
    let (mut node, mut history) = (ran(id, 9, 9), History::default());
    for (index, term) in (first..).zip(terms) {
        history.add(&noop(index, *term));
        node.log.last = Some((Index(index), Term(*term)));
    }
    node.log.first = Some((Index(first), Term(terms[0])));
    (node, history)
}

#[test]
fn two_logs_are_one_up_to_the_last_entry_of_one_term() {
    for (a, b, expected) in [
        ((1, &[1, 1, 2, 2][..]), (1, &[1, 1, 2, 2, 3][..]), 4),
        ((1, &[1, 1, 2, 2]), (1, &[1, 1, 3, 3]), 2),
        ((1, &[1, 2, 2, 2, 2]), (1, &[1, 2, 2, 3, 3]), 3),
        ((1, &[1, 1, 2, 2]), (1, &[3, 3, 3]), 0),
        // What is before the beginning of a log was committed.
        ((1, &[1, 1, 2, 2]), (3, &[3, 3]), 2),
    ] {
        let [(a, of_a), (b, of_b)] =
            [("a", a), ("b", b)].map(|(id, (first, terms))| with_log(id, first, terms));
        assert_eq!(of_a.matched(&a, &of_b, &b), Index(expected));
        assert_eq!(of_b.matched(&b, &of_a, &a), Index(expected));
    }
}

#[test]
fn a_term_that_others_voted_in_and_the_candidate_has_forgotten_is_an_error() {
    let found = |stored: u64, directory: &Path| {
        let [mut a, mut b, mut c] = [ran("a", 9, 3), ran("b", 9, 3), ran("c", 9, 3)];
        (a.stable.current_term, a.path) = (Some(Term(stored)), directory.to_owned());
        for (voter, term) in [(&mut b, 7), (&mut c, 6)] {
            voter.stable.current_term = Some(Term(7));
            voter.stable.last_vote_term = Some(Term(term));
            voter.stable.last_vote_cand = Some(b"a.example:50050".to_vec());
        }
        let mut findings = Vec::new();
        cluster::check(
            &[a, b, c],
            &[],
            &HashSet::from(["a", "b", "c"]),
            &mut findings,
        );
        findings
            .into_iter()
            .map(|it| (it.id, it.place.node, it.message))
            .collect::<Vec<_>>()
    };
    assert_eq!(found(7, Path::new("/nowhere")), []);
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(found(6, directory.path()).len(), 1);
    let stable = File::create_new(directory.path().join(STABLE_FILE)).unwrap();
    crate::transfer::stable(Term(7), stable, 4096).unwrap();
    assert_eq!(
        found(6, directory.path()),
        [],
        "it was elected after it was read"
    );
    let [("CLUSTER-010", Some(server), message)] = &found(6, Path::new("/nowhere"))[..] else {
        panic!("expected one CLUSTER-010");
    };
    assert_eq!((server.as_str(), numbers_in(message)), ("a", vec![6, 7]));
    assert!(
        message.contains(" b ") && !message.contains(" c "),
        "only b voted in term 7: {message}"
    );
}

#[test]
fn only_servers_with_entries_can_lack_a_head_and_all_together_lack_one() {
    let with_head = |id: &str, number, hash| {
        let (mut node, hash) = (ran(id, 9, 3), Hash([hash; 32]));
        let head = Head {
            version: Version::V3,
            number,
            hash,
            parent_hash: hash,
            timestamp: 5,
        };
        node.head = Some(StoredHead {
            head,
            index: 9,
            term: 3,
            in_snapshot: false,
        });
        node
    };
    let found = |nodes: &[Node]| {
        let mut findings = Vec::new();
        heads::check(nodes, None, &mut findings);
        heads::highest_blocks(nodes, &mut findings);
        findings
            .into_iter()
            .map(|it| (it.id, it.place.node))
            .collect::<Vec<_>>()
    };
    let b = || Some("b".to_owned());
    assert_eq!(
        found(&[with_head("a", 5, 1), ran("b", 9, 3), blank("c")]),
        [("PAY-002", b())]
    );
    assert_eq!(
        found(&[ran("a", 9, 3), ran("b", 9, 3)]),
        [("PAY-002", None)]
    );
    assert_eq!(found(&[with_head("a", 5, 1), with_head("b", 5, 1)]), []);
    assert_eq!(found(&[with_head("a", 5, 1), with_head("b", 6, 2)]), []);
    assert_eq!(
        found(&[with_head("a", 5, 1), with_head("b", 5, 2)]),
        [("CLUSTER-011", b())]
    );
}

#[test]
fn the_same_of_the_cluster_is_said_once() {
    let of = |id, node: Option<&str>| {
        let finding = Finding::new(id, Severity::Warning, "made up");
        node.map_or(finding.clone(), |node| finding.in_node(node))
    };
    let mut found = vec![
        of("PAY-002", None),
        of("X", Some("a")),
        of("PAY-002", None),
        of("X", Some("a")),
    ];
    deduplicate(&mut found);
    assert_eq!(
        found,
        [of("PAY-002", None), of("X", Some("a")), of("X", Some("a"))]
    );
}

#[test]
fn state_is_as_it_was_made_only_when_all_of_it_is() {
    assert!(
        generated("a").is_untouched()
            && !blank("a").is_untouched()
            && !ran("a", 9, 3).is_untouched()
    );
    let recovered = |first: u64, dated: u64, name: &str| {
        let mut node = generated("a");
        (node.log.first, node.log.dated) = (Some((Index(first), Term(2))), dated);
        node.snapshots.listed.push(snapshot(name));
        node.is_recovered()
    };
    assert!(recovered(10, 0, "2-9-0"));
    assert!(
        !recovered(11, 0, "2-9-0")
            && !recovered(10, 1, "2-9-0")
            && !recovered(10, 0, "2-9-1717171717171")
    );
    let ends_below = |last| {
        let mut node = ran("a", last, 2);
        node.snapshots.listed.push(snapshot("2-9-1"));
        node.log_ends_below_snapshot()
    };
    assert!(ends_below(8) && !ends_below(9));
}

#[test]
fn only_what_hides_bytes_makes_a_server_unreadable() {
    let with = |id, severity| {
        let mut node = ran("a", 9, 2);
        node.findings.push(Finding::new(id, severity, ""));
        node.is_readable()
    };
    assert!(with("RAFT-015", Severity::Error) && with("BOLT-001", Severity::Warning));
    assert!(!with("BOLT-001", Severity::Error));
}

#[test]
fn for_a_named_user_only_the_owner_of_a_directory_is_no_finding() {
    let findings = ["NODE-007", "NODE-001"]
        .map(|id| Finding::new(id, Severity::Warning, ""))
        .to_vec();
    let mut report = report(Vec::new(), findings);
    let user = Some(User {
        uid: 0,
        gids: vec![0],
    });
    report.preflight(&Site {
        kernel: "6.12.1".to_owned(),
        user,
        volumes: Default::default(),
    });
    assert_eq!(
        report
            .findings
            .iter()
            .map(|finding| finding.id)
            .collect::<Vec<_>>(),
        ["NODE-001"]
    );
}

#[test]
fn each_server_of_another_cluster_is_found_once() {
    let foreign = |id: &str, members: &[&str]| {
        let mut node = ran(id, 9, 2);
        let at = node.log.first_configuration.as_mut().unwrap();
        at.configuration = Arc::new(voters(members));
        node.snapshots.listed.push(SnapshotMeta {
            configuration: voters(members),
            ..snapshot("2-9-1")
        });
        node
    };
    let nodes = [
        ran("a", 9, 2),
        ran("b", 9, 2),
        ran("c", 9, 2),
        foreign("d", &["d", "x"]),
        foreign("e", &["e", "y"]),
    ];
    let mut findings = Vec::new();
    membership::compare(
        &nodes,
        &nodes.each_ref().map(|_| History::default()),
        &mut findings,
    );
    let found: Vec<_> = findings
        .iter()
        .map(|it| (it.id, it.place.node.as_deref()))
        .collect();
    assert_eq!(
        found,
        [("CLUSTER-002", Some("d")), ("CLUSTER-002", Some("e"))]
    );
}

#[test]
fn who_cannot_start_or_knows_no_candidate_gives_no_vote() {
    let winners = |findings: Vec<Finding>, known_by_b: &[&str]| {
        let [mut a, mut b] = ["a", "b"].map(|id| ran(id, 9, 3));
        b.findings = findings;
        for (node, known) in [(&mut a, &["a", "b"][..]), (&mut b, known_by_b)] {
            node.log
                .latest_configuration
                .as_mut()
                .unwrap()
                .configuration = Arc::new(voters(known));
        }
        outlook(&[a, b], &[]).lead.candidates()
    };
    assert_eq!(winners(vec![], &["a", "b"]), ["a", "b"]);
    assert_eq!(
        winners(
            vec![error("BOLT-002", "b").in_file(STABLE_FILE)],
            &["a", "b"]
        ),
        [""; 0]
    );
    assert_eq!(
        winners(vec![], &["b", "c"]),
        ["b"],
        "c isn't here, and could vote"
    );
}

#[test]
fn raft_starts_without_the_entries_that_its_snapshot_has() {
    let starts = |index| {
        let mut node = ran("a", 12, 2);
        node.snapshots.listed.push(snapshot("2-9-1"));
        node.findings = vec![error("RAFT-002", "a").at_index(index)];
        node.start_failure().is_none()
    };
    assert_eq!([9, 10].map(starts), [true, false]);
}

/// The plan was for index 9, above all that it saw, which ended in term 2.
#[test]
fn who_has_more_than_a_recovery_was_made_of_went_on() {
    let mut recovered = ran("a", 11, 1005);
    recovered.snapshots.listed.push(SnapshotMeta {
        term: Term(1002),
        ..snapshot("1002-9-0")
    });
    let went_on = |last, term| cluster::went_on_after(&ran("b", last, term), &recovered);
    assert_eq!(
        [
            went_on(8, 2),
            went_on(9, 2),
            went_on(8, 3),
            went_on(5, 1006)
        ],
        [false, true, true, true]
    );
}

#[test]
fn a_generated_server_beside_one_that_ran_is_called_that_whichever_has_the_higher_term() {
    let [lower_term, higher_term] = [1, 2000].map(|term| {
        let mut findings = Vec::new();
        cluster::check(
            &[ran("a", 2, term), generated("b")],
            &[],
            &HashSet::from(["a", "b", "c"]),
            &mut findings,
        );
        findings
    });
    let [finding] = &lower_term[..] else {
        panic!("{lower_term:?}")
    };
    assert_eq!(
        (finding.id, finding.severity),
        ("CLUSTER-003", Severity::Error)
    );
    assert_eq!(finding.place.node.as_deref(), Some("b"));
    assert_eq!(lower_term, higher_term);
}

#[test]
fn a_generated_server_joins_a_log_that_some_have_cut_as_long_as_one_has_its_beginning() {
    let severities = |a_first, b_first| {
        let mut nodes = [ran("a", 9, 5), ran("b", 9, 5), generated("c")];
        for (node, first) in nodes.iter_mut().zip([a_first, b_first]) {
            if first > 1 {
                node.log.first = Some((Index(first), Term(5)));
                node.log.first_configuration = None;
            }
        }
        let mut findings = Vec::new();
        cluster::check(&nodes, &[], &HashSet::from(["a", "b", "c"]), &mut findings);
        findings
            .iter()
            .map(|it| (it.id, it.severity))
            .collect::<Vec<_>>()
    };
    assert_eq!(severities(1, 1), [("CLUSTER-003", Severity::Note)]);
    assert_eq!(severities(6, 1), [("CLUSTER-003", Severity::Note)]);
    assert_eq!(severities(6, 6), [("CLUSTER-003", Severity::Error)]);
}

#[test]
fn a_generated_server_that_was_removed_since_has_forgotten_nothing_that_counts() {
    let at = ConfigurationAt {
        index: Index(8),
        term: Term(5),
        configuration: Arc::new(voters(&["a", "b"])),
    };
    let mut nodes = [ran("a", 9, 5), ran("b", 9, 5), generated("c")];
    nodes[..2]
        .iter_mut()
        .for_each(|node| node.log.latest_configuration = Some(at.clone()));
    let mut findings = Vec::new();
    cluster::check(&nodes, &[], &HashSet::from(["a", "b", "c"]), &mut findings);
    membership::check(
        &nodes,
        &[History::default(), History::default(), History::default()],
        &mut findings,
    );
    let found: Vec<_> = findings.iter().map(|it| (it.id, it.severity)).collect();
    assert_eq!(found, [("CLUSTER-016", Severity::Warning)]);
}

/// An empty file has nothing to salvage, and a server without a vote can't be a witness.
#[test]
fn a_recovery_reads_servers_with_both_databases_and_salvages_what_is_damaged() {
    let lists = |file_len| {
        let (mut a, mut b) = (ran("a", 9, 3), ran("b", 9, 3));
        a.log_store.file_len = Some(file_len);
        a.findings = vec![error("BOLT-002", "a").in_file(LOG_FILE)];
        b.findings = vec![error("BOLT-002", "b").in_file(STABLE_FILE)];
        let findings = [a.findings.clone(), b.findings.clone()].concat();
        match advice(vec![a, b, ran("c", 9, 3)], findings) {
            Advice::Recover {
                damaged, readable, ..
            } => (damaged, readable),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(lists(0), (vec![], owned(&["c"])));
    assert_eq!(lists(4096), (owned(&["a"]), owned(&["c"])));
}

/// In a plan for a named leader each server ends with a term of its own, and the leader with its
/// own vote alone.
#[test]
fn servers_of_an_open_election_are_alike_and_no_copies() {
    let copies = |term| {
        let [mut first, mut second] = [generated("a"), generated("b")];
        for node in [&mut first, &mut second] {
            node.log.last = Some((Index(2), Term(term)));
            node.stable.last_vote_term = Some(Term(term));
            node.stable.last_vote_cand = Some(b"a.example:50050".to_vec());
        }
        let mut findings = Vec::new();
        identity::copies(&[first, second], &mut findings);
        findings.len()
    };
    assert_eq!([1, 4].map(copies), [0, 1]);
}

/// Nothing is left of the first log but its snapshot.
#[test]
fn logs_are_compared_with_the_end_of_a_snapshot() {
    let [mut a, b] = [ran("a", 9, 2), ran("b", 9, 1)];
    a.snapshots.listed.push(snapshot("2-9-1"));
    let mut of_b = History::default();
    (1..=9).for_each(|index| of_b.add(&noop(index, 1)));
    assert_eq!(History::default().matched(&a, &of_b, &b), Index(8));
}

/// a and c have their recovered state, which is a quorum: b is sent it.
#[test]
fn a_recovery_is_not_to_be_finished_because_something_else_is_wrong() {
    let recovered = |id| {
        let mut node = ran(id, 11, 1002);
        node.snapshots.listed.push(SnapshotMeta {
            term: Term(1002),
            ..snapshot("1002-9-0")
        });
        (node.log.first, node.log.dated) = (Some((Index(10), Term(1002))), 0);
        assert!(node.is_recovered());
        node
    };
    let advice = |found| advice(vec![recovered("a"), ran("b", 7, 2), recovered("c")], found);
    assert!(matches!(
        advice(vec![error("CLUSTER-003", "a")]),
        Advice::FinishRecovery { .. }
    ));
    assert!(!matches!(
        advice(vec![error("NODE-018", "b")]),
        Advice::FinishRecovery { .. }
    ));
}

/// A server whose log is cut off before its last entries, and which has lost the snapshots that say
/// the rest.
#[test]
fn who_lost_its_snapshots_hides_no_members() {
    let mut c = ran("c", 9, 3);
    (c.log.first_configuration, c.log.latest_configuration) = (None, None);
    let report = report(
        vec![ran("a", 9, 3), ran("b", 8, 3), c],
        vec![error("RAFT-015", "c")],
    );
    assert_eq!(
        report.members().map(|at| at.configuration.servers.clone()),
        Some(members(&["a", "b", "c"]))
    );
    assert_eq!(
        (
            report.outlook.one_lost.voters,
            report.outlook.one_lost.quorum
        ),
        (3, 2)
    );
    assert!(
        matches!(report.advice(), Advice::AddAgain { servers, .. } if servers == members(&["c"]))
    );
    // Nor has it members of its own that a file of the operator's could differ from.
    let file = MembersFile::parse(
        r#"[{"id":"a","address":"a.example:50050"},{"id":"b","address":"b.example:50050"}]"#,
    );
    let found = compare_members(&file.unwrap(), &report.nodes).unwrap();
    let found: Vec<_> = found
        .iter()
        .map(|finding| (finding.id, &finding.place.node))
        .collect();
    assert_eq!(found, [("NODE-009", &None)]);
}
