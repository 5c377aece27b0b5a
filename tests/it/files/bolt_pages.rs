//! Tests of `pages`, which shows the pages of a bbolt file.

use std::fs;
use std::fs::File;

use insta::assert_snapshot;
use op_conductor_init::bolt::Reader;
use op_conductor_init::state::dir::LOG_FILE;

use crate::common::command::run_in;
use crate::fixtures::command_line::{run_line, transcript};
use crate::fixtures::sample_state::{generate_abc, server_with_log, used_cluster};

#[test]
fn each_subcommand_shows_the_file() {
    let dir = generate_abc();
    let outputs = ["list", "tree", "meta", "map", "show 3"].map(|subcommand| {
        let line = format!("pages raft-state/b/raft-log.db {subcommand}");
        run_line(dir.path(), &line).transcript()
    });
    assert_snapshot!(outputs.join("\n"));
}

#[test]
fn map_of_a_large_file_fits_on_one_screen() {
    let dir = server_with_log(20_000, 1_000);
    let map = run_line(dir.path(), "pages node/raft-log.db map").transcript();
    assert!(
        map.lines().count() < 50 && map.lines().all(|line| line.len() <= 80),
        "{map}"
    );
}

#[test]
fn redact_hides_every_byte_of_a_value() {
    let dir = server_with_log(60, 100);
    let list = run_line(dir.path(), "pages node/raft-log.db").stdout;
    let leaves = list
        .lines()
        .filter(|line| line.contains("leaf"))
        .map(|line| line.split_whitespace().next().unwrap());
    let file = File::open(dir.path().join("node/raft-log.db")).unwrap();
    let bucket_page = Reader::open(file).unwrap().meta().root.root.to_string();

    for leaf in leaves {
        let args = ["pages", "node/raft-log.db", "show", leaf, "--hex"];
        let plain = run_in(dir.path(), &args).stdout;
        let redacted = run_in(dir.path(), &[&args[..], &["--redact"]].concat()).stdout;
        assert_eq!(plain.contains("07 07 07"), leaf != bucket_page, "{plain}");
        assert!(!redacted.contains("07 07"), "{redacted}");
        // Every encoded entry starts with these bytes.
        assert!(!redacted.contains("86 aa 41"), "{redacted}");
    }

    // A value that spans overflow pages is hidden too.
    let dir = server_with_log(1, 20_000);
    for page in 2..9 {
        let page = page.to_string();
        let output = run_in(
            dir.path(),
            &[
                "pages",
                "node/raft-log.db",
                "show",
                &page,
                "--hex",
                "--redact",
            ],
        );
        assert_eq!(output.exit_code(), 0, "page {page}: {output}");
        assert!(!output.stdout.contains("07 07"), "page {page}");
    }
}

#[test]
fn leaked_pages_are_marked() {
    let cluster = used_cluster([3, 3, 3]);

    // Set the element count of the freelist to zero, so that its pages are neither free nor in use.
    let path = cluster.path().join("a").join(LOG_FILE);
    let mut bytes = fs::read(&path).unwrap();
    let freelist_page = bytes
        .chunks(4096)
        .position(|page| page[8] == 0x10 && page[10] > 0)
        .unwrap();
    bytes[freelist_page * 4096 + 10] = 0;
    fs::write(&path, bytes).unwrap();

    let show = format!("pages a/raft-log.db show {freelist_page} --hex --redact");
    let lines = [
        "pages a/raft-log.db map",
        "pages a/raft-log.db list",
        &show,
        "pages a/raft-log.db show 0 --hex",
    ];
    assert_snapshot!(transcript(cluster.path(), &lines));
}
