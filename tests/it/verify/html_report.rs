//! The page that `verify --html` writes shows which server is at fault, even to a reader who does
//! not know Raft.

use std::fs;
use std::path::Path;

use op_conductor_init::raft::LogType;

use crate::common::command::run;
use crate::common::temp_dir;
use crate::fixtures::cluster::encode_members;
use crate::fixtures::stores::{encoded_entry, log_store, stable_store, write_stores};

/// Writes a cluster of four members: n2 was rolled back, n3 has diverged, and n4 has an unreachable
/// address that contains markup.
fn write_faulty_cluster(root: &Path) {
    let members = [
        ("n1", "n1:50050"),
        ("n2", "n2:50050"),
        ("n3", "n3:50050"),
        ("n4", "<i>n4</i>"),
    ];
    let configuration = encode_members(&members);

    // Each pair is the last index of a term, and that term.
    let logs = [
        ("n1", &[(30, 1), (60, 2)][..]),
        ("n2", &[(30, 1), (41, 2)]),
        ("n3", &[(30, 1), (41, 2), (50, 3)]),
    ];
    for (id, terms) in logs {
        let mut values = vec![encoded_entry(1, 1, LogType::Configuration, &configuration)];
        for &(last, term) in terms {
            let first = values.len() as u64 + 1;
            values
                .extend((first..=last).map(|index| encoded_entry(index, term, LogType::Noop, b"")));
        }
        write_stores(&root.join(id), &log_store(4096, &values), &stable_store());
    }
}

#[test]
fn page_shows_the_state_of_each_server_and_escapes_markup() {
    let dir = temp_dir();
    let root = dir.path().join("state");
    let page = dir.path().join("verify.html");
    write_faulty_cluster(&root);
    run(&[
        "verify",
        "--state-dir",
        root.to_str().unwrap(),
        "--html",
        page.to_str().unwrap(),
    ])
    .expect_exit(1);
    let text = fs::read_to_string(&page).unwrap();
    let rows: Vec<&str> = text
        .lines()
        .filter(|line| line.starts_with("<tr>"))
        .collect();
    insta::assert_snapshot!(rows.join("\n"));
    assert!(text.contains("<td>&lt;i&gt;n4&lt;/i&gt;"), "{text}");
    assert!(!text.contains("<script"), "{text}");
    assert!(!text.contains("http-equiv"), "{text}");
    assert!(!text.contains("<i>"), "{text}");
}

#[test]
fn failed_run_writes_a_page_with_the_reason() {
    let dir = temp_dir();
    let root = dir.path().join("nothing");
    let page = dir.path().join("verify.html");
    run(&[
        "verify",
        "--state-dir",
        root.to_str().unwrap(),
        "--html",
        page.to_str().unwrap(),
    ])
    .expect_exit(2);
    assert!(
        fs::read_to_string(&page)
            .unwrap()
            .contains(root.to_str().unwrap())
    );
}
