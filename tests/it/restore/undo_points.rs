//! `undo`, which lists the undo points and restores the one that the user chooses.

use std::fs;
use std::path::Path;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::LogType;
use op_conductor_init::state::dir::LOG_FILE;
use serde_json::{Value, json};

use super::finding_ids::{LOG_ROLLBACK, TERM_ROLLBACK};
use super::{ABC, Fixture, GENERATED_TERM, LATER_TERM, read_state};
use crate::common::assert_matches_schema;
use crate::common::state::{V3_PAYLOAD, add_snapshot, append_log_entry, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

const GENERATE: &str = "generate --output-dir state --nodes a:1,b:1,c:1 --server-ids a,b,c --initial-leader b --force \
     --allow GUARD-004";

/// Returns the undo points that `undo` lists for `arguments`.
fn list_points(dir: &Path, arguments: &str) -> Vec<Value> {
    let output = run_line(dir, &format!("undo {arguments} --format json"))
        .expect_exit(0)
        .json();
    assert_matches_schema("undo", &output);
    output["points"].as_array().unwrap().clone()
}

fn values_of(points: &[Value], pointer: &str) -> Value {
    points
        .iter()
        .map(|point| point.pointer(pointer).cloned().unwrap_or_default())
        .collect()
}

fn name_of(point: &Value) -> &str {
    point["point"].as_str().unwrap()
}

#[test]
fn points_are_listed_in_order_with_their_command_and_head() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    assert!(list_points(dir, "state").is_empty());

    run_line(dir, "compact state --in-place").expect_exit(0);
    let next_block = Envelope::decode(V3_PAYLOAD).unwrap().child().unwrap();
    append_log_entry(
        &fixture.state.join("b").join(LOG_FILE),
        4,
        GENERATED_TERM,
        LogType::Command,
        Some(&next_block.encode()),
    );
    run_line(dir, "log cut state/b --after 3 --allow CUT-001").expect_exit(0);
    run_line(dir, GENERATE).expect_exit(0);
    run_line(dir, "salvage state/c --in-place").expect_exit(0);

    let before = read_file_tree(dir);
    let points = list_points(dir, "state");
    assert_eq!(
        values_of(&points, "/command"),
        json!(["compact", "log cut", "generate", "salvage"])
    );
    assert_eq!(
        values_of(&points, "/unsafe_head/number"),
        json!([100, 101, 100, null])
    );
    assert_eq!(
        values_of(&points, "/servers"),
        json!([ABC, ["b"], ABC, ["c"]])
    );
    assert_eq!(values_of(&points, "/problems"), json!([[], [], [], []]));
    assert!(points.iter().all(|point| point["time"].is_string()));

    let text = run_line(dir, "undo state").expect_exit(0).stdout;
    assert!(points.iter().all(|point| text.contains(name_of(point))));
    assert_eq!(list_points(dir, "state --node a").len(), 2);
    assert!(read_file_tree(dir) == before, "listing changes nothing");
}

#[test]
fn head_includes_the_snapshots_that_were_not_replaced_but_no_later_ones() {
    let dir = temp_dir();
    let dir = dir.path();
    run_line(dir, GENERATE).expect_exit(0);
    run_line(dir, "compact state/a --in-place").expect_exit(0);
    add_snapshot(&dir.join("state/a"), 2, 2);
    run_line(dir, "compact state/a --in-place").expect_exit(0);

    let heads = values_of(&list_points(dir, "state"), "/unsafe_head/number");
    assert_eq!(heads, json!([null, 100]));
}

#[test]
fn only_an_explicit_point_is_restored() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    let original = read_state(&fixture.state);
    run_line(dir, GENERATE).expect_exit(0);
    let point = name_of(&list_points(dir, "state")[0]).to_owned();

    let before = read_file_tree(dir);
    for (line, expected_code) in [
        ("undo state --force".to_owned(), 2),
        ("undo state --dry-run".to_owned(), 2),
        ("undo state latest --force".to_owned(), 2),
        ("undo state ../backups --force".to_owned(), 2),
        ("undo missing".to_owned(), 2),
        (format!("undo state/.replaced-{point} --force"), 2),
        (format!("undo state/a ../{point} --node b --force"), 2),
        // There is no terminal to confirm on.
        (format!("undo state {point}"), 1),
        (format!("undo state .replaced-{point} --dry-run"), 0),
        (format!("undo state state/.replaced-{point} --dry-run"), 0),
    ] {
        run_line(dir, &line).expect_exit(expected_code);
        assert!(read_file_tree(dir) == before, "{line}");
    }

    run_line(dir, &format!("undo state {point} --force")).expect_exit(0);
    assert!(read_state(&fixture.state) == original);
    let commands = values_of(&list_points(dir, "state"), "/command");
    assert_eq!(commands, json!(["generate", "undo"]));
}

#[test]
fn undo_has_the_safety_checks_of_restore() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    run_line(dir, "compact state --in-place").expect_exit(0);
    let point = name_of(&list_points(dir, "state")[0]).to_owned();
    for id in ABC {
        fixture.set_term(id, LATER_TERM);
    }

    let undo = run_line(dir, &format!("undo state {point} --force --format json"));
    let restore = run_line(
        dir,
        &format!("restore state/.replaced-{point} --force --format json"),
    );
    assert_eq!(undo.transcript(), restore.transcript());
    let output = undo.json();
    assert_eq!(
        output["plan"]["refused_by"],
        json!([TERM_ROLLBACK, LOG_ROLLBACK])
    );
    run_line(
        dir,
        &format!("undo state {point} --force --allow {TERM_ROLLBACK},{LOG_ROLLBACK}"),
    )
    .expect_exit(0);
}

#[test]
fn directory_of_one_server_selects_that_server() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    run_line(dir, "compact state --in-place").expect_exit(0);
    run_line(dir, "salvage state/b --in-place").expect_exit(0);

    let points = list_points(dir, "state/a");
    assert_eq!(values_of(&points, "/servers"), json!([["a"]]));
    let line = format!("undo state/a {} --force --format json", name_of(&points[0]));
    let output = run_line(dir, &line).expect_exit(0).json();
    let restored = output["plan"]["nodes"].as_array().unwrap();
    assert_eq!(values_of(restored, "/id"), json!(["a"]));
}

#[test]
fn point_inside_a_server_directory_is_found_from_the_parent() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    // Like a mount point, a link stays in place, and the old state is kept inside it.
    fs::rename(fixture.state.join("b"), dir.join("volume")).unwrap();
    std::os::unix::fs::symlink("../volume", fixture.state.join("b")).unwrap();
    let original = read_state(&dir.join("volume"));
    run_line(dir, "compact state/b --in-place").expect_exit(0);

    let points = list_points(dir, "state");
    assert_eq!(values_of(&points, "/servers"), json!([["b"]]));
    assert_eq!(values_of(&points, "/unsafe_head/number"), json!([100]));
    run_line(dir, &format!("undo state {} --force", name_of(&points[0]))).expect_exit(0);
    assert!(read_state(&dir.join("volume")) == original);
}

#[test]
fn old_and_broken_records_are_listed() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    for _ in 0..4 {
        run_line(dir, "compact state --in-place").expect_exit(0);
    }
    let records: Vec<_> = list_points(dir, "state")
        .iter()
        .map(|point| dir.join(point["path"].as_str().unwrap()))
        .map(|kept| kept.join(".replacement.json"))
        .collect();

    // Release 0.5.0 wrote the same version without the command, and ignores unknown keys.
    let mut record: Value = serde_json::from_slice(&fs::read(&records[0]).unwrap()).unwrap();
    assert_eq!(record["format_version"], 1);
    record.as_object_mut().unwrap().remove("command").unwrap();
    fs::write(&records[0], record.to_string()).unwrap();
    // Earlier releases wrote no record.
    fs::remove_file(&records[1]).unwrap();
    fs::write(&records[2], "{").unwrap();
    fs::remove_file(records[3].with_file_name("a").join(LOG_FILE)).unwrap();

    let points = list_points(dir, "state");
    assert_eq!(
        values_of(&points, "/command"),
        json!([null, null, null, "compact"])
    );
    assert_eq!(
        values_of(&points, "/unsafe_head/number"),
        json!([100, 100, 100, 100])
    );
    let has_problem = points.iter().map(|point| point["problems"][0].is_string());
    assert_eq!(has_problem.collect::<Vec<_>>(), [false, false, true, true]);
}
