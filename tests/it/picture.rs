//! The page of `verify --html`: somebody who has never seen raft points at the server that is at fault.

use std::fs;
use std::path::Path;

use op_conductor_init::raft::codec::encode_configuration;
use op_conductor_init::raft::{Configuration, LogType, Server, Suffrage};

use crate::common::state::run;
use crate::common::temp_dir;
use crate::hostile::{entry, log_store, stable, write};

/// Of four members one was rolled back, one is on another history, and one is known by an address that nobody reaches.
fn state(root: &Path) {
    let server = |(id, address): (&str, &str)| Server {
        suffrage: Suffrage::Voter,
        id: id.to_owned(),
        address: address.to_owned(),
    };
    let members = [
        ("n1", "n1:50050"),
        ("n2", "n2:50050"),
        ("n3", "n3:50050"),
        ("n4", "<i>n4</i>"),
    ];
    let mut configuration = Vec::new();
    encode_configuration(
        &Configuration::from_iter(members.map(server)),
        &mut configuration,
    );
    let log = |terms: &[(u64, u64)]| {
        let mut values = vec![entry(1, 1, LogType::Configuration, &configuration)];
        for &(last, term) in terms {
            let first = values.len() as u64 + 1;
            values.extend((first..=last).map(|index| entry(index, term, LogType::Noop, b"")));
        }
        log_store(4096, &values)
    };
    let logs = [
        ("n1", &[(30, 1), (60, 2)][..]),
        ("n2", &[(30, 1), (41, 2)]),
        ("n3", &[(30, 1), (41, 2), (50, 3)]),
    ];
    for (id, terms) in logs {
        write(&root.join(id), &log(terms), &stable());
    }
}

#[test]
fn the_page_says_of_each_server_how_it_stands() {
    let dir = temp_dir();
    let (root, page) = (dir.path().join("state"), dir.path().join("verify.html"));
    state(&root);
    let (status, _, stderr) = run(&[
        "verify",
        "--state-dir",
        root.to_str().unwrap(),
        "--html",
        page.to_str().unwrap(),
    ]);
    assert_eq!(status, 1, "{stderr}");
    let text = fs::read_to_string(&page).unwrap();
    let rows: Vec<&str> = text
        .lines()
        .filter(|line| line.starts_with("<tr>"))
        .collect();
    insta::assert_snapshot!(rows.join("\n"));
    assert!(text.contains("<td>&lt;i&gt;n4&lt;/i&gt;"), "{text}");
    assert!(
        !text.contains("<script") && !text.contains("http-equiv") && !text.contains("<i>"),
        "{text}"
    );
}

#[test]
fn a_call_without_an_answer_leaves_a_page_that_says_why() {
    let dir = temp_dir();
    let (root, page) = (dir.path().join("nothing"), dir.path().join("verify.html"));
    let (status, ..) = run(&[
        "verify",
        "--state-dir",
        root.to_str().unwrap(),
        "--html",
        page.to_str().unwrap(),
    ]);
    assert_eq!(status, 2);
    assert!(
        fs::read_to_string(&page)
            .unwrap()
            .contains(root.to_str().unwrap())
    );
}
