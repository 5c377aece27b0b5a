//! Situations of running clusters, small, with what `verify` must say of each: the outlook, the exit status, and what to do first.

use std::fs;
use std::path::Path;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{LogType, Suffrage};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::{Depth, Node, StateDir};
use op_conductor_init::verify::{Advice, Cause, Report};
use serde_json::{Value, json};

use crate::client::client_with;
use crate::common::command;
use crate::common::state::{cluster, run_in};
use crate::common::temp_dir;
use crate::findings::members_at;
use crate::quorum::{ABC, Cluster, block, members, members_with_suffrage, noop};

/// An answer of `verify` in `dir`: its exit status, and its JSON.
pub(crate) fn verify(dir: &Path, state: &str, flags: &[&str]) -> (i32, Value) {
    let args = [&["verify", "--state-dir", state, "--format", "json"], flags].concat();
    let (code, stdout, stderr) = run_in(dir, &args);
    (
        code,
        serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stderr}")),
    )
}

pub(crate) fn ids(report: &Value, severity: &str) -> Vec<String> {
    let found = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] == severity);
    let place = |finding: &Value| {
        finding["place"]["node"]
            .as_str()
            .map_or_else(String::new, |id| format!(" {id}"))
    };
    found
        .map(|finding| format!("{}{}", finding["id"].as_str().unwrap(), place(finding)))
        .collect()
}

/// The command of a step, also where that has a condition.
pub(crate) fn command_of(step: &Value) -> Option<&str> {
    step["command"]
        .as_str()
        .or(step["only_if"]["command"].as_str())
}

/// All steps in one text, with their commands.
pub(crate) fn steps(report: &Value) -> String {
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    let parts = steps
        .iter()
        .flat_map(|step| [step["text"].as_str(), command_of(step)]);
    parts.flatten().flat_map(|part| [part, "\n"]).collect()
}

/// Returns the library's report for `dir`, whose advice and causes are typed.
pub(crate) fn typed_report(dir: &Path) -> Report {
    op_conductor_init::verify::verify(dir, None, &()).unwrap()
}

/// Returns what each step does, whether or not it has a condition.
pub(crate) fn actions(report: &Value) -> impl Iterator<Item = &Value> {
    report["what_to_do"]["steps"]
        .as_array()
        .unwrap()
        .iter()
        .map(|step| step.get("only_if").unwrap_or(step))
}

/// Returns the commands of all steps.
pub(crate) fn commands(report: &Value) -> Vec<&str> {
    actions(report)
        .filter_map(|action| action["command"].as_str())
        .collect()
}

/// Returns the servers that each step starts.
pub(crate) fn starts(report: &Value) -> Value {
    actions(report)
        .filter_map(|action| action.get("start"))
        .cloned()
        .collect()
}

/// Returns whether the first step asks the operator to check `subject`, before any command is run.
pub(crate) fn first_step_is_a_check_of(report: &Value, subject: &str) -> bool {
    let step = report["what_to_do"]["steps"][0].as_object().unwrap();
    let text = step["text"].as_str().unwrap().replace([',', '.'], " ");
    step.len() == 1 && text.contains(&format!(" {} ", subject.replace('.', " ")))
}

/// Servers a, b and c, each with these entries.
pub(crate) fn alike(entries: &[(u64, (LogType, Vec<u8>))]) -> Cluster {
    let it = Cluster::new();
    for id in ABC {
        it.server(id, 2, ABC, entries);
    }
    it
}

/// Servers a, b and c with a head, whose last configuration has these addresses.
fn at(addresses: [&str; 3]) -> Cluster {
    let members: Vec<(&str, &str)> = ABC.iter().copied().zip(addresses).collect();
    alike(&[
        (2, (LogType::Configuration, members_at(&members))),
        (2, block(100)),
    ])
}

#[test]
fn a_member_on_loopback_among_others_lets_no_leader_stay() {
    for own in [
        "127.0.0.1:50050",
        "localhost:50050",
        "[::1]:50050",
        "0.0.0.0:50050",
        "[::]:50050",
    ] {
        let it = at([own, "10.9.0.2:50050", "10.9.0.3:50050"]);
        let (code, report) = verify(it.0.path(), ".", &[]);
        assert_eq!(
            (code, ids(&report, "error")),
            (1, vec!["CLUSTER-020 a".to_owned()]),
            "{own}"
        );
        assert_eq!(report["outlook"]["lead"]["who"], "in_turns", "{own}");
        assert!(
            steps(&report).contains("recover plan . --output plan.json --set a=HOST:PORT"),
            "{}",
            steps(&report)
        );
    }
    let on_one_machine = at(["127.0.0.1:1", "localhost:2", "[::1]:3"]);
    assert_eq!(verify(on_one_machine.0.path(), ".", &[]).0, 0);
}

#[test]
fn addresses_that_go_cannot_dial_are_told_with_what_was_meant() {
    let it = at([
        "2001:db8::1:50050",
        "http://10.9.0.2:50050",
        "seq-3.example",
    ]);
    let (code, report) = verify(it.0.path(), ".", &[]);
    let errors = ids(&report, "error");
    assert_eq!(code, 1);
    assert!(
        ["a", "b", "c"]
            .iter()
            .all(|id| errors.contains(&format!("CLUSTER-020 {id}"))),
        "{errors:?}"
    );
    assert_eq!(
        (&report["outlook"]["lead"]["who"], &report["next_leaders"]),
        (&"nobody".into(), &json!([]))
    );
    let set = "--set 'a=[2001:db8::1]:50050' --set b=10.9.0.2:50050 --set c=HOST:PORT";
    assert!(steps(&report).contains(set), "{}", steps(&report));
    // The directory of one server says it too.
    assert_eq!(verify(it.0.path(), "c", &[]).0, 1);
}

#[test]
fn ports_of_rpc_servers_are_one_warning() {
    let it = at(["10.9.0.1:8547", "10.9.0.2:8545", "10.9.0.3:9545"]);
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "warning")),
        (0, vec!["CLUSTER-021".to_owned()])
    );
}

#[test]
fn when_only_nonvoters_are_left_they_become_the_voters() {
    let it = Cluster::new();
    let all = ["a", "b", "c"].map(|id| (id, Suffrage::Voter)).into_iter();
    let all: Vec<_> = all
        .chain(["d", "e"].map(|id| (id, Suffrage::Nonvoter)))
        .collect();
    let entries = [(2, members_with_suffrage(&all)), (2, block(100))];
    it.server("d", 2, ABC, &entries)
        .server("e", 2, ABC, &entries);
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, &report["outlook"]["lead"]["who"]),
        (1, &"elsewhere".into())
    );
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    let plan = steps
        .iter()
        .filter_map(command_of)
        .find(|it| it.contains("recover plan"))
        .unwrap();
    assert!(
        plan.contains("--server-ids d,e") && plan.contains("--initial-leader "),
        "{plan}"
    );
    let words: Vec<&str> = plan.split(' ').skip(1).collect();
    let output = command::run(it.0.path(), &words);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let (code, _, stderr) = run_in(
        it.0.path(),
        &["recover", "apply", "plan.json", "--state-dir", "."],
    );
    assert_eq!(code, 0, "{stderr}");
    let (code, report) = verify(it.0.path(), ".", &[]);
    let members = report["configuration"]["servers"]
        .as_array()
        .unwrap()
        .iter();
    let members: Vec<_> = members
        .map(|it| (it["id"].as_str().unwrap(), it["suffrage"].as_str().unwrap()))
        .collect();
    assert_eq!(
        (code, members),
        (0, vec![("d", "voter"), ("e", "voter")]),
        "{report:#}"
    );
}

#[test]
fn two_removals_of_a_lost_leader_leave_nobody_who_can_win_alone() {
    let it = Cluster::new();
    it.server(
        "b",
        2,
        ABC,
        &[(2, noop()), (2, block(100)), (2, members(&["a", "b"]))],
    );
    it.server("c", 2, ABC, &[(2, noop()), (2, block(100))]);
    let (code, text, _) = run_in(it.0.path(), &["verify", "--state-dir", "."]);
    assert_eq!(code, 1, "{text}");
    assert!(text.starts_with("FAILED: "), "{text}");
    let (_, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        report["outlook"]["lead"]["needs"],
        json!([{ "id": "b", "votes": 1, "of": ["a"] }])
    );
    assert!(
        commands(&report)[0].contains("verify http://a.example:8547"),
        "{report:#}"
    );
    assert!(
        !json!(unconditional(&report))
            .to_string()
            .contains("recover"),
        "{report:#}"
    );
    assert!(steps(&report).contains("recover plan"), "{report:#}");
}

#[test]
fn a_copy_made_while_a_server_ran_is_suspected_before_the_server() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    let later = Cluster::new();
    later.server("b", 3, ABC, &[(2, noop()), (2, block(100)), (3, noop())]);
    fs::copy(
        later.0.path().join("b").join(LOG_FILE),
        it.0.path().join("b").join(LOG_FILE),
    )
    .unwrap();
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert!(
        code == 1 && first_step_is_a_check_of(&report, "b"),
        "{report:#}"
    );
    assert!(matches!(
        typed_report(it.0.path()).causes()[0],
        Cause::CopiedWhileRunning { .. }
    ));
}

#[test]
fn a_database_that_was_copied_as_text_is_copied_again() {
    let it = Cluster::new();
    it.server("a", 2, &["a"], &[(2, noop()), (2, block(100))]);
    for name in [LOG_FILE, STABLE_FILE] {
        let path = it.0.path().join("a").join(name);
        let text = fs::read(&path)
            .unwrap()
            .into_iter()
            .flat_map(|byte| match byte {
                b'\n' => vec![b'\r', b'\n'],
                byte => vec![byte],
            });
        fs::write(&path, text.collect::<Vec<u8>>()).unwrap();
    }
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert!(
        code == 1 && ids(&report, "error").contains(&"NODE-020 a".to_owned()),
        "{report:#}"
    );
    assert!(first_step_is_a_check_of(&report, "a"), "{report:#}");
    assert!(matches!(
        typed_report(it.0.path()).causes()[0],
        Cause::CopiedAsText { .. }
    ));
}

#[test]
fn a_cluster_without_a_head_crashes_at_each_snapshot_and_is_given_one() {
    let it = alike(&[(2, noop()), (2, noop())]);
    let unfinished = it.0.path().join("a/snapshots/2-3-1700000000000.tmp");
    fs::create_dir_all(&unfinished).unwrap();
    fs::write(unfinished.join("state.bin"), "").unwrap();
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "error")),
        (1, vec!["PAY-009 a".to_owned()])
    );
    assert!(
        steps(&report).contains("recover plan . --output plan.json --execution-rpc URL"),
        "{}",
        steps(&report)
    );
}

#[test]
fn a_sparse_file_is_a_warning_until_nothing_can_map_it() {
    let it = Cluster::new();
    it.server("a", 2, &["a"], &[(2, noop()), (2, block(100))]);
    let log = fs::File::options()
        .write(true)
        .open(it.0.path().join("a").join(LOG_FILE))
        .unwrap();
    // Not every file system has files of more than 16 TiB.
    log.set_len(8 << 40).unwrap();
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "warning")),
        (0, vec!["NODE-021 a".to_owned()])
    );
}

/// The old sequencer of a chain joins last.
#[test]
fn a_generated_server_is_started_as_it_is_beside_those_that_have_gone_on_from_the_same_state() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for id in ["a", "b"] {
        for (index, kind, data) in [(3, LogType::Noop, None), (4, LogType::Noop, None)] {
            crate::common::state::append(&state.join(id).join(LOG_FILE), index, 5, kind, data);
        }
        let term = 5_u64.to_be_bytes();
        for key in ["CurrentTerm", "LastVoteTerm"] {
            crate::common::state::put(
                &state.join(id).join(STABLE_FILE),
                b"conf",
                key.as_bytes(),
                &term,
            );
        }
    }
    let (code, report) = verify(dir.path(), "state", &[]);
    assert_eq!(
        (code, ids(&report, "error")),
        (0, Vec::<String>::new()),
        "{report:#}"
    );
    assert!(
        ids(&report, "note").contains(&"CLUSTER-003 c".to_owned()),
        "{report:#}"
    );
    assert!(
        actions(&report).all(|action| action.get("rpc").is_none()),
        "{report:#}"
    );
}

/// A chain was reset, or a copy ran elsewhere, and one volume is of the other run.
#[test]
fn a_volume_of_another_run_is_no_reason_to_throw_away_what_a_quorum_confirmed() {
    let now = [(2, noop()), (2, block(100)), (2, noop()), (2, noop())];
    for other in [
        &[(3, noop()), (9, block(100)), (9, noop())][..],
        &[(2, noop()), (2, block(100)), (7, noop())],
    ] {
        let it = Cluster::new();
        it.server("a", 2, ABC, &now)
            .server("b", 2, ABC, &now)
            .server("c", other[2].0, ABC, other);
        let (code, report) = verify(it.0.path(), ".", &[]);
        assert_eq!(
            (code, ids(&report, "error")),
            (1, vec!["CLUSTER-002 c".to_owned()]),
            "{report:#}"
        );
        let steps = steps(&report);
        assert!(
            steps.contains("mv ./c ./.c-old") && !steps.contains("recover plan"),
            "{steps}"
        );
    }
    // Two went on from before blocks that the third one has confirmed with one of them: each is made on the one before.
    let it = Cluster::new();
    let began = [(2, noop()), (2, block(100))];
    let again = [&began[..], &[(3, noop())]].concat();
    let first = Envelope::decode(&block(100).1).unwrap().child().unwrap();
    let more =
        [&first, &first.child().unwrap()].map(|block| (2, (LogType::Command, block.encode())));
    it.server("a", 3, ABC, &again)
        .server("b", 3, ABC, &again)
        .server("c", 2, ABC, &[&began[..], &more].concat());
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "error")),
        (1, vec!["CLUSTER-002 c".to_owned()]),
        "{report:#}"
    );
    assert!(
        steps(&report).contains("recover plan ./c --output plan.json"),
        "{}",
        steps(&report)
    );
    // Of two that were rolled back, the third has all that they have.
    let it = Cluster::new();
    it.server("a", 2, ABC, &now[..2])
        .server("b", 2, ABC, &now[..3]);
    it.server("c", 9, ABC, &[&now[..], &[(9, noop())]].concat());
    assert_eq!(
        ids(&verify(it.0.path(), ".", &[]).1, "error"),
        ["CLUSTER-010 a", "CLUSTER-014"]
    );
}

/// A leader has one block on its way when it dies.
#[test]
fn a_damaged_leader_with_one_entry_more_is_added_again() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    fs::remove_dir_all(it.0.path().join("a")).unwrap();
    it.server(
        "a",
        2,
        ABC,
        &[(2, noop()), (2, block(100)), (2, block(101))],
    );
    fs::write(it.0.path().join("a").join(STABLE_FILE), "").unwrap();
    let steps = steps(&verify(it.0.path(), ".", &[]).1);
    assert!(
        steps.contains("mv ./a ./.a-old") && !steps.contains("recover plan"),
        "{steps}"
    );
}

#[test]
fn a_directory_without_a_members_name_may_be_that_of_the_member_without_one() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    for name in ["seq-3", "c.old"] {
        fs::rename(it.0.path().join("c"), it.0.path().join(name)).unwrap();
        let (code, report) = verify(it.0.path(), ".", &[]);
        let steps = steps(&report);
        assert!(
            code == 0 && steps.contains(&format!("mv ./{name} ./c\n")),
            "{steps}"
        );
        assert!(!steps.contains("conductor_removeServer"), "{steps}");
        fs::rename(it.0.path().join(name), it.0.path().join("c")).unwrap();
    }
    it.blank("d", 0);
    let (code, report) = verify(it.0.path(), ".", &[]);
    let steps = report["what_to_do"]["steps"].to_string();
    assert!(
        code == 0 && steps.contains("conductor_addServerAsVoter") && !steps.contains("mv ./d"),
        "{steps}"
    );
}

#[test]
fn servers_that_a_recovery_left_out_are_moved_away() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    let plan = [
        "recover",
        "plan",
        ".",
        "--output",
        "plan.json",
        "--initial-leader",
        "a",
        "--remove",
        "b",
        "--remove",
        "c",
    ];
    let (code, _, stderr) = run_in(it.0.path(), &plan);
    assert_eq!(code, 0, "{stderr}");
    let (code, _, stderr) = run_in(
        it.0.path(),
        &[
            "recover",
            "apply",
            "plan.json",
            "--state-dir",
            ".",
            "--only",
            "a",
        ],
    );
    assert_eq!(code, 0, "{stderr}");
    let (code, report) = verify(it.0.path(), ".", &[]);
    let steps = steps(&report);
    assert!(
        code == 1 && steps.contains("mv ./b ./.b-old") && steps.contains("mv ./c ./.c-old"),
        "{steps}"
    );
    assert!(!steps.contains("recover "), "{steps}");
}

/// Others may have started, and have led, in between.
#[test]
fn a_recovered_server_is_started_last_as_it_is() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    assert_eq!(
        run_in(
            it.0.path(),
            &["recover", "plan", ".", "--output", "plan.json"]
        )
        .0,
        0
    );
    assert_eq!(
        run_in(
            it.0.path(),
            &["recover", "apply", "plan.json", "--state-dir", "."]
        )
        .0,
        0
    );
    for id in ["a", "b"] {
        let log = it.0.path().join(id).join(LOG_FILE);
        let dir = StateDir::new(it.0.path().join(id));
        let first = Node::look(&dir, Depth::Content)
            .unwrap()
            .log
            .first
            .unwrap()
            .0
            .0;
        // A leader writes over what comes after the first entry.
        for index in first + 1..first + 3 {
            crate::common::state::append(&log, index, 2_000, LogType::Noop, None);
        }
        for key in ["CurrentTerm", "LastVoteTerm"] {
            let stable = it.0.path().join(id).join(STABLE_FILE);
            crate::common::state::put(&stable, b"conf", key.as_bytes(), &2_000_u64.to_be_bytes());
        }
    }
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!((code, ids(&report, "error")), (0, Vec::new()), "{report:#}");
    assert!(
        ids(&report, "note").contains(&"CLUSTER-003 c".to_owned()),
        "{report:#}"
    );
}

/// The leader runs on its own machine, and the new server has got nothing yet.
#[test]
fn a_server_that_was_added_a_moment_ago_stops_nobody() {
    let it = Cluster::new();
    let entries = [
        (2, noop()),
        (2, members(&["a", "b", "c", "d"])),
        (2, block(100)),
    ];
    it.server("b", 2, ABC, &entries)
        .server("c", 2, ABC, &entries)
        .blank("d", 2);
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!((code, ids(&report, "error")), (0, Vec::new()), "{report:#}");
    assert!(matches!(
        typed_report(it.0.path()).advice(),
        Advice::LookAtOthers { .. }
    ));
    assert!(unconditional(&report).is_empty(), "{report:#}");
}

/// It had appended its own removal when all stopped.
#[test]
fn a_server_whose_removal_only_it_has_keeps_its_directory() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    fs::remove_dir_all(it.0.path().join("a")).unwrap();
    it.server(
        "a",
        2,
        ABC,
        &[(2, noop()), (2, block(100)), (2, members(&["b", "c"]))],
    );
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert!(
        code == 0 && !steps(&report).contains("mv ./a"),
        "{}",
        steps(&report)
    );
}

/// Each machine has its own directory, and people collect copies of them.
#[test]
fn copies_from_several_machines_are_one_cluster() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    for id in ["a", "b"] {
        fs::create_dir(it.0.path().join(format!("from-{id}"))).unwrap();
        fs::rename(
            it.0.path().join(id),
            it.0.path().join(format!("from-{id}/{id}")),
        )
        .unwrap();
    }
    let (code, report) = verify(
        it.0.path(),
        "from-a",
        &["--state-dir", "from-b/b", "--state-dir", "c"],
    );
    assert_eq!(
        (code, report["nodes"].as_array().unwrap().len()),
        (0, 3),
        "{report:#}"
    );
    assert_eq!(report["outlook"]["good"], true, "{report:#}");
    let (code, _, stderr) = run_in(
        it.0.path(),
        &["verify", "--state-dir", "from-a", "--state-dir", "from-a/a"],
    );
    assert!(
        code == 2 && stderr.matches("from-a/a").count() == 2,
        "{stderr}"
    );
}

#[test]
fn a_healthy_server_alone_on_its_machine_is_told_in_fifteen_lines() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    let storage = it.0.path().join("storage");
    fs::create_dir(&storage).unwrap();
    fs::rename(it.0.path().join("b"), storage.join("b")).unwrap();
    for path in ["a", "storage", "storage/b"] {
        let (code, text, _) = run_in(it.0.path(), &["verify", "--state-dir", path]);
        assert_eq!(code, 0, "{text}");
        assert!(text.lines().count() <= 15, "{text}");
        assert!(
            text.starts_with("OK: ") && !text.contains("recover plan"),
            "{text}"
        );
    }
}

#[test]
fn a_cluster_of_one_is_told_in_as_few_lines_and_recovered_by_its_id() {
    let it = Cluster::new();
    it.server("a", 2, &["a"], &[(2, noop()), (2, block(100))]);
    let (code, text, _) = run_in(it.0.path(), &["verify", "--state-dir", "a"]);
    assert!(code == 0 && text.lines().count() <= 15, "{text}");
    fs::write(it.0.path().join("a").join(STABLE_FILE), "").unwrap();
    let commands = follow(it.0.path(), &verify(it.0.path(), "a", &[]).1, "recover ");
    assert!(
        commands
            .last()
            .unwrap()
            .ends_with(" --state-dir a --only a"),
        "{commands:?}"
    );
}

/// The commands of the steps that begin with these words, run one after the other: all succeed.
fn follow(dir: &Path, report: &Value, beginning: &str) -> Vec<String> {
    let steps = report["what_to_do"]["steps"].as_array().unwrap().iter();
    let commands = steps
        .filter_map(command_of)
        .filter_map(|it| it.strip_prefix("op-conductor-init "));
    let commands: Vec<String> = commands
        .filter(|it| it.starts_with(beginning))
        .map(str::to_owned)
        .collect();
    for command in &commands {
        let output = command::run(dir, &command.split(' ').collect::<Vec<_>>());
        assert_eq!(
            output.status.code(),
            Some(0),
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    commands
}

/// c's machine died, and d was added before c was removed, and never answered.
#[test]
fn a_recovery_goes_on_without_members_that_are_gone_when_no_quorum_is_here() {
    let it = Cluster::new();
    for id in ["a", "b"] {
        it.server(
            id,
            2,
            ABC,
            &[
                (2, noop()),
                (2, block(100)),
                (2, members(&["a", "b", "c", "d"])),
            ],
        );
    }
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(code, 1, "{report:#}");
    let followed = follow(it.0.path(), &report, "recover ");
    assert!(
        followed.len() == 2 && followed[0].contains(" --remove c,d"),
        "{followed:?}"
    );
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, &report["outlook"]["lead"]["who"]),
        (0, &"one".into()),
        "{report:#}"
    );
    // With a quorum here, a member that is gone keeps its place.
    let it = alike(&[(2, noop())]);
    fs::remove_dir_all(it.0.path().join("c")).unwrap();
    fs::write(it.0.path().join("b").join(LOG_FILE), "").unwrap();
    let (_, report) = verify(it.0.path(), ".", &[]);
    assert!(
        steps(&report).contains("recover plan") && !steps(&report).contains("--remove"),
        "{}",
        steps(&report)
    );
    // Alone on its machine, a sound server says what to do when the others are lost.
    let it = alike(&[(2, noop()), (2, block(100))]);
    let (_, alone) = verify(it.0.path(), "a", &[]);
    assert_eq!(
        commands(&alone),
        ["op-conductor-init recover plan a --output plan.json --remove b,c"]
    );
    assert!(unconditional(&alone).is_empty(), "{alone:#}");
}

/// c was down when a, the leader, removed it and added d. Then a's machine was lost.
#[test]
fn who_was_removed_gets_no_vote_of_a_member_that_knows_it() {
    let it = Cluster::new();
    let change = |last: &[&str]| {
        vec![
            (2, noop()),
            (2, noop()),
            (2, members(&["a", "b"])),
            (2, members(last)),
            (2, noop()),
        ]
    };
    it.server("b", 2, ABC, &change(&["a", "b", "d"])).server(
        "d",
        2,
        ABC,
        &change(&["a", "b", "d"]),
    );
    it.server("c", 2, ABC, &[(2, noop())]);
    assert_eq!(
        verify(it.0.path(), ".", &[]).1["next_leaders"],
        json!(["b", "d"])
    );
}

/// c was down when a, the leader, made d a voter, and c none. Then a and b went away.
#[test]
fn a_committed_change_is_known_to_the_voters_that_it_needed() {
    let it = Cluster::new();
    let demoted = [
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Nonvoter),
        ("d", Suffrage::Voter),
    ];
    let change = [
        (2, noop()),
        (2, noop()),
        (2, members(&["a", "b", "c", "d"])),
        (2, members_with_suffrage(&demoted)),
    ];
    it.server("c", 2, ABC, &[(2, noop())])
        .server("d", 2, ABC, &change);
    let (_, report) = verify(it.0.path(), ".", &[]);
    let needs = json!([{ "id": "d", "votes": 1, "of": ["a", "b"] }]);
    assert_eq!(report["outlook"]["lead"]["needs"], needs, "{report:#}");
}

#[test]
fn a_backup_that_was_restored_with_new_names_on_some_servers_is_restored_on_all() {
    let ids = [
        "--rename-server",
        "a=x",
        "--rename-server",
        "b=y",
        "--rename-server",
        "c=z",
    ];
    let addresses =
        "a.example:50050=10.9.0.1:1,b.example:50050=10.9.0.2:1,c.example:50050=10.9.0.3:1";
    for (names, said) in [
        (&ids[..], "--rename-server"),
        (&["--rename-address", addresses], "--rename-address"),
    ] {
        let (it, place) = (alike(&[(2, noop()), (2, block(100))]), temp_dir());
        let (old, new, backup) = (
            it.0.path(),
            place.path().join("new"),
            place.path().join("backup"),
        );
        let (new, backup) = (new.to_str().unwrap(), backup.to_str().unwrap());
        assert_eq!(
            run_in(old, &["backup", "--state-dir", ".", "--backup-dir", backup]).0,
            0
        );
        let backup = fs::read_dir(backup)
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path();
        let flags = [
            "restore",
            "--force",
            "--backup-dir",
            backup.to_str().unwrap(),
            "--state-dir",
            new,
        ];
        let (code, _, stderr) = run_in(old, &[&flags[..], names].concat());
        assert_eq!(code, 0, "{stderr}");
        // The third server was forgotten.
        let forgotten = fs::read_dir(new)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.is_dir())
            .max();
        fs::remove_dir_all(forgotten.unwrap()).unwrap();
        fs::rename(old.join("c"), Path::new(new).join("c")).unwrap();
        let (code, report) = verify(old, new, &[]);
        assert!(code == 1 && steps(&report).contains(said), "{report:#}");
        assert_eq!(steps(&report).matches("--rename-").count(), 1, "{report:#}");
        assert!(
            !report["next_leaders"]
                .as_array()
                .unwrap()
                .contains(&"c".into())
                || names != ids,
            "{report:#}"
        );
    }
}

#[test]
fn of_two_members_with_one_address_it_is_asked_which_is_there() {
    let it = at([
        "[::ffff:10.9.0.3]:50050",
        "10.9.0.2:50050",
        "10.9.0.3:50050",
    ]);
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "error")),
        (1, vec!["CLUSTER-020".to_owned()])
    );
    assert!(
        first_step_is_a_check_of(&report, "10.9.0.3:50050"),
        "{report:#}"
    );
    let calls: Vec<&Value> = actions(&report)
        .filter(|action| action.get("rpc").is_some())
        .collect();
    assert_eq!(calls.len(), 2, "{report:#}");
    for (call, (stays, moves)) in calls.into_iter().zip([("c ", "a"), ("a ", "c")]) {
        assert!(
            call["condition"].as_str().unwrap().starts_with(stays),
            "{call}"
        );
        assert_eq!(call["rpc"]["params"], json!([moves, "HOST:PORT", 0]));
    }
}

#[test]
fn servers_that_each_bootstrapped_themselves_are_as_many_clusters() {
    let it = Cluster::new();
    for id in ABC {
        it.server(id, 2, &[id], &[(2, noop())]);
    }
    let (_, report) = verify(it.0.path(), ".", &[]);
    assert!(matches!(
        typed_report(it.0.path()).advice(),
        Advice::Separate { .. }
    ));
    assert_eq!(starts(&report), json!([["a"], ["b"], ["c"]]));
    let steps = steps(&report);
    assert!(
        steps.contains("mv ./b ./.b-old\n") && steps.contains("mv ./c ./.c-old\n"),
        "{steps}"
    );
    assert!(
        !steps.contains("mv ./a") && unconditional(&report).is_empty(),
        "{steps}"
    );
}

/// a, b and e were the quorum; c and d are behind, and e isn't here.
#[test]
fn two_servers_with_all_entries_are_both_named() {
    let it = Cluster::new();
    let all = &["a", "b", "c", "d", "e"];
    for (id, count) in [("a", 5), ("b", 5), ("c", 1), ("d", 1)] {
        it.server(id, 2, all, &vec![(2, noop()); count]);
    }
    let (_, report) = verify(it.0.path(), ".", &[]);
    insta::assert_snapshot!(steps(&report));
    // One of them can be lost.
    assert_eq!(report["outlook"]["one_lost"]["only_on"], Value::Null);
    let (_, text, _) = run_in(it.0.path(), &["verify", "--state-dir", "."]);
    assert!(
        text.starts_with("INCOMPLETE: ") && text.contains("warning[CLUSTER-015]"),
        "{text}"
    );
}

#[test]
fn copies_with_one_name_get_the_ids_of_their_servers() {
    let it = alike(&[(2, noop())]);
    let machines = ["a", "b", "c"].map(|id| format!("from-{id}"));
    for (id, machine) in ABC.iter().zip(&machines) {
        fs::create_dir(it.0.path().join(machine)).unwrap();
        fs::rename(it.0.path().join(id), it.0.path().join(machine).join("raft")).unwrap();
    }
    let (code, _, stderr) = run_in(
        it.0.path(),
        &[
            "verify",
            "--state-dir",
            "from-a/raft",
            "--state-dir",
            "from-b/raft",
        ],
    );
    assert!(
        code == 2 && stderr.contains("from-b/raft") && stderr.contains("a, b, c"),
        "{stderr}"
    );
}

#[test]
fn one_that_is_absent_is_one_and_all_with_the_newest_log_have_it() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    fs::write(it.0.path().join("c").join(STABLE_FILE), "").unwrap();
    fs::remove_dir_all(it.0.path().join("a")).unwrap();
    let (_, report) = verify(it.0.path(), ".", &[]);
    insta::assert_snapshot!(format!(
        "{}\n{}",
        report["what_to_do"]["situation"],
        steps(&report)
    ));
    let it = Cluster::new();
    for id in ["a", "b", "c", "d"] {
        it.server(
            id,
            2,
            &["a", "b", "c", "d"],
            &[(2, noop()), (2, block(100))],
        );
    }
    for id in ["c", "d"] {
        fs::write(it.0.path().join(id).join(STABLE_FILE), "").unwrap();
    }
    let (_, report) = verify(it.0.path(), ".", &[]);
    insta::assert_snapshot!(report["what_to_do"]["situation"].as_str().unwrap());
}

/// The commands and calls of all steps that have no condition.
fn unconditional(report: &Value) -> Vec<&Value> {
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    steps
        .iter()
        .flat_map(|step| [&step["command"], &step["rpc"], &step["start"]])
        .filter(|it| !it.is_null())
        .collect()
}

/// A program that follows the keys alone would remove c, which runs.
#[test]
fn no_call_that_depends_on_something_is_where_programs_find_it() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    let (_, sound) = verify(it.0.path(), ".", &[]);
    assert!(
        !sound["what_to_do"].to_string().contains("only_if"),
        "{sound:#}"
    );
    let (_, alone) = verify(it.0.path(), "a", &[]);
    assert!(unconditional(&alone).is_empty(), "{alone:#}");
    fs::remove_dir_all(it.0.path().join("c")).unwrap();
    let (_, report) = verify(it.0.path(), ".", &[]);
    assert!(unconditional(&report).is_empty(), "{report:#}");
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    let remove = steps
        .iter()
        .find(|step| step["only_if"]["rpc"]["method"] == "conductor_removeServer")
        .unwrap();
    assert!(
        remove["only_if"]["condition"]
            .as_str()
            .unwrap()
            .contains(" c "),
        "{remove}"
    );
}

/// Each began a cluster of its own by --raft.bootstrap=true, and a added the others.
#[test]
fn servers_that_were_all_bootstrapped_and_joined_are_one_cluster() {
    let joined = [
        (2, noop()),
        (2, members(&["a", "b"])),
        (2, members(ABC)),
        (2, block(100)),
    ];
    let it = Cluster::new();
    ABC.iter()
        .for_each(|id| _ = it.server(id, 2, &[id], &joined));
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!((code, &report["findings"]), (0, &json!([])), "{report:#}");
    assert_eq!(run_in(it.0.path(), &["recover", "plan", "."]).0, 0);
    // With other entries since, they are two clusters all the same.
    let apart = Cluster::new();
    let more = |last| [&joined[..], &[(2, last)]].concat();
    apart
        .server("a", 2, &["a"], &more(noop()))
        .server("b", 2, &["b"], &more(noop()))
        .server("c", 2, &["c"], &more(block(100)));
    let (code, report) = verify(apart.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "error")),
        (1, vec!["CLUSTER-001 c".to_owned()]),
        "{report:#}"
    );
}

/// After a restart b had the address of a, and c that of b: each voted for itself.
#[test]
fn votes_of_servers_with_each_others_addresses_prove_nothing() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    let vote = |id: &str, address: &str| {
        let stable = it.0.path().join(id).join(STABLE_FILE);
        for key in ["CurrentTerm", "LastVoteTerm"] {
            crate::common::state::put(&stable, b"conf", key.as_bytes(), &10_u64.to_be_bytes());
        }
        crate::common::state::put(&stable, b"conf", b"LastVoteCand", address.as_bytes());
    };
    vote("b", "a.example:50050");
    vote("c", "b.example:50050");
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "error")),
        (
            1,
            vec!["CLUSTER-020 a".to_owned(), "CLUSTER-020 b".to_owned()]
        )
    );
    assert!(unconditional(&report).is_empty(), "{report:#}");
    insta::assert_snapshot!(steps(&report));
    assert_eq!(run_in(it.0.path(), &["recover", "plan", "."]).0, 0);
    // Where both voted for a, that may have asked them.
    vote("c", "a.example:50050");
    assert_eq!(
        ids(&verify(it.0.path(), ".", &[]).1, "error"),
        ["CLUSTER-010 a"]
    );
    let (code, stdout, _) = run_in(it.0.path(), &["recover", "plan", "."]);
    assert!(code == 1 && stdout.contains("RECOVER-004"), "{stdout}");
}

/// A container's name was the id, and is another one after each start.
#[test]
fn ids_under_which_one_server_began_anew_are_told_as_one_server() {
    let it = Cluster::new();
    for (id, last) in [("3fa8", 101), ("70be", 103)] {
        let own = members_at(&[(id, "172.18.0.5:50050")]);
        it.server(
            id,
            2,
            &[id],
            &[(2, (LogType::Configuration, own)), (2, block(last))],
        );
    }
    let steps = steps(&verify(it.0.path(), ".", &[]).1);
    assert!(
        steps
            .lines()
            .next()
            .unwrap()
            .contains("--raft.server.id=70be"),
        "{steps}"
    );
}

#[test]
fn an_empty_directory_beside_the_state_of_nearly_its_name_is_another_id() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    for other in ["A", "\"a\"", "a\n"] {
        it.blank(other, 0);
        let (code, report) = verify(it.0.path(), ".", &[]);
        assert_eq!((code, ids(&report, "error").len()), (1, 1), "{report:#}");
        let steps = steps(&report);
        assert!(
            steps.contains("--raft.server.id=a,") && !steps.contains("conductor_addServer"),
            "{steps}"
        );
        fs::remove_dir_all(it.0.path().join(other)).unwrap();
    }
}

/// Two clusters have a member at one address, and the other leader's entries came first.
#[test]
fn entries_of_another_leader_in_the_middle_of_a_log_have_their_cause_removed_first() {
    let it = Cluster::new();
    let log = |third| {
        [
            (2, noop()),
            (2, block(100)),
            (2, block(third)),
            (2, block(102)),
        ]
    };
    it.server("a", 2, ABC, &log(101))
        .server("b", 2, ABC, &log(101))
        .server("c", 2, ABC, &log(90));
    let (_, report) = verify(it.0.path(), ".", &[]);
    assert!(first_step_is_a_check_of(&report, "c"), "{report:#}");
    assert!(matches!(
        typed_report(it.0.path()).causes()[0],
        Cause::WrittenByOthers { .. }
    ));
}

#[test]
fn state_below_mounted_volumes_is_named() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    for id in ABC {
        fs::create_dir_all(it.0.path().join(format!("volumes/{id}/raft"))).unwrap();
        fs::rename(
            it.0.path().join(id),
            it.0.path().join(format!("volumes/{id}/raft/{id}")),
        )
        .unwrap();
    }
    let (code, _, stderr) = run_in(it.0.path(), &["verify", "volumes"]);
    let command =
        "verify --state-dir volumes/a/raft --state-dir volumes/b/raft --state-dir volumes/c/raft";
    assert!(code == 2 && stderr.contains(command), "{stderr}");
}

/// Templates and shells leave more in an id than was meant.
#[test]
fn members_whose_ids_nobody_would_choose_can_be_named() {
    let odd = ["\"n1\"", "n 2", "seq-$(N)"];
    let it = Cluster::new();
    let all = members_at(&[
        (odd[0], "10.9.0.1:50050"),
        (odd[1], "10.9.0.2:50050"),
        (odd[2], "10.9.0.3:50050"),
    ]);
    for id in odd {
        it.server(
            id,
            2,
            &odd,
            &[(2, (LogType::Configuration, all.clone())), (2, block(100))],
        );
    }
    for id in odd {
        // A comma makes one id of what has blanks.
        let (code, _, stderr) = run_in(
            it.0.path(),
            &["recover", "plan", ".", "--remove", &format!("{id},")],
        );
        assert_eq!(code, 0, "{id}: {stderr}");
    }
}

/// Runs the commands of all steps in a shell.
fn paste(dir: &Path, report: &Value) {
    let program = format!("{} ", env!("CARGO_BIN_EXE_op-conductor-init"));
    for command in report["what_to_do"]["steps"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(command_of)
    {
        let command = command.replace("op-conductor-init ", &program);
        let output = std::process::Command::new("sh")
            .args(["-c", &command])
            .current_dir(dir)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{command}: {}",
            command::shown(&output)
        );
    }
}

/// `scp -r` into a directory that was there already; op-conductor may have been started since.
#[test]
fn state_that_is_one_level_too_deep_is_moved_up() {
    for was_started in [false, true] {
        let it = alike(&[(2, noop()), (2, block(100))]);
        let of = |path: &str| it.0.path().join(path);
        fs::rename(of("a"), of("copy")).unwrap();
        if was_started {
            it.blank("a", 0);
        } else {
            fs::create_dir(of("a")).unwrap();
        }
        fs::rename(of("copy"), of("a/a")).unwrap();
        let (_, report) = verify(it.0.path(), ".", &[]);
        assert!(matches!(
            typed_report(it.0.path()).advice(),
            Advice::Mend {
                finding: "NODE-023",
                ..
            }
        ));
        paste(it.0.path(), &report);
        assert_eq!(verify(it.0.path(), ".", &[]).1["findings"], json!([]));
    }
}

/// Somebody made room by deleting the largest file of each server.
#[test]
fn without_any_log_all_are_generated_on_the_block_of_a_client() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    ABC.iter()
        .for_each(|id| fs::remove_file(state.join(id).join(LOG_FILE)).unwrap());
    let (_, mut report) = verify(dir.path(), "state", &[]);
    let url = client_with(vec![
        serde_json::from_str(include_str!("../vectors/payload/v3.block.json")).unwrap(),
    ]);
    report = serde_json::from_str(&report.to_string().replace("rpc URL", &format!("rpc {url}")))
        .unwrap();
    assert!(!steps(&report).contains("--force"), "{}", steps(&report));
    paste(dir.path(), &report);
    let (code, report) = verify(dir.path(), "state", &[]);
    assert_eq!(
        (code, &report["outlook"]["good"]),
        (0, &Value::Bool(true)),
        "{report:#}"
    );
}

#[test]
fn clients_that_are_behind_on_the_same_chain_get_the_blocks_of_the_log() {
    let first = Envelope::decode(include_bytes!("../vectors/payload/v4.ssz")).unwrap();
    let blocks = std::iter::successors(Some(first), |block| block.child().ok()).take(4);
    let it = alike(
        &blocks
            .map(|block| (2, (LogType::Command, block.encode())))
            .collect::<Vec<_>>(),
    );
    let said = |latest: &str| {
        let url = client_with(vec![serde_json::from_str(latest).unwrap()]);
        verify(it.0.path(), ".", &["--execution-rpc", &url]).1
    };
    let behind = said(include_str!("../vectors/payload/v4.block.json"));
    assert!(
        commands(&behind)[0].contains("--block 102.. ") && unconditional(&behind).is_empty(),
        "{behind:#}"
    );
    // At another block 101, op-node drops what follows that of the log.
    let apart = said(include_str!("../vectors/payload/v4-3-txs.block.json"));
    assert!(
        unconditional(&apart)[0]
            .as_str()
            .unwrap()
            .contains("recover plan"),
        "{apart:#}"
    );
    assert!(!steps(&apart).contains("--block"), "{apart:#}");
}

/// An older copy was put over all directories, and the newer snapshots stayed.
#[test]
fn databases_that_are_older_than_all_snapshots_are_compared_with_a_client_first() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    ABC.iter().for_each(|id| it.snapshot(id, 9, 2, 1, ABC));
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, ids(&report, "error")),
        (1, vec!["CLUSTER-014".to_owned()])
    );
    assert!(
        first_step_is_a_check_of(&report, "--execution-rpc"),
        "{report:#}"
    );
    assert!(matches!(
        typed_report(it.0.path()).causes()[0],
        Cause::OlderThanSnapshots { .. }
    ));
}

/// a3 is gone, was never removed, and a server of another cluster got its address.
#[test]
fn a_member_at_the_address_of_another_clusters_is_removed_first() {
    let it = Cluster::new();
    for (ids, hosts, here) in [
        (["a1", "a2", "a3"], [1, 2, 3], 2),
        (["b3", "b4", "b5"], [3, 4, 5], 3),
    ] {
        let addresses = hosts.map(|host| format!("10.9.0.{host}:50050"));
        let all = members_at(&[0, 1, 2].map(|at| (ids[at], addresses[at].as_str())));
        let entries = [
            (2, (LogType::Configuration, all)),
            (2, if here == 3 { block(100) } else { noop() }),
        ];
        ids[..here]
            .iter()
            .for_each(|id| _ = it.server(id, 2, &ids, &entries));
    }
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert!(
        code == 1 && ids(&report, "error").contains(&"CLUSTER-026".to_owned()),
        "{report:#}"
    );
    assert!(
        ["b3", "a3", "10.9.0.3:50050"]
            .iter()
            .all(|name| first_step_is_a_check_of(&report, name)),
        "{report:#}"
    );
}

#[test]
fn an_empty_directory_has_the_calls_that_add_its_server_again() {
    let cluster = Cluster::new();
    cluster.server("n1", 2, &["n1", "n2", "n3"], &[]);
    fs::create_dir(cluster.0.path().join("n2")).unwrap();
    let (code, _, stderr) = run_in(cluster.0.path(), &["verify", "n2"]);
    let at = |words| stderr.find(words).unwrap_or_else(|| panic!("{stderr}"));
    assert!(
        code == 2 && at("Only if ") < at("conductor_removeServer"),
        "{stderr}"
    );
    assert!(at("[\"n2\",0]") < at("--raft.bootstrap=false"), "{stderr}");
}

#[test]
fn names_from_kubernetes_fit_80_columns() {
    let it = Cluster::new();
    let names = [0, 1, 2].map(|pod| format!("op-conductor-sequencer-{pod}"));
    let addresses = names
        .each_ref()
        .map(|id| format!("{id}.op-conductor.optimism.svc.cluster.local:50050"));
    let (ids, all) = (
        names.each_ref().map(String::as_str),
        [0, 1, 2].map(|at| (&*names[at], &*addresses[at])),
    );
    let entries = [
        (2, (LogType::Configuration, members_at(&all))),
        (2, block(100)),
    ];
    ids.iter()
        .for_each(|id| _ = it.server(id, 2, &ids, &entries));
    fs::write(it.0.path().join(ids[1]).join(STABLE_FILE), "").unwrap();
    let (_, text, _) = run_in(it.0.path(), &["verify", ".", "--verbose"]);
    assert!(
        text.lines().all(|line| line.len() <= 80) && addresses.iter().all(|it| text.contains(it)),
        "{text}"
    );
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn who_has_the_databases_is_named_and_keeps_another_from_starting() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    // The lock goes with the open file, which only the other process has then.
    let file = fs::File::open(it.0.path().join("a").join(LOG_FILE)).unwrap();
    file.lock().unwrap();
    let mut holder = std::process::Command::new("sleep")
        .arg("100")
        .stdin(file)
        .spawn()
        .unwrap();
    let (text, (_, report)) = (
        run_in(it.0.path(), &["verify", "a"]).1,
        verify(it.0.path(), "a", &["--preflight"]),
    );
    holder.kill().and_then(|()| holder.wait()).unwrap();
    assert!(
        text.lines()
            .take(3)
            .any(|line| line.contains(&format!("process {}", holder.id()))),
        "{text}"
    );
    assert!(
        ids(&report, "warning").contains(&"NODE-032".to_owned()),
        "{report:#}"
    );
}

/// The answers of `verify` with these flags for server a on a volume without room: of a copy, and where a service uses it. It has namespaces of
/// its own, without a network.
fn on_full_volume(it: &Cluster, flags: &str) -> [Value; 2] {
    let start = "argv[]=x --raft.server.id=a --raft.storage.dir=$PWD/full";
    let script = format!(
        r#"mkdir full bin && mount -t tmpfs -o size=20m none full && cp -a a full/ && ! cat /dev/zero >full/.rest &&
        "$0" verify full/a --format json {flags} >copy.json &&
        printf '#!/bin/sh\ncat unit' >bin/systemctl && chmod +x bin/systemctl &&
        printf "Id=op-conductor.service\nLoadState=loaded\nExecStart={{ {start} ; }}" >unit &&
        PATH=$PWD/bin:$PATH "$0" verify full/a --format json {flags} >own.json"#
    );
    let mut command = std::process::Command::new("unshare");
    command.args([
        "--map-root-user",
        "--mount",
        "--net",
        "sh",
        "-c",
        &script,
        env!("CARGO_BIN_EXE_op-conductor-init"),
    ]);
    let shown = command::shown(&command.current_dir(it.0.path()).output().unwrap());
    let read = |name| {
        serde_json::from_slice(&fs::read(it.0.path().join(name)).expect(&shown)).expect(&shown)
    };
    ["copy.json", "own.json"].map(read)
}

#[test]
#[ignore = "extended: needs unshare and a mount namespace"]
fn a_full_volume_is_an_error_where_a_service_uses_it_and_a_note_for_a_copy() {
    let [copy, own] = on_full_volume(&alike(&[(2, noop()), (2, block(100))]), "");
    assert!(
        ids(&copy, "note").contains(&"NODE-033 a".to_owned()),
        "{copy:#}"
    );
    assert!(
        copy["what_to_do"]["steps"][0]["only_if"]["condition"].is_string(),
        "{copy:#}"
    );
    assert_eq!(ids(&own, "error"), ["NODE-015 a"]);
    assert!(first_step_is_a_check_of(&own, "volume"), "{own:#}");
}

#[test]
#[ignore = "extended: needs unshare and a mount namespace"]
fn a_volume_that_is_full_of_free_pages_has_room_and_gets_more() {
    let it = alike(&[(2, noop()), (2, block(100))]);
    for data in [Some(&vec![7; 3 << 20][..]), None, None] {
        crate::common::state::append(
            &it.0.path().join("a").join(LOG_FILE),
            4,
            2,
            LogType::Noop,
            data,
        );
    }
    let [_, own] = on_full_volume(&it, "--preflight");
    assert_eq!(ids(&own, "error"), [""; 0]);
    assert!(
        steps(&own).contains("compact --state-dir full/a --output-dir OTHER-DISK && cp "),
        "{own:#}"
    );
}

/// Staging was restored from an older backup of production, and one of its directories got beside production's.
#[test]
fn a_quorum_that_went_on_is_not_restored_because_of_one_directory_of_staging() {
    let (old, it) = (
        alike(&[(2, noop()), (2, block(100))]),
        alike(&[(2, noop()), (2, block(100)), (2, noop())]),
    );
    let addresses =
        "a.example:50050=10.9.0.1:1,b.example:50050=10.9.0.2:1,c.example:50050=10.9.0.3:1";
    let place = temp_dir();
    assert_eq!(
        run_in(
            place.path(),
            &["backup", old.0.path().to_str().unwrap(), "backups"]
        )
        .0,
        0
    );
    let backup = fs::read_dir(place.path().join("backups"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let restore = [
        "restore",
        backup.to_str().unwrap(),
        "staging",
        "--force",
        "--rename-address",
        addresses,
    ];
    assert_eq!(run_in(place.path(), &restore).0, 0);
    fs::remove_dir_all(it.0.path().join("c")).unwrap();
    fs::rename(place.path().join("staging/c"), it.0.path().join("c")).unwrap();
    let (_, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (commands(&report), starts(&report)),
        (vec!["mv ./c ./.c-old"], json!([["a", "b"], ["c"]]))
    );
}
