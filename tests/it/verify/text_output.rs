//! The text of `verify`: the result word agrees with the exit status, and a healthy result is
//! short.

use std::fs;
use std::fs::File;
use std::path::Path;

use op_conductor_init::raft::LogType;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use crate::common::command::run_in;
use crate::common::output::RunOutput;
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::cluster::{Cluster, block, encode_members, identical_servers, noop};
use crate::verify::finding_ids::NO_UNSAFE_HEAD;

fn used_cluster() -> Cluster {
    identical_servers(&[(2, noop()), (2, block(100))])
}

/// Runs `verify`, and asserts that stderr is empty and that stdout fits in 80 columns.
fn verify_text(dir: &Path, args: &[&str]) -> RunOutput {
    let output = run_in(dir, &[&["verify"], args].concat());
    assert_eq!(output.stderr, "");
    assert!(
        output.stdout.lines().all(|line| line.len() <= 80),
        "{output}"
    );
    output
}

fn result_word(text: &str) -> &str {
    text.split_once(':').unwrap().0
}

#[test]
fn healthy_cluster_is_ok_without_steps() {
    let cluster = used_cluster();
    let text = verify_text(cluster.path(), &["."]).expect_exit(0).stdout;
    assert_eq!(result_word(&text), "OK");
    insta::assert_snapshot!(text);
}

#[test]
fn verbose_adds_details_and_the_forecast() {
    let cluster = used_cluster();
    let text = verify_text(cluster.path(), &["a", "--verbose"])
        .expect_exit(0)
        .stdout;
    assert_eq!(result_word(&text), "OK");
    insta::assert_snapshot!(text);
}

#[test]
fn one_generated_server_is_ok_and_lists_all_members() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let text = verify_text(dir.path(), &["state/b"]).expect_exit(0).stdout;
    assert_eq!(result_word(&text), "OK");
    assert!(
        ["\na ", "\nb ", "\nc "]
            .iter()
            .all(|row| text.contains(row)),
        "{text}"
    );
    insta::assert_snapshot!(text);
}

#[test]
fn absent_member_is_counted_in_the_first_line() {
    let cluster = used_cluster();
    fs::remove_dir_all(cluster.path().join("c")).unwrap();
    let text = verify_text(cluster.path(), &["."]).expect_exit(0).stdout;
    assert!(text.starts_with("OK: 2 of 3 "), "{text}");
    insta::assert_snapshot!(text);
}

#[test]
fn truncated_log_fails() {
    let cluster = used_cluster();
    File::options()
        .write(true)
        .open(cluster.path().join("b").join(LOG_FILE))
        .unwrap()
        .set_len(10_000)
        .unwrap();
    let text = verify_text(cluster.path(), &["."]).expect_exit(1).stdout;
    assert_eq!(result_word(&text), "FAILED");
    insta::assert_snapshot!(text);
}

#[test]
fn deleted_stable_store_is_missing_and_unsafe_to_start() {
    let cluster = used_cluster();
    fs::remove_file(cluster.path().join("b").join(STABLE_FILE)).unwrap();
    let text = verify_text(cluster.path(), &[".", "--verbose"])
        .expect_exit(1)
        .stdout;
    assert_eq!(result_word(&text), "FAILED");
    insta::assert_snapshot!(text);
}

#[test]
fn cluster_that_cannot_produce_blocks_is_not_ok_even_if_the_warning_is_ignored() {
    let cluster = identical_servers(&[(2, noop())]);
    let text = verify_text(cluster.path(), &[".", "--ignore", NO_UNSAFE_HEAD])
        .expect_exit(0)
        .stdout;
    assert_eq!(result_word(&text), "WARNING");
}

#[test]
fn html_report_marks_no_generated_server_as_failed() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    verify_text(dir.path(), &["state", "--html", "page.html"]).expect_exit(0);
    let page = fs::read_to_string(dir.path().join("page.html")).unwrap();
    let rows: Vec<&str> = page
        .lines()
        .filter(|line| line.starts_with("<tr><td>"))
        .collect();
    assert_eq!(rows.len(), 3, "{page}");
    for row in rows {
        assert_eq!(row.matches("<span").count(), 2, "{row}");
        assert_eq!(row.matches("badge passed").count(), 2, "{row}");
    }
}

#[test]
fn report_for_one_healthy_server_fits_on_one_screen() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    let storage = cluster.path().join("storage");
    fs::create_dir(&storage).unwrap();
    fs::rename(cluster.path().join("b"), storage.join("b")).unwrap();
    for path in ["a", "storage", "storage/b"] {
        let text = run_in(cluster.path(), &["verify", "--state-dir", path])
            .expect_exit(0)
            .stdout;
        assert!(text.lines().count() <= 24, "{text}");
        assert!(text.starts_with("OK: "), "{text}");
        assert!(!text.contains("recover plan"), "{text}");
    }
}

#[test]
fn kubernetes_names_fit_in_80_columns() {
    let cluster = Cluster::new();
    let names = [0, 1, 2].map(|pod| format!("op-conductor-sequencer-{pod}"));
    let addresses = names
        .each_ref()
        .map(|id| format!("{id}.op-conductor.optimism.svc.cluster.local:50050"));
    let ids = names.each_ref().map(String::as_str);
    let members = [0, 1, 2].map(|pod| (&*names[pod], &*addresses[pod]));
    let entries = [
        (2, (LogType::Configuration, encode_members(&members))),
        (2, block(100)),
    ];
    for id in ids {
        cluster.server(id, 2, &ids, &entries);
    }
    fs::write(cluster.path().join(ids[1]).join(STABLE_FILE), "").unwrap();
    let text = run_in(cluster.path(), &["verify", ".", "--verbose"]).stdout;
    for line in text.lines() {
        let content = line.trim_start().trim_end_matches(" \\");
        let is_single_argument = !content.contains(' ');
        assert!(line.len() <= 80 || is_single_argument, "{text}");
        assert!(!content.ends_with('\\'), "a word is folded:\n{text}");
    }
    assert!(
        addresses.iter().all(|address| text.contains(address)),
        "{text}"
    );
}
