//! What people read about servers that ran, word by word: whoever changes it sees what it becomes.

use std::fs;

use insta::assert_snapshot;
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{AppendedAt, Index, LOGS_BUCKET, Log, LogType, Suffrage, Term};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use crate::common::command::{command, run, shown};
use crate::common::state::{V3, V3_FILE, append, generated, put};
use crate::common::temp_dir;
use crate::lost::Fate;
use crate::quorum::{ABC, Cluster, block, members, members_with_suffrage, noop, noops, wreck_log};
use crate::replace::interrupt;

/// Commands in the servers' directory, each with its answer.
fn said(it: &Cluster, lines: &[&str]) -> String {
    let answer = |line: &&str| {
        let args: Vec<&str> = line.split(' ').collect();
        format!("$ {line}\n{}\n", shown(&run(it.0.path(), &args)))
    };
    lines.iter().map(answer).collect()
}

/// Servers a, b and c that ran in term 2, each with as many entries.
fn ran(counts: [usize; 3]) -> Cluster {
    let it = Cluster::new();
    for (id, count) in ABC.iter().zip(counts) {
        it.server(id, 2, ABC, &noops(2, count));
    }
    it
}

fn damage(it: &Cluster, id: &str) {
    put(
        &it.0.path().join(id).join(LOG_FILE),
        LOGS_BUCKET,
        &Index(2).to_key(),
        b"x",
    );
}

#[test]
fn info_marks_who_differs_and_what_is_unknown() {
    let it = Cluster::new();
    let log = [
        noops(2, 3),
        vec![(3, block(99)), (3, block(100))],
        noops(3, 2),
    ]
    .concat();
    it.server("a", 3, ABC, &log)
        .server("b", 3, ABC, &log)
        .server("c", 2, ABC, &noops(2, 3));
    it.snapshot("a", 6, 3, 1, ABC);
    let all = said(
        &it,
        &[
            "info --state-dir .",
            "info --state-dir . --verbose",
            "info --state-dir a --entries 3",
            "info --state-dir a --entries 3 --verbose",
            "info --state-dir c --entries 0",
        ],
    );
    wreck_log(&it, "b");
    it.blank("d", 2);
    let change = members_with_suffrage(&[("a", Suffrage::Voter), ("e", Suffrage::Nonvoter)]);
    it.server("e", 3, ABC, &[(3, change)])
        .server("f", 3, ABC, &[]);
    assert_snapshot!(
        all + &said(
            &it,
            &[
                "info --state-dir .",
                "info --state-dir b",
                "info --state-dir d",
                "info --state-dir f"
            ]
        )
    );
}

#[test]
fn stats_of_a_log_with_many_terms_count_the_older_ones() {
    let it = Cluster::new();
    let noops = (2..=1_030).flat_map(|term| noops(term, 1));
    let log: Vec<_> = [(2, block(98)), (2, block(97))]
        .into_iter()
        .chain(noops)
        .collect();
    it.server("a", 1_030, ABC, &log);
    let text = said(&it, &["log stats --state-dir a"]);
    // How long that takes depends on the disk.
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.starts_with("The log grows by"))
        .collect();
    assert_snapshot!(lines.join("\n"));
}

/// Returns the output of `verify` with these flags, under a title.
fn advised(title: &str, it: &Cluster, flags: &str) -> String {
    let text = said(it, &[&format!("verify {flags}")]);
    format!("## {title}\n{}", text.replace("-- stderr\n", ""))
}

#[test]
fn what_to_do_is_said_for_each_state() {
    use Suffrage::{Nonvoter, Voter};
    let mut all = String::new();
    let mut add = |title, it: &Cluster, flags| all += &advised(title, it, flags);

    let it = ran([3, 7, 4]);
    add("one has the newest entries", &it, "--state-dir .");
    add("one server of them", &it, "--state-dir b");
    it.server("x", 2, &["x", "b"], &noops(2, 1));
    damage(&it, "x");
    add("a stranger is damaged", &it, "--state-dir .");

    let it = ran([3, 3, 3]);
    wreck_log(&it, "b");
    add("one of three is damaged", &it, "--state-dir .");
    add("alone", &it, "--state-dir b");
    let log = it.0.path().join("a").join(LOG_FILE);
    interrupt(&it.0.path().join("a"), &[(LOG_FILE, &log)]);
    add("interrupted in its own directory", &it, "--state-dir .");
    ABC.iter().for_each(|id| wreck_log(&it, id));
    fs::remove_dir_all(it.0.path().join("a/.op-conductor-init-dead")).unwrap();
    add("none can be read", &it, "--state-dir .");
    ABC.iter()
        .for_each(|id| fs::write(it.0.path().join(id).join(LOG_FILE), "").unwrap());
    add("nothing is left", &it, "--state-dir .");
    add("nothing is left of one", &it, "--state-dir b");

    let it = ran([3, 3, 3]);
    interrupt(it.0.path(), &[("a", &it.0.path().join("a"))]);
    add("interrupted", &it, "--state-dir .");

    // One voter, and one that only follows.
    let it = Cluster::new();
    let change = vec![(2, members_with_suffrage(&[("a", Voter), ("b", Nonvoter)]))];
    it.server("a", 2, &["a", "b"], &change)
        .server("b", 2, &["a", "b"], &change);
    fs::write(it.0.path().join("b").join(STABLE_FILE), "").unwrap();
    add("the only voter is sound", &it, "--state-dir .");

    let it = Cluster::new();
    it.server("a", 2, ABC, &noops(2, 3))
        .server("b", 2, ABC, &noops(2, 3));
    add("two of three", &it, "--state-dir .");
    fs::remove_dir_all(it.0.path().join("b")).unwrap();
    add("the only one that is left", &it, "--state-dir .");
    add("its own directory", &it, "--state-dir a");
    damage(&it, "a");
    add("it is damaged too", &it, "--state-dir .");

    // As an init container does that runs again after volumes were lost.
    let it = ran([0, 0, 3]);
    let plan = generated(&[]);
    ["a", "b"]
        .iter()
        .for_each(|id| Fate::Generated.happens(&it, id, &plan));
    add("two were generated again", &it, "--state-dir .");
    let it = ran([0, 0, 3]);
    ["a", "b"]
        .iter()
        .for_each(|id| Fate::Restarted.happens(&it, id, &plan));
    add("two were started on empty volumes", &it, "--state-dir .");
    Fate::Restarted.happens(&it, "c", &plan);
    add("all were started on empty volumes", &it, "--state-dir .");
    add("one was started on an empty volume", &it, "--state-dir a");

    for head in [&[][..], &["--unsafe-head", V3_FILE]] {
        let it = Cluster::new();
        let flags = [
            "--server-ids",
            "a,b,c",
            "--nodes",
            "a:1,b:1,c:1",
            "--initial-leader",
            "a",
            "--nonvoters",
            "c",
        ];
        let output = run(
            it.0.path(),
            &[&["generate", "--output-dir", "."], &flags[..], head].concat(),
        );
        assert!(output.status.success(), "{}", shown(&output));
        fs::write(it.0.path().join("b").join(STABLE_FILE), "").unwrap();
        add("generated, and damaged", &it, "--state-dir .");
    }
    assert_snapshot!(all);
}

/// Of one with all kinds of findings, and one with none.
#[test]
fn findings_are_said_to_people_and_to_ci() {
    let it = ran([3, 7, 4]);
    damage(&it, "a");
    let fine = Cluster::new();
    ABC.iter()
        .for_each(|id| _ = fine.server(id, 2, ABC, &[(2, block(100))]));
    let all = [&it, &fine].map(|it| {
        let summary = it.0.path().join("summary.md");
        let github = ["verify", "--state-dir", ".", "--format", "github"];
        let output = command(it.0.path(), &github)
            .env("GITHUB_STEP_SUMMARY", &summary)
            .output()
            .unwrap();
        let junit = it.0.path().join("junit.xml");
        run(
            it.0.path(),
            &[
                "verify",
                "--state-dir",
                ".",
                "--junit",
                junit.to_str().unwrap(),
            ],
        );
        [shown(&output)]
            .into_iter()
            .chain([summary, junit].map(|path| fs::read_to_string(path).unwrap()))
            .collect::<String>()
    });
    assert_snapshot!(all.join("\n"));
}

#[test]
fn many_findings_and_members_are_counted() {
    let it = Cluster::new();
    let ids: Vec<String> = (0..105).map(|number| format!("server-{number}")).collect();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    for id in &ids[..4] {
        it.server(id, 2, &ids, &noops(2, 3));
        damage(&it, id);
    }
    let text = said(&it, &["verify --state-dir . --ignore PAY-002"]);
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.contains("not here") && !line.contains(": Voter at"))
        .collect();
    assert_snapshot!(lines.join("\n"));
}

#[test]
fn entries_that_are_no_blocks_are_told_so() {
    let it = ran([3, 3, 3]);
    let [a, b] = ["a", "b"].map(|id| it.0.path().join(id).join(LOG_FILE));
    append(&a, 5, 2, LogType::Command, Some(V3));
    append(&a, 6, 2, LogType::Command, Some(b"no block"));
    append(&a, 7, 2, LogType::Barrier, None);
    // The same map with a longer header.
    let mut value = Vec::new();
    let appended_at = AppendedAt::from_unix(1_700_000_002, 0);
    let log = Log {
        appended_at,
        ..Log::new(Index(2), Term(2), LogType::Noop, None)
    };
    encode_log(&log, &mut value);
    assert_eq!(value[0], 0x86);
    put(
        &b,
        LOGS_BUCKET,
        &Index(2).to_key(),
        &[&[0xde, 0, 6], &value[1..]].concat(),
    );
    let lines = [
        "log --state-dir a 5.. --payload",
        "log --state-dir a 5.. --payload --format json",
        "log search --state-dir a --type barrier",
        "log diff a b",
    ];
    assert_snapshot!(said(&it, &lines));
}

#[test]
fn an_import_says_what_the_log_needs() {
    let it = ran([9, 3, 3]);
    let exported = run(it.0.path(), &["log", "export", "--state-dir", "a", "4.."]);
    let mut lines: Vec<&str> = std::str::from_utf8(&exported.stdout)
        .unwrap()
        .lines()
        .collect();
    lines.swap(1, 2);
    fs::write(it.0.path().join("log.ndjson"), lines.join("\n")).unwrap();
    fs::write(it.0.path().join("bad.ndjson"), "{}").unwrap();
    assert_snapshot!(said(
        &it,
        &[
            "log import --state-dir new log.ndjson",
            "log import --state-dir x bad.ndjson"
        ]
    ));
}

/// Snapshots had the members, and they are lost.
#[test]
fn members_that_no_log_has_are_given() {
    let it = Cluster::new();
    it.server("a", 2, ABC, &[(2, block(100)), (2, noop())]);
    let exported = run(it.0.path(), &["log", "export", "--state-dir", "a", "2.."]);
    fs::write(it.0.path().join("log.ndjson"), exported.stdout).unwrap();
    let member = |id: &&str| format!(r#"{{"id": "{id}", "address": "{id}.example:50050"}}"#);
    let members = ABC.iter().map(member).collect::<Vec<_>>().join(", ");
    fs::write(it.0.path().join("members.json"), format!("[{members}]")).unwrap();
    let lines = [
        "log import --state-dir left/a log.ndjson",
        "recover plan left",
        "recover plan left --members members.json --initial-leader a",
    ];
    assert_snapshot!(said(&it, &lines));
}

#[test]
fn an_explanation_has_its_cure_in_full() {
    assert_snapshot!(said(
        &Cluster::new(),
        &["explain BOLT-002", "explain PAY-002"]
    ));
}

#[test]
fn words_of_a_log_lead_to_steps_and_calls_that_a_shell_has() {
    assert_snapshot!(said(
        &Cluster::new(),
        &[
            "explain unsafe head mismatch",
            "explain content length too large"
        ]
    ));
}

#[test]
fn a_backup_says_what_was_wrong_before() {
    let it = ran([3, 3, 3]);
    let to = temp_dir();
    let backup = |state| {
        let text = said(
            &it,
            &[&format!(
                "backup --state-dir {state} --backup-dir {}",
                to.path().to_str().unwrap()
            )],
        );
        // The name has the time.
        text.split_once("\n\n").unwrap().1.to_owned()
    };
    assert_snapshot!([".", "b"].map(backup).join(""));
}

/// What op-conductor's own directories hardly ever have.
#[test]
fn rare_findings_are_said_with_their_severity() {
    let it = ran([3, 3, 100]);
    let of = |path: &str| it.0.path().join(path);
    // A block with a byte too many; a page of a long log; one file for two servers; snapshots that were never removed.
    append(
        &of("a/raft-log.db"),
        5,
        2,
        LogType::Command,
        Some(&[V3, &[0]].concat()),
    );
    let log = fs::read(of("c/raft-log.db")).unwrap();
    let leaf = log
        .chunks(4096)
        .rposition(|page| page[8] == 2 && page[10] > 2)
        .unwrap();
    fs::write(
        of("c/raft-log.db"),
        [&log[..leaf * 4096 + 8], &[1], &log[leaf * 4096 + 9..]].concat(),
    )
    .unwrap();
    fs::remove_file(of("b/raft-stable.db")).unwrap();
    fs::hard_link(of("a/raft-stable.db"), of("b/raft-stable.db")).unwrap();
    (0..20)
        .for_each(|number| fs::create_dir_all(of(&format!("a/snapshots/1-{number}-9"))).unwrap());
    fs::write(of("b/salvage.json"), "{").unwrap();
    assert_snapshot!(said(
        &it,
        &[
            "verify --state-dir .",
            "verify --state-dir b",
            "verify --state-dir c"
        ]
    ));
}

#[test]
fn a_restore_shows_what_each_server_has_and_gets() {
    let it = Cluster::new();
    ABC.iter()
        .for_each(|id| _ = it.server(id, 2, ABC, &[(2, block(99)), (2, block(100))]));
    it.snapshot("c", 3, 2, 1, ABC);
    let backups = temp_dir();
    let to = backups.path().to_str().unwrap();
    assert!(
        run(
            it.0.path(),
            &["backup", "--state-dir", ".", "--backup-dir", to]
        )
        .status
        .success()
    );
    let made = fs::read_dir(to).unwrap().next().unwrap().unwrap().path();
    append(
        &it.0.path().join("a/raft-log.db"),
        4,
        3,
        LogType::Noop,
        None,
    );
    fs::remove_file(it.0.path().join("b/raft-stable.db")).unwrap();
    fs::remove_dir_all(it.0.path().join("c")).unwrap();
    let restore = format!(
        "restore --state-dir . --backup-dir {}",
        made.to_str().unwrap()
    );
    let dry_runs = [
        format!("{restore} --dry-run"),
        format!("{restore} --dry-run --allow GUARD-010 --node b"),
    ];
    let text = said(&it, &dry_runs.each_ref().map(String::as_str));
    wreck_log(&it, "a");
    let text = text + &said(&it, &[&format!("{restore} --dry-run --node a")]);
    assert_snapshot!(text.replace(made.to_str().unwrap(), "BACKUP"));
}

#[test]
fn salvage_says_whether_anything_was_lost() {
    let it = ran([3, 3, 3]);
    wreck_log(&it, "a");
    // What a page that nobody needs has.
    let log = fs::read(it.0.path().join("b").join(LOG_FILE)).unwrap();
    fs::write(
        it.0.path().join("b").join(LOG_FILE),
        [&log[..], &[1; 100]].concat(),
    )
    .unwrap();
    let lines = [
        "salvage --state-dir a --output-dir saved",
        "salvage --state-dir b --output-dir saved",
        "salvage --state-dir c --output-dir saved",
    ];
    assert_snapshot!(said(&it, &lines));
}

/// `salvage` stops at the first entry that is lost, and `recover plan` also reads what is behind.
#[test]
fn a_plan_of_salvaged_state_has_the_damaged_directory_too_unless_nothing_was_lost() {
    let it = ran([3, 3, 3]);
    wreck_log(&it, "a");
    let said_of = |id: &str| {
        let salvage = format!("salvage --state-dir {id} --output-dir saved-{id}");
        said(&it, &[&salvage, &format!("verify --state-dir saved-{id}")])
    };
    let text = said_of("a");
    assert!(
        text.contains("op-conductor-init recover plan saved-a DAMAGED "),
        "{text}"
    );
    assert!(!said_of("b").contains("DAMAGED"));
}

#[test]
fn what_is_there_already_is_named_with_what_can_be_done() {
    let it = Cluster::new();
    let generate = "generate --server-ids a,b --nodes a:1,b:1 --initial-leader a --output-dir .";
    let again = format!("{generate} --initial-term 9");
    let lines = [
        generate,
        generate,
        &again,
        "generate --members cluster.json --server-ids a --nodes a:1 --dry-run",
    ];
    let text = said(&it, &lines);
    assert_snapshot!(text);
}

#[test]
fn a_file_s_lost_pages_stand_out() {
    let it = ran([3, 3, 3]);
    // The freelist has lost its only ids, so nothing leads to their pages.
    let path = it.0.path().join("a").join(LOG_FILE);
    let mut file = fs::read(&path).unwrap();
    let list = file
        .chunks(4096)
        .position(|page| page[8] == 0x10 && page[10] > 0)
        .unwrap();
    file[list * 4096 + 10] = 0;
    fs::write(&path, file).unwrap();
    let show = format!("pages a/raft-log.db show {list} --hex --redact");
    let lines = [
        "pages a/raft-log.db map",
        "pages a/raft-log.db list",
        &show,
        "pages a/raft-log.db show 0 --hex",
    ];
    assert_snapshot!(said(&it, &lines));
}

/// Names with a time in them, without it.
fn untimed(text: &str) -> String {
    let is_of_time = |letter: char| letter.is_ascii_digit() || letter == '-';
    text.split(".replaced-")
        .map(|part| part.trim_start_matches(is_of_time))
        .collect::<Vec<_>>()
        .join(".replaced-TIME")
}

#[test]
fn a_sound_cluster_is_looked_at_recovered_and_compacted() {
    let it = Cluster::new();
    ABC.iter()
        .for_each(|id| _ = it.server(id, 2, ABC, &[(2, block(100)), (2, noop())]));
    let mut text = said(
        &it,
        &[
            "verify --state-dir . --for v0.9.4",
            "recover plan . --output plan.json",
            "recover apply plan.json --state-dir . --only a",
            "recover apply plan.json --state-dir .",
            "verify --state-dir .",
            "compact --in-place --state-dir .",
            "pages a/raft-log.db list --format json",
            "pages a/raft-log.db tree --format json",
            "pages a/raft-log.db map --format json",
            "snapshot check --state-dir a",
        ],
    );
    // One that the others have removed while it was down.
    let it = Cluster::new();
    let removal = [(2, noop()), (2, block(100)), (2, members(&["a", "b"]))];
    it.server("a", 2, ABC, &removal)
        .server("b", 2, ABC, &removal)
        .server("c", 2, ABC, &removal[..2]);
    text += &said(&it, &["verify --state-dir ."]);
    fs::remove_dir_all(it.0.path().join("c")).unwrap();
    fs::remove_dir_all(it.0.path().join("b")).unwrap();
    it.server("b", 2, ABC, &removal);
    text += &said(&it, &["verify --state-dir ."]);
    assert_snapshot!(untimed(&text));
}
