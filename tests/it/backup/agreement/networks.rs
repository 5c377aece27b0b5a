//! Backups of the same servers under two names, after a rename or from two networks.

use std::fs;

use serde_json::json;

use super::answers::{column, overdue_ids};
use super::site::{Site, Uploads};
use crate::common::assert_matches_schema;

const ABC: &[&str] = &["a", "b", "c"];

/// Returns two backups named `old`, and then two later ones named `new`. They are of the same chain,
/// unless `change_chain` changes it.
fn two_names(change_chain: fn(&mut Site)) -> Uploads {
    let mut uploads = Uploads::new();
    let mut site = uploads.start("one", ABC, -100);
    site.name("old");
    uploads.add_all(&mut site, -76);
    uploads.add_all(&mut site, -52);
    change_chain(&mut site);
    site.name("new");
    uploads.add_all(&mut site, -28);
    uploads.add_all(&mut site, -4);
    uploads
}

/// Restores the first backup, whose name is `old`, to the directory `state`.
fn restore_old_state(uploads: &Uploads) {
    let line = format!("restore backups/{} state --yes", uploads.backups[0].name);
    uploads.dir.run(&line).expect_exit(0);
}

#[test]
fn max_age_passes_once_the_backups_that_it_lists_are_moved() {
    let uploads = two_names(|_| {});
    let line = "backups list backups --max-age 26h";
    let json = uploads.dir.run(line).expect_exit(1).json();
    assert_matches_schema("backups-list", &json);
    assert_eq!(column(&json["clusters"], "network"), ["new", "old"]);
    assert_eq!(column(&json["overdue"], "network"), ["old"; 3]);

    let old_names = [1, 0].map(|position| &uploads.backups[position].name);
    assert_eq!(json["overdue"][0]["retired"], json!(old_names));
    fs::create_dir(uploads.dir.path("backups", "old")).unwrap();
    for name in old_names {
        let moved = uploads.dir.path("backups/old", name);
        fs::rename(uploads.dir.path("backups", name), moved).unwrap();
    }
    assert_eq!(overdue_ids(&uploads, "verify", ""), [""; 0]);
}

#[test]
fn backup_of_the_former_name_is_named_if_all_of_the_new_name_are_corrupt() {
    let mut uploads = Uploads::new();
    let mut site = uploads.start("one", &["a", "b", "c"], -100);
    site.name("old");
    uploads.add_all(&mut site, -52);
    site.name("new");
    uploads.add_all(&mut site, -4);
    uploads.corrupt_last();

    let output = uploads.dir.run("restore backups new --yes");
    assert_ne!(output.exit_code(), 0, "{output}");
    output.expect_in_stderr(&uploads.backups[0].name);
}

#[test]
fn each_name_has_its_own_limit() {
    let uploads = two_names(|_| {});
    let line = "backups prune backups --keep 2";
    let json = uploads.dir.run(line).expect_exit(0).json();
    assert_eq!(json["pruned"]["removed"], json!([]));

    let names = [1, 3].map(|position| &uploads.backups[position].name);
    assert_eq!(uploads.dir.prune().0["kept"], json!(names));
}

#[test]
fn restore_takes_the_network_of_the_destination() {
    let uploads = two_names(|site| drop(site.reset(-41, 3)));
    restore_old_state(&uploads);
    let output = uploads.dir.run("restore backups state --dry-run");
    let json = output.expect_exit(0).json();
    let chosen = uploads.find(json["plan"]["backup"].as_str().unwrap());
    assert_eq!(chosen.name, uploads.backups[1].name);
}

#[test]
fn former_name_of_the_destination_does_not_hide_later_blocks() {
    let uploads = two_names(|_| {});
    restore_old_state(&uploads);
    let output = uploads
        .dir
        .run("restore backups state --yes")
        .expect_exit(1);
    assert!(output.text().contains(&uploads.backups[3].name), "{output}");
}

/// node_exporter rejects a file that has a series twice.
#[test]
fn each_name_has_its_own_series() {
    let mut uploads = two_names(|_| {});
    let mut site = uploads.start("one", ABC, -100);
    site.name("first");
    uploads.add_all(&mut site, -90);

    let line = "backups list backups --format prometheus";
    let metrics = uploads.dir.stdout(line);
    for name in ["old", "first"] {
        let label = format!("other_cluster=\"{name} at a.one.example:50050\"");
        assert!(metrics.contains(&label), "{metrics}");
    }
}
