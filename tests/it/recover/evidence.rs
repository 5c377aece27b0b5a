//! `recover` claims only what its inputs prove: that no committed entry can be lost, and that a
//! plan is already applied.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LAST_VOTE_CAND, LAST_VOTE_TERM, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    CHECKSUM_MISMATCH, ENTRIES_MAY_BE_LOST, HEAD_REPLACED, LATER_TERM, LEADER_TERM,
    LOST_SERVERS_MAY_RETURN, NOT_PLANNED_STATE, ORIGIN_UNKNOWN,
};
use crate::common::output::RunOutput;
use crate::common::state::{
    V3_PAYLOAD, V3_PAYLOAD_PATH, append_log_entry, create_test_cluster, put_store_value,
    read_file_tree, write_file_tree,
};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;
use crate::fixtures::files::copy_dir;

const SERVERS: [&str; 3] = ["a", "b", "c"];

/// A working directory whose `state` holds three stopped servers that have committed block 101.
struct Workspace {
    dir: TempDir,
}

impl Workspace {
    fn new() -> Workspace {
        let workspace = Workspace { dir: temp_dir() };
        let state = create_test_cluster(workspace.dir.path());
        let block = Envelope::decode(V3_PAYLOAD)
            .unwrap()
            .child()
            .unwrap()
            .encode();
        for id in SERVERS {
            let log = state.join(id).join(LOG_FILE);
            append_log_entry(&log, 3, 4, LogType::Noop, None);
            append_log_entry(&log, 4, LEADER_TERM, LogType::Noop, None);
            append_log_entry(&log, 5, LEADER_TERM, LogType::Command, Some(&block));
            workspace.set_stable(id, CURRENT_TERM, &LEADER_TERM.to_be_bytes());
        }
        workspace
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn set_stable(&self, id: &str, key: &str, value: &[u8]) {
        put_store_value(
            &self.path("state").join(id).join(STABLE_FILE),
            CONF_BUCKET,
            key.as_bytes(),
            value,
        );
    }

    /// Runs a command line with JSON output.
    fn run(&self, line: &str) -> RunOutput {
        run_line(self.dir.path(), &format!("{line} --format json")).expect_json()
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> Value {
        self.run(line).expect_exit(0).json()
    }

    /// Backs up `state`, and renames the backup to `saved` so that its name is no clue.
    fn back_up(&self) {
        self.succeed("backup state backups");
        fs::rename(
            self.path(&self.entry_in("backups", "raft-backup-")),
            self.path("saved"),
        )
        .unwrap();
    }

    /// Returns the relative path of the entry in `directory` whose name has this prefix.
    fn entry_in(&self, directory: &str, prefix: &str) -> String {
        let entries = fs::read_dir(self.path(directory)).unwrap();
        let mut names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        format!(
            "{directory}/{}",
            names.find(|name| name.starts_with(prefix)).unwrap()
        )
    }

    fn read_json(&self, name: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(name)).unwrap()).unwrap()
    }

    fn write_json(&self, name: &str, document: &Value) {
        fs::write(self.path(name), document.to_string()).unwrap();
    }

    /// Asserts that no server of `inputs` counts toward the quorum.
    #[track_caller]
    fn assert_only_copies(&self, inputs: &str) {
        let output = self
            .run(&format!("recover plan {inputs}"))
            .expect_exit(1)
            .json();
        let coverage = &output["plan"]["coverage"];
        assert_eq!(coverage["covered_by_inputs"], false, "{inputs}");
        assert_eq!(coverage["counted"], json!([]), "{inputs}");
        assert_eq!(output["refused_by"][0], ENTRIES_MAY_BE_LOST, "{inputs}");
        assert_eq!(
            values(&output["plan"]["inputs"], "origin")[0],
            "backup",
            "{inputs}"
        );
    }

    /// Asserts that neither `recover apply` nor `verify --expect` treats any server's state as that
    /// of `plan`.
    #[track_caller]
    fn assert_not_applied(&self, plan: &str) {
        let before = read_file_tree(&self.path("state"));
        for id in SERVERS {
            self.run(&format!("recover apply {plan} state --only {id}"))
                .expect_exit(1);
            let output = self
                .run(&format!("verify state/{id} --expect {plan}"))
                .expect_exit(1)
                .json();
            let ids = values(&output["findings"], "id");
            assert!(ids.contains(&NOT_PLANNED_STATE), "{plan}, {id}: {ids:?}");
        }
        assert!(
            read_file_tree(&self.path("state")) == before,
            "{plan}: a refusal changes nothing"
        );
    }

    /// Changes the applied state as the first election does: all servers vote for `leader` and get
    /// its entries.
    fn elect(&self, plan: &str, leader: &str) {
        let plan = self.read_json(plan);
        let index = plan["index"].as_u64().unwrap();
        let planned_term = plan["term"].as_u64().unwrap() + 3;
        for id in SERVERS {
            let log = self.path("state").join(id).join(LOG_FILE);
            append_log_entry(&log, index + 2, planned_term, LogType::Noop, None);
            append_log_entry(&log, index + 3, planned_term + 1, LogType::Noop, None);
            self.set_stable(id, CURRENT_TERM, &(planned_term + 1).to_be_bytes());
            self.set_stable(id, LAST_VOTE_TERM, &(planned_term + 1).to_be_bytes());
            self.set_stable(
                id,
                LAST_VOTE_CAND,
                format!("{leader}.example:50050").as_bytes(),
            );
        }
    }
}

/// Returns the string that each object of a JSON array has under `key`.
fn values<'a>(array: &'a Value, key: &str) -> Vec<&'a str> {
    array
        .as_array()
        .unwrap()
        .iter()
        .map(|object| object[key].as_str().unwrap())
        .collect()
}

#[test]
fn servers_inside_a_backup_do_not_count() {
    let workspace = Workspace::new();
    workspace.back_up();
    workspace.assert_only_copies("saved/a saved/b saved/c saved/manifest.json saved/SHA256SUMS");
    workspace.assert_only_copies("saved/a/raft-log.db saved/a/../b saved/c/.");
    assert_eq!(
        workspace.succeed("recover plan state")["plan"]["coverage"]["covered_by_inputs"],
        true
    );
}

#[test]
fn skipped_backup_with_later_blocks_disproves_the_quorum() {
    let workspace = Workspace::new();
    copy_dir(&workspace.path("state"), &workspace.path("lost"));
    let mut block = Envelope::decode(V3_PAYLOAD).unwrap().child().unwrap();
    for index in 6..9 {
        block = block.child().unwrap();
        let data = block.encode();
        for id in SERVERS {
            let log = workspace.path("lost").join(id).join(LOG_FILE);
            append_log_entry(&log, index, LEADER_TERM, LogType::Command, Some(&data));
        }
    }
    workspace.succeed("backup lost backups");
    let mut backups = fs::read_dir(workspace.path("backups")).unwrap();
    let old_backup = backups.next().unwrap().unwrap().path();
    // The date of a backup has a resolution of one second.
    std::thread::sleep(std::time::Duration::from_millis(1100));
    workspace.succeed("backup state backups");

    // An intact backup is an input, as if its path had been passed.
    let output = workspace.run("recover plan state backups").json();
    let by_path = workspace
        .run(&format!("recover plan state {}", old_backup.display()))
        .json();
    assert_eq!(
        output["plan"]["coverage"]["covered_by_inputs"], false,
        "{output}"
    );
    assert_eq!(output["refused_by"][0], ENTRIES_MAY_BE_LOST, "{output}");
    assert_eq!(output["refused_by"], by_path["refused_by"]);
    assert_eq!(output["skipped"], by_path["skipped"]);

    // The manifest of a corrupt backup still shows that blocks are missing.
    fs::write(old_backup.join("a").join(LOG_FILE), "").unwrap();
    let output = workspace.run("recover plan state backups").json();
    assert_eq!(output["skipped"][0]["cause"], "corrupt", "{output}");
    assert_eq!(
        output["plan"]["coverage"]["covered_by_inputs"], false,
        "{output}"
    );
    assert_eq!(
        output["refused_by"],
        json!([ENTRIES_MAY_BE_LOST, LOST_SERVERS_MAY_RETURN, "RECOVER-003"])
    );
}

#[test]
fn symbolic_links_into_a_backup_do_not_count() {
    let workspace = Workspace::new();
    workspace.back_up();
    fs::create_dir(workspace.path("directories")).unwrap();
    for id in SERVERS {
        let target = workspace.path("saved").join(id);
        symlink(&target, workspace.path("directories").join(id)).unwrap();
        let linked = workspace.path("files").join(id);
        fs::create_dir_all(&linked).unwrap();
        for name in [LOG_FILE, STABLE_FILE] {
            symlink(target.join(name), linked.join(name)).unwrap();
        }
    }
    workspace.assert_only_copies("directories");
    workspace.assert_only_copies("files");
}

#[test]
fn a_backup_with_a_broken_manifest_does_not_count() {
    let workspace = Workspace::new();
    workspace.back_up();
    let manifest = workspace.path("saved/manifest.json");
    let sums = workspace.path("saved/SHA256SUMS");
    let intact = fs::read(&manifest).unwrap();

    // The manifest is truncated, empty, without fields, or missing.
    for content in [&intact[..100], b"", b"{}"] {
        fs::write(&manifest, content).unwrap();
        workspace.assert_only_copies("saved");
    }
    fs::remove_file(&manifest).unwrap();
    workspace.assert_only_copies("saved");

    // Without the checksum list, a truncated manifest still identifies the backup.
    fs::remove_file(&sums).unwrap();
    fs::write(&manifest, &intact[..100]).unwrap();
    workspace.assert_only_copies("saved");

    // Without either file, the name of the directory identifies the backup.
    fs::remove_file(&manifest).unwrap();
    fs::rename(
        workspace.path("saved"),
        workspace.path("raft-backup-20260131-235959"),
    )
    .unwrap();
    workspace.assert_only_copies("raft-backup-20260131-235959");
}

#[test]
fn an_unrelated_manifest_or_checksum_list_does_not_make_a_backup() {
    for (name, content) in [
        ("manifest.json", r#"{"name": "ticket"}"#),
        ("SHA256SUMS", "00  a/raft-log.db\n"),
    ] {
        let workspace = Workspace::new();
        fs::write(workspace.path("state").join(name), content).unwrap();
        assert_eq!(
            workspace.succeed("recover plan state")["plan"]["coverage"]["covered_by_inputs"],
            true,
            "{name}"
        );
    }
}

#[test]
fn an_unpacked_archive_does_not_count() {
    let workspace = Workspace::new();
    workspace.succeed("backup state backups --archive");
    let archive =
        fs::File::open(workspace.path(&workspace.entry_in("backups", "raft-backup-"))).unwrap();
    tar::Archive::new(zstd::Decoder::new(archive).unwrap())
        .unpack(workspace.path("unpacked"))
        .unwrap();
    let backup = workspace.entry_in("unpacked", "raft-backup-");
    workspace.assert_only_copies(&format!("{backup}/a {backup}/b"));
}

#[test]
fn servers_inside_a_backup_of_the_go_tool_do_not_count() {
    let workspace = Workspace::new();
    write_file_tree(
        &workspace.path("saved/raft"),
        &read_file_tree(&workspace.path("state")),
    );
    fs::write(
        workspace.path("saved/backup-metadata.txt"),
        "Source directory: /data\n",
    )
    .unwrap();
    workspace.assert_only_copies("saved/raft");
    workspace.assert_only_copies("saved/raft/a saved/raft/b");
}

#[test]
fn replaced_state_does_not_count() {
    let workspace = Workspace::new();
    workspace.succeed("recover plan state --output plan.json");
    workspace.succeed("recover apply plan.json state");
    let replaced = workspace.entry_in("state", ".replaced-");
    workspace.assert_only_copies(&replaced);
    // These entries are dated before the replacement, as they are when a clock is wrong.
    workspace.elect("plan.json", "a");
    workspace.assert_only_copies(&format!("{replaced}/a {replaced}/b"));
}

#[test]
fn state_that_was_replaced_inside_a_volume_does_not_count() {
    let workspace = Workspace::new();
    workspace.succeed("recover plan state --output plan.json");
    fs::create_dir(workspace.path("links")).unwrap();
    for id in SERVERS {
        workspace.succeed(&format!("recover apply plan.json state/{id} --only {id}"));
        let replaced = workspace.entry_in(&format!("state/{id}"), ".replaced-");
        symlink(workspace.path(&replaced), workspace.path("links").join(id)).unwrap();
    }
    workspace.assert_only_copies("links");
}

#[test]
fn facts_collected_from_copies_do_not_count() {
    let workspace = Workspace::new();
    workspace.back_up();
    workspace.succeed("recover collect saved --output all.json");
    workspace.assert_only_copies("all.json");
    workspace.succeed("recover collect saved/a --output a.json");
    workspace.succeed("salvage --state-dir state/b --output-dir salvaged");
    workspace.succeed("recover collect salvaged/b --output b.json");
    workspace.assert_only_copies("a.json b.json");

    // Facts from the original state do count.
    workspace.succeed("recover collect state --output state.json");
    let output = workspace.succeed("recover plan state.json");
    assert_eq!(output["plan"]["coverage"]["covered_by_inputs"], true);
    assert_eq!(output["findings"], json!([]));
}

#[test]
fn a_changed_backup_is_detected_however_it_is_passed() {
    let workspace = Workspace::new();
    workspace.back_up();
    put_store_value(
        &workspace.path("saved/a").join(STABLE_FILE),
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &LATER_TERM.to_be_bytes(),
    );
    workspace.succeed("recover collect saved --output facts.json");
    for inputs in ["saved", "saved/a saved/b saved/c", "facts.json"] {
        let output = workspace.run(&format!("recover plan {inputs}")).json();
        let mut damage = Vec::new();
        for input in output["plan"]["inputs"].as_array().unwrap() {
            damage.push((
                input["id"].as_str().unwrap(),
                values(&input["damage"], "id"),
            ));
        }
        assert_eq!(
            damage,
            [("a", vec![CHECKSUM_MISMATCH]), ("b", vec![]), ("c", vec![])],
            "{inputs}"
        );
    }
}

#[test]
fn unlisted_file_makes_a_backup_corrupt_only_if_raft_reads_it() {
    let workspace = Workspace::new();
    workspace.back_up();
    let plan = || workspace.run("recover plan saved").json();
    let add_file = |name: &str| {
        let path = workspace.path("saved/a").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "stray").unwrap();
    };
    let untouched = plan();

    for name in [
        ".DS_Store",
        "snapshots/.DS_Store",
        "snapshots/._1-2-3",
        "snapshots/@eaDir/1-2-3@SynoEAStream",
        "snapshots/@eaDir/1-2-3/meta.json",
    ] {
        add_file(name);
    }
    workspace.succeed("backups verify saved");
    let output = plan();
    assert_eq!(output["plan"]["inputs"][0]["damage"], json!([]), "{output}");
    assert_eq!(output["refused_by"], untouched["refused_by"]);

    add_file("snapshots/1-2-3/meta.json");
    let output = plan();
    assert_eq!(
        output["plan"]["inputs"][0]["damage"][0]["id"], "BACKUP-003",
        "{output}"
    );
}

/// Releases up to 0.4.0 did not record whether facts came from a backup.
#[test]
fn facts_without_an_origin_count_with_a_warning() {
    let workspace = Workspace::new();
    workspace.succeed("recover collect state/b --output b.json");
    let mut facts = workspace.read_json("b.json");
    facts["servers"][0]
        .as_object_mut()
        .unwrap()
        .remove("origin");
    workspace.write_json("b.json", &facts);

    let output = workspace.succeed("recover plan state/a b.json");
    assert_eq!(output["plan"]["coverage"]["counted"], json!(["a", "b"]));
    assert_eq!(values(&output["findings"], "id"), [ORIGIN_UNKNOWN]);
    let output = workspace.succeed("recover plan state/a b.json state/c");
    assert_eq!(
        output["findings"],
        json!([]),
        "a and c are a quorum without b"
    );
}

#[test]
fn a_second_plan_from_the_same_facts_is_not_treated_as_applied() {
    let workspace = Workspace::new();
    fs::copy(V3_PAYLOAD_PATH, workspace.path("head.ssz")).unwrap();
    workspace.succeed("recover plan state --initial-leader a --output first.json");
    workspace.succeed("recover plan state --initial-leader b --output leader.json");
    workspace.succeed(&format!(
        "recover plan state --unsafe-head head.ssz --allow {HEAD_REPLACED} --output head.json"
    ));
    workspace.succeed("recover plan state --set c=new.example:50050 --output address.json");

    // After the first plan is applied, the state matches none of the others.
    workspace.succeed("recover apply first.json state");
    let others = ["leader.json", "head.json", "address.json"];
    for plan in others {
        workspace.assert_not_applied(plan);
    }

    // After an election, the state still matches only the first plan.
    workspace.elect("first.json", "a");
    for plan in others {
        workspace.assert_not_applied(plan);
    }
    let output = workspace.succeed("recover apply first.json state");
    assert_eq!(values(&output["servers"], "change"), ["gone_on"; 3]);
    workspace.succeed("verify state --expect first.json");
}

#[test]
fn the_state_of_a_later_recovery_does_not_match_an_earlier_plan() {
    let workspace = Workspace::new();
    workspace.succeed("recover plan state --output first.json");
    workspace.succeed("recover apply first.json state");
    workspace.succeed("recover plan state --initial-leader b --output second.json");
    workspace.succeed("recover apply second.json state");
    workspace.assert_not_applied("first.json");
    workspace.elect("second.json", "b");
    workspace.assert_not_applied("first.json");
}

#[test]
fn applied_state_that_was_corrupted_is_not_treated_as_applied() {
    let workspace = Workspace::new();
    workspace.succeed("recover plan state --output plan.json");
    workspace.succeed("recover apply plan.json state");

    // Empty the log of a, remove the log of b, and flip a bit in the snapshot of c.
    fs::write(workspace.path("state/a").join(LOG_FILE), "").unwrap();
    fs::remove_file(workspace.path("state/b").join(LOG_FILE)).unwrap();
    let head = workspace
        .path(&workspace.entry_in("state/c/snapshots", ""))
        .join("state.bin");
    let mut bytes = fs::read(&head).unwrap();
    bytes[100] ^= 1;
    fs::write(head, bytes).unwrap();
    workspace.assert_not_applied("plan.json");
}

/// Keys of stored plans and facts whose values are text for people.
const PROSE_KEYS: [&str; 7] = [
    "entries",
    "message",
    "reason",
    "sentence",
    "set_back",
    "source",
    "uncounted",
];

/// Replaces all prose in a document with `wording`, and returns the number of replaced strings.
fn reword(document: &mut Value, key: &str, wording: &str) -> usize {
    match document {
        Value::String(text) if PROSE_KEYS.contains(&key) => {
            wording.clone_into(text);
            1
        }
        Value::Array(items) => items
            .iter_mut()
            .map(|item| reword(item, key, wording))
            .sum(),
        Value::Object(fields) => fields
            .iter_mut()
            .map(|(key, value)| reword(value, key, wording))
            .sum(),
        _ => 0,
    }
}

/// Returns the files of all servers below `root`, without replaced state.
fn server_files(root: &Path) -> Vec<(String, Vec<u8>)> {
    read_file_tree(root)
        .into_iter()
        .filter(|(path, _)| !path.starts_with('.'))
        .collect()
}

#[test]
fn a_plan_applies_after_all_its_prose_is_rewritten() {
    let workspace = Workspace::new();
    workspace.back_up();
    // A plan from a backup has reasons and overrides, so it holds every kind of prose.
    let allow = format!("{ENTRIES_MAY_BE_LOST},{LOST_SERVERS_MAY_RETURN}");
    workspace.succeed(&format!(
        "recover plan saved --allow {allow} --output plan.json"
    ));
    let mut plan = workspace.read_json("plan.json");
    assert!(reword(&mut plan, "", "other words") >= 16);
    workspace.write_json("reworded.json", &plan);

    // The reworded plan writes the same files, and is then recognized as applied.
    workspace.succeed("recover apply plan.json --output-dir expected");
    let output = workspace.succeed("recover apply reworded.json state");
    assert_eq!(values(&output["servers"], "change"), ["written"; 3]);
    assert!(server_files(&workspace.path("state")) == server_files(&workspace.path("expected")));
    workspace.succeed("verify state --expect reworded.json");
    let output = workspace.succeed("recover apply reworded.json state");
    assert_eq!(values(&output["servers"], "change"), ["unchanged"; 3]);
}

#[test]
fn facts_give_the_same_plan_after_all_their_prose_is_rewritten() {
    let workspace = Workspace::new();
    // The log of b has a gap, and c lacks a term that its replaced state had.
    append_log_entry(
        &workspace.path("state/b").join(LOG_FILE),
        9,
        LEADER_TERM,
        LogType::Noop,
        None,
    );
    workspace.set_stable("c", CURRENT_TERM, &LATER_TERM.to_be_bytes());
    write_file_tree(
        &workspace.path("state/.replaced-20260131-235959/c"),
        &read_file_tree(&workspace.path("state/c")),
    );
    workspace.set_stable("c", CURRENT_TERM, &LEADER_TERM.to_be_bytes());
    workspace.succeed("recover collect state --output facts.json");
    fs::copy(workspace.path("facts.json"), workspace.path("other.json")).unwrap();

    // Plan before and after one copy of the facts is reworded, and compare all but the prose.
    let line = "recover plan state/a facts.json other.json";
    let result = workspace.run(line);
    let mut expected = result.json();
    let mut facts = workspace.read_json("other.json");
    assert!(reword(&mut facts, "", "not here") >= 2, "{facts:#}");
    workspace.write_json("other.json", &facts);
    let mut reworded = workspace.run(line).expect_exit(result.exit_code()).json();
    reword(&mut expected, "", "");
    reword(&mut reworded, "", "");
    assert_eq!(reworded, expected);
}
