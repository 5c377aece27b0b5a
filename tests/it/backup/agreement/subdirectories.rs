//! A directory that has backups of its own, and others in a subdirectory.

use std::fs;

use super::answers::ask_for_choices;
use super::site::Uploads;

/// Moves the backup that was added last to the subdirectory `subdir`.
fn move_last(uploads: &Uploads, subdir: &str) {
    let name = &uploads.backups.last().unwrap().name;
    let moved = uploads.dir.path("backups", subdir);
    fs::create_dir_all(&moved).unwrap();
    fs::rename(uploads.dir.path("backups", name), moved.join(name)).unwrap();
}

#[test]
fn earlier_backups_in_the_parent_do_not_hide_a_subdirectory() {
    let mut uploads = Uploads::new();
    let mut site = uploads.start("one", &["a", "b", "c"], -100);
    for hour in [-76, -52, -4] {
        uploads.add_all(&mut site, hour);
    }
    move_last(&uploads, "chain/host");

    for (command, choice) in ask_for_choices(&uploads) {
        assert!(choice.backups.is_empty(), "{command}: {}", choice.output);
    }
    for command in [
        "verify backups",
        "restore backups new --yes",
        "recover plan backups",
        "backups verify backups",
        "backups prune backups --keep 1",
    ] {
        let output = uploads.dir.run(command).expect_exit(2);
        assert!(output.text().contains("backups/chain/host"), "{output}");
    }
    let first = &uploads.backups[0].name;
    uploads
        .dir
        .run(&format!("verify backups/{first}"))
        .expect_exit(0);

    // `backup` does not refuse, and its backup is then the latest.
    uploads.add_all(&mut site, -2);
    uploads.dir.run("backups verify backups").expect_exit(0);
}

#[test]
fn new_backup_of_a_retired_host_in_the_parent_does_not_hide_later_blocks() {
    let mut uploads = Uploads::new();
    let mut site = uploads.start("one", &["a", "b", "c"], -100);
    uploads.add_all(&mut site, -52);
    let retired = site.recover_at("two");
    uploads.add_all(&mut site, -4);
    move_last(&uploads, "current");
    uploads.add(-2, &retired);

    let output = uploads.dir.run("restore backups new --yes").expect_exit(2);
    assert!(output.text().contains("backups/current"), "{output}");
}

#[test]
fn earlier_and_retired_backups_in_a_subdirectory_are_ignored() {
    let mut uploads = Uploads::new();
    let mut site = uploads.start("one", &["a", "b", "c"], -100);
    uploads.add_all(&mut site, -52);
    move_last(&uploads, "earlier");
    let retired = site.recover_at("two");
    uploads.add_all(&mut site, -4);
    uploads.add(-2, &retired);
    move_last(&uploads, "retired");

    for (command, choice) in ask_for_choices(&uploads) {
        assert_eq!(choice.backups[0].date, -4, "{command}: {}", choice.output);
    }
    uploads
        .dir
        .run("backups prune backups --keep 1")
        .expect_exit(0);
}
