//! The text about corruption is short, and `--verbose` and JSON have everything.

use std::fs;
use std::path::Path;

use op_conductor_init::state::dir::LOG_FILE;
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::log_corruption::{noop_entry, write_log};
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::cluster::{block_chain, identical_servers};
use crate::fixtures::verify_report::{all_steps, verify_json};
use crate::verify::finding_ids::ELEMENT_FLAGS_UNKNOWN;

const PAGE_SIZE: usize = 4096;
const FREELIST_PAGE_TYPE: [u8; 2] = [0x10, 0];

/// Returns a directory in which every element of the first `page_count` leaves of the log of
/// `state/a` has unknown flags, and the ids of those pages.
fn server_with_corrupt_leaves(page_count: usize) -> (TempDir, Vec<u64>) {
    let dir = temp_dir();
    let log = create_test_cluster(dir.path()).join("a").join(LOG_FILE);
    write_log(&log, (1..500).map(|index| (index, noop_entry(index))));
    let mut bytes = fs::read(&log).unwrap();

    // A page header has the id at offset 0, the type at 8 and the element count at 10. The header
    // and each element are 16 bytes long.
    let mut corrupt_pages = Vec::new();
    for (id, page) in (0_u64..).zip(bytes.chunks_mut(PAGE_SIZE)) {
        let is_leaf_of_entries = page[..8] == id.to_le_bytes() && page[8] == 2 && page[10] > 5;
        if is_leaf_of_entries && corrupt_pages.len() < page_count {
            for element in 0..5 {
                page[16 + 16 * element] = 4;
            }
            corrupt_pages.push(id);
        }
    }
    assert_eq!(corrupt_pages.len(), page_count);
    fs::write(&log, bytes).unwrap();
    (dir, corrupt_pages)
}

/// Runs a command, and returns its standard output and standard error as one line.
fn output(dir: &Path, args: &[&str]) -> String {
    let output = run_in(dir, args);
    let words: Vec<&str> = output
        .stdout
        .split_whitespace()
        .chain(output.stderr.split_whitespace())
        .collect();
    words.join(" ")
}

#[test]
fn each_command_prints_one_finding_for_a_corrupt_page() {
    let (dir, _) = server_with_corrupt_leaves(2);
    let label = format!("[{ELEMENT_FLAGS_UNKNOWN}]");
    for args in [
        &["verify", "state/a"][..],
        &["verify", "state/a", "--quiet"],
        &["backup", "state/a", "backups"],
        &["salvage", "state/a", "--output-dir", "salvaged"],
    ] {
        let text = output(dir.path(), args);
        assert_eq!(text.matches(&label).count(), 2, "{args:?}: {text}");
    }

    let verbose = output(dir.path(), &["verify", "state/a", "--verbose"]);
    assert_eq!(verbose.matches(&label).count(), 10, "{verbose}");
    let report = verify_json(dir.path(), "state/a", &[]).json();
    let findings = report["findings"].to_string();
    assert_eq!(findings.matches(ELEMENT_FLAGS_UNKNOWN).count(), 10);
}

#[test]
fn pages_beyond_the_first_three_are_only_named() {
    let (dir, pages) = server_with_corrupt_leaves(5);
    let text = output(dir.path(), &["verify", "state/a"]);
    let label = format!("[{ELEMENT_FLAGS_UNKNOWN}]");
    assert_eq!(text.matches(&label).count(), 3, "{text}");
    assert!(
        text.contains(&format!("pages: {}, {}", pages[3], pages[4])),
        "{text}"
    );
}

#[test]
fn info_says_corrupt_in_its_first_line_only_for_corrupt_state() {
    let cluster = identical_servers(&block_chain(2));
    let log = cluster.path().join("a").join(LOG_FILE);
    fs::write(&log, &fs::read(&log).unwrap()[..2 * PAGE_SIZE]).unwrap();
    for (state, is_corrupt) in [("a", true), (".", true), ("b", false)] {
        let stdout = run_in(cluster.path(), &["info", state]).stdout;
        let first_line = stdout.lines().next().unwrap();
        assert_eq!(first_line.contains("corrupt"), is_corrupt, "{stdout}");
    }
}

#[test]
fn info_says_corrupt_if_only_the_freelist_is() {
    let cluster = identical_servers(&block_chain(2));
    let log = cluster.path().join("a").join(LOG_FILE);
    let mut bytes = fs::read(&log).unwrap();
    for page in bytes.chunks_mut(PAGE_SIZE) {
        if page[8..10] == FREELIST_PAGE_TYPE {
            page.fill(0);
        }
    }
    fs::write(&log, bytes).unwrap();

    let stdout = run_in(cluster.path(), &["info", "a"]).expect_exit(0).stdout;
    assert!(stdout.starts_with("WARNING: corrupt"), "{stdout}");
}

#[test]
fn entries_of_an_unreadable_page_are_named() {
    let (dir, pages) = server_with_corrupt_leaves(1);
    let log = dir.path().join("state/a").join(LOG_FILE);
    let mut bytes = fs::read(&log).unwrap();
    // The first leaf has no entry before it, so its loss would leave no gap.
    let leaf = bytes
        .chunks_mut(PAGE_SIZE)
        .skip(usize::try_from(pages[0]).unwrap() + 1)
        .find(|page| page[8] == 2 && page[10] > 5)
        .unwrap();
    let entry_count = u64::from(leaf[10]);
    // The first element has the distance to its key at offset 4.
    let key_start = 16 + usize::from(u16::from_le_bytes([leaf[20], leaf[21]]));
    let first = u64::from_be_bytes(leaf[key_start..key_start + 8].try_into().unwrap());
    leaf.fill(0);
    fs::write(&log, bytes).unwrap();

    let text = output(dir.path(), &["verify", "state/a"]);
    let entries = format!("entries {first} to {}", first + entry_count - 1);
    assert!(text.contains(&entries), "{entries}: {text}");
}

#[test]
fn recovery_is_one_conditional_line_while_the_other_servers_may_run() {
    let cluster = identical_servers(&block_chain(2));
    let log = cluster.path().join("a").join(LOG_FILE);
    fs::write(&log, &fs::read(&log).unwrap()[..2 * PAGE_SIZE]).unwrap();

    let report = verify_json(cluster.path(), "a", &[]).json();
    let text = output(cluster.path(), &["verify", "a"]);
    let verbose = output(cluster.path(), &["verify", "a", "--verbose"]);
    let mut fallback_count = 0;
    for step in all_steps(&report) {
        let condition = step["only_if"]["condition"].as_str().unwrap_or_default();
        let full_text = step["text"].as_str().unwrap();
        let instruction = full_text
            .strip_prefix(&format!("Only if {condition}: "))
            .unwrap_or(full_text);
        let is_fallback = step["only_if"]["condition_id"] == "servers_lost";
        fallback_count += usize::from(is_fallback);
        assert!(verbose.contains(instruction), "{instruction}: {verbose}");
        assert!(text.contains(condition), "{condition}: {text}");
        assert_eq!(text.contains(instruction), !is_fallback, "{instruction}");
    }
    assert!(fallback_count > 1);
}

/// An operator might discard a log that is described as all zeros, although it has every entry.
#[test]
fn zeroed_first_pages_are_described_as_the_start_of_the_file() {
    let dir = temp_dir();
    let log = create_test_cluster(dir.path()).join("a").join(LOG_FILE);
    let mut bytes = fs::read(&log).unwrap();
    bytes[..2 * PAGE_SIZE].fill(0);
    fs::write(&log, bytes).unwrap();

    let text = output(dir.path(), &["verify", "state/a"]);
    assert!(text.contains("the file starts with zeros"), "{text}");
}
